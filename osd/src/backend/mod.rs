//! Back ends: how a pool stores the data of its objects. Each PG has one, which the OSD uses through [`Backend`].
//!
//! All back ends share the PG's log, peering and leases. They differ in where the data of a read comes from, and in what
//! has to happen before a write may be logged.

pub mod erasure;
pub(crate) mod replicated;

use crate::client_op::{ClientOp, Origin};
use crate::context::{BackendScrub, Context, PgContext, ReadId, ReadResult};
use crate::map::View;
use crate::observe::PgReport;
use crate::ops::usage::Usage;
use crate::ops::{DataRange, Execution, OpOutcome};
use crate::pg::replicate::NewWrite;
use crate::pg::{Pg, Verdict};
use bytes::Bytes;
use erasure::Erasure;
pub use erasure::Tuning;
use messenger::messages::internal::PgStat;
use messenger::messages::peer::chunks::ChunkMessage;
use replicated::Replicated;
use seastore::{Miss, Piece, ReadData};
use types::{OsdId, PgId};

/// The methods that take a request return it if it can continue now. Otherwise the back end has kept it or replied to it.
pub(crate) trait Backend {
    /// Loads what a request needs in order to be executed.
    fn load(&self, _: &mut PgContext<'_>, op: Box<ClientOp>) -> Option<Box<ClientOp>> {
        Some(op)
    }

    /// Returns whether this replica has all the data of a reply, and cuts its ranges into those that it can read.
    fn plan_replica_read(
        &self,
        _: &PgContext<'_>,
        _: &ClientOp,
        _: &mut [OpOutcome],
    ) -> Result<bool, Miss> {
        Ok(true)
    }

    /// Reads a range of the request's object. Returns `None` if the data comes later, under `id`.
    fn read(
        &mut self,
        cx: &mut PgContext<'_>,
        op: &ClientOp,
        id: ReadId,
        range: DataRange,
    ) -> Option<ReadResult>;

    /// The same for a range that has failed. A repair has delivered `stored`, which is what the
    /// store should have there.
    fn read_repaired(
        &mut self,
        _: &mut PgContext<'_>,
        _: &ClientOp,
        _: ReadId,
        _: DataRange,
        stored: Bytes,
    ) -> Option<ReadResult> {
        Some(Ok(ReadData { pieces: vec![Piece::Data(stored)], crc: None }))
    }

    /// Adapts an executed write before it gets its version. A back end that has to store data first keeps the write,
    /// locks its object, and passes it on to `Next::Commit` later.
    fn prepare(
        &mut self,
        _: &mut PgContext<'_>,
        op: Box<ClientOp>,
        execution: Box<Execution>,
    ) -> Option<(Box<ClientOp>, Box<Execution>)> {
        Some((op, execution))
    }

    /// A write that was passed on to `Next::Commit` will not be logged. Its object has this hash.
    fn abandon(&mut self, _: &mut PgContext<'_>, _hash: u32, _: types::ReqId) {}

    /// Logs, stores and replicates a write. `Progress::Replicated` follows when it is durable on the whole acting set.
    fn submit(&mut self, cx: &mut PgContext<'_>, write: NewWrite);

    /// Takes the last step of a scrub. Its call is answered, unless the interval ends.
    fn scrub(&mut self, cx: &mut PgContext<'_>, order: BackendScrub);

    fn on_active(&mut self, _: &mut PgContext<'_>) {}

    /// The operator gives up the PG's unfound objects.
    fn on_verdict(&mut self, _: &mut PgContext<'_>, _: Verdict) {}

    /// Ends all work of the PG's interval, and adds the origins of the requests that it kept.
    fn end_interval(&mut self, _: PgId, _: &mut Vec<Origin>) {}

    /// Completes statistics that describe only the replicas of the PG's log.
    fn complete_stat(&self, pg: &Pg, view: &View, usage: Usage, stat: &mut PgStat);

    /// Completes the reply to `ceph pg query` in the same way.
    fn complete_report(&self, _: PgId, _: &View, _: &mut PgReport) {}
}

/// An event that needs no loaded PG, because an OSD stores chunks also for PGs whose log it does not have.
#[derive(Debug)]
pub(crate) enum Event {
    Message(PgId, OsdId, ChunkMessage),
    Tick,
    /// The time of [`Backends::wake_at`] has come.
    Wake,
    PeerReset(OsdId),
    /// The shard's PGs have seen a new map.
    Map,
}

/// The back ends of one shard.
#[derive(Debug, Default)]
pub(crate) struct Backends {
    replicated: Replicated,
    erasure: Erasure,
}

impl Backends {
    pub fn of(&self, pg: &Pg) -> &dyn Backend {
        if pg.mapping().is_erasure_coded() { &self.erasure } else { &self.replicated }
    }

    pub fn of_mut(&mut self, pg: &Pg) -> &mut dyn Backend {
        if pg.mapping().is_erasure_coded() { &mut self.erasure } else { &mut self.replicated }
    }

    pub fn handle(&mut self, cx: &mut Context<'_>, event: Event) {
        self.erasure.handle(cx, event);
    }

    /// Takes the result of a read, if a back end waits for it without a task. Returns any other.
    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        token: u64,
        result: ReadResult,
    ) -> Option<ReadResult> {
        self.erasure.on_read(cx, token, result)
    }

    pub fn wake_at(&self) -> types::Instant {
        self.erasure.wake_at()
    }

    /// All tasks of the shard wait.
    pub fn on_tasks_idle(&mut self, cx: &mut Context<'_>) {
        self.erasure.resume_parked(cx);
    }

    /// The OSD starts from this map.
    pub fn on_stored_map(&mut self, view: &View, me: OsdId) {
        self.erasure.on_stored_map(&view.map, me);
    }

    pub fn tune(&mut self, tuning: Tuning) {
        self.erasure.tuning = tuning;
    }

    /// The requests that wait in a back end, each with the reason.
    pub fn waiting(&self) -> impl Iterator<Item = (&ClientOp, &'static str)> {
        self.erasure.parked().map(|op| (op, "waiting for encoding"))
    }

    /// About how many bytes are replicated and wait to be encoded.
    pub fn unencoded_bytes(&self) -> u64 {
        self.erasure.unfolded_bytes()
    }
}
