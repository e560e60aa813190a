//! Results in the layout of `fio --output-format=json`, for scripts and plotters that read fio's.
//!
//! Each run is one job. There is no separate submission latency, so `clat_ns` and `lat_ns` are the same.

use crate::report::Report;
use crate::sweep::Point;
use crate::tally::histogram;
use hdrhistogram::Histogram;
use serde_json::{Map, Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

/// The percentiles that fio reports by default.
const PERCENTILES: [f64; 17] = [
    1.0, 5.0, 10.0, 20.0, 30.0, 40.0, 50.0, 60.0, 70.0, 80.0, 90.0, 95.0, 99.0, 99.5, 99.9, 99.95,
    99.99,
];

pub fn json(runs: &[(Point, Report<'_>)]) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let jobs: Vec<Value> = runs.iter().zip(0..).map(|((_, run), group)| job(run, group)).collect();
    json!({
        "fio version": concat!("kermes-", env!("CARGO_PKG_VERSION")),
        "timestamp": now.as_secs(),
        "timestamp_ms": now.as_millis() as u64,
        "jobs": jobs,
    })
}

fn job(report: &Report<'_>, group: u32) -> Value {
    let (measured, load) = (report.measured, report.load);
    let setting = |name: &str| report.settings.get(name);
    let pattern = match setting("workload").and_then(Value::as_str) {
        Some("seqread") => "read",
        Some("seqwrite") | None => "write",
        Some("mixed") => "randrw",
        Some("randread") => "randread",
        Some(_) => "randwrite",
    };
    let count = |name| setting(name).and_then(Value::as_u64);
    let jobs = count("jobs").or(count("connections")).unwrap_or(1) * count("hosts").unwrap_or(1);
    let mut write_latency_ns = measured.latency_ns.clone();
    if write_latency_ns.subtract(&measured.read_latency_ns).is_err() {
        write_latency_ns.reset();
    }
    json!({
        "jobname": format!("kermes bench {}", report.bench),
        "groupid": group,
        "error": 0,
        "elapsed": measured.elapsed.as_secs(),
        "job options": {
            "rw": pattern,
            "bs": load.bs.to_string(),
            "iodepth": load.depth.to_string(),
            "numjobs": jobs.to_string(),
            "runtime": load.seconds.to_string(),
            "ramp_time": load.warm_up.to_string(),
        },
        "read": direction(report, measured.reads, &measured.read_latency_ns),
        "write": direction(report, measured.writes, &write_latency_ns),
        "trim": direction(report, 0, &histogram()),
        "job_runtime": measured.elapsed.as_millis() as u64,
    })
}

fn direction(report: &Report<'_>, operations: u64, latency_ns: &Histogram<u64>) -> Value {
    let seconds = report.measured.elapsed.as_secs_f64().max(1e-9);
    let bytes = operations * report.load.bs;
    let percentile = |p: &f64| (format!("{p:.6}"), latency_ns.value_at_percentile(*p).into());
    let mut latency = json!({
        "min": latency_ns.min(),
        "max": latency_ns.max(),
        "mean": latency_ns.mean(),
        "stddev": latency_ns.stdev(),
        "N": latency_ns.len(),
    });
    if !latency_ns.is_empty() {
        latency["percentile"] = PERCENTILES.iter().map(percentile).collect::<Map<_, _>>().into();
    }
    json!({
        "io_bytes": bytes,
        "io_kbytes": bytes >> 10,
        "bw_bytes": (bytes as f64 / seconds) as u64,
        "bw": (bytes as f64 / seconds) as u64 >> 10,
        "iops": operations as f64 / seconds,
        "runtime": if operations > 0 { (seconds * 1e3) as u64 } else { 0 },
        "total_ios": operations,
        "short_ios": 0,
        "drop_ios": 0,
        "slat_ns": { "min": 0, "max": 0, "mean": 0.0, "stddev": 0.0, "N": 0 },
        "clat_ns": latency,
        "lat_ns": latency,
    })
}
