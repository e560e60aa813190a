//! The receiver, which stores the objects that other OSDs push to this one.
//!
//! A chunk for which there is no free space is refused: it is not acknowledged, and the sender repeats it on its timer. It
//! must not wait in the store's queue, because the removals that would free space would be queued behind it.
//!
//! A chunk that has only changes needs the complete old contents of its object. If those were removed to free space, or
//! a push of the whole object has begun, the receiver requests the whole object.

use super::old_blocks::OldBlocks;
use super::reservations::{Held, Reservations, SENDERS};
use super::unreadable::BLOCK;
use super::{old_blocks, pushes_max, sharing};
use crate::context::{
    Action, ChunkId, Context, OldBlockRead, OnDurable, PgContext, Queue, REMOVALS_MAX, ReadResult,
    ReadTarget, ScrubAction, Work,
};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::ops::{own_xattrs, sparse_write, txn_op};
use crate::pg::{Dirt, Effect as PgEffect, Input as PgInput, MetaChange, Pg, Token};
use crate::scrub::{RepairState, records};
use crate::space::{Transfer, added_bytes};
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk};
use seastore::{Miss, ObjectName, Transaction, TxnOp, VALUE_BYTES_MAX};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::bound::Bound;
use types::{Decode, HObject, PgId, SnapId};

/// A longer lost range is invalid, because a sender reports single blocks.
const LOST_BYTES_MAX: u64 = 1 << 20;

/// The store shares data with a clone, and copies the omap. So an object with a larger omap gets a rollback clone only if it
/// would otherwise lose its contents.
const ROLLBACK_OMAP_BYTES_MAX: u64 = 1 << 20;

/// The most missing objects that one search for old contents looks up.
const SEARCHED_MAX: Bound = Bound { name: "osd.searched_missing_objects", value: 1024, least: 1 };

/// An object that this OSD is receiving.
#[derive(Debug)]
struct Receiving {
    next: u32,
    /// Chunks before this one are durable; others are not acknowledged.
    stored: u32,
    /// It has begun with what the first chunk offered.
    begun: bool,
    /// The newest chunk has no write that is missing from this copy's log.
    is_in_step: bool,
    /// The last chunk is durable.
    is_complete: bool,
    /// Its version will show that it is complete, so it need not be remembered.
    is_trusted: bool,
}

/// Whether one transfer of an object began after another.
fn is_later(transfer: u32, than: u32) -> bool {
    (1..0x8000).contains(&(transfer.wrapping_sub(than) & 0xffff))
}

/// The objects in flight to one shard.
#[derive(Debug, Default)]
pub struct Receiver {
    receiving: BTreeMap<(PgId, HObject), Receiving>,
    reservations: Reservations,
    old_blocks: OldBlocks,
    /// The missing object after which each PG's search for old contents continues.
    searched: BTreeMap<PgId, HObject>,
}

