//! A small test world for one PG on three OSDs. A seed chooses the order of messages and disk writes. Crashes lose what
//! was not durable, and disks can be replaced by empty ones. An object is a few blocks, each of which holds the ID of
//! its last write.
//!
//! [`every`] tries every order of events in a short scenario. [`orders`] tries, in longer ones, every order that
//! differs from the default in one choice.

mod doubts;
mod every;
mod orders;
mod returns;
mod schemes;

use super::log::EntryKind;
use super::replicate::NewWrite;
use super::*;
use messenger::messages::internal::pg_state;
use messenger::messages::peer::Change;
use messenger::messages::peer::{Chunk, PeerMessage, Redundant, RepAck};
use std::collections::{BTreeMap, VecDeque};
use types::enc::Decode;
use types::{EntityName, ReqId};

/// The epoch, the PG's mapping, and for each OSD its `up_thru` and the epoch in which it was last marked down.
#[derive(Debug, Clone)]
struct Map(Epoch, Mapping, [u32; 3], [u32; 3]);

/// A map that a starting OSD applies before it is marked up.
struct Past<'a>(&'a Map);
#[deny(clippy::missing_trait_methods)]
impl MapView for Past<'_> {
    fn epoch(&self) -> Epoch {
        self.0.epoch()
    }
    fn mapping(&self, pg: PgId) -> Option<Mapping> {
        self.0.mapping(pg)
    }
    fn former_osds(&self, pg: PgId) -> Vec<OsdId> {
        self.0.former_osds(pg)
    }
    fn is_up(&self, osd: OsdId) -> bool {
        self.0.is_up(osd)
    }
    fn up_from(&self, osd: OsdId) -> Epoch {
        self.0.up_from(osd)
    }
    fn lost_at(&self, osd: OsdId) -> Epoch {
        self.0.lost_at(osd)
    }
    fn store_replaced_at(&self, osd: OsdId) -> Epoch {
        self.0.store_replaced_at(osd)
    }
    fn has_enough_rooms(&self, pool: PoolId, acting: &[OsdId]) -> bool {
        self.0.has_enough_rooms(pool, acting)
    }
    fn down_at(&self, osd: OsdId) -> Epoch {
        self.0.down_at(osd)
    }
    fn up_thru(&self, osd: OsdId) -> Epoch {
        self.0.up_thru(osd)
    }
    fn is_dead(&self, osd: OsdId) -> bool {
        self.0.is_dead(osd)
    }
    fn is_lost(&self, osd: OsdId) -> bool {
        self.0.is_lost(osd)
    }
    fn answered_at(&self, osd: OsdId) -> Instant {
        self.0.answered_at(osd)
    }
    fn osds(&self) -> Vec<OsdId> {
        self.0.osds()
    }
    fn booted(&self) -> bool {
        false
    }
    fn died_before_pool(&self, osd: OsdId, pool: PoolId) -> bool {
        self.0.died_before_pool(osd, pool)
    }
    fn has_served(&self, pg: PgId) -> bool {
        self.0.has_served(pg)
    }
}
impl MapView for Map {
    fn epoch(&self) -> Epoch {
        self.0
    }
    fn mapping(&self, _: PgId) -> Option<Mapping> {
        Some(self.1.clone())
    }
    fn former_osds(&self, _: PgId) -> Vec<OsdId> {
        Vec::new()
    }
    fn is_up(&self, osd: OsdId) -> bool {
        self.1.names(osd)
    }
    fn down_at(&self, osd: OsdId) -> Epoch {
        Epoch(self.3[osd.0 as usize])
    }
    fn up_thru(&self, osd: OsdId) -> Epoch {
        Epoch(self.2[osd.0 as usize])
    }
    fn is_dead(&self, osd: OsdId) -> bool {
        !self.is_up(osd)
    }
    fn answered_at(&self, _: OsdId) -> Instant {
        Instant::ZERO
    }
    fn osds(&self) -> Vec<OsdId> {
        (0..3).map(OsdId).collect()
    }
    fn booted(&self) -> bool {
        true
    }
    fn died_before_pool(&self, _: OsdId, _: PoolId) -> bool {
        false
    }
    fn has_served(&self, _: PgId) -> bool {
        false
    }
}

#[derive(Debug, Default, Clone)]
struct Disk {
    meta: BTreeMap<Bytes, Bytes>,
    /// The blocks of each object, by offset.
    objects: BTreeMap<HObject, BTreeMap<u64, Bytes>>,
}

