//! `kermes osd export-keys` and `kermes osd unlock`.

use crate::host::{self, OsdDirectory};
use crate::monitors::{CONNECT_PATIENCE, Monitors};
use anyhow::{Context, bail, ensure};
use clap::Args;
use cli::connect::{ConnectArgs, Format, FormatArgs};
use serde_json::json;
use std::path::{Path, PathBuf};
use storetool::disk_keys::{self, DiskKey, Source};

/// Write the keys of all encrypted disks of the cluster to a file.
///
/// Only the monitors have these keys, so their loss loses all data unless this file exists. Export again after
/// adding or replacing an OSD, and keep the file away from the cluster's hosts. `kermes mon rebuild` and
/// `kermes store` take it as --disk-keys.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// File to create, readable only by its owner; it must not exist.
    file: PathBuf,
    #[command(flatten)]
    format: FormatArgs,
}

/// Open the encrypted disk of an OSD of this host. Its unit does this before each start.
///
/// The key comes from the monitors. For an OSD without encryption this does nothing.
#[derive(Debug, Args)]
pub struct UnlockArgs {
    /// The N of osd.N.
    #[arg(value_name = "N")]
    id: u32,
}

pub async fn export(args: &ExportArgs) -> anyhow::Result<()> {
    // An older file may have keys that the monitors have lost.
    ensure!(!args.file.exists(), "{} already exists", args.file.display());
    let monitors = Monitors::connect(CONNECT_PATIENCE).await?;
    let (map, mut keys) = (monitors.map().await?, Vec::new());
    for osd in map.osds() {
        let uuid = map.uuid[osd.0 as usize];
        let Some(passphrase) = monitors.passphrase(uuid).await? else { continue };
        let lockbox = monitors.key(&disk_keys::lockbox(uuid)).await?;
        keys.push(DiskKey {
            osd: osd.0,
            uuid: uuid.to_string(),
            dmcrypt_key: str::from_utf8(&passphrase).with_context(|| format!("osd.{osd}"))?.into(),
            cephx_lockbox_secret: lockbox.map(|key| key.to_base64()),
        });
    }
    host::write(&args.file, &(serde_json::to_string_pretty(&keys)? + "\n"), 0o600)?;
    match args.format.format {
        Format::Plain => println!("{} has the keys of {} disks", args.file.display(), keys.len()),
        Format::Json => {
            println!("{}", json!({"osds": keys.iter().map(|key| key.osd).collect::<Vec<_>>()}))
        }
    }
    Ok(())
}

pub fn unlock(args: &UnlockArgs) -> anyhow::Result<()> {
    let (id, directory) = (args.id, OsdDirectory(args.id));
    let keyring = directory.lockbox_keyring();
    let Some(uuid) = directory.uuid().filter(|_| keyring.exists()) else { return Ok(()) };
    let disk = match &storetool::disks_of(uuid)?[..] {
        [(disk, _)] => disk.clone(),
        [] => bail!("no local block device has the label of osd.{id}, {uuid}"),
        [(first, _), (second, _), ..] => {
            bail!("{} and {} both have the label of osd.{id}", first.display(), second.display())
        }
    };
    let connect = ConnectArgs {
        name: Some(disk_keys::lockbox(uuid)),
        keyring: Some(keyring),
        ..ConnectArgs::admin(Path::new(host::CONF), disk_keys::PATIENCE)
    };
    disk_keys::unlock(&disk, &Source::Monitors(Box::new(connect))).map(drop)
}
