//! What threads of one client did to a few objects, and whether one order of it explains all answers.

use crate::cluster::Cluster;
use anyhow::{Context, bail, ensure};
use sim::linear::{Action, Content, Operation, State, check};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use types::Instant;

/// The client, with one file of what it did.
pub struct Registers {
    child: Child,
    file: PathBuf,
}

impl Registers {
    pub fn start(c: &Cluster) -> anyhow::Result<Self> {
        let file = c.dir.join("registers");
        let child = Command::new("/usr/bin/python3")
            .arg(std::env::current_dir()?.join("tests/scenarios/src/chaos/registers.py"))
            .env("CEPH_CONF", c.dir.join("ceph.conf"))
            .stdin(Stdio::piped())
            .stdout(std::fs::File::create(&file)?)
            .spawn()?;
        Ok(Self { child, file })
    }

    /// Ends the client and checks every object's history. Says how many operations that were.
    pub fn end(mut self) -> anyhow::Result<usize> {
        drop(self.child.stdin.take());
        ensure!(self.child.wait()?.success(), "the client of the registers failed");
        let text = std::fs::read_to_string(&self.file)?;
        let mut objects: BTreeMap<&str, Vec<Operation>> = BTreeMap::new();
        for line in text.lines() {
            let (name, operation) = parse(line).with_context(|| format!("'{line}'"))?;
            objects.entry(name).or_default().push(operation);
        }
        for (name, history) in &objects {
            if let Err(violation) = check(history) {
                bail!("{name} is not linearizable: {violation}");
            }
        }
        ensure!(!objects.is_empty(), "the client of the registers did nothing");
        Ok(text.lines().count())
    }
}

impl Drop for Registers {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn parse(line: &str) -> anyhow::Result<(&str, Operation)> {
    let words: Vec<&str> = line.split(' ').collect();
    let [name, client, called, answered, what, ..] = words[..] else { bail!("words are missing") };
    let numbers = words.get(5).copied().unwrap_or_default();
    let number = || numbers.parse::<u64>();
    let action = match what {
        "write" => Action::Write(number()?),
        "append" => Action::Append(number()?),
        "remove" => Action::Remove,
        "missing" => Action::Read(None),
        "read" => Action::Read(content(numbers)?),
        _ => bail!("'{what}' is no operation"),
    };
    let mut operation = Operation::new(client.parse()?, action, Instant(called.parse()?));
    operation.returned = Some(Instant(answered.parse()?));
    Ok((name, operation))
}

/// What an object holds to which these numbers were written, in this order.
fn content(numbers: &str) -> anyhow::Result<Content> {
    let mut content = None;
    for number in numbers.split(',') {
        let number = number.parse()?;
        content = Some(content.map_or(State::new(number), |held: State| held.and(number)));
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_linearizable(lines: &[&str]) -> bool {
        let history: Vec<Operation> = lines.iter().map(|line| parse(line).unwrap().1).collect();
        check(&history).is_ok()
    }

    #[test]
    fn a_read_of_what_was_there_before_an_answered_write_is_found() {
        let begin = ["o 0 1 2 write 1", "o 0 3 4 append 2", "o 1 5 6 read 1,2"];
        assert!(is_linearizable(&[&begin[..], &["o 1 7 8 remove", "o 2 9 10 missing"]].concat()));
        assert!(!is_linearizable(&[&begin[..], &["o 2 7 8 read 1"]].concat()));
    }
}
