//! The cleaner frees segments by moving their live blocks elsewhere.
//!
//! It reads the segments that it has chosen (`victim`), and appends their live blocks to cold segments (`cold`). Once that
//! is durable, a `Move` in the journal gives up their old places. A crash at any moment therefore finds each block in one
//! of the two places. docs/design/0003-seastore.md#cleaner
//!
//! A segment that it could not empty is left to the `prober` until that has found it readable.

mod cold;
mod prober;
mod search;
mod victim;

use crate::cold_stream::{ColdStream, RECORD_BLOCKS};
use crate::core::{Core, RESERVE_CLEANER, RESERVE_FREEING, Waiter};
use crate::device::Completion;
use crate::event::StoreEvent;
use crate::format::BLOCK;
use crate::meta::change::{Change, Moved};
use crate::meta::touch::{Needs, Toucher};
use crate::segments::Choice;
use crate::tree::pages::PageId;
use bytes::Bytes;
use cold::{ColdRecord, ColdWriter};
use prober::Prober;
use types::Instant;
use types::node::IoError;
use victim::{LiveBlocks, Victim};

/// The most victims at once.
const VICTIMS_MAX: usize = 4;
/// The most blocks that are being read, or have been read and are not at their new places yet.
const IN_TRANSIT_MAX: u32 = 4 * RECORD_BLOCKS;

/// A step that may wait for pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Lookup { segment: u32 },
    Moves,
    Search,
}

/// Lets one step at a time fetch pages. A step needs its pages together, which may be more than the cache holds, so
/// nothing is evicted while one waits.
#[derive(Default)]
struct PageWait {
    waiting: Option<Step>,
    /// The pages that it has asked for, and that may still be in flight.
    awaited: Vec<PageId>,
    /// A step has got its pages, and the cache has not been trimmed since.
    is_eviction_due: bool,
}

impl PageWait {
    /// Fetches pages for `step`, unless another step has the turn.
    fn fetch(&mut self, core: &mut Core, step: Step, pages: Vec<PageId>) {
        if self.waiting.is_none() && !self.is_eviction_due {
            self.waiting = Some(step);
        }
        if self.waiting == Some(step) {
            core.fetch_pages(pages.iter().copied(), Waiter::Cleaner);
            self.awaited = pages;
        }
    }

    /// Whether steps wait for the rest of those pages. Each try looks up hundreds of blocks, so there is none after each
    /// page. A failed read has to be looked at now, as it is then forgotten.
    fn is_reading(&mut self, core: &Core) -> bool {
        while self.awaited.pop_if(|id| !core.fetcher.is_reading_page(*id)).is_some() {}
        !self.awaited.is_empty() && !core.fetcher.has_failed()
    }

    /// Returns the live blocks of the part of `victim` that has been read, or `None` while their pages are fetched.
    fn look_up(&mut self, core: &mut Core, victim: &mut Victim) -> Option<LiveBlocks> {
        if self.is_reading(core) {
            return None;
        }
        let step = Step::Lookup { segment: victim.segment() };
        let blocks = victim.take_live_blocks(core).map_err(|pages| self.fetch(core, step, pages));
        blocks.ok().inspect(|_| self.end(step))
    }

    fn end(&mut self, step: Step) {
        if self.waiting.take_if(|waiting| *waiting == step).is_some() {
            self.awaited.clear();
            self.is_eviction_due = true;
        }
    }
}

#[derive(Default)]
pub(crate) struct Cleaner {
    victims: Vec<Victim>,
    prober: Prober,
    cold: ColdWriter,
    pages: PageWait,
    /// The moves of the durable records wait for the rest of their victim; see [`Cleaner::due_records`].
    defers_moves: bool,
}

impl Cleaner {
    /// Whether it has nothing to move, and does not look for anything.
    pub fn is_at_rest(&self, core: &Core) -> bool {
        self.has_no_moves()
            && !core.claims.cleaner().is_stalled
            && !core.evacuation.has_pages()
            && !core.segments.has_setbacks()
    }

    fn has_no_moves(&self) -> bool {
        self.victims.is_empty() && !self.cold.has_records() && self.cold.pooled_blocks() == 0
    }

