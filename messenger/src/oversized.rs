//! Messages above the limits of a connection.
//!
//! A client sends a request again whenever its connection closes, so closing the connection on an oversized
//! request, or on an oversized reply, would repeat forever. Instead the message is discarded without being
//! buffered, and the request fails with EMSGSIZE. The error is built from the header alone, because in secure
//! mode nothing else can be authenticated without holding the whole message.

use crate::api::Limits;
use crate::message::{Data, Message};
use crate::messages::osd_op::flag;
use crate::messages::{CommandReply, MonCommandAck, OsdOpReply, TypedMessage, kind};
use types::errno::EMSGSIZE;
use types::{EVersion, Epoch, PgId, PoolId};

/// The reply that fails a request of this kind; `None` if the kind is not a request that can fail.
pub(crate) fn refuse_request(request_kind: u16, tid: u64) -> Option<Message> {
    let reply_kind = match request_kind {
        kind::OSD_OP => kind::OSD_OP_REPLY,
        kind::MON_COMMAND => kind::MON_COMMAND_ACK,
        kind::COMMAND => kind::COMMAND_REPLY,
        _ => return None,
    };
    failure(reply_kind, tid, "the request is too large")
}

/// The reply that takes the place of an oversized one; `None` if the kind is not a reply that can fail.
pub(crate) fn replace_reply(reply_kind: u16, tid: u64) -> Option<Message> {
    failure(reply_kind, tid, "the reply is too large")
}

/// Returns `reply`, or the error that takes its place if a peer with these limits would not accept it.
pub fn fit_reply(reply: Message, limits: &Limits) -> Message {
    match limits.admits([reply.front.len(), reply.middle.len(), reply.data.len()], None) {
        true => reply,
        false => replace_reply(reply.kind, reply.tid).unwrap_or(reply),
    }
}

fn failure(reply_kind: u16, tid: u64, status: &str) -> Option<Message> {
    let (result, status, output) = (EMSGSIZE, status.to_owned(), Data::default());
    Some(match reply_kind {
        kind::OSD_OP_REPLY => OsdOpReply {
            name: String::new(),
            pg: PgId { pool: PoolId(0), seed: 0 },
            flags: u64::from(flag::ACK | flag::ONDISK),
            result,
            bad_replay_version: EVersion::default(),
            epoch: Epoch(0),
            ops: Vec::new(),
            outcomes: Vec::new(),
            // The attempt is in the front, which is unknown. Clients accept -1 for any attempt.
            retry_attempt: -1,
            replay_version: EVersion::default(),
            user_version: 0,
        }
        .into_message(tid),
        kind::MON_COMMAND_ACK => {
            MonCommandAck { version: 0, result, status, cmd: Vec::new(), output }.into_message(tid)
        }
        kind::COMMAND_REPLY => CommandReply { result, status, output }.into_message(tid),
        _ => return None,
    })
}
