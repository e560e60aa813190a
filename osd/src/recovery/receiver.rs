//! The receiver, which stores the objects that other OSDs push to this one.
//!
//! A chunk for which there is no free space is refused: it is not acknowledged, and the sender repeats it on its timer. It
//! must not wait in the store's queue, because the removals that would free space would be queued behind it.
//!
//! A chunk that has only changes needs the complete old contents of its object. If those were removed to free space, or
//! a push of the whole object has begun, the receiver requests the whole object.

use super::arrival::{self, Arrival, Place, Position};
use super::chunk_ops::{self, Zeros};
use super::lost_values::{Obstacle, OldValues};
use super::old_blocks::OldBlocks;
use super::reservations::{Held, Reservations, SENDERS};
use super::start::{self, Offered, Old, Room, Sent, Situation, Start};
use super::{BLOCK, pushes_max, sharing};
use crate::context::transfers::{Pull, Trust};
use crate::context::{
    Action, ChunkId, Context, OldBlockRead, OnDurable, PgContext, Queue, REMOVALS_MAX, ReadResult,
    ReadTarget, Work,
};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::pg::{Dirt, Effect as PgEffect, Input as PgInput, MetaChange, Pg, Token};
use crate::scrub::records;
use crate::space::{Transfer, added_bytes};
use messenger::messages::peer::{Body, Chunk, DECLINED};
use seastore::quarantine::LostBlock;
use seastore::{Miss, ObjectName, Transaction, TxnOp};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::bound::Bound;
use types::{Decode, DecodeError, HObject, OsdId, PgId, SnapId};

/// The store shares data with a clone, and copies the omap. So an object with a larger omap gets a rollback clone only if it
/// would otherwise lose its contents.
const ROLLBACK_OMAP_BYTES_MAX: u64 = 1 << 20;

/// The most missing objects that one search for old contents looks up.
const SEARCHED_MAX: Bound = Bound { name: "osd.searched_missing_objects", value: 1024, least: 1 };

/// An object that this OSD is receiving.
#[derive(Debug)]
struct Receiving {
    /// Each sender numbers its chunks itself.
    from: OsdId,
    first: u64,
    next: u64,
    /// Chunks before this one are durable; others are not acknowledged.
    stored: u64,
    /// It has begun with what the first chunk offered.
    begun: bool,
    /// The newest chunk has no write that is missing from this copy's log.
    is_in_step: bool,
    /// The last chunk is durable.
    is_complete: bool,
    /// Its version will show that it is complete, so it need not be remembered.
    is_trusted: bool,
}

/// How a transfer begins here.
#[derive(Debug)]
struct Opening {
    start: Start,
    ops: Vec<TxnOp>,
    /// What becomes of the old contents. `None`: they have to be kept, and there is no space for that.
    dirt: Option<Dirt>,
}

/// A chunk that is the next of its object, and what the receiver has found out for it.
struct Accepted {
    id: ChunkId,
    chunk: Chunk,
    /// For a first chunk.
    opening: Option<Opening>,
    lost_block: Option<Box<LostBlock>>,
}

/// The objects in flight to one shard.
#[derive(Debug, Default)]
pub struct Receiver {
    receiving: BTreeMap<(PgId, HObject), Receiving>,
    reservations: Reservations,
    old_blocks: OldBlocks,
    pub old_values: OldValues,
    /// The missing object after which each PG's search for old contents continues.
    searched: BTreeMap<PgId, HObject>,
}

