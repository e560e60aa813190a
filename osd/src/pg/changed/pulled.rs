//! What a peering primary learns about the writes that it has missed, from the parts of objects that it pulls.
//!
//! Log entries do not name blocks. Without this, a replica that has missed the same writes would get their objects in full.

use bytes::Bytes;
use messenger::messages::peer::{Change, Chunk};
use std::collections::BTreeMap;
use types::HObject;

#[derive(Debug, Clone, Default)]
struct Object {
    /// Changes that touch the same parts as the chunks so far.
    changes: Vec<Change>,
    /// The last chunk has arrived, so these are all the parts that the sender knows to have changed.
    is_complete: bool,
}

/// The objects that arrive as changes to their old contents.
#[derive(Debug, Clone, Default)]
pub struct Pulled(BTreeMap<HObject, Object>);

impl Pulled {
    /// Records a chunk. The chunks of each transfer must be passed in order.
    pub fn note(&mut self, name: &HObject, chunk: &Chunk) {
        if self.changes(name).is_some() {
            return;
        }
        let holes = chunk.kept_holes();
        if holes.is_some() {
            let mut changes = vec![Change::Truncate { size: chunk.size }];
            changes.extend(chunk.keys_follow.then(|| Change::OmapRemove { keys: Vec::new() }));
            self.0.insert(name.clone(), Object { changes, is_complete: false });
        } else if chunk.first {
            self.0.remove(name);
        }
        let Some(Object { changes, is_complete }) = self.0.get_mut(name) else { return };
        let all = chunk.parts.is_empty().then_some((chunk.offset, chunk.data.len() as u64));
        let ranges =
            [&chunk.parts, &chunk.lost, holes.unwrap_or_default()].concat().into_iter().chain(all);
        changes.extend(ranges.map(|(offset, len)| Change::Zero { offset, len }));
        let copy = |key: &Bytes| Bytes::copy_from_slice(key);
        for (first, last) in &chunk.omap_gone {
            changes.push(Change::OmapRemoveRange { first: copy(first), last: copy(last) });
        }
        let lost = chunk.lost_values.iter().map(|lost| &lost.name);
        let keys: Vec<Bytes> =
            chunk.omap.iter().map(|(key, _)| key).chain(lost).map(copy).collect();
        changes.extend((!keys.is_empty()).then_some(Change::OmapRemove { keys }));
        *is_complete = chunk.last;
    }

    /// Changes that touch all that the missed writes to this object have touched, if those are known.
    pub(super) fn changes(&self, name: &HObject) -> Option<&[Change]> {
        self.0.get(name).filter(|object| object.is_complete).map(|object| &object.changes[..])
    }

    pub(super) fn objects(&self) -> impl Iterator<Item = (&HObject, &[Change])> {
        self.0.keys().filter_map(|name| Some((name, self.changes(name)?)))
    }
}
