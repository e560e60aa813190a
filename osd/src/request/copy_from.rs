//! The operation copy-from, whose source object is fetched from its primary, chunk by chunk, before the request runs.
//!
//! The request does not lock its object meanwhile. Otherwise two objects that are copied onto each
//! other, or a source with the placement hash of its target, would deadlock. Later requests of the
//! same client for the object wait behind it, because a client relies on the order of its own
//! requests.

use crate::client_op::{ClientOp, Origin};
use crate::context::{Action, Blocked, Context, Next, Out, PgContext, Queue};
use crate::ops::WRITE_DATA_BYTES_MAX;
use crate::ops::copy::{Copied, CopyFetch, CopySource};
use crate::pg::Pg;
use messenger::messages::OsdOpReply;
use std::time::Duration;
use types::bound::Bound;
use types::{Instant, PgId};

/// The most copies of one shard that fetch data at a time.
const COPIES_MAX: Bound = Bound { name: "osd.copies_in_flight", value: 4, least: 1 };
/// Without a reply for this long, the request is sent again.
const RESEND: Duration = Duration::from_secs(5);
/// Without progress for this long, the operation is dropped and its client sends it again.
const GIVE_UP: Duration = Duration::from_secs(30);

/// An operation that waits for the source of its copy-from.
#[derive(Debug)]
struct Copying {
    op: Box<ClientOp>,
    op_index: usize,
    fetch: CopyFetch,
    /// The number of the fetch for the next chunk. Its repeats keep it, or a slow source would never be heard.
    request: Option<u64>,
    /// That fetch is in flight, and need not be repeated yet.
    is_sent: bool,
    sent_at: Instant,
    progress_at: Instant,
    /// A fetch has had a reply.
    has_data: bool,
    /// A fetch has timed out since the last reply.
    is_silent: bool,
    /// The same client's operations on the object that came later.
    behind: Blocked,
}

/// The copy-from operations of one shard.
#[derive(Debug, Default)]
pub struct Copies {
    /// The first of them fetch data, and those that have some come first.
    copies: Vec<Copying>,
    last_request: u64,
}

impl Copies {
    /// Starts to fetch `source` for the operation with this index.
    pub fn start(
        &mut self,
        cx: &mut PgContext<'_>,
        op: Box<ClientOp>,
        op_index: usize,
        source: CopySource,
    ) {
        let bytes_max = cx.settings.limits.object_size_bytes_max.min(WRITE_DATA_BYTES_MAX);
        let client = op.request.caller.name;
        let behind = cx.pg.queues().extract(op.hash, |other| other.request.caller.name == client);
        self.copies.push(Copying {
            op,
            op_index,
            fetch: CopyFetch::new(source, bytes_max),
            request: None,
            is_sent: false,
            sent_at: cx.now.mono,
            progress_at: cx.now.mono,
            has_data: false,
            is_silent: false,
            behind: Blocked::of(behind),
        });
        self.send_copies(cx);
    }

    /// Keeps `op` if it follows a copy of the same client onto the same object.
    pub fn pass(&mut self, pg: &mut Pg, op: Box<ClientOp>) -> Option<Box<ClientOp>> {
        let same = |c: &&mut Copying| {
            (c.op.pg, c.op.hash) == (op.pg, op.hash)
                && c.op.request.caller.name == op.request.caller.name
        };
        match self.copies.iter_mut().find(same) {
            Some(copying) => {
                super::note_waiting(pg, &op);
                copying.behind.push(op);
                None
            }
            None => Some(op),
        }
    }

    /// Sends the fetches that are due, oldest first.
    pub fn send_copies<A, O>(&mut self, cx: &mut Context<'_, A, O>) {
        for copying in self.copies.iter_mut().take(COPIES_MAX.get()) {
            if std::mem::replace(&mut copying.is_sent, true) {
                continue;
            }
            self.last_request += 1;
            let request = *copying.request.get_or_insert(self.last_request);
            copying.sent_at = cx.now.mono;
            cx.out.push(Out::Fetch {
                request,
                source: copying.fetch.source().clone(),
                ops: copying.fetch.next_ops(),
            });
        }
    }

