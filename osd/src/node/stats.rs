//! When a core collects its statistics, and what it remembers from one report to the next.

use super::Core;
use crate::core_stats::{self, CoreStats};
use crate::observe::Average;
use crate::shard::Shard;
use messenger::messages::internal::{SlowOps, Space};
use messenger::messages::op_totals::OpsDone;
use std::time::Duration;
use types::Instant;
use types::timeouts::{BEACON, STRETCH_BEACON};

/// How often PGs are reported that have not changed.
const ALL_EVERY: Duration = Duration::from_secs(60);
/// The delay of a report after a change, so that it covers the changes that follow too.
const SOON: Duration = Duration::from_millis(20);
/// The shortest time over which the rates of tenants are computed.
pub(super) const IMAGES_EVERY_MIN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Reporter {
    next_at: Instant,
    is_wanted_soon: bool,
    all_at: Instant,
    /// When images were last reported.
    images_at: Instant,
    /// All commits that had been counted at the last report.
    commits_before: Average,
}

impl Reporter {
    pub fn new() -> Self {
        Self {
            next_at: Instant::NEVER,
            is_wanted_soon: false,
            all_at: Instant::ZERO,
            images_at: Instant::ZERO,
            commits_before: Average::default(),
        }
    }

    pub fn next_deadline(&self) -> Instant {
        self.next_at
    }

    pub fn request_at(&mut self, at: Instant) {
        self.next_at = self.next_at.min(at);
    }

    pub fn request_soon(&mut self) {
        self.is_wanted_soon = true;
    }

    pub fn is_wanted_soon(&self) -> bool {
        self.is_wanted_soon
    }

    /// Has the next report include every PG.
    pub fn request_all(&mut self) {
        self.all_at = Instant::ZERO;
    }

    /// Returns whether a report was requested in this turn.
    pub fn end_of_turn(&mut self, now: Instant) -> bool {
        if self.is_wanted_soon {
            self.next_at = self.next_at.min(now + SOON);
        }
        std::mem::take(&mut self.is_wanted_soon)
    }

    /// If a report is due, returns whether it includes every PG. An OSD that has not booted reports nothing.
    pub fn take_due(&mut self, now: Instant, core: &Core) -> Option<bool> {
        if now < self.next_at {
            return None;
        }
        let is_stretched = core.view.as_ref().is_some_and(|view| view.map.stretch.is_some());
        self.next_at = now + if is_stretched && core.is_leader() { STRETCH_BEACON } else { BEACON };
        let is_booted = core.booted();
        let all = is_booted && now >= self.all_at;
        if all {
            self.all_at = now + ALL_EVERY;
        }
        is_booted.then_some(all)
    }

    /// The time since images were last reported, if that is long enough to compute rates.
    pub fn take_image_span(&mut self, now: Instant) -> Option<Duration> {
        let span = Some(now.since(self.images_at)).filter(|span| *span >= IMAGES_EVERY_MIN)?;
        self.images_at = now;
        Some(span)
    }

    /// This core's, with what became durable since it was asked last.
    pub fn collect(&mut self, now: Instant, shards: &mut [Shard], mut slow: SlowOps) -> CoreStats {
        let mut commits = Average::default();

        let mut done = OpsDone::default();
        for shard in shards.iter_mut() {
            commits.merge(&shard.commits());
            done = done.plus(shard.done());
            slow.merge(shard.slow_ops(now));
        }
        let before = std::mem::replace(&mut self.commits_before, commits);
        let commits = core_stats::since(commits, before);
        let stores = || shards.iter().filter(|s| s.is_mounted()).map(Shard::store);
        let held = stores().map(|store| store.single_copies()).filter(|single| single.is_held);
        let usages = stores().map(|store| store.device_usage());
        let fullest_ppm = usages.map(core_stats::fullness_ppm).max().unwrap_or(0);
        CoreStats {
            space: space_of(shards),
            fullest_ppm,
            slow,
            commits,
            done,
            lost_metadata: shards.iter().map(|shard| shard.lost_metadata() as u32).sum(),
            uncopied_bytes: held.map(|single| single.bytes).sum(),
            compressed: crate::compression::compressed_in(stores()),
            ..CoreStats::default()
        }
    }
}

pub(super) fn space_of(shards: &[Shard]) -> Space {
    let mut space = Space::default();
    for shard in shards.iter().filter(|s| s.is_mounted()) {
        let s = shard.store().usage();
        space.total += s.capacity;
        space.used += s.used;
        space.available += s.available;
    }
    space
}
