//! Records of moved blocks, and the segments that they are appended to.

use super::{ColdRecord, Live, STEP_BLOCKS};
use crate::event::StoreError;
use crate::format::BLOCK;
use crate::journal::digest::{self, NO_HASH};
use crate::journal::record::{COLD, FIRST, HEADER_BYTES, RecordHeader};
use crate::journal::{front, gather};
use crate::meta::change::{self, Moved};
use crate::segments::Use;
use crate::store::{Io, Phase, Store};
use bytes::Bytes;
use std::collections::VecDeque;
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, IoError};

/// Reads whose live blocks are worth a record, as each read stays in memory, even if they do
/// not fill it: there are few, so what is gained is worth the header many times.
const READS_KEPT_MAX: u32 = 3;

/// Where moved blocks are appended, one record after the other.
#[derive(Default)]
pub(super) struct Head {
    /// Segment and block.
    pub at: Option<(u32, u32)>,
    /// What waits to be written: until it fills a record, or nothing else is left to do. A record
    /// of its own for the few live blocks of each step would cost a header each.
    pub pool: Vec<Live>,
    /// The reads that the pool keeps in memory, about.
    pub reads_kept: u32,
    /// In order. One in each segment: it is appended to in order on every kind of device.
    pub writing: VecDeque<ColdRecord>,
}

impl Head {
    /// Blocks that the next record may take of its segment, of `blocks`: 0 if it needs another one,
    /// since header and one block do not fit.
    fn left(&self, blocks: u32) -> u32 {
        self.at.map_or(0, |(_, at)| if blocks - at < 2 { 0 } else { blocks - at })
    }
    /// The same, of the segment that it will be in; and how many of them hold data, at most.
    fn room(&self, blocks: u32) -> (u32, usize) {
        let left = self.left(blocks);
        let room = if left == 0 { blocks } else { left };
        (room, room.min(STEP_BLOCKS) as usize - 1)
    }
}

impl Store {
    /// Writes what waits though it fills no record, where nothing else is to be done: the larger
    /// pool, and not both, since once the victims of one are free there may be room for others that
    /// fill the second. Where victims gain little, blocks of either age live long, and a header
    /// costs more than a few of them among the others: there it is filled up from the second.
    pub(super) fn write_rest(&mut self) -> bool {
        if !self.cleaner.is_still() {
            return false;
        }
        let mixes = self.cleaner.victims.iter().all(|v| v.dead < self.segments.blocks() / 4);
        let [first, moved_before] = &mut self.cleaner.heads;
        let generation = (moved_before.pool.len() > first.pool.len()) as usize;
        let (large, small) =
            if generation == 0 { (first, moved_before) } else { (moved_before, first) };
        let (_, most) = large.room(self.segments.blocks());
        let more = most.saturating_sub(large.pool.len()).min(small.pool.len());
        if mixes {
            large.pool.extend(small.pool.drain(..more));
        }
        self.write_record(generation, true)
    }

