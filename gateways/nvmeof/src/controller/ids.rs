//! Controller IDs. They must differ among all gateways of a subsystem, and an ID names the core of its controller.

use nvmeof_config::GATEWAYS_MAX;
use types::node::CoreId;

/// IDs from 0xfff0 on are reserved, and 0 is not used.
const PER_GATEWAY: u16 = 0xffef / GATEWAYS_MAX;

pub struct Ids {
    core: CoreId,
    cores: u16,
    /// The position of the latest ID among this core's. IDs are used in turn, so that a late Connect finds no stranger.
    latest: u16,
}

impl Ids {
    pub fn new(core: CoreId, cores: u16) -> Self {
        Self { core, cores, latest: 0 }
    }

    pub fn cores(&self) -> impl Iterator<Item = CoreId> + use<> {
        (0..self.cores).map(CoreId)
    }

    pub fn core_of(&self, id: u16) -> CoreId {
        CoreId(id.saturating_sub(1) % PER_GATEWAY % self.cores)
    }

    /// Returns an ID of this core in the gateway's `slot`, unless all are used.
    pub fn allocate(&mut self, slot: u16, is_used: impl Fn(u16) -> bool) -> Option<u16> {
        let (first, count) = (1 + slot % GATEWAYS_MAX * PER_GATEWAY, PER_GATEWAY / self.cores);
        (0..count).find_map(|_| {
            self.latest = (self.latest + 1) % count;
            Some(first + self.latest * self.cores + self.core.0).filter(|id| !is_used(*id))
        })
    }
}
