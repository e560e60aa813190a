//! Walks that look at what a change will need, before anything is changed.

use crate::format::BLOCK;
use crate::meta::address;
use crate::meta::allocator::Allocator;
use crate::meta::change::Change;
use crate::meta::key;
use crate::meta::onode::{BLOCKS_MAX, OnodeRef};
use crate::meta::stored_block::StoredBlock;
use crate::meta::{CHUNK, GROUP, Meta, REMOVE_KEYS_MAX};
use crate::root::Garbage;
use crate::tree::TreeError;
use crate::tree::page::{Page, PageKind};
use crate::tree::pages::{MissingPage, PageId, Pages};
use crate::tree::range::RangeSize;
use crate::txn::{ObjectName, TxnOp, copies_bytes};
use bytes::Bytes;
use std::rc::Rc;

/// The reserves cover the copy of an onode up to this size.
const SMALL_ONODE_BYTES: u64 = 512 << 10;

/// What has to be fetched first. Not always all of it: a page may lead to others.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    pub pages: Vec<PageId>,
    /// Blocks of data that are written in part.
    pub blocks: Vec<StoredBlock>,
    /// A page, whole in itself, that does not fit where it stands: nothing fetched will help.
    pub corrupt: Option<PageId>,
}

impl Needs {
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty() && self.blocks.is_empty() && self.corrupt.is_none()
    }
    fn note<T>(&mut self, found: Result<T, TreeError>) -> Option<T> {
        match found {
            Ok(found) => Some(found),
            Err(TreeError::Missing(MissingPage(id))) => {
                // A page that is named twice is read once, so the search need not cover thousands.
                if !self.pages.iter().rev().take(64).any(|page| *page == id) {
                    self.pages.push(id);
                }
                None
            }
            Err(TreeError::Corrupt { page, .. }) => {
                self.corrupt = Some(page);
                None
            }
        }
    }
}

struct Copied {
    to: ObjectName,
    to_block: u32,
    from: ObjectName,
    from_block: u32,
    blocks: u32,
}

/// Touches the changes of one transaction in turn.
pub(crate) struct Toucher<'a> {
    meta: &'a Meta,
    needs: Needs,
    /// Blocks that an earlier operation of the transaction makes copies of others.
    copies: Vec<Copied>,
    /// The object that was looked at last.
    seen: Option<(ObjectName, Option<OnodeRef<'a>>)>,
    /// The group that was touched last. Many runs in a row may have the same.
    last_group: Option<u64>,
    /// An earlier operation may take addresses away from an object, or share them.
    addresses_change: bool,
    /// An earlier operation removes an omap: keys that follow go to a new one.
    omap_reset: bool,
    /// An earlier operation may take runs away, so that a removal no longer leaves the rest to the background.
    runs_shrink: bool,
    /// The most omap keys that earlier operations remove, which may have the same effect.
    removed_keys: u64,
    /// No earlier operation makes its object larger than this.
    grown_to: u64,
    /// The stored size of the largest onode that was looked at.
    pub onode_bytes_max: usize,
    /// The most large values that one of those onodes has.
    pub large_values_max: usize,
    /// An upper bound on the blocks of the leaves that become dirty. It counts a leaf each time that it is touched.
    pub leaf_blocks_max: u64,
    /// The sum of the ranges of omaps that are removed or copied.
    pub ranges: RangeSize,
    /// Whether the data of a block are at hand.
    at_hand: &'a dyn Fn(StoredBlock) -> bool,
    /// What the changes take of memory and journal, if that is asked for.
    takes: Option<Takes>,
}

/// What is known of a transaction's cost only once its pages are in memory.
#[derive(Debug, Default)]
pub(crate) struct Takes {
    /// Leaves that become dirty, if they are not, and their blocks.
    leaves: Vec<(PageId, u64)>,
    /// Pages that do so besides, at most.
    others: u64,
    /// The ranges of omap keys that have been removed so far.
    removed: Vec<std::ops::Range<Vec<u8>>>,
    /// Bytes of omap, and of large onodes, that are copied.
    pub copied: u64,
}

