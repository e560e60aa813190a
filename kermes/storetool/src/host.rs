//! The part of a host that one OSD may use: its number of cores, its NUMA node, and its memory.
//!
//! An OSD cannot know how many others will be started, so it assumes one on every disk but the system's. It shares the CPUs
//! equally with the disks of its own class and node, and half of the memory with all disks.

use runtime::device_traits::{disks_below, is_nvme};
use std::collections::BTreeSet;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// What the kernel reports about this host and this process.
pub struct Host {
    sys: PathBuf,
    /// The CPUs in the process's affinity mask.
    allowed: BTreeSet<usize>,
    /// How many CPUs the affinity mask and the cgroup's quota let the process use at once.
    parallelism: usize,
    /// The contents of /proc/self/cgroup.
    cgroups: String,
    /// The contents of /proc/meminfo.
    meminfo: String,
    /// The device number of the root file system.
    root: u64,
}

impl Host {
    pub fn current() -> Self {
        let status = read(Path::new("/proc/self/status"));
        let allowed = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        Self {
            sys: "/sys".into(),
            allowed: parse_cpu_list(allowed.unwrap_or_default()),
            parallelism: std::thread::available_parallelism().map_or(1, usize::from),
            cgroups: read(Path::new("/proc/self/cgroup")),
            meminfo: read(Path::new("/proc/meminfo")),
            root: std::fs::metadata("/").map_or(0, |root| root.dev()),
        }
    }

    /// Returns the number of cores for an OSD on this device: a power of two, and 1 for a file.
    pub fn default_cores(&self, device: &Path) -> u16 {
        self.block_device(device).map_or(1, |device| self.cores_for(&device))
    }

    /// Returns the bytes of memory for an OSD on this device, or `None` if no disk of the host holds it, as with a file.
    ///
    /// The other half of the memory is left to the kernel, monitors, gateways and virtual machines. Within a cgroup's limit,
    /// that limit is divided, because the other OSDs may be in the same cgroup.
    pub fn memory_share(&self, device: &Path) -> Option<u64> {
        self.memory_for(&self.block_device(device)?)
    }

    /// Returns the NUMA node that a block device is attached to, on a host with several nodes.
    pub fn node_of(&self, device: &Path) -> Option<u32> {
        self.node_of_directory(&self.block_device(device)?)
    }

    /// Returns the CPUs of a NUMA node that the process may use.
    pub fn cpus_of_node(&self, node: u32) -> Vec<usize> {
        let list = read(&self.sys.join(format!("devices/system/node/node{node}/cpulist")));
        parse_cpu_list(&list).intersection(&self.allowed).copied().collect()
    }

    /// Returns the lowest memory limit of the process's cgroup and its ancestors.
    pub fn memory_limit(&self) -> Option<u64> {
        let mut limits = Vec::new();
        for line in self.cgroups.lines() {
            let (mount, files, group): (_, &[&str], _) =
                match line.splitn(3, ':').collect::<Vec<_>>()[..] {
                    [_, "", group] => ("fs/cgroup", &["memory.max", "memory.high"], group),
                    [_, "memory", group] => ("fs/cgroup/memory", &["memory.limit_in_bytes"], group),
                    _ => continue,
                };
            for group in Path::new(group.trim_start_matches('/')).ancestors() {
                let directory = self.sys.join(mount).join(group);
                limits.extend(files.iter().filter_map(|file| number(&directory.join(file))));
            }
        }
        limits.into_iter().min()
    }

    /// Returns the directory in sysfs of a disk or a partition.
    fn block_device(&self, device: &Path) -> Option<PathBuf> {
        let metadata = std::fs::metadata(device).ok()?;
        self.directory_of(metadata.rdev()).filter(|_| metadata.file_type().is_block_device())
    }

    fn directory_of(&self, device_number: u64) -> Option<PathBuf> {
        let (major, minor) = runtime::device_class::split_device_number(device_number);
        self.sys.join(format!("dev/block/{major}:{minor}")).canonicalize().ok()
    }

    /// Returns how many OSDs like the one on `device` would fit on the disks that `is_peer` selects.
    fn osds_like(&self, device: &Path, is_peer: impl Fn(&Path) -> bool) -> usize {
        let own = disks_below(device);
        let system =
            self.directory_of(self.root).map(|root| disks_below(&root)).unwrap_or_default();
        let is_for_osds = |disk: &PathBuf| own.contains(disk) || !system.contains(disk);
        let disks = children(&self.sys.join("block")).filter(|disk| is_physical(disk));
        let disks = disks.filter(is_for_osds).filter(|disk| is_peer(disk)).count().max(1);
        // A partition or a logical volume stands for as many OSDs as would fit on its disk.
        let sectors = |directory: &Path| number(&directory.join("size")).unwrap_or(1).max(1);
        let on_each = own.first().map_or(1, |disk| sectors(disk) / sectors(device));
        disks * on_each.max(1) as usize
    }

