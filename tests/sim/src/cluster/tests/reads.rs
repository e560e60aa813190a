//! What one client saw acknowledged, the next one sees, whichever monitor it reaches.

use super::*;
use messenger::auth::NoServer;
use messenger::message::Data;
use messenger::messages::mds::FsMapUpdate;
use messenger::messages::pool::pool_op;
use messenger::messages::{Log, SubscribeItem, TypedMessage, kind};
use messenger::mon_client::{CLIENT_SERVICES, MonClient, MonClientConfig, MonEvent};
use messenger::table::{Messenger, MessengerConfig};
use serde_json::Value;
use types::node::{Effect, Input, Node};
use types::time::Now;
use types::{EntityName, PoolId};

type Fx = Vec<Effect<()>>;
type Script = Box<dyn FnOnce(&mut MonClient, Now, &mut Messenger, &mut Fx)>;

const FROM_NOW: SubscribeItem = SubscribeItem { start: 0, once: false };

/// A monitor client that runs the scripts it is given, and records every event.
struct Client {
    messenger: Messenger,
    mon: MonClient,
    script: Rc<RefCell<Option<Script>>>,
    next_poll: Instant,
    events: Vec<MonEvent>,
}

impl Node for Client {
    type Hop = ();

    fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Fx) {
        let (m, mut events) = (&mut self.messenger, Vec::new());
        match m.handle(now, input, &mut NoServer, &mut events, fx) {
            Some(Input::Start) => self.mon.start(now, m, fx),
            Some(Input::Tick) => self.mon.on_tick(now, m, &mut self.events, fx),
            _ => {}
        }
        for event in events {
            self.mon.on_event(now, m, event, &mut self.events, fx);
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.next_poll = now.mono + Duration::from_millis(20);
        if let Some(script) = self.script.take() {
            script(&mut self.mon, now, &mut self.messenger, fx);
        }
    }

    fn next_deadline(&self) -> Instant {
        self.messenger.next_deadline().min(self.mon.next_deadline()).min(self.next_poll)
    }
}

struct Handle {
    host: ProcessId,
    script: Rc<RefCell<Option<Script>>>,
}

impl Handle {
    /// Starts `client.NAME`, which reaches only the monitor of this rank.
    fn start(c: &mut Cluster, name: &str, rank: usize) -> Self {
        let host = c.world.add_host(name, Disk::new(0), None);
        let others = c.mons.iter().enumerate().filter(|(other, _)| *other != rank);
        c.world.cut.extend(others.flat_map(|(_, mon)| [(host, mon.host), (mon.host, host)]));
        let config = MonClientConfig {
            name: AuthName::new(EntityKind::Client, name),
            key: Some(c.admin_key),
            monitors: c.monitors(),
            services: CLIENT_SERVICES,
            hostname: String::new(),
        };
        let (seed, script) = (c.world.chance.seed(), Rc::default());
        let unnamed =
            MessengerConfig::new(EntityName::new(EntityKind::Client, -1), Default::default());
        let client = Client {
            messenger: Messenger::new(unnamed, seed),
            mon: MonClient::new(config, seed),
            script: Rc::clone(&script),
            next_poll: Instant::NEVER,
            events: Vec::new(),
        };
        c.world.start(host, client);
        Self { host, script }
    }

    fn run(&self, script: impl FnOnce(&mut MonClient, Now, &mut Messenger, &mut Fx) + 'static) {
        self.script.replace(Some(Box::new(script)));
    }

    fn events<'a>(&self, c: &'a Cluster) -> &'a [MonEvent] {
        &c.world.node::<Client>(self.host).expect("it runs").events
    }

    /// Sends the commands together, and waits until all have succeeded.
    fn commands(&self, c: &mut Cluster, commands: Vec<Value>) {
        let successes = |c: &Cluster| {
            let is_success =
                |event: &&MonEvent| matches!(event, MonEvent::Command { result: 0, .. });
            self.events(c).iter().filter(is_success).count()
        };
        let expected = successes(c) + commands.len();
        self.run(move |mon, now, m, fx| {
            for command in commands {
                let input = bytes::Bytes::from(command["input"].as_str().unwrap_or("").to_owned());
                mon.command(now, m, command.to_string(), input.into(), fx);
            }
        });
        // The limit is that of an election, and far below the delays of the monitor that lags.
        let is_done = c.run_until(Duration::from_secs(3), |c| successes(c) == expected);
        assert!(is_done, "{:?}", self.events(c));
    }

    fn log_lines(&self, c: &Cluster) -> Vec<String> {
        let logs = self.events(c).iter().filter_map(|event| match event {
            MonEvent::Other(msg) if msg.kind == kind::LOG => Log::from_message(msg).ok(),
            _ => None,
        });
        logs.flat_map(|log| log.entries).map(|entry| entry.text).collect()
    }
}

