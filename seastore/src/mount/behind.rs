//! Searches the journal behind a damaged record, for a salvaging mount.
//!
//! The state stays that of the record before the damaged one. The later records that can still be read show which
//! objects are outdated; what the damaged one changed is not known. Their moves of blocks are applied all the same,
//! because the old places may have been reused.

use super::chain::Chain;
use super::replay::Replay;
use crate::core::Core;
use crate::event::{StoreError, StoreEvent};
use crate::journal::Head;
use crate::journal::record::{COLD, FIRST, HEADER_BYTES, MORE, RAW, RecordHeader};
use crate::meta::change::Change;
use crate::meta::change::reader::ChangeReader;
use bytes::{Bytes, BytesMut};
use types::hash::crc32c;

/// What begins at a block.
enum Found {
    /// The block is being read.
    Pending,
    Nothing,
    /// A record with an intact header. Its deltas are `None` if they are damaged.
    Record(RecordHeader, Option<Bytes>),
}

pub(super) struct Behind {
    /// The device offset and the sequence of the damaged record.
    device_offset: u64,
    sequence: u64,
    /// The segment and the block that are examined next.
    segment: u32,
    block: u32,
    /// The segment in which the journal continues after this one, if a record says so.
    next: Option<u32>,
    /// The sequence and the checksum of the last record that was found.
    last: (u64, u32),
    /// The sequence of the last record that is known to belong to the journal.
    last_of_journal: u64,
    /// The current run of consecutive records belongs to the journal, because one of them confirms the damaged record.
    /// Records that a crash left behind never do.
    of_journal: bool,
    /// The changes of that run while it is not known to belong to the journal.
    doubtful: Vec<Change>,
    /// The start of a change that spans records; `None` if its beginning was not seen.
    raw: Option<BytesMut>,
}

impl Behind {
    /// Reports that the record at `head`, which lies at `device_offset`, was durable and is damaged.
    pub fn new(core: &mut Core, head: Head, device_offset: u64) -> Self {
        let sequence = head.sequence;
        core.events.push(StoreEvent::JournalDamaged { sequence, device_offset });
        Self {
            device_offset,
            sequence,
            segment: head.segment,
            block: head.block,
            next: Some(head.next),
            last: (sequence - 1, head.previous),
            last_of_journal: sequence - 1,
            of_journal: false,
            doubtful: Vec::new(),
            raw: Some(BytesMut::new()),
        }
    }

    /// Continues the search, once all records before the damaged one have been replayed. Returns false while reads are
    /// in flight, and true when it has ended.
    pub fn run(
        &mut self,
        core: &mut Core,
        chain: &mut Chain,
        replay: &mut Replay,
    ) -> Result<bool, StoreError> {
        // The damaged record's group counts whole or not at all.
        for piece in chain.take_open_group() {
            for change in ChangeReader::new(piece, core.segments.end(), None).map_while(Result::ok)
            {
                replay.leave_out(core, &change, self.device_offset);
            }
        }
        loop {
            if self.block >= core.readable_blocks(self.segment) {
                match self.next.take() {
                    Some(next) if next != self.segment => {
                        (self.segment, self.block) = (next, 0);
                        continue;
                    }
                    _ => return Ok(true),
                }
            }
            match self.examine(core, chain) {
                Ok(Found::Pending) => return Ok(false),
                Ok(Found::Record(header, deltas)) => {
                    self.block += header.total_blocks() as u32;
                    self.take_record(core, replay, &header, deltas);
                }
                Ok(Found::Nothing) => self.block += 1,
                Err(StoreError::ReadFailed { .. }) => self.block += 1,
                Err(error) => return Err(error),
            }
        }
    }

    fn examine(&self, core: &mut Core, chain: &mut Chain) -> Result<Found, StoreError> {
        let (segment, block) = (self.segment, self.block);
        let Some(first) = chain.read(core, (segment, block), 1)? else { return Ok(Found::Pending) };
        let location = core.journal.location(core.segments.start(segment) + block);
        let fits = |h: &RecordHeader| {
            h.flags & COLD == 0
                && h.sequence > self.last_of_journal
                && h.header_blocks > 0
                && block as u64 + h.total_blocks() <= core.readable_blocks(segment) as u64
                && (h.next as usize) < core.segments.count()
        };
        let Some(header) = RecordHeader::decode(&first, &location).filter(fits) else {
            return Ok(Found::Nothing);
        };
        let bytes = match chain.read(core, (segment, block), header.front_blocks()) {
            Ok(None) => return Ok(Found::Pending),
            Ok(bytes) => bytes,
            Err(_) => None,
        };
        let deltas =
            bytes.map(|b| b.slice(HEADER_BYTES..HEADER_BYTES + header.delta_bytes as usize));
        Ok(Found::Record(header, deltas.filter(|deltas| crc32c(!0, deltas) == header.delta_crc)))
    }

    fn take_record(
        &mut self,
        core: &mut Core,
        replay: &mut Replay,
        header: &RecordHeader,
        deltas: Option<Bytes>,
    ) {
        let follows = header.sequence == self.last.0 + 1 && header.previous == self.last.1;
        self.last = (header.sequence, header.crc);
        if !follows {
            self.of_journal = false;
            self.doubtful.clear();
            self.raw = None;
        }
        // The damaged record's own header proves nothing.
        self.of_journal |= header.sequence > self.sequence && header.durable >= self.sequence;
        if self.of_journal {
            self.last_of_journal = header.sequence;
            self.next = Some(header.next);
        }
        if header.flags & FIRST != 0 {
            self.raw = Some(BytesMut::new());
        }
        let mut pieces: Vec<Option<Bytes>> = Vec::new();
        if header.flags & RAW != 0 {
            match (&mut self.raw, &deltas) {
                (Some(raw), Some(deltas)) => raw.extend_from_slice(deltas),
                _ => self.raw = None,
            }
        } else {
            pieces.push(self.end_raw_change());
            // A slice would keep the whole read in memory.
            pieces.push(deltas.as_deref().map(Bytes::copy_from_slice));
        }
        if header.flags & MORE == 0 {
            pieces.push(self.end_raw_change());
        }
        for piece in pieces.into_iter().flatten() {
            self.doubtful
                .extend(ChangeReader::new(piece, core.segments.end(), None).map_while(Result::ok));
        }
        if self.of_journal {
            for change in std::mem::take(&mut self.doubtful) {
                replay.leave_out(core, &change, self.device_offset);
                if matches!(change, Change::Move { .. } | Change::Bundle { .. }) {
                    replay.push(change);
                }
            }
        }
    }

    fn end_raw_change(&mut self) -> Option<Bytes> {
        self.raw.replace(BytesMut::new()).map(BytesMut::freeze)
    }
}
