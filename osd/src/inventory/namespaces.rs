//! The usage of each namespace in a PG, which a primary follows while its pool has quotas for them.
//!
//! Now and then a log entry carries the whole table, as a *checkpoint*. The totals of each later
//! entry differ from those before it by what its object has gained or lost. So a new primary has
//! the table without reading an object, and all other entries stay as small as they are.

use crate::ops::usage::{Usage, UsageChange};
use crate::pg::log::{Entry, KEPT, PgLog};
use crate::varint::{put_varint, varint};
use maps::PgPool;
use maps::quotas::{NamespaceId, QUOTAS_MAX, Quotas};
use messenger::messages::namespace_usage::Used;
use std::collections::BTreeMap;
use types::{Decode, Encode, Epoch, HObject, Reader, enc};

/// The namespaces that a PG counts. Those without a quota are counted too, as far as there is
/// room, so that a new quota needs no audit.
pub const ROWS_MAX: usize = 1024;

const _: () = assert!(QUOTAS_MAX <= ROWS_MAX);

/// Every row is exact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// [`Quotas::since`]. A table from an earlier time with quotas has missed corrections.
    since: Epoch,
    /// A namespace has found no room. Otherwise those without a row are empty.
    is_partial: bool,
    rows: BTreeMap<NamespaceId, Used>,
}

fn used_of(usage: Usage) -> Used {
    Used { bytes: usage.data_bytes.saturating_add(usage.omap_bytes), objects: usage.objects }
}

impl Table {
    /// The table of a PG without objects, in which each of the quotas has its row.
    fn new(quotas: &Quotas) -> Self {
        let rows = quotas.limited.iter().map(|id| (id, Used::default())).collect();
        Self { since: quotas.since, is_partial: false, rows }
    }

    /// Adjusts the row of `object`.
    pub fn note(&mut self, object: &HObject, change: UsageChange) {
        let (before, after) = (used_of(change.before), used_of(change.after));
        if before == after {
            return;
        }
        let id = NamespaceId::of(&object.nspace);
        let Some(old) = self.get(id) else { return };
        if self.rows.len() >= ROWS_MAX && !self.rows.contains_key(&id) {
            self.is_partial = true;
            return;
        }
        let bytes = old.bytes.saturating_add(after.bytes).saturating_sub(before.bytes);
        let objects = old.objects.saturating_add(after.objects).saturating_sub(before.objects);
        self.rows.insert(id, Used { bytes, objects });
    }

    fn get(&self, id: NamespaceId) -> Option<Used> {
        self.rows.get(&id).copied().or((!self.is_partial).then(Used::default))
    }

    /// The table as of the head of `log`, and the version of its checkpoint. Each entry from there
    /// on must have the totals of a PG that fixes these hash bits.
    pub fn of_log(log: &PgLog, bits: u8) -> Option<(Self, u64)> {
        let with_totals = |entry: &Entry| {
            let totals = entry.totals().filter(|totals| totals.bits == bits)?;
            Some((entry.version.version, Usage::from_totals(&totals), totals.namespaces))
        };
        let (version, mut before, bytes) = (log.after(0).rev().map_while(with_totals))
            .find_map(|(version, usage, bytes)| Some((version, usage, bytes?)))?;

        let mut table = Self::from_slice(&bytes).ok()?;
        for entry in log.after(version) {
            let (_, after, _) = with_totals(entry)?;
            table.note(&entry.object(), UsageChange { before, after });
            before = after;
        }
        Some((table, version))
    }
}

impl Encode for Table {
    fn encode(&self, out: &mut Vec<u8>) {
        self.since.encode(out);
        self.is_partial.encode(out);
        (self.rows.len() as u32).encode(out);
        for (id, used) in &self.rows {
            id.0.encode(out);
            put_varint(used.bytes, out);
            put_varint(used.objects, out);
        }
    }
}

impl Decode for Table {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (since, is_partial, count) = (r.get()?, r.bool()?, r.count("namespaces", 10)?);
        let row = |_| Ok((NamespaceId(r.u64()?), Used { bytes: varint(r)?, objects: varint(r)? }));
        Ok(Self { since, is_partial, rows: (0..count).map(row).collect::<enc::Result<_>>()? })
    }
}

/// What the primary of a PG knows of its pool's quotas, and of their usage.
#[derive(Debug, Default)]
pub struct Namespaces {
    quotas: Quotas,
    /// The change of the pool that `quotas` are from.
    pool_change: Option<Epoch>,
    table: Option<Table>,
    /// The first version whose entry gets a checkpoint.
    checkpoint_at: u64,
}

/// Half of what a log keeps, so that one remains when peering removes the newest entries.
fn checkpoint_after(version: u64) -> u64 {
    version + KEPT.get() as u64 / 2
}

impl Namespaces {
    /// Takes the quotas of a new map. Returns whether the PG has other rows to report.
    pub fn follow(&mut self, pool: &PgPool) -> bool {
        if self.pool_change.replace(pool.last_change) == Some(pool.last_change) {
            return false;
        }
        let old = std::mem::replace(&mut self.quotas, Quotas::of(pool));
        self.table.take_if(|table| table.since != self.quotas.since);
        old.limited != self.quotas.limited
    }

    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    /// The table with which an audit begins.
    pub fn empty_table(&self) -> Table {
        Table::new(&self.quotas)
    }

    /// Replaces the table. `logged` is the version of its checkpoint, if it has one.
    pub fn start_from(&mut self, table: Option<Table>, logged: Option<u64>) {
        self.table = table.filter(|table| table.since == self.quotas.since);
        self.checkpoint_at = logged.map_or(0, checkpoint_after);
    }

    pub fn note(&mut self, object: &HObject, change: UsageChange) {
        if let Some(table) = &mut self.table {
            table.note(object, change);
        }
    }

    /// The checkpoint for the entry with this version, if one is due.
    pub fn take_checkpoint(&mut self, version: u64) -> Option<Box<[u8]>> {
        let table = self.table.as_ref().filter(|_| version >= self.checkpoint_at)?;
        self.checkpoint_at = checkpoint_after(version);
        Some(table.to_vec().into())
    }

    /// Whether the usage of every namespace with a quota is known.
    pub fn is_counted(&self) -> bool {
        let has_all =
            |table: &Table| self.quotas.limited.iter().all(|id| table.rows.contains_key(&id));
        self.table.as_ref().is_some_and(|table| !table.is_partial || has_all(table))
    }

    /// The usage of those of them for which it is.
    pub fn rows(&self) -> Vec<(NamespaceId, Used)> {
        let row = |id| Some((id, self.table.as_ref()?.get(id)?));
        self.quotas.limited.iter().filter_map(row).collect()
    }
}
