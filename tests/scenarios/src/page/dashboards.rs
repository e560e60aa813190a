//! Ceph's own dashboards on our metrics: a Prometheus scrapes the monitor, and is asked every query that a
//! panel would ask.
//!
//! The dashboards are those of Debian's ceph-grafana-dashboards, read where it is installed.

use super::http;
use anyhow::{Context, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const FOLDER: &str = "/etc/grafana/dashboards/ceph-dashboard";
const DASHBOARDS: &[&str] = &[
    "ceph-cluster",
    "osds-overview",
    "osd-device-details",
    "pool-overview",
    "pool-detail",
    "host-details",
];

/// Series that queries ask for and a cluster like the one of this step does not have, with the reason.
const ABSENT: &[(&str, &str)] = &[
    ("node_", "node_exporter tells of hosts"),
    ("ceph_disk_occupation", "these OSDs are on files; those on block devices have it"),
    ("ceph_bluefs_", "BlueStore's own"),
    ("ceph_bluestore_", "BlueStore's own"),
];

pub struct Prometheus {
    child: Child,
    port: u16,
}

/// The program, where it is installed or `cargo xtask test --install-deps` has unpacked it.
pub fn program(name: &str) -> PathBuf {
    let unpacked = crate::cluster::target().join("tools/usr/bin").join(name);
    if unpacked.exists() { unpacked } else { name.into() }
}

impl Prometheus {
    /// Scrapes `target` every second, as the job `ceph`.
    pub fn start(program: &Path, dir: &Path, target: u16, port: u16) -> anyhow::Result<Self> {
        let config = format!(
            "global: {{scrape_interval: 1s}}\n\
             scrape_configs:\n  - job_name: ceph\n    honor_labels: true\n    \
             static_configs: [{{targets: ['127.0.0.1:{target}']}}]\n"
        );
        let path = dir.join("prometheus.yml");
        std::fs::write(&path, config)?;
        let child = Command::new(program)
            .arg(format!("--config.file={}", path.display()))
            .arg(format!("--storage.tsdb.path={}", dir.join("prometheus").display()))
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .with_context(|| program.display().to_string())?;
        Ok(Self { child, port })
    }

    /// How many series answer a query.
    pub fn ask(&self, query: &str) -> anyhow::Result<usize> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let answer = http::get_json(self.port, &format!("/api/v1/query?query={encoded}"))?;
        let result = answer["data"]["result"].as_array().with_context(|| answer.to_string())?;
        Ok(result.len())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Every `expr` of a dashboard's panels.
fn queries(value: &Value, out: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            let query = fields.get("expr").and_then(Value::as_str);
            out.extend(query.filter(|query| !query.trim().is_empty()).map(str::to_owned));
            fields.values().for_each(|value| queries(value, out));
        }
        Value::Array(values) => values.iter().for_each(|value| queries(value, out)),
        _ => {}
    }
}

/// What Grafana would put in place of its variables.
fn with_values(query: &str, host: &str) -> String {
    let values = [
        ("$__rate_interval", "1m"),
        ("$job", "ceph"),
        ("$pool_name", "rbd"),
        ("$ceph_hosts", host),
        ("$osd", "osd.*"),
        ("$topk", "10"),
    ];
    values.iter().fold(query.to_owned(), |text, (name, value)| text.replace(name, value))
}

/// Names of metrics in a query.
fn series(query: &str) -> BTreeSet<&str> {
    let words = query.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("ceph_") && !matches!(*word, "ceph_daemon")).collect()
}

/// Asks every query.
pub fn check(prometheus: &Prometheus, host: &str) -> anyhow::Result<String> {
    let (mut answered, mut quiet, mut explained) = (0, 0, 0);
    let mut missing = Vec::new();
    for name in DASHBOARDS {
        let path = Path::new(FOLDER).join(format!("{name}.json"));
        let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        let mut all = BTreeSet::new();
        queries(&serde_json::from_str(&text)?, &mut all);
        ensure!(!all.is_empty(), "{name} asks nothing");
        for query in all {
            let query = with_values(&query, host);
            if prometheus.ask(&query).with_context(|| format!("{name}: {query}"))? > 0 {
                answered += 1;
            } else if ABSENT.iter().any(|(absent, _)| query.contains(absent)) {
                explained += 1;
            } else {
                // Its series are there, and none is what it looks for: a disk of 2 TB, a slow operation.
                quiet += 1;
                for series in series(&query) {
                    if prometheus.ask(series)? == 0 {
                        missing.push(format!("{name}: {series} in {query}"));
                    }
                }
            }
        }
    }
    ensure!(missing.is_empty(), "series that dashboards ask for:\n{}", missing.join("\n"));
    Ok(format!(
        "of the queries of {} dashboards {answered} have an answer, {quiet} look for what this cluster \
         has not, {explained} need other series",
        DASHBOARDS.len()
    ))
}
