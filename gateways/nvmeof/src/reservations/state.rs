//! The registrants and the reservation of a namespace, and the rules of the NVMe specification for changing them.

use crate::spec::Status;
use std::collections::BTreeMap;
use types::enc::{self, DecodeError, versioned};
use types::{Encode, Reader};

/// The most registrants of a namespace, which is also the number of notices that are kept.
pub const REGISTRANTS_MAX: usize = 128;

pub type HostId = [u8; 16];

/// The group of commands that a reservation may exclude.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

/// A reservation type, from 1 to 6. Odd ones exclude writes and even ones all access.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Type(u8);

impl Type {
    pub fn new(code: u8) -> Option<Self> {
        (1..=6).contains(&code).then_some(Self(code))
    }

    pub fn code(self) -> u8 {
        self.0
    }

    fn admits_registrants(self) -> bool {
        self.0 >= 3
    }

    fn is_held_by_all(self) -> bool {
        self.0 >= 5
    }
}

/// The values are the types of the log page, and the bits of the feature that masks them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoticeKind {
    RegistrationPreempted = 1,
    ReservationReleased = 2,
    ReservationPreempted = 3,
}

/// Tells the controllers of a host what another host's command has done to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notice {
    /// The version of the state to which the command was applied.
    pub version: u64,
    pub host: HostId,
    pub kind: NoticeKind,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    /// The version of the object that this was read from. It is not part of the encoding.
    pub version: u64,
    pub generation: u32,
    /// Persist Through Power Loss. It is only reported, because a cluster is never powered on without its state.
    pub persists: bool,
    /// The key of each registrant.
    keys: BTreeMap<HostId, u64>,
    /// The type and the host that has acquired it. That host is a registrant, unless all registrants hold the reservation.
    reservation: Option<(Type, HostId)>,
    /// The latest notices, for the gateways to deliver.
    notices: Vec<Notice>,
}

type Outcome = Result<(), Status>;

impl State {
    pub fn allows(&self, host: &HostId, access: Access) -> bool {
        self.reservation.is_none_or(|(kind, holder)| match access {
            Access::Read if kind.0 % 2 == 1 => true,
            _ if kind.admits_registrants() => self.keys.contains_key(host),
            _ => holder == *host,
        })
    }

    pub fn registrants(&self) -> &BTreeMap<HostId, u64> {
        &self.keys
    }

    pub fn reservation_type(&self) -> Option<Type> {
        self.reservation.map(|(kind, _)| kind)
    }

    /// Whether the registrant `host` holds the reservation.
    pub fn is_holder(&self, host: &HostId) -> bool {
        self.reservation.is_some_and(|(kind, holder)| kind.is_held_by_all() || holder == *host)
    }

    /// The notices of the changes that have followed `version`.
    pub fn notices_after(&self, version: u64) -> impl Iterator<Item = Notice> {
        self.notices.iter().copied().filter(move |notice| notice.version >= version)
    }

    /// Checks that `host` is a registrant, and has `key` if one is given.
    pub fn check_key(&self, host: &HostId, key: Option<u64>) -> Outcome {
        let own = self.keys.get(host).filter(|own| key.is_none_or(|key| key == **own));
        own.map(drop).ok_or(Status::RESERVATION_CONFLICT)
    }

    /// Registers `host`, or replaces its key.
    pub fn set_key(&mut self, host: HostId, key: u64) -> Outcome {
        if self.keys.len() >= REGISTRANTS_MAX && !self.keys.contains_key(&host) {
            return Err(Status::INTERNAL_ERROR);
        }
        self.keys.insert(host, key);
        Ok(())
    }

    pub fn unregister(&mut self, host: &HostId) {
        self.keys.remove(host);
        let is_unheld = |(kind, holder): &mut (Type, HostId)| {
            if kind.is_held_by_all() { self.keys.is_empty() } else { holder == host }
        };
        if self.reservation.take_if(is_unheld).is_some_and(|(kind, _)| kind.admits_registrants()) {
            self.notify_others(host, NoticeKind::ReservationReleased);
        }
    }

    pub fn acquire(&mut self, host: HostId, kind: Type) -> Outcome {
        let (held, _) = *self.reservation.get_or_insert((kind, host));
        if held == kind && self.is_holder(&host) {
            Ok(())
        } else {
            Err(Status::RESERVATION_CONFLICT)
        }
    }

