//! A shard's side of the exchange of segments: it records hand-overs and reports its balance.

use super::{BATCH_MAX, Balance, ToBroker, ToShard, differs, segment_gain, usage_differs};
use crate::format::BLOCK;
use crate::meta::change::Change;
use crate::report::Usage;
use crate::space::{RESERVE_CLEANER, RESERVE_FREEING};
use crate::store::{Phase, Store};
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
    arriving_count: u64,
    received: u64,
    reported: Balance,
    others: Option<Usage>,
    obtainable: u32,
    /// The cleaner could not free a segment for the broker, at this checkpoint and headroom.
    stuck_at: Option<(u64, i64)>,
    /// The inputs of the balance when it was last computed, so that an idle shard computes nothing.
    computed_at: (u64, u64, u64, u64, Option<i64>),
}

impl Exchange {
    pub fn new(brokered: bool) -> Self {
        Self {
            stage: if brokered { Stage::Mounted } else { Stage::Alone },
            arriving: VecDeque::new(),
            arriving_count: 0,
            received: 0,
            reported: Balance::default(),
            others: None,
            obtainable: 0,
            stuck_at: None,
            computed_at: Default::default(),
        }
    }
    /// Whether the broker waits for segments that are not free yet.
    pub fn owes(&self) -> bool {
        matches!(self.stage, Stage::Asked { .. })
    }
    pub fn arriving(&self) -> u64 {
        self.arriving_count
    }
    fn leaving(&self) -> u64 {
        match &self.stage {
            Stage::Releasing { segments, .. } | Stage::Confirming { segments, .. } => {
                segments.len() as u64
            }
            _ => 0,
        }
    }
    /// Segments that the shard cannot use, but that the broker counts as the shard's.
    pub fn in_transit(&self) -> u64 {
        self.arriving() + self.leaving()
    }
    /// The usage of the other shards of the group, once the broker has reported it.
    pub fn others(&self) -> Option<Usage> {
        self.others
    }
}

impl Store {
    /// The segments that the shard owns, by the numbers that its whole group uses.
    pub fn owned_segments(&self) -> Vec<u32> {
        self.segments.owned().map(|(i, _)| self.journal.layout.group_segment(i)).collect()
    }

    /// Whether the broker has answered, which it does once the shards of the group agree on their
    /// segments. Also true for a store that needs no broker.
    pub fn has_joined_broker(&self) -> bool {
        matches!(self.exchange.stage, Stage::Alone) || self.exchange.others.is_some()
    }

    /// Takes a message of the broker. [`Store::end_of_turn`] must follow.
    pub fn on_broker_message(&mut self, message: ToShard) {
        let exchange = &mut self.exchange;
        match message {
            ToShard::Release { count } => {
                let stage = &exchange.stage;
                assert!(matches!(stage, Stage::Idle), "asked for segments while {stage:?}");
                exchange.stage = Stage::Asked { count };
            }
            ToShard::Grant { mut segments } => {
                segments.iter_mut().for_each(|s| *s = self.journal.layout.local_segment(*s));
                exchange.received += segments.len() as u64;
                exchange.arriving_count += segments.len() as u64;
                exchange.arriving.push_back((segments, None));
            }
            ToShard::Others { usage, obtainable } => {
                (exchange.others, exchange.obtainable) = (Some(usage), obtainable);
            }
        }
    }

    /// The next message for the broker. Call it last in a turn, after transactions that waited for
    /// [`crate::StoreEvent::Room`] have been submitted again.
    pub fn take_broker_message(&mut self) -> Option<ToBroker> {
        if !matches!(self.phase, Phase::Ready) {
            return None;
        }
        let durable = self.journal.durable;
        match &mut self.exchange.stage {
            Stage::Joining { sequence } if *sequence <= durable => {
                self.exchange.stage = Stage::Idle;
                Some(ToBroker::Joined { owned: self.owned_segments(), balance: self.report() })
            }
            Stage::Alone | Stage::Mounted | Stage::Joining { .. } => None,
            Stage::Confirming { segments, sequence } if *sequence <= durable => {
                let layout = self.journal.layout;
                let segments = segments.iter().map(|s| layout.group_segment(*s)).collect();
                self.exchange.stage = Stage::Idle;
                Some(ToBroker::Released { segments, balance: self.report() })
            }
            _ => self.is_report_due().then(|| ToBroker::Balance(self.report())),
        }
    }

    /// Blocks that the shard can still store, counting segments in transit as its own.
    pub(crate) fn headroom(&self) -> i64 {
        self.available_blocks(0) + self.exchange.in_transit() as i64 * self.segment_gain()
    }
    pub(crate) fn segment_gain(&self) -> i64 {
        segment_gain(self.segments.blocks())
    }

    /// Whether the broker can raise the available blocks to `level`, or may turn out to.
    pub(crate) fn can_obtain(&self, level: i64) -> bool {
        let obtainable = self.exchange.obtainable as i64 * self.segment_gain();
        !matches!(self.exchange.stage, Stage::Alone)
            && (self.exchange.others.is_none() || level <= self.headroom() + obtainable)
    }