#[derive(Debug, Clone)]
enum Then {
    Tell(Token),
    /// An object that this OSD has pushed in this interval.
    Received(u32, Epoch),
}

#[derive(Clone)]
struct World {
    pgs: Vec<Option<Pg>>,
    disks: Vec<Disk>,
    /// The transactions of each OSD that are not durable yet, in order.
    pending: Vec<VecDeque<(PgTxn, Then)>>,
    /// The messages in flight between each pair of OSDs, in order.
    wire: BTreeMap<(u32, u32), VecDeque<(Epoch, Body)>>,
    up_from: [u32; 3],
    map: Map,
    /// All maps.
    history: Vec<Map>,
    size: u32,
    /// The pool's `min_size`.
    needed: u32,
    /// Recovery targets count towards `needed`.
    counts_targets: bool,
    is_chain: bool,
    /// The requests of the PGs to the monitor.
    map_requests: VecDeque<(u32, Effect)>,
    /// The PG's `pg_temp`.
    lent: Vec<OsdId>,
    /// The last acknowledged write of each block.
    acked: BTreeMap<(HObject, u64), u64>,
    acked_count: usize,
    /// Writes that wait for recovery targets, each with its primary.
    degraded: Vec<(usize, u64)>,
    /// The writes to which a tail has replied. Those with even IDs are marked for that.
    tail_replies: Vec<u64>,
    /// The number of pushes that had only the changed parts of an object.
    parts_sent: usize,
    /// The number of pushes of whole objects, and the number of blocks in all pushes.
    wholes_sent: usize,
    blocks_sent: usize,
    /// The number of backfill targets that have reported that they kept their objects.
    kept: usize,
    /// The OSD whose reads for pushes fail.
    damaged: Option<usize>,
    random: u64,
    /// If set, this chooses the order of events instead of `random`.
    order: Option<orders::Order>,
}

const ID: PgId = PgId { pool: PoolId(1), seed: 0 };
/// The number of seeds that each test runs.
const SEEDS: u64 = 60;
/// The number of objects, which are written round robin.
const OBJECTS: u64 = 23;

fn object_of(write_id: u64) -> HObject {
    HObject::head(ID.pool, "", "", &format!("o{}", write_id % OBJECTS))
}
fn offset_of(write_id: u64) -> u64 {
    write_id % 4 * 10_000
}

