//! Block images and what clients do with them, summed over the last reports of all cores of all OSDs.

use messenger::messages::image_stats::{ImageStats, Namespace};
use messenger::messages::op_totals::OpTotals;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Instant, OsdId};

/// A core with operations reports every five seconds, and tells each directory every minute.
const USE_HOLDS: Duration = Duration::from_secs(7);
const NAMES_HOLD: Duration = Duration::from_secs(150);

/// Reads or writes, each figure for a second.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Rate {
    pub operations: f64,
    pub bytes: f64,
    waited_ns: f64,
}

impl Rate {
    fn add(&mut self, totals: OpTotals, span: Duration) {
        let seconds = span.as_secs_f64().max(0.001);
        self.operations += totals.count as f64 / seconds;
        self.bytes += (totals.in_bytes as f64 + totals.out_bytes as f64) / seconds;
        self.waited_ns += totals.latency_ns as f64 / seconds;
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

/// Each entry with the time at which it came.
#[derive(Debug, Default)]
pub struct Images {
    reports: BTreeMap<(OsdId, u16), (Instant, ImageStats)>,
    names: BTreeMap<Namespace, (Instant, BTreeMap<String, String>)>,
}

impl Images {
    pub fn on_report(&mut self, now: Instant, osd: OsdId, mut stats: ImageStats) {
        let directories = std::mem::take(&mut stats.directories).into_iter();
        self.names.extend(directories.map(|(namespace, names)| (namespace, (now, names))));
        self.reports.insert((osd, stats.core), (now, stats));
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.reports.retain(|_, (at, _)| now < *at + USE_HOLDS);
        self.names.retain(|_, (at, _)| now < *at + NAMES_HOLD);
    }

    /// The names of a namespace's images by their IDs, if an OSD has reported them.
    pub fn directory(&self, namespace: &Namespace) -> Option<&BTreeMap<String, String>> {
        self.names.get(namespace).map(|(_, names)| names)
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
        for (namespace, (_, names)) in &self.names {
            images.extend(
                names.iter().map(|(id, name)| ((namespace, id), idle(namespace, name.as_str()))),
            );
        }
        for (_, stats) in self.reports.values() {
            for used in &stats.used {
                let image = images
                    .entry((&used.namespace, &used.id))
                    .or_insert(idle(&used.namespace, &used.id));
                image.reads.add(used.reads, stats.span);
                image.writes.add(used.writes, stats.span);
            }
        }
        let mut images: Vec<_> = images.into_values().collect();
        images.sort_by(|a, b| b.operations().total_cmp(&a.operations()).then(a.name.cmp(b.name)));
        images
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::messages::image_stats::ImageUse;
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
        images.on_tick(Instant::ZERO + USE_HOLDS);
        assert_eq!(first(&images), "disk 0 0");
    }
}
