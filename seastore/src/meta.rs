//! What a checkpoint holds: three trees and a few counters, and how one change alters them.
//!
//! Nothing here can fail or miss: what a change needs was touched before it is applied (`touch`). The
//! same functions serve transactions and replay, so that a replayed store is the store that was.

pub(crate) mod address;
mod allocator;
pub(crate) mod block_map;
mod bundles;
pub(crate) mod change;
pub(crate) mod group;
mod handle;
pub(crate) mod key;
pub(crate) mod large;
mod lba;
pub(crate) mod onode;
pub(crate) mod stored_block;
pub(crate) mod touch;
mod xattrs;

pub(crate) use bundles::Holding;
pub(crate) use handle::number_of;
pub(crate) use lba::{group_of, has_old_groups, is_group};

use crate::compression::Accounts;
use crate::format::BLOCK;
use crate::meta::address::{base_of, version_of};
use crate::meta::allocator::{Allocator, has_addresses};
use crate::meta::block_map::Run;
use crate::meta::change::{Change, WrittenRun};
use crate::meta::large::{ValueExtent, ValueKey};
use crate::meta::onode::{BLOCKS_MAX, Onode, OnodeRef};
use crate::root::Garbage;
use crate::segments::Segments;
use crate::tree::page::PageKind;
use crate::tree::pager::Pager;
use crate::tree::pages::PageId;
use crate::tree::spot::{Handle, Item, Spots};
use crate::tree::{Tree, TreeError};
use crate::txn::ObjectName;
use bytes::Bytes;
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use types::PgId;
use types::bound::Bound;

/// Blocks of a group.
pub(crate) const GROUP: u64 = 64;
/// Blocks for which an object gets logical addresses at a time (4 MiB).
pub(crate) const CHUNK: u32 = 1024;
/// Removing more blocks of one object than this is left to the background.
const REMOVE_BLOCKS_MAX: Bound =
    Bound { name: "seastore.removed_blocks", value: 64 * GROUP as usize, least: 2 };
/// Removing more keys of one omap than this is left to the background.
pub(crate) const REMOVE_KEYS_MAX: Bound =
    Bound { name: "seastore.removed_keys", value: 256, least: 2 };

/// The object that changes are being applied to. [`Meta::onode`] has its contents.
struct Current {
    name: ObjectName,
    /// Where the tree holds it. No onode moves while there is a current object.
    stored: Option<Handle>,
    dirty: bool,
}

pub(crate) struct Meta {
    pub pager: Pager,
    pub onodes: Tree,
    pub lba: Tree,
    pub omap: Tree,
    pub next_laddr: u64,
    pub next_omap: u64,
    pub objects: u64,
    /// The places of live data: plain blocks and carriers. A shared one counts once.
    pub data_blocks: u64,
    pub compressed: Accounts,
    pub collections: BTreeMap<PgId, u8>,
    /// What is removed in the background, oldest first.
    pub garbage: VecDeque<Garbage>,
    /// Objects looked up and items set, moved or given up one by one, since the newest durable
    /// checkpoint; see [`Meta::replay_steps`].
    pub steps: u64,
    /// Whether overwritten blocks keep their homes, which the store's format must allow.
    pub keeps_homes: bool,
    /// Whether the store's format allows addresses to have versions.
    pub has_versions: bool,
    current: Option<Current>,
    /// The current object, decoded. The next one reuses its memory.
    onode: Onode,
    scratch: Vec<u8>,
    /// Where keys are put together.
    key: Cell<Vec<u8>>,
    onode_spots: Spots,
    /// By group.
    lba_spots: Spots,
    /// By omap.
    omap_spots: Spots,
}

/// Other steps of a replay that take as long as reading a page and giving it memory.
const PAGE_STEPS: u64 = 12;

const RESIDENT: &str = "changes come after a walk that touched what they need";

