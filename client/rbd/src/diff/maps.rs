//! What the object maps of an image's states say about a range of its objects.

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
///
/// They tell only which objects no state has. That an object is listed does not prove that it exists, because clients mark
/// it first. Nor is a clean one unchanged, because librbd's rollback copies that state from a snapshot's map.
pub struct Maps {
    first: u64,
    parts: Vec<Map>,
}

impl Maps {
    /// A part of a map in memory.
    pub fn part_of(map: &Map, objects: Range<u64>) -> Self {
        let first = objects.start / PER_BYTE * PER_BYTE;
        Self { first, parts: vec![map.part(first..objects.end)] }
    }

    /// Loads the maps of both states. Returns `None` if one is missing or damaged.
    pub async fn load<C: Cluster>(
        image: &Image<C>,
        from: Option<SnapId>,
        objects: Range<u64>,
    ) -> Result<Option<Self>, Failure> {
        let blocks = objects.start / PER_BLOCK..objects.end.div_ceil(PER_BLOCK);
        let mut parts = Vec::new();
        for at in from.into_iter().chain([image.at]) {
            let Some(part) = load_blocks(image, at, blocks.clone()).await? else { return Ok(None) };
            parts.push(part);
        }
        Ok(Some(Self { first: blocks.start * PER_BLOCK, parts }))
    }

    /// Makes a map of the objects that the maps record as written after `from`. It is only an estimate.
    pub async fn load_written<C: Cluster>(
        image: &Image<C>,
        from: SnapId,
    ) -> Result<Option<Self>, Failure> {
        let count = image.object_count(image.size);
        let load = |at| load_blocks(image, at, 0..count.div_ceil(PER_BLOCK));
        let Some(mut last) = load(from).await? else { return Ok(None) };
        let states = vec![0; count.div_ceil(PER_BYTE) as usize];
        let mut written = Map(ObjectMap { count, states, has_checksums: false });
        let ids = image.snapshots.iter().rev().map(|snapshot| snapshot.info.id);
        // The oldest comes first, because a snapshot that is removed meanwhile passes its changes to the next map.
        for id in ids.filter(|id| from < *id && *id < image.at).chain([image.at]) {
            let Some(map) = load(id).await? else { return Ok(None) };
            let in_either = |range: Range<u64>| !map.lacks(range.clone()) || !last.lacks(range);
            for object in crate::object_map::select(0..count, in_either) {
                match map.state(object) {
                    Some(State::ExistsClean) if exists(&last, object) => {}
                    state => written.set(object, state.unwrap_or(State::Absent)),
                }
            }
            last = map;
        }
        Ok(Some(Self { first: 0, parts: vec![written] }))
    }

    /// Whether a state may have any of `objects`.
    pub fn has_any(&self, objects: Range<u64>) -> bool {
        let range = objects.start - self.first..objects.end - self.first;
        self.parts.iter().any(|map| !map.lacks(range.clone()))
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
