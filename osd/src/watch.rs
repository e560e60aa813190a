//! Watchers of objects and notifications, as one shard's primary copies know them: connections and
//! timers. A state machine without I/O; who watches what for good is stored with the object
//! ([`crate::ops::watch`]).
//!
//! A watcher that is silent for its timeout is gone. A notification ends when all watchers have answered,
//! or when its time is over; then its client hears who answered what and who did not.

#[cfg(test)]
mod tests;

use crate::ops::watch::{WatchEvent, Watcher};
use bytes::Bytes;
use messenger::message::Data;
use messenger::messages::WatchNotify;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::put_blob;
use types::errno::ETIMEDOUT;
use types::node::{ConnId, CoreId};
use types::{Encode, EntityAddr, EntityName, HObject, Instant, PgId};

/// Payloads and answers of notifications that a shard keeps, bytes. Above it clients have to try again.
const NOTIFIED_BYTES_MAX: usize = 64 << 20;

/// A client's connection, and the core that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
/// One client may watch an object under several cookies.
type WatcherId = (EntityName, u64);

#[derive(Debug)]
struct Listener {
    watcher: Watcher,
    /// `None` after a change of primary, until the client comes again.
    link: Option<Link>,
    gone_at: Instant,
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

#[derive(Debug, Default)]
struct Watched {
    listeners: BTreeMap<WatcherId, Listener>,
    notifications: BTreeMap<u64, Notification>,
}

#[derive(Debug)]
pub struct Watches {
    objects: BTreeMap<ObjectId, Watched>,
    /// Nothing is due before.
    due: Instant,
    notified_bytes: usize,
    /// Number of the next notification.
    notifications: u32,
}

impl Default for Watches {
    fn default() -> Self {
        Self { objects: BTreeMap::new(), due: Instant::NEVER, notified_bytes: 0, notifications: 1 }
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
        self.payload.len() + self.answers.iter().map(|(_, answer)| answer.len()).sum::<usize>()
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
    fn drop_listener(&mut self, id: &WatcherId) -> Option<Listener> {
        for notification in self.notifications.values_mut() {
            notification.silent.remove(id);
        }
        self.listeners.remove(id)
    }

    /// Notifications that all have answered, or whose time is over, are told to their clients. Returns
    /// the bytes that they held.
    fn finish(&mut self, now: Instant, out: &mut Vec<WatchMessage>) -> usize {
        let mut freed = 0;
        self.notifications.retain(|id, notification| {
            let ended = notification.silent.is_empty() || notification.ends_at <= now;
            if ended {
                out.push(notification.result(*id));
                freed += notification.bytes();
            }
            !ended
        });
        freed
    }

    fn is_idle(&self) -> bool {
        self.listeners.is_empty() && self.notifications.is_empty()
    }
}

impl Watches {
    /// Another notification would be too much to keep.
    pub fn is_full(&self) -> bool {
        self.notified_bytes >= NOTIFIED_BYTES_MAX
    }
    /// The first of `count` numbers for notifications that no others of this shard have.
    pub fn take_numbers(&mut self, count: u32) -> u32 {
        let first = self.notifications;
        self.notifications = first.wrapping_add(count);
        first
    }
    pub fn next_deadline(&self) -> Instant {
        self.due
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
        let mut watched = self.objects.remove(&object).unwrap_or_default();
        for event in events {
            match event {
                WatchEvent::Known(watchers) => {
                    for watcher in watchers {
                        let gone_at = now + watcher.timeout;
                        let new = || Listener { watcher, link: None, gone_at };
                        let id = (watcher.client.name, watcher.cookie);
                        watched.listeners.entry(id).or_insert_with(new);
                        self.due = self.due.min(gone_at);
                    }
                }
                WatchEvent::Connected { watcher, pings } => {
                    let id = (watcher.client.name, watcher.cookie);
                    let watcher = watched.listeners.get(&id).map_or(watcher, |l| l.watcher);
                    let gone_at = if pings { now + watcher.timeout } else { Instant::NEVER };
                    let link = Some(sender.link);
                    let before = watched.listeners.insert(id, Listener { watcher, link, gone_at });
                    self.due = self.due.min(gone_at);
                    if before.is_none_or(|before| before.link != link) {
                        // What was said to it on another connection may not have arrived.
                        let missed = watched.notifications.iter();
                        let missed = missed.filter(|(_, n)| n.silent.contains(&id));
                        out.extend(missed.map(|(notification, n)| WatchMessage {
                            to: sender.link,
                            message: n.message(*notification, &watcher),
                        }));
                    }
                }
                WatchEvent::Left { cookie } => {
                    watched.drop_listener(&(sender.client, cookie));
                }
                WatchEvent::Deleted => {
                    let ids: Vec<WatcherId> = watched.listeners.keys().copied().collect();
                    let gone = ids.iter().filter_map(|id| watched.drop_listener(id));
                    out.extend(gone.filter_map(|listener| listener.goodbye()));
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
                    self.notified_bytes += notification.bytes();
                    self.due = self.due.min(notification.ends_at);
                    watched.notifications.insert(id, notification);
                }
                WatchEvent::Answered { id, cookie, reply } => {
                    let watcher = (sender.client, cookie);
                    if let Some(notification) = watched.notifications.get_mut(&id)
                        && notification.silent.remove(&watcher)
                    {
                        self.notified_bytes += reply.len();
                        notification.answers.push((watcher, reply));
                    }
                }
            }
        }
        self.notified_bytes -= watched.finish(now, out);
        if !watched.is_idle() {
            self.objects.insert(object, watched);
        }
    }

