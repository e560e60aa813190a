//! Objects on their way from here to other members, chunk by chunk, one chunk of each under way.
//!
//! A joiner gets objects while clients write to them. What was written after a chunk had been taken from the
//! store is on its way to the joiner, and the chunk must not come behind it: it is taken anew. A chunk says
//! which writes are in it, so that one that comes late by an old session is refused.
//!
//! Of an object that the member has as it once was, only what has changed since is sent (`pg/changed.rs`).
//!
//! Beside clients, chunks to joiners wait for the scheduler (`background.rs`).

use super::background::Step;
use super::resume::ReadTarget;
use super::sharing::{self, Offer};
use super::{Out, Shard, Turn};
use crate::ops::Change;
use crate::pg::Input as PgInput;
use crate::pg::changed::{Keys, Parts};
use crate::scheduler::Class;
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk};
use seastore::{Miss, ReadData, ReadError, ReadStart, Store};
use std::collections::{BTreeMap, VecDeque};
use types::{HObject, OsdId, PgId};

/// Data of one chunk, bytes.
const CHUNK_BYTES: u64 = 1 << 20;

/// The least of an object that is written all the time: it is read so quickly that it is still true then.
const CHUNK_BYTES_MIN: u64 = 16 << 10;

/// Objects of a shard that are on their way to joiners at the same time.
const TO_JOINERS_MAX: usize = 8;

/// The same two while clients use the shard, who come first.
const CHUNK_BYTES_BESIDE_CLIENTS: u64 = 128 << 10;

const TO_JOINERS_BESIDE_CLIENTS: usize = 1;

/// Unchanged data that are read with what has changed on both sides of them, at most.
const GAP_BYTES_MAX: u64 = 64 << 10;

/// Omap pairs of one chunk, and about how many bytes of them.
const CHUNK_PAIRS: usize = 1000;

const CHUNK_OMAP_BYTES: usize = 1 << 20;

/// One chunk: of which object, between us and whom, and its place in the transfer.
#[derive(Debug)]
pub(super) struct ChunkId {
    pub pg: PgId,
    /// The other OSD.
    pub from: OsdId,
    pub object: HObject,
    pub seq: u32,
}

/// The PG, the member that gets the object, and the object.
pub(super) type TransferKey = (PgId, OsdId, HObject);

/// The version of which the member has the object, if it does.
type Base = Option<u64>;

/// An object on its way from here.
#[derive(Debug)]
pub(super) struct Transfer {
    /// Number of the transfer in the high half, of the chunk in the low half.
    seq: u32,
    base: Base,
    /// What is sent; `None`: everything.
    parts: Option<Parts>,
    /// The member keeps what it has of the rest.
    keeps: bool,
    /// The first chunk offers this, and the member has yet to say whether it begins so.
    offer: Option<Offer>,
    pub size: u64,
    pub offset: u64,
    /// Last omap key that was sent; `None` when all were.
    omap_after: Option<Bytes>,
    /// Changed omap keys that are yet to be sent, to a member that keeps the others.
    keys: Option<Box<Keys>>,
    sent: Option<Chunk>,
    /// The first chunk, with everything but omap and data, has been made.
    begun: bool,
    /// The object was written after the last chunk was sent.
    outdated: bool,
    /// So were data of the next chunk, which are being read.
    overtaken: bool,
    /// Data of the next chunk, bytes.
    pub chunk_bytes: u64,
    /// Reads of it that have failed, one after the other.
    pub reads_failed: u32,
    /// What the next chunk waits for.
    token: Option<u64>,
}

/// All objects on their way from here.
#[derive(Debug, Default)]
pub(super) struct Sending {
    pub transfers: BTreeMap<TransferKey, Transfer>,
    /// To joiners, when others have come to their end.
    pub later: VecDeque<(TransferKey, Base)>,
    /// They go on when nothing is delayed.
    pub stalled: Vec<TransferKey>,
    /// Number of the last transfer.
    last: u16,
}

