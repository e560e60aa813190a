//! Walks over the leaves of a range of keys, from `first` on and before `last`. They take a constant time for each leaf.

use super::{Bounds, Misfit, Tree, TreeError};
use crate::tree::pages::{PageId, Pages};

/// How much a range holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct RangeSize {
    pub items: usize,
    /// The size of the leaves that hold them.
    pub bytes: u64,
}

/// A page as its parent describes it.
#[derive(Clone, Copy)]
struct Child<'a> {
    id: PageId,
    /// The parent's level; `None` for the root.
    above: Option<u8>,
    bounds: Bounds<'a>,
}

impl Tree {
    /// Visits the leaves of a range in order, until `visit` returns false. An inner page that is missing or does not fit
    /// is visited in place of its leaves.
    fn visit_leaves<'a>(
        &self,
        pages: &'a impl Pages,
        range: (&[u8], &[u8]),
        visit: &mut dyn FnMut(Child<'a>) -> bool,
    ) {
        if self.root != PageId::NONE && range.0 < range.1 {
            let root = Child { id: self.root, above: None, bounds: Bounds::ALL };
            self.visit_below(pages, root, range, visit);
        }
    }

    fn visit_below<'a>(
        &self,
        pages: &'a impl Pages,
        child: Child<'a>,
        (first, last): (&[u8], &[u8]),
        visit: &mut dyn FnMut(Child<'a>) -> bool,
    ) -> bool {
        let page = (child.above != Some(1)).then(|| self.page(pages, child.id, child.above).ok());
        let Some(page) = page.flatten().filter(|page| page.level() > 0 && child.bounds.hold(page))
        else {
            return visit(child);
        };
        let start = page.child_for(first);
        (start..page.len()).take_while(|at| *at == start || page.key(*at) < last).all(|at| {
            let (id, bounds) = (page.child(at), child.bounds.child(page, at));
            let below = Child { id, above: Some(page.level()), bounds };
            self.visit_below(pages, below, (first, last), visit)
        })
    }

    /// Verifies and measures the leaves of a range, until they hold `max_items`. Also returns a key of the first leaf
    /// that holds any, if that leaf has no item outside the range.
    pub fn measure_range<'a>(
        &self,
        pages: &'a impl Pages,
        first: &[u8],
        last: &[u8],
        max_items: usize,
    ) -> Result<(RangeSize, Option<&'a [u8]>), TreeError> {
        let (mut size, mut whole, mut result) = (RangeSize::default(), None, Ok(()));
        let mut add = |Child { id, above, bounds }: Child<'a>| {
            let leaf = self.page(pages, id, above)?;
            if !bounds.hold(leaf) {
                return Err(TreeError::Corrupt { page: id, what: Misfit::Bounds });
            }
            let index_of = |key| leaf.search(key).unwrap_or_else(|index| index);
            let start = if first <= bounds.low { 0 } else { index_of(first) };
            let ends_inside = bounds.high.is_some_and(|high| high <= last);
            let items = if ends_inside { leaf.len() } else { index_of(last) }.saturating_sub(start);
            if items > 0 {
                if size.items == 0 && items == leaf.len() {
                    whole = Some(leaf.key(0));
                }
                size.items += items;
                size.bytes += leaf.encoded_len() as u64;
            }
            Ok(size.items < max_items.max(1))
        };
        self.visit_leaves(pages, (first, last), &mut |child| {
            add(child).map_err(|error| result = Err(error)).unwrap_or(false)
        });
        result.map(|()| (size, whole))
    }

    /// Succeeds if [`Tree::remove_range`] can now remove `max_items` items, or all if there are fewer. Returns what it has
    /// covered, which may be more.
    pub fn touch_range(
        &self,
        pages: &impl Pages,
        first: &[u8],
        last: &[u8],
        max_items: usize,
    ) -> Result<RangeSize, TreeError> {
        let (size, whole) = self.measure_range(pages, first, last, max_items)?;
        // The first leaf that goes needs an heir. Those that follow have the same one, or it.
        if let Some(key) = whole {
            self.heir(pages, &self.path(pages, key)?)?;
        }
        Ok(size)
    }

    /// Uses the pages of a range in order, and tells `visit` whether each leaf is in memory, until it returns false. A
    /// missing inner page stands for its leaves.
    pub fn range_pages(
        &self,
        pages: &impl Pages,
        first: &[u8],
        last: &[u8],
        visit: &mut dyn FnMut(PageId, bool) -> bool,
    ) {
        self.visit_leaves(pages, (first, last), &mut |child| {
            visit(child.id, pages.get(child.id).is_ok())
        });
    }

    /// Counts up to `max_leaves` leaves of a range, which must be at least 1. If more follow, also returns the key at
    /// which those begin.
    pub fn cut_range<'a>(
        &self,
        pages: &'a impl Pages,
        first: &[u8],
        last: &[u8],
        max_leaves: u64,
    ) -> (u64, Option<&'a [u8]>) {
        let (mut leaves, mut cut) = (0, None);
        self.visit_leaves(pages, (first, last), &mut |child| {
            cut = (leaves == max_leaves).then_some(child.bounds.low);
            leaves += u64::from(cut.is_none());
            cut.is_none()
        });
        (leaves, cut)
    }
}
