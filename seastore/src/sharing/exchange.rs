//! A shard's side of the exchange of segments: it records hand-overs in its journal, and reports its balance.

use super::{BATCH_MAX, Balance, ToBroker, ToShard, differs, usage_differs};
use crate::core::{Core, RESERVE_CLEANER, RESERVE_FREEING};
use crate::format::BLOCK;
use crate::meta::change::Change;
use crate::report::Usage;
use std::collections::VecDeque;

/// What the shard has to tell the broker next. Sequences are those of journal records.
#[derive(Debug)]
enum Stage {
    /// There is no broker.
    Alone,
    /// Nothing has been written since the mount.
    Mounted,
    /// Once this record is durable, a later mount finds the same segments as this one did, whatever
    /// the crash left at the journal's end.
    Joining {
        sequence: u64,
    },
    Idle,
    /// The broker waits for up to this many segments.
    Asked {
        count: u32,
    },
    /// This record releases the segments.
    Releasing {
        segments: Vec<u32>,
        sequence: u64,
    },
    /// This record says that the release is durable. Without it, a mount would take a release that has
    /// rotted for one that a crash tore, and use the segments again.
    Confirming {
        segments: Vec<u32>,
        sequence: u64,
    },
}

pub(crate) struct Exchange {
    stage: Stage,
    /// Granted segments, with the record that acquires them once there is one.
    arriving: VecDeque<(Vec<u32>, Option<u64>)>,
    /// The segments that have been granted since the mount.
    received: u64,
    reported: Balance,
    others: Option<Usage>,
    /// The cleaner could not free a segment for the broker, at this checkpoint and headroom.
    stuck_at: Option<(u64, i64)>,
    /// The inputs of the balance when it was last computed, so that an idle shard computes nothing.
    computed_at: (u64, u64, u64, Option<i64>),
}

impl Exchange {
    pub fn new(core: &Core) -> Self {
        Self {
            stage: if core.claims.handovers().has_broker { Stage::Mounted } else { Stage::Alone },
            arriving: VecDeque::new(),
            received: 0,
            reported: Balance::default(),
            others: None,
            stuck_at: None,
            computed_at: Default::default(),
        }
    }

    /// The usage of the other shards of the group, once the broker has reported it.
    pub fn others(&self) -> Option<Usage> {
        self.others
    }

    pub fn has_joined(&self) -> bool {
        matches!(self.stage, Stage::Alone) || self.others.is_some()
    }

    /// Whether no hand-over waits for a record or for free segments.
    pub fn is_at_rest(&self) -> bool {
        matches!(self.stage, Stage::Alone | Stage::Idle) && self.arriving.is_empty()
    }

    /// Enters a stage, and records what it means for the shard's space.
    fn set_stage(&mut self, core: &mut Core, stage: Stage) {
        let leaving = match &stage {
            Stage::Releasing { segments, .. } | Stage::Confirming { segments, .. } => {
                segments.len() as u64
            }
            _ => 0,
        };
        core.claims.set_outgoing(matches!(stage, Stage::Asked { .. }), leaving);
        self.stage = stage;
    }

    pub fn on_message(&mut self, core: &mut Core, message: ToShard) {
        match message {
            ToShard::Release { count } => {
                assert!(
                    matches!(self.stage, Stage::Idle),
                    "asked for segments while {:?}",
                    self.stage
                );
                self.set_stage(core, Stage::Asked { count });
            }
            ToShard::Grant { mut segments } => {
                segments.iter_mut().for_each(|s| *s = core.journal.layout.local_segment(*s));
                self.received += segments.len() as u64;
                core.claims.add_arriving(segments.len() as u64);
                self.arriving.push_back((segments, None));
            }
            ToShard::Others { usage, obtainable } => {
                self.others = Some(usage);
                core.claims.set_obtainable(obtainable);
            }
        }
    }

