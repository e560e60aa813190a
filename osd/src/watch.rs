//! Watchers of objects and notifications, as one shard's primary copies know them: connections and
//! timers. A state machine without I/O; who watches what for good is stored with the object
//! ([`crate::ops::watch`]).
//!
//! A watcher that is silent for its timeout is gone. A notification ends when all watchers have answered,
//! or when its time is over; then its client hears who answered what and who did not.

mod index;
#[cfg(test)]
mod tests;

use crate::ops::watch::{Hint, WatchEvent, Watcher, WatcherId};
use bytes::Bytes;
use index::{Index, Timer};
use messenger::message::Data;
use messenger::messages::WatchNotify;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::enc::put_blob;
use types::errno::{EAGAIN, EMSGSIZE, ETIMEDOUT};
use types::node::{ConnId, CoreId};
use types::shared_budget::SharedBudget;
use types::{EVersion, Encode, EntityAddr, EntityName, HObject, Instant, PgId};

/// The bytes of notifications that a shard keeps for one namespace. Beyond them its clients have to
/// try again.
const NOTIFIED_BYTES_MAX: usize = 64 << 20;
/// What a notification counts beside its payload, and an answer that is always kept.
const NOTIFICATION_BYTES: usize = 256;
/// The timers that one turn handles. Each may cause a write.
const TIMERS_PER_TURN: usize = 64;

/// A client's connection, and the core that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    pub core: CoreId,
    pub conn: ConnId,
}

/// A message for the client at the other end of `to`.
#[derive(Debug)]
pub struct WatchMessage {
    pub to: Link,
    pub message: WatchNotify,
}

/// The message that [`WatchEvent`]s come from.
#[derive(Debug, Clone, Copy)]
pub struct Sender {
    pub link: Link,
    pub client: EntityName,
    /// What clients see as the object's version.
    pub version: u64,
}

type ObjectId = (PgId, HObject);

#[derive(Debug)]
struct Listener {
    watcher: Watcher,
    /// `None` after a change of primary, until the client comes again.
    link: Option<Link>,
    gone_at: Instant,
    /// A version of the object that is known to name this watcher.
    stored_in: Option<EVersion>,
}

#[derive(Debug)]
struct Notification {
    sender: Sender,
    cookie: u64,
    payload: Bytes,
    ends_at: Instant,
    silent: BTreeSet<WatcherId>,
    answers: Vec<(WatcherId, Bytes)>,
}

#[derive(Debug)]
struct Watched {
    object: Rc<ObjectId>,
    listeners: BTreeMap<WatcherId, Listener>,
    notifications: BTreeMap<u64, Notification>,
}

#[derive(Debug)]
pub struct Watches {
    objects: BTreeMap<Rc<ObjectId>, Watched>,
    index: Index,
    notified: SharedBudget,
    /// Number of the next notification.
    next_notification: u64,
}

impl Default for Watches {
    fn default() -> Self {
        let (objects, index) = Default::default();
        Self {
            objects,
            index,
            notified: SharedBudget::new(NOTIFIED_BYTES_MAX),
            next_notification: 0,
        }
    }
}

impl Notification {
    fn message(&self, id: u64, to: &Watcher) -> WatchNotify {
        WatchNotify {
            opcode: WatchNotify::NOTIFY,
            cookie: to.cookie,
            version: self.sender.version,
            notify_id: id,
            payload: self.payload.clone(),
            return_code: 0,
            notifier_gid: self.sender.client.num as u64,
            data: Data::default(),
        }
    }

    /// Who answered what, and who did not.
    fn result(&self, id: u64) -> WatchMessage {
        let put_id = |out: &mut Vec<u8>, (client, cookie): &WatcherId| {
            (client.num as u64).encode(out);
            cookie.encode(out);
        };
        let mut data = (self.answers.len() as u32).to_vec();
        for (watcher, answer) in &self.answers {
            put_id(&mut data, watcher);
            put_blob(&mut data, answer);
        }
        (self.silent.len() as u32).encode(&mut data);
        self.silent.iter().for_each(|watcher| put_id(&mut data, watcher));
        let message = WatchNotify {
            opcode: WatchNotify::COMPLETE,
            cookie: self.cookie,
            version: self.sender.version,
            notify_id: id,
            payload: Bytes::new(),
            return_code: if self.silent.is_empty() { 0 } else { ETIMEDOUT },
            notifier_gid: self.sender.client.num as u64,
            data: Bytes::from(data).into(),
        };
        WatchMessage { to: self.sender.link, message }
    }

