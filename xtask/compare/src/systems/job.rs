//! Runs fio jobs on one system, and measures them together with the CPU time of fio and of the daemons.

use super::super::preamble_and_json_of;
use super::client_cpu;
use super::images::{Chain, Content};
use super::load::{Extent, Load};
use super::system::System;
use super::trace::Trace;
use anyhow::{Context, ensure};
use bench::usage::{DeviceBytes, Quiet, Usage};
use harness::directory;
use serde::Serialize;
use serde_json::Value;

/// The figures of one run. Latency is from submission to completion.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Figures {
    pub iops: f64,
    pub mib_per_s: f64,
    pub mean_us: f64,
    pub p99_us: f64,
    pub max_us: f64,
    /// Per operation, summed over all daemons, until they are quiet. `None` if none is named.
    pub daemon_cpu_us: Option<f64>,
    /// The part of that which follows the end of fio.
    pub deferred_cpu_us: Option<f64>,
    /// The bytes that the daemons wrote to their devices, per byte of the load.
    pub device_written: Option<f64>,
    /// The same for the bytes that they read.
    pub device_read: Option<f64>,
    /// The part of both which follows the end of fio.
    pub deferred_bytes: Option<f64>,
    /// Per operation, of all of fio's threads, without the cost of starting and connecting.
    pub client_cpu_us: f64,
    /// The IOPS in the last tenth of a sustained run, divided by those in its first tenth.
    pub retained: Option<f64>,
}

/// A system under test, and the state of its disk.
pub struct Subject {
    system: System,
    extent: Extent,
    /// Whether random writes have reached the disk since it was last written sequentially.
    is_scattered: bool,
}

/// One figure of what daemons have used.
type Part = fn(Usage) -> Option<f64>;

/// What fio reported of a job, and the CPU time that was used meanwhile.
struct Run {
    report: Value,
    client_cpu_us: f64,
    daemons: Option<Usage>,
    /// What the daemons have used afterwards, if that was awaited.
    deferred: Option<Usage>,
    /// The writes just before the job, to which the deferred work belongs too.
    earlier_writes: u64,
}

impl Subject {
    /// Writes the disk once if `prefill` is set, and then ages it if it is to be aged.
    pub fn prepare(system: System, extent: Extent, prefill: bool) -> anyhow::Result<Self> {
        let subject = Self { system, extent, is_scattered: false };
        if prefill {
            subject.run(&extent.fill_job())?;
        }
        if let Some(job) = extent.precondition_job() {
            eprintln!("preconditioning {}", subject.name());
            subject.run(&job)?;
        }
        Ok(subject)
    }

    pub fn name(&self) -> &str {
        &self.system.name
    }

    /// Runs a load. The offsets depend on the round, and are the same for all systems.
    pub fn measure(&mut self, load: Load, round: u32) -> anyhow::Result<Figures> {
        let seeded = |job| seeded(job, load, round);
        let is_aged = self.extent.precondition.is_some();
        if (load == Load::Seqread || load.follows_scatter()) && self.is_scattered && !is_aged {
            self.run(&self.extent.fill_job())?;
            self.is_scattered = false;
        }
        // A system that has rested absorbs the first writes more cheaply than those of its steady state.
        let scatters = load.follows_scatter() || (is_aged && load.writes_small());
        if scatters {
            self.run(&seeded(self.extent.scatter_job()))?;
        }
        if load == Load::RestedPass {
            self.wait_until_quiet(Quiet::AfterWrites)?;
        }
        self.is_scattered |= load.follows_scatter() || load.writes_small();
        let job = seeded(load.job(self.extent));
        let earlier_writes = if scatters { self.extent.scatter } else { 0 };
        let measure = |job: &[String]| {
            let run = Run { earlier_writes, ..self.run(job)? };
            self.figures(&self.settled(run, load)?, load.writes())
        };
        if load == Load::Sustained { self.with_log(job, measure) } else { measure(&job) }
    }

    /// Runs a load on an image that is made for this run. `trace` is what the load replays, if anything.
    pub fn measure_on_new_image(
        &self,
        content: Content,
        load: Load,
        round: u32,
        trace: Option<&Trace>,
    ) -> anyhow::Result<Figures> {
        let mib = match trace {
            Some(trace) => trace.mib,
            None if load == Load::ThinWrite => u64::from(self.extent.thin_gib) << 10,
            None => self.extent.mib,
        };
        let extent = Extent { mib, ..self.extent };
        let subject_of = |system| Self { system, extent, is_scattered: false };
        let mut chain = Chain::create(&self.system, mib)?;
        if let Content::Filled { clones } = content {
            subject_of(chain.top()).run(&extent.fill_job())?;
            (0..clones).try_for_each(|_| chain.add_clone())?;
            self.wait_until_quiet(Quiet::Briefly)?;
        }
        let mut job = seeded(load.job(extent), load, round);
        job.extend(trace.into_iter().flat_map(Trace::fio_options));
        let run = || subject_of(chain.top()).run(&job);
        let run = if load == Load::SnapshotWrite { chain.with_snapshots(run) } else { run() };
        self.figures(&self.settled(run?, load)?, load.writes())
    }

