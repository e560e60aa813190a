//! The next step of one host in a rolling upgrade.
//!
//! Hosts take turns through one record each in the monitors' config-key store, which has no compare-and-swap. So they
//! use the one-bit algorithm of Burns and Lynch: a host raises its flag, reads all records, and proceeds only if no
//! other flag is raised. Of two that collide, the one whose name sorts last lowers its flag.
//!
//! A turn restarts one monitor, or OSDs of this host that share no PG, which are those of one failure domain. Its record
//! is written before anything changes and says how to undo it. It never expires: while a daemon may be down,
//! no other host should go on.

use crate::pg::{Pg, check_all};
use crate::systemd::{Daemon, Process};
use maps::AFFINITY_DEFAULT;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A daemon of a turn, as it was before the turn.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub daemon: Daemon,
    #[serde(flatten)]
    pub before: Boot,
}

/// An OSD in the map. Both numbers are 0 for a monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Boot {
    /// The epoch of its last boot.
    pub up_from: u32,
    /// Its primary affinity, of which 65536 is 1.
    pub affinity: u32,
}

/// What a host has published (docs/formats.md). All but `Queued` are a raised flag.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "lowercase")]
pub enum Record {
    Queued {
        for_monitor: bool,
    },
    Claiming,
    Restarting {
        members: Vec<Member>,
    },
    /// The affinities are restored, and a member may be down.
    Failed {
        members: Vec<Member>,
        why: String,
    },
}

#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub host: String,
    pub monitors_only: bool,
    /// This run has restarted a daemon of the current turn.
    pub has_restarted: bool,
    pub records: BTreeMap<String, Record>,
    /// The daemons of this host.
    pub processes: BTreeMap<Daemon, Process>,
    pub osds: BTreeMap<u32, Boot>,
    pub destroyed: Vec<u32>,
    /// The OSDs that are up, and the monitors that serve in the quorum.
    pub serving: Vec<Daemon>,
    /// All monitors, and whether each reports this release.
    pub monitors: BTreeMap<String, bool>,
    pub pgs: Vec<Pg>,
    /// Why `osd ok-to-stop` refuses the outdated OSDs of this host's turn. Its consent also vouches that `pgs` is current.
    pub objection: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Publish(Record),
    MovePrimaries(Vec<u32>),
    Restart(Vec<Daemon>),
    RestoreAffinities(Vec<(u32, u32)>),
    Withdraw,
    /// Waits for the cluster or for another host, without a limit.
    Wait(String),
    WaitForReturn(Daemon),
    /// A daemon of this host has stopped after its restart.
    Fail(Daemon),
    /// Another host has failed.
    GiveWay(String),
    Done,
}

pub fn next(facts: &Facts) -> Step {
    let own = facts.records.get(&facts.host);
    match own {
        Some(Record::Restarting { members }) => return in_turn(facts, members),
        Some(Record::Failed { members, .. }) => {
            return Step::Publish(Record::Restarting { members: members.clone() });
        }
        _ => {}
    }
    let batch = batch(facts);
    let Some(first) = batch.first() else {
        return if own.is_some() { Step::Withdraw } else { Step::Done };
    };
    let for_monitor = matches!(first, Daemon::Mon(_));
    let queued = Record::Queued { for_monitor };
    let others = || facts.records.iter().filter(|(host, _)| **host != facts.host);
    let mut flags = others().filter(|(_, record)| !matches!(record, Record::Queued { .. }));
    if own == Some(&Record::Claiming) {
        let yields =
            flags.clone().any(|(host, record)| *record != Record::Claiming || *host < facts.host);
        let member = |daemon: Daemon| Member { before: boot(facts, &daemon), daemon };
        return match flags.next() {
            Some(_) if yields => Step::Publish(queued),
            Some((host, _)) => {
                Step::Wait(format!("host {host} claims a turn too{}", if_lost(host)))
            }
            None => Step::Publish(Record::Restarting {
                members: batch.into_iter().map(member).collect(),
            }),
        };
    }
    if own != Some(&queued) {
        return Step::Publish(queued);
    }
    match flags.next() {
        Some((host, Record::Failed { why, .. })) => {
            return Step::GiveWay(format!(
                "the upgrade has stopped on host {host}: {why}; run it there again{}",
                if_lost(host)
            ));
        }
        Some((host, _)) => {
            return Step::Wait(format!("it is the turn of host {host}{}", if_lost(host)));
        }
        None => {}
    }
    if !for_monitor {
        // Two builds may have one version, so the queue counts as well.
        let waiting = others().find(|(_, record)| **record == Record::Queued { for_monitor: true });
        if let Some((host, _)) = waiting {
            return Step::Wait(format!("the monitor of host {host} goes first{}", if_lost(host)));
        }
        if let Some((name, _)) = facts.monitors.iter().find(|(_, is_current)| !**is_current) {
            return Step::Wait(format!("mon.{name} runs another release; upgrade its host too"));
        }
    }
    check_settled(facts, for_monitor).map_or_else(Step::Wait, |()| Step::Publish(Record::Claiming))
}

fn if_lost(host: &str) -> String {
    format!(" (if it is lost or renamed, use `--release {host}`)")
}

fn is_in_cluster(facts: &Facts, daemon: &Daemon) -> bool {
    match daemon {
        Daemon::Mon(name) => facts.monitors.contains_key(name),
        Daemon::Osd(id) => facts.osds.contains_key(id) && !facts.destroyed.contains(id),
    }
}

