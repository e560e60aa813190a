//! The loop that takes an OSD out of service: its observations and its steps.

use super::decide::{self, Entry, Facts, Goal, Step};
use super::{encrypted_mark, weight};
use crate::host::{self, Directory, OsdDirectory};
use crate::monitors::Monitors;
use crate::owner::{self, live_uuid};
use crate::settings;
use crate::steps::Steps;
use crate::systemd::Daemon;
use anyhow::anyhow;
use serde_json::json;
use storetool::{disk_keys, luks};
use types::{Fsid, OsdId};

pub struct Retirement<'a> {
    pub monitors: &'a Monitors,
    pub id: u32,
    pub goal: Goal,
    pub is_host_lost: bool,
    pub encrypts_successor: bool,
}

/// The config-keys with the passphrases of this OSD's earlier disks.
pub async fn kept_keys(monitors: &Monitors, id: u32) -> anyhow::Result<Vec<String>> {
    Ok(monitors.config_keys(&format!("{}{id}/", disk_keys::KEPT)).await?.into_keys().collect())
}

impl Retirement<'_> {
    /// Returns whether it has changed anything.
    pub async fn run(&self, is_dry_run: bool) -> anyhow::Result<bool> {
        let (id, mut steps, mut was_out) = (self.id, Steps::default(), false);
        loop {
            let (facts, uuid) = self.observe(was_out).await?;
            let step = decide::next(&facts).map_err(|why| anyhow!("osd.{id} {why}"))?;
            was_out |= !facts.is_in || step == Step::MarkOut;
            let text = match &step {
                Step::Done => return Ok(steps.count > 0),
                Step::Wait(why) => format!("waiting: {why}"),
                Step::MarkOut => "marking it out".into(),
                Step::TakeWeight => "setting its CRUSH weight to 0".into(),
                Step::RestoreWeight => "restoring its CRUSH weight".into(),
                Step::RecordUuid => "recording its UUID".into(),
                Step::Disable => format!("disabling {}", Daemon::Osd(id).unit_name()),
                Step::Destroy => "destroying it".into(),
                Step::CleanUp { erases: true } => "erasing its disk and its directory".into(),
                Step::CleanUp { erases: false } => {
                    "removing its directory on this host; no disk is erased".into()
                }
                Step::Purge => "purging it".into(),
            };
            if is_dry_run {
                runtime::reportln!("osd.{id} would begin by {text}");
                return Ok(false);
            }
            if let Step::Wait(why) = step {
                steps.wait(why, None).await?;
            } else {
                steps.begin(format!("osd.{id}: {text}"))?;
                self.perform(step, &facts, uuid).await?;
            }
        }
    }

    /// Also returns the OSD's UUID in the map, which is nil unless it is live.
    async fn observe(&self, was_out: bool) -> anyhow::Result<(Facts, Fsid)> {
        let (id, osd) = (self.id, OsdId(self.id));
        let map = self.monitors.map().await?;
        let uuid = live_uuid(&map, id);
        let entry = match uuid {
            Some(_) => Entry::Live {
                is_up: map.is_up(osd),
                other_host: owner::other_host(self.monitors, &map, osd).await?,
            },
            None if map.exists(osd) => Entry::Destroyed,
            None => Entry::Absent,
        };
        let facts = Facts {
            goal: self.goal,
            entry,
            is_in: map.is_in(osd),
            was_out,
            is_host_lost: self.is_host_lost,
            weight: weight::of(&map, id),
            saved_weight: weight::saved(self.monitors, id).await?,
            directory: OsdDirectory(id).compare(uuid.unwrap_or_default()),
            is_destroyed_here: OsdDirectory(id).destroyed_mark().exists(),
            has_local_options: !settings::files(id).is_empty(),
            unit: Daemon::Osd(id).unit()?,
            drained: self.monitors.check("osd safe-to-destroy", &[id]).await?,
            spared: self.monitors.check("osd ok-to-stop", &[id]).await?,
            pgs: self.monitors.pgs(&map).await?,
        };
        Ok((facts, uuid.unwrap_or_default()))
    }

    async fn perform(&self, step: Step, facts: &Facts, uuid: Fsid) -> anyhow::Result<()> {
        let (id, monitors) = (self.id, self.monitors);
        let confirmed = |prefix| json!({"prefix": prefix, "id": id, "yes_i_really_mean_it": true});
        if self.encrypts_successor && matches!(step, Step::Destroy | Step::CleanUp { .. }) {
            host::write(&encrypted_mark(id), "", 0o600)?;
        }
        match step {
            Step::Done | Step::Wait(_) => Ok(()),
            Step::MarkOut => {
                monitors.run(json!({"prefix": "osd out", "ids": [id.to_string()]})).await.map(drop)
            }
            Step::TakeWeight => weight::take(monitors, id, facts.weight).await,
            Step::RestoreWeight => weight::restore(monitors, id).await,
            Step::RecordUuid => {
                // With the UUID, the files of an earlier OSD would pass for this one's.
                if facts.directory != Directory::Unnamed {
                    settings::set_files_aside(id)?;
                    OsdDirectory(id).remove()?;
                }
                OsdDirectory(id).set_uuid(uuid)
            }
            Step::Disable => Daemon::Osd(id).disable(),
            Step::Destroy => {
                // `osd destroy` deletes the passphrase, which has to last as long as the disk may be needed.
                if let Some(passphrase) = monitors.passphrase(uuid).await? {
                    let passphrase = str::from_utf8(&passphrase)?.to_owned();
                    monitors.set_config_key(&disk_keys::kept_key(id, uuid), passphrase).await?;
                }
                host::write(&OsdDirectory(id).destroyed_mark(), "", 0o600)?;
                monitors.run(confirmed("osd destroy")).await.map(drop)
            }
            Step::CleanUp { erases } => self.clean_up(erases).await,
            Step::Purge => {
                settings::remove_central(monitors, id).await?;
                for key in
                    kept_keys(monitors, id).await?.into_iter().chain([mon::saved_weight_key(id)])
                {
                    monitors.remove_config_key(&key).await?;
                }
                monitors.run(confirmed("osd purge")).await.map(drop)
            }
        }
    }

    async fn clean_up(&self, erases: bool) -> anyhow::Result<()> {
        let (directory, mut note) = (OsdDirectory(self.id), None);
        settings::set_files_aside(self.id)?;
        if let Some(uuid) = directory.uuid() {
            note = if erases { self.erase(uuid).await? } else { self.keep(uuid).await? };
        }
        directory.remove()?;
        if let Some(note) = note {
            runtime::reportln!("the old disk of osd.{} {note}", self.id);
        }
        Ok(())
    }

    /// Erases the disk and its key, and returns a note on the disk if that stays. It has often failed or been pulled, so only one that
    /// is to be rewritten has to be erased.
    async fn erase(&self, uuid: Fsid) -> anyhow::Result<Option<String>> {
        let erased = match &storetool::disks_of(uuid)?[..] {
            [(disk, label)] => storetool::erase(disk, label),
            [] => Err(anyhow!("it is not attached")),
            _ => Err(anyhow!("several disks have its label")),
        };
        if self.goal == Goal::Rewrite {
            return erased.map(|()| None);
        }
        self.monitors.remove_config_key(&disk_keys::kept_key(self.id, uuid)).await?;
        // The volume of a disk that was pulled is still open.
        Ok(erased.and(luks::close(uuid)).err().map(|why| format!("is not erased: {why:#}")))
    }

    /// Returns a note on how an encrypted disk can still be read.
    async fn keep(&self, uuid: Fsid) -> anyhow::Result<Option<String>> {
        let key = disk_keys::kept_key(self.id, uuid);
        let is_kept = self.monitors.config_key(&key).await?.is_some();
        if is_kept || self.monitors.passphrase(uuid).await?.is_some() {
            if let Err(why) = luks::close(uuid) {
                runtime::reportln!("the volume of osd.{} stays open: {why:#}", self.id);
            }
            return Ok(is_kept.then(|| {
                format!("keeps its key; when all PGs are clean, run `ceph config-key rm {key}`")
            }));
        }
        // An open volume may be the last way to the data.
        let note = format!(
            "has lost its key; only exported keys open it once the volume kermes-{uuid} is closed"
        );
        Ok(OsdDirectory(self.id).lockbox_keyring().exists().then_some(note))
    }
}
