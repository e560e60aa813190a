//! The reservation commands, and the feature Reservation Persistence, which is also part of a namespace's state.

use super::state::{HostId, State, Type};
use crate::flow::Reply;
use crate::spec::{Command, Fields, Status, admin, nvm};

const PERSISTENCE: u8 = 0x83;
const IGNORE_KEY: u32 = 1 << 3;
const SAVE: u32 = 1 << 31;
/// The size of the report's header, and of each registrant in it.
const REPORT_ENTRY_BYTES: usize = 64;

/// A `key` is the host's current one. It is `None` if the host has asked to ignore it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    Register {
        action: Registration,
        persists: Option<bool>,
    },
    Acquire {
        key: u64,
        kind: Type,
    },
    /// Every preemption stops the victims' writes, so Preempt and Abort is the same.
    Preempt {
        key: u64,
        victim: u64,
        kind: Type,
    },
    Release {
        key: u64,
        code: u8,
    },
    Clear {
        key: u64,
    },
    Report {
        bytes: usize,
    },
    Persistence(Option<bool>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Registration {
    Add { new: u64 },
    Remove { key: Option<u64> },
    Replace { key: Option<u64>, new: u64 },
}

impl Request {
    /// Decodes a command of an I/O queue.
    pub fn of(command: &Command, data: &[u8]) -> Result<Self, Status> {
        let flags = command.dword(10);
        let key = |index: usize| {
            let bytes = data.get(8 * index..8 * index + 8);
            bytes.map(|bytes| bytes.u64_at(0)).ok_or(Status::INVALID_SGL_LENGTH)
        };
        let (code, ignores_key) = ((flags >> 8) as u8, flags & IGNORE_KEY != 0);
        let kind = Type::new(code).ok_or(Status::INVALID_FIELD);
        Ok(match (command.opcode(), flags & 7) {
            (nvm::RESERVATION_REPORT, _) => {
                let bytes = 4 * (flags as usize + 1);
                if command.dword(11) & 1 == 0 {
                    return Err(Status::HOST_ID_INCONSISTENT);
                }
                if bytes > command.data_len() {
                    return Err(Status::INVALID_SGL_LENGTH);
                }
                Self::Report { bytes }
            }
            (nvm::RESERVATION_REGISTER, action @ 0..=2) if flags >> 30 != 1 => {
                let (key, new) = ((!ignores_key).then_some(key(0)?), key(1)?);
                let action = match action {
                    0 => Registration::Add { new },
                    1 => Registration::Remove { key },
                    _ => Registration::Replace { key, new },
                };
                Self::Register { action, persists: (flags >> 30 != 0).then_some(flags >> 30 == 3) }
            }
            _ if ignores_key => return Err(Status::INVALID_FIELD),
            (nvm::RESERVATION_ACQUIRE, 0) => Self::Acquire { key: key(0)?, kind: kind? },
            (nvm::RESERVATION_ACQUIRE, 1 | 2) => {
                Self::Preempt { key: key(0)?, victim: key(1)?, kind: kind? }
            }
            (nvm::RESERVATION_RELEASE, 0) => Self::Release { key: key(0)?, code },
            (nvm::RESERVATION_RELEASE, 1) => Self::Clear { key: key(0)? },
            _ => return Err(Status::INVALID_FIELD),
        })
    }

    /// Decodes a command of the admin queue, if it reads or sets Reservation Persistence without saving it.
    pub fn of_admin(command: &Command) -> Option<Self> {
        match (command.opcode(), command.dword(10)) {
            (_, flags) if flags as u8 != PERSISTENCE || flags & SAVE != 0 => None,
            (admin::GET_FEATURES, _) => Some(Self::Persistence(None)),
            (admin::SET_FEATURES, _) => Some(Self::Persistence(Some(command.dword(11) & 1 == 1))),
            _ => None,
        }
    }

    /// Runs the command of `host`. After an error, `state` must be discarded.
    pub fn apply(self, state: &mut State, host: HostId) -> Result<Reply, Status> {
        if let Self::Acquire { key, .. }
        | Self::Preempt { key, .. }
        | Self::Release { key, .. }
        | Self::Clear { key } = self
        {
            state.check_key(&host, Some(key))?;
        }
        match self {
            Self::Register { action, persists } => {
                action.apply(state, host)?;
                state.persists = persists.unwrap_or(state.persists);
            }
            Self::Acquire { kind, .. } => state.acquire(host, kind)?,
            Self::Preempt { victim, kind, .. } => state.preempt(host, victim, kind)?,
            Self::Release { code, .. } => state.release(&host, code)?,
            Self::Clear { .. } => state.clear(&host),
            Self::Report { bytes } => return Ok(Reply::data(report(state, bytes))),
            Self::Persistence(new) => {
                state.persists = new.unwrap_or(state.persists);
                return Ok(Reply::result(state.persists.into()));
            }
        }
        if matches!(self, Self::Register { .. } | Self::Preempt { .. } | Self::Clear { .. }) {
            state.generation = state.generation.wrapping_add(1);
        }
        Ok(Reply::DONE)
    }
}

impl Registration {
    fn apply(self, state: &mut State, host: HostId) -> Result<(), Status> {
        match self {
            // All hosts without an ID would be one registrant.
            _ if host == HostId::default() => Err(Status::HOST_ID_NOT_INITIALIZED),
            Self::Add { new } if state.registrants().contains_key(&host) => {
                state.check_key(&host, Some(new))
            }
            Self::Add { new } | Self::Replace { key: None, new } => state.set_key(host, new),
            Self::Replace { key, new } => {
                state.check_key(&host, key).and_then(|()| state.set_key(host, new))
            }
            Self::Remove { key } => state.check_key(&host, key).map(|()| state.unregister(&host)),
        }
    }
}

/// The first `bytes` of the Reservation Status Extended data structure.
fn report(state: &State, bytes: usize) -> Vec<u8> {
    let registrants = state.registrants();
    let mut page = vec![0; (1 + registrants.len()) * REPORT_ENTRY_BYTES];
    page.set(0, state.generation.to_le_bytes()); // GEN
    page[4] = state.reservation_type().map_or(0, Type::code); // RTYPE
    page.set(5, (registrants.len() as u16).to_le_bytes()); // REGCTL
    page[9] = state.persists.into(); // PTPLS
    for (entry, (host, key)) in page.chunks_mut(REPORT_ENTRY_BYTES).skip(1).zip(registrants) {
        entry.set(0, u16::MAX.to_le_bytes()); // CNTLID: a registration outlives its controller
        entry[2] = state.is_holder(host).into(); // RCSTS
        entry.set(8, key.to_le_bytes()); // RKEY
        entry.set(16, host); // HOSTID
    }
    page.truncate(bytes);
    page
}
