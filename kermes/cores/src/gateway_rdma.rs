//! Joins a core's NVMe/RDMA connections, which decide, to its queue pairs.

use nvmeof::Gateway;
use nvmeof::rdma::{Arrival, CAPSULE_BYTES_MAX, WORK_REQUESTS_MAX, Work};
use runtime::rdma::Handout;
use runtime::rdma::server::{Event, Server, Sizes};
use runtime::uring::Companion;
use std::os::fd::RawFd;
use types::Instant;
use types::node::{CoreId, Node};
use types::time::Now;

pub struct Rdma(Server);

impl Rdma {
    /// It loads no library and opens no device until `handout` brings a host.
    pub fn new(core: CoreId, handout: &Handout) -> std::io::Result<Self> {
        let sizes =
            Sizes { message_bytes: CAPSULE_BYTES_MAX, work_requests: WORK_REQUESTS_MAX as u32 };
        Server::new(core, handout, sizes).map(Self)
    }
}

impl Companion<Gateway> for Rdma {
    fn fd(&self) -> Option<RawFd> {
        Some(self.0.fd())
    }

    fn deliver(&mut self, now: Now, is_ready: bool, gateway: &mut Gateway) -> usize {
        self.0.turn(now.mono, is_ready);
        let mut count = 0;
        while let Some(event) = self.0.next_event() {
            let (conn, arrival) = match event {
                Event::Request { conn, local, peer, private_data, reads } => {
                    // From now on, large reads arrive from the OSDs in memory from which the device can send them.
                    gateway.use_receive_memory(self.0.memory());
                    (conn, Arrival::Request { local, peer, private_data, reads })
                }
                Event::Received { conn, message } => (conn, Arrival::Capsule(message)),
                Event::Read { conn, data } => (conn, Arrival::Read(data)),
                Event::Sent { conn } => (conn, Arrival::Sent),
                Event::Closed { conn, error } => {
                    (conn, Arrival::Closed(error.map(|error| error.to_string())))
                }
            };
            gateway.on_rdma(now, conn, arrival);
            count += 1;
        }
        count
    }

    fn perform(&mut self, Now { mono: now, .. }: Now, gateway: &mut Gateway) -> Instant {
        for (conn, work) in gateway.take_rdma_work() {
            match work {
                Work::Accept { private_data, entries, reads } => {
                    self.0.accept(conn, &private_data, entries.into(), reads)
                }
                Work::Reject { private_data } => self.0.reject(conn, &private_data),
                Work::Read { from, len } => self.0.read(now, conn, from, len),
                Work::Respond { data, completion, invalidate } => {
                    self.0.send(now, conn, data, &completion, invalidate)
                }
                Work::Close => self.0.close(now, conn),
            }
        }
        self.0.sleep(now)
    }
}
