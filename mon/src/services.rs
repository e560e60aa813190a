//! All services of one monitor, and the way of a committed entry through them.

use crate::auth_service::AuthService;
use crate::autoscaler_state::Autoscaler;
use crate::balancer::Balancer;
use crate::budget::{Budget, Job};
use crate::clock_jumps::{ClockJumps, Jump};
use crate::compat;
use crate::config_service::ConfigService;
use crate::crashes::Crashes;
use crate::fs_service::{FsConfig, FsService};
use crate::health_log::HealthLog;
use crate::health_mutes::Mutes;
use crate::log_service::LogService;
use crate::manager::orphans::Orphans;
use crate::mon_service::MonService;
use crate::nvmeof_service::NvmeofService;
use crate::osd_service::merges::Merges;
use crate::osd_service::{Drafting, OsdService, OsdStoreError};
use crate::pg_stats::PgStats;
use crate::quorum::catch_up::CatchUp;
use crate::rbd_tasks;
use crate::reply::Outcome;
use crate::scrub_orders::ScrubOrders;
use crate::service_map::ServiceMap;
use crate::sick::SickOsds;
use crate::snap_purge::SnapPurge;
use crate::stretch::{self, leaders::Leaders};
use messenger::messages::force::ForceOrder;
use messenger::messages::scrub::ScrubOrder;
use std::cell::Cell;
use std::time::Duration;
use types::node::KvChange;
use types::time::Now;
use types::{OsdId, UTime};

pub struct Services {
    pub budget: Budget,
    /// The CPU time of this monitor's longest turn.
    pub longest_turn: Duration,
    pub osd: OsdService,
    pub fs: FsService,
    pub nvmeof: NvmeofService,
    pub catch_up: CatchUp,
    pub mon: MonService,
    pub auth: AuthService,
    pub config: ConfigService,
    pub log: LogService,
    pub health_log: HealthLog,
    pub mutes: Mutes,
    pub namespace_quotas: crate::quota_store::NamespaceQuotas,
    pub crashes: Crashes,
    pub sick: SickOsds,
    pub clock: ClockJumps,
    /// Soft state.
    pub stats: PgStats,
    pub qos: crate::qos_state::Qos,
    pub image_usage: crate::image_table::ImageUsage,
    pub service_map: ServiceMap,
    pub snap_purge: SnapPurge,
    pub merges: Merges,
    pub scrub_orders: ScrubOrders,
    pub rbd_tasks: rbd_tasks::Queue,
    pub orphans: Orphans,
    pub bindings: crate::manager::bindings::Bindings,
    pub rounds: crate::manager::rounds::Rounds,
    pub schedule_failures: crate::manager::failures::Failures,
    pub balancer: Balancer,
    pub autoscaler: Autoscaler,
    /// The rest of the command that has just run.
    pub listing: Cell<Option<Job<Conclusion>>>,
    /// What commands have OSDs do: sent when the command has been carried out.
    pub orders: Vec<(OsdId, Order)>,
}

/// The last step of a command that has taken several turns.
pub type Conclusion = Box<dyn FnOnce(&mut Services) -> Outcome>;

/// What an OSD is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    Scrub(ScrubOrder),
    Force(ForceOrder),
}

impl Services {
    /// Edits wait for the next log entry.
    pub fn has_staged(&self) -> bool {
        self.osd.has_edits()
            || self.fs.has_staged()
            || self.nvmeof.has_staged()
            || self.catch_up.has_staged()
            || self.mon.has_staged()
            || self.auth.has_staged()
            || self.config.has_staged()
            || self.log.has_staged()
            || self.health_log.has_staged()
            || self.mutes.has_staged()
            || self.namespace_quotas.has_staged()
            || self.crashes.has_staged()
            || self.sick.has_staged()
            || self.stats.has_staged()
            || self.autoscaler.has_staged()
            || self.clock.has_staged()
    }

