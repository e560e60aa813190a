//! The tables as releases up to 0.5.0 stored them: the root lists all segments, and the chunks of the page table.
//! They are read until the first checkpoint has replaced them. docs/formats.md#tables-of-earlier-releases

use crate::format::LISTED_SEGMENT_BYTES;
use crate::segments::SegmentState;
use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use crate::tree::table::Place;
use types::enc::{DecodeError, Reader, Result};

/// The magics of releases up to 0.5.0, without and with chains.
pub(crate) const MAGICS_LISTED: [u32; 2] =
    [u32::from_le_bytes(*b"KSro"), u32::from_le_bytes(*b"KSrc")];
/// Bytes of a root for each chunk.
const CHUNK: usize = 12;
/// Flags of a segment: it holds pages; it is cold; the entry stands for a run of segments that the shard does not own.
const PAGES: u8 = 1;
const COLD: u8 = 2;
const GAP: u8 = 4;

const CHUNK_MAGIC: u32 = u32::from_le_bytes(*b"KSpt");
/// Entries of a chunk, which is one block.
const CHUNK_ENTRIES: u32 = 340;
/// The place of a chunk or a page that does not exist.
const ABSENT: u32 = u32::MAX;

/// Where a chunk of the page table lies, twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Chunk {
    pub index: u32,
    pub addr: [u32; 2],
    pub crc: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListedTables {
    pub chunks: Vec<Chunk>,
    /// Those that the shard owns, by ascending number.
    pub segments: Vec<(u32, SegmentState)>,
}

impl ListedTables {
    pub fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (mut chunks, mut segments) = (Vec::new(), Vec::new());
        r.skip("length of the page table", 4)?;
        for index in 0..r.count("chunks", CHUNK)? as u32 {
            let chunk = Chunk { index, addr: [r.u32()?, r.u32()?], crc: r.u32()? };
            chunks.extend((chunk.addr != [ABSENT; 2]).then_some(chunk));
        }

        let mut number = 0u32;
        for _ in 0..r.count("segments", LISTED_SEGMENT_BYTES)? {
            let (flags, count, last_sequence) = (r.u8()?, r.u32()?, r.u64()?);
            if flags != GAP {
                let live = if flags & PAGES == 0 { count } else { 0 };
                segments
                    .push((number, SegmentState { cold: flags & COLD != 0, live, last_sequence }));
            }
            let step = if flags == GAP { count } else { 1 };
            let too_far = DecodeError::Invalid { what: "gap between segments", value: step.into() };
            number = number.checked_add(step).ok_or(too_far)?;
        }
        Ok(Self { chunks, segments })
    }
}

impl Chunk {
    /// The pages that the chunk's block names.
    pub fn pages(&self, bytes: &[u8]) -> Result<Vec<(PageId, Place)>> {
        let bad = |what| DecodeError::Invalid { what, value: self.index.into() };
        let mut r = Reader::new(bytes);
        let end = (self.index + 1).checked_mul(CHUNK_ENTRIES).ok_or(bad("index of a chunk"))?;
        if (r.u32()?, r.u32()?, r.u64()?) != (CHUNK_MAGIC, self.index, 0) {
            return Err(bad("header of chunk"));
        }

        let mut pages = Vec::new();
        for id in (end - CHUNK_ENTRIES..end).map(PageId) {
            let (addr, checksum, blocks, kind, _) =
                (r.u32()?, r.u32()?, r.u16()?, r.u8()?, r.u8()?);
            if addr != ABSENT {
                let kind = PageKind::of_tree(kind).ok_or(bad("kind of a page in chunk"))?;
                pages.push((id, Place { addr: [addr; 2], checksum, blocks, kind }));
            }
        }
        Ok(pages)
    }
}
