//! Pending keys, with which an entity's key is replaced without an outage.
//!
//! An entity authenticates with its key or with its pending key. The first use of the pending key proves that it has reached its
//! owner, so the leader then makes it the entity's only key.

use crate::kv;
use messenger::auth::AuthName;
use messenger::auth::crypto::CryptoKey;
use std::collections::BTreeMap;
use types::enc::{Decode, Encode, Result as DecodeResult};
use types::node::KvChange;

const SECTION: &str = "auth/pending";

/// Pending keys that have been used and are not committed yet. A follower sends them to the leader.
pub type UsedKeys = BTreeMap<AuthName, CryptoKey>;

#[derive(Default)]
pub struct PendingKeys {
    committed: BTreeMap<AuthName, CryptoKey>,
    /// Changes for the next log entry; `None` removes the key.
    staged: BTreeMap<AuthName, Option<CryptoKey>>,
    /// Soft state, always a subset of `committed`.
    used: UsedKeys,
}

impl PendingKeys {
    pub fn committed(&self, name: &AuthName) -> Option<CryptoKey> {
        self.committed.get(name).copied()
    }

    /// The key as it will be when the staged changes are committed.
    pub fn get(&self, name: &AuthName) -> Option<CryptoKey> {
        self.staged.get(name).copied().unwrap_or_else(|| self.committed(name))
    }

    pub fn set(&mut self, name: &AuthName, key: Option<CryptoKey>) {
        if self.get(name) != key {
            self.staged.insert(name.clone(), key);
        }
    }

    pub fn used(&self) -> &UsedKeys {
        &self.used
    }

    /// Records uses at this monitor or another. A report about a key that has since been cleared or replaced is ignored.
    pub fn on_used(&mut self, keys: impl IntoIterator<Item = (AuthName, CryptoKey)>) {
        let is_pending =
            |(name, key): &(AuthName, CryptoKey)| self.committed.get(name) == Some(key);
        self.used.extend(keys.into_iter().filter(is_pending));
    }

    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.extend(std::mem::take(&mut self.staged).into_iter().map(|(name, key)| match key {
            Some(key) => kv::put(SECTION, &name.to_string(), key.to_vec()),
            None => kv::delete(SECTION, &name.to_string()),
        }));
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> DecodeResult<()> {
        let Some(name) = kv::name_in(key, SECTION).and_then(AuthName::parse) else { return Ok(()) };
        self.used.remove(&name);
        match value {
            Some(value) => self.committed.insert(name, CryptoKey::from_slice(value)?),
            None => self.committed.remove(&name),
        };
        Ok(())
    }
}
