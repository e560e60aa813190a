//! Changes of the central configuration, for OSDs. docs/formats.md#weights-and-limits
//!
//! Each rule of `osd qos` is an option of every OSD, so a whole configuration can have megabytes.

use super::TypedMessage;
use super::internal::kind;
use crate::message::{Data, Message};
use std::collections::BTreeMap;
use types::enc::{Encode, Reader, Result};

/// A session that subscribes to this, beside `config`, may get [`ConfigChanges`] after its first whole configuration.
pub const SUBSCRIPTION: &str = "config-changes";

/// The difference from the configuration that the session has.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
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

impl TypedMessage for ConfigChanges {
    const KIND: u16 = kind::CONFIG_CHANGES;
    fn encode_front(&self, out: &mut Vec<u8>) {
        self.set.encode(out);
        self.removed.encode(out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        Ok(Self { set: r.get()?, removed: r.get()? })
    }
}
