//! The functions of librbd and librados that we do not serve, and how each of them fails.
//!
//! A program that imports one runs on Ceph's library. These refusals are for a program that calls one although we are
//! its provider: it looks the function up at run time, loads a module later, or must not fall back. Without them the
//! dynamic linker would bind that call to Ceph's library, which would take our handles for its own.
//!
//! A C function may ignore the arguments that it is called with, so they share a few signatures.

use super::trampoline::{export, fail};
use crate::completion::Handle;
use crate::error::Errno;
use crate::ffi::Out;
use crate::rados::object::{WriteOp, refuse_async};
use crate::rados::pool::IoCtx;

macro_rules! refuse {
    ($function:ident: $($name:ident)*) => {$(export!(stringify!($name), Refuses($function));)*};
}

refuse! {
    fail:
    rados_aio_append rados_aio_cancel rados_aio_cmpext rados_aio_exec rados_aio_flush rados_aio_flush_async
    rados_aio_getxattr rados_aio_getxattrs rados_aio_notify rados_aio_read_op_operate rados_aio_rmxattr
    rados_aio_setxattr rados_aio_stat rados_aio_stat2 rados_aio_unlock rados_aio_unwatch rados_aio_watch
    rados_aio_watch2 rados_aio_watch_flush rados_aio_write_op_operate2 rados_aio_writesame rados_append
    rados_application_enable rados_application_list rados_application_metadata_get rados_application_metadata_list
    rados_application_metadata_remove rados_application_metadata_set rados_blacklist_add rados_blocklist_add
    rados_break_lock rados_cache_pin rados_cache_unpin rados_checksum rados_cluster_fsid rados_cmpext
    rados_conf_parse_argv rados_conf_parse_argv_remainder rados_create_with_context rados_decode_notify_response
    rados_exec rados_get_min_compatible_client rados_get_min_compatible_osd rados_getaddrs rados_getxattr
    rados_getxattrs rados_getxattrs_next rados_inconsistent_pg_list rados_ioctx_pool_get_auid
    rados_ioctx_pool_required_alignment2 rados_ioctx_pool_requires_alignment rados_ioctx_pool_requires_alignment2
    rados_ioctx_pool_set_auid rados_ioctx_selfmanaged_snap_create rados_ioctx_selfmanaged_snap_remove
    rados_ioctx_selfmanaged_snap_rollback rados_ioctx_selfmanaged_snap_set_write_ctx rados_ioctx_snap_create
    rados_ioctx_snap_get_name rados_ioctx_snap_get_stamp rados_ioctx_snap_list rados_ioctx_snap_lookup
    rados_ioctx_snap_remove rados_ioctx_snap_rollback rados_list_lockers rados_lock_exclusive rados_lock_shared
    rados_monitor_log rados_monitor_log2 rados_nobjects_list_get_cursor rados_nobjects_list_next
    rados_nobjects_list_next2 rados_nobjects_list_open rados_notify rados_notify2 rados_notify_ack rados_object_list
    rados_object_list_cursor_cmp rados_objects_list_next rados_objects_list_open rados_omap_get_next
    rados_omap_get_next2 rados_ping_monitor rados_pool_create rados_pool_create_with_all rados_pool_create_with_auid
    rados_pool_create_with_crush_rule rados_pool_delete rados_pool_get_base_tier rados_pool_reverse_lookup
    rados_read_op_operate rados_rmxattr rados_rollback rados_service_register rados_service_update_status
    rados_set_alloc_hint rados_set_alloc_hint2 rados_setxattr rados_stat rados_stat2 rados_tmap_get rados_tmap_put
    rados_tmap_update rados_unlock rados_unwatch rados_unwatch2 rados_watch rados_watch2 rados_watch3 rados_watch_check
    rados_watch_flush rados_write_op_operate2 rados_writesame rbd_aio_close
    rbd_aio_mirror_image_create_snapshot rbd_aio_mirror_image_demote
    rbd_aio_mirror_image_get_global_status rbd_aio_mirror_image_get_info rbd_aio_mirror_image_get_mode
    rbd_aio_mirror_image_get_status rbd_aio_mirror_image_promote rbd_aio_open rbd_aio_open_by_id
    rbd_aio_open_by_id_read_only rbd_aio_open_read_only rbd_aio_write_with_crc32c rbd_aio_writesame rbd_break_lock
    rbd_clone rbd_clone2 rbd_clone3 rbd_clone4 rbd_config_image_list rbd_config_pool_list rbd_copy
    rbd_copy2 rbd_copy3 rbd_copy4 rbd_copy_with_progress rbd_copy_with_progress2 rbd_copy_with_progress3
    rbd_copy_with_progress4 rbd_deep_copy rbd_deep_copy_with_progress
    rbd_diff_iterate rbd_diff_iterate3 rbd_encryption_format rbd_encryption_load rbd_encryption_load2
    rbd_features_from_string rbd_features_to_string rbd_flatten rbd_flatten_with_progress rbd_get_access_timestamp
    rbd_get_block_name_prefix rbd_get_create_timestamp rbd_get_data_pool_id rbd_get_group rbd_get_id
    rbd_get_migration_source_spec rbd_get_modify_timestamp rbd_get_name rbd_get_old_format rbd_get_op_features
    rbd_get_overlap rbd_get_parent rbd_get_parent_info2 rbd_group_create rbd_group_get_id rbd_group_image_add
    rbd_group_image_list rbd_group_image_list_cleanup rbd_group_image_remove rbd_group_image_remove_by_id
    rbd_group_info_cleanup rbd_group_list rbd_group_remove rbd_group_rename rbd_group_snap_create rbd_group_snap_create2
    rbd_group_snap_get_info rbd_group_snap_list rbd_group_snap_list2 rbd_group_snap_list_cleanup rbd_group_snap_remove
    rbd_group_snap_rename rbd_group_snap_rollback rbd_group_snap_rollback_with_progress
    rbd_list rbd_list2 rbd_list_children rbd_list_children2
    rbd_list_children3 rbd_list_descendants rbd_list_lockers rbd_lock_acquire rbd_lock_break rbd_lock_exclusive
    rbd_lock_get_owners rbd_lock_release rbd_lock_shared rbd_metadata_get rbd_metadata_list rbd_metadata_remove
    rbd_metadata_set rbd_migration_abort rbd_migration_abort_with_progress rbd_migration_commit
    rbd_migration_commit_with_progress rbd_migration_execute rbd_migration_execute_with_progress rbd_migration_prepare
    rbd_migration_prepare_import rbd_migration_status rbd_mirror_image_create_snapshot rbd_mirror_image_create_snapshot2
    rbd_mirror_image_demote rbd_mirror_image_disable rbd_mirror_image_enable rbd_mirror_image_enable2
    rbd_mirror_image_get_global_status rbd_mirror_image_get_info rbd_mirror_image_get_instance_id
    rbd_mirror_image_get_mode rbd_mirror_image_get_status rbd_mirror_image_global_status_list rbd_mirror_image_info_list
    rbd_mirror_image_instance_id_list rbd_mirror_image_promote rbd_mirror_image_resync rbd_mirror_image_status_list
    rbd_mirror_image_status_summary rbd_mirror_mode_get rbd_mirror_mode_set rbd_mirror_peer_add
    rbd_mirror_peer_bootstrap_create rbd_mirror_peer_bootstrap_import rbd_mirror_peer_get_attributes
    rbd_mirror_peer_list rbd_mirror_peer_remove rbd_mirror_peer_set_attributes rbd_mirror_peer_set_client
    rbd_mirror_peer_set_cluster rbd_mirror_peer_site_add rbd_mirror_peer_site_get_attributes rbd_mirror_peer_site_list
    rbd_mirror_peer_site_remove rbd_mirror_peer_site_set_attributes rbd_mirror_peer_site_set_client_name
    rbd_mirror_peer_site_set_direction rbd_mirror_peer_site_set_name rbd_mirror_remote_namespace_get
    rbd_mirror_remote_namespace_set rbd_mirror_site_name_get rbd_mirror_site_name_set rbd_mirror_uuid_get
    rbd_namespace_create rbd_namespace_list rbd_namespace_remove rbd_open_by_id rbd_open_by_id_read_only rbd_pool_init
    rbd_pool_metadata_get rbd_pool_metadata_list rbd_pool_metadata_remove rbd_pool_metadata_set rbd_pool_stats_get
    rbd_pool_stats_option_add_uint64 rbd_quiesce_unwatch rbd_quiesce_watch rbd_read_iterate rbd_read_iterate2
    rbd_rebuild_object_map rbd_rename rbd_resize_with_progress rbd_snap_exists
    rbd_snap_get_group_namespace rbd_snap_get_id rbd_snap_get_limit rbd_snap_get_mirror_namespace rbd_snap_get_name
    rbd_snap_get_timestamp rbd_snap_get_trash_namespace2
    rbd_snap_group_namespace_cleanup rbd_snap_is_protected rbd_snap_mirror_namespace_cleanup rbd_snap_protect
    rbd_snap_remove2 rbd_snap_remove_by_id rbd_snap_rename rbd_snap_rollback_with_progress rbd_snap_set
    rbd_snap_set_by_id rbd_snap_set_limit rbd_snap_trash_namespace_cleanup rbd_snap_unprotect rbd_sparsify
    rbd_sparsify_with_progress rbd_trash_get rbd_trash_list rbd_trash_move rbd_trash_purge rbd_trash_purge_with_progress
    rbd_trash_remove rbd_trash_remove_with_progress rbd_trash_restore rbd_unlock rbd_update_features rbd_update_unwatch
    rbd_update_watch rbd_watchers_list rbd_writesame
}

