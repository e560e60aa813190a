//! What a monitor starts from: its configuration, and the services as its store has them.

use crate::auth_service::{AuthConfig, AuthService};
use crate::autoscaler::Autoscaler;
use crate::balancer::Balancer;
use crate::clock_jumps::ClockJumps;
use crate::config_service::ConfigService;
use crate::crashes::Crashes;
use crate::fs_service::FsService;
use crate::health_log::HealthLog;
use crate::health_mutes::Mutes;
use crate::kv::KvMap;
use crate::log_service::LogService;
use crate::manager::{bindings::Bindings, schedules::Task};
use crate::mon_service::MonService;
use crate::nvmeof_service::NvmeofService;
use crate::osd_service::{OsdService, OsdStoreError};
use crate::pg_stats::PgStats;
use crate::quorum::catch_up::CatchUp;
use crate::services::Services;
use crate::snap_purge::SnapPurge;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::Rng;
use std::collections::BTreeMap;
use types::{DecodeError, EntityAddrVec};

/// What a monitor is started with.
#[derive(Debug, Clone)]
pub struct Config {
    pub name: String,
    /// Where it listens. If the MonMap has another msgr2 address, the monitor moves ([`crate::addresses`]).
    pub addrs: EntityAddrVec,
    pub auth: AuthConfig,
    /// Name of the machine, for `node ls`; empty if unknown.
    pub hostname: String,
    /// Options from the configuration file, by name. Central ones override them.
    pub options: BTreeMap<String, String>,
}

/// Why a monitor cannot start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The store was not made by `mkfs`.
    #[error("the store holds no MonMap; has mkfs run?")]
    NoMonMap,
    #[error(transparent)]
    OsdMap(OsdStoreError),
    #[error("monitor store: {0}")]
    Decode(DecodeError),
    /// The MonMap does not name this monitor.
    #[error("the MonMap does not name mon.{name}")]
    NotInMonMap { name: String },
}

pub fn load_services(
    config: &Config,
    store: &KvMap,
    rng: &mut ChaCha12Rng,
    osd: Result<OsdService, OsdStoreError>,
    central: Option<ConfigService>,
) -> Result<Services, StartError> {
    let mut mon = MonService::load(store, &config.name, types::UTime::default())
        .map_err(StartError::Decode)?
        .ok_or(StartError::NoMonMap)?;
    mon.hostname = config.hostname.clone();
    if mon.map.rank_of(&config.name).is_none() {
        return Err(StartError::NotInMonMap { name: config.name.clone() });
    }
    let mut auth_seed = [0; 32];
    rng.fill_bytes(&mut auth_seed);
    let auth = AuthService::load(config.auth.clone(), store, &config.name, auth_seed);
    let osd = osd.map_err(StartError::OsdMap)?;
    let mut services = Services {
        budget: osd.placements().budget().clone(),
        longest_turn: Default::default(),
        catch_up: CatchUp::load(store, osd.map()),
        osd,
        fs: FsService::load(store).map_err(StartError::Decode)?,
        nvmeof: NvmeofService::load(store).map_err(StartError::Decode)?,
        clock: ClockJumps::load(store, &mon.term.leader).map_err(StartError::Decode)?,
        mon,
        auth: auth.map_err(StartError::Decode)?,
        config: central
            .unwrap_or_else(|| ConfigService::load(store, &config.name, &config.options)),
        log: LogService::load(store),
        health_log: HealthLog::load(store),
        mutes: Mutes::load(store),
        namespace_quotas: crate::quota_store::NamespaceQuotas::load(store),
        crashes: Crashes::load(store),
        sick: crate::sick::SickOsds::load(store),
        stats: PgStats::load(store),
        image_usage: Default::default(),
        qos: Default::default(),
        service_map: Default::default(),
        snap_purge: SnapPurge::default(),
        merges: Default::default(),
        balancer: Balancer::default(),
        autoscaler: Autoscaler::load(store),
        scrub_orders: Default::default(),
        rbd_tasks: Default::default(),
        orphans: Default::default(),
        bindings: Bindings::new(Task::MirrorSnapshot),
        rounds: Default::default(),
        schedule_failures: Default::default(),
        listing: Default::default(),
        orders: Vec::new(),
    };
    services.stats.namespaces.on_map(services.osd.map());
    services.obey_configuration();
    Ok(services)
}
