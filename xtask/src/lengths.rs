//! Finds long functions and wide comments among changed lines. It relies on rustfmt's layout.

use crate::{changes, codegen};
use anyhow::Context;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// From `fn` to the closing brace, with blank lines and comments.
const FUNCTION_LINES_MAX: usize = 80;
/// The width of code in rustfmt.toml. rustfmt does not wrap comments.
const COMMENT_COLUMNS_MAX: usize = 100;

/// Checks what has changed since the base, or as much of it as git can tell.
pub fn check(findings: &mut Vec<String>) -> anyhow::Result<()> {
    let changes = changes::since(changes::BASE).or_else(|| {
        let uncommitted = changes::since("HEAD");
        let scope = if uncommitted.is_some() { "only in uncommitted lines" } else { "nowhere" };
        println!("tidy: commit {:.8} is missing, so lengths are checked {scope}", changes::BASE);
        uncommitted
    });

    for (file, changed) in changes.unwrap_or_default() {
        let text = std::fs::read_to_string(&file).with_context(|| file.display().to_string())?;
        let found = check_text(&text, &changed);
        findings.extend(found.iter().map(|finding| format!("{}:{finding}", file.display())));
    }
    Ok(())
}

/// Each finding begins with its line. A function counts as changed if any of its lines is.
fn check_text(text: &str, changed: &BTreeSet<usize>) -> Vec<String> {
    if codegen::is_generated(text) {
        return Vec::new();
    }

    let lines: Vec<&str> = text.lines().collect();
    let mut findings = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let number = at + 1;
        if changed.contains(&number) && is_wide_comment(line) {
            findings.push(format!("{number}: a comment exceeds {COMMENT_COLUMNS_MAX} columns"));
        }

        let Some(name) = function_name(line) else { continue };
        let Some(span) = function_span(&lines, at) else { continue };
        let length = span.clone().count();
        let is_changed = changed.range(span).next().is_some();
        if length > FUNCTION_LINES_MAX && is_changed && !is_test(&lines[..at]) {
            findings.push(format!(
                "{number}: {name} has {length} lines; divide it into steps of {FUNCTION_LINES_MAX} at most"
            ));
        }
    }
    findings
}

/// Rows of tables and lines with an address cannot be wrapped, so they may be wider.
fn is_wide_comment(line: &str) -> bool {
    let is_outside_strings = |at: &usize| line[..*at].matches('"').count().is_multiple_of(2);
    let Some(start) = line.match_indices("//").map(|(at, _)| at).find(is_outside_strings) else {
        return false;
    };
    let follows_blank = start == 0 || line[..start].ends_with(' ');
    let comment = line[start..].trim_start_matches(['/', '!', ' ']);
    let can_wrap = !comment.starts_with('|') && !comment.contains("://");
    follows_blank && can_wrap && line.chars().count() > COMMENT_COLUMNS_MAX
}

/// The name of the function whose signature begins in this line.
fn function_name(line: &str) -> Option<&str> {
    let is_qualifier = |word: &&str| {
        matches!(*word, "pub" | "const" | "async" | "unsafe" | "extern" | "\"C\"")
            || word.starts_with("pub(")
            || word.ends_with(')')
    };
    let mut words = line.split_whitespace().skip_while(is_qualifier);
    words.next().filter(|word| *word == "fn")?;
    words.next()?.split(['(', '<']).next()
}

/// The line numbers of the function at `lines[at]`, unless it has no body or one on a single line.
fn function_span(lines: &[&str], at: usize) -> Option<RangeInclusive<usize>> {
    let lines = &lines[at..];
    let end_of_signature = lines.iter().find(|line| line.ends_with(['{', '}', ';']))?;
    if !end_of_signature.ends_with('{') {
        return None;
    }

    let indentation = lines[0].len() - lines[0].trim_start().len();
    let closing = format!("{}}}", &lines[0][..indentation]);
    let last = lines.iter().position(|line| *line == closing)?;
    Some(at + 1..=at + 1 + last)
}

/// Whether the function after these lines is a test. A test tells one story from top to bottom,
/// so it may be long; its helpers may not.
fn is_test(before: &[&str]) -> bool {
    let lines = before.iter().rev().map(|line| line.trim());
    let mut attributes = lines.take_while(|line| line.starts_with("#[") || line.starts_with("//"));
    attributes.any(|line| line == "#[test]" || line.starts_with("#[tokio::test"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A method of `length` lines, whose signature has four and begins in line 3.
    fn method(attribute: &str, length: usize) -> String {
        let signature =
            "    pub(in crate::a) async fn step<T>(\n        a: T,\n    ) -> T\n    {\n";
        let body = "        if a {\n        }\n".to_owned() + &"\n".repeat(length - 7);
        format!("impl A {{\n    {attribute}\n{signature}{body}    }}\n}}\n")
    }

    fn findings(text: &str, changed: usize) -> Vec<String> {
        check_text(text, &[changed].into())
    }

    #[test]
    fn a_long_function_is_named_if_one_of_its_lines_has_changed() {
        let long = method("#[inline]", 81);
        let named = ["3: step has 81 lines; divide it into steps of 80 at most"];

        assert_eq!(findings(&long, 3), named);
        assert_eq!(findings(&long, 83), named);
        assert!(findings(&long, 2).is_empty());
        assert!(findings(&long, 84).is_empty());
        assert!(findings(&method("#[inline]", 80), 3).is_empty());
    }

    #[test]
    fn a_function_without_a_body_of_its_own_does_not_reach_to_the_next_brace() {
        for short in ["fn a();", "fn a() {}", "fn a(\n) -> A;"] {
            assert!(findings(&format!("{short}\n{}}}\n", "\n".repeat(90)), 1).is_empty());
        }
    }

    #[test]
    fn tests_and_generated_code_may_be_long() {
        assert!(findings(&method("#[test]", 81), 3).is_empty());
        assert!(findings(&format!("// @generated\n{}", method("", 81)), 5).is_empty());
    }

    #[test]
    fn a_wide_comment_is_named_if_it_has_changed() {
        let text = format!("// {}\n// {}\n", "é".repeat(97), "é".repeat(98));

        assert!(findings(&text, 1).is_empty());
        assert_eq!(findings(&text, 2), ["2: a comment exceeds 100 columns"]);
    }

    #[test]
    fn only_comments_that_can_be_wrapped_are_too_wide() {
        let is_wide = |start: &str| is_wide_comment(&format!("{start}{}", "a ".repeat(50)));

        assert!(["    /// ", "//! ", "f(\"a\"); // "].into_iter().all(is_wide));
        assert!(!["//! | ", "// https://", "f(\" // ", "  a//", "f("].into_iter().any(is_wide));
    }
}
