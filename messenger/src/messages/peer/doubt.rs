//! What a copy of a PG may have lost. docs/design/0008-failover.md#copies-in-doubt

use types::Epoch;

/// The numbers are those on disk and on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lack {
    /// A mount has cut off journal records, which were torn or are corrupt.
    LastWrites = 1,
    /// An import has left out objects or parts of them, or the log cannot be decoded.
    Objects = 2,
}

/// A copy's statement that it may lack something of which its log shows no sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Doubt {
    pub lack: Lack,
    /// It concerns the intervals that began before this epoch.
    pub before: Epoch,
}

impl Doubt {
    /// A doubt about all intervals, as an OSD has it until it is up again.
    pub fn undated(lack: Lack) -> Self {
        Self { lack, before: Epoch(u32::MAX) }
    }

    /// An unknown number stands for the greatest lack.
    pub fn from_numbers(lack: u8, before: u32) -> Option<Self> {
        let lack = match lack {
            0 => return None,
            1 => Lack::LastWrites,
            _ => Lack::Objects,
        };
        Some(Self { lack, before: Epoch(before) })
    }
}
