//! The search for an OSD's device among the host's block devices, for `kermes osd --id`.
//!
//! Images and other network devices are never opened. A read of an image of the OSD's own cluster may
//! wait for this very OSD, and a guest can write anything into its image, a superblock included.

use super::device::probe;
use super::label::Label;
use super::luks;
use anyhow::{Context, bail};
use seastore::Superblock;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use types::Fsid;
use types::node::BLOCK_SIZE;

const SYS: &str = "/sys/class/block";
const SECTOR: u64 = 512;
/// The kernel's names for images and other network devices, RAM disks, and optical and floppy drives.
const NEVER_READ: [&str; 7] = ["rbd", "nbd", "ublkb", "drbd", "zram", "sr", "fd"];
/// How long the scan waits for all devices if it has not found the OSD's, and if it has.
const PATIENCE: Duration = Duration::from_secs(60);
const PATIENCE_ONCE_FOUND: Duration = Duration::from_secs(3);

/// The block device that holds the store of osd.`id`, of this cluster if it is given. Among several, one with
/// this `uuid` wins: a replaced disk may still be attached.
///
/// # Errors
/// If there is none, or more than one, as when a disk was copied.
pub fn device_of(id: u32, cluster: Option<Fsid>, uuid: Option<Fsid>) -> anyhow::Result<PathBuf> {
    scan(Path::new(SYS), Path::new("/dev"), id, cluster, uuid)
}

/// The disks that have the label of the OSD with this UUID. Of an encrypted one it returns the disk, not its mapping.
pub fn disks_of(uuid: Fsid) -> anyhow::Result<Vec<(PathBuf, Label)>> {
    Ok(disks(search(Path::new(SYS), Path::new("/dev"), |label| label.uuid == uuid)?))
}

/// The same for all OSDs of any cluster.
pub fn labelled_disks() -> anyhow::Result<Vec<(PathBuf, Label)>> {
    Ok(disks(search(Path::new(SYS), Path::new("/dev"), |_| true)?))
}

fn disks(Search { mut found, .. }: Search) -> Vec<(PathBuf, Label)> {
    found.retain(|(by, ..)| *by != FoundBy::LastOnly);
    found.sort_by(|(.., a), (.., b)| a.cmp(b));
    let rank = |(by, label, _): &(FoundBy, Label, PathBuf)| (!label.is_encrypted, *by);
    let best = |uuid| found.iter().filter(|(_, label, _)| label.uuid == uuid).map(rank).min();
    let disks = found.iter().filter(|one| Some(rank(one)) == best(one.1.uuid));
    disks.map(|(_, label, path)| (path.clone(), *label)).collect()
}

#[derive(Default)]
struct Search {
    found: Vec<(FoundBy, Label, PathBuf)>,
    refused: Vec<PathBuf>,
    silent: Vec<PathBuf>,
}

fn search(sys: &Path, dev: &Path, is_wanted: impl Fn(&Label) -> bool) -> anyhow::Result<Search> {
    let (sender, results) = mpsc::channel();
    let mut search = Search::default();
    for entry in sys.read_dir().with_context(|| sys.display().to_string())? {
        let about = entry?.path();
        // A device that the device mapper holds is reached through it: the paths of a multipath device, for one.
        // Our encrypted disks have a label of their own.
        let is_foreign = |holder: PathBuf| !attribute(&holder, "dm/name").starts_with(luks::PREFIX);
        if entries(&about.join("holders")).any(is_foreign) || must_not_be_read(&about) {
            continue;
        }
        if luks::is_aligning(&attribute(&about, "dm/name")) {
            continue;
        }
        let path = dev.join(name(&about).replace('!', "/"));
        search.silent.push(path.clone());
        // Each device has a thread, so that one that hangs does not hold up the others.
        let sender = sender.clone();
        std::thread::Builder::new()
            .spawn(move || drop(sender.send((label(&about, &path), path))))?;
    }
    drop(sender);

    let mut deadline = Instant::now() + PATIENCE;
    while let Ok((read, path)) =
        results.recv_timeout(deadline.saturating_duration_since(Instant::now()))
    {
        search.silent.retain(|other| *other != path);
        match read {
            Ok(Some((label, copy))) if is_wanted(&label) => {
                search.found.push((copy, label, path));
                deadline = deadline.min(Instant::now() + PATIENCE_ONCE_FOUND);
            }
            Err(e) if e.kind() == ErrorKind::PermissionDenied => search.refused.push(path),
            _ => {}
        }
    }
    Ok(search)
}

