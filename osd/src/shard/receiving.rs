//! Objects on their way here from another member.
//!
//! A chunk for which there is no room is refused: it is not acknowledged, and the sender says it
//! again on its timer. It must not wait in line, for what would make room comes after it: removals,
//! and the start of PGs whose strays go then.
//!
//! A chunk that leaves old contents as they are needs them whole. They are not if they made room, or if a copy of
//! the whole object has begun: then that is asked for.

#[cfg(test)]
mod tests;

use super::resume::Work;
use super::sending::ChunkId;
use super::{Out, Shard, Then, Turn};
use crate::ops::info::INFO_XATTR;
use crate::pg::{Dirt, Input as PgInput};
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk};
use seastore::{Miss, ObjectName, Transaction, TxnOp};
use std::rc::Rc;
use types::{Epoch, HObject, PgId};

/// More is nonsense: a sender says it of single blocks.
const LOST_BYTES_MAX: u64 = 1 << 20;

/// An object with a larger omap gets no spare: the store shares data with a clone, and copies the omap.
const SPARE_OMAP_BYTES_MAX: u64 = 1 << 20;

/// An object on its way here.
#[derive(Debug)]
pub(super) struct Receiving {
    next: u32,
    /// Chunks before this one are durable; others are not acknowledged.
    stored: u32,
    /// It has begun with what the first chunk offered.
    begun: bool,
    /// The newest chunk has no write that this copy's log lacks.
    is_in_step: bool,
    /// The last chunk is durable.
    pub is_whole: bool,
}

/// Whether one transfer of an object began after another.
fn is_later(transfer: u32, than: u32) -> bool {
    (1..0x8000).contains(&(transfer.wrapping_sub(than) & 0xffff))
}

