//! The connect exchange of the legacy protocol: `ceph_msg_connect` and `ceph_msg_connect_reply`.

use types::EntityKind;
use types::enc::{Decode, Encode, Reader, Result};

/// In the flags of a request and of a reply: the session ends with its connection. The server decides.
const FLAG_LOSSY: u8 = 1;

/// The version of the protocol between clients and a service. Both ends must name the same one.
pub fn protocol_version(service: EntityKind) -> u32 {
    match service {
        EntityKind::Mon => 15,
        EntityKind::Osd => 24,
        _ => 0,
    }
}

/// A client's request. `authorizer_len` bytes follow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connect {
    pub features: u64,
    /// The client's [`EntityKind`].
    pub host_type: u32,
    pub connect_seq: u32,
    pub protocol_version: u32,
    /// A [`crate::auth::AuthMethod`], or 0 without an authorizer.
    pub authorizer_protocol: u32,
    pub authorizer_len: u32,
}

impl Connect {
    pub const BYTES: usize = 33;
}

impl Encode for Connect {
    fn encode(&self, out: &mut Vec<u8>) {
        self.features.encode(out);
        self.host_type.encode(out);
        GLOBAL_SEQ.encode(out);
        self.connect_seq.encode(out);
        self.protocol_version.encode(out);
        self.authorizer_protocol.encode(out);
        self.authorizer_len.encode(out);
        FLAG_LOSSY.encode(out);
    }
}

impl Decode for Connect {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (features, host_type) = (r.u64()?, r.u32()?);
        r.skip("global_seq", 4)?;
        let request = Self {
            features,
            host_type,
            connect_seq: r.u32()?,
            protocol_version: r.u32()?,
            authorizer_protocol: r.u32()?,
            authorizer_len: r.u32()?,
        };
        r.skip("flags", 1)?;
        Ok(request)
    }
}

/// Orders competing connections of one lossless session. Lossy sessions have no use for it.
const GLOBAL_SEQ: u32 = 1;

/// After every tag but `Ready`, the client may send another request on the same connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum ReplyTag {
    Ready = 1,
    BadProtocolVersion = 10,
    BadAuthorizer = 11,
    Features = 12,
    ChallengeAuthorizer = 16,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectReply {
    pub tag: ReplyTag,
    pub features: u64,
    /// One more than the request's. librados aborts on any other value.
    pub connect_seq: u32,
    pub protocol_version: u32,
    pub authorizer: Vec<u8>,
}

impl ConnectReply {
    /// Without the authorizer.
    pub const BYTES: usize = 26;
}

impl Encode for ConnectReply {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.tag as u8).encode(out);
        self.features.encode(out);
        GLOBAL_SEQ.encode(out);
        self.connect_seq.encode(out);
        self.protocol_version.encode(out);
        (self.authorizer.len() as u32).encode(out);
        FLAG_LOSSY.encode(out);
        out.extend_from_slice(&self.authorizer);
    }
}
