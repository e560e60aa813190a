//! The transport that has carried a run. A benchmark that asks for RDMA may get TCP, and its result must say so.

use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::rc::Rc;
use types::node::{Input, Transport, Transports};

/// The connections of a run that has asked for RDMA. Other runs count none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Connections {
    pub rdma: u32,
    pub all: u32,
}

impl Connections {
    pub fn add(&mut self, other: Self) {
        self.rdma = self.rdma.saturating_add(other.rdma);
        self.all = self.all.saturating_add(other.all);
    }

    pub fn transport(self) -> &'static str {
        match self.rdma {
            0 => "tcp",
            rdma if rdma == self.all => "rdma",
            _ => "rdma+tcp",
        }
    }

    /// Returns the line of a report.
    pub fn line(self) -> Option<String> {
        (self.all > 0).then(|| format!("over RDMA: {} of {} connections", self.rdma, self.all))
    }
}

/// Counts the connections that one core opens.
#[derive(Default)]
pub struct Census {
    pub transports: Option<Rc<dyn Transports>>,
    /// The addresses that carry no load: those of the monitors.
    pub except: Vec<SocketAddr>,
    pub connections: Connections,
}

impl Census {
    pub fn note<H>(&mut self, input: &Input<H>) {
        if let (Input::Connected { conn, peer, .. }, Some(transports)) = (input, &self.transports)
            && !self.except.contains(peer)
        {
            let rdma = (transports.of(*conn) == Transport::Rdma).into();
            self.connections.add(Connections { rdma, all: 1 });
        }
    }
}
