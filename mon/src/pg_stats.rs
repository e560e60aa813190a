//! What OSDs report of themselves and of the PGs they lead. Soft state: a monitor that starts knows of no
//! PG and no OSD how it is until it reports again, only how much there was ([`kept`]).

mod compressed;
mod counts;
pub mod history;
pub mod images;
pub mod index;
pub mod kept;
pub mod namespaces;
pub mod progress;
pub mod rates;
pub mod shares;
pub mod totals;

use crate::kv::KvMap;
use history::{Filling, History};
use kept::Kept;
use maps::{Mapping, OSD_NONE, OsdMap};
use messenger::messages::ObjectStatSum;
use messenger::messages::compressed::CompressedBytes;
pub use messenger::messages::internal::pg_state::{self, state_name};
pub use messenger::messages::internal::{PgStat, SlowOps};
use messenger::messages::op_totals::OpsDone;
use progress::{Completed, Progress};
use rates::{ClientIo, Rates};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::node::KvChange;
use types::time::Now;
use types::{Epoch, Instant, OsdId, PgId, PoolId, UTime};

/// Events that are told of after their end.
const COMPLETED_MAX: usize = 50;
const LOAD_EVERY: Duration = Duration::from_millis(50);

/// Of one OSD: space in bytes, and how its operations do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OsdStat {
    /// The newest map that it had.
    pub epoch: Epoch,
    pub up_from: Epoch,
    pub sequence: u64,
    pub total: u64,
    pub used: u64,
    pub available: u64,
    pub commit_latency_us: u32,
    pub apply_latency_us: u32,
    pub slow: SlowOps,
    pub fallbacks: types::node::Fallbacks,
    /// The pages of metadata and the logs of PGs that cannot be read.
    pub lost_metadata: u32,
    /// The bytes of metadata that get no second copy, because the store lacks the space.
    pub uncopied_bytes: u64,
    /// What it has answered since it started.
    pub done: OpsDone,
}

impl OsdStat {
    /// Used share, 0 to 1.
    pub fn ratio(&self) -> f64 {
        if self.total == 0 { 0.0 } else { self.used as f64 / self.total as f64 }
    }
}

/// PGs that are counted together, to find those that have not reported.
const BLOCK: u32 = 1024;
/// States of PGs that make copies, or wait for their turn to.
const COPIES: u64 = pg_state::RECOVERING
    | pg_state::RECOVERY_WAIT
    | pg_state::BACKFILLING
    | pg_state::BACKFILL_WAIT;

/// How many PGs each pool has, and which OSDs there are.
#[derive(Debug, PartialEq, Eq)]
struct Extent {
    pg_nums: BTreeMap<PoolId, u32>,
    /// Ascending.
    osds: Vec<OsdId>,
}

impl Extent {
    fn of(map: &OsdMap) -> Self {
        let pg_nums = map.pools.iter().map(|(id, pool)| (*id, pool.pg_num));
        Self { pg_nums: pg_nums.collect(), osds: map.osds().collect() }
    }
    fn has_pg(&self, pg: PgId) -> bool {
        self.pg_nums.get(&pg.pool).is_some_and(|pg_num| pg.seed < *pg_num)
    }
    fn has_osd(&self, osd: OsdId) -> bool {
        self.osds.binary_search(&osd).is_ok()
    }
}