    pub fn is_connected(&self, object: &ObjectId, watcher: &WatcherId) -> bool {
        let listener = self.objects.get(object).and_then(|watched| watched.listeners.get(watcher));
        listener.is_some_and(|listener| listener.link.is_some())
    }

    /// The connection is gone. Who watches by it may come again until its time is over.
    pub fn on_closed(&mut self, now: Instant, link: Link) {
        for watched in self.objects.values_mut() {
            for listener in watched.listeners.values_mut().filter(|l| l.link == Some(link)) {
                listener.link = None;
                listener.gone_at = listener.gone_at.min(now + listener.watcher.timeout);
                self.due = self.due.min(listener.gone_at);
            }
        }
    }

    /// Ends what is over by now. Returns watchers that are gone, which their objects are to forget:
    /// those that were silent for too long, and those at an address that is `banned`.
    pub fn expire(
        &mut self,
        now: Instant,
        banned: impl Fn(&EntityAddr) -> bool,
        out: &mut Vec<WatchMessage>,
    ) -> Vec<(ObjectId, Watcher)> {
        let mut gone = Vec::new();
        self.due = Instant::NEVER;
        for (object, watched) in &mut self.objects {
            let is_gone = |l: &Listener| l.gone_at <= now || banned(&l.watcher.client.addr);
            let over = watched.listeners.iter().filter(|(_, listener)| is_gone(listener));
            for id in over.map(|(id, _)| *id).collect::<Vec<_>>() {
                let Some(listener) = watched.drop_listener(&id) else { continue };
                out.extend(listener.goodbye());
                gone.push((object.clone(), listener.watcher));
            }
            self.notified_bytes -= watched.finish(now, out);
            let silences = watched.listeners.values().map(|listener| listener.gone_at);
            let ends = watched.notifications.values().map(|notification| notification.ends_at);
            self.due = silences.chain(ends).fold(self.due, Instant::min);
        }
        self.objects.retain(|_, watched| !watched.is_idle());
        gone
    }

    /// Objects with a hash that `child` holds belong to that from now on.
    pub fn split(&mut self, parent: PgId, child: PgId, is_theirs: impl Fn(u32) -> bool) {
        let goes = |(pg, object): &ObjectId| *pg == parent && is_theirs(object.hash);
        let all = std::mem::take(&mut self.objects).into_iter();
        self.objects = all
            .map(|(id, watched)| if goes(&id) { ((child, id.1), watched) } else { (id, watched) })
            .collect();
    }

    /// Another OSD is the PG's primary now; clients go there.
    pub fn forget(&mut self, pg: PgId) {
        let gone = |(id, _): &ObjectId| *id == pg;
        let notifications = self.objects.iter().filter(|(object, _)| gone(object));
        let notifications = notifications.flat_map(|(_, watched)| watched.notifications.values());
        self.notified_bytes -= notifications.map(Notification::bytes).sum::<usize>();
        self.objects.retain(|object, _| !gone(object));
    }
}
