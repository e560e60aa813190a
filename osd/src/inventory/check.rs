//! Compares the stored usage and clone index of a PG with its objects, in a store that nothing writes to.

use super::clone_index::COMPLETE_KEY;
use super::tally::Tally;
use crate::ops::usage::Usage;
use crate::pg::info::{CopyState, PgInfo};
use crate::pg::log::Entry;
use crate::pg::marks::Mark;
use crate::pg::{INFO_KEY, LOG_PREFIX, meta_object};
use maps::pool::split_bits;
use seastore::{Miss, Store, Undecodable};
use types::{Decode, PgId};

#[derive(Debug)]
pub struct InventoryCheck {
    tally: Tally,
    /// What the log says of the usage, if anything.
    pub logged: Option<Usage>,
    pub is_indexed: bool,
    /// What has ended the check early.
    undecodable: Option<Undecodable>,
}

impl InventoryCheck {
    /// Returns `None` for a copy whose objects need not be as its log says.
    pub fn begin(store: &Store, pg: PgId) -> Result<Option<Self>, Miss> {
        let meta = meta_object(pg);
        let info = store.omap_get(&meta, INFO_KEY)?.and_then(|info| PgInfo::from_slice(info).ok());
        let Some(info) = info.filter(|info| info.state == CopyState::Complete) else {
            return Ok(None);
        };
        let (mut last, mut has_marks) = (None, false);
        store.omap_scan(&meta, None, &[LOG_PREFIX], &mut |_, value| {
            last = Entry::parse(value).ok();
            has_marks |= last.as_ref().and_then(Mark::of).is_some();
            true
        })?;
        let bits = split_bits(pg.seed, info.mapping.pg_num) as u8;
        let totals = last.and_then(|entry| entry.totals()).filter(|totals| totals.bits == bits);
        Ok(Some(Self {
            tally: Tally::new(pg, info.mapping.pg_num),
            // Copies differ in what they have of unfound objects.
            logged: totals.filter(|_| !has_marks).map(|totals| Usage::from_totals(&totals)),
            is_indexed: store.omap_get(&meta, COMPLETE_KEY)?.is_some(),
            undecodable: None,
        }))
    }

    /// Continues the check, and returns whether it has ended.
    pub fn step(&mut self, store: &Store) -> Result<bool, Miss> {
        self.tally.missing.clear();
        self.tally.step(store).or_else(|miss| {
            self.undecodable = miss.undecodable().cloned();
            if self.undecodable.is_some() { Ok(true) } else { Err(miss) }
        })
    }

    /// The usage of the objects, once the check has ended.
    pub fn counted(&self) -> Usage {
        self.tally.usage
    }

    /// What is wrong. Bytes are not compared, because those of objects that an earlier release wrote are estimates.
    pub fn findings(&self) -> Vec<String> {
        if let Some(what) = &self.undecodable {
            return vec![what.to_string()];
        }
        let (objects, missing) = (self.counted().objects, self.tally.missing_of_heads);
        let logged = self.logged.map(|logged| logged.objects).filter(|logged| *logged != objects);
        let count =
            logged.map(|logged| format!("it has {objects} objects, and its log says {logged}"));
        let index = (self.is_indexed && missing > 0)
            .then(|| format!("its index of clones lacks {missing} keys"));
        count.into_iter().chain(index).collect()
    }
}
