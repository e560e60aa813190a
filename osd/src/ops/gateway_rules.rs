//! Rules of the gateway's classes that the transcript cannot show: large objects, older and newer callers, and
//! where Kermes differs on purpose.

use super::call_tests::random_numbers;
use super::errno;
use super::op::Op;
use super::replay::message;
use super::tests::{Object, output};
use bytes::Bytes;
use std::collections::BTreeSet;
use types::enc::versioned;
use types::{Encode, HObject, PoolId, Reader, UTime};

const CURRENT_VERSION: u16 = 3;
const OLD_VERSION: u16 = 1;
const ADD: u8 = 0;
const CANCEL: u8 = 2;
const BUSY: i32 = -2300;

/// Bytes that are encoded already.
struct Raw(Vec<u8>);
impl Encode for Raw {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

/// A versioned struct.
macro_rules! fields {
    ($version:literal: $($field:expr),*) => {{
        let mut bytes = Vec::new();
        versioned(&mut bytes, $version, 1, |out| { $($field.encode(out);)* });
        Raw(bytes)
    }};
}

fn call(object: &mut Object, method: &str, input: Raw) -> (i32, Vec<u8>) {
    let (class, method) = method.split_once('.').unwrap();
    let done = object.run(vec![Op::call(class, method, &input.0)]);
    (done.result, output(&done, 0))
}

fn body<'a>(r: &mut Reader<'a>) -> Reader<'a> {
    r.versioned("reply", u8::MAX).unwrap().1
}

fn meta(size: u64) -> Raw {
    fields!(7: 1u8, size, UTime::default(), "", "", "", "", size, "", "", false)
}

/// A listing key and its entry. An empty instance makes it unversioned.
fn entry(name: &str, instance: &str, flags: u16) -> (Bytes, Bytes) {
    let version = fields!(1: 0u8, 0u8);
    let entry =
        fields!(8: name, 0u64, true, meta(0), 0u32, "", version, 0u8, "", instance, flags, 2u64);
    let key = if instance.is_empty() { name.into() } else { format!("{name}\0v913\0i{instance}") };
    (key.into(), entry.0.into())
}

fn index_of(pairs: &[(Bytes, Bytes)]) -> Object {
    let mut index = Object::new();
    assert_eq!(index.run(vec![Op::omap_set_vals(pairs)]).result, 0);
    index
}

/// Lists all pages as the gateway does. Returns the names, and how often it was told to advance and retry.
fn list_all(index: &mut Object, count: u32, prefix: &str, delimiter: &str) -> (Vec<String>, u32) {
    let (mut names, mut retries, mut marker) = (Vec::new(), 0, fields!(1: "", ""));
    loop {
        let request = fields!(6: count, prefix, marker, false, delimiter);
        let (result, page) = call(index, "rgw.bucket_list", request);
        assert!([0, errno::EFBIG].contains(&result), "{result}");
        retries += u32::from(result == errno::EFBIG);
        let mut reply = body(&mut Reader::new(&page));
        let mut directory = body(&mut reply);
        let _header = body(&mut directory);
        for _ in 0..directory.u32().unwrap() {
            let _key = directory.blob().unwrap();
            names.push(body(&mut directory).get().unwrap());
        }
        if !reply.bool().unwrap() {
            return (names, retries);
        }
        assert_ne!(marker.0, reply.rest(), "the listing does not advance");
        marker = Raw(reply.rest().into());
    }
}

#[test]
fn pages_of_any_size_list_each_name_and_prefix_once() {
    let mut random = random_numbers();
    for _ in 0..50 {
        let mut name = || (0..=random(4)).map(|_| ["a", "b", "/", "é"][random(4)]).collect();
        let names: BTreeSet<String> = (0..30).map(|_| name()).collect();
        let mut pairs: Vec<_> = names.iter().map(|name| entry(name, "", 0)).collect();
        pairs.push((Bytes::from_static(b"\x801001_reserved"), Bytes::new()));
        let mut index = index_of(&pairs);
        for (prefix, delimiter) in [("", ""), ("", "/"), ("a", "/"), ("é/", "/"), ("", "ab")] {
            let shown = |name: &String| {
                let rest = name.strip_prefix(prefix)?;
                let end = rest.find(delimiter).filter(|_| !delimiter.is_empty());
                Some(format!("{prefix}{}", end.map_or(rest, |end| &rest[..end + delimiter.len()])))
            };
            let expected = Vec::from_iter(names.iter().filter_map(shown).collect::<BTreeSet<_>>());
            let count = 1 + random(6) as u32;
            assert_eq!(list_all(&mut index, count, prefix, delimiter).0, expected, "{names:?}");
        }
    }
}

