//! The payloads of notifications on an image's header, and of their replies (`NotifyMessage`, `ResponseMessage`).

use crate::calls::features;
use crate::calls::snapshots::Kind;
use crate::name::Name;
use bytes::Bytes;
use objecter::class_input as fields;
use types::enc::{self, versioned};
use types::{Decode, Encode, PoolId, Reader};

/// The version of Ceph 16, in which every request has an ID.
const VERSION: u8 = 7;
/// A flag of a snapshot request, with which deep copies write the snapshot's object map themselves.
const SKIP_OBJECT_MAP: u64 = 1;

/// A client that has the image open: its global ID, and the cookie of its watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
pub struct ClientId {
    pub client: u64,
    pub watch: u64,
}

/// Identifies a request to the lock's owner (`AsyncRequestId`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct RequestId {
    pub client: ClientId,
    pub number: u64,
}

/// A change of an image as a whole, which only the owner of its exclusive lock may make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    Flatten,
    Resize {
        size: u64,
        may_shrink: bool,
    },
    CreateSnapshot {
        name: String,
    },
    /// Removes a user's or a group's snapshot, or one that was kept only for its clones.
    RemoveSnapshot {
        name: String,
        kind: Kind,
    },
    Features {
        bits: u64,
        enable: bool,
    },
    RebuildObjectMap,
    /// Fills a migration's target.
    Migrate,
    Rename {
        name: String,
    },
    /// Sets a key, or removes it if there is no value.
    Metadata {
        key: String,
        value: Option<String>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// The lock has a new owner.
    Acquired(ClientId),
    Released(ClientId),
    /// The client requests the lock.
    Request(ClientId),
    /// The header has changed.
    Header,
    /// A request that the owner run this operation.
    Perform(RequestId, Operation),
    /// The progress of a request.
    Progress {
        id: RequestId,
        done: u64,
        total: u64,
    },
    /// The result of a request: 0 or a negative errno.
    Complete {
        id: RequestId,
        result: i32,
    },
    /// A request that all clients pause their writes for a snapshot.
    Quiesce(RequestId),
    Unquiesce(RequestId),
    /// Asks whether the client could follow the image, or its parent, to these pools. librbd does
    /// not have this message, nor the next.
    MayMove {
        pools: Vec<PoolId>,
        namespace: String,
        is_parent: bool,
    },
    /// The client has made the image the source of a migration.
    Moved(ClientId),
    /// A request that is not implemented here. It is never sent.
    Other,
}

mod op {
    pub const ACQUIRED: u32 = 0;
    pub const RELEASED: u32 = 1;
    pub const REQUEST: u32 = 2;
    pub const HEADER: u32 = 3;
    pub const PROGRESS: u32 = 4;
    pub const COMPLETE: u32 = 5;
    pub const FLATTEN: u32 = 6;
    pub const RESIZE: u32 = 7;
    pub const SNAP_CREATE: u32 = 8;
    pub const SNAP_REMOVE: u32 = 9;
    pub const REBUILD_OBJECT_MAP: u32 = 10;
    pub const RENAME: u32 = 14;
    pub const UPDATE_FEATURES: u32 = 15;
    pub const MIGRATE: u32 = 16;
    pub const QUIESCE: u32 = 18;
    pub const UNQUIESCE: u32 = 19;
    pub const METADATA_UPDATE: u32 = 20;
    pub const MAY_MOVE: u32 = 1000;
    pub const MOVED: u32 = 1001;
}

impl Message {
    pub fn encode(&self) -> Bytes {
        let body = match self {
            Self::Acquired(id) => fields![op::ACQUIRED, id.client, id.watch],
            Self::Released(id) => fields![op::RELEASED, id.client, id.watch],
            // The request is not forced, so the owner may refuse it.
            Self::Request(id) => fields![op::REQUEST, id.client, id.watch, false],
            Self::Header => fields![op::HEADER],
            Self::Perform(id, operation) => encode_request(*id, operation),
            Self::Progress { id, done, total } => fields![op::PROGRESS, *id, *done, *total],
            Self::Complete { id, result } => fields![op::COMPLETE, *id, *result],
            Self::Quiesce(id) => fields![op::QUIESCE, *id],
            Self::Unquiesce(id) => fields![op::UNQUIESCE, *id],
            Self::MayMove { pools, namespace, is_parent } => {
                fields![op::MAY_MOVE, *pools, *namespace, *is_parent]
            }
            Self::Moved(id) => fields![op::MOVED, id.client, id.watch],
            Self::Other => unreachable!("it is only received"),
        };
        let mut out = Vec::new();
        versioned(&mut out, VERSION, 1, |out| out.extend(body));
        out.into()
    }

    pub fn decode(payload: &[u8]) -> enc::Result<Self> {
        // Clients that predate the exclusive lock send no payload.
        if payload.is_empty() {
            return Ok(Self::Header);
        }
        let (version, mut r) = Reader::new(payload).versioned("NotifyMessage", VERSION)?;
        let op = r.u32()?;
        let mut client = || match version {
            0 | 1 => Ok(ClientId::default()),
            _ => Ok(ClientId { client: r.u64()?, watch: r.u64()? }),
        };
        Ok(match op {
            op::ACQUIRED => Self::Acquired(client()?),
            op::RELEASED => Self::Released(client()?),
            op::REQUEST => Self::Request(client()?),
            op::MOVED => Self::Moved(client()?),
            op::HEADER => Self::Header,
            op::MAY_MOVE => {
                Self::MayMove { pools: r.get()?, namespace: r.get()?, is_parent: r.bool()? }
            }
            op::PROGRESS => Self::Progress { id: r.get()?, done: r.u64()?, total: r.u64()? },
            op::COMPLETE => Self::Complete { id: r.get()?, result: r.i32()? },
            op::QUIESCE => Self::Quiesce(r.get()?),
            op::UNQUIESCE => Self::Unquiesce(r.get()?),
            _ if version < VERSION => Self::Other,
            _ => decode_request(op, &mut r)?,
        })
    }
}

