//! What must hold in every world.

mod chunks;
pub(crate) mod monitors;
mod placement;
pub mod stores;
