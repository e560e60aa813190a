//! The work of commands and scrapes with 300 and 3,000 OSDs, and with 1,000 and 10,000 images, counted in allocations.

use crate::world::{World, apply};
use maps::{OsdAddrs, PgPool, WEIGHT_IN, osd_state};
use messenger::auth::Mode;
use messenger::messages::config_changes::{self, ConfigChanges};
use messenger::messages::image_stats::ImageStats;
use messenger::messages::internal::{OsdStats, PgStat, Space, pg_state};
use messenger::messages::qos::{RULE_PREFIX, Rule, Setting};
use messenger::messages::{SubscribeItem, TypedMessage};
use messenger::mon_client::MonEvent;
use mon::exporter::{Reading, Scrape, Snapshot};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{EntityAddr, EntityAddrVec, Epoch, OsdId, PgId, PoolId};

const POOL: PoolId = PoolId(1);
const OSDS: [u32; 2] = [300, 3000];
const PGS_PER_OSD: u32 = 4;

/// A cluster whose OSDs are up and have no sessions. osd.0 reports all PGs as clean.
struct Cluster {
    w: World,
    admin: usize,
    osd: usize,
}

impl Cluster {
    /// `options` are for all OSDs.
    fn new(osds: u32, options: impl Iterator<Item = (String, String)>) -> Self {
        let mut w = World::new(1);
        let mut map = (**w.monitor().services().osd.map()).clone();
        map.set_max_osd(osds);
        map.set_crush(hierarchy(osds));
        for at in 0..osds as usize {
            let sock = ([10, 1, (at >> 8) as u8, at as u8], 6800).into();
            let addrs = EntityAddrVec::one(EntityAddr::msgr2(sock, 1));
            (map.state[at], map.weight[at]) = (osd_state::EXISTS | osd_state::UP, WEIGHT_IN);
            map.addrs[at] =
                OsdAddrs { client: addrs.clone(), cluster: addrs, ..OsdAddrs::default() };
        }
        map.pools
            .insert(POOL, PgPool::new_replicated(3, osds * PGS_PER_OSD, 0, Epoch(1), w.now.wall));
        map.pool_names.insert(POOL, "p".into());
        map.require_min_compat_client = maps::Release::LUMINOUS;
        let metadata = (0..osds).map(|id| {
            let disk = format!("/dev/nvme{}n1", id % 150);
            let value = json!({"id": id, "hostname": "h", "bluestore_bdev_dev_node": disk, "cpu": "x".repeat(800)});
            mon::kv::put("osdmeta", &id.to_string(), value.to_string().into_bytes())
        });
        let options = options
            .map(|(name, text)| mon::kv::put("config", &format!("osd/{name}"), text.into_bytes()));
        let mut changes: Vec<_> = metadata.chain(options).collect();
        changes.push(mon::kv::put_number("osdmap/full", map.epoch.0.into(), map.encode()));
        w.crash_monitor();
        apply(&mut w.store, &changes);
        w.start_monitor();

        let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Crc]));
        let mut cluster = Self { w, admin, osd };
        cluster.cost(json!({"prefix": "balancer off"}));
        // This fills the cache of CRUSH's results.
        cluster.w.command(admin, r#"{"prefix":"osd ok-to-stop","ids":["0"]}"#);
        let maps = &cluster.w.monitor().services().osd;
        let stat = |pg| clean(pg, &maps.placements().mapping(maps.map(), pg).up, maps.epoch());
        let pgs = maps.map().pgs_of_pool(POOL).map(stat).collect();
        cluster.report(pgs, None);
        cluster
    }

    fn report(&mut self, pgs: Vec<PgStat>, images: Option<ImageStats>) {
        let stats = OsdStats {
            osd: OsdId(0),
            epoch: self.w.epoch(),
            up_from: Epoch(0),
            sequence: 1,
            space: Space { total: 1 << 40, used: 0, available: 1 << 40 },
            commit_latency_us: 0,
            apply_latency_us: 0,
            pgs,
            slow: Default::default(),
            fallbacks: Default::default(),
            lost_metadata: 0,
            uncopied_bytes: 0,
            compressed: Default::default(),
            done: Default::default(),
            images,
        };
        self.w.send(self.osd, stats.into_message(0));
        self.w.run();
    }

    /// The output of a command, and its allocations in all and in the busiest turn.
    fn cost(&mut self, command: Value) -> (String, Cost) {
        self.w.allocations_per_turn = vec![0];
        let (code, text) = self.w.command(self.admin, &command.to_string());
        assert_eq!(code, 0, "{command}: {text}");
        (text, Cost::of(&self.w.allocations_per_turn))
    }

    fn read<R: Reading>(&self) -> (String, Cost) {
        let (mut reading, mut steps, mut is_done) = (R::default(), Vec::new(), false);
        while !is_done {
            let step = || is_done = reading.advance(self.w.monitor().services(), self.w.now.wall);
            steps.push(allocation_counter::measure(step).count_total);
        }
        (reading.into_text(), Cost::of(&steps))
    }
}

