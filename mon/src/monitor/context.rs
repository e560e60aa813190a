//! What the parts of a monitor share: the connections, the replicated log, the services, and the effects of the current
//! input. A part owns its own state, and borrows the [`Context`] for one call.

use super::callers::{Callers, is_remote};
use super::startup::{Config, StartError, load_services};
use crate::kv::KvMap;
use crate::log::Log;
use crate::manager;
use crate::osd_service::OsdService;
use crate::services::Services;
use crate::session::{Session, Sessions, parse_caps};
use messenger::Message;
use messenger::auth::{AuthMethod, PeerCaps};
use messenger::caps::MonCaps;
use messenger::messages::TypedMessage;
use messenger::messages::quorum::Forwarded;
use messenger::table::{Messenger, MessengerConfig, PeerInfo};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::{ConnId, Effect, LogLevel};
use types::time::Now;
use types::timeouts::GRACE;
use types::{EntityKind, EntityName, Instant};

pub type Effects = Vec<Effect<()>>;

/// The largest request of a client. Requests travel on between monitors, inside forwarded messages and log entries,
/// and those must stay far below the messenger's limits.
const REQUEST_BYTES_MAX: usize = 16 << 20;
/// The longest pause between attempts to connect to another monitor.
const REDIAL: Duration = Duration::from_secs(1);

/// Where reloaded services get their OSDMaps.
pub enum Maps {
    /// The ones in memory are those of the store.
    Keep,
    Load,
}

pub struct Context {
    /// The time of the current input.
    pub now: Now,
    /// The driver's list of effects, for the duration of an input.
    pub fx: Effects,
    pub config: Config,
    pub messenger: Messenger,
    /// The source of session keys for renewed tickets.
    pub rng: ChaCha12Rng,
    pub services: Services,
    pub log: Log,
    /// The sessions of clients and daemons. At the leader they include those of `callers`.
    pub sessions: Sessions,
    pub callers: Callers,
    /// The sessions of the other monitors that have been admitted.
    pub peer_names: BTreeMap<ConnId, String>,
    pub next_tick: Instant,
    /// Whether the sessions of metadata servers have to be compared with the FSMap again.
    pub is_mds_check_due: bool,
    has_exited: bool,
}

impl Context {
    pub fn new(config: Config, store: KvMap, seed: [u8; 32]) -> Result<Self, StartError> {
        let mut renewal_seed = seed;
        renewal_seed[0] ^= 0xa5;
        let mut rng = ChaCha12Rng::from_seed(renewal_seed);
        let osd = OsdService::load(&store, &Default::default());
        let services = load_services(&config, &store, &mut rng, osd, None)?;
        let name = EntityName::new(EntityKind::Mon, services.mon.rank() as i64);
        let mut messenger_config = MessengerConfig::new(name, config.addrs.clone());
        messenger_config.features_required_of_clients = types::features::REQUIRED_OF_CLIENTS;
        messenger_config.client_message_bytes_max = Some(REQUEST_BYTES_MAX);
        messenger_config.lossless_peers = vec![EntityKind::Mon];
        messenger_config.limits.backoff_max = REDIAL;
        // After a longer outage, a new connection is ready long before TCP retransmits on the old.
        messenger_config.limits.dead_after = GRACE;
        messenger_config.limits.keepalive_interval = GRACE / 3;
        if let Some(addrs) = manager::addrs(&config.addrs) {
            messenger_config.also_at = addrs;
            messenger_config.also_as = Some(EntityKind::Mgr);
        }
        Ok(Self {
            now: Now { mono: Instant::ZERO, wall: Default::default() },
            fx: Vec::new(),
            messenger: Messenger::new(messenger_config, seed),
            rng,
            services,
            log: Log::load(store, &config.name).map_err(StartError::Decode)?,
            config,
            sessions: Sessions::default(),
            callers: Callers::default(),
            peer_names: BTreeMap::new(),
            next_tick: Instant::ZERO,
            is_mds_check_due: false,
            has_exited: false,
        })
    }

