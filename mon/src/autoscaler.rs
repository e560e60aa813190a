//! The autoscaler: how many PGs each pool should have for the data that it has or is to have, by the rules of Ceph 16's
//! manager module, and for the cores of its OSDs. Start with [`targets_now`].
//! It changes pools whose mode is `on`, and health tells of those that `warn`.

pub use crate::autoscaler_state::Autoscaler;
use crate::osd_service::cores::{Cores, pg_num_for};
use crate::pg_count::{check_pg_count, set_pg_num};
use crate::services::Services;
use crush::{CrushMap, Op};
use maps::pool::PoolOption;
use maps::{OsdMap, PgPool, map_flags, pool_flags, pool_options};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::time::Now;
use types::{OsdId, PoolId};

/// Modes of a pool.
pub const WARN: u8 = 1;
pub const ON: u8 = 2;

/// The option that suspends the autoscaler for all pools.
pub const NOAUTOSCALE: &str = "mgr/pg_autoscaler/noautoscale";

const EVERY: Duration = Duration::from_secs(60);
/// A pool is changed when it should have this many times more PGs than it has, or fewer.
const THRESHOLD: f64 = 3.0;
/// Of pools without a `pg_num_min` of their own.
const PG_NUM_MIN: u32 = 32;
/// Pools share all cores once they use this share of the capacity, so that a cluster's first few objects split no pool.
const RATIO_FOR_ALL_CORES: f64 = 0.05;

/// What a pool has and what it should have.
#[derive(Debug, Clone, PartialEq)]
pub struct Target {
    pub pool: PoolId,
    pub root: i32,
    pub mode: u8,
    pub pg_num: u32,
    pub size: u8,
    /// Bytes on devices for each byte that clients store.
    pub raw_used_rate: f64,
    /// Bytes of all OSDs under the root.
    pub capacity: u64,
    /// Bytes that all copies take, and what they are taken to need.
    pub used: u64,
    pub needed: f64,
    pub target_bytes: u64,
    /// As it is set, and what that means beside other pools.
    pub target_ratio: f64,
    pub effective_ratio: f64,
    /// Share of the capacity.
    pub ratio: f64,
    pub bias: f64,
    pub is_bulk: bool,
    pub pg_num_ideal: f64,
    /// The PGs that its share of the cores needs.
    pub pg_num_for_cores: u32,
    pub pg_num_final: u32,
    /// It is so far from that that it is changed.
    pub is_far: bool,
}

/// OSDs under one root, and the pools on them.
#[derive(Debug, Default)]
struct Subtree {
    capacity: u64,
    cores: usize,
    pools: usize,
    /// The sum of [`claim_on_cores`] over its pools.
    claims: f64,
    /// Sums over its pools.
    target_ratio: f64,
    target_bytes: f64,
    /// PGs that are still to be given to pools, and pools that have theirs.
    pgs_left: f64,
    served: usize,
}

/// The value of a numeric pool option; 0 if it is not set.
pub(crate) fn number(pool: &PgPool, name: &str) -> f64 {
    match pool_options::find(name).and_then(|(id, _)| pool.options.get(&id)) {
        Some(PoolOption::Int(n)) => *n as f64,
        Some(PoolOption::Float(n)) => *n,
        _ => 0.0,
    }
}

/// Where the rule of a pool begins.
fn root_of(crush: &CrushMap, pool: &PgPool) -> Option<i32> {
    let rule = crush.rules.get(pool.crush_rule as usize)?.as_ref()?;
    rule.steps.iter().find(|step| step.op == Op::Take).map(|step| step.arg1)
}

/// The nearest power of two, the greater one in the middle.
fn power_of_two(n: f64) -> u32 {
    let n = n.clamp(0.0, (1u32 << 30) as f64) as u32;
    let above = n.next_power_of_two();
    let below = above / 2;
    if n == 0 || above - n > n - below { below } else { above }
}

