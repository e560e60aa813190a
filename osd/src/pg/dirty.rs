//! The dirty set: objects of a copy that are being replaced by those of another. Start with [`Dirt`].
//!
//! While a PG peers, all members but the authority may be receiving the writes that were in flight. If the authority's
//! disk failed then, no complete copy would be left. So a member keeps a *spare*, a rollback clone in the store, of each
//! object that it replaces, until it adopts the new log. If the interval ends first, it restores the objects from them.
//!
//! A recovery target that counts towards `min_size` may have the only other copy of an object too. It has adopted the new log
//! already, so it keeps a spare only until the object is complete.
//! Any other target, also in a backfill, does that if it has the space.

use super::info::CopyState;
use super::{Effect, LocalCopy, MetaChange, Token};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use types::enc::{Decode, Encode};
use types::{HObject, PoolId};

/// The key of a dirty object is this prefix followed by the object. Earlier releases stored one list under the bare prefix.
pub const DIRTY_PREFIX: &[u8] = b"d";
const DIRTY_END: &[u8] = b"e";

/// The most objects of one PG that get a spare. It exceeds the number of writes that a PG can have in flight.
pub(super) const SPARES_MAX: usize = 1024;

/// How a dirty object differs from what this copy's own log says of it. docs/formats.md#pg
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dirt {
    /// It is of another version, as a whole or block by block.
    Lacking,
    /// Its old contents are gone, and the new ones may have holes.
    Torn,
    /// It is about to be replaced, and has not changed yet.
    Untouched,
    /// Its spare has the contents that the log describes.
    Spared,
    /// It has been created, and the log does not have it.
    Added,
    /// The new contents may have holes, and its spare is of another version.
    Replacing,
}

impl Dirt {
    fn stored(self) -> &'static [u8] {
        match self {
            Self::Lacking => &[],
            Self::Untouched => &[1],
            Self::Spared => &[2],
            Self::Added => &[3],
            Self::Torn => &[4],
            Self::Replacing => &[5],
        }
    }
    pub fn has_spare(self) -> bool {
        matches!(self, Self::Spared | Self::Replacing)
    }
    fn from_stored(value: &[u8]) -> Self {
        let known = [Self::Untouched, Self::Spared, Self::Added, Self::Torn, Self::Replacing];
        known.into_iter().find(|dirt| dirt.stored() == value).unwrap_or(Self::Lacking)
    }
}

/// The name of an object's spare. Its pool is in no map, so that no listing of a PG shows it.
pub fn spare_of(object: &HObject) -> HObject {
    HObject { pool: PoolId((-2_i64).wrapping_sub(object.pool.0)), ..object.clone() }
}

pub(super) fn dirty_key(object: &HObject) -> Bytes {
    let mut key = DIRTY_PREFIX.to_vec();
    object.encode(&mut key);
    key.into()
}

fn stored(object: &HObject, dirt: Dirt) -> MetaChange {
    MetaChange::Set { key: dirty_key(object), value: Bytes::from_static(dirt.stored()) }
}

fn none_stored() -> MetaChange {
    let [first, last] = [DIRTY_PREFIX, DIRTY_END].map(Bytes::from_static);
    MetaChange::RemoveRange { first, last }
}

fn discard(object: HObject) -> MetaChange {
    MetaChange::RemoveObject(Box::new(object))
}

/// The dirty set. Each method that changes it returns the changes to store.
#[derive(Debug, Clone, Default)]
pub(super) struct Dirty(BTreeMap<HObject, Dirt>);

