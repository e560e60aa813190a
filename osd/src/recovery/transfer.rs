//! One object in flight to another OSD, and the chunks that it is cut into: attributes first, then omap, then data.
//!
//! If the other OSD has an older version of the object, only what has changed since is sent (`pg/changed.rs`).

use super::BLOCK;
use super::lost_values::ValueCheck;
use super::sharing::{self, Offer};
use crate::context::faults::Lost;
use crate::ops::info::is_client_xattr;
use crate::pg::Pg;
use crate::pg::changed::{Keys, Parts};
use bytes::Bytes;
use messenger::messages::peer::Chunk;
use seastore::{Miss, Store, ValueKey, ValueKind};
use std::collections::VecDeque;
use std::ops::Range;
use types::bound::Bound;
use types::{HObject, OsdId, SnapId};

/// Unchanged data that are read with what has changed on both sides of them, at most.
const GAP_BYTES_MAX: u64 = 64 << 10;

/// Omap pairs of one chunk, and about how many bytes of them.
const CHUNK_PAIRS: Bound = Bound { name: "osd.push_omap_pairs", value: 1000, least: 2 };

const CHUNK_OMAP_BYTES: Bound = Bound { name: "osd.push_omap_bytes", value: 1 << 20, least: 32 };

/// The bytes of clients' xattrs in one chunk, unless it has only one. All xattrs of an object may not fit in a message.
const CHUNK_XATTR_BYTES: Bound = Bound { name: "osd.push_xattr_bytes", value: 1 << 20, least: 4 };

/// The version of which the member has the object, if it does.
pub type Base = Option<u64>;

/// Whether the first chunk may offer to make the object from a clone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Sharing {
    /// It may, and what would be sent with that offer has not been read.
    #[default]
    Unchecked,
    On,
    /// Some of that cannot be read. An outdated head may still be offered, because it stays as it
    /// is.
    Off,
    /// The receiver has declined an offer.
    Declined,
}

/// An object that this OSD is sending.
#[derive(Debug, Default)]
pub struct Transfer {
    /// The number of the current chunk.
    pub seq: u64,
    base: Base,
    /// The head of the log when the transfer began.
    pub began_at: u64,
    pub sharing: Sharing,
    /// Something has been sent as lost.
    pub has_losses: bool,
    /// What is sent; `None`: everything.
    parts: Option<Parts>,
    /// The member keeps what it has of the rest.
    pub keeps: bool,
    /// The first chunk offers this, and the member has yet to say whether it begins so.
    offer: Option<Offer>,
    pub values: ValueCheck,
    pub size: u64,
    pub offset: u64,
    /// The names of the xattrs that did not fit in the first chunk and are yet to be sent.
    xattrs_left: VecDeque<Bytes>,
    /// The whole omap is sent, and its end has not been reached.
    has_omap_left: bool,
    /// The last omap key that was sent, which may be the empty key.
    omap_after: Option<Bytes>,
    /// The pairs of the next chunk that are kept across a miss, and the head of the log at which they are valid.
    omap_read: (Vec<(Bytes, Bytes)>, u64),
    /// Changed omap keys that are yet to be sent, to a member that keeps the others.
    keys: Option<Box<Keys>>,
    pub sent: Option<Chunk>,
    /// The first chunk, with everything but omap and data, has been made.
    begun: bool,
    /// The object was written after the last chunk was sent.
    pub outdated: bool,
    /// So were data of the next chunk, which are being read.
    pub overtaken: bool,
    /// Data or omap of the next chunk, bytes.
    pub chunk_bytes: u64,
}

impl Transfer {
    pub fn new(seq: u64, base: Base, began_at: u64, chunk_bytes: u64, sharing: Sharing) -> Self {
        Self { seq, base, began_at, chunk_bytes, sharing, ..Self::default() }
    }

