//! Asynchronous events. A host keeps requests open, and the controller completes one to announce a change.

use crate::spec::{Command, Status};
use std::collections::{BTreeSet, VecDeque};

pub const REQUESTS_MAX: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Namespaces,
    Paths,
    Discovery,
    Reservations,
}

impl Event {
    /// The log page that has the details.
    pub const fn log(self) -> u8 {
        match self {
            Self::Namespaces => 0x04,
            Self::Paths => 0x0c,
            Self::Discovery => 0x70,
            Self::Reservations => 0x80,
        }
    }

    /// The event's bit in Identify Controller and in the feature that enables events, or 0 if it is always enabled.
    pub fn bit(self) -> u32 {
        match self {
            Self::Namespaces => 1 << 8,
            Self::Paths => 1 << 11,
            Self::Discovery => 1 << 31,
            Self::Reservations => 0,
        }
    }

    /// The result of the completion: the type, the information and the log page, one byte each.
    fn result(self) -> u64 {
        const NOTICE: u8 = 2;
        const COMMAND_SET: u8 = 6;
        let (kind, information) = match self {
            Self::Namespaces => (NOTICE, 0),
            Self::Paths => (NOTICE, 3),
            Self::Discovery => (NOTICE, 0xf0),
            Self::Reservations => (COMMAND_SET, 0),
        };
        u32::from_le_bytes([kind, information, self.log(), 0]).into()
    }
}

#[derive(Default)]
pub struct Events {
    /// The bits of the events that the host has enabled.
    pub enabled: u32,
    requests: VecDeque<Command>,
    pending: BTreeSet<Event>,
    /// An event is not announced again until the host has read its log.
    announced: BTreeSet<Event>,
}

impl Events {
    pub fn add_request(&mut self, command: Command) -> Result<(), Status> {
        if self.requests.len() == REQUESTS_MAX {
            return Err(Status::EVENT_LIMIT_EXCEEDED);
        }
        self.requests.push_back(command);
        Ok(())
    }

    pub fn take_request(&mut self, id: u16) -> Option<Command> {
        self.requests.remove(self.requests.iter().position(|request| request.id() == id)?)
    }

    pub fn take_requests(&mut self) -> VecDeque<Command> {
        std::mem::take(&mut self.requests)
    }

    /// An event stays pending while it is disabled, since a host enables events only after it has read the logs.
    pub fn raise(&mut self, event: Event) {
        self.pending.insert(event);
    }

    /// Records that the host has read a log page and does not retain its event.
    pub fn clear(&mut self, log: u8) {
        self.pending.retain(|event| event.log() != log);
        self.announced.retain(|event| event.log() != log);
    }

    /// Returns a request that can be completed, and its result.
    pub fn next_announcement(&mut self) -> Option<(Command, u64)> {
        let mut new = self.pending.difference(&self.announced).copied();
        let event = new.find(|event| self.enabled & event.bit() == event.bit())?;
        let request = self.requests.pop_front()?;
        self.announced.insert(event);
        Some((request, event.result()))
    }
}
