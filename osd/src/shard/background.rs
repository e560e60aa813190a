//! Work that no client waits for. Beside clients, each step of it waits for the core's [`crate::scheduler`].

use super::sending::TransferKey;
use super::{Out, Shard, Turn};
use crate::map::View;
use crate::scheduler::Class;
use types::time::Now;
use types::{Instant, PgId};

/// The cost of looking at an object's metadata or removing it, as bytes of data.
pub(super) const OBJECT_BYTES: u64 = 8 << 10;

/// What goes on when the scheduler allows it. It may have ended meanwhile.
#[derive(Debug)]
pub enum Step {
    /// The chunk of this number.
    Chunk(Box<TransferKey>, u32),
    /// The question after the one of this number.
    Scrub(PgId, u32),
    Wipe(PgId),
    Trim,
}

impl Shard {
    /// Whether the core has clients.
    pub(super) fn has_clients(&self) -> bool {
        self.recorder.now.mono < self.clients_until
    }

    /// Takes a step that reads or writes about `bytes`: now, or when clients allow it.
    pub(super) fn schedule(&mut self, turn: &mut Turn<'_>, class: Class, bytes: u64, step: Step) {
        match self.has_clients() {
            true => turn.out.push(Out::Background { class, bytes, step }),
            false => self.on_step(turn.now, turn.view, step, turn.out),
        }
    }

    pub fn on_step(&mut self, now: Now, view: &View, step: Step, out: &mut Vec<Out>) {
        self.recorder.now = now;
        let turn = &mut Turn { now, view, out };
        match step {
            Step::Chunk(key, seq) => self.go_on_sending(turn, *key, seq),
            Step::Scrub(pg, number) => self.go_on_scrubbing(now.mono, pg, number),
            Step::Wipe(pg) => self.wipe_step(turn, pg, false),
            Step::Trim => self.go_on_trimming(now.mono),
        }
    }

    /// A client's operation is answered.
    pub(super) fn note_latency(&self, turn: &mut Turn<'_>, received: Instant) {
        if turn.now.mono < self.measured_until {
            turn.out.push(Out::Answered { received });
        }
    }
}
