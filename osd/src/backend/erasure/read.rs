//! Reads an object's data: the live ranges of its stripes from their chunks, and the rest from the
//! overlay.
//!
//! A chunk is first requested from the OSD of its position. If that is down, is late (see `hedge`), does not have
//! the chunk or cannot read it, the same range of k other positions is read and decoded. If that fails too, every
//! holder is asked for any chunk. A request names the stripe's tag, so no reply can be of other contents.

use super::primary::{self, Primary, encoded};
use super::stripe::{ALL_POSITIONS, Encoded, Positions, bit, decode};
use super::survey;
use crate::context::Context;
use crate::context::task::{Pending, for_each, join};
use crate::ops::layout::{Layout, relative};
use bytes::Bytes;
use messenger::messages::peer::chunks::{ChunkId, Reply, Request};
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

/// How often a client's read is tried while the devices refuse too many chunks.
const UNREADABLE_TRIES: u32 = 3;

/// Why a chunk could neither be read nor decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unavailable {
    /// More chunks may turn up, when an OSD returns or replies.
    Unfound,
    /// All OSDs have replied and they have enough chunks, but cannot read enough of them.
    Unreadable,
}

#[derive(Debug)]
pub enum Failure {
    Overlay(ReadError),
    Chunks(Encoded),
}

/// The chunks of one stripe that a round of requests has brought.
#[derive(Debug, Default)]
pub struct Gathered {
    pub chunks: Vec<(u8, Bytes)>,
    /// Positions whose own OSD cannot read its chunk.
    pub unreadable: Positions,
    has_silent_osd: bool,
}

impl Gathered {
    pub fn has(&self, position: u8) -> bool {
        self.chunks.iter().any(|(at, _)| *at == position)
    }

    /// Requests `range` of some positions from each OSD, until there are k chunks or all of `wanted`.
    pub async fn add(
        &mut self,
        primary: &Primary,
        (stripe, range): (Encoded, Range<u32>),
        requests: &[(OsdId, Positions)],
        wanted: Positions,
    ) {
        let part = (stripe, range);
        let get =
            |(osd, positions): &(OsdId, Positions)| primary.request(*osd, get(&part, *positions));
        let take = |index: usize, reply| {
            self.take(primary, &part, requests[index].0, reply);
            !self.suffices(primary, wanted)
        };
        for_each(requests.iter().map(get), usize::MAX, take).await;
    }

    fn take(
        &mut self,
        primary: &Primary,
        (stripe, range): &StripeRange,
        from: OsdId,
        reply: Reply,
    ) {
        let Reply::Data { chunks, mut unreadable } = reply else {
            self.has_silent_osd = true;
            return;
        };
        // A chunk that is too short must not be mistaken for one that ends in zeros.
        let is_valid = |position: u8, data: &Bytes| {
            usize::from(position) < primary.code.chunk_count() && {
                let end = stripe.chunk_len(primary.code, position).min(range.end);
                data.len() == end.saturating_sub(range.start) as usize
            }
        };
        for (position, data) in chunks {
            if !is_valid(position, &data) {
                unreadable |= bit(position);
            } else if !self.has(position) {
                self.chunks.push((position, data));
            }
        }
        let own = primary.present().find(|(_, osd)| *osd == from);
        self.unreadable |= own.map_or(0, |(position, _)| unreadable & bit(position));
    }

    /// The same from every holder, for all positions but those in `distrusted`.
    pub async fn add_any(
        &mut self,
        primary: &Primary,
        part: (Encoded, Range<u32>),
        distrusted: Positions,
        wanted: Positions,
    ) {
        let positions = ALL_POSITIONS & !distrusted;
        let requests: Vec<_> = primary.holders().into_iter().map(|osd| (osd, positions)).collect();
        self.add(primary, part, &requests, wanted).await;
    }

    pub fn suffices(&self, primary: &Primary, wanted: Positions) -> bool {
        let found: Positions = self.chunks.iter().map(|(position, _)| bit(*position)).sum();
        wanted & !found == 0 || self.chunks.len() >= primary.code.data_count()
    }

    fn shortage(&self, primary: &Primary) -> Unavailable {
        let held = self.chunks.len() + self.unreadable.count_ones() as usize;
        let is_final = !self.has_silent_osd && primary.holes() == 0;
        match is_final && held >= primary.code.data_count() {
            true => Unavailable::Unreadable,
            false => Unavailable::Unfound,
        }
    }
}

/// A range of the chunks of a stripe.
type StripeRange = (Encoded, Range<u32>);

fn get((stripe, range): &StripeRange, positions: Positions) -> Request {
    Request::Get { stripe: stripe.id, positions, offset: range.start, len: range.end - range.start }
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
    part: StripeRange,
    position: u8,
    /// The requests that run side by side all add to it.
    found: RefCell<Gathered>,
}

