//! How people read numbers and tables in command output: Ceph's units, spans of time and columns.

use serde_json::Value;
use std::time::Duration;
use types::UTime;
pub use types::table::{Align, Table};
pub use types::units::{bytes, count};

/// `0.25s`, `119s`, `3m`, `5h`, `3d`: one unit, rounded down; below two seconds with a fraction.
pub fn span(d: Duration) -> String {
    let seconds = d.as_secs();
    if seconds < 2 {
        return general(d.as_secs_f64()) + "s";
    }
    for (unit, size, below) in [
        ("s", 1, 120),
        ("m", 60, 120),
        ("h", 3600, 48),
        ("d", 86400, 14),
        ("w", 604_800, 12),
        ("M", 2_592_000, 24),
    ] {
        if seconds / size < below {
            return format!("{}{unit}", seconds / size);
        }
    }
    format!("{}y", seconds / 31_536_000)
}

pub use maps::text::date_stamp as stamp;

/// Reads a time stamp as [`stamp`] writes it. A blank may stand for the `T`, `Z` or nothing for `+0000`.
pub fn read_stamp(text: &str) -> Option<UTime> {
    let text = text.strip_suffix("+0000").or_else(|| text.strip_suffix('Z')).unwrap_or(text);
    let (date, time) = text.split_once(['T', ' '])?;
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let number = |text: &str| -> Option<i64> {
        let digits =
            !text.is_empty() && text.len() <= 9 && text.bytes().all(|b| b.is_ascii_digit());
        if digits { text.parse().ok() } else { None }
    };
    let parts = |text: &str, by| text.split(by).map(number).collect::<Option<Vec<i64>>>();
    let ([year, month, day], [hour, minute, second]) = (
        <[i64; 3]>::try_from(parts(date, '-')?).ok()?,
        <[i64; 3]>::try_from(parts(time, ':')?).ok()?,
    );
    let is_time = (0..24).contains(&hour) && (0..60).contains(&minute) && (0..61).contains(&second);
    if !(1970..2106).contains(&year) || !(1..13).contains(&month) || !is_time {
        return None;
    }
    let midnight = maps::text::start_of_day(year, month, day)? as i64;
    let nanoseconds = number(fraction)? * 10i64.pow(9 - fraction.len() as u32);
    let seconds = midnight + hour * 3600 + minute * 60 + second;
    Some(UTime { sec: u32::try_from(seconds).ok()?, nsec: nanoseconds as u32 })
}

/// A JSON number as Ceph's formatter prints it: whole numbers without a fraction.
pub fn number(value: f64) -> Value {
    if !value.is_finite() {
        return Value::from(0);
    }
    if value.fract() == 0.0 && value.abs() < 1e15 {
        Value::from(value as i64)
    } else {
        Value::from(value)
    }
}

/// A number as C++ streams print it: six significant digits, no trailing zeros.
pub fn general(value: f64) -> String {
    if value == 0.0 || !value.is_finite() {
        return "0".into();
    }
    let exponent = value.abs().log10().floor() as i32;
    if !(-5..6).contains(&exponent) {
        let text = format!("{value:.5e}");
        let (mantissa, exp) = text.split_once('e').expect("scientific form has an exponent");
        let mantissa = mantissa.trim_end_matches('0').trim_end_matches('.');
        let exp: i32 = exp.parse().expect("exponent is a number");
        return format!("{mantissa}e{}{:02}", if exp < 0 { '-' } else { '+' }, exp.abs());
    }
    let digits = usize::try_from(5 - exponent).unwrap_or(0);
    let text = format!("{value:.digits$}");
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').into() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_those_of_ceph() {
        for (value, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1 KiB"),
            (913_068_032, "871 MiB"),
            (5_529_382_912, "5.1 GiB"),
            (6_442_450_944, "6 GiB"),
            (389_120, "380 KiB"),
        ] {
            assert_eq!(bytes(value), text);
        }
        assert_eq!(count(999), "999");
        assert_eq!(count(10_050), "10.05k");
        assert_eq!(span(Duration::from_secs(169)), "2m");
        assert_eq!(span(Duration::from_secs(119)), "119s");
        assert_eq!(span(Duration::from_secs(86400 * 3)), "3d");
    }

    #[test]
    fn stamps_and_numbers() {
        assert_eq!(
            stamp(UTime { sec: 1_795_230_425, nsec: 631_115_999 }),
            "2026-11-21T03:07:05.631115+0000"
        );
        assert_eq!(stamp(UTime { sec: 951_782_400, nsec: 0 }), "2000-02-29T00:00:00.000000+0000");
        for text in ["2026-11-21T03:07:05.631115+0000", "2000-02-29T00:00:00.000000+0000"] {
            assert_eq!(stamp(read_stamp(text).unwrap()), text);
        }
        assert_eq!(read_stamp("1970-01-02 00:00:01Z"), Some(UTime { sec: 86_401, nsec: 0 }));
        for text in [
            "",
            "2026",
            "2026-13-01T00:00:00Z",
            "2026-02-29T00:00:00Z",
            "2026-01-01T24:00:00",
            "-1-1-1T0:0:0",
        ] {
            assert_eq!(read_stamp(text), None, "{text}");
        }
        assert_eq!(general(0.95f32 as f64), "0.95");
        assert_eq!(general(0.5), "0.5");
        assert_eq!(general(100.0), "100");
        assert_eq!(general(1_234_567.0), "1.23457e+06");
        assert_eq!(number(1.0).to_string(), "1");
        assert_eq!(number(0.5).to_string(), "0.5");
    }
}
