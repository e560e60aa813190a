//! Compares the map that an OSD has with the monitors' history. docs/design/0011-quorum.md#a-store-that-is-out-of-date

use crate::kv::{self, KvMap};
use crate::osd_service::OsdService;
use maps::{Incremental, MapStamp, OsdMap};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{Decode, Encode};
use types::node::KvChange;
use types::{Epoch, OsdId, UTime};

const GAPS: &str = "osdmap/gap";
const DROPPED: &str = "osdmap/dropped";

/// The newest map of an OSD. A boot or a report names only its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    pub epoch: Epoch,
    pub modified: Option<UTime>,
}

impl From<MapStamp> for Claim {
    fn from(stamp: MapStamp) -> Self {
        Self { epoch: stamp.epoch, modified: Some(stamp.modified) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The OSD can follow this monitor's maps.
    Known,
    /// This monitor has no such map. Unless it lags behind the leader, its store is out of date.
    Foreign,
    /// The map is from a history that the cluster left at `last_common`.
    Abandoned { last_common: Epoch },
}

/// The epochs that were skipped when the monitors continued from the map of an OSD, by the first epoch after each gap.
#[derive(Debug, Default)]
pub struct Gaps(BTreeMap<Epoch, Gap>);

#[derive(Debug)]
struct Gap {
    last_common: Epoch,
    /// The stamp of the map that was continued, and then those of the monitors' own later maps. No PG was active under
    /// these, so an OSD that has one has lost nothing. It is empty after a rebuild, and in a gap of release 0.3.0.
    stamps: Vec<MapStamp>,
}

fn is_later(claim: Claim, than: MapStamp) -> bool {
    claim.epoch > than.epoch || claim.modified.is_some_and(|at| at > than.modified)
}

impl Gaps {
    pub fn load(store: &KvMap) -> Self {
        let gap = |(name, value): (&str, &[u8])| {
            let stamps = store.get(&kv::key(DROPPED, name)).and_then(|v| Vec::from_slice(v).ok());
            let gap = Gap {
                last_common: Epoch::from_slice(value).ok()?,
                stamps: stamps.unwrap_or_default(),
            };
            Some((Epoch(name.parse().ok()?), gap))
        };
        Self(kv::scan(store, GAPS).filter_map(gap).collect())
    }

    /// The change that records a gap between `last` and `next`.
    pub fn record(last: Epoch, next: Epoch) -> KvChange {
        kv::put_number(GAPS, next.0.into(), last.to_vec())
    }

    /// The change that records which map the epoch `next` continues, and which of the monitors' own it replaces.
    pub fn record_dropped(maps: &OsdService, continued: MapStamp, next: Epoch) -> KvChange {
        let own = (0..=maps.epoch().0).rev().map_while(|epoch| maps.stamp_at(Epoch(epoch)));
        let mut stamps = vec![continued];
        stamps.extend(own.filter(|stamp| is_later((*stamp).into(), continued)));
        kv::put_number(DROPPED, next.0.into(), Encode::to_vec(&stamps))
    }

    /// Whether a log entry records a gap, and so replaces the history of maps.
    pub fn is_recorded_in(changes: &[KvChange]) -> bool {
        let is_gap = |key: &[u8]| kv::name_in(key, GAPS).is_some();
        changes.iter().any(|change| matches!(change, KvChange::Put { key, .. } if is_gap(key)))
    }

    pub fn judge(&self, maps: &OsdService, osd: OsdId, claim: Claim) -> Verdict {
        let Claim { epoch, modified } = claim;
        if let Some((_, Gap { last_common, stamps })) =
            self.0.iter().find(|(next, _)| epoch < **next)
        {
            let is_inside =
                stamps.first().map_or(epoch > *last_common, |last| is_later(claim, *last));
            let is_lost = maps.map().info_of(osd).is_some_and(|info| info.lost_at > info.up_from);
            let is_dropped = stamps.iter().any(|stamp| Claim::from(*stamp) == claim);
            return match is_inside && !is_lost && !is_dropped {
                true => Verdict::Abandoned { last_common: *last_common },
                false => Verdict::Known,
            };
        }
        let differs =
            maps.stamp_at(epoch).zip(modified).is_some_and(|(own, at)| own.modified != at);
        if epoch > maps.epoch() || differs { Verdict::Foreign } else { Verdict::Known }
    }
}

/// Whether two maps are of different histories. Maps do not name their ancestors, but a descendant keeps a record of all
/// that data depend on: pools, snapshots, boots, and intervals that have served.
pub fn have_diverged(a: &OsdMap, b: &OsdMap) -> bool {
    let (earlier, later) = if a.epoch <= b.epoch { (a, b) } else { (b, a) };
    let lacks_ids = earlier.pools.iter().any(|(id, old)| {
        let new = later.pools.get(id);
        new.is_some_and(|new| new.create_time != old.create_time || new.snap_seq < old.snap_seq)
    });
    let lacks_service = earlier.info.iter().zip(&later.info).any(|(old, new)| {
        // The removal of an OSD resets its record, so `up_thru` counts only for the same boot.
        new.up_from > Epoch(0) && (new.up_from, new.up_thru) < (old.up_from, old.up_thru)
    });
    let is_twin = earlier.epoch == later.epoch && earlier.modified != later.modified;
    later.pool_max < earlier.pool_max || lacks_ids || lacks_service || is_twin
}

/// The monitors' epochs that a foreign map does not descend from, the newest first.
pub struct Branch(Vec<Incremental>);

impl Branch {
    /// Returns `None` if the branch has been used, so that dropping it could lose a write or give an ID to two owners.
    ///
    /// The monitors made the branch after they were restored, and so after the foreign map.
    pub fn if_unused(maps: &OsdService, foreign: Claim) -> Option<Self> {
        let (mut branch, mut epoch) = (Vec::new(), maps.epoch());
        loop {
            let made = maps.stamp_at(epoch)?.modified;
            if epoch < foreign.epoch && foreign.modified.is_none_or(|at| made <= at) {
                return Some(Self(branch)).filter(|branch| !branch.may_have_served(maps.map()));
            }
            let inc = maps.incremental(epoch)?;
            if inc.new_pool_max.is_some() || inc.new_pools.values().any(|p| p.snap_epoch == epoch) {
                return None;
            }
            branch.push(inc);
            epoch = Epoch(epoch.0.checked_sub(1)?);
        }
    }

    /// Whether enough OSDs have taken part in the branch to reach the `min_size` of a pool.
    fn may_have_served(&self, map: &OsdMap) -> bool {
        let osds =
            self.0.iter().flat_map(|inc| inc.new_up_client.keys().chain(inc.new_up_thru.keys()));
        let osds: BTreeSet<i32> = osds.map(|osd| osd.0 as i32).collect();
        let could_serve = |pool: &maps::PgPool| {
            let domain = map.failure_domains(pool);
            osds.iter().map(|osd| domain(*osd)).collect::<BTreeSet<_>>().len()
                >= pool.min_size.into()
        };
        !osds.is_empty() && map.pools.values().any(could_serve)
    }

    pub fn epochs(&self) -> usize {
        self.0.len()
    }

    /// Adds the branch's blocklist entries to `map`, because a client may have taken over a lock on the strength of one.
    pub fn keep_fences(&self, map: &mut OsdMap) {
        for inc in self.0.iter().rev() {
            map.blocklist.extend(&inc.new_blocklist);
            map.range_blocklist.extend(&inc.new_range_blocklist);
        }
    }
}
