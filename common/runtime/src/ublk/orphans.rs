//! The devices of killed servers. The kernel removes their disks, but keeps their numbers until they are deleted.

use super::{DEL_DEV, GET_DEV_INFO, command};
use std::fs::File;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The offset of `ublksrv_flags` in `ublksrv_ctrl_dev_info`, eight bytes that the kernel keeps for the server.
pub const KEY_AT: usize = 32;
pub const PID_AT: usize = 36;
/// How long the kernel may take to close a dead server's files, and then to delete its device.
const PATIENCE: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(20);

/// Deletes a device that a dead server with this key has left, and returns its number if that is free now.
pub fn reclaim(control: &File, key: u32) -> Option<u32> {
    let entries = std::fs::read_dir("/sys/class/ublk-char").ok()?.flatten();
    let ids = entries.filter_map(|it| it.file_name().to_str()?.strip_prefix("ublkc")?.parse().ok());
    let id = ids.filter(|id| has_dead_server(control, *id, key) && is_closed(*id)).min()?;
    // The deletion waits for as long as the old disk is open or mounted.
    let (control, (sender, deleted)) = (control.try_clone().ok()?, mpsc::channel());
    std::thread::spawn(move || sender.send(command(&control, id, DEL_DEV, &mut [], 0)));
    deleted.recv_timeout(PATIENCE).ok()?.ok().map(|()| id)
}

fn has_dead_server(control: &File, id: u32, key: u32) -> bool {
    let mut info = [0; 64];
    let is_known = command(control, id, GET_DEV_INFO, &mut info, 0).is_ok();
    let field = |at: usize| u32::from_ne_bytes(info[at..at + 4].try_into().expect("four bytes"));
    let pid = field(PID_AT);
    // In a container, each server has the same PID. A zombie has no `exe`.
    let is_gone = pid == std::process::id() || !Path::new(&format!("/proc/{pid}/exe")).exists();
    is_known && field(KEY_AT) == key && is_gone
}

/// Only one process can have the character file open, which also shows a live server in another PID namespace.
fn is_closed(id: u32) -> bool {
    let until = Instant::now() + PATIENCE;
    while File::open(format!("/dev/ublkc{id}")).is_err() {
        if Instant::now() >= until {
            return false;
        }
        std::thread::sleep(POLL);
    }
    true
}
