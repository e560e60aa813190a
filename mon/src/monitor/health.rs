//! Health reporting: when the leader evaluates the [health checks](crate::health) and writes their changes to the cluster log.

use super::context::Context;
use std::time::Duration;
use types::{Epoch, Instant};

/// A new leader has no statistics, so every PG would seem inactive. It reports health after this delay if all OSDs have
/// reported, and after the longer one in any case.
const DELAY_MIN: Duration = Duration::from_secs(5);
const DELAY_MAX: Duration = Duration::from_secs(20);
/// The PGs that are evaluated per second. A larger cluster is evaluated less often.
const PGS_PER_SECOND: u32 = 200_000;

#[derive(Default)]
pub struct HealthReporter {
    /// When the statistics were last empty.
    started_at: Instant,
    /// The versions that were evaluated last: OSDMap, statistics, configuration, file systems, NVMe-oF, sick OSDs.
    evaluated: (Epoch, u64, u64, u64, u64, u64),
    not_before: Instant,
}

impl HealthReporter {
    /// Starts the delay, because the services have been loaded without statistics.
    pub fn restart(&mut self, now: Instant) {
        self.started_at = now;
    }

    /// Runs at the leader while the log is idle.
    pub fn on_tick(&mut self, cx: &mut Context) {
        for (level, text) in crate::health::set_full_states(&mut cx.services) {
            cx.note(level, text);
        }
        crate::namespace_quotas::review(&mut cx.services);
        let (now, s) = (cx.now, &mut cx.services);
        let age = now.mono.since(self.started_at);
        let is_informed = age >= DELAY_MAX || age >= DELAY_MIN && s.stats.is_complete(s.osd.map());
        let versions = (
            s.osd.epoch(),
            s.stats.version,
            s.config.version,
            s.fs.version(),
            s.nvmeof.version(),
            s.sick.version,
        );
        let has_changed = self.evaluated != versions || s.mutes.is_due(now.wall);
        if !is_informed || !has_changed || now.mono < self.not_before {
            return;
        }
        let pgs: u32 = s.osd.map().pools.values().map(|pool| pool.pg_num).sum();
        self.not_before = now.mono + Duration::from_secs((pgs / PGS_PER_SECOND).into());
        self.evaluated = versions;
        let checks = crate::health::checks(s);
        s.mutes.review(now.wall, &checks);
        for (level, text) in s.health_log.compare(now.mono, &checks) {
            cx.note(level, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::context::tests::{context, toggle_flag};
    use super::*;

    #[test]
    fn a_change_is_logged_once_and_not_right_after_a_restart() {
        let (mut cx, mut reporter) = (context(), HealthReporter::default());
        reporter.restart(Instant::ZERO + Duration::from_secs(100));
        let mut logs_at = |seconds, flag| {
            cx.now.mono = Instant::ZERO + Duration::from_secs(seconds);
            toggle_flag(&mut cx, flag);
            reporter.on_tick(&mut cx);
            cx.services.log.has_staged()
        };
        let noout = maps::map_flags::NOOUT;
        let logs = [logs_at(104, noout), logs_at(105, 0), logs_at(106, 0), logs_at(107, noout)];
        assert_eq!(logs, [false, true, false, true]);
    }
}
