//! The reads of `fsck --deep`. An object follows its clones, so only the blocks are read that it
//! does not share with the one before. Damage is then looked for in all later ones.

use crate::shard::{Next, Shard};
use anyhow::Result;
use seastore::{Apart, ObjectName, ObjectScan, Piece};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use types::node::BLOCK_SIZE;
use types::{HObject, SnapId};

/// No read crosses a multiple of this many bytes.
const WINDOW_BYTES: u64 = 1 << 20;
/// The most reads in flight.
const READS: usize = 48;

/// An object, and the number of one of its windows.
type Window = (ObjectName, u64);

#[derive(Default)]
pub struct DataCheck {
    /// The last object, and its size.
    previous: Option<(ObjectName, u64)>,
    in_flight: BTreeMap<u64, Window>,
    next_token: u64,
    failed: Vec<Window>,
    /// The windows that [`Self::take_damaged`] has returned.
    taken: BTreeSet<Window>,
    bytes: u64,
}

impl DataCheck {
    /// The bytes that have been read and verified.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn has_failed_reads(&self) -> bool {
        !self.failed.is_empty()
    }

    /// Begins the reads of the next object of a scan. `progress` gets [`Self::bytes`].
    pub fn read(
        &mut self,
        shard: &mut Shard<'_>,
        object: ObjectName,
        size: u64,
        mut progress: impl FnMut(u64),
    ) -> Result<()> {
        let previous = self.previous.replace((object.clone(), size));
        let older = previous.filter(|(other, _)| head_of(other) == head_of(&object));
        let mut ranges = shard.look(|store| {
            let mut ranges = Vec::new();
            let mut add = |Apart { offset, len, is_hole }| {
                ranges.extend((!is_hole).then_some(offset..offset + len))
            };
            store.apart(&object, older.as_ref().map(|(older, _)| &**older), &mut add)?;
            Ok(ranges)
        })?;
        // The older one has been read only up to its own size.
        if let Some((_, older_size)) = older {
            let end = older_size.next_multiple_of(BLOCK_SIZE as u64);
            ranges.iter_mut().for_each(|range| range.end = range.end.min(end));
            ranges.push(end..size);
        }

        for Range { mut start, end } in ranges {
            while start < end {
                let window = start / WINDOW_BYTES;
                let len = end.min((window + 1) * WINDOW_BYTES) - start;
                shard.begin_read(&object, start, len, self.next_token);
                self.in_flight.insert(self.next_token, (object.clone(), window));
                (self.next_token, start) = (self.next_token + 1, start + len);

                self.wait_until_at_most(shard, READS - 1)?;
                progress(self.bytes);
            }
        }
        Ok(())
    }

    fn wait_until_at_most(&mut self, shard: &mut Shard<'_>, reads: usize) -> Result<()> {
        while self.in_flight.len() > reads {
            let done = shard.next_read()?;
            let window = self.in_flight.remove(&done.token).expect("a read of ours");
            let len = |piece: &Piece| if let Piece::Data(data) = piece { data.len() } else { 0 };
            match done.result {
                Ok(data) => self.bytes += data.pieces.iter().map(len).sum::<usize>() as u64,
                Err(_) => self.failed.push(window),
            }
        }
        Ok(())
    }

    /// Ends all reads. Returns the ranges that may have a bad block, each only once: those that
    /// have failed, and the same of the later clones and the head.
    pub fn take_damaged(&mut self, shard: &mut Shard<'_>) -> Result<Vec<(ObjectName, Range<u64>)>> {
        self.wait_until_at_most(shard, 0)?;
        let mut damaged = BTreeSet::new();
        for (object, window) in std::mem::take(&mut self.failed) {
            if !self.taken.contains(&(object.clone(), window)) {
                let sharers =
                    with_later_versions(shard, object)?.into_iter().map(|it| (it, window));
                damaged.extend(sharers.filter(|window| self.taken.insert(window.clone())));
            }
        }

        let range = |window: u64| window * WINDOW_BYTES..(window + 1) * WINDOW_BYTES;
        Ok(damaged.into_iter().map(|(object, window)| (object, range(window))).collect())
    }
}

fn head_of(object: &HObject) -> HObject {
    HObject { snap: SnapId::HEAD, ..object.clone() }
}

/// Returns `object`, its later clones and its head, as far as they can be found.
fn with_later_versions(shard: &mut Shard<'_>, object: ObjectName) -> Result<Vec<ObjectName>> {
    let end = HObject { snap: SnapId::DIR, ..HObject::clone(&object) };
    let (mut scan, mut all) = (ObjectScan::new(&shard.store, &object, &end), vec![object]);
    loop {
        match shard.next_objects(&mut scan)? {
            Next::Objects(found) => all.extend(found.into_iter().map(|(object, _)| object)),
            Next::Lost(_) => {}
            Next::Done => return Ok(all),
        }
    }
}
