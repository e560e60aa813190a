//! `cas`: objects named by their content, and which objects need them. Each goes with the last that does.

use crate::call::{DONE, found, stored};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::{self, DecodeError, versioned};
use types::{Decode, Encode, HObject, Reader};

pub const CLASS: Class = Class {
    name: "cas",
    methods: &[
        changes("chunk_create_or_get_ref", create_or_get),
        changes("chunk_get_ref", get),
        changes("chunk_put_ref", put),
        reads("references_chunk", references),
    ],
};

const ATTRIBUTE: &str = "chunk_refs";
/// The bound of an object's attribute, bytes. Longer lists are kept less exactly.
const REFERENCES_BYTES_MAX: usize = 64 << 10;
/// Flag of a new reference: the object's content has to be what the client has.
const VERIFY: u64 = 1;

/// `chunk_refs_t`: who needs an object. An object may be in it more than once; the more there are, the less is
/// kept of each.
enum References {
    Objects(Vec<HObject>),
    /// How many by pool and the lowest bits of the hash.
    Hashes {
        total: u64,
        bits: u32,
        counts: BTreeMap<(i64, u32), u64>,
    },
    Pools {
        total: u64,
        counts: BTreeMap<i64, u64>,
    },
    Count(u64),
}

/// Seven bits a byte, the lowest first.
fn put_varint(mut n: u64, out: &mut Vec<u8>) {
    while n >= 0x80 {
        out.push(n as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
}
/// The sign is the lowest bit.
fn put_signed(n: i64, out: &mut Vec<u8>) {
    put_varint(n.unsigned_abs() << 1 | u64::from(n < 0), out);
}
fn varint(r: &mut Reader<'_>) -> enc::Result<u64> {
    let mut n = 0;
    for shift in (0..64).step_by(7) {
        let byte = r.u8()?;
        n |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(n);
        }
    }
    Err(DecodeError::Invalid { what: "a number of variable length", value: n })
}
fn signed(r: &mut Reader<'_>) -> enc::Result<i64> {
    let n = varint(r)?;
    let value = (n >> 1) as i64;
    Ok(if n & 1 == 0 { value } else { -value })
}
fn hash_bytes(bits: u32) -> usize {
    bits.div_ceil(8) as usize
}
fn low_bits(hash: u32, bits: u32) -> u32 {
    hash & (u32::MAX >> (32 - bits))
}

impl Encode for References {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| match self {
            Self::Objects(objects) => {
                out.push(1);
                versioned(out, 1, 1, |out| objects.encode(out));
            }
            Self::Hashes { total, bits, counts } => {
                out.push(2);
                versioned(out, 1, 1, |out| {
                    put_varint(*total, out);
                    put_varint((*bits).into(), out);
                    put_varint(counts.len() as u64, out);
                    for ((pool, hash), count) in counts {
                        put_signed(*pool, out);
                        out.extend_from_slice(&hash.to_le_bytes()[..hash_bytes(*bits)]);
                        put_varint(*count, out);
                    }
                });
            }
            Self::Pools { total, counts } => {
                out.push(4);
                versioned(out, 1, 1, |out| {
                    put_varint(*total, out);
                    put_varint(counts.len() as u64, out);
                    for (pool, count) in counts {
                        put_signed(*pool, out);
                        put_varint(*count, out);
                    }
                });
            }
            Self::Count(total) => {
                out.push(5);
                versioned(out, 1, 1, |out| total.encode(out));
            }
        });
    }
}
impl Decode for References {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("chunk_refs_t", 1)?;
        let kind = r.u8()?;
        let (_, mut r) = r.versioned("references of a chunk", 1)?;
        Ok(match kind {
            1 => Self::Objects(r.get()?),
            2 => {
                let (total, bits) = (varint(&mut r)?, varint(&mut r)?);
                if !(1..=32).contains(&bits) {
                    return Err(DecodeError::Invalid { what: "bits of a hash", value: bits });
                }
                let mut counts = BTreeMap::new();
                for _ in 0..varint(&mut r)? {
                    let pool = signed(&mut r)?;
                    let mut hash = [0; 4];
                    for byte in &mut hash[..hash_bytes(bits as u32)] {
                        *byte = r.u8()?;
                    }
                    counts.insert((pool, u32::from_le_bytes(hash)), varint(&mut r)?);
                }
                Self::Hashes { total, bits: bits as u32, counts }
            }
            4 => {
                let total = varint(&mut r)?;
                let mut counts = BTreeMap::new();
                for _ in 0..varint(&mut r)? {
                    counts.insert(signed(&mut r)?, varint(&mut r)?);
                }
                Self::Pools { total, counts }
            }
            5 => Self::Count(r.u64()?),
            _ => {
                return Err(DecodeError::Invalid {
                    what: "kind of references",
                    value: kind.into(),
                });
            }
        })
    }
}

