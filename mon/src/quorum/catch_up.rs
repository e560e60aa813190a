//! Catching up with the OSDs, for monitors whose stores may be older than their maps.
//!
//! The survivor of a lost majority cannot know whether the others committed epochs without it, and
//! neither can monitors that were restored from a backup. If they went on, two different maps
//! would have the same number: pool and snapshot IDs would be given twice, and OSDs would remove the PGs
//! that the old map lacks. So the leader makes no epoch until it has heard every OSD that may hold data, takes the
//! newest map that any of them has, and continues from there after a gap in the epoch numbers.
//!
//! An OSD whose history cannot be taken any more gets no maps. docs/design/0011-quorum.md#a-store-that-is-out-of-date

use super::history::{Branch, Claim, Gaps, Verdict, have_diverged};
use super::witnesses::{Witnesses, may_hold_data, silence};
use crate::health_check::{Check, Severity};
use crate::kv::{self, KvMap};
use crate::osd_service::{OsdService, swap};
use maps::{OsdMap, osd_state};
use std::collections::{BTreeMap, BTreeSet};
use types::node::KvChange;
use types::{Epoch, Fsid, Instant, OsdId, UTime};

/// The size of the gap. Clients and PG logs may know later epochs than any stored map, but only those
/// of the last seconds.
pub const EPOCHS_SKIPPED: u32 = 10_000;
/// Snapshot IDs that are skipped in each pool, because those epochs may have given some out.
const SNAPS_SKIPPED: u64 = 10_000;
/// Pool IDs that are skipped if an OSD's map is unknown. An OSD stores a map with a new pool at once.
const POOLS_SKIPPED: i32 = 1000;
/// The maps that the leader asks for in one tick. All OSDs may be ahead, and most have the same map.
const REQUESTS_PER_TICK: u32 = 8;

const UNCONFIRMED: &[u8] = b"osdmap/unconfirmed";

/// The change that makes a store's monitor catch up when it starts.
pub fn mark_unconfirmed() -> KvChange {
    KvChange::Put { key: UNCONFIRMED.to_vec(), value: Vec::new() }
}

/// Gives `map` an epoch far beyond `seen`, the newest one that is known to have existed. All OSDs are down in it, so that
/// every PG begins a new interval. `has_all` is whether the maps of all OSDs were considered.
pub fn skip_ahead(map: &mut OsdMap, seen: Epoch, has_all: bool, now: UTime) {
    let epoch = Epoch(seen.0.saturating_add(EPOCHS_SKIPPED));
    (map.epoch, map.modified) = (epoch, now);
    mark_down(map, &Vec::from_iter(map.osds()), epoch, now);
    map.pools.values_mut().for_each(|pool| pool.snap_seq += SNAPS_SKIPPED);
    if !has_all {
        map.pool_max = map.pool_max.saturating_add(POOLS_SKIPPED);
    }
}

/// Marks those of `osds` that are up as down since `epoch`.
fn mark_down(map: &mut OsdMap, osds: &[OsdId], epoch: Epoch, now: UTime) {
    // Peering must not conclude that the OSDs went down before a pool was created, even if this clock is behind.
    let down_stamp = map.pools.values().map(|pool| pool.create_time).fold(now, UTime::max);
    for osd in osds {
        if map.is_up(*osd) {
            map.state[osd.0 as usize] &= !osd_state::UP;
            map.info[osd.0 as usize].down_at = epoch;
            map.xinfo[osd.0 as usize].down_stamp = down_stamp;
        }
    }
}

/// Makes the OSDs that went down after `fork` count as up in the epoch after `dropped`.
///
/// An OSD may have followed the monitors' own maps up to `dropped`. It takes those epochs for known, although others
/// have served under the same numbers, so its PGs must still wait for those.
pub fn outlast_dropped_epochs(map: &mut OsdMap, fork: Epoch, dropped: Epoch) {
    for info in map.info.iter_mut().filter(|info| info.down_at > fork) {
        info.down_at = info.down_at.max(dropped.next().next());
    }
}

/// The changes that make a map of [`skip_ahead`] current. `last` is the epoch that it continues.
pub fn store_after_gap(map: &OsdMap, last: Epoch) -> Vec<KvChange> {
    let full = kv::put_number("osdmap/full", map.epoch.0.into(), map.encode());
    [full, Gaps::record(last, map.epoch)].into_iter().chain(swap::infer_records(map)).collect()
}

/// What the leader does about the map that an OSD has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reaction {
    Nothing,
    AskForMap,
    /// It logs this, once.
    Refuse(String),
}

/// All but `gaps` is soft state of the leader: OSDs report again to the next one.
#[derive(Debug, Default)]
pub struct CatchUp {
    pub gaps: Gaps,
    pub witnesses: Witnesses,
    /// The OSDs that have reported, each with its claim if the monitors need that map.
    heard: BTreeMap<OsdId, Option<Claim>>,
    /// The OSDs that get no maps, each with the UUID that the map has for it and the reason.
    refused: BTreeMap<OsdId, (Option<Fsid>, String)>,
    requests: u32,
    survey: Option<Survey>,
    staged: Vec<KvChange>,
}

