//! The plan of a read: where each of its blocks is, and which device requests get them.
//!
//! Blocks that lie close together on the device share a request, even if they are apart in the object. Once the requests
//! have ended, the plan verifies every block against its checksum and assembles the result.

use super::{Purpose, ReadRequest};
use crate::checksum;
use crate::core::{Core, StoredBlock};
use crate::event::{Corrupt, Piece, ReadData, ReadError};
use crate::format::BLOCK;
use crate::joined_crc::JoinedCrc;
use crate::meta::stored_block::Damage;
use crate::quarantine;
use crate::segments::Segments;
use crate::tree::TreeError;
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::ops::Range;
use types::node::BLOCK_SIZE;

/// The most blocks of one request.
pub(super) const REQUEST_BLOCKS_MAX: u32 = 1024;
/// The most unwanted blocks between two that share a request. A request costs about as much as they do.
pub(crate) const GAP_BLOCKS_MAX: u32 = 4;
/// A block may join one of this many requests that were extended last.
const REQUESTS_OPEN: usize = 8;
/// The memory of a plan is worth keeping up to this many spans or blocks.
const SMALL_PLAN: usize = 64;

/// Consecutive blocks of the object.
enum Span {
    Hole {
        blocks: u32,
    },
    Memory(Bytes),
    /// A block in memory that was written in part when the rest of it could not be read.
    Lost {
        place: u32,
        crc: u32,
        block: Box<Bytes>,
    },
    /// `blocks` blocks from block `at` of a request on. Their checksums begin at the index `crcs`.
    Device {
        request: usize,
        at: u32,
        blocks: u32,
        crcs: usize,
    },
    /// Compressed blocks: a range of [`Plan::members`].
    Members(Range<usize>),
}

/// Block number `at` of a request.
#[derive(Clone, Copy)]
struct Slot {
    request: usize,
    at: u32,
}

/// A compressed block, and the carriers in which it begins and ends.
struct Member {
    stored: StoredBlock,
    carriers: [Slot; 2],
}

struct Request {
    place: u32,
    blocks: u32,
    /// It includes blocks that no span wants.
    has_gaps: bool,
    buf: Option<Bytes>,
}

#[derive(Default)]
pub(super) struct Plan {
    /// The end of the result: that of the read, or of the object if that comes first.
    end: u64,
    /// The blocks of the object that it covers.
    pub blocks: Range<u32>,
    spans: Vec<Span>,
    requests: Vec<Request>,
    /// The indexes of the requests that were extended last.
    open: VecDeque<usize>,
    /// The checksum of each block that comes from the device.
    crcs: Vec<u32>,
    members: Vec<Member>,
}

impl Plan {
    /// Fills an empty plan. Returns false if the object or the large value does not exist.
    pub fn make(&mut self, core: &Core, read: &ReadRequest) -> Result<bool, TreeError> {
        self.blocks = 0..0;
        let Some(onode) = core.meta.onode_ref(&read.object)? else { return Ok(false) };
        let (base, size) = if read.purpose == Purpose::Value {
            let mut extents = onode.large_values().iter().map(|(_, _, extent)| extent);
            let Some(extent) = extents.find(|extent| onode.value_id(*extent) == read.token) else {
                return Ok(false);
            };
            (extent.block, extent.len.into())
        } else {
            (0, onode.size())
        };
        self.end = read.offset.saturating_add(read.len).min(size).max(read.offset);
        if self.end == read.offset {
            return Ok(true);
        }
        let (first, end) =
            (base + (read.offset / BLOCK) as u32, base + self.end.div_ceil(BLOCK) as u32);
        self.blocks = first..end;
        let mut at = first;
        for run in onode.overlaps(first, end) {
            self.add_hole(run.block - at);
            self.add_run(core, run.laddr, run.blocks, read.purpose != Purpose::Plain)?;
            at = run.end();
        }
        self.add_hole(end - at);
        Ok(true)
    }

    fn add_run(
        &mut self,
        core: &Core,
        first: u64,
        blocks: u32,
        uses_cache: bool,
    ) -> Result<(), TreeError> {
        core.meta.blocks(first, blocks.into(), &mut |found| {
            match found {
                None => self.add_hole(1),
                Some(stored @ StoredBlock { place, crc, .. }) => match core
                    .journal
                    .fresh_block(place)
                {
                    // Once it is on the device, its checksum says the same.
                    Some(block) if core.incomplete.contains(&place) => {
                        self.spans.push(Span::Lost { place, crc, block: Box::new(block) })
                    }
                    fresh => match fresh
                        .or_else(|| core.data_cache.get(stored).filter(|_| uses_cache))
                    {
                        Some(data) => self.spans.push(Span::Memory(data)),
                        None if stored.member.is_some() => self.add_member(stored, &core.segments),
                        None => self.add_device_block(place, crc, &core.segments),
                    },
                },
            }
        })
    }

