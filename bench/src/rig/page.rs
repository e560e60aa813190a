//! The report of a rig as one HTML file that is meant to be published.
//!
//! It must not name a host, an address, the cluster or the pool. docs/rig.md lists what it does reveal.

use super::Member;
use crate::html::{STYLE, escape};
use crate::rados::suite::{Row, Stage};
use anyhow::Context;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The report and its file.
pub struct Page {
    path: PathBuf,
    file: File,
    date: String,
    members: Vec<Member>,
    /// Why the results cannot be trusted.
    pub warnings: Vec<String>,
    /// Paragraphs about the cluster and the method.
    pub notes: Vec<String>,
    pub rows: Vec<Row>,
}

impl Page {
    /// Creates the file, which must not exist.
    pub fn create(path: &Path, members: Vec<Member>) -> anyhow::Result<Self> {
        let file = File::create_new(path).with_context(|| format!("--html {}", path.display()))?;
        let date = humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string();
        let (warnings, notes, rows) = Default::default();
        Ok(Self { path: path.into(), file, date, members, warnings, notes, rows })
    }

    /// Writes the results so far, so that a failure does not cost hours of them.
    pub fn save(&self, loads_left: usize) -> anyhow::Result<()> {
        let html = self.html(loads_left);
        let written = self.file.write_all_at(html.as_bytes(), 0);
        let written = written.and_then(|()| self.file.set_len(html.len() as u64));
        written.with_context(|| format!("--html {}", self.path.display()))
    }

    fn html(&self, loads_left: usize) -> String {
        let (version, date) = (env!("CARGO_PKG_VERSION"), &self.date);
        let build = if cfg!(debug_assertions) { ", a debug build" } else { "" };
        let mut html = format!(
            "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
             <meta name=\"viewport\" content=\"width=device-width\">\n<title>kermes bench rig</title>\n\
             <style>\n{STYLE}\n.checks td {{ text-align: left; vertical-align: top }}\n\
             .warning {{ background: #fff4d6 }}\n</style>\n\
             <h1>kermes bench rig</h1>\n<p>Kermes {version}{build}, {date}.</p>\n"
        );
        let gap = (loads_left > 0).then(|| format!("Incomplete: {loads_left} loads have not run."));
        for warning in gap.iter().chain(&self.warnings) {
            html += &format!("<p class=\"warning\">{}</p>\n", escape(warning));
        }
        html.extend(self.notes.iter().map(|note| format!("<p>{}</p>\n", escape(note))));
        for (stage, heading) in [
            (Stage::New, "New"),
            (Stage::Fleet, "Many images"),
            (Stage::Guests, "Guests"),
            (Stage::Aged, "Aged"),
        ] {
            let rows: Vec<&Row> = self.rows.iter().filter(|row| row.stage == stage).collect();
            html += &section_of_stage(heading, &rows);
        }
        html.extend((1..).zip(&self.members).map(|(number, m)| section_of_host(number, m)));
        html + "</html>\n"
    }
}

fn cells<'a>(tag: &str, texts: impl Iterator<Item = &'a String>) -> String {
    texts.map(|text| format!("<{tag}>{}</{tag}>", escape(text))).collect()
}

fn section_of_stage(heading: &str, rows: &[&Row]) -> String {
    let Some(first) = rows.first() else { return String::new() };
    let headings = cells("th", first.figures.iter().map(|(heading, _)| heading));
    let mut html = format!("<h2>{heading}</h2>\n<table>\n<tr><th></th>{headings}</tr>\n");
    for row in rows {
        let texts = [&row.title].into_iter().chain(row.figures.iter().map(|(_, value)| value));
        html += &format!("<tr>{}</tr>\n", cells("td", texts));
    }
    html += "</table>\n<p>Latency by percentile, and the course of each run:</p>\n";
    for Row { title, image, .. } in rows {
        html += &format!("<details><summary>{}</summary>\n{image}</details>\n", escape(title));
    }
    html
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