impl Sending {
    /// Objects of this PG wait in line, and none is on its way.
    pub fn is_waiting(&self, pg: PgId) -> bool {
        let first = (pg, OsdId(0), HObject::min());
        let under_way = self.transfers.range(first..).next().is_some_and(|((of, ..), _)| *of == pg);
        !under_way && self.later.iter().any(|((of, ..), _)| *of == pg)
    }
}

impl Transfer {
    fn is_between_chunks(&self) -> bool {
        self.sent.is_none() && self.token.is_none()
    }

    /// About how much the next chunk reads.
    fn next_bytes(&mut self) -> u64 {
        if self.keys.is_some() || self.omap_after.is_some() {
            return self.chunk_bytes;
        }
        self.look_for_parts();
        self.chunk_bytes.min(self.size.saturating_sub(self.offset))
    }

    /// No data are left to be sent.
    fn is_at_end(&self) -> bool {
        match &self.parts {
            Some(parts) => parts.next(self.offset, self.size).is_none(),
            None => self.offset >= self.size,
        }
    }

    /// Goes to what has changed next, and to the end of what lies close behind it.
    fn look_for_parts(&mut self) {
        let Some(parts) = &self.parts else { return };
        let Some((offset, mut end)) = parts.next(self.offset, self.size) else { return };
        let most = (offset + self.chunk_bytes).min(self.size);
        while end < most
            && let Some((next, behind)) = parts.next(end, most)
            && next - end <= GAP_BYTES_MAX
        {
            end = behind;
        }
        (self.offset, self.chunk_bytes) = (offset, end.min(most) - offset);
    }

    /// The object is changed.
    fn note(&mut self, changes: &[Change]) {
        self.outdated = true;
        let end = self.offset.saturating_add(self.chunk_bytes);
        let within =
            |offset: u64, len: u64| offset < end && offset.saturating_add(len) > self.offset;
        self.overtaken |= changes.iter().any(|change| match change {
            Change::Write { offset, data } => within(*offset, data.len() as u64),
            Change::Zero { offset, len } => within(*offset, *len),
            Change::Truncate { .. } | Change::Remove | Change::CopyOf { .. } => true,
            _ => false,
        });
    }
}

/// Leaves only these parts of the data of `chunk`.
fn keep_parts(chunk: &mut Chunk, parts: &Parts) {
    let (start, end) = (chunk.offset, chunk.offset + chunk.data.len() as u64);
    let mut from = start;
    while let Some((offset, behind)) = parts.next(from, end) {
        chunk.parts.push((offset, behind - offset));
        from = behind;
    }
    let of = |(offset, len): &(u64, u64)| {
        let at = (offset - start) as usize;
        chunk.data.slice(at..at + *len as usize)
    };
    chunk.data = match &chunk.parts[..] {
        [one] => of(one),
        parts => parts.iter().map(of).collect::<Vec<_>>().concat().into(),
    };
}

/// Size, xattrs and omap header; all of an object that is missing or empty. Of one that the member has, what
/// is not in the changed parts of its data stays.
fn first_chunk(store: &Store, object: &HObject, t: &mut Transfer) -> Result<Chunk, Miss> {
    let copy = Bytes::copy_from_slice;
    let mut chunk = Chunk { first: true, ..Chunk::default() };
    match store.stat(object)? {
        None => {
            t.parts = None;
            chunk.absent = true;
            chunk.last = true;
        }
        Some(stat) => {
            chunk.size = stat.size;
            store.xattrs(object, &mut |n, v| chunk.xattrs.push((copy(n), copy(v))))?;
            t.size = stat.size;
            t.keeps = t.parts.is_some();
            chunk.keep = t.keeps;
            t.keys = t.parts.as_mut().and_then(|parts| parts.keys.take());
            chunk.keys_follow = t.keys.is_some();
            chunk.omap_gone = t.keys.iter().flat_map(|keys| keys.ranges.clone()).collect();
            if !chunk.keep || chunk.keys_follow {
                chunk.omap_header = copy(store.omap_header(object)?);
            }
            if !chunk.keep {
                t.omap_after = (stat.omap_count > 0).then(Bytes::new);
            }
            if stat.size > 0 && !chunk.keys_follow && !(t.keeps && sharing::has_omap(&stat)) {
                t.offer = sharing::find(store, object, stat.size, t.base.filter(|_| t.keeps))?;
                chunk.beginning = t.offer.as_ref().map(|offer| Box::new(offer.beginning.clone()));
            }
            chunk.last =
                t.omap_after.is_none() && t.keys.is_none() && t.offer.is_none() && t.is_at_end();
        }
    }
    t.begun = true;
    Ok(chunk)
}

