//! The device requests that copy a set of blocks to their homes: reads, then writes, then a flush.

use crate::segments::Segments;
use bytes::Bytes;
use std::ops::Range;
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, WriteMemory};

/// The most blocks of one request.
const REQUEST_BLOCKS_MAX: usize = 256;

/// A block that a batch copies to its home.
pub(crate) struct Displaced {
    pub laddr: u64,
    /// For [`Destination::Cleaner`] this equals `place`.
    pub home: u32,
    /// Where it was when the batch started.
    pub place: u32,
    pub crc: u32,
    /// Its contents, once they have been read and verified.
    pub data: Option<Bytes>,
}

/// Where the blocks of a batch go when they have been read.
pub(crate) enum Destination {
    /// `older_reads` are callers' reads that began before the batch, and so may still want the old contents of a home.
    Homes { older_reads: Vec<u64> },
    /// The cleaner writes them, so the batch ends with its reads.
    Cleaner,
}

pub(crate) enum Request {
    /// Reads the blocks of the batch from index `first` on.
    Read {
        first: usize,
        place: u32,
        blocks: usize,
    },
    Write {
        place: u32,
        buf: Bytes,
    },
    Flush,
}

/// The requests that the batch has submitted last.
#[derive(PartialEq, Eq)]
enum Stage {
    New,
    Reads,
    Writes,
    Flush,
}

pub(crate) struct Batch {
    blocks: Vec<Displaced>,
    /// The segments of all places and homes, which must not be reused meanwhile.
    pinned: Vec<u32>,
    destination: Destination,
    stage: Stage,
    in_flight: usize,
}

impl Batch {
    pub fn new(blocks: Vec<Displaced>, destination: Destination, segments: &mut Segments) -> Self {
        let places = blocks.iter().flat_map(|block| [block.home, block.place]);
        let mut pinned: Vec<u32> = places.map(|place| segments.of(place)).collect();
        pinned.sort_unstable();
        pinned.dedup();
        pinned.iter().for_each(|segment| segments.get(*segment).readers += 1);
        Self { blocks, pinned, destination, stage: Stage::New, in_flight: 0 }
    }

    /// Returns the requests of the next stage, if the previous one has ended.
    pub fn advance(
        &mut self,
        segments: &Segments,
        memory: &dyn WriteMemory,
        is_reading: impl Fn(u64) -> bool,
    ) -> Vec<Request> {
        let may_write = match &mut self.destination {
            Destination::Homes { older_reads } => {
                older_reads.retain(|read| is_reading(*read));
                older_reads.is_empty()
            }
            Destination::Cleaner => false,
        };
        let (stage, requests) = match self.stage {
            _ if self.in_flight > 0 => return Vec::new(),
            Stage::New => (Stage::Reads, self.reads(segments)),
            Stage::Reads if may_write => match self.writes(segments, memory) {
                // The flush keeps a request in flight, so that another turn follows and ends the batch.
                writes if writes.is_empty() => (Stage::Flush, vec![Request::Flush]),
                writes => (Stage::Writes, writes),
            },
            Stage::Writes => (Stage::Flush, vec![Request::Flush]),
            Stage::Reads | Stage::Flush => return Vec::new(),
        };
        (self.stage, self.in_flight) = (stage, requests.len());
        requests
    }

    fn reads(&mut self, segments: &Segments) -> Vec<Request> {
        let runs = self.sort_into_runs(segments, |block| block.place);
        let read = |run: Range<usize>| Request::Read {
            first: run.start,
            place: self.blocks[run.start].place,
            blocks: run.len(),
        };
        runs.into_iter().map(read).collect()
    }

    fn writes(&mut self, segments: &Segments, memory: &dyn WriteMemory) -> Vec<Request> {
        // A block that could not be read stays where it is, for a reader or a scrub to report.
        self.blocks.retain(|block| block.data.is_some());
        let runs = self.sort_into_runs(segments, |block| block.home);
        let write = |run: Range<usize>| {
            let run = &mut self.blocks[run];
            let data: Vec<Bytes> = run.iter_mut().filter_map(|block| block.data.take()).collect();
            let buf = match &data[..] {
                [block] if (block.as_ptr() as usize).is_multiple_of(BLOCK_SIZE) => block.clone(),
                _ => memory.join(&data.iter().map(|block| &block[..]).collect::<Vec<_>>()),
            };
            Request::Write { place: run[0].home, buf }
        };
        runs.into_iter().map(write).collect()
    }

    /// Sorts the blocks by `place_of`, and returns the ranges of those that one request can serve.
    fn sort_into_runs(
        &mut self,
        segments: &Segments,
        place_of: fn(&Displaced) -> u32,
    ) -> Vec<Range<usize>> {
        self.blocks.sort_unstable_by_key(place_of);
        let follows = |a: &Displaced, b: &Displaced| {
            place_of(a) + 1 == place_of(b) && segments.of(place_of(a)) == segments.of(place_of(b))
        };
        let mut end = 0;
        let runs = self.blocks.chunk_by(follows).flat_map(|run| run.chunks(REQUEST_BLOCKS_MAX));
        runs.map(|run| {
            end += run.len();
            end - run.len()..end
        })
        .collect()
    }

    /// Takes the answer to a read; `None` if it failed.
    pub fn on_read(&mut self, first: usize, buf: Option<Bytes>) {
        self.in_flight -= 1;
        let Some(buf) = buf else { return };
        for (block, at) in self.blocks[first..].iter_mut().zip((0..buf.len()).step_by(BLOCK_SIZE)) {
            let data = buf.slice(at..at + BLOCK_SIZE);
            block.data = (crc32c(!0, &data) == block.crc).then_some(data);
        }
    }

    /// Records that a write or the flush has succeeded.
    pub fn on_written(&mut self) {
        self.in_flight -= 1;
    }

    pub fn is_done(&self) -> bool {
        let last = match self.destination {
            Destination::Homes { .. } => Stage::Flush,
            Destination::Cleaner => Stage::Reads,
        };
        self.stage == last && self.in_flight == 0
    }

    /// Unpins the segments, and returns the blocks that are durable in their homes, or were read for the cleaner.
    pub fn finish(self, segments: &mut Segments) -> (Vec<Displaced>, Destination) {
        self.pinned.iter().for_each(|segment| segments.reader_left(*segment));
        (self.blocks, self.destination)
    }
}
