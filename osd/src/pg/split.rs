//! Splitting a PG when its pool's `pg_num` rises. Start with `LocalCopy::split`.
//!
//! Each OSD splits its own copy when it reaches the map with the new number, even if that copy is a stray or is
//! incomplete. No object moves, because each PG is one key range of the store. A new PG inherits its parent's log, past
//! intervals and dirty set, and then peers like any other.

use super::executed::Executed;
use super::log::Entry;
use super::{Effect, LocalCopy, MetaChange, log_key};
use maps::pool::{child_seeds, parent_seed};
use types::{Epoch, HObject, PgId};

/// A new PG, and the changes that create its meta object.
#[derive(Debug)]
pub struct Child<T> {
    pub pg: T,
    pub meta: Vec<MetaChange>,
}

pub(super) fn set_entry(entry: &Entry) -> MetaChange {
    MetaChange::Set { key: log_key(entry.version.version), value: entry.bytes().clone() }
}

impl LocalCopy {
    /// Splits off the children that this PG has in a pool of `pg_num` PGs. Returns them, and the changes to this PG's
    /// meta object, which must be stored in the same transaction. Both are empty if it has no children. The next map
    /// begins an interval for all of them.
    pub(super) fn split(
        &mut self,
        epoch: Epoch,
        pg_num: u32,
    ) -> (Vec<Child<Self>>, Vec<MetaChange>) {
        let before = self.info.mapping.pg_num;
        if pg_num <= before || epoch < self.info.since {
            return Default::default();
        }
        let seeds: Vec<u32> = child_seeds(self.id.seed, before, pg_num).collect();
        if seeds.is_empty() {
            return Default::default();
        }
        self.info.mapping.pg_num = pg_num;
        self.is_reshaped = true;
        let mut meta = Vec::new();
        let was_dirty = !self.dirty.is_empty();
        let child_of = |hash| seeds.binary_search(&parent_seed(hash, pg_num)).ok();
        let executed = self.executed.split(seeds.len(), child_of);
        let give = |(seed, executed)| self.give(epoch, seed, executed, &mut meta);
        let children = seeds.into_iter().zip(executed).map(give).collect();
        if was_dirty {
            meta.extend(self.dirty.store_all());
        }
        meta.extend(self.executed.store_all());
        meta.push(self.reshaped_info(epoch));
        (children, meta)
    }

    /// Splits off the child `seed`, and adds the changes of this PG's own meta object to `meta`.
    fn give(
        &mut self,
        epoch: Epoch,
        seed: u32,
        executed: Executed,
        meta: &mut Vec<MetaChange>,
    ) -> Child<Self> {
        let pg_num = self.info.mapping.pg_num;
        let has_hash = |hash: u32| parent_seed(hash, pg_num) == seed;
        let is_theirs = |object: &HObject| has_hash(object.hash);
        let (log, given) = self.log.split(is_theirs);
        meta.extend(given.iter().map(set_entry));
        let dirty = self.dirty.split(is_theirs);
        let id = PgId { seed, ..self.id };
        let mut pg = Self {
            epoch: self.epoch,

            changed: self.changed.split(has_hash),
            executed,
            complete: self.complete,
            durable: self.durable,
            doubt: self.doubt,
            kept: self.kept,
            keeps_next: self.keeps_next,
            dropping: self.dropping,
            wiping: self.wiping,
            wiped_in: self.wiped_in,
            is_reshaped: true,
            former_osds: self.former_osds.clone(),
            ..Self::new(id, self.me, self.info.clone(), log, dirty)
        };
        let mut theirs: Vec<MetaChange> = pg.log.after(0).map(set_entry).collect();
        theirs.extend(pg.dirty.store_all());
        theirs.extend(pg.executed.store_all());
        theirs.extend(pg.doubt_change());
        if pg.kept.is_some() {
            theirs.push(pg.keep_change(true));
        }
        theirs.push(pg.reshaped_info(epoch));
        Child { pg, meta: theirs }
    }

    /// The info to store with a split or a merge in `epoch`. It already names that epoch, because the transaction that
    /// records the new interval may be lost in a crash. The OSD would then restart from an older map, in which this PG
    /// may not exist.
    pub(super) fn reshaped_info(&mut self, epoch: Epoch) -> MetaChange {
        let before = self.info.clone();
        self.info.past.add(before.since, self.epoch, &before.mapping);
        (self.info.since, self.info.past.unknown) = (epoch, true);
        let change = self.info_change();
        self.info = before;
        change
    }

    /// Continues, in a new child, the removal of objects that its parent had begun. The parent removes only its own
    /// range.
    pub fn go_on(&self, fx: &mut Vec<Effect>) {
        fx.extend(self.wiping.then_some(Effect::Wipe));
    }
}
