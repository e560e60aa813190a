//! Applies a transaction: turns its operations into changes of the metadata, and appends those and the data to the journal.
//!
//! The transaction has been touched before, so every page and old block that it needs is in memory, and nothing here can
//! fail. If a block that is written in part cannot be read, the write still succeeds. The new block then gets a checksum
//! that its contents do not have, so readers keep getting an error for it.

use super::omap_work::OmapWork;
use crate::core::{Core, Staged, StoredBlock};
use crate::event::{ReadError, StoreEvent};
use crate::format::BLOCK;
use crate::meta::address::base_of;
use crate::meta::block_map::Run;
use crate::meta::change::{self, Change, WrittenRun};
use crate::meta::key;
use crate::meta::large::{ValueKey, ValueKind};
use crate::quarantine::LostBlock;
use crate::relocator::Relocator;
use crate::txn::{ObjectName, TxnOp, VALUE_BYTES_MAX, copies_bytes};
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use std::ops::Range;
use types::node::BLOCK_SIZE;

/// The most bytes of the change that describes a write. It has one run per chunk, or up to one per block if the object
/// shares blocks with others.
fn write_bytes_max(o: &ObjectName, blocks: u32, shared: bool) -> usize {
    let name = 64 + o.nspace.len() + o.key.len() + o.name.len();
    let runs = if shared { blocks } else { blocks / 1024 + 2 };
    name + 20 * runs as usize + 4 * blocks as usize
}

/// The `len` bytes to store for a lost value. None of their blocks matches its true checksum.
fn stored_value(len: usize, checksums: &[u32]) -> Bytes {
    let mut value = BytesMut::zeroed(len);
    for (block, &checksum) in value.chunks_mut(BLOCK_SIZE).zip(checksums) {
        let lost = LostBlock { checksum, candidate: Bytes::new() };
        block.copy_from_slice(&lost.stored_bytes(block.len()));
    }
    value.freeze()
}

/// A write goes to the journal in pieces of at most this many blocks.
const PIECE_BLOCKS: u32 = 512;
/// Omap pairs are journaled in changes of about this many bytes.
const OMAP_BYTES: usize = 48 << 10;

/// Memory that is reused from one transaction to the next.
#[derive(Default)]
pub(super) struct Scratch {
    crcs: Vec<u32>,
    runs: Vec<WrittenRun>,
    /// The true checksums of the lost blocks that are being written, by their block in the object.
    lost_checksums: BTreeMap<u32, u32>,
    /// Blocks that leave the data cache, and those that enter it. That waits, because later operations count on it.
    replaced: Vec<StoredBlock>,
    replacing: Vec<CachedWrite>,
}

struct CachedWrite {
    owner: u32,
    stored: StoredBlock,
    block: Bytes,
}

pub(super) struct Applier<'a> {
    pub core: &'a mut Core,
    pub relocator: &'a mut Relocator,
    pub scratch: &'a mut Scratch,
    /// The steps that are left for [`OmapWork`] in this turn; `None` if the transaction is applied at once.
    pub steps: Option<u64>,
}

