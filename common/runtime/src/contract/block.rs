//! Block devices, and durability. The file behind a loop device shows what has reached the disk, and the kernel counts the
//! flushes of its cache.

use super::device::{BLOCK, blocks, file};
use super::{Remote, on_every_driver};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::{NamedTempFile, TempDir};
use types::node::{BLOCK_SIZE, IoError};

const CACHE: &str = "write back";
const NO_CACHE: &str = "write through";
/// Fields of a disk's `stat` in sysfs.
const DISCARDS: usize = 11;
const FLUSHES: usize = 15;

fn run(command: &mut Command) -> String {
    let out = command.output().unwrap();
    assert!(out.status.success(), "{command:?}: {}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap()
}

/// A loop device over a file. Dropping it removes both.
struct Disk {
    medium: NamedTempFile,
    path: PathBuf,
}

impl Disk {
    fn over(medium: NamedTempFile, cache: &str) -> Self {
        let path = run(Command::new("losetup").args(["--find", "--show"]).arg(medium.path()));
        let disk = Self { medium, path: path.trim().into() };
        std::fs::write(disk.sysfs("queue/write_cache"), cache).unwrap();
        disk
    }

    fn sysfs(&self, name: &str) -> PathBuf {
        Path::new("/sys/block").join(self.path.file_name().unwrap()).join(name)
    }

    fn count(&self, field: usize) -> u64 {
        let text = std::fs::read_to_string(self.sysfs("stat")).unwrap();
        text.split_whitespace().nth(field).unwrap().parse().unwrap()
    }

    /// Returns the contents that a power cut would leave, if the disk's cache was flushed.
    fn contents(&self) -> Vec<u8> {
        std::fs::read(&self.medium).unwrap()
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // The setting outlasts the device.
        let _ = std::fs::write(self.sysfs("queue/write_cache"), CACHE);
        let _ = Command::new("losetup").arg("--detach").arg(&self.path).status();
    }
}

/// A mounted file system.
struct Mount(TempDir);

impl Mount {
    fn of(disk: &Disk) -> Self {
        let directory = TempDir::with_prefix("kermes-contract").unwrap();
        run(Command::new("mount").arg(&disk.path).arg(directory.path()));
        Self(directory)
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("device")
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.0.path()).status();
    }
}

/// Makes a block durable in each of the two ways, and then finds it in the device's contents after a power cut.
fn check_durability(core: &Remote, disk: &Disk, cache: &str, after_cut: impl Fn() -> Vec<u8>) {
    for (at, durable) in [(1, true), (2, false)] {
        let flushes = disk.count(FLUSHES);
        core.write(at as u64 * BLOCK, blocks(at, 1), durable).unwrap();
        if !durable {
            core.flush();
        }
        let is_flushed = disk.count(FLUSHES) > flushes;
        let is_there = after_cut()[at * BLOCK_SIZE..][..BLOCK_SIZE] == blocks(at, 1);
        assert!(is_there && (is_flushed || cache == NO_CACHE), "{cache}, durable: {durable}");
    }
}

#[test]
#[ignore = "needs a loop device; the step discard runs it"]
fn a_durable_write_to_a_block_device_survives_a_power_cut() {
    on_every_driver(|driver| {
        for cache in [CACHE, NO_CACHE] {
            let disk = Disk::over(file(8), cache);
            check_durability(&Remote::on(driver, &disk.path), &disk, cache, || disk.contents());
        }
    });
}

/// The file is sparse, so the file system has to record where the blocks are.
#[test]
#[ignore = "needs a loop device; the step discard runs it"]
fn a_durable_write_to_a_file_survives_a_power_cut() {
    on_every_driver(|driver| {
        for cache in [CACHE, NO_CACHE] {
            let medium = file(0);
            medium.as_file().set_len(16 << 20).unwrap();
            run(Command::new("mkfs.ext4").args(["-q", "-b", "4096"]).arg(medium.path()));
            let disk = Disk::over(medium, cache);
            let mount = Mount::of(&disk);
            let device = std::fs::File::create(mount.file()).unwrap();
            device.set_len(8 * BLOCK).and_then(|()| device.sync_all()).unwrap();
            check_durability(&Remote::on(driver, &mount.file()), &disk, cache, || {
                let copy = file(0);
                std::fs::write(&copy, disk.contents()).unwrap();
                let disk = Disk::over(copy, CACHE);
                let mount = Mount::of(&disk);
                std::fs::read(mount.file()).unwrap()
            });
        }
    });
}

#[test]
#[ignore = "needs a loop device; the step discard runs it"]
fn a_block_device_takes_any_request_up_to_its_end() {
    on_every_driver(|driver| {
        let (disk, size) = (Disk::over(file(2048), CACHE), 2048 * BLOCK);
        let core = Remote::on(driver, &disk.path);
        core.check_contents();
        core.check_short_reads(size);
        // The kernel writes the first block, and refuses the rest when the driver continues.
        assert_eq!(core.write(size - BLOCK, blocks(1, 2), true), Err(IoError::Os(libc::ENOSPC)));
    });
}

#[test]
#[ignore = "needs a loop device; the step discard runs it"]
fn a_discarded_range_of_a_block_device_is_given_back() {
    on_every_driver(|driver| {
        let disk = Disk::over(file(8), CACHE);
        // Writing zeros would make a hole too, so the kernel's count of discards decides.
        let before = disk.count(DISCARDS);
        Remote::on(driver, &disk.path).check_discard();
        let allocated = disk.medium.as_file().metadata().unwrap().blocks() * 512;
        assert_eq!((allocated, disk.count(DISCARDS) - before), (7 * BLOCK, 1));
    });
}