/// The next omap pairs.
fn omap_chunk(store: &Store, object: &HObject, t: &mut Transfer) -> Result<Chunk, Miss> {
    let start = t.omap_after.as_deref().filter(|after| !after.is_empty());
    let mut chunk = Chunk::default();
    let (mut bytes, mut more) = (0, false);
    store.omap_scan(object, start, b"", &mut |k, v| {
        if chunk.omap.len() == CHUNK_PAIRS || bytes > CHUNK_OMAP_BYTES {
            more = true;
            return false;
        }
        bytes += k.len() + v.len();
        chunk.omap.push((Bytes::copy_from_slice(k), Bytes::copy_from_slice(v)));
        true
    })?;
    t.omap_after = if more { chunk.omap.last().map(|(k, _)| k.clone()) } else { None };
    chunk.last = t.omap_after.is_none() && t.size == 0;
    Ok(chunk)
}

/// The next omap keys that have changed: with their values, or as gone.
fn keys_chunk(store: &Store, object: &HObject, t: &mut Transfer) -> Result<Chunk, Miss> {
    let (mut chunk, mut bytes) = (Chunk::default(), 0);
    let Some(keys) = &mut t.keys else { return Ok(chunk) };
    while let Some(key) = keys.single.first().cloned()
        && bytes < CHUNK_OMAP_BYTES
    {
        let count = chunk.omap.len() + chunk.omap_gone.len();
        match store.omap_get(object, &key) {
            Err(miss) if count == 0 => return Err(miss),
            Ok(Some(value)) if count < CHUNK_PAIRS => {
                bytes += value.len();
                chunk.omap.push((key, Bytes::copy_from_slice(value)));
            }
            Ok(None) if count < CHUNK_PAIRS => {
                chunk.omap_gone.push((key.clone(), [&key[..], &[0]].concat().into()))
            }
            _ => break,
        }
        keys.single.pop_first();
    }
    t.keys.take_if(|keys| keys.single.is_empty());
    chunk.last = t.keys.is_none() && t.is_at_end();
    Ok(chunk)
}

impl Shard {
    pub(super) fn start_transfer(
        &mut self,
        turn: &mut Turn<'_>,
        pg: PgId,
        to: OsdId,
        object: HObject,
        base: Base,
    ) {
        let key = (pg, to, object);
        if self.pgs.get(&pg).is_some_and(|slot| slot.pg.is_replica()) {
            // An earlier one may be of older contents.
            self.sending.transfers.remove(&key);
        }
        if let Some(t) = self.sending.transfers.get(&key) {
            // Asked again: the chunk or its answer may have been lost.
            match t.sent {
                // What the member had is gone.
                _ if t.keeps && base.is_none() => drop(self.sending.transfers.remove(&key)),
                None => return,
                // What was written since may have arrived: the object begins anew.
                Some(_) if t.outdated => drop(self.sending.transfers.remove(&key)),
                Some(_) => return self.send_chunk(turn, key),
            }
        }
        let held = self.pgs.get(&pg).and_then(|slot| slot.pg.held_by(to));
        if held.is_some_and(|flags| {
            !self.has_free_transfer()
                || self.waits_for_space(pg, to)
                || turn.view.map.flags & flags != 0
        }) {
            if !self.sending.later.iter().any(|(later, _)| *later == key) {
                self.sending.later.push_back((key, base));
            }
            return;
        }
        self.sending.last = self.sending.last.wrapping_add(1).max(1);
        let seq = (self.sending.last as u32) << 16;
        let transfer = Transfer {
            seq,
            base,
            parts: None,
            keeps: false,
            offer: None,
            size: 0,
            offset: 0,
            omap_after: None,
            keys: None,
            sent: None,
            begun: false,
            outdated: false,
            overtaken: false,
            chunk_bytes: self.chunk_bytes(held.is_some()),
            reads_failed: 0,
            token: None,
        };
        self.sending.transfers.insert(key.clone(), transfer);
        self.schedule_chunk(turn, key);
    }

