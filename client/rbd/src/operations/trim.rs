//! Trimming, which removes the data beyond a given size, and the loop over data objects that other operations share.

use crate::calls::object_map::{self, Map, State};
use crate::header::stripe::Stripe;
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

/// How many bytes of an image of `size` are in data object `index`.
pub fn object_len(index: u64, size: u64, order: u8, stripe: Stripe) -> u64 {
    let Stripe { unit, count } = stripe;
    let (object, row) = (1u64 << order, unit.saturating_mul(count));
    let set = object.saturating_mul(count);
    let rest = size.saturating_sub((index / count).saturating_mul(set)).min(set);
    let in_last_row = (rest % row).saturating_sub(index % count * unit).min(unit);
    rest / row * unit + in_last_row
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
    let len = |index, size| object_len(index, size, image.order, image.stripe);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_all_objects_are_those_of_the_image() {
        for stripe in [Stripe { unit: 4096, count: 1 }, Stripe { unit: 1024, count: 3 }] {
            for size in [0, 1, 1024, 1500, 4096, 12288, 12289, 16000, 50000] {
                let sum: u64 = (0..30).map(|index| object_len(index, size, 12, stripe)).sum();
                assert_eq!(sum, size, "{stripe:?}");
            }
        }
        let striped = Stripe { unit: 1024, count: 3 };
        assert_eq!([0, 1, 2].map(|index| object_len(index, 4500, 12, striped)), [2048, 1428, 1024]);
    }
}
