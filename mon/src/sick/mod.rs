//! Sets sick OSDs aside, and brings them back. docs/design/0023-sick-parts.md
//!
//! OSDs report findings, [`cases`] keeps those on which several agree, [`guard`] says what the PGs can do without, and
//! [`health`] describes it all. An OSD moves between the [`Stage`]s at the leader's ticks.

pub mod cases;
mod guard;
pub mod health;
mod record;
#[cfg(test)]
mod tests;

pub use record::{Record, Stage};

use crate::kv::{self, KvMap};
use crate::osd_service::{OsdService, Transition, is_forbidden};
use crate::pg_stats::PgStats;
use cases::{Case, Domains, Evidence};
use maps::map_flags::NOASIDE;
use maps::{AFFINITY_DEFAULT, OsdMap, osd_state};
use messenger::messages::sickness::{Findings, Symptom};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::node::KvChange;
use types::time::Now;
use types::{Instant, OsdId, UTime};

const SECTION: &str = "sick-osd";
/// A demoted OSD is set aside if writes still wait for it after this long.
const DEMOTED_MIN: Duration = Duration::from_secs(2);
/// An OSD that is set aside has this long to have itself marked down, which spares its PGs the wait for its leases.
const WITHDRAWS_WITHIN: Duration = Duration::from_secs(3);
/// PGs lack OSDs if they say so for this long. Any change of a primary makes them stale for a moment.
const LACK_MIN: Duration = Duration::from_secs(1);
/// In stretch mode, no OSD is set aside for a link that has been found cut for less than this.
const ROOMS_DECIDE_WITHIN: Duration = Duration::from_secs(3);
/// The record of an OSD that has recovered is kept for at least this long.
const REMEMBERED_MIN: Duration = Duration::from_secs(600);

/// Why a sick OSD is not set aside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    Option,
    Flag,
    OtherDomain,
    Majority,
    Needed,
}

/// When a record last changed, and when its OSD was last found sick. They are not stored, so a new leader restarts the waits.
#[derive(Debug, Clone, Copy)]
struct Times {
    changed_at: Instant,
    found_at: Instant,
    /// It has been brought back because PGs needed it, and is not set aside again before this.
    needed_until: Instant,
}

#[derive(Debug, Default)]
pub struct SickOsds {
    records: BTreeMap<OsdId, Record>,
    staged: Vec<KvChange>,
    times: BTreeMap<OsdId, Times>,
    evidence: Evidence,
    /// As of the last tick, each with its beginning.
    cases: BTreeMap<OsdId, (Case, UTime)>,
    obstacles: BTreeMap<OsdId, Obstacle>,
    lacks_osds_since: Option<Instant>,
    /// Changes whenever health may.
    pub version: u64,
}

/// What one tick works with.
struct Tick<'a> {
    now: Now,
    osd: &'a mut OsdService,
    stats: &'a PgStats,
    domains: Domains,
    /// What keeps every OSD from being set aside.
    obstacle: Option<Obstacle>,
    /// For the cluster log.
    lines: Vec<String>,
}

