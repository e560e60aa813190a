//! The program's allocator: mimalloc, behind a list of the blocks that a core has freed last.
//!
//! mimalloc hands out all free blocks of a 64 KiB page before it reuses one, so nearly every small
//! allocation of an I/O path misses the CPU's cache. The block that was freed last is still there.

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr;

/// Sizes are rounded up to a multiple of this, which is also the alignment of every listed block.
const STEP: usize = 16;
const CLASSES: usize = 64;
/// Blocks in each list, at most. All lists of a thread hold less than 4.3 MB.
const LISTED_MAX: u32 = 128;

/// Free blocks of one size, linked through their first word.
struct List {
    head: Cell<*mut u8>,
    /// How many more blocks it takes. Zero on threads that have not called [`reuse_blocks`].
    room: Cell<u32>,
}

thread_local! {
    static LISTS: [List; CLASSES] =
        const { [const { List { head: Cell::new(ptr::null_mut()), room: Cell::new(0) } }; CLASSES] };
}

/// Makes the calling thread keep the blocks that it frees. They are not returned when it ends, so this is for threads
/// that live as long as the process.
pub(crate) fn reuse_blocks() {
    LISTS.with(|lists| lists.iter().for_each(|list| list.room.set(LISTED_MAX)));
}

/// For `#[global_allocator]`.
pub struct Allocator;

/// The list for this layout, and the layout with which its blocks come from mimalloc.
#[inline]
fn class_of(layout: Layout) -> Option<(usize, Layout)> {
    let class = layout.size().wrapping_sub(1) / STEP;
    if class >= CLASSES || layout.align() > STEP {
        return None;
    }
    Some((class, Layout::from_size_align((class + 1) * STEP, STEP).ok()?))
}

// SAFETY: every block comes from mimalloc. One of a class is always allocated with the full size and alignment of that
// class, so it fits every layout of the class. A listed block belongs to its thread's list alone.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let Some((class, layout)) = class_of(layout) else {
            // SAFETY: the caller's promise.
            return unsafe { MiMalloc.alloc(layout) };
        };
        LISTS.with(|lists| {
            let (list, block) = (&lists[class], lists[class].head.get());
            if block.is_null() {
                // SAFETY: the size of a class is not zero.
                return unsafe { MiMalloc.alloc(layout) };
            }
            // SAFETY: `dealloc` wrote the next block's address there.
            list.head.set(unsafe { block.cast::<*mut u8>().read() });
            list.room.set(list.room.get() + 1);
            block
        })
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let class = class_of(layout);
        LISTS.with(|lists| match class.map(|(class, _)| &lists[class]) {
            Some(list) if list.room.get() > 0 => {
                // SAFETY: the caller has given the block up, and it has the size and alignment of at least a pointer.
                unsafe { block.cast::<*mut u8>().write(list.head.replace(block)) };
                list.room.set(list.room.get() - 1);
            }
            // SAFETY: the block comes from mimalloc, with this layout.
            _ => unsafe { MiMalloc.dealloc(block, class.map_or(layout, |(_, layout)| layout)) },
        })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's promise, and the size of a class is not zero.
        unsafe { MiMalloc.alloc_zeroed(class_of(layout).map_or(layout, |(_, layout)| layout)) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller promises that the new size is valid with this alignment.
        let new = unsafe { Layout::from_size_align_unchecked(size, old.align()) };
        if class_of(old).is_none() && class_of(new).is_none() {
            // SAFETY: the caller's promise.
            return unsafe { MiMalloc.realloc(block, old, size) };
        }
        // SAFETY: both blocks hold the smaller of the two sizes, and the old one is given up once it is copied.
        unsafe {
            let moved = self.alloc(new);
            if !moved.is_null() {
                ptr::copy_nonoverlapping(block, moved, old.size().min(size));
                self.dealloc(block, old);
            }
            moved
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(size: usize, align: usize) -> Layout {
        Layout::from_size_align(size, align).unwrap()
    }

    #[test]
    fn the_block_that_was_freed_last_is_used_next() {
        reuse_blocks();
        // SAFETY: each block is freed once, with the layout of its allocation.
        unsafe {
            let blocks = [(); 3].map(|()| Allocator.alloc(layout(33, 1)));
            blocks.iter().for_each(|block| Allocator.dealloc(*block, layout(33, 1)));
            for block in blocks.iter().rev() {
                assert_eq!(Allocator.alloc(layout(48, 16)), *block);
            }
            blocks.iter().for_each(|block| Allocator.dealloc(*block, layout(48, 16)));
        }
    }

    /// More blocks than the lists take grow and shrink across classes, and beyond the largest.
    #[test]
    fn blocks_keep_their_contents_and_alignment() {
        reuse_blocks();
        let mut live: Vec<(*mut u8, Layout, u8)> = Vec::new();
        for round in 0..6000usize {
            let size = 1 + round * 7919 % if round % 2 == 0 { 40 } else { 1500 };
            // SAFETY: blocks are accessed within their layouts, and given up once.
            unsafe {
                let (block, layout) = if round % 1000 < 600 {
                    let layout = layout(size, 1 << (round % 7));
                    (Allocator.alloc(layout), layout)
                } else {
                    let (block, old, fill) = live.swap_remove(round % live.len());
                    let block = Allocator.realloc(block, old, size);
                    let kept = std::slice::from_raw_parts(block, old.size().min(size));
                    assert!(kept.iter().all(|byte| *byte == fill), "round {round}");
                    if round % 5 != 0 {
                        Allocator.dealloc(block, layout(size, old.align()));
                        continue;
                    }
                    (block, layout(size, old.align()))
                };
                assert!((block as usize).is_multiple_of(layout.align()));
                block.write_bytes(round as u8, layout.size());
                live.push((block, layout, round as u8));
            }
        }
    }
}
