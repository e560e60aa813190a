//! What a device holds, as libblkid knows it: partition tables, file systems, swap, encrypted volumes,
//! and parts of arrays, volume groups and pools, wherever on the device they have their mark.
//!
//! The library is that of `blkid` and `wipefs`. The functions are declared as in `blkid/blkid.h` of
//! util-linux 2.23 and newer.

use crate::device::Device;
use crate::library::library;
use libc::{c_char, c_int, c_void};
use std::ffi::CStr;
use std::fmt;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::ptr::NonNull;

library!(Blkid, "libblkid.so.1", {
    blkid_new_probe: fn() -> *mut c_void;
    blkid_free_probe: fn(*mut c_void) -> ();
    blkid_probe_set_device: fn(*mut c_void, c_int, i64, i64) -> c_int;
    blkid_probe_enable_superblocks: fn(*mut c_void, c_int) -> c_int;
    blkid_probe_set_superblocks_flags: fn(*mut c_void, c_int) -> c_int;
    blkid_probe_enable_partitions: fn(*mut c_void, c_int) -> c_int;
    blkid_probe_set_partitions_flags: fn(*mut c_void, c_int) -> c_int;
    blkid_do_probe: fn(*mut c_void) -> c_int;
    blkid_probe_lookup_value: fn(*mut c_void, *const c_char, *mut *const c_char, *mut usize) -> c_int;
});

/// BLKID_SUBLKS_LABEL, _TYPE and _BADCSUM: what is damaged may be needed all the same.
const SUPERBLOCKS: c_int = 1 << 1 | 1 << 5 | 1 << 10;
/// BLKID_PARTS_FORCE_GPT: also where only the copy at the device's end is left.
const PARTITIONS: c_int = 1 << 1;
/// More than a device has, should the library find one again and again.
const FOUND_MAX: usize = 32;

/// Something that is on a device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    /// As `blkid` calls it: `btrfs`, `LVM2_member`, `gpt`.
    pub kind: String,
    pub is_partition_table: bool,
    pub label: Option<String>,
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.is_partition_table, &self.label) {
            (true, _) => write!(f, "a partition table ({})", self.kind),
            (false, Some(label)) => write!(f, "{} \"{}\"", self.kind, label.escape_debug()),
            (false, None) => write!(f, "{}", self.kind),
        }
    }
}

/// Why it cannot be said what a device holds.
#[derive(Debug, thiserror::Error)]
pub enum LookError {
    #[error("libblkid.so.1 is not there (Debian's package is libblkid1)")]
    NoLibrary,
    #[error("libblkid cannot read it: {0}")]
    Read(io::Error),
}

/// Everything on `device` that has a signature, in the order in which the library looks for it.
pub fn find(device: &Device) -> Result<Vec<Signature>, LookError> {
    let blkid = Blkid::get().ok_or(LookError::NoLibrary)?;
    // The device itself is open for direct I/O, where the library's reads fail or find nothing.
    let file = File::open(format!("/proc/self/fd/{}", device.fd())).map_err(LookError::Read)?;
    let probe = Probe::new(blkid, &file).map_err(LookError::Read)?;
    let mut found = Vec::new();
    while found.len() < FOUND_MAX && probe.next().map_err(LookError::Read)? {
        let (kind, table) = (probe.value(c"TYPE"), probe.value(c"PTTYPE"));
        found.push(Signature {
            is_partition_table: kind.is_none(),
            kind: kind.or(table).unwrap_or_else(|| "something".into()),
            label: probe.value(c"LABEL").filter(|label| !label.is_empty()),
        });
    }
    Ok(found)
}

/// The library's state while it looks at one device.
struct Probe<'a> {
    blkid: &'static Blkid,
    at: NonNull<c_void>,
    /// Which the library reads from.
    _file: &'a File,
}

impl<'a> Probe<'a> {
    fn new(blkid: &'static Blkid, file: &'a File) -> io::Result<Self> {
        // SAFETY: takes nothing and returns a new probe or null.
        let at = NonNull::new(unsafe { (blkid.blkid_new_probe)() });
        let at = at.ok_or_else(|| io::Error::from_raw_os_error(libc::ENOMEM))?;
        let probe = Self { blkid, at, _file: file };
        let p = at.as_ptr();
        // SAFETY: `p` is a probe until it is dropped; the descriptor stays open as long; the offset 0
        // and the size 0 mean all of it.
        let results = unsafe {
            [
                (blkid.blkid_probe_set_device)(p, file.as_raw_fd(), 0, 0),
                (blkid.blkid_probe_enable_superblocks)(p, 1),
                (blkid.blkid_probe_set_superblocks_flags)(p, SUPERBLOCKS),
                (blkid.blkid_probe_enable_partitions)(p, 1),
                (blkid.blkid_probe_set_partitions_flags)(p, PARTITIONS),
            ]
        };
        results.into_iter().try_for_each(|result| checked(result).map(drop))?;
        Ok(probe)
    }

    /// Whether there is one more.
    fn next(&self) -> io::Result<bool> {
        // SAFETY: the probe lives, and its descriptor is open.
        let result = unsafe { (self.blkid.blkid_do_probe)(self.at.as_ptr()) };
        Ok(checked(result)? == 0)
    }

    /// What the library says of the one that it found last.
    fn value(&self, name: &CStr) -> Option<String> {
        let mut text = std::ptr::null();
        // SAFETY: the probe lives and the name ends with a zero; the length is not asked for.
        let result = unsafe {
            let at = self.at.as_ptr();
            (self.blkid.blkid_probe_lookup_value)(
                at,
                name.as_ptr(),
                &mut text,
                std::ptr::null_mut(),
            )
        };
        if result != 0 || text.is_null() {
            return None;
        }
        // SAFETY: a string of the library's that ends with a zero and stays until the next probe.
        Some(unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned())
    }
}

impl Drop for Probe<'_> {
    fn drop(&mut self) {
        // SAFETY: made by blkid_new_probe and given back once.
        unsafe { (self.blkid.blkid_free_probe)(self.at.as_ptr()) }
    }
}

/// The library returns -1 with errno, or the error's number, negative.
fn checked(result: c_int) -> io::Result<c_int> {
    match result {
        -1 => Err(io::Error::last_os_error()),
        n if n < 0 => Err(io::Error::from_raw_os_error(-n)),
        n => Ok(n),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    #[test]
    fn what_a_device_holds_is_named_wherever_its_mark_is() {
        let path = std::env::temp_dir().join(format!("kermes-signatures-{}", std::process::id()));
        let file = File::create(&path).unwrap();
        file.set_len(320 << 20).unwrap();
        let found = || find(&Device::open(&path).unwrap()).unwrap();
        assert_eq!(found(), []);
        // Swap in the first page, and the superblock of an array of version 0.90 at the end.
        file.write_all_at(b"SWAPSPACE2", 4086).unwrap();
        file.write_all_at(&[1, 0, 0, 0, 9], 1024).unwrap();
        file.write_all_at(&[0xfc, 0x4e, 0x2b, 0xa9, 0, 0, 0, 0, 90], (320 << 20) - 65536).unwrap();
        let said: Vec<_> = found().iter().map(Signature::to_string).collect();
        assert_eq!(said, ["linux_raid_member", "swap"]);
        std::fs::remove_file(&path).unwrap();
    }
}
