//! Tells the handles of this process from those that it has inherited.
//!
//! A forked child has none of its parent's threads, may find a lock taken, and shares the parent's sockets. So a call with
//! an inherited handle fails at once and touches nothing. The child can connect on its own.

use crate::error::{Errno, Result};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// How many forks lie between the first use of this library and this process.
static FORKS: AtomicU32 = AtomicU32::new(0);
static IS_REGISTERED: AtomicBool = AtomicBool::new(false);

extern "C" fn in_child() {
    FORKS.fetch_add(1, Ordering::Relaxed);
}

/// The process that has made a handle. Checking it takes no system call, as `getpid` would.
#[derive(Debug, Clone, Copy)]
pub struct Process(u32);

impl Process {
    pub fn current() -> Self {
        if !IS_REGISTERED.swap(true, Ordering::Relaxed) {
            // SAFETY: the handler only changes an atomic, which a forked child may do.
            unsafe { libc::pthread_atfork(None, None, Some(in_child)) };
        }
        Self(FORKS.load(Ordering::Relaxed))
    }

    pub fn check(self) -> Result<()> {
        if self.0 == FORKS.load(Ordering::Relaxed) { Ok(()) } else { Err(Errno::SHUT_DOWN) }
    }
}
