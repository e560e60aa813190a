//! What the trees ask of the keeper of their pages.

use crate::tree::page::{Page, PageKind};
use std::fmt;

/// Names a page for as long as it exists. 0 is no page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct PageId(pub u32);

impl PageId {
    pub const NONE: Self = Self(0);
}

/// A page that is not in memory. An access that meets one ends; its caller has the page fetched and starts again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MissingPage(pub PageId);

impl fmt::Display for MissingPage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "page {} is not in memory", self.0.0)
    }
}

/// The pages that one access needs in memory together, as far as they are known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PageSet {
    /// A page that the access has missed. Only an error in reading this one is the access's error, because it may
    /// turn out not to need the others.
    pub missed: PageId,
    /// From [`crate::tree::pager::Pager::record`].
    pub pages: Vec<PageId>,
}

/// Pages by their ids.
///
/// Walks that only look take `get`, and may end with a page that is missing. Walks that change
/// come after a walk that looked at the same pages, so `get_mut` has no such answer.
pub(crate) trait Pages {
    /// Counts as a use of the page.
    fn get(&self, id: PageId) -> Result<&Page, MissingPage>;
    /// Makes the page dirty.
    ///
    /// # Panics
    /// If it is not in memory.
    fn get_mut(&mut self, id: PageId) -> &mut Page;
    /// A new page, dirty.
    fn allocate(&mut self, page: Page) -> PageId;
    /// The page, which is in memory, is of no more use.
    fn free(&mut self, id: PageId);
    /// Whether `get` would find it. Does not count as a use.
    fn is_resident(&self, id: PageId) -> bool;
    /// Records that the page was split, and so has a lower upper bound.
    fn narrow(&mut self, id: PageId);
    /// Records that `key` leads to an empty leaf, for [`super::Tree::drop_empty_leaf`].
    fn note_empty(&mut self, kind: PageKind, key: Vec<u8>);
    /// The current generation, which is never 0.
    fn generation(&self) -> u64;
    /// Whether the path that led to this leaf in `generation` is still in memory, and leads there for at least the same
    /// keys. Changes to other leaves do not matter: they can only widen this one's bounds.
    fn has_path_of(&self, kind: PageKind, leaf: PageId, generation: u64) -> bool;
}