impl Meta {
    pub fn new(pager: Pager) -> Self {
        Self {
            pager,
            onodes: Tree::empty(PageKind::Onode),
            lba: Tree::empty(PageKind::Lba),
            omap: Tree::empty(PageKind::Omap),
            next_laddr: 0,
            next_omap: 1,
            objects: 0,
            data_blocks: 0,
            compressed: Accounts::default(),
            collections: BTreeMap::new(),
            garbage: VecDeque::new(),
            steps: 0,
            keeps_homes: false,
            has_versions: false,
            current: None,
            onode: Onode::default(),
            scratch: Vec::new(),
            key: Cell::default(),
            onode_spots: Spots::default(),
            lba_spots: Spots::default(),
            omap_spots: Spots::default(),
        }
    }

    pub fn tree(&self, kind: PageKind) -> Tree {
        match kind {
            PageKind::Onode => self.onodes,
            PageKind::Lba => self.lba,
            PageKind::Omap => self.omap,
            PageKind::Log => Tree::empty(kind),
        }
    }

    /// Drops the leaves that have become empty while no neighbour was in memory. Call it between
    /// transactions, and before pages are evicted.
    #[inline]
    pub fn drop_empty_leaves(&mut self) {
        while let Some((kind, key)) = self.pager.take_empty_leaf() {
            let tree = match kind {
                PageKind::Onode => &mut self.onodes,
                PageKind::Lba => &mut self.lba,
                PageKind::Omap => &mut self.omap,
                PageKind::Log => unreachable!("the log is no tree"),
            };
            tree.drop_empty_leaf(&mut self.pager, &key);
        }
    }

    /// Sizes the tables of spots for the objects and blocks that are stored, within `bytes_max` of memory each.
    pub fn fit_spots(&mut self, bytes_max: usize) {
        self.onode_spots.fit(self.objects, bytes_max);
        self.lba_spots.fit((self.data_blocks + self.compressed.saved_blocks()) / GROUP, bytes_max);
    }

    /// What a replay from the newest durable checkpoint on would take, in steps of about the same
    /// time, a microsecond or a little more.
    pub fn replay_steps(&self) -> u64 {
        self.steps + PAGE_STEPS * self.pager.changed()
    }

    /// The leaf that holds a key of an omap or will.
    pub fn touch_omap(&self, id: u64, key: &[u8]) -> Result<Option<PageId>, TreeError> {
        let mut whole = self.key.take();
        whole.clear();
        key::omap_key_into(id, key, &mut whole);
        let found = self.omap.touch(&self.pager, self.omap_spots.of(id), &whole);
        self.key.set(whole);
        Ok(found?.map(|(leaf, _)| leaf))
    }
    /// The same, for the header.
    pub fn touch_omap_header(&self, id: u64) -> Result<Option<PageId>, TreeError> {
        let (spot, key) = (self.omap_spots.of(id), key::omap_header_key(id));
        Ok(self.omap.touch(&self.pager, spot, &key)?.map(|(leaf, _)| leaf))
    }
    /// The same, for a key that will be removed.
    pub fn touch_omap_remove(&self, id: u64, key: &[u8]) -> Result<Option<PageId>, TreeError> {
        let (spot, key) = (self.omap_spots.of(id), key::omap_key(id, key));
        self.omap.touch_remove(&self.pager, spot, &key)
    }

    // -- the current object ---------------------------------------------------------------------

    /// Makes `o` the current object. Whether it exists.
    fn open(&mut self, o: &ObjectName) -> bool {
        if self.current.as_ref().is_some_and(|c| c.name == *o) {
            return true;
        }
        self.close();
        self.steps += 1;
        let Some(Item { handle, value }) = self.touched_onode(&self.pager, o) else { return false };
        self.onode.load(OnodeRef::stored(value));
        self.current = Some(Current { name: o.clone(), stored: Some(handle), dirty: false });
        true
    }

    /// Makes `o` the current object, new and empty if it was missing.
    fn ensure(&mut self, o: &ObjectName) {
        if self.open(o) {
            return;
        }
        self.onode = Onode::default();
        self.current = Some(Current { name: o.clone(), stored: None, dirty: true });
        self.objects += 1;
    }