    pub fn take_message(&mut self, core: &mut Core) -> Option<ToBroker> {
        if !core.is_ready() {
            return None;
        }
        let durable = core.journal.durable;
        match &self.stage {
            Stage::Joining { sequence } if *sequence <= durable => {
                self.set_stage(core, Stage::Idle);
                Some(ToBroker::Joined { owned: owned_segments(core), balance: self.report(core) })
            }
            Stage::Alone | Stage::Mounted | Stage::Joining { .. } => None,
            Stage::Confirming { segments, sequence } if *sequence <= durable => {
                let segments =
                    segments.iter().map(|s| core.journal.layout.group_segment(*s)).collect();
                self.set_stage(core, Stage::Idle);
                Some(ToBroker::Released { segments, balance: self.report(core) })
            }
            _ => self.is_report_due(core).then(|| ToBroker::Balance(self.report(core))),
        }
    }

    /// Makes use of hand-overs that have become durable. Call it only between transactions.
    pub fn finish_handovers(&mut self, core: &mut Core) {
        let durable = core.journal.durable;
        let is_durable = |(_, at): &mut (_, Option<u64>)| at.is_some_and(|at| at <= durable);
        while let Some((segments, _)) = self.arriving.pop_front_if(is_durable) {
            core.claims.remove_arriving(segments.len() as u64);
            core.segments.deposit(&segments);
        }
        if let Stage::Releasing { segments, sequence } = &mut self.stage
            && *sequence <= durable
            && can_write(core)
        {
            let stage = Stage::Confirming {
                segments: std::mem::take(segments),
                sequence: write_barrier(core),
            };
            self.set_stage(core, stage);
        }
    }

    /// Records the hand-overs that the broker has asked for. Call it only between transactions, after the steps of the
    /// cleaner and the checkpointer.
    pub fn begin_handovers(&mut self, core: &mut Core) {
        if !core.is_ready() || !can_write(core) {
            return;
        }
        for (segments, sequence) in
            self.arriving.iter_mut().filter(|(_, sequence)| sequence.is_none())
        {
            *sequence =
                Some(write_now(core, Change::Acquire { starts: starts_of(core, segments) }));
            if !can_write(core) {
                return;
            }
        }
        match self.stage {
            Stage::Mounted => {
                let sequence = write_barrier(core);
                self.set_stage(core, Stage::Joining { sequence });
            }
            Stage::Asked { count } => self.release(core, count),
            _ => {}
        }
    }

    /// Releases up to `count` segments, or leaves the request open while the cleaner frees some.
    fn release(&mut self, core: &mut Core, count: u32) {
        if core.claims.handovers().arriving > 0 {
            return;
        }
        let count = count.min(BATCH_MAX).min(self.spare_segments(core)) as u64;
        // Nothing in flight means that the cleaner has found nothing to do.
        let is_last_resort = !core.expects_turn();
        let reserves = core.checkpoint_segments() + RESERVE_CLEANER + RESERVE_FREEING;
        let queued = core.claims.queue().bytes.div_ceil(core.segment_bytes());
        let kept = reserves + queued + if is_last_resort { 0 } else { 1 };
        let free = core.segments.free_count().saturating_sub(kept);
        if count > 0 && free == 0 {
            if !is_last_resort {
                return;
            }
            self.stuck_at = Some((core.checkpoint.number, core.headroom()));
        }
        let segments = core.segments.withdraw(count.min(free));
        let stage = if segments.is_empty() {
            Stage::Confirming { segments, sequence: 0 }
        } else {
            let sequence = write_now(core, Change::Release { starts: starts_of(core, &segments) });
            Stage::Releasing { segments, sequence }
        };
        self.set_stage(core, stage);
    }

    /// The segments that the shard can do without, once they have arrived or the cleaner has freed them.
    fn spare_segments(&self, core: &Core) -> u32 {
        let is_unchanged = |(checkpoint, headroom)| {
            checkpoint == core.checkpoint.number && core.headroom() <= headroom
        };
        if self.stuck_at.is_some_and(is_unchanged) || core.claims.queue().is_held {
            return 0;
        }
        let arriving = core.claims.handovers().arriving as i64 * core.segment_gain();
        let unused =
            core.available_blocks(0) + arriving - (core.claims.queue().bytes / BLOCK) as i64;
        (unused.max(0) / core.segment_gain()) as u32
    }

