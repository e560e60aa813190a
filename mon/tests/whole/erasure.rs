//! Erasure-coded pools as the monitor creates, places, guards and counts them.

use crate::guards::{ask, report, send_boot};
use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::TypedMessage;
use messenger::messages::internal::{PgTemp, pg_state};
use serde_json::{Value, json};
use types::errno::{EBUSY, EINVAL, ENOENT, EOPNOTSUPP, EPERM};
use types::{OsdId, PgId, PoolId};

const POOL: PoolId = PoolId(1);

/// OSDs of this release on one host, and the profile `e42`.
struct Cluster {
    world: World,
    admin: usize,
    osds: Vec<usize>,
}

impl Cluster {
    fn new(osd_count: u32) -> Self {
        let mut world = World::new(osd_count);
        let admin = world.add_client();
        let connect = |id| world.add_as(&format!("osd.{id}"), vec![Mode::Secure]);
        let osds = (0..osd_count).map(connect).collect();
        let mut cluster = Cluster { world, admin, osds };
        (0..osd_count).for_each(|id| cluster.boot(id));
        assert_eq!(cluster.set_profile("e42", "k=4 m=2 crush-failure-domain=osd").0, 0);
        cluster
    }

    fn with_pool(osd_count: u32, pg_num: u32) -> Self {
        let mut cluster = Cluster::new(osd_count);
        assert_eq!(cluster.create("ec", "e42", pg_num), (0, "pool 'ec' created".into()));
        cluster
    }

    fn boot(&mut self, id: u32) {
        send_boot(&mut self.world, self.osds[id as usize], id);
    }

    fn run(&mut self, command: Value) -> (i32, String) {
        self.world.command(self.admin, &command.to_string())
    }

    fn ask(&mut self, verb: &str, osd: OsdId) -> i32 {
        ask(&mut self.world, self.admin, verb, osd)
    }

    fn set_profile(&mut self, name: &str, words: &str) -> (i32, String) {
        let (force, words): (Vec<_>, Vec<_>) = words.split(' ').partition(|w| *w == "--force");
        let force = !force.is_empty();
        self.run(json!({"prefix": "osd erasure-code-profile set", "name": name, "profile": words, "force": force}))
    }

    fn create(&mut self, pool: &str, profile: &str, pg_num: u32) -> (i32, String) {
        self.run(json!({
            "prefix": "osd pool create", "pool": pool, "pg_num": pg_num, "pool_type": "erasure",
            "erasure_code_profile": profile,
        }))
    }

    fn map(&self) -> std::rc::Rc<maps::OsdMap> {
        self.world.monitor().services().osd.map().clone()
    }
}

#[test]
fn profiles_are_completed_checked_and_kept_while_in_use() {
    let mut c = Cluster::with_pool(6, 1);
    let stored = "crush-device-class=\ncrush-failure-domain=osd\ncrush-root=default\n\
        jerasure-per-chunk-alignment=false\nk=4\nm=2\nplugin=jerasure\ntechnique=reed_sol_van\nw=8\n";
    assert_eq!(c.run(json!({"prefix": "osd erasure-code-profile get", "name": "e42"})).1, stored);
    for (name, words, code, text) in [
        ("e42", "m=2 k=4 crush-failure-domain=osd", 0, ""),
        ("e42", "k=4 m=2", EPERM, "will not override erasure code profile e42 because"),
        ("e42", "k=3 m=2 --force", EBUSY, "ec pool(s) are using"),
        ("e42", "k=4 m=2 --force", 0, ""),
        ("x", "k=1", EINVAL, "k=1 must be >= 2"),
        ("x", "k=17", EINVAL, "k=17 must be <= 16"),
        ("x", "m=-1", EINVAL, "could not convert m=-1"),
        ("x", "stripe_unit=1000", EINVAL, "Would be padded to 1024"),
        ("x", "stripe_unit=4G", EINVAL, "is not a size"),
        ("x", "plugin=clay", EOPNOTSUPP, "no erasure code plugin 'clay'"),
        ("x", "plugin=isa technique=liberation", ENOENT, "reed_sol_van, cauchy"),
        ("x", "plugin=isa", 0, ""),
    ] {
        let reply = c.set_profile(name, words);
        assert!(reply.0 == code && reply.1.contains(text), "{words}: {reply:?}");
    }
    let mut remove = |name| c.run(json!({"prefix": "osd erasure-code-profile rm", "name": name})).0;
    assert_eq!([remove("e42"), remove("x"), remove("x")], [EBUSY, 0, 0]);
}