fn subtrees(
    map: &OsdMap,
    crush: &CrushMap,
    cores: &Cores,
    capacity_of: impl Fn(OsdId) -> u64,
    pgs_per_osd: u64,
) -> BTreeMap<i32, Subtree> {
    let mut all: BTreeMap<i32, Subtree> = BTreeMap::new();
    for pool in map.pools.values() {
        let Some(root) = root_of(crush, pool) else { continue };
        let tree = all.entry(root).or_insert_with(|| {
            let osds: BTreeSet<i32> = crush.devices_below(root).into_iter().collect();
            let ids = osds.iter().filter_map(|osd| u32::try_from(*osd).ok());
            Subtree {
                capacity: ids.map(|osd| capacity_of(OsdId(osd))).sum(),
                cores: osds.iter().map(|osd| cores.of_osd(*osd).len()).sum(),
                pgs_left: (osds.len() as u64 * pgs_per_osd) as f64,
                ..Subtree::default()
            }
        });
        tree.pools += 1;
        match number(pool, "target_size_ratio") {
            0.0 => tree.target_bytes += number(pool, "target_size_bytes") * pool.raw_used_rate(),
            ratio => tree.target_ratio += ratio,
        }
    }
    let shared = overlapping_roots(map, crush);
    all.retain(|root, tree| !shared.contains(root) && tree.capacity > 0);
    all
}

/// The roots of pools that share an OSD with another such root. Its PGs would be counted twice, so those pools stay as they are.
fn overlapping_roots(map: &OsdMap, crush: &CrushMap) -> BTreeSet<i32> {
    let roots: BTreeSet<i32> = map.pools.values().filter_map(|pool| root_of(crush, pool)).collect();
    let (mut first_root, mut shared) = (BTreeMap::new(), BTreeSet::new());
    for root in roots {
        for osd in crush.devices_below(root) {
            let first = *first_root.entry(osd).or_insert(root);
            shared.extend((first != root).then_some([first, root]).into_iter().flatten());
        }
    }
    shared
}

/// Says which pools are skipped because their roots overlap, of those that `counts`.
pub fn skipped(map: &OsdMap, crush: &CrushMap, counts: impl Fn(&PgPool) -> bool) -> Option<String> {
    let roots = overlapping_roots(map, crush);
    let is_skipped =
        |pool| counts(pool) && root_of(crush, pool).is_some_and(|root| roots.contains(&root));
    let pools = map.pools.iter().filter(|(_, pool)| is_skipped(pool));
    let pools: Vec<&str> = pools.filter_map(|(id, _)| map.pool_name(*id)).collect();
    let roots: Vec<&str> = roots.iter().filter_map(|root| crush.item_name(*root)).collect();
    (!pools.is_empty()).then(|| {
        format!(
            "the autoscaler skips the pools {}, because the CRUSH roots {} overlap; give every pool a rule with a \
             device class, or none",
            pools.join(", "),
            roots.join(", ")
        )
    })
}

