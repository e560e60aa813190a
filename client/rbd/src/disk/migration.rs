//! Fills an object of a migration's target with all that the source has for it.
//!
//! It writes the difference of each snapshot from the one before, under the snapshots before it,
//! and at last that of the head. An OSD refuses a write that the object has had already, so any
//! client may continue an interrupted copy, and a late one overwrites nothing.

use super::OpenDisk;
use super::copy_ups::Plan;
use super::read::ParentData;
use crate::calls::features;
use crate::calls::migration::assert_unwritten_since;
use crate::calls::object_map::State;
use crate::header::Layers;
use crate::header::migration::is_filled;
use crate::header::versions::Versions;
use crate::{Cluster, IoError, OpenError, found};
use bytes::Bytes;
use futures_util::future::try_join_all;
use messenger::messages::Op;
use objecter::Failure;
use std::collections::BTreeSet;
use types::errno::ERANGE;
use types::{SnapContext, SnapId};

/// The unit in which two states of an object are compared.
const BLOCK_BYTES: usize = 4096;
/// The most operations of one write. Beyond that, it covers the gaps between them too.
const OPS_MAX: usize = 64;

/// Why an object is filled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It then needs the data of the target's parent too.
    Write,
    Execution,
}

/// One object of an incomplete target. The caller has begun a change, and claimed the object.
pub struct Migrant<'a, C> {
    pub disk: &'a OpenDisk<C>,
    pub layers: &'a Layers<C>,
    pub object: u64,
}

impl<C: Cluster> Migrant<'_, C> {
    pub async fn fill(&self, purpose: Purpose) -> Result<(), IoError> {
        let filling = self.layers.filling(0).expect("the image is an incomplete target");
        let copy_ups = &self.disk.0.copy_ups;
        while let Some(other) = copy_ups.in_flight(self.object) {
            other.wait().await?;
        }
        if filling.is_known_filled(self.object) {
            return Ok(());
        }

        let work = async {
            let history = filling.history(&self.layers[0]).await?;
            if history.iter().any(|state| state.filling(0).is_none()) {
                // The migration has been executed since the header was read.
                return Err(OpenError::NoSuchSnapshot.into());
            }
            let states = Vec::from_iter(history.iter().chain([self.layers]));
            if self.copy(&states, purpose).await? {
                filling.on_filled(self.object);
            }
            Ok(())
        };
        copy_ups.run(self.object, Plan::default(), work).await
    }

    /// Returns false if the object is left to show the target's parent.
    async fn copy(&self, states: &[&Layers<C>], purpose: Purpose) -> Result<bool, IoError> {
        let (target, objects) = (&self.layers[0], self.object..self.object + 1);
        if !states.iter().any(|state| state.may_inherit(0, objects.clone())) {
            return Ok(true);
        }
        let versions = target.versions(self.object).await?;
        if is_filled(target, versions.as_ref()) {
            return Ok(true);
        }
        let originals = self.originals().await?;
        self.layers.confirm(1).await?;
        let keeps_parent = !target.incomplete().is_some_and(|record| record.flatten);
        if originals.is_empty() && keeps_parent && purpose == Purpose::Execution {
            return Ok(false);
        }

        let _reserved = self.disk.0.copy_ups.reserve(2 * target.object_bytes() as usize).await;
        let mut copy = Copy::default();
        for (index, state) in states.iter().enumerate() {
            let before = index.checked_sub(1).map(|before| states[before]);
            let data = match before {
                Some(before) if !self.differs(&originals, before, state) => copy.data.clone(),
                _ => ParentData::read_exactly(self.disk, state, self.object).await?,
            };
            // Zeros of the source have to hide the parent's data.
            let hides_parent = !originals.is_empty() && self.has_parent(state);
            let is_cut_off = state[0].at == SnapId::HEAD && self.len_in(state) == 0;
            let ops = copy.advance(data, hides_parent, is_cut_off);

            self.mark(state, &copy, !ops.is_empty()).await?;
            let context = context_after(&states[..index]);
            // An OSD would take it for new if librbd has removed the object in a later state.
            let is_done = versions.as_ref().is_some_and(|it| context.seq <= it.written_under);
            if !is_done && !ops.is_empty() {
                self.write(context, ops).await?;
            }
        }
        Ok(true)
    }

    /// The versions of the source's objects that have bytes of this one.
    async fn originals(&self) -> Result<Vec<Versions>, Failure> {
        let (target, source) = (&self.layers[0], &self.layers[1]);
        let runs = target.layout().bytes_of(self.object, target.migrating_bytes());
        let extents = runs.iter().flat_map(|run| source.layout().extents(run.offset, run.len));
        let objects = BTreeSet::from_iter(extents.map(|extent| extent.object));
        let versions = try_join_all(objects.into_iter().map(|it| source.versions(it))).await?;
        Ok(versions.into_iter().flatten().collect())
    }

    /// Whether the source may show other bytes in `state`.
    fn differs(&self, originals: &[Versions], before: &Layers<C>, state: &Layers<C>) -> bool {
        let shown = |it: &Layers<C>| {
            let len = |end| it[0].layout().object_len(self.object, end);
            (len(it.overlap(0)), len(it.overlap(1)))
        };
        shown(before) != shown(state)
            || originals.iter().any(|it| it.has_changed(before[1].at, state[1].at))
    }

    fn len_in(&self, state: &Layers<C>) -> u64 {
        state[0].layout().object_len(self.object, state[0].size)
    }

    fn has_parent(&self, state: &Layers<C>) -> bool {
        let len = |overlap| state[0].layout().object_len(self.object, overlap);
        state[0].parent.as_ref().is_some_and(|parent| len(parent.overlap) > 0)
    }

    /// Lists the object in the map of a copied snapshot, or in those of all later states.
    async fn mark(&self, state: &Layers<C>, copy: &Copy, is_changed: bool) -> Result<(), IoError> {
        let (target, map) = (&self.layers[0], &self.disk.0.map);
        if !copy.exists || !target.has(features::OBJECT_MAP) {
            return Ok(());
        }
        let clean =
            if target.has(features::FAST_DIFF) { State::ExistsClean } else { State::Exists };
        let mut mark = if is_changed { State::Exists } else { clean };

        let newest_copied = target.copied_snapshots().last().map(|it| it.info.id);
        let is_marked = |id| match state[0].at {
            SnapId::HEAD => Some(id) > newest_copied,
            at => id == at,
        };
        for snapshot in target.snapshots.iter().rev().filter(|it| is_marked(it.info.id)) {
            map.mark_in_snapshot(target, &snapshot.info, self.object, mark).await?;
            mark = clean;
        }
        if state[0].at == SnapId::HEAD && map.may_be_absent(self.object) {
            self.disk.mark(target, self.object, mark).await?;
        }
        Ok(())
    }

    async fn write(&self, context: SnapContext, mut ops: Vec<Op>) -> Result<(), Failure> {
        let (target, name) = (&self.layers[0], self.layers[0].data_object(self.object));
        ops.insert(0, assert_unwritten_since(context.seq));
        match found(target.data.write_under(&name, context, ops).await) {
            Err(Failure::Errno(ERANGE)) => Ok(()),
            written => written.map(drop),
        }
    }
}

