//! The queues and controllers of one core, whatever their transport.
//!
//! A transport reports what arrives, calls [`Target::end_of_turn`], and then performs the [`Output`]s.

use crate::controller::{Controller, Ids};
use crate::flow::{Flow, Job, Output, Outputs, QUEUE_ENTRIES_MAX, Reply};
use crate::hop::{Hop, Path, Report, Served};
use crate::presence::{Presence, Pulse, TICK};
use crate::queue::{Association, Queue, Role};
use crate::reservations;
use crate::spec::{Command, Connect, Status, fabrics};
use crate::volumes::{Outcome, Volumes};
use bytes::Bytes;
use objecter::embedded::EmbeddedClient;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use types::Instant;
use types::node::{ConnId, CoreId, Effect, LogLevel};

/// The most queues of a core, and the most of them whose hosts have not connected and authenticated yet.
const QUEUES_MAX: usize = 2048;
const SETUPS_MAX: usize = 256;
/// The most lines that hosts can make a core log in one tick.
const LINES_MAX: usize = 8;

pub struct Target {
    core: CoreId,
    served: Served,
    pulse: Rc<Pulse>,
    next_tick: Instant,
    queues: BTreeMap<ConnId, Queue>,
    /// The bytes that the admitted commands of all queues hold.
    held_bytes: Rc<Cell<usize>>,
    controllers: BTreeMap<u16, Controller>,
    ids: Ids,
    volumes: Volumes,
    random: ChaCha20Rng,
    outcomes: Vec<Outcome>,
    outputs: Outputs,
    /// Messages to any core, this one included.
    hops: Vec<(CoreId, Hop)>,
    effects: Vec<Effect<Hop>>,
    lines_in_tick: usize,
}

impl Target {
    pub(crate) fn new(core: CoreId, cores: u16, client: EmbeddedClient, seed: [u8; 32]) -> Self {
        let pulse = Rc::new(Pulse::default());
        Self {
            core,
            served: Served::default(),
            pulse: pulse.clone(),
            next_tick: Instant::NEVER,
            queues: BTreeMap::new(),
            held_bytes: Rc::default(),
            controllers: BTreeMap::new(),
            ids: Ids::new(core, cores),
            volumes: Volumes::new(client, pulse),
            random: ChaCha20Rng::from_seed(seed),
            outcomes: Vec::new(),
            outputs: Vec::new(),
            hops: Vec::new(),
            effects: Vec::new(),
            lines_in_tick: 0,
        }
    }

    /// Sets the time. It precedes every input, so that after a stall the timers end before old bytes are read.
    pub fn advance(&mut self, now: Instant) {
        self.pulse.advance(now, self.next_tick != Instant::NEVER);
        if now < self.next_tick {
            return;
        }
        self.lines_in_tick = 0;
        for conn in self.queues_where(|queue| queue.setup_ends_at() <= now) {
            self.end(conn, "the host has not connected and authenticated in time");
        }
        for conn in self.queues_where(|queue| queue.presence.has_expired()) {
            self.end(conn, "the host has sent no keep-alive in time");
        }
        self.queues.values().for_each(|queue| queue.presence.wake());
        self.volumes.close_idle();
        self.next_tick = if self.is_idle() { Instant::NEVER } else { now + TICK };
    }

    pub fn next_deadline(&self) -> Instant {
        self.next_tick
    }

    /// Whether there are neither queues nor open images.
    pub fn is_idle(&self) -> bool {
        self.queues.is_empty() && !self.volumes.has_open_images()
    }

    /// Adds the queue of a new connection. Returns false if the core has no room for it.
    pub fn open(&mut self, conn: ConnId, path: Path) -> bool {
        // The oldest one makes room, so that connections which send nothing cannot lock hosts out.
        let setups = self.queues_where(|queue| !queue.is_set_up());
        if setups.len() >= SETUPS_MAX {
            self.end(setups[0], "too many connections are being set up");
        }
        if self.queues.len() >= QUEUES_MAX {
            self.log(format!("{}: refused, because a core has {QUEUES_MAX} queues", path.peer));
            return false;
        }
        let now = self.pulse.now();
        let (flow, presence) =
            (Flow::new(conn, self.held_bytes.clone()), Presence::new(self.pulse.clone()));
        self.queues.insert(conn, Queue::new(now, path, flow, presence));
        self.next_tick = self.next_tick.min(now + TICK);
        true
    }

