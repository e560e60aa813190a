//! The part of a PG that a survey compares at a time: the objects with some hashes, and their stripes.

use super::policy;
use super::primary::{Pin, Primary, encoded};
use super::stripe::all_positions;
use super::walk::{STEP_WORK, Walk};
use crate::context::Context;
use crate::context::task::join;
use crate::ops::layout::Ranges;
use crate::pg::bound_after;
use crate::scheduler::Class;
use messenger::messages::peer::chunks::{ChunkId, Reply, Request, StripeId};
use seastore::{Miss, ObjectName, ReadError};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::bound::Bound;
use types::{HObject, OsdId};

/// A page ends when it has this many hashes, or when reading it has taken a step's work. The objects with one hash are
/// never divided.
const HASHES_MAX: Bound = Bound { name: "osd.erasure_page_hashes", value: 128, least: 1 };

/// It also ends when an OSD has listed this many chunks, which no object need name.
const CHUNKS_MAX: Bound = Bound { name: "osd.erasure_page_chunks", value: 512, least: 4 };

/// The stripes about which an OSD that cannot list its chunks is asked at a time.
const PROBES_IN_FLIGHT_MAX: usize = 16;

/// The reversed hashes that a survey looks at.
#[derive(Debug, Clone, Default)]
pub enum Scope {
    #[default]
    Whole,
    /// In ascending order.
    Pending(Rc<[u32]>),
}

#[derive(Default)]
pub struct Page {
    scope: Scope,
    /// The first and the last reversed hash that it covers.
    first: u32,
    pub last: u32,
    /// The hashes that were read.
    hashes: Vec<u32>,
    pub objects: Vec<ObjectName>,
    pub stripes: BTreeMap<StripeId, Named>,
    /// The primary is missing objects, whose stripes cannot be known.
    pub is_incomplete: bool,
}

/// A stripe, and the objects that name it.
pub struct Named {
    pub pin: Pin,
    /// At least one.
    pub users: Vec<User>,
}

pub struct User {
    /// The index among the page's objects.
    pub object: usize,
    pub live: Ranges,
}

impl Named {
    /// The index of the object for which the stripe is counted.
    pub fn owner(&self) -> usize {
        self.users[self.users.len() - 1].object
    }
}

/// What an OSD says about its chunks of a page.
pub enum Listing {
    /// They are complete up to the hash `last`.
    Chunks {
        chunks: Vec<ChunkId>,
        last: u32,
    },
    /// It cannot read the metadata of some.
    Unreadable,
    Silent,
}

/// A page that is being read.
#[derive(Default)]
struct Reading {
    page: Page,
    /// Through the last of the page's hashes.
    walk: Option<Walk>,
    work: usize,
}

impl Page {
    /// Reads the page that begins at the reversed hash `first`, and queues its objects that are worth folding.
    pub async fn read(
        primary: &Rc<Primary>,
        (scope, first): (Scope, u32),
        class: Class,
    ) -> Result<Self, ReadError> {
        let page = Self { scope, first, last: *primary.hashes.end(), ..Self::default() };
        let reading = Rc::new(RefCell::new(Reading { page, ..Reading::default() }));
        loop {
            let shared = reading.clone();
            if primary.wait_for(move |primary, cx| shared.borrow_mut().step(cx, primary)).await? {
                return Ok(reading.take().page);
            }
            primary.io.take_turn(class, 0).await;
            reading.borrow_mut().work = 0;
        }
    }

    fn next_hash(&self, cx: &Context<'_>, primary: &Primary) -> Result<Option<u32>, Miss> {
        let from = self.hashes.last().map_or(Some(self.first), |hash| hash.checked_add(1));
        let Some(from) = from else { return Ok(None) };
        if let Scope::Pending(hashes) = &self.scope {
            return Ok(hashes.get(hashes.partition_point(|hash| *hash < from)).copied());
        }
        let pool = primary.pg.pool;
        let start = HObject::lower_bound(pool, from.reverse_bits());
        let next = cx.store.list(&start, &bound_after(pool, self.last), 1)?.pop();
        Ok(next.map(|object| object.hash_reversed()))
    }

    /// Returns the work that it took.
    fn add(
        &mut self,
        cx: &Context<'_>,
        primary: &Rc<Primary>,
        object: &ObjectName,
    ) -> Result<usize, Miss> {
        let before = primary.layout_work.get();
        policy::on_surveyed(cx, primary, object)?;
        let layout = primary.layout(cx, object)?;
        self.is_incomplete |= layout.is_none();
        for stripe in layout.iter().flat_map(|layout| layout.stripes()) {
            let user = User { object: self.objects.len(), live: stripe.live.clone() };
            let stripe = encoded(object, stripe);
            let new = || Named { pin: primary.pins.pin(stripe), users: Vec::new() };
            self.stripes.entry(stripe.id).or_insert_with(new).users.push(user);
        }
        self.objects.push(object.clone());
        Ok(primary.layout_work.get().wrapping_sub(before))
    }

