//! The creation of a core's io_uring, and the explanation of why the kernel refuses one.

use super::lent::Lent;
use super::{Companion, Polling, Resources, run_on};
use crate::limits;
use io_uring::IoUring;
use std::time::{Duration, Instant};
use std::{fmt, io};
use types::node::Node;

/// The entries of the submission queue and of the completion queue. They take 200 KiB of locked memory.
const USUAL: (u32, u32) = (1024, 8192);
/// The entries if little memory may be locked. With the receive buffers' ring they take three pages, so that five rings
/// fit in the 64 KiB that users and containers often have. The kernel keeps completions that overflow.
const SMALL: (u32, u32) = (64, 128);
/// How long to retry when locked memory is short. The kernel still counts that of a process that has just ended.
const MEMORY_PATIENCE: Duration = Duration::from_secs(1);

/// A ring that no thread has used yet. A daemon opens those of all cores first, so that either all or none run on
/// io_uring.
pub struct Ring {
    pub(super) uring: IoUring,
    pub(super) lent: Lent,
    pub(super) polling: Polling,
    is_small: bool,
}

/// Why the kernel refuses a ring. It displays as one sentence with the cause and the remedy.
#[derive(Debug)]
pub enum Refused {
    /// A seccomp profile forbids io_uring.
    Forbidden,
    /// The sysctl kernel.io_uring_disabled has this value, as by default on RHEL 9.
    Disabled(String),
    /// A security module such as SELinux denies io_uring.
    Denied,
    Absent,
    /// The kernel, of this release, lacks a feature.
    Old(String),
    /// Memory is short. This is the limit on locked bytes, if there is one.
    Memory(Option<u64>),
    Other(io::Error),
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forbidden => write!(
                f,
                "io_uring is forbidden, as containers' default seccomp profiles have it: allow \
                 io_uring_setup, io_uring_enter and io_uring_register in the profile"
            ),
            Self::Disabled(value) => write!(
                f,
                "io_uring is switched off on this machine: `sysctl kernel.io_uring_disabled=0` \
                 allows it (it is {value}), and that setting in /etc/sysctl.d/ keeps it so after a reboot"
            ),
            Self::Denied => write!(
                f,
                "a security policy denies io_uring: with SELinux, `ausearch -m avc` shows the rule that is missing"
            ),
            Self::Absent => write!(
                f,
                "there is no io_uring: the kernel is built without it, or the container's seccomp \
                 profile hides it, which then has to allow io_uring_setup, io_uring_enter and \
                 io_uring_register"
            ),
            Self::Old(release) => {
                write!(f, "the io_uring of Linux {release} is too old: 6.1 or newer is needed")
            }
            Self::Memory(Some(bytes)) => write!(
                f,
                "io_uring needs more locked memory than the {} KiB that all processes of this user \
                 may have: raise it with `ulimit -l`, or LimitMEMLOCK= of the systemd unit",
                bytes >> 10
            ),
            Self::Memory(None) => write!(f, "the kernel has no memory for io_uring"),
            Self::Other(error) => write!(f, "the kernel refuses io_uring: {error}"),
        }
    }
}
impl std::error::Error for Refused {}

impl From<Refused> for io::Error {
    fn from(refused: Refused) -> Self {
        io::Error::other(refused)
    }
}

impl From<io::Error> for Refused {
    fn from(error: io::Error) -> Self {
        let kernel = |name: &str| {
            let text = std::fs::read_to_string(format!("/proc/sys/kernel/{name}"));
            text.unwrap_or_default().trim().to_owned()
        };
        Self::explain(error, kernel)
    }
}

impl Refused {
    /// Finds the cause of an error. `kernel` returns the contents of a file in /proc/sys/kernel.
    fn explain(error: io::Error, kernel: impl Fn(&str) -> String) -> Self {
        let release = kernel("osrelease");
        let version: Vec<u32> = release.split(['.', '-']).map_while(|n| n.parse().ok()).collect();
        match error.raw_os_error() {
            Some(libc::EPERM) => match kernel("io_uring_disabled") {
                value if ["1", "2"].contains(&value.as_str()) => Self::Disabled(value),
                _ => Self::Forbidden,
            },
            Some(libc::ENOSYS) => Self::Absent,
            Some(libc::EACCES) => Self::Denied,
            Some(libc::EINVAL) if version[..] < [6, 1][..] => Self::Old(release),
            Some(libc::ENOMEM) => Self::Memory(limits::locked_bytes_max()),
            _ => Self::Other(error),
        }
    }
}

