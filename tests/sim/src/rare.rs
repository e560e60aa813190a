//! Rare states that a campaign has to reach. A check proves nothing about a state in which no world ever is.

use std::collections::{BTreeMap, BTreeSet};

/// A campaign of this many ordinary seeds fails if it misses a state.
pub const CAMPAIGN_SEEDS_MIN: u64 = 2000;

/// A state that only some worlds reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rare {
    /// The monitor has shown a PG in this state.
    PgState(&'static str),
    /// A daemon's log or the cluster log has a line with this text.
    Logged(&'static str),
    /// The monitor has accepted this replication scheme.
    Scheme(&'static str),
    /// The [`types::bound::Bound`] of this name has had an effect.
    Bound(&'static str),
    ServedByMajority,
    /// Drives have failed for a while, and the cluster has come back by itself.
    DrivesRecovered,
    /// A request has failed because more drives have than its pool tolerates.
    ToleranceExceeded,
    /// A store had compressed data when the faults of its drive ended.
    CompressedOnFailingDrives,
    DamagedOsdDrained,
    UnfoundGivenUp,
    /// An OSD was moved to a new drive by `kermes store`.
    Rescued,
    ResentAcrossMerge,
}

const PG_STATES: [&str; 7] =
    ["down", "peered", "recovering", "backfilling", "remapped", "inconsistent", "toofull"];

const LOGGED: [&str; 14] = [
    " is stuck: ",
    " is set aside",
    "because PGs need it",
    "reloads its PGs",
    "the other one is intact",
    "loses its disk",
    "loses its store",
    "PGs are sealed",
    "is replaced by the copy of",
    "no free space for a copy",
    " has repaired ",
    "hangs in a repair",
    "has admitted a newcomer",
    "is destroyed, and wakes up",
];

fn all() -> impl Iterator<Item = Rare> {
    let schemes = maps::replication::Scheme::ALL.map(|scheme| Rare::Scheme(scheme.name()));
    let observed = PG_STATES.map(Rare::PgState).into_iter().chain(LOGGED.map(Rare::Logged));
    observed.chain(schemes).chain([
        Rare::ServedByMajority,
        Rare::DrivesRecovered,
        Rare::ToleranceExceeded,
        Rare::CompressedOnFailingDrives,
        Rare::DamagedOsdDrained,
        Rare::UnfoundGivenUp,
        Rare::Rescued,
        Rare::ResentAcrossMerge,
    ])
}

/// The states that one world has reached.
#[derive(Debug, Default, Clone)]
pub struct Coverage(BTreeSet<Rare>);

impl Coverage {
    pub fn note(&mut self, state: Rare) {
        self.0.insert(state);
    }

    pub fn note_line(&mut self, line: &str) {
        self.0.extend(LOGGED.into_iter().filter(|text| line.contains(text)).map(Rare::Logged));
    }

    pub fn note_pg_states(&mut self, states: &str) {
        self.0.extend(PG_STATES.into_iter().filter(|s| states.contains(s)).map(Rare::PgState));
    }

    pub fn merge(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }
}

/// The number of worlds that have reached each state.
#[derive(Debug)]
pub struct Campaign {
    worlds: u64,
    counts: BTreeMap<Rare, u64>,
}

impl Default for Campaign {
    fn default() -> Self {
        Self { worlds: 0, counts: all().map(|state| (state, 0)).collect() }
    }
}

impl Campaign {
    /// Also demands that the bounds in the source are reached.
    pub fn demand_bounds(&mut self) -> std::io::Result<()> {
        let bounds = crate::bounds::demanded()?.into_iter();
        self.counts.extend(bounds.map(|name| (Rare::Bound(name.leak()), 0)));
        Ok(())
    }

    pub fn add(&mut self, world: &Coverage) {
        self.worlds += 1;
        world.0.iter().for_each(|state| *self.counts.entry(*state).or_default() += 1);
    }

    pub fn counts(&self) -> &BTreeMap<Rare, u64> {
        &self.counts
    }

    /// The states that no world has reached, if the campaign is so large that each must occur.
    pub fn missed(&self) -> Vec<Rare> {
        let is_large = self.worlds >= CAMPAIGN_SEEDS_MIN;
        self.counts.iter().filter(|(_, n)| is_large && **n == 0).map(|(state, _)| *state).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_campaign_fails_for_a_state_that_it_misses() {
        let mut campaign = Campaign::default();
        campaign.add(&Coverage(all().filter(|state| *state != Rare::ServedByMajority).collect()));
        assert_eq!(campaign.missed(), []);
        (1..CAMPAIGN_SEEDS_MIN).for_each(|_| campaign.add(&Coverage::default()));
        assert_eq!(campaign.missed(), [Rare::ServedByMajority]);
        campaign.demand_bounds().unwrap();
        assert!(campaign.missed().contains(&Rare::Bound("osd.past_intervals")));
    }
}
