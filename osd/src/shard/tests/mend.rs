//! Bad blocks that requests and scrubs meet, and the other copies that have them.

use super::group::{BLOCK, Group, blocks, x_at};
use super::*;
use crate::scrub::{Finding, Findings, Shown, shard_error};

const HEAD: SnapId = SnapId::HEAD;
const MIB: u64 = 1 << 20;

fn read_all() -> Op {
    Op::read(0, 0)
}

fn sector(byte: u8) -> Bytes {
    vec![byte; 512].into()
}

/// The blocks of [`Group::with_x`] after a write of [`sector`] at each of these offsets.
fn with_sectors(offsets: &[usize]) -> Bytes {
    let mut data = Vec::from(blocks(100, 8));
    offsets.iter().for_each(|at| data[*at..at + 512].fill(9));
    data.into()
}

impl World {
    /// Gives `x` another info, and ones in its block 4.
    fn make_another_version(&mut self) {
        let (o, name) = (Rc::new(x_at(HEAD)), INFO_XATTR.into());
        let mut value = self.shard.store().xattr(&o, INFO_XATTR).unwrap().unwrap().to_vec();
        value[1] ^= 0x40;
        let ops = vec![
            TxnOp::Write { o: o.clone(), offset: 4 * BLOCK as u64, data: blocks(1, 1) },
            TxnOp::SetXattr { o, name, value: value.into() },
        ];
        self.shard.submit_raw(ops.into());
        self.settle();
    }

    fn clone_x_to(&mut self, snap: SnapId) {
        let clone = TxnOp::Clone { o: Rc::new(x_at(HEAD)), to: Rc::new(x_at(snap)) };
        self.shard.submit_raw(vec![clone].into());
        self.settle();
    }
}

impl Group {
    /// Starts the repairs for a scrub that has found these errors in the copies of `object`.
    pub(super) fn repair(&mut self, object: HObject, errors: &[u64]) {
        let shown = (0..).map(OsdId).zip(errors.iter().map(|&errors| Shown { errors, seen: None }));
        let shown = BTreeMap::from_iter(shown);
        let right = shown.iter().filter(|(_, shown)| shown.errors == 0).map(|(osd, _)| *osd);
        let mut findings = Findings::default();
        findings.add(object, Finding { errors: 0, right: right.collect(), shown });

        let w = &mut self.osds[0];
        w.with(w.now, |_, cx| {
            cx.with_pg(PG, |cx| crate::scrub::orders::start(cx, &findings, true))
        });
    }

    pub(super) fn is_repairing(&mut self) -> bool {
        self.osds[0].shard.shared.pgs.get_mut(&PG).unwrap().orders().is_repairing
    }

    fn assert_copies(&mut self, object: &HObject, expected: &Bytes) {
        for (osd, w) in self.osds.iter_mut().enumerate() {
            assert!(w.stored_data(object).as_ref() == Some(expected), "osd.{osd}: {:?}", w.alarms);
        }
    }
}

#[test]
fn many_readers_of_a_bad_block_fetch_and_rewrite_it_once() {
    for readers in [6, 60] {
        let mut group = Group::with_x(3);
        group.osds[0].kill_sector(103);
        let tids = Vec::from_iter((0..readers).map(|_| group.send(read_all())));
        group.exchange();

        assert!(tids.into_iter().all(|tid| group.reply(tid) == Some(Ok(blocks(100, 8)))));
        assert_eq!(group.moved, BLOCK);
        let is_repair = |alarm: &&String| alarm.contains("is replaced by the copy of osd.1");
        assert_eq!(group.osds[0].alarms.iter().filter(is_repair).count(), 1);
        group.assert_copies(&x_at(HEAD), &blocks(100, 8));
    }
}

#[test]
fn a_repair_keeps_holes_and_what_clones_share() {
    for (snap, size) in [(HEAD, MIB), (HEAD, 10 * MIB), (SnapId(2), MIB)] {
        let mut group = Group::with_x(2);
        for seq in 1..=3 {
            group.snapshot(seq);
            group.run(Op::write(size, blocks(seq as u8, 1))).unwrap();
        }
        let before = group.stored_bytes();

        group.osds[0].rot(103);
        let tid = group.send_at(snap, Op::read(0, size));
        assert!(group.await_reply(tid).unwrap()[..8 * BLOCK] == blocks(100, 8));
        assert_eq!((group.moved, group.stored_bytes()), (BLOCK, before));
        for snap in [1, 2, 3, HEAD.0].map(SnapId) {
            let data = group.osds[0].stored_data(&x_at(snap)).expect("it is readable");
            assert!(data[..8 * BLOCK] == blocks(100, 8));
        }
    }
}

