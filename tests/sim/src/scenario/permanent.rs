//! Faults that are never healed. A majority of the monitors and enough replicas have to make progress without the rest.
//!
//! A cluster that is healed completely can hide a fault, because any restart repairs what was stuck.

use crate::chance::Chance;
use crate::check::stores;
use crate::cluster::{Cluster, HEAL_PATIENCE};
use crate::faults::pool_set;
use crate::operator::SharedReport;
use crate::plan::{Fault, Plan};
use crate::probe::{Probe, names};
use crate::rare::Rare;
use crate::sick::WAIT_MAX;
use crate::workload::SharedHistory;
use crate::world::{ProcessId, Weather};
use serde_json::json;
use types::node::LogLevel;
use types::{Instant, OsdId};

/// What is wrong with a daemon that is not healed.
#[derive(Debug, Clone, Copy)]
enum Condition {
    Down,
    Isolated,
    /// It sends, and receives nothing.
    Deaf,
    /// It receives, and nothing that it sends arrives.
    Mute,
    /// It runs, and its disk completes nothing.
    HungDisk,
}

/// The daemons that are not healed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Victims {
    minority_of_monitors: bool,
    one_osd: bool,
}

impl Victims {
    pub const ALL: Self = Self { minority_of_monitors: true, one_osd: true };

    /// A daemon that has lost its data uses up the redundancy until it has recovered.
    pub fn beside_losses(plan: &Plan) -> Self {
        let minority_of_monitors = !plan.faults.contains(&Fault::MonStoreDies);
        Self { minority_of_monitors, one_osd: !plan.loses_disk() }
    }
}

/// Heals all but the victims, and demands that the rest serves every object.
pub(super) fn demand_progress(
    c: &mut Cluster,
    plan: &Plan,
    victims: Victims,
    history: &SharedHistory,
    report: &SharedReport,
) -> Result<(), String> {
    let mut chance = Chance::new(c.world.chance.word());
    let Victims { minority_of_monitors, one_osd } = victims;
    let minority = if minority_of_monitors { (c.mons.len() - 1) / 2 } else { 0 };
    let first = chance.within(0..c.mons.len() as u64) as usize;
    let mons = c.mons.iter().cycle().skip(first).take(minority);
    let mut victims: Vec<ProcessId> = mons.map(|mon| mon.host).collect();
    let osd = one_osd.then_some(chance.pick(&c.osds));
    let osd = osd.map(|osd| (osd.id, osd.host));
    victims.extend(osd.map(|(_, host)| host));
    let exceeds_tolerance = osd.is_some_and(|(id, _)| has_needed_chunk(c, plan, OsdId(id)));

    c.world.cut.clear();
    c.away.clear();
    c.world.mend_slow_parts();
    c.world.weather = Weather::calm();
    let conditions = [
        Condition::Down,
        Condition::Isolated,
        Condition::Deaf,
        Condition::Mute,
        Condition::HungDisk,
    ];
    victims.iter().for_each(|victim| afflict(c, *victim, *chance.pick(&conditions)));
    plan.restore(report);
    // There may be no OSD to take the victim's position.
    let min_size = plan.erasure.filter(|_| osd.is_some()).map(|coding| coding.k.into());
    report.borrow_mut().orders.extend(min_size.map(|k| pool_set("min_size", k)));
    let mark = |prefix, id: u32| json!({ "prefix": prefix, "ids": [id.to_string()] });
    report.borrow_mut().orders.extend(osd.map(|(id, _)| mark("osd out", id)));

    let began = c.world.now().max(c.world.stalled_until);
    let is_served = |c: &Cluster| {
        let report = report.borrow();
        let is_current = report.at > began + HEAL_PATIENCE / 12 && report.orders.is_empty();
        is_current && history.borrow().pending() == 0 && c.losses.are_replaced()
    };
    while !is_served(c) && c.world.now() < began + HEAL_PATIENCE {
        c.replace(report, 1);
        c.restart_some(1);
        c.world.run_for(std::time::Duration::from_millis(500));
    }
    let result = match is_served(c) {
        true => Probe::start(c).and_then(|probe| first_wrong_or_late_reply(c, &probe)),
        false => Err(format!("{} requests or a command have no reply", history.borrow().pending())),
    };
    let is_unfound = exceeds_tolerance && report.borrow().last.contains("unfound");
    let is_excused = is_unfound || osd.is_some_and(|(id, _)| must_wait_for(c, plan, OsdId(id)));
    let result = match result {
        Ok(None) => {
            c.world.coverage.note(Rare::ServedByMajority);
            Ok(())
        }
        // Only a missing reply is excused, and never a wrong one.
        Err(_) if is_excused => Ok(()),
        Err(failure) | Ok(Some(failure)) => {
            let (states, pgs) = (report.borrow().last.clone(), c.unclean().join("\n"));
            Err(format!("with permanent faults, {failure}: {states}\n{pgs}"))
        }
    };
    report.borrow_mut().orders.extend(osd.map(|(id, _)| mark("osd in", id)));
    for victim in victims {
        // Only a power cycle ends a request that hangs for ever.
        if c.world.now() + HEAL_PATIENCE < c.world.host(victim).disk_hung_until {
            c.crash(victim);
            c.world.host(victim).disk_hung_until = Instant::ZERO;
        }
    }
    result
}

