//! Object maps, which record for each data object whether it exists. Methods take and return a map
//! in its stored encoding (Ceph's `BitVector<2>`).

use super::{Call, change, input, read};
use bytes::Bytes;
use messenger::messages::Op;
use rbd_format::object_map::{ObjectMap, PER_BLOCK, PER_BYTE, Place, checksum_bytes};
use std::ops::Range;
use types::enc;
use types::{Decode, Encode, Reader, SnapId};

/// The state of one data object in a map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It does not exist, so clients need not read it.
    Absent = 0,
    /// It exists, and with fast-diff it has been written since the last snapshot.
    Exists = 1,
    /// It may or may not exist, for example because it is about to be removed.
    Pending = 2,
    /// It exists, and has not been written since the last snapshot.
    ExistsClean = 3,
}

/// The states of all data objects of an image or of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Map(pub(crate) ObjectMap);

impl Map {
    /// Decodes the output of [`load`], without verifying its checksums again.
    pub fn from_answer(answer: &Rest) -> enc::Result<Self> {
        ObjectMap::decode_unchecked(&mut Reader::new(&answer.0)).map(Self)
    }

    /// The state of an object, or `None` beyond the end of the map.
    pub fn state(&self, object: u64) -> Option<State> {
        const STATES: [State; 4] =
            [State::Absent, State::Exists, State::Pending, State::ExistsClean];
        self.0.get(object).map(|bits| STATES[usize::from(bits)])
    }

    /// Whether all of `objects` are absent, or beyond the end of the map.
    pub(crate) fn lacks(&self, objects: Range<u64>) -> bool {
        let end = objects.end.min(self.count());
        let bytes = (objects.start.min(end) / PER_BYTE) as usize..end.div_ceil(PER_BYTE) as usize;
        types::is_zero(&self.0.states[bytes])
            || (objects.start..end).all(|object| self.state(object) == Some(State::Absent))
    }

    /// The first pending object from `from` on.
    pub(crate) fn next_pending(&self, from: u64) -> Option<u64> {
        let bytes = (from / PER_BYTE..).zip(self.0.states.get((from / PER_BYTE) as usize..)?);
        let with_pending =
            bytes.filter(|(_, states)| **states & !(**states << 1) & 0b1010_1010 != 0);
        with_pending
            .flat_map(|(byte, _)| from.max(byte * PER_BYTE)..(byte + 1) * PER_BYTE)
            .find(|object| self.state(*object) == Some(State::Pending))
    }

    /// The map of only `objects`, whose start is a multiple of [`PER_BYTE`].
    pub(crate) fn part(&self, objects: Range<u64>) -> Self {
        let count = objects.end.min(self.count()).saturating_sub(objects.start);
        let rest = self.0.states.get((objects.start / PER_BYTE) as usize..).unwrap_or_default();
        let states = rest[..count.div_ceil(PER_BYTE) as usize].into();
        Self(ObjectMap { count, states, has_checksums: false })
    }

    pub(crate) fn set(&mut self, object: u64, state: State) {
        self.0.set(object, state as u8);
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.count
    }
}

/// The whole output of a method, undecoded.
#[derive(Debug, Clone)]
pub struct Rest(pub Bytes);
impl Decode for Rest {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        Ok(Self(Bytes::copy_from_slice(r.rest())))
    }
}

/// The object that has the map of an image, or of one of its snapshots.
pub fn object(image_id: &str, at: SnapId) -> String {
    match at {
        SnapId::HEAD => format!("rbd_object_map.{image_id}"),
        SnapId(id) => format!("rbd_object_map.{image_id}.{id:016x}"),
    }
}

/// Reads a map, for [`Map::from_answer`].
pub fn load() -> Call<Rest> {
    read("object_map_load", input![])
}

