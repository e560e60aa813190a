//! Requests that wait for reads: for data or metadata that they need to execute, or for the data of their reply.

use crate::backend::{Backends, ReadPart};
use crate::client_op::{ClientOp, Damage, Origin, ReplyVersions};
use crate::context::{Action, Context, Out, ReadTarget, Status, acting_without};
use crate::observe::{Kind, Stage};
use crate::ops::{DataRange, OpOutcome, Piece, errno};
use bytes::Bytes;
use messenger::message::Data;
use messenger::messages::op::op_flag;
use messenger::messages::osd_op::Outcome;
use seastore::{Miss, ReadData, ReadError};
use types::{FixedMap, PgId};

#[derive(Debug)]
pub struct Reads {
    jobs: FixedMap<u64, Job>,
    next_job: u64,
    /// Jobs that have met a lost page, and wait for another replica to take the PG over.
    failed_over: Vec<u64>,
}

impl Default for Reads {
    fn default() -> Self {
        Self { jobs: FixedMap::default(), next_job: 1, failed_over: Vec::new() }
    }
}

/// An operation that waits for the device.
#[derive(Debug)]
struct Job {
    op: Box<ClientOp>,
    pending: usize,
    parts: Vec<Option<Result<ReadData, ReadError>>>,
    goal: Goal,
}

#[derive(Debug)]
pub enum Goal {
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
    pub const AGAIN: Self = Self::Again { ranges: Vec::new() };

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
    let crc = read.crc.filter(|_| data.is_empty() && read.len() == len);
    let mut left = len;
    for piece in read.pieces {
        match piece {
            seastore::Piece::Data(mut bytes) => {
                bytes.truncate(left as usize);
                left -= bytes.len() as u64;
                data.push(bytes);
            }
            seastore::Piece::Zeros(n) => {
                let take = n.min(left);
                put_zeros(data, take);
                left -= take;
            }
        }
    }
    put_zeros(data, left);
    if let Some(crc) = crc {
        data.set_crc(crc);
    }
}

impl Reads {
    /// Reads the data that `op` needs to execute, and runs it again. Its object is held meanwhile.
    pub fn fetch_data(
        &mut self,
        cx: &mut Context<'_>,
        backends: &mut Backends,
        op: Box<ClientOp>,
        ranges: Vec<DataRange>,
    ) {
        cx.hold(&op);
        self.start(cx, backends, op, Goal::Again { ranges });
    }

    /// Fetches the metadata that `op` has missed, and then continues with `goal`.
    pub fn await_metadata(
        &mut self,
        cx: &mut Context<'_>,
        op: Box<ClientOp>,
        miss: &Miss,
        goal: Goal,
    ) {
        let job = self.next_job;
        self.next_job += 1;
        self.wait(cx, job, Job { op, pending: 1, parts: vec![None], goal });
        cx.store.fetch(miss, ReadTarget::Job { job, part: 0 }, cx.out);
    }

    /// Reads the ranges of `goal`, and then continues with it.
    pub fn start(
        &mut self,
        cx: &mut Context<'_>,
        backends: &mut Backends,
        op: Box<ClientOp>,
        goal: Goal,
    ) {
        let id = self.next_job;
        self.next_job += 1;
        let keep = op.request.ops.iter().any(|op| op.flags & op_flag::FADVISE_WILLNEED != 0);
        let (pg, object, layout) = (op.pg, &op.request.object, op.layout.as_deref());
        let mut parts = Vec::with_capacity(goal.ranges().count());
        for (part, range) in goal.ranges().enumerate() {
            parts.push(
                backends.read(cx, ReadPart { job: id, part, pg, object, layout, range, keep }),
            );
        }
        let pending = parts.iter().filter(|part| part.is_none()).count();
        let job = Job { op, pending, parts, goal };
        match pending {
            0 => self.finish_job(cx, job),
            _ => self.wait(cx, id, job),
        }
    }

    fn wait(&mut self, cx: &Context<'_>, id: u64, mut job: Job) {
        // The same stages of a write are those of the journal.
        if job.op.track.kind == Kind::Read {
            cx.recorder.mark(&mut job.op.track, Stage::Submitted);
        }
        self.jobs.insert(id, job);
    }

    pub fn on_part(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        part: usize,
        result: Result<ReadData, ReadError>,
    ) {
        let Some(job) = self.jobs.get_mut(&id) else { return };
        job.parts[part] = Some(result);
        job.pending -= 1;
        if job.pending == 0 {
            let mut job = self.jobs.remove(&id).expect("it was just there");
            if job.op.track.kind == Kind::Read {
                cx.recorder.mark_again(&mut job.op.track, Stage::Durable);
            }
            self.finish_job(cx, job);
        }
    }