/// Takes one from a count; `false` where there is none.
fn take<K: Ord>(counts: &mut BTreeMap<K, u64>, key: K) -> bool {
    let Some(count) = counts.get_mut(&key) else { return false };
    *count = count.saturating_sub(1);
    if *count == 0 {
        counts.remove(&key);
    }
    true
}

impl References {
    fn add(&mut self, object: HObject) {
        match self {
            Self::Objects(objects) => {
                let at = objects.partition_point(|o| *o <= object);
                objects.insert(at, object);
            }
            Self::Hashes { total, bits, counts } => {
                *total += 1;
                *counts.entry((object.pool.0, low_bits(object.hash, *bits))).or_default() += 1;
            }
            Self::Pools { total, counts } => {
                *total += 1;
                *counts.entry(object.pool.0).or_default() += 1;
            }
            Self::Count(total) => *total += 1,
        }
    }

    /// `false` where the object is not among them.
    fn remove(&mut self, object: &HObject) -> bool {
        let (total, is_there) = match self {
            Self::Objects(objects) => {
                let at = objects.iter().position(|o| o == object);
                return at.map(|at| objects.remove(at)).is_some();
            }
            Self::Hashes { total, bits, counts } => {
                (total, take(counts, (object.pool.0, low_bits(object.hash, *bits))))
            }
            Self::Pools { total, counts } => (total, take(counts, object.pool.0)),
            Self::Count(total) => {
                let is_there = *total > 0;
                (total, is_there)
            }
        };
        *total = total.saturating_sub(is_there.into());
        is_there
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Objects(objects) => objects.is_empty(),
            Self::Hashes { total, .. } | Self::Pools { total, .. } | Self::Count(total) => {
                *total == 0
            }
        }
    }

    /// The same with less of each.
    fn rougher(self) -> Self {
        match self {
            Self::Objects(objects) => {
                let mut rougher = Self::Hashes { total: 0, bits: 32, counts: BTreeMap::new() };
                objects.into_iter().for_each(|object| rougher.add(object));
                rougher
            }
            Self::Hashes { total, bits, counts } if bits > 1 => {
                let mut fewer = BTreeMap::new();
                for ((pool, hash), count) in counts {
                    *fewer.entry((pool, low_bits(hash, bits - 1))).or_default() += count;
                }
                Self::Hashes { total, bits: bits - 1, counts: fewer }
            }
            Self::Hashes { total, counts, .. } => {
                let mut pools = BTreeMap::new();
                for ((pool, _), count) in counts {
                    *pools.entry(pool).or_default() += count;
                }
                Self::Pools { total, counts: pools }
            }
            Self::Pools { total, .. } | Self::Count(total) => Self::Count(total),
        }
    }
}

fn current(object: &Call<'_>) -> Result<Option<References>, Fail> {
    match object.xattr(ATTRIBUTE) {
        Err(Fail::Errno(errno::ENODATA)) => Ok(Some(References::Objects(Vec::new()))),
        other => found(other)?.map(|bytes| stored(&bytes)).transpose(),
    }
}

fn keep(object: &mut Call<'_>, mut references: References) -> Answer {
    let mut bytes = references.to_vec();
    while bytes.len() > REFERENCES_BYTES_MAX && !matches!(references, References::Count(_)) {
        references = references.rougher();
        bytes = references.to_vec();
    }
    object.set_xattr(ATTRIBUTE, bytes)?;
    DONE
}

fn create_or_get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_cas_chunk_create_or_get_ref_op", 1)?;
    let (source, flags, data): (HObject, u64, Bytes) = (r.get()?, r.u64()?, r.get()?);
    let mut references = match current(object)? {
        Some(_) if flags & VERIFY != 0 && object.read(0, u64::MAX)? != data => {
            return Err(errno::ENOMSG.into());
        }
        Some(references) => references,
        None => {
            object.write_full(data)?;
            References::Objects(Vec::new())
        }
    };
    references.add(source);
    keep(object, references)
}

fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_cas_chunk_get_ref_op", 1)?;
    let source = r.get()?;
    let mut references = current(object)?.ok_or(errno::ENOENT)?;
    references.add(source);
    keep(object, references)
}

fn put(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_cas_chunk_put_ref_op", 1)?;
    let source = r.get()?;
    let mut references = current(object)?.ok_or(errno::ENOENT)?;
    if !references.remove(&source) {
        return Err(errno::ENOLINK.into());
    }
    if references.is_empty() {
        object.remove()?;
        return DONE;
    }
    keep(object, references)
}

/// Whether the object's data are in the chunk of this name. Chunks take the place of data in tiers only.
fn references(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.size()?;
    let _: Bytes = input.get()?;
    Err(errno::ENOLINK.into())
}
