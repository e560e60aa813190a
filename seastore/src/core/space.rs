//! Space accounting: how much a shard can still store, how much it can write right now, and when it must clean or
//! take a checkpoint.
//!
//! *Available* blocks are those that objects may still take, once the cleaner has done its work. *Writable* bytes are
//! in segments that are free now, less the reserves of checkpoints and the cleaner. A transaction needs both: without
//! the first it is refused, and without the second it waits. docs/design/0003-seastore.md#space

use super::{COPIES_APART, Core, Progress};
use crate::event::StoreEvent;
use crate::format::BLOCK;
use crate::root;
use crate::table_log::record::RECORD_BYTES;
use crate::table_log::{self, CHUNK_BYTES};
use crate::tree::table::{COPIES, Place};
use std::ops::Range;
use types::bound::Bound;

/// Free segments that only the cleaner and checkpoints may use, in addition to a checkpoint's own.
pub(crate) const RESERVE_CLEANER: u64 = 2;
/// Further free segments, which transactions that free space may use too.
pub(crate) const RESERVE_FREEING: u64 = 1;
/// A checkpoint starts at this many [`crate::meta::Meta::replay_steps`], which take about a third of a second. Small
/// changes of metadata reach that long before the journal is full, and so do random writes to a large LBA tree.
const REPLAY_STEPS: Bound = Bound { name: "seastore.replay_steps", value: 250_000, least: 2_000 };
/// How far transactions may exceed the limits that start a checkpoint: while it is prepared, and from its first write to
/// its last. At 200% they stop.
const PREPARING_PERCENT: u64 = 150;
const WRITING_PERCENT: Range<u64> = 125..187;
/// The cleaner keeps one more segment free for every this many that the shard has, up to [`CUSHION_MAX`].
const SEGMENTS_PER_CUSHION: u64 = 128;
const CUSHION_MAX: u64 = 3;
/// A leaf holds seven groups whose blocks are all out of line.
const SCATTERED_BLOCKS_PER_LEAF: u64 = 7 * crate::meta::GROUP;
/// By default an OSD stops its clients when only this fraction of its store is available.
const FULL_PART: u64 = 20;
/// Transactions wait while the write queue is longer than this.
const QUEUE_LEN_MAX: Bound = Bound { name: "seastore.queued_transactions", value: 4096, least: 4 };

/// When checkpoints start, and what they need.
impl Core {
    pub fn is_checkpoint_due(&self) -> bool {
        self.checkpoint.is_requested
            || self.checkpoint.shortage.is_some()
            || self.journal.blocks * BLOCK >= self.journal_bytes_limit()
            || self.is_replay_long()
            || self.dirty_bytes() >= self.dirty_bytes_limit()
    }

    /// Whether the replay of the journal takes enough steps to start a checkpoint.
    #[inline]
    pub(super) fn is_replay_long(&self) -> bool {
        REPLAY_STEPS.is_reached_by(self.meta.replay_steps() as usize)
    }

    /// By how many bytes the journal, or the dirty pages, can grow before they start a checkpoint.
    pub(super) fn bytes_before_checkpoint(&self) -> u64 {
        let journal = (self.journal.blocks + u64::from(self.journal.open_blocks())) * BLOCK;
        let pages = self.dirty_bytes_limit().saturating_sub(self.dirty_bytes());
        self.journal_bytes_limit().saturating_sub(journal).min(pages as u64)
    }

    /// The length of the journal that starts a checkpoint. It is less in a shard that has given segments away.
    pub fn journal_bytes_limit(&self) -> u64 {
        let (sb, count) = (&self.config.superblock, self.segments.sound_count());
        let configured = self.config.journal_bytes();
        if !sb.shares_segments() || count >= sb.shard_segments() {
            return configured;
        }
        configured.min((count / 6).max(2) * sb.segment_bytes as u64)
    }

    /// See [`table_log::table_bytes`].
    pub fn table_bytes(&self) -> u64 {
        table_log::table_bytes(&self.meta.pager, &self.segments)
    }

