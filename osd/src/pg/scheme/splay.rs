//! Splay replication: the primary sends each write to all replicas at once, and the last replica, the *tail*, replies.
//!
//! The primary marks such a write, and every OSD acknowledges it to the tail as well as to the primary. The tail replies
//! when the write is durable on the whole acting set, which is the primary's own condition. The primary replies too, so
//! nothing here is repeated after a lost session.

use super::primary_copy::PrimaryCopy;
use super::{Mapping, Replicas, Scheme};
use crate::pg::log::Entry;
use crate::pg::{Effect, LocalCopy};
use messenger::messages::peer::{Body, RepAck};
use std::collections::VecDeque;
use types::{EVersion, OsdId, ReqId};

pub struct Splay;

impl Scheme for Splay {
    fn receivers(&self, mapping: &Mapping, osd: OsdId) -> Replicas {
        PrimaryCopy.receivers(mapping, osd)
    }

    fn tail(&self, mapping: &Mapping) -> Option<OsdId> {
        mapping.osds_of(mapping.replicas()).last()
    }
}

/// A write to which the tail replies.
#[derive(Debug, Clone, Copy)]
pub struct TailReply {
    pub reqid: ReqId,
    pub version: EVersion,
    pub user_version: u64,
}

/// One OSD's part in such replies, during one interval.
#[derive(Debug, Clone, Default)]
pub struct TailReplies {
    /// The marked writes, oldest first, that this OSD has yet to acknowledge to the tail or, as the tail, to reply to.
    due: VecDeque<TailReply>,
    /// On the tail, the version up to which each other OSD's log is durable.
    acked: Vec<(OsdId, u64)>,
}

impl TailReplies {
    /// Notes a marked write that this OSD is about to store.
    pub fn expect(&mut self, local: &LocalCopy, entry: &Entry) {
        // The primary has replied to these, so a lost acknowledgement leaves nothing behind.
        self.take_due(local.complete).for_each(drop);
        let Entry { reqid, version, user_version, .. } = *entry;
        self.due.push_back(TailReply { reqid, version, user_version });
    }

    /// Takes the acknowledgement of another OSD.
    pub fn on_ack(&mut self, local: &LocalCopy, from: OsdId, version: u64) {
        match self.acked.iter_mut().find(|(osd, _)| *osd == from) {
            Some((_, acked)) => *acked = version.max(*acked),
            None if local.info.mapping.contains(from) => self.acked.push((from, version)),
            None => {}
        }
    }

    /// Acknowledges or replies as far as that has become possible. Returns the last version that was replied to.
    pub fn advance(&mut self, local: &LocalCopy, fx: &mut Vec<Effect>) -> Option<u64> {
        self.due.front()?;
        let (mapping, mut last) = (&local.info.mapping, None);
        let tail = super::of(mapping, true).tail(mapping)?;
        if tail != local.me {
            if self.take_due(local.durable).count() > 0 {
                let ack = RepAck { version: local.durable, space: crate::space::AMPLE };
                fx.push(Effect::Send { to: tail, body: Body::RepAck(ack) });
            }
            return None;
        }
        let durable_at = |member: OsdId| match self.acked.iter().find(|(osd, _)| *osd == member) {
            _ if member == tail => local.durable,
            acked => acked.map_or(0, |(_, version)| *version),
        };
        let everywhere = mapping.acting.iter().map(|member| durable_at(member.osd)).min()?;
        for reply in self.take_due(everywhere) {
            last = Some(reply.version.version);
            fx.push(Effect::TailReply(reply));
        }
        last
    }

    fn take_due(&mut self, last: u64) -> impl Iterator<Item = TailReply> {
        self.due.drain(..self.due.partition_point(|reply| reply.version.version <= last))
    }
}
