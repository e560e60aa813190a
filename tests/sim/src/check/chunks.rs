//! Compares the stripes that objects of erasure-coded pools name with the chunks on the disks.

use super::stores::{Copies, PgCopy};
use bytes::Bytes;
use kermes_erasure::{Code, Order, Verdict};
use messenger::messages::peer::chunks::StripeId;
use osd::backend::erasure::{Encoded, KEPT_MARK};
use osd::ops::layout::{LAYOUT_XATTR, Layout};
use osd::pg::info::CopyState;
use std::collections::{BTreeMap, BTreeSet};
use types::{Decode, Epoch, HObject, OsdId, PoolId};

/// The chunks of each stripe, by OSD and position, as they were read.
pub(super) type Chunks = BTreeMap<(PoolId, StripeId), BTreeMap<(OsdId, u8), Result<Bytes, String>>>;

fn stripes_of(copy: &PgCopy) -> Vec<(&HObject, Encoded)> {
    let mut stripes = Vec::new();
    for (name, object) in &copy.objects {
        let Some((_, stored)) = object.xattrs.iter().find(|(name, _)| name == LAYOUT_XATTR) else {
            continue;
        };
        for stripe in Layout::from_slice(stored).expect("an OSD has written it").stripes() {
            let id = StripeId { reversed_hash: name.hash_reversed(), tag: stripe.tag };
            stripes.push((name, Encoded { id, len: stripe.len }));
        }
    }
    stripes
}

/// In a clean cluster each stripe has exactly one chunk at each position, with valid parity, so it
/// survives the loss of any m of them. There are no other chunks but those that are marked as kept.
pub(super) fn check_clean(copies: &Copies, chunks: Chunks) -> Vec<String> {
    // The disks do not say which order of chunks the pool has, but all stripes must have the same.
    let findings = [Order::DataFirst, Order::ParityFirst]
        .map(|order| check_in_order(copies, chunks.clone(), order));
    findings.into_iter().min_by_key(Vec::len).unwrap_or_default()
}

fn check_in_order(copies: &Copies, mut chunks: Chunks, order: Order) -> Vec<String> {
    let (mut findings, mut seen) = (Vec::new(), BTreeSet::new());
    for (pg, members) in copies {
        let newest = members.values().max_by_key(|copy| copy.info.since).expect("a PG has a copy");
        let mapping = &newest.info.mapping;
        let parity_count = mapping.size as usize - 1;
        let data_count = mapping.positions.len().saturating_sub(parity_count);
        let Ok(code) = Code::new(data_count, parity_count) else { continue };
        let code = code.with_order(order);
        for (name, stripe) in stripes_of(newest) {
            if !seen.insert((pg.pool, stripe.id)) {
                continue;
            }
            let mut held = chunks.remove(&(pg.pool, stripe.id)).unwrap_or_default();
            let mut report =
                |text| findings.push(format!("pg {pg}: {name}: {}: {text}", stripe.id));
            let mut in_order = vec![Bytes::new(); code.chunk_count()];
            for (position, member) in (0..).zip(&mapping.positions) {
                match member.and_then(|member| held.remove(&(member.osd, position))) {
                    Some(Ok(data)) if data.len() == stripe.chunk_len(code, position) as usize => {
                        in_order[code.chunk_at(position.into())] = data
                    }
                    Some(Ok(data)) => {
                        report(format!("position {position} has {} bytes", data.len()))
                    }
                    Some(Err(error)) => report(format!("position {position}: {error}")),
                    None => report(format!("position {position} has no chunk")),
                }
            }
            let verdict = code.verify(&in_order.iter().map(|data| &data[..]).collect::<Vec<_>>());
            if verdict != Verdict::Valid {
                report(format!("the parity is not valid: {verdict:?}"));
            }
            if !held.is_empty() {
                report(format!("copies are left at {:?}", held.keys()));
            }
        }
    }
    chunks.retain(|_, held| held.keys().all(|(_, position)| *position != KEPT_MARK));
    let garbage = chunks.iter().map(|((_, id), held)| format!("{id} is left at {:?}", held.keys()));
    findings.into_iter().chain(garbage).collect()
}

/// When the last copy that covers an object has started. After a split or a merge, those copies
/// belong to different PGs.
fn last_start_of(copies: &Copies, name: &HObject) -> Option<Epoch> {
    let of_pool = copies.iter().filter(|(pg, _)| pg.pool == name.pool);
    let covering = of_pool.flat_map(|(pg, members)| {
        members.values().filter(|copy| (name.hash ^ pg.seed) & copy.hash_mask == 0)
    });
    covering.map(|copy| copy.info.last_started).max()
}

/// Any complete copy that has started last may become the authoritative one, so every stripe that
/// it names must have enough chunks on enough OSDs, wherever they are.
pub(super) fn check_redundancy(copies: &Copies, chunks: &Chunks, least: usize) -> Vec<String> {
    let mut findings = Vec::new();
    for (pg, members) in copies {
        let complete = members.iter().filter(|(_, copy)| copy.info.state == CopyState::Complete);
        for (osd, copy) in complete {
            let mut stripes = stripes_of(copy);
            stripes.retain(|(name, _)| last_start_of(copies, name) == Some(copy.info.last_started));
            for (name, stripe) in stripes {
                let held = chunks.get(&(pg.pool, stripe.id)).into_iter().flat_map(BTreeMap::keys);
                let (osds, positions): (BTreeSet<OsdId>, BTreeSet<u8>) = held.copied().unzip();
                if positions.len().min(osds.len()) < least {
                    let at = format!("pg {pg} on osd.{}: {name}: {}", osd.0, stripe.id);
                    findings.push(format!("{at} has only the chunks {positions:?} on {osds:?}"));
                }
            }
        }
    }
    findings
}
