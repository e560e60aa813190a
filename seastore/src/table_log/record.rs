//! The records of the table log. docs/formats.md#table-log

use crate::segments::SegmentState;
use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use crate::tree::table::Place;
use types::enc::{DecodeError, Reader, Result};

/// The rest of the chunk is unused.
const END: u8 = 0;
const FREED: u8 = 1;
const CHANGED: u8 = 2;
const RELEASED: u8 = 3;
const NO_DATA: u8 = 4;
const DATA: u8 = 5;
const COLD_DATA: u8 = 6;
/// The tag of a place has this bit, the page's kind in the two lowest, and the flags below.
const PLACED: u8 = 0x80;
const KIND: u8 = 3;
const TWO_COPIES: u8 = 4;
const SEVERAL_BLOCKS: u8 = 8;
const WITH_DELTA: u8 = 16;

/// The usual size of the record of a page without its delta, and the largest of a segment.
pub(crate) const RECORD_BYTES: u64 = 17;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Record<'a> {
    /// The whole entry of a page.
    Placed {
        id: PageId,
        place: Place,
        delta: &'a [u8],
    },
    /// A delta that follows the one in the page's entry.
    Changed {
        id: PageId,
        delta: &'a [u8],
    },
    Freed {
        id: PageId,
    },
    /// The whole entry of a segment; `None` if the shard does not own it.
    Segment {
        number: u32,
        state: Option<SegmentState>,
    },
}

impl<'a> Record<'a> {
    pub fn len(&self) -> usize {
        let mut bytes = 0;
        self.encode(|part| bytes += part.len());
        bytes
    }

    pub fn encode(&self, mut put: impl FnMut(&[u8])) {
        let (tag, key) = self.head();
        put(&[tag]);
        put(&key.to_le_bytes());

        let delta = match *self {
            Self::Placed { place, delta, .. } => {
                place.copies().for_each(|addr| put(&addr.to_le_bytes()));
                put(&place.checksum.to_le_bytes());
                if place.blocks > 1 {
                    put(&place.blocks.to_le_bytes());
                }
                Some(delta).filter(|delta| !delta.is_empty())
            }
            Self::Changed { delta, .. } => Some(delta),
            Self::Segment { state: Some(state), .. } if state.live > 0 => {
                put(&state.live.to_le_bytes());
                put(&state.last_sequence.to_le_bytes());
                None
            }
            Self::Segment { .. } | Self::Freed { .. } => None,
        };
        if let Some(delta) = delta {
            put(&(delta.len() as u16).to_le_bytes());
            put(delta);
        }
    }

    /// The tag, and the page or segment.
    fn head(&self) -> (u8, u32) {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        match *self {
            Self::Placed { id, place, delta } => {
                let flags = flag(place.copy_count() == 2, TWO_COPIES)
                    | flag(place.blocks > 1, SEVERAL_BLOCKS)
                    | flag(!delta.is_empty(), WITH_DELTA);
                (PLACED | flags | place.kind as u8, id.0)
            }
            Self::Changed { id, .. } => (CHANGED, id.0),
            Self::Freed { id } => (FREED, id.0),
            Self::Segment { number, state: None } => (RELEASED, number),
            Self::Segment { number, state: Some(state) } if state.live == 0 => (NO_DATA, number),
            Self::Segment { number, state: Some(state) } => {
                (if state.cold { COLD_DATA } else { DATA }, number)
            }
        }
    }

    /// The next record of a chunk; `None` at its end.
    pub fn decode(r: &mut Reader<'a>) -> Result<Option<Self>> {
        let tag = if r.is_empty() { END } else { r.u8()? };
        if tag == END {
            return Ok(None);
        }
        let number = r.u32()?;
        let (id, invalid) =
            (PageId(number), DecodeError::Invalid { what: "tag", value: tag.into() });
        let delta = |r: &mut Reader<'a>| r.u16().and_then(|len| r.take("delta", len.into()));

        Ok(Some(match tag {
            FREED => Self::Freed { id },
            CHANGED => Self::Changed { id, delta: delta(r)? },
            RELEASED => Self::Segment { number, state: None },
            NO_DATA => Self::Segment { number, state: Some(SegmentState::default()) },
            DATA | COLD_DATA => {
                let (cold, live, last_sequence) = (tag == COLD_DATA, r.u32()?, r.u64()?);
                Self::Segment { number, state: Some(SegmentState { cold, live, last_sequence }) }
            }
            _ if tag & !(KIND | TWO_COPIES | SEVERAL_BLOCKS | WITH_DELTA) == PLACED => {
                let kind = PageKind::of_tree(tag & KIND).ok_or(invalid)?;
                let first = r.u32()?;
                let addr = [first, if tag & TWO_COPIES == 0 { first } else { r.u32()? }];
                let checksum = r.u32()?;
                let blocks = if tag & SEVERAL_BLOCKS == 0 { 1 } else { r.u16()? };
                let delta = if tag & WITH_DELTA == 0 { &[] } else { delta(r)? };
                Self::Placed { id, place: Place { addr, checksum, blocks, kind }, delta }
            }
            _ => return Err(invalid),
        }))
    }
}
