//! A multiset, for counts that are kept up to date with each report.

use std::collections::BTreeMap;
use std::ops::Deref;

/// It has no entry for a count of zero.
#[derive(Debug, Clone)]
pub struct Counts<K>(BTreeMap<K, u32>);

impl<K> Default for Counts<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Counts<K> {
    pub fn add(&mut self, key: K) {
        *self.0.entry(key).or_default() += 1;
    }

    pub fn remove(&mut self, key: K) {
        match self.0.get_mut(&key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.0.remove(&key)),
        }
    }
}

impl<K> Deref for Counts<K> {
    type Target = BTreeMap<K, u32>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}
