//! The scan, which is a replica's part of a scrub: it computes the digests of some objects.
//!
//! The objects are scanned as they are when the request arrives. Their data is read afterwards, but
//! as of that moment. A scan pauses for metadata that is not in memory, and for other work. It then
//! resumes at the same key, unless the log shows a change of one of its objects.

use super::compare::fingerprint;
use super::copies;
use crate::context::task::Pending;
use crate::context::{PgContext, PgTask, objects_in, range_of};
use crate::ops::info::INFO_XATTR;
use crate::ops::own_xattrs;
use crate::pg::scheme;
use bytes::Bytes;
use messenger::messages::peer::{Body, Digest, Look, Place, Seen, SeenObject};
use seastore::{Contents, Miss, ReadError, VALUE_BYTES_MAX, ValueKey, ValueKind};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use twox_hash::XxHash3_64;
use types::HObject;
use types::bound::Bound;
use types::hash::crc32c;

/// The bytes of one object that one scan reads.
pub const LOOK_BYTES: Bound =
    Bound { name: "osd.scrub_read_bytes", value: 512 << 10, least: 16 << 10 };
/// The omap pairs of one object that one scan reads.
pub const LOOK_PAIRS: Bound = Bound { name: "osd.scrub_omap_pairs", value: 4096, least: 4 };
/// The most objects in one reply. The primary asks for fewer, but another replica may have more.
const LOOK_OBJECTS: usize = 1024;
/// The bytes of xattrs and omap after which a scan ends its turn.
const TURN_BYTES: usize = 2 << 20;

/// In a request the empty key stands for the beginning, so the least other key takes its place.
const AFTER_EMPTY_KEY: &[u8] = &[0];

/// The digest of no bytes.
const EMPTY: Digest = Digest { crc: !0, hash: Some(0) };

/// Sends a request on the route of writes, so that it follows those before it.
pub(super) fn relay(cx: &mut PgContext<'_>, number: u32, look: &Look) {
    for next in scheme::next_hops(cx.pg.mapping(), cx.me).collect::<Vec<_>>() {
        cx.send(next, Body::Look { number, look: Box::new(look.clone()) });
    }
}

/// Takes the primary's request. The scan begins before the next message is handled.
pub fn on_look(cx: &mut PgContext<'_>, number: u32, look: Look) {
    relay(cx, number, &look);
    let is_repeated = cx.pg.scrubs.scanning.replace(number) == Some(number);
    if let Some(primary) = cx.pg.mapping().primary.filter(|_| !is_repeated) {
        cx.spawn(|task| async move {
            let seen = scan(&task, look).await.seen;
            let reply = move |cx: &mut PgContext<'_>| {
                cx.pg.scrubs.scanning.take_if(|scanning| *scanning == number);
                cx.send(primary, Body::Seen { number, seen });
            };
            task.with(reply).await
        });
    }
}

/// The result of a scan.
pub struct Scanned {
    pub seen: Seen,
    /// Where the part of the last object begins that the request has not covered.
    pub rest: Option<Place>,
}

/// Scans the objects that `look` names.
pub async fn scan(task: &PgTask, look: Look) -> Scanned {
    let nothing = |seen| Scanned { seen, rest: None };
    let shared = Rc::new(RefCell::new(Scan { look, progress: None, unreadable: Vec::new() }));
    let Reading { mut scanned, reads, mut stored } = loop {
        let scan = shared.clone();
        match task.look_up(move |cx| scan.borrow_mut().advance(cx)).await {
            Ok(Turn::Reading(reading)) => break reading,
            Ok(Turn::Over) => task.io.sleep(Duration::ZERO).await,
            Ok(Turn::NotNow) => return nothing(Seen { as_of: Seen::NOT_NOW, ..Seen::default() }),
            // A large value lies in data blocks, so its damage concerns only its object.
            Err(ReadError::Io { .. } | ReadError::Corrupt(_))
                if shared.borrow_mut().give_up_awaited() => {}
            Err(error) => {
                task.alarm(format!("it cannot be scrubbed: {error}")).await;
                return nothing(Seen { failed: true, ..Seen::default() });
            }
        }
    };

    for DataRead { index, offset, read } in reads {
        let object = &mut scanned.seen.objects[index];
        match task.data(read).await.map(|data| data.into_bytes()) {
            Ok(bytes) => {
                add(&mut object.data, &bytes);
                stored.push((index, Contents::Data { offset, bytes }));
            }
            Err(_) => object.unreadable = true,
        }
    }

    let (look, seen) = (shared.borrow().look.clone(), &mut scanned.seen);
    for (index, contents) in stored.into_iter().filter(|_| look.deep) {
        let object = &seen.objects[index];
        let is_agreed = fingerprint(object).is_some_and(|print| look.agreed.contains(&print));
        seen.has_old_blocks |= rehash(task, (object, seen.as_of), contents, is_agreed).await;
    }
    scanned
}

