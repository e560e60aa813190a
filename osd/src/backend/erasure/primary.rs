//! What the primary of an erasure-coded PG keeps during one interval, shared by its tasks.
//!
//! The OSDs of all positions are part of the interval. When one changes, the tasks are cancelled and
//! all of this is dropped, so no task ever sees the positions change.

use super::Tuning;
use super::fold::Watches;
use super::garbage::Garbage;
use super::hedge::Hedges;
use super::ledger::Ledger;
use super::moves::Moves;
use super::policy::FoldPolicy;
use super::pressure::Pressure;
use super::reservations::Reservations;
use super::stripe::Encoded;
use super::survey::Survey;
use super::write::Staged;
use crate::context::task::{Io, join};
use crate::context::{Context, PgContext, PgSlot};
use crate::ops::ObjectInfo;
use crate::ops::layout::{Layout, Stripe};
use crate::ops::own_xattrs;

use bytes::Bytes;
use kermes_erasure::Code;
use maps::OsdMap;
use maps::pool::reversed_hash_range;
use messenger::messages::peer::chunks::{Purpose, Reply, Request, StripeId, Tag};
use seastore::{Miss, ReadError};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;
use types::{Epoch, HObject, OsdId, PgId};

/// Between two looks at a condition that no event announces, and that mostly holds soon.
pub const POLL: Duration = Duration::from_millis(20);

pub struct Primary {
    pub io: Io,
    pub pg: PgId,
    /// First epoch of the interval.
    pub since: Epoch,
    /// The reversed hashes of the PG's objects.
    pub hashes: RangeInclusive<u32>,
    pub code: Code,
    pub tuning: Tuning,
    /// The OSD of each position, if it is up.
    positions: Vec<Option<OsdId>>,
    pub moves: Moves,
    /// From this epoch on, no write has reached the positions that have no OSD.
    holes_since: Epoch,
    pub pressure: Cell<Pressure>,
    /// OSDs without a position that have reported chunks of this PG.
    pub strays: RefCell<BTreeSet<OsdId>>,
    pub pins: Pins,
    pub staged: RefCell<Staged>,
    /// The hashes of the objects that are held by parked writes.
    pub parked: RefCell<BTreeSet<u32>>,
    pub policy: RefCell<FoldPolicy>,
    pub watches: RefCell<Watches>,
    pub garbage: RefCell<Garbage>,
    pub survey: RefCell<Survey>,
    pub ledger: RefCell<Ledger>,
    /// Counts the layouts and their stripes that are read, so that a task can tell how much work a call has taken.
    pub layout_work: Cell<usize>,
    /// The log was empty when the interval began. Chunks from before that belong to a log that is lost.
    pub began_empty: Cell<bool>,
    /// The unfound stripes of which an object is about to be removed, as the operator has ordered.
    pub giving_up: RefCell<BTreeSet<StripeId>>,
    /// These are shared by all PGs of the shard.
    pub fold_reservations: Reservations,
    pub rebuild_reservations: Reservations,
    pub hedges: Hedges,
}

/// The stripes whose chunks must stay although no layout may name them: those that are being read or
/// rebuilt, and new ones that are not in the log yet.
#[derive(Clone, Default)]
pub struct Pins(Rc<RefCell<BTreeMap<StripeId, Pinned>>>);

#[derive(Default)]
struct Pinned {
    count: u32,
    /// `None` for a stripe that was pinned because a layout names it.
    creation: Option<Creation>,
}

/// How far a new stripe has come. It serves only to assert the order of the steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Creation {
    Tagged,
    Sent,
    Durable,
}

/// Keeps the chunks of one stripe until it is dropped.
pub struct Pin {
    pins: Pins,
    pub stripe: Encoded,
}

impl Pins {
    pub fn pin(&self, stripe: Encoded) -> Pin {
        self.0.borrow_mut().entry(stripe.id).or_default().count += 1;
        Pin { pins: self.clone(), stripe }
    }

