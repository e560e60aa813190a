//! Changes of an image with the habits of librbd 16, where those differ from our client's:
//!
//! * A copy-up lists its object as existing, in one map after the other, before the object exists.
//! * A rollback copies the snapshot's map with its clean states.
//! * A write to an image without snapshots has an empty snapshot context, which forgets the newest ID.
//! * A mirror copies only the objects that a snapshot's map lists, and not the clean ones.
//!
//! It takes no lock, so its caller must keep other writers away.

use super::Checked;
use super::interruptible::Interruptible;
use bytes::Bytes;
use futures_util::future::try_join_all;
use messenger::messages::{Op, OpCode};
use objecter::OpSpec;
use rbd::calls::clones;
use rbd::calls::object_map::{self, Map, State};
use rbd::{Cluster, found};
use types::{SnapContext, SnapId};

pub type Image = rbd::Image<Interruptible>;

/// One request of a change. A client that is killed has sent only the first ones.
pub struct Step {
    object: String,
    context: SnapContext,
    op: Op,
}

/// The steps of a write to an object that shows `before`. Only the last one changes what the image shows.
pub async fn write(image: &Image, object: u64, before: &[u8], write: Op) -> Checked<Vec<Step>> {
    let copies_up = !types::is_zero(before) && !exists(image, object).await?;
    let snapshots = image.snapshots.iter().rev().filter(|_| copies_up);
    let states = [State::Exists].into_iter().chain(std::iter::repeat(State::ExistsClean));
    let marks = snapshots.zip(states).map(|(it, state)| mark(image, it.info.id, object, state));
    let mut steps: Vec<Step> = marks.collect();
    steps.push(mark(image, SnapId::HEAD, object, State::Exists));
    if copies_up {
        steps.push(plain(image.data_object(object), clones::copy_up(before)));
    }
    steps.push(change(image, object, write));
    Ok(steps)
}

pub async fn rollback(image: &Image, id: SnapId) -> Checked {
    let map = image.pool.read(&object_map::object(&image.id, id), vec![Op::read(0, 0)]).await?;
    let head = object_map::object(&image.id, SnapId::HEAD);
    let mut steps = vec![plain(head, Op::write_full(map.output(0).to_bytes()))];
    let mut op = Op::new(OpCode::ROLLBACK);
    op.args[..8].copy_from_slice(&id.0.to_le_bytes());
    steps.extend((0..image.object_count(image.size)).map(|it| change(image, it, op.clone())));
    run(image, steps).await
}

/// Takes the missing objects off the image's map, and leaves the maps of its snapshots as they are.
pub async fn rebuild_map(image: &Image) -> Checked {
    for object in 0..image.object_count(image.size) {
        if !exists(image, object).await? {
            run(image, vec![mark(image, SnapId::HEAD, object, State::Absent)]).await?;
        }
    }
    Ok(())
}

/// Brings a copy of the first objects to the snapshot `id` from the one before it.
pub async fn replay(image: &Image, id: SnapId, copy: &mut [Bytes]) -> Checked {
    let map = image.pool.ask(&object_map::object(&image.id, id), object_map::load()).await?;
    let map = &Map::from_answer(&map)?;
    let copies = (0..).zip(copy).map(|(object, data)| async move {
        match map.state(object) {
            Some(State::ExistsClean) => {}
            Some(State::Exists | State::Pending) => *data = read(image, id, object).await?,
            Some(State::Absent) | None => data.clear(),
        }
        Ok(())
    });
    try_join_all(copies).await.map(drop)
}

/// An absent object has no bytes.
pub async fn read(image: &Image, snap: SnapId, object: u64) -> Checked<Bytes> {
    let spec = image.pool.spec(&image.data_object(object), vec![Op::read(0, 0)]);
    let reply = found(image.pool.cluster.op(OpSpec { snap, ..spec }).await)?;
    Ok(reply.map(|reply| reply.output(0).to_bytes()).unwrap_or_default())
}

pub async fn run(image: &Image, steps: Vec<Step>) -> Checked {
    for Step { object, context, op } in steps {
        found(image.pool.write_under(&object, context, vec![op]).await)?;
    }
    Ok(())
}

fn mark(image: &Image, at: SnapId, object: u64, state: State) -> Step {
    plain(object_map::object(&image.id, at), object_map::update(object, object + 1, state, None))
}

fn change(image: &Image, object: u64, op: Op) -> Step {
    let context = Some(image.context.clone()).filter(|context| !context.snaps.is_empty());
    Step { object: image.data_object(object), context: context.unwrap_or_default(), op }
}

fn plain(object: String, op: Op) -> Step {
    Step { object, context: SnapContext::default(), op }
}

async fn exists(image: &Image, object: u64) -> Checked<bool> {
    Ok(found(image.pool.read(&image.data_object(object), vec![Op::stat()]).await)?.is_some())
}