/// What every pool should have, but those on OSDs that are shared by several roots.
fn plan(
    map: &OsdMap,
    crush: &CrushMap,
    cores: &Cores,
    capacity_of: impl Fn(OsdId) -> u64,
    used: impl Fn(PoolId) -> u64,
    pgs_per_osd: u64,
    may_grow_to: impl Fn(&Target, u32) -> bool,
) -> Vec<Target> {
    let mut trees = subtrees(map, crush, cores, capacity_of, pgs_per_osd);
    let mut found: Vec<Target> = Vec::new();
    for (id, pool) in &map.pools {
        let Some(root) = root_of(crush, pool) else { continue };
        let Some(tree) = trees.get_mut(&root) else { continue };
        let target = wishes(*id, pool, root, tree, used(*id));
        tree.claims += claim_on_cores(&target);
        found.push(target);
    }
    for target in &mut found {
        let tree = &trees[&target.root];
        let share = claim_on_cores(target) / tree.claims.max(RATIO_FOR_ALL_CORES);
        let mut pg_num = pg_num_for(share * tree.cores as f64, target.size, share * tree.pgs_left);
        // A refused number would keep the pool from growing at all.
        while pg_num > target.pg_num && !may_grow_to(target, pg_num) {
            pg_num /= 2;
        }
        target.pg_num_for_cores = pg_num;
    }
    // Small pools get PGs by what they have. Of the rest, each bulk pool gets an even share, or more if it has more.
    let (mut bulk, mut small): (Vec<_>, Vec<_>) = found.into_iter().partition(|t| t.is_bulk);
    for target in &mut small {
        let Some(tree) = trees.get_mut(&target.root) else { continue };
        let (pool, ratio) = (&map.pools[&target.pool], target.ratio);
        give(target, pool, tree, ratio);
    }
    let mut even = Vec::new();
    for mut target in bulk.drain(..) {
        let Some(tree) = trees.get_mut(&target.root) else { continue };
        if target.ratio > 1.0 / (tree.pools - tree.served) as f64 {
            let (pool, ratio) = (&map.pools[&target.pool], target.ratio);
            give(&mut target, pool, tree, ratio);
            small.push(target);
        } else {
            even.push(target);
        }
    }
    for mut target in even {
        let Some(tree) = trees.get_mut(&target.root) else { continue };
        let share = 1.0 / (tree.pools - tree.served) as f64;
        let pool = &map.pools[&target.pool];
        settle(&mut target, pool, share, tree.pgs_left);
        small.push(target);
    }
    small.sort_by_key(|target| target.pool);
    small
}

/// Pools share the cores in proportion to their data. A bulk pool counts as if it filled the cluster.
fn claim_on_cores(target: &Target) -> f64 {
    if target.is_bulk { 1.0 } else { target.ratio }
}

fn wishes(id: PoolId, pool: &PgPool, root: i32, tree: &Subtree, used: u64) -> Target {
    let (raw_used_rate, capacity) = (pool.raw_used_rate(), tree.capacity as f64);
    let target_ratio = number(pool, "target_size_ratio");
    let target_bytes = if target_ratio > 0.0 { 0.0 } else { number(pool, "target_size_bytes") };
    let mut effective_ratio = target_ratio;
    if tree.target_ratio > 0.0 {
        effective_ratio /= tree.target_ratio;
    }
    effective_ratio *= 1.0 - (tree.target_bytes / capacity).min(1.0);
    let needed = (used as f64).max(target_bytes * raw_used_rate);
    let bias = number(pool, "pg_autoscale_bias");
    Target {
        pool: id,
        root,
        mode: pool.pg_autoscale_mode,
        pg_num: pool.pg_num_target,
        size: pool.size,
        raw_used_rate,
        capacity: tree.capacity,
        used,
        needed,
        target_bytes: target_bytes as u64,
        target_ratio,
        effective_ratio,
        ratio: (needed / capacity).max(effective_ratio),
        bias: if bias > 0.0 { bias } else { 1.0 },
        is_bulk: pool.has_flag(pool_flags::BULK),
        pg_num_ideal: 0.0,
        pg_num_for_cores: 0,
        pg_num_final: 0,
        is_far: false,
    }
}

/// Takes the pool's share from what is left for its subtree.
fn give(target: &mut Target, pool: &PgPool, tree: &mut Subtree, ratio: f64) {
    settle(target, pool, ratio, tree.pgs_left);
    tree.pgs_left -= (ratio * tree.pgs_left).trunc();
    tree.served += 1;
}

