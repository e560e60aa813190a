//! The steps of a mount that only a zoned device needs.
//!
//! The report of zones comes first, because nothing may be read beyond a write pointer. After the replay the journal may
//! have to continue in another zone. At the end, the zones that the last run left active are finished or reset, because
//! the device allows only a few.

use crate::core::Core;
use crate::device::Zones;
use crate::event::StoreError;
use crate::format::ANCHOR_ZONES;
use crate::format::anchor::Anchor;
use crate::segments::Use;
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

/// Submits the finishes and resets of the active zones that this run does not append to, and copies an anchor.
pub(super) fn settle(core: &mut Core, anchor_to_copy: Option<Anchor>) {
    let Some(zones) = &mut core.device.zones else { return };
    let head = core.journal.head;
    for (segment, s) in (0..).zip(core.segments.iter()) {
        if segment != head.segment && segment != head.next {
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

/// Whether the requests of [`settle`] have ended.
pub(super) fn is_settled(core: &Core) -> bool {
    core.device.zones.as_ref().is_some_and(Zones::is_idle)
}