    /// Makes the next chunk if it has only metadata. Returns `None` if data has to be read for it.
    pub fn metadata_chunk(
        &mut self,
        store: &Store,
        pg: &Pg,
        (to, object): (OsdId, &HObject),
    ) -> Option<Result<Chunk, Miss>> {
        if !self.begun {
            self.parts = self.base.and_then(|base| pg.local.changed().parts(object, base));
            let from_head = self.base.and_then(|base| sharing::from_head(pg, to, object, base));
            let from_head = from_head.filter(|_| self.sharing != Sharing::Declined);
            Some(first_chunk(store, object, self, from_head))
        } else if !self.xattrs_left.is_empty() {
            Some(xattrs_chunk(store, object, self))
        } else if self.keys.is_some() {
            Some(keys_chunk(store, object, self))
        } else {
            self.has_omap_left.then(|| omap_chunk(store, pg, object, self))
        }
    }

    /// Whether the first chunk offers a clone, and what would be sent with that has not been read.
    pub fn has_unchecked_offer(&self) -> bool {
        let clone = self.offer.as_ref().and_then(|offer| offer.beginning.clone.as_ref());
        self.sharing == Sharing::Unchecked && clone.is_some_and(|(snap, _)| *snap != SnapId::HEAD)
    }

    /// What would be sent if the receiver took the offer.
    pub fn take_offered_parts(&mut self) -> Parts {
        self.offer.take().expect("the first chunk has an offer").parts
    }

    pub fn take_back_first_chunk(&mut self, sharing: Sharing) {
        let (values, has_losses) = (std::mem::take(&mut self.values), self.has_losses);
        let new = Self::new(self.seq, self.base, self.began_at, self.chunk_bytes, sharing);
        *self = Self { values, has_losses, ..new };
    }

    /// Whether the holes would be sent as zeros if the receiver declined the offer of a clone.
    pub fn needs_offer(&self) -> bool {
        !self.keeps
            && self
                .offer
                .as_ref()
                .is_some_and(|offer| offer.is_sparse && offer.beginning.clone.is_some())
    }

    /// Moves on from the chunk in flight, and returns it. With `begun` the receiver has taken the
    /// offer.
    pub fn on_stored(&mut self, begun: bool, bytes_max: u64) -> Chunk {
        if let Some(offer) = self.offer.take().filter(|_| begun) {
            (self.parts, self.keeps) = (Some(offer.parts), false);
        }
        self.seq += 1;
        self.chunk_bytes = self.chunk_bytes.min(bytes_max);
        self.sent.take().expect("a chunk is in flight")
    }

    /// Returns the range to read for the next chunk, which is empty if no data are left. It ends
    /// before the next of the `lost` blocks, or is that block.
    pub fn begin_data_chunk(&mut self, lost: &[u64]) -> Range<u64> {
        self.overtaken = false;
        if self.is_at_end() {
            return self.offset..self.offset;
        }

        self.look_for_parts();
        if let Some(next) = lost.iter().find(|offset| **offset >= self.offset) {
            self.chunk_bytes = self.chunk_bytes.min(BLOCK.max(next - self.offset));
        }
        self.offset..self.offset + self.chunk_bytes
    }

    /// Whether the block at `offset` is to be sent, and is not only read with its neighbours.
    pub fn sends(&self, offset: u64) -> bool {
        self.parts.as_ref().is_none_or(|parts| parts.next(offset, offset + BLOCK).is_some())
    }

    pub fn data_chunk(&self, data: Bytes) -> Chunk {
        let mut chunk = Chunk { offset: self.offset, data, ..Chunk::default() };
        if let Some(parts) = &self.parts {
            keep_parts(&mut chunk, parts);
        }
        chunk
    }

    /// The chunk that reports the next block of an object of this size as lost.
    pub fn lost_chunk(&self, lost: &Lost, size: u64) -> Chunk {
        let (offset, len) = (self.offset, BLOCK.min(size.saturating_sub(self.offset)));
        let lost_checksum = lost.error.checksum().filter(|_| len > 0);
        Chunk { offset, lost: vec![(offset, len)], lost_checksum, ..Chunk::default() }
    }

