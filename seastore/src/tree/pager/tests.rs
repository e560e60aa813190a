#![allow(clippy::disallowed_types)] // Macros of proptest use Arc.
use super::*;
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
struct Device {
    blocks: BTreeMap<u32, Bytes>,
    next: u32,
}

impl Device {
    /// Returns the place that the page has left.
    fn write(&mut self, pager: &mut Pager, rewrite: &Rewrite) -> Option<Place> {
        let (bytes, first) = (rewrite.page.encode(rewrite.id), self.next);
        self.next += 20;
        let addr = [first, first + 10 * u32::from(rewrite.copies - 1)];
        let place = Place::of(addr, &bytes, rewrite.page.kind());
        self.blocks.insert(first, bytes);
        pager.placed(rewrite.id, place)
    }

    fn load(&self, pager: &mut Pager, id: PageId) {
        if !pager.is_resident(id) {
            pager.install(id, &self.blocks[&pager.place_of(id).unwrap().addr[0]]).unwrap();
        }
    }

    /// `between` runs after the freeze.
    fn checkpoint(&mut self, pager: &mut Pager, between: impl FnOnce(&mut Pager)) {
        fold_all(pager, 0);
        let rewrites: Vec<_> = pager.rewrites().collect();
        pager.freeze();
        between(pager);
        rewrites.iter().for_each(|rewrite| _ = self.write(pager, rewrite));
        pager.thawed();
    }
}

fn fold_all(pager: &mut Pager, bytes_max: usize) {
    while pager.unfolded_count() > 0 {
        pager.fold_next(bytes_max);
    }
}

fn write_value(page: &mut Page, value: &[u8]) {
    page.remove(0..page.len());
    page.insert(0, b"k", value);
}

/// A pager without a cache, and a page of it that is on the device.
fn stored_page() -> (Pager, Device, PageId) {
    let (mut pager, mut device) = (Pager::new(0), Device::default());
    let id = pager.allocate(Page::new(PageKind::Lba, 0));
    write_value(pager.get_mut(id), b"v");
    device.checkpoint(&mut pager, |pager| {
        pager.evict();
        assert!(pager.is_resident(id), "frozen pages stay");
    });
    (pager, device, id)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn a_page_has_its_contents_whether_it_was_folded_rewritten_or_evicted(
        ops in proptest::collection::vec((0..14u8, any::<u16>(), 1..6000usize), 1..150),
    ) {
        let (mut pager, mut device) = (Pager::new(10_000), Device::default());
        let (mut now, mut at_freeze) = (BTreeMap::<PageId, Vec<u8>>::new(), Vec::new());
        let (mut frozen, mut gone) = (None::<Vec<Rewrite>>, Vec::new());
        let mut used_ids = BTreeSet::new();
        for (op, pick, len) in ops {
            let id = now.keys().nth(pick as usize % now.len().max(1)).copied();
            id.inspect(|id| device.load(&mut pager, *id));
            match (op, id) {
                (0..=1, _) => {
                    let (mut page, value) = (Page::new(PageKind::Omap, 0), vec![pick as u8; len]);
                    write_value(&mut page, &value);
                    let id = pager.allocate(page);
                    prop_assert!(used_ids.insert(id), "id is used too early");
                    now.insert(id, value);
                }
                (2..=5, Some(id)) => {
                    let value = now.get_mut(&id).unwrap();
                    value.resize(if op == 2 { len } else { value.len() }, 0);
                    let at = len % value.len();
                    value[at] = pick as u8;
                    write_value(pager.get_mut(id), value);
                }
                (6, Some(id)) => {
                    pager.free(id);
                    now.remove(&id);
                }
                (7, Some(id)) => pager.rewrite(id),
                (8, _) if frozen.is_none() => {
                    fold_all(&mut pager, 500);
                    frozen = Some(pager.rewrites().collect());
                    gone.extend(pager.freeze());
                    at_freeze = now.keys().copied().collect();
                }
                (9, _) => if let Some(rewrite) = frozen.as_mut().and_then(Vec::pop) {
                    gone.extend(device.write(&mut pager, &rewrite));
                },
                (8 | 10, _) => if let Some(rewrites) = frozen.take() {
                    gone.extend(rewrites.iter().filter_map(|page| device.write(&mut pager, page)));
                    pager.thawed();
                    for place in gone.drain(..) {
                        prop_assert!(device.blocks.remove(&place.addr[0]).is_some());
                    }
                    used_ids = now.keys().chain(&at_freeze).copied().collect();
                },
                (11, _) if frozen.is_none() => fold_all(&mut pager, 500),
                _ => _ = pager.evict(),
            }
            pager.check().map_err(TestCaseError::fail)?;
        }

        pager.set_budget(0);
        pager.evict();
        for (id, value) in &now {
            device.load(&mut pager, *id);
            prop_assert_eq!(pager.get(*id).unwrap().value(0), &value[..]);
        }
    }
}