#[test]
fn requests_are_served_from_a_replica_while_the_device_fails_all_reads() {
    let mut group = Group::with_x(2);
    group.osds[0].reads_fail = true;
    for _ in 0..2 {
        assert!(group.run(Op::read(5000, 9000)) == Ok(blocks(100, 8).slice(5000..14000)));
        assert_eq!(group.moved, 3 * BLOCK);
    }
    assert!(group.run(Op::cmpext(20_000, blocks(100, 8).slice(20_000..21_000))).is_ok());
    assert!(group.run(Op::write(7 * BLOCK as u64 - 100, sector(9))).is_ok());
    assert_eq!(group.ticks, 0);

    group.osds[0].reads_fail = false;
    group.assert_copies(&x_at(HEAD), &with_sectors(&[7 * BLOCK - 100]));
}

#[test]
fn a_read_waits_while_an_error_of_all_copies_may_pass() {
    for (copies, seconds) in [(1, 14), (2, 14), (1, 16), (2, 16)] {
        let mut group = Group::with_x(copies);
        group.osds.iter_mut().for_each(|w| w.reads_fail = true);
        let tid = group.send(read_all());
        group.exchange();
        group.wait(seconds);
        group.osds[copies - 1].reads_fail = false;
        assert!(
            group.await_reply(tid)
                == if seconds < 15 { Ok(blocks(100, 8)) } else { Err(errno::EIO) }
        );
    }
}

#[test]
fn a_request_waits_while_the_error_of_a_page_may_pass() {
    for (seconds, expected) in [(3, Ok(blocks(100, 8))), (20, Err(errno::EIO))] {
        let mut group = Group::with_x(1);
        let w = group.osds.remove(0);
        group.osds.push(w.restarted_cold());
        group.osds[0].shard.store_mut().set_cache_bytes(0);
        group.osds[0].shard.store_mut().trim_cache();
        group.osds[0].reads_fail = true;
        let tid = group.send(read_all());
        group.wait(seconds);
        group.osds[0].reads_fail = false;
        assert!(group.await_reply(tid) == expected);
        assert!(group.osds[0].alarms.iter().any(|alarm| alarm.contains("metadata page")));
    }
}

#[test]
fn a_dead_sector_without_a_copy_delays_only_its_first_reader() {
    let mut group = Group::with_x(1);
    group.osds[0].kill_sector(103);
    for _ in 0..2 {
        assert_eq!((group.run(read_all()), group.ticks), (Err(errno::EIO), 4 * 15));
    }
    assert!(group.run(Op::read(0, 3 * BLOCK as u64)) == Ok(blocks(100, 3)));
}

#[test]
fn damaged_copies_make_a_whole_one_unless_they_lack_the_same_block() {
    for (rotten, expected) in [(104, Ok(blocks(100, 8))), (103, Err(errno::EIO))] {
        let mut group = Group::with_x(3);
        [103, 105].into_iter().for_each(|byte| group.osds[0].rot(byte));
        group.osds[1].rot(103);
        [rotten, 105].into_iter().for_each(|byte| group.osds[2].rot(byte));
        assert!(group.run(read_all()) == expected);
        assert_eq!(group.ticks, 0);
        assert!(group.run(Op::read(5 * BLOCK as u64, 10)).is_ok());
    }
}

#[test]
fn a_silent_replica_delays_a_read_for_one_timeout_or_fails_it_after_a_minute() {
    for (copies, expected, seconds) in [(3, Ok(blocks(100, 8)), 2..3), (2, Err(errno::EIO), 60..70)]
    {
        let mut group = Group::with_x(copies);
        group.osds[0].rot(103);
        group.cut_off = vec![1];
        assert!(group.run(read_all()) == expected);
        assert!(seconds.contains(&(group.ticks / 4)), "{}", group.ticks);
    }
}

