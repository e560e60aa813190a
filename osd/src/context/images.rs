//! The names of block images, for their statistics and their limits.
//!
//! The name of a data object has its image's id. The monitor reads no objects, so the primary of each `rbd_directory`
//! tells it which name belongs to an id.

use super::{LocalStore, Out, Pgs, ReadTarget};
use crate::client_op::ClientOp;
use crate::map::View;
use crate::observe::Kind;
use messenger::messages::image_stats::{ImageStats, Namespace};
use seastore::{Miss, Store};
use std::collections::{BTreeMap, BTreeSet};
use types::{Decode, HObject, PgId};

const DIRECTORY: &str = "rbd_directory";
/// Clients choose ids and namespaces, so their number and length in a report are bounded.
const COUNTED_MAX: usize = 1024;
const NAMES_MAX: usize = 16_384;
const TEXT_BYTES_MAX: usize = 128;

#[derive(Debug, Default)]
pub struct Images {
    /// Those in which images were seen, and those whose directory is told with the next report.
    namespaces: BTreeSet<Namespace>,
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

    /// Has the directory of a namespace reported from now on, and with `has_changed` in the next report.
    pub fn note_namespace(&mut self, namespace: Namespace, has_changed: bool) {
        let is_new =
            self.namespaces.len() < COUNTED_MAX && self.namespaces.insert(namespace.clone());
        if is_new || has_changed && self.namespaces.contains(&namespace) {
            self.due.insert(namespace);
        }
    }

    /// The next report has all directories of which this shard is the primary.
    pub fn report_all_directories(&mut self, view: &View) {
        let Images { namespaces, due, .. } = self;
        namespaces.retain(|(pool, _)| view.map.pools.contains_key(pool));
        due.extend(namespaces.iter().cloned());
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
        for namespace in std::mem::take(&mut self.due) {
            let object = HObject::head(namespace.0, &namespace.1, "", DIRECTORY);
            let Some(pool) = view.map.pool(object.pool) else { continue };
            let pg = PgId { pool: object.pool, seed: pool.seed_of_hash(object.hash) };
            if !pgs.get(&pg).is_some_and(|slot| slot.is_primary()) {
                continue;
            }
            match names_in(store, &object) {
                Ok(names) => drop(stats.directories.insert(namespace, names)),
                Err(miss) => {
                    store.fetch(&miss, ReadTarget::Cache, out);
                    self.due.insert(namespace);
                }
            }
        }
    }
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
