//! The three ways in which a command reaches a monitor: as a monitor command, at the manager's address, and directly
//! (`ceph tell mon.a`, `ceph ping`, the admin socket). The commands themselves are in [`crate::commands`].
//!
//! There is no manager daemon. librados sends some commands only to the manager that the MgrMap names, and would wait
//! for one indefinitely (`rados list-inconsistent-pg`), so the leader acts as that manager, at its own address with another nonce.

use super::context::Context;
use super::proposer::Held;
use super::{files, stale_store};
use crate::audit;
use crate::budget::Job;
use crate::commands::table::Spec;
use crate::commands::{self, Args, Cx, Failure, Outcome, Reply, errno, limits};
use crate::service_map::REPORT_PERIOD_SEC;
use crate::service_map::messages::{NO_COUNTERS, OPEN, Open, REPORT, Report, configure};
use crate::services::Conclusion;
use crate::session::Session;
use crate::viewer::Viewer;
use bytes::Bytes;
use maps::json::pretty;
use messenger::Message;
use messenger::messages::{self, TypedMessage, kind};
use serde_json::{Value, json};
use types::node::ConnId;
use types::{DecodeError, EntityKind};

/// The command of the monitor's table that a message carries, if it carries one.
pub fn args_of(cx: &Context, conn: ConnId, msg: &Message) -> Option<Args> {
    let cmd = match msg.kind {
        kind::MON_COMMAND => messages::MonCommand::from_message(msg).ok()?.cmd,
        kind::COMMAND if cx.sessions.get(&conn)?.manager => {
            messages::Command::from_message(msg).ok()?.cmd
        }
        _ => return None,
    };
    limits::parse(&cmd).ok()
}

pub fn on_mon_command(
    cx: &mut Context,
    conn: ConnId,
    msg: &Message,
) -> Result<Message, DecodeError> {
    let command = messages::MonCommand::from_message(msg)?;
    let outcome = parse_and_run(cx, conn, &command.cmd, command.input.to_bytes());
    Ok(mon_reply(outcome, command.cmd, cx.services.osd.epoch().0.into(), msg.tid))
}

/// Takes a message of a session with the manager.
pub fn on_manager_message(
    cx: &mut Context,
    conn: ConnId,
    msg: &Message,
) -> Result<Option<Held>, DecodeError> {
    match msg.kind {
        _ if files::on_counters(cx, conn, msg) => {}
        kind::COMMAND => {
            let command = messages::Command::from_message(msg)?;
            let outcome = parse_and_run(cx, conn, &command.cmd, command.input.to_bytes());
            return Ok(Some(Held::Message(reply(outcome, msg.tid))));
        }
        OPEN => {
            if let Some(open) = Open::decode(msg)? {
                cx.services.service_map.on_open(cx.now.wall, conn, &cx.sessions[&conn].peer, open);
                cx.send(conn, configure(REPORT_PERIOD_SEC, NO_COUNTERS));
            }
        }
        REPORT => cx.services.service_map.on_report(cx.now.wall, conn, Report::decode(msg)?),
        // A daemon that closes its session waits for the same message in return.
        kind::MGR_CLOSE => cx.send(conn, msg.clone()),
        _ => {}
    }
    Ok(None)
}

/// The reply to `ceph ping`.
pub fn pong(cx: &mut Context, tid: u64) -> Message {
    let checks = crate::health::checks(&cx.services);
    let status = run_local(cx, "mon_status").ok();
    let status = status.and_then(|reply| serde_json::from_slice::<Value>(&reply.data).ok());
    let health = crate::health::to_json(&checks, &cx.services.mutes, false);
    let text = format!("{}\n", pretty(&json!({"health": health, "mon_status": status})));
    messages::Ping { text }.into_message(tid)
}

/// The reply to `ceph tell mon.a`, which has the commands of the admin socket.
pub fn tell(cx: &mut Context, conn: ConnId, msg: &Message) -> Result<Message, DecodeError> {
    let command = messages::Command::from_message(msg)?;
    let outcome = match limits::parse(&command.cmd).map(|args| cx.sessions[&conn].may_tell(&args)) {
        Err(refusal) => Err(refusal),
        Ok(false) => Err(Failure::new(errno::EACCES, "insufficient caps")),
        Ok(true) => run_local(cx, &command.cmd.concat()),
    };
    Ok(reply(outcome, msg.tid))
}

/// Runs a command of the admin socket.
pub fn run_local(cx: &mut Context, text: &str) -> Outcome {
    let session = |s: &Session| (s.peer.auth_name.to_string(), s.peer.socket.to_string());
    let local = commands::local::Local {
        counters: *cx.messenger.counters(),
        sessions: cx.sessions.values().map(session).collect(),
        state: match cx.log.leader(cx.now.mono) {
            Some(_) if cx.leads() => "leader",
            Some(_) => "peon",
            None => "electing",
        },
    };
    let caller = &messenger::auth::AuthName::new(EntityKind::Mon, &cx.services.mon.name);
    let (now, services) = (cx.now, &mut cx.services);
    let mut cx = Cx { now, services, caller, viewer: Viewer::of_all(), input: Bytes::new() };
    commands::local::run(&mut cx, &local, text)
}

