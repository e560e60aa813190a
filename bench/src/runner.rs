//! Runs a benchmark: once or as a sweep, on one host or on several, and writes the results.

use crate::files::Files;
use crate::hosts::{Hosts, HostsArgs};
use crate::options::{LoadArgs, OutputArgs};
use crate::report::Report;
use crate::sweep::{self, Parameter, Point};
use crate::tally::Measured;
use crate::{fio, html};
use anyhow::{Context, bail};
use serde_json::{Value, json};

/// The options that the benchmarks have in common.
pub struct Common<'a> {
    pub load: &'a LoadArgs,
    pub output: &'a OutputArgs,
    /// `None` for a benchmark that runs on one host only.
    pub hosts: Option<&'a HostsArgs>,
}

/// The options of one of the benchmarks, which can run it.
pub trait Benchmark: Clone {
    type Outcome;

    fn common(&self) -> Common<'_>;
    fn load_mut(&mut self) -> &mut LoadArgs;
    fn set_cores(&mut self, _cores: u64) -> anyhow::Result<()> {
        bail!("--sweep cores: this benchmark has no such option")
    }
    fn set_jobs(&mut self, _jobs: u64) -> anyhow::Result<()> {
        bail!("--sweep jobs: this benchmark has no such option")
    }
    /// Drops the options that apply only to the first or the last run of a sweep.
    fn place_in_sweep(&mut self, _is_first: bool, _is_last: bool) {}
    /// Checks what clap does not.
    fn check(&self) -> anyhow::Result<()>;
    /// Describes the load. It must be the same on all hosts.
    fn signature(&self) -> String;
    /// Runs once. The load begins when [`Hosts::start_together`] returns.
    fn measure(&self, hosts: &mut Hosts) -> anyhow::Result<Self::Outcome>;
    fn measured(outcome: &mut Self::Outcome) -> &mut Measured;
    fn report<'a>(&'a self, outcome: &'a Self::Outcome) -> Report<'a>;
}

pub fn run<B: Benchmark>(benchmark: &B) -> anyhow::Result<()> {
    let Common { load, output, hosts } = benchmark.common();
    let points = sweep::points(&load.sweep)?;
    let variants = variants(benchmark, &points)?;
    let files = Files::create(output)?;
    let signature: Vec<String> = variants.iter().map(B::signature).collect();
    let mut hosts = Hosts::connect(hosts, &signature)?;
    let is_sweep = !load.sweep.is_empty();
    let is_text = !output.json && !output.fio_json;
    let mut outcomes = Vec::new();
    for (variant, point) in variants.iter().zip(&points) {
        let mut outcome = variant.measure(&mut hosts)?;
        crate::clear_line();
        hosts.merge(B::measured(&mut outcome))?;
        if is_sweep && is_text {
            print_row(point, &variant.report(&outcome), outcomes.is_empty());
        }
        outcomes.push(outcome);
    }
    let reports = variants.iter().zip(&outcomes).map(|(variant, outcome)| variant.report(outcome));
    let mut runs: Vec<(Point, Report<'_>)> = points.into_iter().zip(reports).collect();
    for (_, report) in runs.iter_mut().filter(|_| hosts.machines().len() > 1) {
        report.headline += &format!(", from each of {} hosts", hosts.machines().len());
        report.settings.insert("hosts".into(), hosts.machines().len().into());
    }
    let first = &runs[0].1;
    files.write(&first.measured.latency_ns, &first.image(), || {
        html::page(&runs, hosts.machines())
    })?;
    if output.fio_json {
        println!("{:#}", fio::json(&runs));
    } else if !is_sweep {
        first.print(output);
    } else if output.json {
        let runs: Vec<Value> = runs.iter().map(|(_, report)| report.json()).collect();
        println!(
            "{}",
            json!({ "bench": first.bench, "machines": hosts.machines(), "sweep": runs })
        );
    }
    Ok(())
}

/// Returns the options of each run. All are checked now, so that a mistake does not end a sweep halfway.
fn variants<B: Benchmark>(benchmark: &B, points: &[Point]) -> anyhow::Result<Vec<B>> {
    let mut variants = Vec::new();
    for (index, point) in points.iter().enumerate() {
        let mut variant = benchmark.clone();
        point.0.iter().try_for_each(|(parameter, value)| set(&mut variant, *parameter, *value))?;
        variant.place_in_sweep(index == 0, index + 1 == points.len());
        match point.0.is_empty() {
            true => variant.check()?,
            false => variant.check().with_context(|| format!("--sweep at {point}"))?,
        }
        variants.push(variant);
    }
    Ok(variants)
}

fn set(benchmark: &mut impl Benchmark, parameter: Parameter, value: u64) -> anyhow::Result<()> {
    match parameter {
        Parameter::Bs => benchmark.load_mut().bs = value,
        Parameter::Depth => benchmark.load_mut().depth = value.try_into()?,
        Parameter::Cores => benchmark.set_cores(value)?,
        Parameter::Jobs => benchmark.set_jobs(value)?,
    }
    Ok(())
}

fn print_row(point: &Point, report: &Report<'_>, is_first: bool) {
    let columns = report.summary();
    let line = |first: &dyn std::fmt::Display, cells: Vec<&str>| {
        let cells: String = cells.iter().map(|cell| format!(" {cell:>13}")).collect();
        println!("{first:<34}{cells}");
    };
    if is_first {
        line(&"", columns.iter().map(|(heading, _)| heading.as_str()).collect());
    }
    line(point, columns.iter().map(|(_, value)| value.as_str()).collect());
}