impl SickOsds {
    pub fn load(store: &KvMap) -> Self {
        let entry =
            |(osd, value): (&str, &[u8])| Some((OsdId(osd.parse().ok()?), Record::decode(value)?));
        Self { records: kv::scan(store, SECTION).filter_map(entry).collect(), ..Self::default() }
    }

    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.append(&mut self.staged);
    }

    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(osd) = kv::name_in(key, SECTION).and_then(|osd| osd.parse().ok()) else { return };
        match value.and_then(Record::decode) {
            Some(record) => drop(self.records.insert(OsdId(osd), record)),
            None => drop(self.records.remove(&OsdId(osd))),
        }
        self.version += 1;
    }

    pub fn on_findings(&mut self, now: Instant, observer: OsdId, findings: Findings) {
        self.evidence.add(now, observer, findings.0);
    }

    /// Moves OSDs between the stages. `is_enabled` is `kermes_set_aside`. Returns lines for the cluster log.
    pub fn on_tick(
        &mut self,
        now: Now,
        osd: &mut OsdService,
        stats: &PgStats,
        is_enabled: bool,
    ) -> Vec<String> {
        let map = osd.view();
        self.evidence.expire(now.mono, map);
        if self.has_staged()
            || self.evidence.is_empty() && self.records.is_empty() && self.cases.is_empty()
        {
            return Vec::new();
        }
        let domains = Domains::new(map, osd.crush_view(), &osd.liveness.config.reporters_level);
        let is_known = |osd| self.records.get(&osd).is_some_and(|r| r.stage != Stage::Well);
        let cases = self.evidence.cases(map, &domains, is_known);
        let began = |osd: OsdId| self.cases.get(&osd).map_or(now.wall, |(_, began)| *began);
        self.cases = cases.into_iter().map(|(osd, case)| (osd, (case, began(osd)))).collect();
        self.version += 1;

        let has_aside = self.records.values().any(|record| record.stage == Stage::Aside);
        let lacks_osds = (has_aside || !self.cases.is_empty()) && guard::lacks_osds(map, stats);
        self.lacks_osds_since = lacks_osds.then(|| self.lacks_osds_since.unwrap_or(now.mono));
        let obstacle = general_obstacle(map, is_enabled);
        let tick = &mut Tick { now, osd, stats, domains, obstacle, lines: Vec::new() };
        self.bring_back(tick);
        // Records change when an entry is committed, so one tick either brings back or sets aside.
        if !self.has_staged() {
            self.set_aside(tick);
        }
        std::mem::take(&mut tick.lines)
    }

    fn times(&mut self, now: Instant, osd: OsdId) -> &mut Times {
        let fresh = Times { changed_at: now, found_at: now, needed_until: Instant::ZERO };
        self.times.entry(osd).or_insert(fresh)
    }

    /// Stages a record, and the state and the primary affinity that belong to it.
    fn set(&mut self, tick: &mut Tick<'_>, osd: OsdId, record: Record, news: &str) {
        let (now, at) = (tick.now.mono, osd.0 as usize);
        let times = self.times(now, osd);
        (times.changed_at, times.found_at) = (now, now);
        let map = tick.osd.edit();
        map.state[at] &= !osd_state::ASIDE;
        map.state[at] |= if record.stage == Stage::Aside { osd_state::ASIDE } else { 0 };
        map.primary_affinity.resize(map.state.len(), AFFINITY_DEFAULT);
        // An affinity above 0 is the latest choice of the operator, or of an upgrade.
        let chosen = Some(map.primary_affinity[at]).filter(|affinity| *affinity > 0);
        let record = Record { affinity: chosen.unwrap_or(record.affinity), ..record };
        map.primary_affinity[at] = if record.stage == Stage::Well { record.affinity } else { 0 };
        self.staged.push(kv::put(SECTION, &osd.to_string(), record.encode()));
        tick.lines.push(format!("osd.{osd} {news}"));
    }

    fn forget(&mut self, osd: OsdId) {
        self.times.remove(&osd);
        self.staged.push(kv::delete(SECTION, &osd.to_string()));
    }

    fn bring_back(&mut self, tick: &mut Tick<'_>) {
        let now = tick.now.mono;
        let is_needed = self.lacks_osds_since.is_some_and(|since| now >= since + LACK_MIN);
        for (osd, record) in self.records.clone() {
            let is_found = self.cases.contains_key(&osd);
            let times = self.times(now, osd);
            times.found_at = if is_found { now } else { times.found_at };
            let (is_quiet, age) =
                (now >= times.found_at + record.wait(), now.since(times.changed_at));
            let back =
                |stage| Record { stage, returns: record.returns.saturating_add(1), ..record };
            let map = tick.osd.view();
            if !map.exists(osd) {
                self.forget(osd);
                continue;
            }
            // The boot of a new process clears the state in the map.
            let is_replaced = !map.is_aside(osd) || map.is_destroyed(osd);
            let is_forbidden = tick.obstacle.is_some()
                || map.is_up(osd) && is_forbidden(tick.osd, osd, Transition::Down);
            let why = || match (is_quiet, is_forbidden) {
                (true, _) => format!("it has been well for {} s", record.wait().as_secs()),
                (false, true) => "a flag or an option forbids holding it back".into(),
                (false, false) => "it was restarted or replaced".into(),
            };
            match record.stage {
                Stage::Aside if is_needed => {
                    times.needed_until = now + record.wait();
                    self.set(
                        tick,
                        osd,
                        back(Stage::Demoted),
                        "may boot again, because PGs need it",
                    );
                }
                Stage::Aside if is_quiet || is_replaced || is_forbidden => self.set(
                    tick,
                    osd,
                    back(Stage::Demoted),
                    &format!("may boot again, and is no primary yet: {}", why()),
                ),
                Stage::Aside if age >= WITHDRAWS_WITHIN => tick.osd.mark_down(tick.now, osd),
                Stage::Demoted if is_quiet || tick.obstacle.is_some() => self.set(
                    tick,
                    osd,
                    back(Stage::Well),
                    &format!("may be a primary again: {}", why()),
                ),
                Stage::Well if age >= record.wait().max(REMEMBERED_MIN) => self.forget(osd),
                _ => {}
            }
        }
    }

    /// The failure domains in which OSDs are held back. One whose data is complete elsewhere holds nothing back.
    fn affected_domains<'a>(&self, tick: &'a Tick<'_>) -> BTreeSet<&'a str> {
        let map = tick.osd.view();
        let is_affected = |(osd, record): &(&OsdId, &Record)| match record.stage {
            Stage::Aside => map.is_in(**osd) || guard::is_degraded(map, tick.stats),
            Stage::Demoted => self.cases.contains_key(osd),
            Stage::Well => false,
        };
        self.records.iter().filter(is_affected).map(|(osd, _)| tick.domains.of(*osd)).collect()
    }

    /// Returns the failure domains that may be acted on, the best first.
    fn choose_domains(
        &self,
        tick: &Tick<'_>,
        cases: &[(OsdId, Case)],
    ) -> Result<Vec<String>, Obstacle> {
        tick.obstacle.map_or(Ok(()), Err)?;
        // If half of the cluster seems slow, the cause is not in those OSDs.
        let is_agreed = |(_, case): &&(OsdId, Case)| {
            !case.is_mutual && !case.finding.symptom.is_self_reported()
        };
        if 2 * cases.iter().filter(is_agreed).count() >= tick.osd.view().up_osd_count().max(1) {
            return Err(Obstacle::Majority);
        }
        let mut observers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for (_, case) in cases {
            observers
                .entry(&case.domain)
                .or_default()
                .extend(case.observers.values().map(String::as_str));
        }
        let affected = self.affected_domains(tick);
        observers.retain(|domain, _| affected.iter().all(|other| other == domain));
        // A host with a bad link accuses the others too, but more hosts accuse it.
        let most = observers.values().map(BTreeSet::len).max().ok_or(Obstacle::OtherDomain)?;
        let best = observers.into_iter().filter(|(_, observers)| observers.len() == most);
        Ok(best.map(|(domain, _)| domain.to_owned()).collect())
    }

    fn set_aside(&mut self, tick: &mut Tick<'_>) {
        let map = tick.osd.view();
        // An OSD that has withdrawn by itself is kept down, so that a device which comes and goes costs few changes.
        let is_open = |osd: OsdId, case: &Case| {
            case.is_confirmed
                && !map.is_aside(osd)
                && map.is_up(osd) != case.finding.symptom.is_stuck()
        };
        let is_due = |osd: OsdId, (case, began): &(Case, UTime)| {
            is_open(osd, case) && !is_left_to_rooms(tick, osd, case, *began)
        };
        let cases = self.cases.iter().filter(|(osd, case)| is_due(**osd, case));
        let cases: Vec<(OsdId, Case)> =
            cases.map(|(osd, (case, _))| (*osd, case.clone())).collect();
        let domains = self.choose_domains(tick, &cases);
        let obstacle = domains.as_ref().err().copied();
        self.obstacles =
            tick.obstacle.iter().flat_map(|o| self.cases.keys().map(|osd| (*osd, *o))).collect();
        self.obstacles
            .extend(cases.iter().map(|(osd, _)| (*osd, obstacle.unwrap_or(Obstacle::OtherDomain))));
        for domain in domains.unwrap_or_default() {
            let own: Vec<_> = cases.iter().filter(|(_, case)| case.domain == domain).collect();
            self.act_on(tick, &own);
            if self.has_staged() {
                // A trial in another domain would make it two that are affected.
                for (osd, record) in self.records.clone() {
                    if record.stage == Stage::Demoted && tick.domains.of(osd) != domain {
                        self.set(
                            tick,
                            osd,
                            Record { stage: Stage::Well, ..record },
                            "may be a primary again: another failure domain has a sick OSD",
                        );
                    }
                }
                return;
            }
        }
    }

    /// Takes the next step for the sick OSDs of one failure domain.
    fn act_on(&mut self, tick: &mut Tick<'_>, cases: &[&(OsdId, Case)]) {
        let now = tick.now.mono;
        let mut wanted = Vec::new();
        for (osd, Case { finding, .. }) in cases.iter().copied() {
            let is_slow = !finding.symptom.is_self_reported() && finding.symptom != Symptom::Silent;
            let is_demoted =
                self.records.get(osd).is_some_and(|record| record.stage == Stage::Demoted);
            let times = self.times.get(osd).copied();
            let has_waited = times.is_some_and(|times| now >= times.changed_at + DEMOTED_MIN);
            self.obstacles.remove(osd);
            if is_slow && !is_demoted {
                self.advance(tick, *osd, Stage::Demoted, "is slow, and stops being a primary");
                continue;
            }
            if is_slow && !(has_waited && finding.delays_writes) {
                continue;
            }
            if is_forbidden(tick.osd, *osd, Transition::Down) {
                self.obstacles.insert(*osd, Obstacle::Flag);
            } else {
                self.obstacles.insert(*osd, Obstacle::Needed);
                let is_needed = self.lacks_osds_since.is_some()
                    || times.is_some_and(|times| now < times.needed_until);
                wanted.extend((!is_needed).then_some(*osd));
            }
        }
        let (up, mut chosen): (Vec<OsdId>, Vec<OsdId>) =
            wanted.iter().partition(|osd| tick.osd.view().is_up(**osd));
        if !up.is_empty() {
            let is_cut = cases.iter().any(|(_, case)| case.finding.symptom == Symptom::Silent);
            chosen.extend(guard::dispensable(tick.osd, tick.stats, &up, is_cut));
        }
        for osd in chosen {
            self.obstacles.remove(&osd);
            self.advance(tick, osd, Stage::Aside, "is set aside, and its PGs serve without it");
        }
    }

    fn advance(&mut self, tick: &mut Tick<'_>, osd: OsdId, stage: Stage, news: &str) {
        let ((case, since), before) = (&self.cases[&osd], self.records.get(&osd));
        let (symptom, affinity) = (case.finding.symptom, tick.osd.view().affinity_of(osd));
        let record = match before {
            Some(before) if before.stage != Stage::Well => Record { stage, symptom, ..*before },
            _ => Record {
                stage,
                symptom,
                since: *since,
                returns: before.map_or(0, |r| r.returns),
                affinity,
            },
        };
        let fault = health::fault_of(self, osd).expect("it has a case");
        self.set(tick, osd, record, &format!("{news}: {fault}"));
    }
}

/// Whether a cut link may be the one between two rooms. Failure reports then take one room down,
/// and the other must keep all its OSDs.
fn is_left_to_rooms(tick: &Tick<'_>, osd: OsdId, case: &Case, began: UTime) -> bool {
    let observers = case.observers.keys().copied();
    tick.osd.view().stretch.is_some()
        && case.finding.symptom == Symptom::Silent
        && (tick.now.wall < began + ROOMS_DECIDE_WITHIN
            || tick.osd.may_win_link(tick.now.mono, osd, observers))
}

fn general_obstacle(map: &OsdMap, is_enabled: bool) -> Option<Obstacle> {
    let all = [(!is_enabled, Obstacle::Option), (map.has_flag(NOASIDE), Obstacle::Flag)];
    all.into_iter().find_map(|(holds, obstacle)| holds.then_some(obstacle))
}