    /// Writes the current object back. Called after every transaction, before anything looks.
    pub fn close(&mut self) {
        let Some(current) = self.current.take() else { return };
        if current.dirty {
            let mut value = std::mem::take(&mut self.scratch);
            value.clear();
            self.onode.encode_into(&mut value);
            self.put_onode(&current.name, current.stored, &value);
            self.scratch = value;
        }
    }

    fn now(&self) -> &Onode {
        assert!(self.current.is_some(), "no object is open");
        &self.onode
    }
    fn changing(&mut self) -> &mut Onode {
        self.current.as_mut().expect("an object is open").dirty = true;
        &mut self.onode
    }

    /// The current object, created if it was missing, for the write path to look at.
    pub fn ensured(&mut self, o: &ObjectName) -> &Onode {
        self.ensure(o);
        self.now()
    }
    pub fn opened(&mut self, o: &ObjectName) -> Option<&Onode> {
        self.open(o).then(|| self.now())
    }

    // -- data of the current object -------------------------------------------------------------

    /// Blocks of the current object lie at `run.place` now, under `run.laddr`. If that is where
    /// they were, the old ones die; else the object gives up its share of what it had.
    pub fn put_run(&mut self, run: &WrittenRun, crcs: &[u32], segments: &mut Segments) {
        self.set_blocks(run.laddr, run.place, crcs, segments);
        let (new, map) = (run.run(), self.now().map.view());
        let (had, left) = map.piece_at(new.block);
        if had == Some(new.laddr) && left >= new.blocks {
            return;
        }
        let is_other = |had: &Run| Some(*had) != new.cut(had.block, had.end());
        let given_up: Vec<Run> = map.overlaps(new.block, new.end()).filter(is_other).collect();
        let is_small_version = version_of(new.laddr) != 0 && u64::from(new.blocks) < GROUP;
        self.drop_blocks(&given_up, self.keeps_homes && is_small_version, segments);
        self.attach(new);
    }

    /// Gives the object logical addresses; a whole window where it has none in the chunk yet.
    fn attach(&mut self, mut run: Run) {
        let mut end = base_of(run.laddr) + u64::from(run.blocks);
        if version_of(run.laddr) != 0 {
            end = end.next_multiple_of(CHUNK.into());
        } else if let Some(laddr) = run.window()
            && !has_addresses(self.now().map.view(), run.block)
        {
            run = Run { block: run.block / CHUNK * CHUNK, blocks: CHUNK, laddr };
            end = laddr + u64::from(CHUNK);
        }
        self.next_laddr = self.next_laddr.max(end);
        self.changing().map.set(run);
    }

    /// The logical addresses for a write to the current object, for the first of `blocks` blocks from `block` on.
    pub fn addresses_for(&self, block: u32, blocks: u32) -> Run {
        let onode = self.now();
        Allocator { meta: self, map: onode.map.view(), is_shared: onode.shared }
            .choose(block, blocks)
    }

    pub fn grow(&mut self, end: u64) {
        if self.now().size < end {
            self.changing().size = end;
        }
    }

    /// Makes a hole. An object that never shared keeps the addresses for what is written there
    /// later; another one must not, since they may still be another object's.
    fn punch(&mut self, block: u32, blocks: u32, segments: &mut Segments) {
        let end = block.saturating_add(blocks);
        let runs: Vec<Run> = self.now().overlaps(block, end).collect();
        self.drop_blocks(&runs, false, segments);
        if self.now().shared {
            self.changing().map.remove(block..end);
        }
    }

    fn set_size(&mut self, size: u64, segments: &mut Segments) {
        let old = self.now().size;
        if size < old {
            let first = size.div_ceil(BLOCK) as u32;
            self.punch(first, BLOCKS_MAX - first, segments);
        }
        if size != old {
            self.changing().size = size;
        }
    }

