//! The journal: the record that is open, records on their way, where the next one goes.
//!
//! A record is opened by the first change of a turn and knows its place from then on, so data have
//! their final address when they are applied. The room for header and deltas is guessed from the
//! turns before; a guess that was too small costs another record in the same group.

pub(crate) mod digest;
pub(crate) mod label;
pub(crate) mod record;

use crate::format::BLOCK;
use crate::format::layout::Layout;
use crate::journal::digest::Digest;
use crate::journal::label::Label;
use crate::journal::record::{
    AFTER_CUT, FILLS, FIRST, HASHED, HEADER_BYTES, Location, MORE, RAW, RESUMED, RecordHeader,
};
use crate::segments::{Segments, Use};
use crate::txn::ObjectName;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;
use types::Fsid;
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, Heap, WriteMemory};

/// Data of this size or more are a device write of their own.
const DIRECT_BYTES: usize = 32 << 10;

/// A record ends where its segment does, or with this size: large data should take few device writes,
/// and nothing of a record counts before all of it is there.
const RECORD_BYTES_MAX: u64 = 2 << 20;

/// Larger changes get records of their own.
const CHANGE_BYTES_MAX: usize = 64 << 10;

/// The most blocks that a record sets aside for changes that have not come yet.
const HEADER_GUESS_MAX: u32 = 64;

/// Where the journal goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Head {
    pub segment: u32,
    /// Within the segment.
    pub block: u32,
    pub next: u32,
    pub sequence: u64,
    pub previous: u32,
}

/// A record that changes are being added to.
struct OpenRecord {
    /// Place of its first block.
    place: u32,
    header_blocks: u32,
    /// Header and data.
    blocks_max: u32,
    data_blocks: u32,
    fills: Vec<Fill>,
    digest: Digest,
    raw: bool,
}

/// Data of the open record that goes to a hole.
struct Fill {
    /// The place of its label.
    place: u32,
    label: Vec<u8>,
    data: Vec<Bytes>,
    /// The places that have no data yet.
    left: Range<u32>,
}

/// A record on its way to the device.
pub(crate) struct InFlight {
    pub sequence: u64,
    /// Device writes that have not ended.
    pub waiting: u32,
    own: Entries,
    ends_group: bool,
    /// The last record of the last group that its header says is durable.
    confirms: u64,
}

/// How many entries a record has in each of the journal's queues.
#[derive(Debug, Clone, Copy, Default)]
struct Entries {
    tokens: usize,
    kills: usize,
    fresh_places: usize,
}

/// What to write: (device offset, aligned bytes).
pub(crate) type DeviceWrite = (u64, Bytes);

pub(crate) struct Journal {
    pub store: Fsid,
    pub shard: u16,
    pub nonce: u64,
    pub layout: Layout,
    pub head: Head,
    /// Records up to this sequence are on stable media.
    pub durable: u64,
    /// The last durable record that ends a group.
    durable_group: u64,
    /// A durable record says that all groups up to this sequence are durable, so no mount verifies their data.
    pub confirmed: u64,
    pub in_flight: VecDeque<InFlight>,
    /// Blocks of data that are not durable yet, by the place of their first one.
    pub fresh: BTreeMap<u32, Bytes>,
    /// Replay would start at this sequence.
    pub start: u64,
    /// Blocks of records since then.
    pub blocks: u64,
    /// Blocks of records since the store was opened.
    pub appended: u64,
    open: Option<OpenRecord>,
    /// The changes and the data of the open record.
    deltas: Vec<u8>,
    data: Vec<Bytes>,
    /// The object of the last change in the open record.
    pub last: Option<ObjectName>,
    /// What the records in flight and the open one acknowledge, free and take out of `fresh` when
    /// they are durable. All records share these queues, so that none allocates.
    tokens: VecDeque<u64>,
    kills: VecDeque<(u32, u32)>,
    fresh_places: VecDeque<u32>,
    /// The entries that belong to no record in flight.
    unclosed: Entries,
    /// The last transaction in a record that is whole and on its way.
    pub submitted: u64,
    /// The group of the open record has earlier records.
    group_goes_on: bool,
    header_guess: u32,
    record_blocks_max: u32,
    /// Of a change that takes several records.
    part_blocks_max: u32,
    /// No segment is left to follow the next one.
    pub exhausted: bool,
    /// The next record stands for what could not be written in the segment before.
    pub resumed: bool,
    /// The flags of every record.
    common_flags: u16,
    pub writes: VecDeque<(u64, DeviceWrite)>,
    /// Where records are put together.
    pub memory: Rc<dyn WriteMemory>,
}

