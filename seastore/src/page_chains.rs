//! Chains of segments, which hold the pages that are larger than a segment. docs/design/0003-seastore.md#large-onodes
//!
//! Such a page has a very large onode. It takes whole segments, which need not be adjacent. The page table has the place
//! of the first, and the root lists all of them. Each counts as fully live, so the cleaner leaves a chain alone.

use std::collections::BTreeMap;

/// The first places of the segments of each chain, by the place of its page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PageChains(BTreeMap<u32, Vec<u32>>);

impl PageChains {
    /// Records a chain by the first places of its segments, of which there are at least two.
    pub fn insert(&mut self, starts: Vec<u32>) {
        self.0.insert(starts[0], starts);
    }

    /// Forgets the chain of the page at `place`, and returns it if there is one.
    pub fn remove(&mut self, place: u32) -> Option<Vec<u32>> {
        self.0.remove(&place)
    }

    /// The chain of the page at `place`, if that page has one.
    pub fn get(&self, place: u32) -> Option<&[u32]> {
        self.0.get(&place).map(Vec::as_slice)
    }

    pub fn iter(&self) -> impl Iterator<Item = &[u32]> {
        self.0.values().map(Vec::as_slice)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The bytes that the chains take in a root.
    pub fn encoded_bytes(&self) -> usize {
        self.iter().map(|starts| 4 + 4 * starts.len()).sum()
    }

    /// The extents that the page of `blocks` blocks at `place` keeps live, as (place, blocks).
    pub fn extents(
        &self,
        (place, blocks): (u32, u32),
        segment_blocks: u32,
    ) -> impl Iterator<Item = (u32, u32)> {
        let chain = self.get(place);
        let whole = chain.into_iter().flatten().map(move |start| (*start, segment_blocks));
        whole.chain(chain.is_none().then_some((place, blocks)))
    }
}
