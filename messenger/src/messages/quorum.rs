//! Messages between monitors: their log ([`LogMessage`]), the state for one that lacks it
//! ([`StatePart`]), and clients' requests on their way to the leader and back ([`Forward`],
//! [`Forwarded`]).

use super::internal::{build, flat, kind, nested};
use super::{TypedMessage, plain_message};
use crate::auth::{AuthMethod, AuthName, Mode, PeerCaps};
use crate::message::{Data, Message, priority};
use bytes::Bytes;
use std::net::SocketAddr;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::{EntityAddrVec, EntityKind, EntityName, Fsid, UTime};

/// A place in the order of leaders: the greatest one leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Ballot {
    pub number: u32,
    pub priority: u32,
    /// Who stands for it.
    pub member: u64,
}

/// A message's place among those of one leader to one follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Place {
    pub session: u64,
    pub counter: u64,
}

/// Entries of the log that follow its first `after` ones.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Entries {
    pub after: u64,
    pub entries: Vec<Bytes>,
}

/// What a member says of the log. The first ones are those of OmniPaxos.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogBody {
    PrepareRequest {
        ballot: Ballot,
    },
    Prepare {
        ballot: Ballot,
        accepted: Ballot,
        decided: u64,
        length: u64,
    },
    Promise {
        ballot: Ballot,
        accepted: Ballot,
        decided: u64,
        length: u64,
        missing: Option<Entries>,
    },
    AcceptSync {
        ballot: Ballot,
        place: Place,
        decided: u64,
        entries: Entries,
    },
    Accept {
        ballot: Ballot,
        place: Place,
        decided: u64,
        entries: Vec<Bytes>,
    },
    Accepted {
        ballot: Ballot,
        length: u64,
    },
    NotAccepted {
        ballot: Ballot,
    },
    Decide {
        ballot: Ballot,
        place: Place,
        decided: u64,
    },
    HeartbeatRequest {
        round: u32,
    },
    HeartbeatReply {
        round: u32,
        ballot: Ballot,
        leader: Ballot,
        happy: bool,
    },
    /// The leader asks for its lease. `time` is by its own clock and comes back in the answer.
    LeaseRequest {
        ballot: Ballot,
        time: u64,
    },
    Lease {
        ballot: Ballot,
        time: u64,
    },
}

/// Between two members of one configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogMessage {
    pub config: u32,
    pub from: u64,
    pub to: u64,
    pub body: LogBody,
}

fn ballot_table(ballot: Ballot) -> Option<Box<schema::MonBallot>> {
    let Ballot { number, priority, member } = ballot;
    Some(Box::new(schema::MonBallot { number, priority, member }))
}

fn ballot_of(table: Option<Box<schema::MonBallot>>) -> Ballot {
    table.map_or(Ballot::default(), |t| Ballot {
        number: t.number,
        priority: t.priority,
        member: t.member,
    })
}

/// The bytes as they are, without Ceph's length before them.
fn plain(bytes: &Bytes) -> Option<Vec<u8>> {
    Some(Vec::from(&bytes[..]))
}

fn blobs(entries: &[Bytes]) -> Option<Vec<schema::Blob>> {
    Some(entries.iter().map(|entry| schema::Blob { bytes: plain(entry) }).collect())
}

impl TypedMessage for LogMessage {
    const KIND: u16 = kind::MON_LOG;
    const PRIORITY: u16 = priority::HIGHEST;

