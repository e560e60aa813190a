//! What a shard reports: statistics for the monitor, `ceph pg query`, and the dumps of the admin socket. Requests in flight
//! are found where they wait, so tracking them costs nothing.

use super::Shard;
use super::dispatch::Parts;

use crate::client_op::ClientOp;
use crate::context::{Out, PgSlot, Shared};
use crate::map::View;
use crate::observe::{Average, Kept, Kind, Level, OPS_LISTED_MAX, PgReport, ShardPart, Stage};
use crate::ops::usage::Usage;
use crate::pg::interval::Member;
use crate::pg::{Pg, PgState};
use messenger::messages::ObjectStatSum;
use messenger::messages::image_stats::ImageStats;
use messenger::messages::internal::{PgStat, SlowOps, pg_state};
use messenger::messages::namespace_usage::NamespaceRows;
use messenger::messages::op_totals::{OpTotals, OpsDone};
use types::time::Now;
use types::{Instant, OsdId, PgId};

/// The most unfound objects that one reply names.
const UNFOUND_LISTED_MAX: usize = 1000;

impl Shard {
    /// Adds the statistics of the PGs that this shard leads to `stats`: of `all`, or of those that have changed.
    pub fn pg_stats(&mut self, now: Now, view: &View, all: bool, stats: &mut Vec<PgStat>) {
        let is_due = |slot: &&mut PgSlot| slot.is_primary() && (all || !slot.is_reported());
        for slot in self.shared.pgs.values_mut().filter(is_due) {
            // While the PG is counted this is the previous count, and `Out::StateChanged` follows.
            let known = slot.known_usage();
            let usage = slot.inventory.report(known);
            slot.mark_reported();
            stats.push(self.parts.pg_stat(slot, usage, now, view));
        }
    }

    /// Adds the names of block images to `stats`.
    pub fn image_stats(&mut self, view: &View, stats: &mut ImageStats, out: &mut Vec<Out>) {
        let Shared { images, pgs, store, .. } = &mut self.shared;
        images.report(view, pgs, store, stats, out);
    }

    /// Every request in flight on this shard, with what it waits for where its stage does not say that.
    fn in_flight(&self) -> impl Iterator<Item = (&ClientOp, Option<&'static str>)> {
        let parts = &self.parts;
        let waiting = (parts.requests.absent.ops().map(|op| (op, "waiting for active")))
            .chain(self.shared.pgs.values().flat_map(PgSlot::waiting))
            .chain(parts.requests.waiting())
            .chain(parts.backends.waiting());
        parts
            .requests
            .executing()
            .map(|op| (op, None))
            .chain(waiting.map(|(op, reason)| (op, Some(reason))))
    }

    /// The reply to `ceph pg query`, if this OSD is the primary.
    pub fn query(&self, now: Now, view: &View, id: PgId) -> Option<PgReport> {
        let pg = self.shared.pgs.get(&id).filter(|slot| slot.is_primary())?;
        let stat =
            self.parts.pg_stat(pg, pg.known_usage().unwrap_or(pg.inventory.latest()), now, view);
        let mut report = PgReport {
            snaps_to_trim: view.map.snaps_to_trim(id.pool, &stat.purged),
            stat,
            epoch: pg.epoch(),
            state_since: pg.state_since(),
            log_tail: pg.log().tail(),
            last_user_version: pg.log().last_user_version(),
            last_started: pg.last_started(),
            is_active: pg.is_active(),
            progress: pg.progress(view),
            unfound: pg
                .unfound()
                .map(|objects| objects.into_iter().take(UNFOUND_LISTED_MAX).cloned().collect()),
            unfound_stripes: Vec::new(),
            kept_stripes: 0,
            possible_holders: Vec::new(),
        };
        self.parts.backends.of(pg).complete_report(id, view, &mut report);
        Some(report)
    }