#[derive(Debug, Clone, Copy)]
enum Lag {
    SlowFollower,
    CutOffFollower,
    DeposedLeader,
}

impl Lag {
    /// The rank of the monitor that will lag, and that of another follower.
    fn ranks(self, c: &Cluster) -> (usize, usize) {
        let leader = services(c, 0).mon.term.leader.clone();
        let leader = c.mons.iter().position(|mon| mon.name == leader).expect("one leads");
        let lags = if matches!(self, Self::DeposedLeader) { leader } else { (leader + 1) % 3 };
        (lags, (leader + 2) % 3)
    }

    /// Begins or ends the fault.
    fn set(self, c: &mut Cluster, rank: usize, is_on: bool) {
        let lags = c.mons[rank].host;
        if matches!(self, Self::SlowFollower) {
            c.world.host(lags).slowness = if is_on { 100_000 } else { 1 };
            return;
        }
        for other in c.mons.iter().map(|mon| mon.host).filter(|other| *other != lags) {
            for pair in [(lags, other), (other, lags)] {
                if is_on {
                    c.world.cut.insert(pair)
                } else {
                    c.world.cut.remove(&pair)
                };
            }
        }
    }
}

fn services(c: &Cluster, rank: usize) -> &mon::services::Services {
    c.world.node::<mon::Monitor>(c.mons[rank].host).expect("it runs").services()
}

/// Three monitors and no OSD.
fn quorum(seed: u64) -> Cluster {
    let plan = Plan { osds: 0, mons: 3, trims: false, ..plan_of(1) };
    let mut c = Cluster::new(seed, LogLevel::Error, &plan, &[("old", &[("mon", "allow r")])]);
    c.world.run_for(Duration::from_secs(5));
    c
}

/// Every kind of read.
fn read_everything(mon: &mut MonClient, now: Now, m: &mut Messenger, fx: &mut Fx) {
    for what in ["osdmap", "monmap", "mgrmap", "fsmap", "config"] {
        mon.subscribe(now, m, what, FROM_NOW, fx);
    }
    mon.get_version(now, m, "osdmap", fx);
    mon.command(now, m, json!({"prefix": "osd pool ls"}).to_string(), Data::default(), fx);
    mon.pool_stats(now, m, vec!["new".into()], fx);
    mon.pool_op(now, m, PoolId(1), pool_op::CREATE_UNMANAGED_SNAP, 0, String::new(), fx);
}

/// Names the kind of reply and says whether it is at least as new as `acknowledged`.
fn judge(event: &MonEvent, acknowledged: &[u64; 4]) -> Option<(&'static str, bool)> {
    let [osdmap, monmap, mgrmap, fsmap] = *acknowledged;
    Some(match event {
        MonEvent::OsdMap(update) => ("osdmap", u64::from(update.newest.0) >= osdmap),
        MonEvent::MonMap(map) => ("monmap", u64::from(map.epoch.0) >= monmap),
        MonEvent::MgrMap(map) => ("mgrmap", u64::from(map.epoch.0) >= mgrmap),
        MonEvent::Other(msg) => {
            let update = FsMapUpdate::from_message(msg).ok()?;
            ("fsmap", u64::from(update.epoch.0) >= fsmap)
        }
        MonEvent::Config(update) => ("config", update.options.contains_key("rbd_cache_size")),
        MonEvent::Version { newest, .. } => ("version", *newest >= osdmap),
        MonEvent::Command { output, .. } => ("command", output.to_bytes().starts_with(b"new")),
        MonEvent::PoolStats { reply, .. } => ("stats", !reply.stats.is_empty()),
        MonEvent::PoolOp { reply, .. } => ("pool op", reply.result == 0),
        MonEvent::AuthFailed { .. } => ("key", false),
        _ => return None,
    })
}

