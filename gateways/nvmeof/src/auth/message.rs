//! What the messages share. Each begins with its type, its ID, two reserved bytes and the ID of the transaction.

use crate::spec::{Command, Fields};

pub const NEGOTIATE: [u8; 2] = [0, 0x00];
pub const FAILURE_2: [u8; 2] = [0, 0xf0];
pub const FAILURE_1: [u8; 2] = [0, 0xf1];
pub const CHALLENGE: [u8; 2] = [1, 1];
pub const REPLY: [u8; 2] = [1, 2];
pub const SUCCESS_1: [u8; 2] = [1, 3];
pub const SUCCESS_2: [u8; 2] = [1, 4];

/// The length of the messages of DH-HMAC-CHAP before their values.
pub const FIXED_BYTES: usize = 16;
/// The length of the common messages before their protocol descriptors, and the length of one of those.
pub const COMMON_BYTES: usize = 8;
pub const DESCRIPTOR_BYTES: usize = 64;
/// The ID of DH-HMAC-CHAP in a descriptor, and where its lists of hashes and of groups begin.
pub const DHCHAP: u8 = 1;
pub const HASH_LIST: usize = 4;
pub const GROUP_LIST: usize = 34;

/// The security protocol of in-band authentication and its two parameters, as dword 10 has them.
const PROTOCOL: u32 = 0xe9_01_01_00;

/// Why an authentication has failed. The values are the reason codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("the secrets differ")]
    Secret = 1,
    #[error("DH-HMAC-CHAP was not offered")]
    Protocol = 2,
    #[error("a secure channel was requested, and TLS is not supported")]
    SecureChannel = 3,
    #[error("there is no common hash function")]
    Hash = 4,
    #[error("there is no common Diffie-Hellman group")]
    Group = 5,
    #[error("a message is malformed")]
    Payload = 6,
    #[error("a message is out of sequence")]
    Sequence = 7,
}

impl Failure {
    /// The reason in a failure message.
    pub fn of(message: &[u8]) -> Self {
        let all = [
            Self::Protocol,
            Self::SecureChannel,
            Self::Hash,
            Self::Group,
            Self::Payload,
            Self::Sequence,
        ];
        all.into_iter()
            .find(|failure| message.get(7) == Some(&(*failure as u8)))
            .unwrap_or(Self::Secret)
    }

    pub fn message(self, kind: [u8; 2], transaction: u16) -> Vec<u8> {
        let mut message = start(kind, transaction, COMMON_BYTES);
        message.set(6, [1, self as u8]);
        message
    }
}

/// A message of `len` bytes, which are zero behind the transaction's ID.
pub fn start(kind: [u8; 2], transaction: u16, len: usize) -> Vec<u8> {
    let mut message = vec![0; len];
    message.set(0, kind);
    message.set(4, transaction.to_le_bytes());
    message
}

/// Checks that `message` is of this kind and transaction, and has its fixed part.
pub fn check(message: &[u8], kind: [u8; 2], transaction: u16) -> Result<(), Failure> {
    match message {
        _ if !message.starts_with(&kind) => Err(Failure::Sequence),
        _ if message.len() < FIXED_BYTES || message.u16_at(4) != transaction => {
            Err(Failure::Payload)
        }
        _ => Ok(()),
    }
}

/// The `len` bytes that begin `at` bytes behind the fixed part.
pub fn value(message: &[u8], at: usize, len: usize) -> Result<&[u8], Failure> {
    message.get(FIXED_BYTES + at..FIXED_BYTES + at + len).ok_or(Failure::Payload)
}

/// An Authentication Send or Receive command for `len` bytes.
pub fn command(kind: u8, len: usize) -> Command {
    Command::fabrics(kind).with_dword(10, PROTOCOL).with_dword(11, len as u32).with_data(len, false)
}

pub fn is_dhchap(command: &Command) -> bool {
    command.dword(10) & !0xff == PROTOCOL
}
