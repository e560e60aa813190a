//! Holds the messages for a PG while the store fetches the omap pages or edge blocks that a replicated write needs.
//!
//! In the store's queue that write would delay those of all PGs ([`crate::ops::paging`]). A replica has to apply a PG's
//! writes in order, so the later messages for that PG wait too. To the PG this is the same as a slow network.

use crate::context::{Context, ReadTarget};
use crate::ops::Change;
use crate::ops::paging::{load_omaps, needs_many_pages};
use crate::pg::log::Entry;
use messenger::messages::peer::{Body, PeerMessage};
use seastore::Miss;
use std::collections::BTreeMap;
use types::node::BLOCK_SIZE;
use types::{OsdId, PgId};

#[derive(Debug, Default)]
pub struct HeldMessages {
    /// In the order of their arrival, with their senders. A fetch is in flight for the first of each PG.
    by_pg: BTreeMap<PgId, Vec<(OsdId, PeerMessage)>>,
}

impl HeldMessages {
    /// Whether a message that has arrived has to wait. The caller then [holds](Self::hold) it.
    #[inline]
    pub fn must_wait(&self, cx: &mut Context<'_>, message: &PeerMessage) -> bool {
        let edge = prefetch_edges(cx, message);
        self.must_wait_for(cx, message, edge)
    }

    /// The same for a message that has been taken. It does not wait for its edge blocks again, whose reads began when
    /// it arrived.
    pub fn must_wait_again(&self, cx: &mut Context<'_>, message: &PeerMessage) -> bool {
        self.must_wait_for(cx, message, None)
    }

    #[inline]
    fn must_wait_for(
        &self,
        cx: &mut Context<'_>,
        message: &PeerMessage,
        edge: Option<Miss>,
    ) -> bool {
        if !self.by_pg.contains_key(&message.pg) {
            let Some(miss) = miss_of(cx, message).or(edge) else { return false };
            cx.store.fetch(&miss, ReadTarget::HeldMessages(message.pg), cx.out);
        }
        true
    }

    pub fn hold(&mut self, from: OsdId, message: PeerMessage) {
        self.by_pg.entry(message.pg).or_default().push((from, message));
    }

    /// Takes the messages of a PG whose fetch has ended.
    pub fn take(&mut self, pg: PgId) -> Vec<(OsdId, PeerMessage)> {
        self.by_pg.remove(&pg).unwrap_or_default()
    }
}

fn miss_of(cx: &Context<'_>, message: &PeerMessage) -> Option<Miss> {
    let Body::RepOp(op) = &message.body else { return None };
    // The messages about chunks have an order of their own, which is left alone.
    if !needs_many_pages(&op.changes) || cx.pgs.get(&message.pg)?.mapping().is_erasure_coded() {
        return None;
    }
    let (_, object) = Entry::parse_with_object(&op.entry).ok()?;
    load_omaps(cx.store, &object, &op.changes).err()
}

/// Begins to read the edge blocks of a replicated write, and returns the miss of one.
fn prefetch_edges(cx: &mut Context<'_>, message: &PeerMessage) -> Option<Miss> {
    let Body::RepOp(op) = &message.body else { return None };
    let mut written = op.changes.iter().filter_map(|change| match change {
        Change::Write { offset, data } => Some(*offset..offset.saturating_add(data.len() as u64)),
        _ => None,
    });
    let range =
        written.find(|range| !(range.start | range.end).is_multiple_of(BLOCK_SIZE as u64))?;
    if cx.pgs.get(&message.pg)?.mapping().is_erasure_coded() {
        return None;
    }
    let (_, object) = Entry::parse_with_object(&op.entry).ok()?;
    cx.store.inner_mut().prefetch_edges(&object, range)
}
