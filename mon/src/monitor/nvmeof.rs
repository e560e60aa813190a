//! The leader's conversation with the NVMe-oF gateways, and the commands that wait for them.
//!
//! The leader holds each gateway's beacon until it has orders for it. A command that changes something is answered when
//! its tasks have ended and a *round* is complete: every live gateway has been sent orders after the change, and has
//! reported that it carried them out. All of this is soft state. A held request stays open at its client's monitor, and
//! so reaches the next leader, where the command finds its work done or in progress.

use super::callers::Request;
use super::command::{self, args_of};
use super::context::Context;
use super::volumes::Finished;
use crate::commands::nvmeof::waits_for_gateways;
use crate::commands::{self, Args, Failure, Outcome, Reply, errno};
use crate::nvmeof_service::{Ended, NvmeofService};
use bytes::Bytes;
use messenger::messages::{MonCommand, TypedMessage};
use nvmeof_config::beacon::{self, Beacon, NamespaceId, Orders, Step};
use std::collections::{BTreeMap, BTreeSet};
use types::Instant;
use types::node::ConnId;

const WAITERS_MAX: usize = 1024;

#[derive(Default)]
pub struct Dispatcher {
    /// By the gateway's name.
    links: BTreeMap<String, Link>,
    waiters: Vec<Waiter>,
    /// The latest round that was begun.
    round: u64,
}

/// The conversation with one process.
struct Link {
    instance: u64,
    conn: ConnId,
    /// The beacon that has not been answered, and when its reply is due.
    held: Option<(Request, Instant)>,
    /// The sequence number of the beacon that was answered last, and the round of that reply.
    answered: (u64, u64),
    /// The latest round whose orders the gateway has carried out.
    round: u64,
    /// What the last reply said in [`Orders::has_other_path`].
    has_other_path: bool,
}

struct Waiter {
    request: Request,
    args: Args,
    /// The outcome of a command that changes something. One that reads runs after its round.
    outcome: Option<Outcome>,
    tasks: BTreeSet<NamespaceId>,
    /// It begins when the tasks have ended.
    round: Option<u64>,
}

/// Whether the dispatcher takes this command, which therefore has to pass the leader's queue.
pub fn is_for_dispatcher(args: &Args) -> bool {
    args.prefix() == beacon::COMMAND || waits_for_gateways(args.prefix())
}

impl Dispatcher {
    /// Takes a request if it is the dispatcher's, and otherwise returns `None`. That includes a command that its caller
    /// may not give, which is then denied like any other.
    pub fn offer(&mut self, cx: &mut Context, request: &Request) -> Option<Finished> {
        let args = args_of(cx, request.conn, &request.msg).filter(is_for_dispatcher)?;
        let (session, request) = (cx.sessions.get(&request.conn)?, request.clone());
        cx.services.nvmeof.review(cx.now.mono);
        if args.prefix() == beacon::COMMAND {
            let taken = match session.may_be_gateway() {
                true => self.on_beacon(cx, &request),
                false => Err(Failure::new(errno::EACCES, "access denied")),
            };
            return Some(taken.unwrap_or_else(|failure| vec![(request, Err(failure))]));
        }
        let spec = commands::table::find(args.prefix(), |name| args.has(name))?;
        session.check_command(spec, &args).ok()?;
        if self.waiters.len() >= WAITERS_MAX {
            let busy = Failure::new(errno::EAGAIN, "too many commands wait for the gateways");
            return Some(vec![(request, Err(busy))]);
        }
        let outcome = spec.writes().then(|| command::run(cx, request.conn, &args, Bytes::new()));
        let tasks = std::mem::take(&mut cx.services.nvmeof.awaited).into_iter().collect();
        if let Some(Err(failure)) = outcome {
            return Some(vec![(request, Err(failure))]);
        }
        self.waiters.push(Waiter { request, args, outcome, tasks, round: None });
        Some(Vec::new())
    }

    fn on_beacon(&mut self, cx: &mut Context, request: &Request) -> Result<Finished, Failure> {
        let input = MonCommand::from_message(&request.msg).map(|command| command.input.to_bytes());
        let beacon: Beacon = serde_json::from_slice(&input.unwrap_or_default())
            .map_err(|error| Failure::invalid(format!("the beacon is malformed: {error}")))?;
        let (name, conn) = (beacon.gateway.clone(), request.conn);
        let is_rival = |link: &Link| {
            let is_alive = cx.sessions.contains_key(&link.conn);
            link.instance != beacon.instance && is_alive
        };
        if let Some(rival) = cx.services.nvmeof.gateways.beacon(&name)
            && self.links.get(&name).is_some_and(is_rival)
        {
            let text = format!("another gateway is named {name}, on host {}", rival.hostname);
            return Err(Failure::new(errno::EEXIST, text));
        }
        cx.services.nvmeof.register(&name)?;

        let mut old = self.links.remove(&name);
        // A gateway with news does not wait for the reply to its last beacon.
        let superseded = old.as_mut().and_then(|link| link.held.take());
        let mut finished = Vec::from_iter(superseded.map(|(old, _)| (old, Ok(Reply::default()))));
        let mut link = old.filter(|link| link.instance == beacon.instance).unwrap_or(Link {
            instance: beacon.instance,
            conn,
            held: None,
            answered: (0, 0),
            round: 0,
            has_other_path: false,
        });
        if link.answered.0 == beacon.answered {
            link.round = link.answered.1;
        }
        if beacon.is_stopping {
            finished.push((request.clone(), Ok(Reply::default())));
        } else {
            (link.conn, link.held) =
                (conn, Some((request.clone(), cx.now.mono + beacon::INTERVAL)));
            self.links.insert(name, link);
        }
        for ended in cx.services.nvmeof.on_beacon(cx.now.mono, beacon) {
            if let (id, Err(failure)) = &ended {
                // The reason may name an image, and of this channel tenants see only commands.
                cx.audit(vec![format!("NVMe-oF {id}: {}", failure.status)]);
            }
            self.waiters.iter_mut().for_each(|waiter| waiter.on_ended(&ended));
        }
        Ok(finished)
    }

