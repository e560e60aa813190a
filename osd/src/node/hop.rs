//! What the cores of one OSD say to each other.

use super::clients::Closed;
use super::device::Drained;
use super::leader::misplaced::StoredPg;
use super::map_requests::MapRequests;
use super::pulse::Pulse;
use crate::client_op::{ClientOp, Origin};
use crate::core_stats::CoreStats;
use crate::map::Answered;
use crate::observe::{Part, Question};
use messenger::auth::ClientAuth;
use messenger::message::Message;
use messenger::messages::WatchNotify;
use messenger::messages::config_changes::ConfigChanges;
use messenger::messages::force::ForceOrder;
use messenger::messages::image_counts::BatchId;
use messenger::messages::image_stats::ImageStats;
use messenger::messages::internal::{PgStat, RotatingKeysReply, Space};
use messenger::messages::peer::Heartbeat;
use messenger::messages::qos::Grant;
use messenger::messages::revocations::{PurgedSnaps, Revocations};
use messenger::messages::scrub::{ScrubOrder, ScrubSlot};
use seastore::sharing::{ToBroker, ToShard};
use std::collections::BTreeMap;
use types::node::{ConnId, CoreId, Effect};
use types::{Epoch, Instant, OsdId, PgId};

/// A message from one core to another. It sets the size of every input and effect of a core, so
/// large contents are boxed.
#[derive(Debug)]
pub enum OsdHop {
    /// To the core of its PG.
    ClientOp(Box<ClientOp>),
    /// To the core of its PG: a message of another OSD.
    Peer {
        from: OsdId,
        message: Box<Message>,
    },
    /// To the core of the request's connection, as are the next four.
    Reply(Box<ClientOp>),
    Dropped {
        origin: Origin,
    },
    /// A request waits for a limit.
    Limited {
        origin: Origin,
    },
    Reset {
        conn: ConnId,
    },
    /// For a client that watches an object of the sender's, or has notified others of it.
    Watch {
        conn: ConnId,
        message: Box<WatchNotify>,
    },
    /// To all: clients' connections of the sender are gone.
    Closed(Box<Closed>),
    /// To core 0, or as a reply to the core of its PG.
    ScrubSlot {
        from: OsdId,
        to: OsdId,
        message: ScrubSlot,
    },
    /// To core 0, and from there to all: the device failed, nothing may be acknowledged any more.
    DeviceFailed,
    /// The process stops: no reads any more. Answered with the next one.
    EndReads,
    ReadsEnded,
    /// From another core, or from outside under a number of its own. Answered with the next one
    /// and the same ID.
    Ask {
        id: u64,
        question: Question,
    },
    Observed {
        id: u64,
        part: Box<Part>,
    },
    ToLeader(Box<ToLeader>),
    FromLeader(Box<FromLeader>),
}

/// What a core reports to core 0, or asks of it.
#[derive(Debug)]
pub enum ToLeader {
    /// Every shard of the sender is mounted. The space of all cores together makes the OSD's
    /// weight when it boots for the first time.
    Mounted {
        space: Space,
        pgs: Vec<StoredPg>,
    },
    /// Chunks of this PG are in the wrong shard.
    Misplaced(PgId),
    /// A store shard's message for the broker of free segments.
    Broker {
        shard: u16,
        message: Box<ToBroker>,
    },
    /// An OSD_MAP message of another OSD.
    PeerMaps(Message),
    /// Another OSD's heartbeat on this connection of the sender.
    Asked {
        conn: ConnId,
        osd: OsdId,
        beat: Heartbeat,
    },
    /// The OSDs with which the sender shares PGs.
    Neighbours(Vec<OsdId>),
    /// The changes to the map that the sender's PGs need.
    MapRequests(MapRequests),
    /// The sender serves nothing until the OSD has booted in this epoch or a later one.
    BootAgain(Epoch),
    /// The answer to [`FromLeader::Withdraw`].
    Withdrawn(Epoch),
    Pulse(Box<Pulse>),
    /// The answer to [`FromLeader::HoldDevice`].
    DeviceDrained(Drained),
    Stats {
        pgs: Vec<PgStat>,
        core: CoreStats,
        images: Option<Box<ImageStats>>,
    },
    /// A message for the monitor, which may be lost.
    ToMonitor(Message),
}

/// What core 0 passes on to another core, or orders it to do.
#[derive(Debug)]
pub enum FromLeader {
    /// The broker's message for a store shard.
    Broker { shard: u16, message: ToShard },
    /// The map that was stored last.
    StoredMap(bytes::Bytes),
    /// An OSD_MAP message, and the leases that were confirmed before it.
    Maps(Message, Box<Answered>),
    /// The OSD at the other end has maps that we lack.
    AskForMaps { conn: ConnId },
    /// What to show to other OSDs.
    Credentials(Box<ClientAuth>),
    /// The secrets of tickets.
    Secrets(Box<RotatingKeysReply>),
    /// The tickets to refuse.
    Revocations(Revocations),
    /// Reads of these snapshots are refused.
    Purged(PurgedSnaps),
    /// Until when some peers have confirmed the map.
    Lease(BTreeMap<OsdId, Instant>),
    /// These PGs are to be scrubbed.
    Scrub(ScrubOrder),
    /// These PGs are recovered first.
    Force(ForceOrder),
    /// Changes of the central configuration.
    Options(ConfigChanges),
    /// The reply to the heartbeat of [`ToLeader::Asked`].
    Answer { conn: ConnId, beat: Heartbeat },
    /// Serve nothing more of the boot in this epoch.
    Withdraw(Epoch),
    /// Issue no device request during the probe with this number.
    HoldDevice(u64),
    /// The probe is over.
    ReleaseDevice,
    /// The monitor's tokens for this core.
    Grants(Vec<Grant>),
    /// The monitor has added these counts of this core's images.
    CountsAck(BatchId),
}

impl ToLeader {
    pub(super) fn hop(self) -> Effect<OsdHop> {
        Effect::Hop { to: CoreId(0), msg: OsdHop::ToLeader(Box::new(self)) }
    }
}

impl FromLeader {
    pub(super) fn hop_to(self, to: CoreId) -> Effect<OsdHop> {
        Effect::Hop { to, msg: self.into() }
    }
}

impl From<FromLeader> for OsdHop {
    fn from(msg: FromLeader) -> Self {
        Self::FromLeader(Box::new(msg))
    }
}