#[derive(Debug, Clone, Copy)]
struct Cost {
    all: u64,
    busiest: u64,
}

impl Cost {
    fn of(turns: &[u64]) -> Self {
        Self { all: turns.iter().sum(), busiest: turns.iter().copied().max().unwrap() }
    }
}

/// At ten times the size, the work is at most in proportion.
fn assert_linear(what: &str, [small, large]: [Cost; 2]) {
    assert!(large.all <= 12 * small.all, "{what}: {small:?}, {large:?}");
}

/// Also, the busiest turn has grown much less.
fn assert_divided(what: &str, [small, large]: [Cost; 2]) {
    assert_linear(what, [small, large]);
    assert!(large.busiest <= 3 * small.busiest, "{what}: {small:?}, {large:?}");
}

/// Hosts of 30 OSDs.
fn hierarchy(osds: u32) -> crush::CrushMap {
    let head = crush::CrushMap::with_default_root().to_text();
    let lines = |start| head.lines().filter(move |line| line.starts_with(start)).map(str::to_owned);
    let bucket = |name: String, items: String| format!("{name} {{\nalg straw2\nhash 0\n{items}}}");
    let host = |host: u32| {
        let items = (30 * host..30 * (host + 1)).map(|osd| format!("item osd.{osd} weight 1\n"));
        bucket(format!("host h{host}"), items.collect())
    };
    let hosts = (0..osds / 30).map(|host| format!("item h{host} weight 30\n"));
    let mut text: Vec<String> = lines("tunable").collect();
    text.extend((0..osds).map(|osd| format!("device {osd} osd.{osd}")).chain(lines("type ")));
    text.extend((0..osds / 30).map(host).chain([bucket("root default".into(), hosts.collect())]));
    text.push("rule r {\nid 0\ntype replicated\nmin_size 1\nmax_size 10\nstep take default".into());
    text.push("step chooseleaf firstn 0 type host\nstep emit\n}".into());
    crush::CrushMap::from_text(&text.join("\n")).unwrap()
}

pub fn clean(pgid: PgId, osds: &[i32], epoch: Epoch) -> PgStat {
    let osds: Vec<OsdId> = osds.iter().map(|osd| OsdId(*osd as u32)).collect();
    PgStat {
        pgid,
        state: pg_state::ACTIVE | pg_state::CLEAN,
        state_since_sec: 0,
        version: Default::default(),
        reported_epoch: epoch,
        reported_sequence: 1,
        last_clean_epoch: epoch,
        interval_first: epoch,
        log_entries: 0,
        up_primary: Some(osds[0]),
        acting_primary: Some(osds[0]),
        up: osds.clone(),
        acting: osds,
        sum: Default::default(),
        stored_bytes: 0,
        blocked_by: Vec::new(),
        uncounted: false,
        namespaces: Default::default(),
        scrubbed: Default::default(),
        purged: Default::default(),
    }
}

