//! An OSD's sessions with other OSDs. Those are messengers that reply to heartbeats and record all other messages.

mod answers;

use super::new_maps::publish;
use super::*;
use crate::pg::MapView;
use messenger::messages::peer::{Heartbeat, OsdCores};

/// Has one PG for each other OSD, which is its primary. This OSD is the replica.
const SHARED: PoolId = PoolId(2);

/// A connection between a core and another OSD, which listens at `port`.
struct Wire {
    core: usize,
    port: u16,
    /// Of the core and of the other OSD.
    ends: [End; 2],
    /// The other OSD reads nothing.
    is_stalled: bool,
    /// The bytes that the core has sent and does not know to have left.
    unconfirmed: usize,
}

struct Cluster {
    w: World,
    /// osd.1 and the following ones.
    others: Vec<Messenger>,
    /// They have two cores, at the ports after the one in the map.
    has_cores: bool,
    /// `None` once closed.
    wires: Vec<Option<Wire>>,
    /// With the index of their wire.
    received: Vec<(usize, Message)>,
}

fn pg_of(osd: u16) -> PgId {
    PgId { pool: SHARED, seed: u32::from(osd) - 1 }
}

impl Cluster {
    fn new(cores: u16, osds: u16, has_cores: bool) -> Self {
        let limits = Limits { send_queue_bytes: 1 << 16, ..Limits::default() };
        let mut w = World::with_limits(cores, crate::space::ROOM_CAP + DEVICE, limits);
        w.add_osds(osds);
        w.map.pools.clear();
        w.map.pools.insert(SHARED, PgPool::new_replicated(2, osds.into(), 0, Epoch(2), w.now.wall));
        w.map.pg_temp.extend((1..=osds).map(|osd| (pg_of(osd), vec![osd.into(), 0])));
        w.start();
        let other = |osd: u16| {
            let port = 7000 + 10 * osd;
            let mut config = MessengerConfig::new(EntityName::osd(OsdId(osd.into())), addr(port));
            config.also_at.0 = [1, 2].into_iter().flat_map(|core| addr(port + core).0).collect();
            Messenger::new(config, [osd as u8; 32])
        };
        let others = (1..=osds).map(other).collect();
        let mut c = Self { w, others, has_cores, wires: Vec::new(), received: Vec::new() };
        c.pass(3);
        c
    }

    fn pass(&mut self, seconds: u32) {
        for _ in 0..4 * seconds {
            self.w.pass(Duration::from_millis(250));
            while self.take_effects() | self.deliver() {}
        }
    }

    fn take_effects(&mut self) -> bool {
        let effects = std::mem::take(&mut self.w.network);
        let has_any = !effects.is_empty();
        for (core, effect) in effects {
            let find = |conn| {
                let is_it = |wire: &Wire| (wire.core, wire.ends[0].conn) == (core, Some(conn));
                self.wires.iter().position(|wire| wire.as_ref().is_some_and(is_it)).unwrap()
            };
            match effect {
                Effect::Connect { conn, addr: peer } => {
                    let (at, local) = (self.wires.len(), "10.0.0.1:1".parse().unwrap());
                    let accepted = ConnId(ConnId::ACCEPTED | at as u64);
                    let ends =
                        [conn, accepted].map(|conn| End { conn: Some(conn), ..End::default() });
                    let port = peer.port();
                    self.wires.push(Some(Wire {
                        core,
                        port,
                        ends,
                        is_stalled: false,
                        unconfirmed: 0,
                    }));
                    self.other_input(
                        at,
                        Input::Accepted { conn: accepted, local: peer, peer: local },
                    );
                    self.w.input(core, Input::Connected { conn, local, peer });
                }
                Effect::Recv { conn, buf } => {
                    self.wire(find(conn)).ends[0].recv = Some(recv_room(buf, 4096))
                }
                Effect::Send { conn, bufs } => {
                    let wire = self.wire(find(conn));
                    wire.unconfirmed += bufs.iter().map(|buf| buf.len()).sum::<usize>();
                    bufs.iter().for_each(|buf| wire.ends[1].inbox.extend(&buf[..]));
                }
                Effect::Close { conn } => {
                    let at = find(conn);
                    self.wires[at] = None;
                }
                _ => unreachable!("only effects on connections are queued"),
            }
        }
        has_any
    }

    /// Has osd.1 dial a core, and returns the index of the wire.
    fn dial(&mut self, core: usize) -> usize {
        let (now, at, mut fx) = (self.w.now, self.wires.len(), Fx::new());
        let credentials = self.w.nodes[0].peers.credentials.clone().unwrap();
        let (to, policy) = (core_addr(core as u16), messenger::table::Policy::Lossy);
        let conn = self.others[0].connect(now, &to, EntityKind::Osd, policy, credentials, &mut fx);
        let Some(Effect::Connect { addr: peer, .. }) = fx.pop() else { panic!("not dialled") };

        let (accepted, local) =
            (ConnId(ConnId::ACCEPTED | at as u64), "10.0.0.1:1".parse().unwrap());
        let ends = [accepted, conn].map(|conn| End { conn: Some(conn), ..End::default() });
        self.wires.push(Some(Wire { core, port: 7010, ends, is_stalled: false, unconfirmed: 0 }));
        self.w.input(core, Input::Accepted { conn: accepted, local: peer, peer: local });
        self.other_input(at, Input::Connected { conn, local, peer });
        self.pass(1);
        at
    }

