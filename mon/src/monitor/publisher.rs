//! Publishing: sessions subscribe to maps, to their configuration and to the cluster log, and get each committed change.
//!
//! OSDs get new OSDMaps one after the other, at a bounded rate. When 10,000 OSDs boot, each has to learn of all others:
//! 10 GB, encrypted for each session. Sent at once, that would exhaust the monitor's memory and block commits for many
//! seconds. An OSD that is served late gets several epochs in one message, or already has them from a peer.

use super::context::Context;
use super::files::{self, is_fs_map};
use super::pacer::Pacer;
use crate::barrier::{Barriers, Read, Serial};
use crate::config_service::Placement;
use crate::services::Services;
use crate::session::Session;
use crate::{log_service, manager};
use messenger::Message;
use messenger::messages::{self, Subscribe, SubscribeItem, TypedMessage, config_changes};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::node::ConnId;
use types::{Epoch, Instant};

/// A client that asks for one newer OSDMap also gets those of this period. It asks because an OSD does not reply, and the
/// next map often only marks that OSD down; librados would ask for the following one seconds later.
const OSD_MAPS_PERIOD: Duration = Duration::from_secs(30);
const BYTES_PER_SECOND: f64 = 200e6;
/// The cost of a message beside its maps, in bytes.
const MESSAGE_BYTES: usize = 2000;
/// The time before a session whose send queue is half full is looked at again.
const SLOW_RECEIVER_PAUSE: Duration = Duration::from_millis(2);
/// The time to resolve and send one option.
const PER_OPTION: Duration = Duration::from_nanos(1200);

#[derive(Default)]
struct Subscriber {
    /// Each subscription by name, with the first version that the session is missing.
    items: BTreeMap<String, SubscribeItem>,
    /// The subscriptions are paused until this read barrier has passed.
    barrier: Serial,
    /// The end of [`OSD_MAPS_PERIOD`].
    osd_maps_until: Instant,
    /// The digest of the last configuration that it was sent.
    config_sent: Option<[u8; 32]>,
    /// The versions from which that was resolved. With thousands of options, resolving them after each commit is slow.
    config_versions: Option<(u64, Option<u32>)>,
    /// Whether it takes changes in place of a whole configuration.
    takes_changes: bool,
    /// The last change in the configuration's log that it was sent, and its place then.
    config_base: Option<(u64, Placement)>,
    /// The host that the session reported, for masks of the central configuration.
    hostname: String,
}

#[derive(Default)]
pub struct Publisher {
    subscribers: BTreeMap<ConnId, Subscriber>,
    /// The sessions of OSDs that may be missing a map.
    pacer: Pacer,
    /// The sessions whose new configuration the budget has deferred.
    config_due: BTreeSet<ConnId>,
}

impl Publisher {
    pub fn subscribe(
        &mut self,
        cx: &mut Context,
        barriers: &mut Barriers,
        conn: ConnId,
        request: Subscribe,
    ) {
        let Some(session) = cx.sessions.get(&conn) else { return };
        let subscriber = self.subscribers.entry(conn).or_default();
        if !cx.leads() && request.what.iter().any(|(what, item)| asks_for_newest(what, *item)) {
            subscriber.barrier = barriers.begin();
            barriers.hold(cx.now.mono, subscriber.barrier, conn, Read::Subscriptions);
        }
        if std::mem::replace(&mut subscriber.hostname, request.hostname) != subscriber.hostname {
            subscriber.config_versions = None;
        }
        subscriber.takes_changes |= request.what.contains_key(config_changes::SUBSCRIPTION);
        let mut begins_log = false;
        for (what, mut item) in request.what {
            // A session follows the log at one level, and one file system: the last that it asked for.
            match what.as_str() {
                // No client can work without these.
                "monmap" | "osdmap" if !session.may_subscribe(&what) => {
                    let why = format!("its mon capabilities do not allow reading the {what}");
                    cx.messenger.log_rejection(cx.now, conn, &why, &mut cx.fx);
                    continue;
                }
                what if !session.may_subscribe(what) => continue,
                what if log_service::followed(what).is_some() => {
                    if item.start == 0 {
                        item.start = cx.services.log.newest() + 1;
                        begins_log = true;
                    }
                    subscriber.items.retain(|old, _| log_service::followed(old).is_none());
                }
                what if is_fs_map(what) && what.starts_with("mdsmap") => {
                    subscriber.items.retain(|old, _| !old.starts_with("mdsmap"));
                }
                "osdmap" => subscriber.osd_maps_until = cx.now.mono + OSD_MAPS_PERIOD,
                "monmap" | "config" | "mgrmap" => {}
                what if is_fs_map(what) => {}
                _ => continue,
            }
            subscriber.items.insert(what, item);
        }
        if begins_log {
            // The client learns its position, and continues from there if it changes monitors before the first line.
            cx.send(conn, log_message(&cx.services, Vec::new()));
        }
        self.publish_to(cx, barriers, conn);
    }

