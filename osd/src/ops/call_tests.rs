//! Methods on an object in memory. What the real ones answer is in
//! `tests/scripts/objects/classes.py`.

use crate::ops::errno;
use crate::ops::gateway_tests;
use crate::ops::op::Op;
use crate::ops::tests::{Object, RecordedCall, recorded_calls};
use classes::CLASSES;
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn a_method_that_fails_changes_nothing() {
    let mut object = Object::new();
    let failed = object.run(vec![Op::call("hello", "write_return_data", b"x")]);
    assert_eq!(failed.result, errno::EINVAL);
    assert!(object.memory.object.is_none());
}

#[test]
fn log_entries_of_one_message_with_the_same_time_are_all_kept_in_order() {
    use types::enc::{Encode, versioned};
    let add = |name: &[u8]| {
        let mut input = Vec::new();
        versioned(&mut input, 1, 1, |out| {
            1u32.encode(out);
            versioned(out, 1, 1, |out| {
                types::enc::put_blob(out, b"section");
                types::enc::put_blob(out, name);
                types::UTime { sec: 1_700_000_000, nsec: 0 }.encode(out);
                types::enc::put_blob(out, b"data");
            });
        });
        Op::call("log", "add", &input)
    };
    let names: Vec<String> = (0..20).map(|n| format!("<entry {n}>")).collect();
    let mut object = Object::new();
    assert_eq!(object.run(names.iter().map(|name| add(name.as_bytes())).collect()).result, 0);
    let stored = &object.memory.object.as_ref().expect("it was created").omap;
    assert_eq!(stored.len(), names.len());
    for (value, name) in stored.values().zip(&names) {
        assert!(String::from_utf8_lossy(value).contains(name), "{name} is out of order");
    }
}

/// Largest object that a method may make of a short input: the object map of the largest image.
const OBJECT_BYTES_MAX: usize = 65 << 20;

/// Random numbers below a bound, the same in each run.
pub(super) fn random_numbers() -> impl FnMut(usize) -> usize {
    let mut random = types::Xorshift::new(0x2545_f491_4f6c_dd1d);
    move |below| (random.draw() >> 33) as usize % below.max(1)
}

/// Some bytes, and some runs of the length of a number, become what numbers are most often wrong with.
fn spoil(bytes: &mut [u8], random: &mut impl FnMut(usize) -> usize) {
    for _ in 0..random(4).min(bytes.len()) {
        let at = random(bytes.len());
        let end = bytes.len().min(at + [1, 4, 8][random(3)]);
        bytes[at..end].fill([0, 1, 0x7f, 0xff][random(4)]);
    }
}

/// Before each call of the transcript come some with its input spoiled or cut short, and some on an object whose
/// content is spoiled, as clients that write by themselves may leave it. `CLASS_ROUNDS=1000` is the long form.
#[test]
fn nonsense_is_answered_without_panic_and_in_bounds() {
    let rounds = std::env::var("CLASS_ROUNDS").map_or(20u32, |rounds| rounds.parse().unwrap());
    let mut random = random_numbers();
    let mut objects = BTreeMap::<String, Object>::new();
    let mut called = BTreeSet::new();
    for RecordedCall { object, class, method, input } in
        recorded_calls().chain(gateway_tests::calls()).chain(own_calls())
    {
        let object = objects.entry(object).or_insert_with(Object::new);
        let call = |input: &[u8]| vec![Op::call(&class, &method, input)];
        for _ in 0..rounds.div_ceil(8) {
            let mut nonsense = input.clone();
            nonsense.truncate(input.len() - random(2) * random(input.len() + 1));
            spoil(&mut nonsense, &mut random);
            object.run(call(&nonsense));
            let len = object.memory.object.as_ref().map_or(0, |object| object.data.len());
            assert!(len <= OBJECT_BYTES_MAX, "{class}.{method} made {len} bytes of {nonsense:x?}");
        }
        let good = object.memory.object.clone();
        let is_small = good.as_ref().is_some_and(|object| object.data.len() < 1000);
        for _ in 0..if is_small { rounds } else { 1 } {
            if let Some(stored) = &mut object.memory.object {
                spoil(&mut stored.data, &mut random);
                for value in stored.omap.values_mut() {
                    let mut spoiled = Vec::from(&value[..]);
                    spoil(&mut spoiled, &mut random);
                    *value = spoiled.into();
                }
            }
            object.run(call(&input));
            object.memory.object.clone_from(&good);
        }
        object.run(call(&input));
        called.insert((class, method));
    }
    for class in CLASSES {
        for method in class.methods() {
            let name = (class.name().to_owned(), method.name().to_owned());
            assert!(called.contains(&name), "the transcript does not call {name:?}");
        }
    }
}

/// The input with the text whose length stands at `at` made `factor` times as long. The lengths
/// around it grow too. Returns `None` if no length stands there.
fn with_longer_text(input: &[u8], at: usize, factor: usize) -> Option<Vec<u8>> {
    let span = |at: usize| {
        let len = u32::from_le_bytes(*input.get(at..)?.first_chunk()?) as usize;
        Some(at + 4..at + 4 + len).filter(|span| len > 0 && span.end <= input.len())
    };
    let text = span(at).filter(|text| input[text.clone()].iter().all(u8::is_ascii_graphic))?;
    let mut longer =
        [&input[..text.start], &input[text.clone()].repeat(factor), &input[text.end..]].concat();
    for outer in
        (0..=at).filter_map(span).filter(|outer| outer.end >= text.end && outer.start <= text.start)
    {
        let len = (outer.len() + text.len() * (factor - 1)) as u32;
        longer[outer.start - 4..outer.start].copy_from_slice(&len.to_le_bytes());
    }
    Some(longer)
}

