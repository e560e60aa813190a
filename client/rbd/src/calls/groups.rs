//! Groups of images: `rbd_group_directory`, `rbd_group_header.ID`, and the group that an image's
//! header names. A group and its images have the same namespace, and may have different pools.

use super::{Call, change, input, read};
use messenger::messages::Op;
pub use rbd_format::groups::{member_state, snapshot_state};

/// An image of a group (`GroupImageSpec`).
pub type GroupImage = rbd_format::groups::Image<String>;
/// An image of a group, with its [`member_state`] (`GroupImageStatus`).
pub type Member = rbd_format::groups::Member<String>;
/// A group's pool and ID (`GroupSpec`).
pub type GroupSpec = rbd_format::groups::Group<String>;
/// A snapshot of a group (`GroupSnapshot`).
pub type GroupSnapshot = rbd_format::groups::Snapshot<String>;
/// One image's part of a [`GroupSnapshot`] (`ImageSnapshotSpec`).
pub type ImageSnapshot = rbd_format::groups::ImageSnapshot<String>;

/// The object that maps the names of a namespace's groups to their IDs, and back. Its lookups are
/// [`super::directory::id_of_name`] and [`super::directory::name_of_id`].
pub const DIRECTORY: &str = "rbd_group_directory";

/// The name of the object that lists the images and snapshots of the group with this ID.
pub fn header(id: &str) -> String {
    format!("rbd_group_header.{id}")
}

/// Reads up to `max` names and IDs from [`DIRECTORY`], in order of name, after the name `after`.
pub fn list(after: &str, max: u64) -> Call<Vec<(String, String)>> {
    read("group_dir_list", input![*after, max])
}

/// Adds a group to [`DIRECTORY`]. Fails with EEXIST if the name is taken.
pub fn add(name: &str, id: &str) -> Op {
    change("group_dir_add", input![*name, *id])
}

/// Removes a group from [`DIRECTORY`]. Fails with ENOENT if it is not listed.
pub fn remove(name: &str, id: &str) -> Op {
    change("group_dir_remove", input![*name, *id])
}

/// Changes a group's name in [`DIRECTORY`]. Fails with EEXIST if `name` is taken.
pub fn rename(before: &str, name: &str, id: &str) -> Op {
    change("group_dir_rename", input![*before, *name, *id])
}

/// Reads up to `max` images from a group's [`header`], after `after`, whose default is before all.
pub fn list_images(after: &GroupImage, max: u64) -> Call<Vec<Member>> {
    read("group_image_list", input![*after, max])
}

/// Adds an image to a group's [`header`], or changes its [`member_state`].
pub fn set_image(image: &GroupImage, state: u8) -> Op {
    change("group_image_set", input![Member { image: image.clone(), state }])
}

/// Removes an image from a group's [`header`].
pub fn remove_image(image: &GroupImage) -> Op {
    change("group_image_remove", input![*image])
}

/// Reads an image's group from its header. `exists` is false for the result if it has none.
pub fn get_group() -> Call<GroupSpec> {
    read("image_group_get", input![])
}

/// Records the group in an image's header. Fails with EEXIST if it names another.
pub fn join(group: &GroupSpec) -> Op {
    change("image_group_add", input![*group])
}

/// Removes the group from an image's header. Fails with ENOENT if it names none, and with EBADF if
/// it names another.
pub fn leave(group: &GroupSpec) -> Op {
    change("image_group_remove", input![*group])
}

/// Reads up to `max` snapshots from a group's [`header`], in order of ID, after the ID `after`.
pub fn list_snapshots(after: &str, max: u64) -> Call<Vec<GroupSnapshot>> {
    let after = GroupSnapshot { id: after.into(), name: String::new(), state: 0, images: vec![] };
    read("group_snap_list", input![after, max])
}

/// Reads up to `max` snapshot IDs after `after`, each with its number in the order of creation.
/// Ceph's OSDs have this method since release 19.
pub fn list_snapshot_order(after: &str, max: u64) -> Call<Vec<(String, u64)>> {
    read("group_snap_list_order", input![*after, max])
}

/// Reads a snapshot from a group's [`header`]. Fails with ENOENT if there is none.
pub fn get_snapshot(id: &str) -> Call<GroupSnapshot> {
    read("group_snap_get_by_id", input![*id])
}

/// Stores a snapshot in a group's [`header`]. Fails with EEXIST if another has its name, or if it
/// is incomplete and stored already.
pub fn set_snapshot(snapshot: &GroupSnapshot) -> Op {
    change("group_snap_set", input![*snapshot])
}

/// Removes a snapshot from a group's [`header`], and leaves its images alone.
pub fn remove_snapshot(id: &str) -> Op {
    change("group_snap_remove", input![*id])
}
