//! Writes from the moment they get their version until they are durable on the whole acting set.

use super::Watchers;
use crate::backend::Backends;
use crate::client_op::{ClientOp, Origin, ReplyVersions};
use crate::context::{Context, PgSlot, Status};
use crate::observe::{Recorder, Stage};
use crate::ops::snaps::CloneChange;
use crate::ops::watch::{WatchEvent, connected_again};
use crate::ops::{Disposition, Execution, Piece, errno};
use crate::pg::log::{Entry, EntryKind};
use crate::pg::replicate::{Duplicate, NewWrite, WriteId};
use bytes::Bytes;
use messenger::message::Data;
use messenger::messages::osd_op::{Outcome, flag};
use types::{EVersion, FixedMap, HObject, Instant, PgId};

#[derive(Debug, Default)]
pub struct Writes {
    in_flight: FixedMap<WriteId, Waiting>,
    last_id: u64,
}

/// A write whose clients wait until it is durable everywhere.
#[derive(Debug)]
struct Waiting {
    pg: PgId,
    hash: u32,
    op: Box<ClientOp>,
    answer: Answer,
}

#[derive(Debug)]
enum Answer {
    /// As executed.
    Executed {
        result: i32,
        versions: ReplyVersions,
        outcomes: Vec<(i32, Bytes)>,
        events: Vec<WatchEvent>,
    },
    /// A resend that joined its first attempt: the log entry says.
    Logged,
}

/// The logged answer of a resent request.
fn logged_answer(entry: &Entry) -> (i32, ReplyVersions, Vec<(i32, Bytes)>) {
    let versions = ReplyVersions {
        replay: entry.version,
        bad_replay: EVersion {
            epoch: entry.version.epoch,
            version: if entry.user_version == 0 {
                entry.version.version
            } else {
                entry.user_version
            },
        },
        user: entry.user_version,
    };
    (entry.result, versions, entry.outcomes())
}

/// Outcomes that a log entry keeps for a request that comes again. The entry is one value of an omap.
const LOGGED_OUTCOMES_BYTES_MAX: usize = 64 << 10;

const _: () = assert!(LOGGED_OUTCOMES_BYTES_MAX * 2 < seastore::VALUE_BYTES_MAX);

fn told(outcomes: Vec<(i32, Bytes)>) -> Vec<Outcome> {
    let told = |(result, output)| Outcome { result, output: Data::from(output) };
    outcomes.into_iter().map(told).collect()
}

pub fn bytes_of(output: Vec<Piece>) -> Bytes {
    let mut data = Data::default();
    for piece in output {
        if let Piece::Bytes(bytes) = piece {
            data.push(bytes);
        }
    }
    data.into_bytes()
}

/// What an ENOENT tells of the object's next version.
pub fn floor_versions(slot: &PgSlot) -> ReplyVersions {
    ReplyVersions {
        replay: EVersion::default(),
        bad_replay: slot.pg.log().head(),
        user: slot.pg.log().last_user_version(),
    }
}

impl Writes {
    /// Returns `op` unless it has been executed before. Such a request gets the logged reply, at once or when its first
    /// attempt is durable.
    pub fn filter_resent(
        &mut self,
        cx: &mut Context<'_>,
        watchers: &mut Watchers,
        op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        let Some(slot) = cx.pgs.get_mut(&op.pg) else { return Some(op) };
        let write_id = WriteId(self.last_id + 1);
        match slot.pg.find_duplicate(&op.request.reqid, write_id) {
            Some(Duplicate::Done(entry)) => {
                let (result, versions, outcomes) = logged_answer(&entry);
                if result >= 0 {
                    let events = connected_again(&op.request, &cx.settings.limits);
                    watchers.apply(cx, &op, versions.user, events);
                }
                let status = Status { result, executed: true, versions };
                cx.reply_with(op, status, told(outcomes));
            }
            Some(Duplicate::Joined) => {
                self.last_id += 1;
                slot.queues.write_started(op.hash);
                let (pg, hash) = (op.pg, op.hash);
                self.in_flight.insert(write_id, Waiting { pg, hash, op, answer: Answer::Logged });
            }
            None => return Some(op),
        }
        None
    }

