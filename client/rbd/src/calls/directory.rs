//! Which images a pool has: `rbd_directory`, `rbd_id.NAME`, `rbd_trash` and `rbd_namespace`.

use super::{Call, change, input, read};
use messenger::messages::Op;

pub const DIRECTORY: &str = "rbd_directory";
pub const TRASH: &str = "rbd_trash";
pub const NAMESPACES: &str = "rbd_namespace";
/// Says that the pool can be used for images.
pub const INFO: &str = "rbd_info";

/// Lists the images that are mirrored to or from another cluster.
pub(crate) const MIRRORING: &str = "rbd_mirroring";

/// To [`MIRRORING`]. ENOENT for an image that is not mirrored.
pub(crate) fn get_mirroring(id: &str) -> Call<super::object_map::Rest> {
    read("mirror_image_get", input![*id])
}

/// The object that holds the id of the image `name`.
pub fn id_object(name: &str) -> String {
    format!("rbd_id.{name}")
}
/// To [`id_object`].
pub fn get_id() -> Call<String> {
    read("get_id", input![])
}
pub fn set_id(id: &str) -> Op {
    change("set_id", input![*id])
}

pub fn id_of_name(name: &str) -> Call<String> {
    read("dir_get_id", input![*name])
}
pub fn name_of_id(id: &str) -> Call<String> {
    read("dir_get_name", input![*id])
}
/// Names and ids after the name `after`, in order of name.
pub fn list(after: &str, max: u64) -> Call<Vec<(String, String)>> {
    read("dir_list", input![*after, max])
}
pub fn add(name: &str, id: &str) -> Op {
    change("dir_add_image", input![*name, *id])
}
pub fn remove(name: &str, id: &str) -> Op {
    change("dir_remove_image", input![*name, *id])
}
pub fn rename(before: &str, name: &str, id: &str) -> Op {
    change("dir_rename_image", input![*before, *name, *id])
}

/// Whether images may be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Ready = 0,
    /// The namespace is about to go.
    Closed = 1,
}
/// ENOENT if the directory has another state.
pub fn assert_state(state: State) -> Op {
    change("dir_state_assert", input![state as u8])
}
/// EBUSY when a directory with images is closed.
pub fn set_state(state: State) -> Op {
    change("dir_state_set", input![state as u8])
}

/// An image in the trash (`TrashImageSpec`).
pub type Removed = rbd_format::trash::Removed<String>;
pub use rbd_format::trash::{Source, trash_state};

pub fn list_trash(after: &str, max: u64) -> Call<Vec<(String, Removed)>> {
    read("trash_list", input![*after, max])
}
pub fn get_trash(id: &str) -> Call<Removed> {
    read("trash_get", input![*id])
}
pub fn add_trash(id: &str, removed: &Removed) -> Op {
    change("trash_add", input![*id, *removed])
}
pub fn remove_trash(id: &str) -> Op {
    change("trash_remove", input![*id])
}
/// ESTALE unless the image has the state `expected`.
pub fn set_trash_state(id: &str, state: u8, expected: u8) -> Op {
    change("trash_state_set", input![*id, state, expected])
}

pub fn list_namespaces(after: &str, max: u64) -> Call<Vec<String>> {
    read("namespace_list", input![*after, max])
}
pub fn add_namespace(name: &str) -> Op {
    change("namespace_add", input![*name])
}
pub fn remove_namespace(name: &str) -> Op {
    change("namespace_remove", input![*name])
}
