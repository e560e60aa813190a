//! A controller: one host's association with one subsystem. It lives on the core of its admin queue, and ends with it.

mod events;
mod features;
mod identify;
mod ids;
mod logs;

pub use ids::Ids;

use crate::flow::{QUEUE_ENTRIES_MAX, Reply};
use crate::hop::{ControllerReport, Hop, NamespaceNotice, Path, Served};
use crate::reservations::NoticeLog;
use crate::spec::{ALL_NAMESPACES, Command, Connect, Identity, Status, admin, fabrics, property};
use events::{Event, Events};
use features::Features;
use nvmeof_config::{DISCOVERY_NQN, Subsystem};
use std::collections::BTreeSet;
use std::time::Duration;
use types::Instant;
use types::node::{ConnId, CoreId};

/// A discovery controller without keep-alive ends this long after it was made.
const DISCOVERY_LIFETIME: Duration = Duration::from_secs(120);
/// A host sends no keep-alives while it authenticates, and Linux before 6.7 none until all of its queues are connected. So
/// a controller waits at least this long until it has an I/O queue, before which no write can be outstanding.
const SETUP_PATIENCE: Duration = Duration::from_secs(30);
const ENABLE: u32 = 1;
const SHUT_DOWN: u32 = 3 << 14;
/// The flag of Set Features.
const SAVE: u32 = 1 << 31;
/// The queue size, contiguous queues, a timeout of 7.5 s, and the NVM command set.
const CAPABILITIES: u64 = (QUEUE_ENTRIES_MAX as u64 - 1) | 1 << 16 | 15 << 24 | 1 << 37;

const CHANGED_NAMESPACES_LOG: u8 = Event::Namespaces.log();
const PATHS_LOG: u8 = Event::Paths.log();
const DISCOVERY_LOG: u8 = Event::Discovery.log();
const RESERVATIONS_LOG: u8 = Event::Reservations.log();

pub struct Controller {
    id: u16,
    pub admin_queue: ConnId,
    identity: Identity,
    path: Path,
    /// The property that the host writes.
    configuration: u32,
    features: Features,
    events: Events,
    expires_at: Instant,
    /// The host has sent no Keep Alive since it created or reset the controller.
    is_starting: bool,
    changed_namespaces: BTreeSet<u32>,
    path_changes: u64,
    notices: NoticeLog,
    /// The cores that may have I/O queues of this controller.
    cores: BTreeSet<CoreId>,
    /// Event requests that have ended early, each with its reply unless it gets no completion.
    aborted: Vec<(Command, Option<Reply>)>,
}

impl Controller {
    pub fn new(now: Instant, id: u16, admin_queue: ConnId, connect: &Connect, path: Path) -> Self {
        let mut controller = Self {
            id,
            admin_queue,
            identity: connect.identity.clone(),
            path,
            configuration: 0,
            features: Features::new(connect.keep_alive_ms),
            events: Events::default(),
            expires_at: Instant::NEVER,
            is_starting: true,
            changed_namespaces: BTreeSet::new(),
            path_changes: 0,
            notices: NoticeLog::default(),
            cores: BTreeSet::new(),
            aborted: Vec::new(),
        };
        controller.keep_alive(now, &mut Vec::new());
        controller
    }

    /// When the keep-alive timer ends.
    pub fn expires_at(&self) -> Instant {
        self.expires_at
    }

    pub fn report(&self) -> ControllerReport {
        ControllerReport { id: self.id, identity: self.identity.clone(), path: self.path }
    }

    fn is_discovery(&self) -> bool {
        self.identity.subsystem == DISCOVERY_NQN
    }

    fn is_ready(&self) -> bool {
        self.configuration & (ENABLE | SHUT_DOWN) == ENABLE
    }

