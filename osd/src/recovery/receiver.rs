//! Objects on their way here from another member.
//!
//! A chunk for which there is no room is refused: it is not acknowledged, and the sender says it
//! again on its timer. It must not wait in line, for what would make room comes after it: removals,
//! and the start of PGs whose strays go then.
//!
//! A chunk that leaves old contents as they are needs them whole. They are not if they made room, or if a copy of
//! the whole object has begun: then that is asked for.

use super::reservations::{Held, Reservations, SENDERS};
use super::unreadable::BLOCK;
use super::{old_blocks, pushes_max, sharing};
use crate::context::{Action, ChunkId, Context, OnDurable, REMOVALS_MAX, ReadTarget, Work};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::ops::{sparse_write, txn_op};
use crate::pg::{Dirt, Effect as PgEffect, Input as PgInput, MetaChange, Pg, Token};
use crate::scrub::RepairState;
use crate::space::{Transfer, added_bytes};
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk};
use seastore::{Miss, ObjectName, ReadData, ReadError, Transaction, TxnOp, VALUE_BYTES_MAX};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::{Decode, Epoch, HObject, PgId};

/// More is nonsense: a sender says it of single blocks.
const LOST_BYTES_MAX: u64 = 1 << 20;

/// An object with a larger omap gets no spare: the store shares data with a clone, and copies the omap.
const SPARE_OMAP_BYTES_MAX: u64 = 1 << 20;

/// An object that this OSD is receiving.
#[derive(Debug)]
struct Receiving {
    next: u32,
    /// Chunks before this one are durable; others are not acknowledged.
    stored: u32,
    /// It has begun with what the first chunk offered.
    begun: bool,
    /// The newest chunk has no write that this copy's log lacks.
    is_in_step: bool,
    /// The last chunk is durable.
    is_whole: bool,
    /// Its version will show that it is whole, so it need not be remembered.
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
    /// Blocks that senders have lost and that differ here, by their object and offset.
    differing: BTreeSet<(PgId, HObject, u64)>,
}

