//! The load: one fio process with a client for each image, which logs every request while all faults happen.

use super::super::system::System;
use super::inject::{output_of, shell};
use super::report::{Fault, Second};
use anyhow::{Context, ensure};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub const IMAGES: u64 = 8;
pub const IMAGE_MIB: u64 = 32;
/// The pause keeps every system below its limit. A rate would make fio catch up after each stall.
const LOAD: &str =
    "--rw=randrw --bs=4k --iodepth=1 --thinktime=5ms --norandommap --time_based --runtime=1d";
/// The file of fio's messages. Some clients report every failed connection.
const ERRORS: &str = "errors";
/// The time in which the clients connect.
const RAMP: Duration = Duration::from_secs(3);

/// When a request was submitted and completed, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Request {
    begin: f64,
    end: f64,
}

pub struct Clients {
    fio: Child,
    logs: PathBuf,
}

fn fio(system: &System, options: &str) -> Command {
    let mut command = system.bare_fio();
    command
        .args(["--thread", "--direct=1", &format!("--size={IMAGE_MIB}M")])
        .args(options.split(' '));
    for number in 0..IMAGES {
        command.arg(format!("--name=image{number}")).args(system.small_disk(number));
    }
    command
}

impl Clients {
    /// Writes the images once, and starts the load.
    pub fn start(system: &System) -> anyhow::Result<Self> {
        output_of(&mut fio(system, "--rw=write --bs=1M"))?;
        let logs = harness::directory("compare-faults-logs");
        std::fs::create_dir(&logs)?;
        let logging = format!(
            "--log_unix_epoch=1 --log_entries=100000 --write_lat_log={}/fio",
            logs.display()
        );
        let errors = std::fs::File::create(logs.join(ERRORS))?;
        let fio = fio(system, &format!("{LOAD} {logging}"))
            .stdout(Stdio::null())
            .stderr(errors)
            .spawn()?;
        std::thread::sleep(RAMP);
        Ok(Self { fio, logs })
    }

    /// Ends the load when the requests in flight have completed, and returns all requests.
    pub fn finish(mut self) -> anyhow::Result<Vec<Request>> {
        ensure!(self.fio.try_wait()?.is_none(), "fio has ended early: {}", self.errors());
        // A request that is still in flight when fio stops would be missing from the log.
        std::thread::sleep(RAMP);
        shell(&format!("kill -INT {}", self.fio.id()))?;
        let stopped_at = seconds(SystemTime::now() - RAMP);
        self.fio.wait()?;
        let mut requests = Vec::new();
        for job in 1..=IMAGES {
            let file = self.logs.join(format!("fio_lat.{job}.log"));
            let log = std::fs::read_to_string(&file).with_context(|| file.display().to_string())?;
            let of_job: Vec<Request> = log.lines().filter_map(parse).collect();
            let has_lasted = of_job.last().is_some_and(|last| last.end >= stopped_at);
            ensure!(
                has_lasted,
                "fio's job {job} has failed, or still waited after the last fault: {}",
                self.errors()
            );
            requests.extend(of_job);
        }
        Ok(requests)
    }

    fn errors(&self) -> String {
        std::fs::read_to_string(self.logs.join(ERRORS)).unwrap_or_default()
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        let _ = self.fio.kill();
        let _ = self.fio.wait();
        let _ = std::fs::remove_dir_all(&self.logs);
    }
}

/// A line has the time of the completion in milliseconds, and the latency in nanoseconds.
fn parse(line: &str) -> Option<Request> {
    let mut fields = line.split(',').map(|field| field.trim().parse::<f64>().ok());
    let end = fields.next()?? / 1e3;
    Some(Request { begin: end - fields.next()?? / 1e9, end })
}

fn seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// The time during which a fault lasted.
pub struct Period {
    pub name: &'static str,
    pub begin: SystemTime,
    pub end: SystemTime,
}

impl Period {
    /// The figures of each whole second, from `lead` before the fault. A request counts for the latency of every second in
    /// which it was in flight, so that a stall shows for as long as it lasts.
    pub fn figures(&self, requests: &[Request], lead: Duration) -> Fault {
        let (begin, end) = (seconds(self.begin), seconds(self.end));
        let second = |at: i64| {
            let (from, to) = (begin + at as f64, begin + at as f64 + 1.0);
            let in_flight =
                requests.iter().filter(|request| request.begin < to && request.end >= from);
            let mut ms: Vec<f64> =
                in_flight.clone().map(|request| (request.end - request.begin) * 1e3).collect();
            ms.sort_by(f64::total_cmp);
            let rank = |share: f64| {
                ms.get(((ms.len() as f64 * share).ceil() as usize).max(1) - 1).copied()
            };
            let iops = in_flight.filter(|request| request.end < to).count();
            Second { at, iops, p99_ms: rank(0.99).unwrap_or(0.0), max_ms: rank(1.0).unwrap_or(0.0) }
        };
        Fault {
            name: self.name.to_owned(),
            is_unfinished: requests
                .iter()
                .any(|request| request.begin < end - 1.0 && request.end > end),
            seconds: (-(lead.as_secs() as i64)..(end - begin) as i64).map(second).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_shows_in_every_second_that_it_lasts() {
        let log = "9500, 125000000, 1, 4096, 0\n12500, 2250000000, 0, 4096, 0\n15000, 2250000000, 0, 4096, 0";
        let requests: Vec<Request> = log.lines().filter_map(parse).collect();
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let period = Period { name: "kill", begin: at(10), end: at(14) };
        let fault = period.figures(&requests, Duration::from_secs(1));
        let figures: Vec<_> =
            fault.seconds.iter().map(|second| (second.at, second.iops, second.p99_ms)).collect();
        assert_eq!(
            figures,
            [(-1, 1, 125.0), (0, 0, 2250.0), (1, 0, 2250.0), (2, 1, 2250.0), (3, 0, 2250.0)]
        );
        assert!(fault.is_unfinished);
    }
}
