//! What core 0 does for the whole OSD: the session with the monitor and the start ([`boot`]), watch over other
//! OSDs ([`heartbeat`]), maps from them ([`relay`]), sick parts ([`sickness`]), and statistics.

pub mod boot;
mod cpu_waits;
pub mod heartbeat;
pub mod misplaced;
pub mod probe;
pub mod relay;
mod releases;
pub mod sickness;
mod stats;
pub mod suspects;
pub mod vitals;
pub mod withdrawal;

use super::pulse::Pulse;
use super::{Core, Fx, MapRequests, OsdConfig, Peers};
use crate::core_stats::CoreStats;
use crate::pg::MapView;
use crate::scrub::Slots;
use boot::Boot;
use heartbeat::{Heartbeats, Links};
use messenger::auth::AuthName;
use messenger::messages::TypedMessage;
use messenger::messages::internal::{AliveRequest, PgTemp, Space};
use messenger::mon_client::MonClient;
use std::collections::BTreeMap;
use types::EntityKind;
use types::node::CoreId;
use types::time::Now;

/// State of the parts that only core 0 has.
pub(crate) struct Leader {
    pub mon: MonClient,
    boot: Boot,
    pub heartbeats: Heartbeats,
    pub sickness: sickness::Sickness,
    pub lag: relay::Lag,
    pub scrub_slots: Slots,
    cores_mounted: u16,
    /// What each core said last, this one too.
    core_stats: BTreeMap<CoreId, CoreStats>,
    pub stats_sequence: u64,
}

impl Leader {
    pub fn new(config: &OsdConfig) -> Self {
        let me = config.superblock.osd;
        let mut mon_seed = config.seed;
        mon_seed[0] ^= 0x5a;
        Self {
            mon: MonClient::new(
                messenger::mon_client::MonClientConfig {
                    name: AuthName::new(EntityKind::Osd, &me.0.to_string()),
                    key: config.key,
                    monitors: config.monitors.clone(),
                    services: messenger::mon_client::CLIENT_SERVICES,
                    hostname: config.hostname.clone(),
                },
                mon_seed,
            ),
            boot: Boot::default(),
            heartbeats: Heartbeats::default(),
            sickness: Default::default(),
            lag: Default::default(),
            scrub_slots: Slots::default(),
            cores_mounted: 0,
            core_stats: BTreeMap::new(),
            stats_sequence: 0,
        }
    }

    /// The heartbeats, and the sessions that they use.
    pub fn watch<'a>(&'a mut self, peers: &'a mut Peers) -> (&'a mut Heartbeats, Links<'a>) {
        (&mut self.heartbeats, Links { peers, mon: &mut self.mon })
    }

    pub fn on_pulse(&mut self, core: &Core, now: Now, from: CoreId, pulse: Pulse, fx: &mut Fx) {
        self.heartbeats.suspects.on_ack_times(now.mono, &pulse.ack_times);
        self.sickness.vitals.on_pulse(from, pulse);
        self.sickness.check_vitals(core, fx);
    }

    /// Sends the monitor the map requests of one core.
    pub fn on_map_requests(
        &mut self,
        core: &mut Core,
        now: Now,
        requests: MapRequests,
        fx: &mut Fx,
    ) {
        let (osd, epoch) = (core.me, core.history.epoch());
        let Some(view) = core.view.as_ref().filter(|view| view.booted) else { return };
        if let Some(up_thru) = requests.up_thru.filter(|epoch| *epoch > view.up_thru(osd)) {
            let request = AliveRequest { osd, epoch, up_thru };
            self.send_mon(core, now, request.into_message(0), fx);
        }
        if !requests.pg_temp.is_empty() {
            let pgs = requests.pg_temp.into_iter().collect();
            self.send_mon(core, now, PgTemp { osd, epoch, pgs }.into_message(0), fx);
        }
    }

    /// A core has mounted its shards.
    pub(super) fn note_space(&mut self, core: CoreId, space: Space) {
        self.core_stats.insert(core, CoreStats { space, ..CoreStats::default() });
    }
}
