//! Decides when a read stops relying on one OSD, and *hedges*: it also requests the chunks from which to decode.
//!
//! A request is late after twice the 95th percentile of this shard's recent requests of its size. Replies that a hedge has
//! overtaken are not measured, so one slow OSD does not raise that limit, while load on all OSDs does.
//!
//! A hedge adds k reads, which an overloaded cluster cannot afford. So each takes a credit, which is returned only if the
//! hedge wins. An OSD that a hedge has overtaken gets no further reads until it replies, which bounds its queue.

use crate::context::task::{Io, race};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::{Instant, OsdId};

/// The replies from which each percentile is computed. Each such window also earns one credit.
const WINDOW: usize = 100;
/// The first window is the shortest that has a 95th percentile, for shards that see few reads.
const FIRST_WINDOW: usize = 20;
/// No request is late sooner, because a busy core alone delays one by about this much.
pub const PATIENCE_MIN: Duration = Duration::from_millis(2);
/// The limit until a window is complete.
const PATIENCE_FIRST: Duration = Duration::from_millis(50);
/// The most hedges that may be in flight, or be lost in a row.
const CREDITS_MAX: u32 = 16;
/// Requests of up to each of these sizes, and larger ones, are measured separately.
const SIZES: [u32; 2] = [16 << 10, 128 << 10];

/// A handle to the state that all PGs of a shard share.
#[derive(Clone, Default)]
pub struct Hedges(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    by_size: [Times; SIZES.len() + 1],
    credits_taken: u32,
    /// For each OSD, the number of overtaken requests to which it has not replied.
    overtaken: BTreeMap<OsdId, u32>,
}

#[derive(Default)]
struct Times {
    window: Vec<Duration>,
    patience: Option<Duration>,
}

fn size_class(len: u32) -> usize {
    SIZES.partition_point(|size| *size < len)
}

impl Hedges {
    /// The time after which a request for `len` bytes is late.
    pub fn patience(&self, len: u32) -> Duration {
        self.0.borrow().by_size[size_class(len)].patience.unwrap_or(PATIENCE_FIRST)
    }

    /// Measures a request whose reply was still needed.
    pub fn on_reply(&self, len: u32, took: Duration) {
        let state = &mut *self.0.borrow_mut();
        let Times { window, patience } = &mut state.by_size[size_class(len)];
        window.push(took);
        let count = window.len();
        if count == patience.map_or(FIRST_WINDOW, |_| WINDOW) {
            let (_, percentile, _) = window.select_nth_unstable(count * 95 / 100 - 1);
            *patience = Some(PATIENCE_MIN.max(*percentile * 2));
            window.clear();
            state.credits_taken = state.credits_taken.saturating_sub(1);
        }
    }

    /// Adds a credit. Every tick does, because no window is completed while all reads wait for one OSD.
    pub fn add_credit(&self) {
        let mut state = self.0.borrow_mut();
        state.credits_taken = state.credits_taken.saturating_sub(1);
    }

    fn take_credit(&self) -> bool {
        let mut state = self.0.borrow_mut();
        let has_credit = state.credits_taken < CREDITS_MAX;
        state.credits_taken += u32::from(has_credit);
        has_credit
    }

    /// Waits for `first`, which requested `len` bytes at `since`. Once that is late, `hedge` runs beside it, and ends the wait
    /// if it returns true.
    pub async fn run(
        &self,
        io: &Io,
        (since, len): (Instant, u32),
        first: impl Future<Output = ()>,
        hedge: impl Future<Output = bool>,
    ) {
        let when_late = async {
            loop {
                let late_at = since + self.patience(len);
                if io.now() < late_at {
                    io.sleep(late_at.since(io.now())).await;
                } else if self.take_credit() {
                    break;
                } else {
                    // The pause grows with the wait, so many reads without credit cause few turns.
                    io.sleep(io.now().since(since) / 2).await;
                }
            }
            match hedge.await {
                true => self.add_credit(),
                false => std::future::pending().await,
            }
        };
        race(first, when_late).await;
    }

    /// Whether an OSD has not yet replied to a request that was overtaken.
    pub fn is_behind(&self, osd: OsdId) -> bool {
        self.0.borrow().overtaken.contains_key(&osd)
    }

    /// Counts an OSD as behind until the result is dropped.
    pub fn mark_behind(&self, osd: OsdId) -> Behind {
        *self.0.borrow_mut().overtaken.entry(osd).or_default() += 1;
        Behind(self.clone(), osd)
    }
}

pub struct Behind(Hedges, OsdId);

impl Drop for Behind {
    fn drop(&mut self) {
        let overtaken = &mut self.0.0.borrow_mut().overtaken;
        match overtaken.get_mut(&self.1) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(overtaken.remove(&self.1)),
        }
    }
}
