//! Measures how much of this machine's CPU time the nodes use. No node sees the result, so a seed still determines its world.

use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant};

/// Reading the CPU clock is a system call, so it is read at most twice in this time.
const UNREAD_MAX: Duration = Duration::from_micros(200);

/// The time for which this thread has had a CPU.
pub(crate) fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The CPU time of each process's longest turn.
#[derive(Debug)]
pub struct TurnMeter {
    /// The latest reading of the CPU clock, and when it was taken.
    reading: (Duration, Instant),
    began: Instant,
    /// By process: the current turn, and the longest.
    turns: Vec<(Duration, Duration)>,
}

impl Default for TurnMeter {
    fn default() -> Self {
        let now = Instant::now();
        Self { reading: (thread_cpu_time(), now), began: now, turns: Vec::new() }
    }
}

impl TurnMeter {
    /// A node is about to be called.
    pub(super) fn enter(&mut self) {
        self.began = Instant::now();
        if self.began - self.reading.1 > UNREAD_MAX {
            self.reading = (thread_cpu_time(), self.began);
            self.began = Instant::now();
        }
    }

    /// The call has returned. It has used neither more than its wall time nor more than the thread since the latest
    /// reading, so the error for a preempted call is below [`UNREAD_MAX`].
    pub(super) fn leave(&mut self, process: usize, ends_turn: bool) {
        let mut used = self.began.elapsed();
        if used > UNREAD_MAX {
            used = used.min(thread_cpu_time() - self.reading.0);
        }
        if self.turns.len() <= process {
            self.turns.resize(process + 1, Default::default());
        }
        let (current, longest) = &mut self.turns[process];
        *current += used;
        if ends_turn {
            *longest = std::mem::take(current).max(*longest);
        }
    }

    /// Returns the longest turn of a process since the last call.
    pub fn take_longest(&mut self, process: super::ProcessId) -> Duration {
        let turns = self.turns.get_mut(process.0 as usize);
        turns.map(|(_, longest)| std::mem::take(longest)).unwrap_or_default()
    }
}
