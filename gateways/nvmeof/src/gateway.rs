//! One core of a gateway: its connections to hosts, its target and its client of the cluster.

use crate::flow::Output;
use crate::hop::{Hop, Path};
use crate::rdma;
use crate::target::Target;
use crate::tcp::connection::{Arrival, Connection};
use bytes::BytesMut;
use nvmeof_config::Transport;
use objecter::ClientConfig;
use objecter::embedded::EmbeddedClient;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::rc::Rc;
use std::time::Duration;
use types::node::{ConnId, CoreId, Effect, Heap, Input, Node, ReceiveMemory};
use types::time::Now;
use types::{FixedMap, Instant};

/// How long a gateway that stops waits for its images to close.
const STOP_LIMIT: Duration = Duration::from_secs(1);

/// Accepted connections are hosts', and those that the node opens are its client's. It serves nothing until it gets a
/// [`Hop::Configure`].
pub struct Gateway {
    client: EmbeddedClient,
    target: Target,
    connections: FixedMap<ConnId, Connection>,
    /// The connections that may have something to send at the end of this turn.
    to_flush: Vec<ConnId>,
    rdma: rdma::Connections,
    outputs: Vec<(ConnId, Output)>,
    memory: Rc<dyn ReceiveMemory>,
    stops_at: Instant,
}

impl Gateway {
    /// Makes the node of `core`, one of `cores`.
    pub fn new(core: CoreId, cores: u16, client: ClientConfig, seed: [u8; 32]) -> Self {
        let mut random = ChaCha20Rng::from_seed(seed);
        let mut seeds = [[0; 32]; 2];
        seeds.iter_mut().for_each(|seed| random.fill_bytes(seed));
        let client = EmbeddedClient::new(client, seeds[0]);
        Self {
            target: Target::new(core, cores, client.clone(), seeds[1]),
            client,
            connections: FixedMap::default(),
            to_flush: Vec::new(),
            rdma: rdma::Connections::default(),
            outputs: Vec::new(),
            memory: Rc::new(Heap),
            stops_at: Instant::NEVER,
        }
    }

    /// Sets the client options of the configuration file, such as `crush_location`.
    pub fn set_client_options(&self, options: std::collections::BTreeMap<String, String>) {
        self.client.set_local_options(options);
    }

    /// Takes an input of NVMe/RDMA. The IDs of those connections differ from those of TCP.
    pub fn on_rdma(&mut self, now: Now, conn: ConnId, arrival: rdma::Arrival) {
        self.target.advance(now.mono);
        self.rdma.on_arrival(conn, arrival, self.stops_at == Instant::NEVER, &mut self.target);
    }

    /// Returns the effects of NVMe/RDMA, after the end of a turn.
    pub fn take_rdma_work(&mut self) -> impl Iterator<Item = (ConnId, rdma::Work)> {
        self.rdma.take_work()
    }

    fn on_accepted(&mut self, conn: ConnId, path: Path, effects: &mut Vec<Effect<Hop>>) {
        if self.stops_at == Instant::NEVER && self.target.open(conn, path) {
            self.connections.insert(conn, Connection::default());
            effects.push(Effect::Recv { conn, buf: BytesMut::new() });
        } else {
            effects.push(Effect::Close { conn });
        }
    }