fn settle(target: &mut Target, pool: &PgPool, ratio: f64, pgs: f64) {
    target.pg_num_ideal = ratio * pgs / target.size.max(1) as f64 * target.bias;
    let bound = |name| number(pool, name) as u32;
    let least = Some(bound("pg_num_min")).filter(|min| *min > 0).unwrap_or(PG_NUM_MIN);
    let most = Some(bound("pg_num_max")).filter(|max| *max > 0).unwrap_or(u32::MAX);
    let needed = power_of_two(target.pg_num_ideal).max(target.pg_num_for_cores);
    target.pg_num_final = needed.max(least).min(most);
    let (wanted, now) = (target.pg_num_final as f64, target.pg_num as f64);
    let is_far = wanted > now * THRESHOLD || wanted < now / THRESHOLD;
    target.is_far = is_far && (0.0..=1.0).contains(&ratio);
}

/// What every pool should have by the committed map.
pub fn targets_now(s: &Services) -> Vec<Target> {
    let pgs_per_osd = s.config.number("mon_target_pg_per_osd");
    let capacity_of = |osd| s.stats.space_of(osd).map_or(0, |space| space.total);
    let used = |pool| s.stats.sum(s.osd.map(), Some(pool)).raw();
    let may_grow_to = |target: &Target, pg_num: u32| {
        u64::from(pg_num) <= s.config.number("mon_max_pool_pg_num")
            && check_pg_count(s, Some(target.pool), pg_num.into(), target.size.into()).is_ok()
    };
    let cores = Cores::reported(&s.osd);
    plan(s.osd.map(), s.osd.crush(), &cores, capacity_of, used, pgs_per_osd, may_grow_to)
}

/// Changes pools that are far from what they should have. Returns lines for the cluster log.
pub fn on_tick(now: Now, s: &mut Services) -> Vec<String> {
    if !s.autoscaler.is_known {
        turn_off(s);
        return Vec::new();
    }
    let map = s.osd.map();
    let is_wanted = map.pools.values().any(|pool| pool.pg_autoscale_mode == ON);
    let is_held = map.has_flag(map_flags::NORECOVER) || !s.stats.is_complete(map);
    if now.mono < s.autoscaler.next || !is_wanted || is_held || s.config.flag(NOAUTOSCALE) {
        return Vec::new();
    }
    s.autoscaler.next = now.mono + EVERY;
    let skipped = skipped(map, s.osd.crush(), |pool| pool.pg_autoscale_mode == ON);
    let mut lines = Vec::from_iter(skipped.clone().filter(|_| skipped != s.autoscaler.skipped));
    s.autoscaler.skipped = skipped;
    for target in targets_now(s).into_iter().filter(|t| t.is_far && t.mode == ON) {
        let Some(mut pool) = s.osd.view().pools.get(&target.pool).cloned() else { continue };
        let wanted = target.pg_num_final;
        // What is against it is what `ceph osd pool set` says.
        if set_pg_num(s, target.pool, &mut pool, wanted as i64).is_err() {
            continue;
        }
        pool.last_change = s.osd.next_epoch();
        s.osd.edit().pools.insert(target.pool, pool);
        let name = s.osd.view().pool_name(target.pool).unwrap_or_default();
        lines.push(format!("pool '{name}' is to have {wanted} PGs, not {}", target.pg_num));
    }
    lines
}

