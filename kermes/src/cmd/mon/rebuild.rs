//! `kermes mon rebuild`.

use super::{new_key, store_path};
use crate::daemon;
use anyhow::{Context, bail, ensure};
use clap::Args;
use messenger::auth::AuthName;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::keyring::{Keyring, KeyringEntry};
use mon::rebuild::{Found, Rebuild, rebuild};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use storetool::disk_keys::{self, DiskKey, Source};
use storetool::{Label, luks};
use types::{EntityAddrVec, OsdId};

#[derive(Debug, Args)]
pub struct RebuildArgs {
    /// Directory for the store; created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Name of the monitor: a of mon.a.
    #[arg(long, value_name = "NAME", default_value = "a")]
    pub name: String,
    /// Address at which it will listen, as clients reach it: one that `mon host` names.
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:3300")]
    pub listen: SocketAddr,
    /// Keyring with the key of client.admin; also those of the OSDs, and of clients.
    #[arg(long, value_name = "FILE", required = true, num_args = 1..)]
    pub keyring: Vec<PathBuf>,
    /// Devices or files of all OSDs that are available.
    #[arg(long, value_name = "PATH", required = true, num_args = 1..)]
    pub device: Vec<PathBuf>,
    /// A file of `kermes osd export-keys`. It opens encrypted disks, and the new monitor gets its keys.
    #[arg(long, value_name = "FILE")]
    pub disk_keys: Option<PathBuf>,
}

/// Returns the device that holds the store. An encrypted disk needs `keys` unless it is still open.
fn unlock(disk: &Path, keys: Option<&Path>) -> anyhow::Result<PathBuf> {
    if let Some(file) = keys {
        return disk_keys::unlock(disk, &Source::File(file));
    }
    match Label::read(disk)?.filter(|label| label.is_encrypted) {
        None => Ok(disk.to_owned()),
        Some(label) if luks::is_open(disk, &label) => Ok(luks::mapping(&label)),
        Some(_) => bail!("{} is encrypted; give its key with --disk-keys", disk.display()),
    }
}

/// The entity that may read this passphrase, as `osd new` creates it.
fn lockbox(key: &DiskKey) -> Option<(AuthName, KeyringEntry)> {
    let secret = CryptoKey::from_base64(key.cephx_lockbox_secret.as_ref()?).ok()?;
    let name = disk_keys::config_key(&key.uuid);
    let caps = [("mon".into(), format!(r#"allow command "config-key get" with key="{name}""#))];
    let entry = KeyringEntry { key: secret, caps: caps.into() };
    Some((AuthName::parse(&disk_keys::lockbox(&key.uuid))?, entry))
}

/// The UUIDs of these stores, and of the OSDs in their newest map.
fn live_uuids(found: &[Found]) -> BTreeSet<String> {
    let newest = found.iter().filter_map(|one| one.map.as_ref()).max_by_key(|map| map.epoch);
    let in_map = newest.into_iter().flat_map(|map| &map.uuid);
    in_map.chain(found.iter().map(|one| &one.uuid)).map(ToString::to_string).collect()
}

fn names(osds: &[OsdId]) -> String {
    osds.iter().map(|osd| format!("osd.{osd}")).collect::<Vec<_>>().join(", ")
}

pub fn run(args: &RebuildArgs) -> anyhow::Result<()> {
    let path = store_path(&args.data);
    ensure!(!path.exists(), "{} already exists", path.display());
    let mut keyring = Keyring::default();
    for path in &args.keyring {
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        let one = Keyring::parse(&text).with_context(|| path.display().to_string())?;
        keyring.entries.extend(one.entries);
    }
    let keys = args.disk_keys.as_deref().map(disk_keys::read).transpose()?.unwrap_or_default();
    let (mut found, mut without_passphrase) = (Vec::new(), Vec::new());
    for disk in &args.device {
        let device = unlock(disk, args.disk_keys.as_deref())?;
        let one = storetool::found(&device)?;
        if device != *disk && !keys.iter().any(|key| key.uuid == one.uuid.to_string()) {
            without_passphrase.push(one.osd);
        }
        found.push(one);
    }
    let uuids = live_uuids(&found);
    let (live, retired): (Vec<_>, Vec<_>) = keys.iter().partition(|key| uuids.contains(&key.uuid));
    keyring.entries.extend(live.iter().copied().filter_map(lockbox));
    let mut rebuilt = rebuild(Rebuild {
        now: daemon::wall_now(),
        name: args.name.clone(),
        addrs: EntityAddrVec::of_monitor(args.listen),
        found,
        keyring,
        new_key: new_key()?,
    })?;
    let put = |name: String, key: &DiskKey| {
        mon::kv::put("config-key", &name, key.dmcrypt_key.clone().into_bytes())
    };
    let kept_name = |key: &DiskKey| disk_keys::kept_key(key.osd, &key.uuid);
    rebuilt.changes.extend(live.iter().map(|key| put(disk_keys::config_key(&key.uuid), key)));
    // Under the name of a live disk's passphrase, no command would export or delete these.
    rebuilt.changes.extend(retired.iter().map(|key| put(kept_name(key), key)));
    super::store::write(&args.data, &rebuilt.changes)?;
    println!(
        "cluster {}: the map of epoch {} is epoch {} now",
        rebuilt.cluster, rebuilt.found, rebuilt.epoch
    );
    if !rebuilt.without_key.is_empty() {
        println!("no keyring has the keys of {}", names(&rebuilt.without_key));
    }
    if !without_passphrase.is_empty() {
        println!(
            "WARNING: the disk keys of {} are lost; replace these OSDs before their hosts restart",
            names(&without_passphrase)
        );
    }
    for key in retired {
        println!(
            "a disk of osd.{} is not in the map; `ceph config-key rm {}` deletes its key",
            key.osd,
            kept_name(key)
        );
    }
    if !rebuilt.unseen.is_empty() {
        println!(
            "not looked at: {}; PGs wait for them, or for `ceph osd purge`",
            names(&rebuilt.unseen)
        );
    }
    println!("start it with `kermes mon --name {} --data {}`", args.name, args.data.display());
    Ok(())
}
