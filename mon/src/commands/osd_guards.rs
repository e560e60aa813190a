//! The checks before an OSD is stopped or destroyed.
//!
//! PG reports lag behind the map by seconds, and scripts act on the first "yes". So a report counts only
//! if it describes the PG as the newest map places it, and the PG has been nowhere else since; any other PG is unknown, and that means "no".

use super::listing::defer;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer, errno};
use crate::budget::Budget;
use crate::osd_service::OsdService;
use crate::osd_service::placements::Placements;
use crate::pg_stats::{PgStat, is_placed_as, pg_state, present};
use crate::services::Services;
use maps::stretch::Rooms;
use maps::{Mapping, OsdMap};
use messenger::messages::peer::{Needed, Redundant};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::{Epoch, OsdId, PgId};

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd ok-to-stop",
        "ids:String,n=N max:Int,req=false",
        "osd",
        "r",
        "whether PGs stay available without these OSDs",
        ok_to_stop,
    ),
    cmd(
        "osd safe-to-destroy",
        "ids:String,n=N",
        "osd",
        "r",
        "whether no PG needs these OSDs",
        safe_to_destroy,
    ),
];

/// The OSDs that the argument `ids` names.
pub fn osd_args(cx: &Cx<'_>, args: &Args) -> Result<BTreeSet<OsdId>, Failure> {
    let mut osds = BTreeSet::new();
    for text in args.list("ids") {
        if ["all", "any", "*"].contains(&text.as_str()) {
            osds.extend(cx.services.osd.view().osds());
            continue;
        }
        let id = super::args::parse_osd(&text)
            .ok_or_else(|| Failure::invalid(format!("invalid osd id '{text}'")))?;
        osds.insert(OsdId(id));
    }
    Ok(osds)
}

/// The most epochs by which a primary's last report may lag. Each costs a copy of the map.
const LAG_EPOCHS_MAX: u32 = 16;

/// The time to map a PG and to compare it with its report, and the time to make a past map.
const PER_MAPPING: Duration = Duration::from_micros(2);
const PER_PAST_MAP: Duration = Duration::from_millis(4);

/// The maps and the reports at the time of a command. It decides whether the reports still hold.
struct Reports {
    budget: Budget,
    /// The newest map, with the edits that wait for the log.
    map: Rc<OsdMap>,
    placements: Placements,
    committed: OsdService,
    /// The last epoch before `map`.
    last: u32,
    pgs: Vec<(PgId, Option<Rc<PgStat>>)>,
    /// The epoch of each OSD's last report.
    epochs: BTreeMap<u32, Epoch>,
    is_catching_up: bool,
    /// The past maps that have been needed so far.
    past: BTreeMap<Epoch, Option<(OsdMap, Placements)>>,
}

impl Reports {
    fn new(s: &Services) -> Self {
        let has_edits = s.osd.has_edits();
        Self {
            budget: s.budget.clone(),
            map: if has_edits { Rc::new(s.osd.view().clone()) } else { s.osd.map().clone() },
            placements: s.osd.placer().placements().clone(),
            committed: s.osd.committed(),
            last: s.osd.epoch().0.saturating_sub(u32::from(!has_edits)),
            pgs: s.stats.all(s.osd.view()).collect(),
            epochs: s.stats.osds.iter().map(|(osd, stat)| (*osd, stat.epoch)).collect(),
            is_catching_up: s.catch_up.is_waiting(),
            past: BTreeMap::new(),
        }
    }

    async fn mapping(&self, pg: PgId) -> Mapping {
        self.budget.step(PER_MAPPING).await;
        self.placements.mapping(&self.map, pg)
    }

    /// Whether a report shows its PG in `state`, on the OSDs of its newest `mapping`, and since their last boots.
    async fn show(&mut self, stat: Option<&PgStat>, mapping: &Mapping, state: u64) -> bool {
        let Some(stat) = stat else { return false };
        let knows_boot =
            |osd: OsdId| self.map.info_of(osd).is_some_and(|i| i.up_from <= stat.reported_epoch);
        stat.state & (state | pg_state::STALE) == state
            && is_placed_as(stat, mapping)
            && present(&stat.acting).all(knows_boot)
            && self.has_stayed(stat).await
    }