impl Journal {
    pub fn new(store: Fsid, shard: u16, nonce: u64, layout: Layout, segment_bytes: u64) -> Self {
        let record_bytes_max = segment_bytes.min(RECORD_BYTES_MAX);
        let part_bytes_max = (segment_bytes / 16).clamp(128 << 10, 1 << 20);
        Self {
            store,
            shard,
            nonce,
            layout,
            head: Head { segment: 0, block: 0, next: 1, sequence: 1, previous: 0 },
            durable: 0,
            durable_group: 0,
            confirmed: 0,
            in_flight: VecDeque::new(),
            fresh: BTreeMap::new(),
            start: 1,
            blocks: 0,
            appended: 0,
            open: None,
            deltas: Vec::new(),
            data: Vec::new(),
            last: None,
            tokens: VecDeque::new(),
            kills: VecDeque::new(),
            fresh_places: VecDeque::new(),
            unclosed: Entries::default(),
            submitted: 0,
            group_goes_on: false,
            header_guess: 1,
            record_blocks_max: (record_bytes_max / BLOCK) as u32,
            part_blocks_max: (part_bytes_max / BLOCK) as u32,
            exhausted: false,
            resumed: false,
            common_flags: HASHED,
            writes: VecDeque::new(),
            memory: Rc::new(Heap),
        }
    }

    pub fn device_offset(&self, place: u32) -> u64 {
        self.layout.device_offset(place)
    }
    pub fn location(&self, place: u32) -> Location {
        Location { store: self.store, shard: self.shard, device_offset: self.device_offset(place) }
    }
    /// Nothing is open or on its way.
    pub fn is_idle(&self) -> bool {
        self.open.is_none() && self.in_flight.is_empty()
    }
    /// Whether records and anchors say that a mount has cut records off.
    pub fn is_cut(&self) -> bool {
        self.common_flags & AFTER_CUT != 0
    }
    pub fn note_cut(&mut self) {
        self.common_flags |= AFTER_CUT;
    }
    pub fn forget_cut(&mut self) {
        self.common_flags &= !AFTER_CUT;
    }
    /// Transactions in the open group.
    pub fn transactions(&self) -> usize {
        self.unclosed.tokens
    }
    /// Transactions that are not durable yet.
    pub fn pending_transactions(&self) -> usize {
        self.tokens.len()
    }
    /// Sequence of the newest record, open or not.
    pub fn newest(&self) -> u64 {
        self.head.sequence - 1 + self.open.is_some() as u64
    }

    /// Blocks that a record may leave unused at a segment's end: as many as the header and first
    /// block of the next one take, which are seldom more than part of a large change takes.
    pub fn left_unused_max(&self) -> u32 {
        (self.part_blocks_max + 2).min(64)
    }

    /// The blocks that are left in the head's segment, after the open record.
    pub fn blocks_left(&self, segments: &Segments) -> u32 {
        segments.blocks() - self.head.block - self.open_blocks()
    }

    /// The blocks of the open record; 0 if there is none.
    #[inline]
    pub fn open_blocks(&self) -> u32 {
        self.open.as_ref().map_or(0, |open| open.header_blocks + open.data_blocks)
    }

    /// Whether changes of this many blocks are sure to need no further segment.
    pub fn has_space(&self, blocks: u32, segments: &Segments) -> bool {
        // The size of the next header follows from that of the open record.
        let open = self.open.as_ref().map_or(0, |open| 2 * open.header_blocks);
        blocks + self.header_guess.max(open) < self.blocks_left(segments)
    }

