//! How much work a node is, in time of this machine.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::time::{Duration, Instant as Clock};
use types::node::{
    ConnId, Effect, Input, Node, ReceiveMemory, StageProbes, Transports, WriteMemory,
};
use types::time::{Instant, Now};

/// The time for which this thread has had a CPU. Where Linux does not say, time as it passes.
struct Cpu {
    file: Option<File>,
    begin: Clock,
}

impl Cpu {
    fn new() -> Self {
        Self { file: File::open("/proc/thread-self/schedstat").ok(), begin: Clock::now() }
    }

    fn time(&self) -> Duration {
        let mut text = [0; 64];
        let read = self.file.as_ref().and_then(|file| file.read_at(&mut text, 0).ok());
        let text = std::str::from_utf8(&text[..read.unwrap_or(0)]).unwrap_or_default();
        let nanoseconds = text.split(' ').next().and_then(|number| number.parse().ok());
        nanoseconds.map_or_else(|| self.begin.elapsed(), Duration::from_nanos)
    }
}

/// A node, and how long it has worked.
pub struct Timed<N> {
    pub node: N,
    pub busy: Duration,
    cpu: Cpu,
}

impl<N> Timed<N> {
    pub fn new(node: N) -> Self {
        Self { node, busy: Duration::ZERO, cpu: Cpu::new() }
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
        let begin = self.cpu.time();
        self.node.handle(now, input, effects);
        self.busy += self.cpu.time() - begin;
    }

    fn on_hang_up(&mut self, conn: ConnId) {
        self.node.on_hang_up(conn);
    }

    fn end_of_turn(&mut self, now: Now, effects: &mut Vec<Effect<N::Hop>>) {
        let begin = self.cpu.time();
        self.node.end_of_turn(now, effects);
        self.busy += self.cpu.time() - begin;
    }

    fn on_turn_measured(&mut self, cpu: Duration) {
        self.node.on_turn_measured(cpu);
    }

    fn next_deadline(&self) -> Instant {
        self.node.next_deadline()
    }
}
