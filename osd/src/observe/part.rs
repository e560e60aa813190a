//! What a core is asked, and what it answers.

use super::Load;
use super::PgReport;
use super::recorder::{Kept, Stats, Tracking};
use crate::pg::Verdict;
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::Transport;
use types::options::{Override, Settings};
use types::time::Now;
use types::{Epoch, Fsid, OsdId, PgId};

/// Operations under way that one shard describes; more are only counted.
pub const OPS_LISTED_MAX: usize = 1000;

/// How much an answer holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// Who and in which state.
    State,
    /// And the settings.
    Settings,
    /// And counters and histograms.
    Counters,
    /// And operations under way.
    Operations,
    /// And the slowest of the last while.
    History,
    /// And those that were slower than the threshold.
    Slow,
    /// And how this PG is, at the core that serves it.
    Pg(PgId),
    /// And how the store did under this load, when it is done.
    Bench(Load),
}

/// One core has written its part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BenchReport {
    pub took: Duration,
}

/// What is changed before the answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Counters and histograms begin anew.
    Reset,
    /// Values that have been checked.
    Set(Vec<Override>),
    Unset(String),
    /// Every core reports all of its PGs to the monitor at once.
    FlushStats,
    /// Unfound objects of a PG are given up. The answer tells how it was before.
    Verdict(PgId, Verdict),
}

/// To every core of an OSD.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    pub level: Level,
    pub change: Option<Change>,
}

/// What a core received and gave to another one, which serves the PG.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HopCounts {
    /// Ops of clients; their answers hop back.
    pub ops: u64,
    /// Messages of other OSDs.
    pub peers: u64,
}

/// The CPU time of a core's turns. The core serves nobody else during one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Turns {
    pub longest: Duration,
    pub over_5ms: u64,
}

impl Turns {
    pub fn add(&mut self, cpu: Duration) {
        self.longest = self.longest.max(cpu);
        self.over_5ms += u64::from(cpu > Duration::from_millis(5));
    }
}

/// One core's answer.
#[derive(Debug, Clone)]
pub struct Part {
    pub osd: OsdId,
    pub cluster: Fsid,
    pub osd_uuid: Fsid,
    pub version: String,
    pub core: u16,
    pub now: Now,
    /// It is up in the map that this core has.
    pub booted: bool,
    pub epoch: Epoch,
    /// Sessions with clients and OSDs.
    pub sessions: u64,
    /// Of those that this core has made with other OSDs, where there is more than TCP.
    pub transports: BTreeMap<(OsdId, Transport), u64>,
    /// OSDs that this one asks for a sign of life; core 0 knows.
    pub heartbeat_peers: u64,
    /// Number of the last report to the monitor; core 0 knows.
    pub stats_sequence: u64,
    /// Messages that wait for a newer map.
    pub parked: u64,
    pub messenger: messenger::table::Counters,
    pub hops: HopCounts,
    pub turns: Turns,
    pub settings: Settings,
    pub tracking: Tracking,
    pub shards: Vec<ShardPart>,
    /// To [`Level::Pg`], at its primary.
    pub pg: Option<Box<PgReport>>,
    /// To [`Level::Bench`]; `None` if there was no room, or another benchmark was under way.
    pub bench: Option<BenchReport>,
}

/// One store shard of it.
#[derive(Debug, Clone, Default)]
pub struct ShardPart {
    pub shard: u16,
    pub pgs: u64,
    pub pgs_primary: u64,
    pub pgs_stray: u64,
    pub unfolded_bytes: u64,
    pub space_total: u64,
    pub space_available: u64,
    pub store: seastore::StoreCounters,
    /// Small overwrites that wait to be rewritten in place.
    pub displaced_bytes: u64,
    /// Writes that wait to be compressed.
    pub uncompressed_bytes: u64,
    pub stats: Option<Box<Stats>>,
    /// All that are under way, and those of them that are described.
    pub in_flight: u64,
    pub ops: Vec<Kept>,
    pub history: Vec<Kept>,
    pub slow: Vec<Kept>,
}
