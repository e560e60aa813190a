//! The lists of mutants in xtask/testdata/: their format, and the source that each mutant makes.

use anyhow::{Context, bail};
use std::collections::BTreeMap;
use std::path::Path;

/// One broken rule.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Mutant {
    pub description: String,
    hunks: Vec<Hunk>,
}

/// The lines that are replaced at one place of a file.
#[derive(Debug, Default, PartialEq, Eq)]
struct Hunk {
    file: String,
    old: Vec<String>,
    new: Vec<String>,
}

pub fn parse(text: &str) -> anyhow::Result<Vec<Mutant>> {
    let mut all: Vec<Mutant> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let Some(sign) = line.chars().next().filter(|sign| *sign != '#') else { continue };
        let rest = line[sign.len_utf8()..].trim();
        if sign == '=' {
            all.push(Mutant { description: rest.into(), hunks: Vec::new() });
            continue;
        }
        let mutant = all.last_mut().with_context(|| format!("line {number} is in no mutant"))?;
        if sign == '@' {
            mutant.hunks.push(Hunk { file: rest.into(), ..Hunk::default() });
            continue;
        }
        let hunk = mutant.hunks.last_mut();
        let hunk = hunk.with_context(|| format!("line {number} follows no file name"))?;
        match sign {
            '-' => hunk.old.push(rest.into()),
            '+' => hunk.new.push(rest.into()),
            ' ' => {
                hunk.old.push(rest.into());
                hunk.new.push(rest.into());
            }
            other => bail!("line {number} begins with the unknown sign {other:?}"),
        }
    }
    Ok(all)
}

impl Mutant {
    /// Returns the first file that it changes.
    pub fn file(&self) -> &str {
        self.hunks.first().map_or("", |hunk| &hunk.file)
    }

    /// Returns the changed text of each file, for the workspace at `root`.
    pub fn changed_files(&self, root: &Path) -> anyhow::Result<BTreeMap<&str, String>> {
        let mut files = BTreeMap::new();
        for hunk in &self.hunks {
            let file = hunk.file.as_str();
            let read = || std::fs::read_to_string(root.join(file));
            let text = files.remove(file).map_or_else(read, Ok).context(hunk.file.clone())?;
            files.insert(file, hunk.apply(&text).context(hunk.file.clone())?);
        }
        Ok(files)
    }
}

impl Hunk {
    fn apply(&self, text: &str) -> anyhow::Result<String> {
        let lines: Vec<&str> = text.lines().collect();
        let places: Vec<usize> = lines
            .windows(self.old.len().max(1))
            .enumerate()
            .filter(|(_, lines)| lines.iter().map(|l| l.trim()).eq(self.old.iter()))
            .map(|(at, _)| at)
            .collect();
        let [at] = places[..] else { bail!("its lines occur {} times", places.len()) };
        let (before, after) = (&lines[..at], &lines[at + self.old.len()..]);
        let new = self.new.iter().map(String::as_str);
        let all: Vec<&str> =
            before.iter().copied().chain(new).chain(after.iter().copied()).collect();
        Ok(all.join("\n") + "\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mutant_changes_the_one_place_that_has_its_lines() {
        let all = parse("# no\n\n= one\n@ a.rs\n let x = 1;\n-check();\n+skip();\n").unwrap();
        let hunk = &all[0].hunks[0];
        assert_eq!((all.len(), all[0].description.as_str(), all[0].file()), (1, "one", "a.rs"));
        let text = "    check();\n    let x = 1;\n    check();\n";
        assert_eq!(hunk.apply(text).unwrap(), "    check();\nlet x = 1;\nskip();\n");
        assert!(hunk.apply(&text.repeat(2)).is_err());
        assert!(hunk.apply("let x = 1;\n").is_err());
        assert!(parse("- of what\n").is_err() && parse("= a\n- of which file\n").is_err());
    }

    #[test]
    fn two_hunks_in_one_file_both_apply() {
        let text =
            "= both\n@ Cargo.toml\n-[package]\n+[one]\n@ Cargo.toml\n-[dependencies]\n+[two]\n";
        let all = parse(text).unwrap();
        let files = all[0].changed_files(Path::new(env!("CARGO_MANIFEST_DIR"))).unwrap();
        assert!(files["Cargo.toml"].contains("[one]") && files["Cargo.toml"].contains("[two]"));
    }
}