impl Receiver {
    /// Stores a chunk, if it is the one that is expected next and there is space for it.
    pub fn on_chunk(
        &mut self,
        cx: &mut PgContext<'_>,
        id: ChunkId,
        mut chunk: Chunk,
        repair: RepairState,
    ) {
        let (key, from, seq) = ((id.pg, id.object.clone()), id.from, id.seq);
        let since = cx.pg.since();
        let is_repair = repair.source.is_some() && !repair.is_verified;
        if chunk.first && is_repair && !is_as_ours(cx, &key.1, &chunk) {
            return;
        }
        let expected = cx.pg.source() == Some(from)
            || (!cx.pg.is_primary() && cx.pg.mapping().primary == Some(from))
            || repair.source == Some(from);
        let is_patch = is_repair && !cx.pg.replaced().contains(&key.1);
        if !expected || !is_patch && !may_replace(cx.pg, &key.1) || is_late(cx.pg, &key.1, &chunk) {
            return;
        }
        let known = self.receiving.get(&key).map(|r| r.next);
        let stored = self.receiving.get(&key).map_or(0, |r| r.stored);
        match known {
            // Another transfer begins. Their numbers wrap around.
            _ if chunk.first && known.is_none_or(|next| is_later(seq >> 16, next >> 16)) => {}
            Some(next) if next == seq => {}
            Some(next) if next >> 16 == seq >> 16 && seq < next => {
                if seq >= stored {
                    return;
                }
                let begun = self.receiving.get(&key).is_some_and(|r| r.begun);
                return self.acknowledge_chunk(cx, id, begun, chunk.last);
            }
            // The object is complete and forgotten, and the acknowledgement was lost.
            None if chunk.last && cx.pg.is_recovery_target() && cx.pg.local.may_have(&key.1) => {
                return self.acknowledge_chunk(cx, id, false, true);
            }
            _ => return,
        }
        if !is_repair && let Some(snap) = self.old_blocks.search(&id, &chunk) {
            return self.read_old_block(cx, OldBlockRead { id, chunk, since, snap }, repair);
        }
        let mut lost_block = self.old_blocks.lost_block(&id, &chunk);
        let has_candidate = lost_block.as_ref().is_some_and(|block| !block.candidate.is_empty());
        if let Some(block) =
            lost_block.take_if(|_| has_candidate && !is_repair && cx.settings.trusts_checksums)
        {
            chunk.data = block.candidate;
            chunk.lost.clear();
        }
        let (now, view) = (cx.now.mono, cx.view);
        if !chunk.lost.is_empty() && cx.update(|pg, fx| pg.on_source_damage(now, view, fx)) {
            return;
        }
        let is_trusted = match chunk.first {
            true => info_of(&chunk).is_none_or(|info| is_trusted(cx.pg, info)),
            false => self.receiving.get(&key).is_some_and(|r| r.is_trusted),
        };
        let may_have = cx.pg.local.may_have(&key.1) && !cx.pg.replaced().contains(&key.1);
        if chunk.first && is_trusted && may_have {
            match has_same(cx, &key.1, &chunk) {
                Ok(true) => {
                    cx.send(from, Body::Have { object: id.object, seq });
                    return cx.input(PgInput::Received { object: key.1 });
                }
                Ok(false) => {}
                Err(miss) => return await_metadata(cx, &miss, id, chunk),
            }
        }
        let o: ObjectName = Rc::new(key.1.clone());
        // An object under repair may be damaged in any way, and an erasure-coded one arrives without its holes.
        let keeps_holes = cx.pg.mapping().is_erasure_coded();
        let is_plain = !repair.is_active() && !cx.pg.is_replica() && !keeps_holes;
        let look = || {
            let in_place = match is_plain && chunk.first && cx.store.space().fits(chunk.size) {
                true => old_blocks::begin_in_place(cx.store, &o, &chunk)?,
                false => None,
            };
            Ok((
                becomes(cx, &o, &chunk)?,
                // What is wrong with an object under repair may be wrong with its clones too.
                if repair.is_active() || in_place.is_some() {
                    in_place
                } else {
                    sharing::begin_with(cx.store, &o, &chunk, |clone, info| {
                        self.is_usable(cx, clone, info)
                    })?
                },
                xattrs_gone(cx, &o, &chunk)?,
            ))
        };
        let (becomes, beginning, xattrs_gone) = match look() {
            Ok(looked) => looked,
            Err(miss) => return await_metadata(cx, &miss, id, chunk),
        };
        let Some(becomes) = becomes else { return cx.note_chunk_refused(&key.1, true) };
        let last = chunk.last;
        let pulled = (cx.pg.source() == Some(from)).then(|| chunk.clone());
        let mut ops = Vec::new();
        let is_begun = match chunk.first {
            true => {
                let is_taken = beginning.is_some() || chunk.kept_holes().is_some();
                is_taken && chunk.beginning.is_some() || chunk.keys_follow
            }
            false => self.receiving.get(&key).is_some_and(|r| r.begun),
        };
        if let Some(beginning) = beginning {
            cx.pg.begin_replacing(key.1.clone());
            ops = beginning;
        } else if is_patch {
            // Only data blocks are damaged, and what the other one cannot read may be intact here. The store keeps large
            // omap values in such blocks too, and any xattr that does not fit in the onode.
            chunk.xattrs.retain(|(name, value)| own_xattrs::check(&o, name, value).is_ok());
            chunk.omap.retain(|(_, value)| value.len() > VALUE_BYTES_MAX);
            if chunk.omap_header.len() <= VALUE_BYTES_MAX {
                chunk.omap_header.clear();
            }
            if !std::mem::take(&mut chunk.lost).is_empty() {
                cx.defer_scrub(ScrubAction::PullIncomplete(Box::new(key.1.clone())));
            }
            ops.push(TxnOp::Touch { o: o.clone() });
        } else if chunk.first && chunk.keep {
            if cx.pg.replaced().contains(&key.1) || cx.store.exists(&key.1) == Ok(false) {
                let body = Body::Pull { object: key.1, base: None };
                return cx.send(from, body);
            }
            for (offset, len) in chunk.kept_holes().unwrap_or_default().iter().copied() {
                ops.push(TxnOp::Zero { o: o.clone(), offset, len });
            }
            ops.push(TxnOp::Truncate { o: o.clone(), size: chunk.size });
        } else if chunk.first {
            cx.pg.begin_replacing(key.1.clone());
            ops.push(TxnOp::Remove { o: o.clone() });
            if !chunk.absent {
                ops.push(TxnOp::Touch { o: o.clone() });
                if chunk.size > 0 {
                    ops.push(TxnOp::Truncate { o: o.clone(), size: chunk.size });
                }
            }
        }
        ops.extend(xattrs_gone.into_iter().map(|name| TxnOp::RemoveXattr { o: o.clone(), name }));
        for (first, last) in chunk.omap_gone {
            ops.push(TxnOp::OmapRemoveRange { o: o.clone(), first, last });
        }
        for (name, value) in chunk.xattrs {
            ops.push(TxnOp::SetXattr { o: o.clone(), name, value });
        }
        if !chunk.omap_header.is_empty() || chunk.keys_follow {
            ops.push(TxnOp::OmapSetHeader { o: o.clone(), header: chunk.omap_header });
        }
        if !chunk.omap.is_empty() {
            ops.push(TxnOp::OmapSet { o: o.clone(), pairs: chunk.omap });
        }
        for (offset, len) in chunk.lost {
            if len > LOST_BYTES_MAX {
                return;
            }
            if has_candidate {
                cx.alarm(format!(
                    "pg {}: {o} has lost its block at {offset}; an older copy is quarantined here",
                    key.0
                ));
            }
            ops.push(TxnOp::Lose { o: o.clone(), offset, len, known: lost_block.take() });
            records::note_lost_block(cx);
        }
        // The encoded ranges of an erasure-coded object are holes, and arrive as zeros.

        let mut write = |offset, data: Bytes| match keeps_holes {
            true => ops.extend(sparse_write(offset, &data).map(|change| txn_op(change, o.clone()))),
            false => ops.push(TxnOp::Write { o: o.clone(), offset, data }),
        };
        if chunk.parts.is_empty() && !chunk.data.is_empty() {
            write(chunk.offset, chunk.data);
        } else {
            let mut data = chunk.data;
            for (offset, len) in chunk.parts {
                if len > data.len() as u64 {
                    // The chunk is invalid. The object stays incomplete without it.
                    return;
                }
                write(offset, data.split_to(len as usize));
            }
        }
        let txn = Transaction::from(ops);
        if !self.admit_chunk(cx, &key.1, &txn, last) {
            return;
        }
        if let Some(chunk) = pulled {
            cx.pg.note_chunk(&key.1, &chunk);
        }
        if chunk.first {
            let is_target = cx.pg.is_recovery_target();
            cx.update(|pg, fx| pg.local.on_first_chunk(&key.1, becomes, is_target, fx));
        }
        let is_in_step = chunk.as_of == cx.pg.log().head().version;
        if !is_in_step {
            cx.pg.local.on_out_of_step(&key.1);
        }
        let begun = if seq & 0xffff == 0 { cx.pg.local.begin_object(&key.1) } else { None };
        let ended = if last { cx.pg.local.end_change(&key.1) } else { None };
        let mut ops = txn.ops;
        cx.index_received(&key.1, seq & 0xffff == 0, &mut ops);
        ops.extend(
            begun.into_iter().chain(ended).map(|change| change.into_op(cx.pg.meta().clone())),
        );
        cx.pg.inventory.forget();
        let stored = if seq & 0xffff == 0 { seq } else { stored };
        let receiving = Receiving {
            next: seq + 1,
            stored,
            begun: is_begun,
            is_in_step,
            is_complete: false,
            is_trusted,
        };
        self.receiving.insert(key, receiving);
        cx.store.submit(ops.into(), OnDurable::ChunkStored { chunk: id, since, last });
    }

