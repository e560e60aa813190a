//! Whether a set of OSDs is one that a CRUSH rule could have chosen. Upmaps and `pg_temp` bypass the rule, so the monitors
//! check their results against it.

use crate::{CrushMap, Op, Rule};
use std::collections::BTreeMap;

/// Buckets deeper than this are not examined. Ceph's types make eleven levels.
const DEPTH_MAX: usize = 32;

/// What a rule demands of the OSDs of one PG.
#[derive(Debug, Default)]
pub struct Demands {
    blocks: Vec<Block>,
}

/// The steps from one `take` to its `emit`.
#[derive(Debug)]
struct Block {
    /// For each level, how many items it chooses below each item of the level above. The last level is that of OSDs.
    counts: Vec<usize>,
    /// The most OSDs that the block adds to a PG.
    capacity: usize,
    /// For each OSD that the block can choose, its item on each level.
    paths: BTreeMap<i32, Vec<i32>>,
}

impl Demands {
    /// The demands of `rule` in a pool of `size` OSDs per PG.
    pub fn of(crush: &CrushMap, rule: &Rule, size: usize) -> Self {
        let (mut blocks, mut left) = (Vec::new(), size);
        let (mut root, mut kinds, mut counts) = (None, Vec::new(), Vec::new());
        for step in &rule.steps {
            match step.op {
                Op::Take => (root, kinds, counts) = (Some(step.arg1), Vec::new(), Vec::new()),
                Op::ChooseFirstN | Op::ChooseIndep | Op::ChooseLeafFirstN | Op::ChooseLeafIndep => {
                    let count = step.arg1.unsigned_abs() as usize;
                    kinds.push(step.arg2);
                    counts.push(if step.arg1 > 0 { count } else { size.saturating_sub(count) });
                }
                Op::Emit => {
                    let Some(root) = root.take() else { continue };
                    if kinds.last() != Some(&0) {
                        kinds.push(0);
                        counts.push(1);
                    }
                    let capacity = counts.iter().fold(1, |all, n| n.saturating_mul(all)).min(left);
                    left -= capacity;
                    let mut paths = BTreeMap::new();
                    find_paths(crush, root, &kinds, &mut Vec::new(), &mut paths);
                    blocks.push(Block { counts: counts.clone(), capacity, paths });
                }
                _ => {}
            }
        }
        Self { blocks }
    }

    /// Whether the rule allows these OSDs in one PG. Their order does not matter, and there may be fewer than the pool's size.
    pub fn allows(&self, osds: impl IntoIterator<Item = i32>) -> bool {
        let mut osds: Vec<i32> = osds.into_iter().collect();
        // An OSD that only one block can choose must not lose its place to one that has a choice.
        osds.sort_by_key(|osd| self.blocks.iter().filter(|b| b.paths.contains_key(osd)).count());
        let mut chosen: Vec<Vec<&[i32]>> = vec![Vec::new(); self.blocks.len()];
        osds.iter().all(|osd| {
            self.blocks.iter().zip(&mut chosen).any(|(block, chosen)| {
                let path = block.paths.get(osd).filter(|path| block.has_room(chosen, path));
                path.map(|path| chosen.push(path)).is_some()
            })
        })
    }
}

impl Block {
    /// Whether the block can choose the OSD at `path` beside those that are `chosen`.
    fn has_room(&self, chosen: &[&[i32]], path: &[i32]) -> bool {
        let fits = |level: usize| {
            let siblings = chosen.iter().filter(|other| other[..level] == path[..level]);
            let mut items: Vec<i32> = siblings.map(|other| other[level]).collect();
            items.push(path[level]);
            items.sort_unstable();
            items.dedup();
            items.len() <= self.counts[level]
        };
        chosen.len() < self.capacity && !chosen.contains(&path) && (0..path.len()).all(fits)
    }
}