    /// Takes a command and the data in its capsule. An error is the status with which the transport refuses it.
    pub fn on_command(&mut self, conn: ConnId, command: Command, capsule: Result<Bytes, Status>) {
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        // Until the next tick, the queue would return every write at once, and use up the host's retries.
        if queue.presence.has_expired() {
            return self.end(conn, "the host has sent no keep-alive in time");
        }
        queue.presence.hear(self.pulse.now());
        if queue.push(command, capsule) {
            self.admit(conn);
        } else {
            self.end(conn, "the host has more commands than the queue has entries");
        }
    }

    /// Takes the data of an [`Output::Fetch`].
    pub fn on_data(&mut self, conn: ConnId, command: &Command, data: Result<Bytes, Status>) {
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        queue.presence.hear(self.pulse.now());
        if let Some(job) = queue.flow.supply(command, data) {
            self.run(conn, job);
        }
    }

    /// Runs the commands for which there is memory. A transport calls it after it has dropped the charges of responses.
    pub fn admit(&mut self, conn: ConnId) {
        while let Some(job) =
            self.queues.get_mut(&conn).and_then(|queue| queue.flow.next_job(&mut self.outputs))
        {
            self.run(conn, job);
        }
    }

    /// Closes a queue because of an error, which is logged.
    pub fn end(&mut self, conn: ConnId, reason: impl Display) {
        self.warn(conn, reason);
        self.close(conn);
    }

    /// Closes a queue, or records that its connection is gone. Its writes are not submitted again.
    pub fn close(&mut self, conn: ConnId) {
        let Some(queue) = self.queues.remove(&conn) else { return };
        queue.presence.expire_at(Instant::ZERO);
        self.outputs.push((conn, Output::Close));
        if let (Role::Admin, Some(association)) = (queue.role, queue.association)
            && let Some(mut controller) = self.controllers.remove(&association.controller)
        {
            controller.end_io_queues(&mut self.hops);
        }
    }

    pub fn on_hop(&mut self, from: CoreId, hop: Hop) {
        match hop {
            Hop::Configure(served) => self.configure(*served),
            Hop::AskReport => {
                let report = Hop::Report(Box::new(self.report()));
                self.hops.push((from, report));
            }
            Hop::Report(_) => {}
            Hop::Join { conn, controller, queue, identity } => {
                let verdict = match self.controllers.get_mut(&controller) {
                    Some(controller) => {
                        let now = self.pulse.now();
                        let verdict = controller.join(now, from, queue, &identity, &mut self.hops);
                        if let Some(admin) = self.queues.get(&controller.admin_queue) {
                            admin.presence.expire_at(controller.expires_at());
                        }
                        verdict
                    }
                    None => Err((Status::INVALID_CONNECT_PARAMETER, Connect::BAD_CONTROLLER)),
                };
                self.hops.push((from, Hop::Joined { conn, verdict }));
            }
            Hop::Joined { conn, verdict } => self.on_joined(conn, verdict),
            Hop::Alive { controller, heard_at, expires_at } => {
                for queue in
                    self.queues.values().filter(|queue| queue.io_controller() == Some(controller))
                {
                    // An expiry is final, because the host may have retried its writes since.
                    if !queue.presence.has_expired() {
                        queue.presence.hear(heard_at);
                        queue.presence.expire_at(expires_at);
                    }
                }
            }
            Hop::Notice(notice) => {
                for controller in self.controllers.values_mut() {
                    controller.on_notice(&notice);
                    if let Some(queue) = self.queues.get_mut(&controller.admin_queue) {
                        complete_event_requests(controller, queue, &mut self.outputs);
                    }
                }
            }
            Hop::Reset { controller } => {
                for conn in self.queues_where(|queue| queue.io_controller() == Some(controller)) {
                    self.close(conn);
                }
            }
            Hop::End { controller } => {
                if let Some(conn) = self.controllers.get(&controller).map(|found| found.admin_queue)
                {
                    self.close(conn);
                }
            }
        }
    }

    /// Runs the commands that can go on, and swaps what the transports must do into the empty `outputs`.
    pub fn end_of_turn(
        &mut self,
        outputs: &mut Vec<(ConnId, Output)>,
        effects: &mut Vec<Effect<Hop>>,
    ) {
        while !self.hops.is_empty() {
            for (to, msg) in std::mem::take(&mut self.hops) {
                if to == self.core {
                    self.on_hop(to, msg);
                } else {
                    effects.push(Effect::Hop { to, msg });
                }
            }
        }
        let mut outcomes = std::mem::take(&mut self.outcomes);
        self.volumes.run(&mut outcomes);
        for outcome in outcomes.drain(..) {
            match outcome {
                Outcome::Finished(conn, job, reply) => self.finish(conn, job, reply),
                Outcome::Notice(notice) => {
                    for to in self.ids.cores() {
                        let msg = Hop::Notice(notice.clone());
                        if to == self.core {
                            self.on_hop(to, msg);
                        } else {
                            effects.push(Effect::Hop { to, msg });
                        }
                    }
                }
                Outcome::Warning(text) => self.log(text),
                Outcome::Blocklisted => {
                    let text = "the gateway is blocklisted, and must be started again".into();
                    effects.extend([
                        Effect::Log { level: LogLevel::Error, text },
                        Effect::Exit { code: 1 },
                    ]);
                }
            }
        }
        self.outcomes = outcomes;
        std::mem::swap(outputs, &mut self.outputs);
        effects.append(&mut self.effects);
    }

