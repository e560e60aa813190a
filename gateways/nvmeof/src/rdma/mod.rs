//! NVMe/RDMA: commands arrive in SENDs, and the target moves their data with RDMA READ and WRITE.
//!
//! A driver passes [`Arrival`]s to [`crate::Gateway::on_rdma`], and performs the [`Work`] of each turn.

mod connection;
mod private_data;

use crate::flow::{CAPSULE_DATA_MAX, Output};
use crate::hop::Path;
use crate::spec::{Command, Completion};
use crate::target::Target;
use bytes::Bytes;
use connection::Connection;
use nvmeof_config::Transport;
use private_data::{Rejection, Terms};
use std::net::SocketAddr;
use types::FixedMap;
use types::node::ConnId;

/// The size of a receive buffer.
pub const CAPSULE_BYTES_MAX: usize = Command::BYTES + CAPSULE_DATA_MAX;
/// The size of a send queue. It only has to cover the network's round trip, and further work waits in the gateway.
pub const WORK_REQUESTS_MAX: usize = 64;
/// The RDMA READs among those. Responses have the rest, so that neither kind can starve the other.
const READS_MAX: u8 = 16;

/// An address in the host's memory, and its key.
pub type Remote = (u64, u32);

/// What happens on a connection. Its reads complete in order, and so do its responses.
#[derive(Debug)]
pub enum Arrival {
    /// A host wants to connect a queue. Its device serves `reads` RDMA READs at a time.
    Request {
        local: SocketAddr,
        peer: SocketAddr,
        private_data: Vec<u8>,
        reads: u8,
    },
    Capsule(Bytes),
    /// The data of a [`Work::Read`].
    Read(Bytes),
    /// A [`Work::Respond`] has completed.
    Sent,
    /// The connection is gone, for this reason unless the host has disconnected.
    Closed(Option<String>),
}

/// What the driver must do on a connection.
#[derive(Debug, PartialEq, Eq)]
pub enum Work {
    /// The host has at most `entries` capsules in flight, and the gateway at most `reads` RDMA READs.
    Accept {
        private_data: [u8; 32],
        entries: u16,
        reads: u8,
    },
    Reject {
        private_data: [u8; 4],
    },
    Read {
        from: Remote,
        len: usize,
    },
    /// Write the data, and then send the completion, which should revoke the key `invalidate`.
    Respond {
        data: Option<(Remote, Bytes)>,
        completion: [u8; Completion::BYTES],
        invalidate: Option<u32>,
    },
    /// Disconnect behind the earlier work.
    Close,
}

/// The RDMA connections of a core.
#[derive(Default)]
pub(crate) struct Connections {
    all: FixedMap<ConnId, Connection>,
    works: Vec<(ConnId, Work)>,
}

impl Connections {
    /// `is_open` says whether the gateway takes new queues.
    pub fn on_arrival(
        &mut self,
        conn: ConnId,
        arrival: Arrival,
        is_open: bool,
        target: &mut Target,
    ) {
        match (arrival, self.all.get_mut(&conn)) {
            (Arrival::Request { local, peer, private_data, reads }, _) => {
                let path = Path { transport: Transport::Rdma, local, peer };
                let terms = Terms::decode(&private_data, reads).and_then(|terms| {
                    (is_open && target.open(conn, path))
                        .then_some(terms)
                        .ok_or(Rejection::NoResources)
                });
                self.answer(conn, terms);
            }
            (Arrival::Capsule(capsule), Some(connection)) => match connection.receive(capsule) {
                Ok((command, data)) => target.on_command(conn, command, data),
                Err(fault) => target.end(conn, fault),
            },
            (Arrival::Read(data), Some(connection)) => {
                if let Some(command) = connection.on_read(&mut self.works) {
                    target.on_data(conn, &command, Ok(data));
                }
            }
            (Arrival::Sent, Some(connection)) => {
                connection.on_sent(&mut self.works);
                target.admit(conn);
            }
            (Arrival::Closed(reason), _) => {
                self.all.remove(&conn);
                match reason {
                    Some(reason) => target.end(conn, reason),
                    None => target.close(conn),
                }
            }
            (_, None) => {}
        }
    }

    fn answer(&mut self, conn: ConnId, terms: Result<Terms, Rejection>) {
        let work = match terms {
            Ok(terms @ Terms { entries, reads }) => {
                self.all.insert(conn, Connection::new(conn, reads));
                Work::Accept { private_data: terms.encode(), entries, reads }
            }
            Err(rejection) => Work::Reject { private_data: rejection.encode() },
        };
        self.works.push((conn, work));
    }

    /// Takes an output of the target, unless its connection is not one of these.
    pub fn perform(&mut self, conn: ConnId, output: Output) {
        let Some(connection) = self.all.get_mut(&conn) else { return };
        match output {
            Output::Fetch(command) => connection.fetch(command, &mut self.works),
            Output::Respond(response) => connection.respond(response, &mut self.works),
            Output::Close => {
                self.all.remove(&conn);
                self.works.push((conn, Work::Close));
            }
        }
    }

    pub fn take_work(&mut self) -> impl Iterator<Item = (ConnId, Work)> {
        self.works.drain(..)
    }
}
