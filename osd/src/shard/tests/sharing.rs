//! A member gets objects with many clones from another one, and takes no more room for them.

use super::*;
use super::{PG, PRIMARY, World};
use bytes::Bytes;
use messenger::messages::op::{Op, OpCode};
use messenger::messages::peer::{Body, Chunk};
use types::SnapContext;

const KIB: u64 = 1 << 10;
const OBJECTS: u64 = 4;
const SNAPSHOTS: u64 = 20;

fn data(seed: u64, bytes: u64) -> Bytes {
    (0..bytes / 8).flat_map(|n| (seed << 32 | n).to_le_bytes()).collect::<Vec<_>>().into()
}

pub(super) fn rollback(snap: u64) -> Op {
    let mut op = Op::new(OpCode::ROLLBACK);
    op.args[..8].copy_from_slice(&snap.to_le_bytes());
    op
}

impl World {
    /// Objects of which a little is changed between two snapshots.
    fn with_snapshots() -> Self {
        let mut w = World::new();
        let mut tid = 0;
        for snap in 0..=SNAPSHOTS {
            w.snap_context = SnapContext { seq: snap, snaps: (1..=snap).rev().collect() };
            for object in 0..OBJECTS {
                let at = (snap * 7 + object) % 60 * 16 * KIB;
                let op = match (snap, object) {
                    (0, _) => Op::write(0, data(object, 1024 * KIB)),
                    // What has been discarded takes no room.
                    (5 | 9, 1) => Op::zero(at, 64 * KIB),
                    (12, 2) => rollback(3),
                    (14, 3) => Op::truncate(300 * KIB + 100),
                    // A hole before what is written.
                    (16, 3) => Op::write(900 * KIB, data(snap, 16 * KIB)),
                    _ => Op::write(at + 100 * (object % 2), data(snap << 8 | object, 16 * KIB)),
                };
                tid += 1;
                w.send(tid, &format!("o{object}"), op);
                w.settle();
            }
        }
        assert!(w.replies.iter().all(|(_, reply)| reply.result == 0), "{:?}", w.results());
        w
    }

    fn objects(&self) -> Vec<HObject> {
        let first = HObject::lower_bound(PG.pool, 0);
        let all = self.shard.shared.store.list(&first, &HObject::max(), usize::MAX).unwrap();
        all.iter().filter(|o| !o.name.is_empty()).map(|o| (**o).clone()).collect()
    }

    /// The object as it would be sent to a member of an earlier release: its xattrs, and its data.
    fn content(&mut self, object: &HObject) -> (Vec<(Bytes, Bytes)>, Vec<u8>) {
        let (mut xattrs, mut data) = (Vec::new(), Vec::new());
        let mut said = self.start_push(PRIMARY, object.clone());
        while let Some((_, Body::Push { object, seq, chunk })) = said.pop() {
            if chunk.first {
                xattrs = chunk.xattrs;
                data.resize(chunk.size as usize, 0);
            }
            data[chunk.offset as usize..][..chunk.data.len()].copy_from_slice(&chunk.data);
            said = self.told(Body::PushAck { object, seq, begun: false });
        }
        (xattrs, data)
    }

    pub(super) fn data_bytes(&self) -> u64 {
        self.shard.shared.store.statfs().data
    }
}

/// Sends `object` from one to the other. `knows`: the member knows of beginnings. Returns bytes of data that were sent.
pub(super) fn send(source: &mut World, member: &mut World, object: &HObject) -> u64 {
    send_edited(source, member, object, |_| {})
}

fn send_edited(
    source: &mut World,
    member: &mut World,
    object: &HObject,
    edit: impl Fn(&mut Chunk),
) -> u64 {
    let mut sent = 0;
    let mut said = source.start_push(PRIMARY, object.clone());
    while let Some((_, Body::Push { object, seq, mut chunk })) = source.or_later_chunk(said).pop() {
        sent += chunk.data.len() as u64;
        edit(&mut chunk);
        let [(PRIMARY, ack)] = &member.told(Body::Push { object, seq, chunk })[..] else {
            panic!("a chunk is not acknowledged");
        };
        said = source.told(ack.clone());
    }
    sent
}

