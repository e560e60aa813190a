//! Three whole monitors whose turns or writes take long, each with one client. A node reads nothing during a turn, and the effects
//! of the turn happen at its end.

mod lag;
mod restarts;

use crate::world::{apply, key};
use bytes::BytesMut;
use maps::{OsdMap, WEIGHT_IN, map_flags, osd_state};
use messenger::auth::{AuthName, Mode, NoServer};
use messenger::mon_client::{CLIENT_SERVICES, MonClient, MonClientConfig, MonEvent};
use messenger::table::{Messenger, MessengerConfig};
use mon::kv::KvMap;
use mon::{Config, MkfsParams, Monitor, mkfs};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;
use types::node::{CloseReason, ConnId, Effect, Input, KvChange, Node, recv_room};
use types::time::Now;
use types::{EntityAddr, EntityAddrVec, EntityKind, EntityName, Fsid, Instant, UTime};

const NAMES: [&str; 3] = ["a", "b", "c"];
const EPOCH: &str = "osdmap/inc";
const STEP: Duration = Duration::from_millis(20);
const START: UTime = UTime { sec: 1_000_000, nsec: 0 };

type Effects = Vec<Effect<()>>;
/// A node and one of its connections. The monitors are the first three nodes.
type End = (usize, ConnId);

struct Client {
    messenger: Messenger,
    mon: MonClient,
    unanswered: usize,
    lost_sessions: usize,
    /// The results with which commands have yet to fail, in order.
    expected_errors: VecDeque<i32>,
}

impl Client {
    fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Effects) {
        let (mut events, mut heard) = (Vec::new(), Vec::new());
        let left = self.messenger.handle(now, input, &mut NoServer, &mut events, fx);
        if matches!(left, Some(Input::Tick)) && self.mon.next_deadline() <= now.mono {
            self.mon.on_tick(now, &mut self.messenger, &mut heard, fx);
        }
        for event in events {
            self.mon.on_event(now, &mut self.messenger, event, &mut heard, fx);
        }
        for event in &heard {
            if let MonEvent::Command { result: result @ ..0, .. } = event {
                assert_eq!(self.expected_errors.pop_front(), Some(*result), "{event:?}");
            }
        }
        self.unanswered -= heard.iter().filter(|e| matches!(e, MonEvent::Command { .. })).count();
        self.lost_sessions += heard.iter().filter(|e| matches!(e, MonEvent::Lost)).count();
    }
}

#[derive(Default)]
struct Host {
    inputs: VecDeque<Input<()>>,
    effects: Effects,
    busy_until: Instant,
    /// How long a write takes.
    disk_time: Duration,
    /// The writes in flight.
    writes: VecDeque<Write>,
    store: KvMap,
    /// The bytes that it has sent in all, and the most in one effect.
    sent_bytes: usize,
    burst_bytes: usize,
}

struct Write {
    id: u64,
    changes: Vec<KvChange>,
    submitted_at: Instant,
}

struct Socket {
    other: End,
    bytes: Vec<u8>,
    lent: Option<BytesMut>,
}

struct Quorum {
    now: Now,
    monitors: Vec<Monitor>,
    clients: Vec<Client>,
    hosts: [Host; 6],
    sockets: BTreeMap<End, Socket>,
    accepted: u64,
    /// The next long turns, each with a part of a key that it proposes, and its milliseconds.
    stalls: VecDeque<(&'static str, u64)>,
    commands: u32,
}

fn socket_of(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1 + node as u8], 3300))
}

fn addrs_of(node: usize) -> EntityAddrVec {
    EntityAddrVec::one(EntityAddr::msgr2(socket_of(node), 0))
}

fn monitor(at: usize, store: &KvMap, seed: u8) -> Monitor {
    let (name, addrs) = (NAMES[at].into(), addrs_of(at));
    let (auth, hostname, options) = Default::default();
    let config = Config { name, addrs, auth, hostname, options };
    Monitor::new(config, store.clone(), [seed; 32]).unwrap()
}

