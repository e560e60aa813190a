//! Rebuilds the page table and the segment table from their parts on the device.

use crate::core::Core;
use crate::format::anchor::RootPlace;
use crate::migrate::listed::Chunk;
use crate::segments::{SegmentState, Segments, Use};
use crate::table_log::CHUNK_BYTES;
use crate::table_log::record::Record;
use crate::tree::delta::Delta;
use crate::tree::page::{Page, PageKind};
use crate::tree::pages::PageId;
use crate::tree::table::{Entry, PageTable, Place};
use types::enc::Reader;

/// Something of a checkpoint that every mount reads.
#[derive(Debug, Clone, Copy)]
pub(super) enum Part {
    Root(RootPlace),
    Log(PageId, Place),
    /// Of a release up to 0.5.0.
    Chunk(Chunk),
}

impl Part {
    pub fn addr(&self) -> [u32; 2] {
        match self {
            Self::Root(RootPlace { addr, .. })
            | Self::Log(_, Place { addr, .. })
            | Self::Chunk(Chunk { addr, .. }) => *addr,
        }
    }

    pub fn blocks(&self) -> u32 {
        match self {
            Self::Root(root) => root.blocks,
            Self::Log(_, place) => place.blocks.into(),
            Self::Chunk(_) => 1,
        }
    }

    pub fn checksum(&self) -> u32 {
        match self {
            Self::Root(RootPlace { crc: checksum, .. })
            | Self::Log(_, Place { checksum, .. })
            | Self::Chunk(Chunk { crc: checksum, .. }) => *checksum,
        }
    }

    pub fn is_inside(&self, segments: &Segments) -> bool {
        self.addr().into_iter().all(|addr| is_inside(segments, addr, self.blocks()))
    }
}

/// The tables as far as they have been read. All methods return `None` for contents that cannot be.
#[derive(Default)]
pub(super) struct Tables {
    pages: Vec<Entry>,
    /// `None` for those that the shard does not own.
    segments: Vec<Option<SegmentState>>,
}

impl Tables {
    pub fn apply(&mut self, core: &Core, part: Part, bytes: &[u8]) -> Option<()> {
        match part {
            Part::Root(_) => {}
            Part::Chunk(chunk) => {
                for (id, place) in chunk.pages(bytes).ok()? {
                    self.entry(core, id)?.place = Some(place);
                }
            }
            Part::Log(id, _) => {
                let page = Page::decode(bytes, id, PageKind::Log).ok().filter(|p| p.len() == 1)?;
                for mut chunk in page.value(0).chunks(CHUNK_BYTES).map(Reader::new) {
                    while let Some(record) = Record::decode(&mut chunk).ok()? {
                        self.apply_record(core, record)?;
                    }
                }
            }
        }
        Some(())
    }

    fn apply_record(&mut self, core: &Core, record: Record<'_>) -> Option<()> {
        match record {
            Record::Placed { id, place, delta } => {
                *self.entry(core, id)? = Entry { place: Some(place), delta: Delta::decode(delta)? };
            }
            Record::Changed { id, delta } => {
                // Without a place, the log has lost the start of this page's records, and restates it further on.
                if let Entry { place: Some(_), delta: total } = self.entry(core, id)? {
                    *total = total.then(&Delta::decode(delta)?)?;
                }
            }
            Record::Freed { id } => *self.entry(core, id)? = Entry::default(),
            Record::Segment { number, state } => self.set_segment(core, number, state)?,
        }
        Some(())
    }

    /// An ID is used again before a new one is taken, so none is beyond the number of blocks.
    fn entry(&mut self, core: &Core, id: PageId) -> Option<&mut Entry> {
        let index = Some(id.0).filter(|id| (1..core.segments.end()).contains(id))? as usize;
        if index >= self.pages.len() {
            self.pages.resize_with(index + 1, Entry::default);
        }
        Some(&mut self.pages[index])
    }

    pub fn set_segment(
        &mut self,
        core: &Core,
        number: u32,
        state: Option<SegmentState>,
    ) -> Option<()> {
        self.segments.resize(core.segments.count(), None);
        self.segments.get_mut(number as usize).map(|entry| *entry = state)
    }

    /// Hands the tables to `core`, and counts all that the checkpoint refers to as live.
    pub fn install(mut self, core: &mut Core, parts: &[Part]) -> Option<()> {
        let owned =
            (0..).zip(&self.segments).filter_map(|(number, state)| Some((number, (*state)?)));
        let owned: Vec<_> = owned.collect();
        let least =
            if core.config.superblock.shares_segments() { 1 } else { core.segments.count() };
        if owned.len() < least {
            return None;
        }
        core.segments.mount_root(&owned);

        for part in parts {
            if let Part::Log(id, place) = *part {
                *self.entry(core, id)? = Entry { place: Some(place), ..Entry::default() };
            }
        }
        let table = PageTable::from(self.pages);
        let Core { segments, checkpoint, .. } = core;
        let segment_blocks = segments.blocks();
        for (addr, blocks) in table.iter().flat_map(|(_, place)| place.extents()) {
            let chain = checkpoint.chains.get(addr).map_or(1, <[u32]>::len);
            if chain != blocks.div_ceil(segment_blocks) as usize
                || !is_inside(segments, addr, blocks.min(segment_blocks))
            {
                return None;
            }
            let extents = checkpoint.chains.extents((addr, blocks), segment_blocks);
            extents.for_each(|extent| claim(segments, extent));
        }
        checkpoint.extents().for_each(|extent| claim(segments, extent));
        core.meta.pager.set_table(table);
        Some(())
    }
}

fn is_inside(segments: &Segments, addr: u32, blocks: u32) -> bool {
    blocks > 0 && u64::from(addr) + u64::from(blocks) <= segments.end().into()
}

/// Counts blocks of the checkpoint as live, in a segment that thereby is a metadata segment.
fn claim(segments: &mut Segments, (place, blocks): (u32, u32)) {
    let segment = segments.of(place);
    if matches!(segments.get(segment).usage(), Use::Free | Use::Broken) {
        segments.claim(segment, Use::MetaClosed);
    }
    segments.mount_pages(place, blocks);
}
