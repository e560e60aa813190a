//! Reports of daemons that crashed, as `ceph-crash` posts them (Ceph doc/mgr/crash.rst): JSON with at least
//! `crash_id` and `timestamp`. They are kept until they are removed, and warned of until they are archived or old.

mod signature;

use crate::health_check::{Check, Severity};
use crate::kv::{self, KvMap};
use crate::text;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::time::Duration;
use types::UTime;
use types::node::KvChange;

const SECTION: &str = "crash";
/// Reports that are kept. A new one takes the place of the oldest.
const KEPT_MAX: usize = 500;
/// Longest report, bytes, and longest id.
const REPORT_MAX: usize = 256 << 10;
const ID_MAX: usize = 256;
/// Lines of detail in the health check.
const DETAIL_MAX: usize = 30;

/// One report; its keys are sorted.
#[derive(Debug, Clone, PartialEq)]
pub struct Crash {
    pub at: UTime,
    pub report: Map<String, Value>,
}

impl Crash {
    /// `Err` says what is wrong with it.
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        if text.len() > REPORT_MAX {
            return Err(format!("it has more than {REPORT_MAX} bytes"));
        }
        let Value::Object(mut report) = serde_json::from_slice(text).map_err(|e| e.to_string())?
        else {
            return Err("it is no JSON object".into());
        };
        report.sort_keys();
        for field in ["crash_id", "timestamp"] {
            if !report.contains_key(field) {
                return Err(format!("missing '{field}' field"));
            }
        }
        let id = report["crash_id"].as_str().unwrap_or_default();
        if id.is_empty() || id.len() > ID_MAX || id.contains(char::is_control) {
            return Err(format!("'crash_id' is no text of 1 to {ID_MAX} bytes"));
        }
        let stamp = report["timestamp"].as_str().unwrap_or_default();
        let at = text::read_stamp(stamp).ok_or_else(|| format!("'{stamp}' is no time"))?;
        Ok(Self { at, report })
    }

    pub fn id(&self) -> &str {
        self.text("crash_id").unwrap_or_default()
    }
    pub fn text(&self, field: &str) -> Option<&str> {
        self.report.get(field)?.as_str()
    }
    pub fn is_archived(&self) -> bool {
        self.report.contains_key("archived")
    }
    fn put(&self) -> KvChange {
        kv::put(SECTION, self.id(), Value::Object(self.report.clone()).to_string().into_bytes())
    }
}

#[derive(Debug, Default)]
pub struct Crashes {
    /// By id, which begins with the time.
    all: BTreeMap<String, Crash>,
    staged: Vec<KvChange>,
    /// The new reports that wait for the log, by ID.
    posted: BTreeMap<String, Crash>,
    /// Reports from before are not warned of.
    pub recent_since: UTime,
}

impl Crashes {
    pub fn load(store: &KvMap) -> Self {
        let mut crashes = Self::default();
        store.iter().for_each(|(key, value)| crashes.apply(key, Some(value)));
        crashes
    }

    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(id) = kv::name_in(key, SECTION) else { return };
        match value.and_then(|value| Crash::parse(value).ok()) {
            Some(crash) => drop(self.all.insert(id.to_owned(), crash)),
            None => drop(self.all.remove(id)),
        }
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.append(&mut self.staged);
        let posted = std::mem::take(&mut self.posted);
        if posted.is_empty() {
            return;
        }