    /// Whether a record may go to the next segment although `left` blocks remain in the head's.
    pub fn may_skip(&self, left: u32) -> bool {
        left <= HEADER_GUESS_MAX.max(self.part_blocks_max + 1)
    }

    /// The data of a block that is not durable yet.
    pub fn fresh_block(&self, place: u32) -> Option<Bytes> {
        let (start, data) = self.fresh.range(..=place).next_back()?;
        let at = (place - start) as usize * BLOCK_SIZE;
        (at < data.len()).then(|| data.slice(at..at + BLOCK_SIZE))
    }

    /// Opens a record with room for `header_bytes` of deltas and at least one block of data.
    fn open(&mut self, header_bytes: usize, raw: bool, segments: &mut Segments) {
        assert!(self.open.is_none(), "record {} is still open", self.head.sequence);
        let wanted = ((HEADER_BYTES + header_bytes) as u64).div_ceil(BLOCK) as u32;
        let header_blocks = if raw { wanted } else { wanted.max(self.header_guess) };
        let left = segments.blocks() - self.head.block;
        if left < header_blocks + 1 {
            self.advance(segments);
        }
        let left = segments.blocks() - self.head.block;
        self.open = Some(OpenRecord {
            place: segments.start(self.head.segment) + self.head.block,
            header_blocks,
            blocks_max: left.min(self.record_blocks_max.max(header_blocks + 1)),
            data_blocks: 0,
            fills: Vec::new(),
            digest: Digest::EMPTY,
            raw,
        });
        self.last = None;
    }

    /// Lets the journal go on in the next segment.
    fn advance(&mut self, segments: &mut Segments) {
        let Some(next) = segments.allocate(Use::Next) else {
            // The accounts keep a reserve, so this is a fault in them; the store fails before it
            // writes over what it needs.
            self.exhausted = true;
            self.head.block = 0;
            return;
        };
        let following = segments.get(self.head.next);
        assert_eq!(following.usage(), Use::Next, "the journal enters segment {}", self.head.next);
        segments.seal(self.head.segment, Use::Closed, self.head.block);
        self.head.segment = self.head.next;
        segments.claim(self.head.segment, Use::Journal);
        self.head.next = next;
        self.head.block = 0;
    }

    /// Room for a change of `bytes`; a new record if the open one has not enough.
    pub fn make_room(&mut self, bytes: usize, segments: &mut Segments) {
        if let Some(open) = &self.open {
            let room = open.header_blocks as usize * BLOCK_SIZE - HEADER_BYTES;
            if !open.raw && self.deltas.len() + bytes <= room {
                return;
            }
            self.close(true, segments);
        }
        self.open(bytes, false, segments);
    }

    /// Where up to `blocks` blocks of data come to lie: (place, how many), at least one. There is
    /// room in the same record for a change of `bytes` that tells of them.
    pub fn reserve(&mut self, blocks: u32, bytes: usize, segments: &mut Segments) -> (u32, u32) {
        self.make_room(bytes, segments);
        let full = self
            .open
            .as_ref()
            .is_some_and(|open| open.header_blocks + open.data_blocks >= open.blocks_max);
        if full {
            self.close(true, segments);
            self.open(bytes, false, segments);
        }
        let open = self.open.as_mut().expect("just opened");
        let used = open.header_blocks + open.data_blocks;
        (open.place + used, blocks.min(open.blocks_max - used))
    }

