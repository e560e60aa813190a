//! When a new leader may hand out the IDs of pools and snapshots.
//!
//! It cannot tell from its store whether that was restored from a backup. Other changes can be dropped when an OSD shows
//! that it was, but a client keeps using an ID. So IDs wait until OSDs have confirmed the monitors' history. After an
//! election that takes a moment, because the other monitors repeat their OSDs' reports.

use crate::health_check::{Check, Severity};
use maps::OsdMap;
use std::collections::BTreeSet;
use std::time::Duration;
use types::{Instant, OsdId};

/// How long the other OSDs may take after the first. A running OSD tries to connect at least every 15 s.
const PATIENCE: Duration = Duration::from_secs(20);

/// Whether an OSD may have data, and so a map that counts.
pub fn may_hold_data(map: &OsdMap, osd: OsdId) -> bool {
    let has_booted = map.info_of(osd).is_some_and(|info| info.up_from.0 > 0);
    has_booted && !map.is_destroyed(osd) && (map.is_up(osd) || !map.is_out(osd))
}

#[derive(Debug, Default)]
pub struct Witnesses {
    /// The OSDs that may have held data when the store was loaded. A later one has only seen the store's own history.
    holders: BTreeSet<OsdId>,
    /// Those of which a majority confirms: the ones that were up, or else all.
    expected: BTreeSet<OsdId>,
    heard: BTreeSet<OsdId>,
    first_heard_at: Option<Instant>,
    is_confirmed: bool,
    /// A request is waiting for the confirmation.
    pub is_awaited: bool,
}

impl Witnesses {
    pub fn of(map: &OsdMap) -> Self {
        let holders: BTreeSet<OsdId> = map.osds().filter(|osd| may_hold_data(map, *osd)).collect();
        let up: BTreeSet<OsdId> = holders.iter().copied().filter(|osd| map.is_up(*osd)).collect();
        let expected = if up.is_empty() { holders.clone() } else { up };
        Self { is_confirmed: holders.is_empty(), holders, expected, ..Self::default() }
    }

    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    pub fn confirm(&mut self) {
        *self = Self { is_confirmed: true, ..Self::default() };
    }

    /// An OSD has a map of the monitors' history.
    pub fn on_osd(&mut self, now: Instant, osd: OsdId) {
        if self.holders.contains(&osd) {
            self.first_heard_at.get_or_insert(now);
            self.heard.extend(self.expected.get(&osd));
            self.count();
        }
    }

    /// The operator says that an OSD will not report.
    pub fn give_up(&mut self, osd: OsdId) {
        if !self.heard.contains(&osd) && self.expected.remove(&osd) {
            self.count();
        }
    }

    pub fn on_tick(&mut self, now: Instant, map: &OsdMap) {
        let is_gone = |osd: &OsdId| !map.exists(*osd) || map.is_destroyed(*osd);
        let gone: Vec<OsdId> = self.expected.iter().copied().filter(is_gone).collect();
        gone.into_iter().for_each(|osd| self.give_up(osd));
        if self.first_heard_at.is_some_and(|at| now >= at + PATIENCE) {
            self.confirm();
        }
    }

    fn count(&mut self) {
        if self.expected.is_empty() || 2 * self.heard.len() > self.expected.len() {
            self.confirm();
        }
    }

    pub fn check(&self) -> Option<Check> {
        self.is_awaited.then(|| {
            let detail: Vec<String> = self.expected.difference(&self.heard).map(silence).collect();
            Check {
                code: "MON_MAP_UNCONFIRMED",
                severity: Severity::Warn,
                summary: "new pools and snapshots wait until OSDs confirm the osdmap".into(),
                count: detail.len() as u64,
                detail,
            }
        })
    }
}

/// The line of health detail for an OSD that the monitors wait for.
pub fn silence(osd: &OsdId) -> String {
    format!("osd.{osd} has not reported; start it, or continue without it by `ceph osd down {osd}`")
}
