//! What must hold in every world.

mod chunks;
pub mod linear;
pub(crate) mod monitors;
mod placement;
pub mod stores;
