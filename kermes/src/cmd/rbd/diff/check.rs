//! `kermes rbd check-diff`: whether files of `export-diff` are intact, and form a chain.

use super::Head;
use super::format::{Proof, Record, Records, Rest, damaged};
use crate::cmd::rbd::names::usage;
use crate::cmd::rbd::{Format, print, progress};
use anyhow::{Context, Result};
use clap::Args;
use serde_json::json;
use std::fs::File;
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use types::text::escape;

const BUFFER_BYTES: usize = 1 << 20;

/// Check files of export-diff, without a cluster
///
/// Each file must be intact, and start at the snapshot at which the one before it ends. A file of
/// Ceph's rbd has no checksum, so only its structure is checked.
#[derive(Debug, Args)]
pub struct CheckDiffArgs {
    /// The files, the oldest first
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
}

pub fn run(args: &CheckDiffArgs, format: Format, no_progress: bool) -> Result<()> {
    let (mut rows, mut last) = (Vec::new(), None::<Head>);
    for path in &args.files {
        let file = path.display().to_string();
        let (head, proof) = read(path, progress("checking", no_progress))
            .with_context(|| format!("check-diff {file}"))?;
        let (from, to) = (shown(&head.from, "an empty image"), shown(&head.to, "no snapshot"));
        if let Some(last) = last.filter(|last| last.to.is_none() || last.to != head.from) {
            let end = shown(&last.to, "no snapshot");
            return usage(format!("{file} starts at {from}, but the file before it ends at {end}"));
        }

        let has_checksum = proof == Proof::Checksum;
        if format != Format::Json {
            let verdict = if has_checksum { "intact" } else { "complete, and has no checksum" };
            println!("{}: from {from} to {to}, {verdict}", escape(&file));
        }
        rows.push(
            json!({"file": file, "from": head.from, "to": head.to, "has_checksum": has_checksum}),
        );
        last = Some(head);
    }

    if format == Format::Json {
        print::json(&rows.into());
    }
    Ok(())
}

fn shown(snapshot: &Option<String>, otherwise: &str) -> String {
    snapshot.as_ref().map_or(otherwise.to_owned(), |name| format!("@{}", escape(name)))
}

fn read(path: &Path, progress: impl Fn(u64, u64)) -> Result<(Head, Proof)> {
    let source = BufReader::with_capacity(BUFFER_BYTES, File::open(path)?);
    let opened = Records::open(source)
        .map_err(|error| if error.kind() == ErrorKind::InvalidInput { damaged() } else { error });
    let mut records = opened.context("it does not begin as a file of `export-diff` does")?;
    let mut read_all = || {
        let (head, mut next) = Head::read(&mut records)?;
        let fits =
            |offset: u64, len| offset.checked_add(len).is_some_and(|end| Some(end) <= head.size);
        loop {
            match next {
                Record::Data { offset, len } if fits(offset, len) => {
                    progress(offset, head.size.unwrap_or(0));
                    records.skip(len)?;
                }
                Record::Zeros { offset, len } if fits(offset, len) => {}
                Record::End => return anyhow::Ok((head, records.finish()?)),
                _ => return Err(damaged().into()),
            }
            next = records.record()?;
        }
    };
    let found = read_all().context("it is cut off or damaged")?;
    match Rest::read(records.into_source()).context("it goes on behind its end")? {
        Rest::Nothing => Ok(found),
        Rest::Diff => usage("it has more than one diff; give each in a file of its own"),
    }
}
