//! Decodes PDUs. Their data remains a slice of the receive buffer.

use super::pdu::{
    COMMON_BYTES, DIGEST_BYTES, Data, Digests, Fault, Init, Payload, Pdu, digest, flag,
    header_bytes, kind,
};
use crate::spec::{Command, Completion, Fields};
use bytes::{Buf, Bytes, BytesMut};
use std::ops::Range;
use types::node::ReceiveMemory;

/// A buffer for the rest of a small PDU has this size, so that the following PDUs fit too.
const ROOM_BYTES_MIN: usize = 32 << 10;
/// The most bytes of the offending header that a termination request quotes.
pub(super) const QUOTE_BYTES_MAX: usize = 128;

#[derive(Debug, Default)]
pub struct Reader {
    pub digests: Digests,
    /// The length that the buffer must reach for the next step.
    needed: usize,
}

impl Reader {
    /// Takes the next PDU from `buf`, or returns `None` if it is incomplete. The data of a capsule may have
    /// `capsule_max` bytes, and that of another PDU `data_max`. After a fault, `buf` begins with the PDU.
    pub fn next(
        &mut self,
        buf: &mut BytesMut,
        capsule_max: usize,
        data_max: usize,
    ) -> Result<Option<Pdu>, Fault> {
        self.needed = COMMON_BYTES;
        if buf.len() < self.needed {
            return Ok(None);
        }
        let (kind, total) = (buf[0], buf.u32_at(4) as usize);
        let header = header_bytes(kind).ok_or(Fault::InvalidField(0))?;
        if usize::from(buf[2]) != header {
            return Err(Fault::InvalidField(2));
        }
        let digests = if kind < kind::COMMAND { Digests::default() } else { self.digests };
        self.needed = header + if digests.header { DIGEST_BYTES } else { 0 };
        if total < self.needed {
            return Err(Fault::InvalidField(4));
        }
        if digests.header != (buf[1] & flag::HEADER_DIGEST != 0) {
            return Err(Fault::InvalidField(1));
        }
        if buf.len() < self.needed {
            return Ok(None);
        }
        if digests.header && buf.u32_at(header) != digest(&buf[..header]) {
            return Err(Fault::HeaderDigest(buf.u32_at(header)));
        }
        let data = data_range(buf, self.needed, digests.data)?;
        match kind {
            kind::COMMAND if data.len() > capsule_max => return Err(Fault::LimitExceeded),
            kind::HOST_DATA | kind::CONTROLLER_DATA if data.len() > data_max => {
                return Err(Fault::LimitExceeded);
            }
            kind::HOST_DATA | kind::CONTROLLER_DATA
                if data.is_empty() || data.len() != buf.u32_at(16) as usize =>
            {
                return Err(Fault::InvalidField(16));
            }
            _ => {}
        }
        self.needed = total;
        if buf.len() < total {
            return Ok(None);
        }
        let mut pdu = decode_header(buf)?;
        match &mut pdu {
            Pdu::Command(_, payload)
            | Pdu::HostData(Data { payload, .. })
            | Pdu::ControllerData(Data { payload, .. })
                if !data.is_empty() =>
            {
                payload.is_intact =
                    !digests.data || buf.u32_at(data.end) == digest(&buf[data.clone()]);
                buf.advance(data.start);
                payload.bytes = buf.split_to(data.len()).freeze();
                buf.advance(total - data.end);
            }
            _ => buf.advance(total),
        }
        Ok(Some(pdu))
    }

    /// Returns the buffer for the next receive, given what [`Reader::next`] has left.
    pub fn room(&self, rest: BytesMut, memory: &dyn ReceiveMemory) -> BytesMut {
        if rest.is_empty() || rest.capacity() >= self.needed {
            return rest;
        }
        let mut room = match self.needed {
            ..ROOM_BYTES_MIN => BytesMut::with_capacity(ROOM_BYTES_MIN),
            needed => memory.room(needed, 0),
        };
        room.extend_from_slice(&rest);
        room
    }
}

/// Where the data of a PDU lies, whose header and header digest end at `header_end`.
fn data_range(pdu: &[u8], header_end: usize, has_digest: bool) -> Result<Range<usize>, Fault> {
    let (start, total) = (usize::from(pdu[3]), pdu.u32_at(4) as usize);
    match pdu[0] {
        _ if total == header_end => Ok(total..total),
        kind::HOST_TERMINATE | kind::CONTROLLER_TERMINATE
            if total <= header_end + QUOTE_BYTES_MAX =>
        {
            Ok(header_end..total)
        }
        kind::COMMAND | kind::HOST_DATA | kind::CONTROLLER_DATA => {
            if has_digest != (pdu[1] & flag::DATA_DIGEST != 0) {
                return Err(Fault::InvalidField(1));
            }
            let end = total - if has_digest { DIGEST_BYTES } else { 0 };
            if (header_end..end).contains(&start) {
                Ok(start..end)
            } else {
                Err(Fault::InvalidField(3))
            }
        }
        _ => Err(Fault::InvalidField(4)),
    }
}

/// Decodes a header whose type and length are valid. The payload of the result is empty.
fn decode_header(header: &[u8]) -> Result<Pdu, Fault> {
    let fault = || Fault::decode(header.u16_at(8), header.u32_at(10));
    let (id, tag, offset) = (header.u16_at(8), header.u16_at(10), header.u32_at(12));
    let data = || Data {
        id,
        tag,
        offset,
        is_last: header[1] & flag::LAST != 0,
        is_success: header[1] & flag::SUCCESS != 0,
        payload: Payload::from(Bytes::new()),
    };
    let fields = &header[COMMON_BYTES..];
    Ok(match header[0] {
        kind::INIT_REQUEST => Pdu::InitRequest(decode_init(header)?),
        kind::INIT_RESPONSE => Pdu::InitResponse(decode_init(header)?),
        kind::HOST_TERMINATE => Pdu::HostTerminate(fault()),
        kind::CONTROLLER_TERMINATE => Pdu::ControllerTerminate(fault()),
        kind::COMMAND => {
            let command = Command(*fields.first_chunk().expect("the header is complete"));
            Pdu::Command(command, Bytes::new().into())
        }
        kind::RESPONSE => {
            Pdu::Response(Completion::decode(fields.first_chunk().expect("the header is complete")))
        }
        kind::HOST_DATA => Pdu::HostData(data()),
        kind::CONTROLLER_DATA => Pdu::ControllerData(data()),
        _ => Pdu::Ready { id, tag, offset, len: header.u32_at(16) },
    })
}

fn decode_init(header: &[u8]) -> Result<Init, Fault> {
    if header.u16_at(8) != 0 {
        return Err(Fault::Unsupported(8));
    }
    if header[10] > 31 {
        return Err(Fault::InvalidField(10));
    }
    Ok(Init {
        digests: Digests { header: header[11] & 1 != 0, data: header[11] & 2 != 0 },
        alignment: (header[10] + 1) * 4,
        limit: header.u32_at(12),
    })
}
