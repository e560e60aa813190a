//! The budget for sessions with single cores of OSDs, which all clients of a process share.
//!
//! A client needs one session for each OSD, as Ceph's does. Sessions with cores only make it faster, so they must not
//! use up the file descriptors of the program that it is a part of.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// How many sessions with single cores the clients of a process may still open.
#[derive(Debug)]
pub struct SocketBudget {
    left: AtomicU64,
    /// The process has run out of descriptors, so every client gives up its claims.
    is_revoked: AtomicBool,
}

impl SocketBudget {
    /// A budget of this many sessions. Sessions at an OSD's address in the map do not count.
    pub const fn new(sockets: u64) -> Self {
        Self { left: AtomicU64::new(sockets), is_revoked: AtomicBool::new(false) }
    }

    pub(crate) fn claim(&'static self) -> Option<SocketClaim> {
        let taken = self.left.try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
        taken.ok().map(|_| SocketClaim(self))
    }

    pub(crate) fn revoke(&self) {
        self.is_revoked.store(true, Relaxed);
    }

    pub(crate) fn is_revoked(&self) -> bool {
        self.is_revoked.load(Relaxed)
    }
}

/// One socket of a [`SocketBudget`], which is returned when this is dropped.
#[derive(Debug)]
pub(crate) struct SocketClaim(&'static SocketBudget);

impl Drop for SocketClaim {
    fn drop(&mut self) {
        self.0.left.fetch_add(1, Relaxed);
    }
}
