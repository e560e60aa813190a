//! Connections: order, backpressure, and how they end.

use super::{Event, PATIENCE, Remote, listener, on_every_driver, pattern};
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};
use types::node::{CloseReason, ConnId, Effect, Input};

/// More than the kernel buffers for one connection.
const FLOOD_BYTES: usize = 128 << 20;

pub fn connect(addr: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
}

impl Remote {
    /// Returns both ends of a new connection.
    fn accept(&self) -> (ConnId, TcpStream) {
        let stream = connect(self.addr);
        let Input::Accepted { conn, peer, .. } = self.input() else { panic!("another input") };
        assert!(conn.is_accepted() && peer == stream.local_addr().unwrap());
        (conn, stream)
    }

    fn receive(&self, conn: ConnId, buf: BytesMut) -> Input<usize> {
        self.perform([Effect::Recv { conn, buf }]);
        self.input()
    }
}

#[test]
fn sends_arrive_in_order_and_are_counted() {
    on_every_driver(|driver| {
        let core = Remote::start(driver, None);
        let (conn, mut peer) = core.accept();
        let sizes = [0, 1, 100, 0, 70_000, 4096, 3 << 20, 5].into_iter().chain([3; 2000]);
        let bufs: Vec<Bytes> = sizes.enumerate().map(|(n, len)| pattern(n, len).into()).collect();
        core.perform(bufs.chunks(3).map(|bufs| Effect::Send { conn, bufs: bufs.to_vec() }));
        let mut arrived = vec![0; bufs.concat().len()];
        peer.read_exact(&mut arrived).unwrap();
        assert!(arrived == bufs.concat());
        let mut left = arrived.len();
        while left > 0 {
            let Input::Sent { bytes, .. } = core.input() else { panic!("another input") };
            left -= bytes;
        }
    });
}

#[test]
fn what_a_turn_sends_leaves_together() {
    on_every_driver(|driver| {
        let core = Remote::start(driver, None);
        let (conn, _peer) = core.accept();
        core.perform(
            ["one", "two", "six"].map(|word| Effect::Send { conn, bufs: vec![word.into()] }),
        );
        assert!(matches!(core.input(), Input::Sent { bytes: 9, .. }));
    });
}

#[test]
fn a_close_or_an_exit_follows_what_was_sent() {
    on_every_driver(|driver| {
        for exits in [false, true] {
            let core = Remote::start(driver, None);
            let (conn, mut peer) = core.accept();
            let end = if exits { Effect::Exit { code: 0 } } else { Effect::Close { conn } };
            core.perform([Effect::Send { conn, bufs: vec!["last words".into()] }, end]);
            let mut arrived = String::new();
            peer.read_to_string(&mut arrived).unwrap();
            assert_eq!(arrived, "last words");
            let is_hang_up = |event| matches!(event, Event::HangUp(_));
            assert!(core.events.try_iter().all(is_hang_up), "a closed connection has no input");
        }
    });
}

#[test]
fn a_peer_that_does_not_read_holds_up_sends_but_not_a_close() {
    on_every_driver(|driver| {
        let core = Remote::start(driver, None);
        let (conn, _peer) = core.accept();
        let buf = Bytes::from(vec![7; 1 << 20]);
        core.perform([Effect::Send { conn, bufs: vec![buf.clone(); FLOOD_BYTES >> 20] }]);
        let mut sent = 0;
        while let Ok(Event::Input(Input::Sent { bytes, .. })) =
            core.events.recv_timeout(Duration::from_millis(100))
        {
            sent += bytes;
        }
        assert!(sent < FLOOD_BYTES);
        core.perform([Effect::Close { conn }]);
        let began = Instant::now();
        while !buf.is_unique() {
            assert!(began.elapsed() < PATIENCE, "the driver keeps the buffers");
            std::thread::sleep(Duration::from_millis(10));
        }
    });
}

#[test]
fn a_node_that_does_not_ask_holds_up_its_peer() {
    on_every_driver(|driver| {
        let core = Remote::start(driver, None);
        let (conn, mut peer) = core.accept();
        peer.set_write_timeout(Some(Duration::from_millis(100))).unwrap();
        let refused = peer.write_all(&vec![7; FLOOD_BYTES]).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::WouldBlock);
        assert!(core.events.try_recv().is_err());

        // A buffer that holds the head of a frame is filled, and does not grow.
        let mut head = BytesMut::with_capacity(10);
        head.extend_from_slice(&[1; 4]);
        let Input::Received { buf, .. } = core.receive(conn, head) else { panic!("no bytes") };
        assert_eq!(buf[..], [1, 1, 1, 1, 7, 7, 7, 7, 7, 7]);
        assert!(core.events.recv_timeout(Duration::from_millis(20)).is_err());
    });
}

/// Each connection gets its own bytes, all of them and in order, whether they come in buffers that are copied out, given
/// away, or missing.
#[test]
fn connections_without_a_buffer_share_the_drivers() {
    on_every_driver(|driver| {
        let core = Remote::start(driver, None);
        let mut peers: BTreeMap<ConnId, TcpStream> = (0..60).map(|_| core.accept()).collect();
        core.perform(peers.keys().map(|conn| Effect::Recv { conn: *conn, buf: BytesMut::new() }));
        for round in 0..6 {
            let mut expected = BTreeMap::new();
            for (n, (conn, peer)) in peers.iter_mut().enumerate() {
                let bytes = pattern(n, [1, 100, 8192, 8193, 40_000, 150_000][(n + round) % 6]);
                peer.write_all(&bytes).unwrap();
                expected.insert(*conn, Bytes::from(bytes));
            }
            while expected.values().any(|left| !left.is_empty()) {
                let Input::Received { conn, mut buf } = core.input() else { panic!("no bytes") };
                assert!(expected.get_mut(&conn).unwrap().split_to(buf.len()) == buf.split());
                // The rest of the buffer is empty, and may have capacity.
                core.perform([Effect::Recv { conn, buf }]);
            }
        }
    });
}

#[test]
fn the_close_of_a_peer_is_announced_before_its_last_bytes_and_reported_after_them() {
    on_every_driver(|driver| {
        let core = Remote::start(driver, None);
        let (conn, mut peer) = core.accept();
        peer.write_all(b"unread").unwrap();
        drop(peer);
        assert!(matches!(core.event(), Event::HangUp(closed) if closed == conn));
        let [first, second] = [(); 2].map(|()| core.receive(conn, BytesMut::new()));
        assert!(matches!(first, Input::Received { buf, .. } if buf == "unread"));
        assert!(matches!(second, Input::Closed { reason: CloseReason::Eof, .. }));
    });
}

#[test]
fn a_connect_succeeds_or_has_the_error_of_the_kernel() {
    on_every_driver(|driver| {
        let (core, listener) = (Remote::start(driver, None), listener());
        let addr = listener.local_addr().unwrap();
        core.perform([Effect::Connect { conn: ConnId(1), addr }]);
        let Input::Connected { conn: ConnId(1), peer, .. } = core.input() else {
            panic!("refused")
        };
        assert_eq!(peer, addr);
        // The port of a client is taken, and accepts nothing.
        let client = connect(addr);
        core.perform([Effect::Connect { conn: ConnId(2), addr: client.local_addr().unwrap() }]);
        let Input::Closed { conn: ConnId(2), reason } = core.input() else { panic!("connected") };
        assert_eq!(reason, CloseReason::Os(libc::ECONNREFUSED));
    });
}
