//! What clients did in the last half hour, so that a graph begins before the one who looks at it came.

use super::rates::ClientIo;
use messenger::messages::op_totals::{OpTotals, OpsDone};
use std::collections::VecDeque;
use std::time::Duration;
use types::time::Now;
use types::{Instant, UTime};

/// As often as OSDs report.
pub const EVERY: Duration = Duration::from_secs(5);
const SAMPLES_MAX: usize = 360;
/// Fewer samples than these of a minute give no rate of growth.
const GROWTH_SAMPLES_MIN: usize = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    pub at: UTime,
    /// In a second.
    pub io: ClientIo,
    /// Of an average operation, from its first bytes at the OSD to the reply; `None`: there was none.
    pub read_us: Option<u64>,
    pub write_us: Option<u64>,
}

/// The space of the OSDs that have reported, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Filling {
    pub total: u64,
    pub taken: u64,
}

#[derive(Debug, Default)]
pub struct History {
    samples: VecDeque<Sample>,
    /// The bytes that were taken at each sample, since the OSDs have had this `total`.
    taken: VecDeque<(Instant, u64)>,
    total: u64,
    /// What OSDs have answered since the last sample, and in the time of that one.
    done: OpsDone,
    done_before: OpsDone,
    next: Instant,
}

fn mean_us(totals: OpTotals) -> Option<u64> {
    totals.latency_ns.checked_div(totals.timed).map(|ns| ns / 1000)
}

impl History {
    /// Adds the operations that one OSD has answered since its last report.
    pub fn note(&mut self, done: OpsDone) {
        self.done = self.done.plus(done);
    }

    /// `io`: what clients do now.
    pub fn on_tick(&mut self, now: Now, io: ClientIo, filling: impl FnOnce() -> Filling) {
        if now.mono < self.next {
            return;
        }
        self.note_filling(now.mono, filling());
        self.next = now.mono + EVERY;
        // A report may come just after a sample. Two periods have one of every OSD.
        let done = self.done.plus(self.done_before);
        self.done_before = std::mem::take(&mut self.done);
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample {
            at: now.wall,
            io,
            read_us: mean_us(done.reads),
            // Those that do both wait for the devices too.
            write_us: mean_us(done.writes.plus(done.read_writes)),
        });
    }

    fn note_filling(&mut self, now: Instant, Filling { total, taken }: Filling) {
        // An OSD that comes or goes is no growth, and a monitor hears nothing while another leads.
        let has_gap = self.taken.back().is_some_and(|(last, _)| now.since(*last) > 3 * EVERY);
        if std::mem::replace(&mut self.total, total) != total || has_gap {
            self.taken.clear();
        }
        if self.taken.len() == SAMPLES_MAX {
            self.taken.pop_front();
        }
        self.taken.push_back((now, taken));
    }

    /// The bytes per second by which the OSDs fill: the slope of the least-squares line, because
    /// their stores free space in bursts. `None` until there are enough samples.
    pub fn growth(&self) -> Option<f64> {
        let (began, first) =
            self.taken.front().filter(|_| self.taken.len() >= GROWTH_SAMPLES_MIN)?;
        let points = self
            .taken
            .iter()
            .map(|(at, taken)| (at.since(*began).as_secs_f64(), *taken as f64 - *first as f64));
        let middle = points.clone().map(|(x, _)| x).sum::<f64>() / self.taken.len() as f64;
        let rise: f64 = points.clone().map(|(x, y)| (x - middle) * y).sum();
        Some(rise / points.map(|(x, _)| (x - middle).powi(2)).sum::<f64>())
    }

    /// The oldest first.
    pub fn samples(&self) -> impl Iterator<Item = &Sample> {
        self.samples.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_cover_two_reports_and_are_bounded() {
        let mut history = History::default();
        let at = |s: u64| Now {
            mono: Instant(s * 1_000_000_000),
            wall: UTime { sec: s as u32, nsec: 0 },
        };
        let writes = |timed, latency_ns| OpsDone {
            writes: OpTotals { count: timed, timed, latency_ns, ..OpTotals::default() },
            ..OpsDone::default()
        };
        history.note(writes(2, 400_000));
        history.on_tick(at(10), ClientIo::default(), Filling::default);
        history.on_tick(at(11), ClientIo::default(), Filling::default);
        history.on_tick(at(15), ClientIo::default(), Filling::default);
        history.on_tick(at(20), ClientIo::default(), Filling::default);
        let seen: Vec<_> = history.samples().map(|s| (s.at.sec, s.read_us, s.write_us)).collect();
        assert_eq!(seen, [(10, None, Some(200)), (15, None, Some(200)), (20, None, None)]);
        for s in 5..1000 {
            history.on_tick(at(s * 5), ClientIo::default(), Filling::default);
        }
        assert_eq!(history.samples().count(), SAMPLES_MAX);
        assert_eq!(history.samples().last().map(|s| s.at.sec), Some(4995));
    }

    #[test]
    fn growth_is_that_of_the_last_half_hour_with_the_same_osds() {
        let (mut history, mut second, mut taken) = (History::default(), 0, 1u64 << 50);
        let mut run = |samples, pause: u64, total, rate: i64| {
            for _ in 0..samples {
                (second, taken) = (second + pause, taken.strict_add_signed(rate * pause as i64));
                let now = crate::pg_stats::tests::at(second);
                history.on_tick(now, ClientIo::default(), || Filling { total, taken });
            }
            history.growth().map(|growth| growth.round() as i64)
        };
        assert_eq!(run(GROWTH_SAMPLES_MIN - 1, 5, 7, 1000), None);
        assert_eq!(run(1, 5, 7, 1000), Some(1000));
        assert_eq!(run(SAMPLES_MAX, 5, 7, -30), Some(-30));
        assert_eq!(run(1, 5, 8, 1 << 30), None, "an OSD was added");
        assert_eq!(run(GROWTH_SAMPLES_MIN, 5, 8, 0), Some(0));
        assert_eq!(run(1, 60, 8, 0), None, "another monitor has led");
    }
}
