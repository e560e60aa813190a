//! The fullness ratios of a map, and the state that they give to a device.
//!
//! Monitors and OSDs judge a device by the same function, so that an OSD that makes writes wait is also one that the
//! next map marks as full. docs/full.md

use crate::{OsdMap, osd_state};

/// The highest full ratio that takes effect. Deletes, peering and writes in flight need the rest of a device.
const FULL_MAX: f64 = 0.97;
/// Ceph's default for `osd_failsafe_full_ratio`.
const FAILSAFE_MIN: f64 = 0.97;
/// The least distance between the full ratio and the failsafe ratio.
const FAILSAFE_GAP: f64 = 0.01;

/// Shares of a device's capacity, from 0 to 1.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct FullRatios {
    pub nearfull: f64,
    pub backfillfull: f64,
    pub full: f64,
}

impl Default for FullRatios {
    fn default() -> Self {
        Self { nearfull: 0.85, backfillfull: 0.9, full: 0.95 }
    }
}

impl FullRatios {
    pub fn of(map: &OsdMap) -> Self {
        Self {
            nearfull: map.nearfull_ratio.into(),
            backfillfull: map.backfillfull_ratio.into(),
            full: f64::from(map.full_ratio).min(FULL_MAX),
        }
    }

    /// No client write may take a device beyond this share, whatever its flags.
    pub fn failsafe(&self) -> f64 {
        FAILSAFE_MIN.max(self.full + FAILSAFE_GAP)
    }

    /// Returns `FULL`, `BACKFILLFULL` or `NEARFULL` of [`osd_state`], or 0. Both arguments are bytes.
    pub fn state(&self, capacity: u64, available: u64) -> u32 {
        let reached = |ratio| capacity > 0 && available <= free_at(ratio, capacity);
        if reached(self.full) {
            osd_state::FULL
        } else if reached(self.backfillfull) {
            osd_state::BACKFILLFULL
        } else if reached(self.nearfull) {
            osd_state::NEARFULL
        } else {
            0
        }
    }
}

/// Bytes that are free on a device that is filled to `ratio`.
pub fn free_at(ratio: f64, capacity: u64) -> u64 {
    (capacity as f64 * (1.0 - ratio)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{Fsid, UTime};

    #[test]
    fn a_device_passes_three_states_and_is_full_before_the_failsafe_ratio() {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        let states = [151, 149, 101, 99, 51, 49].map(|free| FullRatios::of(&map).state(1000, free));
        let (near, backfill) = (osd_state::NEARFULL, osd_state::BACKFILLFULL);
        assert_eq!(states, [0, near, near, backfill, backfill, osd_state::FULL]);
        map.full_ratio = 1.0;
        let ratios = FullRatios::of(&map);
        assert_eq!(ratios.state(1000, 29), osd_state::FULL);
        assert!(ratios.full < ratios.failsafe() && ratios.failsafe() < 0.99);
        assert_eq!(ratios.state(0, 0), 0, "a device that has not reported is not full");
    }
}