    /// Reads the block that a chunk names as lost. The chunk is sent again if that cannot be done now.
    fn read_old_block(&mut self, cx: &mut PgContext<'_>, read: OldBlockRead, repair: RepairState) {
        if !cx.store.is_current() {
            return;
        }
        let object = HObject { snap: read.snap, ..read.id.object.clone() };
        let target = ReadTarget::OldBlock(Box::new(read.clone()));
        if let Some(result) = cx.store.read(&object, read.chunk.offset, BLOCK, target, cx.out) {
            self.on_old_block(cx, read, result, repair);
        }
    }

    /// Continues with a chunk that names a lost block, after a read of the old block.
    pub fn on_old_block(
        &mut self,
        cx: &mut PgContext<'_>,
        read: OldBlockRead,
        result: ReadResult,
        repair: RepairState,
    ) {
        // Even if the block is found here, the sender needs a repair.
        records::note_lost_block(cx);
        let is_in_place = self.old_blocks.on_read(&read, result, cx.settings.trusts_checksums);
        let OldBlockRead { id, mut chunk, .. } = read;
        if is_in_place {
            // The chunk changes nothing, so it cannot undo the writes that have arrived during the read.
            chunk.lost.clear();
            chunk.as_of = chunk.as_of.max(cx.pg.log().head().version);
        }
        self.on_metadata(cx, id, chunk, repair);
    }

