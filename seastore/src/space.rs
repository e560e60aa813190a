//! Space: what a transaction may take, what is kept back, and when operations wait.

mod class;

use crate::checkpointer::{COPIES_APART, Checkpointer};
use crate::event::{StoreEvent, SubmitError};
use crate::format::BLOCK;
use crate::meta::touch::Takes;
use crate::spill::{SPILL_BYTES_MIN, crowded_bytes};
use crate::store::{Phase, Store, StoreConfig};
use crate::tree::table::CHUNK_ENTRIES;
use crate::txn::{Transaction, TxnOp};
use class::{Class, SMALL_BYTES_MAX, created_if_missing};

/// Free segments that only the cleaner and checkpoints may use, on top of a checkpoint's own.
pub(crate) const RESERVE_CLEANER: u64 = 2;
/// Further ones that only transactions which free space may use as well.
pub(crate) const RESERVE_FREEING: u64 = 1;
/// Steps of a replay that start a checkpoint ([`crate::meta::Meta::replay_steps`]): they take about
/// a third of a second. Small changes of metadata reach them long before the journal is full, and so do
/// small writes all over a region whose LBA tree has more than some 20,000 pages.
pub(crate) const REPLAY_STEPS: u64 = 250_000;
/// Segments of the room for cleaning that small changes of metadata may take. The owner has to say of
/// itself what it does also when a store is full, or has become smaller by a segment that went bad.
const SMALL_SEGMENTS: u64 = 2;
/// The cleaner keeps one further segment free for this many that the shard has, up to a limit.
const SEGMENTS_PER_CUSHION: u64 = 128;
const CUSHION_MAX: u64 = 3;

/// What a transaction takes, as far as its operations tell.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Admitted {
    /// In the journal and of pages that are new, bytes, about.
    pub bytes: u64,
    /// The available blocks that it needs besides those of its pages.
    data_blocks: u64,
    delta_bytes: u64,
    class: Class,
    /// What it copies is not told by its operations.
    copies: bool,
    /// It sets a value that is too large for a page.
    has_large_values: bool,
}

impl Admitted {
    /// Whether it may write large values, if the largest onode that it changes has `onode_bytes`.
    pub fn may_spill(&self, onode_bytes: usize, segment_bytes: usize) -> bool {
        self.has_large_values
            || onode_bytes + self.delta_bytes as usize > crowded_bytes(segment_bytes)
    }
    /// Whether it may use [`RESERVE_FREEING`].
    fn is_urgent(&self) -> bool {
        self.class.is_exempt() && self.delta_bytes <= SMALL_BYTES_MAX
    }
    fn reserve(&self) -> u64 {
        if self.is_urgent() { RESERVE_CLEANER } else { RESERVE_CLEANER + RESERVE_FREEING }
    }
}

