//! What core 0 does for the whole OSD: the session with the monitor and the start ([`boot`]), watch over other
//! OSDs ([`heartbeat`]), maps from them ([`relay`]), and statistics.

pub mod boot;
pub mod heartbeat;
pub mod relay;
mod stats;

use crate::core_stats::CoreStats;
use boot::Boot;
use heartbeat::Heartbeats;
use messenger::messages::internal::Space;
use messenger::mon_client::MonClient;
use std::collections::BTreeMap;
use types::node::CoreId;

/// State of the parts that only core 0 has.
pub(crate) struct Leader {
    pub mon: MonClient,
    pub boot: Boot,
    pub heartbeats: Heartbeats,
    pub lag: relay::Lag,
    pub cores_mounted: u16,
    /// What each core said last, this one too.
    pub core_stats: BTreeMap<CoreId, CoreStats>,
    pub stats_sequence: u64,
}

impl Leader {
    /// A core has mounted its shards.
    pub(super) fn note_space(&mut self, core: CoreId, space: Space) {
        self.core_stats.insert(core, CoreStats { space, ..CoreStats::default() });
    }
}
