//! What the variables CEPH_ARGS and CEPH_KEYRING say, which librados follows too.

use super::error::{Context, Error};
use std::collections::BTreeMap;
use std::path::PathBuf;
use types::options::{self, Kind, normal_name};

/// The settings in `$CEPH_ARGS` and `$CEPH_KEYRING`. They override ceph.conf, and the command line
/// overrides them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Environment {
    /// The configuration file, from `-c` or `--conf`.
    pub conf: Option<PathBuf>,
    /// The cluster's name, from `--cluster`.
    pub cluster: Option<String>,
    /// The client's full name, such as `client.admin`, from `--name` or `--id`.
    pub name: Option<String>,
    /// Options by names in the form `mon_host`.
    pub options: BTreeMap<String, String>,
}

impl Environment {
    /// Parses this process's variables. Fails at an unknown option or a missing value.
    pub fn read() -> Result<Self, Error> {
        let variable = |name: &str| std::env::var(name).unwrap_or_default();
        Self::parse(&variable("CEPH_ARGS"), &variable("CEPH_KEYRING"))
    }

    /// `arguments`: separated by blanks, without quotes: `--id x --keyring=FILE -m 10.0.0.1`, and any
    /// option of ceph.conf.
    fn parse(arguments: &str, keyring: &str) -> Result<Self, Error> {
        let mut all = Self::default();
        if !keyring.is_empty() {
            all.options.insert("keyring".into(), keyring.to_owned());
        }
        let mut words = arguments.split_whitespace();
        while let Some(word) = words.next() {
            let (flag, value) = match word.split_once('=') {
                Some((flag, value)) if flag.starts_with("--") => (flag, Some(value.to_owned())),
                _ => (word, None),
            };
            let long = flag.strip_prefix("--").map(normal_name);
            let option = match (flag, long.as_deref()) {
                ("-m", _) => "mon_host",
                ("-k", _) => "keyring",
                ("-c", _) => "conf",
                ("-n", _) => "name",
                ("-i", _) | (_, Some("user")) => "id",
                (_, Some(name)) => name,
                _ => return Err(unknown(word)),
            };
            let known = options::find(option);
            let is_switch = known.is_some_and(|known| known.kind == Kind::Bool);
            if known.is_none() && !matches!(option, "conf" | "name" | "id" | "cluster") {
                return Err(unknown(flag));
            }
            let value = match value {
                Some(value) => value,
                None if is_switch => "true".into(),
                None => {
                    words.next().with_context(|| format!("CEPH_ARGS: {flag} needs a value"))?.into()
                }
            };
            match option {
                "conf" => all.conf = Some(value.into()),
                "cluster" => all.cluster = Some(value),
                "name" => all.name = Some(value),
                "id" => all.name = Some(format!("client.{value}")),
                option => drop(all.options.insert(option.to_owned(), value)),
            }
        }
        Ok(all)
    }
}

fn unknown(word: &str) -> Error {
    Error::new(format!("CEPH_ARGS: '{word}' is not known here"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_those_of_librados() {
        let arguments =
            "--id x -c /a.conf --keyring=/k --mon-host 10.0.0.1 --rbd_cache --cluster y";
        let all = Environment::parse(arguments, "/other").unwrap();
        assert_eq!(all.name.as_deref(), Some("client.x"));
        assert_eq!((all.conf, all.cluster), (Some("/a.conf".into()), Some("y".into())));
        let options = [("keyring", "/k"), ("mon_host", "10.0.0.1"), ("rbd_cache", "true")];
        assert_eq!(all.options, options.map(|(k, v)| (k.to_owned(), v.to_owned())).into());
        let all = Environment::parse("-n client.z -m a,b", "/k").unwrap();
        assert_eq!(all.name.as_deref(), Some("client.z"));
        assert_eq!((&all.options["mon_host"][..], &all.options["keyring"][..]), ("a,b", "/k"));
    }

    #[test]
    fn others_are_named() {
        let wrong = |text: &str| Environment::parse(text, "").unwrap_err().to_string();
        assert_eq!(wrong("--format json"), "CEPH_ARGS: '--format' is not known here");
        assert_eq!(wrong("-x"), "CEPH_ARGS: '-x' is not known here");
        assert_eq!(wrong("--id"), "CEPH_ARGS: --id needs a value");
    }
}
