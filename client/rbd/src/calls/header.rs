//! The header of an image, `rbd_header.ID`, without its snapshots.

use super::{Call, change, input, read};
use crate::name::Name;
use messenger::messages::Op;
use std::collections::BTreeMap;
use types::{PoolId, SnapId, UTime};

pub const NO_POOL: PoolId = PoolId(-1);

/// `order` is log2 of the bytes of a data object.
pub fn create(size: u64, order: u8, features: u64, prefix: &str, data_pool: Option<PoolId>) -> Op {
    let pool = data_pool.unwrap_or(NO_POOL);
    change("create", input![size, order, features, *prefix, pool])
}

/// Order and size.
pub fn get_size(at: SnapId) -> Call<(u8, u64)> {
    read("get_size", input![at])
}
pub fn set_size(size: u64) -> Op {
    change("set_size", input![size])
}
pub fn get_object_prefix() -> Call<String> {
    read("get_object_prefix", input![])
}
/// [`NO_POOL`]: the data are in the image's own pool.
pub fn get_data_pool() -> Call<PoolId> {
    read("get_data_pool", input![])
}

/// Unit in bytes, and count. ENOEXEC for an image without the feature.
pub fn get_stripe() -> Call<(u64, u64)> {
    read("get_stripe_unit_count", input![])
}
pub fn set_stripe(unit: u64, count: u64) -> Op {
    change("set_stripe_unit_count", input![unit, count])
}

pub fn get_created() -> Call<UTime> {
    read("get_create_timestamp", input![])
}
pub fn get_accessed() -> Call<UTime> {
    read("get_access_timestamp", input![])
}
pub fn get_modified() -> Call<UTime> {
    read("get_modify_timestamp", input![])
}
pub fn set_accessed() -> Op {
    change("set_access_timestamp", input![])
}
pub fn set_modified() -> Op {
    change("set_modify_timestamp", input![])
}

pub fn get_flags(at: SnapId) -> Call<u64> {
    read("get_flags", input![at])
}
/// The bits of `mask` become those of `flags`.
pub fn set_flags(at: SnapId, flags: u64, mask: u64) -> Op {
    change("set_flags", input![flags, mask, at])
}

/// All features, and those that a client has to know to read, or else to write.
pub fn get_features(reads_only: bool) -> Call<(u64, u64)> {
    read("get_features", input![SnapId::HEAD, reads_only])
}
pub fn set_features(features: u64, mask: u64) -> Op {
    change("set_features", input![features, mask])
}
/// What the cluster knows.
pub fn get_all_features() -> Call<u64> {
    read("get_all_features", input![])
}
pub fn get_operations() -> Call<u64> {
    read("op_features_get", input![])
}
pub fn set_operations(operations: u64, mask: u64) -> Op {
    change("op_features_set", input![operations, mask])
}

/// Keys and values after the key `after`, in order.
pub fn list_metadata(after: &str, max: u64) -> Call<Vec<(String, String)>> {
    read("metadata_list", input![Name::of(after), max]).decoded_by(|r| {
        let pairs: Vec<(Name, Name)> = r.get()?;
        Ok(pairs.into_iter().map(|(key, value)| (key.0, value.0)).collect())
    })
}
pub fn get_metadata(key: &str) -> Call<String> {
    read("metadata_get", input![Name::of(key)]).decoded_by(|r| Ok(r.get::<Name>()?.0))
}
pub fn set_metadata(values: &BTreeMap<String, String>) -> Op {
    let pairs = values.iter().map(|(key, value)| (Name::of(key), Name::of(value)));
    change("metadata_set", input![pairs.collect::<BTreeMap<Name, Name>>()])
}
pub fn remove_metadata(key: &str) -> Op {
    change("metadata_remove", input![Name::of(key)])
}