impl World {
    fn roll(&mut self, n: usize) -> usize {
        if let Some(order) = &mut self.order {
            return order.choose(n);
        }
        self.random =
            self.random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.random >> 33) as usize % n
    }
    fn perform(&mut self, osd: usize, fx: Vec<Effect>) {
        for effect in fx {
            match effect {
                Effect::Send { to, body } => self.post(osd, to, body),
                Effect::Replicate { to, message } => {
                    self.post(osd, to, PeerMessage::decode(&message).unwrap().body)
                }
                Effect::Persist { txn, token } => {
                    self.pending[osd].push_back((txn, Then::Tell(token)));
                }
                Effect::Pull { from, object, base } => {
                    self.post(osd, from, Body::Pull { object, base })
                }
                Effect::Push { to, .. } if self.damaged == Some(osd) => {
                    let (primary, mut fx) = (self.map.1.primary.unwrap(), Vec::new());
                    let pg = self.pgs[primary.0 as usize].as_mut().unwrap();
                    let is_avoided = match to == primary {
                        true => pg.on_source_damage(Instant(1), &self.map, &mut fx),
                        false => pg.on_own_damage(&self.map, &mut fx),
                    };
                    assert!(is_avoided, "a bad block replaces a good one");
                    self.perform(primary.0 as usize, fx);
                }
                Effect::Push { to, object, base } => self.push(osd, to, object, base),
                Effect::Reply { write_id: WriteId(write_id) }
                | Effect::TailReply(TailReply { user_version: write_id, .. }) => {
                    self.check_acknowledged(write_id);
                    match effect {
                        Effect::Reply { .. } => self.acked_count += 1,
                        _ => self.tail_replies.push(write_id),
                    }
                }
                Effect::List { after } => {
                    let (objects, done) = self.listed(osd, &after);
                    self.input(osd, Input::Listed { after, objects, done });
                }
                Effect::Wipe => {
                    self.disks[osd].objects.clear();
                    self.pending[osd].iter_mut().for_each(|(txn, _)| txn.changes.clear());
                    self.input(osd, Input::Wiped);
                }
                Effect::RemoveSurplus { after, objects, done, .. } => {
                    let upto = if done { None } else { objects.last().cloned() };
                    let is_surplus = |o: &HObject| {
                        let within = *o > after && upto.as_ref().is_none_or(|upto| o < upto);
                        within && !objects.contains(o)
                    };
                    self.disks[osd].objects.retain(|o, _| !is_surplus(o));
                    for (txn, _) in &mut self.pending[osd] {
                        if txn.object.as_ref().is_some_and(is_surplus) {
                            txn.changes.clear();
                        }
                    }
                    self.input(osd, Input::SurplusRemoved { after, upto });
                }
                request @ (Effect::Alive { .. } | Effect::PgTemp { .. }) => {
                    self.map_requests.push_back((osd as u32, request));
                }
                Effect::Gone => self.pgs[osd] = None,
                Effect::Recovered { hash } => {
                    let is_due = |(_, write_id): &mut (usize, u64)| {
                        hash.is_none_or(|hash| hash == object_of(*write_id).hash)
                    };
                    let due: Vec<_> = self.degraded.extract_if(.., is_due).collect();
                    due.into_iter().for_each(|(_, write_id)| self.write(write_id));
                }
                Effect::Interval => self.degraded.retain(|(primary, _)| *primary != osd),
                Effect::Undecodable { from, error } => panic!("from osd.{from}: {error}"),
                // The mapping of these worlds names every OSD that is up.
                Effect::Stray(stray) => panic!("osd.{stray} is a stray"),
                Effect::Active => {}
            }
        }
    }
    fn push(&mut self, osd: usize, to: OsdId, object: HObject, base: Option<u64>) {
        // One chunk has all that is sent, with offsets in place of keys.
        let found = self.visible(osd).objects.remove(&object);
        let pg = self.pgs[osd].as_mut().unwrap();
        pg.targets.on_begun(to, &object);
        let parts = base.and_then(|base| pg.local.changed.parts(&object, base));
        let is_sent = |at: &u64| parts.iter().all(|p| p.next(*at, at + 1).is_some());
        let blocks = found.into_iter().flatten().filter(|(at, _)| is_sent(at));
        let omap = blocks.map(|(at, data)| (at.to_le_bytes().to_vec().into(), data));
        let keep = parts.is_some();
        self.parts_sent += keep as usize;
        self.wholes_sent += !keep as usize;
        let chunk = Chunk { omap: omap.collect(), keep, ..Chunk::default() };
        self.blocks_sent += chunk.omap.len();
        self.post(osd, to, Body::Push { object, seq: 0, chunk: Box::new(chunk) });
    }
    fn check_acknowledged(&mut self, write_id: u64) {
        let block = (object_of(write_id), offset_of(write_id));
        let has_it = |disk: &&Disk| {
            let data = disk.objects.get(&block.0).and_then(|blocks| blocks.get(&block.1));
            data.is_some_and(|data| u64::from_le_bytes(data[..].try_into().unwrap()) >= write_id)
        };
        let copies = self.disks.iter().filter(has_it).count();
        assert!(
            copies >= self.needed as usize,
            "write {write_id} is acknowledged with {copies} copies"
        );
        let last = self.acked.entry(block).or_default();
        *last = write_id.max(*last);
    }
    fn post(&mut self, from: usize, to: OsdId, body: Body) {
        let epoch = self.pgs[from].as_ref().map_or(self.map.0, Pg::epoch);
        self.wire.entry((from as u32, to.0)).or_default().push_back((epoch, body));
    }
    fn input(&mut self, osd: usize, input: Input) {
        let mut fx = Vec::new();
        let Some(pg) = &mut self.pgs[osd] else { return };
        pg.handle(Instant(100_000_000_000), &self.map, input, &mut fx);
        let ack = pg.take_ack();
        self.perform(osd, fx);
        if let Some(super::acks::Ack { to, version, .. }) = ack {
            self.post(osd, to, Body::RepAck(RepAck { version, space: Default::default() }));
        }
    }
    /// The next objects after this one, and whether they are the last.
    fn listed(&self, osd: usize, after: &HObject) -> (Vec<HObject>, bool) {
        let mut rest = self.visible(osd).objects.into_keys().filter(|o| o > after);
        let objects = rest.by_ref().take(2).collect();
        (objects, rest.next().is_none())
    }
    fn visible(&self, osd: usize) -> Disk {
        let mut disk = self.disks[osd].clone();
        self.pending[osd].iter().for_each(|(txn, _)| apply(&mut disk, txn));
        disk
    }
    /// Completes one randomly chosen message or disk write. Returns false if nothing is in flight.
    fn step(&mut self) -> bool {
        let wires: Vec<_> =
            self.wire.iter().filter(|(_, q)| !q.is_empty()).map(|(k, _)| *k).collect();
        let disks: Vec<usize> = (0..3).filter(|o| !self.pending[*o].is_empty()).collect();
        let n = wires.len() + disks.len() + !self.map_requests.is_empty() as usize;
        if n == 0 {
            return false;
        }
        let pick = self.roll(n);
        if pick == wires.len() + disks.len() {
            self.grant();
            return true;
        }
        if let Some((from, to)) = wires.get(pick) {
            let (epoch, body) = self.wire.get_mut(&(*from, *to)).unwrap().pop_front().unwrap();
            self.deliver(*from, *to as usize, epoch, body);
        } else {
            let osd = disks[pick - wires.len()];
            let (txn, then) = self.pending[osd].pop_front().unwrap();
            apply(&mut self.disks[osd], &txn);
            match then {
                Then::Tell(token) => self.input(osd, Input::Durable(token)),
                Then::Received(from, since) => {
                    if self.pgs[osd].as_ref().is_some_and(|pg| pg.since() == since) {
                        let (object, mut fx) = (txn.object.unwrap(), Vec::new());
                        self.pgs[osd].as_mut().unwrap().local.on_last_chunk(&object, &mut fx);
                        self.perform(osd, fx);
                        self.post(
                            osd,
                            OsdId(from),
                            Body::PushAck { object: object.clone(), seq: 0, begun: false },
                        );
                        self.input(osd, Input::Received { object });
                    }
                }
            }
        }
        true
    }
    fn deliver(&mut self, from: u32, to: usize, epoch: Epoch, body: Body) {
        let Some(since) = self.pgs[to].as_ref().map(Pg::since) else { return };
        self.kept += matches!(body, Body::Kept { .. }) as usize;
        match body {
            Body::Push { .. } | Body::PushAck { .. } | Body::List { .. } if epoch < since => {}
            Body::List { after } => {
                let (objects, done) = self.listed(to, &after);
                self.post(to, OsdId(from), Body::Listed { after, objects, done });
            }
            Body::Push { object, chunk, .. } => {
                let is_there = self.visible(to).objects.contains_key(&object);
                let (pg, mut fx) = (self.pgs[to].as_mut().unwrap(), Vec::new());
                let becomes = match pg.local.dirt(&object) {
                    Some(Dirt::Untouched) if is_there => Dirt::Spared,
                    Some(Dirt::Untouched) => Dirt::Added,
                    _ => Dirt::Lacking,
                };
                let offset = |(at, _): &(Bytes, _)| u64::from_le_bytes(at[..].try_into().unwrap());
                let parts = chunk.omap.iter().map(|block| (offset(block), 8)).collect();
                let whole = Chunk { first: true, last: true, size: 1 << 20, ..Chunk::default() };
                pg.note_chunk(&object, &Chunk { keep: chunk.keep, parts, ..whole });
                pg.local.on_first_chunk(&object, becomes, pg.is_recovery_target(), &mut fx);
                self.perform(to, fx);
                let mut changes = if chunk.keep { vec![] } else { vec![Change::Remove] };
                let write = |block| Change::Write { offset: offset(block), data: block.1.clone() };
                changes.extend(chunk.omap.iter().map(write));
                let txn = PgTxn { object: Some(object), changes, meta: Vec::new() };
                self.pending[to].push_back((txn, Then::Received(from, since)));
            }
            Body::PushAck { object, .. } => {
                self.input(to, Input::Pushed { to: OsdId(from), object });
            }
            body => self.input(to, Input::Message { from: OsdId(from), epoch, body }),
        }
    }
    /// Lets the monitor carry out a request of a PG.
    fn grant(&mut self) {
        match self.map_requests.pop_front() {
            Some((osd, Effect::Alive { epoch })) if self.pgs[osd as usize].is_some() => {
                let thru = &mut self.map.2[osd as usize];
                *thru = epoch.0.max(*thru);
            }
            Some((_, Effect::PgTemp { acting })) if acting != self.lent => self.lent = acting,
            _ => return,
        }
        self.remap();
    }
    fn remap(&mut self) {
        let up: Vec<(u32, u32)> = (0..3)
            .filter(|o| self.pgs[*o].is_some())
            .map(|o| (o as u32, self.up_from[o]))
            .collect();
        let mut mapping = interval::tests::mapping(&up, self.size);
        let of = |osd: &OsdId| mapping.up.iter().find(|m| m.osd == *osd).copied();
        let lent: Vec<interval::Member> = self.lent.iter().filter_map(of).collect();
        if !lent.is_empty() {
            mapping.primary = Some(lent[0].osd);
            mapping.acting = lent;
        }
        mapping.needed = self.needed;
        mapping.is_chain = self.is_chain;
        if self.counts_targets {
            mapping.count_targets();
        }
        self.map = Map(self.map.0.next(), mapping, self.map.2, self.map.3);
        self.history.push(self.map.clone());
        for osd in 0..3 {
            self.input(osd, Input::Map { gap: false });
        }
    }
    fn crash(&mut self, osd: usize) {
        self.pgs[osd] = None;
        self.degraded.retain(|(primary, _)| *primary != osd);
        self.map.3[osd] = self.map.0.0 + 1;
        self.pending[osd].clear();
        self.wire.retain(|(a, b), _| *a != osd as u32 && *b != osd as u32);
        self.remap();
    }
    fn restart(&mut self, osd: usize) {
        let disk = &self.disks[osd];
        let entries = disk.meta.iter().filter(|(k, _)| k[0] == b'l').map(|(_, v)| v.clone());
        let dirty = disk.meta.iter().filter(|(k, _)| k.starts_with(DIRTY_PREFIX));
        let dirty = dirty.map(|(k, v)| (k.clone(), v.clone()));
        let Some(info) = disk.meta.get(INFO_KEY) else { return self.replace(osd) };
        let mut pg = Pg::load(ID, OsdId(osd as u32), info, dirty, entries).unwrap();
        let batches = disk.meta.iter().filter(|(k, _)| k.starts_with(executed::EXECUTED_PREFIX));
        let batches = Vec::from_iter(batches.map(|(k, v)| (k.clone(), v.clone())));
        pg.local.executed = executed::Executed::load(&batches).unwrap();
        pg.local.set_kept(disk.meta.get(KEPT_KEY).map(|mark| &mark[..]));
        disk.meta
            .get(doubt::DOUBT_KEY)
            .inspect(|value| pg.local.set_doubt(doubt::from_stored(value)));
        let mut fx = Vec::new();
        for map in &self.history {
            pg.handle(Instant(1), &Past(map), Input::Map { gap: false }, &mut fx);
        }
        self.pgs[osd] = Some(pg);
        self.perform(osd, fx);
        self.up_from[osd] = self.map.0.0 + 1;
        self.remap();
    }
    /// Replaces an OSD's disk with an empty one.
    fn replace(&mut self, osd: usize) {
        self.disks[osd] = Disk::default();
        self.up_from[osd] = self.map.0.0 + 1;
        let mut fx = Vec::new();
        let me = OsdId(osd as u32);
        self.pgs[osd] = Pg::create(ID, me, Instant(1), &self.map, Creation::InOldPool, &mut fx);
        self.perform(osd, fx);
        self.remap();
    }
    /// Memory is short on this OSD, so that its record of changes loses its names.
    fn lose_names(&mut self, osd: usize) {
        self.pgs[osd].iter_mut().for_each(|pg| pg.local.changed.give_up_names());
    }
    fn tick(&mut self) {
        for osd in 0..3 {
            self.input(osd, Input::Tick);
        }
    }
    fn write(&mut self, write_id: u64) {
        let Some(primary) = (0..3).find(|o| self.pgs[*o].as_ref().is_some_and(Pg::is_active))
        else {
            return;
        };
        let object = object_of(write_id);
        let is_new = !self.visible(primary).objects.contains_key(&object);
        let pg = self.pgs[primary].as_mut().unwrap();
        let data = Bytes::copy_from_slice(&write_id.to_le_bytes());
        let mut fx = Vec::new();
        if pg.await_targets(std::slice::from_ref(&object), &mut fx) {
            self.degraded.push((primary, write_id));
            return self.perform(primary, fx);
        }
        let write = NewWrite {
            kind: EntryKind::Modify,
            version: pg.next_version(),
            prior: if is_new { EVersion::default() } else { EVersion { epoch: 1, version: 1 } },
            user_version: write_id,
            result: 0,
            reqid: ReqId { name: EntityName::client(1), tid: write_id, inc: 0 },
            object,
            changes: vec![Change::Write { offset: offset_of(write_id), data }],
            data_crc: None,
            outcomes: Vec::new(),
            write_id: Some(WriteId(write_id)),
            tail_replies: write_id.is_multiple_of(2),
            totals: None,
        };
        pg.submit(write, &mut fx);
        self.perform(primary, fx);
    }
}

