//! Objects in flight from this OSD to others, with one chunk of each in flight at a time.
//!
//! A recovery target receives objects while clients write to them. A write that follows the read of a chunk may reach the
//! target first, and the chunk must not overwrite it, so the chunk is read again. Each chunk names the last write that it
//! contains, so that the target can refuse one that arrives late through an old session.

use super::arrival::ChunkSeq;
use super::pushes_max;
use super::transfer::{Base, Transfer, keep_parts};
use super::unreadable::{BLOCK, Found, READS, READS_OF_MORE, TRANSFERS};
use crate::context::{
    Action, ChunkId, Context, PgContext, Queue, ReadResult, ReadTarget, RecoveryAction,
    ScrubAction, Step, TransferKey,
};
use crate::ops::own_xattrs;
use crate::pg::Input as PgInput;
use crate::scheduler::Class;
use crate::scrub::{Repairs, records};
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk, DECLINED};
use seastore::{ReadError, Undecodable};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use types::bound::Bound;
use types::{HObject, OsdId, PgId};

/// Data of one chunk, bytes.
const CHUNK_BYTES: Bound =
    Bound { name: "osd.push_chunk_bytes", value: 1 << 20, least: CHUNK_BYTES_MIN as usize };

/// The smallest chunk, for an object that is written all the time. It is read quickly enough to be current when it is sent.
const CHUNK_BYTES_MIN: u64 = 16 << 10;

/// The data of one chunk for a recovery target while the core has clients, in bytes.
const CHUNK_BYTES_BESIDE_CLIENTS: u64 = 128 << 10;

/// The bytes that an OSD's pushes share if clients wait for them. Such pushes are not queued, so
/// their chunks shrink instead: those that do not fit in a session wait for the timeout.
const URGENT_BYTES: u64 = 16 << 20;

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
    /// The OSDs that refuse the pushes of a PG for lack of space.
    too_full: BTreeSet<(PgId, OsdId)>,
}

impl Pushes {
    /// Pushes `object` to `to`, which has it as of version `base`, or repeats the last chunk of that push.
    pub fn start(&mut self, cx: &mut PgContext<'_>, to: OsdId, object: HObject, base: Base) {
        let key = (cx.pg.id(), to, object);
        if cx.pg.is_replica() {
            // An earlier push may have older contents.
            self.transfers.remove(&key);
        }
        if let Some(t) = self.transfers.get(&key) {
            // This is a repeated request, so the chunk or its acknowledgement may have been lost.
            match t.sent {
                // The receiver has lost its old version.
                _ if t.keeps && base.is_none() => drop(self.transfers.remove(&key)),
                None => return,
                // Later writes may have arrived there, so the push restarts.
                Some(_) if t.outdated => drop(self.transfers.remove(&key)),
                Some(_) => return self.send_chunk(cx, key),
            }
        }
        if cx.pg.held_by(to).is_some_and(|flags| {
            !self.has_free_transfer(pushes_max(cx))
                || self.waits_for_space(key.0, to)
                || cx.view.map.flags & flags != 0
        }) {
            if !self.queued.iter().any(|(later, _)| *later == key) {
                self.queued.push_back((key, base));
            }
            return;
        }
        self.last = self.last.wrapping_add(1).max(1);
        let seq = (self.last as u32) << 16;
        let mut transfer = Transfer::new(seq, base, self.chunk_bytes(cx, to));
        transfer.is_repair =
            cx.pg.is_replica() || cx.pg.is_active() && cx.pg.mapping().contains(to);
        self.transfers.insert(key.clone(), transfer);
        self.schedule_chunk(cx, key);
    }

    /// Repairs and transfers to an OSD that is too full do not count, or they could stop the recovery of all other PGs.
    fn has_free_transfer(&self, most: usize) -> bool {
        let mut moving = self
            .transfers
            .iter()
            .filter(|((pg, to, _), t)| !t.is_repair && !self.too_full.contains(&(*pg, *to)));
        self.transfers.len() < most || moving.nth(most.saturating_sub(1)).is_none()
    }

    /// The data of the next chunk, in bytes. Clients wait for a chunk that no flag can hold back.
    fn chunk_bytes(&self, cx: &PgContext<'_>, to: OsdId) -> u64 {
        let most = CHUNK_BYTES.get() as u64;
        match cx.pg.held_by(to) {
            Some(_) if cx.has_clients() => most.min(CHUNK_BYTES_BESIDE_CLIENTS),
            Some(_) => most,
            None => {
                let shares = u64::from(cx.store.shards) * self.transfers.len().max(1) as u64;
                (URGENT_BYTES / shares).next_multiple_of(BLOCK).clamp(CHUNK_BYTES_MIN, most)
            }
        }
    }

