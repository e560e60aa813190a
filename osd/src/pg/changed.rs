//! The record of which blocks and omap keys of a PG have changed since some version. A returning replica is sent only
//! those.
//!
//! Every OSD that gets the PG's writes keeps one in memory. It may report more than has changed, but never less.
//!
//! Blocks are recorded in rows of 16 bytes under a hash of their object's name, so that every object of a full OSD can
//! have one. Objects with equal hashes share their rows, which only adds blocks. Each row has a version, so a member
//! gets nothing for the writes that it already has. The names that the log has lost are kept apart, for a limited number
//! of objects. Without them, the primary finds the changed objects by listing the PG.

mod budget;
mod names;
mod omap;
mod parts;
mod pulled;
mod table;
#[cfg(test)]
mod tests;

use super::log::{Entry, EntryKind};
pub use budget::{OSD_BYTES_MAX, limit};
use messenger::messages::peer::Change;
use names::Names;
use omap::ChangedKeys;
use parts::{BLOCK, BLOCKS_MAX, WORD_BLOCKS, blocks_of, words_of};
pub use parts::{Keys, Parts};
pub use pulled::Pulled;
use table::{Row, Table};
use types::bound::Bound;
use types::hash::crc32c;
use types::{HObject, OsdId, SnapId};

/// While no replica is away, the changes that all of them have are dropped after this many versions.
const FORGET_EVERY: Bound =
    Bound { name: "osd.changed_versions", value: if cfg!(test) { 8 } else { 256 }, least: 2 };

/// The low bits of a row's key, its *slot*, say what has changed. Slots below this one are words of a bitmap of blocks.
/// This one has the first of the blocks that have changed up to the object's end.
const REST: u64 = BLOCKS_MAX / WORD_BLOCKS;
/// The omap or its header has changed, or an xattr was removed.
const KEYS: u64 = REST + 1;
/// Only xattrs were set, which go with every push.
const XATTRS: u64 = REST + 2;
/// The object was made as a clone of its head.
const CLONED: u64 = REST + 3;
/// The object has to be copied in full.
const WHOLE: u64 = REST + 4;
const SLOT_MASK: u64 = WHOLE.next_power_of_two() - 1;

/// The key of an object's first slot. It begins with the placement hash, by which a split divides the rows.
fn key_of(object: &HObject) -> u64 {
    let texts = [&object.nspace, &object.name];
    let check = texts.iter().fold(!0, |crc, text| crc32c(crc, text.as_bytes()));
    let check = crc32c(check, &object.snap.0.to_le_bytes());
    (u64::from(object.hash) << 32 | u64::from(check)) & !SLOT_MASK
}

/// About how much memory a name takes as the key of a map.
fn name_bytes(object: &HObject) -> usize {
    2 * size_of::<HObject>() + object.nspace.len() + object.key.len() + object.name.len()
}

#[derive(Debug, Clone, Default)]
pub struct Changed {
    /// All changes after this version are recorded.
    since: u64,
    /// No recorded change is later than this.
    newest: u64,
    rows: Table,
    keys: ChangedKeys,
    names: Names,
    /// While a member is away, the version at which the interval began. Nothing is forgotten then. Later changes share
    /// their rows, because no member that is away has any of them.
    kept_from: Option<u64>,
    /// Former replicas that are down. They may return even after other OSDs have replaced them.
    departed: Vec<OsdId>,
}

impl Changed {
    /// An empty record, which knows nothing of the changes up to `version`.
    pub fn after_version(version: u64) -> Self {
        let names = Names::after_version(version);
        Self { since: version, newest: version, names, ..Self::default() }
    }

    /// Forgets all changes. The next one follows `version`.
    pub fn restart(&mut self, version: u64) {
        let (kept_from, departed) = (self.kept_from, std::mem::take(&mut self.departed));
        *self = Self { kept_from, departed, ..Self::after_version(version) };
    }

    /// An interval begins, with the log at `head`. `is_whole` is true if the PG has all its replicas.
    pub fn begin_interval(&mut self, head: u64, is_whole: bool) {
        self.kept_from = (!is_whole || !self.departed.is_empty()).then_some(head);
    }

