//! What the active tenants of a core ask for, and which window follows from that.
//!
//! A tenant's *depth* is the mean number of its requests on this core, whether they are in flight or wait for the window.

use super::window::OPEN;

/// A tenant is deep with a greater depth than this. By default it may always have this many requests in flight.
pub const SHALLOW: f64 = 8.0;
/// A tenant is light if another one is deep, and this many times as deep.
const LIGHT_RATIO: f64 = 4.0;
/// By default a tenant may also have this part of its depth in flight, which bounds the damage of a wrong measurement.
const PART_KEPT: f64 = 1.0 / 3.0;
/// This many requests may be in flight, because fewer share too few turns and journal records.
pub const BATCH: f64 = 32.0;
/// With weights, a deep tenant has at most this part of its depth in flight. One without a waiting request would lose its turn.
const PART_WITH_WEIGHTS: f64 = 2.0 / 3.0;
/// The part of the throughput that a window has to keep. An operator who sets weights has asked for protection.
const THROUGHPUT_KEPT: f64 = 0.95;
const THROUGHPUT_KEPT_WITH_WEIGHTS: f64 = 0.8;

/// One active tenant.
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    pub depth: f64,
    pub weight: u64,
}

/// The range in which the [ladder](super::ladder) looks for the window.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Bounds {
    pub least: f64,
    pub most: f64,
    pub throughput_kept: f64,
}

impl Bounds {
    /// `None` if no tenant needs protection from another.
    pub fn of(claims: impl Iterator<Item = Claim> + Clone) -> Option<Self> {
        let depths = || claims.clone().map(|claim| claim.depth);
        let first = claims.clone().next()?;
        if claims.clone().any(|claim| claim.weight != first.weight) {
            // The deep tenant with the least depth for its weight decides how much all others may have in flight.
            let deep = claims.clone().filter(|claim| claim.depth > SHALLOW);
            let level = deep.map(|claim| claim.depth / claim.weight as f64).fold(OPEN, f64::min);
            let usable = claims.map(|claim| claim.depth.min(level * claim.weight as f64));
            let most = if level == OPEN { OPEN } else { PART_WITH_WEIGHTS * usable.sum::<f64>() };
            return Some(Self {
                least: BATCH,
                most,
                throughput_kept: THROUGHPUT_KEPT_WITH_WEIGHTS,
            });
        }
        let deepest = depths().fold(0.0, f64::max);
        let has_light = deepest > SHALLOW && depths().any(|depth| depth * LIGHT_RATIO <= deepest);
        has_light.then(|| Self {
            least: BATCH.max(depths().map(|depth| depth.min(SHALLOW).max(depth * PART_KEPT)).sum()),
            most: OPEN,
            throughput_kept: THROUGHPUT_KEPT,
        })
    }
}
