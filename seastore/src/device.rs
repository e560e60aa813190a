//! The device requests of one shard: their IDs, their order, and the retries of reads.
//!
//! The store performs no I/O. [`Device`] turns each request into a [`StoreEffect`] for the caller, remembers what it is
//! for, and finds that again when the completion arrives. Bulk requests pass through a limit (`bulk`), and writes to a
//! zoned device through a queue per zone (`zones`).

mod bulk;
mod gather;
mod zones;

pub(crate) use gather::Gather;
pub(crate) use zones::Zones;

use crate::event::{IoCompletion, StoreEffect, StoreError};
use crate::format::{ANCHOR_ZONES, Superblock};
use crate::meta::stored_block::StoredBlock;
use crate::segments::ZoneEvent;
use crate::tree::pages::PageId;
use bulk::BulkQueue;
use bytes::Bytes;
use std::collections::BTreeMap;
use types::node::IoError;
use types::slots::Slots;
use zones::{QueuedWrite, Step};

/// A read is tried this often before its error counts. A path that was reset or a sector that took long is no reason
/// to refuse a transaction. The store retries, and not the driver, so that every driver and the simulator have it.
const READ_TRIES: u8 = 3;

/// What a fetch reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FetchKey {
    Page(PageId),
    Block(StoredBlock),
}

/// What a request is for, which decides the part that gets its completion.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Io {
    Mount {
        index: usize,
    },
    Record {
        sequence: u64,
    },
    Checkpoint,
    /// Request number `index` of the read with this ID.
    Read {
        read: u64,
        index: usize,
        is_bulk: bool,
    },
    Fetch {
        key: FetchKey,
    },
    /// A request of [`crate::edge_reads::EdgeReads`].
    Edges {
        request: u64,
    },
    Injected {
        token: u64,
    },
    Relocation(RelocationIo),
    Discard {
        segment: u32,
    },
    /// A reset or a finish of a zone.
    Zone,
}

/// The requests that move data blocks in the background.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RelocationIo {
    VictimRead {
        segment: u32,
    },
    /// A write of the cleaner's record whose first data block is at the place `to`.
    ColdWrite {
        stream: usize,
        to: u32,
    },
    /// A read of the batch's blocks from this index on.
    SweepRead {
        first: usize,
    },
    HomeWrite,
    /// A write of a record of gathered blocks.
    SweepAppend,
    SweepFlush,
    CompressorRead {
        place: u32,
    },
    /// A write of carriers, or of the superblock before the first.
    CompressorWrite,
}

