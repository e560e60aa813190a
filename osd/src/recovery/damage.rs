//! What a shard does about metadata that it cannot read. docs/design/0009-scrub.md
//!
//! It changes nothing in the store, because the error may pass, and because what is left may be the last copy. It reads
//! the pages again from time to time, and leaves each PG that needs them to the other replicas, if there are enough.

use crate::context::{Context, Out, PgContext, ReadTarget, acting_without};
use crate::pg::MapView;
use maps::pool::parent_seed;
use messenger::messages::peer::Body;
use std::collections::BTreeSet;
use std::time::Duration;
use types::{Instant, PgId};

/// How often a page is read that counts as lost. A failing read can occupy a drive for seconds.
const PROBE_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct Damage {
    /// When the lost pages are read next.
    probe_at: Instant,
}

impl Damage {
    /// Reads the pages again, and asks for the damaged PGs to be served by other replicas.
    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        cx.store.forget_readable_pages();
        if cx.store.lost.is_empty() {
            return;
        }

        let mut pages = Vec::from_iter(cx.store.lost.doubtful().cloned());
        if cx.now.mono >= self.probe_at {
            self.probe_at = cx.now.mono + PROBE_EVERY;
            pages.extend(cx.store.lost.pages().cloned());
        }
        for page in pages {
            cx.store.fetch(&page.miss(), ReadTarget::Probe(page.number()), cx.out);
        }

        for id in damaged_pgs(cx) {
            step_aside(cx, id);
        }
    }
}

/// Whether a copy that is left out ignores this order of its primary, which would give up some of its contents.
///
/// Such a copy has called itself incomplete, so its primary asks it to prepare for a backfill, and does not wait for it.
/// Once it can be read again, it asks for a new interval, in which its log is enough for the recovery.
pub fn declines(cx: &mut PgContext<'_>, order: &Body) -> bool {
    let id = cx.pg.id();
    match order {
        Body::Drop(_) => cx.store.lost.damages(cx.view, id),
        Body::Prepare { .. } if cx.pg.has_declined_recovery() => {
            cx.store.lost.is_left_out(cx.view, id, cx.me) || ask_for_new_interval(cx)
        }
        _ => false,
    }
}

/// Returns false if the PG could not serve with its up set.
fn ask_for_new_interval(cx: &mut PgContext<'_>) -> bool {
    let mapping = cx.pg.mapping();
    let is_possible = mapping.up.len() >= mapping.copies_min();
    if is_possible {
        cx.out.push(Out::PgTemp { pg: cx.pg.id(), acting: Vec::new() });
    }
    is_possible
}

/// The PGs of the current map whose copies here are damaged, whether they are loaded or not.
fn damaged_pgs(cx: &Context<'_>) -> BTreeSet<PgId> {
    let mut ids = BTreeSet::from_iter(cx.store.lost.uncreated());
    for (id, bits) in cx.store.collections() {
        let Some(pool) = cx.view.map.pool(id.pool) else { continue };
        if !cx.store.lost.affects(id, bits.into()) {
            continue;
        }

        // A copy that is not loaded has not followed splits and merges.
        let children = (id.seed..pool.pg_num).step_by(1 << bits);
        let seeds = children.chain([parent_seed(id.seed, pool.pg_num)]);
        ids.extend(seeds.map(|seed| PgId { seed, ..id }));
    }
    ids
}

/// Asks for an interval in which the PG does not use this copy, if it has enough others.
fn step_aside(cx: &mut Context<'_>, id: PgId) {
    let Some(mapping) = cx.view.mapping(id).filter(|m| m.names(cx.me)) else { return };
    let Some(acting) = acting_without(&mapping, cx.me) else { return };
    if mapping.contains(cx.me) {
        cx.out.push(Out::PgTemp { pg: id, acting });
    } else if let Some(cx) = &mut cx.resolve(id).filter(|cx| cx.pg.is_recovery_target()) {
        // Its primary sends it writes already, and asks for its log again only in a new interval.
        ask_for_new_interval(cx);
    }
}