impl Dirty {
    pub fn load(pairs: impl Iterator<Item = (Bytes, Bytes)>) -> types::enc::Result<Self> {
        let mut all = BTreeMap::new();
        for (key, value) in pairs {
            match key.strip_prefix(DIRTY_PREFIX) {
                None | Some([]) => {
                    all.extend(
                        Vec::<HObject>::from_slice(&value)?.into_iter().map(|o| (o, Dirt::Lacking)),
                    );
                }
                Some(object) => {
                    all.insert(HObject::from_slice(object)?, Dirt::from_stored(&value));
                }
            }
        }
        Ok(Self(all))
    }
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &HObject> {
        self.0.keys()
    }
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    pub fn contains(&self, object: &HObject) -> bool {
        self.0.contains_key(object)
    }
    fn discard_spares(&self) -> Vec<MetaChange> {
        let spared = self.0.iter().filter(|(_, dirt)| dirt.has_spare());
        spared.map(|(object, _)| discard(spare_of(object))).collect()
    }

    pub fn set(&mut self, object: &HObject, dirt: Dirt) -> MetaChange {
        self.0.insert(object.clone(), dirt);
        stored(object, dirt)
    }
    /// Objects that are dirty already stay as they are.
    pub fn add(
        &mut self,
        objects: impl IntoIterator<Item = HObject>,
        dirt: Dirt,
    ) -> Vec<MetaChange> {
        objects
            .into_iter()
            .filter_map(|o| (!self.contains(&o)).then(|| self.set(&o, dirt)))
            .collect()
    }
    pub fn remove(&mut self, object: &HObject) -> Option<MetaChange> {
        self.0.remove(object).map(|_| MetaChange::Remove { key: dirty_key(object) })
    }
    pub fn clear(&mut self) -> Vec<MetaChange> {
        let mut meta = self.discard_spares();
        meta.extend((!self.is_empty()).then(none_stored));
        self.0.clear();
        meta
    }
    /// Discards all spares, after which no object can be rolled back.
    pub fn give_up_old(&mut self) -> Vec<MetaChange> {
        let mut meta = self.discard_spares();
        for (object, dirt) in
            self.0.iter_mut().filter(|(_, dirt)| !matches!(dirt, Dirt::Lacking | Dirt::Torn))
        {
            *dirt = if *dirt == Dirt::Untouched { Dirt::Lacking } else { Dirt::Torn };
            meta.push(stored(object, *dirt));
        }
        meta
    }
    /// Removes and returns the objects that a split moves to another PG.
    pub fn split(&mut self, is_theirs: impl Fn(&HObject) -> bool) -> Self {
        let (theirs, ours) =
            std::mem::take(&mut self.0).into_iter().partition(|(o, _)| is_theirs(o));
        self.0 = ours;
        Self(theirs)
    }
    /// The changes that replace the stored set with this one.
    pub fn store_all(&self) -> impl Iterator<Item = MetaChange> {
        std::iter::once(none_stored())
            .chain(self.0.iter().map(|(object, dirt)| stored(object, *dirt)))
    }
}

impl LocalCopy {
    pub fn dirt(&self, object: &HObject) -> Option<Dirt> {
        self.dirty.0.get(object).copied()
    }

