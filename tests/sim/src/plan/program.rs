//! The client programs that a plan can include. `programs/` has their code.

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
}

impl Program {
    pub const ALL: [Self; 7] = [
        Self::Fencing,
        Self::Notifications,
        Self::Snapshots,
        Self::Listings,
        Self::Versions,
        Self::ImageLock,
        Self::Independence,
    ];

    /// Returns the programs of a seed's world.
    pub fn draw(seed: u64, shrinks_bounds: bool) -> Vec<Self> {
        let mut chance = Chance::new(seed ^ 0x7072_6f67_7261_6d73);
        let is_drawn = |program: &Self| match program {
            // Its waiting requests would exceed the shrunk budgets of a client or a connection.
            Self::Independence => !shrinks_bounds,
            _ => chance.once_in(4),
        };
        Self::ALL.into_iter().filter(is_drawn).collect()
    }
}
