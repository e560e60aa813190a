//! The settings that are stored under an OSD's ID. IDs are reused, so these must end with their OSD: a disk that
//! inherits `--power-loss-protected` gets no flushes.

use crate::host;
use crate::monitors::Monitors;
use anyhow::Context;
use client::files;
use messenger::auth::AuthName;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use types::EntityKind;

/// This host's options file and systemd drop-ins for the OSD.
pub fn files(id: u32) -> Vec<PathBuf> {
    let drop_ins = ["/etc/systemd/system", "/etc/systemd/system.control", "/run/systemd/system"]
        .map(|directory| format!("{directory}/kermes-osd@{id}.service.d"));
    let all = std::iter::once(format!("/etc/default/kermes-osd.{id}")).chain(drop_ins);
    all.map(PathBuf::from).filter(|path| path.exists()).collect()
}

/// Durably renames the [`files`]. An operator has written them, and may want a part for the next disk.
pub fn set_files_aside(id: u32) -> anyhow::Result<()> {
    for path in files(id) {
        let mut names =
            (1..u32::MAX).map(|number| path.with_added_extension(format!("old-{number}")));
        let aside = names.find(|name| !name.exists()).context("no name is free")?;
        std::fs::rename(&path, &aside)
            .with_context(|| format!("cannot rename {}", path.display()))?;
        std::fs::File::open(path.parent().unwrap_or(&path))?.sync_all()?;
        runtime::reportln!("{} no longer applies, and is now {}", path.display(), aside.display());
    }
    Ok(())
}

/// The options in ceph.conf for the OSD with this ID, or with an empty one for all OSDs.
pub fn of_conf(id: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let entity = files::entity(AuthName::new(EntityKind::Osd, id));
    Ok(files::conf_at(Path::new(host::CONF))?.options(&entity))
}

/// Whether ceph.conf declares the cache of this OSD's disk protected, and not that of all disks. No command edits that file.
pub fn is_declared_protected(id: u32) -> anyhow::Result<bool> {
    let is_set = |options: BTreeMap<String, String>| {
        options
            .get("bdev_power_loss_protected")
            .and_then(|text| types::options::boolean(text.trim()))
            == Some(true)
    };
    Ok(is_set(of_conf(&id.to_string())?) && !is_set(of_conf("")?))
}

/// An entry of `ceph config dump`.
#[derive(serde::Deserialize)]
pub struct Central {
    section: String,
    mask: String,
    name: String,
}

/// The OSD's own options in the central configuration.
pub async fn central(monitors: &Monitors, id: u32) -> anyhow::Result<Vec<Central>> {
    let mut all: Vec<Central> =
        serde_json::from_value(monitors.json(json!({"prefix": "config dump"})).await?)?;
    all.retain(|option| option.section == format!("osd.{id}"));
    Ok(all)
}

pub async fn remove_central(monitors: &Monitors, id: u32) -> anyhow::Result<()> {
    for Central { section, mask, name } in central(monitors, id).await? {
        let who = if mask.is_empty() { section } else { format!("{section}/{mask}") };
        monitors.run(json!({"prefix": "config rm", "who": who, "name": name})).await?;
        runtime::reportln!("{name} of {who} is removed from the central configuration");
    }
    Ok(())
}
