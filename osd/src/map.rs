//! The OSDMap as this core sees it, and recent epochs to pass on to those who lag.

use crate::pg::MapView;
use crate::pg::interval::{Mapping, Member};
use bytes::Bytes;
use maps::replication::Scheme;
use maps::served::Served;
use maps::stretch::Rooms;
use maps::{Incremental, OsdMap};
use messenger::Message;
use messenger::messages::{OsdMapUpdate, TypedMessage};
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::bound::Bound;
use types::{EntityAddrVec, Epoch, Instant, OsdId, PgId, PoolId};

/// Incrementals that are kept to pass on; who lags more gets the full map.
const HISTORY_MAX: Bound = Bound { name: "osd.kept_incrementals", value: 500, least: 2 };
/// Incrementals in one message.
const SHARE_MAX: Bound = Bound { name: "osd.incrementals_per_message", value: 100, least: 1 };

/// The newest map and the way to it.
#[derive(Debug, Default)]
pub struct MapHistory {
    map: Option<Rc<OsdMap>>,
    incrementals: BTreeMap<Epoch, Bytes>,
    /// The message with the full map of this epoch. All who need it share its bytes.
    full: Option<(Epoch, Message)>,
}

/// An epoch that has been read, and is not the current one yet.
#[derive(Debug)]
pub enum Next {
    /// It may move PGs, so its map is built beside the current one.
    Beside { map: Rc<OsdMap>, incremental: Option<Box<(Incremental, Bytes)>> },
    /// It moves none, and is applied to the current map without a copy.
    InPlace(Box<(Incremental, Bytes)>),
}

/// One epoch forward.
#[derive(Debug)]
pub struct Step {
    pub map: Rc<OsdMap>,
    /// Epochs before it were never seen.
    pub gap: bool,
    /// Pools that this very epoch made.
    pub new_pools: Vec<PoolId>,
    /// The PGs whose `pg_temp` an incremental has changed.
    pub new_pg_temp: Vec<PgId>,
}

impl MapHistory {
    pub fn map(&self) -> Option<&Rc<OsdMap>> {
        self.map.as_ref()
    }
    pub fn epoch(&self) -> Epoch {
        self.map.as_ref().map_or(Epoch(0), |m| m.epoch)
    }

    /// Starts from a stored map.
    pub fn set(&mut self, map: OsdMap) {
        self.map = Some(Rc::new(map));
    }

    /// Advances by the next epoch of `update`, if it has one. An error names the epoch that cannot be read.
    pub fn step(&mut self, update: &OsdMapUpdate) -> Result<Option<Step>, Epoch> {
        let Some(next) = self.read(update, false)? else { return Ok(None) };
        self.advance(next).map(Some).map_err(|kept| kept.epoch.next())
    }

    /// Reads the next epoch of `update`, if it has one. `beside`: its map is built even if it moves no PG.
    /// An error names the epoch that cannot be read: a full map is needed.
    pub fn read(&mut self, update: &OsdMapUpdate, beside: bool) -> Result<Option<Next>, Epoch> {
        let next = self.epoch().next();
        if let Some((current, bytes)) = self.map.as_ref().zip(update.incrementals.get(&next)) {
            let inc = Incremental::decode(bytes).map_err(|_| next)?;
            // Own memory: the message's buffer is larger.
            let incremental = Box::new((inc, Bytes::copy_from_slice(bytes)));
            if !beside && !current.is_moved_by(&incremental.0) {
                return Ok(Some(Next::InPlace(incremental)));
            }
            let mut map = OsdMap::clone(current);
            if map.apply(&incremental.0).is_err() {
                self.map = None;
                return Err(next);
            }
            return Ok(Some(Next::Beside { map: map.into(), incremental: Some(incremental) }));
        }
        // The oldest full map that leads further: fewest epochs are skipped.
        let Some((at, bytes)) = update.fulls.range(next..).next() else { return Ok(None) };
        let map = OsdMap::decode(bytes).map_err(|_| *at)?;
        Ok(Some(Next::Beside { map: map.into(), incremental: None }))
    }

