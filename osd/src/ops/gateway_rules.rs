//! Rules of the gateway's classes that the transcript cannot show: large objects, and where Kermes differs on purpose.

use super::call_tests::random_numbers;
use super::errno;
use super::op::Op;
use super::tests::{Object, output};
use bytes::Bytes;
use std::collections::BTreeSet;
use types::enc::versioned;
use types::{Encode, Reader, UTime};

const CURRENT_VERSION: u16 = 3;
const OLD_VERSION: u16 = 1;
const ADD: u8 = 0;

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

/// Ceph never releases the frames of a reservation, so its queue ends up full while it is empty.
#[test]
fn finished_reservations_take_no_space() {
    let mut queue = Object::new();
    call(&mut queue, "2pc_queue.2pc_queue_init", fields!(1: 100u64, 0u64, ""));
    for id in 1..=20u32 {
        assert_eq!(call(&mut queue, "2pc_queue.2pc_queue_reserve", fields!(1: 50u64, 1u32)).0, 0);
        assert_eq!(call(&mut queue, "2pc_queue.2pc_queue_abort", fields!(1: id)).0, 0);
    }
}

#[test]
fn reservations_that_overflow_the_head_can_be_committed() {
    const RESERVATIONS: u32 = 910;
    let mut queue = Object::new();
    call(&mut queue, "2pc_queue.2pc_queue_init", fields!(1: 100_000u64, 0u64, ""));
    for _ in 0..RESERVATIONS {
        assert_eq!(call(&mut queue, "2pc_queue.2pc_queue_reserve", fields!(1: 5u64, 1u32)).0, 0);
    }
    assert!(
        queue.memory.object.as_ref().unwrap().xattrs.contains_key(&b"_cls_queue_urgent_data"[..])
    );
    for (id, result) in [(1, 0), (RESERVATIONS, 0), (RESERVATIONS, errno::ENOENT)] {
        let request = fields!(1: id, 1u32, "event");
        assert_eq!(call(&mut queue, "2pc_queue.2pc_queue_commit", request).0, result);
    }
    let (_, left) = call(&mut queue, "2pc_queue.2pc_queue_list_reservations", Raw(Vec::new()));
    assert_eq!(body(&mut Reader::new(&left)).u32(), Ok(RESERVATIONS - 2));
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
