//! Map requests: the changes to the OSDMap that this OSD's PGs need, which are `up_thru` and `pg_temp`.
//!
//! Each core collects them for one turn, and core 0 sends them to the monitor. A PG repeats a request that is lost.

use std::collections::BTreeMap;
use types::{Epoch, OsdId, PgId};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MapRequests {
    /// The epoch that this OSD's `up_thru` has to reach.
    pub up_thru: Option<Epoch>,
    /// The acting set that each PG needs. An empty one removes its `pg_temp`.
    pub pg_temp: BTreeMap<PgId, Vec<OsdId>>,
}

impl MapRequests {
    pub(super) fn is_empty(&self) -> bool {
        self.up_thru.is_none() && self.pg_temp.is_empty()
    }
}