    /// Notes which of `members`, and of those that had departed before, may still return.
    pub fn note_departed(
        &mut self,
        members: impl Iterator<Item = OsdId>,
        may_return: impl Fn(OsdId) -> bool,
        is_whole: bool,
    ) {
        self.departed.retain(|osd| may_return(*osd));
        for osd in members.filter(|osd| may_return(*osd)) {
            self.departed.extend((!self.departed.contains(&osd)).then_some(osd));
        }
        if is_whole && self.departed.is_empty() {
            self.kept_from = None;
        }
    }

    /// Records that `version` changes `object`. `changes` is `None` if it is not known which parts change.
    pub fn note(&mut self, version: u64, object: &HObject, changes: Option<&[Change]>) {
        if version.checked_sub(self.since + 1).is_none_or(|age| age >= u64::from(u32::MAX)) {
            self.restart(version.saturating_sub(1));
        }
        self.newest = self.newest.max(version);
        let key = key_of(object);
        if let Some([Change::CopyOf { snap: SnapId::HEAD }, ..]) = changes {
            return self.add(version, key | CLONED, 0);
        }
        // The parts of an object that will be copied in full are not worth their memory.
        let changes = changes.filter(|_| self.shared_row(key | WHOLE).is_none());
        if !changes.is_some_and(|changes| self.add_parts(version, object, key, changes)) {
            self.keys.remove(object);
            self.add(version, key | WHOLE, 0);
        }
    }

    /// Adds what these changes touch. Returns false if the object has to be copied in full.
    fn add_parts(&mut self, version: u64, object: &HObject, key: u64, changes: &[Change]) -> bool {
        let (mut has_blocks, mut has_keys) = (false, false);
        for change in changes {
            let mut blocks = 0..0;
            match change {
                Change::Write { offset, data } => blocks = blocks_of(*offset, data.len() as u64),
                Change::Zero { offset, len } => blocks = blocks_of(*offset, *len),
                Change::Truncate { size } => blocks = size / BLOCK..u64::MAX,
                Change::Touch | Change::SetXattr { .. } => continue,
                Change::RemoveXattr { .. } | Change::OmapSetHeader { .. } => has_keys = true,
                Change::OmapSet { pairs } => {
                    self.keys.add(version, object, pairs.iter().map(|(key, _)| key));
                    has_keys = true;
                }
                Change::OmapRemove { keys } => {
                    self.keys.add(version, object, keys.iter());
                    has_keys = true;
                }
                Change::OmapRemoveRange { first, last } => {
                    self.keys.add_range(version, object, first, last);
                    has_keys = true;
                }
                Change::OmapClear | Change::Remove | Change::CopyOf { .. } => return false,
            }
            has_blocks |= !blocks.is_empty();
            if blocks.end > BLOCKS_MAX {
                self.add(version, key | REST, u32::try_from(blocks.start).unwrap_or(u32::MAX));
            } else {
                words_of(blocks).for_each(|(index, bits)| self.add(version, key | index, bits));
            }
        }
        if has_keys || !has_blocks {
            self.add(version, key | if has_keys { KEYS } else { XATTRS }, 0);
        }
        !self.keys.has_overflowed()
    }

    /// The row with this key that a new change may join.
    fn shared_row(&mut self, key: u64) -> Option<&mut Row> {
        let (kept_from, since) = (self.kept_from?, self.since);
        self.rows.last_mut(key).filter(|row| since + u64::from(row.age) > kept_from)
    }

    fn add(&mut self, version: u64, key: u64, value: u32) {
        let age = (version - self.since) as u32;
        let Some(row) = self.shared_row(key) else {
            return self.rows.insert(Row { key, age, value });
        };
        row.age = row.age.max(age);
        row.value = if key & SLOT_MASK == REST { row.value.min(value) } else { row.value | value };
    }

    /// Records entries that the log has adopted during peering. They name no blocks, but `pulled` may know those.
    pub fn note_adopted(&mut self, entries: &[Entry], pulled: &Pulled) {
        let Some(last) = entries.last() else { return };
        for entry in entries.iter().filter(|entry| entry.kind != EntryKind::Failed) {
            let object = entry.object();
            if pulled.changes(&object).is_none() {
                self.note(entry.version.version, &object, None);
            }
        }
        for (object, changes) in pulled.objects() {
            self.note(last.version.version, object, Some(changes));
        }
    }

