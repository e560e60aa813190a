//! Loads of many images: one fio process with a job and a client for each, as a host of virtual machines has.

use super::super::{Range, preamble_and_json_of};
use super::job::Subject;
use super::load::Extent;
use super::system::System;
use anyhow::{Context, ensure};
use bench::usage::Quiet;
use clap::ValueEnum;
use serde_json::Value;

/// The small disks of a system. Together they are as large as its first disk.
pub const IMAGES: u64 = 16;
/// The ramp covers the difference between the starts of the jobs.
const RAMP_SECONDS: u32 = 1;

/// Jobs of 4 KiB that are reported together.
#[derive(Debug, Clone, Copy)]
struct Group {
    title: &'static str,
    jobs: u64,
    /// Whether each job has a small disk of its own. Otherwise all use the first disk.
    has_own_disks: bool,
    options: &'static str,
}

const READER: Group = Group {
    title: "one image, reads at depth 128",
    jobs: 1,
    has_own_disks: false,
    options: "--rw=randread --iodepth=128",
};
const WRITER: Group = Group {
    title: "one image, writes at depth 128",
    options: "--rw=randwrite --iodepth=128",
    ..READER
};
const READERS: Group = Group {
    title: "16 images, reads at depth 8",
    jobs: IMAGES,
    has_own_disks: true,
    options: "--rw=randread --iodepth=8",
};
const SHARED: Group =
    Group { title: "16 clients of one image, reads at depth 8", has_own_disks: false, ..READERS };
const MIXED: Group = Group {
    title: "16 images, 70% reads at depth 8",
    options: "--rw=randrw --rwmixread=70 --iodepth=8",
    ..READERS
};
const LIGHT: Group = Group {
    title: "8 images of 100 IOPS, 70% reads",
    jobs: 8,
    has_own_disks: true,
    options: "--rw=randrw --rwmixread=70 --iodepth=1 --rate_iops=70,30 --rate_process=poisson",
};
const GUESTS: Group = Group {
    title: "8 images of 400 IOPS, 70% reads",
    options: "--rw=randrw --rwmixread=70 --iodepth=1 --rate_iops=280,120 --rate_process=poisson",
    ..LIGHT
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Mix {
    /// One image, reads at queue depth 128
    OneReader,
    /// 16 images, reads at queue depth 8 each
    Readers,
    /// The same 16 clients on one image
    SharedImage,
    /// The one reader beside 8 images of 100 IOPS
    ReaderAmongLight,
    /// One image, writes at queue depth 128
    OneWriter,
    /// The one writer beside 8 images of 100 IOPS
    WriterAmongLight,
    /// 16 images, 70% reads at queue depth 8 each
    Mixed,
    /// 8 images of 400 IOPS, and nothing else
    LightGuests,
}

impl Mix {
    fn groups(self) -> &'static [Group] {
        match self {
            Self::OneReader => &[READER],
            Self::Readers => &[READERS],
            Self::SharedImage => &[SHARED],
            Self::ReaderAmongLight => &[READER, LIGHT],
            Self::OneWriter => &[WRITER],
            Self::WriterAmongLight => &[WRITER, LIGHT],
            Self::Mixed => &[MIXED],
            Self::LightGuests => &[GUESTS],
        }
    }
}

/// The figures of a group. CPU time is per operation of all groups, until the daemons are quiet.
const HEADINGS: [&str; 9] = [
    "IOPS",
    "reads, us: median",
    "p99",
    "p99.9",
    "writes, us: median",
    "p99",
    "p99.9",
    "daemon CPU, us",
    "of that deferred",
];
type Figures = [Option<f64>; HEADINGS.len()];

/// Returns the size of a small disk.
pub fn small_mib(extent: Extent) -> u64 {
    (extent.mib / IMAGES / 4).max(1) * 4
}

