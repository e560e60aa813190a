//! Keeps the [schedule](super::schedules) of an image or a group with it when it is renamed.
//!
//! Commands name an image, and only the driver can look up its ID. It does so before each run,
//! and for mirroring before `add` is answered. The OSDs' reports show a rename sooner.

use super::schedules::{self, CHANGES_PER_TURN, Level, Schedule, Task};
use crate::config_service::ConfigService;
use crate::pg_stats::images::Images;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What the driver has found for a level.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Located {
    /// The ID of the image that has the level's name.
    pub id: Option<String>,
    /// The pool has answered that no image has that name.
    pub is_absent: bool,
    /// The names of the namespace's images by their IDs, if the level is bound to another ID.
    pub names: BTreeMap<String, String>,
}

/// Soft state of the leader.
#[derive(Debug)]
pub struct Bindings {
    task: Task,
    asked: BTreeSet<Level>,
    located: Vec<(Level, Located)>,
    /// The version of the reported directories that the schedules follow.
    names_version: Option<u64>,
}

/// The ID of the image to which a level's schedule belongs, if that is known.
pub fn id_of(config: &ConfigService, task: Task, level: &Level) -> Option<String> {
    let stored = config.latest_key(&key(task, level))?;
    Some(String::from_utf8_lossy(stored).into_owned())
}

pub(super) fn store(config: &mut ConfigService, task: Task, level: &Level, id: Option<String>) {
    if id != id_of(config, task, level) {
        config.set_key(&key(task, level), id.map(String::into_bytes));
    }
}

/// The config-key of the ID (docs/formats.md).
fn key(task: Task, level: &Level) -> String {
    let kind = if task == Task::Snapshot { "snapshot_image" } else { "mirror_snapshot_image" };
    format!("mgr/rbd_support/{kind}/{}", level.id())
}

impl Bindings {
    pub fn new(task: Task) -> Self {
        Self { task, asked: BTreeSet::new(), located: Vec::new(), names_version: None }
    }

    pub fn ask(&mut self, level: Level) {
        self.asked.extend(matches!(level, Level::Image(..)).then_some(level));
    }

    /// The levels that the driver is to locate.
    pub fn asked(&self) -> &BTreeSet<Level> {
        &self.asked
    }

    pub fn on_located(&mut self, level: Level, located: Located) {
        self.located.push((level, located));
    }

    /// Whether it has stored all that the driver has found.
    pub(super) fn is_idle(&self) -> bool {
        self.located.is_empty()
    }

    /// Runs at the leader while the log is idle.
    pub fn review(&mut self, config: &mut ConfigService, images: &Images) {
        let (task, count) = (self.task, self.located.len().min(CHANGES_PER_TURN));
        for (level, located) in Vec::from_iter(self.located.drain(..count)) {
            let Located { id, is_absent, names } = located;
            if let (Some(pool), Some(namespace)) = (level.pool(), level.namespace())
                && !names.is_empty()
            {
                let is_beside = |other: &Level| other.renamed("") == level.renamed("");
                let place = format!("{}/", Level::Namespace(pool, namespace.into()).id());
                self.follow(config, &place, |other| is_beside(other).then_some(&names));
            }
            if id.is_some() && !schedules::latest(config, task, &level).is_empty() {
                store(config, task, &level, id);
            } else if is_absent
                && self.asked.contains(&level)
                && id_of(config, task, &level).is_none()
            {
                schedules::store(config, task, &level, &Schedule::new());
            }
            self.asked.remove(&level);
        }

        let followed = self.names_version.replace(images.names_version);
        if followed.is_none() && task == Task::MirrorSnapshot {
            let all = schedules::all(config, task).into_keys();
            all.filter(|level| id_of(config, task, level).is_none())
                .for_each(|level| self.ask(level));
        }
        if followed != self.names_version {
            self.follow(config, "", |level| {
                let Level::Image(pool, namespace, _) = level else { return None };
                images.directory(&(*pool, namespace.clone()))
            });
        }
    }

    /// Moves schedules to the names that their images have. All leave first, because two images
    /// may have swapped their names.
    fn follow<'a>(
        &self,
        config: &mut ConfigService,
        id_prefix: &str,
        names_beside: impl Fn(&Level) -> Option<&'a BTreeMap<String, String>>,
    ) {
        let (task, mut moved) = (self.task, Vec::new());
        for level in schedules::with_id_prefix(config, task, id_prefix).into_keys() {
            let (Some(old), Some(names)) = (level.name(), names_beside(&level)) else { continue };
            let Some(id) = id_of(config, task, &level) else { continue };
            let new = names.get(&id);
            let Some(new) = new.filter(|new| *new != old) else { continue };

            let target = level.renamed(new);
            moved.push((target, id, schedules::latest(config, task, &level)));
            store(config, task, &level, None);
            // A pending `add` at this level is for the image that has taken the name.
            if !self.asked.contains(&level) {
                schedules::store(config, task, &level, &Schedule::new());
            }
        }

        for (level, id, mut schedule) in moved {
            schedule.extend(schedules::latest(config, task, &level));
            schedules::store(config, task, &level, &schedule);
            store(config, task, &level, Some(id));
        }
    }
}
