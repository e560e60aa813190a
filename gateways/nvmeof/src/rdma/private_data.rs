//! What a host and a target exchange through rdma_cm before a queue exists.
//!
//! ```text
//! request, 32 bytes: format (0), queue ID, size of the host's receive queue, size of its send queue less one
//! accept,  32 bytes: format (0), size of the target's receive queue
//! reject,   4 bytes: format (0), status
//! ```
//!
//! Each field has two bytes. The Connect command names the queue again, and is the one that is checked.

use super::READS_MAX;
use crate::flow::QUEUE_ENTRIES_MAX;
use crate::spec::Fields;

const BYTES: usize = 32;

#[derive(Debug, Clone, Copy)]
pub enum Rejection {
    Length = 1,
    Format = 2,
    SendQueueSize = 4,
    ReceiveQueueSize = 5,
    NoResources = 6,
    /// The host serves no RDMA READs.
    Reads = 7,
}

impl Rejection {
    pub fn encode(self) -> [u8; 4] {
        [0, 0, self as u8, 0]
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Terms {
    pub entries: u16,
    pub reads: u8,
}

impl Terms {
    /// The fabric may pad the request. `reads` is the number of RDMA READs that the host serves at a time.
    pub fn decode(request: &[u8], reads: u8) -> Result<Self, Rejection> {
        let request = request.get(..BYTES).ok_or(Rejection::Length)?;
        match (request.u16_at(0), request.u16_at(4), request.u16_at(6), reads) {
            (1.., ..) => Err(Rejection::Format),
            (_, 0, ..) => Err(Rejection::ReceiveQueueSize),
            (_, _, 0, _) => Err(Rejection::SendQueueSize),
            (.., 0) => Err(Rejection::Reads),
            (_, _, last, _) => Ok(Self {
                entries: last.saturating_add(1).min(QUEUE_ENTRIES_MAX as u16),
                reads: reads.min(READS_MAX),
            }),
        }
    }

    pub fn encode(self) -> [u8; BYTES] {
        let mut accept = [0; BYTES];
        accept.set(2, self.entries.to_le_bytes());
        accept
    }
}
