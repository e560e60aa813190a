//! The arguments and limits of `ceph tell osd.N bench`.

use types::options::Settings;

/// The working set of one store shard if the command names none, in bytes.
const SPAN_DEFAULT: u64 = 8 << 20;

/// What a benchmark writes, all shards of an OSD together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Load {
    pub bytes: u64,
    /// Not zero.
    pub block_bytes: u64,
    /// Size of the range that is overwritten again and again; 0 for the default.
    pub working_set_bytes: u64,
}

impl Load {
    pub fn blocks(&self) -> u64 {
        self.bytes.div_ceil(self.block_bytes)
    }

    /// The part of one shard among `shards`.
    pub fn blocks_of(&self, shard: u16, shards: u16) -> u64 {
        let (each, more) = (self.blocks() / shards as u64, self.blocks() % shards as u64);
        each + u64::from((shard as u64) < more)
    }

    /// The working set of one shard among `shards`: at least a block, at most an object.
    pub fn span_bytes(&self, shards: u16) -> u64 {
        let span = match self.working_set_bytes {
            0 => SPAN_DEFAULT,
            bytes => bytes / u64::from(shards),
        };
        span.min(seastore::OBJECT_SIZE_MAX / 2).max(self.block_bytes)
    }

    /// Refuses more than a slow disk writes in `osd_bench_duration`, as Ceph does.
    pub fn check(&self, settings: &Settings) -> Result<(), String> {
        let (bytes, block) = (self.bytes, self.block_bytes);
        let block_max = settings.number("osd_bench_max_block_size");
        if block > block_max {
            return Err(format!(
                "size = {block}: must be at most {block_max} (osd_bench_max_block_size)"
            ));
        }
        let (option, unit_bytes) = match block < 1 << 20 {
            true => ("osd_bench_small_size_max_iops", block),
            false => ("osd_bench_large_size_max_throughput", 1),
        };
        let per_second = settings.number(option).saturating_mul(unit_bytes);
        let most = per_second.saturating_mul(settings.number("osd_bench_duration"));
        match bytes <= most {
            true => Ok(()),
            false => Err(format!(
                "count = {bytes}: must be at most {most} in blocks of {block} ({option})"
            )),
        }
    }
}
