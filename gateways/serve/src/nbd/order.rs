//! Keeps a write that its client has given up from landing after its repeat.
//!
//! After a timeout, Linux closes a connection and repeats its requests on another, which has its
//! own thread and its own sessions with the OSDs. The repeat may arrive before the close is seen.
//! So a change waits for the overlapping ones that other connections have begun. One that may have
//! been read too late for that is in [`Doubt`], until the end of its connection shows what it is.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// No client gives a request up sooner than this.
const SILENCE: Duration = Duration::from_secs(1);
/// Beyond this many ranges, all bytes count as changed during a connection's silence.
const MISSED_MAX: usize = 1024;

/// The changes in flight on all connections of a server.
#[derive(Debug, Clone, Default)]
pub struct Order(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// By offset and number.
    changes: BTreeMap<(u64, u64), Change>,
    /// No change in flight has more bytes.
    longest: u64,
    /// The numbers of changes and of connections so far.
    begun: u64,
    connections: u64,
    /// The connections whose close a network may delay, by ID.
    remote: BTreeMap<u64, Remote>,
}

#[derive(Debug)]
struct Remote {
    /// When it last began a change, and when it first did so after a silence.
    heard_at: Instant,
    resumed_at: Instant,
    /// What others have changed during that silence. These may be repeats of what it has yet to
    /// deliver.
    missed: Vec<Range<u64>>,
}

/// How a client is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// Its close is seen at once.
    Local,
    /// Its close arrives behind its data.
    Remote,
}

/// Whether a change may have been repeated already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    None,
    /// It comes after a silence, in which another connection has changed the same bytes.
    Late,
    /// Its client has closed the connection, and another one has made changes.
    HungUp,
}

#[derive(Debug)]
struct Change {
    connection: u64,
    end: u64,
    /// Dropping these wakes the changes that wait for this one.
    followers: Vec<oneshot::Sender<()>>,
}

/// One connection's side of an [`Order`].
#[derive(Debug)]
pub struct Connection {
    order: Order,
    id: u64,
    /// The client has given nothing up before the change with this number.
    open_at: u64,
}

/// A change's place in the order, which it keeps until it is dropped.
#[derive(Debug)]
pub struct Place {
    order: Order,
    key: (u64, u64),
    earlier: Vec<oneshot::Receiver<()>>,
    pub doubt: Doubt,
}

impl Order {
    pub fn connect(&self, link: Link, now: Instant) -> Connection {
        let mut state = self.lock();
        state.connections += 1;
        let (id, remote) =
            (state.connections, Remote { heard_at: now, resumed_at: now, missed: Vec::new() });
        state.remote.extend((link == Link::Remote).then_some((id, remote)));
        Connection { order: self.clone(), id, open_at: state.begun }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("nothing panics under the lock")
    }
}

impl Connection {
    /// Begins a change of these bytes.
    pub fn begin(
        &mut self,
        bytes: Range<u64>,
        now: Instant,
        has_hung_up: impl FnOnce() -> bool,
    ) -> Place {
        let mut place = self.enter(bytes, now);

        // A client that is still there now will repeat the change only behind it.
        let (_, number) = place.key;
        match number == self.open_at + 1 || !has_hung_up() {
            true => self.open_at = number,
            false => place.doubt = Doubt::HungUp,
        }
        place
    }

    fn enter(&self, bytes: Range<u64>, now: Instant) -> Place {
        let mut state = self.order.lock();
        let nearby = (bytes.start.saturating_sub(state.longest), 0)..(bytes.end, 0);
        let mut earlier = Vec::new();
        for (_, change) in state.changes.range_mut(nearby) {
            if change.connection != self.id && change.end > bytes.start {
                let (ended, has_ended) = oneshot::channel();
                change.followers.push(ended);
                earlier.push(has_ended);
            }
        }

        let mut doubt = Doubt::None;
        for (id, remote) in &mut state.remote {
            if *id != self.id {
                remote.on_change_of_other(&bytes, now);
            } else if remote.on_own_change(&bytes, now) {
                doubt = Doubt::Late;
            }
        }

        state.begun += 1;
        state.longest = state.longest.max(bytes.end - bytes.start);
        let key = (bytes.start, state.begun);
        state
            .changes
            .insert(key, Change { connection: self.id, end: bytes.end, followers: Vec::new() });
        Place { order: self.order.clone(), key, earlier, doubt }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.order.lock().remote.remove(&self.id);
    }
}

