//! `kermes cluster upgrade`.

mod decide;
#[cfg(test)]
mod tests;

use crate::host;
use crate::monitors::{CONNECT_PATIENCE, Monitors};
use crate::steps::Steps;
use crate::systemd::{self, Daemon, Process};
use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use cli::connect::{Format, FormatArgs};
use decide::{Boot, Facts, Record, Step, id_of};
use maps::{AFFINITY_DEFAULT, OsdMap};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// The config-key of a host's record is this followed by its name.
const KEY_PREFIX: &str = "kermes/upgrade/";
/// How long another host's failure is tolerated. That host may have been started again together with this one.
const FAILURE_PATIENCE: Duration = Duration::from_secs(10);
const GATEWAY: &str = "kermes-nvmeof.service";

/// Restart the monitors and OSDs of this host that run an older program, each when that is safe.
///
/// Install the new package first. Then run this on all hosts, at once or in any order. Hosts take turns: first all
/// monitors, then the OSDs, never in two failure domains at once. Primaries move before their OSD stops, and the
/// next turn waits until all PGs are clean.
///
/// If a daemon does not return, the command fails here and on all hosts that are waiting. Fix or remove the daemon and
/// run it again, as after any other interruption.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// Restart only monitors. For tools that cannot run the command on all hosts at once.
    #[arg(long)]
    monitors_only: bool,
    /// How long a daemon may take to return.
    #[arg(long, value_name = "TIME", default_value = "15min", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Change nothing, and list the daemons to restart.
    #[arg(long)]
    dry_run: bool,
    /// Only end the turn of a host that is lost, and restore the primary affinities of its OSDs.
    #[arg(long, value_name = "HOST", conflicts_with_all = ["monitors_only", "dry_run"])]
    release: Option<String>,
    #[command(flatten)]
    format: FormatArgs,
}