#[test]
fn a_listing_of_many_old_versions_is_cut_short_and_continues() {
    let mut pairs: Vec<_> =
        (0..9000).map(|n| entry(&format!("old{n}"), "v", OLD_VERSION)).collect();
    pairs.push(entry("visible", "v", CURRENT_VERSION));
    assert_eq!(list_all(&mut index_of(&pairs), 10, "", ""), (vec!["visible".to_owned()], 1));
}

/// Ceph repeats the marker's own key among instances and OLHs.
#[test]
fn resharding_reads_every_key_but_the_log_once() {
    let keys: [&[u8]; 7] = [
        b"a",
        b"b",
        b"\x800_log",
        b"\x801000_a\0iv",
        b"\x801000_b\0iv",
        b"\x801001_a",
        b"\xc3\xa9",
    ];
    let mut index = index_of(&keys.map(|key| (Bytes::from_static(key), Bytes::new())));
    let (mut listed, mut truncated) = (Vec::<Bytes>::new(), true);
    while truncated {
        let marker = listed.last().cloned().unwrap_or_default();
        let (_, page) = call(&mut index, "rgw.bi_list", fields!(1: 1u32, "", marker));
        let mut reply = body(&mut Reader::new(&page));
        assert_eq!(reply.u32(), Ok(1));
        listed.push(body(&mut reply).get::<(u8, Bytes)>().unwrap().1);
        truncated = reply.bool().unwrap();
    }
    assert_eq!(listed, [&keys[..2], &keys[3..]].concat());
}

/// In Ceph the second completion lowers the entry's version, and the third then wins.
#[test]
fn the_newest_of_three_concurrent_writes_stays_in_the_index() {
    let mut index = Object::new();
    let key = || fields!(1: "name", "");
    for tag in ["1", "2", "3"] {
        call(&mut index, "rgw.bucket_prepare_op", fields!(7: ADD, tag, "", false, key()));
    }
    for epoch in [3u8, 1, 2] {
        let (meta, version) = (meta(epoch.into()), fields!(1: 1u8, epoch));
        let request =
            fields!(7: ADD, 0u64, meta, epoch.to_string(), "", 0u32, version, false, key());
        assert_eq!(call(&mut index, "rgw.bucket_complete_op", request).0, 0);
    }
    let (stored, newest) = (&index.memory.object.unwrap().omap[&b"name"[..]], meta(3).0);
    let body = &newest[2..];
    assert!(stored.windows(body.len()).any(|part| part == body));
}

/// Ceph looks for such a record under its owner, removes nothing, and is asked again without end.
#[test]
fn usage_that_a_requester_pays_is_trimmed() {
    let mut log = Object::new();
    let record = fields!(3: "owner", "bucket", 3600u64, Raw(vec![0; 32]), 0u32, "payer");
    assert_eq!(
        call(&mut log, "rgw.user_usage_log_add", fields!(2: fields!(1: 1u32, record), "")).0,
        0
    );
    for result in [0, errno::ENODATA] {
        let everything = fields!(3: 0u64, u64::MAX, "", "");
        assert_eq!(call(&mut log, "rgw.user_usage_log_trim", everything).0, result);
    }
}

/// What a later release appends to a struct.
const APPENDED: &str = "appended";

/// The given fields followed by [`APPENDED`], in a struct of a version that the classes do not know.
macro_rules! newer {
    ($compat:literal: $($field:expr),*) => {{
        let mut record = fields!(99: $($field,)* APPENDED);
        record.0[1] = $compat;
        record
    }};
}

/// Arguments without a header.
macro_rules! plain {
    ($($field:expr),*) => {{
        let mut bytes = Vec::new();
        $($field.encode(&mut bytes);)*
        Raw(bytes)
    }};
}