    fn bytes(&self) -> usize {
        let answers: usize = self.answers.iter().map(|(_, answer)| answer.len()).sum();
        NOTIFICATION_BYTES + self.payload.len() + answers
    }
}

impl Listener {
    fn goodbye(&self) -> Option<WatchMessage> {
        let message = WatchNotify {
            opcode: WatchNotify::DISCONNECT,
            cookie: self.watcher.cookie,
            version: 0,
            notify_id: 0,
            payload: Bytes::new(),
            return_code: 0,
            notifier_gid: 0,
            data: Data::default(),
        };
        self.link.map(|to| WatchMessage { to, message })
    }
}

impl Watched {
    fn new(object: Rc<ObjectId>) -> Self {
        Self { object, listeners: BTreeMap::new(), notifications: BTreeMap::new() }
    }

    /// The listener of `watcher`, which is added without a connection if it is unknown.
    fn listener(&mut self, index: &mut Index, now: Instant, watcher: Watcher) -> &mut Listener {
        self.listeners.entry(watcher.id()).or_insert_with(|| {
            let gone_at = now + watcher.timeout;
            let listener = Listener { watcher, link: None, gone_at, stored_in: None };
            index.add_listener(&self.object, &listener);
            listener
        })
    }

    fn take_listener(&mut self, index: &mut Index, id: &WatcherId) -> Option<Listener> {
        let listener = self.listeners.remove(id)?;
        index.remove_listener(&self.object, &listener);
        Some(listener)
    }

    fn change_listener(
        &mut self,
        index: &mut Index,
        id: &WatcherId,
        f: impl FnOnce(&mut Listener),
    ) {
        let Some(listener) = self.listeners.get_mut(id) else { return };
        index.remove_listener(&self.object, listener);
        f(listener);
        index.add_listener(&self.object, listener);
    }
}

impl Watches {
    /// Fails with an errno unless `count` more notifications with `bytes` of payload can be kept.
    pub fn check_room(
        &self,
        pg: PgId,
        object: &HObject,
        count: usize,
        bytes: usize,
    ) -> Result<(), i32> {
        match count * NOTIFICATION_BYTES + bytes {
            bytes if bytes > NOTIFIED_BYTES_MAX => Err(EMSGSIZE),
            bytes => {
                self.notified.has_room(pg.pool, &object.nspace, bytes).then_some(()).ok_or(EAGAIN)
            }
        }
    }
    /// The first of `count` IDs for notifications that no others of this shard have. They begin
    /// anew in each epoch, so that a late answer to another primary's notification finds none.
    pub fn take_ids(&mut self, epoch: types::Epoch, count: u64) -> u64 {
        let first = self.next_notification.max(u64::from(epoch.0) << 32 | 1);
        self.next_notification = first + count;
        first
    }
    pub fn next_deadline(&self) -> Instant {
        self.index.next_deadline()
    }

    /// A message about `object` has been executed, and what it changed is durable.
    pub fn apply(
        &mut self,
        now: Instant,
        object: ObjectId,
        sender: Sender,
        events: Vec<WatchEvent>,
        out: &mut Vec<WatchMessage>,
    ) {
        self.with(Rc::new(object), |this, watched| {
            events.into_iter().for_each(|event| this.on_event(now, watched, sender, event, out));
        });
    }

    /// Calls `f` for one object, which is kept only while it has watchers or notifications.
    fn with(&mut self, object: Rc<ObjectId>, f: impl FnOnce(&mut Self, &mut Watched)) {
        let mut watched = self.objects.remove(&object).unwrap_or_else(|| Watched::new(object));
        f(self, &mut watched);
        if !watched.listeners.is_empty() || !watched.notifications.is_empty() {
            self.objects.insert(watched.object.clone(), watched);
        }
    }

