//! Log entries that record which objects are unfound. docs/formats.md#pg
//!
//! The set of unfound objects is a function of the log, so it is stored, replicated, rewound and split with it. A log
//! keeps the newest mark of each unfound object, and the primary repeats old marks so that the log can be trimmed.

use super::log::{Entry, EntryFields, EntryKind};
use std::collections::BTreeMap;
use types::enc::{Decode, Encode};
use types::{EVersion, Epoch, HObject, ReqId};

/// What an entry records in place of a result. No reply has these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum Mark {
    /// The object is unfound. The entry's outcomes are its [`Need`].
    Unfound = i32::MIN,
    /// The object was found, or given up.
    Settled,
    /// The entry's request counts as never executed, because its object was found without it.
    Undone,
}

impl Mark {
    pub fn of(entry: &Entry) -> Option<Self> {
        let mut all = [Self::Unfound, Self::Settled, Self::Undone].into_iter();
        all.find(|mark| *mark as i32 == entry.result)
    }

    pub fn fields(self, kind: EntryKind, version: EVersion, object: &HObject) -> EntryFields<'_> {
        EntryFields {
            kind,
            version,
            prior: EVersion::default(),
            user_version: 0,
            result: self as i32,
            reqid: ReqId::default(),
            object,
            outcomes: Vec::new(),
        }
    }
}

/// The conditions under which another copy of the PG has an unfound object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Need {
    /// A log that reaches this version has every write to the object that the PG knows of.
    pub version: EVersion,
    /// A copy that was activated in this epoch or later has all of them that were acknowledged.
    pub served: Epoch,
    /// The head of the log when the object became unfound. The PG knows nothing of later entries of older copies.
    pub fork: EVersion,
    /// A copy that was activated in this epoch or later has a better old version than the PG, to which it can be reverted.
    pub fallback: Option<Epoch>,
}

impl Need {
    pub fn of(entry: &Entry) -> Option<Self> {
        let mut blobs = entry.outcomes().into_iter().map(|(_, bytes)| bytes);
        let (version, (served, fork)) = Decode::from_slice(&blobs.next()?).ok()?;
        let fallback = blobs.next().and_then(|bytes| Epoch::from_slice(&bytes).ok());
        Some(Self { version, served, fork, fallback })
    }

    pub fn mark(self, kind: EntryKind, version: EVersion, object: &HObject) -> Entry {
        let need = (self.version, (self.served, self.fork)).to_vec();
        let blobs = std::iter::once(need).chain(self.fallback.map(|epoch| epoch.to_vec()));
        let outcomes = blobs.map(|blob| (0, blob.into())).collect();
        Entry::new(&EntryFields { outcomes, ..Mark::Unfound.fields(kind, version, object) })
    }
}

/// The index of the marks in one log.
#[derive(Debug, Clone, Default)]
pub struct Marks {
    /// The version of each unfound object's newest mark, by placement hash and object.
    unfound: BTreeMap<(u32, HObject), u64>,
    /// The version of the newest mark of any object.
    newest: u64,
}

impl Marks {
    pub fn of<'a>(entries: impl Iterator<Item = &'a Entry>) -> Self {
        let mut marks = Self::default();
        entries.for_each(|entry| marks.note(entry));
        marks
    }

    /// Updates the index for an entry that is appended to the log.
    pub fn note(&mut self, entry: &Entry) {
        let Some(mark @ (Mark::Unfound | Mark::Settled)) = Mark::of(entry) else { return };
        self.newest = entry.version.version;
        match mark {
            Mark::Unfound => self.unfound.insert(key(entry.object()), self.newest),
            _ => self.unfound.remove(&key(entry.object())),
        };
    }

    pub fn is_empty(&self) -> bool {
        self.unfound.is_empty()
    }

    pub fn newest(&self) -> u64 {
        self.newest
    }

    /// The unfound objects, each with the version of its mark.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&HObject, u64)> {
        self.unfound.iter().map(|((_, object), version)| (object, *version))
    }

    pub fn version_of(&self, object: &HObject) -> Option<u64> {
        self.unfound.get(&key(object.clone())).copied()
    }

    /// Whether an object with this hash is unfound. A head and its clones depend on each other, and have one hash.
    pub fn blocks(&self, hash: u32) -> bool {
        let first = || self.unfound.range((hash, HObject::min())..).next();
        !self.is_empty() && first().is_some_and(|((of, _), _)| *of == hash)
    }

    /// Whether `entry`, the oldest of the log, must not be trimmed. A mark may go only when a later one replaces it,
    /// and no mark can still be rewound.
    pub fn pins(&self, entry: &Entry, complete: u64) -> bool {
        let is_newest = || self.version_of(&entry.object()) == Some(entry.version.version);
        Mark::of(entry) == Some(Mark::Unfound) && (self.newest > complete || is_newest())
    }
}

fn key(object: HObject) -> (u32, HObject) {
    (object.hash, object)
}

#[cfg(test)]
mod tests {
    use super::super::log::tests::entry;
    use super::super::log::{ENTRIES_KEPT, PgLog, TRIM_BATCH};
    use super::*;
    use types::PoolId;

    const NEED: Need = Need {
        version: EVersion { epoch: 1, version: 2 },
        served: Epoch(3),
        fork: EVersion { epoch: 4, version: 5 },
        fallback: Some(Epoch(2)),
    };

    fn object() -> HObject {
        HObject::head(PoolId(1), "", "", "unfound")
    }

    fn next(log: &PgLog) -> EVersion {
        EVersion { epoch: 1, version: log.head().version + 1 }
    }

    fn mark(log: &mut PgLog) {
        log.append(NEED.mark(EntryKind::Failed, next(log), &object()));
    }

    #[test]
    fn a_mark_is_trimmed_only_behind_a_later_one_that_is_durable_everywhere() {
        let mut log = PgLog::default();
        mark(&mut log);
        for _ in 0..ENTRIES_KEPT + TRIM_BATCH {
            log.append(entry(1, next(&log).version, "other"));
        }
        assert_eq!(log.trim(u64::MAX), []);
        mark(&mut log);
        assert_eq!(log.trim(log.head().version - 1), []);
        assert!(!log.trim(log.head().version).is_empty());
        assert_eq!(log.need_of(&object()), Some(NEED));
    }

    #[test]
    fn marks_follow_a_rewind_a_split_and_a_merge() {
        let mut log = PgLog::default();
        mark(&mut log);
        log.append(Entry::new(&Mark::Settled.fields(EntryKind::Failed, next(&log), &object())));
        assert!(log.marks().is_empty());
        log.rewind(1);
        assert!(log.marks().blocks(object().hash) && !log.marks().blocks(object().hash - 1));
        let (child, _) = log.split(|of| *of == object());
        assert!(log.marks().is_empty() && !child.marks().is_empty());
        assert_eq!(PgLog::merged([&log, &child], 2).need_of(&object()), Some(NEED));
    }
}
