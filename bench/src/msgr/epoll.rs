//! A driver on epoll for a [`Node`] that has only connections. It shows what waiting for readiness costs, where the
//! OSD's drivers wait for completions (docs/benchmarks.md).

use runtime::clock::Clock;
use runtime::sockets::{Events, Sockets};
use runtime::uring::Resources;
use std::io;
use std::net::TcpListener;
use std::os::fd::AsRawFd;
use std::time::Duration;
use types::node::{ConnId, Effect, Input, Node};

/// The tokens of descriptors that are not connections.
const WAKER: u64 = (1 << 62) - 1;
const LISTENERS: u64 = 1 << 62;

/// Runs `node` on the calling thread until it asks to exit, and returns its exit code. It must not use a device.
pub fn run<N: Node>(mut node: N, mut resources: Resources<N::Hop>) -> io::Result<i32> {
    if let Some(cpu) = resources.cpu {
        runtime::uring::pin(cpu)?;
    }
    let (clock, mut sockets, mut events) = (Clock::new(), Sockets::new()?, Events::default());
    let poller = sockets.poller().clone();
    poller.watch_readable(resources.port.waker().fd(), WAKER)?;
    for (token, listener) in (LISTENERS..).zip(&resources.listeners) {
        listener.set_nonblocking(true)?;
        poller.watch_readable(listener.as_raw_fd(), token)?;
    }
    let mut next_conn = ConnId::ACCEPTED | (resources.port.core().0 as u64) << 40;
    let (mut effects, mut exit) = (Vec::new(), None);
    node.handle(clock.now(), Input::Start, &mut effects);
    loop {
        node.end_of_turn(clock.now(), &mut effects);
        for effect in effects.drain(..) {
            match sockets.perform(effect) {
                None => {}
                Some(Effect::Log { level, text }) => (resources.log)(clock.now(), level, &text),
                Some(Effect::Hop { to, msg }) => resources.port.push(to, msg),
                Some(Effect::Exit { code }) => exit = Some(code),
                Some(_) => panic!("this driver has connections and nothing else"),
            }
        }
        resources.port.flush();
        sockets.send();
        if let Some(code) = exit {
            return Ok(code);
        }
        let is_busy = sockets.pending() > 0 || resources.port.is_blocked();
        let timeout = match is_busy || !resources.port.sleep() {
            true => Some(Duration::ZERO),
            false => clock.until(node.next_deadline()),
        };
        poller.wait(timeout, &mut events);
        resources.port.awake();
        sockets.note(&events);
        let now = clock.now();
        for token in events.tokens() {
            if token == WAKER {
                resources.port.waker().clear();
            } else if (LISTENERS..ConnId::ACCEPTED).contains(&token) {
                let listener = &resources.listeners[(token - LISTENERS) as usize];
                while let Some(input) = accept(listener, &mut sockets, &mut next_conn) {
                    node.handle(now, input, &mut effects);
                }
            }
        }
        for _ in 0..sockets.pending() {
            if let Some(input) = sockets.next_input() {
                node.handle(now, input, &mut effects);
            }
        }
        while let Some((from, msg)) = resources.port.pop() {
            node.handle(now, Input::Hop { from, msg }, &mut effects);
        }
        if resources.port.take_stop() {
            node.handle(now, Input::Stop, &mut effects);
        }
        if node.next_deadline() <= now.mono {
            node.handle(now, Input::Tick, &mut effects);
        }
    }
}

fn accept<H>(listener: &TcpListener, sockets: &mut Sockets, next: &mut u64) -> Option<Input<H>> {
    let (stream, peer) = listener.accept().ok()?;
    let (conn, local) = (ConnId(*next), stream.local_addr().ok()?);
    *next += 1;
    sockets.adopt(conn, stream).ok()?;
    Some(Input::Accepted { conn, local, peer })
}
