//! `rgw`: the bucket index and the other metadata of the S3 gateway.
//!
//! Each shard of a bucket's index is the omap of one object. [`keys`] describes its key space and [`entry`] its values.
//! The gateway brackets every write of an S3 object with two calls of [`update`], and lists a bucket by merging
//! what [`list`] returns for each shard. [`olh`] keeps the versions of a name. All of them change entries through
//! [`writer`].
//!
//! [`usage`], [`gc`], [`lifecycle`] and the queue of [`reshard`] work on objects of their own in the log pool.

mod bilog;
mod entry;
pub(crate) mod gc;
mod head;
mod header;
mod keys;
mod lifecycle;
mod list;
mod multipart;
mod olh;
mod raw;
mod reshard;
mod update;
mod usage;
mod writer;

use crate::call::stored;
use crate::{Call, Class, Fail, changes, reads, writes};
use bytes::Bytes;
use types::Decode;

pub const CLASS: Class = Class {
    name: "rgw",
    methods: &[
        // The methods of every PUT and DELETE come first, because the table is searched in order.
        reads("guard_bucket_resharding", reshard::guard),
        changes("bucket_prepare_op", update::prepare),
        changes("bucket_complete_op", update::complete),
        writes("obj_store_pg_ver", head::store_pg_version),
        changes("obj_remove", head::remove),
        reads("obj_check_attrs_prefix", head::check_xattr_prefix),
        reads("obj_check_mtime", head::check_mtime),
        reads("bucket_list", list::list),
        changes("dir_suggest_changes", update::apply_suggestions),
        changes("bucket_init_index", header::init),
        // The gateway concludes from this name that the class keeps a reshard log.
        changes("bucket_init_index2", header::init),
        changes("bucket_set_tag_timeout", header::set_tag_timeout),
        reads("bucket_check_index", header::check),
        changes("bucket_rebuild_index", header::rebuild),
        changes("bucket_update_stats", header::update_stats),
        changes("bucket_link_olh", olh::link),
        changes("bucket_unlink_instance", olh::unlink),
        reads("bucket_read_olh_log", olh::read_log),
        changes("bucket_trim_olh_log", olh::trim_log),
        changes("bucket_clear_olh", olh::clear),
        reads("bi_get", raw::get),
        changes("bi_put", raw::put),
        changes("bi_put_entries", raw::put_counted),
        reads("bi_list", raw::list),
        changes("reshard_log_trim", reshard::trim_log),
        reads("bi_log_list", bilog::list),
        changes("bi_log_trim", bilog::trim),
        changes("bi_log_resync", bilog::resume),
        changes("bi_log_stop", bilog::stop),
        changes("user_usage_log_add", usage::add),
        reads("user_usage_log_read", usage::read),
        changes("user_usage_log_trim", usage::trim),
        writes("usage_log_clear", usage::clear),
        changes("gc_set_entry", gc::set),
        changes("gc_defer_entry", gc::defer),
        reads("gc_list", gc::list),
        changes("gc_remove", gc::remove),
        reads("lc_get_entry", lifecycle::get),
        changes("lc_set_entry", lifecycle::set),
        changes("lc_rm_entry", lifecycle::remove),
        reads("lc_get_next_entry", lifecycle::next),
        changes("lc_put_head", lifecycle::put_head),
        reads("lc_get_head", lifecycle::get_head),
        reads("lc_list_entries", lifecycle::list),
        changes("mp_upload_part_info_update", multipart::update_part),
        changes("reshard_add", reshard::add),
        reads("reshard_list", reshard::list),
        reads("reshard_get", reshard::get),
        changes("reshard_remove", reshard::remove),
        changes("set_bucket_resharding", reshard::set_state),
        changes("clear_bucket_resharding", reshard::clear_state),
        reads("get_bucket_resharding", reshard::get_state),
    ],
};

/// The most values in one page, as for a client's own reads of an omap.
const PAGE_ENTRIES_MAX: usize = 1024;
/// A listing ends early once it holds this many bytes, so that large values cannot stall the core.
pub(crate) const PAGE_BYTES_MAX: usize = 8 << 20;

/// Consecutive values of an omap.
struct Page<T> {
    values: Vec<T>,
    last_key: Bytes,
    truncated: bool,
}

impl<T: Decode> Page<T> {
    /// Up to `count` values after the key `after`. The listing ends at the first key for which `in_range` is false.
    fn read(
        object: &Call<'_>,
        after: &[u8],
        count: u32,
        in_range: impl Fn(&[u8]) -> bool,
    ) -> Result<Self, Fail> {
        let count = PAGE_ENTRIES_MAX.min(count as usize);
        let mut page = Self { values: Vec::new(), last_key: Bytes::new(), truncated: false };
        let mut bytes = 0;
        object.scan(after, b"", |key, value| {
            if !in_range(key) {
                return Ok(false);
            }
            page.truncated = page.values.len() >= count || bytes >= PAGE_BYTES_MAX;
            if !page.truncated {
                bytes += value.len();
                page.values.push(stored(value)?);
                page.last_key = Bytes::copy_from_slice(key);
            }
            Ok(!page.truncated)
        })?;
        Ok(page)
    }
}
