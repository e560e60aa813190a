//! A walk over a range of objects, one chunk of 4 MiB at a time, which finds where their blocks are.

use crate::format::BLOCK;
use crate::meta::address::{self, Span};
use crate::meta::group::BlockRef;
use crate::meta::group::bundle::member_at;
use crate::meta::group::homes::Places;
use crate::meta::onode::{BLOCKS_MAX, OnodeRef};
use crate::meta::{CHUNK, GROUP, Meta};
use crate::segments::Segments;
use crate::tree::TreeError;
use std::ops::RangeInclusive;
use types::{HObject, PoolId, SnapId};

/// The first bytes of an object's key, as a number: its pool and its reversed hash.
pub(crate) type Position = u128;
const POSITION_BYTES: usize = 12;

pub(crate) fn position_of(object: &HObject) -> Position {
    start_of(object.pool) | Position::from(object.hash_reversed())
}

fn start_of(pool: PoolId) -> Position {
    Position::from(pool.0 as u64 ^ 1 << 63) << 32
}

pub(crate) fn pool_at(position: Position) -> PoolId {
    PoolId(((position >> 32) as u64 ^ 1 << 63) as i64)
}

fn position_in(key: &[u8]) -> Position {
    key.iter().take(POSITION_BYTES).fold(0, |position, byte| position << 8 | Position::from(*byte))
}

/// One block of a chunk.
#[derive(Debug, Clone, Copy)]
pub(super) struct Block {
    /// Its number within the object.
    pub number: u32,
    /// Without its version.
    pub laddr: u64,
    pub place: u32,
    pub crc: u32,
    /// A clone has it too.
    pub is_shared: bool,
    /// Its home, if it is elsewhere and may return.
    pub home: Option<u32>,
    /// Its home, if the version of a clone is still there.
    pub awaited_home: Option<u32>,
}

/// The logical addresses of one chunk of an object.
pub(crate) struct Chunk {
    /// Each with the number of its first block.
    spans: Vec<(u32, Span)>,
}

impl Chunk {
    fn new(onode: OnodeRef<'_>, first: u32, end: u32) -> Self {
        let mut spans = Vec::new();
        for run in onode.overlaps(first, end) {
            let mut number = run.block;
            for span in address::spans(run.laddr, run.blocks.into()) {
                let blocks = span.indexes.len() as u32;
                spans.push((number, span));
                number += blocks;
            }
        }
        Self { spans }
    }

    /// The number of each group, with the consecutive spans that are in it.
    fn groups(&self) -> impl Iterator<Item = (u64, &[(u32, Span)])> {
        self.spans.chunk_by(|a, b| a.1.group == b.1.group).map(|spans| (spans[0].1.group, spans))
    }

    pub fn group_numbers(&self) -> impl Iterator<Item = u64> {
        self.groups().map(|(number, _)| number)
    }

    /// Returns the errors of the groups that cannot be changed now.
    fn touch(&self, meta: &Meta) -> impl Iterator<Item = TreeError> {
        self.group_numbers().filter_map(|number| meta.touch_group(number).err())
    }

    /// Returns the plain blocks that exist, in the object's order.
    pub(super) fn blocks(&self, meta: &Meta, segments: &Segments) -> Vec<Block> {
        let mut blocks = Vec::with_capacity(CHUNK as usize);
        for (group_number, spans) in self.groups() {
            let Ok(Some(group)) = meta.group_ref(group_number) else { continue };
            let homes = group.homes();
            for (first, span) in spans {
                for (number, slot) in (*first..).zip(span.slots()) {
                    let plain = group.get(slot).filter(|block| member_at(block.place).is_none());
                    let Some(BlockRef { place, crc, refs }) = plain else { continue };
                    let home = homes.home(slot.index);
                    let home = home.filter(|home| *home != place && segments.may_revive(*home));
                    let awaited_home = home.filter(|home| group.is_at(slot.index, *home));
                    blocks.push(Block {
                        number,
                        laddr: group_number * GROUP + u64::from(slot.index),
                        place,
                        crc,
                        is_shared: refs > 1,
                        home: home.filter(|_| awaited_home.is_none()),
                        awaited_home,
                    });
                }
            }
        }
        blocks
    }
}