    pub fn contains(&self, id: StripeId) -> bool {
        self.0.borrow().contains_key(&id)
    }

    pub fn creation(&self, id: StripeId) -> Option<Creation> {
        self.0.borrow().get(&id)?.creation
    }

    /// A log entry names only durable chunks, so this precedes each entry with a new stripe.
    pub fn assert_durable(&self, id: StripeId) {
        assert_eq!(self.creation(id), Some(Creation::Durable), "stripe {id} is about to be logged");
    }

    /// A tag has one content, so a stripe takes each step once.
    fn advance(&self, id: StripeId, from: Option<Creation>, to: Creation) {
        let mut pins = self.0.borrow_mut();
        let pinned = pins.get_mut(&id).expect("a new stripe is pinned until it is logged");
        assert_eq!(pinned.creation.replace(to), from, "stripe {id} becomes {to:?}");
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut counts = self.pins.0.borrow_mut();
        match counts.get_mut(&self.stripe.id) {
            Some(pinned) if pinned.count > 1 => pinned.count -= 1,
            _ => drop(counts.remove(&self.stripe.id)),
        }
    }
}

/// The chunks that a stripe of `object`'s layout names.
pub fn encoded(object: &HObject, stripe: &Stripe) -> Encoded {
    let id = StripeId { reversed_hash: object.hash_reversed(), tag: stripe.tag };
    Encoded { id, len: stripe.len }
}

pub fn info_of(cx: &Context<'_>, object: &HObject) -> Result<Option<ObjectInfo>, Miss> {
    own_xattrs::read(cx.store, object)
}

/// Whether the store shows the objects with this hash as the head of the log has them.
pub fn is_intact(cx: &Context<'_>, slot: &PgSlot, hash: u32) -> bool {
    let mut missing = slot.local.dirty().chain(slot.replaced());
    !slot.is_incomplete() && missing.all(|object| object.hash != hash) && cx.store.is_current()
}

/// An epoch from which on no write has reached the PG's holes. It outlasts the interval, so that a
/// restart of another OSD does not strand the overlay. The map does not record which OSD has left
/// which hole, so this is the last epoch in which any OSD may have left.
fn holes_since(slot: &PgSlot, map: &OsdMap) -> Epoch {
    let since = slot.since();
    let left_at = |osd: OsdId| match map.info_of(osd) {
        Some(info) if map.is_down(osd) => Some(info.down_at.min(since)),
        _ => map.is_out(osd).then_some(since),
    };
    let has_holes = slot.mapping().holes() > 0;
    map.osds().take_while(|_| has_holes).filter_map(left_at).max().unwrap_or(since)
}

impl Primary {
    pub fn new(
        io: Io,
        (slot, map): (&PgSlot, &OsdMap),
        (code, tuning): (Code, Tuning),
        (fold_reservations, rebuild_reservations): (Reservations, Reservations),
        hedges: Hedges,
    ) -> Self {
        let members = &slot.mapping().positions;
        let osd_at =
            |position: usize| members.get(position).copied().flatten().map(|member| member.osd);
        let (first, last) = reversed_hash_range(slot.id().seed, slot.mapping().pg_num);
        Self {
            io,
            pg: slot.id(),
            since: slot.since(),
            hashes: first..=last,
            code,
            tuning,
            positions: (0..code.chunk_count()).map(osd_at).collect(),
            moves: Moves::new(slot.mapping(), map, slot.id().pool),
            holes_since: holes_since(slot, map),
            pressure: Cell::default(),
            strays: RefCell::default(),
            pins: Pins::default(),
            staged: RefCell::default(),
            parked: RefCell::default(),
            policy: RefCell::default(),
            watches: RefCell::default(),
            garbage: RefCell::default(),
            survey: RefCell::default(),
            ledger: RefCell::default(),
            layout_work: Cell::new(0),
            began_empty: Cell::new(false),
            giving_up: RefCell::default(),
            fold_reservations,
            rebuild_reservations,
            hedges,
        }
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.io.spawn(Some(self.pg), task);
    }