    /// The most that the next checkpoint writes for the dirty pages, and for those that have been folded.
    pub fn dirty_bytes(&self) -> usize {
        // A running checkpoint has the space for all pending records.
        let pager = &self.meta.pager;
        let pending = if pager.is_frozen() { 0 } else { self.table_log.pending_blocks() };
        pager.dirty_bytes() + (pending * COPIES * BLOCK) as usize
    }

    /// The bytes of dirty pages that start a checkpoint.
    pub fn dirty_bytes_limit(&self) -> usize {
        let region = self.config.superblock.shard_bytes() as usize;
        // The upper bound keeps the reserves for checkpoints from growing with a large cache.
        (self.config.cache_budget() / 4).min(region / 96).clamp(64 << 10, 256 << 20)
    }

    /// Whether transactions must wait because checkpoints or the write queue have fallen far behind.
    pub fn is_overloaded(&self) -> bool {
        self.is_checkpoint_overdue() || QUEUE_LEN_MAX.is_exceeded_by(self.claims.queue().len)
    }

    pub fn is_checkpoint_overdue(&self) -> bool {
        self.exceeds_percent_of_checkpoint(200)
    }

    /// Whether clients and the cleaner have got ahead of the running checkpoint. Their limit rises with its progress,
    /// so that they wait for single writes of it, and not for all that is left at [`Core::is_overloaded`].
    pub fn is_ahead_of_checkpoint(&self) -> bool {
        let percent = match self.checkpoint.progress {
            Progress::None => return false,
            Progress::Preparing => PREPARING_PERCENT,
            Progress::Writing { submitted_blocks, total_blocks, start_percent } => {
                let start = start_percent.clamp(WRITING_PERCENT.start, WRITING_PERCENT.end);
                start + (WRITING_PERCENT.end - start) * submitted_blocks / total_blocks
            }
        };
        self.exceeds_percent_of_checkpoint(percent)
    }

    /// The largest share that the journal, its replay steps or the dirty pages have of what starts a checkpoint.
    pub fn checkpoint_percent(&self) -> u64 {
        let journal = 100 * self.journal.blocks * BLOCK / self.journal_bytes_limit();
        let steps = 100 * self.meta.replay_steps() / REPLAY_STEPS.get() as u64;
        journal.max(steps).max((100 * self.dirty_bytes() / self.dirty_bytes_limit()) as u64)
    }

    /// Whether the journal, its replay steps or the dirty pages exceed this share of what starts a checkpoint.
    fn exceeds_percent_of_checkpoint(&self, percent: u64) -> bool {
        100 * self.journal.blocks * BLOCK > percent * self.journal_bytes_limit()
            || 100 * self.meta.replay_steps() > percent * REPLAY_STEPS.get() as u64
            || 100 * self.dirty_bytes() as u64 > percent * self.dirty_bytes_limit() as u64
    }

    /// The most bytes of dirty pages that a checkpoint may find, once `more` bytes are dirty. Transactions can dirty
    /// the pages that exist, and add pages worth `growth` segments.
    fn dirty_bytes_max(&self, more: u64, growth: u64) -> u64 {
        let dirty = self.dirty_bytes() as u64 + more;
        let pages = self.meta.pager.placed_blocks() * BLOCK;
        let fresh = self.meta.pager.fresh_bytes() as u64;
        let growth = more + growth * self.segment_bytes();
        dirty.max((2 * self.dirty_bytes_limit() as u64).min(pages + fresh + growth))
    }

    /// An upper bound on the blocks of a root, once the log has `more` further pages.
    fn root_blocks(&self, more: u64) -> u32 {
        let (pgs, garbage) = (self.meta.collections.len(), self.meta.garbage.len());
        let log_pages =
            self.table_log.pages().len() + (self.table_log.pending_blocks() + more) as usize;
        root::blocks_of(log_pages, pgs, garbage, &self.meta.compressed, &self.checkpoint.chains)
    }