fn encode_request(id: RequestId, operation: &Operation) -> Vec<u8> {
    let snapshot = |op: u32, name: &str, kind: &Kind| {
        let mut out = fields![op, Name::of(name)];
        kind.put(&mut out);
        id.encode(&mut out);
        out
    };
    match operation {
        Operation::Flatten => fields![op::FLATTEN, id],
        Operation::Resize { size, may_shrink } => fields![op::RESIZE, *size, id, *may_shrink],
        // Without flags, the owner has the image's users quiesce first.
        Operation::CreateSnapshot { name } => {
            [snapshot(op::SNAP_CREATE, name, &Kind::User), fields![0u64]].concat()
        }
        Operation::RemoveSnapshot { name, kind } => snapshot(op::SNAP_REMOVE, name, kind),
        Operation::Features { bits, enable } => fields![op::UPDATE_FEATURES, *bits, *enable, id],
        Operation::RebuildObjectMap => fields![op::REBUILD_OBJECT_MAP, id],
        Operation::Migrate => fields![op::MIGRATE, id],
        Operation::Rename { name } => fields![op::RENAME, *name, id],
        Operation::Metadata { key, value } => {
            fields![op::METADATA_UPDATE, Name::of(key), value.as_deref().map(Name::of), id]
        }
    }
}

/// Requests to create a group's snapshot, for snapshots of mirroring, and for features that only
/// librbd has, are [`Message::Other`].
fn decode_request(op: u32, r: &mut Reader<'_>) -> enc::Result<Message> {
    let (id, operation) = match op {
        op::FLATTEN => (r.get()?, Operation::Flatten),
        op::RESIZE => {
            let (size, id) = r.get()?;
            (id, Operation::Resize { size, may_shrink: r.bool()? })
        }
        op::SNAP_CREATE => {
            let ((Name(name), kind), (id, flags)): ((Name, Kind), (RequestId, u64)) = r.get()?;
            if kind != Kind::User || flags & SKIP_OBJECT_MAP != 0 {
                return Ok(Message::Other);
            }
            (id, Operation::CreateSnapshot { name })
        }
        op::SNAP_REMOVE => {
            let ((Name(name), kind), id) = r.get()?;
            if !matches!(kind, Kind::User | Kind::Group { .. } | Kind::Trash { .. }) {
                return Ok(Message::Other);
            }
            (id, Operation::RemoveSnapshot { name, kind })
        }
        op::UPDATE_FEATURES => {
            let ((bits, enable), id): ((u64, bool), RequestId) = r.get()?;
            if bits & !features::DEFAULT != 0 {
                return Ok(Message::Other);
            }
            (id, Operation::Features { bits, enable })
        }
        op::REBUILD_OBJECT_MAP => (r.get()?, Operation::RebuildObjectMap),
        op::MIGRATE => (r.get()?, Operation::Migrate),
        op::RENAME => {
            let (name, id) = r.get()?;
            (id, Operation::Rename { name })
        }
        op::METADATA_UPDATE => {
            let ((Name(key), value), id): ((Name, Option<Name>), RequestId) = r.get()?;
            (id, Operation::Metadata { key, value: value.map(|value| value.0) })
        }
        _ => return Ok(Message::Other),
    };
    Ok(Message::Perform(id, operation))
}

/// The reply of the lock's owner: 0 or a negative errno. Other clients send an empty reply.
pub fn response(result: i32) -> Bytes {
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| result.encode(out));
    out.into()
}

pub fn read_response(reply: &[u8]) -> enc::Result<i32> {
    let (_, mut r) = Reader::new(reply).versioned("ResponseMessage", 1)?;
    r.i32()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip() {
        let client = ClientId { client: 4123, watch: 7 };
        let all = [
            Message::Acquired(client),
            Message::Released(client),
            Message::Request(client),
            Message::Header,
            Message::Moved(client),
            Message::MayMove { pools: vec![PoolId(3)], namespace: "n".into(), is_parent: true },
        ];
        let id = RequestId { client, number: 9 };
        let name = || "name".to_owned();
        let operations = [
            Operation::Flatten,
            Operation::Resize { size: 5, may_shrink: true },
            Operation::CreateSnapshot { name: name() },
            Operation::RemoveSnapshot { name: name(), kind: Kind::Trash { name: name(), kind: 0 } },
            Operation::Features { bits: features::FAST_DIFF, enable: false },
            Operation::RebuildObjectMap,
            Operation::Migrate,
            Operation::Rename { name: name() },
            Operation::Metadata { key: name(), value: None },
        ];
        let requests = operations.map(|operation| Message::Perform(id, operation));
        let replies =
            [Message::Progress { id, done: 1, total: 2 }, Message::Complete { id, result: -2 }];
        let requests = requests.into_iter().chain([Message::Quiesce(id), Message::Unquiesce(id)]);
        for message in all.into_iter().chain(requests).chain(replies) {
            assert_eq!(Message::decode(&message.encode()), Ok(message));
        }
        assert_eq!(Message::decode(b""), Ok(Message::Header));
        assert!(Message::decode(b"?").is_err());
        assert_eq!(read_response(&response(-95)), Ok(-95));
    }
}
