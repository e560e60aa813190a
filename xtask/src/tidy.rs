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

/// Files that git tracks.
pub fn tracked(pattern: &str) -> anyhow::Result<Vec<PathBuf>> {
    let output = Command::new("git").args(["ls-files", "--", pattern]).output()?;
    ensure!(output.status.success(), "git ls-files failed");
    let text = String::from_utf8(output.stdout)?;
    Ok(text.lines().map(PathBuf::from).filter(|p| p.exists()).collect())
}
