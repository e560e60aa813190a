//! Folding: turns the overlay of an object into chunks, in the background, one stripe at a time.
//!
//! A fold reads the stripe as a client would, stores it under a new tag, and then logs one entry that
//! names the tag and frees the overlay. Clients keep writing meanwhile. What they change stays in the
//! overlay, and is not live in the new stripe.
//!
//! A fold rewrites the whole stripe, so it is done only when it frees a good part of one. That bounds
//! both the overlay's space and the bytes that a small write costs.

use super::garbage;
use super::primary::{Pin, Primary, encoded};
use super::read::{Failure, Read};
use super::task::join;
use super::write::is_too_long;
use crate::backend::replicated;
use crate::context::Context;
use crate::ops::info::INFO_XATTR;
use crate::ops::layout::{BLOCK, Layout, Ranges, Stripe, relative, replaced_by};
use crate::ops::{Change, ObjectInfo};
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use crate::scheduler::Class;
use bytes::Bytes;
use messenger::messages::peer::chunks::{Purpose, Tag};
use seastore::{Miss, Piece, ReadData};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::{Decode, EVersion, HObject, Instant, ReqId, SnapId};

/// A stripe is folded when its overlay and its dead bytes reach this fraction of it: one eighth.
const DEBT_DIVISOR: u64 = 8;

/// The same while an object has clones, which may keep the old chunks.
const DEBT_DIVISOR_WITH_CLONES: u64 = 2;

/// A stripe with more live ranges is folded in any case, to keep its layout short.
const RANGES_MAX: usize = 256;

/// An object that is written all the time is looked at after this many times the usual delay.
const DELAYS_MAX: u32 = 5;

/// The pause after a fold that has failed, as a multiple of the usual delay.
const DELAYS_AFTER_FAILURE: u32 = 5;

/// The objects of one PG that are remembered as written. A survey finds the others.
const WRITTEN_MAX: usize = 16384;

/// The objects of one PG that are folded at a time.
const IN_FLIGHT_MAX: usize = 4;

#[derive(Default)]
pub struct Folds {
    /// Objects that may have stripes to fold.
    written: BTreeMap<HObject, Due>,
    /// The sum of their `Due::bytes`, and of those of the objects that are being looked at.
    pub waiting_bytes: u64,
    has_overflowed: bool,
    is_running: bool,
    /// The object of each fold in progress, and what has happened to it since it was read.
    watched: BTreeMap<HObject, Watch>,
}

#[derive(Clone, Copy)]
struct Due {
    /// Each write moves this on, up to `latest`.
    at: Instant,
    latest: Instant,
    /// What has been written to its overlay, or the spans of the stripes that a survey has found due.
    bytes: u64,
}

struct Watch {
    span: Range<u64>,
    /// The object's version after the last write that was noted.
    version: EVersion,
    changed: Ranges,
    /// The object was removed or replaced.
    is_void: bool,
}

/// Notes a write that is being logged.
pub fn on_write(cx: &Context<'_>, primary: &Rc<Primary>, write: &NewWrite) {
    if write.kind == EntryKind::Failed {
        return;
    }
    let mut folds = primary.folds.borrow_mut();
    if let Some(watch) = folds.watched.get_mut(&write.object) {
        watch.is_void |= std::mem::replace(&mut watch.version, write.version) != write.prior;
        for change in &write.changes {
            watch.is_void |= matches!(change, Change::Remove | Change::CopyOf { .. });
            if let Some(range) = replaced_by(change) {
                watch.changed.insert(relative(&range, &watch.span));
            }
        }
    }
    if write.kind == EntryKind::Delete {
        folds.waiting_bytes -= folds.written.remove(&write.object).map_or(0, |due| due.bytes);
    } else if write.changes.iter().any(|change| replaced_by(change).is_some()) {
        drop(folds);
        let written = |change: &Change| match change {
            Change::Write { data, .. } => data.len() as u64,
            _ => 0,
        };
        let at = cx.now.mono + primary.tuning.fold_delay;
        enqueue(primary, &write.object, at, write.changes.iter().map(written).sum());
    }
}

/// Has `object` looked at when it has not been written until `at`.
pub fn enqueue(primary: &Rc<Primary>, object: &HObject, at: Instant, bytes: u64) {
    let mut folds = primary.folds.borrow_mut();
    if let Some(due) = folds.written.get_mut(object) {
        (due.at, due.bytes) = (at.min(due.latest), due.bytes + bytes);
        folds.waiting_bytes += bytes;
    } else if folds.written.len() < WRITTEN_MAX {
        let latest = at + primary.tuning.fold_delay * (DELAYS_MAX - 1);
        folds.written.insert(object.clone(), Due { at, latest, bytes });
        folds.waiting_bytes += bytes;
    } else {
        folds.has_overflowed = true;
    }
    if !std::mem::replace(&mut folds.is_running, true) {
        primary.spawn(run(primary.clone()));
    }
}

