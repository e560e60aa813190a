//! `rbd`: what librbd and the kernel keep of block images beside their data. An image `NAME` with the id
//! `ID` consists of these objects:
//!
//! | object | holds | read |
//! | --- | --- | --- |
//! | `rbd_directory` | names and ids of all images | `directory.rs` |
//! | `rbd_id.NAME` | its id | `directory.rs` |
//! | `rbd_header.ID` | size, features, snapshots, parent .. | `header.rs`, `snapshots.rs` |
//! | `rbd_object_map.ID` | which data objects there are | `object_map.rs` |
//! | `rbd_trash`, `rbd_namespace` | removed images, namespaces | `trash.rs`, `namespace.rs` |
//! | `rbd_group_header.GROUP` | images and snapshots of a group | `groups.rs` |
//! | `rbd_mirroring` | which images go to or come from other clusters | `mirror_peers.rs` |
//! | `rbd_data.ID.N` | its data; methods on them serve clones | `copyup.rs` |

mod children;
mod copyup;
mod directory;
mod features;
mod groups;
mod header;
mod metadata;
mod migration;
mod mirror_images;
mod mirror_peers;
mod mirror_status;
mod namespace;
mod object_map;
mod old_format;
mod parent;
mod snapshots;
mod trash;

use super::{Class, changes, reads, writes};