    /// Whether a root would not fit in a segment because of its list of garbage, which has an entry for each run of a
    /// removed object. No checkpoint starts until enough has been collected.
    pub fn has_excess_garbage(&self) -> bool {
        // The margin is for the chains and the pages of the log that the checkpoint adds.
        !self.meta.garbage.is_empty() && self.root_blocks(0) > self.segments.blocks() / 16 * 15
    }

    /// The segments of all copies of the pages that are larger than a segment. Any small change rewrites such a page, so as many are
    /// always kept free.
    fn chained_segments(&self) -> u64 {
        if self.checkpoint.chains.is_empty() {
            return 0;
        }
        let blocks = self.segments.blocks() as u64;
        self.meta.pager.chained_blocks(blocks).map(|page| page.div_ceil(blocks)).sum()
    }

    /// The most blocks of both copies of the root, and of the records that the next checkpoint adds to the pending ones.
    pub(super) fn table_blocks(&self) -> u64 {
        // Changed segments are restated too. A chunk is at least half full.
        let records = 2 * self.segments.unlogged_count() + self.dirty_bytes() as u64 / BLOCK;
        let bytes = records * RECORD_BYTES + self.table_log.debt(self.table_bytes());
        let chunks = 2 * bytes / CHUNK_BYTES as u64 + 1;
        COPIES * (chunks + u64::from(self.root_blocks(chunks))) + u64::from(COPIES_APART)
    }

    /// The free segments that are reserved for the next checkpoint. A running one has taken its own.
    pub fn checkpoint_segments(&self) -> u64 {
        self.checkpoint_segments_after(0)
    }

    /// The same, once `more` bytes of pages are dirty. It includes the segments for the pages of a victim.
    fn checkpoint_segments_after(&self, more: u64) -> u64 {
        self.segments_for_pages(more, self.dirty_bytes_max(more, 0)) + self.segments_for_gaps()
    }

    /// The part of those that a checkpoint writes to, if it has at least `least_bytes` of pages.
    fn segments_for_pages(&self, more: u64, least_bytes: u64) -> u64 {
        let blocks = self.segments.blocks() as u64;
        let for_victim = if self.pages_of_moves(blocks) > blocks { COPIES } else { 1 };
        let promised = self.promised_pages().saturating_sub(for_victim * blocks);
        let pages = self.dirty_blocks() + more / BLOCK + promised;
        let pages = pages.max(least_bytes / BLOCK);
        // A crash wastes the rest of a zone, and no checkpoint can fill that gap.
        let head = if self.device.is_zoned() { 0 } else { self.meta_head_blocks() };
        (pages + self.table_blocks()).saturating_sub(head).div_ceil(blocks)
            + for_victim
            + self.chained_segments()
    }
}

/// Available space.
impl Core {
    /// The blocks that objects may hold. The rest is for metadata, two checkpoints, the reserves, and the slack that
    /// keeps cleaning possible.
    pub fn data_blocks_max(&self) -> u64 {
        self.data_capacity(0).max(0) as u64
    }

    /// The blocks of data that can be added once each copy of the metadata has grown by `more_meta` bytes.
    /// It is negative while
    /// transactions use the space beyond the limit.
    pub fn available_blocks(&self, more_meta: u64) -> i64 {
        self.data_capacity(more_meta) - self.meta.data_blocks as i64
    }

    /// The available blocks, with the segments in transit counted as the shard's own.
    pub fn headroom(&self) -> i64 {
        self.available_blocks(0) + self.blocks_in_transit()
    }

    /// The blocks of data that the segments in transit can store.
    pub fn blocks_in_transit(&self) -> i64 {
        self.claims.handovers().in_transit() as i64 * self.segment_gain()
    }

    /// The blocks of data that one more segment lets the shard store.
    pub fn segment_gain(&self) -> i64 {
        crate::segments::segment_gain(self.segments.blocks())
    }

    /// [`Core::data_blocks_max`] of a shard that has this many segments and holds nothing.
    pub fn data_blocks_of_empty(&self, segments: u64) -> u64 {
        let dirty = (2 * self.segment_bytes()).min(2 * self.dirty_bytes_limit() as u64);
        self.data_capacity_beside(segments, 0, dirty).max(0) as u64
    }

