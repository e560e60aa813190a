//! The header of an image, `rbd_header.ID`, without its snapshots.

use super::{Call, change, input, read};
use crate::name::Name;
use messenger::messages::Op;
use std::collections::BTreeMap;
use types::{PoolId, SnapId, UTime};

/// The data pool of an image whose data objects are in its own pool.
pub const NO_POOL: PoolId = PoolId(-1);

/// Initialises a new header. `order` is the base-2 logarithm of a data object's size, and `prefix`
/// begins the names of the data objects.
pub fn create(size: u64, order: u8, features: u64, prefix: &str, data_pool: Option<PoolId>) -> Op {
    let pool = data_pool.unwrap_or(NO_POOL);
    change("create", input![size, order, features, *prefix, pool])
}

/// Reads the order, and the size in bytes, of the image or a snapshot.
pub fn get_size(at: SnapId) -> Call<(u8, u64)> {
    read("get_size", input![at])
}

/// Sets the size in bytes. It neither removes data objects nor resizes the object map.
pub fn set_size(size: u64) -> Op {
    change("set_size", input![size])
}

/// Reads the text with which the names of the data objects begin.
pub fn get_object_prefix() -> Call<String> {
    read("get_object_prefix", input![])
}

/// Reads the pool of the data objects, which is [`NO_POOL`] for the image's own.
pub fn get_data_pool() -> Call<PoolId> {
    read("get_data_pool", input![])
}

/// Reads the stripe unit in bytes, and the stripe count. Fails with ENOEXEC without the feature
/// striping.
pub fn get_stripe() -> Call<(u64, u64)> {
    read("get_stripe_unit_count", input![])
}

/// Sets the stripe unit in bytes, and the stripe count, of a new image with the feature striping.
pub fn set_stripe(unit: u64, count: u64) -> Op {
    change("set_stripe_unit_count", input![unit, count])
}

/// Reads when the image was created.
pub fn get_created() -> Call<UTime> {
    read("get_create_timestamp", input![])
}

/// Reads the time of the last [`set_accessed`], or of the creation.
pub fn get_accessed() -> Call<UTime> {
    read("get_access_timestamp", input![])
}

/// Reads the time of the last [`set_modified`], or of the creation.
pub fn get_modified() -> Call<UTime> {
    read("get_modify_timestamp", input![])
}

/// Sets the access timestamp to the current time.
pub fn set_accessed() -> Op {
    change("set_access_timestamp", input![])
}

/// Sets the modification timestamp to the current time.
pub fn set_modified() -> Op {
    change("set_modify_timestamp", input![])
}

/// Reads the [flags](crate::features::flag) of the image or a snapshot.
pub fn get_flags(at: SnapId) -> Call<u64> {
    read("get_flags", input![at])
}

/// Sets the [flags](crate::features::flag) in `mask` to their values in `flags`.
pub fn set_flags(at: SnapId, flags: u64, mask: u64) -> Op {
    change("set_flags", input![flags, mask, at])
}

/// As [`set_flags`] for the image itself, if no invalid map of a snapshot lacks an object.
pub(crate) fn set_flags_beside_safe_maps(flags: u64, mask: u64) -> Op {
    change("set_flags", input![flags, mask, SnapId::HEAD, true])
}

/// Reads all features, and those that a client must support in order to write, or with `reads_only`
/// to read.
pub fn get_features(reads_only: bool) -> Call<(u64, u64)> {
    read("get_features", input![SnapId::HEAD, reads_only])
}

/// Sets the feature bits in `mask` to their values in `features`. It changes no other object.
pub fn set_features(features: u64, mask: u64) -> Op {
    change("set_features", input![features, mask])
}

/// Reads the features that the OSD's class supports.
pub fn get_all_features() -> Call<u64> {
    read("get_all_features", input![])
}

/// Reads the [operation features](crate::features::operation), such as being a clone's parent.
pub fn get_operations() -> Call<u64> {
    read("op_features_get", input![])
}

/// Sets the operation features in `mask` to their values in `operations`.
pub fn set_operations(operations: u64, mask: u64) -> Op {
    change("op_features_set", input![operations, mask])
}

/// Reads up to `max` keys and values of the metadata, in order, after the key `after`.
pub fn list_metadata(after: &str, max: u64) -> Call<Vec<(String, String)>> {
    read("metadata_list", input![Name::of(after), max]).decoded_by(|r| {
        let pairs: Vec<(Name, Name)> = r.get()?;
        Ok(pairs.into_iter().map(|(key, value)| (key.0, value.0)).collect())
    })
}

/// Reads one value of the metadata. Fails with ENOENT if the key is missing.
pub fn get_metadata(key: &str) -> Call<String> {
    read("metadata_get", input![Name::of(key)]).decoded_by(|r| Ok(r.get::<Name>()?.0))
}

/// Reads a map with this key of the metadata, which is empty if the key is missing.
pub(crate) fn peek_metadata(key: &str) -> Op {
    Op::omap_get_vals_by_keys(&[format!("metadata_{key}").into()])
}

/// Inserts or replaces these keys of the metadata, and keeps the others.
pub fn set_metadata(values: &BTreeMap<String, String>) -> Op {
    let pairs = values.iter().map(|(key, value)| (Name::of(key), Name::of(value)));
    change("metadata_set", input![pairs.collect::<BTreeMap<Name, Name>>()])
}

/// Removes one key of the metadata.
pub fn remove_metadata(key: &str) -> Op {
    change("metadata_remove", input![Name::of(key)])
}