impl Takes {
    /// Bytes of pages that become dirty, without those that are new.
    pub fn dirtied(&mut self, meta: &Meta) -> u64 {
        self.leaves.sort_unstable();
        self.leaves.dedup();
        let clean = self.leaves.iter().filter(|(id, _)| !meta.pager.is_dirty(*id));
        (clean.map(|(_, blocks)| blocks).sum::<u64>() + self.others) * BLOCK
    }
}

impl<'a> Toucher<'a> {
    pub fn new(meta: &'a Meta, at_hand: &'a dyn Fn(StoredBlock) -> bool) -> Self {
        Self {
            meta,
            needs: Needs::default(),
            copies: Vec::new(),
            seen: None,
            last_group: None,
            addresses_change: false,
            omap_reset: false,
            runs_shrink: false,
            removed_keys: 0,
            grown_to: 0,
            onode_bytes_max: 0,
            large_values_max: 0,
            leaf_blocks_max: 0,
            ranges: RangeSize::default(),
            at_hand,
            takes: None,
        }
    }
    /// The pages that `walk` needs and that are not in memory. It is for changes that read no old data.
    pub fn pages(meta: &Meta, walk: impl FnOnce(&mut Toucher<'_>)) -> Needs {
        let mut toucher = Toucher::new(meta, &|_| true);
        walk(&mut toucher);
        toucher.needs
    }
    /// Counts what the changes take.
    pub fn counting(mut self) -> Self {
        self.takes = Some(Takes::default());
        self
    }
    pub fn finish(self) -> (Needs, Option<Takes>) {
        (self.needs, self.takes)
    }
    fn touched(&mut self, found: Result<Option<PageId>, TreeError>) {
        if let Some(leaf) = self.needs.note(found).flatten() {
            // A page of several blocks may also leave all but one of as many empty at the end of a segment.
            self.dirties_leaf(leaf, 2 * self.meta.pager.blocks_of(leaf) - 1);
        }
    }
    fn dirties_leaf(&mut self, leaf: PageId, blocks: u64) {
        self.leaf_blocks_max += blocks;
        if let Some(takes) = &mut self.takes {
            // A leaf of several blocks has one key. If an earlier operation removes that, the leaf is not written again.
            let is_removed = |page: &Page| {
                let key = page.key(0);
                takes.removed.iter().any(|range| *range.start <= *key && *key < *range.end)
            };
            let page = self.meta.pager.get(leaf).ok().filter(|_| blocks > 1);
            let is_gone =
                page.is_some_and(|p| p.kind() == PageKind::Omap && p.len() == 1 && is_removed(p));
            takes.leaves.push((leaf, if is_gone { 1 } else { blocks }));
        }
    }
    /// Pages that become dirty and were not touched one by one.
    fn dirties(&mut self, pages: u64) {
        if let Some(takes) = &mut self.takes {
            takes.others += pages;
        }
    }

    /// The object, which may be changed: the path to it is resident.
    fn object(&mut self, o: &ObjectName) -> Option<OnodeRef<'a>> {
        // Nothing changes while this looks.
        if let Some((seen, onode)) = &self.seen
            && Rc::ptr_eq(seen, o)
        {
            return *onode;
        }
        let onode = self.needs.note(self.meta.touch_onode(o))?;
        self.seen = Some((o.clone(), onode));
        if let Some(onode) = &onode {
            self.onode_bytes_max = self.onode_bytes_max.max(onode.encoded_bytes());
            self.large_values_max = self.large_values_max.max(onode.large_values().iter().count());
        }
        onode
    }

    /// Whatever is added with addresses never used before goes to the last leaf.
    pub fn new_blocks(&mut self) {
        self.touched(self.meta.touch_group(u64::MAX >> 8));
    }
    fn new_omap(&mut self) {
        self.touched(self.meta.touch_omap(u64::MAX, b""));
    }

