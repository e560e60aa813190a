//! Writes fetched parts over the bad ones. Holes stay holes, and a block that clones share stays
//! shared.

use super::BLOCK;
use super::fetch::Fetched;
use super::{info_in, key_of};
use crate::context::{PgContext, PgTask};
use crate::ops::clones::{CLONES_XATTR, Clones};
use crate::space::{Transfer, added_bytes};
use bytes::Bytes;
use messenger::messages::peer::Part;
use seastore::{Miss, ObjectName, Store, Transaction, TxnOp, ValueKind};
use std::collections::BTreeSet;
use types::bound::Bound;
use types::{Decode, HObject, SnapId};

/// The most older and the most newer clones that one transaction gives the new block. Those further
/// away get a block of their own when they are repaired.
const NEIGHBOURS_MAX: Bound = Bound { name: "osd.repaired_clones", value: 128, least: 1 };

/// Stores what has to be rewritten, unless the object's info is no longer `info`. Returns the
/// number of parts that are durable.
pub async fn store(task: &PgTask, object: &HObject, info: &Bytes, fetched: &Fetched) -> usize {
    let part_of = |part: &Part| (part.clone(), fetched.contents[part].clone());
    let parts = Vec::from_iter(fetched.sources.keys().map(part_of));
    if parts.is_empty() {
        return 0;
    }

    let (io, o, info, written) =
        (task.io.clone(), ObjectName::new(object.clone()), info.clone(), parts.clone());
    let submitted = task.look_up(move |cx| {
        if !cx.store.exists(&o)? || cx.pg.replaced().contains(&*o) || info_in(cx, &o)? != info {
            return Ok(None);
        }
        let txn = Transaction::from(changes(cx, &o, &written)?);
        let fits = cx.store.space().takes(Transfer::Urgent, added_bytes(&txn));
        Ok(fits.then(|| io.submit(cx, txn)))
    });
    let is_stored = match submitted.await {
        Ok(Some(submitted)) => submitted.succeeded().await,
        _ => false,
    };

    let (object, count) = (object.clone(), parts.len());
    let sources = BTreeSet::from_iter(fetched.sources.values().flatten().copied());
    task.with(move |cx| {
        parts.iter().for_each(|(part, _)| cx.store.faults.clear(&object, part));
        if !is_stored {
            cx.hints.add_suspect(cx.store, &object);
            return 0;
        }

        for (part, data) in parts {
            if let (Part::Block(_), Some(data)) = (&part, data) {
                cx.store.faults.note_rewritten(cx.now.mono, &object, part, &data);
            }
        }
        for osd in sources {
            let pg = cx.pg.id();
            cx.alarm(format!("pg {pg}: a part of {object} is replaced by the copy of osd.{osd}"));
        }
        count
    })
    .await
}

fn changes(
    cx: &PgContext<'_>,
    object: &ObjectName,
    parts: &[(Part, Option<Bytes>)],
) -> Result<Vec<TxnOp>, Miss> {
    let (mut ops, mut whole_blocks) = (Vec::new(), Vec::new());
    let size = cx.store.stat(object)?.map_or(0, |stat| stat.size);
    for (part, data) in parts.iter().cloned() {
        let o = object.clone();
        match (part, data) {
            (Part::Block(offset), Some(data)) => {
                // The block may have been encoded meanwhile, which leaves a hole.
                let is_stored = cx.store.allocated_bytes(object, offset, BLOCK)? > 0;
                if is_stored && data.len() as u64 == BLOCK.min(size - offset) {
                    whole_blocks.extend((data.len() as u64 == BLOCK).then_some(offset));
                    ops.push(TxnOp::Write { o, offset, data });
                }
            }
            (Part::Value { kind, name }, value) => {
                ops.extend(match (key_of(kind, &name).kind, value) {
                    (ValueKind::Xattr, Some(value)) => Some(TxnOp::SetXattr { o, name, value }),
                    (ValueKind::Xattr, None) => Some(TxnOp::RemoveXattr { o, name }),
                    (ValueKind::OmapHeader, Some(header)) => {
                        Some(TxnOp::OmapSetHeader { o, header })
                    }
                    (ValueKind::OmapValue, Some(value)) => {
                        Some(TxnOp::OmapSet { o, pairs: vec![(name, value)] })
                    }
                    (_, None) => None,
                })
            }
            (Part::Block(_), None) => {}
        }
    }

    if !whole_blocks.is_empty() {
        for other in neighbours(cx.store, object)? {
            let to = ObjectName::new(other);
            for offset in shared(cx.store, object, &to, &whole_blocks)? {
                let (o, to) = (object.clone(), to.clone());
                ops.push(TxnOp::CloneRange {
                    o,
                    to,
                    from_offset: offset,
                    to_offset: offset,
                    len: BLOCK,
                });
            }
        }
    }
    Ok(ops)
}

/// The head of `object`, and the clones that are nearest to it.
fn neighbours(store: &Store, object: &HObject) -> Result<Vec<HObject>, Miss> {
    let head = HObject { snap: SnapId::HEAD, ..object.clone() };
    let clones = store.xattr(&head, CLONES_XATTR)?.and_then(|bytes| Clones::from_slice(bytes).ok());
    let ids = clones.iter().flat_map(Clones::iter).map(|clone| SnapId(clone.id));
    let ids = BTreeSet::from_iter(ids.filter(|id| *id != object.snap));

    let is_near = |(count, _): &(usize, _)| !NEIGHBOURS_MAX.is_reached_by(*count);
    let older = ids.range(..object.snap).rev().enumerate().take_while(is_near);
    let newer = ids.range(object.snap..).enumerate().take_while(is_near);
    let clones = older.chain(newer).map(|(_, snap)| HObject { snap: *snap, ..object.clone() });
    Ok(clones.chain((head != *object).then_some(head.clone())).collect())
}

/// Those of the blocks at `offsets` that are the same stored blocks in both objects.
fn shared(
    store: &Store,
    one: &HObject,
    other: &HObject,
    offsets: &[u64],
) -> Result<Vec<u64>, Miss> {
    let size = store.stat(other)?.map_or(0, |stat| stat.size);
    let mut shared =
        Vec::from_iter(offsets.iter().copied().filter(|offset| offset + BLOCK <= size));
    store.apart(one, Some(other), &mut |apart| {
        shared.retain(|offset| !(apart.offset..apart.offset + apart.len).contains(offset))
    })?;
    Ok(shared)
}
