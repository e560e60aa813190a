//! The effects of a shard's parts: [`Out`] for the core, [`Action`] for one another.

use super::{ScanRequest, TransferKey};
use crate::client_op::{ClientOp, Origin};
use crate::ops::copy::CopySource;
use crate::ops::{Execution, Op};
use crate::pg;
use crate::scheduler::Class;
use crate::watch::WatchMessage;
use messenger::message::Message;
use messenger::messages::OsdOpReply;
use messenger::messages::peer::Seen;
use seastore::{Miss, MountReport, ReadData, ReadError, StoreEffect, StoreError};
use std::collections::BTreeSet;
use std::ops::Range;
use types::node::{ConnId, CoreId};
use types::{Epoch, HObject, Instant, OsdId, PgId, ReqId};

/// What a shard asks of its core.
#[derive(Debug)]
pub enum Out {
    Store(StoreEffect),
    /// An answer to a client; releases what the request held.
    Reply {
        origin: Origin,
        reply: OsdOpReply,
    },
    /// A reply to a client whose request went to the primary. It is sent if that client has a session with this core.
    TailReply {
        reqid: ReqId,
        reply: OsdOpReply,
    },
    /// The request is dropped: the client sends it again to whom its map names.
    Dropped {
        origin: Origin,
    },
    /// Close the client's connection, so that it sends again what it waits for.
    Reset {
        core: CoreId,
        conn: ConnId,
    },
    Peer {
        to: OsdId,
        pg: PgId,
        message: Message,
    },
    /// Send `ops` to the primary of `source`; the answer comes by `Shard::on_fetched`.
    Fetch {
        request: u64,
        source: CopySource,
        ops: Vec<Op>,
    },
    /// A step for the scheduler; it comes back by `Shard::on_step`.
    Background {
        class: Class,
        bytes: u64,
        step: Step,
    },
    /// For the scheduler: a client's operation is answered.
    Answered {
        received: Instant,
    },
    /// A PG changed its state.
    StateChanged,
    /// The monitor is to note that this OSD is alive in this epoch.
    Alive(Epoch),
    /// The PG is to be served by these OSDs; by those whom the map names if there are none.
    PgTemp {
        pg: PgId,
        acting: Vec<OsdId>,
    },
    Mounted(MountReport),
    Failed(StoreError),
    Alarm(String),
    /// To a client that watches an object or has notified others of it.
    Watch(WatchMessage),
}

/// A step of background work, which runs when the scheduler allows it. The work may have ended by then.
#[derive(Debug)]
pub enum Step {
    /// Sends the chunk with this sequence number.
    Chunk(Box<TransferKey>, u32),
    /// Sends the scrub request that follows the one with this number.
    Scrub(PgId, u32),
    Wipe(PgId),
    Trim,
    /// Resumes the task of the erasure back end that waits for this token, and any that are ready.
    Erasure(u64),
}

/// The last step of the scrub of an erasure-coded PG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkScrub {
    pub pg: PgId,
    pub number: u32,
    /// Read every chunk and verify the parity.
    pub is_deep: bool,
    /// Replace the chunks that do not match it.
    pub repairs: bool,
    /// The log positions agree on their objects, so chunks that none of those names are garbage.
    pub removes_orphans: bool,
}

/// What one part asks of another. `shard/dispatch.rs` names the receiver of each. Large payloads are boxed, because
/// every write passes through one action.
#[derive(Debug)]
pub enum Action {
    /// An effect of a PG that concerns a part, or that follows such an effect.
    PgEffect(PgId, Box<pg::Effect>),
    PgInput(PgId, Box<pg::Input>),
    Step(Step),

