//! PG log: the recent changes of a PG in order. Start with [`PgLog`].
//!
//! Every entry is encoded once: the same bytes go into the primary's store, into the message to the
//! replicas and into theirs. Version numbers are dense: entry `v` follows entry `v - 1`, so an entry
//! is found by subtraction.

use super::changed::Changed;
use super::marks::{Mark, Marks, Need};
use super::totals::Totals;
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use types::bound::Bound;
use types::enc::{DecodeError, Encode, Reader, Result};
use types::{EVersion, FixedMap, HObject, ReqId};

/// The number of entries that are kept for recovery. Tests keep few, so that replicas fall behind the log.
pub const KEPT: Bound = Bound { name: "osd.log_entries", value: ENTRIES_KEPT, least: 4 };
pub const ENTRIES_KEPT: usize = if cfg!(test) { 20 } else { 1000 };
/// Trimming waits for this many further entries, so that one change of the store removes all of them.
pub const TRIM_BATCH: usize = if cfg!(test) { 4 } else { 100 };
/// The log of a PG below `min_size` is not trimmed, and writes wait when it has this many entries.
pub const ENTRIES_MAX: usize = 10 * ENTRIES_KEPT;
/// The number of epochs whose first version is remembered after their entries are trimmed.
const EPOCHS_KEPT: usize = 256;

const FORMAT: u8 = 1;

/// What an entry did to its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    Modify = 1,
    Delete = 2,
    /// The request failed and changed nothing. It is logged so that a resend gets the same reply.
    Failed = 3,
}

/// The result and the output of one op of a request. It is stored only if the client has set RETURNVEC.
pub type StoredOutcome = (i32, Bytes);

/// One entry before it is encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryFields<'a> {
    pub kind: EntryKind,
    pub version: EVersion,
    /// The object's previous version, or zero if it did not exist.
    pub prior: EVersion,
    pub user_version: u64,
    /// The result that the client gets.
    pub result: i32,
    pub reqid: ReqId,
    pub object: &'a HObject,
    pub outcomes: Vec<StoredOutcome>,
}

/// An encoded entry, with decoded copies of the fields that are read often.
///
/// ```text
/// | size | field, little endian                                       |
/// |    1 | format, 1                                                  |
/// |    1 | kind: 1 modify, 2 delete, 3 failed                         |
/// |   12 | version (u64 version, u32 epoch)                           |
/// |   12 | prior version of the object                                |
/// |    8 | user_version                                               |
/// |    4 | result, i32                                                |
/// |   21 | reqid: u8 kind, i64 number, u64 tid, i32 incarnation       |
/// |   .. | object (Ceph's hobject_t), which may end with [`Totals`]    |
/// |    4 | count of outcomes, each i32 rval, u32 length, bytes        |
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub kind: EntryKind,
    pub version: EVersion,
    pub prior: EVersion,
    pub user_version: u64,
    pub result: i32,
    pub reqid: ReqId,
    /// The placement hash of its object.
    pub hash: u32,
    bytes: Bytes,
}

const OBJECT_OFFSET: usize = 1 + 1 + 12 + 12 + 8 + 4 + 21;
/// Where the length of the object's structure lies, after its two version bytes.
const OBJECT_LEN: Range<usize> = OBJECT_OFFSET + 2..OBJECT_OFFSET + 6;
/// The bytes of an entry after its fixed fields, apart from the names: the object's other fields and typical totals.
const USUAL_TAIL_BYTES: usize = 49 + 32;

impl Entry {
    pub fn new(fields: &EntryFields<'_>) -> Self {
        Self::with_totals(fields, None)
    }

    /// The totals go at the end of the object's structure, because that is the only place where earlier releases skip
    /// bytes that they do not know.
    pub fn with_totals(fields: &EntryFields<'_>, totals: Option<&Totals>) -> Self {
        let o = fields.object;
        let names = o.name.len() + o.key.len() + o.nspace.len();
        let mut out = Vec::with_capacity(OBJECT_OFFSET + USUAL_TAIL_BYTES + names);
        FORMAT.encode(&mut out);
        (fields.kind as u8).encode(&mut out);
        fields.version.encode(&mut out);
        fields.prior.encode(&mut out);
        fields.user_version.encode(&mut out);
        fields.result.encode(&mut out);
        fields.reqid.name.encode(&mut out);
        fields.reqid.tid.encode(&mut out);
        fields.reqid.inc.encode(&mut out);
        debug_assert_eq!(out.len(), OBJECT_OFFSET);
        o.encode(&mut out);
        if let Some(totals) = totals {
            totals.encode(&mut out);
            let len = (out.len() - OBJECT_LEN.end) as u32;
            out[OBJECT_LEN].copy_from_slice(&len.to_le_bytes());
        }
        fields.outcomes.encode(&mut out);
        Self {
            kind: fields.kind,
            version: fields.version,
            prior: fields.prior,
            user_version: fields.user_version,
            result: fields.result,
            reqid: fields.reqid,
            hash: o.hash,
            bytes: out.into(),
        }
    }