    pub fn laddrs(&mut self, laddr: u64, blocks: u64) {
        for group in address::groups(laddr, blocks) {
            if self.last_group.replace(group) != Some(group) {
                self.touched(self.meta.touch_group(group));
            }
        }
    }

    /// The groups in which a write to the blocks `first..end` looks for free versions.
    fn new_versions(&mut self, onode: OnodeRef<'a>, mut first: u32, end: u32) {
        let meta = self.meta;
        let allocator = Allocator { meta, map: onode.map(), is_shared: onode.shared() };
        while first < end && allocator.uses_versions(first) {
            let until = end.min((first + 1).next_multiple_of(CHUNK));
            allocator.find_version(first..until, &mut |group| {
                self.laddrs(group * GROUP, 1);
                true
            });
            first = until;
        }
    }

    /// Blocks `first..end` are written or given up.
    fn blocks(&mut self, onode: OnodeRef<'a>, first: u32, end: u32) {
        let mut holes = end.saturating_sub(first);
        for run in onode.overlaps(first, end) {
            self.laddrs(run.laddr, run.blocks as u64);
            holes -= run.blocks;
        }
        // Else what is written has the addresses that are there.
        if holes > 0 || onode.shared() || self.addresses_change {
            self.new_blocks();
        }
    }

    /// The block is written in part: what it holds, or will hold by then, has to be at hand.
    fn partial(&mut self, o: &ObjectName, block: u32) {
        self.partial_of(o, block, self.copies.len());
    }
    /// As of the operation after the first `copies` copies.
    fn partial_of(&mut self, o: &ObjectName, block: u32, copies: usize) {
        for i in (0..copies).rev() {
            let c = &self.copies[i];
            if c.to == *o && block >= c.to_block && block - c.to_block < c.blocks {
                let (from, block) = (c.from.clone(), block - c.to_block + c.from_block);
                self.partial_of(&from, block, i);
            }
        }
        let Some(onode) = self.needs.note(self.meta.onode_ref(o)).flatten() else { return };
        let Some(laddr) = onode.laddr_of(block) else { return };
        let found = self.meta.stored_block(laddr);
        if let Some(Some(block)) = self.needs.note(found)
            && !(self.at_hand)(block)
        {
            self.needs.blocks.push(block);
        }
    }

    /// The edges of a byte range that do not lie at block bounds.
    fn edges(&mut self, o: &ObjectName, start: u64, end: u64) {
        if start >= end {
            return;
        }
        if !start.is_multiple_of(BLOCK) {
            self.partial(o, (start / BLOCK) as u32);
        }
        let last = (end / BLOCK) as u32;
        if !end.is_multiple_of(BLOCK)
            && (start.is_multiple_of(BLOCK) || last as u64 != start / BLOCK)
        {
            self.partial(o, last);
        }
    }

