//! How long writes wait when a host, a room or a link goes silent: docs/method.md#a-silent-host.
//!
//! A script of the tests measures, because it has the network of hosts. This runs it, and reports.

use crate::Range;
use crate::svg::{self, Panel};
use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::process::Command;

const SCRIPT: &str = "tests/scripts/soak/pauses.py";
/// Any port is free in the script's own network.
const PORT: &str = "3300";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// Kermes, through its own library and through the installed librbd
    Kermes,
    /// Ceph (see --ceph-release) with its default timeouts, through its own librbd
    Ceph,
    /// The same with the timeouts of Kermes
    CephTuned,
}

#[derive(Debug, Args)]
pub struct PausesArgs {
    /// Systems to start and measure
    #[arg(long, value_name = "SYSTEM,..", value_delimiter = ',')]
    start: Vec<Kind>,
    /// Add the pauses to PATH.jsonl, and draw all that it has as PATH.svg
    #[arg(long, value_name = "PATH", default_value = "target/compare/pauses")]
    out: PathBuf,
}

impl PausesArgs {
    /// Returns whether the comparison runs the program `kermes`.
    pub fn starts_kermes(&self) -> bool {
        self.start.contains(&Kind::Kermes)
    }
}

#[derive(Debug, Deserialize)]
struct Pause {
    event: String,
    system: String,
    seconds: f64,
}

pub fn compare(args: &PausesArgs, ceph_release: &Path) -> anyhow::Result<()> {
    let file = std::path::absolute(args.out.with_extension("jsonl"))?;
    std::fs::create_dir_all(file.parent().context("--out names no file")?)?;
    for kind in &args.start {
        measure(*kind, &file, ceph_release)?;
    }

    let text = std::fs::read_to_string(&file).with_context(|| file.display().to_string())?;
    let pauses = text.lines().map(serde_json::from_str).collect::<Result<Vec<Pause>, _>>()?;
    let systems = distinct(pauses.iter().map(|pause| &pause.system));
    let panels = panels(&pauses, &systems);
    let image = svg::draw("Longest wait of a write, in seconds", &systems, &panels)?;
    std::fs::write(args.out.with_extension("svg"), image)?;

    println!("| seconds | {} |\n|{}", systems.join(" | "), " --- |".repeat(systems.len() + 1));
    for Panel { title, bars } in panels {
        let cells = bars.iter().map(|bar| bar.map(Range::text).unwrap_or_default());
        println!("| {title} | {} |", cells.collect::<Vec<_>>().join(" | "));
    }
    Ok(())
}

fn measure(kind: Kind, file: &Path, ceph_release: &Path) -> anyhow::Result<()> {
    let system = kind.to_possible_value().expect("no kind is hidden");
    let status = Command::new(SCRIPT)
        .arg(system.get_name())
        .arg(file)
        .arg("--ceph-release")
        .arg(std::path::absolute(ceph_release)?)
        .env("KERMES", harness::program::kermes())
        .env("PORT", PORT)
        .env("PYTHONPATH", Path::new("tests/harness").canonicalize()?)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .status()
        .context(SCRIPT)?;
    ensure!(status.success(), "{SCRIPT}: {status}");
    Ok(())
}

/// Returns a panel for each event.
fn panels(pauses: &[Pause], systems: &[String]) -> Vec<Panel> {
    let panel = |event: String| {
        let bar = |system: &String| {
            let own = pauses.iter().filter(|it| it.event == event && it.system == *system);
            Range::from_values(own.map(|pause| pause.seconds))
        };
        Panel { bars: systems.iter().map(bar).collect(), title: event }
    };
    distinct(pauses.iter().map(|pause| &pause.event)).into_iter().map(panel).collect()
}

/// Returns each name once, in the order of their first appearance.
fn distinct<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut seen = Vec::new();
    for name in names {
        if !seen.contains(name) {
            seen.push(name.clone());
        }
    }
    seen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_has_the_pauses_of_one_system_in_one_event() {
        let pause = |event: &str, system: &str, seconds| Pause {
            event: event.into(),
            system: system.into(),
            seconds,
        };
        let pauses = [pause("host", "a", 6.0), pause("room", "b", 9.0), pause("host", "a", 8.0)];

        let panels = panels(&pauses, &["a".into(), "b".into()]);
        let medians = |panel: &Panel| Vec::from_iter(panel.bars.iter().map(|b| Some((*b)?.median)));
        assert_eq!(
            Vec::from_iter(panels.iter().map(|panel| (panel.title.as_str(), medians(panel)))),
            [("host", vec![Some(7.0), None]), ("room", vec![None, Some(9.0)])]
        );
    }
}