    /// The dirty objects after this one, or all.
    pub fn dirty_after(&self, after: Option<&HObject>) -> impl Iterator<Item = &HObject> + use<'_> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.dirty.0.range((start, Bound::Unbounded)).map(|(object, _)| object)
    }

    /// Marks the objects whose spare is missing as torn. An export does not contain spares.
    ///
    /// It goes on after an error, so that the caller can fetch the metadata of all spares at once.
    pub fn check_spares<E>(
        &mut self,
        exists: impl Fn(&HObject) -> Result<bool, E>,
    ) -> Result<(), E> {
        let mut result = Ok(());
        for (object, dirt) in self.dirty.0.iter_mut().filter(|(_, dirt)| dirt.has_spare()) {
            match exists(&spare_of(object)) {
                Ok(true) => {}
                Ok(false) => *dirt = Dirt::Torn,
                Err(error) => result = result.and(Err(error)),
            }
        }
        result
    }

    /// Call this before the first chunk of `object` is stored. `becomes` is its new state, unless an earlier transfer has
    /// already changed it.
    pub fn on_first_chunk(
        &mut self,
        object: &HObject,
        becomes: Dirt,
        is_recovery_target: bool,
        fx: &mut Vec<Effect>,
    ) {
        let joins = is_recovery_target && self.info.state == CopyState::Recovering;
        if joins {
            self.arriving.insert(object.clone());
        }
        let changes = match self.dirt(object) {
            Some(Dirt::Untouched) => true,
            Some(Dirt::Lacking) => becomes != Dirt::Lacking,
            Some(Dirt::Torn | Dirt::Spared | Dirt::Added | Dirt::Replacing) => false,
            None => joins || becomes.has_spare(),
        };
        if changes {
            let mut meta = vec![self.dirty.set(object, becomes)];
            if becomes.has_spare() {
                meta.push(MetaChange::CloneObject(Box::new([object.clone(), spare_of(object)])));
            }
            fx.push(Effect::meta(meta, Token::Nothing));
        }
    }

    /// Records that the transfer of `object` will end with another version than this copy's log has.
    pub fn on_out_of_step(&mut self, object: &HObject) {
        self.arriving.remove(object);
    }

    /// The last chunk of `object` is durable. A recovery target does not need it again in a later interval.
    pub fn on_last_chunk(&mut self, object: &HObject, fx: &mut Vec<Effect>) {
        if self.is_kept() && self.dirt(object) == Some(Dirt::Replacing) {
            let meta = self.dirty.remove(object).into_iter().chain([discard(spare_of(object))]);
            return fx.push(Effect::meta(meta.collect(), Token::Nothing));
        }

        let dirt = self.dirt(object).filter(|_| self.info.state == CopyState::Recovering);
        let was_torn = matches!(dirt, Some(Dirt::Torn | Dirt::Replacing));
        let change = match self.arriving.remove(object) {
            true => self.dirty.remove(object),
            false => was_torn.then(|| self.dirty.set(object, Dirt::Lacking)),
        };
        let spare = (dirt == Some(Dirt::Replacing)).then(|| discard(spare_of(object)));
        let meta = change.map(|change| [change].into_iter().chain(spare).collect());
        fx.extend(meta.map(|meta| Effect::meta(meta, Token::Nothing)));
    }

    /// Discards the spares to free space, and returns the changes that must be stored first.
    pub fn give_up_old(&mut self) -> Vec<MetaChange> {
        self.dirty.give_up_old()
    }

    /// Whether [`Self::undo_transfers`] leaves a complete copy.
    pub(super) fn can_undo(&self) -> bool {
        let is_gone = |dirt: &Dirt| matches!(dirt, Dirt::Lacking | Dirt::Torn | Dirt::Replacing);
        self.info.state != CopyState::Incomplete && !self.dirty.0.values().any(is_gone)
    }

    /// Rolls dirty objects back to this copy's log where that is possible, in one transaction each.
    pub(super) fn undo_transfers(&mut self, fx: &mut Vec<Effect>) {
        self.arriving.clear();
        self.to_prepare = Vec::new();
        self.kept_head = None;
        if self.info.state == CopyState::Complete {
            return;
        }
        self.dirty.0.retain(|object, dirt| {
            let mut meta = match dirt {
                Dirt::Lacking | Dirt::Torn => return true,
                Dirt::Untouched => Vec::new(),
                Dirt::Added => vec![discard(object.clone())],
                Dirt::Spared | Dirt::Replacing => {
                    let back =
                        MetaChange::CloneObject(Box::new([spare_of(object), object.clone()]));
                    vec![back, discard(spare_of(object))]
                }
            };
            let stays = *dirt == Dirt::Replacing;
            *dirt = Dirt::Lacking;
            meta.push(match stays {
                true => stored(object, *dirt),
                false => MetaChange::Remove { key: dirty_key(object) },
            });
            fx.push(Effect::meta(meta, Token::Nothing));
            stays
        });
        if self.dirty.is_empty() && self.info.state == CopyState::Recovering {
            self.info.state = CopyState::Complete;
            fx.push(Effect::meta(vec![none_stored(), self.info_change()], Token::Nothing));
        }
    }
}
