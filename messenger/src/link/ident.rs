//! Payloads of the frames that name a session (docs/ceph-protocol.md section 2).

use types::enc::{Decode, Encode};
use types::{EntityAddr, EntityAddrVec};

/// Flag in IDENT: the session dies with its connection.
pub const FLAG_LOSSY: u64 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ClientIdent {
    pub addrs: EntityAddrVec,
    pub target: EntityAddr,
    /// -1 to monitors, a client's global id to OSDs, a daemon's number.
    pub num: i64,
    pub global_seq: u64,
    pub supported: u64,
    pub required: u64,
    pub flags: u64,
    pub cookie: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ServerIdent {
    pub addrs: EntityAddrVec,
    pub num: i64,
    pub global_seq: u64,
    pub supported: u64,
    pub required: u64,
    pub flags: u64,
    pub cookie: u64,
}

/// SESSION_RECONNECT. The client cookie is the dialling end's, the server cookie the other's.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Reconnect {
    pub addrs: EntityAddrVec,
    pub client_cookie: u64,
    pub server_cookie: u64,
    pub global_seq: u64,
    pub connect_seq: u64,
    /// Last message that the dialling end received.
    pub seq: u64,
}
