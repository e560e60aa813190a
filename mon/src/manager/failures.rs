//! The health check for schedules of mirror snapshots whose last run has failed. The other site
//! gets no more writes then.

use super::schedules::{self, Level, Task};
use crate::config_service::ConfigService;
use crate::health_check::{Check, Severity};
use maps::OsdMap;
use std::collections::BTreeMap;

/// Soft state of the leader: the first error of each such run.
#[derive(Debug, Default)]
pub struct Failures(BTreeMap<Level, String>);

impl Failures {
    pub fn on_run(&mut self, level: Level, error: Option<String>) {
        match error {
            Some(error) => self.0.insert(level, error),
            None => self.0.remove(&level),
        };
    }

    pub fn check(&self, map: &OsdMap, config: &ConfigService) -> Option<Check> {
        if self.0.is_empty() {
            return None;
        }

        let scheduled = schedules::effective(map, config, Task::MirrorSnapshot);
        let line = |(level, error): (&Level, &String)| {
            let spec = level.spec(map).filter(|_| scheduled.contains_key(level))?;
            Some(format!("{spec}: {error}"))
        };
        let detail = Vec::from_iter(self.0.iter().filter_map(line));
        let (code, count) = ("RBD_MIRROR_SCHEDULE_FAILED", detail.len() as u64);
        let summary = format!("{count} schedule(s) of mirror snapshots fail");
        (count > 0).then_some(Check { code, severity: Severity::Warn, summary, count, detail })
    }
}
