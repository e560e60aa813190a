//! The first half of peering: who has to be asked, whose log counts, and who serves. Start with [`Pg::poll`].

use super::info::{CopyInfo, CopyState};
use super::interval::PastIntervals;
use super::peering::{Peering, Step};
use super::{Effect, LEASE, LEASE_BEFORE, MapView, Pg, Primary, Role};
use messenger::messages::peer::Body;
use std::collections::BTreeSet;
use types::{Epoch, Instant, OsdId};

/// Versions by which a member may be behind and still be waited for.
const BEHIND_MAX: u64 = 8;

/// What the replies so far say about who else must be asked.
struct Knowledge {
    started: Epoch,
    past: PastIntervals,
}

impl Pg {
    fn knowledge(&self, p: &Peering) -> Knowledge {
        let own = (&self.info.last_started, &self.info.past);
        let others = p.replies.values().flatten().map(|i| (&i.last_started, &i.past));
        let copies: Vec<_> = others.chain([own]).collect();
        let started = *copies.iter().map(|c| c.0).max().expect("there is our own");
        // A copy that took part in the last start knows every interval since.
        let best = copies
            .iter()
            .filter(|c| *c.0 == started)
            .min_by_key(|c| (c.1.unknown, c.1.intervals.len()))
            .expect("one has the greatest");
        let mut past = best.1.clone();
        past.intervals.retain(|i| i.last >= started);
        Knowledge { started, past }
    }

    /// OSDs that must answer before the authority is known, or `None` while one of them is down.
    fn wanted(&self, view: &dyn MapView, p: &Peering) -> (BTreeSet<OsdId>, bool) {
        let known = self.knowledge(p);
        let mut wanted: BTreeSet<OsdId> = self.info.mapping.acting.iter().map(|m| m.osd).collect();
        let mut blocked = false;
        for interval in &known.past.intervals {
            let up: Vec<OsdId> =
                interval.acting.iter().copied().filter(|o| view.is_up(*o)).collect();
            blocked |= up.is_empty();
            wanted.extend(up);
        }
        if known.past.unknown {
            for osd in view.osds() {
                if view.is_up(osd) {
                    wanted.insert(osd);
                } else if known.started > Epoch(0) {
                    // Down since before the last start that we know of: it has nothing newer.
                    blocked |= view.down_at(osd) > known.started;
                } else {
                    blocked |= !view.died_before_pool(osd, self.id.pool);
                }
            }
        }
        wanted.remove(&self.me);
        (wanted, blocked)
    }

    /// OSDs that [`Pg::wanted`] has blocked for.
    pub(super) fn blocked_by(&self, view: &dyn MapView, p: &Peering) -> BTreeSet<OsdId> {
        let known = self.knowledge(p);
        let mut down = BTreeSet::new();
        for interval in &known.past.intervals {
            if interval.acting.iter().all(|osd| !view.is_up(*osd)) {
                down.extend(&interval.acting);
            }
        }
        if known.past.unknown {
            let newer = |osd: &OsdId| match known.started {
                Epoch(0) => !view.died_before_pool(*osd, self.id.pool),
                started => view.down_at(*osd) > started,
            };
            down.extend(view.osds().into_iter().filter(|osd| !view.is_up(*osd)).filter(newer));
        }
        down
    }

    /// When no member of an earlier interval serves reads any more that has not said so.
    fn old_leases_end(&self, view: &dyn MapView, p: &Peering) -> Instant {
        let lease = if self.info.mapping.announced { LEASE } else { LEASE_BEFORE };
        let known = self.knowledge(p);
        let silent =
            |osd: OsdId| osd != self.me && !p.replies.contains_key(&osd) && !view.is_dead(osd);
        let ends = known.past.intervals.iter().flat_map(|i| {
            let served = i.acting.iter().copied().filter(|osd| silent(*osd));
            served.map(|osd| match i.acting.contains(&self.me) {
                // Each member has to confirm it: we did, by our last answer.
                true => view.answered_at(osd) + lease,
                // Its members have confirmed it until they heard of this interval: at the latest when they
                // answered.
                false => self.interval_began.max(p.heard_at) + lease,
            })
        });
        ends.max().unwrap_or(Instant::ZERO)
    }