    fn on_event(
        &mut self,
        now: Instant,
        watched: &mut Watched,
        sender: Sender,
        event: WatchEvent,
        out: &mut Vec<WatchMessage>,
    ) {
        match event {
            WatchEvent::Known(version, watchers) => {
                for watcher in watchers {
                    watched.listener(&mut self.index, now, watcher).stored_in = Some(version);
                }
            }
            WatchEvent::Connected { watcher, pings } => {
                let Listener { watcher, link, .. } =
                    *watched.listener(&mut self.index, now, watcher);
                watched.change_listener(&mut self.index, &watcher.id(), |listener| {
                    listener.link = Some(sender.link);
                    listener.gone_at = if pings { now + watcher.timeout } else { Instant::NEVER };
                });
                if link != Some(sender.link) {
                    // What was sent on another connection may not have arrived.
                    let missed = watched.notifications.iter();
                    let missed = missed.filter(|(_, n)| n.silent.contains(&watcher.id()));
                    out.extend(missed.map(|(id, notification)| WatchMessage {
                        to: sender.link,
                        message: notification.message(*id, &watcher),
                    }));
                }
            }
            WatchEvent::Left(ids) => ids.iter().for_each(|id| self.remove(watched, id, out)),
            WatchEvent::Deleted => {
                out.extend(watched.listeners.values().filter_map(Listener::goodbye));
                let awaited = watched.notifications.values().flat_map(|it| &it.silent);
                for id in BTreeSet::from_iter(watched.listeners.keys().chain(awaited).copied()) {
                    self.remove(watched, &id, out);
                }
            }
            WatchEvent::Notify { id, cookie, timeout, payload } => {
                let notification = Notification {
                    sender,
                    cookie,
                    payload,
                    ends_at: now + timeout,
                    silent: watched.listeners.keys().copied().collect(),
                    answers: Vec::new(),
                };
                for listener in watched.listeners.values() {
                    let message = notification.message(id, &listener.watcher);
                    out.extend(listener.link.map(|to| WatchMessage { to, message }));
                }
                let (pg, object) = &*watched.object;
                self.notified.add(pg.pool, &object.nspace, notification.bytes());
                self.index.add_notification(&watched.object, id, notification.ends_at);
                watched.notifications.insert(id, notification);
                if watched.listeners.is_empty() {
                    self.finish(watched, id, out);
                }
            }
            WatchEvent::Answered { id, cookie, reply } => {
                let watcher = (sender.client, cookie);
                // A watcher whose answer is too much to keep counts as silent.
                let (pg, object) = &*watched.object;
                let fits = reply.len() <= NOTIFICATION_BYTES
                    || self.check_room(*pg, object, 0, reply.len()).is_ok();
                if let Some(notification) = watched.notifications.get_mut(&id).filter(|_| fits)
                    && notification.silent.remove(&watcher)
                {
                    self.notified.add(pg.pool, &object.nspace, reply.len());
                    notification.answers.push((watcher, reply));
                    if notification.silent.is_empty() {
                        self.finish(watched, id, out);
                    }
                }
            }
        }
    }

    /// Removes a watcher, and ends the notifications that waited only for it.
    fn remove(&mut self, watched: &mut Watched, id: &WatcherId, out: &mut Vec<WatchMessage>) {
        watched.take_listener(&mut self.index, id);
        let ended = watched.notifications.iter_mut().filter_map(|(number, notification)| {
            (notification.silent.remove(id) && notification.silent.is_empty()).then_some(*number)
        });
        Vec::from_iter(ended).into_iter().for_each(|number| self.finish(watched, number, out));
    }

    /// Ends a notification, and sends the result to its client.
    fn finish(&mut self, watched: &mut Watched, id: u64, out: &mut Vec<WatchMessage>) {
        let Some(notification) = watched.notifications.remove(&id) else { return };
        self.index.remove_notification(&watched.object, id, notification.ends_at);
        let (pg, object) = &*watched.object;
        self.notified.remove(pg.pool, &object.nspace, notification.bytes());
        out.push(notification.result(id));
    }

    fn find(&self, object: &ObjectId, watcher: &WatcherId) -> Option<&Listener> {
        self.objects.get(object)?.listeners.get(watcher)
    }

    pub fn is_connected(&self, object: &ObjectId, watcher: &WatcherId) -> bool {
        self.find(object, watcher).is_some_and(|listener| listener.link.is_some())
    }

