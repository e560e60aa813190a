//! Encodes PDUs. Headers share one buffer, and data is sent from the buffer that it is in.

use super::pdu::{
    COMMON_BYTES, DIGEST_BYTES, Data, Digests, Fault, Init, Pdu, digest, flag, header_bytes, kind,
};
use super::reader::QUOTE_BYTES_MAX;
use crate::spec::{Command, Fields};
use bytes::{BufMut, Bytes, BytesMut};

/// The size of a buffer for headers.
const HEADERS_BYTES: usize = 4096;
/// The most bytes that one PDU adds to it.
const HEADER_BYTES_MAX: usize = 256;

#[derive(Debug, Default)]
pub struct Writer {
    digests: Digests,
    /// Data begins at a multiple of this many bytes, unless it is 0.
    alignment: usize,
    /// The bytes behind `parts`.
    tail: BytesMut,
    parts: Vec<Bytes>,
    written: u64,
}

impl Writer {
    /// Follows what the other end has asked for in its first PDU.
    pub fn agree(&mut self, init: Init) {
        (self.digests, self.alignment) = (init.digests, init.alignment.into());
    }

    /// The number of bytes that were written to the connection so far.
    pub fn written(&self) -> u64 {
        self.written
    }

    pub fn is_empty(&self) -> bool {
        self.tail.is_empty() && self.parts.is_empty()
    }

    /// Takes what has to be sent.
    pub fn take(&mut self) -> Vec<Bytes> {
        self.cut();
        std::mem::take(&mut self.parts)
    }

    pub fn write(&mut self, pdu: Pdu) {
        match pdu {
            Pdu::InitRequest(init) => self.init(kind::INIT_REQUEST, init),
            Pdu::InitResponse(init) => self.init(kind::INIT_RESPONSE, init),
            Pdu::HostTerminate(fault) => self.terminate(kind::HOST_TERMINATE, fault, &[]),
            Pdu::ControllerTerminate(fault) => self.refuse(fault, &[]),
            Pdu::Command(Command(command), payload) => {
                self.frame(kind::COMMAND, 0, &command, payload.bytes);
            }
            Pdu::Response(completion) => {
                self.frame(kind::RESPONSE, 0, &completion.encode(), Bytes::new());
            }
            Pdu::HostData(data) => self.data(kind::HOST_DATA, data),
            Pdu::ControllerData(data) => self.data(kind::CONTROLLER_DATA, data),
            Pdu::Ready { id, tag, offset, len } => {
                self.frame(kind::READY, 0, &transfer(id, tag, offset, len), Bytes::new());
            }
        }
    }

    /// Writes a controller's termination request, which quotes the header at the start of `offending`.
    pub fn refuse(&mut self, fault: Fault, offending: &[u8]) {
        let header = offending.first().and_then(|kind| header_bytes(*kind));
        let len = header.unwrap_or(COMMON_BYTES).min(QUOTE_BYTES_MAX).min(offending.len());
        self.terminate(kind::CONTROLLER_TERMINATE, fault, &offending[..len]);
    }

    fn init(&mut self, kind: u8, init: Init) {
        let mut fields = [0; 120];
        fields[2] = (init.alignment / 4).saturating_sub(1);
        fields[3] = u8::from(init.digests.header) | u8::from(init.digests.data) << 1;
        fields.set(4, init.limit.to_le_bytes());
        self.plain(kind, &fields, &[]);
    }

    fn terminate(&mut self, kind: u8, fault: Fault, quote: &[u8]) {
        let (mut fields, (status, information)) = ([0; 16], fault.encode());
        fields.set(0, status.to_le_bytes());
        fields.set(2, information.to_le_bytes());
        self.plain(kind, &fields, quote);
    }

    fn data(&mut self, kind: u8, data: Data) {
        let fields = transfer(data.id, data.tag, data.offset, data.payload.bytes.len() as u32);
        let last = if data.is_last { flag::LAST } else { 0 };
        let success = if data.is_success { flag::SUCCESS } else { 0 };
        self.frame(kind, last | success, &fields, data.payload.bytes);
    }

    /// Writes a PDU of a type that never has digests.
    fn plain(&mut self, kind: u8, fields: &[u8], quote: &[u8]) {
        let header = COMMON_BYTES + fields.len();
        self.common([kind, 0, header as u8, 0], header + quote.len());
        self.tail.put_slice(fields);
        self.tail.put_slice(quote);
    }

    fn frame(&mut self, kind: u8, mut flags: u8, fields: &[u8], data: Bytes) {
        let header = COMMON_BYTES + fields.len();
        let (mut offset, mut total) = (0, header);
        if self.digests.header {
            (flags, total) = (flags | flag::HEADER_DIGEST, total + DIGEST_BYTES);
        }
        let mut padding = 0;
        if !data.is_empty() {
            offset = total.next_multiple_of(self.alignment.max(1));
            (padding, total) = (offset - total, offset + data.len());
            if self.digests.data {
                (flags, total) = (flags | flag::DATA_DIGEST, total + DIGEST_BYTES);
            }
        }
        self.common([kind, flags, header as u8, offset as u8], total);
        self.tail.put_slice(fields);
        if self.digests.header {
            let sum = digest(&self.tail[self.tail.len() - header..]);
            self.tail.put_u32_le(sum);
        }
        if !data.is_empty() {
            self.tail.put_bytes(0, padding);
            self.cut();
            if self.digests.data {
                self.tail.put_u32_le(digest(&data));
            }
            self.parts.push(data);
        }
    }

    fn common(&mut self, start: [u8; 4], total: usize) {
        if self.tail.capacity() - self.tail.len() < HEADER_BYTES_MAX {
            self.tail.reserve(HEADERS_BYTES);
        }
        self.tail.put_slice(&start);
        self.tail.put_u32_le(total as u32);
        self.written += total as u64;
    }

    fn cut(&mut self) {
        if !self.tail.is_empty() {
            self.parts.push(self.tail.split().freeze());
        }
    }
}

/// The fields that R2T and data PDUs share.
fn transfer(id: u16, tag: u16, offset: u32, len: u32) -> [u8; 16] {
    let mut fields = [0; 16];
    fields.set(0, id.to_le_bytes());
    fields.set(2, tag.to_le_bytes());
    fields.set(4, offset.to_le_bytes());
    fields.set(8, len.to_le_bytes());
    fields
}