    fn data_capacity(&self, more_meta: u64) -> i64 {
        // Further dirty pages, such as a victim's, last only until a checkpoint, and must get no write refused.
        let dirty = self.dirty_bytes_max(0, 2).min(2 * self.dirty_bytes_limit() as u64);
        let meta = self.meta_footprint(more_meta);
        let written_off = self.segments.written_off_blocks();
        self.data_capacity_beside(self.segments.sound_count(), meta + written_off, dirty)
    }

    /// The blocks that are left for data beside `meta` blocks of metadata and checkpoints of `dirty_bytes`.
    fn data_capacity_beside(&self, segments: u64, meta: u64, dirty_bytes: u64) -> i64 {
        let blocks = self.segments.blocks() as u64;
        let own = RESERVE_CLEANER + RESERVE_FREEING + 5;
        let checkpoint = 2 * dirty_bytes / BLOCK + 2 * blocks;
        let all = segments * blocks;
        (all as i64 - (own * blocks + meta + checkpoint) as i64) / 32 * 31
    }

    /// The blocks of segments that all pages occupy, including those that no checkpoint has written yet.
    fn meta_footprint(&self, more_bytes: u64) -> u64 {
        let pager = &self.meta.pager;
        // A page of b blocks meets the end of a segment of s with probability b / s, and the rest of
        // that segment stays empty.
        let (blocks, mut squares) = (self.segments.blocks() as u64, pager.placed_blocks_squared());
        let chained = self.chained_segments();
        if chained > 0 {
            squares -=
                pager.chained_blocks(blocks).map(|page| page * page).sum::<u64>().min(squares);
        }
        // A chain needs the space of two more copies, for the running checkpoint and the next one.
        let tails = 2 * squares / blocks + 2 * chained * blocks;
        // The table log grows to twice the size of the tables, whether the store is full by then or not.
        let log_growth =
            (2 * COPIES * self.table_bytes() / BLOCK).saturating_sub(pager.totals().log_blocks);
        // Overwrites and moves make groups grow, which must not take the available space of a full store.
        let leaves = self.meta.data_blocks / SCATTERED_BLOCKS_PER_LEAF;
        let scattered = COPIES * leaves - pager.totals().single_blocks.min(leaves);
        let pages = pager.projected_blocks().max(scattered + pager.totals().log_blocks);
        // The cleaner leaves a segment of pages alone while three quarters of it are live.
        (pages + log_growth + COPIES * more_bytes / BLOCK) * 4 / 3 + tails
    }

    /// Whether the pages that an earlier release has stored once may get their second copies: those
    /// then take at most half of the space that is available above [`FULL_PART`]. Giving one its
    /// copy does not change the answer.
    pub fn has_space_for_copies(&self) -> bool {
        let pager = &self.meta.pager;
        let [blocks, promised] =
            [pager.single_blocks(), pager.promised_blocks()].map(|b| b * 4 / 3);
        let kept = self.segments.sound_count() * u64::from(self.segments.blocks()) / FULL_PART;
        self.available_blocks(0) + promised as i64 >= (2 * blocks + kept) as i64
    }

    /// Whether `level` blocks may become available without another transaction: from the broker, or from garbage.
    pub fn may_reach(&self, level: i64) -> bool {
        let handovers = self.claims.handovers();
        let suffices =
            |segments: u32| level <= self.headroom() + segments as i64 * self.segment_gain();
        handovers.has_broker && handovers.obtainable.is_none_or(suffices)
            || self.next_garbage().is_some()
    }

    /// The index of the entry of garbage that is removed next. An older format can journal only that of the first.
    pub fn next_garbage(&self) -> Option<usize> {
        let index = self.claims.skipped_garbage();
        let can_journal = index == 0 || self.meta.has_versions;
        (index < self.meta.garbage.len() && can_journal).then_some(index)
    }

    /// Whether a caller waits for available space that may still come.
    pub fn waits_for_space(&self) -> bool {
        let waits = |level| self.available_blocks(0) < level && self.may_reach(level);
        self.claims.available_wanted().is_some_and(waits)
    }
}

