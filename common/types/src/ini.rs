//! The syntax that ceph.conf and keyrings share, as Ceph 16 reads it.
//!
//! ```text
//! ; a comment
//! [client.admin]          # another
//!     key word = "a value" ; and one more
//!     long value = one \
//!                  line
//! ```
//!
//! A comment begins with `#` or `;`. A backslash takes the meaning from the character behind it, and
//! joins two lines at the end of the first. Beyond what Ceph reads, a comment's sign means nothing
//! within quotes, blanks may stand before a heading, and the last line needs no end.

use crate::text::UNREADABLE;
use std::fmt;

/// A heading with what follows it. Settings before the first one are in `global`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Section {
    /// Counted from 1, as all lines are.
    pub line: usize,
    pub name: String,
    pub settings: Vec<Setting>,
    /// Lines that say nothing.
    pub faults: Vec<Fault>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    pub line: usize,
    /// As it is written: see [`crate::options::normal_name`].
    pub name: String,
    pub value: String,
}

impl Section {
    fn new(line: usize, name: &str) -> Self {
        Self { line, name: name.to_owned(), settings: Vec::new(), faults: Vec::new() }
    }
}

/// A line that cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    pub line: usize,
    pub why: Why,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Why {
    /// Neither a section nor a setting.
    Neither,
    /// `[` without a name or without `]`.
    Heading,
    /// A quote that does not end.
    OpenQuote,
    /// Text behind `]` or behind the quote that ends a value.
    Behind,
    /// The backslash that joins the next line may be a part of a character that is not in UTF-8.
    Encoding,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.line;
        match self.why {
            Why::Neither => write!(f, "line {line} is neither a section nor a setting"),
            Why::Heading => write!(f, "line {line} is no section: it must be [name]"),
            Why::OpenQuote => write!(f, "the quote in line {line} does not end"),
            Why::Behind => write!(f, "line {line} goes on behind its end"),
            Why::Encoding => write!(f, "line {line} is not in UTF-8, and may or may not go on"),
        }
    }
}
impl std::error::Error for Fault {}

/// Reads the whole text; what is wrong with a section stands in its `faults`.
pub fn parse(text: &str) -> Vec<Section> {
    let mut sections = vec![Section::new(1, "global")];
    let mut line = Line::default();
    // The end of a line is `\n`, `\r\n` or, in old files, `\r`.
    let text = text.replace("\r\n", "\n");
    let mut parts = text.split(['\n', '\r']).zip(1..).peekable();
    while let Some((part, number)) = parts.next() {
        if line.text.is_empty() {
            line.number = number;
        }
        let goes_on = line.push(part);
        let is_ambiguous = part.strip_suffix('\\').is_some_and(|it| it.ends_with(UNREADABLE));
        if goes_on && is_ambiguous {
            let section = sections.last_mut().expect("there is one from the start");
            section.faults.push(Fault { line: number, why: Why::Encoding });
        }
        if goes_on && parts.peek().is_some() {
            continue;
        }
        let Line { number, text, .. } = std::mem::take(&mut line);
        let text = text.trim_matches(is_blank);
        if let Some(heading) = text.strip_prefix('[') {
            let (name, why) = read_heading(heading);
            let mut section = Section::new(number, name.trim_matches(is_blank));
            section.faults.extend(why.map(|why| Fault { line: number, why }));
            sections.push(section);
        } else if !text.is_empty() {
            let section = sections.last_mut().expect("there is one from the start");
            match read_setting(text) {
                Ok((name, value)) => section.settings.push(Setting { line: number, name, value }),
                Err(why) => section.faults.push(Fault { line: number, why }),
            }
        }
    }
    sections
}

/// Blanks of any kind, and marks without a width that come with copied text.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}')
}

/// A line without its comment, put together from those that a backslash joins.
#[derive(Default)]
struct Line {
    /// Of its first part.
    number: usize,
    text: String,
    value: Value,
}

/// How far a line has come.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Value {
    #[default]
    NotBegun,
    /// Behind `=`: a quote that comes now holds the value.
    Begins,
    Plain,
    Quoted(char),
}

impl Line {
    /// True if another part follows.
    fn push(&mut self, part: &str) -> bool {
        let mut escaped = false;
        for (at, c) in part.char_indices() {
            match (c, self.value) {
                _ if escaped => escaped = false,
                ('\\', _) => escaped = true,
                ('#' | ';', Value::NotBegun | Value::Begins | Value::Plain) => {
                    self.text.push_str(&part[..at]);
                    return false;
                }
                ('=', Value::NotBegun) => self.value = Value::Begins,
                ('"' | '\'', Value::Begins) => self.value = Value::Quoted(c),
                (c, Value::Begins) if !is_blank(c) => self.value = Value::Plain,
                (c, Value::Quoted(quote)) if c == quote => self.value = Value::Plain,
                _ => {}
            }
        }
        let body = part.trim_end_matches(is_blank);
        let slashes = body.len() - body.trim_end_matches('\\').len();
        let goes_on = slashes % 2 == 1;
        self.text.push_str(if goes_on { &body[..body.len() - 1] } else { part });
        goes_on
    }
}

/// The name, and what is wrong with `[name]`, of which `[` was taken.
fn read_heading(text: &str) -> (String, Option<Why>) {
    match until(text, ']') {
        None => (text.to_owned(), Some(Why::Heading)),
        Some((name, _)) if name.chars().all(is_blank) => (name, Some(Why::Heading)),
        Some((name, "")) => (name, None),
        Some((name, _)) => (name, Some(Why::Behind)),
    }
}

