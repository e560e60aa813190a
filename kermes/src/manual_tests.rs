//! Checks the `kermes` and `ceph` commands in the manual against the argument parser and the daemons' tables.
//!
//! A command in a code block must be complete. One between backticks in the text may be abbreviated.

use crate::Kermes;
use clap::Parser;
use clap::error::ErrorKind;
use mon::commands::{local, table};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Stands for a word whose value the shell computes.
const COMPUTED: &str = "$";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Block,
    Text,
}

/// Splits a line of shell into its simple commands, those in `$(...)` included.
fn simple_commands(line: &str) -> Vec<Vec<String>> {
    let (mut done, mut outer) = (Vec::new(), Vec::new());
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    for c in line.chars().chain([';']) {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '\'' | '"') => quote = Some(c),
            (None, '#') if word.is_empty() => break,
            (None, ' ' | ';' | '&' | '|' | '>' | '(' | ')') => {
                let word = std::mem::take(&mut word);
                if !word.is_empty() {
                    words.push(if word.contains('$') { COMPUTED.to_owned() } else { word });
                }
                match c {
                    ' ' => {}
                    '(' => outer.push(std::mem::take(&mut words)),
                    ')' => {
                        done.push(std::mem::replace(&mut words, outer.pop().unwrap_or_default()))
                    }
                    _ => done.push(std::mem::take(&mut words)),
                }
            }
            _ => word.push(c),
        }
    }
    done.push(words);
    done.retain(|words| !words.is_empty());
    done
}

fn check_kermes(arguments: &[&str], place: Place) -> Result<(), String> {
    let mut line = vec!["kermes"];
    for argument in arguments {
        line.push(match (*argument, line.last().copied()) {
            (COMPUTED, Some("--fsid" | "--osd-uuid")) => "6d2c5e9e-0001-4001-8001-000000000001",
            (COMPUTED, Some("--pg")) => "1.0",
            (COMPUTED, _) => "1",
            _ => argument,
        });
    }
    let Err(error) = Kermes::try_parse_from(line) else { return Ok(()) };
    let is_wrong = match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => false,
        ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand => true,
        _ => place == Place::Block,
    };
    if is_wrong { Err(error.to_string()) } else { Ok(()) }
}

/// The commands in a reply to `get_command_descriptions`.
fn prefixes(descriptions: &Value) -> Vec<String> {
    let words = |command: &Value| {
        let signature = command["sig"].as_array().expect("a signature");
        signature.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
    };
    descriptions.as_object().expect("an object").values().map(words).collect()
}

/// The commands of one receiver of `ceph`.
struct Table {
    known: Vec<String>,
    refused: Vec<String>,
}

impl Table {
    fn of_cluster() -> Self {
        let known = prefixes(&table::descriptions());
        let is_refused = |words: &&String| table::implemented().all(|spec| spec.prefix != **words);
        Self { refused: known.iter().filter(is_refused).cloned().collect(), known }
    }

    fn of_daemon(descriptions: &Value, refused: &[(&str, &[&str])]) -> Self {
        let refused = refused.iter().flat_map(|(_, all)| all.iter().map(|words| words.to_string()));
        Self { known: prefixes(descriptions), refused: refused.collect() }
    }

    fn check(&self, words: &[&str], place: Place) -> Result<(), String> {
        let line = format!("{} ", words.join(" "));
        let named = self.known.iter().filter(|known| line.starts_with(&format!("{known} ")));
        let is_family = words.is_empty() || self.known.iter().any(|known| known.starts_with(&line));
        match (named.max_by_key(|known| known.len()), place) {
            (Some(known), Place::Block) if self.refused.contains(known) => Err("refused".into()),
            (Some(_), _) => Ok(()),
            (None, Place::Text) if is_family => Ok(()),
            (None, _) => Err("no such command".into()),
        }
    }
}

struct Tables {
    cluster: Table,
    osd: Table,
    mon: Table,
}