    fn encode_front(&self, out: &mut Vec<u8>) {
        let mut t = schema::MonLog {
            config: self.config,
            from: self.from,
            to: self.to,
            ..schema::MonLog::default()
        };
        match &self.body {
            LogBody::PrepareRequest { ballot } => {
                (t.kind, t.ballot) = (1, ballot_table(*ballot));
            }
            LogBody::Prepare { ballot, accepted, decided, length } => {
                (t.kind, t.ballot, t.other) = (2, ballot_table(*ballot), ballot_table(*accepted));
                (t.decided, t.length) = (*decided, *length);
            }
            LogBody::Promise { ballot, accepted, decided, length, missing } => {
                (t.kind, t.ballot, t.other) = (3, ballot_table(*ballot), ballot_table(*accepted));
                (t.decided, t.length) = (*decided, *length);
                if let Some(Entries { after, entries }) = missing {
                    (t.with_entries, t.after, t.entries) = (true, *after, blobs(entries));
                }
            }
            LogBody::AcceptSync { ballot, place, decided, entries } => {
                (t.kind, t.ballot, t.decided) = (4, ballot_table(*ballot), *decided);
                (t.session, t.counter) = (place.session, place.counter);
                (t.after, t.entries) = (entries.after, blobs(&entries.entries));
            }
            LogBody::Accept { ballot, place, decided, entries } => {
                (t.kind, t.ballot, t.decided) = (5, ballot_table(*ballot), *decided);
                (t.session, t.counter) = (place.session, place.counter);
                t.entries = blobs(entries);
            }
            LogBody::Accepted { ballot, length } => {
                (t.kind, t.ballot, t.length) = (6, ballot_table(*ballot), *length);
            }
            LogBody::NotAccepted { ballot } => (t.kind, t.ballot) = (7, ballot_table(*ballot)),
            LogBody::Decide { ballot, place, decided } => {
                (t.kind, t.ballot, t.decided) = (8, ballot_table(*ballot), *decided);
                (t.session, t.counter) = (place.session, place.counter);
            }
            LogBody::HeartbeatRequest { round } => (t.kind, t.round) = (9, *round),
            LogBody::HeartbeatReply { round, ballot, leader, happy } => {
                (t.kind, t.ballot, t.other) = (10, ballot_table(*ballot), ballot_table(*leader));
                (t.round, t.happy) = (*round, *happy);
            }
            LogBody::LeaseRequest { ballot, time } => {
                (t.kind, t.ballot, t.time) = (11, ballot_table(*ballot), *time);
            }
            LogBody::Lease { ballot, time } => {
                (t.kind, t.ballot, t.time) = (12, ballot_table(*ballot), *time);
            }
        }
        build(&t, out);
    }

    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::MonLog = flat::<schema::MonLogRef<'_>, _>(r.rest(), "log message")?;
        let (ballot, other) = (ballot_of(t.ballot), ballot_of(t.other));
        let (decided, length, time) = (t.decided, t.length, t.time);
        let place = Place { session: t.session, counter: t.counter };
        let blobs = t.entries.unwrap_or_default().into_iter();
        let entries: Vec<Bytes> = blobs.map(|b| b.bytes.unwrap_or_default().into()).collect();
        let body = match t.kind {
            1 => LogBody::PrepareRequest { ballot },
            2 => LogBody::Prepare { ballot, accepted: other, decided, length },
            3 => {
                let missing = t.with_entries.then_some(Entries { after: t.after, entries });
                LogBody::Promise { ballot, accepted: other, decided, length, missing }
            }
            4 => {
                let entries = Entries { after: t.after, entries };
                LogBody::AcceptSync { ballot, place, decided, entries }
            }
            5 => LogBody::Accept { ballot, place, decided, entries },
            6 => LogBody::Accepted { ballot, length },
            7 => LogBody::NotAccepted { ballot },
            8 => LogBody::Decide { ballot, place, decided },
            9 => LogBody::HeartbeatRequest { round: t.round },
            10 => LogBody::HeartbeatReply { round: t.round, ballot, leader: other, happy: t.happy },
            11 => LogBody::LeaseRequest { ballot, time },
            12 => LogBody::Lease { ballot, time },
            value => {
                let what = "kind of log message";
                return Err(DecodeError::Invalid { what, value: value as u64 });
            }
        };
        Ok(Self { config: t.config, from: t.from, to: t.to, body })
    }
}

/// Bytes of the entries of a long [`LogMessage`], which follows its last part without them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct LogPart {
    /// Each of these completes an entry.
    pub ends: Vec<Bytes>,
    /// Bytes of an entry that the next part continues.
    pub unfinished: Bytes,
}
plain_message!(LogPart, kind::MON_LOG_PART, priority::HIGHEST);

/// Lets the sender of a [`LogPart`] send the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct LogPartAck;
plain_message!(LogPartAck, kind::MON_LOG_PART_ACK, priority::HIGHEST);

/// The file system of a monitor's store, in bytes. A monitor that does not know has a total of 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskRoom {
    pub total: u64,
    pub available: u64,
    /// What the store takes.
    pub store: u64,
}