impl Receiver {
    /// Stores a chunk, if it is the one that is expected next and there is space for it.
    pub fn on_chunk(&mut self, cx: &mut PgContext<'_>, id: ChunkId, mut chunk: Chunk) {
        if !is_wanted(cx, &id, &chunk) {
            return;
        }
        let arrival = arrival::classify(self.position(cx.pg, &id), id.seq, place_of(&chunk));
        let restarts = chunk.first && self.receiving_of(&id).is_some_and(|r| !r.is_complete);
        if (arrival != Arrival::Store || restarts) && pull_from(cx, id.from, &id.object).is_some() {
            cx.tasks.exchanges().on_late_reply(id.from);
        }
        match arrival {
            Arrival::Store => {}
            Arrival::Ignore => return,
            Arrival::Acknowledge => {
                let begun = self.receiving_of(&id).is_some_and(|r| r.begun);
                return self.acknowledge_chunk(cx, id, begun, chunk.last);
            }
        }

        if let Some(snap) = self.old_blocks.search(&id, &chunk) {
            return self.read_old_block(cx, OldBlockRead { id, chunk, since: cx.pg.since(), snap });
        }
        let lost_block = self.old_blocks.rescue(&id, &mut chunk, cx.settings.trusts_checksums);
        let (now, view) = (cx.now.mono, cx.view);
        let takes_other_source =
            |cx: &mut PgContext<'_>| cx.update(|pg, fx| pg.on_source_damage(now, view, fx));
        if !chunk.lost_values.is_empty() {
            // Even if the values are found here, the sender needs a repair.
            records::note_lost_block(cx);
            let (of, trusts) = ((id.pg, &id.object), cx.settings.trusts_checksums);
            match self.old_values.rescue(cx.store, of, &mut chunk, trusts) {
                Ok(()) => {}
                Err(Obstacle::Miss(miss)) => return await_metadata(cx, &miss, id, chunk),
                Err(Obstacle::Unproved(_)) if takes_other_source(cx) => return,
                Err(Obstacle::Unproved(key)) => {
                    return cx.alarm(format!(
                        "pg {}: {} has lost its {key}; an older copy with the right CRC32C is \
                         here, and its recovery waits for `osd_recovery_trust_checksums`",
                        id.pg, id.object
                    ));
                }
            }
        }
        if chunk.has_losses() && takes_other_source(cx) {
            return;
        }

        let opening = chunk.first.then(|| self.open(cx, &id.object, &chunk));
        match opening.transpose() {
            Err(miss) => await_metadata(cx, &miss, id, chunk),
            Ok(Some(Opening { start: Start::Decline, .. })) => {
                cx.send(id.from, Body::Have { object: id.object.clone(), seq: id.seq });
                on_received(cx, id.object)
            }
            Ok(Some(Opening { start: Start::RequestWhole, .. })) => {
                cx.send(id.from, Body::Pull { object: id.object, base: None })
            }
            Ok(Some(Opening { dirt: None, .. })) => cx.note_chunk_refused(&id.object, true),
            Ok(opening) => self.store(cx, Accepted { id, chunk, opening, lost_block }),
        }
    }

    fn receiving_of(&self, id: &ChunkId) -> Option<&Receiving> {
        self.receiving.get(&(id.pg, id.object.clone())).filter(|r| r.from == id.from)
    }

    fn position(&self, pg: &Pg, id: &ChunkId) -> Position {
        match self.receiving_of(id) {
            Some(r) => Position::Receiving { next: r.next, durable: r.stored },
            None if pg.is_recovery_target() && pg.local.may_have(&id.object) => {
                Position::MaybeComplete
            }
            None => Position::Unknown,
        }
    }

    /// Looks at what is here of the object of a first chunk, and decides how its transfer begins.
    fn open(&self, cx: &PgContext<'_>, object: &HObject, chunk: &Chunk) -> Result<Opening, Miss> {
        let sent = Sent::of(chunk);
        let old = old_of(cx, object, chunk, sent)?;
        // What is wrong with an object that this primary repairs may be wrong with its clones too.
        let is_usable = |clone: &_, info: &_| !cx.pg.is_active() && self.is_usable(cx, clone, info);
        let offered = match sharing::has_offered(cx.store, object, chunk, is_usable)? {
            true => Offered::Usable,
            false => Offered::Unusable,
        };
        let room = if cx.store.space().fits(chunk.size) { Room::ForBoth } else { Room::Short };
        let start = start::choose(Situation { sent, old, offered, room });

        let dirt = match start {
            Start::Decline | Start::RequestWhole => None,
            _ => becomes(cx, object, chunk)?,
        };
        let ops = chunk_ops::of_start(cx.store, &Rc::new(object.clone()), chunk, start)?;
        Ok(Opening { start, ops, dirt })
    }

