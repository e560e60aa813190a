//! What must hold in every world.

mod chunks;
pub mod linear;
pub(crate) mod monitors;
pub mod stores;