/// Who a monitor is and how far its state has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    pub name: String,
    pub config: u32,
    pub committed: u64,
    /// It has a vote in that configuration.
    pub member: bool,
    /// Of its cluster.
    pub fsid: Fsid,
    /// By its clock.
    pub now: UTime,
    pub room: DiskRoom,
    /// How long a write to its store takes.
    pub disk_delay: std::time::Duration,
    /// As `ceph versions` shows it. It travels as the data segment.
    pub version: String,
}
impl TypedMessage for Standing {
    const KIND: u16 = kind::MON_STANDING;
    /// The encoding is that of version 1. Monitors of 0.6.0 take a lower number for an old release.
    const VERSION: u16 = 6;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let table = schema::MonStanding {
            name: Some(self.name.clone()),
            config: self.config,
            committed: self.committed,
            member: self.member,
            fsid: Some(self.fsid.to_vec()),
            sec: self.now.sec,
            nsec: self.now.nsec,
            disk_total: self.room.total,
            disk_available: self.room.available,
            store_bytes: self.room.store,
            disk_delay_ms: self.disk_delay.as_millis() as u64,
        };
        build(&table, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, data: Data) -> Result<Self> {
        let t: schema::MonStanding = flat::<schema::MonStandingRef<'_>, _>(r.rest(), "standing")?;
        Ok(Self {
            name: t.name.unwrap_or_default(),
            config: t.config,
            committed: t.committed,
            member: t.member,
            fsid: nested(t.fsid)?,
            now: UTime { sec: t.sec, nsec: t.nsec },
            room: DiskRoom {
                total: t.disk_total,
                available: t.disk_available,
                store: t.store_bytes,
            },
            disk_delay: std::time::Duration::from_millis(t.disk_delay_ms),
            version: String::from_utf8_lossy(&data.into_bytes()).into_owned(),
        })
    }
    fn take_data(&mut self) -> Data {
        Bytes::from(std::mem::take(&mut self.version)).into()
    }
}

/// Asks for the state from this byte on. 0 asks for the newest one, whatever was sent before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateRequest {
    pub offset: u64,
}
impl TypedMessage for StateRequest {
    const KIND: u16 = kind::MON_STATE_REQUEST;
    fn encode_front(&self, out: &mut Vec<u8>) {
        build(&schema::MonStateRequest { offset: self.offset }, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::MonStateRequest =
            flat::<schema::MonStateRequestRef<'_>, _>(r.rest(), "state request")?;
        Ok(Self { offset: t.offset })
    }
}

/// Bytes of a monitor's state, as it was when its first part was asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatePart {
    pub config: u32,
    pub committed: u64,
    pub offset: u64,
    pub total: u64,
    pub bytes: Bytes,
}
impl TypedMessage for StatePart {
    const KIND: u16 = kind::MON_STATE;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let table = schema::MonState {
            config: self.config,
            committed: self.committed,
            offset: self.offset,
            total: self.total,
            bytes: plain(&self.bytes),
        };
        build(&table, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::MonState = flat::<schema::MonStateRef<'_>, _>(r.rest(), "state")?;
        Ok(Self {
            config: t.config,
            committed: t.committed,
            offset: t.offset,
            total: t.total,
            bytes: t.bytes.unwrap_or_default().into(),
        })
    }
}

/// What a monitor wants of the leader. The middle segment lists the pending keys that its clients have used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wish {
    pub name: String,
    pub addrs: EntityAddrVec,
    /// A vote: it has the state and listens at `addrs`.
    pub join: bool,
    /// Ids for its clients.
    pub global_ids: bool,
}
impl TypedMessage for Wish {
    const KIND: u16 = kind::MON_WISH;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let table = schema::MonWish {
            name: Some(self.name.clone()),
            addrs: Some(self.addrs.to_vec()),
            join: self.join,
            global_ids: self.global_ids,
        };
        build(&table, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::MonWish = flat::<schema::MonWishRef<'_>, _>(r.rest(), "wish")?;
        Ok(Self {
            name: t.name.unwrap_or_default(),
            addrs: nested(t.addrs)?,
            join: t.join,
            global_ids: t.global_ids,
        })
    }
}

