use super::*;
use crate::meta::address::{spans, with_version};
use crate::tree::page::{Page, PageKind};
use counts::REFS_STUCK;
use proptest::prelude::*;
use std::collections::{BTreeMap, VecDeque};

type Model = BTreeMap<Slot, BlockRef>;

/// The encoding after a change. No bytes stand for an empty group.
fn changed(bytes: &[u8], change: impl FnOnce(&mut GroupMut)) -> Vec<u8> {
    let stored = if bytes.is_empty() { GroupRef::empty() } else { GroupRef::new(bytes).unwrap() };
    let mut group = stored.edit(Vec::new());
    change(&mut group);
    group.finish()
}

fn contents(bytes: &[u8]) -> Model {
    GroupRef::new(bytes).unwrap().iter().collect()
}

fn span(indexes: Range<u8>, version: u8) -> Span {
    Span { group: 0, indexes, version }
}

fn block(place: u32, refs: u16) -> BlockRef {
    BlockRef { place, crc: place.wrapping_mul(0x9e37_79b9), refs }
}

/// 64 blocks from place 1000 on.
fn at_home() -> Vec<u8> {
    let crcs: Vec<u32> = (1000..1064).map(|place| block(place, 1).crc).collect();
    changed(&[], |group| group.replace_all(&span(0..64, 0), 1000, &crcs))
}

fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.chars().filter_map(|c| Some(c.to_digit(16)? as u8)).collect();
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

#[derive(Debug, Clone)]
enum Op {
    /// Puts the blocks in line with this base.
    Put {
        span: Span,
        base: u32,
        refs: u16,
    },
    Step(Vec<Span>, Step),
}

fn op() -> impl Strategy<Value = Op> {
    let span = || {
        let indexes = prop_oneof![
            Just(0..64),
            (0..64u8).prop_map(|index| index..index + 1),
            (0..64u8, 1..40u8).prop_map(|(first, count)| first..64.min(first + count)),
        ];
        (indexes, prop::sample::select(&[0, 0, 1, 127][..])).prop_map(|(i, v)| span(i, v))
    };
    let base = prop_oneof![Just(100), Just(u32::MAX - 9), any::<u32>()];
    let refs = prop::sample::select(&[0, 1, 1, 2, 3, REFS_STUCK - 1][..]);
    let step = prop::sample::select(&[Step::Add, Step::Remove][..]);
    prop_oneof![
        (span(), base, refs).prop_map(|(span, base, refs)| Op::Put { span, base, refs }),
        (prop::collection::vec(span(), 1..4), step).prop_map(|(spans, step)| Op::Step(spans, step)),
    ]
}

