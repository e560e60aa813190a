//! The allocator of the program and of `libkermes_rbd.so`: mimalloc, behind lists of the blocks that a thread has freed last.
//!
//! mimalloc hands out all free blocks of a 64 KiB page before it reuses one, so nearly every small
//! allocation of an I/O path misses the CPU's cache. The block that was freed last is still there.

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr;
use types::node::BLOCK_SIZE;

/// Sizes are rounded up to a multiple of this, which is also the alignment of every listed block.
const STEP: usize = 16;
/// The classes up to 1 KiB. One more follows them, for the data of a small write.
const SMALL_CLASSES: usize = 64;
const CLASSES: usize = SMALL_CLASSES + 1;
/// Blocks in each list, at most. All lists of a thread hold less than 4.8 MB.
const LISTED_MAX: u32 = 128;

/// Free blocks of one size, linked through their first word.
struct List {
    head: Cell<*mut u8>,
    /// How many more blocks it takes. Zero on threads that have not called [`reuse_blocks`].
    room: Cell<u32>,
}

impl List {
    #[inline]
    fn pop(&self) -> Option<*mut u8> {
        let block = Some(self.head.get()).filter(|block| !block.is_null())?;
        // SAFETY: `dealloc` wrote the next block's address there.
        let next = unsafe { block.cast::<*mut u8>().read() };
        // The next call reads that block, which another process may have pushed out of the cache.
        crate::prefetch::prefetch(next);
        self.head.set(next);
        self.room.set(self.room.get() + 1);
        Some(block)
    }
}

thread_local! {
    static LISTS: [List; CLASSES] =
        const { [const { List { head: Cell::new(ptr::null_mut()), room: Cell::new(0) } }; CLASSES] };
    static REUSE: Reuse = Reuse::start();
}

/// Makes the calling thread keep the blocks that it frees, until it ends. Further calls do nothing.
#[inline]
pub fn reuse_blocks() {
    // This fails only in a thread that is ending.
    let _ = REUSE.try_with(|_| ());
}

/// Keeps the lists of its thread open while it lives.
struct Reuse;

impl Reuse {
    fn start() -> Self {
        LISTS.with(|lists| lists.iter().for_each(|list| list.room.set(LISTED_MAX)));
        Self
    }
}

impl Drop for Reuse {
    fn drop(&mut self) {
        LISTS.with(|lists| {
            for (class, list) in lists.iter().enumerate() {
                while let Some(block) = list.pop() {
                    // SAFETY: a listed block comes from mimalloc, with the layout of its class.
                    unsafe { MiMalloc.dealloc(block, layout_of(class)) };
                }
                list.room.set(0);
            }
        });
    }
}

/// For `#[global_allocator]`.
pub struct Allocator;

/// The list for this layout, and the layout with which its blocks come from mimalloc.
#[inline]
fn class_of(layout: Layout) -> Option<(usize, Layout)> {
    let class = match layout.size().wrapping_sub(1) / STEP {
        _ if layout.align() > STEP => return None,
        small @ ..SMALL_CLASSES => small,
        _ if layout.size() == BLOCK_SIZE => SMALL_CLASSES,
        _ => return None,
    };
    Some((class, layout_of(class)))
}

#[inline]
fn layout_of(class: usize) -> Layout {
    let size = if class < SMALL_CLASSES { (class + 1) * STEP } else { BLOCK_SIZE };
    Layout::from_size_align(size, STEP).expect("the size is small and the alignment a power of two")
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
        // SAFETY: the size of a class is not zero.
        LISTS.with(|lists| lists[class].pop()).unwrap_or_else(|| unsafe { MiMalloc.alloc(layout) })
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

    #[test]
    fn a_thread_that_ends_keeps_no_blocks() {
        let is_listed = |class: usize| LISTS.with(|lists| !lists[class].head.get().is_null());
        // SAFETY: the block is freed once, with the layout of its allocation.
        let churn =
            || unsafe { Allocator.dealloc(Allocator.alloc(layout(4096, 1)), layout(4096, 1)) };
        let reuse = Reuse::start();
        churn();
        assert!(is_listed(SMALL_CLASSES));
        drop(reuse);
        churn();
        assert!(!(0..CLASSES).any(is_listed));
    }

    /// More blocks than the lists take grow and shrink across classes, and beyond the largest.
    #[test]
    fn blocks_keep_their_contents_and_alignment() {
        reuse_blocks();
        let mut live: Vec<(*mut u8, Layout, u8)> = Vec::new();
        for round in 0..6000usize {
            let size = 1 + round * 7919 % if round % 2 == 0 { 40 } else { 1500 };
            let size = if round % 11 == 0 { BLOCK_SIZE } else { size };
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