    /// A client changes an object that may be on its way to joiners.
    pub(super) fn note_change(&mut self, pg: PgId, object: &HObject, changes: &[Change]) {
        if self.sending.transfers.is_empty() {
            return;
        }
        let Some(slot) = self.pgs.get(&pg) else { return };
        for osd in slot.pg.joiners() {
            if let Some(t) = self.sending.transfers.get_mut(&(pg, osd, object.clone())) {
                t.note(changes);
            }
        }
    }

    pub(super) fn to_joiners_max(&self) -> usize {
        self.backfills * if self.has_clients() { TO_JOINERS_BESIDE_CLIENTS } else { TO_JOINERS_MAX }
    }

    /// Transfers to an OSD that is too full do not count, or they would stop the recovery of all other PGs.
    fn has_free_transfer(&self) -> bool {
        let is_stuck =
            |(pg, to, _): &TransferKey| self.pgs.get(pg).is_some_and(|s| s.is_too_full(*to));
        let (transfers, most) = (&self.sending.transfers, self.to_joiners_max());
        transfers.len() < most
            || transfers.keys().filter(|key| !is_stuck(key)).nth(most.saturating_sub(1)).is_none()
    }

    /// Whether `to` is too full for this PG, and a transfer is in flight already that will find out when that ends.
    fn waits_for_space(&self, pg: PgId, to: OsdId) -> bool {
        let mut of_target = self.sending.transfers.range((pg, to, HObject::min())..);
        self.pgs.get(&pg).is_some_and(|slot| slot.is_too_full(to))
            && of_target.next().is_some_and(|((of, osd, _), _)| (*of, *osd) == (pg, to))
    }

    /// Data of the next chunk. Where it is not for a joiner, clients wait for it.
    fn chunk_bytes(&self, to_joiner: bool) -> u64 {
        if to_joiner && self.has_clients() { CHUNK_BYTES_BESIDE_CLIENTS } else { CHUNK_BYTES }
    }

    /// Begins what there was no place for, or what a flag held back.
    pub(super) fn begin_transfers(&mut self, turn: &mut Turn<'_>) {
        self.sort_line();
        for _ in 0..self.sending.later.len() {
            if !self.has_free_transfer() {
                return;
            }
            let Some(((pg, to, object), base)) = self.sending.later.pop_front() else { return };
            self.start_transfer(turn, pg, to, object, base);
        }
    }

    /// Goes on with transfers that waited for the store to take what is delayed.
    pub(super) fn run_stalled(&mut self, turn: &mut Turn<'_>) {
        if self.sending.stalled.is_empty() || !self.delayed.is_empty() {
            return;
        }
        for key in std::mem::take(&mut self.sending.stalled) {
            if self.sending.transfers.get(&key).is_some_and(Transfer::is_between_chunks) {
                self.next_chunk(turn, key);
            }
        }
    }

    /// Sends what was made last. It is true of the object now.
    fn send_chunk(&mut self, turn: &mut Turn<'_>, key: TransferKey) {
        let (pg, to, _) = key;
        let as_of = self.pgs.get(&pg).map_or(0, |slot| slot.pg.log().head().version);
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        let Some(chunk) = t.sent.clone() else { return };
        (t.outdated, t.overtaken) = (false, false);
        let body = Body::Push { object: key.2, seq: t.seq, chunk: Chunk { as_of, ..chunk } };
        self.send(turn, pg, to, body);
    }

