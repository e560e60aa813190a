use super::omap::KEY_OVERHEAD;
use super::*;
use bytes::Bytes;
use messenger::messages::peer::Chunk;
use std::collections::{BTreeMap, BTreeSet};
use types::PoolId;

fn named(name: u64) -> HObject {
    HObject::head(PoolId(1), "", "", &format!("rbd_data.10226b8b4567.{name:016x}"))
}

fn block(index: u64) -> [Change; 1] {
    [Change::Zero { offset: index * BLOCK, len: BLOCK }]
}

fn blocks(changed: &Changed, name: u64, version: u64) -> Option<Vec<u64>> {
    let parts = changed.parts(&named(name), version)?;
    Some(parts.ranges(4 << 20).flat_map(|(offset, end)| offset / BLOCK..end / BLOCK).collect())
}

/// The record of a PG with a member that is away.
fn kept() -> Changed {
    let mut changed = Changed::default();
    changed.begin_interval(0, false);
    changed
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Contents {
    data: Vec<u8>,
    omap: BTreeMap<Bytes, Bytes>,
}

impl Contents {
    fn apply(&mut self, change: &Change) {
        let data = &mut self.data;
        match change {
            Change::Write { offset, data: new } => {
                let (from, end) = (*offset as usize, *offset as usize + new.len());
                data.resize(data.len().max(end), 0);
                data[from..end].copy_from_slice(new);
            }
            Change::Zero { offset, len } => {
                let end = data.len().min((offset + len) as usize);
                data[(*offset as usize).min(end)..end].fill(0);
            }
            Change::Truncate { size } => data.resize(*size as usize, 0),
            Change::OmapSet { pairs } => self.omap.extend(pairs.clone()),
            Change::OmapRemoveRange { first, last } => {
                self.omap.retain(|key, _| !(first..last).contains(&key))
            }
            Change::OmapClear => self.omap.clear(),
            other => panic!("{other:?}"),
        }
    }

    /// Takes these parts of `new`, as the receiver of a push does.
    fn receive(&mut self, new: &Self, parts: &Parts) {
        self.data.resize(new.data.len(), 0);
        for (offset, end) in parts.ranges(new.data.len() as u64) {
            let range = offset as usize..end as usize;
            self.data[range.clone()].copy_from_slice(&new.data[range]);
        }
        let Keys { single, ranges } = parts.keys.as_deref().cloned().unwrap_or_default();
        for (first, last) in ranges {
            self.apply(&Change::OmapRemoveRange { first, last });
        }
        self.omap.extend(
            single.into_iter().filter_map(|key| Some((key.clone(), new.omap.get(&key)?.clone()))),
        );
    }
}

/// Members leave and return, and writes are undone. Two of the objects have the same hash.
#[test]
fn old_contents_and_changed_parts_are_the_new_contents() {
    let mut random = 7_u64;
    let mut roll = |n: u64| {
        random = random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (random >> 33) % n
    };
    let names = [named(0), named(1), HObject { key: "other".into(), ..named(1) }];
    assert_eq!(key_of(&names[1]), key_of(&names[2]));
    let key = |n: u64| Bytes::from(n.to_string());
    let mut compared = 0;
    for _ in 0..200 {
        let omap = (0..9).map(|n| (key(n), key(n))).collect();
        let mut versions = vec![vec![Contents { data: vec![1; 100_000], omap }; 3]];
        let mut changed = Changed::default();
        for stamp in 2..40 {
            let (at, offset, head) = (roll(3) as usize, roll(300_000), versions.len() as u64 - 1);
            match roll(12) {
                0 | 1 => changed.begin_interval(head, roll(3) == 0),
                2 => {
                    versions.truncate(head.saturating_sub(roll(4)) as usize + 1);
                    changed.rewind(versions.len() as u64 - 1);
                }
                _ => changed.forget(head.saturating_sub(roll(4))),
            }
            let change = match roll(40) {
                0 => Change::OmapClear,
                1..5 => Change::Truncate { size: offset },
                5..10 => Change::Zero { offset, len: roll(200_000) },
                10..14 => Change::OmapRemoveRange { first: key(roll(5)), last: key(5 + roll(4)) },
                14..20 => Change::OmapSet { pairs: vec![(key(roll(9)), key(stamp))] },
                _ => Change::Write {
                    offset,
                    data: vec![stamp as u8; 1 + roll(9000) as usize].into(),
                },
            };
            let mut now = versions[versions.len() - 1].clone();
            now[at].apply(&change);
            changed.note(versions.len() as u64, &names[at], Some(&[change]));
            versions.push(now);
        }
        let now = versions[versions.len() - 1].clone();
        for (version, old) in (0..).zip(versions) {
            for ((mut contents, new), name) in old.into_iter().zip(&now).zip(&names) {
                match changed.parts(name, version) {
                    Some(parts) => contents.receive(new, &parts),
                    None if changed.is_as_of(name, version) => {}
                    None => continue,
                }
                assert!(contents == *new, "{name} since {version}");
                compared += 1;
            }
        }
    }
    assert!(compared > 5000, "{compared}");
}

#[test]
fn a_member_gets_nothing_for_the_writes_that_it_has() {
    let mut changed = Changed::default();
    changed.note(1, &named(1), None);
    // The object always has a write in flight.
    for version in 2..100 {
        changed.note(version, &named(1), Some(&block(version)));
        changed.forget(version - 1);
    }
    assert!(changed.bytes() < 500, "{}", changed.bytes());
    changed.begin_interval(99, false);
    changed.note(100, &named(1), Some(&block(100)));
    // A second member leaves later.
    changed.begin_interval(100, false);
    changed.note(101, &named(1), Some(&block(101)));
    assert_eq!(blocks(&changed, 1, 98), Some(vec![99, 100, 101]));
    assert_eq!(blocks(&changed, 1, 100), Some(vec![101]));
}

#[test]
fn every_object_of_a_full_pg_is_recorded_in_twenty_bytes() {
    for objects in [4000, 40_000] {
        let mut changed = kept();
        for version in 1..=3 * objects {
            changed.note(
                version,
                &named(version % objects),
                Some(&block(version % objects % 1024)),
            );
            changed.forget(version);
        }
        assert!(changed.bytes() as u64 <= 20 * objects, "{} bytes", changed.bytes());
        assert!((0..objects).all(|name| blocks(&changed, name, 0) == Some(vec![name % 1024])));
    }
}

#[test]
fn changed_keys_are_remembered_within_a_bound() {
    let mut changed = kept();
    let remove = |n: u64| [Change::OmapRemove { keys: vec![format!("{n:01000}").into()] }];
    changed.note(1, &named(1), Some(&remove(1)));
    (2..2000).for_each(|n| changed.note(n, &named(2), Some(&remove(n))));
    assert_eq!(changed.parts(&named(1), 0).unwrap().keys.unwrap().single.len(), 1);
    assert!(changed.parts(&named(2), 0).is_none());
    assert_eq!(changed.keys.bytes(), name_bytes(&named(1)) + 1000 + KEY_OVERHEAD);
}

#[test]
fn what_is_made_or_gone_is_copied_whole() {
    let mut changed = Changed::after_version(4);
    changed.note(5, &named(1), None);
    changed.note(6, &named(1), Some(&[Change::Touch]));
    changed.note(7, &named(2), Some(&block(0)));
    changed.note(8, &named(2), Some(&[Change::OmapClear]));
    changed.note(9, &named(3), Some(&block(BLOCKS_MAX)));
    assert!(changed.parts(&named(1), 4).is_none() && changed.parts(&named(2), 4).is_none());
    assert!(!changed.is_as_of(&named(1), 5) && changed.is_as_of(&named(1), 6));
    let end = (BLOCKS_MAX + 2) * BLOCK;
    let rest = Some((BLOCKS_MAX * BLOCK, end));
    assert_eq!(changed.parts(&named(3), 4).unwrap().next(0, end), rest);
    assert!(changed.parts(&named(3), 3).is_none(), "older contents");
    assert!(!changed.is_as_of(&named(4), 3));
}

#[test]
fn a_split_divides_the_record_by_placement_hash() {
    let mut ours = kept();
    let keys = |n: u64| vec![Bytes::from(n.to_string())];
    for n in 1..=500 {
        ours.note(n, &named(n), Some(&[block(n)[0].clone(), Change::OmapRemove { keys: keys(n) }]));
        ours.names.add(n, || named(n));
    }
    let theirs = ours.split(|hash| hash % 2 == 1);
    for n in 1..=500 {
        let (owner, other) =
            if named(n).hash % 2 == 1 { (&theirs, &ours) } else { (&ours, &theirs) };
        assert_eq!((blocks(owner, n, 0), blocks(other, n, 0)), (Some(vec![n]), None));
        assert_eq!(owner.keys.after(&named(n), 0).single, BTreeSet::from_iter(keys(n)));
        assert!(owner.trimmed_after(0).unwrap().any(|name| *name == named(n)));
    }
}

#[test]
fn the_parts_of_a_pulled_object_count_only_after_its_last_chunk() {
    let entry = crate::pg::log::tests::entry(1, 1, &named(1).name);
    let first = Chunk { first: true, keep: true, size: 4 << 20, ..Chunk::default() };
    let last = Chunk { last: true, parts: vec![(BLOCK, BLOCK)], ..Chunk::default() };
    let whole = Chunk { keep: false, ..first.clone() };
    for (chunks, expected) in [
        (vec![&first, &last, &whole], Some(vec![1])),
        (vec![&first, &whole, &last], None),
        (vec![&whole, &last, &first], None),
    ] {
        let (mut changed, mut pulled) = (kept(), Pulled::default());
        chunks.into_iter().for_each(|chunk| pulled.note(&named(1), chunk));
        changed.note_adopted(std::slice::from_ref(&entry), &pulled);
        assert_eq!(blocks(&changed, 1, 0), expected);
        assert!(!changed.is_as_of(&named(1), 0));
    }
}
