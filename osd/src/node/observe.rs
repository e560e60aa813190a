//! What this core tells of itself, and commands that clients send straight to this OSD (`ceph tell`):
//! the core of the connection asks the others and answers.

use super::clients::Came;
use super::{Fx, OsdHop, OsdNode, Parked};
use crate::client_op::{ClientOp, Origin};
use crate::config;
use crate::observe::{Change, Gather, Kept, Level, OPS_TOLD_MAX, Part, Question, Reply, Request};
use messenger::message::{Data, Message};
use messenger::messages::internal::SlowOps;
use messenger::messages::{Command, CommandReply, OsdOp, TypedMessage};
use std::collections::BTreeMap;
use types::Instant;
use types::errno::{EBUSY, EINVAL, EPERM};
use types::node::{ConnId, CoreId, Effect};
use types::options::Override;
use types::time::Now;

/// Commands of clients that wait for other cores.
const COMMANDS_MAX: usize = 64;

/// Commands of clients that wait for other cores, by number.
#[derive(Debug, Default)]
pub(super) struct Commands {
    next: u64,
    waiting: BTreeMap<u64, (ConnId, u64, Gather)>,
}

impl OsdNode {
    /// Parts follow the settings as they are now.
    pub(super) fn follow_settings(&mut self) {
        let (limits, tracking) = (config::limits(&self.settings), config::tracking(&self.settings));
        let (target, superblock) =
            (self.settings.number("osd_memory_target"), &self.config.superblock);
        let cache_bytes = crate::memory::shard_cache_bytes(target, superblock, self.config.cores);
        for shard in &mut self.shards {
            shard.store_mut().set_cache_bytes(cache_bytes.min(self.config.store_cache_bytes));
            shard.shared.settings.limits = limits;
            shard.shared.settings.backfills =
                self.settings.number("osd_max_backfills").clamp(1, 64) as usize;
            shard.shared.recorder.follow(tracking.clone());
            shard.shared.settings.scrub = config::scrubs(&self.settings);
        }
        self.scheduler.profile = config::pace(&self.settings);
    }

    pub(super) fn on_ask(&mut self, now: Now, from: CoreId, id: u64, ask: Question, fx: &mut Fx) {
        if let Level::Bench(load) = ask.level {
            return self.start_bench(now, from, id, load, fx);
        }
        let change = ask.change.clone();
        let part = self.tell(now, ask);
        if let Some(Change::Verdict(pg, verdict)) = change {
            self.each_shard(now, fx, |shard, now, view, out| {
                shard.on_verdict(now, view, pg, verdict, out)
            });
        }
        self.tell_to(now, from, id, part, fx);
    }

    pub(super) fn tell_to(&mut self, now: Now, to: CoreId, id: u64, part: Part, fx: &mut Fx) {
        if self.is_core(to) {
            self.on_told(now, id, part, fx);
        } else {
            fx.push(Effect::Hop { to, msg: OsdHop::Told { id, part: Box::new(part) } });
        }
    }

    pub(super) fn on_told(&mut self, now: Now, id: u64, part: Part, fx: &mut Fx) {
        // The connection that asked may be gone.
        let Some((conn, tid, gather)) = self.commands.waiting.get_mut(&id) else { return };
        let (conn, tid) = (*conn, *tid);
        if let Some(reply) = gather.add(part) {
            self.commands.waiting.remove(&id);
            self.answer_command(now, conn, tid, reply, fx);
        }
    }

    /// COMMAND of a client; only who may do everything may command.
    pub(super) fn on_command(&mut self, now: Now, conn: ConnId, message: &Message, fx: &mut Fx) {
        let Some(session) = self.sessions.get(&conn) else { return };
        let allowed = session.allow_all;
        let refused = |result, text: &str| Err(Reply::refused(result, text));
        let request = match Command::from_message(message) {
            _ if !allowed => refused(EPERM, "the capabilities for this OSD must be allow *"),
            Err(_) => refused(EINVAL, "the command cannot be read"),
            _ if self.commands.waiting.len() >= COMMANDS_MAX => refused(EBUSY, "too many commands"),
            Ok(command) => Request::parse(&command.cmd.concat()),
        };
        let request = match request {
            Ok(request) => request,
            Err(reply) => return self.answer_command(now, conn, message.tid, reply, fx),
        };
        let question = request.question();
        let gather = Gather::new(request, self.config.cores);
        let id = self.commands.next;
        self.commands.next += 1;
        self.commands.waiting.insert(id, (conn, message.tid, gather));
        self.to_others(fx, || OsdHop::Ask { id, question: question.clone() });
        self.on_ask(now, self.config.core, id, question, fx);
    }

