//! Generates the FlatBuffers code of our own messages. The generated file is committed, so that a build does not need the
//! generator. A digest of the schema and of the generated file is committed with it, so that `tidy` does not need it either.

use anyhow::{Context, ensure};
use std::process::Command;

const SCHEMA: &str = "messenger/schema/kermes.fbs";
const GENERATED: &str = "messenger/schema/src/generated.rs";
const DIGESTS: &str = "messenger/schema/digests.txt";

/// The conventional mark of a generated file, in its first line.
const MARK: &str = "@generated";

pub fn codegen() -> anyhow::Result<()> {
    let status = Command::new("planus")
        .args(["rust", "-o", GENERATED, SCHEMA])
        .status()
        .context("planus is missing; run `cargo install planus-cli --version 1.3.0`")?;
    ensure!(status.success(), "planus failed");
    // The generator ignores rustfmt.toml, so without this a new field would change thousands of lines.
    let status = Command::new("rustfmt").args(["--edition", "2024", GENERATED]).status()?;
    ensure!(status.success(), "rustfmt failed");

    let code = std::fs::read_to_string(GENERATED).context(GENERATED)?;
    std::fs::write(GENERATED, header() + &code).context(GENERATED)?;
    std::fs::write(DIGESTS, digest(SCHEMA)? + &digest(GENERATED)?).context(DIGESTS)
}

fn header() -> String {
    format!("// {MARK} by `cargo xtask codegen` from {SCHEMA}. Do not edit.\n\n")
}

/// Whether a source file with this text is generated.
pub fn is_generated(text: &str) -> bool {
    text.lines().next().is_some_and(|line| line.contains(MARK))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_code_has_the_header() {
        let path = format!("{}/../{GENERATED}", env!("CARGO_MANIFEST_DIR"));
        let code = std::fs::read_to_string(path).unwrap();

        assert!(code.starts_with(&header()));
        assert!(is_generated(&code));
        assert!(!is_generated(include_str!("codegen.rs")));
    }
}