    /// The placeholder for this entry in a log whose PG has lost the object in a split: a failure without an object or
    /// a request. It is the same on every replica, however many splits there were.
    fn elsewhere(&self) -> Self {
        Self::new(&EntryFields {
            kind: EntryKind::Failed,
            version: self.version,
            prior: EVersion::default(),
            user_version: self.user_version,
            result: 0,
            reqid: ReqId::default(),
            object: &HObject::min(),
            outcomes: Vec::new(),
        })
    }

    /// The same entry under another version.
    pub fn with_version(&self, version: EVersion) -> Self {
        let Self { kind, prior, user_version, result, reqid, .. } = *self;
        let (object, outcomes) = (&self.object(), self.outcomes());
        Self::new(&EntryFields {
            kind,
            version,
            prior,
            user_version,
            result,
            reqid,
            object,
            outcomes,
        })
    }

    /// Validates all of `bytes`, so that [`Entry::object`] cannot fail later. It copies them, because an entry stays
    /// for thousands of writes, and a slice would keep the whole message and its data in memory.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        Ok(Self::parse_with_object(bytes)?.0)
    }

    /// Decodes entries that have to follow `head` without a gap.
    pub fn parse_after(mut head: EVersion, entries: &[Bytes]) -> Result<Vec<Self>> {
        let parse = |bytes: &Bytes| {
            let entry = Self::parse(bytes)?;
            if !entry.follows(head) {
                let value = entry.version.version;
                return Err(DecodeError::Invalid { what: "log entry version", value });
            }
            head = entry.version;
            Ok(entry)
        };
        entries.iter().map(parse).collect()
    }

    /// As [`Entry::parse`], and also returns the entry's object.
    pub fn parse_with_object(bytes: &[u8]) -> Result<(Self, HObject)> {
        let mut r = Reader::new(bytes);
        match r.u8()? {
            FORMAT => {}
            v => return Err(DecodeError::Invalid { what: "log entry format", value: v as u64 }),
        }
        let kind = match r.u8()? {
            1 => EntryKind::Modify,
            2 => EntryKind::Delete,
            3 => EntryKind::Failed,
            v => return Err(DecodeError::Invalid { what: "log entry kind", value: v as u64 }),
        };
        let version = r.get()?;
        let prior = r.get()?;
        let user_version = r.u64()?;
        let result = r.i32()?;
        let reqid = ReqId { name: r.get()?, tid: r.u64()?, inc: r.i32()? };
        let object: HObject = r.get()?;
        let _: Vec<StoredOutcome> = r.get()?;
        r.finish("log entry")?;
        let (hash, bytes) = (object.hash, Bytes::copy_from_slice(bytes));
        Ok((Self { kind, version, prior, user_version, result, reqid, hash, bytes }, object))
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }
    /// Whether this entry may be appended to a log with this head.
    pub fn follows(&self, head: EVersion) -> bool {
        head.version.checked_add(1) == Some(self.version.version)
            && self.version.epoch >= head.epoch
    }
    pub fn object(&self) -> HObject {
        let mut r = Reader::new(&self.bytes[OBJECT_OFFSET..]);
        r.get().expect("entries are checked when they are parsed")
    }
    /// The usage of the PG after this entry, if its primary knew it.
    pub fn totals(&self) -> Option<Totals> {
        let len: u32 = Reader::new(&self.bytes[OBJECT_LEN]).get().ok()?;
        let start = OBJECT_OFFSET + self.object().to_vec().len();
        Reader::new(self.bytes.get(start..OBJECT_LEN.end + len as usize)?).get().ok()
    }
    pub fn outcomes(&self) -> Vec<StoredOutcome> {
        let mut r = Reader::new(&self.bytes[OBJECT_LEN.start..]);
        let skipped = r.u32().and_then(|len| r.skip("object", len as usize));
        skipped.and_then(|_| r.get()).expect("entries are checked when they are parsed")
    }
}