/// Free segments.
impl Core {
    /// The bytes that can be written before only `reserve` free segments and those of checkpoints are left.
    pub fn writable_bytes(&self, reserve: u64) -> u64 {
        self.writable_bytes_after(0, reserve)
    }

    /// The same, once `more` bytes of pages are dirty.
    ///
    /// An upgrade or a larger cache can leave a full store without its reserves, and only removals
    /// bring them back. So while no space is available, work that may use [`RESERVE_FREEING`]
    /// leaves only what the pages that are dirty need.
    pub fn writable_bytes_after(&self, more: u64, reserve: u64) -> u64 {
        let lost = self.journal.left_unused_max() as u64;
        let blocks = self.segments.blocks() as u64;
        let checkpoint = match reserve <= RESERVE_CLEANER && self.available_blocks(0) < 0 {
            true => self.segments_for_pages(more, 0),
            false => self.checkpoint_segments_after(more),
        };
        let is_in_reserve = self.segments.free_count() < checkpoint + RESERVE_CLEANER;
        if is_in_reserve || self.checkpoint.shortage.is_some() {
            // The journal may have begun a segment for the cleaner's moves, and the rest of that is not for transactions.
            return 0;
        }
        let free = self.segments.free_count().saturating_sub(checkpoint + reserve);
        let head = u64::from(self.journal.blocks_left(&self.segments)).saturating_sub(lost);
        (head + free * (blocks - lost)) * BLOCK
    }

    /// The blocks that the cleaner frees ahead of need, so that operations do not all wait for it at once.
    ///
    /// When a checkpoint begins, it takes the space of all dirty pages at once, and the reserve then has to cover the
    /// next one. Segments are also taken and freed whole, which a cushion evens out in a shard that can spare it.
    pub fn cleaner_lead(&self) -> u64 {
        let cushion = (self.segments.sound_count() / SEGMENTS_PER_CUSHION).min(CUSHION_MAX);
        self.dirty_bytes() as u64 / BLOCK + cushion * self.segments.blocks() as u64
    }

    /// The number of free segments that the cleaner maintains.
    pub fn free_target(&self) -> u64 {
        let least = self.checkpoint_segments() + RESERVE_CLEANER + RESERVE_FREEING + 2;
        let lead = self.cleaner_lead() / self.segments.blocks() as u64;
        least
            + lead
            + self.claims.discard().is_enabled as u64
            + self.claims.handovers().is_owing as u64
    }

    /// The free segments, including one that is being discarded.
    pub fn free_or_discarding(&self) -> u64 {
        self.segments.free_count() + self.claims.discard().is_in_flight as u64
    }

    pub fn is_below_free_target(&self) -> bool {
        self.free_or_discarding() < self.free_target()
    }

    /// The blocks that the journal can take before the cleaner has to start.
    pub fn blocks_above_free_target(&self) -> u64 {
        let segments = self.segments.free_count().saturating_sub(self.free_target());
        segments * u64::from(self.segments.blocks())
    }

    /// Whether a checkpoint has to empty sparse metadata segments too.
    ///
    /// That begins before the cleaner does. A few lasting pages would otherwise hold the segments that the sweep needs,
    /// and the cleaner would move data instead, which costs more and destroys homes.
    pub fn needs_compaction(&self) -> bool {
        let tolerated = self.meta.pager.placed_blocks().max(self.blocks_above_free_target());
        self.needs_cleaning() || self.checkpoint.gap_blocks > tolerated
    }

    /// Whether the cleaner has to free segments, for its target or for a waiting caller.
    pub fn needs_cleaning(&self) -> bool {
        let wanted = self.claims.free_bytes_wanted();
        self.is_below_free_target()
            || self.checkpoint.shortage.is_some()
            || (wanted > 0 && self.is_short())
    }

    /// Whether transactions have to wait for free segments.
    pub fn is_short(&self) -> bool {
        !self.has_segments_for(self.claims.free_bytes_wanted().max(1))
    }

