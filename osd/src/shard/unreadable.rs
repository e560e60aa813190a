//! Objects that are to be copied from here, and whose data the device does not give back.
//!
//! While the PG serves, another member that has the object replaces it here, and then the copy is made. Before it serves,
//! another whole copy becomes the authority (`pg/damaged.rs`). Where there is none,
//! what can be read is copied, and the rest is said to be lost: the new copy
//! cannot be read there either. So one bad block keeps neither its PG from serving nor other objects from being copied,
//! and what is read is what was written, or an error. A scrub with repair follows when all members are there, as one of
//! them may still have the block. A write of the whole block makes it good.

#[cfg(test)]
mod tests;

use super::scrub::Wanted;
use super::sending::TransferKey;
use super::{Out, Shard, Turn};
use crate::scrub::Kind;
use messenger::messages::peer::Chunk;
use seastore::ReadError;
use types::{OsdId, PgId};

const BLOCK: u64 = 4096;

/// Reads of one block, one after the other, and transfers that end with it, before it counts as lost.
const READS: u32 = 4;
const TRANSFERS: u32 = 4;
/// Reads of another block of an object that has a lost one: no more transfers end for that.
const READS_OF_MORE: u32 = 16;

/// The last block of an object with which transfers have ended, and how many.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Found {
    offset: u64,
    transfers: u32,
    /// Other members have been asked for the object.
    asked: bool,
    has_lost: bool,
}

impl Shard {
    /// Some of the next chunk cannot be read.
    pub(super) fn on_unreadable(
        &mut self,
        turn: &mut Turn<'_>,
        key: TransferKey,
        error: ReadError,
    ) {
        let (pg, to, object) = &key;
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        let Some(slot) = self.pgs.get_mut(pg) else { return };
        if t.chunk_bytes > BLOCK {
            // Some of it can, perhaps.
            t.chunk_bytes = (t.chunk_bytes / 2).next_multiple_of(BLOCK);
            return self.next_chunk(turn, key);
        }
        t.reads_failed += 1;
        let has_lost = slot.unreadable.get(object).is_some_and(|found| found.has_lost);
        if t.reads_failed < if has_lost { READS_OF_MORE } else { READS } {
            return self.next_chunk(turn, key);
        }
        let is_fill = match slot.pg.is_active() {
            true => slot.pg.joiners().any(|osd| osd == *to),
            false => !slot.pg.is_replica(),
        };
        // To replace a copy that is damaged too, perhaps in another place, all helps.
        if !is_fill || has_lost {
            return self.send_lost(turn, key);
        }
        let offset = t.offset;
        let found = slot.unreadable.entry(object.clone()).or_default();
        if found.offset != offset {
            (found.offset, found.transfers) = (offset, 0);
        }
        found.transfers += 1;
        let others: Vec<OsdId> = match slot.pg.is_active() {
            true => slot.pg.others().collect(),
            false => Vec::new(),
        };
        if !found.asked && !others.is_empty() {
            found.asked = true;
            let object = object.clone();
            self.start_mend_here(turn, *pg, object, others);
            return self.end_transfer(&key, error, turn.out);
        }
        if found.transfers < TRANSFERS || self.mends.has(*pg, object) {
            return self.end_transfer(&key, error, turn.out);
        }
        let mut fx = Vec::new();
        if slot.pg.on_own_damage(turn.view, &mut fx) {
            self.perform(turn, *pg, &mut fx);
            return self.end_transfer(&key, error, turn.out);
        }
        found.has_lost = true;
        let text = format!("pg {pg}: {object} is copied to osd.{to} without what is lost: {error}");
        turn.out.push(Out::Alarm(text));
        self.scrub_for_lost(*pg);
        self.send_lost(turn, key);
    }

    /// Says that the block which is next cannot be had.
    fn send_lost(&mut self, turn: &mut Turn<'_>, key: TransferKey) {
        let next_bytes = self.next_chunk_bytes(&key);
        let Some(t) = self.sending.transfers.get_mut(&key) else { return };
        let len = t.chunk_bytes.min(t.size.saturating_sub(t.offset));
        let chunk = Chunk { offset: t.offset, lost: vec![(t.offset, len)], ..Chunk::default() };
        self.end_chunk(turn, key, chunk, next_bytes);
    }

    /// If this is the primary: as soon as all members are there, it looks whether one of them has it.
    pub(super) fn scrub_for_lost(&mut self, pg: PgId) {
        if self.pgs.get(&pg).is_some_and(|slot| slot.pg.is_primary()) {
            self.scrubs_wanted.insert(pg, Wanted { kind: Kind::Deep, repair: true });
        }
    }
}