#[test]
fn only_the_right_hash_or_the_same_version_makes_a_block_good() {
    // The replica has another version, whose block 3 is the same and whose block 4 is not.
    let mut group = Group::with_x(2);
    group.osds[1].make_another_version();
    [103, 104].into_iter().for_each(|byte| group.osds[0].rot(byte));
    assert!(group.run(Op::read(3 * BLOCK as u64, 10)).is_ok());
    assert_eq!(group.run(Op::read(4 * BLOCK as u64, 10)), Err(errno::EIO));
}

#[test]
fn a_replica_of_the_previous_release_supplies_a_block_with_its_whole_object() {
    let mut group = Group::with_x(2);
    group.previous = vec![1];
    let before = group.stored_bytes();
    group.osds[0].rot(103);
    assert!(group.run(read_all()) == Ok(blocks(100, 8)));
    assert_eq!((group.moved, group.stored_bytes()), (8 * BLOCK, before));
    group.assert_copies(&x_at(HEAD), &blocks(100, 8));
}

#[test]
fn a_sector_write_to_a_corrupt_block_needs_the_rest_of_it() {
    for (copies, result) in [(2, Ok(Bytes::new())), (1, Err(errno::EIO))] {
        let mut group = Group::with_x(copies);
        [102, 103].into_iter().for_each(|byte| group.osds[0].rot(byte));
        assert_eq!(group.run(Op::write(3 * BLOCK as u64 - 100, sector(9))), result);
        match result {
            Ok(_) => group.assert_copies(&x_at(HEAD), &with_sectors(&[3 * BLOCK - 100])),
            Err(_) => assert!(group.run(Op::write(2 * BLOCK as u64, blocks(102, 2))).is_ok()),
        }
    }
}

#[test]
fn every_bad_edge_of_a_request_is_repaired() {
    let mut group = Group::new(2);
    group.run(Op::write_full(blocks(100, 40))).unwrap();
    (100..140).for_each(|byte| group.osds[0].rot(byte));
    let writes = (0..40).map(|block| Op::write(block * BLOCK as u64, sector(9)));
    group.osds[0].send_ops(8, 99, "x", writes.collect());
    assert!(group.await_reply(99).is_ok());

    let expected = group.osds[1].stored_data(&x_at(HEAD)).unwrap();
    group.assert_copies(&x_at(HEAD), &expected);
}

#[test]
fn a_bad_edge_is_found_among_more_than_the_store_stages() {
    const BLOCKS: usize = 2500;
    for bad in [20, 1200] {
        let mut data = vec![1; BLOCKS * BLOCK];
        data[bad * BLOCK..][..BLOCK].fill(102);
        let mut group = Group::new(2);
        group.run(Op::write_full(data.clone().into())).unwrap();
        group.osds[0].rot(102);

        let writes = (0..BLOCKS).map(|block| Op::write((block * BLOCK) as u64, sector(9)));
        group.osds[0].send_ops(8, 99, "x", writes.collect());
        assert!(group.await_reply(99).is_ok());
        data.chunks_mut(BLOCK).for_each(|block| block[..512].fill(9));
        group.assert_copies(&x_at(HEAD), &data.into());
    }
}

#[test]
fn a_replica_with_bad_sectors_under_writes_waits_for_none_and_loses_none() {
    for is_dead in [true, false] {
        let mut group = Group::with_x(2);
        for byte in 100..104 {
            if is_dead { group.osds[1].kill_sector(byte) } else { group.osds[1].rot(byte) }
        }
        let offsets = [512, BLOCK + 512, 1024, 3 * BLOCK - 100];
        let tids = offsets.map(|at| group.send(Op::write(at as u64, sector(9))));
        group.exchange();

        assert!(tids.iter().all(|tid| group.reply(*tid) == Some(Ok(Bytes::new()))));
        group.assert_copies(&x_at(HEAD), &with_sectors(&offsets));
    }
}

#[test]
fn a_replica_keeps_its_edge_block_while_it_cannot_have_the_new_one() {
    let mut group = Group::with_x(2);
    group.osds[1].reads_fail = true;
    let tid = group.send(Op::write(512, sector(9)));
    group.osds[0].settle();
    group.deliver_one();
    group.cut_off = vec![0];
    group.wait(5);

    group.osds[1].reads_fail = false;
    group.wait(10);
    assert!(group.osds[1].stored_data(&x_at(HEAD)) == Some(with_sectors(&[512])));
    assert_eq!(group.reply(tid), None);
}

