//! The target's end of a connection.

use super::pdu::{Data, Fault, Init, Payload, Pdu};
use super::{Reader, Writer};
use crate::flow::{CAPSULE_DATA_MAX, Charge, QUEUE_ENTRIES_MAX, Response, TRANSFER_BYTES_MAX};
use crate::spec::{Command, Completion, Direction, Sgl, Status};
use bytes::{Bytes, BytesMut};
use std::collections::{BTreeMap, VecDeque};
use types::node::ReceiveMemory;

/// A host that obeys its queue size never has this many responses to read, so the connection is not read beyond it.
const UNSENT_RESPONSES_MAX: usize = 2 * QUEUE_ENTRIES_MAX;

/// What a connection passes on to its queue.
pub enum Arrival {
    /// A command, and the data in its capsule.
    Command(Command, Result<Bytes, Status>),
    /// All the data that was fetched for a command.
    Data(Command, Result<Bytes, Status>),
    /// The host has ended the connection.
    Terminated(Fault),
}

/// Tags wrap. One that is in use is skipped, and a host sends nothing for a transfer that has
/// ended.
struct NextTag(u16);

impl Default for NextTag {
    fn default() -> Self {
        Self(types::bound::counter_start(u16::MAX.into()) as u16)
    }
}

#[derive(Default)]
pub struct Connection {
    reader: Reader,
    writer: Writer,
    is_initialised: bool,
    /// The open R2Ts, by their tags.
    transfers: BTreeMap<u16, Transfer>,
    next_tag: NextTag,
    /// The memory of each response, and the position in the stream at which it is free.
    unsent: VecDeque<(u64, Option<Charge>)>,
    sent: u64,
    /// The receive buffer, while the connection is not read.
    paused: Option<BytesMut>,
}

struct Transfer {
    command: Command,
    /// The data so far, if it comes in several PDUs.
    data: BytesMut,
    is_intact: bool,
}

impl Connection {
    /// Takes PDUs from `buf` until one concerns the queue. After a fault, the connection must be closed.
    pub fn receive(&mut self, buf: &mut BytesMut) -> Result<Option<Arrival>, Fault> {
        self.next_arrival(buf).inspect_err(|fault| {
            // A fault in the order of PDUs is found after the PDU was taken from the buffer.
            let is_at_start = !matches!(fault, Fault::Sequence | Fault::OutOfRange);
            self.writer.refuse(*fault, if is_at_start { buf } else { &[] });
        })
    }

    fn next_arrival(&mut self, buf: &mut BytesMut) -> Result<Option<Arrival>, Fault> {
        loop {
            // Memory for a large PDU is only allocated for a host that was asked for data.
            let data_max =
                if self.transfers.is_empty() { CAPSULE_DATA_MAX } else { TRANSFER_BYTES_MAX };
            let Some(pdu) = self.reader.next(buf, CAPSULE_DATA_MAX, data_max)? else {
                return Ok(None);
            };
            let arrival = match (pdu, self.is_initialised) {
                (Pdu::InitRequest(init), false) => {
                    self.initialise(init);
                    None
                }
                (Pdu::Command(command, payload), true) => {
                    Some(Arrival::Command(command, capsule_data(&command, payload)))
                }
                (Pdu::HostData(data), true) => self.on_data(data)?,
                (Pdu::HostTerminate(fault), _) => Some(Arrival::Terminated(fault)),
                _ => return Err(Fault::Sequence),
            };
            if arrival.is_some() {
                return Ok(arrival);
            }
        }
    }

    fn initialise(&mut self, init: Init) {
        let limit = TRANSFER_BYTES_MAX as u32;
        self.writer.write(Pdu::InitResponse(Init { alignment: 4, limit, ..init }));
        self.writer.agree(init);
        (self.reader.digests, self.is_initialised) = (init.digests, true);
    }

    fn on_data(&mut self, data: Data) -> Result<Option<Arrival>, Fault> {
        let transfer = self.transfers.get_mut(&data.tag).filter(|t| t.command.id() == data.id);
        let transfer = transfer.ok_or(Fault::Sequence)?;
        let (len, mut bytes) = (transfer.command.data_len(), data.payload.bytes);
        if data.offset as usize != transfer.data.len() || bytes.len() > len - transfer.data.len() {
            return Err(Fault::OutOfRange);
        }
        transfer.is_intact &= data.payload.is_intact;
        if bytes.len() < len {
            transfer.data.reserve(len - transfer.data.len());
            transfer.data.extend_from_slice(&bytes);
            if transfer.data.len() < len {
                return Ok(None);
            }
            bytes = transfer.data.split().freeze();
        }
        let payload = Payload { bytes, is_intact: transfer.is_intact };
        let command = transfer.command;
        self.transfers.remove(&data.tag);
        Ok(Some(Arrival::Data(command, verified(payload))))
    }

    /// Returns the buffer for the next receive, unless the host has to read its responses first.
    pub fn room(&mut self, rest: BytesMut, memory: &dyn ReceiveMemory) -> Option<BytesMut> {
        self.paused = Some(self.reader.room(rest, memory));
        self.resume()
    }

    fn resume(&mut self) -> Option<BytesMut> {
        self.paused.take_if(|_| self.unsent.len() < UNSENT_RESPONSES_MAX)
    }

    /// Frees the memory of the responses that were sent. Returns a receive buffer if the connection is read again.
    pub fn on_sent(&mut self, bytes: usize) -> Option<BytesMut> {
        self.sent += bytes as u64;
        while self.unsent.front().is_some_and(|(end, _)| *end <= self.sent) {
            self.unsent.pop_front();
        }
        self.resume()
    }

    /// Asks the host for all data of a command.
    pub fn fetch(&mut self, command: Command) {
        // A queue has far fewer commands than there are tags.
        while self.transfers.contains_key(&self.next_tag.0) {
            self.next_tag.0 = self.next_tag.0.wrapping_add(1);
        }
        let (tag, len) = (self.next_tag.0, command.data_len() as u32);
        self.next_tag.0 = tag.wrapping_add(1);
        self.transfers.insert(tag, Transfer { command, data: BytesMut::new(), is_intact: true });
        self.writer.write(Pdu::Ready { id: command.id(), tag, offset: 0, len });
    }

    pub fn respond(&mut self, Response { completion, data, charge, .. }: Response) {
        let is_implied = !data.is_empty()
            && completion.result == 0
            && completion.head == Completion::NO_FLOW_CONTROL;
        if !data.is_empty() {
            let (id, payload) = (completion.id, data.into());
            let data =
                Data { id, tag: 0, offset: 0, is_last: true, is_success: is_implied, payload };
            self.writer.write(Pdu::ControllerData(data));
        }
        if !is_implied {
            self.writer.write(Pdu::Response(completion));
        }
        self.unsent.push_back((self.writer.written(), charge));
    }

    pub fn has_output(&self) -> bool {
        !self.writer.is_empty()
    }

    pub fn take_output(&mut self) -> Vec<Bytes> {
        self.writer.take()
    }
}

fn capsule_data(command: &Command, payload: Payload) -> Result<Bytes, Status> {
    match command.sgl() {
        Sgl::Keyed { .. } if command.direction() != Direction::None => {
            Err(Status::INVALID_SGL_TYPE)
        }
        _ => verified(payload),
    }
}

fn verified(payload: Payload) -> Result<Bytes, Status> {
    if payload.is_intact { Ok(payload.bytes) } else { Err(Status::TRANSIENT_TRANSPORT_ERROR) }
}