    /// Makes `chunk`, which covers `len` bytes, the one in flight.
    pub fn end_data_chunk(&mut self, chunk: Chunk, len: u64, next_bytes: u64) {
        (self.offset, self.chunk_bytes) = (self.offset + len, next_bytes);
        self.sent = Some(Chunk { last: self.is_at_end(), ..chunk });
    }

    fn has_metadata_left(&self) -> bool {
        !self.xattrs_left.is_empty() || self.keys.is_some() || self.has_omap_left
    }

    /// About how much the next chunk reads.
    pub fn next_bytes(&mut self) -> u64 {
        if self.has_metadata_left() {
            return self.chunk_bytes;
        }
        self.look_for_parts();
        self.chunk_bytes.min(self.size.saturating_sub(self.offset))
    }

    /// No data are left to be sent.
    fn is_at_end(&self) -> bool {
        match &self.parts {
            Some(parts) => parts.next(self.offset, self.size).is_none(),
            None => self.offset >= self.size,
        }
    }

    /// Goes to what has changed next, and to the end of what lies close behind it.
    fn look_for_parts(&mut self) {
        let Some(parts) = &self.parts else { return };
        let Some((offset, mut end)) = parts.next(self.offset, self.size) else { return };
        let most = (offset + self.chunk_bytes).min(self.size);
        while end < most
            && let Some((next, behind)) = parts.next(end, most)
            && next - end <= GAP_BYTES_MAX
        {
            end = behind;
        }
        (self.offset, self.chunk_bytes) = (offset, end.min(most) - offset);
    }

    /// Notes that a client has changed these ranges of the object.
    pub fn note_written(&mut self, ranges: &[Range<u64>]) {
        self.outdated = true;
        let end = self.offset.saturating_add(self.chunk_bytes);
        self.overtaken |= ranges.iter().any(|range| range.start < end && range.end > self.offset);
    }
}

/// Leaves only these parts of the data of `chunk`.
fn keep_parts(chunk: &mut Chunk, parts: &Parts) {
    let (start, end) = (chunk.offset, chunk.offset + chunk.data.len() as u64);
    let mut from = start;
    while let Some((offset, behind)) = parts.next(from, end) {
        chunk.parts.push((offset, behind - offset));
        from = behind;
    }
    let of = |(offset, len): &(u64, u64)| {
        let at = (offset - start) as usize;
        chunk.data.slice(at..at + *len as usize)
    };
    chunk.data = match &chunk.parts[..] {
        [one] => of(one),
        parts => parts.iter().map(of).collect::<Vec<_>>().concat().into(),
    };
}

/// Size, xattrs and omap header; all of an object that is missing or empty. Of one that the member has, what
/// is not in the changed parts of its data stays.
fn first_chunk(
    store: &Store,
    object: &HObject,
    t: &mut Transfer,
    from_head: Option<Parts>,
) -> Result<Chunk, Miss> {
    let copy = Bytes::copy_from_slice;
    let mut chunk = Chunk { first: true, ..Chunk::default() };
    match store.stat(object)? {
        None => {
            t.parts = None;
            chunk.absent = true;
            chunk.last = true;
        }
        Some(stat) => {
            if stat.large_value_bytes > 0 {
                let parts = t.parts.as_ref();
                chunk.lost_values = t.values.run(store, object, |key| is_sent(key, parts))?;
            }
            chunk.size = stat.size;
            t.xattrs_left = first_xattrs(store, object, &mut chunk)?;
            t.size = stat.size;
            t.keeps = t.parts.is_some();
            chunk.keep = t.keeps;
            t.keys = t.parts.as_mut().and_then(|parts| parts.keys.take());
            chunk.keys_follow = t.keys.is_some();
            chunk.omap_gone = t.keys.iter().flat_map(|keys| keys.ranges.clone()).collect();
            if !chunk.keep || chunk.keys_follow {
                let header = t.values.unless_lost(store.omap_header(object).map(Some))?;
                chunk.omap_header = header.map(copy).unwrap_or_default();
            }
            if !chunk.keep {
                t.has_omap_left = stat.omap_count > 0;
            }
            if stat.size > 0 && !chunk.keys_follow && !(t.keeps && sharing::has_omap(&stat)) {
                let kept = t.base.zip(t.parts.as_ref());
                let uses_clones = matches!(t.sharing, Sharing::Unchecked | Sharing::On);
                t.offer = sharing::find(store, object, &stat, kept, from_head, uses_clones)?;
                chunk.beginning = t.offer.as_ref().map(|offer| Box::new(offer.beginning.clone()));
            }
            chunk.last = !t.has_metadata_left() && t.offer.is_none() && t.is_at_end();
        }
    }
    t.begun = true;
    Ok(chunk)
}

