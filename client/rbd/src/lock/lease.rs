//! The lease under which a client makes fenced changes without the exclusive lock. docs/design/0019-nvmeof.md
//!
//! A client that changes the header notifies the watchers, and ignores one that stays silent for five seconds. A fenced
//! write therefore expires at its OSD less than five seconds after its client has last confirmed both its watch and the
//! header's version. A stalled client then cannot write into a snapshot of which it has not heard.
//!
//! All changes pause while another client creates a snapshot. It then has one moment of all
//! clients, and of all images of a group.

use super::ExclusiveLock;
use crate::header::Layers;
use crate::notify::messages::RequestId;
use crate::shared::{OnDrop, Shared, Waiters};
use crate::{Cluster, IoError};
use futures_util::future::select;
use objecter::Failure;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use types::Instant;
use types::errno::{ENOTCONN, ETIMEDOUT};

/// The timeout of a notification, less a margin for the drift of clocks.
const TERM: Duration = Duration::from_millis(4500);
/// With less than this left, the next change renews the lease. An idle image sends nothing.
const RENEW_BELOW: Duration = Duration::from_secs(3);
/// A write is submitted only if it has this long to reach its object.
pub const TRANSIT: Duration = Duration::from_millis(1500);
/// The delay before a renewal is repeated that has found no watch.
const RETRY: Duration = Duration::from_millis(100);
/// A pause ends this long after its last request, in case the snapshot's creator has died. librbd waits as long.
pub const PAUSE_MAX: Duration = Duration::from_secs(10);

pub struct Lease<C> {
    lock: Rc<ExclusiveLock<C>>,
    state: Shared<State>,
}

#[derive(Default)]
struct State {
    until: Instant,
    /// The header's version at the last renewal.
    version: Option<u64>,
    is_renewing: bool,
    /// The number of fenced changes in flight.
    changes: usize,
    pauses: BTreeMap<RequestId, Pause>,
}

/// A pause for a snapshot lasts until its creator has both ended it and announced the new header. The second of these
/// notifications is sent when all watchers have acknowledged the first, so none of them writes under the old header then.
#[derive(Default)]
struct Pause {
    /// The number of notifications about it. Only the timer of the last one counts.
    round: u64,
    is_ended: bool,
    is_announced: bool,
}

impl<C: Cluster> Lease<C> {
    pub fn new(lock: Rc<ExclusiveLock<C>>, waiters: &Waiters) -> Self {
        Self { lock, state: Shared::new(State::default(), waiters) }
    }

    /// Begins a fenced change. Returns the headers, and the time until which writes under them may take effect.
    pub async fn begin(&self) -> Result<(Rc<Layers<C>>, Instant), IoError> {
        loop {
            let now = self.now();
            let must_renew = self.state.until(|state| {
                let is_due = state.until < now + RENEW_BELOW && !state.is_renewing;
                (state.pauses.is_empty() && (is_due || state.until >= now + TRANSIT))
                    .then_some(is_due)
            });
            if must_renew.await && !self.lock.is_read_only() {
                Box::pin(self.renew()).await?;
            }
            let (layers, now) = (self.lock.begin().await?, self.now());
            let (until, is_paused) = self.state.read(|s| (s.until, !s.pauses.is_empty()));
            // No other client changes the header of a locked image without blocklisting its owner.
            let until = if self.lock.is_owned() { now + TERM } else { until };
            if until >= now + TRANSIT && !is_paused {
                self.state.change_quietly(|state| state.changes += 1);
                return Ok((layers, until));
            }
            self.lock.end();
        }
    }

    pub fn end(&self) {
        self.state.change_quietly(|state| state.changes -= 1);
        self.lock.end();
    }

    /// Waits until no fenced change is in flight, or the image is lost.
    pub async fn drain(&self) {
        let _pause = self.lock.pause();
        self.state.until(|s| (s.changes == 0 || self.lock.check().is_err()).then_some(())).await;
    }

    /// A notification that was missed while the connection was down shows as another version of the header.
    async fn renew(&self) -> Result<(), IoError> {
        self.state.change_quietly(|state| state.is_renewing = true);
        let _end = OnDrop(|| self.state.change(|state| state.is_renewing = false));
        let sent = self.now();
        match self.lock.notifier.ping().await {
            Ok(version) => {
                if self.state.read(|state| state.version != Some(version)) {
                    self.lock.header.expire();
                }
                self.state.change(|s| (s.version, s.until) = (Some(version), sent + TERM));
            }
            // The watcher's loop replaces the watch.
            Err(Failure::Errno(ENOTCONN | ETIMEDOUT)) => {
                self.lock.check()?;
                self.lock.notifier.cluster().sleep(RETRY).await;
            }
            Err(other) => return Err(other.into()),
        }
        Ok(())
    }

    /// Handles the request `id` to quiesce, or its end. `acknowledge` runs when no change is in
    /// flight.
    pub(super) async fn pause(&self, id: RequestId, is_end: bool, acknowledge: impl Future) {
        if is_end {
            self.lock.header.expire();
        }
        let round = self.state.change(|state| {
            let pause = state.pauses.entry(id).or_default();
            (pause.round, pause.is_ended) = (pause.round + 1, pause.is_ended || is_end);
            let round = pause.round;
            state.pauses.retain(|_, pause| !pause.is_over());
            round
        });
        let changes = self.lock.pause();
        let pause_is = |test: fn(&Pause) -> bool| {
            self.state.until(move |state| state.pauses.get(&id).is_none_or(test).then_some(()))
        };
        select(pin!(pause_is(|_| false)), pin!(self.lock.drain_data())).await;
        acknowledge.await;

        // Only fenced changes wait for the new header to be announced. The others read it
        // themselves.
        let end = async {
            pause_is(|pause| pause.is_ended).await;
            drop(changes);
            pause_is(|_| false).await;
        };
        // librbd announces nothing after a failure. A watcher that has missed the end has lost its lease after a term.
        let expiry = self.lock.notifier.cluster().sleep(if is_end { TERM } else { PAUSE_MAX });
        select(pin!(end), pin!(expiry)).await;

        let is_last = |state: &State| state.pauses.get(&id).is_some_and(|p| p.round == round);
        self.state.change(|state| is_last(state).then(|| state.pauses.remove(&id)));
    }

    pub(super) fn on_header_changed(&self) {
        self.state.change(|state| {
            state.pauses.values_mut().for_each(|pause| pause.is_announced = true);
            state.pauses.retain(|_, pause| !pause.is_over());
        });
    }

    fn now(&self) -> Instant {
        self.lock.notifier.cluster().monotonic()
    }
}

impl Pause {
    fn is_over(&self) -> bool {
        self.is_ended && self.is_announced
    }
}
