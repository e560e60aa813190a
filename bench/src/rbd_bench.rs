//! `kermes rbd bench`: how fast an image is read and written.

use anyhow::Result;
use bytes::Bytes;
use clap::{Args, ValueEnum};
use cli::connect::{Cluster, parse_bytes};
use futures_util::future::LocalBoxFuture;
use hdrhistogram::Histogram;
use rbd::io::{Disk, IoError};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::spawn_local;
use types::{Xorshift, units};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum IoType {
    Read,
    Write,
    #[value(alias = "rw")]
    Readwrite,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Pattern {
    /// Random offsets
    Rand,
    /// Sequential: each thread covers its own part of the image
    Seq,
    /// Sequential: all threads together cover the image
    FullSeq,
}

/// Benchmark an image; writes overwrite its data
#[derive(Debug, Clone, Args)]
pub struct BenchArgs {
    /// [POOL/[NAMESPACE/]]IMAGE
    pub image: Option<String>,
    #[arg(long, value_enum)]
    io_type: IoType,
    /// Block size: bytes per read or write
    #[arg(long, default_value = "4K", value_parser = parse_bytes)]
    pub io_size: u64,
    /// Queue depth: reads and writes in flight
    #[arg(long, default_value_t = 16)]
    pub io_threads: u64,
    /// Total bytes to read and write
    #[arg(long, default_value = "1G", value_parser = parse_bytes)]
    io_total: u64,
    #[arg(long, value_enum, default_value = "seq")]
    io_pattern: Pattern,
    /// Percentage of reads in `readwrite`
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(..=100))]
    rw_mix_read: u64,
}

impl BenchArgs {
    /// The block of operation `index`, where an image has `blocks`.
    fn place(&self, index: u64, blocks: u64, random: u64) -> u64 {
        let (thread, step) = (index % self.io_threads, index / self.io_threads);
        match self.io_pattern {
            Pattern::Rand => random % blocks,
            Pattern::Seq => (blocks / self.io_threads * thread + step) % blocks,
            Pattern::FullSeq => index % blocks,
        }
    }

    fn is_read(&self, random: u64) -> bool {
        match self.io_type {
            IoType::Read => true,
            IoType::Write => false,
            IoType::Readwrite => random % 100 < self.rw_mix_read,
        }
    }

    fn count(&self) -> u64 {
        self.io_total.div_ceil(self.io_size)
    }
}

/// What has been done so far.
struct Tally {
    next: u64,
    random: Xorshift,
    reads: Histogram<u64>,
    writes: Histogram<u64>,
}

impl Tally {
    fn new() -> Result<Self> {
        // Microseconds, up to ten minutes.
        let latencies = || Histogram::new_with_bounds(1, 600_000_000, 3);
        Ok(Self {
            next: 0,
            random: Xorshift::new(0x2545_f491_4f6c_dd1d),
            reads: latencies()?,
            writes: latencies()?,
        })
    }
    fn random(&mut self) -> u64 {
        self.random.draw() >> 8
    }
    fn done(&self) -> u64 {
        self.reads.len() + self.writes.len()
    }
}

/// Runs the load, and prints its progress and its result.
pub fn run<'a>(
    disk: &'a Disk<Cluster>,
    args: &'a BenchArgs,
    is_json: bool,
) -> LocalBoxFuture<'a, Result<()>> {
    Box::pin(run_workers(disk, args, is_json))
}

async fn run_workers(disk: &Disk<Cluster>, args: &BenchArgs, is_json: bool) -> Result<()> {
    if !is_json {
        println!("{}", headline(args));
        println!("  SEC       OPS   OPS/SEC   BYTES/SEC");
    }
    let tally = Rc::new(RefCell::new(Tally::new()?));
    let blocks = (disk.size().await? / args.io_size).max(1);
    let data = Bytes::from(vec![tally.borrow_mut().random() as u8 | 1; args.io_size as usize]);
    let begin = Instant::now();
    let progress = (!is_json).then(|| spawn_local(progress(tally.clone(), args.io_size, begin)));
    let worker =
        |_| spawn_local(work(disk.clone(), args.clone(), blocks, data.clone(), tally.clone()));
    let workers: Vec<_> = (0..args.io_threads.min(args.count())).map(worker).collect();
    let mut result = Ok(());
    // All of them, also after an error: a write has to be awaited to its end.
    for worker in workers {
        result = result.and(worker.await?);
    }
    if let Some(progress) = progress {
        progress.abort();
    }
    result?;
    report(args, &tally.borrow(), begin.elapsed(), is_json);
    Ok(())
}

/// One operation after the other until there are enough.
async fn work(
    disk: Disk<Cluster>,
    args: BenchArgs,
    blocks: u64,
    data: Bytes,
    tally: Rc<RefCell<Tally>>,
) -> Result<(), IoError> {
    loop {
        let (offset, is_read) = {
            let tally = &mut *tally.borrow_mut();
            if tally.next >= args.count() {
                return Ok(());
            }
            tally.next += 1;
            let block = args.place(tally.next - 1, blocks, tally.random());
            (block * args.io_size, args.is_read(tally.random()))
        };
        let begin = Instant::now();
        let result = match is_read {
            true => disk.read(offset, args.io_size).await.map(drop),
            false => disk.write(offset, data.clone()).await,
        };
        let tally = &mut *tally.borrow_mut();
        if result.is_err() {
            // Others stop as well.
            tally.next = u64::MAX;
            return result;
        }
        let latencies = if is_read { &mut tally.reads } else { &mut tally.writes };
        latencies.saturating_record(begin.elapsed().as_micros() as u64);
    }
}

