//! The records of RBD images that both a client and the object class `rbd` encode, in Ceph's layouts.
//!
//! A record is generic over the type of its names. The class uses `Bytes`, because it must store whatever a client
//! sends, and `kermes-rbd` uses `String`.

pub mod clones;
pub mod features;
pub mod groups;
pub mod migration;
pub mod object_map;
pub mod snapshots;
pub mod trash;

use types::{Decode, Encode};

/// A name or an ID in a record. The default is the empty one.
pub trait Text: Encode + Decode + Default + Ord {}
impl<T: Encode + Decode + Default + Ord> Text for T {}