    pub async fn request(&self, to: OsdId, request: Request) -> Reply {
        self.io.request(self.pg, to, request).await
    }

    /// Continues in a later turn. The scheduler has no part in it, because clients may be waiting for the task.
    pub async fn end_turn(&self) {
        self.io.sleep(Duration::from_micros(100)).await
    }

    pub async fn alarm(&self, text: String) {
        let text = format!("pg {}: {text}", self.pg);
        self.io.with(|cx| cx.alarm(text)).await
    }

    pub fn osd_at(&self, position: u8) -> Option<OsdId> {
        self.positions.get(usize::from(position)).copied().flatten()
    }

    /// The positions that have an OSD.
    pub fn present(&self) -> impl Iterator<Item = (u8, OsdId)> + '_ {
        (0..).zip(&self.positions).filter_map(|(position, osd)| Some((position, (*osd)?)))
    }

    pub fn has_position(&self, osd: OsdId) -> bool {
        self.positions.contains(&Some(osd))
    }

    /// The number of positions without an OSD.
    pub fn holes(&self) -> usize {
        self.positions.iter().filter(|osd| osd.is_none()).count()
    }

    /// Whether enough positions have an OSD to fold an object that was last written in `written`.
    ///
    /// A stripe that is folded gets no chunk at a hole. Ceph has no current shard there either, but only
    /// for objects that were written since the OSD left, so the others are not folded. A stripe without
    /// a spare chunk is less safe than the overlay, so it is made only when space is short.
    pub fn may_fold(&self, written: Epoch, pressure: Pressure) -> bool {
        let holes_max = self.code.parity_count() - usize::from(pressure == Pressure::None);
        self.holes() == 0 || self.holes() <= holes_max && written >= self.holes_since
    }

    /// The first write hides that the log was empty, so it waits until a survey has marked the chunks
    /// of a lost log.
    pub fn is_writable(&self) -> bool {
        !self.began_empty.get() || self.survey.borrow().last.is_some()
    }

    /// Every OSD that may have chunks of this PG.
    pub fn holders(&self) -> Vec<OsdId> {
        let destinations = self.moves.destinations().filter(|(_, osd)| !self.has_position(*osd));
        let placed = self.present().chain(destinations).map(|(_, osd)| osd);
        placed.chain(self.strays.borrow().iter().copied()).collect()
    }

    /// Whether the PG is active in this interval.
    pub fn serves(&self, slot: &PgSlot) -> bool {
        slot.is_active() && slot.since() == self.since
    }

    /// The PG, for as long as it [`Self::serves`].
    pub fn slot<'a>(&self, cx: &'a Context<'_>) -> Option<&'a PgSlot> {
        cx.pgs.get(&self.pg).filter(|slot| self.serves(slot))
    }

    /// The same for a task that changes the PG.
    pub fn resolve<'a>(&self, cx: &'a mut Context<'_>) -> Option<PgContext<'a>> {
        cx.resolve(self.pg).filter(|cx| self.serves(cx.pg))
    }

    /// Whether the objects with this hash are intact, and no request has them to itself.
    pub fn is_settled(&self, cx: &Context<'_>, hash: u32) -> bool {
        let is_free = |slot: &PgSlot| !slot.is_locked(hash) || self.parked.borrow().contains(&hash);
        self.slot(cx).is_some_and(|slot| is_intact(cx, slot, hash) && is_free(slot))
    }

    /// Whether a removal waits for the objects with this stripe's hash. A read that lacks chunks
    /// has to fail then, whichever stripe it needs, because it may hold them all.
    pub fn is_giving_up_beside(&self, stripe: StripeId) -> bool {
        self.giving_up.borrow().iter().any(|other| other.reversed_hash == stripe.reversed_hash)
    }

    /// Runs `look` until it returns something.
    pub async fn wait_for<T: 'static>(
        self: &Rc<Self>,
        look: impl Fn(&Rc<Self>, &mut Context<'_>) -> Result<Option<T>, Miss> + 'static,
    ) -> Result<T, ReadError> {
        let (look, mut pause) = (Rc::new(look), POLL / 8);
        loop {
            let (primary, look) = (self.clone(), look.clone());
            if let Some(found) = self.io.look_up(move |cx| look(&primary, cx)).await? {
                return Ok(found);
            }
            self.io.sleep(pause).await;
            pause = (pause * 2).min(POLL * 25);
        }
    }

    /// The layout of an object, or `None` if this release cannot decode it.
    pub fn layout(&self, cx: &Context<'_>, object: &HObject) -> Result<Option<Layout>, Miss> {
        match Layout::load(cx.store, object, self.tuning.stripe_bytes) {
            Ok(layout) => {
                self.layout_work.update(|work| work.wrapping_add(1 + layout.stripes().len()));
                Ok(Some(layout))
            }
            Err(miss) if miss.undecodable().is_some() => Ok(None),
            Err(miss) => Err(miss),
        }
    }

    /// The stripe with this ID in the layout of an object, if that names it.
    pub fn stripe_of(
        &self,
        cx: &Context<'_>,
        object: &HObject,
        id: StripeId,
    ) -> Result<Option<Stripe>, Miss> {
        let Some(layout) = self.layout(cx, object)? else { return Ok(None) };
        Ok(layout.stripes().iter().find(|stripe| stripe.tag == id.tag).cloned())
    }

    pub fn new_tag(&self) -> Tag {
        Tag { epoch: self.since, number: self.io.next_number() }
    }

    /// Gives a tag to `len` bytes of `object` that are about to be encoded.
    pub fn new_stripe(&self, object: &HObject, len: u32) -> Pin {
        self.ledger.borrow_mut().on_new_stripe();
        let tag = self.new_tag();
        let id = StripeId { reversed_hash: object.hash_reversed(), tag };
        let pin = self.pins.pin(Encoded { id, len });
        self.pins.advance(id, None, Creation::Tagged);
        pin
    }

    /// Encodes `data` and stores the chunks. Returns [`Reply::Done`] once they are durable at every
    /// position that has an OSD. Only then may a log entry name the stripe.
    pub async fn store(&self, stripe: Encoded, data: &Bytes, purpose: Purpose) -> Reply {
        assert_eq!(data.len(), stripe.len as usize, "the length of stripe {}", stripe.id);
        assert!(self.holes() <= self.code.parity_count(), "pg {} has fewer than k OSDs", self.pg);
        self.pins.advance(stripe.id, Some(Creation::Tagged), Creation::Sent);

        let chunks = stripe.encode(self.code, data);
        let put = |((position, osd), purpose): ((u8, OsdId), Purpose)| {
            let data = chunks[usize::from(position)].clone();
            self.request(osd, Request::Put { chunk: stripe.chunk(position), purpose, data })
        };
        // A destination that is short of space for the move gets no new chunks either.
        let is_moving = self.survey.borrow().last.as_ref().is_none_or(|last| !last.is_too_full);
        let copies = self.moves.destinations().filter(|_| is_moving).map(|to| (to, Purpose::Write));
        let places = self.present().map(|place| (place, purpose)).chain(copies);
        let mut replies = join(places.map(put), usize::MAX).await;
        self.moves.on_stored(&replies.split_off(self.present().count()));
        if let Some(failure) = replies.into_iter().find(|reply| *reply != Reply::Done) {
            return failure;
        }

        self.pins.advance(stripe.id, Some(Creation::Sent), Creation::Durable);
        Reply::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "is about to be logged")]
    fn a_stripe_whose_chunks_are_in_flight_is_not_logged() {
        let pins = Pins::default();
        let pin = pins.pin(Encoded { id: StripeId::default(), len: 1 });
        pins.advance(pin.stripe.id, None, Creation::Sent);
        pins.assert_durable(pin.stripe.id);
    }
}
