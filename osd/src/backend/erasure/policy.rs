//! Decides when objects are folded. `ripeness.rs` chooses their stripes, `fold.rs` folds one, and
//! `backlog.rs` has the budget.

use super::backlog::{Backlog, Entry};
use super::fold::{Outcome, Reason, fold_stripe};
use super::pressure::Pressure;
use super::primary::Primary;
use super::ripeness::ripe_stripes;
use super::survey;
use crate::context::task::join;
use crate::context::{Context, PgContext, PgSlot};
use crate::scheduler::Class;
use seastore::Miss;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use types::bound::Bound;
use types::{HObject, Instant};

/// An object that is written all the time counts as cold after this many times the usual delay.
const DELAYS_MAX: u32 = 30;

/// The pause after a fold that has failed, as a multiple of the usual delay.
const DELAYS_AFTER_FAILURE: u32 = 5;

/// The objects of one PG that are folded at a time at each [`Urgency`].
const IN_FLIGHT_MAX: usize = 4;

/// The objects that a task takes from the backlog in one turn. Those that turn out not to be ripe wait for nothing.
const STEP_OBJECTS: Bound = Bound { name: "osd.erasure_fold_objects", value: 64, least: 1 };

#[derive(Default)]
pub struct FoldPolicy {
    backlog: Backlog,
    /// The reversed hashes of the objects that have been taken from it and are being folded.
    folding: Vec<u32>,
    is_running: bool,
    /// The tasks that fold what is owed, their objects, and the bytes that they have yet to retire.
    urgent_tasks: usize,
    urgent_objects: BTreeSet<HObject>,
    urgent_bytes: u64,
}

impl FoldPolicy {
    /// The number of objects that may have ripe stripes. It is the maximum if they are not all known.
    pub fn unfinished_count(&self) -> usize {
        let count = self.backlog.objects().len() + self.folding.len();
        if self.backlog.has_overflowed() { usize::MAX } else { count }
    }

    pub fn unfinished_hashes(&self) -> impl Iterator<Item = u32> {
        self.backlog.objects().map(HObject::hash_reversed).chain(self.folding.iter().copied())
    }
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
    let burst_bytes = primary.pressure.get().burst_bytes(primary.tuning.burst_bytes);
    primary.policy.borrow().backlog.owed_bytes() > burst_bytes
}

pub fn waiting_bytes(primary: &Primary) -> u64 {
    primary.policy.borrow().backlog.bytes()
}

/// A write is about to be logged that adds `bytes` to the overlay of a stripe that may be ripe.
pub fn on_write(cx: &PgContext<'_>, primary: &Rc<Primary>, object: &HObject, bytes: u64) {
    let (cold_at, pressure) = (cx.now.mono + primary.tuning.fold_delay, primary.pressure.get());
    enqueue(primary, object, (cold_at, Instant::ZERO), bytes, pressure);
    let data_bytes = cx.pg.inventory.latest().allocated_bytes;
    let mut policy = primary.policy.borrow_mut();
    policy.backlog.charge(bytes, pressure.budget(data_bytes, primary.tuning.burst_bytes));
    if policy.backlog.owed_bytes() > policy.urgent_bytes && policy.urgent_tasks < IN_FLIGHT_MAX {
        policy.urgent_tasks += 1;
        primary.spawn(fold_owed(primary.clone()));
    }
}

/// A survey has reached `object`, which is queued if it has ripe stripes.
pub fn on_surveyed(cx: &Context<'_>, primary: &Rc<Primary>, object: &HObject) -> Result<(), Miss> {
    let pressure = primary.pressure.get();
    let ripe = match ripe_stripes(cx, primary, (object, 0..u32::MAX), pressure) {
        // An object that cannot be folded must not keep the survey from rebuilding chunks.
        Err(miss) if miss.undecodable().is_some() => return Ok(()),
        ripe => ripe?,
    };
    if !ripe.is_empty() {
        let bytes: u64 = ripe.iter().map(|stripe| stripe.excess_bytes).sum();
        let added = bytes.saturating_sub(primary.policy.borrow().backlog.bytes_of(object));
        enqueue(primary, object, (cx.now.mono, Instant::ZERO), added, pressure);
    }
    Ok(())
}

pub fn pressure_of(map: &maps::OsdMap, slot: &PgSlot, primary: &Primary) -> Pressure {
    let log = slot.mapping().acting.iter().map(|member| member.osd);
    Pressure::of(map, primary.present().map(|(_, osd)| osd).chain(log))
}

/// Follows the fullness of the PG's OSDs. When the pressure rises, a survey finds the stripes that
/// have become ripe.
pub fn on_map(map: &maps::OsdMap, slot: &PgSlot, primary: &Rc<Primary>) {
    let pressure = pressure_of(map, slot, primary);
    if primary.pressure.replace(pressure) < pressure && primary.serves(slot) {
        survey::request(primary);
    }
}

pub fn on_removed(primary: &Primary, object: &HObject) {
    let backlog = &mut primary.policy.borrow_mut().backlog;
    let bytes = backlog.take(object).map_or(0, |entry| entry.bytes);
    backlog.retire(bytes);
}

