//! The copy of the workspace in which mutants are built.

use super::list::Mutant;
use crate::cargo::{self, TestProgram};
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub struct Workspace {
    source: PathBuf,
    target: PathBuf,
}

impl Workspace {
    /// Copies every file that git tracks or would add to below `directory`, and removes all others there.
    pub fn copy_to(directory: &Path) -> anyhow::Result<Self> {
        let directory = std::path::absolute(directory)?;
        let source = directory.join("workspace");
        let args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
        let listed = Command::new("git").args(args).output().context("git ls-files")?;
        ensure!(listed.status.success(), "git ls-files failed");
        let listed = String::from_utf8(listed.stdout)?;
        let mut copies = BTreeSet::new();
        for file in listed.split('\0').map(Path::new).filter(|file| file.is_file()) {
            let copy = source.join(file);
            std::fs::create_dir_all(copy.with_file_name(""))?;
            let bytes = std::fs::read(file)?;
            // An unchanged file keeps its time, so Cargo does not build it again.
            if std::fs::read(&copy).ok().as_ref() != Some(&bytes) {
                std::fs::copy(file, &copy)?;
            }
            copies.insert(copy);
        }
        remove_others(&source, &copies)?;
        Ok(Self { source, target: directory.join("build") })
    }

    /// Applies a mutant for as long as `work` runs.
    pub fn with_mutant<T>(
        &self,
        mutant: &Mutant,
        work: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut originals = Vec::new();
        for (file, text) in mutant.changed_files(&self.source)? {
            let path = self.source.join(file);
            originals.push((path.clone(), std::fs::read(&path)?));
            std::fs::write(path, text)?;
        }
        let result = work();
        originals.into_iter().try_for_each(|(path, bytes)| std::fs::write(path, bytes))?;
        result
    }

    /// Builds the one test program that Cargo's options in `target` select. They may begin with another package.
    pub fn build(&self, package: &str, target: &str) -> anyhow::Result<TestProgram> {
        let mut command = Command::new("cargo");
        command.args(["test", "--no-run", "--message-format=json-render-diagnostics"]);
        if !target.starts_with("--package ") {
            command.args(["--package", package]);
        }
        command.args(target.split(' '));
        command.current_dir(&self.source).env("CARGO_TARGET_DIR", &self.target);
        // Each mutant changes a few lines. With these settings only their module is compiled again.
        command.env("CARGO_INCREMENTAL", "1").env("CARGO_PROFILE_DEV_LTO", "off");
        command.env("CARGO_PROFILE_DEV_CODEGEN_UNITS", "256").stdin(Stdio::null());
        let built = cargo::hide_own_package(&mut command).output()?;
        let errors = String::from_utf8_lossy(&built.stderr);
        ensure!(built.status.success(), "it does not build:\n{errors}");
        let mut programs = cargo::test_programs(&String::from_utf8_lossy(&built.stdout))?;
        programs.pop().with_context(|| format!("{package} has no test program for {target}"))
    }
}

fn remove_others(directory: &Path, kept: &BTreeSet<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        match entry?.path() {
            path if path.is_dir() => remove_others(&path, kept)?,
            path if kept.contains(&path) => {}
            path => std::fs::remove_file(path)?,
        }
    }
    Ok(())
}
