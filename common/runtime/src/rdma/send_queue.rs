//! The work requests of one connection's send queue.
//!
//! Requests are *staged* during a turn, and posted as one chain of which only the last makes a completion. A queue pair
//! completes in order, so that completion stands for all earlier requests.

use super::link::{Key, Landing, id};
use super::verbs::{QueuePair, Request};
use std::collections::VecDeque;
use std::io;

/// A work request, with the memory that the device uses for it.
pub enum Work {
    /// Opens the window of a loan.
    Bind,
    Read {
        id: u64,
        landing: Landing,
    },
    Send {
        piece: u32,
        carried: usize,
    },
    /// Closes the window of the connection's oldest loan.
    Revoke,
}

impl Work {
    /// Its place in a chain. A bind precedes its offer, and a revocation may wait for all earlier requests.
    fn rank(&self) -> u8 {
        match self {
            Self::Bind => 0,
            Self::Read { .. } | Self::Send { .. } => 1,
            Self::Revoke => 2,
        }
    }
}

#[derive(Default)]
pub struct SendQueue {
    staged: Vec<(Request, Work)>,
    posted: VecDeque<Work>,
    /// The number of the oldest posted request. Numbers wrap around.
    oldest: u32,
}

impl SendQueue {
    /// Adds a request to the next chain.
    ///
    /// # Safety
    /// `work`, or a loan of the connection, owns what the request uses, as [`QueuePair::post_chain`] requires.
    pub unsafe fn stage(&mut self, request: Request, work: Work) {
        self.staged.push((request, work));
    }

    /// Posts the staged requests. After an error they count as posted, and the connection must end.
    pub fn post(&mut self, pair: &QueuePair, key: Key) -> io::Result<()> {
        self.staged.sort_by_key(|(_, work)| work.rank());
        let first = self.oldest.wrapping_add(self.posted.len() as u32);
        let id = |index: usize| id::pack(id::WORK, key, first.wrapping_add(index as u32));
        let chain = self.staged.iter_mut().enumerate();
        // SAFETY: the callers of `stage` guarantee the memory, and `posted` keeps its owners.
        let result = unsafe { pair.post_chain(chain.map(|(at, (request, _))| (id(at), request))) };
        self.posted.extend(self.staged.drain(..).map(|(_, work)| work));
        result
    }

    /// Takes the oldest request, if the completion of request `number` covers it.
    pub fn complete(&mut self, number: u32) -> Option<Work> {
        if number.wrapping_sub(self.oldest) as usize >= self.posted.len() {
            return None;
        }
        self.oldest = self.oldest.wrapping_add(1);
        self.posted.pop_front()
    }

    /// Whether the device has none of the requests.
    pub fn is_idle(&self) -> bool {
        self.posted.is_empty()
    }

    /// Returns all requests of a queue pair that has been destroyed.
    pub fn into_works(self) -> impl Iterator<Item = Work> {
        self.posted.into_iter().chain(self.staged.into_iter().map(|(_, work)| work))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_completion_covers_earlier_requests_once_across_the_wrap() {
        let posted = (0..5).map(|_| Work::Bind).collect();
        let mut queue = SendQueue { staged: Vec::new(), posted, oldest: u32::MAX - 1 };
        let covered = [3, 0, 0, 2].map(|n| std::iter::from_fn(|| queue.complete(n)).count());
        assert_eq!(covered, [0, 3, 0, 2]);
    }
}