    /// Does all that can be done without waiting. Call it only between transactions.
    pub fn step(&mut self, core: &mut Core) {
        core.rewrite_fetched_pages();
        let was_stalled = core.claims.cleaner().is_stalled;
        core.claims.set_cleaner_stalled(false);
        core.claims.set_lack_of_victim(false);
        if self.victims.is_empty() || !core.is_below_free_target() {
            core.claims.set_allowance(core.journal.appended + core.segments.blocks() as u64);
        }
        loop {
            if std::mem::take(&mut self.pages.is_eviction_due) {
                self.evict_pages(core);
            }
            while core.is_ready() && (self.step_probe(core) | self.run_round(core)) {}
            let has_searched = core.is_ready() && self.prober.step_search(core, &mut self.pages);
            if !self.pages.is_eviction_due && !has_searched {
                break;
            }
        }
        if core.is_ready() {
            core.wake_space_waiter();
        }

        // A transaction that waits beyond the available space is refused from now on.
        let has_stalled = !was_stalled && core.claims.cleaner().is_stalled;
        if has_stalled && core.claims.free_bytes_wanted() > 0 && core.available_blocks(0) < 0 {
            core.events.push(StoreEvent::Room);
        }
    }

    /// When a segment that could not be emptied is looked at again.
    pub fn retry_at(&self, core: &Core) -> Instant {
        self.prober.wake_at(core)
    }

    fn step_probe(&mut self, core: &mut Core) -> bool {
        self.prober.step_probe(core, &mut self.pages)
    }

    /// Trims the page cache, unless a step of the cleaner is collecting its pages.
    pub fn evict_pages(&self, core: &mut Core) {
        if self.pages.waiting.is_none() && core.meta.pager.evict() {
            core.request_turn();
        }
    }

    /// Resumes the step that waits, after a fetch for [`Waiter::Cleaner`] has ended.
    pub fn on_fetched(&mut self, core: &mut Core) {
        if let Some(error) = core.fetcher.failure() {
            core.events.push(StoreEvent::PageUnreadable(core.read_error(None, &error)));
        }
        core.rewrite_fetched_pages();
        match self.pages.waiting {
            Some(Step::Moves) => drop(self.apply_moves(core)),
            Some(Step::Lookup { .. }) => drop(self.step_victims(core) | self.step_probe(core)),
            Some(Step::Search) => drop(self.prober.step_search(core, &mut self.pages)),
            None => {}
        }
    }

    pub fn on_victim_read(
        &mut self,
        core: &mut Core,
        segment: u32,
        result: Result<Bytes, IoError>,
    ) {
        if !core.is_ready() {
            return;
        }
        let index = self.victims.iter().position(|victim| victim.segment() == segment);
        let Some(index) = index else { return self.prober.on_read(core, result) };
        let mut victim = self.victims.swap_remove(index);
        victim.on_read(core, result);
        self.victims.push(victim);
    }

    pub fn on_cold_written(&mut self, core: &mut Core, stream: usize, to: u32, done: &Completion) {
        if core.has_succeeded(done) {
            self.cold.on_written(stream, to);
        }
    }

    /// Returns whether there is more to do without waiting.
    fn run_round(&mut self, core: &mut Core) -> bool {
        if self.has_no_moves() {
            if core.needs_cleaning() {
                return self.choose_victim(core);
            }
            self.cold.reopen_superseded();
            return false;
        }
        let mut has_progressed = self.apply_moves(core);
        has_progressed |= self.step_victims(core);
        has_progressed |= self.cold.write_full_records(core);
        has_progressed || core.needs_cleaning() && self.choose_victim(core) || self.write_rest(core)
    }

    /// Whether nothing will happen unless something new is begun.
    fn is_quiet(&self) -> bool {
        let is_busy =
            if self.defers_moves { self.cold.is_writing() } else { self.cold.has_records() };
        !is_busy && self.victims.iter().all(|victim| victim.blocks_in_hand().is_none())
    }

    /// Writes blocks that do not fill a record, if there is nothing else to do.
    fn write_rest(&mut self, core: &mut Core) -> bool {
        // Where victims gain little, the blocks of both streams live long, and a header costs more than mixing them.
        let may_mix =
            self.victims.iter().all(|victim| victim.dead_blocks() < core.segments.blocks() / 4);
        self.is_quiet() && self.cold.write_rest(core, may_mix)
    }