fn read_setting(text: &str) -> Result<(String, String), Why> {
    let (name, value) = text.split_once('=').ok_or(Why::Neither)?;
    let (name, value) = (name.trim_matches(is_blank), value.trim_matches(is_blank));
    if name.is_empty() {
        return Err(Why::Neither);
    }
    let value = match value.chars().next().filter(|c| matches!(c, '"' | '\'')) {
        None => unescaped(value),
        Some(quote) => match until(&value[1..], quote).ok_or(Why::OpenQuote)? {
            (inner, "") => inner,
            _ => return Err(Why::Behind),
        },
    };
    // As Ceph does, also within quotes.
    Ok((name.to_owned(), value.trim_matches(is_blank).to_owned()))
}

/// What stands before the first `end` that is not escaped, and what stands behind it.
fn until(text: &str, end: char) -> Option<(String, &str)> {
    let mut escaped = false;
    for (at, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            _ if c == end => return Some((unescaped(&text[..at]), &text[at + c.len_utf8()..])),
            _ => {}
        }
    }
    None
}

fn unescaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => out.extend(chars.next()),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `section/name=value` of each setting, and faults as `!line why`.
    fn read(text: &str) -> String {
        let mut out = Vec::new();
        for section in parse(text) {
            for Setting { name, value, .. } in &section.settings {
                out.push(format!("{}/{name}={value}", section.name));
            }
            out.extend(section.faults.iter().map(|f| format!("!{} {:?}", f.line, f.why)));
        }
        out.join(" | ")
    }

    /// Each as `ceph-conf` of 16.2.15 reads it.
    #[test]
    fn values_are_those_of_ceph() {
        for (line, value) in [
            ("foo = a", "a"),
            ("foo=a", "a"),
            ("  foo = a", "a"),
            ("foo = a # b", "a"),
            ("foo = a#b", "a"),
            ("foo = a ; b", "a"),
            ("foo = \"a\" # b", "a"),
            ("foo = 'a'", "a"),
            ("foo = a\"", "a\""),
            ("foo = a\" # b", "a\""),
            ("foo = a\\#b", "a#b"),
            ("foo = a\\\\b", "a\\b"),
            ("foo = \"a\\\"b\"", "a\"b"),
            ("foo = a\\\nb", "ab"),
            ("foo = a \\\n   b", "a    b"),
            ("foo = ", ""),
            ("foo = a = b", "a = b"),
            ("foo=  \"  a  \"  ", "a"),
            ("foo=  a   b  ", "a   b"),
            ("foo = \\$id", "$id"),
        ] {
            let text = format!("[client.x]\n{line}\nlast = 1\n");
            assert_eq!(read(&text), format!("client.x/foo={value} | client.x/last=1"), "{line}");
        }
    }

    #[test]
    fn headings_and_lines_are_those_of_ceph() {
        for (text, expected) in [
            ("", ""),
            ("\n # x\n", ""),
            ("foo = a\n", "global/foo=a"),
            ("[a] # x\nfoo = a\n", "a/foo=a"),
            ("[a]\r\nfoo = a\r\nbar = 1\r\n", "a/foo=a | a/bar=1"),
            ("[a]\rfoo = a\rbar = 1\r", "a/foo=a | a/bar=1"),
            ("[a]\nfoo = a\n[a]\nfoo = b\n", "a/foo=a | a/foo=b"),
            ("[a] x\nfoo = a\n", "a/foo=a | !1 Behind"),
            ("[a]\nfoo\n", "!2 Neither"),
            ("[a]\n=b\n", "!2 Neither"),
            ("[a]\nfoo = \"a\"b\n", "!2 Behind"),
            ("[a]\nfoo = \"a\n", "!2 OpenQuote"),
            ("[a]\nfoo = a\n[b\nbar = 1\n", "a/foo=a | b/bar=1 | !3 Heading"),
            ("[]\nfoo = a\n", "/foo=a | !1 Heading"),
        ] {
            assert_eq!(read(text), expected, "{text:?}");
        }
    }

    /// Ceph refuses these files, or overlooks what they say.
    #[test]
    fn what_people_mean_is_read() {
        for (text, expected) in [
            ("[a]\nfoo = a", "a/foo=a"),
            ("  [a]\n\tfoo = a\n", "a/foo=a"),
            ("[ a ]\nfoo = a\n", "a/foo=a"),
            ("[a]\nfoo = \"a # b\"\n", "a/foo=a # b"),
            ("[a]\nfoo = 'a;b' ; c\n", "a/foo=a;b"),
            ("foo = a\nbar = 1\n", "global/foo=a | global/bar=1"),
            ("\u{feff}[a]\nfoo\u{a0}=\u{a0}a\u{200b}\n", "a/foo=a"),
            ("[a]\nfoo = a \\ \n b\n", "a/foo=a  b"),
            ("[a]\nfoo = a\\", "a/foo=a"),
            ("[a]\n# surface \\\nfoo = a\n", "a/foo=a"),
        ] {
            assert_eq!(read(text), expected, "{text:?}");
        }
    }

    #[test]
    fn lines_are_counted_as_editors_do() {
        let sections = parse("a = 1\r\n\r\n[x]\r\nb = 2 \\\r\n 3\r\nbad\r\n");
        assert_eq!((sections[0].line, sections[1].line), (1, 3));
        assert_eq!(sections[1].settings[0].line, 4);
        assert_eq!(sections[1].faults, [Fault { line: 6, why: Why::Neither }]);
        assert_eq!(sections[1].faults[0].to_string(), "line 6 is neither a section nor a setting");
    }
}
