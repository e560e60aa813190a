//! Joins a core's RDMA connections to its io_uring.
//!
//! The ring polls the descriptors of [`Rdma`], and its events become the node's inputs. This file also falls back to
//! TCP, returns to RDMA when a peer can be reached again, and reopens a device that has failed.

use super::Core;
use super::ops::Op;
use crate::rdma::reach::{Reach, Tried};
use crate::rdma::{Event, Rdma, RdmaConfig, Refusals, Way, first_accepted};
use io_uring::{opcode, types as ring};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::rc::Rc;
use std::time::Duration;
use types::node::{ConnId, Effect, Fallbacks, Input, LogLevel, Node, Transport, Transports};
use types::time::Instant;

/// The pause before a device that has failed, or was missing, is opened again.
const OPEN_AGAIN: Duration = Duration::from_secs(5);

/// What the node reads to report the transports of its sessions. The default is that of a core without a device.
#[derive(Debug, Default)]
pub struct Carried {
    /// The connections that use RDMA.
    conns: RefCell<BTreeSet<ConnId>>,
    /// `None` while the device cannot be used.
    refusals: Cell<Option<Refusals>>,
}

impl Transports for Carried {
    fn of(&self, conn: ConnId) -> Transport {
        if self.conns.borrow().contains(&conn) { Transport::Rdma } else { Transport::Tcp }
    }

    fn fallbacks(&self, now: Instant) -> Fallbacks {
        self.refusals.get().map_or(Fallbacks::NO_DEVICE, |refusals| refusals.at(now))
    }
}

/// The settings of an RDMA device, and the state that outlives its failures.
pub struct Device {
    config: RdmaConfig,
    listen: Vec<SocketAddr>,
    /// How often the device has been opened. A poll from an earlier opening is ignored.
    opened: u32,
    /// When to open the device. It is [`Instant::NEVER`] while the device is open.
    open_at: Instant,
    /// The latest error of opening the device, so that it is logged only once.
    why: String,
    accepted_next: ConnId,
    reach: Reach,
    carried: Rc<Carried>,
}

impl<H> Core<H> {
    /// Starts to use RDMA. Until the device can be opened, all connections use TCP.
    pub(super) fn use_rdma(&mut self, config: RdmaConfig, listeners: &[TcpListener]) {
        self.device_of_rdma = Some(Device {
            listen: listeners.iter().filter_map(|l| l.local_addr().ok()).collect(),
            opened: 0,
            open_at: Instant::ZERO,
            why: String::new(),
            accepted_next: first_accepted(self.port.core()),
            reach: Reach::new(config.returns),
            carried: Rc::default(),
            config,
        });
        self.open_rdma();
    }

    pub(super) fn transports(&self) -> Option<Rc<dyn Transports>> {
        self.device_of_rdma.as_ref().map(|device| device.carried.clone() as Rc<dyn Transports>)
    }

    fn open_rdma(&mut self) {
        let Some(device) = &mut self.device_of_rdma else { return };
        let now = self.clock.now();
        let (config, slabs) = (device.config.clone(), self.slabs.clone());
        match Rdma::new(config, self.port.core(), &device.listen, slabs, device.accepted_next) {
            Ok(rdma) => {
                let rdma = self.rdma.insert(rdma);
                device.opened += 1;
                device.open_at = Instant::NEVER;
                device.why.clear();
                let way = if device.config.way == Way::Cm { "rdma_cm" } else { "TCP" };
                let (name, large) = (rdma.device(), if rdma.lends() { "READ" } else { "SEND" });
                let text =
                    format!("RDMA device {name}, connections by {way}, large data by {large}");
                (self.log)(now, LogLevel::Info, &text);
            }
            Err(e) => {
                device.open_at = now.mono + OPEN_AGAIN;
                let why = device.config.describe(&e);
                if why != device.why {
                    (self.log)(now, LogLevel::Warn, &why);
                    device.why = why;
                }
            }
        }
        self.watch_rdma();
    }