pub const CLASS: Class = Class {
    name: "rbd",
    methods: &[
        // The header of an image.
        changes("create", header::create),
        reads("get_size", header::get_size),
        changes("set_size", header::set_size),
        reads("get_object_prefix", header::get_object_prefix),
        reads("get_data_pool", header::get_data_pool),
        reads("get_stripe_unit_count", header::get_stripe),
        changes("set_stripe_unit_count", header::set_stripe),
        reads("get_create_timestamp", header::get_created),
        reads("get_access_timestamp", header::get_accessed),
        reads("get_modify_timestamp", header::get_modified),
        changes("set_access_timestamp", header::set_accessed),
        changes("set_modify_timestamp", header::set_modified),
        reads("get_flags", header::get_flags),
        changes("set_flags", header::set_flags),
        reads("get_all_features", features::get_all),
        reads("get_features", features::get),
        changes("set_features", features::set),
        reads("op_features_get", features::get_operations),
        changes("op_features_set", features::change_operations),
        reads("metadata_list", metadata::list),
        reads("metadata_get", metadata::get),
        changes("metadata_set", metadata::set),
        changes("metadata_remove", metadata::remove),
        // Its snapshots.
        reads("get_snapcontext", snapshots::get_context),
        reads("snapshot_get", snapshots::get),
        reads("get_snapshot_name", snapshots::get_name),
        reads("get_snapshot_timestamp", snapshots::get_time),
        changes("snapshot_add", snapshots::add),
        changes("snapshot_remove", snapshots::remove),
        changes("snapshot_rename", snapshots::rename),
        changes("snapshot_trash_add", snapshots::move_to_trash),
        reads("snapshot_get_limit", snapshots::get_limit),
        changes("snapshot_set_limit", snapshots::set_limit),
        reads("get_protection_status", snapshots::get_protection),
        changes("set_protection_status", snapshots::set_protection),
        // Its parent, and its clones.
        reads("parent_get", parent::get),
        reads("parent_overlap_get", parent::get_overlap),
        changes("parent_attach", parent::attach),
        changes("parent_detach", parent::detach),
        reads("get_parent", parent::get_old),
        changes("set_parent", parent::attach_old),
        changes("remove_parent", parent::detach_old),
        reads("children_list", children::list),
        changes("child_attach", children::attach),
        changes("child_detach", children::detach),
        reads("get_children", children::get_old),
        changes("add_child", children::add_old),
        changes("remove_child", children::remove_old),
        // Its data objects, and the map of them.
        changes("copyup", copyup::copy),
        changes("sparse_copyup", copyup::copy_sparse),
        changes("sparsify", copyup::sparsify),
        changes("assert_snapc_seq", copyup::assert_snapshots),
        reads("object_map_load", object_map::load),
        changes("object_map_save", object_map::save),
        changes("object_map_resize", object_map::resize),
        changes("object_map_update", object_map::update),
        changes("object_map_update_ranges", object_map::update_ranges),
        // Only OSDs whose `remove_snapshot` counts pending objects as changed know this name.
        changes("object_map_mark_ahead", object_map::update),
        changes("object_map_snap_add", object_map::add_snapshot),
        changes("object_map_snap_remove", object_map::remove_snapshot),
        // The images of a pool.
        reads("get_id", directory::get_id),
        changes("set_id", directory::set_id),
        reads("dir_get_id", directory::id_of_name),
        reads("dir_get_name", directory::name_of_id),
        reads("dir_list", directory::list),
        changes("dir_add_image", directory::add),
        changes("dir_remove_image", directory::remove),
        changes("dir_rename_image", directory::rename),
        reads("dir_state_assert", directory::assert_state),
        changes("dir_state_set", directory::set_state),
        changes("trash_add", trash::add),
        changes("trash_remove", trash::remove),
        reads("trash_get", trash::get),
        reads("trash_list", trash::list),
        changes("trash_state_set", trash::set_state),
        changes("namespace_add", namespace::add),
        changes("namespace_remove", namespace::remove),
        reads("namespace_list", namespace::list),
        // Groups of images.
        reads("group_dir_list", directory::list),
        changes("group_dir_add", directory::add),
        changes("group_dir_remove", directory::remove),
        changes("group_dir_rename", directory::rename),
        changes("group_image_set", groups::set_image),
        changes("group_image_remove", groups::remove_image),
        reads("group_image_list", groups::list_images),
        reads("image_group_get", groups::get),
        changes("image_group_add", groups::join),
        changes("image_group_remove", groups::leave),
        changes("group_snap_set", groups::set_snapshot),
        changes("group_snap_remove", groups::remove_snapshot),
        reads("group_snap_get_by_id", groups::get_snapshot),
        reads("group_snap_list", groups::list_snapshots),
        reads("group_snap_list_order", groups::list_snapshot_order),
        // Images on their way to another pool.
        changes("migration_set", migration::set),
        changes("migration_set_state", migration::set_state),
        reads("migration_get", migration::get),
        changes("migration_remove", migration::remove),
        // Images that are copied to other clusters.
        reads("mirror_uuid_get", mirror_peers::get_uuid),
        changes("mirror_uuid_set", mirror_peers::set_uuid),
        reads("mirror_mode_get", mirror_peers::get_mode),
        changes("mirror_mode_set", mirror_peers::set_mode),
        reads("mirror_remote_namespace_get", mirror_peers::get_remote_namespace),
        changes("mirror_remote_namespace_set", mirror_peers::set_remote_namespace),
        reads("mirror_peer_list", mirror_peers::list),
        changes("mirror_peer_add", mirror_peers::add),
        changes("mirror_peer_remove", mirror_peers::remove),
        changes("mirror_peer_ping", mirror_peers::ping),
        changes("mirror_peer_set_client", mirror_peers::set_client),
        changes("mirror_peer_set_cluster", mirror_peers::set_site),
        changes("mirror_peer_set_direction", mirror_peers::set_direction),
        reads("mirror_image_list", mirror_images::list),
        reads("mirror_image_get_image_id", mirror_images::get_id),
        reads("mirror_image_get", mirror_images::get),
        changes("mirror_image_set", mirror_images::set),
        changes("mirror_image_remove", mirror_images::remove),
        changes("mirror_image_snapshot_unlink_peer", mirror_images::unlink_peer),
        changes("mirror_image_snapshot_set_copy_progress", mirror_images::set_progress),
        reads("mirror_instances_list", mirror_images::list_instances),
        changes("mirror_instances_add", mirror_images::add_instance),
        changes("mirror_instances_remove", mirror_images::remove_instance),
        reads("mirror_image_map_list", mirror_images::list_mapped),
        writes("mirror_image_map_update", mirror_images::set_mapped),
        writes("mirror_image_map_remove", mirror_images::remove_mapped),
        changes("mirror_image_status_set", mirror_status::set),
        changes("mirror_image_status_remove", mirror_status::remove),
        changes("mirror_image_status_remove_down", mirror_status::remove_down),
        reads("mirror_image_status_get", mirror_status::get),
        reads("mirror_image_status_list", mirror_status::list),
        reads("mirror_image_status_get_summary", mirror_status::count),
        reads("mirror_image_instance_get", mirror_status::get_instance),
        reads("mirror_image_instance_list", mirror_status::list_instances),
        // Images in format 1.
        reads("snap_list", old_format::list),
        changes("snap_add", old_format::add),
        changes("snap_remove", old_format::remove),
        changes("snap_rename", old_format::rename),
    ],
};
