//! The scanner, which is a replica's part of a scrub: it computes the checksums of some objects.
//!
//! The objects are scanned as they are when the request arrives. Their data is read afterwards, but as of that moment. A scan
//! pauses for metadata that is not in memory, and for other work. It then resumes at the same key, unless the log shows a
//! change of one of its objects.
//!
//! A write to part of an unreadable block succeeds, and makes its object a *suspect*, as a replica's failed read does.
//! The replica asks for a deep scrub with repair until one has scanned the object. It does not just pull the primary's copy,
//! which may have a bad block of its own.

use crate::context::{
    Context, OmapCursor, PgContext, ReadResult, ReadTarget, ScanRequest, ScrubAction, Work,
    objects_in, pg_range,
};
use crate::ops::info::INFO_XATTR;
use crate::ops::own_xattrs;
use crate::pg::scheme;
use bytes::Bytes;
use messenger::messages::peer::{Body, Look, Place, Seen, SeenObject};
use seastore::{Miss, Piece, ReadData};
use std::collections::BTreeMap;
use types::bound::Bound;
use types::hash::crc32c;
use types::{FixedMap, HObject, Instant, PgId};

/// The bytes of one object that one scan reads.
pub const LOOK_BYTES: Bound =
    Bound { name: "osd.scrub_read_bytes", value: 512 << 10, least: 16 << 10 };
/// The omap pairs of one object that one scan reads.
pub const LOOK_PAIRS: Bound = Bound { name: "osd.scrub_omap_pairs", value: 4096, least: 4 };
/// The most objects in one reply. The primary asks for fewer, but another replica may have more.
const LOOK_OBJECTS: usize = 1024;
/// The bytes of xattrs and omap after which a scan ends its turn.
const TURN_BYTES: usize = 2 << 20;

/// In a request the empty key stands for the beginning, so the least other key takes its place as a cursor.
const AFTER_EMPTY_KEY: &[u8] = &[0];

/// How many more omap pairs a request covers after a value of `len` bytes. A large value ends it, which bounds its memory.
fn pairs_left_after(left: usize, len: usize) -> usize {
    if len > seastore::VALUE_BYTES_MAX { 0 } else { left - 1 }
}

/// Why a scan has stopped before its end.
#[derive(Debug)]
pub enum Pause {
    Miss(Miss),
    TurnIsOver,
}

impl From<Miss> for Pause {
    fn from(miss: Miss) -> Self {
        Self::Miss(miss)
    }
}

/// A scan whose data are being read.
#[derive(Debug)]
struct Scan {
    request: ScanRequest,
    seen: Seen,
    reads: usize,
}

fn checksum(sum: u32, data: &ReadData) -> u32 {
    static ZEROS: [u8; 4096] = [0; 4096];
    data.pieces.iter().fold(sum, |mut sum, piece| match piece {
        Piece::Data(bytes) => crc32c(sum, bytes),
        Piece::Zeros(len) => {
            let mut left = *len as usize;
            while left > 0 {
                let step = left.min(ZEROS.len());
                sum = crc32c(sum, &ZEROS[..step]);
                left -= step;
            }
            sum
        }
    })
}

/// Names and values with their lengths, so that no two lists have the same sum by moving a byte.
fn pair(sum: u32, name: &[u8], value: &[u8]) -> u32 {
    let lengths = [name.len() as u32, value.len() as u32].map(u32::to_le_bytes);
    crc32c(crc32c(crc32c(sum, lengths.as_flattened()), name), value)
}

#[derive(Debug, Default)]
pub struct Scanner {
    /// Replies whose data is being read.
    scans: FixedMap<u64, Scan>,
    /// Scans that continue in the next turn, each with the time of its pause.
    paused: Vec<(Instant, ScanRequest)>,
    /// The last request of a PG, if a write has overtaken its scan. A repetition is scanned in one turn, or it might never end.
    overtaken: BTreeMap<PgId, Look>,
}

impl Scanner {
    /// Takes the primary's request, and relays it on the route of writes.
    pub fn on_request(&mut self, cx: &mut PgContext<'_>, number: u32, look: Look) {
        let Some(from) = cx.pg.mapping().primary else { return };
        for next in scheme::next_hops(cx.pg.mapping(), cx.me).collect::<Vec<_>>() {
            cx.send(next, Body::Look { number, look: Box::new(look.clone()) });
        }
        self.scan(cx, ScanRequest::new(cx.pg.id(), cx.pg.since(), from, number, look));
    }

    pub fn next_deadline(&self) -> Instant {
        self.paused.first().map_or(Instant::NEVER, |(at, _)| *at)
    }

    /// Continues the scan that has paused first.
    pub fn poll(&mut self, cx: &mut Context<'_>) {
        if !self.paused.is_empty() {
            let (_, request) = self.paused.remove(0);
            cx.with_interval(request.pg, request.since, |cx| self.scan(cx, request));
        }
    }

