//! What operations read: data and metadata that they need before they run again, and the data of their
//! answers.

use super::repair::Damage;
use super::resume::ReadTarget;
use super::tell::Said;
use super::write::floor_versions;
use super::{Out, Shard, Turn};
use crate::client_op::{ClientOp, ReplyVersions};
use crate::ops::{DataRange, Execution, OpOutcome, Piece, errno};
use bytes::Bytes;
use messenger::message::Data;
use messenger::messages::op::op_flag;
use messenger::messages::osd_op::Outcome;
use seastore::{Miss, ReadData, ReadError, ReadStart};

/// An operation that waits for the device.
#[derive(Debug)]
pub(super) struct Job {
    pub op: Box<ClientOp>,
    pending: usize,
    parts: Vec<Option<Result<ReadData, ReadError>>>,
    goal: Goal,
}

#[derive(Debug)]
pub(super) enum Goal {
    /// Run again with these ranges, or the metadata that were missed, at hand.
    Again { ranges: Vec<DataRange> },
    /// List again with the metadata that were missed at hand.
    List,
    /// Answer; parts are the object pieces of the outputs in order.
    Reply { result: i32, ops: Vec<OpOutcome>, versions: ReplyVersions },
}

impl Job {
    fn error(&self) -> Option<&ReadError> {
        self.parts.iter().flatten().find_map(|part| part.as_ref().err())
    }
}

impl Goal {
    /// What of the object is to be read, in order.
    fn ranges(&self) -> impl Iterator<Item = DataRange> {
        let (again, ops): (&[DataRange], &[OpOutcome]) = match self {
            Self::Again { ranges } => (ranges, &[]),
            Self::List => (&[], &[]),
            Self::Reply { ops, .. } => (&[], ops),
        };
        let of = |piece: &Piece| match piece {
            Piece::Object(range) => Some(*range),
            Piece::Bytes(_) => None,
        };
        again.iter().copied().chain(ops.iter().flat_map(|o| &o.output).filter_map(of))
    }
}

static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

fn put_zeros(data: &mut Data, mut len: u64) {
    while len > 0 {
        let step = len.min(ZEROS.len() as u64);
        data.push(Bytes::from_static(&ZEROS[..step as usize]));
        len -= step;
    }
}

/// Exactly `len` bytes of what was read.
fn put_read(data: &mut Data, read: ReadData, len: u64) {
    let mut left = len;
    for piece in read.pieces {
        match piece {
            seastore::Piece::Data(bytes) => {
                let take = (bytes.len() as u64).min(left);
                data.push(bytes.slice(..take as usize));
                left -= take;
            }
            seastore::Piece::Zeros(n) => {
                let take = n.min(left);
                put_zeros(data, take);
                left -= take;
            }
        }
    }
    put_zeros(data, left);
}

impl Shard {
    /// Reads what the operation needs before it can be run again; the object is held meanwhile.
    pub(super) fn fetch(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>, ranges: Vec<DataRange>) {
        if let Some(slot) = self.pgs.get_mut(&op.pg) {
            slot.queues.hold(op.hash);
        }
        self.start_job(turn, op, Goal::Again { ranges });
    }

    /// `op` waits for metadata, and then for what `goal` says.
    pub(super) fn wait_job(
        &mut self,
        mut op: Box<ClientOp>,
        miss: &Miss,
        goal: Goal,
        out: &mut Vec<Out>,
    ) {
        self.note_read_asked(&mut op);
        let id = self.next_job;
        self.next_job += 1;
        self.jobs.insert(id, Job { op, pending: 1, parts: vec![None], goal });
        self.wait(miss, ReadTarget::Job { job: id, part: 0 }, out);
    }

    fn start_job(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>, goal: Goal) {
        let id = self.next_job;
        self.next_job += 1;
        let mut parts = Vec::with_capacity(goal.ranges().count());
        let mut pending = 0;
        let keep = op.request.ops.iter().any(|op| op.flags & op_flag::FADVISE_WILLNEED != 0);
        for (part, range) in goal.ranges().enumerate() {
            let token = self.next_token;
            self.next_token += 1;
            let (o, fx) = (&op.request.object, &mut self.store_fx);
            let started = match keep {
                true => self.store.read_and_keep(o, range.offset, range.len, token, fx),
                false => self.store.read_and_gather(o, range.offset, range.len, token, fx),
            };
            parts.push(match started {
                Ok(ReadStart::Ready(data)) => Some(Ok(data)),
                Ok(ReadStart::Pending) => {
                    self.reads.insert(token, ReadTarget::Job { job: id, part });
                    pending += 1;
                    None
                }
                Err(e) => Some(Err(e)),
            });
        }
        self.flush_store(turn.out);
        let mut job = Job { op, pending, parts, goal };
        if pending == 0 {
            self.finish_job(turn, job);
        } else {
            self.note_read_asked(&mut job.op);
            self.jobs.insert(id, job);
        }
    }

    pub(super) fn on_job_read(
        &mut self,
        turn: &mut Turn<'_>,
        id: u64,
        part: usize,
        result: Result<ReadData, ReadError>,
    ) {
        let Some(job) = self.jobs.get_mut(&id) else { return };
        job.parts[part] = Some(result);
        job.pending -= 1;
        if job.pending == 0 {
            let mut job = self.jobs.remove(&id).expect("it was just there");
            self.note_read_done(&mut job.op);
            self.finish_job(turn, job);
        }
    }

