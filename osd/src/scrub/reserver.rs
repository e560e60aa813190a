//! Gets a scrub slot on every OSD of a PG, for the next scrub of one shard.
//!
//! All primaries take the slots one at a time, in the order of the OSDs' IDs, so they cannot wait for each other in a cycle.
//! An OSD that does not reply is not waited for, because releases before 0.4.0 ignore the request.

use super::slots::EXPIRY;
use crate::context::Out;
use messenger::messages::scrub::{ScrubSlot, SlotStep};
use std::collections::BTreeSet;
use std::time::Duration;
use types::{Epoch, Instant, OsdId, PgId};

const REPEAT_EVERY: Duration = Duration::from_secs(1);
/// How long an OSD has for its first reply.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Reservation {
    pg: PgId,
    since: Epoch,
    /// In ascending order. The first `asked` of them have been asked.
    osds: Vec<OsdId>,
    asked: usize,
    /// While the last of those has not granted its slot: when it counts as silent.
    awaited_until: Option<Instant>,
    is_ordered: bool,
    poll_at: Instant,
}

#[derive(Debug, Default)]
pub struct Reserver {
    current: Option<Reservation>,
    /// The number of the current reservation.
    number: u32,
    /// The OSDs that have not replied since they were last waited for.
    silent: BTreeSet<OsdId>,
}

impl Reserver {
    pub fn pg(&self) -> Option<PgId> {
        self.current.as_ref().map(|current| current.pg)
    }

    /// Requests slots on `osds` for one interval of a PG, and gives up any others. [`Self::poll`] must follow.
    pub fn request(
        &mut self,
        (pg, since): (PgId, Epoch),
        osds: impl Iterator<Item = OsdId>,
        is_ordered: bool,
        out: &mut Vec<Out>,
    ) {
        if let Some(same) = self.current.as_mut().filter(|r| (r.pg, r.since) == (pg, since)) {
            same.is_ordered = is_ordered;
            return;
        }
        self.release(out);
        self.number = self.number.wrapping_add(1);
        let osds = BTreeSet::from_iter(osds).into_iter().collect();
        let (asked, awaited_until, poll_at) = (0, None, Instant::ZERO);
        self.current =
            Some(Reservation { pg, since, osds, asked, awaited_until, is_ordered, poll_at });
    }

    pub fn release(&mut self, out: &mut Vec<Out>) {
        let Some(Reservation { pg, osds, asked, .. }) = self.current.take() else { return };
        let message = ScrubSlot { pg, number: self.number, step: SlotStep::Release };
        out.extend(osds[..asked].iter().map(|to| Out::ScrubSlot { to: *to, message }));
    }

    /// Asks the next OSD if the last one has granted its slot, and repeats the earlier requests.
    pub fn poll(&mut self, now: Instant, out: &mut Vec<Out>) {
        let Some(current) = self.current.as_mut().filter(|r| now >= r.poll_at) else { return };
        current.poll_at = now + REPEAT_EVERY;
        if current.awaited_until.take_if(|until| now >= *until).is_some() {
            self.silent.insert(current.osds[current.asked - 1]);
        }
        while current.awaited_until.is_none()
            && let Some(next) = current.osds.get(current.asked)
        {
            current.asked += 1;
            current.awaited_until = (!self.silent.contains(next)).then_some(now + PATIENCE);
        }
        let step = if current.is_ordered { SlotStep::OrderedRequest } else { SlotStep::Request };
        let message = ScrubSlot { pg: current.pg, number: self.number, step };
        let asked = &current.osds[..current.asked];
        out.extend(asked.iter().map(|to| Out::ScrubSlot { to: *to, message }));
    }

    pub fn on_reply(&mut self, now: Instant, from: OsdId, reply: ScrubSlot) {
        self.silent.remove(&from);
        let Some(current) = &mut self.current else { return };
        let is_awaited = current.awaited_until.is_some() && current.osds[current.asked - 1] == from;
        match reply.step {
            _ if !is_awaited || (reply.pg, reply.number) != (current.pg, self.number) => {}
            SlotStep::Granted => (current.awaited_until, current.poll_at) = (None, now),
            _ => current.awaited_until = Some(now + EXPIRY),
        }
    }

    pub fn is_granted(&self) -> bool {
        self.current.as_ref().is_some_and(|r| r.asked == r.osds.len() && r.awaited_until.is_none())
    }

    pub fn next_deadline(&self) -> Instant {
        self.current.as_ref().map_or(Instant::NEVER, |current| current.poll_at)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Slots;
    use super::*;
    use types::PoolId;

    /// Four OSDs with one slot each, and a primary for each of their orders in `PGS`.
    struct World {
        now: Instant,
        slots: [Option<Slots>; 4],
        primaries: [Reserver; 4],
    }

    const PGS: [[u32; 3]; 4] = [[0, 1, 2], [1, 2, 3], [2, 3, 0], [3, 0, 1]];

    impl World {
        fn new() -> Self {
            let slots = [(); 4].map(|()| Some(Slots::default()));
            Self { now: Instant::ZERO, slots, primaries: Default::default() }
        }

        fn request(&mut self, primary: usize) {
            let pg = PgId { pool: PoolId(1), seed: primary as u32 };
            let osds = PGS[primary].map(OsdId).into_iter();
            self.primaries[primary].request((pg, Epoch(1)), osds, false, &mut Vec::new());
        }

        fn act(&mut self, primary: usize, f: impl FnOnce(&mut Reserver, &mut Vec<Out>)) {
            let mut out = Vec::new();
            f(&mut self.primaries[primary], &mut out);
            for out in out {
                let Out::ScrubSlot { to, message } = out else { panic!("{out:?}") };
                let Some(slots) = &mut self.slots[to.0 as usize] else { continue };
                for (osd, reply) in slots.on_message(self.now, 1, OsdId(primary as u32), message) {
                    self.primaries[osd.0 as usize].on_reply(self.now, to, reply);
                }
            }
        }

        /// Returns the primaries that may scrub after `seconds` have passed.
        fn pass(&mut self, seconds: u64) -> Vec<usize> {
            for _ in 0..=seconds * 10 + 4 {
                let now = self.now;
                (0..4).for_each(|at| self.act(at, |reserver, out| reserver.poll(now, out)));
                self.now = now + Duration::from_millis(100);
            }
            (0..4).filter(|at| self.primaries[*at].is_granted()).collect()
        }
    }

    #[test]
    fn primaries_that_share_osds_all_get_their_turn() {
        let (mut w, mut served) = (World::new(), BTreeSet::new());
        (0..4).for_each(|primary| w.request(primary));
        for _ in 0..8 {
            let [primary] = w.pass(20)[..] else { panic!("exactly one of them scrubs") };
            served.insert(primary);
            w.act(primary, Reserver::release);
            w.request(primary);
        }
        assert_eq!(served.len(), 4);
    }

    #[test]
    fn an_osd_of_an_earlier_release_delays_only_the_first_scrub() {
        let mut w = World::new();
        w.slots[1] = None;
        w.request(0);
        assert!(w.pass(1).is_empty());
        assert_eq!(w.pass(1), [0]);
        w.act(0, Reserver::release);
        w.request(0);
        assert_eq!(w.pass(0), [0]);
    }
}