    /// Resumes a push whose metadata is in memory. If writes have overtaken it, the object is requested again.
    pub fn on_metadata(
        &mut self,
        cx: &mut PgContext<'_>,
        id: ChunkId,
        chunk: Chunk,
        repair: RepairState,
    ) {
        if chunk.as_of < cx.pg.log().head().version {
            let body = Body::Pull { object: id.object, base: None };
            return cx.send(id.from, body);
        }
        self.on_chunk(cx, id, chunk, repair);
    }

    /// Acknowledges a chunk that has become durable in the interval in which it arrived.
    pub fn on_chunk_stored(&mut self, cx: &mut PgContext<'_>, chunk: ChunkId, is_last: bool) {
        let (key, from) = ((chunk.pg, chunk.object.clone()), chunk.from);
        let mut begun = false;
        let current = self.receiving.get_mut(&key).filter(|r| r.next == chunk.seq + 1);
        // A transfer that was given up completes nothing, because its successor may have emptied the object again.
        let is_complete = is_last && current.is_some();
        if let Some(r) = current {
            (r.stored, r.is_complete, begun) = (r.next, is_last, r.begun);
            if is_last {
                cx.update(|pg, fx| pg.local.on_last_chunk(&key.1, fx));
            }
        }
        self.acknowledge_chunk(cx, chunk, begun, is_last);
        let object = Box::new(key.1.clone());
        cx.defer_scrub(ScrubAction::ChunkStored { object, from, is_last: is_complete });
        if !is_complete {
            return;
        }
        cx.pg.end_replacing(&key.1);
        // A backfill may bring millions of objects, so those that are complete and trusted are forgotten. A first chunk
        // that comes late is then either older than the log, or finds the object as it describes it.
        if cx.pg.is_recovery_target()
            && cx.pg.local.may_have(&key.1)
            && self
                .receiving
                .get(&key)
                .is_some_and(|r| r.is_complete && r.is_in_step && r.is_trusted)
        {
            self.receiving.remove(&key);
        }
        cx.defer(Action::PgInput(key.0, Box::new(PgInput::Received { object: key.1 })));
    }

