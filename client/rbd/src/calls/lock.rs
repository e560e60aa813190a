//! The lock on an image's header, by the class `lock`.

pub use objecter::class::lock::*;

/// The lock's name.
pub const NAME: &str = "rbd_lock";
