//! The record of one operation: what was asked, who gets the result, and where it has been sent.

use super::Tid;
use super::in_flight::bytes_of;
use super::replicas::Replica;
use super::sessions::Door;
use super::targets::Target;
use crate::notice::WatchId;
use crate::op::{ObjectOp, wire_flags};
use messenger::Message;
use messenger::messages::op::{OpRequest, watch_op};
use messenger::messages::osd_op::flag;
use messenger::messages::{Backoff, OsdOpHead, OsdOpRef};
use std::rc::Rc;
use std::task::Waker;
use types::node::ConnId;
use types::time::Now;
use types::{EntityName, Epoch, HObject, Instant, OsdId, PgId, ReqId, features};

/// Who gets an operation's result.
#[derive(Debug)]
pub(crate) enum Owner {
    /// The objecter's caller, as an event.
    Caller,
    /// A task, which takes it from the operation's slot.
    Task(Waker),
    /// The watch or notification that has submitted it.
    Standing(WatchId),
}

#[derive(Debug)]
pub(super) struct OpState {
    pub spec: ObjectOp,
    pub owner: Owner,
    /// The flags of its message.
    pub flags: u32,
    /// `None` before the first map, and while the map has no such pool.
    pub target: Option<Rc<Target>>,
    /// The session it was sent on, if it counts as sent.
    pub sent: Option<ConnId>,
    /// Where it was last to go in.
    pub waits_at: Option<Door>,
    pub attempts: i32,
    /// The name under which it was first sent. A client whose tickets have expired gets another.
    first_name: Option<EntityName>,
    pub deadline: Instant,
    pub bytes: usize,
    /// Newest epoch that is known to exist: without the pool in that map, the pool does not exist.
    pub pool_bound: Option<Epoch>,
    /// It is a read for this replica, until this time.
    pub replica: Option<(Replica, Instant)>,
}

impl OpState {
    #[inline]
    pub fn new(now: Instant, spec: ObjectOp, owner: Owner, target: Option<Rc<Target>>) -> Self {
        Self {
            flags: wire_flags(spec.flags, &spec.ops),
            bytes: bytes_of(&spec),
            deadline: spec.timeout.map_or(Instant::NEVER, |timeout| now + timeout),
            spec,
            owner,
            target,
            sent: None,
            waits_at: None,
            attempts: 0,
            first_name: None,
            pool_bound: None,
            replica: None,
        }
    }

    /// The ID to send on a session with this name. It is empty if the OSD derives the right one
    /// from the session.
    pub fn reqid(&mut self, tid: Tid, session: EntityName) -> ReqId {
        let name = *self.first_name.get_or_insert(session);
        if name == session { ReqId::default() } else { ReqId { name, tid: tid.0, inc: 0 } }
    }

    /// Where it is to go: its replica, or the primary.
    pub fn osd(&self) -> Option<OsdId> {
        match self.replica {
            Some((replica, _)) => replica.osd(&self.target.as_ref()?.mapping),
            None => self.primary(),
        }
    }

    pub fn primary(&self) -> Option<OsdId> {
        self.target.as_ref()?.mapping.primary()
    }

    pub fn pg(&self) -> Option<PgId> {
        self.target.as_deref().map(Target::pg)
    }

    pub fn is_paused(&self) -> bool {
        self.target.as_ref().is_some_and(|target| target.pauses(self.flags)) || self.awaits_quota()
    }

    #[inline]
    fn awaits_quota(&self) -> bool {
        let namespace = &self.spec.object.locator().nspace;
        self.target.as_ref().is_some_and(|target| target.awaits_quota(self.flags, namespace))
    }

    /// Whether it is the ping or reconnect of a watch. These need no room, because the watch could
    /// expire before there is any. They change no object, and a watch has only one in flight.
    pub fn keeps_watch(&self) -> bool {
        matches!(self.owner, Owner::Standing(_))
            && matches!(
                self.spec.ops[0].request(),
                Ok(OpRequest::Watch { op: watch_op::PING | watch_op::RECONNECT, .. })
            )
    }

    pub fn object(&self) -> HObject {
        let object = &self.spec.object;
        let locator = object.locator();
        HObject {
            pool: locator.pool,
            hash: object.hash(),
            nspace: locator.nspace.clone(),
            key: if locator.key == object.name() { String::new() } else { locator.key.clone() },
            name: object.name().to_owned(),
            snap: self.spec.snap,
            max: false,
        }
    }

    pub fn is_held_back_by(&self, backoff: &Backoff) -> bool {
        let Backoff { pgid, begin, end, .. } = backoff;
        if Some(pgid.pg) != self.pg() {
            return false;
        }
        let object = self.object();
        if begin == end { object == *begin } else { *begin <= object && object < *end }
    }

    /// Counts an attempt, and returns its message for a session with this name.
    pub fn next_attempt(
        &mut self,
        tid: Tid,
        now: Now,
        epoch: Epoch,
        session: EntityName,
    ) -> Message {
        let pgid = self.target.as_ref().expect("only operations with a target are sent").pgid;
        let retry_attempt = self.attempts;
        let retry = if retry_attempt > 0 { flag::RETRY } else { 0 };
        self.attempts = retry_attempt.saturating_add(1);

        let request = OsdOpRef {
            head: OsdOpHead {
                pgid,
                hash: self.spec.object.hash(),
                epoch,
                flags: self.flags | retry,
            },
            reqid: self.reqid(tid, session),
            client_inc: 0,
            mtime: *self.spec.mtime.get_or_insert(now.wall),
            locator: self.spec.object.locator(),
            name: self.spec.object.name(),
            ops: &self.spec.ops,
            snap: self.spec.snap,
            snapc: &self.spec.snapc,
            retry_attempt,
            features: features::PACIFIC,
        };
        request.to_message(tid.0)
    }

    /// Takes the target of a new map. Returns whether an OSD that was sent the operation may have
    /// dropped it.
    pub fn retarget(&mut self, target: Option<Rc<Target>>) -> bool {
        let was_paused = self.is_paused();
        let earlier = std::mem::replace(&mut self.target, target);
        let (Some(earlier), Some(target)) = (earlier, &self.target) else { return true };
        // An OSD drops what comes while the map pauses it.
        let has_resumed = was_paused && !self.is_paused();
        // The writes of a full namespace leave their room in flight to other tenants.
        !target.continues(&earlier) || has_resumed || self.awaits_quota()
    }
}
