//! The relay of `fs subvolume` commands. They need a CephFS client, so a program beside the monitors carries them out
//! (`kermes-volumes`, in volumes/).
//!
//! A server asks the leader for work with the command `volumes next`, which also brings the result of the previous one.
//! The leader gives work to one server, one command at a time. All of this is soft state: a command stays open at its
//! client's monitor until it is answered, and so reaches the next leader like any other request.

use super::callers::Request;
use super::command::args_of;
use super::context::Context;
use crate::commands::fs::volumes::is_relayed;
use crate::commands::{self, Args, Failure, Outcome, Reply, errno};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::Duration;
use types::Instant;
use types::node::ConnId;

const NEXT: &str = "volumes next";
/// A request for work is answered after this even if there is none, so that a server that hangs is noticed.
const POLL_MAX: Duration = Duration::from_secs(5);
/// The active server is replaced if it has not asked for work for this long.
const SILENCE_MAX: Duration = Duration::from_secs(90);
/// A command waits this long for a server, which may be restarting or looking for the new leader.
const SERVER_WAIT: Duration = Duration::from_secs(10);
const JOBS_MAX: usize = 1024;

/// Requests that are complete, and their outcomes.
pub type Finished = Vec<(Request, Outcome)>;

struct Job {
    id: u64,
    request: Request,
    command: Value,
}

#[derive(Default)]
pub struct Relay {
    /// The first is the one that the active server is working on, or gets next.
    jobs: VecDeque<Job>,
    last_id: u64,
    /// The active server's session, and when it last asked for work.
    active: Option<(ConnId, Instant)>,
    /// Requests for work that have not been answered, each with the time at which it is due.
    polls: Vec<(Request, Instant)>,
    /// Since when commands have waited without a server.
    unserved_since: Option<Instant>,
}

/// Whether the relay takes this command, which therefore has to pass the leader's queue.
pub fn is_for_relay(args: &Args) -> bool {
    args.prefix() == NEXT || is_relayed(args.prefix())
}

impl Relay {
    /// Takes a request if it is the relay's, and otherwise returns `None`. That includes a command that its caller may
    /// not give, which is then denied like any other.
    pub fn offer(&mut self, cx: &mut Context, request: &Request) -> Option<Finished> {
        let args = args_of(cx, request.conn, &request.msg).filter(is_for_relay)?;
        let (session, request) = (cx.sessions.get(&request.conn)?, request.clone());
        if args.prefix() == NEXT {
            return Some(match session.may_serve_volumes() {
                true => self.on_poll(cx, request, &args),
                false => vec![(request, Err(Failure::new(errno::EACCES, "access denied")))],
            });
        }
        let spec = commands::table::find(args.prefix(), |name| args.has(name))?;
        session.check_command(spec, &args).ok()?;
        let busy = Err(Failure::new(errno::EAGAIN, "too many commands wait for kermes-volumes"));
        cx.audit(crate::audit::ran(session, spec, &args, &busy));
        if self.jobs.len() >= JOBS_MAX {
            return Some(vec![(request, busy)]);
        }
        // A result for an earlier leader must not be taken for one of this leader's commands.
        let id = (cx.now.wall.to_duration().as_nanos() as u64).max(self.last_id + 1);
        self.last_id = id;
        let command = serde_json::from_str(&args.to_line()).unwrap_or_default();
        self.jobs.push_back(Job { id, request, command });
        Some(Vec::new())
    }

    fn on_poll(&mut self, cx: &Context, poll: Request, args: &Args) -> Finished {
        let (now, mut finished) = (cx.now, Vec::new());
        let id = args.int("id").ok().flatten();
        if let Some(job) = self.jobs.pop_front_if(|job| id == Some(job.id as i64)) {
            let code = args.int("code").ok().flatten().and_then(|code| i32::try_from(code).ok());
            let [status, output] =
                ["status", "output"].map(|name| args.text(name).unwrap_or_default());
            let reply =
                Reply { code: code.unwrap_or(errno::EIO), status, data: output.into_bytes() };
            finished.push((job.request, Ok(reply)));
        }
        self.drop_lost_server(cx);
        // A server that becomes active is told at once, so that it resumes the work of its predecessor.
        let due = if self.active.is_none() { now.mono } else { now.mono + POLL_MAX };
        if self.active.is_none_or(|(conn, _)| conn == poll.conn) {
            self.active = Some((poll.conn, now.mono));
        }
        self.polls.push((poll, due));
        finished
    }

    fn drop_lost_server(&mut self, cx: &Context) {
        let is_alive = |(conn, asked): &(ConnId, Instant)| {
            cx.sessions.contains_key(conn) && cx.now.mono.since(*asked) < SILENCE_MAX
        };
        self.active = self.active.filter(is_alive);
    }

    /// At the leader: answers the servers that have work or have waited long enough, and gives up on commands for
    /// which there is no server.
    pub fn run(&mut self, cx: &Context) -> Finished {
        let (now, mut finished) = (cx.now, Vec::new());
        self.drop_lost_server(cx);
        let active = self.active.map(|(conn, _)| conn);
        for (poll, due) in std::mem::take(&mut self.polls) {
            let is_active = active == Some(poll.conn);
            let job = self.jobs.front().filter(|_| is_active);
            if job.is_none() && active.is_some() && now.mono < due {
                self.polls.push((poll, due));
                continue;
            }
            let file_systems = cx.services.fs.map().file_systems.iter();
            let file_systems: Value =
                file_systems.map(|(id, fs)| (fs.name.as_str(), *id)).collect();
            let mut work = json!({"active": is_active, "file_systems": file_systems});
            if let Some(job) = job {
                (work["id"], work["command"]) = (job.id.into(), job.command.clone());
            }
            finished.push((poll, Ok(Reply::data(work.to_string()))));
        }
        if active.is_some() || self.jobs.is_empty() {
            self.unserved_since = None;
        } else if now.mono.since(*self.unserved_since.get_or_insert(now.mono)) >= SERVER_WAIT {
            for job in std::mem::take(&mut self.jobs) {
                finished.push((job.request, Err(commands::fs::volumes::no_server())));
            }
        }
        finished
    }
}
