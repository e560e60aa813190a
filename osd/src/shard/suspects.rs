//! Objects of which a write could not read an old block. The write goes on, and the rest of that block is lost here.
//!
//! No client reads a replica's copy, so the member asks its primary for a deep scrub with repair, until one has looked
//! at the object. A scrub, and not a copy from the primary: that may have a bad block of its own.

use super::{Shard, Turn};
use messenger::messages::peer::Body;
use types::{HObject, PgId};

/// More are left to the scrubs that these bring.
const SUSPECTS_MAX: usize = 64;

impl Shard {
    pub(super) fn suspect(&mut self, object: &HObject) {
        // The cleaner does not know whose block it reads.
        if !object.name.is_empty() && self.suspects.len() < SUSPECTS_MAX {
            self.suspects.insert(object.clone());
        }
    }

    pub(super) fn suspects_tick(&mut self, turn: &mut Turn<'_>) {
        for object in self.suspects.clone() {
            let id = turn.view.map.fold_pg(PgId { pool: object.pool, seed: object.hash });
            match self.pgs.get(&id).map(|slot| slot.pg.mapping().primary) {
                None => drop(self.suspects.remove(&object)),
                Some(None) => {}
                Some(Some(primary)) if primary == self.me => self.on_suspect(id),
                Some(Some(primary)) => {
                    self.send(turn, id, primary, Body::Mend { object, number: 0 })
                }
            }
        }
    }

    /// A member of this primary's PG has one. A scrub that is under way may come to it yet.
    pub(super) fn on_suspect(&mut self, id: PgId) {
        if self.scrub.as_ref().is_none_or(|scrub| scrub.pg != id) {
            self.scrub_for_lost(id);
        }
    }
}