impl Io {
    /// Whether the request passes through the [`BulkQueue`].
    fn is_bulk(&self) -> bool {
        matches!(
            self,
            Self::Read { is_bulk: true, .. }
                | Self::Relocation(
                    RelocationIo::SweepRead { .. }
                        | RelocationIo::HomeWrite
                        | RelocationIo::CompressorRead { .. }
                )
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Read {
        len: usize,
        tries: u8,
    },
    /// A write, a reset or a finish from a zone's queue.
    Zoned,
    Flush,
    Other,
}

/// A request in flight.
#[derive(Debug, Clone, Copy)]
struct Request {
    io: Io,
    offset: u64,
    kind: Kind,
}

/// A request that has ended.
pub(crate) struct Completion {
    pub io: Io,
    /// Its device offset; 0 for a flush.
    pub offset: u64,
    /// The bytes of a read, and no bytes for any other request.
    pub result: Result<Bytes, IoError>,
    kind: Kind,
}

impl Completion {
    /// The result of a write, a flush or an operation on a zone.
    pub fn as_write(&self) -> Result<(), StoreError> {
        match (&self.result, self.kind) {
            (Ok(_), _) => Ok(()),
            (&Err(error), Kind::Flush) => Err(StoreError::FlushFailed { error }),
            (&Err(error), _) => Err(StoreError::WriteFailed { device_offset: self.offset, error }),
        }
    }

    /// The device offsets that it has read without an error. Of several parts, those of the last.
    #[inline]
    pub fn readable(&self) -> Option<std::ops::Range<u64>> {
        match (&self.result, self.kind) {
            (Ok(_), Kind::Read { len, .. }) => Some(self.offset..self.offset + len as u64),
            _ => None,
        }
    }

    /// Whether it came from a zone's queue. If it failed, that zone's write pointer is unknown.
    pub fn is_zoned(&self) -> bool {
        matches!(self.kind, Kind::Zoned)
    }
}

pub(crate) struct Device {
    /// `Some` on a zoned device.
    pub zones: Option<Zones>,
    /// Their keys are the IDs of the requests, whose upper 16 bits the caller may use.
    requests: Slots<Request, 48>,
    /// The reads of several parts, by the ID of the request for the current part.
    gathers: BTreeMap<u64, Gather>,
    bulk: BulkQueue,
    /// The effects that the caller has not taken yet.
    effects: Vec<StoreEffect>,
    is_stopped: bool,
}

impl Device {
    pub fn new(superblock: &Superblock, shard: u16) -> Self {
        Self {
            zones: Zones::new(superblock, shard),
            requests: Slots::default(),
            gathers: BTreeMap::new(),
            bulk: BulkQueue::default(),
            effects: Vec::new(),
            is_stopped: false,
        }
    }

    pub fn is_zoned(&self) -> bool {
        self.zones.is_some()
    }

    /// Whether a completion is still to come.
    pub fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Whether a request has not been given to the driver yet.
    #[inline]
    pub fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    #[inline]
    pub fn take_effects(&mut self, fx: &mut Vec<StoreEffect>) {
        fx.append(&mut self.effects);
    }

    /// Submits no more of the requests that wait, and retries no read, because the shard has failed.
    pub fn stop(&mut self) {
        self.is_stopped = true;
        self.bulk.clear();
    }

    fn submit(&mut self, request: Request, effect: impl FnOnce(u64) -> StoreEffect) {
        let effect = effect(self.requests.insert(request));
        match request.io.is_bulk() {
            true => self.bulk.push(effect, &mut self.effects),
            false => self.effects.push(effect),
        }
    }

    pub fn read(&mut self, io: Io, offset: u64, len: usize) {
        self.try_read(io, offset, len, 1);
    }

    /// Reads several parts. One completion has the bytes of all, or the first error.
    pub fn read_parts(&mut self, io: Io, gather: Gather) {
        let (offset, len) = gather.next_part().expect("a read is not empty");
        self.gathers.insert(self.requests.next(), gather);
        self.read(io, offset, len);
    }

    fn try_read(&mut self, io: Io, offset: u64, len: usize, tries: u8) {
        let request = Request { io, offset, kind: Kind::Read { len, tries } };
        self.submit(request, |io| StoreEffect::Read { io, offset, len });
    }

    /// On a zoned device the write follows the earlier requests of its zone.
    pub fn write(&mut self, io: Io, offset: u64, buf: Bytes, durable: bool) {
        let Some(zones) = &mut self.zones else {
            let request = Request { io, offset, kind: Kind::Other };
            return self.submit(request, |io| StoreEffect::Write { io, offset, buf, durable });
        };
        let zone = zones.push(QueuedWrite { io, offset, buf, durable });
        self.run_zone(zone);
    }

    pub fn flush(&mut self, io: Io) {
        self.submit(Request { io, offset: 0, kind: Kind::Flush }, |io| StoreEffect::Flush { io });
    }

    pub fn discard(&mut self, io: Io, offset: u64, len: u64) {
        let request = Request { io, offset, kind: Kind::Other };
        self.submit(request, |io| StoreEffect::Discard { io, offset, len });
    }

    /// Asks for the state of the shard's zones, if the device has any.
    pub fn report_zones(&mut self, io: Io) {
        if let Some((offset, len)) = self.zones.as_ref().map(Zones::range) {
            let request = Request { io, offset, kind: Kind::Other };
            self.submit(request, |io| StoreEffect::ReportZones { io, offset, len });
        }
    }

    /// Ends the request of [`Device::report_zones`]. Returns whether the ID was known.
    pub fn complete_report(&mut self, id: u64) -> bool {
        self.requests.remove(id).is_some()
    }

    /// Finds the request that `done` answers. Returns `None` if it is unknown, or is a read that is tried again, which
    /// is counted in `retries`.
    #[inline]
    pub fn complete(&mut self, done: IoCompletion, retries: &mut u64) -> Option<Completion> {
        let (id, mut result) = match done {
            IoCompletion::Read { io, result } => (io, result),
            IoCompletion::Write { io, result }
            | IoCompletion::Flush { io, result }
            | IoCompletion::Discard { io, result }
            | IoCompletion::Zone { io, result } => (io, result.map(|()| Bytes::new())),
            IoCompletion::Zones { .. } => return None,
        };
        let Request { io, offset, kind } = self.requests.remove(id)?;
        match kind {
            Kind::Read { len, tries } => {
                if let Ok(got) = result.as_ref().map(Bytes::len)
                    && got != len
                {
                    result = Err(IoError::Short { wanted: len, got });
                }
                let gather = self.gathers.remove(&id);
                if result.is_err() && tries < READ_TRIES && !self.is_stopped {
                    *retries += 1;
                    self.gathers.extend(gather.map(|gather| (self.requests.next(), gather)));
                    self.try_read(io, offset, len, tries + 1);
                    self.release(io);
                    return None;
                }
                if let (Some(mut gather), Ok(part)) = (gather, &result) {
                    gather.push(part);
                    if gather.next_part().is_some() && !self.is_stopped {
                        self.read_parts(io, gather);
                        return None;
                    }
                    result = Ok(gather.into_bytes());
                }
            }
            Kind::Zoned if result.is_ok() => self.on_zone_request_done(offset),
            _ => {}
        }
        Some(Completion { io, offset, result, kind })
    }

    /// Lets further bulk requests follow one that has ended. Call it after the completion's handler, which stops the
    /// device first if the request has failed the shard.
    pub fn release(&mut self, done: Io) {
        if done.is_bulk() {
            self.bulk.on_done(&mut self.effects);
        }
    }

    /// The blocks of a segment that lie before its zone's write pointer; `None` on a device without zones.
    pub fn written_blocks(&self, segment: u32) -> Option<u32> {
        self.zones.as_ref().map(|zones| zones.written(Zones::of_segment(segment)))
    }

    pub fn on_zone_event(&mut self, event: ZoneEvent) {
        let Some(zones) = &mut self.zones else { return };
        let (ZoneEvent::Begun { segment } | ZoneEvent::Ended { segment, .. }) = event;
        let zone = Zones::of_segment(segment);
        match event {
            ZoneEvent::Begun { .. } => zones.renew(zone),
            ZoneEvent::Ended { blocks, .. } => zones.seal(zone, blocks),
        }
        self.run_zone(zone);
    }

    pub fn run_anchor_zones(&mut self) {
        (0..ANCHOR_ZONES as u32).for_each(|zone| self.run_zone(zone));
    }

    /// Submits the next request of a zone, if it has one and none is in flight.
    pub fn run_zone(&mut self, zone: u32) {
        let Some(zones) = self.zones.as_mut().filter(|_| !self.is_stopped) else { return };
        let (offset, len) = (zones.offset(zone), zones.stride());
        match zones.next(zone) {
            None => {}
            Some(Step::Write(QueuedWrite { io, offset, buf, durable })) => {
                let request = Request { io, offset, kind: Kind::Zoned };
                self.submit(request, |io| StoreEffect::Write { io, offset, buf, durable });
            }
            Some(Step::Op(op)) => {
                let request = Request { io: Io::Zone, offset, kind: Kind::Zoned };
                self.submit(request, |io| StoreEffect::Zone { io, offset, len, op });
            }
        }
    }

    fn on_zone_request_done(&mut self, offset: u64) {
        let Some(zones) = &mut self.zones else { return };
        let zone = zones.zone_of(offset);
        zones.on_done(zone);
        self.run_zone(zone);
        while let Some(zone) = self.zones.as_mut().and_then(Zones::next_held) {
            self.run_zone(zone);
        }
    }
}
