//! Decides which stripes are folded, and when. `fold.rs` folds one, and `backlog.rs` has the budget.
//!
//! A fold rewrites the whole stripe, so a stripe is folded only when it is *ripe*: when that frees a
//! good part of it. This bounds the bytes that a small write costs.

use super::backlog::{Backlog, Entry, budget};
use super::fold::{Outcome, fold_stripe};
use super::primary::{Primary, info_of};
use super::task::join;
use crate::context::Context;
use crate::ops::layout::{BLOCK, Layout};
use crate::scheduler::Class;
use seastore::Miss;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use types::{HObject, Instant, SnapId};

/// A stripe is ripe when its overlay, or its dead bytes, reach this fraction of it: one eighth.
const RIPE_DIVISOR: u64 = 8;

/// The same while an object has clones, which may keep the old chunks.
const RIPE_DIVISOR_WITH_CLONES: u64 = 2;

/// A stripe with more live ranges is ripe in any case, to keep its layout short.
const RANGES_MAX: usize = 256;

/// An object that is written all the time counts as cold after this many times the usual delay.
const DELAYS_MAX: u32 = 30;

/// The pause after a fold that has failed, as a multiple of the usual delay.
const DELAYS_AFTER_FAILURE: u32 = 5;

/// The objects of one PG that are folded at a time at each [`Urgency`].
const IN_FLIGHT_MAX: usize = 4;

#[derive(Default)]
pub struct FoldPolicy {
    backlog: Backlog,
    is_running: bool,
    /// The tasks that fold what is owed, their objects, and the bytes that they have yet to retire.
    urgent_tasks: usize,
    urgent_objects: BTreeSet<HObject>,
    urgent_bytes: u64,
}

/// Also the rank with which a fold waits for a reservation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Urgency {
    /// The PG is over its budget, so the fold is part of the cost of clients' writes.
    Owed,
    /// The scheduler paces the fold.
    Background,
}

/// Whether writes that add to the backlog have to wait for folds.
pub fn is_behind(primary: &Primary) -> bool {
    primary.policy.borrow().backlog.owed_bytes() > primary.tuning.burst_bytes
}

pub fn waiting_bytes(primary: &Primary) -> u64 {
    primary.policy.borrow().backlog.bytes()
}

/// A write is about to be logged that adds `bytes` to the overlay of a stripe that may be ripe.
pub fn on_write(cx: &Context<'_>, primary: &Rc<Primary>, object: &HObject, bytes: u64) {
    enqueue(primary, object, (cx.now.mono + primary.tuning.fold_delay, Instant::ZERO), bytes);
    let data_bytes = primary.slot(cx).map_or(0, |slot| slot.usage.latest().allocated_bytes);
    let mut policy = primary.policy.borrow_mut();
    policy.backlog.charge(bytes, budget(data_bytes, primary.tuning.burst_bytes));
    if policy.backlog.owed_bytes() > policy.urgent_bytes && policy.urgent_tasks < IN_FLIGHT_MAX {
        policy.urgent_tasks += 1;
        primary.spawn(fold_owed(primary.clone()));
    }
}

/// A survey has found that `object` has `bytes` to fold.
pub fn on_found(primary: &Rc<Primary>, object: &HObject, now: Instant, bytes: u64) {
    let known = primary.policy.borrow().backlog.bytes_of(object);
    if bytes > known {
        enqueue(primary, object, (now, Instant::ZERO), bytes - known);
    }
}

pub fn on_removed(primary: &Primary, object: &HObject) {
    let backlog = &mut primary.policy.borrow_mut().backlog;
    let bytes = backlog.take(object).unwrap_or(0);
    backlog.retire(bytes);
}

fn enqueue(
    primary: &Rc<Primary>,
    object: &HObject,
    (cold_at, paused_until): (Instant, Instant),
    bytes: u64,
) {
    let latest = cold_at + primary.tuning.fold_delay * (DELAYS_MAX - 1);
    let mut policy = primary.policy.borrow_mut();
    policy.backlog.add(object, Entry { cold_at, latest, paused_until, bytes });
    if !std::mem::replace(&mut policy.is_running, true) {
        primary.spawn(fold_cold(primary.clone()));
    }
}

async fn fold_cold(primary: Rc<Primary>) {
    let delay = primary.tuning.fold_delay;
    while !primary.policy.borrow().backlog.is_empty() {
        primary.io.sleep(delay / 4).await;
        let cold = primary.policy.borrow().backlog.cold(primary.io.now());
        // A full OSD would refuse the other objects too, after their stripes were read and encoded.
        let is_full = Cell::new(false);
        let fold = async |object: &HObject| {
            let bytes = primary.policy.borrow_mut().backlog.take_if_cold(object, primary.io.now());
            if let Some(bytes) = bytes
                && fold_object(&primary, object, bytes, Urgency::Background).await == Outcome::Full
            {
                is_full.set(true);
            }
        };
        join(cold.iter().take_while(|_| !is_full.get()).map(fold), IN_FLIGHT_MAX).await;
        if is_full.get() {
            primary.io.sleep(delay * DELAYS_AFTER_FAILURE).await;
        }
        if primary.policy.borrow_mut().backlog.take_overflow() {
            super::survey::request(&primary);
        }
    }
    primary.policy.borrow_mut().is_running = false;
}