#[derive(Debug, Default)]
pub struct PgStats {
    /// Those that have reported.
    pub osds: BTreeMap<u32, OsdStat>,
    /// Each is shared with the snapshots that have it.
    pgs: BTreeMap<PgId, Rc<PgStat>>,
    /// The last report of each PG that has stopped serving. A new primary may not know where its data is.
    last_active: BTreeMap<PgId, Rc<PgStat>>,
    /// What clients did, as the OSD that leads the PG counted it last: it begins anew when that starts,
    /// what `pgs` has does not.
    counters: BTreeMap<PgId, (OsdId, ClientIo)>,
    rates: Rates,
    pub history: History,
    pub images: images::Images,
    pub compressed: compressed::Compressed,
    /// What clients did and what was copied at the PGs that each OSD leads, since this monitor started.
    led: BTreeMap<u32, ClientIo>,
    /// While objects are copied to members that lack them.
    pub progress: Option<Progress>,
    /// The last ones that have ended, the newest last.
    pub completed: Vec<Completed>,
    kept: Kept,
    next_load: Instant,
    /// PGs and OSDs of the last map.
    of_map: Option<Extent>,
    /// Over `pgs` and the kept ones; `bytes_raw` is of one copy.
    sums: BTreeMap<PoolId, PoolSum>,
    /// How many of each [`BLOCK`] are in `pgs`.
    reported: BTreeMap<(PoolId, u32), u32>,
    pub namespaces: namespaces::NamespaceSums,
    pub index: index::Index,
    pub shares: shares::Shares,
    /// Objects to copy, of PGs that do it.
    recovering: BTreeMap<PgId, u64>,
    visited: Cell<u64>,
    /// Grows with every report: the version that `pg dump` shows.
    pub version: u64,
    pub stamp: UTime,
}

impl PgStats {
    pub fn load(store: &KvMap) -> Self {
        let mut stats = Self { kept: Kept::load(store), ..Self::default() };
        stats.load_more(store);
        stats
    }

    /// Loads more of the kept PGs, with pauses that leave most of a new leader's time to its requests.
    pub fn continue_loading(&mut self, now: Instant, store: &KvMap) {
        if !self.has_sums() && now >= self.next_load {
            self.next_load = now + LOAD_EVERY;
            self.load_more(store);
        }
    }

    /// Takes the next of the kept PGs, unless something newer is known of them.
    fn load_more(&mut self, store: &KvMap) {
        let age = |stat: &PgStat| (stat.reported_epoch, stat.reported_sequence);
        for stat in self.kept.read_more(store) {
            let (pg, other) = (stat.pgid, self.kept.pgs.get(&stat.pgid));
            let is_old =
                self.pgs.contains_key(&pg) || other.is_some_and(|other| age(other) > age(&stat));
            if !is_old && self.of_map.as_ref().is_none_or(|extent| extent.has_pg(pg)) {
                let sum = self.sums.entry(pg.pool).or_default();
                sum.subtract(other.map(PoolSum::of).unwrap_or_default());
                sum.add(PoolSum::of(&stat));
                self.kept.pgs.insert(pg, stat);
            }
        }
    }

    /// Whether sums cover all that is kept. In a large cluster they are too low for a leader's first seconds.
    pub fn has_sums(&self) -> bool {
        self.kept.is_read()
    }

    /// Takes one OSD's report. Reports of a PG that are older than what is known are dropped, and so is what is
    /// said of PGs and by OSDs that are gone.
    pub fn on_report(&mut self, now: Now, osd: OsdId, stat: OsdStat, mut pgs: Vec<PgStat>) {
        if let Some(of_map) = &self.of_map {
            if !of_map.has_osd(osd) {
                return;
            }
            pgs.retain(|stat| of_map.has_pg(stat.pgid));
        }
        self.version += 1;
        self.stamp = now.wall;
        let before = self.osds.insert(osd.0, stat);
        if let Some(before) = before {
            self.history.note(stat.done.since(before.done));
        }
        if before.is_none_or(|before| before.used != stat.used) {
            self.kept.note_change(osd.0);
        }
        let mut gained = Vec::with_capacity(pgs.len());
        for stat in pgs {
            let newer = self.pgs.get(&stat.pgid).is_none_or(|known| {
                (stat.reported_epoch, stat.reported_sequence)
                    >= (known.reported_epoch, known.reported_sequence)
                    || stat.reported_epoch == known.reported_epoch
                        && stat.acting_primary != known.acting_primary
            });
            if newer {
                gained.push((stat.pgid.pool, self.on_pg(osd, stat)));
            }
        }
        let led = self.led.entry(osd.0).or_default();
        *led = gained.iter().fold(*led, |sum, (_, io)| sum.plus(*io));
        self.rates.on_report(now.mono, osd.0, &gained);
    }