    /// Handles a request as if it had just arrived.
    Admit(Box<ClientOp>),
    /// Keeps a request whose PG is not in memory, if that PG is still to be loaded.
    AwaitLoad(Box<ClientOp>),
    /// Runs a request that its object's queue has let through.
    Run(Box<ClientOp>),
    /// Runs a request that holds its object, and then those that waited behind it.
    RunHeld(Box<ClientOp>),
    /// Runs the requests that wait for an object, as far as they may run.
    RunNext {
        pg: PgId,
        hash: u32,
    },
    /// Runs a listing again.
    List(Box<ClientOp>),
    /// Holds the request's object, fetches the metadata that it missed, and runs it again.
    AwaitMetadata(Box<ClientOp>, Miss),
    /// A back end has finished a read that it could not complete at once.
    ReadDone {
        job: u64,
        part: usize,
        result: Box<Result<ReadData, ReadError>>,
    },
    /// Checks free space for an executed write, and passes it to its back end.
    Write(Box<ClientOp>, Box<Execution>),
    /// Gives a version to a write that its back end has prepared, and submits it.
    Commit(Box<ClientOp>, Box<Execution>),
    /// The write is durable on the whole acting set.
    Replicated {
        write_id: pg::replicate::WriteId,
    },
    /// Sends the copy-from requests that are due.
    SendCopies,

    /// These bytes of an object have changed, while its PG has recovery targets.
    Written {
        pg: PgId,
        object: Box<HObject>,
        ranges: Vec<Range<u64>>,
    },
    /// The next chunk of a push cannot be read.
    PushUnreadable(Box<(TransferKey, ReadError)>),
    CancelPush(Box<TransferKey>),
    /// Forgets how far an object has been received, because another replica will send it.
    CancelReceive(PgId, Box<HObject>),

    /// Asks the local scanner what this replica has of some objects.
    Scan(Box<ScanRequest>),
    /// The local scanner's reply to this OSD's own scrub.
    Scanned {
        pg: PgId,
        number: u32,
        seen: Box<Seen>,
    },
    /// Queues a light scrub, unless a scrub is queued already.
    Scrub(PgId),
    ScrubChunks(ChunkScrub),
    /// The numbers of stripes that are still damaged (`None` if not all could be checked), and that were repaired.
    ChunksScrubbed {
        order: ChunkScrub,
        errors: Option<u64>,
        repaired: u64,
    },
    /// Queues a deep scrub with repair.
    ScrubAndRepair(PgId),
    /// Queues a deep scrub that verifies the repairs, unless a scrub is queued already.
    VerifyRepairs(PgId),
    /// A replica has an object with an unreadable block.
    Suspect(PgId),
    /// Repairs what the PG's last scrub has found. `is_ordered`: the scrub was one with repair.
    RepairFindings {
        pg: PgId,
        is_ordered: bool,
    },
    /// Repairs this primary's own copy of an object from any other replica.
    RepairLocal(PgId, Box<HObject>),
    /// The repair that this request stands for has the object to itself, and takes its next step.
    Repair(Box<ClientOp>),
    /// No replica has sent the object of this repair.
    RepairFailed(Box<ClientOp>),
    NextRepair,
    /// Pulls the object of this request from another replica, and then runs the request again.
    Pull(Box<ClientOp>),
    /// A chunk of an object from another replica is durable. `is_last`: the object is complete.
    PullProgress {
        pg: PgId,
        object: Box<HObject>,
        is_last: bool,
    },
    /// The replica that sends a pulled object cannot read all of it.
    PullIncomplete(PgId, Box<HObject>),
    /// An object from `from` is complete. The primary may have ordered that.
    Replaced {
        pg: PgId,
        object: Box<HObject>,
        from: OsdId,
    },

    /// Removes the clones of removed snapshots from the object of this request.
    Trim(Box<ClientOp>),
    /// One object is trimmed, or `result` says why it is not.
    Trimmed {
        pg: PgId,
        result: i32,
    },
    /// All requests of one batch of trims have been admitted.
    TrimsAdmitted,
}

/// Drops requests so that their clients send them again.
pub fn drop_all(origins: Vec<Origin>, out: &mut Vec<Out>) {
    let mut reset = BTreeSet::new();
    for origin in origins {
        out.push(Out::Dropped { origin });
        // Its map may show it no reason to send again.
        if reset.insert((origin.core, origin.conn)) {
            out.push(Out::Reset { core: origin.core, conn: origin.conn });
        }
    }
}
