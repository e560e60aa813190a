//! What this member has of some objects of a PG, for a scrub of its primary.
//!
//! The objects are looked at as they are when the question comes, in one go: data are read afterwards, but as they
//! were then. Where metadata have to be fetched first, it goes on where it was if the PG has not changed meanwhile, and
//! else begins anew; the answer says of which version it is.

use super::list::pg_range;
use super::resume::{ReadTarget, Work};
use super::{Shard, Turn};
use crate::map::View;
use crate::ops::info::INFO_XATTR;
use bytes::Bytes;
use messenger::messages::peer::{Body, Look, Seen, SeenObject};
use seastore::{Miss, Piece, ReadData, ReadError, ReadStart};
use types::hash::crc32c;
use types::{Epoch, HObject, OsdId, PgId};

/// Data of one object that are looked at in one go, bytes.
pub(super) const LOOK_BYTES: u64 = 512 << 10;
/// Omap pairs of one object that are looked at in one go.
pub(super) const LOOK_PAIRS: usize = 4096;
/// Objects of one answer. The primary asks for fewer; another member may have more.
const LOOK_OBJECTS: usize = 1024;

/// Who asks, and what.
#[derive(Debug, Clone)]
pub(super) struct Question {
    pub pg: PgId,
    pub since: Epoch,
    pub from: OsdId,
    pub number: u32,
    pub look: Look,
    /// What had been seen before metadata had to be fetched.
    pub begun: Seen,
}

/// An answer whose data are being read.
#[derive(Debug)]
pub(super) struct Looking {
    question: Question,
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

impl Shard {
    /// Everything but data of the objects that `look` names, behind those that are in `seen`.
    pub(super) fn look_at(
        &self,
        view: &View,
        pg: PgId,
        look: &Look,
        seen: &mut Vec<SeenObject>,
    ) -> Result<(), Miss> {
        let Some((_, end)) = pg_range(view, pg) else { return Ok(()) };
        let alone = look.after == look.upto;
        let found = match alone {
            true => self.store.list(&look.upto, &end, 1)?,
            false => self.store.list(&look.after, &end, LOOK_OBJECTS)?,
        };
        let is_asked =
            |o: &HObject| !o.name.is_empty() && (alone || *o > look.after) && *o <= look.upto;
        let last = seen.last().map(|last| last.object.clone());
        let is_new = |o: &HObject| last.as_ref().is_none_or(|last| o > last);
        for object in found.iter().filter(|o| is_asked(o) && is_new(o)) {
            let Some(stat) = self.store.stat(object)? else { continue };
            let (mut info, mut xattrs, mut omap) = (Bytes::new(), !0, !0);
            self.store.xattrs(object, &mut |name, value| match name {
                INFO_XATTR => info = Bytes::copy_from_slice(value),
                name => xattrs = pair(xattrs, name, value),
            })?;
            if look.deep && !(alone && look.from.no_omap) {
                let after = Some(&look.from.key[..]).filter(|key| alone && !key.is_empty());
                if after.is_none() {
                    omap = crc32c(omap, self.store.omap_header(object)?);
                }
                let mut left = LOOK_PAIRS;
                self.store.omap_scan(object, after, b"", &mut |key, value| {
                    omap = pair(omap, key, value);
                    left -= 1;
                    left > 0
                })?;
            }
            seen.push(SeenObject {
                object: (**object).clone(),
                info,
                size: stat.size,
                xattrs,
                omap,
                data: !0,
                unreadable: false,
            });
        }
        Ok(())
    }

    /// Looks, and answers.
    pub(super) fn look(&mut self, turn: &mut Turn<'_>, mut question: Question) {
        let Some(slot) = self.pgs.get(&question.pg) else { return };
        // What is delayed is not in the store yet, and what is being replaced is not whole.
        if !self.delayed.is_empty() || slot.pg.is_being_copied() {
            let seen = Seen { as_of: Seen::NOT_NOW, ..Seen::default() };
            return self.say_seen(turn, question, seen);
        }
        let as_of = slot.pg.log().head().version;
        let mut seen = std::mem::take(&mut question.begun);
        if seen.as_of != as_of {
            seen = Seen { as_of, ..Seen::default() };
        }
        if let Err(miss) = self.look_at(turn.view, question.pg, &question.look, &mut seen.objects) {
            question.begun = seen;
            return self.wait_task(&miss, Work::Look(Box::new(question)).into(), turn.out);
        }
        let id = self.next_token;
        self.next_token += 1;
        let deep = question.look.deep;
        let alone = question.look.after == question.look.upto;
        let offset = if alone { question.look.from.offset } else { 0 };
        if deep {
            self.suspects.retain(|o| *o <= question.look.after || *o > question.look.upto);
        }
        let mut looking = Looking { question, seen, reads: 0 };
        for (index, object) in looking.seen.objects.iter_mut().enumerate() {
            if !deep || offset >= object.size {
                continue;
            }
            let token = self.next_token;
            self.next_token += 1;
            match self.store.read(&object.object, offset, LOOK_BYTES, token, &mut self.store_fx) {
                Ok(ReadStart::Ready(data)) => object.data = checksum(object.data, &data),
                Ok(ReadStart::Pending) => {
                    self.reads.insert(token, ReadTarget::Look { id, index });
                    looking.reads += 1;
                }
                Err(_) => object.unreadable = true,
            }
        }
        self.flush_store(turn.out);
        if looking.reads > 0 {
            self.looks.insert(id, looking);
        } else {
            self.say_seen(turn, looking.question, looking.seen);
        }
    }

    pub(super) fn on_looked(
        &mut self,
        turn: &mut Turn<'_>,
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
            && let Some(Looking { question, seen, .. }) = self.looks.remove(&id)
        {
            self.say_seen(turn, question, seen);
        }
    }

    /// Answers who asked; that may be this primary itself.
    pub(super) fn say_seen(&mut self, turn: &mut Turn<'_>, question: Question, seen: Seen) {
        let Question { pg, since, from, number, .. } = question;
        if self.pgs.get(&pg).is_none_or(|slot| slot.pg.since() != since) {
            return;
        }
        if from == self.me {
            self.on_seen(turn, pg, from, number, seen);
        } else {
            self.send(turn, pg, from, Body::Seen { number, seen });
        }
    }
}