/// Ends a test early where this machine has no usable io_uring, and says so past the capture of the test's output.
#[macro_export]
macro_rules! skip_without_io_uring {
    () => {
        if let Err(why) = $crate::uring::Ring::open() {
            assert!(!matches!(why, $crate::uring::Refused::Other(_)), "{why}");
            let line =
                format!("SKIPPED {}: {why}\n", std::thread::current().name().unwrap_or("a test"));
            let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
            return;
        }
    };
}

impl Ring {
    /// Opens a ring of the usual size, or a small one if too little memory may be locked.
    pub fn open() -> Result<Self, Refused> {
        let is_short = |e: &io::Error| e.raw_os_error() == Some(libc::ENOMEM);
        match Self::of_size(USUAL) {
            Err(e) if is_short(&e) => {}
            result => return Ok(result?),
        }
        let end = Instant::now() + MEMORY_PATIENCE;
        loop {
            match Self::of_size(SMALL) {
                Err(e) if is_short(&e) && Instant::now() < end => {
                    std::thread::sleep(Duration::from_millis(10));
                }
                result => return Ok(Self { is_small: true, ..result? }),
            }
        }
    }

    fn of_size((submissions, completions): (u32, u32)) -> io::Result<Self> {
        let uring = IoUring::builder()
            .setup_single_issuer()
            .setup_defer_taskrun()
            .setup_taskrun_flag()
            // The ring starts disabled, because the thread that enables it becomes its only issuer.
            .setup_r_disabled()
            .setup_cqsize(completions)
            .build(submissions)?;
        let lent = Lent::new(&uring)?;
        Ok(Self { uring, lent, polling: Polling::default(), is_small: false })
    }

    /// Makes the core that runs on this ring poll.
    pub fn with_polling(self, polling: Polling) -> Self {
        Self { polling, ..self }
    }

    /// Runs `node` on the calling thread until it asks to exit, and returns its exit code.
    pub fn run<N: Node>(self, node: N, resources: Resources<N::Hop>) -> io::Result<i32> {
        run_on(self, node, (), resources)
    }

    /// As [`Ring::run`], with a second driver for I/O that only this node needs.
    pub fn run_with<N: Node>(
        self,
        node: N,
        companion: impl Companion<N>,
        resources: Resources<N::Hop>,
    ) -> io::Result<i32> {
        run_on(self, node, companion, resources)
    }

    /// Returns a warning for the log if the ring is a small one.
    pub(super) fn remark(&self) -> Option<String> {
        let bytes = limits::locked_bytes_max().filter(|_| self.is_small)?;
        Some(format!(
            "the io_uring has only {} entries, as only {} KiB of memory may be locked \
             (RLIMIT_MEMLOCK)",
            SMALL.0,
            bytes >> 10
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_its_cause_and_the_remedy() {
        let rhel = "5.14.0-503.11.1.el9_5.x86_64";
        for (errno, release, disabled, expected) in [
            (libc::EPERM, rhel, "2", "`sysctl kernel.io_uring_disabled=0` allows it (it is 2)"),
            (libc::EPERM, rhel, "0", "seccomp"),
            (libc::EACCES, rhel, "0", "SELinux"),
            (libc::EINVAL, "5.15.0-91-generic", "", "5.15.0-91-generic is too old"),
            (libc::EINVAL, "6.1.0-28-arm64", "", "the kernel refuses io_uring: Invalid argument"),
        ] {
            let kernel = |name: &str| if name == "osrelease" { release } else { disabled }.into();
            let text = Refused::explain(io::Error::from_raw_os_error(errno), kernel).to_string();
            assert!(text.contains(expected), "{text}");
        }
    }
}