    /// Gives an executed write its version and its log entry, and submits it to its back end.
    pub fn commit(
        &mut self,
        cx: &mut Context<'_>,
        backends: &mut Backends,
        mut op: Box<ClientOp>,
        execution: Execution,
    ) {
        let writes_bytes = op.input_bytes();
        op.track.in_bytes = writes_bytes;
        op.copied.clear();
        for change in &execution.clones {
            commit_clone(cx, backends, op.pg, &op.request.object, change);
        }
        let Some(slot) = cx.pgs.get_mut(&op.pg) else { return };
        let version = slot.pg.next_version();
        let last_user_version = slot.pg.log().last_user_version();
        let result = execution.result;
        let (kind, prior, user_version, changes, user) = match execution.disposition {
            Disposition::Write(mutation) => {
                let kind =
                    if mutation.object_remains() { EntryKind::Modify } else { EntryKind::Delete };
                let done =
                    mutation.finish(version, last_user_version, op.request.reqid, cx.now.wall);
                let user = done.user_version;
                (kind, done.prior_version, user, done.changes, user)
            }
            _ => {
                let user = execution.user_version;
                (EntryKind::Failed, EVersion::default(), user, Vec::new(), user)
            }
        };
        let versions = if kind == EntryKind::Failed && result == errno::ENOENT {
            ReplyVersions { replay: version, ..floor_versions(slot) }
        } else {
            let shown = if user == 0 { version.version } else { user };
            let bad_replay = EVersion { version: shown, epoch: version.epoch };
            ReplyVersions { replay: version, bad_replay, user }
        };
        let outcomes: Vec<(i32, Bytes)> =
            execution.ops.into_iter().map(|o| (o.rval, bytes_of(o.output))).collect();
        let write_id = WriteId(self.last_id + 1);
        self.last_id += 1;
        slot.counters.writes += 1;
        slot.counters.write_bytes += writes_bytes;
        slot.queues.write_started(op.hash);
        let keep = op.request.flags & flag::RETURNVEC != 0;
        let logged: usize = outcomes.iter().map(|(_, output)| 8 + output.len()).sum();
        let data_crc = op.crc_of(&changes);
        // The tail knows only the log entry, and finds the client by the name in it, which must be the sender's own.
        let tail_replies = op.request.flags & flag::TAIL_REPLIES != 0
            && op.request.reqid.name == op.request.caller.name
            && result == 0
            && execution.events.is_empty()
            && outcomes.iter().all(|(result, output)| *result == 0 && output.is_empty());
        let write = NewWrite {
            kind,
            version,
            prior,
            user_version,
            result,
            reqid: op.request.reqid,
            object: op.request.object.clone(),
            changes,
            data_crc,
            outcomes: if keep && logged <= LOGGED_OUTCOMES_BYTES_MAX {
                outcomes.clone()
            } else {
                Vec::new()
            },
            write_id: Some(write_id),
            tail_replies,
        };

        slot.usage.note(&op.request.object, execution.usage);
        slot.check_target_space(writes_bytes);

        // The request's data is in the transaction now.
        for o in &mut op.request.ops {
            o.input = Bytes::new();
        }
        let (pg, hash) = (op.pg, op.hash);
        let events = execution.events;
        let answer = Answer::Executed { result, versions, outcomes, events };
        self.in_flight.insert(write_id, Waiting { pg, hash, op, answer });
        backends.submit(cx, pg, write);
        if !cx.store.is_current()
            && let Some(slot) = cx.pgs.get_mut(&pg)
        {
            // A running count would not see the change in the store.
            slot.usage.cancel_scan();
        }
    }

    /// A PG's transaction is durable here: a client's write, or with id 0 another primary's, which
    /// came at `since`.
    pub fn on_durable(
        &mut self,
        recorder: &mut Recorder,
        token: u64,
        write_id: Option<WriteId>,
        since: Instant,
    ) {
        let submitted = recorder.on_durable(token);
        let Some(write_id) = write_id else { return recorder.on_subop_durable(since) };
        if let Some(waiting) = self.in_flight.get_mut(&write_id) {
            let track = &mut waiting.op.track;
            if let Some(at) = submitted.filter(|_| recorder.tracking.enabled) {
                // What it read before it wrote is not of interest any more.
                track.stamps.mark_again(Stage::Submitted, at);
                recorder.show(track, Stage::Submitted);
            }
            recorder.mark_again(track, Stage::Durable);
        }
    }

    /// Replies to a write that is durable on the whole acting set. Returns its PG and its object's hash.
    pub fn acknowledge(
        &mut self,
        cx: &mut Context<'_>,
        watchers: &mut Watchers,
        write_id: WriteId,
    ) -> Option<(PgId, u32)> {
        let Waiting { pg, hash, mut op, answer } = self.in_flight.remove(&write_id)?;
        cx.recorder.mark(&mut op.track, Stage::Replicated);
        let slot = cx.pgs.get_mut(&pg)?;
        slot.queues.write_done(hash);
        slot.changed = true;
        let (result, versions, outcomes, events) = match answer {
            Answer::Executed { result, versions, outcomes, events } => {
                (result, versions, outcomes, events)
            }
            Answer::Logged => match slot.pg.log().find(&op.request.reqid) {
                Some(entry) => {
                    let (result, versions, outcomes) = logged_answer(entry);
                    let again = || connected_again(&op.request, &cx.settings.limits);
                    let events = if result < 0 { Vec::new() } else { again() };
                    (result, versions, outcomes, events)
                }
                None => (errno::EIO, ReplyVersions::default(), Vec::new(), Vec::new()),
            },
        };
        watchers.apply(cx, &op, versions.user, events);
        let status = Status { result, executed: true, versions };
        cx.reply_with(op, status, told(outcomes));
        Some((pg, hash))
    }

    /// The data of all writes in flight, in bytes.
    pub fn bytes_in_flight(&self) -> u64 {
        self.ops().map(|op| op.track.in_bytes).sum()
    }

    pub fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        let ids: Vec<WriteId> =
            self.in_flight.iter().filter(|(_, write)| write.pg == pg).map(|(id, _)| *id).collect();
        origins.extend(
            ids.iter().filter_map(|id| self.in_flight.remove(id)).map(|write| write.op.origin),
        );
    }

    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.in_flight.values().map(|write| &*write.op)
    }
}

/// Logs, stores and replicates what becomes of a clone of `head`, before the change of `head` itself.
fn commit_clone(
    cx: &mut Context<'_>,
    backends: &mut Backends,
    pg: PgId,
    head: &HObject,
    change: &CloneChange,
) {
    let Some(slot) = cx.pgs.get_mut(&pg) else { return };
    let version = slot.pg.next_version();
    let object = HObject { snap: change.snap, ..head.clone() };
    slot.usage.note(&object, change.usage);
    let write =
        NewWrite::internal(change.kind, object, (change.prior, version), change.changes(version));
    backends.submit(cx, pg, write);
}
