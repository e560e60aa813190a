//! Spots: where a tree was last looked at, so that who looks there again need not begin at the root.
//!
//! One transaction looks at an object several times, and each write of a PG adds a key behind the last
//! one. A spot is a guess: it is followed only as far as what lies there says that it is right.

use super::{Bounds, Misfit, Tree, TreeError};
use crate::tree::page::Page;
use crate::tree::pages::{PageId, Pages};
use std::cell::Cell;

/// The initial number of spots. Keys share spots by hash, and the last one that was looked up has the spot.
const SPOTS_MIN: usize = 128;
/// The table stops growing at 4 MiB, because a larger one would miss the CPU's caches as often as a descent does.
const SPOTS_MAX: usize = 1 << 16;
/// A longer bound of a leaf's keys is not kept.
const HIGH_BYTES_MAX: usize = 40;

/// A leaf, and what was seen on the way there.
#[derive(Debug, Clone, Copy)]
#[repr(align(64))]
pub(crate) struct Spot {
    /// Part of the hash of the number that owns this spot. Following another number's spot would load a leaf in vain.
    owner: u32,
    leaf: PageId,
    /// The item that was looked for, or before which it belongs.
    item: u32,
    /// [`Pages::generation`] when all pages from the root to the leaf were in memory and sound, or 0 if that was
    /// not verified. [`Pages::has_path_of`] tells whether it still holds.
    sound_in: u64,
    high: High,
}

/// The bound that the keys of a leaf lie before.
#[derive(Debug, Clone, Copy)]
enum High {
    Unknown,
    None,
    Key { len: u8, bytes: [u8; HIGH_BYTES_MAX] },
}

impl High {
    fn of(bounds: Bounds<'_>) -> Self {
        let Some(high) = bounds.high else { return Self::None };
        let mut bytes = [0; HIGH_BYTES_MAX];
        let Some(kept) = bytes.get_mut(..high.len()) else { return Self::Unknown };
        kept.copy_from_slice(high);
        Self::Key { len: high.len() as u8, bytes }
    }
    /// Whether `key` is known to lie before it.
    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Unknown => false,
            Self::None => true,
            Self::Key { len, bytes } => *key < bytes[..*len as usize],
        }
    }
}

impl Default for Spot {
    fn default() -> Self {
        Self { owner: 0, leaf: PageId::NONE, item: 0, sound_in: 0, high: High::Unknown }
    }
}

/// Spots of one tree, each under the number of what was looked up there.
pub(crate) struct Spots(Vec<Cell<Spot>>);

impl Default for Spots {
    fn default() -> Self {
        Self(vec![Cell::default(); SPOTS_MIN])
    }
}

impl Spots {
    /// Where things of this number, which need not be theirs alone, were last found.
    pub fn of(&self, number: u64) -> &Cell<Spot> {
        // The upper bits depend on all of those of the number.
        let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let spot = &self.0[(mixed >> (u64::BITS - self.0.len().ilog2())) as usize];
        let owner = (mixed >> 16) as u32;
        if spot.get().owner != owner {
            spot.set(Spot { owner, ..Spot::default() });
        }
        spot
    }

    /// Grows the table until `keys` keys seldom share a spot, within `bytes_max` of memory. Growing forgets all spots.
    pub fn fit(&mut self, keys: u64, bytes_max: usize) {
        let wanted = (4 * keys).min((bytes_max / size_of::<Spot>()).min(SPOTS_MAX) as u64) as usize;
        if wanted >= 2 * self.0.len() {
            self.0 = vec![Cell::default(); 1 << wanted.ilog2()];
        }
    }
}

/// The leaf that holds a key if any does, and which item it is or before which it belongs.
#[derive(Clone, Copy)]
pub(super) struct Found<'a> {
    pub id: PageId,
    pub leaf: &'a Page,
    pub item: Result<usize, usize>,
}

/// An item that has just been found.
pub(crate) struct Item<'a> {
    pub value: &'a [u8],
    pub handle: Handle,
}

/// Where an item lies until its tree changes or a page is evicted. It serves for one change within
/// the transaction that has found the item. Later ones use [`Tree::recall`].
pub(crate) struct Handle {
    leaf: PageId,
    index: usize,
    value_len: usize,
}

impl Handle {
    pub fn value_len(&self) -> usize {
        self.value_len
    }

    /// Makes the leaf dirty.
    pub fn value_mut(self, pages: &mut impl Pages) -> &mut [u8] {
        pages.get_mut(self.leaf).value_mut(self.index)
    }
}

impl<'a> Item<'a> {
    #[inline]
    fn new(id: PageId, leaf: &'a Page, index: usize) -> Self {
        let value = leaf.value(index);
        Self { value, handle: Handle { leaf: id, index, value_len: value.len() } }
    }
}

