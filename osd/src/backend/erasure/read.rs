//! Reads an object's data: the live ranges of its stripes from their chunks, and the rest from the
//! overlay.
//!
//! A chunk is first requested from the OSD of its position. If that is down, is late (see `hedge`), does not have
//! the chunk or cannot read it, the same range of k other positions is read and decoded. If that fails too, every
//! holder is asked for any chunk. A request names the stripe's tag, so no reply can be of other contents.
//! Only the blocks with live bytes have to be decoded.

use super::gather::{Gathered, Unavailable};
use super::holder::object_of;
use super::lost::possible_holders;
use super::primary::{self, Primary, encoded};
use super::stripe::{Encoded, bit};
use super::survey;
use crate::context::Context;
use crate::context::faults::{Bad, Outlook, Verdict};
use crate::context::task::{Pending, for_each, join};
use crate::ops::layout::{BLOCK, Layout, Ranges, relative};
use bytes::Bytes;
use messenger::messages::peer;
use messenger::messages::peer::chunks::{ChunkId, Reply};
use seastore::{Piece, ReadData, ReadError};
use std::cell::RefCell;
use std::ops::Range;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, Instant, OsdId};

/// The chunks that one read requests at a time.
const IN_FLIGHT_MAX: usize = 16;

/// The pause before a client's read looks for missing chunks again. It doubles up to the maximum.
const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(2);

/// A read that has waited this long for chunks is logged. It is also longer than a stray takes to report itself.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub enum Failure {
    Overlay(ReadError),
    Chunks(Encoded),
}

/// The request for a chunk to the OSD of its position.
pub struct Sent {
    pub osd: OsdId,
    pub since: Instant,
    pub reply: Pin<Box<dyn Future<Output = Reply>>>,
}

/// One attempt to read a range of one chunk, or to decode it.
struct ChunkRead<'a> {
    primary: &'a Rc<Primary>,
    position: u8,
    /// The requests that run side by side all add to it.
    found: RefCell<Gathered>,
}

impl ChunkRead<'_> {
    /// `sent` is the first request, if the caller has made it. Chunks that turn out to be damaged are repaired.
    async fn run(self, object: &HObject, sent: Option<Sent>) -> Result<Bytes, Unavailable> {
        if let Some(sent) = sent.or_else(|| self.request_own()) {
            self.await_own(sent).await;
        }
        if !self.suffices() {
            self.gather_others().await;
        }
        let Self { primary, position, found } = self;
        let mut found = found.into_inner();
        if !found.suffices(bit(position)) {
            found.add_any(primary, 0, |found| found.suffices(bit(position))).await;
        }

        let data = found.decode(position);
        let is_undecodable =
            data.is_none() && !found.has_silent_osd && found.has_enough_chunks(primary);
        let damaged = found.damaged();
        if damaged != 0 || is_undecodable {
            survey::repair_soon(primary, found.blocks.stripe, object, damaged);
        }
        data.ok_or_else(|| found.shortage(primary))
    }

    fn len(&self) -> u32 {
        self.found.borrow().blocks.range.len() as u32
    }

    fn suffices(&self) -> bool {
        self.found.borrow().suffices(bit(self.position))
    }

    /// The other positions whose OSDs keep up.
    fn others(&self) -> impl Iterator<Item = (u8, OsdId)> {
        let is_other =
            |(at, osd): &(u8, OsdId)| *at != self.position && !self.primary.hedges.is_behind(*osd);
        self.primary.present().filter(is_other)
    }

    fn can_decode(&self) -> bool {
        self.others().count() >= self.primary.code.data_count()
    }

    /// Requests the chunk itself, unless its OSD is down, or is behind and not needed.
    fn request_own(&self) -> Option<Sent> {
        let osd = self.primary.osd_at(self.position)?;
        if self.primary.hedges.is_behind(osd) && self.can_decode() {
            return None;
        }
        let primary = self.primary.clone();
        let request = self.found.borrow().request(bit(self.position));
        let reply = Box::pin(async move { primary.request(osd, request).await });
        Some(Sent { osd, since: self.primary.io.now(), reply })
    }

    async fn await_own(&self, Sent { osd, since, mut reply }: Sent) {
        let (primary, mut has_replied) = (self.primary, false);
        let own = async {
            self.take((osd, since), reply.as_mut().await);
            has_replied = true;
        };
        if !self.can_decode() {
            return own.await;
        }
        let decoding = async {
            self.gather_others().await;
            self.suffices()
        };
        primary.hedges.run(&primary.io, (since, self.len()), own, decoding).await;
        if !has_replied {
            let behind = primary.hedges.mark_behind(osd);
            primary.spawn(async move {
                reply.await;
                drop(behind);
            });
        }
    }

    /// Requests k other chunks, and the remaining ones if those are late.
    async fn gather_others(&self) {
        let (primary, others) = (self.primary, self.others().collect::<Vec<_>>());
        let (first, spare) = others.split_at(primary.code.data_count().min(others.len()));
        if spare.is_empty() {
            return self.gather(first).await;
        }
        let hedge = async {
            self.gather(spare).await;
            self.suffices()
        };
        primary
            .hedges
            .run(&primary.io, (primary.io.now(), self.len()), self.gather(first), hedge)
            .await;
    }

    /// Requests the chunks of these positions, and waits until there are enough or all have replied.
    async fn gather(&self, places: &[(u8, OsdId)]) {
        let since = self.primary.io.now();
        let request = |(at, osd): &(u8, OsdId)| {
            self.primary.request(*osd, self.found.borrow().request(bit(*at)))
        };
        let take = |index: usize, reply| {
            self.take((places[index].1, since), reply);
            !self.suffices()
        };
        for_each(places.iter().map(request), usize::MAX, take).await;
    }

    fn take(&self, (from, since): (OsdId, Instant), reply: Reply) {
        if matches!(&reply, Reply::Data { chunks, .. } if !chunks.is_empty()) {
            self.primary.hedges.on_reply(self.len(), self.primary.io.now().since(since));
        }
        self.found.borrow_mut().take(self.primary, from, reply);
    }
}

