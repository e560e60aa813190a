use super::*;
use std::net::TcpListener;
use std::os::unix::fs::FileExt;

const CONN: ConnId = ConnId(1);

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
