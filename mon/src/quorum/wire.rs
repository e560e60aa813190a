//! OmniPaxos's messages as they travel.

use super::entry::Entry;
use messenger::messages::quorum::{Ballot, Entries, LogBody, LogMessage, Place};
use omnipaxos::ballot_leader_election::Ballot as PaxosBallot;
use omnipaxos::messages::Message;
use omnipaxos::messages::ballot_leader_election::{
    BLEMessage, HeartbeatMsg, HeartbeatReply, HeartbeatRequest,
};
use omnipaxos::messages::sequence_paxos::{
    AcceptDecide, AcceptSync, Accepted, Decide, NotAccepted, PaxosMessage, PaxosMsg, Prepare,
    PrepareReq, Promise,
};
use omnipaxos::util::{LogSync, SequenceNumber};
use types::DecodeError;

pub fn ballot(b: PaxosBallot) -> Ballot {
    Ballot { number: b.n, priority: b.priority, member: b.pid }
}

fn paxos_ballot(config: u32, b: Ballot) -> PaxosBallot {
    // OmniPaxos compares the configuration too, and its ballot before the first one has none.
    let config = if b == Ballot::default() { 0 } else { config };
    PaxosBallot::with(config, b.number, b.priority, b.member)
}

fn place(s: SequenceNumber) -> Place {
    Place { session: s.session, counter: s.counter }
}

fn sequence(p: Place) -> SequenceNumber {
    SequenceNumber { session: p.session, counter: p.counter }
}

fn encoded(entries: &[Entry]) -> Vec<bytes::Bytes> {
    entries.iter().map(|entry| entry.bytes().clone()).collect()
}

fn decoded(entries: &[bytes::Bytes]) -> Result<Vec<Entry>, DecodeError> {
    entries.iter().cloned().map(Entry::from_bytes).collect()
}

fn entries(sync: &LogSync<Entry>) -> Entries {
    Entries { after: sync.sync_idx as u64, entries: encoded(&sync.suffix) }
}

fn sync(entries: &Entries) -> Result<LogSync<Entry>, DecodeError> {
    Ok(LogSync {
        decided_snapshot: None,
        suffix: decoded(&entries.entries)?,
        sync_idx: entries.after as usize,
        stopsign: None,
    })
}

/// `None`: of a part of OmniPaxos that the monitors do not use.
pub fn encode(config: u32, message: &Message<Entry>) -> Option<LogMessage> {
    let (from, to, body) = match message {
        Message::SequencePaxos(PaxosMessage { from, to, msg }) => {
            let body = match msg {
                PaxosMsg::PrepareReq(m) => LogBody::PrepareRequest { ballot: ballot(m.n) },
                PaxosMsg::Prepare(m) => LogBody::Prepare {
                    ballot: ballot(m.n),
                    accepted: ballot(m.n_accepted),
                    decided: m.decided_idx as u64,
                    length: m.accepted_idx as u64,
                },
                PaxosMsg::Promise(m) => LogBody::Promise {
                    ballot: ballot(m.n),
                    accepted: ballot(m.n_accepted),
                    decided: m.decided_idx as u64,
                    length: m.accepted_idx as u64,
                    missing: m.log_sync.as_ref().map(entries),
                },
                PaxosMsg::AcceptSync(m) => LogBody::AcceptSync {
                    ballot: ballot(m.n),
                    place: place(m.seq_num),
                    decided: m.decided_idx as u64,
                    entries: entries(&m.log_sync),
                },
                PaxosMsg::AcceptDecide(m) => LogBody::Accept {
                    ballot: ballot(m.n),
                    place: place(m.seq_num),
                    decided: m.decided_idx as u64,
                    entries: encoded(&m.entries),
                },
                PaxosMsg::Accepted(m) => {
                    LogBody::Accepted { ballot: ballot(m.n), length: m.accepted_idx as u64 }
                }
                PaxosMsg::NotAccepted(m) => LogBody::NotAccepted { ballot: ballot(m.n) },
                PaxosMsg::Decide(m) => LogBody::Decide {
                    ballot: ballot(m.n),
                    place: place(m.seq_num),
                    decided: m.decided_idx as u64,
                },
                PaxosMsg::ProposalForward(_)
                | PaxosMsg::Compaction(_)
                | PaxosMsg::AcceptStopSign(_)
                | PaxosMsg::ForwardStopSign(_) => return None,
            };
            (*from, *to, body)
        }
        Message::BLE(BLEMessage { from, to, msg }) => {
            let body = match msg {
                HeartbeatMsg::Request(m) => LogBody::HeartbeatRequest { round: m.round },
                HeartbeatMsg::Reply(m) => LogBody::HeartbeatReply {
                    round: m.round,
                    ballot: ballot(m.ballot),
                    leader: ballot(m.leader),
                    happy: m.happy,
                },
            };
            (*from, *to, body)
        }
    };
    Some(LogMessage { config, from, to, body })
}

