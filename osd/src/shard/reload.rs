//! What a shard does when its store refuses a transaction that a PG has already acted on. docs/full.md
//!
//! Primaries admit writes by reports of free space, so together they can send a replica more than it can store. The deletes
//! that would free space cannot pass the refused write, because logs and acknowledgements depend on the order. None of these
//! transactions has been acknowledged, so the shard discards them as a crash would, and loads its PGs from the store again.
//! The OSD then boots again without a restart, and peering makes it a recovery target of each PG whose writes do not fit.
//!
//! The same follows a transaction that needs metadata which the device cannot read.

use super::dispatch::Parts;
use crate::context::{Context, Out, Refusal, Shared};
use crate::map::View;
use types::time::Now;
use types::{PgId, PoolId};

/// The arguments of [`Parts::on_map`].
pub struct HeldMap {
    pub view: View,
    pub gap: bool,
    pub new_pools: Vec<PoolId>,
    pub mine: Vec<PgId>,
}

/// A reload in progress.
pub struct Reload {
    /// The last map that the PGs had.
    view: View,
    /// The maps since then. The PGs need each of them to know their past intervals.
    maps: Vec<HeldMap>,
    /// The token of the refused transaction, until the earlier ones are durable and the loading begins.
    awaited: Option<u64>,
}

impl Reload {
    /// Gives up the PGs, and the transactions from the refused one on. `earlier` is a reload that had not ended.
    pub fn begin(
        parts: &mut Parts,
        cx: &mut Context<'_>,
        Refusal { token, error }: Refusal,
        earlier: Option<Self>,
    ) -> Self {
        if let Some(write) = cx.store.write_of(token) {
            parts.requests.on_refused(cx.now.mono, write, error);
        }
        for id in cx.pgs.keys().copied().collect::<Vec<_>>() {
            cx.with_pg(id, |cx| parts.end_interval(cx));
        }
        cx.pgs.clear();
        parts.requests.absent.drop_all(cx);
        parts.loader.unload();
        cx.store.discard_refused();
        let shard = cx.store.index;
        cx.alarm(format!(
            "store shard {shard} cannot store a write ({error}), and reloads its PGs without it"
        ));
        cx.out.push(Out::Unloaded);
        let (view, maps) = earlier.map_or((cx.view.clone(), Vec::new()), |r| (r.view, r.maps));
        Self { view, maps, awaited: Some(token) }
    }

    pub fn hold(&mut self, map: HeldMap) {
        self.maps.push(map);
    }

    /// Continues the reload. Returns it unless it has ended.
    pub fn step(
        mut self,
        parts: &mut Parts,
        shared: &mut Shared,
        now: Now,
        out: &mut Vec<Out>,
    ) -> Option<Self> {
        if self.awaited.take_if(|token| shared.store.is_durable_before(*token)).is_some() {
            parts.loader.reload(shared, now, out);
        }
        if !parts.loader.is_mounted() {
            return Some(self);
        }
        shared.pgs.values_mut().for_each(|slot| slot.on_stored_map(&self.view));
        for HeldMap { view, gap, new_pools, mine } in &self.maps {
            parts.on_map(&mut shared.context(now, view, out), *gap, new_pools, mine);
        }
        out.push(Out::Reloaded);
        None
    }
}
