//! Sessions of clients and daemons, and the path of each of their requests through the parts of the monitor.
//!
//! Every monitor serves authentication, subscriptions and the MonMap from its own state, behind a
//! [read barrier](crate::barrier) if it does not lead. All other requests are for the leader.

use super::callers::Request;
use super::context::Context;
use super::listings::Listings;
use super::proposer::Held;
use super::{
    Monitor, command, files, nvmeof, osd_messages, peers, publisher, stale_store, tickets, usage,
    volumes,
};
use crate::barrier::Read;
use crate::session::Session;
use crate::{audit, commands};
use messenger::Message;
use messenger::messages::internal::{OsdStats, kind as internal};
use messenger::messages::{self, TypedMessage, kind};
use messenger::table::PeerInfo;
use std::time::Duration;
use types::DecodeError;
use types::node::{ConnId, Input, LogLevel};

/// The time that the leader takes for a request, for each byte of it, and in a command for each OSD of the cluster.
const PER_REQUEST: Duration = Duration::from_micros(20);
const PER_BYTE: Duration = Duration::from_nanos(10);
const PER_OSD: Duration = Duration::from_micros(1);

impl Monitor {
    pub(super) fn open_session(&mut self, conn: ConnId, peer: PeerInfo) {
        let cx = &mut self.cx;
        // The MonMap would send the client to the old addresses, and it would never come back.
        if self.peers.addresses.is_moving {
            return cx.messenger.close(conn, &mut cx.fx);
        }
        cx.open_session(conn, peer, cx.messenger.called(conn).is_some());
        self.forwarder.on_session_opened(cx, conn);
    }

    pub(super) fn close_session(&mut self, conn: ConnId) {
        self.cx.messenger.close(conn, &mut self.cx.fx);
        self.remove_session(conn);
    }

    pub(super) fn remove_session(&mut self, conn: ConnId) {
        self.cx.remove_session(conn);
        self.publisher.on_session_closed(conn);
        self.gate.on_session_closed(conn);
        self.forwarder.on_session_closed(&mut self.cx, conn);
    }

    /// Takes a message of one of this monitor's own sessions.
    pub(super) fn on_request(&mut self, conn: ConnId, msg: Message, charge: usize) {
        let cx = &mut self.cx;
        // An unconfirmed connection gets only this monitor's own view. librados begins every connection with a request for the
        // MonMap, which waits for a barrier as usual.
        let is_direct = matches!(msg.kind, kind::PING | kind::COMMAND | kind::MON_GET_MAP);
        if self.barriers.is_unconfirmed(conn) && !is_direct {
            return self.close_session(conn);
        }
        if !is_for_leader(cx, conn, &msg) {
            if matches!(msg.kind, kind::MON_GET_MAP | kind::AUTH) && !cx.leads() {
                let barrier = self.barriers.begin();
                return self.barriers.hold(cx.now.mono, barrier, conn, Read::Request(msg, charge));
            }
            self.serve(conn, &msg);
        } else if self.gate.holds(cx, conn, &msg) {
            self.is_gate_due |= msg.kind == kind::OSD_MAP;
        } else if msg.kind == internal::OSD_STATS
            && !cx.log.is_alone()
            && let Ok(stats) = OsdStats::from_message(&msg)
            && cx.sessions.get(&conn).and_then(Session::osd) == Some(stats.osd)
        {
            self.forwarder.submit_report(cx, &mut self.proposer, conn, stats);
        } else if cx.leads()
            && cx.services.mon.leads()
            && !cx.is_editing()
            && !is_queued(cx, conn, &msg)
            && !cx.services.budget.must_defer()
        {
            // With staged edits the reply would be held, and lost if the leader changed. Such a read is submitted instead.
            charge_for(cx, &msg);
            self.serve(conn, &msg);
        } else {
            return self.forwarder.submit(cx, &mut self.proposer, conn, msg, charge);
        }
        self.cx.release(conn, charge);
    }

