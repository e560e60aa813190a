//! The Connect command, which is the first on every queue.

use super::{Command, Fields, Status, fabrics};
use bytes::Bytes;
use nvmeof_config::NQN_BYTES_MAX;

const DATA_BYTES: usize = 1024;
const NO_FLOW_CONTROL: u8 = 1 << 2;

/// The two ends of an association. All of its queues name the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub subsystem: String,
    pub host: String,
    pub host_id: [u8; 16],
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connect {
    pub identity: Identity,
    /// [`Connect::NEW_CONTROLLER`] for an admin queue.
    pub controller: u16,
    /// The admin queue is 0.
    pub queue: u16,
    pub entries: u32,
    pub has_flow_control: bool,
    /// 0 turns keep-alive off.
    pub keep_alive_ms: u32,
}

impl Connect {
    pub const NEW_CONTROLLER: u16 = 0xffff;
    /// A flag in the result, beside the controller's ID.
    pub const MUST_AUTHENTICATE: u64 = 1 << 17;

    /// The results that name an invalid parameter: its offset, and in bit 16 whether that is in the data.
    pub const BAD_QUEUE: u64 = 42;
    pub const BAD_ENTRIES: u64 = 44;
    pub const BAD_CONTROLLER: u64 = 1 << 16 | 16;
    pub const BAD_SUBSYSTEM: u64 = 1 << 16 | 256;
    pub const BAD_HOST: u64 = 1 << 16 | 512;

    /// The error is the status and the result of the completion.
    pub fn decode(command: &Command, data: &[u8]) -> Result<Self, (Status, u64)> {
        if command.0.u16_at(40) != 0 {
            return Err((Status::INCOMPATIBLE_FORMAT, 0));
        }
        if data.len() != DATA_BYTES {
            return Err((Status::INVALID_SGL_LENGTH, 0));
        }
        let name = |at, result| nqn(&data[at..]).ok_or((Status::INVALID_CONNECT_PARAMETER, result));
        Ok(Self {
            identity: Identity {
                subsystem: name(256, Self::BAD_SUBSYSTEM)?,
                host: name(512, Self::BAD_HOST)?,
                host_id: super::array(data, 0),
            },
            controller: data.u16_at(16),
            queue: command.0.u16_at(42),
            entries: u32::from(command.0.u16_at(44)) + 1,
            has_flow_control: command.0[46] & NO_FLOW_CONTROL == 0,
            keep_alive_ms: command.dword(12),
        })
    }

    pub fn encode(&self) -> (Command, Bytes) {
        let mut command = Command::fabrics(fabrics::CONNECT).with_dword(12, self.keep_alive_ms);
        command.0.set(42, self.queue.to_le_bytes());
        command.0.set(44, (self.entries.saturating_sub(1) as u16).to_le_bytes());
        command.0[46] = if self.has_flow_control { 0 } else { NO_FLOW_CONTROL };
        let mut data = vec![0; DATA_BYTES];
        data.set(0, self.identity.host_id);
        data.set(16, self.controller.to_le_bytes());
        for (at, name) in [(256, &self.identity.subsystem), (512, &self.identity.host)] {
            data.set(at, &name.as_bytes()[..name.len().min(NQN_BYTES_MAX)]);
        }
        (command, data.into())
    }
}

/// Control characters are refused, because the name appears in logs. It may be empty, as the host's is in SPDK's perf.
fn nqn(field: &[u8]) -> Option<String> {
    let len = field.iter().take(NQN_BYTES_MAX + 1).position(|byte| *byte == 0)?;
    let name = std::str::from_utf8(&field[..len]).ok()?;
    (!name.contains(char::is_control)).then(|| name.to_owned())
}
