//! [`PgTask`]: the handle of a task that works on one PG, and ends with its interval.

use super::exchange::Exchange;
use super::task::{Answer, Io, Pending, race};
use super::{FailedRead, PgContext};
use crate::pg::queue::ObjectLock;
use messenger::messages::peer::Body;
use seastore::{Miss, ReadData, ReadError};
use std::ops::Range;
use std::time::Duration;
use types::{Epoch, HObject, OsdId, PgId};

/// How long [`PgTask::hold_writes`] waits for its lock.
const LOCK_PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct PgTask {
    pub io: Io,
    pub pg: PgId,
    since: Epoch,
}

impl PgTask {
    pub(super) fn of(cx: &PgContext<'_>) -> Self {
        Self { io: cx.tasks.clone(), pg: cx.pg.id(), since: cx.pg.since() }
    }

    /// Runs `job` with the PG's state. Nothing else happens while it runs.
    pub async fn with<T: 'static>(&self, job: impl FnOnce(&mut PgContext<'_>) -> T + 'static) -> T {
        let Self { pg, since, .. } = *self;
        let ran = self.io.with(move |cx| {
            cx.resolve(pg).filter(|cx| cx.pg.since() == since).map(|mut cx| job(&mut cx))
        });
        match ran.await {
            Some(result) => result,
            // The interval has ended, and the shard is about to cancel this task.
            None => std::future::pending().await,
        }
    }

    /// As [`Io::look_up_in`]. A lost page counts against the PG.
    pub async fn look_up<T: 'static>(
        &self,
        mut look: impl FnMut(&mut PgContext<'_>) -> Result<T, Miss> + 'static,
    ) -> Result<T, ReadError> {
        let since = self.since;
        let look =
            move |cx: &mut PgContext<'_>| (cx.pg.since() == since).then(|| look(cx)).transpose();
        match self.io.look_up_in(self.pg, look).await {
            Ok(Some(found)) => Ok(found),
            Ok(None) => std::future::pending().await,
            Err(error) => Err(self.note_failure(error).await),
        }
    }

    /// Reads a range of a local object, with all writes that the log has.
    pub async fn read(&self, object: &HObject, range: Range<u64>) -> Result<ReadData, ReadError> {
        let (io, object) = (self.io.clone(), object.clone());
        let read = self.look_up(move |cx| Ok(io.read(cx, &object, range.clone()))).await?;
        self.data(read).await
    }

    /// Waits for a read that has been started.
    pub async fn data(&self, read: Pending) -> Result<ReadData, ReadError> {
        match read.data().await {
            Ok(data) => Ok(data),
            Err(error) => Err(self.note_failure(error).await),
        }
    }

    async fn note_failure(&self, error: ReadError) -> ReadError {
        self.with(move |cx| {
            cx.store.note_lost_page(&error, FailedRead::ForPg(cx.pg.id()), cx.out);
            error
        })
        .await
    }

    pub async fn send(&self, to: OsdId, body: Body) {
        self.with(move |cx| cx.send(to, body)).await
    }

    pub async fn alarm(&self, text: String) {
        self.with(move |cx| cx.alarm(format!("pg {}: {text}", cx.pg.id()))).await
    }

    /// Begins to take the PG's messages that pass `accepts`.
    pub fn exchange(&self, accepts: impl Fn(OsdId, &Body) -> bool + 'static) -> Exchange {
        self.io.exchanges().open(self.pg, accepts)
    }

    /// Waits for as long as an unanswered request to `osd` would.
    pub async fn await_timeout(&self, osd: OsdId) {
        let exchange = self.exchange(|_, _| false);
        exchange.expect(osd);
        exchange.next().await;
    }

    /// Locks the objects with this hash, once all earlier requests have run and are durable.
    pub async fn lock(&self, hash: u32) -> ObjectLock {
        let granted = self.io.pending();
        let token = granted.token();
        self.with(move |cx| {
            cx.pg.queues().add_task(hash, token);
            cx.run_waiting(hash);
        })
        .await;

        match granted.await {
            Answer::Locked(lock) => lock,
            other => unreachable!("a request for a lock is answered with {other:?}"),
        }
    }

    /// Locks the objects with this hash, so that steady writes cannot overtake every try of a task.
    /// It gives up on a lock that does not come, because its owner may wait for this task, and then
    /// writes nothing.
    pub async fn hold_writes(&self, hash: u32) -> Option<ObjectLock> {
        let mut lock = None;
        if self.with(|cx| cx.pg.is_primary()).await {
            let granted = async { lock = Some(self.lock(hash).await) };
            race(granted, self.io.sleep(LOCK_PATIENCE)).await;
        }
        lock
    }
}
