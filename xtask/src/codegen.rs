//! Generates the FlatBuffers code of our own messages. The generated file is committed, so that a build does not need the
//! generator. A digest of the schema and of the generated file is committed with it, so that `tidy` does not need it either.

use anyhow::{Context, ensure};
use std::process::Command;

const SCHEMA: &str = "messenger/schema/kermes.fbs";
const GENERATED: &str = "messenger/schema/src/generated.rs";
const DIGESTS: &str = "messenger/schema/digests.txt";

pub fn codegen() -> anyhow::Result<()> {
    let status = Command::new("planus")
        .args(["rust", "-o", GENERATED, SCHEMA])
        .status()
        .context("planus is missing; run `cargo install planus-cli --version 1.3.0`")?;
    ensure!(status.success(), "planus failed");
    // The generator ignores rustfmt.toml, so without this a new field would change thousands of lines.
    let status = Command::new("rustfmt").args(["--edition", "2024", GENERATED]).status()?;
    ensure!(status.success(), "rustfmt failed");
    std::fs::write(DIGESTS, digest(SCHEMA)? + &digest(GENERATED)?).context(DIGESTS)
}

/// Adds a finding if the schema or the generated file has changed since [`codegen`] ran.
pub fn check(findings: &mut Vec<String>) -> anyhow::Result<()> {
    let recorded = std::fs::read_to_string(DIGESTS).context(DIGESTS)?;
    for file in [SCHEMA, GENERATED] {
        if !recorded.contains(&digest(file)?) {
            findings.push(format!(
                "{file}: changed since the code was generated; run `cargo xtask codegen`"
            ));
        }
    }
    Ok(())
}

/// A line of [`DIGESTS`]: the file's object name in git, and its path.
fn digest(file: &str) -> anyhow::Result<String> {
    let output = Command::new("git").args(["hash-object", file]).output()?;
    ensure!(output.status.success(), "git hash-object {file} failed");
    Ok(format!("{} {file}\n", String::from_utf8(output.stdout)?.trim()))
}
