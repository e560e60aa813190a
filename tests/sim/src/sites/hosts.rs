//! A host goes silent with its monitor, its OSDs, its clients and its gateway, and returns.

use super::outage::{Spared, Supply};
use super::{Checked, Job, SECOND, Site};
use crate::chance::Chance;
use crate::cluster::Outcome;
use crate::plan::{Plan, Racks};
use std::time::Duration;
use types::node::LogLevel;
use types::timeouts::{BEACON_PATIENCE, GRACE};

/// The longest time for which a write may wait.
pub(super) const PAUSE_MAX: Duration = GRACE.saturating_add(SECOND);

pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let mut chance = Chance::new(seed ^ 0x0068_6f73_7473);
    let (hosts, per_host) = [(3, 1), (5, 1), (3, 2)][seed as usize % 3];
    let plan = Plan {
        osds: hosts * per_host,
        racks: (per_host > 1).then_some(Racks { osds_per_host: per_host, osds_per_rack: per_host }),
        pg_num: *chance.pick(&[8, 16]),
        mons: hosts as usize,
        ..super::plan(seed, &mut chance)
    };

    super::run_story(seed, log, &plan, per_host, |site| {
        site.await_pool()?;
        for host in 0..site.hosts.len() {
            site.hosts[host].processes.push(site.cluster.mons[host].host);
            site.add_tenant(host, Job::Writes, String::new());
        }
        for host in 0..2 {
            site.add_tenant(host, Job::Reads, String::new());
        }
        if site.chance.once_in(4) {
            site.add_gateways([0, 1], 2)?;
        }

        site.start_clients();
        lose_host(site)?;
        if site.has_stretched_grace { Ok(()) } else { lose_host(site) }
    })
}

fn lose_host(site: &mut Site) -> Checked {
    site.warm_up()?;
    // Most sessions are with the leader, which answers first.
    let leader = site.watch.leader.map(|(process, _)| process);
    let leader = site.cluster.mons.iter().position(|mon| Some(mon.host) == leader);
    let any = site.chance.within(0..site.hosts.len() as u64) as usize;
    let lost = leader.filter(|_| !site.chance.once_in(3)).unwrap_or(any);
    let supply = *site.chance.pick(&[Supply::Power, Supply::Network]);

    site.announce(format!("host {lost} of {} loses its {supply:?}", site.hosts.len()));
    let onset = site.begin(&site.outage_of(site.processes_of(&[lost]), supply))?;
    let span = duration_of(site, supply, PAUSE_MAX);
    site.pass(span)?;
    site.end_outage();
    site.check_return(site.now(), PAUSE_MAX)?;
    site.wait_until_well()?;
    site.pass(AFTERMATH)?;

    let hosts = (0..site.hosts.len()).filter(|host| *host != lost).collect();
    site.check(&onset, &Spared { hosts, excused: Vec::new(), pause_max: PAUSE_MAX })
}

/// The time after a recovery in which an old report or a timeout could still do harm.
pub(super) const AFTERMATH: Duration = Duration::from_secs(3);

/// Draws how long an outage lasts. Most outlast `pause_max`, and some all timeouts of the monitors.
pub(super) fn duration_of(site: &mut Site, supply: Supply, pause_max: Duration) -> Duration {
    match site.chance.within(0..6) {
        0 if supply == Supply::Network => {
            site.has_stretched_grace = true;
            site.some_time(500..GRACE.as_millis() as u64 + 2000)
        }
        0..4 => pause_max + site.some_time(500..4000),
        _ => BEACON_PATIENCE + site.some_time(5000..8000),
    }
}