    /// Makes the epoch that was read last the current one. [`Next::InPlace`] copies the map only if it is still shared.
    /// If the epoch does not apply, a full map is needed, and the error is the unchanged map.
    pub fn advance(&mut self, next: Next) -> Result<Step, Rc<OsdMap>> {
        let before = self.epoch();
        // The PGs of a new pool serve without a search for other copies. An incremental alone does not tell it from a renamed one.
        let known_pools = Vec::from_iter(self.map.iter().flat_map(|map| map.pools.keys().copied()));
        let (map, incremental) = match next {
            Next::Beside { map, incremental } => (map, incremental),
            Next::InPlace(incremental) => {
                let mut map = self.map.take().expect("the incremental was read for it");
                if Rc::make_mut(&mut map).apply(&incremental.0).is_err() {
                    return Err(map);
                }
                (map, Some(incremental))
            }
        };
        self.map = Some(map.clone());
        let Some((inc, bytes)) = incremental.map(|both| *both) else {
            let gap = before != Epoch(0) && map.epoch != before.next();
            if gap {
                self.incrementals.clear();
            }
            return Ok(Step { map, gap, new_pools: Vec::new(), new_pg_temp: Vec::new() });
        };
        self.incrementals.insert(before.next(), bytes);
        if HISTORY_MAX.is_exceeded_by(self.incrementals.len()) {
            self.incrementals.pop_first();
        }
        let is_new = |id: &PoolId| known_pools.binary_search(id).is_err();
        let new_pools = inc.new_pools.keys().copied().filter(is_new).collect();
        Ok(Step { map, gap: false, new_pools, new_pg_temp: inc.new_pg_temp.into_keys().collect() })
    }

    /// The message that brings a peer at `from` forward, and the epoch that it then has. `None` if
    /// it is up to date.
    pub fn share(&mut self, from: Epoch) -> Option<(Epoch, Message)> {
        let map = self.map.as_ref().filter(|map| from < map.epoch)?;
        if let Some(shared) = self.share_incrementals(from) {
            return Some(shared);
        }

        self.full.take_if(|(epoch, _)| *epoch != map.epoch);
        let full = self.full.get_or_insert_with(|| {
            let update = OsdMapUpdate {
                fsid: map.fsid,
                incrementals: BTreeMap::new(),
                fulls: [(map.epoch, map.encode().into())].into(),
                // Otherwise Ceph's clients ask their monitor for the epochs in between.
                oldest: map.epoch,
                newest: map.epoch,
            };
            (map.epoch, update.into_message(0))
        });
        Some(full.clone())
    }

    /// The same, unless that takes a full map.
    pub fn share_incrementals(&self, from: Epoch) -> Option<(Epoch, Message)> {
        let is_kept = from != Epoch(0) && self.incrementals.contains_key(&from.next());
        let map = self.map.as_ref().filter(|_| is_kept)?;
        let is_far_behind = SHARE_MAX.is_exceeded_by((map.epoch.0 - from.0) as usize);
        let last = if is_far_behind { Epoch(from.0 + SHARE_MAX.get() as u32) } else { map.epoch };

        let range = self.incrementals.range(from.next()..=last);
        let update = OsdMapUpdate {
            fsid: map.fsid,
            incrementals: range.map(|(epoch, bytes)| (*epoch, bytes.clone())).collect(),
            fulls: BTreeMap::new(),
            oldest: *self.incrementals.keys().next()?,
            newest: map.epoch,
        };
        Some((last, update.into_message(0)))
    }
}

/// What PGs ask about one epoch.
#[derive(Debug, Clone)]
pub struct View {
    pub map: Rc<OsdMap>,
    /// The map before, while an epoch that may have moved PGs is being applied.
    pub previous: Option<Rc<OsdMap>>,
    pub booted: bool,
    /// As of the arrival of this map. Later answers name its epoch, and so confirm no lease of an earlier interval.
    answered: Rc<Answered>,
    rooms: Rc<OnceCell<Rooms>>,
}
impl View {
    pub fn new(map: Rc<OsdMap>, booted: bool, answered: Answered) -> Self {
        Self { map, previous: None, booted, answered: answered.into(), rooms: Rc::default() }
    }

    pub fn rooms(&self) -> &Rooms {
        self.rooms.get_or_init(|| Rooms::of(&self.map))
    }
}

