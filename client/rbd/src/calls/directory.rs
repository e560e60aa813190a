//! Which images a pool has: `rbd_directory`, `rbd_id.NAME`, `rbd_trash` and `rbd_namespace`.

use super::{Call, change, input, read};
use messenger::messages::Op;

/// The object that maps the names of a namespace's images to their IDs, and back.
pub const DIRECTORY: &str = "rbd_directory";
/// The object that lists a namespace's removed images by ID.
pub const TRASH: &str = "rbd_trash";
/// The object, in the default namespace, that lists the pool's other namespaces.
pub const NAMESPACES: &str = "rbd_namespace";
/// The object that records that the pool can hold images. It also has the pool's metadata.
pub const INFO: &str = "rbd_info";

/// Lists the images that are mirrored to or from another cluster.
pub(crate) const MIRRORING: &str = "rbd_mirroring";

/// To [`MIRRORING`]. ENOENT for an image that is not mirrored.
pub(crate) fn get_mirroring(id: &str) -> Call<super::object_map::Rest> {
    read("mirror_image_get", input![*id])
}

/// The name of the object that holds the ID of the image `name`.
pub fn id_object(name: &str) -> String {
    format!("rbd_id.{name}")
}

/// Reads an image's ID from its [`id_object`].
pub fn get_id() -> Call<String> {
    read("get_id", input![])
}

/// Stores an image's ID in its new [`id_object`].
pub fn set_id(id: &str) -> Op {
    change("set_id", input![*id])
}

/// Looks up an image's ID in [`DIRECTORY`]. Fails with ENOENT if it is not listed.
pub fn id_of_name(name: &str) -> Call<String> {
    read("dir_get_id", input![*name])
}

/// Looks up an image's name in [`DIRECTORY`]. Fails with ENOENT if it is not listed.
pub fn name_of_id(id: &str) -> Call<String> {
    read("dir_get_name", input![*id])
}

/// Reads up to `max` names and IDs from [`DIRECTORY`], in order of name, after the name `after`.
pub fn list(after: &str, max: u64) -> Call<Vec<(String, String)>> {
    read("dir_list", input![*after, max])
}

/// Adds an image to [`DIRECTORY`]. Fails with EEXIST if the name is taken.
pub fn add(name: &str, id: &str) -> Op {
    change("dir_add_image", input![*name, *id])
}

/// Removes an image from [`DIRECTORY`]. Fails with ENOENT if it is not listed.
pub fn remove(name: &str, id: &str) -> Op {
    change("dir_remove_image", input![*name, *id])
}

/// Changes an image's name in [`DIRECTORY`] from `before` to `name`. Its [`id_object`] stays.
pub fn rename(before: &str, name: &str, id: &str) -> Op {
    change("dir_rename_image", input![*before, *name, *id])
}

/// Whether images may be added to a [`DIRECTORY`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The namespace is in use.
    Ready = 0,
    /// The namespace is being removed.
    Closed = 1,
}

/// Fails with ENOENT unless [`DIRECTORY`] has this state.
pub fn assert_state(state: State) -> Op {
    change("dir_state_assert", input![state as u8])
}

/// Sets the state of [`DIRECTORY`]. Closing one that has images fails with EBUSY.
pub fn set_state(state: State) -> Op {
    change("dir_state_set", input![state as u8])
}

/// An image in the trash (`TrashImageSpec`).
pub type Removed = rbd_format::trash::Removed<String>;
pub use rbd_format::trash::{Source, trash_state};

/// Reads up to `max` IDs and entries from [`TRASH`], in order of ID, after the ID `after`.
pub fn list_trash(after: &str, max: u64) -> Call<Vec<(String, Removed)>> {
    read("trash_list", input![*after, max])
}

/// Reads an image's entry from [`TRASH`]. Fails with ENOENT if there is none.
pub fn get_trash(id: &str) -> Call<Removed> {
    read("trash_get", input![*id])
}

/// Adds an entry to [`TRASH`]. Fails with EEXIST if the image has one.
pub fn add_trash(id: &str, removed: &Removed) -> Op {
    change("trash_add", input![*id, *removed])
}

/// Removes an entry from [`TRASH`], and leaves the image's objects alone.
pub fn remove_trash(id: &str) -> Op {
    change("trash_remove", input![*id])
}

/// Changes the [`trash_state`] of an entry. Fails with ESTALE if it is neither `expected` nor
/// `state`.
pub fn set_trash_state(id: &str, state: u8, expected: u8) -> Op {
    change("trash_state_set", input![*id, state, expected])
}

/// Reads up to `max` names from [`NAMESPACES`], in order, after the name `after`.
pub fn list_namespaces(after: &str, max: u64) -> Call<Vec<String>> {
    read("namespace_list", input![*after, max])
}

/// Adds a name to [`NAMESPACES`]. Fails with EEXIST if it is listed.
pub fn add_namespace(name: &str) -> Op {
    change("namespace_add", input![*name])
}

/// Removes a name from [`NAMESPACES`], without checking for images.
pub fn remove_namespace(name: &str) -> Op {
    change("namespace_remove", input![*name])
}
