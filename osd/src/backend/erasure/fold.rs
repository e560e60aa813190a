//! Folding: turns the overlay of an object into chunks, in the background, one stripe at a time.
//!
//! A fold reads the stripe as a client would, stores it under a new tag, and then logs one entry that
//! names the tag and frees the overlay. Clients keep writing meanwhile. What they change stays in the
//! overlay, and is not live in the new stripe.

use super::garbage;
use super::pressure::Pressure;
use super::primary::{Pin, Primary, encoded, info_of};
use super::read::{Failure, Read};
use super::ripeness::ripe_stripes;
use super::write::is_too_long;
use crate::backend::Backend;
use crate::backend::replicated::Replicated;
use crate::context::Context;
use crate::ops::info::INFO_XATTR;
use crate::ops::layout::{BLOCK, Layout, Ranges, Stripe, relative, replaced_by};
use crate::ops::usage::{Usage, UsageChange};
use crate::ops::{Change, ObjectInfo};
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use crate::scheduler::Class;
use bytes::Bytes;
use messenger::messages::peer::chunks::{Purpose, Reply, StripeId, Tag};
use seastore::{Miss, Piece, ReadData};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::{EVersion, Epoch, HObject, SnapId};

/// How long a fold waits for its object before it begins. It keeps its reservation meanwhile.
const BEGIN_PATIENCE: Duration = Duration::from_millis(200);

/// How long a fold waits for its object to log the new stripe.
const COMMIT_PATIENCE: Duration = Duration::from_secs(5);

/// The object of each fold in progress, and what has happened to it since it was read.
#[derive(Default)]
pub struct Watches(BTreeMap<HObject, Watch>);

struct Watch {
    span: Range<u64>,
    /// The object's version after the last write that was noted.
    version: EVersion,
    changed: Ranges,
    /// The object was removed or replaced.
    is_void: bool,
}

