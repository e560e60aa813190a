//! `kermes osd remove` and `kermes osd replace`.

pub mod decide;
mod retirement;
mod weight;

use crate::add::decide::Refusal;
use crate::add::{Job, Plan};
use crate::host::{self, OsdDirectory, Reservation};
use crate::monitors::{CONNECT_PATIENCE, Monitors};
use crate::owner::{self, live_uuid};
use crate::{settings, systemd};
use anyhow::{bail, ensure};
use clap::Args;
use cli::connect::{Format, FormatArgs};
use decide::Goal;
use retirement::Retirement;
use serde_json::json;
use std::path::PathBuf;
use storetool::{Label, luks};

/// Drain an OSD of this host, remove it from the cluster, and make its disk blank.
///
/// It waits until all PGs are clean on other OSDs, and forever if CRUSH has no other place for them. To give up,
/// run `ceph osd in N`. After an interruption, run it again.
///
/// The data of an unencrypted disk are not overwritten. Of an OSD that is up on another host, it only removes what
/// is left on this one, and then fails.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// The N of osd.N.
    #[arg(value_name = "N", value_parser = crate::parse_osd)]
    id: u32,
    /// Also accept an OSD that is down on another host, which will not return. The waits are the same.
    #[arg(long)]
    host_is_lost: bool,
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
    #[arg(value_name = "N", value_parser = crate::parse_osd)]
    id: u32,
    /// A blank disk; with --encrypt also the OSD's own unencrypted disk.
    device: PathBuf,
    /// Encrypt the new disk with LUKS2. This is the default if the OSD is encrypted.
    #[arg(long)]
    encrypt: bool,
    /// Also accept an OSD that is down on another host, which will not return. The waits are the same.
    #[arg(long)]
    host_is_lost: bool,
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
    let retirement = Retirement {
        monitors: &monitors,
        id: args.id,
        goal: Goal::Remove,
        is_host_lost: args.host_is_lost,
        encrypts_successor: false,
    };
    let bucket = weight::bucket_of(&monitors.map().await?, args.id);
    let changed = retirement.run(args.dry_run).await?;
    if !args.dry_run {
        unmark_encrypted(args.id)?;
        weight::remove_if_empty(&monitors, &bucket.unwrap_or_else(host::name)).await?;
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
    // A reinstalled host has no files that tell.
    let has_passphrase = match current {
        Some(uuid) => monitors.passphrase(uuid).await?.is_some(),
        None => !retirement::kept_keys(&monitors, id).await?.is_empty(),
    };
    let was_encrypted = OsdDirectory(id).lockbox_keyring().exists() || encrypted_mark(id).exists();
    let encrypt = args.encrypt || was_encrypted || has_passphrase;
    if encrypt {
        luks::check_available()?;
    }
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
        ensure!(
            !settings::is_declared_protected(id)?,
            "{} {}",
            path.display(),
            Refusal::DeclaredProtected { id }
        );
        if !OsdDirectory(id).path().exists() {
            owner::check_name(&monitors).await?;
        }
        if let Some(bytes) = plan.size_bytes() {
            weight::check_fits(&monitors, id, bytes).await?;
        }
        let retirement = Retirement {
            monitors: &monitors,
            id,
            goal,
            is_host_lost: args.host_is_lost,
            encrypts_successor: encrypt,
        };
        plan.changed = retirement.run(args.dry_run).await?;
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
