//! A client sends a request again when it changes monitors, and a monitor does when the leader changes. So a request
//! that finds its own work done has to succeed, with the same output and without a second effect.

use crate::world::World;
use messenger::messages::pool::pool_op as code;
use messenger::mon_client::MonEvent;
use mon::commands::table;
use mon::kv::KvMap;
use serde_json::Value;
use std::collections::BTreeSet;
use types::PoolId;
use types::errno::ENOENT;

const TABLE: &str = include_str!("../../testdata/commands/repeated.txt");

/// Parts of the names of commands that the table lacks. They change nothing on a monitor, or need running daemons.
const NOT_IN_TABLE: &[&str] = &[
    "mon state",
    "fs quiesce",
    "scrub",
    "pg repair",
    "osd repair",
    "osd pool repair",
    "force-recovery",
    "force-backfill",
    "fs subvolume",
    "nvmeof",
    "mds freeze",
    "osd reweight-by-",
    "balancer optimize",
    "balancer execute",
    // manager/tasks.rs repeats these. A second cancellation finds no task, as in Ceph.
    "rbd task",
    // stretch.rs repeats these.
    "stretch_mode",
    "mon set_new_tiebreaker",
    "_preferred_room",
    // These make new secrets each time, as in Ceph. The caller gets the reply with the last one.
    "auth rotate",
    "auth wipe-rotating-service-keys",
];

/// The replicated state without its logs and epochs.
fn state(w: &World) -> (KvMap, Value) {
    let is_history = |key: &[u8]| {
        let histories = ["log/", "clog/", "config-log/", "osdmap/", "fsmap/"];
        histories.iter().any(|section| key.starts_with(section.as_bytes()))
    };
    let mut store = w.store.clone();
    store.retain(|key, _| !is_history(key));
    let map = w.monitor().services().osd.map();
    let pools = map.pools.iter().map(|(id, pool)| (id.0, pool.snap_seq, pool.pg_num_target));
    let osds = map.osds().map(|osd| (osd.0, map.weight[osd.0 as usize]));
    let file_systems = w.monitor().services().fs.map().file_systems.keys().map(|id| id.to_string());
    let crush = &map.crush_raw[..];
    (
        store,
        serde_json::json!([
            Vec::from_iter(pools),
            Vec::from_iter(osds),
            Vec::from_iter(file_systems),
            crush
        ]),
    )
}

fn send(w: &mut World, peer: usize, command: &Value, input: &[u8]) -> (i32, String, Vec<u8>) {
    let id = w.ask_with(peer, &command.to_string(), input);
    w.run();
    let at = w.position_of_answer(peer, id).expect("a reply");
    let MonEvent::Command { result, status, output, .. } = &w.heard[at].1 else { unreachable!() };
    (*result, status.clone(), output.to_bytes().to_vec())
}

/// The command of a line, and its input.
fn parse(w: &World, line: &str) -> (Value, Vec<u8>) {
    let map = w.monitor().services().osd.map();
    let line = line.replace("POOL", &map.pool_max.to_string());
    let line = line.replace("\"CRUSH_VERSION\"", &map.crush_version.to_string());
    let (prefix, args) = line.find('{').map_or((&*line, "{}"), |at| line.split_at(at));
    let mut command: Value = serde_json::from_str(args).expect(&line);
    command["prefix"] = prefix.trim().into();
    let input = command.as_object_mut().and_then(|fields| fields.remove("input"));
    let input = match input.as_ref().and_then(Value::as_str) {
        Some("CRUSH_MAP") => map.crush_raw.to_vec(),
        text => text.unwrap_or_default().into(),
    };
    (command, input)
}

fn lines() -> impl Iterator<Item = &'static str> {
    TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[test]
fn a_command_that_is_sent_again_succeeds_and_changes_nothing() {
    let mut w = World::new(0);
    let (peer, mut wrong) = (w.add_client(), Vec::new());
    for line in lines() {
        let (command, input) = parse(&w, line);
        let (code, status, output) = send(&mut w, peer, &command, &input);
        let before = state(&w);
        let (code_again, status_again, output_again) = send(&mut w, peer, &command, &input);
        // This is the only one that Ceph 16.2.15 fails the second time.
        let expected = if command["prefix"] == "fs volume rm" { ENOENT } else { 0 };
        if (code, code_again) != (0, expected) {
            wrong.push(format!("{line}: {code} {status}, then {code_again} {status_again}"));
        } else if state(&w) != before {
            wrong.push(format!("{line}: has a second effect"));
        } else if output != output_again {
            wrong.push(format!("{line}: has another output"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_table_has_every_command_that_changes_state() {
    let prefixes: BTreeSet<_> = lines().filter_map(|line| line.split(" {").next()).collect();
    let writes = table::implemented().filter(|spec| spec.writes()).map(|spec| spec.prefix);
    let is_exempt = |prefix: &str| NOT_IN_TABLE.iter().any(|part| prefix.contains(part));
    let missing: Vec<_> = writes.filter(|p| !prefixes.contains(p) && !is_exempt(p)).collect();
    assert!(missing.is_empty(), "add to repeated.txt: {missing:?}");
}

#[test]
fn a_pool_operation_that_is_sent_again_succeeds_and_changes_nothing() {
    let mut w = World::new(0);
    let peer = w.add_client();
    let allow = r#"{"prefix":"config set","who":"mon","name":"mon_allow_pool_delete","value":"1"}"#;
    assert_eq!(w.command(peer, allow).0, 0);
    let send = |w: &mut World, pool, op, snap| {
        w.pool_op(peer, PoolId(pool), op, snap);
        w.run();
        let Some((_, MonEvent::PoolOp { reply, .. })) = w.heard.pop() else { panic!("no reply") };
        (reply.result, reply.epoch)
    };
    let twice = |w: &mut World, pool, op, snap| {
        let before = w.epoch();
        let replies = [send(w, pool, op, snap), send(w, pool, op, snap)];
        assert_eq!(replies, [(0, before.next()); 2], "operation {op:#x}");
    };
    twice(&mut w, 0, code::CREATE, Err("a"));
    twice(&mut w, 0, code::CREATE, Err("b"));
    twice(&mut w, 1, code::CREATE_SNAP, Err("s"));
    twice(&mut w, 1, code::DELETE_SNAP, Err("s"));
    // As in Ceph, each of these makes a snapshot ID. One that no client learns of has no clones.
    assert_eq!(send(&mut w, 2, code::CREATE_UNMANAGED_SNAP, Ok(0)).0, 0);
    let snap = w.monitor().services().osd.map().pools[&PoolId(2)].snap_seq;
    twice(&mut w, 2, code::DELETE_UNMANAGED_SNAP, Ok(snap));
    twice(&mut w, 1, code::DELETE, Err("delete"));
}