/// Adds the paths of the OSDs below `item`. `above` has the type and the ID of each bucket on the way to it.
fn find_paths(
    crush: &CrushMap,
    item: i32,
    kinds: &[i32],
    above: &mut Vec<(i32, i32)>,
    paths: &mut BTreeMap<i32, Vec<i32>>,
) {
    let bucket = crush.bucket(item).filter(|_| above.len() < DEPTH_MAX);
    above.push((bucket.map_or(0, |bucket| bucket.kind.into()), item));
    if item >= 0 {
        let of_kind = |kind: &i32| above.iter().find(|(k, _)| k == kind).map(|(_, id)| *id);
        if let Some(path) = kinds.iter().map(of_kind).collect() {
            paths.entry(item).or_insert(path);
        }
    }
    for below in bucket.iter().flat_map(|bucket| &bucket.items) {
        find_paths(crush, *below, kinds, above, paths);
    }
    above.pop();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RuleMask, Scratch, Step};

    type Levels<'a> = &'a [(Op, i32, &'a str)];
    const CHOOSE: Op = Op::ChooseFirstN;
    const LEAF: Op = Op::ChooseLeafFirstN;

    /// The demands on three racks of three hosts with two OSDs each. All that CRUSH chooses must meet them.
    fn demands(blocks: &[(&str, Levels<'_>)], size: usize) -> Demands {
        let mut map = CrushMap::with_default_root();
        for osd in 0..18 {
            let at = [("root", "default".to_owned()), ("rack", format!("r{}", osd / 6))];
            let at = at.into_iter().chain([("host", format!("h{}", osd / 2))]);
            let at = at.map(|(kind, name)| (kind.to_owned(), name)).collect();
            map.create_or_move_item(osd, 0x1_0000, &format!("osd.{osd}"), &at).unwrap();
        }
        let mut steps = Vec::new();
        for (root, levels) in blocks {
            steps.push(Step::new(Op::Take, map.item_id(root).unwrap(), 0));
            let kind = |name| i32::from(map.type_id(name).unwrap());
            steps.extend(levels.iter().map(|(op, count, name)| Step::new(*op, *count, kind(name))));
            steps.push(Step::new(Op::Emit, 0, 0));
        }
        let rule =
            Rule { mask: RuleMask { ruleset: 0, kind: 1, size_min: 1, size_max: 10 }, steps };
        let demands = Demands::of(&map, &rule, size);
        map.rules = vec![Some(rule)];
        for seed in 0..200 {
            let mut scratch = Scratch::new();
            let osds = map.do_rule(0, seed, size, &[0x1_0000; 18], None, &mut scratch);
            assert!(osds.len() == size && demands.allows(osds.iter().copied()), "{osds:?}");
        }
        demands
    }

    #[test]
    fn a_failure_domain_has_one_osd_and_the_root_has_all() {
        for levels in [&[(LEAF, 0, "host")][..], &[(CHOOSE, 0, "host"), (CHOOSE, 1, "osd")]] {
            let rule = demands(&[("r0", levels)], 2);
            assert!(rule.allows([0, 2]) && rule.allows([5]));
            assert!(!rule.allows([0, 1]) && !rule.allows([0, 6]) && !rule.allows([0, 2, 4]));
        }
        let rule = demands(&[("default", &[(CHOOSE, 0, "osd")])], 2);
        assert!(rule.allows([0, 1]) && !rule.allows([1, 1]) && !rule.allows([0, 18]));
    }

    #[test]
    fn each_level_has_its_own_count() {
        let rule = demands(&[("default", &[(CHOOSE, 2, "rack"), (LEAF, 2, "host")])], 4);
        assert!(rule.allows([0, 12, 2, 14]));
        assert!(!rule.allows([0, 2, 4, 6]) && !rule.allows([0, 2, 6, 12]) && !rule.allows([0, 1]));
    }

    #[test]
    fn each_block_has_its_share() {
        let rule = demands(&[("r0", &[(LEAF, 1, "host")]), ("r1", &[(LEAF, 0, "host")])], 3);
        assert!(rule.allows([6, 0, 8]) && !rule.allows([0, 2, 6]) && !rule.allows([6, 8, 10]));
    }
}
