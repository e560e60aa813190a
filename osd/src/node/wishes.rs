//! What this OSD's PGs want the next map to say: that it is alive, and who serves a PG meanwhile. Core 0
//! tells the monitor, once a turn. What is lost on the way the PGs say again.

use std::collections::BTreeMap;
use types::{Epoch, OsdId, PgId};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Wishes {
    /// `up_thru` is to reach this epoch.
    pub alive: Epoch,
    /// The OSDs that are to serve a PG; an empty list stands for those that CRUSH names.
    pub lend: BTreeMap<PgId, Vec<OsdId>>,
}

impl Wishes {
    pub(super) fn is_empty(&self) -> bool {
        self.alive == Epoch(0) && self.lend.is_empty()
    }
}
