//! The busiest tenants, as metrics and for `/api/status`. Neither names a key, because they are served without one.

use crate::qos::usage::{self, Detail, Label, Rates};
use crate::services::Services;
use crate::viewer::Viewer;
use serde_json::Value;
use types::prometheus::Exposition;

/// This bounds the number of series.
const TENANTS_MAX: usize = 50;

type Figure = fn(&Rates) -> f64;

#[rustfmt::skip]
const GAUGES: [(&str, &str, Figure); 7] = [
    ("kermes_tenant_reads_per_second", "Reads of a busy tenant.", |r| r.reads),
    ("kermes_tenant_writes_per_second", "Writes of a busy tenant.", |r| r.writes),
    ("kermes_tenant_read_bytes_per_second", "Data that a busy tenant reads.", |r| r.read_bytes),
    ("kermes_tenant_write_bytes_per_second", "Data that a busy tenant writes.", |r| r.write_bytes),
    ("kermes_tenant_latency_seconds", "Mean latency of a busy tenant at the OSDs.", |r| r.means_us()[0] as f64 / 1e6),
    ("kermes_tenant_share_wait_seconds", "The part of it spent waiting for its share.", |r| r.means_us()[1] as f64 / 1e6),
    ("kermes_tenant_limit_wait_seconds", "The part of it spent waiting for a limit.", |r| r.means_us()[2] as f64 / 1e6),
];

fn busiest(s: &Services) -> Vec<(Label<'_>, Rates)> {
    let viewer = Viewer::without_key(&s.config);
    usage::busiest(s, None, Detail::SeenBy(&viewer)).into_iter().take(TENANTS_MAX).collect()
}

pub(super) fn metrics(s: &Services, out: &mut Exposition) {
    let tenants = busiest(s);
    for (name, help, figure) in GAUGES {
        let mut metric = out.metric(name, "gauge", help);
        for (Label { pool, namespace, image, .. }, rates) in &tenants {
            metric
                .add(&[("pool", pool), ("namespace", namespace), ("image", image)], figure(rates));
        }
    }
}

pub(super) fn summaries(s: &Services) -> Value {
    busiest(s).iter().map(usage::json).collect()
}
