//! The lines of Rust that have changed since a recorded commit, including those in the work tree.
//!
//! A rule that older code does not meet is checked only there. The base is a fixed commit and not
//! a branch, so a change gets the same verdict before and after its merge, in any full clone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

/// The last commit before the rules in `lengths.rs`.
pub const BASE: &str = "5e7400b42effdae69b33905512ef4865c84503dc";

/// By file, the numbers of its changed lines, from 1.
pub type Changes = BTreeMap<PathBuf, BTreeSet<usize>>;

/// Returns `None` if git cannot compare the work tree with `base`, as in a shallow clone.
pub fn since(base: &str) -> Option<Changes> {
    let mut git = Command::new("git");
    git.args(["-c", "core.quotePath=false", "diff-index", "--patch"]);
    git.args(["--unified=0", "--no-prefix", base, "--", "*.rs"]);
    let output = git.output().ok().filter(|output| output.status.success())?;
    Some(parse(&String::from_utf8_lossy(&output.stdout)))
}

/// Reads a diff without context. A line that is removed in one place and added in another has only
/// moved, so a renamed or divided file has no changes.
fn parse(diff: &str) -> Changes {
    let mut removed = BTreeSet::new();
    let mut added = Vec::new();
    for of_file in diff.split("\ndiff --git ") {
        let mut hunks = of_file.split("\n@@ ");
        let header = hunks.next().unwrap_or_default();
        let Some((_, file)) = header.split_once("\n+++ ") else { continue };

        for hunk in hunks {
            let lines = |sign| hunk.lines().skip(1).filter_map(move |line| line.strip_prefix(sign));
            let numbers = first_added(hunk).unwrap_or(1)..;
            removed.extend(lines('-').map(str::trim));
            added.extend(numbers.zip(lines('+')).map(|(number, text)| (file, number, text)));
        }
    }

    let mut changes = Changes::new();
    for (file, number, text) in added {
        if !removed.contains(text.trim()) {
            changes.entry(file.trim_end().into()).or_default().insert(number);
        }
    }
    changes
}

/// The number 7 of a hunk that begins with `-3,2 +7,4 @@`.
fn first_added(hunk: &str) -> Option<usize> {
    hunk.split_once('+')?.1.split([',', ' ']).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIFF: &str = "\
diff --git a.rs a.rs
index 1111111..2222222 100644
--- a.rs
+++ a.rs
@@ -2 +2,2 @@ fn one() -> impl A + B {
-old
+new
+++ looks like a header
@@ -9,0 +11 @@
+last
\\ No newline at end of file
diff --git gone.rs gone.rs
deleted file mode 100644
--- gone.rs
+++ /dev/null
@@ -1 +0,0 @@
-moved
diff --git mode.rs mode.rs
old mode 100644
new mode 100755
diff --git b c.rs b c.rs
new file mode 100644
--- /dev/null
+++ b c.rs\t
@@ -0,0 +1,2 @@
+    moved
+fresh
";

    #[test]
    fn added_lines_have_changed_unless_they_have_moved() {
        let expected = [("a.rs".into(), [2, 3, 11].into()), ("b c.rs".into(), [2].into())];
        assert_eq!(parse(DIFF), Changes::from(expected));
        assert_eq!(parse(""), Changes::new());
    }

    #[test]
    fn an_unknown_base_is_not_taken_for_no_changes() {
        assert_eq!(since(&"1".repeat(40)), None);
    }
}