/// One such task runs as long as anything is owed, so no write waits for a fold that does not come.
async fn fold_owed(primary: Rc<Primary>) {
    let take = || {
        let policy = &mut *primary.policy.borrow_mut();
        if policy.backlog.owed_bytes() <= policy.urgent_bytes {
            return None;
        }
        let (object, bytes) =
            policy.backlog.take_fullest(primary.io.now(), &policy.urgent_objects)?;
        policy.urgent_objects.insert(object.clone());
        policy.urgent_bytes += bytes;
        Some((object, bytes))
    };
    while let Some((object, bytes)) = take() {
        fold_object(&primary, &object, bytes, Urgency::Owed).await;
        primary.policy.borrow_mut().urgent_objects.remove(&object);
    }
    let mut policy = primary.policy.borrow_mut();
    policy.urgent_tasks -= 1;
    if policy.urgent_tasks == 0 {
        policy.backlog.cancel_debt();
    }
}

/// Folds the ripe stripes of an object that was taken from the backlog with `bytes`.
async fn fold_object(
    primary: &Rc<Primary>,
    object: &HObject,
    mut bytes: u64,
    urgency: Urgency,
) -> Outcome {
    let retire = |bytes: u64| {
        let mut policy = primary.policy.borrow_mut();
        policy.backlog.retire(bytes);
        policy.urgent_bytes -= if urgency == Urgency::Owed { bytes } else { 0 };
    };
    let name = object.clone();
    let ripe = primary.wait_for(move |primary, cx| {
        let is_current = cx.store.is_current();
        is_current.then(|| ripe_stripes(cx, primary, &name, 0..u32::MAX)).transpose()
    });
    let ripe = ripe.await.unwrap_or_default();
    let mut outcome = Outcome::Ended;
    for (done, stripe) in ripe.iter().enumerate() {
        if urgency == Urgency::Background {
            primary.io.take_turn(Class::Backfill, primary.tuning.stripe_bytes.into()).await;
        }
        outcome = fold_stripe(primary, object, stripe.index, urgency as u32).await;
        if outcome != Outcome::Ended {
            let until = primary.io.now() + primary.tuning.fold_delay * DELAYS_AFTER_FAILURE;
            enqueue(primary, object, (until, until), bytes);
            break;
        }
        let share = bytes / (ripe.len() - done) as u64;
        retire(share);
        bytes -= share;
    }
    retire(bytes);
    outcome
}

pub struct Ripe {
    pub index: u32,
    /// How far it is past the point at which it became ripe; at least one block.
    pub excess_bytes: u64,
}

/// What a layout alone says about one stripe.
struct Fill {
    /// The part of the stripe that lies within its object.
    len: u64,
    /// It is ripe with this many bytes of overlay, or of dead bytes.
    ripe_bytes: u64,
    dead_bytes: u64,
    /// The blocks that are not live. Each is a hole or in the overlay.
    overlay_bytes_max: u64,
    is_fragmented: bool,
}

impl Fill {
    fn of(primary: &Primary, (layout, size): (&Layout, u64), index: u32, has_clones: bool) -> Self {
        let (span, stripe) = (layout.span(index), layout.stripe(index));
        let len = span.end.min(size).saturating_sub(span.start);
        let may_share = stripe.is_some() && has_clones;
        let divisor = if may_share { RIPE_DIVISOR_WITH_CLONES } else { RIPE_DIVISOR };
        let live_bytes = stripe.map_or(0, |stripe| stripe.live_block_bytes());
        let dead = stripe.map_or(0, |s| s.live_bytes_at_first.saturating_sub(s.live.bytes()));
        Self {
            len,
            ripe_bytes: primary.tuning.encoded_bytes_min().max(len / divisor),
            dead_bytes: dead.into(),
            overlay_bytes_max: len.next_multiple_of(BLOCK).saturating_sub(live_bytes),
            is_fragmented: stripe.is_some_and(|stripe| stripe.live.count() > RANGES_MAX),
        }
    }
}

/// Whether a stripe that overlaps `range` may be ripe, in an object of `size` bytes whose whole
/// overlay is `overlay_bytes`. This does not look into the store.
pub fn may_be_ripe(
    primary: &Primary,
    (layout, size): (&Layout, u64),
    range: Range<u64>,
    overlay_bytes: u64,
) -> bool {
    let stripe_bytes = u64::from(layout.stripe_bytes());
    let indices = range.start / stripe_bytes..range.end.min(size).div_ceil(stripe_bytes);
    primary.can_fold()
        && indices.map(|index| Fill::of(primary, (layout, size), index as u32, false)).any(|fill| {
            let bytes = fill.overlay_bytes_max.min(overlay_bytes).max(fill.dead_bytes);
            fill.is_fragmented || bytes >= fill.ripe_bytes
        })
}

/// The ripe stripes of `object` among those with these indices.
pub fn ripe_stripes(
    cx: &Context<'_>,
    primary: &Primary,
    object: &HObject,
    indices: Range<u32>,
) -> Result<Vec<Ripe>, Miss> {
    let mut ripe = Vec::new();
    let info = info_of(cx, object)?.filter(|_| primary.can_fold());
    let (Some(info), Some(layout)) = (info, primary.layout(cx, object)?) else { return Ok(ripe) };
    let count = info.size.div_ceil(layout.stripe_bytes().into()) as u32;
    let has_clones = info.has_clones || object.snap != SnapId::HEAD;
    for index in indices.start..indices.end.min(count) {
        let fill = Fill::of(primary, (&layout, info.size), index, has_clones);
        let mut bytes = fill.dead_bytes;
        // The block map may have to be read from the device, so it is the last resort.
        if bytes < fill.ripe_bytes && fill.overlay_bytes_max >= fill.ripe_bytes {
            bytes = cx.store.allocated_bytes(object, layout.span(index).start, fill.len)?;
        }
        if fill.is_fragmented || bytes >= fill.ripe_bytes {
            ripe.push(Ripe { index, excess_bytes: bytes.saturating_sub(fill.ripe_bytes) + BLOCK });
        }
    }
    Ok(ripe)
}