    /// Scans the objects of a request, and replies when their data have been read.
    pub fn scan(&mut self, cx: &mut PgContext<'_>, mut request: ScanRequest) {
        // Delayed transactions are not in the store yet, and a copy that is being recovered is incomplete.
        let is_acting = cx.pg.is_active() || cx.pg.is_replica();
        if !cx.store.is_current() || cx.pg.is_being_copied() && !is_acting {
            let seen = Seen { as_of: Seen::NOT_NOW, ..Seen::default() };
            return Self::reply(cx, request, seen);
        }
        let head = cx.pg.log().head().version;
        let held_at = request.holds_at.replace(head);
        if held_at.is_none_or(|version| has_changed(cx, &request.look, version)) {
            (request.begun, request.omap) = (Seen { as_of: head, ..Seen::default() }, None);
            if held_at.is_some() {
                self.overtaken.insert(request.pg, request.look.clone());
            }
        }
        self.overtaken.retain(|pg, look| *pg != request.pg || *look == request.look);
        let budget = if self.overtaken.contains_key(&request.pg) { usize::MAX } else { TURN_BYTES };
        let looked = look_at(cx, &mut request, budget);
        // Also before a pause, because a repair that has replaced half of an object may end during it.
        for object in &mut request.begun.objects {
            object.unreadable |= awaits_repair(cx, &object.object);
        }
        match looked {
            Ok(()) => {}
            Err(Pause::TurnIsOver) => return self.paused.push((cx.now.mono, request)),
            Err(Pause::Miss(miss)) => {
                return cx.store.wait_task(&miss, Work::Scan(Box::new(request)).into(), cx.out);
            }
        }
        let seen = std::mem::take(&mut request.begun);
        let id = cx.store.take_token();
        let deep = request.look.deep;
        let alone = request.look.after == request.look.upto;
        let offset = if alone { request.look.from.offset } else { 0 };
        if deep {
            cx.hints
                .clear_suspects(cx.store, |o| *o > request.look.after && *o <= request.look.upto);
        }
        let mut scan = Scan { request, seen, reads: 0 };
        for (index, object) in scan.seen.objects.iter_mut().enumerate() {
            if !deep || offset >= object.size {
                continue;
            }
            let target = ReadTarget::Scan { pg: cx.pg.id(), id, index };
            match cx.store.read(&object.object, offset, LOOK_BYTES.get() as u64, target, cx.out) {
                Some(Ok(data)) => object.data = checksum(object.data, &data),
                Some(Err(_)) => object.unreadable = true,
                None => scan.reads += 1,
            }
        }
        if scan.reads > 0 {
            self.scans.insert(id, scan);
        } else {
            Self::reply(cx, scan.request, scan.seen);
        }
    }

    pub fn on_read(&mut self, cx: &mut Context<'_>, (id, index): (u64, usize), result: ReadResult) {
        let Some(scan) = self.scans.get_mut(&id) else { return };
        let object = &mut scan.seen.objects[index];
        match result {
            Ok(data) => object.data = checksum(object.data, &data),
            Err(_) => object.unreadable = true,
        }
        scan.reads -= 1;
        if scan.reads == 0
            && let Some(Scan { request, seen, .. }) = self.scans.remove(&id)
        {
            cx.with_pg(request.pg, |cx| Self::reply(cx, request, seen));
        }
    }

    /// Replies to the primary, which may be this OSD, unless the interval has ended.
    pub fn reply(cx: &mut PgContext<'_>, request: ScanRequest, seen: Seen) {
        let ScanRequest { since, from, number, .. } = request;
        if cx.pg.since() != since {
            return;
        }
        if from == cx.me {
            let rest = rest_after(request, &seen);
            cx.defer_scrub(ScrubAction::Scanned(number, Box::new((seen, rest))));
        } else {
            cx.send(from, Body::Seen { number, seen });
        }
    }
}

/// Whether this copy of `object` is never read until a repair completes it. It has no vote.
fn awaits_repair(cx: &PgContext<'_>, object: &HObject) -> bool {
    match cx.pg.is_primary() {
        true => cx.pg.replaced().contains(object),
        false => cx.pg.local.is_dirty(object),
    }
}

/// Whether an object of `look` may have changed after `version`. A write may also change the clones of its object.
fn has_changed(cx: &PgContext<'_>, Look { after, upto, .. }: &Look, version: u64) -> bool {
    let is_asked =
        |o: HObject| o.hash == after.hash || o.hash == upto.hash || *after < o && o < *upto;
    let log = cx.pg.log();
    version < log.tail().version || log.after(version).any(|entry| is_asked(entry.object()))
}

/// Where the part of the last object begins that `request` has not covered.
fn rest_after(ScanRequest { look, omap, .. }: ScanRequest, seen: &Seen) -> Option<Place> {
    let size = seen.objects.last().filter(|last| look.deep && last.object == look.upto)?.size;
    let offset =
        look.from.offset.saturating_add(LOOK_BYTES.get() as u64).min(size.max(look.from.offset));
    let key = omap.and_then(|cursor| cursor.after).map(|key| key.max(AFTER_EMPTY_KEY.to_vec()));
    let no_omap = key.is_none();
    let key = key.unwrap_or_default().into();
    (offset < size || !no_omap).then_some(Place { key, no_omap, offset })
}