/// What a walk has come to.
pub(crate) enum Found {
    Chunk(Chunk),
    /// An object that has nothing more to visit. The walk is now behind it.
    Nothing,
    /// A page of the onode tree is not in memory, or is damaged.
    NoObject(Vec<TreeError>),
    /// The same for pages of the LBA tree that the current chunk needs.
    NoBlocks(Vec<TreeError>),
    End,
}

/// An object that a walk may visit.
#[derive(Clone, Copy)]
pub(crate) struct Visited<'a> {
    pub pool: PoolId,
    pub is_clone: bool,
    pub onode: OnodeRef<'a>,
}

pub(crate) struct Walk {
    /// The key of the current object, or a bound before the next one.
    key: Vec<u8>,
    /// The first block of the current object that has not been visited.
    pub block: u32,
    pub last: Position,
    /// Objects of up to this many blocks are passed over.
    small_blocks: u64,
}

impl Walk {
    pub fn new(range: RangeInclusive<Position>) -> Self {
        let key = range.start().to_be_bytes()[size_of::<Position>() - POSITION_BYTES..].to_vec();
        Self { key, block: 0, last: *range.end(), small_blocks: 1 }
    }

    /// A walk over all objects above 64 KiB. Each smaller one would cost a read of the LBA tree, and gain little.
    pub fn of_large_objects() -> Self {
        Self { small_blocks: 16, ..Self::new(0..=Position::MAX) }
    }

    pub fn of_pool(pool: PoolId) -> Self {
        Self::new(start_of(pool)..=start_of(pool) | Position::from(u32::MAX))
    }

    pub fn position(&self) -> Position {
        position_in(&self.key)
    }

    /// Finds the current chunk. Clones are passed over, because blocks can be in the order of only one object.
    pub fn find(&mut self, meta: &Meta) -> Found {
        let small_bytes = self.small_blocks * BLOCK;
        self.find_where(meta, |object| !object.is_clone && object.onode.size() > small_bytes)
    }

    /// Finds the current chunk among the objects that are wanted.
    pub fn find_where(&mut self, meta: &Meta, is_wanted: impl Fn(Visited<'_>) -> bool) -> Found {
        let next = match meta.onodes.next(&meta.pager, &self.key) {
            Ok(next) => next,
            Err(error) => return Found::NoObject(vec![error]),
        };
        let Some((key, value)) = next.filter(|(key, _)| position_in(key) <= self.last) else {
            return Found::End;
        };
        if key != self.key {
            (self.key, self.block) = (key.to_vec(), 0);
        }
        let onode = OnodeRef::stored(value);
        let is_clone =
            key.last_chunk().is_some_and(|snap| u64::from_be_bytes(*snap) < SnapId::HEAD.0);
        let is_wanted = is_wanted(Visited { pool: pool_at(position_in(key)), is_clone, onode });
        let Some(run) = onode.overlaps(self.block, BLOCKS_MAX).next().filter(|_| is_wanted) else {
            self.key.push(0);
            return Found::Nothing;
        };
        self.block = run.block;
        let first = run.block / CHUNK * CHUNK;
        let chunk = Chunk::new(onode, first, self.chunk_end());
        let errors: Vec<TreeError> = chunk.touch(meta).collect();
        if errors.is_empty() { Found::Chunk(chunk) } else { Found::NoBlocks(errors) }
    }

    fn chunk_end(&self) -> u32 {
        (self.block / CHUNK * CHUNK).saturating_add(CHUNK).min(BLOCKS_MAX)
    }

    /// Goes on behind the current chunk.
    pub fn leave_chunk(&mut self) {
        self.block = self.chunk_end();
    }
}