impl Receiver {
    /// Stores a chunk, if it is the one that is expected next and there is space for it.
    pub fn on_chunk(
        &mut self,
        cx: &mut Context<'_>,
        id: ChunkId,
        mut chunk: Chunk,
        repair: RepairState,
    ) {
        let ChunkId { pg: id, from, object, seq } = id;
        let key = (id, object);
        let is_repair = repair.source.is_some() && !repair.is_verified;
        if chunk.first && is_repair && !is_as_ours(cx, &key.1, &chunk) {
            return;
        }
        let Some(slot) = cx.pgs.get_mut(&id) else { return };
        let expected = slot.pg.source() == Some(from)
            || (!slot.pg.is_primary() && slot.pg.mapping().primary == Some(from))
            || repair.source == Some(from);
        let is_patch = is_repair && !slot.replaced.contains(&key.1);
        // What was written since has overtaken it: the primary has yet to hear that a session was lost.
        let late = slot.pg.is_recovery_target() && chunk.as_of < slot.pg.log().head().version;
        if !expected || !is_patch && !slot.pg.is_being_copied() || late {
            return;
        }
        let known = self.receiving.get(&key).map(|r| r.next);
        let stored = self.receiving.get(&key).map_or(0, |r| r.stored);
        match known {
            // Another transfer begins; their numbers go round.
            _ if chunk.first && known.is_none_or(|next| is_later(seq >> 16, next >> 16)) => {}
            Some(next) if next == seq => {}
            Some(next) if next >> 16 == seq >> 16 && seq < next => {
                if seq >= stored {
                    return;
                }
                let begun = self.receiving.get(&key).is_some_and(|r| r.begun);
                let chunk_id = ChunkId { pg: id, from, object: key.1, seq };
                return self.acknowledge_chunk(cx, chunk_id, begun, chunk.last);
            }
            // The object is whole and forgotten, and the answer was lost.
            None if chunk.last
                && slot.pg.is_recovery_target()
                && slot.pg.local.may_have(&key.1) =>
            {
                return self.acknowledge_chunk(
                    cx,
                    ChunkId { pg: id, from, object: key.1, seq },
                    false,
                    true,
                );
            }
            _ => return,
        }
        if chunk.lost_checksum.is_some()
            && !is_repair
            && !self.differing.contains(&(id, key.1.clone(), chunk.offset))
        {
            let since = slot.pg.since();
            let id = ChunkId { pg: id, from, object: key.1, seq };
            return self.read_old_block(cx, (id, chunk, since), repair);
        }
        let mut fx = Vec::new();
        if !chunk.lost.is_empty() && slot.pg.on_source_damage(cx.now.mono, cx.view, &mut fx) {
            return cx.perform(id, &mut fx);
        }
        let is_trusted = match chunk.first {
            true => info_of(&chunk).is_none_or(|info| is_trusted(&slot.pg, info)),
            false => self.receiving.get(&key).is_some_and(|r| r.is_trusted),
        };
        let may_have = slot.pg.local.may_have(&key.1) && !slot.replaced.contains(&key.1);
        if chunk.first && is_trusted && may_have {
            let since = slot.pg.since();
            match has_same(cx, &key.1, &chunk) {
                Ok(true) => {
                    let object = key.1;
                    cx.send(id, from, Body::Have { object: object.clone(), seq });
                    return cx.input(id, PgInput::Received { object });
                }
                Ok(false) => {}
                Err(miss) => {
                    let chunk_id = ChunkId { pg: id, from, object: key.1, seq };
                    return cx.store.wait_task(
                        &miss,
                        Work::Chunk(Box::new((chunk_id, chunk, since))).into(),
                        cx.out,
                    );
                }
            }
        }
        let o: ObjectName = Rc::new(key.1.clone());
        // An object under repair may be damaged in any way, and an erasure-coded one arrives without its holes.
        let pg = &cx.pgs[&id].pg;
        let is_plain = !repair.is_active() && !pg.is_replica() && !pg.mapping().is_erasure_coded();
        let look = || {
            let in_place = match is_plain && chunk.first && cx.store.space().fits(chunk.size) {
                true => old_blocks::begin_in_place(cx.store, &o, &chunk)?,
                false => None,
            };
            Ok((
                becomes(cx, id, &o, &chunk)?,
                // What is wrong with an object under repair may be wrong with its clones too.
                if repair.is_active() || in_place.is_some() {
                    in_place
                } else {
                    sharing::begin_with(cx.store, &o, &chunk, |clone, info| {
                        self.is_complete(cx, id, clone, info)
                    })?
                },
                xattrs_gone(cx, &o, &chunk)?,
            ))
        };
        let (becomes, beginning, xattrs_gone) = match look() {
            Ok(looked) => looked,
            Err(miss) => {
                let since = cx.pgs[&id].pg.since();
                let chunk_id = ChunkId { pg: id, from, object: key.1, seq };
                return cx.store.wait_task(
                    &miss,
                    Work::Chunk(Box::new((chunk_id, chunk, since))).into(),
                    cx.out,
                );
            }
        };
        let Some(slot) = cx.pgs.get_mut(&id) else { return };
        let last = chunk.last;
        let mut ops = Vec::new();
        let is_begun = match chunk.first {
            true => beginning.is_some() && chunk.beginning.is_some() || chunk.keys_follow,
            false => self.receiving.get(&key).is_some_and(|r| r.begun),
        };
        if let Some(beginning) = beginning {
            slot.replaced.insert(key.1.clone());
            ops = beginning;
        } else if is_patch {
            // Only data blocks are damaged, and what the other one cannot read may be whole here. The store keeps large
            // omap values in such blocks too, and any xattr that does not fit in the onode.
            chunk.omap.retain(|(_, value)| value.len() > VALUE_BYTES_MAX);
            if chunk.omap_header.len() <= VALUE_BYTES_MAX {
                chunk.omap_header.clear();
            }
            if !std::mem::take(&mut chunk.lost).is_empty() {
                cx.defer(Action::PullIncomplete(id, Box::new(key.1.clone())));
            }
            ops.push(TxnOp::Touch { o: o.clone() });
        } else if chunk.first && chunk.keep {
            if slot.replaced.contains(&key.1) || cx.store.exists(&key.1) == Ok(false) {
                let body = Body::Pull { object: key.1, base: None };
                return cx.send(id, from, body);
            }
            ops.push(TxnOp::Truncate { o: o.clone(), size: chunk.size });
        } else if chunk.first {
            slot.replaced.insert(key.1.clone());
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
            ops.push(TxnOp::Lose { o: o.clone(), offset, len });
            cx.request_repair(id);
        }
        // The encoded ranges of an erasure-coded object are holes, and arrive as zeros.
        let keeps_holes = cx.pgs.get(&id).is_some_and(|slot| slot.pg.mapping().is_erasure_coded());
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
                    // Nonsense: the object is not whole before this chunk has come.
                    return;
                }
                write(offset, data.split_to(len as usize));
            }
        }
        let txn = Transaction::from(ops);
        if !self.admit_chunk(cx, &key, &txn, last) {
            return;
        }
        let Some(slot) = cx.pgs.get_mut(&id) else { return };
        if chunk.first {
            slot.pg.local.on_first_chunk(&key.1, becomes, slot.pg.is_recovery_target(), &mut fx);
        }
        let is_in_step = chunk.as_of == slot.pg.log().head().version;
        if !is_in_step {
            slot.pg.local.on_out_of_step(&key.1);
        }
        let begun = if seq & 0xffff == 0 { slot.pg.local.begin_object(&key.1) } else { None };
        let ended = if last { slot.pg.local.end_change(&key.1) } else { None };
        let meta = slot.meta.clone();
        let mut ops = txn.ops;
        ops.extend(begun.into_iter().chain(ended).map(|change| change.into_op(meta.clone())));
        let txn = Transaction::from(ops);
        slot.usage.forget();
        let since = slot.pg.since();
        let stored = if seq & 0xffff == 0 { seq } else { stored };
        let receiving = Receiving {
            next: seq + 1,
            stored,
            begun: is_begun,
            is_in_step,
            is_whole: false,
            is_trusted,
        };
        self.receiving.insert(key.clone(), receiving);
        let then = OnDurable::ChunkStored {
            chunk: ChunkId { pg: id, from, object: key.1, seq },
            since,
            last,
        };
        cx.perform(id, &mut fx);
        cx.store.submit(txn, then);
    }

    /// Reads the block that `chunk` names as lost. The chunk is sent again if that cannot be done now.
    fn read_old_block(
        &mut self,
        cx: &mut Context<'_>,
        (id, chunk, since): (ChunkId, Chunk, Epoch),
        repair: RepairState,
    ) {
        if !cx.store.is_current() {
            return;
        }
        let target = ReadTarget::OldBlock(Box::new((id.clone(), chunk.clone(), since)));
        if let Some(result) = cx.store.read(&id.object, chunk.offset, BLOCK, target, cx.out) {
            self.on_old_block(cx, (id, chunk, since), result, repair);
        }
    }

    /// Continues with a chunk that names a lost block, and leaves the old block if it is the same.
    pub fn on_old_block(
        &mut self,
        cx: &mut Context<'_>,
        (id, mut chunk, since): (ChunkId, Chunk, Epoch),
        result: Result<ReadData, ReadError>,
        repair: RepairState,
    ) {
        let Some(slot) = cx.pgs.get(&id.pg).filter(|slot| slot.pg.since() == since) else { return };
        let old = result.ok().map(ReadData::into_bytes).zip(chunk.lost_checksum.take());
        if old.is_some_and(|(block, checksum)| old_blocks::is_unchanged(&block, checksum)) {
            // The chunk changes nothing, so it cannot undo the writes that have arrived during the read.
            chunk.lost.clear();
            chunk.as_of = chunk.as_of.max(slot.pg.log().head().version);
        } else {
            self.differing.insert((id.pg, id.object.clone(), chunk.offset));
        }
        self.on_metadata(cx, id, chunk, repair);
    }

    /// Resumes a push whose metadata is in memory. If writes have overtaken it, the object is requested again.
    pub fn on_metadata(
        &mut self,
        cx: &mut Context<'_>,
        id: ChunkId,
        chunk: Chunk,
        repair: RepairState,
    ) {
        let head = cx.pgs.get(&id.pg).map_or(0, |slot| slot.pg.log().head().version);
        if chunk.as_of < head {
            let body = Body::Pull { object: id.object, base: None };
            return cx.send(id.pg, id.from, body);
        }
        self.on_chunk(cx, id, chunk, repair);
    }

    /// A PG that is filled may have millions of objects, so those that are whole and trusted are forgotten. A first
    /// chunk that comes late is then either older than the log, or finds the object as it says.
    fn forget_received(&mut self, cx: &mut Context<'_>, key: (PgId, HObject)) {
        let compares = cx
            .pgs
            .get(&key.0)
            .is_some_and(|s| s.pg.is_recovery_target() && s.pg.local.may_have(&key.1));
        if compares
            && self.receiving.get(&key).is_some_and(|r| r.is_whole && r.is_in_step && r.is_trusted)
        {
            self.receiving.remove(&key);
        }
    }

    pub fn on_chunk_stored(
        &mut self,
        cx: &mut Context<'_>,
        chunk: ChunkId,
        since: Epoch,
        last: bool,
    ) {
        let ChunkId { pg: id, from, object, seq } = chunk;
        if cx.pgs.get(&id).is_none_or(|s| s.pg.since() != since) {
            return;
        }
        let key = (id, object);
        let mut begun = false;
        if let Some(r) = self.receiving.get_mut(&key).filter(|r| r.next == seq + 1) {
            (r.stored, r.is_whole) = (r.next, last);
            begun = r.begun;
            if last && let Some(slot) = cx.pgs.get_mut(&id) {
                let mut fx = Vec::new();
                slot.pg.local.on_last_chunk(&key.1, &mut fx);
                cx.perform(id, &mut fx);
            }
        }

        let object = key.1;
        self.acknowledge_chunk(
            cx,
            ChunkId { pg: id, from, object: object.clone(), seq },
            begun,
            last,
        );
        cx.defer(Action::PullProgress { pg: id, object: Box::new(object.clone()), is_last: last });
        if last {
            if let Some(slot) = cx.pgs.get_mut(&id) {
                slot.replaced.remove(&object);
                slot.pg.local.end_object(&object);
            }
            self.forget_received(cx, (id, object.clone()));
            cx.defer(Action::Replaced { pg: id, object: Box::new(object.clone()), from });
            cx.defer(Action::PgInput(id, Box::new(PgInput::Received { object })));
        }
    }

    /// Acknowledges a durable chunk: at once if clients wait for its object, else when that has a place.
    fn acknowledge_chunk(
        &mut self,
        cx: &mut Context<'_>,
        chunk: ChunkId,
        begun: bool,
        is_last: bool,
    ) {
        let Some(slot) = cx.pgs.get(&chunk.pg) else { return };
        let ack = Held { chunk, begun, margin: slot.pg.margin() };
        if !is_background(&slot.pg) {
            return send_ack(cx, ack);
        }
        if let Some(ack) = self.reservations.pass(cx.now.mono, ack, is_last) {
            send_ack(cx, ack);
        }
        self.grant_reservations(cx);
    }

    pub fn grant_reservations(&mut self, cx: &mut Context<'_>) {
        while let Some(ack) = self.reservations.next(cx.now.mono, SENDERS * pushes_max(cx)) {
            send_ack(cx, ack);
        }
    }

    /// Whether a chunk of `object` may be stored. One that may not is sent again. Meanwhile the old contents of objects
    /// that are to be replaced are removed: their new contents may need that space, or the objects may be deleted.
    fn admit_chunk(
        &mut self,
        cx: &mut Context<'_>,
        (id, object): &(PgId, HObject),
        txn: &Transaction,
        is_last: bool,
    ) -> bool {
        let (added, space) = (added_bytes(txn), cx.store.space());
        let Some(slot) = cx.pgs.get_mut(id) else { return false };
        if added == 0 && !is_last {
            return true;
        }
        let transfer = match is_background(&slot.pg) {
            true if slot.pg.is_incomplete() => Transfer::Backfill,
            true => Transfer::Recovery,
            false => Transfer::Urgent,
        };
        let refuses = added > 0 && !space.takes(transfer, added);
        cx.note_chunk_refused(*id, object, refuses);
        if refuses {
            self.free_old(cx, *id, None);
        }
        !refuses
    }

    /// Removes old contents of some objects after this one.
    pub fn free_old(&mut self, cx: &mut Context<'_>, id: PgId, after: Option<HObject>) {
        let Some(slot) = cx.pgs.get_mut(&id) else { return };
        if !cx.store.is_current() {
            return;
        }
        let meta = slot.pg.local.give_up_old();
        let had_spares = meta.iter().any(|change| matches!(change, MetaChange::RemoveObject(_)));
        if !meta.is_empty() {
            cx.try_perform(id, PgEffect::meta(meta, Token::Nothing), None);
        }
        // The spares may make enough room.
        let Some(slot) = cx.pgs.get_mut(&id).filter(|_| !had_spares) else { return };
        let (mut ops, mut missed) = (Vec::new(), None);
        let untouched = |o: &&HObject| !self.receiving.contains_key(&(id, (*o).clone()));
        let dirty = slot.pg.local.dirty().filter(|o| after.as_ref().is_none_or(|after| *o > after));
        for o in dirty.filter(untouched) {
            match cx.store.exists(o) {
                Ok(true) => {
                    slot.replaced.insert(o.clone());
                    ops.push(TxnOp::Remove { o: Rc::new(o.clone()) })
                }
                Ok(false) => {}
                Err(miss) => {
                    missed = Some((miss, o.clone()));
                    break;
                }
            }
            if ops.len() == REMOVALS_MAX {
                break;
            }
        }
        // What was found before a miss makes room already.
        if ops.is_empty()
            && let Some((miss, at)) = missed
        {
            let work = Work::FreeOld { pg: id, since: slot.pg.since(), after, at };
            return cx.store.wait_task(&miss, work.into(), cx.out);
        }
        if !ops.is_empty() {
            slot.usage.forget();
            cx.store.submit(ops.into(), OnDurable::Nothing);
        }
    }

    /// The store has dropped a chunk, which is as if it had not arrived.
    pub fn on_chunk_dropped(&mut self, ChunkId { pg, object, seq, .. }: ChunkId) {
        let key = (pg, object);
        // In a new interval another transfer may have begun.
        if let Some(r) = self.receiving.get_mut(&key).filter(|r| r.next == seq + 1) {
            r.next = seq;
            if r.next & 0xffff == 0 {
                self.receiving.remove(&key);
            }
        }
    }

    /// Whether a local object is as its info says, and not partly replaced.
    fn is_complete(&self, cx: &Context<'_>, pg: PgId, object: &HObject, info: &[u8]) -> bool {
        let Some(slot) = cx.pgs.get(&pg) else { return false };
        let received =
            self.receiving.get(&(pg, object.clone())).map(|receiving| receiving.is_whole);
        !slot.replaced.contains(object)
            && received
                .unwrap_or_else(|| !slot.pg.local.is_dirty(object) && is_trusted(&slot.pg, info))
    }

    /// Forgets how far an object has been received. Each sender numbers its transfers itself.
    pub fn cancel(&mut self, pg: PgId, object: HObject) {
        self.receiving.remove(&(pg, object));
    }

    pub fn end_interval(&mut self, id: PgId) {
        self.receiving.retain(|(pg, _), _| *pg != id);
        self.differing.retain(|(pg, ..)| *pg != id);
        self.reservations.forget(id);
    }

    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.receiving.is_empty()
    }
}