impl Store {
    /// Whether there is space for `txn` and whether it can be written right away.
    pub(crate) fn admit(&self, txn: &Transaction) -> Result<Admitted, SubmitError> {
        let (mut data, mut edges, mut deltas) = (0, 0, 0);
        let (mut copies, mut large) = (false, 0);
        for (index, op) in txn.ops.iter().enumerate() {
            op.check().map_err(|what| SubmitError::Invalid { op: index, what })?;
            // Blocks at both ends may be written in part.
            data += match op {
                TxnOp::Write { data, .. } if data.is_empty() => 0,
                TxnOp::Write { data, offset, .. } => {
                    (offset + data.len() as u64).div_ceil(BLOCK) - offset / BLOCK
                }
                TxnOp::Lose { offset, len, .. } => (offset + len).div_ceil(BLOCK) - offset / BLOCK,
                TxnOp::CloneRange { len, .. } => len / BLOCK + 2,
                _ => 0,
            };
            large += op.large_value_blocks();
            edges += op.edge_blocks_max();
            // An xattr that spills is padded to whole blocks.
            edges += matches!(op, TxnOp::SetXattr { value, .. } if value.len() >= SPILL_BYTES_MIN)
                as u64;
            deltas += op.delta_bytes_max();
            copies |= matches!(op, TxnOp::Clone { .. });
        }
        data += large;
        // What the deltas tell of becomes pages, which a checkpoint has to write.
        let mut bytes = (data + edges) * BLOCK + 2 * deltas + 2 * BLOCK;
        let (class, mut blocks) = (Class::of(txn, data, deltas), data);
        if deltas > self.config.superblock.segment_bytes.into() {
            // The reserves do not cover so many deltas, which are in the journal and in pages at the same time. A page
            // of several blocks may also leave as many empty at the end of a segment.
            let tails: u64 = txn.ops.iter().map(TxnOp::multi_block_value_bytes).sum();
            bytes += tails;
            blocks += (deltas + tails) / BLOCK;
        }
        // An object's copy shares its data. Whether it has an omap, which is copied, is known later.
        let mut admitted = Admitted {
            bytes,
            data_blocks: blocks,
            delta_bytes: deltas,
            class,
            copies,
            has_large_values: large > 0,
        };
        if class == Class::Freeing && self.available_blocks(0) < 0 && self.creates_object(txn) {
            admitted.class = Class::Small;
        }
        if self.is_full(&admitted, 0) {
            return Err(self.full_or_soon_not(&admitted, 0));
        }
        let wanted = self.queued_bytes + bytes;
        let frees = admitted.class == Class::Freeing && admitted.is_urgent();
        let blocked = !frees && self.must_wait();
        if wanted > self.writable_bytes(admitted.reserve()) || blocked {
            return Err(self.busy_until_free(&admitted, bytes));
        }
        Ok(admitted)
    }

    /// Whether a transaction that looks as if it frees space is known to create an object.
    fn creates_object(&self, txn: &Transaction) -> bool {
        created_if_missing(txn).any(|o| matches!(self.meta.onode_ref(o), Ok(None)))
    }

    /// Whether the transaction exceeds what its class may use. It makes `more` bytes of pages.
    fn is_full(&self, txn: &Admitted, more: u64) -> bool {
        self.missing_blocks(txn, more) > 0
    }
    /// By how many blocks it does.
    fn missing_blocks(&self, txn: &Admitted, more: u64) -> i64 {
        let beyond = match txn.class {
            Class::Upkeep | Class::Freeing => return 0,
            Class::Small => SMALL_SEGMENTS * self.segments.blocks() as u64,
            Class::Bulk => 0,
        };
        txn.data_blocks as i64 - beyond as i64 - self.available_blocks(txn.delta_bytes + more)
    }
    /// The answer to a transaction that does not fit: `Busy` while more space is on its way.
    fn full_or_soon_not(&self, txn: &Admitted, more: u64) -> SubmitError {
        let level = self.available_blocks(0) + self.missing_blocks(txn, more);
        if !self.may_reach(level) {
            return SubmitError::Full;
        }
        // Free segments that an earlier try waited for may never come now.
        self.room_wanted.set(0);
        self.space_wanted.set(Some(level));
        SubmitError::Busy
    }
    /// Whether `level` blocks may become available without another transaction.
    fn may_reach(&self, level: i64) -> bool {
        self.can_obtain(level) || self.collects_garbage()
    }
    /// Whether a transaction waits for space that is on its way.
    pub(crate) fn waits_for_space(&self) -> bool {
        let waits = |level| self.available_blocks(0) < level && self.may_reach(level);
        self.space_wanted.get().is_some_and(waits)
    }

    /// Whether the reserves are so near that what a transaction takes has to be known exactly.
    pub(crate) fn is_scarce(&self, txn: &Admitted) -> bool {
        let segment = self.config.superblock.segment_bytes as u64;
        txn.copies || self.writable_bytes(txn.reserve()) < txn.bytes + 4 * segment
    }