fn apply(group: &mut GroupMut, model: &mut Model, op: Op) {
    match op {
        Op::Put { span, base, refs } => span.slots().for_each(|slot| {
            let block = block(base.wrapping_add(slot.index.into()), refs);
            group.put(slot, block);
            model.insert(slot, block);
        }),
        Op::Step(spans, step) => {
            for slot in spans.iter().flat_map(Span::slots) {
                if let Some(block) = model.get_mut(&slot).filter(|block| block.refs != REFS_STUCK) {
                    let change = if step == Step::Add { 1 } else { -1 };
                    block.refs = block.refs.saturating_add_signed(change);
                }
            }
            group.step_refs(&spans, step, |slot, place| {
                assert_eq!(model.remove(&slot), Some(block(place, 0)));
            });
            assert!(model.values().all(|block| block.refs > 0), "a freed block was not shown");
        }
    }
    model.retain(|_, block| block.refs > 0);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..Default::default() })]

    #[test]
    fn a_group_is_a_map(ops in prop::collection::vec(op(), 0..30)) {
        let (mut bytes, mut model) = (Vec::new(), Model::new());
        for op in ops {
            bytes = changed(&bytes, |group| apply(group, &mut model, op));
            prop_assert!(!is_old(&bytes));
            prop_assert_eq!(&contents(&bytes), &model);
            let group = GroupRef::new(&bytes).unwrap();
            for slot in [0, 1, 127].into_iter().flat_map(|version| span(0..64, version).slots()) {
                prop_assert_eq!(group.get(slot), model.get(&slot).copied());
            }
            let is_in_line = |(slot, block): (&Slot, &BlockRef)| {
                (block.place == 100 + u32::from(slot.index) && group.is_first(*slot)).then_some(1 << slot.index)
            };
            let in_line: u64 = model.iter().filter_map(is_in_line).sum();
            prop_assert_eq!(group.stored.in_line(100), in_line);
            prop_assert_eq!(group.version_count(), model.keys().filter(|s| s.version > 0).count());
            prop_assert_eq!(group.is_empty(), model.is_empty());
        }
    }

    /// Whatever is accepted can be changed, and is accepted afterwards.
    #[test]
    fn changed_bytes_are_refused_or_a_group(
        ops in prop::collection::vec(op(), 1..5),
        is_old: bool,
        flips in prop::collection::vec((any::<usize>(), 0..8u8), 1..3),
        last in op(),
    ) {
        let build = |group: &mut GroupMut| ops.into_iter().for_each(|op| match op {
            Op::Put { .. } => apply(group, &mut Model::new(), op),
            Op::Step(spans, step) => group.step_refs(&spans, step, |_, _| {}),
        });
        let mut bytes = if is_old { hex(OLD_VERSIONS) } else { changed(&[], build) };
        for (at, bit) in flips {
            let at = at % bytes.len();
            bytes[at] ^= 1 << bit;
        }
        if GroupRef::new(&bytes).is_ok() {
            prop_assert_eq!(contents(&changed(&bytes, |_| {})), contents(&bytes));
            contents(&changed(&bytes, |group| match last {
                Op::Put { .. } => apply(group, &mut Model::new(), last),
                Op::Step(spans, step) => group.step_refs(&spans, step, |_, _| {}),
            }));
        }
    }
}

/// Blocks 1 to 3, of which 2 has three references.
const OLD_PLAIN: &str = "0e00000000000000 0400000000000000
    65000000 a1000000  66000000 a2000000  00090000 a3000000  0300";
/// The same with homes, version 1 of block 3, and versions 2 and 5 of block 9.
const OLD_VERSIONS: &str = "0e00000000000000 0400000000000000
    65000000 a1000000  66000000 a2000000  00090000 a3000000  0300
    64000000 0e00000000000000  00000000 0000000000000000  00000000 0000000000000000
    03 01 0100 67000000 b3000000  09 02 0200 00080000 b9000000  09 05 0100 01080000 c9000000";
/// That group in the new encoding.
const NEW_VERSIONS: &str = "0100 0000  0e02000000000000 a1000000 a2000000 a3000000 b9000000
    64000000 0e00000000000000  64000000  0802000000000000 00090000 00080000
    0002000000000000 02  0402000000000000 010200 010100  00
    c3 01 0000 67000000 b3000000  c9 05 0000 01080000 c9000000  3d";

#[test]
fn both_encodings_are_read_as_they_are_described() {
    let entry =
        |index, version, place, crc, refs| (Slot { index, version }, BlockRef { place, crc, refs });
    let mut model = Model::from([
        entry(1, 0, 101, 0xa1, 1),
        entry(2, 0, 102, 0xa2, 3),
        entry(3, 0, 0x900, 0xa3, 1),
    ]);
    assert_eq!(contents(&hex(OLD_PLAIN)), model);
    model.extend([
        entry(3, 1, 103, 0xb3, 1),
        entry(9, 2, 0x800, 0xb9, 2),
        entry(9, 5, 0x801, 0xc9, 1),
    ]);
    for bytes in [OLD_VERSIONS, NEW_VERSIONS].map(hex) {
        let group = GroupRef::new(&bytes).unwrap();
        assert_eq!(contents(&bytes), model);
        assert!(model.iter().all(|(slot, block)| group.get(*slot) == Some(*block)));
        assert!(model.iter().all(|(slot, block)| group.is_at(slot.index, block.place)));
        assert_eq!((group.homes().home(3), group.homes().home(9)), (Some(103), None));
        assert_eq!((group.version_count(), group.versions_of(4..10) >> 1), (3, 0b10010));
        assert!(group.has_block(9) && !group.has_block(8));
        assert_eq!(contents(&changed(&bytes, |_| {})), model);
        assert_eq!(GroupRef::new(&changed(&bytes, |_| {})).unwrap().homes(), group.homes());
    }
    assert_eq!(changed(&hex(NEW_VERSIONS), |_| {}), hex(NEW_VERSIONS));
}

