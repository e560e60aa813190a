//! The counters and sizes of images and namespaces.
//!
//! Counters belong to a name, as a series in Prometheus does. If they moved with a renamed image,
//! a series would fall, or jump by requests that were already billed under the former name.

use super::selection::Selection;
use super::surveys::{Survey, Surveys};
use crate::pg_stats::images::Images;
use messenger::messages::image_counts::Traffic;
use messenger::messages::image_stats::Namespace;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;
use types::{Instant, PoolId};

/// A removed image keeps its counters for at least this long, so that a scrape gets the last ones.
pub const HOLD: Duration = Duration::from_secs(300);
/// The images whose counts wait for a name. Clients choose the IDs, so they need a bound.
pub const UNNAMED_MAX: usize = 131_072;
/// The entries of each map that one tick reviews.
const SWEPT_PER_TICK: usize = 1000;

/// A namespace, and the name or the ID of an image in it.
pub type Key = (Namespace, String);

/// In bytes, with all snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    pub used: u64,
    pub provisioned: u64,
}

/// What a survey has found of an image, or without one of a whole namespace.
#[derive(Debug, Clone)]
pub struct Finding {
    pub namespace: String,
    pub image: Option<FoundImage>,
    pub size: Size,
}

#[derive(Debug, Clone)]
pub struct FoundImage {
    pub id: String,
    /// `None` in the trash.
    pub name: Option<String>,
    pub data_pool: PoolId,
}

/// What is known under one name.
#[derive(Debug, Default)]
pub struct Series {
    /// `None` before its first request, which saves the memory of idle images.
    pub traffic: Option<Box<Traffic>>,
    pub size: Option<Size>,
    measured_at: Instant,
    seen_at: Instant,
}

/// What is known of one ID.
#[derive(Debug, Default)]
struct Identity {
    /// `None` in the trash.
    name: Option<String>,
    /// `None` before its first survey.
    data_pool: Option<PoolId>,
    seen_at: Instant,
}

#[derive(Debug, Default)]
pub struct Table {
    series: BTreeMap<Key, Series>,
    /// The keys of `series` that have a size, by their used bytes.
    by_size: BTreeSet<(u64, Key)>,
    identities: BTreeMap<Key, Identity>,
    /// The counts of IDs without a name, each with the time of its first.
    unnamed: BTreeMap<Key, (Traffic, Instant)>,
    namespaces: BTreeMap<Namespace, (Size, Instant)>,
    /// The requests that no series has, because a bound was reached or their image was not found.
    pub uncounted: u64,
    /// Where the sweeps of `series`, `identities` and `unnamed` continue.
    cursors: [Option<Key>; 3],
    namespace_cursor: Option<Namespace>,
}

impl Table {
    /// Adds requests for the objects of an image in `data_pool`. Returns whether the image is new.
    pub(crate) fn count(
        &mut self,
        now: Instant,
        id: Key,
        data_pool: PoolId,
        traffic: &Traffic,
        directories: &Images,
    ) -> bool {
        let is_new = !self.identities.contains_key(&id) && !self.unnamed.contains_key(&id);
        if let Some(name) = listed_name(directories, &id) {
            self.identify(now, &id, Some(name.clone()));
        }
        if let Some(identity) = self.identities.get(&id) {
            // A client of any pool can name its objects after an image, and so add to its bill.
            let is_own = identity.data_pool.is_none_or(|own| own == data_pool);
            if let Some(name) = identity.name.clone().filter(|_| is_own) {
                self.add(now, (id.0, name), traffic);
            }
        } else if !is_new || self.unnamed.len() < UNNAMED_MAX {
            self.unnamed.entry(id).or_insert((Traffic::default(), now)).0.add(traffic);
        } else {
            self.uncounted = self.uncounted.saturating_add(traffic.requests());
        }
        is_new
    }

    fn add(&mut self, now: Instant, name: Key, traffic: &Traffic) {
        let series = self.series.entry(name).or_default();
        series.traffic.get_or_insert_default().add(traffic);
        series.seen_at = series.seen_at.max(now);
    }

    /// Notes the name of an ID, which gets the counts that have waited for it.
    fn identify(&mut self, now: Instant, id: &Key, name: Option<String>) -> &mut Identity {
        if let (Some((traffic, _)), Some(name)) = (self.unnamed.remove(id), &name) {
            self.add(now, (id.0.clone(), name.clone()), &traffic);
        }
        let identity = self.identities.entry(id.clone()).or_default();
        (identity.name, identity.seen_at) = (name, identity.seen_at.max(now));
        identity
    }