/// The context of a write that follows these snapshots.
fn context_after<C>(older: &[&Layers<C>]) -> SnapContext {
    let snaps = Vec::from_iter(older.iter().rev().map(|state| state[0].at.0));
    SnapContext { seq: snaps.first().copied().unwrap_or(0), snaps }
}

/// An object as the writes so far leave it.
#[derive(Default)]
struct Copy {
    exists: bool,
    data: Bytes,
}

impl Copy {
    /// Returns the operations that give the object `data`. With `must_exist` it is created also for
    /// zeros. It is removed only if `is_cut_off`, because an OSD takes any write to a missing
    /// object for a new one.
    fn advance(&mut self, data: Bytes, must_exist: bool, is_cut_off: bool) -> Vec<Op> {
        let old = std::mem::replace(&mut self.data, data.clone());
        if is_cut_off {
            return Vec::from_iter(std::mem::take(&mut self.exists).then(Op::delete));
        }

        let mut ops = changes(&old, &data);
        if data.len() < old.len() && self.exists {
            ops.push(Op::truncate(data.len() as u64));
        }
        if must_exist && !self.exists {
            ops.insert(0, Op::create(false));
        }
        self.exists |= !ops.is_empty();
        ops
    }
}

/// The operations that turn `old`, which zeros follow, into `new`.
fn changes(old: &[u8], new: &Bytes) -> Vec<Op> {
    let differs = |at: &usize| {
        let block = &new[*at..new.len().min(at + BLOCK_BYTES)];
        let before = old.get(*at..old.len().min(at + block.len())).unwrap_or_default();
        block[..before.len()] != *before || !types::is_zero(&block[before.len()..])
    };
    let blocks = Vec::from_iter((0..new.len()).step_by(BLOCK_BYTES).filter(differs));
    let gaps = (0..).map(|power| BLOCK_BYTES << power);
    let runs = |gap| Vec::from_iter(blocks.chunk_by(move |one, next| next - one <= gap));
    let runs = gaps.map(runs).find(|runs| runs.len() <= OPS_MAX).expect("one run is left at last");

    let op = |run: &[usize]| {
        let part = new.slice(run[0]..new.len().min(run[run.len() - 1] + BLOCK_BYTES));
        match types::is_zero(&part) {
            true => Op::zero(run[0] as u64, part.len() as u64),
            false => Op::write(run[0] as u64, part),
        }
    };
    runs.into_iter().map(op).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::messages::OpCode;

    fn blocks(values: impl IntoIterator<Item = u8>) -> Bytes {
        values.into_iter().flat_map(|value| [value; BLOCK_BYTES]).collect()
    }

    fn places(ops: &[Op]) -> Vec<(OpCode, u64, u64)> {
        let block = BLOCK_BYTES as u64;
        let place = |op: &Op| (op.code, op.extent().offset / block, op.extent().length / block);
        ops.iter().map(place).collect()
    }

    #[test]
    fn only_the_blocks_that_differ_are_written() {
        let ops = changes(&blocks([1, 2, 3, 4]), &blocks([1, 0, 3, 5, 6, 0, 7]));
        let expected = [(OpCode::ZERO, 1, 1), (OpCode::WRITE, 3, 2), (OpCode::WRITE, 6, 1)];
        assert_eq!(places(&ops), expected);
    }

    #[test]
    fn beyond_the_bound_a_write_covers_the_gaps() {
        let scattered = |count| changes(&[], &blocks([1, 0].repeat(count)));
        assert_eq!(scattered(OPS_MAX).len(), OPS_MAX);
        assert_eq!(places(&scattered(OPS_MAX + 1)), [(OpCode::WRITE, 0, 2 * OPS_MAX as u64 + 1)]);
    }
}
