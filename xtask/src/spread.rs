//! Finds types whose methods are spread over many files. Such a type has several jobs, and its state has no owner.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const FILES_MAX: usize = 4;

/// Checks `files`, which are all Rust files of the workspace. Types of one crate that have the same name count as one.
pub fn check(files: &[PathBuf], findings: &mut Vec<String>) -> anyhow::Result<()> {
    let mut spread: BTreeMap<(&Path, String), BTreeSet<&PathBuf>> = BTreeMap::new();
    for file in files {
        let Some(sources) = crate_of(file) else { continue };
        for name in std::fs::read_to_string(file)?.lines().filter_map(inherent_type) {
            spread.entry((sources, name.to_owned())).or_default().insert(file);
        }
    }
    for ((sources, name), files) in spread.iter().filter(|(_, files)| files.len() > FILES_MAX) {
        let (sources, count) = (sources.display(), files.len());
        findings.push(format!(
            "{sources}: {name} has methods in {count} files; give a part of it a type of its own"
        ));
    }
    Ok(())
}

/// The source directory of a file's crate, unless the file has only tests.
fn crate_of(file: &Path) -> Option<&Path> {
    let sources = file.ancestors().find(|directory| directory.ends_with("src"))?;
    (!file.strip_prefix(sources).ok()?.to_string_lossy().contains("tests")).then_some(sources)
}

/// The type of which this line begins an `impl` block without a trait.
fn inherent_type(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| !rest.contains(" for "))?;
    let rest =
        if rest.starts_with('<') { rest.split_once("> ")?.1 } else { rest.strip_prefix(' ')? };
    rest.split(['<', ' ']).next()?.rsplit("::").next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_modules_of_a_crate_count_together() {
        let files = [
            "osd/src/a.rs",
            "osd/src/b/c.rs",
            "tests/src/a.rs",
            "osd/src/b/tests.rs",
            "osd/tests/a.rs",
        ];
        let crates = files.map(|file| crate_of(Path::new(file)).and_then(Path::to_str));
        assert_eq!(crates, [Some("osd/src"), Some("osd/src"), Some("tests/src"), None, None]);
    }

    #[test]
    fn only_blocks_without_a_trait_count() {
        let lines = [
            "impl super::Pg {",
            "impl<T> Queue<T> {",
            "impl Context<'_> {",
            "impl Node for OsdNode {",
            "implode",
        ];
        assert_eq!(
            lines.map(inherent_type),
            [Some("Pg"), Some("Queue"), Some("Context"), None, None]
        );
    }
}