    pub fn set_too_full(&mut self, pg: PgId, osd: OsdId, is_too_full: bool) {
        match is_too_full {
            true => self.too_full.insert((pg, osd)),
            false => self.too_full.remove(&(pg, osd)),
        };
    }

    /// Whether `to` is too full for this PG, and a transfer is in flight already that will find out when that ends.
    fn waits_for_space(&self, pg: PgId, to: OsdId) -> bool {
        let mut of_target = self.transfers.range((pg, to, HObject::min())..);
        self.too_full.contains(&(pg, to))
            && of_target.next().is_some_and(|((of, osd, _), _)| (*of, *osd) == (pg, to))
    }

    /// Starts the pushes that waited for a free transfer or for a flag.
    pub fn start_queued(&mut self, cx: &mut Context<'_>) {
        // Forced PGs go first, and then those with the fewest copies.
        self.sort_by(|pg| cx.pgs.get(pg).map(|slot| (slot.forced() == 0, slot.margin())));
        for _ in 0..self.queued.len() {
            if !self.has_free_transfer(pushes_max(cx)) {
                return;
            }
            let Some(((pg, to, object), base)) = self.queued.pop_front() else { return };
            cx.with_pg(pg, |cx| self.start(cx, to, object, base));
        }
    }

    /// Continues with transfers that waited for the store to take its delayed transactions.
    pub fn run_stalled(&mut self, cx: &mut Context<'_>) {
        if self.stalled.is_empty() || !cx.store.is_current() {
            return;
        }
        for key in std::mem::take(&mut self.stalled) {
            if self.transfers.get(&key).is_some_and(Transfer::is_between_chunks) {
                cx.with_pg(key.0, |cx| self.next_chunk(cx, key));
            }
        }
    }

    /// Sends the chunk that was made last, which is current.
    fn send_chunk(&mut self, cx: &mut PgContext<'_>, key: TransferKey) {
        let (to, as_of) = (key.1, cx.pg.log().head().version);
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let Some(chunk) = t.sent.clone() else { return };
        (t.outdated, t.overtaken) = (false, false);
        if let Some(timer) = cx.pg.retry_timer(to) {
            timer.restart();
        }
        cx.pg.targets.on_chunk_sent(to, &key.2);
        let body =
            Body::Push { object: key.2, seq: t.seq, chunk: Box::new(Chunk { as_of, ..chunk }) };
        cx.send(to, body);
    }

    /// Makes and sends the chunk that comes next, or waits for what it needs.
    fn next_chunk(&mut self, cx: &mut PgContext<'_>, key: TransferKey) {
        if !cx.store.is_current() {
            // The object may be without a write that the log has.
            return self.stalled.push(key);
        }
        let Some(t) = self.transfers.get_mut(&key) else { return };
        while let Some((offset, len)) = t.precheck.next_read(t.chunk_bytes) {
            let token = cx.store.next_read_token();
            let target = ReadTarget::Transfer(key.clone());
            let Some(result) = cx.store.read(&key.2, offset, len, target, cx.out) else {
                t.token = Some(token);
                return;
            };
            t.precheck.on_read(result.is_ok());
        }
        let first = !t.begun;

        let Some(made) = t.metadata_chunk(cx.store, cx.pg, (key.1, &key.2)) else {
            return self.read_chunk(cx, key);
        };
        match made {
            Ok(chunk) => {
                let is_only_source = !can_pull(cx) || cx.pg.may_have_lost_blocks();
                if first && is_only_source && t.start_precheck() {
                    return self.next_chunk(cx, key);
                }
                // The receiver may be about to take the place of the only replica that has the xattr intact.
                if let Some(what) = undecodable_xattr(&key.2, &chunk)
                    && can_pull(cx)
                    && !self
                        .unreadable
                        .get(&(key.0, key.2.clone()))
                        .is_some_and(|found| found.is_copied_as_is)
                {
                    let failure = (key, ReadError::Undecodable(Box::new(what)));
                    return cx.defer_recovery(RecoveryAction::PushUnreadable(Box::new(failure)));
                }
                t.sent = Some(chunk);
                if first {
                    cx.pg.targets.on_begun(key.1, &key.2);
                }
                self.send_chunk(cx, key);
            }
            Err(miss) => t.token = Some(cx.store.fetch(&miss, ReadTarget::Transfer(key), cx.out)),
        }
    }

