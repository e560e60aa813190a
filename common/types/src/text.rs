//! Text that people have written: how it is read from bytes, and how it is written out.

use std::borrow::Cow;

/// Stands for bytes that are no text in the file's encoding.
pub const UNREADABLE: char = char::REPLACEMENT_CHARACTER;

/// Decodes UTF-8, or what a byte order mark names. Other bytes become [`UNREADABLE`].
pub fn decode(bytes: &[u8]) -> String {
    encoding_rs::UTF_8.decode(bytes).0.into_owned()
}

/// Escapes the characters that would end a line, command a terminal, or reorder what follows.
pub fn escape(text: &str) -> Cow<'_, str> {
    escape_where(text, is_control)
}

/// As [`escape`], for output that has lines and tabs of its own.
pub fn escape_lines(text: &str) -> Cow<'_, str> {
    escape_where(text, |c| is_control(c) && !matches!(c, '\n' | '\t'))
}

fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape_where(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return text.into();
    }

    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match is_escaped(c) {
            true => out.extend(c.escape_default()),
            false => out.push(c),
        }
    }
    out.into()
}

/// Cuts a text after at most `bytes_max` bytes, and marks the cut.
pub fn shorten(text: &mut String, bytes_max: usize) {
    if text.len() > bytes_max {
        text.replace_range(text.floor_char_boundary(bytes_max).., "...");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_a_byte_order_mark_reads_as_one_without() {
        let text = "[global]\nfoo = é踩😀\n";
        let marked = format!("\u{feff}{text}");
        let utf16 =
            |bytes: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(bytes));
        for bytes in [marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(decode(&bytes), text);
        }
        assert_eq!(decode(b"a = caf\xe9 # x\nb"), "a = caf\u{fffd} # x\nb");
    }

    #[test]
    fn escaped_text_has_one_line_and_no_commands() {
        assert_eq!(escape("é\x1b[2J\n\u{202e}\\"), r"é\u{1b}[2J\n\u{202e}\");
        assert_eq!(escape_lines("a\tb\r\n"), "a\tb\\r\n");
    }

    #[test]
    fn a_long_text_is_cut_between_characters() {
        for (bytes_max, short) in [(3, "aé"), (2, "a...")] {
            let mut text = "aé".to_owned();
            shorten(&mut text, bytes_max);
            assert_eq!(text, short);
        }
    }
}
