//! Catching up with the OSDs, for a monitor whose store may be older than their maps.
//!
//! The survivor of a lost majority cannot know whether the others committed epochs without it, and
//! neither can a monitor that was restored from a backup. If it made epochs of its own, two different maps
//! would have the same number: pool and snapshot IDs would be given twice, and OSDs would remove the PGs
//! that the old map lacks. So it makes none until it has heard every OSD that may hold data, takes the
//! newest map that any of them has, and continues from there after a gap in the epoch numbers.
//!
//! The gap is recorded. An OSD that turns up later with an epoch inside it has seen changes that the
//! cluster went on without, and gets no maps. docs/design/0011-quorum.md

use crate::health_check::{Check, Severity};
use crate::kv::{self, KvMap};
use maps::{OsdMap, osd_state, pool_flags};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{Decode, Encode};
use types::node::KvChange;
use types::{Epoch, OsdId, UTime};

/// The size of the gap. Clients and PG logs may know later epochs than any stored map, but only those
/// of the last seconds.
const EPOCHS_SKIPPED: u32 = 10_000;
/// Self-managed snapshot IDs that are skipped in each pool, because those epochs may have given some out.
const SNAPS_SKIPPED: u64 = 10_000;

const UNCONFIRMED: &[u8] = b"osdmap/unconfirmed";
const GAPS: &str = "osdmap/gap";

/// The change that makes a store's monitor catch up when it starts.
pub fn mark_unconfirmed() -> KvChange {
    KvChange::Put { key: UNCONFIRMED.to_vec(), value: Vec::new() }
}

/// Changes that make `map` current under an epoch far beyond `seen`, the newest one that is known to
/// have existed, and that epoch. All OSDs are down in it, so that every PG begins a new interval.
pub fn skip_ahead(mut map: OsdMap, seen: Epoch, now: UTime) -> (Epoch, [KvChange; 2]) {
    let epoch = Epoch(seen.0.saturating_add(EPOCHS_SKIPPED));
    (map.epoch, map.modified) = (epoch, now);
    // Peering must not conclude that the OSDs went down before a pool was created, even if this clock is behind.
    let down_stamp = map.pools.values().map(|pool| pool.create_time).fold(now, UTime::max);
    for osd in map.osds().filter(|osd| map.is_up(*osd)).collect::<Vec<_>>() {
        map.state[osd.0 as usize] &= !osd_state::UP;
        map.info[osd.0 as usize].down_at = epoch;
        map.xinfo[osd.0 as usize].down_stamp = down_stamp;
    }
    for pool in map.pools.values_mut() {
        if pool.flags & pool_flags::SELFMANAGED_SNAPS != 0 {
            pool.snap_seq += SNAPS_SKIPPED;
        }
    }
    let full = kv::put_number("osdmap/full", epoch.0.into(), map.encode());
    (epoch, [full, kv::put_number(GAPS, epoch.0.into(), seen.to_vec())])
}

/// Whether a log entry replaces the map history by [`skip_ahead`].
pub fn skips_ahead(changes: &[KvChange]) -> bool {
    let is_gap = |key: &[u8]| kv::name_in(key, GAPS).is_some();
    changes.iter().any(|change| matches!(change, KvChange::Put { key, .. } if is_gap(key)))
}

/// What a monitor does with an OSD that subscribes to maps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    Serve,
    /// The OSD has a newer map than the monitor, which asks for it.
    AskForMap,
    /// The OSD's map is from a history that the cluster left at `last_common`.
    Refuse {
        last_common: Epoch,
    },
}

#[derive(Debug, Default)]
pub struct CatchUp {
    /// By the first epoch after each gap, the last one before it.
    gaps: BTreeMap<Epoch, Epoch>,
    survey: Option<Survey>,
    staged: Vec<KvChange>,
}

/// What the OSDs have reported so far. It is soft state: they report again to a restarted monitor.
#[derive(Debug, Default)]
struct Survey {
    epochs: BTreeMap<OsdId, Epoch>,
    /// OSDs that the operator has marked down.
    given_up: BTreeSet<OsdId>,
    /// The newest map of any OSD, if that is newer than the monitor's.
    newest: Option<OsdMap>,
    /// The result is on its way through the log.
    is_finished: bool,
}

impl Survey {
    /// OSDs that may hold data and have not reported, and those whose newer map has yet to arrive.
    fn awaited(&self, own: &OsdMap) -> BTreeSet<OsdId> {
        let map = self.newest.as_ref().unwrap_or(own);
        let may_hold_data = |osd: &OsdId| {
            let has_booted = map.info_of(*osd).is_some_and(|info| info.up_from > Epoch(0));
            has_booted && !map.is_destroyed(*osd) && (map.is_up(*osd) || !map.is_out(*osd))
        };
        let is_silent =
            |osd: &OsdId| !self.epochs.contains_key(osd) && !self.given_up.contains(osd);
        let ahead = self.epochs.iter().filter(|(_, epoch)| **epoch > map.epoch);
        map.osds()
            .filter(may_hold_data)
            .filter(is_silent)
            .chain(ahead.map(|(osd, _)| *osd))
            .collect()
    }
}

