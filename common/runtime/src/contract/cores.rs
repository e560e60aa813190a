//! Several cores of one process: messages between them, a shared socket, and the stop.

use super::network::connect;
use super::{Driver, Remote, STOPPED, listener, on_every_driver, resources};
use crate::hop::mesh;
use std::io::Read;
use std::sync::{Arc, Barrier};
use types::node::{CoreId, Effect, Input, Node};
use types::time::{Instant, Now};

#[test]
fn hops_keep_their_order_beyond_a_full_ring_and_a_stop_reaches_every_core() {
    const HOPS: usize = 20_000;
    on_every_driver(|driver| {
        let (ports, stopper) = mesh(2).unwrap();
        let start = |port| Remote::start_with(driver, port, listener(), None);
        let cores: Vec<Remote> = ports.into_iter().map(start).collect();
        cores[1].perform((0..HOPS).map(|msg| Effect::Hop { to: CoreId(0), msg }));
        for n in 0..HOPS {
            assert!(matches!(cores[0].input(), Input::Hop { from: CoreId(1), msg } if msg == n));
        }
        stopper.stop();
        assert!(cores.into_iter().all(|core| core.exit_code() == STOPPED));
    });
}

/// Its exit code is how many connections it was given. It has no timer, so only the driver's wake-ups reach it.
struct Doorman {
    given: i32,
    started: Arc<Barrier>,
}

impl Node for Doorman {
    type Hop = usize;
    fn handle(&mut self, _: Now, input: Input<usize>, fx: &mut Vec<Effect<usize>>) {
        match input {
            Input::Start => drop(self.started.wait()),
            Input::Accepted { conn, .. } => {
                self.given += 1;
                fx.push(Effect::Send { conn, bufs: vec!["welcome".into()] });
                fx.push(Effect::Close { conn });
            }
            Input::Stop => fx.push(Effect::Exit { code: self.given }),
            _ => {}
        }
    }
    fn end_of_turn(&mut self, _: Now, _: &mut Vec<Effect<usize>>) {}
    fn next_deadline(&self) -> Instant {
        Instant::NEVER
    }
}

#[test]
fn connections_to_a_shared_socket_come_to_all_cores() {
    const CLIENTS: i32 = 4;
    on_every_driver(|driver| {
        let rounds = match driver {
            // Its cores would be in each other's way only at times: see the driver.
            #[cfg(feature = "glommio")]
            Driver::Glommio => 2500,
            Driver::Uring | Driver::UringPolling | Driver::Tokio => 3,
        };
        let (listener, started) = (listener(), Arc::new(Barrier::new(3)));
        let (ports, stopper) = mesh(2).unwrap();
        let start = |port| {
            let listeners = vec![listener.try_clone().unwrap()];
            let node = Doorman { given: 0, started: started.clone() };
            std::thread::spawn(move || driver.run(node, resources(port, listeners, None)).unwrap())
        };
        let cores: Vec<_> = ports.into_iter().map(start).collect();
        started.wait();
        // In rounds, so that a core that is stuck is not freed by the next connection.
        for _ in 0..rounds {
            for mut stream in
                [(); CLIENTS as usize].map(|()| connect(listener.local_addr().unwrap()))
            {
                stream.read_exact(&mut [0; 7]).unwrap();
            }
        }
        stopper.stop();
        let counts: Vec<i32> = cores.into_iter().map(|core| core.join().unwrap()).collect();
        assert_eq!(counts, [rounds * CLIENTS / 2; 2]);
    });
}
