//! The scrub slots of one OSD, of which there are `osd_max_scrubs`. Core 0 keeps them for all cores.
//!
//! A primary repeats its request for as long as it waits or scrubs. So a slot whose release was lost, or whose primary
//! has crashed, becomes free without any knowledge of PGs and maps.

use messenger::messages::scrub::{ScrubSlot, SlotStep};
use std::time::Duration;
use types::{Instant, OsdId, PgId};

/// The time after which a request is forgotten unless it is repeated.
pub const EXPIRY: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Claim {
    primary: OsdId,
    pg: PgId,
    number: u32,
    is_ordered: bool,
    is_granted: bool,
    expires_at: Instant,
}

impl Claim {
    fn reply(&self) -> (OsdId, ScrubSlot) {
        let step = if self.is_granted { SlotStep::Granted } else { SlotStep::Queued };
        (self.primary, ScrubSlot { pg: self.pg, number: self.number, step })
    }
}

#[derive(Debug, Default)]
pub struct Slots {
    /// In the order of arrival, and at most one for each PG and primary.
    claims: Vec<Claim>,
}

impl Slots {
    /// Takes a request or a release, and returns the replies. Ordered scrubs get a slot before those that are only due.
    pub fn on_message(
        &mut self,
        now: Instant,
        limit: usize,
        primary: OsdId,
        ScrubSlot { pg, number, step }: ScrubSlot,
    ) -> Vec<(OsdId, ScrubSlot)> {
        let is_request = matches!(step, SlotStep::Request | SlotStep::OrderedRequest);
        let is_same = |claim: &Claim| (claim.primary, claim.pg) == (primary, pg);
        self.claims.retain(|claim| match is_same(claim) {
            true => is_request && claim.number == number,
            false => now < claim.expires_at,
        });
        if is_request {
            let (is_ordered, expires_at) = (step == SlotStep::OrderedRequest, now + EXPIRY);
            let new = Claim { primary, pg, number, is_ordered, is_granted: false, expires_at };
            match self.claims.iter_mut().find(|claim| is_same(claim)) {
                Some(claim) => *claim = Claim { is_granted: claim.is_granted, ..new },
                None => self.claims.push(new),
            }
        }
        let mut replies = Vec::new();
        for _ in self.claims.iter().filter(|claim| claim.is_granted).count()..limit {
            let waiting = self.claims.iter_mut().filter(|claim| !claim.is_granted);
            let Some(claim) = waiting.min_by_key(|claim| !claim.is_ordered) else { break };
            claim.is_granted = true;
            replies.extend((!is_same(claim)).then(|| claim.reply()));
        }
        replies.extend(self.claims.iter().find(|claim| is_same(claim)).map(Claim::reply));
        replies
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SlotStep::*;
    use types::PoolId;

    /// Sends a message about PG `seed` at `second`, and returns the seeds and steps of the replies.
    fn send(slots: &mut Slots, second: u64, seed: u32, step: SlotStep) -> Vec<(u32, SlotStep)> {
        let message = ScrubSlot { pg: PgId { pool: PoolId(1), seed }, number: 1, step };
        let now = Instant::ZERO + Duration::from_secs(second);
        let replies = slots.on_message(now, 1, OsdId(0), message);
        replies.into_iter().map(|(_, reply)| (reply.pg.seed, reply.step)).collect()
    }

    #[test]
    fn ordered_scrubs_come_first_and_the_others_in_turn() {
        let slots = &mut Slots::default();
        assert_eq!(send(slots, 0, 1, Request), [(1, Granted)]);
        for (seed, step) in [(3, Request), (2, Request), (4, OrderedRequest), (3, Request)] {
            assert_eq!(send(slots, 0, seed, step), [(seed, Queued)]);
        }
        for (released, next) in [(1, 4), (4, 3), (3, 2)] {
            assert_eq!(send(slots, 0, released, Release), [(next, Granted)]);
        }
    }

    #[test]
    fn a_slot_is_kept_only_while_its_request_is_repeated() {
        let slots = &mut Slots::default();
        send(slots, 0, 1, Request);
        assert_eq!(send(slots, 4, 1, Request), [(1, Granted)]);
        assert_eq!(send(slots, 8, 2, Request), [(2, Queued)]);
        assert_eq!(send(slots, 9, 2, Request), [(2, Granted)]);
    }
}
