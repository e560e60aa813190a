//! The futures that wait for a [`ClientNode`] on its own thread: for completions, notifications and
//! timers. Operations on objects need no entry here: see [`ClientNode::start_op`].

use crate::{ClientNode, Completion, Failure, Heard, Request, RequestId, WatchId};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::future::poll_fn;
use std::task::{Context, Poll, Waker};
use types::errno::ENOTCONN;
use types::node::Effect;
use types::time::Now;
use types::{FixedMap, Instant};

type Effects = Vec<Effect<Infallible>>;

/// The wakers and the undelivered results of the tasks that use one [`ClientNode`].
#[derive(Default)]
pub struct Waits {
    replies: FixedMap<RequestId, Reply>,
    watches: BTreeMap<WatchId, Notices>,
    timers: BTreeMap<Timer, Waker>,
    timer_count: u64,
}

/// A deadline, and a number that tells equal deadlines apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timer(Instant, u64);

enum Reply {
    Awaited(Waker),
    Arrived(Completion),
}

/// What a watch has received, and the task that waits for it.
#[derive(Default)]
struct Notices {
    queue: VecDeque<Heard>,
    waker: Option<Waker>,
}

impl Waits {
    /// Starts a request, whose completion [`Waits::poll_reply`] returns.
    pub fn submit(
        &mut self,
        now: Now,
        node: &mut ClientNode,
        request: Request,
        effects: &mut Effects,
    ) -> RequestId {
        if let Request::Unwatch(watch) = &request {
            let waker = self.watches.remove(watch).and_then(|notices| notices.waker);
            waker.inspect(Waker::wake_by_ref);
        }
        let id = node.submit(now, request, effects);
        self.replies.insert(id, Reply::Awaited(Waker::noop().clone()));
        // Some requests are answered from the map at hand.
        self.deliver(now, node, effects);
        id
    }

    /// Takes the node's completions and notifications, and wakes the futures that wait for them.
    #[inline]
    pub fn deliver(&mut self, now: Now, node: &mut ClientNode, effects: &mut Effects) {
        if node.has_output() {
            self.take_output(now, node, effects);
        }
    }

    fn take_output(&mut self, now: Now, node: &mut ClientNode, effects: &mut Effects) {
        let mut unwanted = Vec::new();
        for (id, completion) in node.take_completions() {
            let reply = self.replies.get_mut(&id);
            match (&completion, &reply) {
                (Completion::Watching(watch), None) => unwanted.push(*watch),
                (Completion::Watching(watch), _) => drop(self.watches.entry(*watch).or_default()),
                _ => {}
            }
            let before = reply.map(|reply| std::mem::replace(reply, Reply::Arrived(completion)));
            if let Some(Reply::Awaited(waker)) = before {
                waker.wake();
            }
        }
        for (watch, heard) in node.take_notices() {
            if let Some(notices) = self.watches.get_mut(&watch) {
                notices.queue.push_back(heard);
                notices.waker.take().inspect(Waker::wake_by_ref);
            }
        }
        for watch in unwanted {
            node.submit(now, Request::Unwatch(watch), effects);
        }
    }

    /// The number of requests whose completions have not been taken.
    pub fn requests(&self) -> usize {
        self.replies.len()
    }

    /// Takes the completion of a request, or has the task woken when it arrives. An unknown `id`
    /// completes with [`Failure::Stopped`].
    pub fn poll_reply(&mut self, id: RequestId, context: &Context<'_>) -> Poll<Completion> {
        if let Some(Reply::Awaited(waker)) = self.replies.get_mut(&id) {
            waker.clone_from(context.waker());
            return Poll::Pending;
        }
        match self.replies.remove(&id) {
            Some(Reply::Arrived(completion)) => Poll::Ready(completion),
            _ => Poll::Ready(Completion::Failed(Failure::Stopped)),
        }
    }

    /// Cancels a request whose future was dropped.
    pub fn cancel(&mut self, node: &mut ClientNode, id: RequestId) {
        self.replies.remove(&id);
        node.cancel(id);
    }

    /// Takes the next event of a watch, or has the task woken when there is one. A watch that has
    /// ended yields [`Heard::Lost`].
    pub fn poll_heard(&mut self, watch: WatchId, context: &Context<'_>) -> Poll<Heard> {
        let Some(notices) = self.watches.get_mut(&watch) else {
            return Poll::Ready(Heard::Lost { errno: ENOTCONN });
        };
        let Some(heard) = notices.queue.pop_front() else {
            notices.waker = Some(context.waker().clone());
            return Poll::Pending;
        };
        if matches!(heard, Heard::Lost { .. }) {
            self.watches.remove(&watch);
        }
        Poll::Ready(heard)
    }

    /// Returns a timer that expires at `at`. It takes effect when it is first polled.
    pub fn new_timer(&mut self, at: Instant) -> Timer {
        self.timer_count += 1;
        Timer(at, self.timer_count)
    }

    /// Is ready if the timer has expired, and otherwise has the task woken when it does.
    pub fn poll_timer(&mut self, timer: Timer, now: Instant, context: &Context<'_>) -> Poll<()> {
        if timer.0 <= now {
            return Poll::Ready(());
        }
        self.timers.insert(timer, context.waker().clone());
        Poll::Pending
    }

    /// Forgets the waker of a timer whose future has ended or was dropped.
    pub fn cancel_timer(&mut self, timer: Timer) {
        self.timers.remove(&timer);
    }

    /// Wakes the tasks whose timers have expired.
    pub fn wake_sleepers(&mut self, now: Instant) {
        while let Some(timer) = self.timers.first_entry().filter(|timer| timer.key().0 <= now) {
            timer.remove().wake();
        }
    }

    /// When [`Waits::wake_sleepers`] is due.
    pub fn next_deadline(&self) -> Instant {
        self.timers.first_key_value().map_or(Instant::NEVER, |(timer, _)| timer.0)
    }
}

/// Waits until `poll` returns a result from a client's `state`. If the future is dropped before
/// that, even without a poll, it calls `cancel`.
#[doc(hidden)]
#[inline]
pub fn wait_on<S, T>(
    state: &RefCell<S>,
    poll: impl Fn(&mut S, &Context<'_>) -> Poll<T>,
    cancel: impl FnOnce(&mut S),
) -> impl Future<Output = T> {
    let mut pending = Pending { state, cancel: Some(cancel) };
    poll_fn(move |context| {
        let pending = &mut pending;
        let result = poll(&mut pending.state.borrow_mut(), context);
        pending.cancel.take_if(|_| result.is_ready());
        result
    })
}

struct Pending<'a, S, F: FnOnce(&mut S)> {
    state: &'a RefCell<S>,
    cancel: Option<F>,
}

impl<S, F: FnOnce(&mut S)> Drop for Pending<'_, S, F> {
    #[inline]
    fn drop(&mut self) {
        if let Some(cancel) = self.cancel.take() {
            cancel(&mut self.state.borrow_mut());
        }
    }
}