impl CatchUp {
    pub fn load(store: &KvMap) -> Self {
        let gap = |(name, value): (&str, &[u8])| {
            Some((Epoch(name.parse().ok()?), Epoch::from_slice(value).ok()?))
        };
        Self {
            gaps: kv::scan(store, GAPS).filter_map(gap).collect(),
            survey: store.contains_key(UNCONFIRMED).then(Survey::default),
            staged: Vec::new(),
        }
    }

    /// Whether the map must not change, because OSDs may have a newer one.
    pub fn is_waiting(&self) -> bool {
        self.survey.is_some()
    }

    /// An OSD subscribes and has `epoch`. A member of a quorum may lag behind OSDs for a moment; a monitor
    /// that `is_alone` never does, unless its store is old.
    pub fn on_osd_epoch(
        &mut self,
        own: &OsdMap,
        is_alone: bool,
        osd: OsdId,
        epoch: Epoch,
    ) -> Admission {
        let gap = self.gaps.range(epoch.next()..).next().filter(|(_, last)| epoch > **last);
        if let Some((_, last_common)) = gap {
            let is_lost = own.info_of(osd).is_some_and(|info| info.lost_at > info.up_from);
            return match is_lost {
                true => Admission::Serve,
                false => Admission::Refuse { last_common: *last_common },
            };
        }
        if let Some(survey) = &mut self.survey {
            survey.epochs.insert(osd, epoch);
        }
        if is_alone && epoch > own.epoch { Admission::AskForMap } else { Admission::Serve }
    }

    /// An OSD has sent its map. Returns true if the monitor learns from it that its store is old; the other
    /// OSDs must then report their epochs again.
    pub fn on_osd_map(&mut self, own: &OsdMap, osd: OsdId, map: OsdMap) -> bool {
        if map.fsid != own.fsid || map.epoch <= own.epoch {
            return false;
        }
        let is_news = self.survey.is_none();
        if is_news {
            self.staged.push(mark_unconfirmed());
        }
        let survey = self.survey.get_or_insert_default();
        survey.epochs.insert(osd, map.epoch);
        if survey.newest.as_ref().is_none_or(|newest| map.epoch > newest.epoch) {
            survey.newest = Some(map);
        }
        is_news
    }

    /// The operator says that `osd` will not report.
    pub fn give_up(&mut self, osd: OsdId) {
        if let Some(survey) = &mut self.survey {
            survey.given_up.insert(osd);
        }
    }

    /// Ends the wait if no OSD is awaited, and returns a line for the cluster log then. `state` is the
    /// committed store, whose maps are all replaced.
    pub fn finish(&mut self, now: UTime, own: &OsdMap, state: &KvMap) -> Option<String> {
        let survey =
            self.survey.as_mut().filter(|s| !s.is_finished && s.awaited(own).is_empty())?;
        survey.is_finished = true;
        let map = survey.newest.as_ref().unwrap_or(own).clone();
        let seen = map.epoch;
        for section in ["osdmap/full", "osdmap/inc"] {
            self.staged.extend(kv::scan(state, section).map(|(name, _)| kv::delete(section, name)));
        }
        let (epoch, changes) = skip_ahead(map, seen, now);
        self.gaps.insert(epoch, seen);
        self.staged.extend(changes);
        self.staged.push(KvChange::Delete { key: UNCONFIRMED.to_vec() });
        Some(format!(
            "caught up with the OSDs: the store had osdmap epoch {}, the newest was {seen}, which continues as {epoch}",
            own.epoch
        ))
    }

    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.append(&mut self.staged);
    }

    /// The health check that names the awaited OSDs.
    pub fn check(&self, own: &OsdMap) -> Option<Check> {
        let survey = self.survey.as_ref()?;
        let line = |osd: OsdId| match survey.epochs.get(&osd) {
            Some(epoch) => format!(
                "osd.{osd} has epoch {epoch} and has not sent that map; an OSD of an earlier release must be upgraded first"
            ),
            None => format!(
                "osd.{osd} has not reported; start it, or continue without it by `ceph osd down {osd}`"
            ),
        };
        let detail: Vec<String> = survey.awaited(own).into_iter().map(line).collect();
        Some(Check {
            code: "MON_CATCHING_UP",
            severity: Severity::Err,
            summary: format!(
                "the osdmap cannot change until {} more OSDs report theirs",
                detail.len()
            ),
            count: detail.len() as u64,
            detail,
        })
    }
}