#[test]
fn impossible_groups_are_refused() {
    let refused = |good: &str, at: usize, byte: u8| {
        let mut bad = hex(good);
        bad[at] = byte;
        assert!(GroupRef::new(&bad).is_err(), "{byte} at {at}");
    };
    // Shared but absent, and shared by one.
    [(8, 1), (40, 1)].into_iter().for_each(|(at, byte)| refused(OLD_PLAIN, at, byte));
    // Of versions: 0, no references, the index 64, the same slot twice, and 128.
    for (at, byte) in [(79, 0), (80, 0), (102, 64 + 9), (103, 2), (103, 128)] {
        refused(OLD_VERSIONS, at, byte);
    }
    // No usual references; a place, a version and a count of an absent block; the versions 0 and
    // 128; a third counter; padding.
    let columns = [(0, 0), (44, 1), (61, 4), (69, 1), (68, 0), (68, 128), (77, 4), (83, 1)];
    for (at, byte) in columns {
        refused(NEW_VERSIONS, at, byte);
    }
    // Of further versions: one without a first, the same as the first, and four extents.
    [(84, 0xc4), (97, 2), (108, 0x9d)].into_iter().for_each(|(at, b)| refused(NEW_VERSIONS, at, b));
    let one = "0100 0000  0100000000000000 a0000000";
    assert!(GroupRef::new(&hex(&format!("{one} 0100000000000000 05000000 03"))).is_ok());
    // No line at index 0, three places for one block, and a count of no references.
    for rest in [
        "0200000000000000 05000000 03",
        "0700000000000000 05000000 06000000 07000000 03",
        "05000000 0100000000000000 000000 00 11",
    ] {
        assert!(GroupRef::new(&hex(&format!("{one} {rest}"))).is_err(), "{rest}");
    }
}

#[test]
fn a_block_takes_a_place_only_while_it_is_out_of_line() {
    let put = |bytes: &[u8], index, place| {
        changed(bytes, |group| group.put(Slot::plain(index), block(place, 1)))
    };
    assert_eq!(at_home().len(), 265);
    let away = put(&put(&at_home(), 5, 7000), 40, 9000);
    assert_eq!(away.len(), 265 + 8 + 2 * 4);
    assert_eq!(put(&put(&away, 5, 1005), 40, 1040), at_home());
    let scattered = (0..64).fold(at_home(), |bytes, i| put(&bytes, i, 7000 + 9 * u32::from(i)));
    assert_eq!(scattered.len(), 529);
    // They are gathered elsewhere, and in no order.
    let gathered = (0..64).map(|i| i * 27 % 64).fold(scattered, |b, i| put(&b, i as u8, 500 + i));
    assert_eq!(gathered.len(), 265);
}

#[test]
fn an_extent_ends_with_its_last_occupant_and_its_places_are_vacated_then() {
    let keep = |group: &mut GroupMut| group.leave(0, 1000, |_| 0);
    let one_left = changed(&changed(&at_home(), keep), |group| {
        let homes = group.homes();
        (1..64).for_each(|i| group.put(Slot::plain(i), block(5000 + 9 * u32::from(i), 1)));
        group.vacate(&homes, &[(1, 1001), (2, 1002)], |place| panic!("{place} is a home"));
    });
    for refs in [0, 1] {
        let mut vacated = Vec::new();
        let after = changed(&one_left, |group| {
            let homes = group.homes();
            group.put(Slot::plain(0), block(77, refs));
            group.vacate(&homes, &[(0, 1000)], |place| vacated.push(place));
        });
        assert_eq!(GroupRef::new(&after).unwrap().homes(), Homes::default());
        assert!(vacated.into_iter().eq(1000..1064));
    }
}

