//! Finds the onodes of objects.
//!
//! A write looks at its object and at its PG's several times: to execute, to touch and to apply.
//! The first lookup leaves the onode's leaf and index in a [spot](crate::tree::spot). Later ones
//! compare the key there with the name, and so neither encode the name nor search, and cannot be
//! misled. Only the current object keeps a [`Handle`], and the two functions that can move an onode
//! refuse to run while there is one.

use super::onode::OnodeRef;
use super::{Meta, RESIDENT, key};
use crate::tree::TreeError;
use crate::tree::pager::Pager;
use crate::tree::spot::{Handle, Item, Way};
use types::HObject;

const MOVES: &str = "the handle of the current object would become stale";

impl Meta {
    /// The object as the trees hold it, also where pages on the way to it are damaged.
    pub fn onode_ref(&self, o: &HObject) -> Result<Option<OnodeRef<'_>>, TreeError> {
        // Who looks at an object often changes it next, and then needs a verified path.
        match self.touch_onode(o) {
            Err(TreeError::Corrupt { .. }) => {
                Ok(self.find(&self.pager, o, Way::Any)?.map(onode_of))
            }
            found => found,
        }
    }

    /// The same, before it is changed.
    #[inline]
    pub fn touch_onode(&self, o: &HObject) -> Result<Option<OnodeRef<'_>>, TreeError> {
        debug_assert!(self.current.is_none());
        Ok(self.find(&self.pager, o, Way::Sound)?.map(onode_of))
    }

    /// The same, before it is removed.
    pub fn touch_onode_remove(&self, o: &HObject) -> Result<(), TreeError> {
        let spot = self.onode_spots.of(number_of(o));
        self.with_key(o, |key| self.onodes.touch_remove(&self.pager, spot, key).map(drop))
    }

    /// The onode of an object that has been touched. That of the current object may be outdated.
    /// It borrows only the pages, so that the caller can decode it into another field.
    #[inline]
    pub(super) fn touched_onode<'a>(&self, pager: &'a Pager, o: &HObject) -> Option<Item<'a>> {
        self.find(pager, o, Way::Any).expect(RESIDENT)
    }

    /// Stores the encoded onode of the object that was current.
    pub(super) fn put_onode(&mut self, o: &HObject, stored: Option<Handle>, value: &[u8]) {
        assert!(self.current.is_none(), "{MOVES}");
        if let Some(handle) = stored.filter(|handle| handle.value_len() == value.len()) {
            return handle.value_mut(&mut self.pager).copy_from_slice(value);
        }
        let (spot, key) = (self.onode_spots.of(number_of(o)), self.key.get_mut());
        key.clear();
        key::encode_name_into(o, key);
        self.onodes.insert(&mut self.pager, spot, key, value);
    }

    pub(super) fn remove_onode(&mut self, o: &HObject) {
        assert!(self.current.is_none(), "{MOVES}");
        let spot = self.onode_spots.of(number_of(o));
        self.onodes.remove(&mut self.pager, spot, &key::encode_name(o));
    }

    fn find<'a>(
        &self,
        pager: &'a Pager,
        o: &HObject,
        way: Way,
    ) -> Result<Option<Item<'a>>, TreeError> {
        let spot = self.onode_spots.of(number_of(o));
        match self.onodes.recall(pager, spot, way, |key| key::is_plain_key_of(o, key)) {
            Some(item) => Ok(Some(item)),
            None => self.with_key(o, |key| self.onodes.find(pager, spot, key, way)),
        }
    }

    fn with_key<T>(&self, o: &HObject, look: impl FnOnce(&[u8]) -> T) -> T {
        let mut key = self.key.take();
        key.clear();
        key::encode_name_into(o, &mut key);
        let found = look(&key);
        self.key.set(key);
        found
    }
}

#[inline]
fn onode_of(item: Item<'_>) -> OnodeRef<'_> {
    OnodeRef::stored(item.value)
}

/// What an object is found by, together with others.
pub(crate) fn number_of(o: &HObject) -> u64 {
    let other = (o.pool.0 as u64) << 32 ^ o.snap.0.rotate_right(16);
    // The chunks of an erasure-coded object share its hash, and differ at the ends of their names.
    let name_end = o.name.as_bytes().last_chunk().map_or(0, |end| u64::from_le_bytes(*end));
    o.hash as u64 ^ other ^ name_end.rotate_left(32)
}
