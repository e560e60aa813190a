//! Reads the journal for a mount, through two windows of bounded size that are read ahead.
//!
//! One window is around the block that is being examined. The other has the start of the segment in which the journal
//! continues, or the previous window: after the journal's end both are searched again.
//!
//! A request that fails says nothing about any one of its blocks, so those that are needed are read again one by one.
//! The window keeps those results, which bounds the tries of each block.

use crate::core::Core;
use crate::device::Io;
use crate::event::StoreError;
use crate::journal::Head;
use bytes::Bytes;
use std::collections::BTreeMap;
use types::node::{BLOCK_SIZE, IoError};

/// The blocks that are read ahead: at first, and at most while records follow each other closely.
pub(super) const AHEAD_MIN: u32 = 16;
pub(super) const AHEAD_MAX: u32 = 1024;
/// The most blocks of one read.
pub(super) const PART_BLOCKS: u32 = 256;

enum Contents {
    /// The index of the request in flight.
    Awaited(usize),
    Read(Bytes),
    /// A request for these blocks and perhaps others has failed.
    Suspect,
    /// The request for this single block has failed.
    Unreadable(IoError),
}

/// One read, or what is left of one that has failed.
struct Part {
    blocks: u32,
    contents: Contents,
}

/// An unreadable block, counted from the start of its segment.
struct BadBlock {
    block: u32,
    error: IoError,
}

/// Consecutive blocks of one segment.
#[derive(Default)]
struct Window {
    segment: u32,
    /// By their first block within the segment.
    parts: BTreeMap<u32, Part>,
}

impl Window {
    fn start(&self) -> u32 {
        self.parts.first_key_value().map_or(0, |(from, _)| *from)
    }

    fn end(&self) -> u32 {
        self.parts.last_key_value().map_or(0, |(from, part)| from + part.blocks)
    }

    fn is_near(&self, segment: u32, block: u32) -> bool {
        segment == self.segment
            && !self.parts.is_empty()
            && block >= self.start()
            && block <= self.end() + AHEAD_MIN
    }

    /// The parts that hold some of these blocks.
    fn parts_of(&self, at: u32, blocks: u32) -> impl Iterator<Item = (u32, &Part)> {
        let first = self.parts.range(..=at).next_back().map_or(at, |(from, _)| *from);
        let parts = self.parts.range(first..at + blocks).map(|(from, part)| (*from, part));
        parts.filter(move |(from, part)| from + part.blocks > at)
    }

    /// The blocks, if their reads have ended. They are copied if they span parts.
    fn get(&self, at: u32, blocks: u32) -> Result<Option<Bytes>, BadBlock> {
        let mut pieces = Vec::new();
        for (from, part) in self.parts_of(at, blocks) {
            let buf = match &part.contents {
                Contents::Awaited(_) | Contents::Suspect => return Ok(None),
                Contents::Unreadable(error) => return Err(BadBlock { block: from, error: *error }),
                Contents::Read(buf) => buf,
            };
            let skip = at.saturating_sub(from) as usize * BLOCK_SIZE;
            let take = (at + blocks - from).min(part.blocks) as usize * BLOCK_SIZE;
            pieces.push(buf.slice(skip..take));
        }

        let bytes = if pieces.len() == 1 { pieces.remove(0) } else { pieces.concat().into() };
        Ok((bytes.len() == blocks as usize * BLOCK_SIZE).then_some(bytes))
    }

    /// Takes these blocks out of the suspect parts, and returns those that were there.
    fn take_suspects(&mut self, at: u32, blocks: u32) -> Vec<u32> {
        let is_suspect = |(_, part): &(u32, &Part)| matches!(part.contents, Contents::Suspect);
        let suspects = self.parts_of(at, blocks).filter(is_suspect);
        let suspects: Vec<_> = suspects.map(|(from, part)| from..from + part.blocks).collect();

        let mut taken = Vec::new();
        for suspect in suspects {
            let needed = suspect.start.max(at)..suspect.end.min(at + blocks);
            self.parts.remove(&suspect.start);
            for rest in [suspect.start..needed.start, needed.end..suspect.end] {
                if !rest.is_empty() {
                    let part = Part { blocks: rest.len() as u32, contents: Contents::Suspect };
                    self.parts.insert(rest.start, part);
                }
            }
            taken.extend(needed);
        }
        taken
    }
}

