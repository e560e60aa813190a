//! Which PG a shard scrubs next, and what each PG remembers between its scrubs.

use super::Findings;
use crate::context::task::Token;
use crate::context::{Context, DAMAGE_REPORT, PgContext, PgSlot, Pgs, ScrubLevel};
use crate::pg::PgState;
use crate::pg::scrub_record::{Kind, Policy};
use maps::pool::pool_flags;
use maps::{OsdMap, PgPool, map_flags};
use messenger::messages::internal::pg_state;
use messenger::messages::peer::{Body, Look, Remedy};
use messenger::messages::scrub::ScrubOrder;
use std::time::Duration;
use types::bound::counter_start;
use types::{Instant, OsdId, PgId};

/// The pause after a scrub that has failed or a repair that has not helped. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// A scrub that may begin.
#[derive(Debug, Clone, Copy)]
pub struct Choice {
    pub pg: PgId,
    pub level: ScrubLevel,
    /// It is not only due, so it ignores flags and hours, and is repeated until it ends.
    pub is_requested: bool,
}

/// How far the task of a PG's scrub has come.
#[derive(Debug, Clone, Copy)]
pub(super) enum Phase {
    Chosen,
    /// The call with this token is answered when `osd` grants the reservation with this number.
    Reserving {
        osd: OsdId,
        number: u32,
        token: Token,
    },
    Scrubbing(Choice),
}

/// The scrubs of one PG.
#[derive(Debug, Default)]
pub struct Scrubs {
    requested: Option<ScrubLevel>,
    pause: Duration,
    paused_until: Instant,
    /// The errors for which the PG was last repaired, until a scrub finds another number.
    pub(super) repaired_errors: Option<u64>,
    /// Of the requests and reservations so far. Only a reply to the last one counts.
    count: u64,
    pub(super) phase: Option<Phase>,
    /// What the last scrub of this interval has found.
    pub(super) findings: Option<Findings>,
    /// On a replica, the number of the request that is being scanned.
    pub(super) scanning: Option<u32>,
    /// Blocks have got their hash, which only a checkpoint stores.
    pub(super) has_rehashed: bool,
    /// The last request, if a write has overtaken its scan.
    pub(super) overtaken: Option<Box<Look>>,
}

impl Scrubs {
    /// Requests a scrub. One scrub serves all requests, so it has the highest of their levels.
    pub fn request(&mut self, level: ScrubLevel) {
        self.requested = self.requested.max(Some(level));
    }

    /// The level of the scrub that is running.
    pub fn level(&self) -> Option<ScrubLevel> {
        if let Some(Phase::Scrubbing(choice)) = self.phase { Some(choice.level) } else { None }
    }

    /// The bits that it sets in the PG's state.
    pub fn state_bits(&self) -> u64 {
        match self.level() {
            Some(ScrubLevel::Light) => pg_state::SCRUBBING,
            Some(_) => pg_state::SCRUBBING | pg_state::DEEP_SCRUB,
            None => 0,
        }
    }

    pub fn findings(&self) -> Option<&Findings> {
        self.findings.as_ref()
    }

    /// The tasks of the PG are cancelled. Its slots expire by themselves.
    pub fn end_interval(&mut self, is_primary: bool) {
        if is_primary {
            self.interrupt();
        }
        (self.phase, self.findings, self.scanning, self.overtaken) = Default::default();
    }

    pub(super) fn begin(&mut self, choice: Choice) {
        (self.phase, self.requested) = (Some(Phase::Scrubbing(choice)), None);
    }

    /// Ends the scrub without a result. One that was only due is still due.
    pub(super) fn interrupt(&mut self) {
        if let Some(Phase::Scrubbing(Choice { level, is_requested: true, .. })) = self.phase.take()
        {
            self.request(level);
        }
    }

    pub(super) fn next_number(&mut self) -> u32 {
        self.count += 1;
        (counter_start(u32::MAX.into()) + self.count) as u32
    }

    pub(super) fn pause(&mut self, now: Instant) {
        self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        self.paused_until = now + self.pause;
    }

    pub(super) fn forget_failures(&mut self) {
        (self.pause, self.paused_until, self.repaired_errors) = Default::default();
    }
}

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
