//! Writes from the moment they get their version until they are durable on the whole acting set.

use super::{Watchers, fence};
use crate::backend::Backend;
use crate::client_op::{ClientOp, Origin, Reply, ReplyVersions};
use crate::context::PgContext;
use crate::observe::{Recorder, Stage};
use crate::ops::info::{INFO_XATTR, ObjectInfo, SnapTime};
use crate::ops::watch::{WatchEvent, connected_again};
use crate::ops::{Disposition, Execution, OpOutcome, Piece, errno};
use crate::pg::Pg;
use crate::pg::executed::{Earlier, Record};
use crate::pg::log::{EntryKind, StoredOutcome};
use crate::pg::replicate::{NewWrite, WriteId};
use bytes::Bytes;
use messenger::message::Data;
use messenger::messages::osd_op::{Outcome, flag};
use seastore::Miss;
use types::slots::Slots;
use types::{Decode, EVersion, HObject, Instant, PgId};

/// The most output that a log entry keeps for a resent request. The entry is one value of an omap.
const LOGGED_OUTCOMES_BYTES_MAX: usize = 64 << 10;

const _: () = assert!(LOGGED_OUTCOMES_BYTES_MAX * 2 < seastore::VALUE_BYTES_MAX);

#[derive(Debug, Default)]
pub struct Writes {
    /// The key of a write is its [`WriteId`].
    in_flight: Slots<InFlight>,
    /// How many writes have been in flight so far.
    started: u64,
}

/// A write that has got its reply.
#[derive(Debug, Clone, Copy)]
pub struct Acknowledged {
    /// The hash of its object.
    pub hash: u32,
    /// How many writes of the shard had started before it.
    pub order: u64,
}

/// A write that has its reply, and has to be complete before that is sent.
#[derive(Debug)]
struct InFlight {
    op: Box<ClientOp>,
    order: u64,
    /// What the object's watchers learn then.
    events: Vec<WatchEvent>,
}

impl Writes {
    /// Returns `op` unless it has been executed before. Such a request gets the logged reply, at once or when its first
    /// attempt is durable.
    pub fn filter_resent(
        &mut self,
        cx: &mut PgContext<'_>,
        watchers: &mut Watchers,
        mut op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        let reqid = op.request.reqid;
        match cx.pg.earlier(&reqid, &op.request.object, op.retry_attempt != 0) {
            Earlier::NotExecuted => return Some(op),
            Earlier::Executed(record) => {
                let events = repeat_reply(cx, &mut op, record);
                match cx.pg.join(&reqid, self.next_id()) {
                    true => self.add(cx, op, events),
                    false => send_reply(cx, watchers, op, events),
                }
            }
            Earlier::Forgotten(horizon) if horizon.excludes(op.request.mtime) => return Some(op),
            // It waits for the store next, and then comes here again.
            Earlier::Forgotten(_) if !cx.store.is_current() => return Some(op),
            Earlier::Forgotten(horizon) => match is_untouched_by(cx, &op, &horizon) {
                Ok(true) => return Some(op),
                Ok(false) => {
                    let pg = op.pg;
                    cx.alarm(format!("pg {pg} refuses the resent write {reqid}, which it may have executed and forgotten"));
                    cx.reply(op, errno::EIO)
                }
                Err(miss) => cx.await_metadata(op, miss),
            },
        }
        None
    }

    fn next_id(&self) -> WriteId {
        WriteId(self.in_flight.next())
    }

    /// The [order](Acknowledged::order) of the next write.
    pub fn next_order(&self) -> u64 {
        self.started
    }

    /// Keeps `op` under [`Self::next_id`]. Reads of its object wait until it is acknowledged.
    fn add(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>, events: Vec<WatchEvent>) {
        cx.pg.queues().write_started(op.hash);
        self.in_flight.insert(InFlight { op, order: self.started, events });
        self.started += 1;
    }

