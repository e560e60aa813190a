//! Requests that wait for reads: for data or metadata that they need to execute, or for the data of their reply.

use super::repair::{self, Need};
use super::write::Acknowledged;
use crate::backend::Backend;
use crate::client_op::{ClientOp, Origin, Reply, ReplyVersions};
use crate::context::faults::Outlook;
use crate::context::{
    Context, FailedRead, Next, PgContext, ReadId, ReadResult, ReadTarget, Repaired, acting_without,
};
use crate::observe::{Kind, Stage};
use crate::ops::{DataRange, OpOutcome, Piece};
use crate::pg::queue::ObjectLock;
use crate::snaps;
use bytes::Bytes;
use messenger::message::Data;
use messenger::messages::osd_op::Outcome;
use seastore::{Miss, ReadData, ReadError};
use std::ops::Range;
use types::slots::Slots;
use types::{FixedMap, PgId};

#[derive(Debug, Default)]
pub struct Reads {
    /// The key of a job is [`ReadId::job`].
    jobs: Slots<Job>,
    /// Jobs that have met a lost page, and wait for another replica to take their PG over.
    failed_over: Vec<(PgId, u64)>,
    /// The jobs whose reply waits for writes, by their object's PG and hash, in order.
    followers: FixedMap<(PgId, u32), Vec<Follower>>,
}

/// The writes in flight that a read has seen, and that have to be acknowledged before its reply.
#[derive(Debug, Clone, Copy)]
pub struct EarlierWrites {
    pub count: u32,
    /// They are the object's writes with a lower [order](Acknowledged::order). A resent write has a
    /// higher one, and may end before them.
    pub before: u64,
}

impl EarlierWrites {
    pub const NONE: Self = Self { count: 0, before: 0 };
}

#[derive(Debug)]
struct Follower {
    job: u64,
    earlier: EarlierWrites,
}

/// A request, and the reads that it waits for.
#[derive(Debug)]
struct Job {
    op: Box<ClientOp>,
    lock: Option<ObjectLock>,
    /// The reads that have not ended, and one more while it waits for earlier writes.
    pending: usize,
    parts: Vec<Option<ReadResult>>,
    goal: Goal,
}

/// What follows when all reads of a job have completed.
#[derive(Debug)]
pub enum Goal {
    /// The request runs again with these ranges or with the metadata that it missed.
    Again { ranges: Vec<DataRange> },
    /// The listing runs again with the metadata that it missed.
    List,
    /// The reply is sent. The reads are the object data in its outputs, in order.
    Reply { result: i32, ops: Vec<OpOutcome>, versions: ReplyVersions },
}

impl Job {
    fn error(&self) -> Option<&ReadError> {
        self.parts.iter().flatten().find_map(|part| part.as_ref().err())
    }

    fn failed_ranges(&self) -> impl Iterator<Item = Range<u64>> {
        let failed =
            self.goal.ranges().zip(&self.parts).filter(|(_, part)| matches!(part, Some(Err(_))));
        failed.map(|(range, _)| range.offset..range.offset + range.len)
    }

    fn awaits_repair(&self) -> bool {
        self.pending == 0 && self.op.repairs > 0
    }

    /// Continues with the goal. No read has failed.
    fn finish(self, cx: &mut PgContext<'_>) {
        let Self { mut op, lock, parts, goal, .. } = self;
        let mut datas = parts.into_iter().flatten().filter_map(Result::ok);
        match goal {
            Goal::Again { ranges } => {
                let fetched = ranges.into_iter().zip(datas);
                op.fetched.extend(fetched.map(|(range, data)| (range, data.into_bytes())));
                cx.pass_on(op, lock.map_or(Next::Admit, Next::Run));
            }
            Goal::List => cx.pass_on(op, Next::List),
            Goal::Reply { result, ops, versions } => {
                let outcomes = outcomes_of(cx, ops, &mut datas);
                cx.reply_with(op, Reply::executed(result, versions, outcomes));
            }
        }
    }

    fn fail(self, cx: &mut PgContext<'_>) {
        let is_unexecuted = matches!(self.goal, Goal::Again { .. });
        cx.fail_unreadable(self.op, self.lock.filter(|_| is_unexecuted));
    }
}

impl Goal {
    pub const AGAIN: Self = Self::Again { ranges: Vec::new() };

    /// The ranges of the object to read, in order.
    fn ranges(&self) -> impl Iterator<Item = DataRange> {
        let (again, ops): (&[DataRange], &[OpOutcome]) = match self {
            Self::Again { ranges } => (ranges, &[]),
            Self::List => (&[], &[]),
            Self::Reply { ops, .. } => (&[], ops),
        };
        again.iter().copied().chain(data_ranges(ops))
    }
}

/// The ranges of the object that these outputs contain, in order.
fn data_ranges(ops: &[OpOutcome]) -> impl Iterator<Item = DataRange> {
    ops.iter().flat_map(|o| &o.output).filter_map(|piece| match piece {
        Piece::Object(range) => Some(*range),
        Piece::Bytes(_) => None,
    })
}

