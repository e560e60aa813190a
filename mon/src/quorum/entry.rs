//! What the log holds: sets of changes to the monitors' state.

use crate::kv::{self, KvMap};
use bytes::Bytes;
use omnipaxos::storage::NoSnapshot;
use types::enc::{Encode, Reader, Result, put_blob};
use types::node::KvChange;

/// One entry, in its valid encoding. Copies and messages share the bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry(Bytes);

impl omnipaxos::storage::Entry for Entry {
    type Snapshot = NoSnapshot;
}

impl Entry {
    pub fn new(changes: &[KvChange]) -> Self {
        let mut out = (changes.len() as u32).to_vec();
        for change in changes {
            match change {
                KvChange::Put { key, value } => encode_put(&mut out, key, value),
                KvChange::Delete { key } => {
                    false.encode(&mut out);
                    put_blob(&mut out, key);
                }
            }
        }
        out.shrink_to_fit();
        Self(out.into())
    }

    pub fn from_bytes(bytes: Bytes) -> Result<Self> {
        decode_changes(&bytes)?;
        Ok(Self(bytes))
    }

    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    pub fn changes(&self) -> Vec<KvChange> {
        decode_changes(&self.0).expect("an entry is checked when it is made")
    }
}

pub(crate) fn encode_put(out: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    true.encode(out);
    put_blob(out, key);
    put_blob(out, value);
}

/// The bytes that [`encode_put`] appends.
pub(crate) fn put_size(key: &[u8], value: &[u8]) -> usize {
    size_of::<bool>() + 2 * size_of::<u32>() + key.len() + value.len()
}

fn decode_changes(bytes: &[u8]) -> Result<Vec<KvChange>> {
    let mut r = Reader::new(bytes);
    let count = r.count("changes of a log entry", 5)?;
    let changes = (0..count).map(|_| decode_change(&mut r)).collect::<Result<_>>()?;
    r.finish("log entry")?;
    Ok(changes)
}

pub(crate) fn decode_change(r: &mut Reader<'_>) -> Result<KvChange> {
    let is_put = r.bool()?;
    let key = r.blob()?.to_vec();
    Ok(match is_put {
        true => KvChange::Put { key, value: r.blob()?.to_vec() },
        false => KvChange::Delete { key },
    })
}

/// Index of the last entry that a state contains.
pub(crate) fn committed_in(state: &KvMap) -> u64 {
    state
        .get(&kv::key("log", "committed"))
        .and_then(|v| v.as_slice().try_into().ok())
        .map_or(0, u64::from_le_bytes)
}

/// The index for which an entry was proposed: its last change says it.
pub(crate) fn index_of(changes: &[KvChange]) -> Option<u64> {
    let KvChange::Put { key, value } = changes.last()? else { return None };
    let index = u64::from_le_bytes(value.as_slice().try_into().ok()?);
    (*key == kv::key("log", "committed")).then_some(index)
}

pub(crate) fn committed_change(index: u64) -> KvChange {
    kv::put("log", "committed", index.to_le_bytes().to_vec())
}
