//! How the workspace is built for tests, and where the results are.
//!
//! Cargo chooses the features of dependencies by what one call selects, and compiles again for other features.
//! Every call here therefore selects the whole workspace and at least one test target.

use anyhow::Context;
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;

/// Builds what cluster steps and the simulator need, so that they can start before the unit tests are built.
pub const BUILD_PROGRAMS: &[&str] = &[
    "build",
    "--workspace",
    "--lib",
    "--bin=kermes",
    "--bin=scenarios",
    "--bin=sim",
    "--test=kermes-tests",
];

/// Builds every test program and example, and lists the former on standard output for [`test_programs`].
pub const BUILD_TESTS: &[&str] = &["test", "--no-run", "--message-format=json-render-diagnostics"];

/// Returns the directory where Cargo puts what it builds.
pub fn target() -> PathBuf {
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| "target".into(), PathBuf::from);
    std::path::absolute(target).expect("the current directory exists")
}

/// Removes the variables that `cargo run` has set for this program. Build scripts that watch them would run again, and
/// everything that depends on them would be compiled again.
pub fn hide_own_package(command: &mut Command) -> &mut Command {
    for (name, _) in std::env::vars_os() {
        let is_ours = |prefix: &&str| name.as_encoded_bytes().starts_with(prefix.as_bytes());
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(is_ours) {
            command.env_remove(name);
        }
    }
    command
}

/// Returns the path of a program that [`BUILD_PROGRAMS`] builds.
pub fn program(name: &str) -> PathBuf {
    target().join("debug").join(name)
}

/// A program with the tests of one Cargo target.
#[derive(Debug, PartialEq, Eq)]
pub struct TestProgram {
    /// The name of the target.
    pub name: String,
    pub path: PathBuf,
    /// The directory of its crate, in which it has to run.
    pub directory: PathBuf,
}

/// Reads the test programs from the output of [`BUILD_TESTS`], sorted by name.
pub fn test_programs(messages: &str) -> anyhow::Result<Vec<TestProgram>> {
    let mut programs = Vec::new();
    for line in messages.lines() {
        let message: Value = serde_json::from_str(line).with_context(|| line.to_owned())?;
        let Some(path) = message["executable"].as_str() else { continue };
        if message["profile"]["test"] != true {
            continue;
        }
        let text = |value: &Value| value.as_str().map(str::to_owned).context(line.to_owned());
        programs.push(TestProgram {
            name: text(&message["target"]["name"])?,
            path: path.into(),
            directory: PathBuf::from(text(&message["manifest_path"])?).with_file_name(""),
        });
    }
    programs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(programs)
}
