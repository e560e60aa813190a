//! Requests to the device: what each is for, and where its answer goes.

use super::{Phase, Store};
use crate::cleaner::GATHER_BLOCKS_MAX;
use crate::event::{IoCompletion, StoreEffect, StoreError, StoreEvent};
use crate::fetch::FetchKey;
use crate::format::upgrade::SuperblockWrite;
use crate::in_place::{Destination, Request};
use crate::reader::PendingRead;
use crate::tree::pages::PageId;
use bytes::Bytes;
use types::node::{BLOCK_SIZE, IoError};

/// Tries of a read that the device refuses.
const READ_TRIES: u8 = 3;

/// What an outstanding device request is for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Io {
    Mount { index: usize },
    Record { sequence: u64, device_offset: u64 },
    Checkpoint { device_offset: u64 },
    CheckpointFlush,
    Read { read: u64, index: usize, is_bulk: bool },
    Fetch { key: FetchKey },
    Rebuild { lost: PageId, page: PageId },
    Injected { token: u64 },
    Clean { segment: u32 },
    Cold { generation: usize, to: u32, device_offset: u64 },
    InPlaceRead { first: usize },
    InPlaceWrite { device_offset: u64 },
    InPlaceFlush,
    Discard { segment: u32, device_offset: u64 },
    Zone { device_offset: u64 },
    Superblock { device_offset: u64 },
}

impl Io {
    /// Whether the request passes through the [`super::BulkQueue`].
    fn is_bulk(&self) -> bool {
        matches!(
            self,
            Self::Read { is_bulk: true, .. } | Self::InPlaceRead { .. } | Self::InPlaceWrite { .. }
        )
    }
}

/// A device request under way.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outstanding {
    io: Io,
    /// Of a read: where and how much, to ask for it again; of anything else 0.
    offset: u64,
    len: usize,
    tries: u8,
}

impl Store {
    /// Takes the answer to an effect. Unknown ids are ignored.
    pub fn on_io(
        &mut self,
        done: IoCompletion,
        events: &mut Vec<StoreEvent>,
        fx: &mut Vec<StoreEffect>,
    ) {
        let (id, read, write) = match done {
            IoCompletion::Zones { io, result } => {
                if self.ios.remove(io).is_some() {
                    self.on_zones(result);
                }
                events.append(&mut self.events);
                fx.append(&mut self.out);
                return;
            }
            IoCompletion::Read { io, result } => (io, result, Ok(())),
            IoCompletion::Write { io, result }
            | IoCompletion::Flush { io, result }
            | IoCompletion::Discard { io, result }
            | IoCompletion::Zone { io, result } => (io, Ok(Bytes::new()), result),
        };
        let Some(request) = self.ios.remove(id) else { return };
        let read = read.and_then(|buf| match buf.len() {
            got if got == request.len => Ok(buf),
            got => Err(IoError::Short { wanted: request.len, got }),
        });
        if read.is_err() && self.try_again(request) {
            self.release_bulk(request.io);
            fx.append(&mut self.out);
            return;
        }
        if self.zones.is_some() {
            self.on_zone_io(&request.io, &write);
        }
        match request.io {
            Io::Mount { index } => self.on_mount_io(index, read, write),
            Io::Record { sequence, device_offset } => {
                self.on_record(sequence, device_offset, write)
            }
            Io::Checkpoint { device_offset } => {
                let failed = |error| StoreError::WriteFailed { device_offset, error };
                self.on_checkpoint_io(device_offset, write.map_err(failed))
            }
            Io::CheckpointFlush => {
                // No page lies before the first segment.
                let failed = |error| StoreError::FlushFailed { error };
                self.on_checkpoint_io(0, write.map_err(failed))
            }
            Io::Read { read: id, index, .. } => self.on_read(id, index, read),
            Io::Fetch { key } => self.on_fetched(key, read),
            Io::Rebuild { lost, page } => self.on_rebuild_read(lost, page, read),
            Io::Injected { token } => self.on_injected(token, read),
            Io::Clean { segment } => self.on_clean_read(segment, read),
            Io::Cold { generation, to, device_offset } => {
                self.on_cold_written(generation, to, device_offset, write)
            }
            Io::InPlaceRead { first } => self
                .in_place
                .batch
                .as_mut()
                .expect("a batch outlives its requests")
                .on_read(first, read.ok()),
            Io::InPlaceWrite { device_offset } => self.on_rewritten(
                write.map_err(|error| StoreError::WriteFailed { device_offset, error }),
            ),
            Io::InPlaceFlush => {
                self.on_rewritten(write.map_err(|error| StoreError::FlushFailed { error }))
            }
            Io::Discard { segment, device_offset } => {
                self.on_discarded(segment, device_offset, write)
            }
            Io::Zone { .. } => {}
            Io::Superblock { device_offset } => self.on_superblock_written(device_offset, write),
        }
        // This follows the request's handler, which drops the waiting requests if it fails the store.
        self.release_bulk(request.io);
        if self.zones.is_some() {
            self.continue_settling();
        }
        if matches!(self.phase, Phase::Ready) {
            self.reap_segments();
            self.say_room();
        }
        events.append(&mut self.events);
        fx.append(&mut self.out);
    }

    pub(super) fn write_superblock(&mut self, write: Option<SuperblockWrite>) {
        if let Some((offset, buf)) = write {
            self.counters.device_bytes += buf.len() as u64;
            let io = self.new_io(Io::Superblock { device_offset: offset });
            self.out.push(StoreEffect::Write { io, offset, buf, durable: true });
        }
    }