    /// Closes a device that has failed, and opens it again when it is time.
    fn tend_device(&mut self, now: Instant) {
        if let Some(accepted_next) = self.rdma.as_ref().and_then(Rdma::has_ended) {
            let descriptors = self.rdma.iter().flat_map(Rdma::descriptors).collect::<Vec<_>>();
            for fd in descriptors {
                let polls = ring::CancelBuilder::fd(ring::Fd(fd)).all();
                self.submit(Op::Cancel, opcode::AsyncCancel2::new(polls).build());
            }
            // The cancellations name descriptors, so they must reach the kernel before those are closed. If this fails,
            // the polls keep the device's files open until the ring ends.
            let _ = self.uring.submit();
            self.slabs.forget_registered();
            self.rdma = None;
            if let Some(device) = &mut self.device_of_rdma {
                device.accepted_next = accepted_next;
                device.open_at = now + OPEN_AGAIN;
            }
        }
        if self.device_of_rdma.as_ref().is_some_and(|device| device.open_at <= now) {
            self.open_rdma();
        }
    }

    /// Returns the latest time for the next [`Core::turn_rdma`].
    pub(super) fn rdma_deadline(&self) -> Instant {
        let Some(device) = &self.device_of_rdma else { return Instant::NEVER };
        let Some(rdma) = &self.rdma else { return device.open_at };
        if rdma.has_ended().is_some() {
            return Instant::ZERO;
        }
        let test = if rdma.is_usable() { device.reach.deadline() } else { Instant::NEVER };
        rdma.deadline().min(test)
    }

    /// Starts to connect over RDMA. Returns false if the connection must use TCP.
    pub(super) fn connect_rdma(&mut self, conn: ConnId, addr: SocketAddr) -> bool {
        let Some(device) = &mut self.device_of_rdma else { return false };
        if device.config.except.contains(&addr) {
            return false;
        }
        let (now, net) = (self.clock.now().mono, &self.net);
        let is_begun = device.reach.may_try(now, addr, |conn| net.is_open(conn))
            && self.rdma.as_mut().is_some_and(|rdma| rdma.connect(conn, addr, now));
        if !is_begun {
            device.reach.opening(conn, addr, Tried::Refused);
        }
        is_begun
    }

    /// Records whether a TCP connection of the node could be opened.
    pub(super) fn opened_over_tcp(&mut self, conn: ConnId, is_open: bool) {
        if let Some(device) = &mut self.device_of_rdma {
            device.reach.opened(self.clock.now().mono, conn, is_open);
        }
    }

    /// Tests whether RDMA reaches peers that have connections over TCP.
    fn test_peers(&mut self, now: Instant) {
        let (Some(rdma), Some(device)) = (&mut self.rdma, &mut self.device_of_rdma) else { return };
        let net = &self.net;
        while rdma.is_usable()
            && let Some(addr) = device.reach.to_test(now, |conn| net.is_open(conn))
        {
            if !rdma.test(addr, now) {
                device.reach.tested(now, addr, false);
            }
        }
    }

    /// Handles the result of a test. If RDMA reaches the peer, the TCP connections to it are ended, so that the node
    /// reconnects.
    fn tested(&mut self, addr: SocketAddr, arrived: bool) {
        let Some(device) = &mut self.device_of_rdma else { return };
        let now = self.clock.now();
        let given_up = device.reach.tested(now.mono, addr, arrived);
        let ended = given_up.into_iter().filter(|conn| self.net.give_up(*conn)).count();
        if ended > 0 {
            let text = format!("RDMA: {addr} is reached, {ended} connections over TCP end for it");
            (self.log)(now, LogLevel::Info, &text);
        }
    }

    /// Returns the RDMA connections if `conn` is one of them.
    pub(super) fn rdma_of(&mut self, conn: ConnId) -> Option<&mut Rdma> {
        self.rdma.as_mut().filter(|rdma| rdma.has(conn))
    }

    /// Takes an accepted TCP connection. It goes to the node at once, unless it may be the set-up of an RDMA
    /// connection.
    pub(super) fn take(&mut self, stream: TcpStream) -> Option<Input<H>> {
        let now = self.clock.now().mono;
        match self.rdma.as_mut().filter(|rdma| rdma.peeks()) {
            Some(rdma) => {
                rdma.accepted(stream, now);
                None
            }
            None => self.net.accepted_stream(stream),
        }
    }

