//! Removal of the clones that only removed snapshots needed.
//!
//! Each primary has a task that looks up the map's queue of removed snapshots in its clone index, and trims the objects
//! that it finds. It reports the end to the monitor, which takes a snapshot off the queue when all PGs have. Until the
//! index is complete the task searches the whole PG, because a full OSD has to trim in order to get space.

use crate::client_op::{ClientOp, Trim};
use crate::context::task::{Answer, Io, Pending, join};
use crate::context::{Context, Next, OBJECT_BYTES, PgContext, range_of};
use crate::inventory::clone_index;
use crate::ops::snaps::{Trimmed, trim};
use crate::ops::{Disposition, Execution};
use crate::pg::bound_after;
use crate::scheduler::Class;
use crate::space::Pressure;
use maps::map_flags;
use maps::snaps::SnapSet;
use seastore::{Corrupt, Miss, ReadError};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use types::bound::Bound;
use types::{HObject, PgId, PoolId, SnapId};

/// The objects that are listed, and the index keys that are followed, in one step.
const STEP_OBJECTS: Bound = Bound { name: "osd.trim_step_objects", value: 16, least: 2 };

/// The pause after a pass in which an object could not be read or trimmed.
const AGAIN_AFTER: Duration = Duration::from_secs(3);

/// Why a pass has ended before it had purged its snapshots.
enum Stop {
    /// The PG may not trim now, or an object could not be trimmed.
    Later,
    Unreadable(ReadError),
}

impl From<ReadError> for Stop {
    fn from(error: ReadError) -> Self {
        Self::Unreadable(error)
    }
}

/// Starts the PG's task if there is something to trim.
pub fn start_if_needed(cx: &mut PgContext<'_>) {
    let has_work = |removed| !cx.pg.chores().purged.contains_all(removed);
    if !cx.pg.chores().is_trimming && trimmable(cx).is_some_and(has_work) {
        cx.pg.chores_mut().is_trimming = true;
        cx.tasks.spawn(Some(cx.pg.id()), run(cx.tasks.clone(), cx.pg.id()));
        cx.run_tasks_soon();
    }
}

/// Executes an internal request that trims its object. Returns it if it has to write.
pub fn trim_object(
    cx: &mut PgContext<'_>,
    mut op: Box<ClientOp>,
) -> Option<(Box<ClientOp>, Box<Execution>)> {
    let (Some(removed), Some(Trim { seen, .. })) = (removed(cx), op.trims.as_deref()) else {
        cx.reply(op, 0);
        return None;
    };
    let trimmed = trim(&op.reader(cx.store, 0), removed, seen);
    let Trimmed { execution, is_partial } = match trimmed {
        Ok(trimmed) => trimmed,
        Err(miss) => {
            cx.await_metadata(op, miss);
            return None;
        }
    };

    if let Some(trim) = &mut op.trims {
        trim.is_partial = is_partial;
    }
    if let Disposition::Read = execution.disposition {
        cx.reply(op, 0);
        return None;
    }
    Some((op, Box::new(execution)))
}

fn removed<'a>(cx: &PgContext<'a>) -> Option<&'a SnapSet> {
    cx.view.map.removed_snaps_queue.get(&cx.pg.id().pool)
}

/// The removed snapshots, if the PG may trim now. An unfound object may have clones that this copy does not know,
/// and each trim that meets a lost page would reload the shard.
fn trimmable<'a>(cx: &PgContext<'a>) -> Option<&'a SnapSet> {
    let is_allowed = cx.view.map.flags & map_flags::NOSNAPTRIM == 0
        && !cx.store.lost.damages(cx.view, cx.pg.id());
    removed(cx).filter(|_| is_allowed && cx.pg.is_active() && cx.pg.log().marks().is_empty())
}