/// The first call of each method is made with each text longer, and more often in one request.
#[test]
fn what_a_method_stores_and_returns_grows_no_faster_than_its_input() {
    use crate::ops::{Disposition, engine::change_bytes};
    let (mut objects, mut called) = (BTreeMap::<String, Object>::new(), BTreeSet::new());
    for RecordedCall { object, class, method, input } in
        recorded_calls().chain(gateway_tests::calls()).chain(own_calls())
    {
        let object = objects.entry(object).or_insert_with(Object::new);
        let call = |input: &[u8]| Op::call(&class, &method, input);
        let before = object.memory.object.clone();
        let mut bytes_of = |ops: Vec<Op>| {
            let done = object.run(ops);
            object.memory.object.clone_from(&before);
            let stored = match &done.disposition {
                Disposition::Write(mutation) => mutation.changes().iter().map(change_bytes).sum(),
                _ => 0,
            };
            stored + done.ops.iter().map(|op| op.output_len()).sum::<u64>()
        };
        let check = |[ten, hundred]: [u64; 2]| {
            assert!(hundred <= 20 * ten + 65_536, "{class}.{method}: {ten}, {hundred}")
        };

        if called.insert((class.clone(), method.clone())) {
            check([10, 100].map(|count| bytes_of(vec![call(&input); count])));
            for at in 0..input.len().min(256) {
                if let [Some(ten), Some(hundred)] =
                    [10, 100].map(|factor| with_longer_text(&input, at, factor))
                {
                    check([ten, hundred].map(|input| bytes_of(vec![call(&input)])));
                }
            }
        }
        object.run(vec![call(&input)]);
    }
}

#[test]
fn the_methods_of_one_request_read_only_so_often() {
    let mut object = Object::new();
    object.run(vec![Op::call("rbd", "object_map_resize", &empty_map(9))]);
    let mut result_of =
        |count| object.run(vec![Op::call("rbd", "object_map_load", &[]); count]).result;
    assert_eq!([result_of(256), result_of(1025)], [0, errno::EMSGSIZE]);
}

/// The input that marks the objects from `first` to the one before `end` as existing.
fn existing(first: u64, end: u64) -> Vec<u8> {
    [&first.to_le_bytes()[..], &end.to_le_bytes(), &[1]].concat()
}

fn empty_map(objects: u64) -> Vec<u8> {
    [&objects.to_le_bytes()[..], &[0]].concat()
}

/// Calls of the methods that Ceph does not have.
fn own_calls() -> [RecordedCall; 3] {
    let ranges = [existing(1, 2), existing(7, 9)].concat();
    let ahead = [&0u64.to_le_bytes()[..], &9u64.to_le_bytes(), &[2, 1, 0]].concat();
    [
        ("object_map_resize", empty_map(9)),
        ("object_map_update_ranges", ranges),
        ("object_map_mark_ahead", ahead),
    ]
    .map(|(method, input)| RecordedCall {
        object: "ranges".into(),
        class: "rbd".into(),
        method: method.into(),
        input,
    })
}

#[test]
fn ranges_of_an_object_map_change_as_by_single_updates_and_cost_only_their_pages() {
    use crate::ops::{Disposition, engine::change_bytes};
    for count in [1 << 18, 16 << 18] {
        let [mut together, mut singly] = [(); 2].map(|()| Object::new());
        for object in [&mut together, &mut singly] {
            object.run(vec![Op::call("rbd", "object_map_resize", &empty_map(count))]);
        }
        let ranges =
            [existing(0, 1), existing(2, 3), existing(16300, 16400), existing(count - 1, count)];
        for range in &ranges {
            singly.run(vec![Op::call("rbd", "object_map_update", &[&range[..], &[0]].concat())]);
        }
        let mut update =
            |input: &[u8]| together.run(vec![Op::call("rbd", "object_map_update_ranges", input)]);
        let too_many: Vec<u8> = (0..129).flat_map(|at| existing(at, at + 1)).collect();
        assert_eq!(update(&too_many).result, errno::EINVAL);
        assert_eq!(update(&existing(5, 6).repeat(2)).result, errno::EINVAL);
        assert_eq!(update(&existing(5, count + 1)).result, errno::ERANGE);
        let Disposition::Write(done) = update(&ranges.concat()).disposition else {
            panic!("it writes")
        };
        assert!(done.changes().iter().map(change_bytes).sum::<u64>() <= 3 * 4096);
        assert!(together.memory.object.unwrap().data == singly.memory.object.unwrap().data);
    }
}

/// The map of an image of 10 TiB, all of which is written.
#[test]
fn the_object_map_of_a_large_image_takes_snapshots() {
    const OBJECTS: u64 = 10 << 18;
    let mut object = Object::new();
    let mut call = |method: &str, input: &[u8]| {
        let done = object.run(vec![Op::call("rbd", method, input)]);
        assert!(done.result >= 0, "{method}: {}", done.result);
        object.memory.object.as_ref().expect("the map is there").data.clone()
    };
    let written = call("object_map_resize", &[&OBJECTS.to_le_bytes()[..], &[1]].concat());
    let clean = call("object_map_snap_add", b"");
    let states = |map: &[u8]| map[18..18 + OBJECTS as usize / 4].to_vec();
    assert!(states(&written).iter().all(|four| *four == 0b0101_0101));
    assert!(states(&clean).iter().all(|four| *four == 0xff));
    // What the snapshot that goes had as written was not clean for the one before it.
    assert_eq!(call("object_map_snap_remove", &written), written);
    assert_eq!(call("object_map_snap_add", b""), clean);
    assert_eq!(call("object_map_snap_remove", &clean), clean);
}