pub(super) fn member(objects: &[HObject], miss_one_in: u32) -> World {
    let mut w = World::missing(&[1, 0], miss_one_in);
    w.told(Body::Prepare { wipe: false, objects: objects.to_vec(), keep: false });
    w
}

#[test]
fn clones_take_no_more_room_on_a_member_that_gets_them() {
    let mut source = World::with_snapshots();
    let objects = source.objects();
    assert_eq!(objects.len() as u64, OBJECTS * (SNAPSHOTS + 1));
    for miss_one_in in [0, 3] {
        let mut member = member(&objects, miss_one_in);
        let sent: u64 = objects.iter().map(|o| send(&mut source, &mut member, o)).sum();
        for object in &objects {
            assert!(member.content(object) == source.content(object), "{object}");
        }
        let (has, had) = (member.data_bytes(), source.data_bytes());
        println!("{} KiB there, {} KiB here, {} KiB sent", had / KIB, has / KIB, sent / KIB);
        assert!(has <= had + had / 50 && sent <= had + had / 50, "{has} and {sent}, not {had}");
    }
}

/// The low half of the chunks' numbers repeats after 65,536 transfers, and looks older after half
/// as many.
#[test]
fn an_object_is_replaced_however_many_were_pushed_since_its_last_push() {
    for others in [0, 40_000, 65_535] {
        let (mut source, object) = (World::new(), HObject::head(PG.pool, "", "", "o"));
        let mut member = member(std::slice::from_ref(&object), 0);
        for (tid, data) in [(1, "older"), (2, "newer")] {
            source.send(tid, "o", Op::write_full(data.into()));
            source.settle();
            send(&mut source, &mut member, &object);
            assert_eq!(member.stored_data(&object), Some(data.into()), "{others}");

            let numbers = source.shard.shared.pgs.get_mut(&PG).unwrap().chunk_numbers();
            (0..others).for_each(|_| _ = numbers.next_transfer());
        }
    }
}

#[test]
fn a_sparse_object_takes_no_more_room_on_a_member_that_gets_it() {
    for blocks in [10, 100] {
        let (mut source, object) = (World::new(), HObject::head(PG.pool, "", "", "o"));
        let writes = (0..blocks).map(|n| Op::write(n * n * 8 * KIB, vec![7; 4096].into()));
        source.send_ops(7, 1, "o", writes.collect());
        source.settle();

        let mut member = member(std::slice::from_ref(&object), 0);
        assert_eq!(send(&mut source, &mut member, &object), blocks * 4 * KIB);
        assert_eq!(member.data_bytes(), source.data_bytes());
    }
}

#[test]
fn a_clone_that_is_not_whole_is_no_beginning() {
    let mut source = World::with_snapshots();
    let objects = source.objects();
    let mut member = member(&objects, 0);
    // The first chunk of a clone, with its info, and no other.
    let [(_, first)] = &source.start_push(PRIMARY, objects[0].clone())[..] else {
        panic!("one chunk at a time");
    };
    member.told(first.clone());
    let sent = send(&mut source, &mut member, &objects[1]);
    assert!(sent >= 1000 * KIB, "{sent} bytes");
    assert!(member.content(&objects[1]) == source.content(&objects[1]));
}

