//! Output with a row for each PG or OSD. It is formatted from a snapshot, over as many turns as it needs.

use super::{Cx, Format, Reply};
use crate::budget::{Budget, Job};
use crate::text::Table;
use maps::json::pretty;
use serde_json::Value;
use std::time::Duration;

/// The time to make one byte of JSON, and one cell of a table.
const PER_BYTE: Duration = Duration::from_nanos(25);
const PER_CELL: Duration = Duration::from_nanos(400);

/// A string that stands for a list in a document begins with this. The number of the list follows.
const MARK: &str = "@list-";

type Rows<T> = Box<dyn Iterator<Item = T>>;

/// The long lists of one JSON document.
#[derive(Default)]
pub struct Lists(Vec<Option<Rows<Value>>>);

impl Lists {
    /// Returns the value that stands for `rows` in the document.
    pub fn add(&mut self, rows: impl Iterator<Item = Value> + 'static) -> Value {
        self.0.push(Some(Box::new(rows)));
        format!("{MARK}{}", self.0.len() - 1).into()
    }

    /// Replies with the document, which must have no text of a user's choice. It is indented unless `format` is compact JSON.
    pub fn reply(mut self, cx: &mut Cx<'_>, format: Format, document: Value) -> Reply {
        let (budget, is_compact) = (cx.services.budget.clone(), format == Format::Json);
        let text = if is_compact { document.to_string() } else { pretty(&document) + "\n" };
        start(cx, async move {
            let (mut out, mark) = (String::new(), format!("\"{MARK}"));
            let mut parts = text.split(&mark);
            out += parts.next().unwrap_or_default();
            for (number, rest) in parts.filter_map(|part| part.split_once('"')) {
                let rows = number.parse().ok().and_then(|at: usize| self.0.get_mut(at)?.take());
                write_list(&budget, rows.into_iter().flatten(), is_compact, &mut out).await;
                out += rest;
            }
            out
        })
    }
}

async fn write_list(
    budget: &Budget,
    rows: impl Iterator<Item = Value>,
    is_compact: bool,
    out: &mut String,
) {
    let line = || out.rsplit('\n').next().unwrap_or_default();
    let indent = || " ".repeat(line().len() - line().trim_start().len());
    let outer = if is_compact { String::new() } else { format!("\n{}", indent()) };
    let inner = if is_compact { String::new() } else { format!("{outer}    ") };
    let mut is_empty = true;
    out.push('[');
    for row in rows {
        let text = if is_compact { row.to_string() } else { pretty(&row).replace('\n', &inner) };
        let comma = if std::mem::take(&mut is_empty) { "" } else { "," };
        out.extend([comma, &inner, &text]);
        budget.step(PER_BYTE * text.len() as u32).await;
    }
    out.extend([if is_empty { "" } else { &outer }, "]"]);
}

/// A part of plain output.
pub enum Section {
    Text(String),
    /// A table with its columns, and the rows to add to it.
    Table(Table, Rows<Vec<String>>),
}

impl Section {
    pub fn table(table: Table, rows: impl Iterator<Item = Vec<String>> + 'static) -> Self {
        Self::Table(table, Box::new(rows))
    }
}

pub fn reply_with_sections(cx: &mut Cx<'_>, sections: Vec<Section>) -> Reply {
    let budget = cx.services.budget.clone();
    start(cx, async move {
        let mut out = String::new();
        for section in sections {
            let (mut table, rows) = match section {
                Section::Table(table, rows) => (table, rows),
                Section::Text(text) => {
                    out += &text;
                    continue;
                }
            };
            for row in rows {
                let bytes: usize = row.iter().map(String::len).sum();
                budget.step(PER_CELL * row.len() as u32 + PER_BYTE * bytes as u32).await;
                table.row(row);
            }
            for line in table.into_lines() {
                budget.step(PER_BYTE * line.len() as u32).await;
                out += &line;
            }
        }
        out
    })
}

/// Makes the first slice of the output. If more are needed, the reply has no data, and the job is left with the services.
fn start(cx: &mut Cx<'_>, work: impl Future<Output = String> + 'static) -> Reply {
    let mut job = Job::new(&cx.services.budget, work);
    let output = job.advance();
    cx.services.listing = output.is_none().then_some(job);
    Reply::data(output.unwrap_or_default())
}