/// Replaces a map with an encoded one.
pub fn save(map: &[u8]) -> Op {
    change("object_map_save", map.to_vec())
}
/// Replaces a map, in whatever state it is, with one of `count` objects that are all [`State::Pending`].
pub(crate) fn write_pending(count: u64) -> Op {
    let mut states = vec![State::Pending as u8 * 0b0101_0101; count.div_ceil(PER_BYTE) as usize];
    if let Some(last) = states.last_mut() {
        *last <<= 2 * (count.next_multiple_of(PER_BYTE) - count);
    }
    Op::write_full(ObjectMap { count, states, has_checksums: true }.to_vec().into())
}

/// Resizes a map to `count` objects. New objects get `state`, and those that are cut off must have
/// it.
pub fn resize(count: u64, state: State) -> Op {
    change("object_map_resize", input![count, state as u8])
}

/// Sets the objects in `first..end` to `to`: all of them, or only those in the state `from`.
pub fn update(first: u64, end: u64, to: State, from: Option<State>) -> Op {
    change("object_map_update", input![first, end, to as u8, from.map(|state| state as u8)])
}
/// Makes absent objects pending. Ceph and Kermes 0.5.0, whose diffs could then miss a write, fail with EOPNOTSUPP.
pub(crate) fn mark_ahead(objects: &Range<u64>) -> Op {
    let (to, from) = (State::Pending as u8, Some(State::Absent as u8));
    change("object_map_mark_ahead", input![objects.start, objects.end, to, from])
}
/// Several updates, in ascending order. Ceph and Kermes 0.4.0 fail with EOPNOTSUPP.
pub(crate) fn update_ranges(ranges: &[(Range<u64>, State)]) -> Op {
    let encoded =
        ranges.iter().flat_map(|(objects, to)| input![objects.start, objects.end, *to as u8]);
    change("object_map_update_ranges", encoded.collect())
}
/// Replaces a map, in whatever state it is.
pub(crate) fn write(map: Map) -> Op {
    Op::write_full(ObjectMap { has_checksums: true, ..map.0 }.to_vec().into())
}
/// Overwrites these ascending blocks of a stored map that has the size of `map`, and their checksums.
pub(crate) fn write_blocks(map: &Map, blocks: &[u64]) -> Vec<Op> {
    let writes = blocks.chunk_by(|a, b| a + 1 == *b).flat_map(|run| {
        let run = run[0]..run[0] + run.len() as u64;
        let states = map.part(run.start * PER_BLOCK..run.end * PER_BLOCK).0.states;
        let place = Place::of(run, map.count());
        [
            Op::write(place.checksums.start, checksum_bytes(&states).into()),
            Op::write(place.states.start, states.into()),
        ]
    });
    writes.collect()
}

/// Changes each [`State::Exists`] to [`State::ExistsClean`], after a snapshot was taken.
pub fn add_snapshot() -> Op {
    change("object_map_snap_add", input![])
}

/// Merges the encoded `map` of a snapshot that is being removed into the next newer map, so that
/// the objects that had changed in it count as changed there.
pub fn remove_snapshot(map: &[u8]) -> Op {
    change("object_map_snap_remove", map.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_map_says_what_there_is() {
        // 14 bytes of header; five objects.
        let mut bytes = vec![14, 0, 0, 0, 1, 1, 8, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0];
        bytes.extend([0b0100_1011, 0b0100_0000, 0, 0, 0, 0]);
        let mut map = Map::from_answer(&Rest(bytes.clone().into())).unwrap();
        let states: Vec<Option<State>> = (0..6).map(|object| map.state(object)).collect();
        let some =
            [State::Exists, State::Absent, State::Pending, State::ExistsClean, State::Exists];
        assert_eq!(states[..5], some.map(Some));
        assert_eq!(states[5], None);
        [1, 9].into_iter().for_each(|object| map.set(object, State::Pending));
        assert_eq!([0, 1, 9].map(|object| map.state(object)), [states[0], states[2], None]);
        bytes.truncate(19);
        assert!(Map::from_answer(&Rest(bytes.into())).is_err());
    }
}
