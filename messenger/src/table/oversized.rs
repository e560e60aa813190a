//! What a session does with a message above its limits ([`crate::oversized`]).

use super::*;
use crate::frame::MessageHeader;
use crate::oversized::{refuse_request, replace_reply};

impl Messenger {
    /// A message was discarded on receipt. A request is answered with an error; a reply is delivered as one.
    pub(super) fn on_oversized<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        header: MessageHeader,
        events: &mut Vec<Event>,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), CloseCause> {
        const TOO_LONG: CloseCause = CloseCause::Protocol("segment length");
        let t = &self.transports[&conn];
        let id = t.session.expect("messages come on ready sessions");
        // A lossless session promises to deliver every message.
        if self.sessions[&id].policy != Policy::Lossy {
            return Err(TOO_LONG);
        }
        if t.link.accepted() {
            let refusal = refuse_request(header.kind, header.tid).ok_or(TOO_LONG)?;
            self.send(now, id, refusal, fx);
            return Ok(());
        }
        let failure = replace_reply(header.kind, header.tid).ok_or(TOO_LONG)?;
        self.on_message(id, now.mono, (header.seq, header.ack_seq), failure, events)
    }

    /// `msg` does not fit in the send queue. If it would not fit in an empty one either, only its request
    /// fails. Otherwise the peer reads too slowly, and the session ends.
    #[cold]
    pub(super) fn on_send_queue_overflow<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &Message,
        fx: &mut Vec<Effect<H>>,
    ) {
        let s = self.sessions.get_mut(&conn).expect("the caller looked it up");
        let queue_bytes_max = (2 * self.config.limits.send_queue_bytes).min(MESSAGE_BYTES_MAX);
        if s.policy == Policy::Lossy && message_bytes(msg) > queue_bytes_max {
            if let Some(refusal) = refuse_request(msg.kind, msg.tid) {
                s.held_messages += 1;
                self.pending.push(Event::Message {
                    conn,
                    msg: refusal,
                    charge: 0,
                    since: now.mono,
                });
                return;
            }
            let is_smaller = |failure: &Message| message_bytes(failure) <= queue_bytes_max;
            if let Some(failure) = replace_reply(msg.kind, msg.tid).filter(is_smaller) {
                return self.send(now, conn, failure, fx);
            }
        }
        self.counters.send_queue_full += 1;
        self.log_rejection(now, conn, &CloseCause::SendQueueFull.to_string(), fx);
        self.end_session(conn, fx);
        self.pending.push(Event::Closed { conn, why: CloseCause::SendQueueFull });
    }
}
