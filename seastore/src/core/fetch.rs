//! Fetches: reads of metadata pages, and of data blocks that a transaction is going to overwrite in part.
//!
//! A part that lacks something asks for it with [`Core::fetch`] and names itself as a [`Waiter`]. Each thing is read
//! once, however many wait for it. When it has been verified and installed, or has turned out to be unreadable, the
//! completion returns an [`Arrival`], and the store resumes the waiters.

mod pages;
mod sets;
mod staged;

pub(crate) use staged::Staged;

use super::{Core, Status, StoredBlock};
use crate::backoff::Backoff;
use crate::checksum;
use crate::device::{FetchKey, Gather, Io};
use crate::event::{CheckpointPart, Corrupt, ReadError, StoreError};
use crate::meta::stored_block::Damage;
use crate::meta::touch::Needs;
use crate::segments::Obstacle;
use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use crate::txn::ObjectName;
use bytes::Bytes;
use pages::PageRead;
use sets::SetFetches;
use staged::StagedBlocks;
use std::collections::{BTreeMap, BTreeSet};
use types::node::{BLOCK_SIZE, IoError};
use types::{HObject, Instant, PoolId};

/// The name that stands in an error whose object is not known.
pub(crate) fn no_object() -> ObjectName {
    HObject::head(PoolId(-1), "", "", "").into()
}

/// Who is resumed when a fetch has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiter {
    Queue,
    /// The read with this ID.
    Read(u64),
    /// The caller of [`crate::Store::fetch`] with this token.
    Caller(u64),
    /// The fetch of a set of pages with this ID, which has a waiter of its own.
    Set(u64),
    Cleaner,
    Garbage,
    Sweep,
    PageSweep,
    Mount,
    /// Nothing waits for a prefetch.
    Nobody,
}

/// A fetch that has ended. [`Fetcher::end_arrival`] must follow once its waiters have been resumed.
pub(crate) struct Arrival {
    pub key: FetchKey,
    pub waiters: Vec<Waiter>,
    pub error: Option<FetchError>,
}

/// Why a page or a block could not be fetched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FetchError {
    Io {
        key: FetchKey,
        device_offset: u64,
        error: IoError,
    },
    Corrupt {
        key: FetchKey,
        device_offset: u64,
        expected: u32,
        found: u32,
    },
    /// The page is intact, but does not fit into its tree.
    Misfit {
        page: PageId,
    },
}

impl FetchError {
    /// The device offset of what cannot be read; 0 if that is not known.
    pub fn device_offset(&self) -> u64 {
        match self {
            Self::Io { device_offset, .. } | Self::Corrupt { device_offset, .. } => *device_offset,
            Self::Misfit { .. } => 0,
        }
    }

    /// The error of a mount that needed the page.
    pub fn as_store_error(&self) -> StoreError {
        match *self {
            Self::Io { device_offset, error, .. } => {
                StoreError::ReadFailed { device_offset, error }
            }
            Self::Corrupt { .. } | Self::Misfit { .. } => StoreError::CheckpointCorrupt {
                part: CheckpointPart::Page,
                device_offset: self.device_offset(),
                copy_offset: None,
            },
        }
    }
}

/// A write in part gives the rest of an unreadable block up permanently, so it waits until the error counts as lasting.
struct Retry {
    backoff: Backoff,
    is_in_flight: bool,
}

/// The fetches in flight.
#[derive(Default)]
pub(crate) struct Fetcher {
    pub staged: StagedBlocks,
    pub sets: SetFetches,
    /// The leaves of each tree that were empty when they were read.
    pub empty_leaves: Vec<(PageKind, BTreeSet<PageId>)>,
    waiters: BTreeMap<FetchKey, Vec<Waiter>>,
    /// The fetch that has failed, while its waiters are resumed. A later access reads the device again.
    failed: Option<(FetchKey, FetchError)>,
    /// The data blocks whose reads have failed, and are tried again.
    retries: BTreeMap<FetchKey, Retry>,
    pages: BTreeMap<PageId, PageRead>,
}

