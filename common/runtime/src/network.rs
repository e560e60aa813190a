//! The connections of a client that has no thread of its own: over RDMA where it was asked for and works, and over
//! [`Sockets`] otherwise. The node sees the same byte streams on both.

use crate::clock::Clock;
use crate::rdma::Slabs;
use crate::rdma::reach::{Reach, Tried};
use crate::rdma::{Event, OpenError, Rdma, RdmaConfig, first_accepted};
use crate::sockets::{Events, Poller, Sockets};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use types::node::{CoreId, Effect, Input, LogLevel};
use types::time::Instant;

/// Set in the tokens of RDMA's descriptors.
const RDMA_TOKEN: u64 = 1 << 62;

type Log = Box<dyn Fn(LogLevel, &str)>;

pub struct Network {
    tcp: Sockets,
    /// A device that has failed is not opened again.
    device: Option<Device>,
    /// Memory for large frames.
    slabs: Rc<Slabs>,
    clock: Clock,
    log: Log,
}

struct Device {
    rdma: Rdma,
    reach: Reach,
    /// Addresses that are reached over TCP: those of the monitors.
    except: Vec<SocketAddr>,
    events: VecDeque<Event>,
    /// The next completion will not wake a thread that sleeps.
    must_poll: bool,
    has_fallen_back: bool,
}

impl Network {
    pub fn new(log: Log) -> io::Result<Self> {
        let (slabs, clock) = (Rc::default(), Clock::new());
        Ok(Self { tcp: Sockets::new()?, device: None, slabs, clock, log })
    }

    /// Tries RDMA first for every connection from now on.
    pub fn use_rdma(&mut self, config: RdmaConfig) -> Result<(), OpenError> {
        let (core, except) = (CoreId(0), config.except.clone());
        let rdma = Rdma::new(config, core, &[], self.slabs.clone(), first_accepted(core))?;
        let (reach, events) = (Reach::new(false), VecDeque::new());
        self.device =
            Some(Device { rdma, reach, except, events, must_poll: false, has_fallen_back: false });
        Ok(())
    }

    pub fn poller(&self) -> &Arc<Poller> {
        self.tcp.poller()
    }

    pub fn tcp(&self) -> &Sockets {
        &self.tcp
    }

    pub fn tcp_mut(&mut self) -> &mut Sockets {
        &mut self.tcp
    }

    pub fn receive_memory(&self) -> Rc<Slabs> {
        self.slabs.clone()
    }

    /// Performs a client's effect. Bytes to send wait for [`Network::send`].
    pub fn perform<H>(&mut self, effect: Effect<H>) {
        let left = match &mut self.device {
            Some(device) => device.perform(effect, &self.tcp, self.clock.now().mono),
            None => Some(effect),
        };
        if let Some(Effect::Log { level, text }) = left.and_then(|left| self.tcp.perform(left)) {
            (self.log)(level, &text);
        }
    }

    /// Sends all that waits. It comes last before the owner sleeps.
    pub fn send(&mut self) {
        self.tcp.send();
        let Some(device) = &mut self.device else { return };
        device.rdma.flush();
        device.collect(self.tcp.poller());
        device.must_poll = device.rdma.keeps_awake(self.clock.now().mono);
    }

    /// Takes note of what a wait has found. [`Network::next_input`] then has the inputs.
    pub fn note(&mut self, events: &Events, now: Instant) {
        self.tcp.note(events);
        self.slabs.trim(now);
        let Some(device) = &mut self.device else { return };
        for token in events.tokens().filter(|token| token >> 62 == 1) {
            device.rdma.on_ready(token & !RDMA_TOKEN, now);
        }
        device.rdma.turn(now);
        device.collect(self.tcp.poller());
        if device.rdma.has_ended().is_some() && device.events.is_empty() {
            self.slabs.forget_registered();
            self.device = None;
        }
    }

    /// An upper bound of the inputs that are at hand.
    pub fn pending(&self) -> usize {
        self.tcp.pending() + self.device.as_ref().map_or(0, |device| device.events.len())
    }

