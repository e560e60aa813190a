//! The keys of encrypted disks. The monitors keep them under ceph-volume's names, and `kermes osd export-keys`
//! copies them to a file for the day when no monitor is left.

use crate::label::Label;
use crate::luks;
use anyhow::{Context, ensure};
use cli::connect::{Cluster, ConnectArgs, ask_monitor, block_on, client_config};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long the monitors may take to send a passphrase.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// One entry of an exported file, which is a JSON array (docs/formats.md).
#[derive(Serialize, Deserialize)]
pub struct DiskKey {
    pub osd: u32,
    pub uuid: String,
    /// The passphrase of the disk.
    pub dmcrypt_key: String,
    /// The cephx key with which the disk's host may read the passphrase, and nothing else.
    pub cephx_lockbox_secret: Option<String>,
}

/// The config-key that holds the passphrase of the OSD with this UUID.
pub fn config_key(uuid: impl std::fmt::Display) -> String {
    format!("dm-crypt/osd/{uuid}/luks")
}

/// How the config-keys begin that hold the passphrases of replaced disks that are not erased. `N/UUID` follows.
pub const KEPT: &str = "dm-crypt/kept/osd.";

pub fn kept_key(osd: u32, uuid: impl std::fmt::Display) -> String {
    format!("{KEPT}{osd}/{uuid}")
}

/// The cephx entity that may read [`config_key`].
pub fn lockbox(uuid: impl std::fmt::Display) -> String {
    format!("client.osd-lockbox.{uuid}")
}

pub fn read(file: &Path) -> anyhow::Result<Vec<DiskKey>> {
    let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    // The parser's message may quote a secret.
    serde_json::from_slice(&bytes).map_err(|error| {
        let (file, line) = (file.display(), error.line());
        anyhow::anyhow!("{file} is not a file of `kermes osd export-keys` (line {line})")
    })
}

/// Where a passphrase comes from.
pub enum Source<'a> {
    File(&'a Path),
    Monitors(Box<ConnectArgs>),
}

impl Source<'_> {
    /// The monitors of the usual configuration or of `conf`, asked as client.admin.
    pub fn admin(conf: Option<&Path>) -> Self {
        let admin = ConnectArgs::admin(Path::new(""), PATIENCE);
        let conf = conf.map(Path::to_owned);
        Self::Monitors(Box::new(ConnectArgs { conf, environment: true, ..admin }))
    }

    fn passphrase(&self, Label { osd, uuid, .. }: Label) -> anyhow::Result<Vec<u8>> {
        match self {
            Self::File(file) => {
                let key = read(file)?.into_iter().find(|key| key.uuid == uuid.to_string());
                let key = key.with_context(|| format!("{} has no key for it", file.display()))?;
                Ok(key.dmcrypt_key.into_bytes())
            }
            Self::Monitors(connect) => block_on(async {
                // A lockbox key may not read the OSDMap.
                let cluster =
                    Cluster::start_without_map(client_config(connect)?, None, connect.log())?;
                let get = |key: String| {
                    let command = serde_json::json!({"prefix": "config-key get", "key": key});
                    ask_monitor(&cluster, command.to_string())
                };
                let (result, status, output) = get(config_key(uuid)).await?;
                if result != 0
                    && let (0, _, kept) = get(kept_key(osd.0, uuid)).await?
                {
                    return Ok(kept.to_vec());
                }
                ensure!(result == 0, "the monitors give no key (errno {}) {status}", -result);
                Ok(output.to_vec())
            }),
        }
    }
}

/// Returns the device that holds the store: `disk` itself, or its mapping if it is encrypted. The mapping stays open.
pub fn unlock(disk: &Path, source: &Source<'_>) -> anyhow::Result<PathBuf> {
    // Opening the store reports a disk that cannot be read, and reading a pipe would block.
    let is_disk = disk.metadata().is_ok_and(|metadata| {
        metadata.is_file() || std::os::unix::fs::FileTypeExt::is_block_device(&metadata.file_type())
    });
    let label = is_disk.then(|| Label::read(disk).ok().flatten()).flatten();
    let Some(label) = label.filter(|label| label.is_encrypted) else { return Ok(disk.to_owned()) };
    if !luks::is_open(disk, &label) {
        let passphrase = source.passphrase(label);
        passphrase.and_then(|passphrase| luks::open(disk, &label, &passphrase)).with_context(
            || format!("cannot open {}, the encrypted disk of osd.{}", disk.display(), label.osd),
        )?;
    }
    Ok(luks::mapping(&label))
}
