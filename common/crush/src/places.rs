//! What a CRUSH rule asks of the members of a PG, seen from the OSDs: which of them may stand in for another.

use crate::{CrushMap, Op, Rule};
use std::collections::BTreeMap;

/// Where an OSD stands for one rule.
#[derive(Debug, Clone, PartialEq)]
pub struct Place {
    /// An OSD can take the place of another one only within such a group: the same root, and for rules of several
    /// levels (two racks, two hosts in each) the same buckets of all but the last one.
    pub group: Vec<i32>,
    /// Members of a PG have different ones: a host, or the OSD itself.
    pub domain: i32,
    /// CRUSH weight.
    pub weight: f64,
}

/// Buckets deeper than this are not looked at. Ceph's types make eleven levels.
const DEPTH_MAX: usize = 32;

/// Places of all OSDs that the rule may choose.
pub fn places(crush: &CrushMap, rule: &Rule) -> BTreeMap<i32, Place> {
    let mut out = BTreeMap::new();
    let mut root = None;
    // Of each level: how many items, and of which type.
    let mut levels: Vec<(i32, i32)> = Vec::new();
    for step in &rule.steps {
        match step.op {
            Op::Take => {
                root = Some(step.arg1);
                levels.clear();
            }
            Op::ChooseFirstN | Op::ChooseIndep | Op::ChooseLeafFirstN | Op::ChooseLeafIndep => {
                levels.push((step.arg1, step.arg2));
            }
            Op::Emit => {
                // One item under each of the level above is a leaf of that.
                while levels.len() > 1 && levels.last().is_some_and(|(count, _)| *count == 1) {
                    levels.pop();
                }
                let kinds: Vec<i32> = levels.drain(..).map(|(_, kind)| kind).collect();
                if let Some(root) = root.take() {
                    Walk { crush, root, kinds: &kinds, above: Vec::new() }.visit(root, 0, &mut out);
                }
            }
            _ => {}
        }
    }
    out
}

struct Walk<'a> {
    crush: &'a CrushMap,
    root: i32,
    kinds: &'a [i32],
    /// Type and id of the buckets above, from the root on.
    above: Vec<(i32, i32)>,
}

impl Walk<'_> {
    fn visit(&mut self, item: i32, weight: u32, out: &mut BTreeMap<i32, Place>) {
        if item >= 0 {
            self.above.push((0, item));
            self.on_osd(item, weight, out);
            self.above.pop();
        } else if let Some(bucket) = self.crush.bucket(item)
            && self.above.len() < DEPTH_MAX
        {
            self.above.push((bucket.kind as i32, item));
            for (index, below) in bucket.items.iter().enumerate() {
                self.visit(*below, bucket.item_weight(index), out);
            }
            self.above.pop();
        }
    }

    fn on_osd(&self, osd: i32, weight: u32, out: &mut BTreeMap<i32, Place>) {
        let at = |kind: &i32| self.above.iter().find(|(k, _)| k == kind).map(|(_, id)| *id);
        // Without a bucket of each type the rule never comes here.
        let Some(chosen) = self.kinds.iter().map(at).collect::<Option<Vec<i32>>>() else { return };
        let Some((domain, outer)) = chosen.split_last() else { return };
        let place = out.entry(osd).or_insert(Place { group: vec![], domain: *domain, weight: 0.0 });
        place.weight += weight as f64 / 65536.0;
        place.group.push(self.root);
        place.group.extend(outer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Step;

    /// Two racks of two hosts with two OSDs each.
    fn map() -> CrushMap {
        let mut map = CrushMap::with_default_root();
        for osd in 0..8 {
            let at = [("root", "default".to_owned()), ("rack", format!("r{}", osd / 4))];
            let at = at.into_iter().chain([("host", format!("h{}", osd / 2))]);
            let at = at.map(|(kind, name)| (kind.to_owned(), name)).collect();
            map.create_or_move_item(osd, 0x1_0000, &format!("osd.{osd}"), &at).unwrap();
        }
        map
    }

    fn groups(map: &CrushMap, steps: &[(Op, i32, &str)]) -> (usize, usize) {
        let root = map.item_id("default").unwrap();
        let kind = |name: &str| map.type_id(name).unwrap_or(0) as i32;
        let chosen = steps.iter().map(|(op, count, name)| Step::new(*op, *count, kind(name)));
        let steps = [Step::new(Op::Take, root, 0)].into_iter().chain(chosen);
        let mask = crate::RuleMask { ruleset: 0, kind: 1, size_min: 1, size_max: 10 };
        let rule = Rule { mask, steps: steps.chain([Step::new(Op::Emit, 0, 0)]).collect() };
        let places = places(map, &rule);
        assert_eq!(places.len(), 8);
        let distinct = |of: &dyn Fn(&Place) -> Vec<i32>| {
            places.values().map(of).collect::<std::collections::BTreeSet<_>>().len()
        };
        (distinct(&|place| place.group.clone()), distinct(&|place| vec![place.domain]))
    }

    #[test]
    fn rules_tell_groups_and_domains() {
        let map = map();
        let (choose, leaf) = (Op::ChooseFirstN, Op::ChooseLeafFirstN);
        assert_eq!(groups(&map, &[(leaf, 0, "host")]), (1, 4));
        assert_eq!(groups(&map, &[(choose, 0, "osd")]), (1, 8));
        assert_eq!(groups(&map, &[(choose, 2, "rack"), (leaf, 2, "host")]), (2, 4));
        assert_eq!(groups(&map, &[(choose, 0, "rack"), (choose, 1, "osd")]), (1, 2));
        assert_eq!(groups(&map, &[(choose, 2, "rack"), (choose, 2, "osd")]), (2, 8));
    }
}
