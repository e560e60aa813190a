//! The end of an OSD's disk: both of its ends are cleared, which removes the superblocks or the LUKS keys.
//! The data in between are overwritten only before the disk is encrypted.

use crate::device::{check_not_reused, open_device, read_superblock};
use crate::label::{HEADER_BYTES, Label};
use anyhow::ensure;
use std::path::Path;
use types::node::{BLOCK_SIZE, aligned_buf};
use types::zone::ZoneOp;

/// An erased disk that was not encrypted has this in its second block, so that [`has_old_data`] cannot miss its data.
const REMAINS: &[u8] = b"Kermes: the old data of this disk have not been overwritten.\n";
/// [`has_old_data`] reads this much at the start of a disk, and this many blocks of the rest.
const START_BYTES: u64 = 64 << 20;
const SAMPLES: u64 = 1024;
/// One request of [`overwrite`], which cannot be interrupted.
const CHUNK_BYTES: u64 = 256 << 20;

/// Makes a disk blank, if it has this label and has not been put to another use.
///
/// The first block goes last, so an interrupted call leaves the label by which the next one finds the disk.
pub fn erase(path: &Path, label: &Label) -> anyhow::Result<()> {
    if label.is_encrypted {
        crate::luks::close(label.uuid)?;
    }
    let device = open_device(path)?;
    ensure!(Label::read(path)? == Some(*label), "it is not the disk of osd.{}", label.osd);
    if label.is_encrypted {
        crate::luks::check_not_reused(&device)?;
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
        if offset == block && !label.is_encrypted {
            zeros[..REMAINS.len()].copy_from_slice(REMAINS);
        }
        device.write(offset, &zeros, true)?;
    }
    Ok(())
}

/// Whether a blank disk has been used. This is certain for one that [`erase`] has made blank, and a sample of any other.
pub fn has_old_data(path: &Path) -> anyhow::Result<bool> {
    let (device, block) = (open_device(path)?, BLOCK_SIZE as u64);
    let samples = (0..SAMPLES).map(|n| (device.size() / block * n / SAMPLES * block, block));
    for (offset, size) in std::iter::once((0, START_BYTES.min(device.size()))).chain(samples) {
        if device
            .read(offset, size as usize)?
            .chunks(BLOCK_SIZE)
            .any(|read| read != [0; BLOCK_SIZE])
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Fills a blank disk with zeros, and reports the percentage that is done. After an interruption it still [`has_old_data`].
pub fn overwrite(path: &Path, mut progress: impl FnMut(u64)) -> anyhow::Result<()> {
    let (device, block) = (open_device(path)?, BLOCK_SIZE as u64);
    crate::mkfs::check_blank(&device, path)?;
    let mut mark = aligned_buf(BLOCK_SIZE);
    mark.extend_from_slice(REMAINS);
    mark.resize(BLOCK_SIZE, 0);
    device.write(block, &mark, true)?;
    for offset in (2 * block..device.size()).step_by(CHUNK_BYTES as usize) {
        progress(offset * 100 / device.size());
        device.zero(offset, CHUNK_BYTES.min(device.size() - offset))?;
    }
    device.flush()?;
    device.zero(0, 2 * block)?;
    Ok(device.flush()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::tests::Scratch;
    use types::Fsid;

    #[test]
    fn an_erased_disk_has_old_data_until_all_of_it_is_overwritten() {
        let scratch = Scratch::new("overwrite");
        let path = scratch.0.path().join("disk");
        scratch.store("disk", 7);
        assert!(overwrite(&path, |_| {}).is_err());
        // No sample is there.
        let offsets = [START_BYTES + 8192, CHUNK_BYTES + 4096, CHUNK_BYTES + 8192];
        offsets.iter().for_each(|offset| scratch.overwrite("disk", *offset, b"secret"));
        erase(&path, &Label::read(&path).unwrap().unwrap()).unwrap();
        assert!(has_old_data(&path).unwrap());
        std::panic::catch_unwind(|| overwrite(&path, |percent| assert_eq!(percent, 0)))
            .unwrap_err();
        assert!(has_old_data(&path).unwrap());
        overwrite(&path, |_| {}).unwrap();
        assert!(!has_old_data(&path).unwrap());
        for offset in offsets {
            assert_eq!(open_device(&path).unwrap().read(offset, BLOCK_SIZE).unwrap()[..6], [0; 6]);
        }
        scratch.overwrite("disk", CHUNK_BYTES, b"of another program");
        assert!(has_old_data(&path).unwrap());
    }

    #[test]
    fn only_the_disk_with_the_label_is_erased() {
        let scratch = Scratch::new("label-erase");
        let path = scratch.0.path().join("disk");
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