    /// Has osd.1 send a message on a wire.
    fn tell(&mut self, at: usize, message: Message) {
        let (conn, mut fx) = (self.wire(at).ends[1].conn.unwrap(), Fx::new());
        self.others[0].send(self.w.now, conn, message, &mut fx);
        let Some(Effect::Send { bufs, .. }) = fx.pop() else { panic!("not sent") };
        bufs.iter().for_each(|buf| self.wire(at).ends[0].inbox.extend(&buf[..]));
    }

    fn wire(&mut self, at: usize) -> &mut Wire {
        self.wires[at].as_mut().unwrap()
    }

    /// Delivers some bytes in each direction of each wire, each in a turn of its own.
    fn deliver(&mut self) -> bool {
        let mut has_any = false;
        for (at, end) in (0..self.wires.len()).flat_map(|at| [(at, 0), (at, 1)]) {
            let Some(wire) = self.wires[at].as_mut().filter(|wire| !wire.is_stalled) else {
                continue;
            };
            let (core, conn) = (wire.core, wire.ends[end].conn.unwrap());
            if end == 0 && wire.unconfirmed > 0 {
                let bytes = std::mem::take(&mut wire.unconfirmed);
                self.w.input(core, Input::Sent { conn, bytes });
                self.w.settle();
                has_any = true;
            }
            let End { inbox, recv, .. } = &mut self.wires[at].as_mut().unwrap().ends[end];
            let Some(mut buf) = recv.take_if(|_| !inbox.is_empty()) else { continue };
            buf.extend(inbox.drain(..inbox.len().min(buf.capacity() - buf.len())));
            has_any = true;
            if end == 0 {
                self.w.input(core, Input::Received { conn, buf });
                self.w.settle();
            } else {
                self.other_input(at, Input::Received { conn, buf });
            }
        }
        has_any
    }

    fn other_input(&mut self, at: usize, input: Input<()>) {
        let (now, wire) = (self.w.now, self.wires[at].as_mut().unwrap());
        let other = &mut self.others[usize::from(wire.port - 7010) / 10];
        let (mut events, mut fx) = (Vec::new(), Vec::new());
        other.handle(now, input, &mut Open, &mut events, &mut fx);
        for event in events {
            match event {
                Event::Ready { peer, .. } if !peer.accepted => {}
                Event::Ready { conn, .. } => {
                    let ports = if self.has_cores { &[1, 2][..] } else { &[0] };
                    let addrs = ports.iter().map(|core| addr(wire.port / 10 * 10 + core)).collect();
                    let cores = OsdCores { store_shards: 2, addrs };
                    other.send(now, conn, cores.into_message(0), &mut fx);
                }
                Event::Message { conn, msg, charge, .. } => {
                    other.release(conn, charge, &mut fx);
                    if msg.kind == kind::HEARTBEAT {
                        let beat = Heartbeat::from_message(&msg).unwrap();
                        let reply = Heartbeat { reply: true, ..beat };
                        other.send(now, conn, reply.into_message(0), &mut fx);
                    }
                    self.received.push((at, msg));
                }
                event => panic!("{event:?}"),
            }
        }
        for effect in fx {
            match effect {
                Effect::Recv { buf, .. } => wire.ends[1].recv = Some(recv_room(buf, 4096)),
                Effect::Send { bufs, .. } => {
                    bufs.iter().for_each(|buf| wire.ends[0].inbox.extend(&buf[..]))
                }
                effect => panic!("{effect:?}"),
            }
        }
    }

    /// Has core 0 send osd.1 a replicated write of 16 KiB, which is a quarter of a send queue.
    fn send_write(&mut self, tid: u64) {
        let front = vec![0; 16 << 10].into();
        let message = Message { kind: kind::REP_OP, tid, front, ..Message::default() };
        let (node, mut fx) = (&mut self.w.nodes[0], Vec::new());
        node.peers.send(&mut node.core, self.w.now, OsdId(1), pg_of(1), &message, &mut fx);
        self.w.perform(0, fx);
    }

    /// The writes that have arrived: the index of each one's wire, and its ID.
    fn writes(&self) -> Vec<(usize, u64)> {
        let writes = self.received.iter().filter(|(_, message)| message.kind == kind::REP_OP);
        writes.map(|(wire, message)| (*wire, message.tid)).collect()
    }

