//! The point at which the threads of a benchmark wait for each other, and for the other hosts.

use crate::hosts::Hosts;
use runtime::hop::Stopper;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// How often a thread checks whether the others are ready.
pub const GATE_EVERY: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub struct Gate {
    missing: AtomicUsize,
    is_open: AtomicBool,
}

impl Gate {
    pub fn new(threads: usize) -> Self {
        Self { missing: AtomicUsize::new(threads), is_open: AtomicBool::new(false) }
    }

    pub fn arrive(&self) {
        self.missing.fetch_sub(1, Ordering::SeqCst);
    }

    /// Whether all threads have arrived.
    pub fn is_complete(&self) -> bool {
        self.missing.load(Ordering::SeqCst) == 0
    }

    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::SeqCst)
    }

    /// Opens the gate when all threads and hosts have arrived, or a thread has ended. If a host fails, it stops the threads.
    pub fn open_when_complete<T>(
        &self,
        threads: &[JoinHandle<T>],
        hosts: &mut Hosts,
        stopper: &Stopper,
    ) -> anyhow::Result<()> {
        self.open_after(threads, stopper, || hosts.start_together()).map(drop)
    }

    /// Runs `work` when all threads have arrived, and then opens the gate. If a thread has ended,
    /// it only does the latter, and returns `None`.
    pub fn open_after<T, R>(
        &self,
        threads: &[JoinHandle<T>],
        stopper: &Stopper,
        work: impl FnOnce() -> anyhow::Result<R>,
    ) -> anyhow::Result<Option<R>> {
        let has_failed = || threads.iter().any(JoinHandle::is_finished);
        while !self.is_complete() && !has_failed() {
            std::thread::sleep(GATE_EVERY);
        }
        let result = (!has_failed()).then(work).transpose().inspect_err(|_| stopper.stop())?;
        self.is_open.store(true, Ordering::SeqCst);
        Ok(result)
    }
}
