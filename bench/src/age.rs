//! Ageing before a measurement: a store is filled and then overwritten at random, because a production cluster lives
//! in that state, and a store that is new or nearly empty is faster.

use crate::access::{Access, Chooser};
use crate::content::OBJECT_BYTES;
use anyhow::ensure;
use clap::Args;
use serde_json::{Map, Value};

/// The size of each preconditioning write.
pub const BLOCK_BYTES: u64 = 4096;
/// The queue depth of preconditioning.
pub const DEPTH: usize = 64;

#[derive(Debug, Clone, Copy, Args)]
pub struct AgeArgs {
    /// Size the objects so that the store or the pool is this full
    #[arg(long, value_name = "PERCENT", conflicts_with = "size", value_parser = clap::value_parser!(u8).range(1..=95))]
    pub fill: Option<u8>,
    /// First overwrite the objects N times with 4 KiB random writes. The default of 2 brings a store that is at least
    /// half full to its steady state
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "2")]
    pub precondition: Option<f64>,
}

impl AgeArgs {
    pub fn check(&self) -> anyhow::Result<()> {
        let passes = self.precondition.unwrap_or(1.0);
        ensure!(
            passes > 0.0 && passes <= 1000.0,
            "--precondition {passes}: must be above 0, up to 1000"
        );
        Ok(())
    }

    /// Returns the bytes that fill `capacity` to the chosen level.
    pub fn size(&self, capacity: u64) -> Option<u64> {
        self.fill.map(|percent| capacity / 100 * u64::from(percent))
    }

    /// Describes the state for a headline.
    pub fn words(&self) -> String {
        self.precondition
            .map_or(String::new(), |passes| format!(", after {passes} random overwrites"))
    }

    /// Adds the options that were given to the settings of a report.
    pub fn add_to(&self, mut settings: Map<String, Value>) -> Map<String, Value> {
        settings.extend(self.fill.map(|percent| ("fill".into(), percent.into())));
        settings.extend(self.precondition.map(|passes| ("precondition".into(), passes.into())));
        settings
    }
}

/// The random writes that precondition a number of objects.
#[derive(Debug, Clone)]
pub struct Preconditioning {
    chooser: Chooser,
    objects: u64,
    total: u64,
    issued: u64,
}

impl Preconditioning {
    pub fn new(args: &AgeArgs, objects: u64, seed: u64) -> Self {
        let blocks = objects * (OBJECT_BYTES / BLOCK_BYTES);
        let total = (blocks as f64 * args.precondition.unwrap_or(0.0)) as u64;
        // With the measurement's own seed, its first writes would repeat these.
        Self { chooser: Chooser::new(Access::Randwrite, !seed), objects, total, issued: 0 }
    }

    pub fn is_done(&self) -> bool {
        self.issued == self.total
    }

    /// Returns the object and the offset of the next write.
    pub fn next_write(&mut self) -> Option<(u64, u64)> {
        if self.is_done() {
            return None;
        }
        self.issued += 1;
        let next = self.chooser.next(self.objects, OBJECT_BYTES / BLOCK_BYTES);
        Some((next.object, next.block * BLOCK_BYTES))
    }

    pub fn progress(&self, iops: f64) -> String {
        format!("preconditioning: {}%, {iops:.0} IOPS", self.issued * 100 / self.total.max(1))
    }
}
