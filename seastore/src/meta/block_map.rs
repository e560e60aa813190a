//! The block map of an object: the logical address of each of its blocks. docs/formats.md#onode
//!
//! *Runs* map blocks to addresses of version 0. *Patches* override them with other versions, in one byte per block, so
//! that writes after a snapshot do not split the runs. Both stay encoded, and a change decodes only what it touches.

use super::address::{LADDR_END, VERSION_MAX, base_of, version_of, with_version};
use super::{CHUNK, GROUP, large};
use std::ops::Range;
use types::enc::{DecodeError, Result};

pub(super) const RUN_BYTES: usize = 16;
pub(super) const PATCH_BYTES: usize = PATCH_HEAD_BYTES + PATCH_BLOCKS as usize;
const PATCH_HEAD_BYTES: usize = 12;
const PATCH_BLOCKS: u32 = GROUP as u32;
const _: () = assert!(PATCH_BYTES as u64 == crate::onode_limits::ADDRESS_BYTES_MAX);

type StoredRun = [u8; RUN_BYTES];
type StoredPatch = [u8; PATCH_BYTES];

/// Blocks of an object whose laddrs follow one another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Run {
    /// First block, from the start of the object.
    pub block: u32,
    /// 1 or more.
    pub blocks: u32,
    pub laddr: u64,
}

impl Run {
    /// The first block after it.
    pub fn end(&self) -> u32 {
        self.block + self.blocks
    }

    /// The part of it within `first..last`.
    pub fn cut(&self, first: u32, last: u32) -> Option<Run> {
        let (block, end) = (self.block.max(first), self.end().min(last));
        (block < end).then(|| Run {
            block,
            blocks: end - block,
            laddr: self.laddr + (block - self.block) as u64,
        })
    }

    /// Whether `next` goes on where this run ends, in the object and in laddrs.
    pub(super) fn joins(&self, next: &Run) -> bool {
        self.end() == next.block && self.laddr + self.blocks as u64 == next.laddr
    }

    /// Within the bounds of objects and of laddrs.
    pub fn is_sane(&self) -> bool {
        self.blocks > 0
            && self.block.checked_add(self.blocks).is_some_and(|end| end <= large::END_BLOCK)
            && version_of(self.laddr) <= VERSION_MAX
            && base_of(self.laddr) + self.blocks as u64 <= LADDR_END
    }

    /// The window of its first block, if it is in one.
    pub fn window(&self) -> Option<u64> {
        window_of(self.block, base_of(self.laddr))
    }

    fn decode(stored: &StoredRun) -> Run {
        let bits = u128::from_le_bytes(*stored);
        Run { block: bits as u32, blocks: (bits >> 32) as u32, laddr: (bits >> 64) as u64 }
    }

    fn encode(self) -> StoredRun {
        (u128::from(self.block) | u128::from(self.blocks) << 32 | u128::from(self.laddr) << 64)
            .to_le_bytes()
    }
}

/// A *window* is an aligned range of addresses with one for each block of a chunk. Returns the start of the one that
/// gives `block` this address.
fn window_of(block: u32, base: u64) -> Option<u64> {
    let offset = u64::from(block % CHUNK);
    (base % u64::from(CHUNK) == offset).then(|| base - offset)
}

/// The versions of 64 blocks.
#[derive(Clone, Copy)]
struct Patch<'a> {
    /// The first of them, a multiple of 64.
    block: u32,
    /// The base that this block has or would have. It may wrap around.
    base: u64,
    /// 0 for a block that the patch does not map.
    versions: &'a [u8],
}

impl<'a> Patch<'a> {
    fn decode(stored: &'a StoredPatch) -> Self {
        let (head, versions) = stored.split_at(PATCH_HEAD_BYTES);
        let block = u32::from_le_bytes(head[..4].try_into().expect("4 bytes"));
        let base = u64::from_le_bytes(head[4..].try_into().expect("8 bytes"));
        Self { block, base, versions }
    }

    fn empty(block: u32, base: u64) -> StoredPatch {
        let mut stored = [0; PATCH_BYTES];
        stored[..4].copy_from_slice(&block.to_le_bytes());
        stored[4..PATCH_HEAD_BYTES].copy_from_slice(&base.to_le_bytes());
        stored
    }

    /// Gives a version to those of `blocks` that are within a patch.
    fn fill(stored: &mut StoredPatch, blocks: &Range<u32>, version: u8) {
        let first = Patch::decode(stored).block;
        let index = |block: u32| block.saturating_sub(first).min(PATCH_BLOCKS) as usize;
        stored[PATCH_HEAD_BYTES..][index(blocks.start)..index(blocks.end)].fill(version);
    }

    /// Patches are sorted by this.
    fn key(&self) -> (u32, u64) {
        (self.block, self.base)
    }

    /// One bit for each block that it maps.
    fn mapped(&self) -> u64 {
        self.versions.iter().rfold(0, |bits, version| bits << 1 | u64::from(*version != 0))
    }
}