    /// Returns what clients have done since the last report.
    fn on_pg(&mut self, osd: OsdId, mut stat: PgStat) -> ClientIo {
        self.namespaces.on_report(stat.pgid, std::mem::take(&mut stat.namespaces));
        let counter = ClientIo::of(&stat.sum);
        let gained = match self.counters.insert(stat.pgid, (osd, counter)) {
            Some((by, before)) if by == osd => counter.since(before),
            // Since when is not known.
            _ => ClientIo::default(),
        };
        let known =
            self.pgs.get(&stat.pgid).map(Rc::as_ref).or_else(|| self.kept.pgs.get(&stat.pgid));
        if let Some(known) = known {
            let (before, sum) = (&known.sum, &mut stat.sum);
            if stat.uncounted {
                (sum.num_objects, sum.num_bytes) = (before.num_objects, before.num_bytes);
                (sum.num_omap_bytes, sum.num_omap_keys) =
                    (before.num_omap_bytes, before.num_omap_keys);
                stat.stored_bytes = known.stored_bytes;
            }
            ClientIo::of(before).plus(gained).put(sum);
            if *sum != *before {
                self.kept.note_change(osd.0);
            }
        } else {
            self.kept.note_change(osd.0);
        }
        if stat.state & COPIES != 0 {
            let missing = stat.sum.num_objects_degraded + stat.sum.num_objects_misplaced;
            self.recovering.insert(stat.pgid, missing.max(0) as u64);
        } else {
            self.recovering.remove(&stat.pgid);
        }
        self.replace(stat.pgid, Some(stat));
        gained
    }

    /// Changes or forgets what is known of a PG, and all that follows from it.
    fn replace(&mut self, pg: PgId, new: Option<PgStat>) {
        let (old, kept) = (self.pgs.get(&pg).map(Rc::as_ref), self.kept.pgs.remove(&pg));
        let sum = self.sums.entry(pg.pool).or_default();
        sum.subtract(old.or(kept.as_ref()).map(PoolSum::of).unwrap_or_default());
        sum.add(new.as_ref().map(PoolSum::of).unwrap_or_default());
        let count = self.reported.entry((pg.pool, pg.seed / BLOCK)).or_default();
        *count = *count + u32::from(new.is_some()) - u32::from(old.is_some());
        self.index.replace(pg, old, new.as_ref());
        self.shares.replace(pg.pool, old, new.as_ref());
        let is_inactive = new.as_ref().is_some_and(|stat| stat.state & pg_state::ACTIVE == 0);
        let old = match new {
            Some(stat) => self.pgs.insert(pg, Rc::new(stat)),
            None => self.pgs.remove(&pg),
        };
        if !is_inactive {
            self.last_active.remove(&pg);
        } else if let Some(old) = old.filter(|old| old.state & pg_state::ACTIVE != 0) {
            self.last_active.insert(pg, old);
        }
    }

    /// The last report in which a PG that is not active was, if this monitor has had one.
    pub fn last_active(&self, pg: PgId) -> Option<&PgStat> {
        self.last_active.get(&pg).map(Rc::as_ref)
    }

    /// What clients do in one pool, or in all, per second.
    pub fn client_io(&self, pool: Option<PoolId>) -> ClientIo {
        self.rates.of(pool)
    }

    /// What clients do at the PGs that one OSD leads, per second.
    pub fn osd_io(&self, osd: OsdId) -> ClientIo {
        self.rates.of_osd(osd.0)
    }

    /// The same, summed since this monitor started.
    pub fn led_by(&self, osd: OsdId) -> ClientIo {
        self.led.get(&osd.0).copied().unwrap_or_default()
    }

    /// Every OSD that the map shows as up has reported to this monitor since it started.
    pub fn is_complete(&self, map: &OsdMap) -> bool {
        map.osds().filter(|osd| map.is_up(*osd)).all(|osd| self.osds.contains_key(&osd.0))
    }

