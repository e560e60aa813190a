//! The background work of an open image. It makes the stored object map exact again, after a burst
//! of first writes or a crash in one, and follows the central configuration.

use super::write::exists;
use super::{POLL_EVERY, Parts};
use crate::Cluster;
use crate::calls::features::flag;
use crate::calls::object_map::State;
use crate::object_map::{BURST_PERIOD, LoadId};
use crate::shared::OnDrop;
use futures_util::future::join4;
use futures_util::{StreamExt, TryStreamExt, stream};
use objecter::Failure;
use std::convert::Infallible;
use std::time::Duration;

/// Few look-ups are in flight, because they compete with a guest that starts.
const LOOK_UPS: usize = 4;
/// A command that holds the lock for less than this looks nothing up.
const LOOK_UP_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Upkeep<'a, C>(pub &'a Parts<C>);

impl<C: Cluster> Upkeep<'_, C> {
    pub async fn run(self) -> Infallible {
        let times = self.0.times.keep(&self.0.header);
        join4(self.flush_after_bursts(), self.look_up_after_loads(), self.follow_options(), times)
            .await
            .0
    }

    /// `rbd config pool set` notifies no image, and changes a central option instead.
    async fn follow_options(&self) -> Infallible {
        let header = &self.0.header;
        let cluster = header.cached()[0].pool.cluster.clone();
        loop {
            cluster.sleep(POLL_EVERY).await;
            if cluster.options().await.is_ok_and(|now| !header.settings().were_read_with(&now)) {
                header.expire();
            }
        }
    }

    async fn flush_after_bursts(&self) -> Infallible {
        loop {
            self.0.map.dirtied().await;
            let image = self.0.header.cached()[0].clone();
            image.pool.cluster.sleep(BURST_PERIOD).await;
            if !self.0.map.is_in_burst(image.pool.cluster.monotonic()) {
                self.0.map.flush(&image).await;
            }
        }
    }

    async fn look_up_after_loads(&self) -> Infallible {
        let (map, mut load) = (&self.0.map, LoadId::default());
        loop {
            load = map.loaded_after(load).await;
            let layers = self.0.header.cached();
            let image = layers[0].clone();
            // An object that a migration has begun to copy may not have all its data.
            let start = layers.filling(0).map_or(0, |_| image.inherited_object_count());
            drop(layers);
            let first = || map.next_pending(load, start);
            // With this flag, a rebuild is running or due.
            if image.flags & flag::FAST_DIFF_INVALID != 0 || first().is_none() {
                continue;
            }
            image.pool.cluster.sleep(LOOK_UP_DELAY).await;
            let next = |last: &u64| map.next_pending(load, last + 1);
            let pending = stream::iter(std::iter::successors(first(), next));
            let look_up = |object| self.look_up_pending(load, object);
            // After a failure the objects stay pending, which is safe, until the map is loaded again.
            let _ = pending.map(Ok).try_for_each_concurrent(LOOK_UPS, look_up).await;
        }
    }

    /// It is no change under the lock, so an unavailable PG delays neither a snapshot nor the lock's release.
    async fn look_up_pending(&self, load: LoadId, object: u64) -> Result<(), Failure> {
        // The claim keeps out a discard, which would make a written object pending again.
        self.0.claims.share(object).await;
        let _release = OnDrop(|| self.0.claims.release(object));
        let image = self.0.header.cached()[0].clone();
        let found = if exists(&image, object).await? { State::Exists } else { State::Absent };
        // A maintenance operation changes only the stored map, which a flush would then overwrite.
        if self.0.lock.is_ready() {
            self.0.map.on_looked_up(load, object, found);
        }
        Ok(())
    }
}
