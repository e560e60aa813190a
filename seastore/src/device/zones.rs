//! Orders the requests to a zoned device.
//!
//! Each zone has a queue with one request in flight. Writes go to the write pointer in the order of their submission, a
//! reset precedes the first of them, and a zone that is sealed before it is full is finished after its last write. So
//! only zones that are being written are active, and a zone is begun only while the device allows another one.

use super::Io;
use crate::format::{ANCHOR_ZONES, BLOCK, Superblock};
use bytes::Bytes;
use std::collections::VecDeque;
use types::node::BLOCK_SIZE;
use types::zone::{Zone, ZoneOp, ZoneState};

/// A write that waits for those before it.
pub(super) struct QueuedWrite {
    pub io: Io,
    pub offset: u64,
    pub buf: Bytes,
    pub durable: bool,
}

#[derive(Debug, Clone, Copy)]
enum InFlight {
    Write { blocks: u32 },
    Op(ZoneOp),
}

struct Queue {
    /// The whole blocks before the write pointer, without a write in flight.
    written: u32,
    waiting: VecDeque<QueuedWrite>,
    in_flight: Option<InFlight>,
    /// It is reset before anything else.
    reset: bool,
    /// It is finished when this many blocks are written.
    sealed: Option<u32>,
    active: bool,
    /// Nothing has been written since it was reset.
    blank: bool,
    /// It waits until the device allows another active zone.
    held: bool,
    /// The zone has not failed, and accepts writes.
    usable: bool,
    /// The write pointer is within a block.
    torn: bool,
}

/// The next request of a zone.
pub(super) enum Step {
    Write(QueuedWrite),
    Op(ZoneOp),
}

/// The zones of a region: those of anchors, then the segments.
pub(crate) struct Zones {
    /// The device offset of the first zone.
    origin: u64,
    /// The zone size in bytes.
    bytes: u64,
    /// The zone capacity in blocks.
    blocks: u32,
    all: Vec<Queue>,
    active: u32,
    /// This shard's part of the device's limit on active zones; 0 if there is none.
    active_max: u32,
    held: VecDeque<u32>,
    /// Zone and block of the next anchor.
    anchor: (u32, u32),
}

impl Zones {
    pub fn new(sb: &Superblock, shard: u16) -> Option<Self> {
        let zones = sb.zones.as_ref()?;
        let blank = || Queue {
            written: 0,
            waiting: VecDeque::new(),
            in_flight: None,
            reset: false,
            sealed: None,
            active: false,
            blank: false,
            held: false,
            usable: false,
            torn: false,
        };
        let count = ANCHOR_ZONES + sb.segment_count();
        Some(Self {
            origin: sb.region_offset(shard),
            bytes: zones.bytes,
            blocks: (zones.capacity / BLOCK) as u32,
            all: (0..count).map(|_| blank()).collect(),
            active: 0,
            active_max: zones.active_max / sb.shards as u32,
            held: VecDeque::new(),
            anchor: (0, 0),
        })
    }

    /// The device offset and the length of all its zones.
    pub fn range(&self) -> (u64, u64) {
        (self.origin, self.all.len() as u64 * self.bytes)
    }
    pub fn of_segment(segment: u32) -> u32 {
        segment + ANCHOR_ZONES as u32
    }
    pub(super) fn zone_of(&self, device_offset: u64) -> u32 {
        ((device_offset - self.origin) / self.bytes) as u32
    }
    pub fn offset(&self, zone: u32) -> u64 {
        self.origin + zone as u64 * self.bytes
    }

    /// The distance between the starts of two zones, in bytes.
    pub(super) fn stride(&self) -> u64 {
        self.bytes
    }

    /// Appends a write to the queue of its zone, and returns that zone.
    pub(super) fn push(&mut self, write: QueuedWrite) -> u32 {
        let zone = self.zone_of(write.offset);
        self.all[zone as usize].waiting.push_back(write);
        zone
    }

    /// Takes the device's report. A zone that is missing from it counts as failed.
    pub fn take_report(&mut self, report: &[Zone]) {
        for zone in report {
            let Some(at) = zone.offset.checked_sub(self.origin) else { continue };
            let (index, blocks) = ((at / self.bytes) as usize, self.blocks);
            let Some(queue) = self.all.get_mut(index).filter(|_| at % self.bytes == 0) else {
                continue;
            };
            let enough = zone.capacity >= blocks as u64 * BLOCK;
            let failing = matches!(
                zone.state,
                ZoneState::ReadOnly | ZoneState::Offline | ZoneState::Conventional
            );
            queue.usable = enough && !failing;
            // A failed zone counts as full, so that its reads go to the device, which may still serve them.
            let written = if failing { u64::MAX } else { zone.written };
            queue.written = (written / BLOCK).min(blocks as u64) as u32;
            queue.torn = zone.state == ZoneState::Active && !written.is_multiple_of(BLOCK);
            queue.active = zone.state == ZoneState::Active;
            queue.blank = zone.state == ZoneState::Empty;
            self.active += queue.active as u32;
        }
    }

