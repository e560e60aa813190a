//! The clock by which a [spot](super::spot) tells whether the path that it has verified still exists.

use crate::tree::page::PageKind;

/// A counter of changes to the shape of the trees. It is never 0.
#[derive(Clone, Copy)]
pub(super) struct Generations {
    now: u64,
    /// When each tree last lost an inner page. That may affect the path to any of its leaves.
    paths: [u64; 3],
}

impl Default for Generations {
    fn default() -> Self {
        Self { now: 1, paths: [1; 3] }
    }
}

impl Generations {
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Starts a new generation, and returns it.
    pub fn advance(&mut self) -> u64 {
        self.now += 1;
        self.now
    }

    pub fn invalidate_paths(&mut self, kind: PageKind) {
        self.paths[kind as usize - 1] = self.advance();
    }

    pub fn invalidate_all(&mut self) {
        self.paths = [self.advance(); 3];
    }

    /// Whether the tree still has all inner pages in memory that it had in `generation`.
    pub fn has_paths_of(&self, kind: PageKind, generation: u64) -> bool {
        self.paths[kind as usize - 1] <= generation
    }
}