pub(super) struct JournalReader {
    current: Window,
    other: Window,
    /// The blocks to have in memory or in flight beyond the one that is examined.
    ahead: u32,
    next_index: usize,
}

impl JournalReader {
    pub fn new() -> Self {
        Self {
            current: Window::default(),
            other: Window::default(),
            ahead: AHEAD_MIN,
            next_index: 0,
        }
    }

    pub fn set_ahead(&mut self, blocks: u32) {
        self.ahead = blocks;
    }

    /// Takes the result of a read, unless its window has been dropped.
    pub fn on_read(&mut self, index: usize, result: Result<Bytes, IoError>) {
        let mut parts = self.current.parts.values_mut().chain(self.other.parts.values_mut());
        let is_awaited =
            |part: &&mut Part| matches!(part.contents, Contents::Awaited(i) if i == index);
        if let Some(part) = parts.find(is_awaited) {
            part.contents = match result {
                Ok(buf) => Contents::Read(buf),
                Err(error) if part.blocks == 1 => Contents::Unreadable(error),
                Err(_) => Contents::Suspect,
            };
        }
    }

    /// Returns `blocks` blocks from this segment and block on, or `None` while they are read. `head` says in which
    /// segment to read ahead next. An error names the first unreadable block.
    pub fn get(
        &mut self,
        core: &mut Core,
        head: &Head,
        (segment, block): (u32, u32),
        blocks: u32,
    ) -> Result<Option<Bytes>, StoreError> {
        if !self.current.is_near(segment, block) {
            std::mem::swap(&mut self.current, &mut self.other);
            if !self.current.is_near(segment, block) {
                self.current = Window { segment, ..Window::default() };
            }
        }
        self.read_ahead(core, head, block, blocks);
        for suspect in self.current.take_suspects(block, blocks) {
            self.read_parts(core, segment, suspect, suspect + 1);
        }

        self.current.get(block, blocks).map_err(|BadBlock { block, error }| {
            let device_offset = core.device_offset(core.segments.start(segment) + block);
            StoreError::ReadFailed { device_offset, error }
        })
    }

    /// Drops the parts before `block`, and submits reads of these blocks and of those that will be examined soon.
    fn read_ahead(&mut self, core: &mut Core, head: &Head, block: u32, blocks: u32) {
        let window = &mut self.current;
        let (segment, readable) = (window.segment, core.readable_blocks(window.segment));
        while let Some((from, part)) = window.parts.first_key_value()
            && from + part.blocks <= block
            && window.parts.len() > 1
        {
            window.parts.pop_first();
        }
        let is_new = window.parts.is_empty();
        let from = if is_new { block } else { window.end() };
        let needed = block + blocks;
        if needed <= from && from - block >= (self.ahead / 2).min(readable - block) {
            return;
        }
        if !is_new {
            self.ahead = (2 * self.ahead).clamp(AHEAD_MIN, AHEAD_MAX);
        }
        let until = needed.max(block + self.ahead);
        self.read_parts(core, segment, from, until.min(readable));
        if until > readable && segment == head.segment && head.next != segment {
            if self.other.segment != head.next {
                self.other = Window { segment: head.next, ..Window::default() };
            }
            let until = (until - readable).min(core.readable_blocks(head.next));
            self.read_parts(core, head.next, self.other.end(), until);
        }
    }

    fn read_parts(&mut self, core: &mut Core, segment: u32, from: u32, until: u32) {
        let window =
            if segment == self.current.segment { &mut self.current } else { &mut self.other };
        for from in (from..until).step_by(PART_BLOCKS as usize) {
            let (blocks, index) = (PART_BLOCKS.min(until - from), self.next_index);
            self.next_index += 1;
            window.parts.insert(from, Part { blocks, contents: Contents::Awaited(index) });
            core.read_blocks(Io::Mount { index }, core.segments.start(segment) + from, blocks);
        }
    }
}