/// A session at another monitor: who asks there, and what it may do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// Names the session at that monitor.
    pub session: u64,
    /// It has ended; nothing else counts.
    pub gone: bool,
    pub name: EntityName,
    pub auth_name: AuthName,
    pub global_id: u64,
    pub caps: PeerCaps,
    pub addrs: EntityAddrVec,
    pub socket: SocketAddr,
    pub features: u64,
    pub method: AuthMethod,
    pub mode: Mode,
    /// It came to the manager.
    pub manager: bool,
}
impl Default for Caller {
    fn default() -> Self {
        Self {
            session: 0,
            gone: false,
            name: EntityName::new(EntityKind::Client, -1),
            auth_name: AuthName::new(EntityKind::Client, ""),
            global_id: 0,
            caps: PeerCaps::default(),
            addrs: EntityAddrVec::default(),
            socket: SocketAddr::from(([0, 0, 0, 0], 0)),
            features: 0,
            method: AuthMethod::None,
            mode: Mode::Crc,
            manager: false,
        }
    }
}
impl TypedMessage for Caller {
    const KIND: u16 = kind::MON_CALLER;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let table = schema::MonCaller {
            session: self.session,
            gone: self.gone,
            name_kind: self.name.kind,
            name_number: self.name.num,
            auth_name: Some(self.auth_name.to_vec()),
            global_id: self.global_id,
            caps_all: self.caps.allow_all,
            caps: Some(self.caps.text.clone()),
            addrs: Some(self.addrs.to_vec()),
            socket: Some(self.socket.to_string()),
            features: self.features,
            cephx: self.method == AuthMethod::Cephx,
            secure: self.mode == Mode::Secure,
            manager: self.manager,
        };
        build(&table, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::MonCaller = flat::<schema::MonCallerRef<'_>, _>(r.rest(), "caller")?;
        let bad = |what| DecodeError::Invalid { what, value: t.session };
        let kind = EntityKind::from_u32(t.name_kind as u32).ok_or(bad("kind of a caller"))?;
        let socket = t.socket.unwrap_or_default();
        Ok(Self {
            session: t.session,
            gone: t.gone,
            name: EntityName::new(kind, t.name_number),
            auth_name: nested(t.auth_name)?,
            global_id: t.global_id,
            caps: PeerCaps { allow_all: t.caps_all, text: t.caps.unwrap_or_default(), edition: 0 },
            addrs: nested(t.addrs)?,
            socket: socket.parse().map_err(|_| bad("address of a caller"))?,
            features: t.features,
            method: if t.cephx { AuthMethod::Cephx } else { AuthMethod::None },
            mode: if t.secure { Mode::Secure } else { Mode::Crc },
            manager: t.manager,
        })
    }
}

/// The client's message in a table that carries one; its data are those of the message around it.
macro_rules! carried {
    ($table:ident, $data:ident) => {
        Message {
            kind: $table.kind,
            tid: $table.tid,
            priority: $table.priority,
            version: $table.version,
            compat: $table.compat,
            front: $table.front.unwrap_or_default().into(),
            middle: $table.middle.unwrap_or_default().into(),
            data: $data,
        }
    };
}

/// A client's message on its way to the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forward {
    pub session: u64,
    /// Names the request in [`Forwarded::number`].
    pub number: u64,
    /// The leader's term, as the sender knows it; 0: not said.
    pub term: u32,
    pub message: Message,
}
impl TypedMessage for Forward {
    const KIND: u16 = kind::MON_FORWARD;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let m = &self.message;
        let table = schema::MonForward {
            session: self.session,
            number: self.number,
            term: self.term,
            kind: m.kind,
            tid: m.tid,
            priority: m.priority,
            version: m.version,
            compat: m.compat,
            front: plain(&m.front),
            middle: plain(&m.middle),
        };
        build(&table, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, data: Data) -> Result<Self> {
        let t: schema::MonForward = flat::<schema::MonForwardRef<'_>, _>(r.rest(), "forward")?;
        let message = carried!(t, data);
        Ok(Self { session: t.session, number: t.number, term: t.term, message })
    }
    fn take_data(&mut self) -> Data {
        std::mem::take(&mut self.message.data)
    }
}

/// What the leader has for a client of another monitor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forwarded {
    pub session: u64,
    /// The request that has been dealt with; 0: none.
    pub number: u64,
    /// The client may hear of it once its own monitor has come as far.
    pub committed: u64,
    pub message: Option<Message>,
}
impl TypedMessage for Forwarded {
    const KIND: u16 = kind::MON_FORWARDED;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let mut table = schema::MonForwarded {
            session: self.session,
            number: self.number,
            committed: self.committed,
            ..schema::MonForwarded::default()
        };
        if let Some(m) = &self.message {
            (table.kind, table.tid, table.priority) = (m.kind, m.tid, m.priority);
            (table.version, table.compat) = (m.version, m.compat);
            (table.front, table.middle) = (plain(&m.front), plain(&m.middle));
        }
        build(&table, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, data: Data) -> Result<Self> {
        let t: schema::MonForwarded =
            flat::<schema::MonForwardedRef<'_>, _>(r.rest(), "forwarded answer")?;
        let message = (t.kind != 0).then(|| carried!(t, data));
        Ok(Self { session: t.session, number: t.number, committed: t.committed, message })
    }
    fn take_data(&mut self) -> Data {
        self.message.as_mut().map_or(Data::default(), |m| std::mem::take(&mut m.data))
    }
}
