//! Objects that an active primary cannot read: another member sends them (`scrub/pulls.rs`).
//!
//! The clients' operation waits until all writes of the object are durable on every member, and holds it: what
//! comes is the newest. While an object is being replaced, this copy is no authority. It stays one where only data of the
//! same version come.

use super::info::CopyState;
use super::{Dirt, Effect, Pg, Role, Token};
use messenger::messages::peer::Body;
use types::{HObject, OsdId};

impl Pg {
    /// Members that have every acknowledged write, without us.
    pub fn others(&self) -> impl Iterator<Item = OsdId> {
        self.info.mapping.acting.iter().map(|m| m.osd).filter(|osd| *osd != self.me)
    }

    /// A replica of a PG that serves: who wants an object of it now repairs its own.
    pub fn is_replica(&self) -> bool {
        let follows = matches!(self.role, Role::Member { active: true, .. });
        follows && self.info.last_started == self.info.since
    }

    /// Has `from` send its copy of an object, data of which are written over what is here.
    pub fn pull(&self, object: &HObject, from: OsdId, fx: &mut Vec<Effect>) {
        let body = Body::Pull { object: object.clone(), base: None };
        fx.push(Effect::Send { to: from, body });
    }

    /// Has `from` send its copy of an object, which takes the place of the one here.
    pub fn repair(&mut self, object: &HObject, from: OsdId, fx: &mut Vec<Effect>) {
        let mut meta = vec![self.dirty.set(object, Dirt::Lacking)];
        self.info.state = CopyState::Recovering;
        meta.push(self.info_change());
        fx.push(Effect::meta(meta, Token::Nothing));
        self.pull(object, from, fx);
    }

    /// The object is whole.
    pub fn on_repaired(&mut self, object: &HObject, fx: &mut Vec<Effect>) {
        let Some(change) = self.dirty.remove(object) else { return };
        let mut meta = vec![change];
        if self.dirty.is_empty() {
            self.info.state = CopyState::Complete;
            meta.push(self.info_change());
        }
        fx.push(Effect::meta(meta, Token::Nothing));
    }
}