/// Makes the calls on a new object. The output of the last one must contain `kept`, byte for byte.
#[track_caller]
fn assert_kept<const N: usize>(calls: [(&str, Raw); N], Raw(kept): Raw) {
    let (mut object, mut last) = (Object::new(), Vec::new());
    for (method, input) in calls {
        let result;
        (result, last) = call(&mut object, method, input);
        assert_eq!(result, 0, "{method}");
    }
    assert!(last.windows(kept.len()).any(|part| part == kept), "{kept:x?} is not in {last:x?}");
}

fn prepare(name: &str, tag: &str) -> (&'static str, Raw) {
    ("rgw.bucket_prepare_op", fields!(7: ADD, tag, "", false, fields!(1: name, "")))
}

fn complete(op: u8, name: &str, tag: &str, meta: Raw) -> (&'static str, Raw) {
    let (version, key) = (fields!(1: 1u8, 0u8), fields!(1: name, ""));
    ("rgw.bucket_complete_op", fields!(7: op, 0u64, meta, tag, "", 0u32, version, false, key))
}

#[test]
fn the_index_keeps_the_fields_of_a_newer_gateway() {
    let (key, time) = (|| fields!(1: "a", ""), UTime::default());
    let meta = || newer!(3: 1u8, 5u64, time, "", "", "", "", 5u64, "", "", false);
    let list = || ("rgw.bi_list", fields!(1: 9u32, "", ""));
    let link = fields!(3: key(), "olh", false, "op", meta(), 0u64, false, 0u16, 0u64, time);
    let link = ("rgw.bucket_link_olh", link);
    assert_kept([prepare("a", "t"), complete(ADD, "a", "t", meta()), link, list()], meta());

    let put = |key: &[u8], Raw(value)| ("rgw.bi_put", fields!(1: fields!(1: 1u8, key, value)));
    let version = fields!(1: 1u8, 1u8);
    let entry = || newer!(3: "a", 1u64, true, meta(), 0u32, "", version, 0u8, "", "", 0u16, 0u64);
    let cancel = complete(CANCEL, "a", "t", meta());
    assert_kept([put(b"a", entry()), prepare("a", "t"), cancel, list()], entry());

    let olh = || newer!(1: newer!(1: "a", ""), false, 2u64, 0u32, "olh", true, false);
    let trim = ("rgw.bucket_trim_olh_log", fields!(1: key(), 9u64, "olh"));
    assert_kept([put(b"\x801001_a", olh()), trim, list()], olh());

    let state = || newer!(1: 3u8, "", -1i32);
    let set = ("rgw.set_bucket_resharding", fields!(1: state()));
    let write = complete(ADD, "a", "", meta());
    assert_kept([set, write, ("rgw.get_bucket_resharding", fields!(1: ""))], state());
}

