//! The committed state of a monitor, and the snapshots that are being read from it.

use crate::kv::KvMap;
use crate::snapshot::{Outgoing, PART_BYTES};
use messenger::messages::quorum::StatePart;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;
use types::node::{ConnId, KvChange};

/// A snapshot is dropped when its reader has not asked for a part for this long.
const READER_TIMEOUT: Duration = Duration::from_secs(30);

struct Reader {
    snapshot: Outgoing,
    asked_at: Instant,
}

pub struct State {
    pairs: KvMap,
    size_bytes: usize,
    readers: BTreeMap<ConnId, Reader>,
}

impl State {
    pub fn new(pairs: KvMap) -> Self {
        let size_bytes = pairs.values().map(Vec::len).sum();
        Self { pairs, size_bytes, readers: BTreeMap::new() }
    }

    pub fn pairs(&self) -> &KvMap {
        &self.pairs
    }

    /// The size of all values.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub fn apply(&mut self, now: Instant, changes: &[KvChange]) {
        self.readers.retain(|_, reader| now < reader.asked_at + READER_TIMEOUT);
        for change in changes {
            let (KvChange::Put { key, .. } | KvChange::Delete { key }) = change;
            for reader in self.readers.values_mut() {
                reader.snapshot.preserve(&self.pairs, key);
            }
            let old = match change {
                KvChange::Put { value, .. } => {
                    self.size_bytes += value.len();
                    self.pairs.insert(key.clone(), value.clone())
                }
                KvChange::Delete { .. } => self.pairs.remove(key),
            };
            self.size_bytes -= old.map_or(0, |value| value.len());
        }
    }

    /// Keeps a snapshot of the current state for a session, in place of its earlier one.
    pub fn add_reader(&mut self, now: Instant, conn: ConnId, snapshot: Outgoing) {
        self.readers.insert(conn, Reader { snapshot, asked_at: now });
    }

    /// Returns the next part of a session's snapshot, if that begins at `offset`.
    pub fn read_part(&mut self, now: Instant, conn: ConnId, offset: u64) -> Option<StatePart> {
        let Reader { mut snapshot, .. } = self.readers.remove(&conn)?;
        if snapshot.offset() != offset {
            return None;
        }
        let part = snapshot.next_part(&self.pairs, PART_BYTES.get());
        if snapshot.offset() < part.total {
            PART_BYTES.note_reached();
            self.add_reader(now, conn, snapshot);
        }
        Some(part)
    }
}
