//! Writing and discarding. An object that only the parent has is copied up first, so that the rest of it stays.

use super::limits::Way;
use super::read::{check_range, read_layer};
use super::stripe::Run;
use super::{Disk, Inner, IoError, Layers};
use crate::calls::clones;
use crate::calls::object_map::State;
use crate::{Cluster, Image, found};
use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use messenger::messages::Op;
use objecter::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use types::SnapContext;
use types::errno::{EBLOCKLISTED, ENOENT};

/// Zeros in this unit are not copied up.
const BLOCK: usize = 4096;
/// The size of one write of zeros.
const ZEROS_BYTES_MAX: u64 = 4 << 20;

/// What is under way with a data object. One that is written must not be removed at the same time: the object map
/// could say that it is gone when it is not.
pub enum Use {
    Written(usize),
    Removed,
}

/// A change never stops in the middle: it has to be awaited to its end, or the lock is kept for good.
impl<C: Cluster> Disk<C> {
    pub async fn write(&self, offset: u64, data: Bytes) -> Result<(), IoError> {
        self.0.change(offset, data.len() as u64, Some(&data)).await
    }

    /// The bytes are zeros afterwards, and take no space where whole objects are concerned.
    pub async fn discard(&self, offset: u64, len: u64) -> Result<(), IoError> {
        self.0.change(offset, len, None).await
    }

    /// Writes zeros that take space.
    pub async fn write_zeros(&self, offset: u64, len: u64) -> Result<(), IoError> {
        let zeros = Bytes::from(vec![0; len.min(ZEROS_BYTES_MAX) as usize]);
        let (mut at, end) = (offset, offset.saturating_add(len));
        while at < end {
            let len = (end - at).min(ZEROS_BYTES_MAX);
            self.write(at, zeros.slice(..len as usize)).await?;
            at += len;
        }
        Ok(())
    }
}

impl<C: Cluster> Inner<C> {
    /// `data`: `None` for zeros.
    async fn change(&self, offset: u64, len: u64, data: Option<&Bytes>) -> Result<(), IoError> {
        let work = pin!(async {
            self.take_turn(Way::Write, if data.is_some() { len } else { 0 }).await;
            let layers = self.begin().await?;
            let layout = layers[0].layout();
            let result = match check_range(&layers, offset, len)
                .map(|()| layout.single_run(offset, len))
            {
                Ok(Some((object, run))) => self.change_object(&layers, object, &[run], data).await,
                Ok(None) => {
                    let objects = layout.objects(offset, len);
                    let changes = objects
                        .iter()
                        .map(|(object, runs)| self.change_object(&layers, *object, runs, data));
                    // All of them, also after an error: what is under way needs the lock.
                    join_all(changes).await.into_iter().collect()
                }
                Err(error) => Err(error),
            };
            self.end();
            result
        });
        let result = self.unless_lost(work).await;
        if let Err(IoError::Cluster(Failure::Errno(errno @ EBLOCKLISTED))) = result {
            self.lose(errno);
            return Err(IoError::Lost { errno });
        }
        result
    }

    async fn change_object(
        &self,
        layers: &Layers<C>,
        object: u64,
        runs: &[Run],
        data: Option<&Bytes>,
    ) -> Result<(), IoError> {
        let image = &layers[0];
        let is_whole = runs.iter().map(|run| run.len).sum::<u64>() == image.object_bytes();
        let shown = image.parent.as_ref().map_or(0, |parent| parent.overlap.min(layers[1].size));
        let below = image.layout().bytes_of(object, shown);
        let removes = data.is_none() && is_whole && below.is_empty();
        let result = if removes {
            self.take_alone(object).await;
            Box::pin(self.remove_object(layers, object)).await
        } else {
            self.state.until(|state| state.take(object, false)).await;
            self.write_object(layers, object, (runs, is_whole), &below, data).await
        };
        self.state.change(|state| state.give_back(object));
        result
    }

    async fn remove_object(&self, layers: &Layers<C>, object: u64) -> Result<(), IoError> {
        let image = &layers[0];
        if self.is_absent(object) {
            return Ok(());
        }
        self.mark(image, object, State::Pending).await?;
        let name = image.data_object(object);
        found(image.data.write_under(&name, image.context.clone(), vec![Op::delete()]).await)?;
        self.mark(image, object, State::Absent).await
    }