impl Tables {
    fn new() -> Self {
        Self {
            cluster: Table::of_cluster(),
            osd: Table::of_daemon(&osd::observe::descriptions(), osd::observe::REFUSED),
            mon: Table::of_daemon(&local::descriptions(), local::REFUSED),
        }
    }

    fn check_ceph(&self, words: &[&str], place: Place) -> Result<(), String> {
        match words {
            ["-c", _, rest @ ..] => self.check_ceph(rest, place),
            // The program `ceph` implements these itself.
            ["-s" | "-w" | "-W" | "ping" | "daemonperf", ..] | ["tell" | "daemon"] => Ok(()),
            ["tell" | "daemon", who, rest @ ..] => match who.split('.').next() {
                Some("osd") => self.osd.check(rest, place),
                Some("mon") => self.mon.check(rest, place),
                _ => Ok(()),
            },
            ["pg", id, rest @ ..] if id.contains('.') || ["N", "PGID"].contains(id) => {
                self.osd.check(rest, place)
            }
            _ => self.cluster.check(words, place),
        }
    }

    /// Returns the number of commands in a page, and a finding for each wrong one.
    fn check_page(&self, text: &str) -> (usize, Vec<String>) {
        let (mut count, mut findings, mut place) = (0, Vec::new(), Place::Text);
        for line in text.replace("\\\n", " ").lines() {
            if line.trim_start().starts_with("```") {
                place = if place == Place::Text { Place::Block } else { Place::Text };
                continue;
            }
            let scripts: Vec<&str> = match place {
                Place::Block => vec![line],
                Place::Text => line.split('`').skip(1).step_by(2).collect(),
            };
            // What `ceph versions` prints looks like a command.
            let scripts = scripts.into_iter().filter(|text| !text.starts_with("ceph version "));
            for command in scripts.flat_map(simple_commands) {
                let words: Vec<&str> = command.iter().map(String::as_str).collect();
                let result = match words.strip_prefix(&["until"]).unwrap_or(&words) {
                    // A placeholder, or a line of ceph.conf.
                    [_, "COMMAND", ..] | [_, _, "=", ..] => continue,
                    ["kermes" | "target/release/kermes", rest @ ..] => check_kermes(rest, place),
                    ["ceph", rest @ ..] => self.check_ceph(rest, place),
                    _ => continue,
                };
                count += 1;
                findings.extend(result.err().map(|why| format!("`{}`: {why}", words.join(" "))));
            }
        }
        (count, findings)
    }
}

fn pages(directory: &Path) -> Vec<PathBuf> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            all.extend(pages(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            all.push(path);
        }
    }
    all
}

#[test]
fn every_command_in_the_manual_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (tables, mut total, mut wrong) = (Tables::new(), 0, Vec::new());
    for page in pages(&root.join("docs")).into_iter().chain([root.join("README.md")]) {
        // These pages quote magic strings that begin with the programs' names.
        if page.ends_with("formats.md") || page.ends_with("ceph-protocol.md") {
            continue;
        }
        let (count, findings) = tables.check_page(&std::fs::read_to_string(&page).expect("a page"));
        total += count;
        wrong.extend(findings.iter().map(|finding| format!("{}: {finding}", page.display())));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(total > 400, "only {total} commands were found");
}

#[test]
fn wrong_commands_are_found() {
    let tables = Tables::new();
    let wrong = |text: &str| tables.check_page(text).1.len();
    for line in [
        "kermes dev up --dir d --no-such-flag",
        "kermes store fsck    # no device",
        "kermes dev up --dir d \\\n  --osds many",
        "ID=$(ceph osd mint $UUID)",
        "true && ceph tell osd.0 quorum_status",
        "ceph osd tier add base cache",
    ] {
        assert_eq!(wrong(&format!("```\n{line}\n```\n")), 1, "{line}");
    }
    assert_eq!(wrong("`kermes store fsck` and `ceph fs subvolume` are abbreviated."), 0);
    assert_eq!(wrong("`kermes store mend` and `ceph fs mend` do not exist."), 2);
}