/// Whether a push of these `parts`, or of everything, has this value.
fn is_sent(key: &ValueKey, parts: Option<&Parts>) -> bool {
    let Some(Parts { keys, .. }) = parts else { return true };
    match key.kind {
        ValueKind::Xattr => true,
        ValueKind::OmapHeader => keys.is_some(),
        ValueKind::OmapValue => keys.as_ref().is_some_and(|keys| keys.single.contains(&key.name)),
    }
}

/// Puts the OSD's own xattrs into the first chunk, and those of clients that fit. Returns the names of the others.
fn first_xattrs(
    store: &Store,
    object: &HObject,
    chunk: &mut Chunk,
) -> Result<VecDeque<Bytes>, Miss> {
    let copy = Bytes::copy_from_slice;
    let (mut names, mut left, mut bytes) = (Vec::new(), VecDeque::new(), 0);
    let is_lost = |name: &[u8]| {
        chunk
            .lost_values
            .iter()
            .any(|lost| lost.kind == ValueKind::Xattr as u8 && lost.name == name)
    };
    store.xattr_lengths(object, &mut |name, len| {
        if is_lost(name) {
            return;
        }
        let len = if is_client_xattr(name) { name.len() + len } else { 0 };
        if CHUNK_XATTR_BYTES.is_exceeded_by(bytes + len) {
            return left.push_back(copy(name));
        }
        bytes += len;
        names.push(copy(name));
    })?;
    if left.is_empty() && chunk.lost_values.is_empty() {
        store.xattrs(object, &mut |name, value| chunk.xattrs.push((copy(name), copy(value))))?;
        return Ok(left);
    }
    for name in names {
        let value = store.xattr(object, &name)?;
        chunk.xattrs.extend(value.map(|value| (name, copy(value))));
    }
    Ok(left)
}

/// The next xattrs that the first chunk has left out, as they are now.
fn xattrs_chunk(store: &Store, object: &HObject, t: &mut Transfer) -> Result<Chunk, Miss> {
    let (mut chunk, mut bytes) = (Chunk::default(), 0);
    while let Some(name) = t.xattrs_left.front() {
        match t.values.unless_lost(store.xattr(object, name)) {
            Err(miss) if chunk.xattrs.is_empty() => return Err(miss),
            Ok(None) => {}
            Ok(Some(value)) if bytes == 0 || bytes + value.len() <= CHUNK_XATTR_BYTES.get() => {
                bytes += name.len() + value.len();
                chunk.xattrs.push((name.clone(), Bytes::copy_from_slice(value)));
            }
            _ => break,
        }
        t.xattrs_left.pop_front();
    }
    chunk.last = !t.has_metadata_left() && t.is_at_end();
    Ok(chunk)
}

