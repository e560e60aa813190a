//! The features of a controller that a host reads and sets.

use std::collections::BTreeMap;
use std::time::Duration;

pub const QUEUES: u8 = 0x07;
pub const EVENTS: u8 = 0x0b;
pub const KEEP_ALIVE: u8 = 0x0f;
pub const HOST_ID: u8 = 0x81;
pub const NOTICE_MASK: u8 = 0x82;
/// Arbitration, power management, temperature threshold, error recovery and write atomicity. They are mandatory, and
/// mean nothing for an image.
const INERT: [u8; 5] = [0x01, 0x02, 0x04, 0x05, 0x0a];

pub const IO_QUEUES_MAX: u16 = 128;

pub struct Features {
    pub io_queues: u16,
    /// 0 turns keep-alive off.
    pub keep_alive_ms: u32,
    inert: BTreeMap<u8, u32>,
}

impl Features {
    pub fn new(keep_alive_ms: u32) -> Self {
        Self { io_queues: IO_QUEUES_MAX, keep_alive_ms, inert: INERT.map(|id| (id, 0)).into() }
    }

    /// How long a silent host keeps its controller. The timeout is extended by a quarter for a host that is late.
    /// Linux gives a controller up only after one and a half timeouts, so the gateway stops writing first.
    pub fn patience(&self) -> Option<Duration> {
        (self.keep_alive_ms > 0).then(|| Duration::from_millis(self.keep_alive_ms.into()) * 5 / 4)
    }

    pub fn get(&self, id: u8) -> Option<u32> {
        match id {
            QUEUES => Some(u32::from(self.io_queues - 1) * 0x1_0001),
            KEEP_ALIVE => Some(self.keep_alive_ms),
            _ => self.inert.get(&id).copied(),
        }
    }

    /// Returns the new value, or `None` if the feature or the value is invalid.
    pub fn set(&mut self, id: u8, value: u32) -> Option<u32> {
        match id {
            QUEUES => {
                self.io_queues =
                    (value as u16).max((value >> 16) as u16).checked_add(1)?.min(IO_QUEUES_MAX)
            }
            KEEP_ALIVE => self.keep_alive_ms = value,
            _ => *self.inert.get_mut(&id)? = value,
        }
        self.get(id)
    }
}