    /// Acknowledges a durable chunk: at once if clients wait for its object, and otherwise when that has a reservation.
    fn acknowledge_chunk(
        &mut self,
        cx: &mut PgContext<'_>,
        chunk: ChunkId,
        begun: bool,
        is_last: bool,
    ) {
        let ack = Held { chunk, begun, margin: cx.pg.margin() };
        if !is_background(cx.pg) {
            return send_ack(cx, ack);
        }
        if let Some(ack) = self.reservations.pass(cx.now.mono, ack, is_last) {
            send_ack(cx, ack);
        }
        cx.defer(Action::Resume(Queue::Reservations));
    }

    pub fn grant_reservations(&mut self, cx: &mut Context<'_>) {
        while let Some(ack) = self.reservations.next(cx.now.mono, SENDERS * pushes_max(cx)) {
            cx.with_pg(ack.chunk.pg, |cx| send_ack(cx, ack));
        }
    }

    /// Whether a chunk of `object` may be stored. One that may not is sent again. Meanwhile the old contents of objects
    /// that are to be replaced are removed, if enough others have them: their new contents may need that space, or the objects may be deleted.
    fn admit_chunk(
        &mut self,
        cx: &mut PgContext<'_>,
        object: &HObject,
        txn: &Transaction,
        is_last: bool,
    ) -> bool {
        let (added, space) = (added_bytes(txn), cx.store.space());
        if added == 0 && !is_last {
            return true;
        }
        let transfer = match is_background(cx.pg) {
            true if cx.pg.is_incomplete() => Transfer::Backfill,
            true => Transfer::Recovery,
            false => Transfer::Urgent,
        };
        let refuses = added > 0 && !space.takes(transfer, added);
        cx.note_chunk_refused(object, refuses);
        if refuses && !keeps_old_contents(cx.pg) {
            self.free_old(cx, None);
        }
        !refuses
    }

    /// Removes the old contents of some objects. The search continues where the last one ended, or after `after`.
    pub fn free_old(&mut self, cx: &mut PgContext<'_>, after: Option<HObject>) {
        if !cx.store.is_current() {
            return;
        }
        let meta = cx.pg.local.give_up_old();
        let had_clones = meta.iter().any(|change| matches!(change, MetaChange::RemoveObject(_)));
        if !meta.is_empty() {
            cx.try_perform(PgEffect::meta(meta, Token::Nothing), None);
        }
        // The removal of rollback clones may free enough space.
        if had_clones {
            return;
        }
        let (id, mut old, mut missed) = (cx.pg.id(), Vec::new(), None);
        let after = after.max(self.searched.remove(&id));
        let (mut last, mut is_at_end) = (after.as_ref(), true);
        for (count, o) in cx.pg.local.dirty_after(after.as_ref()).enumerate() {
            if SEARCHED_MAX.is_reached_by(count) || REMOVALS_MAX.is_reached_by(old.len()) {
                is_at_end = false;
                break;
            }
            if !self.receiving.contains_key(&(id, o.clone())) {
                match cx.store.exists(o) {
                    Ok(exists) => old.extend(exists.then(|| o.clone())),
                    Err(miss) => {
                        (missed, is_at_end) = (Some((miss, o.clone())), false);
                        break;
                    }
                }
            }
            last = Some(o);
        }
        self.searched.extend(last.filter(|_| !is_at_end).map(|last| (id, last.clone())));
        // The objects that were found before a miss already free some space.
        if old.is_empty()
            && let Some((miss, at)) = missed
        {
            let work = Work::FreeOld { pg: id, since: cx.pg.since(), after, at };
            return cx.store.wait_task(&miss, work.into(), cx.out);
        }
        if !old.is_empty() {
            old.iter().for_each(|object| cx.pg.begin_replacing(object.clone()));
            cx.pg.inventory.forget();
            cx.store.submit_all(old.into_iter().map(|o| TxnOp::Remove { o: Rc::new(o) }));
        }
    }