    /// The proof that a PG needs no OSD outside its newest `mapping`.
    async fn redundancy(
        &mut self,
        stat: Option<&PgStat>,
        mapping: &Mapping,
    ) -> Result<Redundant, Needed> {
        match stat {
            Some(stat) if self.show(Some(stat), mapping, pg_state::ACTIVE).await => {
                Redundant::prove(stat.state, stat.sum.num_deep_scrub_errors as u64)
            }
            _ => Err(Needed::NotClean),
        }
    }

    /// Whether every map that the primary has not reported on places the PG as its report does. A PG that has moved
    /// away and back may have taken writes elsewhere.
    async fn has_stayed(&mut self, stat: &PgStat) -> bool {
        // Each report of an OSD includes the PGs that have changed.
        let primary = stat.acting_primary.and_then(|primary| self.epochs.get(&primary.0));
        let known = primary.copied().unwrap_or(Epoch(0)).max(stat.reported_epoch);
        if self.last > known.0.saturating_add(LAG_EPOCHS_MAX) {
            return false;
        }
        for epoch in (known.0.saturating_add(1)..=self.last).map(Epoch) {
            let is_made = self.past.contains_key(&epoch);
            self.budget.step(if is_made { PER_MAPPING } else { PER_PAST_MAP }).await;
            let then = self.past.entry(epoch).or_insert_with(|| {
                let map = self.committed.map_at(epoch)?;
                let mut placements = self.committed.placements().clone();
                placements.follow(&map);
                Some((map, placements))
            });
            if !then
                .as_ref()
                .is_some_and(|(map, at)| is_placed_as(stat, &at.mapping(map, stat.pgid)))
            {
                return false;
            }
        }
        true
    }
}

/// PGs by what becomes of them without some OSDs.
#[derive(Default)]
struct Without {
    degraded: Vec<String>,
    inactive: Vec<String>,
    /// They do not serve as it is.
    inactive_already: Vec<String>,
}

impl Without {
    async fn new(mut reports: Reports, osds: &BTreeSet<OsdId>) -> Self {
        let (mut without, map) = (Self::default(), reports.map.clone());
        let rooms = Rooms::of(&map);
        let stops_any = osds.iter().any(|osd| map.is_up(*osd));
        for (pg, stat) in std::mem::take(&mut reports.pgs) {
            let mapping = reports.mapping(pg).await;
            let acting = mapping.acting_osds().count();
            let left = Vec::from_iter(mapping.acting_osds().filter(|osd| !osds.contains(osd)));
            let has_rooms = rooms.suffice(&map.pools[&pg.pool], left.iter().copied());
            let needed = map.pools[&pg.pool].members_needed() as usize;
            // Until an erasure-coded PG is clean, a position may be missing chunks, and any OSD outside its acting
            // set may hold their only copy. Counting OSDs then says nothing of what can be read.
            let must_be_clean = stops_any && map.erasure_shape(pg.pool).is_some();
            let state = pg_state::ACTIVE | if must_be_clean { pg_state::CLEAN } else { 0 };
            let is_active = reports.show(stat.as_deref(), &mapping, state).await;
            let group = match (left.len() < acting, left.len() < needed || !has_rooms) {
                _ if !is_active || acting < needed => &mut without.inactive_already,
                (false, _) => continue,
                (true, false) => &mut without.degraded,
                (true, true) => &mut without.inactive,
            };
            group.push(pg.to_string());
        }
        without
    }
}

fn ok_to_stop(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osds = osd_args(cx, args)?;
    if osds.is_empty() {
        return Err(Failure::invalid("must specify one or more OSDs"));
    }
    let reports = Reports::new(cx.services);
    Ok(defer(cx.services, async move { verdict(&osds, Without::new(reports, &osds).await) }))
}

fn verdict(osds: &BTreeSet<OsdId>, without: Without) -> Outcome {
    let refused = without.inactive.len() + without.inactive_already.len();
    if refused > 0 {
        let text = format!(
            "unsafe to stop osd(s) at this time ({refused} PGs are or would become offline)"
        );
        return Err(Failure::new(errno::EBUSY, text));
    }
    let value = json!({
        "ok_to_stop": true, "osds": osds.iter().map(|o| o.0).collect::<Vec<_>>(),
        "num_ok_pgs": without.degraded.len(), "num_not_ok_pgs": 0,
        "ok_become_degraded": without.degraded,
    });
    Ok(Reply::data(format!("{value}\n")))
}