    fn balance(&self, core: &Core) -> Balance {
        Balance {
            usage: Usage::of_region(core),
            headroom: core.headroom(),
            spare: self.spare_segments(core) + core.claims.handovers().leaving as u32,
            wanted: core.claims.available_wanted(),
            received: self.received,
        }
    }

    fn report(&mut self, core: &Core) -> Balance {
        self.reported = self.balance(core);
        self.reported
    }

    fn is_report_due(&mut self, core: &Core) -> bool {
        let wanted = core.claims.available_wanted();
        let inputs = (core.steps, core.claims.queue().bytes, self.received, wanted);
        if std::mem::replace(&mut self.computed_at, inputs) == inputs {
            return false;
        }
        let (old, new) = (self.reported, self.balance(core));
        // The broker must judge a waiting transaction by the same numbers as the shard does.
        let waits =
            |b: Balance| b.wanted.filter(|level| *level > b.headroom).map(|l| l - b.headroom);
        let deficit = |b: Balance| b.headroom.min(0) / core.segment_gain();
        waits(old) != waits(new)
            || old.wanted.is_some() && new.wanted.is_none()
            || old.received != new.received
            || deficit(old) != deficit(new)
            || differs(old.spare as u64, new.spare as u64, 0)
            || usage_differs(old.usage, new.usage)
    }
}

/// The segments that the shard owns, by the numbers that its whole group uses.
pub(crate) fn owned_segments(core: &Core) -> Vec<u32> {
    core.segments.owned().map(|(i, _)| core.journal.layout.group_segment(i)).collect()
}

fn starts_of(core: &Core, segments: &[u32]) -> Vec<u32> {
    segments.iter().map(|segment| core.segments.start(*segment)).collect()
}

/// Whether the journal has space for a hand-over.
fn can_write(core: &Core) -> bool {
    core.can_journal_beside_cleaner(1 + (4 * BATCH_MAX).div_ceil(BLOCK as u32))
}

/// Writes a record that changes nothing, and returns its sequence.
fn write_barrier(core: &mut Core) -> u64 {
    // The header of a record that is already open is written now, so it serves as well.
    write_now(core, Change::Release { starts: Vec::new() })
}

/// Writes the open record with `change` at its end, and returns its sequence.
fn write_now(core: &mut Core, change: Change) -> u64 {
    core.change(change);
    core.commit();
    core.journal.newest()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    #[test]
    fn a_granted_segment_is_free_once_its_acquisition_is_durable() {
        let mut rig = Rig::new();
        let mut exchange = Exchange::new(&rig.core);
        let segments = rig.core.segments.withdraw(1);
        let starts = starts_of(&rig.core, &segments);
        write_now(&mut rig.core, Change::Release { starts });
        rig.run_device();
        let free = rig.core.segments.free_count();
        exchange.on_message(&mut rig.core, ToShard::Grant { segments });
        exchange.begin_handovers(&mut rig.core);
        for expected in [free, free + 1] {
            exchange.finish_handovers(&mut rig.core);
            assert_eq!(rig.core.segments.free_count(), expected);
            rig.run_device();
        }
    }

    /// The shard's own writes may use every segment up to its target, so the broker's has to come on top.
    #[test]
    fn a_shard_at_its_target_cleans_while_the_broker_waits() {
        let core = &mut Rig::new().core;
        let mut exchange = Exchange::new(core);
        exchange.set_stage(core, Stage::Idle);
        while core.segments.free_count() > core.free_target() {
            core.segments.allocate(crate::segments::Use::Closed);
        }
        assert!(!core.needs_cleaning());
        exchange.on_message(core, ToShard::Release { count: 1 });
        assert!(core.needs_cleaning());
        exchange.set_stage(core, Stage::Idle);
        assert!(!core.needs_cleaning());
    }
}
