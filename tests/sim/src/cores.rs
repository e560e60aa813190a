//! An OSD of several cores as one process. Each core's node is driven alone; what they say to each
//! other arrives later than what comes from outside at the same time, in order for each pair of cores
//! and in any order else.
//!
//! Cores lag each other in virtual time: some hops are late, and a core may stand still while the others go on.

use crate::chance::Chance;
use crate::world::Cpu;
use osd::{OsdHop, OsdNode};
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use types::node::{ConnId, CoreId, Effect, Input, IoId, Node};
use types::time::{Instant, Now};

/// A core's requests to the device are below this; its number stands above.
const IO_BITS: u32 = 58;

/// Where cores lag, one in this many hops is late, and after one in this many turns a core stands still.
const LATE_HOP_ONE_IN: u64 = 4;
const STALL_ONE_IN: u64 = 64;

/// What hopped to another core, in all OSDs of a world.
#[derive(Debug, Default)]
pub struct Hops {
    /// Operations of clients.
    pub ops: Cell<u64>,
    /// Messages of other OSDs.
    pub peers: Cell<u64>,
}
pub type SharedHops = Rc<Hops>;

/// The thread that drives one core.
#[derive(Default)]
struct Thread {
    stalled_until: Instant,
    /// The inputs that have arrived while it stood still.
    backlog: VecDeque<Input<OsdHop>>,
    /// Its node has had an input since the end of its last turn.
    is_in_turn: bool,
    /// If set, it stands still for the time of each turn, and the turn's effects wait in `held` until then.
    cpu: Option<Cpu>,
    held: Vec<Effect<OsdHop>>,
}

struct Hop {
    due: Instant,
    msg: OsdHop,
}

pub struct Cores {
    nodes: Vec<OsdNode>,
    threads: Vec<Thread>,
    /// The longest delay of a hop or a turn.
    lag: Duration,
    /// Where one core alone listens.
    ports: BTreeMap<SocketAddr, usize>,
    /// By accepted connection.
    accepted: BTreeMap<ConnId, usize>,
    /// Messages under way, by sender and receiver.
    hops: BTreeMap<(CoreId, CoreId), VecDeque<Hop>>,
    chance: Chance,
    counts: SharedHops,
    fx: Vec<Effect<OsdHop>>,
}

type Fx = Vec<Effect<()>>;

impl Cores {
    pub fn nodes(&self) -> &[OsdNode] {
        &self.nodes
    }

    pub fn nodes_mut(&mut self) -> &mut [OsdNode] {
        &mut self.nodes
    }

    /// `nodes` and `ports` by core.
    pub fn new(
        nodes: Vec<OsdNode>,
        ports: &[SocketAddr],
        lag: Duration,
        chance: Chance,
        counts: SharedHops,
    ) -> Self {
        let ports = ports.iter().enumerate().map(|(core, addr)| (*addr, core)).collect();
        let (accepted, hops) = Default::default();
        let threads = nodes.iter().map(|_| Thread::default()).collect();
        Self { nodes, threads, lag, ports, accepted, hops, chance, counts, fx: Vec::new() }
    }

    /// Gives each core a CPU of its own.
    pub fn set_cpus(&mut self, cpu: &Cpu) {
        self.threads.iter_mut().for_each(|thread| thread.cpu = Some(cpu.clone()));
    }

    /// Has one core stand still, and returns its number.
    pub fn stall_one(&mut self, until: Instant) -> usize {
        let core = self.chance.within(0..self.nodes.len() as u64) as usize;
        let thread = &mut self.threads[core];
        thread.stalled_until = thread.stalled_until.max(until);
        core
    }

    pub fn end_lag(&mut self) {
        self.lag = Duration::ZERO;
    }

    fn draw_lag(&mut self, one_in: u64) -> Option<Duration> {
        let lags = !self.lag.is_zero() && self.chance.once_in(one_in);
        lags.then(|| Duration::from_nanos(self.chance.within(0..self.lag.as_nanos() as u64)))
    }

    /// Accepted connections have one number; those that the cores dial are told apart by it.
    fn outer_conn(&self, core: usize, conn: ConnId) -> ConnId {
        match conn.is_accepted() {
            true => conn,
            false => ConnId(conn.0 * self.nodes.len() as u64 + core as u64),
        }
    }
    fn inner_conn(&self, conn: ConnId) -> Option<(usize, ConnId)> {
        let cores = self.nodes.len() as u64;
        match conn.is_accepted() {
            true => Some((*self.accepted.get(&conn)?, conn)),
            false => Some(((conn.0 % cores) as usize, ConnId(conn.0 / cores))),
        }
    }