        let surplus = (self.all.len() + posted.len()).saturating_sub(KEPT_MAX);
        let mut known = Vec::from_iter(self.all.values());
        known.sort_by_key(|crash| crash.at);
        out.extend(known.iter().take(surplus).map(|crash| kv::delete(SECTION, crash.id())));
        out.extend(posted.values().rev().take(KEPT_MAX).map(Crash::put));
    }
    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty() || !self.posted.is_empty()
    }

    pub fn on_tick(&mut self, now: UTime, warn_for: Duration) {
        let since = now.to_duration().saturating_sub(warn_for);
        self.recent_since = UTime { sec: since.as_secs() as u32, nsec: 0 };
    }

    pub fn all(&self) -> impl Iterator<Item = &Crash> {
        self.all.values()
    }
    pub fn get(&self, id: &str) -> Option<&Crash> {
        self.all.get(id)
    }

    /// A report that is known already changes nothing.
    pub fn add(&mut self, mut crash: Crash) {
        if self.all.contains_key(crash.id()) {
            return;
        }
        if let Some(signature) = signature::of(&crash.report) {
            crash.report.insert("stack_sig".into(), signature.into());
            crash.report.sort_keys();
        }
        self.posted.insert(crash.id().to_owned(), crash);
    }

    /// Those are not warned of any more.
    pub fn archive(&mut self, now: UTime, wanted: impl Fn(&Crash) -> bool) {
        let stamp = text::stamp(now);
        let stamp = stamp.split('+').next().unwrap_or_default().replace('T', " ");
        for crash in self.all.values().filter(|crash| !crash.is_archived() && wanted(crash)) {
            let mut crash = crash.clone();
            crash.report.insert("archived".into(), stamp.clone().into());
            crash.report.sort_keys();
            self.staged.push(crash.put());
        }
    }

    pub fn remove(&mut self, wanted: impl Fn(&Crash) -> bool) {
        let gone = self.all.values().filter(|crash| wanted(crash));
        self.staged.extend(gone.map(|crash| kv::delete(SECTION, crash.id())));
    }

    /// The health check, if there are crashes to be told of.
    pub fn check(&self) -> Option<Check> {
        let is_new = |crash: &&Crash| !crash.is_archived() && crash.at > self.recent_since;
        let new: Vec<&Crash> = self.all.values().filter(is_new).collect();
        if new.is_empty() {
            return None;
        }
        let line = |crash: &&Crash| {
            let field = |name, missing| crash.text(name).unwrap_or(missing).to_owned();
            let who = field("entity_name", "unidentified daemon");
            let host = field("utsname_hostname", "(unknown)");
            format!("{who} crashed on host {host} at {}", field("timestamp", ""))
        };
        let mut detail: Vec<String> = new.iter().take(DETAIL_MAX).map(line).collect();
        if new.len() > DETAIL_MAX {
            detail.push(format!("and {} more", new.len() - DETAIL_MAX));
        }
        let (count, summary) =
            (new.len() as u64, format!("{} daemons have recently crashed", new.len()));
        Some(Check { code: "RECENT_CRASH", severity: Severity::Warn, summary, count, detail })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit(crashes: &mut Crashes) {
        let mut changes = Vec::new();
        crashes.stage(&mut changes);
        for change in changes {
            match change {
                KvChange::Put { key, value } => crashes.apply(&key, Some(&value)),
                KvChange::Delete { key } => crashes.apply(&key, None),
            }
        }
    }

    fn crash(day: u32) -> Crash {
        let stamp = format!("2026-12-{day:02}T10:00:00.123456Z");
        let text = format!(
            r#"{{"timestamp":"{stamp}","crash_id":"{stamp}_x","entity_name":"osd.{day}"}}"#
        );
        Crash::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn crashes_are_warned_of_until_they_are_archived_or_old() {
        let mut crashes = Crashes::default();
        for day in [3, 20, 21, 21] {
            crashes.add(crash(day));
            commit(&mut crashes);
        }
        let now = text::read_stamp("2026-12-24T00:00:00.000000Z").unwrap();
        crashes.on_tick(now, Duration::from_secs(14 * 86_400));
        let check = crashes.check().unwrap();
        assert_eq!((check.count, &*check.summary), (2, "2 daemons have recently crashed"));
        assert_eq!(
            check.detail[0],
            "osd.20 crashed on host (unknown) at 2026-12-20T10:00:00.123456Z"
        );
        crashes.archive(now, |crash| crash.id().contains("-20T"));
        commit(&mut crashes);
        assert_eq!(crashes.check().unwrap().count, 1);
        assert_eq!(
            crashes.all().nth(1).unwrap().text("archived"),
            Some("2026-12-24 00:00:00.000000")
        );
        crashes.remove(|crash| crash.at < now);
        commit(&mut crashes);
        assert!(crashes.check().is_none() && crashes.all().next().is_none());
    }

    #[test]
    fn the_oldest_make_room() {
        let mut crashes = Crashes::default();
        for number in 0..KEPT_MAX + 3 {
            let mut crash = crash(1 + number as u32 / 100);
            crash.report["crash_id"] = format!("{number:04}").into();
            crashes.add(crash);
            if number % 100 == 50 {
                commit(&mut crashes);
            }
        }
        commit(&mut crashes);
        assert_eq!(crashes.all().count(), KEPT_MAX);
        assert_eq!(crashes.all().next().unwrap().id(), "0003");
    }

    #[test]
    fn reports_that_cannot_be_kept_are_refused() {
        for (text, why) in [
            ("", "EOF while parsing a value at line 1 column 0"),
            ("[]", "it is no JSON object"),
            (r#"{"timestamp":"2026"}"#, "missing 'crash_id' field"),
            (r#"{"crash_id":"a","timestamp":"2026"}"#, "'2026' is no time"),
            (r#"{"crash_id":7,"timestamp":"2026"}"#, "'crash_id' is no text of 1 to 256 bytes"),
        ] {
            assert_eq!(Crash::parse(text.as_bytes()).unwrap_err(), why);
        }
    }
}