#[test]
fn the_end_of_an_interval_releases_the_messages_that_wait_for_an_edge_block() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    let write = |version, offset, data| {
        let (entry, changes) =
            (entry(3, version).bytes().clone(), vec![Change::Write { offset, data }]);
        Body::RepOp(RepOp { session: None, tail_replies: false, entry, changes, complete: 0 })
    };
    w.told(write(1, 0, blocks(100, 1)));
    w.kill_sector(100);
    w.told(write(2, 0, sector(9)));
    let is_answered = |sent: &[(OsdId, Body)]| matches!(sent, [.., (_, Body::Info { .. })]);
    assert!(!is_answered(&w.told(Body::Query)));

    w.end_interval();
    assert!(is_answered(&w.sent));
}

#[test]
fn an_ordered_read_sees_no_later_write() {
    for later in [Op::write(0, blocks(1, 8)), Op::delete()] {
        let mut group = Group::with_x(2);
        group.osds[0].rot(103);
        group.osds[0].flags = flag::RWORDERED;
        let (read, write) = (group.send(read_all()), group.send(later));
        assert!(group.await_reply(read) == Ok(blocks(100, 8)));
        assert!(group.await_reply(write).is_ok());
    }
}

#[test]
fn any_other_read_of_a_bad_block_runs_again_behind_later_writes() {
    let mut group = Group::with_x(2);
    group.osds[0].rot(103);
    let read = group.send(read_all());
    group.send(Op::write(0, sector(9)));
    assert!(group.await_reply(read) == Ok(with_sectors(&[0])));

    group.osds[0].rot(104);
    let reads = [group.send_at(SnapId(1), read_all()), group.send(read_all())];
    group.snapshot(1);
    group.send(Op::delete());
    assert!(
        reads.map(|tid| group.await_reply(tid)) == [Ok(with_sectors(&[0])), Err(errno::ENOENT)]
    );
}

#[test]
fn a_damaged_large_value_comes_from_a_replica_or_fails_its_reader_in_the_end() {
    let value = vec![1; 2 * seastore::VALUE_BYTES_MAX];
    for (previous, reads_fail) in [(vec![], false), (vec![1], false), (vec![], true)] {
        let mut group = Group::new(2);
        group.previous = previous;
        group.run(Op::set_xattr(b"a", &value)).unwrap();
        group.osds[0].rot(1);
        group.osds[0].reads_fail = reads_fail;
        let expected = if reads_fail { Err(errno::EIO) } else { Ok(value.clone().into()) };
        assert!(group.run(Op::get_xattr(b"a")) == expected);
        assert_eq!(group.ticks / 4, if reads_fail { 15 } else { 0 });
    }
}

#[test]
fn a_scrub_has_only_the_bad_blocks_of_each_copy_fetched() {
    const READ: u64 = shard_error::READ;
    for errors in [[READ, 0, 0], [0, READ, READ], [READ, READ, READ]] {
        let mut group = Group::with_x(3);
        group.run(Op::write(10 * MIB, blocks(1, 1))).unwrap();
        let expected = group.osds[0].stored_data(&x_at(HEAD)).unwrap();
        let before = group.stored_bytes();
        let bad = Vec::from_iter((0..3).filter(|osd| errors[*osd] != 0));
        bad.iter().for_each(|osd| group.osds[*osd].rot(100 + *osd as u8));

        group.repair(x_at(HEAD), &errors);
        group.exchange();
        assert!(!group.is_repairing());
        assert_eq!((group.moved, group.stored_bytes()), (bad.len() * BLOCK, before));
        group.assert_copies(&x_at(HEAD), &expected);
    }
}

#[test]
fn a_scrub_keeps_no_write_waiting_for_a_block_that_no_copy_can_read() {
    let mut group = Group::with_x(3);
    group.osds.iter_mut().for_each(|w| w.kill_sector(103));
    group.repair(x_at(HEAD), &[shard_error::READ; 3]);
    assert!(group.run(Op::write(0, blocks(1, 1))).is_ok());
    assert_eq!((group.is_repairing(), group.ticks), (false, 0));
}

