//! Visits the objects with one hash in bounded steps. They are a head and its clones, which may be thousands.
//!
//! Stripes pass between such objects, and writes continue between the steps. So an object that the log names meanwhile is
//! visited again. When the walk ends, it has seen every object as the head of the log has it.

use crate::ops::layout::Layout;
use crate::pg::bound_after;
use crate::pg::log::PgLog;
use messenger::messages::peer::chunks::Tag;
use seastore::{Miss, ObjectName, Store};
use std::collections::{BTreeSet, VecDeque};
use types::bound::Bound;
use types::{HObject, PoolId};

/// The objects and stripes that a task reads before it ends its turn.
pub const STEP_WORK: Bound = Bound { name: "osd.erasure_step_work", value: 512, least: 4 };

/// The names that are listed at a time.
const LISTED_MAX: Bound = Bound { name: "osd.erasure_listed_names", value: 128, least: 2 };

pub struct Walk {
    pool: PoolId,
    reversed_hash: u32,
    /// Where the listing continues, unless it has ended.
    unlisted: Option<HObject>,
    unvisited: VecDeque<ObjectName>,
    /// The head of the log at the last step.
    version: Option<u64>,
}

impl Walk {
    pub fn new(pool: PoolId, reversed_hash: u32) -> Self {
        let unlisted = Some(HObject::lower_bound(pool, reversed_hash.reverse_bits()));
        Self { pool, reversed_hash, unlisted, unvisited: VecDeque::new(), version: None }
    }

    /// Visits objects until `work` has reached [`STEP_WORK`], and returns whether the walk has ended. `visit` returns
    /// its work, and may get an object that has been removed. A miss loses no progress.
    pub fn step(
        &mut self,
        (store, log): (&Store, &PgLog),
        work: &mut usize,
        mut visit: impl FnMut(&ObjectName) -> Result<usize, Miss>,
    ) -> Result<bool, Miss> {
        self.follow(log);
        loop {
            if let Some(object) = self.unvisited.front() {
                if STEP_WORK.is_reached_by(*work) {
                    return Ok(false);
                }
                *work += if object.name.is_empty() { 0 } else { visit(object)? };
                self.unvisited.pop_front();
            } else if let Some(from) = &self.unlisted {
                let end = bound_after(self.pool, self.reversed_hash);
                let mut found = store.list(from, &end, LISTED_MAX.get() + 1)?;
                self.unlisted = LISTED_MAX
                    .is_exceeded_by(found.len())
                    .then(|| found.pop())
                    .flatten()
                    .map(|o| (*o).clone());
                self.unvisited = found.into();
                *work += 1;
            } else {
                return Ok(true);
            }
        }
    }

    /// Queues the objects that were written since the last step, or starts again if the log has forgotten them.
    fn follow(&mut self, log: &PgLog) {
        let seen = self.version.unwrap_or(log.head().version);
        if seen < log.tail().version {
            *self = Self::new(self.pool, self.reversed_hash);
        } else {
            let written = log.after(seen).map(|entry| entry.object());
            let written: BTreeSet<HObject> =
                written.filter(|object| object.hash_reversed() == self.reversed_hash).collect();
            self.unvisited.extend(written.into_iter().map(ObjectName::new));
        }
        self.version = Some(log.head().version);
    }
}

/// Finds out which of some stripes no object with their hash names.
pub struct Search {
    walk: Walk,
    /// The tags that no object has named so far.
    pub unnamed: BTreeSet<Tag>,
}

impl Search {
    pub fn new(pool: PoolId, reversed_hash: u32, tags: impl IntoIterator<Item = Tag>) -> Self {
        Self { walk: Walk::new(pool, reversed_hash), unnamed: tags.into_iter().collect() }
    }

    /// As [`Walk::step`]. A layout that cannot be decoded may name any stripe.
    pub fn step(&mut self, store: &Store, log: &PgLog, work: &mut usize) -> Result<bool, Miss> {
        self.walk.step((store, log), work, |object| {
            // The span of an empty layout does not matter here.
            match Layout::load(store, object, 0) {
                Ok(layout) => {
                    layout.stripes().iter().for_each(|stripe| _ = self.unnamed.remove(&stripe.tag));
                    Ok(1 + layout.stripes().len())
                }
                Err(miss) if miss.undecodable().is_some() => {
                    self.unnamed.clear();
                    Ok(1)
                }
                Err(miss) => Err(miss),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::ReadTarget;
    use crate::pg::log::{Entry, EntryFields, EntryKind};
    use crate::shard::tests::{PG, World};
    use seastore::TxnOp;
    use types::{EVersion, ReqId, SnapId};

    fn clone(snap: u64) -> HObject {
        HObject { snap: SnapId(snap), ..HObject::head(PG.pool, "", "", "object") }
    }

    /// Walks through this many clones while one in five accesses misses. Returns the clones that each step has visited.
    fn steps(clones: u64, mut between: impl FnMut(&mut PgLog)) -> Vec<Vec<u64>> {
        let mut world = World::missing(&[0], 5);
        for snap in 0..clones {
            world.shard.submit_raw(vec![TxnOp::Touch { o: clone(snap).into() }].into());
            world.settle();
        }
        let (mut walk, mut log) = (Walk::new(PG.pool, clone(0).hash_reversed()), PgLog::default());
        let (mut steps, mut work) = (vec![Vec::new()], 0);
        loop {
            let store = &mut world.shard.shared.store;
            let visit = |object: &ObjectName| {
                store.exists(object)?;
                steps.last_mut().unwrap().push(object.snap.0);
                Ok(8)
            };
            match walk.step((store, &log), &mut work, visit) {
                Ok(true) => return steps,
                Ok(false) => {
                    work = 0;
                    steps.push(Vec::new());
                    between(&mut log);
                }
                Err(miss) => {
                    let mut out = Vec::new();
                    store.fetch(&miss, ReadTarget::Cache, &mut out);
                    world.take(out);
                    world.settle();
                }
            }
        }
    }

    #[test]
    fn each_object_is_visited_once_and_no_step_grows_with_their_number() {
        for clones in [70, 700] {
            let steps = steps(clones, |_| {});
            assert_eq!(steps.iter().map(Vec::len).max(), Some(STEP_WORK.value / 8));
            assert_eq!(steps.concat(), Vec::from_iter(0..clones));
        }
    }

    #[test]
    fn an_object_that_is_written_behind_the_walk_is_visited_again() {
        let steps = steps(70, |log| {
            log.append(Entry::new(&EntryFields {
                kind: EntryKind::Modify,
                version: EVersion { epoch: 1, version: 1 },
                prior: EVersion::default(),
                user_version: 0,
                result: 0,
                reqid: ReqId::default(),
                object: &clone(3),
                outcomes: Vec::new(),
            }))
        });
        assert!(steps[0].contains(&3) && steps[1].contains(&3), "{steps:?}");
    }
}
