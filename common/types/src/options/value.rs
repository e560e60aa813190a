//! Texts of option values, as Ceph 16 reads them for options of each type, and some more that cannot be
//! taken for anything else: `yes`, `256MiB`, `1_G`, units in small letters.

use crate::Fsid;
use std::fmt;

/// What an option holds. Names are Ceph's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Bool,
    /// A number of things: `1K` is 1000.
    Int,
    /// The same, not negative.
    Uint,
    /// Bytes, or another unit of which there are many: `1K` is 1024.
    Size,
    Float,
    /// `90`, `1m 30s`, `2h`.
    Secs,
    Millisecs,
    Text,
    Uuid,
    /// Of a log: what is written, and what is kept in memory, `1/5`.
    Level,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Int => "int",
            Self::Uint => "uint",
            Self::Size => "size",
            Self::Float => "float",
            Self::Secs => "secs",
            Self::Millisecs => "millisecs",
            Self::Uuid => "uuid",
            Self::Text | Self::Level => "str",
        }
    }

    /// Of the list of options. Addresses are texts: no part of Kermes follows them.
    pub(super) fn of_name(name: &str) -> Self {
        match name {
            "bool" => Self::Bool,
            "int" => Self::Int,
            "uint" => Self::Uint,
            "size" => Self::Size,
            "float" => Self::Float,
            "secs" => Self::Secs,
            "millisecs" => Self::Millisecs,
            "uuid" => Self::Uuid,
            "level" => Self::Level,
            _ => Self::Text,
        }
    }

    fn expected(self) -> &'static str {
        match self {
            Self::Bool => "true or false",
            Self::Int => "a whole number",
            Self::Uint => "a whole number that is not negative",
            Self::Size => "a size, for example 4096, 64K or 1G",
            Self::Float => "a number",
            Self::Secs => "a time, for example 90, 1m 30s or 2h",
            Self::Millisecs => "a number of milliseconds",
            Self::Text => "a text",
            Self::Uuid => "a uuid",
            Self::Level => "a level from 0 to 99, or two, for example 1/5",
        }
    }

    /// The one form that all readers of the value take.
    pub fn normal(self, text: &str) -> Result<String, BadValue> {
        let trimmed = text.trim();
        let normal = match self {
            Self::Bool => boolean(trimmed).map(|on| on.to_string()),
            Self::Int => count(trimmed).and_then(|n| i64::try_from(n).ok()).map(|n| n.to_string()),
            Self::Uint => count(trimmed).and_then(|n| u64::try_from(n).ok()).map(|n| n.to_string()),
            Self::Size => size(trimmed).map(|n| n.to_string()),
            Self::Float => trimmed.parse().ok().map(|n: f64| format!("{n:.6}").to_lowercase()),
            Self::Secs => seconds(trimmed).map(|n| n.to_string()),
            Self::Millisecs => trimmed.parse().ok().map(|n: u64| n.to_string()),
            Self::Text => Some(trimmed.to_owned()),
            Self::Uuid => Fsid::parse(trimmed).map(|id| id.to_string()),
            Self::Level => level(trimmed),
        };
        normal.ok_or_else(|| BadValue::Form { text: text.to_owned(), kind: self })
    }
}

/// Why a text is no value of an option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BadValue {
    Form {
        text: String,
        kind: Kind,
    },
    /// Too small, too large, or none of those that there are.
    Limits {
        text: String,
        limits: &'static str,
    },
}
impl fmt::Display for BadValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Form { text, kind } => write!(f, "'{text}' is not {}", kind.expected()),
            Self::Limits { text, limits } => match limits.split_once("..") {
                None if !limits.contains('|') => {
                    write!(f, "Kermes supports only '{limits}', not '{text}'")
                }
                None => write!(f, "'{text}' is none of {}", limits.replace('|', ", ")),
                Some(("", most)) => write!(f, "{text} is more than {most}"),
                Some((least, "")) => write!(f, "{text} is less than {least}"),
                Some((least, most)) => write!(f, "{text} is not from {least} to {most}"),
            },
        }
    }
}
impl std::error::Error for BadValue {}

