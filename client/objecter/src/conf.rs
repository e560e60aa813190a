//! The parser of ceph.conf: sections, metavariables, monitors and keyrings (Ceph's
//! doc/rados/configuration/ceph-conf.rst). It does no I/O: the caller reads the files and resolves
//! host names.

mod entity;
mod monitors;
mod places;
mod remarks;

pub use entity::Entity;
pub use monitors::{MonHost, addresses, parse_mon_host, service_host};
pub use places::{cluster_of, search_paths};

use std::collections::BTreeMap;
use types::ini::{self, Fault};
use types::options::{self, normal_name};
use types::text::{self, UNREADABLE};

/// What is wrong with a configuration. Lines are counted from 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfError {
    /// A line is neither a section, a setting nor a comment.
    #[error(transparent)]
    Syntax(Fault),
    /// The value of a requested option is not valid UTF-8.
    #[error("line {line}: the value of '{option}' is not in UTF-8")]
    Unreadable {
        /// The line of the setting.
        line: usize,
        /// The option's name, in the form `mon_host`.
        option: String,
    },
    /// An option's metavariables refer back to it, or need more than 100 expansions.
    #[error("the value of '{option}' leads back to itself")]
    Loop {
        /// The option whose value was requested.
        option: String,
    },
    /// Neither `mon host` nor a `mon addr` names a monitor.
    #[error("it has no 'mon host'")]
    NoMonitors,
    /// An entry of `mon host` is neither an address nor a host name.
    #[error("'{text}' in 'mon host' is not an address")]
    Address {
        /// The entry, as it is written.
        text: String,
    },
    /// The caller has supplied no address for a monitor's host name.
    #[error("'{name}' in 'mon host' has no address")]
    Unresolved {
        /// The host name.
        name: String,
    },
    /// Never returned, because a monitor's legacy address is accepted. It remains for programs that match on it.
    #[error("{addr} is an address of the legacy protocol")]
    OldProtocol {
        /// The legacy address.
        addr: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Value {
    line: usize,
    text: String,
}

/// A parsed configuration. Option names are normalised to the form `mon_host`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conf {
    /// The value of the metavariable `$cluster`.
    pub cluster: String,
    /// Options from the environment and the command line, which override the file.
    pub given: BTreeMap<String, String>,
    sections: BTreeMap<String, BTreeMap<String, Value>>,
}

impl Default for Conf {
    fn default() -> Self {
        Self { cluster: "ceph".into(), given: BTreeMap::new(), sections: BTreeMap::new() }
    }
}

/// `client.Alice` for `Client.Alice`: only ids know capitals.
fn section_name(name: &str) -> String {
    match name.split_once('.') {
        Some((kind, id)) => format!("{}.{id}", kind.to_lowercase()),
        None => name.to_lowercase(),
    }
}

impl Conf {
    /// Parses a file's bytes, as [`text::decode`] reads them.
    pub fn read(bytes: &[u8]) -> Result<Self, ConfError> {
        Self::parse(&text::decode(bytes))
    }

    /// Parses the text of a file, and fails at its first syntax error. A later setting of an option
    /// replaces an earlier one in the same section.
    pub fn parse(text: &str) -> Result<Self, ConfError> {
        let mut conf = Self::default();
        for section in ini::parse(text) {
            if let Some(fault) = section.faults.first() {
                return Err(ConfError::Syntax(*fault));
            }
            let options = conf.sections.entry(section_name(&section.name)).or_default();
            for setting in section.settings {
                let value = Value { line: setting.line, text: setting.value };
                options.insert(normal_name(&setting.name), value);
            }
        }
        Ok(conf)
    }

    /// Adds a file that was read later. Its settings for `entity` override those of all sections.
    pub fn overlay(&mut self, later: Self, entity: &Entity) {
        for options in self.sections.values_mut() {
            options.retain(|name, _| later.of_file(entity, name).is_none());
        }
        for (name, options) in later.sections {
            self.sections.entry(name).or_default().extend(options);
        }
    }

    /// What the file says for an entity, as it is written: in its own section, its kind's, or the
    /// global one.
    fn of_file(&self, entity: &Entity, name: &str) -> Option<&Value> {
        let own = entity.name.to_string();
        let sections = [own.as_str(), entity.name.kind.name(), "global"];
        sections.iter().find_map(|section| self.sections.get(*section)?.get(name))
    }

    /// The value as it is written.
    fn raw(&self, entity: &Entity, name: &str) -> Result<Option<&str>, ConfError> {
        if let Some(text) = self.given.get(name) {
            return Ok(Some(text));
        }
        match self.of_file(entity, name) {
            Some(Value { line, text }) if text.contains(UNREADABLE) => {
                Err(ConfError::Unreadable { line: *line, option: name.to_owned() })
            }
            value => Ok(value.map(|value| value.text.as_str())),
        }
    }