/// The recent entries of a PG, with the versions in `(tail, head]`.
#[derive(Debug, Clone, Default)]
pub struct PgLog {
    entries: VecDeque<Entry>,
    /// The version before the first entry; zero if no entry was ever trimmed.
    tail: EVersion,
    /// The version of each request's entry. Clients choose these keys, but the log's length bounds the cost of
    /// collisions.
    requests: FixedMap<ReqId, u64>,
    last_user_version: u64,
    /// The first version of each recent epoch, including trimmed ones. Versions are dense, so this tells whether any
    /// version was part of this log.
    epochs: VecDeque<EVersion>,
    marks: Marks,
}

impl PgLog {
    pub fn new(tail: EVersion) -> Self {
        Self { tail, epochs: VecDeque::from([tail]), ..Self::default() }
    }
    pub fn tail(&self) -> EVersion {
        self.tail
    }
    pub fn head(&self) -> EVersion {
        self.entries.back().map_or(self.tail, |e| e.version)
    }
    /// The highest user version of any entry that is or was in the log.
    pub fn last_user_version(&self) -> u64 {
        self.last_user_version
    }
    /// Accounts for the user version of entries that this log does not have.
    pub fn raise_user_version(&mut self, version: u64) {
        self.last_user_version = self.last_user_version.max(version);
    }
    pub fn len(&self) -> usize {
        self.entries.len()
    }
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn marks(&self) -> &Marks {
        &self.marks
    }
    /// If `object` is unfound, the conditions under which another copy has it.
    pub fn need_of(&self, object: &HObject) -> Option<Need> {
        Need::of(self.get(self.marks.version_of(object)?)?)
    }

    /// Appends an entry, which must follow the head.
    pub fn append(&mut self, entry: Entry) {
        let (head, version) = (self.head(), entry.version);
        assert!(
            entry.follows(head),
            "the log is dense and epochs do not go back: {head} {version}"
        );
        self.raise_user_version(entry.user_version);
        if entry.reqid != ReqId::default() {
            self.requests.insert(entry.reqid, entry.version.version);
        }
        if self.epochs.back().is_none_or(|last| last.epoch != version.epoch) {
            if self.epochs.len() == EPOCHS_KEPT {
                self.epochs.pop_front();
            }
            self.epochs.push_back(version);
        }
        self.marks.note(&entry);
        self.entries.push_back(entry);
    }

    pub fn get(&self, version: u64) -> Option<&Entry> {
        let index = version.checked_sub(self.tail.version + 1)?;
        self.entries.get(index as usize)
    }
    /// The entry of a request that was executed before.
    pub fn find(&self, reqid: &ReqId) -> Option<&Entry> {
        self.last_of(reqid).filter(|entry| Mark::of(entry) != Some(Mark::Undone))
    }
    /// The newest entry of a request, which may be the mark that undoes it.
    pub fn last_of(&self, reqid: &ReqId) -> Option<&Entry> {
        self.get(*self.requests.get(reqid)?)
    }
    /// Whether `object` has an entry after `version`, or the log is too short to tell.
    pub fn may_have_changed(&self, object: &HObject, version: u64) -> bool {
        version < self.tail.version || self.after(version).any(|entry| entry.object() == *object)
    }
    /// The entries after `version`.
    pub fn after(&self, version: u64) -> impl DoubleEndedIterator<Item = &Entry> {
        let skip = version.saturating_sub(self.tail.version) as usize;
        self.entries.range(skip.min(self.entries.len())..)
    }
    /// True if an entry with exactly this version is in the log, or it is the tail.
    pub fn contains(&self, version: EVersion) -> bool {
        version == self.tail || self.get(version.version).is_some_and(|e| e.version == version)
    }

    /// True if an entry with exactly this version is in the log or was, as far as that is remembered.
    pub fn had(&self, version: EVersion) -> bool {
        let began = self.epochs.iter().rev().find(|began| began.version <= version.version);
        let same = began.is_some_and(|began| began.epoch == version.epoch);
        same && version.version <= self.head().version || self.contains(version)
    }

    /// Where a replica whose log equals ours up to `common` continues with ours, and whether it has to discard its own
    /// entries because ours do not reach back that far.
    pub fn follow_from(&self, common: EVersion) -> (EVersion, bool) {
        if common.version < self.tail.version { (self.tail, true) } else { (common, false) }
    }