/// Gives the old blocks of `contents` their hash if all replicas have agreed on them. Otherwise it
/// returns whether there are any.
async fn rehash(
    task: &PgTask,
    (seen, as_of): (&SeenObject, u64),
    contents: Contents,
    is_agreed: bool,
) -> bool {
    let object = seen.object.clone();
    let look = move |cx: &mut PgContext<'_>| {
        // The object must still have those contents.
        if has_changed(cx, &object, &object, as_of) || awaits_repair(cx, &object) {
            return Ok(false);
        } else if !is_agreed {
            return cx.store.has_old_blocks(&object, &contents);
        }
        cx.pg.scrubs.has_rehashed = true;
        cx.store.inner_mut().rehash(&object, &contents).map(|()| false)
    };
    !seen.unreadable && task.look_up(look).await == Ok(true)
}

/// How a turn of a scan has ended.
enum Turn {
    Reading(Reading),
    Over,
    NotNow,
}

/// A scan that has seen all metadata.
struct Reading {
    scanned: Scanned,
    reads: Vec<DataRead>,
    /// What is stored in data blocks, each with the index of its object.
    stored: Vec<(usize, Contents)>,
}

struct DataRead {
    /// Of the object, in the reply.
    index: usize,
    offset: u64,
    read: Pending,
}

/// Why a turn ends early.
enum Pause {
    Miss(Miss),
    TurnIsOver,
}

impl From<Miss> for Pause {
    fn from(miss: Miss) -> Self {
        Self::Miss(miss)
    }
}

struct Scan {
    look: Look,
    progress: Option<Progress>,
    /// The objects with a large value that could not be read.
    unreadable: Vec<HObject>,
}

/// What a scan has seen of the metadata so far.
#[derive(Default)]
struct Progress {
    seen: Seen,
    /// The large values, each with the index of its object.
    stored: Vec<(usize, Contents)>,
    /// The latest version of the PG at which all this is known to hold.
    holds_at: u64,
    /// The position in the omap of the last object, unless its end was reached.
    omap: Option<OmapCursor>,
    /// The object whose xattrs or omap are being fetched.
    awaited: Option<HObject>,
    /// The bytes that are left for this turn.
    budget: usize,
}

struct OmapCursor {
    /// The last key that was scanned.
    after: Option<Vec<u8>>,
    /// How many more pairs the request covers.
    left: usize,
}

impl Scan {
    /// Takes one turn. The last one starts the reads of the data.
    fn advance(&mut self, cx: &mut PgContext<'_>) -> Result<Turn, Miss> {
        // A copy in recovery is incomplete.
        if cx.pg.is_being_copied() && !cx.pg.is_active() && !cx.pg.is_replica() {
            return Ok(Turn::NotNow);
        }

        let (look, head) = (&self.look, cx.pg.log().head().version);
        if self
            .progress
            .take_if(|old| has_changed(cx, &look.after, &look.upto, old.holds_at))
            .is_some()
        {
            cx.pg.scrubs.overtaken = Some(Box::new(look.clone()));
        }
        cx.pg.scrubs.overtaken.take_if(|other| **other != *look);
        let begin = || Progress { seen: Seen { as_of: head, ..Seen::default() }, ..<_>::default() };
        let progress = self.progress.get_or_insert_with(begin);
        (progress.holds_at, progress.awaited) = (head, None);
        // A scan that writes overtake might never end, so it takes one long turn.
        progress.budget = if cx.pg.scrubs.overtaken.is_some() { usize::MAX } else { TURN_BYTES };

        let result = progress.scan_objects(cx, look, &self.unreadable);
        // Also before a pause, because a repair that has replaced half of an object may end in it.
        for object in &mut progress.seen.objects {
            object.unreadable |= awaits_repair(cx, &object.object);
        }
        match result {
            Ok(()) => Ok(Turn::Reading(std::mem::take(progress).read_data(cx, look))),
            Err(Pause::TurnIsOver) => Ok(Turn::Over),
            Err(Pause::Miss(miss)) => Err(miss),
        }
    }

