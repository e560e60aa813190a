//! The health checks of stretch mode.

use crate::health_check::{Check, Severity};
use crate::services::Services;
use crate::stretch::{imbalance, monitors};
use maps::stretch::{Phase, ROOMS, Rooms};

fn warning(code: &'static str, summary: String, detail: Vec<String>) -> Check {
    Check { code, severity: Severity::Warn, summary, count: detail.len() as u64, detail }
}

pub fn checks(s: &Services, out: &mut Vec<Check>) {
    let Some(phase) = Phase::of(s.osd.map()) else { return };
    out.extend(of_phase(phase, s.osd.rooms()));
    out.extend(of_rooms(s));
    out.extend(of_pools(s));
    out.extend(of_quorum(s));
    of_monitors(s, out);
}

fn of_phase(phase: Phase, rooms: &Rooms) -> Option<Check> {
    let (code, verb) = match phase {
        Phase::Healthy => return None,
        Phase::Degraded { .. } => ("DEGRADED_STRETCH_MODE", "missing"),
        Phase::Recovering { .. } => ("RECOVERING_STRETCH_MODE", "recovering"),
    };
    let summary =
        format!("We are {verb} stretch mode buckets, only requiring 1 of {ROOMS} buckets to peer");
    let survivor = phase.survivor().and_then(|id| rooms.get(id));
    let detail = survivor.map(|room| format!("some writes may be only in {}", room.name));
    Some(warning(code, summary, Vec::from_iter(detail)))
}

fn of_rooms(s: &Services) -> Option<Check> {
    let rooms = s.osd.rooms().all();
    let weights = rooms.iter().map(|room| (&room.name, f64::from(room.weight) / 65536.0));
    let detail = weights.map(|(name, weight)| format!("{name} has the weight {weight:.5}"));

    let (code, summary) = match rooms {
        [a, b] => {
            let percent = imbalance(&s.config, a.weight, b.weight)?;
            let summary = format!("Stretch mode buckets differ in weight by more than {percent}%");
            ("STRETCH_MODE_BUCKET_WEIGHT_IMBALANCE", summary)
        }
        _ => ("INCORRECT_NUM_BUCKETS_STRETCH_MODE", format!("Stretch mode buckets != {ROOMS}")),
    };
    Some(warning(code, summary, detail.collect()))
}

fn of_pools(s: &Services) -> Option<Check> {
    let name = |id| s.osd.map().pool_name(id).unwrap_or_default();
    let faults = s.osd.unstretched_pools().iter();
    let detail = Vec::from_iter(faults.map(|(id, why)| format!("pool '{}': {why}", name(*id))));
    let summary = format!("{} pool(s) would not survive the loss of a room", detail.len());
    (!detail.is_empty()).then(|| warning("POOL_NOT_STRETCHED", summary, detail))
}

fn of_quorum(s: &Services) -> Option<Check> {
    let kind = s.osd.crush().types.get(&s.osd.map().stretch?.bucket)?;
    let why = monitors::fault(&s.mon.map, s.osd.rooms(), kind, &s.mon.map.tiebreaker)?;
    let summary = "the monitors would not survive the loss of a room".to_owned();
    Some(warning("MON_NOT_STRETCHED", summary, vec![why]))
}

fn of_monitors(s: &Services, out: &mut Vec<Check>) {
    let (mut unplaced, mut misplaced) = (Vec::new(), Vec::new());
    for name in &s.mon.map.ranks {
        match s.leaders().location_of(name) {
            None => unplaced.push(format!("mon {name} has no location set while in stretch mode")),
            // The tiebreaker's site has no OSDs, and one that replaces it is at such a site too.
            Some(_) if s.mon.map.disallowed_leaders.contains(name) => {}
            Some(room) if s.osd.rooms().named(room).is_some() => {}
            Some(room) => misplaced.push(format!("CRUSH location {room} does not exist")),
        }
    }

    let check = |code, what: &str, detail: Vec<String>| {
        let summary = format!("{} monitor(s) have {what}", detail.len());
        (!detail.is_empty()).then(|| warning(code, summary, detail))
    };
    out.extend(check("MON_LOCATION_NOT_SET", "no location set while in stretch mode", unplaced));
    let code = "NONEXISTENT_MON_CRUSH_LOC_STRETCH_MODE";
    out.extend(check(code, "nonexistent CRUSH location", misplaced));
}
