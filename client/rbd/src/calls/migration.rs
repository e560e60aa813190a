//! The record of a migration, which the headers of both its images have.

use super::{Call, change, input, read};
use messenger::messages::Op;
pub use rbd_format::migration::{description, end, state};

/// `MigrationSpec`.
pub type Migration = rbd_format::migration::Migration<String>;

/// Reads the record. Fails with EINVAL if the image does not migrate.
pub fn get() -> Call<Migration> {
    read("migration_get", input![])
}

/// Stores the record, and sets the feature migrating. Fails with EEXIST if there is one.
pub fn set(migration: &Migration) -> Op {
    change("migration_set", input![*migration])
}

/// Sets the record's [`state`] and its description.
pub fn set_state(state: u8, description: &str) -> Op {
    change("migration_set_state", input![state, *description])
}

/// Removes the record and the feature.
pub fn remove() -> Op {
    change("migration_remove", input![])
}

/// Fails with ERANGE if a data object exists, and was written under the snapshot `newest` or a
/// later one.
pub(crate) fn assert_unwritten_since(newest: u64) -> Op {
    const GREATER_THAN_STORED: u8 = 0;
    change("assert_snapc_seq", input![newest, GREATER_THAN_STORED])
}