impl ChunkRead<'_> {
    /// `sent` is the first request, if the caller has made it. Chunks that turn out to be unreadable are repaired.
    async fn run(self, sent: Option<Sent>) -> Result<Bytes, Unavailable> {
        if let Some(sent) = sent.or_else(|| self.request_own()) {
            self.await_own(sent).await;
        }
        if !self.suffices() {
            self.gather_others().await;
        }
        let (len, suffices) = (self.len(), self.suffices());
        let Self { primary, part: (stripe, range), position, found } = self;
        let mut found = found.into_inner();
        if !suffices {
            found.add_any(primary, (stripe, range), 0, bit(position)).await;
        }
        let data = decode(primary.code, &found.chunks, position, len);
        if data.is_some() && found.unreadable != 0 {
            survey::repair_soon(primary, stripe, found.unreadable);
        }
        data.ok_or_else(|| found.shortage(primary))
    }

    fn len(&self) -> u32 {
        self.part.1.end - self.part.1.start
    }

    fn suffices(&self) -> bool {
        self.found.borrow().suffices(self.primary, bit(self.position))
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
        let (primary, request) = (self.primary.clone(), get(&self.part, bit(self.position)));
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
        let request =
            |(at, osd): &(u8, OsdId)| self.primary.request(*osd, get(&self.part, bit(*at)));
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
        self.found.borrow_mut().take(self.primary, &self.part, from, reply);
    }
}

/// What a read needs of one data chunk.
struct Part {
    pin: primary::Pin,
    position: u8,
    /// The offset in the object at which the chunk begins.
    base: u64,
    /// Ascending ranges of the chunk; at least one.
    live: Vec<Range<u32>>,
}

impl Part {
    fn extent(&self) -> Range<u32> {
        self.live[0].start..self.live[self.live.len() - 1].end
    }

    async fn read(
        &self,
        primary: &Rc<Primary>,
        waits: bool,
        mut sent: Option<Sent>,
    ) -> Result<Bytes, Failure> {
        let (mut pause, mut unreadable_tries) = (RETRY_MIN, 0);
        loop {
            let (part, position) = ((self.pin.stripe, self.extent()), self.position);
            let read = ChunkRead { primary, part, position, found: RefCell::default() };
            match read.run(sent.take()).await {
                Ok(data) => return Ok(data),
                Err(Unavailable::Unreadable) => unreadable_tries += 1,
                Err(Unavailable::Unfound) => {}
            }
            let is_given_up = primary.given_up.borrow().contains(&self.pin.stripe.id);
            if !waits || is_given_up || unreadable_tries == UNREADABLE_TRIES {
                return Err(Failure::Chunks(self.pin.stripe));
            }
            primary.io.sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }
}

/// A read of one range of an object. It returns the data as they were when it started: the store
/// guarantees that for the overlay, and the pins keep the chunks.
pub struct Read {
    range: Range<u64>,
    overlay: Option<Pending>,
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
        let (mut parts, mut live_bytes) = (Vec::new(), 0);
        for stripe in layout.stripes_in(&range) {
            let (span, chunks) = (layout.span(stripe.index), encoded(object, stripe));
            let (wanted, step) = (relative(&range, &span), chunks.chunk_span(primary.code));
            for index in 0..primary.code.data_count() {
                let start = index as u32 * step;
                let live =
                    stripe.live.within(wanted.start.max(start)..wanted.end.min(start + step));
                let live: Vec<_> = live.map(|live| live.start - start..live.end - start).collect();
                if live.is_empty() {
                    continue;
                }
                live_bytes += live.iter().map(|live| u64::from(live.end - live.start)).sum::<u64>();
                let position = primary.code.position_of(index) as u8;
                let base = span.start + u64::from(start);
                parts.push(Part { pin: primary.pins.pin(chunks), position, base, live });
            }
        }
        let needs_overlay = live_bytes < range.end - range.start;
        let overlay = needs_overlay.then(|| primary.io.read(cx, object, range.clone()));
        Self { range, overlay, parts, sent: None }
    }

    /// The chunk and its range, if they are all that the read needs.
    pub fn only_chunk(&self) -> Option<(ChunkId, Range<u32>)> {
        let ([part], None) = (&self.parts[..], &self.overlay) else { return None };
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
        let reads = self.parts.iter().map(|part| part.read(primary, waits, sent.take()));
        let chunks = join(reads, IN_FLIGHT_MAX).await;
        let overlay = match self.overlay {
            Some(pending) => pending.data().await.map_err(Failure::Overlay)?,
            None => ReadData::default(),
        };
        let mut merge = Merge::new(overlay, self.range.start);
        for (part, data) in self.parts.iter().zip(chunks) {
            let (data, first) = (data?, part.extent().start);
            for live in &part.live {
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
        self.advance(offset, true);
        self.advance(offset + data.len() as u64, false);
        self.merged.pieces.push(Piece::Data(data));
    }

    fn finish(mut self, end: u64) -> ReadData {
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
