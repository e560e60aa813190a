//! Misses that name many pages, so that an access which needs them all has to start again only a few times.

use super::Store;
use crate::injected_misses::Access;
use crate::meta::key;
use crate::miss::{Miss, MissKind};
use crate::tree::pages::{MissingPage, Pages};
use crate::tree::{Tree, TreeError};
use types::HObject;

/// Keys of an omap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OmapPart<'a> {
    Key(&'a [u8]),
    /// The keys with `first <= key < last`.
    Range {
        first: &'a [u8],
        last: &'a [u8],
    },
    All,
}

impl Store {
    /// Succeeds if these parts of an omap are in memory. Otherwise one miss names all pages that are known to be missing.
    ///
    /// A transaction that waits for pages delays all later ones. So call this before submitting one that changes many
    /// keys, removes a range or clones an object. It ignores queued transactions, and is only an optimisation.
    pub fn load_omap<'a>(
        &self,
        o: &HObject,
        parts: impl IntoIterator<Item = OmapPart<'a>>,
    ) -> Result<(), Miss> {
        self.injected_misses.check(self.core(), o, Access::Omap)?;
        let meta = &self.core().meta;
        let Some(id) = meta.onode_ref(o)?.map(|onode| onode.omap_id()).filter(|id| *id != 0) else {
            return Ok(());
        };
        let range = |first: &[u8], last: &[u8]| {
            meta.omap.range_pages(&meta.pager, first, last, &mut |_, _| true)
        };
        let pages = meta.pager.record(|| {
            let _ = meta.onode_ref(o);
            for part in parts {
                match part {
                    OmapPart::Key(key) => _ = meta.touch_omap(id, key),
                    OmapPart::Range { first, last } => {
                        range(&key::omap_key(id, first), &key::omap_key(id, last))
                    }
                    OmapPart::All => {
                        let (first, last) = key::omap_range(id);
                        range(&first, &last)
                    }
                }
            }
        });
        match pages.iter().find(|page| !meta.pager.is_resident(**page)) {
            Some(&missed) => Err(Miss::of_set(missed, pages)),
            None => Ok(()),
        }
    }

    /// Adds to `miss` the pages that `accesses` uses, which repeats the accesses that led to it. Its fetch then keeps
    /// those in memory, so the next try gets further even if they exceed the cache.
    pub(super) fn widen_miss(&self, miss: Miss, accesses: impl FnOnce()) -> Miss {
        let (missed, known) = match &miss.0 {
            MissKind::Page(id) => (*id, &[][..]),
            MissKind::Pages(set) => (set.missed, &set.pages[..]),
            _ => return miss,
        };
        let pager = &self.core().meta.pager;
        let pages = pager.record(|| {
            accesses();
            known.iter().for_each(|id| _ = pager.get(*id));
        });
        Miss::of_set(missed, pages)
    }

    /// The miss of a scan from `first` on, which ends before `last` at the latest. It names the leaves that the scan has
    /// passed and as many again, so each try gets twice as far and the tries together are linear.
    pub(super) fn scan_miss(
        &self,
        tree: Tree,
        first: &[u8],
        last: &[u8],
        error: TreeError,
    ) -> Miss {
        let TreeError::Missing(MissingPage(missed)) = error else { return error.into() };
        let pager = &self.core().meta.pager;
        let (mut passed, mut ahead) = (0, 0);
        let pages = pager.record(|| {
            tree.range_pages(pager, first, last, &mut |_, is_resident| {
                *if is_resident && ahead == 0 { &mut passed } else { &mut ahead } += 1;
                ahead < passed
            });
            let _ = pager.get(missed);
        });
        if passed > 1 { Miss::of_set(missed, pages) } else { error.into() }
    }
}
