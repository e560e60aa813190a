//! Quotas of namespaces: which of them are reached, and their health check. docs/full.md#quotas
//!
//! The monitors store the names and limits. The map tells OSDs which namespaces to count, and in
//! which of them writes wait ([`maps::quotas`]).

use crate::health_check::{Check, Severity};
use crate::quota::Quota;
use crate::services::Services;
use maps::OsdMap;
use maps::quotas::{NamespaceId, NamespaceSet, Quotas};
use messenger::messages::namespace_usage::Used;
use types::PoolId;
use types::text::escape;

/// A namespace that has a quota.
#[derive(Debug, Clone, Copy)]
pub struct Status<'a> {
    pub pool: PoolId,
    pub pool_name: &'a str,
    pub namespace: &'a str,
    pub quota: Quota,
    pub used: Used,
    /// All PGs have counted it. Otherwise it may store more than `used`.
    pub is_counted: bool,
    /// The map makes its writes wait.
    pub is_full: bool,
}

impl Status<'_> {
    /// Whether its writes have to wait. Only a complete count ends that.
    fn must_wait(&self) -> bool {
        self.quota.reached_by(self.used).is_some() || self.is_full && !self.is_counted
    }
}

/// The namespaces of one pool of `map` that have quotas, in the order of their names.
pub fn of_pool<'a>(s: &'a Services, map: &'a OsdMap, pool: PoolId) -> Vec<Status<'a>> {
    let (Some(settings), Some(pool_name)) = (map.pool(pool), map.pool_name(pool)) else {
        return Vec::new();
    };
    let full = NamespaceSet::full_in(settings);
    let limits = s.namespace_quotas.view().range((pool, String::new())..);
    let status = |((_, namespace), quota): (&'a (PoolId, String), &Quota)| {
        let id = NamespaceId::of(namespace);
        let sum = s.stats.namespaces.of(pool, id);
        let (is_counted, is_full) = (sum.pgs == settings.pg_num, full.contains(id));
        Status { pool, pool_name, namespace, quota: *quota, used: sum.used, is_counted, is_full }
    };
    limits.take_while(|((of, _), _)| *of == pool).map(status).collect()
}

/// Those of all pools.
pub fn all<'a>(s: &'a Services, map: &'a OsdMap) -> impl Iterator<Item = Status<'a>> {
    map.pools.keys().flat_map(|pool| of_pool(s, map, *pool))
}

/// Replaces the quota of a namespace. One without limits is removed.
pub fn set(s: &mut Services, pool: PoolId, namespace: &str, quota: Quota) {
    let key = (pool, namespace.to_owned());
    let old = s.namespace_quotas.view().get(&key).copied().unwrap_or_default();
    if old == quota {
        return;
    }
    match quota == Quota::default() {
        true => s.namespace_quotas.edit().remove(&key),
        false => s.namespace_quotas.edit().insert(key, quota),
    };
    // The operator's way out must not depend on a PG that cannot count.
    publish(s, pool, quota.allows_more_than(old).then_some(namespace));
}

/// Brings the map up to date with the usage, and forgets the quotas of deleted pools.
pub fn review(s: &mut Services) {
    let map = s.osd.view();
    let exists = |(pool, _): &(PoolId, String)| map.pools.contains_key(pool);
    if !s.namespace_quotas.view().keys().all(exists) {
        s.namespace_quotas.edit().retain(|key, _| exists(key));
    }
    for pool in Vec::from_iter(map.pools.keys().copied()) {
        publish(s, pool, None);
    }
}

/// Stages the quotas of a pool in the map, if they differ. The namespace `raised` stays full only
/// if it is known to have reached its new quota.
fn publish(s: &mut Services, pool: PoolId, raised: Option<&str>) {
    let (map, next) = (s.osd.view(), s.osd.next_epoch());
    let mut all = of_pool(s, map, pool);
    all.iter_mut().for_each(|status| status.is_full &= Some(status.namespace) != raised);

    let old = map.pool(pool).filter(|pool| Quotas::exist_in(pool)).map(Quotas::of);
    let id = |status: &Status<'_>| NamespaceId::of(status.namespace);
    let new = (!all.is_empty()).then(|| Quotas {
        since: old.as_ref().map_or(next, |old| old.since),
        limited: all.iter().map(id).collect(),
        full: all.iter().filter(|status| status.must_wait()).map(id).collect(),
    });
    if new != old
        && let Some(settings) = s.osd.edit().pools.get_mut(&pool)
    {
        new.unwrap_or_default().set(settings, next);
    }
}

/// Adds the health check of the namespaces whose writes wait.
pub fn check(s: &Services, map: &OsdMap, out: &mut Vec<Check>) {
    let line = |Status { pool_name, namespace, quota, used, .. }: Status<'_>| {
        let why = match quota.reached_by(used) {
            Some(what) => format!("reached quota's {what}"),
            None => "until all PGs have counted it".to_owned(),
        };
        format!("namespace '{}' of pool '{pool_name}' is full ({why})", escape(namespace))
    };
    let detail = Vec::from_iter(all(s, map).filter(|status| status.is_full).map(line));
    if !detail.is_empty() {
        let (summary, count) = (format!("{} namespace(s) full", detail.len()), detail.len() as u64);
        let (code, severity) = ("POOL_NAMESPACE_FULL", Severity::Warn);
        out.push(Check { code, severity, summary, count, detail });
    }
}
