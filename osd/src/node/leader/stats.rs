//! Statistics for the monitor: each core counts its own, and core 0 sends them.

use crate::core_stats::{self, CoreStats};
use crate::node::{Fx, OsdHop, OsdNode};
use crate::observe::Average;
use maps::fullness::FullRatios;
use messenger::messages::TypedMessage;
use messenger::messages::image_stats::ImageStats;
use messenger::messages::internal::{OsdStats, PgStat, Space};
use messenger::messages::op_totals::OpsDone;
use std::time::Duration;
use types::node::{CoreId, Effect};
use types::time::Now;
use types::{Epoch, Instant};

const STATS_EVERY: Duration = Duration::from_secs(5);
const STATS_ALL_EVERY: Duration = Duration::from_secs(60);

impl OsdNode {
    pub(crate) fn own_space(&self) -> Space {
        let mut space = Space::default();
        for shard in self.shards.iter().filter(|s| s.is_mounted()) {
            let s = shard.store().usage();
            space.total += s.capacity;
            space.used += s.used;
            space.available += s.available;
        }
        space
    }

    /// This core's, with what became durable since it was asked last.
    fn own_stats(&mut self, now: Now) -> CoreStats {
        let mut commits = Average::default();
        let mut slow = self.slow_parked(now.mono);
        let mut done = OpsDone::default();
        for shard in &mut self.shards {
            commits.merge(&shard.commits());
            done = done.plus(shard.done());
            slow.merge(shard.slow_ops(now.mono));
        }
        let before = std::mem::replace(&mut self.commits_before, commits);
        let commits = core_stats::since(commits, before);
        let usages =
            self.shards.iter().filter(|s| s.is_mounted()).map(|s| s.store().device_usage());
        let fullest_ppm = usages.map(core_stats::fullness_ppm).max().unwrap_or(0);
        CoreStats { space: self.own_space(), fullest_ppm, slow, commits, done }
    }

    /// Of all cores, as they said last.
    pub(super) fn all_stats(&self) -> CoreStats {
        let mut sum = CoreStats::default();
        for core in self.leader.iter().flat_map(|l| l.core_stats.values()) {
            sum.merge(core);
        }
        sum
    }

    /// The state that the monitor gives to this OSD for what its cores have reported.
    fn fullness(&self) -> u32 {
        let Space { total, available, .. } = self.all_stats().judged_space(&self.ratios());
        self.ratios().state(total, available)
    }

    fn ratios(&self) -> FullRatios {
        self.view.as_ref().map_or_else(FullRatios::default, |view| FullRatios::of(&view.map))
    }

    pub(super) fn send_stats(&mut self, now: Now, fx: &mut Fx) {
        self.stats_at = now.mono + STATS_EVERY;
        if !self.booted() {
            return;
        }
        let all = now.mono >= self.stats_full_at;
        if all {
            self.stats_full_at = now.mono + STATS_ALL_EVERY;
        }
        let mut pgs = Vec::new();
        self.each_shard(now, fx, |shard, _, view, out| {
            shard.pg_stats(now, view, all, &mut pgs, out)
        });
        let (core, images) = (self.own_stats(now), self.image_stats(now, all, fx));
        if let Some(leader) = &mut self.leader {
            leader.core_stats.insert(self.config.core, core);
            self.send_core_stats(now, pgs, images, fx);
        } else {
            fx.push(Effect::Hop {
                to: CoreId(0),
                msg: OsdHop::Stats { pgs, core, images: images.map(Box::new) },
            });
        }
    }

    /// `None` if there is nothing to say, or if too little time has passed for rates.
    fn image_stats(&mut self, now: Now, all: bool, fx: &mut Fx) -> Option<ImageStats> {
        if all {
            self.each_shard(now, fx, |shard, _, view, _| {
                shard.shared.images.report_all_directories(view)
            });
        }
        let span = now.mono.since(self.images_told_at);
        if span < STATS_EVERY / 5 {
            return None;
        }
        self.images_told_at = now.mono;
        let mut stats = ImageStats { core: self.config.core.0, span, ..ImageStats::default() };
        self.each_shard(now, fx, |shard, _, view, out| shard.image_stats(view, &mut stats, out));
        (!stats.used.is_empty() || !stats.directories.is_empty()).then_some(stats)
    }

    pub(crate) fn on_core_stats(
        &mut self,
        now: Now,
        from: CoreId,
        pgs: Vec<PgStat>,
        core: CoreStats,
        images: Option<ImageStats>,
        fx: &mut Fx,
    ) {
        let fullness = self.fullness();
        if let Some(leader) = &mut self.leader {
            leader.core_stats.insert(from, core);
        }
        if !pgs.is_empty() || images.is_some() || self.fullness() != fullness {
            self.send_core_stats(now, pgs, images, fx);
        }
    }

    fn send_core_stats(
        &mut self,
        now: Now,
        pgs: Vec<PgStat>,
        images: Option<ImageStats>,
        fx: &mut Fx,
    ) {
        let up_from =
            self.view.as_ref().and_then(|v| v.map.info_of(self.me)).map_or(Epoch(0), |i| i.up_from);
        let all = self.all_stats();
        let space = all.judged_space(&self.ratios());
        let Some(leader) = &mut self.leader else { return };
        leader.stats_sequence += 1;
        let stats = OsdStats {
            osd: self.me,
            epoch: self.history.epoch(),
            up_from,
            sequence: leader.stats_sequence,
            space,
            // What is applied is durable, as with BlueStore.
            commit_latency_us: all.commit_latency_us(),
            apply_latency_us: all.commit_latency_us(),
            pgs,
            slow: all.slow,
            done: all.done,
            images,
        };
        if !self.send_mon(now, stats.into_message(0), fx) {
            self.stats_full_at = Instant::ZERO;
        }
    }
}
