//! A copy that may lack something stores a [`Doubt`], and reports it until it adopts an
//! authoritative log. `authority.rs` draws the conclusions.

use super::MetaChange;
use bytes::Bytes;
pub use messenger::messages::peer::{Doubt, Lack};
use types::enc::{Decode, Encode};

/// The key of a copy's doubt in the meta object's omap.
pub const DOUBT_KEY: &[u8] = b"u";

/// The key and the value that store `doubt`.
pub fn stored(doubt: Doubt) -> (Bytes, Bytes) {
    (Bytes::from_static(DOUBT_KEY), (doubt.lack as u8, doubt.before.0).to_vec().into())
}

/// A value that cannot be decoded stands for the greatest doubt.
pub fn from_stored(value: &[u8]) -> Doubt {
    let numbers = <(u8, u32)>::from_slice(value).ok();
    let doubt = numbers.and_then(|(lack, before)| Doubt::from_numbers(lack, before));
    doubt.unwrap_or(Doubt::undated(Lack::Objects))
}

/// The change that stores `doubt`.
pub(super) fn change_to(doubt: Doubt) -> MetaChange {
    let (key, value) = stored(doubt);
    MetaChange::Set { key, value }
}
