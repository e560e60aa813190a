//! Space pressure: how full the fullest OSD of a PG is. The less space is left, the less overlay the
//! PG keeps, and the more device writes it spends on folds. docs/erasure.md#space
//!
//! The fullness flags of the map are the signal, because they also cover the positions that have no
//! log and so send the primary no space reports.

pub use crate::space::Pressure;

impl Pressure {
    /// The bytes of overlay, or the dead bytes, with which a stripe of `len` bytes is ripe.
    pub fn ripe_bytes(self, len: u64) -> u64 {
        match self {
            Self::None => len / 8,
            Self::NearFull => len / 32,
            Self::BackfillFull | Self::Full => 0,
        }
    }

    /// The part of [`super::Tuning::burst_bytes`] that applies.
    pub fn burst_bytes(self, burst_bytes: u64) -> u64 {
        burst_bytes / self.budget_divisor()
    }

    /// The budget for the backlog of a PG that has `data_bytes`: 5% of them without pressure.
    pub fn budget(self, data_bytes: u64, burst_bytes: u64) -> u64 {
        (data_bytes / 20).max(burst_bytes) / self.budget_divisor()
    }

    fn budget_divisor(self) -> u64 {
        match self {
            Self::None => 1,
            Self::NearFull => 5,
            Self::BackfillFull | Self::Full => 25,
        }
    }
}
