//! Counters and stages in Prometheus's text format 0.0.4. What Ceph's exporter has is named as there:
//! `ceph_osd_` and the counter's name, with the daemon as `ceph_daemon`; times as `_sum` and `_count`,
//! in seconds. What is ours begins with `kermes_`.

use super::ShardPart;
use super::part::Part;
use super::perf::{self, Counter, Reading};
use super::stage::{Kind, Stage};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Histogram;
use types::prometheus::Exposition;

/// Log2 of the bounds of buckets in units of 16 ns, so that counts are exact: from 1 us to 17 s, each
/// four times the last.
const BOUNDS: std::ops::RangeInclusive<u32> = 6..=30;

type Label<'a> = (&'a str, &'a str);

fn add_counter(out: &mut Exposition, prefix: &str, labels: &[Label<'_>], counter: &Counter) {
    let mut add = |suffix: &str, kind: &str, value: f64| {
        let name = format!("{prefix}_{}{suffix}", counter.name);
        out.metric(&name, kind, counter.help).add(labels, value);
    };
    match counter.reading {
        Reading::Count(n) | Reading::Bytes(n) => add("", "counter", n as f64),
        Reading::Gauge(n) | Reading::GaugeBytes(n) => add("", "gauge", n as f64),
        Reading::GaugeTime(time) => add("", "gauge", time.as_secs_f64()),
        Reading::Time(average) => {
            add("_sum", "counter", average.sum_ns as f64 / 1e9);
            add("_count", "counter", average.count as f64);
        }
    }
}

fn add_histogram(
    out: &mut Exposition,
    name: &str,
    labels: &[Label<'_>],
    help: &str,
    of: &Histogram,
) {
    let mut metric = out.metric(name, "histogram", help);
    let mut add_bucket = |bound: &str, count: u64| {
        metric.add_part("_bucket", &[labels, &[("le", bound)]].concat(), count as f64);
    };
    for log in BOUNDS.step_by(2) {
        let bound = Duration::from_nanos(16 << log);
        add_bucket(&(bound.as_nanos() as f64 / 1e9).to_string(), of.count_below(bound));
    }
    add_bucket("+Inf", of.count());
    metric.add_part("_sum", labels, of.sum().as_nanos() as f64 / 1e9);
    metric.add_part("_count", labels, of.count() as f64);
}

/// Adds the sessions that the cores have opened to each other OSD, by transport.
fn add_transports(out: &mut Exposition, daemon: Label<'_>, parts: &[Part]) {
    let mut sum: BTreeMap<_, u64> = BTreeMap::new();
    for (key, count) in parts.iter().flat_map(|part| &part.transports) {
        *sum.entry(*key).or_default() += count;
    }
    for ((peer, transport), count) in sum {
        let help = "Sessions that this OSD has opened to another OSD, by transport.";
        let peer = format!("osd.{peer}");
        let labels = [daemon, ("peer", &peer), ("transport", transport.name())];
        out.metric("kermes_osd_peer_sessions", "gauge", help).add(&labels, count as f64);
    }
}

fn add_shard(out: &mut Exposition, daemon: Label<'_>, shard: &ShardPart) {
    let Some(stats) = &shard.stats else { return };
    let number = shard.shard.to_string();
    for kind in Kind::ALL {
        let of = &stats.kinds[kind as usize];
        // What has never been is left out, or most lines would be zeros.
        if of.whole.count() == 0 {
            continue;
        }
        let labels = [daemon, ("shard", &number), ("kind", kind.name())];
        for stage in Stage::ALL {
            let histogram = &of.stages[stage as usize];
            if histogram.count() > 0 {
                let labels = [&labels[..], &[("stage", stage.name())]].concat();
                let help = "Time since the stage before, by the stage that ends it.";
                add_histogram(out, "kermes_osd_stage_seconds", &labels, help, histogram);
            }
        }
        let help = "From the first bytes of an operation to its reply.";
        add_histogram(out, "kermes_osd_op_seconds", &labels, help, &of.whole);
    }
}

/// All that there is to scrape of an OSD.
pub fn exposition(parts: &[Part]) -> String {
    let mut out = Exposition::default();
    let Some(first) = parts.first() else { return String::new() };
    let name = format!("osd.{}", first.osd);
    let daemon = ("ceph_daemon", name.as_str());
    for section in perf::sections(parts) {
        let numbered = |prefix: &str| section.name.strip_prefix(prefix);
        let (prefix, labels) = if let Some(shard) = numbered("store-shard-") {
            ("kermes_store", vec![daemon, ("shard", shard)])
        } else if let Some(core) = numbered("messenger-core-") {
            ("kermes_messenger", vec![daemon, ("core", core)])
        } else if let Some(core) = numbered("turns-core-") {
            ("kermes_turns", vec![daemon, ("core", core)])
        } else if section.name == "osd" {
            ("ceph_osd", vec![daemon])
        } else {
            // Stages come as histograms.
            continue;
        };
        section.counters.iter().for_each(|counter| add_counter(&mut out, prefix, &labels, counter));
    }
    add_transports(&mut out, daemon, parts);
    for shard in parts.iter().flat_map(|part| &part.shards) {
        add_shard(&mut out, daemon, shard);
    }
    out.into_text()
}
