//! Loads a checkpoint: its root, and then the parts of its tables, in order.
//!
//! Each of them is stored twice. The second copy is read if the first is unusable. A salvaging mount always reads both,
//! so that the check can report a bad second copy too.

use super::tables::{Part, Tables};
use crate::checksum;
use crate::core::Core;
use crate::device::Io;
use crate::event::{BadCopy, CheckpointPart, StoreError, StoreEvent};
use crate::format::anchor::RootPlace;
use crate::root::Root;
use crate::table_log::TableLog;
use bytes::Bytes;
use std::collections::BTreeMap;
use types::node::IoError;

/// The most parts that are in flight, or wait for an earlier one.
const PARTS_AHEAD: usize = 64;

pub(super) struct CheckpointLoader {
    /// The root, and once that is known, the parts of the tables.
    parts: Vec<Part>,
    /// The numbers of parts that have been requested, and applied.
    requested: usize,
    applied: usize,
    /// The parts between those of which a good copy has arrived.
    arrived: BTreeMap<usize, Bytes>,
    tables: Tables,
    in_flight: usize,
}

impl CheckpointLoader {
    /// Begins to read the root of the checkpoint whose number `core` has.
    pub fn start(core: &mut Core, place: RootPlace) -> Self {
        let mut this = Self {
            parts: vec![Part::Root(place)],
            requested: 0,
            applied: 0,
            arrived: BTreeMap::new(),
            tables: Tables::default(),
            in_flight: 0,
        };
        this.request_parts(core);
        this
    }

    /// Takes the result of a read. Returns whether the whole checkpoint is now in `core`.
    pub fn on_read(
        &mut self,
        core: &mut Core,
        index: usize,
        read: Result<Bytes, IoError>,
    ) -> Result<bool, StoreError> {
        self.in_flight -= 1;
        let (index, copy) = (index / 2, index % 2);
        let part = self.parts[index];
        match read {
            Ok(bytes) if checksum::matches(&bytes, part.checksum()) => {
                self.arrived.extend((index >= self.applied).then_some((index, bytes)));
            }
            bad => {
                record_bad_copy(core, part, copy, bad.err())?;
                if copy == 0 && !core.config.salvage {
                    self.read(core, index, 1);
                }
            }
        }

        while let Some(bytes) = self.arrived.remove(&self.applied) {
            let part = self.parts[self.applied];
            self.apply(core, part, &bytes).ok_or_else(|| corrupt(core, part))?;
            self.applied += 1;
        }
        self.request_parts(core);
        if self.in_flight > 0 {
            return Ok(false);
        }

        let tables = std::mem::take(&mut self.tables);
        tables.install(core, &self.parts).ok_or_else(|| corrupt(core, self.parts[0]))?;
        core.events.extend(core.checkpoint.bad_copies.iter().copied().map(StoreEvent::BadCopy));
        if !core.checkpoint.bad_copies.is_empty() || !core.checkpoint.chunks.is_empty() {
            core.table_log.restate_all();
            core.checkpoint.is_requested = true;
        }
        Ok(true)
    }

    fn request_parts(&mut self, core: &mut Core) {
        while self.requested < self.parts.len().min(self.applied + PARTS_AHEAD) {
            let copies = if core.config.salvage { 2 } else { 1 };
            (0..copies).for_each(|copy| self.read(core, self.requested, copy));
            self.requested += 1;
        }
    }

    fn read(&mut self, core: &mut Core, index: usize, copy: usize) {
        let part = self.parts[index];
        core.read_blocks(Io::Mount { index: 2 * index + copy }, part.addr()[copy], part.blocks());
        self.in_flight += 1;
    }

    /// Returns `None` if the part has its checksum, and contents that cannot be.
    fn apply(&mut self, core: &mut Core, part: Part, bytes: &[u8]) -> Option<()> {
        let Part::Root(place) = part else { return self.tables.apply(core, part, bytes) };
        let root =
            Root::decode(bytes, &core.config.superblock.store_uuid, core.config.shard).ok()?;
        self.parts.extend(root.log.iter().map(|(page, place)| Part::Log(page.id, *place)));
        if let Some(listed) = &root.listed {
            self.parts.extend(listed.chunks.iter().copied().map(Part::Chunk));
            for (number, state) in &listed.segments {
                self.tables.set_segment(core, *number, Some(*state))?;
            }
        }

        let segments = &core.segments;
        let is_segment_start =
            |at: &u32| *at < segments.end() && segments.start(segments.of(*at)) == *at;
        let is_valid = root.checkpoint == core.checkpoint.number
            && root.chains.iter().flatten().all(is_segment_start)
            && self.parts.iter().all(|part| part.is_inside(segments));
        is_valid.then(|| install_root(core, root, place))
    }
}

fn install_root(core: &mut Core, root: Root, place: RootPlace) {
    let meta = &mut core.meta;
    (meta.onodes.root, meta.lba.root, meta.omap.root) = (root.onodes, root.lba, root.omap);
    (meta.next_laddr, meta.next_omap) = (root.next_laddr, root.next_omap);
    (meta.objects, meta.data_blocks) = (root.objects, root.data_blocks);
    meta.collections = root.collections.into_iter().collect();
    meta.garbage = root.garbage.into();
    meta.compressed = root.compressed;

    core.table_log = TableLog::new(root.log.iter().map(|(page, _)| *page).collect(), root.cursor);
    core.checkpoint.chains = root.chains;
    core.checkpoint.root = Some(place);
    core.checkpoint.chunks = root.listed.map_or_else(Vec::new, |listed| listed.chunks);
}

fn corrupt(core: &Core, part: Part) -> StoreError {
    let [device_offset, copy] = part.addr().map(|addr| core.device_offset(addr));
    StoreError::CheckpointCorrupt { part: name_of(part), device_offset, copy_offset: Some(copy) }
}

fn name_of(part: Part) -> CheckpointPart {
    if matches!(part, Part::Root(_)) { CheckpointPart::Root } else { CheckpointPart::PageTable }
}

/// Records an unusable copy, which the device has refused if there is an `error`. Fails if the other is unusable too.
fn record_bad_copy(
    core: &mut Core,
    part: Part,
    copy: usize,
    error: Option<IoError>,
) -> Result<(), StoreError> {
    let offsets = part.addr().map(|addr| core.device_offset(addr));
    let bad = BadCopy { part: name_of(part), device_offset: offsets[copy], error };
    let bad_copies = &mut core.checkpoint.bad_copies;
    let Some(&other) = bad_copies.iter().find(|other| other.device_offset == offsets[1 - copy])
    else {
        bad_copies.push(bad);
        return Ok(());
    };

    let refused = [bad, other].into_iter().find_map(|bad| {
        Some(StoreError::ReadFailed { device_offset: bad.device_offset, error: bad.error? })
    });
    Err(refused.unwrap_or_else(|| corrupt(core, part)))
}
