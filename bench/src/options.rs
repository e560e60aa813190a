//! Options that all benches share: the same names, defaults and help.

use super::sweep::Axis;
use anyhow::{Context, ensure};
use clap::Args;
use cli::connect::parse_bytes;
use runtime::cpu_latency::{CpuLatency, Wanted};
use runtime::uring::Polling;
use std::path::PathBuf;
use std::time::Duration;
use types::{Instant, Xorshift};

/// The load and its duration.
#[derive(Debug, Clone, Args)]
pub struct LoadArgs {
    /// Block size: bytes per operation, or bytes of data per message
    #[arg(long, value_name = "SIZE", default_value = "4k", value_parser = parse_bytes)]
    pub bs: u64,
    /// Queue depth: operations in flight (msgr: messages in flight per connection)
    #[arg(long, value_name = "N", default_value_t = 32)]
    pub depth: usize,
    /// Start N operations per second, whether or not earlier ones have completed. Latency is measured from
    /// the time an operation was due, which avoids coordinated omission
    #[arg(long, value_name = "N")]
    pub rate: Option<f64>,
    /// How long to measure
    #[arg(long, value_name = "N", default_value_t = 30)]
    pub seconds: u64,
    /// Seconds of the same load before the measurement begins
    #[arg(long, visible_alias = "ramp-time", value_name = "N", default_value_t = 1)]
    pub warm_up: u64,
    /// Also print figures for every N seconds. Without this option, --plot and --json use intervals of one
    /// second
    #[arg(long, value_name = "N")]
    pub interval: Option<u64>,
    /// Run once for each value of depth, jobs, bs or cores: `--sweep depth=1,8,64`, or `--sweep depth` for the
    /// usual values. Repeat it to run all combinations. --html draws latency against IOPS
    #[arg(long, value_name = "NAME[=VALUE,..]", conflicts_with_all = ["hdr", "plot"])]
    pub sweep: Vec<Axis>,
    #[command(flatten)]
    pub cpu_latency: CpuLatencyArgs,
}

impl LoadArgs {
    /// What clap does not check.
    pub fn check(&self) -> anyhow::Result<()> {
        ensure!((1..=65536).contains(&self.depth), "--depth {}: must be 1 to 65536", self.depth);
        ensure!(self.seconds >= 1, "--seconds must be at least 1");
        ensure!(self.interval != Some(0), "--interval must be at least 1");
        ensure!(
            self.rate.is_none_or(|rate| rate > 0.0 && rate <= 1e8),
            "--rate: must be more than 0, up to 1e8"
        );
        Ok(())
    }
    pub fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
    pub fn warm_up(&self) -> Duration {
        Duration::from_secs(self.warm_up)
    }
    pub fn interval(&self) -> Duration {
        Duration::from_secs(self.interval.unwrap_or(1))
    }
    /// Describes the load, so that hosts can check that they run the same one.
    pub fn signature(&self) -> String {
        let Self { bs, depth, seconds, warm_up, .. } = self;
        let (rate, interval) = (self.at_rate(), self.interval().as_secs());
        format!("bs {bs}, depth {depth}{rate}, {warm_up} + {seconds} s in intervals of {interval}")
    }
    /// `--rate` in words, for a headline.
    pub fn at_rate(&self) -> String {
        self.rate.map_or(String::new(), |rate| format!(", {rate} per second"))
    }
}

/// What runs it.
#[derive(Debug, Clone, Copy, Args)]
pub struct CoresArgs {
    /// Number of cores; the connections or objects are divided among them
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub cores: u16,
    /// First CPU to run on; the scheduler chooses by default
    #[arg(long, value_name = "CPU")]
    pub cpu_first: Option<usize>,
}

impl CoresArgs {
    pub fn check(&self) -> anyhow::Result<()> {
        ensure!((1..=256).contains(&self.cores), "--cores {}: must be 1 to 256", self.cores);
        Ok(())
    }
    pub fn count(&self) -> usize {
        self.cores as usize
    }
}

/// What a benchmark's cores poll, as those of an OSD can.
#[derive(Debug, Clone, Copy, Args)]
pub struct BusyPollArgs {
    /// Poll for up to this many microseconds after an event before sleeping; try 200. See `kermes osd --help`
    #[arg(long, value_name = "US", default_value_t = 0)]
    pub busy_poll: u32,
}

impl BusyPollArgs {
    pub fn polling(self) -> Polling {
        Polling { busy: Duration::from_micros(self.busy_poll.into()), ..Polling::default() }
    }
}

