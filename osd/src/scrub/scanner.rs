//! The scanner, which is a replica's part of a scrub: it computes the checksums of some objects.
//!
//! The objects are scanned as they are when the request arrives. Their data is read afterwards, but as of that moment. If
//! metadata has to be fetched first, the scan resumes unless the PG has changed meanwhile, and otherwise starts again.
//!
//! A write to part of an unreadable block succeeds, and makes its object a *suspect*. No client reads a replica's copy, so
//! the replica asks for a deep scrub with repair until one has scanned the object. It does not just pull the primary's copy,
//! which may have a bad block of its own.

use crate::context::{
    Context, PgContext, ReadResult, ReadTarget, ScanRequest, ScrubAction, Work, pg_range,
};
use crate::ops::info::INFO_XATTR;
use crate::pg::scheme;
use bytes::Bytes;
use messenger::messages::peer::{Body, Look, Seen, SeenObject};
use seastore::{Miss, Piece, ReadData};
use types::hash::crc32c;
use types::{FixedMap, HObject};

/// The bytes of one object that one scan reads.
pub const LOOK_BYTES: u64 = 512 << 10;
/// The omap pairs of one object that one scan reads.
pub const LOOK_PAIRS: usize = 4096;
/// The most objects in one reply. The primary asks for fewer, but another replica may have more.
const LOOK_OBJECTS: usize = 1024;

/// How many more omap pairs a request covers after a value of `len` bytes. A large value ends it, which bounds its memory.
pub fn pairs_left_after(left: usize, len: usize) -> usize {
    if len > seastore::VALUE_BYTES_MAX { 0 } else { left - 1 }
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
    let lengths = [name.len() as u32, value.len() as u32].map(u32::to_le_bytes).concat();
    crc32c(crc32c(crc32c(sum, &lengths), name), value)
}

#[derive(Debug, Default)]
pub struct Scanner {
    /// Replies whose data is being read.
    scans: FixedMap<u64, Scan>,
}

impl Scanner {
    /// Takes the primary's request, and relays it on the route of writes.
    pub fn on_request(&mut self, cx: &mut PgContext<'_>, number: u32, look: Look) {
        let Some(from) = cx.pg.mapping().primary else { return };
        for next in scheme::next_hops(cx.pg.mapping(), cx.me).collect::<Vec<_>>() {
            cx.send(next, Body::Look { number, look: look.clone() });
        }
        self.scan(cx, ScanRequest::new(cx.pg.id(), cx.pg.since(), from, number, look));
    }

    /// Scans the objects of a request, and replies when their data have been read.
    pub fn scan(&mut self, cx: &mut PgContext<'_>, mut request: ScanRequest) {
        // Delayed transactions are not in the store yet, and objects that are being replaced are incomplete.
        if !cx.store.is_current() || cx.pg.is_being_copied() {
            let seen = Seen { as_of: Seen::NOT_NOW, ..Seen::default() };
            return Self::reply(cx, request, seen);
        }
        let as_of = cx.pg.log().head().version;
        let mut seen = std::mem::take(&mut request.begun);
        if seen.as_of != as_of {
            seen = Seen { as_of, ..Seen::default() };
        }
        if let Err(miss) = look_at(cx, &mut request, &mut seen.objects) {
            request.begun = seen;
            return cx.store.wait_task(&miss, Work::Scan(Box::new(request)).into(), cx.out);
        }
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
            let target = ReadTarget::Scan { id, index };
            match cx.store.read(&object.object, offset, LOOK_BYTES, target, cx.out) {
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
            cx.defer_scrub(ScrubAction::Scanned(number, Box::new(seen)));
        } else {
            cx.send(from, Body::Seen { number, seen });
        }
    }
}

/// Scans the metadata of the objects that `request` names, after those that are in `seen` already.
pub fn look_at(
    cx: &PgContext<'_>,
    request: &mut ScanRequest,
    seen: &mut Vec<SeenObject>,
) -> Result<(), Miss> {
    let ScanRequest { pg, look, awaited, unreadable, .. } = request;
    *awaited = None;
    let Some((_, end)) = pg_range(cx.view, *pg) else { return Ok(()) };
    let alone = look.after == look.upto;
    let found = match alone {
        true => cx.store.list(&look.upto, &end, 1)?,
        false => cx.store.list(&look.after, &end, LOOK_OBJECTS)?,
    };
    let is_asked =
        |o: &HObject| !o.name.is_empty() && (alone || *o > look.after) && *o <= look.upto;
    let last = seen.last().map(|last| last.object.clone());
    let is_new = |o: &HObject| last.as_ref().is_none_or(|last| o > last);
    for object in found.iter().filter(|o| is_asked(o) && is_new(o)) {
        let Some(stat) = cx.store.stat(object)? else { continue };
        let (mut info, mut xattrs, mut omap) = (Bytes::new(), !0, !0);
        let is_unreadable = unreadable.contains(object);
        if is_unreadable {
            info =
                cx.store.xattr(object, INFO_XATTR)?.map(Bytes::copy_from_slice).unwrap_or_default();
        } else {
            *awaited = Some((**object).clone());
            cx.store.xattrs(object, &mut |name, value| match name {
                INFO_XATTR => info = Bytes::copy_from_slice(value),
                name => xattrs = pair(xattrs, name, value),
            })?;
        }
        if look.deep && !is_unreadable && !(alone && look.from.no_omap) {
            let after = Some(&look.from.key[..]).filter(|key| alone && !key.is_empty());
            if after.is_none() {
                omap = crc32c(omap, cx.store.omap_header(object)?);
            }
            let mut left = LOOK_PAIRS;
            cx.store.omap_scan(object, after, b"", &mut |key, value| {
                omap = pair(omap, key, value);
                left = pairs_left_after(left, value.len());
                left > 0
            })?;
        }
        *awaited = None;
        seen.push(SeenObject {
            object: (**object).clone(),
            info,
            size: stat.size,
            xattrs,
            omap,
            data: !0,
            unreadable: is_unreadable,
        });
    }
    Ok(())
}
