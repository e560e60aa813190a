//! Scattered small reads and changes of an object's data, in aligned pages.
//!
//! All missing pages are requested together, so the method restarts once. Writing whole pages spares the store of each
//! replica a read-modify-write.

use crate::{Call, Fail, errno};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const PAGE: u64 = 4096;

/// Pages by their index. The last one of the object may be short.
#[derive(Default)]
pub(crate) struct Pages {
    loaded: BTreeMap<u64, Bytes>,
    changed: BTreeSet<u64>,
}

impl Pages {
    /// Loads the pages that hold these ranges of bytes, as far as the object has them.
    pub fn load(
        &mut self,
        object: &Call<'_>,
        ranges: impl Iterator<Item = Range<u64>>,
    ) -> Result<(), Fail> {
        let size = object.size()?;
        let wanted =
            ranges.flat_map(|range| range.start / PAGE..range.end.min(size).div_ceil(PAGE));
        let missing = wanted.filter(|page| !self.loaded.contains_key(page)).collect();
        let read = |run: Range<u64>| {
            let mut data = object.read(run.start * PAGE, (run.end - run.start) * PAGE)?;
            self.loaded
                .extend(run.map(|page| (page, data.split_to(data.len().min(PAGE as usize)))));
            Ok(())
        };
        let results: Vec<Result<(), Fail>> = runs(&missing).into_iter().map(read).collect();
        results.into_iter().collect()
    }

    /// Fails with EINVAL unless all of `range` is loaded.
    pub fn get(&self, range: Range<u64>) -> Result<Vec<u8>, Fail> {
        let mut parts = Vec::new();
        for (page, within) in split(range) {
            parts.push(
                self.loaded.get(&page).and_then(|data| data.get(within)).ok_or(errno::EINVAL)?,
            );
        }
        Ok(parts.concat())
    }

    /// Replaces bytes that [`Pages::get`] has returned.
    pub fn set(&mut self, offset: u64, mut data: &[u8]) {
        for (page, within) in split(offset..offset + data.len() as u64) {
            let (part, rest) = data.split_at(within.len());
            let old = &self.loaded[&page];
            if old[within.clone()] != *part {
                let new = [&old[..within.start], part, &old[within.end..]].concat();
                self.loaded.insert(page, new.into());
                self.changed.insert(page);
            }
            data = rest;
        }
    }

    /// Writes the pages that have changed.
    pub fn store(&self, object: &mut Call<'_>) -> Result<(), Fail> {
        for run in runs(&self.changed) {
            let pages: Vec<&[u8]> = run.clone().map(|page| &self.loaded[&page][..]).collect();
            object.write(run.start * PAGE, pages.concat().into())?;
        }
        Ok(())
    }
}

/// The pages of a range of bytes, each with its part of the range.
fn split(range: Range<u64>) -> impl Iterator<Item = (u64, Range<usize>)> {
    (range.start / PAGE..range.end.div_ceil(PAGE)).map(move |page| {
        let within = |offset: u64| offset.saturating_sub(page * PAGE).min(PAGE) as usize;
        (page, within(range.start)..within(range.end))
    })
}

/// Joins consecutive pages.
fn runs(pages: &BTreeSet<u64>) -> Vec<Range<u64>> {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for page in pages {
        match runs.last_mut() {
            Some(last) if last.end == *page => last.end += 1,
            _ => runs.push(*page..page + 1),
        }
    }
    runs
}
