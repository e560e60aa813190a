//! Spreads the requests of a batch evenly over the writes of clients.
//!
//! A journal record waits behind the requests that the device already has. If a batch submitted all of its own at once,
//! a few records would wait for hundreds, and the others for none.

use crate::core::Core;
use crate::device::{Io, RelocationIo};
use bytes::Bytes;
use std::collections::VecDeque;

/// Each overwrite costs a read and a write. One more makes up for the time between a batch's stages.
const REQUESTS_PER_BLOCK: u64 = 3;
/// A batch that has nothing in flight submits this many requests, so that it also ends without clients.
const REQUESTS_MIN: usize = 8;

pub(super) enum Request {
    /// A read of the batch's blocks from the index `first` on.
    Read {
        first: usize,
        place: u32,
        blocks: u32,
    },
    HomeWrite {
        place: u32,
        buf: Bytes,
    },
}

pub(super) struct Pacer {
    waiting: VecDeque<Request>,
    /// [`Core::client_blocks`] at the last step; `None` if the batch runs at full speed.
    client_blocks: Option<u64>,
}

impl Pacer {
    pub fn new(core: &Core, is_paced: bool) -> Self {
        Self { waiting: VecDeque::new(), client_blocks: is_paced.then_some(core.client_blocks) }
    }

    pub fn push(&mut self, request: Request) {
        self.waiting.push_back(request);
    }

    /// Submits the requests of this turn. `unfinished` counts those that wait here and those in flight.
    pub fn step(&mut self, core: &mut Core, unfinished: usize) {
        let before = self.client_blocks.as_mut().map(|n| std::mem::replace(n, core.client_blocks));
        if self.waiting.is_empty() {
            return;
        }
        let least = if unfinished == self.waiting.len() { REQUESTS_MIN } else { 0 };
        // Clients that wait for the batch, or for the segments that it frees, gain nothing from a short queue.
        let count = match before.filter(|_| core.accepts(1) && !core.needs_cleaning()) {
            Some(before) => {
                least.max(((core.client_blocks - before) * REQUESTS_PER_BLOCK) as usize)
            }
            None => usize::MAX,
        };
        for request in self.waiting.drain(..count.min(self.waiting.len())) {
            match request {
                Request::Read { first, place, blocks } => core.read_blocks(
                    Io::Relocation(RelocationIo::SweepRead { first }),
                    place,
                    blocks,
                ),
                Request::HomeWrite { place, buf } => {
                    let offset = core.device_offset(place);
                    core.write(Io::Relocation(RelocationIo::HomeWrite), offset, buf, false)
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    #[test]
    fn requests_follow_the_clients_until_those_have_to_wait() {
        let mut rig = Rig::new();
        let mut pacer = Pacer::new(&rig.core, true);
        (0..100).for_each(|first| pacer.push(Request::Read { first, place: 0, blocks: 1 }));
        let mut submitted = |core: &mut Core| {
            pacer.step(core, 100);
            100 - pacer.waiting.len()
        };
        assert_eq!([submitted(&mut rig.core), submitted(&mut rig.core)], [8, 8]);
        rig.core.count_operation(10);
        assert_eq!(submitted(&mut rig.core), 38);
        rig.core.claims.set_sweep_behind(true);
        assert_eq!(submitted(&mut rig.core), 100);
    }

    #[test]
    fn a_paced_batch_ends_without_clients() {
        let mut rig = Rig::new();
        let mut pacer = Pacer::new(&rig.core, true);
        (0..20).for_each(|first| pacer.push(Request::Read { first, place: 0, blocks: 1 }));
        for expected in [8, 8, 4, 0] {
            pacer.step(&mut rig.core, pacer.waiting.len());
            assert_eq!(rig.run_device().len(), expected);
        }
    }
}
