//! The identifiers that hosts have been shown, and may therefore still hold.
//!
//! A host that reconnects sends its queued writes before it looks at the namespaces again, and it may stay away for any
//! length of time. So no namespace ID is handed out twice under one NQN, and an operator who names an identifier that was
//! in use is warned.

use super::state::{MALFORMED, decode, diff, put, set};
use nvmeof_config::NAMESPACE_ID_MAX;
use nvmeof_config::beacon::NamespaceId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::node::KvChange;
use types::{DecodeError, Fsid};

/// A section of its own, because a monitor of release 0.3.0 stops at an unknown key in the section `nvmeof`.
pub const SECTION: &str = "nvmeof-history";
/// The number of removed namespaces whose UUIDs are kept.
const UUIDS_MAX: usize = 4096;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    pub extent: Extent,
    /// By NQN. An entry outlives its subsystem.
    subsystems: BTreeMap<String, Shown>,
    /// The UUIDs of removed namespaces, in the order of their removal.
    uuids: BTreeMap<u64, [u8; 16]>,
}

/// What the history covers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// The last task that is accounted for. Later ones were started by a leader of release 0.3.0, which keeps no history.
    pub last_task: u64,
    /// The last gap in the epochs of the OSDMap that is accounted for.
    pub last_gap: u64,
    /// IDs up to this one may have been used under an NQN that has no entry.
    floor: u32,
    lacks_uuids: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Shown {
    /// The first and the last ID of each range. Ranges do not touch.
    ids: BTreeMap<u32, u32>,
    serials: BTreeSet<String>,
}

impl Shown {
    fn range_of(&self, id: u32) -> Option<(u32, u32)> {
        let (first, last) = self.ids.range(..=id).next_back()?;
        (id <= *last).then_some((*first, *last))
    }

    fn add(&mut self, first: u32, mut last: u32) {
        let first = self.range_of(first - 1).map_or(first, |(earlier, _)| earlier);
        for (_, end) in self.ids.extract_if(first..=last + 1, |_, _| true) {
            last = last.max(end);
        }
        self.ids.insert(first, last);
    }

    fn add_up_to(&mut self, last: u64) {
        if last > 0 {
            self.add(1, last.min(NAMESPACE_ID_MAX.into()) as u32);
        }
    }
}

impl History {
    pub fn has_id(&self, id: &NamespaceId) -> bool {
        self.first_unused(&id.subsystem, id.number) != id.number
    }

    /// The lowest ID from `from` on that no host has seen. It is above [`NAMESPACE_ID_MAX`] if there is none.
    pub fn first_unused(&self, nqn: &str, from: u32) -> u32 {
        match self.subsystems.get(nqn) {
            Some(shown) => shown.range_of(from).map_or(from, |(_, last)| last + 1),
            None => from.max(self.extent.floor + 1),
        }
    }

    pub fn may_have_uuid(&self, uuid: Fsid) -> bool {
        self.extent.lacks_uuids || self.uuids.values().any(|old| *old == uuid.0)
    }

    /// Another subsystem than `nqn` that has had this serial number.
    pub fn other_with_serial(&self, nqn: &str, serial: &str) -> Option<&str> {
        let mut others = self.subsystems.iter().filter(|(other, _)| *other != nqn);
        others.find(|(_, shown)| shown.serials.contains(serial)).map(|(other, _)| other.as_str())
    }

    pub fn add_id(&mut self, id: &NamespaceId) {
        if !self.has_id(id) {
            self.shown(&id.subsystem).add(id.number, id.number);
        }
    }

    pub fn add_serial(&mut self, nqn: &str, serial: &str) {
        self.shown(nqn).serials.insert(serial.to_owned());
    }

    pub fn add_uuid(&mut self, uuid: [u8; 16]) {
        let next = self.uuids.last_key_value().map_or(0, |(last, _)| last + 1);
        self.uuids.insert(next, uuid);
        if self.uuids.len() > UUIDS_MAX {
            self.uuids.pop_first();
            self.extent.lacks_uuids = true;
        }
    }

    /// Allows for unknown namespaces of `nqn` with IDs up to `last`.
    pub fn assume_ids(&mut self, nqn: &str, last: u64) {
        self.shown(nqn).add_up_to(last);
    }

    /// The same for every NQN that has no entry.
    pub fn assume_ids_of_others(&mut self, last: u32) {
        self.extent.floor = self.extent.floor.max(last.min(NAMESPACE_ID_MAX));
        self.extent.lacks_uuids = true;
    }

    /// Allows for `count` unknown namespaces under any NQN, each of which got the lowest unused ID.
    pub fn assume_more(&mut self, count: u32) {
        for shown in self.subsystems.values_mut() {
            let highest = shown.ids.last_key_value().map_or(0, |(_, last)| *last);
            shown.add_up_to(u64::from(highest) + u64::from(count));
        }
        self.assume_ids_of_others(self.extent.floor.saturating_add(count));
    }

    fn shown(&mut self, nqn: &str) -> &mut Shown {
        self.subsystems.entry(nqn.to_owned()).or_insert_with(|| {
            let mut shown = Shown::default();
            shown.add_up_to(self.extent.floor.into());
            shown
        })
    }

    /// Appends the changes of the store that turn this history into `new`.
    pub fn diff(&self, new: &Self, changes: &mut Vec<KvChange>) {
        changes.extend((self.extent != new.extent).then(|| put(SECTION, "extent", &new.extent)));
        diff(SECTION, &self.subsystems, &new.subsystems, |nqn| format!("subsystem/{nqn}"), changes);
        diff(SECTION, &self.uuids, &new.uuids, |number| format!("uuid/{number}"), changes);
    }

    /// Takes a committed change of the key `name` in [`SECTION`].
    pub fn apply(&mut self, name: &str, value: Option<&[u8]>) -> Result<(), DecodeError> {
        match name.split_once('/').unwrap_or((name, "")) {
            ("extent", _) => self.extent = decode(value)?.unwrap_or_default(),
            ("subsystem", nqn) => set(&mut self.subsystems, nqn.into(), decode(value)?),
            ("uuid", number) => {
                set(&mut self.uuids, number.parse().map_err(|_| MALFORMED)?, decode(value)?);
            }
            _ => return Err(MALFORMED),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_of_ids_merge() {
        let mut shown = Shown::default();
        [5, 1, 3, 9, 2, NAMESPACE_ID_MAX].into_iter().for_each(|id| shown.add(id, id));
        assert_eq!(
            shown.ids,
            [(1, 3), (5, 5), (9, 9), (NAMESPACE_ID_MAX, NAMESPACE_ID_MAX)].into()
        );
        shown.add_up_to(8);
        assert_eq!(shown.ids, [(1, 9), (NAMESPACE_ID_MAX, NAMESPACE_ID_MAX)].into());
        shown.add_up_to(u64::MAX);
        assert_eq!(shown.ids, [(1, NAMESPACE_ID_MAX)].into());
    }

    #[test]
    fn any_uuid_may_have_been_used_once_one_is_forgotten() {
        let mut history = History::default();
        (0..UUIDS_MAX as u128).for_each(|number| history.add_uuid(number.to_le_bytes()));
        assert!(history.may_have_uuid(Fsid([0; 16])) && !history.may_have_uuid(Fsid([9; 16])));
        history.add_uuid([1; 16]);
        assert!(history.may_have_uuid(Fsid([0; 16])) && history.uuids.len() == UUIDS_MAX);
    }
}
