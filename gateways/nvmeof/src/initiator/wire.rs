//! The host's end of one NVMe/TCP connection: it sends commands with their data, and collects the replies.

use crate::spec::{Command, Completion, Status};
use crate::tcp::pdu::{Data, Digests, Fault, Init, Pdu};
use crate::tcp::{Reader, Writer};
use bytes::{Bytes, BytesMut};
use types::node::Heap;

/// Every admin queue takes this much data in a capsule, and so does Connect on an I/O queue.
pub const ADMIN_CAPSULE_BYTES: usize = 8 << 10;
/// The most data that is accepted in one PDU.
const DATA_BYTES_MAX: usize = 64 << 20;

/// What has arrived on a connection.
pub enum Arrival {
    Initialised,
    Completed(Completion, Bytes),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    #[error("the target has broken the protocol: {0}")]
    Protocol(#[from] Fault),
    #[error("the target has terminated the connection: {0}")]
    Terminated(Fault),
    #[error("data from the target has a wrong digest")]
    DataDigest,
}

/// A command in flight.
struct Slot {
    /// The data that the target may still ask for.
    outgoing: Bytes,
    incoming: Vec<Bytes>,
    expected_len: usize,
}

pub struct Wire {
    reader: Reader,
    pub writer: Writer,
    /// The most data in a capsule, and in a data PDU.
    pub capsule_bytes_max: usize,
    pdu_bytes_max: usize,
    /// By command ID.
    slots: Vec<Option<Slot>>,
    free_ids: Vec<u16>,
}

impl Wire {
    pub fn new(digests: Digests) -> Self {
        let mut writer = Writer::default();
        writer.write(Pdu::InitRequest(Init { digests, alignment: 4, limit: 0 }));
        Self {
            reader: Reader::default(),
            writer,
            capsule_bytes_max: ADMIN_CAPSULE_BYTES,
            pdu_bytes_max: 0,
            slots: Vec::new(),
            free_ids: Vec::new(),
        }
    }

    /// Sends a command and returns its ID. A command that reads has its length set already.
    pub fn submit(&mut self, mut command: Command, data: Bytes) -> u16 {
        let id = self.free_ids.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u16 - 1
        });
        let is_in_capsule = data.len() <= self.capsule_bytes_max;
        let expected_len = if data.is_empty() { command.data_len() } else { 0 };
        if !data.is_empty() {
            command = command.with_data(data.len(), is_in_capsule);
        }
        let (capsule, outgoing) =
            if is_in_capsule { (data, Bytes::new()) } else { (Bytes::new(), data) };
        self.slots[usize::from(id)] = Some(Slot { outgoing, incoming: Vec::new(), expected_len });
        self.writer.write(Pdu::Command(command.with_id(id), capsule.into()));
        id
    }

    /// Takes PDUs from `buf` until one concerns the caller.
    pub fn receive(&mut self, buf: &mut BytesMut) -> Result<Option<Arrival>, WireError> {
        while let Some(pdu) = self.reader.next(buf, 0, DATA_BYTES_MAX)? {
            let completion = match pdu {
                Pdu::InitResponse(init) if self.pdu_bytes_max == 0 => {
                    (self.reader.digests, self.pdu_bytes_max) =
                        (init.digests, init.limit.max(1) as usize);
                    self.writer.agree(init);
                    return Ok(Some(Arrival::Initialised));
                }
                Pdu::Ready { id, tag, offset, len } => {
                    self.send_data(id, tag, offset as usize, len as usize)?;
                    continue;
                }
                Pdu::ControllerData(data) => match self.on_data(data)? {
                    Some(completion) => completion,
                    None => continue,
                },
                Pdu::Response(completion) => completion,
                Pdu::ControllerTerminate(fault) => return Err(WireError::Terminated(fault)),
                _ => return Err(Fault::Sequence.into()),
            };
            return self.complete(completion).map(Some);
        }
        Ok(None)
    }

    pub fn room(&self, rest: BytesMut) -> BytesMut {
        self.reader.room(rest, &Heap)
    }

    fn slot(&mut self, id: u16) -> Result<&mut Slot, Fault> {
        self.slots.get_mut(usize::from(id)).and_then(Option::as_mut).ok_or(Fault::Sequence)
    }

    fn send_data(&mut self, id: u16, tag: u16, offset: usize, len: usize) -> Result<(), Fault> {
        let (data, end) = (self.slot(id)?.outgoing.clone(), offset + len);
        if end > data.len() {
            return Err(Fault::OutOfRange);
        }
        for start in (offset..end).step_by(self.pdu_bytes_max.max(1)) {
            let stop = end.min(start + self.pdu_bytes_max);
            let (offset, payload) = (start as u32, data.slice(start..stop).into());
            self.writer.write(Pdu::HostData(Data {
                id,
                tag,
                offset,
                is_last: stop == end,
                is_success: false,
                payload,
            }));
        }
        Ok(())
    }

    /// Returns the completion that the PDU implies, if it does.
    fn on_data(&mut self, data: Data) -> Result<Option<Completion>, WireError> {
        let slot = self.slot(data.id)?;
        let received: usize = slot.incoming.iter().map(Bytes::len).sum();
        if data.offset as usize != received
            || received + data.payload.bytes.len() > slot.expected_len
        {
            return Err(Fault::OutOfRange.into());
        }
        if !data.payload.is_intact {
            return Err(WireError::DataDigest);
        }
        slot.incoming.push(data.payload.bytes);
        let head = Completion::NO_FLOW_CONTROL;
        Ok(data.is_success.then_some(Completion {
            result: 0,
            head,
            queue: 0,
            id: data.id,
            status: Status::SUCCESS,
        }))
    }

    fn complete(&mut self, completion: Completion) -> Result<Arrival, WireError> {
        let mut parts = std::mem::take(&mut self.slot(completion.id)?.incoming);
        self.slots[usize::from(completion.id)] = None;
        self.free_ids.push(completion.id);
        let data = if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() };
        Ok(Arrival::Completed(completion, data))
    }
}
