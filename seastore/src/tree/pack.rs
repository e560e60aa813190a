//! Packs neighbouring leaves into fewer pages.
//!
//! Joining pairs keeps leaves only half full once their items have shrunk. Packing costs several
//! pages for each that it frees, so no change does it by itself: the caller chooses a time when the
//! items will keep their sizes.

use super::page::{HEADER, PAGE_BYTES, Page};
use super::pages::{PageId, Pages};
use super::{Bounds, Path, Tree};
use std::ops::Range;

/// The most leaves that are packed at once. Packed leaves are therefore at least seven eighths as
/// full as intended.
pub(crate) const PACKED_LEAVES_MAX: usize = 8;

/// The new contents of some children of one page.
struct Packing {
    children: Range<usize>,
    /// Fewer than the children, and none is empty.
    leaves: Vec<Page>,
}

/// Packs the leaf of `key` and the fewest neighbours with which that frees a page. It takes
/// only leaves that are in memory and that `may_pack` accepts, and does nothing if a page on
/// the way is missing.
pub(crate) fn pack(
    tree: &mut Tree,
    pages: &mut impl Pages,
    key: &[u8],
    may_pack: impl Fn(&Page) -> bool,
) {
    if tree.root == PageId::NONE || !pages.is_resident(tree.root) {
        return;
    }
    let Ok(mut path) = tree.path(pages, key) else { return };
    let Some(Packing { children, leaves }) = find_packing(tree, pages, &path, may_pack) else {
        return;
    };
    path.len -= 1;
    let parent = pages.get_mut(path.steps[path.len - 1].0);
    let ids: Vec<PageId> = children.clone().map(|i| parent.child(i)).collect();
    parent.remove(children.start + 1..children.end);
    for (i, leaf) in leaves.iter().enumerate().skip(1) {
        parent.insert(children.start + i, leaf.key(0), &ids[i].0.to_le_bytes());
    }
    ids[leaves.len()..].iter().for_each(|id| pages.free(*id));
    for (id, leaf) in ids.into_iter().zip(leaves) {
        *pages.get_mut(id) = leaf;
        pages.narrow(id);
    }
    tree.shrink(pages, path);
}

fn find_packing(
    tree: &Tree,
    pages: &impl Pages,
    path: &Path,
    may_pack: impl Fn(&Page) -> bool,
) -> Option<Packing> {
    let (parent, at) = path.steps[path.len.checked_sub(2)?];
    let (parent, at) = (tree.page(pages, parent, None).ok()?, at as usize);
    let leaf_at = |i: usize| {
        let id = Some(parent.child(i)).filter(|id| pages.is_resident(*id))?;
        let leaf = tree.page(pages, id, Some(parent.level())).ok()?;
        // Of a damaged neighbour nothing is taken.
        let is_sound = !leaf.is_empty() && Bounds::ALL.child(parent, i).hold(leaf);
        (is_sound && may_pack(leaf)).then_some(leaf)
    };
    let (own, fill) = (leaf_at(at)?, tree.kind.leaf_fill_bytes());
    if own.used_bytes() + own.bytes_of(0) > fill {
        return None;
    }
    let mut near: Vec<_> = (0..at).rev().take(PACKED_LEAVES_MAX - 1).map_while(leaf_at).collect();
    let start = at - near.len();
    near.reverse();
    near.extend((at..parent.len()).take(PACKED_LEAVES_MAX).map_while(leaf_at));
    (2..=PACKED_LEAVES_MAX).find_map(|count| {
        near.windows(count).zip(start..).find_map(|(old, first)| {
            let children = first..first + count;
            let bytes: usize = old.iter().map(|leaf| leaf.used_bytes() - HEADER).sum();
            if !children.contains(&at) || bytes > (count - 1) * (fill - HEADER) {
                return None;
            }
            let leaves = refill(tree, old);
            // The separators are whole keys, and must not split the parent.
            let had: usize = children.clone().skip(1).map(|i| parent.key(i).len()).sum();
            let has: usize = leaves.iter().skip(1).map(|leaf| leaf.key(0).len()).sum();
            let saved = parent.bytes_of(0);
            let fits = parent.used_bytes() + has <= PAGE_BYTES + had + saved;
            (leaves.len() < count && fits).then_some(Packing { children, leaves })
        })
    })
}

/// The items of `old` in leaves that are as full as intended.
fn refill(tree: &Tree, old: &[&Page]) -> Vec<Page> {
    let (mut leaves, fill) = (Vec::<Page>::new(), tree.kind.leaf_fill_bytes());
    for (from, i) in old.iter().flat_map(|leaf| (0..leaf.len()).map(move |i| (leaf, i))) {
        if leaves.last().is_none_or(|leaf| leaf.used_bytes() + from.bytes_of(i) > fill) {
            leaves.push(Page::new(tree.kind, 0));
        }
        let leaf = leaves.last_mut().expect("one was added");
        leaf.insert(leaf.len(), from.key(i), from.value(i));
    }
    leaves
}
