//! `numops`: arithmetic on numbers that are kept as text under keys of an object's omap.

use crate::call::found;
use crate::{Answer, Call, Class, changes, errno};
use types::Reader;

pub const CLASS: Class =
    Class { name: "numops", methods: &[changes("add", add), changes("mul", multiply)] };

/// Significant digits that are kept.
const DIGITS: i32 = 10;

fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    calculate(object, input, |a, b| a + b)
}
fn multiply(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    calculate(object, input, |a, b| a * b)
}

fn number(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.trim_start().parse().ok()
}

fn calculate(object: &mut Call<'_>, input: &mut Reader<'_>, of: fn(f64, f64) -> f64) -> Answer {
    let (key, operand) = (input.blob()?, input.blob()?);
    let operand = if operand.is_empty() { Some(0.0) } else { number(operand) };
    let operand = operand.ok_or(errno::EINVAL)?;
    let before = match found(object.value(key))? {
        Some(text) if !text.is_empty() => number(&text).ok_or(errno::EBADMSG)?,
        _ => 0.0,
    };
    object.set_value(key, general(of(before, operand)).into())?;
    Ok(Vec::new())
}

/// As C prints a number with `%.10g`.
fn general(number: f64) -> String {
    if !number.is_finite() {
        return number.to_string().to_lowercase();
    }
    let scientific = format!("{number:.*e}", DIGITS as usize - 1);
    let (digits, exponent) = scientific.split_once('e').expect("a number and its exponent");
    let exponent: i32 = exponent.parse().expect("an integer");
    let trimmed = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    if (-4..DIGITS).contains(&exponent) {
        return trimmed(&format!("{number:.*}", (DIGITS - 1 - exponent) as usize));
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", trimmed(digits), exponent.abs())
}

#[cfg(test)]
mod tests {
    #[test]
    fn numbers_are_written_as_c_does() {
        for (number, text) in [
            (0.0, "0"),
            (3.0, "3"),
            (-2.5, "-2.5"),
            (0.1 + 0.2, "0.3"),
            (1234567890.0, "1234567890"),
            (12345678901.0, "1.23456789e+10"),
            (0.0001, "0.0001"),
            (0.00001, "1e-05"),
        ] {
            assert_eq!(super::general(number), text);
        }
    }
}