    fn cores_for(&self, device: &Path) -> u16 {
        let node = self.node_of_directory(device).filter(|n| !self.cpus_of_node(*n).is_empty());
        let cpus = node.map_or(usize::MAX, |node| self.cpus_of_node(node).len());
        let (cpus, most) = (cpus.min(self.parallelism), cores_max(device));
        let osds = self.osds_like(device, |disk| {
            cores_max(disk) == most && (node.is_none() || self.node_of_directory(disk) == node)
        });
        // A core sleeps when it is idle, so several OSDs divide all CPUs. A single one leaves some to monitors and clients.
        let share = (cpus / osds).min(cpus - 1);
        1 << share.clamp(1, most).ilog2()
    }

    fn memory_for(&self, device: &Path) -> Option<u64> {
        // Loop devices and their like are not counted as disks, so any number of them would each take a share.
        disks_below(device).iter().all(|disk| is_physical(disk)).then_some(())?;
        let total = self.meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        let total = total.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10;
        let usable = total.min(self.memory_limit().unwrap_or(u64::MAX));
        Some(usable / 2 / self.osds_like(device, |_| true) as u64)
    }

    /// Returns the node to which all disks below a device are attached.
    fn node_of_directory(&self, device: &Path) -> Option<u32> {
        self.sys.join("devices/system/node/node1").exists().then_some(())?;
        let nodes: BTreeSet<_> =
            disks_below(device).iter().map(|disk| node_of_disk(disk)).collect();
        nodes.first().copied().flatten().filter(|_| nodes.len() == 1)
    }
}

fn node_of_disk(disk: &Path) -> Option<u32> {
    let own_node = |directory: &Path| number(&directory.join("numa_node"));
    let node = disk.ancestors().find_map(|directory| {
        if !has_prefix(directory, "nvme-subsys") {
            return own_node(directory);
        }
        // A multipath namespace lies below its subsystem, which has links to its controllers.
        let nodes: BTreeSet<u64> = children(directory).filter_map(|c| own_node(&c)).collect();
        nodes.first().copied().filter(|_| nodes.len() == 1)
    });
    node?.try_into().ok()
}

/// Whether an entry of /sys/block is a drive with a medium. With native NVMe multipath, each path of a drive is a further,
/// hidden entry.
fn is_physical(disk: &Path) -> bool {
    disk.join("device").exists()
        && number(&disk.join("size")) > Some(0)
        && number(&disk.join("hidden")) != Some(1)
}

/// Returns the number of cores beyond which the slowest disk below a device is unlikely to keep up.
fn cores_max(device: &Path) -> usize {
    let of_disk = |disk: &PathBuf| match number(&disk.join("queue/rotational")) {
        Some(1) => 1,
        _ if is_nvme(disk) => 8,
        _ => 2,
    };
    disks_below(device).iter().map(of_disk).min().unwrap_or(1)
}

fn has_prefix(path: &Path, prefix: &str) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
}

/// Returns the entries of a directory, with links resolved.
fn children(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.path().canonicalize().ok())
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// Returns the number in a file. The kernel's words for none, `max` and `-1`, are `None`.
fn number(path: &Path) -> Option<u64> {
    read(path).trim().parse().ok()
}