/// Takes passes until no removed snapshot is left. Snapshots that are removed during a pass wait for the next one.
async fn run(io: Io, pg: PgId) {
    let mut is_logged = false;
    while let Ok(Some(pass)) = io.look_up_in(pg, |cx| Ok(Pass::begin(cx))).await {
        match pass.run().await {
            Ok(()) => continue,
            Err(Stop::Unreadable(error)) if !std::mem::replace(&mut is_logged, true) => {
                let text = format!("pg {pg} cannot be searched for clones: {error}");
                io.with(|cx| cx.alarm(text)).await;
                // A long list of clones lies in data blocks. Its scrub repairs it, or raises a health check.
                if let ReadError::Io { object, .. } | ReadError::Corrupt(Corrupt { object, .. }) =
                    error
                {
                    io.with(move |cx| cx.hints.add_suspect(cx.store, &object)).await;
                }
            }
            Err(_) => {}
        }
        io.sleep(AGAIN_AFTER).await;
    }
}

/// One search of a PG for the clones of some removed snapshots.
struct Pass {
    io: Io,
    pg: PgId,
    snaps: SnapSet,
    /// All objects of the PG.
    objects: Range<HObject>,
    is_indexed: bool,
}

impl Pass {
    /// Returns `None` if there is nothing to do. The task ends then.
    fn begin(cx: &mut PgContext<'_>) -> Option<Self> {
        let mut snaps = trimmable(cx).cloned().unwrap_or_default();
        let chores = cx.pg.chores_mut();
        snaps.subtract(&chores.purged);
        (chores.is_trimming, chores.trimming) = (!snaps.is_empty(), snaps.clone());
        let (pg, is_indexed) = (cx.pg.id(), cx.pg.inventory.is_indexed);
        let (start, end) = range_of(pg, cx.pg.mapping().pg_num);
        (!snaps.is_empty()).then(|| Self {
            io: cx.tasks.clone(),
            pg,
            snaps,
            objects: start..end,
            is_indexed,
        })
    }

    async fn run(&self) -> Result<(), Stop> {
        let mut is_whole = true;
        if self.is_indexed {
            for (first, count) in self.snaps.ranges() {
                is_whole &= self.follow_index(first..first.saturating_add(count)).await?;
            }
        } else {
            is_whole = self.search(self.objects.clone()).await?;
        }
        is_whole.then_some(()).ok_or(Stop::Later)?;
        let purge = |cx: &mut PgContext<'_>| {
            let chores = cx.pg.chores_mut();
            chores.purged.union(&std::mem::take(&mut chores.trimming));
            cx.report_soon();
            Ok(())
        };
        Ok(self.io.look_up_in(self.pg, purge).await?)
    }

    /// Waits until a step for this many objects may begin. Near the full ratio it does not yield to
    /// clients, who would overtake the trims and then all have to wait.
    async fn take_turn(&self, objects: u64) {
        let id = self.pg;
        let is_short_of_space = move |cx: &Context<'_>| {
            let members = cx.pgs.get(&id).into_iter().flat_map(|pg| &pg.mapping().acting);
            let flagged = Pressure::of(&cx.view.map, members.map(|member| member.osd));
            // The map follows this device only after seconds.
            flagged.max(Pressure::of_state(cx.store.space().state())) >= Pressure::BackfillFull
        };
        self.io.take_turn_unless(Class::Removal, objects * OBJECT_BYTES, is_short_of_space).await
    }

    /// Trims the objects that are indexed under `snaps`. Returns false if one could not be trimmed.
    async fn follow_index(&self, snaps: Range<u64>) -> Result<bool, Stop> {
        let (mut after, mut is_whole) = (None, true);
        loop {
            self.take_turn(1).await;
            let snaps = snaps.clone();
            let scan = move |cx: &mut PgContext<'_>| {
                clone_index::scan(cx.store, cx.pg.meta(), snaps.clone(), after, STEP_OBJECTS.get())
            };
            let keys = self.io.look_up_in(self.pg, scan).await?;
            // An object has a key for each of its snapshots, and one search covers them all.
            let hashes = BTreeSet::from_iter(keys.iter().map(|key| key.hash));
            let ranges = hashes.into_iter().map(|hash| objects_of(self.pg.pool, hash));
            // A PG that has been split keeps the keys of the objects that it gave away.
            let own = ranges.filter(|range| self.objects.contains(&range.start));
            for result in join(own.map(|range| self.search(range)), STEP_OBJECTS.get()).await {
                is_whole &= result?;
            }
            match keys.get(STEP_OBJECTS.get() - 1) {
                Some(last) => after = Some(*last),
                None => return Ok(is_whole),
            }
        }
    }

    /// Trims the objects in a range. Returns false if one could not be trimmed.
    async fn search(&self, mut objects: Range<HObject>) -> Result<bool, Stop> {
        let (mut is_whole, mut started) = (true, 1);
        loop {
            self.take_turn(started.max(1)).await;
            let range = objects.clone();
            let step = self.io.look_up_in(self.pg, move |cx| start_trims(cx, &range));
            let Started { trims, next, has_skipped } = step.await?.ok_or(Stop::Later)?;
            is_whole &= !has_skipped;
            started = trims.len() as u64;
            let mut is_partial = false;
            for trim in trims {
                match trim.await {
                    Answer::Done => {}
                    Answer::Partial => is_partial = true,
                    _ => is_whole = false,
                }
            }
            match next {
                _ if is_partial => {}
                Some(next) => objects.start = next,
                None => return Ok(is_whole),
            }
        }
    }
}

