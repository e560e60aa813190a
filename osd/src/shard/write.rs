//! A write of a client: its transaction, and what follows when that is durable on every member.

use super::tell::Said;
use super::{PgSlot, Shard, Turn};
use crate::client_op::{ClientOp, ReplyVersions};
use crate::observe::Stage;
use crate::ops::watch::{WatchEvent, connected_again};
use crate::ops::{Disposition, Execution, Piece, errno};
use crate::pg::log::{Entry, EntryKind};
use crate::pg::replicate::NewWrite;
use bytes::Bytes;
use messenger::message::Data;
use messenger::messages::osd_op::{Outcome, flag};
use types::{EVersion, PgId};

/// A write whose clients wait until it is durable everywhere.
#[derive(Debug)]
pub(super) struct Waiting {
    pub pg: PgId,
    pub hash: u32,
    pub op: Box<ClientOp>,
    pub answer: Answer,
}

#[derive(Debug)]
pub(super) enum Answer {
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
pub(super) fn logged_answer(entry: &Entry) -> (i32, ReplyVersions, Vec<(i32, Bytes)>) {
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

pub(super) fn told(outcomes: Vec<(i32, Bytes)>) -> Vec<Outcome> {
    let told = |(result, output)| Outcome { result, output: Data::from(output) };
    outcomes.into_iter().map(told).collect()
}

pub(super) fn bytes_of(output: Vec<Piece>) -> Bytes {
    let mut data = Data::default();
    for piece in output {
        if let Piece::Bytes(bytes) = piece {
            data.push(bytes);
        }
    }
    data.into_bytes()
}

/// What an ENOENT tells of the object's next version.
pub(super) fn floor_versions(slot: &PgSlot) -> ReplyVersions {
    ReplyVersions {
        replay: EVersion::default(),
        bad_replay: slot.pg.log().head(),
        user: slot.pg.log().last_user_version(),
    }
}

impl Shard {
    pub(super) fn commit(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>, execution: Execution) {
        let Some(mut op) = self.admit_executed(turn, op, &execution) else { return };
        let writes_bytes = op.input_bytes();
        op.track.in_bytes = writes_bytes;
        op.copied.clear();
        for change in &execution.clones {
            self.commit_clone(turn, op.pg, &op.request.object, change);
        }
        let Some(slot) = self.pgs.get_mut(&op.pg) else { return };
        let version = slot.pg.next_version();
        let last_user_version = slot.pg.log().last_user_version();
        let result = execution.result;
        let (kind, prior, user_version, changes, user) = match execution.disposition {
            Disposition::Write(mutation) => {
                let kind =
                    if mutation.object_remains() { EntryKind::Modify } else { EntryKind::Delete };
                let done =
                    mutation.finish(version, last_user_version, op.request.reqid, turn.now.wall);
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
        let write_id = self.next_write_id;
        self.next_write_id += 1;
        slot.writes += 1;
        slot.write_bytes += writes_bytes;
        slot.queues.write_started(op.hash);
        let keep = op.request.flags & flag::RETURNVEC != 0;
        let logged: usize = outcomes.iter().map(|(_, output)| 8 + output.len()).sum();
        let data_crc = op.crc_of(&changes);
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
            write_id,
        };
        self.note_change(op.pg, &op.request.object, &write.changes);
        let Some(slot) = self.pgs.get_mut(&op.pg) else { return };
        let mut fx = std::mem::take(&mut self.pg_fx);
        slot.recount(&op.request.object, execution.usage);
        slot.note_joiners_room(writes_bytes);
        slot.pg.submit(write, &mut fx);
        // The request's data are in the transaction turn.now.
        for o in &mut op.request.ops {
            o.input = Bytes::new();
        }
        let (pg, hash) = (op.pg, op.hash);
        let events = execution.events;
        let answer = Answer::Executed { result, versions, outcomes, events };
        self.writes.insert(write_id, Waiting { pg, hash, op, answer });
        self.committing = write_id;
        self.perform(turn, pg, &mut fx);
        self.committing = 0;
        self.pg_fx = fx;
        if !self.delayed.is_empty()
            && let Some(slot) = self.pgs.get_mut(&pg)
        {
            // A count under way would not see the change in the store.
            slot.counting = None;
        }
    }

    /// Durable on every member: the client hears of it, and reads that waited go on.
    pub(super) fn on_replicated(&mut self, turn: &mut Turn<'_>, write_id: u64) {
        let Some(Waiting { pg, hash, mut op, answer }) = self.writes.remove(&write_id) else {
            return;
        };
        self.recorder.mark(&mut op.track, Stage::Replicated);
        let Some(slot) = self.pgs.get_mut(&pg) else { return };
        slot.queues.write_done(hash);
        slot.changed = true;
        let (result, versions, outcomes, events) = match answer {
            Answer::Executed { result, versions, outcomes, events } => {
                (result, versions, outcomes, events)
            }
            Answer::Logged => match slot.pg.log().find(&op.request.reqid) {
                Some(entry) => {
                    let (result, versions, outcomes) = logged_answer(entry);
                    let again = || connected_again(&op.request, &self.limits);
                    let events = if result < 0 { Vec::new() } else { again() };
                    (result, versions, outcomes, events)
                }
                None => (errno::EIO, ReplyVersions::default(), Vec::new(), Vec::new()),
            },
        };
        self.apply_events(turn, &op, versions.user, events);
        let said = Said { result, executed: true, versions };
        self.answer_ops(turn, op, said, told(outcomes));
        self.run_next(turn, pg, hash);
    }
}
