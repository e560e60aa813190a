//! Checks that this build opens the clusters that released versions stored, and accepts their commands and flags.

use crate::cluster::{describe, kermes};
use crate::outcome::Outcome;
use anyhow::ensure;
use harness::directory;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The script that checks the archives of the clusters, which lie beside it.
const SCRIPT: &str = "tests/released/open.sh";

pub fn run() -> anyhow::Result<Outcome> {
    let (script, dir) = (PathBuf::from(SCRIPT), directory("released"));
    let output = Command::new("timeout")
        .args(["900", "bash"])
        .args([&script, &kermes(), &dir])
        .stdin(Stdio::null())
        .output()?;
    let _ = std::fs::remove_dir_all(&dir);
    ensure!(output.status.success(), "{}", describe(&output));
    let text = String::from_utf8_lossy(&output.stdout);
    let last = text.lines().last().unwrap_or_default();
    ensure!(
        last.contains(" 0 bad"),
        "{SCRIPT} should have compared objects: {}",
        describe(&output)
    );
    Ok(Outcome::Passed(last.to_owned()))
}