#[test]
fn the_largest_group_fits_in_one_block() {
    let bytes = changed(&at_home(), |group| {
        for (index, base) in [(0, 1000), (30, 2000), (60, 3000)] {
            (index..index + 4).for_each(|i| group.put(Slot::plain(i), block(base + i as u32, 1)));
            group.keep_home(index, base + u32::from(index), |place| u32::from(place % 1000 > 3));
        }
    });
    let bytes = changed(&bytes, |group| {
        for index in 0..64 {
            let is_occupant = [0, 30, 60].contains(&index);
            let place = group.get(Slot::plain(index)).unwrap().place;
            let place = if is_occupant { place } else { 9000 + 7 * u32::from(index) };
            group.put(Slot::plain(index), block(place, 2 + u16::from(index)));
        }
        for n in 0..272u32 {
            group.put(Slot { index: (n % 64) as u8, version: 1 + (n / 64) as u8 }, block(n, 1));
        }
    });
    let mut page = Page::new(PageKind::Lba, 0);
    page.insert(0, &[0; 8], &bytes);
    assert!(bytes.len() > 4020 && page.encoded_len() == 4096, "{}", bytes.len());
}

#[test]
fn a_clone_and_its_trim_change_only_a_counter() {
    let step = |bytes: &[u8], step| {
        changed(bytes, |group| group.step_refs(&[span(0..64, 0)], step, |_, _| panic!()))
    };
    let cloned = step(&at_home(), Step::Add);
    assert_eq!((cloned[0], &cloned[1..]), (2, &at_home()[1..]));
    assert_eq!(step(&cloned, Step::Remove), at_home());
}

/// The head and the clones of an object of one group, as the version of each block.
struct Family {
    bytes: Vec<u8>,
    head: [u8; 64],
    clones: VecDeque<[u8; 64]>,
}

impl Family {
    /// Returns the number of blocks that remain and whose stored counts have changed, and of those
    /// that were included.
    fn step(&mut self, map: [u8; 64], step: Step) -> (usize, usize) {
        let spans =
            (0..64).zip(map).flat_map(|(base, version)| spans(with_version(base, version), 1));
        let spans: Vec<Span> = spans.collect();
        let after = changed(&self.bytes, |group| group.step_refs(&spans, step, |_, _| {}));
        let before = std::mem::replace(&mut self.bytes, after);
        let (before, after) =
            (GroupRef::new(&before).unwrap(), GroupRef::new(&self.bytes).unwrap());
        let has_changed = |now: &Entry| before.entry(now.slot).unwrap().count != now.count;
        (after.entries().filter(has_changed).count(), spans.len())
    }

    fn write(&mut self, index: u8, place: u32) {
        let old = self.head[usize::from(index)];
        self.bytes = changed(&self.bytes, |group| {
            let version = (group.versions_of(index..index + 1) | 1).trailing_ones() as u8;
            group.put(Slot { index, version }, block(place, 1));
            group.step_refs(&[span(index..index + 1, old)], Step::Remove, |_, _| {});
            self.head[usize::from(index)] = version;
        });
    }
}

/// Prints the counts of docs/design/0003-seastore.md#references.
#[test]
fn among_versions_of_many_ages_a_clone_or_trim_changes_few_counts() {
    for kept in [2, 24] {
        let mut family = Family { bytes: at_home(), head: [0; 64], clones: VecDeque::new() };
        let (mut clones, mut trims, mut others, mut random) = (0, 0, 0, 1u32);
        for period in 0..300 {
            (clones, trims, others) =
                if period == 200 { (0, 0, 0) } else { (clones, trims, others) };
            let (changes, included) = family.step(family.head, Step::Add);
            clones += changes;
            others += GroupRef::new(&family.bytes).unwrap().iter().count() - included;
            family.clones.push_back(family.head);
            if family.clones.len() > kept {
                let oldest = family.clones.pop_front().unwrap();
                trims += family.step(oldest, Step::Remove).0;
            }
            for _ in 0..2 {
                random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                family.write((random >> 26) as u8, random);
            }
        }
        println!("{kept} kept: 100 clones change {clones} counts, 100 trims {trims}");
        println!("one counter would change {others} for the clones; {} bytes", family.bytes.len());
        assert!(clones <= 50 && trims <= 220);
    }
}