    pub fn on_session_closed(&mut self, conn: ConnId) {
        self.subscribers.remove(&conn);
    }

    /// Sends every subscriber what has been committed.
    pub fn publish(&mut self, cx: &mut Context, barriers: &Barriers) {
        cx.services.budget.renew();
        for conn in self.subscribers.keys().copied().collect::<Vec<_>>() {
            self.publish_to(cx, barriers, conn);
        }
        self.send_osd_maps(cx);
    }

    pub fn publish_to(&mut self, cx: &mut Context, barriers: &Barriers, conn: ConnId) {
        for message in self.updates(cx, barriers, conn) {
            cx.send(conn, message);
        }
    }

    /// Sends deferred configurations, as far as the budget allows. Each rule of `osd qos` is an option of every OSD.
    pub fn send_configs(&mut self, cx: &mut Context, barriers: &Barriers) {
        cx.services.budget.renew();
        while !self.config_due.is_empty() && !cx.services.budget.must_defer() {
            let conn = self.config_due.pop_first().expect("it is not empty");
            self.publish_to(cx, barriers, conn);
        }
    }

    /// Sends OSDMaps to as many OSDs as the rate allows.
    pub fn send_osd_maps(&mut self, cx: &mut Context) {
        let half_queue = cx.messenger.config().limits.send_queue_bytes / 2;
        while let Some(conn) = self.pacer.next(cx.now.mono) {
            let subscriber = self.subscribers.get_mut(&conn);
            let Some(item) = subscriber.and_then(|s| s.items.get_mut("osdmap")) else { continue };
            let start = Epoch(item.start as u32);
            let (messages, next) = match cx.services.osd.old_epochs_from(start) {
                // A long history is sent as fast as the OSD takes it.
                Some(_) if cx.messenger.send_room(conn) < half_queue => {
                    self.pacer.pay(cx.now.mono, SLOW_RECEIVER_PAUSE);
                    (Vec::new(), start)
                }
                Some((message, next)) => (vec![message], next),
                None => (cx.services.osd.messages_from(start), cx.services.osd.next_epoch()),
            };
            item.start = item.start.max(next.0.into());
            if next < cx.services.osd.next_epoch() {
                self.pacer.add(conn);
            }
            for message in messages {
                let bytes = (message.front.len() + MESSAGE_BYTES) as f64;
                self.pacer.pay(cx.now.mono, Duration::from_secs_f64(bytes / BYTES_PER_SECOND));
                cx.send(conn, message);
            }
        }
    }

    pub fn next_deadline(&self) -> Instant {
        self.pacer.next_deadline()
    }

    /// The newest OSDMap that a session has, if it subscribes to them.
    pub fn osd_map_epoch(&self, conn: ConnId) -> Option<Epoch> {
        let item = self.subscribers.get(&conn)?.items.get("osdmap")?;
        Some(Epoch(item.start.saturating_sub(1) as u32))
    }

    /// The sessions that wait for maps without which they cannot reach their daemons.
    pub fn map_subscribers(&self) -> impl Iterator<Item = ConnId> {
        let is_map = |what: &String| what == "osdmap" || what.starts_with("mdsmap");
        self.subscribers
            .iter()
            .filter(move |(_, s)| s.items.keys().any(is_map))
            .map(|(conn, _)| *conn)
    }

