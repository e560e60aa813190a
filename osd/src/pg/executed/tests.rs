use super::*;
use crate::pg::log::{EntryFields, EntryKind};
use std::collections::BTreeMap;
use types::{EVersion, EntityName, HObject};

/// The requests of a PG, and what it has stored of them.
#[derive(Default)]
struct Copy {
    executed: Executed,
    stored: BTreeMap<Bytes, Bytes>,
    bytes_written: usize,
    version: u64,
}

fn reqid(client: u64, tid: u64) -> ReqId {
    ReqId { name: EntityName::client(client), tid, inc: 0 }
}

/// The placement hash of its object is its transaction ID.
fn entry(reqid: ReqId, version: u64, result: i32, output: &[u8]) -> Entry {
    Entry::new(&EntryFields {
        kind: EntryKind::Modify,
        version: EVersion { epoch: 7, version },
        prior: EVersion::default(),
        user_version: version,
        result,
        reqid,
        object: &HObject { hash: reqid.tid as u32, ..HObject::min() },
        outcomes: Vec::from_iter((!output.is_empty()).then(|| (1, Bytes::copy_from_slice(output)))),
    })
}

fn find(executed: &Executed, client: u64, tid: u64) -> Earlier {
    executed.find(&reqid(client, tid), tid as u32)
}

fn has(executed: &Executed, client: u64, tid: u64) -> bool {
    matches!(find(executed, client, tid), Earlier::Executed(_))
}

impl Copy {
    fn run(&mut self, requests: impl Iterator<Item = ReqId>) {
        let entries =
            Vec::from_iter(requests.zip(self.version + 1..).map(|(r, v)| entry(r, v, 0, b"")));
        self.version += entries.len() as u64;
        entries.chunks(100).for_each(|entries| self.trim(entries));
    }

    fn trim(&mut self, entries: &[Entry]) {
        let mut meta = Vec::new();
        self.executed.add(entries.iter(), &mut meta);
        self.executed.expire(entries.iter(), &mut meta);
        for change in meta {
            match change {
                MetaChange::Set { key, value } => {
                    self.bytes_written += key.len() + value.len();
                    self.stored.insert(key, value);
                }
                MetaChange::RemoveRange { first, last } => {
                    self.stored.retain(|key, _| *key < first || *key >= last)
                }
                other => panic!("{other:?}"),
            }
        }
    }

    /// Replaces the state in memory with what is stored.
    fn restart(&mut self) {
        let loaded = Executed::load(&Vec::from_iter(self.stored.clone())).unwrap();
        assert_eq!(loaded.to_message(true), self.executed.to_message(true));
        assert_eq!((loaded.first, loaded.counted), (self.executed.first, self.executed.counted));
        self.executed = loaded;
    }
}

#[test]
fn the_window_holds_at_a_bounded_cost() {
    // A thousand clients, whose IDs have nothing in common.
    let request = |n: u64| reqid(n % 1000 * 77_777, n % 1000 * 123_456 + n);
    let mut copy = Copy::default();
    copy.run((0..30_000).map(request));
    for start in (30_000..80_000).step_by(100) {
        copy.run((start..start + 100).map(request));
        let oldest = request(start + 100 - 30_000);
        assert!(has(&copy.executed, oldest.name.num as u64, oldest.tid));
        let of_batch = |batch: &Batch| size_of::<Batch>() + batch.bytes().len() + 2 * batch.len();
        assert!(copy.executed.batches.iter().map(of_batch).sum::<usize>() < 700_000);
    }
    assert!(copy.bytes_written < 20 * 80_000, "{}", copy.bytes_written);
    copy.restart();
}

#[test]
fn beyond_the_window_a_request_is_known_or_known_to_be_forgotten() {
    let mut copy = Copy::default();
    copy.run((1..=2000).map(|tid| reqid(1, tid)));
    copy.run((1..=45_000).map(|tid| reqid(2, tid)));
    copy.restart();
    let sent = Executed::from_message(&copy.executed.to_message(true)).unwrap();
    assert!(has(&sent, 1, 2000) && has(&sent, 1, 1000), "the last of a silent client stay");
    for (client, tid) in [(1, 900), (2, 1), (2, 5000)] {
        assert!(matches!(find(&sent, client, tid), Earlier::Forgotten(_)));
    }
    for (client, tid) in [(1, 2001), (2, 45_001), (3, 1)] {
        assert_eq!(find(&sent, client, tid), Earlier::NotExecuted);
    }
}

