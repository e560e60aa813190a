//! Root: everything of a checkpoint that is not in pages. docs/formats.md#root

use crate::compression::{Accounts, Algorithm, Compressed};
use crate::migrate::listed::{ListedTables, MAGICS_LISTED};
use crate::page_chains::PageChains;
use crate::table_log::{Cursor, LogPage};
use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use crate::tree::table::Place;
use types::enc::{DecodeError, Reader, Result};
use types::hash::crc32c;
use types::node::BLOCK_SIZE;
use types::{Fsid, PgId, PoolId};

const MAGIC: u32 = u32::from_le_bytes(*b"KSrl");
/// A root with accounts of compressed data, which releases up to 0.6.0 refuse.
const MAGIC_COMPRESSED: u32 = u32::from_le_bytes(*b"KSrb");
/// Bytes of what every root has, and of each item of its lists.
const FIXED: usize = 12 + 16 + 2 + 8 + 3 * 4 + 4 * 8 + 8 + 3 * 4;
const LOG_PAGE: usize = 26;
const COLLECTION: usize = 13;
const GARBAGE: usize = 17;
const ACCOUNT: usize = 25;

/// What is removed in the background.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Garbage {
    /// Every key under an omap id that no object has any more.
    Omap { id: u64 },
    /// One share of each block of a range.
    Laddrs { first: u64, blocks: u64 },
}

