//! Which block of which object comes next.

use clap::ValueEnum;
use types::Xorshift;

/// Of a hundred operations of the mixed pattern.
const MIXED_READS: u64 = 70;

/// The order in which blocks are read and written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Access {
    /// Random reads
    Randread,
    /// Random overwrites
    Randwrite,
    /// 70% random reads, 30% random writes
    Mixed,
    /// Sequential reads, wrapping around after the last object
    Seqread,
    /// Sequential writes, wrapping around after the last object
    Seqwrite,
}

impl Access {
    pub fn writes(self) -> bool {
        matches!(self, Self::Randwrite | Self::Mixed | Self::Seqwrite)
    }
}

/// One block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice {
    pub object: u64,
    /// Which block of it.
    pub block: u64,
    pub is_read: bool,
}

/// Chooses blocks in the order of an [`Access`].
#[derive(Debug, Clone)]
pub struct Chooser {
    access: Access,
    random: Xorshift,
    sequence: u64,
}

impl Chooser {
    pub fn new(access: Access, seed: u64) -> Self {
        Self { access, random: Xorshift::new(seed | 1), sequence: 0 }
    }

    /// One of `objects` objects, each of `blocks_per_object` blocks.
    pub fn next(&mut self, objects: u64, blocks_per_object: u64) -> Choice {
        let blocks = objects * blocks_per_object;
        let is_read = match self.access {
            Access::Randread | Access::Seqread => true,
            Access::Randwrite | Access::Seqwrite => false,
            Access::Mixed => self.random.below(100) < MIXED_READS,
        };
        let at = match self.access {
            Access::Seqread | Access::Seqwrite => {
                let at = self.sequence;
                self.sequence = (at + 1) % blocks;
                at
            }
            _ => self.random.below(blocks),
        };
        Choice { object: at / blocks_per_object, block: at % blocks_per_object, is_read }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_go_round_and_random_goes_everywhere() {
        let mut seq = Chooser::new(Access::Seqwrite, 7);
        let got: Vec<_> = (0..5).map(|_| seq.next(2, 2)).map(|c| (c.object, c.block)).collect();
        assert_eq!(got, [(0, 0), (0, 1), (1, 0), (1, 1), (0, 0)]);
        let mut mixed = Chooser::new(Access::Mixed, 7);
        let got: Vec<_> = (0..10_000).map(|_| mixed.next(4, 4)).collect();
        let reads = got.iter().filter(|c| c.is_read).count();
        assert!((6800..7200).contains(&reads), "{reads}");
        for at in 0..16 {
            let hits = got.iter().filter(|c| c.object * 4 + c.block == at).count();
            assert!((500..750).contains(&hits), "{at}: {hits}");
        }
    }
}