    fn on_received(&mut self, conn: ConnId, mut buf: BytesMut, effects: &mut Vec<Effect<Hop>>) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        loop {
            match connection.receive(&mut buf) {
                Ok(Some(Arrival::Command(command, data))) => {
                    self.target.on_command(conn, command, data)
                }
                Ok(Some(Arrival::Data(command, data))) => self.target.on_data(conn, &command, data),
                Ok(Some(Arrival::Terminated(fault))) => {
                    return self.target.end(
                        conn,
                        format_args!("the host has terminated the connection: {fault}"),
                    );
                }
                Err(fault) => return self.target.end(conn, fault),
                Ok(None) => break,
            }
        }
        if connection.has_output() {
            self.to_flush.push(conn);
        }
        effects.extend(connection.room(buf, &*self.memory).map(|buf| Effect::Recv { conn, buf }));
    }

    fn on_sent(&mut self, conn: ConnId, bytes: usize, effects: &mut Vec<Effect<Hop>>) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        effects.extend(connection.on_sent(bytes).map(|buf| Effect::Recv { conn, buf }));
        self.target.admit(conn);
    }

    /// The control thread finds that the cluster is back, on connections of its own. Hosts then
    /// return at once, and their commands must not wait for this core's old connections.
    fn on_hop(&mut self, now: Now, from: CoreId, msg: Hop) {
        let was_cut_off = self.target.is_cut_off();
        self.target.on_hop(from, msg);
        if was_cut_off && !self.target.is_cut_off() {
            self.client.reconnect(now);
        }
    }

    fn perform(&mut self, conn: ConnId, output: Output, effects: &mut Vec<Effect<Hop>>) {
        let Some(connection) = self.connections.get_mut(&conn) else {
            return self.rdma.perform(conn, output);
        };
        if !connection.has_output() {
            self.to_flush.push(conn);
        }
        match output {
            Output::Fetch(command) => connection.fetch(command),
            Output::Respond(response) => connection.respond(response),
            Output::Close => {
                flush(conn, connection, effects);
                effects.push(Effect::Close { conn });
                self.connections.remove(&conn);
            }
        }
    }
}

fn flush(conn: ConnId, connection: &mut Connection, effects: &mut Vec<Effect<Hop>>) {
    if connection.has_output() {
        effects.push(Effect::Send { conn, bufs: connection.take_output() });
    }
}

impl Node for Gateway {
    type Hop = Hop;
    const NEEDS_HANG_UPS: bool = true;

    fn use_receive_memory(&mut self, memory: Rc<dyn ReceiveMemory>) {
        self.client.use_receive_memory(memory.clone());
        self.memory = memory;
    }

    fn handle(&mut self, now: Now, input: Input<Hop>, effects: &mut Vec<Effect<Hop>>) {
        self.target.advance(now.mono);
        match input {
            Input::Accepted { conn, local, peer } => {
                self.on_accepted(conn, Path { transport: Transport::Tcp, local, peer }, effects);
            }
            Input::Received { conn, buf } if conn.is_accepted() => {
                self.on_received(conn, buf, effects)
            }
            Input::Sent { conn, bytes } if conn.is_accepted() => self.on_sent(conn, bytes, effects),
            Input::Closed { conn, .. } if conn.is_accepted() => {
                self.connections.remove(&conn);
                self.target.close(conn);
            }
            Input::Hop { from, msg } => self.on_hop(now, from, msg),
            Input::Stop => {
                self.stops_at = now.mono + STOP_LIMIT;
                self.target.stop();
            }
            other => self.client.handle(now, other),
        }
    }

    /// The host may have repeated its unread writes on another path, so none may get a permit.
    fn on_hang_up(&mut self, conn: ConnId) {
        self.target.close(conn);
    }

    fn end_of_turn(&mut self, now: Now, effects: &mut Vec<Effect<Hop>>) {
        self.target.advance(now.mono);
        self.client.deliver(now);
        let mut outputs = std::mem::take(&mut self.outputs);
        self.target.end_of_turn(&mut outputs, effects);
        self.client.take_effects(effects);
        for (conn, output) in outputs.drain(..) {
            self.perform(conn, output, effects);
        }
        self.outputs = outputs;
        for conn in self.to_flush.drain(..) {
            if let Some(connection) = self.connections.get_mut(&conn) {
                flush(conn, connection, effects);
            }
        }
        if self.stops_at <= now.mono || self.stops_at != Instant::NEVER && self.target.is_idle() {
            effects.push(Effect::Exit { code: 0 });
        }
    }

    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.target.next_deadline()).min(self.stops_at)
    }
}
