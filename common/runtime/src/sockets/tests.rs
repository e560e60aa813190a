use super::*;
use std::io::Write;
use std::net::TcpListener;
use std::os::unix::fs::FileExt;

const CONN: ConnId = ConnId(1);
const PATIENCE: Duration = Duration::from_secs(30);

fn connected() -> (Sockets, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut sockets = Sockets::new().unwrap();
    sockets.adopt(CONN, TcpStream::connect(listener.local_addr().unwrap()).unwrap()).unwrap();
    (sockets, listener.accept().unwrap().0)
}

fn pattern(len: usize) -> Bytes {
    (0..len as u32).map(|i| (i.wrapping_mul(0x9e37_79b9) >> 24) as u8).collect()
}

fn queue(sockets: &mut Sockets, bufs: &[Bytes]) {
    sockets.perform(Effect::<()>::Send { conn: CONN, bufs: bufs.to_vec() });
    sockets.send();
}

/// Sends all that is queued, and returns the `len` bytes that the peer receives.
fn received(sockets: &mut Sockets, mut peer: TcpStream, len: usize) -> Vec<u8> {
    peer.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let reader = std::thread::spawn(move || {
        let mut bytes = vec![0; len];
        peer.read_exact(&mut bytes).map(|()| bytes)
    });
    while !reader.is_finished() {
        let mut events = Events::default();
        sockets.poller().wait(Some(Duration::from_millis(10)), &mut events);
        sockets.note(&events);
        sockets.send();
    }
    reader.join().unwrap().unwrap()
}

/// The buffers are far more than a socket holds, so the pipe is often left with pages that the socket did not take.
#[test]
fn spliced_and_copied_buffers_arrive_in_order() {
    let (mut sockets, peer) = connected();
    let (data, small) = (pattern(24 << 20), pattern(100));
    let _stable = sockets.declare_stable(&data[1000..]);
    let bufs = [
        small.clone(),
        data.slice(1001..9 << 20),
        data.slice(9 << 20..),
        small,
        data.slice(..1 << 20),
        data.slice(2000..2000 + SPLICE_BYTES_MIN),
    ];
    queue(&mut sockets, &bufs);
    assert!(!sockets.conns[&CONN].is_writable);
    let expected = bufs.concat();
    assert!(received(&mut sockets, peer, expected.len()) == expected);
}

/// A change after the send reaches the peer only if the kernel has made no copy.
#[test]
fn only_a_stable_buffer_is_read_after_its_send() {
    let memory = std::fs::File::options().write(true).open("/proc/self/mem").unwrap();
    for is_stable in [true, false] {
        let ((mut sockets, peer), data) = (connected(), Bytes::from(vec![1; SPLICE_BYTES_MIN]));
        let stable = sockets.declare_stable(&data);
        if !is_stable {
            sockets.release(&stable);
        }
        queue(&mut sockets, std::slice::from_ref(&data));
        memory.write_all_at(&[2], data.as_ptr().addr() as u64).unwrap();
        assert_eq!(received(&mut sockets, peer, data.len())[0], if is_stable { 2 } else { 1 });
    }
}

/// A test process ignores SIGPIPE, but Linux keeps even an ignored signal pending while it is blocked.
#[test]
fn a_broken_connection_raises_no_signal() {
    let ((mut sockets, _peer), data) = (connected(), pattern(1 << 20));
    let _stable = sockets.declare_stable(&data);
    sockets.conns[&CONN].stream.shutdown(Shutdown::Write).unwrap();
    let _blocked = splice::BlockedSigpipe::new();
    queue(&mut sockets, &[data]);
    let closed = sockets.next_input::<()>();
    assert!(matches!(closed, Some(Input::Closed { reason: CloseReason::Os(libc::EPIPE), .. })));
    let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
    assert!(status.contains("SigPnd:\t0000000000000000"), "{status}");
}

/// Returns whether the connection becomes readable within `time`.
fn becomes_readable(sockets: &mut Sockets, time: Duration) -> bool {
    let end = std::time::Instant::now() + time;
    while !sockets.is_readable(CONN) && std::time::Instant::now() < end {
        let mut events = Events::default();
        sockets.poller().wait(Some(Duration::from_millis(10)), &mut events);
        sockets.note(&events);
    }
    sockets.is_readable(CONN)
}

/// Returns a connection that has received 100 of the 1000 bytes that it waits for.
fn with_partial_payload() -> (Sockets, TcpStream) {
    let (mut sockets, mut peer) = connected();
    sockets.wake_after(CONN, 1000);
    peer.write_all(&[1; 100]).unwrap();
    assert!(!becomes_readable(&mut sockets, Duration::from_millis(50)));
    (sockets, peer)
}

#[test]
fn a_payload_is_reported_when_it_is_complete() {
    let (mut sockets, mut peer) = with_partial_payload();
    peer.write_all(&[1; 900]).unwrap();
    assert!(becomes_readable(&mut sockets, PATIENCE));
    assert_eq!(sockets.receive_into(CONN, &mut [0; 2000]), 1000);
}

#[test]
fn an_ordinary_receive_gets_the_bytes_below_the_low_water_mark() {
    let (mut sockets, _peer) = with_partial_payload();
    sockets.perform(Effect::<()>::Recv { conn: CONN, buf: BytesMut::new() });
    assert!(becomes_readable(&mut sockets, PATIENCE));
}

#[test]
fn a_close_is_reported_in_the_middle_of_a_payload() {
    let (mut sockets, peer) = with_partial_payload();
    drop(peer);
    assert!(becomes_readable(&mut sockets, PATIENCE));
}

#[test]
fn the_read_before_an_expected_payload_is_short() {
    let (mut sockets, mut peer) = connected();
    sockets.expect_payloads(true);
    sockets.perform(Effect::<()>::Recv { conn: CONN, buf: BytesMut::new() });
    peer.write_all(&pattern(2 * HEAD_BYTES)).unwrap();
    assert!(becomes_readable(&mut sockets, PATIENCE));
    assert_eq!(sockets.receive(CONN).unwrap(), pattern(HEAD_BYTES));
    assert!(sockets.is_readable(CONN));
}