fn parse_and_run(cx: &mut Context, conn: ConnId, cmd: &[String], input: Bytes) -> Outcome {
    run(cx, conn, &limits::parse(cmd)?, input)
}

/// Runs a command of the monitor's table in this turn.
pub fn run(cx: &mut Context, conn: ConnId, args: &Args, input: Bytes) -> Outcome {
    match begin(cx, conn, args, input) {
        Progress::Done(outcome) => outcome,
        Progress::Unfinished(ending, job) => ending.conclude(cx, conn, args, job.finish()),
    }
}

pub enum Progress {
    Done(Outcome),
    Unfinished(Ending, Job<Conclusion>),
}

/// What a command keeps while its job runs.
pub struct Ending {
    spec: &'static Spec,
    status: String,
}

impl Ending {
    pub fn conclude(
        self,
        cx: &mut Context,
        conn: ConnId,
        args: &Args,
        last: Conclusion,
    ) -> Outcome {
        let outcome = last(&mut cx.services).map(|reply| match reply.status.is_empty() {
            true => reply.with_status(self.status),
            false => reply,
        });
        end(cx, conn, self.spec, args, outcome)
    }
}

/// Checks a command against the session's capabilities, and runs its handler.
pub fn begin(cx: &mut Context, conn: ConnId, args: &Args, input: Bytes) -> Progress {
    if args.prefix() == "get_command_descriptions" {
        return Progress::Done(Ok(Reply::data(commands::table::descriptions().to_string())));
    }
    let Some(spec) = commands::table::find(args.prefix(), |name| args.has(name)) else {
        return Progress::Done(Err(Failure::invalid("command not known")));
    };
    let (session, services) = (&cx.sessions[&conn], &mut cx.services);
    if let Err(denied) = session.check_command(spec, args) {
        cx.audit(vec![audit::denied(session, spec, args)]);
        return Progress::Done(Err(denied));
    }
    let outcome = match args.prefix() {
        commands::mon::STATE => match args.int("offset") {
            Ok(None) => Ok(Reply::data(cx.log.snapshot())),
            Ok(Some(0)) => state_part(cx, conn, 0),
            // The audit log has the request for the first part, without which there is no other.
            Ok(Some(offset)) => return Progress::Done(state_part(cx, conn, offset as u64)),
            Err(invalid) => Err(invalid),
        },
        "osd down" if services.catch_up.is_waiting() => stale_store::give_up(services, args),
        prefix => {
            if prefix == "osd down" {
                // The command itself reports an invalid ID.
                let _ = stale_store::give_up(services, args);
            }
            let caller = &session.peer.auth_name;
            let viewer = session.viewer(&services.auth);
            spec.execute(&mut Cx { now: cx.now, services, caller, viewer, input }, args)
        }
    };
    match (outcome, cx.services.listing.take()) {
        (Ok(Reply { status, .. }), Some(job)) => Progress::Unfinished(Ending { spec, status }, job),
        (outcome, _) => Progress::Done(end(cx, conn, spec, args, outcome)),
    }
}

fn state_part(cx: &mut Context, conn: ConnId, offset: u64) -> Outcome {
    let Some(part) = cx.log.snapshot_part(cx.now.mono, conn, offset) else {
        let text = format!("no copy of the state continues at byte {offset}; begin again at 0");
        return Err(Failure::new(errno::EAGAIN, text));
    };
    Ok(Reply::data(part.into_message(0).front).with_status(commands::mon::STATE_PART))
}

/// Writes the audit log, and gives the output its format.
fn end(cx: &mut Context, conn: ConnId, spec: &Spec, args: &Args, outcome: Outcome) -> Outcome {
    cx.audit(audit::ran(&cx.sessions[&conn], spec, args, &outcome));
    outcome.map(|reply| spec.convert(args, reply))
}

/// The reply to a command that another program has run, in the form that fits its request.
pub fn reply_to(request: &Message, outcome: Outcome) -> Message {
    match messages::MonCommand::from_message(request) {
        Ok(command) => mon_reply(outcome, command.cmd, 0, request.tid),
        Err(_) => reply(outcome, request.tid),
    }
}

fn mon_reply(outcome: Outcome, cmd: Vec<String>, version: u64, tid: u64) -> Message {
    let messages::CommandReply { result, status, output } = fields(outcome);
    messages::MonCommandAck { version, result, status, cmd, output }.into_message(tid)
}

fn reply(outcome: Outcome, tid: u64) -> Message {
    fields(outcome).into_message(tid)
}

fn fields(outcome: Outcome) -> messages::CommandReply {
    let Reply { code, status, data } =
        outcome.unwrap_or_else(|Failure { code, status }| Reply { code, status, data: Vec::new() });
    messages::CommandReply { result: code, status, output: Bytes::from(data).into() }
}
