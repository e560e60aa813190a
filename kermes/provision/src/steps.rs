//! The progress of a command: a line on standard error before each step, and the pauses between observations.

use crate::systemd::Daemon;
use anyhow::{anyhow, ensure};
use std::time::{Duration, Instant};

/// How long a daemon may take to start.
pub const START_PATIENCE: Duration = Duration::from_secs(300);
/// A shorter wait prints nothing.
pub(crate) const QUIET: Duration = Duration::from_secs(2);
/// The least time between two lines of one wait.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Steps {
    /// The step that was begun last.
    last: String,
    wait: Option<Wait>,
    /// The number of steps that have been begun.
    pub count: usize,
}

struct Wait {
    since: Instant,
    why: String,
    why_since: Instant,
    reported: Option<(Instant, String)>,
}

impl Steps {
    /// Announces a step.
    ///
    /// # Errors
    /// If it is the same as the last one, which then has failed silently or has been undone.
    pub fn begin(&mut self, text: String) -> anyhow::Result<()> {
        ensure!(text != self.last, "{text}: this has had no lasting effect");
        runtime::reportln!("{text}");
        (self.last, self.wait) = (text, None);
        self.count += 1;
        Ok(())
    }

    /// Pauses while a daemon starts, and fails if that has taken longer than `limit`.
    pub async fn wait_for(&mut self, daemon: &Daemon, limit: Duration) -> anyhow::Result<()> {
        let waited = self.wait(format!("{daemon} is starting"), Some(limit)).await;
        waited.map_err(|_| anyhow!(daemon.is_not_back()))
    }

    /// Pauses before the next observation, the longer the longer the wait has lasted.
    ///
    /// # Errors
    /// If the reason has been the same for longer than `limit`.
    pub async fn wait(&mut self, why: String, limit: Option<Duration>) -> anyhow::Result<()> {
        let now = Instant::now();
        let first = || Wait { since: now, why: why.clone(), why_since: now, reported: None };
        let wait = self.wait.get_or_insert_with(first);
        if wait.why != why {
            (wait.why, wait.why_since) = (why.clone(), now);
        }
        ensure!(limit.is_none_or(|limit| now - wait.why_since < limit), "{why}");
        let is_news = |(at, said): &(Instant, String)| *said != why && now - *at > REPORT_INTERVAL;
        if now - wait.since > QUIET && wait.reported.as_ref().is_none_or(is_news) {
            runtime::reportln!("waiting: {why}");
            wait.reported = Some((now, why));
        }
        tokio::time::sleep(((now - wait.since) / 4).clamp(Duration::from_millis(100), QUIET)).await;
        Ok(())
    }
}
