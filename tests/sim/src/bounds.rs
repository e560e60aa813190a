//! Lists every [`types::bound::Bound`] by reading the source, so that a campaign also demands one that was added today.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

/// The directories of the core crates, apart from `types`, which only defines what a bound is.
const CORE: [&str; 11] = [
    "common/executor",
    "common/crush",
    "common/maps",
    "messenger",
    "seastore",
    "common/erasure",
    "osd",
    "mon",
    "client/objecter",
    "client/rbd",
    "gateways/nvmeof",
];

/// Each row of its tables that begins with the name of a bound says why no ordinary world has to reach that.
const PAGE: &str = include_str!("../bounds.md");

/// Returns the names of the bounds that a campaign has to reach.
pub fn demanded() -> io::Result<BTreeSet<String>> {
    let mut names = declared()?;
    excused().for_each(|name| _ = names.remove(name));
    Ok(names)
}

fn excused() -> impl Iterator<Item = &'static str> {
    PAGE.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next())
}

fn declared() -> io::Result<BTreeSet<String>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut paths = Vec::from(CORE.map(|directory| root.join(directory)));
    let mut names = BTreeSet::new();
    while let Some(path) = paths.pop() {
        if path.extension().is_some_and(|extension| extension == "rs") {
            for name in names_in(&std::fs::read_to_string(&path)?) {
                if !name.is_some_and(|name| names.insert(name.to_owned())) {
                    let text = format!(
                        "a bound in {} does not begin with a unique, literal name",
                        path.display()
                    );
                    return Err(io::Error::other(text));
                }
            }
        } else if path.metadata()?.is_dir() && !path.ends_with("target") {
            for entry in path.read_dir()? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(names)
}

/// Returns the name in each expression that makes a bound, or `None` if that does not begin with one.
fn names_in(source: &str) -> impl Iterator<Item = Option<&str>> {
    const START: &str = "Bound {";
    let is_expression = |before: &str| {
        let is_type =
            ["-> ", "struct ", "enum ", "impl ", "for "].iter().any(|word| before.ends_with(word));
        !is_type && !before.ends_with(char::is_alphanumeric)
    };
    let starts = source.match_indices(START).filter(move |(at, _)| is_expression(&source[..*at]));
    let bodies = starts.filter_map(|(at, _)| source[at + START.len()..].split('}').next());
    // One that an option derives from another bound keeps that one's name.
    let declarations = bodies.filter(|body| body.contains("name") || !body.contains(".."));
    declarations.map(|body| body.trim_start().strip_prefix("name: \"")?.split('"').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_spelling_of_a_bound_is_passed_over() {
        let source = r#"const A: Bound = bound::Bound {
            name: "a.b", .. }; fn f() -> Bound { Bound { value, name } } UpperBound { key } Bound { value, ..A }"#;
        assert_eq!(Vec::from_iter(names_in(source)), [Some("a.b"), None]);
    }

    #[test]
    fn only_bounds_that_exist_are_excused() {
        let declared = declared().unwrap();
        assert_eq!(excused().find(|name| !declared.contains(*name)), None);
        assert!(demanded().unwrap().contains("osd.past_intervals"));
    }
}
