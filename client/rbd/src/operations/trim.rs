//! Trimming, which removes the data beyond a given size, and the loop over data objects that other operations share.

use crate::calls::object_map::{self, Map, State};
use crate::object_map::select;
use crate::{Cluster, Image, Progress, found};
use futures_util::{StreamExt, stream};
use messenger::messages::Op;
use objecter::{Failure, OpSpec};
use std::cell::Cell;
use types::SnapId;

/// The number of requests in flight.
pub const CONCURRENT: usize = 16;

/// Runs `work` for each of `objects`, several at a time. `progress` gets the position among `count` objects.
pub async fn for_each<F, E>(
    objects: impl Iterator<Item = u64>,
    count: u64,
    progress: Progress<'_>,
    work: impl Fn(u64) -> F,
) -> Result<(), E>
where
    F: Future<Output = Result<(), E>>,
{
    let (work, has_failed) = (&work, Cell::new(false));
    let objects = objects.take_while(|_| !has_failed.get());
    let in_flight = objects.map(|index| async move { work(index).await.map(|()| index) });
    let (mut done, mut result) = (stream::iter(in_flight).buffered(CONCURRENT), Ok(()));
    // Work in flight is awaited also after an error: a change that is dropped keeps the exclusive lock.
    while let Some(next) = done.next().await {
        match next {
            Ok(index) => progress(index + 1, count),
            Err(error) => {
                has_failed.set(true);
                result = result.and(Err(error));
            }
        }
    }
    result.inspect(|()| progress(count, count))
}

/// Removes all data beyond `size`. Snapshots keep theirs. `map` is the image's object map, if that is valid.
pub async fn trim<C: Cluster>(
    image: &Image<C>,
    map: Option<Map>,
    size: u64,
    progress: Progress<'_>,
) -> Result<(), Failure> {
    let count = image.object_count(image.size);
    let present = map.filter(|map| map.count() >= count);
    let set = image.object_bytes() * image.stripe.count;
    let len = |index, size| image.layout().object_len(index, size);
    let shrinks = |index: &u64| len(*index, size) < len(*index, image.size);
    let may_exist = |objects| !present.as_ref().is_some_and(|map| map.lacks(objects));
    let objects = select(size / set * image.stripe.count..count, may_exist).filter(shrinks);
    let present = &present;
    for_each(objects, count, progress, |index| async move {
        // An object that stays in the map differs from the last snapshot from now on, and diffs rely on the map.
        let is_clean =
            present.as_ref().is_some_and(|map| map.state(index) == Some(State::ExistsClean));
        if is_clean && index < image.object_count(size) {
            let op = object_map::update(index, index + 1, State::Exists, None);
            let map = object_map::object(&image.id, SnapId::HEAD);
            image.pool.write_when_full(&map, vec![op]).await?;
        }
        let op = match len(index, size) {
            0 => Op::delete(),
            len => Op::truncate(len),
        };
        let spec = image.data.spec_when_full(&image.data_object(index), vec![op]);
        found(image.data.cluster.op(OpSpec { snapc: image.context.clone(), ..spec }).await)
            .map(drop)
    })
    .await
}
