//! The metrics of images and namespaces. Those that begin with `ceph_` are as in Ceph's exporter.

use crate::image_table::selection::Selection;
use crate::image_table::table::{Key, Size};
use crate::services::Services;
use messenger::messages::image_counts::{BOUNDS_US, Counts};
use messenger::messages::image_stats::Namespace;
use serde_json::{Value, json};
use types::prometheus::{Exposition, Metric};

/// The images or namespaces of one step, which takes about 2 ms for them.
const ROWS_PER_STEP: usize = 200;

type Labels<'a> = Vec<(&'a str, &'a str)>;
type Figure = fn(&Counts) -> u64;

#[rustfmt::skip]
const COUNTERS: [(&str, &str, Figure); 4] = [
    ("ops", "Number of an image's", |counts| counts.requests),
    ("bytes", "Data of an image's", |counts| counts.bytes),
    ("latency_sum", "Total latency in nanoseconds of an image's", |counts| counts.latency_ns),
    ("latency_count", "Number in the total latency of an image's", |counts| counts.requests),
];

/// The labels of a namespace, if it is selected.
fn labels<'a>(s: &'a Services, selection: &Selection, of: &'a Namespace) -> Option<Labels<'a>> {
    let pool = s.osd.map().pool_name(of.0).filter(|_| selection.has(of.0, &of.1))?;
    Some(vec![("pool", pool), ("namespace", &of.1)])
}

/// Adds the images that follow `after`. Returns the last one if more may follow.
pub(super) fn images(s: &Services, after: Option<&Key>, out: &mut Exposition) -> Option<Key> {
    let selection = Selection::counted(s.osd.map(), &s.config);
    selection.pools().next()?;
    let step: Vec<_> = s.image_usage.table.images(after).take(ROWS_PER_STEP).collect();
    let mut rows = Vec::new();
    for ((namespace, name), series) in &step {
        let Some(mut labels) = labels(s, &selection, namespace) else { continue };
        labels.push(("image", name));
        rows.push((labels, *series));
    }

    for (index, kind) in ["read", "write"].into_iter().enumerate() {
        let counts = || rows.iter().map(|(it, series)| (it, series.traffic.as_deref()));
        let counts = || counts().map(|(it, traffic)| (it, traffic.map(|both| &both.0[index])));
        for (tail, help, figure) in COUNTERS {
            let (name, help) = (format!("ceph_rbd_{kind}_{tail}"), format!("{help} {kind}s."));
            let mut metric = out.metric(&name, "counter", &help);
            counts().for_each(|(labels, it)| metric.add(labels, it.map_or(0, figure) as f64));
        }
        let name = format!("kermes_rbd_{kind}_latency_seconds");
        let help = format!("Latency of an image's {kind}s at the OSDs.");
        let used = counts().filter_map(|(labels, counts)| Some((labels, counts?)));
        histograms(&mut out.metric(&name, "histogram", &help), used);
    }
    let sized = rows.into_iter().filter_map(|(labels, series)| Some((labels, series.size?)));
    sizes("image", "an image and its snapshots use", &sized.collect::<Vec<_>>(), out);
    step.get(ROWS_PER_STEP - 1).map(|(key, _)| (*key).clone())
}

fn histograms<'a>(
    metric: &mut Metric<'_>,
    rows: impl Iterator<Item = (&'a Labels<'a>, &'a Counts)>,
) {
    let bounds = BOUNDS_US.map(|us| (us as f64 / 1e6).to_string());
    for (labels, counts) in rows {
        let (mut bounded, mut sum): (Labels<'_>, u64) = (labels.clone(), 0);
        let sums = counts.buckets.map(|count| {
            sum = sum.saturating_add(count);
            sum
        });
        let buckets = bounds.iter().map(String::as_str).zip(sums);
        for (bound, sum) in buckets.chain([("+Inf", counts.requests)]) {
            bounded.push(("le", bound));
            metric.add_part("_bucket", &bounded, sum as f64);
            bounded.pop();
        }
        metric.add_part("_sum", labels, counts.latency_ns as f64 / 1e9);
        metric.add_part("_count", labels, counts.requests as f64);
    }
}

fn sizes(owner: &str, users: &str, rows: &[(Labels<'_>, Size)], out: &mut Exposition) {
    let help = format!("Space that {users}, without redundancy.");
    let mut used = out.metric(&format!("kermes_rbd_{owner}_used_bytes"), "gauge", &help);
    rows.iter().for_each(|(labels, size)| used.add(labels, size.used as f64));
    let help = format!("Size that is provisioned for the {owner}.");
    let mut all = out.metric(&format!("kermes_rbd_{owner}_provisioned_bytes"), "gauge", &help);
    rows.iter().for_each(|(labels, size)| all.add(labels, size.provisioned as f64));
}

/// As [`images`], for namespaces. The last step adds the metrics of the statistics themselves.
pub(super) fn namespaces(
    s: &Services,
    after: Option<&Namespace>,
    out: &mut Exposition,
) -> Option<Namespace> {
    let (selection, usage) = (Selection::counted(s.osd.map(), &s.config), &s.image_usage);
    selection.pools().next()?;
    let step: Vec<_> = usage.table.namespaces(after).take(ROWS_PER_STEP).collect();
    let rows = step.iter().filter_map(|(it, size)| Some((labels(s, &selection, it)?, *size)));
    sizes("namespace", "a namespace's images and trash use", &rows.collect::<Vec<_>>(), out);
    if let Some((last, _)) = step.get(ROWS_PER_STEP - 1) {
        return Some((*last).clone());
    }

    let help = "When the sizes of a pool's images were measured; 0: not yet.";
    let mut measured = out.metric("kermes_rbd_measured_timestamp_seconds", "gauge", help);
    for pool in selection.pools() {
        let at = usage.surveys.last_good(pool).map_or(0, |survey| survey.began_wall.sec);
        measured.add(&[("pool", s.osd.map().pool_name(pool).unwrap_or_default())], at.into());
    }
    let help = "Requests for data objects of the selected pools that are in no image's counters.";
    out.single("kermes_rbd_uncounted_ops", "counter", help, usage.table.uncounted as f64);
    None
}

/// The images that use most space, for `/api/status`.
pub(super) fn largest(s: &Services, most: usize) -> Value {
    let selection = Selection::named(s.osd.map(), &s.config);
    let rows = s.image_usage.table.largest().filter_map(|(((pool, namespace), name), size)| {
        let pool = s.osd.map().pool_name(*pool).filter(|_| selection.has(*pool, namespace))?;
        Some(json!({
            "pool": pool,
            "namespace": namespace,
            "name": name,
            "used_bytes": size.used,
            "provisioned_bytes": size.provisioned,
        }))
    });
    rows.take(most).collect()
}
