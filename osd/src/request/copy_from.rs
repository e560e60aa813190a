//! copy-from: the source object is fetched from its primary, chunk by chunk, before the operation
//! runs.
//!
//! The operation gives its object free meanwhile, so two objects that are copied onto each other,
//! or a source with the placement hash of its target, do not wait for each other; then it begins
//! anew with the copied data at hand. What the same client sends for the object after it waits
//! until then, because a client relies on the order of its own operations.

use crate::client_op::{ClientOp, Origin};
use crate::context::{Action, Context, Out, drop_all};
use crate::ops::WRITE_DATA_BYTES_MAX;
use crate::ops::copy::{Copied, CopyFetch, CopySource};
use messenger::messages::OsdOpReply;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::{Instant, PgId};

/// Copies of one shard that hold fetched data; more wait for their turn.
const COPIES_MAX: usize = 4;
/// Without an answer for this long, the request is sent again.
const RESEND: Duration = Duration::from_secs(5);
/// Without progress for this long, the operation is dropped and its client sends it again.
const GIVE_UP: Duration = Duration::from_secs(30);

/// An operation that waits for the source of its copy-from.
#[derive(Debug)]
struct Copying {
    op: Box<ClientOp>,
    op_index: usize,
    fetch: CopyFetch,
    /// Number of the request under way; `None`: to be sent.
    request: Option<u64>,
    sent_at: Instant,
    progress_at: Instant,
    /// The same client's operations on the object that came later.
    behind: VecDeque<Box<ClientOp>>,
}

/// The copy-from operations of one shard.
#[derive(Debug)]
pub struct Copies {
    /// By number, in the order in which they began.
    copies: BTreeMap<u64, Copying>,
    next_id: u64,
    next_request: u64,
}

impl Default for Copies {
    fn default() -> Self {
        Self { copies: BTreeMap::new(), next_id: 1, next_request: 1 }
    }
}

impl Copies {
    /// `op` needs `source`. Its object is not held.
    pub fn start(
        &mut self,
        cx: &mut Context<'_>,
        op: Box<ClientOp>,
        op_index: usize,
        source: CopySource,
    ) {
        let bytes_max = cx.settings.limits.object_size_bytes_max.min(WRITE_DATA_BYTES_MAX);
        let id = self.next_id;
        self.next_id += 1;
        let copying = Copying {
            op,
            op_index,
            fetch: CopyFetch::new(source, bytes_max),
            request: None,
            sent_at: cx.now.mono,
            progress_at: cx.now.mono,
            behind: VecDeque::new(),
        };
        self.copies.insert(id, copying);
        self.send_copies(cx);
    }

    /// Keeps `op` if it follows a copy of the same client onto the same object.
    pub fn pass(&mut self, op: Box<ClientOp>) -> Option<Box<ClientOp>> {
        let same = |c: &&mut Copying| {
            (c.op.pg, c.op.hash) == (op.pg, op.hash)
                && c.op.request.reqid.name == op.request.reqid.name
        };
        match self.copies.values_mut().find(same) {
            Some(copying) => {
                copying.behind.push_back(op);
                None
            }
            None => Some(op),
        }
    }

    /// Sends what is to be sent, oldest first.
    pub fn send_copies(&mut self, cx: &mut Context<'_>) {
        for copying in self.copies.values_mut().take(COPIES_MAX) {
            if copying.request.is_some() {
                continue;
            }
            let request = self.next_request;
            self.next_request += 1;
            copying.request = Some(request);
            copying.sent_at = cx.now.mono;
            cx.out.push(Out::Fetch {
                request,
                source: copying.fetch.source().clone(),
                ops: copying.fetch.next_ops(),
            });
        }
    }

    fn copy_of(&self, request: u64) -> Option<u64> {
        self.copies.iter().find(|(_, c)| c.request == Some(request)).map(|(id, _)| *id)
    }

    /// The answer to a request of [`Out::Fetch`].
    pub fn on_fetched(&mut self, cx: &mut Context<'_>, request: u64, reply: OsdOpReply) {
        let Some(id) = self.copy_of(request) else { return };
        let Some(copying) = self.copies.get_mut(&id) else { return };
        copying.request = None;
        copying.progress_at = cx.now.mono;
        let output = reply.outcomes.into_iter().next_back().map(|o| o.output.into_bytes());
        let output = output.unwrap_or_default();
        match copying.fetch.on_reply(reply.result, &output, reply.user_version) {
            Some(copied) => self.end_copy(cx, id, copied),
            None => self.send_copies(cx),
        }
    }

    /// The source cannot be asked at all.
    pub fn on_fetch_refused(&mut self, cx: &mut Context<'_>, request: u64, errno: i32) {
        if let Some(id) = self.copy_of(request) {
            self.end_copy(cx, id, Copied::Failed(errno));
        }
    }

    fn end_copy(&mut self, cx: &mut Context<'_>, id: u64, copied: Copied) {
        let Some(Copying { mut op, op_index, behind, .. }) = self.copies.remove(&id) else {
            return;
        };
        op.copied.insert(op_index, copied);
        cx.defer(Action::Admit(op));
        behind.into_iter().for_each(|op| cx.defer(Action::Admit(op)));
        cx.defer(Action::SendCopies);
    }

    /// Sources may have moved: asks again, the reads do no harm.
    pub fn resend(&mut self, cx: &mut Context<'_>) {
        self.copies.values_mut().for_each(|c| c.request = None);
        self.send_copies(cx);
    }

    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        let mut overdue = Vec::new();
        for (id, copying) in self.copies.iter_mut().take(COPIES_MAX) {
            if cx.now.mono >= copying.progress_at + GIVE_UP {
                overdue.push(*id);
            } else if cx.now.mono >= copying.sent_at + RESEND {
                copying.request = None;
            }
        }
        for id in overdue {
            let Some(copying) = self.copies.remove(&id) else { continue };
            drop_all(origins_of(copying), cx.out);
        }
        // Those whose turn it is now have not had any time yet.
        for copying in self.copies.values_mut().skip(COPIES_MAX) {
            copying.progress_at = cx.now.mono;
        }
        self.send_copies(cx);
    }

    /// What the copies of a PG hold, which are forgotten.
    pub fn forget(&mut self, pg: PgId) -> Vec<Origin> {
        let ids: Vec<u64> =
            self.copies.iter().filter(|(_, c)| c.op.pg == pg).map(|(id, _)| *id).collect();
        ids.iter().filter_map(|id| self.copies.remove(id)).flat_map(origins_of).collect()
    }

    /// The operations, and the requests that wait behind them.
    pub fn ops(&self) -> impl Iterator<Item = &Box<ClientOp>> {
        self.copies.values().flat_map(|copying| std::iter::once(&copying.op).chain(&copying.behind))
    }
}

fn origins_of(copying: Copying) -> Vec<Origin> {
    let behind = copying.behind.iter().map(|op| op.origin);
    std::iter::once(copying.op.origin).chain(behind).collect()
}
