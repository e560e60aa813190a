//! Encrypted disks: LUKS2 volumes, made and opened by `cryptsetup`.
//!
//! A passphrase reaches `cryptsetup` through a pipe, and is never written to this host's disks.

use crate::label::Label;
use anyhow::{Context, ensure};
use runtime::device::Device;
use std::io::{Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// How the names of our devices in /dev/mapper begin.
pub(crate) const PREFIX: &str = "kermes-";
/// How the name of a device ends that shows a disk without its last, partial 4 KiB sector.
const ALIGNED: &str = "-aligned";

pub(crate) fn is_aligning(name: &str) -> bool {
    name.starts_with(PREFIX) && name.ends_with(ALIGNED)
}

fn name(label: &Label) -> String {
    format!("{PREFIX}{}", label.uuid)
}

/// The device that shows the store while the disk is open.
pub fn mapping(label: &Label) -> PathBuf {
    Path::new("/dev/mapper").join(name(label))
}

/// Whether the label's mapping is on this disk. One that outlives an unplugged disk is not.
pub fn is_open(disk: &Path, label: &Label) -> bool {
    let Ok(metadata) = disk.metadata() else { return false };
    let (major, minor) = runtime::device_class::split_device_number(metadata.rdev());
    let disk = PathBuf::from(format!("/sys/dev/block/{major}:{minor}"));
    let holder = |lower: &Path, name: &str| find_mapping(&lower.join("holders"), name);
    let lower = holder(&disk, &(name(label) + ALIGNED)).unwrap_or(disk);
    holder(&lower, &name(label)).is_some()
}

/// The entry of a directory in sysfs that is the mapping with this name.
fn find_mapping(devices: &Path, name: &str) -> Option<PathBuf> {
    devices.read_dir().ok()?.flatten().map(|entry| entry.path()).find(|device| {
        std::fs::read_to_string(device.join("dm/name")).is_ok_and(|text| text.trim() == name)
    })
}

/// The kernel's own node for a mapping. Without udev, dmsetup makes none in /dev/mapper.
fn kernel_node(name: &str) -> Option<PathBuf> {
    Some(Path::new("/dev").join(find_mapping(Path::new("/sys/block"), name)?.file_name()?))
}

/// Refuses a disk that has been put to another use, which one of its headers can outlive.
pub(crate) fn check_not_reused(device: &Device) -> anyhow::Result<()> {
    let other = runtime::signatures::find(device)?.into_iter().find(|s| s.kind != "crypto_LUKS");
    other.map_or(Ok(()), |other| Err(anyhow::anyhow!("it also holds {other}")))
}

/// Fails if this host cannot open encrypted disks.
pub fn check_available() -> anyhow::Result<()> {
    run(Command::new("cryptsetup").arg("--version"), b"")?;
    let devices = std::fs::read_to_string("/proc/misc").unwrap_or_default();
    let loads = || Command::new("modprobe").args(["-q", "dm-crypt"]).status();
    ensure!(
        devices.contains("device-mapper") || loads().is_ok_and(|status| status.success()),
        "this kernel has no device mapper, which encrypted disks need"
    );
    Ok(())
}

/// Writes a new header, whatever the disk holds.
pub fn format(disk: &Path, label: &Label, passphrase: &[u8]) -> anyhow::Result<()> {
    let bytes = size_bytes(disk)?;
    let mut command = Command::new("cryptsetup");
    command.args(["luksFormat", "--batch-mode", "--type=luks2", "--key-file=-"]);
    // XTS encrypts each 16 bytes by themselves, so a torn write still leaves old or new data.
    command.args(["--cipher=aes-xts-plain64", "--key-size=512"]);
    command.arg(format!("--sector-size={}", if bytes.is_multiple_of(4096) { 4096 } else { 512 }));
    // The passphrase has 256 random bits, so a slow derivation would only delay each boot.
    command.args(["--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000"]);
    command.arg(format!("--uuid={}", label.uuid)).arg(format!("--label=osd.{}", label.osd));
    run(command.arg(format!("--subsystem=kermes:{}", label.cluster)).arg(disk), passphrase)
}

/// Fails unless the passphrase opens the disk's header.
pub fn check_passphrase(disk: &Path, passphrase: &[u8]) -> anyhow::Result<()> {
    let arguments = ["open", "--test-passphrase", "--key-file=-"];
    run(Command::new("cryptsetup").args(arguments).arg(disk), passphrase)
}

/// Creates the label's [`mapping`], in place of one that is left from an unplugged disk.
pub fn open(disk: &Path, label: &Label, passphrase: &[u8]) -> anyhow::Result<()> {
    close(label.uuid)?;
    let device = crate::device::open_device(disk)?;
    let first = crate::device::read_block(&device, 0).unwrap_or_default();
    if first.is_empty() || Label::decode(&first).is_none() {
        check_not_reused(&device).context("its first LUKS header is damaged")?;
    }
    let aligned_bytes = device.size();
    drop(device);
    match map(disk, label, passphrase) {
        Err(_) if size_bytes(disk)? != aligned_bytes => {
            map_aligned(disk, aligned_bytes, label, passphrase)
        }
        opened => opened,
    }
}

/// Opens the volume on a linear mapping of the disk's first `bytes`. dm-crypt refuses a disk that has grown by a part
/// of a sector, and cryptsetup has no option to use less of a LUKS disk.
fn map_aligned(disk: &Path, bytes: u64, label: &Label, passphrase: &[u8]) -> anyhow::Result<()> {
    let (major, minor) = runtime::device_class::split_device_number(disk.metadata()?.rdev());
    let table = format!("0 {} linear {major}:{minor} 0", bytes / 512);
    let aligned = name(label) + ALIGNED;
    run(Command::new("dmsetup").args(["create", &aligned, "--table", &table]), b"")?;
    let node = kernel_node(&aligned).with_context(|| format!("sysfs has no mapping {aligned}"));
    let opened = node.and_then(|node| map(&node, label, passphrase));
    // The kernel removes it when the volume is closed, or now if that has not opened.
    opened.and(run(Command::new("dmsetup").args(["remove", "--deferred", &aligned]), b""))
}

fn map(disk: &Path, label: &Label, passphrase: &[u8]) -> anyhow::Result<()> {
    let mut command = Command::new("cryptsetup");
    command.args(["open", "--key-file=-", "--allow-discards"]);
    // Without its work queues, dm-crypt hands no request to another thread. A hard disk keeps them, as they sort its writes.
    if runtime::device_class::device_class(disk) != "hdd" {
        command.args(["--perf-no_read_workqueue", "--perf-no_write_workqueue"]);
    }
    run(command.arg(disk).arg(name(label)), passphrase)
}

/// Removes an OSD's mapping if there is one. Fails while that is in use.
pub fn close(uuid: types::Fsid) -> anyhow::Result<()> {
    let volume = format!("{PREFIX}{uuid}");
    if Path::new("/dev/mapper").join(&volume).exists() {
        run(Command::new("cryptsetup").args(["close", &volume]), b"")?;
    }
    let aligned = volume + ALIGNED;
    if kernel_node(&aligned).is_some() {
        // An interrupted `open` has left it, or the kernel is just removing it. If it stays, the disk is reported as in use.
        let _ = run(Command::new("dmsetup").args(["remove", "--retry", &aligned]), b"");
    }
    Ok(())
}

fn size_bytes(disk: &Path) -> std::io::Result<u64> {
    std::fs::File::open(disk)?.seek(SeekFrom::End(0))
}

fn run(command: &mut Command, input: &[u8]) -> anyhow::Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let verb = command.get_args().next().unwrap_or_default().to_string_lossy().into_owned();
    // The input is in the pipe before cryptsetup starts, so it never reads a part of a passphrase.
    let (reader, mut writer) = std::io::pipe()?;
    ensure!(input.len() <= 4096, "a passphrase of {} bytes is too long", input.len());
    writer.write_all(input)?;
    drop(writer);
    let output = command.stdin(reader).stdout(Stdio::null()).stderr(Stdio::piped()).output();
    let output = output
        .with_context(|| format!("cannot run {program} (on Debian, install cryptsetup-bin)"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} {verb}: {}", said.trim().replace('\n', " "));
    Ok(())
}