pub async fn run(args: &UpgradeArgs) -> anyhow::Result<()> {
    let _lock = host::lock("upgrade")?;
    let monitors = Monitors::connect(CONNECT_PATIENCE).await?;
    if let Some(host) = &args.release {
        let records = Records { monitors: &monitors, host: host.clone() };
        ensure!(records.all().await?.contains_key(host), "host {host} takes no part in an upgrade");
        return records.leave(None).await;
    }
    let versions = monitors.json(json!({"prefix": "versions"})).await?;
    if let Some(why) = maps::upgrade::incompatible_daemon(&versions) {
        bail!("{why}");
    }

    let is_wanted = |daemon: &Daemon| !args.monitors_only || id_of(daemon).is_none();
    let outdated =
        processes()?.into_iter().filter(|(d, p)| *p == Process::Outdated && is_wanted(d));
    let outdated: Vec<String> = outdated.map(|(daemon, _)| daemon.to_string()).collect();
    if !args.dry_run {
        let records = Records { monitors: &monitors, host: host::name() };
        let (mut interrupt, mut terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let (error, failure) = tokio::select! {
            result = take_turns(args, &records) => {
                let failure = result.as_ref().err().map(|error| format!("{error:#}"));
                (result.err(), failure)
            }
            _ = interrupt.recv() => (Some(anyhow!("interrupted")), None),
            _ = terminate.recv() => (Some(anyhow!("terminated")), None),
        };
        if let Some(error) = error {
            let left = tokio::time::timeout(CONNECT_PATIENCE, records.leave(failure)).await;
            if !matches!(left, Ok(Ok(()))) {
                runtime::reportln!("this host may still hold its turn; run the command again");
            }
            return Err(error);
        }
    }
    if systemd::units(&[GATEWAY.into()])?[0].process == Process::Outdated {
        runtime::reportln!("{GATEWAY} runs an older program; restart the gateways one at a time");
    }
    match (args.format.format, args.dry_run) {
        (Format::Json, _) => {
            println!(
                "{}",
                json!({"daemons": outdated, "changed": !args.dry_run && !outdated.is_empty()})
            );
        }
        _ if outdated.is_empty() => println!("nothing is left to restart on this host"),
        (_, true) => println!("to restart: {}", outdated.join(", ")),
        (_, false) => println!("restarted: {}", outdated.join(", ")),
    }
    Ok(())
}

async fn take_turns(args: &UpgradeArgs, records: &Records<'_>) -> anyhow::Result<()> {
    let (mut steps, mut has_restarted) = (Steps::default(), false);
    let names =
        |daemons: &[Daemon]| daemons.iter().map(Daemon::to_string).collect::<Vec<_>>().join(", ");
    loop {
        let facts =
            Facts { monitors_only: args.monitors_only, has_restarted, ..observe(records).await? };
        match decide::next(&facts) {
            Step::Publish(record) => {
                steps.begin(match &record {
                    Record::Queued { for_monitor: true } => "queueing for a monitor's turn".into(),
                    Record::Queued { .. } => "queueing for a turn of OSDs".into(),
                    Record::Claiming => "claiming the turn".into(),
                    Record::Restarting { members } | Record::Failed { members, .. } => {
                        let daemons: Vec<_> = members.iter().map(|m| m.daemon.clone()).collect();
                        format!("beginning the turn of {}", names(&daemons))
                    }
                })?;
                records.publish(&record).await?;
            }
            Step::MovePrimaries(osds) => {
                let daemons: Vec<_> = osds.iter().copied().map(Daemon::Osd).collect();
                steps.begin(format!("moving primaries away from {}", names(&daemons)))?;
                records.set_affinities(osds.into_iter().map(|osd| (osd, 0))).await?;
            }
            Step::Restart(daemons) => {
                let stranger = daemons.iter().find(|daemon| !facts.processes.contains_key(daemon));
                if let Some(daemon) = stranger {
                    bail!(
                        "{daemon} is not on this host; unless two hosts have the name {0}, end its turn with `--release {0}`",
                        facts.host
                    );
                }
                steps.begin(format!("restarting {}", names(&daemons)))?;
                systemd::restart(&daemons)?;
                has_restarted = true;
            }
            Step::RestoreAffinities(affinities) => {
                steps.begin("moving primaries back".into())?;
                records.set_affinities(affinities).await?;
            }
            Step::Withdraw => {
                steps.begin("ending the turn".into())?;
                records.leave(None).await?;
                has_restarted = false;
            }
            Step::Wait(why) => steps.wait(why, None).await?,
            Step::WaitForReturn(daemon) => steps.wait_for(&daemon, args.timeout).await?,
            Step::GiveWay(why) => steps.wait(why, Some(FAILURE_PATIENCE)).await?,
            Step::Fail(daemon) => bail!("{}", daemon.is_not_back()),
            Step::Done => return Ok(()),
        }
    }
}

fn processes() -> anyhow::Result<BTreeMap<Daemon, Process>> {
    let daemons = Daemon::all_local();
    let units = systemd::units(&daemons.iter().map(Daemon::unit_name).collect::<Vec<_>>())?;
    Ok(daemons.into_iter().zip(units).map(|(daemon, unit)| (daemon, unit.process)).collect())
}

fn boots(map: &OsdMap) -> BTreeMap<u32, Boot> {
    let up_from = |osd| map.info_of(osd).map_or(0, |info| info.up_from.0);
    map.osds()
        .map(|osd| (osd.0, Boot { up_from: up_from(osd), affinity: map.affinity_of(osd) }))
        .collect()
}

/// The order of the reads matters. The map comes before the processes, so that the boot of an outdated process is
/// never taken for that of its successor. `ok-to-stop` comes between the map and the PGs, for which it vouches.
async fn observe(records: &Records<'_>) -> anyhow::Result<Facts> {
    let (monitors, host) = (records.monitors, records.host.clone());
    let records = records.all().await?;
    let map = monitors.map().await?;
    let mut facts = Facts { osds: boots(&map), processes: processes()?, ..Facts::default() };
    let turn: Vec<Daemon> = match records.get(&host) {
        Some(Record::Restarting { members }) => members.iter().map(|m| m.daemon.clone()).collect(),
        _ => Vec::new(),
    };
    facts.serving.extend(map.osds().filter(|osd| map.is_up(*osd)).map(|osd| Daemon::Osd(osd.0)));
    for monitor in monitors.members().await? {
        let daemon = Daemon::Mon(monitor.name.clone());
        let is_restarted =
            turn.contains(&daemon) && facts.processes.get(&daemon) == Some(&Process::Current);
        if monitor.is_in_quorum && (!is_restarted || monitor.serves().await?) {
            facts.serving.push(daemon);
        }
        facts.monitors.insert(monitor.name, monitor.version == mon::VERSION);
    }
    facts.destroyed.extend(map.osds().filter(|osd| map.is_destroyed(*osd)).map(|osd| osd.0));
    if turn.iter().any(|daemon| id_of(daemon).is_some()) {
        let outdated =
            turn.iter().filter(|daemon| facts.processes.get(daemon) == Some(&Process::Outdated));
        facts.objection =
            objection(monitors, &outdated.filter_map(id_of).collect::<Vec<_>>()).await?;
    }
    // Only a host that may be next needs the PGs, whose list is long.
    let is_busy = |(other, record): (&String, &Record)| {
        *other != host && matches!(record, Record::Restarting { .. })
    };
    if !turn.is_empty() || !records.iter().any(is_busy) {
        facts.pgs = monitors.pgs(&map).await?;
    }
    Ok(Facts { host, records, ..facts })
}

/// Why these OSDs cannot stop now.
async fn objection(monitors: &Monitors, osds: &[u32]) -> anyhow::Result<Option<String>> {
    if osds.is_empty() {
        // For an OSD that does not exist, the monitors only check that all PGs are active by current reports.
        let checked = monitors.check("osd ok-to-stop", &[maps::OSD_COUNT_MAX]).await?;
        return Ok(checked.err().map(|_| "not all PGs have been reported active".into()));
    }
    let units: Vec<String> = osds.iter().map(|id| Daemon::Osd(*id).unit_name()).collect();
    let remedy =
        format!("if a pool can never spare them, run `systemctl restart {}`", units.join(" "));
    Ok(monitors.check("osd ok-to-stop", osds).await?.err().map(|why| format!("{why}; {remedy}")))
}

/// The records of all hosts, of which this writes that of `host`.
struct Records<'a> {
    monitors: &'a Monitors,
    host: String,
}