/// What a read needs of one data chunk.
struct Part {
    pin: primary::Pin,
    position: u8,
    /// The offset in the object at which the chunk begins.
    base: u64,
    /// Ranges of the chunk; at least one.
    live: Ranges,
}

impl Part {
    fn extent(&self) -> Range<u32> {
        self.live.iter().next().map_or(0, |first| first.start)..self.live.end()
    }

    async fn read(
        &self,
        primary: &Rc<Primary>,
        object: &HObject,
        waits: bool,
        mut sent: Option<Sent>,
    ) -> Result<Bytes, Failure> {
        let stripe = self.pin.stripe;
        let mut wait = Wait::new(primary.io.now());
        loop {
            let found = RefCell::new(Gathered::new(primary, stripe, self.live.clone()));
            let read = ChunkRead { primary, position: self.position, found };
            let shortage = match read.run(object, sent.take()).await {
                Ok(data) => {
                    if let Some((chunk, part)) = wait.fault.take().map(|fault| *fault) {
                        primary.io.with(move |cx| cx.store.faults.clear(&chunk, &part)).await;
                    }
                    return Ok(data);
                }
                Err(shortage) => shortage,
            };

            let is_lost = waits
                && shortage == Unavailable::Unreadable
                && self.is_lost(primary, &mut wait).await;
            if !waits || is_lost || !wait.pause(primary, object, stripe, shortage).await {
                return Err(Failure::Chunks(stripe));
            }
        }
    }

    /// Asks the table of faults whether too many bad blocks have lasted. Their holders do not say
    /// why they are bad, so the errors may pass.
    async fn is_lost(&self, primary: &Primary, wait: &mut Wait) -> bool {
        let chunk = object_of(primary.pg.pool, self.pin.stripe.chunk(self.position));
        let part = peer::Part::Block(u64::from(self.extent().start) / BLOCK * BLOCK);
        wait.fault = Some(Box::new((chunk.clone(), part.clone())));

        let bad = Bad { part, error: ReadError::NotFound };
        let judge = move |cx: &mut Context<'_>| {
            cx.store.faults.judge(cx.now.mono, &chunk, bad, Outlook::MayPass)
        };
        match primary.io.with(judge).await {
            Verdict::Transient(next_try) => {
                wait.pause = wait.pause.min(next_try.since(primary.io.now())).max(RETRY_MIN);
                false
            }
            Verdict::Lasting(_) => true,
        }
    }
}

/// A client's read between its attempts to get a chunk.
struct Wait {
    pause: Duration,
    /// The entry that the read has in the table of faults.
    fault: Option<Box<(HObject, peer::Part)>>,
    /// When the wait is logged, unless it has been.
    log_at: Option<Instant>,
    /// The last time at which there was a reason to wait.
    hopeful_at: Instant,
}