    fn add_hole(&mut self, more: u32) {
        match self.spans.last_mut() {
            _ if more == 0 => {}
            Some(Span::Hole { blocks }) => *blocks += more,
            _ => self.spans.push(Span::Hole { blocks: more }),
        }
    }

    fn add_device_block(&mut self, place: u32, crc: u32, segments: &Segments) {
        let crcs = self.crcs.len();
        self.crcs.push(crc);

        let Slot { request: index, at } = self.add_place(place, segments);
        match self.spans.last_mut() {
            Some(Span::Device { request, at: first, blocks, .. })
                if *request == index && *first + *blocks == at =>
            {
                *blocks += 1
            }
            _ => self.spans.push(Span::Device { request: index, at, blocks: 1, crcs }),
        }
    }

    fn add_member(&mut self, stored: StoredBlock, segments: &Segments) {
        let mut add_carrier = |place: u32| {
            let planned = self.open.iter().rev().find_map(|&request| {
                let at = place.checked_sub(self.requests[request].place)?;
                (at < self.requests[request].blocks).then_some(Slot { request, at })
            });
            planned.unwrap_or_else(|| self.add_place(place, segments))
        };
        let first = add_carrier(stored.place);
        let carriers = [first, stored.second_place().map_or(first, add_carrier)];

        self.crcs.push(stored.crc);
        self.members.push(Member { stored, carriers });
        match self.spans.last_mut() {
            Some(Span::Members(members)) => members.end += 1,
            _ => self.spans.push(Span::Members(self.members.len() - 1..self.members.len())),
        }
    }

    /// Adds a block to a recent request that ends shortly before it, or else to a new request.
    #[inline(always)]
    fn add_place(&mut self, place: u32, segments: &Segments) -> Slot {
        let can_take = |request: &Request| {
            place
                .checked_sub(request.place + request.blocks)
                .is_some_and(|gap| gap <= GAP_BLOCKS_MAX)
                && place - request.place < REQUEST_BLOCKS_MAX
                && segments.of(request.place) == segments.of(place)
        };
        let open = self.open.iter().rposition(|index| can_take(&self.requests[*index]));
        let index = open.and_then(|at| self.open.remove(at)).unwrap_or_else(|| {
            self.requests.push(Request { place, blocks: 0, has_gaps: false, buf: None });
            self.requests.len() - 1
        });
        if self.open.len() == REQUESTS_OPEN {
            self.open.pop_front();
        }
        self.open.push_back(index);
        let request = &mut self.requests[index];
        let at = place - request.place;
        let follows = at == std::mem::replace(&mut request.blocks, at + 1);
        request.has_gaps |= !follows;
        Slot { request: index, at }
    }

    /// The checksum of the block that comes from the device, if there is only one.
    pub fn only_checksum(&self) -> Option<u32> {
        (self.crcs.len() == 1).then(|| self.crcs[0])
    }

    pub fn request_count(&self) -> usize {
        self.requests.len()
    }

    pub fn place_of(&self, request: usize) -> u32 {
        self.requests[request].place
    }

    pub fn blocks_of(&self, request: usize) -> u32 {
        self.requests[request].blocks
    }

    pub fn has_gaps(&self, request: usize) -> bool {
        self.requests[request].has_gaps
    }

    pub fn set_result(&mut self, request: usize, buf: Bytes) {
        self.requests[request].buf = Some(buf);
    }

    /// Gives each span of a request a new request of its own, and returns the index of the first of those.
    pub fn split(&mut self, index: usize) -> usize {
        let first = self.requests.len();
        for span in &mut self.spans {
            if let Span::Device { request, at, blocks, .. } = span
                && *request == index
            {
                let place = self.requests[index].place + *at;
                (*request, *at) = (self.requests.len(), 0);
                self.requests.push(Request { place, blocks: *blocks, has_gaps: false, buf: None });
            }
        }

        let slots = self.members.iter_mut().flat_map(|member| &mut member.carriers);
        for slot in slots.filter(|slot| slot.request == index) {
            let place = self.requests[index].place + slot.at;
            if self.requests[first..].last().is_none_or(|last| last.place != place) {
                self.requests.push(Request { place, blocks: 1, has_gaps: false, buf: None });
            }
            *slot = Slot { request: self.requests.len() - 1, at: 0 };
        }
        first
    }

