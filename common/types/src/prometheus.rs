//! Prometheus's text format 0.0.4 (prometheus.io/docs/instrumenting/exposition_formats).

use std::fmt::Write;

/// Metrics in the order in which they were begun, each with its name and its text.
#[derive(Debug, Default)]
pub struct Exposition(Vec<(String, String)>);

/// One metric, whose samples are being added.
#[derive(Debug)]
pub struct Metric<'a> {
    name: &'a str,
    out: &'a mut String,
}

impl Exposition {
    /// Begins a metric, or continues the one of this name. `kind`: `counter`, `gauge`, `histogram` or `untyped`.
    pub fn metric(&mut self, name: &str, kind: &str, help: &str) -> Metric<'_> {
        let at = self.0.iter().position(|(known, _)| known == name).unwrap_or_else(|| {
            self.0.push((name.to_owned(), format!("# HELP {name} {help}\n# TYPE {name} {kind}\n")));
            self.0.len() - 1
        });
        let (name, out) = &mut self.0[at];
        Metric { name, out }
    }

    /// A metric that is one number.
    pub fn single(&mut self, name: &str, kind: &str, help: &str, value: f64) {
        self.metric(name, kind, help).add(&[], value);
    }

    pub fn into_text(self) -> String {
        self.0.into_iter().map(|(_, text)| text).collect()
    }
}

impl Metric<'_> {
    pub fn add(&mut self, labels: &[(&str, &str)], value: f64) {
        self.add_part("", labels, value);
    }

    /// Adds a sample whose name has a suffix, as `_bucket`, `_sum` and `_count` of a histogram.
    pub fn add_part(&mut self, suffix: &str, labels: &[(&str, &str)], value: f64) {
        self.out.push_str(self.name);
        self.out.push_str(suffix);
        for (index, (label, text)) in labels.iter().enumerate() {
            self.out.push(if index == 0 { '{' } else { ',' });
            self.out.push_str(label);
            self.out.push_str("=\"");
            if text.bytes().any(|byte| matches!(byte, b'\\' | b'"' | b'\n')) {
                self.out.push_str(
                    &text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"),
                );
            } else {
                self.out.push_str(text);
            }
            self.out.push('"');
        }
        self.out.push_str(if labels.is_empty() { " " } else { "} " });
        // Nearly all values are whole, and an integer is much quicker to format.
        let _ = match value as u64 {
            whole if whole as f64 == value => writeln!(self.out, "{whole}"),
            _ => writeln!(self.out, "{value}"),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_people_cannot_break_a_line() {
        let mut out = Exposition::default();
        out.metric("a", "gauge", "Help.").add(&[("name", "x\"} 1\n\\"), ("id", "2")], 1.5);
        out.single("b", "counter", "More.", 1e15);
        let expected = "# HELP a Help.\n# TYPE a gauge\na{name=\"x\\\"} 1\\n\\\\\",id=\"2\"} 1.5\n\
                        # HELP b More.\n# TYPE b counter\nb 1000000000000000\n";
        assert_eq!(out.into_text(), expected);
    }
}
