//! A head's list of its clones, and how it is stored. docs/formats.md#clones
//!
//! Every write changes what the head has in common with its newest clone, and so stores the list again. The cost of that
//! must not grow much with the number of snapshots. So the older clones stay encoded, in a few bytes each, and a long list
//! of common ranges moves to the next newer clone, which is made at the moment when that list stops changing.

mod ranges;

use crate::varint::{put_varint, varint};
/// Ranges of bytes.
pub use maps::snaps::SnapSet as Ranges;
use ranges::PackedRanges;
use types::enc::{self, DecodeError, versioned};
use types::{Decode, Encode, Reader};

/// Name of the head's xattr that holds its [`Clones`]. Clients' names begin with another letter.
pub const CLONES_XATTR: &[u8] = b"clones";

/// Name of a clone's xattr that holds what it has in common with the next older clone. See [`Overlap::InNewer`].
pub const OVERLAP_XATTR: &[u8] = b"overlap";

/// An overlap of up to this many ranges stays in the head. It is what one write leaves of an object.
const INLINE_RANGES_MAX: u64 = 2;

/// Releases before 0.4.0 stored format 1, in which every overlap is in the list.
const FORMAT_PACKED: u8 = 2;

/// A clone, which shows the object at the snapshots `snaps`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clone {
    /// The newest snapshot when it was made.
    pub id: u64,
    pub size: u64,
    /// Descending. Empty: all of them are removed, and so is the clone.
    pub snaps: Vec<u64>,
    pub overlap: Overlap,
}

/// What a clone has in common with the next newer clone, or the head.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Overlap {
    Here(PackedRanges),
    /// The ranges are in the [`OVERLAP_XATTR`] of the next newer clone. They leave this many bytes of the clone uncovered.
    InNewer {
        unshared_bytes: u64,
    },
}

/// The value of an [`OVERLAP_XATTR`].
#[derive(Debug)]
pub struct StoredOverlap(Ranges);

/// What an object keeps of its snapshots (Ceph's SnapSet).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Clones {
    /// The newest snapshot that a write came with.
    pub seq: u64,
    /// The encoded clones before the newest, ascending. Each can be unpacked.
    older: Vec<u8>,
    older_unshared_bytes: u64,
    /// Its overlap is always here.
    newest: Option<Clone>,
}

/// The object at some snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum At {
    /// Unchanged since.
    Head,
    Clone(u64),
    /// There was no object.
    Nothing,
}

impl Clone {
    /// The bytes that the next newer clone, or the head, does not have too. Holes are included.
    fn unshared_bytes(&self) -> u64 {
        match &self.overlap {
            Overlap::Here(ranges) => self.size.saturating_sub(ranges.bytes()),
            Overlap::InNewer { unshared_bytes } => *unshared_bytes,
        }
    }

    /// The overlap, given the lookup of the next newer clone's [`OVERLAP_XATTR`]. If that clone is lost nothing counts as
    /// common, which at worst makes a client copy more than it has to.
    pub fn overlap<E>(
        &self,
        of_newer: impl FnOnce() -> Result<Option<StoredOverlap>, E>,
    ) -> Result<Ranges, E> {
        if let Overlap::Here(ranges) = &self.overlap {
            return Ok(ranges.unpack());
        }
        Ok(of_newer()?.map(|stored| stored.0).unwrap_or_default())
    }

    /// Gives up a long overlap, and returns it as the value for the next newer clone's [`OVERLAP_XATTR`].
    pub fn hand_over_overlap(&mut self) -> Option<Vec<u8>> {
        let Overlap::Here(ranges) = &self.overlap else { return None };
        if ranges.count() <= INLINE_RANGES_MAX {
            return None;
        }
        let mut value = Vec::new();
        ranges.encode(&mut value);
        self.overlap = Overlap::InNewer { unshared_bytes: self.unshared_bytes() };
        Some(value)
    }

    fn pack(&self, out: &mut Vec<u8>) {
        for number in [self.id, self.size, self.snaps.len() as u64] {
            put_varint(number, out);
        }
        self.snaps.iter().for_each(|snap| put_varint(self.id.wrapping_sub(*snap), out));
        match &self.overlap {
            Overlap::Here(ranges) => ranges.encode(out),
            Overlap::InNewer { unshared_bytes } => {
                out.push(0);
                put_varint(*unshared_bytes, out);
            }
        }
    }

    fn unpack(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (id, size) = (varint(r)?, varint(r)?);
        let snaps = (0..varint(r)?).map(|_| Ok(id.wrapping_sub(varint(r)?)));
        let snaps = snaps.collect::<enc::Result<_>>()?;
        let overlap = match PackedRanges::decode(r)? {
            Some(ranges) => Overlap::Here(ranges),
            None => Overlap::InNewer { unshared_bytes: varint(r)? },
        };
        Ok(Self { id, size, snaps, overlap })
    }

