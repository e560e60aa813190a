//! The service map: gateways, mirror daemons and other clients that register so that `ceph status` shows them.
//!
//! It is soft state of the leader. A new leader is a new manager, with which all daemons register again.

pub mod messages;

use crate::clock_jumps::Jump;
use crate::text;
use messages::{Open, Properties, Report};
use messenger::table::PeerInfo;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::UTime;
use types::node::ConnId;

/// How often daemons report.
pub const REPORT_PERIOD_SEC: u32 = 5;
/// A daemon that stays connected but is silent for this long is not shown (Ceph's `mgr_service_beacon_grace`).
const GRACE: Duration = Duration::from_secs(60);

struct Daemon {
    service: String,
    name: String,
    global_id: u64,
    addr: String,
    start_epoch: u64,
    started: UTime,
    metadata: Properties,
    status: Properties,
    status_changed: UTime,
    tasks: Properties,
    last_report: UTime,
}

/// The daemons of each service, by name.
type ByService<'a> = BTreeMap<&'a str, BTreeMap<&'a str, &'a Daemon>>;

/// Holds at most one daemon for each session.
#[derive(Default)]
pub struct ServiceMap {
    daemons: BTreeMap<ConnId, Daemon>,
    /// How often a daemon has come or gone.
    changes: u64,
    modified: UTime,
}

impl ServiceMap {
    pub fn on_open(&mut self, now: UTime, conn: ConnId, peer: &PeerInfo, open: Open) {
        (self.changes, self.modified) = (self.changes + 1, now);
        let addr = peer.addrs.0.first();
        let daemon = Daemon {
            service: open.service,
            name: open.name,
            global_id: peer.global_id,
            addr: addr.map_or_else(|| peer.socket.to_string(), ToString::to_string),
            start_epoch: self.epoch(),
            started: now,
            metadata: open.metadata,
            status: open.status,
            status_changed: now,
            tasks: Properties::new(),
            last_report: now,
        };
        self.daemons.insert(conn, daemon);
    }

    pub fn on_report(&mut self, now: UTime, conn: ConnId, report: Report) {
        let Some(daemon) = self.daemons.get_mut(&conn) else { return };
        daemon.last_report = now;
        if let Some(status) = report.status {
            (daemon.status, daemon.status_changed) = (status, now);
        }
        if let Some(tasks) = report.tasks {
            daemon.tasks = tasks;
        }
    }

    /// A jump of the clock is no silence of the daemons.
    pub fn on_clock_jump(&mut self, jump: Jump) {
        self.daemons.values_mut().for_each(|d| d.last_report = jump.moved(d.last_report));
    }

    /// The session has ended, so a daemon that stops or crashes disappears at once.
    pub fn on_closed(&mut self, conn: ConnId) {
        if let Some(daemon) = self.daemons.remove(&conn) {
            self.changes += 1;
            self.modified = self.modified.max(daemon.last_report);
        }
    }

    fn epoch(&self) -> u64 {
        self.changes + 1
    }

    /// Of daemons with the same name, the one that registered last.
    fn by_service(&self, now: UTime) -> ByService<'_> {
        let mut services = ByService::new();
        for daemon in self.daemons.values().filter(|daemon| now < daemon.last_report + GRACE) {
            let shown =
                services.entry(&daemon.service).or_default().entry(&daemon.name).or_insert(daemon);
            if daemon.start_epoch > shown.start_epoch {
                *shown = daemon;
            }
        }
        services
    }

    /// `ceph service dump`.
    pub fn dump(&self, now: UTime) -> Value {
        let mut services = json!({});
        for (service, daemons) in self.by_service(now) {
            let mut listed = json!({"summary": ""});
            for (name, daemon) in daemons {
                listed[name] = json!({
                    "start_epoch": daemon.start_epoch,
                    "start_stamp": text::stamp(daemon.started),
                    "gid": daemon.global_id,
                    "addr": daemon.addr,
                    "metadata": daemon.metadata,
                    "task_status": daemon.tasks,
                });
            }
            services[service] = json!({"daemons": listed});
        }
        let modified =
            if self.changes == 0 { "0.000000".into() } else { text::stamp(self.modified) };
        json!({"epoch": self.epoch(), "modified": modified, "services": services})
    }

    /// `ceph service status`.
    pub fn status(&self, now: UTime) -> Value {
        let mut services = json!({});
        for (service, daemons) in self.by_service(now) {
            for (name, daemon) in daemons {
                services[service][name] = json!({
                    "status_stamp": text::stamp(daemon.status_changed),
                    "last_beacon": text::stamp(daemon.last_report),
                    "status": daemon.status,
                });
            }
        }
        services
    }

    /// The S3 gateways, for the web page. The endpoint is the configuration of the first front end, such as `beast port=7480`.
    pub fn gateways(&self, now: UTime) -> Value {
        let gateway = |daemon: &Daemon| {
            let said = |key: &str| daemon.metadata.get(key);
            json!({"name": said("id"), "host": said("hostname"), "endpoint": said("frontend_config#0")})
        };
        self.by_service(now).remove("rgw").unwrap_or_default().into_values().map(gateway).collect()
    }

    /// The lines of `ceph status`, such as `rgw: 2 daemons active (2 hosts, 1 zones)`.
    pub fn summary(&self, now: UTime) -> String {
        let mut out = String::new();
        for (service, daemons) in self.by_service(now) {
            let values = |key: &str| -> BTreeSet<&String> {
                daemons.values().filter_map(|daemon| daemon.metadata.get(key)).collect()
            };
            let noun = values("daemon_type").pop_first().map_or("daemon", String::as_str);
            let plural = if daemons.len() > 1 { "s" } else { "" };
            out += &format!("    {service}: {} {noun}{plural} active", daemons.len());
            let groups = [(values("hostname").len(), "hosts"), (values("zone_id").len(), "zones")];
            let groups = groups.iter().filter(|(count, _)| *count > 0);
            let groups: Vec<String> =
                groups.map(|(count, what)| format!("{count} {what}")).collect();
            if !groups.is_empty() {
                out += &format!(" ({})", groups.join(", "));
            }
            out.push('\n');
        }
        out
    }
}
