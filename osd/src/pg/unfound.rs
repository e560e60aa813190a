//! A PG whose whole copies are all lost, and of which a copy is left that lacks some objects. Those are *unfound*.
//!
//! The OSD with that copy becomes the primary, and the PG stays down: a disk that was given up may still turn up.
//! `ceph pg N mark_unfound_lost` makes the copy the authority.

use super::info::CopyState;
use super::log::{Entry, EntryFields, EntryKind};
use super::peering::Step;
use super::{Dirt, Effect, MapView, MetaChange, Pg, Primary, Role, Token};
use types::{EVersion, HObject, Instant, OsdId, ReqId};

/// What becomes of unfound objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// They stay as this copy has them: older, perhaps with some newer blocks. Those whose older contents are gone
    /// are deleted.
    Revert,
    Delete,
}

impl Pg {
    /// `Some` while the PG waits for a verdict. A copy whose fill had not ended lacks more than it can name.
    pub fn unfound(&self) -> Option<impl ExactSizeIterator<Item = &HObject>> {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return None };
        matches!(p.step, Step::Unfound).then(|| self.dirty.iter())
    }

    /// The best copy that is left is that of `holder`, and is not whole.
    pub(super) fn wait_for_verdict(&mut self, holder: OsdId, fx: &mut Vec<Effect>) {
        let step = if holder == self.me {
            Step::Unfound
        } else {
            let mapping = &self.info.mapping;
            let others = mapping.acting.iter().map(|m| m.osd).filter(|osd| *osd != holder);
            let acting =
                std::iter::once(holder).chain(others).take(mapping.size as usize).collect();
            fx.push(Effect::Lend { acting });
            Step::Lending
        };
        self.peering().expect("called while peering").step = step;
    }

    pub(super) fn on_verdict(
        &mut self,
        now: Instant,
        view: &dyn MapView,
        verdict: Verdict,
        fx: &mut Vec<Effect>,
    ) {
        let Some(unfound) = self.unfound() else { return };
        let objects: Vec<HObject> = unfound.cloned().collect();
        let goes = |o: &HObject| verdict == Verdict::Delete || self.dirt(o) == Some(Dirt::Torn);
        let remove = |o: &HObject| vec![MetaChange::RemoveObject(Box::new(o.clone()))];
        fx.extend(
            objects.iter().filter(|o| goes(o)).map(|o| Effect::meta(remove(o), Token::Nothing)),
        );
        let next = self.next_version();
        if self.info.state == CopyState::Incomplete {
            // A log that meets no other: each member is made what this copy is.
            let user_version = self.log.last_user_version();
            self.adopt(next, true, Vec::new(), fx);
            self.log.raise_user_version(user_version);
        } else {
            // An entry for each object tells the other members to get it from here.
            let entries = objects.iter().zip(next.version..).map(|(object, version)| {
                Entry::new(&EntryFields {
                    kind: if goes(object) { EntryKind::Delete } else { EntryKind::Modify },
                    version: EVersion { version, ..next },
                    prior: EVersion::default(),
                    user_version: 0,
                    result: 0,
                    reqid: ReqId::default(),
                    object,
                    outcomes: Vec::new(),
                })
            });
            let entries = entries.collect();
            self.adopt(self.log.head(), false, entries, fx);
        }
        self.start_interval(now, view, fx);
    }
}
