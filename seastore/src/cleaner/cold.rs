//! Writes moved blocks to cold segments, in records of the journal's form that are not part of the journal.
//!
//! There are two streams: one for blocks that move for the first time, and one for the rest. The live blocks of a
//! journal segment include hot ones that are about to die, which would otherwise soon make every cold segment sparse.
//! Blocks wait in a stream's pool until they fill a record, because each record costs a header block.

use crate::core::Core;
use crate::device::{Io, RelocationIo};
use crate::event::StoreError;
use crate::format::BLOCK;
use crate::journal::digest::{self, NO_HASH};
use crate::journal::record::{COLD, FIRST, HEADER_BYTES, RecordHeader};
use crate::journal::{front, gather};
use crate::meta::change::{self, Moved};
use crate::segments::{Segments, Use};
use bytes::Bytes;
use std::collections::VecDeque;
use types::hash::crc32c;
use types::node::BLOCK_SIZE;

/// The most blocks of a record, with its header. A victim is read in steps of the same size.
pub(super) const RECORD_BLOCKS: u32 = 256;
/// A pool keeps the buffers of its reads in memory, so it is written after this many even if it fills no record. Those
/// reads had few live blocks, so they gain much more than the header costs.
const READS_KEPT_MAX: u32 = 3;

/// A live block that has been read and is to be moved.
pub(crate) struct LiveBlock {
    pub moved: Moved,
    pub crc: u32,
    pub data: Bytes,
}

/// The order of the blocks within a record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// By their old segment, then by logical address. Neighbours come to lie together, and their moves encode briefly.
    ByVictim,
    AsGiven,
}

impl Order {
    /// Splits moves into those of one `Move` change each: their addresses ascend, and they are from one victim.
    pub fn changes<'a, 's>(
        self,
        segments: &'s Segments,
        moves: &'a [Moved],
    ) -> impl Iterator<Item = &'a [Moved]> + use<'a, 's> {
        moves.chunk_by(move |a, b| {
            a.laddr < b.laddr
                && (self == Self::AsGiven || segments.of(a.from) == segments.of(b.from))
        })
    }
}

/// A record that has been submitted.
pub(super) struct ColdRecord {
    /// The place of its first data block.
    pub to: u32,
    pub moves: Vec<Moved>,
    writes_in_flight: u32,
}

#[derive(Default)]
struct Stream {
    /// The segment and the block at which the next record begins.
    head: Option<(u32, u32)>,
    /// The blocks that wait to be written, oldest first.
    pool: Vec<LiveBlock>,
    /// About how many read buffers the pool keeps in memory.
    reads_kept: u32,
    /// The records in flight. A segment has at most one, so it is appended to in order on every kind of device.
    writing: VecDeque<ColdRecord>,
}

impl Stream {
    /// The blocks that are left in the current segment of `blocks`; 0 if a header and one block do not fit.
    fn blocks_left(&self, blocks: u32) -> u32 {
        self.head.map_or(0, |(_, at)| if blocks - at < 2 { 0 } else { blocks - at })
    }

    /// The blocks that are left in the segment of the next record, and the most data blocks of that record.
    fn record_limits(&self, blocks: u32) -> (u32, usize) {
        let left = self.blocks_left(blocks);
        let space = if left == 0 { blocks } else { left };
        (space, space.min(RECORD_BLOCKS) as usize - 1)
    }

    /// Takes the oldest blocks for a record of at most `space` blocks and `most` data blocks. Returns them with the
    /// blocks of the record's header.
    fn take_record(
        &mut self,
        segments: &Segments,
        order: Order,
        most: usize,
        space: u32,
    ) -> (Vec<LiveBlock>, u32) {
        let mut count = self.pool.len().min(most);
        let header_blocks = loop {
            let blocks = &mut self.pool[..count];
            if order == Order::ByVictim {
                blocks.sort_by_key(|block| (segments.of(block.moved.from), block.moved.laddr));
            }
            let moves: Vec<Moved> = blocks.iter().map(|block| block.moved).collect();
            let bytes: usize = order.changes(segments, &moves).map(change::move_bytes).sum();
            let header_blocks = ((HEADER_BYTES + bytes) as u64).div_ceil(BLOCK) as u32;
            if header_blocks + count as u32 <= space {
                break header_blocks;
            }
            count -= 1;
        };
        let rest = self.pool.split_off(count);
        self.reads_kept = !rest.is_empty() as u32;
        (std::mem::replace(&mut self.pool, rest), header_blocks)
    }
}

#[derive(Default)]
pub(super) struct ColdWriter {
    streams: [Stream; 2],
    /// The records that are durable, and whose moves are not in the journal yet. Each pins its segment until then,
    /// because nothing else says that its blocks are live.
    durable: VecDeque<ColdRecord>,
    /// The sequence of the last record.
    sequence: u64,
}

impl ColdWriter {
    /// Adds the live blocks of one read of a victim to a stream's pool.
    pub fn push_read(&mut self, stream: usize, blocks: Vec<LiveBlock>) {
        self.streams[stream].reads_kept += !blocks.is_empty() as u32;
        self.pool(stream).extend(blocks);
    }

    pub fn pool(&mut self, stream: usize) -> &mut Vec<LiveBlock> {
        &mut self.streams[stream].pool
    }

    pub fn pool_len(&self, stream: usize) -> usize {
        self.streams[stream].pool.len()
    }

    pub fn pooled_blocks(&self) -> usize {
        self.pool_len(0) + self.pool_len(1)
    }

    /// The blocks that wait to be written, or are being written.
    pub fn blocks(&self) -> u32 {
        let records = self.streams.iter().flat_map(|stream| &stream.writing);
        (self.pooled_blocks() + records.map(|record| record.moves.len()).sum::<usize>()) as u32
    }