    /// A job that has met a lost page stays, until the new interval in which another replica serves it.
    fn finish_job(&mut self, cx: &mut Context<'_>, job: Job) {
        if let Some(error) = job.error() {
            cx.store.note_lost_page(error, Some(job.op.request.object.clone()), false, cx.out);
            let is_primary = cx.pgs.get(&job.op.pg).is_some_and(|slot| slot.pg.is_primary());
            if is_primary && may_fail_over(cx, job.op.pg, error) {
                self.failed_over.push(self.next_job);
                self.jobs.insert(self.next_job, job);
                self.next_job += 1;
                return;
            }
        }
        self.end_job(cx, job);
    }

    /// Ends the jobs that wait for another replica in vain: their page could be read after all, or no replica is left.
    pub fn release_failed(&mut self, cx: &mut Context<'_>) {
        for id in std::mem::take(&mut self.failed_over) {
            let Some(mut job) = self.jobs.remove(&id) else { continue };
            let error = job.error().expect("it was kept for its error");
            if may_fail_over(cx, job.op.pg, error) {
                self.failed_over.push(id);
                self.jobs.insert(id, job);
                continue;
            }
            // One that only waited for metadata runs again.
            if cx.store.lost.is_lost(error).is_none() && job.goal.ranges().next().is_none() {
                job.parts.clear();
            }
            self.end_job(cx, job);
        }
    }

    fn end_job(&mut self, cx: &mut Context<'_>, job: Job) {
        let Job { mut op, parts, goal, .. } = job;
        let (id, hash) = (op.pg, op.hash);
        if let Some(e) = parts.iter().flatten().find_map(|part| part.as_ref().err()) {
            cx.out.push(Out::Alarm(format!("pg {id}: {}: {e}", op.request.object)));
            if cx.pgs.get(&id).is_some_and(|slot| !slot.pg.is_primary()) {
                return cx.redirect(op);
            }
            if can_repair(cx, &op, e) {
                let seen = match &goal {
                    Goal::Reply { versions, .. } => Some(versions.user),
                    _ => None,
                };
                op.damage = Damage::Found(seen);
                op.fetched.clear();
                if let Some(slot) = cx.pgs.get_mut(&id) {
                    slot.queues.put_first(hash, op, seen.is_none());
                }
                return cx.defer(Action::RunNext { pg: id, hash });
            }
            let status = Status { result: errno::EIO, executed: true, ..Status::default() };
            cx.reply(op, status);
            // A read that only had to be answered held nothing; another operation may.
            if matches!(goal, Goal::Again { .. }) {
                cx.release(id, hash);
            }
            return;
        }
        let mut datas = parts.into_iter().flatten().filter_map(Result::ok);
        match goal {
            Goal::Again { ranges } => {
                let fetched = ranges.into_iter().zip(datas);
                op.fetched.extend(fetched.map(|(range, data)| (range, data.into_bytes())));
                cx.defer(Action::RunHeld(op));
            }
            Goal::List => cx.defer(Action::List(op)),
            Goal::Reply { result, ops, versions } => {
                let status = Status { result, executed: true, versions };
                reply_read(cx, op, status, ops, &mut datas)
            }
        }
    }

    pub fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        let ids: Vec<u64> =
            self.jobs.iter().filter(|(_, job)| job.op.pg == pg).map(|(id, _)| *id).collect();
        origins.extend(ids.iter().filter_map(|id| self.jobs.remove(id)).map(|job| job.op.origin));
    }

    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.jobs.values().map(|job| &*job.op)
    }
}

fn reply_read(
    cx: &mut Context<'_>,
    op: Box<ClientOp>,
    status: Status,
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
    cx.reply_with(op, status, outcomes.collect());
    if let Some(slot) = cx.pgs.get_mut(&pg) {
        slot.counters.read_bytes += read_bytes;
    }
}

/// Whether another member may have what `op` could not read here.
fn can_repair(cx: &Context<'_>, op: &ClientOp, error: &ReadError) -> bool {
    let is_data = matches!(error, ReadError::Corrupt(_) | ReadError::Io { .. });
    let Some(slot) = cx.pgs.get(&op.pg) else { return false };
    is_data && op.damage == Damage::None && slot.pg.is_active() && slot.pg.others().count() > 0
}

/// Whether a request that has met `error` should wait, because another replica may take the PG over.
fn may_fail_over(cx: &Context<'_>, id: PgId, error: &ReadError) -> bool {
    let has_others =
        |slot: &crate::context::PgSlot| acting_without(slot.pg.mapping(), cx.me).is_some();
    cx.store.lost.is_lost(error).is_some() && cx.pgs.get(&id).is_some_and(has_others)
}