    fn on_superblock_written(&mut self, device_offset: u64, result: Result<(), IoError>) {
        match result {
            Err(error) => self.fail(StoreError::WriteFailed { device_offset, error }),
            Ok(()) if matches!(self.phase, Phase::Ready) => {
                let next = self.format_upgrade.on_written(&mut self.config.superblock);
                self.write_superblock(next);
            }
            Ok(()) => {}
        }
    }

    fn release_bulk(&mut self, done: Io) {
        if done.is_bulk() {
            self.bulk.on_done(&mut self.out);
        }
    }

    fn on_record(&mut self, sequence: u64, device_offset: u64, result: Result<(), IoError>) {
        if !matches!(self.phase, Phase::Ready) {
            return;
        }
        if let Err(error) = result {
            self.fail(StoreError::WriteFailed { device_offset, error });
            return;
        }
        let mut tokens = Vec::new();
        self.journal.written(sequence, &mut self.segments, &mut tokens);
        let durable = tokens.into_iter().map(|token| StoreEvent::Durable { token });
        self.events.extend(durable);
    }

    /// Hands the journal's device writes to the caller.
    pub(crate) fn perform_writes(&mut self) {
        if self.journal.exhausted {
            self.fail(StoreError::ReserveExhausted);
        }
        let writes = std::mem::take(&mut self.journal.writes);
        if !matches!(self.phase, Phase::Ready) {
            return;
        }
        for (sequence, (offset, buf)) in writes {
            self.counters.device_bytes += buf.len() as u64;
            self.write_device(Io::Record { sequence, device_offset: offset }, offset, buf, true);
        }
    }

    /// Starts a batch of in-place rewrites if one is due, and submits the requests that the batch is ready for.
    pub(super) fn rewrite_in_place(&mut self) {
        if !matches!(self.phase, Phase::Ready) {
            return;
        }
        if let Some(count) = self.in_place.take_allowance(&self.journal)
            && self.has_segments_for_moves(count as u64)
        {
            self.start_batch(count);
        }
        let Some(batch) = &mut self.in_place.batch else { return };
        for request in
            batch.advance(&self.segments, &*self.journal.memory, |read| self.reads.contains(read))
        {
            match request {
                Request::Read { first, place, blocks } => {
                    let offset = self.journal.device_offset(place);
                    self.read_device(Io::InPlaceRead { first }, offset, blocks * BLOCK_SIZE);
                }
                Request::Write { place, buf } => {
                    self.counters.device_bytes += buf.len() as u64;
                    self.counters.in_place_bytes += buf.len() as u64;
                    let device_offset = self.journal.device_offset(place);
                    let io = self.new_io(Io::InPlaceWrite { device_offset });
                    let write =
                        StoreEffect::Write { io, offset: device_offset, buf, durable: false };
                    self.bulk.push(write, &mut self.out);
                }
                Request::Flush => {
                    let io = self.new_io(Io::InPlaceFlush);
                    self.out.push(StoreEffect::Flush { io });
                }
            }
        }
    }

    fn start_batch(&mut self, count: usize) {
        let may_gather = self.may_gather(0);
        let Self { in_place, meta, journal, segments, reads, cleaner, .. } = self;
        if !in_place.has_homeless() {
            in_place.start_batch(
                count,
                reads.ids_where(PendingRead::is_planned),
                meta,
                journal,
                segments,
            );
        }
        if !may_gather {
            in_place.forget_homeless();
        } else if in_place.batch.is_none() && !cleaner.is_gathering() {
            in_place.start_gathering(count.min(GATHER_BLOCKS_MAX), meta, journal, segments);
        }
    }

    /// Ends the batch if all its requests have.
    pub(super) fn finish_batch(&mut self) {
        let Some(batch) = self.in_place.batch.take_if(|batch| batch.is_done()) else { return };
        match batch.finish(&mut self.segments) {
            (blocks, Destination::Homes { .. }) => self.move_home(&blocks),
            (blocks, Destination::Cleaner) => self.gather_displaced(blocks),
        }
        self.reap_segments();
    }

    fn on_rewritten(&mut self, result: Result<(), StoreError>) {
        match result {
            Ok(()) => {
                self.in_place.batch.as_mut().expect("a batch outlives its requests").on_written()
            }
            Err(error) => self.fail(error),
        }
    }

    /// Whether an answer of the device will bring another turn.
    pub(crate) fn has_io_in_flight(&self) -> bool {
        !self.ios.is_empty()
    }

    /// The number of a write or a flush.
    pub(crate) fn new_io(&mut self, io: Io) -> u64 {
        self.start_io(Outstanding { io, offset: 0, len: 0, tries: 1 })
    }

    pub(crate) fn read_device(&mut self, io: Io, offset: u64, len: usize) {
        self.ask(Outstanding { io, offset, len, tries: 1 });
    }

    fn ask(&mut self, request: Outstanding) {
        let Outstanding { offset, len, .. } = request;
        let io = self.start_io(request);
        let read = StoreEffect::Read { io, offset, len };
        match request.io.is_bulk() {
            true => self.bulk.push(read, &mut self.out),
            false => self.out.push(read),
        }
    }

    fn start_io(&mut self, request: Outstanding) -> u64 {
        self.ios.insert(request)
    }

    /// Asks once more for what the device refused to read: a path that was reset or a sector that
    /// took long is no reason to refuse a transaction, which costs the whole store. What waits for it
    /// goes on waiting. Here and not in a driver, so that every driver and the simulator has it,
    /// and tests see it.
    fn try_again(&mut self, request: Outstanding) -> bool {
        if request.tries >= READ_TRIES || matches!(self.phase, Phase::Failed(_)) {
            return false;
        }
        self.counters.reads_tried_again += 1;
        self.ask(Outstanding { tries: request.tries + 1, ..request });
        true
    }
}
