//! The part of a host that one OSD may use: its number of cores, its NUMA node, and its memory limit.
//!
//! An OSD cannot know how many others will be started, so it assumes one on every disk of its own class, and
//! takes an equal share of the CPUs.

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
        }
    }

    /// Returns the number of cores for an OSD on this device: a power of two, and 1 for a file.
    pub fn default_cores(&self, device: &Path) -> u16 {
        self.block_device(device).map_or(1, |device| self.cores_for(&device))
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
        let (major, minor) = runtime::device_class::split_device_number(metadata.rdev());
        let link = self.sys.join(format!("dev/block/{major}:{minor}"));
        link.canonicalize().ok().filter(|_| metadata.file_type().is_block_device())
    }

    fn cores_for(&self, device: &Path) -> u16 {
        let is_partition = device.join("partition").exists();
        let disk = if is_partition { device.parent().unwrap_or(device) } else { device };
        let node = self.node_of_directory(disk).filter(|node| !self.cpus_of_node(*node).is_empty());
        let cpus = node.map_or(usize::MAX, |node| self.cpus_of_node(node).len());
        let is_peer = |other: &PathBuf| {
            other.join("device").exists()
                && number(&other.join("size")) > Some(0)
                && cores_max(other) == cores_max(disk)
                && (node.is_none() || self.node_of_directory(other) == node)
        };
        let disks = children(&self.sys.join("block")).filter(is_peer).count().max(1);
        // A partition stands for as many OSDs as would fit on its disk.
        let sectors = |directory: &Path| number(&directory.join("size")).unwrap_or(1).max(1);
        let osds = disks * (sectors(disk) / sectors(device)).max(1) as usize;
        // One CPU is left for interrupts, monitors and clients.
        let share = (cpus.min(self.parallelism) - 1) / osds;
        1 << share.clamp(1, cores_max(disk)).ilog2()
    }

    fn node_of_directory(&self, device: &Path) -> Option<u32> {
        self.sys.join("devices/system/node/node1").exists().then_some(())?;
        let own_node = |directory: &Path| number(&directory.join("numa_node"));
        let node = device.ancestors().find_map(|directory| {
            if !has_prefix(directory, "nvme-subsys") {
                return own_node(directory);
            }
            // A multipath namespace lies below its subsystem, which has links to its controllers.
            let nodes: BTreeSet<u64> = children(directory).filter_map(|c| own_node(&c)).collect();
            nodes.first().copied().filter(|_| nodes.len() == 1)
        });
        node?.try_into().ok()
    }
}

/// Returns the number of cores beyond which a disk of this class is unlikely to keep up.
fn cores_max(disk: &Path) -> usize {
    match number(&disk.join("queue/rotational")) {
        Some(1) => 1,
        _ if has_prefix(disk, "nvme") => 8,
        // A logical volume is as fast as the disk below it.
        _ => children(&disk.join("slaves")).map(|below| cores_max(&below)).min().unwrap_or(2),
    }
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
        Host { sys: sys.into(), parallelism: allowed.len(), allowed, cgroups: String::new() }
    }

    #[test]
    fn osds_share_the_cpus_of_their_node() {
        let scratch = Scratch::new("host-cores");
        let sys = &scratch.0.canonicalize().unwrap();
        let nvme = add_disk(sys, "pci0/a", "nvme0n1", "0");
        let (ssd, hdd) = (add_disk(sys, "pci0/b", "sda", "0"), add_disk(sys, "pci0/c", "sdb", "1"));
        let cores = |cpus: &str, device: &Path| host(sys, cpus).cores_for(device);
        assert_eq!(["0", "0-1", "0-7", "0-63"].map(|cpus| cores(cpus, &nvme)), [1, 1, 4, 8]);
        assert_eq!([cores("0-63", &ssd), cores("0-63", &hdd)], [2, 1]);
        write(nvme.join("nvme0n1p1/partition"), "1");
        write(nvme.join("nvme0n1p1/size"), "1000");
        assert_eq!(cores("0-15", &nvme.join("nvme0n1p1")), 2);

        write(sys.join("devices/system/node/node0/cpulist"), "0-7,16-23\n");
        write(sys.join("devices/system/node/node1/cpulist"), "8-15,24-31\n");
        write(sys.join("devices/pci0/numa_node"), "0");
        write(sys.join("devices/virtual/nvme-subsys1/nvme1/numa_node"), "1");
        let far = ["nvme1n1", "nvme1n2", "nvme1n3", "nvme1n4"]
            .map(|name| add_disk(sys, "virtual/nvme-subsys1", name, "0"));
        assert_eq!([cores("0-31", &nvme), cores("0-31", &far[0])], [8, 2]);
        assert_eq!(host(sys, "0-31").node_of_directory(&far[0]), Some(1));
        assert_eq!(host(sys, "6-9").cpus_of_node(1), [8, 9]);
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_ancestors_counts() {
        let scratch = Scratch::new("host-memory");
        let host = Host { cgroups: "0::/a/b\n".into(), ..host(&scratch.0, "0") };
        write(scratch.0.join("fs/cgroup/a/b/memory.max"), "max\n");
        assert_eq!(host.memory_limit(), None);
        write(scratch.0.join("fs/cgroup/a/b/memory.high"), "3000\n");
        write(scratch.0.join("fs/cgroup/a/memory.max"), "2000\n");
        assert_eq!(host.memory_limit(), Some(2000));
    }
}
