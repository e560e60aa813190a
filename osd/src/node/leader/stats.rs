//! Core 0 adds up the statistics of all cores, and sends them to the monitor.

use super::Leader;
use crate::core_stats::CoreStats;
use crate::node::{Core, Fx};
use maps::fullness::FullRatios;
use messenger::messages::TypedMessage;
use messenger::messages::image_stats::ImageStats;
use messenger::messages::internal::{OsdStats, PgStat, Space};
use types::node::CoreId;
use types::time::Now;

impl Leader {
    /// Of all cores, as they said last.
    pub fn all_stats(&self) -> CoreStats {
        let mut sum = CoreStats::default();
        for stats in self.core_stats.values() {
            sum.merge(stats);
        }
        sum
    }

    /// The state that the monitor gives to this OSD for what its cores have reported.
    fn fullness(&self, core: &Core) -> u32 {
        let Space { total, available, .. } =
            self.all_stats().judged_space(&ratios(core.view.as_ref()));
        ratios(core.view.as_ref()).state(total, available)
    }

    /// Takes a core's statistics, and passes them on. Returns false if they could not be sent.
    pub fn on_core_stats(
        &mut self,
        core: &mut Core,
        now: Now,
        from: CoreId,
        (pgs, stats, images): (Vec<PgStat>, CoreStats, Option<ImageStats>),
        fx: &mut Fx,
    ) -> bool {
        let fullness = self.fullness(core);
        self.core_stats.insert(from, stats);
        let is_news = from == CoreId(0)
            || !pgs.is_empty()
            || images.is_some()
            || self.fullness(core) != fullness;
        !is_news || self.send_core_stats(core, now, pgs, images, fx)
    }

    fn send_core_stats(
        &mut self,
        core: &mut Core,
        now: Now,
        pgs: Vec<PgStat>,
        images: Option<ImageStats>,
        fx: &mut Fx,
    ) -> bool {
        let up_from = core.up_from();
        let all = self.all_stats();
        let space = all.judged_space(&ratios(core.view.as_ref()));
        self.stats_sequence += 1;
        // A write that does not complete is in no average.
        let stuck_us = self.sickness.vitals.device_stuck_for().as_micros();
        let latency_us = all.commit_latency_us().max(u32::try_from(stuck_us).unwrap_or(u32::MAX));
        let stats = OsdStats {
            osd: core.me,
            epoch: core.history.epoch(),
            up_from,
            sequence: self.stats_sequence,
            space,
            // What is applied is durable, as with BlueStore.
            commit_latency_us: latency_us,
            apply_latency_us: latency_us,
            pgs,
            slow: all.slow,
            fallbacks: all.fallbacks,
            lost_metadata: all.lost_metadata,
            uncopied_bytes: all.uncopied_bytes,
            compressed: all.compressed,
            done: all.done,
            images,
        };
        self.send_mon(core, now, stats.into_message(0), fx)
    }
}

fn ratios(view: Option<&crate::map::View>) -> FullRatios {
    view.map_or_else(FullRatios::default, |view| FullRatios::of(&view.map))
}