/// A block map as it is stored.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BlockMapRef<'a> {
    /// Ascending by block, without overlaps.
    pub(super) runs: &'a [StoredRun],
    /// No block is mapped by two.
    pub(super) patches: &'a [StoredPatch],
}

impl<'a> BlockMapRef<'a> {
    pub(super) fn check(&self) -> Result<()> {
        let mut end = 0;
        for run in self.runs.iter().map(Run::decode) {
            if !run.is_sane() || version_of(run.laddr) != 0 || run.block < end {
                return Err(DecodeError::Invalid { what: "run at block", value: run.block.into() });
            }
            end = run.end();
        }
        let (mut previous, mut taken) = (None::<Patch<'_>>, 0);
        for patch in self.patches.iter().map(Patch::decode) {
            if previous.is_some_and(|previous| previous.block != patch.block) {
                taken = 0;
            }
            let mapped = patch.mapped();
            let has_base = |index: u32| patch.base.wrapping_add(index.into()) < LADDR_END;
            let is_sane = previous.is_none_or(|previous| previous.key() < patch.key())
                && patch.block.is_multiple_of(PATCH_BLOCKS)
                && patch.block < large::END_BLOCK
                && patch.versions.iter().fold(0, |all, version| all | version) <= VERSION_MAX
                && mapped != 0
                && mapped & taken == 0
                && has_base(mapped.trailing_zeros())
                && has_base(mapped.ilog2());
            if !is_sane {
                let value = patch.block.into();
                return Err(DecodeError::Invalid { what: "patch at block", value });
            }
            previous = Some(patch);
            taken |= mapped;
        }
        Ok(())
    }

    pub(super) fn encoded_bytes(&self) -> usize {
        size_of_val(self.runs) + size_of_val(self.patches)
    }

    /// The index of the first run that ends after `block`.
    fn first_run_after(&self, block: u32) -> usize {
        self.runs.partition_point(|run| Run::decode(run).end() <= block)
    }

    /// The indexes of the runs that overlap `blocks`.
    fn runs_within(&self, blocks: &Range<u32>) -> Range<usize> {
        let end = self.runs.partition_point(|run| Run::decode(run).block < blocks.end);
        self.first_run_after(blocks.start)..end
    }

    /// The index of the first patch that ends after `block`.
    fn first_patch_after(&self, block: u32) -> usize {
        self.patches.partition_point(|patch| Patch::decode(patch).block + PATCH_BLOCKS <= block)
    }

    /// The indexes of the patches that overlap `blocks`.
    fn patches_within(&self, blocks: &Range<u32>) -> Range<usize> {
        let end = self.patches.partition_point(|patch| Patch::decode(patch).block < blocks.end);
        self.first_patch_after(blocks.start)..end
    }

    /// Laddr of `block`, or `None` in a hole, and a number of blocks that go on in the same way from there.
    pub fn piece_at(&self, block: u32) -> (Option<u64>, u32) {
        let mut unpatched = u32::MAX - block;
        for patch in self.patches[self.first_patch_after(block)..].iter().map(Patch::decode) {
            let Some(index) = block.checked_sub(patch.block) else {
                unpatched = unpatched.min(patch.block - block);
                break;
            };
            let versions = &patch.versions[index as usize..];
            let same = versions.iter().take_while(|other| **other == versions[0]).count() as u32;
            if versions[0] != 0 {
                let base = patch.base.wrapping_add(index.into());
                return (Some(with_version(base, versions[0])), same);
            }
            unpatched = unpatched.min(same);
        }
        match self.runs.get(self.first_run_after(block)).map(Run::decode) {
            Some(run) if run.block <= block => {
                (Some(run.laddr + (block - run.block) as u64), unpatched.min(run.end() - block))
            }
            Some(run) => (None, unpatched.min(run.block - block)),
            None => (None, unpatched),
        }
    }

    /// The addresses of the blocks `first..last`, ascending. Neighbouring runs may continue each other.
    pub fn overlaps(self, first: u32, last: u32) -> impl Iterator<Item = Run> + use<'a> {
        let mut at = first;
        std::iter::from_fn(move || {
            while at < last {
                let (laddr, blocks) = self.piece_at(at);
                let (block, blocks) = (at, blocks.min(last - at));
                at += blocks;
                if let Some(laddr) = laddr {
                    return Some(Run { block, blocks, laddr });
                }
            }
            None
        })
    }

    /// Whether `block` is in a short run outside any window, as releases up to 0.4.0 made for writes after a snapshot.
    pub fn is_stray(&self, block: u32) -> bool {
        let is_plain = self.piece_at(block).0.is_some_and(|laddr| version_of(laddr) == 0);
        is_plain && {
            let run = Run::decode(&self.runs[self.first_run_after(block)]);
            run.blocks < PATCH_BLOCKS && run.window().is_none()
        }
    }

