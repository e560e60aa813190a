//! Import cycles between the top-level modules of a crate. Modules in a cycle can only be read, tested and
//! changed together, so they are one module in all but name.
//!
//! An import is any path that leaves its module through the crate's root, also by a name that the root
//! re-exports. Tests and comments may name anything.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Each module, with the modules that it imports and one file in which it does.
type Imports = BTreeMap<String, BTreeMap<String, PathBuf>>;

/// Adds a finding for each cycle among `files`, which are all Rust files of the workspace.
pub fn check(files: &[PathBuf], findings: &mut Vec<String>) -> anyhow::Result<()> {
    let is_root = |file: &&PathBuf| file.ends_with("src/lib.rs") || file.ends_with("src/main.rs");
    let directories: BTreeSet<&Path> =
        files.iter().filter(is_root).filter_map(|f| f.parent()).collect();
    for directory in directories {
        let mut sources = Vec::new();
        for file in files {
            if let Ok(relative) = file.strip_prefix(directory) {
                sources.push((relative, std::fs::read_to_string(file)?));
            }
        }
        let imports = imports(&sources);
        let mut reported = BTreeSet::new();
        for module in imports.keys() {
            let Some(cycle) = shortest_cycle(&imports, module) else { continue };
            if !reported.contains(module.as_str()) {
                let step = |pair: &[&str]| {
                    format!("{} imports {}", imports[pair[0]][pair[1]].display(), pair[1])
                };
                let steps: Vec<String> = cycle.windows(2).map(step).collect();
                findings.push(format!(
                    "{}: import cycle: {}",
                    directory.display(),
                    steps.join(", ")
                ));
            }
            reported.extend(cycle);
        }
    }
    Ok(())
}

/// `sources` are the files of one crate, by their paths below `src`.
fn imports(sources: &[(&Path, String)]) -> Imports {
    let module_of =
        |file: &Path| Some(Path::new(file.iter().next()?).file_stem()?.to_str()?.to_owned());
    let is_root = |module: &str| matches!(module, "lib" | "main");
    // Each name in the crate's root, and the module that defines it.
    let mut owners: BTreeMap<String, String> = BTreeMap::new();
    for module in sources.iter().filter_map(|(file, _)| module_of(file)).filter(|m| !is_root(m)) {
        owners.insert(module.clone(), module);
    }
    let modules: BTreeSet<String> = owners.keys().cloned().collect();
    for (_, text) in sources.iter().filter(|(file, _)| module_of(file).is_some_and(|m| is_root(&m)))
    {
        for statement in code(text).split("use ").skip(1).filter_map(|rest| rest.split(';').next())
        {
            let mut names = words(statement).filter(|word| *word != "crate");
            if let Some(module) = names.next().filter(|name| modules.contains(*name)) {
                for name in names {
                    owners.entry(name.into()).or_insert_with(|| module.into());
                }
            }
        }
    }
    let mut imports = Imports::new();
    for (file, text) in sources.iter().filter(|(file, _)| !file.to_string_lossy().contains("tests"))
    {
        let Some(module) = module_of(file).filter(|module| !is_root(module)) else { continue };
        let depth = file.iter().count() - usize::from(file.ends_with("mod.rs"));
        let code = code(text);
        for root in ["crate::".to_owned(), "super::".repeat(depth)] {
            for name in code.split(&root).skip(1).flat_map(first_segments) {
                if let Some(owner) = owners.get(name).filter(|owner| **owner != module) {
                    imports
                        .entry(module.clone())
                        .or_default()
                        .insert(owner.clone(), file.to_path_buf());
                }
            }
        }
    }
    imports
}

/// A file without its comments and without the module of tests at its end.
fn code(text: &str) -> String {
    let lines: Vec<&str> =
        text.lines().map(|line| line.split("//").next().unwrap_or(line)).collect();
    let begins_tests = |pair: &[&str]| {
        pair[0] == "#[cfg(test)]" && pair[1].contains("mod ") && pair[1].ends_with('{')
    };
    lines[..lines.windows(2).position(begins_tests).unwrap_or(lines.len())].join("\n")
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// The first name of the path at the start of `text`, or of each path in a group such as `{a::{b, c}, d}`.
fn first_segments(text: &str) -> Vec<&str> {
    if !text.starts_with('{') {
        return words(text).take(1).collect();
    }
    let (mut names, mut depth) = (Vec::new(), 0);
    for (at, c) in text.char_indices() {
        depth += i32::from(c == '{') - i32::from(c == '}');
        let rest = text[at + c.len_utf8()..].trim_start();
        match (c, depth) {
            (_, 0) => break,
            ('{' | ',', 1) if !rest.starts_with('}') => names.extend(words(rest).next()),
            _ => {}
        }
    }
    names
}

/// The shortest chain of imports from `start` back to it, with `start` at both ends.
fn shortest_cycle<'a>(imports: &'a Imports, start: &'a str) -> Option<Vec<&'a str>> {
    let mut chains = std::collections::VecDeque::from([vec![start]]);
    let mut seen = BTreeSet::new();
    while let Some(chain) = chains.pop_front() {
        for next in imports.get(chain[chain.len() - 1]).into_iter().flat_map(BTreeMap::keys) {
            let longer = [&chain[..], &[next]].concat();
            if next == start {
                return Some(longer);
            }
            if seen.insert(next) {
                chains.push_back(longer);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cycle_through_a(last_file: &str, text: &str) -> Option<String> {
        let sources = [
            ("lib.rs", "mod a;\npub use a::Thing;"),
            ("a.rs", "use crate::{b::{c, x}, y,};"),
            ("b/mod.rs", "fn f() { crate::c::g() }"),
            (last_file, text),
        ];
        let imports = imports(&sources.map(|(file, text)| (Path::new(file), text.to_owned())));
        shortest_cycle(&imports, "a").map(|cycle| cycle.join(" "))
    }

    #[test]
    fn every_way_back_to_a_module_closes_a_cycle() {
        for (file, text) in [
            ("c.rs", "use crate::a::Thing;"),
            ("c.rs", "use crate::{Other, Thing};"),
            ("c/mod.rs", "use super::a;"),
            ("c/deep.rs", "use super::super::a;"),
        ] {
            assert_eq!(cycle_through_a(file, text).as_deref(), Some("a b c a"), "{file}: {text}");
        }
    }

    #[test]
    fn comments_tests_and_inner_modules_do_not() {
        for (file, text) in [
            ("c.rs", "/// See [`crate::a`]."),
            ("c.rs", "#[cfg(test)]\nmod tests {\n    use crate::a;\n}"),
            ("c/tests.rs", "use crate::a;"),
            ("c/deep.rs", "use super::a;"),
        ] {
            assert_eq!(cycle_through_a(file, text), None, "{file}: {text}");
        }
    }
}