/// Of a root with lists of these lengths.
pub(crate) fn blocks_of(
    log_pages: usize,
    pgs: usize,
    garbage: usize,
    compressed: &Accounts,
    chains: &PageChains,
) -> u32 {
    let accounts = if compressed.0.is_empty() { 0 } else { 4 + ACCOUNT * compressed.0.len() };
    let lists = LOG_PAGE * log_pages + COLLECTION * pgs + GARBAGE * garbage + accounts;
    (FIXED + lists + chains.encoded_bytes()).div_ceil(BLOCK_SIZE) as u32
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Root {
    pub checkpoint: u64,
    pub store: Fsid,
    pub shard: u16,
    pub onodes: PageId,
    pub lba: PageId,
    pub omap: PageId,
    pub next_laddr: u64,
    pub next_omap: u64,
    pub objects: u64,
    pub data_blocks: u64,
    pub cursor: Cursor,
    /// The table log, the oldest page first.
    pub log: Vec<(LogPage, Place)>,
    /// What a root of a release up to 0.5.0 has instead.
    pub listed: Option<ListedTables>,
    pub collections: Vec<(PgId, u8)>,
    pub garbage: Vec<Garbage>,
    pub compressed: Accounts,
    pub chains: PageChains,
}

impl Root {
    /// The encoded length in blocks, if the table log has this number of pages.
    pub fn blocks(&self, log_pages: usize) -> u32 {
        blocks_of(
            log_pages,
            self.collections.len(),
            self.garbage.len(),
            &self.compressed,
            &self.chains,
        )
    }

    /// A multiple of the block size.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.blocks(self.log.len()) as usize * BLOCK_SIZE);
        out.resize(12, 0);
        out.extend_from_slice(&self.store.0);
        out.extend_from_slice(&self.shard.to_le_bytes());
        out.extend_from_slice(&self.checkpoint.to_le_bytes());
        for id in [self.onodes, self.lba, self.omap] {
            out.extend_from_slice(&id.0.to_le_bytes());
        }
        for n in [self.next_laddr, self.next_omap, self.objects, self.data_blocks] {
            out.extend_from_slice(&n.to_le_bytes());
        }
        out.extend_from_slice(&self.cursor.0.to_le_bytes());
        out.extend_from_slice(&(self.log.len() as u32).to_le_bytes());
        for (page, place) in &self.log {
            for n in [page.id.0, place.addr[0], place.addr[1], place.checksum] {
                out.extend_from_slice(&n.to_le_bytes());
            }
            out.extend_from_slice(&place.blocks.to_le_bytes());
            out.extend_from_slice(&page.end.0.to_le_bytes());
        }
        out.extend_from_slice(&(self.collections.len() as u32).to_le_bytes());
        for (pg, bits) in &self.collections {
            out.extend_from_slice(&pg.pool.0.to_le_bytes());
            out.extend_from_slice(&pg.seed.to_le_bytes());
            out.push(*bits);
        }
        out.extend_from_slice(&(self.garbage.len() as u32).to_le_bytes());
        for garbage in &self.garbage {
            let (tag, a, b) = match garbage {
                Garbage::Omap { id } => (1, *id, 0),
                Garbage::Laddrs { first, blocks } => (2, *first, *blocks),
            };
            out.push(tag);
            out.extend_from_slice(&a.to_le_bytes());
            out.extend_from_slice(&b.to_le_bytes());
        }
        let magic = if self.compressed.0.is_empty() { MAGIC } else { MAGIC_COMPRESSED };
        if magic == MAGIC_COMPRESSED {
            put_accounts(&mut out, &self.compressed);
        }
        for starts in self.chains.iter() {
            out.extend_from_slice(&(starts.len() as u32).to_le_bytes());
            out.extend(starts.iter().flat_map(|start| start.to_le_bytes()));
        }
        let len = (out.len() - 12) as u32;
        let crc = crc32c(!0, &out[12..]);
        out[0..4].copy_from_slice(&magic.to_le_bytes());
        out[4..8].copy_from_slice(&crc.to_le_bytes());
        out[8..12].copy_from_slice(&len.to_le_bytes());
        out.resize(out.len().next_multiple_of(BLOCK_SIZE), 0);
        out
    }

    pub fn decode(bytes: &[u8], store: &Fsid, shard: u16) -> Result<Self> {
        let mut r = Reader::new(bytes);
        let bad = |what, value| DecodeError::Invalid { what, value };
        let magic = r.u32()?;
        let is_listed = MAGICS_LISTED.contains(&magic);
        if ![MAGIC, MAGIC_COMPRESSED].contains(&magic) && !is_listed {
            return Err(bad("magic of a root", magic as u64));
        }
        let (crc, len) = (r.u32()?, r.u32()? as usize);
        let body = r.take("root", len)?;
        let found = crc32c(!0, body);
        if found != crc {
            return Err(DecodeError::Checksum { what: "root", expected: crc, found });
        }
        let mut r = Reader::new(body);
        let own = r.take("store uuid", 16)? == store.0;
        let of = r.u16()?;
        if !own || of != shard {
            return Err(bad("shard of a root", of as u64));
        }
        let checkpoint = r.u64()?;
        let (onodes, lba, omap) = (PageId(r.u32()?), PageId(r.u32()?), PageId(r.u32()?));
        let (next_laddr, next_omap) = (r.u64()?, r.u64()?);
        let (objects, data_blocks) = (r.u64()?, r.u64()?);
        let listed = is_listed.then(|| ListedTables::decode(&mut r)).transpose()?;
        let (mut cursor, mut log) = (Cursor::default(), Vec::new());
        if listed.is_none() {
            cursor = Cursor(r.u64()?);
            for _ in 0..r.count("pages of the table log", LOG_PAGE)? {
                let (id, addr, checksum) = (PageId(r.u32()?), [r.u32()?, r.u32()?], r.u32()?);
                let place = Place { addr, checksum, blocks: r.u16()?, kind: PageKind::Log };
                log.push((LogPage { id, end: Cursor(r.u64()?) }, place));
            }
        }
        let mut collections = Vec::new();
        for _ in 0..r.count("collections", COLLECTION)? {
            let pg = PgId { pool: PoolId(r.i64()?), seed: r.u32()? };
            collections.push((pg, r.u8()?));
        }
        let mut garbage = Vec::new();
        for _ in 0..r.count("garbage", GARBAGE)? {
            let (tag, a, b) = (r.u8()?, r.u64()?, r.u64()?);
            garbage.push(match tag {
                1 => Garbage::Omap { id: a },
                2 => Garbage::Laddrs { first: a, blocks: b },
                _ => return Err(bad("kind of garbage", tag as u64)),
            });
        }
        let compressed = (magic == MAGIC_COMPRESSED).then(|| get_accounts(&mut r)).transpose()?;
        let mut chains = PageChains::default();
        while !r.is_empty() {
            match r.count("segments of a chain", 4)? {
                count @ ..2 => return Err(bad("segments of a chain", count as u64)),
                count => chains.insert((0..count).map(|_| r.u32()).collect::<Result<_>>()?),
            }
        }
        Ok(Self {
            checkpoint,
            store: *store,
            shard,
            onodes,
            lba,
            omap,
            next_laddr,
            next_omap,
            objects,
            data_blocks,
            cursor,
            log,
            listed,
            collections,
            garbage,
            compressed: compressed.unwrap_or_default(),
            chains,
        })
    }
}