    /// Counts the object whose value was being fetched as unreadable. Returns false without one.
    fn give_up_awaited(&mut self) -> bool {
        let progress = self.progress.as_mut().expect("a scan begins before it fetches");
        let Some(object) = progress.awaited.take() else { return false };
        if progress.seen.objects.pop_if(|last| last.object == object).is_some() {
            progress.omap = None;
        }
        self.unreadable.push(object);
        true
    }
}

impl Progress {
    fn scan_objects(
        &mut self,
        cx: &PgContext<'_>,
        look: &Look,
        unreadable: &[HObject],
    ) -> Result<(), Pause> {
        self.scan_omap(cx)?;
        let (Look { after, upto, .. }, (_, end)) =
            (look, range_of(cx.pg.id(), cx.pg.mapping().pg_num));
        let last = self.seen.objects.last().map(|last| last.object.clone());
        let done = last.or_else(|| (after != upto).then(|| after.clone()));
        if done.as_ref().is_some_and(|done| done >= upto) {
            return Ok(());
        }

        if let Some(done) = &done {
            for object in objects_in(cx.store, done, upto.min(&end)) {
                let object = object?;
                if self.seen.objects.len() == LOOK_OBJECTS {
                    return Ok(());
                } else if *object > *done {
                    self.scan_object(cx, look, &object, unreadable.contains(&object))?;
                }
            }
        }
        match *upto < end && !upto.name.is_empty() {
            true => self.scan_object(cx, look, upto, unreadable.contains(upto)),
            false => Ok(()),
        }
    }

    /// Adds an object to those that have been seen, if it exists.
    fn scan_object(
        &mut self,
        cx: &PgContext<'_>,
        look: &Look,
        object: &HObject,
        mut unreadable: bool,
    ) -> Result<(), Pause> {
        if self.budget == 0 {
            return Err(Pause::TurnIsOver);
        }
        let Some(stat) = cx.store.stat(object)? else { return Ok(()) };
        let alone = look.after == look.upto;
        // The primary also finds the key at which the next request continues in an unreadable one.
        let has_omap =
            look.deep && !(alone && look.from.no_omap) && (!unreadable || cx.pg.is_primary());
        let after = (alone && !look.from.key.is_empty()).then(|| look.from.key.to_vec());

        let (mut xattrs, mut omap, index) = (EMPTY, EMPTY, self.seen.objects.len());
        let mut stored = Vec::new();
        if !unreadable {
            self.awaited = Some(object.clone());
            cx.store.xattrs(object, &mut |name, value| {
                self.budget = self.budget.saturating_sub(name.len() + value.len());
                // Such a copy has no vote, so a single intact one prevails.
                unreadable |= own_xattrs::check(object, name, value).is_err();
                if name != INFO_XATTR {
                    add_pair(&mut xattrs, name, value);
                    stored.extend(large_value(index, ValueKind::Xattr, name, value));
                }
            })?;
            if has_omap && after.is_none() {
                let header = cx.store.omap_header(object)?;
                self.budget = self.budget.saturating_sub(header.len());
                add(&mut omap, header);
                stored.extend(large_value(index, ValueKind::OmapHeader, b"", header));
            }
            // The cursor may have skipped this key, which 0.6.0 leaves out of the CRC.
            if has_omap
                && after.as_deref() == Some(AFTER_EMPTY_KEY)
                && let Some(value) = cx.store.omap_get(object, AFTER_EMPTY_KEY)?
            {
                add_pair(&mut omap, AFTER_EMPTY_KEY, value);
                omap.crc = EMPTY.crc;
                stored.extend(large_value(index, ValueKind::OmapValue, AFTER_EMPTY_KEY, value));
            }
            self.awaited = None;
        }

        let info = Bytes::copy_from_slice(cx.store.xattr(object, INFO_XATTR)?.unwrap_or_default());
        let (object, size, data) = (object.clone(), stat.size, EMPTY);
        self.stored.extend(stored);
        self.seen.objects.push(SeenObject { object, info, size, xattrs, omap, data, unreadable });
        self.omap = has_omap.then_some(OmapCursor { after, left: LOOK_PAIRS.get() });
        self.scan_omap(cx)
    }

