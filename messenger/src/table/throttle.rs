//! A bound on the memory of large messages over all accepted connections, as Ceph's `osd_client_message_size_cap`.
//!
//! A large message counts from the arrival of its head until the node releases it. One that does not fit stays in the
//! socket, and its connection waits in the order of arrival. Small messages never wait here.
//!
//! Requests can be stuck, for example behind a PG that is down, and must not block all others. So if no large message has
//! arrived or been released for a whole [`PATIENCE`], those that are held stop counting.

use crate::api::SHARED_BYTES;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::Instant;
use types::node::ConnId;

pub(super) const PATIENCE: Duration = Duration::from_secs(3);

/// The bytes that count for one connection.
#[derive(Debug, Default)]
struct Claim {
    /// The frame that is being received.
    receiving: usize,
    /// The messages that have been delivered.
    held: usize,
}

#[derive(Debug)]
pub(super) struct Throttle {
    bytes_max: usize,
    /// The sum of all claims.
    used: usize,
    claims: BTreeMap<ConnId, Claim>,
    /// Each with the size of its next frame.
    waiting: VecDeque<(ConnId, usize)>,
    has_progressed: bool,
    check_at: Instant,
}

impl Throttle {
    pub fn new(bytes_max: usize) -> Self {
        let (claims, waiting) = Default::default();
        Self {
            bytes_max,
            used: 0,
            claims,
            waiting,
            has_progressed: false,
            check_at: Instant::NEVER,
        }
    }

    /// Whether a connection may receive a frame of this size. If not, [`Throttle::next_admitted`] returns it later.
    pub fn admit(&mut self, now: Instant, conn: ConnId, bytes: usize) -> bool {
        let has_begun = self.claims.get(&conn).is_some_and(|claim| claim.receiving > 0);
        if has_begun || self.waiting.is_empty() && self.fits(bytes) {
            self.update(conn, |claim| claim.receiving = bytes);
            return true;
        }
        if self.waiting.is_empty() {
            (self.has_progressed, self.check_at) = (false, now + PATIENCE);
        }
        SHARED_BYTES.note_reached();
        self.waiting.push_back((conn, bytes));
        false
    }

    /// Admits the first connection that waits if its frame fits, and returns it with the frame's size.
    pub fn next_admitted(&mut self) -> Option<(ConnId, usize)> {
        let (conn, bytes) = *self.waiting.front().filter(|(_, bytes)| self.fits(*bytes))?;
        self.waiting.pop_front();
        self.update(conn, |claim| claim.receiving = bytes);
        Some((conn, bytes))
    }

    /// A large message has been delivered.
    pub fn hold(&mut self, conn: ConnId, bytes: usize) {
        self.has_progressed = true;
        self.update(conn, |claim| *claim = Claim { receiving: 0, held: claim.held + bytes });
    }

    pub fn release(&mut self, conn: ConnId, bytes: usize) {
        self.has_progressed = true;
        self.update(conn, |claim| claim.held = claim.held.saturating_sub(bytes));
    }

    /// The frame of a connection has ended without a large message.
    #[inline]
    pub fn end_frame(&mut self, conn: ConnId) {
        if self.claims.contains_key(&conn) {
            self.update(conn, |claim| claim.receiving = 0);
        }
    }

    pub fn on_closed(&mut self, conn: ConnId) {
        self.update(conn, |claim| *claim = Claim::default());
        self.waiting.retain(|(other, _)| *other != conn);
    }

    pub fn next_deadline(&self) -> Instant {
        if self.waiting.is_empty() { Instant::NEVER } else { self.check_at }
    }

    /// Checks for progress if that is due, and then returns the connections that wait.
    pub fn on_tick(&mut self, now: Instant) -> Vec<ConnId> {
        if now < self.next_deadline() {
            return Vec::new();
        }
        self.check_at = now + PATIENCE;
        if !std::mem::take(&mut self.has_progressed) {
            (self.used, self.claims) = Default::default();
        }
        self.waiting.iter().map(|(conn, _)| *conn).collect()
    }

    /// However large it is, one frame alone fits.
    fn fits(&self, bytes: usize) -> bool {
        self.used == 0 || self.used + bytes <= self.bytes_max
    }

    fn update(&mut self, conn: ConnId, change: impl FnOnce(&mut Claim)) {
        let claim = self.claims.entry(conn).or_default();
        self.used -= claim.receiving + claim.held;
        change(claim);
        match claim.receiving + claim.held {
            0 => drop(self.claims.remove(&conn)),
            bytes => self.used += bytes,
        }
    }
}
