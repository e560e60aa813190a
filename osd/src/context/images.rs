//! Operations counted by block image, for `rbd perf image` and the web page.
//!
//! The name of a data object has its image's id. The monitor reads no objects, so the primary of each `rbd_directory`
//! tells it which name belongs to an id.

use super::{LocalStore, Out, Pgs, ReadTarget};
use crate::client_op::ClientOp;
use crate::map::View;
use crate::observe::Kind;
use messenger::messages::image_stats::{ImageStats, ImageUse, Namespace};
use messenger::messages::op_totals::OpTotals;
use seastore::{Miss, Store};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{Decode, HObject, PgId, PoolId};

const DIRECTORY: &str = "rbd_directory";
/// Clients choose ids and namespaces, so their number and length in a report are bounded.
const COUNTED_MAX: usize = 1024;
const NAMES_MAX: usize = 4096;
const TEXT_BYTES_MAX: usize = 128;

#[derive(Debug, Default)]
pub struct Images {
    /// Since the last report, by what the names of their objects have in common.
    used: BTreeMap<String, ImageUse>,
    /// Those in which images were seen, and those whose directory is told with the next report.
    namespaces: BTreeSet<Namespace>,
    due: BTreeSet<Namespace>,
}

impl Images {
    /// `op` is answered with `out_bytes`.
    pub fn note(&mut self, op: &ClientOp, out_bytes: u64, latency: Duration) {
        let (object, is_write) = (&op.request.object, op.track.kind != Kind::Read);
        let data = object.name.strip_prefix("rbd_data.").and_then(|rest| rest.rsplit_once('.'));
        let Some((image, _)) = data else {
            if object.name == DIRECTORY && is_write {
                self.note_namespace((object.pool, object.nspace.clone()), true);
            }
            return;
        };
        if !self.used.contains_key(image) {
            self.add(image, object);
        }
        let Some(used) = self.used.get_mut(image) else { return };
        let totals = if is_write { &mut used.writes } else { &mut used.reads };
        let (in_bytes, latency_ns) = (op.track.in_bytes, latency.as_nanos() as u64);
        *totals = totals.plus(OpTotals { count: 1, in_bytes, out_bytes, timed: 1, latency_ns });
    }

    fn add(&mut self, image: &str, object: &HObject) {
        if self.used.len() == COUNTED_MAX || image.len() + object.nspace.len() > TEXT_BYTES_MAX {
            return;
        }
        // Data in another pool than the image's have that one's number before the id.
        let elsewhere =
            image.split_once('.').and_then(|(pool, id)| Some((PoolId(pool.parse().ok()?), id)));
        let (pool, id) = elsewhere.unwrap_or((object.pool, image));
        let (namespace, none) = ((pool, object.nspace.clone()), OpTotals::default());
        self.note_namespace(namespace.clone(), false);
        self.used
            .insert(image.into(), ImageUse { namespace, id: id.into(), reads: none, writes: none });
    }

    fn note_namespace(&mut self, namespace: Namespace, has_changed: bool) {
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

    /// Adds what has happened since the last call to `stats`.
    pub fn report(
        &mut self,
        view: &View,
        pgs: &Pgs,
        store: &mut LocalStore,
        stats: &mut ImageStats,
        out: &mut Vec<Out>,
    ) {
        stats.used.extend(std::mem::take(&mut self.used).into_values());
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
