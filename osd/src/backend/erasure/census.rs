//! Finds the chunks that this shard holds for PGs in which its OSD has no position.
//!
//! Such an OSD is a *stray*. No map or log records where chunks were placed before, so a stray reports itself
//! to the PG's primary until that has moved or removed them. Chunks of deleted pools are removed.

use super::holder::{CHUNK_POOLS, chunk_of, chunk_pool, position_of};
use super::receipts;
use crate::context::task::Io;
use crate::context::{Context, OBJECT_BYTES, Out, REMOVALS_MAX};
use crate::pg::bound_after;
use crate::scheduler::Class;
use maps::OsdMap;
use maps::pool::reversed_hash_range;
use messenger::messages::peer::chunks::ChunkMessage;
use seastore::{Miss, TxnOp};
use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::shard::shard_of;
use types::{HObject, PgId, PoolId};

/// The pause after the first report. It doubles up to the maximum, which is also the longest that a
/// new map waits for its census.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(4);

#[derive(Default)]
pub struct Census {
    is_running: Cell<bool>,
    is_wanted: Cell<bool>,
}

/// What one step has found.
enum Found {
    Nothing,
    /// The chunks of one PG, which end before `next`.
    Pg {
        is_stray: bool,
        next: HObject,
    },
    /// Chunks of a deleted pool. They are being removed.
    Deleted(crate::context::task::Pending),
}

impl Census {
    pub fn request(self: &Rc<Self>, io: &Io) {
        self.is_wanted.set(true);
        if !self.is_running.replace(true) {
            io.spawn(None, self.clone().run(io.clone()));
        }
    }

    async fn run(self: Rc<Self>, io: Io) {
        let (mut pause, mut has_strays) = (PAUSE_MIN, false);
        while has_strays || self.is_wanted.get() {
            if self.is_wanted.take() {
                pause = PAUSE_MIN;
            }
            has_strays = count(&io).await;
            receipts::remove_unused(&io).await;
            let until = io.now() + pause;
            while has_strays && !self.is_wanted.get() && io.now() < until {
                io.sleep(PAUSE_MIN).await;
            }
            pause = (pause * 2).min(PAUSE_MAX);
        }
        self.is_running.set(false);
    }
}

/// Visits the first chunk of each PG. Returns whether that has to be repeated.
async fn count(io: &Io) -> bool {
    let (mut from, mut has_strays) = (HObject::lower_bound(PoolId(CHUNK_POOLS.start), 0), false);
    loop {
        let (job_io, start) = (io.clone(), from.clone());
        match io.look_up(move |cx| step(cx, &job_io, &start)).await {
            Ok(Found::Nothing) => return has_strays,
            Ok(Found::Pg { is_stray, next }) => {
                (from, has_strays) = (next, has_strays || is_stray);
                io.take_turn(Class::Removal, 0).await;
            }
            Ok(Found::Deleted(removal)) => {
                if !removal.succeeded().await {
                    return true;
                }
                io.take_turn(Class::Removal, REMOVALS_MAX.get() as u64 * OBJECT_BYTES).await;
            }
            Err(_) => {
                let Some(next) = step_around(io, from).await else { return true };
                from = next;
                has_strays = true;
                io.take_turn(Class::Removal, 0).await;
            }
        }
    }
}

/// The listing from `from` on has met an unreadable page. Looks at the next PG of the map alone, which counts as having
/// chunks if that fails too. Returns where its chunks end.
async fn step_around(io: &Io, from: HObject) -> Option<HObject> {
    let (pg, chunks) = io.with(move |cx| next_pg(&cx.view.map, &from)).await?;
    let end = chunks.end.clone();
    let first = io.look_up(move |cx| cx.store.list(&chunks.start, &chunks.end, 1)).await;

    if !first.is_ok_and(|first| first.is_empty()) {
        let notify = move |cx: &mut Context<'_>| {
            let map = &cx.view.map;
            let exists = map.pool(pg.pool).is_some_and(|pool| pg.seed < pool.pg_num);
            let is_here =
                exists && shard_of(map.shard_root_of(pg), cx.store.shards) == cx.store.index;
            if is_here && cx.view.booted && position_of(map, pg, cx.me).is_none() {
                notify_primary(cx, cx.tasks, pg);
            }
        };
        io.with(notify).await;
    }
    Some(end)
}

/// The first erasure-coded PG whose chunks do not all lie before `from`, and the bounds of their names.
fn next_pg(map: &OsdMap, from: &HObject) -> Option<(PgId, Range<HObject>)> {
    let mut pools = map.pools.iter().filter(|(_, pool)| !pool.is_replicated());
    let (id, pool) = pools.find(|(id, _)| chunk_pool(**id) >= from.pool)?;
    let seed = pool.seed_of_hash(if chunk_pool(*id) == from.pool { from.hash } else { 0 });

    let (first, last) = reversed_hash_range(seed, pool.pg_num);
    let start = HObject::lower_bound(chunk_pool(*id), first.reverse_bits());
    Some((PgId { pool: *id, seed }, start..bound_after(chunk_pool(*id), last)))
}

fn step(cx: &mut Context<'_>, io: &Io, from: &HObject) -> Result<Found, Miss> {
    let (map, end) = (&cx.view.map, HObject::lower_bound(PoolId(CHUNK_POOLS.end), 0));
    let first = cx.store.list(from, &end, 1)?.pop().filter(|_| cx.view.booted);
    let Some((pool_id, chunk)) = first.as_deref().and_then(chunk_of) else {
        return Ok(Found::Nothing);
    };
    let Some(pool) = map.pool(pool_id) else {
        let next = bound_after(chunk_pool(pool_id), u32::MAX);
        // A map that has never known the pool does not prove that it was deleted.
        if pool_id.0 > i64::from(map.pool_max) {
            return Ok(Found::Pg { is_stray: false, next });
        }
        let chunks = cx.store.list(from, &next, REMOVALS_MAX.get())?;
        let removals: Vec<TxnOp> = chunks.into_iter().map(|o| TxnOp::Remove { o }).collect();
        return Ok(Found::Deleted(io.submit(cx, removals.into())));
    };
    let seed = pool.seed_of_hash(chunk.stripe.reversed_hash.reverse_bits());
    let pg = PgId { pool: pool_id, seed };
    if shard_of(map.shard_root_of(pg), cx.store.shards) != cx.store.index {
        cx.out.push(Out::Misplaced(pg));
    }
    let is_stray = position_of(map, pg, cx.me).is_none();
    if is_stray {
        notify_primary(cx, io, pg);
    }
    let (_, last) = reversed_hash_range(seed, pool.pg_num);
    Ok(Found::Pg { is_stray, next: bound_after(chunk_pool(pool_id), last) })
}

/// Asks the primary of a PG to look at this OSD's chunks.
fn notify_primary(cx: &Context<'_>, io: &Io, pg: PgId) {
    if let Some(primary) = cx.view.map.pg_to_up_acting(pg).primary() {
        io.send(pg, primary, ChunkMessage::Notice);
    }
}