/// `None`: it is not OmniPaxos's.
pub fn decode(message: &LogMessage) -> Result<Option<Message<Entry>>, DecodeError> {
    let LogMessage { config, from, to, body } = message;
    let (from, to) = (*from, *to);
    let paxos = |b: &Ballot| paxos_ballot(*config, *b);
    let heartbeat = |msg| Ok(Some(Message::BLE(BLEMessage { from, to, msg })));
    let msg = match body {
        LogBody::PrepareRequest { ballot } => PaxosMsg::PrepareReq(PrepareReq { n: paxos(ballot) }),
        LogBody::Prepare { ballot, accepted, decided, length } => PaxosMsg::Prepare(Prepare {
            n: paxos(ballot),
            n_accepted: paxos(accepted),
            decided_idx: *decided as usize,
            accepted_idx: *length as usize,
        }),
        LogBody::Promise { ballot, accepted, decided, length, missing } => {
            PaxosMsg::Promise(Promise {
                n: paxos(ballot),
                n_accepted: paxos(accepted),
                decided_idx: *decided as usize,
                accepted_idx: *length as usize,
                log_sync: missing.as_ref().map(sync).transpose()?,
            })
        }
        LogBody::AcceptSync { ballot, place, decided, entries } => {
            PaxosMsg::AcceptSync(AcceptSync {
                n: paxos(ballot),
                seq_num: sequence(*place),
                decided_idx: *decided as usize,
                log_sync: sync(entries)?,
            })
        }
        LogBody::Accept { ballot, place, decided, entries } => {
            PaxosMsg::AcceptDecide(AcceptDecide {
                n: paxos(ballot),
                seq_num: sequence(*place),
                decided_idx: *decided as usize,
                entries: decoded(entries)?,
            })
        }
        LogBody::Accepted { ballot, length } => {
            PaxosMsg::Accepted(Accepted { n: paxos(ballot), accepted_idx: *length as usize })
        }
        LogBody::NotAccepted { ballot } => PaxosMsg::NotAccepted(NotAccepted { n: paxos(ballot) }),
        LogBody::Decide { ballot, place, decided } => PaxosMsg::Decide(Decide {
            n: paxos(ballot),
            seq_num: sequence(*place),
            decided_idx: *decided as usize,
        }),
        LogBody::HeartbeatRequest { round } => {
            return heartbeat(HeartbeatMsg::Request(HeartbeatRequest { round: *round }));
        }
        LogBody::HeartbeatReply { round, ballot, leader, happy } => {
            return heartbeat(HeartbeatMsg::Reply(HeartbeatReply {
                round: *round,
                ballot: paxos(ballot),
                leader: paxos(leader),
                happy: *happy,
            }));
        }
        LogBody::LeaseRequest { .. } | LogBody::Lease { .. } => return Ok(None),
    };
    Ok(Some(Message::SequencePaxos(PaxosMessage { from, to, msg })))
}
