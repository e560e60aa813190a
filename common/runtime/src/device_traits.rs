//! What the kernel says of a disk: when a write is durable, and what else it can do. From sysfs.

use std::collections::BTreeSet;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// How a write becomes durable on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteCache {
    /// There is none, or it survives a power cut: a write is durable when it completes.
    WriteThrough,
    /// A write that asks for it passes the cache by (force unit access).
    Fua,
    /// The cache has to be flushed after the write.
    Flush,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zoned {
    No,
    HostAware,
    HostManaged,
}

/// One disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Traits {
    /// The kernel's name of it, `nvme0n1`. A mapped device also names the disks below it: `dm-1 over nvme0n1`.
    pub disk: String,
    pub cache: WriteCache,
    pub zoned: Zoned,
    /// Bytes; 0 if the disk discards nothing.
    pub discard_bytes: u64,
    /// Bytes of the least request.
    pub logical_block_bytes: u64,
    pub rotates: bool,
    /// Zones that may be begun and not full at once; 0 without a bound, and without zones.
    pub active_zones_max: u32,
    /// The indirection unit in bytes, if the flash maps more than 4 KiB at a time, as large QLC drives do. The drive
    /// rewrites a whole unit for each smaller write.
    pub coarse_unit_bytes: Option<u64>,
}

impl std::fmt::Display for Traits {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let cache = match self.cache {
            WriteCache::WriteThrough => "write through",
            WriteCache::Fua => "volatile cache with FUA",
            WriteCache::Flush => "volatile cache without FUA",
        };
        write!(f, "{}: {cache}, blocks of {} bytes", self.disk, self.logical_block_bytes)?;
        match self.discard_bytes {
            0 => write!(f, ", no discard")?,
            bytes => write!(f, ", discards {bytes} bytes and up")?,
        }
        if let Some(bytes) = self.coarse_unit_bytes {
            write!(f, ", indirection unit of {bytes} bytes")?;
        }
        if self.rotates {
            write!(f, ", rotational")?;
        }
        match self.zoned {
            Zoned::No => Ok(()),
            Zoned::HostAware => write!(f, ", zoned (host aware)"),
            Zoned::HostManaged => write!(f, ", zoned (host managed)"),
        }
    }
}

/// The disk that `path` is, or for a file that under its file system. `None` where the kernel does
/// not say: files on a network or in memory, file systems over several disks.
pub fn of_path(path: &Path) -> Option<Traits> {
    let meta = std::fs::metadata(path).ok()?;
    let number = if meta.file_type().is_block_device() { meta.rdev() } else { meta.dev() };
    Traits::read(&disk_folder(Path::new("/sys"), libc::major(number), libc::minor(number))?)
}

/// The disk's folder under `sys`; for a partition that of its disk, which has the queue. `None` if
/// there is no such block device.
pub(crate) fn disk_folder(sys: &Path, major: u32, minor: u32) -> Option<PathBuf> {
    let device = sys.join(format!("dev/block/{major}:{minor}")).canonicalize().ok()?;
    device.ancestors().take(2).find(|d| d.join("queue").is_dir()).map(Path::to_path_buf)
}

/// Returns the directories in sysfs of the physical disks that hold a block device, given its own directory. It follows
/// partitions, dm-crypt, LVM and md to any depth. A whole disk is its own result.
pub fn disks_below(device: &Path) -> BTreeSet<PathBuf> {
    let is_partition = device.join("partition").exists();
    let disk = device.parent().filter(|_| is_partition).unwrap_or(device);
    let slaves = std::fs::read_dir(disk.join("slaves")).into_iter().flatten().flatten();
    let slaves = slaves.filter_map(|entry| entry.path().canonicalize().ok());
    let below: BTreeSet<PathBuf> = slaves.flat_map(|slave| disks_below(&slave)).collect();
    if below.is_empty() { [disk.to_owned()].into() } else { below }
}

/// Whether this is the directory of an NVMe namespace.
pub fn is_nvme(disk: &Path) -> bool {
    disk.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"nvme"))
}