    /// The store has dropped a chunk, which is as if it had not arrived.
    pub fn on_chunk_dropped(&mut self, cx: &mut PgContext<'_>, chunk: ChunkId) {
        let ChunkId { pg, object, seq, .. } = chunk;
        // A chunk may never fit, and then the PG has to serve without this OSD.
        cx.note_chunk_refused(&object, true);
        let key = (pg, object);
        if let Some(r) = self.receiving.get_mut(&key).filter(|r| r.next == seq + 1) {
            r.next = seq;
            if r.next & 0xffff == 0 {
                self.receiving.remove(&key);
            }
        }
    }

    /// Whether another object may be made from this one. A clone has to be as its info says. A head may be outdated.
    fn is_usable(&self, cx: &PgContext<'_>, object: &HObject, info: &[u8]) -> bool {
        if object.snap == SnapId::HEAD {
            return !cx.pg.replaced().contains(object);
        }
        let received = self
            .receiving
            .get(&(cx.pg.id(), object.clone()))
            .map(|receiving| receiving.is_complete);
        !cx.pg.replaced().contains(object)
            && received.unwrap_or_else(|| !cx.pg.local.is_dirty(object) && is_trusted(cx.pg, info))
    }

    /// Forgets how far an object has been received. Each sender numbers its transfers itself.
    pub fn cancel(&mut self, pg: PgId, object: HObject) {
        self.receiving.remove(&(pg, object));
    }

    pub fn end_interval(&mut self, id: PgId) {
        self.receiving.retain(|(pg, _), _| *pg != id);
        self.old_blocks.end_interval(id);
        self.searched.remove(&id);
        self.reservations.forget(id);
    }

    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.receiving.is_empty()
    }
}

/// Whether this copy has recorded that `object` may be incomplete.
fn may_replace(pg: &Pg, object: &HObject) -> bool {
    match pg.is_replica() || pg.is_active() {
        true => pg.local.is_dirty(object),
        false => pg.is_being_copied(),
    }
}

/// Whether later writes have overtaken a chunk, because its session was lost or its repair has timed out.
fn is_late(pg: &Pg, object: &HObject, chunk: &Chunk) -> bool {
    let log = pg.log();
    if pg.is_replica() && chunk.as_of > 0 {
        let is_written = log.after(chunk.as_of).any(|entry| entry.object() == *object);
        return is_written || chunk.as_of < log.tail().version;
    }
    pg.is_recovery_target() && chunk.as_of < log.head().version
}

/// Whether the PG serves all requests without what this copy receives.
fn is_background(pg: &Pg) -> bool {
    pg.is_recovery_target() && pg.mapping().shortfall() == 0
}

/// Whether an object that is being replaced may have acknowledged writes that fewer than `min_size` other copies have. Its
/// old contents then have to stay until the new ones are complete.
fn keeps_old_contents(pg: &Pg) -> bool {
    let is_repair = pg.is_replica() || pg.is_active();
    pg.mapping().announced && !is_background(pg) && !pg.is_incomplete() && !is_repair
}

fn await_metadata(cx: &mut PgContext<'_>, miss: &Miss, id: ChunkId, chunk: Chunk) {
    cx.store.wait_task(miss, Work::Chunk(Box::new((id, chunk, cx.pg.since()))).into(), cx.out);
}