    pub fn on_tick(&mut self, now: Now) {
        self.rates.on_tick(now.mono);
        self.images.on_tick(now.mono);
        let add = |sum: Filling, osd: &OsdStat| Filling {
            total: sum.total + osd.total,
            taken: sum.taken + osd.total.saturating_sub(osd.available),
        };
        let filling = || self.osds.values().fold(Filling::default(), add);
        self.history.on_tick(now, self.rates.of(None), filling);
        let missing = self.recovering.values().copied().reduce(|sum, more| sum + more);
        let before = self.progress;
        self.progress = Progress::follow(before, now.wall, missing);
        if let (Some(before), None) = (before, self.progress) {
            if self.completed.len() == COMPLETED_MAX {
                self.completed.remove(0);
            }
            self.completed.push(before.complete(now.wall));
        }
        self.kept.on_tick(now.mono);
    }
    /// The monitor stops after the next log entry.
    pub fn on_stop(&mut self) {
        self.kept.on_stop();
    }
    pub fn has_staged(&self) -> bool {
        self.kept.has_staged()
    }
    /// What is kept for the next start.
    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        let led_by = |osd| self.index.led_by(osd).map(|pg| PgStat::clone(&self.pgs[pg])).collect();
        self.kept.stage(&self.osds, led_by, out);
    }

    /// Forgets PGs and OSDs that the map does not have.
    pub fn on_map(&mut self, map: &OsdMap) {
        self.namespaces.on_map(map);
        let extent = Extent::of(map);
        // Most maps have what the last one had, and there may be a million PGs.
        if self.of_map.as_ref() == Some(&extent) {
            return;
        }
        let beyond = self.sums.keys().flat_map(|pool| {
            let range = pgs_from(*pool, extent.pg_nums.get(pool).copied().unwrap_or(0));
            let reported = self.pgs.range(range.clone()).map(|(pg, _)| *pg);
            reported.chain(self.kept.pgs.range(range).map(|(pg, _)| *pg))
        });
        for pg in beyond.collect::<Vec<_>>() {
            self.replace(pg, None);
            self.counters.remove(&pg);
        }
        self.sums.retain(|pool, _| map.pools.contains_key(pool));
        self.reported.retain(|_, count| *count > 0);
        self.recovering.retain(|pg, _| extent.has_pg(*pg));
        self.of_map = Some(extent);
        self.osds.retain(|osd, _| map.exists(OsdId(*osd)));
        self.led.retain(|osd, _| map.exists(OsdId(*osd)));
        self.compressed.on_map(map);
        self.kept.on_map(map);
    }

    /// What is known of a PG, with `stale` added when the one who reported it is gone.
    pub fn pg(&self, map: &OsdMap, pg: PgId) -> Option<Rc<PgStat>> {
        self.pgs.get(&pg).map(|stat| as_of(map, stat))
    }

    /// What the PG's primary has said last to this monitor.
    pub fn reported(&self, pg: PgId) -> Option<&PgStat> {
        self.pgs.get(&pg).map(Rc::as_ref)
    }

    /// Every PG that the map says there is.
    pub fn all<'a>(
        &'a self,
        map: &'a OsdMap,
    ) -> impl Iterator<Item = (PgId, Option<Rc<PgStat>>)> + 'a {
        // Side by side: looking for each of a million takes ten times as long.
        map.pools.keys().flat_map(move |pool| {
            let mut known = self.of_pool(*pool).peekable();
            map.pgs_of_pool(*pool).map(move |pg| {
                while known.next_if(|(id, _)| **id < pg).is_some() {}
                (pg, known.next_if(|(id, _)| **id == pg).map(|(_, stat)| as_of(map, stat)))
            })
        })
    }

    /// The last report of each PG of a pool, in order.
    pub fn snapshot_of(&self, pool: PoolId) -> Vec<Rc<PgStat>> {
        self.of_pool(pool).map(|(_, stat)| stat.clone()).collect()
    }

    fn of_pool(&self, pool: PoolId) -> impl Iterator<Item = (&PgId, &Rc<PgStat>)> {
        self.pgs.range(pgs_from(pool, 0)).inspect(|_| self.visited.update(|count| count + 1))
    }

    /// How many reports the walks over whole pools have visited.
    pub fn visited(&self) -> u64 {
        self.visited.get()
    }

    /// The PGs whose state passes `test`, in no order. Those that have not reported have the state 0.
    pub fn with_state(
        &self,
        map: &OsdMap,
        test: impl Fn(u64) -> bool,
    ) -> impl Iterator<Item = PgId> {
        let unknown = test(0).then(|| self.unknown(map)).into_iter().flatten();
        let groups = self.index.groups(map).filter(move |(state, _)| test(*state));
        groups.flat_map(|(_, pgs)| pgs).copied().chain(unknown)
    }

    /// The first `count` of them, in order.
    pub fn first_with_state(
        &self,
        map: &OsdMap,
        count: usize,
        test: impl Fn(u64) -> bool,
    ) -> BTreeSet<PgId> {
        let mut first: BTreeSet<PgId> =
            self.unknown(map).take(if test(0) { count } else { 0 }).collect();
        for (_, pgs) in self.index.groups(map).filter(|(state, _)| test(*state)) {
            for pg in pgs {
                first.insert(*pg);
                if first.len() > count && first.pop_last() == Some(*pg) {
                    break;
                }
            }
        }
        first
    }

    /// PGs that have not reported, in order.
    fn unknown(&self, map: &OsdMap) -> impl Iterator<Item = PgId> {
        let candidates = map.pools.iter().flat_map(move |(&pool, settings)| {
            (0..settings.pg_num.div_ceil(BLOCK)).flat_map(move |block| {
                let seeds = block * BLOCK..settings.pg_num.min((block + 1) * BLOCK);
                let is_complete = self.reported.get(&(pool, block)) == Some(&(seeds.len() as u32));
                seeds.take_while(move |_| !is_complete).map(move |seed| PgId { pool, seed })
            })
        });
        candidates.filter(|pg| !self.pgs.contains_key(pg))
    }

    /// State -> number of PGs, the most frequent first.
    pub fn by_state(&self, map: &OsdMap) -> Vec<(u64, usize)> {
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        for (state, pgs) in self.index.groups(map) {
            *counts.entry(state).or_default() += pgs.len();
        }
        let all: usize = map.pools.values().map(|pool| pool.pg_num as usize).sum();
        if all > self.pgs.len() {
            *counts.entry(0).or_default() += all - self.pgs.len();
        }
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(state, count)| (std::cmp::Reverse(*count), *state));
        counts
    }

    /// For each pool, the number of its PGs in each state. Those that have not reported have the state 0.
    pub fn by_pool_and_state(&self, map: &OsdMap) -> BTreeMap<PoolId, BTreeMap<u64, u64>> {
        let counts = self.index.by_pool_and_state(map);
        let of_pool = |(id, pool): (&PoolId, &maps::PgPool)| {
            let own = counts.range((*id, 0)..=(*id, u64::MAX));
            let mut states: BTreeMap<u64, u64> =
                own.map(|((_, state), count)| (*state, u64::from(*count))).collect();
            let unknown = u64::from(pool.pg_num).saturating_sub(states.values().sum());
            if unknown > 0 {
                *states.entry(0).or_default() += unknown;
            }
            (*id, states)
        };
        map.pools.iter().map(of_pool).collect()
    }

    /// Sum over one pool, or all. Of PGs that have not reported, what they had when this monitor ran
    /// last.
    pub fn sum(&self, map: &OsdMap, pool: Option<PoolId>) -> PoolSum {
        let Some(pool) = pool else {
            let mut all = PoolSum::default();
            map.pools.keys().for_each(|pool| all.add(self.sum(map, Some(*pool))));
            return all;
        };
        let Some(settings) = map.pools.get(&pool) else { return PoolSum::default() };
        let sum = self.sums.get(&pool).copied().unwrap_or_default();
        // Each position of an erasure-coded PG holds one k-th of its bytes.
        let k = settings.data_chunk_count() as u64;
        let bytes_raw = sum.bytes_raw.saturating_mul(settings.size.into()) / k;
        let compressed = self.compressed.of_pool(map, pool);
        PoolSum { bytes_raw, stored_raw: sum.stored_raw / k, compressed, ..sum }
    }

    /// Space of each OSD as it said last, perhaps when this monitor ran before.
    pub fn spaces(&self) -> impl Iterator<Item = (u32, &OsdStat)> {
        let kept = self.kept.osds.iter().filter(|(osd, _)| !self.osds.contains_key(osd));
        self.osds.iter().chain(kept).map(|(osd, stat)| (*osd, stat))
    }

    /// Space of one OSD, as [`PgStats::spaces`] has it.
    pub fn space_of(&self, osd: OsdId) -> Option<&OsdStat> {
        self.osds.get(&osd.0).or_else(|| self.kept.osds.get(&osd.0))
    }

    /// Space of all OSDs.
    pub fn space(&self) -> OsdStat {
        let mut sum = OsdStat::default();
        for (_, osd) in self.spaces() {
            sum.total += osd.total;
            sum.used += osd.used;
            sum.available += osd.available;
        }
        sum
    }
}

