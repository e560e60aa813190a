//! The functions of librbd and librados that this library implements.

/// Passes the names to the macro `$to`.
macro_rules! with_names { ($to:ident) => { $to! {
    rados_aio_create_completion rados_aio_create_completion2 rados_aio_get_return_value rados_aio_get_version
    rados_aio_is_complete rados_aio_is_complete_and_cb rados_aio_is_safe rados_aio_is_safe_and_cb rados_aio_read
    rados_aio_release rados_aio_remove rados_aio_wait_for_complete rados_aio_wait_for_complete_and_cb
    rados_aio_wait_for_safe rados_aio_wait_for_safe_and_cb rados_aio_write rados_aio_write_full
    rados_aio_write_op_operate rados_cluster_stat rados_conf_get rados_conf_parse_env rados_conf_read_file
    rados_conf_set rados_connect rados_create rados_create2 rados_create_write_op rados_get_instance_id
    rados_get_last_version rados_ioctx_create rados_ioctx_create2 rados_ioctx_destroy rados_ioctx_get_cluster
    rados_ioctx_get_id rados_ioctx_get_namespace rados_ioctx_get_pool_name rados_ioctx_locator_set_key
    rados_ioctx_pool_stat rados_ioctx_set_namespace rados_ioctx_snap_set_read rados_pool_list rados_pool_lookup
    rados_read rados_release_write_op rados_remove rados_set_osdmap_full_try rados_set_pool_full_try rados_shutdown
    rados_trunc rados_unset_osdmap_full_try rados_unset_pool_full_try rados_version rados_wait_for_latest_osdmap
    rados_write rados_write_full rados_write_op_operate rados_write_op_write rados_write_op_zero
    rbd_aio_compare_and_write rbd_aio_compare_and_writev rbd_compare_and_write
    rbd_aio_create_completion rbd_aio_discard rbd_aio_flush rbd_aio_get_arg rbd_aio_get_return_value rbd_aio_is_complete
    rbd_aio_read rbd_aio_read2 rbd_aio_readv rbd_aio_release rbd_aio_wait_for_complete rbd_aio_write rbd_aio_write2
    rbd_aio_write_zeroes rbd_aio_writev rbd_close rbd_create rbd_diff_iterate2 rbd_discard rbd_flush rbd_get_features
    rbd_get_flags rbd_get_parent_info rbd_get_size rbd_get_stripe_count rbd_get_stripe_unit rbd_invalidate_cache
    rbd_is_exclusive_lock_owner rbd_namespace_exists rbd_open rbd_open_read_only rbd_poll_io_events rbd_read rbd_read2
    rbd_remove rbd_resize rbd_resize2 rbd_set_image_notification rbd_snap_create rbd_snap_list rbd_snap_list_end
    rbd_snap_remove rbd_snap_rollback rbd_stat rbd_version rbd_write rbd_write2 rbd_write_zeroes
    rbd_create2 rbd_create3 rbd_create4 rbd_image_options_clear rbd_image_options_create rbd_image_options_destroy
    rbd_image_options_get_string rbd_image_options_get_uint64 rbd_image_options_is_empty rbd_image_options_is_set
    rbd_image_options_set_string rbd_image_options_set_uint64 rbd_image_options_unset rbd_remove_with_progress
    rbd_snap_create2 rbd_snap_get_namespace_type rbd_snap_get_trash_namespace
}}}
pub(super) use with_names;

pub const NAMES: &str = with_names!(stringify);
