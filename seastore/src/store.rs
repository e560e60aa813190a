//! [`Store`]: one shard. What callers see; the parts are in `resolve`, `fetch`, `reader`,
//! `checkpointer`, `cleaner` and `mount`.

mod allocated;
mod bulk;
mod device;
mod look;
mod queue;

use crate::checkpointer::Checkpointer;
use crate::cleaner::Cleaner;
use crate::data_cache::DataCache;
use crate::discard::Discarder;
use crate::event::*;
use crate::fetch::{Fetching, Staged};
use crate::format::Superblock;
use crate::format::layout::Layout;
use crate::format::upgrade::FormatUpgrade;
use crate::in_place::{InPlaceWriter, RewriteInPlace};
use crate::journal::Journal;
use crate::meta::Meta;
use crate::meta::change::WrittenRun;
use crate::misses::Misses;
use crate::mount::Mount;
use crate::reader::{PendingRead, Plan};
use crate::segments::Segments;
use crate::sharing::Exchange;
use crate::slots::Slots;
use crate::tree::TreeError;
use crate::tree::pager::Pager;
use crate::tree::pages::{MissingPage, PageId};
use crate::value_cache::{ValueCache, ValueId};
use crate::zones::Zones;
use bulk::BulkQueue;
pub(crate) use device::Io;
use device::Outstanding;
pub use look::LargeValue;
use queue::TRIES;
pub(crate) use queue::Waiting;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use types::node::WriteMemory;
use types::{HObject, Instant};

/// Records on their way at once. Above it changes gather in the open one.
const IN_FLIGHT_MAX: usize = 16;
/// Soft limit on records on their way, shared by a core's shards. Above it a record waits until it has
/// [`GATHERED`] transactions. Each shard by itself would find the device idle and write a record for
/// each transaction, with a block of its own for the header.
const IN_FLIGHT_EAGER: usize = 8;
const GATHERED: usize = 4;
/// The same where one device write of them is under way: one more, to follow at once.
const IN_FLIGHT_ZONED_MAX: usize = 2;
/// Each table of leaf hints takes at most this fraction of the cache's budget, in addition to it.
const SPOTS_PART: usize = 64;
/// The backlog of blocks to rewrite in place takes at most this fraction of it, also in addition.
const BACKLOG_PART: usize = 64;
/// Large values that no caller needs any more take at most this fraction of it, also in addition.
const VALUES_PART: usize = 16;
/// How to open one shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreConfig {
    pub superblock: Superblock,
    /// Below `superblock.shards`.
    pub shard: u16,
    /// Another number at every start: tells this run's records from those that an earlier run left
    /// unfinished.
    pub nonce: u64,
    /// Metadata kept in memory, bytes; at least [`StoreConfig::CACHE_BYTES_MIN`].
    pub cache_bytes: usize,
    /// Length of the journal at which a checkpoint is taken, bytes; 0 for the default.
    pub journal_bytes: u64,
    /// For tests and the simulator: one in this many accesses to metadata misses, by chance drawn from
    /// `nonce`, and a fetch of what it missed takes a device read. 0: none does.
    pub miss_one_in: u32,
    /// Tell the device about segments that become free.
    pub discard: bool,
    /// Shards of this store on the same core, this one counted.
    pub shards_on_core: u16,
    /// To look at what is left of a damaged store: changes of the journal that need damaged metadata
    /// are passed over by the mount, which says so by [`StoreEvent::Outdated`], a damaged record of
    /// the journal is its end ([`StoreEvent::JournalDamaged`]), and nothing is
    /// written. It reads both copies of what the checkpoint holds twice, for [`Store::check_step`].
    pub salvage: bool,
    /// The caller connects the store to a [`crate::sharing::Broker`]. Otherwise the shard keeps the
    /// segments that it has.
    pub brokered: bool,
}
impl StoreConfig {
    /// Enough for what one transaction touches.
    pub const CACHE_BYTES_MIN: usize = 128 << 10;
    /// 1 GiB.
    pub const CACHE_BYTES_DEFAULT: usize = 1 << 30;

    /// With the defaults; nothing is discarded, the core has no other shard.
    pub fn new(superblock: Superblock, shard: u16, nonce: u64) -> Self {
        let cache_bytes = Self::CACHE_BYTES_DEFAULT;
        Self {
            superblock,
            shard,
            nonce,
            cache_bytes,
            journal_bytes: 0,
            miss_one_in: 0,
            discard: false,
            shards_on_core: 1,
            salvage: false,
            brokered: false,
        }
    }