    /// Posts the work requests for the turn's effects.
    pub(super) fn flush_rdma(&mut self) {
        if let Some(rdma) = &mut self.rdma {
            rdma.flush();
        }
        self.watch_rdma();
    }

    fn watch_rdma(&mut self) {
        let Some(rdma) = &mut self.rdma else { return };
        let opened = self.device_of_rdma.as_ref().map_or(0, |device| device.opened);
        let watches: Vec<_> = rdma.take_watches().collect();
        for watch in watches {
            let entry = opcode::PollAdd::new(ring::Fd(watch.fd), watch.events as u32).build();
            self.submit(Op::Rdma { opened, token: watch.token }, entry);
        }
    }

    /// Handles a completed poll, unless the device has been reopened since it was submitted.
    pub(super) fn rdma_ready(&mut self, opened: u32, token: u64) {
        let now = self.clock.now().mono;
        if let (Some(rdma), Some(device)) = (&mut self.rdma, &self.device_of_rdma)
            && device.opened == opened
        {
            rdma.on_ready(token, now);
        }
    }

    /// Closes a connection for the node. Returns false if it does not use RDMA.
    pub(super) fn close_rdma(&mut self, conn: ConnId) -> bool {
        let now = self.clock.now().mono;
        let Some(rdma) = self.rdma_of(conn) else { return false };
        rdma.close(conn, now);
        self.not_carried(conn);
        true
    }

    fn carried(&self, conn: ConnId) {
        if let Some(device) = &self.device_of_rdma {
            device.carried.conns.borrow_mut().insert(conn);
        }
    }

    fn not_carried(&self, conn: ConnId) {
        if let Some(device) = &self.device_of_rdma {
            device.carried.conns.borrow_mut().remove(&conn);
        }
    }

    /// Passes RDMA's events to the node, and returns their number.
    pub(super) fn turn_rdma<N: Node<Hop = H>>(
        &mut self,
        node: &mut N,
        effects: &mut Vec<Effect<H>>,
    ) -> usize {
        let mut events = 0;
        if let Some(rdma) = &mut self.rdma {
            rdma.turn(self.clock.mono());
        }
        // Leases are checked against this time, so it must not be from before a request has arrived.
        let now = self.clock.now();
        while let Some(event) = self.rdma.as_mut().and_then(Rdma::next_event) {
            events += 1;
            if let Some(input) = self.rdma_event(event) {
                node.handle(now, input, effects);
            }
        }
        self.test_peers(now.mono);
        self.tend_device(now.mono);
        if let Some(device) = &self.device_of_rdma {
            let usable = self.rdma.as_ref().filter(|rdma| rdma.is_usable());
            device.carried.refusals.set(usable.map(Rdma::refusals));
        }
        self.watch_rdma();
        events
    }

    /// Lets the connections finish their sends after the node has exited. Events are dropped.
    pub(super) fn turn_rdma_alone(&mut self) {
        let now = self.clock.now().mono;
        if let Some(rdma) = &mut self.rdma {
            rdma.turn(now);
            while rdma.next_event().is_some() {}
        }
        self.watch_rdma();
    }

    fn rdma_event(&mut self, event: Event) -> Option<Input<H>> {
        Some(match event {
            Event::Accepted { conn, local, peer } => {
                self.carried(conn);
                Input::Accepted { conn, local, peer }
            }
            Event::Connected { conn, local, peer } => {
                self.carried(conn);
                Input::Connected { conn, local, peer }
            }
            Event::Received { conn, buf } => Input::Received { conn, buf },
            Event::Sent { conn, bytes } => Input::Sent { conn, bytes },
            Event::Closed { conn, reason } => {
                self.not_carried(conn);
                Input::Closed { conn, reason }
            }
            Event::Fallback { conn, addr, tried } => {
                if let Some(device) = &mut self.device_of_rdma {
                    device.reach.opening(conn, addr, tried);
                }
                self.connect(conn, addr);
                return None;
            }
            Event::Tested { addr, arrived } => {
                self.tested(addr, arrived);
                return None;
            }
            Event::Plain { stream } => return self.net.accepted_stream(stream),
            Event::Log { level, text } => {
                (self.log)(self.clock.now(), level, &text);
                return None;
            }
        })
    }
}
