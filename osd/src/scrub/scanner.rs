//! A replica's part of a scrub: what it has of some objects.
//!
//! The objects are scanned as they are when the request arrives. Their data is read afterwards, but as of that moment. If
//! metadata has to be fetched first, the scan resumes unless the PG has changed meanwhile, and otherwise starts again.
//!
//! A write to part of an unreadable block succeeds, and makes its object a *suspect*. No client reads a replica's copy, so
//! the replica asks for a deep scrub with repair until one has scanned the object. It does not just pull the primary's copy,
//! which may have a bad block of its own.

use crate::context::{Action, Context, ReadTarget, ScanRequest, Work, pg_range};
use crate::ops::info::INFO_XATTR;
use crate::pg::scheme;
use bytes::Bytes;
use messenger::messages::peer::{Body, Look, Seen, SeenObject};
use seastore::{Miss, Piece, ReadData, ReadError};
use types::hash::crc32c;
use types::{FixedMap, HObject, PgId};

/// Data of one object that are looked at in one go, bytes.
pub const LOOK_BYTES: u64 = 512 << 10;
/// Omap pairs of one object that are looked at in one go.
pub const LOOK_PAIRS: usize = 4096;
/// Objects of one answer. The primary asks for fewer; another member may have more.
const LOOK_OBJECTS: usize = 1024;

/// How many more omap pairs a request covers after a value of `len` bytes. A large value ends it, which bounds its memory.
pub fn pairs_left_after(left: usize, len: usize) -> usize {
    if len > seastore::VALUE_BYTES_MAX { 0 } else { left - 1 }
}

/// An answer whose data are being read.
#[derive(Debug)]
struct Looking {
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
    looks: FixedMap<u64, Looking>,
}

impl Scanner {
    /// Takes the primary's request, and relays it on the route of writes.
    pub fn on_request(&mut self, cx: &mut Context<'_>, id: PgId, number: u32, look: Look) {
        let Some(pg) = cx.pgs.get(&id).map(|slot| &slot.pg) else { return };
        let (since, Some(from)) = (pg.since(), pg.mapping().primary) else { return };
        for next in scheme::next_hops(pg.mapping(), cx.me).collect::<Vec<_>>() {
            cx.send(id, next, Body::Look { number, look: look.clone() });
        }
        self.scan(cx, ScanRequest::new(id, since, from, number, look));
    }

    /// Looks, and answers.
    pub fn scan(&mut self, cx: &mut Context<'_>, mut request: ScanRequest) {
        let Some(slot) = cx.pgs.get(&request.pg) else { return };
        // What is delayed is not in the store yet, and what is being replaced is not whole.
        if !cx.store.is_current() || slot.pg.is_being_copied() {
            let seen = Seen { as_of: Seen::NOT_NOW, ..Seen::default() };
            return Self::reply(cx, request, seen);
        }
        let as_of = slot.pg.log().head().version;
        let mut seen = std::mem::take(&mut request.begun);
        if seen.as_of != as_of {
            seen = Seen { as_of, ..Seen::default() };
        }
        if let Err(miss) = look_at(cx, &mut request, &mut seen.objects) {
            request.begun = seen;
            return cx.store.wait_task(&miss, Work::Look(Box::new(request)).into(), cx.out);
        }
        let id = cx.store.take_token();
        let deep = request.look.deep;
        let alone = request.look.after == request.look.upto;
        let offset = if alone { request.look.from.offset } else { 0 };
        if deep {
            cx.hints
                .clear_suspects(cx.store, |o| *o > request.look.after && *o <= request.look.upto);
        }
        let mut looking = Looking { request, seen, reads: 0 };
        for (index, object) in looking.seen.objects.iter_mut().enumerate() {
            if !deep || offset >= object.size {
                continue;
            }
            let target = ReadTarget::Look { id, index };
            match cx.store.read(&object.object, offset, LOOK_BYTES, target, cx.out) {
                Some(Ok(data)) => object.data = checksum(object.data, &data),
                Some(Err(_)) => object.unreadable = true,
                None => looking.reads += 1,
            }
        }
        if looking.reads > 0 {
            self.looks.insert(id, looking);
        } else {
            Self::reply(cx, looking.request, looking.seen);
        }
    }

    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        (id, index): (u64, usize),
        result: Result<ReadData, ReadError>,
    ) {
        let Some(looking) = self.looks.get_mut(&id) else { return };
        let object = &mut looking.seen.objects[index];
        match result {
            Ok(data) => object.data = checksum(object.data, &data),
            Err(_) => object.unreadable = true,
        }
        looking.reads -= 1;
        if looking.reads == 0
            && let Some(Looking { request, seen, .. }) = self.looks.remove(&id)
        {
            Self::reply(cx, request, seen);
        }
    }

    /// Answers who asked; that may be this primary itself.
    pub fn reply(cx: &mut Context<'_>, request: ScanRequest, seen: Seen) {
        let ScanRequest { pg, since, from, number, .. } = request;
        if cx.pgs.get(&pg).is_none_or(|slot| slot.pg.since() != since) {
            return;
        }
        if from == cx.me {
            cx.defer(Action::Scanned { pg, number, seen: Box::new(seen) });
        } else {
            cx.send(pg, from, Body::Seen { number, seen });
        }
    }

    /// Asks the primary of each suspect for a scrub with repair.
    pub fn report_suspects(cx: &mut Context<'_>) {
        for object in cx.hints.suspects().cloned().collect::<Vec<_>>() {
            let id = cx.view.map.fold_pg(PgId { pool: object.pool, seed: object.hash });
            match cx.pgs.get(&id).map(|slot| slot.pg.mapping().primary) {
                None => cx.hints.clear_suspects(cx.store, |suspect| *suspect == object),
                Some(None) => {}
                Some(Some(primary)) if primary == cx.me => cx.defer(Action::Suspect(id)),
                Some(Some(primary)) => cx.send(id, primary, Body::Mend { object, number: 0 }),
            }
        }
    }
}

/// Everything but data of the objects that `request` names, behind those that are in `seen`.
pub fn look_at(
    cx: &Context<'_>,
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