    /// A 32nd of the region, from 2 segments to 512 MiB.
    pub(crate) fn journal_bytes(&self) -> u64 {
        let segment = self.superblock.segment_bytes as u64;
        let bytes = if self.journal_bytes > 0 {
            self.journal_bytes
        } else {
            (self.superblock.shard_bytes() / 32).min(512 << 20)
        };
        bytes.max(2 * segment).min(self.superblock.shard_bytes() / 6)
    }
}

pub(crate) enum Phase {
    Closed,
    Mounting(Box<Mount>),
    Ready,
    Failed(StoreError),
}

/// Since the store was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreCounters {
    /// Bytes that transactions wrote to objects.
    pub user_bytes: u64,
    /// Bytes written to the device, all of it.
    pub device_bytes: u64,
    /// Of those: pages, tables and roots.
    pub checkpoint_bytes: u64,
    /// Of those: data that the cleaner moved.
    pub cleaner_bytes: u64,
    /// Of those: small overwrites that were rewritten in place.
    pub in_place_bytes: u64,
    pub checkpoints: u64,
    pub segments_cleaned: u64,
    /// Bytes that the device was told to forget.
    pub discarded_bytes: u64,
    /// Pages read because they were not in memory.
    pub page_reads: u64,
    /// Reads that the device refused and that were asked for again.
    pub reads_tried_again: u64,
}

/// One shard of a device.
pub struct Store {
    pub(crate) config: StoreConfig,
    pub(crate) phase: Phase,
    pub(crate) meta: Meta,
    pub(crate) segments: Segments,
    pub(crate) journal: Journal,
    pub(crate) queue: VecDeque<Waiting>,
    pub(crate) queued_bytes: u64,
    /// How often the first of the queue was tried in vain.
    front_tries: u32,
    /// The first of the queue has its pages and waits for room.
    held: bool,
    /// Old contents of blocks that queued transactions write in part.
    pub(crate) staged: BTreeMap<u32, Staged>,
    /// Places of blocks that were made of one that could not be read, while they may be in memory. They have a
    /// checksum that no content has.
    pub(crate) incomplete: BTreeSet<u32>,
    pub(crate) fetching: Fetching,
    pub(crate) data_cache: DataCache,
    pub(crate) values: ValueCache,
    pub(crate) format_upgrade: FormatUpgrade,
    pub(crate) reads: Slots<PendingRead>,
    pub(crate) spare_plans: Vec<Plan>,
    /// Reads that wait for metadata: what they see is settled when they have it.
    pub(crate) unplanned: usize,
    pub(crate) checkpoint: u64,
    pub(crate) checkpointer: Option<Checkpointer>,
    /// Places of the newest checkpoint's table chunks and root.
    pub(crate) root_places: crate::checkpointer::RootPlaces,
    /// Copies of anchors that the mount found damaged, bytes from the start of the device.
    pub(crate) bad_anchors: Vec<u64>,
    /// Copies of parts of the newest checkpoint that the mount could not use.
    pub(crate) bad_copies: Vec<BadCopy>,
    /// Something cannot go on before the next checkpoint.
    pub(crate) checkpoint_wanted: bool,
    /// Where checkpoints append: segment and block.
    pub(crate) meta_head: Option<(u32, u32)>,
    pub(crate) cleaner: Cleaner,
    pub(crate) in_place: InPlaceWriter,
    pub(crate) discarder: Discarder,
    pub(crate) exchange: Exchange,
    /// Of a zoned device.
    pub(crate) zones: Option<Zones>,
    pub(crate) misses: Option<Box<RefCell<Misses>>>,
    /// Memory for the checksums and runs of a write.
    pub(crate) written: (Vec<u32>, Vec<WrittenRun>),
    ios: Slots<Outstanding>,
    bulk: BulkQueue,
    pub(crate) events: Vec<StoreEvent>,
    /// Effects of calls that are given no place for them.
    pub(crate) out: Vec<StoreEffect>,
    /// Bytes of free segments that a caller waits for.
    pub(crate) room_wanted: Cell<u64>,
    /// The number of available blocks that a caller waits for.
    pub(crate) space_wanted: Cell<Option<i64>>,
    pub(crate) counters: StoreCounters,
}

/// Metadata that is not in memory. Give it to [`Store::fetch`]; the access is tried again after
/// [`StoreEvent::Fetched`].
///
/// A caller that looks at several things starts over with all of them. That ends: what was fetched stays
/// in memory at least until its event has been handled, and longer where there is room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Miss(pub(crate) MissKind);

impl Miss {
    /// A miss of no store, for tests of code that hands one on.
    pub fn for_tests(n: u64) -> Self {
        Self(MissKind::Page(PageId(n as u32)))
    }
}