/// Writes and reads an object in every PG, twice. The first round may wait until PGs have peered without the broken parts.
/// In the second, those parts must delay nobody any more.
fn first_wrong_or_late_reply(c: &mut Cluster, probe: &Probe) -> Result<Option<String>, String> {
    if let Some(wrong) = probe.first_wrong_reply(c, &names("majority"))? {
        return Ok(Some(wrong));
    }
    let began = c.world.now();
    let wrong = probe.first_wrong_reply(c, &names("majority"))?;
    let took = c.world.now().since(began);
    Ok(wrong.or_else(|| (took > WAIT_MAX).then(|| format!("a client waits again, for {took:?}"))))
}

/// Whether some PGs are `down`, and each has to be: `victim` was the whole acting set of an interval, or may have been in
/// epochs that are trimmed. Where disks are damaged, a member does not count while it waits for the repair of an object.
/// Nor does one whose journal was torn.
fn must_wait_for(c: &Cluster, plan: &Plan, victim: OsdId) -> bool {
    let others = c.osds.iter().filter(|osd| osd.id != victim.0).flat_map(|osd| c.cores_of(osd));
    let down = Vec::from_iter(others.flat_map(|core| core.down_pgs()));
    !down.is_empty()
        && down.iter().all(|pg| {
            let is_damaged = |osd: &OsdId| plan.habits.read_errors && pg.in_repair.contains(osd);
            let is_of_no_help =
                |osd: &OsdId| *osd == victim || is_damaged(osd) || pg.in_doubt.contains(osd);
            pg.acting_sets.iter().any(|acting| acting.iter().all(is_of_no_help))
        })
}

/// Whether a stripe cannot be decoded without `victim`, because other OSDs have missed its chunks or have rotten ones.
fn has_needed_chunk(c: &mut Cluster, plan: &Plan, victim: OsdId) -> bool {
    let Some(coding) = plan.erasure.filter(|_| plan.faults.contains(&Fault::Rot)) else {
        return false;
    };

    let stripes = stores::undecodable_without(c.disks_after_crash(0), victim, coding.k as usize);
    for stripe in &stripes {
        c.world.note(c.mons[0].host, LogLevel::Info, &format!("without osd.{victim}, {stripe}"));
    }
    !stripes.is_empty()
}

fn afflict(c: &mut Cluster, victim: ProcessId, condition: Condition) {
    c.world.note(victim, LogLevel::Info, &format!("stays {condition:?}"));
    // The last number is that of the probe, which starts later.
    let others = (0..=c.world.hosts.len() as u32).map(ProcessId).filter(|other| *other != victim);
    match condition {
        Condition::Down => {
            c.crash(victim);
            c.away.insert(victim, Instant::NEVER);
        }
        Condition::HungDisk => {
            let until = c.world.now() + 100 * HEAL_PATIENCE;
            c.world.host(victim).disk_hung_until = until;
        }
        Condition::Isolated => c.world.cut.extend(others.flat_map(|o| [(o, victim), (victim, o)])),
        Condition::Deaf => c.world.cut.extend(others.map(|other| (other, victim))),
        Condition::Mute => c.world.cut.extend(others.map(|other| (victim, other))),
    }
}