fn apply(disk: &mut Disk, txn: &PgTxn) {
    for change in &txn.changes {
        let object = txn.object.clone().unwrap();
        match change {
            Change::Write { offset, data } => {
                disk.objects.entry(object).or_default().insert(*offset, data.clone());
            }
            _ => drop(disk.objects.remove(&object)),
        }
    }
    for change in &txn.meta {
        match change {
            MetaChange::Set { key, value } => drop(disk.meta.insert(key.clone(), value.clone())),
            MetaChange::Remove { key } => drop(disk.meta.remove(key)),
            MetaChange::RemoveRange { first, last } => {
                disk.meta.retain(|k, _| k < first || k >= last)
            }
            MetaChange::CloneObject(pair) => {
                let blocks = disk.objects[&pair[0]].clone();
                disk.objects.insert(pair[1].clone(), blocks);
            }
            MetaChange::RemoveObject(object) => drop(disk.objects.remove(object)),
            MetaChange::ChangeObject(_) => unreachable!("these worlds have no verdicts"),
        }
    }
}

impl World {
    fn new(seed: u64, needed: u32) -> Self {
        let mapping = interval::tests::mapping(&[(0, 1), (1, 1), (2, 1)], 3);
        let mapping = Mapping { needed, ..mapping };
        let mut w = Self {
            pgs: vec![None, None, None],
            disks: vec![Disk::default(), Disk::default(), Disk::default()],
            pending: vec![VecDeque::new(), VecDeque::new(), VecDeque::new()],
            wire: BTreeMap::new(),
            up_from: [1; 3],
            map: Map(Epoch(1), mapping, [0; 3], [0; 3]),
            history: Vec::new(),
            size: 3,
            needed,
            counts_targets: false,
            is_chain: false,
            map_requests: VecDeque::new(),
            lent: Vec::new(),
            acked: BTreeMap::new(),
            acked_count: 0,
            degraded: Vec::new(),
            tail_replies: Vec::new(),
            parts_sent: 0,
            wholes_sent: 0,
            blocks_sent: 0,
            kept: 0,
            damaged: None,
            random: seed,
            order: None,
        };
        for osd in 0..3 {
            let mut fx = Vec::new();
            let pg =
                Pg::create(ID, OsdId(osd as u32), Instant(1), &w.map, Creation::InNewPool, &mut fx);
            w.pgs[osd] = pg;
            w.perform(osd, fx);
        }
        while w.step() {}
        w
    }
    fn is_clean(&self) -> bool {
        self.pgs.iter().flatten().any(|pg| pg.state() == PgState::ActiveClean)
    }
    /// Runs a random number of steps below `most`.
    fn steps(&mut self, most: usize) {
        for _ in 0..self.roll(most) {
            self.step();
        }
    }
    /// Describes the world for the message of a failed test.
    fn shown(&self) -> String {
        let pgs = self.pgs.iter().flatten();
        let pgs = pgs.map(|pg| format!("{:?} {:?}\n", pg.state(), pg.progress(&self.map)));
        format!("{:?}\n{}", self.map.1, pgs.collect::<String>())
    }
    /// Checks that every replica has all acknowledged writes, and that the replicas are equal.
    fn check(&self, seed: u64) {
        let first = self.visible(0).objects;
        for osd in 0..3 {
            assert!(self.visible(osd).objects == first, "seed {seed}: members agree");
        }
        for ((object, offset), write_id) in &self.acked {
            let found = first.get(object).and_then(|blocks| blocks.get(offset));
            let found = found.map(|v| u64::from_le_bytes(v[..].try_into().unwrap()));
            // A later write that was not acknowledged may be there instead.
            assert!(found >= Some(*write_id), "seed {seed}: write {write_id} is {found:?}");
            let reqid = ReqId { name: EntityName::client(1), tid: *write_id, inc: 0 };
            for pg in self.pgs.iter().flatten() {
                let earlier = pg.earlier(&reqid, object, true);
                assert_ne!(earlier, executed::Earlier::NotExecuted, "seed {seed}: {reqid}");
            }
        }
    }
}

