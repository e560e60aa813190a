//! A client whose requests a scenario chooses, one batch at a time.

use crate::cluster::{Cluster, HEAL_PATIENCE, POOL};
use crate::world::ProcessId;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{ClientConfig, ClientNode, Completion, OpSpec, Request, RequestId};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;
use types::PoolId;
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};

const POLL: Duration = Duration::from_millis(100);
/// The most requests in flight, unless a scenario sets another number.
const DEPTH: usize = 64;

#[derive(Default)]
struct Mailbox {
    depth: Option<usize>,
    queued: VecDeque<Request>,
    in_flight: BTreeMap<RequestId, usize>,
    /// The completion of each request, in the order of their submission.
    completions: Vec<Option<Completion>>,
}

/// The scenario's end of the client.
pub(crate) struct Probe {
    mailbox: Rc<RefCell<Mailbox>>,
    pub pool: PoolId,
    pub host: ProcessId,
}

struct ProbeNode {
    client: ClientNode,
    mailbox: Rc<RefCell<Mailbox>>,
    next_poll: Instant,
}

impl Probe {
    /// Starts the client, and has it connect without running the world.
    pub fn connect(c: &mut Cluster, pool: PoolId) -> Self {
        Self::with_config(c, c.client_config("probe"), pool)
    }

    pub fn with_config(c: &mut Cluster, config: ClientConfig, pool: PoolId) -> Self {
        let mailbox = Rc::<RefCell<Mailbox>>::default();
        let client = ClientNode::new(config, c.world.chance.seed());
        let node = ProbeNode { client, mailbox: mailbox.clone(), next_poll: Instant::ZERO };
        let host = ProcessId(c.world.hosts.len() as u32);
        c.add_node("probe", node);
        let probe = Self { mailbox, pool, host };
        probe.submit([Request::Connect]);
        probe
    }

    /// Starts the client and waits until it has found the pool.
    pub fn start(c: &mut Cluster) -> Result<Self, String> {
        let probe = Self::connect(c, PoolId(0));
        probe.wait(c)?;
        match probe.run(c, [Request::FindPool { name: POOL.into() }])?[..] {
            [Completion::Pool(pool)] => Ok(Self { pool, ..probe }),
            ref other => Err(format!("a new client finds no pool: {other:?}")),
        }
    }

    /// Submits the requests, and runs the world until all have completed.
    pub fn run(
        &self,
        c: &mut Cluster,
        requests: impl IntoIterator<Item = Request>,
    ) -> Result<Vec<Completion>, String> {
        *self.mailbox.borrow_mut() = Mailbox::default();
        self.submit(requests);
        self.wait(c)
    }

    pub fn set_depth(&self, depth: usize) {
        self.mailbox.borrow_mut().depth = Some(depth);
    }

    /// Submits the requests without running the world.
    pub fn submit(&self, requests: impl IntoIterator<Item = Request>) {
        self.mailbox.borrow_mut().queued.extend(requests);
    }

    /// Whether all submitted requests have left the queue.
    #[cfg(test)]
    pub fn has_sent(&self) -> bool {
        self.mailbox.borrow().queued.is_empty()
    }

    /// The number of submitted requests that have not completed.
    pub fn left(&self) -> usize {
        let mailbox = self.mailbox.borrow();
        mailbox.queued.len() + mailbox.in_flight.len()
    }

    /// Runs the world until all submitted requests have completed.
    pub fn wait(&self, c: &mut Cluster) -> Result<Vec<Completion>, String> {
        if !c.run_until(HEAL_PATIENCE, |_| self.left() == 0) {
            return Err(format!("{} requests of a new client have no reply", self.left()));
        }
        Ok(self.mailbox.borrow_mut().completions.drain(..).flatten().collect())
    }

    /// Writes each object's name into it, and reads it back.
    pub fn write_and_read(&self, c: &mut Cluster, names: &[String]) -> Result<(), String> {
        self.first_wrong_reply(c, names)?.map_or(Ok(()), Err)
    }

    /// Writes and reads these objects, and describes the first wrong reply. It fails only if a request gets no reply.
    pub fn first_wrong_reply(
        &self,
        c: &mut Cluster,
        names: &[String],
    ) -> Result<Option<String>, String> {
        let request = |name: &str, op| Request::Op(OpSpec::new(self.pool, "", name, vec![op]));
        let write = |name: &String| request(name, Op::write_full(Bytes::from(name.clone())));
        let writes = self.run(c, names.iter().map(write))?;
        let reads = self.run(c, names.iter().map(|name| request(name, Op::read(0, 0))))?;
        for (name, replies) in names.iter().zip(writes.iter().zip(&reads)) {
            match replies {
                (Completion::Op(write), Completion::Op(read))
                    if write.result == 0 && read.output(0).to_bytes() == name.as_bytes() => {}
                other => return Ok(Some(format!("{name} is not written and read: {other:?}"))),
            }
        }
        Ok(None)
    }
}

/// Enough names that every PG gets some.
pub(crate) fn names(prefix: &str) -> Vec<String> {
    (0..48).map(|number| format!("{prefix}{number}")).collect()
}

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

impl Node for ProbeNode {
    type Hop = <ClientNode as Node>::Hop;
    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        self.client.handle(now, input, fx);
    }
    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.client.end_of_turn(now, fx);
        let mailbox = &mut *self.mailbox.borrow_mut();
        for (id, completion) in self.client.take_completions() {
            if let Some(index) = mailbox.in_flight.remove(&id) {
                mailbox.completions[index] = Some(completion);
            }
        }
        while mailbox.in_flight.len() < mailbox.depth.unwrap_or(DEPTH)
            && let Some(request) = mailbox.queued.pop_front()
        {
            let id = self.client.submit(now, request, fx);
            mailbox.in_flight.insert(id, mailbox.completions.len());
            mailbox.completions.push(None);
        }
        self.next_poll = now.mono + POLL;
        self.client.end_of_turn(now, fx);
    }
    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.next_poll)
    }
}