    /// Decides whether an I/O queue on `core` may connect, as [`Hop::Joined`] reports it. Until the host's first Keep
    /// Alive, each queue that joins counts as one.
    pub fn join(
        &mut self,
        now: Instant,
        core: CoreId,
        queue: u16,
        identity: &Identity,
        hops: &mut Vec<(CoreId, Hop)>,
    ) -> Result<Instant, (Status, u64)> {
        if *identity != self.identity {
            return Err((Status::INVALID_CONNECT_PARAMETER, Connect::BAD_CONTROLLER));
        }
        if self.is_discovery() || queue > self.features.io_queues {
            return Err((Status::INVALID_CONNECT_PARAMETER, Connect::BAD_QUEUE));
        }
        if !self.is_ready() {
            return Err((Status::SEQUENCE_ERROR, 0));
        }
        self.cores.insert(core);
        if self.is_starting && now < self.expires_at {
            self.keep_alive(now, hops);
        }
        Ok(self.expires_at)
    }

    pub fn end_io_queues(&mut self, hops: &mut Vec<(CoreId, Hop)>) {
        let cores = std::mem::take(&mut self.cores);
        hops.extend(cores.into_iter().map(|core| (core, Hop::Reset { controller: self.id })));
    }

    /// Runs a command of the admin queue. It returns `None` for an event request, which [`Controller::next_completion`]
    /// completes.
    pub fn execute(
        &mut self,
        now: Instant,
        command: &Command,
        served: &Served,
        hops: &mut Vec<(CoreId, Hop)>,
    ) -> Result<Option<Reply>, Status> {
        let subsystem = served.config.subsystems.get(&self.identity.subsystem);
        let reply = match (command.opcode(), command.fabrics_type()) {
            (_, Some(fabrics::PROPERTY_GET)) => Reply::result(self.property(command.dword(11))?),
            (_, Some(fabrics::PROPERTY_SET)) if command.dword(11) == property::CONFIGURATION => {
                self.set_configuration(command.dword(12), hops);
                self.keep_alive(now, hops);
                Reply::DONE
            }
            (_, Some(fabrics::PROPERTY_SET)) => return Err(Status::INVALID_FIELD),
            (_, Some(_)) => return Err(Status::INVALID_OPCODE),
            (admin::KEEP_ALIVE, _) => {
                self.is_starting = false;
                self.keep_alive(now, hops);
                Reply::DONE
            }
            _ if !self.is_ready() => return Err(Status::SEQUENCE_ERROR),
            (admin::IDENTIFY, _) => Reply::data(identify::identify(
                command,
                self.id,
                &self.identity.subsystem,
                subsystem,
            )?),
            (admin::GET_LOG_PAGE, _) => Reply::data(self.read_log(command, served, subsystem)?),
            (admin::GET_FEATURES | admin::SET_FEATURES, _)
                if command.dword(10) as u8 == features::NOTICE_MASK =>
            {
                self.notice_mask(command, subsystem.ok_or(Status::INVALID_FIELD)?)?
            }
            (admin::GET_FEATURES, _) => self.feature(command.dword(10) as u8)?,
            (admin::SET_FEATURES, _) => self.set_feature(now, command, hops)?,
            (admin::EVENT_REQUEST, _) => return self.events.add_request(*command).map(|()| None),
            (admin::ABORT, _) => {
                self.abort(command.dword(10) as u16, (command.dword(10) >> 16) as u16)
            }
            _ => return Err(Status::INVALID_OPCODE),
        };
        Ok(Some(reply))
    }

    /// Returns an event request that has ended, and its reply unless it gets no completion.
    pub fn next_completion(&mut self) -> Option<(Command, Option<Reply>)> {
        self.aborted.pop().or_else(|| {
            let (request, result) = self.events.next_announcement()?;
            Some((request, Some(Reply::result(result))))
        })
    }

    pub fn on_notice(
        &mut self,
        NamespaceNotice { subsystem, namespace, notice }: &NamespaceNotice,
    ) {
        if (subsystem, notice.host) == (&self.identity.subsystem, self.identity.host_id) {
            self.notices.add(*namespace, *notice);
            self.announce_notices();
        }
    }

    fn announce_notices(&mut self) {
        if self.notices.has_pages() {
            self.events.raise(Event::Reservations);
        }
    }

