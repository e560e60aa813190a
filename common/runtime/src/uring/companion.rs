//! I/O that one kind of node needs beyond [`types::node`], on the thread and in the turns of its core.

use std::os::fd::RawFd;
use types::time::{Instant, Now};

/// A second driver of the node `N`. It exchanges its own inputs and effects with the node. `()` is none.
pub trait Companion<N> {
    /// A descriptor that wakes the core while it is readable. It stays open as long as the companion.
    fn fd(&self) -> Option<RawFd> {
        None
    }

    /// Gives the node its inputs of this turn, and returns their number. `is_ready` reports the descriptor.
    /// A companion without one has no inputs.
    fn deliver(&mut self, _now: Now, _is_ready: bool, _node: &mut N) -> usize {
        0
    }

    /// Performs what the node has asked for in this turn. Returns the latest time for the next turn.
    fn perform(&mut self, _now: Now, _node: &mut N) -> Instant {
        Instant::NEVER
    }
}

impl<N> Companion<N> for () {}
