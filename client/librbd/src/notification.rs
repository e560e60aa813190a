//! `rbd_set_image_notification`: a descriptor that becomes readable when `rbd_poll_io_events` has completions.
//!
//! Signalling it on completion takes a second thread, because the caller sleeps in its own `poll`. That costs two
//! wake-ups per request. fio's blocking eventfd in semaphore mode belongs to a thread that takes one count per completion,
//! has nothing else to wait for, and calls `rbd_poll_io_events` until it gets one. Such a descriptor is signalled *ahead*, at
//! submission, so that the thread comes into that function, and waits for the replies and receives them there.
//!
//! Another program may rightly take the signal to mean that its request is complete, so it has to ask for this.

use crate::completion::Completion;
use crate::error::{Errno, Result};
use std::collections::VecDeque;
use std::ffi::c_int;
use std::os::fd::RawFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const EVENT_TYPE_PIPE: c_int = 1;
const EVENT_TYPE_EVENTFD: c_int = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Pipe,
    Eventfd,
    Ahead,
}

/// The requests of a caller that comes back to reap them.
#[derive(Debug, Clone, Copy)]
pub struct Queue {
    /// Those that are not reaped yet.
    pub depth: u64,
    /// Whether one of them is complete.
    pub has_ready: bool,
}

pub struct Notification {
    kind: Kind,
    state: Mutex<State>,
}

struct State {
    /// The caller's descriptor, until the image is closed.
    fd: Option<RawFd>,
    ready: VecDeque<Arc<Completion>>,
    /// Requests that were submitted and not reaped, and how many of them were signalled ahead.
    outstanding: u64,
    signalled: u64,
    /// A call has reaped nothing since the queue was last empty, so its caller may have spent a count in vain.
    may_lack_counts: bool,
}

impl Notification {
    pub fn new(fd: RawFd, event_type: c_int, may_signal_ahead: bool) -> Result<Self> {
        let kind = match event_type {
            _ if fd < 0 => return Err(Errno::INVALID),
            EVENT_TYPE_PIPE => Kind::Pipe,
            EVENT_TYPE_EVENTFD if may_signal_ahead && is_blocking_semaphore(fd) => Kind::Ahead,
            EVENT_TYPE_EVENTFD => Kind::Eventfd,
            _ => return Err(Errno::INVALID),
        };
        let state = State {
            fd: Some(fd),
            ready: VecDeque::new(),
            outstanding: 0,
            signalled: 0,
            may_lack_counts: false,
        };
        Ok(Self { kind, state: Mutex::new(state) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn signals_ahead(&self) -> bool {
        self.kind == Kind::Ahead
    }

    /// If the descriptor is signalled ahead, returns the caller's queue.
    pub fn on_submit(&self) -> Option<Queue> {
        let mut state = self.signals_ahead().then(|| self.state())?;
        state.outstanding += 1;
        Some(Queue { depth: state.outstanding, has_ready: !state.ready.is_empty() })
    }

    pub fn signal_ahead(&self) {
        if self.signals_ahead() {
            self.state().signal_ahead(0);
        }
    }

    pub fn on_complete(&self, completion: Arc<Completion>) {
        let mut state = self.state();
        state.ready.push_back(completion);
        let fd = state.fd;
        // A write to a full pipe blocks until the caller reaps.
        drop(state);
        match self.kind {
            Kind::Pipe => write(fd, b"i"),
            Kind::Eventfd => write(fd, &1u64.to_ne_bytes()),
            Kind::Ahead => {}
        }
    }

    /// Whether a call that reaps has a reason to wait.
    pub fn is_expecting(&self) -> bool {
        let state = self.state();
        state.ready.is_empty() && state.outstanding > 0
    }

    pub fn reap(&self) -> Option<Arc<Completion>> {
        let mut state = self.state();
        let completion = state.ready.pop_front()?;
        if self.signals_ahead() {
            state.signal_ahead(1);
            state.outstanding -= 1;
            state.signalled -= 1;
        }
        Some(completion)
    }

    /// Ends a call that has reaped `count` completions. A caller that took its count before a call without result needs
    /// another, but that shows only when the descriptor runs out while requests are left.
    pub fn on_reaped(&self, count: usize) {
        let mut state = self.state();
        state.may_lack_counts = state.outstanding > 0 && (state.may_lack_counts || count == 0);
        let fd = state.fd.filter(|_| state.may_lack_counts);
        if fd.is_some_and(|fd| !is_readable(fd)) {
            write(fd, &1u64.to_ne_bytes());
        }
    }

    /// The caller may close the descriptor after this.
    pub fn close(&self) {
        let mut state = self.state();
        state.fd = None;
        state.ready.clear();
    }
}

impl State {
    /// Keeps the descriptor readable after the caller has taken `taken` counts. One write serves a whole queue.
    fn signal_ahead(&mut self, taken: u64) {
        if self.signalled <= taken && self.outstanding > self.signalled {
            write(self.fd, &(self.outstanding - self.signalled).to_ne_bytes());
            self.signalled = self.outstanding;
        }
    }
}

/// fio exports its symbols for its engines, which tells it from other programs whatever its file is called.
pub fn is_fio() -> bool {
    crate::linker::has_global_symbol(c"fio_version_string")
}

fn write(fd: Option<RawFd>, bytes: &[u8]) {
    if let Some(fd) = fd {
        // SAFETY: the pointer and the length describe `bytes`. A descriptor that is full is readable already.
        unsafe { libc::write(fd, bytes.as_ptr().cast(), bytes.len()) };
    }
}

fn is_readable(fd: RawFd) -> bool {
    let mut request = libc::pollfd { fd, events: libc::POLLIN, revents: 0 };
    // SAFETY: the pointer is to one entry.
    unsafe { libc::poll(&raw mut request, 1, 0) != 0 }
}

/// Only Linux 6.5 and later report the mode of an eventfd, so it is tried: a semaphore gives out one count of two.
fn is_blocking_semaphore(fd: RawFd) -> bool {
    // SAFETY: the call takes integers.
    let flags = unsafe { libc::fcntl(fd, libc::F_GETFL) };
    if flags < 0 || flags & libc::O_NONBLOCK != 0 || is_readable(fd) {
        return false;
    }
    let take = || {
        let mut count = 0;
        if is_readable(fd) {
            // SAFETY: the pointer is to one counter.
            unsafe { libc::eventfd_read(fd, &raw mut count) };
        }
        count
    };
    write(Some(fd), &2u64.to_ne_bytes());
    take() == 1 && take() == 1
}
