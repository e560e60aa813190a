//! Many connections that send large messages to one node.

use super::*;
use crate::table::throttle::PATIENCE;

const MESSAGE_BYTES: usize = 80 << 10;
/// The messages that fit into the shared budget.
const FIT: usize = 3;

/// Sessions that have each sent one large message, with its index as the ID.
fn senders(count: usize) -> (Net, Vec<ConnId>) {
    let (mut net, [credentials, _]) = osds(None, 1);
    let bytes_max = FIT * MESSAGE_BYTES + MESSAGE_BYTES / 2;
    net.ends[1].m.throttles = std::array::from_fn(|_| Throttle::new(bytes_max));
    let connect = |_| net.connect(0, EntityKind::Osd, Policy::Lossy, credentials.clone());
    let conns: Vec<ConnId> = (0..count).map(connect).collect();
    net.settle();
    net.ends.iter_mut().for_each(|end| end.events.clear());
    for (tid, conn) in (0..).zip(&conns) {
        let data = Bytes::from(vec![1; MESSAGE_BYTES]).into();
        net.send(0, *conn, Message { kind: 42, tid, data, ..Message::default() });
        net.settle();
    }
    (net, conns)
}

/// Takes the messages that have been delivered: the ID, the session and the charge of each.
fn delivered(net: &mut Net) -> Vec<(u64, ConnId, usize)> {
    net.settle();
    let fields = |event| match event {
        Event::Message { conn, msg, charge, .. } => Some((msg.tid, conn, charge)),
        _ => None,
    };
    net.ends[1].events.drain(..).filter_map(fields).collect()
}

fn release(net: &mut Net, (_, conn, charge): (u64, ConnId, usize)) {
    let mut fx = Vec::new();
    net.ends[1].m.release(conn, charge, &mut fx);
    net.apply(1, fx);
}

#[test]
fn as_many_large_messages_are_in_memory_with_many_senders_as_with_few() {
    for count in [5, 50] {
        let (mut net, _) = senders(count);
        let (mut held, mut order) = (VecDeque::from(delivered(&mut net)), Vec::new());
        while let Some(first) = held.pop_front() {
            assert_eq!(1 + held.len(), FIT.min(count - order.len()), "{count} senders");
            order.push(first.0);
            release(&mut net, first);
            held.extend(delivered(&mut net));
        }
        assert!(order.into_iter().eq(0..count as u64));
    }
}

#[test]
fn small_messages_pass_and_stuck_ones_stop_counting() {
    let (mut net, conns) = senders(2 * FIT + 1);
    assert_eq!(delivered(&mut net).len(), FIT);
    net.send(0, conns[0], message(1));
    let small = delivered(&mut net)[0];
    release(&mut net, small);
    let began = net.now.mono;
    net.advance();
    assert_eq!((net.now.mono.since(began), delivered(&mut net).len()), (PATIENCE, FIT));
}

#[test]
fn a_closed_connection_returns_its_part_and_leaves_the_queue() {
    let (mut net, _) = senders(FIT + 2);
    let first = delivered(&mut net)[0].1;
    let waiting = net.pipes[FIT].ids[1].unwrap();
    for conn in [waiting, first] {
        let mut fx = Vec::new();
        net.ends[1].m.close(conn, &mut fx);
        net.apply(1, fx);
    }
    assert!(matches!(delivered(&mut net)[..], [(tid, ..)] if tid == FIT as u64 + 1));
}

#[test]
fn a_sender_that_waits_for_long_keeps_its_session() {
    const COUNT: usize = 20;
    let (mut net, _) = senders(COUNT);
    let (mut held, mut count) = (VecDeque::from(delivered(&mut net)), 0);
    let began = net.now.mono;
    while let Some(first) = held.pop_front() {
        release(&mut net, first);
        held.extend(delivered(&mut net));
        assert!(held.len() <= FIT, "slow progress is not a stall");
        net.now.mono = net.now.mono + PATIENCE;
        (0..2).for_each(|side| net.input(side, Input::Tick));
        count += 1;
    }
    assert!(net.now.mono.since(began) > Limits::default().dead_after);
    assert_eq!((count, net.ends[0].events.len()), (COUNT, 0));
}