    /// Gives an executed write its version and its log entry, and submits it to its back end.
    pub(super) fn commit(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        mut op: Box<ClientOp>,
        execution: Box<Execution>,
    ) {
        let earlier = cx.pg.earlier(&op.request.reqid, &op.request.object, false);
        assert!(
            matches!(earlier, Earlier::NotExecuted),
            "pg {}: a write runs twice: {earlier:?}",
            op.pg
        );

        let bytes = op.input_bytes();
        op.track.in_bytes = bytes;
        op.copied.clear();
        fence::record(cx, &op);
        // Each clone has a log entry of its own, before that of the head.
        for clone in &execution.clones {
            let object = HObject { snap: clone.snap, ..op.request.object.clone() };
            let version = cx.pg.next_version();
            cx.pg.inventory.note(&object, clone.usage);
            let changes = clone.changes(version);
            backend.submit(
                cx,
                NewWrite::internal(clone.kind, object, (clone.prior, version), changes),
            );
        }
        let Execution { result, events, usage, .. } = *execution;
        let (version, reqid) = (cx.pg.next_version(), op.request.reqid);
        let (kind, prior, user_version, changes) = match execution.disposition {
            Disposition::Write(mut mutation) => {
                if op.snap_time != SnapTime::default() {
                    mutation.note_written(op.snap_time, &cx.view.map);
                }
                let kind =
                    if mutation.object_remains() { EntryKind::Modify } else { EntryKind::Delete };
                let done =
                    mutation.finish(version, cx.pg.log().last_user_version(), reqid, cx.now.wall);
                (kind, done.prior_version, done.user_version, done.changes)
            }
            _ => (EntryKind::Failed, EVersion::default(), execution.user_version, Vec::new()),
        };
        let versions = match (kind, result) {
            (EntryKind::Failed, errno::ENOENT) => {
                ReplyVersions { replay: version, ..floor_versions(cx.pg) }
            }
            _ => versions_of(version, user_version),
        };
        let outcome = |op: OpOutcome| Outcome { result: op.rval, output: data_of(op.output) };
        let outcomes = execution.ops.into_iter().map(outcome).collect();
        op.reply = Reply::executed(result, versions, outcomes);

        let write = NewWrite {
            kind,
            version,
            prior,
            user_version,
            result,
            reqid,
            object: op.request.object.clone(),
            data_crc: op.crc_of(&changes),
            changes,
            outcomes: logged_outcomes(&op),
            write_id: Some(self.next_id()),
            tail_replies: may_tail_reply(&op) && events.is_empty(),
            totals: None,
        };
        // The request's data is in the transaction now.
        op.request.ops.iter_mut().for_each(|o| o.input = Bytes::new());

        cx.pg.counters_mut().writes += 1;
        cx.pg.counters_mut().write_bytes += bytes;
        cx.pg.inventory.note(&write.object, usage);
        cx.pg.check_target_space(bytes);
        self.add(cx, op, events);
        backend.submit(cx, write);
    }

    /// Records the times of a PG's transaction that was submitted at `since` and is durable on this OSD.
    pub fn on_durable(
        &mut self,
        recorder: &mut Recorder,
        token: u64,
        id: Option<WriteId>,
        since: Instant,
    ) {
        let submitted = recorder.on_durable(token);
        let Some(id) = id else { return recorder.on_subop_durable(since) };
        if let Some(InFlight { op, .. }) = self.in_flight.get_mut(id.0) {
            if let Some(at) = submitted.filter(|_| recorder.tracking.enabled) {
                // This replaces the time at which the request submitted a read.
                op.track.stamps.mark_again(Stage::Submitted, at);
                recorder.show(&op.track, Stage::Submitted);
            }
            recorder.mark_again(&mut op.track, Stage::Durable);
        }
    }

    /// Replies to a write that is durable on the whole acting set.
    pub fn acknowledge(
        &mut self,
        cx: &mut PgContext<'_>,
        watchers: &mut Watchers,
        id: WriteId,
    ) -> Option<Acknowledged> {
        let InFlight { mut op, order, events } = self.in_flight.remove(id.0)?;
        let version = op.reply.versions.replay;
        assert!(
            version.version <= cx.pg.complete(),
            "pg {}: {version} is not durable everywhere",
            op.pg
        );

        let hash = op.hash;
        cx.recorder.mark(&mut op.track, Stage::Replicated);
        cx.pg.queues().write_done(hash);
        cx.pg.mark_changed();
        send_reply(cx, watchers, op, events);
        Some(Acknowledged { hash, order })
    }

    /// The data of all writes in flight, in bytes.
    pub fn bytes_in_flight(&self) -> u64 {
        self.ops().map(|op| op.track.in_bytes).sum()
    }