    /// When [`Network::note`] is due if no event comes before.
    pub fn deadline(&self) -> Instant {
        match &self.device {
            _ if self.pending() > 0 => Instant::ZERO,
            Some(device) if device.must_poll => Instant::ZERO,
            Some(device) => device.rdma.deadline().min(self.slabs.deadline()),
            None => self.slabs.deadline(),
        }
    }

    /// Takes one of [`Network::pending`], which may turn out to be nothing.
    pub fn next_input<H>(&mut self, now: Instant) -> Option<Input<H>> {
        let Some(device) = &mut self.device else { return self.tcp.next_input() };
        match device.events.pop_front() {
            None => {
                let input = self.tcp.next_input()?;
                match input {
                    Input::Connected { conn, .. } => device.reach.opened(now, conn, true),
                    Input::Closed { conn, .. } => device.reach.opened(now, conn, false),
                    _ => {}
                }
                return Some(input);
            }
            Some(Event::Connected { conn, local, peer }) => {
                (self.log)(LogLevel::Info, &format!("connected to {peer} over RDMA"));
                return Some(Input::Connected { conn, local, peer });
            }
            Some(Event::Received { conn, buf }) => return Some(Input::Received { conn, buf }),
            Some(Event::Sent { conn, bytes }) => return Some(Input::Sent { conn, bytes }),
            Some(Event::Closed { conn, reason }) => return Some(Input::Closed { conn, reason }),
            Some(Event::Fallback { conn, addr, tried }) => {
                // Programs print only errors by default, and their users must see one fallback.
                let is_first = !std::mem::replace(&mut device.has_fallen_back, true);
                let level = if is_first { LogLevel::Error } else { LogLevel::Warn };
                (self.log)(level, &format!("RDMA does not reach {addr}; trying TCP"));
                device.reach.opening(conn, addr, tried);
                self.tcp.perform(Effect::<H>::Connect { conn, addr });
            }
            Some(Event::Log { level, text }) => (self.log)(level, &text),
            // A client accepts no connections, and tests no addresses.
            Some(Event::Accepted { .. } | Event::Plain { .. } | Event::Tested { .. }) => {}
        }
        None
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.slabs.forget_registered();
    }
}

impl Device {
    /// Returns the effects that are not RDMA's.
    fn perform<H>(&mut self, effect: Effect<H>, tcp: &Sockets, now: Instant) -> Option<Effect<H>> {
        match effect {
            Effect::Connect { conn, addr } if !self.except.contains(&addr) => {
                if !self.reach.may_try(now, addr, |conn| tcp.has(conn)) {
                    self.reach.opening(conn, addr, Tried::Refused);
                    return Some(effect);
                }
                if !self.rdma.connect(conn, addr, now) {
                    self.events.push_back(Event::Fallback { conn, addr, tried: Tried::Refused });
                }
            }
            Effect::Recv { conn, buf } if self.rdma.has(conn) => self.rdma.recv(conn, buf),
            Effect::Send { conn, bufs } if self.rdma.has(conn) => self.rdma.send(conn, bufs),
            Effect::Close { conn } => {
                // The node hears no more of it. In particular, it does not fall back to TCP.
                self.events.retain(|event| event.conn() != Some(conn));
                self.reach.opened(now, conn, false);
                if !self.rdma.has(conn) {
                    return Some(effect);
                }
                self.rdma.close(conn, now);
            }
            other => return Some(other),
        }
        None
    }

    /// Takes the engine's events, and watches the descriptors that it asks for.
    fn collect(&mut self, poller: &Poller) {
        self.events.extend(std::iter::from_fn(|| self.rdma.next_event()));
        for watch in self.rdma.take_watches() {
            // It fails for a descriptor that was closed meanwhile, with the connection that waited for it.
            let _ = poller.watch_once(watch.fd, watch.events.into(), RDMA_TOKEN | watch.token);
        }
    }
}
