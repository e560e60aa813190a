//! What a checkpoint writes: the rewritten pages, the new pages of the table log, and the root, in this order.
//!
//! Each is encoded when its first block is due, because the log has the pages' checksums, and the root those of the log.

use super::placement::{Extent, Item};
use crate::checksum;
use crate::core::Core;
use crate::format::anchor::RootPlace;
use crate::root::Root;
use crate::table_log::record::Record;
use crate::tree::page::{Page, PageKind};
use crate::tree::pager::Rewrite;
use crate::tree::pages::PageId;
use crate::tree::table::Place;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::node::BLOCK_SIZE;

enum Source {
    Frozen { id: PageId, page: Rc<Page> },
    Log { id: PageId, chunks: usize },
    Root,
}

enum Content {
    Unencoded(Source),
    /// `bytes` is dropped when the last extent has been submitted.
    Encoded {
        bytes: Bytes,
        written: Written,
    },
}

/// What the core learns when all copies are written.
#[derive(Clone, Copy)]
enum Written {
    Frozen { id: PageId, place: Place },
    Log { id: PageId, place: Place },
    Root,
}

struct Piece {
    content: Content,
    addr: [u32; 2],
    /// The numbers of its extents that have not been submitted, and that have not been written.
    unsubmitted: u32,
    unwritten: u32,
}

pub(super) struct Output {
    pieces: Vec<Piece>,
    /// The index of the first piece that is no frozen page.
    frozen: usize,
    /// The new places of the log's pages.
    log_places: BTreeMap<PageId, Place>,
    pub root: Root,
    /// Known once the root has been encoded.
    pub root_place: Option<RootPlace>,
}

impl Output {
    /// `items` describe the frozen `pages`, the log's pages and the root, and `extents` are their places.
    pub fn new(
        core: &mut Core,
        root: Root,
        pages: Vec<Rewrite>,
        items: &[Item],
        extents: &[Extent],
    ) -> Self {
        let frozen = pages.len();
        let pages = pages.into_iter().map(|Rewrite { id, page, .. }| Source::Frozen { id, page });
        let log = items[frozen..items.len() - 1].iter().map(|item| Source::Log {
            id: core.meta.pager.take_id(),
            chunks: item.blocks as usize,
        });
        let piece = |source| Piece {
            content: Content::Unencoded(source),
            addr: [0; 2],
            unsubmitted: 0,
            unwritten: 0,
        };
        let mut pieces: Vec<Piece> = pages.chain(log).chain([Source::Root]).map(piece).collect();

        for extent in extents {
            let piece = &mut pieces[extent.item];
            piece.unsubmitted += 1;
            piece.unwritten += 1;
            if extent.from == 0 {
                // The first copy comes first, and stands for a second one that does not exist.
                piece.addr[extent.copy..].fill(extent.place);
            }
        }
        Self { pieces, frozen, log_places: BTreeMap::new(), root, root_place: None }
    }

    /// The bytes of an extent. Extents are taken in the order of their placement.
    pub fn take(&mut self, core: &mut Core, extent: &Extent) -> Bytes {
        self.encode(core, extent.item);
        let piece = &mut self.pieces[extent.item];
        let Content::Encoded { bytes, .. } = &mut piece.content else {
            unreachable!("it is encoded")
        };

        let [from, to] =
            [extent.from, extent.from + extent.blocks].map(|at| at as usize * BLOCK_SIZE);
        let part = bytes.slice(from..to);
        piece.unsubmitted -= 1;
        if piece.unsubmitted == 0 {
            *bytes = Bytes::new();
        }
        part
    }

    fn encode(&mut self, core: &mut Core, index: usize) {
        let Piece { content: Content::Unencoded(source), addr, .. } = &self.pieces[index] else {
            return;
        };
        if index == self.frozen {
            core.table_log.close(core.table_bytes());
        }

        let (bytes, written) = match *source {
            Source::Frozen { id, ref page } => {
                let bytes = page.encode(id);
                let place = Place::of(*addr, &bytes, page.kind());
                match place.kind {
                    PageKind::Log => _ = self.log_places.insert(id, place),
                    _ => core.table_log.append(Record::Placed { id, place, delta: &[] }),
                }
                (bytes, Written::Frozen { id, place })
            }
            Source::Log { id, chunks } => {
                let bytes = core.table_log.take_page(id, chunks).encode(id);
                let place = Place::of(*addr, &bytes, PageKind::Log);
                self.log_places.insert(id, place);
                (bytes, Written::Log { id, place })
            }
            Source::Root => (self.encode_root(core, *addr), Written::Root),
        };
        self.pieces[index].content = Content::Encoded { bytes, written };
    }

    fn encode_root(&mut self, core: &Core, addr: [u32; 2]) -> Bytes {
        assert_eq!(core.table_log.pending_blocks(), 0, "all records have their place");
        let place_of = |id| self.log_places.get(&id).copied().or(core.meta.pager.place_of(id));
        let placed = core.table_log.pages().map(|page| Some((page, place_of(page.id)?)));
        self.root.log = placed.collect::<Option<_>>().expect("each page of the log has a place");
        self.root.cursor = core.table_log.cursor();

        let bytes = self.root.encode();
        let blocks = (bytes.len() / BLOCK_SIZE) as u32;
        self.root_place = Some(RootPlace { addr, blocks, crc: checksum::of(&bytes) });
        bytes.into()
    }

    /// Records that an extent of this item is on the device. Returns the place that the item thereby leaves.
    ///
    /// A page may be evicted and read again only once it is where the page table says, so the table changes only now.
    pub fn on_written(&mut self, core: &mut Core, item: usize) -> Option<Place> {
        let piece = &mut self.pieces[item];
        piece.unwritten -= 1;
        let (Content::Encoded { written, .. }, 0) = (&piece.content, piece.unwritten) else {
            return None;
        };
        match *written {
            Written::Frozen { id, place } => return core.meta.pager.placed(id, place),
            Written::Log { id, place } => core.meta.pager.adopt(id, place),
            Written::Root => {}
        }
        None
    }
}