pub(super) fn check_limits(limits: &'static str, normal: &str) -> Result<(), BadValue> {
    let fits = match limits.split_once("..") {
        None => limits.is_empty() || limits.split('|').any(|one| one == normal),
        Some((least, most)) => {
            let number = |text: &str, otherwise: f64| text.parse().unwrap_or(otherwise);
            let value = number(normal, f64::NAN);
            value >= number(least, f64::NEG_INFINITY) && value <= number(most, f64::INFINITY)
        }
    };
    if fits { Ok(()) } else { Err(BadValue::Limits { text: normal.to_owned(), limits }) }
}

pub fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        number => number.parse::<i64>().ok().map(|n| n != 0),
    }
}

/// Units with a letter, by how often they multiply by 1000 or 1024.
const UNITS: &str = "KMGTPE";

/// Splits `256 MiB` into 256, the power of its unit, and what follows the letter.
fn split_unit(text: &str) -> Option<(i128, u32, &str)> {
    let digits = text.trim_start_matches(['+', '-']);
    let end = digits.find(|c: char| !c.is_ascii_digit()).unwrap_or(digits.len());
    let at = text.len() - digits.len() + end;
    let number = text[..at].parse().ok()?;
    let unit = text[at..].trim_start_matches([' ', '_']);
    if unit.is_empty() && at < text.len() {
        return None;
    }
    let letter = unit.chars().next().and_then(|c| UNITS.find(c.to_ascii_uppercase()));
    match letter {
        Some(power) => Some((number, power as u32 + 1, &unit[1..])),
        None => Some((number, 0, unit)),
    }
}

/// Bytes: `4096`, `64K`, `64KB` and `64KiB` are the same.
pub fn size(text: &str) -> Option<u64> {
    let (number, power, rest) = split_unit(text.trim())?;
    let rest = rest.to_ascii_lowercase();
    if !matches!(rest.as_str(), "" | "b") && (power == 0 || !matches!(rest.as_str(), "i" | "ib")) {
        return None;
    }
    number.checked_mul(1024i128.pow(power))?.try_into().ok()
}

/// A number of things: `1K` is 1000, `1Ki` is 1024. `1m` is refused, because many such options of
/// Ceph count time, and it could mean a minute.
fn count(text: &str) -> Option<i128> {
    if text.ends_with('m') {
        return None;
    }

    let (number, power, rest) = split_unit(text)?;
    let step = match (power, rest) {
        (_, "") => 1000i128,
        (1.., "i") => 1024,
        _ => return None,
    };
    number.checked_mul(step.pow(power))
}

fn seconds(text: &str) -> Option<u64> {
    if text.is_empty() {
        return None;
    }
    let (mut rest, mut sum) = (text, 0u64);
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let (number, after) = rest.split_at(end);
        let after = after.trim_start();
        let end = after.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(after.len());
        let (unit, next) = after.split_at(end);
        let unit = match unit {
            "" | "s" | "sec" | "secs" | "second" | "seconds" => 1,
            "m" | "min" | "mins" | "minute" | "minutes" => 60,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3600,
            "d" | "day" | "days" => 86_400,
            "w" | "wk" | "week" | "weeks" => 7 * 86_400,
            "mo" | "month" | "months" => 30 * 86_400,
            "y" | "yr" | "year" | "years" => 365 * 86_400,
            _ => return None,
        };
        sum = sum.checked_add(number.parse::<u64>().ok()?.checked_mul(unit)?)?;
        rest = next.trim_start();
    }
    Some(sum)
}