/// The objects that have this placement hash.
fn objects_of(pool: PoolId, hash: u32) -> Range<HObject> {
    HObject::lower_bound(pool, hash)..bound_after(pool, hash.reverse_bits())
}

/// The result of one step of a search.
struct Started {
    trims: Vec<Pending>,
    /// Where the search continues, unless it has ended.
    next: Option<HObject>,
    /// The clones of an object are not known until it is repaired.
    has_skipped: bool,
}

/// Starts to trim those of the first objects in a range that need it. Returns `None` if the PG may not trim now.
fn start_trims(cx: &mut PgContext<'_>, objects: &Range<HObject>) -> Result<Option<Started>, Miss> {
    let Some(removed) = trimmable(cx) else { return Ok(None) };
    let found = cx.store.list(&objects.start, &objects.end, STEP_OBJECTS.get())?;
    let mut heads: Vec<(HObject, Vec<u64>)> = Vec::new();
    let mut has_skipped = false;
    for object in found.iter().filter(|object| !object.name.is_empty()) {
        let snaps = match clone_index::snaps_of(cx.store, object) {
            Err(miss) if miss.undecodable().is_some() => {
                cx.hints.add_suspect(cx.store, object);
                heads.pop_if(|(head, _)| *head == **object);
                has_skipped = true;
                continue;
            }
            snaps => snaps?,
        };
        if !snaps.iter().any(|snap| removed.contains(*snap)) {
            continue;
        }
        // The clones of one object follow each other, and the head is behind them.
        let head = HObject { snap: SnapId::HEAD, ..(**object).clone() };
        let clone = (object.snap != SnapId::HEAD).then_some(object.snap.0);
        match heads.last_mut() {
            Some((last, seen)) if *last == head => seen.extend(clone),
            _ => heads.push((head, Vec::from_iter(clone))),
        }
    }
    let next = found
        .last()
        .filter(|_| STEP_OBJECTS.is_reached_by(found.len()))
        .map(|last| next_candidate(last, removed));
    let start = |(head, seen)| {
        let pending = cx.tasks.pending();
        let trim = Trim { seen, token: pending.token(), is_partial: false };
        cx.pass_on(Box::new(ClientOp::to_trim(cx.pg.id(), head, trim, cx.now.mono)), Next::Admit);
        pending
    };
    Ok(Some(Started { trims: heads.into_iter().map(start).collect(), next, has_skipped }))
}

/// The first name after `last` that may need trimming. It skips the clones whose IDs have not been removed, because their
/// head tells whether they are needed.
fn next_candidate(last: &HObject, removed: &SnapSet) -> HObject {
    let after = last.snap.0.saturating_add(1);
    let range = removed.ranges().find(|(first, count)| first.saturating_add(*count) > after);
    let snap = range.map_or(SnapId::HEAD.0, |(first, _)| first.min(SnapId::HEAD.0)).max(after);
    HObject { snap: SnapId(snap), ..last.clone() }
}