/// The OSDs of a reported set, without the holes of an erasure-coded PG.
pub fn present(set: &[OsdId]) -> impl Iterator<Item = OsdId> + '_ {
    set.iter().copied().filter(|osd| osd.0 != OSD_NONE as u32)
}

/// Whether a report has every position of its PG on the OSD where `mapping` has it.
pub fn is_placed_as(stat: &PgStat, mapping: &Mapping) -> bool {
    let agree = |reported: &[OsdId], mapped: &[i32]| {
        reported.iter().map(|osd| osd.0 as i32).eq(mapped.iter().copied())
    };
    agree(&stat.up, &mapping.up) && agree(&stat.acting, &mapping.acting)
}

fn pgs_from(pool: PoolId, seed: u32) -> std::ops::RangeInclusive<PgId> {
    PgId { pool, seed }..=PgId { pool, seed: u32::MAX }
}

/// What a PG's primary has said, with `stale` added when that is gone.
fn as_of(map: &OsdMap, stat: &Rc<PgStat>) -> Rc<PgStat> {
    if stat.acting_primary.is_some_and(|primary| map.is_up(primary)) {
        return stat.clone();
    }
    Rc::new(PgStat { state: stat.state | pg_state::STALE, ..PgStat::clone(stat) })
}

/// Sums over the PGs of a pool or of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PoolSum {
    pub counts: ObjectStatSum,
    pub log_entries: u64,
    pub up: u64,
    pub acting: u64,
    /// Bytes on devices, as the OSDs count them; 0 if they do not.
    pub stored_raw: u64,
    /// Bytes of objects times copies.
    pub bytes_raw: u64,
    /// The part of those that is compressed.
    pub compressed: CompressedBytes,
}

