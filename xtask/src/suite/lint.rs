//! The linters for scripts: ruff and shellcheck on every new one, and mypy on new Python that is not a test.

use super::Outcome;
use super::job::Job;
use super::needs::find;
use anyhow::{Context, ensure};
use std::io::Read;
use std::path::Path;

/// The scripts that are older than these checks. Every other one is checked.
const EXEMPT: &str = "xtask/testdata/unchecked-scripts.txt";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Python,
    PythonTest,
    Shell,
}

/// Tells the kind of a script by its name, or else by the interpreter in its first line.
fn kind(path: &Path, first_line: &str) -> Option<Kind> {
    let shebang = first_line.strip_prefix("#!").unwrap_or_default();
    let runs_with = |name: &str| shebang.split(['/', ' ']).any(|word| word == name);
    let extension = path.extension().unwrap_or_default();
    if extension == "py" || runs_with("python3") {
        let is_test = path.iter().any(|part| part == "tests" || part == "testdata");
        return Some(if is_test { Kind::PythonTest } else { Kind::Python });
    }
    (extension == "sh" || runs_with("sh") || runs_with("bash")).then_some(Kind::Shell)
}

pub fn lint(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let exempt = std::fs::read_to_string(EXEMPT).context(EXEMPT)?;
    let exempt: Vec<&Path> =
        exempt.lines().filter(|l| !l.starts_with('#')).map(Path::new).collect();
    for path in &exempt {
        ensure!(path.exists(), "{EXEMPT} names {}, which does not exist", path.display());
    }
    let mut scripts = Vec::new();
    for path in crate::tidy::tracked("*")? {
        let mut start = Vec::new();
        std::fs::File::open(&path)?.take(100).read_to_end(&mut start)?;
        let start = String::from_utf8_lossy(&start);
        let kind = kind(&path, start.lines().next().unwrap_or_default());
        scripts.extend(kind.filter(|_| !exempt.contains(&path.as_path())).map(|kind| (kind, path)));
    }
    let mut counts = Vec::new();
    for (linter, args, kinds) in [
        ("ruff", &["check", "--no-cache"][..], &[Kind::Python, Kind::PythonTest][..]),
        ("mypy", &["--strict", "--cache-dir=/dev/null"], &[Kind::Python]),
        ("shellcheck", &["--external-sources"], &[Kind::Shell]),
    ] {
        let files: Vec<_> = scripts.iter().filter(|s| kinds.contains(&s.0)).map(|s| &s.1).collect();
        if !files.is_empty() {
            job.succeed(job.command(find(linter).context(linter)?)?.args(args).args(&files))?;
        }
        counts.push(format!("{linter} on {} files", files.len()));
    }
    Ok(Outcome::Passed(counts.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_known_by_name_or_by_interpreter() {
        let of = |path, line| kind(Path::new(path), line);
        assert_eq!(of("deploy/plot.py", "import sys"), Some(Kind::Python));
        assert_eq!(of("deploy/plot", "#!/usr/bin/env python3"), Some(Kind::Python));
        assert_eq!(of("tests/scripts/edges/full/omap.py", ""), Some(Kind::PythonTest));
        assert_eq!(of("deploy/debian/preinst", "#!/bin/sh -e"), Some(Kind::Shell));
        assert_eq!(of("osd/src/lib.rs", "#![forbid(unsafe_code)]"), None);
    }
}