/// One replica is away while the others serve. It returns with its disk or with an empty one, and is recovered while
/// they continue. Then the same happens to another.
#[test]
fn who_comes_back_joins_while_others_serve() {
    let mut parts_sent = 0;
    for seed in 0..SEEDS {
        let mut w = World::new(seed, 2);
        let mut write_id = 0;
        for _ in 0..4 {
            let osd = w.roll(3);
            w.crash(osd);
            while w.step() {}
            w.tick();
            while w.step() {}
            let before = w.acked_count;
            // This is often more writes than a replica may miss and stay in the acting set.
            for _ in 0..w.roll(30) + 1 {
                write_id += 1;
                w.write(write_id);
                w.steps(8);
            }
            while w.step() {}
            assert!(w.acked_count > before, "seed {seed}: two of three serve: {}", w.shown());
            if w.roll(3) == 0 {
                w.replace(osd)
            } else {
                w.restart(osd)
            }
            for _ in 0..20 {
                write_id += 1;
                w.write(write_id);
                w.steps(8);
            }
            for _ in 0..40 {
                while w.step() {}
                w.tick();
            }
            assert!(w.is_clean(), "seed {seed}: {}", w.shown());
            w.check(seed);
        }
        parts_sent += w.parts_sent;
    }
    assert!(parts_sent > 0);
}

