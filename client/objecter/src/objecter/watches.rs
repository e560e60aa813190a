//! Watches and notifications: requests of which an OSD keeps something beyond one answer. Only the primary keeps
//! it, and it knows the client by its session; so they are sent again when either changes.
//!
//! Each has at most one operation under way. Sending is the work of [`Objecter::standing_tick`]: everything else
//! only says when something is due.

use super::*;
use crate::notice::{Heard, Notified, WatchId};
use bytes::Bytes;
use messenger::messages::op::watch_op;
use messenger::messages::{Op, WatchNotify};
use std::time::Duration;
use types::Decode;
use types::errno::{EIO, ENOENT, ENOTCONN, ETIMEDOUT};

/// Time without a word from a watcher after which an OSD gives it up, unless the watch says otherwise.
const WATCH_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Standing {
    /// Of the object; without operations.
    spec: OpSpec,
    purpose: Purpose,
    /// The session and the interval in which the OSD knows of it.
    known: Option<(ConnId, Rc<Target>)>,
    asked: Option<Tid>,
    /// When the next operation is to be sent, if none is under way.
    due: Instant,
}

#[derive(Debug)]
enum Purpose {
    Watch {
        timeout: Duration,
        /// What is heard before the watch is known to stand.
        early: Option<Vec<Heard>>,
    },
    Notify {
        timeout: Duration,
        payload: Bytes,
        id: Option<u64>,
        /// An end may come before the answer that says its id.
        ends: Vec<WatchNotify>,
    },
}

impl Standing {
    fn next_op(&self, id: WatchId) -> Op {
        match &self.purpose {
            Purpose::Watch { timeout, early, .. } => {
                let op = match (early, &self.known) {
                    (Some(_), _) => watch_op::WATCH,
                    (None, None) => watch_op::RECONNECT,
                    (None, Some(_)) => watch_op::PING,
                };
                Op::watch(id.0, op, 0, timeout.as_secs() as u32)
            }
            Purpose::Notify { timeout, payload, .. } => {
                Op::notify(id.0, timeout.as_secs() as u32, payload)
            }
        }
    }

    fn deadline(&self) -> Instant {
        if self.asked.is_some() { Instant::NEVER } else { self.due }
    }

    /// The OSD is to be told anew, at once. Returns the operation under way, which is of no use then.
    fn forget(&mut self) -> Option<Tid> {
        self.known = None;
        if let Purpose::Notify { id, .. } = &mut self.purpose {
            // The next attempt gets another ID, and may end before the reply that has it.
            *id = None;
        }
        self.due = Instant::ZERO;
        self.asked.take()
    }
}

