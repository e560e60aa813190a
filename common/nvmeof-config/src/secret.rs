//! A DH-HMAC-CHAP secret, as `nvme gen-dhchap-key` prints it: `DHHC-1:NN:base64:`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crc_fast::CrcAlgorithm;
use serde::{Deserialize, Serialize};
use std::str::FromStr;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Secret {
    hash: u8,
    bytes: Vec<u8>,
}

/// The messages never quote the secret, because they reach logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    #[error("a secret has the form DHHC-1:NN:base64:, as `nvme gen-dhchap-key` prints it")]
    Form,
    #[error("a secret has 32, 48 or 64 bytes, and not {0}")]
    Length(usize),
    #[error("the secret's checksum is wrong, so it was not copied correctly")]
    Checksum,
}

impl Secret {
    /// The ID of the hash that binds the secret to an NQN, from 1 to 3, or 0 if it is used as it is.
    pub fn hash(&self) -> u8 {
        self.hash
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    (crc_fast::checksum(CrcAlgorithm::Crc32IsoHdlc, bytes) as u32).to_le_bytes()
}

impl FromStr for Secret {
    type Err = SecretError;

    fn from_str(text: &str) -> Result<Self, SecretError> {
        let fields: Vec<_> = text.trim().split(':').collect();
        let ["DHHC-1", hash @ ("00" | "01" | "02" | "03"), encoded, ""] = fields[..] else {
            return Err(SecretError::Form);
        };
        let decoded = STANDARD.decode(encoded).map_err(|_| SecretError::Form)?;
        let (bytes, sum) = decoded.split_last_chunk().ok_or(SecretError::Form)?;
        if ![32, 48, 64].contains(&bytes.len()) {
            return Err(SecretError::Length(bytes.len()));
        }
        if *sum != checksum(bytes) {
            return Err(SecretError::Checksum);
        }
        Ok(Self { hash: hash.as_bytes()[1] - b'0', bytes: bytes.to_vec() })
    }
}

impl TryFrom<String> for Secret {
    type Error = SecretError;

    fn try_from(text: String) -> Result<Self, SecretError> {
        text.parse()
    }
}

impl From<Secret> for String {
    fn from(Secret { hash, mut bytes }: Secret) -> Self {
        bytes.extend(checksum(&bytes));
        format!("DHHC-1:{hash:02}:{}:", STANDARD.encode(bytes))
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Secret")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Printed by nvme-cli.
    const TEXT: &str = "DHHC-1:00:Ee89JQfpA214nIJoVypo1PilOHtEIpmSxA9YyyaiC6VcT5JF:";

    #[test]
    fn a_secret_of_nvme_cli_is_read_and_written() {
        let secret: Secret = TEXT.parse().unwrap();
        assert_eq!((secret.hash(), secret.bytes().len()), (0, 32));
        assert_eq!(String::from(secret), TEXT);
    }

    #[test]
    fn a_damaged_secret_is_refused() {
        let swapped = format!("{}{}{}{}", &TEXT[..12], &TEXT[13..14], &TEXT[12..13], &TEXT[14..]);
        assert_eq!(swapped.parse::<Secret>(), Err(SecretError::Checksum));
        assert_eq!(TEXT[..TEXT.len() - 1].parse::<Secret>(), Err(SecretError::Form));
        assert_eq!("DHHC-1:00:AAAAAAAA:".parse::<Secret>(), Err(SecretError::Length(2)));
    }
}