#[test]
fn other_records_of_the_gateway_keep_newer_fields() {
    let (time, nothing) = (UTime::default(), || fields!(1: ""));
    let head = || newer!(2: 1u64, "marker", 2u64);
    assert_kept([("rgw.lc_put_head", fields!(1: head())), ("rgw.lc_get_head", nothing())], head());
    let bucket = || newer!(1: "b", 1u64, 2u32);
    let next = ("rgw.lc_get_next_entry", nothing());
    assert_kept([("rgw.lc_set_entry", fields!(2: bucket())), next], bucket());

    let chain = || newer!(1: 1u32, newer!(1: "pool", "o", "", newer!(1: "o", "")));
    let schedule = || fields!(1: 0u32, fields!(1: "tag", chain(), time));
    let all = || fields!(2: "", 9u32, false);
    let defer = ("rgw.gc_defer_entry", fields!(1: 5u32, "tag"));
    assert_kept([("rgw.gc_set_entry", schedule()), defer, ("rgw.gc_list", all())], chain());
    let init = ("rgw_gc.rgw_gc_queue_init", fields!(1: 1000u64, 0u64));
    let enqueue = ("rgw_gc.rgw_gc_queue_enqueue", schedule());
    assert_kept([init, enqueue, ("rgw_gc.rgw_gc_queue_list_entries", all())], chain());

    // An older gateway adds to the same hour.
    let zeros = || Raw(vec![0; 32]);
    let usage = || newer!(1: "u", "b", 0u64, zeros(), 0u32, "", newer!(1: 1u64, 2u64));
    let add = |usage: Raw| ("rgw.user_usage_log_add", fields!(2: fields!(1: 1u32, usage), ""));
    let older = fields!(3: "u", "b", 0u64, zeros(), 0u32, "");
    let read = ("rgw.user_usage_log_read", fields!(1: 0u64, 9u64, "", "", 0u32));
    assert_kept([add(usage()), add(older), read], usage());

    let bucket = || newer!(8: "b", "marker", "id", "placement");
    let linked = || newer!(5: "", 0u64, 0u32, 0u64, bucket(), 0u64, true, time);
    let set = |adds: bool| ("user.set_buckets_info", fields!(1: 1u32, linked(), adds, time));
    assert_kept([set(true), set(false), ("user.list_buckets", fields!(1: "", 9u32))], linked());
    let resource = || newer!(1: "name", "/", "");
    let add = ("user.account_resource_add", fields!(1: resource(), true, 1u32));
    assert_kept([add, ("user.account_resource_get", fields!(1: "name"))], resource());

    let entry = || newer!(1: "section", "name", time, "data", "1_1");
    let list = ("log.list", fields!(1: time, "", time, 9u32));
    assert_kept([("log.add", fields!(1: 1u32, entry())), list], entry());
    let version = |number: u64| newer!(1: number, "tag");
    let (set, increment) = (fields!(1: version(1)), fields!(1: version(0), 0u32));
    let calls = [("version.set", set), ("version.inc", increment), ("version.read", nothing())];
    assert_kept(calls, version(2));
}

#[test]
fn records_of_images_keep_newer_fields() {
    let time = UTime::default();
    let create = || ("rbd.create", plain!(4096u64, 22u8, 1u64, "prefix"));
    let mirrored = |done: bool| newer!(1: 3u32, 0u8, done, 0u32, "", 0u64, 0u64, 0u32);
    let add = || ("rbd.snapshot_add", plain!("s", 1u64, mirrored(false)));
    let progress = ("rbd.mirror_image_snapshot_set_copy_progress", plain!(1u64, true, 0u64));
    assert_kept([create(), add(), progress, ("rbd.snapshot_get", plain!(1u64))], mirrored(true));
    let child = || newer!(1: 1u64, "id", "");
    let attach = ("rbd.child_attach", plain!(1u64, child()));
    assert_kept([create(), add(), attach, ("rbd.children_list", plain!(1u64))], child());

    let migration = |state: u8| newer!(1: 1u8, 1u64, "", "n", "i", 0u32, 0u64, false, false, state, "", 0u8, "");
    let (set, step) = (migration(1), plain!(2u8, ""));
    let get = ("rbd.migration_get", plain!(""));
    let calls = [create(), ("rbd.migration_set", set), ("rbd.migration_set_state", step), get];
    assert_kept(calls, migration(2));

    let removed = |state: u8| newer!(1: 0u8, "name", time, time, state);
    let (add, step) = (plain!("id", removed(0)), plain!("id", 1u8, 0u8));
    let list = ("rbd.trash_list", plain!("", 9u64));
    assert_kept([("rbd.trash_add", add), ("rbd.trash_state_set", step), list], removed(1));

    let snapshot = || newer!(1: "id", "name", 0u8, 1u32, newer!(1: 1u64, "image", 1u64));
    let get = ("rbd.group_snap_get_by_id", plain!("id"));
    assert_kept([("rbd.group_snap_set", snapshot()), get], snapshot());

    let image = || newer!(1: "global", 1u8, 0u8);
    let set = ("rbd.mirror_image_set", plain!("id", image()));
    assert_kept([set, ("rbd.mirror_image_get", plain!("id"))], image());
    let peer = |client: &str| newer!(1: "peer", "site", client, -1i64, 0u8, "", time);
    let calls = [
        ("rbd.mirror_uuid_set", plain!("uuid")),
        ("rbd.mirror_mode_set", plain!(1u32)),
        ("rbd.mirror_peer_add", peer("old")),
        ("rbd.mirror_peer_set_client", plain!("peer", "new")),
        ("rbd.mirror_peer_list", plain!("")),
    ];
    assert_kept(calls, peer("new"));
}

