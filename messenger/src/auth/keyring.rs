//! Keyrings: sections `[client.admin]` with `key = BASE64` and `caps mon = "allow *"`, in the syntax of
//! ceph.conf ([`types::ini`]).

use super::AuthName;
use super::crypto::{CryptoKey, KeyError};
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use base64::{Engine, alphabet};
use std::collections::BTreeMap;
use std::fmt;
use types::ini::{self, Fault, Section};
use types::options::normal_name;
use types::text::UNREADABLE;

/// One section of a keyring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyringEntry {
    pub key: CryptoKey,
    /// Capability text by service name.
    pub caps: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Keyring {
    pub entries: BTreeMap<AuthName, KeyringEntry>,
}

/// What is wrong with a section of a keyring. Lines are counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyringError {
    #[error(transparent)]
    Syntax(Fault),
    /// The heading is not the name of an entity.
    #[error("line {line}: not the name of an entity")]
    Name { line: usize },
    /// The heading is not in the file's encoding, and may be the one that is asked for.
    #[error("line {line}: a name that is not in UTF-8")]
    Unreadable { line: usize },
    #[error("line {line}: {why}")]
    Key { line: usize, why: KeyError },
    /// A section without `key`, whose header is at this line.
    #[error("line {line}: a section without a key")]
    NoKey { line: usize },
}

/// `client.admin`, also as `Client.admin`.
fn entity(heading: &str) -> Option<AuthName> {
    let (kind, id) = heading.split_once('.')?;
    AuthName::parse(&format!("{}.{id}", kind.to_ascii_lowercase()))
}

/// Settings other than `key` and `caps *` are skipped, as Ceph does.
fn read_entry<'a>(
    sections: impl IntoIterator<Item = &'a Section>,
) -> Result<KeyringEntry, KeyringError> {
    let (mut last, mut caps, mut header) = (None, BTreeMap::new(), 0);
    for section in sections {
        if let Some(fault) = section.faults.first() {
            return Err(KeyringError::Syntax(*fault));
        }
        header = section.line;
        for setting in &section.settings {
            let name = normal_name(&setting.name);
            if name == "key" {
                last = Some(setting);
            } else if let Some(service) = name.strip_prefix("caps_") {
                caps.insert(service.to_owned(), setting.value.clone());
            }
        }
    }
    let setting = last.ok_or(KeyringError::NoKey { line: header })?;
    let wrong = |why| KeyringError::Key { line: setting.line, why };
    let key = CryptoKey::from_base64(&setting.value).map_err(wrong)?;
    Ok(KeyringEntry { key, caps })
}

impl Keyring {
    /// Parses the whole text.
    ///
    /// # Errors
    /// If anything in it is wrong: see [`Keyring::find`] for one key.
    pub fn parse(text: &str) -> Result<Self, KeyringError> {
        let sections = ini::parse(text);
        let mut entities: BTreeMap<AuthName, Vec<&Section>> = BTreeMap::new();
        for section in &sections {
            if section.name.eq_ignore_ascii_case("global") {
                section.faults.first().map_or(Ok(()), |f| Err(KeyringError::Syntax(*f)))?;
                continue;
            }
            let name = entity(&section.name).ok_or(KeyringError::Name { line: section.line })?;
            entities.entry(name).or_default().push(section);
        }
        let read = |(name, sections)| Ok((name, read_entry::<'_>(sections)?));
        Ok(Self { entries: entities.into_iter().map(read).collect::<Result<_, _>>()? })
    }

    /// The entry of one entity, whatever the other sections look like.
    pub fn find(text: &str, name: &AuthName) -> Result<Option<KeyringEntry>, KeyringError> {
        let sections = ini::parse(text);
        let own = |section: &&Section| entity(&section.name).as_ref() == Some(name);
        let mut own = sections.iter().filter(own).peekable();
        if own.peek().is_some() {
            return read_entry(own).map(Some);
        }
        let strange = sections.iter().find(|section| section.name.contains(UNREADABLE));
        match strange {
            Some(section) if !name.id.is_ascii() => {
                Err(KeyringError::Unreadable { line: section.line })
            }
            _ => Ok(None),
        }
    }
}

/// The text that `ceph-authtool` and `ceph auth get` print.
impl fmt::Display for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, entry) in &self.entries {
            writeln!(f, "[{name}]")?;
            writeln!(f, "\tkey = {}", entry.key.to_base64())?;
            for (service, text) in &entry.caps {
                let text = text.replace('\\', "\\\\").replace('"', "\\\"");
                writeln!(f, "\tcaps {service} = \"{text}\"")?;
            }
        }
        Ok(())
    }
}

/// Base64 with padding (RFC 4648 section 4). Like Ceph, it ignores the unused bits of the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

