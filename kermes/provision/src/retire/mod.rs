//! `kermes osd remove` and `kermes osd replace`.

mod decide;

use crate::add::{Job, Plan};
use crate::host::{self, OsdDirectory, Reservation};
use crate::monitors::{CONNECT_PATIENCE, Monitors};
use crate::steps::Steps;
use crate::systemd::{self, Daemon};
use anyhow::{anyhow, bail, ensure};
use clap::Args;
use cli::connect::{Format, FormatArgs};
use decide::{Entry, Facts, Goal, Step};
use serde_json::json;
use std::path::PathBuf;
use storetool::{Label, luks};
use types::{Fsid, OsdId};

/// Drain an OSD of this host, remove it from the cluster, and make its disk blank.
///
/// It waits until all PGs are clean on other OSDs, and forever if CRUSH has no other place for them. To give up,
/// press Ctrl-C and run `ceph osd in N`. After an interruption, run it again.
///
/// The data of an unencrypted disk are not overwritten.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// The N of osd.N.
    #[arg(value_name = "N")]
    id: u32,
    /// Change nothing, and show the next step or the reason to wait.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    format: FormatArgs,
}

/// Give an OSD of this host a new disk, keeping its ID and its place in CRUSH.
///
/// An OSD that is up is drained first. For one that is down, it waits until other OSDs serve all PGs and miss no
/// object. The old disk is made blank only if no PG is degraded without it. After an interruption, run it again.
#[derive(Debug, Args)]
pub struct ReplaceArgs {
    /// The N of osd.N.
    #[arg(value_name = "N")]
    id: u32,
    /// A blank disk; with --encrypt also the OSD's own unencrypted disk.
    device: PathBuf,
    /// Encrypt the new disk with LUKS2. This is the default if the OSD is encrypted.
    #[arg(long)]
    encrypt: bool,
    /// Change nothing, and show the new disk, and the next step or the reason to wait.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    format: FormatArgs,
}

pub async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    systemd::check_installed()?;
    let _lock = host::lock(&format!("osd.{}", args.id))?;
    let monitors = Monitors::connect(CONNECT_PATIENCE).await?;
    let retirement = Retirement { monitors: &monitors, id: args.id, goal: Goal::Remove };
    let changed = retirement.run(args.dry_run).await?;
    if !args.dry_run {
        unmark_encrypted(args.id)?;
    }
    match args.format.format {
        Format::Json => println!("{}", json!({"osd": args.id, "changed": changed})),
        Format::Plain if args.dry_run => {}
        Format::Plain if changed => println!("osd.{} is removed", args.id),
        Format::Plain => println!("there is no osd.{}", args.id),
    }
    Ok(())
}

pub async fn replace(args: &ReplaceArgs) -> anyhow::Result<()> {
    systemd::check_installed()?;
    let (id, path) = (args.id, args.device.as_path());
    let _lock = host::lock(&format!("osd.{id}"))?;
    let monitors = Monitors::connect(CONNECT_PATIENCE).await?;
    let current = live_uuid(&monitors.map().await?, id);
    let label = Label::read(path)?;
    let was_encrypted = OsdDirectory(id).lockbox_keyring().exists() || encrypted_mark(id).exists();
    let encrypt = args.encrypt || was_encrypted;
    let job = Job { monitors: &monitors, path, encrypt, replaces: Some(id) };

    let is_own = label.is_some_and(|label| Some(label.uuid) == current.or(OsdDirectory(id).uuid()));
    let has_successor =
        current.and_then(Reservation::of).is_some_and(|new| new.replaces == Some(id));
    let goal = match label {
        Some(label) if is_own && args.encrypt && !label.is_encrypted => Some(Goal::Rewrite),
        Some(_) if is_own => None,
        None if has_successor && !OsdDirectory(id).path().exists() => None,
        None => Some(Goal::Replace),
        Some(Label { osd, cluster, .. }) => {
            bail!("{} holds osd.{osd} of cluster {cluster}", path.display())
        }
    };
    // The new disk is checked before the old one is given up.
    let mut plan = match goal {
        Some(Goal::Rewrite) => {
            luks::check_available()?;
            let is_zoned = runtime::device_traits::of_path(path)
                .is_some_and(|t| t.zoned != runtime::device_traits::Zoned::No);
            ensure!(
                !is_zoned,
                "{} is a zoned device, which cannot hold a LUKS header",
                path.display()
            );
            Plan::new(path, None)?
        }
        _ => job.plan().await?,
    };
    (plan.osd, plan.encrypted) = (Some(id), plan.encrypted || encrypt);
    if let Some(goal) = goal {
        if encrypt && !args.dry_run && OsdDirectory(id).path().exists() {
            host::write(&encrypted_mark(id), "", 0o600)?;
        }
        plan.changed = Retirement { monitors: &monitors, id, goal }.run(args.dry_run).await?;
    }
    if !args.dry_run {
        let _lock = host::lock("add")?;
        job.run(&mut plan).await?;
        unmark_encrypted(id)?;
    }
    plan.print(args.format.format);
    Ok(())
}

