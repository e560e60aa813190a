//! A process of a world: any [`Node`], without the type of its hops.

use std::any::Any;
use std::time::Duration;
use types::node::{ConnId, CoreId, Effect, Input, Node};
use types::time::{Instant, Now};

/// A node behind one face, whatever its hops are: none leaves a process (`cores.rs`).
pub(super) trait Process {
    fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Vec<Effect<()>>);
    fn on_hang_up(&mut self, conn: ConnId);
    fn end_of_turn(&mut self, now: Now, fx: &mut Vec<Effect<()>>);
    fn on_turn_measured(&mut self, cpu: Duration);
    fn next_deadline(&self) -> Instant;
    /// The node itself, for tests that look into it.
    fn node(&self) -> &dyn Any;
    fn node_mut(&mut self) -> &mut dyn Any;
}

pub(super) struct Wrap<N: Node> {
    pub node: N,
    pub fx: Vec<Effect<N::Hop>>,
}

impl<N: Node + 'static> Process for Wrap<N> {
    fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Vec<Effect<()>>) {
        self.node.handle(now, input_without_hops(input), &mut self.fx);
        fx.extend(self.fx.drain(..).map(effect_without_hops));
    }
    fn on_hang_up(&mut self, conn: ConnId) {
        self.node.on_hang_up(conn);
    }
    fn end_of_turn(&mut self, now: Now, fx: &mut Vec<Effect<()>>) {
        self.node.end_of_turn(now, &mut self.fx);
        fx.extend(self.fx.drain(..).map(effect_without_hops));
    }
    fn on_turn_measured(&mut self, cpu: Duration) {
        self.node.on_turn_measured(cpu);
    }
    fn next_deadline(&self) -> Instant {
        self.node.next_deadline()
    }
    fn node(&self) -> &dyn Any {
        &self.node
    }
    fn node_mut(&mut self) -> &mut dyn Any {
        &mut self.node
    }
}

fn input_without_hops<H>(input: Input<()>) -> Input<H> {
    match input {
        Input::Start => Input::Start,
        Input::Accepted { conn, local, peer } => Input::Accepted { conn, local, peer },
        Input::Connected { conn, local, peer } => Input::Connected { conn, local, peer },
        Input::Received { conn, buf } => Input::Received { conn, buf },
        Input::Sent { conn, bytes } => Input::Sent { conn, bytes },
        Input::Closed { conn, reason } => Input::Closed { conn, reason },
        Input::ReadDone { io, result } => Input::ReadDone { io, result },
        Input::WriteDone { io, result } => Input::WriteDone { io, result },
        Input::FlushDone { io, result } => Input::FlushDone { io, result },
        Input::DiscardDone { io, result } => Input::DiscardDone { io, result },
        Input::ZoneDone { io, result } => Input::ZoneDone { io, result },
        Input::Zones { io, result } => Input::Zones { io, result },
        Input::Persisted { id, result } => Input::Persisted { id, result },
        Input::Tick => Input::Tick,
        Input::Stop => Input::Stop,
        Input::Hop { .. } => unreachable!("hops stay within a process"),
    }
}

fn effect_without_hops<H>(effect: Effect<H>) -> Effect<()> {
    match effect {
        Effect::Connect { conn, addr } => Effect::Connect { conn, addr },
        Effect::Recv { conn, buf } => Effect::Recv { conn, buf },
        Effect::Send { conn, bufs } => Effect::Send { conn, bufs },
        Effect::Close { conn } => Effect::Close { conn },
        Effect::Read { io, offset, len } => Effect::Read { io, offset, len },
        Effect::Write { io, offset, buf, durable } => Effect::Write { io, offset, buf, durable },
        Effect::Flush { io } => Effect::Flush { io },
        Effect::Discard { io, offset, len } => Effect::Discard { io, offset, len },
        Effect::Zone { io, offset, len, op } => Effect::Zone { io, offset, len, op },
        Effect::ReportZones { io, offset, len } => Effect::ReportZones { io, offset, len },
        Effect::Persist { id, changes } => Effect::Persist { id, changes },
        Effect::Log { level, text } => Effect::Log { level, text },
        Effect::Exit { code } => Effect::Exit { code },
        Effect::Hop { to: CoreId(core), .. } => {
            unreachable!("a hop to core {core} leaves its process")
        }
    }
}
