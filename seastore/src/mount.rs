//! A mount rebuilds the [`Core`] of a shard from the device.
//!
//! It finds the newest anchor (`anchors`) and loads the checkpoint that this names (`checkpoint`). It then follows the
//! journal's records from there (`chain`), and applies their changes as it goes (`replay`). A salvaging mount also looks
//! at what follows a damaged record (`behind`), and a zoned device needs some steps of its own (`zoned`).

mod anchors;
mod behind;
mod chain;
mod checkpoint;
mod folds;
mod left_out;
mod replay;
mod tables;
mod window;
mod zoned;

use crate::core::{Arrival, Core, Status};
use crate::device::{Completion, FetchKey, Io};
use crate::event::{IoCompletion, MountReport, StoreError, StoreEvent};
use crate::journal::Head;
use crate::segments::Use;
use anchors::{AnchorReads, AnchorRepairs};
use behind::Behind;
use chain::{Chain, Followed};
use checkpoint::CheckpointLoader;
use replay::{Replay, Replayed};
use zoned::Settlement;

/// The index of the final flush among the mount's requests.
const FLUSH: usize = usize::MAX;
/// The index of the write of an anchor.
const REPAIR: usize = usize::MAX - 1;

/// What the mount waits for.
enum Stage {
    NotStarted,
    /// The report of a zoned device.
    Zones,
    Anchors(Box<AnchorReads>),
    Checkpoint(Box<CheckpointLoader>),
    /// Journal records, or the pages that their changes need.
    Journal,
    /// The flush, and then the writes that repair anchors.
    Flush,
    SettlingZones(Box<Settlement>),
}

pub(crate) struct Mount {
    core: Core,
    stage: Stage,
    repairs: AnchorRepairs,
    chain: Chain,
    replay: Replay,
    /// The search behind a damaged record, until it has ended.
    behind: Option<Behind>,
    report: MountReport,
}

impl Mount {
    /// `core` must be new.
    pub fn new(core: Core) -> Self {
        Self {
            stage: Stage::NotStarted,
            repairs: AnchorRepairs::default(),
            chain: Chain::new(core.journal.head),
            replay: Replay::default(),
            behind: None,
            report: MountReport::default(),
            core,
        }
    }

    /// The core as far as it has been rebuilt. Its requests and events are the mount's.
    pub fn core(&self) -> &Core {
        &self.core
    }

    pub fn core_mut(&mut self) -> &mut Core {
        &mut self.core
    }

    /// Submits the first requests. Later calls do nothing.
    pub fn start(&mut self) {
        self.stage = match self.stage {
            Stage::NotStarted if self.core.device.is_zoned() => {
                self.core.device.report_zones(Io::Mount { index: 0 });
                Stage::Zones
            }
            Stage::NotStarted => Stage::Anchors(Box::new(AnchorReads::start(&mut self.core))),
            _ => return,
        };
    }

    /// Returns the core, ready or failed, once the mount has ended. The mount is then of no further use.
    pub fn take_finished(&mut self) -> Option<Core> {
        let config = self.core.config;
        (self.core.status() != Status::Unmounted)
            .then(|| std::mem::replace(&mut self.core, Core::new(config)))
    }

    /// Takes a completion. Returns false if it belongs to no request, or to a read that is tried again.
    pub fn on_io(&mut self, done: IoCompletion) -> bool {
        let result = match done {
            IoCompletion::Zones { io, .. } if !self.core.device.complete_report(io) => {
                return false;
            }
            IoCompletion::Zones { result, .. } => zoned::take_report(&mut self.core, result)
                .and_then(|()| {
                    self.stage = Stage::Anchors(Box::new(AnchorReads::start(&mut self.core)));
                    self.use_anchors()
                }),
            done => match self.core.complete(done) {
                Some(done) => self.on_completion(done),
                None => return false,
            },
        };
        if let Err(error) = result {
            self.core.fail(error);
        }
        self.settle_zones();
        true
    }

    /// Advances the last stage on a zoned device, after a completion or in a requested turn.
    pub fn settle_zones(&mut self) {
        if let Stage::SettlingZones(settlement) = &mut self.stage
            && settlement.advance(&mut self.core)
        {
            self.finish();
        }
    }

