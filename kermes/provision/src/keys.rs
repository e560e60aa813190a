//! `kermes osd export-keys`, `import-keys` and `unlock`.

use crate::host::{self, OsdDirectory};
use crate::monitors::{CONNECT_PATIENCE, Monitors};
use crate::owner::{self, live_uuid};
use crate::steps::QUIET;
use crate::systemd::Daemon;
use anyhow::{Context, bail, ensure};
use clap::Args;
use cli::connect::{ConnectArgs, Format, FormatArgs, block_on};
use cli::daemon::wall_now;
use messenger::auth::crypto::{Cipher, CryptoKey};
use serde_json::json;
use std::path::{Path, PathBuf};
use storetool::disk_keys::{self, DiskKey, Source};
use types::{Fsid, OsdId};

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

/// Give the monitors the keys from a file of `kermes osd export-keys` that they have lost.
///
/// It replaces no key, and skips those of OSDs that the cluster does not have.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// File to read.
    file: PathBuf,
    #[command(flatten)]
    format: FormatArgs,
}

/// Open the encrypted disk of an OSD of this host. Its unit does this before each start.
///
/// The key comes from the monitors. If the OSD keeps failing because its disk has moved to another host, this
/// stops the unit, with or without encryption.
#[derive(Debug, Args)]
pub struct UnlockArgs {
    /// The N of osd.N.
    #[arg(value_name = "N", value_parser = crate::parse_osd)]
    id: u32,
}

pub async fn export(args: &ExportArgs) -> anyhow::Result<()> {
    // An older file may have keys that the monitors have lost.
    ensure!(!args.file.exists(), "{} already exists", args.file.display());
    let monitors = Monitors::connect_to_read(CONNECT_PATIENCE).await?;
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
    for (name, dmcrypt_key) in monitors.config_keys(disk_keys::KEPT).await? {
        let owner = name.strip_prefix(disk_keys::KEPT).and_then(|rest| rest.split_once('/'));
        if let Some((osd, uuid)) = owner
            && let Ok(osd) = osd.parse()
        {
            keys.push(DiskKey { osd, uuid: uuid.into(), dmcrypt_key, cephx_lockbox_secret: None });
        }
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

pub async fn import(args: &ImportArgs) -> anyhow::Result<()> {
    let keys = disk_keys::read(&args.file)?;
    let monitors = Monitors::connect(CONNECT_PATIENCE).await?;
    let (map, mut imported) = (monitors.map().await?, Vec::new());
    for key in keys {
        let id = key.osd;
        let Some(uuid) = live_uuid(&map, id).filter(|uuid| uuid.to_string() == key.uuid) else {
            runtime::reportln!("skipped: the cluster has no osd.{id} with the UUID {}", key.uuid);
            continue;
        };
        let known = monitors.key(&disk_keys::lockbox(uuid)).await?;
        let passphrase = monitors.passphrase(uuid).await?;
        if known.is_some() && passphrase.is_some_and(|known| known == key.dmcrypt_key) {
            continue;
        }
        let exported = key.cephx_lockbox_secret.as_deref().map(CryptoKey::from_base64).transpose();
        let lockbox = known.or(exported.with_context(|| format!("the lockbox key of osd.{id}"))?);
        store(&monitors, id, uuid, &key.dmcrypt_key, lockbox)
            .await
            .with_context(|| format!("osd.{id}"))?;
        imported.push(id);
    }
    match args.format.format {
        Format::Plain => println!("imported the keys of {} disks", imported.len()),
        Format::Json => println!("{}", json!({"osds": imported, "changed": !imported.is_empty()})),
    }
    Ok(())
}

/// Stores a passphrase together with a lockbox key, by default a new one, which may read nothing else. The monitors
/// refuse to replace either.
pub async fn store(
    monitors: &Monitors,
    id: u32,
    uuid: Fsid,
    passphrase: &str,
    lockbox: Option<CryptoKey>,
) -> anyhow::Result<()> {
    let (own, secret) =
        (monitors.required_key(&format!("osd.{id}")).await?, runtime::clock::seed()?);
    let new = match own.cipher() {
        Cipher::Aes => CryptoKey::new(wall_now(), secret[..16].try_into()?),
        Cipher::Aes256k => CryptoKey::aes256k(wall_now(), secret),
    };
    let secrets = json!({
        "cephx_secret": own.to_base64(),
        "cephx_lockbox_secret": lockbox.unwrap_or(new).to_base64(),
        "dmcrypt_key": passphrase,
    });
    let command = json!({"prefix": "osd new", "uuid": uuid.to_string(), "id": id});
    monitors.run_with(command, secrets.to_string()).await.map(drop)
}

/// The disk of an OSD, if it is attached. Fails if there are several.
pub fn only_disk(id: u32, uuid: Fsid) -> anyhow::Result<Option<PathBuf>> {
    match &storetool::disks_of(uuid)?[..] {
        [] => Ok(None),
        [(disk, _)] => Ok(Some(disk.clone())),
        [(first, _), (second, _), ..] => bail!(
            "{} and {} both have the label of osd.{id}; detach one, or set up multipath if they are one disk, \
             and then run `kermes osd add` on it",
            first.display(),
            second.display()
        ),
    }
}

/// The host on which an OSD is up, if that is another one and its disk is not here.
async fn new_host(id: u32) -> anyhow::Result<Option<String>> {
    let monitors = Monitors::connect_to_read(QUIET).await?;
    let map = monitors.map().await?;
    let Some(uuid) = live_uuid(&map, id).filter(|_| map.is_up(OsdId(id))) else { return Ok(None) };
    match owner::other_host(&monitors, &map, OsdId(id)).await? {
        Some(host) if storetool::disks_of(uuid)?.is_empty() => Ok(Some(host)),
        _ => Ok(None),
    }
}

pub fn unlock(args: &UnlockArgs) -> anyhow::Result<()> {
    let (id, directory) = (args.id, OsdDirectory(args.id));
    // This needs the monitors and the key of client.admin. Without them the unit keeps trying.
    let moved = async { tokio::time::timeout(2 * QUIET, new_host(id)).await? };
    if Daemon::Osd(id).has_failed_before()
        && let Ok(Some(host)) = block_on(moved)
    {
        runtime::reportln!(
            "osd.{id} is up on {host}; `kermes osd remove {id}` here removes only what is left here"
        );
        return Daemon::Osd(id).stop();
    }
    let keyring = directory.lockbox_keyring();
    let Some(uuid) = directory.uuid().filter(|_| keyring.exists()) else { return Ok(()) };
    let disk = only_disk(id, uuid)?
        .with_context(|| format!("no local block device has the label of osd.{id}, {uuid}"))?;
    let connect = ConnectArgs {
        name: Some(disk_keys::lockbox(uuid)),
        keyring: Some(keyring),
        ..ConnectArgs::admin(Path::new(host::CONF), disk_keys::PATIENCE)
    };
    disk_keys::unlock(&disk, &Source::Monitors(Box::new(connect))).map(drop)
}