    fn remove(&mut self, o: &ObjectName, segments: &mut Segments) {
        if !self.open(o) {
            return;
        }
        let current = self.current.take().expect("opened");
        self.drop_omap(self.onode.omap_id, self.onode.omap_count);
        let runs = self.onode.runs();
        if REMOVE_BLOCKS_MAX.is_exceeded_by(runs.iter().map(|run| run.blocks as usize).sum()) {
            self.garbage.extend(runs.into_iter().map(garbage_of));
        } else {
            self.drop_blocks(&runs, false, segments);
        }
        self.objects -= 1;
        if current.stored.is_some() {
            self.remove_onode(o);
        }
    }

    fn clone_object(&mut self, from: &ObjectName, to: &ObjectName, segments: &mut Segments) {
        if from == to || !self.open(from) {
            return;
        }
        self.remove(to, segments);
        self.open(from);
        let source = self.changing();
        source.shared = true;
        let mut copy = source.clone();
        (copy.omap_id, copy.omap_count, copy.omap_header_bytes) = (0, 0, 0);
        self.share_blocks(&copy.runs());
        self.ensure(to);
        *self.changing() = copy;
    }

    fn clone_range(
        &mut self,
        from: &ObjectName,
        to: &ObjectName,
        from_block: u32,
        to_block: u32,
        blocks: u32,
        segments: &mut Segments,
    ) {
        if !self.open(from) {
            return;
        }
        let source = self.changing();
        source.shared = true;
        let runs: Vec<Run> = source.overlaps(from_block, from_block + blocks).collect();
        self.ensure(to);
        self.changing().shared = true;
        self.share_blocks(&runs);
        self.punch(to_block, blocks, segments);
        for run in &runs {
            self.changing().map.set(Run { block: run.block - from_block + to_block, ..*run });
        }
    }

    /// Gives the first block of `run` in `o` the checksum `crc`, if it is at that place. Objects that share it keep the
    /// old checksum, so that they do not show what was written for `o`.
    pub fn replace_checksum(
        &mut self,
        o: &ObjectName,
        run: &WrittenRun,
        crc: u32,
        segments: &mut Segments,
    ) {
        let laddr = self.opened(o).and_then(|onode| onode.laddr_of(run.block));
        let Some(laddr) = laddr.filter(|laddr| base_of(*laddr) == run.laddr) else { return };
        match self.block(laddr).expect(RESIDENT).filter(|(place, ..)| *place == run.place) {
            Some((place, _, 1)) => self.update_block(laddr, place, crc),
            Some(_) => {
                let laddr = self.addresses_for(run.block, 1).laddr;
                if self.touch_group(base_of(laddr) / GROUP).is_ok() {
                    self.put_run(&WrittenRun { laddr, ..*run }, &[crc], segments);
                }
            }
            None => {}
        }
    }

    // -- omap of the current object -------------------------------------------------------------

    fn omap_id(&mut self) -> u64 {
        if self.now().omap_id == 0 {
            let id = self.next_omap;
            self.next_omap += 1;
            self.changing().omap_id = id;
        }
        self.now().omap_id
    }