    /// Advances each victim by one step, and ends those that are done. Returns whether anything has changed.
    fn step_victims(&mut self, core: &mut Core) -> bool {
        let (mut has_progressed, mut index) = (false, 0);
        while index < self.victims.len() && core.is_ready() {
            let mut victim = self.victims.swap_remove(index);
            has_progressed |= self.step_victim(core, &mut victim);
            if victim.is_done(core) {
                earn(core, victim.take_gain());
                victim.end(core);
                has_progressed = true;
                continue;
            }
            self.victims.push(victim);
            let last = self.victims.len() - 1;
            self.victims.swap(index, last);
            index += 1;
        }
        self.update_claim(core);
        has_progressed
    }

    fn live_blocks(&self, core: &Core) -> u64 {
        self.victims.iter().map(|v| u64::from(core.segments.get(v.segment()).live())).sum()
    }

    fn update_claim(&self, core: &mut Core) {
        let pages = core.pages_of_moves(self.live_blocks(core));
        core.claims.set_victims(self.victims.len() as u64, pages);
    }

    /// `victim` is not in `self.victims` meanwhile.
    fn step_victim(&mut self, core: &mut Core, victim: &mut Victim) -> bool {
        if victim.needs_lookup() {
            let Some(blocks) = self.pages.look_up(core, victim) else { return false };
            self.cold.push_read(core, victim.segment(), blocks);
            return true;
        }
        victim.read_next(core, |core, blocks| {
            let in_hand: u32 = self.victims.iter().filter_map(Victim::blocks_in_hand).sum();
            let is_saturated =
                in_hand + self.cold.blocks() + blocks > IN_TRANSIT_MAX && !self.is_quiet();
            !is_saturated && !core.is_ahead_of_checkpoint()
        })
    }

    /// Begins to clean another segment, if that is needed and safe. Returns whether anything has changed.
    fn choose_victim(&mut self, core: &mut Core) -> bool {
        // Another victim is better than a record for the last few blocks.
        let has_few_blocks = (1..RECORD_BLOCKS as usize / 2).contains(&self.cold.pooled_blocks());
        // Where each victim gains little, several together fill records. Otherwise more only make operations wait.
        let dead: u32 = self.victims.iter().map(Victim::dead_blocks).sum();
        let gains_much = dead >= core.segments.blocks() / 8 * 3;
        if self.victims.len() >= VICTIMS_MAX
            || gains_much
            || self.will_reach_target(core) && !has_few_blocks
        {
            return false;
        }
        let is_in_reserve = core.segments.free_count() <= core.checkpoint_segments();
        if is_in_reserve && !core.journal.is_idle() {
            // Earlier victims are free once the journal is durable.
            return false;
        }
        // A pinned victim takes a segment and returns none until its reader has ended, so one is enough.
        let is_pinned = |segment| core.segments.get(segment).pins() > 0;
        let has_pinned = core.segments.dying(core.journal.start).any(is_pinned);
        let choice =
            Choice { is_greedy: is_in_reserve, skips_pinned: has_pinned && core.is_short() };
        let segment = core.segments.victim(core.journal.start, core.journal.newest(), choice);
        let Some(segment) = segment.filter(|segment| self.has_output_for(core, *segment)) else {
            if self.victims.is_empty() {
                core.claims.set_lack_of_victim(segment.is_none());
                let is_waiting = request_checkpoint(core)
                    || has_pinned
                    || !core.journal.is_idle()
                    || core.segments.has_failing();
                if !is_waiting && self.cold.close_superseded(&mut core.segments) {
                    return true;
                }
                core.claims.set_cleaner_stalled(!is_waiting && !core.segments.has_appends());
            }
            return false;
        };
        let pages = core.pages_of_moves(core.segments.get(segment).live().into());
        let has_page_space = pages <= core.page_space(core.cleaner_reserve());
        // If no checkpoint can make that space, only cleaning can. The next checkpoint then waits for it.
        if !has_page_space && (!self.victims.is_empty() || request_checkpoint(core) || has_pinned) {
            return false;
        }
        self.victims.push(Victim::begin(core, segment));
        self.update_claim(core);
        true
    }

