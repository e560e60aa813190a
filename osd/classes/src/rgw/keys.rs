//! The omap keys of an index shard.
//!
//! | key | value |
//! | --- | --- |
//! | `NAME` | the entry of an unversioned object, or a placeholder for a versioned one |
//! | `NAME \0v ORDER \0i INSTANCE` | the entry of a version, newest first, for listing |
//! | `\x80 0_ ID` | a record of the index log |
//! | `\x80 1000_ NAME \0i INSTANCE` | the entry of a version again, for lookup |
//! | `\x80 1001_ NAME` | the object logical head (OLH), which names the current version |
//! | `\x80 2001_ KEY` | a record of the reshard log: the last change of another key |
//!
//! The first two kinds are the *plain* keys. No UTF-8 text begins with `\x80`, but names sort on both sides of it.

use super::entry::Key;

pub const RESERVED: u8 = 0x80;
pub const LOG: &[u8] = b"\x800_";
pub const INSTANCES: &[u8] = b"\x801000_";
pub const OLHS: &[u8] = b"\x801001_";
pub const RESHARD_LOG: &[u8] = b"\x802001_";
pub const RESHARD_LOG_END: &[u8] = b"\x802002_";
/// Sorts after all reserved keys and before all names that are not ASCII.
pub const RESERVED_END: &[u8] = b"\x80\xff";

pub fn is_plain(key: &[u8]) -> bool {
    key.first() != Some(&RESERVED)
}

/// The object name in a plain key.
pub fn name_of(key: &[u8]) -> &[u8] {
    key.iter().position(|byte| *byte == 0).map_or(key, |end| &key[..end])
}

/// Where the entry of `key` is, unless a placeholder is there.
pub fn entry(key: &Key) -> Vec<u8> {
    if key.instance.is_empty() { key.name.to_vec() } else { instance(key) }
}

pub fn instance(key: &Key) -> Vec<u8> {
    [INSTANCES, &key.name, b"\0i", &key.instance].concat()
}

/// The null version of a name can be an object and a delete marker at once, so the marker has a key of its own.
pub fn null_delete_marker(name: &[u8]) -> Vec<u8> {
    [INSTANCES, name, b"\0i\0d"].concat()
}

pub fn olh(name: &[u8]) -> Vec<u8> {
    [OLHS, name].concat()
}

pub fn reshard_log(key: &[u8]) -> Vec<u8> {
    [RESHARD_LOG, key].concat()
}

pub fn listing(key: &Key, epoch: u64) -> Vec<u8> {
    [&key.name[..], b"\0v", descending(epoch).as_bytes(), b"\0i", &key.instance].concat()
}

/// Text that sorts before that of every smaller epoch.
fn descending(epoch: u64) -> String {
    match epoch {
        0..0x10 => format!("9{:02}", 0xf - epoch),
        0x10..0x100 => format!("8{:03}", 0xff - epoch),
        0x100..0x1000 => format!("7{:04}", 0xfff - epoch),
        0x1000..0x1_0000 => format!("6{:05}", 0xffff - epoch),
        0x1_0000..0x1_0000_0000 => format!("5{:010}", 0xffff_ffff - epoch),
        // These sort in ascending order among themselves, but the key must be the one that Ceph stores.
        _ => format!("4{:020}", epoch.wrapping_neg() as i64),
    }
}
