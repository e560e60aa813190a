//! Commands whose work grows with the cluster. They take a snapshot, and work on it over as many turns as they need.

use super::{Args, Format, Outcome, Reply, answer, xml};
use crate::budget::{Budget, Job};
use crate::services::{Conclusion, Services};
use crate::text::Table;
use maps::json::pretty;
use serde_json::{Value, json};
use std::time::Duration;

/// The time to make one byte of JSON or XML, and one cell of a table.
const PER_BYTE: Duration = Duration::from_nanos(40);
const PER_CELL: Duration = Duration::from_nanos(400);

/// An object with a number under this key stands for a list.
const MARK: &str = "@list";

type Rows<'a, T> = Box<dyn Iterator<Item = T> + 'a>;

/// Leaves the rest of a command to a job. The handler returns the result, of which only the status is used.
pub fn defer(s: &Services, work: impl Future<Output = Outcome> + 'static) -> Reply {
    defer_then(s, work, |_, outcome| outcome)
}

/// As [`defer`], for a command that ends with a step on the services.
pub fn defer_then<T: 'static>(
    s: &Services,
    work: impl Future<Output = T> + 'static,
    conclude: impl FnOnce(&mut Services, T) -> Outcome + 'static,
) -> Reply {
    let work = async move {
        let result = work.await;
        Box::new(move |s: &mut Services| conclude(s, result)) as Conclusion
    };
    s.listing.set(Some(Job::new(&s.budget, work)));
    Reply::default()
}

/// As [`answer`], for a document that takes one turn to make and several to write.
pub fn answer_long(
    s: &Services,
    args: &Args,
    json: impl FnOnce() -> Value,
    plain: impl FnOnce() -> String,
) -> Outcome {
    match args.format() {
        Format::Plain => answer(args, json, plain),
        _ => Ok(Lists::default().reply(s, args, json())),
    }
}

/// The long lists of one document, whose rows are made while it is written.
#[derive(Default)]
pub struct Lists<'a>(Vec<Option<Rows<'a, Value>>>);

impl<'a> Lists<'a> {
    /// Returns the value that stands for `rows` in the document. It must not be inside another list.
    pub fn add(&mut self, rows: impl Iterator<Item = Value> + 'a) -> Value {
        self.0.push(Some(Box::new(rows)));
        json!({ MARK: self.0.len() - 1 })
    }

    /// Writes the document in the format of the command. Plain stands for indented JSON.
    pub async fn write(self, budget: &Budget, args: &Args, document: Value) -> String {
        let root = args.xml_is_pretty().zip(xml::root(args, is_list(&document), &document[0]));
        let (syntax, (name, element)) = match (root, args.format()) {
            (Some((pretty, names)), _) => (Syntax::Xml { pretty }, names),
            (None, Format::Json) => (Syntax::Compact, Default::default()),
            (None, _) => (Syntax::Indented, Default::default()),
        };
        let mut writer = Writer { budget, syntax, lists: self, out: String::new() };
        writer.write(&name, &element, document, 0).await;
        writer.out + if syntax == Syntax::Indented { "\n" } else { "" }
    }
}

impl Lists<'static> {
    pub fn reply(self, s: &Services, args: &Args, document: Value) -> Reply {
        let (budget, args) = (s.budget.clone(), args.clone());
        defer(s, async move { Ok(Reply::data(self.write(&budget, &args, document).await)) })
    }
}

fn is_list(value: &Value) -> bool {
    value.is_array() || value[MARK].is_u64()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    Compact,
    Indented,
    Xml { pretty: bool },
}

struct Writer<'a, 'b> {
    budget: &'b Budget,
    syntax: Syntax,
    lists: Lists<'a>,
    out: String,
}

impl Writer<'_, '_> {
    /// Writes each row of a list in one step. In XML the value is called `name`, and its rows `element`.
    async fn write(&mut self, name: &str, element: &str, value: Value, depth: usize) {
        let added = value[MARK].as_u64().and_then(|at| self.lists.0.get_mut(at as usize)?.take());
        let rows: Rows<'_, Value> = match (added, value) {
            (Some(rows), _) => rows,
            (None, Value::Array(rows)) => Box::new(rows.into_iter()),
            (None, Value::Object(fields)) => {
                let is_empty = fields.is_empty();
                self.open(name, '{', depth);
                for (index, (key, field)) in fields.into_iter().enumerate() {
                    self.begin_item(index, Some(&key), depth + 1);
                    let element = if is_list(&field) { xml::element_name(name, &key) } else { "" };
                    Box::pin(self.write(&key, element, field, depth + 1)).await;
                }
                return self.close(name, '}', is_empty, depth);
            }
            (None, scalar) => return self.whole(name, &scalar, depth),
        };
        let mut is_empty = true;
        self.open(name, '[', depth);
        for (index, row) in rows.enumerate() {
            let before = self.out.len();
            self.begin_item(index, None, depth + 1);
            self.whole(element, &row, depth + 1);
            is_empty = false;
            self.budget.step(PER_BYTE * (self.out.len() - before) as u32).await;
        }
        self.close(name, ']', is_empty, depth);
    }

    fn open(&mut self, name: &str, bracket: char, depth: usize) {
        match self.syntax {
            Syntax::Xml { pretty } => xml::Writer::new(&mut self.out, pretty).open(name, depth),
            _ => self.out.push(bracket),
        }
    }

    fn begin_item(&mut self, index: usize, key: Option<&str>, depth: usize) {
        let colon = match self.syntax {
            Syntax::Xml { .. } => return,
            Syntax::Compact => ":",
            Syntax::Indented => ": ",
        };
        self.out.extend([if index > 0 { "," } else { "" }, &self.new_line(depth)]);
        self.out.extend(key.map(|key| Value::from(key).to_string() + colon));
    }

    fn whole(&mut self, name: &str, value: &Value, depth: usize) {
        match self.syntax {
            Syntax::Xml { pretty } => {
                xml::Writer::new(&mut self.out, pretty).element(name, "item", value, depth)
            }
            Syntax::Compact => self.out += &value.to_string(),
            Syntax::Indented => {
                let text = pretty(value).replace('\n', &self.new_line(depth));
                self.out += &text;
            }
        }
    }

    fn close(&mut self, name: &str, bracket: char, is_empty: bool, depth: usize) {
        match self.syntax {
            Syntax::Xml { pretty } => xml::Writer::new(&mut self.out, pretty).close(name, depth),
            _ if is_empty => self.out.push(bracket),
            _ => {
                let line = self.new_line(depth);
                self.out.extend(line.chars().chain([bracket]));
            }
        }
    }

    fn new_line(&self, depth: usize) -> String {
        match self.syntax {
            Syntax::Indented => format!("\n{}", "    ".repeat(depth)),
            _ => String::new(),
        }
    }
}

/// A part of plain output.
pub enum Section {
    Text(String),
    /// A table with its columns, and the rows to add to it.
    Table(Table, Rows<'static, Vec<String>>),
}

impl Section {
    pub fn table(table: Table, rows: impl Iterator<Item = Vec<String>> + 'static) -> Self {
        Self::Table(table, Box::new(rows))
    }
}

pub fn reply_with_sections(s: &Services, sections: Vec<Section>) -> Reply {
    let budget = s.budget.clone();
    defer(s, async move {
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
        Ok(Reply::data(out))
    })
}
