//! A small NVMe/TCP host for tests, the simulator and benchmarks. It works with any target.
//!
//! An [`Initiator`] is one association: it connects and authenticates an admin queue and its I/O queues, enables the
//! controller and sends keep-alives. It neither reconnects nor retries, which is its owner's decision.

mod wire;

pub use wire::WireError;

use crate::auth::{self, Supplicant};
use crate::spec::{
    Command, Completion, Connect, Fields, Identity, Status, admin, fabrics, property,
};
use crate::tcp::pdu::Digests;
use bytes::{Bytes, BytesMut};
use nvmeof_config::Host;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;
use types::Instant;
use types::node::{CloseReason, ConnId, Effect, Input};
use wire::{Arrival, Wire};

const ADMIN_ENTRIES: u32 = 32;
const PAGE_BYTES: usize = 4096;
/// Enables a controller, with the standard sizes of queue entries.
const ENABLE: u32 = 0x46_0001;

#[derive(Debug, Clone)]
pub struct Options {
    pub address: SocketAddr,
    pub identity: Identity,
    pub secrets: Host,
    pub digests: Digests,
    /// 0 for a discovery controller.
    pub io_queues: u16,
    /// The size of each I/O queue. The owner keeps fewer commands than this in flight.
    pub entries: u32,
    /// The association fails if its set-up takes four times as long, or a keep-alive this long. Zero turns both off.
    pub keep_alive: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// All queues are connected. This has the controller's Identify data.
    Ready(Bytes),
    Completed {
        queue: u16,
        completion: Completion,
        data: Bytes,
    },
    /// All connections are closed, and the commands in flight are lost. It is the last event.
    Failed(Error),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the connection has ended: {0:?}")]
    Closed(CloseReason),
    #[error("the target does not answer")]
    TimedOut,
    #[error("the target has refused a command of the set-up with status {0:?}")]
    Refused(Status),
    #[error("authentication has failed: {0}")]
    Authentication(#[from] auth::Failure),
    #[error(transparent)]
    Wire(#[from] WireError),
}

/// The initiator's own command that is in flight on a queue.
#[derive(Debug, Clone, Copy)]
enum Step {
    Connect,
    AuthSend,
    AuthReceive,
    Enable,
    Status,
    Identify,
    SetQueues,
    KeepAlive,
}

struct Queue {
    wire: Wire,
    is_open: bool,
    step: Option<(u16, Step)>,
    supplicant: Option<Supplicant>,
}

pub struct Initiator {
    options: Options,
    /// Queue N uses the connection whose ID is N above this.
    first_conn: ConnId,
    queues: Vec<Queue>,
    controller: u16,
    identify_data: Bytes,
    ready_queues: u16,
    keep_alive_at: Instant,
    fails_at: Instant,
    random: ChaCha20Rng,
    events: VecDeque<Event>,
}

impl Initiator {
    /// Starts to connect. The initiator uses the `io_queues + 1` connection IDs from `first_conn` on.
    pub fn new<H>(
        now: Instant,
        options: Options,
        first_conn: ConnId,
        seed: [u8; 32],
        effects: &mut Vec<Effect<H>>,
    ) -> Self {
        let mut initiator = Self {
            fails_at: after(now, 4 * options.keep_alive),
            options,
            first_conn,
            queues: Vec::new(),
            controller: Connect::NEW_CONTROLLER,
            identify_data: Bytes::new(),
            ready_queues: 0,
            keep_alive_at: Instant::NEVER,
            random: ChaCha20Rng::from_seed(seed),
            events: VecDeque::new(),
        };
        initiator.open_queue(effects);
        initiator
    }

    pub fn owns(&self, conn: ConnId) -> bool {
        conn.0.wrapping_sub(self.first_conn.0) < self.queues.len() as u64
    }

    /// Sends a command once [`Event::Ready`] has come, and returns its ID. Queue 0 is the admin queue. A command that
    /// reads gives its length with [`Command::with_data`]. After [`Event::Failed`] nothing is sent.
    pub fn submit(&mut self, queue: u16, command: Command, data: Bytes) -> u16 {
        self.queues.get_mut(usize::from(queue)).map_or(0, |queue| queue.wire.submit(command, data))
    }

    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Handles a tick, or an input of a connection that it [owns](Initiator::owns). Others are ignored.
    pub fn handle<H>(&mut self, now: Instant, input: Input<H>, effects: &mut Vec<Effect<H>>) {
        let result = match input {
            Input::Connected { conn, .. } if self.owns(conn) => {
                self.queues[(conn.0 - self.first_conn.0) as usize].is_open = true;
                effects.push(Effect::Recv { conn, buf: BytesMut::new() });
                Ok(())
            }
            Input::Received { conn, buf } if self.owns(conn) => {
                self.on_received(now, conn, buf, effects)
            }
            Input::Closed { conn, reason } if self.owns(conn) => Err(Error::Closed(reason)),
            Input::Tick if self.fails_at <= now => Err(Error::TimedOut),
            Input::Tick if self.keep_alive_at <= now => {
                (self.keep_alive_at, self.fails_at) =
                    (Instant::NEVER, after(now, self.options.keep_alive));
                self.start(0, Step::KeepAlive, Command::new(admin::KEEP_ALIVE, 0), Bytes::new());
                Ok(())
            }
            _ => Ok(()),
        };
        if let Err(error) = result {
            self.close(effects);
            self.events.push_back(Event::Failed(error));
        }
    }

    /// Sends what was submitted. The owner calls it at the end of each turn.
    pub fn flush<H>(&mut self, effects: &mut Vec<Effect<H>>) {
        for (conn, queue) in (self.first_conn.0..).map(ConnId).zip(&mut self.queues) {
            if queue.is_open && !queue.wire.writer.is_empty() {
                effects.push(Effect::Send { conn, bufs: queue.wire.writer.take() });
            }
        }
    }

    pub fn close<H>(&mut self, effects: &mut Vec<Effect<H>>) {
        let conns = (self.first_conn.0..).map(ConnId).take(self.queues.len());
        effects.extend(conns.map(|conn| Effect::Close { conn }));
        self.queues.clear();
        (self.keep_alive_at, self.fails_at) = (Instant::NEVER, Instant::NEVER);
    }

    pub fn next_deadline(&self) -> Instant {
        self.keep_alive_at.min(self.fails_at)
    }

    fn open_queue<H>(&mut self, effects: &mut Vec<Effect<H>>) {
        let conn = ConnId(self.first_conn.0 + self.queues.len() as u64);
        effects.push(Effect::Connect { conn, addr: self.options.address });
        let wire = Wire::new(self.options.digests);
        self.queues.push(Queue { wire, is_open: false, step: None, supplicant: None });
    }

    fn on_received<H>(
        &mut self,
        now: Instant,
        conn: ConnId,
        mut buf: BytesMut,
        effects: &mut Vec<Effect<H>>,
    ) -> Result<(), Error> {
        let index = (conn.0 - self.first_conn.0) as usize;
        while let Some(arrival) = self.queues[index].wire.receive(&mut buf)? {
            let Arrival::Completed(completion, data) = arrival else {
                self.connect(index);
                continue;
            };
            match self.queues[index].step.take_if(|(id, _)| *id == completion.id) {
                Some(_) if !completion.status.is_success() => {
                    return Err(Error::Refused(completion.status));
                }
                Some((_, step)) => {
                    self.on_step(now, index, step, (completion.result, data), effects)?
                }
                None => self.events.push_back(Event::Completed {
                    queue: index as u16,
                    completion,
                    data,
                }),
            }
        }
        effects.push(Effect::Recv { conn, buf: self.queues[index].wire.room(buf) });
        Ok(())
    }

    fn start(&mut self, index: usize, step: Step, command: Command, data: Bytes) {
        let queue = &mut self.queues[index];
        queue.step = Some((queue.wire.submit(command, data), step));
    }

    fn connect(&mut self, index: usize) {
        let is_admin = index == 0;
        let (command, data) = Connect {
            identity: self.options.identity.clone(),
            controller: self.controller,
            queue: index as u16,
            entries: if is_admin { ADMIN_ENTRIES } else { self.options.entries },
            has_flow_control: true,
            keep_alive_ms: if is_admin { self.options.keep_alive.as_millis() as u32 } else { 0 },
        }
        .encode();
        self.start(index, Step::Connect, command, data);
    }

    fn on_step<H>(
        &mut self,
        now: Instant,
        index: usize,
        step: Step,
        (result, data): (u64, Bytes),
        effects: &mut Vec<Effect<H>>,
    ) -> Result<(), Error> {
        let supplicant = &mut self.queues[index].supplicant;
        let read_status = Command::fabrics(fabrics::PROPERTY_GET).with_dword(11, property::STATUS);
        if index == 0 && matches!(step, Step::Connect) {
            self.controller = result as u16;
        }
        match (step, supplicant) {
            (Step::Connect, supplicant) if result & Connect::MUST_AUTHENTICATE != 0 => {
                let (new, message) = Supplicant::new(index as u16);
                *supplicant = Some(new);
                self.send_auth(index, message);
            }
            (Step::AuthSend, Some(supplicant)) if !supplicant.is_done() => {
                self.start(
                    index,
                    Step::AuthReceive,
                    auth::command(fabrics::AUTH_RECEIVE, PAGE_BYTES),
                    Bytes::new(),
                );
            }
            (Step::AuthReceive, Some(supplicant)) => {
                let Options { identity, secrets, .. } = &self.options;
                match supplicant.receive(&data, identity, secrets, &mut self.random)? {
                    Some(message) => self.send_auth(index, message),
                    None => self.on_connected(now, index),
                }
            }
            (Step::Connect | Step::AuthSend | Step::AuthReceive, _) => {
                self.on_connected(now, index)
            }
            (Step::Enable, _) => self.start(0, Step::Status, read_status, Bytes::new()),
            (Step::Status, _) if result & 1 == 0 => {
                self.start(0, Step::Status, read_status, Bytes::new())
            }
            (Step::Status, _) => {
                let identify =
                    Command::new(admin::IDENTIFY, 0).with_dword(10, 1).with_data(PAGE_BYTES, false);
                self.start(0, Step::Identify, identify, Bytes::new());
            }
            (Step::Identify, _) if data.len() < PAGE_BYTES => {
                return Err(Error::Refused(Status::INVALID_SGL_LENGTH));
            }
            (Step::Identify, _) => {
                self.identify_data = data;
                match self.options.io_queues.checked_sub(1).map(u32::from) {
                    Some(count) => {
                        let command = Command::new(admin::SET_FEATURES, 0)
                            .with_dword(10, 7)
                            .with_dword(11, count * 0x1_0001);
                        self.start(0, Step::SetQueues, command, Bytes::new());
                    }
                    None => self.on_ready(now),
                }
            }
            (Step::SetQueues, _) => {
                (0..self.options.io_queues).for_each(|_| self.open_queue(effects))
            }
            (Step::KeepAlive, _) => self.schedule_keep_alive(now),
        }
        Ok(())
    }

    fn send_auth(&mut self, index: usize, message: Vec<u8>) {
        self.start(
            index,
            Step::AuthSend,
            auth::command(fabrics::AUTH_SEND, message.len()),
            message.into(),
        );
    }

    /// Goes on when a queue is connected and authenticated.
    fn on_connected(&mut self, now: Instant, index: usize) {
        if index == 0 {
            let command =
                Command::fabrics(fabrics::PROPERTY_SET).with_dword(11, property::CONFIGURATION);
            return self.start(0, Step::Enable, command.with_dword(12, ENABLE), Bytes::new());
        }
        let capsule_bytes = 16 * self.identify_data.u32_at(1792) as usize;
        self.queues[index].wire.capsule_bytes_max = capsule_bytes.saturating_sub(Command::BYTES);
        self.ready_queues += 1;
        if self.ready_queues == self.options.io_queues {
            self.on_ready(now);
        }
    }

    fn on_ready(&mut self, now: Instant) {
        self.events.push_back(Event::Ready(self.identify_data.clone()));
        self.schedule_keep_alive(now);
    }

    fn schedule_keep_alive(&mut self, now: Instant) {
        (self.keep_alive_at, self.fails_at) =
            (after(now, self.options.keep_alive / 2), Instant::NEVER);
    }
}

/// A delay of zero stands for a timer that is off.
fn after(now: Instant, delay: Duration) -> Instant {
    if delay.is_zero() { Instant::NEVER } else { now + delay }
}