#[test]
fn a_member_that_has_an_object_gets_only_the_keys_that_have_changed() {
    let pair = |key: u32, value: u8| (Bytes::from(format!("k{key}")), Bytes::from(vec![value]));
    let object = HObject::head(PG.pool, "", "", "o");
    let (mut source, mut member) = (World::new(), World::with_acting(&[1, 0]));
    member.told(Body::Prepare { wipe: false, objects: vec![object.clone()], keep: false });
    source.send(1, "o", Op::omap_set_vals(&Vec::from_iter((0..500).map(|key| pair(key, 0)))));
    source.settle();
    send(&mut source, &mut member, &object);
    // An object whose making is remembered goes as a whole.
    let mut source = source.restarted();
    member.shard.parts.receiver.end_interval(PG);
    source.send(2, "o", Op::omap_set_vals(&[pair(7, 1), pair(900, 1)]));
    source.send(3, "o", Op::omap_rm_keys(&[pair(8, 0).0]));
    source.settle();
    let (mut said, mut sent) = (source.start_push_since(PRIMARY, object.clone(), Some(1)), 0);
    while let Some((_, push)) = said.pop() {
        if let Body::Push { chunk, .. } = &push {
            sent += chunk.omap.len() + chunk.omap_gone.len();
        }
        said = source.told(member.told(push).remove(0).1);
    }
    let [theirs, ours] = [source, member].map(|w| {
        let mut pairs = Vec::new();
        w.shard
            .store()
            .omap_scan(&object, None, b"", &mut |key, value| {
                pairs.push([key, value].concat());
                true
            })
            .unwrap();
        pairs
    });
    assert!(theirs.len() == 500 && theirs == ours);
    assert_eq!(sent, 3);
}

/// Each sender has lost three blocks: one of a new clone, one that the head shares with no clone, and a partial one.
#[test]
fn an_outdated_member_keeps_the_blocks_that_its_sender_has_lost() {
    let write = |w: &mut World, seq: u64, name: &str, block: u64, data: Vec<u8>| {
        w.snap_context = SnapContext { seq, snaps: (1..=seq).rev().collect() };
        w.send(w.replies.len() as u64 + 1, name, Op::write(block * 4096, data.into()));
        w.settle();
    };
    let copy = |source: &mut World, member: &mut World| {
        for object in source.objects() {
            send(source, member, &object);
        }
    };
    // What release 0.5.0 names in place of the hashes of those blocks.
    let crc_of = |hash: u32| {
        let blocks = [(101, 4096), (102, 4096), (103, 100)];
        let mut blocks =
            blocks.map(|(byte, len)| [vec![byte; len], vec![0; 4096 - len]].concat()).into_iter();
        types::hash::crc32c(
            !0,
            &blocks.find(|block| seastore::checksum::of(block) == hash).unwrap(),
        )
    };
    for (is_second_hand, quarantines) in [(false, 0), (true, 0), (false, 2), (true, 2)] {
        let mut source = World::new();
        write(&mut source, 0, "a", 0, vec![1; 40_000]);
        write(&mut source, 1, "a", 1, vec![101; 4096]);
        write(&mut source, 0, "b", 0, vec![102; 4096]);
        write(&mut source, 0, "c", 1, vec![103; 100]);
        let mut outdated = member(&source.objects(), 0);
        copy(&mut source, &mut outdated);
        for name in ["a", "b", "c"] {
            write(&mut source, u64::from(name != "c"), name, 0, vec![2; 4096]);
        }
        let objects = source.objects();
        let expected: Vec<_> = objects.iter().map(|object| source.content(object)).collect();
        for block in source.disk.as_chunks_mut::<4096>().0 {
            block[0] ^= u8::from(block[0] > 100 && block[..100] == [block[0]; 100]);
        }
        if is_second_hand {
            let mut second = member(&objects, 0);
            copy(&mut source, &mut second);
            source = second;
        }
        // Quarantined blocks outlast further pushes.
        for push in 0..=quarantines {
            let (is_last, names_crcs) = (push == quarantines, quarantines > 0);
            outdated.shard.shared.settings.trusts_checksums = is_last && names_crcs;
            outdated.shard.parts.receiver.end_interval(PG);
            outdated.told(Body::Prepare { wipe: false, objects: objects.clone(), keep: false });
            for object in &objects {
                send_edited(&mut source, &mut outdated, object, |chunk| {
                    chunk.lost_checksum = chunk
                        .lost_checksum
                        .map(|hash| if names_crcs { crc_of(hash) } else { hash });
                });
            }
            let is_whole = objects
                .iter()
                .zip(&expected)
                .all(|(object, expected)| outdated.content(object) == *expected);
            assert_eq!(is_whole, is_last, "{is_second_hand}, {quarantines}");
        }
    }
}
