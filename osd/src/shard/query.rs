//! How a PG is: for the monitor's statistics and for `ceph pg N query`.

use super::{PgSlot, Shard};
use crate::map::View;
use crate::ops::usage::Usage;
use crate::pg::interval::Member;
use crate::pg::{Pg, PgState, Progress};
use messenger::messages::ObjectStatSum;
use messenger::messages::internal::{PgStat, pg_state};
use types::time::Now;
use types::{EVersion, Epoch, HObject, OsdId, PgId, UTime};

/// Unfound objects that one answer names.
const UNFOUND_TOLD_MAX: usize = 1000;

/// One PG, as its primary knows it.
#[derive(Debug, Clone)]
pub struct PgTold {
    pub stat: PgStat,
    /// Of the map that it has seen.
    pub epoch: Epoch,
    pub state_since: UTime,
    pub log_tail: EVersion,
    pub last_user_version: u64,
    pub last_started: Epoch,
    pub is_active: bool,
    pub progress: Progress,
    /// The first unfound objects, while the PG waits for a verdict on them.
    pub unfound: Option<Vec<HObject>>,
}

fn osds(set: &[Member]) -> Vec<OsdId> {
    set.iter().map(|member| member.osd).collect()
}

/// Of a PG that serves and is not clean.
fn active_state(slot: &PgSlot) -> u64 {
    let pg = &slot.pg;
    let mapping = pg.mapping();
    let mut state = pg_state::ACTIVE;
    if mapping.acting.len() < mapping.size as usize {
        state |= pg_state::UNDERSIZED | pg_state::DEGRADED;
    }
    if mapping.is_lent() {
        state |= pg_state::REMAPPED;
    }
    if slot.has_too_full_target() {
        state |=
            if pg.is_filling() { pg_state::BACKFILL_TOOFULL } else { pg_state::RECOVERY_TOOFULL };
    } else if pg.joiners().next().is_some() {
        state |= match (pg.is_filling(), slot.in_line) {
            (false, false) => pg_state::RECOVERING,
            (false, true) => pg_state::RECOVERY_WAIT,
            (true, false) => pg_state::BACKFILLING,
            (true, true) => pg_state::BACKFILL_WAIT,
        };
    }
    state | slot.forced
}

impl PgSlot {
    /// What the monitor hears.
    pub fn stat(&self, usage: Usage, now: Now, view: &View) -> PgStat {
        let objects = usage.objects;
        let epoch = view.map.epoch;
        let pg = &self.pg;
        let mapping = pg.mapping();
        let state = match pg.state() {
            PgState::ActiveClean => pg_state::ACTIVE | pg_state::CLEAN,
            PgState::Active => active_state(self),
            PgState::Undersized => pg_state::UNDERSIZED | pg_state::DEGRADED | pg_state::PEERED,
            PgState::Down if pg.unfound().is_some() => pg_state::DOWN | pg_state::RECOVERY_UNFOUND,
            PgState::Down => pg_state::DOWN,
            PgState::Sealed => pg_state::PEERED | pg_state::PREMERGE,
            PgState::Recovering if self.has_too_full_target() => {
                pg_state::PEERED | pg_state::RECOVERY_TOOFULL
            }
            PgState::Recovering => pg_state::PEERED | pg_state::RECOVERING,
            PgState::Peering | PgState::Replica => pg_state::PEERING,
        };
        let state = state | if pg.is_active() { self.scrub_state() } else { 0 };
        // Where all members are there, others are to take the place of some.
        let short = (mapping.size as usize).saturating_sub(mapping.acting.len());
        let absent = short.saturating_sub(pg.joiners().count()) as u64 * objects;
        let lacking = pg.lacking(objects);
        let (degraded, misplaced) = if short > 0 { (absent + lacking, 0) } else { (0, lacking) };
        PgStat {
            pgid: pg.id(),
            state,
            state_since_sec: self.state_since.sec,
            version: pg.log().head(),
            reported_epoch: epoch,
            reported_sequence: now.mono.0 / 1_000_000,
            last_clean_epoch: if pg.is_active() { epoch } else { pg.last_started() },
            interval_first: pg.since(),
            log_entries: pg.log().len() as u64,
            up: osds(&mapping.up),
            acting: osds(&mapping.acting),
            up_primary: mapping.up.first().map(|m| m.osd),
            acting_primary: mapping.primary,
            sum: ObjectStatSum {
                num_objects: objects as i64,
                num_bytes: usage.data_bytes as i64,
                num_omap_bytes: usage.omap_bytes as i64,
                num_omap_keys: usage.omap_keys as i64,
                num_rd: self.reads as i64,
                num_rd_kb: (self.read_bytes >> 10) as i64,
                num_wr: self.writes as i64,
                num_wr_kb: (self.write_bytes >> 10) as i64,
                num_objects_degraded: degraded as i64,
                num_objects_unfound: pg.unfound().map_or(0, |objects| objects.len()) as i64,
                num_objects_misplaced: misplaced as i64,
                num_objects_recovered: self.copied.0 as i64,
                num_bytes_recovered: self.copied.1 as i64,
                num_scrub_errors: self.record.errors() as i64,
                num_shallow_scrub_errors: self.record.light_errors as i64,
                num_deep_scrub_errors: self.record.deep_errors as i64,
                num_large_omap_objects: self.record.large_omaps as i64,
                num_objects_repaired: self.record.repaired as i64,
                ..ObjectStatSum::default()
            },
            stored_bytes: usage.allocated_bytes + usage.omap_bytes,
            blocked_by: pg.progress(view).blocked_by,
            uncounted: !self.is_counted(),
            scrubbed: self.record.times(),
            purged: self.purged.clone(),
        }
    }
}

