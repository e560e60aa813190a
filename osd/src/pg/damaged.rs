//! An authority that cannot read an object which others are to get.
//!
//! Its log is the longest only by writes that were never acknowledged. Copying the object would put its bad block in
//! place of the others' good ones. So another whole copy becomes the authority, and those writes are undone. Each OSD
//! tries that once before the PG serves again: if all copies are damaged, what can be read is copied.

use super::peering::Step;
use super::{Effect, MapView, Pg, Primary, Role};
use types::{Instant, OsdId};

impl Pg {
    /// This primary cannot read what a member is to get. True if nothing is to be sent.
    ///
    /// Members have begun to give up objects, and get them back with a new interval. So an OSD with a whole copy is made
    /// the primary: a member, or else one that was a member before.
    pub fn on_own_damage(&mut self, view: &dyn MapView, fx: &mut Vec<Effect>) -> bool {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return false };
        let (mapping, mark) = (&self.info.mapping, (self.me, self.info.since));
        if !mapping.announced || self.damaged.is_some_and(|damaged| damaged != mark) {
            return false;
        }
        let whole = self.whole_others(p).filter(|osd| view.is_up(*osd));
        let Some(other) = whole.min_by_key(|osd| !mapping.contains(*osd)) else {
            return false;
        };
        let mut acting: Vec<OsdId> = mapping.acting.iter().map(|m| m.osd).collect();
        acting.retain(|osd| *osd != other);
        acting.insert(0, other);
        acting.truncate(mapping.size as usize);
        fx.push(Effect::Lend { acting });
        self.damaged = Some(mark);
        true
    }

    /// The authority says that some of an object for this primary is lost. True if peering begins anew.
    pub fn on_source_damage(
        &mut self,
        now: Instant,
        view: &dyn MapView,
        fx: &mut Vec<Effect>,
    ) -> bool {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return false };
        let Step::Own { from, .. } = p.step else { return false };
        let was_whole = self.can_undo() && self.info.last_started == self.knowledge(p).started;
        if self.damaged.is_some() || !was_whole && self.whole_others(p).all(|osd| osd == from) {
            return false;
        }
        self.damaged = Some((from, self.info.since));
        self.start_interval(now, view, fx);
        true
    }
}
