use super::*;
use types::Xorshift;

fn map_of(runs: &[(u32, u32, u64)]) -> BlockMap {
    let mut map = BlockMap::default();
    runs.iter().for_each(|&(block, blocks, laddr)| map.set(Run { block, blocks, laddr }));
    map
}

#[test]
fn runs_and_patches_are_one_map() {
    let (mut rng, mut map, mut model) = (Xorshift::new(7), BlockMap::default(), [None; 400]);
    for _ in 0..3000 {
        let most = [2, 10, 150][rng.below(3) as usize];
        let (block, blocks) = (rng.below(250) as u32, 1 + rng.below(most) as u32);
        let base = [block.into(), 1024 + u64::from(block), rng.below(20)][rng.below(3) as usize];
        let laddr = (rng.below(5) > 0).then(|| with_version(base, rng.below(3) as u8));
        match laddr {
            Some(laddr) => map.set(Run { block, blocks, laddr }),
            None => map.remove(block..block + blocks),
        }
        (0..blocks).for_each(|i| model[(block + i) as usize] = laddr.map(|l| l + u64::from(i)));
        let mut found = [None; 400];
        for run in map.view().overlaps(0, u32::MAX) {
            (run.block..run.end()).zip(run.laddr..).for_each(|(b, l)| found[b as usize] = Some(l));
        }
        assert_eq!((found, map.view().check()), (model, Ok(())));
    }
}

#[test]
fn a_scattered_map_shrinks_to_its_patches_when_all_is_rewritten() {
    let mut map = map_of(&Vec::from_iter((0..CHUNK).map(|b| (b, 1, 7 * u64::from(b) + 1))));
    for block in (0..CHUNK).map(|n| n * 37 % CHUNK) {
        assert!(map.view().is_stray(block));
        map.set(Run { block, blocks: 1, laddr: with_version(8192 + u64::from(block), 1) });
        assert!(!map.view().is_stray(block));
    }
    assert_eq!(map.view().encoded_bytes(), 16 * PATCH_BYTES);
}

#[test]
fn a_window_that_another_object_may_claim_is_not_used() {
    let windows = |runs: &[_]| map_of(runs).view().windows(5);
    assert_eq!(windows(&[(0, 512, 2048), (512, 512, 9000)]), []);
    assert_eq!(windows(&[(0, 512, 2048), (600, 1, 2648)]), [2048]);
    assert_eq!(windows(&[(0, 1024, 2049), (3, 1, with_version(4096, 1))]), []);
    let patched = [(3, 1, with_version(4099, 1)), (99, 1, with_version(99, 2))];
    assert_eq!(windows(&patched), [0, 4096]);
}

#[test]
fn impossible_patches_are_refused() {
    let patch = |block: u32, base, version| {
        let mut patch = Patch::empty(block, base);
        patch[PATCH_HEAD_BYTES + 1] = version;
        patch
    };
    let is_valid = |patches: &[_]| BlockMapRef { runs: &[], patches }.check().is_ok();
    assert!(is_valid(&[patch(0, u64::MAX, 1), patch(64, LADDR_END - 2, VERSION_MAX)]));
    for bad in [
        &[patch(0, 0, 0)][..],
        &[patch(1, 0, 1)],
        &[patch(large::END_BLOCK, 0, 1)],
        &[patch(0, 0, VERSION_MAX + 1)],
        &[patch(0, LADDR_END - 1, 1)],
        &[patch(0, 0, 1), patch(0, 64, 1)],
        &[patch(64, 0, 1), patch(0, 0, 1)],
    ] {
        assert!(!is_valid(bad), "{bad:?}");
    }
}