    /// Adds the work that the daemons do after a load that writes.
    fn settled(&self, run: Run, load: Load) -> anyhow::Result<Run> {
        let wait = || self.system.wait_until_quiet(Quiet::AfterWrites);
        let deferred = run.daemons.filter(|_| load.writes()).map(|_| wait()).transpose()?;
        Ok(Run { deferred: deferred.flatten(), ..run })
    }

    /// Runs a job, and does not wait for the daemons.
    pub fn measure_job(&self, job: &[String], is_write: bool) -> anyhow::Result<Figures> {
        self.figures(&self.run(job)?, is_write)
    }

    pub fn wait_until_quiet(&self, quiet: Quiet) -> anyhow::Result<()> {
        self.system.wait_until_quiet(quiet).map(drop)
    }

    fn with_log(
        &self,
        mut job: Vec<String>,
        measure: impl FnOnce(&[String]) -> anyhow::Result<Figures>,
    ) -> anyhow::Result<Figures> {
        let stem = directory("compare-fio").display().to_string();
        job.extend([format!("--write_iops_log={stem}"), "--log_avg_msec=100".into()]);
        job.push("--per_job_logs=0".into());
        let figures = measure(&job);
        let file = format!("{stem}_iops.log");
        let log = std::fs::read_to_string(&file);
        let _ = std::fs::remove_file(&file);
        let figures = figures?;
        let duration_ms = f64::from(self.extent.sustained_seconds) * 1e3;
        Ok(Figures { retained: retained(&log.context(file)?, duration_ms), ..figures })
    }

    fn run(&self, job: &[String]) -> anyhow::Result<Run> {
        let daemons_before = self.system.usage()?;
        let name = || self.system.name.clone();
        let (preamble, all) = preamble_and_json_of(self.system.fio(job)).with_context(name)?;
        let daemons = self.system.usage()?.zip(daemons_before);
        let report = all["jobs"][0].clone();
        ensure!(report["error"] == 0, "{}: fio reports error {}", self.name(), report["error"]);
        Ok(Run {
            report,
            client_cpu_us: client_cpu::used_us(&preamble).with_context(name)?,
            daemons: daemons.map(|(after, before)| after.since(before)),
            deferred: None,
            earlier_writes: 0,
        })
    }

    fn figures(&self, run: &Run, is_write: bool) -> anyhow::Result<Figures> {
        let direction = &run.report[if is_write { "write" } else { "read" }];
        let direction = run.report.get("mixed").unwrap_or(direction);
        let number = |pointer: &str| {
            let number = direction.pointer(pointer).and_then(Value::as_f64);
            number.with_context(|| format!("{}: fio's report has no {pointer}", self.name()))
        };
        let operations = number("/total_ios")?;
        ensure!(operations > 0.0, "{}: fio completed no operation", self.name());
        let bytes = number("/io_bytes")?;

        let share = operations / (operations + run.earlier_writes as f64);
        let deferred = |part: Part| Some(part(run.deferred?)? * share);
        let total = |part: Part| Some(part(run.daemons?)? + deferred(part).unwrap_or(0.0));
        let cpu_us: Part = |used| Some(used.cpu.as_secs_f64() * 1e6);
        let per_byte = |count: Option<f64>| Some(count? / bytes);
        Ok(Figures {
            iops: number("/iops")?,
            mib_per_s: number("/bw_bytes")? / f64::from(1 << 20),
            mean_us: number("/lat_ns/mean")? / 1e3,
            p99_us: number("/lat_ns/percentile/99.000000")? / 1e3,
            max_us: number("/lat_ns/max")? / 1e3,
            daemon_cpu_us: total(cpu_us).map(|us| us / operations),
            deferred_cpu_us: deferred(cpu_us).map(|us| us / operations),
            device_written: per_byte(total(|used| Some(used.device?.written as f64))),
            device_read: per_byte(total(|used| Some(used.device?.read as f64))),
            deferred_bytes: per_byte(deferred(
                |used| Some(DeviceBytes::total(used.device?) as f64),
            )),
            client_cpu_us: run.client_cpu_us / operations,
            retained: None,
        })
    }
}

fn seeded(mut job: Vec<String>, load: Load, round: u32) -> Vec<String> {
    let seed = 1 + 100 * round + load as u32;
    job.extend(["--randrepeat=0".into(), format!("--randseed={seed}")]);
    job
}

/// Divides the operations in the last tenth of fio's IOPS log by those in its first tenth.
///
/// A line has the time in milliseconds and the IOPS since the line before. fio writes none during a stall.
fn retained(log: &str, duration_ms: f64) -> Option<f64> {
    let (mut first, mut last, mut from) = (0.0, 0.0, 0.0);
    for line in log.lines() {
        let mut fields = line.split(',').map(|field| field.trim().parse::<f64>().ok());
        let (to, iops) = (fields.next()??, fields.next()??);
        let within = |begin: f64, end: f64| iops * (to.min(end) - begin.max(from)).max(0.0);
        first += within(0.0, duration_ms * 0.1);
        last += within(duration_ms * 0.9, duration_ms);
        from = to;
    }
    (first > 0.0).then(|| last / first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_lowers_the_retained_rate() {
        let log =
            "500, 800, 1, 0\n1000, 1200, 1, 0\n9000, 700, 1, 0\n9100, 1000, 1, 0\n10000, 0, 1, 0\n";
        assert_eq!(retained(log, 10_000.0), Some(0.1));
        assert_eq!(retained("", 10_000.0), None);
    }
}