    /// Fails where [`Self::unpack`] would, and allocates nothing.
    fn skip(r: &mut Reader<'_>) -> enc::Result<()> {
        let (_id, _size) = (varint(r)?, varint(r)?);
        (0..varint(r)?).try_for_each(|_| varint(r).map(drop))?;
        match varint(r)?.checked_sub(1) {
            Some(count) => ranges::skip(r, count).map(drop),
            None => varint(r).map(drop),
        }
    }
}

impl Overlap {
    pub fn here(ranges: &Ranges) -> Self {
        Self::Here(ranges.into())
    }
}

impl Decode for StoredOverlap {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        PackedRanges::decode(r)?
            .map(|ranges| Self(ranges.unpack()))
            .ok_or(DecodeError::Invalid { what: "count of an overlap", value: 0 })
    }
}

impl Clones {
    /// The clones in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = Clone> {
        let mut r = Reader::new(&self.older);
        let older = std::iter::from_fn(move || Clone::unpack(&mut r).ok());
        older.chain(self.newest.iter().cloned())
    }

    pub fn newest(&self) -> Option<&Clone> {
        self.newest.as_ref()
    }

    pub fn is_empty(&self) -> bool {
        self.newest.is_none()
    }

    /// Adds a clone that is made now, and returns the value of its [`OVERLAP_XATTR`] if it needs one.
    pub fn add(&mut self, clone: Clone) -> Option<Vec<u8>> {
        let overlap = self.newest.as_mut().and_then(Clone::hand_over_overlap);
        self.push(clone);
        overlap
    }

    fn push(&mut self, clone: Clone) {
        if let Some(previous) = self.newest.replace(clone) {
            let unshared_bytes = previous.unshared_bytes();
            self.older_unshared_bytes = self.older_unshared_bytes.saturating_add(unshared_bytes);
            previous.pack(&mut self.older);
        }
    }

    /// The same list with other clones, of which the last has its overlap here.
    pub fn with(&self, clones: impl IntoIterator<Item = Clone>) -> Self {
        let mut list = Self { seq: self.seq, ..Self::default() };
        clones.into_iter().for_each(|clone| list.push(clone));
        list
    }

    /// The same list without some clones. One that loses its newer neighbour has no overlap left.
    pub fn without(&self, is_gone: impl Fn(u64) -> bool) -> Self {
        let mut kept: Vec<Clone> = Vec::new();
        for clone in self.iter() {
            if !is_gone(clone.id) {
                kept.push(clone);
            } else if let Some(older) = kept.last_mut() {
                older.overlap = Overlap::here(&Ranges::default());
            }
        }
        self.with(kept)
    }

    pub fn at(&self, snap: u64) -> At {
        if snap > self.seq {
            return At::Head;
        }
        match self.iter().find(|clone| clone.id >= snap) {
            Some(clone) if clone.snaps.last().is_some_and(|first| *first <= snap) => {
                At::Clone(clone.id)
            }
            _ => At::Nothing,
        }
    }

    /// Bytes of the clones that the next newer clone, or the head, does not have too. Holes are included.
    pub fn unshared_bytes(&self) -> u64 {
        self.older_unshared_bytes
            .saturating_add(self.newest.as_ref().map_or(0, Clone::unshared_bytes))
    }

    /// Notes that these bytes of the head are not what the newest clone has. Returns whether some of them were.
    pub fn note_changed(&mut self, changed: &Ranges) -> bool {
        let Some(Clone { overlap: Overlap::Here(ranges), .. }) = &mut self.newest else {
            return false;
        };
        let before = ranges.bytes();
        ranges.subtract(changed);
        ranges.bytes() != before
    }
}

impl Encode for Clones {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, FORMAT_PACKED, FORMAT_PACKED, |out| {
            self.seq.encode(out);
            if let Some(newest) = &self.newest {
                put_varint(self.older_unshared_bytes, out);
                newest.pack(out);
                out.extend_from_slice(&self.older);
            }
        });
    }
}

impl Decode for Clones {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (format, mut r) = r.versioned("clones of an object", FORMAT_PACKED)?;
        let mut list = Self { seq: r.u64()?, ..Self::default() };
        if format < FORMAT_PACKED {
            for _ in 0..r.count("clones", 24)? {
                let (id, size, snaps) = (r.u64()?, r.u64()?, r.get()?);
                list.push(Clone { id, size, snaps, overlap: Overlap::here(&r.get()?) });
            }
        } else if !r.is_empty() {
            list.older_unshared_bytes = varint(&mut r)?;
            list.newest = Some(Clone::unpack(&mut r)?);
            list.older = r.rest().to_vec();
            // A write sends these bytes to every replica, so it must not pass damage on.
            while !r.is_empty() {
                Clone::skip(&mut r)?;
            }
        }
        Ok(list)
    }
}