    /// Moves peering on as far as what is known allows.
    pub(super) fn poll(&mut self, now: Instant, view: &dyn MapView, fx: &mut Vec<Effect>) {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return };
        if !matches!(p.step, Step::Info | Step::Blocked | Step::OldLease) {
            return;
        }
        let (wanted, blocked) = self.wanted(view, p);
        let missing: Vec<OsdId> =
            wanted.iter().copied().filter(|o| !p.replies.contains_key(o)).collect();
        let lease_over = self.old_leases_end(view, p) <= now;
        let p = self.peering().expect("the role was just looked at");
        for osd in &missing {
            if p.asked.insert(*osd) {
                fx.push(Effect::Send { to: *osd, body: Body::Query });
            }
        }
        p.step = if blocked {
            Step::Blocked
        } else if !missing.is_empty() {
            Step::Info
        } else if !lease_over {
            Step::OldLease
        } else {
            self.choose_authority(view, fx);
            return;
        };
    }

    /// Who should serve instead of the acting set, if members of that lack much: those that are nearly
    /// whole, members of the acting set first. None if there is nothing to gain.
    fn better_acting(
        &self,
        view: &dyn MapView,
        p: &Peering,
        authority: &CopyInfo,
    ) -> Option<Vec<OsdId>> {
        let mapping = &self.info.mapping;
        // Not every OSD knows how to join, or there is nothing to lack.
        if !mapping.announced || authority.head.version == 0 {
            return None;
        }
        let own = self.copy_info();
        let served = self.knowledge(p).past.intervals.iter().map(|i| i.first).max();
        let near = |osd: &OsdId| {
            let copy = if *osd == self.me { Some(&own) } else { p.replies.get(osd)?.as_ref() }?;
            let (head, newest) = (copy.head.version, authority.head.version);
            // Who got writes of the last interval lacks what was under way at its end, however much that
            // is: it would never be let in if it were asked to catch up once more.
            let followed = served.is_some_and(|first| copy.head.epoch >= first.0);
            let near = head.abs_diff(newest) <= BEHIND_MAX || followed;
            let meets = head >= authority.tail.version;
            (copy.state == CopyState::Complete && meets && near).then_some(*osd)
        };
        let acting: Vec<OsdId> = mapping.acting.iter().map(|m| m.osd).collect();
        let mut chosen: Vec<OsdId> = acting.iter().filter_map(near).collect();
        if chosen.len() == acting.len() {
            return None;
        }
        let others = p.replies.keys().filter(|osd| !acting.contains(osd) && view.is_up(**osd));
        chosen.extend(others.filter_map(near));
        chosen.truncate(mapping.size as usize);
        if chosen.len() < mapping.needed as usize || chosen == acting {
            return None;
        }
        let is_up_set = chosen.iter().eq(mapping.up.iter().map(|m| &m.osd));
        Some(if is_up_set { Vec::new() } else { chosen })
    }

    pub(super) fn choose_authority(&mut self, view: &dyn MapView, fx: &mut Vec<Effect>) {
        let me = self.me;
        let own = self.copy_info();
        let acting: Vec<OsdId> = self.info.mapping.acting.iter().map(|m| m.osd).collect();
        let p = self.peering().expect("called while peering");
        let copies = || {
            let others = p.replies.iter().filter_map(|(osd, i)| Some((*osd, i.as_ref()?)));
            others.chain([(me, &own)])
        };
        let started = copies().map(|(_, i)| i.last_started).max().expect("there is our own");
        let best = copies()
            .filter(|(_, i)| i.state == CopyState::Complete && i.last_started == started)
            .max_by_key(|(osd, i)| (i.head, *osd == me, acting.contains(osd)))
            .map(|(osd, info)| (osd, info.clone()));
        let Some((best, authority)) = best else {
            p.step = Step::Blocked;
            return;
        };
        let Role::Primary(Primary::Peering(p)) = &self.role else { return };
        if let Some(acting) = self.better_acting(view, p, &authority) {
            self.peering().expect("still peering").step = Step::Lending;
            fx.push(Effect::Lend { acting });
            return;
        }
        let p = self.peering().expect("still peering");
        match best {
            osd if osd == me => self.start_members(fx),
            from => {
                p.step = Step::AuthorityLog { from };
                fx.push(Effect::Send { to: from, body: Body::GetLog });
            }
        }
        self.ask_monitor(fx);
    }
}
