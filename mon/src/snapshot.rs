//! A snapshot is the committed state at one index, with the decided entries of its configuration. A monitor that is new or
//! has missed a configuration starts from one.
//!
//! It is encoded like a log entry, and travels in parts. Neither end holds all the encoded bytes, and the sender does not
//! copy its state, so a large store costs the sender no long turn.

use crate::kv::KvMap;
use crate::quorum::entry::{decode_change, encode_put, put_size};
use bytes::Bytes;
use messenger::messages::quorum::StatePart;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use types::DecodeError;
use types::bound::Bound;
use types::enc::{Encode, Reader};
use types::node::KvChange;

/// The size of one part of a snapshot, or of a long message of the log. Heartbeats wait behind one part, and
/// must return within their round also on a slow link.
pub const PART_BYTES: Bound = Bound { name: "mon.part_bytes", value: 256 << 10, least: 2 << 10 };

/// A snapshot that is being read from a state which goes on changing.
pub struct Outgoing {
    config: u32,
    committed: u64,
    total: u64,
    offset: u64,
    /// The last key of the state that has been encoded.
    cursor: Vec<u8>,
    /// The original values of the later keys that have changed. `None` if the key did not exist.
    originals: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// The pairs that follow those of the state.
    records: VecDeque<(Vec<u8>, Bytes)>,
    /// The encoded bytes from `offset` on.
    unsent: Vec<u8>,
}

impl Outgoing {
    pub fn new(config: u32, committed: u64, state: &KvMap, records: Vec<(Vec<u8>, Bytes)>) -> Self {
        let unsent = ((state.len() + records.len()) as u32).to_vec();
        let of_state: usize = state.iter().map(|(key, value)| put_size(key, value)).sum();
        let of_records: usize = records.iter().map(|(key, value)| put_size(key, value)).sum();
        Self {
            config,
            committed,
            total: (unsent.len() + of_state + of_records) as u64,
            offset: 0,
            cursor: Vec::new(),
            originals: BTreeMap::new(),
            records: records.into(),
            unsent,
        }
    }

    /// Where the next part begins.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Must be called before each change of the state.
    pub fn preserve(&mut self, state: &KvMap, key: &[u8]) {
        if *key > *self.cursor {
            self.originals.entry(key.to_owned()).or_insert_with(|| state.get(key).cloned());
        }
    }

    pub fn next_part(&mut self, state: &KvMap, bytes_max: usize) -> StatePart {
        while self.unsent.len() < bytes_max && self.encode_next(state) {}
        let rest = self.unsent.split_off(self.unsent.len().min(bytes_max));
        let bytes = Bytes::from(std::mem::replace(&mut self.unsent, rest));
        let Self { config, committed, total, offset, .. } = *self;
        self.offset += bytes.len() as u64;
        StatePart { config, committed, offset, total, bytes }
    }

    /// Advances by one key, and returns whether there was one.
    fn encode_next(&mut self, state: &KvMap) -> bool {
        let current = state.range::<Vec<u8>, _>((Excluded(&self.cursor), Unbounded)).next();
        if let Some(original) = self.originals.first_entry()
            && current.is_none_or(|(key, _)| original.key() <= key)
        {
            let (key, value) = original.remove_entry();
            if let Some(value) = value {
                encode_put(&mut self.unsent, &key, &value);
            }
            self.cursor = key;
        } else if let Some((key, value)) = current {
            encode_put(&mut self.unsent, key, value);
            self.cursor.clone_from(key);
        } else if let Some((key, value)) = self.records.pop_front() {
            encode_put(&mut self.unsent, &key, &value);
        } else {
            return false;
        }
        true
    }
}

/// A snapshot that is being received.
#[derive(Default)]
pub struct Incoming {
    /// The index and the size that the first part has named.
    identity: Option<(u64, u64)>,
    offset: u64,
    /// The pairs that have yet to be decoded, once their number has arrived.
    missing: Option<u32>,
    undecoded: Vec<u8>,
    store: KvMap,
}

impl Incoming {
    /// Where the next part must begin.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Takes the next part, and with the last one returns the contents. Fails on a part of another snapshot.
    pub fn add(&mut self, part: &StatePart) -> Result<Option<KvMap>, DecodeError> {
        let identity = (part.committed, part.total);
        if *self.identity.get_or_insert(identity) != identity {
            return Err(DecodeError::Invalid {
                what: "index of a snapshot",
                value: part.committed,
            });
        }
        if part.offset != self.offset {
            return Err(DecodeError::Invalid { what: "offset in a snapshot", value: part.offset });
        }
        self.offset += part.bytes.len() as u64;
        match self.decode(&part.bytes) {
            Err(DecodeError::Truncated { .. }) if self.offset < part.total => Ok(None),
            result => result.map(Some),
        }
    }

    /// Decodes as many pairs as have arrived.
    fn decode(&mut self, bytes: &[u8]) -> Result<KvMap, DecodeError> {
        self.undecoded.extend_from_slice(bytes);
        let mut r = Reader::new(&self.undecoded);
        let mut missing = self.missing.map_or_else(|| r.u32(), Ok)?;
        while missing > 0 {
            let decoded = r.pos();
            match decode_change(&mut r) {
                Ok(KvChange::Put { key, value }) => self.store.insert(key, value),
                Ok(KvChange::Delete { key }) => self.store.remove(&key),
                Err(e) => {
                    self.undecoded.drain(..decoded);
                    self.missing = Some(missing);
                    return Err(e);
                }
            };
            missing -= 1;
        }
        r.finish("snapshot")?;
        Ok(std::mem::take(&mut self.store))
    }
}

/// Returns the contents of a snapshot that has arrived in one piece.
pub fn decode(snapshot: &[u8]) -> Result<KvMap, DecodeError> {
    Incoming::default().decode(snapshot)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> KvMap {
        (1..20).map(|number| (vec![2 * number], vec![number; number.into()])).collect()
    }

    #[test]
    fn a_snapshot_is_of_its_beginning_while_the_state_changes() {
        for part_bytes in 1..60 {
            let mut state = state();
            let mut expected = state.clone();
            expected.insert(vec![99], vec![7; 70]);
            let mut outgoing = Outgoing::new(1, 1, &state, vec![(vec![99], vec![7; 70].into())]);
            let mut incoming = Incoming::default();
            let received = (0..1000).find_map(|step: usize| {
                let key = vec![(step * 17 % 47) as u8];
                outgoing.preserve(&state, &key);
                match step % 3 {
                    0 => state.remove(&key),
                    _ => state.insert(key, vec![0; step % 9]),
                };
                let part = outgoing.next_part(&state, part_bytes);
                assert!(part.bytes.len() <= part_bytes && outgoing.unsent.len() < 80);
                incoming.add(&part).unwrap()
            });
            assert_eq!(received, Some(expected), "parts of {part_bytes} bytes");
            assert_eq!(outgoing.offset, outgoing.total);
        }
    }

    #[test]
    fn parts_of_two_snapshots_are_not_joined() {
        let state = state();
        let [mut first, mut second] = [1, 2].map(|at| Outgoing::new(1, at, &state, Vec::new()));
        let mut incoming = Incoming::default();
        assert_eq!(incoming.add(&first.next_part(&state, 10)), Ok(None));
        second.next_part(&state, 10);
        assert!(incoming.add(&second.next_part(&state, 10)).is_err());
    }
}
