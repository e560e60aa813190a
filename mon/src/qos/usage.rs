//! What each tenant does, summed over the last reports of all cores of all OSDs.

use crate::services::Services;
use messenger::messages::qos::{Tenant, Totals};
use std::collections::BTreeMap;
use std::time::Duration;
use types::OsdId;

/// A tenant's figures, each per second.
#[derive(Debug, Clone, Default)]
pub struct Rates {
    pub reads: f64,
    pub writes: f64,
    pub read_bytes: f64,
    pub write_bytes: f64,
    latency_ns: f64,
    share_wait_ns: f64,
    limit_wait_ns: f64,
}

impl Rates {
    fn add(&mut self, reads: Totals, writes: Totals, span: Duration) {
        let rate = |total: u64| total as f64 / span.as_secs_f64().max(0.001);
        self.reads += rate(reads.count);
        self.writes += rate(writes.count);
        self.read_bytes += rate(reads.bytes);
        self.write_bytes += rate(writes.bytes);
        for totals in [reads, writes] {
            self.latency_ns += rate(totals.latency_ns);
            self.share_wait_ns += rate(totals.share_wait_ns);
            self.limit_wait_ns += rate(totals.limit_wait_ns);
        }
    }

    pub fn requests(&self) -> f64 {
        self.reads + self.writes
    }

    /// The mean latency, and the parts of it that were spent waiting for the share and for a limit, in microseconds.
    pub fn means_us(&self) -> [u64; 3] {
        [self.latency_ns, self.share_wait_ns, self.limit_wait_ns]
            .map(|sum| (sum / self.requests() / 1e3) as u64)
    }
}

/// A tenant as people know it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Label<'a> {
    pub pool: &'a str,
    pub namespace: &'a str,
    /// The name of an image, or its ID while no OSD has reported the name. Empty for other tenants.
    pub image: &'a str,
    /// Empty for an image, and where keys are not shown.
    pub key: &'a str,
}

fn label<'a>(s: &'a Services, tenant: &'a Tenant, shows_keys: bool) -> Option<Label<'a>> {
    let (pool, image, key) = match tenant.image() {
        Some((pool, id)) => {
            let names = s.stats.images.directory(&(pool, tenant.namespace.clone()));
            (pool, names.and_then(|names| names.get(id)).map_or(id, String::as_str), "")
        }
        None => (tenant.pool, "", if shows_keys { tenant.name.as_str() } else { "" }),
    };
    Some(Label { pool: s.osd.map().pool_name(pool)?, namespace: &tenant.namespace, image, key })
}

/// The tenants of one OSD or of all, the one with the most requests first. Without `shows_keys`, the keys of a
/// namespace count as one tenant.
pub fn busiest(s: &Services, osd: Option<OsdId>, shows_keys: bool) -> Vec<(Label<'_>, Rates)> {
    let mut sums = BTreeMap::<_, Rates>::new();
    for (_, stats) in s.qos.reports().filter(|(of, _)| osd.is_none_or(|osd| osd == *of)) {
        for used in &stats.used {
            if let Some(label) = label(s, &used.tenant, shows_keys) {
                sums.entry(label).or_default().add(used.reads, used.writes, stats.span);
            }
        }
    }
    let mut all: Vec<_> = sums.into_iter().collect();
    all.sort_by(|(_, a), (_, b)| b.requests().total_cmp(&a.requests()));
    all
}

/// A tenant in the JSON of `ceph osd top` and of `/api/status`.
pub fn json((label, rates): &(Label<'_>, Rates)) -> serde_json::Value {
    let [latency_us, share_wait_us, limit_wait_us] = rates.means_us();
    let named = |name: &'_ str| Some(name.to_owned()).filter(|name| !name.is_empty());
    serde_json::json!({
        "pool": label.pool,
        "namespace": label.namespace,
        "image": named(label.image),
        "key": named(label.key),
        "reads_per_second": rates.reads.ceil() as u64,
        "writes_per_second": rates.writes.ceil() as u64,
        "read_bytes_per_second": rates.read_bytes as u64,
        "write_bytes_per_second": rates.write_bytes as u64,
        "latency_us": latency_us,
        "share_wait_us": share_wait_us,
        "limit_wait_us": limit_wait_us,
    })
}