    /// Returns what a session is missing, and advances its subscriptions.
    fn updates(&mut self, cx: &mut Context, barriers: &Barriers, conn: ConnId) -> Vec<Message> {
        let (services, mut messages) = (&mut cx.services, Vec::new());
        let subscriber = self.subscribers.get_mut(&conn).filter(|s| barriers.has_passed(s.barrier));
        let Some((subscriber, session)) = subscriber.zip(cx.sessions.get(&conn)) else {
            return messages;
        };
        // Clients leave a monitor at the first MonMap without it, and would miss the replies in flight.
        let is_removed = services.mon.map.rank_of(&services.mon.name).is_none();
        for (what, mut item) in std::mem::take(&mut subscriber.items) {
            let newest = versions(services, &what).0;
            let is_due = what == "config" || item.start <= newest;
            let sent = match what.as_str() {
                what if !is_due || what == "monmap" && is_removed => None,
                what if is_fs_map(what) => files::map_update(services, session, what, item.start)
                    .map(|(epoch, message)| {
                        messages.push(message);
                        epoch.0.into()
                    }),
                "osdmap" if session.osd().is_some() && !item.once => {
                    self.pacer.add(conn);
                    None
                }
                // The first configuration of a client never waits. That of an OSD has all rules.
                "config"
                    if subscriber.config_versions.map_or(session.osd().is_some(), |old| {
                        old != config_versions(services)
                    }) && services.budget.must_defer() =>
                {
                    self.config_due.insert(conn);
                    None
                }
                what => {
                    let is_first_config = what == "config" && subscriber.config_versions.is_none();
                    if is_first_config && session.osd().is_some() {
                        messages.extend(services.osd.purged_snaps().map(|it| it.into_message(0)));
                    }
                    messages.extend(subscriber.update(services, session, what, item.start));
                    Some(newest)
                }
            };
            item.start = sent.map_or(item.start, |version| version + 1);
            let continues = what == "osdmap" && cx.now.mono < subscriber.osd_maps_until;
            if sent.is_none() || !item.once || continues {
                subscriber.items.insert(what, item);
            }
        }
        messages
    }
}

impl Subscriber {
    /// The messages with the versions of `what` from `start` on.
    fn update(
        &mut self,
        services: &mut Services,
        session: &Session,
        what: &str,
        start: u64,
    ) -> Vec<Message> {
        let message = match (what, log_service::followed(what)) {
            ("osdmap", _) => return services.osd.messages_from(Epoch(start as u32)),
            ("monmap", _) => Some(mon_map_message(services)),
            ("mgrmap", _) => {
                Some(messages::MgrMapUpdate { map: manager::map(&services.mon) }.into_message(0))
            }
            (_, Some(level)) => {
                let viewer = session.viewer(&services.auth);
                let mut lines = services.log.since(start, level);
                lines.retain(|line| viewer.sees_line(line));
                (!lines.is_empty()).then(|| log_message(services, lines))
            }
            (_, None) => {
                let versions = Some(config_versions(services));
                if std::mem::replace(&mut self.config_versions, versions) == versions {
                    return Vec::new();
                }
                let (crush, name) = (services.osd.crush(), &session.peer.auth_name);
                let (config, placement) =
                    (&services.config, services.config.placement_of(crush, name, &self.hostname));
                let base = self.config_base.replace((config.log.last(), placement.clone()));
                let base = base.filter(|(_, then)| self.takes_changes && *then == placement);
                if let Some(changes) =
                    base.and_then(|(last, _)| config.changes_for(name, &placement, last))
                {
                    services
                        .budget
                        .charge(PER_OPTION, 1 + changes.set.len() + changes.removed.len());
                    self.config_sent = None;
                    return Vec::from_iter((!changes.is_empty()).then(|| changes.into_message(0)));
                }
                let resolved = services.config.resolve(crush, name, &self.hostname).into_iter();
                let options: BTreeMap<_, _> = resolved
                    .map(|(name, (_, value))| (name.to_owned(), value.to_owned()))
                    .collect();
                services.budget.charge(PER_OPTION, options.len());
                let message = messages::ConfigUpdate { options }.into_message(0);
                let digest = Sha256::digest(&message.front).into();
                (self.config_sent.replace(digest) != Some(digest)).then_some(message)
            }
        };
        message.into_iter().collect()
    }
}

