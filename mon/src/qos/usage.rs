//! What each tenant does, summed over the last reports of all cores of all OSDs.

use crate::pg_stats::totals::from_rate;
use crate::qos_state::Figures;
use crate::services::Services;
use crate::viewer::Viewer;
use messenger::messages::qos::{Tenant, is_missed};
use std::collections::BTreeMap;
use types::{OsdId, PoolId};

/// A target counts as missed only with this many late requests in the last reports. Fewer may be one stall.
const LATE_MIN: u64 = 10;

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
    /// Its latency target, or 0.
    pub target_us: u64,
    /// The requests that had a target, and those of them that have taken longer. These two are counts.
    with_target: u64,
    late: u64,
}

impl Rates {
    fn of(figures: &Figures) -> Self {
        let [rates @ .., targets, targets_us, with_target, late] = *figures;
        let [reads, writes, read_bytes, write_bytes, latency_ns, share_wait_ns, limit_wait_ns] =
            rates.map(from_rate);
        Self {
            reads,
            writes,
            read_bytes,
            write_bytes,
            latency_ns,
            share_wait_ns,
            limit_wait_ns,
            target_us: targets_us / targets.max(1),
            with_target,
            late,
        }
    }

    pub fn requests(&self) -> f64 {
        self.reads + self.writes
    }

    /// The part of its requests that have taken longer than its target.
    pub fn late_percent(&self) -> f64 {
        100.0 * self.late as f64 / self.with_target.max(1) as f64
    }

    pub fn is_target_missed(&self) -> bool {
        self.late >= LATE_MIN && is_missed(self.late, self.with_target)
    }

    /// The mean latency, and the parts of it that were spent waiting for the share and for a limit, in microseconds.
    pub fn means_us(&self) -> [u64; 3] {
        [self.latency_ns, self.share_wait_ns, self.limit_wait_ns]
            .map(|sum| (sum / self.requests() / 1e3) as u64)
    }
}

/// What labels name. Tenants with the same label count as one.
#[derive(Clone, Copy)]
pub enum Detail<'a> {
    /// The namespaces and images that this viewer sees, and otherwise only pools.
    SeenBy(&'a Viewer),
    Images,
    /// Images, and the keys of other tenants.
    Keys,
}

/// A tenant as people know it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Label<'a> {
    pub pool: &'a str,
    pub pool_id: PoolId,
    pub namespace: &'a str,
    /// The name of an image, or its ID while no OSD has reported the name. Empty for other tenants.
    pub image: &'a str,
    /// Empty for an image, and where keys are not shown.
    pub key: &'a str,
}

impl Label<'_> {
    /// `pool[/namespace][/image]`. Clients choose these names, and a terminal would obey their control characters.
    pub fn path(&self) -> String {
        let parts = [self.pool, self.namespace, self.image].into_iter();
        let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
        parts.join("/")
    }
}

fn label<'a>(s: &'a Services, tenant: &'a Tenant, detail: Detail<'_>) -> Option<Label<'a>> {
    let listed_in = tenant.image().map_or(tenant.pool, |(pool, _)| pool);
    let is_hidden = matches!(detail, Detail::SeenBy(viewer) if !viewer.sees(s.osd.map(), listed_in, &tenant.namespace));
    let (pool, image, key) = match tenant.image() {
        _ if is_hidden => (listed_in, "", ""),
        Some((pool, id)) => {
            let names = s.stats.images.directory(&(pool, tenant.namespace.clone()));
            (pool, names.and_then(|names| names.get(id)).map_or(id, String::as_str), "")
        }
        None => (
            tenant.pool,
            "",
            if matches!(detail, Detail::Keys) { tenant.name.as_str() } else { "" },
        ),
    };
    Some(Label {
        pool: s.osd.map().pool_name(pool)?,
        pool_id: pool,
        namespace: if is_hidden { "" } else { &tenant.namespace },
        image,
        key,
    })
}

/// The tenants of one OSD or of all, the one with the most requests first.
pub fn busiest<'a>(
    s: &'a Services,
    osd: Option<OsdId>,
    detail: Detail<'_>,
) -> Vec<(Label<'a>, Rates)> {
    match osd {
        Some(osd) => sums(s, detail, s.qos.used.rows_of(osd)),
        None => sums(s, detail, s.qos.used.sums()),
    }
}

/// The tenants that miss their latency targets, the one with the most requests first.
pub fn with_missed_targets(s: &Services) -> Vec<(Label<'_>, Rates)> {
    let mut all =
        sums(s, Detail::Images, s.qos.used.sums().filter(|(_, sum)| Rates::of(sum).target_us > 0));
    all.retain(|(_, rates)| rates.is_target_missed());
    all
}

fn sums<'a>(
    s: &'a Services,
    detail: Detail<'_>,
    rows: impl Iterator<Item = (&'a Tenant, &'a Figures)>,
) -> Vec<(Label<'a>, Rates)> {
    let mut sums = BTreeMap::<_, Figures>::new();
    for (tenant, row) in rows {
        if let Some(label) = label(s, tenant, detail) {
            let sum = sums.entry(label).or_default();
            sum.iter_mut().zip(row).for_each(|(sum, more)| *sum = sum.saturating_add(*more));
        }
    }
    let mut all: Vec<_> = sums.into_iter().map(|(label, sum)| (label, Rates::of(&sum))).collect();
    all.sort_by(|(_, a), (_, b)| b.requests().total_cmp(&a.requests()));
    all
}

/// A tenant in the JSON of `ceph osd top` and of `/api/status`.
pub fn json((label, rates): &(Label<'_>, Rates)) -> serde_json::Value {
    let [latency_us, share_wait_us, limit_wait_us] = rates.means_us();
    let named = |name: &'_ str| Some(name.to_owned()).filter(|name| !name.is_empty());
    let has_target = rates.target_us > 0;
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
        "latency_target_us": has_target.then_some(rates.target_us),
        "late_percent": has_target.then(|| rates.late_percent().round() as u64),
        "is_target_missed": rates.is_target_missed(),
    })
}
