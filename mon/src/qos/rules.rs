//! The rules of `ceph osd qos`. Each is an option for all OSDs in the central configuration.
//!
//! OSDs know an image by its ID, and the operator by its name. A rule gets the ID when an OSD has reported the directory of
//! its namespace.

use crate::config_service::ConfigService;
use crate::pg_stats::images::Images;
use crate::services::Services;
use maps::OsdMap;
use messenger::messages::qos::{RULE_PREFIX, Rule};
use std::collections::BTreeMap;
use std::rc::Rc;

const TARGET: &str = "osd";
/// The most rules that one tick changes. Their entry makes the next tick continue.
const CHANGES_PER_TICK: usize = 500;

/// The rules by number, with the changes that wait for the log.
pub fn all(config: &ConfigService) -> BTreeMap<u64, Rc<Rule>> {
    config.latest_rules().all()
}

/// Stages a rule, or with `None` its removal.
pub fn store(config: &mut ConfigService, number: u64, rule: Option<&Rule>) {
    let name = format!("{RULE_PREFIX}{number}");
    let result = match rule {
        Some(rule) => config.set(TARGET, &name, &rule.to_text(), true),
        None => config.remove(TARGET, &name),
    };
    result.expect("the target exists, and takes any option");
}

/// `pool`, `pool/namespace` or `pool/[namespace/]image`.
pub fn spec(map: &OsdMap, rule: &Rule) -> String {
    let namespace =
        rule.namespace.as_deref().filter(|name| rule.image.is_none() || !name.is_empty());
    let parts = [map.pool_name(rule.pool), namespace, rule.image.as_deref()];
    parts.into_iter().flatten().collect::<Vec<_>>().join("/")
}

/// The rule with the new name of its image. If that image is gone or was never known, with the ID of the one of its name.
/// `None` if the rule stays as it is.
pub fn rebound(rule: &Rule, images: &Images) -> Option<Rule> {
    let image = rule.image.as_ref()?;
    let namespace = (rule.pool, rule.namespace.clone().unwrap_or_default());
    let names = images.directory(&namespace)?;
    let (id, name) = match rule.image_id.as_ref().and_then(|id| names.get_key_value(id)) {
        Some((_, name)) if name == image => return None,
        Some(renamed) => renamed,
        None => (images.id_of(&namespace, image)?, image),
    };
    let mut rule = rule.clone();
    (rule.image, rule.image_id) = (Some(name.clone()), Some(id.clone()));
    Some(rule)
}

/// Keeps the rules with their images, and removes those of deleted pools.
pub fn follow_images(s: &mut Services) {
    let pools = s.osd.view().pools.keys().copied().collect();
    let inputs = Some((s.stats.images.names_version, pools));
    if s.qos.rules_fitted_to != inputs {
        s.qos.rules_fitted_to = inputs;
        s.config.rules.check_all_again();
    }

    let mut changes = Vec::new();
    while changes.len() < CHANGES_PER_TICK {
        let numbers = s.config.rules.take_unchecked(CHANGES_PER_TICK - changes.len());
        if numbers.is_empty() {
            break;
        }
        let latest = s.config.latest_rules();
        changes.extend(numbers.into_iter().filter_map(|number| {
            let rule = latest.get(number)?;
            match s.osd.view().pool(rule.pool) {
                Some(_) => Some((number, Some(rebound(&rule, &s.stats.images)?))),
                None => Some((number, None)),
            }
        }));
    }
    for (number, rule) in changes {
        store(&mut s.config, number, rule.as_ref());
    }
}

/// A latency target as `ceph osd qos set` takes it.
pub fn latency_text(us: u64) -> String {
    if us < 1000 { format!("{us}us") } else { format!("{}ms", us as f64 / 1e3) }
}

/// Reads a latency such as `500us`, `1.5ms` or `2s`, in microseconds. A number without a unit is refused, as it could mean any.
pub fn read_latency(text: &str) -> Option<u64> {
    let units = [("us", 1.0), ("ms", 1e3), ("s", 1e6)];
    let (number, us) =
        units.into_iter().find_map(|(unit, us)| Some((text.strip_suffix(unit)?, us)))?;
    Some((number.parse::<f64>().ok()? * us).round() as u64)
}