#[test]
fn a_pool_has_the_shape_of_its_profile_and_keeps_it() {
    let mut c = Cluster::with_pool(6, 1);
    let pool = c.map().pools[&POOL].clone();
    assert_eq!((pool.size, pool.min_size, pool.stripe_width), (6, 5, 16384));
    assert_eq!(c.map().erasure_shape(POOL), Some((4, 2)));
    assert!(pool.has_data_first());
    assert_eq!(c.map().crush.rule_id("ec"), Some(pool.crush_rule.into()));
    for (var, val, code) in [
        ("size", "5", EOPNOTSUPP),
        ("min_size", "3", EINVAL),
        ("min_size", "4", 0),
        ("crush_rule", "replicated_rule", EINVAL),
        ("allow_ec_overwrites", "false", 0),
        ("allow_ec_overwrites", "true", 0),
        ("allow_ec_overwrites", "false", EINVAL),
    ] {
        let reply = c.run(json!({"prefix": "osd pool set", "pool": "ec", "var": var, "val": val}));
        assert_eq!(reply.0, code, "{var} {val}: {}", reply.1);
    }
    // A creation that fails leaves no rule.
    assert_ne!(c.create("large", "e42", 30_000).0, 0);
    assert_eq!(c.map().crush.rule_id("large"), None);
    let (code, text) = c.create("hosts", "default", 1);
    let warning = "needs 4 failure domains and rule 'erasure-code' finds 1";
    assert!(code == 0 && text.contains(warning), "{text}");
}

#[test]
fn the_primary_is_a_log_position_in_every_epoch() {
    let mut c = Cluster::with_pool(7, 32);
    let first = c.map().epoch;
    let affinity =
        |id, weight| json!({"prefix": "osd primary-affinity", "id": id, "weight": weight});
    (0..5).for_each(|id| assert_eq!(c.run(affinity(id, 0.0)).0, 0));
    assert_eq!(c.ask("down", OsdId(5)), 0);
    assert_eq!(c.ask("out", OsdId(5)), 0);
    let pg = *c.map().primary_temp.keys().next().expect("affinity has moved a primary");
    let log = c.map().pg_to_up_acting(pg).up_osds().skip(1).take(2).collect();
    let request = PgTemp { osd: OsdId(0), epoch: c.map().epoch, pgs: vec![(pg, log)] };
    c.world.send(c.osds[0], request.into_message(0));
    c.world.run();
    assert!(c.map().pg_temp.contains_key(&pg) && !c.map().primary_temp.contains_key(&pg));
    (0..5).for_each(|id| assert_eq!(c.run(affinity(id, 1.0)).0, 0));
    assert!(c.map().primary_temp.is_empty());
    for epoch in first.0..=c.map().epoch.0 {
        let map = c.world.monitor().services().osd.map_at(types::Epoch(epoch)).unwrap();
        for pg in (0..32).map(|seed| PgId { pool: POOL, seed }) {
            let mapping = map.pg_to_up_acting(pg);
            let is_primary = |osd: &i32| *osd == mapping.acting_primary;
            assert!(mapping.acting.iter().take(3).any(is_primary), "{epoch} {pg} {mapping:?}");
        }
    }
}

