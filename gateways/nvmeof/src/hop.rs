//! The messages between the cores of a gateway, and between them and the thread that talks to the monitors.

pub use nvmeof_config::beacon::{Counters, Tally};

use crate::reservations::Notice;
use crate::spec::{Identity, Status};
use nvmeof_config::{Config, Transport};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use types::Instant;
use types::node::ConnId;

#[derive(Debug)]
pub enum Hop {
    /// What the core serves from now on.
    Configure(Box<Served>),
    /// Asks a core for a [`Hop::Report`].
    AskReport,
    Report(Box<Report>),
    /// An I/O queue asks the core of its controller whether it may connect.
    Join {
        conn: ConnId,
        controller: u16,
        queue: u16,
        identity: Box<Identity>,
    },
    /// The answer: when the controller's keep-alive timer ends, or the status and the result of the refusal.
    Joined {
        conn: ConnId,
        verdict: Result<Instant, (Status, u64)>,
    },
    /// The host of a controller has sent a keep-alive.
    Alive {
        controller: u16,
        heard_at: Instant,
        expires_at: Instant,
    },
    /// A reservation notice for the controllers of a host.
    Notice(Box<NamespaceNotice>),
    /// The I/O queues of a controller must end.
    Reset {
        controller: u16,
    },
    /// A controller must end, with all of its queues.
    End {
        controller: u16,
    },
}

#[derive(Debug, Clone)]
pub struct NamespaceNotice {
    pub subsystem: String,
    pub namespace: u32,
    pub notice: Notice,
}

/// What a gateway serves.
#[derive(Debug, Clone, Default)]
pub struct Served {
    pub config: Config,
    /// The gateway's name in the listeners of `config`.
    pub gateway: String,
    /// Below [`nvmeof_config::GATEWAYS_MAX`], and different for each gateway.
    pub slot: u16,
    /// The gateway has lost the cluster, so hosts should use other paths.
    pub is_cut_off: bool,
}

/// The two ends of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Path {
    pub transport: Transport,
    pub local: SocketAddr,
    pub peer: SocketAddr,
}

/// The state of a core.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The epoch of the configuration that is in force.
    pub epoch: u64,
    /// How many images are still open although their namespaces were removed.
    pub closing_images: usize,
    /// The controllers whose admin queues are on this core.
    pub controllers: Vec<ControllerReport>,
    /// The number of this core's I/O queues, by controller.
    pub io_queues: BTreeMap<u16, usize>,
    /// By subsystem and namespace ID. Namespaces that this core has not used are left out.
    pub counters: BTreeMap<(String, u32), Counters>,
}

#[derive(Debug, Clone)]
pub struct ControllerReport {
    pub id: u16,
    pub identity: Identity,
    pub path: Path,
}