    /// Everything that was edited since the last entry, as the changes of one entry and the work on its OSDMap.
    pub fn stage(&mut self, now: UTime) -> (Vec<KvChange>, Option<Drafting>) {
        let mut changes = Vec::new();
        self.fs.stage(now, &mut self.osd, &mut changes);
        // The boot that completes an upgrade says so in the same epoch.
        if self.osd.has_edits() {
            compat::complete_upgrade(&mut self.osd, &self.mon);
            stretch::follow_rooms(&mut self.osd, &self.config);
        }
        self.osd.order_stamps(now);
        if self.osd.has_edits() {
            let map = self.osd.map().clone();
            self.osd.history.review(&map, &self.stats);
        }
        let drafting = self.osd.stage(now, &mut changes);
        self.nvmeof.stage(&mut changes);
        self.catch_up.stage(&mut changes);
        if crate::quorum::history::Gaps::is_recorded_in(&changes) {
            // The missed changes may have canceled them.
            crate::rbd_tasks::drop_removals(&mut self.config);
        }
        self.mon.stage(&mut changes);
        let created = self.osd.map().created.to_duration();
        self.auth.set_cluster_age(now.to_duration().saturating_sub(created));
        self.auth.stage(&mut changes);
        self.config.stage(now, &mut changes);
        self.log.stage(&mut changes);
        self.health_log.stage(&mut changes);
        self.mutes.stage(&mut changes);
        self.namespace_quotas.stage(&mut changes);
        self.crashes.stage(&mut changes);
        self.sick.stage(&mut changes);
        self.stats.stage(&mut changes);
        self.autoscaler.stage(&mut changes);
        self.clock.stage(&self.mon.name, &mut changes);
        (changes, drafting)
    }

    /// Moves all deadlines if the wall clock has jumped, and rotates secrets. The leader calls this before it sets or checks
    /// a deadline, while no entry is in flight.
    pub fn follow_clock(&mut self, now: Now) -> Option<Jump> {
        let map = self.osd.view();
        // A monitor that is catching up must make no epoch.
        let has_fences =
            map.blocklist.len() + map.range_blocklist.len() > 0 && !self.catch_up.is_waiting();
        let jump = self.clock.review(now, has_fences || self.mutes.has_deadlines());
        if let Some(jump) = jump {
            if has_fences {
                let map = self.osd.edit();
                let ends = map.blocklist.values_mut().chain(map.range_blocklist.values_mut());
                ends.for_each(|end| *end = jump.moved(*end));
            }
            self.auth.on_clock_jump(jump);
            self.mutes.on_clock_jump(jump);
            self.service_map.on_clock_jump(jump);
        }
        self.auth.rotate(now.wall);
        self.auth.commit_used_keys();
        jump
    }

    pub(crate) fn leaders(&self) -> Leaders<'_> {
        Leaders { mon: &self.mon, osd: &self.osd, config: &self.config }
    }

    /// What the services take from the configuration.
    pub fn obey_configuration(&mut self) {
        self.config.locate_self(self.osd.crush(), &self.mon.hostname);
        self.osd.liveness.config = self.config.liveness();
        self.osd.link.favoured = self.leaders().favoured_room();
        self.osd.history.epochs_min = self.config.number("mon_min_osdmap_epochs").max(1) as u32;
        self.osd.history.bytes_max = self.config.number("mon_max_osdmap_bytes");
        let seconds = |name, default| {
            Duration::from_secs(
                Some(self.config.number(name)).filter(|n| *n > 0).unwrap_or(default).min(1 << 28),
            )
        };
        self.fs.config = FsConfig {
            beacon_grace: seconds("mds_beacon_grace", 15),
            blocklist_for: Duration::from_secs(self.config.number("mon_mds_blocklist_interval"))
                .min(crate::osd_service::fences::LASTING),
        };
        self.auth.set_validity(self.config.ticket_validity());
        self.auth.set_ciphers(self.mon.map.auth());
    }

    /// Takes a committed entry.
    pub fn apply(&mut self, changes: &[KvChange]) -> Result<(), OsdStoreError> {
        for change in changes {
            let (key, value) = match change {
                KvChange::Put { key, value } => (key, Some(value.as_slice())),
                KvChange::Delete { key } => (key, None),
            };
            self.osd.apply(key, value)?;
            self.fs.apply(key, value)?;
            self.nvmeof.apply(key, value)?;
            self.mon.apply(key, value)?;
            self.auth.apply(key, value)?;
            self.config.apply(key, value);
            self.log.apply(key, value);
            self.mutes.apply(key, value);
            self.namespace_quotas.apply(key, value);
            self.crashes.apply(key, value);
            self.sick.apply(key, value);
            self.autoscaler.apply(key, value);
            self.clock.apply(key, value)?;
        }
        self.stats.on_map(self.osd.map());
        self.obey_configuration();
        Ok(())
    }
}
