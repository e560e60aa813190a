//! Drops the empty leaves that releases up to 0.6.0 have left in their trees.
//!
//! Such a leaf shows when it is read: by a listing, or by a deep scrub, which reads all pages. It
//! has no key, so a *search* over the inner pages of its tree finds the way to it.

use crate::core::{Core, RESERVE_CLEANER, RESERVE_FREEING, Waiter};
use crate::device::FetchKey;
use crate::format::BLOCK;
use crate::tree::Tree;
use crate::tree::page::PageKind;
use crate::tree::pager::Pager;
use crate::tree::pages::{MissingPage, PageId, Pages};
use crate::tree::table::COPIES;
use std::collections::BTreeSet;

/// A search ends after this many reads without progress, because a page is unreadable.
const READS_MAX: u8 = 16;
/// The most pages that dropping one leaf makes dirty.
const DIRTIED_PAGES: u64 = 16;

/// What a search has come to below one parent of leaves.
enum Found {
    /// A leaf that is in memory, and a key that leads to it.
    Leaf {
        id: PageId,
        key: Vec<u8>,
    },
    /// None, and the next parent begins with this key.
    Next(Vec<u8>),
    End,
}

struct Search {
    kind: PageKind,
    leaves: BTreeSet<PageId>,
    /// A key that leads to the current parent.
    key: Vec<u8>,
    awaited: PageId,
    reads: u8,
}

impl Search {
    fn find(&self, tree: Tree, pager: &Pager) -> Result<Found, MissingPage> {
        if tree.root == PageId::NONE || self.leaves.is_empty() {
            return Ok(Found::End);
        }
        let (mut page, mut low, mut high) = (pager.get(tree.root)?, &[][..], None);
        while page.level() > 1 {
            let at = page.child_for(&self.key);
            low = if at > 0 { page.key(at) } else { low };
            high = if at + 1 < page.len() { Some(page.key(at + 1)) } else { high };
            let child = pager.get(page.child(at))?;
            if child.level() + 1 != page.level() {
                return Ok(Found::End);
            }
            page = child;
        }
        if page.level() == 0 {
            return Ok(Found::End);
        }

        let Some(at) = (0..page.len()).find(|at| self.leaves.contains(&page.child(*at))) else {
            let next = high.filter(|high| **high > *self.key);
            return Ok(next.map_or(Found::End, |next| Found::Next(next.to_vec())));
        };
        let (id, key) = (page.child(at), if at > 0 { page.key(at) } else { low });
        pager.get(id).map(|_| Found::Leaf { id, key: key.to_vec() })
    }
}

#[derive(Default)]
pub(crate) struct EmptyLeaves {
    search: Option<Search>,
}

impl EmptyLeaves {
    pub fn is_at_rest(&self) -> bool {
        self.search.is_none()
    }

    /// Call it between transactions, and before pages are evicted.
    #[inline]
    pub fn step(&mut self, core: &mut Core) {
        if self.search.is_some() || !core.fetcher.empty_leaves.is_empty() {
            self.search = self.search.take().or_else(|| begin(core));
            self.search.take_if(|search| !advance(search, core));
        }
    }
}

/// Takes the leaves of one tree that have been read so far.
fn begin(core: &mut Core) -> Option<Search> {
    let (kind, leaves) = core.fetcher.empty_leaves.pop()?;
    Some(Search { kind, leaves, key: Vec::new(), awaited: PageId::NONE, reads: 0 })
}

/// Drops one leaf, or looks at one parent. Returns false if the search has ended.
fn advance(search: &mut Search, core: &mut Core) -> bool {
    let bytes = DIRTIED_PAGES * COPIES * BLOCK;
    if core.fetcher.is_reading_page(search.awaited)
        || core.is_checkpoint_overdue()
        || core.writable_bytes_after(bytes, RESERVE_CLEANER + RESERVE_FREEING) == 0
    {
        return true;
    }

    let found = search.find(core.meta.tree(search.kind), &core.meta.pager);
    let has_ended = match found {
        Ok(Found::Leaf { id, key }) => {
            search.leaves.remove(&id);
            core.meta.pager.note_empty(search.kind, key);
            core.meta.drop_empty_leaves();
            false
        }
        Ok(Found::Next(key)) => {
            search.key = key;
            false
        }
        Err(MissingPage(id))
            if search.reads < READS_MAX && core.meta.pager.place_of(id).is_some() =>
        {
            (search.awaited, search.reads) = (id, search.reads + 1);
            core.fetch(FetchKey::Page(id), Waiter::PageSweep);
            return true;
        }
        Ok(Found::End) | Err(_) => true,
    };
    (search.awaited, search.reads) = (PageId::NONE, 0);
    core.request_turn();
    !has_ended
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::Io;
    use crate::meta::key;
    use crate::testing::{Rig, name};

    fn omap_pages(rig: &Rig) -> Vec<PageId> {
        let places = rig.core.meta.pager.places();
        places.filter(|(_, place)| place.kind == PageKind::Omap).map(|(id, _)| id).collect()
    }

    /// Ends the fetches. Returns whether there were any.
    fn read_pages(rig: &mut Rig) -> bool {
        let completions = rig.run_device();
        for done in &completions {
            if let Io::Fetch { key } = done.io {
                rig.core.on_fetched(key, done.offset, done.result.clone());
                rig.core.fetcher.end_arrival();
            }
        }
        !completions.is_empty()
    }

    #[test]
    fn the_empty_leaves_of_an_earlier_release_go_once_they_have_been_read() {
        // Every other leaf is emptied, and none is dropped.
        let mut rig = Rig::with_pages(800).remounted();
        let whole = omap_pages(&rig).len();
        for key in (0..800u16).step_by(2).map(u16::to_be_bytes) {
            while let Err(crate::tree::TreeError::Missing(MissingPage(id))) = (rig.core.meta)
                .touch_onode(&name(9))
                .and_then(|_| rig.core.meta.touch_omap(1, &key))
            {
                rig.core.fetch(FetchKey::Page(id), Waiter::Nobody);
                read_pages(&mut rig);
            }
            let stored = key::omap_key(1, &key);
            let leaf = rig.core.meta.touch_omap(1, &key).unwrap().unwrap();
            assert_eq!(rig.core.meta.pager.get(leaf).unwrap().key(0), &stored[..]);
            rig.core.meta.pager.get_mut(leaf).remove(0..1);
        }
        rig.checkpoint();

        let (mut rig, mut part) = (rig.remounted_with_cache(0), EmptyLeaves::default());
        assert_eq!(omap_pages(&rig).len(), whole);
        for id in omap_pages(&rig) {
            rig.core.fetch(FetchKey::Page(id), Waiter::Nobody);
            read_pages(&mut rig);
            rig.core.meta.pager.evict();
        }
        loop {
            part.step(&mut rig.core);
            rig.core.meta.pager.evict();
            if !read_pages(&mut rig) && !rig.core.take_turn_request() {
                break;
            }
        }
        rig.checkpoint();
        assert!(part.is_at_rest() && omap_pages(&rig).len() <= whole - 400);
        assert_eq!(omap_pages(&rig.remounted()), omap_pages(&rig));
    }
}
