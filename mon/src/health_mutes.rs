//! Health checks that are muted: they are shown, and the cluster counts as healthy all the same.

use crate::clock_jumps::Jump;
use crate::health_check::Check;
use crate::kv::{self, KvMap};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::UTime;
use types::node::KvChange;

const SECTION: &str = "health-mute";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mute {
    /// Without: for good.
    pub until: Option<UTime>,
    /// It holds also when the check has passed meanwhile, or has become worse.
    pub sticky: bool,
    /// What the check said when it was muted, and of how many things.
    pub summary: String,
    pub count: u64,
}

impl Mute {
    fn read(value: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(value).ok()?;
        let until = value["until"].as_u64().and_then(|sec| u32::try_from(sec).ok());
        Some(Self {
            until: until.map(|sec| UTime { sec, nsec: 0 }),
            sticky: value["sticky"].as_bool()?,
            summary: value["summary"].as_str()?.to_owned(),
            count: value["count"].as_u64()?,
        })
    }
    fn bytes(&self) -> Vec<u8> {
        let until = self.until.map(|until| until.sec);
        let (sticky, summary, count) = (self.sticky, &self.summary, self.count);
        json!({"until": until, "sticky": sticky, "summary": summary, "count": count})
            .to_string()
            .into_bytes()
    }
}

#[derive(Debug, Default)]
pub struct Mutes {
    /// By code of the check.
    all: BTreeMap<String, Mute>,
    staged: Vec<KvChange>,
}

impl Mutes {
    pub fn load(store: &KvMap) -> Self {
        let entry = |(code, value): (&str, &[u8])| Some((code.to_owned(), Mute::read(value)?));
        Self { all: kv::scan(store, SECTION).filter_map(entry).collect(), staged: Vec::new() }
    }

    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(code) = kv::name_in(key, SECTION) else { return };
        match value.and_then(Mute::read) {
            Some(mute) => drop(self.all.insert(code.to_owned(), mute)),
            None => drop(self.all.remove(code)),
        }
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.append(&mut self.staged);
    }
    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    pub fn set(&mut self, code: &str, mute: &Mute) {
        self.staged.push(kv::put(SECTION, code, mute.bytes()));
    }
    /// `None`: all of them.
    pub fn remove(&mut self, code: Option<&str>) {
        let gone = self.all.keys().filter(|known| code.is_none_or(|code| code == *known));
        self.staged.extend(gone.map(|code| kv::delete(SECTION, code)));
    }

    pub fn has(&self, code: &str) -> bool {
        self.all.contains_key(code)
    }

    pub fn has_deadlines(&self) -> bool {
        self.all.values().any(|mute| mute.until.is_some())
    }

    /// Keeps the remaining time of mutes over a jump of the clock. Edits that are staged already take precedence.
    pub fn on_clock_jump(&mut self, jump: Jump) {
        let moved = self.all.iter().filter_map(|(code, mute)| {
            let until = Some(jump.moved(mute.until?));
            Some(kv::put(SECTION, code, Mute { until, ..mute.clone() }.bytes()))
        });
        self.staged.splice(..0, moved);
    }

    /// The time of one is over.
    pub fn is_due(&self, now: UTime) -> bool {
        self.all.values().any(|mute| mute.until.is_some_and(|until| until <= now))
    }

    /// Ends those whose time is over or whose check is another by now.
    pub fn review(&mut self, now: UTime, checks: &[Check]) {
        let is_over = |(code, mute): &(&String, &Mute)| {
            let count = checks.iter().find(|check| check.code == **code).map(|check| check.count);
            mute.until.is_some_and(|until| until <= now)
                || !mute.sticky && count.is_none_or(|count| count > mute.count)
        };
        let over = self.all.iter().filter(is_over);
        self.staged.extend(over.map(|(code, _)| kv::delete(SECTION, code)));
    }

    pub fn to_json(&self) -> Value {
        let entry = |(code, mute): (&String, &Mute)| {
            let mut value = json!({
                "code": code, "sticky": mute.sticky, "summary": mute.summary, "count": mute.count,
            });
            if let Some(until) = mute.until {
                value["ttl"] = crate::text::stamp(until).into();
            }
            value
        };
        self.all.iter().map(entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health_check::Severity;

    #[test]
    fn a_mute_ends_with_its_time_or_its_reason() {
        let mut mutes = Mutes::default();
        let commit = |mutes: &mut Mutes| {
            let mut changes = Vec::new();
            mutes.stage(&mut changes);
            for change in changes {
                match change {
                    KvChange::Put { key, value } => mutes.apply(&key, Some(&value)),
                    KvChange::Delete { key } => mutes.apply(&key, None),
                }
            }
            mutes.all.keys().cloned().collect::<Vec<_>>().join(" ")
        };
        let check = |code, count| Check {
            code,
            severity: Severity::Warn,
            summary: String::new(),
            count,
            detail: vec![],
        };
        let at = |sec| UTime { sec, nsec: 0 };
        let mute = |until, sticky| Mute { until, sticky, summary: "1 osds down".into(), count: 1 };
        mutes.set("OSD_DOWN", &mute(None, false));
        mutes.set("OSDMAP_FLAGS", &mute(Some(at(50)), true));
        assert_eq!(commit(&mut mutes), "OSDMAP_FLAGS OSD_DOWN");
        mutes.review(at(49), &[check("OSD_DOWN", 1)]);
        assert_eq!(commit(&mut mutes), "OSDMAP_FLAGS OSD_DOWN");
        mutes.review(at(50), &[check("OSD_DOWN", 2)]);
        assert_eq!(commit(&mut mutes), "");
    }
}