    /// Keeps the name of an entry's object when the log trims the entry.
    pub fn note_trimmed(&mut self, entry: &Entry) {
        if entry.kind != EntryKind::Failed {
            self.names.add(entry.version.version, || entry.object());
        }
    }

    /// The writes after `version` are undone. Their rows may stay, because it does no harm to send a block.
    pub fn rewind(&mut self, version: u64) {
        if version < self.since {
            return self.restart(version);
        }
        self.keys.rewind(version);
    }

    /// Every member of the acting set has all changes up to `version`. They are forgotten unless another is away.
    pub fn forget(&mut self, version: u64) {
        if self.kept_from.is_some()
            || !FORGET_EVERY.is_reached_by(version.saturating_sub(self.since) as usize)
        {
            return;
        }
        if version >= self.newest {
            return self.restart(version);
        }
        let age = (version - self.since) as u32;
        self.rows.extract(|row| {
            row.age = row.age.saturating_sub(age);
            row.age == 0
        });
        self.keys.forget(version);
        self.names.forget(version);
        self.since = version;
    }

    pub(super) fn give_up_names(&mut self) {
        self.names = Names::after_version(self.newest);
    }

    /// Frees the record. Later changes of this interval alone are of no use to the replicas that are away, so they are
    /// not kept either.
    fn give_up(&mut self) {
        *self = Self::after_version(self.newest);
    }

    /// About how much memory the record takes.
    pub fn bytes(&self) -> usize {
        self.rows.bytes() + self.keys.bytes() + self.names.bytes()
    }

    /// Splits off the record of the objects that move to a new PG, which are selected by their placement hash.
    pub fn split(&mut self, is_theirs: impl Fn(u32) -> bool) -> Self {
        Self {
            rows: self.rows.extract(|row| is_theirs((row.key >> 32) as u32)),
            keys: self.keys.split(&is_theirs),
            names: self.names.split(&is_theirs),
            departed: self.departed.clone(),
            ..*self
        }
    }

    /// Whether all changes after `version` are recorded.
    pub fn reaches(&self, version: u64) -> bool {
        self.since <= version
    }

    /// The objects of the entries after `version` that the log has trimmed, if they are known.
    pub fn trimmed_after(&self, version: u64) -> Option<impl Iterator<Item = &HObject>> {
        self.names.after(version)
    }

    /// The slots and values of the changes to `object` after `version`, if those are known.
    fn after(&self, object: &HObject, version: u64) -> Option<impl Iterator<Item = (u64, u32)>> {
        let (age, key) = (version.checked_sub(self.since)?, key_of(object));
        let rows = self.rows.range(key..=key | SLOT_MASK);
        let later = rows.filter(move |row| u64::from(row.age) > age);
        Some(later.map(|row| (row.key & SLOT_MASK, row.value)))
    }

    /// Whether it is known that `object` has not changed after `version`.
    pub fn is_as_of(&self, object: &HObject, version: u64) -> bool {
        self.after(object, version).is_some_and(|mut rows| rows.next().is_none())
    }

    /// What of `object` has changed after `version`. Returns `None` if it has to be copied in full, or has not changed.
    pub fn parts(&self, object: &HObject, version: u64) -> Option<Parts> {
        let mut changed: Option<Parts> = None;
        for (slot, value) in self.after(object, version)? {
            let parts = changed.get_or_insert_default();
            match slot {
                0..REST => parts.add_word(slot, value),
                REST => parts.add_rest(value.into()),
                KEYS if parts.keys.is_none() => {
                    parts.keys = Some(Box::new(self.keys.after(object, version)))
                }
                KEYS | XATTRS => {}
                _ => return None,
            }
        }
        changed
    }

    /// If `clone` was made after `version`, the blocks in which it may differ from its head as that was at any time since.
    pub fn parts_apart_from_head(&self, clone: &HObject, version: u64) -> Option<Parts> {
        let mut slots = self.after(clone, version)?.map(|(slot, _)| slot).peekable();
        let is_cloned = slots.peek().is_some() && slots.all(|slot| slot == CLONED);
        let head = is_cloned.then(|| HObject { snap: SnapId::HEAD, ..clone.clone() })?;
        let mut parts = self.parts(&head, version)?;
        parts.keys = None;
        Some(parts)
    }
}
