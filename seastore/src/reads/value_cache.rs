//! The large values (`meta/large.rs`) that are in memory or are being read.
//!
//! A caller that misses starts its access again, so it needs all values of that access in memory together, even if
//! they exceed the cache. A fetch therefore pins the values that were used in the same loop iteration until it has
//! ended. Memory is bounded by the budget plus what waiting callers have asked for.

use crate::miss::ValueId;
use crate::txn::ObjectName;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A value that is read piece by piece.
pub(crate) struct Load {
    /// One of the objects that have the value.
    pub object: ObjectName,
    pub len: usize,
    /// The pieces that have been read.
    pub bytes: Vec<u8>,
    tokens: Vec<u64>,
}

#[derive(Default)]
pub(crate) struct ValueCache {
    values: BTreeMap<ValueId, Vec<u8>>,
    /// The keys of `values`, oldest first.
    order: VecDeque<ValueId>,
    loads: BTreeMap<ValueId, Load>,
    /// The values that have been used or have arrived since the last eviction.
    used: RefCell<BTreeSet<ValueId>>,
    /// The values that each fetch keeps in memory, by its token.
    pins: BTreeMap<u64, BTreeSet<ValueId>>,
}

impl ValueCache {
    pub fn get(&self, id: ValueId) -> Option<&[u8]> {
        let value = self.values.get(&id)?;
        self.used.borrow_mut().insert(id);
        Some(value)
    }

    /// The memory that complete values take, in bytes.
    pub fn bytes(&self) -> usize {
        self.values.values().map(Vec::len).sum()
    }

    /// Keeps the recently used values for the caller whose fetch has this token.
    pub fn pin_used(&mut self, token: u64) {
        if !self.used.get_mut().is_empty() {
            self.pins.insert(token, self.used.get_mut().clone());
        }
    }

    /// Makes a fetch wait for a value. Returns whether the caller has to begin reading it.
    pub fn wait_for(&mut self, id: ValueId, object: ObjectName, len: usize, token: u64) -> bool {
        let new = || Load { object, len, bytes: Vec::with_capacity(len), tokens: Vec::new() };
        let load = self.loads.entry(id).or_insert_with(new);
        load.tokens.push(token);
        load.tokens.len() == 1
    }

    pub fn load(&mut self, id: ValueId) -> Option<&mut Load> {
        self.loads.get_mut(&id)
    }

    /// Ends a load, and keeps its value if that is complete. Returns the tokens that waited.
    pub fn end_load(&mut self, id: ValueId) -> Vec<u64> {
        let Some(load) = self.loads.remove(&id) else { return Vec::new() };
        if load.bytes.len() == load.len {
            self.values.insert(id, load.bytes);
            self.order.push_back(id);
            self.used.get_mut().insert(id);
        }
        load.tokens
    }

    /// Drops the oldest values beyond `budget` bytes, except those that are pinned or were just used. Then releases
    /// the pins of fetches that have ended; `is_waiting` knows the fetches of anything but large values.
    pub fn evict(&mut self, budget: usize, is_waiting: impl Fn(u64) -> bool) {
        if self.values.is_empty() {
            return;
        }
        let (mut bytes, used) = (self.bytes(), self.used.take());
        self.order.retain(|id| {
            let is_needed = || used.contains(id) || self.pins.values().any(|pin| pin.contains(id));
            let stays = bytes <= budget || is_needed();
            if !stays {
                bytes -= self.values.remove(id).map_or(0, |value| value.len());
            }
            stays
        });
        let is_loading = |token: &u64| self.loads.values().any(|load| load.tokens.contains(token));
        self.pins.retain(|token, _| is_loading(token) || is_waiting(*token));
    }
}