    /// Submits the transaction of a chunk, unless there is no space for it.
    fn store(&mut self, cx: &mut PgContext<'_>, accepted: Accepted) {
        let Accepted { id, chunk, mut opening, lost_block } = accepted;
        let object: ObjectName = Rc::new(id.object.clone());
        let receiving = self.after(cx.pg, &id, &chunk, opening.as_ref());
        let pulled = (cx.pg.source() == Some(id.from)).then(|| chunk.clone());
        let last = chunk.last;

        let mut ops = opening.as_mut().map_or(Vec::new(), |o| std::mem::take(&mut o.ops));
        note_lost_ranges(cx, &id, &chunk, lost_block.as_deref());
        chunk_ops::add_contents(&mut ops, &object, chunk, lost_block, zeros_of(cx.pg));
        let txn = Transaction::from(ops);
        if !self.admit_chunk(cx, &object, &txn, last) {
            return;
        }

        if let Some(chunk) = pulled {
            cx.pg.note_chunk(&object, &chunk);
        }
        if let Some(Opening { start, dirt: Some(dirt), .. }) = opening {
            begin_transfer(cx, &object, start, dirt);
        }
        if !receiving.is_in_step {
            cx.pg.local.on_out_of_step(&object);
        }

        let mut ops = txn.ops;
        let is_first = opening.is_some();
        let begun = opening.and_then(|opening| cx.pg.local.begin_object(&object, opening.dirt?));
        let ended = if last { cx.pg.local.end_change(&object) } else { None };
        cx.index_received(&object, is_first, &mut ops);
        let meta = begun.into_iter().chain(ended);
        ops.extend(meta.map(|change| change.into_op(cx.pg.meta().clone())));
        cx.pg.inventory.forget();

        self.receiving.insert((id.pg, id.object.clone()), receiving);
        let since = cx.pg.since();
        cx.store.submit(ops.into(), OnDurable::ChunkStored { chunk: id, since, last });
    }

    /// The state of an object's transfer once `chunk` is submitted.
    fn after(&self, pg: &Pg, id: &ChunkId, chunk: &Chunk, opening: Option<&Opening>) -> Receiving {
        let next = id.seq.wrapping_add(1);
        let is_in_step = chunk.as_of == pg.log().head().version;
        let Some(opening) = opening else {
            let before = self.receiving_of(id).expect("a later chunk continues a transfer");
            return Receiving { next, is_in_step, is_complete: false, ..*before };
        };
        Receiving {
            from: id.from,
            first: id.seq,
            next,
            stored: id.seq,
            begun: chunk_ops::accepts_offer(chunk, opening.start),
            is_in_step,
            is_complete: false,
            is_trusted: info_of(chunk).is_none_or(|info| is_trusted(pg, info)),
        }
    }

    /// Reads the block that a chunk names as lost. The chunk is sent again if that cannot be done now.
    fn read_old_block(&mut self, cx: &mut PgContext<'_>, read: OldBlockRead) {
        if !cx.store.is_current() {
            return;
        }
        let object = HObject { snap: read.snap, ..read.id.object.clone() };
        let target = ReadTarget::OldBlock(Box::new(read.clone()));
        if let Some(result) = cx.store.read(&object, read.chunk.offset, BLOCK, target, cx.out) {
            self.on_old_block(cx, read, result);
        }
    }

    /// Continues with a chunk that names a lost block, after a read of the old block.
    pub fn on_old_block(&mut self, cx: &mut PgContext<'_>, read: OldBlockRead, result: ReadResult) {
        // Even if the block is found here, the sender needs a repair.
        records::note_lost_block(cx);
        let is_in_place = self.old_blocks.on_read(&read, result, cx.settings.trusts_checksums);
        let OldBlockRead { id, mut chunk, .. } = read;
        if is_in_place {
            // The chunk changes nothing, so it cannot undo the writes that have arrived during the read.
            chunk.lost.clear();
            chunk.as_of = chunk.as_of.max(cx.pg.log().head().version);
        }
        self.on_metadata(cx, id, chunk);
    }

    /// Resumes a push whose metadata is in memory. If writes have overtaken it, the object is requested again.
    pub fn on_metadata(&mut self, cx: &mut PgContext<'_>, id: ChunkId, chunk: Chunk) {
        if chunk.as_of < cx.pg.log().head().version {
            let body = Body::Pull { object: id.object, base: None };
            return cx.send(id.from, body);
        }
        self.on_chunk(cx, id, chunk);
    }