    /// Whether a transaction that was admitted, and whose pages are in memory now, can be applied
    /// without touching the reserves: pages that become dirty are what the next checkpoint writes,
    /// and an omap that is copied goes through the journal.
    pub(crate) fn fits(&self, txn: &Admitted, mut takes: Takes) -> Result<(), SubmitError> {
        let class = if takes.copied > SMALL_BYTES_MAX { Class::Bulk } else { txn.class };
        let txn = &Admitted { class, ..*txn };
        let more = takes.dirtied(&self.meta) + takes.copied;
        let bytes = txn.bytes + takes.copied;
        if takes.copied > 0 && self.is_full(txn, takes.copied) {
            return Err(self.full_or_soon_not(txn, takes.copied));
        }
        if bytes <= self.writable_bytes_after(more, txn.reserve()) {
            return Ok(());
        }
        let beyond = more.saturating_sub(self.dirty_bytes_wanted() as u64);
        if self.is_full(txn, takes.copied + beyond) {
            return Err(self.full_or_soon_not(txn, takes.copied + beyond));
        }
        // What a checkpoint is kept is counted in whole segments.
        let wanted = bytes + more + self.config.superblock.segment_bytes as u64;
        Err(self.busy_until_free(txn, wanted))
    }

    /// The answer to a transaction that has the space, but waits for `bytes` of free segments.
    fn busy_until_free(&self, txn: &Admitted, bytes: u64) -> SubmitError {
        self.room_wanted.set(self.room_wanted.get().max(bytes));
        // The broker is not to take that space away, and the caller must hear if it goes otherwise.
        let level = self.available_blocks(0).min((txn.bytes / BLOCK) as i64);
        self.space_wanted.set(Some(level).filter(|level| *level > 0));
        SubmitError::Busy
    }

    /// Checkpoints do not keep up: journal, steps of a replay or dirty pages have reached twice what
    /// starts one.
    fn must_wait(&self) -> bool {
        self.exceeds_percent_of_checkpoint(200) || self.queue.len() > 4096
    }

    /// Whether clients and the cleaner have got ahead of the running checkpoint. Their limit rises with its progress,
    /// so that they wait for single writes of it, and not for all that is left at [`Store::must_wait`].
    pub(crate) fn is_ahead_of_checkpoint(&self) -> bool {
        let written = self.checkpointer.as_ref().and_then(Checkpointer::percent_written);
        written.is_some_and(|percent| self.exceeds_percent_of_checkpoint(125 + percent * 5 / 8))
    }

    /// Whether the journal, its replay steps or the dirty pages exceed this share of what starts a checkpoint.
    fn exceeds_percent_of_checkpoint(&self, percent: u64) -> bool {
        100 * self.journal.blocks * BLOCK > percent * self.journal_bytes()
            || 100 * self.meta.replay_steps() > percent * REPLAY_STEPS
            || 100 * self.meta.pager.dirty_bytes() as u64
                > percent * self.dirty_bytes_wanted() as u64
    }

    /// Length of the journal that starts a checkpoint: less in a shard that has given segments away.
    pub(crate) fn journal_bytes(&self) -> u64 {
        let (sb, count) = (&self.config.superblock, self.segments.sound_count());
        let configured = self.config.journal_bytes();
        if !sb.shares_segments() || count >= sb.shard_segments() {
            return configured;
        }
        configured.min((count / 6).max(2) * sb.segment_bytes as u64)
    }

    /// Dirty pages that start a checkpoint.
    pub(crate) fn dirty_bytes_wanted(&self) -> usize {
        let region = self.config.superblock.shard_bytes() as usize;
        let cache = self.config.cache_bytes.max(StoreConfig::CACHE_BYTES_MIN);
        // The upper bound keeps the reserves for checkpoints from growing with a large cache.
        (cache / 4).min(region / 48).clamp(64 << 10, 256 << 20)
    }
    /// Whether it is time for a checkpoint.
    pub(crate) fn checkpoint_due(&self) -> bool {
        self.checkpoint_wanted
            || self.journal.blocks * BLOCK >= self.journal_bytes()
            || self.meta.replay_steps() >= REPLAY_STEPS
            || self.meta.pager.dirty_bytes() >= self.dirty_bytes_wanted()
    }