/// OSDs fail and return at any time, also during recovery. A disk is lost only while all copies are complete.
#[test]
fn no_acknowledged_write_is_lost_when_members_come_and_go() {
    for seed in 0..SEEDS {
        let mut w = World::new(seed, 1 + seed as u32 % 2);
        (w.counts_targets, w.is_chain) = (seed % 4 > 1, seed % 3 == 0);
        w.remap();
        let mut write_id = 0;
        for _ in 0..60 {
            let osd = w.roll(3);
            match w.roll(6) {
                0 if w.pgs[osd].is_some() => w.crash(osd),
                1 if w.is_clean() => {
                    w.crash(osd);
                    w.replace(osd);
                }
                2 | 3 if w.pgs[osd].is_none() => w.restart(osd),
                4 => {
                    w.lose_names(osd);
                    w.tick()
                }
                _ => {
                    for _ in 0..w.roll(12) {
                        write_id += 1;
                        w.write(write_id);
                        w.steps(4);
                    }
                }
            }
            w.steps(40);
        }
        for osd in 0..3 {
            if w.pgs[osd].is_none() {
                w.restart(osd);
            }
        }
        for _ in 0..60 {
            while w.step() {}
            w.tick();
        }
        assert!(w.is_clean(), "seed {seed}: {}", w.shown());
        w.check(seed);
    }
}

