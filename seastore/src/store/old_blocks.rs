//! The blocks of earlier formats, whose checksum is a CRC32C. A deep scrub gives them their hash.
//! docs/design/0009-scrub.md
//!
//! A new checksum is not journaled, because a block is valid under either one. A crash before the
//! next checkpoint leaves it to the next scrub.

use super::Store;
use crate::checksum;
use crate::core::{Core, RESERVE_CLEANER, RESERVE_FREEING, StoredBlock};
use crate::format::BLOCK;
use crate::meta::GROUP;
use crate::meta::address::{Slot, base_of};
use crate::meta::group::BlockRef;
use crate::miss::Miss;
use crate::tree::table::COPIES;
use crate::txn::ValueKey;
use bytes::Bytes;
use types::HObject;
use types::node::BLOCK_SIZE;

/// The pages that a change of one group may make dirty, if its old encoding splits a leaf.
const PAGES_PER_GROUP: u64 = 8;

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

struct OldBlock {
    laddr: u64,
    hash: u32,
}

/// The blocks of some [`Contents`] that have a CRC32C, each with its hash.
#[derive(Default)]
pub(super) struct OldBlocks(Vec<OldBlock>);

impl OldBlocks {
    pub fn find(store: &Store, o: &HObject, contents: &Contents) -> Result<Self, Miss> {
        let Some(onode) = store.onode(o)? else { return Ok(Self::default()) };
        let (first, bytes) = match contents {
            Contents::Data { offset, bytes } => ((offset / BLOCK) as u32, &bytes[..]),
            Contents::LargeValue(key) => match onode.large_values().get(key.kind, &key.name) {
                Some(extent) => (extent.block, store.value(o, key)?.unwrap_or_default()),
                None => return Ok(Self::default()),
            },
        };

        let (meta, end) = (&store.core().meta, first + bytes.len().div_ceil(BLOCK_SIZE) as u32);
        let mut old = Vec::new();
        for run in onode.overlaps(first, end) {
            let parts = bytes[(run.block - first) as usize * BLOCK_SIZE..].chunks(BLOCK_SIZE);
            let mut blocks = (run.laddr..).zip(parts);
            let mut visit = |stored: Option<StoredBlock>| {
                let (laddr, part) = blocks.next().expect("the run lies within the contents");
                let hash = stored.and_then(|stored| missing_hash(part, stored.crc));
                old.extend(hash.map(|hash| OldBlock { laddr, hash }));
            };
            if let Err(error) = meta.blocks(run.laddr, run.blocks.into(), &mut visit) {
                return Err(store.widen_miss(error.into(), || meta.use_groups(o, first..end)));
            }
        }
        Ok(Self(old))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Stores the hashes, as far as there is space for the changed pages.
    pub fn rehash(self, core: &mut Core) -> Result<(), Miss> {
        let group_of = |block: &OldBlock| base_of(block.laddr) / GROUP;
        for blocks in self.0.chunk_by(|one, next| group_of(one) == group_of(next)) {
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
