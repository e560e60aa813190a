//! Tests of what only the io_uring driver does. `crate::contract` has those of all drivers.

use super::*;
use crate::contract::resources;
use crate::hop::mesh;
use std::io::{Read, Write};
use std::net::TcpStream;
use types::node::{BLOCK_SIZE, IoId, WriteMemory};
use types::time::Now;

fn with_device(device: Option<Device>) -> Resources<usize> {
    resources(mesh(1).unwrap().0.remove(0), Vec::new(), device)
}

#[test]
fn a_write_or_flush_that_the_kernel_hands_back_is_submitted_again() {
    crate::skip_without_io_uring!();
    let path = std::env::temp_dir().join(format!("kermes-again-{}", std::process::id()));
    std::fs::write(&path, vec![0; BLOCK_SIZE]).unwrap();
    let (resources, hang_ups) = (with_device(Device::open(&path).ok()), HangUps::new(false));
    let mut core = Core::new(Ring::open().unwrap(), resources, hang_ups.unwrap()).unwrap();
    let io = IoId(1);
    let write = |byte| {
        let buf = types::node::Heap.join(&[&[byte; BLOCK_SIZE]]);
        Op::Write { io, offset: 0, buf, durable: true }
    };
    let mut repeat = |op, errno: i32| {
        assert!(core.completed(op, -errno, 0).is_none(), "errno {errno} reaches the node");
        core.uring.submit_and_wait(1).unwrap();
        let done = core.uring.completion().next().unwrap();
        let op = core.slab.remove(done.user_data());
        core.completed(op, done.result(), 0)
    };
    for errno in [libc::EAGAIN, libc::EINTR] {
        let written = repeat(write(errno as u8), errno);
        assert!(matches!(written, Some(Input::WriteDone { result: Ok(()), .. })));
        assert_eq!(std::fs::read(&path).unwrap(), [errno as u8; BLOCK_SIZE]);
        let flushed = repeat(Op::Flush { io }, errno);
        assert!(matches!(flushed, Some(Input::FlushDone { result: Ok(()), .. })));
    }
    let failed = core.completed(write(0), -libc::EIO, 0);
    assert!(matches!(failed, Some(Input::WriteDone { result: Err(IoError::Os(libc::EIO)), .. })));
    std::fs::remove_file(&path).unwrap();
}

/// Builds a write in the memory that the driver has lent, and then reads it back.
#[derive(Default)]
struct Joiner(Option<Rc<dyn WriteMemory>>);
impl Node for Joiner {
    type Hop = usize;
    fn use_memory(&mut self, memory: Rc<dyn WriteMemory>) {
        self.0 = Some(memory);
    }
    fn handle(&mut self, _: Now, input: Input<usize>, fx: &mut Vec<Effect<usize>>) {
        let offset = BLOCK_SIZE as u64;
        match input {
            Input::Start => {
                let memory = self.0.as_ref().expect("a node with a device is lent memory");
                let buf = memory.join(&[&[1; 100], &[2; BLOCK_SIZE - 100], &[3; 2 * BLOCK_SIZE]]);
                fx.push(Effect::Write { io: IoId(1), offset, buf, durable: true });
            }
            Input::WriteDone { result, .. } => {
                result.unwrap();
                fx.push(Effect::Read { io: IoId(2), offset, len: 3 * BLOCK_SIZE });
            }
            Input::ReadDone { result, .. } => {
                let read = result.unwrap();
                let (first, rest) = read.split_at(BLOCK_SIZE);
                assert!(first[..100].iter().all(|b| *b == 1));
                assert!(first[100..].iter().all(|b| *b == 2));
                assert!(rest.iter().all(|b| *b == 3));
                fx.push(Effect::Exit { code: 0 });
            }
            _ => {}
        }
    }
    fn end_of_turn(&mut self, _: Now, _: &mut Vec<Effect<usize>>) {}
    fn next_deadline(&self) -> Instant {
        Instant::NEVER
    }
}

/// Whether this process has CAP_IPC_LOCK.
fn may_exceed_locked_limit() -> bool {
    const CAP_IPC_LOCK: u64 = 1 << 14;
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let bits = status.lines().find_map(|line| line.strip_prefix("CapEff:")).unwrap();
    u64::from_str_radix(bits.trim(), 16).unwrap() & CAP_IPC_LOCK != 0
}

#[test]
fn what_a_node_joins_is_written_from_registered_memory() {
    crate::skip_without_io_uring!();
    let path = std::env::temp_dir().join(format!("kermes-joined-{}", std::process::id()));
    std::fs::write(&path, vec![0; 8 * BLOCK_SIZE]).unwrap();
    let device = Device::open(&path).unwrap();
    let (resources, hang_ups) = (with_device(device.try_clone().ok()), HangUps::new(false));
    let core = Core::new(Ring::open().unwrap(), resources, hang_ups.unwrap()).unwrap();
    let is_short = core.records.is_none() || core.pool.is_none();
    if is_short
        && let Some(limit) = crate::limits::locked_bytes_max()
        && !may_exceed_locked_limit()
    {
        let _ =
            writeln!(io::stderr(), "SKIPPED registered memory: only {limit} bytes may be locked");
        return std::fs::remove_file(&path).unwrap();
    }
    let memory = core.records.as_ref().expect("16 MiB can be registered");
    assert_eq!(core.registered(&memory.join(&[&[1; 5000]])), Some(WRITES));
    let mut read = ReadBuf::new(BLOCK_SIZE, core.pool.as_ref(), &core.slabs);
    // SAFETY: the pool's memory is initialised, and this much was asked for.
    unsafe { read.advance(BLOCK_SIZE) };
    assert_eq!(core.registered(&read.freeze()), Some(READS));
    assert_eq!(core.registered(&types::node::Heap.join(&[&[1; 5000]])), None);
    assert_eq!(run(Joiner::default(), with_device(Some(device))).unwrap(), 0);
    std::fs::remove_file(&path).unwrap();
}

