//! Objects in flight from this OSD to others, with one chunk of each in flight at a time.
//!
//! A recovery target receives objects while clients write to them. A write that follows the read of a chunk may reach the
//! target first, and the chunk must not overwrite it, so the chunk is read again. Each chunk names the last write that it
//! contains, so that the target can refuse one that arrives late through an old session.

use super::pushes_max;
use super::transfer::{Base, Transfer, keep_parts};
use super::unreadable::{BLOCK, Found, READS, READS_OF_MORE, TRANSFERS};
use crate::context::{Action, ChunkId, Context, Out, PgSlot, ReadTarget, Step, TransferKey};
use crate::pg::Input as PgInput;
use crate::scheduler::Class;
use crate::scrub::Repairs;
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk};
use seastore::{ReadData, ReadError};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use types::{HObject, OsdId, PgId};

/// Data of one chunk, bytes.
const CHUNK_BYTES: u64 = 1 << 20;

/// The least of an object that is written all the time: it is read so quickly that it is still true then.
const CHUNK_BYTES_MIN: u64 = 16 << 10;

/// The data of one chunk for a recovery target while the core has clients, in bytes.
const CHUNK_BYTES_BESIDE_CLIENTS: u64 = 128 << 10;

#[derive(Debug, Default)]
pub struct Pushes {
    transfers: BTreeMap<TransferKey, Transfer>,
    /// Pushes to recovery targets that wait for others to end, or for a flag to be cleared.
    queued: VecDeque<(TransferKey, Base)>,
    /// Transfers that continue when the store has no delayed transactions.
    stalled: Vec<TransferKey>,
    /// The number of the last transfer.
    last: u16,
    /// Objects that could not be read for a push in the current interval.
    unreadable: BTreeMap<(PgId, HObject), Found>,
}

impl Pushes {
    /// Pushes `object` to `to`, which has it as of version `base`, or repeats the last chunk of that push.
    pub fn start(
        &mut self,
        cx: &mut Context<'_>,
        pg: PgId,
        to: OsdId,
        object: HObject,
        base: Base,
    ) {
        let key = (pg, to, object);
        if cx.pgs.get(&pg).is_some_and(|slot| slot.pg.is_replica()) {
            // An earlier one may be of older contents.
            self.transfers.remove(&key);
        }
        if let Some(t) = self.transfers.get(&key) {
            // Asked again: the chunk or its answer may have been lost.
            match t.sent {
                // What the member had is gone.
                _ if t.keeps && base.is_none() => drop(self.transfers.remove(&key)),
                None => return,
                // What was written since may have arrived: the push restarts.
                Some(_) if t.outdated => drop(self.transfers.remove(&key)),
                Some(_) => return self.send_chunk(cx, key),
            }
        }
        let held = cx.pgs.get(&pg).and_then(|slot| slot.pg.held_by(to));
        if held.is_some_and(|flags| {
            !self.has_free_transfer(cx)
                || self.waits_for_space(cx, pg, to)
                || cx.view.map.flags & flags != 0
        }) {
            if !self.queued.iter().any(|(later, _)| *later == key) {
                self.queued.push_back((key, base));
            }
            return;
        }
        self.last = self.last.wrapping_add(1).max(1);
        let seq = (self.last as u32) << 16;
        let transfer = Transfer::new(seq, base, chunk_bytes(cx, &key));
        self.transfers.insert(key.clone(), transfer);
        self.schedule_chunk(cx, key);
    }

    /// Transfers to an OSD that is too full do not count, or they would stop the recovery of all other PGs.
    fn has_free_transfer(&self, cx: &Context<'_>) -> bool {
        let is_stuck =
            |(pg, to, _): &TransferKey| cx.pgs.get(pg).is_some_and(|s| s.is_too_full(*to));
        let (transfers, most) = (&self.transfers, pushes_max(cx));
        transfers.len() < most
            || transfers.keys().filter(|key| !is_stuck(key)).nth(most.saturating_sub(1)).is_none()
    }

