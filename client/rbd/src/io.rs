//! An image as a block device: bytes at offsets. Start with [`Disk::open`] or [`with_disk`].

pub use crate::disk::OpenDisk as Disk;
pub use crate::disk::delegation::{Borrowed, Loan};
pub use crate::disk::fence::Permit;
pub use crate::disk::read::PART_BYTES;
pub use crate::error::{CompareError, IoError};
pub use crate::operations::with_disk;