impl Fetcher {
    /// The error that keeps `needs` from ever being met, if one is known.
    pub fn error_of(&self, needs: &Needs) -> Option<FetchError> {
        let failed = self.failed.filter(|(key, _)| match *key {
            FetchKey::Page(id) => needs.pages.contains(&id),
            FetchKey::Block(block) => needs.blocks.contains(&block),
        });
        failed.map(|(_, error)| error).or(needs.corrupt.map(|page| FetchError::Misfit { page }))
    }

    pub fn page_error(&self, id: PageId) -> Option<FetchError> {
        self.failed.filter(|(key, _)| *key == FetchKey::Page(id)).map(|(_, error)| error)
    }

    /// Whether the fetch whose waiters are being resumed has failed.
    pub fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// The error of that fetch.
    pub fn failure(&self) -> Option<FetchError> {
        self.failed.map(|(_, error)| error)
    }

    /// When [`Core::retry_fetches`] has something to do.
    pub fn retry_at(&self) -> Instant {
        let waiting = self.retries.values().filter(|retry| !retry.is_in_flight);
        waiting.map(|retry| retry.backoff.due()).min().unwrap_or(Instant::NEVER)
    }

    fn note_empty_leaf(&mut self, kind: PageKind, id: PageId) {
        match self.empty_leaves.iter_mut().find(|(of, _)| *of == kind) {
            Some((_, leaves)) => _ = leaves.insert(id),
            None => self.empty_leaves.push((kind, [id].into())),
        }
    }

    pub fn end_arrival(&mut self) {
        self.failed = None;
    }

    pub fn in_flight(&self) -> usize {
        self.waiters.len()
    }

    /// Whether `waiter` will be resumed for `key`. What it once asked for may be in flight again for another one.
    pub fn is_reading_for(&self, key: FetchKey, waiter: Waiter) -> bool {
        self.waiters.get(&key).is_some_and(|waiters| waiters.contains(&waiter))
    }

    pub fn is_reading_page(&self, id: PageId) -> bool {
        self.waiters.contains_key(&FetchKey::Page(id))
    }

    pub fn is_reading_block(&self, place: u32) -> bool {
        let [first, end] = [place, place + 1].map(|at| FetchKey::Block(StoredBlock::plain(at, 0)));
        self.waiters.range(first..end).next().is_some()
    }

    pub fn has_caller(&self, token: u64) -> bool {
        self.waiters.values().any(|waiters| waiters.contains(&Waiter::Caller(token)))
            || self.sets.has_waiter(Waiter::Caller(token))
    }

    /// Forgets all waiters, and returns the tokens of the callers among them.
    pub fn abort(&mut self) -> impl Iterator<Item = u64> + use<> {
        std::mem::take(&mut self.waiters)
            .into_values()
            .flatten()
            .chain(self.sets.abort())
            .filter_map(|waiter| match waiter {
                Waiter::Caller(token) => Some(token),
                _ => None,
            })
    }

    fn arrive(&mut self, key: FetchKey, error: Option<FetchError>) -> Option<Arrival> {
        self.failed = error.map(|error| (key, error));
        Some(Arrival { key, waiters: self.waiters.remove(&key).unwrap_or_default(), error })
    }
}

impl Core {
    /// Reads a page or a block for `waiter`, unless that read is in flight already.
    pub fn fetch(&mut self, key: FetchKey, waiter: Waiter) {
        match key {
            FetchKey::Page(id) => pages::fetch_page(self, id, waiter),
            FetchKey::Block(block) => {
                if self.join_fetch(key, block.place, waiter) {
                    block
                        .second_place()
                        .iter()
                        .for_each(|at| self.segments.pin(self.segments.of(*at)));
                    self.read_stored(block);
                }
            }
        }
    }

    fn read_stored(&mut self, block: StoredBlock) {
        let io = Io::Fetch { key: FetchKey::Block(block) };
        let Some(second) = block.second_place() else {
            return self.read_blocks(io, block.place, 1);
        };
        let offsets = vec![self.device_offset(block.place), self.device_offset(second)];
        self.device.read_parts(io, Gather::new(offsets, BLOCK_SIZE, 2 * BLOCK_SIZE));
    }

