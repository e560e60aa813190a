//! The ciphers of cephx, and the part of the MonMap that chooses among them (docs/security.md#key-types).

use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use types::enc::{Decode, Encode, Reader, Result};

/// The type of a cephx key. The numbers are those of the wire, and a later cipher is the stronger one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cipher {
    /// AES-128-CBC without an integrity check. Every Ceph client has it.
    Aes = 1,
    /// AES-256-CTS with HMAC-SHA-384 (RFC 8009). Ceph has it since 19.2.6 and 20.2.4.
    Aes256k = 2,
}

impl Cipher {
    pub const ALL: [Self; 2] = [Self::Aes, Self::Aes256k];

    pub fn from_number(number: i32) -> Option<Self> {
        Self::ALL.into_iter().find(|cipher| *cipher as i32 == number)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Aes => "aes",
            Self::Aes256k => "aes256k",
        }
    }

    /// Parses one or more names, separated by commas or blanks.
    pub fn parse_list(text: &str) -> std::result::Result<BTreeSet<Self>, UnknownCipher> {
        let names = text.split([',', ' ']).filter(|name| !name.is_empty());
        let all: BTreeSet<Self> = names.map(str::parse).collect::<std::result::Result<_, _>>()?;
        if all.is_empty() { Err(UnknownCipher(text.to_owned())) } else { Ok(all) }
    }

    fn dump(self) -> Value {
        json!({"name": self.name(), "value": self as i32})
    }
}

impl fmt::Display for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A text that names no cipher.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid key type '{0}': the types are aes and aes256k")]
pub struct UnknownCipher(String);

impl FromStr for Cipher {
    type Err = UnknownCipher;
    fn from_str(text: &str) -> std::result::Result<Self, UnknownCipher> {
        let named = Self::ALL.into_iter().find(|cipher| text.eq_ignore_ascii_case(cipher.name()));
        named.ok_or_else(|| UnknownCipher(text.to_owned()))
    }
}

/// The fields that version 10 adds to the MonMap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthSettings {
    /// Grows when the rotating secrets are wiped. Clients then replace their tickets.
    pub epoch: u32,
    /// The type of new rotating secrets.
    pub service: Cipher,
    /// The types of the keys with which entities may authenticate.
    pub allowed: BTreeSet<Cipher>,
    /// The type of a new key, unless the command names another.
    pub preferred: Cipher,
}

impl Default for AuthSettings {
    /// What Ceph assumes of a map without these fields. It locks out no client.
    fn default() -> Self {
        Self { epoch: 0, service: Cipher::Aes, allowed: Cipher::ALL.into(), preferred: Cipher::Aes }
    }
}

impl AuthSettings {
    /// The fields of `ceph mon dump -f json`.
    pub(crate) fn dump(&self) -> [(&'static str, Value); 4] {
        [
            ("auth_epoch", self.epoch.into()),
            ("auth_service_cipher", self.service.dump()),
            ("auth_allowed_ciphers", self.allowed.iter().map(|cipher| cipher.dump()).collect()),
            ("auth_preferred_cipher", self.preferred.dump()),
        ]
    }
}

/// The lines of `ceph mon dump`.
impl fmt::Display for AuthSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let allowed: Vec<&str> = self.allowed.iter().map(|cipher| cipher.name()).collect();
        writeln!(f, "auth_epoch {}", self.epoch)?;
        writeln!(f, "auth_service_cipher {}", self.service)?;
        writeln!(f, "auth_allowed_ciphers {}", allowed.join(", "))?;
        writeln!(f, "auth_preferred_cipher {}", self.preferred)
    }
}

impl Encode for AuthSettings {
    fn encode(&self, out: &mut Vec<u8>) {
        self.epoch.encode(out);
        (self.service as i32).encode(out);
        self.allowed.iter().map(|cipher| *cipher as i32).collect::<Vec<_>>().encode(out);
        (self.preferred as i32).encode(out);
    }
}

impl Decode for AuthSettings {
    /// A Ceph cluster may name ciphers that Kermes does not have. Its clients need only the epoch and must still
    /// read the map, so such a cipher is left out of the list and elsewhere read as aes.
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let known = |number| Cipher::from_number(number).unwrap_or(Cipher::Aes);
        Ok(Self {
            epoch: r.u32()?,
            service: known(r.i32()?),
            allowed: r.get::<Vec<i32>>()?.into_iter().filter_map(Cipher::from_number).collect(),
            preferred: known(r.i32()?),
        })
    }
}
