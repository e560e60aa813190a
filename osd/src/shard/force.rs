//! PGs that come first when members get what they lack: those that an operator wants, then those with few copies.
//!
//! Of a shard's objects, few are on their way to joiners at a time, and the others wait in line. There, those of
//! forced PGs come first; what is on its way is not held up.

use super::sending::Sending;
use super::{Out, Shard, Turn};
use crate::map::View;
use crate::pg::PgState;
use messenger::messages::force::ForceOrder;
use messenger::messages::internal::pg_state;
use types::PgId;
use types::time::Now;

impl Shard {
    pub fn order_first(&mut self, now: Now, view: &View, order: &ForceOrder, out: &mut Vec<Out>) {
        let bit =
            if order.backfill { pg_state::FORCED_BACKFILL } else { pg_state::FORCED_RECOVERY };
        for pg in &order.pgs {
            let Some(slot) = self.pgs.get_mut(pg).filter(|slot| slot.pg.is_primary()) else {
                continue;
            };
            let is_forced = !order.cancel && slot.pg.state() != PgState::ActiveClean;
            slot.forced = if is_forced { slot.forced | bit } else { slot.forced & !bit };
            slot.changed = true;
            out.push(Out::StateChanged);
        }
        self.begin_transfers(&mut Turn { now, view, out });
    }

    /// Whether the PG's members get what they lack now, or later.
    pub(super) fn note_line(&mut self, id: PgId) {
        let in_line = self.sending.is_waiting(id);
        if let Some(slot) = self.pgs.get_mut(&id).filter(|slot| slot.in_line != in_line) {
            slot.in_line = in_line;
            slot.changed = true;
        }
    }

    /// Forced PGs first, then those with the fewest copies.
    pub(super) fn sort_line(&mut self) {
        let pgs = &self.pgs;
        self.sending.sort_by(|pg| pgs.get(pg).map(|slot| (slot.forced == 0, slot.pg.margin())));
    }
}

impl Sending {
    /// Objects of PGs with a lower rank go to the front of the line. Otherwise it keeps its order.
    fn sort_by<R: Ord>(&mut self, rank: impl Fn(&PgId) -> R) {
        self.later.make_contiguous().sort_by_key(|((pg, ..), _)| rank(pg));
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{NOW, PG, World};
    use super::*;
    use types::{HObject, OsdId};

    #[test]
    fn forced_pgs_go_to_the_front_and_the_others_keep_their_order() {
        let mut sending = Sending::default();
        let seeds = [4, 1, 2, 1, 3];
        for (at, seed) in seeds.into_iter().enumerate() {
            let key = (PgId { seed, ..PG }, OsdId(at as u32), HObject::min());
            sending.later.push_back((key, None));
        }
        sending.sort_by(|pg| pg.seed >= 3);
        let order: Vec<(u32, u32)> =
            sending.later.iter().map(|((pg, osd, _), _)| (pg.seed, osd.0)).collect();
        assert_eq!(order, [(1, 1), (2, 2), (1, 3), (4, 0), (3, 4)]);
        assert!(sending.is_waiting(PgId { seed: 4, ..PG }) && !sending.is_waiting(PG));
    }

    #[test]
    fn a_pg_is_forced_until_it_is_clean_or_that_is_cancelled() {
        let order = |cancel| ForceOrder { pgs: vec![PG], backfill: true, cancel };
        let forced = |w: &mut World, cancel| {
            let (mut out, view) = (Vec::new(), w.view.clone());
            w.shard.order_first(NOW, &view, &order(cancel), &mut out);
            w.shard.pgs[&PG].forced
        };
        assert_eq!(forced(&mut World::new(), false), 0, "it is clean");
        let mut peering = World::with_acting(&[0, 1]);
        assert_eq!(forced(&mut peering, false), pg_state::FORCED_BACKFILL);
        assert_eq!(forced(&mut peering, true), 0);
    }
}
