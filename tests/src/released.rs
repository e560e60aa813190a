//! Checks that this build opens the clusters that released versions stored, and accepts their commands and flags.

use crate::cluster::{describe, kermes};
use crate::outcome::Outcome;
use anyhow::ensure;
use harness::directory;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The archives of the clusters, and `open.sh`, which checks them.
const RELEASED: &str = "tests/released";
/// A variable that names a second directory of the same layout.
const MORE: &str = "KERMES_MORE_RELEASED";

pub fn run() -> anyhow::Result<Outcome> {
    let mut summary = open(Path::new(RELEASED))?;
    if let Some(more) = std::env::var_os(MORE).map(PathBuf::from) {
        summary += &format!("; in {}: {}", more.display(), open(&more)?);
    }
    Ok(Outcome::Passed(summary))
}

/// Runs the directory's `open.sh`, and returns its last line.
fn open(released: &Path) -> anyhow::Result<String> {
    let (script, dir) = (released.join("open.sh"), directory("released"));
    let output = Command::new("timeout")
        .args(["900", "bash"])
        .args([&script, &kermes(), &dir])
        .stdin(Stdio::null())
        .output()?;
    let _ = std::fs::remove_dir_all(&dir);
    ensure!(output.status.success(), "{}", describe(&output));
    let text = String::from_utf8_lossy(&output.stdout);
    let last = text.lines().last().unwrap_or_default();
    let script = script.display();
    ensure!(
        last.contains(" 0 bad"),
        "{script} should have compared objects: {}",
        describe(&output)
    );
    Ok(last.to_owned())
}
