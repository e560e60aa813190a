//! The results of a comparison, as Markdown, JSON and a chart.
//!
//! A ratio divides the first system's figure by another system's figure of the same round, so drift between
//! rounds cancels. Figures and ratios are reported as the median and the range over the rounds.

use super::super::{Range, short, svg};
use super::job::Figures;
use super::load::{Extent, Load};
use anyhow::Context;
use bench::machine::Machine;
use serde_json::{Map, Value, json};
use std::path::Path;

/// One figure of a run.
struct Metric {
    key: &'static str,
    heading: &'static str,
    of: fn(&Figures) -> Option<f64>,
}

const IOPS: Metric = Metric { key: "iops", heading: "IOPS", of: |f| Some(f.iops) };
const BANDWIDTH: Metric = Metric { key: "mib_per_s", heading: "MiB/s", of: |f| Some(f.mib_per_s) };
const MEAN: Metric =
    Metric { key: "mean_us", heading: "mean latency, us", of: |f| Some(f.mean_us) };
const P99: Metric = Metric { key: "p99_us", heading: "p99, us", of: |f| Some(f.p99_us) };
const DAEMON_CPU: Metric =
    Metric { key: "daemon_cpu_us", heading: "daemon CPU, us", of: |f| f.daemon_cpu_us };
const CLIENT_CPU: Metric =
    Metric { key: "client_cpu_us", heading: "client CPU, us", of: |f| Some(f.client_cpu_us) };
const WRITTEN: Metric =
    Metric { key: "device_written", heading: "bytes written per byte", of: |f| f.device_written };
const READ: Metric =
    Metric { key: "device_read", heading: "bytes read per byte", of: |f| f.device_read };
const DEFERRED_CPU: Metric =
    Metric { key: "deferred_cpu_us", heading: "of that deferred", of: |f| f.deferred_cpu_us };
const DEFERRED_BYTES: Metric =
    Metric { key: "deferred_bytes", heading: "of those deferred", of: |f| f.deferred_bytes };
/// Fewer device bytes per byte than this are a daemon's housekeeping, and dividing by them would give noise.
const BYTES_PER_BYTE_MIN: f64 = 0.05;
const COLUMNS: [Metric; 9] =
    [IOPS, MEAN, P99, DAEMON_CPU, DEFERRED_CPU, CLIENT_CPU, WRITTEN, READ, DEFERRED_BYTES];

/// The panels of the chart. Those whose load was not run are left out.
const HEADLINES: [(Load, Metric); 21] = [
    (Load::Read, IOPS),
    (Load::Write, IOPS),
    (Load::Read, DAEMON_CPU),
    (Load::Write, DAEMON_CPU),
    (Load::Read1, MEAN),
    (Load::Write1, MEAN),
    (Load::Seqread, BANDWIDTH),
    (Load::Seqwrite, BANDWIDTH),
    (Load::First64k, BANDWIDTH),
    (Load::Read64k, BANDWIDTH),
    (Load::FirstPass, BANDWIDTH),
    (Load::Write4m, BANDWIDTH),
    (Load::CloneRead, IOPS),
    (Load::ChainRead, IOPS),
    (Load::ThinWrite, IOPS),
    (Load::SnapshotWrite, IOPS),
    (Load::Trace, IOPS),
    (Load::TraceThin, IOPS),
    (Load::TraceClone, IOPS),
    (Load::CloneDatabase, IOPS),
    (Load::CloneWrite, BANDWIDTH),
];

/// The runs of one load, by system and then by round.
struct Runs {
    load: Load,
    by_system: Vec<Vec<Figures>>,
}

impl Runs {
    fn range(&self, system: usize, metric: &Metric) -> Option<Range> {
        Range::from_values(self.by_system[system].iter().filter_map(metric.of))
    }

    fn ratio(&self, system: usize, metric: &Metric) -> Option<Range> {
        let rounds = self.by_system[0].iter().zip(&self.by_system[system]);
        let is_bytes = [WRITTEN.key, READ.key, DEFERRED_BYTES.key].contains(&metric.key);
        let ratio = |(a, b): (&Figures, &Figures)| {
            let divisor = (metric.of)(b).filter(|b| !is_bytes || *b >= BYTES_PER_BYTE_MIN)?;
            Some((metric.of)(a)? / divisor)
        };
        Range::from_values(rounds.filter_map(ratio).filter(|ratio| ratio.is_finite()))
    }
}

pub struct Results {
    systems: Vec<String>,
    extent: Extent,
    are_cpus_awake: bool,
    machine: Machine,
    loads: Vec<Runs>,
}

impl Results {
    pub fn new(systems: Vec<String>, extent: Extent, are_cpus_awake: bool) -> Self {
        Self { systems, extent, are_cpus_awake, machine: Machine::current(), loads: Vec::new() }
    }

    pub fn add(&mut self, load: Load, system: usize, figures: Figures) {
        let index = self.loads.iter().position(|runs| runs.load == load).unwrap_or_else(|| {
            self.loads.push(Runs { load, by_system: vec![Vec::new(); self.systems.len()] });
            self.loads.len() - 1
        });
        self.loads[index].by_system[system].push(figures);
    }

    /// Writes `stem.md`, `stem.json` and `stem.svg`.
    pub fn write(&self, stem: &Path, title: &str) -> anyhow::Result<()> {
        let json = format!("{:#}\n", self.json());
        for (kind, text) in [("md", self.markdown()), ("json", json), ("svg", self.chart(title)?)] {
            let path = format!("{}.{kind}", stem.display());
            std::fs::write(&path, text).context(path)?;
        }
        Ok(())
    }

