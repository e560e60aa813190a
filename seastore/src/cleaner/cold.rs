//! Collects the live blocks of victims, and writes them to cold segments.
//!
//! Blocks that die soon would make every cold segment sparse, so there are three streams. One has the blocks that move
//! for the first time, which include the hot ones, and one those that move again. The third has those that only
//! snapshots keep. No reserve covers it, so it takes only spare segments, and otherwise passes its blocks to the others.
//!
//! Blocks wait in a stream's pool until they fill a record, because each record costs a header block.

use super::victim::LiveBlocks;
use crate::cold_stream::{ColdStream, LiveBlock};
use crate::core::Core;
use crate::device::{Io, RelocationIo};
use crate::meta::change::Moved;
use crate::segments::Segments;
use std::collections::VecDeque;

/// A pool keeps the buffers of its reads in memory, so it is written after this many even if it fills no record. Those
/// reads had few live blocks, so they gain much more than the header costs.
const READS_KEPT_MAX: u32 = 3;

/// The index of the stream for blocks that only snapshots have.
const SUPERSEDED: usize = 2;

/// The stream whose space is reserved for the blocks of a victim: the second if they have been moved before.
pub(super) fn stream_of(segments: &Segments, victim: u32) -> usize {
    segments.get(victim).is_cold().into()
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
    out: ColdStream,
    /// The blocks that wait to be written, oldest first.
    pool: Vec<LiveBlock>,
    /// About how many read buffers the pool keeps in memory.
    reads_kept: u32,
    /// The records in flight. A segment has at most one, so it is appended to in order on every kind of device.
    writing: VecDeque<ColdRecord>,
}

impl Stream {
    fn push_read(&mut self, blocks: Vec<LiveBlock>) {
        self.reads_kept += u32::from(!blocks.is_empty());
        self.pool.extend(blocks);
    }
}

#[derive(Default)]
pub(super) struct ColdWriter {
    streams: [Stream; 3],
    /// The third stream has given up its segment. Its blocks would otherwise move from one new segment to the next.
    is_superseded_closed: bool,
    /// The records that are durable, and whose moves are not in the journal yet. Each pins its segment until then,
    /// because nothing else says that its blocks are live.
    durable: VecDeque<ColdRecord>,
}

impl ColdWriter {
    /// Adds the live blocks of one read of the segment `victim` to the pools.
    pub fn push_read(&mut self, core: &Core, victim: u32, blocks: LiveBlocks) {
        let LiveBlocks { mut current, mut superseded } = blocks;
        // A zoned device has no active zone to spare.
        if core.device.is_zoned() || self.is_superseded_closed {
            current.append(&mut superseded);
        }
        self.streams[stream_of(&core.segments, victim)].push_read(current);
        self.streams[SUPERSEDED].push_read(superseded);
    }

    /// Passes the pool of superseded blocks to the streams that have space reserved for them.
    fn pass_on_superseded(&mut self, segments: &Segments) {
        let [first, again, superseded] = &mut self.streams;
        let is_first = |block: &LiveBlock| stream_of(segments, segments.of(block.moved.from)) == 0;
        let (of_first, of_again) = superseded.pool.drain(..).partition(is_first);
        superseded.reads_kept = 0;
        first.push_read(of_first);
        again.push_read(of_again);
    }

    /// Ends the segment of superseded blocks, so that its space can be reclaimed, and opens no other before
    /// [`Self::reopen_superseded`]. Returns whether one was open.
    pub fn close_superseded(&mut self, segments: &mut Segments) -> bool {
        let out = &mut self.streams[SUPERSEDED].out;
        let was_open = out.segment().is_some();
        out.close(segments);
        self.is_superseded_closed = true;
        was_open
    }

    pub fn reopen_superseded(&mut self) {
        self.is_superseded_closed = false;
    }

    pub fn first_stream(&mut self) -> &mut ColdStream {
        &mut self.streams[0].out
    }

    fn pool_len(&self, stream: usize) -> usize {
        self.streams[stream].pool.len()
    }

    pub fn pooled_blocks(&self) -> usize {
        self.streams.iter().map(|stream| stream.pool.len()).sum()
    }

