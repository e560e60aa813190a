//! The effects of a shard's parts: [`Out`] for the core, and [`Action`] for one another.

use super::{Edge, ReadId, Repaired};
use crate::client_op::{ClientOp, Origin};
use crate::ops::copy::CopySource;
use crate::ops::{Execution, Op};
use crate::pg;
use crate::pg::queue::ObjectLock;
use crate::scheduler::Class;
use crate::watch::WatchMessage;
use messenger::message::Message;
use messenger::messages::OsdOpReply;
use messenger::messages::scrub::ScrubSlot;
use seastore::{Miss, MountReport, ReadData, ReadError, StoreEffect, StoreError};
use std::rc::Rc;
use types::node::{ConnId, CoreId};
use types::{DecodeError, Epoch, OsdId, PgId, ReqId};

/// The number of a `Body::Repair` that is a replica's report of damage. The primary's orders have all other numbers.
pub const DAMAGE_REPORT: u32 = 0;

/// What a shard asks of its core.
#[derive(Debug)]
pub enum Out {
    Store(StoreEffect),
    /// A request that has its reply. It releases its share of its connection's budget.
    Reply(Box<ClientOp>),
    /// A reply to a client whose request went to the primary. It is sent if that client has a session with this core.
    TailReply {
        reqid: ReqId,
        reply: Box<OsdOpReply>,
    },
    /// The request is dropped, and its client resends it to the primary in its next map.
    Dropped {
        origin: Origin,
    },
    /// Closes a client's connection, so that the client resends its requests.
    Reset {
        core: CoreId,
        conn: ConnId,
    },
    Peer {
        to: OsdId,
        pg: PgId,
        message: Rc<Message>,
    },
    /// A message for the OSD that has dialled this session. It is lost with the session.
    Answer {
        conn: ConnId,
        message: Box<Message>,
    },
    /// A request or release of a scrub slot, also of this OSD. Replies go to `Shard::on_scrub_slot`.
    ScrubSlot {
        to: OsdId,
        message: ScrubSlot,
    },
    /// Sends `ops` to the primary of `source`. The reply goes to `Shard::on_fetched`.
    Fetch {
        request: u64,
        source: CopySource,
        ops: Vec<Op>,
    },
    /// A step for the scheduler, which returns it to `Shard::on_step`.
    Background {
        class: Class,
        bytes: u64,
        step: Step,
    },
    /// The PG has dropped its requests. Those that wait for it in the scheduler have to follow.
    IntervalEnded(PgId),
    /// A PG changed its state.
    StateChanged,
    /// Asks the monitor to raise this OSD's `up_thru`.
    Alive(Epoch),
    /// Asks the monitor to set the PG's `pg_temp`, or to remove it if `acting` is empty.
    PgTemp {
        pg: PgId,
        acting: Vec<OsdId>,
    },
    Mounted(MountReport),
    /// The shard has chunks of a PG that belongs to another shard.
    Misplaced(PgId),
    /// The shard has given up what it knew of its PGs. The core must not take part in their intervals any more.
    Unloaded,
    /// It has loaded them again. The OSD has to boot again, so that each PG begins a new interval.
    Reloaded,
    Failed(StoreError),
    Alarm(String),
    /// A message was dropped, because part of it cannot be decoded. The core limits the number of these alarms.
    Undecodable {
        pg: PgId,
        from: OsdId,
        error: DecodeError,
    },
    /// A message to a client that watches an object or has sent a notification.
    Watch(WatchMessage),
}

/// A step of background work, which runs when the scheduler allows it. The work may have ended by then.
#[derive(Debug)]
pub enum Step {
    Wipe(PgId),
    /// Resumes the task that waits for this token.
    Call(u64),
}

/// The last step of a scrub, in which the PG's back end checks what it stores outside the replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackendScrub {
    /// Its call is answered with the count of the damage that is left, or refused if some data
    /// could not be checked.
    pub token: u64,
    pub level: ScrubLevel,
    /// Damaged data are replaced.
    pub repairs: bool,
    /// The replicas agree on their objects, so data that belong to none of those are garbage.
    pub removes_orphans: bool,
}

/// What one part asks of another, by receiver. Large payloads are boxed, because every write passes through an action.
#[derive(Debug)]
pub enum Action {
    /// An effect of a PG that concerns a part, or that follows such an effect.
    PgEffect(PgId, Box<pg::Effect>),
    PgInput(PgId, Box<pg::Input>),
    /// No other action carries a request, so only one place has to handle a request whose PG is gone.
    Request(Box<ClientOp>, Next),
    Progress(PgId, Progress),
    /// Routes the messages that have waited for an edge block.
    Release(PgId, Option<Box<Edge>>),
    Backend(PgId, BackendScrub),
    Step(Step),
    Resume(Queue),
}

/// The next stage of a request, with the lock that keeps other requests off its object until then.
#[derive(Debug)]
pub enum Next {
    /// Handles it as if it had just arrived.
    Admit,
    /// Runs it, and then the requests that waited behind it.
    Run(ObjectLock),
    /// Runs it as a listing of the PG.
    List,
    /// Fetches the metadata that it missed, and runs it again. A read at a replica has no lock.
    AwaitMetadata(Option<ObjectLock>, Miss),
    /// Gives a version to the write, which its back end has prepared, and submits it.
    Commit(ObjectLock, Box<Execution>),
}

/// An event for which requests wait.
#[derive(Debug)]
pub enum Progress {
    /// The requests in the queue of the objects with this hash may be able to run.
    ObjectFree(u32),
    /// A back end has finished a read that it could not complete at once.
    Read(ReadId, Box<Result<ReadData, ReadError>>),
    /// A write is durable on the whole acting set.
    Replicated(pg::replicate::WriteId),
    /// The repair for this job of a request has ended.
    Repaired(u64, Box<Repaired>),
}

/// What a scrub does. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScrubLevel {
    Light,
    Deep,
    Repair,
    /// The operator has ordered the repair, so unreadable blocks count as permanently lost.
    OrderedRepair,
}

/// Work of all PGs that waits in one queue of a part.
#[derive(Debug, Clone, Copy)]
pub enum Queue {
    Tasks,
    Copies,
    Pushes,
    Reservations,
}