pub fn base64_encode(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

/// Strict: whole groups of four, padding only at the end.
pub fn base64_decode(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_agrees_with_the_rfc() {
        for (plain, text) in [
            ("", ""),
            ("f", "Zg=="),
            ("fo", "Zm8="),
            ("foo", "Zm9v"),
            ("foob", "Zm9vYg=="),
            ("fooba", "Zm9vYmE="),
            ("foobar", "Zm9vYmFy"),
        ] {
            assert_eq!(base64_encode(plain.as_bytes()), text);
            assert_eq!(base64_decode(text).unwrap(), plain.as_bytes());
        }
        for bad in ["Z", "Zg=", "Zg==Zg==", "Z===", "====", "Zm9\n"] {
            assert_eq!(base64_decode(bad), None, "{bad:?}");
        }
    }

    const TEXT: &str = "[mon.]\n\
        \tkey = AQBSv+FjAAAAABAAEiM0RVZneImaq7zN3u8BAQ==\n\
        [client.admin]\n\
        \tkey = AQBSv+FjAAAAABAAEiM0RVZneImaq7zN3u8BAQ==\n\
        \tcaps mds = \"allow *\"\n\
        \tcaps mon = \"allow profile \\\"x\\\"\"\n";

    #[test]
    fn keyrings_come_back_as_they_were() {
        let ring = Keyring::parse(TEXT).unwrap();
        assert_eq!(ring.entries.len(), 2);
        let admin = &ring.entries[&AuthName::new(types::EntityKind::Client, "admin")];
        assert_eq!(admin.caps["mon"], "allow profile \"x\"");
        assert_eq!(ring.to_string(), TEXT);
        let odd = "# c\n\n[osd.1]\nkey=AQBSv+FjAAAAABAAEiM0RVZneImaq7zN3u8BAQ==\ncaps_osd = allow *\nauid = 1";
        let ring = Keyring::parse(odd).unwrap();
        assert_eq!(ring.entries.values().next().unwrap().caps["osd"], "allow *");
    }

    #[test]
    fn bad_keyrings_are_refused_with_the_line() {
        let syntax = |line, why| Err(KeyringError::Syntax(Fault { line, why }));
        assert_eq!(Keyring::parse("[client.a]\n"), Err(KeyringError::NoKey { line: 1 }));
        assert_eq!(Keyring::parse("[nobody]"), Err(KeyringError::Name { line: 1 }));
        let why = KeyError::Damaged;
        let wrong = Err(KeyringError::Key { line: 2, why });
        assert_eq!(Keyring::parse("[osd.1]\nkey = AQ=="), wrong);
        assert_eq!(Keyring::parse("[osd.1]\nwhat"), syntax(2, ini::Why::Neither));
        assert_eq!(Keyring::parse("what"), syntax(1, ini::Why::Neither));
        // What stands in no section belongs to no entity.
        assert_eq!(Keyring::parse("key = x"), Ok(Keyring::default()));
    }

    const KEY: &str = "AQBSv+FjAAAAABAAEiM0RVZneImaq7zN3u8BAQ==";

    /// Each way in which people write it, beside a clean section.
    #[test]
    fn the_key_is_found_however_it_is_written() {
        let admin = AuthName::new(types::EntityKind::Client, "admin");
        for text in [
            "[client.admin]\n\tkey = KEY # of this cluster\n",
            "[client.admin] ; for operators\n\tkey = KEY\n",
            "[client.admin]\r\n\tkey = \"KEY\"\r\n",
            "[client.admin]\nkey='KEY'",
            "\u{feff}[Client.admin]\nKey = KEY\n",
            "[global]\nkey = no\n[client.admin]\nkey = KEY\n",
            "[osd.1]\nkey = no\n[client.admin]\nkey = KEY\n",
            "[osd.1]\nwhat\n[client.admin]\nkey = KEY\n[nobody]\nkey = KEY\n",
            "[client.admin]\nkey = KEY\n[osd.1\nkey = no\n",
            "[client.admin]\nkey = KEY\n[osd.1] x\nkey = no\n",
            "[client.admin]\nkey = no\n[osd.1]\nkey = no\n[client.admin]\nkey = KEY\n",
        ] {
            let text = text.replace("KEY", KEY);
            let found = Keyring::find(&text, &admin);
            assert_eq!(found.unwrap().unwrap().key.to_base64(), KEY, "{text}");
        }
    }

    #[test]
    fn a_bad_key_that_is_asked_for_is_named_with_the_reason() {
        let admin = AuthName::new(types::EntityKind::Client, "admin");
        let find = |text: &str| Keyring::find(text, &admin).map_err(|e| e.to_string());
        assert_eq!(find("[client.x]\nkey = no"), Ok(None));
        let new =
            "[client.admin]\nkey = AgBSv+FjAAAAACAAEiM0RVZneImaq7zN3u8BARIjNEVWZ3iJmqu8zd7vAQE=\n";
        let key = find(new).unwrap().unwrap().key;
        assert!(key.cipher().name() == "aes256k" && new.contains(&key.to_base64()));
        let unknown = find(&new.replace("AgBS", "AwBS")).unwrap_err();
        assert!(unknown.starts_with("line 2: a key of the unknown type 3;"));
        assert!(find("[client.admin]\nkey = no").unwrap_err().starts_with("line 2: not a key"));
        assert_eq!(find("\n[client.admin]\n").unwrap_err(), "line 2: a section without a key");
        let strange = types::text::decode(b"[client.caf\xe9]\nkey = no\n");
        let cafe = AuthName::new(types::EntityKind::Client, "caf\u{e9}");
        let found = Keyring::find(&strange, &cafe);
        assert_eq!(found, Err(KeyringError::Unreadable { line: 1 }));
        assert_eq!(Keyring::find(&strange, &admin), Ok(None));
    }
}
