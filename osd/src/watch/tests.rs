//! Watchers and notifications by hand, without a store.

use super::*;
use crate::ops::Caller;
use std::time::Duration;
use types::{HObject, PoolId};

const PG: PgId = PgId { pool: PoolId(1), seed: 0 };
const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(30);

struct World {
    watches: Watches,
    now: Instant,
    told: Vec<WatchMessage>,
}

fn client(number: i64) -> EntityName {
    EntityName::client(number as u64)
}
fn addr(number: i64) -> EntityAddr {
    EntityAddr { nonce: number as u32, ..EntityAddr::default() }
}
fn watcher(number: i64) -> Watcher {
    let client = Caller { name: client(number), addr: addr(number) };
    Watcher { client, cookie: 10 + number as u64, timeout: TIMEOUT }
}
fn connected(number: i64) -> WatchEvent {
    WatchEvent::Connected { watcher: watcher(number), pings: true }
}
fn notify(id: u64) -> WatchEvent {
    WatchEvent::Notify { id, cookie: 5, timeout: 5 * SECOND, payload: Bytes::from_static(b"news") }
}
fn answer(id: u64, number: i64) -> WatchEvent {
    let reply = Bytes::from(format!("from {number}"));
    WatchEvent::Answered { id, cookie: watcher(number).cookie, reply }
}

impl World {
    fn new() -> Self {
        Self { watches: Watches::default(), now: Instant(1), told: Vec::new() }
    }
    /// Client `number` sends this over its connection of the same number.
    fn send(&mut self, number: i64, event: WatchEvent) {
        self.send_by(number as u64, number, vec![event]);
    }
    fn send_by(&mut self, conn: u64, number: i64, events: Vec<WatchEvent>) {
        let link = Link { core: CoreId(0), conn: ConnId(conn) };
        let sender = Sender { link, client: client(number), version: 3 };
        let object = (PG, HObject::head(PG.pool, "", "", "o"));
        self.watches.apply(self.now, object, sender, events, &mut self.told);
    }
    /// Numbers of the watchers that are gone.
    fn pass(&mut self, time: Duration) -> Vec<i64> {
        self.now = self.now + time;
        let gone = self.watches.expire(self.now, &mut self.told);
        gone.values().flatten().map(|watcher| watcher.client.name.num).collect()
    }
    /// What clients have heard since: connection, opcode, result.
    fn heard(&mut self) -> Vec<(u64, u8, i32)> {
        let told = self.told.drain(..);
        told.map(|t| (t.to.conn.0, t.message.opcode, t.message.return_code)).collect()
    }
}

const NOTIFY: u8 = WatchNotify::NOTIFY;
const COMPLETE: u8 = WatchNotify::COMPLETE;
const DISCONNECT: u8 = WatchNotify::DISCONNECT;

fn keeps_no_bytes(watches: &Watches) -> bool {
    watches.notified.has_room(PG.pool, "", NOTIFIED_BYTES_MAX)
}

#[test]
fn a_notification_ends_when_all_have_answered() {
    let mut w = World::new();
    w.send(9, notify(1));
    assert_eq!(w.heard(), [(9, COMPLETE, 0)], "there is no watcher to wait for");
    w.send(1, connected(1));
    w.send(2, connected(2));
    w.send(9, notify(2));
    assert_eq!(w.heard(), [(1, NOTIFY, 0), (2, NOTIFY, 0)]);
    w.send(1, answer(2, 1));
    w.send(1, answer(2, 1));
    w.send(1, answer(3, 1));
    assert_eq!(w.heard(), []);
    w.send(2, answer(2, 2));
    let data = w.told[0].message.data.to_bytes();
    assert_eq!(w.heard(), [(9, COMPLETE, 0)]);
    let mut expected = 2u32.to_vec();
    for number in [1, 2] {
        (number as u64).encode(&mut expected);
        watcher(number).cookie.encode(&mut expected);
        put_blob(&mut expected, format!("from {number}").as_bytes());
    }
    0u32.encode(&mut expected);
    assert_eq!(data, expected);
    assert!(keeps_no_bytes(&w.watches));
}

#[test]
fn the_silent_are_named_when_the_time_is_over() {
    let mut w = World::new();
    w.send(1, connected(1));
    w.send(2, connected(2));
    w.send(9, notify(1));
    w.send(2, answer(1, 2));
    w.heard();
    assert_eq!(w.watches.next_deadline(), w.now + 5 * SECOND);
    assert!(w.pass(4 * SECOND).is_empty() && w.heard().is_empty());
    assert!(w.pass(SECOND).is_empty(), "its watch goes on");
    let data = w.told[0].message.data.to_bytes();
    assert!(data.ends_with(&[1u32.to_vec(), 1u64.to_vec(), 11u64.to_vec()].concat()));
    assert_eq!(w.heard(), [(9, COMPLETE, ETIMEDOUT)]);
}

#[test]
fn a_watcher_that_is_silent_for_its_timeout_is_gone() {
    let mut w = World::new();
    w.send(1, connected(1));
    w.send(2, connected(2));
    assert!(w.pass(20 * SECOND).is_empty());
    w.send(2, connected(2));
    assert_eq!(w.watches.next_deadline(), w.now + 10 * SECOND);
    assert_eq!(w.pass(10 * SECOND), [1]);
    assert_eq!(w.heard(), [(1, DISCONNECT, 0)]);
    assert_eq!(w.pass(20 * SECOND), [2]);
    assert!(w.watches.objects.is_empty() && w.watches.next_deadline() == Instant::NEVER);
}