    /// Leaves the hashes after `last` to the next page.
    pub fn end_at(&mut self, last: u32) {
        self.last = self.last.min(last);
        self.objects.retain(|object| object.hash_reversed() <= last);
        self.stripes.retain(|stripe, _| stripe.reversed_hash <= last);
    }

    /// Whether a survey of the whole PG has looked at this reversed hash in this page.
    pub fn covers(&self, reversed_hash: u32) -> bool {
        matches!(self.scope, Scope::Whole) && (self.first..=self.last).contains(&reversed_hash)
    }

    /// Asks an OSD for the chunks of each of the page's stripes by name. Returns those whose metadata it can read, or
    /// `None` if it does not say. They are durable, because its attempt to list them has waited for that.
    pub async fn probe(&self, primary: &Primary, osd: OsdId) -> Option<Vec<ChunkId>> {
        let positions = all_positions(primary.code);
        let get = |stripe: &StripeId| {
            primary.request(osd, Request::Get { stripe: *stripe, positions, offset: 0, len: 0 })
        };
        let replies = join(self.stripes.keys().map(get), PROBES_IN_FLIGHT_MAX).await;

        let mut all = Vec::new();
        for (stripe, reply) in self.stripes.keys().zip(replies) {
            let Reply::Data { chunks, .. } = reply else { return None };
            all.extend(
                chunks.iter().map(|found| ChunkId { stripe: *stripe, position: found.position }),
            );
        }
        Some(all)
    }

    pub async fn list(&self, primary: &Primary, osd: OsdId) -> Listing {
        let stripe = StripeId { reversed_hash: self.first, ..StripeId::default() };
        let (mut all, mut from) = (Vec::<ChunkId>::new(), ChunkId { stripe, position: 0 });
        let hash = |chunk: &ChunkId| chunk.stripe.reversed_hash;
        loop {
            let request = match self.scope {
                Scope::Whole => Request::List { from, last: self.last },
                Scope::Pending(_) if self.hashes.is_empty() => {
                    return Listing::Chunks { chunks: all, last: self.last };
                }
                Scope::Pending(_) => Request::ListOf { from, hashes: self.hashes.clone() },
            };
            let (chunks, is_last) = match primary.request(osd, request).await {
                Reply::Listed { chunks, is_last } => (chunks, is_last),
                Reply::Unreadable => return Listing::Unreadable,
                _ => return Listing::Silent,
            };
            let last = chunks.last().copied().filter(|last| !is_last && *last >= from);
            let covered = self.first..=self.last;
            all.extend(chunks.into_iter().filter(|chunk| covered.contains(&hash(chunk))));
            let last = match last {
                Some(last) => last,
                None if is_last => return Listing::Chunks { chunks: all, last: self.last },
                None => return Listing::Silent,
            };
            if CHUNKS_MAX.is_reached_by(all.len()) && hash(&all[0]) < hash(&last) {
                return Listing::Chunks { chunks: all, last: hash(&last) - 1 };
            }
            from = ChunkId { position: last.position.saturating_add(1), ..last };
        }
    }
}

impl Reading {
    /// Returns whether the page is complete, or `None` if nothing can be read now.
    fn step(&mut self, cx: &Context<'_>, primary: &Rc<Primary>) -> Result<Option<bool>, Miss> {
        let Some(slot) = primary.slot(cx).filter(|_| cx.store.is_current()) else {
            return Ok(None);
        };
        let Self { page, walk, work } = self;
        page.is_incomplete |= slot.is_being_copied() || !slot.replaced().is_empty();
        loop {
            if let Some(walk) = walk
                && !walk
                    .step((cx.store, slot.log()), work, |object| page.add(cx, primary, object))?
            {
                return Ok(Some(false));
            }
            *walk = None;
            let Some(hash) = page.next_hash(cx, primary)? else { return Ok(Some(true)) };
            let is_full = HASHES_MAX.is_reached_by(page.hashes.len())
                || page.stripes.len() >= STEP_WORK.get() / 2;
            if is_full || STEP_WORK.is_reached_by(*work) && !page.hashes.is_empty() {
                page.last = hash - 1;
                return Ok(Some(true));
            }
            page.hashes.push(hash);
            *walk = Some(Walk::new(primary.pg.pool, hash));
        }
    }
}
