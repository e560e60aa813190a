//! Changes of health as lines of the cluster log, in Ceph's words. What was said last is kept in the
//! store: a monitor that starts says nothing twice, and what has ended meanwhile.

use crate::health_check::{Check, Severity};
use crate::kv::{self, KvMap};
use crate::log_service::priority;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;
use types::enc::{Encode, Reader};
use types::node::KvChange;

/// A check that fails all the time and changes its text is spoken of so often (Ceph's
/// `mon_health_log_update_period`).
const UPDATE_EVERY: Duration = Duration::from_secs(5);

const SECTION: &str = "health-log";

/// What the log says of a check that fails.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Said {
    priority: u16,
    summary: String,
    /// Not stored.
    at: Instant,
}

#[derive(Debug, Default)]
pub struct HealthLog {
    /// By code.
    said: BTreeMap<String, Said>,
    staged: Vec<KvChange>,
}

impl HealthLog {
    pub fn load(store: &KvMap) -> Self {
        let entry = |(code, value): (&str, &[u8])| {
            let mut r = Reader::new(value);
            let (priority, summary) = (r.u16().ok()?, r.get().ok()?);
            Some((code.to_owned(), Said { priority, summary, at: Instant::ZERO }))
        };
        Self { said: kv::scan(store, SECTION).filter_map(entry).collect(), staged: Vec::new() }
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.append(&mut self.staged);
    }
    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    /// Lines that tell of what is different from what the log says: importance and text.
    pub fn compare(&mut self, now: Instant, checks: &[Check]) -> Vec<(u16, String)> {
        let mut lines = Vec::new();
        for check in checks {
            let (code, summary) = (check.code, &check.summary);
            let priority = match check.severity {
                Severity::Ok => priority::INFO,
                Severity::Warn => priority::WARN,
                Severity::Err => priority::ERROR,
            };
            let what = match self.said.get(code) {
                None => "failed",
                Some(said) if said.priority == priority && said.summary == *summary => continue,
                Some(said) if said.priority == priority && now.since(said.at) < UPDATE_EVERY => {
                    continue;
                }
                Some(_) => "update",
            };
            lines.push((priority, format!("Health check {what}: {summary} ({code})")));
            let mut value = priority.to_vec();
            summary.encode(&mut value);
            self.staged.push(kv::put(SECTION, code, value));
            let said = Said { priority, summary: summary.clone(), at: now };
            self.said.insert(code.to_owned(), said);
        }
        let fails = |code: &str| checks.iter().any(|check| check.code == code);
        let cleared: Vec<String> = self.said.keys().filter(|code| !fails(code)).cloned().collect();
        for code in &cleared {
            let Some(said) = self.said.remove(code) else { continue };
            let text = format!("Health check cleared: {code} (was: {})", said.summary);
            lines.push((priority::INFO, text));
            self.staged.push(kv::delete(SECTION, code));
        }
        if !cleared.is_empty() && self.said.is_empty() {
            lines.push((priority::INFO, "Cluster is now healthy".into()));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(code: &'static str, severity: Severity, summary: &str) -> Check {
        Check { code, severity, summary: summary.into(), count: 1, detail: vec![] }
    }

    #[test]
    fn each_change_is_said_once_and_over_a_restart() {
        let mut store = KvMap::new();
        let mut log = HealthLog::load(&store);
        let look = |store: &mut KvMap, log: &mut HealthLog, s: u64, checks: &[Check]| {
            let lines = log.compare(Instant(s * 1_000_000_000), checks);
            let mut changes = Vec::new();
            log.stage(&mut changes);
            for change in changes {
                match change {
                    KvChange::Put { key, value } => drop(store.insert(key, value)),
                    KvChange::Delete { key } => drop(store.remove(&key)),
                }
            }
            lines.into_iter().map(|(level, text)| format!("{level} {text}")).collect::<Vec<_>>()
        };
        let down = |n| check("OSD_DOWN", Severity::Warn, &format!("{n} osds down"));
        let full = check("OSD_FULL", Severity::Err, "1 full osd(s)");
        assert!(look(&mut store, &mut log, 1, &[]).is_empty());
        let lines = look(&mut store, &mut log, 2, &[down(1)]);
        assert_eq!(lines, ["3 Health check failed: 1 osds down (OSD_DOWN)"]);
        assert!(look(&mut store, &mut log, 3, &[down(2)]).is_empty(), "too soon");
        let lines = look(&mut store, &mut log, 8, &[down(2), full.clone()]);
        let said = [
            "3 Health check update: 2 osds down (OSD_DOWN)",
            "4 Health check failed: 1 full osd(s) (OSD_FULL)",
        ];
        assert_eq!(lines, said);
        let mut log = HealthLog::load(&store);
        assert!(look(&mut store, &mut log, 9, &[down(2), full.clone()]).is_empty());
        let lines = look(&mut store, &mut log, 10, &[full]);
        assert_eq!(lines, ["1 Health check cleared: OSD_DOWN (was: 2 osds down)"]);
        let lines = look(&mut store, &mut log, 11, &[]);
        let said =
            ["1 Health check cleared: OSD_FULL (was: 1 full osd(s))", "1 Cluster is now healthy"];
        assert_eq!(lines, said);
        assert!(store.is_empty());
    }
}
