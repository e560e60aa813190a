//! The end of an OSD's disk: both of its ends are cleared, which removes the superblocks or the LUKS keys.

use crate::device::{check_not_reused, open_device, read_block, read_superblock};
use crate::label::{HEADER_BYTES, Label};
use anyhow::{Context, ensure};
use runtime::signatures;
use std::path::Path;
use types::node::{BLOCK_SIZE, aligned_buf};
use types::zone::ZoneOp;

/// Makes a disk blank, if it has this label and has not been put to another use.
///
/// The first block goes last, so an interrupted call leaves the label by which the next one finds the disk.
pub fn erase(path: &Path, label: &Label) -> anyhow::Result<()> {
    if label.is_encrypted {
        crate::luks::close(label)?;
    }
    let device = open_device(path)?;
    let first = read_block(&device, 0).context("cannot read the label")?;
    ensure!(Label::decode(&first) == Some(*label), "it is not the disk of osd.{}", label.osd);
    if label.is_encrypted {
        let other = signatures::find(&device)?.into_iter().find(|s| s.kind != "crypto_LUKS");
        other.map_or(Ok(()), |other| Err(anyhow::anyhow!("it also holds {other}")))?;
    } else {
        check_not_reused(&device, &read_superblock(&device)?)?;
    }
    if let Some(zones) = device.zones() {
        let whole = device.size() / zones.bytes * zones.bytes;
        device.zone_op(zones.bytes, whole - zones.bytes, ZoneOp::Reset)?;
        device.zone_op(0, zones.bytes, ZoneOp::Reset)?;
        return Ok(device.flush()?);
    }
    let (block, size) = (BLOCK_SIZE as u64, HEADER_BYTES.min(device.size() / 2));
    let size = size / block * block;
    for (offset, size) in [(device.size() - size, size), (block, size - block), (0, block)] {
        let mut zeros = aligned_buf(size as usize);
        zeros.resize(size as usize, 0);
        device.write(offset, &zeros, true)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::tests::Scratch;
    use types::Fsid;

    #[test]
    fn only_the_disk_with_the_label_is_erased() {
        let scratch = Scratch::new("label-erase");
        let path = scratch.0.join("disk");
        scratch.store("disk", 7);
        let label = Label::read(&path).unwrap().unwrap();
        assert!(erase(&path, &Label { uuid: Fsid([9; 16]), ..label }).is_err());
        assert!(crate::check_unused(&path).is_err());
        erase(&path, &label).unwrap();
        crate::check_unused(&path).unwrap();

        // A partitioning tool keeps the first bytes of a disk, and the label with them.
        scratch.store("disk", 7);
        let label = Label::read(&path).unwrap().unwrap();
        scratch.overwrite("disk", 446, &[0, 0, 0, 0, 0x83, 0, 0, 0, 0, 8, 0, 0, 0, 0, 1, 0]);
        scratch.overwrite("disk", 510, &[0x55, 0xaa]);
        let before = std::fs::metadata(&path).unwrap().modified().unwrap();
        assert!(erase(&path, &label).is_err());
        assert_eq!(std::fs::metadata(&path).unwrap().modified().unwrap(), before);
    }
}