/// The next omap pairs. After a miss it continues behind those that it has read, unless the object has changed since.
fn omap_chunk(store: &Store, pg: &Pg, object: &HObject, t: &mut Transfer) -> Result<Chunk, Miss> {
    let (mut omap, as_of) = std::mem::take(&mut t.omap_read);
    if !pg.local.changed().is_as_of(object, as_of) {
        omap.clear();
    }
    let start = omap.last().map(|(key, _)| key.clone());
    let start = start.or_else(|| t.omap_after.clone());
    let (mut bytes, mut more) = (omap.iter().map(|(k, v)| k.len() + v.len()).sum::<usize>(), false);
    let scanned = store.omap_scan(object, start.as_deref(), b"", &mut |k, v| {
        let is_large = CHUNK_OMAP_BYTES.is_exceeded_by(bytes) || bytes as u64 > t.chunk_bytes;
        if CHUNK_PAIRS.is_reached_by(omap.len()) || is_large {
            more = true;
            return false;
        }
        bytes += k.len() + v.len();
        omap.push((Bytes::copy_from_slice(k), Bytes::copy_from_slice(v)));
        true
    });
    let lost = scanned.as_ref().err().and_then(|miss| t.values.lost_name(miss)).cloned();
    if let (Err(miss), None) = (scanned, &lost) {
        t.omap_read = (omap, pg.log().head().version);
        return Err(miss);
    }

    // A lost value ends the chunk, and the next one begins behind it.
    let mut chunk = Chunk { omap, ..Chunk::default() };
    t.has_omap_left = more || lost.is_some();
    t.omap_after = lost.or_else(|| chunk.omap.last().map(|(key, _)| key.clone()));
    chunk.last = !t.has_omap_left && t.size == 0;
    Ok(chunk)
}

/// The next omap keys that have changed: with their values, or as gone.
fn keys_chunk(store: &Store, object: &HObject, t: &mut Transfer) -> Result<Chunk, Miss> {
    let (mut chunk, mut bytes) = (Chunk::default(), 0);
    let Some(keys) = &mut t.keys else { return Ok(chunk) };
    while let Some(key) = keys.single.first().cloned()
        && !CHUNK_OMAP_BYTES.is_reached_by(bytes)
        && (bytes as u64) < t.chunk_bytes
    {
        let count = chunk.omap.len() + chunk.omap_gone.len();
        match store.omap_get(object, &key) {
            Err(miss) if t.values.lost_name(&miss).is_some() => {}
            Err(miss) if count == 0 => return Err(miss),
            Ok(Some(value)) if !CHUNK_PAIRS.is_reached_by(count) => {
                bytes += value.len();
                chunk.omap.push((key, Bytes::copy_from_slice(value)));
            }
            Ok(None) if !CHUNK_PAIRS.is_reached_by(count) => {
                chunk.omap_gone.push((key.clone(), [&key[..], &[0]].concat().into()))
            }
            _ => break,
        }
        keys.single.pop_first();
    }
    t.keys.take_if(|keys| keys.single.is_empty());
    chunk.last = t.keys.is_none() && t.is_at_end();
    Ok(chunk)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::tests::{PG, World};
    use messenger::messages::op::Op;

    /// Each scan of the omap misses after at most three keys.
    #[test]
    fn omap_pairs_that_were_read_before_a_miss_are_kept_until_the_object_changes() {
        let (mut w, mut t) =
            (World::missing(&[0], 1), Transfer::new(0, None, 0, 1 << 20, Sharing::On));
        let object = HObject::head(PG.pool, "", "", "x");
        for value in [1, 2] {
            let pair = |key: u8| (Bytes::from(vec![key]), Bytes::from(vec![value]));
            let pairs: Vec<_> = (1..20).map(pair).collect();
            w.send(value.into(), "x", Op::omap_set_vals(&pairs));
            w.settle();
            // The write may have fetched the omap, which stays for a number of accesses. The read fetches only the onode.
            (0..300).for_each(|_| _ = w.shard.shared.store.exists(&object));
            w.send(10 + u64::from(value), "x", Op::stat());
            w.settle();
            let shared = &w.shard.shared;
            for _ in 0..60 {
                assert!(omap_chunk(&shared.store, &shared.pgs[&PG], &object, &mut t).is_err());
            }
            assert_eq!(t.omap_read.0, pairs);
        }
    }
}