fn put_accounts(out: &mut Vec<u8>, accounts: &Accounts) {
    out.extend_from_slice(&(accounts.0.len() as u32).to_le_bytes());
    for (pool, account) in &accounts.0 {
        out.extend_from_slice(&pool.0.to_le_bytes());
        out.push(account.algorithm as u8);
        out.extend_from_slice(&account.original_blocks.to_le_bytes());
        out.extend_from_slice(&account.allocated_blocks.to_le_bytes());
    }
}

fn get_accounts(r: &mut Reader<'_>) -> Result<Accounts> {
    let mut accounts = Accounts::default();
    for _ in 0..r.count("accounts of compressed data", ACCOUNT)? {
        let (pool, number) = (PoolId(r.i64()?), r.u8()?);
        let unknown = DecodeError::Invalid { what: "algorithm", value: number.into() };
        let algorithm = Algorithm::decode(number).ok_or(unknown)?;
        let (original_blocks, allocated_blocks) = (r.u64()?, r.u64()?);
        accounts.0.insert(pool, Compressed { algorithm, original_blocks, allocated_blocks });
    }
    Ok(accounts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_root_comes_back_and_any_flipped_bit_is_found() {
        let mut chains = PageChains::default();
        chains.insert(vec![512, 0, 1024]);
        let root = Root {
            chains,
            compressed: Accounts(
                [(
                    PoolId(3),
                    Compressed {
                        algorithm: Algorithm::Zstd,
                        original_blocks: 9,
                        allocated_blocks: 4,
                    },
                )]
                .into(),
            ),
            checkpoint: 9,
            store: Fsid([4; 16]),
            shard: 1,
            onodes: PageId(3),
            lba: PageId::NONE,
            omap: PageId(7),
            next_laddr: 1 << 40,
            next_omap: 5,
            objects: 6,
            data_blocks: 7,
            cursor: Cursor(1 << 40),
            log: vec![(
                LogPage { id: PageId(8), end: Cursor(3) },
                Place { addr: [4, 29], checksum: 5, blocks: 2, kind: PageKind::Log },
            )],
            listed: None,
            collections: vec![(PgId { pool: PoolId(2), seed: 5 }, 3)],
            garbage: vec![Garbage::Omap { id: 4 }, Garbage::Laddrs { first: 5, blocks: 6 }],
        };
        let bytes = root.encode();
        assert_eq!(bytes.len() % BLOCK_SIZE, 0);
        let mut long = root.clone();
        for pages in 0..500 {
            long.log = vec![root.log[0]; pages];
            let blocks = long.encode().len() / BLOCK_SIZE;
            assert_eq!(root.blocks(pages) as usize, blocks, "{pages} pages");
        }
        assert_eq!(Root::decode(&bytes, &root.store, 1).unwrap(), root);
        assert!(Root::decode(&bytes, &root.store, 2).is_err());
        let used = 12 + u32::from_le_bytes(bytes[8..12].try_into().unwrap()) as usize;
        for bit in 0..used * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(Root::decode(&changed, &root.store, 1).is_err(), "bit {bit}");
        }
        for len in 0..used {
            assert!(Root::decode(&bytes[..len], &root.store, 1).is_err());
        }
    }
}