    /// Loads the services from the committed state again. Staged edits and the leader's soft state are dropped.
    pub fn reload_services(&mut self, maps: Maps) -> Result<(), StartError> {
        let osd = match maps {
            Maps::Keep => Ok(self.services.osd.committed()),
            Maps::Load => OsdService::load(self.log.state(), &self.services.budget),
        };
        let central = matches!(maps, Maps::Keep).then(|| self.services.config.committed());
        let mut new = load_services(&self.config, self.log.state(), &mut self.rng, osd, central)?;
        let old = &mut self.services;
        new.auth.keep_ids(&old.auth);
        new.catch_up.keep_confirmation(&old.catch_up);
        new.mon.sessions = std::mem::take(&mut old.mon.sessions);
        new.mon.rooms = std::mem::take(&mut old.mon.rooms);
        new.mon.stuck_disks = std::mem::take(&mut old.mon.stuck_disks);
        new.mon.versions = std::mem::take(&mut old.mon.versions);
        new.mon.hosts = std::mem::take(&mut old.mon.hosts);
        new.image_usage = std::mem::take(&mut old.image_usage);
        new.longest_turn = old.longest_turn;
        new.mon.metrics_addr = old.mon.metrics_addr;
        new.config.keep_overrides(&old.config);
        new.obey_configuration();
        self.services = new;
        Ok(())
    }

    /// Whether this monitor holds the leader's lease.
    pub fn leads(&self) -> bool {
        self.log.leads(self.now.mono)
    }

    /// Whether edits wait for the next log entry. Only a leader makes one.
    pub fn is_editing(&self) -> bool {
        self.services.has_staged() && self.leads()
    }

    /// The session with another monitor.
    pub fn peer(&self, name: &str) -> Option<ConnId> {
        self.peer_names.iter().find(|(_, peer)| *peer == name).map(|(conn, _)| *conn)
    }

    /// Sends on a connection, or through the monitor that has the session.
    pub fn send(&mut self, conn: ConnId, msg: Message) {
        if is_remote(conn) {
            let msg = messenger::oversized::fit_reply(msg, &self.messenger.config().limits);
            self.send_back(conn, 0, Some(msg));
        } else {
            self.messenger.send(self.now, conn, msg, &mut self.fx);
        }
    }

    /// Sends to a session at another monitor. A `number` other than 0 completes that request.
    pub fn send_back(&mut self, conn: ConnId, number: u64, message: Option<Message>) {
        let Some((peer, session)) = self.callers.origin_of(conn) else { return };
        let forwarded = Forwarded { session, number, committed: self.log.committed(), message };
        self.send(peer, forwarded.into_message(0));
    }

    /// Returns a message's share of the receive budget.
    pub fn release(&mut self, conn: ConnId, charge: usize) {
        self.messenger.release(conn, charge, &mut self.fx);
    }

    /// Registers an authenticated client or daemon. `manager` is whether it connected to the manager's address.
    pub fn open_session(&mut self, conn: ConnId, peer: PeerInfo, manager: bool) {
        // The manager's commands are the monitor's, and a ticket for the manager lacks the `mon` capabilities.
        let caps = if !manager {
            parse_caps(&peer.caps)
        } else if peer.method == AuthMethod::None {
            MonCaps::allow_all()
        } else {
            let entity = self.services.auth.get(&peer.auth_name);
            let text = entity.and_then(|e| e.caps.get("mon")).cloned().unwrap_or_default();
            parse_caps(&PeerCaps { text, ..PeerCaps::default() })
        };
        let session = Session { peer, caps, manager };
        if !manager && !self.sessions.contains_key(&conn) {
            self.services.mon.on_session(session.kind(), session.peer.features);
        }
        self.sessions.insert(conn, session);
    }

    pub fn remove_session(&mut self, conn: ConnId) {
        self.services.service_map.on_closed(conn);
        if let Some(session) = self.sessions.remove(conn).filter(|session| !session.manager) {
            self.is_mds_check_due |= session.kind() == EntityKind::Mds;
            self.services.mon.on_session_gone(session.kind(), session.peer.features);
        }
    }

    /// Removes the sessions at the monitors whose connections `is_gone` selects.
    pub fn remove_callers(&mut self, is_gone: impl Fn(ConnId) -> bool) {
        for conn in self.callers.remove_all(is_gone) {
            self.remove_session(conn);
        }
    }

