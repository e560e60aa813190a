//! What a snapshot is for, and what the class reports of one.

use crate::Text;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{self, versioned};
use types::{Decode, Encode, Reader, SnapId, UTime};

/// Who made a snapshot, and sees it (`SnapshotNamespace`).
#[derive(Debug, Clone, PartialEq)]
pub enum Space<T> {
    User,
    /// One of a snapshot of several images at once.
    Group {
        pool: i64,
        group: T,
        snapshot: T,
    },
    /// Removed by its user, and kept for its clones.
    Trash {
        name: T,
        kind: u32,
    },
    Mirror(Mirrored<T>),
    /// A kind of a newer release, without its details.
    Other(u32),
}

/// A snapshot that carries an image to other clusters, or that came from one.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub struct Mirrored<T> {
    pub state: u8,
    pub complete: bool,
    pub peers: BTreeSet<T>,
    pub primary: T,
    pub primary_snapshot: SnapId,
    pub copied_objects: u64,
    pub snapshots: BTreeMap<u64, u64>,
}

impl<T: Text> Space<T> {
    const USER: u32 = 0;
    const GROUP: u32 = 1;
    const TRASH: u32 = 2;
    const MIRROR: u32 = 3;

    pub fn kind(&self) -> u32 {
        match self {
            Self::User => Self::USER,
            Self::Group { .. } => Self::GROUP,
            Self::Trash { .. } => Self::TRASH,
            Self::Mirror(_) => Self::MIRROR,
            Self::Other(kind) => *kind,
        }
    }
    pub fn is_trash(&self) -> bool {
        self.kind() == Self::TRASH
    }
    /// Whether two snapshots of one name would be in each other's way.
    pub fn is_same(&self, other: &Self) -> bool {
        self == other || self.is_trash() && other.is_trash()
    }
}

impl<T: Text> Encode for Space<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.kind().encode(out);
            match self {
                Self::User | Self::Other(_) => {}
                Self::Group { pool, group, snapshot } => {
                    pool.encode(out);
                    group.encode(out);
                    snapshot.encode(out);
                }
                Self::Trash { name, kind } => {
                    name.encode(out);
                    kind.encode(out);
                }
                Self::Mirror(mirrored) => mirrored.encode(out),
            }
        });
    }
}
impl<T: Text> Decode for Space<T> {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("SnapshotNamespace", 1)?;
        Ok(match r.u32()? {
            Self::USER => Self::User,
            Self::GROUP => Self::Group { pool: r.i64()?, group: r.get()?, snapshot: r.get()? },
            Self::TRASH => Self::Trash { name: r.get()?, kind: r.u32()? },
            Self::MIRROR => Self::Mirror(r.get()?),
            kind => Self::Other(kind),
        })
    }
}

/// `SnapshotInfo`, the output of `snapshot_get`.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[versioned(1, 1, "SnapshotInfo")]
pub struct Info<T> {
    pub id: SnapId,
    pub space: Space<T>,
    pub name: T,
    /// The size of the image when it was taken, in bytes.
    pub size: u64,
    pub taken: UTime,
    /// How many clones are attached to it.
    pub child_count: u32,
}
