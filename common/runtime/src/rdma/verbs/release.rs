//! The release of rdma-core that this process has loaded. The library has no function for it, but its file is named
//! after it: `libibverbs.so.1.14.44.0` is release 44.

/// In earlier releases, ConnectX's provider writes beyond the send queue when a bind wraps around its end. That corrupts
/// the process's memory, and the card binds the window to whatever range the queue's first entry still describes.
const BINDS_SAFELY: u32 = 41;

/// Whether ConnectX may use memory windows. With an unknown release it may not.
pub fn binds_safely() -> bool {
    let maps = std::fs::read("/proc/self/maps").unwrap_or_default();
    release(&String::from_utf8_lossy(&maps)).is_some_and(|release| release >= BINDS_SAFELY)
}

fn release(maps: &str) -> Option<u32> {
    let (_, version) = maps.lines().find_map(|line| line.split_once("/libibverbs.so.1."))?;
    version.split('.').nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_is_read_from_the_name_of_the_mapped_file() {
        let of = |suffix| release(&format!("0-1 r-xp /lib/libibverbs.so.{suffix}\n/a.so.2.50.0"));
        let found = ["1.14.44.0", "1.14.39.0 (deleted)", "1.14", "1"].map(of);
        assert_eq!(found, [Some(44), Some(39), None, None]);
    }
}
