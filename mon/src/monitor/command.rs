//! What is asked of this monitor itself, on a connection made for that: a sign of life (`ceph ping`),
//! commands (`ceph tell mon.a`); and what clients want of a manager.
//!
//! There is no manager: its commands are the monitor's. But librados sends some only to the manager that
//! the MgrMap names, and waits for one for ever (`rados list-inconsistent-pg`). So the leader is that
//! too, at its own address with another nonce.

use super::{Fx, Monitor};
use crate::commands::{self, Args, Cx, Failure, Outcome, Reply, errno};
use crate::service_map::REPORT_PERIOD_SEC;
use crate::service_map::messages::{NO_COUNTERS, OPEN, Open, REPORT, Report, configure};
use crate::session::{Session, parse_caps};
use maps::json::pretty;
use messenger::Message;
use messenger::auth::{AuthMethod, PeerCaps};
use messenger::caps::MonCaps;
use messenger::messages::{self, TypedMessage, kind};
use messenger::table::PeerInfo;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::node::ConnId;
use types::time::Now;
use types::{DecodeError, EntityKind};

impl Monitor {
    /// A peer has been let in.
    pub(super) fn session_of(&mut self, conn: ConnId, peer: PeerInfo) -> Session {
        let manager = self.messenger.called(conn).is_some();
        let caps = if manager { self.caps_at_manager(&peer) } else { parse_caps(&peer.caps) };
        if !manager {
            let kind = EntityKind::from_u32(peer.name.kind as u32).unwrap_or(EntityKind::Client);
            self.services.mon.on_session(kind, peer.features);
        }
        Session {
            peer,
            caps,
            subscriptions: BTreeMap::new(),
            barrier: Default::default(),
            maps_until: types::Instant::ZERO,
            config_sent: None,
            hostname: String::new(),
            manager,
        }
    }

    /// A peer may do there what it may do at the monitor: the commands are the same.
    pub(super) fn caps_at_manager(&self, peer: &PeerInfo) -> MonCaps {
        if peer.method == AuthMethod::None {
            return MonCaps::allow_all();
        }
        let entity = self.services.auth.get(&peer.auth_name);
        let text = entity.and_then(|entity| entity.caps.get("mon")).cloned().unwrap_or_default();
        parse_caps(&PeerCaps { allow_all: false, text })
    }

    pub(super) fn on_ping(&mut self, now: Now, conn: ConnId, tid: u64, fx: &mut Fx) {
        let checks = crate::health::checks(&self.services);
        let status = self.local(now, "mon_status").ok();
        let status = status.and_then(|reply| serde_json::from_slice::<Value>(&reply.data).ok());
        let pong = json!({"health": crate::health::to_json(&checks, &self.services.mutes, false), "mon_status": status});
        let text = format!("{}\n", pretty(&pong));
        self.send(now, conn, messages::Ping { text }.into_message(tid), fx);
    }

    /// `ceph tell mon.a`: the commands of the admin socket.
    pub(super) fn on_tell(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &Message,
        fx: &mut Fx,
    ) -> Result<(), DecodeError> {
        let command = messages::Command::from_message(msg)?;
        let may = |args: Args| self.sessions[&conn].may_tell(&args);
        let outcome = match Args::parse(&command.cmd).map(may) {
            None => Err(Failure::invalid("command not understood")),
            Some(false) => Err(Failure::new(errno::EACCES, "insufficient caps")),
            Some(true) => self.local(now, &command.cmd.concat()),
        };
        self.send(now, conn, command_reply(outcome, msg.tid), fx);
        Ok(())
    }

    /// From a session with the manager.
    pub(super) fn on_manager_message(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &Message,
        fx: &mut Fx,
    ) -> Result<(), DecodeError> {
        match msg.kind {
            _ if self.on_mds_counters(now, conn, msg, fx) => {}
            kind::COMMAND => {
                let messages::Command { fsid, cmd, input } = messages::Command::from_message(msg)?;
                let command = messages::MonCommand { fsid, cmd, input };
                let outcome = self.run_command(now, conn, &command);
                self.answer(now, conn, command_reply(outcome, msg.tid), fx);
            }
            OPEN => {
                if let Some(open) = Open::decode(msg)? {
                    let peer = &self.sessions[&conn].peer;
                    self.services.service_map.on_open(now.wall, conn, peer, open);
                    self.send(now, conn, configure(REPORT_PERIOD_SEC, NO_COUNTERS), fx);
                }
            }
            REPORT => self.services.service_map.on_report(now.wall, conn, Report::decode(msg)?),
            // Who leaves waits for the same in return.
            kind::MGR_CLOSE => self.send(now, conn, msg.clone(), fx),
            _ => {}
        }
        Ok(())
    }

    /// Carries out a command of the admin socket.
    pub(super) fn local(&mut self, now: Now, text: &str) -> Outcome {
        let session = |s: &Session| (s.peer.auth_name.to_string(), s.peer.socket.to_string());
        let local = commands::local::Local {
            counters: *self.messenger.counters(),
            sessions: self.sessions.values().map(session).collect(),
            state: match self.log.leader(now.mono) {
                Some(_) if self.log.leads(now.mono) => "leader",
                Some(_) => "peon",
                None => "electing",
            },
        };
        let caller = messenger::auth::AuthName::new(EntityKind::Mon, &self.services.mon.name);
        let services = &mut self.services;
        let mut cx = Cx { now, services, caller: &caller, input: bytes::Bytes::new() };
        commands::local::run(&mut cx, &local, text)
    }

    /// The command that a message brings, if it brings one of the monitor's table.
    pub(super) fn command_in(&self, conn: ConnId, msg: &Message) -> Option<Args> {
        let cmd = match msg.kind {
            kind::MON_COMMAND => messages::MonCommand::from_message(msg).ok()?.cmd,
            kind::COMMAND if self.sessions.get(&conn)?.manager => {
                messages::Command::from_message(msg).ok()?.cmd
            }
            _ => return None,
        };
        Args::parse(&cmd)
    }
}

pub(super) fn command_reply(outcome: Outcome, tid: u64) -> Message {
    let reply = outcome.unwrap_or_else(|f| Reply { code: f.code, status: f.status, data: vec![] });
    let output = bytes::Bytes::from(reply.data).into();
    messages::CommandReply { result: reply.code, status: reply.status, output }.into_message(tid)
}
