//! Repeats the experiments of the CRUSH, Ceph and RADOS papers, and writes their charts and tables into `docs/scale.md`.

pub mod clusters;
pub mod cores;
mod page;
mod placement;

use crate::plan::Racks;
use clusters::Measured;
use page::{Figure, Row};
use placement::{Movement, Spread};
use std::path::Path;
use types::node::LogLevel;

const OSDS_MIN: u32 = 10;
const OSDS_PER_HOST: u32 = 4;
const REPLICAS_PER_OSD: [u32; 4] = [30, 100, 300, 1000];
/// With the balancer, each size must reach this share of the smallest cluster's throughput per OSD.
const LINEAR_PERCENT_MIN: f64 = 90.0;

/// Measures clusters of 10, 20, 40 and up to `osds_max` OSDs, and rewrites the figures of the page at `path`.
pub fn run(path: &Path, osds_max: u32, log: LogLevel) -> Result<(), String> {
    let sizes = std::iter::successors(Some(OSDS_MIN), |osds| Some(2 * osds));
    let sizes: Vec<u32> = sizes.take_while(|osds| *osds <= osds_max.max(OSDS_MIN)).collect();
    let racks = |osds: u32| Racks::of(osds, OSDS_PER_HOST);
    // Smaller clusters have smaller hosts, with which they cannot be compared.
    let has_full_hosts = |osds: u32| racks(osds).osds_per_host == OSDS_PER_HOST;
    let write = |figure: Figure| {
        println!("{}\n\n{}\n", figure.title, figure.table());
        figure.write(path).map_err(|error| format!("{}: {error}", path.display()))
    };

    let largest = sizes[sizes.len() - 1];
    write(spread(largest, REPLICAS_PER_OSD.map(|n| (n, placement::spread(racks(largest), n)))))?;
    let moved = sizes.iter().filter(|osds| has_full_hosts(**osds));
    write(movement(&Vec::from_iter(moved.map(|osds| (*osds, placement::movement(racks(*osds)))))))?;

    let mut all = Vec::new();
    for osds in sizes {
        let measured = clusters::measure(racks(osds), log);
        let measured = measured.map_err(|lines| format!("{osds} OSDs: {}", lines.join("\n")))?;
        eprintln!("{osds} OSDs: {measured:?}");
        all.push((osds, measured));
    }
    let linear = |osds: u32| all[0].1.balanced_iops * f64::from(osds) / f64::from(OSDS_MIN);
    let percent = |osds: u32, m: &Measured| 100.0 * m.balanced_iops / linear(osds);
    write(Figure {
        name: "throughput",
        title: "Write throughput".into(),
        axes: ["OSDs", "writes of 4 KiB per second"],
        drawn: vec![
            Row::of("linear", 0, &all, |osds, _| linear(osds)),
            Row::of("with the balancer", 0, &all, |_, m| m.balanced_iops),
            Row::of("CRUSH alone", 0, &all, |_, m| m.crush_iops),
        ],
        listed: vec![Row::of("with the balancer, % of linear", 0, &all, percent)],
    })?;
    let with_hosts = Vec::from_iter(all.iter().copied().filter(|(osds, _)| has_full_hosts(*osds)));
    write(Figure {
        name: "recovery",
        title: "Time to recover".into(),
        axes: ["OSDs", "seconds"],
        drawn: vec![
            Row::of("a disk, s", 2, &all, |_, m| m.disk_recovery.as_secs_f64()),
            Row::of("a host, s", 2, &with_hosts, |_, m| m.host_recovery.as_secs_f64()),
        ],
        listed: Vec::new(),
    })?;
    let usual = Vec::from_iter(all.iter().map(|(osds, m)| (*osds, m.maps)));
    let stall = Vec::from_iter(all.iter().map(|(osds, m)| (*osds, m.maps_in_stall)));
    write(Figure {
        name: "maps",
        title: "Maps sent to OSDs".into(),
        axes: ["OSDs", "% of the epochs sent"],
        drawn: vec![
            Row::of("duplicates, %", 1, &usual, |_, maps| maps.percent(maps.duplicates)),
            Row::of("stall: duplicates, %", 1, &stall, |_, maps| maps.percent(maps.duplicates)),
            Row::of("stall: from peers, %", 1, &stall, |_, maps| maps.percent(maps.relayed)),
        ],
        listed: vec![Row::of("epochs sent", 0, &usual, |_, maps| maps.sent as f64)],
    })?;
    match all.iter().find(|(osds, m)| percent(*osds, m) < LINEAR_PERCENT_MIN) {
        Some((osds, _)) => {
            Err(format!("{osds} OSDs reach less than {LINEAR_PERCENT_MIN}% of linear"))
        }
        None => Ok(()),
    }
}

fn spread(osds: u32, all: [(u32, [Spread; 2]); 4]) -> Figure {
    Figure {
        name: "spread",
        title: format!("Spread of utilisation over {osds} OSDs"),
        axes: ["PG replicas per OSD", "standard deviation, % of the mean"],
        drawn: vec![
            Row::of("CRUSH alone, %", 1, &all, |_, [crush, _]| crush.deviation),
            Row::of("with the balancer, %", 1, &all, |_, [_, balanced]| balanced.deviation),
        ],
        listed: vec![
            Row::of("fullest OSD, CRUSH alone, +%", 1, &all, |_, [crush, _]| crush.fullest),
            Row::of("fullest OSD, with the balancer, +%", 1, &all, |_, [_, even]| even.fullest),
        ],
    }
}

fn movement(all: &[(u32, Movement)]) -> Figure {
    Figure {
        name: "movement",
        title: "Data moved".into(),
        axes: ["OSDs", "times the optimum"],
        drawn: vec![
            Row::of("an OSD is added", 2, all, |_, moved| moved.osd_added),
            Row::of("a host is added", 2, all, |_, moved| moved.host_added),
            Row::of("a rack is added", 2, all, |_, moved| moved.rack_added),
            Row::of("an OSD is marked out", 2, all, |_, moved| moved.osd_out),
        ],
        listed: Vec::new(),
    }
}
