//! What the log holds: sets of changes to the monitors' state.

use crate::kv::{self, KvMap};
use omnipaxos::storage::NoSnapshot;
use std::rc::Rc;
use types::enc::{Decode, Encode, Reader, Result, put_blob};
use types::node::KvChange;

/// One entry. Copies share the changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry(pub Rc<Vec<KvChange>>);

impl omnipaxos::storage::Entry for Entry {
    type Snapshot = NoSnapshot;
}

impl Encode for Entry {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.0.len() as u32).encode(out);
        for change in self.0.iter() {
            match change {
                KvChange::Put { key, value } => {
                    true.encode(out);
                    put_blob(out, key);
                    put_blob(out, value);
                }
                KvChange::Delete { key } => {
                    false.encode(out);
                    put_blob(out, key);
                }
            }
        }
    }
}

impl Decode for Entry {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let count = r.count("changes of a log entry", 5)?;
        let mut changes = Vec::with_capacity(count);
        for _ in 0..count {
            let is_put = r.bool()?;
            let key = r.blob()?.to_vec();
            changes.push(match is_put {
                true => KvChange::Put { key, value: r.blob()?.to_vec() },
                false => KvChange::Delete { key },
            });
        }
        Ok(Self(Rc::new(changes)))
    }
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
