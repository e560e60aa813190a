//! The closes of accepted connections, for a node that must know of them before it has read what precedes them.
//!
//! A readiness event in the driver's own queue would not do, because it can be handled after input that has arrived later.

use crate::sockets::{Events, Poller};
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;
use types::node::{ConnId, Node};

/// It does nothing unless the node has [`Node::NEEDS_HANG_UPS`].
pub struct HangUps(Option<(Poller, Box<Events>)>);

impl HangUps {
    pub fn new(is_needed: bool) -> io::Result<Self> {
        Ok(Self(is_needed.then(Poller::new).transpose()?.map(|poller| (poller, Box::default()))))
    }

    /// Watches a socket until it is closed. After an error, the connection must not be served.
    pub fn watch(&self, socket: &impl AsRawFd, conn: ConnId) -> io::Result<()> {
        let Some((poller, _)) = &self.0 else { return Ok(()) };
        poller.watch_once(socket.as_raw_fd(), libc::EPOLLRDHUP, conn.0)
    }

    /// Reports every close that the kernel has received. The driver calls it after the last input of a turn.
    #[inline]
    pub fn report(&mut self, node: &mut impl Node) {
        while let Some((poller, events)) = &mut self.0 {
            poller.wait(Some(Duration::ZERO), events);
            events.tokens().for_each(|token| node.on_hang_up(ConnId(token)));
            if !events.is_full() {
                break;
            }
        }
    }
}
