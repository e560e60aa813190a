//! The status of a completion.

/// The status code in bits 0 to 7, its type in bits 8 to 10, and Do Not Retry in bit 14.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Status(pub u16);

const DO_NOT_RETRY: u16 = 1 << 14;

const fn permanent(code: u16) -> Status {
    Status(code | DO_NOT_RETRY)
}

impl Status {
    pub const SUCCESS: Self = Self(0);
    pub const INVALID_OPCODE: Self = permanent(0x01);
    pub const INVALID_FIELD: Self = permanent(0x02);
    pub const INTERNAL_ERROR: Self = permanent(0x06);
    pub const ABORT_REQUESTED: Self = Self(0x07);
    pub const FAILED_FUSED: Self = permanent(0x09);
    pub const MISSING_FUSED: Self = permanent(0x0a);
    pub const INVALID_NAMESPACE: Self = permanent(0x0b);
    pub const SEQUENCE_ERROR: Self = permanent(0x0c);
    pub const INVALID_SGL_LENGTH: Self = permanent(0x0f);
    pub const INVALID_SGL_TYPE: Self = permanent(0x11);
    pub const ATOMIC_UNIT_EXCEEDED: Self = permanent(0x14);
    pub const INVALID_SGL_OFFSET: Self = permanent(0x16);
    pub const HOST_ID_INCONSISTENT: Self = permanent(0x18);
    pub const WRITE_PROTECTED: Self = permanent(0x20);
    pub const TRANSIENT_TRANSPORT_ERROR: Self = Self(0x22);
    pub const HOST_ID_NOT_INITIALIZED: Self = permanent(0x27);
    pub const LBA_OUT_OF_RANGE: Self = permanent(0x80);
    pub const CAPACITY_EXCEEDED: Self = Self(0x81);
    pub const NAMESPACE_NOT_READY: Self = Self(0x82);
    pub const RESERVATION_CONFLICT: Self = permanent(0x83);

    pub const EVENT_LIMIT_EXCEEDED: Self = permanent(0x105);
    pub const INVALID_LOG_PAGE: Self = permanent(0x109);
    pub const FEATURE_NOT_SAVEABLE: Self = permanent(0x10d);
    pub const INCOMPATIBLE_FORMAT: Self = permanent(0x180);
    pub const CONTROLLER_BUSY: Self = Self(0x181);
    pub const INVALID_CONNECT_PARAMETER: Self = permanent(0x182);
    /// The next two end with a command of the operator. Linux removes a disk after a permanent
    /// refusal.
    pub const NO_SUCH_SUBSYSTEM: Self = Self(0x182);
    pub const INVALID_HOST: Self = Self(0x184);
    pub const AUTHENTICATION_REQUIRED: Self = permanent(0x191);

    pub const WRITE_FAULT: Self = permanent(0x280);
    pub const UNRECOVERED_READ_ERROR: Self = permanent(0x281);
    pub const COMPARE_FAILURE: Self = permanent(0x285);
    pub const ACCESS_DENIED: Self = permanent(0x286);

    /// A host retries these two on another path.
    pub const PATH_ERROR: Self = Self(0x300);
    pub const PATH_INACCESSIBLE: Self = Self(0x302);

    /// The code and its type, which are equal for all targets.
    pub fn code(self) -> u16 {
        self.0 & 0x7ff
    }

    pub fn is_success(self) -> bool {
        self.code() == 0
    }

    pub fn may_retry(self) -> bool {
        self.0 & DO_NOT_RETRY == 0
    }
}

impl std::fmt::Debug for Status {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{:#x}", self.code())
    }
}
