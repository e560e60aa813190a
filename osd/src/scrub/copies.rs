//! Reads both copies of all pages of a store's metadata, so that the store repairs the bad ones.
//!
//! A page belongs to no single PG. So each deep scrub requests a round over the whole shard, and
//! one round serves all the requests before it.

use crate::context::task::{Io, Pending, join};
use crate::context::{Context, ReadTarget};
use crate::scheduler::Class;
use std::time::Duration;
use types::bound::Bound;

/// The pages that are read at a time.
const STEP_PAGES: Bound = Bound { name: "osd.scrub_pages", value: 32, least: 1 };

/// The rest after a round for each of its pages, which bounds the cost of many deep scrubs.
const REST_PER_PAGE: Duration = Duration::from_millis(100);

const CHECKPOINT_PAUSE: Duration = Duration::from_millis(100);

pub fn request_round<All, One>(cx: &mut Context<'_, All, One>) {
    cx.store.rounds.is_requested = true;
    if !std::mem::replace(&mut cx.store.rounds.has_task, true) {
        cx.tasks.spawn(None, run(cx.tasks.clone()));
        cx.run_tasks_soon();
    }
}

async fn run(io: Io) {
    let take_request = |cx: &mut Context<'_>| {
        let rounds = &mut cx.store.rounds;
        rounds.has_task = std::mem::take(&mut rounds.is_requested);
        rounds.has_task.then_some(cx.settings.scrub.deep_every)
    };

    while let Some(rest_max) = io.with(take_request).await {
        let (mut next, mut count) = (0, 0);
        while let Some(Step { reads, last, bytes }) = io.with(move |cx| step(cx, next)).await {
            // The shard reports a page of which neither copy can be read.
            let pages = join(reads, usize::MAX).await.len() as u32;
            if !await_checkpoint(&io).await {
                (next, count) = (last + 1, count + pages);
            }
            io.take_turn(Class::Scrub, bytes).await;
        }

        // This writes both copies of the root and of an anchor anew.
        io.with(|cx| cx.store.inner_mut().request_checkpoint()).await;
        io.sleep((REST_PER_PAGE * count).min(rest_max)).await;
    }
}

/// Waits until the store repairs pages. Returns whether it had ceased to, and so may have left
/// some.
async fn await_checkpoint(io: &Io) -> bool {
    let mut has_waited = false;
    while io.with(|cx| cx.store.is_checkpoint_overdue()).await {
        io.sleep(CHECKPOINT_PAUSE).await;
        has_waited = true;
    }
    has_waited
}

struct Step {
    reads: Vec<Pending>,
    /// The number of the last page.
    last: u32,
    bytes: u64,
}

/// Begins to read the pages from the number `first` on. Returns `None` if there are none.
fn step(cx: &mut Context<'_>, first: u32) -> Option<Step> {
    let pages = Vec::from_iter(cx.store.stored_pages(first).take(STEP_PAGES.get()));
    let mut step = Step { reads: Vec::new(), last: pages.last()?.number, bytes: 0 };
    if first > 0 {
        STEP_PAGES.note_reached();
    }

    for page in pages {
        let read = cx.tasks.pending();
        cx.store.fetch(&page.miss, ReadTarget::Call(read.token()), cx.out);
        step.reads.push(read);
        step.bytes += page.bytes;
    }
    Some(step)
}
