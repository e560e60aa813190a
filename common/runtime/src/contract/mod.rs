//! The contract of [`types::node`], as tests that run on every driver.
//!
//! A test is straight-line code. It hands effects to a [`Remote`], which is a node on a thread of its own, and reads its inputs.

mod block;
mod cores;
mod device;
mod network;

use crate::device::Device;
use crate::hop::{Port, mesh};
use crate::uring::{self, Polling, Resources, Ring};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use types::node::{ConnId, Effect, Input, Node};
use types::time::{Instant, Now};

/// The limit of every wait. It only ends a test that hangs.
pub const PATIENCE: Duration = Duration::from_secs(240);

#[derive(Debug, Clone, Copy)]
enum Driver {
    Uring,
    /// A device that has no polled queues refuses the first read, which must then complete by interrupt.
    UringPolling,
    #[cfg(feature = "glommio")]
    Glommio,
    Tokio,
}

impl Driver {
    fn run<N: Node + 'static>(self, node: N, resources: Resources<N::Hop>) -> io::Result<i32> {
        let time = Duration::from_micros(200);
        let polling = Polling { busy: time, napi: time, reads: true };
        match self {
            Self::Uring => uring::run(node, resources),
            Self::UringPolling => Ring::open()?.with_polling(polling).run(node, resources),
            #[cfg(feature = "glommio")]
            Self::Glommio => crate::glommio_driver::run(node, resources),
            Self::Tokio => crate::tokio_driver::run_core(node, resources),
        }
    }
}

/// Runs `test` on each driver that this machine allows. The output of a failed test names the driver.
fn on_every_driver(test: impl Fn(Driver)) {
    let run = |driver| {
        println!("on {driver:?}");
        test(driver)
    };
    run(Driver::Tokio);
    crate::skip_without_io_uring!();
    run(Driver::Uring);
    run(Driver::UringPolling);
    #[cfg(feature = "glommio")]
    run(Driver::Glommio);
}

pub fn resources<H>(
    port: Port<H>,
    listeners: Vec<TcpListener>,
    device: Option<Device>,
) -> Resources<H> {
    let log: crate::LogSink = Box::new(|_, _, _| {});
    Resources { listeners, device, port, cpu: None, rdma: None, cpu_latency: None, log }
}

#[derive(Debug)]
enum Event {
    Input(Input<usize>),
    HangUp(ConnId),
}

/// The node of a [`Remote`]. It looks for the test's effects in each turn, and has a turn every millisecond.
struct Relay {
    effects: Receiver<Vec<Effect<usize>>>,
    events: Sender<Event>,
    deadline: Instant,
}

impl Node for Relay {
    type Hop = usize;
    const NEEDS_HANG_UPS: bool = true;

    fn handle(&mut self, now: Now, input: Input<usize>, fx: &mut Vec<Effect<usize>>) {
        match input {
            Input::Tick => self.deadline = now.mono + Duration::from_millis(1),
            Input::Stop => fx.push(Effect::Exit { code: STOPPED }),
            input => drop(self.events.send(Event::Input(input))),
        }
    }
    fn on_hang_up(&mut self, conn: ConnId) {
        let _ = self.events.send(Event::HangUp(conn));
    }
    fn end_of_turn(&mut self, _: Now, fx: &mut Vec<Effect<usize>>) {
        fx.extend(self.effects.try_iter().flatten());
    }
    fn next_deadline(&self) -> Instant {
        self.deadline
    }
}

/// The exit code of a [`Remote`] after [`Input::Stop`].
const STOPPED: i32 = 7;

/// A running node. Dropping it ends the driver.
struct Remote {
    effects: Sender<Vec<Effect<usize>>>,
    events: Receiver<Event>,
    addr: SocketAddr,
    thread: Option<JoinHandle<i32>>,
}

impl Remote {
    fn start(driver: Driver, device: Option<Device>) -> Self {
        Self::start_with(driver, mesh(1).unwrap().0.remove(0), listener(), device)
    }

    fn start_with(
        driver: Driver,
        port: Port<usize>,
        listener: TcpListener,
        device: Option<Device>,
    ) -> Self {
        let ((effects, for_node), (from_node, events)) = (channel(), channel());
        let addr = listener.local_addr().unwrap();
        let thread = std::thread::spawn(move || {
            let node = Relay { effects: for_node, events: from_node, deadline: Instant::ZERO };
            driver.run(node, resources(port, vec![listener], device)).unwrap()
        });
        let core = Self { effects, events, addr, thread: Some(thread) };
        assert!(matches!(core.input(), Input::Start));
        core
    }

    /// Has the driver perform these effects, all in one turn.
    fn perform(&self, effects: impl IntoIterator<Item = Effect<usize>>) {
        self.effects.send(effects.into_iter().collect()).unwrap();
    }

    fn event(&self) -> Event {
        self.events.recv_timeout(PATIENCE).expect("an input")
    }

    fn input(&self) -> Input<usize> {
        loop {
            if let Event::Input(input) = self.event() {
                return input;
            }
        }
    }

    /// Waits for the driver to end, and returns its exit code.
    fn exit_code(mut self) -> i32 {
        self.thread.take().expect("it runs").join().unwrap()
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        let _ = self.effects.send(vec![Effect::Exit { code: 0 }]);
        self.thread.take().map(JoinHandle::join);
    }
}

fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

/// Bytes that differ by their position and by `seed`.
pub fn pattern(seed: usize, len: usize) -> Vec<u8> {
    let period: Vec<u8> = (0..=250).chain(seed.to_le_bytes()).collect();
    let mut bytes = period.repeat(len / period.len() + 2).split_off(251);
    bytes.truncate(len);
    bytes
}