    async fn write_object(
        &self,
        layers: &Layers<C>,
        object: u64,
        (runs, is_whole): (&[Run], bool),
        below: &[Run],
        data: Option<&Bytes>,
    ) -> Result<(), IoError> {
        let image = &layers[0];
        let is_absent = self.is_absent(object);
        if data.is_none() && is_absent && below.is_empty() {
            return Ok(());
        }
        self.mark(image, object, State::Exists).await?;
        let bytes = image.object_bytes();
        let ops = match data {
            Some(data) => write_ops(image, runs, data),
            // An empty object hides what the parent has.
            None if is_whole => vec![Op::create(false), Op::truncate(0)],
            None => runs.iter().map(|run| zero(*run, bytes)).collect(),
        };
        let name = image.data_object(object);
        if below.is_empty() || is_whole && image.context.snaps.is_empty() {
            return Ok(image.data.write_under(&name, image.context.clone(), ops).await?);
        }
        // Rare paths are boxed, because a future is as large as its largest path and is copied for every request.
        Box::pin(self.write_over_parent(layers, (object, is_absent), below, ops)).await
    }

    /// Copies the object up first, unless it exists.
    async fn write_over_parent(
        &self,
        layers: &Layers<C>,
        (object, is_absent): (u64, bool),
        below: &[Run],
        ops: Vec<Op>,
    ) -> Result<(), IoError> {
        let image = &layers[0];
        let (name, context) = (image.data_object(object), || image.context.clone());
        if !is_absent {
            let guarded = std::iter::once(Op::stat()).chain(ops.iter().cloned()).collect();
            match image.data.write_under(&name, context(), guarded).await {
                Err(Failure::Errno(ENOENT)) => {}
                other => return Ok(other?),
            }
        }
        let (extents, data) = read_below(layers, below).await?;
        let copy = clones::copy_up_sparse(&extents, &data);
        if image.context.snaps.is_empty() || data.is_empty() {
            let ops = std::iter::once(copy).chain(ops).collect();
            return Ok(image.data.write_under(&name, context(), ops).await?);
        }
        // Without snapshots in its context it becomes theirs too: a clone that is made independent of its parent
        // copies no more than what is missing now.
        self.mark_snapshots(image, object).await?;
        image.data.write_under(&name, SnapContext::default(), vec![copy]).await?;
        Ok(image.data.write_under(&name, context(), ops).await?)
    }

    pub(super) fn is_absent(&self, object: u64) -> bool {
        self.state.look(|state| state.map.as_ref().is_some_and(|map| map.is_absent(object)))
    }
}

/// The operations that write these runs of `data` to one object.
pub(super) fn write_ops<C: Cluster>(image: &Image<C>, runs: &[Run], data: &Bytes) -> Vec<Op> {
    let part = |run: &Run| data.slice(run.offset as usize..(run.offset + run.len) as usize);
    let writes = runs.iter().map(|run| Op::write(run.at, part(run)));
    let bytes = image.object_bytes();
    std::iter::once(Op::set_alloc_hint(bytes, bytes)).chain(writes).collect()
}

fn zero(run: Run, object_bytes: u64) -> Op {
    match run.at + run.len == object_bytes {
        true => Op::truncate(run.at),
        false => Op::zero(run.at, run.len),
    }
}

/// What the parent shows of an object: offsets and lengths there, and their bytes one after the other.
pub(super) async fn read_below<C: Cluster>(
    layers: &Layers<C>,
    below: &[Run],
) -> Result<(BTreeMap<u64, u64>, Bytes), Failure> {
    let none = BTreeSet::new();
    let read = |run: &Run| read_layer(&layers[1..], &none, run.offset, run.len);
    let parts = try_join_all(below.iter().map(read)).await?;
    let (mut extents, mut data) = (BTreeMap::new(), Vec::new());
    for (run, part) in below.iter().zip(parts) {
        let mut at = run.at;
        for block in part.chunks(BLOCK) {
            if block.iter().any(|byte| *byte != 0) {
                match extents.last_entry() {
                    Some(mut last) if last.key() + last.get() == at => {
                        *last.get_mut() += block.len() as u64;
                    }
                    _ => drop(extents.insert(at, block.len() as u64)),
                }
                data.extend_from_slice(block);
            }
            at += block.len() as u64;
        }
    }
    Ok((extents, data.into()))
}

impl<C> super::State<C> {
    pub(super) fn take(&mut self, object: u64, removes: bool) -> Option<()> {
        match self.objects.get_mut(&object) {
            None => {
                let new = if removes { Use::Removed } else { Use::Written(1) };
                self.objects.insert(object, new);
            }
            Some(Use::Written(count)) if !removes => *count += 1,
            Some(_) => return None,
        }
        Some(())
    }

    pub(super) fn give_back(&mut self, object: u64) {
        match self.objects.get_mut(&object) {
            Some(Use::Written(count)) if *count > 1 => *count -= 1,
            _ => drop(self.objects.remove(&object)),
        }
    }
}