    /// The blocks that wait to be written, or are being written.
    pub fn blocks(&self) -> u32 {
        let records = self.streams.iter().flat_map(|stream| &stream.writing);
        (self.pooled_blocks() + records.map(|record| record.moves.len()).sum::<usize>()) as u32
    }

    /// Whether a record is in flight, or waits for its moves to be journaled.
    pub fn has_records(&self) -> bool {
        !self.durable.is_empty() || self.is_writing()
    }

    pub fn is_writing(&self) -> bool {
        self.streams.iter().any(|stream| !stream.writing.is_empty())
    }

    /// Ends the segments of all streams. No record may be in flight.
    pub fn close(&mut self, segments: &mut Segments) {
        self.streams.iter_mut().for_each(|stream| stream.out.close(segments));
    }

    /// The free segments that the first two streams need for this many live blocks each.
    pub fn segments_for(&self, live: [u32; 2], segments: &Segments) -> u64 {
        let blocks = segments.blocks();
        let segments = |(live, stream): (u32, &Stream)| {
            let left = stream.out.blocks_left(segments);
            // Headers take a part of each segment, and less than any victim gains.
            let headers = if live > 0 { (live.div_ceil(blocks) * blocks).div_ceil(48) } else { 0 };
            (live + headers).saturating_sub(left).div_ceil(blocks) as u64
        };
        live.into_iter().zip(&self.streams).map(segments).sum()
    }

    /// Submits the records that are due. Returns whether anything has changed.
    pub fn write_full_records(&mut self, core: &mut Core) -> bool {
        let mut has_changed = false;
        for stream in 0..self.streams.len() {
            has_changed |= self.write_record(core, stream, false);
        }
        has_changed
    }

    /// Writes the largest pool although it fills no record. With `may_mix` the first two top each other up. The others
    /// wait, because later victims may fill them.
    pub fn write_rest(&mut self, core: &mut Core, may_mix: bool) -> bool {
        let stream = usize::from(self.pool_len(1) > self.pool_len(0));
        if self.pool_len(SUPERSEDED) > self.pool_len(stream) {
            return self.write_record(core, SUPERSEDED, true);
        }

        let [first, second, _] = &mut self.streams;
        let (large, small) = if stream == 0 { (first, second) } else { (second, first) };
        if may_mix {
            let most = large.out.record_blocks(&core.segments);
            let more = most.saturating_sub(large.pool.len()).min(small.pool.len());
            large.pool.extend(small.pool.drain(..more));
        }
        self.write_record(core, stream, true)
    }

    /// Submits a record of a stream: a full one, or with `may_be_short` whatever the pool has. Returns false if there
    /// is none, if another is in flight in the same segment, or if it has to wait for a free one.
    fn write_record(&mut self, core: &mut Core, index: usize, may_be_short: bool) -> bool {
        let Stream { out, pool, reads_kept, writing } = &mut self.streams[index];
        let segments = &core.segments;
        let most = out.record_blocks(segments);
        let is_due = pool.len() >= most || *reads_kept >= READS_KEPT_MAX || may_be_short;
        let is_at_head = |record: &ColdRecord| out.segment() == Some(segments.of(record.to));
        let is_busy = out.blocks_left(segments) > 0 && writing.iter().any(is_at_head);
        if is_busy || pool.is_empty() || !is_due || !core.is_ready() {
            return false;
        }
        if index == SUPERSEDED && out.blocks_left(segments) == 0 && core.spare_segments() == 0 {
            self.pass_on_superseded(segments);
            return true;
        }

        // Neighbours come to lie together, and their moves encode briefly.
        let count = most.min(pool.len());
        pool[..count].sort_by_key(|block| (segments.of(block.moved.from), block.moved.laddr));
        let io = |to| Io::Relocation(RelocationIo::ColdWrite { stream: index, to });
        let Some(record) = out.append(core, pool, io, true) else {
            return false;
        };
        let moves = pool.drain(..record.blocks).map(|block| block.moved).collect();
        *reads_kept = !pool.is_empty() as u32;
        writing.push_back(ColdRecord { to: record.to, moves, writes_in_flight: record.writes });
        true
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

    pub fn durable(&self) -> &VecDeque<ColdRecord> {
        &self.durable
    }

    pub fn pop_durable(&mut self) -> Option<ColdRecord> {
        self.durable.pop_front()
    }
}