    fn on_completion(&mut self, done: Completion) -> Result<(), StoreError> {
        let core = &mut self.core;
        match (done.io, &mut self.stage) {
            (Io::Fetch { key }, _) => core
                .on_fetched(key, done.offset, done.result)
                .map_or(Ok(()), |page| self.on_page(page)),
            (Io::Mount { index }, Stage::Anchors(reads)) => {
                reads.on_read(index, done.result.ok());
                self.use_anchors()
            }
            (Io::Mount { index }, Stage::Checkpoint(loader)) => {
                if loader.on_read(core, index, done.result)? { self.start_replay() } else { Ok(()) }
            }
            (Io::Mount { index }, Stage::Journal) => {
                self.chain.on_read(index, done.result);
                self.advance()
            }
            (Io::Record { sequence }, _) => {
                core.on_record_written(sequence, &done);
                Ok(())
            }
            (Io::Checkpoint, Stage::SettlingZones(settlement)) => {
                settlement.on_checkpoint_io(core, &done);
                Ok(())
            }
            (Io::Mount { index: FLUSH | REPAIR }, Stage::Flush) => {
                done.as_write()?;
                if let Some((offset, anchor)) = self.repairs.blocks.pop() {
                    core.write(Io::Mount { index: REPAIR }, offset, anchor, true);
                } else if core.device.is_zoned() {
                    let last = self.chain.head().segment;
                    let settlement = Settlement::start(core, last, self.repairs.append);
                    self.stage = Stage::SettlingZones(Box::new(settlement));
                } else {
                    self.finish();
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Goes on with the newest anchor, once all have been read.
    fn use_anchors(&mut self) -> Result<(), StoreError> {
        let (Stage::Anchors(reads), core) = (&self.stage, &mut self.core) else { return Ok(()) };
        if !reads.is_complete() {
            return Ok(());
        }
        let (anchor, repairs) = reads.choose(core)?;
        self.repairs = repairs;
        self.chain = Chain::new(Head {
            segment: anchor.journal.segment,
            block: anchor.journal.place - core.segments.start(anchor.journal.segment),
            next: anchor.journal.next,
            sequence: anchor.journal.sequence,
            previous: anchor.journal.previous,
        });
        core.checkpoint.number = anchor.checkpoint;
        core.journal.start = anchor.journal.sequence;
        if anchor.is_after_cut {
            core.journal.note_cut();
        }
        if let Some(owned) = anchor.first_segments {
            core.segments.mount_owned(owned);
        }
        let Some(root) = anchor.root else { return self.start_replay() };
        self.stage = Stage::Checkpoint(Box::new(CheckpointLoader::start(core, root)));
        Ok(())
    }

    fn start_replay(&mut self) -> Result<(), StoreError> {
        self.stage = Stage::Journal;
        self.core.segments.replaying = true;
        self.advance()
    }

    /// Continues after the fetch of a page that the replay asked for.
    fn on_page(&mut self, arrival: Arrival) -> Result<(), StoreError> {
        let result = match (&self.stage, arrival.key) {
            (Stage::Journal, FetchKey::Page(id)) => {
                self.replay.on_page(&self.core, id);
                self.advance()
            }
            _ => Ok(()),
        };
        self.core.fetcher.end_arrival();
        result
    }

    /// Follows and replays the journal until it has to wait. The journal is read on while pages are in flight.
    fn advance(&mut self) -> Result<(), StoreError> {
        let Self { core, chain, replay, behind, .. } = self;
        loop {
            let followed = chain.follow(core)?;
            if let Some(device_offset) = chain.take_damage() {
                *behind = Some(Behind::new(core, chain.head(), device_offset));
            }
            if replay.run(core, chain)? == Replayed::Waits || followed == Followed::Waits {
                return Ok(());
            }
            if followed == Followed::ToTheEnd {
                let Some(search) = behind else { return self.end_replay() };
                if !search.run(core, chain, replay)? {
                    return Ok(());
                }
                *behind = None;
            }
        }
    }

    /// Sets up the journal and the free segments, now that all records have been applied.
    fn end_replay(&mut self) -> Result<(), StoreError> {
        let (core, head) = (&mut self.core, self.chain.head());
        std::mem::take(&mut self.replay.folds).finish(core);
        self.report = MountReport { objects: core.meta.objects, ..self.chain.report() };
        if self.report.tail_cut {
            core.journal.note_cut();
        }
        core.segments.replaying = false;
        core.meta.keeps_homes = core.config.superblock.keeps_homes();
        core.segments.reclassify_reused();
        core.journal.head = head;
        core.journal.durable = head.sequence - 1;
        core.journal.blocks = self.report.journal_bytes / crate::format::BLOCK;
        core.segments.mount_cold(head.sequence - 1);
        core.segments.claim(head.segment, Use::Journal);
        core.segments.claim(head.next, Use::Next);
        core.segments.claimed(core.journal.start);
        core.segments.changed();
        self.stage = Stage::Flush;
        if core.config.salvage {
            core.set_ready();
            core.events.push(StoreEvent::Mounted(self.report));
            return Ok(());
        }
        // Segments that have been emptied since the checkpoint are as free as those that were free then.
        core.reap_segments();
        core.count_gaps();
        zoned::resume_journal(core)?;
        // What was read may still be in the device's volatile cache. Later records build on it, so
        // it has to be durable before any of them is.
        core.device.flush(Io::Mount { index: FLUSH });
        Ok(())
    }

    fn finish(&mut self) {
        let core = &mut self.core;
        core.set_ready();
        core.journal.mark(&mut core.segments);
        core.submit_records();
        core.events.push(StoreEvent::Mounted(self.report));
    }
}
