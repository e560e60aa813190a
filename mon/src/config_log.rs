//! What has changed in the central configuration, and when.

use crate::kv;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::UTime;
use types::bound::Bound;
use types::node::KvChange;

const SECTION: &str = "config-log";
/// Older changes are forgotten.
const KEPT: Bound = Bound { name: "mon.config_changes", value: 1000, least: 1 };

/// One option of one target: `osd/osd_max_backfills`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edit {
    pub name: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

/// What came with one entry of the monitor's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub at: UTime,
    pub edits: Vec<Edit>,
}

impl Change {
    fn read(value: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(value).ok()?;
        let edit = |edit: &Value| {
            let text = |of: usize| edit[of].as_str().map(str::to_owned);
            Some(Edit { name: text(0)?, before: text(1), after: text(2) })
        };
        let number = |of: usize| u32::try_from(value["at"][of].as_u64()?).ok();
        let at = UTime { sec: number(0)?, nsec: number(1)? };
        Some(Self { at, edits: value["edits"].as_array()?.iter().filter_map(edit).collect() })
    }
    fn bytes(&self) -> Vec<u8> {
        let edits = self.edits.iter().map(|edit| json!([edit.name, edit.before, edit.after]));
        let edits: Vec<Value> = edits.collect();
        json!({"at": [self.at.sec, self.at.nsec], "edits": edits}).to_string().into_bytes()
    }
}

/// Changes by number, counted from 1.
#[derive(Debug, Clone, Default)]
pub struct ConfigLog(BTreeMap<u64, Change>);

impl ConfigLog {
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let number = kv::name_in(key, SECTION).and_then(|name| name.parse().ok());
        let Some(number) = number else { return };
        match value.and_then(Change::read) {
            Some(change) => drop(self.0.insert(number, change)),
            None => drop(self.0.remove(&number)),
        }
    }

    pub fn stage(&self, change: &Change, out: &mut Vec<KvChange>) {
        let number = self.last() + 1;
        out.push(kv::put_number(SECTION, number, change.bytes()));
        let old = self.0.keys().take_while(|old| KEPT.is_reached_by((number - **old) as usize));
        out.extend(old.map(|old| kv::delete_number(SECTION, *old)));
    }

    /// 0 if nothing has ever changed.
    pub fn last(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(number, _)| *number)
    }

    /// Whether all changes after this one are still kept.
    pub fn reaches(&self, number: u64) -> bool {
        number == self.last() || self.0.contains_key(&(number + 1))
    }

    /// The last ones first.
    pub fn changes(&self) -> impl Iterator<Item = (u64, &Change)> {
        self.0.iter().rev().map(|(number, change)| (*number, change))
    }

    /// Options that have changed since, with their values then.
    pub fn since(&self, number: u64) -> BTreeMap<&str, Option<&str>> {
        let edits = self.changes().take_while(|(n, _)| *n > number).flat_map(|(_, c)| &c.edits);
        edits.map(|edit| (edit.name.as_str(), edit.before.as_deref())).collect()
    }
}