    fn answer_command(&mut self, now: Now, conn: ConnId, tid: u64, reply: Reply, fx: &mut Fx) {
        let Reply { result, status, output } = reply;
        let output = Data::from(bytes::Bytes::from(output));
        let message = CommandReply { result, status, output }.into_message(tid);
        self.messenger.send(now, conn, message, fx);
    }

    /// Makes the change that `question` asks for and says how things are.
    pub(super) fn tell(&mut self, now: Now, question: Question) -> Part {
        if let Some(change) = &question.change {
            self.change(change);
        }
        let pg = match (question.level, &self.view) {
            (Level::Pg(pg), Some(view)) => {
                self.shards.iter().find_map(|shard| shard.query(now, view, pg)).map(Box::new)
            }
            _ => None,
        };
        let parked = self.parked_ops();
        let shards = self.shards.iter_mut().enumerate();
        let shards = shards.map(|(slot, shard)| {
            let mut part = shard.tell(now, question.level);
            if question.level == Level::Operations && slot == 0 {
                part.under_way += parked.len() as u64;
                part.ops.extend(parked.iter().cloned());
            }
            part
        });
        let shards = shards.collect();
        Part {
            osd: self.me,
            cluster: self.config.superblock.cluster,
            osd_uuid: self.config.superblock.osd_uuid,
            version: self.config.version.clone(),
            core: self.config.core.0,
            now,
            booted: self.booted(),
            epoch: self.history.epoch(),
            sessions: self.sessions.len() as u64,
            transports: self.sessions_by_transport(),
            heartbeat_peers: self.leader.as_ref().map_or(0, |l| l.heartbeats.count()) as u64,
            stats_sequence: self.leader.as_ref().map_or(0, |l| l.stats_sequence),
            parked: self.parked.len() as u64,
            messenger: *self.messenger.counters(),
            hops: self.hops,
            settings: self.settings.clone(),
            tracking: config::tracking(&self.settings),
            shards,
            pg,
            bench: None,
        }
    }

    /// Requests that wait for a newer map for longer than they should. What waits until its client reads
    /// more is not late by our fault.
    pub(crate) fn slow_parked(&self, now: Instant) -> SlowOps {
        let since = self.parked.iter().filter_map(|parked| match parked {
            Parked::Op(op) => Some(op.track.stamps.received()),
            Parked::Client { came, .. } => Some(came.since),
            Parked::Peer { .. } => None,
        });
        SlowOps::among(since.map(|at| now.since(at)), config::tracking(&self.settings).complaint)
    }

    /// What waits on this core: for a newer map, or for its client to read.
    fn parked_ops(&self) -> Vec<Kept> {
        let waits = "waiting for a newer map";
        let parked = self.parked.iter().filter_map(|parked| match parked {
            Parked::Op(op) => Some(op.kept(Some(waits))),
            Parked::Client { conn, message, came } => self.waiting_op(*conn, message, *came, waits),
            Parked::Peer { .. } => None,
        });
        let stalled = self.stalled.iter().filter_map(|conn| Some((conn, self.sessions.get(conn)?)));
        let stalled = stalled.flat_map(|(conn, session)| {
            session.stalled.iter().filter_map(|(message, came)| {
                self.waiting_op(*conn, message, *came, "waiting for the client to read")
            })
        });
        parked.chain(stalled).take(OPS_TOLD_MAX).collect()
    }

    /// A request that has not become an operation yet, if it can be read.
    fn waiting_op(
        &self,
        conn: ConnId,
        message: &Message,
        came: Came,
        waits: &'static str,
    ) -> Option<Kept> {
        let session = self.sessions.get(&conn)?;
        let arrival = session.arrival(came, came.since);
        let core = self.config.core;
        let origin = Origin { core, conn, charge: 0, promise: 0, tid: message.tid };
        let op = OsdOp::from_message(message).ok()?;
        Some(ClientOp::new(origin, session.name, arrival, op).kept(Some(waits)))
    }

    fn change(&mut self, change: &Change) {
        match change {
            Change::Reset => {
                self.hops = Default::default();
                self.shards.iter_mut().for_each(|shard| shard.shared.recorder.reset());
            }
            Change::Set(pairs) => {
                for Override { name, value, .. } in pairs {
                    // It was checked when the command was read.
                    let _ = self.settings.set(name, value);
                }
                self.follow_settings();
            }
            Change::FlushStats => (self.stats_soon, self.stats_full_at) = (true, Instant::ZERO),
            // It has effects, and follows the answer.
            Change::Verdict(..) => {}
            Change::Unset(name) => {
                self.settings.unset(name);
                self.follow_settings();
            }
        }
    }
}
