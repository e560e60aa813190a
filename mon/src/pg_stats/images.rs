//! Block images and what clients do with them, summed over the last reports of all cores of all OSDs.

use super::totals::{Totals, from_rate, to_rate};
use messenger::messages::image_stats::{ImageStats, ImageUse, Namespace};
use messenger::messages::op_totals::OpTotals;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Instant, OsdId};

/// A core reports each directory every minute.
const NAMES_HOLD: Duration = Duration::from_secs(150);

/// Reads or writes, each figure for a second.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Rate {
    pub operations: f64,
    pub bytes: f64,
    waited_ns: f64,
}

impl Rate {
    fn figures(totals: OpTotals, span: Duration) -> [u64; 3] {
        let bytes = totals.in_bytes.saturating_add(totals.out_bytes);
        [totals.count, bytes, totals.latency_ns].map(|total| to_rate(total, span))
    }
    fn of(figures: [u64; 3]) -> Self {
        let [operations, bytes, waited_ns] = figures.map(from_rate);
        Self { operations, bytes, waited_ns }
    }
    /// Of an average operation; 0 for none.
    pub fn latency_ns(&self) -> f64 {
        if self.operations > 0.0 { self.waited_ns / self.operations } else { 0.0 }
    }
}

#[derive(Debug, PartialEq)]
pub struct Image<'a> {
    pub namespace: &'a Namespace,
    /// Its id while no OSD has told the name.
    pub name: &'a str,
    pub reads: Rate,
    pub writes: Rate,
}

impl Image<'_> {
    pub fn operations(&self) -> f64 {
        self.reads.operations + self.writes.operations
    }
}

#[derive(Debug, Default)]
pub struct Images {
    /// The figures of reads and then of writes, by image ID.
    pub used: Totals<(Namespace, String), 6>,
    /// Grows when a directory changes.
    pub names_version: u64,
    directories: BTreeMap<Namespace, Directory>,
}

#[derive(Debug, Default)]
struct Directory {
    reported_at: Instant,
    /// By ID.
    names: BTreeMap<String, String>,
    /// By name. It is made when a rule without an image needs it.
    ids: OnceCell<BTreeMap<String, String>>,
}

impl Images {
    pub fn on_report(&mut self, now: Instant, osd: OsdId, stats: ImageStats) {
        for (namespace, names) in stats.directories {
            if self.directory(&namespace) != Some(&names) {
                self.names_version += 1;
                self.directories
                    .insert(namespace.clone(), Directory { names, ..Default::default() });
            }
            self.directories.entry(namespace).or_default().reported_at = now;
        }
        let row = |ImageUse { namespace, id, reads, writes }| {
            let ([a, b, c], [d, e, f]) =
                (Rate::figures(reads, stats.span), Rate::figures(writes, stats.span));
            ((namespace, id), [a, b, c, d, e, f])
        };
        self.used.on_report(now, (osd, stats.core), stats.used.into_iter().map(row).collect());
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.directories.retain(|_, directory| now < directory.reported_at + NAMES_HOLD);
    }

    /// The names of a namespace's images by their IDs, if an OSD has reported them.
    pub fn directory(&self, namespace: &Namespace) -> Option<&BTreeMap<String, String>> {
        self.directories.get(namespace).map(|directory| &directory.names)
    }

    pub fn id_of(&self, namespace: &Namespace, name: &str) -> Option<&String> {
        let Directory { names, ids, .. } = self.directories.get(namespace)?;
        let inverse = || names.iter().map(|(id, name)| (name.clone(), id.clone())).collect();
        ids.get_or_init(inverse).get(name)
    }

    /// Every image that is known, the busiest first.
    pub fn all(&self) -> Vec<Image<'_>> {
        let idle = |namespace, name| Image {
            namespace,
            name,
            reads: Rate::default(),
            writes: Rate::default(),
        };
        let mut images = BTreeMap::new();
        for (namespace, Directory { names, .. }) in &self.directories {
            images.extend(
                names.iter().map(|(id, name)| ((namespace, id), idle(namespace, name.as_str()))),
            );
        }
        for ((namespace, id), &[a, b, c, d, e, f]) in self.used.sums() {
            let image = images.entry((namespace, id)).or_insert(idle(namespace, id));
            (image.reads, image.writes) = (Rate::of([a, b, c]), Rate::of([d, e, f]));
        }
        let mut images: Vec<_> = images.into_values().collect();
        images.sort_by(|a, b| b.operations().total_cmp(&a.operations()).then(a.name.cmp(b.name)));
        images
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pg_stats::totals::REPORT_HOLDS;
    use types::PoolId;

    #[test]
    fn rates_of_osds_are_summed_under_the_name_that_one_of_them_tells() {
        let namespace = (PoolId(1), String::new());
        let report = |seconds, count| {
            let writes = OpTotals { count, latency_ns: 700 * count, ..OpTotals::default() };
            let used = vec![ImageUse {
                namespace: namespace.clone(),
                id: "a1".into(),
                reads: OpTotals::default(),
                writes,
            }];
            ImageStats { span: Duration::from_secs(seconds), used, ..ImageStats::default() }
        };
        let first = |images: &Images| {
            let Image { name, writes, .. } = images.all()[0];
            format!("{name} {} {}", writes.operations, writes.latency_ns())
        };
        let mut images = Images::default();
        images.on_report(Instant::ZERO, OsdId(0), report(5, 500));
        assert_eq!(first(&images), "a1 100 700");
        let directories = [(namespace.clone(), [("a1".into(), "disk".into())].into())].into();
        images.on_report(Instant::ZERO, OsdId(1), ImageStats { directories, ..report(2, 40) });
        assert_eq!(first(&images), "disk 120 700");
        images.used.expire(Instant::ZERO + REPORT_HOLDS, &Default::default());
        assert_eq!(first(&images), "disk 0 0");
    }
}