#[test]
fn guards_and_health_count_positions_and_not_holes() {
    let mut c = Cluster::with_pool(6, 1);
    let acting = report(&mut c.world, &c.osds, |_| {});
    assert_eq!(c.ask("ok-to-stop", acting[4]), 0);
    report(&mut c.world, &c.osds, |stat| stat.state = pg_state::ACTIVE);
    assert_eq!(c.ask("ok-to-stop", acting[4]), EBUSY);
    // No other OSD can take the position, so its chunks exist only on this one.
    assert_eq!((c.ask("down", acting[4]), c.ask("out", acting[4])), (0, 0));
    report(&mut c.world, &c.osds, |_| {});
    assert_ne!(c.ask("safe-to-destroy", acting[4]), 0);
    assert_eq!((c.ask("ok-to-stop", acting[4]), c.ask("ok-to-stop", acting[5])), (0, EBUSY));
    assert_eq!(c.ask("down", acting[5]), 0);
    report(&mut c.world, &c.osds, |stat| stat.state = pg_state::UNDERSIZED);
    let health = c.run(json!({"prefix": "health", "detail": "detail"})).1;
    let line = format!(
        "NONE,NONE]; 4 of 6 OSDs are up and min_size is 5: osd.{} is down, osd.{} is down",
        acting[4], acting[5]
    );
    assert!(health.contains(&line), "{health}");

    let mut c = Cluster::new(4);
    assert_eq!(c.create("ec", "e42", 1).0, 0);
    report(&mut c.world, &c.osds, |stat| stat.state = pg_state::UNDERSIZED);
    let health = c.run(json!({"prefix": "health", "detail": "detail"})).1;
    assert!(health.contains("min_size is 5: CRUSH finds no OSD for position"), "{health}");
}

#[test]
fn a_former_holder_of_chunks_is_needed_until_the_pg_is_clean_again() {
    let mut c = Cluster::with_pool(7, 1);
    let stray = report(&mut c.world, &c.osds, |_| {})[4];
    let replies =
        |c: &mut Cluster| ["ok-to-stop", "safe-to-destroy"].map(|verb| c.ask(verb, stray));
    assert_eq!(c.ask("out", stray), 0);
    let pg = PgId { pool: POOL, seed: 0 };
    let mapping = c.map().pg_to_up_acting(pg);
    let (osd, up) = (mapping.primary().unwrap(), mapping.up.iter().map(|osd| OsdId(*osd as u32)));
    let hand_over = PgTemp { osd, epoch: c.map().epoch, pgs: vec![(pg, up.collect())] };
    c.world.send(c.osds[osd.0 as usize], hand_over.into_message(0));
    c.world.run();
    assert!(!replies(&mut c).contains(&0));
    report(&mut c.world, &c.osds, |stat| stat.state = pg_state::ACTIVE);
    assert!(!replies(&mut c).contains(&0));
    report(&mut c.world, &c.osds, |_| {});
    assert_eq!(replies(&mut c), [0, 0]);
}

#[test]
fn a_pg_temp_that_only_repeats_the_log_positions_is_forgotten() {
    let mut c = Cluster::with_pool(7, 1);
    let pg = PgId { pool: POOL, seed: 0 };
    let up = c.map().pg_to_up_acting(pg).up;
    let log = Vec::from_iter(c.map().pools[&POOL].log_osds(&up).map(|osd| OsdId(osd as u32)));
    let request = PgTemp { osd: log[0], epoch: c.map().epoch, pgs: vec![(pg, log.clone())] };
    c.world.send(c.osds[log[0].0 as usize], request.into_message(0));
    c.world.run();
    assert!(!c.map().pg_temp.is_empty());

    c.world.after(std::time::Duration::from_secs(2));
    assert!(c.map().pg_temp.is_empty());
}

#[test]
fn df_counts_one_and_a_half_bytes_for_each_byte() {
    let mut c = Cluster::with_pool(6, 1);
    report(&mut c.world, &c.osds, |stat| (stat.sum.num_bytes, stat.stored_bytes) = (4000, 4000));
    let df: Value =
        serde_json::from_str(&c.run(json!({"prefix": "df", "format": "json"})).1).unwrap();
    let stats = &df["pools"][0]["stats"];
    assert_eq!((&stats["stored"], &stats["bytes_used"]), (&json!(4000), &json!(6000)));
    // Each OSD has 1 TiB, is full at 95%, and gets a sixth of 1.5 times the data and of three
    // replicas of an eighth of them.
    let available_tib = stats["max_avail"].as_f64().unwrap() / (1u64 << 40) as f64;
    assert!((available_tib - 3.04).abs() < 0.001, "{available_tib}");
    let used_share = stats["percent_used"].as_f64().unwrap() * 5.7 * (1u64 << 40) as f64 / 6000.0;
    assert!((used_share - 1.0).abs() < 0.001, "{stats}");
}
