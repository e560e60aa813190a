//! What the statistics of an erasure-coded PG say about its chunks.

use super::stripe::{Positions, bit};
use super::survey::Findings;
use crate::map::View;
use crate::ops::usage::Usage;
use crate::pg::Pg;
use messenger::messages::internal::{PgStat, pg_state};
use types::{HObject, OsdId};

/// What a primary knows of its PG's chunks.
#[derive(Debug, Clone, Default)]
pub struct Health {
    /// Of the last survey that has ended in this interval.
    pub(super) last: Option<Findings>,
    /// Of the survey in progress, so far.
    pub(super) current: Option<Findings>,
    /// The positions that have a destination.
    pub(super) moving: Positions,
}

/// The monitor multiplies a PG's stored bytes by (k+m)/k. So what has m+1 replicas is reported as the
/// encoded data that would take as much space.
pub fn stored_bytes(usage: Usage, (k, m): (usize, usize)) -> u64 {
    let encoded = usage.allocated_bytes - usage.overlay_bytes() + usage.dead_bytes;
    let replicated = usage.overlay_bytes() + usage.omap_bytes;
    encoded + replicated * ((m + 1) * k) as u64 / (k + m) as u64
}

impl Health {
    /// The first objects with bytes that can be neither read nor decoded.
    pub fn unfound(&self) -> Vec<HObject> {
        self.last.as_ref().map(|last| last.unfound_names.to_vec()).unwrap_or_default()
    }

    /// The stripes of a lost log whose chunks are kept.
    pub fn kept_stripes(&self) -> u64 {
        self.last.as_ref().map_or(0, |last| last.kept)
    }

    /// Objects with a lost chunk, and with a misplaced one. For the part of the PG that the first
    /// survey has not reached, this is an estimate from the part that it has.
    fn lacking(&self, objects: u64) -> (u64, u64) {
        let Some(current) = &self.current else {
            let left = |last: &Findings| (last.degraded_left, last.misplaced_left);
            return self.last.as_ref().map(left).unwrap_or_default();
        };
        let ahead = |found: u64| {
            let unseen = current.hashes.unwrap_or(objects).saturating_sub(current.objects);
            found.saturating_mul(unseen).checked_div(current.objects).unwrap_or(0)
        };
        let lost = current.degraded_left + ahead(current.degraded);
        let misplaced = current.misplaced_left + ahead(current.misplaced);
        let last = self.last.as_ref();
        (
            lost.max(last.map_or(0, |last| last.degraded_left)),
            misplaced.max(last.map_or(0, |last| last.misplaced_left)),
        )
    }

    /// Extends statistics that describe the log positions alone to the whole PG.
    pub fn complete(&self, pg: &Pg, view: &View, stat: &mut PgStat) {
        let sets = view.map.pg_to_up_acting(pg.id());
        let with_holes = |set: &[i32]| set.iter().map(|osd| OsdId(*osd as u32)).collect();
        (stat.up, stat.acting) = (with_holes(&sets.up), with_holes(&sets.acting));
        stat.up_primary = u32::try_from(sets.up_primary).ok().map(OsdId);

        let objects = stat.sum.num_objects as u64;
        let holes = pg.mapping().holes() as u64;
        let (lost, misplaced) = self.lacking(objects);
        let sum = &mut stat.sum;
        sum.num_objects_degraded = sum.num_objects_degraded.max((holes * objects + lost) as i64);
        let staying =
            pg.mapping().held_back().into_iter().filter(|at| self.moving & bit(*at as u8) == 0);
        sum.num_objects_misplaced = sum.num_objects_misplaced.max(misplaced as i64)
            + staying.count() as i64 * objects as i64;
        let last = self.last.as_ref();
        sum.num_objects_unfound += last.map_or(0, |last| last.unfound as i64);

        let mut state = if holes > 0 { pg_state::UNDERSIZED | pg_state::DEGRADED } else { 0 };
        if pg.is_active() {
            state |= if lost > 0 { pg_state::DEGRADED } else { 0 };
            let is_moving = misplaced > 0 || self.moving != 0;
            state |= if is_moving { pg_state::REMAPPED } else { 0 };
            state |= match last {
                Some(last) if last.unfound > 0 => pg_state::RECOVERY_UNFOUND,
                Some(last) if last.is_too_full && lost > 0 => pg_state::RECOVERY_TOOFULL,
                Some(last) if last.is_too_full => pg_state::BACKFILL_TOOFULL,
                _ if lost == 0 && is_moving => pg_state::BACKFILLING,
                Some(last) if lost == 0 && !last.is_incomplete => 0,
                _ => pg_state::RECOVERING,
            };
        }
        if state != 0 {
            stat.state = stat.state & !pg_state::CLEAN | state;
        }
    }
}