// The C++ interfaces call C functions, and would use the results as their own objects. They are stopped where they
// would get their first handle: in `Rados::init` and its variants, `Rados::from_rados_t` and `IoCtx::from_rados_ioctx_t`.
export!("_ZN8librados7v14_2_05Rados4initEPKc", Refuses(fail));
export!("_ZN8librados7v14_2_05Rados5init2EPKcS3_m", Refuses(fail));
export!("_ZN8librados7v14_2_05Rados17init_with_contextEPv", Refuses(fail));
export!("_ZN8librados7v14_2_05Rados12from_rados_tEPvRS1_", Refuses(exit));
export!("_ZN8librados7v14_2_05IoCtx18from_rados_ioctx_tEPvRS1_", Refuses(exit));

/// Ends the process, for a function that cannot fail and whose result would crash it.
extern "C" fn exit() {
    // SAFETY: the call takes an integer.
    unsafe { libc::_exit(libc::EOPNOTSUPP) }
}

type Output<'a> = Option<Out<'a, usize>>;

/// Refuses commands whose outputs follow the given arguments. The caller frees them even after an error.
macro_rules! refuse_commands {
    ($function:ident($($argument:ident)*): $($name:ident)*) => {
        extern "C" fn $function($($argument: usize,)* data: Output, len: Output, text: Output, text_len: Output) -> isize {
            [data, len, text, text_len].into_iter().flatten().for_each(|output| _ = output.write(0));
            fail()
        }
        refuse! { $function: $($name)* }
    };
}

