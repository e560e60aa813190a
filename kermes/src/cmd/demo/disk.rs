//! The baseline of `kermes demo`: what the disk under the demo's directory does without Kermes.
//!
//! Virtual disks are often limited to a few thousand IOPS. With this baseline next to the cluster's
//! figures, a reader can tell whether the disk or Kermes is the limit.

use super::BLOCK;
use anyhow::{Context, anyhow};
use bench::rados_bench::{Pattern, Summary};
use hdrhistogram::Histogram;
use runtime::device::Device;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

/// The size of the file that is measured, 32 MiB. It is a power of two, so that an odd stride
/// reaches every block.
const FILE_BLOCKS: u64 = 8192;
const STRIDE_BLOCKS: u64 = 5063;
const PREFILL_BYTES: usize = 1 << 20;
/// Each operation in flight needs a thread.
const DEPTH_MAX: usize = 256;

/// The disk's results for 4 KiB operations at scattered offsets.
pub struct Baseline {
    /// Each write is followed by `fdatasync`.
    pub write: Summary,
    pub read: Summary,
}

/// Measures writes and then reads, each for `duration`, on a temporary file in `dir`.
///
/// The file is opened as an OSD opens its device: with O_DIRECT, if the file system supports it.
pub fn measure(dir: &Path, depth: usize, duration: Duration) -> anyhow::Result<Baseline> {
    let path = dir.join(format!("baseline-{}", std::process::id()));
    let file = File::create_new(&path).with_context(|| path.display().to_string())?;
    let opened = file.set_len(FILE_BLOCKS * BLOCK).map_err(anyhow::Error::from);
    let opened = opened.and_then(|()| Ok(Device::open(&path)?));
    // Unlinked while it is open, so that an interrupted demo leaves nothing behind.
    std::fs::remove_file(&path).with_context(|| path.display().to_string())?;
    let device = opened?;

    // The first write to a block of a sparse file would measure the file system's allocator.
    let mut data = types::node::aligned_buf(PREFILL_BYTES);
    data.extend((0..PREFILL_BYTES).map(|i| i as u8));
    for offset in (0..device.size()).step_by(PREFILL_BYTES) {
        device.write(offset, &data, false).map_err(|e| anyhow!("write at {offset}: {e}"))?;
    }
    device.flush().map_err(|e| anyhow!("flush: {e}"))?;

    let depth = depth.clamp(1, DEPTH_MAX);
    let block = &data[..BLOCK as usize];
    let write = run(Pattern::Write, depth, duration, |offset| {
        device.write(offset, block, true).map_err(|e| anyhow!("write at {offset}: {e}"))
    })?;
    let read = run(Pattern::Rand, depth, duration, |offset| {
        device.read(offset, block.len()).map(drop).map_err(|e| anyhow!("read at {offset}: {e}"))
    })?;
    Ok(Baseline { write, read })
}

/// Calls `operation` with block offsets from `depth` threads, at least once from each.
fn run(
    pattern: Pattern,
    depth: usize,
    duration: Duration,
    operation: impl Fn(u64) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<Summary> {
    let begin = Instant::now();
    let worker = |thread: usize| {
        let mut latency_us = Histogram::<u64>::new(3)?;
        let mut block = thread as u64 * FILE_BLOCKS / depth as u64;
        loop {
            block = (block + STRIDE_BLOCKS) % FILE_BLOCKS;
            let started = Instant::now();
            operation(block * BLOCK)?;
            latency_us.record(started.elapsed().as_micros() as u64)?;
            if begin.elapsed() >= duration {
                return anyhow::Ok(latency_us);
            }
        }
    };
    let mut latency_us = Histogram::<u64>::new(3)?;
    std::thread::scope(|scope| {
        let worker = &worker;
        let spawn =
            |thread| std::thread::Builder::new().spawn_scoped(scope, move || worker(thread));
        for thread in (0..depth).map(spawn).collect::<Result<Vec<_>, _>>()? {
            latency_us.add(thread.join().map_err(|_| anyhow!("a thread panicked"))??)?;
        }
        anyhow::Ok(())
    })?;
    Ok(Summary {
        pattern,
        object_size: BLOCK,
        threads: depth,
        operations: latency_us.len(),
        wrong: 0,
        elapsed: begin.elapsed(),
        latency_us,
        rates: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_thread_measures_and_no_file_is_left() {
        let dir = std::env::temp_dir().join(format!("kermes-baseline-{}", std::process::id()));
        std::fs::create_dir(&dir).unwrap();
        let baseline = measure(&dir, 3, Duration::ZERO).unwrap();
        assert_eq!((baseline.write.operations, baseline.read.operations), (3, 3));
        std::fs::remove_dir(&dir).expect("the directory is empty");
    }

    #[test]
    fn a_failed_operation_fails_the_measurement() {
        let failed = run(Pattern::Write, 2, Duration::ZERO, |_| Err(anyhow!("no space")));
        assert_eq!(failed.err().map(|e| e.to_string()).as_deref(), Some("no space"));
    }
}