fn client(at: usize) -> Client {
    let name = EntityName::new(EntityKind::Client, -1);
    let mut config = MessengerConfig::new(name, EntityAddrVec::default());
    config.modes_to_mon = vec![Mode::Crc];
    let mon = MonClientConfig {
        key: Some(key()),
        name: AuthName::parse("client.admin").unwrap(),
        monitors: vec![addrs_of(at)],
        services: CLIENT_SERVICES,
        hostname: "host".into(),
    };
    let seed = [0x80 | at as u8; 32];
    let (messenger, mon) = (Messenger::new(config, seed), MonClient::new(mon, seed));
    Client { messenger, mon, unanswered: 0, lost_sessions: 0, expected_errors: VecDeque::new() }
}

impl Quorum {
    fn new() -> Self {
        Self::with_map(|_| {})
    }

    /// `prepare` changes the first OSDMap.
    fn with_map(prepare: impl FnOnce(&mut OsdMap)) -> Self {
        let params = MkfsParams {
            fsid: Fsid([9; 16]),
            now: START,
            mons: (0..3).map(|at| (NAMES[at].into(), addrs_of(at))).collect(),
            admin_key: key(),
            mon_key: key(),
            osds: Vec::new(),
            entities: Vec::new(),
            chooseleaf_type: 0,
            config: Vec::new(),
        };
        let mut store = KvMap::new();
        apply(&mut store, &mkfs(&params).unwrap());
        let (_, first) = store.iter_mut().find(|(key, _)| key.starts_with(b"osdmap/full")).unwrap();
        let mut map = OsdMap::decode(first).unwrap();
        prepare(&mut map);
        *first = map.encode();
        let mut quorum = Self {
            now: Now { mono: Instant(1_000_000_000), wall: START },
            monitors: (0..3).map(|at| monitor(at, &store, at as u8)).collect(),
            clients: (0..3).map(client).collect(),
            hosts: Default::default(),
            sockets: BTreeMap::new(),
            accepted: ConnId::ACCEPTED,
            stalls: VecDeque::new(),
            commands: 0,
        };
        for host in &mut quorum.hosts[..3] {
            host.store = store.clone();
            host.inputs.push_back(Input::Start);
        }
        quorum.run(Duration::from_secs(4));
        for (client, host) in quorum.clients.iter_mut().zip(&mut quorum.hosts[3..]) {
            client.mon.start(quorum.now, &mut client.messenger, &mut host.effects);
        }
        quorum.run(Duration::from_secs(2));
        quorum
    }

