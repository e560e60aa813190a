//! The first half of peering: which OSDs to query, whose log is authoritative, and which OSDs should serve. [`Survey`] only
//! draws conclusions, and `peering.rs` acts on them.

use super::doubt::Lack;
use super::info::{CopyInfo, CopyState};
use super::interval::{PastInterval, PastIntervals};
use super::peering::Peering;
use super::unfound::{History, gives_versions};
use super::{LEASE, LocalCopy, MapView};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use types::{EVersion, Epoch, Instant, OsdId};

/// A replica that is at most this many versions behind stays in the acting set, because it catches up quickly.
const BEHIND_MAX: u64 = 8;

/// The last activation that any reply reports, and the intervals since then.
pub(super) struct Knowledge {
    pub started: Epoch,
    pub past: PastIntervals,
}

/// Whether the copy has every write that was acknowledged up to the end of the interval that began with `started`.
fn is_whole_since(copy: &CopyInfo, started: Epoch) -> bool {
    copy.state == CopyState::Complete && copy.last_started == started
}

/// Whether the copy existed in an interval after the last activation. A copy on a replaced disk did not, although its OSD
/// has the ID of a member.
fn was_there(copy: &CopyInfo, interval: &PastInterval) -> bool {
    let overlaps = |seen: &PastInterval| seen.first <= interval.last && interval.first <= seen.last;
    copy.last_started > Epoch(0) || copy.past.intervals.iter().any(overlaps)
}

/// What the copy may have lost of `interval`.
fn lack_in(copy: &CopyInfo, interval: &PastInterval) -> Option<Lack> {
    copy.doubt.filter(|doubt| interval.first < doubt.before).map(|doubt| doubt.lack)
}

/// The copy with the authoritative log, and the proof that other logs may be cut back to it: each
/// interval has a witness, or nothing more is to be learned of it. Only a [`Survey`] makes one.
#[derive(Debug)]
pub(super) struct Authority {
    osd: OsdId,
    copy: CopyInfo,
}

impl Authority {
    pub fn osd(&self) -> OsdId {
        self.osd
    }
    pub fn copy(&self) -> &CopyInfo {
        &self.copy
    }
}

/// What follows from the replies so far.
#[derive(Debug)]
pub(super) enum Conclusion {
    /// These OSDs have yet to reply.
    Ask(Vec<OsdId>),
    /// An OSD that cannot reply may have the only copy of an acknowledged write.
    Blocked,
    /// The PG has served, and no OSD has a copy.
    NoCopy,
    /// The best copy is that of this OSD, but it is missing objects or another may have newer ones.
    Damaged(OsdId),
    Whole(Authority),
}

/// What a peering primary knows: its own copy, and the replies so far.
#[derive(Clone, Copy)]
pub(super) struct Survey<'a> {
    pub local: &'a LocalCopy,
    pub peering: &'a Peering,
}

