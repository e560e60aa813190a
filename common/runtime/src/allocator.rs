//! The allocator's memory that is not in use, given back to the kernel.
//!
//! mimalloc does so some time after a piece was freed, but only when it is next asked for a new one: a
//! process that has become idle kept what its last client had cost it until the next came.

mod recent;

pub use recent::{Allocator, reuse_blocks};

use std::time::Duration;
use types::time::Instant;

/// Longer than the allocator's own delay, which is one second.
const PERIOD: Duration = Duration::from_secs(2);

/// Has the allocator map 32 MiB at a time instead of 1 GiB, all of which a program that locks its
/// memory would keep resident. Call it before the first allocation.
pub fn use_small_arenas() {
    const ARENA_KIB: std::ffi::c_long = 32 << 10;
    mimalloc::option_set(mimalloc::sys::mi_option_arena_reserve, ARENA_KIB);
}

/// Of one thread.
pub(crate) struct GiveBack {
    next: Instant,
}

impl GiveBack {
    pub fn new(now: Instant) -> Self {
        Self { next: now + PERIOD }
    }

    /// Called in each turn. It has no deadline of its own: cores of an OSD have timers that are due more
    /// often.
    pub fn turn(&mut self, now: Instant) {
        if now < self.next {
            return;
        }
        self.next = now + PERIOD;
        mimalloc::collect(false);
    }
}
