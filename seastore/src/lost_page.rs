//! A page of metadata that cannot be read: which objects it concerns, and how the store goes on without it.
//!
//! A lost leaf can be replaced by an empty one. That silently removes onodes, omap keys or blocks, so the caller must
//! first have given up every object that [`LostPage::onodes`] and [`crate::Store::find_dependents`] name. Blocks and omap keys to
//! which only the lost page led stay allocated. docs/design/0009-scrub.md

use crate::core::Core;
use crate::event::ReadError;
use crate::meta::block_map::Run;
use crate::meta::onode::OnodeRef;
use crate::meta::{CHUNK, Meta, address, key};
use crate::miss::{Miss, MissKind};
use crate::tree::page::{Page, PageKind};
use crate::tree::pages::{PageId, Pages};
use crate::tree::table::Place;
use std::ops::RangeInclusive;
use types::{HObject, PoolId};

/// A pool and a bit-reversed hash: the part of an object's name that decides its PG, in the order of listings.
pub type HashPosition = (PoolId, u32);

/// A page that could not be read, and the keys that belong below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostPage {
    id: PageId,
    place: Place,
    /// Its parent says that it is a leaf.
    is_leaf: bool,
    low: Vec<u8>,
    /// Exclusive; `None` at the end of the tree.
    high: Option<Vec<u8>>,
}

/// How far [`crate::Store::find_dependents`] has come.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DependentSearch(Vec<u8>);

impl LostPage {
    pub fn number(&self) -> u32 {
        self.id.0
    }

    /// Whether [`crate::Store::drop_lost_pages`] accepts it. An inner page is lost only if it could not be rebuilt.
    pub fn can_be_dropped(&self) -> bool {
        self.is_leaf
    }

    /// For a page of onodes, where its objects are. Their names are lost with it.
    pub fn onodes(&self) -> Option<RangeInclusive<HashPosition>> {
        let position = |key: &[u8]| {
            let mut padded = [0; 12];
            padded.iter_mut().zip(key).for_each(|(to, byte)| *to = *byte);
            let pool = u64::from_be_bytes(std::array::from_fn(|i| padded[i])) ^ (1 << 63);
            (PoolId(pool as i64), u32::from_be_bytes(std::array::from_fn(|i| padded[8 + i])))
        };
        let last = self.high.as_deref().map_or((PoolId(i64::MAX), u32::MAX), position);
        (self.place.kind == PageKind::Onode).then(|| position(&self.low)..=last)
    }

    /// Give this to [`crate::Store::fetch`] to read the page again.
    pub fn miss(&self) -> Miss {
        Miss(MissKind::Page(self.id))
    }

    fn is_needed_by(&self, onode: &OnodeRef<'_>) -> bool {
        match self.place.kind {
            PageKind::Onode => false,
            PageKind::Omap => {
                let (first, end) = key::omap_range(onode.omap_id());
                onode.omap_id() != 0 && self.overlaps(&first, &end)
            }
            PageKind::Lba => {
                let holds = |laddr, blocks: u32| {
                    let groups = address::groups(laddr, blocks.into());
                    self.overlaps(&key::lba_key(groups.start), &key::lba_key(groups.end))
                };
                // A write could take a version that seems free, and that a clone gives up later.
                let holds_window = |run: Run| {
                    let blocks = run.end().next_multiple_of(CHUNK) - run.block / CHUNK * CHUNK;
                    onode.shared() && run.window().is_some_and(|window| holds(window, blocks))
                };
                onode.runs().any(|run| holds(run.laddr, run.blocks) || holds_window(run))
            }
        }
    }

    /// Whether it may hold a key in `first..end`.
    fn overlaps(&self, first: &[u8], end: &[u8]) -> bool {
        end > &self.low[..] && self.high.as_ref().is_none_or(|high| first < &high[..])
    }

    /// Finds the page that `error` is about, by a walk over the inner pages in memory.
    pub(crate) fn locate(meta: &Meta, error: &ReadError) -> Option<LostPage> {
        let ReadError::Metadata { page, .. } = error else { return None };
        let (id, pager) = (PageId(*page), &meta.pager);
        let place = pager.place_of(id).filter(|_| !pager.is_resident(id))?;
        let mut todo = vec![(meta.tree(place.kind).root, None, &[][..], None)];
        while let Some((at, above, low, high)) = todo.pop() {
            if at == id {
                let (low, high) = (low.to_vec(), Option::map(high, <[u8]>::to_vec));
                return Some(LostPage { id, place, is_leaf: above == Some(1), low, high });
            }
            let Ok(page) = pager.get(at) else { continue };
            if page.level() == 0 || above.is_some_and(|above| above != page.level() + 1) {
                continue;
            }
            for i in (0..page.len()).filter(|i| page.level() > 1 || page.child(*i) == id) {
                let low = if i == 0 { low } else { page.key(i) };
                let high = if i + 1 < page.len() { Some(page.key(i + 1)) } else { high };
                todo.push((page.child(i), Some(page.level()), low, high));
            }
        }
        None
    }

    pub(crate) fn is_still_lost(&self, meta: &Meta) -> bool {
        !meta.pager.is_resident(self.id) && meta.pager.place_of(self.id) == Some(self.place)
    }
}

impl DependentSearch {
    /// Visits the objects from here on that need one of `pages`.
    pub(crate) fn run(
        &mut self,
        meta: &Meta,
        pages: &[&LostPage],
        visit: &mut dyn FnMut(HObject),
    ) -> Result<(), Miss> {
        let gaps = pages.iter().filter(|lost| lost.place.kind == PageKind::Onode);
        let mut gaps: Vec<_> = gaps.map(|lost| (&lost.low[..], lost.high.as_deref())).collect();
        gaps.sort_unstable();
        let end = key::encode_name(&HObject::max());
        for (low, high) in gaps.into_iter().chain([(&end[..], None)]) {
            let from = self.0.clone();
            if &from[..] < low {
                meta.onodes.scan_range(&meta.pager, &from, low, &mut |name, value| {
                    let onode = OnodeRef::stored(value);
                    if pages.iter().any(|lost| lost.is_needed_by(&onode)) {
                        key::decode_name(name).into_iter().for_each(&mut *visit);
                    }
                    name.clone_into(&mut self.0);
                    true
                })?;
            }
            let Some(high) = high else { break };
            self.0 = high.max(&self.0).to_vec();
        }
        Ok(())
    }
}

/// Replaces lost leaves by empty ones, and requests the checkpoint that makes this durable. Returns false, and does
/// nothing, while other work may depend on those pages.
pub(crate) fn replace_by_empty<'a>(
    core: &mut Core,
    pages: impl Iterator<Item = &'a LostPage>,
) -> bool {
    let is_busy =
        core.claims.queue.len > 0 || core.meta.pager.is_frozen() || core.fetcher.in_flight() > 0;
    if is_busy || !core.is_ready() || core.config.salvage {
        return false;
    }
    for lost in pages {
        if lost.is_leaf && lost.is_still_lost(&core.meta) {
            core.meta.pager.replace(lost.id, Page::new(lost.place.kind, 0));
        }
    }
    crate::garbage::retry_skipped(core);
    core.checkpoint.is_requested = true;
    true
}