/// When other OSDs had their last answer to a heartbeat, which confirms their lease.
#[derive(Debug, Clone, Default)]
pub struct Answered {
    by_osd: BTreeMap<OsdId, Instant>,
    /// The last answer to each OSD while the map showed it as down, and the epoch of its last boot then. Its lease counts
    /// only if it boots again: an OSD that cannot boot keeps asking, and its former PGs must not wait for that.
    while_down: BTreeMap<OsdId, (Instant, Epoch)>,
    /// Before that an earlier process may have answered.
    started: Instant,
}
impl Answered {
    pub fn since(started: Instant) -> Self {
        Self { started, ..Self::default() }
    }
    pub fn note(&mut self, osd: OsdId, at: Instant) {
        let last = self.by_osd.entry(osd).or_default();
        *last = at.max(*last);
    }
    pub fn note_while_down(&mut self, osd: OsdId, at: Instant, boot: Epoch) {
        self.note(osd, self.last(osd, boot));
        self.while_down.insert(osd, (at, boot));
    }
    fn last(&self, osd: OsdId, boot: Epoch) -> Instant {
        let while_up = self.by_osd.get(&osd).copied().unwrap_or(self.started);
        let before_boot = self.while_down.get(&osd).filter(|(_, then)| *then != boot);
        before_boot.map_or(while_up, |(at, _)| while_up.max(*at))
    }
}

/// The epoch in which the OSD last came up.
pub fn last_boot(map: &OsdMap, osd: OsdId) -> Epoch {
    map.info_of(osd).map_or(Epoch(0), |info| info.up_from)
}

/// Whether `map` shows the OSD as up, at these addresses.
pub fn shows_up(map: &OsdMap, osd: OsdId, addrs: &EntityAddrVec) -> bool {
    let same = |a: &EntityAddrVec| a.msgr2() == addrs.msgr2() && addrs.msgr2().is_some();
    map.is_up(osd) && map.client_addrs(osd).is_some_and(same)
}