    /// Whether the victims, and the segments that are free once the journal is durable, gain all that is needed. When
    /// transactions wait, a pinned segment does not count, because its reader may take any time.
    fn will_reach_target(&self, core: &Core) -> bool {
        let (blocks, is_short) = (core.segments.blocks() as u64, core.is_short());
        let counts = |segment: &u32| !is_short || core.segments.get(*segment).pins() == 0;
        let dying = core.segments.dying(core.journal.start).filter(counts);
        let segments = self.victims.iter().map(Victim::segment).chain(dying);
        let gain: u64 = segments.map(|s| blocks - core.segments.get(s).live() as u64).sum();
        gain > 0 && core.free_or_discarding() * blocks + gain >= core.free_target() * blocks
    }

    /// Whether the live blocks of the victims and of `segment` can be written and their moves journaled, even if
    /// operations take all that they may. Only the first victim may use the reserves.
    fn has_output_for(&self, core: &Core, segment: u32) -> bool {
        let mut live = [0, 0];
        for segment in self.victims.iter().map(Victim::segment).chain([segment]) {
            live[cold::stream_of(&core.segments, segment)] += core.segments.get(segment).live();
        }
        let (wanted, free) =
            (self.cold.segments_for(live, &core.segments), core.segments.free_count());
        if self.victims.is_empty() {
            return wanted <= free
                && core.can_journal(journal_blocks(core.segments.blocks()), wanted);
        }
        if core.device.is_zoned() || core.segments.has_setbacks() {
            // Only a single victim can journal all its moves in one group.
            return false;
        }
        wanted <= RESERVE_CLEANER && core.checkpoint_segments() + wanted < free
    }

    /// The number of durable records whose moves are journaled next, in one step.
    ///
    /// A mount does not append to a cold segment, so a crash amid a victim would leave two segments in use for one.
    /// A victim that has taken the reserve therefore moves all its blocks in one group of records, or none.
    fn due_records(&mut self, core: &mut Core) -> usize {
        let count = self.cold.durable().len();
        self.defers_moves = false;
        let [victim] = &mut self.victims[..] else { return count.min(1) };
        if count == 0 || core.may_split_victim() {
            return count.min(1);
        }
        if !victim.is_read(core) || self.cold.blocks() > 0 {
            self.defers_moves = true;
            self.pages.end(Step::Moves);
            return 0;
        }
        let copied: usize = self.cold.durable().iter().map(|record| record.moves.len()).sum();
        if copied >= core.segments.get(victim.segment()).live() as usize {
            return count;
        }
        // Damage keeps the victim in use, so its output is given back.
        while let Some(record) = self.cold.pop_durable() {
            victim.on_dropped(record.moves.len() as u32);
            core.segments.end_append(core.segments.of(record.to));
        }
        self.cold.close(&mut core.segments);
        self.pages.end(Step::Moves);
        0
    }

    /// Journals the moves of the cold records that are durable. Returns whether there were any that had their pages.
    fn apply_moves(&mut self, core: &mut Core) -> bool {
        let mut has_applied = false;
        while let count @ 1.. = self.due_records(core)
            && !self.pages.is_reading(core)
        {
            let moves = self.cold.durable().range(..count).flat_map(|record| &record.moves);
            if !core.can_journal(journal_blocks(moves.clone().count() as u32), 0) {
                self.pages.end(Step::Moves);
                request_checkpoint(core);
                break;
            }
            let needs = needs_of(core, moves);
            let has_pages = needs.is_empty();
            if !has_pages && core.fetcher.error_of(&needs).is_none() {
                self.pages.fetch(core, Step::Moves, needs.pages);
                break;
            }
            self.pages.end(Step::Moves);
            for _ in 0..count {
                let record = self.cold.pop_durable().expect("it was counted");
                self.apply_record(core, &record, has_pages);
            }
            has_applied = true;
        }
        has_applied
    }

    /// Without `has_pages` some page is unreadable, and the blocks that depend on it stay where they are.
    fn apply_record(&mut self, core: &mut Core, record: &ColdRecord, has_pages: bool) {
        // The addresses of a change ascend, and its blocks are from one victim.
        let follows = |a: &Moved, b: &Moved| {
            a.laddr < b.laddr && core.segments.of(a.from) == core.segments.of(b.from)
        };
        let changes: Vec<&[Moved]> = record.moves.chunk_by(follows).collect();
        let mut to = record.to;
        for moves in changes {
            if has_pages {
                core.change(Change::Move { to, moves: moves.to_vec() });
            } else {
                for (to, moved) in (to..).zip(moves) {
                    if needs_of(core, [moved]).is_empty() {
                        core.change(Change::Move { to, moves: vec![*moved] });
                    }
                }
            }
            to += moves.len() as u32;
            let segment = core.segments.of(moves[0].from);
            if let Some(victim) = self.victims.iter_mut().find(|victim| victim.segment() == segment)
            {
                victim.on_moved(moves.len() as u32, has_pages);
                earn(core, victim.take_gain());
            }
        }
        core.segments.end_append(core.segments.of(record.to));
    }