fn level(text: &str) -> Option<String> {
    let one = |text: &str| text.trim().parse::<u8>().ok().filter(|n| *n <= 99);
    let (written, kept) = text.split_once('/').unwrap_or((text, ""));
    let written = one(written)?;
    let kept = if kept.is_empty() { written } else { one(kept)? };
    Some(format!("{written}/{kept}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(kind: Kind, values: &[(&str, &str)], wrong: &[&str]) {
        for (text, normal) in values {
            assert_eq!(kind.normal(text).as_deref(), Ok(*normal), "{kind:?} {text:?}");
            assert_eq!(kind.normal(normal).as_deref(), Ok(*normal), "{kind:?} {normal:?}");
        }
        for text in wrong {
            assert!(kind.normal(text).is_err(), "{kind:?} {text:?}");
        }
    }

    /// What `ceph config set` of 16.2.15 makes of each.
    #[test]
    fn values_are_those_of_ceph() {
        let size = [
            ("256M", "268435456"),
            ("1G ", "1073741824"),
            ("256MB", "268435456"),
            ("256Mi", "268435456"),
            ("1B", "1"),
            ("010", "10"),
            ("+5", "5"),
            ("12E", "13835058055282163712"),
        ];
        check(Kind::Size, &size, &["", "abc", "-1", "0x10", "1.5G", "1e3", "16E", "1_000", "1Bi"]);
        let count = [("32", "32"), ("1K", "1000"), ("1M", "1000000"), ("+3", "3")];
        check(Kind::Uint, &count, &["", "abc", "-1", "0x10", "1.0", "1KB", "1_000", "19E"]);
        check(Kind::Int, &[("-1", "-1"), ("-5K", "-5000")], &["", "-", "1.5", "20E", "1Kib"]);
        let float = [("30", "30.000000"), (".5", "0.500000"), ("1e3", "1000.000000")];
        check(Kind::Float, &float, &["", "abc", "1m", "30_0", "1,5"]);
        let bool =
            [("True", "true"), ("FALSE", "false"), ("1", "true"), ("0", "false"), ("-1", "true")];
        check(Kind::Bool, &bool, &["", "t", "0x1", "truee", "perhaps"]);
        let time = [
            ("60", "60"),
            ("1m", "60"),
            ("2 hours", "7200"),
            ("1h30m", "5400"),
            ("1m 5", "65"),
            ("1d1h1m1s", "90061"),
            ("2 weeks", "1209600"),
            ("1mo", "2592000"),
            ("1 year", "31536000"),
        ];
        check(
            Kind::Secs,
            &time,
            &["abc", "-1", "+5", "1.5h", "1M", "5ms", "5,5", "99999999999999999999"],
        );
        check(Kind::Millisecs, &[("100", "100")], &["1s", "", "1K"]);
        let level = [("1", "1/1"), ("1/5", "1/5"), ("20/", "20/20")];
        check(Kind::Level, &level, &["", "x", "100", "-1"]);
    }

    #[test]
    fn what_cannot_be_misread_is_taken_too() {
        check(
            Kind::Size,
            &[("1_G", "1073741824"), ("64 kib", "65536"), ("1g", "1073741824")],
            &["1_"],
        );
        check(Kind::Uint, &[("1k", "1000"), ("1Ki", "1024")], &[]);
        check(Kind::Bool, &[("yes", "true"), ("Off", "false")], &[]);
    }

    #[test]
    fn limits_hold_and_say_what_they_are() {
        let why = |limits, text: &str| check_limits(limits, text).err().map(|e| e.to_string());
        assert_eq!(why("", "x"), None);
        assert_eq!(why("0..10", "10"), None);
        assert_eq!(why("0..10", "11").unwrap(), "11 is not from 0 to 10");
        assert_eq!(why("4..", "3").unwrap(), "3 is less than 4");
        assert_eq!(why("..1", "nan").unwrap(), "nan is more than 1");
        assert_eq!(why("1|2|auto", "auto"), None);
        assert_eq!(why("1|2|auto", "3").unwrap(), "'3' is none of 1, 2, auto");
        let wrong = Kind::Size.normal("many").unwrap_err();
        assert_eq!(wrong.to_string(), "'many' is not a size, for example 4096, 64K or 1G");
    }
}