    /// A client sends a command that makes an epoch.
    fn ask(&mut self, at: usize) {
        self.commands += 1;
        let text = format!(r#"{{"prefix":"osd setmaxosd","newmax":{}}}"#, self.commands);
        self.send(at, text);
    }

    fn send(&mut self, at: usize, text: String) {
        let (client, fx) = (&mut self.clients[at], &mut self.hosts[3 + at].effects);
        client.mon.command(self.now, &mut client.messenger, text, Default::default(), fx);
        client.unanswered += 1;
    }

    fn unanswered(&self) -> usize {
        self.clients.iter().map(|client| client.unanswered).sum()
    }

    fn term(&self) -> u32 {
        self.monitors.iter().map(|monitor| monitor.services().mon.term.number).max().unwrap()
    }

    /// The monitor that leads the latest term.
    fn leader(&self) -> usize {
        let terms = self.monitors.iter().map(|monitor| &monitor.services().mon.term);
        let leader = &terms.max_by_key(|term| term.number).unwrap().leader;
        NAMES.iter().position(|name| name == leader).unwrap()
    }

    /// The leader's health checks about monitors, each as its code and its summary.
    fn health(&self) -> Vec<String> {
        let checks = mon::health::checks(self.monitors[self.leader()].services());
        let of_monitors = checks.iter().filter(|check| check.code.starts_with("MON_D"));
        of_monitors.map(|check| format!("{}: {}", check.code, check.summary)).collect()
    }

    /// Every client sends a command. Returns how many have no reply after this many seconds.
    fn unanswered_after(&mut self, seconds: u64) -> usize {
        (0..3).for_each(|client| self.ask(client));
        self.run(Duration::from_secs(seconds));
        self.unanswered()
    }

    fn run(&mut self, time: Duration) {
        let end = self.now.mono + time;
        while self.now.mono < end {
            self.now = Now { mono: self.now.mono + STEP, wall: self.now.wall + STEP };
            for node in 0..self.hosts.len() {
                if self.hosts[node].busy_until <= self.now.mono {
                    self.turn(node);
                }
            }
        }
    }

    fn turn(&mut self, node: usize) {
        for effect in std::mem::take(&mut self.hosts[node].effects) {
            self.perform(node, effect);
        }
        let (now, host) = (self.now, &mut self.hosts[node]);
        while let Some(Write { id, changes, .. }) =
            host.writes.pop_front_if(|write| write.submitted_at + host.disk_time <= now.mono)
        {
            apply(&mut host.store, &changes);
            host.inputs.push_back(Input::Persisted { id, result: Ok(()) });
        }
        for (&(_, conn), socket) in self.sockets.iter_mut().filter(|((of, _), _)| *of == node) {
            if let Some(mut buf) = socket.lent.take_if(|_| !socket.bytes.is_empty()) {
                let count = socket.bytes.len().min(buf.capacity() - buf.len());
                buf.extend_from_slice(socket.bytes.drain(..count).as_slice());
                host.inputs.push_back(Input::Received { conn, buf });
            }
        }
        let (inputs, fx) = (std::mem::take(&mut host.inputs), &mut host.effects);
        let Some(monitor) = self.monitors.get_mut(node) else {
            let client = &mut self.clients[node - 3];
            return inputs.into_iter().chain([Input::Tick]).for_each(|i| client.handle(now, i, fx));
        };
        if inputs.is_empty() && now.mono < monitor.next_deadline() {
            return;
        }
        inputs.into_iter().for_each(|input| monitor.handle(now, input, fx));
        if monitor.next_deadline() <= now.mono {
            monitor.handle(now, Input::Tick, fx);
        }
        let before = fx.len();
        monitor.end_of_turn(now, fx);
        let is_due = |(key, _): &mut (&str, u64)| fx[before..].iter().any(|e| proposes(e, key));
        if let Some((_, milliseconds)) = self.stalls.pop_front_if(is_due) {
            host.busy_until = now.mono + Duration::from_millis(milliseconds);
        }
    }

    fn perform(&mut self, node: usize, effect: Effect<()>) {
        match effect {
            Effect::Connect { conn, addr } => {
                let to = (0..3).find(|at| socket_of(*at) == addr).unwrap();
                self.accepted += 1;
                let (local, accepted) = (socket_of(node), ConnId(self.accepted));
                for (end, other) in [((node, conn), (to, accepted)), ((to, accepted), (node, conn))]
                {
                    self.sockets.insert(end, Socket { other, bytes: Vec::new(), lent: None });
                }
                self.hosts[node].inputs.push_back(Input::Connected { conn, local, peer: addr });
                let input = Input::Accepted { conn: accepted, local: addr, peer: local };
                self.hosts[to].inputs.push_back(input);
            }
            Effect::Recv { conn, buf } => {
                if let Some(socket) = self.sockets.get_mut(&(node, conn)) {
                    socket.lent = Some(recv_room(buf, 1 << 16));
                }
            }
            Effect::Send { conn, bufs } => {
                let other = self.sockets.get(&(node, conn)).map(|socket| socket.other);
                if let Some(socket) = other.and_then(|other| self.sockets.get_mut(&other)) {
                    let bytes = bufs.concat();
                    let host = &mut self.hosts[node];
                    host.sent_bytes += bytes.len();
                    host.burst_bytes = host.burst_bytes.max(bytes.len());
                    socket.bytes.extend_from_slice(&bytes);
                    self.hosts[node].inputs.push_back(Input::Sent { conn, bytes: bytes.len() });
                }
            }
            Effect::Close { conn } => {
                if let Some(Socket { other, .. }) = self.sockets.remove(&(node, conn)) {
                    self.sockets.remove(&other);
                    let closed = Input::Closed { conn: other.1, reason: CloseReason::Eof };
                    self.hosts[other.0].inputs.push_back(closed);
                }
            }
            Effect::Persist { id, changes } => {
                let write = Write { id, changes, submitted_at: self.now.mono };
                self.hosts[node].writes.push_back(write);
            }
            Effect::Log { .. } => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Whether an effect stores a log entry that changes such a key.
fn proposes(effect: &Effect<()>, part: &str) -> bool {
    let has_part = |change: &KvChange| {
        matches!(change, KvChange::Put { key, value }
            if key.starts_with(b"paxos/entry") && value.windows(part.len()).any(|at| at == part.as_bytes()))
    };
    matches!(effect, Effect::Persist { changes, .. } if changes.iter().any(has_part))
}

#[test]
fn a_command_that_stalls_every_leader_causes_at_most_two_elections() {
    let elections = |milliseconds| {
        let mut quorum = Quorum::new();
        let before = quorum.term();
        quorum.stalls = [(EPOCH, milliseconds); 100].into();
        for client in 0..3 {
            quorum.ask(client);
            quorum.run(Duration::from_millis(1070 + 4 * milliseconds));
        }
        (quorum.unanswered(), quorum.term() - before)
    };
    assert_eq!([500, 2000].map(elections), [(0, 0), (0, 2)]);
}

#[test]
fn a_forwarded_request_runs_again_when_its_leader_returns_without_its_entry() {
    let mut quorum = Quorum::new();
    // The second leader drops the entry, and is replaced before it commits its term.
    quorum.stalls = [(EPOCH, 1200), ("quorum/term", 5000)].into();
    (0..3).for_each(|client| quorum.ask(client));
    quorum.run(Duration::from_secs(10));
    assert_eq!((quorum.stalls.len(), quorum.unanswered()), (0, 0));
}

#[test]
fn a_command_makes_one_epoch_although_its_leader_is_replaced_while_drafting() {
    let mut quorum = Quorum::with_map(|map| {
        map.set_max_osd(30);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
        map.weight.fill(WEIGHT_IN);
        map.flags |= map_flags::NODOWN;
    });
    let add = |id| {
        format!(r#"{{"prefix":"osd crush add","id":{id},"weight":1.0,"args":["root=default"]}}"#)
    };
    (0..30).for_each(|id| quorum.send(0, add(id)));
    quorum.send(0, r#"{"prefix":"osd pool create","pool":"p","pg_num":2048}"#.into());
    quorum.run(Duration::from_secs(3));
    let leader = quorum.monitors.iter().position(|m| m.services().mon.leads()).unwrap();
    let (term, epoch) = (quorum.term(), quorum.monitors[leader].services().osd.epoch());

    let reweight = r#"{"prefix":"osd crush reweight","name":"osd.2","weight":9.0}"#;
    [leader, (leader + 1) % 3].into_iter().for_each(|client| quorum.send(client, reweight.into()));
    let crush_runs = |q: &Quorum| q.monitors[leader].services().osd.placements().computed();
    let (before, patience) = (crush_runs(&quorum), quorum.now.mono + Duration::from_secs(1));
    while crush_runs(&quorum) == before {
        assert!(quorum.now.mono < patience, "no draft begins");
        quorum.run(STEP);
    }
    let drafted = crush_runs(&quorum);
    assert!(drafted - before < 2048 && quorum.monitors[leader].has_deferred_work());
    quorum.hosts[leader].busy_until = quorum.now.mono + Duration::from_secs(3);
    quorum.run(Duration::from_secs(10));

    assert!(quorum.term() > term && quorum.unanswered() == 0);
    for osd in quorum.monitors.iter().map(|monitor| &monitor.services().osd) {
        assert_eq!(
            (osd.epoch(), osd.full()),
            (epoch.next(), quorum.monitors[0].services().osd.full())
        );
        assert_eq!(osd.crush().item_weight(2), Some(9 << 16));
    }
    // When it leads again, nothing of its draft is left.
    for _ in 0..6 {
        let current = (0..3).find(|at| quorum.monitors[*at].services().mon.leads()).unwrap();
        if current != leader {
            quorum.hosts[current].busy_until = quorum.now.mono + Duration::from_secs(12);
            quorum.run(Duration::from_secs(14));
        }
    }
    assert!(quorum.monitors[leader].services().mon.leads());
    quorum.send(leader, r#"{"prefix":"osd set","key":"noout"}"#.into());
    quorum.run(Duration::from_secs(1));
    assert_eq!(quorum.unanswered(), 0, "the former leader serves again");
    assert_eq!(quorum.monitors[leader].services().osd.epoch(), epoch.next().next());
}

const HUNG: Duration = Duration::from_secs(1000);

#[test]
fn a_leader_with_a_stuck_disk_is_replaced_once_and_returns_when_the_disk_works() {
    let mut quorum = Quorum::new();
    let (stuck, term) = (quorum.leader(), quorum.term());
    quorum.hosts[stuck].disk_time = HUNG;
    assert_eq!(quorum.unanswered_after(10), 0);
    let health = quorum.health();
    assert_eq!(
        health[0],
        format!("MON_DISK_STUCK: mon {} is waiting for a stuck disk", NAMES[stuck])
    );
    assert!(health[1].starts_with("MON_DOWN: 1/3"), "{health:?}");

    // Writes that complete, but late, do not bring it back.
    quorum.hosts[stuck].disk_time = Duration::from_secs(6);
    for _ in 0..15 {
        assert_eq!((quorum.unanswered_after(1), quorum.health()), (0, health.clone()));
    }
    quorum.hosts[stuck].disk_time = Duration::ZERO;
    assert_eq!((quorum.unanswered_after(5), quorum.health()), (0, vec![]));
    let epochs: Vec<_> = quorum.monitors.iter().map(|mon| mon.services().osd.epoch()).collect();
    assert_eq!((epochs[stuck], quorum.term()), (epochs[quorum.leader()], term + 1));
}

#[test]
fn a_leader_that_withdraws_for_a_moment_serves_the_clients_of_its_followers_again() {
    // The leader returns when the last report of the paused monitor expires.
    for pause_at in (2600..4600).step_by(250) {
        let mut quorum = Quorum::new();
        let leader = quorum.leader();
        assert_eq!(quorum.unanswered_after(1), 0);
        quorum.hosts[leader].disk_time = HUNG;
        quorum.ask(leader);
        quorum.run(Duration::from_millis(pause_at));
        quorum.hosts[(leader + 1) % 3].busy_until = quorum.now.mono + Duration::from_secs(8);
        quorum.run(Duration::from_secs(5));
        quorum.hosts[leader].disk_time = Duration::ZERO;
        quorum.run(Duration::from_secs(5));
        assert_eq!(quorum.unanswered_after(5), 0, "paused after {pause_at} ms");
    }
}

#[test]
fn a_follower_with_a_stuck_disk_loses_its_clients_and_returns_to_an_idle_quorum() {
    let mut quorum = Quorum::new();
    let (stuck, term) = ((quorum.leader() + 1) % 3, quorum.term());
    quorum.hosts[stuck].disk_time = HUNG;
    assert_eq!([1, 8].map(|seconds| quorum.unanswered_after(seconds)), [1, 0]);
    let lost: Vec<usize> = quorum.clients.iter().map(|client| client.lost_sessions).collect();
    assert_eq!(lost, [0, 1, 2].map(|at| usize::from(at == stuck)));
    assert_eq!(quorum.health().len(), 2);
    quorum.hosts[stuck].disk_time = Duration::ZERO;
    quorum.run(Duration::from_secs(5));
    assert_eq!((quorum.health(), quorum.term()), (vec![], term));
}

#[test]
fn no_monitor_withdraws_unless_a_majority_has_working_disks() {
    for slow in [2, 3] {
        let mut quorum = Quorum::new();
        let (leader, term) = (quorum.leader(), quorum.term());
        (0..slow).for_each(|at| quorum.hosts[(leader + at) % 3].disk_time = Duration::from_secs(7));
        quorum.ask(leader);
        quorum.run(Duration::from_secs(25));
        let lost: usize = quorum.clients.iter().map(|client| client.lost_sessions).sum();
        assert_eq!((quorum.unanswered(), quorum.term(), lost), (0, term, 0), "{slow} slow disks");
        assert!(quorum.health()[0].starts_with("MON_DISK_STUCK: mons "));
    }
}

#[test]
fn an_idle_quorum_notices_that_its_slow_disks_work_again() {
    let mut quorum = Quorum::new();
    quorum.hosts.iter_mut().for_each(|host| host.disk_time = Duration::from_secs(7));
    assert_eq!(quorum.unanswered_after(120), 0);
    assert!(quorum.health()[0].starts_with("MON_DISK_STUCK: mons "));
    quorum.hosts.iter_mut().for_each(|host| host.disk_time = Duration::ZERO);
    quorum.run(Duration::from_secs(3));
    assert_eq!(quorum.health(), Vec::<String>::new());
}

#[test]
fn deadlines_are_checked_while_commands_keep_the_log_busy() {
    let mut quorum = Quorum::new();
    let leader = quorum.leader();
    quorum.hosts.iter_mut().for_each(|host| host.disk_time = Duration::from_millis(130));
    for _ in 0..3 {
        let add =
            r#"{"prefix":"osd blocklist","blocklistop":"add","addr":"10.9.9.9:0/1","expire":1}"#;
        quorum.send(leader, add.into());
        let listed = [1, 2].map(|seconds| {
            for _ in 0..10 * seconds {
                quorum.ask(leader);
                quorum.run(Duration::from_millis(100));
            }
            quorum.monitors[leader].services().osd.map().blocklist.len()
        });
        assert_eq!(listed, [1, 0]);
    }
}

#[test]
fn an_entry_that_takes_long_makes_no_osd_seem_silent() {
    let mut quorum = Quorum::with_map(|map| {
        map.set_max_osd(1);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
    });
    let leader = quorum.leader();
    quorum.hosts.iter_mut().for_each(|host| host.disk_time = HUNG);
    quorum.ask(leader);
    quorum.run(Duration::from_millis(25_100));
    quorum.hosts.iter_mut().for_each(|host| host.disk_time = Duration::ZERO);
    // Its beacons would be taken now, before the next tick.
    let is_up = [400, 2000].map(|milliseconds| {
        quorum.run(Duration::from_millis(milliseconds));
        quorum.monitors[leader].services().osd.map().is_up(types::OsdId(0))
    });
    assert_eq!(is_up, [true, false]);
}

#[test]
fn a_monitor_is_not_removed_while_the_others_need_it_for_a_majority() {
    let mut quorum = Quorum::new();
    let leader = quorum.leader();
    let [running, absent] = [1, 2].map(|offset| (leader + offset) % 3);
    quorum.hosts[absent].busy_until = Instant::NEVER;
    quorum.run(Duration::from_secs(4));
    let remove = |quorum: &mut Quorum, at: usize| {
        quorum.send(leader, format!(r#"{{"prefix":"mon rm","name":"{}"}}"#, NAMES[at]));
        quorum.run(Duration::from_secs(4));
        quorum.monitors[leader].services().mon.map.ranks.len()
    };

    quorum.clients[leader].expected_errors.push_back(types::errno::EBUSY);
    assert_eq!(remove(&mut quorum, running), 3);
    assert_eq!(remove(&mut quorum, absent), 2);
    assert_eq!(quorum.unanswered(), 0);
}