/// How soon CPUs wake up.
#[derive(Debug, Clone, Copy, Args)]
pub struct CpuLatencyArgs {
    /// Limit the wake-up latency of this machine's idle CPUs to this many microseconds while the benchmark
    /// is busy; auto: 2, or 0 in a virtual machine. See `kermes osd --help`
    #[arg(long, value_name = "auto|off|US", default_value_t = Wanted::Off)]
    cpu_latency: Wanted,
}

impl CpuLatencyArgs {
    #[cfg(test)]
    pub const OFF: Self = Self { cpu_latency: Wanted::Off };
    pub fn open(self) -> anyhow::Result<Option<CpuLatency>> {
        CpuLatency::open(self.cpu_latency).context("--cpu-latency")
    }
}

/// Where results go.
#[derive(Debug, Clone, Default, Args)]
pub struct OutputArgs {
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
    /// Print JSON in the layout of `fio --output-format=json`
    #[arg(long, conflicts_with = "json")]
    pub fio_json: bool,
    /// Write a self-contained report with charts, all figures and a description of the machine
    #[arg(long, value_name = "FILE.html")]
    pub html: Option<PathBuf>,
    /// Write the latency distribution, in microseconds, in the format of HdrHistogram's plotters
    #[arg(long, value_name = "FILE")]
    pub hdr: Option<PathBuf>,
    /// Draw an SVG image: latency by percentile, and latencies and rate over time
    #[arg(long, value_name = "FILE.svg")]
    pub plot: Option<PathBuf>,
}

/// When the next operation is due: at a fixed rate, or as soon as there is room for it.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    /// Between two operations; `None` without a rate.
    step: Option<Duration>,
    next: Instant,
    /// It draws the time between two operations, whose mean `step` then is.
    random: Option<Xorshift>,
}

impl Pace {
    /// `rate`: operations each second.
    pub fn new(rate: Option<f64>) -> Self {
        let step = rate.map(|rate| Duration::from_secs_f64(1.0 / rate));
        Self { step, next: Instant::ZERO, random: None }
    }

    /// The same with operations that are independent of each other: a Poisson process.
    pub fn poisson(rate: Option<f64>, seed: u64) -> Self {
        Self { random: Some(Xorshift::new(seed)), ..Self::new(rate) }
    }

    /// The first one is due at `now`.
    pub fn begin(&mut self, now: Instant) {
        self.next = now;
    }

    /// Takes the operation that is due, and says since when. `None`: none is yet.
    pub fn take(&mut self, now: Instant) -> Option<Instant> {
        let Some(step) = self.step else { return Some(now) };
        let due = self.next;
        (due <= now).then(|| {
            const DRAWS: u64 = 1 << 32;
            let gap =
                |random: &mut Xorshift| (DRAWS as f64 / (random.below(DRAWS) + 1) as f64).ln();
            self.next = due + self.random.as_mut().map_or(step, |it| step.mul_f64(gap(it)));
            due
        })
    }

    /// When [`Pace::take`] has one.
    pub fn next_due(&self) -> Instant {
        if self.step.is_some() { self.next } else { Instant::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn poisson_times_have_the_rate_and_exponential_gaps() {
        let mut pace = Pace::poisson(Some(100.0), 7);
        let end = Instant::ZERO + Duration::from_secs(100);
        let times = Vec::from_iter(std::iter::from_fn(|| pace.take(end)));
        let long = times.windows(2).filter(|pair| pair[1] - pair[0] > Duration::from_millis(10));
        assert!(times.len().abs_diff(10_000) < 300, "{}", times.len());
        assert!(long.count().abs_diff(3_679) < 200);
    }

    #[test]
    fn a_pause_is_made_up_for_and_counts_from_when_it_was_due() {
        let at = |ms: u64| Instant::ZERO + Duration::from_millis(ms);
        let mut pace = Pace::new(Some(100.0));
        pace.begin(at(5));
        assert_eq!((pace.take(at(4)), pace.next_due()), (None, at(5)));
        assert_eq!((pace.take(at(6)), pace.take(at(6))), (Some(at(5)), None));
        // 25 ms later three are due, each since its own time.
        let late: Vec<_> = std::iter::from_fn(|| pace.take(at(36))).collect();
        assert_eq!(late, [at(15), at(25), at(35)]);
        let mut free = Pace::new(None);
        assert_eq!((free.take(at(7)), free.take(at(7))), (Some(at(7)), Some(at(7))));
        assert_eq!(free.next_due(), Instant::ZERO);
    }
}
