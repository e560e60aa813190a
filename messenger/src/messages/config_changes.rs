//! Changes of the central configuration, for OSDs. docs/formats.md#weights-and-limits
//!
//! Each rule of `osd qos` is an option of every OSD, so a whole configuration can have megabytes.

use super::internal::kind;
use super::plain_message;
use std::collections::BTreeMap;
use types::enc::{Decode, Encode};

/// A session that subscribes to this, beside `config`, may get [`ConfigChanges`] after its first whole configuration.
pub const SUBSCRIPTION: &str = "config-changes";

/// The difference from the configuration that the session has.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct ConfigChanges {
    pub set: BTreeMap<String, String>,
    pub removed: Vec<String>,
}

impl ConfigChanges {
    pub fn between(old: &BTreeMap<String, String>, mut new: BTreeMap<String, String>) -> Self {
        let removed = old.keys().filter(|name| !new.contains_key(*name)).cloned().collect();
        new.retain(|name, value| old.get(name) != Some(&*value));
        Self { set: new, removed }
    }

    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.removed.is_empty()
    }
}

plain_message!(ConfigChanges, kind::CONFIG_CHANGES);