impl Applier<'_> {
    /// Applies the operations of one transaction, or those that are left of it. `has_large_values` says that they may
    /// concern large values. If the steps run out, returns the rest of the current operation, and the later ones.
    pub fn apply(
        &mut self,
        ops: Vec<TxnOp>,
        has_large_values: bool,
        token: u64,
    ) -> Option<(OmapWork, Vec<TxnOp>)> {
        let mut ops = ops.into_iter();
        while let Some(mut op) = ops.next() {
            if has_large_values {
                self.apply_large_values(&mut op, ops.as_slice());
            }
            let watched = self.relocator.watch(self.core, &op);
            let work = self.apply_op(op);
            if let Some(watched) = watched {
                self.relocator.on_applied(self.core, watched);
            }
            if let Some(rest) = work.and_then(|work| self.advance(work)) {
                self.end_part();
                return Some((rest, ops.collect()));
            }
        }
        self.core.journal.put_token(token, &mut self.core.segments);
        self.end_part();
        None
    }

    /// Lets others look at the trees, and submits the records that are full.
    pub fn end_part(&mut self) {
        self.core.meta.close();
        self.core.submit_records();
        while let Some(stored) = self.scratch.replaced.pop() {
            self.core.data_cache.remove(stored);
        }
        while let Some(CachedWrite { owner, stored, block }) = self.scratch.replacing.pop() {
            self.core.cache_block(owner, stored, &block);
        }
    }

    /// Writes the large values that `op` sets and leaves empty ones in their place, and gives up the large values that
    /// it replaces or removes. `later` is the rest of its transaction.
    fn apply_large_values(&mut self, op: &mut TxnOp, later: &[TxnOp]) {
        let key = |kind, name: &Bytes| ValueKey { kind, name: name.clone() };
        let is_large = |value: &Bytes| value.len() > VALUE_BYTES_MAX;
        match op {
            TxnOp::SetXattr { o, name, value } => {
                let large = is_large(value).then_some(value);
                self.set_large_value(o, key(ValueKind::Xattr, name), large, later);
            }
            TxnOp::RemoveXattr { o, name } => {
                self.set_large_value(o, key(ValueKind::Xattr, name), None, later)
            }
            TxnOp::OmapSet { o, pairs } => {
                for (name, value) in pairs {
                    let large = is_large(value).then_some(value);
                    self.set_large_value(o, key(ValueKind::OmapValue, name), large, later);
                }
            }
            TxnOp::OmapSetHeader { o, header } => {
                let large = is_large(header).then_some(header);
                self.set_large_value(o, key(ValueKind::OmapHeader, &Bytes::new()), large, later);
            }
            TxnOp::OmapRemove { o, keys } => {
                for name in keys {
                    self.set_large_value(o, key(ValueKind::OmapValue, name), None, later);
                }
            }
            TxnOp::OmapRemoveRange { o, first, last } => self.remove_large_values(o, |key| {
                key.kind == ValueKind::OmapValue && *first <= key.name && key.name < *last
            }),
            TxnOp::OmapClear { o } => {
                self.remove_large_values(o, |key| key.kind != ValueKind::Xattr)
            }
            _ => {}
        }
    }

    fn remove_large_values(&mut self, o: &ObjectName, is_removed: impl Fn(&ValueKey) -> bool) {
        let Some(onode) = self.core.meta.opened(o) else { return };
        let keys: Vec<_> =
            onode.large_values.keys().filter(|key| is_removed(key)).cloned().collect();
        keys.into_iter().for_each(|key| self.set_large_value(o, key, None, &[]));
    }

    /// Takes `value` and writes it to free blocks of the object. `None` only gives up the old large value, if any.
    fn set_large_value(
        &mut self,
        o: &ObjectName,
        key: ValueKey,
        value: Option<&mut Bytes>,
        later: &[TxnOp],
    ) {
        let Some(mut value) = value.map(std::mem::take) else {
            if self.core.meta.opened(o).is_some_and(|onode| onode.large_values.contains(&key)) {
                self.core.change(Change::SetLargeValue { o: o.clone(), key, extent: None });
            }
            return;
        };
        self.core.counters.user_bytes += value.len() as u64;
        let extent = self.core.meta.ensured(o).large_values.find_space(value.len());
        let lost = later.iter().find_map(|op| match op {
            TxnOp::LoseValue { o: of, key: lost, checksums } if (of, lost) == (o, &key) => {
                Some(checksums)
            }
            _ => None,
        });
        if let Some(checksums) = lost {
            value = stored_value(value.len(), checksums);
            self.scratch.lost_checksums.extend(extent.blocks().zip(checksums.iter().copied()));
        }

        let mut tail = BytesMut::from(&value.split_off(value.len() / BLOCK_SIZE * BLOCK_SIZE)[..]);
        tail.resize(tail.len().next_multiple_of(BLOCK_SIZE), 0);
        let parts = [value, tail.freeze()].into_iter().filter(|part| !part.is_empty());
        let lost = lost.map(|_| extent.block);
        self.write_blocks(o, extent.block, extent.blocks().len(), parts, 0, lost.as_slice());
        self.scratch.lost_checksums.clear();
        self.core.change(Change::SetLargeValue { o: o.clone(), key, extent: Some(extent) });
    }

    /// Applies `op`, except for the work that it returns.
    fn apply_op(&mut self, op: TxnOp) -> Option<OmapWork> {
        match op {
            TxnOp::CreateCollection { pg, bits } => {
                self.core.change(Change::CreateCollection { pg, bits })
            }
            TxnOp::RemoveCollection { pg } => self.core.change(Change::RemoveCollection { pg }),
            TxnOp::Touch { o } => self.core.change(Change::Touch { o }),
            TxnOp::Write { o, offset, data } => self.write_through_cache(&o, offset, data),
            TxnOp::Lose { o, offset, len, known } => {
                let data = match &known {
                    Some(known) => known.stored_bytes(len as usize),
                    None => BytesMut::zeroed(len as usize).freeze(),
                };
                let block = (offset / BLOCK) as u32;
                self.scratch.lost_checksums.extend(known.map(|known| (block, known.checksum)));
                self.write(&o, offset, data, false);
                self.scratch.lost_checksums.clear();
            }
            // It has had its effect when the value was set.
            TxnOp::LoseValue { .. } => {}
            TxnOp::Zero { o, offset, len } => self.zero(&o, offset, len),
            TxnOp::Truncate { o, size } => self.truncate(&o, size),
            TxnOp::Remove { o } => self.remove(&o),
            TxnOp::SetXattr { o, name, value } => {
                self.core.meta.ensured(&o);
                self.core.meta.set_xattr(&name, &value);
                self.core.journal.put_change(&mut self.core.segments, |out, last| {
                    change::put_xattr(out, &o, last, &name, &value)
                });
            }
            TxnOp::RemoveXattr { o, name } => self.core.change(Change::RemoveXattr { o, name }),
            TxnOp::OmapSet { o, pairs } => self.omap_set(&o, pairs),
            TxnOp::OmapRemove { o, keys } => self.core.change(Change::OmapRemove { o, keys }),
            TxnOp::OmapRemoveRange { o, first, last } => {
                return Some(OmapWork::RemoveRange { o, first, last });
            }
            TxnOp::OmapClear { o } => self.core.change(Change::OmapClear { o }),
            TxnOp::OmapSetHeader { o, header } => {
                self.core.change(Change::OmapSetHeader { o, header })
            }
            TxnOp::Clone { o, to } => return self.clone_object(o, to),
            TxnOp::CloneRange { o, to, from_offset, to_offset, len } => {
                self.clone_range(&o, &to, from_offset, to_offset, len)
            }
        }
        None
    }

    fn remove(&mut self, o: &ObjectName) {
        let stored = self.core.meta.data_blocks;
        self.core.change(Change::Remove { o: o.clone() });
        self.relocator.on_remove(o, (stored - self.core.meta.data_blocks) as u32);
    }

    /// Where a block of the object is; `None` for a hole.
    fn locate(&mut self, o: &ObjectName, block: u32) -> Option<StoredBlock> {
        let laddr = self.core.meta.opened(o)?.laddr_of(block)?;
        self.core.meta.stored_block(laddr).expect("touched")
    }

    /// A block of the object that this transaction has written, unless it is lost.
    fn written(&mut self, o: &ObjectName, block: u32) -> Option<(StoredBlock, Bytes)> {
        let stored = self.locate(o, block).filter(|b| !self.core.incomplete.contains(&b.place))?;
        Some((stored, self.core.journal.fresh_block(stored.place)?))
    }

    /// Has the cached ones among these blocks dropped from the data cache. Returns whether there are any.
    fn uncache(&mut self, o: &ObjectName, blocks: Range<u32>) -> bool {
        if !self.core.data_cache.has_blocks_of(o.hash) {
            return false;
        }
        let before = self.scratch.replaced.len();
        for block in blocks {
            let old = self.locate(o, block);
            let cached = old.filter(|old| self.core.data_cache.get(*old).is_some());
            self.scratch.replaced.extend(cached);
        }
        self.scratch.replaced.len() > before
    }

    /// The contents of a block of the object, and whether they are intact; `None` for a hole.
    fn block_of(&mut self, o: &ObjectName, block: u32) -> Option<(Bytes, bool)> {
        let stored @ StoredBlock { place, .. } = self.locate(o, block)?;
        if let Some(fresh) = self.core.journal.fresh_block(place) {
            return Some((fresh, !self.core.incomplete.contains(&place)));
        }
        if let Some(cached) = self.core.data_cache.get(stored) {
            return Some((cached, true));
        }
        let Staged { block, error } =
            self.core.fetcher.staged.get(stored).expect("touched").clone();
        if let Some(error) = &error {
            self.core.events.push(match self.core.read_error(Some(o.clone()), error) {
                ReadError::Corrupt(corrupt) => StoreEvent::CorruptFound(corrupt),
                ReadError::Io { object, device_offset, error, .. } => {
                    StoreEvent::Unreadable { object, device_offset, error }
                }
                other => unreachable!("{other} of a block of data"),
            });
        }
        Some((block, error.is_none()))
    }

    /// Writes bytes, and caches their blocks if they replace cached ones.
    fn write_through_cache(&mut self, o: &ObjectName, offset: u64, data: Bytes) {
        let blocks = (offset / BLOCK) as u32..(offset + data.len() as u64).div_ceil(BLOCK) as u32;
        let was_cached = self.uncache(o, blocks.clone());
        self.write(o, offset, data, true);
        if was_cached {
            for index in blocks {
                if let Some((stored, block)) = self.written(o, index) {
                    self.scratch.replacing.push(CachedWrite { owner: o.hash, stored, block });
                }
            }
        }
    }

    /// Writes bytes at any offset. Without `is_intact` their blocks are marked as lost.
    fn write(&mut self, o: &ObjectName, offset: u64, data: Bytes, is_intact: bool) {
        let end = offset + data.len() as u64;
        let first = (offset / BLOCK) as u32;
        let mut parts = Vec::new();
        let mut at = offset;
        let mut lost = Vec::new();
        if !is_intact {
            lost.extend(first..end.div_ceil(BLOCK) as u32);
        }
        if offset.is_multiple_of(BLOCK) && end.is_multiple_of(BLOCK) {
            let blocks = data.len() / BLOCK_SIZE;
            return self.write_blocks(o, first, blocks, std::iter::once(data), end, &lost);
        }
        let size = self.core.meta.opened(o).map_or(0, |onode| onode.size);
        let mut edges = Vec::new();
        while at < end {
            let inside = (at % BLOCK) as usize;
            let from = (at - offset) as usize;
            let whole = (end - at) / BLOCK;
            if inside == 0 && whole > 0 {
                let len = whole as usize * BLOCK_SIZE;
                parts.push(data.slice(from..from + len));
                at += len as u64;
                continue;
            }
            let len = (BLOCK_SIZE - inside).min((end - at) as usize);
            let mut block = BytesMut::zeroed(BLOCK_SIZE);
            let index = (at / BLOCK) as u32;
            // The rest of a block beyond the object's end is zeros, so its old contents do not matter.
            let is_all = inside == 0 && end >= size;
            if !is_all && let Some((old, is_intact)) = self.block_of(o, index) {
                block.copy_from_slice(&old);
                if !is_intact {
                    lost.push(index);
                }
            }
            block[inside..inside + len].copy_from_slice(&data[from..from + len]);
            parts.push(block.freeze());
            // A small object that is written whole is seldom continued.
            edges.extend((offset > 0 || !is_all).then_some(index));
            at += len as u64;
        }
        let blocks = parts.iter().map(Bytes::len).sum::<usize>() / BLOCK_SIZE;
        self.write_blocks(o, first, blocks, parts.into_iter(), end, &lost);
        for edge in edges {
            if let Some((stored, block)) = self.written(o, edge) {
                self.core.fetcher.staged.insert(stored, Staged { block, error: None });
            }
        }
    }

    /// Writes `blocks` whole blocks from `first` on, and marks those in `lost`. The object grows to at least `end` bytes.
    fn write_blocks(
        &mut self,
        o: &ObjectName,
        first: u32,
        blocks: usize,
        mut parts: impl Iterator<Item = Bytes>,
        end: u64,
        lost: &[u32],
    ) {
        let onode = self.core.meta.ensured(o);
        let (shared, size) = (onode.shared, onode.size);
        let mut left = blocks as u32;
        let stored = self.core.meta.data_blocks;
        if left == 0 {
            self.core.meta.grow(end);
            self.core.journal.put_change(&mut self.core.segments, |out, last| {
                change::put_write(out, o, last, end, &[], &[]);
            });
        }
        let mut part = Bytes::new();
        let mut block = first;
        let mut crcs = std::mem::take(&mut self.scratch.crcs);
        let mut runs = std::mem::take(&mut self.scratch.runs);
        while left > 0 {
            let wanted = left.min(PIECE_BLOCKS);
            let delta_bytes = write_bytes_max(o, wanted, shared);
            let mut chosen = self.core.meta.addresses_for(block, wanted);
            let (place, count) = self.reserve(chosen, wanted, delta_bytes);
            let record = self.core.journal.newest();
            crcs.clear();
            runs.clear();
            let mut taken = 0;
            while taken < count {
                if part.is_empty() {
                    part = parts.next().expect("as many parts as blocks");
                }
                let len = part.len().min((count - taken) as usize * BLOCK_SIZE);
                taken += (len / BLOCK_SIZE) as u32;
                self.core.journal.put_data(part.split_to(len), &mut crcs);
            }
            if !lost.is_empty() || !self.core.incomplete.is_empty() {
                self.mark_lost((block, place), &mut crcs, lost);
            }
            let mut at = 0;
            while at < count {
                if at > 0 {
                    chosen = self.core.meta.addresses_for(block + at, count - at);
                }
                let (laddr, blocks) = (chosen.laddr, chosen.blocks.min(count - at));
                let run = WrittenRun { block: block + at, blocks, laddr, place: place + at };
                let own = &crcs[at as usize..(at + blocks) as usize];

                self.core.meta.put_run(&run, own, &mut self.core.segments);
                runs.push(run);
                at += blocks;
            }
            block += count;
            left -= count;
            let end = end.min(block as u64 * BLOCK);
            self.core.meta.grow(end);
            self.core.journal.put_change(&mut self.core.segments, |out, last| {
                change::put_write(out, o, last, end, &runs, &crcs);
            });
            assert_eq!(record, self.core.journal.newest(), "a write left the record of its data");
        }
        (self.scratch.crcs, self.scratch.runs) = (crcs, runs);
        let kept = if shared { self.core.meta.data_blocks.saturating_sub(stored) } else { 0 };
        self.relocator.on_write(self.core, o, first..block, size, kept as u32);
    }

    /// Returns the place and the number of the next blocks that are written: up to `blocks`, of which the first get the
    /// addresses of `run`. They go to a hole or to the journal, and their record has space for a change of `delta_bytes`.
    fn reserve(&mut self, run: Run, blocks: u32, delta_bytes: usize) -> (u32, u32) {
        let core = &mut *self.core;
        // A label names one run of logical addresses.
        if let Some(hole) = self.relocator.take_hole(core, run.blocks) {
            let base = base_of(run.laddr);
            return core.journal.reserve_hole(hole, base, delta_bytes, &mut core.segments);
        }
        core.journal.reserve(blocks, delta_bytes, &mut core.segments)
    }

    /// Replaces the checksums of the lost ones among the blocks from `block` on, which are written from `place` on.
    fn mark_lost(&mut self, (block, place): (u32, u32), crcs: &mut [u32], lost: &[u32]) {
        for (at, crc) in (0..).zip(crcs) {
            let known = self.scratch.lost_checksums.get(&(block + at)).copied();
            if known.is_some() || lost.contains(&(block + at)) {
                *crc = known.filter(|known| known != crc).unwrap_or(!*crc);
                self.core.incomplete.insert(place + at);
            } else {
                self.core.incomplete.remove(&(place + at));
            }
        }
    }

    /// Zeroes a range within one block, unless that block is a hole.
    fn zero_part(&mut self, o: &ObjectName, start: u64, end: u64) {
        if start == end {
            return;
        }
        let block = (start / BLOCK) as u32;
        let Some((old, is_intact)) = self.block_of(o, block) else { return };
        let mut new = BytesMut::from(&old[..]);
        let from = (start % BLOCK) as usize;
        new[from..from + (end - start) as usize].fill(0);
        let lost = if is_intact { &[][..] } else { &[block] };
        self.write_blocks(o, block, 1, std::iter::once(new.freeze()), 0, lost);
    }

    fn zero(&mut self, o: &ObjectName, offset: u64, len: u64) {
        self.core.meta.ensured(o);
        let end = offset + len;
        let (first, last) = (offset.next_multiple_of(BLOCK), end / BLOCK * BLOCK);
        if first > last {
            // Within one block.
            self.zero_part(o, offset, end);
        } else {
            if offset < first {
                self.zero_part(o, offset, first);
            }
            if last < end {
                self.zero_part(o, last, end);
            }
        }
        let (block, blocks) = if first < last {
            ((first / BLOCK) as u32, ((last - first) / BLOCK) as u32)
        } else {
            (0, 0)
        };
        self.core.change(Change::Punch { o: o.clone(), block, blocks, end });
    }

    fn truncate(&mut self, o: &ObjectName, size: u64) {
        let old = self.core.meta.ensured(o).size;
        if size < old && !size.is_multiple_of(BLOCK) {
            self.zero_part(o, size, size.next_multiple_of(BLOCK));
        }
        self.core.change(Change::SetSize { o: o.clone(), size });
    }

    pub fn omap_set(&mut self, o: &ObjectName, pairs: Vec<(Bytes, Bytes)>) {
        self.core.meta.omap_set(o, &pairs);
        let mut rest = &pairs[..];
        loop {
            let mut bytes = 0;
            let count = rest
                .iter()
                .take_while(|(key, value)| {
                    let fits = bytes < OMAP_BYTES;
                    bytes += key.len() + value.len() + 8;
                    fits
                })
                .count();
            let (now, later) = rest.split_at(count);
            self.core.journal.put_change(&mut self.core.segments, |out, last| {
                change::put_omap_set(out, o, last, now)
            });
            rest = later;
            if rest.is_empty() {
                return;
            }
        }
    }

    /// Clones all but the omap, whose copy it returns.
    fn clone_object(&mut self, from: ObjectName, to: ObjectName) -> Option<OmapWork> {
        let source = self.core.meta.opened(&from).filter(|_| from != to)?.omap_id;
        self.core.change(Change::Clone { from, to: to.clone() });
        (source != 0).then(|| OmapWork::Copy {
            source,
            next: key::omap_range(source).0.to_vec(),
            to,
        })
    }

    fn clone_range(
        &mut self,
        from: &ObjectName,
        to: &ObjectName,
        from_offset: u64,
        to_offset: u64,
        len: u64,
    ) {
        if self.core.meta.opened(from).is_none() || len == 0 {
            return;
        }
        let (end, to_end) = (from_offset + len, to_offset + len);
        let (first, last) = (from_offset.next_multiple_of(BLOCK), end / BLOCK * BLOCK);
        if copies_bytes(from, to, from_offset, to_offset, len) {
            return self.copy_range(from, to, from_offset, to_offset, len);
        }
        self.copy_range(from, to, from_offset, to_offset, first - from_offset);
        let last_to = to_offset + (last - from_offset);
        self.copy_range(from, to, last, last_to, end - last);
        self.core.change(Change::CloneRange {
            from: from.clone(),
            to: to.clone(),
            from_block: (first / BLOCK) as u32,
            to_block: ((to_offset + (first - from_offset)) / BLOCK) as u32,
            blocks: ((last - first) / BLOCK) as u32,
            end: to_end,
        });
    }

    /// Copies a range whose blocks cannot be shared.
    fn copy_range(
        &mut self,
        from: &ObjectName,
        to: &ObjectName,
        from_offset: u64,
        to_offset: u64,
        len: u64,
    ) {
        if len == 0 {
            return;
        }
        let mut bytes = BytesMut::zeroed(len as usize);
        let (mut holes, mut all_intact) = (true, true);
        let (mut at, end) = (from_offset, from_offset + len);
        while at < end {
            let inside = (at % BLOCK) as usize;
            let count = (BLOCK_SIZE - inside).min((end - at) as usize);
            if let Some((data, is_intact)) = self.block_of(from, (at / BLOCK) as u32) {
                all_intact &= is_intact;
                let to = (at - from_offset) as usize;
                bytes[to..to + count].copy_from_slice(&data[inside..inside + count]);
                holes = false;
            }
            at += count as u64;
        }
        if holes {
            self.zero(to, to_offset, len);
        } else {
            self.write(to, to_offset, bytes.freeze(), all_intact);
        }
    }
}