    /// Whether a new operation of `bytes` bytes may start now.
    pub fn accepts(&self, bytes: u64) -> bool {
        self.is_ready()
            && !self.is_overloaded()
            && !self.has_used_allowance()
            && !self.claims.is_sweep_behind()
            && !self.claims.is_compressor_behind()
            && !self.is_ahead_of_checkpoint()
            && self.has_segments_for(bytes)
    }

    /// Whether operations have written all that the cleaner's progress allows.
    fn has_used_allowance(&self) -> bool {
        let cleaner = self.claims.cleaner();
        cleaner.is_cleaning()
            && self.is_below_free_target()
            && self.journal.appended >= cleaner.allowance
    }

    fn has_segments_for(&self, bytes: u64) -> bool {
        self.claims.queue().bytes + bytes <= self.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING)
    }

    /// Whether the journal and the next checkpoint can take the sweep's moves within one group. They free space, so
    /// they may use [`RESERVE_FREEING`].
    pub fn has_segments_for_moves(&self) -> bool {
        // The group's leaf may split, and the record may need another block for its header.
        !self.is_overloaded()
            && self.claims.queue().bytes + 2 * BLOCK
                <= self.writable_bytes_after(2 * COPIES * BLOCK, RESERVE_CLEANER)
    }

    /// The free segments that optional work may take, because no reserve and no caller needs them.
    pub fn spare_segments(&self) -> u64 {
        let needed = self.claims.queue().bytes + self.claims.free_bytes_wanted();
        self.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING).saturating_sub(needed)
            / self.segment_bytes()
    }

    /// Whether optional work may take `bytes` bytes, because no caller needs them.
    pub fn can_spare(&self, bytes: u64) -> bool {
        self.accepts(self.claims.free_bytes_wanted().max(bytes))
    }

    /// Reports [`StoreEvent::Room`] if a caller waits and another try will get a different answer.
    pub fn wake_space_waiter(&mut self) {
        let available = self.claims.available_wanted();
        let waits_for_space = self.waits_for_space();
        let is_gone = |level| self.available_blocks(0) < level;
        let is_due = match self.claims.free_bytes_wanted() {
            0 => available.is_some() && !waits_for_space,
            wanted => self.accepts(wanted) || !waits_for_space && available.is_some_and(is_gone),
        };
        if !is_due {
            return;
        }
        self.claims.forget_free_bytes_wanted();
        if !waits_for_space {
            self.claims.want_available(None);
        }
        self.events.push(StoreEvent::Room);
    }
}

/// The space that background work needs to go on, which is what remains when transactions have to wait.
///
/// The cleaner needs free segments, and returns as many. Checkpoints need *page space*: the other free segments, and the
/// gaps in metadata segments. Neither takes what the other needs. docs/design/0003-seastore.md#progress
impl Core {
    /// The free segments that a checkpoint leaves: one for the output of each victim or of the next one, and one for a
    /// journal that may soon need it. A running store on zones also leaves the one that a mount takes after a torn write.
    pub fn cleaner_reserve(&self) -> u64 {
        let is_journal_short = !self.journal.has_space(self.segments.blocks() / 2, &self.segments);
        self.claims.cleaner().victims.clamp(1, RESERVE_CLEANER)
            + u64::from(is_journal_short)
            + u64::from(self.device.is_zoned() && self.is_ready())
    }

    /// Whether a crash amid the moves of a victim, which leaves two segments in use for one, would leave enough free.
    /// Damage has the same effect permanently, so where some is known the reserves of transactions must be left too.
    pub fn may_split_victim(&self) -> bool {
        let least = if self.segments.has_setbacks() {
            self.free_target()
        } else if self.device.is_zoned() {
            self.checkpoint_segments() + RESERVE_CLEANER
        } else {
            self.cleaner_reserve()
        };
        self.segments.free_count() >= least
    }

    /// The segments that the next checkpoint is sure to free. Those of the journal count only where it cannot fill gaps.
    pub fn freed_by_checkpoint(&self) -> u64 {
        let spent =
            if self.device.is_zoned() { self.segments.spent(self.journal.start) } else { 0 };
        self.evacuation.emptied() + spent
    }

