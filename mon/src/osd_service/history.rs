//! The past epochs of the OSDMap, and how long they are kept.
//!
//! The *recent* epochs, at least `mon_min_osdmap_epochs`, have full maps and serve clients and commands. Older incrementals
//! are kept only for OSDs. An OSD that skips epochs cannot tell who has served its PGs meanwhile, so a PG whose replicas have
//! all skipped some has to wait for every OSD that is down.

use crate::kv::{self, KvMap};
use crate::pg_stats::{PgStats, pg_state};
use bytes::Bytes;
use maps::OsdMap;
use std::collections::BTreeMap;
use types::bound::Bound;
use types::node::KvChange;
use types::{Epoch, OsdId};

pub const FULLS: &str = "osdmap/full";
pub const INCREMENTALS: &str = "osdmap/inc";

/// Epochs between two full maps that are stored; the maps between are made from the first.
const CHECKPOINT_EPOCHS: Bound = Bound { name: "mon.checkpoint_epochs", value: 64, least: 3 };
/// The most incrementals that one log entry removes, so that the entry stays small.
const TRIM_EPOCHS_MAX: Bound = Bound { name: "mon.trimmed_epochs", value: 4096, least: 1 };

#[derive(Debug, Clone)]
pub struct History {
    pub(super) incrementals: BTreeMap<Epoch, Bytes>,
    pub(super) checkpoints: BTreeMap<Epoch, Bytes>,
    /// `mon_min_osdmap_epochs`.
    pub epochs_min: u32,
    /// `mon_max_osdmap_bytes`.
    pub bytes_max: u64,
    /// The oldest epoch that an OSD may have, as of the last [`History::review`].
    needed: Epoch,
}

pub(super) fn epoch_of(name: &str) -> Option<Epoch> {
    name.parse().ok().map(Epoch)
}

impl History {
    pub(super) fn load(store: &KvMap) -> Self {
        let maps = |section| {
            kv::scan(store, section)
                .filter_map(|(name, value)| Some((epoch_of(name)?, Bytes::copy_from_slice(value))))
                .collect()
        };
        let (incrementals, checkpoints) = (maps(INCREMENTALS), maps(FULLS));
        Self { incrementals, checkpoints, epochs_min: 500, bytes_max: 0, needed: Epoch(0) }
    }

    /// The first of the recent incrementals.
    pub(super) fn first_recent(&self) -> Option<Epoch> {
        let (checkpoint, _) = self.checkpoints.first_key_value()?;
        self.incrementals.range(checkpoint.next()..).next().map(|(epoch, _)| *epoch)
    }

    fn is_checkpoint(&self, epoch: Epoch) -> bool {
        epoch.0.is_multiple_of(self.epochs_min.min(CHECKPOINT_EPOCHS.get() as u32))
    }

    /// Finds the oldest epoch that is needed, if the one after `map` will trim the history. OSDs that are down count only
    /// while a PG is not clean, because a clean PG has no use for their copies.
    pub fn review(&mut self, map: &OsdMap, stats: &PgStats) {
        if !self.is_checkpoint(map.epoch.next()) {
            return;
        }
        let (clean, stale) = (pg_state::ACTIVE | pg_state::CLEAN, pg_state::STALE);
        let is_clean =
            stats.by_state(map).iter().all(|(state, _)| state & (clean | stale) == clean);
        let first = self.incrementals.keys().next().copied().unwrap_or(map.epoch);
        let epoch_at = |osd: OsdId| {
            let (info, reported) = (map.info_of(osd)?, stats.osds.get(&osd.0).map(|s| s.epoch));
            if map.is_up(osd) {
                return Some(reported.unwrap_or(first));
            }
            let may_return = info.up_from > info.lost_at && !map.is_destroyed(osd);
            let can_follow = info.down_at >= first;
            (!is_clean && may_return && can_follow).then(|| reported.unwrap_or(info.down_at))
        };
        self.needed = map.osds().filter_map(epoch_at).min().unwrap_or(map.epoch);
    }

    /// Stores a new epoch, and forgets the old ones that are not needed.
    pub(super) fn stage(&self, epoch: Epoch, inc: &[u8], full: &[u8], out: &mut Vec<KvChange>) {
        out.push(kv::put_number(INCREMENTALS, epoch.0.into(), inc.to_vec()));
        if !self.is_checkpoint(epoch) {
            return;
        }
        CHECKPOINT_EPOCHS.note_reached();
        out.push(kv::put_number(FULLS, epoch.0.into(), full.to_vec()));
        let before = |epoch: Epoch| Epoch(epoch.0.saturating_sub(self.epochs_min));
        let Some((base, _)) = self.checkpoints.range(..=before(epoch)).next_back() else { return };
        let fulls = self.checkpoints.range(..*base);
        out.extend(fulls.map(|(epoch, _)| kv::delete_number(FULLS, epoch.0.into())));

        // An OSD stores its map some seconds late, so it gets the same margin as a client.
        let unneeded = before(self.needed);
        let old = self.incrementals.range(..=*base);
        let mut bytes: u64 = old.clone().map(|(_, inc)| inc.len() as u64).sum();
        for (trimmed, (epoch, inc)) in old.enumerate() {
            let is_kept = *epoch > unneeded && bytes <= self.bytes_max;
            if is_kept || TRIM_EPOCHS_MAX.is_reached_by(trimmed) {
                break;
            }
            bytes -= inc.len() as u64;
            out.push(kv::delete_number(INCREMENTALS, epoch.0.into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{World, at};
    use super::*;
    use crate::pg_stats::OsdStat;
    use maps::PgPool;
    use types::PoolId;

    /// Commits 1,000 epochs that the OSDs which are up follow, and returns whether osd.0 can still catch up.
    fn run(world: &mut World, stats: &mut PgStats, since: Epoch) -> bool {
        for second in 0..1000 {
            let map = world.osd.map().clone();
            for osd in map.osds().filter(|osd| map.is_up(*osd)) {
                let stat = OsdStat { epoch: map.epoch, ..OsdStat::default() };
                stats.on_report(at(second), osd, stat, Vec::new());
            }
            world.osd.edit().flags ^= maps::map_flags::NOOUT;
            world.osd.history.review(&map, stats);
            world.commit(at(second));
        }
        assert!(world.osd.history.checkpoints.len() < 10, "old full maps are never kept");
        assert!(!world.osd.updates_from(since)[0].fulls.is_empty(), "a client skips the history");
        world.osd.history.incrementals.contains_key(&since)
    }

    #[test]
    fn an_osd_that_is_down_keeps_its_history_while_a_pg_is_not_clean() {
        type Change = fn(&mut World);
        let changes: [(&str, Change); 3] = [
            ("all PGs are clean", |world| world.osd.edit().pools.clear()),
            ("it is lost", |world| world.osd.edit().info[0].lost_at = Epoch(900)),
            ("the history is too large", |world| world.osd.history.bytes_max = 10_000),
        ];
        for (what, change) in changes {
            let (mut world, mut stats) = (World::up(3), PgStats::default());
            world.osd.history.bytes_max = 1 << 30;
            let pool = PgPool::new_replicated(3, 8, 0, Epoch(2), at(2).wall);
            world.osd.edit().pools.insert(PoolId(1), pool);
            let since = world.osd.next_epoch();
            world.osd.mark_down(at(2), OsdId(0));
            world.commit(at(2));
            assert!(run(&mut world, &mut stats, since), "{what}");
            change(&mut world);
            assert!(!run(&mut world, &mut stats, since), "{what}");
        }
    }
}
