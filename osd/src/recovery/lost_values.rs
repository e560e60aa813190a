//! Large xattr and omap values that the sender of a push cannot read.
//!
//! They are treated as bad blocks of data are (`push.rs`): the rest of the object is copied,
//! and the value cannot be read in the new copy either. The receiver's outdated copy may have it
//! intact, and the first chunk gives that up. So the sender reads all large values before it makes
//! that chunk, and names the lost ones there with their checksums.

use super::BLOCK;
use super::old_blocks::{READS, counts_as_equal};
use crate::context::faults::Lost;
use crate::repair::kind_of;
use bytes::Bytes;
use messenger::messages::peer::{Chunk, LostValue};
use seastore::txn::{LARGE_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use seastore::{LargeValue, Miss, Store, ValueKey, ValueKind};
use std::collections::BTreeMap;
use types::{HObject, PgId, SnapId};

/// The sender's reading of the large values of one object.
#[derive(Debug, Default)]
pub struct ValueCheck {
    /// The values up to this one have been read, or are lost.
    done: Option<ValueKey>,
    /// The value that is being fetched.
    awaited: Option<LargeValue>,
    lost: Vec<LargeValue>,
    /// The last value that has been repaired.
    repaired: Option<ValueKey>,
}

impl ValueCheck {
    /// Continues to read the values that pass `is_sent`. In the end it returns the lost ones.
    pub fn run(
        &mut self,
        store: &Store,
        object: &HObject,
        is_sent: impl Fn(&ValueKey) -> bool,
    ) -> Result<Vec<LostValue>, Miss> {
        self.awaited = None;
        let mut values = store.large_values(object)?;
        values.retain(|value| is_sent(&value.key));
        for value in &values {
            if self.done.as_ref().is_some_and(|done| value.key <= *done) {
                continue;
            }
            if let Err(miss) = store.value(object, &value.key) {
                self.awaited = (miss == value.miss).then(|| value.clone());
                return Err(miss);
            }
            self.done = Some(value.key.clone());
        }

        // A client may have replaced one meanwhile.
        self.lost.retain(|lost| values.contains(lost));
        let describe = |LargeValue { key, len, .. }: &LargeValue| {
            let (kind, name, len) = (key.kind as u8, key.name.clone(), *len as u32);
            Ok(LostValue { kind, name, len, checksums: store.value_checksums(object, key)? })
        };
        self.lost.iter().map(describe).collect()
    }

    pub fn awaited(&self) -> Option<ValueKey> {
        self.awaited.as_ref().map(|value| value.key.clone())
    }

    /// Returns false if the value has just been repaired already, which has not helped.
    pub fn note_repair(&mut self, key: ValueKey) -> bool {
        self.repaired.replace(key.clone()) != Some(key)
    }

    /// Takes the value whose fetch has failed as lost.
    pub fn give_up(&mut self, _: &Lost) {
        let Some(value) = self.awaited.take() else { return };
        self.done = Some(value.key.clone());
        self.lost.push(value);
    }

    /// The name of the lost value that `miss` is about, if it is about one.
    pub fn lost_name(&self, miss: &Miss) -> Option<&Bytes> {
        self.lost.iter().find(|value| value.miss == *miss).map(|value| &value.key.name)
    }

    /// Makes a lost value look absent.
    pub fn unless_lost<T>(&self, found: Result<Option<T>, Miss>) -> Result<Option<T>, Miss> {
        found.or_else(|miss| if self.lost_name(&miss).is_some() { Ok(None) } else { Err(miss) })
    }
}

/// Returns `None` if `lost` describes no large value.
pub fn key_of(lost: &LostValue) -> Option<ValueKey> {
    let kind = kind_of(lost.kind)?;
    let len = lost.len as usize;
    let is_valid = (VALUE_BYTES_MAX + 1..=LARGE_VALUE_BYTES_MAX).contains(&len)
        && lost.checksums.len() == len.div_ceil(BLOCK as usize)
        && (kind != ValueKind::OmapHeader || lost.name.is_empty());
    is_valid.then(|| ValueKey { kind, name: lost.name.clone() })
}

/// Puts a value among the contents of a chunk.
pub fn insert(chunk: &mut Chunk, key: ValueKey, value: Bytes) {
    match key.kind {
        ValueKind::Xattr => chunk.xattrs.push((key.name, value)),
        ValueKind::OmapHeader => chunk.omap_header = value,
        ValueKind::OmapValue => chunk.omap.push((key.name, value)),
    }
}

/// The receiver's search for lost values among its old ones.
#[derive(Debug, Default)]
pub struct OldValues(BTreeMap<(PgId, HObject), Search>);

/// The reads for one object. Each is of a value of the clone or head with this `SnapId`.
#[derive(Debug, Default)]
struct Search {
    awaited: Option<(SnapId, ValueKey)>,
    failures: BTreeMap<(SnapId, ValueKey), u32>,
}

/// Why a first chunk cannot be stored yet.
#[derive(Debug)]
pub enum Obstacle {
    Miss(Miss),
    /// It would destroy an old value that has the right CRC32Cs, which prove nothing.
    Unproved(ValueKey),
}

impl OldValues {
    /// Puts those lost values into the chunk that the outdated object has, or a clone's head.
    pub fn rescue(
        &mut self,
        store: &Store,
        (pg, object): (PgId, &HObject),
        chunk: &mut Chunk,
        trusts_checksums: bool,
    ) -> Result<(), Obstacle> {
        let search = self.0.entry((pg, object.clone())).or_default();
        for snap in [object.snap, SnapId::HEAD] {
            let holder = HObject { snap, ..object.clone() };
            for index in (0..chunk.lost_values.len()).rev() {
                let lost = &chunk.lost_values[index];
                let Some(key) = key_of(lost) else { continue };
                match store.value(&holder, &key) {
                    Ok(Some(old)) if is_copy(old, lost, trusts_checksums) => {
                        chunk.lost_values.remove(index);
                        insert(chunk, key, Bytes::copy_from_slice(old));
                    }
                    Ok(Some(old)) if is_copy(old, lost, true) => {
                        return Err(Obstacle::Unproved(key));
                    }
                    Err(miss) if search.failures.get(&(snap, key.clone())) < Some(&READS) => {
                        search.awaited = Some((snap, key));
                        return Err(Obstacle::Miss(miss));
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    pub fn on_unreadable(&mut self, pg: PgId, object: HObject) {
        if let Some(search) = self.0.get_mut(&(pg, object))
            && let Some(value) = search.awaited.take()
        {
            *search.failures.entry(value).or_default() += 1;
        }
    }

    pub fn end_interval(&mut self, id: PgId) {
        self.0.retain(|(pg, _), _| *pg != id);
    }
}

fn is_copy(old: &[u8], lost: &LostValue, trusts_checksums: bool) -> bool {
    let is_equal = |(part, checksum): (&[u8], &u32)| {
        let mut block = [0; BLOCK as usize];
        block[..part.len()].copy_from_slice(part);
        counts_as_equal(&block, *checksum, trusts_checksums)
    };
    old.len() == lost.len as usize && old.chunks(BLOCK as usize).zip(&lost.checksums).all(is_equal)
}