impl PoolSum {
    fn of(stat: &PgStat) -> Self {
        Self {
            counts: stat.sum,
            log_entries: stat.log_entries,
            up: stat.up.len() as u64,
            acting: stat.acting.len() as u64,
            stored_raw: stat.stored_bytes.saturating_mul(stat.acting.len().max(1) as u64),
            bytes_raw: stat.sum.num_bytes.max(0) as u64,
            compressed: CompressedBytes::default(),
        }
    }
    fn add(&mut self, other: Self) {
        self.counts.add(&other.counts);
        self.compressed = self.compressed.plus(other.compressed);
        self.combine(other, u64::wrapping_add);
    }
    fn subtract(&mut self, other: Self) {
        self.counts.subtract(&other.counts);
        self.combine(other, u64::wrapping_sub);
    }
    fn combine(&mut self, other: Self, f: fn(u64, u64) -> u64) {
        self.log_entries = f(self.log_entries, other.log_entries);
        self.up = f(self.up, other.up);
        self.acting = f(self.acting, other.acting);
        self.stored_raw = f(self.stored_raw, other.stored_raw);
        self.bytes_raw = f(self.bytes_raw, other.bytes_raw);
    }

    /// Best estimate of bytes on devices.
    pub fn allocated(&self) -> u64 {
        self.raw()
            .saturating_sub(self.compressed.original)
            .saturating_add(self.compressed.allocated)
    }

