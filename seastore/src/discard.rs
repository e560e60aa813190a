//! Discards free segments, so that the device knows that their contents are no longer needed.
//!
//! A segment is free only when no mount can need it either ([`crate::segments::Segments::reap`]). It leaves the free
//! list until the device has answered, because a device may reorder a discard and a write. One discard is in flight at
//! a time, so that the removal of a pool does not flood the device, and only while the shard can spare that segment. A
//! segment that is reused first is not discarded, since overwriting it tells the device the same.

use crate::core::Core;
use crate::device::{Completion, Io};
use crate::event::StoreEvent;

/// Discards the next segment, if that is allowed now.
pub(crate) fn step(core: &mut Core) {
    let (claim, segment_bytes) = (core.claims.discard(), core.segment_bytes());
    let is_allowed = claim.is_enabled
        && !claim.is_in_flight
        && core.segments.free_count() >= core.free_target()
        && core.can_spare(segment_bytes);
    if !is_allowed {
        return;
    }
    let Some(segment) = core.segments.take_stale() else { return };
    core.claims.begin_discard();
    let offset = core.device_offset(core.segments.start(segment));
    core.device.discard(Io::Discard { segment }, offset, segment_bytes);
}

pub(crate) fn on_done(core: &mut Core, segment: u32, done: &Completion) {
    core.claims.end_discard();
    core.segments.discarded(segment);
    match done.result {
        Ok(_) => core.counters.discarded_bytes += core.segment_bytes(),
        // Nothing is lost, and a device that refuses one discard refuses them all.
        Err(error) => {
            core.claims.disable_discard();
            if core.is_ready() {
                core.events.push(StoreEvent::DiscardRefused { device_offset: done.offset, error });
            }
        }
    }
}
