//! The argument of `injectargs`: options written as on a daemon's command line.

use super::{Kind, boolean, find, normal_name};

/// Why the argument of `injectargs` cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadInjection {
    /// This word is not `--` followed by the name of an option.
    #[error("failed to parse arguments: {0}")]
    NotAnOption(String),
    /// This option is not a switch and has no value.
    #[error("Option --{0} requires an argument")]
    NoValue(String),
}

/// Returns the name and unchecked value of each `--name=value` and `--name value`. A boolean is
/// also a switch: `--name` or `--no-name`.
pub fn injected(text: &str) -> Result<Vec<(String, String)>, BadInjection> {
    let is_switch = |name: &str| find(name).is_some_and(|option| option.kind == Kind::Bool);
    let mut words = text.split_whitespace().filter(|word| *word != "--").peekable();
    let mut pairs = Vec::new();
    while let Some(word) = words.next() {
        let unknown = || BadInjection::NotAnOption(word.to_owned());
        let option = word.strip_prefix("--").ok_or_else(unknown)?;
        let (name, value) = option.split_once('=').map_or((option, None), |(n, v)| (n, Some(v)));
        let name = normal_name(name);
        if find(&name).is_none() {
            let switch = name.strip_prefix("no_").filter(|name| is_switch(name) && value.is_none());
            pairs.push((switch.ok_or_else(unknown)?.to_owned(), "false".to_owned()));
            continue;
        }
        let value = match value {
            Some(value) => value,
            None if is_switch(&name) => {
                words.next_if(|next| boolean(next).is_some()).unwrap_or("true")
            }
            None => {
                let value = words.next_if(|next| !next.starts_with("--"));
                value.ok_or_else(|| BadInjection::NoValue(name.clone()))?
            }
        };
        pairs.push((name, value.to_owned()));
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> String {
        match injected(text) {
            Ok(pairs) => pairs.iter().map(|(name, value)| format!("{name}={value};")).collect(),
            Err(why) => why.to_string(),
        }
    }

    #[test]
    fn every_form_of_a_command_line_is_parsed() {
        for (text, expected) in [
            ("--osd-max-backfills 2 --debug_ms=0", "osd_max_backfills=2;debug_ms=0;"),
            ("-- --no-osd_enable_op_tracker", "osd_enable_op_tracker=false;"),
            ("--osd_enable_op_tracker --debug_ms 1", "osd_enable_op_tracker=true;debug_ms=1;"),
            ("--osd_enable_op_tracker false", "osd_enable_op_tracker=false;"),
            ("--osd_crush_initial_weight -1", "osd_crush_initial_weight=-1;"),
            ("--debug_ms --debug_osd 1", "Option --debug_ms requires an argument"),
            ("--osd_enable_op_tracker maybe", "failed to parse arguments: maybe"),
            ("--no-debug-ms", "failed to parse arguments: --no-debug-ms"),
            ("--nosuch 1", "failed to parse arguments: --nosuch"),
        ] {
            assert_eq!(parse(text), expected, "{text}");
        }
    }
}