impl Objecter {
    /// Watches the object of `spec`. [`ObjecterEvent::Watching`] follows.
    pub fn watch<H>(
        &mut self,
        now: Now,
        spec: OpSpec,
        timeout: Option<Duration>,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> WatchId {
        let timeout = timeout.unwrap_or(WATCH_TIMEOUT).max(Duration::from_secs(1));
        let purpose = Purpose::Watch { timeout, early: Some(Vec::new()) };
        self.stand(now, spec, purpose, m, out, fx)
    }

    /// Notifies the watchers of the object of `spec`. [`ObjecterEvent::Notified`] follows.
    #[allow(clippy::too_many_arguments)]
    pub fn notify<H>(
        &mut self,
        now: Now,
        spec: OpSpec,
        (payload, timeout): (Bytes, Duration),
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> WatchId {
        let purpose = Purpose::Notify { timeout, payload, id: None, ends: Vec::new() };
        self.stand(now, spec, purpose, m, out, fx)
    }

    fn stand<H>(
        &mut self,
        now: Now,
        mut spec: OpSpec,
        purpose: Purpose,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> WatchId {
        // A watch that waited for room in a full cluster would be given up.
        spec.flags |= flag::FULL_TRY;
        let id = WatchId(watch_op::OWN_COOKIE | self.next_tid().0);
        let standing = Standing { spec, purpose, known: None, asked: None, due: now.mono };
        self.standing.insert(id, standing);
        self.standing_tick(now, m, out, fx);
        id
    }

    /// The object of a watch, as a request without operations. Returns `None` if the watch has
    /// ended.
    pub fn watched(&self, id: WatchId) -> Option<&OpSpec> {
        self.standing.get(&id).map(|standing| &standing.spec)
    }

    /// Forgets a watch, and returns the operation that removes it from its OSD. Returns `None` if
    /// the watch was lost.
    pub fn unwatch(&mut self, id: WatchId) -> Option<OpSpec> {
        let standing = self.standing.remove(&id)?;
        if let Some(tid) = standing.asked {
            self.cancel(tid);
        }
        let ops = vec![Op::watch(id.0, watch_op::UNWATCH, 0, 0)];
        Some(OpSpec { ops, ..standing.spec })
    }

    /// The operation of a watch or a notification is done. `known` is the session and the interval
    /// in which the OSD has executed it, if that is certain.
    pub(super) fn standing_answered(
        &mut self,
        id: WatchId,
        known: Option<(ConnId, Rc<Target>)>,
        result: &Result<OpReply, OpFailure>,
        out: &mut Vec<ObjecterEvent>,
    ) {
        let Some(standing) = self.standing.get_mut(&id) else { return };
        standing.asked = None;
        let errno = match result {
            Ok(reply) => reply.result.min(0),
            Err(OpFailure::NoSuchPool) => ENOENT,
            Err(OpFailure::TimedOut) => ETIMEDOUT,
        };
        let stands = matches!(standing.purpose, Purpose::Watch { early: None, .. });
        match known {
            // The watch is stored, but the OSD has no session for it.
            _ if errno == ETIMEDOUT && stands => drop(standing.forget()),
            _ if errno < 0 => self.end(id, errno, out),
            Some(_) => {
                standing.known = known;
                let said = result.as_ref().map(|reply| reply.output(0).to_bytes());
                self.known(id, &said.unwrap_or_default(), out);
            }
            None => drop(standing.forget()),
        }
    }

    /// The OSD has taken it in, and answered with `said`.
    fn known(&mut self, id: WatchId, said: &[u8], out: &mut Vec<ObjecterEvent>) {
        let standing = self.standing.get_mut(&id).expect("the caller has it");
        match &mut standing.purpose {
            Purpose::Watch { early, .. } => {
                if let Some(early) = early.take() {
                    out.push(ObjecterEvent::Watching { id, result: Ok(()) });
                    out.extend(early.into_iter().map(|heard| ObjecterEvent::Heard { id, heard }));
                }
            }
            Purpose::Notify { id: number, ends, .. } => {
                *number = u64::from_slice(said).ok();
                let ends = std::mem::take(ends);
                match number {
                    Some(_) => ends.into_iter().for_each(|end| self.on_notified(id, end, out)),
                    None => self.end(id, EIO, out),
                }
            }
        }
    }

    fn end(&mut self, id: WatchId, errno: i32, out: &mut Vec<ObjecterEvent>) {
        let standing = self.standing.remove(&id).expect("it ends once");
        if let Some(tid) = standing.asked {
            self.cancel(tid);
        }
        out.push(match standing.purpose {
            Purpose::Watch { early: Some(_), .. } => {
                ObjecterEvent::Watching { id, result: Err(errno) }
            }
            Purpose::Watch { .. } => ObjecterEvent::Heard { id, heard: Heard::Lost { errno } },
            Purpose::Notify { .. } => ObjecterEvent::Notified { id, result: Err(errno) },
        });
    }

    pub(super) fn on_watch_notify(
        &mut self,
        conn: ConnId,
        msg: WatchNotify,
        out: &mut Vec<ObjecterEvent>,
    ) {
        let id = WatchId(msg.cookie);
        let Some(standing) = self.standing.get_mut(&id) else { return };
        match (msg.opcode, &mut standing.purpose) {
            (WatchNotify::NOTIFY, Purpose::Watch { early, .. }) => {
                let (notifier, payload) = (msg.notifier_gid, msg.payload);
                let heard = Heard::Notify { id: msg.notify_id, notifier, payload };
                match early {
                    Some(early) => early.push(heard),
                    None => out.push(ObjecterEvent::Heard { id, heard }),
                }
            }
            // On another session it is old: the answer to the operation under way decides.
            (WatchNotify::DISCONNECT, Purpose::Watch { early: None, .. })
                if standing.known.as_ref().is_some_and(|(at, _)| *at == conn) =>
            {
                self.end(id, ENOTCONN, out);
            }
            (WatchNotify::COMPLETE, Purpose::Notify { id: None, ends, .. }) => ends.push(msg),
            (WatchNotify::COMPLETE, _) => self.on_notified(id, msg, out),
            _ => {}
        }
    }

    fn on_notified(&mut self, id: WatchId, end: WatchNotify, out: &mut Vec<ObjecterEvent>) {
        // An end of an earlier attempt tells nothing of the last one.
        match self.standing.get(&id).map(|standing| &standing.purpose) {
            Some(Purpose::Notify { id: Some(number), .. }) if *number == end.notify_id => {}
            _ => return,
        }
        self.standing.remove(&id);
        let result = Notified::decode(&end.data.to_bytes()).map_err(|_| EIO);
        out.push(ObjecterEvent::Notified { id, result });
    }

    /// The sessions on which OSDs know of a watch or a notification.
    pub(super) fn standing_conns(&self) -> impl Iterator<Item = ConnId> {
        self.standing.values().filter_map(|standing| Some(standing.known.as_ref()?.0))
    }

    /// The session has ended, and with it what its OSD knew.
    pub(super) fn standing_lost(&mut self, conn: ConnId) {
        let on_it = |s: &&mut Standing| s.known.as_ref().is_some_and(|(at, _)| *at == conn);
        let pings = self.standing.values_mut().filter(on_it).filter_map(Standing::forget);
        // By another session a ping would say that all is well.
        pings.collect::<Vec<_>>().into_iter().for_each(|tid| self.cancel(tid));
    }

    /// After each new map: an interval that has ended takes along what its primary knew. `all`: maps were
    /// skipped, and intervals with them.
    pub(super) fn standing_moved(&mut self, all: bool) {
        let Some(map) = &self.map else { return };
        let mut pings = Vec::new();
        for standing in self.standing.values_mut() {
            let Some((_, earlier)) = &standing.known else { continue };
            let OpSpec { locator, name, .. } = &standing.spec;
            let target = self.targets.find(map, locator.pool, locator.hash_of(name));
            if all || !target.is_some_and(|target| target.continues(earlier)) {
                pings.extend(standing.forget());
            }
        }
        pings.into_iter().for_each(|tid| self.cancel(tid));
    }

    pub(super) fn standing_deadline(&self) -> Instant {
        self.standing.values().map(Standing::deadline).min().unwrap_or(Instant::NEVER)
    }

    pub(super) fn standing_tick<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let due = self.standing.iter().filter(|(_, standing)| standing.deadline() <= now.mono);
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            let tid = self.next_tid();
            let standing = self.standing.get_mut(&id).expect("just listed");
            standing.asked = Some(tid);
            standing.due = match &standing.purpose {
                Purpose::Watch { timeout, .. } => now.mono + *timeout / 3,
                Purpose::Notify { .. } => Instant::NEVER,
            };
            let spec = OpSpec { ops: vec![standing.next_op(id)], ..standing.spec.clone() };
            self.submit_as(now, (tid, Owner::Standing(id)), spec.into(), m, out, fx);
        }
    }
}