    /// As [`Journal::reserve`], in the places of a hole, of which a label takes the first. The blocks are for the logical
    /// addresses from `laddr` on, and they are durable with the open record.
    pub fn reserve_hole(
        &mut self,
        hole: Range<u32>,
        laddr: u64,
        bytes: usize,
        segments: &mut Segments,
    ) -> (u32, u32) {
        self.make_room(bytes, segments);
        let last = segments.of(hole.end - 1);
        assert_eq!(segments.of(hole.start), last, "the hole {hole:?} leaves its segment");
        assert_eq!(segments.get(last).usage(), Use::Closed, "the segment of the hole {hole:?}");
        segments.add_fill(segments.of(hole.start), self.newest());
        let (place, blocks) = (hole.start + 1, hole.end - hole.start - 1);
        let label = Label { laddr, blocks }.encode(&self.location(hole.start));
        let open = self.open.as_mut().expect("made room");
        open.digest.add_block(&label);
        open.fills.push(Fill { place: hole.start, label, data: Vec::new(), left: place..hole.end });
        // A replay has the same work with these blocks, so they count towards the next checkpoint.
        self.blocks += u64::from(blocks);
        (place, blocks)
    }

    /// Opens an empty record if none is open or in flight, so that the earlier ones become confirmed.
    pub fn request_confirmation(&mut self, segments: &mut Segments) {
        if self.is_idle() {
            self.make_room(0, segments);
        }
    }

    /// Takes whole blocks for the place that was reserved last, and appends their checksums.
    pub fn put_data(&mut self, data: Bytes, crcs: &mut Vec<u32>) {
        let open = self.open.as_mut().expect("a place was reserved");
        assert!(data.len().is_multiple_of(BLOCK_SIZE), "{} bytes are no whole blocks", data.len());
        let blocks = (data.len() / BLOCK_SIZE) as u32;
        crcs.extend(
            data.as_chunks::<BLOCK_SIZE>().0.iter().map(|block| open.digest.add_block(block)),
        );
        let place = match open.fills.last_mut().filter(|fill| !fill.left.is_empty()) {
            Some(fill) => {
                assert!(blocks as usize <= fill.left.len(), "{blocks} blocks for {:?}", fill.left);
                fill.data.push(data.clone());
                fill.left.start += blocks;
                fill.left.start - blocks
            }
            None => {
                self.data.push(data.clone());
                open.data_blocks += blocks;
                open.place + open.header_blocks + open.data_blocks - blocks
            }
        };
        self.fresh.insert(place, data);
        self.fresh_places.push_back(place);
        self.unclosed.fresh_places += 1;
    }

    /// Encodes one change with `put`, which is given the object of the change before it.
    pub fn put_change(
        &mut self,
        segments: &mut Segments,
        put: impl Fn(&mut Vec<u8>, &mut Option<ObjectName>),
    ) {
        self.make_room(0, segments);
        let before = self.deltas.len();
        put(&mut self.deltas, &mut self.last);
        let open = self.open.as_ref().expect("made room");
        if HEADER_BYTES + self.deltas.len() <= open.header_blocks as usize * BLOCK_SIZE {
            return;
        }
        // It did not fit. On its own it names its object itself.
        self.deltas.truncate(before);
        let mut alone = Vec::new();
        put(&mut alone, &mut None);
        if alone.len() > CHANGE_BYTES_MAX {
            self.put_raw(&alone, segments);
            return;
        }
        self.close(true, segments);
        self.open(alone.len(), false, segments);
        put(&mut self.deltas, &mut self.last);
    }

    /// A change larger than any record, cut anywhere.
    fn put_raw(&mut self, change: &[u8], segments: &mut Segments) {
        let part_max = self.part_blocks_max as usize * BLOCK_SIZE;
        for part in change.chunks(part_max) {
            if self.open.is_some() {
                self.close(true, segments);
            }
            self.open(part.len(), true, segments);
            self.deltas.extend_from_slice(part);
        }
        self.close(true, segments);
    }

    /// The open group makes this transaction durable.
    pub fn put_token(&mut self, token: u64, segments: &mut Segments) {
        if self.open.is_none() {
            self.open(0, false, segments);
        }
        self.tokens.push_back(token);
        self.unclosed.tokens += 1;
    }