impl Shard {
    pub(super) fn on_chunk(&mut self, turn: &mut Turn<'_>, id: ChunkId, mut chunk: Chunk) {
        let ChunkId { pg: id, from, object, seq } = id;
        let key = (id, object);
        // A scrub has asked all members which copy is right.
        let is_sure = self.mends.now.get(&key).is_some_and(|mend| mend.is_sure);
        let is_repair = self.repairs.contains_key(&key) && !is_sure;
        if chunk.first && is_repair && !self.is_as_ours(&key.1, &chunk) {
            return;
        }
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let expected = slot.pg.source() == Some(from)
            || (!slot.pg.is_primary() && slot.pg.mapping().primary == Some(from))
            || self.repairs.get(&key).is_some_and(|repair| repair.from() == from);
        let is_patch = is_repair && !slot.replaced.contains(&key.1);
        // What was written since has overtaken it: the primary has yet to hear that a session was lost.
        let late = slot.pg.is_joining() && chunk.as_of < slot.pg.log().head().version;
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
                return self.acknowledge_chunk(turn, chunk_id, begun, chunk.last);
            }
            // The object is whole and forgotten, and the answer was lost.
            None if chunk.last && slot.pg.is_joining() && slot.pg.may_have(&key.1) => {
                return self.acknowledge_chunk(
                    turn,
                    ChunkId { pg: id, from, object: key.1, seq },
                    false,
                    true,
                );
            }
            _ => return,
        }
        let mut fx = Vec::new();
        if !chunk.lost.is_empty() && slot.pg.on_source_damage(turn.now.mono, turn.view, &mut fx) {
            return self.perform(turn, id, &mut fx);
        }
        if chunk.first && slot.pg.may_have(&key.1) && !slot.replaced.contains(&key.1) {
            let since = slot.pg.since();
            match self.has_same(&key.1, &chunk) {
                Ok(true) => {
                    let object = key.1;
                    self.send(turn, id, from, Body::Have { object: object.clone(), seq });
                    return self.pg_input(turn, id, PgInput::Received { object });
                }
                Ok(false) => {}
                Err(miss) => {
                    let chunk_id = ChunkId { pg: id, from, object: key.1, seq };
                    return self.wait_with_chunk(&miss, (chunk_id, chunk, since), turn.out);
                }
            }
        }
        let o: ObjectName = Rc::new(key.1.clone());
        let look = || {
            Ok((
                self.becomes(id, &o, &chunk)?,
                self.begin_with(id, &o, &chunk)?,
                self.xattrs_gone(&o, &chunk)?,
            ))
        };
        let (becomes, beginning, xattrs_gone) = match look() {
            Ok(looked) => looked,
            Err(miss) => {
                let since = self.pgs[&id].pg.since();
                let chunk_id = ChunkId { pg: id, from, object: key.1, seq };
                return self.wait_with_chunk(&miss, (chunk_id, chunk, since), turn.out);
            }
        };
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let last = chunk.last;
        let mut ops = Vec::new();
        let is_begun = match chunk.first {
            true => beginning.is_some() || chunk.keys_follow,
            false => self.receiving.get(&key).is_some_and(|r| r.begun),
        };
        if let Some(beginning) = beginning {
            slot.replaced.insert(key.1.clone());
            ops = beginning;
        } else if is_patch {
            // Only data are damaged, and what the other one cannot read may be whole here.
            (chunk.xattrs, chunk.omap, chunk.omap_header) = Default::default();
            if !std::mem::take(&mut chunk.lost).is_empty()
                && let Some(repair) = self.repairs.get_mut(&key)
            {
                repair.note_lost();
            }
            ops.push(TxnOp::Touch { o: o.clone() });
        } else if chunk.first && chunk.keep {
            if slot.replaced.contains(&key.1) || self.store.exists(&key.1) == Ok(false) {
                let body = Body::Pull { object: key.1, base: None };
                return self.send(turn, id, from, body);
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
            self.scrub_for_lost(id);
        }
        if chunk.parts.is_empty() && !chunk.data.is_empty() {
            ops.push(TxnOp::Write { o, offset: chunk.offset, data: chunk.data });
        } else {
            let mut data = chunk.data;
            for (offset, len) in chunk.parts {
                if len > data.len() as u64 {
                    // Nonsense: the object is not whole before this chunk has come.
                    return;
                }
                let data = data.split_to(len as usize);
                ops.push(TxnOp::Write { o: o.clone(), offset, data });
            }
        }
        let txn = Transaction::from(ops);
        if !self.admit_chunk(turn, &key, &txn, last) {
            return;
        }
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        if chunk.first {
            slot.pg.on_first_chunk(&key.1, becomes, &mut fx);
        }
        let is_in_step = chunk.as_of == slot.pg.log().head().version;
        if !is_in_step {
            slot.pg.on_out_of_step(&key.1);
        }
        let begun = if seq & 0xffff == 0 { slot.pg.begin_object(&key.1) } else { None };
        let ended = if last { slot.pg.end_change(&key.1) } else { None };
        let meta = slot.meta.clone();
        let mut ops = txn.ops;
        ops.extend(begun.into_iter().chain(ended).map(|change| change.into_op(meta.clone())));
        let txn = Transaction::from(ops);
        slot.forget_count();
        let since = slot.pg.since();
        let stored = if seq & 0xffff == 0 { seq } else { stored };
        let receiving =
            Receiving { next: seq + 1, stored, begun: is_begun, is_in_step, is_whole: false };
        self.receiving.insert(key.clone(), receiving);
        let then =
            Then::ChunkStored { chunk: ChunkId { pg: id, from, object: key.1, seq }, since, last };
        self.perform(turn, id, &mut fx);
        self.submit(txn, then);
    }

    /// Xattrs that are here and that the sender has removed.
    fn xattrs_gone(&self, object: &HObject, chunk: &Chunk) -> Result<Vec<Bytes>, Miss> {
        let mut names = Vec::new();
        if chunk.keys_follow {
            self.store.xattrs(object, &mut |name, _| names.push(Bytes::copy_from_slice(name)))?;
            names.retain(|name| chunk.xattrs.iter().all(|(kept, _)| kept != name));
        }
        Ok(names)
    }

    /// What becomes of the old contents of `object` when this chunk is stored.
    fn becomes(&self, pg: PgId, object: &HObject, chunk: &Chunk) -> Result<Dirt, Miss> {
        let unspared =
            if chunk.keep && chunk.beginning.is_none() { Dirt::Lacking } else { Dirt::Torn };
        if self.pgs.get(&pg).and_then(|slot| slot.pg.dirt(object)) != Some(Dirt::Untouched) {
            return Ok(unspared);
        }
        if !self.store.exists(object)? {
            return Ok(Dirt::Added);
        }
        let mut omap = 0;
        self.store.omap_scan(object, None, b"", &mut |key, value| {
            omap += (key.len() + value.len()) as u64;
            omap <= SPARE_OMAP_BYTES_MAX
        })?;
        let fits =
            omap <= SPARE_OMAP_BYTES_MAX && self.space().fits(chunk.size.saturating_add(2 * omap));
        Ok(if fits { Dirt::Spared } else { unspared })
    }

    /// Whether the object is here as the sender has it: its info names the change that made it so.
    fn has_same(&self, object: &HObject, chunk: &Chunk) -> Result<bool, Miss> {
        let theirs = chunk.xattrs.iter().find(|(name, _)| name == INFO_XATTR);
        let ours = self.store.xattr(object, INFO_XATTR)?;
        Ok(theirs.is_some_and(|(_, theirs)| ours.is_some_and(|ours| ours == theirs)))
    }

    fn wait_with_chunk(
        &mut self,
        miss: &Miss,
        waiting: (ChunkId, Chunk, Epoch),
        out: &mut Vec<Out>,
    ) {
        self.wait_task(miss, Work::Chunk(Box::new(waiting)).into(), out);
    }

    /// What it waited for is in memory. Writes may have overtaken it: then it is asked for anew.
    pub(super) fn take_waiting_chunk(&mut self, turn: &mut Turn<'_>, id: ChunkId, chunk: Chunk) {
        let head = self.pgs.get(&id.pg).map_or(0, |slot| slot.pg.log().head().version);
        if chunk.as_of < head {
            let body = Body::Pull { object: id.object, base: None };
            return self.send(turn, id.pg, id.from, body);
        }
        self.on_chunk(turn, id, chunk);
    }

    /// If the transaction with this token is a chunk, it is as if it had not come.
    pub(super) fn forget_chunk(&mut self, token: u64) -> bool {
        let Ok(place) = self.thens.binary_search_by_key(&token, |(token, _)| *token) else {
            return false;
        };
        let Then::ChunkStored { chunk, .. } = &self.thens[place].1 else { return false };
        let key = (chunk.pg, chunk.object.clone());
        let seq = chunk.seq;
        self.thens.remove(place);
        // In a new interval another transfer may have begun.
        if let Some(r) = self.receiving.get_mut(&key).filter(|r| r.next == seq + 1) {
            r.next = seq;
            if r.next & 0xffff == 0 {
                self.receiving.remove(&key);
            }
        }
        true
    }

    /// A PG that is filled may have millions of objects, so those that are whole are forgotten. A first chunk that comes
    /// late is then either older than the log, or finds the object as it says.
    fn forget_received(&mut self, key: (PgId, HObject)) {
        let compares =
            self.pgs.get(&key.0).is_some_and(|s| s.pg.is_joining() && s.pg.may_have(&key.1));
        if compares && self.receiving.get(&key).is_some_and(|r| r.is_whole && r.is_in_step) {
            self.receiving.remove(&key);
        }
    }

    pub(super) fn on_chunk_stored(
        &mut self,
        turn: &mut Turn<'_>,
        chunk: ChunkId,
        since: Epoch,
        last: bool,
    ) {
        let ChunkId { pg: id, from, object, seq } = chunk;
        if self.pgs.get(&id).is_none_or(|s| s.pg.since() != since) {
            return;
        }
        let key = (id, object);
        let mut begun = false;
        if let Some(r) = self.receiving.get_mut(&key).filter(|r| r.next == seq + 1) {
            (r.stored, r.is_whole) = (r.next, last);
            begun = r.begun;
            if last && let Some(slot) = self.pgs.get_mut(&id) {
                let mut fx = Vec::new();
                slot.pg.on_last_chunk(&key.1, &mut fx);
                self.perform(turn, id, &mut fx);
            }
        }
        self.note_repair(turn.now, &key);
        let object = key.1;
        self.acknowledge_chunk(
            turn,
            ChunkId { pg: id, from, object: object.clone(), seq },
            begun,
            last,
        );
        if last {
            if let Some(slot) = self.pgs.get_mut(&id) {
                slot.replaced.remove(&object);
                slot.pg.end_object(&object);
            }
            self.forget_received((id, object.clone()));
            self.end_repair(turn, (id, object.clone()));
            self.end_mend_here(turn, (id, object.clone()), from);
            self.pg_input(turn, id, PgInput::Received { object });
        }
    }
}