    /// A stream that others may append to while no segment is being cleaned.
    pub fn first_stream(&mut self) -> &mut ColdStream {
        self.cold.first_stream()
    }
}

/// Asks for a checkpoint, which makes the journal's segments eligible, turns dirty pages into gaps, and empties sparse
/// metadata segments. Returns false if none will follow.
fn request_checkpoint(core: &mut Core) -> bool {
    if core.meta.pager.is_frozen() {
        return true;
    }
    if core.checkpoint.shortage.is_some() || core.has_excess_garbage() {
        return false;
    }
    let has_changes = |core: &Core| core.journal.blocks > 0 || core.dirty_bytes() > 0;
    if !has_changes(core) && core.evacuation.blocks() == 0 {
        core.compact_metadata();
    }
    let is_reading = core.evacuation.blocks() > 0;
    core.checkpoint.is_requested |= has_changes(core) && !is_reading;
    core.checkpoint.is_requested || is_reading
}

/// The most journal blocks of this many moves. A move has at most 32 bytes, and records are at least half full.
fn journal_blocks(moves: u32) -> u32 {
    moves.div_ceil(BLOCK as u32 / 64) + 1
}

/// Lets operations write about as much as a step of the cleaner has gained: more while over half a segment is writable,
/// and less below that. They thus advance in small steps, instead of using up what is left and then waiting for whole
/// segments.
fn earn(core: &mut Core, gain: u32) {
    let segment = core.segments.blocks() as u64;
    let writable = core.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING) / BLOCK;
    // Operations must leave free segments for the broker, or it would never get any.
    let for_broker = if core.claims.handovers().is_owing { 2 * segment } else { 0 };
    let spare = writable.saturating_sub(core.cleaner_lead() + for_broker);
    // From a quarter of the gain to four times as much.
    let quarters = (spare * 8 / segment).clamp(1, 16);
    let allowance = core.claims.cleaner().allowance + gain as u64 * quarters / 4;
    core.claims.set_allowance(allowance.min(core.journal.appended + segment));
}

