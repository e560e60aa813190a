//! The usable space of seeded clusters with mixed disks, hosts and pools. `BALANCER_SEEDS` sets their number.

use super::*;
use crate::pg_stats::PgStat;
use crate::pg_stats::tests::active;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::process::Command;

const TIB: f64 = (1u64 << 40) as f64;

struct Mixed {
    map: OsdMap,
    /// In TiB, by OSD and by host.
    disks: Vec<f64>,
    hosts: Vec<f64>,
    /// The TiB of each replica or chunk.
    sizes: BTreeMap<PgId, f64>,
    runner: Runner,
}

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("BALANCER_SEEDS").map_or(8, |text| text.parse().unwrap())
}

impl Mixed {
    fn draw(seed: u64) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |end: usize| random.next_u32() as usize % end;
        let models = [&[4.0][..], &[4.0, 8.0], &[1.0, 4.0, 4.0], &[2.0, 4.0, 8.0, 16.0]][below(4)];
        let mut hosts = vec![0.0; 3 + below(4)];
        let host_of = Vec::from_iter((0..hosts.len()).flat_map(|host| vec![host; 2 + below(3)]));
        let disks = Vec::from_iter(host_of.iter().map(|_| models[below(models.len())]));
        host_of.iter().zip(&disks).for_each(|(host, disk)| hosts[*host] += disk);
        let mut map = map_on_hosts(disks.iter().copied(), |osd| host_of[osd as usize] as u32);
        let coded = map.crush.create_erasure_rule("coded", "default", "host", None).unwrap();
        map.set_crush(map.crush.clone());
        let mut sizes = BTreeMap::new();
        for id in 1..=1 + below(3) as i64 {
            let (pg_num, kind) = ([32, 64, 96, 128, 256][below(5)], below(4));
            add_pool(&mut map, id, pg_num, [3, 3, 2, 3][kind], [0, 0, 0, coded as u8][kind]);
            if kind == 3 {
                map.pools.get_mut(&PoolId(id)).unwrap().make_erasure_coded(2, 1);
            }
            map.pool_names.insert(PoolId(id), format!("p{id}"));
            let (data, scatter) = ([1.0, 5.0, 20.0][below(3)], [0.0, 0.05, 0.3][below(3)]);
            for pg in map.pgs_of_pool(PoolId(id)) {
                let halves = if pg_num == 96 && (32..64).contains(&pg.seed) { 2.0 } else { 1.0 };
                let noise = 1.0 + scatter * below(100) as f64 / 100.0;
                sizes.insert(pg, data * halves * noise / f64::from(pg_num));
            }
        }
        let runner = Runner::new(&map, &[[1, 4][below(2)]]);
        let mut cluster = Self { map, disks, hosts, sizes, runner };
        let scale = if seed % 4 == 3 { 0.75 } else { 0.3 } / cluster.bound();
        cluster.sizes.values_mut().for_each(|size| *size = (*size * scale * TIB).round() / TIB);
        cluster
    }

    /// Three hosts of three disks. The replicas of the first pool can move only within their hosts,
    /// and those of the other two anywhere.
    fn draw_overlapping(seed: u64) -> Self {
        use crush::{Op, Step};
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |end: usize| random.next_u32() as usize % end;
        let disks = Vec::from_iter((0..9).map(|_| [2.0, 4.0, 8.0, 16.0][below(4)]));
        let hosts = disks.chunks(3).map(|disks| disks.iter().sum()).collect();
        let mut map = map_on_hosts(disks.iter().copied(), |osd| osd / 3);
        let levels = [Step::new(Op::ChooseFirstN, 2, 1), Step::new(Op::ChooseFirstN, 2, 0)];
        map.crush.rules[1].as_mut().unwrap().steps.splice(1..2, levels);
        map.set_crush(map.crush.clone());

        let mut sizes = BTreeMap::new();
        for (id, pg_num, rule) in [(1, 64, 1), (2, 48, 0), (3, 16, 0)] {
            add_pool(&mut map, id, pg_num, 3, rule);
            let (least, scatter) = (1 << (2 + below(4)), [1, 2, 4][below(3)]);
            let mut size = || (least * 16 + below(least * 16 * scatter)) as f64 / 8192.0;
            sizes.extend(map.pgs_of_pool(PoolId(id)).map(|pg| (pg, size())));
        }
        let runner = Runner::new(&map, &[2]);
        Self { map, disks, hosts, sizes, runner }
    }

    /// The lowest fill of the fullest OSD if PGs were divisible. A host has at most one replica of each PG, so the lightest
    /// hosts must take what the others cannot.
    fn bound(&self) -> f64 {
        let mut hosts = self.hosts.clone();
        hosts.sort_by(f64::total_cmp);
        let fill = |lightest: usize| {
            let forced = |(pg, size): (&PgId, &f64)| {
                let replicas = usize::from(self.map.pools[&pg.pool].size);
                size * replicas.saturating_sub(hosts.len() - lightest) as f64
            };
            self.sizes.iter().map(forced).sum::<f64>() / hosts[..lightest].iter().sum::<f64>()
        };
        (1..=hosts.len()).map(fill).fold(0.0, f64::max)
    }

    /// For each OSD, the share of its disk that each of its PGs takes.
    fn shares(&self, map: &OsdMap) -> Vec<Vec<f64>> {
        let mut shares = vec![Vec::new(); self.disks.len()];
        for (pg, size) in &self.sizes {
            for osd in self.runner.placements.mapping(map, *pg).up_osds() {
                shares[osd.0 as usize].push(size / self.disks[osd.0 as usize]);
            }
        }
        shares
    }

    fn fullest(&self, map: &OsdMap) -> f64 {
        self.shares(map).iter().map(|pgs| pgs.iter().sum()).fold(0.0, f64::max)
    }

    fn usage(&self) -> Usage {
        let mut usage = Usage::default();
        for (pgid, size) in self.sizes.clone() {
            let up = Vec::from_iter(self.runner.placements.mapping(&self.map, pgid).up_osds());
            let stored_bytes =
                (size * TIB) as u64 * self.map.pools[&pgid.pool].data_chunk_count() as u64;
            let stat = PgStat { pgid, acting: up.clone(), up, stored_bytes, ..active(0) };
            usage.pgs.entry(pgid.pool).or_default().push(Rc::new(stat));
        }
        for ((osd, disk), pgs) in (0..).zip(&self.disks).zip(self.shares(&self.map)) {
            usage.capacity.insert(osd, (disk * TIB) as u64);
            usage.free.insert(osd, ((0.85 - pgs.iter().sum::<f64>()) * disk * TIB) as u64);
        }
        usage
    }

    /// Takes steps until the balancer rests, of which none may make the fullest OSD fuller. Returns its fill.
    fn settle(&mut self) -> f64 {
        let mut before = self.fullest(&self.map);
        for _ in 0..200 {
            self.runner.usage = self.usage();
            if !self.runner.step(&mut self.map, USUAL) {
                return before;
            }
            let after = self.fullest(&self.map);
            assert!(after <= before + 1e-9, "a step has raised the fill from {before} to {after}");
            before = after;
        }
        panic!("the balancer does not come to rest");
    }

    /// Every other cluster is balanced while it is still empty, too.
    fn balance(&mut self, seed: u64) -> f64 {
        if seed % 2 == 1 {
            self.runner.settle(&mut self.map, ALL);
            self.runner.moved = 0;
        }
        self.settle()
    }
}

