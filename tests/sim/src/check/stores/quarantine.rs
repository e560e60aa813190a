//! What `kermes store accept-blocks` does, for all objects of a disk.

use super::Mounted;
use crate::disk::Disk;
use seastore::{Corrupt, ReadError, TxnOp};
use types::node::BLOCK_SIZE;
use types::{HObject, PoolId};

/// Makes the quarantined blocks of a stopped OSD readable.
pub(crate) fn accept_blocks(mut disk: Disk) -> Result<Disk, String> {
    let superblock = disk.superblock().map_err(|e| e.to_string())?;
    for shard in 0..superblock.shards {
        let mut mounted = Mounted::open(disk, superblock, shard)?;
        let first = HObject::lower_bound(PoolId(0), 0);
        for o in mounted.look(|store| store.list(&first, &HObject::max(), usize::MAX))? {
            let size = mounted.look(|store| store.stat(&o))?.map_or(0, |stat| stat.size);
            for offset in (0..size).step_by(BLOCK_SIZE) {
                if let Err(ReadError::Corrupt(Corrupt { candidate: Some(mut data), .. })) =
                    mounted.read_range(&o, offset, BLOCK_SIZE as u64)
                {
                    data.truncate((size - offset) as usize);
                    mounted.commit(vec![TxnOp::Write { o: o.clone(), offset, data: *data }])?;
                }
            }
        }
        disk = mounted.disk;
    }
    Ok(disk)
}
