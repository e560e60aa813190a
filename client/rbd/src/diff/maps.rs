//! What the object maps of an image's states say about a range of its objects.

use super::versions::Difference;
use crate::calls::object_map::{self, Map, State};
use crate::{Cluster, Image};
use messenger::messages::Op;
use objecter::Failure;
use rbd_format::object_map::{
    HEADER_BYTES, ObjectMap, PER_BLOCK, PER_BYTE, Place, checksum_bytes, take_header,
};
use std::ops::Range;
use types::{Reader, SnapId};

/// Parts of maps, which all begin at the object `first`.
pub struct Maps {
    first: u64,
    from: Option<Map>,
    to: Map,
    /// An object exists in this one if it was written, or came or went, after `from`.
    changed: Option<Map>,
}

impl Maps {
    /// Compares a map in memory with the empty image.
    pub fn since_creation(map: &Map, objects: Range<u64>) -> Self {
        let first = objects.start / PER_BYTE * PER_BYTE;
        Self { first, from: None, to: map.part(first..objects.end), changed: None }
    }

    /// Returns `None` if the map of either state, or of a snapshot between them, is missing or damaged.
    pub async fn load<C: Cluster>(
        image: &Image<C>,
        from: Option<SnapId>,
        objects: Range<u64>,
    ) -> Result<Option<Self>, Failure> {
        let blocks = objects.start / PER_BLOCK..objects.end.div_ceil(PER_BLOCK);
        let first = blocks.start * PER_BLOCK;
        let load = |at| load_blocks(image, at, blocks.clone());
        let Some(since) = from else {
            return Ok(load(image.at).await?.map(|to| Self {
                first,
                from: None,
                to,
                changed: None,
            }));
        };
        let Some(from) = load(since).await? else { return Ok(None) };
        let count = objects.end - first;
        let states = vec![0; count.div_ceil(PER_BYTE) as usize];
        let mut changed = Map(ObjectMap { count, states, has_checksums: false });
        let mut last = from.clone();
        let ids = image.snapshots.iter().rev().map(|snapshot| snapshot.info.id);
        // The oldest comes first, because a snapshot that is removed meanwhile passes its changes to the next map.
        for id in ids.filter(|id| since < *id && *id < image.at).chain([image.at]) {
            let Some(map) = load(id).await? else { return Ok(None) };
            let in_either = |range: Range<u64>| !map.lacks(range.clone()) || !last.lacks(range);
            for index in crate::object_map::select(objects.start - first..count, in_either) {
                if map.state(index) != Some(State::ExistsClean) || !exists(&last, index) {
                    changed.set(index, State::Exists);
                }
            }
            last = map;
        }
        Ok(Some(Self { first, from: Some(from), to: last, changed: Some(changed) }))
    }

    /// Whether either state has any of `objects`.
    pub fn has_any(&self, objects: Range<u64>) -> bool {
        let range = objects.start - self.first..objects.end - self.first;
        self.from.iter().chain([&self.to]).any(|map| !map.lacks(range.clone()))
    }

    /// Returns `None` if the object exists and has changed, because maps do not tell in which bytes.
    pub fn difference(&self, object: u64, object_bytes: u64) -> Option<Difference> {
        let index = object - self.first;
        let existed = self.from.as_ref().is_some_and(|from| exists(from, index));
        match (existed, exists(&self.to, index)) {
            (false, false) => Some(Difference::Absent),
            (true, false) => Some(Difference::Removed(object_bytes)),
            (_, true) if self.changed.as_ref().is_none_or(|map| exists(map, index)) => None,
            (_, true) => Some(Difference::NONE),
        }
    }
}

fn exists(map: &Map, index: u64) -> bool {
    map.state(index).is_some_and(|state| state != State::Absent)
}

/// Reads some blocks of a map. Whatever is unexpected about them is left to the class, which reads the whole map.
async fn load_blocks<C: Cluster>(
    image: &Image<C>,
    at: SnapId,
    blocks: Range<u64>,
) -> Result<Option<Map>, Failure> {
    let total = image.object_count(image.snapshot(at).map_or(image.size, |it| it.info.size));
    let objects = blocks.start * PER_BLOCK..total.min(blocks.end * PER_BLOCK);
    let count = objects.end.saturating_sub(objects.start);
    if (1..total).contains(&count) {
        let Place { states, checksums } = Place::of(blocks, total);
        let reads = [0..HEADER_BYTES, states, checksums]
            .map(|range| Op::read(range.start, range.end - range.start));
        if let Ok(reply) = image.pool.read(&object_map::object(&image.id, at), reads.into()).await {
            let [header, states, checksums] = [0, 1, 2].map(|index| reply.output(index).to_bytes());
            if take_header(&mut Reader::new(&header)).is_ok_and(|(found, _)| found == total)
                && states.len() as u64 == count.div_ceil(PER_BYTE)
                && checksums == checksum_bytes(&states)
            {
                return Ok(Some(Map(ObjectMap {
                    count,
                    states: states.into(),
                    has_checksums: false,
                })));
            }
        }
    }
    Ok(image.load_map(at).await?.filter(|map| map.count() >= total).map(|map| map.part(objects)))
}