    /// Verifies the blocks, and returns the bytes that `read` asked for. Every request must have succeeded.
    pub fn assemble(&self, core: &mut Core, read: &ReadRequest) -> Result<ReadData, ReadError> {
        let corrupt = |device_offset, expected, found, stored: &[u8]| {
            let candidate = quarantine::candidate(stored, expected).map(Box::new);
            let object = read.object.clone();
            ReadError::Corrupt(Corrupt { object, device_offset, expected, found, candidate })
        };
        let pieces = Vec::with_capacity(self.spans.len());
        let mut out = Trimmed { skip: read.offset % BLOCK, left: self.end - read.offset, pieces };
        let mut joined = JoinedCrc::default();
        for span in &self.spans {
            match *span {
                // A large value has no holes, so its blocks were lost with a page of the LBA tree.
                Span::Hole { .. } if read.purpose == Purpose::Value => {
                    return Err(corrupt(0, 0, !0, &[]));
                }
                Span::Hole { blocks } => out.push_zeros(blocks as u64 * BLOCK),
                Span::Memory(ref data) => out.push_data(data.clone()),
                Span::Lost { place, crc, ref block } => {
                    return Err(corrupt(core.device_offset(place), crc, !crc, block));
                }
                Span::Device { request, at, blocks, crcs } => {
                    let request = &self.requests[request];
                    let buf = request.buf.as_ref().expect("every request has ended");
                    let from = at as usize * BLOCK_SIZE;
                    let data = buf.slice(from..from + blocks as usize * BLOCK_SIZE);
                    let (place, crcs) =
                        (request.place + at, &self.crcs[crcs..crcs + blocks as usize]);
                    let block = |index: usize| &data[index * BLOCK_SIZE..][..BLOCK_SIZE];
                    for (index, &expected) in crcs.iter().enumerate() {
                        let Some(crc) = checksum::verified_crc(block(index), expected) else {
                            return Err(corrupt(
                                core.device_offset(place + index as u32),
                                expected,
                                checksum::of(block(index)),
                                block(index),
                            ));
                        };
                        joined.add_block(crc);
                    }
                    if read.purpose == Purpose::Keep {
                        for (index, &crc) in crcs.iter().enumerate() {
                            let stored = StoredBlock::plain(place + index as u32, crc);
                            core.cache_block(read.object.hash, stored, block(index));
                        }
                    }
                    out.push_data(data);
                }
                Span::Members(ref members) => {
                    let members = &self.members[members.clone()];
                    out.push_data(self.decompress(core, read, members, &mut joined)?);
                }
            }
        }
        let is_whole_blocks = read.offset.is_multiple_of(BLOCK) && self.end.is_multiple_of(BLOCK);
        let is_all_from_device = self.crcs.len() as u64 * BLOCK == self.end - read.offset;
        let crc = joined.get().filter(|_| is_whole_blocks && is_all_from_device);
        Ok(ReadData { pieces: out.pieces, crc })
    }

    /// Returns the verified contents of consecutive members.
    fn decompress(
        &self,
        core: &mut Core,
        read: &ReadRequest,
        members: &[Member],
        joined: &mut JoinedCrc,
    ) -> Result<Bytes, ReadError> {
        let contents = |Slot { request, at }| {
            let buf = self.requests[request].buf.as_ref().expect("every request has ended");
            &buf[at as usize * BLOCK_SIZE..][..BLOCK_SIZE]
        };
        let mut data = BytesMut::zeroed(members.len() * BLOCK_SIZE);
        for (Member { stored, carriers }, block) in members.iter().zip(data.chunks_mut(BLOCK_SIZE))
        {
            match stored.decompress(&mut core.codec, carriers.map(contents), block) {
                Ok(crc) => joined.add_block(crc),
                Err(Damage { place, found }) => {
                    return Err(ReadError::Corrupt(Corrupt {
                        object: read.object.clone(),
                        device_offset: core.device_offset(place),
                        expected: stored.crc,
                        found,
                        candidate: None,
                    }));
                }
            }
            if read.purpose == Purpose::Keep {
                core.cache_block(read.object.hash, *stored, block);
            }
        }
        Ok(data.freeze())
    }

    pub fn device_block_count(&self) -> usize {
        self.crcs.len()
    }

    pub fn is_small(&self) -> bool {
        self.spans.capacity().max(self.crcs.capacity()) <= SMALL_PLAN
    }

    pub fn clear(&mut self) {
        self.spans.clear();
        self.requests.clear();
        self.open.clear();
        self.crcs.clear();
        self.members.clear();
    }
}

/// Trims whole blocks to the range that was asked for.
struct Trimmed {
    /// The bytes still to be dropped at the front, and those still wanted after them.
    skip: u64,
    left: u64,
    pieces: Vec<Piece>,
}

impl Trimmed {
    fn push_zeros(&mut self, len: u64) {
        let take = (len - self.skip.min(len)).min(self.left);
        self.skip -= self.skip.min(len);
        self.left -= take;
        if take > 0 {
            self.pieces.push(Piece::Zeros(take));
        }
    }

    fn push_data(&mut self, data: Bytes) {
        let from = (self.skip as usize).min(data.len());
        let take = (data.len() - from).min(self.left as usize);
        self.skip -= from as u64;
        self.left -= take as u64;
        if take > 0 {
            let data = if take == data.len() { data } else { data.slice(from..from + take) };
            self.pieces.push(Piece::Data(data));
        }
    }
}
