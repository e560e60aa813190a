use super::*;

fn all_codes() -> impl Iterator<Item = Code> {
    DATA_COUNTS.flat_map(|k| PARITY_COUNTS.map(move |m| Code::new(k, m).unwrap()))
}

/// The bytes of a data chunk, as testdata/isal.py makes them too.
fn data_chunk(index: usize, len: usize) -> Vec<u8> {
    (0..len)
        .map(|i| (((index * 1000 + i) as u32).wrapping_mul(2_654_435_761) >> 13) as u8)
        .collect()
}

fn slices(chunks: &[Vec<u8>]) -> Vec<&[u8]> {
    chunks.iter().map(Vec::as_slice).collect()
}

/// Appends parity chunks of `len` bytes to `data`.
fn with_parity(code: Code, mut data: Vec<Vec<u8>>, len: usize) -> Vec<Vec<u8>> {
    let mut parity = vec![vec![0xee; len]; code.parity_count()];
    code.encode(&slices(&data), &mut parity.iter_mut().map(Vec::as_mut_slice).collect::<Vec<_>>());
    data.extend(parity);
    data
}

fn stripe(code: Code, len: usize) -> Vec<Vec<u8>> {
    with_parity(code, (0..code.data_count()).map(|i| data_chunk(i, len)).collect(), len)
}

#[test]
fn parity_is_that_of_libisal() {
    let mut lines = include_str!("../testdata/isal.txt").lines();
    for code in all_codes() {
        let (k, m) = (code.data_count(), code.parity_count());
        let parity = stripe(code, 300).split_off(k).concat();
        let fnv = parity.iter().fold(0xcbf2_9ce4_8422_2325u64, |hash, &byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
        assert_eq!(Some(format!("{k}+{m} {fnv:016x}").as_str()), lines.next());
    }
}

#[test]
fn any_m_lost_chunks_are_reconstructed() {
    for code in all_codes().filter(|code| code.data_count() <= 8 || code.data_count() == 16) {
        let chunks = stripe(code, 3);
        let losses = (0..1u32 << code.chunk_count())
            .filter(|lost| lost.count_ones() as usize == code.parity_count());
        for lost in losses {
            let is_lost = |index: &usize| lost >> index & 1 == 1;
            let left = (0..code.chunk_count()).rev().filter(|index| !is_lost(index));
            let sources: Vec<_> = left.map(|index| (index, chunks[index].as_slice())).collect();
            for target in (0..code.chunk_count()).filter(is_lost) {
                let mut out = [0xee; 3];
                code.reconstruct(&sources, target, &mut out).unwrap();
                assert_eq!(out, *chunks[target], "{code:?} {lost:b} {target}");
            }
        }
    }
}

#[test]
fn a_repeated_chunk_counts_once() {
    let code = Code::new(2, 2).unwrap();
    let chunks = stripe(code, 10);
    let sources = [3, 3, 1].map(|index| (index, chunks[index].as_slice()));
    let mut out = [0; 10];
    let too_few = TooFewChunks { found: 1, needed: 2 };
    assert_eq!(code.reconstruct(&sources[..2], 0, &mut out), Err(too_few));
    assert_eq!(code.decoder(&[3, 3], 0), Err(too_few));
    code.reconstruct(&sources, 0, &mut out).unwrap();
    assert_eq!(out, *chunks[0]);
}

#[test]
fn short_chunks_count_as_filled_with_zeros() {
    let code = Code::new(4, 2).unwrap();
    let data: Vec<_> = [300, 300, 131, 0].iter().zip(0..).map(|(&n, i)| data_chunk(i, n)).collect();
    let mut padded = data.clone();
    padded.iter_mut().for_each(|chunk| chunk.resize(300, 0));
    let chunks = with_parity(code, data, 300);
    assert_eq!(chunks[4..], with_parity(code, padded, 300)[4..]);
    assert_eq!(code.verify(&slices(&chunks)), Verdict::Valid);
    for (sources, target) in [([2, 3, 4, 5], 1), ([0, 3, 4, 5], 2)] {
        let sources = sources.map(|index| (index, chunks[index].as_slice()));
        let mut out = vec![0xee; chunks[target].len()];
        code.reconstruct(&sources, target, &mut out).unwrap();
        assert_eq!(out, chunks[target]);
    }
}

#[test]
fn a_delta_gives_the_parity_of_the_new_data() {
    for code in all_codes() {
        let mut chunks = stripe(code, 300);
        for changed in 0..code.data_count() {
            let new = data_chunk(changed + 50, 200);
            let mut delta = chunks[changed][..200].to_vec();
            xor_into(&mut delta, &new);
            chunks[changed][..200].copy_from_slice(&new);
            for (index, parity) in chunks.iter_mut().enumerate().skip(code.data_count()) {
                code.add_delta(changed, index, &delta, parity);
            }
        }
        assert_eq!(chunks, with_parity(code, chunks[..code.data_count()].to_vec(), 300));
    }
}

#[test]
fn verify_names_the_one_wrong_chunk() {
    for code in all_codes() {
        let chunks = stripe(code, 1500);
        assert_eq!(code.verify(&slices(&chunks)), Verdict::Valid);
        for wrong in 0..code.chunk_count() {
            let mut damaged = chunks.clone();
            damaged[wrong][1499 - wrong] ^= 0x40;
            let expected = match code.parity_count() {
                1 => Verdict::Inconsistent,
                _ => Verdict::Wrong(wrong),
            };
            assert_eq!(code.verify(&slices(&damaged)), expected, "{code:?}");
            damaged[(wrong + 1) % code.chunk_count()][7] ^= 1;
            assert_eq!(code.verify(&slices(&damaged)), Verdict::Inconsistent, "{code:?}");
        }
    }
}

#[test]
fn both_orders_of_chunks_are_fixed() {
    let code = Code::new(4, 2).unwrap();
    let chunks = |code: Code| [0, 1, 2, 3, 4, 5].map(|position| code.chunk_at(position));
    assert_eq!(chunks(code), [0, 1, 2, 3, 4, 5]);
    assert_eq!(chunks(code.with_order(Order::ParityFirst)), [0, 4, 5, 1, 2, 3]);
    for code in all_codes().flat_map(|code| [code, code.with_order(Order::ParityFirst)]) {
        assert!((0..code.chunk_count()).all(|p| code.position_of(code.chunk_at(p)) == p));
    }
}

#[test]
fn shapes_outside_the_limits_are_refused() {
    let refusal = |k, m| Code::new(k, m).unwrap_err().to_string();
    assert_eq!(refusal(1, 1), "k=1 must be >= 2");
    assert_eq!(refusal(17, 1), "k=17 must be <= 16");
    assert_eq!(refusal(2, 0), "m=0 must be >= 1");
    assert_eq!(refusal(2, 5), "m=5 must be <= 4");
}
