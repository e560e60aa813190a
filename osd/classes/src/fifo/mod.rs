//! `fifo`: an unbounded log in a series of objects, which the gateway uses for its data changes log.
//!
//! The entries are in [`part`] objects. One [`meta`] object says which parts exist.

mod meta;
mod part;

use crate::{Call, Class, changes, reads};
use types::{Decode, Encode};

pub const CLASS: Class = Class {
    name: "fifo",
    methods: &[
        changes("create_meta", meta::create),
        reads("get_meta", meta::get),
        changes("update_meta", meta::update),
        changes("init_part", part::init),
        changes("push_part", part::push),
        changes("trim_part", part::trim),
        reads("part_list", part::list),
        reads("get_part_info", part::info),
    ],
};

/// `data_params`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Sizes {
    part_bytes_max: u64,
    entry_bytes_max: u64,
    /// A part that has grown beyond this takes no further entry.
    full_bytes: u64,
}

/// A number that other calls are unlikely to get. It need not be secret.
fn random(object: &mut Call<'_>) -> u64 {
    let digest = ring::digest::digest(&ring::digest::SHA256, object.unique_tag().as_bytes());
    digest.as_ref()[..8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
