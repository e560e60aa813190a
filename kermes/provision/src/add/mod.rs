//! `kermes osd add`.

pub mod decide;
mod plan;

pub use plan::Plan;

use crate::host::{self, OsdDirectory, Reservation};
use crate::monitors::{CONNECT_PATIENCE, Monitors};
use crate::owner::{self, is_new};
use crate::steps::{START_PATIENCE, Steps};
use crate::systemd::{self, Daemon};
use crate::{keys, settings};
use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use cli::connect::FormatArgs;
use cli::daemon::new_uuid;
use decide::{Disk, Facts, Osd, Step};
use maps::OsdMap;
use serde_json::json;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use storetool::{Blank, Label, MkfsArgs, disk_keys, luks};
use types::{Fsid, OsdId};

/// The time between two lines about a disk that is being overwritten.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);

/// Create and start an OSD on each of these disks.
///
/// A disk must be blank. If one has anything on it, the command names it and changes nothing. To make a used
/// disk blank, run `wipefs --all DEVICE && sgdisk --zap-all DEVICE`; `wipefs` alone leaves an OSD
/// as it is.
///
/// A disk that holds an OSD of this cluster is started as it is, so this also takes in a disk from another host.
///
/// It needs the package, and /etc/ceph with the keyring of client.admin. After an interruption, run it again.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// Disks, partitions or logical volumes.
    #[arg(value_name = "DEVICE", required_unless_present = "all", conflicts_with = "all")]
    devices: Vec<PathBuf>,
    /// Take every blank disk of this host, except removable ones and those on USB or a storage network.
    #[arg(long)]
    all: bool,
    /// Encrypt the disks with LUKS2. The monitors keep the keys: see `kermes osd export-keys`. A disk that has
    /// been used is first overwritten with zeros, which takes hours on a hard disk.
    #[arg(long)]
    encrypt: bool,
    /// Change nothing, and show each disk with the class, cores and memory of its OSD.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    format: FormatArgs,
}

pub async fn run(args: &AddArgs) -> anyhow::Result<()> {
    systemd::check_installed()?;
    if args.encrypt {
        luks::check_available()?;
    }
    let _lock = host::lock("add")?;
    let monitors = Monitors::connect(CONNECT_PATIENCE).await?;
    let job = |path| Job { monitors: &monitors, path, encrypt: args.encrypt, replaces: None };
    let devices = match args.all {
        true => crate::unused::candidates(Path::new("/sys")),
        false => args.devices.clone(),
    };
    check_distinct(&devices)?;
    let (mut plans, mut refusals) = (Vec::new(), Vec::new());
    for path in &devices {
        match job(path).plan().await {
            // A disk from another host, or an OSD that its operator has stopped, has to be named.
            Ok(plan) if args.all && plan.is_dormant => {
                refusals.push(format!("{} holds an OSD that is not running here", path.display()));
            }
            Ok(plan) => plans.push(plan),
            Err(why) => refusals.push(format!("{why:#}")),
        }
    }
    let verb = if args.all { "skipped" } else { "refused" };
    refusals.iter().for_each(|why| runtime::reportln!("{verb}: {why}"));
    ensure!(args.all || refusals.is_empty(), "no disk was changed");
    ensure!(!plans.is_empty(), "this host has no blank disk");
    let is_arriving = |plan: &Plan| plan.osd.is_none_or(|id| !OsdDirectory(id).path().exists());
    if plans.iter().any(is_arriving) {
        owner::check_name(&monitors).await?;
    }
    if !args.dry_run {
        for plan in &mut plans {
            let path = plan.device.clone();
            let job =
                Job { monitors: &monitors, path: &path, encrypt: args.encrypt, replaces: None };
            job.run(plan).await?;
        }
    }
    plan::print(&plans, args.format.format);
    Ok(())
}

/// Refuses two names of one disk, and a disk together with one of its partitions.
fn check_distinct(devices: &[PathBuf]) -> anyhow::Result<()> {
    let in_sysfs = |path: &Path| {
        let (major, minor) =
            runtime::device_class::split_device_number(path.metadata().ok()?.rdev());
        Path::new(&format!("/sys/dev/block/{major}:{minor}")).canonicalize().ok()
    };
    let known: Vec<_> = devices.iter().filter_map(|path| Some((path, in_sysfs(path)?))).collect();
    for (at, (first, a)) in known.iter().enumerate() {
        if let Some((second, _)) =
            known[at + 1..].iter().find(|(_, b)| a.starts_with(b) || b.starts_with(a))
        {
            bail!("{} and {} overlap", first.display(), second.display());
        }
    }
    Ok(())
}

/// The work on one disk.
pub struct Job<'a> {
    pub monitors: &'a Monitors,
    pub path: &'a Path,
    pub encrypt: bool,
    /// The ID of a destroyed OSD to take over.
    pub replaces: Option<u32>,
}

