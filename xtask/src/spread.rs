//! Finds types whose methods are spread over many files. Such a type has several jobs, and its state has no owner.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const FILES_MAX: usize = 4;

/// Checks the types of one crate. Types of the same name in different top-level modules count separately.
pub fn check(sources: &Path, files: &[PathBuf], findings: &mut Vec<String>) -> anyhow::Result<()> {
    let mut spread: BTreeMap<(String, String), BTreeSet<&PathBuf>> = BTreeMap::new();
    for file in files.iter().filter(|file| !file.to_string_lossy().contains("tests")) {
        let Some(module) = file.strip_prefix(sources).ok().and_then(|path| path.iter().next())
        else {
            continue;
        };
        let module = module.to_string_lossy().trim_end_matches(".rs").to_owned();
        for name in std::fs::read_to_string(file)?.lines().filter_map(inherent_type) {
            spread.entry((module.clone(), name.to_owned())).or_default().insert(file);
        }
    }
    for ((module, name), files) in spread.iter().filter(|(_, files)| files.len() > FILES_MAX) {
        let (sources, count) = (sources.display(), files.len());
        findings.push(format!("{sources}/{module}: {name} has methods in {count} files; give a part of it a type of its own"));
    }
    Ok(())
}

/// The type of which this line begins an `impl` block without a trait.
fn inherent_type(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| !rest.contains(" for "))?;
    let rest =
        if rest.starts_with('<') { rest.split_once("> ")?.1 } else { rest.strip_prefix(' ')? };
    rest.split(['<', ' ']).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blocks_without_a_trait_count() {
        let lines = [
            "impl Pg {",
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
