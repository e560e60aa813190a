//! The places that stay unreadable although they were written again.
//!
//! A drive usually remaps a bad sector when it is written, so a repaired block returns to its home
//! once. If it cannot be read there either, each further return would undo its repair.

use std::collections::BTreeMap;
use std::ops::Range;

/// The most places that are remembered. One that is forgotten gets another return.
const PLACES_MAX: usize = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sector {
    Failed,
    Rewritten,
    Dead,
}

#[derive(Debug, Default)]
pub(crate) struct DeadSectors(BTreeMap<u32, Sector>);

impl DeadSectors {
    /// Records that the device has refused a read of the one block at `place`.
    pub fn on_failure(&mut self, place: u32) {
        let sector = match self.0.remove(&place) {
            None | Some(Sector::Failed) => Sector::Failed,
            Some(Sector::Rewritten | Sector::Dead) => Sector::Dead,
        };
        if self.0.len() == PLACES_MAX {
            self.0.pop_first();
        }
        self.0.insert(place, sector);
    }

    pub fn on_return(&mut self, places: Range<u32>) {
        self.0.range_mut(places).for_each(|(_, sector)| *sector = Sector::Rewritten);
    }

    pub fn contains(&self, place: u32) -> bool {
        self.0.get(&place) == Some(&Sector::Dead)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_so_many_places_are_remembered() {
        let (mut sectors, places) = (DeadSectors::default(), 0..PLACES_MAX as u32 + 10);
        for place in places.clone() {
            sectors.on_failure(place);
            sectors.on_return(place..place + 1);
            sectors.on_failure(place);
        }
        assert_eq!(places.filter(|place| sectors.contains(*place)).count(), PLACES_MAX);
    }
}
