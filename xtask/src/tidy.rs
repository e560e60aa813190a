//! What reviews should not have to check.

use anyhow::{Context, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A file longer than this has a second subject. Tables of numbers and generated code are exempt.
const LINES_MAX: usize = 1000;
const EXEMPT: &[&str] = &["common/crush/src/ln.rs"];

pub fn tidy() -> anyhow::Result<()> {
    let mut findings = Vec::new();
    let crates = crate::layers::check(&mut findings)?;
    for file in tracked("*.rs")? {
        check_file(&file, &mut findings)?;
    }
    crate::lengths::check(&mut findings)?;
    crate::cycles::check(&tracked("*.rs")?, &mut findings)?;
    crate::spread::check(&tracked("*.rs")?, &mut findings)?;
    crate::codegen::check(&mut findings)?;
    let mut citing = tracked("*.md")?;
    citing.extend(tracked("*.rs")?);
    crate::links::check(&citing, &mut findings)?;
    for pattern in crate::wording::READ_BY_USERS {
        for file in tracked(pattern)? {
            crate::wording::check(&file, &std::fs::read_to_string(&file)?, &mut findings);
        }
    }
    for finding in &findings {
        eprintln!("{finding}");
    }
    ensure!(findings.is_empty(), "{} findings", findings.len());
    println!("tidy: {crates} crates keep their layer");
    Ok(())
}

fn check_file(file: &Path, findings: &mut Vec<String>) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
    if crate::codegen::is_generated(&text) {
        return Ok(());
    }
    let name = file.to_string_lossy();
    let lines = text.lines().count();
    if lines > LINES_MAX && !EXEMPT.contains(&name.as_ref()) {
        findings.push(format!("{name}: {lines} lines; is there a second subject in it?"));
    }
    if name.starts_with("xtask/src/") {
        return Ok(());
    }
    for (i, line) in text.lines().enumerate() {
        for leftover in ["todo!(", "unimplemented!(", "dbg!(", "FIXME", "XXX"] {
            if line.contains(leftover) {
                findings.push(format!("{name}:{}: {leftover}", i + 1));
            }
        }
    }
    Ok(())
}

/// Files that git tracks, or those of an unpacked archive. A pattern has at most one `*`.
pub fn tracked(pattern: &str) -> anyhow::Result<Vec<PathBuf>> {
    if !Path::new(".git").exists() {
        return unpacked(Path::new(""), pattern);
    }
    let output = Command::new("git").args(["ls-files", "--", pattern]).output()?;
    ensure!(output.status.success(), "git ls-files failed");
    let text = String::from_utf8(output.stdout)?;
    Ok(text.lines().map(PathBuf::from).filter(|p| p.exists()).collect())
}

/// The matching files below `directory`, except those that builds and the demo leave.
fn unpacked(directory: &Path, pattern: &str) -> anyhow::Result<Vec<PathBuf>> {
    let matches = |name: &str| match pattern.split_once('*') {
        Some((start, end)) => name.starts_with(start) && name.ends_with(end),
        None => name == pattern,
    };
    let mut files = Vec::new();
    for entry in std::fs::read_dir(Path::new(".").join(directory))? {
        let path = directory.join(entry?.file_name());
        if path.is_file() && matches(&path.to_string_lossy()) {
            files.push(path);
        } else if path.is_dir() && !path.ends_with("target") && path != Path::new("demo") {
            files.extend(unpacked(&path, pattern)?);
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_without_git() {
        let found = |pattern| unpacked(Path::new(""), pattern).unwrap();

        assert_eq!(found("Cargo.toml"), [Path::new("Cargo.toml")]);
        assert_eq!(found("*.toml"), ["Cargo.toml", "compare/Cargo.toml"].map(Path::new));
        assert_eq!(found("src/*lint.rs"), [Path::new("src/suite/lint.rs")]);
    }
}
