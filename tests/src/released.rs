//! What a released version stored opens whole in this one.

use crate::acceptance::directory;
use crate::cluster::{describe, kermes};
use crate::steps::Outcome;
use anyhow::ensure;
use std::process::{Command, Stdio};

/// `open.sh KERMES DIR` unpacks a cluster that a release left on disk into DIR, starts it with the binary KERMES,
/// compares every object, and stops it. It lies beside the repository, as it holds data.
const OPEN: &str = "../shared/released/open.sh";

pub fn run() -> anyhow::Result<Outcome> {
    let dir = directory("released");
    let output = Command::new("timeout")
        .args(["900", "bash", OPEN])
        .args([&kermes(), &dir])
        .stdin(Stdio::null())
        .output()?;
    let _ = std::fs::remove_dir_all(&dir);
    ensure!(output.status.success(), "{}", describe(&output));
    let text = String::from_utf8_lossy(&output.stdout);
    let last = text.lines().last().unwrap_or_default();
    ensure!(last.contains(" 0 bad"), "{OPEN} should have compared objects: {}", describe(&output));
    Ok(Outcome::Passed(last.to_owned()))
}