    /// The value of an option for an entity, with metavariables replaced.
    pub fn lookup(&self, entity: &Entity, name: &str) -> Result<Option<String>, ConfError> {
        let name = normal_name(name);
        match self.raw(entity, &name)? {
            Some(text) => self.expand(entity, &name, text).map(Some),
            None => Ok(None),
        }
    }

    /// As [`Conf::lookup`], but an invalid value counts as unset. [`Conf::remarks`] reports those.
    pub fn get(&self, entity: &Entity, name: &str) -> Option<String> {
        self.lookup(entity, name).ok().flatten()
    }

    /// The value of an option that has a default.
    fn value(&self, entity: &Entity, name: &str) -> Result<String, ConfError> {
        match self.lookup(entity, name)? {
            Some(value) => Ok(value),
            None => self.expand(entity, name, entity.default(name)),
        }
    }

    /// Names of options that the file or the command line gives to `entity`.
    fn names(&self, entity: &Entity) -> Vec<&str> {
        let own = entity.name.to_string();
        let sections = [own.as_str(), entity.name.kind.name(), "global"];
        let of_file = sections.iter().filter_map(|s| self.sections.get(*s)).flat_map(|s| s.keys());
        let mut names: Vec<&str> = of_file.chain(self.given.keys()).map(String::as_str).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// All settings that apply to `entity`, except its secret key, because daemons publish these.
    pub fn options(&self, entity: &Entity) -> BTreeMap<String, String> {
        let names = self.names(entity).into_iter().filter(|name| *name != "key");
        names.filter_map(|name| Some((name.to_owned(), self.get(entity, name)?))).collect()
    }

    /// Replaces metavariables in the value of `option`: facts of the entity, and other options. What
    /// is neither stays as it is.
    fn expand(&self, entity: &Entity, option: &str, text: &str) -> Result<String, ConfError> {
        let mut steps = 0;
        self.expand_within(entity, &mut vec![option.to_owned()], text, &mut steps)
    }

    /// `within`: options that are being replaced, the outermost first. `steps`: how many there were.
    fn expand_within(
        &self,
        entity: &Entity,
        within: &mut Vec<String>,
        text: &str,
        steps: &mut u32,
    ) -> Result<String, ConfError> {
        let mut out = String::new();
        let mut rest = text;
        while let Some(at) = rest.find('$') {
            out.push_str(&rest[..at]);
            let after = &rest[at + 1..];
            let (name, next) = match after.strip_prefix('{').and_then(|a| a.split_once('}')) {
                Some(braced) => braced,
                None => {
                    let end = after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
                    after.split_at(end.unwrap_or(after.len()))
                }
            };
            if let Some(fact) = entity.fact(name, &self.cluster) {
                out.push_str(&fact);
            } else if options::find(name).is_some() {
                *steps += 1;
                if *steps > STEPS_MAX || within.iter().any(|outer| outer == name) {
                    return Err(ConfError::Loop { option: within[0].clone() });
                }
                let inner = self.raw(entity, name)?.unwrap_or_else(|| entity.default(name));
                within.push(name.to_owned());
                out.push_str(&self.expand_within(entity, within, inner, steps)?);
                within.pop();
            } else {
                out.push_str(&rest[at..rest.len() - next.len()]);
            }
            rest = next;
        }
        out.push_str(rest);
        Ok(out)
    }
}

/// Options that the value of one may name, directly and through others.
const STEPS_MAX: u32 = 100;

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::auth::AuthName;
    use types::EntityKind;

    const TEXT: &str = "
# a comment
[global]
mon host = [v2:127.0.0.1:16000/0,v1:127.0.0.1:16001/0], 10.0.0.2
  auth_client-required = none ; why not
keyring = /d/$cluster.$name.keyring
[client.admin]
key word = \"a # b\" # c
[client]
key word = from the kind
long = one \\
two
";

    fn osd(id: &str) -> Entity {
        let name = AuthName::new(EntityKind::Osd, id);
        Entity { name, host: "h".into(), pid: 7, home: "/root".into() }
    }

    #[test]
    fn sections_override_and_variables_expand() {
        let conf = Conf::parse(TEXT).unwrap();
        let admin = Entity::client("admin");
        assert_eq!(conf.get(&admin, "key_word").unwrap(), "a # b");
        assert_eq!(conf.get(&Entity::client("x"), "key word").unwrap(), "from the kind");
        assert_eq!(conf.get(&admin, "long").unwrap(), "one two");
        assert_eq!(conf.get(&admin, "keyring").unwrap(), "/d/ceph.client.admin.keyring");
        assert_eq!(conf.get(&admin, "auth_client_required").unwrap(), "none");
        let fault = Fault { line: 1, why: ini::Why::Heading };
        assert_eq!(Conf::parse("[a\n"), Err(ConfError::Syntax(fault)));
    }

