//! Blocks of data that callers asked to keep in memory.
//!
//! Only those: what clients read once, or keep themselves, would push out metadata, which every
//! operation needs. A block at a place does not change until its segment is used again: entries go
//! when the segment becomes free, and until then a block that was overwritten is merely never asked
//! for. The checksum that the block must have is compared all the same. A write
//! to cached blocks replaces them, so an object map stays here while it is updated.

use crate::meta::stored_block::StoredBlock;
use crate::tree::pages::PageId;
use crate::tree::s3fifo::S3Fifo;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;
use types::node::BLOCK_SIZE;

/// Memory of one block, with what is needed to find it.
const ENTRY_BYTES: usize = BLOCK_SIZE + 96;

/// A place, and the offset in it of a block that is compressed.
type Key = (u32, u16);

fn key_of(stored: StoredBlock) -> Key {
    (stored.place, stored.member.map_or(0, |member| member.offset))
}

struct Block {
    key: Key,
    crc: u32,
    /// The hash of its object.
    owner: u32,
    data: Bytes,
}

#[derive(Default)]
pub(crate) struct DataCache {
    /// Slots by place.
    index: BTreeMap<Key, PageId>,
    /// The number of blocks of each owner, so that writes to other objects need not look for theirs.
    owners: BTreeMap<u32, u32>,
    slots: Vec<Option<Block>>,
    free: Vec<PageId>,
    order: S3Fifo,
    /// Bytes.
    budget: usize,
}

impl DataCache {
    pub fn new(budget: usize) -> Self {
        Self { budget, ..Self::default() }
    }

    /// Bytes of memory that it takes.
    pub fn bytes(&self) -> usize {
        self.order.bytes()
    }

    /// The block at that place, if it has that checksum.
    pub fn get(&self, stored: StoredBlock) -> Option<Bytes> {
        let id = *self.index.get(&key_of(stored))?;
        self.order.touch(id);
        let block = self.slots[id.0 as usize].as_ref()?;
        (block.crc == stored.crc).then(|| block.data.clone())
    }

    pub fn has_blocks_of(&self, owner: u32) -> bool {
        self.owners.contains_key(&owner)
    }

    /// Makes the plain block at `from`, if there is one, the block at `to`.
    pub fn rename(&mut self, from: u32, to: u32) {
        let Some(id) = self.index.remove(&(from, 0)) else { return };
        self.forget(to..to + 1);
        self.slots[id.0 as usize].as_mut().expect("it was in the index").key = (to, 0);
        self.index.insert((to, 0), id);
    }

    /// Keeps a copy of a block, which has been verified.
    pub fn insert(&mut self, owner: u32, stored: StoredBlock, data: &[u8]) {
        if self.budget < ENTRY_BYTES {
            return;
        }
        self.remove(stored);
        while self.order.bytes() + ENTRY_BYTES > self.budget {
            let Some(id) = self.order.evict_next(|_| false) else { return };
            self.release(id);
        }
        // A copy, as the buffer that it was read into is worth more to the next read.
        let (key, crc) = (key_of(stored), stored.crc);
        let content = Some(Block { key, crc, owner, data: Bytes::copy_from_slice(data) });
        let id = match self.free.pop() {
            Some(id) => {
                self.slots[id.0 as usize] = content;
                id
            }
            None => {
                self.slots.push(content);
                PageId(self.slots.len() as u32 - 1)
            }
        };
        self.index.insert(key, id);
        *self.owners.entry(owner).or_default() += 1;
        self.order.insert(id, ENTRY_BYTES);
    }

    pub fn remove(&mut self, stored: StoredBlock) {
        if let Some(&id) = self.index.get(&key_of(stored)) {
            self.order.remove(id);
            self.release(id);
        }
    }

    /// Forgets blocks at these places.
    pub fn forget(&mut self, places: Range<u32>) {
        while let Some((_, id)) = self.index.range((places.start, 0)..(places.end, 0)).next() {
            let id = *id;
            self.order.remove(id);
            self.release(id);
        }
    }

    fn release(&mut self, id: PageId) {
        if let Some(block) = self.slots[id.0 as usize].take() {
            self.index.remove(&block.key);
            match self.owners.get_mut(&block.owner) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.owners.remove(&block.owner)),
            }
            self.free.push(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_keeps_to_its_budget_and_forgets_ranges() {
        let mut cache = DataCache::new(10 * ENTRY_BYTES);
        let block = |place: u32| [place as u8; BLOCK_SIZE];
        for place in 0..100 {
            cache.insert(0, StoredBlock::plain(place, place), &block(place));
            assert!(cache.bytes() <= 10 * ENTRY_BYTES);
        }
        let kept: Vec<u32> = (0..100)
            .filter(|place| cache.get(StoredBlock::plain(*place, *place)).is_some())
            .collect();
        assert_eq!(kept.len(), 10);
        for place in &kept {
            assert_eq!(cache.get(StoredBlock::plain(*place, *place)).unwrap(), block(*place)[..]);
        }
        let (low, high) = (kept[3], kept[6]);
        cache.forget(low..high);
        let left: Vec<u32> = (0..100)
            .filter(|place| cache.get(StoredBlock::plain(*place, *place)).is_some())
            .collect();
        assert_eq!(left, [&kept[..3], &kept[6..]].concat());
        assert_eq!(cache.bytes(), 7 * ENTRY_BYTES);
        cache.forget(0..u32::MAX);
        assert_eq!((cache.bytes(), cache.index.len()), (0, 0));
        cache.insert(0, StoredBlock::plain(5, 5), &block(5));
        assert_eq!(cache.get(StoredBlock::plain(5, 5)).unwrap(), block(5)[..]);
        assert_eq!(
            cache.get(StoredBlock::plain(5, 6)),
            None,
            "another block has come to this place"
        );
        cache.insert(0, StoredBlock::plain(5, 6), &block(6));
        assert_eq!(cache.get(StoredBlock::plain(5, 6)).unwrap(), block(6)[..]);
        assert_eq!(cache.bytes(), ENTRY_BYTES);
        cache.rename(5, 9);
        assert!(
            cache.get(StoredBlock::plain(5, 6)).is_none()
                && cache.get(StoredBlock::plain(9, 6)).is_some()
                && cache.has_blocks_of(0)
        );
        cache.forget(9..10);
        assert!(!cache.has_blocks_of(0));
    }

    /// What is read again and again stays while others pass by.
    #[test]
    fn a_scan_passes_by() {
        let mut cache = DataCache::new(20 * ENTRY_BYTES);
        for round in 0..30 {
            for place in 0..5 {
                if cache.get(StoredBlock::plain(place, 1)).is_none() {
                    cache.insert(0, StoredBlock::plain(place, 1), &[1; BLOCK_SIZE]);
                }
                cache.get(StoredBlock::plain(place, 1));
            }
            for place in 0..10 {
                cache.insert(0, StoredBlock::plain(1000 + round * 10 + place, 2), &[2; BLOCK_SIZE]);
            }
        }
        assert!((0..5).all(|place| cache.get(StoredBlock::plain(place, 1)).is_some()));
    }
}
