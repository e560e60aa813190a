//! Who has a vote. A change of it is an entry of the log like any other; when that is decided, all
//! members begin a new log, in which the new ones have a vote.

use crate::kv::{self, KvMap};
use std::collections::BTreeMap;
use types::enc::{Decode, Encode, Result};
use types::node::KvChange;

const SECTION: &str = "quorum";
const NAME: &str = "members";

/// One configuration of the quorum.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1, "members of the quorum")]
pub struct Members {
    /// Grows with each change; 0 is the one monitor that a cluster begins with.
    pub config: u32,
    /// Entries that were committed before the log of this configuration began.
    pub base: u64,
    /// Numbers below it have been given. A monitor that has lost its store gets another one: what it
    /// once promised under the old number is forgotten.
    pub next: u64,
    /// By number.
    pub names: BTreeMap<u64, String>,
}

impl Members {
    /// Of a cluster that has never had more than this monitor.
    pub fn alone(name: &str) -> Self {
        Self { config: 0, base: 0, next: 2, names: BTreeMap::from([(1, name.to_owned())]) }
    }

    pub fn load(state: &KvMap, name: &str) -> Result<Self> {
        state.get(&kv::key(SECTION, NAME)).map_or(Ok(Self::alone(name)), |v| Self::from_slice(v))
    }

    /// The change that makes these the members, for an entry that will be committed as number `index`.
    pub fn change(mut self, index: u64) -> KvChange {
        self.config += 1;
        self.base = index;
        let (key, value) = self.record();
        KvChange::Put { key, value }
    }

    /// Their key and value in the store. A monitor that has always been alone has not done so, and
    /// to another one its state has to say who has the vote.
    pub fn record(&self) -> (Vec<u8>, Vec<u8>) {
        (kv::key(SECTION, NAME), self.to_vec())
    }

    /// The members that an entry makes, if it does.
    pub fn in_changes(changes: &[KvChange]) -> Option<Result<Self>> {
        let wanted = kv::key(SECTION, NAME);
        changes.iter().find_map(|change| match change {
            KvChange::Put { key, value } if *key == wanted => Some(Self::from_slice(value)),
            _ => None,
        })
    }

    pub fn number_of(&self, name: &str) -> Option<u64> {
        self.names.iter().find(|(_, n)| *n == name).map(|(number, _)| *number)
    }

    /// Gives `name` a vote under a new number, and ends its old one.
    pub fn add(&mut self, name: &str) {
        self.remove(name);
        self.names.insert(self.next, name.to_owned());
        self.next += 1;
    }

    pub fn remove(&mut self, name: &str) {
        self.names.retain(|_, n| n != name);
    }
}
