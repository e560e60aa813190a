//! What concerns an image as a whole, done by the holder of its lock: changes of its header, and data from its
//! parent.

use super::change::read_below;
use super::lock::Lock;
use super::{AtEnd, Disk, Inner, IoError, Layers, invalidate_map};
use crate::calls::object_map::{self as maps, State};
use crate::calls::{clones, header};
use crate::image::Image;
use crate::{Cluster, Error, ImageRef, Pool, Progress, features, found, guard, support, trim};
use futures_util::future::{Either, select};
use messenger::messages::Op;
use std::pin::pin;
use types::{SnapContext, SnapId};

/// Does `work` with an image that is open for writing, and closes it afterwards.
pub async fn with_disk<C: Cluster, T, E: From<IoError>>(
    pool: &Pool<C>,
    image: ImageRef<'_>,
    work: impl AsyncFnOnce(&Disk<C>) -> Result<T, E>,
) -> Result<T, E> {
    let disk = Disk::open(pool, image).await?;
    // Closing is told to all who watch the image, of whom this client is one.
    let work = async {
        let result = work(&disk).await;
        disk.close().await;
        result
    };
    match select(pin!(disk.attend()), pin!(work)).await {
        // The image was lost, which the work hears of.
        Either::Left(((), work)) => work.await,
        Either::Right((result, _)) => result,
    }
}

impl<C: Cluster> Disk<C> {
    /// Does `work` on the image as its header says now, while this client has the lock.
    pub async fn locked<T, E: From<IoError>>(
        &self,
        work: impl AsyncFnOnce(&Image<C>) -> Result<T, E>,
    ) -> Result<T, E> {
        let layers = self.0.begin().await?;
        let result = work(&layers[0]).await;
        self.0.end();
        result
    }

    /// Runs `work` under the lock with no change in flight, then reads the header and the object map again and notifies
    /// the other clients. `work` must not begin a change.
    pub(crate) async fn paused<T>(
        &self,
        work: impl AsyncFnOnce(&Image<C>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let this = &*self.0;
        let has_turn = |is_taken: &mut bool| (!std::mem::replace(is_taken, true)).then_some(());
        this.state.until(|state| has_turn(&mut state.is_maintained)).await;
        let turn = AtEnd(|| this.state.change(|state| state.is_maintained = false));
        let before = this.begin().await?[0].clone();
        this.state.change(|state| state.pauses += 1);
        let pause = AtEnd(|| this.state.change(|state| state.pauses -= 1));
        let drained = this.unless_lost(async {
            this.state.until(|state| (state.changes == 1).then_some(())).await;
            // Snapshots are protected and cloned without the lock.
            this.state.change(|state| state.is_stale = true);
            let image = this.layers().await?[0].clone();
            support::check_maintenance(&image).map(|()| image)
        });
        let result = match drained.await {
            Ok(image) => work(&image).await,
            Err(error) => Err(error.into()),
        };
        this.state.change(|state| state.is_stale = true);
        let has_lock = this.state.look(|state| matches!(state.lock, Lock::Held | Lock::Releasing));
        let must_abandon = has_lock && this.reload().await != Ok(true);
        this.end();
        if must_abandon {
            // A client that heard of the release first would take a lock that the image no longer uses.
            let _ = guard::changed(&before).await;
            this.abandon().await;
        }
        drop((pause, turn));
        let notified = guard::changed(&before).await;
        let value = result?;
        notified?;
        Ok(value)
    }

    /// Gives the image an object of its own where only the parent has data. Snapshots have it too.
    pub async fn copy_up(&self, object: u64) -> Result<(), IoError> {
        self.0.with_object(object, async |layers| self.0.copy_up(layers, object).await).await
    }

    /// Like [`Disk::copy_up`], from within [`Disk::paused`].
    pub(crate) async fn copy_up_paused(&self, object: u64) -> Result<(), IoError> {
        let layers = self.0.state.look(|state| state.layers.clone());
        self.0.copy_up(&layers, object).await
    }

    /// Rebuilds the object map beside writes. It starts from a map that lists every object, which is always safe to
    /// trust, and then takes out the objects that do not exist.
    pub(crate) async fn rebuild_object_map(&self, progress: Progress<'_>) -> Result<(), Error> {
        let list_all = async |image: &Image<C>| {
            if !image.has(features::OBJECT_MAP) {
                return Err(Error::Features(features::OBJECT_MAP));
            }
            let (map, count) =
                (maps::object(&image.id, SnapId::HEAD), image.object_count(image.size));
            invalidate_map(image, SnapId::HEAD).await?;
            image.pool.remove(&map).await?;
            image.pool.write(&map, vec![maps::resize(count, State::Exists)]).await?;
            let valid = header::set_flags(SnapId::HEAD, 0, features::invalid_flags(image.features));
            image.pool.write(&image.header(), vec![valid]).await?;
            Ok(count)
        };
        let count = self.paused(list_all).await?;
        let this = &*self.0;
        let check = |object| {
            this.with_object(object, async move |layers| match exists(&layers[0], object).await? {
                true => Ok(()),
                false => this.mark(&layers[0], object, State::Absent).await,
            })
        };
        Ok(trim::for_each(0..count, count, progress, check).await?)
    }
}

impl<C: Cluster> Inner<C> {
    /// Runs `work` under the lock while no other change of `object` is in flight.
    async fn with_object(
        &self,
        object: u64,
        work: impl AsyncFnOnce(&Layers<C>) -> Result<(), IoError>,
    ) -> Result<(), IoError> {
        self.unless_lost(async {
            let layers = self.begin().await?;
            self.take_alone(object).await;
            let result = work(&layers).await;
            self.state.change(|state| state.give_back(object));
            self.end();
            result
        })
        .await
    }

    async fn copy_up(&self, layers: &Layers<C>, object: u64) -> Result<(), IoError> {
        let image = &layers[0];
        let shown = image.parent.as_ref().map_or(0, |parent| parent.overlap.min(layers[1].size));
        let below = image.layout().bytes_of(object, shown);
        if below.is_empty() || exists(image, object).await? {
            return Ok(());
        }
        let (extents, data) = read_below(layers, &below).await?;
        // Without an object there are zeros as well.
        if data.is_empty() {
            return Ok(());
        }
        // The data count as the oldest snapshot's.
        let is_clean = image.has(features::FAST_DIFF) && !image.snapshots.is_empty();
        self.mark(image, object, if is_clean { State::ExistsClean } else { State::Exists }).await?;
        self.mark_snapshots(image, object).await?;
        let (name, copy) = (image.data_object(object), clones::copy_up_sparse(&extents, &data));
        Ok(image.data.write_under(&name, SnapContext::default(), vec![copy]).await?)
    }
}

async fn exists<C: Cluster>(image: &Image<C>, object: u64) -> Result<bool, IoError> {
    Ok(found(image.data.read(&image.data_object(object), vec![Op::stat()]).await)?.is_some())
}
