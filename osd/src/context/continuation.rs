//! Continuations: what goes on when a transaction is durable or a read has completed. They are plain data, which the
//! shard routes back to the part that made them.

use crate::pg;
use bytes::Bytes;
use messenger::messages::peer::{Chunk, Look, Seen};
use types::{Epoch, HObject, Instant, OsdId, PgId};

/// What follows when a transaction is durable.
#[derive(Debug)]
pub enum OnDurable {
    Nothing,
    /// Nothing either, and the transaction is dropped if the store cannot take it.
    Optional,
    Pg {
        pg: PgId,
        token: pg::Token,
        /// The request that waits for the transaction, if any.
        write_id: Option<pg::replicate::WriteId>,
        since: Instant,
    },
    Wiped(PgId),
    Swept(Box<Sweeping>),
    Benched,
    /// The token of a call of the erasure back end.
    Erasure(u64),
    ChunkStored {
        chunk: ChunkId,
        since: Epoch,
        last: bool,
    },
}

/// Where the bytes of a read go.
#[derive(Debug)]
pub enum ReadTarget {
    Job {
        job: u64,
        part: usize,
    },
    Transfer(TransferKey),
    /// The block that this chunk names as lost, which arrived in this interval.
    OldBlock(Box<(ChunkId, Chunk, Epoch)>),
    /// Data of the object with this number in an answer to a scrub.
    Look {
        id: u64,
        index: usize,
    },
    Task(Task),
    /// The token of a call of the erasure back end.
    Erasure(u64),
    /// Nothing waits: a later look finds them in memory.
    Cache,
    /// The page with this number could not be read, and is tried again.
    Probe(u32),
}

/// Work that goes on when the metadata that it missed are in memory.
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
    /// The map that this OSD stored. What a benchmark left behind goes.
    LoadMap,
    LoadPg(Loading),
    /// The PG's own objects after this one, for itself or for another member.
    List {
        pg: PgId,
        since: Epoch,
        after: HObject,
        to: Option<OsdId>,
    },
    /// Old contents of objects that are being replaced make room: of those after `after`, where
    /// `at` is the first one of which nothing is known.
    FreeOld {
        pg: PgId,
        since: Epoch,
        after: Option<HObject>,
        at: HObject,
    },
    Wipe(PgId),
    Count(PgId),
    /// The search for objects that depend on a lost page.
    SearchDamaged,
    Sweep(Box<Sweeping>),
    /// The first part of an object, of which there may be a copy.
    Chunk(Box<(ChunkId, Chunk, Epoch)>),
    /// Clones of removed snapshots, if this is still the PG's interval.
    Trim {
        pg: PgId,
        since: Epoch,
    },
    /// A question of a scrub.
    Look(Box<ScanRequest>),
    /// The running scrub, if it still has this number.
    Scrub {
        pg: PgId,
        number: u32,
    },
}

/// One chunk: of which object, between us and whom, and its place in the transfer.
#[derive(Debug, Clone)]
pub struct ChunkId {
    pub pg: PgId,
    /// The other OSD.
    pub from: OsdId,
    pub object: HObject,
    pub seq: u32,
}

/// The PG, the member that gets the object, and the object.
pub type TransferKey = (PgId, OsdId, HObject);

/// A PG that is being loaded into memory.
#[derive(Debug)]
pub struct Loading {
    pub pg: PgId,
    /// Log entries in order, and the key of the last one.
    pub entries: Vec<Bytes>,
    pub last: Option<Bytes>,
}

/// A primary's request for what a replica has of some objects.
#[derive(Debug, Clone)]
pub struct ScanRequest {
    pub pg: PgId,
    pub since: Epoch,
    pub from: OsdId,
    pub number: u32,
    pub look: Look,
    /// What had been seen before metadata had to be fetched.
    pub begun: Seen,
    /// The object whose xattrs or omap the scan waits for.
    pub awaited: Option<HObject>,
    /// Objects with a large value that could not be read.
    pub unreadable: Vec<HObject>,
}

impl ScanRequest {
    pub fn new(pg: PgId, since: Epoch, from: OsdId, number: u32, look: Look) -> Self {
        let begun = Seen::default();
        Self { pg, since, from, number, look, begun, awaited: None, unreadable: Vec::new() }
    }
}

/// What the primary has after an object.
#[derive(Debug, Clone)]
pub struct Page {
    pub after: HObject,
    /// In order.
    pub objects: Vec<HObject>,
    /// And no others to the PG's end.
    pub done: bool,
    pub as_of: u64,
}

/// A page that is being compared with what is here.
#[derive(Debug)]
pub struct Sweeping {
    pub pg: PgId,
    pub since: Epoch,
    pub page: Page,
    /// Up to here that is done.
    pub from: HObject,
}
