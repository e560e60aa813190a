//! Messages on standard error that cannot stop the program.
//!
//! `eprintln!` panics if its write fails. A full log disk, or a log reader that has exited, would then abort every
//! daemon on the host at its next line. These macros drop the message instead.
//!
//! A write can also block, on a full pipe or a hung disk. A daemon therefore calls [`start_queue`], after which its
//! messages go into a bounded queue, and a thread of its own writes them.

use std::collections::VecDeque;
use std::fmt::Arguments;
use std::io::Write;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// The most text that waits for the output. Beyond it the oldest messages are dropped, because the last ones explain an exit.
const QUEUED_BYTES_MAX: usize = 1 << 20;
/// How long an exit waits for the output.
const FLUSH_PATIENCE: Duration = Duration::from_secs(3);

/// `None` if the thread could not be started. Messages are then written directly.
static QUEUE: OnceLock<Option<Arc<Queue>>> = OnceLock::new();

/// Writes or queues a message in one piece, so that the lines of processes that share a log do not mix.
pub fn write(message: Arguments<'_>, ending: &str) {
    let text = format!("{message}{ending}");
    match queue() {
        Some(queue) => queue.push(text),
        // There is nowhere left to report a failure.
        None => drop(std::io::stderr().write_all(text.as_bytes())),
    }
}

/// Queues all later messages of this process, and has its exit [`flush`] them. Further calls do nothing.
pub fn start_queue() {
    extern "C" fn at_exit() {
        flush();
    }
    QUEUE.get_or_init(|| {
        let queue = Queue::start(std::io::stderr()).ok()?;
        // SAFETY: the handler is a function of this program, so it outlives every call. It uses only a static that is
        // never dropped, and no thread-local value, which the exit may have destroyed.
        unsafe { libc::atexit(at_exit) };
        Some(queue)
    });
}

/// Whether messages are queued. Text that bypasses the queue may then block its thread.
pub fn is_queued() -> bool {
    queue().is_some()
}

/// Waits until the queued messages are written, or for a few seconds. Call it before an abort.
pub fn flush() {
    queue().inspect(|queue| queue.flush(FLUSH_PATIENCE));
}

fn queue() -> Option<&'static Queue> {
    QUEUE.get()?.as_deref()
}

/// Like `eprint!`, but drops the text if it cannot be written.
#[macro_export]
macro_rules! report {
    ($($argument:tt)+) => { $crate::stderr::write(format_args!($($argument)+), "") };
}

/// Like `eprintln!`, but drops the line if it cannot be written.
#[macro_export]
macro_rules! reportln {
    ($($argument:tt)+) => { $crate::stderr::write(format_args!($($argument)+), "\n") };
}

#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    has_message: Condvar,
    is_drained: Condvar,
}

#[derive(Default)]
struct State {
    messages: VecDeque<String>,
    bytes: usize,
    /// The messages that were dropped ahead of the first one in `messages`.
    dropped: u64,
    is_writing: bool,
}

impl Queue {
    fn start(output: impl Write + Send + 'static) -> std::io::Result<Arc<Self>> {
        let queue = Arc::<Self>::default();
        let shared = queue.clone();
        std::thread::Builder::new().name("log".into()).spawn(move || shared.write_to(output))?;
        Ok(queue)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, text: String) {
        let mut state = self.state();
        while state.bytes + text.len() > QUEUED_BYTES_MAX
            && let Some(oldest) = state.messages.pop_front()
        {
            state.bytes -= oldest.len();
            state.dropped += 1;
        }
        state.bytes += text.len();
        state.messages.push_back(text);
        self.has_message.notify_one();
    }

    fn flush(&self, patience: Duration) {
        let is_busy = |state: &mut State| state.is_writing || !state.messages.is_empty();
        drop(self.is_drained.wait_timeout_while(self.state(), patience, is_busy));
    }

    /// Runs on the queue's thread. The lock is never held during a write.
    fn write_to(&self, mut output: impl Write) {
        let mut state = self.state();
        loop {
            let Some(mut text) = state.messages.pop_front() else {
                state.is_writing = false;
                self.is_drained.notify_all();
                state = self.has_message.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            state.bytes -= text.len();
            state.is_writing = true;
            let dropped = std::mem::take(&mut state.dropped);
            drop(state);
            if dropped > 0 {
                text = format!(
                    "kermes: {dropped} lines were dropped, because the log output was blocked\n{text}"
                );
            }
            // There is nowhere left to report a failure.
            let _ = output.write_all(text.as_bytes());
            state = self.state();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};

    #[test]
    fn a_full_pipe_costs_counted_lines_and_never_the_last_one() {
        const LINES: u64 = 30_000;
        let (reader, writer) = std::io::pipe().unwrap();
        let queue = Queue::start(writer).unwrap();
        (0..LINES).for_each(|number| queue.push(format!("{number:099}\n")));
        // Neither those calls nor this one wait for the reader.
        queue.flush(Duration::from_millis(1));
        assert!(queue.state().bytes <= QUEUED_BYTES_MAX);

        let (mut lines, mut next, mut dropped) = (BufReader::new(reader).lines(), 0, 0);
        while next < LINES {
            let line = lines.next().unwrap().unwrap();
            if let Some(notice) = line.strip_prefix("kermes: ") {
                let count: u64 = notice.split(' ').next().unwrap().parse().unwrap();
                (next, dropped) = (next + count, dropped + count);
            } else {
                assert_eq!(line.parse(), Ok(next));
                next += 1;
            }
        }
        assert!(dropped > 0 && next == LINES, "{dropped} of {next}");
    }
}