impl Wait {
    fn new(now: Instant) -> Self {
        Self { pause: RETRY_MIN, fault: None, log_at: Some(now + PATIENCE), hopeful_at: now }
    }

    /// Waits until the next attempt is due. Returns false if the read has to fail instead.
    async fn pause(
        &mut self,
        primary: &Rc<Primary>,
        object: &HObject,
        stripe: Encoded,
        shortage: Unavailable,
    ) -> bool {
        if primary.is_giving_up_beside(stripe.id) {
            return false;
        }

        let now = primary.io.now();
        if shortage == Unavailable::Unanswered || is_worth_waiting(primary, object, stripe).await {
            self.hopeful_at = now;
        } else if now >= self.hopeful_at + PATIENCE {
            return false;
        }
        if self.log_at.take_if(|at| *at <= now).is_some() {
            primary
                .alarm(format!("a read of {object} waits for chunks of stripe {}", stripe.id))
                .await;
        }

        primary.io.sleep(self.pause).await;
        self.pause = (self.pause * 2).min(RETRY_MAX);
        true
    }
}

/// Whether something will end the wait: an OSD that may return, or the operator's verdict on an unfound object. An object
/// that has been removed or rewritten since the read began is not unfound.
async fn is_worth_waiting(primary: &Rc<Primary>, object: &HObject, stripe: Encoded) -> bool {
    let object = object.clone();
    let look = primary.wait_for(move |primary, cx| {
        let is_named = primary.stripe_of(cx, &object, stripe.id)?.is_some();
        Ok(Some(is_named || !possible_holders(cx.view).is_empty()))
    });
    look.await.unwrap_or(false)
}

/// The overlay's part of a read.
enum Overlay {
    /// The chunks have the whole range.
    Hidden,
    Reading(Pending),
    Repaired(Bytes),
}

/// A read of one range of an object. It returns the data as they were when it started: the store
/// guarantees that for the overlay, and the pins keep the chunks.
pub struct Read {
    object: HObject,
    range: Range<u64>,
    overlay: Overlay,
    parts: Vec<Part>,
    /// The request for [`Read::only_chunk`], if a shortcut has made it.
    pub sent: Option<Sent>,
}

impl Read {
    pub fn start<A, O>(
        cx: &mut Context<'_, A, O>,
        primary: &Primary,
        (object, layout): (&HObject, &Layout),
        range: Range<u64>,
    ) -> Self {
        let mut read = Self::of_chunks(primary, (object, layout), range.clone());
        let live_bytes: u64 = read.parts.iter().map(|part| u64::from(part.live.bytes())).sum();
        if live_bytes < range.end - range.start {
            read.overlay = Overlay::Reading(primary.io.read(cx, object, range));
        }
        read
    }

    /// The same for a range whose overlay a repair has delivered.
    pub fn over(
        overlay: Bytes,
        primary: &Primary,
        object: (&HObject, &Layout),
        range: Range<u64>,
    ) -> Self {
        Self { overlay: Overlay::Repaired(overlay), ..Self::of_chunks(primary, object, range) }
    }

    fn of_chunks(
        primary: &Primary,
        (object, layout): (&HObject, &Layout),
        range: Range<u64>,
    ) -> Self {
        let mut parts = Vec::new();
        for stripe in layout.stripes_in(&range) {
            let (span, chunks) = (layout.span(stripe.index), encoded(object, stripe));
            let (wanted, step) = (relative(&range, &span), chunks.chunk_span(primary.code));
            for index in 0..primary.code.data_count() {
                let start = index as u32 * step;
                let mut live = Ranges::default();
                for range in
                    stripe.live.within(wanted.start.max(start)..wanted.end.min(start + step))
                {
                    live.insert(range.start - start..range.end - start);
                }
                if live.is_empty() {
                    continue;
                }
                let position = primary.code.position_of(index) as u8;
                let base = span.start + u64::from(start);
                parts.push(Part { pin: primary.pins.pin(chunks), position, base, live });
            }
        }
        Self { object: object.clone(), range, overlay: Overlay::Hidden, parts, sent: None }
    }

