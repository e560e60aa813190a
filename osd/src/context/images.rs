//! The names of block images, for their statistics and their limits.
//!
//! The name of a data object has its image's id. The monitor reads no objects, so the primary of each `rbd_directory`
//! tells it which name belongs to an id.

use super::{LocalStore, Out, Pgs, ReadTarget};
use crate::client_op::ClientOp;
use crate::map::View;
use crate::observe::Kind;
use messenger::messages::image_stats::{ImageStats, Namespace};
use messenger::messages::qos::Rule;
use seastore::{Miss, Store};
use std::collections::{BTreeMap, BTreeSet};
use types::{Decode, HObject, PgId};

const DIRECTORY: &str = "rbd_directory";
/// The namespaces that are remembered for their statistics. Those with rules need no place among them.
const RECENT_MAX: usize = 1024;
/// The directories that one report reads.
const DIRECTORIES_MAX: usize = 1024;
/// Clients choose IDs and names, so their number and length in a report are bounded.
const NAMES_MAX: usize = 16_384;
const TEXT_BYTES_MAX: usize = 128;

#[derive(Debug, Default)]
pub struct Images {
    /// The number of rules for images in each namespace. The monitor needs these directories to find the images' IDs.
    ruled: BTreeMap<Namespace, usize>,
    /// The namespaces in which images were used last, each with the value of `uses` then.
    recent: BTreeMap<Namespace, u64>,
    uses: u64,
    /// The directories that are being reported, and those that follow when all of these have been.
    batch: BTreeSet<Namespace>,
    due: BTreeSet<Namespace>,
}

impl Images {
    /// Notes a request that has got its reply, and may have changed a directory.
    #[inline]
    pub fn note(&mut self, op: &ClientOp) {
        let object = &op.request.object;
        if object.name == DIRECTORY && op.track.kind != Kind::Read {
            self.note_namespace((object.pool, object.nspace.clone()), true);
        }
    }

    /// Has the directory of a namespace reported for a while, and with `has_changed` soon.
    fn note_namespace(&mut self, namespace: Namespace, has_changed: bool) {
        self.uses += 1;
        let is_new = self.recent.insert(namespace.clone(), self.uses).is_none();
        if is_new || has_changed {
            self.due.insert(namespace);
        }
        if self.recent.len() > RECENT_MAX
            && let Some((oldest, _)) = self.recent.iter().min_by_key(|(_, used)| **used)
        {
            let oldest = oldest.clone();
            self.recent.remove(&oldest);
            if !self.ruled.contains_key(&oldest) {
                self.due.remove(&oldest);
            }
        }
    }

    /// Has the directory of a namespace reported while one of its images has a rule.
    pub fn follow_rules(&mut self, added: &[(u64, Rule)], removed: &[(u64, Rule)]) {
        for (_, rule) in added {
            let Some(namespace) = namespace_of_image(rule) else { continue };
            let count = self.ruled.entry(namespace.clone()).or_default();
            *count += 1;
            if *count == 1 || rule.image_id.is_none() {
                self.due.insert(namespace);
            }
        }
        for namespace in removed.iter().filter_map(|(_, rule)| namespace_of_image(rule)) {
            if let Some(count @ 2..) = self.ruled.remove(&namespace) {
                self.ruled.insert(namespace, count - 1);
            }
        }
    }

    /// Has all directories reported of which this shard is the primary.
    pub fn report_all_directories(&mut self, view: &View) {
        let Images { ruled, recent, due, .. } = self;
        recent.retain(|(pool, _), _| view.map.pools.contains_key(pool));
        due.extend(ruled.keys().chain(recent.keys()).cloned());
        let pools = view.map.pools.iter().filter(|(_, pool)| pool.applications.contains_key("rbd"));
        due.extend(pools.map(|(id, _)| (*id, String::new())));
    }

    /// Adds the directories that are due to `stats`, and those of its images that are new here.
    pub fn report(
        &mut self,
        view: &View,
        pgs: &Pgs,
        store: &mut LocalStore,
        stats: &mut ImageStats,
        out: &mut Vec<Out>,
    ) {
        stats.used.iter().for_each(|used| self.note_namespace(used.namespace.clone(), false));
        let directory = |(pool, name): &Namespace| HObject::head(*pool, name, "", DIRECTORY);
        let is_primary = |namespace: &Namespace| {
            let Some(pool) = view.map.pool(namespace.0) else { return false };
            let pg = PgId { pool: namespace.0, seed: pool.seed_of_hash(directory(namespace).hash) };
            pgs.get(&pg).is_some_and(|slot| slot.is_primary())
        };
        for namespace in self.take_due(is_primary) {
            match names_in(store, &directory(&namespace)) {
                Ok(names) => {
                    if names.is_empty() {
                        self.recent.remove(&namespace);
                    }
                    stats.directories.insert(namespace, names);
                }
                Err(miss) => {
                    store.fetch(&miss, ReadTarget::Cache, out);
                    self.due.insert(namespace);
                }
            }
        }
    }

    fn take_due(&mut self, is_primary: impl Fn(&Namespace) -> bool) -> Vec<Namespace> {
        if self.batch.is_empty() {
            self.batch = std::mem::take(&mut self.due);
        }
        let batch = std::iter::from_fn(|| self.batch.pop_first());
        batch.filter(is_primary).take(DIRECTORIES_MAX).collect()
    }
}

fn namespace_of_image(rule: &Rule) -> Option<Namespace> {
    rule.image.as_ref().map(|_| (rule.pool, rule.namespace.clone().unwrap_or_default()))
}

fn names_in(store: &Store, directory: &HObject) -> Result<BTreeMap<String, String>, Miss> {
    const ID: &[u8] = b"id_";
    let (mut names, mut left) = (BTreeMap::new(), NAMES_MAX);
    store.omap_scan(directory, None, ID, &mut |key, value| {
        if key.len() + value.len() <= 2 * TEXT_BYTES_MAX
            && let Ok(name) = String::from_slice(value)
        {
            names.insert(String::from_utf8_lossy(&key[ID.len()..]).into_owned(), name);
        }
        left -= 1;
        left > 0
    })?;
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    #[test]
    fn namespaces_with_rules_and_the_latest_others_are_reported() {
        let namespace = |number: usize| (PoolId(1), number.to_string());
        let rule =
            |number: usize| Rule::new(PoolId(1), Some(number.to_string()), Some("disk".into()));
        let rules: Vec<_> = (0..1500).map(|number| (number as u64, rule(number))).collect();
        let mut images = Images::default();
        images.follow_rules(&rules, &[]);
        (0..4000).for_each(|number| images.note_namespace(namespace(number), true));

        let reports = [(); 3].map(|()| images.take_due(|_| true));
        assert!(reports.iter().all(|report| report.len() <= DIRECTORIES_MAX));
        let expected: BTreeSet<_> =
            (0..1500).chain(4000 - RECENT_MAX..4000).map(namespace).collect();
        assert!(BTreeSet::from_iter(reports.concat()) == expected);

        images.follow_rules(&rules[..1], &rules);
        assert_eq!(images.ruled, [(namespace(0), 1)].into());
    }
}