#[test]
fn commands_and_scrapes_take_turns_of_the_same_length_with_ten_times_the_osds() {
    let mut clusters = OSDS.map(|osds| Cluster::new(osds, std::iter::empty()));
    let visited = |clusters: &[Cluster; 2]| {
        clusters.each_ref().map(|c| c.w.monitor().services().stats.visited())
    };

    let before = visited(&clusters);
    for prefix in ["df", "osd df"] {
        assert_linear(prefix, clusters.each_mut().map(|c| c.cost(json!({"prefix": prefix})).1));
    }
    let scrapes = clusters.each_ref().map(Cluster::read::<Scrape>);
    let pages = clusters.each_ref().map(Cluster::read::<Snapshot>);
    assert_eq!(visited(&clusters), before, "these read sums");
    assert_divided("metrics", [scrapes[0].1, scrapes[1].1]);
    assert_divided("/api/status", [pages[0].1, pages[1].1]);
    for (at, osds) in OSDS.into_iter().enumerate() {
        let count =
            |start: &str| scrapes[at].0.lines().filter(|line| line.starts_with(start)).count();
        let counts =
            ["ceph_osd_up{", "# TYPE ceph_osd_up ", "ceph_disk_occupation_human{"].map(count);
        assert_eq!(counts, [osds as usize, 1, 150]);
        let page: Value = serde_json::from_str(&pages[at].0).unwrap();
        assert_eq!(page["osds"]["tree"].as_array().unwrap().len() as u32, 1 + osds / 30 + osds);
    }

    for command in [
        json!({"prefix": "osd dump", "format": "json"}),
        json!({"prefix": "osd info", "format": "xml"}),
        json!({"prefix": "osd metadata"}),
        json!({"prefix": "osd ok-to-stop", "ids": ["7"]}),
        json!({"prefix": "osd safe-to-destroy", "ids": ["7"], "format": "json"}),
    ] {
        assert_divided(
            &command.to_string(),
            clusters.each_mut().map(|c| c.cost(command.clone()).1),
        );
    }
    // These begin with a table of all OSDs, so their busiest turn grows.
    for prefix in ["balancer optimize", "balancer eval"] {
        let turns = clusters.each_mut().map(|c| {
            c.w.unfinished_turns = 0;
            c.cost(json!({"prefix": prefix, "plan": "a"}));
            c.w.unfinished_turns
        });
        assert!(turns[1] >= turns[0] + 3, "{prefix}: {turns:?}");
    }
    let cores = json!({"prefix": "osd cores", "pool": "p", "format": "json"});
    let cores: Value = serde_json::from_str(&clusters[0].cost(cores).0).unwrap();
    let rows = || cores["cores"].as_array().unwrap().iter();
    let sums = ["primaries", "pgs"]
        .map(|name| rows().map(|row| row[name].as_u64().unwrap() as u32).sum::<u32>());
    assert_eq!(sums, [1, 3].map(|replicas| replicas * OSDS[0] * PGS_PER_OSD));
    let dump = clusters[0].cost(json!({"prefix": "osd dump", "format": "json-pretty"})).0;
    assert!(
        dump == maps::json::pretty(&clusters[0].w.monitor().services().osd.map().dump()) + "\n"
    );
}

/// The ID and the name of an image.
fn image(number: u32) -> (String, String) {
    (format!("{number:012x}"), format!("disk{number}"))
}

/// A cluster with a limit for each of these images, whose IDs no OSD has reported yet.
fn with_limits(images: u32) -> Cluster {
    let option = |number| {
        let mut rule = Rule::new(POOL, Some(String::new()), Some(image(number).1));
        rule.set(Setting::Iops, Some(100));
        (format!("{RULE_PREFIX}{number}"), rule.to_text())
    };
    Cluster::new(90, (0..images).map(option))
}