#[test]
fn ceph_16_can_reshard() {
    let job = || fields!(1: UTime::default(), "", "b", "id", "new id", 11u32, 23u32);
    let list = ("rgw.reshard_list", fields!(1: 9u32, ""));
    assert_kept([("rgw.reshard_add", fields!(1: job())), list], job());

    // It marks the old shards as done, and waiting gateways find the new index through them.
    let done = || ("rgw.set_bucket_resharding", fields!(1: fields!(1: 2u8, "new id", 23u32)));
    let get = ("rgw.get_bucket_resharding", fields!(1: ""));
    assert_kept([done(), get], plain!(2u8, "new id", 23u32));
    let mut index = Object::new();
    call(&mut index, done().0, done().1);
    assert_eq!(call(&mut index, "rgw.guard_bucket_resharding", fields!(1: BUSY)).0, BUSY);
}

/// Ceph's rebuild resets the state, after which writes are missing from the new shards.
#[test]
fn the_reshard_log_survives_a_rebuild_and_blocks_writes_when_it_is_long() {
    let mut index = Object::new();
    call(&mut index, "rgw.set_bucket_resharding", fields!(1: fields!(2: 3u8)));
    let write = |index: &mut Object| {
        let (method, input) = complete(ADD, "a", "", meta(1));
        call(index, method, input).0
    };
    assert_eq!(write(&mut index), 0);
    assert_eq!(call(&mut index, "rgw.bucket_rebuild_index", plain!("")).0, 0);
    let accepted = (0..40_000).take_while(|_| write(&mut index) == 0).count();
    assert_eq!((accepted, write(&mut index)), (29_999, BUSY));
}

/// A head with 900 reservations of version 1 has no space for their new field.
#[test]
fn a_full_notification_queue_of_ceph_16_keeps_its_reservations() {
    let reservations: Vec<_> = (1..=900u32).map(|id| (id, fields!(1: 5u64, 0u64))).collect();
    let Raw(state) = fields!(1: u64::MAX, 900u32, reservations, false);
    let mut queue = Object::new();
    call(&mut queue, "queue.queue_init", fields!(1: 100_000u64, 23u64 << 10, state));
    assert_eq!(call(&mut queue, "2pc_queue.2pc_queue_reserve", fields!(1: 5u64, 1u32)).0, 0);
    let (_, listed) = call(&mut queue, "2pc_queue.2pc_queue_list_reservations", plain!(""));
    assert_eq!(body(&mut Reader::new(&listed)).u32(), Ok(901));
}

/// Another zone reads the metadata log after the last key that it has seen.
#[test]
fn log_entries_of_one_time_sort_in_the_order_of_their_writes() {
    let mut log = Object::new();
    for (order, client) in [9, 10, 3].into_iter().enumerate() {
        let entry = fields!(1: "section", "name", UTime::default(), format!("write {order}"));
        let add = Op::call("log", "add", &fields!(1: 1u32, entry).0);
        let mut request = message(&HObject::head(PoolId(1), "", "", "o"), vec![add]);
        (request.reqid.name.num, log.memory.pg_version) = (client, 15 + order as u64);
        assert_eq!(log.execute(&request).result, 0);
    }
    let stored = log.memory.object.unwrap().omap;
    assert_eq!(stored.len(), 3);
    for (order, value) in stored.values().enumerate() {
        assert!(String::from_utf8_lossy(value).contains(&format!("write {order}")));
    }
}

#[test]
fn a_queue_whose_head_is_damaged_is_not_initialised_again() {
    let mut queue = Object::new();
    let init =
        |queue: &mut Object| call(queue, "queue.queue_init", fields!(1: 1000u64, 0u64, "")).0;
    assert_eq!(init(&mut queue), 0);
    queue.run(vec![Op::write(10, vec![0xff; 6].into())]);
    assert_eq!(init(&mut queue), errno::EIO);
}
