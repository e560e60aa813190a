//! The record of `rbd migration`.

use super::{Call, input, read};
use rbd_format::migration::Migration;

/// Reads the record. Fails with EINVAL if the image does not migrate.
pub fn get() -> Call<Migration<String>> {
    read("migration_get", input![])
}