    fn read_chunk(&mut self, cx: &mut PgContext<'_>, key: TransferKey) {
        let Some(t) = self.transfers.get_mut(&key) else { return };
        let token = cx.store.next_read_token();
        t.token = Some(token);
        t.overtaken = false;
        if t.is_at_end() {
            // Nothing has to come after the beginning, which could not be the last chunk.
            t.token = None;
            return self.end_chunk(cx, key, Chunk::default());
        }
        t.look_for_parts();
        let target = ReadTarget::Transfer(key.clone());
        if let Some(result) = cx.store.read(&key.2, t.offset, t.chunk_bytes, target, cx.out) {
            self.on_read(cx, key, token, result);
        }
    }

    /// Returns true if the current transfer, and not an earlier one, waits for this token.
    fn take_waited(&mut self, key: &TransferKey, token: u64) -> bool {
        let waits = |t: &&mut Transfer| t.token == Some(token);
        self.transfers.get_mut(key).filter(waits).is_some_and(|t| t.token.take().is_some())
    }

    /// Ends a push that cannot be read. The PG requests it again, and meets the same error.
    fn abort(&mut self, cx: &mut PgContext<'_>, key: &TransferKey, error: ReadError) {
        cx.alarm(format!("pg {}: {} cannot be copied: {error}", key.0, key.2));
        self.transfers.remove(key);
        cx.pg.targets.on_push_failed(key.1, &key.2);
        if cx.pg.is_replica() {
            cx.send(key.1, Body::Have { object: key.2.clone(), seq: DECLINED });
        }
    }

    pub fn on_metadata(
        &mut self,
        cx: &mut PgContext<'_>,
        key: TransferKey,
        token: u64,
        result: Result<(), ReadError>,
    ) {
        if !self.take_waited(&key, token) {
            return;
        }
        let Some(t) = self.transfers.get_mut(&key) else { return };
        match result {
            Ok(()) => {
                t.values.on_fetched();
                self.next_chunk(cx, key)
            }
            Err(e @ (ReadError::Io { .. } | ReadError::Corrupt(_))) if t.values.is_reading() => {
                cx.defer_recovery(RecoveryAction::PushUnreadable(Box::new((key, e))))
            }
            Err(e) => self.abort(cx, &key, e),
        }
    }

    pub fn on_read(
        &mut self,
        cx: &mut PgContext<'_>,
        key: TransferKey,
        token: u64,
        result: ReadResult,
    ) {
        if !self.take_waited(&key, token) {
            return;
        }
        let Some(t) = self.transfers.get_mut(&key) else { return };
        if t.precheck.is_reading() {
            t.precheck.on_read(result.is_ok());
            return self.schedule_chunk(cx, key);
        }
        if t.overtaken {
            t.chunk_bytes = (t.chunk_bytes / 4).next_multiple_of(BLOCK).max(CHUNK_BYTES_MIN);
            return self.next_chunk(cx, key);
        }
        let data = match result {
            Ok(data) => data.into_bytes(),
            // It was removed after the last chunk, and the target knows.
            Err(ReadError::NotFound) if !ChunkSeq::of(t.seq).is_first() => Bytes::new(),
            Err(e @ (ReadError::Io { .. } | ReadError::Corrupt(_))) => {
                return cx.defer_recovery(RecoveryAction::PushUnreadable(Box::new((key, e))));
            }
            Err(e) => return self.abort(cx, &key, e),
        };
        let mut chunk = Chunk { offset: t.offset, data, ..Chunk::default() };
        if let Some(parts) = &t.parts {
            keep_parts(&mut chunk, parts);
        }
        self.end_chunk(cx, key, chunk);
    }

