//! The changes of the pages that a replay has folded, with one record of the table log for each page.
//!
//! A small cache folds a page again and again. A record of each fold could take more space than the last run has
//! reserved, which has counted the page once.

use crate::core::{Core, deltas};
use crate::table_log::CHUNK_BYTES;
use crate::tree::delta::Delta;
use crate::tree::pages::PageId;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Folds(BTreeMap<PageId, Delta>);

impl Folds {
    /// Folds all dirty pages.
    pub fn fold(&mut self, core: &mut Core) {
        deltas::fold_pages_into(core, usize::MAX, |log, id, later| {
            let earlier = self.0.entry(id).or_default();
            *earlier = match earlier.then(&later).filter(|both| both.len() <= CHUNK_BYTES / 2) {
                Some(both) => both,
                None => {
                    log.append_change(id, earlier);
                    later
                }
            };
        });
    }

    /// Ends the replay. The pages that have changed again are folded too.
    pub fn finish(mut self, core: &mut Core) {
        if !self.0.is_empty() {
            self.fold(core);
        }
        self.0.iter().for_each(|(id, delta)| core.table_log.append_change(*id, delta));
    }
}