/// A file that says that the OSD's next disk is to be encrypted. It outlasts the old directory, so that an interrupted
/// replacement cannot end on a plain disk.
fn encrypted_mark(id: u32) -> PathBuf {
    PathBuf::from(format!("{}/encrypt-osd.{id}", host::STATE))
}

fn unmark_encrypted(id: u32) -> anyhow::Result<()> {
    host::remove(&encrypted_mark(id))
}

fn live_uuid(map: &maps::OsdMap, id: u32) -> Option<Fsid> {
    (map.exists(OsdId(id)) && !map.is_destroyed(OsdId(id))).then(|| map.uuid[id as usize])
}

struct Retirement<'a> {
    monitors: &'a Monitors,
    id: u32,
    goal: Goal,
}

impl Retirement<'_> {
    /// Returns whether it has changed anything.
    async fn run(&self, is_dry_run: bool) -> anyhow::Result<bool> {
        let (id, directory, mut steps) = (self.id, OsdDirectory(self.id), Steps::default());
        loop {
            let (facts, uuid) = self.observe().await?;
            let step = decide::next(&facts).map_err(|why| anyhow!("osd.{id} {why}"))?;
            let text = match &step {
                Step::Done => return Ok(steps.count > 0),
                Step::Wait(why) => format!("waiting: {why}"),
                Step::MarkOut => "marking it out".into(),
                Step::RecordUuid => "recording its UUID".into(),
                Step::Disable => format!("disabling {}", Daemon::Osd(id).unit_name()),
                Step::Destroy => "destroying it and its keys".into(),
                Step::CleanUp { erases: true } => "erasing its disk and its directory".into(),
                Step::CleanUp { erases: false } => {
                    "removing its directory; its disk is kept as it is".into()
                }
                Step::Purge => "purging it".into(),
            };
            if is_dry_run {
                runtime::reportln!("osd.{id} would begin by {text}");
                return Ok(false);
            }
            if !matches!(step, Step::Wait(_)) {
                steps.begin(format!("osd.{id}: {text}"))?;
            }
            let confirmed =
                |prefix| json!({"prefix": prefix, "id": id, "yes_i_really_mean_it": true});
            match step {
                Step::Done => {}
                Step::Wait(why) => steps.wait(why, None).await?,
                Step::MarkOut => drop(
                    self.monitors
                        .run(json!({"prefix": "osd out", "ids": [id.to_string()]}))
                        .await?,
                ),
                Step::RecordUuid => directory.set_uuid(uuid.unwrap_or_default())?,
                Step::Disable => Daemon::Osd(id).disable()?,
                Step::Destroy => drop(self.monitors.run(confirmed("osd destroy")).await?),
                Step::Purge => drop(self.monitors.run(confirmed("osd purge")).await?),
                Step::CleanUp { erases } => self.clean_up(erases)?,
            }
        }
    }

    /// Also returns the OSD's UUID in the map.
    async fn observe(&self) -> anyhow::Result<(Facts, Option<Fsid>)> {
        let (id, osd, directory) = (self.id, OsdId(self.id), OsdDirectory(self.id));
        let map = self.monitors.map().await?;
        let uuid = live_uuid(&map, id);
        let entry = match uuid {
            Some(_) => Entry::Live {
                is_up: map.is_up(osd),
                is_in: map.is_in(osd),
                other_host: self.monitors.other_host_of(id).await?,
                is_uuid_recorded: directory.uuid() == uuid,
            },
            None if map.exists(osd) => Entry::Destroyed,
            None => Entry::Absent,
        };
        let facts = Facts {
            goal: self.goal,
            entry,
            has_directory: directory.path().exists(),
            unit: Daemon::Osd(id).unit()?,
            drained: self.monitors.check("osd safe-to-destroy", &[id]).await?,
            spared: self.monitors.check("osd ok-to-stop", &[id]).await?,
            pgs: self.monitors.pgs(&map).await?,
        };
        Ok((facts, uuid))
    }

    /// The disk has often failed or been pulled, so only one that is to be rewritten has to be erased.
    fn clean_up(&self, erases: bool) -> anyhow::Result<()> {
        let directory = OsdDirectory(self.id);
        if let Some(uuid) = directory.uuid() {
            let done = match (erases, &storetool::disks_of(uuid)?[..]) {
                (true, [(disk, label)]) => storetool::erase(disk, label),
                (true, []) => Err(anyhow!("it is not attached")),
                (true, _) => Err(anyhow!("several disks have its label")),
                // The monitors have deleted the key, so the open mapping is the last way to the data.
                (false, _) => Ok(()),
            };
            match done {
                Err(why) if self.goal == Goal::Rewrite => return Err(why),
                Err(why) => {
                    runtime::reportln!("the disk of osd.{} is not erased: {why:#}", self.id)
                }
                Ok(()) => {}
            }
            Reservation::remove(uuid)?;
        }
        directory.remove()
    }
}