    /// The same without compression.
    pub fn raw(&self) -> u64 {
        if self.stored_raw > 0 { self.stored_raw } else { self.bytes_raw }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use maps::PgPool;
    use types::Fsid;

    const POOL: PoolId = PoolId(1);
    const PG: PgId = PgId { pool: POOL, seed: 0 };

    pub fn at(s: u64) -> Now {
        Now { mono: Instant(s * 1_000_000_000), wall: UTime { sec: s as u32, nsec: 0 } }
    }

    /// A PG that osd.0 leads.
    pub fn active(seed: u32) -> PgStat {
        PgStat {
            pgid: PgId { seed, ..PG },
            state: pg_state::ACTIVE,
            state_since_sec: 0,
            version: Default::default(),
            reported_epoch: Epoch(1),
            reported_sequence: 0,
            last_clean_epoch: Epoch(1),
            interval_first: Epoch(1),
            log_entries: 0,
            up: vec![OsdId(0)],
            acting: vec![OsdId(0)],
            up_primary: Some(OsdId(0)),
            acting_primary: Some(OsdId(0)),
            sum: Default::default(),
            stored_bytes: 0,
            blocked_by: Vec::new(),
            uncounted: false,
            namespaces: Default::default(),
            scrubbed: Default::default(),
            purged: Default::default(),
        }
    }

    /// What osd.0 says of the PG at `s` seconds: objects, unless it has yet to count them, and writes
    /// since it started.
    fn report(stats: &mut PgStats, s: u64, objects: Option<i64>, writes: i64) {
        let osd = OsdStat { total: 100, used: 7, available: 93, ..OsdStat::default() };
        let num_objects = objects.unwrap_or(0);
        let sum = messenger::messages::ObjectStatSum {
            num_objects,
            num_wr: writes,
            ..Default::default()
        };
        let stat =
            PgStat { reported_sequence: s, sum, uncounted: objects.is_none(), ..active(PG.seed) };
        stats.on_report(at(s), OsdId(0), osd, vec![stat]);
    }

    fn no_osds() -> OsdMap {
        OsdMap::new(Fsid::default(), UTime::default())
    }
    pub fn map() -> OsdMap {
        let mut map = no_osds();
        map.set_max_osd(1);
        map.state[0] = maps::osd_state::EXISTS | maps::osd_state::UP;
        let pool = PgPool::new_replicated(1, 1, 0, Epoch(1), UTime::default());
        map.pools.insert(POOL, pool);
        map
    }

    #[test]
    fn counts_outlive_the_osd_and_the_monitor() {
        let map = map();
        let of = |stats: &PgStats| {
            let counts = stats.sum(&map, Some(POOL)).counts;
            (counts.num_objects, counts.num_wr)
        };
        let mut stats = PgStats::default();
        report(&mut stats, 10, Some(4), 100);
        report(&mut stats, 15, Some(5), 150);
        assert_eq!((of(&stats), stats.client_io(None).writes), ((5, 150), 10));
        // The OSD starts anew and has yet to count.
        report(&mut stats, 20, None, 30);
        assert_eq!((of(&stats), stats.client_io(None).writes), ((5, 180), 6));
        assert!(!stats.has_staged());
        stats.on_tick(at(20));
        let mut changes = Vec::new();
        stats.stage(&mut changes);
        let mut store = KvMap::new();
        for change in changes {
            if let KvChange::Put { key, value } = change {
                store.insert(key, value);
            }
        }
        let mut stats = PgStats::load(&store);
        assert_eq!((of(&stats), stats.space().used), ((5, 180), 7));
        // How they are is not known.
        assert!(stats.pg(&map, PG).is_none() && stats.osds.is_empty() && !stats.is_complete(&map));
        report(&mut stats, 30, None, 40);
        assert_eq!(of(&stats), (5, 180));
        report(&mut stats, 35, Some(6), 45);
        assert_eq!((of(&stats), stats.space().used), ((6, 185), 7));
        assert!(stats.is_complete(&map));
    }

    #[test]
    fn the_index_and_the_sums_say_what_a_walk_over_all_pgs_finds() {
        use rand_chacha::rand_core::{Rng, SeedableRng};
        let mut rng = rand_chacha::ChaCha12Rng::seed_from_u64(1);
        let mut below = |end: u32| rng.next_u32() % end;
        let (mut map, mut stats) = (map(), PgStats::default());
        report(&mut stats, 1, Some(0), 0);
        let model = PgStat::clone(&stats.pgs[&PG]);
        for _ in 0..60 {
            map.pools.get_mut(&POOL).unwrap().pg_num = 1 + below(3 * BLOCK);
            stats.on_map(&map);
            let pgs = (below(9)..below(3 * BLOCK)).map(|seed| PgStat {
                pgid: PgId { seed, ..PG },
                state: [pg_state::ACTIVE, pg_state::PEERING][below(2) as usize],
                acting_primary: Some(OsdId(below(2))),
                log_entries: below(100).into(),
                ..model.clone()
            });
            stats.on_report(at(1), OsdId(0), OsdStat::default(), pgs.collect());
            let mut walked: BTreeMap<u64, BTreeSet<PgId>> = BTreeMap::new();
            for (pg, stat) in stats.all(&map) {
                walked.entry(stat.map_or(0, |stat| stat.state)).or_default().insert(pg);
            }
            assert_eq!(stats.by_state(&map).len(), walked.len());
            let counts = walked.iter().map(|(state, pgs)| (*state, pgs.len() as u64));
            assert_eq!(stats.by_pool_and_state(&map)[&POOL], counts.collect());
            let reported = stats.all(&map).filter(|(_, stat)| stat.is_some());
            assert_eq!(stats.shares.on(OsdId(0)), reported.count() as u64);
            for (state, count) in stats.by_state(&map) {
                assert_eq!(count, walked[&state].len());
                assert_eq!(
                    BTreeSet::from_iter(stats.with_state(&map, |s| s == state)),
                    walked[&state]
                );
            }
            assert!(
                stats
                    .first_with_state(&map, 50, |_| true)
                    .into_iter()
                    .eq(map.pgs_of_pool(POOL).take(50))
            );
            let entries = stats.all(&map).filter_map(|(_, stat)| Some(stat?.log_entries));
            assert_eq!(stats.sum(&map, None).log_entries, entries.sum::<u64>());
        }
    }

    #[test]
    fn many_kept_pgs_are_read_in_parts_and_give_way_to_reported_ones() {
        const EACH: u32 = 10_000;
        let tell = |stats: &mut PgStats, osd: u32, num_objects| {
            let sum = ObjectStatSum { num_objects, ..Default::default() };
            let stat = |seed| PgStat {
                acting_primary: Some(OsdId(osd)),
                sum,
                ..active(osd * EACH + seed)
            };
            stats.on_report(at(1), OsdId(osd), OsdStat::default(), (0..EACH).map(stat).collect());
        };
        let (mut stats, mut changes, mut store) = (PgStats::default(), Vec::new(), KvMap::new());
        (0..4).for_each(|osd| tell(&mut stats, osd, 1));
        stats.on_stop();
        stats.stage(&mut changes);
        crate::kv::apply(&mut store, &changes);
        let of = |stats: &PgStats| (stats.sum(&map(), None).counts.num_objects, stats.has_sums());
        let mut stats = PgStats::load(&store);
        assert_eq!(of(&stats), (10_000, false));
        tell(&mut stats, 3, 2);
        (0..3).for_each(|_| stats.load_more(&store));
        assert_eq!(of(&stats), (50_000, true));
    }

    #[test]
    fn a_former_primary_does_not_replace_what_its_successor_has_said() {
        let mut stats = PgStats::default();
        let newer =
            PgStat { reported_epoch: Epoch(2), acting_primary: Some(OsdId(1)), ..active(0) };
        stats.on_report(at(1), OsdId(1), OsdStat::default(), vec![newer.clone()]);
        report(&mut stats, 2, Some(0), 0);
        assert_eq!(stats.reported(PG), Some(&newer));
    }

    #[test]
    fn what_is_gone_is_forgotten_in_the_store_too() {
        let mut stats = PgStats::default();
        report(&mut stats, 10, Some(4), 0);
        stats.on_stop();
        let mut changes = Vec::new();
        stats.stage(&mut changes);
        assert!(matches!(&changes[..], [KvChange::Put { .. }]));
        stats.on_map(&no_osds());
        changes.clear();
        stats.stage(&mut changes);
        assert!(matches!(&changes[..], [KvChange::Delete { .. }]));
        assert!(!stats.has_staged());
    }
}
