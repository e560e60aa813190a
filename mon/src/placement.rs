//! Questions to the CRUSH map that several services ask.

use crush::builder::{self, EditError};
use crush::{CrushMap, Op};
use maps::OsdMap;
use std::collections::{BTreeMap, BTreeSet};
use types::OsdId;

/// The first map of a cluster: Ceph's types, root `default`, and `replicated_rule`, which spreads
/// copies over buckets of type number `domain` (0: OSDs).
pub fn initial(domain: u16) -> Result<CrushMap, EditError> {
    let mut map = CrushMap::with_default_root();
    let domain = map
        .types
        .get(&(domain as i32))
        .cloned()
        .ok_or(EditError::NoSuchType { name: domain.to_string() })?;
    map.create_replicated_rule("replicated_rule", "default", &domain, None)?;
    Ok(map)
}

/// Puts a device where it says it is. A device that is in the map keeps its weight. True: changed.
pub fn create_or_move(
    map: &mut CrushMap,
    item: i32,
    weight: f64,
    name: &str,
    location: &BTreeMap<String, String>,
) -> Result<bool, EditError> {
    let weight = builder::weight_from_f64(weight).unwrap_or(0);
    map.create_or_move_item(item, weight, name, location)
}

/// Where an OSD on a machine of this name belongs: in a host under `default`. CRUSH takes few
/// characters; others become `-`, but at the ends. Machines that have no name (Linux calls them
/// `(none)`) share the host `none`: nothing tells their copies apart.
pub fn of_machine(hostname: &str) -> BTreeMap<String, String> {
    let short = hostname.split('.').next().unwrap_or_default();
    let valid = |c: char| builder::is_valid_name(c.encode_utf8(&mut [0; 4]));
    let name: String = short.chars().map(|c| if valid(c) { c } else { '-' }).collect();
    let name = match name.trim_matches('-') {
        "" => "none",
        name => name,
    };
    BTreeMap::from([("host".into(), name.into()), ("root".into(), "default".into())])
}

/// `root=default host=a` as types and names. Of a type that comes twice, the last name counts.
pub fn from_text(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(kind, name)| (kind.to_owned(), name.to_owned())).collect()
}

/// OSDs that are up and in and have no place in the hierarchy, so that no PG is theirs.
pub fn nowhere(map: &OsdMap, crush: &CrushMap) -> Vec<OsdId> {
    let serves = |osd: &OsdId| map.is_up(*osd) && map.is_in(*osd);
    let buckets = crush.all_buckets().filter(|bucket| !crush.is_shadow(bucket.id));
    let placed: BTreeSet<i32> = buckets.flat_map(|bucket| bucket.items.iter().copied()).collect();
    map.osds().filter(|osd| serves(osd) && !placed.contains(&(osd.0 as i32))).collect()
}

/// Type and name of each bucket above an item, from the nearest up.
pub fn location(map: &CrushMap, item: i32) -> Vec<(String, String)> {
    map.full_location(item)
}

/// Buckets of a type, shadows left out, with the OSDs under each.
pub fn subtrees(map: &CrushMap, type_name: &str) -> Vec<(String, Vec<OsdId>)> {
    let Some(kind) = map.type_id(type_name) else { return Vec::new() };
    map.buckets
        .iter()
        .flatten()
        .filter(|b| b.kind == kind && !map.is_shadow(b.id))
        .map(|b| {
            let osds = map.devices_below(b.id);
            let osds = osds.into_iter().filter_map(|o| u32::try_from(o).ok()).map(OsdId).collect();
            (map.item_name(b.id).unwrap_or_default().to_owned(), osds)
        })
        .collect()
}

/// The OSDs that a rule may choose. One that is below several of its roots comes several times.
pub fn rule_osds(map: &CrushMap, rule: u32) -> impl Iterator<Item = OsdId> {
    let steps = map.rules.get(rule as usize).into_iter().flatten().flat_map(|rule| &rule.steps);
    let devices = steps.filter(|s| s.op == Op::Take).flat_map(|step| map.devices_below(step.arg1));
    devices.filter_map(|device| u32::try_from(device).ok()).map(OsdId)
}

/// Share of each OSD that a rule may choose: CRUSH weight times `reweight` (16.16).
pub fn rule_weights(
    map: &CrushMap,
    rule: u32,
    reweight: impl Fn(OsdId) -> u32,
) -> BTreeMap<OsdId, f64> {
    let weights = map.item_weights();
    let share = |osd: OsdId| {
        let weight = weights.get(&(osd.0 as i32)).copied().unwrap_or(0) as f64 / 65536.0;
        (osd, weight * reweight(osd) as f64 / 65536.0)
    };
    rule_osds(map, rule).map(share).collect()
}

/// The oldest release that understands the map's tunables and buckets.
pub fn minimum_required_version(map: &CrushMap) -> &'static str {
    let t = &map.tunables;
    match () {
        _ if t.chooseleaf_stable != 0 => "jewel",
        _ if map.all_buckets().any(|bucket| bucket.alg() == crush::BucketAlg::Straw2) => "hammer",
        _ if t.chooseleaf_vary_r != 0 => "firefly",
        _ if t.chooseleaf_descend_once != 0 => "bobtail",
        _ => "argonaut",
    }
}

pub fn kind(crush: &CrushMap, id: i32) -> (u16, String) {
    let kind = match id {
        0.. => 0,
        _ => crush.buckets.get((-1 - id) as usize).and_then(Option::as_ref).map_or(0, |b| b.kind),
    };
    (kind, crush.types.get(&(kind as i32)).cloned().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_machine_has_a_place() {
        let names = ["a1", "a1.example.org", "(none)", "", "Büro 7", "..."];
        let hosts = names.map(|name| of_machine(name)["host"].clone());
        assert_eq!(hosts, ["a1", "a1", "none", "none", "B-ro-7", "none"]);
        for name in names {
            let mut map = initial(0).unwrap();
            assert_eq!(create_or_move(&mut map, 0, 0.5, "osd.0", &of_machine(name)), Ok(true));
            assert_eq!(location(&map, 0).len(), 2, "{name}");
        }
    }
}
