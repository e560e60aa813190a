//! What must hold in every world.

pub mod linear;
pub(crate) mod monitors;
pub mod stores;
