//! Phrases that a Ceph operator would not search for, in what users read: the manual and the help texts.

use std::path::Path;

/// The pages, and the sources that have help texts, as patterns of `git ls-files`.
pub const READ_BY_USERS: &[&str] = &[
    "*.md",
    "deploy/prometheus/alerts.yml",
    "kermes/src/page/page.html",
    "bench/src/*.rs",
    "client/cli/src/*.rs",
    "kermes/src/*.rs",
    "kermes/provision/src/*.rs",
    "kermes/storetool/src/*.rs",
];

/// Each phrase, and the field's term for it.
const PHRASES: &[(&str, &str)] = &[
    ("under way", "in flight, or queue depth"),
    ("on its way", "in flight"),
    ("on their way", "in flight"),
    ("in turns", "interleaved"),
    ("for good", "permanently"),
    ("anew", "again"),
    ("mend", "repair"),
    ("mends", "repairs"),
    ("mended", "repaired"),
    ("joiner", "recovery target"),
    ("joiners", "recovery targets"),
    ("folder", "directory"),
    ("folders", "directories"),
    ("reads a second", "reads per second"),
    ("writes a second", "writes per second"),
    ("operations a second", "operations per second"),
];

/// Adds a finding for each phrase in a page, or in the help texts of a source file.
pub fn check(file: &Path, text: &str, findings: &mut Vec<String>) {
    let is_page = file.extension().is_none_or(|extension| extension != "rs");
    let lines = if is_page { text.lines().zip(1..).collect() } else { help_lines(text) };
    for (line, number) in lines {
        // Identifiers keep their names, and stand between backticks.
        let prose = line.split('`').step_by(2).collect::<Vec<_>>().join(" ` ").to_lowercase();
        let words: Vec<&str> = prose.split([' ', ',', '.', ';', ':', '(', ')', '*']).collect();
        let prose = format!(" {} ", words.join(" "));
        for (phrase, term) in PHRASES.iter().filter(|(p, _)| prose.contains(&format!(" {p} "))) {
            findings.push(format!("{}:{number}: write '{term}', not '{phrase}'", file.display()));
        }
    }
}

/// Returns the doc comments from which clap makes help texts, with their line numbers.
fn help_lines(text: &str) -> Vec<(&str, usize)> {
    let (mut found, mut of_item, mut is_help) = (Vec::new(), Vec::new(), false);
    for (line, number) in text.lines().zip(1..) {
        let traits = line.strip_prefix("#[derive(").unwrap_or_default();
        is_help |= ["Args", "Parser", "Subcommand", "ValueEnum"].iter().any(|t| traits.contains(t));
        of_item.extend(line.trim_start().strip_prefix("///").map(|comment| (comment, number)));
        if line == "}" || (line.is_empty() && !is_help) {
            found.extend(of_item.drain(..).filter(|_| is_help));
            is_help = false;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(name: &str, text: &str) -> Vec<String> {
        let mut findings = Vec::new();
        check(Path::new(name), text, &mut findings);
        findings
    }

    #[test]
    fn phrases_are_found_in_prose_but_not_in_identifiers_or_other_words() {
        let text = "We recommend `mend`.\nFolders, with 32 under way.\n";
        assert_eq!(
            findings("a.md", text),
            [
                "a.md:2: write 'in flight, or queue depth', not 'under way'",
                "a.md:2: write 'directories', not 'folders'"
            ]
        );
    }

    #[test]
    fn only_help_texts_of_a_source_file_count() {
        let text = "/// A folder.\nfn f() {\n}\n\n/// Mends it.\n#[derive(Debug, Args)]\nstruct A {\n    \
                    /// For good.\n    a: bool,\n}\n";
        let found = findings("a.rs", text);
        assert!(
            found.len() == 2 && found[0].contains(":5:") && found[1].contains(":8:"),
            "{found:?}"
        );
    }
}
