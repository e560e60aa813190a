//! The disks that `kermes osd add --all` considers.
//!
//! These are whole, fixed disks inside the host. A blank disk on a storage network may be another host's, or an
//! image of this very cluster, so it has to be named.

use std::path::{Path, PathBuf};

/// How the names in a disk's sysfs path begin if it is attached by USB, iSCSI, Fibre Channel or NVMe over Fabrics.
const EXTERNAL: [&str; 4] = ["usb", "session", "rport-", "nvme-fabrics"];

/// Returns their device nodes, whatever they hold. `sys` is the root of sysfs.
pub fn candidates(sys: &Path) -> Vec<PathBuf> {
    let disks = entries(&sys.join("block")).filter(|disk| is_candidate(sys, disk));
    let names = disks.filter_map(|disk| Some(disk.file_name()?.to_str()?.replace('!', "/")));
    let mut nodes: Vec<PathBuf> = names.map(|name| Path::new("/dev").join(name)).collect();
    nodes.sort();
    nodes
}

fn is_candidate(sys: &Path, disk: &Path) -> bool {
    let reads = |name: &str, value: &str| {
        std::fs::read_to_string(disk.join(name)).is_ok_and(|text| text.trim() == value)
    };
    // A multipath namespace lies below its subsystem, which has links to its controllers.
    let is_external = |path: &Path| {
        let names = path.strip_prefix(sys).unwrap_or(path).iter().filter_map(|name| name.to_str());
        names.into_iter().any(|name| EXTERNAL.iter().any(|start| name.starts_with(start)))
    };
    let subsystem = disk.parent().filter(|parent| parent.join("subsysnqn").exists());
    disk.join("device").exists()
        && !["removable", "ro", "hidden"].iter().any(|name| reads(name, "1"))
        && !reads("size", "0")
        && !storetool::must_not_be_read(disk)
        && !is_external(disk)
        && !subsystem.into_iter().flat_map(entries).any(|controller| is_external(&controller))
}

/// The entries of a directory, with links resolved.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.path().canonicalize().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn only_fixed_local_disks_are_candidates() {
        let sys = std::env::temp_dir().join(format!("kermes-unused-{}", std::process::id()));
        std::fs::create_dir_all(sys.join("block")).unwrap();
        let sys = sys.canonicalize().unwrap();
        let write = |path: PathBuf, text: &str| {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        for (path, flag) in [
            ("pci0/nvme/nvme0/nvme0n1", "device/model"),
            ("pci0/ata1/host0/block/sda", "device/model"),
            ("virtual/nvme-subsystem/nvme-subsys1/nvme1n1", "device/model"),
            ("virtual/nvme-subsystem/nvme-subsys2/nvme2n1", "device/model"),
            ("virtual/nvme-fabrics/ctl/nvme3/nvme3n1", "device/model"),
            ("pci0/nvme/nvme1/nvme1c1n1", "hidden"),
            ("pci0/usb2/2-1/host6/block/sdb", "device/model"),
            ("platform/host7/session1/block/sdc", "device/model"),
            ("pci0/host8/rport-8:0-0/block/sdd", "device/model"),
            ("pci0/ata2/host1/block/sde", "removable"),
            ("pci0/ata3/host2/block/sdf", "ro"),
            ("rbd/0/block/rbd0", "device/model"),
            ("virtual/block/loop0", "dev"),
        ] {
            let disk = sys.join("devices").join(path);
            write(disk.join(flag), "1\n");
            if !path.contains("loop") {
                write(disk.join("device/state"), "live\n");
            }
            symlink(&disk, sys.join("block").join(disk.file_name().unwrap())).unwrap();
        }
        for (number, controller) in [(1, "pci0/nvme/nvme1"), (2, "virtual/nvme-fabrics/ctl/nvme3")]
        {
            let subsystem = sys.join(format!("devices/virtual/nvme-subsystem/nvme-subsys{number}"));
            write(subsystem.join("subsysnqn"), "nqn\n");
            symlink(sys.join("devices").join(controller), subsystem.join("nvme9")).unwrap();
        }
        let found = candidates(&sys);
        std::fs::remove_dir_all(&sys).unwrap();
        assert_eq!(found, ["/dev/nvme0n1", "/dev/nvme1n1", "/dev/sda"].map(PathBuf::from));
    }
}