#[test]
fn a_copy_without_a_clone_supplies_its_block_from_the_head() {
    let mut group = Group::with_x(2);
    group.osds[0].clone_x_to(SnapId(4));
    group.osds[0].rot(103);

    group.repair(x_at(SnapId(4)), &[shard_error::READ]);
    group.exchange();
    assert_eq!(group.osds[0].stored_data(&x_at(SnapId(4))), Some(blocks(100, 8)));
}

#[test]
fn a_copy_that_differs_is_replaced_and_keeps_its_holes() {
    for (wrong, errors) in [(0, [shard_error::DATA, 0, 0]), (2, [0, 0, shard_error::DATA])] {
        let mut group = Group::with_x(3);
        group.snapshot(1);
        group.run(Op::write(10 * MIB, blocks(1, 1))).unwrap();
        let expected = group.osds[0].stored_data(&x_at(HEAD)).unwrap();
        let other = TxnOp::Write { o: x_at(HEAD).into(), offset: 0, data: blocks(2, 1) };
        group.osds[wrong].shard.submit_raw(vec![other].into());

        group.repair(x_at(HEAD), &errors);
        let write = group.send(Op::write(0, blocks(100, 1)));
        assert!(group.await_reply(write).is_ok() && !group.is_repairing());
        assert!(group.moved <= 9 * BLOCK, "{}", group.moved);
        group.assert_copies(&x_at(HEAD), &expected);
        assert!(group.osds.iter().all(|w| !w.shard.shared.pgs[&PG].is_being_copied()));
    }
}

#[test]
fn an_unreadable_copy_that_differs_too_is_replaced() {
    for (wrong, errors) in [(0, [shard_error::READ, 0]), (1, [0, shard_error::READ])] {
        let mut group = Group::with_x(2);
        group.osds[wrong].make_another_version();
        group.osds[wrong].rot(1);
        group.repair(x_at(HEAD), &errors);
        group.wait(20);
        group.assert_copies(&x_at(HEAD), &blocks(100, 8));
    }
}

#[test]
fn a_stray_that_has_gone_delays_one_read_of_a_lost_block() {
    let mut group = Group::with_x(3);
    group.osds.iter_mut().for_each(|w| w.rot(103));
    let w = &mut group.osds[0];
    let map = Rc::make_mut(&mut w.view.map);
    map.set_max_osd(4);
    map.state[3] = osd_state::EXISTS | osd_state::UP;
    w.shard.shared.pgs.get_mut(&PG).unwrap().transfers_mut().note_holder(OsdId(3));
    group.cut_off = vec![3];

    assert_eq!(group.run(read_all()), Err(errno::EIO));
    let ticks = group.ticks;
    assert!((8..4 * 5).contains(&ticks), "{ticks}");
    assert_eq!((group.run(read_all()), group.ticks), (Err(errno::EIO), ticks));
}

#[test]
fn a_push_takes_what_its_device_cannot_read_from_a_replica() {
    let mut group = Group::with_x(3);
    group.osds[0].reads_fail = true;
    let mut target = sharing::member(&[x_at(HEAD)], 0);
    group.osds[0].sent = group.osds[0].start_push(OsdId(9), x_at(HEAD));

    while !group.osds[0].sent.is_empty() || group.deliver_one() {
        match group.osds[0].sent.pop_if(|(to, _)| *to == OsdId(9)) {
            None => drop(group.deliver_one()),
            Some((_, push)) => {
                let (_, ack) = target.told(push).remove(0);
                group.osds[0].sent = group.osds[0].told_by(OsdId(9), Epoch(3), ack);
            }
        }
    }
    assert!(target.stored_data(&x_at(HEAD)) == Some(blocks(100, 8)));
    assert!(!group.osds[0].shard.shared.pgs[&PG].may_have_lost_blocks());
}

#[test]
fn a_read_waits_for_the_verdict_on_one_lost_block_and_not_on_each() {
    let mut group = Group::new(1);
    for (byte, offset) in [(100, 0), (101, MIB), (102, 2 * MIB)] {
        assert!(group.run(Op::write(offset, blocks(byte, 1))).is_ok());
        group.osds[0].kill_sector(byte);
    }

    let read = group.send(Op::read(0, 0));
    group.wait(14);
    assert_eq!(group.reply(read), None);
    group.wait(3);
    assert_eq!(group.reply(read), Some(Err(errno::EIO)));
}
