//! Schedulers in front of one device, in virtual time. `sim --fleet` runs whole OSDs instead, and takes far longer.

use super::super::{Scheduler, Ticket};
use super::{at, image, rules, write};
use std::collections::BTreeMap;
use std::time::Duration;

const US: Duration = Duration::from_micros(1);
/// From a reply to the arrival of the client's next request.
const ROUND_TRIP: Duration = Duration::from_micros(40);

/// A tenant that keeps `depth` writes in flight.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    pub depth: usize,
    pub kib: u64,
    /// The mean pause after a reply.
    pub rest: Duration,
    /// If set, its requests take this long each and follow one another, outside the device.
    pub serial: Option<Duration>,
    /// The settings of its rule.
    pub rule: &'static str,
}

pub const fn load(depth: usize, kib: u64) -> Load {
    Load { depth, kib, rest: Duration::ZERO, serial: None, rule: r#""weight":100"# }
}

#[derive(Debug, Clone, Copy)]
pub struct Rig {
    /// The device serves this many requests at once. Each takes about `service` for 4 KiB, and as long again for each 16 KiB more.
    pub units: usize,
    pub service: Duration,
    /// A reply comes this long after the device has finished, as from a distant replica.
    pub delay: Duration,
    /// They begin at different times.
    pub cores: usize,
    /// By how much the clock of each is ahead of the previous one's.
    pub skew: Duration,
    pub has_fair_shares: bool,
    /// The second half is measured.
    pub span: Duration,
}

/// 10,000 IOPS each, which is slower than flash and so takes fewer requests to simulate.
pub const NARROW: Rig = Rig {
    units: 8,
    service: Duration::from_micros(800),
    delay: Duration::ZERO,
    cores: 1,
    skew: Duration::ZERO,
    has_fair_shares: true,
    span: Duration::from_secs(10),
};
pub const WIDE: Rig = Rig { units: 32, service: Duration::from_micros(3200), ..NARROW };

#[derive(Debug, Clone, Copy, Default)]
pub struct Figures {
    pub iops: f64,
    pub p90: Duration,
    pub p99: Duration,
}

/// The index of a request's load, and the time of its arrival.
type Work = (usize, Duration);

enum Event {
    Arrival(usize),
    Reply(Work, Ticket),
    Timer,
}

impl Rig {
    pub fn off(self) -> Self {
        Self { has_fair_shares: false, ..self }
    }

    pub fn run(self, loads: &[Load]) -> Vec<Figures> {
        let mut state = 1u64;
        let mut random = move || {
            state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            (state >> 11) as f64 / (1u64 << 53) as f64
        };
        let names: Vec<_> = (0..loads.len()).map(|index| index.to_string()).collect();
        let settings: Vec<_> = loads.iter().map(|load| load.rule).collect();
        let mut cores: Vec<_> = (0..self.cores).map(|_| Scheduler::<Work>::new(1)).collect();
        for scheduler in &mut cores {
            scheduler.change_rules(at(Duration::ZERO).mono, rules(&settings));
            scheduler.set_fair_shares(self.has_fair_shares);
        }
        let (mut events, mut sequence) = (BTreeMap::new(), 0..);
        for (index, load) in loads.iter().enumerate() {
            for number in 0..load.depth {
                let core = (index + number) % self.cores;
                let begins = 5000 * US * core as u32 + load.rest.mul_f64(random());
                events.insert((begins, sequence.next()), (core, Event::Arrival(index)));
            }
        }
        let (mut units, mut serial) = (vec![Duration::ZERO; self.units], Duration::ZERO);
        let mut timers = vec![Duration::ZERO; self.cores];
        let mut latencies = vec![Vec::new(); loads.len()];
        while let Some(((time, _), (core, event))) = events.pop_first()
            && time < self.span
        {
            let offset = self.skew * core as u32;
            let (scheduler, now, mut started) = (&mut cores[core], at(time + offset), Vec::new());
            match event {
                Event::Arrival(index) => {
                    let mut request = write(now, loads[index].kib << 10);
                    let id = scheduler.identify(image(&names[index]), &mut request);
                    match scheduler.try_start(now.mono, id, request) {
                        Some(ticket) => started.push(((index, time), ticket)),
                        None => scheduler.push(now.mono, id, request, 0, (index, time)),
                    }
                }
                Event::Reply((index, since), ticket) => {
                    scheduler.finish(ticket, Some(0));
                    latencies[index].extend((2 * time >= self.span).then_some(time - since));
                    let next = time + ROUND_TRIP + loads[index].rest.mul_f64(2.0 * random());
                    events.insert((next, sequence.next()), (core, Event::Arrival(index)));
                }
                Event::Timer => {}
            }
            scheduler.settle(now);
            while let Some(next) = scheduler.next(now) {
                started.push((next.work, next.ticket.unwrap()));
            }
            for (work, ticket) in started {
                let load = loads[work.0];
                let usual =
                    self.service.mul_f64((load.kib + 12) as f64 / 16.0 * (0.75 + random() / 2.0));
                let unit = if load.serial.is_some() {
                    &mut serial
                } else {
                    units.iter_mut().min().unwrap()
                };
                *unit = time.max(*unit) + load.serial.unwrap_or(usual);
                events.insert(
                    (*unit + self.delay, sequence.next()),
                    (core, Event::Reply(work, ticket)),
                );
            }
            let deadline = Duration::from_nanos(scheduler.next_deadline().0).saturating_sub(offset);
            if std::mem::replace(&mut timers[core], deadline) != deadline {
                events.insert((deadline.max(time), sequence.next()), (core, Event::Timer));
            }
        }
        let figures = |mut latencies: Vec<Duration>| {
            latencies.sort();
            let part = |percent| {
                latencies.get(latencies.len() * percent / 100).copied().unwrap_or(self.span)
            };
            let iops = 2.0 * latencies.len() as f64 / self.span.as_secs_f64();
            Figures { iops, p90: part(90), p99: part(99) }
        };
        latencies.into_iter().map(figures).collect()
    }
}