    /// The windows in which the chunk of `block` may get new versions, ascending.
    ///
    /// Those are the windows of its patches, or else one of which its runs have more than half. Version 0 of an address is
    /// given out only once, so only objects that are clones of each other ever have versions in the same window.
    pub fn windows(&self, block: u32) -> Vec<u64> {
        let first = block / CHUNK * CHUNK;
        let chunk = first..first + CHUNK;
        let mut windows = Vec::new();
        for patch in self.patches[self.patches_within(&chunk)].iter().map(Patch::decode) {
            let window = window_of(patch.block, patch.base);
            windows.extend(window.filter(|window| !windows.contains(window)));
        }
        windows.sort_unstable();
        if windows.is_empty() {
            let runs = self.runs[self.runs_within(&chunk)].iter();
            let runs = runs.filter_map(|run| Run::decode(run).cut(chunk.start, chunk.end));
            let oldest = runs.clone().filter_map(|run| run.window()).min();
            let own: u32 = runs.filter(|run| run.window() == oldest).map(|run| run.blocks).sum();
            windows.extend(oldest.filter(|_| own > CHUNK / 2));
        }
        windows
    }
}

/// A block map being changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BlockMap {
    runs: Vec<StoredRun>,
    patches: Vec<StoredPatch>,
}

impl BlockMap {
    /// Becomes what is stored, in the memory that it has.
    pub(super) fn load(&mut self, stored: BlockMapRef<'_>) {
        stored.runs.clone_into(&mut self.runs);
        stored.patches.clone_into(&mut self.patches);
    }

    pub fn view(&self) -> BlockMapRef<'_> {
        BlockMapRef { runs: &self.runs, patches: &self.patches }
    }

    /// Gives blocks the addresses of `run`, whatever they had before.
    ///
    /// # Panics
    /// Unless the run is sane.
    pub fn set(&mut self, run: Run) {
        assert!(run.is_sane(), "{run:?}");
        let blocks = run.block..run.end();
        self.remove_patches(&blocks);
        if version_of(run.laddr) == 0 {
            self.remove_runs(&blocks);
            self.insert_run(run);
        } else {
            self.insert_patches(run);
            self.remove_hidden_runs(&blocks);
        }
    }

    /// Makes the blocks holes.
    pub fn remove(&mut self, blocks: Range<u32>) {
        if !blocks.is_empty() {
            self.remove_patches(&blocks);
            self.remove_runs(&blocks);
        }
    }

    /// Inserts a run where there is none, and joins it with its neighbours.
    fn insert_run(&mut self, mut run: Run) {
        let at = self.view().first_run_after(run.block);
        let mut replaced = at..at;
        let before = self.runs[..at].last().map(Run::decode);
        if let Some(before) = before.filter(|before| before.joins(&run)) {
            run = Run { blocks: before.blocks + run.blocks, ..before };
            replaced.start -= 1;
        }
        if let Some(after) = self.runs.get(at).map(Run::decode).filter(|after| run.joins(after)) {
            run.blocks += after.blocks;
            replaced.end += 1;
        }
        self.runs.splice(replaced, [run.encode()]);
    }

    fn remove_runs(&mut self, blocks: &Range<u32>) {
        let within = self.view().runs_within(blocks);
        if within.is_empty() {
            return;
        }
        let before = Run::decode(&self.runs[within.start]).cut(0, blocks.start);
        let after = Run::decode(&self.runs[within.end - 1]).cut(blocks.end, u32::MAX);
        self.runs.splice(within, before.into_iter().chain(after).map(Run::encode));
    }

    /// Removes the short runs at `blocks` that patches override completely. A chunk has only a few longer ones.
    fn remove_hidden_runs(&mut self, blocks: &Range<u32>) {
        for at in self.view().runs_within(blocks).rev() {
            let run = Run::decode(&self.runs[at]);
            let is_patched = |part: Run| version_of(part.laddr) != 0;
            if run.blocks < PATCH_BLOCKS
                && self.view().overlaps(run.block, run.end()).all(is_patched)
            {
                self.runs.remove(at);
            }
        }
    }

    /// Maps blocks that no patch has.
    fn insert_patches(&mut self, run: Run) {
        let first = run.block / PATCH_BLOCKS * PATCH_BLOCKS;
        for block in (first..run.end()).step_by(PATCH_BLOCKS as usize) {
            let base = (base_of(run.laddr) + u64::from(block)).wrapping_sub(run.block.into());
            let key = |patch: &StoredPatch| Patch::decode(patch).key();
            let at = self.patches.binary_search_by_key(&(block, base), key).unwrap_or_else(|at| {
                self.patches.insert(at, Patch::empty(block, base));
                at
            });
            Patch::fill(&mut self.patches[at], &(run.block..run.end()), version_of(run.laddr));
        }
    }

    fn remove_patches(&mut self, blocks: &Range<u32>) {
        let within = self.view().patches_within(blocks);
        let becomes_empty = |patch: &mut StoredPatch| {
            Patch::fill(patch, blocks, 0);
            Patch::decode(patch).versions == [0; PATCH_BLOCKS as usize]
        };
        self.patches.extract_if(within, becomes_empty).for_each(drop);
    }
}

#[cfg(test)]
mod tests;
