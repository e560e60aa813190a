//! Reads the journal for a mount, through two windows of bounded size that are read ahead.
//!
//! One window is around the block that is being examined. The other has the start of the segment in which the journal
//! continues, or the previous window: after the journal's end both are searched again.

use crate::core::Core;
use crate::device::Io;
use crate::event::StoreError;
use crate::journal::Head;
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use types::node::{BLOCK_SIZE, IoError};

/// The blocks that are read ahead: at first, and at most while records follow each other closely.
pub(super) const AHEAD_MIN: u32 = 16;
pub(super) const AHEAD_MAX: u32 = 1024;
/// The most blocks of one read.
pub(super) const PART_BLOCKS: u32 = 256;

/// One read.
struct Part {
    blocks: u32,
    /// The index of its request.
    index: usize,
    result: Option<Result<Bytes, IoError>>,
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

    /// The blocks, if their reads have ended. They are copied if they span parts.
    fn get(&self, at: u32, blocks: u32) -> Option<Result<Bytes, IoError>> {
        let (first, part) = self.parts.range(..=at).next_back()?;
        let skip = (at - first) as usize * BLOCK_SIZE;
        if at + blocks <= first + part.blocks {
            return Some(match part.result.as_ref()? {
                Ok(buf) => Ok(buf.slice(skip..skip + blocks as usize * BLOCK_SIZE)),
                Err(error) => Err(*error),
            });
        }
        let mut out = BytesMut::with_capacity(blocks as usize * BLOCK_SIZE);
        for (from, part) in self.parts.range(*first..at + blocks) {
            let buf = match part.result.as_ref()? {
                Ok(buf) => buf,
                Err(error) => return Some(Err(*error)),
            };
            let skip = at.saturating_sub(*from) as usize * BLOCK_SIZE;
            let take = (at + blocks - from).min(part.blocks) as usize * BLOCK_SIZE;
            out.extend_from_slice(&buf[skip.min(take)..take]);
        }
        (out.len() == blocks as usize * BLOCK_SIZE).then(|| Ok(out.freeze()))
    }

    /// Whether these blocks, and no others, were read with one request.
    fn is_part(&self, at: u32, blocks: u32) -> bool {
        self.parts.get(&at).is_some_and(|part| part.blocks == blocks)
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
        if let Some(part) = parts.find(|part| part.index == index) {
            part.result = Some(result);
        }
    }

    /// Returns `blocks` blocks from this segment and block on, or `None` while they are read. `head` says in which
    /// segment to read ahead next.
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
        if let Some(Err(error)) = self.current.get(block, blocks) {
            if self.current.is_part(block, blocks) {
                let device_offset = core.device_offset(core.segments.start(segment) + block);
                return Err(StoreError::ReadFailed { device_offset, error });
            }
            // The unreadable block may be data, which the mount does not need, so these blocks are read by themselves.
            self.current.parts.clear();
            self.ahead = 0;
            self.read_ahead(core, head, block, blocks);
        }
        Ok(self.current.get(block, blocks).and_then(Result::ok))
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
            window.parts.insert(from, Part { blocks, index, result: None });
            core.read_blocks(Io::Mount { index }, core.segments.start(segment) + from, blocks);
        }
    }
}