    /// Ends the open record. `more`: its group goes on in the next one.
    pub fn close(&mut self, more: bool, segments: &mut Segments) {
        let Some(open) = self.open.take() else { return };
        self.check_record(&open, segments);
        let device_offset = self.device_offset(open.place);
        let used = ((HEADER_BYTES + self.deltas.len()) as u64).div_ceil(BLOCK) as u32;
        let mut flags = self.common_flags;
        flags |= if self.group_goes_on { 0 } else { FIRST };
        flags |= if more { MORE } else { 0 };
        flags |= if open.raw { RAW } else { 0 };
        flags |= if open.fills.is_empty() { 0 } else { FILLS };
        flags |= if std::mem::take(&mut self.resumed) { RESUMED } else { 0 };
        let header = RecordHeader {
            crc: 0,
            sequence: self.head.sequence,
            flags,
            previous: self.head.previous,
            durable: self.durable,
            nonce: self.nonce,
            delta_bytes: self.deltas.len() as u32,
            delta_crc: crc32c(!0, &self.deltas),
            header_blocks: open.header_blocks,
            data_blocks: open.data_blocks,
            data_crc: 0,
            hash: open.digest.hash_with(&self.deltas),
            next: self.head.next,
        };
        let mut head = [0; HEADER_BYTES];
        let crc = header.encode(&self.location(open.place), &mut head);
        let front = front(&head, &self.deltas, open.header_blocks);
        let (sequence, earlier_writes) = (self.head.sequence, self.writes.len());
        let mut add_write = |write| self.writes.push_back((sequence, write));
        gather(&*self.memory, front, &self.data, device_offset, &mut add_write);
        for Fill { place, label, data, .. } in &open.fills {
            let offset = self.layout.device_offset(*place);
            gather(&*self.memory, vec![label], data, offset, &mut add_write);
        }
        let waiting = (self.writes.len() - earlier_writes) as u32;
        if !open.raw {
            // A fifth more than this time.
            self.header_guess = (used + used / 4).clamp(1, HEADER_GUESS_MAX);
        }
        let total = open.header_blocks + open.data_blocks;
        self.head.block += total;
        self.head.sequence += 1;
        self.head.previous = crc;
        self.blocks += total as u64;
        self.appended += total as u64;
        segments.note_record(self.head.segment, sequence);
        self.deltas.clear();
        self.data.clear();
        self.last = None;
        self.group_goes_on = more;

        let fresh_places = std::mem::take(&mut self.unclosed.fresh_places);
        let mut own = Entries { fresh_places, ..Entries::default() };
        if !more {
            segments.holes.end_group(sequence);
            let kills = segments.take_kills();
            own.kills = kills.len();
            self.kills.extend(kills);
            own.tokens = std::mem::take(&mut self.unclosed.tokens);
            self.submitted = self.tokens.back().copied().unwrap_or(self.submitted);
        }
        let (ends_group, confirms) = (!more, self.durable_group);
        self.in_flight.push_back(InFlight { sequence, waiting, own, ends_group, confirms });
    }

    /// Asserts that a record overwrites nothing, and that a mount will find it.
    fn check_record(&self, open: &OpenRecord, segments: &Segments) {
        let Head { segment, block, sequence, .. } = self.head;
        let front_bytes = HEADER_BYTES + self.deltas.len();
        let end = block + open.header_blocks + open.data_blocks;

        assert_eq!(
            open.place,
            segments.start(segment) + block,
            "record {sequence} is not at the head"
        );
        assert_eq!(segments.get(segment).usage(), Use::Journal, "the segment of record {sequence}");
        assert!(end <= segments.blocks(), "record {sequence} ends at block {end} of its segment");
        assert!(
            front_bytes <= open.header_blocks as usize * BLOCK_SIZE,
            "the {front_bytes} bytes of the front of record {sequence} reach into its data"
        );
        assert!(
            open.fills.iter().all(|fill| fill.left.is_empty()),
            "a label of record {sequence} names blocks that it does not write"
        );
        // A mount trusts the data of every record that this one calls durable.
        assert_eq!(
            self.durable + self.in_flight.len() as u64 + 1,
            sequence,
            "each earlier record is durable or in flight"
        );
    }

