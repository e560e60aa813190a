//! The quotas of namespaces and their usage, as metrics of the pools whose names may be served.

use crate::namespace_quotas::{self, Status};
use crate::services::Services;
use crate::viewer::Viewer;
use types::prometheus::Exposition;

type Figure = fn(&Status<'_>) -> u64;

#[rustfmt::skip]
const GAUGES: [(&str, &str, Figure); 5] = [
    ("kermes_namespace_quota_bytes", "Quota of a namespace in bytes; 0: none.", |s| s.quota.max_bytes),
    ("kermes_namespace_quota_objects", "Quota of a namespace in objects; 0: none.", |s| s.quota.max_objects),
    ("kermes_namespace_quota_used_bytes", "Bytes that count against it; absent until all PGs have counted.", |s| s.used.bytes),
    ("kermes_namespace_quota_used_objects", "Objects that count against it; absent until all PGs have counted.", |s| s.used.objects),
    ("kermes_namespace_quota_full", "1 while the writes of a namespace wait for its quota.", |s| s.is_full.into()),
];

pub(super) fn metrics(s: &Services, out: &mut Exposition) {
    let (map, viewer) = (s.osd.map(), Viewer::without_key(&s.config));
    let is_seen = |status: &Status<'_>| viewer.sees(map, status.pool, status.namespace);
    let all = Vec::from_iter(namespace_quotas::all(s, map).filter(is_seen));
    if all.is_empty() {
        return;
    }
    for (name, help, figure) in GAUGES {
        let (mut metric, is_usage) = (out.metric(name, "gauge", help), name.contains("_used_"));
        // A partial sum would show as a drop of the usage.
        for status in all.iter().filter(|status| status.is_counted || !is_usage) {
            let labels = [("pool", status.pool_name), ("namespace", status.namespace)];
            metric.add(&labels, figure(status) as f64);
        }
    }
}
