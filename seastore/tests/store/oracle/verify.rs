//! Compares what a store answers with the model, and decides whether an error is due.

use super::Run;
use crate::common::{BLOCK, ModelObject};
use crate::flaws::Flaw;
use crate::world::{World, is_lost};
use bytes::Bytes;
use seastore::{ReadError, Store, StoreConfig, StoreError, StoreEvent};
use std::collections::{BTreeMap, BTreeSet};
use types::HObject;

/// Panics at a wrong answer about the object, and returns the errors.
fn compare(world: &mut World, o: &HObject, expected: Option<&ModelObject>) -> Vec<ReadError> {
    let size = match world.look(|store| store.stat(o)) {
        Ok(info) => info.map(|info| info.size as usize),
        Err(error) => return vec![error],
    };
    assert_eq!(size, expected.map(|object| object.data.len()), "the size of {o}");
    let Some(expected) = expected else { return Vec::new() };

    let mut errors = Vec::new();
    let pair = |key: &[u8], value: &[u8]| (key.to_vec().into(), value.to_vec().into());
    let metadata = world.look(|store: &Store| {
        let mut xattrs = BTreeMap::<Bytes, Bytes>::new();
        let mut omap = BTreeMap::<Bytes, Bytes>::new();
        store.xattrs(o, &mut |key, value| xattrs.extend([pair(key, value)]))?;
        store.omap_scan(o, None, b"", &mut |key, value| {
            omap.extend([pair(key, value)]);
            true
        })?;
        let is_header_right = store.omap_header(o)? == &expected.header[..];
        Ok(xattrs == expected.xattrs && omap == expected.omap && is_header_right)
    });
    match metadata {
        Ok(is_right) => assert!(is_right, "wrong metadata of {o}"),
        Err(error) => errors.push(error),
    }

    if let Ok(data) = world.read(o, 0, u64::MAX) {
        assert!(data == expected.data, "wrong data of {o}");
        return errors;
    }
    for (index, block) in expected.data.chunks(BLOCK).enumerate() {
        match world.read(o, (index * BLOCK) as u64, BLOCK as u64) {
            Ok(data) => assert!(data == block, "wrong data in block {index} of {o}"),
            Err(error) => errors.push(error),
        }
    }
    errors
}

impl Run {
    pub(super) fn verify_object(&mut self, o: &HObject) {
        for error in compare(&mut self.world, o, self.model.get(o)) {
            self.assert_due(&error);
            self.tally.errors += 1;
        }
    }

    pub(super) fn verify_all(&mut self) {
        for o in self.names() {
            self.verify_object(&o);
        }
    }

    /// An error is due if the read that it names has met a flaw.
    pub(super) fn assert_due(&self, error: &ReadError) {
        let flaws = self.flaws();
        let is_due = match error {
            ReadError::Io { device_offset, .. } | ReadError::Metadata { device_offset, .. } => {
                flaws.bad_reads.contains(device_offset)
            }
            _ if is_lost(error) => self.has_lost_blocks,
            // The cleaner may have moved the block as it is.
            ReadError::Corrupt(corrupt) => flaws.wrong_checksums.contains(&corrupt.found),
            _ => false,
        };
        assert!(is_due, "no flaw explains: {error}");
    }

    /// A mount may fail only for the flaws that design 0003 lists.
    pub(super) fn assert_refusal_due(&self, error: StoreError) {
        let flaws = self.flaws();
        let was_bad = |offset: u64| flaws.bad_reads.contains(&offset);
        let is_due = match error {
            StoreError::ReadFailed { device_offset, .. } => was_bad(device_offset),
            StoreError::NoAnchor { device_offsets } => device_offsets.into_iter().all(was_bad),
            StoreError::CheckpointCorrupt { device_offset, copy_offset, .. } => {
                was_bad(device_offset) && copy_offset.is_none_or(was_bad)
            }
            StoreError::JournalCorrupt { sequence, .. } => {
                let headers = self.world.journal_headers();
                // A lost write may leave an earlier run's intact record as the previous one.
                let suspects = sequence.saturating_sub(1)..=sequence;
                let fronts = headers.filter(|header| suspects.contains(&header.sequence));
                let mut blocks = fronts.flat_map(|header| header.front());
                blocks.any(|block| flaws.blocks.contains_key(&block))
            }
            _ => false,
        };
        assert!(is_due, "no flaw explains that the mount fails: {error}");
    }

    /// Whether an acknowledged record may be corrupt of which no intact one says that it was durable.
    pub(super) fn has_unconfirmed_flaw(&self) -> bool {
        let flaws = &self.flaws().blocks;
        let headers = || self.world.journal_headers();
        let intact = headers().filter(|header| !flaws.contains_key(&header.block));
        let confirmed = intact.map(|header| header.durable).max().unwrap_or(0);

        let is_corrupt = |(_, flaw): (_, &Flaw)| matches!(flaw, Flaw::Holds(_));
        let doubtful = confirmed + 1..=self.acknowledged_sequence;
        headers().filter(|header| doubtful.contains(&header.sequence)).any(|header| {
            // Its data in holes may be anywhere.
            let blocks = if header.has_fills { 0..u64::MAX } else { header.block..header.end() };
            flaws.range(blocks).any(is_corrupt)
        })
    }

    /// Makes a salvaging mount, as `fsck` and `export` do. `unsure` has the objects of unacknowledged transactions.
    pub(super) fn verify_salvage(&mut self, unsure: &BTreeSet<HObject>) {
        let config = StoreConfig { salvage: true, ..self.world.config };
        let mut world = self.world.reopened(self.world.disk.clone(), config);
        let mounted = world.mount();
        std::mem::swap(&mut self.world, &mut world);

        match mounted {
            Ok(_) => self.verify_salvaged(unsure),
            Err(error @ StoreError::JournalCorrupt { .. }) => panic!("salvage: {error}"),
            Err(StoreError::ReadFailed { device_offset, .. })
                if self.world.is_in_journal(device_offset) =>
            {
                panic!("salvage stops at {device_offset:#x}, in the journal")
            }
            Err(error) => self.assert_refusal_due(error),
        }
        assert_eq!(self.world.disk.writes, world.disk.writes, "salvage has written");
        self.world = world;
    }

    fn verify_salvaged(&mut self, unsure: &BTreeSet<HObject>) {
        let mut outdated = unsure.clone();
        let mut is_journal_whole = !self.may_be_cut;
        for event in std::mem::take(&mut self.world.events) {
            match event {
                StoreEvent::Outdated { object, .. } => _ = outdated.insert((*object).clone()),
                StoreEvent::JournalDamaged { .. } => is_journal_whole = false,
                _ => {}
            }
        }
        self.world.check();

        for o in self.names() {
            if outdated.contains(&o) {
                _ = self.world.read(&o, 0, u64::MAX);
            } else if is_journal_whole {
                self.verify_object(&o);
            } else if !self.changed.contains(&o) {
                // The damaged record may have moved its blocks.
                compare(&mut self.world, &o, self.model.get(&o));
            }
        }
        self.tally.salvages += 1;
    }
}