#[test]
fn clients_that_come_and_go_take_bounded_memory() {
    let mut copy = Copy::default();
    copy.run((1..=50_000).map(|client| reqid(client, 1)));
    let records: usize = copy.executed.batches.iter().map(Batch::len).sum();
    assert!(records <= counted_max() + HORIZONS_MAX + 1);
    let oldest = 50_001 - copy.executed.counted as u64;
    assert!(has(&copy.executed, oldest, 1));
    let horizon = find(&copy.executed, oldest - HORIZONS_MAX as u64, 1);
    assert!(matches!(horizon, Earlier::Forgotten(_)));
}

fn second(sec: u32) -> UTime {
    UTime { sec, nsec: 0 }
}

/// In each of `seconds`, a thousand clients write once. Client N does so in second N / 1000.
fn after_visitors(seconds: std::ops::Range<u32>) -> Copy {
    let mut copy = Copy::default();
    for sec in seconds {
        copy.run((0..1000).map(|client| reqid(1000 * u64::from(sec) + client, 5)));
        copy.executed.note_time(second(sec));
    }
    copy
}

fn may_run(executed: &Executed, client: u64, tid: u64, mtime: u32) -> bool {
    match find(executed, client, tid) {
        Earlier::NotExecuted => true,
        Earlier::Executed(_) => false,
        Earlier::Forgotten(horizon) => horizon.excludes(second(mtime)),
    }
}

#[test]
fn no_request_runs_again_however_many_clients_have_followed_it() {
    let mut copy = after_visitors(1..61);
    copy.restart();
    let odd = copy.executed.split(1, |hash| (hash % 2 == 1).then_some(0)).remove(0);
    let pgs = vec![copy.executed, odd, after_visitors(101..161).executed];
    let mut merged = merge_all(pgs, 0);

    for _ in 0..2 {
        for client in (1000..61_000).chain(101_000..161_000).step_by(97) {
            assert!(!may_run(&merged.executed, client, 5, client as u32 / 1000), "{client}");
        }
        merged.executed.note_time(second(200));
        merged.run((1..10_000).map(|tid| reqid(1, tid)));
    }
}

#[test]
fn forgotten_clients_hold_up_no_request_that_is_younger_than_the_window() {
    let mut copy = after_visitors(1..61);
    copy.restart();

    assert!(!may_run(&copy.executed, 7, 5, 1));
    assert!(may_run(&copy.executed, 7, 5, 30));
    assert!(may_run(&copy.executed, 7, 6, 1), "no forgotten request has had this ID");
}

#[test]
fn requests_follow_their_objects_through_a_split_and_a_merge() {
    let mut copy = Copy::default();
    copy.run((1..=37_000).map(|tid| reqid(1, tid)));
    let mut even = copy.executed;
    let odd = even.split(1, |hash| (hash % 2 == 1).then_some(0)).remove(0);
    assert_eq!([&even, &odd].map(|pg| has(pg, 1, 20_000)), [true, false]);
    assert_eq!([&even, &odd].map(|pg| has(pg, 1, 20_001)), [false, true]);
    assert!([&even, &odd].iter().all(|pg| matches!(find(pg, 1, 1), Earlier::Forgotten(_))));
    let merged = Executed::merged([even, odd], 0);
    assert!(has(&merged, 1, 20_000) && has(&merged, 1, 20_001));
}

#[test]
fn a_record_has_the_whole_reply_or_an_error() {
    let mut copy = Copy::default();
    let entries = [
        entry(reqid(1, 1), 1, -17, b"output"),
        entry(reqid(1, 2), 2, 0, &[0; 300]),
        entry(reqid(1, 3), 3, 0, b""),
        entry(reqid(1, 3), 4, Mark::Undone as i32, b""),
    ];
    entries.chunks(1).for_each(|one| copy.trim(one));
    copy.restart();
    assert_eq!(copy.stored.len(), 1, "short batches are joined");
    assert_eq!(find(&copy.executed, 1, 1), Earlier::Executed(Record::of(&entries[0])));
    let too_long = find(&copy.executed, 1, 2);
    assert!(matches!(too_long, Earlier::Executed(Record { result: types::errno::EIO, .. })));
    assert_eq!(find(&copy.executed, 1, 3), Earlier::NotExecuted);
    let message = copy.executed.to_message(true);
    assert!((1..message.len()).all(|len| Executed::from_message(&message[..len]).is_err()));
}

