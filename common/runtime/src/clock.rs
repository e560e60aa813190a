//! The only reader of clocks and of the system's random source.

use std::sync::OnceLock;
use std::time::Duration;
use types::time::{Instant, Now, UTime};

/// Unlike `CLOCK_MONOTONIC`, it counts a suspend, during which leases end for everybody else.
const MONOTONIC: libc::clockid_t = libc::CLOCK_BOOTTIME;

/// When the first clock of this process was made, in nanoseconds.
static START: OnceLock<u64> = OnceLock::new();

/// Clocks of one driver. The monotonic ones of all drivers of a process start at zero together: what
/// one core says of a time means the same on another.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: u64,
}

impl Clock {
    #[allow(clippy::new_without_default)]
    pub fn new() -> Self {
        Self { start: *START.get_or_init(|| nanoseconds(MONOTONIC)) }
    }
    #[inline]
    pub fn now(&self) -> Now {
        let wall = read(libc::CLOCK_REALTIME);
        Now {
            mono: self.mono(),
            wall: UTime { sec: wall.tv_sec as u32, nsec: wall.tv_nsec as u32 },
        }
    }
    /// The monotonic clock alone, for half the cost.
    #[inline]
    pub fn mono(&self) -> Instant {
        Instant(nanoseconds(MONOTONIC).saturating_sub(self.start))
    }
    /// How long from now until `deadline`; `None` for never.
    pub fn until(&self, deadline: Instant) -> Option<Duration> {
        (deadline != Instant::NEVER).then(|| deadline.since(self.mono()))
    }
}

/// The CPU time that the calling thread has used. Reading it is a system call.
pub(crate) fn thread_cpu_time() -> Duration {
    Duration::from_nanos(nanoseconds(libc::CLOCK_THREAD_CPUTIME_ID))
}

#[inline]
fn nanoseconds(clock: libc::clockid_t) -> u64 {
    let time = read(clock);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// Reads a clock. The standard library's checked arithmetic takes more instructions than the reading itself.
#[inline]
fn read(clock: libc::clockid_t) -> libc::timespec {
    // SAFETY: a timespec consists of integers, for which zero is valid, and the kernel writes only that one.
    unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        libc::clock_gettime(clock, &mut time);
        time
    }
}

/// 32 bytes from the operating system, the seed of a node.
pub fn seed() -> std::io::Result<[u8; 32]> {
    let mut seed = [0; 32];
    // SAFETY: the pointer and length describe `seed`, which is writable for that many bytes.
    let got = unsafe { libc::getrandom(seed.as_mut_ptr().cast(), seed.len(), 0) };
    // Up to 256 bytes come whole once the kernel's source is initialised (getrandom(2)).
    if got == seed.len() as isize { Ok(seed) } else { Err(std::io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_of_one_process_agree() {
        let first = Clock::new();
        std::thread::sleep(Duration::from_millis(5));
        let second = std::thread::spawn(Clock::new).join().unwrap();
        let (a, b, c) = (first.now().mono, second.now().mono, first.now().mono);
        assert!(a <= b && b <= c, "{a:?} {b:?} {c:?}");
    }
}
