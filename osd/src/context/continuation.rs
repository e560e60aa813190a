//! Continuations: the work that follows when a transaction is durable or a read has completed. They are plain data, which the
//! shard routes back to the part that made them.

use super::FailedRead;
use crate::pg;
use bytes::Bytes;
use messenger::messages::peer::Chunk;
use types::{EVersion, Epoch, HObject, Instant, OsdId, PgId, SnapId};

/// What follows when a transaction is durable.
#[derive(Debug)]
pub enum OnDurable {
    Nothing,
    /// Nothing follows. The PG counts as damaged if the transaction needs a lost page.
    OfPg(PgId),
    /// Nothing follows, and the transaction is dropped if the store cannot take it.
    Optional,
    Pg {
        pg: PgId,
        token: pg::Token,
        /// The request that waits for the transaction, if any.
        write_id: Option<pg::replicate::WriteId>,
        since: Instant,
    },
    Wiped(PgId),
    SurplusRemoved(Box<SurplusPage>),
    Benched,
    /// The token of a call of a task.
    Call(u64),
    ChunkStored {
        chunk: ChunkId,
        since: Epoch,
        last: bool,
    },
}

impl OnDurable {
    /// Whether the transaction may be dropped if the store refuses it, because it is repeated or not needed.
    pub fn is_droppable(&self) -> bool {
        !matches!(self, Self::Nothing | Self::OfPg(_) | Self::Pg { .. } | Self::SurplusRemoved(_))
    }

    /// The PG that the transaction changes, if that is known.
    pub fn pg(&self) -> Option<PgId> {
        match self {
            Self::Pg { pg, .. } | Self::OfPg(pg) | Self::Wiped(pg) => Some(*pg),
            Self::SurplusRemoved(page) => Some(page.pg),
            Self::ChunkStored { chunk, .. } => Some(chunk.pg),
            Self::Nothing | Self::Optional | Self::Benched | Self::Call(_) => None,
        }
    }
}

/// One of the reads that a request waits for: the request's job, and the index of the read in it.
#[derive(Debug, Clone, Copy)]
pub struct ReadId {
    pub job: u64,
    pub part: usize,
}

/// Where the bytes of a read go.
#[derive(Debug)]
pub enum ReadTarget {
    Request(PgId, ReadId),
    /// A block that the sender of a chunk has lost.
    OldBlock(Box<OldBlockRead>),
    Task(Task),
    /// The token of a call of a task.
    Call(u64),
    /// The messages from other OSDs for this PG.
    HeldMessages(PgId),
    /// Nothing waits, and a later access finds them in memory.
    Cache,
    /// The page with this number could not be read, and is tried again.
    Probe(u32),
}

impl ReadTarget {
    /// What the read was for, in case it has met a lost page.
    pub fn as_failed(&self) -> FailedRead {
        let pg = match self {
            Self::Probe(_) => return FailedRead::Probe,
            Self::Request(pg, _) | Self::HeldMessages(pg) => Some(*pg),
            Self::OldBlock(read) => Some(read.id.pg),
            Self::Task(task) => task.work.pg(),
            Self::Call(_) | Self::Cache => None,
        };
        pg.map_or(FailedRead::Other, FailedRead::ForPg)
    }
}

/// A read of an old block, with the chunk that waits for it.
#[derive(Debug, Clone)]
pub struct OldBlockRead {
    pub id: ChunkId,
    pub chunk: Chunk,
    /// The interval in which the chunk arrived.
    pub since: Epoch,
    /// The clone or head that is read.
    pub snap: SnapId,
}

/// Work that continues when the metadata that it missed are in memory.
#[derive(Debug)]
pub struct Task {
    pub work: Work,
    /// Its failure has been logged, and is not logged again.
    pub is_logged: bool,
}

impl From<Work> for Task {
    fn from(work: Work) -> Self {
        Self { work, is_logged: false }
    }
}

#[derive(Debug)]
pub enum Work {
    /// Loads the map that this OSD has stored, and removes what a benchmark left behind.
    LoadMap,
    LoadPg(Loading),
    /// Lists the PG's objects after this one, for this OSD or for another.
    List {
        pg: PgId,
        since: Epoch,
        after: HObject,
        to: Option<OsdId>,
    },
    /// Frees the old contents of the missing objects after `after`. `at` is the object whose metadata were missed.
    FreeOld {
        pg: PgId,
        since: Epoch,
        after: Option<HObject>,
        at: HObject,
    },
    Wipe(PgId),
    RemoveSurplus(Box<SurplusPage>),
    /// Stores a chunk that arrived in this interval.
    Chunk(Box<(ChunkId, Chunk, Epoch)>),
}

impl Work {
    fn pg(&self) -> Option<PgId> {
        match self {
            Self::LoadMap => None,
            Self::List { pg, .. } | Self::FreeOld { pg, .. } | Self::Wipe(pg) => Some(*pg),
            Self::LoadPg(loading) => Some(loading.pg),
            Self::RemoveSurplus(page) => Some(page.pg),
            Self::Chunk(waiting) => Some(waiting.0.pg),
        }
    }

    /// Whether it changes a PG by what was known of that PG when the work began.
    pub fn changes_pg(&self) -> bool {
        matches!(
            self,
            Self::LoadPg(_) | Self::FreeOld { .. } | Self::RemoveSurplus(_) | Self::Chunk(_)
        )
    }
}

/// Identifies one chunk of a push.
#[derive(Debug, Clone)]
pub struct ChunkId {
    pub pg: PgId,
    /// The other OSD.
    pub from: OsdId,
    pub object: HObject,
    pub seq: u64,
}

/// A PG that is being loaded into memory.
#[derive(Debug)]
pub struct Loading {
    pub pg: PgId,
    /// Log entries in order, and the key of the last one.
    pub entries: Vec<Bytes>,
    pub last: Option<Bytes>,
    /// The keys and values of the missing set, in order.
    pub dirty: Vec<(Bytes, Bytes)>,
    /// The same of the executed requests.
    pub executed: Vec<(Bytes, Bytes)>,
}

/// One page of the primary's listing, for a backfill target.
#[derive(Debug, Clone)]
pub struct Page {
    pub after: HObject,
    /// In order.
    pub objects: Vec<HObject>,
    /// The PG has no later objects.
    pub done: bool,
    pub as_of: u64,
}

/// A page that is being compared with the local objects.
#[derive(Debug)]
pub struct SurplusPage {
    pub pg: PgId,
    pub since: Epoch,
    pub page: Page,
    /// The objects up to this one have been compared.
    pub from: HObject,
}

/// The result of a repair for a request.
#[derive(Debug)]
pub enum Repaired {
    /// The data of each needed range. Without any, the request runs again.
    Data(Vec<Bytes>),
    /// An edge block is new on the device, so another failure of the request is not the same one.
    Edge,
    Failed,
}

/// How a replica goes on with a write whose edge block it could not read.
#[derive(Debug)]
pub struct Edge {
    pub object: HObject,
    pub offset: u64,
    pub outcome: EdgeOutcome,
}

#[derive(Debug)]
pub enum EdgeOutcome {
    /// The device has delivered the block after all.
    Read(Bytes),
    /// The primary's block, as the write with this version has left it.
    Fetched { data: Bytes, version: EVersion },
    /// The error lasts, and no copy has delivered the block.
    Lost,
}
