//! Reads a whole tree in order to rebuild an inner page of it. Whoever asked for that page waits meanwhile.
//!
//! The tree is taken as it is when this begins: pages in memory at once, and the others from where they are then. They
//! bypass the cache. The pages below the lost one cannot change, because no walk reaches them.

use super::FetchError;
use crate::meta::Meta;
use crate::segments::Segments;
use crate::tree::orphans::{Rebuilt, Shape};
use crate::tree::page::{Page, PageKind};
use crate::tree::pages::{PageId, Pages};
use crate::tree::table::Place;
use std::collections::{BTreeMap, BTreeSet};
use types::hash::crc32c;

/// Page reads in flight.
const READS_MAX: usize = 32;

pub(super) struct PageRebuild {
    /// Why the page could not be read.
    pub error: FetchError,
    kind: PageKind,
    root: PageId,
    shape: Shape,
    unread: Vec<(PageId, Place)>,
    in_flight: BTreeMap<PageId, Place>,
    /// Segments that are kept from reuse, because they have pages to read.
    held: BTreeSet<u32>,
}

impl PageRebuild {
    /// Returns `None` if the page is known to be a leaf, which has no children to be made from.
    pub fn start(
        meta: &Meta,
        segments: &mut Segments,
        lost: PageId,
        error: FetchError,
    ) -> Option<Self> {
        let (pager, kind) = (&meta.pager, meta.pager.place_of(lost)?.kind);
        let is_parent = |page: &Page| (0..page.len()).any(|i| page.child(i) == lost);
        if pager.resident(kind).any(|(_, page)| page.level() == 1 && is_parent(page)) {
            return None;
        }
        let mut shape = Shape::default();
        pager.resident(kind).for_each(|(id, page)| shape.add(id, Some(page)));
        let is_unread = |(id, place): &(PageId, Place)| {
            place.kind == kind && *id != lost && !pager.is_unused(*id) && !pager.is_resident(*id)
        };
        let unread: Vec<_> = pager.places().filter(is_unread).collect();
        let held: BTreeSet<u32> = unread.iter().map(|(_, place)| segments.of(place.addr)).collect();
        held.iter().for_each(|segment| segments.pin(*segment));
        let root = meta.tree(kind).root;
        Some(Self { error, kind, root, shape, unread, in_flight: BTreeMap::new(), held })
    }

    /// The next page to read, if another read may be in flight.
    pub fn next_read(&mut self) -> Option<(PageId, Place)> {
        let (id, place) = self.unread.pop_if(|_| self.in_flight.len() < READS_MAX)?;
        self.in_flight.insert(id, place);
        Some((id, place))
    }

    /// Takes the bytes of a page, or `None` if the device has refused them.
    pub fn on_read(&mut self, id: PageId, bytes: Option<&[u8]>) {
        let Some(place) = self.in_flight.remove(&id) else { return };
        let bytes = bytes.filter(|bytes| crc32c(!0, bytes) == place.crc);
        let page = bytes.and_then(|bytes| Page::decode(bytes, id, self.kind).ok());
        self.shape.add(id, page.as_ref());
    }

    pub fn has_read_all(&self) -> bool {
        self.unread.is_empty() && self.in_flight.is_empty()
    }

    pub fn finish(self, segments: &mut Segments, lost: PageId) -> Option<Rebuilt> {
        self.held.into_iter().for_each(|segment| segments.unpin(segment));
        self.shape.rebuild(self.kind, self.root, lost)
    }
}
