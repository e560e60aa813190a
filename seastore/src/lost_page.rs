//! A page of metadata that cannot be read, and which objects it concerns. docs/design/0009-scrub.md

use crate::event::ReadError;
use crate::meta::Meta;
use crate::miss::{Miss, MissKind};
use crate::tree::page::PageKind;
use crate::tree::pages::{PageId, Pages};
use crate::tree::table::Place;
use std::ops::RangeInclusive;
use types::PoolId;

/// A pool and a bit-reversed hash: the part of an object's name that decides its PG, in the order of listings.
pub type HashPosition = (PoolId, u32);

/// A page that could not be read, and the keys that belong below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostPage {
    id: PageId,
    place: Place,
    low: Vec<u8>,
    /// Exclusive; `None` at the end of the tree.
    high: Option<Vec<u8>>,
}

impl LostPage {
    pub fn number(&self) -> u32 {
        self.id.0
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

    /// Finds the page that `error` is about, by a walk over the inner pages in memory.
    pub(crate) fn locate(meta: &Meta, error: &ReadError) -> Option<LostPage> {
        let ReadError::Metadata { page, .. } = error else { return None };
        let (id, pager) = (PageId(*page), &meta.pager);
        let place = pager.place_of(id).filter(|_| !pager.is_resident(id))?;
        let mut todo = vec![(meta.tree(place.kind).root, None, &[][..], None)];
        while let Some((at, above, low, high)) = todo.pop() {
            if at == id {
                let (low, high) = (low.to_vec(), Option::map(high, <[u8]>::to_vec));
                return Some(LostPage { id, place, low, high });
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