#[derive(Debug, Default)]
struct Survey {
    /// OSDs that the operator has marked down.
    given_up: BTreeSet<OsdId>,
    /// The newest foreign map of any OSD.
    newest: Option<OsdMap>,
    /// The foreign maps that have arrived.
    examined: Vec<Claim>,
    /// Two of them are of different histories. Continuing either could destroy data, so the operator has to choose.
    has_diverged: bool,
    /// The result is on its way through the log.
    is_finished: bool,
}

impl CatchUp {
    pub fn load(store: &KvMap, map: &OsdMap) -> Self {
        Self {
            gaps: Gaps::load(store),
            witnesses: Witnesses::of(map),
            survey: store.contains_key(UNCONFIRMED).then(Survey::default),
            ..Self::default()
        }
    }

    /// Keeps the confirmation of the instance that this one replaces in the same process.
    pub fn keep_confirmation(&mut self, before: &Self) {
        if before.witnesses.is_confirmed() {
            self.witnesses.confirm();
        }
    }

    /// Whether the map must not change, because OSDs may have a newer one.
    pub fn is_waiting(&self) -> bool {
        self.survey.is_some()
    }

    pub fn on_tick(&mut self, now: Instant, map: &OsdMap) {
        self.requests = 0;
        self.witnesses.on_tick(now, map);
    }

    /// An OSD follows the monitors' history.
    pub fn on_known(&mut self, now: Instant, osd: OsdId) {
        self.heard.insert(osd, None);
        self.refused.remove(&osd);
        self.witnesses.on_osd(now, osd);
    }

    /// The leader learns which map an OSD has. It has every committed epoch, so a foreign map is no sign of lag.
    pub fn on_claim(
        &mut self,
        now: Instant,
        maps: &OsdService,
        osd: OsdId,
        claim: Claim,
    ) -> Reaction {
        let uuid = maps.map().uuid.get(osd.0 as usize).copied();
        let why = match self.gaps.judge(maps, osd, claim) {
            Verdict::Known => {
                self.on_known(now, osd);
                return Reaction::Nothing;
            }
            _ if self.refused.get(&osd).is_some_and(|(of, _)| *of == uuid) => {
                return Reaction::Nothing;
            }
            Verdict::Foreign
                if self.has_map(claim.epoch) || Branch::if_unused(maps, claim).is_some() =>
            {
                self.heard.insert(osd, Some(claim));
                let asks = !self.has_examined(claim) && self.requests < REQUESTS_PER_TICK;
                self.requests += u32::from(asks);
                return if asks { Reaction::AskForMap } else { Reaction::Nothing };
            }
            Verdict::Foreign => {
                "the monitors have used another history since they were restored".into()
            }
            Verdict::Abandoned { last_common } => format!(
                "the monitors were recovered from epoch {last_common}; `ceph osd lost {osd}` admits it, \
                 and gives up what it stored under the later maps"
            ),
        };
        let text = format!("osd.{osd} is refused: it has osdmap epoch {}, and {why}", claim.epoch);
        self.heard.insert(osd, None);
        self.refused.insert(osd, (uuid, text.clone()));
        Reaction::Refuse(text)
    }

    /// Whether the leader has a foreign map of this epoch or a later one.
    fn has_map(&self, epoch: Epoch) -> bool {
        self.survey.iter().flat_map(|survey| &survey.newest).any(|map| map.epoch >= epoch)
    }

    /// An OSD that names only its epoch may be unable to send its map, so any later one stands in for that.
    fn has_examined(&self, claim: Claim) -> bool {
        match claim.modified {
            Some(_) => self.survey.as_ref().is_some_and(|survey| survey.examined.contains(&claim)),
            None => self.has_map(claim.epoch),
        }
    }

    /// Takes the map of an OSD, after its claim. With the first foreign one, the leader begins to catch up.
    pub fn on_map(&mut self, osd: OsdId, map: OsdMap) {
        let claim = map.stamp().into();
        if self.heard.get(&osd) != Some(&Some(claim)) || self.has_examined(claim) {
            return;
        }
        if self.survey.is_none() {
            self.staged.push(mark_unconfirmed());
        }

        let is_newest = !self.has_map(map.epoch);
        let survey = self.survey.get_or_insert_default();
        survey.examined.push(claim);
        survey.has_diverged |= survey.newest.iter().any(|newest| have_diverged(newest, &map));
        if is_newest {
            survey.newest = Some(map);
        }
    }

    /// The operator says that `osd` will not report.
    pub fn give_up(&mut self, osd: OsdId) {
        self.witnesses.give_up(osd);
        if let Some(survey) = &mut self.survey {
            survey.given_up.insert(osd);
        }
    }