    /// What spares a request of this watcher from reading the list of all.
    pub fn hint(&self, object: &ObjectId, watcher: &WatcherId) -> Option<Hint> {
        let listener = self.find(object, watcher)?;
        Some(Hint::Stored(listener.stored_in?, listener.watcher))
    }

    /// The connection is gone. Its watchers may reconnect until their timeouts.
    pub fn on_closed(&mut self, now: Instant, link: Link) {
        for (id, object) in self.index.watchers_of(link) {
            let Some(watched) = self.objects.get_mut(&object) else { continue };
            watched.change_listener(&mut self.index, &id, |listener| {
                listener.link = None;
                listener.gone_at = listener.gone_at.min(now + listener.watcher.timeout);
            });
        }
    }

    /// Makes the watchers at a `banned` address expire now.
    pub fn ban(&mut self, now: Instant, banned: impl Fn(&EntityAddr) -> bool) {
        for watched in self.objects.values_mut() {
            let gone = watched.listeners.iter().filter(|(_, l)| banned(&l.watcher.client.addr));
            for id in Vec::from_iter(gone.map(|(id, _)| *id)) {
                watched.change_listener(&mut self.index, &id, |listener| listener.gone_at = now);
            }
        }
    }

    /// Makes these watchers of `object` expire now.
    pub fn ban_on(&mut self, now: Instant, object: &ObjectId, banned: &[WatcherId]) {
        let Some(watched) = self.objects.get_mut(object) else { return };
        for id in banned {
            watched.change_listener(&mut self.index, id, |listener| listener.gone_at = now);
        }
    }

    /// Ends some of the notifications and watches whose time is over. Returns the watchers that each object has to forget.
    pub fn expire(
        &mut self,
        now: Instant,
        out: &mut Vec<WatchMessage>,
    ) -> BTreeMap<Rc<ObjectId>, Vec<Watcher>> {
        let mut gone = BTreeMap::<_, Vec<_>>::new();
        for _ in 0..TIMERS_PER_TURN {
            let Some((timer, object)) = self.index.take_due(now) else { break };
            self.with(object, |this, watched| match timer {
                Timer::Notification(id) => this.finish(watched, id, out),
                Timer::Watcher(id) => {
                    // Notifications wait until its removal is durable. Until then it may return, and would not know of a gap.
                    let Some(listener) = watched.take_listener(&mut this.index, &id) else {
                        return;
                    };
                    out.extend(listener.goodbye());
                    gone.entry(watched.object.clone()).or_default().push(listener.watcher);
                }
            });
        }
        gone
    }

    /// Takes the objects of a PG whose hash passes `test` out of the table and the index.
    fn take(&mut self, pg: PgId, test: impl Fn(u32) -> bool) -> Vec<Watched> {
        let range = Rc::new((pg, HObject::min()))..=Rc::new((pg, HObject::max()));
        let taken = self.objects.extract_if(range, |object, _| test(object.1.hash));
        let taken: Vec<Watched> = taken.map(|(_, watched)| watched).collect();
        for Watched { object, listeners, notifications } in &taken {
            listeners.values().for_each(|listener| self.index.remove_listener(object, listener));
            for (id, notification) in notifications {
                self.index.remove_notification(object, *id, notification.ends_at);
            }
        }
        taken
    }

    /// Objects with a hash that `child` holds belong to that from now on.
    pub fn split(&mut self, parent: PgId, child: PgId, is_theirs: impl Fn(u32) -> bool) {
        for watched in self.take(parent, is_theirs) {
            let object = Rc::new((child, watched.object.1.clone()));
            for listener in watched.listeners.values() {
                self.index.add_listener(&object, listener);
            }
            for (id, notification) in &watched.notifications {
                self.index.add_notification(&object, *id, notification.ends_at);
            }
            self.objects.insert(object.clone(), Watched { object, ..watched });
        }
    }

    /// Another OSD is the PG's primary now; clients go there.
    pub fn forget(&mut self, pg: PgId) {
        for watched in self.take(pg, |_| true) {
            let bytes = watched.notifications.values().map(Notification::bytes).sum();
            self.notified.remove(pg.pool, &watched.object.1.nspace, bytes);
        }
    }
}
