//! Blocklist entries of single clients that do not end. The next owner of such a client's lock
//! relies on the entry, and the client may only be paused. docs/security.md#the-blocklist

use maps::OsdMap;
use std::time::Duration;
use types::{EntityAddr, UTime};

/// The longest time that a command may name.
pub const NAMED_MAX: Duration = Duration::from_secs(1_000_000_000);
/// The time of an entry for a host or a network, and the least time of any for which none is named.
pub const DEFAULT: Duration = Duration::from_secs(3600);
/// The time of a lasting entry. It is beyond [`NAMED_MAX`], which tells the two kinds apart.
pub const LASTING: Duration = Duration::from_secs(1_500_000_000);
/// Each adds about 45 bytes to the map.
const LASTING_MAX: usize = 4096;

pub fn add_lasting(map: &mut OsdMap, addr: EntityAddr, now: UTime) {
    map.blocklist.insert(addr, now + LASTING);
    bound(map, now);
}

/// Makes the oldest lasting entries beyond their limit ordinary ones.
pub fn bound(map: &mut OsdMap, now: UTime) {
    let is_lasting = |end: &&mut UTime| **end > now + NAMED_MAX;
    let mut lasting = Vec::from_iter(map.blocklist.values_mut().filter(is_lasting));
    let Some(excess @ 1..) = lasting.len().checked_sub(LASTING_MAX) else { return };

    for end in lasting.select_nth_unstable(excess).0 {
        **end = UTime::default() + (end.to_duration().saturating_sub(LASTING) + DEFAULT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_lasting_entries_beyond_the_limit_end() {
        let mut map = OsdMap::new(Default::default(), Default::default());
        let addr = |nonce| EntityAddr { nonce, ..EntityAddr::default() };
        let at = |second: u32| UTime { sec: 1_800_000_000 + second, nsec: 0 };
        map.blocklist.insert(addr(0), at(0) + NAMED_MAX);
        let count = LASTING_MAX as u32 + 2;
        (1..=count).for_each(|number| add_lasting(&mut map, addr(number), at(number)));

        let ends = [0, 1, 2, 3, count].map(|nonce| map.blocklist[&addr(nonce)]);
        let ordinary = [at(0) + NAMED_MAX, at(1) + DEFAULT, at(2) + DEFAULT];
        assert_eq!(ends[..3], ordinary);
        assert_eq!(ends[3..], [at(3) + LASTING, at(count) + LASTING]);
    }
}