fn shown(osds: &[u32]) -> String {
    osds.iter().map(u32::to_string).collect::<Vec<_>>().join(",")
}

fn safe_to_destroy(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (osds, reports, args) = (osd_args(cx, args)?, Reports::new(cx.services), args.clone());
    Ok(defer(cx.services, async move {
        let needs = Needs::new(reports, &osds).await;
        // In JSON the list is the answer, and no error, as in Ceph.
        if args.format() != Format::Plain {
            return answer(&args, || needs.json(), String::new);
        }
        needs.check()?;
        let osds = shown(&needs.safe);
        let text = format!("OSD(s) {osds} are safe to destroy without reducing data durability.");
        Ok(Reply::status(text))
    }))
}

/// Whether nothing is lost with these OSDs, as far as that is known now.
pub fn check_needed(
    s: &Services,
    osds: BTreeSet<OsdId>,
) -> impl Future<Output = Result<(), Failure>> + use<> {
    let reports = Reports::new(s);
    async move { Needs::new(reports, &osds).await.check() }
}

/// OSDs by whether a PG needs them.
#[derive(Default)]
struct Needs {
    safe: Vec<u32>,
    /// PGs are mapped to them.
    active: Vec<u32>,
    /// How many.
    mapped: usize,
    /// They may hold the last copy of something.
    stored: Vec<u32>,
    unknown: Vec<u32>,
    /// A clean PG that may need one of its earlier copies.
    damaged: Option<PgId>,
}

impl Needs {
    async fn new(mut reports: Reports, osds: &BTreeSet<OsdId>) -> Self {
        let (map, mut counts) = (reports.map.clone(), BTreeMap::<OsdId, usize>::new());
        // The map of a monitor that is catching up may lack whole pools.
        let mut all_clean = !reports.is_catching_up;
        let mut needs = Self::default();
        for (pg, stat) in std::mem::take(&mut reports.pgs) {
            let (mapping, size) = (reports.mapping(pg).await, map.pools[&pg.pool].size as usize);
            let stat = stat.as_deref().filter(|stat| present(&stat.acting).count() >= size);
            if all_clean && let Err(why) = reports.redundancy(stat, &mapping).await {
                (all_clean, needs.damaged) = (false, (why == Needed::Damaged).then_some(pg));
            }

            let named = mapping.named_osds().filter(|osd| osds.contains(osd));
            for osd in named.collect::<BTreeSet<_>>() {
                *counts.entry(osd).or_default() += 1;
            }
        }

        for osd in osds {
            let mapped = counts.get(osd).copied().unwrap_or(0);
            needs.mapped += mapped;
            let group = match map.exists(*osd) {
                true if mapped > 0 => &mut needs.active,
                true if all_clean => &mut needs.safe,
                true if map.is_up(*osd) && reports.epochs.contains_key(&osd.0) => &mut needs.stored,
                true => &mut needs.unknown,
                false => &mut needs.safe,
            };
            group.push(osd.0);
        }
        needs
    }

    fn json(&self) -> Value {
        json!({
            "safe_to_destroy": self.safe, "active": self.active, "missing_stats": self.unknown,
            "stored_pgs": self.stored,
        })
    }

    fn check(&self) -> Result<(), Failure> {
        let not_clean = "and not all PGs are active+clean; we cannot";
        let mut text = String::new();
        for (osds, why) in [
            (&self.active, format!("have {} pgs currently mapped to them. ", self.mapped)),
            (&self.unknown, format!("have no reported stats, {not_clean} draw any conclusions. ")),
            (
                &self.stored,
                format!(
                    "last reported they still store some PG data, {not_clean} be sure they aren't still needed. "
                ),
            ),
        ] {
            if !osds.is_empty() {
                text += &format!("OSD(s) {} {why}", shown(osds));
            }
        }
        if let Some(pg) = self.damaged {
            text += &format!(
                "pg {pg} is inconsistent, and an OSD that it has left may have the last copy of a block; \
                 run `ceph pg repair {pg}`, and if errors remain, see docs/troubleshooting.md#reads-fail-with-eio. "
            );
        }
        match (self.active.is_empty() && self.stored.is_empty(), self.unknown.is_empty()) {
            (true, true) => Ok(()),
            (true, false) => Err(Failure::new(errno::EAGAIN, text)),
            (false, _) => Err(Failure::new(errno::EBUSY, text)),
        }
    }
}