    /// What `ceph-conf -c t.conf -n osd.3 --lookup log_file` prints.
    #[test]
    fn metavariables_are_those_of_ceph() {
        for (text, expected) in [
            ("$cluster-$id.x $idx ${id}x $$id $ ${id", "t-3.x $idx 3x $3 $ ${id"),
            ("$type $name $host $num $pid $home", "osd osd.3 h 3 7 /root"),
            ("$osd_data $nosuch $osd_data_x", "/var/lib/ceph/osd/t-3 $nosuch $osd_data_x"),
            ("\\$id $(id)", "3 $(id)"),
            (
                "$osd_max_object_size $mon_host $osd_op_complaint_time",
                "134217728 1.2.3.4 30.000000",
            ),
            ("$run_dir/x ${run_dir}y", "/tmp/q3/x /tmp/q3y"),
            ("$admin_socket", "/tmp/q3/t-osd.3.asok"),
            ("$own/x", "$own/x"),
        ] {
            let rest = "run dir = /tmp/q$id\nmon_host = 1.2.3.4\nown = 1\n";
            let mut conf = Conf::parse(&format!("[global]\nlog_file = {text}\n{rest}")).unwrap();
            conf.cluster = "t".into();
            assert_eq!(conf.get(&osd("3"), "log_file").unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn loops_end() {
        let looped = |text: &str| {
            let conf = Conf::parse(text).unwrap();
            assert_eq!(conf.get(&osd("3"), "log_file"), None);
            conf.lookup(&osd("3"), "log_file").unwrap_err().to_string()
        };
        let said = "the value of 'log_file' leads back to itself";
        assert_eq!(looped("log file = $log_file/x\n"), said);
        assert_eq!(looped("log file = $run_dir\nrun dir = $mon_data\nmon data = $run_dir\n"), said);
        // Not a loop, but 2^20 texts.
        let names: Vec<_> = options::all().iter().map(|o| o.name).take(20).collect();
        let mut text = format!("log file = ${}\n", names[0]);
        for pair in names.windows(2) {
            text += &format!("{} = ${}${}\n", pair[0], pair[1], pair[1]);
        }
        assert_eq!(looped(&text), said);
    }

    #[test]
    fn files_are_read_as_people_save_them() {
        let clean = "[global]\nmon host = 10.0.0.1\nauth client required = none\n";
        let admin = Entity::client("admin");
        let utf16: Vec<u8> =
            format!("\u{feff}{clean}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [
            clean.as_bytes(),
            b"\xef\xbb\xbf[global]\r\nmon host = 10.0.0.1\r\nauth client required = none",
            &utf16,
            b"[GLOBAL]\n\tMon_Host=\"10.0.0.1\"\n\tAuth Client Required='none'",
            b"# caf\xe9 \x95\x5c\n[global]\nmon host = 10.0.0.1 # \xb2\xe2\nauth client required = none",
            b"[client.\xe9]\nmon host = x\n[global]\nfoo = \x95\nmon host = 10.0.0.1\nauth_client_required=none\n",
        ] {
            let conf = Conf::read(bytes).unwrap();
            assert_eq!(conf.lookup(&admin, "mon host").unwrap().unwrap(), "10.0.0.1");
            assert_eq!(conf.get(&admin, "auth_client_required").unwrap(), "none");
        }
        let ambiguous = Conf::read(b"[global]\nfoo = \x95\x5c\nmon host = 10.0.0.1\n").unwrap_err();
        assert!(ambiguous.to_string().contains("line 2 is not in UTF-8"), "{ambiguous}");

        let conf = Conf::read(b"[global]\n\nkeyring = /home/caf\xe9/k\n").unwrap();
        let wrong = conf.lookup(&admin, "keyring").unwrap_err();
        assert_eq!(wrong.to_string(), "line 3: the value of 'keyring' is not in UTF-8");
    }

    #[test]
    fn the_command_line_wins_and_the_secret_stays() {
        let text = "[global]\nkey = secret\nosd data = /a\n[osd.3]\nosd data = /b\n";
        let mut conf = Conf::parse(text).unwrap();
        assert_eq!(conf.get(&osd("3"), "osd_data").unwrap(), "/b");
        conf.given.insert("osd_data".into(), "/c/$id".into());
        let options = conf.options(&osd("3"));
        assert_eq!(options, BTreeMap::from([("osd_data".into(), "/c/3".into())]));
    }
}