fn scan(
    sys: &Path,
    dev: &Path,
    id: u32,
    cluster: Option<Fsid>,
    uuid: Option<Fsid>,
) -> anyhow::Result<PathBuf> {
    let is_wanted = |label: &Label| label.osd.0 == id && cluster.is_none_or(|c| c == label.cluster);
    let Search { found, refused, silent } = search(sys, dev, is_wanted)?;
    let (locked, found): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|(_, label, _)| label.is_encrypted);
    let locked: Vec<PathBuf> = locked.into_iter().map(|(.., path)| path).collect();
    // A replaced disk that was wiped still has its last superblock; it counts only if nothing else does.
    let rank = |(copy, label, _): &(FoundBy, Label, PathBuf)| (*copy, Some(label.uuid) != uuid);
    let best = found.iter().map(rank).min();
    let found = found.into_iter().filter(|one| Some(rank(one)) == best).map(|(.., path)| path);
    let mut found: Vec<PathBuf> = found.collect();

    let list = |paths: &[PathBuf]| {
        let mut names: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
        names.sort();
        names.join(", ")
    };
    let of = cluster.map(|c| format!(" of cluster {c}")).unwrap_or_default();
    match found.len() {
        1 => Ok(found.remove(0)),
        0 => {
            let unread =
                [("encrypted", locked), ("permission denied", refused), ("no response", silent)];
            let unread = unread.iter().filter(|(_, paths)| !paths.is_empty());
            let unread: String =
                unread.map(|(why, paths)| format!("; {why}: {}", list(paths))).collect();
            bail!("no local block device holds the store of osd.{id}{of}{unread}")
        }
        _ => {
            bail!("{} each hold the store of osd.{id}{of}; choose one with --device", list(&found))
        }
    }
}

fn name(about: &Path) -> String {
    about.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path())
}

fn attribute(about: &Path, name: &str) -> String {
    std::fs::read_to_string(about.join(name)).unwrap_or_default().trim().to_owned()
}

/// Whether a device is an image or the like, a partition of one, or stacked on one. `about` is its
/// directory in sysfs.
pub fn must_not_be_read(about: &Path) -> bool {
    let is_excluded = |name: &str| {
        let number = |kind: &&str| name.strip_prefix(*kind);
        NEVER_READ
            .iter()
            .filter_map(number)
            .any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    let disk = about.join("partition").exists().then(|| about.join("..").canonicalize().ok());
    is_excluded(&name(about))
        || attribute(about, "loop/backing_file").strip_prefix("/dev/").is_some_and(is_excluded)
        || attribute(about, "dm/suspended") == "1"
        || entries(&about.join("slaves"))
            .chain(disk.flatten())
            .any(|lower| must_not_be_read(&lower))
}

/// Which copy of its superblock or LUKS header identified a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FoundBy {
    First,
    SecondHeader,
    LastOnly,
}

/// Reads a device's label without claiming the device.
fn label(about: &Path, path: &Path) -> io::Result<Option<(Label, FoundBy)>> {
    let sectors = |name| attribute(about, name).parse::<u64>().unwrap_or(0);
    let bytes = sectors("size") * SECTOR;
    if bytes < 2 * BLOCK_SIZE as u64 {
        return Ok(None);
    }
    let offsets = match attribute(about, "queue/zoned").as_str() {
        "host-managed" => {
            seastore::zoned_superblock_offsets(sectors("queue/chunk_sectors") * SECTOR)
        }
        _ => seastore::superblock_offsets(bytes),
    };
    let device = File::open(path)?;
    let [first, last] = offsets.map(|offset| {
        let mut block = vec![0; BLOCK_SIZE];
        // One readable copy is enough.
        if device.read_exact_at(&mut block, offset).is_ok() { block } else { vec![0; BLOCK_SIZE] }
    });
    if let Some(label) = Label::decode(&first).filter(|label| label.is_encrypted) {
        return Ok(Some((label, FoundBy::First)));
    }
    let by = if Superblock::decode(&first).is_ok() { FoundBy::First } else { FoundBy::LastOnly };
    // A device that has shrunk is found too, so that the OSD can name the fault.
    let store =
        probe(u64::MAX, &first, (offsets[1], &last)).ok().map(|sb| (Label::of_store(&sb), by));
    Ok(store.or_else(|| Some((Label::of_second_header(&device)?, FoundBy::SecondHeader))))
}

#[cfg(test)]
mod tests {
    use super::super::device::tests::{STORE_BYTES, Scratch};
    use super::*;
    use std::os::unix::fs::symlink;

    /// A mock of /sys/class/block and /dev, whose devices are files.
    struct Host(Scratch);
    impl Host {
        fn add(&self, name: &str, bytes: u64) -> PathBuf {
            let about = self.0.0.path().join("sys").join(name);
            std::fs::create_dir_all(about.join("slaves")).unwrap();
            std::fs::write(about.join("size"), (bytes / SECTOR).to_string()).unwrap();
            about
        }
        fn with_store(&self, name: &str, osd: u32) -> PathBuf {
            self.0.store(name, osd);
            self.add(name, STORE_BYTES)
        }
        fn find(&self, osd: u32) -> Result<String, String> {
            let found = scan(&self.0.0.path().join("sys"), self.0.0.path(), osd, None, None);
            found.map(|path| name(&path)).map_err(|e| e.to_string())
        }
    }