    pub fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        let ended = self.in_flight.extract(|write| write.op.pg == pg);
        origins.extend(ended.iter().map(|write| write.op.origin));
    }

    pub fn op(&self, id: WriteId) -> Option<&ClientOp> {
        self.in_flight.get(id.0).map(|write| &*write.op)
    }

    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.in_flight.values().map(|write| &*write.op)
    }
}

/// Gives `op` the reply that its first attempt has logged, and returns its events.
fn repeat_reply(cx: &PgContext<'_>, op: &mut ClientOp, record: Record) -> Vec<WatchEvent> {
    let Record { version, user_version, result, outcomes, .. } = record;
    // Outputs that were too large for the log must not pass for empty ones.
    let wants_outputs = op.request.flags & flag::RETURNVEC != 0 && !op.request.ops.is_empty();
    let result =
        if wants_outputs && outcomes.is_empty() && result >= 0 { errno::EIO } else { result };

    let outcome = |(result, output)| Outcome { result, output: Data::from(output) };
    let outcomes = outcomes.into_iter().map(outcome).collect();
    op.reply = Reply::executed(result, versions_of(version, user_version), outcomes);

    let events = (result >= 0).then(|| connected_again(&op.request, &cx.settings.limits));
    events.unwrap_or_default()
}

fn send_reply(
    cx: &mut PgContext<'_>,
    watchers: &mut Watchers,
    mut op: Box<ClientOp>,
    events: Vec<WatchEvent>,
) {
    let result = op.reply.result;
    if op.failure.is_some() && result < 0 {
        return cx.reply(op, result);
    }
    fence::renew_token(cx, &mut op);
    watchers.apply(cx, &op, op.reply.versions.user, events);
    cx.send_reply(op);
}

/// The outcomes that the log entry of `op` keeps for a resent request.
fn logged_outcomes(op: &ClientOp) -> Vec<StoredOutcome> {
    let outcomes = &op.reply.outcomes;
    let is_logged = op.request.flags & flag::RETURNVEC != 0
        && 8 * outcomes.len() + op.reply.bytes() as usize <= LOGGED_OUTCOMES_BYTES_MAX;
    if !is_logged {
        return Vec::new();
    }
    outcomes.iter().map(|outcome| (outcome.result, outcome.output.to_bytes())).collect()
}

/// Whether the tail can reply to `op`. It knows only the log entry, and finds the client by the
/// name in it, which must be the sender's own.
fn may_tail_reply(op: &ClientOp) -> bool {
    op.request.flags & flag::TAIL_REPLIES != 0
        && op.request.reqid.name == op.request.caller.name
        && op.reply.result == 0
        && op.reply.outcomes.iter().all(|outcome| outcome.result == 0 && outcome.output.is_empty())
}

/// Whether its object proves that `op` has not changed it. A request that has waited for its object, while its client
/// wrote many others, falls behind the `horizon` without having run.
fn is_untouched_by(cx: &PgContext<'_>, op: &ClientOp, horizon: &Record) -> Result<bool, Miss> {
    let stored = cx.store.xattr(&op.request.object, INFO_XATTR)?;
    let Some(Ok(info)) = stored.map(ObjectInfo::from_slice) else {
        return Ok(false);
    };
    let (last, own) = (info.last_reqid, op.request.reqid);
    Ok(match (last.name, last.inc) == (own.name, own.inc) {
        true => last.tid < own.tid,
        // A merge renumbers versions, and a copy can lower the user version.
        false => info.version < horizon.version && info.user_version < horizon.user_version,
    })
}

/// The versions in the reply to a write that has this log entry.
fn versions_of(replay: EVersion, user: u64) -> ReplyVersions {
    let version = if user == 0 { replay.version } else { user };
    ReplyVersions { replay, bad_replay: EVersion { version, ..replay }, user }
}

/// The versions in a reply with ENOENT, which the object's next version will exceed.
pub fn floor_versions(pg: &Pg) -> ReplyVersions {
    let (bad_replay, user) = (pg.log().head(), pg.log().last_user_version());
    ReplyVersions { replay: EVersion::default(), bad_replay, user }
}

/// The output of an operation that returns no object data.
pub fn data_of(output: Vec<Piece>) -> Data {
    let mut data = Data::default();
    for piece in output {
        if let Piece::Bytes(bytes) = piece {
            data.push(bytes);
        }
    }
    data
}
