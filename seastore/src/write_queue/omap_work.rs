//! The operations whose work does not follow from their own size: removing a range of an omap, and copying an omap.
//!
//! They are applied in parts, each of which is an ordinary change in the journal. If a turn's steps are used up, the rest
//! follows in later turns. All parts are in the transaction's group of records, so a mount finds all of them or none.

use super::apply::Applier;
use super::class::is_bookkeeping;
use crate::meta::change::Change;
use crate::meta::key;
use crate::tree::range::RangeSize;
use crate::txn::ObjectName;
use bytes::Bytes;
use types::bound::Bound;

/// The steps that the write queue takes in one turn. A step is about a microsecond.
pub(super) const TURN_STEPS: Bound =
    Bound { name: "seastore.steps_per_turn", value: 1024, least: 8 };
/// Copying a pair takes one step, and one more for this many bytes.
const STEP_BYTES: u64 = 512;
const LEAF_REMOVAL_STEPS: u64 = 16;
/// The leaves of a PG's log that are kept in the cache. An image's entries take about 50.
const LOG_LEAVES_MAX: usize = 128;

/// Whether removing or copying these ranges may take more than one turn.
pub(super) fn is_long(ranges: RangeSize) -> bool {
    TURN_STEPS.is_exceeded_by((ranges.items as u64 + ranges.bytes / STEP_BYTES) as usize)
}

/// What is left of one such operation.
pub(super) enum OmapWork {
    RemoveRange {
        o: ObjectName,
        first: Bytes,
        last: Bytes,
    },
    /// Copies the items of the omap with the ID `source`, from the tree's key `next` on.
    Copy {
        source: u64,
        next: Vec<u8>,
        to: ObjectName,
    },
}

impl Applier<'_> {
    /// Does as much of `work` as the steps allow, and returns the rest.
    pub fn advance(&mut self, work: OmapWork) -> Option<OmapWork> {
        match work {
            work if self.steps == Some(0) => Some(work),
            OmapWork::RemoveRange { o, first, last } => {
                let cut = self.cut(&o, &first, &last);
                let end = cut.clone().unwrap_or_else(|| last.clone());
                self.core.change(Change::OmapRemoveRange { o: o.clone(), first, last: end });
                if cut.is_none() && is_bookkeeping(&o) {
                    self.keep_log_cached(&o, &last);
                }
                cut.map(|first| OmapWork::RemoveRange { o, first, last })
            }
            OmapWork::Copy { source, next, to } => {
                self.copy(source, &next, &to).map(|next| OmapWork::Copy { source, next, to })
            }
        }
    }

    /// Counts the trim of a PG's log as a use of the rest: the keys from `first` on that begin
    /// with the same byte. Nothing else uses a full leaf before its own trim, which would have to
    /// read it while all later transactions wait.
    fn keep_log_cached(&mut self, o: &ObjectName, first: &[u8]) {
        let meta = &mut self.core.meta;
        let Some(id) = meta.opened(o).map(|onode| onode.omap_id) else { return };
        let Some(next) = first.first().and_then(|byte| byte.checked_add(1)) else { return };
        let (first, last, mut leaves) = (key::omap_key(id, first), key::omap_key(id, &[next]), 0);
        meta.omap.range_pages(&meta.pager, &first, &last, &mut |_, _| {
            leaves += 1;
            leaves < LOG_LEAVES_MAX
        });
    }

    /// Takes the steps for removing a range. If they do not suffice, returns the key before which it has to stop.
    fn cut(&mut self, o: &ObjectName, first: &[u8], last: &[u8]) -> Option<Bytes> {
        let (steps, meta) = (self.steps.as_mut()?, &mut self.core.meta);
        let id = meta.opened(o).map(|onode| onode.omap_id).filter(|id| *id != 0)?;
        let [prefix, first, last] = [&[], first, last].map(|key| key::omap_key(id, key));
        let max_leaves = steps.div_ceil(LEAF_REMOVAL_STEPS);
        let (leaves, cut) = meta.omap.cut_range(&meta.pager, &first, &last, max_leaves);
        *steps = steps.saturating_sub(leaves * LEAF_REMOVAL_STEPS);
        // A key between two others has their common prefix.
        Some(Bytes::copy_from_slice(cut?.strip_prefix(&prefix[..])?))
    }

    /// Returns the tree's key of the first item that is not copied yet.
    fn copy(&mut self, source: u64, from: &[u8], to: &ObjectName) -> Option<Vec<u8>> {
        let (meta, steps) = (&self.core.meta, &mut self.steps);
        let (mut pairs, mut header, mut next) = (Vec::new(), None, None);
        let mut take = |stored: &[u8], value: &[u8]| {
            if *steps == Some(0) {
                next = Some(stored.to_vec());
                return false;
            }
            let cost = 1 + (stored.len() + value.len()) as u64 / STEP_BYTES;
            *steps = steps.map(|steps| steps.saturating_sub(cost));
            let value = Bytes::copy_from_slice(value);
            match key::split_omap_key(stored) {
                Ok((_, Some(key))) => pairs.push((Bytes::copy_from_slice(key), value)),
                Ok((_, None)) => header = Some(value),
                Err(_) => {}
            }
            true
        };
        let end = key::omap_range(source).1;
        meta.omap.scan_range(&meta.pager, from, &end, &mut take).expect("touched");
        if !pairs.is_empty() {
            self.omap_set(to, pairs);
        }
        if let Some(header) = header {
            self.core.change(Change::OmapSetHeader { o: to.clone(), header });
        }
        next
    }
}