/// Whether a daemon has been removed since its turn began, or has come up on another host.
fn has_left(facts: &Facts, Member { daemon, before }: &Member) -> bool {
    let has_booted = facts.serving.contains(daemon) && boot(facts, daemon).up_from > before.up_from;
    !is_in_cluster(facts, daemon) || has_booted && !facts.processes.contains_key(daemon)
}

fn in_turn(facts: &Facts, turn: &[Member]) -> Step {
    let members: Vec<Member> =
        turn.iter().filter(|member| !has_left(facts, member)).cloned().collect();
    let process =
        |member: &Member| facts.processes.get(&member.daemon).copied().unwrap_or_default();
    let with = |wanted: Process| -> Vec<Daemon> {
        members
            .iter()
            .filter(|member| process(member) == wanted)
            .map(|m| m.daemon.clone())
            .collect()
    };
    let (stopped, outdated) = (with(Process::Stopped), with(Process::Outdated));
    if let Some(daemon) = stopped.first() {
        return if facts.has_restarted {
            Step::Fail(daemon.clone())
        } else {
            Step::Restart(stopped)
        };
    }
    let is_back = |member: &Member| {
        let is_new_boot = matches!(member.daemon, Daemon::Mon(_))
            || boot(facts, &member.daemon).up_from > member.before.up_from;
        process(member) == Process::Current && facts.serving.contains(&member.daemon) && is_new_boot
    };
    if let Some(member) = members.iter().find(|m| process(m) != Process::Outdated && !is_back(m)) {
        return Step::WaitForReturn(member.daemon.clone());
    }
    let for_monitor = turn.iter().any(|member| matches!(member.daemon, Daemon::Mon(_)));
    if let Err(why) =
        check_settled(facts, for_monitor).and(facts.objection.clone().map_or(Ok(()), Err))
    {
        return Step::Wait(why);
    }
    if outdated.is_empty() {
        let lowered = to_restore(turn, &facts.osds);
        return if lowered.is_empty() { Step::Withdraw } else { Step::RestoreAffinities(lowered) };
    }
    let osds: Vec<u32> = outdated.iter().filter_map(id_of).collect();
    let affinity = |osd: u32| facts.osds.get(&osd).map_or(0, |boot| boot.affinity);
    let leading: Vec<u32> = osds.iter().copied().filter(|osd| affinity(*osd) > 0).collect();
    if !leading.is_empty() {
        return Step::MovePrimaries(leading);
    }
    // Affinity does not apply to a pg_temp, and a PG keeps its primary if the others refuse as well.
    let is_to_move = |pg: &Pg| {
        let others = pg.acting.iter().filter(|osd| **osd != pg.acting_primary);
        let accepts =
            |osd: &i64| u32::try_from(*osd).is_ok_and(|osd| affinity(osd) == AFFINITY_DEFAULT);
        let is_ours = osds.iter().any(|osd| pg.acting_primary == i64::from(*osd));
        is_ours && !pg.is("remapped") && pg.acting.len() > 1 && others.into_iter().all(accepts)
    };
    match facts.pgs.iter().find(|pg| is_to_move(pg)) {
        Some(pg) => Step::Wait(format!("the primary of PG {} has not moved", pg.pgid)),
        None => Step::Restart(outdated),
    }
}

/// The affinities that a turn has lowered. One that an operator has changed since is left alone.
pub fn to_restore(members: &[Member], osds: &BTreeMap<u32, Boot>) -> Vec<(u32, u32)> {
    let wanted = members.iter().filter_map(|m| Some((id_of(&m.daemon)?, m.before.affinity)));
    wanted
        .filter(|(id, before)| *before > 0 && osds.get(id).is_some_and(|now| now.affinity == 0))
        .collect()
}

pub fn id_of(daemon: &Daemon) -> Option<u32> {
    if let Daemon::Osd(id) = daemon { Some(*id) } else { None }
}

fn boot(facts: &Facts, daemon: &Daemon) -> Boot {
    id_of(daemon).and_then(|id| facts.osds.get(&id).copied()).unwrap_or_default()
}

/// The daemons of this host's next turn.
fn batch(facts: &Facts) -> Vec<Daemon> {
    let outdated = facts.processes.iter().filter(|(_, process)| **process == Process::Outdated);
    let mut osds: Vec<u32> = Vec::new();
    for (daemon, _) in outdated.filter(|(daemon, _)| is_in_cluster(facts, daemon)) {
        let Some(id) = id_of(daemon) else { return vec![daemon.clone()] };
        let shares = |pg: &Pg| pg.has(id) && osds.iter().any(|other| pg.has(*other));
        if !facts.monitors_only && !facts.pgs.iter().any(shares) {
            osds.push(id);
        }
    }
    osds.into_iter().map(Daemon::Osd).collect()
}

/// Any restart needs all monitors in the quorum. That of an OSD also needs all PGs clean.
fn check_settled(facts: &Facts, for_monitor: bool) -> Result<(), String> {
    let is_missing = |name: &&String| !facts.serving.contains(&Daemon::Mon((*name).clone()));
    if let Some(name) = facts.monitors.keys().find(is_missing) {
        return Err(format!(
            "mon.{name} is not in the quorum; start it, or remove it if it is lost"
        ));
    }
    check_all(&facts.pgs, |pg| for_monitor || pg.is("active") && pg.is("clean") && !pg.is("stale"))
}