    /// Sets pairs in the omap of `o`, which is created if it is missing.
    ///
    /// A PG's log grows by this with every write. So an object that has an omap does not become
    /// the current one: only its count of keys changes, where it is stored.
    pub fn omap_set(&mut self, o: &ObjectName, pairs: &[(Bytes, Bytes)]) {
        // One object has several names, but one hash.
        let may_be_current = self.current.as_ref().is_some_and(|c| c.name.hash == o.hash);
        if !may_be_current
            && let Some(Item { handle, value }) = self.touched_onode(&self.pager, o)
            && let id @ 1.. = OnodeRef::stored(value).omap_id()
        {
            self.steps += 1;
            if let added @ 1.. = self.insert_pairs(id, pairs) {
                onode::add_omap_keys(handle.value_mut(&mut self.pager), added);
            }
            return;
        }
        self.ensure(o);
        if !pairs.is_empty() {
            let id = self.omap_id();
            if let added @ 1.. = self.insert_pairs(id, pairs) {
                self.changing().omap_count += added;
            }
        }
    }
    /// Returns how many of the keys are new. Only the tree of omaps changes.
    fn insert_pairs(&mut self, id: u64, pairs: &[(Bytes, Bytes)]) -> u64 {
        let (spot, whole, mut added) = (self.omap_spots.of(id), self.key.get_mut(), 0);
        for (key, value) in pairs {
            whole.clear();
            key::omap_key_into(id, key, whole);
            added += u64::from(!self.omap.insert(&mut self.pager, spot, whole, value));
        }
        self.steps += pairs.len() as u64;
        added
    }
    pub fn omap_remove(&mut self, key: &[u8]) {
        self.steps += 1;
        let id = self.now().omap_id;
        let spot = self.omap_spots.of(id);
        if id != 0 && self.omap.remove(&mut self.pager, spot, &key::omap_key(id, key)) {
            self.changing().omap_count -= 1;
        }
    }
    pub fn omap_remove_range(&mut self, first: &[u8], last: &[u8]) {
        let id = self.now().omap_id;
        if id == 0 || first >= last {
            return;
        }
        let (first, last) = (key::omap_key(id, first), key::omap_key(id, last));
        let gone = self.omap.remove_range(&mut self.pager, &first, &last, usize::MAX);
        if gone > 0 {
            self.changing().omap_count -= gone as u64;
        }
    }
    pub fn omap_clear(&mut self) {
        let onode = self.now();
        let (id, count) = (onode.omap_id, onode.omap_count);
        if id != 0 {
            self.drop_omap(id, count);
            let onode = self.changing();
            (onode.omap_id, onode.omap_count, onode.omap_header_bytes) = (0, 0, 0);
        }
    }
    pub fn omap_set_header(&mut self, header: &[u8]) {
        if header.is_empty() && self.now().omap_header_bytes == 0 {
            return;
        }
        let id = self.omap_id();
        let (spot, key) = (self.omap_spots.of(id), key::omap_header_key(id));
        if header.is_empty() {
            self.omap.remove(&mut self.pager, spot, &key);
        } else {
            self.omap.insert(&mut self.pager, spot, &key, header);
        }
        self.changing().omap_header_bytes = header.len() as u32;
    }
    fn drop_omap(&mut self, id: u64, count: u64) {
        if id == 0 {
            return;
        }
        if REMOVE_KEYS_MAX.is_exceeded_by(count as usize) {
            self.garbage.push_back(Garbage::Omap { id });
            return;
        }
        let (first, last) = key::omap_range(id);
        self.omap.remove_range(&mut self.pager, &first, &last, usize::MAX);
    }

    /// Sets or removes an entry in the current object's table of large values. The blocks of the old value are removed
    /// in the background, so this needs no page but the onode's.
    fn set_large_value(&mut self, key: &ValueKey, extent: Option<ValueExtent>) {
        self.steps += 1;
        let onode = self.changing();
        let Some(old) = onode.large_values.set(key, extent) else { return };
        let runs: Vec<Run> = onode.overlaps(old.block, old.blocks().end).collect();
        onode.map.remove(old.block..old.aligned_end());
        self.garbage.extend(runs.into_iter().map(garbage_of));
    }

    /// Removes a part of what is left to the background.
    fn collect(&mut self, index: usize, steps: u32, segments: &mut Segments) {
        let Some(entry) = self.garbage.get(index).cloned() else { return };
        match entry {
            Garbage::Omap { id } => {
                let (first, last) = key::omap_range(id);
                let steps = steps as usize;
                if self.omap.remove_range(&mut self.pager, &first, &last, steps) < steps {
                    self.garbage.remove(index);
                }
            }
            Garbage::Laddrs { first, blocks } => {
                let now = blocks.min(steps as u64);
                let run = Run { block: 0, blocks: now as u32, laddr: first };
                self.drop_blocks(&[run], false, segments);
                self.garbage.remove(index);
                if now < blocks {
                    let rest = Garbage::Laddrs { first: first + now, blocks: blocks - now };
                    self.garbage.insert(index, rest);
                }
            }
        }
    }

