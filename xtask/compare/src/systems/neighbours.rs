//! Noisy neighbours: two fio processes at once, each on its own disk of one system.

use super::super::Range;
use super::job::{Figures, Subject};
use super::load::Extent;
use super::system::System;
use anyhow::ensure;
use bench::usage::Quiet;
use clap::ValueEnum;

/// fio's pattern, block size and queue depth.
type Job = (&'static str, &'static str, u32);

const READER: Job = ("randread", "4k", 1);
const WRITER: Job = ("randwrite", "64k", 128);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Pair {
    /// 4 KiB reads at queue depth 1, and 64 KiB writes at queue depth 128: each alone, and then together
    Backup,
    /// 4 KiB reads at queue depths 16 and 128
    Reads,
    /// 4 KiB writes at queue depths 16 and 128
    Writes,
}

impl Pair {
    /// The runs, each with the jobs on the first and on the second disk.
    fn runs(self) -> Vec<[Option<Job>; 2]> {
        let depths = |pattern| vec![[Some((pattern, "4k", 16)), Some((pattern, "4k", 128))]];
        match self {
            Self::Backup => {
                vec![[Some(READER), None], [None, Some(WRITER)], [Some(READER), Some(WRITER)]]
            }
            Self::Reads => depths("randread"),
            Self::Writes => depths("randwrite"),
        }
    }
}

/// Runs the pairs on all systems in interleaved rounds, and returns a table in Markdown.
pub fn compare(
    systems: Vec<System>,
    pairs: &[Pair],
    (extent, prefill, rounds): (Extent, bool, u32),
) -> anyhow::Result<String> {
    let mut subjects = Vec::new();
    for system in systems {
        ensure!(
            !system.neighbour.is_empty(),
            "{} has no second disk: add `neighbour`",
            system.name
        );
        let second = System { fio: system.neighbour.clone(), ..system.clone() };
        subjects.push([
            Subject::prepare(system, extent, prefill)?,
            Subject::prepare(second, extent, prefill)?,
        ]);
    }
    let runs: Vec<_> = pairs.iter().flat_map(|pair| pair.runs()).collect();
    let mut results = vec![vec![Vec::new(); subjects.len()]; runs.len()];
    for round in 0..rounds as usize {
        for (jobs, results) in runs.iter().zip(&mut results) {
            for index in (0..subjects.len()).map(|step| (step + round) % subjects.len()) {
                results[index].push(run(&subjects[index], *jobs, extent)?);
                subjects[index][0].wait_until_quiet(Quiet::AfterWrites)?;
            }
        }
    }
    let mut text = String::from(
        "| load | beside | system | IOPS | mean latency, us | p99, us |\n| --- | --- | --- | --- | --- | --- |\n",
    );
    let title = |(pattern, block, depth): Job| format!("{pattern} {block}, depth {depth}");
    for (jobs, results) in runs.iter().zip(&results) {
        for (disk, job) in (0..2).filter_map(|disk| Some((disk, jobs[disk]?))) {
            for (subject, rounds) in subjects.iter().zip(results) {
                let cell = |of: fn(&Figures) -> f64| {
                    let values = rounds.iter().map(|figures| of(&figures[disk]));
                    Range::from_values(values).map(Range::text).unwrap_or_default()
                };
                let cells = [cell(|f| f.iops), cell(|f| f.mean_us), cell(|f| f.p99_us)].join(" | ");
                let beside = jobs[1 - disk].map_or("nothing".to_owned(), title);
                text +=
                    &format!("| {} | {beside} | {} | {cells} |\n", title(job), subject[0].name());
            }
        }
    }
    Ok(text)
}

fn run(
    disks: &[Subject; 2],
    jobs: [Option<Job>; 2],
    extent: Extent,
) -> anyhow::Result<[Figures; 2]> {
    // The ramp covers the difference between the starts of the two processes.
    let limit = format!("--time_based --ramp_time=1 --runtime={}", extent.seconds);
    let measure = |disk: usize| match jobs[disk] {
        Some((pattern, block, depth)) => disks[disk]
            .measure_job(&extent.job(pattern, block, depth, &limit), pattern == "randwrite"),
        None => Ok(Figures::default()),
    };
    std::thread::scope(|scope| {
        let second = scope.spawn(|| measure(1));
        Ok([measure(0)?, second.join().expect("a measurement does not panic")?])
    })
}