    /// Makes and sends the chunk that comes next, or waits for what it needs.
    pub(super) fn next_chunk(&mut self, turn: &mut Turn<'_>, key: TransferKey) {
        if !self.delayed.is_empty() {
            // The object may be without a write that the log has.
            return self.sending.stalled.push(key);
        }
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        let first = !t.begun;
        let made = if first {
            let pg = self.pgs.get(&key.0).map(|slot| &slot.pg);
            let parts = t.base.and_then(|base| pg?.parts_changed(&key.2, base));
            t.parts = parts.cloned();
            first_chunk(&self.store, &key.2, t)
        } else if t.keys.is_some() {
            keys_chunk(&self.store, &key.2, t)
        } else if t.omap_after.is_some() {
            omap_chunk(&self.store, &key.2, t)
        } else {
            return self.read_chunk(turn, key);
        };
        match made {
            Ok(chunk) => {
                t.sent = Some(chunk);
                if first && let Some(slot) = self.pgs.get_mut(&key.0) {
                    slot.pg.on_begun(key.1, &key.2);
                }
                self.send_chunk(turn, key);
            }
            Err(miss) => {
                let token = self.wait(&miss, ReadTarget::Transfer(key.clone()), turn.out);
                if let Some(t) = self.sending.transfers.get_mut(&key) {
                    t.token = Some(token);
                }
            }
        }
    }

    fn read_chunk(&mut self, turn: &mut Turn<'_>, key: TransferKey) {
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        let token = self.next_token;
        self.next_token += 1;
        t.token = Some(token);
        t.overtaken = false;
        if t.is_at_end() {
            // Nothing has to come after the beginning, which could not be the last chunk.
            t.token = None;
            let next_bytes = self.next_chunk_bytes(&key);
            return self.end_chunk(turn, key, Chunk::default(), next_bytes);
        }
        t.look_for_parts();
        match self.store.read(&key.2, t.offset, t.chunk_bytes, token, &mut self.store_fx) {
            Ok(ReadStart::Ready(data)) => self.on_transfer_read(turn, key, token, Ok(data)),
            Ok(ReadStart::Pending) => {
                self.reads.insert(token, ReadTarget::Transfer(key));
                self.flush_store(turn.out);
            }
            Err(e) => self.on_transfer_read(turn, key, token, Err(e)),
        }
    }

    /// True if the transfer waits for this; what an earlier one waited for does not count.
    fn take_waited(&mut self, key: &TransferKey, token: u64) -> bool {
        let waits = |t: &&mut Transfer| t.token == Some(token);
        self.sending.transfers.get_mut(key).filter(waits).is_some_and(|t| t.token.take().is_some())
    }

    /// The copy stays where it is; peering asks for it again and finds the same error.
    pub(super) fn end_transfer(&mut self, key: &TransferKey, error: ReadError, out: &mut Vec<Out>) {
        out.push(Out::Alarm(format!("pg {}: {} cannot be copied: {error}", key.0, key.2)));
        self.sending.transfers.remove(key);
    }

    pub(super) fn on_transfer_metadata(
        &mut self,
        turn: &mut Turn<'_>,
        key: TransferKey,
        token: u64,
        result: Result<(), ReadError>,
    ) {
        if !self.take_waited(&key, token) {
            return;
        }
        match result {
            Ok(()) => self.next_chunk(turn, key),
            Err(e) => self.end_transfer(&key, e, turn.out),
        }
    }

    pub(super) fn on_transfer_read(
        &mut self,
        turn: &mut Turn<'_>,
        key: TransferKey,
        token: u64,
        result: Result<ReadData, ReadError>,
    ) {
        if !self.take_waited(&key, token) {
            return;
        }
        let next_bytes = self.next_chunk_bytes(&key);
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        if t.overtaken {
            t.chunk_bytes = (t.chunk_bytes / 4).max(CHUNK_BYTES_MIN);
            return self.next_chunk(turn, key);
        }
        let data = match result {
            Ok(data) => data.into_bytes(),
            // It was removed after the last chunk, and the joiner knows.
            Err(ReadError::NotFound) if t.seq & 0xffff > 0 => Bytes::new(),
            Err(e @ (ReadError::Io { .. } | ReadError::Corrupt(_))) => {
                return self.on_unreadable(turn, key, e);
            }
            Err(e) => return self.end_transfer(&key, e, turn.out),
        };
        let mut chunk = Chunk { offset: t.offset, data, ..Chunk::default() };
        if let Some(parts) = &t.parts {
            keep_parts(&mut chunk, parts);
        }
        self.end_chunk(turn, key, chunk, next_bytes);
    }