/// Continues to scan the metadata of the objects that `request` names, for about `budget` bytes.
pub fn look_at(
    cx: &PgContext<'_>,
    request: &mut ScanRequest,
    mut budget: usize,
) -> Result<(), Pause> {
    let Some((_, end)) = pg_range(cx.view, request.pg) else { return Ok(()) };
    let ScanRequest { begun, unreadable, awaited, omap, .. } = request;
    *awaited = None;
    if begun.objects.pop_if(|last| !last.unreadable && unreadable.contains(&last.object)).is_some()
    {
        *omap = None;
    }
    scan_omap(cx, request, &mut budget)?;
    let Look { after, upto, .. } = request.look.clone();
    let last = request.begun.objects.last().map(|last| last.object.clone());
    let done = last.or_else(|| (after != upto).then_some(after));
    if done.as_ref().is_some_and(|done| *done >= upto) {
        return Ok(());
    }
    if let Some(done) = &done {
        for object in objects_in(cx.store, done, (&upto).min(&end)) {
            let object = object?;
            if request.begun.objects.len() == LOOK_OBJECTS {
                return Ok(());
            } else if *object > *done {
                scan_object(cx, request, &object, &mut budget)?;
            }
        }
    }
    match upto < end && !upto.name.is_empty() {
        true => scan_object(cx, request, &upto, &mut budget),
        false => Ok(()),
    }
}

/// Adds an object to those that have been seen, if it exists.
fn scan_object(
    cx: &PgContext<'_>,
    request: &mut ScanRequest,
    object: &HObject,
    budget: &mut usize,
) -> Result<(), Pause> {
    if *budget == 0 {
        return Err(Pause::TurnIsOver);
    }
    let Some(stat) = cx.store.stat(object)? else { return Ok(()) };
    let (look, mut unreadable) = (&request.look, request.unreadable.contains(object));
    let alone = look.after == look.upto;
    // The primary's scan also finds the key at which the next request continues, even in an unreadable object.
    let has_omap =
        look.deep && !(alone && look.from.no_omap) && (!unreadable || request.from == cx.me);
    let after = (alone && !look.from.key.is_empty()).then(|| look.from.key.to_vec());
    let (mut info, mut xattrs, mut omap) = (Bytes::new(), !0, !0);
    if unreadable {
        info = cx.store.xattr(object, INFO_XATTR)?.map(Bytes::copy_from_slice).unwrap_or_default();
    } else {
        request.awaited = Some(object.clone());
        cx.store.xattrs(object, &mut |name, value| {
            *budget = budget.saturating_sub(name.len() + value.len());
            // Such a copy has no vote, so a single intact one prevails.
            unreadable |= own_xattrs::check(object, name, value).is_err();
            match name {
                INFO_XATTR => info = Bytes::copy_from_slice(value),
                name => xattrs = pair(xattrs, name, value),
            }
        })?;
        if has_omap && after.is_none() {
            let header = cx.store.omap_header(object)?;
            *budget = budget.saturating_sub(header.len());
            omap = crc32c(omap, header);
        }
        if has_omap && after.as_deref() == Some(AFTER_EMPTY_KEY) {
            // The cursor may have skipped this key. It is only read, because earlier releases leave it out of the checksum.
            cx.store.omap_get(object, AFTER_EMPTY_KEY)?;
        }
        request.awaited = None;
    }
    let (object, size) = (object.clone(), stat.size);
    request.begun.objects.push(SeenObject {
        object,
        info,
        size,
        xattrs,
        omap,
        data: !0,
        unreadable,
    });
    request.omap = has_omap.then_some(OmapCursor { after, left: LOOK_PAIRS.get() });
    scan_omap(cx, request, budget)
}

/// Continues in the omap of the last object that has been seen. This takes at least one pair, whatever the budget.
fn scan_omap(
    cx: &PgContext<'_>,
    request: &mut ScanRequest,
    budget: &mut usize,
) -> Result<(), Pause> {
    let cursor = request.omap.as_mut().filter(|cursor| cursor.left > 0);
    let Some((cursor, seen)) = cursor.zip(request.begun.objects.last_mut()) else { return Ok(()) };
    let (after, mut has_ended) = (cursor.after.clone(), true);
    let mut advance = |key: &[u8], len: usize| {
        key.clone_into(cursor.after.get_or_insert_default());
        cursor.left = pairs_left_after(cursor.left, len);
        *budget = budget.saturating_sub(key.len() + len);
        has_ended = cursor.left > 0 && *budget > 0;
        has_ended
    };
    if seen.unreadable {
        cx.store.omap_scan_lengths(&seen.object, after.as_deref(), b"", &mut advance)?;
    } else {
        let scanned = cx.store.omap_scan(&seen.object, after.as_deref(), b"", &mut |key, value| {
            seen.omap = pair(seen.omap, key, value);
            advance(key, value.len())
        });
        scanned.inspect_err(|_| request.awaited = Some(seen.object.clone()))?;
    }
    if has_ended {
        request.omap = None;
    } else if cursor.left > 0 {
        return Err(Pause::TurnIsOver);
    }
    Ok(())
}
