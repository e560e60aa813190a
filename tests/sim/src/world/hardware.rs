//! Models of a device and of a CPU, for worlds that measure. In all others a turn takes no time, and a disk has no queue.

use crate::chance::Chance;
use bytes::Bytes;
use std::time::Duration;
use types::node::{Effect, Input};
use types::time::Instant;

/// A device whose throughput rises with its queue depth until all its units are busy, as that of flash does.
#[derive(Debug, Clone)]
pub struct Flash {
    /// When each unit is free.
    units: Vec<Instant>,
    /// The mean time in which a unit serves one page.
    service: Duration,
}

impl Flash {
    const PAGE_BYTES: usize = 16 << 10;

    pub fn new(units: usize, service: Duration) -> Self {
        Self { units: vec![Instant::ZERO; units], service }
    }

    /// Queues a request, whose pages are spread over the units. Returns the time until it is complete.
    pub(super) fn serve(&mut self, now: Instant, bytes: usize, chance: &mut Chance) -> Duration {
        let page = |_| {
            let unit = self.units.iter_mut().min().expect("a device has a unit");
            *unit = now.max(*unit) + self.service * chance.within(75..126) as u32 / 100;
            unit.since(now)
        };
        (0..bytes.div_ceil(Self::PAGE_BYTES)).map(page).max().unwrap_or_default()
    }
}

/// A CPU on which each turn has a cost of its own, so that small batches lower the throughput.
#[derive(Debug, Clone, Default)]
pub struct Cpu {
    turn: Duration,
    /// For each receive, send, hop, device request and completion.
    event: Duration,
    /// For each KiB that is received or sent.
    kib: Duration,
    /// What the current turn has taken so far.
    used: Duration,
}

impl Cpu {
    /// A read of 4 KiB takes 14 us in a turn of its own, and 4 us in a large batch.
    pub fn of_osd() -> Self {
        let us = Duration::from_micros;
        Self { turn: us(8), event: us(1), kib: us(2) / 5, used: Duration::ZERO }
    }

    /// The same CPU, on which everything takes `factor` times as long.
    pub fn slower(self, factor: u32) -> Self {
        Self {
            turn: self.turn * factor,
            event: self.event * factor,
            kib: self.kib * factor,
            ..self
        }
    }

    fn charge(&mut self, bytes: usize) {
        self.used += self.event + self.kib * bytes as u32 / 1024;
    }

    pub(crate) fn on_input<H>(&mut self, input: &Input<H>) {
        match input {
            Input::Received { buf, .. } => self.charge(buf.len()),
            Input::ReadDone { .. } | Input::WriteDone { .. } | Input::Hop { .. } => self.charge(0),
            _ => {}
        }
    }

    /// Returns how long the turn with these effects has taken.
    pub(crate) fn end_turn<H>(&mut self, effects: &[Effect<H>]) -> Duration {
        for effect in effects {
            match effect {
                Effect::Send { bufs, .. } => self.charge(bufs.iter().map(Bytes::len).sum()),
                Effect::Read { .. } | Effect::Write { .. } => self.charge(0),
                _ => {}
            }
        }
        self.turn + std::mem::take(&mut self.used)
    }
}