    /// Whether a record is in flight, or waits for its moves to be journaled.
    pub fn has_records(&self) -> bool {
        !self.durable.is_empty() || self.streams.iter().any(|stream| !stream.writing.is_empty())
    }

    /// The free segments, of `blocks` blocks each, that the two streams need for this many live blocks each.
    pub fn segments_for(&self, live: [u32; 2], blocks: u32) -> u64 {
        let segments = |(live, stream): (u32, &Stream)| {
            let left = stream.head.map_or(0, |(_, at)| blocks - at);
            // Headers take a part of each segment.
            live.saturating_sub(left).div_ceil(blocks - blocks.div_ceil(32)) as u64
        };
        live.into_iter().zip(&self.streams).map(segments).sum()
    }

    /// Writes the larger pool although it fills no record, with `may_mix` topped up from the other. The other one
    /// waits, because later victims may fill it.
    pub fn write_rest(&mut self, core: &mut Core, may_mix: bool) -> bool {
        let stream = usize::from(self.pool_len(1) > self.pool_len(0));
        let [first, second] = &mut self.streams;
        let (large, small) = if stream == 0 { (first, second) } else { (second, first) };
        if may_mix {
            let (_, most) = large.record_limits(core.segments.blocks());
            let more = most.saturating_sub(large.pool.len()).min(small.pool.len());
            large.pool.extend(small.pool.drain(..more));
        }
        self.write_record(core, stream, Order::ByVictim, true)
    }

    /// Submits a record of a stream: a full one, or with `may_be_short` whatever the pool has. Returns false if there
    /// is none, or if another is in flight in the same segment.
    pub fn write_record(
        &mut self,
        core: &mut Core,
        index: usize,
        order: Order,
        may_be_short: bool,
    ) -> bool {
        let (stream, blocks) = (&mut self.streams[index], core.segments.blocks());
        let left = stream.blocks_left(blocks);
        let (space, most) = stream.record_limits(blocks);
        let is_due =
            stream.pool.len() >= most || stream.reads_kept >= READS_KEPT_MAX || may_be_short;
        let is_at_head = |record: &ColdRecord| {
            stream.head.is_some_and(|(s, _)| s == core.segments.of(record.to))
        };
        let is_busy = left > 0 && stream.writing.iter().any(is_at_head);
        if is_busy || stream.pool.is_empty() || !is_due || !core.is_ready() {
            return false;
        }
        if let Some((segment, at)) = stream.head.take_if(|_| left == 0) {
            core.segments.seal(segment, Use::Closed, at);
        }
        let next = || core.segments.allocate(Use::Cold).map(|segment| (segment, 0));
        let Some((segment, at)) = stream.head.or_else(next) else {
            core.fail(StoreError::ReserveExhausted);
            return false;
        };
        let (live, header_blocks) = stream.take_record(&core.segments, order, most, space);
        stream.head = Some((segment, at + header_blocks + live.len() as u32));
        self.sequence = self.sequence.max(core.journal.newest()) + 1;
        let place = core.segments.start(segment) + at;
        let record = self.submit(core, index, place, header_blocks, order, live);
        self.streams[index].writing.push_back(record);
        let s = core.segments.get(segment);
        s.readers += 1;
        s.last_sequence = core.journal.newest();
        true
    }

    /// Encodes a record, and writes it at `place`.
    fn submit(
        &self,
        core: &mut Core,
        stream: usize,
        place: u32,
        header_blocks: u32,
        order: Order,
        live: Vec<LiveBlock>,
    ) -> ColdRecord {
        let moves: Vec<Moved> = live.iter().map(|block| block.moved).collect();
        let to = place + header_blocks;
        let (mut deltas, mut next) = (Vec::with_capacity(header_blocks as usize * BLOCK_SIZE), to);
        for moves in order.changes(&core.segments, &moves) {
            change::put_move(&mut deltas, next, moves);
            next += moves.len() as u32;
        }
        let header = RecordHeader {
            crc: 0,
            sequence: self.sequence,
            flags: FIRST | COLD,
            previous: 0,
            durable: 0,
            nonce: core.config.nonce,
            delta_bytes: deltas.len() as u32,
            delta_crc: crc32c(!0, &deltas),
            header_blocks,
            data_blocks: moves.len() as u32,
            data_crc: digest::data_crc_of(live.iter().map(|block| block.crc)),
            // Nothing refers to this record before it is durable, so no mount has to judge it.
            hash: NO_HASH,
            next: 0,
        };
        let mut encoded = [0; HEADER_BYTES];
        header.encode(&core.journal.home(place), &mut encoded);
        let front = front(&encoded, &deltas, header_blocks);
        let data: Vec<Bytes> = live.into_iter().map(|block| block.data).collect();
        let writes = gather(&*core.journal.memory, front, &data, core.device_offset(place));
        let writes_in_flight = writes.len() as u32;
        let io = Io::Relocation(RelocationIo::ColdWrite { stream, to });
        for (offset, buf) in writes {
            core.counters.cleaner_bytes += buf.len() as u64;
            core.write(io, offset, buf, true);
        }
        ColdRecord { to, moves, writes_in_flight }
    }

    /// Records that a write of the record whose data begins at `to` is durable.
    pub fn on_written(&mut self, stream: usize, to: u32) {
        let writing = &mut self.streams[stream].writing;
        let Some(index) = writing.iter().position(|record| record.to == to) else { return };
        writing[index].writes_in_flight -= 1;
        if writing[index].writes_in_flight == 0 {
            self.durable.extend(writing.remove(index));
        }
    }

    pub fn first_durable(&self) -> Option<&ColdRecord> {
        self.durable.front()
    }

    pub fn pop_durable(&mut self) -> Option<ColdRecord> {
        self.durable.pop_front()
    }
}
