//! Sleeping in a ring whose completions are deferred until its thread enters the kernel.

use io_uring::{EnterFlags, IoUring};
use std::io;

const ENTER_GETEVENTS: u32 = EnterFlags::GETEVENTS.bits();

/// What a sleeping thread waits for. The kernel counts any pending request as I/O unless it is
/// told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    Device,
    Other,
}

/// Submits the queued entries and posts the completions that are ready, without sleeping.
pub(super) fn poll(uring: &mut IoUring) -> io::Result<()> {
    let to_submit = uring.submission().len() as u32;
    // SAFETY: no argument pointer is passed. GETEVENTS lets deferred completions run.
    unsafe { uring.submitter().enter::<libc::sigset_t>(to_submit, 0, ENTER_GETEVENTS, None) }?;
    Ok(())
}

/// Submits the queued entries, sleeps until there are `count` completions, and posts all that are
/// ready.
///
/// After a sleep, recent kernels post only as many completions as the caller waited for. The first one would get a turn
/// of its own, with its own send and its own notification of the device, so the others are fetched at once.
pub(super) fn sleep(uring: &mut IoUring, count: usize, awaited: Awaited) -> io::Result<()> {
    let is_idle = awaited == Awaited::Other && uring.params().is_feature_no_iowait();
    let flags = ENTER_GETEVENTS | if is_idle { EnterFlags::NO_IOWAIT.bits() } else { 0 };
    let to_submit = uring.submission().len() as u32;
    // SAFETY: no argument pointer is passed.
    unsafe { uring.submitter().enter::<libc::sigset_t>(to_submit, count as u32, flags, None) }?;

    if uring.submission().taskrun() && uring.completion().len() < super::TURN_COMPLETIONS {
        poll(uring)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::uring::Ring;
    use io_uring::{opcode, types::Fd};
    use std::io::Write;
    use std::os::fd::AsRawFd;
    use std::time::Duration;

    /// Returns how many of `count` polls of one pipe a sleep yields, when the pipe becomes readable during it.
    fn completions_after_sleep(uring: &mut IoUring, count: usize) -> usize {
        let (reader, mut writer) = io::pipe().unwrap();
        let entry = opcode::PollAdd::new(Fd(reader.as_raw_fd()), libc::POLLIN as u32).build();
        // SAFETY: a poll refers to no memory.
        unsafe { uring.submission().push_multiple(&vec![entry; count]) }.unwrap();
        poll(uring).unwrap();
        let waker = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(20));
            writer.write_all(b"x").unwrap();
            writer
        });
        sleep(uring, 1, Awaited::Other).unwrap();
        let posted = uring.completion().count();
        waker.join().unwrap();
        poll(uring).unwrap();
        assert_eq!(posted + uring.completion().count(), count);
        posted
    }

    #[test]
    fn a_sleep_ends_with_all_completions_that_are_ready() {
        crate::skip_without_io_uring!();
        let mut uring = Ring::open().unwrap().uring;
        uring.submitter().register_enable_rings().unwrap();
        // The sleeper can overtake the thread that wakes it, so one complete batch is enough.
        assert!((0..50).any(|_| completions_after_sleep(&mut uring, 8) == 8));
    }
}