fn send_ack(cx: &mut PgContext<'_>, Held { chunk, begun, .. }: Held) {
    let ChunkId { from, object, seq, .. } = chunk;
    cx.send(from, Body::PushAck { object, seq, begun });
}

/// Xattrs that are here and that the sender has removed.
fn xattrs_gone(cx: &PgContext<'_>, object: &HObject, chunk: &Chunk) -> Result<Vec<Bytes>, Miss> {
    let mut names = Vec::new();
    if chunk.keys_follow {
        cx.store.xattr_lengths(object, &mut |name, _| names.push(Bytes::copy_from_slice(name)))?;
        names.retain(|name| chunk.xattrs.iter().all(|(kept, _)| kept != name));
    }
    Ok(names)
}

/// What becomes of the old contents of `object` when this chunk is stored. `None`: they have to be kept, and there is no
/// space for that.
fn becomes(cx: &PgContext<'_>, object: &HObject, chunk: &Chunk) -> Result<Option<Dirt>, Miss> {
    let tears = !chunk.last && chunk.kept_holes().is_none();
    let unspared = if tears { Dirt::Torn } else { Dirt::Lacking };
    let is_needed = tears && chunk.first && keeps_old_contents(cx.pg);
    let spared = match cx.pg.local.dirt(object) {
        Some(Dirt::Untouched) => Dirt::Spared,
        Some(Dirt::Lacking) if is_needed => Dirt::Replacing,
        _ => return Ok(Some(unspared)),
    };
    let Some(stat) = cx.store.stat(object)? else {
        return Ok(Some(if spared == Dirt::Spared { Dirt::Added } else { unspared }));
    };
    let (mut bytes, mut keys) = (0, 0);
    cx.store.omap_scan_lengths(object, None, b"", &mut |key, len| {
        (bytes, keys) = (bytes + (key.len() + len) as u64, keys + 1);
        bytes <= ROLLBACK_OMAP_BYTES_MAX
    })?;
    let (omap, space) = (bytes * stat.omap_count as u64 / keys.max(1), cx.store.space());
    if is_needed {
        return Ok(space.takes(Transfer::Urgent, 2 * omap).then_some(spared));
    }
    let fits = omap <= ROLLBACK_OMAP_BYTES_MAX && space.fits(chunk.size.saturating_add(2 * omap));
    Ok(Some(if fits { spared } else { unspared }))
}

/// The object's info in a first chunk.
fn info_of(chunk: &Chunk) -> Option<&[u8]> {
    chunk.xattrs.iter().find(|(name, _)| name == INFO_XATTR).map(|(_, info)| &info[..])
}

/// Whether a local object with this info has the contents that go with it.
fn is_trusted(pg: &Pg, info: &[u8]) -> bool {
    ObjectInfo::from_slice(info).is_ok_and(|info| pg.local.trusts(info.version))
}

/// Whether the object is here as the sender has it: its info names the change that made it so.
fn has_same(cx: &PgContext<'_>, object: &HObject, chunk: &Chunk) -> Result<bool, Miss> {
    let ours = cx.store.xattr(object, INFO_XATTR)?;
    Ok(ours.is_some() && ours == info_of(chunk))
}

/// Whether another replica's copy, of which this is the first chunk, is of the version that is here. If it is
/// not, or if there is none, the replicas disagree: then what is here stays.
fn is_as_ours(cx: &PgContext<'_>, object: &HObject, chunk: &Chunk) -> bool {
    match cx.store.xattr(object, INFO_XATTR) {
        // The replica has acknowledged every write of the object, so its version stands in for one that cannot be decoded.
        Ok(Some(ours)) if ObjectInfo::from_slice(ours).is_err() => {
            info_of(chunk).is_some_and(|info| info == ours || ObjectInfo::from_slice(info).is_ok())
        }
        Ok(Some(ours)) => info_of(chunk) == Some(ours),
        _ => !chunk.absent,
    }
}