impl Survey<'_> {
    /// Chooses the authoritative log if that is possible. `damaged` has had a read error.
    pub(super) fn conclude(self, view: &dyn MapView, damaged: Option<OsdId>) -> Conclusion {
        let mut silent = Vec::from_iter(self.wanted(view));
        silent.retain(|osd| !self.peering.replies.contains_key(osd));
        if !silent.is_empty() {
            return Conclusion::Ask(silent);
        }
        if !self.blocked_by(view).is_empty() {
            return Conclusion::Blocked;
        }

        let (osd, copy) = self.best_copy(damaged);
        if copy.state != CopyState::Complete || !self.irreplaceable().is_empty() {
            return Conclusion::Damaged(osd);
        }
        let is_blank = self.knowledge().started == Epoch(0) && copy.head.version == 0;
        if is_blank && view.has_served(self.local.id) {
            return Conclusion::NoCopy;
        }
        Conclusion::Whole(Authority { osd, copy })
    }

    pub(super) fn knowledge(self) -> Knowledge {
        let own = (&self.local.info.last_started, &self.local.info.past);
        let others = self.peering.replies.values().flatten().map(|i| (&i.last_started, &i.past));
        let copies: Vec<_> = others.chain([own]).collect();
        let started = *copies.iter().map(|c| c.0).max().expect("there is our own");
        // A copy that took part in the last activation knows every interval since.
        let best = copies
            .iter()
            .filter(|c| *c.0 == started)
            .min_by_key(|c| (c.1.unknown, Reverse(c.1.unknown_from), c.1.intervals.len()))
            .expect("one has the greatest");
        let mut past = best.1.clone();
        past.intervals.retain(|i| i.last >= started);
        if past.unknown {
            // Other copies may have seen the trimmed epochs. A recovery target may even have stored their writes.
            let seen = copies.iter().flat_map(|c| &c.1.intervals);
            for interval in seen.filter(|i| i.first > started) {
                if !past.intervals.contains(interval) {
                    past.intervals.push(interval.clone());
                }
            }
        }
        Knowledge { started, past }
    }

    /// Our copy, and those of the OSDs that have replied.
    pub(super) fn copies(self) -> Vec<(OsdId, CopyInfo)> {
        let others =
            self.peering.replies.iter().filter_map(|(osd, info)| Some((*osd, info.clone()?)));
        others.chain([(self.local.me, self.local.copy_info())]).collect()
    }

    /// The other OSDs that have reported a copy with every acknowledged write.
    pub(super) fn whole_others(self) -> impl Iterator<Item = OsdId> {
        let started = self.knowledge().started;
        self.peering
            .replies
            .iter()
            .filter_map(move |(osd, copy)| is_whole_since(copy.as_ref()?, started).then_some(*osd))
    }

    /// The OSDs that must reply before the authoritative log can be chosen.
    fn wanted(self, view: &dyn MapView) -> BTreeSet<OsdId> {
        let past = self.knowledge().past;
        let mut wanted: BTreeSet<OsdId> =
            past.intervals.iter().flat_map(|i| i.acting.clone()).collect();
        // Any copy that knows the past intervals will do. The acting set is queried first, then the OSDs that had the PG
        // before, and only then all OSDs.
        let has_replied =
            |osd: &OsdId| *osd == self.local.me || self.peering.replies.contains_key(osd);
        if past.unknown && self.local.info.mapping.acting.iter().all(|m| has_replied(&m.osd)) {
            let former = &self.local.former_osds;
            wanted.extend(former);
            if former.iter().all(|osd| has_replied(osd) || !view.is_up(*osd)) {
                wanted.extend(view.osds());
            }
        }
        wanted.extend(self.sole_holders(view));
        wanted.retain(|osd| view.is_up(*osd));
        wanted.extend(self.local.info.mapping.acting.iter().map(|m| m.osd));
        wanted.remove(&self.local.me);
        wanted
    }

    /// The past intervals whose witnesses pass `test`, which gets what each of those may lack.
    fn intervals_where(self, test: impl Fn(&[Option<Lack>]) -> bool) -> Vec<PastInterval> {
        let (Knowledge { started, mut past }, copies) = (self.knowledge(), self.copies());
        past.intervals.retain(|interval| {
            let witnesses = copies.iter().filter(|(osd, copy)| match interval.first <= started {
                true => is_whole_since(copy, started),
                // A member that was not activated in it shows that it never served.
                false => interval.acting.contains(osd) && was_there(copy, interval),
            });
            let lacks = witnesses.map(|(_, copy)| lack_in(copy, interval));
            test(&Vec::from_iter(lacks.filter(|lack| *lack != Some(Lack::Objects))))
        });
        past.intervals
    }

    /// The intervals that may have acknowledged writes which no available complete copy has.
    fn in_doubt(self) -> Vec<PastInterval> {
        self.intervals_where(|witnesses| witnesses.is_empty())
    }

    /// The intervals whose only witness may have lost its last writes. Two such witnesses suffice,
    /// because power cuts tear many journals, and corruption would have to strike both.
    fn unconfirmed(self) -> Vec<PastInterval> {
        self.intervals_where(|witnesses| witnesses == [Some(Lack::LastWrites)])
    }

    /// The intervals for whose other members the PG waits.
    pub(super) fn unproven(self) -> impl Iterator<Item = PastInterval> {
        self.in_doubt().into_iter().chain(self.unconfirmed())
    }

    /// The copies that lack unknown objects, and may have writes that no whole one has.
    fn irreplaceable(self) -> Vec<OsdId> {
        let mut copies = self.copies();
        let started = self.knowledge().started;
        let has_whole =
            started > Epoch(0) && copies.iter().any(|(_, copy)| is_whole_since(copy, started));
        copies.retain(|(osd, copy)| {
            copy.doubt.is_some_and(|doubt| doubt.lack == Lack::Objects)
                && (copy.last_started == started && !has_whole
                    || self.in_doubt().iter().any(|interval| interval.acting.contains(osd)))
        });
        copies.into_iter().map(|(osd, _)| osd).collect()
    }

    /// Whether the replies of `interval` waited for recovery targets, because its acting set was below `min_size`.
    fn counted_targets(self, interval: &PastInterval) -> bool {
        interval.acting.len() < self.local.info.mapping.min_size as usize
    }

    /// Whether copies that miss some objects have acknowledged the writes of `interval`: targets
    /// that counted, or a member under repair. An erasure-coded PG cannot serve from the latter.
    fn has_other_holders(self, interval: &PastInterval) -> bool {
        let is_in_repair = |(osd, copy): &(OsdId, CopyInfo)| {
            copy.state == CopyState::Recovering
                && copy.last_started >= interval.first
                && interval.acting.contains(osd)
        };
        self.counted_targets(interval)
            || !self.local.info.mapping.is_erasure_coded() && self.copies().iter().any(is_in_repair)
    }

    /// The newest version that a copy which lacks unknown objects stands for. If its log is lost,
    /// that is the end of the last interval that it has served, unless another copy has that log.
    fn reach_of_partial(self, copy: &CopyInfo) -> EVersion {
        let started = copy.last_started;
        let has_log = |(_, other): &(OsdId, CopyInfo)| {
            other.state != CopyState::Incomplete
                && (other.last_started >= started || other.head.epoch >= started.0)
        };
        if copy.tail != copy.head || self.copies().iter().any(has_log) {
            return copy.head;
        }

        let served = self.in_doubt().into_iter().filter(|interval| interval.first <= started);
        let ends = served.map(|interval| EVersion { epoch: interval.last.0, version: u64::MAX });
        ends.fold(copy.head, Ord::max)
    }

    /// The recovery targets that alone may have acknowledged writes, because the acting set that they completed has lost
    /// its copies. Where an earlier release has not recorded them, any OSD that was up may have been one.
    fn sole_holders(self, view: &dyn MapView) -> BTreeSet<OsdId> {
        let has_nothing = |osd: &OsdId| {
            *osd == self.local.me || self.peering.replies.contains_key(osd) || view.is_lost(*osd)
        };
        let left = |i: &PastInterval| self.counted_targets(i) && i.acting.iter().all(has_nothing);
        let targets = |PastInterval { first, mut targets, .. }| {
            if targets.is_empty() {
                targets = view.osds();
                targets.retain(|osd| view.is_up(*osd) || view.down_at(*osd) > first);
            }
            targets
        };
        self.unproven().filter(left).flat_map(targets).collect()
    }

    /// The OSDs that are down or cannot supply their copy, are not marked lost, and may have the
    /// only copy of an acknowledged write.
    pub(super) fn blocked_by(self, view: &dyn MapView) -> BTreeSet<OsdId> {
        let known = self.knowledge();
        let mut down: BTreeSet<OsdId> = self.unproven().flat_map(|i| i.acting).collect();
        if known.past.unknown {
            // An OSD that has been down in all unknown epochs has no writes of them.
            down.extend(view.osds().into_iter().filter(|osd| match known.started {
                Epoch(0) => !view.died_before_pool(*osd, self.local.id.pool),
                started => view.down_at(*osd) > started.max(known.past.unknown_from),
            }));
            down.extend(&self.peering.unreadable);
        }
        down.extend(self.sole_holders(view));
        down.retain(|osd| {
            self.peering.unreadable.contains(osd)
                || (!view.is_up(*osd) && !view.is_lost(*osd))
                || self.has_left_copy_behind(view, &known.past, *osd)
        });
        down.extend(self.partial_beyond_cut(view));
        down
    }

    /// Whether an OSD has had the PG on an earlier store, and its present one has not imported it.
    /// It then counts as down, until it has or the operator gives that copy up.
    fn has_left_copy_behind(self, view: &dyn MapView, past: &PastIntervals, osd: OsdId) -> bool {
        let is_missing = |interval: &PastInterval| {
            let has_copy = |(holder, copy): &(OsdId, CopyInfo)| {
                *holder == osd && (was_there(copy, interval) || copy.doubt.is_some())
            };
            (view.lost_at(osd)..view.store_replaced_at(osd)).contains(&interval.first)
                && (interval.acting.contains(&osd)
                    || self.counted_targets(interval) && interval.targets.contains(&osd))
                && !self.copies().iter().any(has_copy)
        };
        !view.is_lost(osd) && past.intervals.iter().any(is_missing)
    }

    /// The copies that lack unknown objects, and may have writes which the only witness has lost.
    /// Neither can replace the other, so the PG waits until the operator gives one up. That
    /// order outlasts the OSD's next boot, because the PG may need it for its `min_size`.
    fn partial_beyond_cut(self, view: &dyn MapView) -> Vec<OsdId> {
        let (started, unconfirmed, copies) =
            (self.knowledge().started, self.unconfirmed(), self.copies());
        let whole = copies.iter().filter(|(_, copy)| is_whole_since(copy, started));
        let Some(newest) = whole.map(|(_, copy)| copy.head).max() else { return Vec::new() };

        let is_beyond = |(osd, copy): &&(OsdId, CopyInfo)| {
            let has_lacked = |interval: &PastInterval| {
                let is_given_up = view.is_lost(*osd) || view.lost_at(*osd) > interval.first;
                interval.acting.contains(osd)
                    && lack_in(copy, interval) == Some(Lack::Objects)
                    && !is_given_up
            };
            let has_log = copy.tail != copy.head;
            unconfirmed.iter().any(has_lacked) && (copy.head > newest || !has_log)
        };
        copies.iter().filter(is_beyond).map(|(osd, _)| *osd).collect()
    }

    /// The copy with the authoritative log. It is complete, unless all complete copies of the last interval are lost.
    fn best_copy(self, damaged: Option<OsdId>) -> (OsdId, CopyInfo) {
        let (Knowledge { started, past }, copies) = (self.knowledge(), self.copies());
        let whole = copies.iter().filter(|(_, copy)| is_whole_since(copy, started));
        let usual = whole.map(|(_, copy)| copy.head).max();
        let shared = self.unconfirmed().into_iter().filter(|i| self.has_other_holders(i));
        let first_in_doubt = self.in_doubt().into_iter().chain(shared).map(|i| i.first).min();
        let lost_from = match started {
            Epoch(0) => Some(Epoch(1)),
            // An interval that began in a trimmed epoch is recorded with a later one.
            _ if past.unknown => {
                let last_known = usual.map_or(0, |head| head.epoch).max(started.0);
                first_in_doubt.map(|first| first.min(Epoch(last_known + 1)))
            }
            _ => first_in_doubt,
        };
        // If no interval is lost, the other witnesses have every acknowledged write, so a damaged
        // one can be avoided. A single one that is in doubt may not.
        let others = copies
            .iter()
            .filter(|(osd, copy)| damaged != Some(*osd) && is_whole_since(copy, started));
        let doubts = Vec::from_iter(others.map(|(_, copy)| copy.doubt));
        let is_enough = lost_from.is_none() && usual.is_some() && !matches!(doubts[..], [Some(_)]);

        let irreplaceable = self.irreplaceable();
        let counts = |copy: &CopyInfo| {
            let is_newer = lost_from.is_some_and(|first| copy.head.epoch >= first.0);
            is_whole_since(copy, started) || is_newer || usual.is_none()
        };
        let rank = |(osd, copy): &(OsdId, CopyInfo)| {
            // An outdated copy ranks above an unfinished backfill, which may have few objects. An empty copy does not.
            let has_all = copy.state != CopyState::Incomplete && copy.head.version > 0;
            let is_partial = irreplaceable.contains(osd);
            let is_whole = copy.state == CopyState::Complete;
            let is_avoided = is_enough && damaged == Some(*osd);
            (
                !is_avoided,
                has_all || is_partial,
                if is_partial { self.reach_of_partial(copy) } else { copy.head },
                copy.head,
                !is_partial,
                is_whole,
                *osd == self.local.me,
                self.local.info.mapping.contains(*osd),
            )
        };
        copies
            .into_iter()
            .filter(|(osd, copy)| counts(copy) || irreplaceable.contains(osd))
            .max_by_key(rank)
            .expect("there is our own")
    }

    /// What our copy has to know to become authoritative while it is missing objects.
    pub(super) fn history(self) -> History {
        let started = self.knowledge().started;
        let in_doubt = self.in_doubt().iter().map(|interval| interval.first).min();
        History { started, in_doubt: in_doubt.unwrap_or(started), served: self.last_followed() }
    }

    /// The first epoch of the last interval from which our own log may have entries. Every member of that interval has
    /// all acknowledged writes that our log names.
    fn last_followed(self) -> Epoch {
        let (known, newest) = (self.knowledge(), Epoch(self.local.log.head().epoch));
        let own = &self.local.info;
        let began = known.past.intervals.iter().chain(&own.past.intervals);
        let last = began.filter(|i| i.first <= newest).max_by_key(|i| (i.first, i.last));
        // Unseen epochs may hide a later interval, unless this one is known to reach the newest entry. A target that
        // restarts and finds the maps trimmed records its interval with the first epoch alone.
        let reaches = |i: &&PastInterval| {
            !known.past.unknown
                || i.last >= newest
                || i.first == i.last && i.first > own.last_started
        };
        last.filter(reaches).map_or(newest, |i| i.first).max(known.started).max(Epoch(1))
    }

    /// Whether a member of an interval in doubt has lost its log. Its objects may be intact, and a backfill would
    /// overwrite them.
    pub(super) fn has_damaged_witness(self) -> bool {
        let (in_doubt, irreplaceable) = (self.in_doubt(), self.irreplaceable());
        let is_damaged = |(osd, copy): &(OsdId, CopyInfo)| {
            let has_lost_log = copy.state == CopyState::Incomplete
                && in_doubt.iter().any(|i| i.acting.contains(osd));
            (has_lost_log || irreplaceable.contains(osd))
                && !gives_versions(copy, self.last_followed())
        };
        self.copies().iter().any(is_damaged)
    }

    /// The time at which the read leases have expired of those members of earlier intervals that have not replied.
    pub(super) fn old_leases_end(self, view: &dyn MapView, interval_began: Instant) -> Instant {
        let known = self.knowledge();
        let silent = |osd: OsdId| {
            osd != self.local.me && !self.peering.replies.contains_key(&osd) && !view.is_dead(osd)
        };
        let ends = known.past.intervals.iter().flat_map(|i| {
            // A lease needs every replica, so it has ended if one of them says so.
            let expired =
                || i.acting.iter().filter_map(|it| self.peering.expired.get(it)).flatten();
            let may_read = move |osd: &OsdId| silent(*osd) && !expired().any(|it| it == osd);
            i.acting.iter().copied().filter(may_read).map(|osd| {
                match i.acting.contains(&self.local.me) {
                    // Every member has to confirm a lease, so it began no later than our last answer.
                    true => view.answered_at(osd) + LEASE,
                    // The members confirmed leases until they learned of this interval, which was no later than their
                    // replies.
                    false => interval_began.max(self.peering.heard_at) + LEASE,
                }
            })
        });
        ends.max().unwrap_or(Instant::ZERO)
    }

    /// A better acting set, if members of the present one are far behind. It has the OSDs that are nearly up to date,
    /// present members first. An empty one stands for the up set.
    pub(super) fn better_acting(
        &self,
        view: &dyn MapView,
        authority: &Authority,
    ) -> Option<Vec<OsdId>> {
        let (mapping, authority) = (&self.local.info.mapping, authority.copy());
        // An empty PG needs no recovery.
        if authority.head.version == 0 {
            return None;
        }
        let own = self.local.copy_info();
        let Knowledge { started, past } = self.knowledge();
        let served = past.intervals.iter().map(|i| i.first).max();
        let copy_of = |osd: &OsdId| match *osd == self.local.me {
            true => Some(&own),
            false => self.peering.replies.get(osd)?.as_ref(),
        };
        let near = |osd: &OsdId| {
            let copy = copy_of(osd)?;
            let (head, newest) = (copy.head.version, authority.head.version);
            // A copy that received writes in the last interval is missing only those that were in flight at its end. They
            // may be many, but under load it would never be admitted if it had to catch up again.
            let followed = served.is_some_and(|first| copy.head.epoch >= first.0);
            let was_member = started > Epoch(0) && is_whole_since(copy, started);
            let near = head.abs_diff(newest) <= BEHIND_MAX || followed || was_member;
            let meets = head >= authority.tail.version;
            (copy.state == CopyState::Complete && meets && near).then_some(*osd)
        };
        let acting: Vec<OsdId> = mapping.acting.iter().map(|m| m.osd).collect();
        let mut chosen: Vec<OsdId> = acting.iter().filter_map(near).collect();
        if chosen.len() == acting.len() {
            return None;
        }
        let others =
            self.peering.replies.keys().filter(|osd| !acting.contains(osd) && view.is_up(**osd));
        chosen.extend(others.filter_map(near));
        let mut chosen = self.cut_to_size(view, chosen)?;
        if !mapping.may_serve_with(&chosen) || chosen == acting {
            return None;
        }
        // The primary should know what a returning replica has missed, which it does not if it has restarted since.
        let is_returning = |osd: &OsdId| {
            let before = Epoch(1)..view.down_at(*osd);
            let was_member = copy_of(osd).is_some_and(|copy| before.contains(&copy.last_started));
            was_member && !chosen.contains(osd) && !mapping.is_erasure_coded()
        };
        let returning = mapping.up.iter().map(|m| m.osd).filter(is_returning);
        let left_at = returning.map(|osd| view.down_at(osd)).min();
        if let Some(left_at) = left_at {
            chosen.sort_by_key(|osd| view.down_at(*osd) > left_at);
        }
        let is_up_set = chosen.iter().eq(mapping.up.iter().map(|m| &m.osd));
        Some(if is_up_set { Vec::new() } else { chosen })
    }

    /// The first `candidates`, up to the pool's size. The last of them gives way to one in another
    /// room if stretch mode needs that, and without such a candidate there is no acting set.
    pub(super) fn cut_to_size(
        self,
        view: &dyn MapView,
        mut candidates: Vec<OsdId>,
    ) -> Option<Vec<OsdId>> {
        let size = candidates.len().min(self.local.info.mapping.size as usize);
        let mut spares = candidates.split_off(size).into_iter();
        while !view.has_enough_rooms(self.local.id.pool, &candidates) {
            *candidates.last_mut()? = spares.next()?;
        }
        Some(candidates)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::View;
    use crate::pg::dirty::Dirty;
    use crate::pg::info::PgInfo;
    use crate::pg::interval::tests::mapping;
    use crate::pg::log::PgLog;
    use maps::osd_map::osd_state;
    use maps::stretch::Phase;
    use maps::{OsdInfo, OsdMap};
    use types::{EVersion, Fsid, PgId, PoolId, UTime};

    fn past(intervals: &[(u32, u32, &[u32])]) -> PastIntervals {
        let mut past = PastIntervals { unknown: true, ..PastIntervals::default() };
        for (first, last, acting) in intervals {
            let members: Vec<_> = acting.iter().map(|osd| (*osd, 1)).collect();
            past.add(Epoch(*first), Epoch(*last), &mapping(&members, 1));
        }
        past
    }

    /// osd.1 served with osd.0 from epoch 105 to 118, and has missed the maps since. osd.0 has lost its disk.
    fn outdated_copy() -> LocalCopy {
        let own_head = EVersion { epoch: 118, version: 518 };
        let info = PgInfo {
            state: CopyState::Complete,
            last_started: Epoch(105),
            log_tail: own_head,
            log_head: own_head,
            last_user_version: 0,
            since: Epoch(133),
            mapping: mapping(&[(1, 131), (2, 133)], 3),
            past: past(&[(105, 105, &[1, 0])]),
        };
        let id = PgId { pool: PoolId(1), seed: 0 };
        LocalCopy::new(id, OsdId(1), info, PgLog::new(own_head), Dirty::default())
    }

    /// Beside [`outdated_copy`], osd.2 was last activated long ago, and has stored writes as a recovery target.
    fn best_beside_target(head: EVersion, seen: &[(u32, u32, &[u32])]) -> OsdId {
        let local = outdated_copy();
        let target =
            CopyInfo { last_started: Epoch(43), head, past: past(seen), ..local.copy_info() };
        let replies = [(OsdId(0), None), (OsdId(2), Some(target))].into();
        Peering { replies, ..Peering::default() }.survey(&local).best_copy(None).0
    }

    #[test]
    fn writes_that_only_a_target_has_left_count_although_the_maps_are_trimmed() {
        let head = EVersion { epoch: 120, version: 523 };
        assert_eq!(best_beside_target(head, &[(105, 118, &[1, 0]), (119, 125, &[0])]), OsdId(2));
        assert_eq!(
            best_beside_target(head, &[(122, 125, &[0])]),
            OsdId(2),
            "it saw that start late"
        );
    }

    /// Returns what [`outdated_copy`] waits for, if osd.0 was the only member from epoch 119 and osd.2 is down.
    fn blocked_by(min_size: u32, down_at: u32, targets: &[u32]) -> Vec<OsdId> {
        let mut local = outdated_copy();
        local.info.mapping.min_size = min_size;
        local.info.past = past(&[(105, 118, &[1, 0]), (119, 125, &[0])]);
        local.info.past.unknown = false;
        local.info.past.intervals[1].targets = targets.iter().copied().map(OsdId).collect();
        awaited_by(&local, down_at)
    }

    /// Returns what a primary waits for, if osd.0 has no copy and osd.2 is down.
    fn awaited_by(local: &LocalCopy, down_at: u32) -> Vec<OsdId> {
        awaited_beside(local, down_at, OsdInfo::default())
    }

    /// The same, with what the map knows of osd.0.
    fn awaited_beside(local: &LocalCopy, down_at: u32, blank: OsdInfo) -> Vec<OsdId> {
        let mut map = OsdMap::new(Fsid([1; 16]), UTime::default());
        map.set_max_osd(3);
        map.info[0] = blank;
        map.state[..2].fill(osd_state::EXISTS | osd_state::UP);
        map.state[2] = osd_state::EXISTS;
        (map.info[2].up_from, map.info[2].down_at) = (Epoch(1), Epoch(down_at));
        let view = View::new(map.into(), true, Default::default());
        let peering = Peering { replies: [(OsdId(0), None)].into(), ..Peering::default() };
        peering.survey(local).blocked_by(&view).into_iter().collect()
    }

    #[test]
    fn only_a_replica_of_its_interval_can_report_that_a_lease_has_ended() {
        let mut local = outdated_copy();
        local.info.past = past(&[(119, 125, &[0, 2])]);
        let began = Instant(1);
        let end_if = |reporter: u32, expired: u32| {
            let map = OsdMap::new(Fsid([1; 16]), UTime::default());
            let view = View::new(map.into(), true, Default::default());
            let peering = Peering {
                replies: [(OsdId(0), None), (OsdId(3), None)].into(),
                expired: [(OsdId(reporter), vec![OsdId(expired)])].into(),
                ..Peering::default()
            };
            peering.survey(&local).old_leases_end(&view, began)
        };

        assert_eq!(end_if(0, 2), Instant::ZERO);
        assert_eq!(end_if(0, 4), began + LEASE);
        assert_eq!(end_if(3, 2), began + LEASE);
    }

    #[test]
    fn a_replica_reports_a_lease_as_ended_when_its_last_reply_is_that_old() {
        let mut local = outdated_copy();
        local.info.past = past(&[(119, 125, &[1, 2])]);
        let (replied, mut answered) = (Instant(7), crate::map::Answered::default());
        answered.note(OsdId(2), replied);
        let view = View::new(OsdMap::new(Fsid([1; 16]), UTime::default()).into(), true, answered);

        assert_eq!(local.expired_leases(Instant(6) + LEASE, &view), []);
        assert_eq!(local.expired_leases(replied + LEASE, &view), [OsdId(2)]);
    }

    #[test]
    fn unknown_epochs_make_a_pg_wait_only_for_osds_that_were_up_in_them() {
        let mut local = outdated_copy();
        local.info.past = past(&[(105, 118, &[1, 2])]);
        local.info.past.unknown_from = Epoch(119);
        local.info.past.note_unknown_from(Epoch(130));
        assert_eq!(awaited_by(&local, 119), []);
        assert_eq!(awaited_by(&local, 120), [OsdId(2)], "it may have served in epoch 119");

        local.info.state = CopyState::Recovering;
        assert_eq!(awaited_by(&local, 119), [OsdId(2)], "it has the only complete copy");
    }

    #[test]
    fn a_new_store_gives_up_nothing_that_its_osd_has_served() {
        let awaited = |local: &LocalCopy, replaced_at, lost_at| {
            let (up_from, down_at, lost_at) = (Epoch(130), Epoch(126), Epoch(lost_at));
            let mut blank = OsdInfo { up_from, down_at, lost_at, ..OsdInfo::default() };
            blank.set_store_replaced_at(Epoch(replaced_at));
            awaited_beside(local, 1, blank)
        };

        let mut local = outdated_copy();
        assert_eq!(awaited(&local, 130, 0), [OsdId(0)], "it may have served in a trimmed epoch");
        local.info.past.unknown = false;
        assert_eq!(awaited(&local, 130, 0), [], "osd.1 has all writes");
        local.info.past.add(Epoch(119), Epoch(125), &mapping(&[(0, 1)], 1));
        assert_eq!(awaited(&local, 130, 0), [OsdId(0)]);
        assert_eq!(awaited(&local, 130, 126), [], "the operator has given it up");
        assert_eq!(awaited(&local, 100, 0), [], "the present store would have the copy");
    }

    #[test]
    fn stretch_mode_keeps_an_osd_of_each_room_in_a_shortened_acting_set() {
        let mut map = OsdMap::new(Fsid([1; 16]), UTime::default());
        let mut crush = crush::CrushMap::new();
        crush.types.extend([(0, "osd".into()), (1, "room".into())]);
        for (osd, room) in [(0, "a"), (1, "a"), (2, "a"), (3, "a"), (4, "b")] {
            let location = [("room".to_owned(), room.to_owned())].into();
            crush.create_or_move_item(osd, 1 << 16, &format!("osd.{osd}"), &location).unwrap();
        }
        map.set_crush(crush);
        let mut pool = maps::PgPool::new_replicated(3, 1, 0, Epoch(1), UTime::default());
        (map.stretch, pool.stretch) =
            (Some(Phase::Healthy.for_map(1)), Some(Phase::Healthy.for_pool(1)));
        map.pools.insert(PoolId(1), pool);

        let (view, local) = (View::new(map.into(), true, Default::default()), outdated_copy());
        let cut = |count| {
            Peering::default().survey(&local).cut_to_size(&view, (0..count).map(OsdId).collect())
        };
        assert_eq!([cut(4), cut(5)], [None, Some([0, 1, 4].map(OsdId).into())]);
    }

    #[test]
    fn a_pg_waits_for_an_osd_that_may_have_been_the_only_target() {
        assert_eq!(blocked_by(2, 125, &[2]), [OsdId(2)]);
        assert_eq!(blocked_by(2, 125, &[1]), [], "it never had the PG");
        assert_eq!(blocked_by(1, 125, &[2]), [], "writes did not wait for a target");
        assert_eq!(blocked_by(2, 125, &[]), [OsdId(2)], "the targets were not recorded");
        assert_eq!(blocked_by(2, 110, &[]), [], "it was down before that interval");
    }

    #[test]
    fn a_new_copy_asks_all_osds_only_if_the_former_ones_do_not_know_the_past() {
        let mut map = OsdMap::new(Fsid([1; 16]), UTime::default());
        map.set_max_osd(8);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
        map.state[5] = osd_state::EXISTS;
        map.info.iter_mut().for_each(|info| info.up_from = Epoch(1));
        let view = View::new(map.into(), true, Default::default());
        let mut local = outdated_copy();
        let mut known = local.copy_info();
        known.past = PastIntervals { unknown: false, ..past(&[(105, 132, &[4, 6])]) };
        (local.info.last_started, local.info.past) = (Epoch(0), past(&[]));
        local.former_osds = vec![OsdId(4), OsdId(5)];
        let wanted = |replies: &[(u32, Option<&CopyInfo>)]| -> Vec<u32> {
            let replies = replies.iter().map(|(osd, copy)| (OsdId(*osd), copy.cloned())).collect();
            let peering = Peering { replies, ..Peering::default() };
            peering.survey(&local).wanted(&view).into_iter().map(|osd| osd.0).collect()
        };
        assert_eq!(wanted(&[]), [2]);
        assert_eq!(wanted(&[(2, None)]), [2, 4]);
        assert_eq!(wanted(&[(2, None), (4, Some(&known))]), [2, 4, 6]);
        assert_eq!(wanted(&[(2, None), (4, None)]), [0, 2, 3, 4, 6, 7]);
    }

    #[test]
    fn writes_that_a_member_of_their_interval_lacks_do_not_count() {
        let head = EVersion { epoch: 118, version: 519 };
        assert_eq!(best_beside_target(head, &[(110, 118, &[1, 0])]), OsdId(1));
        assert_eq!(best_beside_target(head, &[(105, 118, &[1, 0]), (119, 125, &[0])]), OsdId(1));
    }
}