    /// Serves the OSDs whose maps this monitor has come to know.
    pub(super) fn open_gate(&mut self) {
        if std::mem::take(&mut self.is_gate_due) {
            for (conn, msg) in self.gate.release(&mut self.cx) {
                self.on_request(conn, msg, 0);
            }
        }
    }

    /// Tells the leader which map an OSD has that waits at the gate.
    pub(super) fn send_claim(&mut self, conn: ConnId) {
        if let Some(claim) = self.gate.claim(&self.cx, conn) {
            self.forwarder.submit(&mut self.cx, &mut self.proposer, conn, claim, 0);
        }
    }

    /// Holds a client's proof of its key while the keys may be stale. Returns any other input.
    pub(super) fn hold_proof(&mut self, input: Input<()>) -> Option<Input<()>> {
        let barrier = self.barriers.of_accept();
        match input {
            Input::Accepted { .. } => self.barriers.on_accepted(),
            Input::Received { conn, .. }
                if !self.barriers.has_passed(barrier) && self.cx.messenger.awaits_proof(conn) =>
            {
                self.barriers.hold(self.cx.now.mono, barrier, conn, Read::Proof(input));
                return None;
            }
            _ => {}
        }
        Some(input)
    }

    /// Serves the reads whose barriers have passed.
    pub(super) fn serve_reads(&mut self) {
        let reads = match self.cx.leads() {
            true => self.barriers.pass_all(),
            false => self.barriers.pass(self.cx.log.committed()),
        };
        for (conn, read) in reads {
            match read {
                Read::Proof(input) => self.on_connection(input),
                Read::Subscriptions => {
                    self.publisher.publish_to(&mut self.cx, &self.barriers, conn)
                }
                Read::Request(msg, charge) => {
                    self.serve(conn, &msg);
                    self.cx.release(conn, charge);
                }
            }
        }
    }

    /// Closes the sessions whose reads have waited too long, so that their clients try another monitor. A handshake
    /// continues instead, because `ceph ping` and `ceph tell` have to reach a monitor that lags. Such a connection is
    /// *unconfirmed*, and any other request closes it.
    pub(super) fn expire_reads(&mut self) {
        let now = self.cx.now.mono;
        for (conn, read) in self.barriers.expire(now) {
            let Read::Proof(input) = read else {
                self.close_session(conn);
                continue;
            };
            self.barriers.set_unconfirmed(now, conn);
            self.cx.services.auth.may_be_stale = true;
            self.on_connection(input);
            self.cx.services.auth.may_be_stale = false;
        }
        for conn in self.barriers.expire_unconfirmed(now) {
            self.close_session(conn);
        }
    }

    /// Runs the leader's queued requests, as far as the budget allows.
    pub(super) fn run_queue(&mut self) {
        let budget = self.cx.services.budget.clone();
        budget.renew();
        self.proposer.begin_batch();
        while !budget.must_defer() {
            let may_run = |request: &Request| may_run(&self.cx, &self.listings, request);
            let next = self.proposer.next_request(&self.cx, may_run);
            let Some(request) = next else { return self.proposer.end_batch() };
            let (conn, msg) = (request.conn, &request.msg);
            charge_for(&self.cx, msg);
            let relayed = self.relay.offer(&mut self.cx, &request);
            let relayed = relayed.or_else(|| self.nvmeof.offer(&mut self.cx, &request));
            let relayed = relayed.or_else(|| self.additions.offer(&mut self.cx, &request));
            if let Some(finished) = relayed.or_else(|| self.listings.offer(&mut self.cx, &request))
            {
                self.complete(finished);
            } else if self.cx.peer_names.contains_key(&conn) {
                peers::grant_wish(&mut self.cx, msg);
            } else {
                self.serve(conn, msg);
                self.reply(conn, Held::Done(request.number));
            }
        }
    }