    /// A job that has met a lost page stays, until the new interval in which another replica serves it.
    fn finish_job(&mut self, turn: &mut Turn<'_>, job: Job) {
        if let Some(error) = job.error() {
            self.note_lost_page(error, Some(job.op.request.object.clone()), false, turn.out);
            let is_primary = self.pgs.get(&job.op.pg).is_some_and(|slot| slot.pg.is_primary());
            if is_primary && self.may_fail_over(job.op.pg, error) {
                self.lost.jobs.push(self.next_job);
                self.jobs.insert(self.next_job, job);
                self.next_job += 1;
                return;
            }
        }
        self.end_job(turn, job);
    }

    /// Ends the jobs that wait for another replica in vain: their page could be read after all, or no replica is left.
    pub(super) fn release_failed_jobs(&mut self, turn: &mut Turn<'_>) {
        for id in std::mem::take(&mut self.lost.jobs) {
            let Some(mut job) = self.jobs.remove(&id) else { continue };
            let error = job.error().expect("it was kept for its error");
            if self.may_fail_over(job.op.pg, error) {
                self.lost.jobs.push(id);
                self.jobs.insert(id, job);
                continue;
            }
            // One that only waited for metadata runs again.
            if self.lost.is_lost(error).is_none() && job.goal.ranges().next().is_none() {
                job.parts.clear();
            }
            self.end_job(turn, job);
        }
    }

    fn end_job(&mut self, turn: &mut Turn<'_>, job: Job) {
        let Job { mut op, parts, goal, .. } = job;
        let (id, hash) = (op.pg, op.hash);
        if let Some(e) = parts.iter().flatten().find_map(|part| part.as_ref().err()) {
            turn.out.push(Out::Alarm(format!("pg {id}: {}: {e}", op.request.object)));
            if self.pgs.get(&id).is_some_and(|slot| !slot.pg.is_primary()) {
                return self.not_ours(turn, op);
            }
            if self.can_repair(&op, e) {
                let seen = match &goal {
                    Goal::Reply { versions, .. } => Some(versions.user),
                    _ => None,
                };
                op.damage = Damage::Found(seen);
                op.fetched.clear();
                if let Some(slot) = self.pgs.get_mut(&id) {
                    slot.queues.put_first(hash, op, seen.is_none());
                }
                return self.run_next(turn, id, hash);
            }
            let said = Said { result: errno::EIO, executed: true, ..Said::default() };
            self.answer(turn, op, said);
            // A read that only had to be answered held nothing; another operation may.
            if matches!(goal, Goal::Again { .. }) {
                self.release(turn, id, hash);
            }
            return;
        }
        let mut datas = parts.into_iter().flatten().filter_map(Result::ok);
        match goal {
            Goal::Again { ranges } => {
                let fetched = ranges.into_iter().zip(datas);
                op.fetched.extend(fetched.map(|(range, data)| (range, data.into_bytes())));
                if let Some(slot) = self.pgs.get_mut(&id) {
                    slot.queues.unhold(hash);
                }
                self.run(turn, op);
                self.run_next(turn, id, hash);
            }
            Goal::List => self.run_listing(turn, op),
            Goal::Reply { result, ops, versions } => {
                let said = Said { result, executed: true, versions };
                self.reply_read(turn, op, said, ops, &mut datas)
            }
        }
    }

    pub(super) fn answer_read(
        &mut self,
        turn: &mut Turn<'_>,
        op: Box<ClientOp>,
        execution: Execution,
    ) {
        let Some(slot) = self.pgs.get_mut(&op.pg) else { return };
        if matches!(op.damage, Damage::Repaired(Some(seen)) if seen != execution.user_version) {
            // A later write of the same client would be seen.
            return self.answer(turn, op, Said { result: errno::EIO, ..Said::default() });
        }
        slot.reads += 1;
        let versions = if execution.result == errno::ENOENT {
            floor_versions(slot)
        } else {
            ReplyVersions { user: execution.user_version, ..ReplyVersions::default() }
        };
        let Execution { result, ops, events, .. } = execution;
        self.apply_events(turn, &op, versions.user, events);
        let goal = Goal::Reply { result, ops, versions };
        self.start_job(turn, op, goal);
    }

    fn reply_read(
        &mut self,
        turn: &mut Turn<'_>,
        op: Box<ClientOp>,
        said: Said,
        ops: Vec<OpOutcome>,
        datas: &mut dyn Iterator<Item = ReadData>,
    ) {
        let (pg, mut read_bytes) = (op.pg, 0);
        let outcomes = ops.into_iter().map(|o| {
            let mut output = Data::default();
            for piece in o.output {
                match piece {
                    Piece::Bytes(bytes) => output.push(bytes),
                    Piece::Object(range) => {
                        let read = datas.next().unwrap_or_default();
                        put_read(&mut output, read, range.len);
                        read_bytes += range.len;
                    }
                }
            }
            Outcome { result: o.rval, output }
        });
        self.answer_ops(turn, op, said, outcomes.collect());
        if let Some(slot) = self.pgs.get_mut(&pg) {
            slot.read_bytes += read_bytes;
        }
    }
}