/// A close does not cut off a send in flight.
#[test]
fn a_connection_that_sends_is_not_drained() {
    crate::skip_without_io_uring!();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let _peers = [(); 2].map(|()| TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    let hang_ups = HangUps::new(false).unwrap();
    let mut core = Core::new(Ring::open().unwrap(), with_device(None), hang_ups).unwrap();
    for sends in [false, true] {
        let (stream, _) = listener.accept().unwrap();
        let Some(Input::Accepted { conn, .. }) = core.take(stream) else { panic!("not taken") };
        if sends {
            core.send(conn, vec!["more".into()]);
            core.send_all(net::Completion::Wakes);
        }
        core.close(conn);
        assert_eq!(core.net.is_drained(), !sends);
    }
}

/// Sends `bufs` on its first connection, and awaits no [`Input::Sent`]. It has no deadline, and
/// exits when the peer closes, with the number of turns that have brought only that input.
#[derive(Default)]
struct Sender {
    bufs: Vec<bytes::Bytes>,
    unconfirmed: usize,
    has_sent: bool,
    has_other: bool,
    idle_turns: i32,
}

impl Node for Sender {
    type Hop = usize;

    fn handle(&mut self, _: Now, input: Input<usize>, fx: &mut Vec<Effect<usize>>) {
        if let Input::Sent { bytes, .. } = input {
            self.unconfirmed -= bytes;
            self.has_sent = true;
            return;
        }
        self.has_other = true;
        match input {
            Input::Accepted { conn, .. } | Input::Received { conn, .. } => {
                self.unconfirmed += self.bufs.iter().map(|buf| buf.len()).sum::<usize>();
                fx.push(Effect::Send { conn, bufs: self.bufs.clone() });
                fx.push(Effect::Recv { conn, buf: Default::default() });
            }
            Input::Closed { .. } => {
                assert_eq!(self.unconfirmed, 0);
                fx.push(Effect::Exit { code: self.idle_turns });
            }
            _ => {}
        }
    }
    fn end_of_turn(&mut self, _: Now, _: &mut Vec<Effect<usize>>) {
        let has_other = std::mem::take(&mut self.has_other);
        self.idle_turns += i32::from(std::mem::take(&mut self.has_sent) && !has_other);
    }
    fn awaits_sent(&self) -> bool {
        false
    }
    fn next_deadline(&self) -> Instant {
        Instant::NEVER
    }
}

/// Has a [`Sender`] send these buffers `rounds` times, and returns its exit code.
fn idle_turns(bufs: Vec<bytes::Bytes>, rounds: usize) -> i32 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut peer = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    peer.set_read_timeout(Some(crate::contract::PATIENCE)).unwrap();
    let expected = bufs.concat();
    let core = std::thread::spawn(|| {
        let resources = resources(mesh(1).unwrap().0.remove(0), vec![listener], None);
        run(Sender { bufs, ..Sender::default() }, resources).unwrap()
    });

    let mut arrived = vec![0; expected.len()];
    for round in 0..rounds {
        if round > 0 {
            peer.write_all(b"?").unwrap();
        }
        peer.read_exact(&mut arrived).unwrap();
        assert!(arrived == expected);
        // The core has time for any turn that it wants.
        std::thread::sleep(Duration::from_millis(1));
    }
    drop(peer);
    core.join().unwrap()
}

#[test]
fn a_whole_send_does_not_wake_the_core() {
    crate::skip_without_io_uring!();
    assert_eq!(idle_turns(vec![vec![7; 4096].into()], 20), 0);
}

#[test]
fn the_rest_of_a_send_follows_without_another_event() {
    crate::skip_without_io_uring!();
    let more_than_the_socket_takes = vec![crate::contract::pattern(1, 32 << 20).into()];
    assert!(idle_turns(more_than_the_socket_takes, 2) > 0);
    let more_than_a_batch = (0..=ops::SendBatch::BUFFERS_MAX).map(|n| vec![n as u8].into());
    assert!(idle_turns(more_than_a_batch.collect(), 2) > 0);
}

#[test]
fn a_quiet_send_to_a_full_socket_wakes_the_core() {
    crate::skip_without_io_uring!();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let _peer = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let hang_ups = HangUps::new(false).unwrap();
    let mut core = Core::new(Ring::open().unwrap(), with_device(None), hang_ups).unwrap();
    let (stream, _) = listener.accept().unwrap();
    let Some(Input::Accepted { conn, .. }) = core.take(stream) else { panic!("not taken") };

    loop {
        core.send(conn, vec![vec![7; 1 << 20].into()]);
        core.send_all(net::Completion::Quiet);
        core.uring.submit().unwrap();
        wait::poll(&mut core.uring).unwrap();
        let done: Vec<_> = core.uring.completion().collect();
        assert_eq!(done.len(), if done[0].result() == 1 << 20 { 1 } else { 2 });
        if done[0].result() == -libc::EAGAIN {
            return;
        }
        // A short send counts as a whole one here, so that the next one is quiet too.
        let op = core.slab.remove(done[0].user_data());
        core.completed(op, 1 << 20, 0);
    }
}