    /// Replies to commands that have waited for another program.
    pub(super) fn complete(&mut self, finished: volumes::Finished) {
        for (request, outcome) in finished {
            self.reply(request.conn, Held::Message(command::reply_to(&request.msg, outcome)));
            self.reply(request.conn, Held::Done(request.number));
        }
    }

    fn serve(&mut self, conn: ConnId, msg: &Message) {
        match self.dispatch(conn, msg) {
            Ok(None) => {}
            Ok(Some(reply)) => self.reply(conn, reply),
            Err(_) => {
                let (cx, why) = (&mut self.cx, format!("bad message of kind {:#x}", msg.kind));
                match cx.messenger.peer(conn) {
                    Some(_) => cx.messenger.log_rejection(cx.now, conn, &why, &mut cx.fx),
                    // Another monitor has forwarded it.
                    None => cx.log_line(LogLevel::Warn, why),
                }
                self.close_session(conn);
            }
        }
    }

    /// Passes a request to its handler. A reply that depends on the request's edits is returned, and any other is sent.
    fn dispatch(&mut self, conn: ConnId, msg: &Message) -> Result<Option<Held>, DecodeError> {
        let cx = &mut self.cx;
        let Some(session) = cx.sessions.get(&conn) else { return Ok(None) };
        let reply = match msg.kind {
            _ if session.manager => return command::on_manager_message(cx, conn, msg),
            other if !session.may_send(other) => {
                let why = format!("its mon capabilities do not allow messages of kind {other:#x}");
                cx.messenger.log_rejection(cx.now, conn, &why, &mut cx.fx);
                return Ok(None);
            }
            kind::MON_GET_MAP => publisher::mon_map_message(&cx.services),
            kind::MON_SUBSCRIBE => {
                let mut request = messages::Subscribe::from_message(msg)?;
                let waits = self.gate.on_subscribe(cx, conn, &mut request, &msg.middle);
                self.publisher.subscribe(cx, &mut self.barriers, conn, request);
                if waits {
                    self.is_gate_due = true;
                    self.send_claim(conn);
                }
                return Ok(None);
            }
            kind::MON_GET_VERSION => {
                let messages::GetVersion { handle, what } = TypedMessage::from_message(msg)?;
                let (newest, oldest) = publisher::versions(&cx.services, &what);
                messages::GetVersionReply { handle, newest, oldest }.into_message(msg.tid)
            }
            kind::STATFS => usage::statfs(&cx.services, msg)?,
            kind::GET_POOL_STATS => usage::pool_stats(&cx.services, msg)?,
            kind::AUTH => tickets::renew(cx, conn, msg)?,
            kind::PING => command::pong(cx, msg.tid),
            kind::COMMAND => command::tell(cx, conn, msg)?,
            // No monitor would repeat this request if its reply were held for an entry that is lost.
            kind::MON_COMMAND if !is_for_leader(cx, conn, msg) => {
                command::on_mon_command(cx, conn, msg)?
            }
            kind::MON_COMMAND => {
                return Ok(Some(Held::Message(command::on_mon_command(cx, conn, msg)?)));
            }
            kind::POOL_OP => return self.pool_ops.on_message(cx, conn, msg).map(Some),
            kind::LOG => return on_log(cx, conn, msg),
            kind::MDS_BEACON | kind::MDS_OFFLOAD_TARGETS | kind::REMOVE_SNAPS => {
                return files::on_message(cx, conn, msg);
            }
            _ if session.osd().is_some() => {
                return osd_messages::on_message(cx, &self.publisher, conn, msg);
            }
            other => {
                cx.log_line(LogLevel::Debug, format!("message of kind {other:#x} ignored"));
                return Ok(None);
            }
        };
        cx.send(conn, reply);
        Ok(None)
    }

    /// Sends a reply now, or when the staged edits are committed.
    fn reply(&mut self, conn: ConnId, reply: Held) {
        if let Some(reply) = self.proposer.hold(&self.cx, conn, reply) {
            self.deliver(conn, reply);
        }
    }