/// The pages that these moves change and that are not in memory.
fn needs_of<'a>(core: &Core, moves: impl IntoIterator<Item = &'a Moved>) -> Needs {
    Toucher::pages(&core.meta, |toucher| {
        moves.into_iter().for_each(|moved| toucher.laddrs(moved.laddr, 1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::{Io, RelocationIo};
    use crate::event::{StoreError, StoreEvent};
    use crate::segments::Use;
    use crate::testing::{Rig, set_pages, write};
    use crate::txn::TxnOp;

    /// A shard whose first segment has only the four blocks of object 1 left, and that wants all its space free.
    fn sparse_shard() -> Rig {
        let mut rig = Rig::new();
        rig.commit(vec![write(1, 0, 4, 1), write(2, 0, 300, 2)]);
        rig.commit(vec![TxnOp::Remove { o: crate::testing::name(2) }]);
        rig.checkpoint();
        rig.core.claims.want_free_bytes(32 << 20);
        rig
    }

    /// One step of the cleaner, and the completion of its requests.
    fn step(cleaner: &mut Cleaner, rig: &mut Rig) {
        cleaner.step(&mut rig.core);
        rig.run_device().into_iter().for_each(|done| complete(cleaner, rig, done));
    }

    fn complete(cleaner: &mut Cleaner, rig: &mut Rig, done: Completion) {
        match done.io {
            Io::Relocation(RelocationIo::VictimRead { segment }) => {
                cleaner.on_victim_read(&mut rig.core, segment, done.result)
            }
            Io::Relocation(RelocationIo::ColdWrite { stream, to }) => {
                cleaner.on_cold_written(&mut rig.core, stream, to, &done)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_victim_is_free_once_its_moves_are_durable() {
        let (mut rig, mut cleaner) = (sparse_shard(), Cleaner::default());
        (0..10).for_each(|_| step(&mut cleaner, &mut rig));
        let segment = rig.core.segments.of(rig.locate(1, 0).1);
        assert_eq!(rig.core.segments.get(segment).usage(), Use::Cold);
        assert_eq!(rig.core.counters.cleaner_bytes, 5 * BLOCK);
        assert_eq!(rig.core.segments.get(0).usage(), Use::Closed);
        rig.commit(vec![]);
        rig.core.reap_segments();
        assert_eq!(rig.core.segments.get(0).usage(), Use::Free);
        assert!(!rig.core.claims.cleaner().is_cleaning());
    }

    /// Its first segment has object 1, whose block 2 only the clone 3 has kept.
    fn shard_with_snapshot() -> (Rig, Cleaner) {
        let (mut rig, mut cleaner) = (Rig::new(), Cleaner::default());
        let clone = TxnOp::Clone { o: crate::testing::name(1), to: crate::testing::name(3) };
        rig.commit(vec![write(1, 0, 4, 1), clone, write(1, 2, 1, 5), write(2, 0, 300, 2)]);
        rig.commit(vec![TxnOp::Remove { o: crate::testing::name(2) }]);
        rig.checkpoint();
        cleaner.victims.push(Victim::begin(&mut rig.core, 0));
        (rig, cleaner)
    }

    /// Cleans that segment. Returns the new segments of a shared block, of the head's own and of the clone's own.
    fn clean_snapshot(cleaner: &mut Cleaner, rig: &mut Rig) -> [u32; 3] {
        (0..10).for_each(|_| step(cleaner, rig));
        assert_eq!(rig.core.segments.get(0).live(), 0);
        [(1, 0), (1, 2), (3, 2)].map(|(n, block)| rig.core.segments.of(rig.locate(n, block).1))
    }

    #[test]
    fn blocks_that_only_snapshots_have_get_a_segment_of_their_own() {
        let (mut rig, mut cleaner) = shard_with_snapshot();
        let [shared, new, superseded] = clean_snapshot(&mut cleaner, &mut rig);
        assert!(shared == new && shared != superseded);

        // A shard that has nothing else to clean gets the rest of that segment back, once.
        rig.commit(vec![]);
        rig.checkpoint();
        rig.leave_free(rig.core.free_target() - 1);
        for _ in 0..50 {
            step(&mut cleaner, &mut rig);
            rig.core.commit();
            rig.run_device();
            rig.core.reap_segments();
            if rig.core.checkpoint.is_requested {
                rig.checkpoint();
            }
        }
        assert_ne!(rig.core.segments.of(rig.locate(3, 2).1), superseded);
        assert!(rig.core.counters.segments_cleaned <= 4, "its block goes on moving");
    }

    #[test]
    fn blocks_that_only_snapshots_have_take_no_reserved_segment() {
        let (mut rig, mut cleaner) = shard_with_snapshot();
        rig.leave_free(rig.core.checkpoint_segments() + RESERVE_CLEANER + RESERVE_FREEING);
        let [shared, new, superseded] = clean_snapshot(&mut cleaner, &mut rig);
        assert!(shared == new && shared == superseded);
    }

    #[test]
    fn the_blocks_of_a_victim_are_not_looked_up_again_for_each_page() {
        let mut rig = Rig::new();
        for block in (0..3600).step_by(200) {
            // Blocks that are out of line take more leaves.
            rig.commit((block..block + 200).rev().map(|block| write(1, block, 1, 1)).collect());
            rig.checkpoint();
        }
        // The scattered blocks begin a segment.
        while rig.core.journal.head.block > 20 {
            rig.commit(vec![write(2, 0, 10, 3)]);
        }
        rig.commit((0..100).map(|n| write(1, n * 36, 1, 2)).chain([write(2, 0, 200, 3)]).collect());
        rig.commit(vec![TxnOp::Remove { o: crate::testing::name(2) }]);
        rig.checkpoint();
        let (_, place) = rig.locate(1, 50 * 36);
        let (mut rig, mut cleaner) = (rig.remounted(), Cleaner::default());
        let segment = rig.core.segments.of(place);
        cleaner.victims.push(Victim::begin(&mut rig.core, segment));
        while rig.core.counters.segments_cleaned == 0 {
            cleaner.step(&mut rig.core);
            for done in rig.run_device() {
                let Io::Fetch { key } = done.io else {
                    complete(&mut cleaner, &mut rig, done);
                    continue;
                };
                rig.core.on_fetched(key, done.offset, done.result);
                cleaner.on_fetched(&mut rig.core);
            }
        }
        let (pages, lookups) = (rig.core.counters.page_reads, rig.core.meta.pager.lookups());
        assert!(pages > 8 && lookups < 2500, "{lookups} lookups for {pages} pages");
    }

    #[test]
    fn a_failed_write_stops_the_store_and_moves_no_block() {
        let (mut rig, mut cleaner) = (sparse_shard(), Cleaner::default());
        let before = rig.locate(1, 0);
        while rig.core.is_ready() {
            assert_eq!(rig.locate(1, 0), before);
            cleaner.step(&mut rig.core);
            for mut done in rig.run_device() {
                if let Io::Relocation(RelocationIo::ColdWrite { .. }) = done.io {
                    done.result = Err(IoError::Os(5));
                }
                complete(&mut cleaner, &mut rig, done);
            }
        }
        let is_failure = |event: &StoreEvent| {
            matches!(event, StoreEvent::Failed(StoreError::WriteFailed { .. }))
        };
        assert!(rig.core.events.iter().any(is_failure), "{:?}", rig.core.events);
    }

    #[test]
    fn a_block_that_is_overwritten_in_transit_keeps_its_new_place() {
        let (mut rig, mut cleaner) = (sparse_shard(), Cleaner::default());
        while !cleaner.cold.has_records() {
            step(&mut cleaner, &mut rig);
        }
        rig.commit(vec![write(1, 2, 1, 3)]);
        let before = [rig.locate(1, 1), rig.locate(1, 2)];
        step(&mut cleaner, &mut rig);
        assert_ne!(rig.locate(1, 1), before[0]);
        assert_eq!(rig.locate(1, 2), before[1]);
    }

    #[test]
    fn the_first_victim_waits_for_its_output() {
        let (mut rig, mut cleaner) = (sparse_shard(), Cleaner::default());
        let taken = rig.leave_free(0);
        step(&mut cleaner, &mut rig);
        assert!(cleaner.victims.is_empty() && rig.core.claims.cleaner().is_stalled);
        rig.core.segments.deposit(&taken[..1]);
        rig.core.journal.head.block = 254;
        assert!(!cleaner.has_output_for(&rig.core, 0), "its moves need a segment too");
        rig.core.segments.deposit(&taken[1..2]);
        assert!(cleaner.has_output_for(&rig.core, 0));
        cleaner.victims.push(Victim::begin(&mut rig.core, 0));
        assert!(!cleaner.has_output_for(&rig.core, 1), "only the first may use the reserves");
        rig.core.segments.deposit(&taken[2..]);
        assert!(cleaner.has_output_for(&rig.core, 1));
        rig.pretend_zones();
        assert!(!cleaner.has_output_for(&rig.core, 1), "zones are cleaned one at a time");
    }

    #[test]
    fn a_victim_waits_for_a_checkpoint_if_its_pages_may_not_fit() {
        let (mut rig, mut cleaner) = (sparse_shard(), Cleaner::default());
        rig.commit(vec![set_pages(0..240, 1)]);
        rig.leave_free(rig.core.cleaner_reserve());
        step(&mut cleaner, &mut rig);
        assert!(cleaner.victims.is_empty() && rig.core.checkpoint.is_requested);
        // That checkpoint does not fit either, so only the victim can help.
        crate::checkpointer::Checkpointer::default().step(&mut rig.core);
        step(&mut cleaner, &mut rig);
        assert!(rig.core.checkpoint.shortage.is_some() && cleaner.victims.len() == 1);
    }

    #[test]
    fn a_victim_that_takes_the_last_segment_moves_all_its_blocks_or_none() {
        for is_damaged in [false, true] {
            let (mut rig, mut cleaner) = (sparse_shard(), Cleaner::default());
            // Two of the four blocks fit in the stream's present segment.
            let block = |laddr| crate::cold_stream::LiveBlock {
                moved: Moved { laddr, from: 0 },
                data: vec![0; BLOCK as usize].into(),
            };
            let blocks: Vec<_> = (0..252).map(block).collect();
            cleaner.first_stream().append(&mut rig.core, &blocks, |_| Io::Zone, true);
            rig.run_device();
            if is_damaged {
                let offset = rig.core.device_offset(rig.locate(1, 3).1);
                *rig.disk.block_mut(offset) = blocks[0].data.clone();
            }
            rig.leave_free(1);
            // With a journal that is half full, that is less than the reserve.
            rig.core.journal.head.block = 200;
            while rig.core.counters.segments_cleaned == 0 {
                step(&mut cleaner, &mut rig);
                assert!(rig.core.segments.get(0).live().is_multiple_of(4));
            }
            assert_eq!(rig.core.segments.get(0).live(), if is_damaged { 4 } else { 0 });
            rig.core.commit();
            rig.run_device();
            rig.core.reap_segments();
            assert_eq!(rig.core.segments.free_count(), 1);
        }
    }

    /// Release 0.5.0 replaces a lost leaf by an empty one.
    #[test]
    fn blocks_to_which_nothing_refers_are_freed_by_a_checkpoint() {
        let mut rig = Rig::new();
        let mut cleaner = Cleaner::default();
        rig.commit(vec![write(1, 0, 4, 1), write(3, 0, 5, 3), write(2, 0, 300, 2)]);
        rig.commit(vec![TxnOp::Remove { o: crate::testing::name(2) }]);
        let key = crate::meta::key::lba_key(rig.locate(3, 0).0 / crate::meta::GROUP);
        let meta = &mut rig.core.meta;
        meta.lba.remove(&mut meta.pager, &Default::default(), &key);
        rig.checkpoint();
        let mut rig = rig.remounted();
        cleaner.victims.push(Victim::begin(&mut rig.core, 0));

        for _ in 0..50 {
            cleaner.step(&mut rig.core);
            rig.core.commit();
            for done in rig.run_device() {
                let Io::Fetch { key } = done.io else {
                    complete(&mut cleaner, &mut rig, done);
                    continue;
                };
                rig.core.on_fetched(key, done.offset, done.result);
                cleaner.on_fetched(&mut rig.core);
            }
            rig.core.reap_segments();
        }
        assert_eq!((rig.core.meta.data_blocks, rig.core.segments.get(0).usage()), (4, Use::Closed));
        assert_eq!(rig.remounted().core.segments.get(0).live(), 5);

        rig.checkpoint();
        assert_eq!(rig.core.segments.get(0).usage(), Use::Free);
        assert_eq!(rig.core.segments.written_off_blocks(), 0);
        assert_eq!(rig.remounted().core.meta.data_blocks, 4);
    }

    #[test]
    fn a_late_reader_costs_one_free_segment_and_other_victims_go_on() {
        let (mut rig, mut cleaner) = (Rig::new(), Cleaner::default());
        for n in 0..8 {
            rig.commit(vec![write(1, 100 * n, 100, 1), write(2, 0, 154, 2)]);
            rig.checkpoint();
        }
        (0..6).for_each(|segment| rig.core.segments.pin(segment));
        rig.core.claims.want_free_bytes(32 << 20);
        for _ in 0..50 {
            step(&mut cleaner, &mut rig);
            rig.core.commit();
            rig.core.reap_segments();
        }
        let is_empty = |segment: &u32| rig.core.segments.get(*segment).live() == 0;
        assert!((0..6).filter(is_empty).count() == 1 && is_empty(&6));
    }

    #[test]
    fn a_cold_segment_is_no_victim_while_a_record_is_being_appended() {
        let (mut rig, mut cleaner) = (sparse_shard(), Cleaner::default());
        (0..10).for_each(|_| step(&mut cleaner, &mut rig));
        rig.commit(vec![]);
        rig.checkpoint();
        let (laddr, from) = rig.locate(1, 0);
        let data = vec![1; BLOCK as usize].into();
        let block = crate::cold_stream::LiveBlock { moved: Moved { laddr, from }, data };
        let core = &mut rig.core;
        cleaner.first_stream().append(core, &[block], |_| Io::Zone, true);
        cleaner.cold.close(&mut core.segments);
        assert!(!cleaner.choose_victim(core) && !core.claims.cleaner().is_stalled);
        core.segments.end_append(core.segments.of(from));
        assert!(cleaner.choose_victim(core));
    }
}
