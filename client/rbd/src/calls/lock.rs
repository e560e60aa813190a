//! The lock on an image's header, by the class `lock`.

pub use objecter::class::lock::*;

/// The name of the lock on a header or an object map, for the exclusive lock and for users' locks.
pub const NAME: &str = "rbd_lock";
