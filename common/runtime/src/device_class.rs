//! What kind of device a store lies on, for CRUSH: told by the kernel in sysfs.

use crate::device_traits::{disk_folder, disks_below, is_nvme};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

/// What is taken where the kernel says nothing: files on a network or in memory.
const UNKNOWN: &str = "ssd";

/// `hdd` for what rotates, `nvme` by the kernel's name of the disk, else `ssd`. For a file that of
/// the block device under its file system. A mapped device, as of dm-crypt or LVM, is `nvme` if all disks below it are.
pub fn device_class(path: &Path) -> &'static str {
    let Ok(meta) = std::fs::metadata(path) else { return UNKNOWN };
    let number = if meta.file_type().is_block_device() { meta.rdev() } else { meta.dev() };
    class_of(Path::new("/sys"), libc::major(number), libc::minor(number)).unwrap_or(UNKNOWN)
}

/// Returns the major and minor number of a device.
pub fn split_device_number(number: u64) -> (u32, u32) {
    (libc::major(number), libc::minor(number))
}

/// `None` if there is no such block device.
fn class_of(sys: &Path, major: u32, minor: u32) -> Option<&'static str> {
    let disk = disk_folder(sys, major, minor)?;
    let rotates = std::fs::read_to_string(disk.join("queue/rotational")).ok()?;
    Some(match rotates.trim() {
        "1" => "hdd",
        _ if disks_below(&disk).iter().all(|below| is_nvme(below)) => "nvme",
        _ => "ssd",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{create_dir_all, write};
    use std::os::unix::fs::symlink;

    #[test]
    fn the_kernel_says_what_rotates() {
        let sys = std::env::temp_dir().join(format!("kermes-sysfs-{}", std::process::id()));
        create_dir_all(sys.join("dev/block")).unwrap();
        for (disk, rotates) in [
            ("sda", "1\n"),
            ("sdb", "0\n"),
            ("nvme0n1", "0\n"),
            ("dm-0", "0\n"),
            ("dm-1", "0\n"),
            ("dm-2", "0\n"),
        ] {
            let queue = sys.join("block").join(disk).join("queue");
            create_dir_all(&queue).unwrap();
            write(queue.join("rotational"), rotates).unwrap();
        }
        create_dir_all(sys.join("block/nvme0n1/nvme0n1p1")).unwrap();
        create_dir_all(sys.join("block/odd")).unwrap();
        write(sys.join("block/nvme0n1/nvme0n1p1/partition"), "1\n").unwrap();
        // dm-1 encrypts the logical volume dm-0, and dm-2 spans two kinds of disk.
        let layers =
            [("dm-0", "nvme0n1/nvme0n1p1"), ("dm-1", "dm-0"), ("dm-2", "dm-0"), ("dm-2", "sdb")];
        for (index, (upper, lower)) in layers.into_iter().enumerate() {
            let slaves = sys.join("block").join(upper).join("slaves");
            create_dir_all(&slaves).unwrap();
            symlink(sys.join("block").join(lower), slaves.join(index.to_string())).unwrap();
        }
        let disks = ["sda", "sdb", "nvme0n1", "nvme0n1/nvme0n1p1", "dm-1", "dm-2", "odd"];
        for (minor, disk) in disks.into_iter().enumerate() {
            let link = sys.join(format!("dev/block/8:{minor}"));
            symlink(Path::new("../../block").join(disk), link).unwrap();
        }
        let classes: Vec<_> = (0..8).map(|minor| class_of(&sys, 8, minor)).collect();
        std::fs::remove_dir_all(&sys).unwrap();
        let (hdd, ssd, nvme) = (Some("hdd"), Some("ssd"), Some("nvme"));
        assert_eq!(classes, [hdd, ssd, nvme, nvme, nvme, ssd, None, None]);
    }

    #[test]
    fn files_without_a_device_are_ssd() {
        assert_eq!(device_class(Path::new("/proc/self/stat")), "ssd");
        assert_eq!(device_class(Path::new("/nowhere")), "ssd");
    }
}