    /// Whether `to` is too full for this PG, and a transfer is in flight already that will find out when that ends.
    fn waits_for_space(&self, cx: &Context<'_>, pg: PgId, to: OsdId) -> bool {
        let mut of_target = self.transfers.range((pg, to, HObject::min())..);
        cx.pgs.get(&pg).is_some_and(|slot| slot.is_too_full(to))
            && of_target.next().is_some_and(|((of, osd, _), _)| (*of, *osd) == (pg, to))
    }

    /// Begins what there was no place for, or what a flag held back.
    pub fn start_queued(&mut self, cx: &mut Context<'_>) {
        // Forced PGs go first, and then those with the fewest copies.
        self.sort_by(|pg| cx.pgs.get(pg).map(|slot| (slot.forced == 0, slot.pg.margin())));
        for _ in 0..self.queued.len() {
            if !self.has_free_transfer(cx) {
                return;
            }
            let Some(((pg, to, object), base)) = self.queued.pop_front() else { return };
            self.start(cx, pg, to, object, base);
        }
    }

    /// Goes on with transfers that waited for the store to take what is delayed.
    pub fn run_stalled(&mut self, cx: &mut Context<'_>) {
        if self.stalled.is_empty() || !cx.store.is_current() {
            return;
        }
        for key in std::mem::take(&mut self.stalled) {
            if self.transfers.get(&key).is_some_and(Transfer::is_between_chunks) {
                self.next_chunk(cx, key);
            }
        }
    }

    /// Sends what was made last. It is true of the object now.
    fn send_chunk(&mut self, cx: &mut Context<'_>, key: TransferKey) {
        let (pg, to, _) = key;
        let as_of = cx.pgs.get(&pg).map_or(0, |slot| slot.pg.log().head().version);
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let Some(chunk) = t.sent.clone() else { return };
        (t.outdated, t.overtaken) = (false, false);
        let body = Body::Push { object: key.2, seq: t.seq, chunk: Chunk { as_of, ..chunk } };
        cx.send(pg, to, body);
    }

    /// Makes and sends the chunk that comes next, or waits for what it needs.
    fn next_chunk(&mut self, cx: &mut Context<'_>, key: TransferKey) {
        if !cx.store.is_current() {
            // The object may be without a write that the log has.
            return self.stalled.push(key);
        }
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let first = !t.begun;
        let pg = cx.pgs.get(&key.0).map(|slot| &slot.pg);
        let Some(made) = t.metadata_chunk(cx.store, pg, &key.2) else {
            return self.read_chunk(cx, key);
        };
        match made {
            Ok(chunk) => {
                t.sent = Some(chunk);
                if first && let Some(slot) = cx.pgs.get_mut(&key.0) {
                    slot.pg.targets.on_begun(key.1, &key.2);
                }
                self.send_chunk(cx, key);
            }
            Err(miss) => {
                let token = cx.store.fetch(&miss, ReadTarget::Transfer(key.clone()), cx.out);
                if let Some(t) = self.transfers.get_mut(&key) {
                    t.token = Some(token);
                }
            }
        }
    }

    fn read_chunk(&mut self, cx: &mut Context<'_>, key: TransferKey) {
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let token = cx.store.take_token();
        t.token = Some(token);
        t.overtaken = false;
        if t.is_at_end() {
            // Nothing has to come after the beginning, which could not be the last chunk.
            t.token = None;
            let next_bytes = chunk_bytes(cx, &key);
            return self.end_chunk(cx, key, Chunk::default(), next_bytes);
        }
        t.look_for_parts();
        let (range, target) = ((t.offset, t.chunk_bytes), ReadTarget::Transfer(key.clone()));
        if let Some(result) = cx.store.read_as(token, &key.2, range, target, cx.out) {
            self.on_read(cx, key, token, result);
        }
    }

    /// True if the transfer waits for this; what an earlier one waited for does not count.
    fn take_waited(&mut self, key: &TransferKey, token: u64) -> bool {
        let waits = |t: &&mut Transfer| t.token == Some(token);
        self.transfers.get_mut(key).filter(waits).is_some_and(|t| t.token.take().is_some())
    }