/// The versions of everything on which the configuration of a session depends.
fn config_versions(services: &Services) -> (u64, Option<u32>) {
    let Services { config, osd, .. } = services;
    (config.version, config.has_masks().then(|| osd.map().crush_version))
}

/// The newest and the oldest version of a map or of the cluster log.
pub fn versions(services: &Services, what: &str) -> (u64, u64) {
    match what {
        "osdmap" => (services.osd.epoch().0.into(), services.osd.oldest().0.into()),
        "monmap" => (services.mon.map.epoch.0.into(), 1),
        "mgrmap" => (manager::epoch(&services.mon).0.into(), 1),
        what if log_service::followed(what).is_some() => (services.log.newest(), 1),
        what if is_fs_map(what) => (services.fs.map().epoch.0.into(), 1),
        _ => (1, 1),
    }
}

pub fn mon_map_message(services: &Services) -> Message {
    messages::MonMapUpdate { monmap: services.mon.encoded.clone() }.into_message(0)
}

fn log_message(services: &Services, entries: Vec<messages::LogEntry>) -> Message {
    let (version, fsid) = (services.log.newest(), services.mon.map.fsid);
    messages::Log { version, fsid, entries }.into_message(0)
}

/// Whether a subscriber takes the first reply for the current state. One that names a version, or follows the cluster
/// log, gets a stream that can only be late.
fn asks_for_newest(what: &str, item: SubscribeItem) -> bool {
    what == "config" || item.start == 0 && log_service::followed(what).is_none()
}

#[cfg(test)]
mod tests {
    use super::super::context::tests::{context, session, toggle_flag};
    use super::*;
    use maps::map_flags::NOOUT;
    use types::EntityKind;

    fn subscribed(kind: EntityKind, what: &str, once: bool) -> (Context, Publisher, ConnId) {
        let (mut cx, mut publisher) = (context(), Publisher::default());
        let conn = session(&mut cx, 1, kind);
        let what = [(what.to_owned(), SubscribeItem { start: 0, once })].into();
        let request = Subscribe { what, hostname: String::new() };
        publisher.subscribe(&mut cx, &mut Barriers::default(), conn, request);
        (cx, publisher, conn)
    }

    #[test]
    fn a_client_that_asks_for_one_map_gets_those_of_a_period() {
        let (mut cx, mut publisher, conn) = subscribed(EntityKind::Client, "osdmap", true);
        let counts = [1, 31, 32].map(|seconds| {
            cx.now.mono = Instant::ZERO + Duration::from_secs(seconds);
            assert!(publisher.updates(&mut cx, &Barriers::default(), conn).is_empty());
            toggle_flag(&mut cx, NOOUT);
            publisher.updates(&mut cx, &Barriers::default(), conn).len()
        });
        assert_eq!(counts, [1, 1, 0]);
    }

    #[test]
    fn an_osd_gets_its_maps_through_the_pacer() {
        let (mut cx, mut publisher, conn) = subscribed(EntityKind::Osd, "osdmap", false);
        assert_eq!(publisher.osd_map_epoch(conn), Some(Epoch(0)));
        publisher.send_osd_maps(&mut cx);
        assert_eq!(publisher.osd_map_epoch(conn), Some(cx.services.osd.epoch()));
        publisher.on_session_closed(conn);
        assert_eq!(publisher.map_subscribers().count(), 0);
    }

    #[test]
    fn an_unchanged_configuration_is_not_sent_again() {
        let (mut cx, mut publisher, conn) = subscribed(EntityKind::Client, "config", false);
        assert!(publisher.updates(&mut cx, &Barriers::default(), conn).is_empty());
    }
}