    fn give(&mut self, now: Now, core: usize, input: Input<OsdHop>, out: &mut Fx) {
        self.threads[core].backlog.push_back(input);
        self.run_backlog(now, core, out);
    }

    fn run_backlog(&mut self, now: Now, core: usize, out: &mut Fx) {
        let thread = &mut self.threads[core];
        if thread.stalled_until <= now.mono && !thread.is_in_turn && !thread.held.is_empty() {
            self.fx.append(&mut thread.held);
            self.perform(now, core, out);
        }
        while self.threads[core].stalled_until <= now.mono
            && let Some(input) = self.threads[core].backlog.pop_front()
        {
            self.threads[core].is_in_turn = true;
            self.threads[core].cpu.iter_mut().for_each(|cpu| cpu.on_input(&input));
            self.nodes[core].handle(now, input, &mut self.fx);
            self.take_effects(now, core, out);
        }
    }

    /// Ends the turn of a core that is in one and does not stand still. Returns whether it was.
    fn end_turn_of(&mut self, now: Now, core: usize, out: &mut Fx) -> bool {
        self.run_backlog(now, core, out);
        let thread = &mut self.threads[core];
        let ends = thread.stalled_until <= now.mono && std::mem::take(&mut thread.is_in_turn);
        if ends {
            self.nodes[core].end_of_turn(now, &mut self.fx);
            self.take_effects(now, core, out);
            let thread = &mut self.threads[core];
            if let Some(cpu) = &mut thread.cpu {
                let takes = cpu.end_turn(&thread.held);
                thread.stalled_until = now.mono + takes;
                self.nodes[core].on_turn_measured(takes);
            }
        }
        ends
    }

    fn is_due(&self, now: Now, core: usize) -> bool {
        self.threads[core].stalled_until.max(self.nodes[core].next_deadline()) <= now.mono
    }

    fn deadline_of(&self, core: usize) -> Instant {
        let thread = &self.threads[core];
        match thread.is_in_turn || !thread.backlog.is_empty() || !thread.held.is_empty() {
            true => thread.stalled_until,
            false => thread.stalled_until.max(self.nodes[core].next_deadline()),
        }
    }

    fn take_effects(&mut self, now: Now, core: usize, out: &mut Fx) {
        match self.threads[core].cpu {
            Some(_) => self.threads[core].held.append(&mut self.fx),
            None => self.perform(now, core, out),
        }
    }

    fn perform(&mut self, now: Now, core: usize, out: &mut Fx) {
        let mut fx = std::mem::take(&mut self.fx);
        let io = |io: IoId| {
            assert!(io.0 < 1 << IO_BITS, "{io:?} has no room for a core");
            IoId(io.0 | (core as u64) << IO_BITS)
        };
        for effect in fx.drain(..) {
            out.push(match effect {
                Effect::Hop { to, msg } => {
                    let count = match msg {
                        OsdHop::ClientOp(_) => Some(&self.counts.ops),
                        OsdHop::Peer { .. } => Some(&self.counts.peers),
                        _ => None,
                    };
                    if let Some(count) = count {
                        count.set(count.get() + 1);
                    }
                    let due = now.mono + self.draw_lag(LATE_HOP_ONE_IN).unwrap_or_default();
                    let ring = self.hops.entry((CoreId(core as u16), to)).or_default();
                    ring.push_back(Hop { due, msg });
                    continue;
                }
                // The process ends with its first core.
                Effect::Exit { .. } if core > 0 => continue,
                Effect::Connect { conn, addr } => {
                    Effect::Connect { conn: self.outer_conn(core, conn), addr }
                }
                Effect::Recv { conn, buf } => {
                    Effect::Recv { conn: self.outer_conn(core, conn), buf }
                }
                Effect::Send { conn, bufs } => {
                    Effect::Send { conn: self.outer_conn(core, conn), bufs }
                }
                Effect::Close { conn } => {
                    self.accepted.remove(&conn);
                    Effect::Close { conn: self.outer_conn(core, conn) }
                }
                Effect::Read { io: id, offset, len } => Effect::Read { io: io(id), offset, len },
                Effect::Write { io: id, offset, buf, durable } => {
                    Effect::Write { io: io(id), offset, buf, durable }
                }
                Effect::Flush { io: id } => Effect::Flush { io: io(id) },
                Effect::Discard { io: id, offset, len } => {
                    Effect::Discard { io: io(id), offset, len }
                }
                Effect::Zone { io: id, offset, len, op } => {
                    Effect::Zone { io: io(id), offset, len, op }
                }
                Effect::ReportZones { io: id, offset, len } => {
                    Effect::ReportZones { io: io(id), offset, len }
                }
                Effect::Log { level, text } => {
                    Effect::Log { level, text: format!("core {core}: {text}") }
                }
                Effect::Exit { code } => Effect::Exit { code },
                Effect::Persist { .. } => unreachable!("OSDs have no log of their own"),
            });
        }
        self.fx = fx;
    }