#[test]
fn usable_space_is_above_that_of_crush_and_near_the_bound() {
    for seed in seeds() {
        let mut c = Mixed::draw(seed);
        let (bound, crush, ours) = (c.bound(), c.fullest(&c.map), c.balance(seed));
        assert!(ours <= crush + 1e-9, "seed {seed}: {ours}, and {crush} by CRUSH");
        let is_near = |pgs: &Vec<f64>| {
            let (fill, largest) =
                (pgs.iter().sum::<f64>(), pgs.iter().copied().fold(0.0, f64::max));
            fill < ours || 0.97 * fill <= bound || fill - largest <= bound + 1e-9
        };
        assert!(c.shares(&c.map).iter().all(is_near), "seed {seed}: {ours} for {bound}");
    }
}

#[test]
fn pgs_do_not_follow_small_changes_of_their_sizes() {
    for seed in seeds().take(4) {
        let (mut c, mut random) = (Mixed::draw(seed), ChaCha8Rng::seed_from_u64(seed));
        c.settle();
        let sizes = c.sizes.clone();
        let moved = [(); 12].map(|()| {
            let mut noise = || 1.0 + f64::from(random.next_u32() % 100) / 10_000.0;
            c.sizes = sizes.iter().map(|(pg, size)| (*pg, size * noise())).collect();
            c.settle();
            c.runner.moved
        });
        assert!(moved[11] - moved[5] <= 4, "seed {seed}: {moved:?}");
    }
}

