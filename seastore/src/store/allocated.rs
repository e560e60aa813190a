//! The space that one object occupies, as opposed to its size.

use super::{Miss, Store};
use crate::format::BLOCK;
use types::HObject;

impl Store {
    /// Bytes of the data blocks that `o` has in a range; holes do not count. A block that is shared
    /// with a clone counts for both objects.
    pub fn allocated_bytes(&self, o: &HObject, offset: u64, len: u64) -> Result<u64, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(0) };
        let end = offset.saturating_add(len).min(onode.size());
        if offset >= end {
            return Ok(0);
        }
        let mut blocks = 0;
        for run in onode.overlaps((offset / BLOCK) as u32, end.div_ceil(BLOCK) as u32) {
            let mut count = |block: Option<_>| blocks += block.is_some() as u64;
            self.meta.blocks(run.laddr, run.blocks as u64, &mut count)?;
        }
        Ok(blocks * BLOCK)
    }

    /// Bytes of the keys, the values and the header of the omap of `o`. This scans the whole omap.
    pub fn omap_bytes(&self, o: &HObject) -> Result<u64, Miss> {
        let mut bytes = self.onode(o)?.map_or(0, |onode| onode.info().omap_header_bytes as u64);
        self.omap_scan_lengths(o, None, b"", &mut |key, len| {
            bytes += (key.len() + len) as u64;
            true
        })?;
        Ok(bytes)
    }
}
