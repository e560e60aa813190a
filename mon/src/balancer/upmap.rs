//! One step of the balancer: a pure function from a map to changes of its upmaps. docs/balancing.md
//!
//! A step has four stages:
//!
//! 1. `space` moves replicas until each OSD has the number that its weight asks for.
//! 2. `fullest` moves replicas off the OSD that has the most bytes for its weight.
//! 3. `exchanges` trades replicas between OSDs until the cores of each have equal numbers.
//! 4. `primaries` reorders PGs until all cores lead equal numbers.
//!
//! No stage makes an OSD as full as the fullest (`fills`), so none undoes the second. Every other change lowers the sum of
//! squares of its stage and keeps those of earlier ones. So the steps come to an end.
//!
//! The rules of pools may overlap. A move that depends on the sums over all pools therefore spares
//! the fullest OSD of every pool: relieving that would change the sums, and call the move back.

mod exchanges;
mod fills;
mod fullest;
mod headroom;
mod loads;
mod pool;
mod primaries;
mod space;

use crate::osd_service::cores::Cores;
use crate::osd_service::placements::Placements;
use crate::osd_service::swap::{Exceptions, Swaps};
pub use headroom::Usage;
use maps::OsdMap;
use pool::Pool;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::{PgId, PoolId};

/// A change that moves no data only makes its PG peer, so this many count as one move.
const PEERINGS_PER_MOVE: usize = 25;
/// The time to examine one replica, OSD or core.
const PER_ITEM: Duration = Duration::from_nanos(50);

/// PG -> its exceptions from now on.
pub type Changes = BTreeMap<PgId, Exceptions>;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Limits {
    /// PGs whose data moves.
    pub moves: usize,
    /// PGs that an OSD may be away from its share, exclusively, and that cores may be apart, inclusively. At least 1.
    pub deviation: f64,
}

/// The inputs of a step.
pub struct Step {
    pub map: Rc<OsdMap>,
    /// Those of `map`. The step is charged to their budget.
    pub placements: Placements,
    pub swaps: Swaps,
    pub cores: Cores,
    pub usage: Usage,
    pub pools: Vec<PoolId>,
    /// The pools without objects.
    pub empty: BTreeSet<PoolId>,
    pub limits: Limits,
}

impl Step {
    /// Returns the changes that even the pools out, and those that remove items without effect.
    pub async fn plan(self) -> Changes {
        let mut pools = Vec::new();
        for id in &self.pools {
            pools.push(Pool::survey(&self, *id).await);
        }
        let Limits { moves, .. } = self.limits;
        let mut left = Allowance { moves, peerings: moves.saturating_mul(PEERINGS_PER_MOVE) };
        let mut fills = fills::Fills::survey(&self, &pools).await;
        space::even_out(&self, &mut pools, &mut fills, &mut left).await;
        fullest::relieve(&self, &mut pools, &mut fills, &mut left).await;
        exchanges::even_out(&self, &mut pools, &mut fills, &mut left).await;
        primaries::even_out(&self, &mut pools, &mut left.peerings).await;
        pools.iter().flat_map(|pool| pool.changes(&self)).collect()
    }

    async fn examine(&self, items: usize) {
        self.placements.budget().step(PER_ITEM * items as u32).await;
    }
}

/// The changes that a step may still make.
struct Allowance {
    moves: usize,
    peerings: usize,
}

impl Allowance {
    /// Returns the count against which the moves of this pool are charged.
    fn of(&mut self, pool: &Pool) -> &mut usize {
        if pool.is_empty { &mut self.peerings } else { &mut self.moves }
    }
}

#[cfg(test)]
mod tests;