    /// Writes an empty record where the mount found the journal's end, if its segment has room: a
    /// record that a crash left there, whole but for some sectors, must not stay when the first
    /// record of this run goes to the next segment.
    pub fn mark(&mut self, segments: &mut Segments) {
        if self.head.block < segments.blocks() {
            let left = segments.blocks() - self.head.block;
            self.open = Some(OpenRecord {
                place: segments.start(self.head.segment) + self.head.block,
                header_blocks: 1,
                blocks_max: left,
                data_blocks: 0,
                fills: Vec::new(),
                digest: Digest::EMPTY,
                raw: false,
            });
            self.close(false, segments);
        }
    }

    /// One device write of a record ended. Passes on the transactions that are durable now, in order.
    pub fn written(
        &mut self,
        sequence: u64,
        segments: &mut Segments,
        mut on_durable: impl FnMut(u64),
    ) {
        let first = self.durable + 1;
        let is_awaited = sequence >= first
            && self.in_flight.get((sequence - first) as usize).is_some_and(|f| f.waiting > 0);
        assert!(is_awaited, "record {sequence} has no write in flight");
        self.in_flight[(sequence - first) as usize].waiting -= 1;
        while let Some(flight) = self.in_flight.pop_front_if(|f| f.waiting == 0) {
            assert_eq!(flight.sequence, self.durable + 1, "records become durable in order");
            assert!(
                flight.confirms <= self.durable,
                "record {} confirms too much",
                flight.sequence
            );
            assert!(
                flight.ends_group || flight.own.tokens == 0 && flight.own.kills == 0,
                "record {} acknowledges or frees something before its group has ended",
                flight.sequence
            );
            self.durable = flight.sequence;
            self.confirmed = flight.confirms;
            segments.confirm(flight.confirms);
            if flight.ends_group {
                self.durable_group = flight.sequence;
            }
            segments.release_kills(take_first(&mut self.kills, flight.own.kills));
            for place in take_first(&mut self.fresh_places, flight.own.fresh_places) {
                self.fresh.remove(&place);
            }
            take_first(&mut self.tokens, flight.own.tokens).for_each(&mut on_durable);
        }
    }
}

/// As `drain`, which takes several times as many instructions for one entry.
fn take_first<T>(queue: &mut VecDeque<T>, count: usize) -> impl Iterator<Item = T> {
    (0..count).map(|_| queue.pop_front().expect("each record has counted its entries"))
}

/// Header and deltas, filled up to whole blocks.
pub(crate) fn front<'a>(header: &'a [u8], deltas: &'a [u8], blocks: u32) -> Vec<&'a [u8]> {
    static ZEROS: [u8; BLOCK_SIZE] = [0; BLOCK_SIZE];
    let mut left = blocks as usize * BLOCK_SIZE - header.len() - deltas.len();
    // The record's data follow in the same vector.
    let mut parts = Vec::with_capacity(8);
    parts.extend([header, deltas]);
    while left > 0 {
        let zeros = left.min(BLOCK_SIZE);
        parts.push(&ZEROS[..zeros]);
        left -= zeros;
    }
    parts
}

/// Cuts a record into device writes: each large part is one, written from where it is if it lies
/// well in memory; the rest is copied behind what comes before it. How many writes there are does
/// not depend on where things lie in memory, so that the same inputs make the same run.
pub(crate) fn gather<'a>(
    memory: &dyn WriteMemory,
    front: Vec<&'a [u8]>,
    data: &'a [Bytes],
    offset: u64,
    mut add_write: impl FnMut(DeviceWrite),
) {
    let mut at = offset;
    let mut write = |buf: Bytes| {
        let len = buf.len() as u64;
        add_write((at, buf));
        at += len;
    };
    let mut joined = front;
    for part in data {
        if part.len() < DIRECT_BYTES {
            joined.push(part);
            continue;
        }
        if !joined.is_empty() {
            write(memory.join(&joined));
            joined.clear();
        }
        let aligned = (part.as_ptr() as usize).is_multiple_of(BLOCK_SIZE);
        write(if aligned { part.clone() } else { memory.join(&[part]) });
    }
    if !joined.is_empty() {
        write(memory.join(&joined));
    }
}
