//! Objects that are to be copied from here, and whose data the device does not give back.
//!
//! While the PG serves, another member that has the object replaces it here, and then the copy is made. Before it serves,
//! another whole copy becomes the authority (`pg/peering.rs`). Where there is none,
//! what can be read is copied, and the rest is said to be lost: the new copy
//! cannot be read there either. So one bad block keeps neither its PG from serving nor other objects from being copied,
//! and what is read is what was written, or an error. A scrub with repair follows when all members are there, as one of
//! them may still have the block. A write of the whole block makes it good.

pub const BLOCK: u64 = 4096;

/// Reads of one block, one after the other, and transfers that end with it, before it counts as lost.
/// The primary's timeout lies between the transfers, so an error of some seconds loses nothing.
pub const READS: u32 = 4;
pub const TRANSFERS: u32 = 4;
/// Reads of another block of an object that has a lost one: no more transfers end for that.
pub const READS_OF_MORE: u32 = 16;

/// The last block of an object with which transfers have ended, and how many.
#[derive(Debug, Clone, Copy, Default)]
pub struct Found {
    pub offset: u64,
    pub transfers: u32,
    /// Other members have been asked for the object.
    pub asked: bool,
    pub has_lost: bool,
    /// Its repair has ended, so an xattr that still cannot be decoded is copied as it is.
    pub is_copied_as_is: bool,
}