    /// Adds a line to the cluster log.
    pub fn note(&mut self, level: u16, text: String) {
        let mon = &self.services.mon;
        let rank = EntityName::new(EntityKind::Mon, mon.rank() as i64);
        let who = (EntityKind::Mon as u32, mon.name.as_str());
        self.services.log.note(self.now.wall, who, rank, level, text);
    }

    /// Adds a decision to the cluster log, and to this daemon's own log, which outlasts it.
    pub fn note_decision(&mut self, text: String) {
        self.log_line(LogLevel::Info, text.clone());
        self.note(crate::log_service::priority::INFO, text);
    }

    /// Adds lines to the audit channel of the cluster log.
    pub fn audit(&mut self, lines: Vec<String>) {
        let Services { log, mon, .. } = &mut self.services;
        lines.into_iter().for_each(|line| log.audit(self.now.wall, (&mon.name, mon.rank()), line));
    }

    /// Writes to this daemon's own log.
    pub fn log_line(&mut self, level: LogLevel, text: String) {
        self.fx.push(Effect::Log { level, text });
    }

    /// Stops after an error that leaves the state in memory unreliable.
    pub fn fail(&mut self, text: String) {
        self.log_line(LogLevel::Error, text);
        self.exit(1);
    }

    pub fn exit(&mut self, code: i32) {
        self.has_exited = true;
        self.fx.push(Effect::Exit { code });
    }

    pub fn has_exited(&self) -> bool {
        self.has_exited
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::{AuthConfig, MkfsParams, mkfs};
    use messenger::auth::crypto::CryptoKey;
    use types::{EntityAddrVec, UTime};

    /// The context of the only monitor of a new cluster.
    pub fn context() -> Context {
        let addrs = EntityAddrVec::parse("v2:127.0.0.1:3300").unwrap();
        let key = CryptoKey::new(UTime::default(), [1; 16]);
        let params = MkfsParams {
            fsid: Default::default(),
            now: UTime::default(),
            mons: vec![("a".into(), addrs.clone())],
            admin_key: key,
            mon_key: key,
            osds: Vec::new(),
            entities: Vec::new(),
            chooseleaf_type: 0,
            config: Vec::new(),
        };
        let mut store = KvMap::new();
        crate::kv::apply(&mut store, &mkfs(&params).unwrap());
        let (auth, hostname, options) = (AuthConfig::default(), String::new(), BTreeMap::new());
        let mut cx = Context::new(
            Config { name: "a".into(), addrs, auth, hostname, options },
            store,
            [0; 32],
        )
        .unwrap();
        // A new monitor begins by reserving global IDs.
        commit(&mut cx);
        cx
    }

    /// Opens a session with all capabilities.
    pub fn session(cx: &mut Context, id: u64, kind: EntityKind) -> ConnId {
        let peer = crate::session::tests::peer(PeerCaps {
            allow_all: true,
            text: String::new(),
            edition: 0,
        });
        cx.open_session(ConnId(id), PeerInfo { name: EntityName::new(kind, 0), ..peer }, false);
        ConnId(id)
    }

    /// Commits a new OSDMap epoch in which `flag` is toggled.
    pub fn toggle_flag(cx: &mut Context, flag: u32) {
        cx.services.osd.edit().flags ^= flag;
        commit(cx);
    }

    #[test]
    fn a_new_leader_keeps_its_committed_maps_and_drops_its_edits() {
        let mut cx = context();
        toggle_flag(&mut cx, maps::map_flags::NOOUT);
        let map = cx.services.osd.map().clone();
        cx.services.osd.edit().flags = 0;
        cx.reload_services(Maps::Keep).unwrap();
        assert!(std::rc::Rc::ptr_eq(&map, cx.services.osd.map()) && !cx.services.osd.has_edits());
    }

    #[test]
    fn a_new_leader_keeps_the_versions_of_the_other_monitors() {
        let mut cx = context();
        cx.services.mon.versions.insert("b".into(), "earlier".into());
        cx.reload_services(Maps::Keep).unwrap();
        assert_eq!(cx.services.mon.version_of("b"), "earlier");
    }

    fn commit(cx: &mut Context) {
        let (mut changes, drafting) = cx.services.stage(cx.now.wall);
        if let Some(drafting) = drafting {
            cx.services.osd.stage_draft(drafting.finish().unwrap(), &mut changes);
        }
        cx.services.apply(&changes).unwrap();
    }
}