/// The changes of its configuration that a peer has got, and the number of whole ones.
fn configurations(w: &mut World, peer: usize) -> (Vec<ConfigChanges>, usize) {
    let (mut changes, mut wholes) = (Vec::new(), 0);
    for (_, event) in w.heard.extract_if(.., |(to, _)| *to == peer) {
        match event {
            MonEvent::Other(message) => {
                changes.push(ConfigChanges::from_message(&message).unwrap())
            }
            MonEvent::Config(_) => wholes += 1,
            _ => {}
        }
    }
    (changes, wholes)
}

#[test]
fn a_change_of_one_limit_parses_and_sends_only_that_rule() {
    let costs = [1000, 10_000].map(|images| {
        let mut c = with_limits(images);
        c.w.subscribe(c.osd, config_changes::SUBSCRIPTION, SubscribeItem::default());
        configurations(&mut c.w, c.osd);
        let spec = format!("p/{}", image(7).1);
        let (_, set) = c.cost(json!({"prefix": "osd qos set", "scope": "image", "spec": spec, "settings": ["iops=5"]}));
        let (changes, wholes) = configurations(&mut c.w, c.osd);
        assert_eq!((changes.len(), changes[0].set.len(), wholes), (1, 1, 0));
        assert!(changes[0].set["kermes_qos_7"].contains(r#""iops":5"#));

        let directories = [((POOL, String::new()), (0..images).map(image).collect())].into();
        c.report(Vec::new(), Some(ImageStats { directories, ..ImageStats::default() }));
        c.w.after(Duration::from_secs(2));
        let bound = configurations(&mut c.w, c.osd).0.into_iter().map(|changes| changes.set.len());
        assert_eq!(bound.collect::<Vec<_>>(), [500, 500], "a tick binds some of the rules");
        (set, c.cost(json!({"prefix": "osd qos ls"})).1)
    });
    let [(small, _), (large, _)] = costs;
    // The index of the rules is copied, with several in each node. Parsing one takes a dozen allocations.
    assert!(large.all - small.all < 9000 / 4, "{small:?}, {large:?}");
    assert_linear("osd qos ls", costs.map(|(_, list)| list));
}

#[test]
fn changes_lead_to_the_whole_configuration() {
    let mut c = with_limits(2);
    let earlier = c.w.add_as("osd.0", vec![Mode::Crc]);
    c.w.subscribe(c.osd, config_changes::SUBSCRIPTION, SubscribeItem::default());
    let set = |who, value| json!({"prefix": "config set", "who": who, "name": "osd_max_scrubs", "value": value});
    let remove = |who| json!({"prefix": "config rm", "who": who, "name": "osd_max_scrubs"});
    let mut options = [BTreeMap::new(), BTreeMap::new()];
    for (command, expected) in [
        (set("global", "2"), Some("2")),
        (set("osd.0", "3"), Some("3")),
        (set("osd", "4"), Some("3")),
        (set("osd.1", "5"), Some("3")),
        (remove("osd.0"), Some("4")),
        (set("osd/host:h1", "6"), Some("4")),
        (
            json!({"prefix": "osd crush set", "id": 0, "weight": 1.0, "args": ["host=h1"]}),
            Some("6"),
        ),
        (remove("osd/host:h1"), Some("4")),
        (remove("osd"), Some("2")),
        (remove("global"), None),
    ] {
        c.cost(command.clone());
        for (peer, event) in c.w.heard.drain(..).filter(|(peer, _)| *peer != c.admin) {
            let options = &mut options[usize::from(peer == earlier)];
            match event {
                MonEvent::Config(update) => *options = update.options,
                MonEvent::Other(message) => {
                    assert_ne!(peer, earlier, "it has not asked for changes");
                    let ConfigChanges { set, removed } =
                        TypedMessage::from_message(&message).unwrap();
                    options.retain(|name, _| !removed.contains(name));
                    options.extend(set);
                }
                _ => {}
            }
        }
        assert_eq!(options[0], options[1], "{command}");
        assert_eq!(options[0].get("osd_max_scrubs").map(String::as_str), expected, "{command}");
    }
}
