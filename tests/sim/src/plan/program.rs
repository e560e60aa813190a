//! The client programs that a plan can include. `programs/` has their code.

use super::Plan;
use crate::chance::Chance;

/// A program, named after the guarantee that it checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Fencing,
    Notifications,
    Snapshots,
    Listings,
    Versions,
    ImageLock,
    Independence,
    PoolMoves,
    Copies,
    Comparisons,
    ImageOperations,
    Backups,
}

impl Program {
    /// Those that need nothing of a world but free space.
    pub const GENERAL: [Self; 7] = [
        Self::Fencing,
        Self::Notifications,
        Self::Snapshots,
        Self::Listings,
        Self::Versions,
        Self::ImageLock,
        Self::Independence,
    ];

    /// Returns the general programs of a seed's world.
    pub fn draw(seed: u64, shrinks_bounds: bool) -> Vec<Self> {
        let mut chance = Chance::new(seed ^ 0x7072_6f67_7261_6d73);
        let is_drawn = |program: &Self| match program {
            // Its waiting requests would exceed the shrunk budgets of a client or a connection.
            Self::Independence => !shrinks_bounds,
            _ => chance.once_in(4),
        };
        Self::GENERAL.into_iter().filter(is_drawn).collect()
    }

    /// Returns the other programs, each of which provokes a race that needs a certain kind of world.
    pub(super) fn draw_races(plan: &Plan, chance: &mut Chance) -> Vec<Self> {
        let habits = plan.habits;
        let needs_three_replicas = plan.loses_disk() || habits.read_errors;
        let has_errors = habits.read_errors || habits.refusals || habits.forgets;
        let drawn = [
            (Self::PoolMoves, chance.once_in(4) && plan.osds >= 4 && !needs_three_replicas),
            (Self::Copies, chance.once_in(8) && plan.shrinks_bounds),
            (Self::Comparisons, chance.once_in(16) || habits.full),
            // It makes hundreds of requests one after the other, and has to know the cause of each error.
            (Self::ImageOperations, chance.once_in(3) && plan.iops_limit.is_none() && !has_errors),
        ];
        drawn.into_iter().filter(|(_, is_drawn)| *is_drawn).map(|(program, _)| program).collect()
    }
}
