//! What a caller says and learns about compression. docs/design/0025-compression.md

use std::collections::BTreeMap;
use types::PoolId;

/// The value is its number on the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Algorithm {
    Lz4 = 1,
    Zstd = 2,
}

impl Algorithm {
    pub(crate) fn decode(number: u8) -> Option<Self> {
        [Self::Lz4, Self::Zstd].into_iter().find(|algorithm| *algorithm as u8 == number)
    }
}

/// What a client has said of an object's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hint {
    None,
    Compressible,
    Incompressible,
}

/// Which objects of a pool are compressed. The names are Ceph's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Passive,
    Aggressive,
    Force,
}

impl Mode {
    pub(crate) fn takes(self, hint: Hint) -> bool {
        match self {
            Self::Passive => hint == Hint::Compressible,
            Self::Aggressive => hint != Hint::Incompressible,
            Self::Force => true,
        }
    }
}

/// How the data of one pool is compressed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PoolPolicy {
    pub mode: Mode,
    pub algorithm: Algorithm,
    /// Data stays plain unless it shrinks to at most this share of its size.
    pub required_ratio: f64,
}

impl PoolPolicy {
    /// All objects, with Ceph's default ratio.
    pub fn forced(algorithm: Algorithm) -> Self {
        Self { mode: Mode::Force, algorithm, required_ratio: 0.875 }
    }
}

/// Where the caller keeps the hint of an object.
#[derive(Debug, Clone, Copy)]
pub struct HintXattr {
    pub name: &'static [u8],
    pub decode: fn(&[u8]) -> Hint,
}

/// When data is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Timing {
    /// In the background, which includes the data that the pools had before.
    #[default]
    WhenCold,
    /// Only what is written, and at once. It is for a command that copies objects.
    AtOnce,
}

/// What a shard compresses. The default is nothing.
#[derive(Debug, Clone, Default)]
pub struct Policy {
    pub pools: BTreeMap<PoolId, PoolPolicy>,
    pub hints: Option<HintXattr>,
    pub timing: Timing,
}

/// The compressed data of one pool in a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compressed {
    /// The algorithm that was used last.
    pub algorithm: Algorithm,
    /// The blocks that are compressed. A shared one counts once.
    pub original_blocks: u64,
    /// The blocks of the device that hold them.
    pub allocated_blocks: u64,
}

/// The compressed data of each pool that has some.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Accounts(pub BTreeMap<PoolId, Compressed>);

impl Accounts {
    pub fn add(&mut self, pool: PoolId, more: Compressed) {
        let none = Compressed { original_blocks: 0, allocated_blocks: 0, ..more };
        let account = self.0.entry(pool).or_insert(none);
        account.original_blocks += more.original_blocks;
        account.allocated_blocks += more.allocated_blocks;
    }

    pub fn subtract(&mut self, pool: PoolId, less: Compressed) {
        let Some(account) = self.0.get_mut(&pool) else { return };
        account.original_blocks -= less.original_blocks;
        account.allocated_blocks -= less.allocated_blocks;
        if account.original_blocks == 0 {
            self.0.remove(&pool);
        }
    }

    /// The original and the allocated blocks by pool.
    pub fn blocks(&self) -> BTreeMap<i64, [u64; 2]> {
        let blocks = |of: &Compressed| [of.original_blocks, of.allocated_blocks];
        self.0.iter().map(|(pool, of)| (pool.0, blocks(of))).collect()
    }

    /// The compressed blocks of one pool.
    pub fn original_blocks(&self, pool: PoolId) -> u64 {
        self.0.get(&pool).map_or(0, |account| account.original_blocks)
    }

    /// The blocks that all data would take more if it were plain.
    pub fn saved_blocks(&self) -> u64 {
        let saved = |of: &Compressed| of.original_blocks.saturating_sub(of.allocated_blocks);
        self.0.values().map(saved).sum()
    }
}