    /// The segments whose zones have failed.
    pub fn broken(&self) -> impl Iterator<Item = u32> + '_ {
        let segments = self.all.iter().skip(ANCHOR_ZONES as usize).enumerate();
        segments.filter(|(_, queue)| !queue.usable).map(|(segment, _)| segment as u32)
    }
    /// Blocks of a zone that can be read.
    pub fn written(&self, zone: u32) -> u32 {
        self.all[zone as usize].written
    }
    /// Whether a block can be written there next.
    pub fn can_append(&self, zone: u32, block: u32) -> bool {
        let queue = &self.all[zone as usize];
        queue.usable && !queue.torn && queue.written == block
    }
    pub fn is_usable(&self, zone: u32) -> bool {
        self.all[zone as usize].usable
    }
    /// Has the zone reset before its next write.
    pub fn renew(&mut self, zone: u32) {
        let queue = &mut self.all[zone as usize];
        queue.sealed = None;
        queue.reset = !queue.blank;
    }
    /// Has the zone finished once its first `blocks` blocks are written.
    pub(super) fn seal(&mut self, zone: u32, blocks: u32) {
        self.all[zone as usize].sealed = Some(blocks);
    }
    /// Resets an active zone if it is free, and otherwise finishes it.
    pub fn deactivate(&mut self, zone: u32, is_free: bool) {
        let queue = &mut self.all[zone as usize];
        if queue.active && is_free {
            queue.reset = true;
        } else if queue.active {
            queue.sealed = Some(queue.written);
        }
    }
    pub fn is_idle(&self) -> bool {
        self.all.iter().all(|queue| queue.in_flight.is_none() && queue.waiting.is_empty())
    }

    /// Makes the log of anchors continue in this zone at this block.
    pub fn set_anchor(&mut self, zone: u32, block: u32) {
        self.anchor = (zone, block);
    }
    pub fn anchor_zone(&self) -> u32 {
        self.anchor.0
    }
    /// Allocates the next anchor, and returns its device offset. `copies` anchors, this one included, must fit in its zone.
    pub fn take_anchor(&mut self, copies: u32) -> u64 {
        let (mut zone, mut block) = self.anchor;
        if self.blocks - block < copies {
            (zone, block) = (1 - zone, 0);
            self.renew(zone);
        } else if block > copies {
            // The previous zone is no longer needed. It was not finished, because its write pointer marked its last anchor.
            self.deactivate(1 - zone, true);
        }
        self.anchor = (zone, block + 1);
        self.offset(zone) + block as u64 * BLOCK
    }

    /// The next request of a zone, if it may be submitted now.
    pub(super) fn next(&mut self, zone: u32) -> Option<Step> {
        let full = self.active_max > 0 && self.active >= self.active_max;
        let queue = &mut self.all[zone as usize];
        if queue.in_flight.is_some() {
            return None;
        }
        if std::mem::take(&mut queue.reset) {
            queue.in_flight = Some(InFlight::Op(ZoneOp::Reset));
            return Some(Step::Op(ZoneOp::Reset));
        }
        if !queue.waiting.is_empty() && !queue.active {
            if full {
                if !std::mem::replace(&mut queue.held, true) {
                    self.held.push_back(zone);
                }
                return None;
            }
            queue.active = true;
            self.active += 1;
        }
        if let Some(write) = queue.waiting.pop_front() {
            let blocks = (write.buf.len() / BLOCK_SIZE) as u32;
            queue.in_flight = Some(InFlight::Write { blocks });
            queue.blank = false;
            return Some(Step::Write(write));
        }
        let ended = queue.sealed.is_some_and(|blocks| blocks <= queue.written);
        if !ended {
            return None;
        }
        queue.sealed = None;
        queue.active.then(|| {
            queue.in_flight = Some(InFlight::Op(ZoneOp::Finish));
            Step::Op(ZoneOp::Finish)
        })
    }

    /// Records that the zone's request has succeeded.
    pub(super) fn on_done(&mut self, zone: u32) {
        let queue = &mut self.all[zone as usize];
        let active = match queue.in_flight.take() {
            None => return,
            Some(InFlight::Write { blocks }) => {
                queue.written += blocks;
                queue.written < self.blocks
            }
            Some(InFlight::Op(ZoneOp::Reset)) => {
                (queue.written, queue.torn, queue.blank) = (0, false, true);
                false
            }
            Some(InFlight::Op(ZoneOp::Finish)) => false,
        };
        if queue.active && !active {
            queue.active = false;
            self.active -= 1;
        }
    }

    /// A zone that has waited to become active, and now may.
    pub(super) fn next_held(&mut self) -> Option<u32> {
        if self.active_max > 0 && self.active >= self.active_max {
            return None;
        }
        let zone = self.held.pop_front()?;
        self.all[zone as usize].held = false;
        Some(zone)
    }
}
