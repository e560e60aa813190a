//! Reads an object's data: the live ranges of its stripes from their chunks, and the rest from the
//! overlay.
//!
//! A chunk is first requested from the OSD of its position. If that is down, does not have the chunk
//! or cannot read it, the same range of k other positions is read and decoded. If that fails too, every
//! holder is asked for any chunk. A request names the stripe's tag, so no reply can be of other contents.

use super::primary::{Pin, Primary, encoded};
use super::stripe::{ALL_POSITIONS, Encoded, Positions, bit, decode};
use super::survey;
use crate::context::Context;
use crate::context::task::{Pending, for_each, join};
use crate::ops::layout::{Layout, relative};
use bytes::Bytes;
use messenger::messages::peer::chunks::{ChunkId, Reply, Request};
use seastore::{Piece, ReadData, ReadError};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, OsdId};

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
        let code = primary.code;
        let get = |(osd, positions): &(OsdId, Positions)| {
            let (offset, len) = (range.start, range.end - range.start);
            primary.request(
                *osd,
                Request::Get { stripe: stripe.id, positions: *positions, offset, len },
            )
        };
        // A chunk that is too short must not be mistaken for one that ends in zeros.
        let is_valid = |position: u8, data: &Bytes| {
            usize::from(position) < code.chunk_count() && {
                let end = stripe.chunk_len(code, position).min(range.end);
                data.len() == end.saturating_sub(range.start) as usize
            }
        };
        let take = |index: usize, reply| {
            let Reply::Data { chunks, mut unreadable } = reply else {
                self.has_silent_osd = true;
                return true;
            };
            for (position, data) in chunks {
                if !is_valid(position, &data) {
                    unreadable |= bit(position);
                } else if !self.has(position) {
                    self.chunks.push((position, data));
                }
            }
            let own = primary.present().find(|(_, osd)| *osd == requests[index].0);
            self.unreadable |= own.map_or(0, |(position, _)| unreadable & bit(position));
            !self.suffices(primary, wanted)
        };
        for_each(requests.iter().map(get), usize::MAX, take).await;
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

/// Reads a range of one chunk, or decodes it. Chunks that turn out to be unreadable are repaired.
async fn read_chunk(
    primary: &Rc<Primary>,
    stripe: Encoded,
    (position, range): (u8, Range<u32>),
    silent: Option<OsdId>,
) -> Result<Bytes, Unavailable> {
    let (mut found, wanted) = (Gathered::default(), bit(position));
    if let Some(osd) = primary.osd_at(position).filter(|osd| Some(*osd) != silent) {
        found.add(primary, (stripe, range.clone()), &[(osd, wanted)], wanted).await;
    }
    if !found.has(position) {
        let others = primary.present().filter(|(at, _)| *at != position);
        let requests: Vec<_> =
            others.map(|(at, osd)| (osd, bit(at))).take(primary.code.data_count()).collect();
        found.add(primary, (stripe, range.clone()), &requests, wanted).await;
    }
    if !found.suffices(primary, wanted) {
        found.add_any(primary, (stripe, range.clone()), 0, wanted).await;
    }
    let data = decode(primary.code, &found.chunks, position, range.end - range.start);
    if data.is_some() && found.unreadable != 0 {
        survey::repair_soon(primary, stripe, found.unreadable);
    }
    data.ok_or_else(|| found.shortage(primary))
}

/// What a read needs of one data chunk.
struct Part {
    pin: Pin,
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
        mut silent: Option<OsdId>,
    ) -> Result<Bytes, Failure> {
        let (mut pause, mut unreadable_tries) = (RETRY_MIN, 0);
        loop {
            match read_chunk(
                primary,
                self.pin.stripe,
                (self.position, self.extent()),
                silent.take(),
            )
            .await
            {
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
    /// An OSD that has just failed to reply, and is not asked first.
    pub silent: Option<OsdId>,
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
        Self { range, overlay, parts, silent: None }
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
    pub async fn finish(self, primary: &Rc<Primary>, waits: bool) -> Result<ReadData, Failure> {
        let reads = self.parts.iter().map(|part| part.read(primary, waits, self.silent));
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
