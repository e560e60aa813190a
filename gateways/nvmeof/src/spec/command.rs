//! The entries of submission and completion queues.

use super::{Fields, Status};

/// Opcodes on the admin queue.
pub mod admin {
    pub const GET_LOG_PAGE: u8 = 0x02;
    pub const IDENTIFY: u8 = 0x06;
    pub const ABORT: u8 = 0x08;
    pub const SET_FEATURES: u8 = 0x09;
    pub const GET_FEATURES: u8 = 0x0a;
    pub const EVENT_REQUEST: u8 = 0x0c;
    pub const KEEP_ALIVE: u8 = 0x18;
}

/// Opcodes on I/O queues.
pub mod nvm {
    pub const FLUSH: u8 = 0x00;
    pub const WRITE: u8 = 0x01;
    pub const READ: u8 = 0x02;
    pub const COMPARE: u8 = 0x05;
    pub const WRITE_ZEROES: u8 = 0x08;
    pub const DATASET_MANAGEMENT: u8 = 0x09;
    pub const RESERVATION_REGISTER: u8 = 0x0d;
    pub const RESERVATION_REPORT: u8 = 0x0e;
    pub const RESERVATION_ACQUIRE: u8 = 0x11;
    pub const RESERVATION_RELEASE: u8 = 0x15;
    pub const RESERVATIONS: [u8; 4] =
        [RESERVATION_REGISTER, RESERVATION_REPORT, RESERVATION_ACQUIRE, RESERVATION_RELEASE];
}

/// The opcode that all Fabrics commands share, and their types.
pub mod fabrics {
    pub const OPCODE: u8 = 0x7f;
    pub const PROPERTY_SET: u8 = 0x00;
    pub const CONNECT: u8 = 0x01;
    pub const PROPERTY_GET: u8 = 0x04;
    pub const AUTH_SEND: u8 = 0x05;
    pub const AUTH_RECEIVE: u8 = 0x06;
}

/// The offsets of a controller's properties.
pub mod property {
    pub const CAPABILITIES: u32 = 0x00;
    pub const VERSION: u32 = 0x08;
    pub const CONFIGURATION: u32 = 0x14;
    pub const STATUS: u32 = 0x1c;
}

/// Where a command's data goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    None,
    ToController,
    ToHost,
}

/// A command's part in a fused operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fuse {
    None,
    First,
    Second,
    Reserved,
}

/// The descriptor of a command's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sgl {
    InCapsule {
        offset: u64,
    },
    /// NVMe/TCP moves the data in PDUs of their own.
    Transport,
    /// The data is in the host's registered memory. With `invalidate`, the response revokes the key.
    Keyed {
        address: u64,
        key: u32,
        invalidate: bool,
    },
    Unknown,
}

const SGL_TYPE: usize = 39;
const IN_CAPSULE: u8 = 0x01;
const TRANSPORT: u8 = 0x5a;
const KEYED: u8 = 0x40;
const KEYED_INVALIDATE: u8 = 0x4f;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Command(pub [u8; Self::BYTES]);

impl Command {
    pub const BYTES: usize = 64;

    /// A command without data, whose other fields are zero.
    pub fn new(opcode: u8, namespace: u32) -> Self {
        let mut bytes = [0; Self::BYTES];
        // The flag says that the data pointer is an SGL.
        bytes.set(0, [opcode, 0x40]);
        bytes[SGL_TYPE] = TRANSPORT;
        Self(bytes).with_dword(1, namespace)
    }

    pub fn fabrics(kind: u8) -> Self {
        Self::new(fabrics::OPCODE, kind.into())
    }

    /// A command on `count` blocks from `first` on. `count` is from 1 to 65,536.
    pub fn blocks(opcode: u8, namespace: u32, first: u64, count: u32) -> Self {
        let mut command = Self::new(opcode, namespace).with_dword(12, count - 1);
        command.0.set(40, first.to_le_bytes());
        command
    }

    pub fn with_dword(mut self, index: usize, value: u32) -> Self {
        self.0.set(4 * index, value.to_le_bytes());
        self
    }

    pub fn with_id(mut self, id: u16) -> Self {
        self.0.set(2, id.to_le_bytes());
        self
    }

    pub fn with_fuse(mut self, fuse: Fuse) -> Self {
        self.0[1] = self.0[1] & !3 | fuse as u8;
        self
    }

    /// Describes `len` bytes of data for NVMe/TCP.
    pub fn with_data(mut self, len: usize, is_in_capsule: bool) -> Self {
        self.0[SGL_TYPE] = if is_in_capsule { IN_CAPSULE } else { TRANSPORT };
        self.with_dword(8, len as u32)
    }

    pub fn opcode(&self) -> u8 {
        self.0[0]
    }

    pub fn id(&self) -> u16 {
        self.0.u16_at(2)
    }

    pub fn namespace(&self) -> u32 {
        self.dword(1)
    }

    pub fn dword(&self, index: usize) -> u32 {
        self.0.u32_at(4 * index)
    }

    /// The two dwords from `index` on.
    pub fn qword(&self, index: usize) -> u64 {
        self.0.u64_at(4 * index)
    }

    /// The type of a Fabrics command, and `None` for any other.
    pub fn fabrics_type(&self) -> Option<u8> {
        (self.opcode() == fabrics::OPCODE).then_some(self.0[4])
    }

    pub fn fuse(&self) -> Fuse {
        [Fuse::None, Fuse::First, Fuse::Second, Fuse::Reserved][usize::from(self.0[1] & 3)]
    }

    /// The low bits of every opcode give the direction, so it is known also for commands that are not.
    pub fn direction(&self) -> Direction {
        match self.fabrics_type().unwrap_or(self.opcode()) & 3 {
            _ if self.data_len() == 0 => Direction::None,
            1 => Direction::ToController,
            2 => Direction::ToHost,
            _ => Direction::None,
        }
    }

    pub fn data_len(&self) -> usize {
        let is_keyed = matches!(self.0[SGL_TYPE], KEYED | KEYED_INVALIDATE);
        (if is_keyed { self.dword(8) & 0xff_ffff } else { self.dword(8) }) as usize
    }

    pub fn sgl(&self) -> Sgl {
        match self.0[SGL_TYPE] {
            IN_CAPSULE => Sgl::InCapsule { offset: self.qword(6) },
            TRANSPORT => Sgl::Transport,
            kind @ (KEYED | KEYED_INVALIDATE) => Sgl::Keyed {
                address: self.qword(6),
                key: self.0.u32_at(35),
                invalidate: kind == KEYED_INVALIDATE,
            },
            _ => Sgl::Unknown,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Completion {
    pub result: u64,
    /// The head of the submission queue, or [`Completion::NO_FLOW_CONTROL`].
    pub head: u16,
    pub queue: u16,
    pub id: u16,
    pub status: Status,
}

impl Completion {
    pub const BYTES: usize = 16;
    pub const NO_FLOW_CONTROL: u16 = u16::MAX;

    pub fn encode(&self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes.set(0, self.result.to_le_bytes());
        bytes.set(8, self.head.to_le_bytes());
        bytes.set(10, self.queue.to_le_bytes());
        bytes.set(12, self.id.to_le_bytes());
        bytes.set(14, (self.status.0 << 1).to_le_bytes());
        bytes
    }

    pub fn decode(bytes: &[u8; Self::BYTES]) -> Self {
        Self {
            result: bytes.u64_at(0),
            head: bytes.u16_at(8),
            queue: bytes.u16_at(10),
            id: bytes.u16_at(12),
            status: Status(bytes.u16_at(14) >> 1),
        }
    }
}