    fn removal(&mut self, onode: OnodeRef<'a>) {
        let blocks: u64 = onode.runs().map(|r| r.blocks as u64).sum();
        if blocks <= 64 * GROUP || self.runs_shrink {
            for run in onode.runs() {
                self.laddrs(run.laddr, run.blocks as u64);
            }
        }
        self.omap_removal(onode);
    }
    fn omap_removal(&mut self, onode: OnodeRef<'a>) {
        self.omap_reset = true;
        let least_keys = onode.omap_count().saturating_sub(self.removed_keys);
        if onode.omap_id() != 0 && least_keys <= REMOVE_KEYS_MAX.get() as u64 {
            let (first, last) = key::omap_range(onode.omap_id());
            self.omap_range(&first, &last);
        }
    }
    fn omap_range(&mut self, first: &[u8], last: &[u8]) -> RangeSize {
        let meta = self.meta;
        let found = meta.omap.touch_range(&meta.pager, first, last, usize::MAX);
        let size = self.needs.note(found).unwrap_or_default();
        if let Err(TreeError::Missing(MissingPage(missed))) = found {
            meta.omap.range_pages(&meta.pager, first, last, &mut |id, is_resident| {
                self.needs.pages.extend((!is_resident && id != missed).then_some(id));
                true
            });
        }
        // The first leaf and the last one; those between go.
        self.dirties(2);
        self.ranges.items += size.items;
        self.ranges.bytes += size.bytes;
        size
    }
    /// The id of the object's omap, which may be one that is not there yet.
    fn omap(&mut self, o: &ObjectName) -> Option<u64> {
        let id = self.object(o).map(|o| o.omap_id()).filter(|id| *id != 0);
        if self.omap_reset || id.is_none() {
            self.new_omap();
        }
        id
    }
    fn omap_set(&mut self, o: &ObjectName, pairs: &[(Bytes, Bytes)]) {
        let Some(id) = self.omap(o) else { return };
        for (key, _) in pairs {
            self.touched(self.meta.touch_omap(id, key));
        }
    }
    fn omap_remove(&mut self, o: &ObjectName, keys: &[Bytes]) {
        let Some(id) = self.omap(o) else { return };
        self.removed_keys += keys.len() as u64;
        for key in keys {
            if let Some(leaf) = self.needs.note(self.meta.touch_omap_remove(id, key)).flatten() {
                // A leaf of several blocks has no other key, so at most one block of it remains.
                self.dirties_leaf(leaf, 1);
            }
        }
    }
    fn omap_header(&mut self, o: &ObjectName) {
        if let Some(id) = self.omap(o) {
            self.touched(self.meta.touch_omap_header(id));
        }
    }
    fn omap_part(&mut self, o: &ObjectName, first: &[u8], last: &[u8]) {
        if let Some(id) = self.object(o).map(|o| o.omap_id()).filter(|id| *id != 0) {
            let (first, last) = (key::omap_key(id, first), key::omap_key(id, last));
            self.removed_keys += self.omap_range(&first, &last).items as u64;
            if let Some(takes) = &mut self.takes {
                takes.removed.push(first.to_vec()..last.to_vec());
            }
        }
    }
    fn omap_clear(&mut self, o: &ObjectName) {
        if let Some(onode) = self.object(o) {
            self.omap_removal(onode);
        }
    }

    /// All of an object's omap, which is going to be copied.
    fn whole_omap(&mut self, onode: OnodeRef<'a>) {
        if onode.omap_id() != 0 {
            let (first, last) = key::omap_range(onode.omap_id());
            let size = self.omap_range(&first, &last);
            self.new_omap();
            if let Some(takes) = &mut self.takes {
                takes.copied += size.bytes;
            }
        }
    }

    fn clone_blocks(&mut self, from: OnodeRef<'a>, first: u32, end: u32) {
        for run in from.overlaps(first, end) {
            self.laddrs(run.laddr, run.blocks as u64);
        }
    }