    /// Removes the entries after `version`.
    pub fn rewind(&mut self, version: u64) {
        while self.epochs.back().is_some_and(|began| began.version > version) {
            self.epochs.pop_back();
        }
        while self.entries.back().is_some_and(|e| e.version.version > version) {
            let entry = self.entries.pop_back().expect("there is a last entry");
            self.forget(&entry);
        }
        if self.marks.newest() > version {
            self.marks = Marks::of(self.entries.iter());
        }
    }

    /// Trims the log to [`KEPT`] entries once it has [`TRIM_BATCH`] more. It stops at an entry after `complete`, and at
    /// the mark of an unfound object. Returns the trimmed entries.
    pub fn trim(&mut self, complete: u64) -> Vec<Entry> {
        let (kept, mut trimmed) = (KEPT.get(), Vec::new());
        if !KEPT.is_reached_by(self.entries.len().saturating_sub(TRIM_BATCH.min(kept))) {
            return trimmed;
        }
        while self.entries.len() > kept
            && self.entries.front().is_some_and(|e| e.version.version <= complete)
            && self.entries.front().is_some_and(|e| !self.marks.pins(e, complete))
        {
            let entry = self.entries.pop_front().expect("there is a first entry");
            self.tail = entry.version;
            self.forget(&entry);
            trimmed.push(entry);
        }
        trimmed
    }

    /// Splits off the log of a new PG. Both logs keep all versions, and each has placeholders for the other's entries.
    /// Returns the new log, and the placeholders that this one has got.
    pub fn split(&mut self, is_theirs: impl Fn(&HObject) -> bool) -> (Self, Vec<Entry>) {
        let mut theirs = self.clone();
        let mut given = Vec::new();
        for (ours, theirs) in self.entries.iter_mut().zip(&mut theirs.entries) {
            let elsewhere = ours.elsewhere();
            if ours.bytes == elsewhere.bytes {
                continue;
            }
            let entry = if is_theirs(&ours.object()) {
                given.push(elsewhere.clone());
                ours
            } else {
                theirs
            };
            *entry = elsewhere;
        }
        self.index();
        theirs.index();
        (theirs, given)
    }

    /// The log of two PGs that are merged in `epoch`. It has the last requests and the marks of both under new
    /// versions, and overlaps with no earlier log. Its head depends only on their heads, because replicas may have
    /// trimmed differently.
    pub fn merged(logs: [&Self; 2], epoch: u32) -> Self {
        let mut entries = Vec::new();
        for log in logs {
            // Every replica has these entries, however far it has trimmed.
            let last = log.entries.iter().rev().take(KEPT.get());
            entries.extend(last.filter(|entry| entry.reqid != ReqId::default()).enumerate());
        }
        // The two logs are interleaved by age, so that trimming takes the oldest entries of both.
        entries.sort_by_key(|(age, _)| std::cmp::Reverse(*age));
        let [one, other] = logs;
        let head = one.head().version.max(other.head().version) + 2 * KEPT.get() as u64 + 1;
        let mut log = Self::new(EVersion { epoch, version: head - entries.len() as u64 });
        let marks = logs.iter().flat_map(|of| of.marks.iter().filter_map(|(_, at)| of.get(at)));
        for entry in entries.into_iter().map(|(_, entry)| entry).chain(marks) {
            log.append(entry.with_version(EVersion { epoch, version: log.head().version + 1 }));
        }
        log.raise_user_version(one.last_user_version.max(other.last_user_version));
        log
    }

    /// The entries that [`Self::merged`] leaves out.
    pub fn beyond_merge(&self) -> impl Iterator<Item = &Entry> {
        self.entries.range(..self.len().saturating_sub(KEPT.get()))
    }

    fn index(&mut self) {
        self.marks = Marks::of(self.entries.iter());
        self.requests = FixedMap::default();
        let asked = self.entries.iter().filter(|entry| entry.reqid != ReqId::default());
        self.requests.extend(asked.map(|entry| (entry.reqid, entry.version.version)));
    }

    fn forget(&mut self, entry: &Entry) {
        if self.requests.get(&entry.reqid) == Some(&entry.version.version) {
            self.requests.remove(&entry.reqid);
        }
    }
}

/// What has to be copied to bring a replica in line with the authoritative log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Repair {
    /// The logs are equal up to `common`, and `objects` may differ. The replica has them as of `common`, except for
    /// those in `other`, to which it has divergent writes.
    Objects { common: EVersion, objects: BTreeSet<HObject>, other: BTreeSet<HObject> },
    /// The same, but the authoritative OSD knows the changed objects only by their hashes, so it has to list the PG.
    Unnamed { common: EVersion, other: BTreeSet<HObject> },
    /// The logs have no known version in common, so the whole PG is backfilled.
    Everything,
}