    /// Dirty pages that a checkpoint may meet once `more` bytes are dirty, bytes. Transactions dirty
    /// what there is, and add at most what `growth` segments tell of.
    fn dirty_bytes_max(&self, more: u64, growth: u64) -> u64 {
        let dirty = self.meta.pager.dirty_bytes() as u64 + more;
        let pages = self.meta.pager.placed_blocks() * BLOCK;
        let fresh = self.meta.pager.fresh_bytes() as u64;
        let growth = more + growth * self.config.superblock.segment_bytes as u64;
        dirty.max((2 * self.dirty_bytes_wanted() as u64).min(pages + fresh + growth))
    }
    /// Blocks that one checkpoint may write from now on, once `more` bytes of pages are dirty.
    fn checkpoint_blocks_max(&self, more: u64) -> u64 {
        let dirty = self.dirty_bytes_max(more, 0);
        let table = self.meta.pager.id_end() / CHUNK_ENTRIES + 2;
        let twice = table as u64 + self.root_blocks(table) as u64;
        let parts = 2 * twice + COPIES_APART as u64;
        let left = self.checkpointer.as_ref().map_or(0, |c| c.blocks_left(parts));
        dirty / BLOCK + parts + left
    }
    pub(crate) fn checkpoint_segments(&self) -> u64 {
        self.checkpoint_segments_after(0)
    }
    fn checkpoint_segments_after(&self, more: u64) -> u64 {
        let blocks = self.segments.blocks() as u64;
        let left = self.meta_head.map_or(0, |(_, at)| blocks - at as u64);
        self.checkpoint_blocks_max(more).saturating_sub(left).div_ceil(blocks) + 1
    }

    /// Blocks that objects may hold. The rest is for metadata, two checkpoints, the reserves, and
    /// room that keeps cleaning possible.
    pub(crate) fn data_blocks_max(&self) -> u64 {
        self.room_for_data(0).max(0) as u64
    }
    /// Blocks of data that can be added once metadata have grown by `more_meta` bytes. Negative
    /// while transactions use the space beyond the limit.
    pub(crate) fn available_blocks(&self, more_meta: u64) -> i64 {
        self.room_for_data(more_meta) - self.meta.data_blocks as i64
    }
    fn room_for_data(&self, more_meta: u64) -> i64 {
        let (meta, dirty) = (self.meta_footprint(more_meta), self.dirty_bytes_max(0, 2));
        self.room_beside(self.segments.sound_count(), meta, dirty)
    }
    /// Blocks of segments that all pages occupy, also those that no checkpoint has written yet.
    fn meta_footprint(&self, more_bytes: u64) -> u64 {
        let pager = &self.meta.pager;
        // A page of b blocks meets the end of a segment of s with probability b / s, and the rest of
        // that segment stays empty.
        let tails = 2 * pager.placed_blocks_squared() / self.segments.blocks() as u64;
        // The cleaner leaves a segment of pages alone while three quarters of it are live.
        (pager.projected_blocks() + more_bytes / BLOCK) * 4 / 3 + tails
    }
    /// [`Store::data_blocks_max`] of a store that has this many segments and holds nothing.
    pub(crate) fn data_blocks_of_empty(&self, segments: u64) -> u64 {
        let growth = 2 * self.config.superblock.segment_bytes as u64;
        let dirty = growth.min(2 * self.dirty_bytes_wanted() as u64);
        self.room_beside(segments, 0, dirty).max(0) as u64
    }
    /// Blocks left for data beside these blocks of metadata, and checkpoints of these dirty bytes.
    fn room_beside(&self, segments: u64, meta: u64, dirty_bytes: u64) -> i64 {
        let blocks = self.segments.blocks() as u64;
        let own = RESERVE_CLEANER + RESERVE_FREEING + 5;
        let checkpoint = 2 * dirty_bytes / BLOCK + 2 * blocks;
        let all = segments * blocks;
        (all as i64 - (own * blocks + meta + checkpoint) as i64) / 32 * 31
    }

    /// What can be written before fewer free segments than `reserve` plus a checkpoint's are left.
    pub(crate) fn writable_bytes(&self, reserve: u64) -> u64 {
        self.writable_bytes_after(0, reserve)
    }
    /// The same, once `more` bytes of pages are dirty.
    fn writable_bytes_after(&self, more: u64, reserve: u64) -> u64 {
        let lost = self.journal.left_unused_max() as u64;
        let blocks = self.segments.blocks() as u64;
        let checkpoint = self.checkpoint_segments_after(more);
        if self.segments.free_count() + RESERVE_CLEANER < checkpoint + reserve {
            // Not the cleaner alone draws on the reserves now. The journal may have begun a segment to
            // tell of its moves: that is no room for others.
            return 0;
        }
        let free = self.segments.free_count().saturating_sub(checkpoint + reserve);
        let head = (blocks - self.journal.head.block as u64).saturating_sub(lost);
        (head + free * (blocks - lost)) * BLOCK
    }