    pub fn op(&mut self, op: &TxnOp) {
        self.touch_op(op);
        self.runs_shrink |= match op {
            TxnOp::Truncate { .. } | TxnOp::Zero { .. } | TxnOp::CloneRange { .. } => true,
            TxnOp::Remove { .. } => false,
            _ => self.large_values_max > 0,
        };
        self.addresses_change |= !matches!(
            op,
            TxnOp::Write { .. }
                | TxnOp::Lose { .. }
                | TxnOp::SetXattr { .. }
                | TxnOp::RemoveXattr { .. }
                | TxnOp::OmapSet { .. }
                | TxnOp::OmapRemove { .. }
                | TxnOp::OmapRemoveRange { .. }
        );
    }
    fn touch_op(&mut self, op: &TxnOp) {
        // The object's own, and where a tree grows: the page that is split off and the one above.
        self.dirties(3);
        match op {
            TxnOp::CreateCollection { .. }
            | TxnOp::RemoveCollection { .. }
            | TxnOp::LoseValue { .. } => {}
            TxnOp::Touch { o } | TxnOp::SetXattr { o, .. } | TxnOp::RemoveXattr { o, .. } => {
                self.object(o);
            }
            TxnOp::Write { o, offset, data } => {
                let onode = self.object(o);
                let end = offset + data.len() as u64;
                // The last block keeps nothing beyond the object's end.
                let is_to_end = end >= self.size_max(onode) && !data.is_empty();
                self.range(
                    o,
                    onode,
                    *offset,
                    if is_to_end { end.next_multiple_of(BLOCK) } else { end },
                );
                self.grown_to = self.grown_to.max(end);
                if let Some(onode) = onode {
                    self.new_versions(onode, (offset / BLOCK) as u32, end.div_ceil(BLOCK) as u32);
                }
            }
            TxnOp::Zero { o, offset, len } | TxnOp::Lose { o, offset, len, .. } => {
                let onode = self.object(o);
                self.range(o, onode, *offset, offset + len);
                self.grown_to = self.grown_to.max(offset + len);
            }
            TxnOp::Truncate { o, size } => {
                let onode = self.object(o);
                if let Some(onode) = onode {
                    self.blocks(onode, (size / BLOCK) as u32, BLOCKS_MAX);
                }
                if !size.is_multiple_of(BLOCK) && *size < self.size_max(onode) {
                    self.partial(o, (size / BLOCK) as u32);
                }
                self.grown_to = self.grown_to.max(*size);
                self.new_blocks();
            }
            TxnOp::Remove { o } => {
                if let Some(onode) = self.object(o) {
                    self.removal(onode);
                    self.needs.note(self.meta.touch_onode_remove(o));
                }
            }
            TxnOp::OmapSet { o, pairs } => {
                self.omap_set(o, pairs);
            }
            TxnOp::OmapRemove { o, keys } => {
                self.omap_remove(o, keys);
            }
            TxnOp::OmapRemoveRange { o, first, last } => {
                self.omap_part(o, first, last);
            }
            TxnOp::OmapClear { o } => {
                self.omap_clear(o);
            }
            TxnOp::OmapSetHeader { o, .. } => {
                self.omap_header(o);
            }
            TxnOp::Clone { o, to } => self.whole_clone(o, to),
            TxnOp::CloneRange { o, to, from_offset, to_offset, len } => {
                self.range_clone(o, to, *from_offset, *to_offset, *len)
            }
        }
    }

    fn whole_clone(&mut self, o: &ObjectName, to: &ObjectName) {
        if let Some(to) = self.object(to) {
            self.removal(to);
        }
        if let Some(from) = self.object(o) {
            self.clone_blocks(from, 0, u32::MAX);
            self.whole_omap(from);
            let bytes = from.encoded_bytes() as u64;
            if let Some(takes) = self.takes.as_mut().filter(|_| bytes > SMALL_ONODE_BYTES) {
                // The copy may need a chain of segments, and the reserves for rewriting that.
                takes.copied += 3 * bytes;
            }
        }
        self.omap_reset = true;
        let (from, to) = (o.clone(), to.clone());
        let all = Copied { to, to_block: 0, from, from_block: 0, blocks: BLOCKS_MAX };
        self.copies.push(all);
        self.grown_to = u64::MAX;
    }

    fn range_clone(
        &mut self,
        o: &ObjectName,
        to: &ObjectName,
        from_offset: u64,
        to_offset: u64,
        len: u64,
    ) {
        self.grown_to = u64::MAX;
        let target = self.object(to);
        self.range(to, target, to_offset, to_offset + len);
        let (first, end) = (from_offset / BLOCK, (from_offset + len).div_ceil(BLOCK));
        if let Some(from) = self.object(o) {
            self.clone_blocks(from, first as u32, end as u32);
        }
        if copies_bytes(o, to, from_offset, to_offset, len) {
            (first..end).for_each(|block| self.partial(o, block as u32));
            return;
        }
        self.edges(o, from_offset, from_offset + len);
        self.copies.push(Copied {
            to: to.clone(),
            to_block: (to_offset / BLOCK) as u32,
            from: o.clone(),
            from_block: first as u32,
            blocks: (end - first) as u32,
        });
    }