/// Runs the mixes on all systems in interleaved rounds, and returns a table in Markdown.
pub fn compare(
    systems: &[System],
    mixes: &[Mix],
    (extent, prefill, rounds): (Extent, bool, u32),
) -> anyhow::Result<String> {
    for system in systems {
        ensure!(!system.fleet.is_empty(), "{} has no small disks: add `fleet`", system.name);
        eprintln!("preparing {}", system.name);
        for number in 0..IMAGES {
            let disk = System { fio: system.small_disk(number), ..system.clone() };
            Subject::prepare(disk, Extent { mib: small_mib(extent), ..extent }, prefill)?;
        }
        Subject::prepare(system.clone(), extent, prefill)?.wait_until_quiet(Quiet::AfterWrites)?;
    }
    let mut results = vec![vec![Vec::new(); systems.len()]; mixes.len()];
    for round in 0..rounds as usize {
        for (mix, results) in mixes.iter().zip(&mut results) {
            for index in (0..systems.len()).map(|step| (step + round) % systems.len()) {
                let system = &systems[index];
                eprintln!("round {} {mix:?} {}", round + 1, system.name);
                results[index].push(run(system, *mix, extent).context(system.name.clone())?);
            }
        }
    }
    let mut text = format!(
        "| load | beside | system | {} | IOPS of {} ÷ these |\n|{}\n",
        HEADINGS.join(" | "),
        systems[0].name,
        " --- |".repeat(HEADINGS.len() + 4)
    );
    for (mix, results) in mixes.iter().zip(&results) {
        text += &rows(systems, mix.groups(), results);
    }
    Ok(text)
}

/// `results` are by system, round and group.
fn rows(systems: &[System], groups: &[Group], results: &[Vec<Vec<Figures>>]) -> String {
    let cell = |values: Vec<f64>| {
        Range::from_values(values.into_iter()).map(Range::text).unwrap_or_default()
    };
    let mut text = String::new();
    for (at, group) in groups.iter().enumerate() {
        let beside = if groups.len() > 1 { groups[1 - at].title } else { "nothing" };
        for (system, rounds) in systems.iter().zip(results) {
            let column =
                |column: usize| rounds.iter().filter_map(|round| round[at][column]).collect();
            let cells = Vec::from_iter((0..HEADINGS.len()).map(column).map(cell)).join(" | ");
            let ratio =
                |(first, own): (&Vec<Figures>, &Vec<Figures>)| Some(first[at][0]? / own[at][0]?);
            let ratio = cell(results[0].iter().zip(rounds).filter_map(ratio).collect());
            text +=
                &format!("| {} | {beside} | {} | {cells} | {ratio} |\n", group.title, system.name);
        }
    }
    text
}

fn run(system: &System, mix: Mix, extent: Extent) -> anyhow::Result<Vec<Figures>> {
    let mut command = system.bare_fio();
    let common = format!(
        "--thread --bs=4k --direct=1 --norandommap --randrepeat=0 --lat_percentiles=1 --group_reporting \
         --time_based --ramp_time={RAMP_SECONDS} --runtime={}",
        extent.seconds
    );
    command.args(common.split_whitespace());
    for (at, group) in mix.groups().iter().enumerate() {
        for number in 0..group.jobs {
            let (disk, mib) = match group.has_own_disks {
                true => (system.small_disk(number), small_mib(extent)),
                false => (system.fio.clone(), extent.mib),
            };
            command.args([format!("--name={at}-{number}"), format!("--size={mib}M")]);
            command.args((number == 0).then_some("--new_group"));
            command.args(group.options.split(' ')).args(disk);
        }
    }
    let before = system.usage()?;
    let (_, report) = preamble_and_json_of(command)?;
    let during = system.usage()?.zip(before).map(|(after, before)| after.since(before).cpu);
    let writes = mix.groups().iter().any(|group| !group.options.contains("--rw=randread"));
    let quiet = if writes { Quiet::AfterWrites } else { Quiet::Briefly };
    let deferred = system.wait_until_quiet(quiet)?.map(|usage| usage.cpu);

    let groups = report["jobs"].as_array().filter(|groups| groups.len() == mix.groups().len());
    let groups = groups.context("fio has not reported each group of jobs")?;
    ensure!(groups.iter().all(|group| group["error"] == 0), "fio reports an error");
    let iops = |group: &Value| {
        ["read", "write"].iter().filter_map(|way| group[way]["iops"].as_f64()).sum::<f64>()
    };
    let operations =
        groups.iter().map(iops).sum::<f64>() * f64::from(RAMP_SECONDS + extent.seconds);
    let figures = |group: &Value| {
        let us =
            |way: &str, key: &str| Some(group[way]["lat_ns"]["percentile"][key].as_f64()? / 1e3);
        let [reads, writes] = ["read", "write"]
            .map(|way| ["50.000000", "99.000000", "99.900000"].map(|key| us(way, key)));
        let cpu = [during.map(|cpu| cpu + deferred.unwrap_or_default()), during.and(deferred)];
        let cpu = cpu.map(|cpu| Some(cpu?.as_secs_f64() * 1e6 / operations));
        let all = [&[Some(iops(group))][..], &reads, &writes, &cpu].concat();
        all.try_into().expect("there is a figure for each heading")
    };
    Ok(groups.iter().map(figures).collect())
}