#[test]
fn acknowledged_writes_survive_every_order_and_crash() {
    for seed in 0..SEEDS {
        let mut w = World::new(seed, 3);
        let mut write_id = 0;
        for _ in 0..4 {
            for _ in 0..6 {
                write_id += 1;
                w.write(write_id);
                w.steps(8);
            }
            let osd = w.roll(3);
            w.crash(osd);
            for _ in 0..w.roll(10) {
                w.step();
            }
            w.restart(osd);
            while w.step() {}
        }
        assert!(w.pgs.iter().flatten().any(Pg::is_active), "seed {seed}: the PG serves again");
        w.check(seed);
    }
}

/// osd.2 misses a write. osd.0, which had it, gets an empty disk while osd.1 is down.
#[test]
fn an_empty_disk_does_not_answer_for_its_predecessor() {
    let mut w = World::new(1, 2);
    w.crash(2);
    orders::settle(&mut w, 1);
    w.write(1);
    orders::settle(&mut w, 1);
    w.crash(1);
    w.crash(0);
    w.replace(0);
    w.restart(2);
    orders::settle(&mut w, 3);
    assert_eq!(w.pgs[0].as_ref().unwrap().progress(&w.map).blocked_by, [OsdId(1)]);
    w.restart(1);
    orders::settle(&mut w, 12);
    assert!(w.is_clean() && w.acked_count == 1, "{}", w.shown());
    w.check(1);
}

#[test]
fn a_stray_reports_to_each_new_primary_at_once() {
    let mut w = World::new(1, 2);
    let (mut stray, mut fx) = (w.pgs[2].take().unwrap(), Vec::new());
    w.remap();
    stray.handle(Instant(1), &w.map, Input::Map { gap: false }, &mut fx);
    let is_report = |effect: &Effect| {
        matches!(effect, Effect::Send { to: OsdId(0), body: Body::Info { info: Some(_), .. } })
    };
    assert!(fx.iter().any(is_report));
}