    /// Acknowledges a chunk that has become durable in the interval in which it arrived.
    pub fn on_chunk_stored(&mut self, cx: &mut PgContext<'_>, chunk: ChunkId, is_last: bool) {
        let (key, from) = ((chunk.pg, chunk.object.clone()), chunk.from);
        let mut begun = false;
        let is_next = |r: &&mut Receiving| (r.from, r.next) == (from, chunk.seq.wrapping_add(1));
        let current = self.receiving.get_mut(&key).filter(is_next);
        // A transfer that was given up completes nothing, because its successor may have emptied the object again.
        let is_complete = is_last && current.is_some();
        if let Some(r) = current {
            (r.stored, r.is_complete, begun) = (r.next, is_last, r.begun);
            if is_last {
                cx.update(|pg, fx| pg.local.on_last_chunk(&key.1, fx));
            }
        }
        self.acknowledge_chunk(cx, chunk, begun, is_last);
        if let Some(pull) = pull_from(cx, from, &key.1) {
            cx.tasks.exchanges().note_progress(pull.exchange, from);
        }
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
        on_received(cx, key.1);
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
        if !cx.store.is_current() || cx.store.lost.damages(cx.view, cx.pg.id()) {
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
            cx.store.submit_for(id, old.into_iter().map(|o| TxnOp::Remove { o: Rc::new(o) }));
        }
    }