    // -- changes --------------------------------------------------------------------------------

    /// Applies one change. What it needs is resident.
    pub fn apply(&mut self, change: &Change, segments: &mut Segments) {
        match change {
            Change::CreateCollection { pg, bits } => {
                self.collections.insert(*pg, *bits);
            }
            Change::RemoveCollection { pg } => {
                self.collections.remove(pg);
            }
            Change::Touch { o } => self.ensure(o),
            Change::Write { o, end, runs, crcs } => {
                self.ensure(o);
                let mut crcs = &crcs[..];
                for run in runs {
                    let (own, rest) = crcs.split_at(run.blocks as usize);
                    self.put_run(run, own, segments);
                    crcs = rest;
                }
                self.grow(*end);
            }
            Change::Punch { o, block, blocks, end } => {
                self.ensure(o);
                self.punch(*block, *blocks, segments);
                self.grow(*end);
            }
            Change::SetSize { o, size } => {
                self.ensure(o);
                self.set_size(*size, segments);
            }
            Change::Remove { o } => self.remove(o, segments),
            Change::SetXattr { o, name, value } => {
                self.ensure(o);
                self.set_xattr(name, value);
            }
            Change::RemoveXattr { o, name } => {
                if self.open(o) {
                    self.remove_xattr(name);
                }
            }
            Change::OmapSet { o, pairs } => self.omap_set(o, pairs),
            Change::OmapRemove { o, keys } => {
                if self.open(o) {
                    keys.iter().for_each(|key| self.omap_remove(key));
                }
            }
            Change::OmapRemoveRange { o, first, last } => {
                if self.open(o) {
                    self.omap_remove_range(first, last);
                }
            }
            Change::OmapClear { o } => {
                if self.open(o) {
                    self.omap_clear();
                }
            }
            Change::OmapSetHeader { o, header } => {
                self.ensure(o);
                self.omap_set_header(header);
            }
            Change::SetLargeValue { o, key, extent } => {
                self.ensure(o);
                self.set_large_value(key, *extent);
            }
            Change::Clone { from, to } => self.clone_object(from, to, segments),
            Change::CloneRange { from, to, from_block, to_block, blocks, end } => {
                self.clone_range(from, to, *from_block, *to_block, *blocks, segments);
                self.ensure(to);
                self.grow(*end);
            }
            Change::Move { to, moves } => self.move_blocks(*to, moves, segments),
            Change::Bundle { group, bundle, blocks } => {
                self.put_bundle(*group, bundle, blocks, segments)
            }
            Change::Collect { index, steps } => self.collect(*index as usize, *steps, segments),
            Change::Release { starts } => segments.record_owned(starts, false),
            Change::Acquire { starts } => segments.record_owned(starts, true),
        }
    }
    pub fn set_xattr(&mut self, name: &[u8], value: &[u8]) {
        self.changing().xattrs.set(name, value);
    }
    pub fn remove_xattr(&mut self, name: &[u8]) {
        self.changing().xattrs.remove(name);
    }

    /// Value of one omap key, or with `None` the header.
    pub fn omap_value(&self, id: u64, key: Option<&[u8]>) -> Result<Option<&[u8]>, TreeError> {
        let key = match key {
            Some(key) => key::omap_key(id, key),
            None => key::omap_header_key(id).to_vec(),
        };
        self.omap.get(&self.pager, self.omap_spots.of(id), &key)
    }
}

/// Whether a value of the onode tree is one.
pub(crate) fn is_onode(value: &[u8]) -> bool {
    OnodeRef::new(value).is_ok()
}

fn garbage_of(run: Run) -> Garbage {
    Garbage::Laddrs { first: run.laddr, blocks: run.blocks.into() }
}