impl Records<'_> {
    fn key(&self) -> String {
        format!("{KEY_PREFIX}{}", self.host)
    }

    async fn all(&self) -> anyhow::Result<BTreeMap<String, Record>> {
        let parse = |(key, text): (String, String)| {
            let record =
                serde_json::from_str(&text).with_context(|| format!("config-key {key}"))?;
            Ok((key.strip_prefix(KEY_PREFIX).unwrap_or(&key).to_owned(), record))
        };
        self.monitors.config_keys(KEY_PREFIX).await?.into_iter().map(parse).collect()
    }

    async fn publish(&self, record: &Record) -> anyhow::Result<()> {
        self.monitors.set_config_key(&self.key(), serde_json::to_string(record)?).await
    }

    async fn set_affinities(
        &self,
        all: impl IntoIterator<Item = (u32, u32)>,
    ) -> anyhow::Result<()> {
        for (osd, affinity) in all {
            let weight = f64::from(affinity) / f64::from(AFFINITY_DEFAULT);
            self.monitors
                .run(json!({"prefix": "osd primary-affinity", "id": osd, "weight": weight}))
                .await?;
        }
        Ok(())
    }

    /// Undoes what the host's turn has changed, and removes its record. After a `failure` in a turn the record stays,
    /// and stops the other hosts.
    async fn leave(&self, failure: Option<String>) -> anyhow::Result<()> {
        if let Some(Record::Restarting { members } | Record::Failed { members, .. }) =
            self.all().await?.remove(&self.host)
        {
            self.set_affinities(decide::to_restore(&members, &boots(&self.monitors.map().await?)))
                .await?;
            if let Some(why) = failure {
                return self.publish(&Record::Failed { members, why }).await;
            }
        }
        self.monitors.remove_config_key(&self.key()).await
    }
}
