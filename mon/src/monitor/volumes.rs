//! The relay of `fs subvolume` commands. They need a CephFS client, so a program beside the monitors carries them out
//! (`kermes-volumes`, in deploy/volumes).
//!
//! A server asks the leader for work with the command `volumes next`, which also brings the result of the previous one.
//! The leader gives work to one server, one command at a time. All of this is soft state: a command stays open at its
//! client's monitor until it is answered, and so reaches the next leader like any other request.

use super::{Fx, Held, Monitor, Waiting};
use crate::commands::fs::volumes::is_relayed;
use crate::commands::{self, Args, Failure, Outcome, Reply, errno};
use messenger::Message;
use messenger::messages::{self, TypedMessage, kind};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::Duration;
use types::Instant;
use types::node::ConnId;
use types::time::Now;

const NEXT: &str = "volumes next";
/// A request for work is answered after this even if there is none, so that a server that hangs is noticed.
const POLL_MAX: Duration = Duration::from_secs(5);
/// The active server is replaced if it has not asked for work for this long.
const SILENCE_MAX: Duration = Duration::from_secs(90);
/// A command waits this long for a server, which may be restarting or looking for the new leader.
const SERVER_WAIT: Duration = Duration::from_secs(10);
const JOBS_MAX: usize = 1024;

struct Job {
    id: u64,
    request: Waiting,
    command: Value,
}

#[derive(Default)]
pub(super) struct Relay {
    /// The first is the one that the active server is working on, or gets next.
    jobs: VecDeque<Job>,
    last_id: u16,
    /// The active server's session, and when it last asked for work.
    active: Option<(ConnId, Instant)>,
    /// Requests for work that have not been answered, each with the time at which it is due.
    polls: Vec<(Waiting, Instant)>,
    /// Since when commands have waited without a server.
    unserved_since: Option<Instant>,
}

/// Whether the relay takes this command, which therefore has to pass the leader's queue.
pub(super) fn is_for_relay(args: &Args) -> bool {
    args.prefix() == NEXT || is_relayed(args.prefix())
}

/// The reply to a command, in the form that fits the message that brought it.
fn reply_to(request: &Message, outcome: Outcome) -> Message {
    let Ok(command) = messages::MonCommand::from_message(request) else {
        return super::command::command_reply(outcome, request.tid);
    };
    let Reply { code, status, data } =
        outcome.unwrap_or_else(|Failure { code, status }| Reply { code, status, data: Vec::new() });
    let output = bytes::Bytes::from(data).into();
    messages::MonCommandAck { version: 0, result: code, status, cmd: command.cmd, output }
        .into_message(request.tid)
}

impl Monitor {
    /// Takes a request if it is the relay's, and otherwise returns it. That includes a command that its caller may
    /// not give, which is then denied like any other.
    pub(super) fn offer_to_relay(
        &mut self,
        now: Now,
        request: Waiting,
        fx: &mut Fx,
    ) -> Option<Waiting> {
        let is_command = matches!(request.msg.kind, kind::COMMAND | kind::MON_COMMAND);
        let args = is_command.then(|| self.command_in(request.conn, &request.msg)).flatten();
        let (Some(args), Some(session)) =
            (args.filter(is_for_relay), self.sessions.get(&request.conn))
        else {
            return Some(request);
        };
        if args.prefix() == NEXT {
            match session.may_serve_volumes() {
                true => self.on_poll(now, request, &args, fx),
                false => {
                    self.finish(now, request, Err(Failure::new(errno::EACCES, "access denied")), fx)
                }
            }
            return None;
        }
        let spec = commands::table::find(args.prefix(), |name| args.has(name));
        let Some(spec) = spec.filter(|spec| session.check_command(spec, &args).is_ok()) else {
            return Some(request);
        };
        let busy = Err(Failure::new(errno::EAGAIN, "too many commands wait for kermes-volumes"));
        for line in crate::audit::ran(session, spec, &args, &busy) {
            let mon = &self.services.mon;
            self.services.log.audit(now.wall, (&mon.name, mon.rank()), line);
        }
        if self.relay.jobs.len() >= JOBS_MAX {
            self.finish(now, request, busy, fx);
            return None;
        }
        // A result for an earlier leader must not be taken for one of this leader's commands.
        self.relay.last_id = self.relay.last_id.wrapping_add(1);
        let id = u64::from(now.wall.sec) << 16 | u64::from(self.relay.last_id);
        let command = serde_json::from_str(&args.to_line()).unwrap_or_default();
        self.relay.jobs.push_back(Job { id, request, command });
        None
    }

    fn on_poll(&mut self, now: Now, poll: Waiting, args: &Args, fx: &mut Fx) {
        let id = args.int("id").ok().flatten();
        if let Some(job) = self.relay.jobs.pop_front_if(|job| id == Some(job.id as i64)) {
            let code = args.int("code").ok().flatten().and_then(|code| i32::try_from(code).ok());
            let [status, output] =
                ["status", "output"].map(|name| args.text(name).unwrap_or_default());
            let reply =
                Reply { code: code.unwrap_or(errno::EIO), status, data: output.into_bytes() };
            self.finish(now, job.request, Ok(reply), fx);
        }
        self.drop_lost_server(now);
        // A server that becomes active is told at once, so that it resumes the work of its predecessor.
        let due = if self.relay.active.is_none() { now.mono } else { now.mono + POLL_MAX };
        if self.relay.active.is_none_or(|(conn, _)| conn == poll.conn) {
            self.relay.active = Some((poll.conn, now.mono));
        }
        self.relay.polls.push((poll, due));
    }

    fn drop_lost_server(&mut self, now: Now) {
        let is_alive = |(conn, asked): &(ConnId, Instant)| {
            self.sessions.contains_key(conn) && now.mono.since(*asked) < SILENCE_MAX
        };
        self.relay.active = self.relay.active.filter(is_alive);
    }

    /// At the leader: answers the servers that have work or have waited long enough, and gives up on commands for
    /// which there is no server.
    pub(super) fn run_relay(&mut self, now: Now, fx: &mut Fx) {
        self.drop_lost_server(now);
        let active = self.relay.active.map(|(conn, _)| conn);
        for (poll, due) in std::mem::take(&mut self.relay.polls) {
            let is_active = active == Some(poll.conn);
            let job = self.relay.jobs.front().filter(|_| is_active);
            if job.is_none() && active.is_some() && now.mono < due {
                self.relay.polls.push((poll, due));
                continue;
            }
            let file_systems = self.services.fs.map().file_systems.iter();
            let file_systems: Value =
                file_systems.map(|(id, fs)| (fs.name.as_str(), *id)).collect();
            let mut work = json!({"active": is_active, "file_systems": file_systems});
            if let Some(job) = job {
                (work["id"], work["command"]) = (job.id.into(), job.command.clone());
            }
            self.finish(now, poll, Ok(Reply::data(work.to_string())), fx);
        }
        if active.is_some() || self.relay.jobs.is_empty() {
            self.relay.unserved_since = None;
        } else if now.mono.since(*self.relay.unserved_since.get_or_insert(now.mono)) >= SERVER_WAIT
        {
            for job in std::mem::take(&mut self.relay.jobs) {
                self.finish(now, job.request, Err(commands::fs::volumes::no_server()), fx);
            }
        }
    }

    fn finish(&mut self, now: Now, request: Waiting, outcome: Outcome, fx: &mut Fx) {
        self.answer(now, request.conn, reply_to(&request.msg, outcome), fx);
        self.hold(now, request.conn, Held::Done(request.number), fx);
    }
}
