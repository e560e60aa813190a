//! The messages of the log on the session with one other monitor.
//!
//! Paxos puts all the entries that a member is missing into one message. Those of a long message travel in parts instead,
//! one at a time, and the receiver puts the message together again. Later messages wait behind it, except for heartbeats
//! and leases. The waiting messages share their entries with the log.

use crate::snapshot::PART_BYTES;
use bytes::Bytes;
use messenger::Message;
use messenger::messages::TypedMessage;
use messenger::messages::quorum::{Ballot, LogBody, LogMessage, LogPart};
use std::collections::VecDeque;

#[derive(Default)]
pub struct LogChannel {
    queue: VecDeque<Unsent>,
    /// The configuration and the ballot of the last prepare or promise that was sent.
    promised: (u32, Ballot),
    /// A part has not been acknowledged yet.
    is_waiting: bool,
    /// The complete entries of the message that is arriving, and the beginning of its next one.
    received: Vec<Bytes>,
    partial: Vec<u8>,
}

struct Unsent {
    /// The entries that go ahead of the message, in parts.
    entries: VecDeque<Bytes>,
    message: LogMessage,
}

impl LogChannel {
    /// Takes a message, and returns those that leave now.
    pub fn send(&mut self, mut message: LogMessage) -> Vec<Message> {
        use LogBody::{HeartbeatReply, HeartbeatRequest, Lease, LeaseRequest};
        if let HeartbeatRequest { .. }
        | HeartbeatReply { .. }
        | LeaseRequest { .. }
        | Lease { .. } = message.body
        {
            return vec![message.into_message(0)];
        }
        let mut ahead = VecDeque::new();
        if let Some(entries) = entries_of(&mut message)
            && PART_BYTES.is_exceeded_by(entries.iter().map(Bytes::len).sum())
        {
            ahead = std::mem::take(entries).into();
        }
        let cancellation = self.drop_superseded(&message);
        self.queue.push_back(Unsent { entries: ahead, message });
        cancellation.into_iter().chain(self.flush()).collect()
    }

    /// Drops the waiting messages if `next` is the first of a higher ballot, because that sends the entries again.
    /// Returns an empty part then, which makes the receiver drop the parts that it has.
    fn drop_superseded(&mut self, next: &LogMessage) -> Option<Message> {
        let (LogBody::Prepare { ballot, .. } | LogBody::Promise { ballot, .. }) = next.body else {
            return None;
        };
        let (config, earlier) = std::mem::replace(&mut self.promised, (next.config, ballot));
        // The last entries of an earlier configuration spare the receiver a snapshot.
        if self.queue.is_empty() || config != next.config || ballot <= earlier {
            return None;
        }
        self.queue.clear();
        Some(LogPart::default().into_message(0))
    }

    /// Takes the acknowledgement of a part, and returns the messages that leave now.
    pub fn on_ack(&mut self) -> Vec<Message> {
        self.is_waiting = false;
        self.flush()
    }

    fn flush(&mut self) -> Vec<Message> {
        let mut out = Vec::new();
        while let Some(mut unsent) = self.queue.pop_front() {
            if !unsent.entries.is_empty() && !self.is_waiting {
                out.push(take_part(&mut unsent.entries).into_message(0));
                self.is_waiting = true;
            }
            if !unsent.entries.is_empty() {
                self.queue.push_front(unsent);
                break;
            }
            out.push(unsent.message.into_message(0));
        }
        out
    }

    /// Takes a part, and returns whether the sender waits for its acknowledgement.
    pub fn on_part(&mut self, part: LogPart) -> bool {
        if part == LogPart::default() {
            self.received.clear();
            self.partial.clear();
            return false;
        }
        for end in part.ends {
            self.partial.extend_from_slice(&end);
            self.received.push(std::mem::take(&mut self.partial).into());
        }
        self.partial.extend_from_slice(&part.unfinished);
        true
    }

    /// Gives a message that has arrived the entries that came ahead of it.
    pub fn complete(&mut self, message: &mut LogMessage) {
        if let Some(entries) = entries_of(message) {
            entries.append(&mut self.received);
        }
    }
}

fn entries_of(message: &mut LogMessage) -> Option<&mut Vec<Bytes>> {
    match &mut message.body {
        LogBody::Promise { missing: Some(entries), .. } | LogBody::AcceptSync { entries, .. } => {
            Some(&mut entries.entries)
        }
        LogBody::Accept { entries, .. } => Some(entries),
        _ => None,
    }
}

fn take_part(entries: &mut VecDeque<Bytes>) -> LogPart {
    let mut part = LogPart::default();
    let mut free = PART_BYTES.get();
    while let Some(entry) = entries.front_mut() {
        if entry.len() > free {
            part.unfinished = entry.split_to(free);
            break;
        }
        free -= entry.len();
        part.ends.extend(entries.pop_front());
    }
    part
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(body: LogBody) -> LogMessage {
        LogMessage { config: 1, from: 1, to: 2, body }
    }

    fn accept(entries: Vec<Bytes>) -> LogMessage {
        let (ballot, place) = Default::default();
        message(LogBody::Accept { ballot, place, decided: 0, entries })
    }

    #[test]
    fn long_messages_arrive_in_order_and_heartbeats_overtake_them() {
        let part = PART_BYTES.value;
        let entry = |len: &usize| (0..*len).map(|at| (at % 251) as u8).collect();
        let sizes: [&[usize]; 3] = [&[part, 1, 2 * part + 7, 5], &[3], &[part + 1]];
        let mut sent = Vec::from(sizes.map(|sizes| accept(sizes.iter().map(entry).collect())));
        sent.push(message(LogBody::HeartbeatRequest { round: 1 }));
        let [mut sender, mut receiver] = <[LogChannel; 2]>::default();
        let mut wire: VecDeque<_> = sent.iter().flat_map(|m| sender.send(m.clone())).collect();
        let mut arrived = Vec::new();
        while let Some(msg) = wire.pop_front() {
            let in_flight: usize = wire.iter().chain([&msg]).map(|msg| msg.front.len()).sum();
            assert!(in_flight < part + 1000, "{in_flight}");
            if msg.kind == LogPart::KIND {
                receiver.on_part(LogPart::from_message(&msg).unwrap());
                wire.extend(sender.on_ack());
            } else {
                let mut message = LogMessage::from_message(&msg).unwrap();
                receiver.complete(&mut message);
                arrived.push(message);
            }
        }
        sent.rotate_right(1);
        assert!(arrived == sent);
    }
}