    /// Raises the events of a change of the configuration.
    pub fn configure(&mut self, old: &Served, new: &Served) {
        if self.is_discovery() {
            let entries = |served| self.discoverable(served);
            if entries(old) != entries(new) {
                self.events.raise(Event::Discovery);
            }
            return;
        }
        let [before, after] =
            [old, new].map(|served| served.config.subsystems.get(&self.identity.subsystem));
        if let Some((before, after)) =
            before.zip(after).filter(|(a, b)| a.namespaces != b.namespaces)
        {
            let ids = before.namespaces.keys().chain(after.namespaces.keys());
            self.changed_namespaces
                .extend(ids.filter(|id| before.namespaces.get(id) != after.namespaces.get(id)));
            for (id, old) in &before.namespaces {
                if after.namespaces.get(id).is_none_or(|new| new.uuid != old.uuid) {
                    self.notices.forget(*id);
                }
            }
            self.path_changes += 1;
            self.events.raise(Event::Namespaces);
        }
        if old.is_cut_off != new.is_cut_off {
            self.path_changes += 1;
            self.events.raise(Event::Paths);
        }
    }

    fn discoverable<'a>(&self, served: &'a Served) -> Vec<(&'a str, &'a nvmeof_config::Listener)> {
        logs::discoverable(&served.config, &self.identity.host, self.path.transport)
    }

    fn keep_alive(&mut self, now: Instant, hops: &mut Vec<(CoreId, Hop)>) {
        let patience =
            self.features.patience().or(self.is_discovery().then_some(DISCOVERY_LIFETIME));
        let awaits_queues = self.is_starting && self.cores.is_empty() && !self.is_discovery();
        let least = if !self.is_ready() || awaits_queues { SETUP_PATIENCE } else { Duration::ZERO };
        self.expires_at = patience.map_or(Instant::NEVER, |patience| now + patience.max(least));
        let alive =
            || Hop::Alive { controller: self.id, heard_at: now, expires_at: self.expires_at };
        hops.extend(self.cores.iter().map(|core| (*core, alive())));
    }

    fn property(&self, offset: u32) -> Result<u64, Status> {
        const SHUTDOWN_COMPLETE: u32 = 2 << 2;
        let shutdown = if self.configuration & SHUT_DOWN != 0 { SHUTDOWN_COMPLETE } else { 0 };
        Ok(match offset {
            property::CAPABILITIES => CAPABILITIES,
            property::VERSION => identify::VERSION.into(),
            property::CONFIGURATION => self.configuration.into(),
            property::STATUS => (self.configuration & ENABLE | shutdown).into(),
            _ => return Err(Status::INVALID_FIELD),
        })
    }

    fn set_configuration(&mut self, value: u32, hops: &mut Vec<(CoreId, Hop)>) {
        let was_ready = self.is_ready();
        self.configuration = value;
        if was_ready && !self.is_ready() {
            self.end_io_queues(hops);
            self.is_starting = true;
            // The host has forgotten these requests, and may use their IDs for other commands.
            self.aborted.extend(self.events.take_requests().into_iter().map(|it| (it, None)));
            (self.events, self.features) =
                (Events::default(), Features::new(self.features.keep_alive_ms));
        }
    }

    fn read_log(
        &mut self,
        command: &Command,
        served: &Served,
        subsystem: Option<&Subsystem>,
    ) -> Result<Vec<u8>, Status> {
        const GROUPS_ONLY: u32 = 1 << 8;
        const RETAIN_EVENT: u32 = 1 << 15;
        let (id, flags) = (command.dword(10) as u8, command.dword(10));
        let dwords = u64::from(flags >> 16 | command.dword(11) << 16) + 1;
        if 4 * dwords > command.data_len() as u64 {
            return Err(Status::INVALID_SGL_LENGTH);
        }
        let mut page = match (id, subsystem) {
            (DISCOVERY_LOG, None) => {
                logs::discovery(served.config.epoch, &self.discoverable(served))
            }
            (logs::ERRORS, Some(_)) => logs::errors(),
            (logs::HEALTH, Some(_)) => logs::health(),
            (logs::FIRMWARE_SLOTS, Some(_)) => logs::firmware_slots(),
            (logs::EFFECTS, Some(_)) => logs::effects(),
            (CHANGED_NAMESPACES_LOG, Some(_)) => logs::changed_namespaces(&self.changed_namespaces),
            (RESERVATIONS_LOG, Some(_)) => self.notices.take_page(),
            (PATHS_LOG, Some(_)) => {
                let listed = subsystem.filter(|_| flags & GROUPS_ONLY == 0);
                logs::paths(self.path_changes, !served.is_cut_off, listed)
            }
            _ => return Err(Status::INVALID_LOG_PAGE),
        };
        let offset = command.qword(12);
        // Hosts read the ANA log at its largest possible size, in parts.
        if !offset.is_multiple_of(4) || offset > page.len() as u64 && id != PATHS_LOG {
            return Err(Status::INVALID_FIELD);
        }
        if flags & RETAIN_EVENT == 0 {
            self.events.clear(id);
            self.announce_notices();
            if id == CHANGED_NAMESPACES_LOG {
                self.changed_namespaces.clear();
            }
        }
        Ok(page.split_off(offset.min(page.len() as u64) as usize))
    }

    fn feature(&self, id: u8) -> Result<Reply, Status> {
        match id {
            features::EVENTS => Ok(Reply::result(self.events.enabled.into())),
            features::HOST_ID => Ok(Reply::data(self.identity.host_id.to_vec())),
            _ => self
                .features
                .get(id)
                .map(|value| Reply::result(value.into()))
                .ok_or(Status::INVALID_FIELD),
        }
    }

    fn set_feature(
        &mut self,
        now: Instant,
        command: &Command,
        hops: &mut Vec<(CoreId, Hop)>,
    ) -> Result<Reply, Status> {
        let (id, value) = (command.dword(10) as u8, command.dword(11));
        match id {
            _ if command.dword(10) & SAVE != 0 => return Err(Status::FEATURE_NOT_SAVEABLE),
            // Connect has set the host's ID, and the number of queues is fixed by the first of them.
            features::HOST_ID => return Err(Status::SEQUENCE_ERROR),
            features::QUEUES if !self.cores.is_empty() => return Err(Status::SEQUENCE_ERROR),
            features::EVENTS => self.events.enabled = value,
            _ => _ = self.features.set(id, value).ok_or(Status::INVALID_FIELD)?,
        }
        if id == features::KEEP_ALIVE {
            self.keep_alive(now, hops);
        }
        self.feature(id)
    }

    /// Reads or sets the kinds of reservation notices that are masked for a namespace.
    fn notice_mask(&mut self, command: &Command, subsystem: &Subsystem) -> Result<Reply, Status> {
        let (wanted, is_set) = (command.namespace(), command.opcode() == admin::SET_FEATURES);
        let is_for_all = is_set && wanted == ALL_NAMESPACES;
        if !is_for_all && !subsystem.namespaces.contains_key(&wanted) {
            return Err(Status::INVALID_FIELD);
        }
        if is_set && command.dword(10) & SAVE != 0 {
            return Err(Status::FEATURE_NOT_SAVEABLE);
        }
        for id in subsystem.namespaces.keys().filter(|id| is_set && (is_for_all || **id == wanted))
        {
            self.notices.set_mask(*id, command.dword(11));
        }
        Ok(Reply::result(self.notices.mask(wanted).into()))
    }

    /// Only event requests are aborted. An I/O command may be at an OSD already, so it runs to its end.
    fn abort(&mut self, queue: u16, id: u16) -> Reply {
        let request = if queue == 0 { self.events.take_request(id) } else { None };
        self.aborted.extend(request.map(|it| (it, Some(Status::ABORT_REQUESTED.into()))));
        Reply::result(request.is_none().into())
    }
}
