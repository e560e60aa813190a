//! Clients that keep requests in flight for images. All images of one client use the same connections.

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::world::Cpu;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{ClientNode, Completion, OpSpec, Request, RequestId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::PoolId;
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};

const POLL: Duration = Duration::from_millis(100);
const OBJECTS: u64 = 32;
pub const BLOCK: u64 = 4096;
/// The blocks that a sequential stream writes to one object.
const OBJECT_BLOCKS: u64 = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pattern {
    /// Writes one block to each object in turn. The busiest core sets the stream's rate, so with random objects that rate
    /// would vary by some percent with the number of requests that happen to go there.
    Spread,
    /// Reads the first block of a random object.
    Reads,
    /// Overwrites this many blocks of a random object.
    Writes(u64),
    /// Writes four blocks at a time, and so uses one OSD after the other.
    Sequential,
    /// Appends the number of the request to a random object.
    Appends,
    /// Gets the size of a random object, which takes no device.
    Stats,
    /// Reads all of a random object, for which the OSD reserves a quarter of the connection's send queue.
    WholeReads,
    /// Lists the locks of an object that no other stream uses.
    Locks,
}

#[derive(Debug)]
pub struct Stream {
    pub namespace: &'static str,
    /// The image's ID, which is also its name.
    pub image: String,
    pub objects: u64,
    pub pattern: Pattern,
    pub depth: usize,
    /// The mean pause after a reply.
    pub rest: Duration,
    pub next_at: Instant,
    pub in_flight: usize,
    pub submitted: u64,
    pub completed: u64,
    /// Of the replies since a measurement began.
    pub latencies: Vec<Duration>,
    /// What each object holds if its appends are applied once and in order.
    pub appended: BTreeMap<String, Vec<u8>>,
    pub errors: Vec<i32>,
}

impl Stream {
    pub fn new(
        namespace: &'static str,
        image: impl Into<String>,
        pattern: Pattern,
        depth: usize,
    ) -> Self {
        Self {
            namespace,
            image: image.into(),
            objects: OBJECTS,
            pattern,
            depth,
            rest: Duration::ZERO,
            next_at: Instant::ZERO,
            in_flight: 0,
            submitted: 0,
            completed: 0,
            latencies: Vec::new(),
            appended: BTreeMap::new(),
            errors: Vec::new(),
        }
    }

    /// The same with 20 ms between two requests.
    pub fn slow(self) -> Self {
        Self { rest: Duration::from_millis(20), ..self }
    }

    fn name(&self, object: u64) -> String {
        format!("rbd_data.{}.{object:016x}", self.image)
    }

    /// The writes that make the objects which it reads.
    pub fn prefill(&self, pool: PoolId) -> impl Iterator<Item = Request> {
        let objects = if self.pattern == Pattern::Reads { self.objects } else { 0 };
        (0..objects).map(move |object| {
            let write = Op::write(0, blocks(1));
            Request::Op(OpSpec::new(pool, self.namespace, &self.name(object), vec![write]))
        })
    }

    fn next(&mut self, pool: PoolId, chance: &mut Chance) -> OpSpec {
        let (number, random) = (self.submitted, chance.within(0..self.objects));
        let (object, op) = match self.pattern {
            Pattern::Spread => (number % OBJECTS, Op::write(0, blocks(1))),
            Pattern::Reads => (random, Op::read(0, BLOCK)),
            Pattern::Writes(count) => (random, Op::write(0, blocks(count))),
            Pattern::Sequential => {
                let block = 4 * number;
                (
                    block / OBJECT_BLOCKS % OBJECTS,
                    Op::write(block % OBJECT_BLOCKS * BLOCK, blocks(4)),
                )
            }
            Pattern::Appends => (random, Op::append(Bytes::from(number.to_le_bytes().to_vec()))),
            Pattern::Stats => (random, Op::stat()),
            Pattern::WholeReads => (random, Op::read(0, 0)),
            Pattern::Locks => (OBJECTS, Op::call("lock", "list_locks", &[])),
        };
        let name = self.name(object);
        if self.pattern == Pattern::Appends {
            self.appended.entry(name.clone()).or_default().extend(number.to_le_bytes());
        }
        (self.submitted, self.in_flight) = (number + 1, self.in_flight + 1);
        let mut spec = OpSpec::new(pool, self.namespace, &name, vec![op]);
        if self.pattern == Pattern::Spread {
            // Weights hold on each core. Real images are spread evenly over the cores, but so few objects would not be.
            spec.locator.key = object.to_string();
        }
        spec
    }
}

fn blocks(count: u64) -> Bytes {
    Bytes::from(vec![7; (count * BLOCK) as usize])
}

pub type Streams = Rc<RefCell<Vec<Stream>>>;

struct StreamsNode {
    client: ClientNode,
    pool: PoolId,
    is_connected: bool,
    streams: Streams,
    /// Those that this client serves.
    own: Range<usize>,
    in_flight: BTreeMap<RequestId, (usize, Instant)>,
    chance: Chance,
    next_poll: Instant,
}

pub(crate) fn start(c: &mut Cluster, pool: PoolId, streams: &Streams, own: Range<usize>) {
    let seed = c.world.chance.seed();
    let node = StreamsNode {
        client: c.new_client("streams", seed),
        pool,
        is_connected: false,
        streams: streams.clone(),
        own,
        in_flight: BTreeMap::new(),
        chance: Chance::new(c.world.chance.word()),
        next_poll: Instant::NEVER,
    };
    c.add_node("streams", node);
    c.world.hosts.last_mut().expect("it has been added").cpu = Some(Cpu::default());
}

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

impl Node for StreamsNode {
    type Hop = <ClientNode as Node>::Hop;

    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        let is_start = matches!(input, Input::Start);
        self.client.handle(now, input, fx);
        if is_start {
            self.client.submit(now, Request::Connect, fx);
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.client.end_of_turn(now, fx);
        let streams = &mut self.streams.borrow_mut()[self.own.clone()];
        for (id, completion) in self.client.take_completions() {
            self.is_connected = true;
            let Some((index, since)) = self.in_flight.remove(&id) else { continue };
            let stream = &mut streams[index];
            match completion {
                Completion::Op(reply) if [0, types::errno::ENOENT].contains(&reply.result) => {}
                Completion::Op(reply) => stream.errors.push(reply.result),
                _ => stream.errors.push(0),
            }
            (stream.in_flight, stream.completed) = (stream.in_flight - 1, stream.completed + 1);
            stream.latencies.push(now.mono.since(since));
            stream.next_at = now.mono + stream.rest * self.chance.within(0..200) as u32 / 100;
        }
        self.next_poll = now.mono + POLL;
        for (index, stream) in streams.iter_mut().enumerate().filter(|_| self.is_connected) {
            if now.mono < stream.next_at {
                self.next_poll = self.next_poll.min(stream.next_at);
                continue;
            }
            while stream.in_flight < stream.depth {
                let request = Request::Op(stream.next(self.pool, &mut self.chance));
                self.in_flight.insert(self.client.submit(now, request, fx), (index, now.mono));
            }
        }
        self.client.end_of_turn(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.next_poll)
    }
}
