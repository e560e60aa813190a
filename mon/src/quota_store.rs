//! The limits of namespaces, as a section of the monitor's store.

use crate::kv::{self, KvMap};
use crate::quota::Quota;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::PoolId;
use types::node::KvChange;

const SECTION: &str = "namespace-quota";

/// By pool and name.
pub type Limits = BTreeMap<(PoolId, String), Quota>;

#[derive(Debug, Default)]
pub struct NamespaceQuotas {
    committed: Limits,
    /// All of them, with the edits for the next log entry.
    edited: Option<Limits>,
}

fn name_of((pool, namespace): &(PoolId, String)) -> String {
    format!("{}/{namespace}", pool.0)
}

fn read(value: &[u8]) -> Option<Quota> {
    let value: Value = serde_json::from_slice(value).ok()?;
    let (max_bytes, max_objects) = (value["max_bytes"].as_u64()?, value["max_objects"].as_u64()?);
    Some(Quota { max_bytes, max_objects })
}

impl NamespaceQuotas {
    pub fn load(store: &KvMap) -> Self {
        let mut all = Self::default();
        kv::scan(store, SECTION).for_each(|(name, value)| all.take(name, Some(value)));
        all
    }

    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        if let Some(name) = kv::name_in(key, SECTION) {
            self.take(name, value);
        }
    }

    fn take(&mut self, name: &str, value: Option<&[u8]>) {
        let Some((pool, namespace)) = name.split_once('/') else { return };
        let Ok(pool) = pool.parse() else { return };
        let key = (PoolId(pool), namespace.to_owned());
        match value.and_then(read) {
            Some(quota) => self.committed.insert(key, quota),
            None => self.committed.remove(&key),
        };
    }

    pub fn has_staged(&self) -> bool {
        self.edited.is_some()
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        let Some(edited) = self.edited.take() else { return };
        let removed = self.committed.keys().filter(|key| !edited.contains_key(key));
        out.extend(removed.map(|key| kv::delete(SECTION, &name_of(key))));
        for (key, quota) in edited.iter().filter(|(key, new)| self.committed.get(key) != Some(new))
        {
            let value = json!({"max_bytes": quota.max_bytes, "max_objects": quota.max_objects});
            out.push(kv::put(SECTION, &name_of(key), value.to_string().into_bytes()));
        }
    }

    /// All limits, including staged edits.
    pub fn view(&self) -> &Limits {
        self.edited.as_ref().unwrap_or(&self.committed)
    }

    pub fn edit(&mut self) -> &mut Limits {
        self.edited.get_or_insert_with(|| self.committed.clone())
    }
}