#[test]
fn the_balancer_rests_if_one_rule_uses_only_some_osds_of_another() {
    // In 139 and 307, moves for the sums over all pools could undo those for the space of a host.
    // In 1000, the shares could depend on which PGs an OSD has.
    for seed in [139, 307, 1000].into_iter().chain(seeds()) {
        println!("seed {seed}");
        Mixed::draw_overlapping(seed).settle();
    }
}

#[test]
fn a_search_through_more_relays_than_the_limit_takes_short_turns() {
    let map = cluster(256, 1000);
    let sizes = map.pgs_of_pool(PoolId(1)).map(|pg| (pg, 1.0 / 64.0)).collect();
    let runner = Runner::new(&map, &[1]);
    let mut c = Mixed { map, disks: vec![1.0; 256], hosts: vec![4.0; 64], sizes, runner };
    assert_eq!(c.balance(1), 12.0 / 64.0);
    assert!(c.runner.longest_turn < Duration::from_millis(5) && c.runner.turns < 10);
}

/// Returns the commands that `osdmaptool` proposes.
fn osdmaptool(map: &OsdMap, action: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("map"), map.encode()).unwrap();
    let mut command = Command::new("osdmaptool");
    command.args(["map", action, "commands", "--upmap-deviation", "1", "--upmap-max", "10000"]);
    // Its default search is better, but differs from run to run. So only the long form uses it.
    if std::env::var("BALANCER_SEEDS").is_err() {
        command.arg("--osd_calc_pg_upmaps_aggressively=false");
    }
    let output = command.current_dir(&dir).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    std::fs::read_to_string(dir.path().join("commands")).unwrap()
}

fn balanced_by_osdmaptool(mut map: OsdMap) -> OsdMap {
    for line in osdmaptool(&map, "--upmap").lines() {
        let words = Vec::from_iter(line.split([' ', '.']).skip(3));
        let seed = u32::from_str_radix(words[1], 16).unwrap();
        let items =
            words[2..].chunks(2).map(|pair| (pair[0].parse().unwrap(), pair[1].parse().unwrap()));
        map.pg_upmap_items
            .insert(PgId { pool: PoolId(words[0].parse().unwrap()), seed }, items.collect());
    }
    map
}

#[test]
#[ignore = "needs osdmaptool; the step oracles runs it"]
fn osdmaptool_finds_no_more_space_and_no_invalid_upmap() {
    let mut lost = Vec::new();
    for seed in seeds() {
        let mut c = Mixed::draw(seed);
        let theirs = balanced_by_osdmaptool(c.map.clone());
        let fills = [c.fullest(&c.map), c.fullest(&theirs), c.balance(seed)];
        let [crush, theirs, ours] = fills.map(|fill| 100.0 * c.bound() / fill);
        let (pgs, moved, swaps) = (c.sizes.len(), c.runner.moved, c.map.pg_upmap.len());
        let items = c.map.pg_upmap_items.values().flatten().count();
        println!(
            "seed {seed}: CRUSH {crush:.2} osdmaptool {theirs:.2} balancer {ours:.2} % of the bound; {pgs} PGs {moved} moves {items} items {swaps} swaps"
        );
        lost.extend((ours < theirs - 1e-6).then_some(seed));
        // This is the check with which Ceph's monitors drop upmaps.
        assert_eq!(osdmaptool(&c.map, "--upmap-cleanup"), "", "seed {seed}");
    }
    assert!(lost.is_empty(), "osdmaptool finds more space with the seeds {lost:?}");
}