impl Remote {
    fn on_change_of_other(&mut self, bytes: &Range<u64>, now: Instant) {
        if now < self.heard_at + SILENCE {
            return;
        }

        if self.missed.len() < MISSED_MAX {
            self.missed.push(bytes.clone());
        } else {
            self.missed[0] = 0..u64::MAX;
        }
    }

    /// Returns whether another connection has changed these bytes during the last silence.
    fn on_own_change(&mut self, bytes: &Range<u64>, now: Instant) -> bool {
        if now >= std::mem::replace(&mut self.heard_at, now) + SILENCE {
            self.resumed_at = now;
        }
        let is_missed = self.missed.iter().any(|it| it.start < bytes.end && bytes.start < it.end);
        if now >= self.resumed_at + SILENCE {
            self.missed.clear();
        }
        is_missed
    }
}

impl Place {
    /// Waits until the overlapping changes before this one have ended.
    pub async fn reached(&mut self) {
        for has_ended in self.earlier.drain(..) {
            _ = has_ended.await;
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut state = self.order.lock();
        state.changes.remove(&self.key);
        if state.changes.is_empty() {
            state.longest = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Waker};

    fn is_reached(place: &mut Place) -> bool {
        place
            .earlier
            .iter_mut()
            .all(|it| pin!(it).poll(&mut Context::from_waker(Waker::noop())).is_ready())
    }

    fn two(link: Link, now: Instant) -> [Connection; 2] {
        let order = Order::default();
        [(); 2].map(|()| order.connect(link, now))
    }

    #[test]
    fn a_change_waits_only_for_overlapping_ones_of_other_connections() {
        let now = Instant::now();
        let [mut old, mut new] = two(Link::Local, now);
        let stalled = old.begin(10..20, now, || false);
        assert!(is_reached(&mut old.begin(10..20, now, || false)));

        let [mut before, mut inside, mut after] =
            [0..10, 19..30, 20..30].map(|bytes| new.begin(bytes, now, || false));
        assert_eq!([&mut before, &mut inside, &mut after].map(is_reached), [true, false, true]);
        drop(stalled);
        assert!(is_reached(&mut inside));
    }

    #[test]
    fn the_changes_of_a_closed_connection_are_in_doubt_once_another_has_made_one() {
        let now = Instant::now();
        let [mut old, mut new] = two(Link::Local, now);
        assert_eq!(old.begin(0..1, now, || true).doubt, Doubt::None);

        new.begin(5..6, now, || false);
        assert_eq!([5..6, 7..8].map(|it| old.begin(it, now, || true).doubt), [Doubt::HungUp; 2]);
    }

    #[test]
    fn a_remote_change_is_late_if_another_has_had_its_bytes_during_a_silence() {
        for (count, beside) in [(1, Doubt::None), (MISSED_MAX + 1, Doubt::Late)] {
            let start = Instant::now();
            let ([mut old, mut new], now) = (two(Link::Remote, start), start + SILENCE);
            new.begin(0..1, start, || false);
            (0..count).for_each(|_| drop(new.begin(5..6, now, || false)));

            let doubts = [0..1, 5..6].map(|bytes| old.begin(bytes, now, || false).doubt);
            assert_eq!(doubts, [beside, Doubt::Late]);
            (1..=2).for_each(|half| drop(old.begin(0..1, now + half * SILENCE / 2, || false)));
            assert_eq!(old.begin(5..6, now + SILENCE, || false).doubt, Doubt::None);
        }
    }
}
