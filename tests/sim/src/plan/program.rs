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
    Mirroring,
    Schedules,
    Migrations,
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
        let drawn = [
            (Self::PoolMoves, chance.once_in(4) && plan.osds >= 4 && !needs_three_replicas),
            (Self::Copies, chance.once_in(8) && plan.shrinks_bounds),
            (Self::Comparisons, chance.once_in(16) || habits.full),
            (Self::ImageOperations, chance.once_in(3) && suits_images(plan)),
        ];
        drawn.into_iter().filter(|(_, is_drawn)| *is_drawn).map(|(program, _)| program).collect()
    }

    /// Returns the programs that take snapshots of images with the exclusive lock.
    pub(super) fn draw_backups(seed: u64, plan: &Plan) -> Vec<Self> {
        let mut chance = Chance::new(seed ^ 0x0062_6163_6b75_7073);
        // Under a new global ID, a client would blocklist itself for the lock that an interrupted write has left.
        let suits = suits_images(plan) && !plan.habits.full && plan.short_ticket_ttl().is_none();
        [Self::Backups, Self::Mirroring, Self::Schedules, Self::Migrations]
            .into_iter()
            .filter(|_| chance.once_in(2) && suits)
            .collect()
    }
}

/// Programs that interrupt images make hundreds of requests one after the other, and have to know the cause of each error.
fn suits_images(plan: &Plan) -> bool {
    let habits = plan.habits;
    plan.iops_limit.is_none() && !(habits.refusals || habits.forgets)
}