/// Compares a replica's log with the authoritative one. `changed` covers the writes that the authoritative log has
/// trimmed.
pub fn compare(authority: &PgLog, changed: Option<&Changed>, member: &PgLog) -> Repair {
    let known = |version: &EVersion| match changed {
        Some(_) => authority.had(*version),
        None => authority.contains(*version),
    };
    let entries = member.entries.iter().rev().map(|entry| entry.version);
    let mut versions = [member.head()].into_iter().chain(entries).chain([member.tail]);
    let Some(common) = versions.find(known) else { return Repair::Everything };
    let named = |entries: &mut dyn Iterator<Item = &Entry>| -> BTreeSet<HObject> {
        entries.filter(|e| e.kind != EntryKind::Failed).map(Entry::object).collect()
    };
    let other = named(&mut member.after(common.version));
    let mut objects = BTreeSet::new();
    if common.version < authority.tail.version {
        let Some(changed) = changed.filter(|changed| changed.reaches(common.version)) else {
            return Repair::Everything;
        };
        match changed.trimmed_after(common.version) {
            Some(trimmed) => objects = trimmed.cloned().collect(),
            None => return Repair::Unnamed { common, other },
        }
    }
    objects.append(&mut named(&mut authority.after(common.version)));
    objects.extend(other.iter().cloned());
    Repair::Objects { common, objects, other }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use types::{EntityName, PoolId};

    pub(crate) fn entry(epoch: u32, version: u64, name: &str) -> Entry {
        Entry::new(&EntryFields {
            kind: EntryKind::Modify,
            version: EVersion { epoch, version },
            prior: EVersion::default(),
            user_version: version,
            result: 0,
            reqid: ReqId { name: EntityName::client(4100), tid: version, inc: epoch as i32 },
            object: &HObject::head(PoolId(1), "", "", name),
            outcomes: vec![(3, Bytes::from_static(b"out"))],
        })
    }
    fn log(entries: &[(u32, u64, &str)]) -> PgLog {
        let mut log = PgLog::default();
        for (epoch, version, name) in entries {
            log.append(entry(*epoch, *version, name));
        }
        log
    }

    #[test]
    fn members_that_have_trimmed_differently_merge_to_the_same_log() {
        let end = ENTRIES_KEPT as u64 + 100;
        let merged = |tail: u64| {
            let mut log = PgLog::new(EVersion { epoch: 1, version: tail });
            (tail + 1..=end).for_each(|version| {
                log.append(entry(1, version, ["a", "b", "b"][version as usize % 3]))
            });
            let (theirs, _) = log.split(|object| object.name == "b");
            PgLog::merged([&log, &theirs], 2).entries
        };
        assert!(merged(0) == merged(100));
    }

    fn names(repair: Repair) -> (u64, Vec<String>) {
        match repair {
            Repair::Objects { common, objects, .. } => {
                let mut names: Vec<String> = objects.into_iter().map(|o| o.name).collect();
                names.sort();
                (common.version, names)
            }
            _ => (u64::MAX, Vec::new()),
        }
    }

    #[test]
    fn entries_round_trip_and_refuse_cut_bytes() {
        let e = entry(3, 7, "object");
        assert_eq!(Entry::parse(e.bytes()).unwrap(), e);
        assert_eq!(e.object().name, "object");
        assert_eq!(e.outcomes(), vec![(3, Bytes::from_static(b"out"))]);
        for len in 0..e.bytes().len() {
            assert!(Entry::parse(&e.bytes()[..len]).is_err());
        }
    }

    #[test]
    fn an_entry_holds_nothing_of_the_message_that_it_came_in() {
        let message = Bytes::copy_from_slice(entry(3, 7, "object").bytes());
        let parsed = Entry::parse(&message).unwrap();
        assert!(message.is_unique() && parsed.object().name == "object");
    }

    #[test]
    fn a_laggard_needs_what_it_missed() {
        let authority = log(&[(1, 1, "a"), (1, 2, "b"), (1, 3, "c")]);
        assert_eq!(
            names(compare(&authority, None, &log(&[(1, 1, "a")]))),
            (1, vec!["b".to_owned(), "c".to_owned()])
        );
        assert_eq!(names(compare(&authority, None, &authority)), (3, vec![]));
    }

    #[test]
    fn a_divergent_entry_names_its_object_too() {
        let authority = log(&[(1, 1, "a"), (3, 2, "b")]);
        let member = log(&[(1, 1, "a"), (2, 2, "x"), (2, 3, "y")]);
        assert_eq!(
            names(compare(&authority, None, &member)),
            (1, vec!["b".into(), "x".into(), "y".into()])
        );
    }

    #[test]
    fn logs_that_do_not_meet_need_everything() {
        let mut authority = PgLog::default();
        for v in 1..=(ENTRIES_KEPT + TRIM_BATCH) as u64 {
            authority.append(entry(1, v, "o"));
        }
        let half = TRIM_BATCH as u64 / 2;
        assert_eq!(authority.trim(half).len() as u64, half);
        assert_eq!(authority.trim(u64::MAX), [], "only whole batches");
        assert_eq!(compare(&authority, None, &log(&[(1, 1, "o")])), Repair::Everything);
        assert_eq!(authority.tail().version, half);
        assert_eq!(authority.get(half + 1).unwrap().version.version, half + 1);
        assert!(authority.get(half).is_none());
    }

    #[test]
    fn a_log_knows_what_it_had_and_what_has_changed_since() {
        let (mut authority, mut changed) = (PgLog::default(), Changed::default());
        for v in 1..=(ENTRIES_KEPT + TRIM_BATCH) as u64 {
            let entry = entry(1 + v as u32 / 3, v, &format!("o{}", v % 30));
            changed.note(v, &entry.object(), None);
            authority.append(entry);
        }
        let ahead = log(&[(1, 1, "o1"), (1, 2, "o2"), (1, 3, "other")]);
        authority.trim(u64::MAX).iter().for_each(|entry| changed.note_trimmed(entry));
        assert!(authority.tail().version > 2);
        assert!(authority.had(EVersion { epoch: 1, version: 2 }));
        assert!(!authority.had(EVersion { epoch: 1, version: 3 }));
        let Repair::Objects { common, objects, other } =
            compare(&authority, Some(&changed), &ahead)
        else {
            panic!("{changed:?}")
        };
        assert_eq!(common.version, 2);
        assert_eq!(other.iter().map(|o| &o.name[..]).collect::<Vec<_>>(), ["other"]);
        assert_eq!(objects.len(), ENTRIES_KEPT + TRIM_BATCH - 2 + 1);
        changed.give_up_names();
        assert_eq!(compare(&authority, Some(&changed), &ahead), Repair::Unnamed { common, other });
        authority.rewind(authority.tail().version);
        assert!(authority.had(EVersion { epoch: 1, version: 2 }));
    }

    #[test]
    fn a_split_log_has_all_versions_and_only_its_own_objects() {
        let mut l = log(&[(1, 1, "a"), (1, 2, "b"), (2, 3, "a"), (2, 4, "c")]);
        let whole = l.clone();
        let (mut b, given) = l.split(|object| object.name == "b");
        assert_eq!(given.iter().map(|e| e.version.version).collect::<Vec<_>>(), [2]);
        assert_eq!((l.head(), b.head(), b.tail()), (whole.head(), whole.head(), whole.tail()));
        let names = |member: &PgLog| names(compare(member, None, &PgLog::default()));
        assert_eq!(names(&l), (0, vec!["a".into(), "c".into()]));
        assert_eq!(names(&b), (0, vec!["b".into()]));
        let second = whole.get(2).unwrap();
        assert!(l.find(&second.reqid).is_none());
        assert_eq!(b.find(&second.reqid), Some(second));
        assert_eq!(b.last_user_version(), 4);
        // Two splits in a row leave the same entries as one split into three.
        let (c, _) = l.split(|object| object.name == "c");
        assert_eq!(l.get(2).unwrap().bytes(), c.get(2).unwrap().bytes());
        let (nothing, given) = b.split(|object| object.name == "c");
        assert!(given.is_empty() && nothing.after(0).all(|e| e.kind == EntryKind::Failed));
        assert!(b.get(2).unwrap().object().name == "b");
    }

    #[test]
    fn requests_are_found_until_trimmed_or_rewound() {
        let mut l = log(&[(1, 1, "a"), (1, 2, "b")]);
        let second = l.get(2).unwrap().reqid;
        assert_eq!(l.find(&second).unwrap().version.version, 2);
        l.rewind(1);
        assert!(l.find(&second).is_none());
        assert_eq!(l.head().version, 1);
    }
}
