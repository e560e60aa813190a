//! The results of a rig as one HTML file.

use super::Member;
use super::baseline::Baseline;
use super::results::Results;
use crate::html::{STYLE, escape};
use crate::rados::suite::{Row, Stage};
use anyhow::Context;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The report's file.
pub struct Page {
    path: PathBuf,
    file: File,
}

impl Page {
    /// Creates the file, which must not exist.
    pub fn create(path: &Path) -> anyhow::Result<Self> {
        let file = File::create_new(path).with_context(|| format!("--html {}", path.display()))?;
        Ok(Self { path: path.into(), file })
    }

    /// Writes the results so far, so that a failure does not cost hours of them.
    pub fn save(&self, results: &Results) -> anyhow::Result<()> {
        let html = html(results);
        let written = self.file.write_all_at(html.as_bytes(), 0);
        let written = written.and_then(|()| self.file.set_len(html.len() as u64));
        written.with_context(|| format!("--html {}", self.path.display()))
    }
}

fn html(results: &Results) -> String {
    let (version, date) = (env!("CARGO_PKG_VERSION"), &results.date);
    let build = if cfg!(debug_assertions) { ", a debug build" } else { "" };
    let mut html = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>kermes bench rig</title>\n\
         <style>\n{STYLE}\nbody {{ max-width: 1200px }}\n\
         .checks td {{ text-align: left; vertical-align: top }}\n\
         .warning {{ background: #fff4d6 }}\n</style>\n\
         <h1>kermes bench rig</h1>\n<p>Kermes {version}{build}, {date}.</p>\n"
    );
    for warning in results.warnings() {
        html += &format!("<p class=\"warning\">{}</p>\n", escape(&warning));
    }
    html.extend(results.notes.iter().map(|note| format!("<p>{}</p>\n", escape(note))));

    html += &section_of_baselines(&results.baselines);
    for (stage, heading) in [
        (Stage::New, "New"),
        (Stage::Fleet, "Many images"),
        (Stage::Guests, "Guests"),
        (Stage::Aged, "Aged"),
    ] {
        let loads = results.loads.iter().map(Vec::as_slice);
        let loads = Vec::from_iter(loads.filter(|rounds| rounds[0].stage == stage));
        html += &section_of_stage(heading, &loads);
    }
    html.extend((1..).zip(&results.members).map(|(number, m)| section_of_host(number, m)));
    html + "</html>\n"
}

fn cells<'a>(tag: &str, texts: impl Iterator<Item = &'a String>) -> String {
    texts.map(|text| format!("<{tag}>{}</{tag}>", escape(text))).collect()
}

fn section_of_baselines(baselines: &[Baseline]) -> String {
    let lines = (1..).zip(baselines).flat_map(|(host, baseline)| baseline.lines(host));
    let items: String = lines.map(|line| format!("<li>{}</li>\n", escape(&line))).collect();
    if items.is_empty() { items } else { format!("<h2>Without Kermes</h2>\n<ul>\n{items}</ul>\n") }
}

/// `loads` has the rounds of each.
fn section_of_stage(heading: &str, loads: &[&[Row]]) -> String {
    let Some([first, ..]) = loads.first() else { return String::new() };
    let headings = cells("th", first.figures.iter().map(|(heading, _)| heading));
    let mut html = format!("<h2>{heading}</h2>\n<table>\n<tr><th></th>{headings}</tr>\n");
    for rounds in loads {
        let figure = |column| {
            let values = rounds.iter().filter_map(|row| row.figures.get(column));
            spread(values.map(|(_, value): &(String, String)| value.as_str()).collect())
        };
        let figures = Vec::from_iter((0..first.figures.len()).map(figure));
        html +=
            &format!("<tr>{}</tr>\n", cells("td", [&rounds[0].title].into_iter().chain(&figures)));
    }

    html += "</table>\n<p>Latency by percentile, and the course of the first round:</p>\n";
    for Row { title, image, is_main, .. } in loads.iter().map(|rounds| &rounds[0]) {
        let (open, title) = (if *is_main { " open" } else { "" }, escape(title));
        html += &format!("<details{open}><summary>{title}</summary>\n{image}</details>\n");
    }
    html
}

/// The median of the rounds' cells, and their range if they differ.
fn spread(mut cells: Vec<&str>) -> String {
    let number = |cell: &str| cell.parse().unwrap_or(f64::NAN);
    cells.sort_by(|a, b| number(a).total_cmp(&number(b)));
    match cells[..] {
        [least, .., most] if least != most => {
            format!("{} ({least} to {most})", cells[cells.len() / 2])
        }
        _ => cells.first().copied().unwrap_or("-").to_owned(),
    }
}

fn section_of_host(number: usize, member: &Member) -> String {
    let load = if member.is_client { "a client" } else { "no load" };
    let mut html = format!(
        "<h2>Host {number}</h2>\n<p>{}. OSDs: {}; {load}.</p>\n<table class=\"checks\">\n",
        escape(&member.machine),
        member.osds
    );
    for finding in &member.findings {
        let remedy = finding.remedy.clone().unwrap_or_default();
        let cells = cells("td", [&finding.topic, &finding.statement(), &remedy].into_iter());
        html += &format!("<tr class=\"{0}\"><td>{0}</td>{cells}</tr>\n", finding.verdict());
    }
    html + "</table>\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_show_their_median_and_range() {
        assert_eq!(spread(vec!["100.0", "9.5", "20.0"]), "20.0 (9.5 to 100.0)");
        assert_eq!([spread(vec!["tcp"; 2]), spread(vec!["7"]), spread(vec![])], ["tcp", "7", "-"]);
    }
}
