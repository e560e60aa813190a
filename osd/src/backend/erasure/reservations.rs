//! Limits how many stripes all PGs of a shard fold or rebuild at a time. Each such stripe is in
//! memory, and its chunks are queued on the network and the devices ahead of clients' requests.

use crate::context::task::{Answer, Io, Token};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

/// The reservations of a shard for folds, and for rebuilds with `osd_max_backfills` at 1.
pub const STRIPES_IN_FLIGHT: usize = 8;

/// A rank, and a token that keeps the order of arrival.
type Place = (u32, Token);

#[derive(Clone)]
pub struct Reservations(Rc<RefCell<Queue>>);

struct Queue {
    limit: usize,
    granted: usize,
    waiting: BTreeSet<Place>,
}

/// Dropping it frees the reservation, or leaves the queue.
pub struct Reservation {
    all: Reservations,
    io: Io,
    place: Place,
}

impl Default for Reservations {
    fn default() -> Self {
        let queue = Queue { limit: STRIPES_IN_FLIGHT, granted: 0, waiting: BTreeSet::new() };
        Self(Rc::new(RefCell::new(queue)))
    }
}

impl Reservations {
    /// Waits for a reservation. The lowest rank gets the next one.
    pub async fn take(&self, io: &Io, rank: u32) -> Reservation {
        let pending = io.pending();
        let place = (rank, pending.token());
        self.0.borrow_mut().waiting.insert(place);
        let reservation = Reservation { all: self.clone(), io: io.clone(), place };
        self.grant(io);
        pending.await;
        reservation
    }

    pub fn set_limit(&self, io: &Io, limit: usize) {
        self.0.borrow_mut().limit = limit;
        self.grant(io);
    }

    fn grant(&self, io: &Io) {
        let mut queue = self.0.borrow_mut();
        while queue.granted < queue.limit
            && let Some((_, token)) = queue.waiting.pop_first()
        {
            queue.granted += 1;
            io.answer(token, Answer::Done);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut queue = self.all.0.borrow_mut();
        if !queue.waiting.remove(&self.place) {
            queue.granted -= 1;
        }
        drop(queue);
        self.all.grant(&self.io);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use types::{Epoch, Instant, PgId, PoolId};

    #[test]
    fn the_lowest_rank_goes_first_and_a_cancelled_task_frees_its_reservation() {
        let (io, all, granted) =
            (Io::default(), Reservations::default(), Rc::new(RefCell::new(vec![])));
        let pg = |seed| PgId { pool: PoolId(1), seed };
        all.set_limit(&io, 1);
        for (seed, rank) in [(0, 5), (1, 2), (2, 0), (3, 1), (4, 2)] {
            let (handle, all, granted) = (io.clone(), all.clone(), granted.clone());
            io.spawn(Some(pg(seed)), async move {
                let _reservation = all.take(&handle, rank).await;
                granted.borrow_mut().push(seed);
                handle.sleep(Duration::from_secs(1)).await;
            });
        }
        let granted_by = |seconds| {
            io.advance(Instant::ZERO + Duration::from_secs(seconds), Epoch(1));
            assert!(io.next_call().is_none());
            granted.take()
        };
        assert_eq!(granted_by(0), [0]);
        [2, 0].into_iter().for_each(|seed| io.cancel(pg(seed)));
        assert_eq!([0, 1, 2].map(granted_by), [[3], [1], [4]]);
    }
}
