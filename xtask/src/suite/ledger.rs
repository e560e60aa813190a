//! The ledger records which test steps have passed on which commit, so that a long run can be resumed.
//!
//! It is a JSON file in the target directory. A pass is recorded only when the work tree equals its commit, because
//! otherwise the commit would not identify what was tested.

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

/// The latest pass of one step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    pub commit: String,
    /// The seeds, rounds or seconds that the step was given. A short pass does not stand for a longer one.
    pub size: u64,
    pub seconds: u64,
    pub summary: String,
}

pub struct Ledger {
    path: PathBuf,
    passes: BTreeMap<String, Pass>,
}

impl Ledger {
    pub fn open(path: PathBuf) -> anyhow::Result<Self> {
        let passes = match std::fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(BTreeMap::new()),
            Err(error) => Err(error),
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(Into::into),
        };
        let passes = passes.with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Self { path, passes })
    }

    /// Returns the step's pass if it was on one of these commits and of at least this size.
    pub fn pass(&self, step: &str, commits: &[String], size: u64) -> Option<&Pass> {
        self.passes.get(step).filter(|pass| commits.contains(&pass.commit) && pass.size >= size)
    }

    /// Returns how long the step took when it last passed, on any commit.
    pub fn seconds(&self, step: &str) -> Option<u64> {
        self.passes.get(step).map(|pass| pass.seconds)
    }

    pub fn record(&mut self, step: &str, pass: Pass) -> anyhow::Result<()> {
        // An everyday run must not erase a longer one of the same commit.
        if self.pass(step, std::slice::from_ref(&pass.commit), pass.size + 1).is_none() {
            self.passes.insert(step.to_owned(), pass);
        }
        self.save()
    }

    /// Removes the pass of a step that has failed, so that resuming cannot hide the failure.
    pub fn forget(&mut self, step: &str) -> anyhow::Result<()> {
        self.passes.remove(step);
        self.save()
    }

    fn save(&self) -> anyhow::Result<()> {
        let new = self.path.with_extension("new");
        std::fs::write(&new, serde_json::to_vec_pretty(&self.passes)?)
            .and_then(|()| std::fs::rename(&new, &self.path))
            .with_context(|| format!("cannot write {}", self.path.display()))
    }
}

/// Returns the current commit, or `None` if the work tree differs from it.
pub fn clean_commit() -> Option<String> {
    let is_clean = git(&["--no-optional-locks", "status", "--porcelain"]).ok()?.is_empty();
    git(&["rev-parse", "HEAD"]).ok().filter(|_| is_clean)
}

/// Returns `first` and the commits that lead from it to the current one.
pub fn commits_since(first: &str) -> anyhow::Result<Vec<String>> {
    ensure!(clean_commit().is_some(), "--resume needs a work tree without uncommitted changes");
    let id = git(&["rev-parse", "--verify", "--end-of-options", &format!("{first}^{{commit}}")])
        .with_context(|| format!("{first} is not a commit"))?;
    git(&["merge-base", "--is-ancestor", &id, "HEAD"])
        .with_context(|| format!("{first} is not an ancestor of the current commit"))?;
    let later = git(&["rev-list", "--ancestry-path", &format!("{id}..HEAD")])?;
    Ok(later.lines().map(str::to_owned).chain([id]).collect())
}

fn git(args: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("git").args(args).output()?;
    ensure!(output.status.success(), "`git {}` failed", args.join(" "));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_stands_for_its_commit_and_size_until_the_step_fails() {
        let path = std::env::temp_dir().join(format!("ledger-{}.json", std::process::id()));
        let reopened = || Ledger::open(path.clone()).unwrap();
        let counts = |commit: &str, size| reopened().pass("sim", &[commit.into()], size).is_some();
        let record = |commit: &str, size| {
            let pass = Pass { commit: commit.into(), size, seconds: 7, summary: String::new() };
            reopened().record("sim", pass).unwrap();
        };
        record("a", 16);
        assert!(counts("a", 16) && counts("a", 4) && !counts("a", 40) && !counts("b", 16));
        record("a", 4);
        assert!(counts("a", 16));
        record("b", 4);
        assert!(counts("b", 4) && !counts("a", 4));
        reopened().forget("sim").unwrap();
        assert!(!counts("b", 4));
        std::fs::remove_file(path).unwrap();
    }
}
