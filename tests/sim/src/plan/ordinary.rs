//! The plan of an ordinary world, in which features combine freely. Each is drawn independently of the others, and
//! a combination is left out only if no cluster could survive it.

use super::{Episode, Fault, Plan, Program, encode, plan_of};
use crate::chance::Chance;
use osd::pg::executed::WINDOW;
use std::time::Duration;
use types::bound::Shrunk;

/// The faults that delay one connection or core, and their relative frequencies.
const DELAYS: [(Fault, usize); 4] = [
    (Fault::ClientStalls, 4),
    (Fault::DaemonLinkStalls, 2),
    (Fault::PrimaryReturns, 3),
    (Fault::CoreStalls, 3),
];

impl Plan {
    pub fn ordinary(seed: u64) -> Self {
        let chance = &mut Chance::new(seed ^ 0x0073_7461_7973);
        let mut plan = plan_of(seed);
        // Writes to full devices wait for the removals of the last look.
        let has_space = !plan.habits.full;
        plan.keeps_faults = chance.once_in(3) && has_space;
        plan.iops_limit = (chance.once_in(4) && has_space).then(|| chance.within(10..60));
        plan.habits.refusals = chance.once_in(3);
        plan.shrinks_bounds = !chance.once_in(8);
        plan.programs = Program::draw(seed, plan.shrinks_bounds);
        plan.has_cephs_clients = !chance.once_in(3);
        plan.tally_depths = [4, 48].into_iter().filter(|_| !chance.once_in(3)).collect();
        plan.has_editor = chance.once_in(2) && has_space;
        plan.has_many_snapshots = chance.once_in(2);
        if chance.once_in(2) {
            plan.add_cores(chance);
        }
        if chance.once_in(5) {
            return plan.with_failing_drives(chance).with_drawn_compression(chance);
        }
        if chance.once_in(4) {
            encode(&mut plan, seed);
        }
        for (fault, times) in DELAYS {
            if chance.once_in(2) && (fault != Fault::CoreStalls || plan.cores_max > 1) {
                plan.faults.extend(std::iter::repeat_n(fault, times));
            }
        }
        plan.habits.forgets = chance.once_in(4) && plan.shrinks_bounds;
        plan.has_editor &= !plan.habits.forgets;
        plan.to_cores = chance.once_in(2);
        plan.episodes = Episode::draw(&plan, chance);
        plan.programs.extend(Program::draw_races(&plan, chance));
        plan.programs.extend(Program::draw_backups(seed, &plan));
        // A quorum whose log restarts every few entries has no leader at many ticks.
        plan.streams_commands = chance.once_in(8) && (plan.mons == 1 || !plan.shrinks_bounds);
        plan.with_drawn_compression(chance)
    }

    /// The workload could not fill devices that compress its data.
    pub(super) fn with_drawn_compression(mut self, chance: &mut Chance) -> Self {
        if chance.once_in(2) && !self.habits.full {
            self.options.push(("bluestore_compression_mode", "aggressive"));
            self.options.push(("bluestore_compression_algorithm", *chance.pick(&["lz4", "zstd"])));
        }
        self
    }

    /// Shrinks the bounds if the plan says so. PGs remember fewer requests only if the clients expect that.
    pub(crate) fn shrink_bounds(&self, seed: u64) -> Option<Shrunk> {
        let mut chance = self.shrinks_bounds.then(|| Chance::new(seed ^ 0x626f_756e_6473))?;
        let mut draws = std::iter::repeat_with(|| Shrunk::by(chance.word()));
        draws.find(|_| (WINDOW.get() < WINDOW.value) == self.habits.forgets)
    }

    fn add_cores(&mut self, chance: &mut Chance) {
        self.core_lag = Duration::from_micros(*chance.pick(&[200, 5_000, 50_000]));
        self.shards = 2;
        if self.habits.full {
            // The smallest device for two shards. A zoned one would be too large to fill up.
            (self.disk_bytes, self.zoned_one_in) = (49 << 20, u64::MAX);
        } else if chance.once_in(3) {
            self.shards = 4;
            self.zones.active_max *= 2;
            self.zone_count *= 2;
        }
        self.cores_max = self.shards;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rare::CAMPAIGN_SEEDS_MIN;
    use std::collections::BTreeSet;

    #[test]
    fn a_campaign_has_every_combination_of_three_features() {
        let features = |plan: Plan| {
            [
                plan.cores_max > 1,
                plan.erasure.is_some(),
                plan.keeps_faults,
                plan.iops_limit.is_some(),
                plan.habits.refusals,
                plan.has_editor && plan.has_many_snapshots,
                plan.cache_bytes < 1 << 20,
                plan.splits,
                plan.has_cephs_clients,
                plan.faults.contains(&Fault::Rot),
            ]
        };
        let worlds = (0..CAMPAIGN_SEEDS_MIN).map(Plan::ordinary).map(features);
        let worlds = BTreeSet::from_iter(worlds);
        for a in 0..features(plan_of(0)).len() {
            for (b, c) in (0..a).flat_map(|b| (0..b).map(move |c| (b, c))) {
                let drawn = BTreeSet::from_iter(worlds.iter().map(|has| [has[a], has[b], has[c]]));
                assert_eq!(drawn.len(), 8, "features {a}, {b} and {c}");
            }
        }
    }
}
