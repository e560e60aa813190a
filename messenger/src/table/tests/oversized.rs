//! Requests and replies above the limits fail with EMSGSIZE, and the session continues.

use super::*;
use crate::messages::{CommandReply, MonCommandAck, OsdOpReply, TypedMessage, kind};
use types::errno::EMSGSIZE;

const LARGE_BYTES: usize = 300 << 10;
const KINDS: [(u16, u16); 3] = [
    (kind::OSD_OP, kind::OSD_OP_REPLY),
    (kind::MON_COMMAND, kind::MON_COMMAND_ACK),
    (kind::COMMAND, kind::COMMAND_REPLY),
];

/// A ready session and its id at each end. `limit` lowers the limits of both ends.
fn session(mode: Option<Mode>, policy: Policy, limit: fn(&mut Limits)) -> (Net, [ConnId; 2]) {
    let (mut net, [credentials, _]) = osds(mode, 1);
    net.ends.iter_mut().for_each(|end| limit(&mut end.m.config.limits));
    net.connect(0, EntityKind::Osd, policy, credentials);
    net.settle();
    let conns = [0, 1].map(|side| ready_conn(&std::mem::take(&mut net.ends[side].events)));
    (net, conns)
}

fn large(kind: u16) -> Message {
    Message { kind, tid: 7, data: Bytes::from(vec![1; LARGE_BYTES]).into(), ..message(1) }
}

fn small_segments(limits: &mut Limits) {
    limits.data_bytes_max = 20_000;
}

fn small_queue(limits: &mut Limits) {
    limits.send_queue_bytes = 20_000;
}

#[test]
fn the_client_gets_emsgsize_whichever_end_finds_the_message_too_large() {
    let limits = [small_segments, small_queue];
    for (mode, limit) in MODES.into_iter().flat_map(|mode| limits.map(|limit| (mode, limit))) {
        for ((request, reply), sender) in KINDS.into_iter().flat_map(|k| [(k, 0), (k, 1)]) {
            let (mut net, conns) = session(mode, Policy::Lossy, limit);
            net.send(sender, conns[sender], large([request, reply][sender]));
            net.input(0, Input::Tick);
            while net.step() {
                let lent = net.pipes[0].recv.iter().flatten();
                assert!(lent.map(BytesMut::capacity).all(|bytes| bytes < LARGE_BYTES / 2));
            }
            let Some(Event::Message { msg, .. }) = net.ends[0].events.pop() else {
                panic!("{mode:?}, kind {request}, from end {sender}: no reply")
            };
            let result = match msg.kind {
                kind::OSD_OP_REPLY => OsdOpReply::from_message(&msg).unwrap().result,
                kind::MON_COMMAND_ACK => MonCommandAck::from_message(&msg).unwrap().result,
                _ => CommandReply::from_message(&msg).unwrap().result,
            };
            assert_eq!((msg.kind, msg.tid, result), (reply, 7, EMSGSIZE));
            for (side, conn) in conns.into_iter().enumerate() {
                net.send(side, conn, message(3));
                net.settle();
                assert_eq!(net.take(1 - side), [3], "{mode:?}: the session continues");
            }
        }
    }
}

#[test]
fn a_request_of_4_gib_fails_however_large_the_send_queue_is() {
    let (mut net, [credentials, _]) = osds(None, 1);
    net.ends[0].m.widen_send_queues(usize::MAX);
    let conn = net.connect(0, EntityKind::Osd, Policy::Lossy, credentials);
    let mut request = Message { kind: kind::OSD_OP, ..message(1) };
    let part = Bytes::from(vec![1; 1 << 20]);
    (0..4096).for_each(|_| request.data.push(part.clone()));

    net.send(0, conn, request);
    let Some(Event::Message { msg, .. }) = net.ends[0].m.pending.pop() else { panic!("no reply") };
    assert_eq!(OsdOpReply::from_message(&msg).unwrap().result, EMSGSIZE);
}

#[test]
fn an_oversized_message_that_cannot_fail_closes_the_connection() {
    for (policy, kind) in [(Policy::Lossy, kind::PING), (Policy::LosslessPeer, kind::OSD_OP)] {
        let (mut net, conns) = session(None, policy, small_segments);
        net.send(0, conns[0], large(kind));
        net.settle();
        assert_eq!(net.ends[1].m.counters().protocol_errors, 1);
        assert_eq!(net.ends[1].m.counters().messages_in, 0);
    }
}
