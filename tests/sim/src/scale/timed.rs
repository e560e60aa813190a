//! How much work a node is, in time of this machine.

use crate::world::thread_cpu_time;
use std::rc::Rc;
use std::time::Duration;
use types::node::{
    ConnId, Effect, Input, Node, ReceiveMemory, StageProbes, Transports, WriteMemory,
};
use types::time::{Instant, Now};

/// A node, and how long it has worked.
pub struct Timed<N> {
    pub node: N,
    pub busy: Duration,
}

impl<N> Timed<N> {
    pub fn new(node: N) -> Self {
        Self { node, busy: Duration::ZERO }
    }
}

#[deny(clippy::missing_trait_methods)]
impl<N: Node> Node for Timed<N> {
    type Hop = N::Hop;
    const NEEDS_HANG_UPS: bool = N::NEEDS_HANG_UPS;

    fn use_memory(&mut self, memory: Rc<dyn WriteMemory>) {
        self.node.use_memory(memory);
    }

    fn use_receive_memory(&mut self, memory: Rc<dyn ReceiveMemory>) {
        self.node.use_receive_memory(memory);
    }

    fn use_probes(&mut self, probes: Rc<dyn StageProbes>) {
        self.node.use_probes(probes);
    }

    fn use_transports(&mut self, transports: Rc<dyn Transports>) {
        self.node.use_transports(transports);
    }

    fn handle(&mut self, now: Now, input: Input<N::Hop>, effects: &mut Vec<Effect<N::Hop>>) {
        let begin = thread_cpu_time();
        self.node.handle(now, input, effects);
        self.busy += thread_cpu_time() - begin;
    }

    fn on_hang_up(&mut self, conn: ConnId) {
        self.node.on_hang_up(conn);
    }

    fn end_of_turn(&mut self, now: Now, effects: &mut Vec<Effect<N::Hop>>) {
        let begin = thread_cpu_time();
        self.node.end_of_turn(now, effects);
        self.busy += thread_cpu_time() - begin;
    }

    fn on_turn_measured(&mut self, cpu: Duration) {
        self.node.on_turn_measured(cpu);
    }

    fn awaits_sent(&self) -> bool {
        self.node.awaits_sent()
    }

    fn next_deadline(&self) -> Instant {
        self.node.next_deadline()
    }
}
