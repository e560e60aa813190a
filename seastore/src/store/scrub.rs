//! What a deep scrub needs besides reads: it verifies both copies of each page, and gives the
//! blocks of earlier formats their hash. docs/design/0009-scrub.md
//!
//! A new checksum is not journaled, because a block is valid under either one. A crash before the
//! next checkpoint leaves it to the next scrub.

use super::Store;
use crate::checksum;
use crate::core::{Core, RESERVE_CLEANER, RESERVE_FREEING};
use crate::format::BLOCK;
use crate::meta::GROUP;
use crate::meta::address::{Slot, base_of};
use crate::meta::group::BlockRef;
use crate::miss::{Miss, MissKind};
use crate::tree::pages::PageId;
use crate::tree::table::COPIES;
use crate::txn::ValueKey;
use bytes::Bytes;
use types::HObject;
use types::node::BLOCK_SIZE;

/// The pages that a change of one group may make dirty, if its old encoding splits a leaf.
const PAGES_PER_GROUP: u64 = 8;

/// A page of metadata that is stored twice.
#[derive(Debug, Clone)]
pub struct StoredPage {
    pub number: u32,
    /// Of both copies.
    pub bytes: u64,
    /// [`Store::fetch`] of this reads both copies, and has them rewritten if one is bad.
    pub miss: Miss,
}

/// A part of an object, of which the caller has read the contents.
#[derive(Debug, Clone)]
pub enum Contents {
    /// The data from an offset, which is a multiple of the block size.
    Data {
        offset: u64,
        bytes: Bytes,
    },
    LargeValue(ValueKey),
}

/// A block whose checksum is a CRC32C.
struct OldBlock {
    laddr: u64,
    hash: u32,
}

impl Store {
    /// The pages that are stored twice, from the number `first` on.
    pub fn stored_pages(&self, first: u32) -> impl Iterator<Item = StoredPage> {
        let pager = &self.core().meta.pager;
        (first..pager.id_end() as u32).map(PageId).filter_map(|id| {
            let place = pager.place_of(id).filter(|place| place.copy_count() > 1)?;
            let miss = Miss(MissKind::Copies(id));
            Some(StoredPage { number: id.0, bytes: place.total_blocks() * BLOCK, miss })
        })
    }

    /// Whether too many pages wait for a checkpoint. No page is repaired or rehashed meanwhile.
    pub fn is_checkpoint_overdue(&self) -> bool {
        self.core().is_checkpoint_overdue()
    }

    /// Whether some block of these contents has a CRC32C as its checksum.
    pub fn has_old_blocks(&self, o: &HObject, contents: &Contents) -> Result<bool, Miss> {
        Ok(!self.old_blocks(o, contents)?.is_empty())
    }

    /// Gives those blocks their hash, as far as there is space for the changed pages. The caller
    /// vouches for the contents. The blocks stay where they are, and shared with whom they are.
    pub fn rehash(&mut self, o: &HObject, contents: &Contents) -> Result<(), Miss> {
        if self.queue.is_within_transaction() {
            return Err(Miss(MissKind::Queue));
        }

        let blocks = self.old_blocks(o, contents)?;
        let group_of = |block: &OldBlock| base_of(block.laddr) / GROUP;
        let core = self.phase.core_mut();
        for blocks in blocks.chunk_by(|one, next| group_of(one) == group_of(next)) {
            if !has_space_for_group(core) {
                break;
            }
            let number = group_of(&blocks[0]);
            core.meta.touch_group(number)?;
            core.meta.change_group(number, |group| {
                for OldBlock { laddr, hash } in blocks {
                    let old = group.get(Slot::of(*laddr)).expect("the block was just found");
                    group.put(Slot::of(*laddr), BlockRef { crc: *hash, ..old });
                }
            });
        }
        Ok(())
    }

    fn old_blocks(&self, o: &HObject, contents: &Contents) -> Result<Vec<OldBlock>, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(Vec::new()) };
        let (first, bytes) = match contents {
            Contents::Data { offset, bytes } => ((offset / BLOCK) as u32, &bytes[..]),
            Contents::LargeValue(key) => match onode.large_values().get(key.kind, &key.name) {
                Some(extent) => (extent.block, self.value(o, key)?.unwrap_or_default()),
                None => return Ok(Vec::new()),
            },
        };

        let (meta, end) = (&self.core().meta, first + bytes.len().div_ceil(BLOCK_SIZE) as u32);
        let mut old = Vec::new();
        for run in onode.overlaps(first, end) {
            let parts = bytes[(run.block - first) as usize * BLOCK_SIZE..].chunks(BLOCK_SIZE);
            let mut blocks = (run.laddr..).zip(parts);
            let mut visit = |stored: Option<(u32, u32)>| {
                let (laddr, part) = blocks.next().expect("the run lies within the contents");
                let hash = stored.and_then(|(_, checksum)| missing_hash(part, checksum));
                old.extend(hash.map(|hash| OldBlock { laddr, hash }));
            };
            if let Err(error) = meta.blocks(run.laddr, run.blocks.into(), &mut visit) {
                return Err(self.widen_miss(error.into(), || meta.use_groups(o, first..end)));
            }
        }
        Ok(old)
    }
}

/// The hash of the block that begins with `part` and ends in zeros, if `stored` is its CRC32C.
fn missing_hash(part: &[u8], stored: u32) -> Option<u32> {
    let mut block = [0; BLOCK_SIZE];
    block[..part.len()].copy_from_slice(part);
    Some(checksum::of(&block)).filter(|hash| *hash != stored && checksum::matches(&block, stored))
}

fn has_space_for_group(core: &Core) -> bool {
    let bytes = PAGES_PER_GROUP * COPIES * BLOCK;
    core.is_ready()
        && !core.is_checkpoint_overdue()
        && core.writable_bytes_after(bytes, RESERVE_CLEANER + RESERVE_FREEING) > 0
}
