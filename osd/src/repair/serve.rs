//! Answers another OSD's fetch with the parts that this copy can read now. It waits for no bad
//! sector.

use super::BLOCK;
use super::{PIECE_BYTES, READS_MAX, info_in, read_part};
use crate::context::faults::Outlook;
use crate::context::task::join;
use crate::context::{PgContext, PgTask};
use bytes::Bytes;
use messenger::messages::peer::{Body, Excerpt, Part, Wanted};
use seastore::{Miss, ReadError};
use types::{DecodeError, HObject, OsdId, SnapId};

pub fn on_fetch(cx: &mut PgContext<'_>, from: OsdId, object: HObject, wanted: Wanted) {
    let is_block = |part: &Part| matches!(part, Part::Block(offset) if offset % BLOCK == 0);
    let is_valid = match &wanted.parts[..] {
        [Part::Value { .. }] => true,
        parts => parts.len() as u64 <= PIECE_BYTES / BLOCK && parts.iter().all(is_block),
    };
    if !is_valid {
        let value = wanted.parts.len() as u64;
        return cx.undecodable(from, DecodeError::Invalid { what: "parts of a fetch", value });
    }

    cx.spawn(async move |task| {
        let mut excerpt = Excerpt { number: wanted.number, ..Excerpt::default() };
        if read(&task, &object, wanted.parts, &mut excerpt).await.is_err() {
            (excerpt.info, excerpt.may_pass) = (None, true);
        }
        task.send(from, Body::Excerpt { object, excerpt: Box::new(excerpt) }).await;
    });
}

/// The object's info, if this copy has all that belongs to it.
fn vouched_info(cx: &PgContext<'_>, object: &HObject) -> Result<Option<Bytes>, Miss> {
    let is_whole = !cx.pg.is_incomplete() && !cx.pg.local.is_dirty(object);
    (is_whole && cx.store.exists(object)?).then(|| info_in(cx, object)).transpose()
}

async fn read(
    task: &PgTask,
    object: &HObject,
    parts: Vec<Part>,
    excerpt: &mut Excerpt,
) -> Result<(), ReadError> {
    let own = object.clone();
    let (info, source, parts) = task
        .look_up(move |cx| {
            // A copy from before a clone has its blocks in the head. Their hashes prove them.
            let snap = if cx.store.exists(&own)? { own.snap } else { SnapId::HEAD };
            let source = HObject { snap, ..own.clone() };
            let mut stored = Vec::new();
            for part in &parts {
                // In an erasure-coded pool a hole may stand for data that have been encoded.
                let is_unknown = match part {
                    Part::Block(offset) if cx.pg.mapping().is_erasure_coded() => {
                        cx.store.allocated_bytes(&source, *offset, BLOCK)? == 0
                    }
                    _ => false,
                };
                stored.extend((!is_unknown).then(|| part.clone()));
            }
            Ok((vouched_info(cx, &own)?, source, stored))
        })
        .await?;

    let results = join(parts.iter().map(|part| read_part(task, &source, part)), READS_MAX).await;
    let mut is_damaged = false;
    for (part, result) in parts.into_iter().zip(results) {
        match result {
            Ok(data) => excerpt.parts.push((part, data)),
            Err(ReadError::NotFound) => {}
            Err(error) => {
                is_damaged |= Outlook::of(&error).is_some();
                excerpt.may_pass |= Outlook::of(&error) != Some(Outlook::Final);
            }
        }
    }

    let object = object.clone();
    let later = task.look_up(move |cx| {
        if is_damaged && cx.pg.mapping().contains(cx.me) {
            cx.hints.add_suspect(cx.store, &source);
        }
        vouched_info(cx, &object)
    });
    let is_unchanged = later.await? == info;
    excerpt.info = info.filter(|_| is_unchanged);
    excerpt.may_pass |= !is_unchanged;
    Ok(())
}