/// A line each second, with the rates of the last five.
async fn progress(tally: Rc<RefCell<Tally>>, io_size: u64, begin: Instant) {
    const SECONDS: usize = 5;
    let mut past = VecDeque::from([(Duration::ZERO, 0)]);
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let (now, done) = (begin.elapsed(), tally.borrow().done());
        let (then, before) = past[0];
        let rate = (done - before) as f64 / (now - then).as_secs_f64();
        let bytes = units::bytes((rate * io_size as f64) as u64);
        println!("{:5}{done:10}{:>10}{bytes:>10}/s", now.as_secs(), general(rate.round()));
        past.push_back((now, done));
        if past.len() > SECONDS {
            past.pop_front();
        }
    }
}

fn pattern_name(pattern: Pattern) -> &'static str {
    match pattern {
        Pattern::Rand => "random",
        Pattern::Seq => "sequential",
        Pattern::FullSeq => "full sequential",
    }
}

fn type_name(io_type: IoType) -> &'static str {
    match io_type {
        IoType::Read => "read",
        IoType::Write => "write",
        IoType::Readwrite => "readwrite",
    }
}

fn headline(args: &BenchArgs) -> String {
    let BenchArgs { io_size, io_threads, io_total, rw_mix_read: reads, .. } = args;
    let (name, pattern) = (type_name(args.io_type), pattern_name(args.io_pattern));
    let mix = match args.io_type {
        IoType::Readwrite => format!(" read:write={reads}:{}", 100 - reads),
        _ => String::new(),
    };
    format!(
        "bench  type {name}{mix} io_size {io_size} io_threads {io_threads} bytes {io_total} pattern {pattern}"
    )
}

fn report(args: &BenchArgs, tally: &Tally, elapsed: Duration, is_json: bool) {
    let seconds = elapsed.as_secs_f64();
    let (reads, writes) = (tally.reads.len(), tally.writes.len());
    let rate = |operations: u64| operations as f64 / seconds;
    let bytes = |operations: u64| rate(operations) * args.io_size as f64;
    if is_json {
        let value = json!({
            "type": type_name(args.io_type), "pattern": pattern_name(args.io_pattern),
            "io_size": args.io_size, "io_threads": args.io_threads, "seconds": seconds,
            "ops": tally.done(), "ops_per_second": rate(tally.done()),
            "bytes_per_second": bytes(tally.done()),
            "read": latencies(&tally.reads), "write": latencies(&tally.writes),
        });
        return println!("{value}");
    }
    let rates = |prefix: &str, count: u64| {
        let (rate, bytes) = (general(rate(count)), units::bytes(bytes(count) as u64));
        format!("{prefix}ops: {count}   {prefix}ops/sec: {rate}   {prefix}bytes/sec: {bytes}/s")
    };
    println!("elapsed: {}   {}", elapsed.as_secs(), rates("", tally.done()));
    if args.io_type == IoType::Readwrite {
        println!("{}\n{}", rates("read_", reads), rates("write_", writes));
    }
}

fn latencies(latency_us: &Histogram<u64>) -> Value {
    let ms = |quantile: f64| latency_us.value_at_quantile(quantile) as f64 / 1e3;
    json!({
        "ops": latency_us.len(),
        "latency_ms": {
            "mean": latency_us.mean() / 1e3, "p50": ms(0.5), "p90": ms(0.9), "p99": ms(0.99),
            "p99.9": ms(0.999), "max": latency_us.max() as f64 / 1e3,
        },
    })
}

/// Six digits, as C++ prints a number: `2675.96`, `400`, `1.23457e+06`.
fn general(value: f64) -> String {
    const DIGITS: i32 = 6;
    let exponent = if value > 0.0 { value.log10().floor() as i32 } else { 0 };
    let trim = |text: &str| text.trim_end_matches('0').trim_end_matches('.').to_owned();
    if exponent >= DIGITS {
        return format!("{}e+{exponent:02}", trim(&format!("{:.5}", value / 10f64.powi(exponent))));
    }
    match format!("{value:.*}", (DIGITS - 1 - exponent).max(0) as usize) {
        text if text.contains('.') => trim(&text),
        text => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_printed_as_rbd_prints_them() {
        let numbers = [0.0, 400.0, 107.142_857, 2675.957, 1_234_567.0, 0.5, 120_000.0];
        let said = numbers.map(general).join(" ");
        assert_eq!(said, "0 400 107.143 2675.96 1.23457e+06 0.5 120000");
    }

    #[test]
    fn each_pattern_goes_through_the_image() {
        let places = |io_pattern| {
            let args = BenchArgs {
                image: None,
                io_type: IoType::Read,
                io_size: 1,
                io_threads: 2,
                io_total: 8,
                io_pattern,
                rw_mix_read: 50,
            };
            (0..8).map(|index| args.place(index, 6, index * 7)).collect::<Vec<_>>()
        };
        assert_eq!(places(Pattern::Seq), [0, 3, 1, 4, 2, 5, 3, 0]);
        assert_eq!(places(Pattern::FullSeq), [0, 1, 2, 3, 4, 5, 0, 1]);
        assert_eq!(places(Pattern::Rand), [0, 1, 2, 3, 4, 5, 0, 1]);
    }
}
