//! The limits of a command, which are checked once, before any work. docs/limits.md#commands
//!
//! A signature raises the limit of one argument with `max=BYTES`.

use super::table::{self, Spec};
use super::{Args, Failure, errno};

/// Of the JSON text. It is checked first, because parsing takes up to 80 times as much memory.
const COMMAND_BYTES_MAX: usize = 1 << 20;
/// Of the name of an argument, and of each text in its value.
const TEXT_BYTES_MAX: usize = 4096;
const ITEMS_MAX: usize = 1 << 16;
pub(super) const MAX_KEY: &str = "max";

/// Reads the command of a client.
pub fn parse(pieces: &[String]) -> Result<Args, Failure> {
    check("the command", pieces.iter().map(String::len).sum(), COMMAND_BYTES_MAX, "bytes")?;
    let args = Args::parse(pieces).ok_or_else(|| Failure::invalid("command not understood"))?;

    let spec = table::find(args.prefix(), |name| args.has(name));
    for (name, items) in args.items() {
        check("the name of an argument", name.len(), TEXT_BYTES_MAX, "bytes")?;
        check(name, items.len(), ITEMS_MAX, "items")?;
        let longest = items.iter().filter_map(|item| item.as_str()).map(str::len).max();
        let bytes_max = spec.and_then(|spec| declared_max(spec, name)).unwrap_or(TEXT_BYTES_MAX);
        check(name, longest.unwrap_or(0), bytes_max, "bytes")?;
    }
    Ok(args)
}

fn declared_max(spec: &Spec, name: &str) -> Option<usize> {
    let mut declared = spec.args.split_whitespace();
    let own = declared.find(|argument| argument.split(':').next() == Some(name))?;
    own.split(',').find_map(|part| part.strip_prefix(MAX_KEY)?.strip_prefix('=')?.parse().ok())
}

fn check(what: &str, count: usize, max: usize, unit: &str) -> Result<(), Failure> {
    let text = || format!("{what} has {count} {unit}, and may have at most {max}");
    (count <= max).then_some(()).ok_or_else(|| Failure::new(errno::E2BIG, text()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn refusal(prefix: &str, name: &str, value: Value) -> Option<String> {
        parse(&[json!({"prefix": prefix, (name): value}).to_string()]).err().map(|it| it.status)
    }

    #[test]
    fn every_argument_of_every_command_has_a_limit_that_a_refusal_names() {
        for spec in table::all().filter(|spec| spec.prefix != "osd crush set") {
            let names = spec.args.split_whitespace().filter_map(|it| it.split(':').next());
            for name in names.chain(["unknown"]) {
                let max = declared_max(spec, name).unwrap_or(TEXT_BYTES_MAX);
                let text = |bytes| json!(["x".repeat(bytes)]);
                assert_eq!(refusal(spec.prefix, name, text(max)), None);
                let why = format!("{name} has {} bytes, and may have at most {max}", max + 1);
                assert_eq!(refusal(spec.prefix, name, text(max + 1)), Some(why));
            }
        }
    }

    #[test]
    fn lists_names_and_whole_commands_have_limits() {
        let of_list = |items| refusal("osd out", "ids", vec![0; items].into()).unwrap_or_default();
        assert_eq!(of_list(ITEMS_MAX), "");
        assert_eq!(of_list(ITEMS_MAX + 1), "ids has 65537 items, and may have at most 65536");
        assert!(of_list(COMMAND_BYTES_MAX / 2).starts_with("the command has 104"));
        assert!(refusal("status", &"x".repeat(TEXT_BYTES_MAX + 1), json!(1)).is_some());
    }
}