    pub fn markdown(&self) -> String {
        let rounds = self.loads.iter().map(|runs| runs.by_system[0].len()).max().unwrap_or(0);
        let mut text = format!(
            "{}.\nMedians and ranges of {rounds} interleaved rounds of {} s on {} MiB{}. \
             CPU time is per operation, and counts until the daemons are quiet.{}\n\n",
            self.machine,
            self.extent.seconds,
            self.extent.mib,
            self.extent
                .precondition
                .map_or(String::new(), |passes| format!(", overwritten at random {passes} times")),
            if self.are_cpus_awake { " Deep idle states were off for all systems." } else { "" },
        );
        text += &self.table("system", 0, Runs::range);
        if self.systems.len() > 1 {
            text += "\n";
            text += &self.table(&format!("{} ÷", self.systems[0]), 1, Runs::ratio);
        }
        for runs in self.loads.iter().filter(|runs| runs.load == Load::Sustained) {
            text += &format!(
                "\n| {} s of random writes | IOPS, last tenth ÷ first | longest write, ms |\n\
                 | --- | --- | --- |\n",
                self.extent.sustained_seconds
            );
            for (name, figures) in self.systems.iter().zip(runs.by_system.iter().flatten()) {
                let retained = figures.retained.map(short).unwrap_or_default();
                text += &format!("| {name} | {retained} | {} |\n", short(figures.max_us / 1e3));
            }
        }
        text
    }

    /// Returns a table with a row for each load and each system from `first` on.
    fn table(
        &self,
        heading: &str,
        first: usize,
        cell: fn(&Runs, usize, &Metric) -> Option<Range>,
    ) -> String {
        let columns = &COLUMNS;
        let headings = columns.each_ref().map(|metric| metric.heading).join(" | ");
        let rule = " --- |".repeat(columns.len() + 2);
        let mut text = format!("| load | {heading} | {headings} |\n|{rule}\n");
        for runs in &self.loads {
            for (system, name) in self.systems.iter().enumerate().skip(first) {
                let title = if system == first { runs.load.title() } else { "" };
                let cells = columns.each_ref().map(|metric| match cell(runs, system, metric) {
                    Some(range) if runs.by_system[system].len() > 1 => range.text(),
                    Some(range) => short(range.median),
                    None => String::new(),
                });
                text += &format!("| {title} | {name} | {} |\n", cells.join(" | "));
            }
        }
        text
    }

    fn json(&self) -> Value {
        let summary = |cell: &dyn Fn(&Metric) -> Option<Range>| -> Map<String, Value> {
            let entry = |metric: &Metric| {
                let Range { median, least, most } = cell(metric)?;
                Some((metric.key.into(), json!({ "median": median, "min": least, "max": most })))
            };
            COLUMNS.iter().chain([&BANDWIDTH]).filter_map(entry).collect()
        };
        let load = |runs: &Runs| {
            let systems = self.systems.iter().enumerate().map(|(system, name)| {
                json!({
                    "name": name,
                    "figures": summary(&|metric| runs.range(system, metric)),
                    "first_divided_by_this": summary(&|metric| runs.ratio(system, metric)),
                    "rounds": runs.by_system[system],
                })
            });
            let systems: Vec<Value> = systems.collect();
            json!({ "load": runs.load.key(), "title": runs.load.title(), "systems": systems })
        };
        json!({
            "machine": self.machine,
            "settings": self.extent,
            "cpus_awake": self.are_cpus_awake,
            "loads": self.loads.iter().map(load).collect::<Vec<_>>(),
        })
    }

    fn chart(&self, title: &str) -> anyhow::Result<String> {
        let panel = |(load, metric): &(Load, Metric)| {
            let runs = self.loads.iter().find(|runs| runs.load == *load)?;
            let bars: Vec<_> = (0..self.systems.len()).map(|s| runs.range(s, metric)).collect();
            let title = format!("{}: {}", load.title(), metric.heading);
            bars.iter().any(Option::is_some).then_some(svg::Panel { title, bars })
        };
        svg::draw(title, &self.systems, &HEADLINES.iter().filter_map(panel).collect::<Vec<_>>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_pair_the_runs_of_one_round() {
        let extent = Extent { mib: 4, seconds: 1, ..Extent::default() };
        let mut results = Results::new(vec!["a".into(), "b".into()], extent, false);
        // The machine drifts by a factor of ten, and `a` stays two to three times as fast.
        for (a, b) in [(200.0, 100.0), (3000.0, 1000.0), (500.0, 200.0)] {
            results.add(Load::Read, 0, Figures { iops: a, ..Figures::default() });
            results.add(Load::Read, 1, Figures { iops: b, ..Figures::default() });
        }
        let text = results.markdown();
        assert!(text.contains("| b | 2.50 (2.00-3.00) |  |  |  |  |"), "{text}");
        assert!(text.contains("| a | 500 (200-3000) |"), "{text}");
        let json = results.json();
        assert_eq!(json["loads"][0]["systems"][1]["first_divided_by_this"]["iops"]["max"], 3.0);
    }

    #[test]
    fn nothing_is_divided_by_almost_no_bytes() {
        let run = |written, read| {
            vec![Figures {
                device_written: Some(written),
                device_read: Some(read),
                ..Figures::default()
            }]
        };
        let runs = Runs { load: Load::Write, by_system: vec![run(2.0, 0.74), run(4.0, 0.0001)] };
        assert_eq!(runs.ratio(1, &WRITTEN).map(|range| range.median), Some(0.5));
        assert_eq!(runs.ratio(1, &READ), None);
    }
}
