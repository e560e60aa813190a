//! An inner page that cannot be read, made again from its children. docs/design/0003-seastore.md#when-the-device-fails
//!
//! The page table lists every page of a tree, so the children are those pages that no other one refers to. Their order
//! follows from their keys.

use super::page::{Page, PageKind};
use super::pages::PageId;
use std::collections::{BTreeMap, BTreeSet};

/// What a page says of the tree's shape.
struct Outline {
    level: u8,
    /// Its lowest and its highest key. The first key of an inner page is empty, and does not count.
    keys: Option<(Vec<u8>, Vec<u8>)>,
    children: Vec<PageId>,
}

/// A page at the edge of a subtree cannot be read either, so the subtree's keys are not known.
struct Unknown;

/// A tree as it was at one moment, without its lost page.
#[derive(Default)]
pub(crate) struct Shape {
    pages: BTreeMap<PageId, Outline>,
    unreadable: Vec<PageId>,
}

/// What takes the place of the lost page.
pub(crate) struct Rebuilt {
    pub page: Page,
    /// Pages of subtrees without any key. They have no place in the order, and are to be freed.
    pub empty: Vec<PageId>,
}

impl Shape {
    /// Adds a page of the tree, or notes that it cannot be read either.
    pub fn add(&mut self, id: PageId, page: Option<&Page>) {
        let Some(page) = page else { return self.unreadable.push(id) };
        let (first, level) = (usize::from(page.level() > 0), page.level());
        let keys = (first < page.len())
            .then(|| (page.key(first).to_vec(), page.key(page.len() - 1).to_vec()));
        let children = (0..if level > 0 { page.len() } else { 0 }).map(|i| page.child(i)).collect();
        self.pages.insert(id, Outline { level, keys, children });
    }

    /// Returns `None` if `lost` is a leaf, or if other damage leaves any doubt about its children.
    pub fn rebuild(&self, kind: PageKind, root: PageId, lost: PageId) -> Option<Rebuilt> {
        let levels_by_parent: BTreeMap<PageId, u8> = (self.pages.values())
            .flat_map(|page| page.children.iter().map(|child| (*child, page.level - 1)))
            .collect();
        // Any other page that cannot be read might be a child, or have children of its own.
        if self.unreadable.iter().any(|id| levels_by_parent.get(id) != Some(&0)) {
            return None;
        }
        let is_orphan = |id: &PageId| *id != root && !levels_by_parent.contains_key(id);
        let orphans: Vec<PageId> = self.pages.keys().copied().filter(is_orphan).collect();
        let levels: BTreeSet<u8> = orphans.iter().map(|id| self.pages[id].level).collect();
        let level = levels.first().filter(|_| levels.len() == 1)? + 1;
        if lost != root && levels_by_parent.get(&lost) != Some(&level) {
            return None;
        }
        let mut children = Vec::new();
        for id in orphans {
            children.push((self.edge(id, false).ok()?, self.edge(id, true).ok()?, id));
        }
        children.sort_unstable();
        // Children without keys sort first. One child has to stay.
        let keyless = children.partition_point(|(lowest, ..)| lowest.is_none());
        let (keyless, children) = children.split_at(keyless.min(children.len() - 1));
        let mut page = Page::new(kind, level);
        let mut before: Option<&[u8]> = None;
        for (lowest, highest, id) in children {
            let key = before.map_or(Some(&[][..]), |before| separator(before, (*lowest)?))?;
            page.insert(page.len(), key, &id.0.to_le_bytes());
            before = *highest;
        }
        let empty = keyless.iter().flat_map(|(.., id)| self.chain_from(*id)).collect();
        Some(Rebuilt { page, empty })
    }

    /// The lowest or the highest key in a subtree, those of its inner pages included.
    fn edge(&self, id: PageId, highest: bool) -> Result<Option<&[u8]>, Unknown> {
        let page = self.pages.get(&id).ok_or(Unknown)?;
        let own = page.keys.as_ref().map(|(low, high)| if highest { &high[..] } else { &low[..] });
        let child = if highest { page.children.last() } else { page.children.first() };
        let Some(child) = child else { return Ok(own) };
        // Levels fall, so the descent ends.
        if self.pages.get(child).is_some_and(|child| child.level + 1 != page.level) {
            return Err(Unknown);
        }
        Ok(self.edge(*child, highest)?.or(own))
    }

    /// The pages of a subtree without keys, in which each has at most one child.
    fn chain_from(&self, id: PageId) -> impl Iterator<Item = PageId> {
        std::iter::successors(Some(id), |id| self.pages[id].children.first().copied())
    }
}

/// The shortest start of `next` that sorts after `before`, so that the page is no larger than it was.
fn separator<'a>(before: &[u8], next: &'a [u8]) -> Option<&'a [u8]> {
    let common = before.iter().zip(next).take_while(|(a, b)| a == b).count();
    (before < next).then(|| &next[..=common])
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: PageKind = PageKind::Omap;
    const ROOT: PageId = PageId(9);

    fn leaves(leaves: &[&[&str]]) -> Shape {
        let mut shape = Shape::default();
        for (id, keys) in (1..).zip(leaves) {
            let mut page = Page::new(KIND, 0);
            keys.iter().for_each(|key| page.insert(page.len(), key.as_bytes(), b""));
            shape.add(PageId(id), Some(&page));
        }
        shape
    }

    #[test]
    fn children_are_ordered_by_their_keys_and_empty_ones_are_freed() {
        let shape = leaves(&[&["pear", "plum"], &[], &["apple", "peach"]]);
        let Rebuilt { page, empty } = shape.rebuild(KIND, ROOT, ROOT).unwrap();
        let items: Vec<_> = (0..page.len()).map(|i| (page.key(i), page.child(i).0)).collect();
        assert_eq!((items, page.level()), (vec![(&b""[..], 3), (b"pear", 1)], 1));
        assert_eq!(empty, [PageId(2)]);
    }

    #[test]
    fn nothing_is_made_of_children_that_may_be_incomplete_or_that_overlap() {
        let mut shape = leaves(&[&["a"], &["b"]]);
        shape.add(PageId(3), None);
        assert!(shape.rebuild(KIND, ROOT, ROOT).is_none());
        assert!(leaves(&[&["a", "c"], &["b"]]).rebuild(KIND, ROOT, ROOT).is_none());
        assert!(leaves(&[]).rebuild(KIND, ROOT, ROOT).is_none(), "the root is a leaf");
    }
}