/// A large value that is not in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MissingValue {
    pub object: HObject,
    pub id: ValueId,
    pub len: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MissKind {
    Value(Box<MissingValue>),
    Page(PageId),
    /// A transaction that concerns the object waits to be applied.
    Queue,
    /// The page does not fit into its tree.
    Corrupt(PageId),
    /// See [`StoreConfig::miss_one_in`].
    Injected(u64),
}
impl From<TreeError> for Miss {
    fn from(error: TreeError) -> Self {
        Self(match error {
            TreeError::Missing(MissingPage(id)) => MissKind::Page(id),
            TreeError::Corrupt { page, .. } => MissKind::Corrupt(page),
        })
    }
}

impl Store {
    /// A store that is not mounted: only `mount` and `on_io` are of use.
    ///
    /// # Panics
    /// If the shard is not below the superblock's shard count.
    pub fn open(config: StoreConfig) -> Self {
        let sb = &config.superblock;
        assert!(config.shard < sb.shards, "shard {} of {}", config.shard, sb.shards);
        let segment_bytes = sb.segment_bytes as u64;
        let layout = Layout::new(sb, config.shard);
        let (own, count) = (sb.segment_count() as u32, layout.group_segments());
        let budget = config.cache_bytes.max(StoreConfig::CACHE_BYTES_MIN);
        Self {
            config,
            phase: Phase::Closed,
            meta: Meta::new(Pager::new(budget)),
            segments: Segments::new(own, count, segment_bytes, sb.segment_stride())
                .with_zones(sb.zones.is_some()),
            journal: Journal::new(sb.store_uuid, config.shard, config.nonce, layout, segment_bytes),
            queue: VecDeque::new(),
            queued_bytes: 0,
            front_tries: 0,
            held: false,
            staged: BTreeMap::new(),
            incomplete: BTreeSet::new(),
            fetching: Fetching::default(),
            data_cache: DataCache::new(budget / 2),
            values: ValueCache::default(),
            format_upgrade: FormatUpgrade::default(),
            reads: Slots::default(),
            spare_plans: Vec::new(),
            unplanned: 0,
            checkpoint: 0,
            checkpointer: None,
            root_places: Default::default(),
            bad_anchors: Vec::new(),
            bad_copies: Vec::new(),
            checkpoint_wanted: false,
            meta_head: None,
            cleaner: Cleaner::default(),
            in_place: InPlaceWriter::new(sb.zones.is_some(), budget / BACKLOG_PART),
            // A zone is reset instead.
            discarder: Discarder::new(config.discard && sb.zones.is_none()),
            exchange: Exchange::new(config.brokered && sb.shares_segments() && !config.salvage),
            zones: Zones::new(sb, config.shard),
            misses: (config.miss_one_in > 0).then(|| {
                let seed = config.nonce ^ config.shard as u64;
                Box::new(RefCell::new(Misses::new(seed)))
            }),
            written: Default::default(),
            ios: Slots::default(),
            bulk: BulkQueue::default(),
            events: Vec::new(),
            out: Vec::new(),
            room_wanted: Cell::new(0),
            space_wanted: Cell::new(None),
            counters: StoreCounters::default(),
        }
    }

    /// Changes [`StoreConfig::cache_bytes`]. Pages beyond the new size are given up once they are clean.
    pub fn set_cache_bytes(&mut self, bytes: usize) {
        if std::mem::replace(&mut self.config.cache_bytes, bytes) != bytes {
            let budget = bytes.max(StoreConfig::CACHE_BYTES_MIN);
            self.data_cache = DataCache::new(budget / 2);
            self.meta.pager.set_budget(budget);
            self.in_place.backlog.set_budget(budget / BACKLOG_PART);
        }
    }

    /// Changes when small overwrites are rewritten in place. On a zoned device they never are.
    pub fn set_rewrite_in_place(&mut self, policy: RewriteInPlace) {
        if self.zones.is_none() {
            self.in_place.pace.policy = policy;
        }
    }

    /// Passes the time, before [`Store::end_of_turn`]. Without it the store never considers itself idle.
    pub fn on_time(&mut self, now: Instant) {
        self.in_place.pace.on_time(now);
    }

    /// When the store wants a turn even if nothing else happens.
    pub fn wake_at(&self) -> Instant {
        self.in_place.wake_at(&self.journal)
    }

    /// Bytes of small overwrites that wait to be rewritten in place.
    pub fn displaced_bytes(&self) -> u64 {
        self.in_place.blocks() * crate::format::BLOCK
    }

    /// Has what it writes put together in `memory`.
    pub fn use_memory(&mut self, memory: Rc<dyn WriteMemory>) {
        self.journal.memory = memory;
    }

    /// Begins to read checkpoint and journal. Ends with [`StoreEvent::Mounted`] or
    /// [`StoreEvent::Failed`]. Later calls do nothing.
    pub fn mount(&mut self, fx: &mut Vec<StoreEffect>) {
        if matches!(self.phase, Phase::Closed) {
            self.start_mount();
            fx.append(&mut self.out);
        }
    }

