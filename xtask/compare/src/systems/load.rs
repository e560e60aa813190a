//! The loads of a comparison, as options of fio.

use super::images::Content;
use clap::{Args, ValueEnum};
use serde::Serialize;

/// How much of each disk is used, and for how long.
#[derive(Debug, Clone, Copy, Default, Args, Serialize)]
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
    /// The size of the image of the load `thin-write`
    #[arg(long, value_name = "GIB", default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..))]
    pub thin_gib: u32,
    /// The number of writes of the load `thin-write`
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub thin_writes: u32,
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
    /// 4 KiB random writes at queue depth 32 to an empty image of --thin-gib
    ThinWrite,
    /// 4 KiB random reads at queue depth 32 of a new clone
    CloneRead,
    /// The same through eight layers of clones
    ChainRead,
    /// One pass of 64 KiB sequential writes at queue depth 32 over a new clone
    CloneWrite,
    /// 4 KiB random writes at queue depth 32, with a snapshot every second
    SnapshotWrite,
    /// The requests of --trace at queue depth 8, on a filled image
    Trace,
    /// The same on an empty image
    TraceThin,
    /// The same on a new clone
    TraceClone,
    /// 7,000 random requests of 8 KiB at queue depth 8 to a new clone, of which 63% are reads
    CloneDatabase,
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
            Self::ThinWrite => "4 KiB first writes to a thin image",
            Self::CloneRead => "4 KiB random reads of a new clone",
            Self::ChainRead => "4 KiB random reads through eight clones",
            Self::CloneWrite => "64 KiB sequential writes to a new clone",
            Self::SnapshotWrite => "4 KiB random writes under snapshots",
            Self::Trace => "the trace on a filled image",
            Self::TraceThin => "the trace on an empty image",
            Self::TraceClone => "the trace on a new clone",
            Self::CloneDatabase => "a database on a new clone",
        }
    }

    /// Returns the image that is made for each run, or `None` if the load uses the system's disk.
    pub fn own_image(self) -> Option<Content> {
        match self {
            Self::ThinWrite | Self::TraceThin => Some(Content::Empty),
            Self::SnapshotWrite | Self::Trace => Some(Content::Filled { clones: 0 }),
            Self::CloneRead | Self::CloneWrite | Self::TraceClone | Self::CloneDatabase => {
                Some(Content::Filled { clones: 1 })
            }
            Self::ChainRead => Some(Content::Filled { clones: 8 }),
            _ => None,
        }
    }

    pub fn replays_trace(self) -> bool {
        matches!(self, Self::Trace | Self::TraceThin | Self::TraceClone)
    }

    /// Returns whether the measured run writes.
    pub fn writes(self) -> bool {
        self.writes_small()
            || self.replays_trace()
            || matches!(
                self,
                Self::Seqwrite | Self::Write4m | Self::CloneWrite | Self::CloneDatabase
            )
    }

    /// Returns whether the measured run writes single blocks, which scatters the data.
    pub fn writes_small(self) -> bool {
        matches!(
            self,
            Self::Write | Self::Write1 | Self::Sustained | Self::ThinWrite | Self::SnapshotWrite
        )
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
            Self::Read | Self::CloneRead | Self::ChainRead => {
                extent.job("randread", "4k", 32, &usual)
            }
            Self::Read1 => extent.job("randread", "4k", 1, &usual),
            Self::Write | Self::SnapshotWrite => extent.job("randwrite", "4k", 32, &usual),
            Self::Write1 => extent.job("randwrite", "4k", 1, &usual),
            Self::FirstPass | Self::RestedPass => extent.job("read", "4M", 4, ""),
            Self::Sustained => extent.job("randwrite", "4k", 32, &timed(extent.sustained_seconds)),
            Self::ThinWrite => {
                let limit = format!("--io_size={}k", 4 * u64::from(extent.thin_writes));
                extent.job("randwrite", "4k", 32, &limit)
            }
            Self::CloneWrite => extent.job("write", "64k", 32, ""),
            Self::CloneDatabase => extent.job(
                "randrw",
                "8k",
                8,
                "--rwmixread=63 --io_size=56000k --unified_rw_reporting=1",
            ),
            // The trace's options follow, and replace the pattern and the block size.
            Self::Trace | Self::TraceThin | Self::TraceClone => extent.job("rw", "4k", 8, ""),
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