impl MapView for View {
    fn epoch(&self) -> Epoch {
        self.map.epoch
    }
    fn mapping(&self, pg: PgId) -> Option<Mapping> {
        let pool = self.map.pools.get(&pg.pool)?;
        if pg.seed >= pool.pg_num {
            return None;
        }
        let found = self.map.pg_to_up_acting(pg);
        let member = |osd: &i32| {
            let osd = OsdId(u32::try_from(*osd).ok()?);
            let up_from = self.map.info_of(osd)?.up_from;
            Some(Member { osd, up_from })
        };
        let mut mapping = Mapping {
            up: found.keepers().iter().filter_map(member).collect(),
            acting: found.acting.iter().filter_map(member).collect(),
            primary: found.primary(),
            size: pool.size as u32,
            pg_num: pool.pg_num,
            needed: pool.members_needed(),
            sealed: pool.is_sealed(pg.seed),
            min_size: 0,
            is_chain: false,
            positions: Vec::new(),
            crush_up: (!found.held.is_empty()).then(|| found.up.iter().map(member).collect()),
        };
        // The log of an erasure-coded PG is a replicated PG on its first m+1 positions.
        if let Some((k, m)) = pool.erasure_shape() {
            let log = |set: &[i32]| set.iter().take(m + 1).filter_map(member).collect();
            mapping.positions =
                (0..k + m).map(|at| found.keepers().get(at).and_then(member)).collect();
            (mapping.up, mapping.acting) = (log(found.keepers()), log(&found.acting));
            mapping.primary = mapping.primary.filter(|primary| mapping.contains(*primary));
            mapping.size = m as u32 + 1;
            // With `min_size` positions, at least this many are log positions. With fewer, no number suffices.
            let least = usize::from(pool.min_size).clamp(k, k + m);
            let has_enough = k + m - mapping.holes() >= least;
            mapping.needed = if has_enough { (least - k + 1) as u32 } else { mapping.size + 1 };
        }
        if pool.is_replicated() {
            mapping.is_chain = Scheme::of(pool) == Scheme::Chain;
            mapping.count_targets();
        }
        // Targets do not count here: a room has to be able to serve alone.
        if !self.rooms().suffice(pool, found.acting_osds()) {
            mapping.needed = mapping.size + 1;
        }
        Some(mapping)
    }
    fn has_enough_rooms(&self, pool: PoolId, acting: &[OsdId]) -> bool {
        self.map.pool(pool).is_none_or(|pool| self.rooms().suffice(pool, acting.iter().copied()))
    }
    fn former_osds(&self, pg: PgId) -> Vec<OsdId> {
        let map = self.previous.as_ref().unwrap_or(&self.map);
        map.pg_to_up_acting(map.fold_pg(pg)).named_osds().collect()
    }
    fn is_up(&self, osd: OsdId) -> bool {
        self.map.is_up(osd)
    }
    fn up_from(&self, osd: OsdId) -> Epoch {
        self.map.info_of(osd).map_or(Epoch(0), |i| i.up_from)
    }
    fn lost_at(&self, osd: OsdId) -> Epoch {
        self.map.info_of(osd).map_or(Epoch(0), |i| i.lost_at)
    }
    fn store_replaced_at(&self, osd: OsdId) -> Epoch {
        self.map.info_of(osd).map_or(Epoch(0), |info| info.store_replaced_at())
    }
    fn down_at(&self, osd: OsdId) -> Epoch {
        self.map.info_of(osd).map_or(Epoch(0), |i| i.down_at)
    }
    fn up_thru(&self, osd: OsdId) -> Epoch {
        self.map.info_of(osd).map_or(Epoch(0), |i| i.up_thru)
    }
    fn is_dead(&self, osd: OsdId) -> bool {
        let up_from = self.map.info_of(osd).map_or(Epoch(0), |i| i.up_from);
        let dead = self.map.xinfo.get(osd.0 as usize).map_or(Epoch(0), |x| x.dead_epoch);
        self.map.is_down(osd) && dead > Epoch(0) && dead >= up_from
    }
    fn is_lost(&self, osd: OsdId) -> bool {
        let said = self.map.info_of(osd).is_some_and(|info| info.lost_at > info.up_from);
        said || !self.map.exists(osd) || self.map.is_destroyed(osd)
    }
    fn answered_at(&self, osd: OsdId) -> Instant {
        self.answered.last(osd, last_boot(&self.map, osd))
    }
    fn osds(&self) -> Vec<OsdId> {
        // An OSD that has never been up has nothing.
        let born = |o: &OsdId| self.map.info_of(*o).is_some_and(|i| i.up_from > Epoch(0));
        self.map.osds().filter(born).collect()
    }
    fn has_served(&self, pg: PgId) -> bool {
        self.map.pool(pg.pool).and_then(Served::of).is_some_and(|served| served.contains(pg.seed))
    }
    fn booted(&self) -> bool {
        self.booted
    }
    fn died_before_pool(&self, osd: OsdId, pool: PoolId) -> bool {
        let Some(pool) = self.map.pools.get(&pool) else { return false };
        let Some(extra) = self.map.xinfo.get(osd.0 as usize) else { return false };
        // The epochs are a second check, because monitors of release 0.2.0 take both times from a clock that may be set back.
        self.map.is_down(osd)
            && extra.down_stamp < pool.create_time
            && self.down_at(osd) <= pool.last_change
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_that_is_renamed_and_changed_in_one_epoch_is_not_new() {
        let (fsid, wall, id) = (Default::default(), Default::default(), PoolId(1));
        let mut history = MapHistory::default();
        history.set(OsdMap::new(fsid, wall));
        let new_pools = [("first", 2), ("second", 3)].map(|(name, size)| {
            let epoch = history.epoch().next();
            let mut inc = Incremental::new(fsid, epoch, wall);
            inc.new_pools.insert(id, maps::PgPool::new_replicated(size, 1, 0, epoch, wall));
            inc.new_pool_names.insert(id, name.into());
            let update = OsdMapUpdate {
                fsid,
                incrementals: [(epoch, inc.encode().into())].into(),
                fulls: BTreeMap::new(),
                oldest: epoch,
                newest: epoch,
            };
            history.step(&update).unwrap().unwrap().new_pools
        });
        assert_eq!(new_pools, [vec![id], vec![]]);
    }
}