/// One observation, with what the steps need beside the facts.
struct Seen {
    facts: Facts,
    cluster: Fsid,
    uuid: Fsid,
    blank: Option<Blank>,
}

impl Job<'_> {
    /// Checks the disk, and changes nothing.
    pub async fn plan(&self) -> anyhow::Result<Plan> {
        let metadata = self.path.metadata().with_context(|| self.path.display().to_string())?;
        ensure!(
            metadata.file_type().is_block_device(),
            "{} is not a block device",
            self.path.display()
        );
        let seen = self.observe(new_uuid()?).await?;
        self.next(&seen)?;
        let (facts, mut plan) = (&seen.facts, Plan::new(self.path, seen.blank)?);
        plan.encrypted = match facts.disk {
            Disk::Blank => self.encrypt,
            Disk::Store { is_encrypted } => is_encrypted,
            _ => true,
        };
        plan.osd = facts.osd.as_ref().map(|osd| osd.id).or(self.replaces);
        plan.is_dormant =
            !facts.is_reserved && facts.osd.as_ref().is_some_and(|osd| !osd.unit.is_on());
        Ok(plan)
    }

    /// Returns when the disk's OSD is up, and notes its ID in the plan.
    pub async fn run(&self, plan: &mut Plan) -> anyhow::Result<()> {
        let (mut steps, uuid) = (Steps::default(), self.uuid_if_blank().await?);
        loop {
            let seen = self.observe(uuid).await?;
            plan.osd = seen.facts.osd.as_ref().map(|osd| osd.id);
            match self.next(&seen)? {
                Step::Done => {
                    plan.changed |= steps.count > 0;
                    return Ok(());
                }
                step => self.perform(step, &seen, &mut steps).await?,
            }
        }
    }

    fn next(&self, seen: &Seen) -> anyhow::Result<Step> {
        decide::next(&seen.facts).map_err(|why| anyhow!("{} {why}", self.path.display()))
    }

    /// The UUID of an interrupted run that has reached no disk, or a new one. Any blank disk may take it, because
    /// the names of disks change at boot.
    async fn uuid_if_blank(&self) -> anyhow::Result<Fsid> {
        let map = self.monitors.map().await?;
        for Reservation { uuid, replaces } in Reservation::all() {
            let is_unused = find(&map, uuid).is_none_or(|osd| is_new(&map, osd))
                && OsdDirectory::all().all(|directory| directory.uuid() != Some(uuid));
            if replaces == self.replaces && is_unused && storetool::disks_of(uuid)?.is_empty() {
                return Ok(uuid);
            }
        }
        new_uuid()
    }

    async fn observe(&self, uuid_if_blank: Fsid) -> anyhow::Result<Seen> {
        let map = self.monitors.map().await?;
        let label = Label::read(self.path)?.filter(|label| label.cluster == map.fsid);
        let uuid = label.map_or(uuid_if_blank, |label| label.uuid);
        let passphrase = self.monitors.passphrase(uuid).await?;
        let blank = label.is_none().then(|| Blank::examine(self.path, self.encrypt)).transpose()?;
        let opens = |passphrase: &[u8]| luks::check_passphrase(self.path, passphrase).is_ok();
        let disk = match label {
            None => Disk::Blank,
            Some(label) if !label.is_encrypted => Disk::Store { is_encrypted: false },
            Some(label) if luks::is_open(self.path, &label) => {
                match Label::read(&luks::mapping(&label))? {
                    Some(_) => Disk::Store { is_encrypted: true },
                    None => Disk::EmptyVolume,
                }
            }
            Some(_) if passphrase.as_deref().is_some_and(opens) => Disk::Locked,
            Some(_) => Disk::BadHeader,
        };
        let osd = match find(&map, uuid) {
            None => None,
            Some(osd) => Some(Osd {
                id: osd.0,
                is_new: is_new(&map, osd),
                is_up: map.is_up(osd),
                other_host: owner::other_host(self.monitors, &map, osd).await?,
                has_passphrase: passphrase.is_some(),
                directory: OsdDirectory(osd.0).compare(uuid),
                has_keys: OsdDirectory(osd.0)
                    .has_keys(label.is_some_and(|label| label.is_encrypted)),
                has_local_options: !settings::files(osd.0).is_empty(),
                has_central_options: disk == Disk::Blank
                    && self.replaces.is_none()
                    && !settings::central(self.monitors, osd.0).await?.is_empty(),
                is_declared_protected: settings::is_declared_protected(osd.0)?,
                unit: Daemon::Osd(osd.0).unit()?,
            }),
        };
        let is_reserved = Reservation::of(uuid).is_some();
        let is_to_encrypt = self.encrypt && disk == Disk::Blank && osd.is_some();
        let has_old_data = is_to_encrypt && storetool::has_old_data(self.path)?;
        let facts = Facts { disk, wants_encryption: self.encrypt, has_old_data, is_reserved, osd };
        Ok(Seen { facts, cluster: map.fsid, uuid, blank })
    }

    async fn perform(&self, step: Step, seen: &Seen, steps: &mut Steps) -> anyhow::Result<()> {
        let (path, uuid, cluster) = (self.path, seen.uuid, seen.cluster);
        let id = seen.facts.osd.as_ref().map_or(0, |osd| osd.id);
        let volume = Label { cluster, osd: OsdId(id), uuid, is_encrypted: true };
        let mut begin = |text: &str| steps.begin(format!("{}: {text}", path.display()));
        let passphrase = async || self.monitors.passphrase(uuid).await?.context("the key is gone");
        match step {
            Step::Reserve => {
                begin(&format!("reserving {uuid}"))?;
                Reservation { uuid, replaces: self.replaces }.save()
            }
            Step::Register => {
                begin("registering an OSD")?;
                let mut command = json!({"prefix": "osd new", "uuid": uuid.to_string()});
                if let Some(id) = self.replaces {
                    command["id"] = id.into();
                }
                self.monitors.run(command).await.map(drop)
            }
            Step::ClearHost => {
                begin(&format!("removing what an earlier osd.{id} has left on this host"))?;
                Daemon::Osd(id).disable()?;
                settings::set_files_aside(id)?;
                OsdDirectory(id).remove()
            }
            Step::ClearCentralOptions => {
                begin(&format!("removing the options of an earlier osd.{id}"))?;
                settings::remove_central(self.monitors, id).await
            }
            Step::Overwrite => {
                begin("overwriting its old data")?;
                overwrite(path)
            }
            Step::StorePassphrase => {
                begin("storing a new disk key in the monitors")?;
                let passphrase = messenger::auth::keyring::base64_encode(&runtime::clock::seed()?);
                keys::store(self.monitors, id, uuid, &passphrase, None).await
            }
            Step::Encrypt => {
                begin("writing the LUKS header")?;
                luks::format(path, &volume, &passphrase().await?)
            }
            Step::Unlock => {
                begin("opening the encrypted disk")?;
                luks::open(path, &volume, &passphrase().await?)
            }
            Step::MakeStore => {
                begin(&format!("creating the store of osd.{id}"))?;
                // What a new volume holds decrypts to noise.
                let force = seen.facts.disk == Disk::EmptyVolume;
                let device = if force { luks::mapping(&volume) } else { path.to_owned() };
                let osd_uuid = Some(uuid);
                storetool::mkfs(&MkfsArgs {
                    device,
                    id,
                    fsid: cluster,
                    osd_uuid,
                    shards: None,
                    force,
                })
            }
            Step::Start => {
                begin(&format!("starting {}", Daemon::Osd(id).unit_name()))
                    .map_err(|_| anyhow!(Daemon::Osd(id).is_not_back()))?;
                // Its options may name the device.
                if settings::files(id).is_empty() {
                    keys::only_disk(id, uuid)?;
                }
                let lockbox = match seen.facts.disk {
                    Disk::Store { is_encrypted: true } => {
                        Some(self.keyring(&disk_keys::lockbox(uuid)).await?)
                    }
                    _ => None,
                };
                let keyring = self.keyring(&format!("osd.{id}")).await?;
                OsdDirectory(id).fill(uuid, &keyring, lockbox.as_deref())?;
                Daemon::Osd(id).enable()
            }
            Step::WaitUntilUp => steps.wait_for(&Daemon::Osd(id), START_PATIENCE).await,
            Step::DropReservation => {
                begin(&format!("osd.{id} is up"))?;
                Reservation::remove(uuid)
            }
            Step::Done => Ok(()),
        }
    }

    async fn keyring(&self, entity: &str) -> anyhow::Result<String> {
        Ok(format!(
            "[{entity}]\n\tkey = {}\n",
            self.monitors.required_key(entity).await?.to_base64()
        ))
    }
}

fn overwrite(path: &Path) -> anyhow::Result<()> {
    let mut reported = Instant::now();
    let progress = |percent| {
        if reported.elapsed() > PROGRESS_INTERVAL {
            runtime::reportln!("waiting: {percent}% of {} are overwritten", path.display());
            reported = Instant::now();
        }
    };
    storetool::overwrite(path, progress)
        .with_context(|| format!("cannot overwrite {}", path.display()))
}

fn find(map: &OsdMap, uuid: Fsid) -> Option<OsdId> {
    map.osds().find(|osd| map.uuid[osd.0 as usize] == uuid)
}