    /// Describes PGs that are not clean, replicas that do not serve, and some operations in flight, for
    /// troubleshooting.
    pub fn unclean_pgs(&self, view: &View) -> Vec<String> {
        let clean = |pg: &Pg| match pg.is_primary() {
            true => pg.state() == PgState::ActiveClean && pg.waits_for().0 == 0,
            false => {
                pg.mapping().names(self.shared.me)
                    && !pg.is_being_copied()
                    && !pg.is_recovery_target()
            }
        };
        let unclean = self.shared.pgs.iter().filter(|(_, slot)| !clean(slot));
        let text = |(id, pg): (&PgId, &PgSlot)| {
            let (state, mapping, own) = (pg.state(), pg.mapping(), pg.local.copy_info());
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
        if !lines.is_empty() || !self.shared.store.is_current() {
            let (in_flight, queued) = (self.parts.pushes.running(), self.parts.pushes.waiting());
            lines.push(format!("{in_flight} objects in flight, {queued} queued; {} changes wait for the store in {:?}",
                self.shared.store.delayed_count(),
                self.shared.store.statfs(),
            ));
        }
        let waiting = self.in_flight().take(3).map(|(op, why)| {
            let kept = op.kept(why);
            format!("{} waits: {:?}, {why:?}", kept.text, kept.stamps.last())
        });
        lines.extend(waiting);
        lines
    }

    /// Operations that have been in flight for longer than `osd_op_complaint_time`.
    pub fn slow_ops(&self, now: Instant) -> SlowOps {
        let ages = self.in_flight().map(|(op, _)| now.since(op.track.stamps.received()));
        SlowOps::among(ages, self.shared.recorder.tracking.complaint)
    }

    /// Writes that have become durable here since the counters were reset, of clients and of other
    /// primaries.
    pub fn commits(&mut self) -> Average {
        let stats = self.shared.recorder.stats();
        let mut sum = stats.subops;
        for kind in [Kind::Write, Kind::ReadWrite] {
            let durable = &stats.kinds[kind as usize].stages[Stage::Durable as usize];
            sum.merge(&Average { count: durable.count(), sum_ns: durable.sum().as_nanos() as u64 });
        }
        sum
    }

    /// The requests that were completed since the counters were reset.
    pub fn done(&mut self) -> OpsDone {
        let stats = self.shared.recorder.stats();
        let of = |kind: Kind| {
            let of = &stats.kinds[kind as usize];
            OpTotals {
                count: of.count,
                in_bytes: of.in_bytes,
                out_bytes: of.out_bytes,
                timed: of.whole.count(),
                latency_ns: of.whole.sum().as_nanos() as u64,
            }
        };
        OpsDone { reads: of(Kind::Read), writes: of(Kind::Write), read_writes: of(Kind::ReadWrite) }
    }

    /// The shard's state, in as much detail as `level` asks for.
    pub fn observe(&mut self, now: Now, level: Level) -> ShardPart {
        let mounted = self.is_mounted();
        let mut part = ShardPart {
            shard: self.index(),
            pgs: self.shared.pgs.len() as u64,
            pgs_primary: self.shared.pgs.values().filter(|slot| slot.is_primary()).count() as u64,
            pgs_stray: self.shared.pgs.values().filter(|slot| slot.is_stray()).count() as u64,
            unfolded_bytes: self.parts.backends.unencoded_bytes(),
            store: self.shared.store.counters(),
            displaced_bytes: self.shared.store.displaced_bytes(),
            uncompressed_bytes: self.shared.store.uncompressed_bytes(),
            in_flight: self.in_flight().count() as u64,
            ..ShardPart::default()
        };
        if mounted {
            let space = self.shared.store.usage();
            part.space_total = space.capacity;
            part.space_available = space.available;
        }
        match level {
            Level::State | Level::Settings | Level::Pg(_) | Level::Bench(_) => {}
            Level::Counters => part.stats = Some(Box::new(self.shared.recorder.stats().clone())),
            Level::Operations => {
                let kept = |(op, waits_for): (&ClientOp, _)| -> Kept { op.kept(waits_for) };
                part.ops = self.in_flight().take(OPS_LISTED_MAX).map(kept).collect();
            }
            Level::History => part.history = self.shared.recorder.history(now.mono),
            Level::Slow => part.slow = self.shared.recorder.slow(),
        }
        part
    }
}

impl Parts {
    fn pg_stat(&self, slot: &PgSlot, usage: Usage, now: Now, view: &View) -> PgStat {
        let mut stat = pg_stat(slot, usage, slot.scrubs.state_bits(), now, view);
        stat.purged = slot.chores().purged.clone();
        if let Some(namespaces) = &slot.inventory.namespaces {
            stat.namespaces = NamespaceRows { bits: slot.bits(), rows: namespaces.rows() };
        }
        self.backends.of(slot).complete_stat(slot, view, usage, &mut stat);
        stat
    }
}

fn osds(set: &[Member]) -> Vec<OsdId> {
    set.iter().map(|member| member.osd).collect()
}

/// The state of a PG that serves and is not clean.
fn active_state(pg: &PgSlot) -> u64 {
    let mapping = pg.mapping();
    let mut state = if pg.blocks_writes() { pg_state::PEERED } else { pg_state::ACTIVE };
    if mapping.acting.len() < mapping.size as usize {
        state |= pg_state::UNDERSIZED | pg_state::DEGRADED;
    }
    if !pg.log().marks().is_empty() {
        state |= pg_state::RECOVERY_UNFOUND | pg_state::DEGRADED;
    }
    if mapping.has_pg_temp() {
        state |= pg_state::REMAPPED;
    }
    if pg.has_too_full_target() {
        state |= if pg.targets.is_backfilling() {
            pg_state::BACKFILL_TOOFULL
        } else {
            pg_state::RECOVERY_TOOFULL
        };
    } else if pg.targets.osds().next().is_some() {
        state |= match (pg.targets.is_backfilling(), pg.is_queued()) {
            (false, false) => pg_state::RECOVERING,
            (false, true) => pg_state::RECOVERY_WAIT,
            (true, false) => pg_state::BACKFILLING,
            (true, true) => pg_state::BACKFILL_WAIT,
        };
    }
    state | pg.forced()
}

/// A PG's statistics for the monitor. `scrubbing` has the bits that a running scrub sets. The back end completes them.
fn pg_stat(pg: &PgSlot, usage: Usage, scrubbing: u64, now: Now, view: &View) -> PgStat {
    let objects = usage.objects;
    let epoch = view.map.epoch;
    let (mapping, counters, record) = (pg.mapping(), pg.counters(), pg.record());
    let state = match pg.state() {
        PgState::ActiveClean => pg_state::ACTIVE | pg_state::CLEAN,
        PgState::Active => active_state(pg),
        PgState::Undersized => pg_state::UNDERSIZED | pg_state::DEGRADED | pg_state::PEERED,
        PgState::Down if pg.awaits_verdict() => pg_state::DOWN | pg_state::RECOVERY_UNFOUND,
        PgState::Down if pg.has_no_copy() => pg_state::DOWN | pg_state::INCOMPLETE,
        PgState::Down => pg_state::DOWN,
        PgState::Sealed => pg_state::PEERED | pg_state::PREMERGE,
        PgState::Recovering if pg.has_too_full_target() => {
            pg_state::PEERED | pg_state::RECOVERY_TOOFULL
        }
        PgState::Recovering => pg_state::PEERED | pg_state::RECOVERING,
        PgState::Peering | PgState::Replica => pg_state::PEERING,
    };
    let inconsistent = if record.errors() > 0 { pg_state::INCONSISTENT } else { 0 };
    let state = state | if pg.is_active() { scrubbing | inconsistent } else { 0 };
    // The targets that are missing least make up for absent replicas. The others are to take the place of some.
    let short = (mapping.size as usize).saturating_sub(mapping.acting.len());
    let mut lacking = pg.targets.lacking(objects);
    lacking.sort_unstable();
    let degraded: u64 = (0..short).map(|at| lacking.get(at).copied().unwrap_or(objects)).sum();
    let misplaced: u64 = lacking.iter().skip(short).sum();
    let state = state | if mapping.held_back().is_empty() { 0 } else { pg_state::REMAPPED };
    let up: Vec<OsdId> = match &mapping.crush_up {
        Some(up) => up.iter().flatten().map(|member| member.osd).collect(),
        None => osds(&mapping.up),
    };
    PgStat {
        pgid: pg.id(),
        state,
        state_since_sec: pg.state_since().sec,
        version: pg.log().head(),
        reported_epoch: epoch,
        reported_sequence: now.mono.0 / 1_000_000,
        last_clean_epoch: if pg.is_active() { epoch } else { pg.last_started() },
        interval_first: pg.since(),
        log_entries: pg.log().len() as u64,
        up_primary: up.first().copied(),
        up,
        acting: osds(&mapping.acting),
        acting_primary: mapping.primary,
        sum: ObjectStatSum {
            num_objects: objects as i64,
            num_bytes: usage.data_bytes as i64,
            num_omap_bytes: usage.omap_bytes as i64,
            num_omap_keys: usage.omap_keys as i64,
            num_rd: counters.reads as i64,
            num_rd_kb: (counters.read_bytes >> 10) as i64,
            num_wr: counters.writes as i64,
            num_wr_kb: (counters.write_bytes >> 10) as i64,
            num_objects_degraded: degraded as i64,
            num_objects_unfound: pg.unfound().map_or(0, |objects| objects.len()) as i64,
            num_objects_misplaced: misplaced as i64,
            num_objects_recovered: counters.objects_recovered as i64,
            num_bytes_recovered: counters.bytes_recovered as i64,
            num_scrub_errors: record.errors() as i64,
            num_shallow_scrub_errors: record.light_errors as i64,
            num_deep_scrub_errors: record.deep_errors as i64,
            num_large_omap_objects: record.large_omaps as i64,
            num_objects_repaired: record.repaired as i64,
            ..ObjectStatSum::default()
        },
        stored_bytes: 0,
        blocked_by: pg.progress(view).blocked_by,
        uncounted: pg.known_usage().is_none(),
        namespaces: Default::default(),
        scrubbed: record.times(),
        purged: Default::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::tests::{NOW, PG, World};
    use bytes::Bytes;
    use messenger::messages::Op;
    use std::time::Duration;
    use types::HObject;

    #[test]
    fn a_write_goes_through_the_journal_and_a_read_from_memory_does_not() {
        let mut w = World::new();
        let commits = w.shard.commits().count;
        w.send(1, "x", Op::append(Bytes::from_static(b"abc")));
        w.send_ops(7, 2, "x", vec![Op::read(0, 1), Op::read(1, 2)]);
        let part = w.shard.observe(NOW, Level::Operations);
        assert_eq!(part.in_flight, 2);
        let texts: Vec<_> = part.ops.iter().map(|op| (op.text.clone(), op.waits_for)).collect();
        let object = HObject::head(PG.pool, "", "", "x");
        let write = format!("osd_op(client.7.0:1 {PG} {object} [append 0~3] snapc 0=[]  e3)");
        assert_eq!(texts[0], (write, None));
        assert_eq!(texts[1].1, Some("waiting for rw locks"));
        assert_eq!(w.shard.slow_ops(NOW.mono + Duration::from_secs(29)), SlowOps::default());
        let oldest = Duration::from_secs(31);
        assert_eq!(w.shard.slow_ops(NOW.mono + oldest), SlowOps { count: 2, oldest });
        w.settle();
        assert_eq!(w.shard.slow_ops(NOW.mono + oldest), SlowOps::default());
        assert_eq!(w.shard.commits().count, commits + 1);
        assert_eq!(w.shard.observe(NOW, Level::Operations).in_flight, 0);
        let history = w.shard.observe(NOW, Level::History).history;
        let stages = |tid: u64| -> Vec<&str> {
            let op = history.iter().find(|op| op.tid == tid).unwrap();
            op.stamps.passed().map(|(stage, _)| stage.name()).collect()
        };
        let all =
            ["received", "queued", "started", "submitted", "durable", "replicated", "replied"];
        assert_eq!(stages(1), all);
        assert_eq!(stages(2), ["received", "queued", "started", "replied"]);
        let stats = w.shard.observe(NOW, Level::Counters).stats.unwrap();
        let write = &stats.kinds[Kind::Write as usize];
        // The test's requests are all marked as writes.
        assert_eq!((write.in_bytes, write.out_bytes, write.whole.count()), (3, 3, 2));
    }
}