    /// The chunk and its range, if they are all that the read needs.
    pub fn only_chunk(&self) -> Option<(ChunkId, Range<u32>)> {
        let ([part], Overlay::Hidden) = (&self.parts[..], &self.overlay) else { return None };
        Some((part.pin.stripe.chunk(part.position), part.extent()))
    }

    pub async fn finish_for_client(self, primary: &Rc<Primary>) -> Result<ReadData, ReadError> {
        match self.finish(primary, true).await {
            Ok(data) => Ok(data),
            Err(Failure::Overlay(error)) => Err(error),
            Err(Failure::Chunks(stripe)) => {
                primary.alarm(format!("stripe {}: too few chunks can be read", stripe.id)).await;
                // No replica of the overlay can help, so the client gets EIO.
                Err(ReadError::NotFound)
            }
        }
    }

    /// With `waits`, the read waits for chunks that are unfound.
    pub async fn finish(mut self, primary: &Rc<Primary>, waits: bool) -> Result<ReadData, Failure> {
        let mut sent = self.sent.take();
        let reads =
            self.parts.iter().map(|part| part.read(primary, &self.object, waits, sent.take()));
        let chunks = join(reads, IN_FLIGHT_MAX).await;
        let overlay = match self.overlay {
            Overlay::Hidden => ReadData::default(),
            Overlay::Reading(pending) => pending.data().await.map_err(Failure::Overlay)?,
            Overlay::Repaired(data) => ReadData { pieces: vec![Piece::Data(data)], crc: None },
        };
        let mut merge = Merge::new(overlay, self.range.start);
        for (part, data) in self.parts.iter().zip(chunks) {
            let (data, first) = (data?, part.extent().start);
            for live in part.live.iter() {
                let data = data.slice((live.start - first) as usize..(live.end - first) as usize);
                merge.put(part.base + u64::from(live.start), data);
            }
        }
        Ok(merge.finish(self.range.end))
    }
}

/// Lays ranges from chunks, in ascending order, over what was read from the overlay.
struct Merge {
    /// The pieces of the overlay from `at` on, in reverse order. Zeros follow them.
    overlay: Vec<Piece>,
    at: u64,
    merged: ReadData,
}

impl Merge {
    fn new(mut overlay: ReadData, at: u64) -> Self {
        overlay.pieces.reverse();
        Self { overlay: overlay.pieces, at, merged: ReadData::default() }
    }

    fn put(&mut self, offset: u64, data: Bytes) {
        assert!(offset >= self.at, "a live range at {offset} follows one up to {}", self.at);
        self.advance(offset, true);
        self.advance(offset + data.len() as u64, false);
        self.merged.pieces.push(Piece::Data(data));
    }

    fn finish(mut self, end: u64) -> ReadData {
        assert!(self.at <= end, "live ranges up to {} are laid over a read up to {end}", self.at);
        self.advance(end, true);
        self.merged
    }

    /// Takes the overlay up to `end`, and with `keeps` adds it to the result.
    fn advance(&mut self, end: u64, keeps: bool) {
        while self.at < end {
            let left = end - self.at;
            let (piece, len) = match self.overlay.pop() {
                Some(Piece::Data(mut data)) => {
                    let len = left.min(data.len() as u64);
                    let front = data.split_to(len as usize);
                    self.overlay.extend((!data.is_empty()).then_some(Piece::Data(data)));
                    (Piece::Data(front), len)
                }
                Some(Piece::Zeros(len)) if len > left => {
                    self.overlay.push(Piece::Zeros(len - left));
                    (Piece::Zeros(left), left)
                }
                Some(Piece::Zeros(len)) => (Piece::Zeros(len), len),
                None => (Piece::Zeros(left), left),
            };
            self.at += len;
            self.merged.pieces.extend(keeps.then_some(piece));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_replace_the_overlay_and_holes_stay_holes() {
        let data = |text: &'static str| Piece::Data(text.into());
        let overlay =
            ReadData { pieces: vec![data("abcd"), Piece::Zeros(4), data("ef")], crc: None };
        let mut merge = Merge::new(overlay, 100);
        merge.put(101, "X".into());
        merge.put(103, "YZ".into());
        merge.put(111, "W".into());
        let zeros = Piece::Zeros;
        assert_eq!(
            merge.finish(114).pieces,
            [
                data("a"),
                data("X"),
                data("c"),
                data("YZ"),
                zeros(3),
                data("ef"),
                zeros(1),
                data("W"),
                zeros(2)
            ]
        );
    }
}