refuse_commands! { fail_command(_cluster _words _count _input _input_len): rados_mgr_command rados_mon_command }
refuse_commands! {
    fail_targeted_command(_cluster _target _words _count _input _input_len):
    rados_mgr_command_target rados_mon_command_target rados_osd_command rados_pg_command
}

/// A step that cannot be added fails the whole operation, which must not be applied in part.
extern "C" fn fail_operation(op: &mut WriteOp) {
    op.0 = Err(Errno::UNSUPPORTED);
}

refuse! {
    fail_operation:
    rados_write_op_append rados_write_op_assert_exists rados_write_op_assert_version rados_write_op_cmpext
    rados_write_op_cmpxattr rados_write_op_create rados_write_op_exec rados_write_op_omap_clear rados_write_op_omap_cmp
    rados_write_op_omap_cmp2 rados_write_op_omap_rm_keys rados_write_op_omap_rm_keys2 rados_write_op_omap_rm_range2
    rados_write_op_omap_set rados_write_op_omap_set2 rados_write_op_remove rados_write_op_rmxattr
    rados_write_op_set_alloc_hint rados_write_op_set_alloc_hint2 rados_write_op_set_flags rados_write_op_setxattr
    rados_write_op_truncate rados_write_op_write_full rados_write_op_writesame
}