#[test]
fn a_folded_page_is_evicted_without_being_written_unless_its_delta_is_too_long() {
    let (mut pager, device, id) = stored_page();
    for (value, bytes_max, is_folded) in [(b"w", 3, true), (b"x", 2, false)] {
        write_value(pager.get_mut(id), value);
        fold_all(&mut pager, bytes_max);
        pager.evict();
        assert_eq!((pager.is_resident(id), pager.is_rewritten(id)), (!is_folded, !is_folded));
        assert_eq!(pager.totals().delta_bytes, if is_folded { 3 } else { 0 });
        device.load(&mut pager, id);
        assert_eq!(pager.get(id).unwrap().value(0), value);
    }
}

#[test]
fn a_page_with_one_copy_gets_another_only_on_request() {
    let (mut pager, mut device, id) = stored_page();
    let place = pager.place_of(id).unwrap();
    pager.table.set(id, Some(Place { addr: [place.addr[0]; 2], ..place }));
    for (rewrite, blocks) in
        [(Pager::rewrite as fn(&mut Pager, PageId), 1), (Pager::rewrite_twice, 2)]
    {
        rewrite(&mut pager, id);
        assert_eq!(pager.projected_blocks(), blocks);
        // It changes again meanwhile, when the table still has its old place.
        device.checkpoint(&mut pager, |pager| pager.rewrite(id));
        device.checkpoint(&mut pager, |_| ());
        assert_eq!((pager.placed_blocks(), pager.totals().single_blocks), (blocks, 2 - blocks));
    }
}

#[test]
fn pages_to_read_again_are_counted() {
    let (mut pager, mut device, id) = stored_page();
    assert_eq!(pager.changed(), 0, "a replay makes it from nothing");
    write_value(pager.get_mut(id), b"a");
    write_value(pager.get_mut(id), b"b");
    assert_eq!(pager.changed(), 1);
    device.checkpoint(&mut pager, |pager| {
        write_value(pager.get_mut(id), b"c");
        assert_eq!(pager.changed(), 2, "the checkpoint may never become durable");
    });
    assert_eq!(pager.changed(), 1);
    device.checkpoint(&mut pager, |_| ());
    assert_eq!(pager.changed(), 0);
}

#[test]
fn a_path_to_a_freed_leaf_does_not_hold_for_the_leaf_that_reuses_its_id() {
    let (mut pager, kind) = (Pager::new(1 << 20), PageKind::Lba);
    let (freed, kept) = (pager.allocate(Page::new(kind, 0)), pager.allocate(Page::new(kind, 0)));
    let verified = pager.generation();
    assert!(pager.has_path_of(kind, freed, verified));

    // An ID is reused only after the next checkpoint.
    pager.free(freed);
    Device::default().checkpoint(&mut pager, |_| ());
    assert_eq!(pager.allocate(Page::new(kind, 0)), freed);

    assert!(!pager.has_path_of(kind, freed, verified), "the new leaf has other bounds");
    assert!(pager.has_path_of(kind, kept, verified));
}

#[test]
fn a_held_page_stays_until_its_last_release() {
    let (mut pager, device, id) = stored_page();
    // It is in the cache when it is first held, and arrives while it is held the second time.
    for _ in 0..2 {
        pager.hold(&[id, id]);
        device.load(&mut pager, id);
        for _ in 0..2 {
            pager.evict();
            assert!(pager.is_resident(id) && pager.check().is_ok());
            pager.release(&[id]);
        }
        pager.evict();
        assert!(!pager.is_resident(id) && pager.bytes() == 0);
    }
}

#[test]
fn damage_is_named() {
    let (mut pager, device, id) = stored_page();
    pager.evict();
    let good = device.blocks[&0].clone();
    for at in (0..good.len()).step_by(61) {
        let mut bad = good.to_vec();
        bad[at] ^= 4;
        let error = pager.install(id, &bad).unwrap_err();
        assert!(matches!(error, PageError::Checksum { kind: PageKind::Lba, .. }), "{error}");
    }

    pager.table.set_delta(id, Delta::decode(&[9, 2, 0]).unwrap());
    assert!(matches!(pager.install(id, &good), Err(PageError::Delta { .. })));
    pager.table.set_delta(id, Delta::default());
    pager.install(id, &good).unwrap();
    pager.install(id, b"a second copy is verified too").unwrap_err();
    pager.free(id);
    pager.install(id, b"gone").unwrap();
}
