//! `ceph nvmeof`, with the test in the role of the gateways.

use crate::world::World;
use messenger::mon_client::{MonEvent, MonRequestId};
use mon::kv::KvMap;
use nvmeof_config::beacon::{Beacon, Found, Orders, Step, TaskError, TaskResult};
use serde_json::{Value, json};
use std::time::Duration;
use types::errno::{EAGAIN, EBUSY, EEXIST, EINVAL, EPERM};

const NQN: &str = "nqn.2026-01.com.example:disks";
const HOST: &str = "nqn.2026-01.com.example:host";
const KEY: &str = "DHHC-1:00:Ee89JQfpA214nIJoVypo1PilOHtEIpmSxA9YyyaiC6VcT5JF:";
const FEATURES: u64 = 0b11100;

/// The code, the status line and the output of a command that has been answered.
fn reply(w: &World, (peer, id): (usize, MonRequestId)) -> Option<(i32, String, String)> {
    let MonEvent::Command { result, status, output, .. } =
        &w.heard[w.position_of_answer(peer, id)?].1
    else {
        unreachable!()
    };
    Some((*result, status.clone(), String::from_utf8_lossy(&output.to_bytes()).into()))
}

struct Gateway {
    peer: usize,
    beacon: Beacon,
    asked: Option<MonRequestId>,
    orders: Orders,
}

impl Gateway {
    fn start(w: &mut World, name: &str) -> Self {
        let peer = w.add_client();
        let beacon = Beacon { gateway: name.into(), instance: peer as u64, ..Beacon::default() };
        let mut gateway = Self { peer, beacon, asked: None, orders: Orders::default() };
        gateway.send(w);
        gateway
    }