    /// Segments that hold nothing any more become free.
    pub(crate) fn reap_segments(&mut self) {
        let data_cache = &mut self.data_cache;
        self.segments.reap(self.journal.start, |places| data_cache.forget(places));
    }

    /// Takes a block that was read and found good into the cache of data, which shares the budget
    /// with the pages.
    pub(crate) fn keep_block(&mut self, place: u32, crc: u32, block: &[u8]) {
        self.data_cache.insert(place, crc, block);
        let budget = self.config.cache_bytes.max(StoreConfig::CACHE_BYTES_MIN);
        self.meta.pager.set_budget(budget - self.data_cache.bytes());
    }

    /// Writes everything submitted since the last call as one journal record, and takes one step of
    /// checkpoint and cleaner. Call it after every batch of inputs, completions included.
    pub fn end_of_turn(&mut self, fx: &mut Vec<StoreEffect>) {
        if matches!(self.phase, Phase::Ready) && !self.config.salvage {
            self.finish_handovers();
            if std::mem::take(&mut self.held) {
                self.drain_queue();
            }
            self.finish_batch();
            self.step_cleaner();
            self.collect_garbage();
            if self.may_write_record() {
                self.journal.close(false, &mut self.segments);
            }
            // Moves may have filled records too. Those count as in flight, so the open record waits for them.
            self.perform_writes();
            // These requests follow the record, so that clients do not wait for them.
            self.rewrite_in_place();
            if self.step_checkpoint() {
                // There may be nothing under way that would call for another turn.
                self.step_cleaner();
                self.perform_writes();
                self.step_checkpoint();
            }
            self.begin_handovers();
            self.step_discard();
            self.follow_segments();
            self.evict_pages();
            self.evict_values();
            self.meta.fit_spots(self.config.cache_bytes / SPOTS_PART);
            debug_assert!(self.journal.writes.is_empty(), "a closed record was not submitted");
            if self.held && self.out.is_empty() && self.ios.is_empty() && !self.waits_for_space() {
                // It was admitted, and nothing will make the room that it turned out to take.
                self.fail(StoreError::ReserveExhausted);
            }
        }
        fx.append(&mut self.out);
    }

    /// Whether the open record is to be written now, or to gather more.
    fn may_write_record(&self) -> bool {
        let under_way = self.journal.in_flight.len();
        if self.zones.is_some() {
            return under_way < IN_FLIGHT_ZONED_MAX;
        }
        let eager = (IN_FLIGHT_EAGER / self.config.shards_on_core.max(1) as usize).max(1);
        let gathered = self.journal.transactions() >= GATHERED;
        under_way < eager || gathered && under_way < IN_FLIGHT_MAX
    }

    /// Gives up pages beyond the budget, unless a step needs several together that may be more than the cache holds.
    pub(crate) fn evict_pages(&mut self) {
        if self.front_tries < TRIES && !self.cleaner.waits_for_pages() {
            self.meta.pager.evict();
        }
    }

    pub(crate) fn evict_values(&mut self) {
        self.values
            .evict(self.config.cache_bytes / VALUES_PART, |token| self.fetching.is_waiting(token));
    }

    /// The memory that large values take, in bytes.
    pub fn cached_value_bytes(&self) -> usize {
        self.values.bytes()
    }

    /// Events of calls that are given no place for them: after `fetch` and `end_of_turn`.
    pub fn take_events(&mut self, events: &mut Vec<StoreEvent>) {
        events.append(&mut self.events);
    }

    pub(crate) fn fail(&mut self, error: StoreError) {
        if matches!(self.phase, Phase::Failed(_)) {
            return;
        }
        self.phase = Phase::Failed(error);
        self.bulk.clear();
        self.events.push(StoreEvent::Failed(error));
        for read in self.reads.drain().collect::<Vec<_>>() {
            self.deliver_read(read.receiver(), Err(ReadError::Failed(error)));
        }
        for token in self.fetching.take_users() {
            let result = Err(ReadError::Failed(error));
            self.events.push(StoreEvent::Fetched { token, result });
        }
    }

    /// Nothing submitted waits for the device.
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.journal.is_idle()
    }
    /// The error that [`StoreEvent::Failed`] reported.
    pub fn failure(&self) -> Option<StoreError> {
        if let Phase::Failed(e) = &self.phase { Some(*e) } else { None }
    }
    pub fn counters(&self) -> StoreCounters {
        self.counters
    }
    /// The token of the last transaction whose record is whole and was given to the device; those
    /// before it were too. 0: none was.
    pub fn submitted(&self) -> u64 {
        self.journal.submitted
    }
}
