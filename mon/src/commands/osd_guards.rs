//! The checks before an OSD is stopped or destroyed.
//!
//! PG reports lag behind the map by seconds, and scripts act on the first "yes". So a report counts only
//! if it describes the PG as the newest map places it, and the PG has been nowhere else since; any other PG is unknown, and that means "no".

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer, errno};
use crate::osd_service::placements::Placements;
use crate::pg_stats::{PgStat, is_placed_as, pg_state, present};
use crate::services::Services;
use maps::{Mapping, OsdMap};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use types::{Epoch, OsdId};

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

/// Decides whether PG reports still hold.
struct Reports<'a> {
    services: &'a Services,
    /// The past maps that have been needed so far.
    past: RefCell<BTreeMap<Epoch, Option<(OsdMap, Placements)>>>,
}

impl<'a> Reports<'a> {
    fn new(services: &'a Services) -> Self {
        Self { services, past: RefCell::default() }
    }

    /// Whether a report shows its PG in `state`, on the OSDs of its newest `mapping`, and since their last boots.
    fn show(&self, stat: &PgStat, mapping: &Mapping, state: u64) -> bool {
        let map = self.services.osd.view();
        let knows_boot =
            |osd: OsdId| map.info_of(osd).is_some_and(|i| i.up_from <= stat.reported_epoch);
        stat.state & (state | pg_state::STALE) == state
            && is_placed_as(stat, mapping)
            && present(&stat.acting).all(knows_boot)
            && self.has_stayed(stat)
    }

    /// Whether every map that the primary has not reported on places the PG as its report does. A PG that has moved
    /// away and back may have taken writes elsewhere.
    fn has_stayed(&self, stat: &PgStat) -> bool {
        let Services { osd: maps, stats, .. } = self.services;
        // Each report of an OSD includes the PGs that have changed.
        let primary = stat.acting_primary.and_then(|primary| stats.osds.get(&primary.0));
        let known = primary.map_or(Epoch(0), |primary| primary.epoch).max(stat.reported_epoch);
        let is_same_at = |epoch: Epoch| {
            let mut past = self.past.borrow_mut();
            let then = past.entry(epoch).or_insert_with(|| {
                let (map, mut placements) = (maps.map_at(epoch)?, maps.placements().clone());
                placements.follow(&map);
                Some((map, placements))
            });
            then.as_ref().is_some_and(|(map, at)| is_placed_as(stat, &at.mapping(map, stat.pgid)))
        };
        let last = maps.epoch().0.saturating_sub(u32::from(!maps.has_edits()));
        last <= known.0.saturating_add(LAG_EPOCHS_MAX)
            && (known.0.saturating_add(1)..=last).map(Epoch).all(is_same_at)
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
    fn new(services: &Services, osds: &BTreeSet<OsdId>) -> Self {
        let (map, placer) = (services.osd.view(), services.osd.placer());
        let (mut without, reports) = (Self::default(), Reports::new(services));
        let stops_any = osds.iter().any(|osd| map.is_up(*osd));
        for (pg, stat) in services.stats.all(map) {
            let mapping = placer.mapping(pg);
            let acting = mapping.acting_osds().count();
            let left = mapping.acting_osds().filter(|osd| !osds.contains(osd)).count();
            let needed = map.members_needed(&map.pools[&pg.pool]) as usize;
            // Until an erasure-coded PG is clean, a position may be missing chunks, and any OSD outside its acting
            // set may hold their only copy. Counting OSDs then says nothing of what can be read.
            let must_be_clean = stops_any && map.erasure_shape(pg.pool).is_some();
            let state = pg_state::ACTIVE | if must_be_clean { pg_state::CLEAN } else { 0 };
            let is_active = stat.is_some_and(|stat| reports.show(&stat, &mapping, state));
            let group = match (left < acting, left < needed) {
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
    let without = Without::new(cx.services, &osds);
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
    let osds = osd_args(cx, args)?;
    // In JSON the list is the answer, and no error, as in Ceph.
    if args.format() != Format::Plain {
        return answer(args, || Needs::new(cx.services, &osds).json(), String::new);
    }
    let needs = Needs::new(cx.services, &osds);
    needs.check()?;
    let osds = shown(&needs.safe);
    let text = format!("OSD(s) {osds} are safe to destroy without reducing data durability.");
    Ok(Reply::status(text))
}

/// Whether nothing is lost with an OSD, as far as that is known.
pub fn check_needed(services: &Services, osd: OsdId) -> Result<(), Failure> {
    Needs::new(services, &BTreeSet::from([osd])).check()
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
}

impl Needs {
    fn new(services: &Services, osds: &BTreeSet<OsdId>) -> Self {
        let (map, stats) = (services.osd.view(), &services.stats);
        let reports = Reports::new(services);
        let is_clean = |stat: &PgStat, mapping: &Mapping| {
            reports.show(stat, mapping, pg_state::ACTIVE | pg_state::CLEAN)
                && present(&stat.acting).count() >= map.pools[&stat.pgid.pool].size as usize
        };
        // The map of a monitor that is catching up may lack whole pools.
        let mut all_clean = !services.catch_up.is_waiting();
        let (placer, mut counts) = (services.osd.placer(), BTreeMap::<OsdId, usize>::new());
        for (pg, stat) in stats.all(map) {
            let mapping = placer.mapping(pg);
            all_clean = all_clean && stat.is_some_and(|stat| is_clean(&stat, &mapping));
            let named = mapping.named_osds().filter(|osd| osds.contains(osd));
            for osd in named.collect::<BTreeSet<_>>() {
                *counts.entry(osd).or_default() += 1;
            }
        }
        let mut needs = Self::default();
        for osd in osds {
            let mapped = counts.get(osd).copied().unwrap_or(0);
            needs.mapped += mapped;
            let group = match map.exists(*osd) {
                true if mapped > 0 => &mut needs.active,
                true if all_clean => &mut needs.safe,
                true if map.is_up(*osd) && stats.osds.contains_key(&osd.0) => &mut needs.stored,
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
        match (self.active.is_empty() && self.stored.is_empty(), self.unknown.is_empty()) {
            (true, true) => Ok(()),
            (true, false) => Err(Failure::new(errno::EAGAIN, text)),
            (false, _) => Err(Failure::new(errno::EBUSY, text)),
        }
    }
}