async fn run(primary: Rc<Primary>) {
    while !primary.folds.borrow().written.is_empty() {
        primary.io.sleep(primary.tuning.fold_delay / 4).await;
        let now = primary.io.now();
        let is_due = |_: &HObject, due: &mut Due| due.at <= now;
        let due: Vec<_> = primary.folds.borrow_mut().written.extract_if(.., is_due).collect();
        let fold = async |(object, due): &(HObject, Due)| {
            if fold_object(&primary, object).await == Outcome::Retry {
                let pause = primary.tuning.fold_delay * DELAYS_AFTER_FAILURE;
                enqueue(&primary, object, primary.io.now() + pause, due.bytes);
            }
            primary.folds.borrow_mut().waiting_bytes -= due.bytes;
        };
        join(due.iter().map(fold), IN_FLIGHT_MAX).await;
    }
    primary.folds.borrow_mut().is_running = false;
    if std::mem::take(&mut primary.folds.borrow_mut().has_overflowed) {
        super::survey::request(&primary);
    }
}

async fn fold_object(primary: &Rc<Primary>, object: &HObject) -> Outcome {
    let name = object.clone();
    let due = primary.wait_for(move |primary, cx| {
        let is_current = cx.store.is_current();
        is_current.then(|| due_stripes(cx, primary, &name)).transpose()
    });
    for index in due.await.unwrap_or_default() {
        let outcome = fold_stripe(primary, object, index).await;
        primary.folds.borrow_mut().watched.remove(object);
        if outcome == Outcome::Retry {
            return outcome;
        }
    }
    Outcome::Ended
}

fn info_of(cx: &Context<'_>, object: &HObject) -> Result<Option<ObjectInfo>, Miss> {
    Ok(cx.store.xattr(object, INFO_XATTR)?.and_then(|bytes| ObjectInfo::from_slice(bytes).ok()))
}

/// The indices of the stripes of `object` that are worth folding.
pub fn due_stripes(
    cx: &Context<'_>,
    primary: &Primary,
    object: &HObject,
) -> Result<Vec<u32>, Miss> {
    let least = primary.tuning.encoded_bytes_min();
    let (Some(info), Some(layout)) = (info_of(cx, object)?, primary.layout(cx, object)?) else {
        return Ok(Vec::new());
    };
    let mut due = Vec::new();
    for index in 0..info.size.div_ceil(layout.stripe_bytes().into()) as u32 {
        let (span, stripe) = (layout.span(index), layout.stripe(index));
        let len = span.end.min(info.size) - span.start;
        if stripe.is_some_and(|stripe| stripe.live.count() > RANGES_MAX) {
            due.push(index);
            continue;
        }
        // Chunks written now would lack the positions that are down, and may be less safe than the
        // overlay. The survey of the next interval comes back to the object.
        if primary.holes() > 0 {
            continue;
        }
        let overlay = cx.store.allocated_bytes(object, span.start, len)?;
        let dead = stripe.map_or(0, |s| s.live_bytes_at_first.saturating_sub(s.live.bytes()));
        let may_share = stripe.is_some() && (info.has_clones || object.snap != SnapId::HEAD);
        let divisor = if may_share { DEBT_DIVISOR_WITH_CLONES } else { DEBT_DIVISOR };
        if overlay.max(dead.into()) >= least.max(len / divisor) {
            due.push(index);
        }
    }
    Ok(due)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The stripe is folded, or there is no use in trying again.
    Ended,
    Retry,
}

/// A stripe that has been read and is stored under a new tag.
struct Folded {
    object: HObject,
    index: u32,
    old_tag: Option<Tag>,
    /// The parts that were not holes.
    written: Ranges,
    pin: Pin,
}

async fn fold_stripe(primary: &Rc<Primary>, object: &HObject, index: u32) -> Outcome {
    let bytes = u64::from(primary.tuning.stripe_bytes);
    primary.io.take_turn(Class::Backfill, bytes).await;
    let name = object.clone();
    let (read, old_tag) = match primary.wait_for(move |p, cx| begin(cx, p, &name, index)).await {
        Ok(Begun::Reading(read, old_tag)) => (read, old_tag),
        Ok(Begun::Busy) => return Outcome::Retry,
        Ok(Begun::Gone) | Err(_) => return Outcome::Ended,
    };
    let (data, written) = match read.finish(primary, false).await {
        Ok(data) => flatten(data),
        Err(Failure::Chunks(_)) => return Outcome::Retry,
        // The scrub repairs the overlay, and its survey comes back to the object.
        Err(Failure::Overlay(_)) => return Outcome::Ended,
    };
    if data.is_empty() {
        return Outcome::Ended;
    }
    let pin = primary.new_stripe(object, data.len() as u32);
    garbage::suspect(primary, [pin.stripe.id]);
    if !primary.store(pin.stripe, &data, Purpose::Fold).await {
        return Outcome::Retry;
    }
    let folded = Folded { object: object.clone(), index, old_tag, written, pin };
    let patience = primary.io.now() + Duration::from_secs(5);
    let committed = primary.wait_for(move |primary, cx| {
        if primary.is_settled(cx, folded.object.hash) && cx.store.accepting() {
            return folded.commit(cx, primary).map(Some);
        }
        Ok((cx.now.mono >= patience).then_some(Outcome::Retry))
    });
    committed.await.unwrap_or(Outcome::Ended)
}