    /// Makes use of hand-overs that have become durable. Only between transactions.
    pub(crate) fn finish_handovers(&mut self) {
        let durable = self.journal.durable;
        let is_durable = |(_, at): &mut (_, Option<u64>)| at.is_some_and(|at| at <= durable);
        while let Some((segments, _)) = self.exchange.arriving.pop_front_if(is_durable) {
            self.exchange.arriving_count -= segments.len() as u64;
            self.segments.deposit(&segments);
        }
        if let Stage::Releasing { segments, sequence } = &mut self.exchange.stage
            && *sequence <= durable
        {
            let segments = std::mem::take(segments);
            self.exchange.stage = Stage::Confirming { segments, sequence: self.write_barrier() };
        }
    }

    /// Records hand-overs that the broker has asked for. Only between transactions, after the cleaner
    /// and the checkpointer have had their turn.
    pub(crate) fn begin_handovers(&mut self) {
        if !matches!(self.phase, Phase::Ready) {
            return;
        }
        for i in 0..self.exchange.arriving.len() {
            if let (segments, None) = &self.exchange.arriving[i] {
                let starts = self.starts_of(segments);
                self.exchange.arriving[i].1 = Some(self.write_now(Change::Acquire { starts }));
            }
        }
        match self.exchange.stage {
            Stage::Mounted => {
                self.exchange.stage = Stage::Joining { sequence: self.write_barrier() };
            }
            Stage::Asked { count } => self.release(count),
            _ => {}
        }
    }

    /// Releases up to `count` segments, or leaves the request open while the cleaner frees some.
    fn release(&mut self, count: u32) {
        if self.exchange.arriving() > 0 {
            return;
        }
        let count = count.min(BATCH_MAX).min(self.spare_segments()) as u64;
        // Nothing in flight means that the cleaner has found nothing to do.
        let is_last_resort = !self.has_io_in_flight();
        let reserves = self.checkpoint_segments() + RESERVE_CLEANER + RESERVE_FREEING;
        let queued = self.queued_bytes.div_ceil(self.segments.blocks() as u64 * BLOCK);
        let kept = reserves + queued + if is_last_resort { 0 } else { 1 };
        let free = self.segments.free_count().saturating_sub(kept);
        if count > 0 && free == 0 {
            if !is_last_resort {
                return;
            }
            self.exchange.stuck_at = Some((self.checkpoint, self.headroom()));
        }
        let segments = self.segments.withdraw(count.min(free));
        self.exchange.stage = if segments.is_empty() {
            Stage::Confirming { segments, sequence: 0 }
        } else {
            let sequence = self.write_now(Change::Release { starts: self.starts_of(&segments) });
            Stage::Releasing { segments, sequence }
        };
    }

    /// Segments that the shard can do without, once they have arrived or the cleaner has freed them.
    fn spare_segments(&self) -> u32 {
        let still =
            |(checkpoint, headroom)| checkpoint == self.checkpoint && self.headroom() <= headroom;
        if self.exchange.stuck_at.is_some_and(still) || self.is_held() {
            return 0;
        }
        let arriving = self.exchange.arriving() as i64 * self.segment_gain();
        let unused = self.available_blocks(0) + arriving - (self.queued_bytes / BLOCK) as i64;
        (unused.max(0) / self.segment_gain()) as u32
    }

    fn starts_of(&self, segments: &[u32]) -> Vec<u32> {
        segments.iter().map(|segment| self.segments.start(*segment)).collect()
    }

    /// Writes a record that changes nothing, and returns its sequence.
    fn write_barrier(&mut self) -> u64 {
        // The header of a record that is already open is written now, so it serves as well.
        self.write_now(Change::Release { starts: Vec::new() })
    }

    /// Writes the open record with `change` at its end, and returns its sequence.
    fn write_now(&mut self, change: Change) -> u64 {
        self.change(change);
        self.journal.close(false, &mut self.segments);
        self.perform_writes();
        self.journal.newest()
    }

    fn balance(&self) -> Balance {
        Balance {
            usage: self.usage(),
            headroom: self.headroom(),
            spare: self.spare_segments() + self.exchange.leaving() as u32,
            wanted: self.space_wanted.get(),
            received: self.exchange.received,
        }
    }

    fn report(&mut self) -> Balance {
        self.exchange.reported = self.balance();
        self.exchange.reported
    }

    fn is_report_due(&mut self) -> bool {
        let (sequence, received) = (self.journal.head.sequence, self.exchange.received);
        let inputs =
            (sequence, self.checkpoint, self.queued_bytes, received, self.space_wanted.get());
        if std::mem::replace(&mut self.exchange.computed_at, inputs) == inputs {
            return false;
        }
        let (old, new) = (self.exchange.reported, self.balance());
        // The broker must judge a waiting transaction by the same numbers as the shard does.
        let waits =
            |b: Balance| b.wanted.filter(|level| *level > b.headroom).map(|l| l - b.headroom);
        let deficit = |b: Balance| b.headroom.min(0) / self.segment_gain();
        waits(old) != waits(new)
            || old.wanted.is_some() && new.wanted.is_none()
            || old.received != new.received
            || deficit(old) != deficit(new)
            || differs(old.spare as u64, new.spare as u64, 0)
            || usage_differs(old.usage, new.usage)
    }
}
