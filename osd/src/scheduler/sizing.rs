//! Chooses the size of the window after each round. docs/design/0020-fair-shares.md#the-window

use super::demand::{Bounds, Claim, SHALLOW};
use super::ladder::Ladder;
use super::targets::Targets;
use super::tenants::{Tenant, Tenants};
use super::window::{OPEN, Round};
use std::collections::BTreeSet;
use std::time::Duration;
use types::time::Now;

#[derive(Debug, Default)]
pub struct Sizing {
    pub is_off: bool,
    ladder: Ladder,
    targets: Targets,
    /// The replies of this round, including those to exempt tenants.
    replies: u64,
}

impl Sizing {
    /// `latency_ns` is without the wait for limits.
    #[inline]
    pub fn on_reply<T>(&mut self, tenant: &mut Tenant<T>, latency_ns: u64) {
        self.replies += 1;
        tenant.busy_ns += latency_ns;
    }

    /// Compares the latency of a request with its tenant's target, if that has one.
    pub fn judge<T>(&mut self, tenant: &mut Tenant<T>, latency_ns: u64) {
        if let Some(target) = tenant.target {
            let is_late = Duration::from_nanos(latency_ns) > target;
            tenant.late += u64::from(is_late);
            if tenant.is_protected {
                self.targets.note(target, is_late);
            }
        }
    }

    /// Returns the size of the window for the next round, and marks the tenants that are exempt from it.
    pub fn on_round<T>(&mut self, now: Now, round: &Round, tenants: &mut Tenants<T>) -> f64 {
        let Now { mono: now, wall } = now;
        tenants.end_round(now, round.span);
        let throughput = std::mem::take(&mut self.replies) as f64 / round.span.as_secs_f64();
        let mut protecting = BTreeSet::new();
        tenants.for_each_active(|tenant| {
            let fits =
                |target: &Duration| tenant.depth <= SHALLOW.max(throughput * target.as_secs_f64());
            let target = tenant.target.filter(|target| !self.is_off && fits(target));
            tenant.is_protected = target.is_some();
            protecting.extend(target);
        });
        let ceiling = self.targets.on_round(now, round, |target| protecting.contains(&target));
        tenants.for_each_active(|tenant| {
            let exempts = |target| self.targets.exempts(now, target);
            tenant.is_exempt = tenant.is_protected && tenant.target.is_some_and(exempts);
        });
        let claims = tenants.active().filter(|tenant| !tenant.is_exempt);
        let bounds = Bounds::of(claims.map(|t| Claim { depth: t.depth, weight: t.weight }));
        let bounds = bounds.filter(|_| !self.is_off);
        ceiling.min(bounds.map_or(OPEN, |bounds| self.ladder.on_round(wall, round, bounds)))
    }
}