    fn send(&mut self, w: &mut World) {
        self.beacon.sequence += 1;
        let input = serde_json::to_vec(&self.beacon).unwrap();
        self.asked = Some(w.ask_with(self.peer, r#"{"prefix":"nvmeof beacon"}"#, &input));
        w.run();
    }

    fn reply(&self, w: &World) -> Option<(i32, String, String)> {
        reply(w, (self.peer, self.asked?))
    }

    /// Carries out orders until there are no new ones. Tasks stay in flight.
    fn obey(&mut self, w: &mut World) {
        while let Some((code, status, output)) = self.reply(w) {
            assert_eq!(code, 0, "{status}");
            let orders: Orders = serde_json::from_str(&output).unwrap();
            let config = orders.config.clone().or(self.orders.config.take());
            self.beacon.epoch = config.as_ref().map(|config| config.epoch);
            self.beacon.answered = self.beacon.sequence;
            self.beacon.tasks = orders.tasks.iter().map(|task| (task.id, None)).collect();
            self.orders = Orders { config, ..orders };
            self.send(w);
        }
    }

    fn steps(&mut self, w: &mut World) -> Vec<Step> {
        self.obey(w);
        self.orders.tasks.iter().map(|task| task.step.clone()).collect()
    }

    fn finish(&mut self, w: &mut World, step: Step, result: TaskResult) {
        assert_eq!(self.steps(w), [step]);
        self.beacon.tasks.insert(self.orders.tasks[0].id, Some(result));
        self.send(w);
        self.obey(w);
    }

    fn namespaces(&self) -> usize {
        self.orders.config.as_ref().unwrap().subsystems[NQN].namespaces.len()
    }
}

fn found() -> TaskResult {
    Ok(Found {
        image_id: "1f".into(),
        image_name: "disk".into(),
        size_bytes: 1 << 20,
        features: FEATURES,
        remark: "so".into(),
    })
}

fn ask(w: &mut World, words: &str, mut args: Value) -> (usize, MonRequestId) {
    args["prefix"] = format!("nvmeof {words}").into();
    if !words.starts_with("gateway") && args["nqn"].is_null() {
        args["nqn"] = NQN.into();
    }
    let peer = w.add_client();
    let id = w.ask(peer, &args.to_string());
    w.run();
    (peer, id)
}

fn run(w: &mut World, words: &str, args: Value) -> (i32, String, String) {
    let asked = ask(w, words, args);
    reply(w, asked).expect("a reply")
}

/// A cluster with a pool and a subsystem.
fn world() -> World {
    let mut w = World::new(1);
    let admin = w.add_client();
    assert_eq!(w.command(admin, r#"{"prefix":"osd pool create","pool":"rbd","pg_num":1}"#).0, 0);
    assert_eq!(run(&mut w, "subsystem add", json!({})).0, 0);
    w
}

fn health(w: &World) -> Vec<&'static str> {
    let checks = mon::health::checks(w.monitor().services());
    checks.iter().map(|check| check.code).filter(|code| code.starts_with("NVMEOF")).collect()
}

fn restart_monitor(w: &mut World) {
    w.crash_monitor();
    w.start_monitor();
    w.after(Duration::from_secs(1));
}

pub fn metrics() -> String {
    let mut w = world();
    Gateway::start(&mut w, "a");
    mon::exporter::metrics(w.monitor().services())
}

#[test]
fn a_change_is_answered_when_every_gateway_has_it_or_is_down() {
    let mut w = world();
    let [mut a, mut b] = ["a", "b"].map(|name| Gateway::start(&mut w, name));
    let added = ask(&mut w, "host add", json!({"host_nqn": HOST}));
    a.obey(&mut w);
    assert_eq!(reply(&w, added), None);
    b.obey(&mut w);
    assert_eq!(reply(&w, added).unwrap().0, 0);
    assert_eq!((a.orders.slot, b.orders.slot), (0, 1));
    assert!(b.orders.config.as_ref().unwrap().subsystems[NQN].admits(HOST));

    // It may only be moving to another monitor.
    w.kill_peer(b.peer);
    let removed = ask(&mut w, "host del", json!({"host_nqn": HOST}));
    for second in 0..10 {
        a.obey(&mut w);
        assert!(second >= 8 || reply(&w, removed).is_none());
        w.after(Duration::from_secs(1));
    }
    assert!(reply(&w, removed).unwrap().1.contains("gateway b is down"));
    assert_eq!(health(&w), ["NVMEOF_GATEWAY_DOWN"]);
    assert_eq!(run(&mut w, "gateway del", json!({"host_name": "a"})).0, EBUSY);
    ask(&mut w, "gateway del", json!({"host_name": "b"}));
    assert!(health(&w).is_empty());
}

#[test]
fn a_name_passes_to_another_process_only_when_the_first_is_gone() {
    let mut w = world();
    let [_, first, mut second] = ["a", "b", "b"].map(|name| Gateway::start(&mut w, name));
    assert_eq!(second.reply(&w).unwrap().0, EEXIST);
    w.kill_peer(first.peer);
    second.send(&mut w);
    second.obey(&mut w);
    assert_eq!(second.orders.slot, 1);
}

#[test]
fn a_namespace_is_added_and_removed_across_restarts_of_the_monitor() {
    let mut w = world();
    let image = || json!({"rbd_image_name": "disk"});
    assert_eq!(run(&mut w, "namespace add", image()).0, EAGAIN);
    let [mut a, mut b] = ["a", "b"].map(|name| Gateway::start(&mut w, name));
    let added = ask(&mut w, "namespace add", image());
    a.finish(&mut w, Step::Inspect { create: None }, found());
    assert_eq!((a.namespaces(), b.steps(&mut w)), (0, vec![]));
    restart_monitor(&mut w);
    let worker = w.monitor().services().nvmeof.gateways.worker() == Some("a");
    let (mut a, mut b) = if worker { (a, b) } else { (b, a) };
    a.finish(&mut w, Step::Prepare, found());
    assert_eq!(reply(&w, added), None);
    b.obey(&mut w);
    let output = format!("Adding namespace 1 to {NQN}: Successful\n");
    assert_eq!(reply(&w, added), Some((0, "so".into(), output)));
    assert_eq!(b.namespaces(), 1);

    let (repeated, step) =
        (ask(&mut w, "namespace add", image()), Step::Identify { name: "disk".into() });
    a.finish(&mut w, step, found());
    b.obey(&mut w);
    assert_eq!((reply(&w, repeated).unwrap().0, b.namespaces()), (0, 1));

    let renamed = ask(&mut w, "namespace add", json!({"rbd_image_name": "renamed"}));
    a.finish(&mut w, Step::Inspect { create: None }, found());
    b.obey(&mut w);
    assert_eq!(reply(&w, renamed).unwrap().0, EBUSY);

    b.beacon.is_closing_images = true;
    let removed = ask(&mut w, "namespace del", json!({"nsid": 1}));
    assert_eq!(a.steps(&mut w), []);
    b.obey(&mut w);
    assert_eq!((a.steps(&mut w), b.namespaces()), (vec![], 0));
    b.beacon.is_closing_images = false;
    b.send(&mut w);
    let step = Step::Release { features: FEATURES, epoch: b.beacon.epoch.unwrap() };
    a.finish(&mut w, step, found());
    b.obey(&mut w);
    assert_eq!(reply(&w, removed).unwrap().0, 0);
    assert!(w.monitor().services().nvmeof.view().volumes.is_empty());
}

/// Serves the image `name`, and returns its namespace ID and the command's status line.
fn serve(w: &mut World, gateway: &mut Gateway, name: &str, mut args: Value) -> (u64, String) {
    (args["rbd_image_name"], args["format"]) = (name.into(), "json".into());
    let added = ask(w, "namespace add", args);
    let image = || Ok(Found { image_id: name.into(), ..Found::default() });
    gateway.finish(w, Step::Inspect { create: None }, image());
    gateway.finish(w, Step::Prepare, image());
    let (code, status, output) = reply(w, added).unwrap();
    assert_eq!(code, 0, "{status}");
    (serde_json::from_str::<Value>(&output).unwrap()["nsid"].as_u64().unwrap(), status)
}

/// Runs a command to its end, with all its tasks, and returns its status line.
fn complete(w: &mut World, gateway: &mut Gateway, words: &str, args: Value) -> String {
    let asked = ask(w, words, args);
    while !gateway.steps(w).is_empty() {
        gateway.beacon.tasks.values_mut().for_each(|result| *result = Some(Ok(Found::default())));
        gateway.send(w);
    }
    let (code, status, _) = reply(w, asked).unwrap();
    assert_eq!(code, 0, "{status}");
    status
}

#[test]
fn no_namespace_id_is_handed_out_twice_under_one_nqn() {
    let mut w = world();
    let a = &mut Gateway::start(&mut w, "a");
    assert_eq!(serve(&mut w, a, "one", json!({})), (1, String::new()));
    assert_eq!(serve(&mut w, a, "three", json!({"nsid": 3})), (3, String::new()));
    complete(&mut w, a, "namespace del", json!({"nsid": 1}));
    // No host has seen a namespace that was refused.
    ask(&mut w, "namespace add", json!({"rbd_image_name": "missing"}));
    a.finish(
        &mut w,
        Step::Inspect { create: None },
        Err(TaskError { errno: -2, text: "no".into() }),
    );
    assert_eq!(serve(&mut w, a, "two", json!({})), (2, String::new()));

    complete(&mut w, a, "subsystem del", json!({"force": true}));
    restart_monitor(&mut w);
    complete(&mut w, a, "subsystem add", json!({}));
    assert_eq!(serve(&mut w, a, "four", json!({})), (4, String::new()));
    assert_eq!(serve(&mut w, a, "high", json!({"nsid": 100_000})).0, 100_000);
    complete(&mut w, a, "namespace del", json!({"nsid": 100_000}));
    assert_eq!(serve(&mut w, a, "five", json!({})).0, 5);
}

#[test]
fn an_operator_who_names_a_used_identifier_is_warned() {
    let mut w = world();
    let a = &mut Gateway::start(&mut w, "a");
    let uuid = "00000000-0000-4000-8000-000000000001";
    assert_eq!(serve(&mut w, a, "old", json!({"nsid": 1, "uuid": uuid})).1, "");
    complete(&mut w, a, "namespace del", json!({"nsid": 1}));
    let (_, status) = serve(&mut w, a, "same-id", json!({"nsid": 1}));
    assert!(status.starts_with("warning: namespace 1 of") && !status.contains("UUID"), "{status}");
    let (_, status) = serve(&mut w, a, "same-uuid", json!({"uuid": uuid}));
    assert!(status.starts_with("warning:") && status.contains(uuid), "{status}");

    let serial = w.monitor().services().nvmeof.view().subsystems[NQN].serial.clone();
    complete(&mut w, a, "subsystem del", json!({"force": true}));
    let other = json!({"nqn": format!("{NQN}2"), "serial_number": serial});
    let status = complete(&mut w, a, "subsystem add", other);
    assert!(status.starts_with("warning:") && status.contains(&serial), "{status}");
}

/// Puts back the history of `earlier`, as if a leader of release 0.3.0 had made all changes since.
fn forget_history_since(w: &mut World, earlier: &KvMap) {
    let is_history = |key: &[u8]| key.starts_with(b"nvmeof-history/");
    w.store.retain(|key, _| !is_history(key));
    w.store.extend(earlier.clone().into_iter().filter(|(key, _)| is_history(key)));
    restart_monitor(w);
}

#[test]
fn ids_that_an_earlier_release_may_have_used_are_skipped() {
    let mut w = world();
    let a = &mut Gateway::start(&mut w, "a");
    serve(&mut w, a, "one", json!({}));
    forget_history_since(&mut w, &KvMap::new());
    assert_eq!(serve(&mut w, a, "two", json!({})).0, 2, "nothing has been removed");

    let mut highest = 2;
    for (earlier, words, args) in [
        (w.store.clone(), "namespace del", json!({"nsid": 3})),
        (KvMap::new(), "subsystem del", json!({"force": true})),
    ] {
        let (removed, _) = serve(&mut w, a, "removed", json!({"nsid": highest + 1}));
        complete(&mut w, a, words, args);
        forget_history_since(&mut w, &earlier);
        complete(&mut w, a, "subsystem add", json!({}));
        highest = serve(&mut w, a, "new", json!({})).0;
        assert!(highest > removed, "{words}: {highest}");
    }
}

#[test]
fn ids_that_restored_monitors_have_forgotten_are_skipped() {
    for has_gateway_stopped in [false, true] {
        let mut w = world();
        let mut a = Gateway::start(&mut w, "a");
        let backup = w.store.clone();
        let lost = ["one", "two", "three"].map(|name| serve(&mut w, &mut a, name, json!({})).0);
        w.store = backup;
        if has_gateway_stopped {
            w.kill_peer(a.peer);
            w.store.insert(b"osdmap/gap/0000000001".to_vec(), 0u32.to_le_bytes().into());
        }
        restart_monitor(&mut w);
        if has_gateway_stopped {
            a = Gateway::start(&mut w, "a");
        }
        let (first, _) = serve(&mut w, &mut a, "new", json!({}));
        assert!(!lost.contains(&first), "{first}");
        assert_eq!(serve(&mut w, &mut a, "next", json!({})).0, first + 1);
    }
}

#[test]
fn an_image_that_could_not_be_prepared_gets_its_features_back() {
    let mut w = world();
    let mut a = Gateway::start(&mut w, "a");
    let added = ask(&mut w, "ns add", json!({"rbd_image_name": "disk"}));
    a.finish(&mut w, Step::Inspect { create: None }, found());
    a.finish(&mut w, Step::Prepare, Err(TaskError { errno: EPERM, text: "no".into() }));
    assert_eq!(reply(&w, added).unwrap().0, EPERM);
    assert!(matches!(a.steps(&mut w)[..], [Step::Release { features: FEATURES, .. }]));
}

#[test]
fn a_repeated_command_changes_nothing_and_no_secret_is_shown() {
    let mut w = world();
    let listener = json!({"host_name": "a", "traddr": "10.0.0.1", "force": true});
    for (words, args) in [
        ("subsystem add", json!({})),
        ("subsystem change_key", json!({"dhchap_key": KEY})),
        ("listener add", listener.clone()),
        ("host add", json!({"host_nqn": HOST, "dhchap_key": KEY})),
        ("host change_controller_key", json!({"host_nqn": HOST, "dhchap_controller_key": KEY})),
        ("host list", json!({"format": "json"})),
        ("subsystem list", json!({"format": "json"})),
        ("host del_controller_key", json!({"host_nqn": HOST})),
        ("host del", json!({"host_nqn": HOST})),
        ("listener del", listener),
        ("namespace del", json!({"nsid": 1})),
        ("subsystem del", json!({})),
    ] {
        let [first, second] = [(); 2].map(|()| {
            let (code, _, output) = run(&mut w, words, args.clone());
            (code, output, w.monitor().services().nvmeof.view().clone())
        });
        assert!(first == second && first.0 == 0 && !first.1.contains("DHHC"), "{words}");
    }
    assert_ne!(run(&mut w, "host add", json!({"host_nqn": KEY})).0, 0);
    assert_eq!(run(&mut w, "subsystem add", json!({"secure_listeners": true})).0, EINVAL);
    let admin = w.add_client();
    let log = w.command(admin, r#"{"prefix":"log last","num":999,"channel":"audit"}"#).1;
    assert!(log.contains("nvmeof host add") && !log.contains("DHHC"), "{log}");
}