#[test]
fn a_stray_is_stored_as_incomplete_before_its_objects_go() {
    let mut w = World::new(1, 2);
    let (mut stray, mut fx) = (w.pgs[2].take().unwrap(), Vec::new());
    w.remap();
    let drop = Input::Message {
        from: OsdId(0),
        epoch: w.map.0,
        body: Body::Drop(Redundant::prove(pg_state::ACTIVE | pg_state::CLEAN, 0).unwrap()),
    };
    for input in [Input::Map { gap: false }, drop] {
        stray.handle(Instant(1), &w.map, input, &mut fx);
    }
    assert!(matches!(fx.pop(), Some(Effect::Wipe)));
    w.perform(2, fx);
    assert_eq!(
        PgInfo::from_slice(&w.visible(2).meta[INFO_KEY]).unwrap().state,
        CopyState::Incomplete
    );
}

#[test]
fn the_end_of_a_wipe_is_reported_only_in_an_interval_that_has_asked_for_one() {
    for asks_again in [false, true] {
        let mut w = World::new(1, 2);
        let mut replica = w.pgs[1].clone().unwrap();
        let mut fx = Vec::new();
        for asks in [true, asks_again] {
            w.up_from[0] += 1;
            w.remap();
            replica.handle(Instant(1), &w.map, Input::Map { gap: false }, &mut fx);
            if asks {
                let body = Body::Prepare { wipe: true, objects: Vec::new(), keep: false };
                let prepare = Input::Message { from: OsdId(0), epoch: w.map.0, body };
                replica.handle(Instant(1), &w.map, prepare, &mut fx);
            }
        }
        assert!(replica.is_wiping());

        replica.handle(Instant(1), &w.map, Input::Wiped, &mut fx);
        let is_report = |it: &Effect| matches!(it, Effect::Send { body: Body::Prepared, .. });
        assert_eq!(fx.iter().any(is_report), asks_again);
    }
}

#[test]
fn a_new_primary_asks_other_osds_only_if_no_member_knows_the_past() {
    let mut w = World::new(1, 2);
    w.map.1.acting.truncate(2);
    let asked = |fx: &mut Vec<Effect>| -> Vec<u32> {
        let to = |effect| match effect {
            Effect::Send { to, body: Body::Query } => Some(to.0),
            _ => None,
        };
        fx.drain(..).filter_map(to).collect()
    };
    let known = w.pgs[1].as_ref().unwrap().local.copy_info();
    for (info, others) in [(Some(known.into()), vec![]), (None, vec![2])] {
        let mut fx = Vec::new();
        let mut pg =
            Pg::create(ID, OsdId(0), Instant(1), &w.map, Creation::InOldPool, &mut fx).unwrap();
        assert_eq!(asked(&mut fx), [1]);
        let answer = Input::Message { from: OsdId(1), epoch: w.map.0, body: Body::info(info) };
        pg.handle(Instant(1), &w.map, answer, &mut fx);
        assert_eq!(asked(&mut fx), others);
    }
}

/// The power fails when one member alone has a write, and then that member cannot read the object.
#[test]
fn a_longer_log_with_a_bad_block_gives_way_to_a_whole_copy() {
    for osd in 0..3 {
        let mut w = World::new(1, 2);
        w.write(1);
        orders::settle(&mut w, 1);
        w.write(1 + OBJECTS);
        for (epoch, body) in w.wire.remove(&(0, osd as u32)).into_iter().flatten() {
            w.deliver(0, osd, epoch, body);
        }
        w.disks[osd] = w.visible(osd);
        w.damaged = Some(osd);
        (0..3).for_each(|osd| w.crash(osd));
        (0..3).for_each(|osd| w.restart(osd));
        orders::settle(&mut w, 12);
        assert!(w.is_clean() && w.acked_count == 1, "{}", w.shown());
        assert_eq!(w.visible(osd).objects[&object_of(1)].len(), 1, "the last write is undone");
        w.check(1);
    }
}

/// The primary cannot read an object that its only replica has missed. The other OSD with that object has left the
/// acting set.
#[test]
fn a_primary_with_a_bad_block_gives_way_to_a_former_member() {
    let mut w = World::new(1, 2);
    w.write(1);
    orders::settle(&mut w, 1);
    w.crash(1);
    orders::settle(&mut w, 12);
    w.write(1 + OBJECTS);
    orders::settle(&mut w, 1);
    (w.damaged, w.lent) = (Some(0), vec![OsdId(0), OsdId(1)]);
    w.restart(1);
    orders::settle(&mut w, 12);
    assert!(w.is_clean() && w.acked_count == 2, "{}", w.shown());
    w.check(1);
}
