//! The steps of a mount that only a zoned device needs.
//!
//! The report of zones comes first, because nothing may be read beyond a write pointer. After the replay the journal may
//! have to continue in another zone. At the end, the zones that the last run left active are finished or reset, because
//! the device allows only a few.
//!
//! Each crash wastes the rest of those zones. If few are free, the mount wins them back by checkpoints while the journal
//! is idle, so that a crash meanwhile costs no further zone. docs/design/0003-seastore.md#progress

use crate::checkpointer::Checkpointer;
use crate::core::Core;
use crate::device::{Completion, Zones};
use crate::event::StoreError;
use crate::format::ANCHOR_ZONES;
use crate::format::anchor::Anchor;
use crate::segments::{Use, ZoneEvent};
use types::node::IoError;
use types::zone::Zone;

/// Takes the state of the zones, and marks the segments of failed zones as broken.
pub(super) fn take_report(
    core: &mut Core,
    report: Result<Vec<Zone>, IoError>,
) -> Result<(), StoreError> {
    let Some(zones) = &mut core.device.zones else { return Ok(()) };
    let device_offset = zones.range().0;
    zones.take_report(&report.map_err(|error| StoreError::ReadFailed { device_offset, error })?);
    for segment in zones.broken() {
        core.segments.set_broken(segment);
    }
    Ok(())
}

/// Moves the journal's head to the next zone if its own zone accepts no write at the journal's end.
pub(super) fn resume_journal(core: &mut Core) -> Result<(), StoreError> {
    let Core { device, journal, segments, .. } = core;
    let Some(zones) = &device.zones else { return Ok(()) };
    let (mut head, zone) = (journal.head, Zones::of_segment);
    let full = head.block >= segments.blocks();
    let goes_on = zones.can_append(zone(head.segment), head.block) && !full;
    // Only a record can name another next segment, and none can be written.
    if !goes_on && !zones.is_usable(zone(head.next)) {
        return Err(StoreError::ZoneFailed { device_offset: zones.offset(zone(head.next)) });
    }
    if zones.is_usable(zone(head.next)) {
        segments.begin(head.next);
    } else {
        segments.claim(head.next, Use::Broken);
        head.next = segments.allocate(Use::Next).ok_or(StoreError::ReserveExhausted)?;
    }
    if !goes_on && !full {
        segments.note_record(head.segment, head.sequence - 1);
        segments.claim(head.segment, Use::Closed);
        (head.segment, head.block) = (head.next, 0);
        segments.claim(head.segment, Use::Journal);
        head.next = segments.allocate(Use::Next).ok_or(StoreError::ReserveExhausted)?;
        journal.resumed = true;
    }
    journal.head = head;
    Ok(())
}

/// The last steps of the mount, which write to the device.
pub(super) struct Settlement {
    /// The segment that the journal has left after a torn write, until its zone is being finished.
    torn: Option<u32>,
    checkpointer: Checkpointer,
    /// The free segments after the last checkpoint.
    free: Option<u64>,
}

impl Settlement {
    /// The replay has ended in the segment `last`.
    pub fn start(core: &mut Core, last: u32, anchor_to_copy: Option<Anchor>) -> Self {
        deactivate_zones(core, last, anchor_to_copy);
        let torn = core.journal.resumed.then_some(last);
        Self { torn, checkpointer: Checkpointer::default(), free: None }
    }

    pub fn on_checkpoint_io(&mut self, core: &mut Core, done: &Completion) {
        self.checkpointer.on_io(core, done);
    }

    /// Submits the next requests. Returns true when nothing is left to do.
    pub fn advance(&mut self, core: &mut Core) -> bool {
        while !core.has_failed() {
            core.rewrite_fetched_pages();
            if self.checkpointer.is_running() {
                if !self.checkpointer.step(core) {
                    return false;
                }
                let before = self.free.replace(core.segments.free_count());
                if self.free <= before {
                    return true;
                }
            } else if !is_idle(core) {
                return false;
            } else if core.journal.resumed {
                core.journal.mark(&mut core.segments);
                core.submit_records();
            } else if let Some(segment) = self.torn.take() {
                // This may complete the torn record, whose moves lead to zones that have been reset. So it follows
                // the record that replaces that one.
                core.device.on_zone_event(ZoneEvent::Ended { segment, blocks: 0 });
            } else if !core.is_short() || !self.reclaim(core) {
                return true;
            }
        }
        false
    }

    /// Starts a checkpoint that frees zones, or the reads of its pages. Returns false if there is none.
    fn reclaim(&mut self, core: &mut Core) -> bool {
        core.compact_metadata();
        if core.evacuation.blocks() > 0 {
            return true;
        }
        if core.freed_by_checkpoint() > 0 {
            core.checkpoint.is_requested = true;
            self.checkpointer.step(core);
        }
        self.checkpointer.is_running()
    }
}

/// Submits the finishes and resets of the active zones, except the journal's from `last` on, and copies an anchor.
fn deactivate_zones(core: &mut Core, last: u32, anchor_to_copy: Option<Anchor>) {
    let Some(zones) = &mut core.device.zones else { return };
    let head = core.journal.head;
    for (segment, s) in (0..).zip(core.segments.iter()) {
        if ![last, head.segment, head.next].contains(&segment) {
            zones.deactivate(Zones::of_segment(segment), s.usage() == Use::Free);
        }
    }
    zones.deactivate(1 - zones.anchor_zone(), true);
    let count = core.segments.count() as u32 + ANCHOR_ZONES as u32;
    (0..count).for_each(|zone| core.device.run_zone(zone));
    core.update_zones();
    if let Some(anchor) = anchor_to_copy {
        (0..2).for_each(|copy| core.write_anchor(&anchor, copy));
    }
}

fn is_idle(core: &Core) -> bool {
    core.evacuation.blocks() == 0 && core.device.zones.as_ref().is_some_and(Zones::is_idle)
}
