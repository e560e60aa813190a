//! Holds the messages for a PG while the store fetches the omap pages or edge blocks that a
//! replicated write needs, or while the primary [supplies](crate::repair::edges) an edge block that
//! is bad here.
//!
//! In the store's queue that write would delay those of all PGs ([`crate::ops::paging`]). A replica has to apply a PG's
//! writes in order, so the later messages for that PG wait too. To the PG this is the same as a slow network.

use crate::client_op::EdgeCheck;
use crate::context::{Action, Context, Edge, PgContext, ReadTarget};
use crate::ops::Change;
use crate::ops::paging::{load_omaps, needs_many_pages};
use crate::pg::log::Entry;
use crate::repair::edges;
use crate::request;
use messenger::messages::peer::{Body, PeerMessage, RepOp};
use seastore::{EdgeMiss, Miss};
use std::collections::{BTreeMap, VecDeque};
use types::node::BLOCK_SIZE;
use types::{HObject, OsdId, PgId};

#[derive(Debug, Default)]
pub struct HeldMessages {
    by_pg: BTreeMap<PgId, Held>,
}

/// The messages of one PG, of which the first waits for a fetch or for a bad edge block.
#[derive(Debug, Default)]
struct Held {
    /// In the order of their arrival, with their senders.
    messages: VecDeque<(OsdId, PeerMessage)>,
    /// That of the first.
    check: EdgeCheck,
    /// Whether it waits for a task, which ends with the interval.
    awaits_task: bool,
    /// Its bad edge blocks.
    edges: Vec<Edge>,
    /// Those of earlier messages, until their replacements are stored.
    given_up: Vec<Edge>,
}

impl HeldMessages {
    /// Whether a message that has arrived has to wait. The caller then [holds](Self::hold) it.
    #[inline]
    pub fn must_wait(&mut self, cx: &mut Context<'_>, message: &PeerMessage) -> bool {
        if !self.by_pg.is_empty() && self.by_pg.contains_key(&message.pg) {
            prefetch_edges(cx, message);
            // A repair does not depend on the order, and the first message may wait for one.
            return !matches!(message.body, Body::Fetch { .. } | Body::Excerpt { .. });
        }
        matches!(&message.body, Body::RepOp(op) if may_wait(op)) && self.begin(cx, message)
    }

    #[inline(never)]
    fn begin(&mut self, cx: &mut Context<'_>, message: &PeerMessage) -> bool {
        let mut held = Held::default();
        let must_wait = held.must_wait(cx, message);
        self.by_pg.extend(must_wait.then_some((message.pg, held)));
        must_wait
    }

    pub fn hold(&mut self, from: OsdId, message: PeerMessage) {
        let held = self.by_pg.get_mut(&message.pg).expect("the message has to wait");
        held.messages.push_back((from, message));
    }

    /// Takes the next message of a PG unless it has to wait again. With `is_unchecked` it does not.
    pub fn next(
        &mut self,
        cx: &mut Context<'_>,
        pg: PgId,
        is_unchecked: bool,
    ) -> Option<(OsdId, PeerMessage)> {
        let held = self.by_pg.get_mut(&pg)?;
        let Some((from, message)) = held.messages.pop_front() else {
            self.by_pg.remove(&pg);
            return None;
        };
        if !is_unchecked && held.must_wait(cx, &message) {
            held.messages.push_front((from, message));
            return None;
        }

        cx.with_pg(pg, |cx| held.edges.iter().for_each(|edge| edges::stage(cx, edge)));
        held.given_up.append(&mut held.edges);
        held.check = EdgeCheck::default();
        Some((from, message))
    }

    /// Stores the fetched edge blocks whose version the last message has brought.
    pub fn on_routed(&mut self, cx: &mut Context<'_>, pg: PgId) {
        if let Some((held, mut cx)) = self.by_pg.get_mut(&pg).zip(cx.resolve(pg)) {
            held.given_up.retain(|edge| !edges::complete(&mut cx, edge));
        }
    }

    /// Takes the result of the task for which a PG's first message has waited.
    pub fn add_edge(&mut self, pg: PgId, edge: Option<Edge>) {
        if let Some(held) = self.by_pg.get_mut(&pg) {
            (held.awaits_task, held.check.waits) = (false, 0);
            held.edges.extend(edge);
        }
    }

    pub fn end_interval(&mut self, cx: &mut PgContext<'_>) {
        let Some(held) = self.by_pg.get_mut(&cx.pg.id()) else { return };
        held.edges.clear();
        held.given_up.clear();
        if std::mem::take(&mut held.awaits_task) {
            cx.defer(Action::Release(cx.pg.id(), None));
        }
    }
}

impl Held {
    /// Whether `message` has to wait. The fetch or the task for that has begun then.
    fn must_wait(&mut self, cx: &mut Context<'_>, message: &PeerMessage) -> bool {
        let Some((op, object)) = write_of(cx, message) else { return false };
        let Some(cx) = &mut cx.resolve(message.pg) else { return false };
        let needs_omaps = needs_many_pages(&op.changes);
        let miss = match needs_omaps.then(|| load_omaps(cx.store, &object, &op.changes)) {
            Some(Err(miss)) => Some(miss),
            _ => self.check_edges(cx, object, &op.changes),
        };
        if let Some(miss) = &miss {
            cx.store.fetch(miss, ReadTarget::HeldMessages(message.pg), cx.out);
        }
        miss.is_some() || self.awaits_task
    }

    fn check_edges(
        &mut self,
        cx: &mut PgContext<'_>,
        object: HObject,
        changes: &[Change],
    ) -> Option<Miss> {
        let resolved = Vec::from_iter(self.edges.iter().map(|edge| edge.offset));
        self.edges.iter().for_each(|edge| edges::stage(cx, edge));
        let store = cx.store.inner_mut();
        match request::edges::check(store, &object, changes, &resolved, &mut self.check) {
            Ok(()) => None,
            Err(EdgeMiss::Unread(miss)) => Some(miss),
            Err(EdgeMiss::Bad { offset, .. }) => {
                self.awaits_task = true;
                edges::start(cx, object, offset);
                None
            }
        }
    }
}

/// Whether a write may need omap pages or edge blocks.
#[inline]
fn may_wait(op: &RepOp) -> bool {
    let is_unaligned = |change: &Change| {
        let bounds = match change {
            Change::Write { offset, data } => offset | data.len() as u64,
            Change::Zero { offset, len } => offset | len,
            Change::Truncate { size } => *size,
            _ => 0,
        };
        !bounds.is_multiple_of(BLOCK_SIZE as u64)
    };
    op.changes.iter().any(is_unaligned) || needs_many_pages(&op.changes)
}

/// The write in a message, and its object, if it may have to wait.
fn write_of<'a>(cx: &Context<'_>, message: &'a PeerMessage) -> Option<(&'a RepOp, HObject)> {
    let Body::RepOp(op) = &message.body else { return None };
    let slot = cx.pgs.get(&message.pg)?;
    if !may_wait(op) || message.epoch < slot.since() {
        return None;
    }
    Some((op, Entry::parse_with_object(&op.entry).ok()?.1))
}

/// Begins to read the edge blocks of a write that waits behind others.
fn prefetch_edges(cx: &mut Context<'_>, message: &PeerMessage) {
    let Some((op, object)) = write_of(cx, message) else { return };
    for change in &op.changes {
        if let Change::Write { offset, data } = change {
            let range = *offset..offset.saturating_add(data.len() as u64);
            cx.store.inner_mut().prefetch_edges(&object, range);
        }
    }
}