static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

fn put_zeros(data: &mut Data, mut len: u64) {
    while len > 0 {
        let step = len.min(ZEROS.len() as u64);
        data.push(Bytes::from_static(&ZEROS[..step as usize]));
        len -= step;
    }
}

/// Appends exactly `len` bytes, which are padded with zeros if the read was short.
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
    /// Fetches the metadata that `op` has missed, and then continues with `goal`.
    pub fn await_metadata(
        &mut self,
        cx: &mut PgContext<'_>,
        op: Box<ClientOp>,
        lock: Option<ObjectLock>,
        miss: &Miss,
        goal: Goal,
    ) {
        let job = self.wait(cx, Job { op, lock, pending: 1, parts: vec![None], goal });
        cx.store.fetch(miss, ReadTarget::Request(cx.pg.id(), ReadId { job, part: 0 }), cx.out);
    }

    /// Reads the ranges of `goal`, and continues with it once the `earlier` writes have ended too.
    pub fn start(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
        lock: Option<ObjectLock>,
        goal: Goal,
        earlier: EarlierWrites,
    ) {
        let id = self.jobs.next();
        let mut parts = Vec::with_capacity(goal.ranges().count());
        for (part, range) in goal.ranges().enumerate() {
            parts.push(backend.read(cx, &op, ReadId { job: id, part }, range));
        }
        let mut pending = parts.iter().filter(|part| part.is_none()).count();
        if earlier.count > 0 {
            self.followers.entry((op.pg, op.hash)).or_default().push(Follower { job: id, earlier });
            pending += 1;
        }
        self.await_parts(cx, id, Job { op, lock, pending, parts, goal });
    }

    /// Continues a job at once, or keeps it under `id`, by which its reads were started.
    #[inline]
    fn await_parts(&mut self, cx: &mut PgContext<'_>, id: u64, job: Job) {
        match job.pending {
            0 => self.on_complete(cx, job),
            _ => assert_eq!(self.wait(cx, job), id, "another job has begun meanwhile"),
        }
    }

    /// Returns the key of the job.
    #[inline]
    fn wait(&mut self, cx: &PgContext<'_>, mut job: Job) -> u64 {
        // For a write, these stages describe its transaction.
        if job.op.track.kind == Kind::Read {
            cx.recorder.mark(&mut job.op.track, Stage::Submitted);
        }
        self.jobs.insert(job)
    }

    pub fn on_read(&mut self, cx: &mut PgContext<'_>, id: ReadId, result: ReadResult) {
        // The job may have ended with its interval.
        let Some(job) = self.jobs.get_mut(id.job) else { return };
        job.parts[id.part] = Some(result);
        if job.op.track.kind == Kind::Read {
            cx.recorder.mark_again(&mut job.op.track, Stage::Durable);
        }
        self.count_down(cx, id.job);
    }

    /// One of the things for which a job waits has ended.
    #[inline]
    fn count_down(&mut self, cx: &mut PgContext<'_>, id: u64) {
        let job = self.jobs.get_mut(id).expect("the job waits");
        job.pending -= 1;
        if job.pending == 0
            && let Some(job) = self.jobs.remove(id)
        {
            self.on_complete(cx, job);
        }
    }

    /// Sends the replies that have waited only for this write.
    pub fn on_acknowledged(&mut self, cx: &mut PgContext<'_>, write: Acknowledged) {
        let key = (cx.pg.id(), write.hash);
        let Some(followers) = self.followers.get_mut(&key) else { return };
        let is_due = |Follower { earlier, .. }: &mut Follower| {
            earlier.count -= u32::from(write.order < earlier.before);
            earlier.count == 0
        };
        let due: Vec<_> = followers.extract_if(.., is_due).collect();
        if followers.is_empty() {
            self.followers.remove(&key);
        }
        due.into_iter().for_each(|follower| self.count_down(cx, follower.job));
    }

    /// A job that has met a lost page stays, until the new interval in which another replica serves it.
    fn on_complete(&mut self, cx: &mut PgContext<'_>, job: Job) {
        if let Some(error) = job.error() {
            cx.store.note_lost_page(error, FailedRead::ForPg(job.op.pg), cx.out);
            if cx.pg.is_primary() && may_fail_over(cx, error) {
                return self.failed_over.push((job.op.pg, self.jobs.insert(job)));
            }
            return self.on_failed(cx, job);
        }
        job.finish(cx);
    }

    /// Has what a job could not read repaired if that may help, or fails its request.
    #[cold]
    fn on_failed(&mut self, cx: &mut PgContext<'_>, mut job: Job) {
        let (error, op) = (job.error().expect("a read has failed"), &job.op);
        cx.alarm(format!("pg {}: {}: {error}", op.pg, op.request.object));
        let is_repairable = match error {
            // A repair concerns only the request's own object, and a trim can wait for the scrub
            // that follows.
            ReadError::Undecodable(what) => *what.object == op.request.object && op.trims.is_none(),
            error => Outlook::of(error).is_some(),
        };
        let is_refused_page = repair::is_refused_page(error);
        let is_listing = matches!(job.goal, Goal::List);

        if !cx.pg.is_primary() {
            if is_repairable {
                // The primary reads its own copy, and would not notice this one before the next deep scrub.
                cx.hints.add_suspect(cx.store, &op.request.object);
            }
            cx.redirect(job.op);
        } else if is_refused_page && (job.lock.is_some() || is_listing) {
            self.repair(cx, job, Need::Page);
        } else if !(is_repairable || is_refused_page) || is_listing {
            job.fail(cx);
        } else if job.lock.is_some() {
            let ranges = Vec::from_iter(job.failed_ranges());
            self.repair(
                cx,
                job,
                if ranges.is_empty() { Need::Values } else { Need::Ranges(ranges) },
            );
        } else {
            // Writes may have run since, so the read is executed again, as a resent one is.
            let hash = op.hash;
            job.op.has_failed_read = true;
            job.op.fetched.clear();
            snaps::unresolve(&mut job.op);
            cx.pg.queues().put_first(hash, job.op);
            cx.run_waiting(hash);
        }
    }

    /// Locks the object of `op`, has what it needs repaired, and runs it again.
    pub fn repair_first(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>, need: Need) {
        let lock = Some(cx.lock(op.hash));
        self.repair(cx, Job { op, lock, pending: 0, parts: Vec::new(), goal: Goal::AGAIN }, need);
    }

    fn repair(&mut self, cx: &mut PgContext<'_>, mut job: Job, need: Need) {
        let (object, repairs) = (job.op.request.object.clone(), job.op.repairs);
        job.op.repairs += 1;
        let id = self.jobs.insert(job);
        repair::start(cx, id, object, need, repairs);
    }

    pub fn on_repaired(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        id: u64,
        repaired: Repaired,
    ) {
        let Some(mut job) = self.jobs.remove(id) else { return };
        let datas = match repaired {
            Repaired::Failed => return job.fail(cx),
            Repaired::Data(datas) => datas,
            Repaired::Edge => {
                (job.op.repairs, job.op.edges.waits) = (0, 1);
                Vec::new()
            }
        };

        if datas.is_empty() {
            (job.parts, job.goal) = (Vec::new(), Goal::AGAIN);
        }
        let id = self.jobs.next();
        let parts = job.parts.iter_mut().zip(job.goal.ranges()).enumerate();
        let failed = parts.filter(|(_, (result, _))| matches!(result, Some(Err(_))));
        for ((part, (result, range)), data) in failed.zip(datas) {
            *result = backend.read_repaired(cx, &job.op, ReadId { job: id, part }, range, data);
            job.pending += usize::from(result.is_none());
        }
        self.await_parts(cx, id, job);
    }

    /// Ends the jobs that wait for another replica in vain: their page could be read after all, or no replica is left.
    pub fn release_failed(&mut self, cx: &mut Context<'_>) {
        for (pg, id) in std::mem::take(&mut self.failed_over) {
            let Some((mut cx, mut job)) = cx.resolve(pg).zip(self.jobs.remove(id)) else {
                continue;
            };
            let error = job.error().expect("the job was kept for its error");
            if may_fail_over(&cx, error) {
                self.failed_over.push((pg, self.jobs.insert(job)));
                continue;
            }
            // A job that only waited for metadata runs again.
            if cx.store.lost.is_lost(error).is_none() && job.goal.ranges().next().is_none() {
                job.parts.clear();
            }
            match job.error() {
                Some(_) => self.on_failed(&mut cx, job),
                None => job.finish(&mut cx),
            }
        }
    }

    pub fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        self.followers.retain(|(of, _), _| *of != pg);
        origins.extend(self.jobs.extract(|job| job.op.pg == pg).iter().map(|job| job.op.origin));
    }

    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.jobs.values().filter(|job| !job.awaits_repair()).map(|job| &*job.op)
    }

    pub fn repaired_ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.jobs.values().filter(|job| job.awaits_repair()).map(|job| &*job.op)
    }
}

/// Fills the outputs of a reply with the data that were read for them.
fn outcomes_of(
    cx: &mut PgContext<'_>,
    ops: Vec<OpOutcome>,
    datas: &mut impl Iterator<Item = ReadData>,
) -> Vec<Outcome> {
    let outcomes = ops.into_iter().map(|o| {
        let mut output = Data::default();
        for piece in o.output {
            match piece {
                Piece::Bytes(bytes) => output.push(bytes),
                Piece::Object(range) => {
                    put_read(&mut output, datas.next().unwrap_or_default(), range.len);
                    cx.pg.counters_mut().read_bytes += range.len;
                }
            }
        }
        Outcome { result: o.rval, output }
    });
    outcomes.collect()
}

/// Whether a request that has met `error` should wait, because another replica may take the PG over.
fn may_fail_over(cx: &PgContext<'_>, error: &ReadError) -> bool {
    cx.store.lost.is_lost(error).is_some() && acting_without(cx.pg.mapping(), cx.me).is_some()
}
