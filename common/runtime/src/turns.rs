//! Measures the CPU time of a core's turns, from the first input to the last effect.
//!
//! Reading a thread's CPU clock is a system call, so one reading covers several short turns. A turn has used neither more
//! than its wall time nor more than the thread since the reading before, and the node gets the smaller of the two. That
//! exceeds the true value only for a preempted turn, and by no more than the CPU time of the short turns before it.

use crate::clock::thread_cpu_time;
use std::time::Duration;
use types::node::Node;
use types::time::Instant;

/// The CPU clock is read when the turns since the last reading have taken this long, or have become this many. The number
/// bounds what the thread uses between turns.
const UNREAD_TIME_MAX: Duration = Duration::from_micros(500);
const UNREAD_TURNS_MAX: u32 = 32;

/// Belongs to the thread that makes it.
#[derive(Debug, Default)]
pub(crate) struct TurnMeter {
    began: Option<Instant>,
    /// The latest reading of the CPU clock, and the turns that it does not cover.
    reading: Duration,
    unread_time: Duration,
    unread_turns: u32,
}

impl TurnMeter {
    pub fn new() -> Self {
        Self { reading: thread_cpu_time(), ..Self::default() }
    }

    /// Begins a turn of a node of type `N`, unless one has begun.
    pub fn begin<N: Node>(&mut self, now: Instant) {
        if N::MEASURES_TURNS {
            self.began.get_or_insert(now);
        }
    }

    /// Ends the turn, and reports it to the node.
    pub fn end(&mut self, now: Instant, node: &mut impl Node) {
        if let Some(began) = self.began.take() {
            node.on_turn_measured(self.measure(now.since(began), thread_cpu_time));
        }
    }

    fn measure(&mut self, wall: Duration, cpu_clock: impl FnOnce() -> Duration) -> Duration {
        self.unread_time += wall;
        self.unread_turns += 1;
        if self.unread_time < UNREAD_TIME_MAX && self.unread_turns < UNREAD_TURNS_MAX {
            return wall;
        }
        let before = std::mem::replace(self, Self { reading: cpu_clock(), ..Self::default() });
        wall.min(self.reading.saturating_sub(before.reading))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{tokio_driver, uring};
    use types::node::{Effect, Input};
    use types::time::Now;

    const US: Duration = Duration::from_micros(1);
    const WORK: Duration = Duration::from_millis(20);

    #[test]
    fn short_turns_share_a_reading_and_preemption_does_not_count() {
        let (mut meter, mut cpu, mut readings) = (TurnMeter::default(), Duration::ZERO, 0);
        for _ in 0..3210 {
            cpu += 10 * US;
            let clock = || {
                readings += 1;
                cpu
            };
            assert_eq!(meter.measure(10 * US, clock), 10 * US);
        }
        assert_eq!(readings, 100);
        assert_eq!(meter.measure(WORK, || cpu + 10 * US), 110 * US, "with the last ten turns");
        assert_eq!(meter.measure(2 * WORK, || cpu + 10 * US + WORK), WORK);
    }

    /// Works in one turn, sleeps in the next, and exits with the number of turns that were reported as work.
    #[derive(Default)]
    struct Worker {
        turns: u32,
        long: i32,
    }

    impl Node for Worker {
        type Hop = ();
        const MEASURES_TURNS: bool = true;

        fn handle(&mut self, _: Now, input: Input<()>, effects: &mut Vec<Effect<()>>) {
            match (input, self.turns) {
                (Input::Tick, 1) => {
                    let until = thread_cpu_time() + WORK + 100 * US;
                    while thread_cpu_time() < until {}
                }
                (Input::Tick, 2) => std::thread::sleep(2 * WORK),
                (Input::Tick, 4) => effects.push(Effect::Exit { code: self.long }),
                _ => {}
            }
        }
        fn on_turn_measured(&mut self, cpu: Duration) {
            self.long += i32::from(cpu >= WORK);
        }
        fn end_of_turn(&mut self, _: Now, _: &mut Vec<Effect<()>>) {
            self.turns += 1;
        }
        fn next_deadline(&self) -> Instant {
            Instant::ZERO
        }
    }

    fn resources() -> uring::Resources<()> {
        uring::Resources {
            listeners: Vec::new(),
            device: None,
            port: crate::hop::mesh(1).unwrap().0.remove(0),
            cpu: None,
            rdma: None,
            cpu_latency: None,
            log: Box::new(|_, _, _| {}),
        }
    }

    #[test]
    fn every_driver_reports_cpu_time() {
        crate::skip_without_io_uring!();
        assert_eq!(uring::run(Worker::default(), resources()).unwrap(), 1);
        #[cfg(feature = "glommio")]
        assert_eq!(crate::glommio_driver::run(Worker::default(), resources()).unwrap(), 1);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (_handle, calls) = tokio_driver::handle();
        let run =
            tokio_driver::run(Worker::default(), Default::default(), calls, false, |_, _, _| {});
        assert_eq!(runtime.block_on(run).unwrap(), 1);
    }
}