    /// Takes the reply to an [`Out::Fetch`], or the error for which it could not be sent.
    pub fn on_fetched(
        &mut self,
        cx: &mut Context<'_>,
        request: u64,
        reply: Result<OsdOpReply, i32>,
    ) {
        let Some(index) = self.copies.iter().position(|c| c.request == Some(request)) else {
            return;
        };
        let with_data = self.copies.iter().take_while(|c| c.has_data).count();
        let copying = &mut self.copies[index];
        copying.is_sent = false;
        // A late reply must not raise the number of copies that keep data.
        if !copying.has_data && COPIES_MAX.is_reached_by(with_data) {
            return;
        }
        (copying.request, copying.progress_at) = (None, cx.now.mono);
        (copying.has_data, copying.is_silent) = (true, false);
        let copied = match reply {
            Ok(reply) => {
                let output = reply.outcomes.into_iter().next_back().map(|o| o.output.into_bytes());
                copying.fetch.on_reply(
                    reply.result,
                    &output.unwrap_or_default(),
                    reply.user_version,
                )
            }
            Err(errno) => Some(Copied::Failed(errno)),
        };
        let Some(copied) = copied else {
            self.copies[..=index].sort_by_key(|c| !c.has_data);
            return self.send_copies(cx);
        };
        let Copying { mut op, op_index, mut behind, .. } = self.copies.remove(index);
        op.copied.insert(op_index, copied);
        cx.drop_all(behind.take_shed());
        std::iter::once(op).chain(behind.take()).for_each(|op| cx.pass_on(op, Next::Admit));
        cx.defer(Action::Resume(Queue::Copies));
    }

    /// Repeats all fetches after a new map, because their sources may have moved.
    pub fn resend(&mut self, cx: &mut Context<'_>) {
        self.copies.iter_mut().for_each(|c| c.is_sent = false);
        self.send_copies(cx);
    }

    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        let (now, active) = (cx.now.mono, ..self.copies.len().min(COPIES_MAX.get()));
        for copying in self.copies.extract_if(active, |c| now >= c.progress_at + GIVE_UP) {
            cx.drop_all(origins_of(copying));
        }
        // The PG of a silent source may be inactive, so other copies go first.
        let is_silent = |c: &mut Copying| !c.has_data && c.is_sent && now >= c.sent_at + RESEND;
        let silent: Vec<Copying> = self.copies.extract_if(.., is_silent).collect();
        self.copies.extend(silent);
        for (index, copying) in self.copies.iter_mut().enumerate() {
            if copying.is_sent && now >= copying.sent_at + RESEND {
                (copying.is_sent, copying.is_silent) = (false, true);
            }
            // The timeout of a copy runs only while it is active.
            if COPIES_MAX.is_reached_by(index) {
                copying.progress_at = now;
            }
        }
        self.send_copies(cx);
    }

    /// The requests that may be shed. Those behind a copy that advances may not, because the reset would restart it each time.
    pub fn behind_silent(&mut self) -> impl Iterator<Item = &mut Blocked> {
        self.copies.iter_mut().filter(|c| c.is_silent).map(|c| &mut c.behind)
    }

    /// Forgets the copies of a PG, and returns the origins of their requests.
    pub fn forget(&mut self, pg: PgId) -> Vec<Origin> {
        self.copies.extract_if(.., |copying| copying.op.pg == pg).flat_map(origins_of).collect()
    }

    /// The operations, and the requests that wait behind them.
    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.copies
            .iter()
            .flat_map(|copying| std::iter::once(&*copying.op).chain(copying.behind.iter()))
    }
}

/// Whether `op` is a fetch that its sender has replaced with another by now.
pub fn is_repeated(op: &ClientOp, now: Instant) -> bool {
    op.is_fetch() && now >= op.track.stamps.received() + RESEND
}

fn origins_of(mut copying: Copying) -> Vec<Origin> {
    let shed = copying.behind.take_shed();
    let behind = copying.behind.iter().map(|op| op.origin);
    std::iter::once(copying.op.origin).chain(behind).chain(shed).collect()
}
