//! Which PG a shard scrubs next.

use crate::context::scrubs::Choice;
use crate::context::{Context, DAMAGE_REPORT, PgContext, PgSlot, Pgs, ScrubLevel};
use crate::pg::PgState;
use crate::pg::scrub_record::{Kind, Policy};
use maps::pool::pool_flags;
use maps::{OsdMap, PgPool, map_flags};
use messenger::messages::peer::{Body, Remedy};
use messenger::messages::scrub::ScrubOrder;
use types::PgId;

/// Requests the scrubs that the monitor has ordered.
pub fn order(pgs: &mut Pgs, order: &ScrubOrder) {
    let is_meant = |id: PgId| order.pgs.is_empty() || order.pgs.contains(&id);
    for slot in pgs.values_mut().filter(|slot| slot.is_primary() && is_meant(slot.id())) {
        // A light one would forget what only a deep one sees.
        let is_deep = order.deep || slot.record().deep_errors > 0;
        let level = if is_deep { ScrubLevel::Deep } else { ScrubLevel::Light };
        slot.scrubs.forget_failures();
        slot.scrubs.request(if order.repair { ScrubLevel::OrderedRepair } else { level });
    }
}

/// A replica has an unreadable block. A running scrub of the PG may still reach it.
pub fn on_suspect(cx: &mut PgContext<'_>) {
    if cx.pg.is_primary() && cx.pg.scrubs.level().is_none() {
        cx.pg.scrubs.request(ScrubLevel::Repair);
    }
}

/// Asks the primary of each suspect object for a scrub with repair.
pub fn report_suspects(cx: &mut Context<'_>) {
    for object in cx.hints.suspects().cloned().collect::<Vec<_>>() {
        let id = cx.view.map.fold_pg(PgId { pool: object.pool, seed: object.hash });
        match &mut cx.resolve(id) {
            Some(cx) => match cx.pg.mapping().primary {
                Some(primary) if primary == cx.me => on_suspect(cx),
                Some(primary) => {
                    let (number, remedy) = (DAMAGE_REPORT, Remedy::Mend);
                    cx.send(primary, Body::Repair { object, number, remedy })
                }
                None => {}
            },
            None => cx.hints.clear_suspects(cx.store, |suspect| *suspect == object),
        }
    }
}

/// The next scrub. Requested ones come first, then the PG that waits for its slots already, and
/// then the one that has not been scrubbed for longest.
pub(super) fn choose(cx: &Context<'_>) -> Option<Choice> {
    let map = &cx.view.map;
    let wanted = cx.pgs.iter().filter_map(|(&pg, slot)| {
        let requested = slot.scrubs.requested;
        if cx.now.mono < slot.scrubs.paused_until || !allows_scrub(slot, requested) {
            return None;
        }

        let level = requested.or_else(|| {
            let policy = policy_of(cx.settings.scrub, map, map.pool(pg.pool)?);
            let kind = slot.record().due(pg, &policy, cx.now.wall)?;
            Some(if kind == Kind::Deep { ScrubLevel::Deep } else { ScrubLevel::Light })
        })?;
        Some((slot, Choice { pg, level, is_requested: requested.is_some() }))
    });
    let first = wanted.min_by_key(|(slot, choice)| {
        (!choice.is_requested, slot.scrubs.phase.is_none(), slot.record().light.1)
    });
    first.map(|(_, choice)| choice)
}

/// Whether a PG may be scrubbed, because a scrub is due or on a `request`.
///
/// An erasure-coded PG requests a light scrub to have its orphans removed, and an OSD may be down
/// for days. So for that scrub a majority of the log positions is enough, unless the result would
/// replace errors that all of them have shown.
pub(super) fn allows_scrub(slot: &PgSlot, request: Option<ScrubLevel>) -> bool {
    let mapping = slot.mapping();
    if mapping.holes() == 0 {
        return slot.state() == PgState::ActiveClean;
    }
    request == Some(ScrubLevel::Light)
        && slot.is_active()
        && slot.is_settled()
        && 2 * mapping.acting.len() > mapping.size as usize
        && slot.record().light_errors == 0
}

/// The OSD's `policy` with the pool's intervals, and with the flags of the cluster and the pool.
fn policy_of(policy: Policy, map: &OsdMap, pool: &PgPool) -> Policy {
    let allows = |of_map, of_pool| !map.has_flag(of_map) && !pool.has_flag(of_pool);
    Policy {
        allows_light: allows(map_flags::NOSCRUB, pool_flags::NOSCRUB),
        allows_deep: allows(map_flags::NODEEP_SCRUB, pool_flags::NODEEP_SCRUB),
        ..policy.for_pool(pool)
    }
}