    /// At the leader: answers the commands that are in force, and the beacons for which there are orders.
    pub fn run(&mut self, cx: &mut Context) -> Finished {
        cx.services.nvmeof.review(cx.now.mono);
        let mut finished = Vec::new();
        for mut waiter in std::mem::take(&mut self.waiters) {
            let service = &cx.services.nvmeof;
            if !service.gateways.may_work() {
                waiter.give_up_tasks(service);
            }
            if waiter.tasks.is_empty() && waiter.round.is_none() {
                self.round += 1;
                waiter.round = Some(self.round);
            }
            let has_done = |name: &str| self.links.get(name).map(|link| link.round) >= waiter.round;
            if !cx.sessions.contains_key(&waiter.request.conn) {
                continue;
            }
            if waiter.round.is_some() && service.gateways.live().all(|(name, _)| has_done(name)) {
                finished.push(waiter.finish(cx));
            } else {
                self.waiters.push(waiter);
            }
        }
        self.answer_beacons(cx, &mut finished);
        finished
    }

    fn answer_beacons(&mut self, cx: &Context, finished: &mut Finished) {
        let (service, state) = (&cx.services.nvmeof, cx.services.nvmeof.view());
        let wants_details = self.waiters.iter().any(|waiter| waiter.outcome.is_none());
        for (name, link) in self.links.iter_mut() {
            let Some((_, due)) = &link.held else { continue };
            let (Some(beacon), Some(slot)) = (service.gateways.beacon(name), state.slots.get(name))
            else {
                finished.extend(link.held.take().map(|(held, _)| (held, Ok(Reply::default()))));
                continue;
            };
            let (tasks, is_current) = (service.tasks_of(name), beacon.epoch == Some(state.epoch));
            let has_other_path = service.gateways.working().any(|other| other != name);
            let has_news = !is_current
                || link.round < self.round
                || link.has_other_path != has_other_path
                || tasks.iter().any(|task| !beacon.tasks.contains_key(&task.id));
            if !has_news && cx.now.mono < *due {
                continue;
            }
            let mut orders =
                Orders { slot: *slot, has_other_path, wants_details, tasks, ..Orders::default() };
            if !is_current {
                orders.config = Some(state.config());
                for (id, volume) in state.all_served() {
                    let names = orders.image_names.entry(id.subsystem.clone()).or_default();
                    names.insert(id.number, volume.image_name.clone());
                }
            }
            (link.answered, link.has_other_path) = ((beacon.sequence, self.round), has_other_path);
            let reply = Reply::data(serde_json::to_vec(&orders).expect("orders are JSON"));
            finished.extend(link.held.take().map(|(held, _)| (held, Ok(reply))));
        }
        self.links.retain(|name, _| state.slots.contains_key(name));
    }
}

impl Waiter {
    fn on_ended(&mut self, (id, result): &Ended) {
        match result {
            _ if !self.tasks.remove(id) => {}
            Ok(remark) => self.remark(remark),
            Err(failure) => self.outcome = Some(Err(failure.clone())),
        }
    }

    /// Stops waiting for tasks, which stay in the state until a gateway can run them.
    fn give_up_tasks(&mut self, service: &NvmeofService) {
        const WHY: &str = "no gateway is up and reaches the OSDs";
        for id in std::mem::take(&mut self.tasks) {
            if matches!(service.view().step(&id), Some(Step::Release { .. })) {
                self.remark(&format!("{WHY}, so the image of {id} is released later"));
            } else {
                let text = format!("{WHY}; the work on {id} continues when one does");
                self.outcome = Some(Err(Failure::new(errno::EAGAIN, text)));
            }
        }
    }

    fn remark(&mut self, text: &str) {
        if let Some(Ok(Reply { status, .. })) = &mut self.outcome {
            *status = format!("{status}\n{text}").trim().to_owned();
        }
    }

    fn finish(mut self, cx: &mut Context) -> (Request, Outcome) {
        let gateways = &cx.services.nvmeof.gateways;
        for name in gateways.down() {
            self.remark(&format!("gateway {name} is down, and gets this change when it returns"));
        }
        let errors = gateways.beacons().flat_map(|beacon| &beacon.listener_errors);
        let is_about_listeners = self.args.prefix() == "nvmeof listener add";
        for (listener, error) in errors.filter(|_| is_about_listeners) {
            let (name, address) = (&listener.gateway, listener.address);
            self.remark(&format!("gateway {name} keeps trying to listen on {address}: {error}"));
        }
        let read = || command::run(cx, self.request.conn, &self.args, Bytes::new());
        let outcome = self.outcome.unwrap_or_else(read);
        (self.request, outcome)
    }
}