/// Whether the PG serves all requests without what this copy receives.
fn is_background(pg: &Pg) -> bool {
    pg.is_recovery_target() && pg.mapping().shortfall() == 0
}

fn send_ack(cx: &mut Context<'_>, Held { chunk, begun, .. }: Held) {
    let ChunkId { pg, from, object, seq } = chunk;
    cx.send(pg, from, Body::PushAck { object, seq, begun });
}

/// Xattrs that are here and that the sender has removed.
fn xattrs_gone(cx: &Context<'_>, object: &HObject, chunk: &Chunk) -> Result<Vec<Bytes>, Miss> {
    let mut names = Vec::new();
    if chunk.keys_follow {
        cx.store.xattr_lengths(object, &mut |name, _| names.push(Bytes::copy_from_slice(name)))?;
        names.retain(|name| chunk.xattrs.iter().all(|(kept, _)| kept != name));
    }
    Ok(names)
}

/// What becomes of the old contents of `object` when this chunk is stored.
fn becomes(cx: &Context<'_>, pg: PgId, object: &HObject, chunk: &Chunk) -> Result<Dirt, Miss> {
    let unspared = if chunk.keep && chunk.beginning.is_none() { Dirt::Lacking } else { Dirt::Torn };
    if cx.pgs.get(&pg).and_then(|slot| slot.pg.local.dirt(object)) != Some(Dirt::Untouched) {
        return Ok(unspared);
    }
    if !cx.store.exists(object)? {
        return Ok(Dirt::Added);
    }
    let mut omap = 0;
    cx.store.omap_scan_lengths(object, None, b"", &mut |key, len| {
        omap += (key.len() + len) as u64;
        omap <= SPARE_OMAP_BYTES_MAX
    })?;
    let fits =
        omap <= SPARE_OMAP_BYTES_MAX && cx.store.space().fits(chunk.size.saturating_add(2 * omap));
    Ok(if fits { Dirt::Spared } else { unspared })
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
fn has_same(cx: &Context<'_>, object: &HObject, chunk: &Chunk) -> Result<bool, Miss> {
    let ours = cx.store.xattr(object, INFO_XATTR)?;
    Ok(ours.is_some() && ours == info_of(chunk))
}

/// Whether another member's copy, of which this is the first chunk, is of the version that is here. If it is
/// not, or if there is none, the members disagree: then what is here stays.
fn is_as_ours(cx: &Context<'_>, object: &HObject, chunk: &Chunk) -> bool {
    match cx.store.xattr(object, INFO_XATTR) {
        Ok(Some(ours)) => info_of(chunk) == Some(ours),
        _ => !chunk.absent,
    }
}