    /// Continues in the omap of the last object. This takes at least one pair, whatever the budget.
    fn scan_omap(&mut self, cx: &PgContext<'_>) -> Result<(), Pause> {
        let Some(cursor) = self.omap.as_mut().filter(|cursor| cursor.left > 0) else {
            return Ok(());
        };
        let index = self.seen.objects.len() - 1;
        let seen = &mut self.seen.objects[index];
        let (after, mut has_ended) = (cursor.after.clone(), true);
        let mut advance = |key: &[u8], len: usize| {
            key.clone_into(cursor.after.get_or_insert_default());
            // A large value ends the request, which bounds its memory.
            cursor.left = if len > VALUE_BYTES_MAX { 0 } else { cursor.left - 1 };
            self.budget = self.budget.saturating_sub(key.len() + len);
            has_ended = cursor.left > 0 && self.budget > 0;
            has_ended
        };

        let (object, after) = (&seen.object, after.as_deref());
        if seen.unreadable {
            cx.store.omap_scan_lengths(object, after, b"", &mut advance)?;
        } else {
            let scanned = cx.store.omap_scan(object, after, b"", &mut |key, value| {
                add_pair(&mut seen.omap, key, value);
                self.stored.extend(large_value(index, ValueKind::OmapValue, key, value));
                advance(key, value.len())
            });
            scanned.inspect_err(|_| self.awaited = Some(object.clone()))?;
        }

        if has_ended {
            self.omap = None;
        } else if cursor.left > 0 {
            return Err(Pause::TurnIsOver);
        }
        Ok(())
    }

    fn read_data(self, cx: &mut PgContext<'_>, look: &Look) -> Reading {
        let Self { seen, omap, stored, .. } = self;
        if !look.deep {
            return Reading { scanned: Scanned { seen, rest: None }, reads: Vec::new(), stored };
        }
        // This is the first request of a scrub.
        if look.after.name.is_empty() {
            copies::request_round(cx);
        }

        cx.hints.clear_suspects(cx.store, |object| *object > look.after && *object <= look.upto);
        let start = if look.after == look.upto { look.from.offset } else { 0 };
        let end = start.saturating_add(LOOK_BYTES.get() as u64);
        let with_data = seen.objects.iter().enumerate().filter(|(_, seen)| start < seen.size);
        let reads = Vec::from_iter(with_data.map(|(index, seen)| DataRead {
            index,
            offset: start,
            read: cx.tasks.read(cx, &seen.object, start..end),
        }));

        let key = omap.and_then(|cursor| cursor.after).map(|key| key.max(AFTER_EMPTY_KEY.to_vec()));
        let last = seen.objects.last().filter(|last| last.object == look.upto);
        let rest = last.filter(|last| end < last.size || key.is_some()).map(|last| Place {
            no_omap: key.is_none(),
            key: key.unwrap_or_default().into(),
            offset: end.min(last.size.max(start)),
        });
        Reading { scanned: Scanned { seen, rest }, reads, stored }
    }
}

fn add(digest: &mut Digest, bytes: &[u8]) {
    digest.crc = crc32c(digest.crc, bytes);
    digest.hash = digest.hash.map(|seed| XxHash3_64::oneshot_with_seed(seed, bytes));
}

/// Adds a name and a value with their lengths, so that moving a byte between them changes the CRC.
fn add_pair(digest: &mut Digest, name: &[u8], value: &[u8]) {
    let lengths = [name.len() as u32, value.len() as u32].map(u32::to_le_bytes);
    [lengths.as_flattened(), name, value].into_iter().for_each(|bytes| add(digest, bytes));
}

fn large_value(
    index: usize,
    kind: ValueKind,
    name: &[u8],
    value: &[u8],
) -> Option<(usize, Contents)> {
    let key = || ValueKey { kind, name: Bytes::copy_from_slice(name) };
    (value.len() > VALUE_BYTES_MAX).then(|| (index, Contents::LargeValue(key())))
}

/// Whether this copy of `object` is never read until a repair completes it. It has no vote.
fn awaits_repair(cx: &PgContext<'_>, object: &HObject) -> bool {
    match cx.pg.is_primary() {
        true => cx.pg.replaced().contains(object),
        false => cx.pg.local.is_dirty(object),
    }
}

/// Whether an object of this range may have changed after `version`. A write changes clones too.
fn has_changed(cx: &PgContext<'_>, after: &HObject, upto: &HObject, version: u64) -> bool {
    let is_asked =
        |o: HObject| o.hash == after.hash || o.hash == upto.hash || *after < o && o < *upto;
    let log = cx.pg.log();
    version < log.tail().version || log.after(version).any(|entry| is_asked(entry.object()))
}