    pub fn fetch_copies(&mut self, id: PageId, waiter: Waiter) {
        pages::fetch_copies(self, id, waiter);
    }

    /// Adds a waiter to a fetch. Returns whether the fetch is new, so that the caller has to read from `place`.
    pub fn join_fetch(&mut self, key: FetchKey, place: u32, waiter: Waiter) -> bool {
        if let Some(waiters) = self.fetcher.waiters.get_mut(&key) {
            if !waiters.contains(&waiter) {
                waiters.push(waiter);
            }
            return false;
        }
        self.fetcher.waiters.insert(key, vec![waiter]);
        self.counters.page_reads += 1;
        self.segments.pin(self.segments.of(place));
        true
    }

    /// Whether a partial write of the block needs no fetch.
    pub fn has_block(&self, block: StoredBlock) -> bool {
        self.fetcher.staged.get(block).is_some()
            || self.journal.fresh_block(block.place).is_some()
            || self.data_cache.get(block).is_some()
    }

    /// The same for a transaction, which does not give the block up for an error that may pass.
    pub fn has_block_to_apply(&self, block: StoredBlock) -> bool {
        self.has_block(block) && !self.fetcher.staged.is_provisional(block)
    }

    pub fn fetch_pages(&mut self, pages: impl IntoIterator<Item = PageId>, waiter: Waiter) {
        pages.into_iter().for_each(|id| self.fetch(FetchKey::Page(id), waiter));
    }

    /// Takes the result of an [`Io::Fetch`], whose last request was at `device_offset`. Returns
    /// `None` if the fetch goes on, or nobody waits any more.
    pub fn on_fetched(
        &mut self,
        key: FetchKey,
        device_offset: u64,
        result: Result<Bytes, IoError>,
    ) -> Option<Arrival> {
        let block = match key {
            FetchKey::Page(id) => return pages::on_page_read(self, id, result),
            FetchKey::Block(block) => block,
        };
        if result.is_err() && self.status == Status::Ready && self.schedule_retry(key) {
            return None;
        }
        self.fetcher.retries.remove(&key);
        block.places().for_each(|place| self.segments.unpin(self.segments.of(place)));
        if self.has_failed() {
            return None;
        }

        let may_pass = result.is_err() && !self.fetcher.is_reading_for(key, Waiter::Queue);
        let contents = result.map_err(|error| FetchError::Io { key, device_offset, error });
        let staged = self.verify_block(block, contents);
        self.fetcher.staged.insert(block, staged);
        if may_pass {
            self.fetcher.staged.mark_provisional(block);
        }
        self.fetcher.arrive(key, None)
    }

    /// Has a data block read again. Returns false if its error counts as lasting, or if no transaction waits for
    /// it: other callers have better remedies than waiting.
    fn schedule_retry(&mut self, key: FetchKey) -> bool {
        // The first request may have failed for a neighbour's sake, so the second follows at once.
        let mut backoff = Backoff::default();
        if let Some(earlier) = self.fetcher.retries.get(&key) {
            if !self.fetcher.is_reading_for(key, Waiter::Queue) {
                return false;
            }
            backoff = earlier.backoff;
            backoff.fail(self.now);
        }
        if backoff.is_lasting() {
            return false;
        }

        self.fetcher.retries.insert(key, Retry { backoff, is_in_flight: false });
        self.retry_fetches();
        true
    }

    /// Reads the data blocks again whose time has come.
    pub fn retry_fetches(&mut self) {
        let now = self.now.unwrap_or_default();
        let mut due = Vec::new();
        for (&key, retry) in &mut self.fetcher.retries {
            if let FetchKey::Block(block) = key
                && !retry.is_in_flight
                && retry.backoff.due() <= now
            {
                retry.is_in_flight = true;
                due.push(block);
            }
        }
        due.into_iter().for_each(|block| self.read_stored(block));
    }