/// Pools of releases without an autoscaler have the mode `on`, which was not asked for: they stay as they are until it
/// is.
fn turn_off(s: &mut Services) {
    s.autoscaler.staged.push(Autoscaler::known());
    let is_on = |(_, pool): &(&PoolId, &PgPool)| pool.pg_autoscale_mode == ON;
    let on: Vec<PoolId> = s.osd.view().pools.iter().filter(is_on).map(|(id, _)| *id).collect();
    for id in on {
        if let Some(pool) = s.osd.edit().pools.get_mut(&id) {
            pool.pg_autoscale_mode = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::osd_service::cores::Layout;
    use types::{Epoch, UTime};

    const GIB: u64 = 1 << 30;

    fn option(pool: &mut PgPool, name: &str, value: PoolOption) {
        pool.options.insert(pool_options::find(name).unwrap().0, value);
    }

    /// `pg_num` that each pool should have, and whether it is far from that. Ten OSDs of 100 GiB.
    fn plans(pools: Vec<(PgPool, u64)>) -> Vec<(u32, bool)> {
        plans_with(Layout::ONE_CORE, u32::MAX, pools)
    }

    fn plans_with(layout: Layout, limit: u32, pools: Vec<(PgPool, u64)>) -> Vec<(u32, bool)> {
        let mut crush = crate::placement::initial(0).unwrap();
        let host = BTreeMap::from([("root".to_owned(), "default".to_owned())]);
        for osd in 0..10 {
            let name = format!("osd.{osd}");
            crate::placement::create_or_move(&mut crush, osd, 0.1, &name, &host).unwrap();
        }
        let mut map = OsdMap::new(types::Fsid::default(), UTime::default());
        let used: Vec<u64> = pools.iter().map(|(_, used)| *used).collect();
        for (id, (pool, _)) in (0..).zip(pools) {
            map.pools.insert(PoolId(id), pool);
        }
        let used = |id: PoolId| used[id.0 as usize];
        let cores = Cores::new([layout; 10]);
        let found = plan(&map, &crush, &cores, |_| 100 * GIB, used, 100, |_, n| n <= limit);
        found.iter().map(|target| (target.pg_num_final, target.is_far)).collect()
    }

    fn pool(pg_num: u32) -> PgPool {
        PgPool::new_replicated(2, pg_num, 0, Epoch(1), UTime::default())
    }

    #[test]
    fn powers_of_two_are_those_of_ceph() {
        let found = [0.0, 1.0, 2.9, 3.0, 5.0, 6.0, 95.0, 96.0, 333.0].map(power_of_two);
        assert_eq!(found, [0, 1, 2, 4, 4, 8, 64, 128, 256]);
    }

    #[test]
    fn pools_with_data_get_enough_pgs_for_the_cores() {
        let eight = Layout { shards: 8, cores: 8 };
        let pools = |used| vec![(pool(32), used), (pool(32), GIB)];
        assert_eq!(plans(pools(50 * GIB)), [(64, false), (32, false)]);
        assert_eq!(plans_with(eight, 512, pools(50 * GIB)), [(512, true), (32, false)]);
        assert_eq!(plans_with(eight, 511, pools(50 * GIB)), [(256, true), (32, false)]);
        assert_eq!(plans_with(eight, 512, pools(GIB)), [(32, false), (32, false)]);
    }

    #[test]
    fn pools_get_pgs_by_what_they_have_or_are_to_have() {
        // Half of 1000 PGs for the first one, half of the rest for the second; two copies each.
        let found = plans(vec![(pool(32), 500 * GIB), (pool(64), 500 * GIB), (pool(200), 0)]);
        assert_eq!(found, [(256, true), (128, false), (32, true)]);
        let mut planned = pool(32);
        option(&mut planned, "target_size_bytes", PoolOption::Int(250 * GIB as i64));
        assert_eq!(plans(vec![(planned.clone(), GIB)]), [(256, true)]);
        option(&mut planned, "pg_num_max", PoolOption::Int(64));
        assert_eq!(plans(vec![(planned, GIB)]), [(64, false)]);
        let [mut one, mut other] = [pool(32), pool(8)];
        option(&mut one, "target_size_ratio", PoolOption::Float(3.0));
        option(&mut other, "target_size_ratio", PoolOption::Float(1.0));
        option(&mut other, "pg_num_min", PoolOption::Int(4));
        assert_eq!(plans(vec![(one, 0), (other, 0)]), [(256, true), (32, true)]);
        let mut large = pool(32);
        large.flags |= pool_flags::BULK;
        assert_eq!(plans(vec![(large.clone(), 0), (large, 0)]), [(256, true), (256, true)]);
    }
}