/// Parses a list such as `0-3,8`.
pub fn parse_cpu_list(list: &str) -> BTreeSet<usize> {
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(first.parse::<usize>().ok()?..=last.parse().ok()?)
    };
    list.trim().split(',').filter_map(range).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::tests::Scratch;
    use std::os::unix::fs::symlink;

    fn write(path: PathBuf, text: &str) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    /// Adds a disk below `parent` to a mock of sysfs.
    fn add_disk(sys: &Path, parent: &str, name: &str, rotational: &str) -> PathBuf {
        let disk = sys.join("devices").join(parent).join(name);
        write(disk.join("size"), "4000");
        write(disk.join("device/model"), "");
        write(disk.join("queue/rotational"), rotational);
        std::fs::create_dir_all(sys.join("block")).unwrap();
        symlink(&disk, sys.join("block").join(name)).unwrap();
        disk
    }

    fn host(sys: &Path, cpus: &str) -> Host {
        let allowed = parse_cpu_list(cpus);
        Host {
            sys: sys.into(),
            parallelism: allowed.len(),
            allowed,
            cgroups: "0::/osds/one\n".into(),
            meminfo: "MemTotal:       268435456 kB\nMemFree:         1000 kB\n".into(),
            root: 0,
        }
    }

    /// Adds a device of the device mapper over `lower`.
    fn add_mapped(sys: &Path, name: &str, sectors: &str, lower: &Path) -> PathBuf {
        let mapped = sys.join("devices/virtual/block").join(name);
        write(mapped.join("size"), sectors);
        std::fs::create_dir(mapped.join("slaves")).unwrap();
        symlink(lower, mapped.join("slaves/lower")).unwrap();
        symlink(&mapped, sys.join("block").join(name)).unwrap();
        mapped
    }

    /// Adds eight multipath drives and a system disk with the root file system, 0:0. Returns the first drive.
    fn add_server(sys: &Path) -> PathBuf {
        let system = add_disk(sys, "pci0/boot", "nvme9n1", "0");
        std::fs::create_dir_all(sys.join("dev/block")).unwrap();
        symlink(add_mapped(sys, "dm-9", "3000", &system), sys.join("dev/block/0:0")).unwrap();
        let drives = [0, 1, 2, 3, 4, 5, 6, 7].map(|n| {
            let path = add_disk(sys, &format!("pci0/nvme{n}"), &format!("nvme{n}c{n}n1"), "0");
            write(path.join("hidden"), "1");
            let drive =
                add_disk(sys, &format!("virtual/nvme-subsys{n}"), &format!("nvme{n}n1"), "0");
            symlink(path.parent().unwrap(), drive.with_file_name(format!("nvme{n}"))).unwrap();
            drive
        });
        drives[0].clone()
    }

    #[test]
    fn neither_the_paths_of_a_drive_nor_the_system_disk_take_a_share() {
        let scratch = Scratch::new("host-multipath");
        let sys = &scratch.0.path().canonicalize().unwrap();
        let drive = add_server(sys);
        assert_eq!(host(sys, "0-63").cores_for(&drive), 8);
        assert_eq!(host(sys, "0-63").memory_for(&drive), Some(16 << 30));
    }

    #[test]
    fn a_mapped_device_has_the_node_and_the_shares_of_its_disk() {
        let scratch = Scratch::new("host-mapped");
        let sys = &scratch.0.path().canonicalize().unwrap();
        let drive = add_server(sys);
        write(sys.join("devices/system/node/node1/cpulist"), "32-63\n");
        (0..8).for_each(|n| write(sys.join(format!("devices/pci0/nvme{n}/numa_node")), "1"));
        let whole = add_mapped(sys, "dm-0", "3990", &drive);
        let half = add_mapped(sys, "dm-2", "1980", &add_mapped(sys, "dm-1", "1990", &drive));
        let host = host(sys, "0-63");
        let found =
            |it: &Path| (host.node_of_directory(it), host.cores_for(it), host.memory_for(it));
        assert_eq!(found(&whole), (Some(1), 4, Some(16 << 30)));
        assert_eq!(found(&half), (Some(1), 2, Some(8 << 30)));
    }

    #[test]
    fn osds_divide_the_limit_of_their_cgroup_and_a_loop_device_has_no_share() {
        let scratch = Scratch::new("host-share");
        let sys = &scratch.0.path().canonicalize().unwrap();
        let drive = add_server(sys);
        write(sys.join("fs/cgroup/osds/memory.max"), &(96_u64 << 30).to_string());
        assert_eq!(host(sys, "0").memory_for(&drive), Some(6 << 30));
        write(sys.join("devices/virtual/block/loop0/size"), "4000");
        assert_eq!(host(sys, "0").memory_for(&sys.join("devices/virtual/block/loop0")), None);
    }

    #[test]
    fn osds_share_the_cpus_of_their_node() {
        let scratch = Scratch::new("host-cores");
        let sys = &scratch.0.path().canonicalize().unwrap();
        let nvme = add_disk(sys, "pci0/a", "nvme0n1", "0");
        let (ssd, hdd) = (add_disk(sys, "pci0/b", "sda", "0"), add_disk(sys, "pci0/c", "sdb", "1"));
        let cores = |cpus: &str, device: &Path| host(sys, cpus).cores_for(device);
        assert_eq!(["0", "0-1", "0-7", "0-63"].map(|cpus| cores(cpus, &nvme)), [1, 1, 4, 8]);
        assert_eq!([cores("0-63", &ssd), cores("0-63", &hdd)], [2, 1]);
        write(nvme.join("nvme0n1p1/partition"), "1");
        write(nvme.join("nvme0n1p1/size"), "1000");
        assert_eq!(cores("0-15", &nvme.join("nvme0n1p1")), 4);

        write(sys.join("devices/system/node/node0/cpulist"), "0-7,16-23\n");
        write(sys.join("devices/system/node/node1/cpulist"), "8-15,24-31\n");
        write(sys.join("devices/pci0/numa_node"), "0");
        write(sys.join("devices/virtual/nvme-subsys1/nvme1/numa_node"), "1");
        let far = ["nvme1n1", "nvme1n2", "nvme1n3", "nvme1n4"]
            .map(|name| add_disk(sys, "virtual/nvme-subsys1", name, "0"));
        assert_eq!([cores("0-31", &nvme), cores("0-31", &far[0])], [8, 4]);
        assert_eq!(host(sys, "0-31").node_of_directory(&far[0]), Some(1));
        assert_eq!(host(sys, "6-9").cpus_of_node(1), [8, 9]);
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_ancestors_counts() {
        let scratch = Scratch::new("host-memory");
        let host = Host { cgroups: "0::/a/b\n".into(), ..host(scratch.0.path(), "0") };
        write(scratch.0.path().join("fs/cgroup/a/b/memory.max"), "max\n");
        assert_eq!(host.memory_limit(), None);
        write(scratch.0.path().join("fs/cgroup/a/b/memory.high"), "3000\n");
        write(scratch.0.path().join("fs/cgroup/a/memory.max"), "2000\n");
        assert_eq!(host.memory_limit(), Some(2000));
    }
}