/// Notes a write that is being logged.
pub fn on_write(primary: &Primary, write: &NewWrite) {
    let mut watches = primary.watches.borrow_mut();
    let watch = watches.0.get_mut(&write.object).filter(|_| write.kind != EntryKind::Failed);
    let Some(watch) = watch else { return };
    watch.is_void |= std::mem::replace(&mut watch.version, write.version) != write.prior;
    for change in &write.changes {
        watch.is_void |= matches!(change, Change::Remove | Change::CopyOf { .. });
        if let Some(range) = replaced_by(change) {
            watch.changed.insert(relative(&range, &watch.span));
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The stripe is folded, or there is no use in trying again.
    Ended,
    Retry,
    /// An OSD has no space for its chunk.
    Full,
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

/// Why a stripe is folded.
#[derive(Debug, Clone, Copy)]
pub enum Reason {
    /// It is ripe under this pressure.
    Ripe(Pressure),
    /// The chunks with this tag cannot be completed, but its live bytes can be read.
    Incomplete(Tag),
}

/// Gives `object` a new stripe in place of one that cannot be completed. Returns whether it has ceased to name that.
pub async fn replace(primary: &Rc<Primary>, object: &HObject, stripe: StripeId) -> bool {
    let index = async || {
        let object = object.clone();
        let look = move |primary: &Rc<Primary>, cx: &mut Context<'_>| {
            cx.store.is_current().then(|| primary.stripe_of(cx, &object, stripe)).transpose()
        };
        primary.wait_for(look).await.map(|found| found.map(|stripe| stripe.index))
    };

    primary.io.take_turn(Class::Recovery, primary.tuning.stripe_bytes.into()).await;
    if let Ok(Some(index)) = index().await {
        fold_stripe(primary, (object, index), Reason::Incomplete(stripe.tag), 0).await;
    }
    index().await == Ok(None)
}

/// Folds one stripe if the `reason` still holds. `rank` is its place in the queue for a reservation.
pub async fn fold_stripe(
    primary: &Rc<Primary>,
    (object, index): (&HObject, u32),
    reason: Reason,
    rank: u32,
) -> Outcome {
    let reservation = primary.fold_reservations.take(&primary.io, rank).await;
    let (name, patience) = (object.clone(), primary.io.now() + BEGIN_PATIENCE);
    let begun = primary.wait_for(move |primary, cx| {
        let is_free = !primary.watches.borrow().0.contains_key(&name);
        if is_free && primary.is_settled(cx, name.hash) {
            return begin(cx, primary, (&name, index), reason).map(Some);
        }
        Ok((cx.now.mono >= patience).then_some(Begun::Busy))
    });
    let (read, old_tag) = match begun.await {
        Ok(Begun::Reading(read, old_tag)) => (*read, old_tag),
        Ok(Begun::Busy) => return Outcome::Retry,
        Ok(Begun::Needless) | Err(_) => return Outcome::Ended,
    };
    let stored = store(primary, object, read).await;
    drop(reservation);
    let outcome = match stored {
        Ok((pin, written)) => {
            Folded { object: object.clone(), index, old_tag, written, pin }.commit(primary).await
        }
        Err(outcome) => outcome,
    };
    primary.watches.borrow_mut().0.remove(object);
    outcome
}

enum Begun {
    /// With the tag that the stripe has now.
    Reading(Box<Read>, Option<Tag>),
    /// A request or another fold has the object.
    Busy,
    Needless,
}

/// Starts to read a stripe, and to watch for the writes that the read does not see.
fn begin(
    cx: &mut Context<'_>,
    primary: &Primary,
    (object, index): (&HObject, u32),
    reason: Reason,
) -> Result<Begun, Miss> {
    let (Some(info), Some(layout)) = (info_of(cx, object)?, primary.layout(cx, object)?) else {
        return Ok(Begun::Needless);
    };
    let is_needed = match reason {
        Reason::Ripe(pressure) => {
            !ripe_stripes(cx, primary, (object, index..index + 1), pressure)?.is_empty()
        }
        Reason::Incomplete(tag) => {
            layout.stripe(index).is_some_and(|stripe| stripe.tag == tag)
                && primary.may_fold(Epoch(info.version.epoch), primary.pressure.get())
        }
    };
    if !is_needed {
        return Ok(Begun::Needless);
    }

    let span = layout.span(index);
    let read = Read::start(
        cx,
        primary,
        (object, &layout),
        span.start..info.size.clamp(span.start, span.end),
    );
    let watch = Watch { span, version: info.version, changed: Ranges::default(), is_void: false };
    primary.watches.borrow_mut().0.insert(object.clone(), watch);
    Ok(Begun::Reading(Box::new(read), layout.stripe(index).map(|stripe| stripe.tag)))
}

/// Stores what `read` returns as a new stripe. Returns that, and its parts that are not holes.
async fn store(
    primary: &Rc<Primary>,
    object: &HObject,
    read: Read,
) -> Result<(Pin, Ranges), Outcome> {
    let (data, written) = match read.finish(primary, false).await {
        Ok(data) => flatten(data),
        Err(Failure::Chunks(_)) => return Err(Outcome::Retry),
        // The scrub repairs the overlay, and its survey comes back to the object.
        Err(Failure::Overlay(_)) => return Err(Outcome::Ended),
    };
    if data.is_empty() {
        return Err(Outcome::Ended);
    }
    let pin = primary.new_stripe(object, data.len() as u32);
    garbage::suspect(primary, [pin.stripe.id]);
    match primary.store(pin.stripe, &data, Purpose::Fold).await {
        Reply::Done => Ok((pin, written)),
        Reply::Full => Err(Outcome::Full),
        _ => Err(Outcome::Retry),
    }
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
    async fn commit(self, primary: &Rc<Primary>) -> Outcome {
        let patience = primary.io.now() + COMMIT_PATIENCE;
        let committed = primary.wait_for(move |primary, cx| {
            if primary.is_settled(cx, self.object.hash) && cx.store.accepting() {
                return self.log(cx, primary).map(Some);
            }
            Ok((cx.now.mono >= patience).then_some(Outcome::Retry))
        });
        committed.await.unwrap_or(Outcome::Ended)
    }

    /// Logs the new stripe, unless its object has been replaced since it was read.
    fn log(&self, cx: &mut Context<'_>, primary: &Rc<Primary>) -> Result<Outcome, Miss> {
        primary.pins.assert_durable(self.pin.stripe.id);

        let Self { object, index, .. } = self;
        let (Some(info), Some(mut layout)) = (info_of(cx, object)?, primary.layout(cx, object)?)
        else {
            return Ok(Outcome::Ended);
        };
        let watches = primary.watches.borrow();
        let watch =
            watches.0.get(object).filter(|watch| !watch.is_void && watch.version == info.version);
        let old = layout.stripe(*index).map(|stripe| encoded(object, stripe).id);
        // The write that has replaced the stripe has also queued the object again.
        let Some(watch) = watch.filter(|_| old.map(|id| id.tag) == self.old_tag) else {
            return Ok(Outcome::Ended);
        };
        let mut stripe =
            Stripe::new(*index, self.pin.stripe.id.tag, self.pin.stripe.len, self.written.clone());
        stripe.live.subtract(&watch.changed);
        let mut changes = free_overlay(&layout, &stripe, info.size);
        let before = Usage::default().with_layout(&layout);
        layout.set(stripe);
        let after = Usage::default().with_layout(&layout);
        changes.push(layout.to_change());
        let Some(cx) = &mut primary.resolve(cx).filter(|_| !changes.iter().any(is_too_long)) else {
            return Ok(Outcome::Retry);
        };
        let version = cx.pg.next_version();
        // Clients see no new version. Recovery and scrub do, because the stored object has changed.
        let (prior, user_version) = (info.version, info.user_version);
        let value = ObjectInfo { version, prior_version: prior, ..info }.to_xattr();
        changes.push(Change::SetXattr { name: Bytes::from_static(INFO_XATTR), value });
        let write =
            NewWrite::internal(EntryKind::Modify, object.clone(), (prior, version), changes);
        if object.snap == SnapId::HEAD {
            cx.count_write(object, UsageChange { before, after });
        }
        Replicated.submit(cx, NewWrite { user_version, ..write });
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
