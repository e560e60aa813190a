//! Keeps the [schedule](super::schedules) of an image with that image when it is renamed.
//!
//! Commands name an image, and only the driver can look up its ID. It does so before `add` is
//! answered, and again before each run. The directories that OSDs report show a rename sooner.

use super::schedules::{self, Level, Schedule, Task};
use crate::config_service::ConfigService;
use crate::pg_stats::images::Images;
use std::collections::{BTreeMap, BTreeSet};

const TASK: Task = Task::MirrorSnapshot;
/// The config-key of an image's ID is this followed by [`Level::id`] (docs/formats.md).
const KEY_PREFIX: &str = "mgr/rbd_support/mirror_snapshot_image/";

/// What the driver has found for a level.
#[derive(Debug, Clone, Default)]
pub struct Located {
    /// The ID of the image that has the level's name.
    pub id: Option<String>,
    /// The pool has answered that no image has that name.
    pub is_absent: bool,
    /// The names of the namespace's images by their IDs, if the level is bound to another ID.
    pub names: BTreeMap<String, String>,
}

/// Soft state of the leader.
#[derive(Debug, Default)]
pub struct Bindings {
    asked: BTreeSet<Level>,
    located: Vec<(Level, Located)>,
    /// The version of the reported directories that the schedules follow.
    names_version: Option<u64>,
}

/// The ID of the image to which a level's schedule belongs, if that is known.
pub fn id_of(config: &ConfigService, level: &Level) -> Option<String> {
    let stored = config.latest_key(&key(level))?;
    Some(String::from_utf8_lossy(stored).into_owned())
}

pub(super) fn store(config: &mut ConfigService, level: &Level, id: Option<String>) {
    if id != id_of(config, level) {
        config.set_key(&key(level), id.map(String::into_bytes));
    }
}

fn key(level: &Level) -> String {
    format!("{KEY_PREFIX}{}", level.id())
}

impl Bindings {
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

    /// Runs at the leader while the log is idle.
    pub fn review(&mut self, config: &mut ConfigService, images: &Images) {
        for (level, Located { id, is_absent, names }) in std::mem::take(&mut self.located) {
            if !names.is_empty() {
                let is_beside = |other: &Level| {
                    (other.pool(), other.namespace()) == (level.pool(), level.namespace())
                };
                self.follow(config, |other| is_beside(other).then_some(&names));
            }
            if id.is_some() && !schedules::latest(config, TASK, &level).is_empty() {
                store(config, &level, id);
            } else if is_absent && self.asked.contains(&level) && id_of(config, &level).is_none() {
                schedules::store(config, TASK, &level, &Schedule::new());
            }
            self.asked.remove(&level);
        }

        let followed = self.names_version.replace(images.names_version);
        if followed.is_none() {
            let all = schedules::all(config, TASK).into_keys();
            all.filter(|level| id_of(config, level).is_none()).for_each(|level| self.ask(level));
        }
        if followed != self.names_version {
            self.follow(config, |level| {
                images.directory(&(level.pool()?, level.namespace()?.to_owned()))
            });
        }
    }

    /// Moves schedules to the names that their images have. All leave first, because two images
    /// may have swapped their names.
    fn follow<'a>(
        &self,
        config: &mut ConfigService,
        names_beside: impl Fn(&Level) -> Option<&'a BTreeMap<String, String>>,
    ) {
        let mut moved = Vec::new();
        for level in schedules::all(config, TASK).into_keys() {
            let (Level::Image(pool, namespace, old), Some(id)) = (&level, id_of(config, &level))
            else {
                continue;
            };
            let new = names_beside(&level).and_then(|names| names.get(&id));
            let Some(new) = new.filter(|new| *new != old) else { continue };

            let target = Level::Image(*pool, namespace.clone(), new.clone());
            moved.push((target, id, schedules::latest(config, TASK, &level)));
            store(config, &level, None);
            // A pending `add` at this level is for the image that has taken the name.
            if !self.asked.contains(&level) {
                schedules::store(config, TASK, &level, &Schedule::new());
            }
        }

        for (level, id, mut schedule) in moved {
            schedule.extend(schedules::latest(config, TASK, &level));
            schedules::store(config, TASK, &level, &schedule);
            store(config, &level, Some(id));
        }
    }
}
