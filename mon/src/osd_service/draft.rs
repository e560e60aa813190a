//! Makes the next epoch from an edited map. That may involve every PG, so it is a [`Job`](crate::budget::Job).

use super::holds::{self, Holds};
use super::placements::Placements;
use super::swap::Swaps;
use super::upmaps::Upmaps;
use super::{OsdStoreError, diff, erasure};
use bytes::Bytes;
use maps::{Incremental, OsdMap};
use std::rc::Rc;
use std::time::Duration;
use types::{PgId, UTime};

/// The time to compare, copy or encode a map, for each OSD and each exception to CRUSH.
const PER_ENTRY: Duration = Duration::from_nanos(500);

/// An epoch in the making, with its own copies of the state that it changes.
pub struct Draft {
    pub(super) holds: Holds,
    pub(super) upmaps: Upmaps,
    pub(super) swaps: Swaps,
    /// Those of the committed map at first, and then those of the new one.
    pub(super) placements: Placements,
    pub(super) dropped_upmaps: Vec<PgId>,
    /// It stays `None` if the edits cancel out.
    pub(super) epoch: Option<NewEpoch>,
}

pub(super) struct NewEpoch {
    pub inc: Incremental,
    pub map: OsdMap,
    pub full: Bytes,
}

impl Draft {
    pub(super) async fn make(
        mut self,
        last: Rc<OsdMap>,
        mut edited: OsdMap,
        renews_crush: bool,
        now: UTime,
    ) -> Result<Self, OsdStoreError> {
        let budget = self.placements.budget().clone();
        holds::prepare(&last, &self.placements, &edited).await;
        let before = (last.clone(), self.placements.clone());
        self.placements.follow(&edited);
        self.dropped_upmaps =
            self.upmaps.clean(&last, &mut edited, &mut self.swaps, &self.placements).await;
        self.holds.update(&before, &mut edited, &self.placements).await;

        let upmaps = edited.pg_upmap.len() + edited.pg_upmap_items.len();
        let entries = edited.state.len() + edited.pg_temp.len() + upmaps;
        let pass = PER_ENTRY * entries as u32;
        budget.step(pass).await;
        let mut inc = diff::diff(&last, &edited, now);
        if renews_crush {
            let empty = || Incremental::new(last.fsid, last.epoch.next(), now);
            inc.get_or_insert_with(empty).crush = edited.crush_raw.clone();
        }
        let Some(mut inc) = inc else { return Ok(self) };
        budget.step(pass).await;
        let mut map = (*last).clone();
        map.apply(&inc).map_err(|_| OsdStoreError::Broken { epoch: inc.epoch })?;
        self.placements.follow(&map);
        erasure::keep_primaries_on_log_positions(&mut map, &mut inc, &self.placements).await;
        budget.step(pass).await;
        let (full, crc) = map.encode_with_crc();
        inc.full_crc = crc;
        self.epoch = Some(NewEpoch { inc, map, full: full.into() });
        Ok(self)
    }
}
