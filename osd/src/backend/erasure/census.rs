//! Finds the chunks that this shard holds for PGs in which its OSD has no position.
//!
//! Such an OSD is a *stray*. No map or log records where chunks were placed before, so a stray reports itself
//! to the PG's primary until that has moved or removed them. Chunks of deleted pools are removed.

use super::holder::{CHUNK_POOLS, bound_after, chunk_of, chunk_pool, position_of};
use crate::context::task::Io;
use crate::context::{Context, OBJECT_BYTES, REMOVALS_MAX};
use crate::scheduler::Class;
use maps::pool::reversed_hash_range;
use messenger::messages::peer::chunks::ChunkMessage;
use seastore::{Miss, TxnOp};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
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
            Ok(Found::Pg { is_stray, next }) => (from, has_strays) = (next, has_strays || is_stray),
            Ok(Found::Deleted(removal)) => {
                if !matches!(removal.await, crate::context::task::Answer::Done) {
                    return true;
                }
                io.take_turn(Class::Removal, REMOVALS_MAX as u64 * OBJECT_BYTES).await;
            }
            Err(_) => return true,
        }
    }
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
        let chunks = cx.store.list(from, &next, REMOVALS_MAX)?;
        let removals: Vec<TxnOp> = chunks.into_iter().map(|o| TxnOp::Remove { o }).collect();
        return Ok(Found::Deleted(io.submit(cx, removals.into())));
    };
    let seed = pool.seed_of_hash(chunk.stripe.reversed_hash.reverse_bits());
    let pg = PgId { pool: pool_id, seed };
    let is_stray = position_of(map, pg, cx.me).is_none();
    if is_stray {
        notify_primary(cx, io, pg);
    }
    let (_, last) = reversed_hash_range(seed, pool.pg_num);
    Ok(Found::Pg { is_stray, next: bound_after(chunk_pool(pool_id), last) })
}

/// Asks the primary of a PG to look at this OSD's chunks.
pub fn notify_primary(cx: &Context<'_>, io: &Io, pg: PgId) {
    if let Some(primary) = cx.view.map.pg_to_up_acting(pg).primary() {
        io.send(pg, primary, ChunkMessage::Notice);
    }
}