    /// The copy stays where it is; peering asks for it again and finds the same error.
    fn abort(&mut self, cx: &mut Context<'_>, key: &TransferKey, error: ReadError) {
        cx.out.push(Out::Alarm(format!("pg {}: {} cannot be copied: {error}", key.0, key.2)));
        self.transfers.remove(key);
    }

    pub fn on_metadata(
        &mut self,
        cx: &mut Context<'_>,
        key: TransferKey,
        token: u64,
        result: Result<(), ReadError>,
    ) {
        if !self.take_waited(&key, token) {
            return;
        }
        match result {
            Ok(()) => self.next_chunk(cx, key),
            Err(e) => {
                // A large value is damaged. The push is requested again, and succeeds once another replica has sent it.
                let (pg, _, object) = &key;
                let is_value = matches!(e, ReadError::Io { .. } | ReadError::Corrupt(_));
                let can_pull =
                    |slot: &PgSlot| slot.pg.is_active() && slot.pg.others().next().is_some();
                if is_value && cx.pgs.get(pg).is_some_and(can_pull) {
                    let found = self.unreadable.entry((*pg, object.clone())).or_default();
                    if !std::mem::replace(&mut found.asked, true) {
                        cx.defer(Action::RepairLocal(*pg, Box::new(object.clone())));
                    }
                }
                self.abort(cx, &key, e)
            }
        }
    }

    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        key: TransferKey,
        token: u64,
        result: Result<ReadData, ReadError>,
    ) {
        if !self.take_waited(&key, token) {
            return;
        }
        let next_bytes = chunk_bytes(cx, &key);
        let Some(t) = self.transfers.get_mut(&key) else { return };
        if t.overtaken {
            t.chunk_bytes = (t.chunk_bytes / 4).max(CHUNK_BYTES_MIN);
            return self.next_chunk(cx, key);
        }
        let data = match result {
            Ok(data) => data.into_bytes(),
            // It was removed after the last chunk, and the target knows.
            Err(ReadError::NotFound) if t.seq & 0xffff > 0 => Bytes::new(),
            Err(e @ (ReadError::Io { .. } | ReadError::Corrupt(_))) => {
                return cx.defer(Action::PushUnreadable(Box::new((key, e))));
            }
            Err(e) => return self.abort(cx, &key, e),
        };
        let mut chunk = Chunk { offset: t.offset, data, ..Chunk::default() };
        if let Some(parts) = &t.parts {
            keep_parts(&mut chunk, parts);
        }
        self.end_chunk(cx, key, chunk, next_bytes);
    }

    /// Makes the next chunk: at once if clients wait for it.
    fn schedule_chunk(&mut self, cx: &mut Context<'_>, key: TransferKey) {
        let class = match cx.pgs.get(&key.0).and_then(|slot| slot.pg.held_by(key.1)) {
            None => return self.next_chunk(cx, key),
            Some(maps::map_flags::NORECOVER) => Class::Recovery,
            Some(_) => Class::Backfill,
        };
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let (bytes, seq) = (t.next_bytes(), t.seq);
        if !cx.has_clients() {
            return self.on_step(cx, key, seq);
        }
        cx.schedule(class, bytes, Step::Chunk(Box::new(key), seq));
    }

    pub fn on_step(&mut self, cx: &mut Context<'_>, key: TransferKey, seq: u32) {
        if self.transfers.get(&key).is_some_and(|t| t.seq == seq && t.is_between_chunks()) {
            self.next_chunk(cx, key);
        }
    }

    /// Sends what there is of the next data, and goes on behind them.
    fn end_chunk(
        &mut self,
        cx: &mut Context<'_>,
        key: TransferKey,
        mut chunk: Chunk,
        next_bytes: u64,
    ) {
        let Some(t) = self.transfers.get_mut(&key) else { return };
        t.offset += std::mem::replace(&mut t.chunk_bytes, next_bytes);
        t.reads_failed = 0;
        chunk.last = t.is_at_end();
        t.sent = Some(chunk);
        self.send_chunk(cx, key);
    }

    /// The member has the whole object already.
    pub fn on_have(&mut self, cx: &mut Context<'_>, had: ChunkId) {
        let ChunkId { pg, from, object, seq } = had;
        let key = (pg, from, object);
        if self.transfers.get(&key).is_some_and(|t| t.seq == seq && t.sent.is_some()) {
            self.finish(cx, key);
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>, key: TransferKey) {
        self.transfers.remove(&key);
        self.start_queued(cx);
        let (pg, to, object) = key;
        note_recovered(cx, pg, 1, 0);
        cx.input(pg, PgInput::Pushed { to, object });
    }

    /// `begun`: the object has the beginning that was offered.
    pub fn on_ack(&mut self, cx: &mut Context<'_>, acked: ChunkId, begun: bool) {
        let ChunkId { pg, from, object, seq } = acked;
        let key = (pg, from, object);
        let Some(t) = self.transfers.get_mut(&key) else { return };
        if t.seq != seq || t.sent.is_none() {
            return;
        }
        if !begun && t.sent.as_ref().is_some_and(|chunk| chunk.keys_follow) {
            // A member of an earlier release gets the whole object.
            return self.start(cx, pg, from, key.2, None);
        }
        if let Some(offer) = t.offer.take().filter(|_| begun) {
            (t.parts, t.keeps) = (Some(offer.parts), false);
        }
        let (last, bytes) = t.sent.take().map_or((false, 0), |c| (c.last, c.data.len()));
        note_recovered(cx, key.0, 0, bytes);
        let Some(t) = self.transfers.get_mut(&key) else { return };
        if last {
            return self.finish(cx, key);
        }
        t.seq += 1;
        self.schedule_chunk(cx, key);
    }

    /// Some of the next chunk cannot be read.
    pub fn on_unreadable(
        &mut self,
        cx: &mut Context<'_>,
        key: TransferKey,
        error: ReadError,
        repairs: &Repairs,
    ) {
        let (pg, to, object) = &key;
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let Some(slot) = cx.pgs.get_mut(pg) else { return };
        if t.chunk_bytes > BLOCK {
            // Some of it can, perhaps.
            t.chunk_bytes = (t.chunk_bytes / 2).next_multiple_of(BLOCK);
            return self.next_chunk(cx, key);
        }
        t.reads_failed += 1;
        let has_lost =
            self.unreadable.get(&(*pg, object.clone())).is_some_and(|found| found.has_lost);
        if t.reads_failed < if has_lost { READS_OF_MORE } else { READS } {
            return self.next_chunk(cx, key);
        }
        let is_fill = match slot.pg.is_active() {
            true => slot.pg.targets.osds().any(|osd| osd == *to),
            false => !slot.pg.is_replica(),
        };
        // To replace a copy that is damaged too, perhaps in another place, all helps.
        if !is_fill || has_lost {
            return self.send_lost(cx, key, &error);
        }
        let offset = t.offset;
        let found = self.unreadable.entry((*pg, object.clone())).or_default();
        if found.offset != offset {
            (found.offset, found.transfers) = (offset, 0);
        }
        found.transfers += 1;
        let has_others = slot.pg.is_active() && slot.pg.others().next().is_some();
        if !found.asked && has_others {
            found.asked = true;
            cx.defer(Action::RepairLocal(*pg, Box::new(object.clone())));
            return self.abort(cx, &key, error);
        }
        if found.transfers < TRANSFERS || repairs.is_planned(*pg, object) {
            return self.abort(cx, &key, error);
        }
        let mut fx = Vec::new();
        if slot.pg.on_own_damage(cx.view, &mut fx) {
            cx.perform(*pg, &mut fx);
            return self.abort(cx, &key, error);
        }
        found.has_lost = true;
        let text = format!(
            "pg {pg}: {object} is copied to osd.{to} without its unreadable parts: {error}"
        );
        cx.out.push(Out::Alarm(text));
        cx.request_repair(*pg);
        self.send_lost(cx, key, &error);
    }

    /// Says that the block which is next cannot be had.
    fn send_lost(&mut self, cx: &mut Context<'_>, key: TransferKey, error: &ReadError) {
        let next_bytes = chunk_bytes(cx, &key);
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let len = t.chunk_bytes.min(t.size.saturating_sub(t.offset));
        // A push of changes alone sends only blocks that differ.
        let lost_checksum = match error {
            ReadError::Corrupt(corrupt) if !t.keeps && len == BLOCK => Some(corrupt.expected),
            _ => None,
        };
        let (offset, lost) = (t.offset, vec![(t.offset, len)]);
        let chunk = Chunk { offset, lost, lost_checksum, ..Chunk::default() };
        self.end_chunk(cx, key, chunk, next_bytes);
    }

    /// Notes that a client has changed an object that may be in flight to recovery targets.
    pub fn on_written(
        &mut self,
        cx: &Context<'_>,
        pg: PgId,
        object: &HObject,
        ranges: &[Range<u64>],
    ) {
        for osd in cx.pgs.get(&pg).into_iter().flat_map(|slot| slot.pg.targets.osds()) {
            if let Some(transfer) = self.transfers.get_mut(&(pg, osd, object.clone())) {
                transfer.note_written(ranges);
            }
        }
    }

    pub fn cancel(&mut self, key: &TransferKey) {
        self.transfers.remove(key);
    }

    /// Cancels the transfers in flight of the PGs that pass `test`.
    pub fn cancel_where(&mut self, test: impl Fn(PgId) -> bool) {
        self.transfers.retain(|(pg, ..), _| !test(*pg));
    }

    pub fn end_interval(&mut self, id: PgId) {
        self.cancel_where(|pg| pg == id);
        self.queued.retain(|((pg, ..), _)| *pg != id);
        self.unreadable.retain(|(pg, _), _| *pg != id);
    }

    /// How many objects are in flight, and how many are queued.
    pub fn counts(&self) -> (usize, usize) {
        (self.transfers.len(), self.queued.len())
    }

    /// Objects of this PG are queued, and none is in flight.
    pub fn is_waiting(&self, pg: PgId) -> bool {
        let first = (pg, OsdId(0), HObject::min());
        let in_flight = self.transfers.range(first..).next().is_some_and(|((of, ..), _)| *of == pg);
        !in_flight && self.queued.iter().any(|((of, ..), _)| *of == pg)
    }

    /// Objects of PGs with a lower rank go to the front of the line. Otherwise it keeps its order.
    fn sort_by<R: Ord>(&mut self, rank: impl Fn(&PgId) -> R) {
        self.queued.make_contiguous().sort_by_key(|((pg, ..), _)| rank(pg));
    }
}