/// Returns the indirection unit of a physical disk, if it is coarse.
///
/// Linux shows an NVMe drive's preferred write granularity as its minimum I/O size. Coarse drives have 16 to 64 KiB. Larger
/// values, and the optimal I/O size, are hints that drives with a unit of 4 KiB give too.
pub fn coarse_unit_bytes(disk: &Path) -> Option<u64> {
    let text = std::fs::read_to_string(disk.join("queue/minimum_io_size")).ok()?;
    text.trim().parse().ok().filter(|bytes| is_nvme(disk) && (16 << 10..=64 << 10).contains(bytes))
}

impl Traits {
    /// `None` unless it says how writes are cached. What else is missing is taken as plain: older
    /// kernels do not have all of it.
    fn read(disk: &Path) -> Option<Self> {
        let text = |name: &str| {
            let text = std::fs::read_to_string(disk.join("queue").join(name)).ok()?;
            Some(text.trim().to_owned())
        };
        let number = |name: &str| text(name)?.parse::<u64>().ok();
        let cache = match text("write_cache")?.as_str() {
            "write through" => WriteCache::WriteThrough,
            _ if number("fua") == Some(1) => WriteCache::Fua,
            _ => WriteCache::Flush,
        };
        let zoned = match text("zoned").as_deref() {
            Some("host-managed") => Zoned::HostManaged,
            Some("host-aware") => Zoned::HostAware,
            _ => Zoned::No,
        };
        // A disk without discard may still name a granularity.
        let discards = number("discard_max_bytes").is_none_or(|max| max > 0);
        // The queue of a mapped device combines the limits of those below, and has the cache and the discards that it
        // really passes on. Its minimum I/O size may be a RAID's chunk, so the unit comes from the disks.
        let below = disks_below(disk);
        let name_of = |disk: &Path| Some(disk.file_name()?.to_string_lossy().into_owned());
        let mut name = name_of(disk)?;
        if !below.contains(disk) {
            let names: Vec<String> = below.iter().filter_map(|disk| name_of(disk)).collect();
            name = format!("{name} over {}", names.join(" and "));
        }
        Some(Self {
            disk: name,
            cache,
            zoned,
            discard_bytes: number("discard_granularity").filter(|_| discards).unwrap_or(0),
            logical_block_bytes: number("logical_block_size").unwrap_or(512),
            rotates: number("rotational") == Some(1),
            active_zones_max: number("max_active_zones").unwrap_or(0) as u32,
            coarse_unit_bytes: below.iter().filter_map(|disk| coarse_unit_bytes(disk)).max(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{create_dir_all, remove_dir_all, write};
    use std::os::unix::fs::symlink;

    /// A folder as sysfs has it, of one disk with a partition: 8:0 and 8:1.
    fn recorded(name: &str, queue: &[(&str, &str)]) -> PathBuf {
        let sys = std::env::temp_dir().join(format!("kermes-traits-{name}-{}", std::process::id()));
        let disk = sys.join("devices/pci0000:00/block").join(name);
        create_dir_all(disk.join("queue")).unwrap();
        create_dir_all(disk.join("part1")).unwrap();
        create_dir_all(sys.join("dev/block")).unwrap();
        for (file, text) in queue {
            write(disk.join("queue").join(file), format!("{text}\n")).unwrap();
        }
        symlink(&disk, sys.join("dev/block/8:0")).unwrap();
        symlink(disk.join("part1"), sys.join("dev/block/8:1")).unwrap();
        sys
    }

    fn read(name: &str, queue: &[(&str, &str)]) -> Option<Traits> {
        let sys = recorded(name, queue);
        let of = |minor| Traits::read(&disk_folder(&sys, 8, minor)?);
        let (disk, partition) = (of(0), of(1));
        assert_eq!(disk_folder(&sys, 8, 2), None);
        remove_dir_all(&sys).unwrap();
        assert_eq!(disk, partition);
        disk
    }

    #[test]
    fn a_virtio_disk_has_to_be_flushed() {
        let queue = [
            ("write_cache", "write back"),
            ("fua", "0"),
            ("discard_granularity", "4096"),
            ("discard_max_bytes", "1073741824"),
            ("rotational", "1"),
            ("logical_block_size", "512"),
            ("zoned", "none"),
        ];
        let traits = read("vda", &queue).unwrap();
        let expected = Traits {
            disk: "vda".into(),
            cache: WriteCache::Flush,
            zoned: Zoned::No,
            discard_bytes: 4096,
            logical_block_bytes: 512,
            rotates: true,
            active_zones_max: 0,
            coarse_unit_bytes: None,
        };
        assert_eq!(traits, expected);
        assert_eq!(
            traits.to_string(),
            "vda: volatile cache without FUA, blocks of 512 bytes, discards 4096 bytes and up, \
             rotational"
        );
    }

    #[test]
    fn an_nvme_disk_has_fua_or_no_volatile_cache() {
        let queue = |cache: &'static str, fua: &'static str| {
            [
                ("write_cache", cache),
                ("fua", fua),
                ("discard_granularity", "512"),
                ("discard_max_bytes", "2199023255040"),
                ("rotational", "0"),
                ("logical_block_size", "4096"),
                ("zoned", "none"),
            ]
        };
        let cache = |text, fua| read("nvme0n1", &queue(text, fua)).unwrap().cache;
        assert_eq!(cache("write back", "1"), WriteCache::Fua);
        // The kernel goes on saying what the disk could do after the cache was called safe.
        assert_eq!(cache("write through", "1"), WriteCache::WriteThrough);
        assert_eq!(cache("write through", "0"), WriteCache::WriteThrough);
        let traits = read("nvme0n1", &queue("write through", "1")).unwrap();
        assert_eq!(
            traits.to_string(),
            "nvme0n1: write through, blocks of 4096 bytes, discards 512 bytes and up"
        );
    }

    #[test]
    fn only_the_write_granularity_of_coarse_flash_is_an_indirection_unit() {
        let unit = |name, bytes| {
            let queue = [("write_cache", "write through"), ("minimum_io_size", bytes)];
            read(name, &queue).unwrap().coarse_unit_bytes
        };
        let units = ["4096", "16384", "65536", "262144"].map(|bytes| unit("nvme7n1", bytes));
        assert_eq!(units, [None, Some(16384), Some(65536), None]);
        assert_eq!(unit("sdz", "65536"), None, "the stripe of a RAID controller");
    }

    #[test]
    fn an_encrypted_volume_has_its_own_queue_and_the_unit_of_its_disk() {
        let sys = recorded("nvme8n1", &[("minimum_io_size", "16384")]);
        let partition = sys.join("dev/block/8:1").canonicalize().unwrap();
        write(partition.join("partition"), "1\n").unwrap();
        let [volume, encrypted] =
            ["dm-0", "dm-1"].map(|name| sys.join("devices/virtual").join(name));
        for (upper, lower) in [(&volume, &partition), (&encrypted, &volume)] {
            create_dir_all(upper.join("slaves")).unwrap();
            create_dir_all(upper.join("queue")).unwrap();
            write(upper.join("queue/write_cache"), "write back\n").unwrap();
            symlink(lower, upper.join("slaves/lower")).unwrap();
        }
        let text = Traits::read(&encrypted).unwrap().to_string();
        remove_dir_all(&sys).unwrap();
        assert_eq!(
            text,
            "dm-1 over nvme8n1: volatile cache without FUA, blocks of 512 bytes, no discard, \
             indirection unit of 16384 bytes"
        );
    }

    #[test]
    fn zones_and_missing_discard_are_told() {
        let queue = [
            ("write_cache", "write back"),
            ("fua", "1"),
            ("discard_granularity", "4096"),
            ("discard_max_bytes", "0"),
            ("rotational", "1"),
            ("logical_block_size", "4096"),
            ("zoned", "host-managed"),
        ];
        let traits = read("sda", &queue).unwrap();
        assert_eq!((traits.zoned, traits.discard_bytes), (Zoned::HostManaged, 0));
        assert_eq!(
            traits.to_string(),
            "sda: volatile cache with FUA, blocks of 4096 bytes, no discard, rotational, zoned \
             (host managed)"
        );
    }

    #[test]
    fn what_is_not_said_is_taken_as_plain() {
        let traits = read("loop0", &[("write_cache", "write back")]).unwrap();
        let expected = Traits {
            disk: "loop0".into(),
            cache: WriteCache::Flush,
            zoned: Zoned::No,
            discard_bytes: 0,
            logical_block_bytes: 512,
            rotates: false,
            active_zones_max: 0,
            coarse_unit_bytes: None,
        };
        assert_eq!(traits, expected);
        assert_eq!(read("odd", &[]), None);
        assert_eq!(of_path(Path::new("/proc/self/stat")), None);
    }
}
