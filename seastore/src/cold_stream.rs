//! Appends moved blocks to cold segments, in records of the journal's form that are not part of the journal.
//!
//! A record names the logical address of each of its blocks, so that the cleaner finds them. The cleaner reads a segment
//! only up to the first missing record, so no block of a record may become live before the earlier records are durable.

use crate::core::Core;
use crate::device::Io;
use crate::format::BLOCK;
use crate::journal::digest::NO_HASH;
use crate::journal::record::{COLD, FIRST, HEADER_BYTES, RecordHeader};
use crate::journal::{front, gather};
use crate::meta::change::{self, Moved};
use crate::segments::{Segments, Use};
use bytes::Bytes;
use types::hash::crc32c;

/// The most blocks of a record, with its header. The cleaner reads a segment in steps of the same size.
pub(crate) const RECORD_BLOCKS: u32 = 256;

/// A live block that has been read and is to be moved.
pub(crate) struct LiveBlock {
    pub moved: Moved,
    pub data: Bytes,
}

/// A record that has been submitted. [`Segments::end_append`] must follow when its moves are in the journal.
pub(crate) struct Appended {
    /// The place of its first data block.
    pub to: u32,
    pub blocks: usize,
    pub writes: u32,
}

#[derive(Default)]
pub(crate) struct ColdStream {
    /// The segment and the block at which the next record begins.
    head: Option<(u32, u32)>,
    /// The sequence of the last record.
    sequence: u64,
}

impl ColdStream {
    pub fn segment(&self) -> Option<u32> {
        self.head.map(|(segment, _)| segment)
    }

    /// The blocks that are left in the current segment; 0 if a header and one block do not fit.
    pub fn blocks_left(&self, segments: &Segments) -> u32 {
        self.head.map(|(_, at)| segments.blocks() - at).filter(|left| *left >= 2).unwrap_or(0)
    }

    /// The blocks that are left in the segment of the next record.
    fn space(&self, segments: &Segments) -> u32 {
        Some(self.blocks_left(segments)).filter(|left| *left > 0).unwrap_or(segments.blocks())
    }

    /// The most data blocks of the next record.
    pub fn record_blocks(&self, segments: &Segments) -> usize {
        self.space(segments).min(RECORD_BLOCKS) as usize - 1
    }

    /// Ends the current segment, which the cleaner may then clean.
    pub fn close(&mut self, segments: &mut Segments) {
        if let Some((segment, at)) = self.head.take() {
            segments.seal(segment, Use::Closed, at);
        }
    }

    /// Writes as many of `blocks` as one record takes. `io` names the request by the place of the first data block.
    /// Returns `None` if that needs a segment and none is free.
    pub fn append(
        &mut self,
        core: &mut Core,
        blocks: &[LiveBlock],
        io: impl Fn(u32) -> Io,
        durable: bool,
    ) -> Option<Appended> {
        if self.blocks_left(&core.segments) == 0 {
            self.close(&mut core.segments);
            self.head = Some((core.segments.allocate(Use::Cold)?, 0));
        }
        let (segment, at) = self.head?;
        let place = core.segments.start(segment) + at;
        let most = self.record_blocks(&core.segments);
        let mut moves: Vec<Moved> = blocks.iter().take(most).map(|block| block.moved).collect();
        let header_blocks = loop {
            let header_blocks =
                ((HEADER_BYTES + deltas(0, &moves).len()) as u64).div_ceil(BLOCK) as u32;
            if header_blocks + moves.len() as u32 <= self.space(&core.segments) {
                break header_blocks;
            }
            moves.pop();
        };
        let (to, blocks) = (place + header_blocks, &blocks[..moves.len()]);
        let deltas = deltas(to, &moves);
        self.head = Some((segment, at + header_blocks + blocks.len() as u32));
        self.sequence = self.sequence.max(core.journal.newest()) + 1;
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
            data_blocks: blocks.len() as u32,
            data_crc: 0,
            // Nothing refers to this record before it is durable, so no mount has to judge it.
            hash: NO_HASH,
            next: 0,
        };
        let mut encoded = [0; HEADER_BYTES];
        header.encode(&core.journal.location(place), &mut encoded);
        let front = front(&encoded, &deltas, header_blocks);
        let data: Vec<Bytes> = blocks.iter().map(|block| block.data.clone()).collect();
        let (mut writes, offset) = (Vec::new(), core.device_offset(place));
        gather(&*core.journal.memory, front, &data, offset, |write| writes.push(write));
        let appended = Appended { to, blocks: blocks.len(), writes: writes.len() as u32 };
        for (offset, buf) in writes {
            core.counters.cleaner_bytes += buf.len() as u64;
            core.write(io(to), offset, buf, durable);
        }
        core.segments.begin_append(segment);
        core.segments.note_record(segment, core.journal.newest());
        Some(appended)
    }
}

/// Encodes moves to consecutive places from `to` on. The addresses within one change must ascend.
fn deltas(mut to: u32, moves: &[Moved]) -> Vec<u8> {
    let mut deltas = Vec::new();
    for moves in moves.chunk_by(|a, b| a.laddr < b.laddr) {
        change::put_move(&mut deltas, to, moves);
        to += moves.len() as u32;
    }
    deltas
}