    /// Whether all shards have a lease from all other OSDs.
    fn has_leases(&self) -> bool {
        self.w.nodes.iter().flat_map(|node| &node.shards).all(|shard| {
            let valid = shard.shared.lease.until.values().filter(|until| **until > self.w.now.mono);
            valid.count() == self.others.len()
        })
    }
}

#[test]
fn heartbeats_wake_the_other_cores_as_often_with_many_peers_as_with_few() {
    let hops = [2, 20].map(|osds| {
        let mut c = Cluster::new(2, osds, true);
        c.w.hops_delivered = 0;
        for _ in 0..5 {
            for osd in 1..=osds {
                let (beat, mut fx) =
                    (Heartbeat { epoch: Epoch(1), ..Heartbeat::default() }, vec![]);
                c.w.nodes[0].on_asked(c.w.now, ConnId(999), OsdId(osd.into()), beat, &mut fx);
                c.w.perform(0, fx);
            }
            c.pass(1);
            assert!(c.has_leases());
        }
        c.w.hops_delivered
    });
    assert_eq!(hops[0], hops[1]);
}

#[test]
fn every_core_gets_a_map_together_with_the_leases_that_were_confirmed_before() {
    let mut c = Cluster::new(2, 1, true);
    c.w.nodes[0].confirm(c.w.now, OsdId(1), Heartbeat { epoch: Epoch(1), ..Heartbeat::default() });
    publish(&mut c.w, |_| {});
    for node in &c.w.nodes {
        assert_eq!(node.core.view.as_ref().unwrap().answered_at(OsdId(1)), c.w.now.mono);
    }
}

#[test]
fn leases_do_not_wait_behind_data() {
    for has_cores in [false, true] {
        let mut c = Cluster::new(1, 1, has_cores);
        c.send_write(0);
        c.pass(1);
        let data = c.writes()[0].0;
        c.wire(data).is_stalled = true;
        c.send_write(1);
        c.pass(8);
        assert!(c.has_leases() && c.writes().len() == 1);
        let last = c.received.last().unwrap().0;
        assert_eq!(c.wire(last).port, 7010 + u16::from(has_cores), "they go to core 0");
    }
}

#[test]
fn sessions_remain_only_with_the_osds_that_share_pgs() {
    let mut c = Cluster::new(1, 4, true);
    let open =
        |c: &Cluster| -> Vec<u16> { c.wires.iter().flatten().map(|wire| wire.port).collect() };
    assert_eq!(open(&c).len(), 8);
    publish(&mut c.w, |inc| {
        inc.old_pools.insert(SHARED);
        inc.new_pools.insert(POOL, PgPool::new_replicated(2, 1, 0, inc.epoch, inc.modified));
        inc.new_pg_temp.insert(PgId { pool: POOL, seed: 0 }, vec![2, 0]);
    });
    c.pass(23);
    assert_eq!(open(&c), [7020, 7021]);
    c.send_write(7);
    c.pass(1);
    assert_eq!(c.writes().len(), 1, "a closed session is dialled again");
}

#[test]
fn a_peer_that_a_new_map_shows_as_down_gets_no_more_writes() {
    let mut c = Cluster::new(1, 1, true);
    c.send_write(0);
    publish(&mut c.w, |inc| _ = inc.new_state.insert(OsdId(1), maps::osd_state::UP));
    c.send_write(1);
    c.pass(1);
    assert!(c.writes().into_iter().map(|(_, tid)| tid).eq([0]), "{:?}", c.writes());
}

#[test]
fn more_writes_than_a_send_queue_holds_arrive_in_order() {
    for is_session_lost in [false, true] {
        let mut c = Cluster::new(1, 1, true);
        if is_session_lost {
            let conn = c.wire(0).ends[0].conn.unwrap();
            let reason = types::node::CloseReason::Os(104);
            c.w.input(0, Input::Closed { conn, reason });
            c.wires[0] = None;
        }
        (0..20).for_each(|tid| c.send_write(tid));
        c.pass(1);
        assert!(c.writes().into_iter().map(|(_, tid)| tid).eq(0..20), "{:?}", c.writes());
    }
}

#[test]
fn a_turn_sends_two_logs_however_many_are_requested() {
    use messenger::messages::peer::{Body, PeerMessage};
    let mut c = Cluster::new(1, 6, false);
    for osd in 1..=6 {
        let request = PeerMessage { pg: pg_of(osd), epoch: c.w.map.epoch, body: Body::GetLog };
        let msg = OsdHop::Peer { from: OsdId(osd.into()), message: request.encode().into() };
        c.w.input(0, Input::Hop { from: ELSEWHERE, msg });
    }
    c.w.settle();
    for sent in [2, 4, 6] {
        while c.take_effects() | c.deliver() {}
        let logs = c.received.iter().filter(|(_, message)| PeerMessage::is_kind(message.kind));
        assert_eq!(logs.count(), sent);
        c.w.pass(Duration::from_micros(1));
    }
}