    #[test]
    fn images_and_what_is_stacked_on_them_are_not_read() {
        let host = Host(Scratch::new("scan-images"));
        host.with_store("nvme0n1", 0);
        for image in ["rbd0", "rbd0p1", "nbd12", "ublkb0"] {
            host.with_store(image, 1);
        }
        for (upper, lower) in [("dm-0", "rbd0p1"), ("md0", "dm-0")] {
            let about = host.with_store(upper, 1);
            symlink(about.with_file_name(lower), about.join("slaves").join(lower)).unwrap();
        }
        assert_eq!(host.find(0).as_deref(), Ok("nvme0n1"));
        assert_eq!(host.find(1).unwrap_err(), "no local block device holds the store of osd.1");
    }

    #[test]
    fn a_partition_that_ends_where_its_disk_ends_is_found_and_the_disk_is_not() {
        let host = Host(Scratch::new("scan-partition"));
        host.with_store("sda1", 0);
        let mut last = vec![0; BLOCK_SIZE];
        let partition = File::open(host.0.0.path().join("sda1")).unwrap();
        partition.read_exact_at(&mut last, STORE_BYTES - BLOCK_SIZE as u64).unwrap();
        let disk_bytes = STORE_BYTES + (1 << 20);
        let disk = File::create(host.0.0.path().join("sda")).unwrap();
        disk.write_all_at(&last, disk_bytes - BLOCK_SIZE as u64).unwrap();
        host.add("sda", disk_bytes);
        assert_eq!(host.find(0).as_deref(), Ok("sda1"));
        let whole_disk = super::super::open_store(&host.0.0.path().join("sda"), None);
        assert!(whole_disk.is_err());
    }

    #[test]
    fn a_wiped_disk_gives_way_to_its_replacement_and_a_copy_does_not() {
        let host = Host(Scratch::new("scan-wiped"));
        host.with_store("sda", 0);
        host.0.overwrite("sda", 0, &[0; BLOCK_SIZE]);
        assert_eq!(host.find(0).as_deref(), Ok("sda"));
        host.with_store("sdb", 0);
        assert_eq!(host.find(0).as_deref(), Ok("sdb"));
        host.with_store("sdc", 0);
        assert!(host.find(0).unwrap_err().contains("sdc each hold the store of osd.0"));
        let uuid = Label::read(&host.0.0.path().join("sdc")).unwrap().map(|label| label.uuid);
        assert!(
            scan(&host.0.0.path().join("sys"), host.0.0.path(), 0, None, uuid)
                .unwrap()
                .ends_with("sdc")
        );
    }

    #[test]
    fn an_encrypted_disk_is_found_by_its_second_header() {
        let host = Host(Scratch::new("scan-second-header"));
        let (path, uuid) = (host.0.0.path().join("sda"), Fsid([7; 16]));
        File::create(&path).unwrap().set_len(STORE_BYTES).unwrap();
        host.add("sda", STORE_BYTES);
        host.0.overwrite("sda", 16384, b"SKUL\xba\xbe\x00\x02");
        for (at, text) in
            [(24, "osd.3".into()), (168, uuid.to_string()), (208, format!("kermes:{uuid}"))]
        {
            host.0.overwrite("sda", 16384 + at, text.as_bytes());
        }
        let label = Label::read(&path).unwrap().unwrap();
        let found = disks(
            search(&host.0.0.path().join("sys"), host.0.0.path(), |l| l.uuid == uuid).unwrap(),
        );
        assert_eq!(found, [(path, label)]);
    }

    #[test]
    fn the_mapping_that_aligns_a_disk_is_not_a_second_disk() {
        let host = Host(Scratch::new("scan-aligned"));
        host.with_store("sda", 0);
        let mapping = host.with_store("dm-0", 0).join("dm");
        std::fs::create_dir(&mapping).unwrap();
        std::fs::write(mapping.join("name"), "kermes-7-aligned\n").unwrap();
        assert_eq!(host.find(0).as_deref(), Ok("sda"));
    }

    #[test]
    fn a_device_that_hangs_does_not_hold_up_the_scan() {
        let host = Host(Scratch::new("scan-hang"));
        host.with_store("sda", 0);
        host.add("loop0", STORE_BYTES);
        // Opening a FIFO blocks until it has a writer.
        let made = std::process::Command::new("mkfifo").arg(host.0.0.path().join("loop0")).status();
        assert!(made.unwrap().success());
        assert_eq!(host.find(0).as_deref(), Ok("sda"));
    }
}
