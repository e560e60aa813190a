//! The entries of `rbd_trash`.

use crate::Text;
use types::enc::{self, versioned};
use types::{Decode, Encode, Reader, UTime};

/// The key that marks an image as served by gateways, which keeps it out of the trash. Ceph does
/// not have it.
pub fn served_key(id: &[u8]) -> Vec<u8> {
    [b"served_", id].concat()
}

/// An image in the trash (`TrashImageSpec`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removed<T> {
    pub source: Source,
    pub name: T,
    pub at: UTime,
    /// Until then it is kept.
    pub until: UTime,
    /// What a client is doing with it.
    pub state: u8,
}

/// Who moved an image to the trash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    User,
    Mirroring,
    Migration,
    /// A client that was removing it.
    Removing,
    UserParent,
    Other(u8),
}

impl Source {
    fn from_u8(value: u8) -> Self {
        match value {
            0 => Self::User,
            1 => Self::Mirroring,
            2 => Self::Migration,
            3 => Self::Removing,
            4 => Self::UserParent,
            other => Self::Other(other),
        }
    }
    fn to_u8(self) -> u8 {
        match self {
            Self::User => 0,
            Self::Mirroring => 1,
            Self::Migration => 2,
            Self::Removing => 3,
            Self::UserParent => 4,
            Self::Other(other) => other,
        }
    }
}

pub mod trash_state {
    pub const NORMAL: u8 = 0;
    pub const MOVING: u8 = 1;
    pub const REMOVING: u8 = 2;
    pub const RESTORING: u8 = 3;
}

impl<T: Text> Encode for Removed<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 2, 1, |out| {
            self.source.to_u8().encode(out);
            self.name.encode(out);
            self.at.encode(out);
            self.until.encode(out);
            self.state.encode(out);
        });
    }
}
impl<T: Text> Decode for Removed<T> {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (version, mut r) = r.versioned("TrashImageSpec", 2)?;
        let (source, name, at, until) = (r.u8()?, r.get()?, r.get()?, r.get()?);
        let state = if version < 2 { trash_state::NORMAL } else { r.u8()? };
        Ok(Self { source: Source::from_u8(source), name, at, until, state })
    }
}