    /// An upper bound on the size of an object after the earlier operations.
    fn size_max(&self, onode: Option<OnodeRef<'a>>) -> u64 {
        onode.map_or(0, |onode| onode.size()).max(self.grown_to)
    }

    fn range(&mut self, o: &ObjectName, onode: Option<OnodeRef<'a>>, start: u64, end: u64) {
        match onode {
            Some(onode) => self.blocks(onode, (start / BLOCK) as u32, end.div_ceil(BLOCK) as u32),
            None => self.new_blocks(),
        }
        self.edges(o, start, end);
    }

    /// A change of the journal, or one of the store's own.
    pub fn change(&mut self, change: &Change) {
        match change {
            Change::CreateCollection { .. } | Change::RemoveCollection { .. } => {}
            Change::Touch { o }
            | Change::SetXattr { o, .. }
            | Change::RemoveXattr { o, .. }
            | Change::SetLargeValue { o, .. } => {
                self.object(o);
            }
            Change::Write { o, runs, .. } => {
                let onode = self.object(o);
                for run in runs {
                    // What lies under other addresses is given up.
                    let end = run.block + run.blocks;
                    for had in onode.iter().flat_map(|onode| onode.overlaps(run.block, end)) {
                        if had.laddr != run.laddr + (had.block - run.block) as u64 {
                            self.laddrs(had.laddr, had.blocks as u64);
                        }
                    }
                    self.laddrs(run.laddr, run.blocks as u64);
                }
            }
            Change::Punch { o, block, blocks, .. } => {
                if let Some(onode) = self.object(o) {
                    self.blocks(onode, *block, block.saturating_add(*blocks));
                }
            }
            Change::SetSize { o, size } => {
                if let Some(onode) = self.object(o) {
                    self.blocks(onode, size.div_ceil(BLOCK) as u32, BLOCKS_MAX);
                }
            }
            Change::Remove { o } => {
                if let Some(onode) = self.object(o) {
                    self.removal(onode);
                }
            }
            Change::OmapSet { o, pairs } => {
                self.omap_set(o, pairs);
            }
            Change::OmapRemove { o, keys } => {
                self.omap_remove(o, keys);
            }
            Change::OmapRemoveRange { o, first, last } => {
                self.omap_part(o, first, last);
            }
            Change::OmapClear { o } => {
                self.omap_clear(o);
            }
            Change::OmapSetHeader { o, .. } => {
                self.omap_header(o);
            }
            Change::Clone { from, to } => {
                if let Some(to) = self.object(to) {
                    self.removal(to);
                }
                if let Some(from) = self.object(from) {
                    self.clone_blocks(from, 0, u32::MAX);
                }
            }
            Change::CloneRange { from, to, from_block, to_block, blocks, .. } => {
                if let Some(to) = self.object(to) {
                    self.blocks(to, *to_block, to_block + blocks);
                }
                if let Some(from) = self.object(from) {
                    self.clone_blocks(from, *from_block, from_block + blocks);
                }
            }
            Change::Move { moves, .. } => {
                for moved in moves {
                    self.laddrs(moved.laddr, 1);
                }
            }
            Change::Bundle { group, .. } => self.laddrs(group * GROUP, 1),
            Change::Collect { index, steps } => self.collect(*index as usize, *steps),
            Change::Release { .. } | Change::Acquire { .. } => {}
        }
    }

    /// The front of what is removed in the background.
    pub fn collect(&mut self, index: usize, steps: u32) {
        match self.meta.garbage.get(index) {
            None => {}
            Some(Garbage::Omap { id }) => {
                let (first, last) = key::omap_range(*id);
                let meta = self.meta;
                self.needs.note(meta.omap.touch_range(&meta.pager, &first, &last, steps as usize));
            }
            Some(Garbage::Laddrs { first, blocks }) => {
                self.laddrs(*first, (*blocks).min(steps as u64));
            }
        }
    }
}

const _: () = assert!((CHUNK as u64).is_multiple_of(GROUP));
const _: () = assert!(super::large::ALIGNMENT.is_multiple_of(CHUNK));