/// Frees a long backlog in a turn of its own, because one map may end the intervals of all PGs.
pub fn end_interval(primary: &Primary) {
    if STEP_OBJECTS.is_exceeded_by(primary.policy.borrow().backlog.objects().len()) {
        let (io, policy) = (primary.io.clone(), primary.policy.take());
        primary.io.spawn(None, async move {
            io.take_turn(Class::Removal, 0).await;
            drop(policy);
        });
    }
}

fn enqueue(
    primary: &Rc<Primary>,
    object: &HObject,
    (cold_at, paused_until): (Instant, Instant),
    bytes: u64,
    pressure: Pressure,
) {
    let latest = cold_at + primary.tuning.fold_delay * (DELAYS_MAX - 1);
    let mut policy = primary.policy.borrow_mut();
    policy.backlog.add(object, Entry { cold_at, latest, paused_until, bytes, pressure });
    if !std::mem::replace(&mut policy.is_running, true) {
        primary.spawn(fold_cold(primary.clone()));
    }
}

async fn fold_cold(primary: Rc<Primary>) {
    let delay = primary.tuning.fold_delay;
    while !primary.policy.borrow().backlog.is_empty() {
        primary.io.sleep(delay / 4).await;
        // A full OSD would refuse the other objects too, after their stripes were read and encoded.
        let is_full = Cell::new(false);
        let fold = async |object: &HObject| {
            let entry = primary.policy.borrow_mut().backlog.take_if_cold(object, primary.io.now());
            if let Some(entry) = entry
                && fold_object(&primary, object, entry, Urgency::Background).await == Outcome::Full
            {
                is_full.set(true);
            }
        };
        let next = |after: Option<&HObject>| -> Vec<HObject> {
            let backlog = &primary.policy.borrow().backlog;
            backlog.cold(primary.io.now(), after).take(STEP_OBJECTS.get()).cloned().collect()
        };
        let mut cold = next(None);
        while !cold.is_empty() && !is_full.get() {
            join(cold.iter().take_while(|_| !is_full.get()).map(fold), IN_FLIGHT_MAX).await;
            primary.end_turn().await;
            cold = next(cold.last());
        }
        if is_full.get() {
            primary.io.sleep(delay * DELAYS_AFTER_FAILURE).await;
        }
        if primary.policy.borrow_mut().backlog.take_overflow() {
            survey::request(&primary);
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
        let (object, entry) =
            policy.backlog.take_fullest(primary.io.now(), &policy.urgent_objects)?;
        policy.urgent_objects.insert(object.clone());
        policy.urgent_bytes += entry.bytes;
        Some((object, entry))
    };
    for count in 1usize.. {
        if count.is_multiple_of(STEP_OBJECTS.get()) {
            primary.end_turn().await;
        }
        let Some((object, entry)) = take() else { break };
        fold_object(&primary, &object, entry, Urgency::Owed).await;
        primary.policy.borrow_mut().urgent_objects.remove(&object);
    }
    let mut policy = primary.policy.borrow_mut();
    policy.urgent_tasks -= 1;
    if policy.urgent_tasks == 0 {
        policy.backlog.cancel_debt();
    }
}

/// Folds the ripe stripes of an object that was taken from the backlog.
async fn fold_object(
    primary: &Rc<Primary>,
    object: &HObject,
    entry: Entry,
    urgency: Urgency,
) -> Outcome {
    let (mut bytes, pressure) = (entry.bytes, entry.pressure.max(primary.pressure.get()));
    let retire = |bytes: u64| {
        let mut policy = primary.policy.borrow_mut();
        policy.backlog.retire(bytes);
        policy.urgent_bytes -= if urgency == Urgency::Owed { bytes } else { 0 };
    };
    primary.policy.borrow_mut().folding.push(object.hash_reversed());
    let name = object.clone();
    let ripe = primary.wait_for(move |primary, cx| {
        let is_current = cx.store.is_current();
        is_current.then(|| ripe_stripes(cx, primary, (&name, 0..u32::MAX), pressure)).transpose()
    });
    let ripe = ripe.await.unwrap_or_default();
    let mut outcome = Outcome::Ended;
    for (done, stripe) in ripe.iter().enumerate() {
        if urgency == Urgency::Background && primary.pressure.get() < Pressure::Full {
            primary.io.take_turn(Class::Backfill, primary.tuning.stripe_bytes.into()).await;
        }
        outcome =
            fold_stripe(primary, (object, stripe.index), Reason::Ripe(pressure), urgency as u32)
                .await;
        if outcome != Outcome::Ended {
            let until = primary.io.now() + primary.tuning.fold_delay * DELAYS_AFTER_FAILURE;
            enqueue(primary, object, (until, until), bytes, pressure);
            break;
        }
        let share = bytes / (ripe.len() - done) as u64;
        retire(share);
        bytes -= share;
    }
    retire(bytes);
    let folding = &mut primary.policy.borrow_mut().folding;
    if let Some(at) = folding.iter().position(|hash| *hash == object.hash_reversed()) {
        folding.swap_remove(at);
    }
    outcome
}
