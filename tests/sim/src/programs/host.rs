//! The process of a program: one task, and the clients that it opens and drops.

use crate::chance::Chance;
use crate::workload::SharedHistory;
use executor::Executor;
use objecter::ClientConfig;
use objecter::embedded::EmbeddedClient;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use types::Instant;
use types::node::{ConnId, Effect, Input, Node};
use types::time::Now;

/// Each client numbers its own connections, so the world sees the client's number above these bits.
const CONN_BITS: u32 = 32;

/// What a program sees of its process.
pub struct Host {
    config: ClientConfig,
    chance: RefCell<Chance>,
    until: Instant,
    pub history: SharedHistory,
    now: Cell<Now>,
    clients: RefCell<BTreeMap<u64, Slot>>,
    last_client: Cell<u64>,
}

struct Slot {
    client: EmbeddedClient,
    conns: BTreeSet<ConnId>,
    /// The client's effects wait until this time.
    stalled_until: Option<Instant>,
    is_dropped: bool,
}

impl Host {
    pub fn new(
        config: ClientConfig,
        chance: Chance,
        until: Instant,
        history: SharedHistory,
    ) -> Self {
        let (now, clients, last_client) = Default::default();
        Self { config, chance: chance.into(), until, history, now, clients, last_client }
    }

    pub fn now(&self) -> Instant {
        self.now.get().mono
    }

    /// Whether the program may begin another round.
    pub fn has_time(&self) -> bool {
        self.now() < self.until
    }

    pub fn within(&self, range: Range<u64>) -> u64 {
        self.chance.borrow_mut().within(range)
    }

    /// Returns a random index into `len` items.
    pub fn index(&self, len: usize) -> usize {
        self.within(0..len as u64) as usize
    }

    pub fn once_in(&self, times: u64) -> bool {
        self.chance.borrow_mut().once_in(times)
    }

    /// Names the program's current step, for the message of a failure.
    pub fn waits_for(&self, what: &'static str) {
        self.history.borrow_mut().programs.insert(self.config.hostname.clone(), what);
    }

    /// Records that the program has returned.
    pub fn finish(&self, failure: Option<String>) {
        let (name, mut history) = (&self.config.hostname, self.history.borrow_mut());
        let step = history.programs.remove(name).unwrap_or_default();
        let at = self.now().since(Instant::ZERO);
        let describe = |text| format!("{name} at {at:.3?}, waiting for {step}: {text}");
        history.anomalies.extend(failure.map(describe));
    }

    /// Starts a client with a new address, and returns it with its number.
    pub fn add_client(&self) -> (u64, EmbeddedClient) {
        let client = EmbeddedClient::new(self.config.clone(), self.chance.borrow_mut().seed());
        client.handle(self.now.get(), Input::<()>::Start);
        client.deliver(self.now.get());
        let number = self.last_client.get() + 1;
        self.last_client.set(number);
        let slot = Slot {
            client: client.clone(),
            conns: BTreeSet::new(),
            stalled_until: None,
            is_dropped: false,
        };
        self.clients.borrow_mut().insert(number, slot);
        (number, client)
    }

    pub fn stall_client(&self, number: u64, until: Instant) {
        self.clients.borrow_mut().entry(number).and_modify(|slot| slot.stalled_until = Some(until));
    }

    /// Closes the client's connections at the end of the turn.
    pub fn drop_client(&self, number: u64) {
        self.clients.borrow_mut().entry(number).and_modify(|slot| slot.is_dropped = true);
    }
}

impl Slot {
    fn take_effects(&mut self, number: u64, effects: &mut Vec<Effect<()>>) {
        let first = effects.len();
        self.client.take_effects(effects);
        for effect in &mut effects[first..] {
            if let Effect::Connect { conn, .. }
            | Effect::Recv { conn, .. }
            | Effect::Send { conn, .. }
            | Effect::Close { conn } = effect
            {
                conn.0 |= number << CONN_BITS;
            }
            match effect {
                Effect::Connect { conn, .. } => _ = self.conns.insert(*conn),
                Effect::Close { conn } => _ = self.conns.remove(conn),
                _ => {}
            }
        }
    }
}

/// What the world sees of a program's process.
pub struct HostNode {
    host: Rc<Host>,
    tasks: Executor,
}

impl HostNode {
    pub fn new(host: Rc<Host>, main: impl Future<Output = ()> + 'static) -> Self {
        let tasks = Executor::default();
        tasks.spawn((), main);
        Self { host, tasks }
    }
}

impl Node for HostNode {
    type Hop = ();

    fn handle(&mut self, now: Now, mut input: Input<()>, _: &mut Vec<Effect<()>>) {
        let clients = self.host.clients.borrow();
        match &mut input {
            Input::Connected { conn, .. }
            | Input::Received { conn, .. }
            | Input::Sent { conn, .. }
            | Input::Closed { conn, .. } => {
                let Some(slot) = clients.get(&(conn.0 >> CONN_BITS)) else { return };
                conn.0 &= (1 << CONN_BITS) - 1;
                slot.client.handle(now, input);
            }
            Input::Tick => {
                clients.values().for_each(|slot| slot.client.handle(now, Input::<()>::Tick))
            }
            _ => {}
        }
    }

    fn end_of_turn(&mut self, now: Now, effects: &mut Vec<Effect<()>>) {
        self.host.now.set(now);
        self.host.clients.borrow().values().for_each(|slot| slot.client.deliver(now));
        self.tasks.run();
        self.host.clients.borrow_mut().retain(|number, slot| {
            slot.stalled_until.take_if(|until| *until <= now.mono);
            if slot.is_dropped {
                effects.extend(slot.conns.iter().map(|conn| Effect::Close { conn: *conn }));
            } else if slot.stalled_until.is_none() {
                slot.take_effects(*number, effects);
            }
            !slot.is_dropped
        });
    }

    fn next_deadline(&self) -> Instant {
        let clients = self.host.clients.borrow();
        let stalls = clients.values().filter_map(|slot| slot.stalled_until);
        let timers = clients.values().map(|slot| slot.client.next_deadline());
        stalls.chain(timers).min().unwrap_or(Instant::NEVER)
    }
}
