//! The rules of ARCHITECTURE.md for dependencies between crates.

use anyhow::{Context, ensure};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The rows of the picture from the bottom up. Each has boxes, and each box has directories.
const ROWS: &[&[&[&str]]] = &[
    &[&["common"]],
    &[&["seastore"], &["messenger"]],
    &[&["osd"], &["mon"], &["client"]],
    &[&["gateways"]],
    &[&["kermes", "bench"]],
    &[&["tests", "xtask", "deploy"]],
];
const CORE: &[&str] = &[
    "client/objecter",
    "client/rbd",
    "common/crush",
    "common/erasure",
    "common/executor",
    "common/maps",
    "common/nvmeof-config",
    "common/rbd-format",
    "common/types",
    "gateways/nvmeof",
    "messenger",
    "mon",
    "osd",
    "osd/classes",
    "seastore",
];
/// Libraries that do I/O, which core crates must not use.
const DRIVERS: &[&str] = &[
    "kermes-runtime",
    "kermes-client",
    "kermes-cli",
    "tokio",
    "glommio",
    "io-uring",
    "libc",
    "redb",
    "rtrb",
];

/// The part of `cargo metadata` that the check reads.
#[derive(Deserialize)]
struct Metadata {
    workspace_root: PathBuf,
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `dev` or `build`, unless the crate itself uses it.
    kind: Option<String>,
    /// Its directory, if it is one of ours.
    path: Option<PathBuf>,
}

/// The position of a box in [`ROWS`].
#[derive(PartialEq)]
struct Position {
    row: usize,
    column: usize,
}

fn position(directory: &Path) -> Option<Position> {
    let holds = |names: &&[&str]| names.iter().any(|name| directory.starts_with(name));
    ROWS.iter().enumerate().find_map(|(row, boxes)| {
        boxes.iter().position(holds).map(|column| Position { row, column })
    })
}

fn may_use(user: &Path, used: &Path) -> bool {
    position(user)
        .zip(position(used))
        .is_some_and(|(user, used)| used == user || used.row < user.row)
}

/// Checks every crate of the workspace, and returns their number.
pub fn check(findings: &mut Vec<String>) -> anyhow::Result<usize> {
    let output =
        Command::new("cargo").args(["metadata", "--no-deps", "--format-version=1"]).output()?;
    ensure!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    let Metadata { workspace_root, packages } = serde_json::from_slice(&output.stdout)?;
    for package in &packages {
        let manifest = package.manifest_path.strip_prefix(&workspace_root)?;
        let is_core = CORE.iter().any(|core| manifest.parent() == Some(Path::new(core)));
        for Dependency { name, path, .. } in
            package.dependencies.iter().filter(|d| d.kind.is_none())
        {
            if let Some(path) = path
                && !may_use(manifest, path.strip_prefix(&workspace_root)?)
            {
                findings.push(format!("{}: {name} is not in a lower layer", manifest.display()));
            }
            if is_core && DRIVERS.contains(&name.as_str()) {
                findings.push(format!("{}: a core crate may not use {name}", manifest.display()));
            }
        }
    }
    CORE.iter().try_for_each(|name| check_lints(name, findings))?;
    Ok(packages.len())
}

/// A core crate forbids `unsafe` and holds to clippy-core.toml.
fn check_lints(name: &str, findings: &mut Vec<String>) -> anyhow::Result<()> {
    let path = format!("{name}/Cargo.toml");
    let text = std::fs::read_to_string(&path).with_context(|| path.clone())?;
    if !text.contains("[lints]\nworkspace = true") {
        findings.push(format!("{path}: a core crate inherits the workspace's lints"));
    }
    let rules = std::fs::read_link(format!("{name}/clippy.toml"));
    let core = format!("{}clippy-core.toml", "../".repeat(name.split('/').count()));
    if !rules.is_ok_and(|to| to == Path::new(&core)) {
        findings.push(format!("{name}/clippy.toml: is not a link to clippy-core.toml"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_stay_in_a_box_or_point_down() {
        let may = |user, used| may_use(Path::new(user), Path::new(used));
        assert!(
            may("osd", "osd/classes")
                && may("osd", "common/maps")
                && may("bench", "kermes/storetool")
        );
        assert!(
            !may("osd", "mon") && !may("common/maps", "messenger") && !may("new", "common/maps")
        );
    }
}