    /// The OSDs that may hold data and have not reported, and those whose foreign map has yet to arrive or is disputed.
    fn awaited(&self, survey: &Survey, own: &OsdMap) -> BTreeSet<OsdId> {
        let map = survey.newest.as_ref().unwrap_or(own);
        let is_silent =
            |osd: &OsdId| !self.heard.contains_key(osd) && !survey.given_up.contains(osd);
        let silent = map.osds().filter(|osd| may_hold_data(map, *osd)).filter(is_silent);
        let is_open = |claim| survey.has_diverged || !self.has_examined(claim);
        let ahead = self.heard.iter().filter(|(_, claim)| claim.is_some_and(is_open));
        silent.chain(ahead.map(|(osd, _)| *osd)).collect()
    }

    /// Ends the wait if no OSD is awaited, and returns a line for the cluster log then. `state` is the committed store, whose
    /// maps are all replaced. `amend` may edit the new map, and returns a change that goes with it.
    pub fn finish(
        &mut self,
        now: UTime,
        (maps, state): (&OsdService, &KvMap),
        amend: impl FnOnce(&mut OsdMap) -> KvChange,
    ) -> Option<String> {
        let own: &OsdMap = maps.map();
        let survey =
            self.survey.as_ref().filter(|s| !s.is_finished && self.awaited(s, own).is_empty())?;
        let mut map = survey.newest.as_ref().unwrap_or(own).clone();
        let branch =
            survey.newest.as_ref().and_then(|new| Branch::if_unused(maps, new.stamp().into()));
        branch.iter().for_each(|branch| branch.keep_fences(&mut map));
        let (last, continued) = (map.epoch, map.stamp());

        // What the OSDs that are given up did in later epochs is abandoned, so no PG waits to learn it.
        let gone = survey.given_up.iter().filter(|osd| !self.heard.contains_key(osd));
        let gone: Vec<OsdId> = gone.copied().collect();
        mark_down(&mut map, &gone, last.next(), now);
        if survey.newest.is_some() {
            let fork = branch.as_ref().map_or(0, |branch| own.epoch.0 - branch.epochs() as u32);
            outlast_dropped_epochs(&mut map, Epoch(fork), own.epoch);
        }
        skip_ahead(&mut map, last.max(own.epoch), gone.is_empty(), now);

        for section in ["osdmap/full", "osdmap/inc"] {
            self.staged.extend(kv::scan(state, section).map(|(name, _)| kv::delete(section, name)));
        }
        self.staged.push(amend(&mut map));
        self.staged.extend(store_after_gap(&map, last));
        self.staged.push(Gaps::record_dropped(maps, continued, map.epoch));
        self.staged.push(KvChange::Delete { key: UNCONFIRMED.to_vec() });
        self.survey.as_mut()?.is_finished = true;
        self.witnesses.confirm();
        let dropped = match branch.map_or(0, |branch| branch.epochs()) {
            0 => String::new(),
            count => format!("; the changes of the store's last {count} epochs are dropped"),
        };
        Some(format!(
            "caught up with the OSDs: the store had osdmap epoch {}, the newest was {last}, which continues as {}{dropped}",
            own.epoch, map.epoch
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
        let Some(survey) = &self.survey else { return self.witnesses.check() };
        let line = |osd: &OsdId| match self.heard.get(osd).copied().flatten() {
            Some(Claim { epoch, modified }) if survey.has_diverged => format!(
                "osd.{osd} has epoch {epoch} of {}, and the OSDs' maps are of different histories; \
                 stop the OSDs that have run under an earlier restore, and restart the monitors",
                maps::text::stamp(modified.unwrap_or_default())
            ),
            Some(Claim { epoch, .. }) => format!(
                "osd.{osd} has epoch {epoch} and has not sent that map; start it; \
                 to continue without it, stop it, restart the monitors, and run `ceph osd down {osd}`"
            ),
            None => silence(osd),
        };
        let detail: Vec<String> = self.awaited(survey, own).iter().map(line).collect();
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

    /// The health check that names the refused OSDs, until they are admitted, destroyed or replaced.
    pub fn refusals(&self, map: &OsdMap) -> Option<Check> {
        let refused = self.refused.iter().filter(|(osd, (uuid, _))| {
            map.exists(**osd)
                && !map.is_destroyed(**osd)
                && map.uuid.get(osd.0 as usize) == uuid.as_ref()
        });
        let detail: Vec<String> = refused.map(|(_, (_, why))| why.clone()).collect();
        (!detail.is_empty()).then(|| Check {
            code: "OSD_OTHER_HISTORY",
            severity: Severity::Err,
            summary: format!(
                "{} OSDs have maps of another history than the monitors",
                detail.len()
            ),
            count: detail.len() as u64,
            detail,
        })
    }
}
