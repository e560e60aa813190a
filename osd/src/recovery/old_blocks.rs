//! Keeps a good block of an outdated object that the sender of the new version cannot read.
//!
//! A push that sends the whole object overwrites the old data in place, and does not remove it first. For a block that
//! the sender cannot read, it names the checksum, and an old block with that checksum is kept. A clone that was made
//! meanwhile gets the block from the outdated head.
//!
//! An equal hash proves that the block has not changed. A block that release 0.5.0 or an earlier one wrote has a CRC32C,
//! which is the same for all blocks that end in their own. An old block with an equal CRC32C is therefore
//! [quarantined](seastore::quarantine), unless the operator trusts such checksums.

use super::BLOCK;
use crate::context::{ChunkId, OldBlockRead, ReadResult};
use bytes::Bytes;
use messenger::messages::peer::{Beginning, Chunk};
use seastore::quarantine::LostBlock;
use seastore::{Corrupt, Miss, ObjectName, Piece, ReadData, ReadError, Store, TxnOp, checksum};
use std::collections::BTreeMap;
use types::{HObject, PgId, SnapId};

/// The reads of an outdated block or value before its search goes on without it.
pub const READS: u32 = 4;

/// The changes that begin to replace `object` by this first chunk, and leave its data.
pub fn begin_in_place(
    store: &Store,
    object: &ObjectName,
    chunk: &Chunk,
) -> Result<Vec<TxnOp>, Miss> {
    // The offer of a clone is declined, and then the holes arrive as zeros.
    let holes = match chunk.beginning.as_deref() {
        Some(Beginning { clone: None, holes }) => &holes[..],
        _ => &[],
    };

    // Zeroing a partial last block would leave it allocated.
    let ends_in_hole = holes.iter().any(|(offset, len)| offset.saturating_add(*len) >= chunk.size);
    let kept = if ends_in_hole { chunk.size / BLOCK * BLOCK } else { chunk.size };
    let o = || object.clone();
    let mut ops = vec![TxnOp::Truncate { o: o(), size: kept }, TxnOp::OmapClear { o: o() }];
    store.xattr_lengths(object, &mut |name, _| {
        ops.push(TxnOp::RemoveXattr { o: o(), name: Bytes::copy_from_slice(name) })
    })?;
    for (offset, len) in holes.iter().copied().filter(|(offset, _)| *offset < kept) {
        ops.push(TxnOp::Zero { o: o(), offset, len: len.min(kept - offset) });
    }
    ops.push(TxnOp::Truncate { o: o(), size: chunk.size });
    Ok(ops)
}

/// The search for a lost block, after a read that has not found it in its own object.
#[derive(Debug)]
enum Search {
    /// The clone or head to read next, and the number of its failed reads.
    Next {
        snap: SnapId,
        failures: u32,
    },
    Found(Bytes),
    Failed,
}

/// The searches by object, offset and checksum. They are remembered because writes may overtake a chunk during each read.
#[derive(Debug, Default)]
pub struct OldBlocks(BTreeMap<(PgId, HObject, u64, u32), Search>);

impl OldBlocks {
    fn get(&self, id: &ChunkId, chunk: &Chunk) -> Option<&Search> {
        self.0.get(&(id.pg, id.object.clone(), chunk.offset, chunk.lost_checksum?))
    }

    /// Returns the clone or head in which to look for the chunk's lost block, unless that search has ended.
    pub fn search(&self, id: &ChunkId, chunk: &Chunk) -> Option<SnapId> {
        chunk.lost_checksum.and(chunk.lost.first())?;
        match self.get(id, chunk) {
            None => Some(id.object.snap),
            Some(Search::Next { snap, .. }) => Some(*snap),
            Some(Search::Failed | Search::Found(_)) => None,
        }
    }

    /// Puts the old block into the chunk, if it was found and counts as equal. Otherwise returns what is known of
    /// the chunk's lost block.
    pub fn rescue(
        &self,
        id: &ChunkId,
        chunk: &mut Chunk,
        trusts_checksums: bool,
    ) -> Option<Box<LostBlock>> {
        let block = self.lost_block(id, chunk)?;
        let is_equal = |old| counts_as_equal(old, block.checksum, trusts_checksums);
        if !matches!(self.get(id, chunk), Some(Search::Found(old)) if is_equal(old)) {
            return Some(block);
        }

        chunk.data = block.candidate;
        chunk.lost.clear();
        None
    }

    fn lost_block(&self, id: &ChunkId, chunk: &Chunk) -> Option<Box<LostBlock>> {
        let ([(offset, len)], Some(checksum)) = (&chunk.lost[..], chunk.lost_checksum) else {
            return None;
        };
        if !offset.is_multiple_of(BLOCK) || *len > BLOCK {
            return None;
        }
        let candidate = match self.get(id, chunk) {
            Some(Search::Found(block)) => block.slice(..*len as usize),
            _ => Bytes::new(),
        };
        Some(Box::new(LostBlock { checksum, candidate }))
    }

    /// Takes the result of a read. Returns true if the block stays as it is in the chunk's object.
    pub fn on_read(
        &mut self,
        read: &OldBlockRead,
        result: ReadResult,
        trusts_checksums: bool,
    ) -> bool {
        let OldBlockRead { id, chunk, snap, .. } = read;
        let Some(checksum) = chunk.lost_checksum else { return false };
        let key = (id.pg, id.object.clone(), chunk.offset, checksum);
        let failures = match self.0.get(&key) {
            Some(Search::Next { failures, .. }) => failures + 1,
            _ => 1,
        };
        let is_own = *snap == id.object.snap;
        // A hole is no candidate for a lost block, even if zeros have its CRC32C.
        let is_stored =
            |data: &ReadData| data.pieces.iter().any(|piece| matches!(piece, Piece::Data(_)));
        let search = match result.map(|data| (is_stored(&data), padded(data))) {
            Ok((_, block)) if counts_as_equal(&block, checksum, trusts_checksums) => match is_own {
                true => return true,
                false => Search::Found(block),
            },
            Ok((true, block)) if checksum::matches(&block, checksum) => Search::Found(block),
            Err(ReadError::Corrupt(Corrupt { expected, candidate: Some(block), .. }))
                if expected == checksum =>
            {
                Search::Found(*block)
            }
            Err(ReadError::Io { .. } | ReadError::Metadata { .. }) if failures < READS => {
                Search::Next { snap: *snap, failures }
            }
            _ if *snap == SnapId::HEAD => Search::Failed,
            _ => Search::Next { snap: SnapId::HEAD, failures: 0 },
        };
        self.0.insert(key, search);
        false
    }

    pub fn end_interval(&mut self, id: PgId) {
        self.0.retain(|(pg, ..), _| *pg != id);
    }
}

/// Returns whether `block` may be used in place of a lost one with the checksum `lost`.
pub fn counts_as_equal(block: &[u8], lost: u32, trusts_checksums: bool) -> bool {
    checksum::of(block) == lost || trusts_checksums && checksum::matches(block, lost)
}

/// A block as the store keeps it, with zeros after the end of its object.
fn padded(data: ReadData) -> Bytes {
    let mut block = Vec::from(data.into_bytes());
    block.resize(BLOCK as usize, 0);
    block.into()
}
