//! What the objects of a world with failing drives hold. Each sector names its object, its place and its write, so the
//! checker knows what a damaged block was part of.

use crate::disk::DATA_MAGIC;
use bytes::Bytes;
use messenger::messages::{Op, OpCode};
use objecter::OpReply;
use std::collections::BTreeMap;
use std::ops::Range;
use types::enc::Reader;
use types::hash::crc32c;
use types::node::BLOCK_SIZE;

pub const SECTOR: usize = 512;
const XATTR: &[u8] = b"stamp";
const OMAP_KEYS: u64 = 4;
/// The length of the xattr and of each omap value, in stamps. It makes the metadata larger than the caches.
const VALUE_STAMPS: usize = 80;

/// One block of one object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Address {
    pub object: usize,
    pub block: usize,
}

impl Address {
    /// Returns the address that a block of a drive names, if it is data.
    pub fn named_by(block: &[u8]) -> Option<Self> {
        let sector = block.chunks(SECTOR).find(|sector| sector.starts_with(DATA_MAGIC))?;
        let field = |at: usize| usize::from(u16::from_le_bytes([sector[at], sector[at + 1]]));
        let offset = field(6) * SECTOR;
        let is_data = sector[PLACE_CHECK] == place_check(offset);
        is_data.then(|| Self { object: field(4), block: offset / BLOCK_SIZE })
    }
}

/// Where a sector has its [`place_check`].
const PLACE_CHECK: Range<usize> = 16..24;

