//! Groups of images, and the snapshots that all images of a group get at one moment.

use crate::Text;
use types::{Decode, Encode, PoolId, SnapId};

/// The pool of [`Group::default`] and [`Image::default`], which stand for none.
const NO_POOL: PoolId = PoolId(-1);

/// An image in the namespace of its group (`GroupImageSpec`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[versioned(1, 1, "GroupImageSpec")]
pub struct Image<T> {
    pub id: T,
    pub pool: PoolId,
}

/// An entry of a group's list of images (`GroupImageStatus`).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[versioned(1, 1, "GroupImageStatus")]
pub struct Member<T> {
    pub image: Image<T>,
    /// One of [`member_state`].
    pub state: u8,
}

pub mod member_state {
    /// The image's header names the group too.
    pub const ATTACHED: u8 = 0;
    /// The image is being added or removed.
    pub const INCOMPLETE: u8 = 1;
}

/// A group, as the header of one of its images names it (`GroupSpec`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[versioned(1, 1, "GroupSpec")]
pub struct Group<T> {
    pub pool: PoolId,
    pub id: T,
}

/// A snapshot of a group (`GroupSnapshot`). `I` is [`ImageSnapshot`], or a wrapper of it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[versioned(1, 1, "GroupSnapshot")]
pub struct Snapshot<T, I = ImageSnapshot<T>> {
    pub id: T,
    pub name: T,
    /// One of [`snapshot_state`].
    pub state: u8,
    pub images: Vec<I>,
}

pub mod snapshot_state {
    /// Some images may lack their part.
    pub const INCOMPLETE: u8 = 0;
    pub const COMPLETE: u8 = 1;
}

/// One image's part of a group's snapshot (`ImageSnapshotSpec`).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[versioned(1, 1, "ImageSnapshotSpec")]
pub struct ImageSnapshot<T> {
    pub pool: PoolId,
    pub image: T,
    pub id: SnapId,
}

impl<T> Image<T> {
    pub fn exists(&self) -> bool {
        self.pool != NO_POOL
    }
}

impl<T> Group<T> {
    /// An image outside any group has one of no pool.
    pub fn exists(&self) -> bool {
        self.pool != NO_POOL
    }
}

impl<T: Text> Default for Image<T> {
    fn default() -> Self {
        Self { id: T::default(), pool: NO_POOL }
    }
}

impl<T: Text> Default for Group<T> {
    fn default() -> Self {
        Self { pool: NO_POOL, id: T::default() }
    }
}
