//! Decides when the [schedules](super::schedules) of ordinary snapshots need a *round*, and raises
//! the health check of those that are late.
//!
//! The images themselves show which snapshots are due, so a round can be repeated and none of this
//! is stored. A new leader begins with a round for every level, which makes up for a missed one.

use super::bindings::{self, Bindings, Located};
use super::schedules::{self, Due, Level, Schedule, Task};
use crate::config_service::ConfigService;
use crate::health_check::{Check, Severity};
use maps::OsdMap;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::time::Now;
use types::{Instant, UTime};

const TASK: Task = Task::Snapshot;
/// The schedules are read this often, and at each new minute.
const REVIEW_EVERY: Duration = Duration::from_secs(10);
/// The pause after a failure doubles from the first to the second.
const RETRY: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));
/// A level is late after its shortest interval, or after this time if that is longer.
const LATE_AFTER: Duration = Duration::from_secs(15 * 60);
/// The number of levels that the health check names.
const DETAILS_MAX: usize = 50;

/// All work that is due. One process does it, so its cost follows the number of images.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Round {
    /// The leader's time, in seconds since 1970.
    pub now: u32,
    pub jobs: Vec<Job>,
}

/// The work of one level.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Job {
    pub due: Due,
    pub schedule: Schedule,
    /// The ID of the level's image or group, if that is known.
    pub id: Option<String>,
    /// The IDs of the images below it that have their own schedules, perhaps under former names.
    pub except_ids: BTreeSet<String>,
}

/// The outcome of a [`Job`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// The first error.
    pub error: Option<String>,
    /// The level's name does not lead to the job's ID. Nothing was done, because the image or group
    /// may have a schedule under another name too, which keeps more snapshots.
    pub located: Option<Located>,
    /// The level's namespace does not exist.
    pub is_orphan: bool,
}

/// A schedule and its next time. Each boundary that the clock crosses, in either direction, and
/// each change of the schedule gives another one.
type Period = (Schedule, Option<UTime>);

#[derive(Debug, Default)]
struct Progress {
    current: Period,
    running: Option<Period>,
    done: Option<Period>,
    /// Since when it has needed a round. The monotonic clock does not jump.
    behind_since: Option<Instant>,
    retry_at: Instant,
    retry_pause: Duration,
    error: Option<String>,
}

/// Soft state of the leader.
#[derive(Debug)]
pub struct Rounds {
    pub bindings: Bindings,
    levels: BTreeMap<Level, Progress>,
    /// The term of the quorum to which `levels` belongs.
    term: u32,
    reviewed: Option<Now>,
    late: Vec<String>,
}

impl Default for Rounds {
    fn default() -> Self {
        let (levels, late) = Default::default();
        Self { bindings: Bindings::new(TASK), levels, term: 0, reviewed: None, late }
    }
}

impl Rounds {
    /// Runs at the leader while the log is idle.
    pub fn on_tick(&mut self, now: Now, term: u32, map: &OsdMap, config: &ConfigService) {
        if self.term != term {
            *self = Self { term, ..Self::default() };
        }
        let is_recent = |at: Now| {
            at.wall.sec / 60 == now.wall.sec / 60 && now.mono.since(at.mono) < REVIEW_EVERY
        };
        if !self.reviewed.is_some_and(is_recent) {
            self.review(now, map, &schedules::effective(map, config, TASK));
        }
    }

    /// Has the next tick read the schedules.
    pub fn on_changed(&mut self) {
        self.reviewed = None;
    }

    fn review(&mut self, now: Now, map: &OsdMap, effective: &BTreeMap<Level, Schedule>) {
        self.reviewed = Some(now);
        self.late.clear();
        self.levels.retain(|level, _| effective.contains_key(level));
        for (level, schedule) in effective {
            let progress = self.levels.entry(level.clone()).or_default();
            progress.current = (schedule.clone(), schedules::next_run(schedule, now.wall));
            let is_behind = progress.done.as_ref() != Some(&progress.current);
            progress.behind_since = is_behind.then(|| progress.behind_since.unwrap_or(now.mono));
            if let Some(time) = progress.lateness(now.mono) {
                let why = progress.error.as_deref().unwrap_or("its round has not ended");
                let (spec, minutes) = (level.spec(map).unwrap_or_default(), time.as_secs() / 60);
                self.late.push(format!("{spec} is {minutes} min late: {why}"));
            }
        }
    }

    /// Returns the work that is due. [`Rounds::end`] has to follow for each job.
    pub fn begin(&mut self, now: Now, map: &OsdMap, config: &ConfigService) -> Option<Round> {
        if !self.bindings.is_idle()
            || !self.levels.values().any(|progress| progress.is_due(now.mono))
        {
            return None;
        }

        // A schedule that has changed since the last tick must not remove snapshots.
        let effective = schedules::effective(map, config, TASK);
        self.review(now, map, &effective);
        let id_of = |level: &Level| bindings::id_of(config, TASK, level);
        let job = |(level, progress): (&Level, &mut Progress)| {
            let due = Due::new(map, &effective, level)?;
            progress.running = Some(progress.current.clone());
            let except_ids = due.exceptions().filter_map(id_of).collect();
            Some(Job { due, schedule: progress.current.0.clone(), id: id_of(level), except_ids })
        };
        let due = self.levels.iter_mut().filter(|(_, progress)| progress.is_due(now.mono));
        let jobs = Vec::from_iter(due.filter_map(job));
        (!jobs.is_empty()).then_some(Round { now: now.wall.sec, jobs })
    }

    pub fn end(&mut self, now: Instant, level: Level, report: Report) {
        let Some(progress) = self.levels.get_mut(&level) else { return };
        let Some(period) = progress.running.take() else { return };
        if let Some(located) = report.located {
            self.bindings.on_located(level, located);
        } else if report.error.is_none() {
            let current = std::mem::take(&mut progress.current);
            *progress = Progress { current, done: Some(period), ..Progress::default() };
        } else {
            progress.retry_pause = (progress.retry_pause * 2).clamp(RETRY.0, RETRY.1);
            progress.retry_at = now + progress.retry_pause.min(progress.patience());
            progress.error = report.error;
        }
        self.reviewed = None;
    }

    /// Whether a level's snapshots are overdue.
    pub fn is_late(&self, level: &Level, now: Instant) -> bool {
        self.levels.get(level).is_some_and(|progress| progress.lateness(now).is_some())
    }

    pub fn check(&self) -> Option<Check> {
        let (code, count) = ("RBD_SNAPSHOT_SCHEDULE_LATE", self.late.len() as u64);
        let summary = format!("{count} schedule(s) of snapshots are late");
        let detail = self.late.iter().take(DETAILS_MAX).cloned().collect();
        (count > 0).then_some(Check { code, severity: Severity::Warn, summary, count, detail })
    }
}

impl Progress {
    fn is_due(&self, now: Instant) -> bool {
        self.behind_since.is_some() && self.running.is_none() && now >= self.retry_at
    }

    fn patience(&self) -> Duration {
        let intervals = self.current.0.iter().map(|it| Duration::from_mins(it.interval.into()));
        intervals.fold(LATE_AFTER, Duration::min)
    }

    fn lateness(&self, now: Instant) -> Option<Duration> {
        Some(now.since(self.behind_since?)).filter(|time| *time >= self.patience())
    }
}