    fn run(&mut self, conn: ConnId, mut job: Job) {
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        let (command, is_set_up) = (job.request.command, queue.is_set_up());
        if let (Role::Io(namespaces), None, true) = (&queue.role, command.fabrics_type(), is_set_up)
        {
            if self.served.is_cut_off {
                return self.finish(conn, job, Status::PATH_INACCESSIBLE.into());
            }
            return self.volumes.start(conn, job, namespaces, queue.origin());
        }
        let data = match job.request.take_data() {
            Ok(_) if job.fused.is_some() => {
                return self.finish(conn, job, Status::INVALID_FIELD.into());
            }
            Ok(data) => data,
            Err(status) => return self.finish(conn, job, status.into()),
        };
        let status = match (&queue.role, command.fabrics_type()) {
            (Role::Unconnected, Some(fabrics::CONNECT)) => return self.connect(conn, job, &data),
            (Role::Unconnected | Role::Joining(_), _) | (_, Some(fabrics::CONNECT)) => {
                Status::SEQUENCE_ERROR
            }
            (_, Some(fabrics::AUTH_SEND | fabrics::AUTH_RECEIVE)) => {
                let (reply, failure) =
                    queue.authenticate(&command, &data, &self.served, &mut self.random);
                self.finish(conn, job, reply);
                if let Some(failure) = failure {
                    self.end(conn, format_args!("authentication has failed: {failure}"));
                }
                return;
            }
            _ if !is_set_up => Status::AUTHENTICATION_REQUIRED,
            (Role::Admin, _) => return self.run_admin(conn, job),
            (Role::Io(_), _) => Status::INVALID_OPCODE,
        };
        self.finish(conn, job, status.into());
    }

    fn run_admin(&mut self, conn: ConnId, job: Job) {
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        if let Some(request) = reservations::Request::of_admin(&job.request.command)
            && let Some(association) = &queue.association
        {
            let namespaces = self.volumes.of(&association.identity.subsystem);
            return self.volumes.start_admin(conn, (job, request), &namespaces, queue.origin());
        }
        let id = queue.association.as_ref().map(|association| association.controller);
        let controller = id.and_then(|id| self.controllers.get_mut(&id));
        let controller = controller.expect("a controller lives as long as its admin queue");
        let reply = controller.execute(
            self.pulse.now(),
            &job.request.command,
            &self.served,
            &mut self.hops,
        );
        queue.presence.expire_at(controller.expires_at());
        complete_event_requests(controller, queue, &mut self.outputs);
        if let Some(reply) = reply.unwrap_or_else(|status| Some(status.into())) {
            queue.flow.finish(job, reply, &mut self.outputs);
        }
    }

    fn connect(&mut self, conn: ConnId, job: Job, data: &[u8]) {
        let connect = match self.check_connect(conn, &job.request.command, data) {
            Ok(connect) => connect,
            Err(reply) => return self.finish(conn, job, reply),
        };
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        let controller = match connect.queue {
            0 => self.ids.allocate(self.served.slot, |id| self.controllers.contains_key(&id)),
            _ => Some(connect.controller),
        };
        let Some(controller) = controller else {
            return self.finish(conn, job, Status::CONTROLLER_BUSY.into());
        };
        queue.flow.connect(connect.queue, connect.entries as u16, connect.has_flow_control);
        queue.association =
            Some(Rc::new(Association { identity: connect.identity.clone(), controller }));
        if connect.queue == 0 {
            let new = Controller::new(self.pulse.now(), controller, conn, &connect, queue.path);
            let reply = queue.establish(Role::Admin, new.expires_at(), &self.served);
            self.controllers.insert(controller, new);
            return self.finish(conn, job, reply);
        }
        queue.role = Role::Joining(Box::new(job));
        let join =
            Hop::Join { conn, controller, queue: connect.queue, identity: connect.identity.into() };
        self.hops.push((self.ids.core_of(controller), join));
    }

