//! Bytes of a file that people write, as text.

/// Stands for bytes that are no text in the file's encoding.
pub const UNREADABLE: char = char::REPLACEMENT_CHARACTER;

/// Decodes UTF-8, with or without a byte-order mark, and UTF-16. Bytes of another code page become
/// [`UNREADABLE`] and leave what stands around them as it is: most often they are within comments.
pub fn decode(bytes: &[u8]) -> String {
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => decode_utf8(rest),
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        // Some programs leave the mark out. A NUL is in no text, and the first character of a
        // configuration is an ASCII one.
        [1..=255, 0, ..] => decode_utf16(bytes, u16::from_le_bytes),
        [0, 1..=255, ..] => decode_utf16(bytes, u16::from_be_bytes),
        _ => decode_utf8(bytes),
    }
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> String {
    let units = bytes.chunks(2).map(|pair| match pair {
        [a, b] => unit([*a, *b]),
        // Half a character, which is as unreadable as half a surrogate pair.
        _ => 0xd800,
    });
    char::decode_utf16(units).map(|c| c.unwrap_or(UNREADABLE)).collect()
}

fn decode_utf8(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    let (mut at, mut damaged) = (0, false);
    for chunk in bytes.utf8_chunks() {
        let mut valid = chunk.valid();
        // The second byte of a character in Shift-JIS or GBK may be a backslash, which would escape
        // the character behind it. Such characters have two bytes, the first above 127.
        let high = bytes[..at].iter().rev().take_while(|byte| **byte > 127).count();
        if damaged && high % 2 == 1 {
            valid = valid.strip_prefix('\\').unwrap_or(valid);
        }
        out.push_str(valid);
        damaged = !chunk.invalid().is_empty();
        if damaged {
            out.push(UNREADABLE);
        }
        at += chunk.valid().len() + chunk.invalid().len();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_tell_the_encoding() {
        let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(bytes).collect()
        };
        for text in ["", "[global]\nfoo = é踩😀\n"] {
            assert_eq!(decode(text.as_bytes()), text);
            assert_eq!(decode(format!("\u{feff}{text}").as_bytes()), text);
            let marked = format!("\u{feff}{text}");
            assert_eq!(decode(&utf16(&marked, u16::to_le_bytes)), text);
            assert_eq!(decode(&utf16(&marked, u16::to_be_bytes)), text);
            assert_eq!(decode(&utf16(text, u16::to_le_bytes)), text);
            assert_eq!(decode(&utf16(text, u16::to_be_bytes)), text);
        }
        assert_eq!(decode(b"\xff\xfea\0b"), "a\u{fffd}");
        assert_eq!(decode(b"\xff\xfe\0\xd8a\0"), "\u{fffd}a");
    }

    #[test]
    fn other_code_pages_harm_only_themselves() {
        // Latin-1, GBK, and a character of Shift-JIS whose second byte is a backslash.
        assert_eq!(decode(b"a = caf\xe9 # x\nb"), "a = caf\u{fffd} # x\nb");
        assert_eq!(decode(b"# \xb2\xe2\xca\xd4\nb"), "# \u{fffd}\u{fffd}\u{fffd}\u{fffd}\nb");
        assert_eq!(decode(b"a = \"\x95\x5c\"\nb"), "a = \"\u{fffd}\"\nb");
        // This backslash stands for itself: the two bytes before it are one character.
        assert_eq!(decode(b"\xb2\xe2\\#"), "\u{fffd}\u{fffd}\\#");
        assert_eq!(decode("é\\#".as_bytes()), "é\\#");
    }
}
