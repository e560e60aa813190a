//! Which names of images and namespaces the reader of an output may see.
//!
//! Every client has `mon` capabilities for reading, because it needs the maps. So those do not decide: a key sees the names
//! of a namespace if it could list them at the OSDs or at the manager. docs/security.md#names-of-images

use crate::config_service::ConfigService;
use crate::health_check::Check;
use maps::OsdMap;
use messenger::caps::{MgrAccess, MgrCaps, ObjectAccess, OsdCaps};
use messenger::messages::LogEntry;
use messenger::messages::qos::{RULE_PREFIX, Rule};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::PoolId;

/// The health checks whose details name images or namespaces.
const NAMING_CHECKS: [&str; 5] = [
    "NVMEOF_IMAGE_UNUSABLE",
    "OSD_LATENCY_TARGET_MISSED",
    "POOL_NAMESPACE_FULL",
    "RBD_MIRROR_SCHEDULE_FAILED",
    "RBD_SNAPSHOT_SCHEDULE_LATE",
];
/// The beginnings of the commands whose arguments may name an image, a subvolume or an object.
const NAMING_COMMANDS: [&str; 9] = [
    "config-key",
    "fs clone",
    "fs quiesce",
    "fs subvolume",
    "nvmeof",
    "osd map",
    "osd pool namespace",
    "osd qos",
    "rbd",
];

/// The default sees no names.
#[derive(Default)]
pub struct Viewer {
    sees_all: bool,
    changes_all: bool,
    /// The pools in which it sees all names without any capability.
    pools: BTreeSet<String>,
    osd: OsdCaps,
    mgr: MgrCaps,
    addr: Option<IpAddr>,
}

impl Viewer {
    pub fn of_all() -> Self {
        Self { sees_all: true, changes_all: true, ..Self::default() }
    }

    pub fn of_pools(pools: BTreeSet<String>) -> Self {
        Self { pools, ..Self::default() }
    }

    /// The reader of the metrics and the web page.
    pub fn without_key(config: &ConfigService) -> Self {
        match config.value("kermes_metrics_image_names") {
            "true" => Self::of_all(),
            "false" => Self::default(),
            pools => Self::of_pools(pools.split(',').map(|name| name.trim().to_owned()).collect()),
        }
    }

    /// The holder of a key with these capabilities, by service.
    pub fn of_key(caps: &BTreeMap<String, String>, addr: IpAddr) -> Self {
        let text = |service| caps.get(service).map_or("", String::as_str);
        let mut viewer = Self {
            sees_all: false,
            changes_all: false,
            pools: BTreeSet::new(),
            osd: OsdCaps::parse(text("osd")).unwrap_or_default(),
            mgr: MgrCaps::parse(text("mgr")).unwrap_or_default(),
            addr: Some(addr),
        };
        // Only a grant without conditions covers a target without a pool and a namespace.
        viewer.sees_all = viewer.osd.is_allow_all() || viewer.manager_allows(&BTreeMap::new(), "r");
        viewer.changes_all =
            viewer.osd.is_allow_all() || viewer.manager_allows(&BTreeMap::new(), "w");
        viewer
    }

    pub fn sees_all(&self) -> bool {
        self.sees_all
    }

    pub fn sees(&self, map: &OsdMap, pool: PoolId, namespace: &str) -> bool {
        self.sees_all
            || map.pool_name(pool).is_some_and(|name| self.pools.contains(name))
            || self.reaches(map, pool, namespace, false)
    }

    pub fn changes_all(&self) -> bool {
        self.changes_all
    }

    /// Whether it may change the images of a namespace, itself or through the manager.
    pub fn changes(&self, map: &OsdMap, pool: PoolId, namespace: &str) -> bool {
        self.changes_all || self.reaches(map, pool, namespace, true)
    }

    fn reaches(&self, map: &OsdMap, pool: PoolId, namespace: &str, write: bool) -> bool {
        let (Some(name), Some(pool)) = (map.pool_name(pool), map.pool(pool)) else { return false };
        let directory = ObjectAccess {
            pool: name,
            namespace,
            applications: &pool.applications,
            object: "rbd_directory",
            read: true,
            write,
            classes: &[],
            addr: self.addr,
        };
        let target = || [("pool".into(), name.into()), ("namespace".into(), namespace.into())];
        self.osd.allows(&directory)
            || self.manager_allows(&target().into(), if write { "w" } else { "r" })
    }

    fn manager_allows(&self, target: &BTreeMap<String, String>, perm: &str) -> bool {
        self.mgr.allows(&MgrAccess {
            service: "py",
            module: "rbd_support",
            command: "",
            args: &BTreeMap::new(),
            target: Some(target),
            perm,
            addr: self.addr,
        })
    }

    pub fn sees_rule(&self, map: &OsdMap, rule: &Rule) -> bool {
        rule.namespace.as_ref().is_none_or(|namespace| self.sees(map, rule.pool, namespace))
    }

    /// Whether it sees an option of the central configuration, which is where rules are stored.
    pub fn sees_option(&self, name: &str) -> bool {
        self.sees_all || !name.contains(RULE_PREFIX)
    }

    /// Whether it sees a line of the cluster log. A long command may have lost its prefix.
    pub fn sees_line(&self, line: &LogEntry) -> bool {
        if self.sees_all || line.channel != crate::log_service::AUDIT {
            return true;
        }
        let Some((_, command)) = line.text.split_once(r#""prefix": ""#) else { return false };
        !line.text.contains("...}")
            && !NAMING_COMMANDS.iter().any(|words| command.starts_with(words))
    }

    /// Removes the details that it may not see.
    pub fn redact(&self, mut checks: Vec<Check>) -> Vec<Check> {
        for check in &mut checks {
            if !self.sees_all && NAMING_CHECKS.contains(&check.code) {
                check.detail.clear();
            }
        }
        checks
    }
}