/// The data of the next chunk, in bytes. Clients wait for a chunk that is not for a recovery target.
fn chunk_bytes(cx: &Context<'_>, (pg, to, _): &TransferKey) -> u64 {
    let is_background = cx.pgs.get(pg).is_some_and(|slot| slot.pg.held_by(*to).is_some());
    if is_background && cx.has_clients() { CHUNK_BYTES_BESIDE_CLIENTS } else { CHUNK_BYTES }
}

fn note_recovered(cx: &mut Context<'_>, pg: PgId, objects: u64, bytes: usize) {
    if let Some(slot) = cx.pgs.get_mut(&pg) {
        slot.counters.objects_recovered += objects;
        slot.counters.bytes_recovered += bytes as u64;
        slot.changed = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PG: PgId = PgId { pool: types::PoolId(1), seed: 0 };

    #[test]
    fn forced_pgs_go_to_the_front_and_the_others_keep_their_order() {
        let mut pushes = Pushes::default();
        let seeds = [4, 1, 2, 1, 3];
        for (at, seed) in seeds.into_iter().enumerate() {
            let key = (PgId { seed, ..PG }, OsdId(at as u32), HObject::min());
            pushes.queued.push_back((key, None));
        }
        pushes.sort_by(|pg| pg.seed >= 3);
        let order: Vec<(u32, u32)> =
            pushes.queued.iter().map(|((pg, osd, _), _)| (pg.seed, osd.0)).collect();
        assert_eq!(order, [(1, 1), (2, 2), (1, 3), (4, 0), (3, 4)]);
        assert!(pushes.is_waiting(PgId { seed: 4, ..PG }) && !pushes.is_waiting(PG));
    }
}
