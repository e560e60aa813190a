//! Merging two PGs when a pool's `pg_num` falls. Start with `LocalCopy::merge`; docs/design/0012-number-of-pgs.md has
//! the steps.
//!
//! The *source* is merged into the *target*, from which a split would create it. Both were *sealed* first: they peered
//! and took no more requests. So every replica has the same two logs, and builds the same log from them. A copy that
//! was not sealed becomes an incomplete copy of the target.

use super::changed::Changed;
use super::dirty::Dirty;
use super::executed::Executed;
use super::info::CopyState;
use super::log::PgLog;
use super::split::set_entry;
use super::{LocalCopy, MetaChange, log_key};
use maps::PgPool;
use maps::pool::{PgMerge, child_seeds, is_merged};
use types::{Epoch, PgId};

impl LocalCopy {
    /// Whether the map of `epoch` makes this copy the source or the target of a merge.
    pub(super) fn has_to_merge(&self, epoch: Epoch, pg_num: u32) -> bool {
        let is_news = epoch >= self.info.since;
        is_news && is_merged(self.id.seed, self.info.mapping.pg_num, pg_num)
    }

    /// Whether this copy has everything that the PG had when it was sealed for this merge.
    fn was_sealed(&self, merge: &PgMerge) -> bool {
        let sealed = merge.last_epoch_started..merge.ready_epoch;
        self.info.state == CopyState::Complete && sealed.contains(&self.info.last_started)
    }

    /// The requests that the merged log will not have.
    fn executed_before_merge(&self) -> Executed {
        let mut executed = self.executed.clone();
        executed.add(self.log.beyond_merge(), &mut Vec::new());
        executed
    }

    /// An empty, incomplete target for this source, on an OSD that has no copy of the target.
    pub(super) fn empty_target(&self, id: PgId) -> Self {
        let mut pg = Self::new(id, self.me, self.info.clone(), PgLog::default(), Dirty::default());
        (pg.epoch, pg.info.state) = (self.epoch, CopyState::Incomplete);
        pg
    }

    /// Merges the sources that this OSD has into this copy. Returns the changes to store in the transaction that
    /// removes their meta objects. The next map begins an interval.
    pub(super) fn merge(
        &mut self,
        sources: Vec<Self>,
        epoch: Epoch,
        pool: &PgPool,
    ) -> Vec<MetaChange> {
        let (merge, before) = (&pool.last_pg_merge, self.info.mapping.pg_num);
        let has_all =
            child_seeds(self.id.seed, pool.pg_num, before).eq(sources.iter().map(|pg| pg.id.seed));
        let mut meta = Vec::new();
        match &sources[..] {
            [source] if has_all && self.was_sealed(merge) && source.was_sealed(merge) => {
                let executed = [&*self, source].map(Self::executed_before_merge);
                self.log = PgLog::merged([&self.log, &source.log], merge.ready_epoch.0);
                self.executed = Executed::merged(executed, self.log.len());
                meta.extend(self.executed.store_all());
                meta.push(MetaChange::RemoveRange { first: log_key(0), last: log_key(u64::MAX) });
                meta.extend(self.log.after(0).map(set_entry));
            }
            _ => {
                meta.extend(sources.into_iter().flat_map(|mut source| source.dirty.clear()));
                meta.extend(self.forget_log(false));
            }
        }
        let head = self.log.head().version;
        (self.complete, self.durable, self.changed) = (head, head, Changed::after_version(head));
        (self.info.mapping.pg_num, self.is_reshaped) = (pool.pg_num, true);
        meta.push(self.reshaped_info(epoch));
        meta
    }
}
