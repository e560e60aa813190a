//! The protocol data units of NVMe/TCP.
//!
//! ```text
//! | type | flags | header length | data offset | total length (4) | fields of the type | digest | pad | data | digest |
//! ```

use crate::spec::{Command, Completion};
use bytes::Bytes;

pub(super) mod kind {
    pub const INIT_REQUEST: u8 = 0;
    pub const INIT_RESPONSE: u8 = 1;
    pub const HOST_TERMINATE: u8 = 2;
    pub const CONTROLLER_TERMINATE: u8 = 3;
    pub const COMMAND: u8 = 4;
    pub const RESPONSE: u8 = 5;
    pub const HOST_DATA: u8 = 6;
    pub const CONTROLLER_DATA: u8 = 7;
    pub const READY: u8 = 9;
}

pub(super) mod flag {
    pub const HEADER_DIGEST: u8 = 1;
    pub const DATA_DIGEST: u8 = 2;
    pub const LAST: u8 = 4;
    pub const SUCCESS: u8 = 8;
}

pub(super) const COMMON_BYTES: usize = 8;
pub(super) const DIGEST_BYTES: usize = 4;

/// The length of a header without its digest, or `None` for an unknown type.
pub(super) fn header_bytes(kind: u8) -> Option<usize> {
    match kind {
        kind::INIT_REQUEST | kind::INIT_RESPONSE => Some(128),
        kind::COMMAND => Some(COMMON_BYTES + Command::BYTES),
        kind::HOST_TERMINATE..=kind::CONTROLLER_DATA | kind::READY => Some(24),
        _ => None,
    }
}

pub(super) fn digest(bytes: &[u8]) -> u32 {
    !types::hash::crc32c(!0, bytes)
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pdu {
    InitRequest(Init),
    InitResponse(Init),
    HostTerminate(Fault),
    ControllerTerminate(Fault),
    Command(Command, Payload),
    Response(Completion),
    HostData(Data),
    ControllerData(Data),
    /// The controller asks for data (R2T).
    Ready {
        id: u16,
        tag: u16,
        offset: u32,
        len: u32,
    },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Digests {
    pub header: bool,
    pub data: bool,
}

/// The first PDU in each direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Init {
    pub digests: Digests,
    /// The sender needs data at offsets that are multiples of this many bytes.
    pub alignment: u8,
    /// From a controller, the most data in one PDU. From a host, its most open R2Ts for a command, less one.
    pub limit: u32,
}

/// The data of a PDU. A wrong digest fails only its command, and not the connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload {
    pub bytes: Bytes,
    pub is_intact: bool,
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Self {
        Self { bytes, is_intact: true }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Data {
    pub id: u16,
    /// The tag of the R2T that a host answers.
    pub tag: u16,
    pub offset: u32,
    pub is_last: bool,
    /// This PDU completes the command, and no response follows.
    pub is_success: bool,
    pub payload: Payload,
}

/// Why a connection is terminated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    #[error("the field at byte {0} of a PDU's header is invalid")]
    InvalidField(u32),
    #[error("a PDU is out of sequence")]
    Sequence,
    #[error("a PDU's header does not have the digest {0:#010x}")]
    HeaderDigest(u32),
    #[error("a PDU has data outside the range that was requested")]
    OutOfRange,
    #[error("a PDU has more data than is allowed")]
    LimitExceeded,
    #[error("the parameter at byte {0} of a PDU is not supported")]
    Unsupported(u32),
    #[error("fatal error status {0}")]
    Other(u16),
}

impl Fault {
    /// The fatal error status, and its information.
    pub(super) fn encode(self) -> (u16, u32) {
        match self {
            Self::InvalidField(at) => (1, at),
            Self::Sequence => (2, 0),
            Self::HeaderDigest(digest) => (3, digest),
            Self::OutOfRange => (4, 0),
            Self::LimitExceeded => (5, 0),
            Self::Unsupported(at) => (6, at),
            Self::Other(status) => (status, 0),
        }
    }

    pub(super) fn decode(status: u16, information: u32) -> Self {
        match status {
            1 => Self::InvalidField(information),
            2 => Self::Sequence,
            3 => Self::HeaderDigest(information),
            4 => Self::OutOfRange,
            5 => Self::LimitExceeded,
            6 => Self::Unsupported(information),
            _ => Self::Other(status),
        }
    }
}