    /// Makes the next chunk: at once if clients wait for it.
    fn schedule_chunk(&mut self, cx: &mut PgContext<'_>, key: TransferKey) {
        let class = match cx.pg.held_by(key.1) {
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

    pub fn on_step(&mut self, cx: &mut PgContext<'_>, key: TransferKey, seq: u32) {
        if self.transfers.get(&key).is_some_and(|t| t.seq == seq && t.is_between_chunks()) {
            self.next_chunk(cx, key);
        }
    }

    /// Sends a chunk of data, and moves the transfer past it.
    fn end_chunk(&mut self, cx: &mut PgContext<'_>, key: TransferKey, mut chunk: Chunk) {
        let next_bytes = self.chunk_bytes(cx, key.1);
        let Some(t) = self.transfers.get_mut(&key) else { return };
        if t.chunk_bytes == CHUNK_BYTES.get() as u64 && t.offset + t.chunk_bytes < t.size {
            CHUNK_BYTES.note_reached();
        }
        t.offset += std::mem::replace(&mut t.chunk_bytes, next_bytes);
        t.reads_failed = 0;
        chunk.last = t.is_at_end();
        t.sent = Some(chunk);
        self.send_chunk(cx, key);
    }

    /// The replica has the whole object already.
    pub fn on_have(&mut self, cx: &mut PgContext<'_>, had: ChunkId) {
        let ChunkId { pg, from, object, seq } = had;
        let key = (pg, from, object);
        if self.transfers.get(&key).is_some_and(|t| t.seq == seq && t.sent.is_some()) {
            self.finish(cx, key);
        }
    }

    fn finish(&mut self, cx: &mut PgContext<'_>, key: TransferKey) {
        self.transfers.remove(&key);
        let (pg, to, object) = key;
        cx.pg.count_recovered(1, 0);
        cx.defer(Action::Resume(Queue::Pushes));
        cx.defer(Action::PgInput(pg, Box::new(PgInput::Pushed { to, object })));
    }

    /// Takes the acknowledgement of a chunk. `begun` is true if the receiver has used the beginning that was offered.
    pub fn on_ack(&mut self, cx: &mut PgContext<'_>, acked: ChunkId, begun: bool) {
        let ChunkId { pg, from, object, seq } = acked;
        let (key, bytes_max) = ((pg, from, object), self.chunk_bytes(cx, from));
        let awaited = self.transfers.get_mut(&key).filter(|t| t.seq == seq && t.sent.is_some());
        let Some(t) = awaited else {
            if let Some(timer) = cx.pg.retry_timer(from) {
                timer.on_late_reply();
            }
            return;
        };
        if !begun && t.sent.as_ref().is_some_and(|chunk| chunk.keys_follow) {
            // A replica of an earlier release gets the whole object.
            return self.start(cx, from, key.2, None);
        }
        if let Some(offer) = t.offer.take().filter(|_| begun) {
            (t.parts, t.keeps) = (Some(offer.parts), false);
        }
        let (last, bytes) = t.sent.take().map_or((false, 0), |c| (c.last, c.data.len()));
        cx.pg.count_recovered(0, bytes as u64);
        if last {
            return self.finish(cx, key);
        }
        t.seq = t.seq.wrapping_add(1);
        t.chunk_bytes = t.chunk_bytes.min(bytes_max);
        if ChunkSeq::of(t.seq).is_first() {
            // The index has carried. If this push starts again, it needs a later number than that.
            self.last = self.last.wrapping_add(1);
        }
        self.schedule_chunk(cx, key);
    }

    /// Some of the next chunk cannot be read: data, a large value, or an xattr of the OSD.
    pub fn on_unreadable(
        &mut self,
        cx: &mut PgContext<'_>,
        key: TransferKey,
        error: ReadError,
        repairs: &Repairs,
    ) {
        let (pg, to, object) = &key;
        if matches!(error, ReadError::Undecodable(_)) {
            let found = self.unreadable.entry((*pg, object.clone())).or_default();
            found.is_copied_as_is = found.asked && !repairs.is_planned(*pg, object);
            if !std::mem::replace(&mut found.asked, true) {
                cx.defer_scrub(ScrubAction::RepairLocal(Box::new(object.clone())));
            }
            return self.abort(cx, &key, error);
        }
        let Some(t) = self.transfers.get_mut(&key) else { return };
        if t.chunk_bytes > BLOCK && !t.values.is_reading() {
            // A smaller chunk may be readable.
            t.chunk_bytes = (t.chunk_bytes / 2).next_multiple_of(BLOCK);
            return self.next_chunk(cx, key);
        }
        t.reads_failed += 1;
        let has_lost =
            self.unreadable.get(&(*pg, object.clone())).is_some_and(|found| found.has_lost);
        if t.reads_failed < if has_lost { READS_OF_MORE } else { READS } {
            return self.next_chunk(cx, key);
        }
        let is_recovery = match cx.pg.is_active() {
            true => cx.pg.targets.osds().any(|osd| osd == *to),
            false => !cx.pg.is_replica(),
        };
        // A receiver whose copy is damaged too, perhaps in another block, can use all that is readable.
        if !is_recovery || has_lost {
            return self.send_lost(cx, key, &error);
        }
        let offset = t.offset;
        let found = self.unreadable.entry((*pg, object.clone())).or_default();
        if found.offset != offset {
            (found.offset, found.transfers) = (offset, 0);
        }
        found.transfers += 1;
        if !found.asked && can_pull(cx) {
            found.asked = true;
            cx.defer_scrub(ScrubAction::RepairLocal(Box::new(object.clone())));
            return self.abort(cx, &key, error);
        }
        if found.transfers < TRANSFERS || repairs.is_planned(*pg, object) {
            return self.abort(cx, &key, error);
        }
        let view = cx.view;
        if cx.update(|pg, fx| pg.on_own_damage(view, fx)) {
            return self.abort(cx, &key, error);
        }
        found.has_lost = true;
        let text = format!(
            "pg {pg}: {object} is copied to osd.{to} without its unreadable parts: {error}"
        );
        cx.alarm(text);
        records::note_lost_block(cx);
        self.send_lost(cx, key, &error);
    }

    /// Reports the large value that was being read as lost, or else the next block.
    fn send_lost(&mut self, cx: &mut PgContext<'_>, key: TransferKey, error: &ReadError) {
        let Some(t) = self.transfers.get_mut(&key) else { return };
        if t.values.is_reading() {
            t.values.give_up();
            t.reads_failed = 0;
            return self.next_chunk(cx, key);
        }

        // A client may have changed the size since the first chunk.
        let size = cx.store.stat(&key.2).ok().flatten().map_or(t.size, |stat| stat.size);
        let len = t.chunk_bytes.min(size.saturating_sub(t.offset));
        // A push of changes alone sends only blocks that were written, so the receiver has no copy to look for.
        let lost_checksum = error.checksum().filter(|_| len > 0 && !t.keeps);
        let (offset, lost) = (t.offset, vec![(t.offset, len)]);
        let chunk = Chunk { offset, lost, lost_checksum, ..Chunk::default() };
        self.end_chunk(cx, key, chunk);
    }

    /// Notes that a client has changed an object that may be in flight to recovery targets.
    pub fn on_written(&mut self, cx: &PgContext<'_>, object: &HObject, ranges: &[Range<u64>]) {
        for osd in cx.pg.targets.osds() {
            if let Some(transfer) = self.transfers.get_mut(&(cx.pg.id(), osd, object.clone())) {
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
        self.too_full.retain(|(pg, _)| *pg != id);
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

    /// Objects of PGs with a lower rank go to the front of the queue. Otherwise it keeps its order.
    fn sort_by<R: Ord>(&mut self, rank: impl Fn(&PgId) -> R) {
        self.queued.make_contiguous().sort_by_key(|((pg, ..), _)| rank(pg));
    }
}

fn undecodable_xattr(object: &HObject, chunk: &Chunk) -> Option<Undecodable> {
    chunk.xattrs.iter().find_map(|(name, value)| own_xattrs::check(object, name, value).err())
}

/// Whether another replica can replace an object that cannot be read here.
fn can_pull(cx: &PgContext<'_>) -> bool {
    cx.pg.is_active() && cx.pg.others().next().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::tests::{NOW, PG, World, activate};

    #[test]
    fn a_pull_that_the_primary_has_given_up_delays_no_recovery() {
        let mut w = World::with_acting(&[1, 0]);
        w.told(activate(&[]));
        let sent = w.told(Body::Pull { object: HObject::head(PG.pool, "", "", "x"), base: None });
        assert!(matches!(sent[..], [(_, Body::Push { .. })]));
        assert!(w.with(NOW, |parts, _| parts.pushes.has_free_transfer(1)));
    }

    #[test]
    fn a_push_of_more_than_65536_chunks_can_start_again() {
        use crate::recovery::arrival::{Arrival, Place, Position, classify};

        for last in [0, u16::MAX - 1] {
            let mut w = World::with_acting(&[1, 0]);
            w.told(activate(&[]));
            let object = HObject::head(PG.pool, "", "", "x");
            let data = Bytes::from(vec![7; 3 << 20]);
            let write = seastore::TxnOp::Write { o: object.clone().into(), offset: 0, data };
            w.shard.submit_raw(vec![write].into());
            w.settle();
            w.with(NOW, |parts, _| parts.pushes.last = last);
            let seq_of = |sent: Vec<(OsdId, Body)>| match sent.last() {
                Some((_, Body::Push { seq, .. })) => *seq,
                _ => panic!("nothing is pushed"),
            };
            let pull = || Body::Pull { object: object.clone(), base: None };

            let seq = seq_of(w.told(pull())) | 0xffff;
            w.with(NOW, |parts, _| parts.pushes.transfers.values_mut().for_each(|t| t.seq = seq));
            let ack = Body::PushAck { object: object.clone(), seq, begun: false };
            let next = seq_of(w.told(ack)) + 1;

            let again = seq_of(w.told(pull()));
            let position = Position::Receiving { next, durable: next };
            assert_eq!(classify(position, again, Place::First), Arrival::Store);
        }
    }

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