    /// Verifies what has been read of a data block. A bad one is staged too, with its error,
    /// because the partial write to it must succeed.
    fn verify_block(&mut self, stored: StoredBlock, read: Result<Bytes, FetchError>) -> Staged {
        let read = match read {
            Ok(read) => read,
            Err(error) => return Staged::failed(error),
        };

        // A copy, because the block may stay for long and the read's buffer is scarce.
        let mut block = read[..BLOCK_SIZE].to_vec();
        let damage = if stored.member.is_some() {
            let carriers = [&read[..BLOCK_SIZE], &read[read.len() - BLOCK_SIZE..]];
            stored.decompress(&mut self.codec, carriers, &mut block).err()
        } else {
            let damage = || Damage { place: stored.place, found: checksum::of(&block) };
            (!checksum::matches(&block, stored.crc)).then(damage)
        };
        let error = damage.map(|Damage { place, found }| FetchError::Corrupt {
            key: FetchKey::Block(stored),
            device_offset: self.device_offset(place),
            expected: stored.crc,
            found,
        });
        Staged { block: block.into(), error }
    }

    /// Stages a data block as unreadable, without asking the device.
    pub fn give_up_block(&mut self, block: StoredBlock) {
        let (key, device_offset) = (FetchKey::Block(block), self.device_offset(block.place));
        let error = FetchError::Io { key, device_offset, error: IoError::Os(5) };
        self.fetcher.staged.insert(block, Staged::failed(error));
    }

    /// The error that a caller gets for a failed fetch on behalf of `object`.
    pub fn read_error(&self, object: Option<ObjectName>, error: &FetchError) -> ReadError {
        let metadata = |page: PageId, device_offset, error| ReadError::Metadata {
            object: object.clone(),
            page: page.0,
            device_offset,
            error,
        };
        match *error {
            FetchError::Misfit { page } => {
                let place = self.meta.pager.place_of(page).map_or(0, |place| place.addr[0]);
                metadata(page, self.device_offset(place), None)
            }
            FetchError::Io { key: FetchKey::Page(page), device_offset, error } => {
                metadata(page, device_offset, Some(error))
            }
            FetchError::Corrupt { key: FetchKey::Page(page), device_offset, .. } => {
                metadata(page, device_offset, None)
            }
            FetchError::Io { device_offset, error, .. } => {
                let object = object.unwrap_or_else(no_object);
                ReadError::Io { object, device_offset, error, checksum: None }
            }
            FetchError::Corrupt { device_offset, expected, found, .. } => {
                let object = object.unwrap_or_else(no_object);
                ReadError::Corrupt(Corrupt {
                    object,
                    device_offset,
                    expected,
                    found,
                    candidate: None,
                })
            }
        }
    }

    /// Makes the pages in these segments dirty, as far as there is space. Those that are not in memory are
    /// left to [`Core::rewrite_fetched_pages`].
    pub fn evacuate_meta_segments(&mut self, segments: &[u32]) {
        let segments = self.affordable(segments);
        if segments.is_empty() {
            return;
        }
        let (all, segments) = (&self.segments, BTreeSet::from_iter(segments));
        let pager = &mut self.meta.pager;
        let pages =
            segments.iter().flat_map(|segment| pager.pages_at(all.places(**segment))).collect();
        self.evacuation.add(pager, segments, pages);
        self.rewrite_fetched_pages();
    }

    /// Makes the pages dirty that have arrived for [`Core::evacuate_meta_segments`], and reads the next ones.
    pub fn rewrite_fetched_pages(&mut self) {
        let pager = &mut self.meta.pager;
        for segment in self.evacuation.take_arrived(pager, &self.fetcher, &self.segments) {
            if !self.segments.get(segment).is_set_back() {
                self.set_back(segment, Obstacle::Page);
            }
        }
        for id in self.evacuation.step(&mut self.meta.pager) {
            self.fetch(FetchKey::Page(id), Waiter::Cleaner);
        }
    }
}