    /// Whether the journal can take a change of the store's own of this size. One that needs another segment must leave
    /// `kept` free ones.
    pub fn can_journal(&self, blocks: u32, kept: u64) -> bool {
        self.segments.free_count() > kept || self.journal.has_space(blocks, &self.segments)
    }

    /// The same for a change that is not the cleaner's, and so must leave the output of its victims.
    pub fn can_journal_beside_cleaner(&self, blocks: u32) -> bool {
        self.can_journal(blocks, self.claims.cleaner().victims)
    }

    /// Has the journal's records confirmed by an empty one, if there is space for that.
    pub fn request_confirmation(&mut self) {
        if self.can_journal_beside_cleaner(0) {
            self.journal.request_confirmation(&mut self.segments);
        }
    }

    /// The most blocks of pages that moving this many data blocks makes dirty: both copies of a leaf for each.
    pub fn pages_of_moves(&self, blocks: u64) -> u64 {
        (COPIES * blocks).min(self.meta.pager.projected_blocks())
    }

    /// The blocks of pages that may still become dirty, if the next checkpoint is to leave `kept` segments free.
    pub fn page_space(&self, kept: u64) -> u64 {
        let free = self.segments.free_count().saturating_sub(kept);
        let gaps = if self.device.is_zoned() { 0 } else { self.checkpoint.gap_blocks };
        let space = free * u64::from(self.segments.blocks()) + self.meta_head_blocks() + gaps;
        space.saturating_sub(self.dirty_blocks() + self.promised_pages() + self.table_blocks())
    }

    /// The blocks that the dirty pages take, with those that long pages leave empty at the ends of segments.
    pub(super) fn dirty_blocks(&self) -> u64 {
        let (pager, segment) = (&self.meta.pager, u64::from(self.segments.blocks()));
        let dirty = self.dirty_bytes() as u64 / BLOCK;
        match (COPIES * pager.longest_dirty_blocks().saturating_sub(1)).min(segment / 2) {
            0 => dirty,
            tail => dirty + dirty * tail / (segment - tail),
        }
    }

    /// The blocks of pages that the victims and the evacuation may yet make dirty.
    pub(super) fn promised_pages(&self) -> u64 {
        self.claims.cleaner().pages + self.evacuation.blocks()
    }

    /// The blocks that are left in the segment to which checkpoints append.
    pub(super) fn meta_head_blocks(&self) -> u64 {
        self.checkpoint.head.map_or(0, |(_, at)| (self.segments.blocks() - at).into())
    }

    /// The free segments that stand in for gaps on a zoned device. Its gaps cannot be filled, and are sure to be worth
    /// compacting only when they amount to a third of the pages.
    pub(super) fn segments_for_gaps(&self) -> u64 {
        if !self.device.is_zoned() {
            return 0;
        }
        let allowed = self.meta.pager.projected_blocks() / 3;
        allowed.saturating_sub(self.checkpoint.gap_blocks) / u64::from(self.segments.blocks())
    }

    /// Counts the gaps again. They change only when a checkpoint starts or ends.
    pub fn count_gaps(&mut self) {
        let gaps = |(live, _): (u32, u32)| u64::from(self.segments.blocks().saturating_sub(live));
        self.checkpoint.gap_blocks = self.segments.used_meta().into_iter().map(gaps).sum();
    }

    /// Begins to empty enough sparse metadata segments to repay a checkpoint of their own.
    pub fn compact_metadata(&mut self) {
        let limit = self.dirty_bytes_limit() as u64 / BLOCK;
        let most = limit.max(self.segments.blocks().into()).max(4 * self.table_blocks());
        let sparse = self.segments.sparse_meta(most as u32);
        let in_head = self.checkpoint.head.map_or(0, |(i, at)| at - self.segments.get(i).live());
        let dead = self.checkpoint.gap_blocks + u64::from(in_head);
        if !self.affordable(&sparse).is_empty()
            && self.evacuation.may_gain(self.journal.newest(), dead)
        {
            self.evacuate_meta_segments(&sparse);
        }
    }

