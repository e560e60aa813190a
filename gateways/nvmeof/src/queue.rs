//! One queue: who is connected to it, and whether that host has authenticated.

use crate::auth::{self, Authenticator, Failure, Verdict};
use crate::flow::{Flow, Job, QUEUE_ENTRIES_MAX, Reply, TRANSFER_BYTES_MAX};
use crate::hop::{Path, Served};
use crate::presence::Presence;
use crate::spec::{Command, Connect, Identity, Status, fabrics};
use crate::volumes::{Namespaces, Origin};
use bytes::Bytes;
use nvmeof_config::{DISCOVERY_NQN, Host, Listener};
use rand_chacha::rand_core::Rng;
use std::rc::Rc;
use std::time::Duration;
use types::Instant;

/// A host has this long to connect and to authenticate.
const SETUP_LIMIT: Duration = Duration::from_secs(30);
/// Until then it may have this many commands, with this much data each.
const SETUP_COMMANDS_MAX: usize = 4;
const SETUP_BYTES_MAX: usize = 8 << 10;

pub enum Role {
    Unconnected,
    /// The Connect command of an I/O queue, which waits for the core of its controller.
    Joining(Box<Job>),
    Admin,
    Io(Namespaces),
}

/// What Connect has established.
pub struct Association {
    pub identity: Identity,
    pub controller: u16,
}

/// Why a host may not use a subsystem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("there is no such subsystem")]
    Subsystem,
    #[error("the subsystem has no listener at this address")]
    Listener,
    #[error("the subsystem does not admit this host; `ceph nvmeof host add` allows it")]
    Host,
}

impl From<Refusal> for Reply {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Host => Status::INVALID_HOST.into(),
            _ => (Status::NO_SUCH_SUBSYSTEM, Connect::BAD_SUBSYSTEM).into(),
        }
    }
}

pub struct Queue {
    pub path: Path,
    pub flow: Flow,
    pub presence: Rc<Presence>,
    pub role: Role,
    pub association: Option<Rc<Association>>,
    authenticator: Authenticator,
    /// When the queue is closed unless it is connected and authenticated, or `None` once it is.
    setup_ends_at: Option<Instant>,
}

impl Queue {
    pub fn new(now: Instant, path: Path, flow: Flow, presence: Presence) -> Self {
        Self {
            path,
            flow,
            presence: Rc::new(presence),
            role: Role::Unconnected,
            association: None,
            authenticator: Authenticator::default(),
            setup_ends_at: Some(now + SETUP_LIMIT),
        }
    }

    pub fn is_set_up(&self) -> bool {
        self.setup_ends_at.is_none()
    }

    pub fn setup_ends_at(&self) -> Instant {
        self.setup_ends_at.unwrap_or(Instant::NEVER)
    }

    /// The controller of an I/O queue that has joined it.
    pub fn io_controller(&self) -> Option<u16> {
        self.association
            .as_ref()
            .filter(|_| matches!(self.role, Role::Io(_)))
            .map(|of| of.controller)
    }

    /// The sender of this queue's commands.
    pub fn origin(&self) -> Origin {
        let host = self.association.as_ref().map(|of| of.identity.host_id).unwrap_or_default();
        Origin { host, permit: self.presence.clone() }
    }

    /// Queues a command. Returns false if the host has more commands than it may.
    pub fn push(&mut self, command: Command, capsule: Result<Bytes, Status>) -> bool {
        let (commands_max, bytes_max) = match self.is_set_up() {
            true => (QUEUE_ENTRIES_MAX, TRANSFER_BYTES_MAX),
            false => (SETUP_COMMANDS_MAX, SETUP_BYTES_MAX),
        };
        self.flow.push(command, capsule, bytes_max);
        self.flow.outstanding() <= commands_max
    }

    /// Checks that the configuration lets this host use this subsystem at this queue's address.
    pub fn check_access(&self, identity: &Identity, served: &Served) -> Result<(), Refusal> {
        if identity.subsystem == DISCOVERY_NQN {
            return Ok(());
        }
        let subsystem =
            served.config.subsystems.get(&identity.subsystem).ok_or(Refusal::Subsystem)?;
        let is_here = |listener: &Listener| {
            let Path { transport, local, .. } = self.path;
            (listener.transport, listener.address.ip(), listener.address.port())
                == (transport, local.ip().to_canonical(), local.port())
                && listener.gateway == served.gateway
        };
        if !subsystem.listeners.iter().any(is_here) {
            return Err(Refusal::Listener);
        }
        if subsystem.admits(&identity.host) { Ok(()) } else { Err(Refusal::Host) }
    }

    /// Ends Connect successfully, and returns its reply.
    pub fn establish(&mut self, role: Role, expires_at: Instant, served: &Served) -> Reply {
        let association = self.association.as_ref().expect("Connect has named the controller");
        let must_authenticate = keys(&association.identity, served).is_some();
        let flag = if must_authenticate { Connect::MUST_AUTHENTICATE } else { 0 };
        self.setup_ends_at.take_if(|_| !must_authenticate);
        self.presence.expire_at(expires_at);
        self.role = role;
        Reply::result(u64::from(association.controller) | flag)
    }

    /// Runs Authentication Send or Receive. After a failure, the queue must be closed behind the reply.
    pub fn authenticate(
        &mut self,
        command: &Command,
        data: &[u8],
        served: &Served,
        random: &mut dyn Rng,
    ) -> (Reply, Option<Failure>) {
        let identity = self.association.as_ref().map(|association| &association.identity);
        let Some((identity, host)) =
            identity.and_then(|identity| Some((identity, keys(identity, served)?)))
        else {
            return (Status::SEQUENCE_ERROR.into(), None);
        };
        let (reply, verdict) = match command.fabrics_type() {
            _ if !auth::is_dhchap(command) => (Status::INVALID_FIELD.into(), Verdict::Undecided),
            Some(fabrics::AUTH_SEND) => {
                (Reply::DONE, self.authenticator.send(data, identity, host, random))
            }
            _ => match self.authenticator.receive() {
                Some((message, verdict)) => (Reply::data(message), verdict),
                None => (Status::SEQUENCE_ERROR.into(), Verdict::Undecided),
            },
        };
        match verdict {
            Verdict::Failed(failure) => return (reply, Some(failure)),
            Verdict::Passed => self.setup_ends_at = None,
            Verdict::Undecided => {}
        }
        (reply, None)
    }
}

/// The secrets of a host that must authenticate.
fn keys<'a>(identity: &Identity, served: &'a Served) -> Option<&'a Host> {
    let host = served.config.subsystems.get(&identity.subsystem)?.hosts.get(&identity.host)?;
    host.key.is_some().then_some(host)
}