    /// The store has dropped a chunk, which is as if it had not arrived.
    pub fn on_chunk_dropped(&mut self, cx: &mut PgContext<'_>, chunk: ChunkId) {
        let ChunkId { pg, object, seq, .. } = chunk;
        // A chunk may never fit, and then the PG has to serve without this OSD.
        cx.note_chunk_refused(&object, true);
        let key = (pg, object);
        if let Some(r) = self.receiving.get_mut(&key).filter(|r| r.next == seq.wrapping_add(1)) {
            r.next = seq;
            if seq == r.first {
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

    pub fn end_interval(&mut self, id: PgId) {
        self.receiving.retain(|(pg, _), _| *pg != id);
        self.old_blocks.end_interval(id);
        self.old_values.end_interval(id);
        self.searched.remove(&id);
        self.reservations.forget(id);
    }

    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.receiving.is_empty()
    }
}

fn pull_from(cx: &PgContext<'_>, from: OsdId, object: &HObject) -> Option<Pull> {
    cx.pg.transfers().pulls.get(object).copied().filter(|pull| pull.from == from)
}

/// Ends the pull of an object that is complete here, if there is one.
fn on_received(cx: &mut PgContext<'_>, object: HObject) {
    if let Some(pull) = cx.pg.transfers_mut().pulls.remove(&object) {
        cx.tasks.exchanges().complete(pull.exchange);
        cx.run_tasks_soon();
    }
    cx.defer(Action::PgInput(cx.pg.id(), Box::new(PgInput::Received { object })));
}

fn place_of(chunk: &Chunk) -> Place {
    match (chunk.first, chunk.last) {
        (true, _) => Place::First,
        (false, false) => Place::Middle,
        (false, true) => Place::Last,
    }
}

/// Whether a chunk is valid, comes from the OSD that is to send it, and undoes no write.
fn is_wanted(cx: &mut PgContext<'_>, id: &ChunkId, chunk: &Chunk) -> bool {
    if !chunk_ops::is_valid(chunk) {
        let value = chunk.data.len() as u64;
        cx.undecodable(id.from, DecodeError::Invalid { what: "data length of a push", value });
        return false;
    }

    let pull = pull_from(cx, id.from, &id.object);
    let needs_same_version = pull.is_some_and(|pull| pull.trust == Trust::SameVersion);
    if chunk.first && needs_same_version && !is_as_ours(cx, &id.object, chunk) {
        // That is as if the replica had declined.
        let refusal = Body::Have { object: id.object.clone(), seq: DECLINED };
        cx.tasks.exchanges().offer(id.pg, id.from, refusal);
        cx.run_tasks_soon();
        return false;
    }

    let primary = cx.pg.mapping().primary.filter(|_| !cx.pg.is_primary());
    let is_sender = pull.is_some() || [cx.pg.source(), primary].contains(&Some(id.from));
    is_sender && may_replace(cx.pg, &id.object) && !is_late(cx.pg, &id.object, chunk)
}

/// What is here of the object of a first chunk.
fn old_of(cx: &PgContext<'_>, object: &HObject, chunk: &Chunk, sent: Sent) -> Result<Old, Miss> {
    let is_mixed = cx.pg.replaced().contains(object);
    let may_be_current = !is_mixed
        && cx.pg.local.may_have(object)
        && info_of(chunk).is_some_and(|info| is_trusted(cx.pg, info));
    if may_be_current && cx.store.xattr(object, INFO_XATTR)? == info_of(chunk) {
        return Ok(Old::Current);
    }

    let is_there = match sent {
        // The logs say that it is. A wait for its onode would let writes overtake the chunk, and cost a whole push.
        Sent::Changes => cx.store.exists(object) != Ok(false),
        Sent::Whole => chunk.size > 0 && cx.store.stat(object)?.is_some_and(|stat| stat.size > 0),
        Sent::Absence => false,
    };
    Ok(match (is_there, is_mixed) {
        (false, _) => Old::Nothing,
        (true, true) => Old::Mixed,
        (true, false) => Old::Outdated,
    })
}

/// The encoded ranges of an erasure-coded object are holes, which may arrive as zeros and must take no space. Elsewhere
/// a client can tell written zeros from a hole.
fn zeros_of(pg: &Pg) -> Zeros {
    if pg.mapping().is_erasure_coded() { Zeros::AsHoles } else { Zeros::AsData }
}

/// Records that a first chunk is about to be submitted.
fn begin_transfer(cx: &mut PgContext<'_>, object: &HObject, start: Start, dirt: Dirt) {
    assert!(
        may_replace(cx.pg, object),
        "pg {}: {object} is not recorded as missing before {start:?}",
        cx.pg.id()
    );
    if start.gives_up_old_version() {
        cx.pg.begin_replacing(object.clone());
    }

    let is_target = cx.pg.is_recovery_target();
    cx.update(|pg, fx| pg.local.on_first_chunk(object, dirt, is_target, fx));
}

/// Has the ranges that the sender cannot read repaired by a later scrub.
fn note_lost_ranges(
    cx: &mut PgContext<'_>,
    id: &ChunkId,
    chunk: &Chunk,
    lost_block: Option<&LostBlock>,
) {
    if !chunk.has_losses() {
        return;
    }

    if lost_block.is_some_and(|block| !block.candidate.is_empty()) {
        let (ChunkId { pg, object, .. }, offset) = (id, chunk.offset);
        cx.alarm(format!(
            "pg {pg}: {object} has lost its block at {offset}; an older copy is quarantined here"
        ));
    }
    records::note_lost_block(cx);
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
        return log.may_have_changed(object, chunk.as_of);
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
    !is_background(pg) && !pg.is_incomplete() && !is_repair
}

fn await_metadata(cx: &mut PgContext<'_>, miss: &Miss, id: ChunkId, chunk: Chunk) {
    cx.store.wait_task(miss, Work::Chunk(Box::new((id, chunk, cx.pg.since()))).into(), cx.out);
}

fn send_ack(cx: &mut PgContext<'_>, Held { chunk, begun, .. }: Held) {
    let ChunkId { from, object, seq, .. } = chunk;
    cx.send(from, Body::PushAck { object, seq, begun });
}

/// What becomes of the old contents of `object` when its first chunk is stored. `None`: they have to be kept, and there is no
/// space for that.
fn becomes(cx: &PgContext<'_>, object: &HObject, chunk: &Chunk) -> Result<Option<Dirt>, Miss> {
    let tears = !chunk.last && chunk.kept_holes().is_none();
    let unspared = if tears { Dirt::Torn } else { Dirt::Lacking };
    let is_needed = tears && keeps_old_contents(cx.pg);
    // If the sender is lost during the push, `revert` needs the old version and its list of clones.
    let is_outdated = is_background(cx.pg) || cx.pg.is_incomplete();
    let spared = match cx.pg.local.dirt(object) {
        Some(Dirt::Untouched) => Dirt::Spared,
        Some(Dirt::Lacking) if is_needed || tears && is_outdated => Dirt::Replacing,
        None if tears && cx.pg.local.may_have(object) => Dirt::Replacing,
        _ => return Ok(Some(unspared)),
    };
    // A clone may need the lost page, and unlike a chunk it cannot be dropped.
    if cx.store.lost.damages(cx.view, cx.pg.id()) && cx.store.exists(object)? {
        return Ok((!is_needed).then_some(unspared));
    }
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