    /// The first of these metadata segments, as far as the next checkpoint has space for their pages.
    pub(super) fn affordable<'a>(&self, segments: &'a [u32]) -> &'a [u32] {
        let is_cleaning = self.claims.cleaner().is_cleaning();
        let mut space = self.page_space(self.cleaner_reserve() - u64::from(!is_cleaning));
        let fits = |segment: &&u32| {
            // Its own gaps are of no use to its pages, and their copies in other segments move too.
            let live = self.segments.get(**segment).live();
            let own = if self.device.is_zoned() { live } else { self.segments.blocks() };
            let places = self.segments.places(**segment);
            let extents = self.meta.pager.places_at(places.clone()).flat_map(Place::extents);
            let others =
                extents.filter(|(addr, _)| !places.contains(addr)).map(|(_, blocks)| blocks);
            let cost = u64::from(own) + others.map(u64::from).sum::<u64>().min(live.into());
            space.checked_sub(cost).map(|rest| space = rest).is_some()
        };
        &segments[..segments.iter().take_while(fits).count()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Rig, name, write};
    use crate::txn::TxnOp;

    #[test]
    fn transactions_leave_the_open_record_the_pages_of_victims_and_the_reserve() {
        let mut rig = Rig::new();
        let empty = rig.core.writable_bytes(0);
        rig.apply(vec![write(1, 0, 100, 1)]);
        assert!(rig.core.writable_bytes(0) < empty - 100 * BLOCK);
        rig.leave_free(rig.core.checkpoint_segments() + RESERVE_CLEANER);
        assert!(rig.core.writable_bytes(RESERVE_CLEANER) > 0);
        rig.core.claims.set_victims(0, 512);
        assert_eq!(rig.core.writable_bytes(RESERVE_CLEANER), 0);
    }

    #[test]
    fn the_reserve_covers_the_tails_of_long_pages() {
        let mut rig = Rig::new();
        let set = |n| TxnOp::OmapSetHeader { o: name(n), header: vec![1; 512 << 10].into() };
        rig.commit((0..4).map(set).collect());
        assert!(rig.core.checkpoint_segments() > 8);
    }

    #[test]
    fn only_removals_and_upkeep_go_on_in_a_full_store_without_its_reserves() {
        let mut rig = Rig::with_pages(1000);
        rig.pretend_zones();
        let core = &mut rig.core;
        while core.segments.free_count() >= core.checkpoint_segments() + RESERVE_CLEANER {
            core.segments.allocate(crate::segments::Use::Cold);
        }
        assert_eq!(core.writable_bytes(RESERVE_CLEANER), 0);

        core.meta.data_blocks = core.data_blocks_max() + 1;
        assert!(core.writable_bytes(RESERVE_CLEANER) > 0);
        assert_eq!(core.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING), 0);
    }

    #[test]
    fn a_confirmation_waits_for_space_in_the_journal() {
        let mut rig = Rig::new();
        rig.leave_free(0);
        for _ in 0..300 {
            rig.core.request_confirmation();
            rig.core.commit();
            rig.run_device();
        }
        assert!(rig.core.is_ready());
    }

    #[test]
    fn the_reserves_on_zones_cover_what_a_crash_wastes() {
        let mut rig = Rig::new();
        rig.commit(vec![write(1, 0, 1, 1)]);
        rig.checkpoint();
        rig.commit(vec![write(1, 0, 300, 1), TxnOp::Truncate { o: name(1), size: 0 }]);
        rig.leave_free(3);
        assert!(!rig.core.is_short() && rig.core.may_split_victim());
        assert_eq!((rig.core.cleaner_reserve(), rig.core.freed_by_checkpoint()), (1, 0));
        rig.pretend_zones();
        assert!(rig.core.is_short() && !rig.core.may_split_victim());
        assert_eq!((rig.core.cleaner_reserve(), rig.core.freed_by_checkpoint()), (2, 1));
    }
}
