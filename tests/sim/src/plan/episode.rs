//! The episodes that a plan can include. `scenario/episodes.rs` has their code.

use super::{Fault, Plan};
use crate::chance::Chance;

/// A series of faults whose order and timing independent draws would hardly ever produce. It occurs once in its world.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Episode {
    /// A monitor crashes several times, each time just after it has admitted a new client.
    MonRestarts,
    /// Leaders pause or lose links, while the monitors' disks are slow.
    Elections,
    /// One OSD crashes several times, with a few writes in between.
    OsdRestarts,
    /// Clients lose a connection just after they have sent requests, and pause until their timers are due.
    ClientPauses,
    /// An OSD hangs, is destroyed, and wakes up.
    DestroyedOsdWakes,
    /// An OSD is purged in the epoch that marks it down, and an outdated replica returns before the current one.
    Purge,
    /// Many blocks rot on one disk, which hangs when their repairs write to it.
    StalledRepairs,
}

impl Episode {
    /// Returns the episodes of a world that has the rest of its plan.
    pub(super) fn draw(plan: &Plan, chance: &mut Chance) -> Vec<Self> {
        let loses_disk = plan.faults.contains(&Fault::DiskDies);
        let rots = plan.faults.contains(&Fault::Rot);
        let is_replicated = plan.erasure.is_none();
        let drawn = [
            (Self::MonRestarts, chance.once_in(8)),
            (Self::Elections, chance.once_in(8) && plan.mons > 1),
            // Only stores that fill up get old enough to reuse their segments.
            (Self::OsdRestarts, chance.once_in(2) && plan.habits.full),
            (Self::ClientPauses, chance.once_in(8)),
            (Self::DestroyedOsdWakes, chance.once_in(5) && loses_disk),
            (Self::Purge, chance.once_in(5) && loses_disk && is_replicated && !plan.habits.full),
            (Self::StalledRepairs, chance.once_in(3) && rots && !plan.habits.full),
        ];
        drawn.into_iter().filter(|(_, is_drawn)| *is_drawn).map(|(episode, _)| episode).collect()
    }
}