    pub(crate) fn record(&mut self, survey: Survey, finding: Finding, directories: &Images) {
        let (namespace, size, at) = ((survey.pool, finding.namespace), finding.size, survey.began);
        let Some(FoundImage { id, name, data_pool }) = finding.image else {
            self.namespaces.insert(namespace, (size, at));
            return;
        };
        let id = (namespace, id);
        // An OSD reports a change within seconds, and a survey may take minutes.
        let name = listed_name(directories, &id).cloned().or(name);
        self.identify(at, &id, name.clone()).data_pool = Some(data_pool);
        let Some(name) = name else { return };

        let key = (id.0, name);
        let series = self.series.entry(key.clone()).or_default();
        (series.measured_at, series.seen_at) = (at, series.seen_at.max(at));
        if let Some(before) = series.size.replace(size) {
            self.by_size.remove(&(before.used, key.clone()));
        }
        self.by_size.insert((size.used, key));
    }

    /// Reviews some entries, and drops those that a survey has not found or that are not selected.
    pub(crate) fn sweep(
        &mut self,
        now: Instant,
        selection: &Selection,
        surveys: &Surveys,
        directories: &Images,
    ) {
        let is_current = |(pool, namespace): &Namespace, until: Instant| {
            selection.has(*pool, namespace)
                && surveys.last_good(*pool).is_none_or(|survey| survey.began <= until)
        };
        let [of_series, of_identities, of_unnamed] = &mut self.cursors;
        sweep(&mut self.series, of_series, |key, series| {
            let is_stale = !is_current(&key.0, series.measured_at);
            if let Some(size) = series.size.take_if(|_| is_stale) {
                self.by_size.remove(&(size.used, key.clone()));
            }
            is_current(&key.0, series.seen_at + HOLD)
        });
        sweep(&mut self.identities, of_identities, |id, it| is_current(&id.0, it.seen_at + HOLD));
        sweep(&mut self.namespaces, &mut self.namespace_cursor, |it, (_, at)| is_current(it, *at));

        let mut named = Vec::new();
        sweep(&mut self.unnamed, of_unnamed, |id, (traffic, since)| {
            let name = listed_name(directories, id);
            let is_kept = name.is_some() || is_current(&id.0, *since + HOLD);
            if !is_kept {
                self.uncounted = self.uncounted.saturating_add(traffic.requests());
            }
            named.extend(name.map(|name| (id.clone(), name.clone())));
            is_kept
        });
        for (id, name) in named {
            self.identify(now, &id, Some(name));
        }
    }

    /// The images that follow `after`, in order.
    pub fn images(&self, after: Option<&Key>) -> impl Iterator<Item = (&Key, &Series)> {
        self.series.range(following(after))
    }

    /// The namespaces that follow `after`, in order. A size includes the trash.
    pub fn namespaces(
        &self,
        after: Option<&Namespace>,
    ) -> impl Iterator<Item = (&Namespace, Size)> {
        self.namespaces.range(following(after)).map(|(namespace, (size, _))| (namespace, *size))
    }

    /// The images that have a size, the one that uses most first.
    pub fn largest(&self) -> impl Iterator<Item = (&Key, Size)> {
        self.by_size.iter().rev().filter_map(|(_, key)| Some((key, self.series.get(key)?.size?)))
    }
}

/// The name that an OSD has read in the directory of the image's namespace.
fn listed_name<'a>(directories: &'a Images, (namespace, id): &Key) -> Option<&'a String> {
    directories.directory(namespace)?.get(id)
}

fn following<K: Clone>(after: Option<&K>) -> (Bound<K>, Bound<K>) {
    (after.cloned().map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
}

/// Applies `keep` to the entries that follow `cursor`. After the last it starts from the first.
fn sweep<K: Ord + Clone, V>(
    map: &mut BTreeMap<K, V>,
    cursor: &mut Option<K>,
    mut keep: impl FnMut(&K, &mut V) -> bool,
) {
    let (start, _) = following(cursor.as_ref());
    let rest = map.range((start.clone(), Bound::Unbounded));
    *cursor = rest.map(|(key, _)| key).nth(SWEPT_PER_TICK - 1).cloned();
    let end = cursor.clone().map_or(Bound::Unbounded, Bound::Included);
    map.extract_if((start, end), |key, value| !keep(key, value)).for_each(drop);
}