#[test]
fn a_watcher_without_pings_is_gone_after_its_connection() {
    let mut w = World::new();
    w.send(1, WatchEvent::Connected { watcher: watcher(1), pings: false });
    assert!(w.pass(1000 * SECOND).is_empty());
    w.watches.on_closed(w.now, Link { core: CoreId(1), conn: ConnId(1) });
    assert!(w.pass(TIMEOUT).is_empty(), "that was a connection of another core");
    w.watches.on_closed(w.now, Link { core: CoreId(0), conn: ConnId(1) });
    assert!(w.pass(29 * SECOND).is_empty());
    assert_eq!(w.pass(SECOND), [1]);
    assert_eq!(w.heard(), [], "there is no connection to say it");
}

/// After a change of primary: what is stored with the object names watchers that are not here yet.
#[test]
fn a_notification_waits_for_watchers_that_are_still_to_come() {
    let mut w = World::new();
    let known = || WatchEvent::Known(EVersion::default(), vec![watcher(1), watcher(2)]);
    w.send_by(9, 9, vec![known(), notify(1)]);
    assert_eq!(w.heard(), []);
    w.send_by(21, 1, vec![known(), connected(1)]);
    assert_eq!(w.heard(), [(21, NOTIFY, 0)]);
    w.send_by(21, 1, vec![connected(1)]);
    assert_eq!(w.heard(), [], "a ping is no new connection");
    w.send_by(22, 1, vec![connected(1)]);
    assert_eq!(w.heard(), [(22, NOTIFY, 0)], "the connection was lost, and perhaps the message");
    w.send(1, answer(1, 1));
    assert_eq!(w.pass(5 * SECOND), [0i64; 0]);
    assert_eq!(w.heard(), [(9, COMPLETE, ETIMEDOUT)]);
    assert_eq!(w.pass(25 * SECOND), [1, 2]);
}

#[test]
fn nothing_waits_for_a_watcher_that_has_left() {
    let mut w = World::new();
    w.send(1, connected(1));
    w.send(2, connected(2));
    w.send(9, notify(1));
    w.send(1, answer(1, 1));
    w.heard();
    w.send(2, WatchEvent::Left(vec![watcher(2).id()]));
    assert_eq!(w.heard(), [(9, COMPLETE, 0)]);
    w.send(1, WatchEvent::Deleted);
    assert_eq!(w.heard(), [(1, DISCONNECT, 0)]);
    assert!(w.watches.objects.is_empty() && w.watches.index.is_empty());
}

#[test]
fn a_notification_waits_for_an_expired_watcher_until_it_is_removed() {
    let left = WatchEvent::Left(vec![watcher(1).id()]);
    let (resent, complete) = ((1, NOTIFY, 0), (9, COMPLETE, 0));
    for (event, heard) in
        [(connected(1), resent), (left, complete), (WatchEvent::Deleted, complete)]
    {
        let mut w = World::new();
        w.send(9, WatchEvent::Known(EVersion::default(), vec![watcher(1)]));
        w.pass(TIMEOUT - SECOND);
        w.send(9, notify(1));
        assert_eq!(w.pass(SECOND), [1]);
        assert_eq!(w.heard(), []);
        w.send(1, event);
        assert_eq!(w.heard(), [heard]);
    }
}

#[test]
fn a_blocklisted_watcher_is_gone_at_once() {
    let mut w = World::new();
    w.send(1, connected(1));
    w.send(2, connected(2));
    w.watches.ban(w.now, |at| *at == addr(2));
    assert_eq!(w.pass(Duration::ZERO), [2]);
    assert_eq!(w.heard(), [(2, DISCONNECT, 0)]);
}

#[test]
fn what_another_primary_has_is_forgotten() {
    let mut w = World::new();
    w.send(1, connected(1));
    w.send(9, notify(1));
    assert!(!keeps_no_bytes(&w.watches));
    w.watches.forget(PgId { seed: 1, ..PG });
    assert_eq!(w.watches.objects.len(), 1);
    w.watches.forget(PG);
    assert!(w.watches.objects.is_empty() && keeps_no_bytes(&w.watches));
    assert!(w.watches.index.is_empty());
}

#[test]
fn timers_and_connections_follow_their_object_into_another_pg() {
    let mut w = World::new();
    w.send(1, WatchEvent::Connected { watcher: watcher(1), pings: false });
    w.send(9, notify(1));
    w.heard();
    let child = PgId { seed: 1, ..PG };
    w.watches.split(PG, child, |_| true);
    w.watches.on_closed(w.now, Link { core: CoreId(0), conn: ConnId(1) });
    let gone = w.watches.expire(w.now + TIMEOUT, &mut w.told);
    assert!(gone.keys().map(|object| object.0).eq([child]));
    assert_eq!(w.heard(), [(9, COMPLETE, ETIMEDOUT)]);
    assert!(w.watches.objects.is_empty() && w.watches.index.is_empty());
}

#[test]
fn no_notification_gets_the_id_of_an_earlier_one() {
    let mut watches = Watches::default();
    let takes = [(3, 1 << 32), (3, 1), (4, 1), (5, 1)];
    let ids = takes.map(|(epoch, count)| watches.take_ids(types::Epoch(epoch), count));
    assert_eq!(ids.map(|id| (id >> 32, id as u32)), [(3, 1), (4, 1), (4, 2), (5, 1)]);
}