    /// Of any two cores that talk, the next message that is due.
    fn next_hop(&mut self, now: Instant) -> Option<(CoreId, CoreId, OsdHop)> {
        let is_due = |ring: &VecDeque<Hop>| ring.front().is_some_and(|hop| hop.due <= now);
        self.hops.retain(|_, ring| !ring.is_empty());
        let pairs = self.hops.values().filter(|ring| is_due(ring)).count() as u64;
        let nth = if pairs > 1 { self.chance.within(0..pairs) } else { 0 };
        let mut due = self.hops.iter_mut().filter(|(_, ring)| is_due(ring));
        let ((from, to), ring) = due.nth(nth as usize)?;
        Some((*from, *to, ring.pop_front()?.msg))
    }
}

impl Node for Cores {
    type Hop = ();

    fn handle(&mut self, now: Now, input: Input<()>, out: &mut Fx) {
        let io = |io: IoId| {
            let core = (io.0 >> IO_BITS) as usize;
            (core, IoId(io.0 & ((1 << IO_BITS) - 1)))
        };
        let (core, input) = match input {
            Input::Start | Input::Tick | Input::Stop => {
                for core in 0..self.nodes.len() {
                    let input = match input {
                        Input::Start => Input::Start,
                        Input::Stop => Input::Stop,
                        _ if self.is_due(now, core) => Input::Tick,
                        _ => continue,
                    };
                    self.give(now, core, input, out);
                }
                return;
            }
            Input::Accepted { conn, local, peer } => {
                let any = self.nodes.len() as u64;
                let core = self.ports.get(&local).copied();
                let core = core.unwrap_or_else(|| self.chance.within(0..any) as usize);
                self.accepted.insert(conn, core);
                (core, Input::Accepted { conn, local, peer })
            }
            Input::Connected { conn, local, peer } => {
                let Some((core, conn)) = self.inner_conn(conn) else { return };
                (core, Input::Connected { conn, local, peer })
            }
            Input::Received { conn, buf } => {
                let Some((core, conn)) = self.inner_conn(conn) else { return };
                (core, Input::Received { conn, buf })
            }
            Input::Sent { conn, bytes } => {
                let Some((core, conn)) = self.inner_conn(conn) else { return };
                (core, Input::Sent { conn, bytes })
            }
            Input::Closed { conn, reason } => {
                let Some((core, inner)) = self.inner_conn(conn) else { return };
                self.accepted.remove(&conn);
                (core, Input::Closed { conn: inner, reason })
            }
            Input::ReadDone { io: id, result } => {
                let (core, io) = io(id);
                (core, Input::ReadDone { io, result })
            }
            Input::WriteDone { io: id, result } => {
                let (core, io) = io(id);
                (core, Input::WriteDone { io, result })
            }
            Input::FlushDone { io: id, result } => {
                let (core, io) = io(id);
                (core, Input::FlushDone { io, result })
            }
            Input::DiscardDone { io: id, result } => {
                let (core, io) = io(id);
                (core, Input::DiscardDone { io, result })
            }
            Input::ZoneDone { io: id, result } => {
                let (core, io) = io(id);
                (core, Input::ZoneDone { io, result })
            }
            Input::Zones { io: id, result } => {
                let (core, io) = io(id);
                (core, Input::Zones { io, result })
            }
            Input::Persisted { .. } => unreachable!("OSDs have no log of their own"),
            Input::Hop { .. } => unreachable!("the process itself has no core to hop to"),
        };
        self.give(now, core, input, out);
    }

    fn end_of_turn(&mut self, now: Now, out: &mut Fx) {
        let mut has_run = true;
        while std::mem::take(&mut has_run) {
            while let Some((from, to, msg)) = self.next_hop(now.mono) {
                self.give(now, to.0 as usize, Input::Hop { from, msg }, out);
            }
            for core in 0..self.nodes.len() {
                has_run |= self.end_turn_of(now, core, out);
            }
        }
        if let Some(lag) = self.draw_lag(STALL_ONE_IN) {
            self.stall_one(now.mono + lag);
        }
    }

    fn on_turn_measured(&mut self, cpu: Duration) {
        if self.threads[0].cpu.is_none() {
            self.nodes.iter_mut().for_each(|node| node.on_turn_measured(cpu));
        }
    }

    fn next_deadline(&self) -> Instant {
        let cores = (0..self.nodes.len()).map(|core| self.deadline_of(core));
        let hops = self.hops.values().filter_map(|ring| Some(ring.front()?.due));
        cores.chain(hops).min().unwrap_or(Instant::NEVER)
    }
}