    pub(super) fn next_chunk_bytes(&self, key: &TransferKey) -> u64 {
        self.chunk_bytes(self.is_to_joiner(key))
    }

    /// Clients are served without it.
    fn is_to_joiner(&self, key: &TransferKey) -> bool {
        self.pgs.get(&key.0).and_then(|slot| slot.pg.held_by(key.1)).is_some()
    }

    /// Makes the next chunk: at once if clients wait for it.
    fn schedule_chunk(&mut self, turn: &mut Turn<'_>, key: TransferKey) {
        let class = match self.pgs.get(&key.0).and_then(|slot| slot.pg.held_by(key.1)) {
            None => return self.next_chunk(turn, key),
            Some(maps::map_flags::NORECOVER) => Class::Recovery,
            Some(_) => Class::Backfill,
        };
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        let (bytes, seq) = (t.next_bytes(), t.seq);
        self.schedule(turn, class, bytes, Step::Chunk(Box::new(key), seq));
    }

    pub(super) fn go_on_sending(&mut self, turn: &mut Turn<'_>, key: TransferKey, seq: u32) {
        if self.sending.transfers.get(&key).is_some_and(|t| t.seq == seq && t.is_between_chunks()) {
            self.next_chunk(turn, key);
        }
    }

    /// Sends what there is of the next data, and goes on behind them.
    pub(super) fn end_chunk(
        &mut self,
        turn: &mut Turn<'_>,
        key: TransferKey,
        mut chunk: Chunk,
        next_bytes: u64,
    ) {
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        t.offset += std::mem::replace(&mut t.chunk_bytes, next_bytes);
        t.reads_failed = 0;
        chunk.last = t.is_at_end();
        t.sent = Some(chunk);
        self.send_chunk(turn, key);
    }

    /// The member has the whole object already.
    pub(super) fn on_had(&mut self, turn: &mut Turn<'_>, had: ChunkId) {
        let ChunkId { pg, from, object, seq } = had;
        let key = (pg, from, object);
        if self.sending.transfers.get(&key).is_some_and(|t| t.seq == seq && t.sent.is_some()) {
            self.end_of_transfer(turn, key);
        }
    }

    fn end_of_transfer(&mut self, turn: &mut Turn<'_>, key: TransferKey) {
        self.sending.transfers.remove(&key);
        self.begin_transfers(turn);
        let (pg, to, object) = key;
        self.note_copied(pg, 1, 0);
        self.pg_input(turn, pg, PgInput::Pushed { to, object });
    }

    fn note_copied(&mut self, pg: PgId, objects: u64, bytes: usize) {
        if let Some(slot) = self.pgs.get_mut(&pg) {
            slot.copied.0 += objects;
            slot.copied.1 += bytes as u64;
            slot.changed = true;
        }
    }

    /// `begun`: the object has the beginning that was offered.
    pub(super) fn on_chunk_ack(&mut self, turn: &mut Turn<'_>, acked: ChunkId, begun: bool) {
        let ChunkId { pg, from, object, seq } = acked;
        let key = (pg, from, object);
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        if t.seq != seq || t.sent.is_none() {
            return;
        }
        if !begun && t.sent.as_ref().is_some_and(|chunk| chunk.keys_follow) {
            // A member of an earlier release gets the whole object.
            return self.start_transfer(turn, pg, from, key.2, None);
        }
        if let Some(offer) = t.offer.take().filter(|_| begun) {
            (t.parts, t.keeps) = (Some(offer.parts), false);
        }
        let (last, bytes) = t.sent.take().map_or((false, 0), |c| (c.last, c.data.len()));
        self.note_copied(key.0, 0, bytes);
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        if last {
            return self.end_of_transfer(turn, key);
        }
        t.seq += 1;
        self.schedule_chunk(turn, key);
    }
}
