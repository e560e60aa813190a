//! What holds a block device, so that it cannot be taken: mounts, swap, device mapper, arrays.
//! From sysfs and procfs.

use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

/// What holds the device at `path`, its disk or a partition of it, each in a few words. Empty where the
/// kernel names nothing: then it is a process.
pub fn of_path(path: &Path) -> Vec<String> {
    let number = |path: &Path| {
        let meta = std::fs::metadata(path).ok()?;
        meta.file_type().is_block_device().then(|| meta.rdev())
    };
    let Some(device) = number(path) else { return Vec::new() };
    let numbers = Numbers { major: libc::major(device), minor: libc::minor(device) };
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let swaps = std::fs::read_to_string("/proc/swaps").unwrap_or_default();
    let number = |source: &str| {
        let number = number(Path::new(source))?;
        Some(Numbers { major: libc::major(number), minor: libc::minor(number) })
    };
    read(Path::new("/sys"), numbers, &mounts, &swaps, number)
}

/// As the kernel writes them, `8:1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Numbers {
    major: u32,
    minor: u32,
}

impl Numbers {
    fn parse(text: &str) -> Option<Self> {
        let (major, minor) = text.trim().split_once(':')?;
        Some(Self { major: major.parse().ok()?, minor: minor.parse().ok()? })
    }
}

/// `number`: of the block device at a path.
fn read(
    sys: &Path,
    device: Numbers,
    mounts: &str,
    swaps: &str,
    number: impl Fn(&str) -> Option<Numbers>,
) -> Vec<String> {
    let Numbers { major, minor } = device;
    let Ok(own) = sys.join(format!("dev/block/{major}:{minor}")).canonicalize() else {
        return Vec::new();
    };
    // A holder of a partition has a claim on its disk, and the other way round.
    let mut folders = vec![own.clone()];
    if own.join("partition").exists() {
        folders.extend(own.parent().map(Path::to_path_buf));
    } else {
        folders.extend(entries(&own).filter(|part| part.join("partition").exists()));
    }
    let mut found = Vec::new();
    for folder in folders {
        let name = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let numbers = std::fs::read_to_string(folder.join("dev")).unwrap_or_default();
        let Some(numbers) = Numbers::parse(&numbers) else { continue };
        let is_own = |source: &str| number(source) == Some(numbers);
        for line in mounts.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            // proc_pid_mountinfo(5): numbers, place; after a dash the kind and the source, by which a
            // file system over several devices is found.
            let source = words.iter().position(|w| *w == "-").and_then(|at| words.get(at + 2));
            let [_, _, mounted, _, place, ..] = words[..] else { continue };
            if Numbers::parse(mounted) == Some(numbers) || source.is_some_and(|s| is_own(s)) {
                found.push(format!("{name} is mounted at {}", unescaped(place)));
            }
        }
        let swap =
            |line: &str| line.split_whitespace().next().is_some_and(|s| is_own(&unescaped(s)));
        if swaps.lines().skip(1).any(swap) {
            found.push(format!("{name} is swap"));
        }
        for holder in entries(&folder.join("holders")) {
            let text = |file| std::fs::read_to_string(holder.join(file)).ok();
            let by = holder.file_name().unwrap_or_default().to_string_lossy().into_owned();
            found.push(match text("dm/name") {
                Some(volume) => {
                    format!("{name} is part of {} (device mapper, {by})", volume.trim())
                }
                None => format!("{name} is part of {by}"),
            });
        }
    }
    found.dedup();
    found
}

fn entries(folder: &Path) -> impl Iterator<Item = std::path::PathBuf> {
    let mut all: Vec<_> =
        std::fs::read_dir(folder).into_iter().flatten().flatten().map(|e| e.path()).collect();
    all.sort();
    all.into_iter()
}

/// The kernel writes spaces in paths as `\040`.
fn unescaped(text: &str) -> String {
    text.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{create_dir_all, remove_dir_all, write};
    use std::os::unix::fs::symlink;

    /// A disk sda with two partitions, of which the second is in a volume group, and sdb in an array.
    fn recorded() -> std::path::PathBuf {
        let sys = std::env::temp_dir().join(format!("kermes-holders-{}", std::process::id()));
        let block = sys.join("devices/block");
        for (folder, numbers) in [
            ("sda", "8:0"),
            ("sda/sda1", "8:1"),
            ("sda/sda2", "8:2"),
            ("sdb", "8:16"),
            ("dm-3", ""),
        ] {
            let folder = block.join(folder);
            create_dir_all(folder.join("holders")).unwrap();
            if numbers.is_empty() {
                continue;
            }
            write(folder.join("dev"), format!("{numbers}\n")).unwrap();
            create_dir_all(sys.join("dev/block")).unwrap();
            symlink(&folder, sys.join("dev/block").join(numbers)).unwrap();
        }
        write(block.join("sda/sda1/partition"), "1\n").unwrap();
        write(block.join("sda/sda2/partition"), "2\n").unwrap();
        create_dir_all(block.join("dm-3/dm")).unwrap();
        write(block.join("dm-3/dm/name"), "vg-root\n").unwrap();
        symlink(block.join("dm-3"), block.join("sda/sda2/holders/dm-3")).unwrap();
        create_dir_all(block.join("md0")).unwrap();
        symlink(block.join("md0"), block.join("sdb/holders/md0")).unwrap();
        sys
    }

    #[test]
    fn holders_are_named() {
        let sys = recorded();
        let mounts = "22 1 8:1 / /mnt/my\\040disk rw - ext4 /dev/sda1 rw\n\
                      23 1 0:40 / /srv rw shared:1 - btrfs /dev/sdb rw\n";
        let swaps = "Filename Type Size Used Priority\n/dev/sda1 partition 1 0 -2\n";
        let number = |path: &str| {
            let minor = match path {
                "/dev/sda1" => 1,
                "/dev/sdb" => 16,
                _ => return None,
            };
            Some(Numbers { major: 8, minor })
        };
        let of = |minor| read(&sys, Numbers { major: 8, minor }, mounts, swaps, number);
        let first = ["sda1 is mounted at /mnt/my disk", "sda1 is swap"];
        let second = "sda2 is part of vg-root (device mapper, dm-3)";
        assert_eq!(of(0), [&first[..], &[second]].concat());
        assert_eq!((of(1), of(2)), (first.map(str::to_owned).to_vec(), vec![second.to_owned()]));
        assert_eq!(of(16), ["sdb is mounted at /srv", "sdb is part of md0"]);
        assert!(of(99).is_empty());
        remove_dir_all(&sys).unwrap();
    }

    #[test]
    fn a_file_has_no_holders() {
        assert!(of_path(Path::new("/proc/self/stat")).is_empty());
    }
}