#[test]
fn splits_and_merges_do_not_multiply_the_horizons() {
    let record = |client, tid| Record::of(&entry(reqid(client, tid), tid, 0, b""));
    let horizon = |client, tid| record(client, tid).horizon_with(&record(client, tid));
    let of = |records: &[Record]| Executed::of(batches_of(records).collect());
    let mut pg = of(&[horizon(1, 5), horizon(2, 5), record(1, 6), record(1, 7)]);
    for _ in 0..8 {
        let odd = pg.split(1, |hash| (hash % 2 == 1).then_some(0)).remove(0);
        pg = Executed::merged([pg, odd], 0);
    }
    let pg = Executed::merged([pg, of(&[horizon(2, 9)])], 0);
    assert_eq!(pg.batches.iter().map(Batch::len).sum::<usize>(), 4);
    assert!(has(&pg, 1, 6) && has(&pg, 1, 7));
    assert_eq!(find(&pg, 1, 5), Earlier::Forgotten(horizon(1, 5)));
    assert_eq!(find(&pg, 2, 9), Earlier::Forgotten(horizon(2, 9).horizon_with(&horizon(2, 5))));
}

/// Merges pairs of PGs until one is left, and restarts that.
fn merge_all(mut pgs: Vec<Executed>, logged: usize) -> Copy {
    while pgs.len() > 1 {
        let pair = [pgs.remove(0), pgs.remove(0)];
        pgs.push(Executed::merged(pair, logged));
    }
    let executed = Executed::from_message(&pgs[0].to_message(true)).unwrap();
    let stored = executed.store_all().filter_map(|change| match change {
        MetaChange::Set { key, value } => Some((key, value)),
        _ => None,
    });
    let mut copy = Copy { stored: stored.collect(), executed, ..Copy::default() };
    copy.restart();
    copy
}

/// A PG that has taken `count` requests of one client.
fn after_requests(client: u64, count: u64) -> Executed {
    let mut copy = Copy::default();
    copy.run((1..=count).map(|tid| reqid(client, tid)));
    copy.executed
}

#[test]
fn merges_and_splits_make_no_request_older() {
    // Any of these PGs may have been the last to take writes.
    let counts = [35_000, 7001, 29_000, 1, 33_333, 12_345, 36_000, 500];
    let pgs = (0..).zip(counts).map(|(client, count)| after_requests(client, count));
    let mut even = merge_all(pgs.collect(), 0).executed;
    let odd = even.split(1, |hash| (hash % 2 == 1).then_some(0)).remove(0);
    let mut copy = merge_all(vec![even, odd], 0);

    for later in (0..30_000).step_by(5000) {
        for (client, count) in (0..).zip(counts) {
            let oldest = (count + later).saturating_sub(30_000).max(1);
            assert!(has(&copy.executed, client, oldest), "{client} after {later} writes");
        }
        copy.run((later..later + 5000).map(|tid| reqid(9, tid)));
    }

    copy.run((30_000..40_000).map(|tid| reqid(9, tid)));
    let records: usize = copy.executed.batches.iter().map(Batch::len).sum();
    assert!(records <= 2 * counted_max(), "{records} records stay");
    copy.restart();
}

#[test]
fn the_entries_of_a_merged_log_make_no_request_older() {
    let mut copy = Copy { executed: after_requests(1, 29_000), ..Copy::default() };
    for round in 0..5 {
        copy = merge_all(vec![copy.executed, Executed::default()], 2000);
        copy.run((0..2000).map(|tid| reqid(2 + round, tid)));
    }
    assert!(has(&copy.executed, 1, 1));
}

#[test]
fn a_full_store_writes_no_more_records_after_merges_than_before() {
    let pgs = (0..4).map(|client| after_requests(client, 30_000));
    let mut executed = merge_all(pgs.collect(), 0).executed;
    assert!(!executed.shrink_for(1 << 30, 2) && has(&executed, 0, 1));

    assert!(executed.shrink_for(0, 2));
    assert!(executed.batches.iter().map(Batch::len).sum::<usize>() < 25_000);
    assert!(has(&executed, 0, 30_000));
    assert!(matches!(find(&executed, 0, 1), Earlier::Forgotten(_)));
}
