//! Prints each result of the rig as it comes, and keeps the report current.

use super::cluster::Roster;
use super::page::Page;
use super::results::Results;
use crate::rados::suite::{Row, Stage};
use cli::connect::ConnectArgs;

/// Where the lines for people go.
#[derive(Debug, Clone, Copy)]
pub enum Console {
    Stdout,
    /// The standard output is left to the JSON.
    Stderr,
}

impl Console {
    pub fn line(self, line: impl std::fmt::Display) {
        match self {
            Self::Stdout => println!("{line}"),
            Self::Stderr => runtime::reportln!("{line}"),
        }
    }
}

pub struct Recorder {
    pub results: Results,
    pub page: Option<Page>,
    pub console: Console,
    /// The number of the current round, from 0.
    pub round: usize,
}

impl Recorder {
    pub fn add(&mut self, row: Row) -> anyhow::Result<()> {
        crate::clear_line();
        let line = |stage: &str, title: &str, cell: fn(&(String, String)) -> &String| {
            let cells: String = row.figures.iter().map(|f| format!(" {:>13}", cell(f))).collect();
            self.console.line(format_args!("{stage:<5}{title:<61}{cells}"));
        };
        if self.results.loads.is_empty() {
            line("", "", |(heading, _)| heading);
        }
        line(if row.stage == Stage::Aged { "aged" } else { "new" }, &row.title, |(_, value)| value);

        let round = self.round;
        self.change(|results| results.add(round, row))
    }

    /// Records what has changed since `roster`, which is that before the load with this title.
    pub fn check_roster(
        &mut self,
        connect: &ConnectArgs,
        roster: &mut Roster,
        title: &str,
    ) -> anyhow::Result<()> {
        let earlier = std::mem::replace(roster, Roster::read(connect)?);
        let Some(changes) = roster.changes_since(&earlier) else { return Ok(()) };
        let warning = format!("Not valid from the load \"{title}\" on: {changes}.");
        runtime::reportln!("{warning}");
        self.change(|results| results.changes.push(warning))
    }

    /// Adds a paragraph, unless an earlier round has.
    pub fn note(&mut self, note: String) -> anyhow::Result<()> {
        match self.results.notes.contains(&note) {
            true => Ok(()),
            false => self.change(|results| results.notes.push(note)),
        }
    }

    pub fn change(&mut self, change: impl FnOnce(&mut Results)) -> anyhow::Result<()> {
        change(&mut self.results);
        self.page.iter().try_for_each(|page| page.save(&self.results))
    }
}
