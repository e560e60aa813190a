//! The weights and limits that the operator has set, and which of them apply to a tenant.

use messenger::messages::qos::{
    BURST_SECONDS_DEFAULT, Limit, Rule, Setting, Tenant, WEIGHT_DEFAULT,
};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::PoolId;

/// A pool, and in it perhaps a namespace, and in that perhaps the ID of an image.
type Scope = (PoolId, Option<String>, Option<String>);

/// The rules of each scope, with their numbers. Of several, which a renamed image can have, the highest number counts.
#[derive(Debug, Default)]
pub struct Rules(BTreeMap<Scope, Vec<(u64, Rule)>>);

/// A rule that changes is among both.
#[derive(Debug, Default)]
pub struct RuleChanges {
    pub removed: Vec<(u64, Rule)>,
    pub added: Vec<(u64, Rule)>,
}

/// What applies to one tenant: the weight and the latency target of its most specific rule that has one, and the limits of all.
#[derive(Debug, PartialEq, Eq)]
pub struct Terms {
    pub weight: u64,
    pub target: Option<Duration>,
    pub limits: Vec<Limit>,
}

impl RuleChanges {
    /// The IDs of the images that they concern, or `None` if one concerns a whole pool or namespace.
    pub(super) fn image_ids(&self) -> Option<BTreeSet<Vec<u8>>> {
        let scopes = self.removed.iter().chain(&self.added).filter_map(|(_, rule)| scope_of(rule));
        scopes.map(|(.., id)| id.map(String::into_bytes)).collect()
    }

    /// The limits that end.
    pub(super) fn ended_limits(&self) -> BTreeSet<Limit> {
        let added: BTreeSet<Limit> = self.added.iter().flat_map(limits_of).collect();
        self.removed.iter().flat_map(limits_of).filter(|limit| !added.contains(limit)).collect()
    }
}

/// `None` for the rule of an image whose ID is not known.
fn scope_of(rule: &Rule) -> Option<Scope> {
    let is_bound = rule.image.is_none() || rule.image_id.is_some();
    is_bound.then(|| (rule.pool, rule.namespace.clone(), rule.image_id.clone()))
}

impl Rules {
    pub(super) fn apply(&mut self, RuleChanges { removed, added }: RuleChanges) {
        for (number, rule) in removed {
            if let Some(Entry::Occupied(mut own)) = scope_of(&rule).map(|scope| self.0.entry(scope))
            {
                own.get_mut().retain(|(other, _)| *other != number);
                if own.get().is_empty() {
                    own.remove();
                }
            }
        }
        for (number, rule) in added {
            if let Some(scope) = scope_of(&rule) {
                self.0.entry(scope).or_insert_with(|| Vec::with_capacity(1)).push((number, rule));
            }
        }
    }

    /// The rules of a pool and of a namespace go by the pool of the objects. Any client can name another pool in the
    /// name of an object, and must not use up that pool's limit.
    pub(super) fn terms(&self, describe: impl FnOnce() -> Tenant) -> Terms {
        if self.0.is_empty() {
            return Terms { weight: WEIGHT_DEFAULT, target: None, limits: Vec::new() };
        }
        let tenant = describe();
        let namespace = || Some(tenant.namespace.clone());
        let image = tenant.image().map(|(pool, id)| (pool, namespace(), Some(id.to_owned())));
        let scopes = [(tenant.pool, namespace(), None), (tenant.pool, None, None)];
        let rule_of = |scope| self.0.get(scope)?.iter().max_by_key(|(number, _)| *number);
        let rules: Vec<_> = image.iter().chain(&scopes).filter_map(rule_of).collect();
        let closest = |setting| rules.iter().find_map(|(_, rule)| rule.get(setting));
        Terms {
            weight: closest(Setting::Weight).unwrap_or(WEIGHT_DEFAULT),
            target: closest(Setting::Latency).map(Duration::from_micros),
            limits: rules.iter().copied().flat_map(limits_of).collect(),
        }
    }
}

fn limits_of((number, rule): &(u64, Rule)) -> impl Iterator<Item = Limit> {
    let burst_seconds = rule.get(Setting::Burst).unwrap_or(BURST_SECONDS_DEFAULT);
    [Setting::Iops, Setting::Bps].into_iter().filter_map(move |setting| {
        let (rate, counts_bytes) = (rule.get(setting)?, setting == Setting::Bps);
        Some(Limit { rule: *number, counts_bytes, rate, burst_seconds })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closest_weight_and_all_limits_apply() {
        let options = [
            r#"{"pool":1,"weight":10,"iops":1000}"#,
            r#"{"pool":1,"namespace":"a","weight":20,"bps":65536}"#,
            r#"{"pool":1,"namespace":"a","image":"disk","image_id":"f1","iops":5}"#,
            r#"{"pool":1,"namespace":"a","image":"unknown","iops":6}"#,
            r#"{"pool":2,"weight":0,"iops":"many"}"#,
            "[",
        ];
        let parse = |(number, text)| Rule::of_option(&format!("kermes_qos_{number}"), text);
        let added = options.into_iter().enumerate().filter_map(parse).collect();
        let mut rules = Rules::default();
        rules.apply(RuleChanges { removed: Vec::new(), added });
        let terms = |pool, namespace: &str, name: &str| {
            let (pool, is_image) = (PoolId(pool), !name.starts_with("client"));
            let tenant = Tenant { pool, namespace: namespace.into(), is_image, name: name.into() };
            let Terms { weight, limits, .. } = rules.terms(|| tenant);
            (weight, limits.iter().map(|limit| limit.rate).collect::<Vec<_>>())
        };
        assert_eq!(terms(1, "a", "f1"), (20, vec![5, 65536, 1000]));
        assert_eq!(terms(1, "a", "client.x"), (20, vec![65536, 1000]));
        assert_eq!(terms(1, "", "f1"), (10, vec![1000]));
        assert_eq!(terms(2, "a", "1.f1"), (100, vec![5]), "an image with a data pool");
    }
}