    /// Appends live blocks to a segment of the cleaner's: a full record, or with `rest` what there
    /// is. `false`: there is no such record, or another is being written to the segment.
    pub(super) fn write_record(&mut self, generation: usize, rest: bool) -> bool {
        let blocks = self.segments.blocks();
        let head = &mut self.cleaner.heads[generation];
        let left = head.left(blocks);
        let (room, most) = head.room(blocks);
        let enough = head.pool.len() >= most || head.reads_kept >= READS_KEPT_MAX || rest;
        let segments = &self.segments;
        let is_here = |part: &ColdRecord| head.at.is_some_and(|(s, _)| s == segments.of(part.to));
        let busy = left > 0 && head.writing.iter().any(is_here);
        if busy || head.pool.is_empty() || !enough || !matches!(self.phase, Phase::Ready) {
            return false;
        }
        if left == 0 {
            if let Some((segment, at)) = head.at.take() {
                self.segments.seal(segment, Use::Closed, at);
            }
            let Some(segment) = self.segments.allocate(Use::Cold) else {
                self.fail(StoreError::ReserveExhausted);
                return false;
            };
            head.at = Some((segment, 0));
        }
        let (segment, at) = head.at.expect("just taken");
        let place = self.segments.start(segment) + at;
        let (now, header_blocks) = self.take_record(generation, most, room);
        let moves: Vec<Moved> = now.iter().map(|live| live.moved).collect();
        let to = place + header_blocks;
        let mut deltas = Vec::with_capacity(header_blocks as usize * BLOCK_SIZE);
        let mut place_of_next = to;
        for moves in self.cleaner.changes_of(&self.segments, &moves) {
            change::put_move(&mut deltas, place_of_next, moves);
            place_of_next += moves.len() as u32;
        }
        self.cleaner.sequence = self.cleaner.sequence.max(self.journal.newest()) + 1;
        let header = RecordHeader {
            crc: 0,
            sequence: self.cleaner.sequence,
            flags: FIRST | COLD,
            previous: 0,
            durable: 0,
            nonce: self.config.nonce,
            delta_bytes: deltas.len() as u32,
            delta_crc: crc32c(!0, &deltas),
            header_blocks,
            data_blocks: moves.len() as u32,
            data_crc: digest::data_crc_of(now.iter().map(|live| live.crc)),
            // Nothing refers to this record before it is durable, so no mount has to judge it.
            hash: NO_HASH,
            next: 0,
        };
        let mut encoded = [0; HEADER_BYTES];
        header.encode(&self.journal.home(place), &mut encoded);
        let front = front(&encoded, &deltas, header_blocks);
        let data: Vec<Bytes> = now.into_iter().map(|live| live.block).collect();
        let offset = self.journal.device_offset(place);
        let mut waiting = 0;
        for (offset, buf) in gather(&*self.journal.memory, front, &data, offset) {
            self.counters.device_bytes += buf.len() as u64;
            self.counters.cleaner_bytes += buf.len() as u64;
            self.write_device(
                Io::Cold { generation, to, device_offset: offset },
                offset,
                buf,
                true,
            );
            waiting += 1;
        }
        // Until the moves are applied nothing says that the blocks are live.
        let newest = self.journal.newest();
        let s = self.segments.get(segment);
        s.readers += 1;
        s.last_sequence = newest;
        let head = &mut self.cleaner.heads[generation];
        head.at = Some((segment, at + header_blocks + moves.len() as u32));
        head.writing.push_back(ColdRecord { to, moves, waiting });
        true
    }

    /// Takes what goes into one record of at most `room` blocks with at most `most` of data, those
    /// that wait longest, and says how many its header takes. In order of their
    /// addresses: neighbours come to lie together, and what the journal is told of them is short;
    /// for the same reason it is told of each victim's for itself. Gathered blocks keep their order.
    fn take_record(&mut self, generation: usize, most: usize, room: u32) -> (Vec<Live>, u32) {
        let segments = &self.segments;
        let mut pool = std::mem::take(&mut self.cleaner.heads[generation].pool);
        let mut count = pool.len().min(most);
        let header_blocks = loop {
            if !self.cleaner.is_gathering() {
                pool[..count].sort_by_key(|l| (segments.of(l.moved.from), l.moved.laddr));
            }
            let moves: Vec<Moved> = pool[..count].iter().map(|live| live.moved).collect();
            let bytes: usize =
                self.cleaner.changes_of(segments, &moves).map(change::move_bytes).sum();
            let header_blocks = ((HEADER_BYTES + bytes) as u64).div_ceil(BLOCK) as u32;
            if header_blocks + count as u32 <= room {
                break header_blocks;
            }
            count -= 1;
        };
        let head = &mut self.cleaner.heads[generation];
        head.pool = pool.split_off(count);
        head.reads_kept = !head.pool.is_empty() as u32;
        (pool, header_blocks)
    }

    pub(crate) fn on_cold_written(
        &mut self,
        generation: usize,
        to: u32,
        device_offset: u64,
        result: Result<(), IoError>,
    ) {
        if !matches!(self.phase, Phase::Ready) {
            return;
        }
        if let Err(error) = result {
            self.fail(StoreError::WriteFailed { device_offset, error });
            return;
        }
        let writing = &mut self.cleaner.heads[generation].writing;
        let Some(i) = writing.iter().position(|part| part.to == to) else { return };
        writing[i].waiting -= 1;
        if writing[i].waiting == 0 {
            self.cleaner.moves.extend(writing.remove(i));
        }
    }
}