/// What the pages from the root to a leaf have to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// Pages that lead there; they need not be in memory if the leaf holds the key.
    Any,
    /// In memory, and pages that hold what their parents say.
    Sound,
}

impl Tree {
    /// The item at a spot, if `is_sought` accepts its key. That needs no key and no search.
    #[inline]
    pub fn recall<'a>(
        &self,
        pages: &'a impl Pages,
        near: &Cell<Spot>,
        way: Way,
        is_sought: impl FnOnce(&[u8]) -> bool,
    ) -> Option<Item<'a>> {
        let Spot { leaf: id, item, sound_in, .. } = near.get();
        if id == PageId::NONE || way == Way::Sound && !pages.has_path_of(self.kind, id, sound_in) {
            return None;
        }
        let (leaf, index) = (self.leaf(pages, id)?, item as usize);
        (index < leaf.len() && is_sought(leaf.key(index))).then(|| Item::new(id, leaf, index))
    }

    /// The item with this key. The spot becomes its place.
    pub fn find<'a>(
        &self,
        pages: &'a impl Pages,
        near: &Cell<Spot>,
        key: &[u8],
        way: Way,
    ) -> Result<Option<Item<'a>>, TreeError> {
        let found = self.seek(pages, near, key, way)?;
        Ok(found.and_then(|Found { id, leaf, item }| Some(Item::new(id, leaf, item.ok()?))))
    }

    /// The page of a spot, unless it has left the memory or is no longer a leaf of this tree.
    #[inline]
    fn leaf<'a>(&self, pages: &'a impl Pages, id: PageId) -> Option<&'a Page> {
        pages.get(id).ok().filter(|leaf| leaf.kind() == self.kind && leaf.level() == 0)
    }

    /// Where `key` belongs, beginning at a spot, which becomes this place. `None`: the tree is empty.
    #[inline]
    pub(super) fn seek<'a>(
        &self,
        pages: &'a impl Pages,
        near: &Cell<Spot>,
        key: &[u8],
        way: Way,
    ) -> Result<Option<Found<'a>>, TreeError> {
        if let Some(found) = self.at(pages, near, key, way) {
            return Ok(Some(found));
        }
        self.descend(pages, near, key, way)
    }

    /// Where `key` belongs, if the spot's page tells.
    #[inline(always)]
    fn at<'a>(
        &self,
        pages: &'a impl Pages,
        near: &Cell<Spot>,
        key: &[u8],
        way: Way,
    ) -> Option<Found<'a>> {
        let spot = near.get();
        if spot.leaf == PageId::NONE {
            return None;
        }
        let sound = pages.has_path_of(self.kind, spot.leaf, spot.sound_in);
        if way == Way::Sound && !sound {
            return None;
        }
        let (id, item) = (spot.leaf, spot.item as usize);
        let leaf = self.leaf(pages, id)?;
        // A key stands in one leaf only, so this is it, whatever has become of the tree.
        if item < leaf.len() && leaf.key(item) == key {
            return Some(Found { id, leaf, item: Ok(item) });
        }
        if !sound || leaf.is_empty() {
            return None;
        }
        let item = match leaf.key(leaf.len() - 1) < key {
            true if spot.high.is_after(key) => Err(leaf.len()),
            true => return None,
            // The lower bound is at or before the first key.
            false if key < leaf.key(0) => return None,
            false => leaf.search(key),
        };
        near.set(Spot { item: item.unwrap_or_else(|i| i) as u32, ..spot });
        Some(Found { id, leaf, item })
    }

    /// From the root down.
    #[inline(never)]
    fn descend<'a>(
        &self,
        pages: &'a impl Pages,
        near: &Cell<Spot>,
        key: &[u8],
        way: Way,
    ) -> Result<Option<Found<'a>>, TreeError> {
        if self.root == PageId::NONE {
            return Ok(None);
        }
        let sound = way == Way::Sound;
        let (mut id, mut bounds) = (self.root, Bounds::ALL);
        let mut page = self.page(pages, id, None)?;
        loop {
            if sound && !bounds.hold(page) {
                return Err(TreeError::Corrupt { page: id, what: Misfit::Bounds });
            }
            if page.level() == 0 {
                break;
            }
            let i = page.child_for(key);
            if sound {
                bounds = bounds.child(page, i);
            }
            id = page.child(i);
            page = self.page(pages, id, Some(page.level()))?;
        }
        let item = page.search(key);
        let (sound_in, high) =
            if sound { (pages.generation(), High::of(bounds)) } else { (0, High::Unknown) };
        let at = item.unwrap_or_else(|i| i) as u32;
        near.set(Spot { leaf: id, item: at, sound_in, high, ..near.get() });
        Ok(Some(Found { id, leaf: page, item }))
    }
}