/// These have no way to fail. They return null or 0, and the functions that would use the result refuse.
extern "C" fn return_null() -> usize {
    0
}

refuse! {
    return_null:
    rados_cct rados_create_read_op rados_ioctx_cct rados_ioctx_pool_required_alignment
    rados_nobjects_list_get_pg_hash_position rados_nobjects_list_seek rados_nobjects_list_seek_cursor
    rados_object_list_begin rados_object_list_end rados_objects_list_get_pg_hash_position rados_objects_list_seek
    rados_omap_iter_size
}

extern "C" fn store_null(handle: Out<usize>) {
    handle.write(0);
}

refuse! { store_null: rbd_pool_stats_create }

extern "C" fn fail_completion(io: &IoCtx, _snapshot: u64, handle: Handle) {
    refuse_async(io, handle);
}

refuse! { fail_completion: rados_aio_ioctx_selfmanaged_snap_create rados_aio_ioctx_selfmanaged_snap_remove }

/// A negative result would read as true, too.
extern "C" fn return_true() -> isize {
    1
}

refuse! { return_true: rados_object_list_is_end }

/// These free or extend what only a refused function could have made.
extern "C" fn do_nothing() {}

refuse! {
    do_nothing:
    rados_buffer_free rados_free_notify_response rados_getxattrs_end rados_nobjects_list_close
    rados_object_list_cursor_free rados_object_list_free rados_object_list_slice rados_objects_list_close
    rados_omap_get_end rados_read_op_assert_exists rados_read_op_assert_version rados_read_op_checksum
    rados_read_op_cmpext rados_read_op_cmpxattr rados_read_op_exec rados_read_op_exec_user_buf rados_read_op_getxattrs
    rados_read_op_omap_cmp rados_read_op_omap_cmp2 rados_read_op_omap_get_keys rados_read_op_omap_get_keys2
    rados_read_op_omap_get_vals rados_read_op_omap_get_vals2 rados_read_op_omap_get_vals_by_keys
    rados_read_op_omap_get_vals_by_keys2 rados_read_op_read rados_read_op_set_flags rados_read_op_stat
    rados_read_op_stat2 rados_release_read_op rbd_config_image_list_cleanup rbd_config_pool_list_cleanup
    rbd_group_snap_get_info_cleanup rbd_group_snap_list2_cleanup
    rbd_image_spec_cleanup rbd_image_spec_list_cleanup rbd_linked_image_spec_cleanup rbd_linked_image_spec_list_cleanup
    rbd_list_child_cleanup rbd_list_children_cleanup rbd_lock_get_owners_cleanup rbd_migration_status_cleanup
    rbd_mirror_image_get_info_cleanup rbd_mirror_image_global_status_cleanup rbd_mirror_image_global_status_list_cleanup
    rbd_mirror_image_info_list_cleanup rbd_mirror_image_instance_id_list_cleanup rbd_mirror_image_status_list_cleanup
    rbd_mirror_peer_list_cleanup rbd_mirror_peer_site_list_cleanup rbd_pool_stats_destroy rbd_quiesce_complete
    rbd_snap_spec_cleanup rbd_trash_get_cleanup rbd_trash_list_cleanup rbd_watchers_list_cleanup
}