    /// Blocks that the cleaner frees ahead of need, so that operations do not all wait for it at once.
    ///
    /// When a checkpoint begins, the reserve grows by the dirty pages, because it then covers that checkpoint and the
    /// next one. Segments are also taken and freed whole, which a cushion evens out in a shard that can spare it.
    pub(crate) fn cleaner_lead(&self) -> u64 {
        let cushion = (self.segments.sound_count() / SEGMENTS_PER_CUSHION).min(CUSHION_MAX);
        self.meta.pager.dirty_bytes() as u64 / BLOCK + cushion * self.segments.blocks() as u64
    }

    /// Fewer free segments than this, and the cleaner works.
    pub(crate) fn free_wanted(&self) -> u64 {
        let least = self.checkpoint_segments() + RESERVE_CLEANER + RESERVE_FREEING + 2;
        let lead = self.cleaner_lead() / self.segments.blocks() as u64;
        least + lead + self.discarder.free_wanted() + self.exchange.owes() as u64
    }

    /// Whether now is a good time to start an operation that writes. While `false`, hold new
    /// operations back until [`StoreEvent::Room`]; what has begun may still be submitted.
    pub fn accepting(&self) -> bool {
        let accepting = self.has_room(1);
        if !accepting {
            self.room_wanted.set(self.room_wanted.get().max(1));
        }
        accepting
    }
    fn has_room(&self, bytes: u64) -> bool {
        matches!(self.phase, Phase::Ready)
            && !self.must_wait()
            && !self.format_upgrade.is_running()
            && !self.is_paced()
            && !self.is_ahead_of_checkpoint()
            && self.has_segments_for(bytes)
    }
    fn has_segments_for(&self, bytes: u64) -> bool {
        self.queued_bytes + bytes <= self.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING)
    }
    /// Whether the journal and the next checkpoint can take moves of `blocks` blocks, each of which may dirty a page.
    pub(crate) fn has_segments_for_moves(&self, blocks: u64) -> bool {
        let writable = self.writable_bytes_after(blocks * BLOCK, RESERVE_CLEANER + RESERVE_FREEING);
        // A move takes less than 64 bytes, and the record may need another block for its header.
        !self.must_wait() && self.queued_bytes + 64 * blocks + BLOCK <= writable
    }
    /// Whether the cleaner has to make room.
    pub(crate) fn is_short(&self) -> bool {
        let wanted = self.room_wanted.get();
        self.is_below_wanted() || (wanted > 0 && !self.has_segments_for(wanted))
    }
    /// Whether fewer segments are free than the cleaner wants.
    pub(crate) fn is_below_wanted(&self) -> bool {
        self.segments.free_count() + self.discarder.under_way() < self.free_wanted()
    }
    /// Whether nothing else needs the next `bytes` bytes.
    pub(crate) fn can_spare(&self, bytes: u64) -> bool {
        self.has_room(self.room_wanted.get().max(bytes))
    }
    /// Reports [`StoreEvent::Room`] if a caller waits and another try will get a different answer.
    pub(crate) fn say_room(&mut self) {
        let wanted = self.room_wanted.get();
        let waits_for_space = self.waits_for_space();
        let is_gone = |level| self.available_blocks(0) < level;
        let is_due = match wanted {
            0 => self.space_wanted.get().is_some() && !waits_for_space,
            _ => {
                self.has_room(wanted)
                    || !waits_for_space && self.space_wanted.get().is_some_and(is_gone)
            }
        };
        if !is_due {
            return;
        }
        self.room_wanted.set(0);
        if !waits_for_space {
            self.space_wanted.set(None);
        }
        self.events.push(StoreEvent::Room);
    }
}