impl Shard {
    /// `None` where this OSD is not its primary.
    pub fn query(&self, now: Now, view: &View, id: PgId) -> Option<PgTold> {
        let slot = self.pgs.get(&id).filter(|slot| slot.pg.is_primary())?;
        let pg = &slot.pg;
        let counts = slot.counted.unwrap_or(slot.shown);
        Some(PgTold {
            stat: slot.stat(counts, now, view),
            epoch: pg.epoch(),
            state_since: slot.state_since,
            log_tail: pg.log().tail(),
            last_user_version: pg.log().last_user_version(),
            last_started: pg.last_started(),
            is_active: pg.is_active(),
            progress: pg.progress(view),
            unfound: pg.unfound().map(|objects| objects.take(UNFOUND_TOLD_MAX).cloned().collect()),
        })
    }
}

impl Shard {
    /// PGs that are not clean, copies that do not serve, and some operations under way, for people who look for
    /// the cause.
    pub fn unclean_pgs(&self, view: &View) -> Vec<String> {
        let clean = |pg: &Pg| match pg.is_primary() {
            true => pg.state() == PgState::ActiveClean && pg.waits_for().0 == 0,
            false => pg.mapping().names(self.me) && !pg.is_being_copied() && !pg.is_joining(),
        };
        let unclean = self.pgs.iter().filter(|(_, slot)| !clean(&slot.pg));
        let text = |(id, slot): (&PgId, &PgSlot)| {
            let pg = &slot.pg;
            let (state, mapping, own) = (pg.state(), pg.mapping(), pg.copy_info());
            let mut progress = pg.progress(view);
            let copying = progress.copying.len();
            progress.copying.truncate(2);
            format!(
                "pg {id} {state:?} {mapping:?}\n    {own:?}\n    {copying} copied: {progress:?}\n    \
                 writes in flight: {:?}",
                pg.waits_for(),
            )
        };
        let mut lines: Vec<String> = unclean.map(text).collect();
        if !lines.is_empty() || !self.delayed.is_empty() {
            lines.push(format!(
                "{} objects on their way, {} later; {} changes wait for room in {:?}",
                self.sending.transfers.len(),
                self.sending.later.len(),
                self.delayed.len(),
                self.store.statfs(),
            ));
        }
        let waiting = self.under_way().take(3).map(|(op, why)| {
            let kept = op.kept(why);
            format!("{} waits: {:?}, {why:?}", kept.text, kept.stamps.last())
        });
        lines.extend(waiting);
        lines
    }
}