    /// Removes the registrants that have `key`. If that is the holder's, `host` gets a reservation of this type instead.
    /// The key 0 names all holders of a reservation that all registrants hold.
    pub fn preempt(&mut self, host: HostId, key: u64, kind: Type) -> Outcome {
        let with_key = self.keys.iter().filter(|(_, own)| **own == key);
        let mut victims: Vec<HostId> = with_key.map(|(host, _)| *host).collect();
        let old = self.reservation_type();
        match self.reservation {
            Some((old, _)) if old.is_held_by_all() && key == 0 => {
                victims = self.keys.keys().copied().filter(|other| *other != host).collect();
                self.reservation = Some((kind, host));
            }
            Some((old, holder)) if !old.is_held_by_all() && victims.contains(&holder) => {
                // A holder that preempts itself only changes the type.
                victims.retain(|victim| *victim != host && holder != host);
                self.reservation = Some((kind, host));
            }
            Some(_) if key == 0 => return Err(Status::INVALID_FIELD),
            _ if victims.is_empty() => return Err(Status::RESERVATION_CONFLICT),
            _ => {}
        }
        for victim in victims {
            self.unregister(&victim);
            if victim != host {
                self.notify(victim, NoticeKind::RegistrationPreempted);
            }
        }
        if self.reservation_type() != old {
            self.notify_others(&host, NoticeKind::ReservationReleased);
        }
        Ok(())
    }

    /// A registrant that is no holder changes nothing, and succeeds.
    pub fn release(&mut self, host: &HostId, code: u8) -> Outcome {
        let Some(kind) = self.reservation_type().filter(|_| self.is_holder(host)) else {
            return Ok(());
        };
        if kind.0 != code {
            return Err(Status::INVALID_FIELD);
        }
        self.reservation = None;
        if kind.admits_registrants() {
            self.notify_others(host, NoticeKind::ReservationReleased);
        }
        Ok(())
    }

    pub fn clear(&mut self, host: &HostId) {
        self.notify_others(host, NoticeKind::ReservationPreempted);
        self.keys.clear();
        self.reservation = None;
    }

    fn notify_others(&mut self, host: &HostId, kind: NoticeKind) {
        let others: Vec<HostId> = self.keys.keys().copied().filter(|other| other != host).collect();
        others.into_iter().for_each(|other| self.notify(other, kind));
    }

    fn notify(&mut self, host: HostId, kind: NoticeKind) {
        if self.notices.len() >= REGISTRANTS_MAX {
            self.notices.remove(0);
        }
        self.notices.push(Notice { version: self.version, host, kind });
    }

    /// docs/formats.md#reservations
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        versioned(&mut out, 1, 1, |out| {
            let (kind, holder) = self.reservation.unwrap_or((Type(0), HostId::default()));
            ((self.generation, self.persists), kind.0).encode(out);
            out.extend(holder);
            (self.keys.len() as u32).encode(out);
            for (host, key) in &self.keys {
                out.extend(host);
                key.encode(out);
            }
            (self.notices.len() as u32).encode(out);
            for notice in &self.notices {
                out.extend(notice.host);
                (notice.version, notice.kind as u8).encode(out);
            }
        });
        out
    }

    /// An empty object has no registrants.
    pub fn decode(version: u64, bytes: &[u8]) -> enc::Result<Self> {
        let mut state = Self { version, ..Self::default() };
        if bytes.is_empty() {
            return Ok(state);
        }
        let invalid = |what, code: u8| DecodeError::Invalid { what, value: code.into() };
        let host = |r: &mut Reader<'_>| -> enc::Result<HostId> {
            Ok(r.take("host ID", 16)?.try_into().expect("16 bytes"))
        };
        let (_, mut r) = Reader::new(bytes).versioned("reservations", 1)?;
        (state.generation, state.persists) = (r.u32()?, r.bool()?);
        state.reservation = match (r.u8()?, host(&mut r)?) {
            (0, _) => None,
            (code, host) => Some((Type::new(code).ok_or(invalid("reservation type", code))?, host)),
        };
        for _ in 0..r.count("registrants", 24)? {
            state.keys.insert(host(&mut r)?, r.u64()?);
        }
        for _ in 0..r.count("notices", 25)? {
            let (host, version) = (host(&mut r)?, r.u64()?);
            let kind = match r.u8()? {
                1 => NoticeKind::RegistrationPreempted,
                2 => NoticeKind::ReservationReleased,
                3 => NoticeKind::ReservationPreempted,
                code => return Err(invalid("reservation notice", code)),
            };
            state.notices.push(Notice { version, host, kind });
        }
        Ok(state)
    }
}