    fn check_connect(
        &mut self,
        conn: ConnId,
        command: &Command,
        data: &[u8],
    ) -> Result<Connect, Reply> {
        let connect = Connect::decode(command, data)?;
        let invalid = |field| Err((Status::INVALID_CONNECT_PARAMETER, field).into());
        if !(2..=QUEUE_ENTRIES_MAX as u32).contains(&connect.entries) {
            return invalid(Connect::BAD_ENTRIES);
        }
        if connect.queue == 0 && connect.controller != Connect::NEW_CONTROLLER {
            return invalid(Connect::BAD_CONTROLLER);
        }
        let identity = &connect.identity;
        if let Err(refusal) = self.queues[&conn].check_access(identity, &self.served) {
            self.warn(
                conn,
                format_args!("{} may not use {}: {refusal}", identity.host, identity.subsystem),
            );
            return Err(refusal.into());
        }
        Ok(connect)
    }

    fn on_joined(&mut self, conn: ConnId, verdict: Result<Instant, (Status, u64)>) {
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        let Role::Joining(job) = std::mem::replace(&mut queue.role, Role::Unconnected) else {
            return;
        };
        let reply = match (verdict, &queue.association) {
            (Ok(expires_at), Some(association)) => {
                let namespaces = self.volumes.of(&association.identity.subsystem);
                queue.establish(Role::Io(namespaces), expires_at, &self.served)
            }
            _ => {
                queue.association = None;
                verdict.err().unwrap_or((Status::SEQUENCE_ERROR, 0)).into()
            }
        };
        self.finish(conn, *job, reply);
    }

    fn finish(&mut self, conn: ConnId, job: Job, reply: Reply) {
        if let Some(queue) = self.queues.get_mut(&conn) {
            queue.flow.finish(job, reply, &mut self.outputs);
        }
    }

    pub(crate) fn configure(&mut self, served: Served) {
        let old = std::mem::replace(&mut self.served, served);
        self.volumes.configure(&self.served.config);
        let is_refused = |queue: &Queue| {
            let identity = queue.association.as_ref().map(|association| &association.identity);
            identity.is_some_and(|identity| queue.check_access(identity, &self.served).is_err())
        };
        for conn in self.queues_where(is_refused) {
            self.close(conn);
        }
        if self.served.is_cut_off {
            self.return_stuck_commands();
        }
        for controller in self.controllers.values_mut() {
            controller.configure(&old, &self.served);
            if let Some(queue) = self.queues.get_mut(&controller.admin_queue) {
                complete_event_requests(controller, queue, &mut self.outputs);
            }
        }
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.served.is_cut_off
    }

    /// Ends the controllers whose commands wait for the cluster, so that their hosts retry those on other paths.
    fn return_stuck_commands(&mut self) {
        for conn in self.queues_where(|queue| queue.flow.outstanding() > 0) {
            if let Some(controller) = self.queues[&conn].io_controller() {
                self.end(conn, "the gateway has lost the cluster");
                self.hops.push((self.ids.core_of(controller), Hop::End { controller }));
            }
        }
    }

    /// Closes all queues, and then all images.
    pub(crate) fn stop(&mut self) {
        for conn in self.queues_where(|_| true) {
            self.close(conn);
        }
        self.configure(Served::default());
    }

    fn report(&mut self) -> Report {
        let is_set_up = |controller: &&Controller| self.queues[&controller.admin_queue].is_set_up();
        let controllers =
            self.controllers.values().filter(is_set_up).map(Controller::report).collect();
        let mut report =
            Report { epoch: self.served.config.epoch, controllers, ..Report::default() };
        for controller in self.queues.values().filter_map(Queue::io_controller) {
            *report.io_queues.entry(controller).or_default() += 1;
        }
        self.volumes.report(&mut report);
        report
    }

    fn queues_where(&self, matches: impl Fn(&Queue) -> bool) -> Vec<ConnId> {
        self.queues.iter().filter(|(_, queue)| matches(queue)).map(|(conn, _)| *conn).collect()
    }

    fn warn(&mut self, conn: ConnId, text: impl Display) {
        let Some(queue) = self.queues.get(&conn) else { return };
        let host = queue.association.as_ref().map(|of| format!(" ({})", of.identity.host));
        self.log(format!("{}{}: {text}", queue.path.peer, host.unwrap_or_default()));
    }

    fn log(&mut self, text: String) {
        self.lines_in_tick += 1;
        if self.lines_in_tick <= LINES_MAX {
            self.effects.push(Effect::Log { level: LogLevel::Warn, text });
        }
    }
}

fn complete_event_requests(controller: &mut Controller, queue: &mut Queue, outputs: &mut Outputs) {
    while let Some((request, reply)) = controller.next_completion() {
        match reply {
            Some(reply) => queue.flow.respond(request, reply, None, outputs),
            None => queue.flow.retire(),
        }
    }
}