    pub(super) fn deliver(&mut self, conn: ConnId, reply: Held) {
        let (epoch, fsid) = (self.cx.services.osd.epoch(), self.cx.services.mon.map.fsid);
        let msg = match reply {
            Held::Done(number) => return self.forwarder.on_done(&mut self.cx, conn, number),
            Held::Message(msg) => msg,
            Held::PoolOp { result, data: response, tid } => {
                messages::PoolOpReply { fsid, result, epoch, response }.into_message(tid)
            }
            Held::MarkedDown { osd, tid } => {
                messages::internal::MarkDownAck { osd, epoch }.into_message(tid)
            }
        };
        self.cx.send(conn, msg);
    }
}

/// Whether only the leader can reply, because the request needs the newest state or statistics.
fn is_for_leader(cx: &Context, conn: ConnId, msg: &Message) -> bool {
    let Some(session) = cx.sessions.get(&conn) else { return false };
    match msg.kind {
        kind::MON_GET_MAP
        | kind::MON_SUBSCRIBE
        | kind::AUTH
        | kind::PING
        | kind::MGR_CLOSE
        | internal::ROTATING_KEYS_REQUEST => false,
        kind::COMMAND => session.manager,
        // The `ceph` program asks for the descriptions before every command, also one for a monitor without a leader.
        kind::MON_COMMAND => command::args_of(cx, conn, msg)
            .is_none_or(|args| args.prefix() != "get_command_descriptions"),
        _ => true,
    }
}

fn charge_for(cx: &Context, msg: &Message) {
    let budget = &cx.services.budget;
    budget.charge(PER_REQUEST, 1);
    budget.charge(PER_BYTE, msg.front.len());
    if matches!(msg.kind, kind::MON_COMMAND | kind::COMMAND | kind::STATFS) {
        budget.charge(PER_OSD, cx.services.osd.map().max_osd() as usize);
    }
}

/// Whether the leader has all that a queued request needs.
fn may_run(cx: &Context, listings: &Listings, request: &Request) -> bool {
    let args = command::args_of(cx, request.conn, &request.msg);
    if listings.is_busy() && args.as_ref().is_some_and(commands::is_listing) {
        return false;
    }
    let needs_all_pgs = args.is_some_and(|args| commands::maps_all_pgs(&args));
    !stale_store::must_wait(cx, request) && (!needs_all_pgs || cx.services.osd.place_all_pgs())
}

/// Whether a request waits in the leader's queue, because it may edit state or has to be prepared.
fn is_queued(cx: &Context, conn: ConnId, msg: &Message) -> bool {
    match msg.kind {
        kind::MON_COMMAND | kind::COMMAND => command::args_of(cx, conn, msg).is_some_and(|args| {
            audit::is_logged(&cx.sessions[&conn], &args)
                || commands::maps_all_pgs(&args)
                || commands::is_listing(&args)
                || volumes::is_for_relay(&args)
                || nvmeof::is_for_dispatcher(&args)
        }),
        kind::POOL_OP | kind::LOG | kind::OSD_MAP => true,
        kind::MDS_BEACON | kind::MDS_OFFLOAD_TARGETS | kind::REMOVE_SNAPS => true,
        internal::OSD_BOOT
        | internal::OSD_FAILURE
        | internal::MARK_DOWN
        | internal::ALIVE_REQUEST
        | internal::PG_TEMP => true,
        _ => false,
    }
}

fn on_log(cx: &mut Context, conn: ConnId, msg: &Message) -> Result<Option<Held>, DecodeError> {
    let entries = messages::Log::from_message(msg)?.entries;
    if !cx.sessions[&conn].may_write("log") {
        return Ok(None);
    }
    let (last, channel) = entries.last().map_or((0, String::new()), |e| (e.seq, e.channel.clone()));
    entries.into_iter().for_each(|entry| cx.services.log.add(entry));
    let ack = messages::LogAck { fsid: cx.services.mon.map.fsid, last, channel };
    Ok(Some(Held::Message(ack.into_message(0))))
}
