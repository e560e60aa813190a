//! The loads of a comparison, as options of fio.

use clap::{Args, ValueEnum};
use serde::Serialize;

/// How much of each disk is used, and for how long.
#[derive(Debug, Clone, Copy, Args, Serialize)]
pub struct Extent {
    /// How much of each disk the loads use, from its start
    #[arg(long, value_name = "MIB", default_value_t = 512, value_parser = clap::value_parser!(u64).range(4..))]
    pub mib: u64,
    /// Age each disk: overwrite it N times with 4 KiB random writes before the first load. Large writes undo
    /// that, so all their rounds run last
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "2", value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub precondition: Option<u64>,
    /// The duration of each run
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub seconds: u32,
    /// The number of random writes that precede the loads `first-64k`, `first-pass` and `rested-pass`, and on an
    /// aged disk also those of small writes
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    pub scatter: u64,
    /// The duration of the load `sustained`
    #[arg(long, value_name = "N", default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..))]
    pub sustained_seconds: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Load {
    /// 4 MiB sequential writes at queue depth 4
    Seqwrite,
    /// 4 MiB sequential reads at queue depth 4, of data that was written sequentially unless the disk is aged
    Seqread,
    /// 4 MiB random writes at queue depth 4
    #[value(name = "write-4m")]
    Write4m,
    /// 64 KiB random reads at queue depth 16, immediately after --scatter random writes
    #[value(name = "first-64k")]
    First64k,
    /// 64 KiB random reads at queue depth 16
    #[value(name = "read-64k")]
    Read64k,
    /// 4 KiB random reads at queue depth 32
    Read,
    /// 4 KiB random reads at queue depth 1
    #[value(name = "read-1")]
    Read1,
    /// 4 KiB random writes at queue depth 32
    Write,
    /// 4 KiB random writes at queue depth 1
    #[value(name = "write-1")]
    Write1,
    /// One pass of 4 MiB sequential reads, after --scatter random writes
    FirstPass,
    /// The same, but the pass starts when the daemons have finished their background work
    RestedPass,
    /// 4 KiB random writes at queue depth 32 for --sustained-seconds; choose --mib to fill the store
    Sustained,
}

impl Load {
    /// Returns the name that `--loads` accepts.
    pub fn key(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    pub fn title(self) -> &'static str {
        match self {
            Self::Seqwrite => "4 MiB sequential writes, depth 4",
            Self::Seqread => "4 MiB sequential reads, depth 4",
            Self::Write4m => "4 MiB random writes, depth 4",
            Self::First64k => "64 KiB random reads after random writes",
            Self::Read64k => "64 KiB random reads, depth 16",
            Self::Read => "4 KiB random reads, depth 32",
            Self::Read1 => "4 KiB random reads, depth 1",
            Self::Write => "4 KiB random writes, depth 32",
            Self::Write1 => "4 KiB random writes, depth 1",
            Self::FirstPass => "4 MiB reads after random writes",
            Self::RestedPass => "4 MiB reads after random writes and a pause",
            Self::Sustained => "sustained 4 KiB random writes",
        }
    }

    /// Returns whether the measured run writes.
    pub fn writes(self) -> bool {
        self.writes_small() || matches!(self, Self::Seqwrite | Self::Write4m)
    }

    /// Returns whether the measured run writes single blocks, which scatters the data.
    pub fn writes_small(self) -> bool {
        matches!(self, Self::Write | Self::Write1 | Self::Sustained)
    }

    /// Returns whether random writes precede the measured run.
    pub fn follows_scatter(self) -> bool {
        matches!(self, Self::First64k | Self::FirstPass | Self::RestedPass)
    }

    /// Returns fio's options for the measured run.
    pub fn job(self, extent: Extent) -> Vec<String> {
        let timed = |seconds: u32| format!("--time_based --runtime={seconds}");
        let usual = timed(extent.seconds);
        match self {
            Self::Seqwrite => extent.job("write", "4M", 4, &usual),
            Self::Seqread => extent.job("read", "4M", 4, &usual),
            Self::Write4m => extent.job("randwrite", "4M", 4, &usual),
            Self::First64k | Self::Read64k => extent.job("randread", "64k", 16, &usual),
            Self::Read => extent.job("randread", "4k", 32, &usual),
            Self::Read1 => extent.job("randread", "4k", 1, &usual),
            Self::Write => extent.job("randwrite", "4k", 32, &usual),
            Self::Write1 => extent.job("randwrite", "4k", 1, &usual),
            Self::FirstPass | Self::RestedPass => extent.job("read", "4M", 4, ""),
            Self::Sustained => extent.job("randwrite", "4k", 32, &timed(extent.sustained_seconds)),
        }
    }
}

impl Extent {
    /// Returns the job that writes the whole extent once, sequentially.
    pub fn fill_job(self) -> Vec<String> {
        self.job("write", "4M", 4, "")
    }

    /// Returns the job of the random writes before a first pass.
    pub fn scatter_job(self) -> Vec<String> {
        self.job("randwrite", "4k", 32, &format!("--io_size={}k", 4 * self.scatter))
    }

    /// Returns the job that ages a disk, if it is to be aged.
    pub fn precondition_job(self) -> Option<Vec<String>> {
        let limit = format!("--io_size={}M", self.precondition? * self.mib);
        Some(self.job("randwrite", "4k", 32, &limit))
    }

    pub fn job(self, pattern: &str, block: &str, depth: u32, limit: &str) -> Vec<String> {
        let options = format!(
            "--rw={pattern} --bs={block} --iodepth={depth} --size={}M {limit} \
             --direct=1 --norandommap --lat_percentiles=1 --group_reporting",
            self.mib
        );
        options.split_whitespace().map(str::to_owned).collect()
    }
}