/// Tells data from the parity of three sectors, which begins like a sector of some other place.
fn place_check(offset: usize) -> [u8; 8] {
    (offset as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes()
}

/// The bytes with which a sector begins, whichever write it is of.
fn sector_header(object: usize, offset: usize) -> [u8; 8] {
    let mut header = [0; 8];
    header[..4].copy_from_slice(DATA_MAGIC);
    header[4..6].copy_from_slice(&(object as u16).to_le_bytes());
    header[6..].copy_from_slice(&((offset / SECTOR) as u16).to_le_bytes());
    header
}

/// Returns the data of the write `stamp` to a range of whole sectors.
pub fn data(object: usize, range: Range<usize>, stamp: u64) -> Vec<u8> {
    let mut data = stamp.to_le_bytes().repeat(range.len() / 8);
    for (sector, offset) in data.chunks_mut(SECTOR).zip(range.step_by(SECTOR)) {
        sector[..8].copy_from_slice(&sector_header(object, offset));
        sector[PLACE_CHECK].copy_from_slice(&place_check(offset));
    }
    data
}

/// The write of a block's first sector.
pub fn stamp_of(block: &[u8]) -> u64 {
    u64::from_le_bytes(block[8..16].try_into().expect("these are eight bytes"))
}

/// Makes each whole block end in its own CRC32C, so that all have the same CRC32C.
pub fn seal(data: &mut [u8], offset: usize) {
    let first = (offset.next_multiple_of(BLOCK_SIZE) - offset).min(data.len());
    for block in data[first..].as_chunks_mut::<BLOCK_SIZE>().0 {
        let (body, checksum) = block.split_at_mut(BLOCK_SIZE - 4);
        checksum.copy_from_slice(&crc32c(!0, body).to_le_bytes());
    }
}

/// Whether each sector was once written to this place, or is a hole that the object may have.
pub fn is_of_some_write(object: usize, offset: usize, data: &[u8], has_holes: bool) -> bool {
    data.chunks(SECTOR).zip((offset..).step_by(SECTOR)).all(|(sector, offset)| {
        sector.starts_with(&sector_header(object, offset)) || has_holes && is_zero(sector)
    })
}

fn is_zero(sector: &[u8]) -> bool {
    sector.iter().all(|byte| *byte == 0)
}

#[derive(Debug, Clone)]
pub enum Change {
    Replace(Bytes),
    Write {
        offset: usize,
        data: Bytes,
    },
    Zero(Range<usize>),
    Remove,
    /// Sets an xattr that no read asks for, if the object exists.
    Touch,
    /// Returns to the snapshot with this ID.
    Rollback {
        id: u64,
        to: Contents,
    },
}

impl Change {
    /// The operations of the write `stamp`, which also sets the xattr and one omap key.
    pub fn ops(&self, stamp: u64) -> Vec<Op> {
        let mut ops = match self {
            Self::Replace(data) => vec![Op::write_full(data.clone()), Op::omap_clear()],
            Self::Write { offset, data } => vec![Op::write(*offset as u64, data.clone())],
            Self::Zero(range) => vec![Op::zero(range.start as u64, range.len() as u64)],
            Self::Remove => return vec![Op::delete()],
            Self::Touch => return vec![Op::stat(), Op::set_xattr(b"touched", b"")],
            Self::Rollback { id, .. } => {
                let mut rollback = Op::new(OpCode::ROLLBACK);
                rollback.args[..8].copy_from_slice(&id.to_le_bytes());
                return vec![rollback];
            }
        };
        ops.push(Op::set_xattr(XATTR, &value(stamp)));
        ops.push(Op::omap_set_vals(&[(key(stamp), value(stamp))]));
        ops
    }

    /// The bytes that it changes.
    pub fn range(&self) -> Range<usize> {
        match self {
            Self::Replace(_) | Self::Remove | Self::Rollback { .. } => 0..usize::MAX,
            Self::Touch => 0..0,
            Self::Write { offset, data } => *offset..offset + data.len(),
            Self::Zero(range) => range.clone(),
        }
    }

    /// Returns what an object holds after the write `stamp`.
    pub fn apply(&self, stamp: u64, before: Option<&Contents>) -> Option<Contents> {
        let mut after = match self {
            Self::Remove => return None,
            Self::Touch => return before.cloned(),
            Self::Rollback { to, .. } => return Some(to.clone()),
            Self::Replace(data) => Contents::of_data(data.clone()),
            Self::Write { offset, data } => Contents::edited(before, |bytes| {
                bytes.resize(bytes.len().max(offset + data.len()), 0);
                bytes[*offset..][..data.len()].copy_from_slice(data);
            }),
            Self::Zero(range) => Contents::edited(before, |bytes| {
                let len = bytes.len();
                bytes[range.start.min(len)..range.end.min(len)].fill(0);
            }),
        };
        after.xattr = value(stamp);
        after.omap.insert(key(stamp), value(stamp));
        Some(after)
    }
}

fn key(stamp: u64) -> Bytes {
    (stamp % OMAP_KEYS).to_string().into()
}

/// Some are so long that their record and their page need several blocks.
fn value(stamp: u64) -> Bytes {
    let factor = if stamp.is_multiple_of(11) { 8 } else { 1 };
    stamp.to_le_bytes().repeat(factor * VALUE_STAMPS).into()
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    pub data: Bytes,
    xattr: Bytes,
    omap: BTreeMap<Bytes, Bytes>,
}

impl Contents {
    pub fn of_data(data: Bytes) -> Self {
        Self { data, ..Self::default() }
    }

    fn edited(before: Option<&Self>, edit: impl FnOnce(&mut Vec<u8>)) -> Self {
        let before = before.cloned().unwrap_or_default();
        let mut data = before.data.to_vec();
        edit(&mut data);
        Self { data: data.into(), ..before }
    }

    /// The operations that read a range of the data, the xattr and the omap.
    pub fn read_ops(range: &Range<usize>) -> Vec<Op> {
        let read = Op::read(range.start as u64, range.len() as u64);
        vec![read, Op::get_xattr(XATTR), Op::omap_get_vals(b"", b"", OMAP_KEYS)]
    }

    pub fn from_reply(reply: &OpReply) -> Self {
        let omap = Reader::new(&reply.output(2).to_bytes()).get().expect("an OSD has encoded it");
        Self { data: reply.output(0).to_bytes(), xattr: reply.output(1).to_bytes(), omap }
    }

    /// What a read of this range returns.
    pub fn part(&self, range: &Range<usize>) -> Self {
        let len = self.data.len();
        Self { data: self.data.slice(range.start.min(len)..range.end.min(len)), ..self.clone() }
    }

    /// Describes how these contents, which were read, differ from the right ones.
    pub fn difference(&self, right: &Self) -> String {
        let mut sectors = self.data.chunks(SECTOR).zip(right.data.chunks(SECTOR));
        match sectors.find(|(found, right)| found != right) {
            Some((found, _)) if is_zero(found) => "zeros".into(),
            Some((found, right)) => {
                format!("data of write {} instead of {}", stamp_of(found), stamp_of(right))
            }
            None if self.data.len() != right.data.len() => "a wrong length".into(),
            None if self.xattr != right.xattr => "a wrong xattr".into(),
            None => "a wrong omap".into(),
        }
    }
}