fn no_read_is_stale(lag: Lag, seed: u64) {
    let mut c = quorum(seed);
    let (lags, healthy) = lag.ranks(&c);
    let [writer, connected] = [healthy, lags].map(|rank| Handle::start(&mut c, "admin", rank));
    c.world.run_for(Duration::from_secs(1));
    lag.set(&mut c, lags, true);
    let keyring = format!("[client.new]\nkey = {}\n", c.admin_key.to_base64());
    let addrs = format!("[{},v1:10.0.0.1:6789]", c.mons[0].addr.0[0]);
    let changes = vec![
        json!({"prefix": "osd pool create", "pool": "new", "pg_num": 1}),
        json!({"prefix": "mon set-addrs", "name": "a", "addrs": addrs}),
        json!({"prefix": "fs flag set", "flag_name": "enable_multiple", "val": "false"}),
        json!({"prefix": "config set", "who": "client", "name": "rbd_cache_size", "value": "1"}),
        json!({"prefix": "auth add", "entity": "client.new", "caps": ["mon", "allow *"], "input": keyring}),
        json!({"prefix": "auth rm", "entity": "client.old"}),
    ];
    writer.commands(&mut c, changes);
    let epochs = |s: &mon::services::Services| {
        let epochs =
            [s.osd.epoch(), s.mon.map.epoch, mon::manager::epoch(&s.mon), s.fs.map().epoch];
        epochs.map(|epoch| u64::from(epoch.0))
    };
    let acknowledged = epochs(services(&c, healthy));
    assert!(epochs(services(&c, lags))[0] < acknowledged[0], "{lag:?}, seed {seed}: no lag");

    let [admin, new, old] = ["admin", "new", "old"].map(|name| Handle::start(&mut c, name, lags));
    let earlier = connected.events(&c).len();
    let readers = [(&connected, earlier), (&admin, 0), (&new, 0)];
    readers.iter().for_each(|(reader, _)| reader.run(read_everything));
    c.world.run_for(Duration::from_secs(15));
    lag.set(&mut c, lags, false);
    c.world.run_for(Duration::from_secs(60));
    for (reader, earlier) in readers {
        let replies = reader.events(&c)[earlier..].iter().filter_map(|e| judge(e, &acknowledged));
        let replies: std::collections::BTreeSet<_> = replies.collect();
        let is_right = replies.len() == 9 && replies.iter().all(|(_, is_current)| *is_current);
        assert!(is_right, "{lag:?}, seed {seed}: {replies:?}");
    }
    let is_served = |event: &MonEvent| matches!(event, MonEvent::MonMap(_) | MonEvent::Config(_));
    assert!(!old.events(&c).iter().any(is_served), "{lag:?}, seed {seed}: a removed key is served");
}

#[test]
fn a_follower_with_a_slow_disk_answers_no_read_from_a_stale_state() {
    (0..2).for_each(|seed| no_read_is_stale(Lag::SlowFollower, seed));
}

#[test]
fn a_follower_that_is_cut_off_answers_no_read_from_a_stale_state() {
    (0..2).for_each(|seed| no_read_is_stale(Lag::CutOffFollower, seed));
}

#[test]
fn a_deposed_leader_answers_no_read_from_a_stale_state() {
    (0..2).for_each(|seed| no_read_is_stale(Lag::DeposedLeader, seed));
}

#[test]
fn subscribers_leave_a_follower_whose_disk_hangs() {
    let mut c = quorum(0);
    let (lags, healthy) = Lag::SlowFollower.ranks(&c);
    let [writer, reader] = [healthy, lags].map(|rank| Handle::start(&mut c, "admin", rank));
    reader.run(|mon, now, m, fx| mon.subscribe(now, m, "osdmap", FROM_NOW, fx));
    c.world.run_for(Duration::from_secs(1));
    c.world.cut.clear();
    c.world.host(c.mons[lags].host).slowness = u32::MAX;
    writer.commands(&mut c, vec![json!({"prefix": "osd set", "key": "noout"})]);
    let epoch = services(&c, healthy).osd.epoch();
    let is_new = |e: &MonEvent| matches!(e, MonEvent::OsdMap(update) if update.newest >= epoch);
    assert!(c.run_until(Duration::from_secs(30), |c| reader.events(c).iter().any(is_new)));
    assert!(services(&c, lags).osd.epoch() < epoch);
}

#[test]
fn a_log_subscriber_gets_the_lines_that_are_written_while_it_waits_for_a_barrier() {
    let mut c = quorum(0);
    let (lags, healthy) = Lag::CutOffFollower.ranks(&c);
    let [writer, reader] = [healthy, lags].map(|rank| Handle::start(&mut c, "admin", rank));
    c.world.run_for(Duration::from_secs(1));
    Lag::CutOffFollower.set(&mut c, lags, true);
    reader.run(|mon, now, m, fx| {
        for what in ["osdmap", "log-info"] {
            mon.subscribe(now, m, what, FROM_NOW, fx);
        }
    });
    c.world.run_for(Duration::from_millis(50));
    writer.commands(&mut c, vec![json!({"prefix": "log", "logtext": ["line"]})]);
    Lag::CutOffFollower.set(&mut c, lags, false);
    c.world.run_for(Duration::from_secs(5));
    assert!(reader.log_lines(&c).contains(&"line".to_owned()));
}
