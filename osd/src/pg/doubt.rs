//! A copy that may lack something stores a [`Doubt`], and reports it until it adopts an
//! authoritative log. `authority.rs` draws the conclusions.

use super::dirty::Dirty;
use super::info::{CopyState, PgInfo};
use super::log::PgLog;
use super::{Effect, LocalCopy, MetaChange, Pg, Token};
use bytes::Bytes;
pub use messenger::messages::peer::{Doubt, Lack};
use types::enc::{Decode, Encode};
use types::{Epoch, OsdId, PgId};

/// The key of a copy's doubt in the meta object's omap.
pub const DOUBT_KEY: &[u8] = b"u";

/// The key and the value that store `doubt`.
pub fn stored(doubt: Doubt) -> (Bytes, Bytes) {
    (Bytes::from_static(DOUBT_KEY), (doubt.lack as u8, doubt.before.0).to_vec().into())
}

/// A value that cannot be decoded stands for the greatest doubt.
pub fn from_stored(value: &[u8]) -> Doubt {
    let numbers = <(u8, u32)>::from_slice(value).ok();
    let doubt = numbers.and_then(|(lack, before)| Doubt::from_numbers(lack, before));
    doubt.unwrap_or(Doubt::undated(Lack::Objects))
}

impl Pg {
    /// Loads a copy of which only the info can be decoded. The caller raises the doubt.
    pub fn load_without_log(id: PgId, me: OsdId, info: &[u8]) -> types::enc::Result<Self> {
        let info = PgInfo::from_slice(info)?;
        let (mut log, epoch) = (PgLog::new(info.log_head), info.since);
        log.raise_user_version(info.last_user_version);
        Ok(Self::of(LocalCopy { epoch, ..LocalCopy::new(id, me, info, log, Dirty::default()) }))
    }
}

impl LocalCopy {
    /// Takes on a doubt that is stored already.
    pub fn set_doubt(&mut self, doubt: Doubt) {
        self.doubt = Some(doubt);
        if doubt.lack == Lack::Objects {
            // A backfill trusts none of the objects, but keeps each until it is replaced.
            (self.info.state, self.kept) = (CopyState::Incomplete, Some(Epoch(0)));
        }
    }

    /// Adds to the doubt of this copy, and returns the change to store.
    pub fn raise_doubt(&mut self, lack: Lack) -> MetaChange {
        let doubt = Doubt::undated(self.doubt.map_or(lack, |known| known.lack.max(lack)));
        self.set_doubt(doubt);
        change_to(doubt)
    }

    /// Notes that the OSD is up in `epoch`. This copy has lost nothing of later intervals.
    pub(super) fn date_doubt(&mut self, epoch: Epoch, fx: &mut Vec<Effect>) {
        if let Some(doubt) = self.doubt.as_mut().filter(|doubt| doubt.before > epoch) {
            doubt.before = epoch;
            fx.push(Effect::meta(vec![change_to(*doubt)], Token::Nothing));
        }
    }

    /// The change that gives a new child this copy's doubt.
    pub(super) fn doubt_change(&self) -> Option<MetaChange> {
        self.doubt.map(change_to)
    }

    /// Ends the doubt of a copy that adopts or discards a whole log.
    pub(super) fn end_doubt(&mut self) -> Option<MetaChange> {
        self.doubt.take().map(|_| MetaChange::Remove { key: Bytes::from_static(DOUBT_KEY) })
    }
}

fn change_to(doubt: Doubt) -> MetaChange {
    let (key, value) = stored(doubt);
    MetaChange::Set { key, value }
}
