//! The sessions on which this OSD acknowledges the writes of its primary, osd.1.

use super::*;
use crate::pg::log::{Entry, EntryFields, EntryKind};
use crate::shard::tests::activate;
use messenger::messages::peer::{Body, Change, PeerMessage, RepOp};
use types::EVersion;

/// An acknowledgement as osd.1 receives it.
#[derive(Debug, PartialEq, Eq)]
enum Got {
    Answer {
        wire: usize,
        version: u64,
    },
    /// With a report of free space, on a session that the replica has dialled.
    Report {
        version: u64,
    },
}

struct Replica {
    c: Cluster,
    /// The core of the PG.
    core: usize,
    /// The first wire that osd.1 has dialled, to that core.
    wire: usize,
}

impl Replica {
    /// It has reported its space, with the acknowledgement of a write that it had already.
    fn new() -> Self {
        let mut replica = Self::activated();
        assert_eq!(replica.write(replica.wire, 0), [Got::Report { version: 0 }]);
        replica
    }

    fn activated() -> Self {
        let mut c = Cluster::new(2, 1, true);
        let core = usize::from(c.w.nodes[0].core.place_of(pg_of(1)).0.0);
        let wire = c.dial(core);
        let mut replica = Self { c, core, wire };
        replica.c.tell(wire, replica.message(activate(&[])));
        replica.c.pass(1);
        assert_eq!(replica.acks(), []);
        replica
    }

    fn message(&self, body: Body) -> Message {
        PeerMessage { pg: pg_of(1), epoch: self.c.w.map.epoch, body }.encode()
    }

    fn rep_op(&self, version: u64, bytes: usize) -> Message {
        let entry = Entry::new(&EntryFields {
            kind: EntryKind::Modify,
            version: EVersion { epoch: self.c.w.map.epoch.0, version },
            prior: EVersion::default(),
            user_version: version,
            result: 0,
            reqid: ReqId::default(),
            object: &HObject::head(SHARED, "", "", &format!("object{version}")),
            outcomes: Vec::new(),
        });
        self.message(Body::RepOp(RepOp {
            entry: entry.bytes().clone(),
            changes: vec![Change::Touch, Change::Write { offset: 0, data: vec![7; bytes].into() }],
            complete: 0,
            tail_replies: false,
            session: None,
        }))
    }

    /// Sends a small write, and returns the acknowledgements that follow.
    fn write(&mut self, wire: usize, version: u64) -> Vec<Got> {
        self.c.tell(wire, self.rep_op(version, 100));
        self.acks()
    }

    /// Takes the acknowledgements that arrive while no time passes.
    fn acks(&mut self) -> Vec<Got> {
        self.c.w.settle();
        while self.c.take_effects() | self.c.deliver() {}

        let mut received = std::mem::take(&mut self.c.received);
        received.retain(|(_, message)| message.kind == kind::REP_ACK);
        let got = |(wire, message): (usize, Message)| {
            let is_own = !self.c.wire(wire).ends[0].conn.unwrap().is_accepted();
            match PeerMessage::decode(&message).unwrap().body {
                Body::Answer { version } => Got::Answer { wire, version },
                Body::RepAck(ack) if is_own => Got::Report { version: ack.version },
                body => panic!("{body:?} on the primary's session"),
            }
        };
        received.into_iter().map(got).collect()
    }
}

#[test]
fn the_first_acknowledgement_of_an_interval_reports_the_space() {
    let mut r = Replica::activated();
    assert_eq!(r.write(r.wire, 1), [Got::Report { version: 1 }]);
    assert_eq!(r.write(r.wire, 2), [Got::Answer { wire: r.wire, version: 2 }]);
}

#[test]
fn a_write_is_answered_on_its_session() {
    let mut r = Replica::new();
    let wires = [r.wire, r.wire, r.c.dial(r.core)];
    for (version, wire) in (1..).zip(wires) {
        assert_eq!(r.write(wire, version), [Got::Answer { wire, version }]);
    }
}

#[test]
fn a_late_write_on_a_lost_session_does_not_take_the_acknowledgement_there() {
    let mut r = Replica::new();
    let (lost, new) = (r.wire, r.c.dial(r.core));
    r.c.w.is_device_hung = true;
    assert_eq!(r.write(new, 1), []);
    assert_eq!(r.write(lost, 1), []);

    r.c.w.is_device_hung = false;
    assert_eq!(r.acks(), [Got::Report { version: 1 }]);
    assert_eq!(r.write(new, 2), [Got::Answer { wire: new, version: 2 }]);
}

#[test]
fn a_write_whose_answer_was_lost_is_acknowledged_again() {
    let mut r = Replica::new();
    let (lost, new) = (r.wire, r.c.dial(r.core));
    assert_eq!(r.write(lost, 1), [Got::Answer { wire: lost, version: 1 }]);
    assert_eq!(r.write(new, 1), [Got::Report { version: 1 }]);
}

#[test]
fn a_write_that_has_hopped_gets_no_answer() {
    let mut r = Replica::new();
    let elsewhere = r.c.dial(1 - r.core);
    assert_eq!(r.write(r.wire, 1).len(), 1);
    assert_eq!(r.write(elsewhere, 2), [Got::Report { version: 2 }]);
}

#[test]
fn no_answer_can_overtake_a_report_of_less_than_ample_space() {
    let mut r = Replica::new();
    let wire = r.wire;
    let report = |r: &Replica| r.c.w.nodes[r.core].shards[0].shared.store.space().report();
    let mut version = 0;
    while report(&r) == crate::space::AMPLE {
        version += 1;
        r.c.tell(wire, r.rep_op(version, 60 << 10));
        assert!(!r.acks().is_empty(), "write {version}");
    }
    assert!(version > 10, "{version} writes");

    for version in version + 1..version + 4 {
        assert_eq!(r.write(wire, version), [Got::Report { version }]);
    }
}