enum Begun {
    /// With the tag that the stripe has now.
    Reading(Read, Option<Tag>),
    /// A request holds the object.
    Busy,
    Gone,
}

/// Starts to read a stripe, and to watch for the writes that the read does not see.
fn begin(
    cx: &mut Context<'_>,
    primary: &Primary,
    object: &HObject,
    index: u32,
) -> Result<Option<Begun>, Miss> {
    if !primary.is_settled(cx, object.hash) {
        return Ok(cx.store.is_current().then_some(Begun::Busy));
    }
    let (Some(info), Some(layout)) = (info_of(cx, object)?, primary.layout(cx, object)?) else {
        return Ok(Some(Begun::Gone));
    };
    let span = layout.span(index);
    let read = Read::start(
        cx,
        primary,
        (object, &layout),
        span.start..info.size.clamp(span.start, span.end),
    );
    let watch = Watch { span, version: info.version, changed: Ranges::default(), is_void: false };
    primary.folds.borrow_mut().watched.insert(object.clone(), watch);
    Ok(Some(Begun::Reading(read, layout.stripe(index).map(|stripe| stripe.tag))))
}

/// The bytes up to the last one that is not a hole, and the ranges that are not holes.
fn flatten(read: ReadData) -> (Bytes, Ranges) {
    let (mut data, mut written, mut at) =
        (Vec::with_capacity(read.len() as usize), Ranges::default(), 0);
    let block = BLOCK as usize;
    for piece in read.pieces {
        match piece {
            Piece::Zeros(len) => at += len as usize,
            Piece::Data(bytes) => {
                data.resize(at, 0);
                data.extend_from_slice(&bytes);
                // Whole blocks, so that a fold leaves few ranges however many there were.
                written
                    .insert((at / block * block) as u32..data.len().next_multiple_of(block) as u32);
                at = data.len();
            }
        }
    }
    written.remove(data.len() as u32..u32::MAX);
    (data.into(), written)
}

impl Folded {
    /// Logs the new stripe, unless its object has been replaced since it was read.
    fn commit(&self, cx: &mut Context<'_>, primary: &Rc<Primary>) -> Result<Outcome, Miss> {
        let Self { object, index, .. } = self;
        let (Some(info), Some(mut layout)) = (info_of(cx, object)?, primary.layout(cx, object)?)
        else {
            return Ok(Outcome::Ended);
        };
        let watch = primary.folds.borrow_mut().watched.remove(object);
        let watch = watch.filter(|watch| !watch.is_void && watch.version == info.version);
        let old = layout.stripe(*index).map(|stripe| encoded(object, stripe).id);
        // The write that has replaced the stripe has also queued the object again.
        let Some(watch) = watch.filter(|_| old.map(|id| id.tag) == self.old_tag) else {
            return Ok(Outcome::Ended);
        };
        let mut stripe =
            Stripe::new(*index, self.pin.stripe.id.tag, self.pin.stripe.len, self.written.clone());
        stripe.live.subtract(&watch.changed);
        let mut changes = free_overlay(&layout, &stripe, info.size);
        layout.set(stripe);
        changes.push(layout.to_change());
        let slot = primary.slot(cx).filter(|_| !changes.iter().any(is_too_long));
        let Some(version) = slot.map(|slot| slot.pg.next_version()) else {
            return Ok(Outcome::Retry);
        };
        // Clients see no new version. Recovery and scrub do, because the stored object has changed.
        let (prior, user_version) = (info.version, info.user_version);
        let value = ObjectInfo { version, prior_version: prior, ..info }.to_xattr();
        changes.push(Change::SetXattr { name: Bytes::from_static(INFO_XATTR), value });
        let write = NewWrite {
            kind: EntryKind::Modify,
            version,
            prior,
            user_version,
            result: 0,
            reqid: ReqId::default(),
            object: object.clone(),
            changes,
            data_crc: None,
            outcomes: Vec::new(),
            write_id: 0,
        };
        replicated::submit(cx, primary.pg, write);
        garbage::suspect(primary, old);
        Ok(Outcome::Ended)
    }
}

/// The changes that free the overlay under the live ranges of `stripe`, in an object of `size` bytes.
fn free_overlay(layout: &Layout, stripe: &Stripe, size: u64) -> Vec<Change> {
    let (start, mut changes) = (layout.span(stripe.index).start, Vec::new());
    for live in stripe.live.iter() {
        let (offset, end) = (start + u64::from(live.start), start + u64::from(live.end));
        match end == size {
            // Zeroing would keep the last block if the object ends within it.
            true => changes.extend([Change::Truncate { size: offset }, Change::Truncate { size }]),
            false => changes.push(Change::Zero { offset, len: end - offset }),
        }
    }
    changes
}
