//! What a scrub says: the monitor's order, and how members of a PG compare what they have.

use super::TypedMessage;
use super::internal::{build, flat, kind};
use crate::message::{Data, Message};
use bytes::Bytes;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::{HObject, PgId, PoolId};

/// From the monitor: compare what the members of these PGs have. No PG: of all that the OSD leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScrubOrder {
    pub pgs: Vec<PgId>,
    /// Data and omap too.
    pub deep: bool,
    /// Replace what is wrong where it is known what is right.
    pub repair: bool,
}
impl TypedMessage for ScrubOrder {
    const KIND: u16 = kind::SCRUB_ORDER;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let pg = |pg: &PgId| schema::ScrubPg { pool: pg.pool.0, seed: pg.seed };
        let pgs = Some(self.pgs.iter().map(pg).collect());
        build(&schema::ScrubOrder { pgs, deep: self.deep, repair: self.repair }, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::ScrubOrder = flat::<schema::ScrubOrderRef<'_>, _>(r.rest(), "scrub order")?;
        let pg = |pg: schema::ScrubPg| PgId { pool: PoolId(pg.pool), seed: pg.seed };
        let pgs = t.pgs.unwrap_or_default().into_iter().map(pg).collect();
        Ok(Self { pgs, deep: t.deep, repair: t.repair })
    }
}

/// A step in the reservation of one of an OSD's `osd_max_scrubs` slots, between that OSD and the primary of a PG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubSlot {
    pub pg: PgId,
    /// Tells the primary's reservations apart.
    pub number: u32,
    pub step: SlotStep,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotStep {
    /// For a scrub that is due.
    Request = 1,
    /// For a scrub that a command or a repair has ordered.
    OrderedRequest = 2,
    Release = 3,
    Queued = 4,
    Granted = 5,
}

impl TypedMessage for ScrubSlot {
    const KIND: u16 = kind::SCRUB_SLOT;
    fn encode_front(&self, out: &mut Vec<u8>) {
        self.pg.encode(out);
        self.number.encode(out);
        (self.step as u8).encode(out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        use SlotStep::*;
        let (pg, number, value) = (r.get()?, r.u32()?, r.u8()?);
        let steps = [Request, OrderedRequest, Release, Queued, Granted];
        let step = steps.into_iter().find(|step| *step as u8 == value);
        let step = step.ok_or(DecodeError::Invalid { what: "scrub slot", value: value.into() })?;
        Ok(Self { pg, number, step })
    }
}

/// Which objects a member is to look at: those behind `after`, up to `upto` and with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Look {
    pub after: HObject,
    pub upto: HObject,
    /// Data and omap too.
    pub deep: bool,
    /// Where the first of them begins. With `after` as `upto` that object alone is looked at.
    pub from: Place,
    /// In a repeated request, the fingerprints of the objects on which all replicas have agreed.
    pub agreed: Vec<u64>,
}

/// A place within an object, behind which its omap and its data are still to be looked at.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Place {
    pub key: Bytes,
    pub no_omap: bool,
    pub offset: u64,
}

/// What a member found.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Seen {
    /// Head of its log when this was so, or [`Seen::NOT_NOW`].
    pub as_of: u64,
    /// The device does not say which objects there are.
    pub failed: bool,
    pub objects: Vec<SeenObject>,
    /// Some of their blocks have a CRC32C as their stored checksum.
    pub has_old_blocks: bool,
}

impl Seen {
    /// Nothing can be said now.
    pub const NOT_NOW: u64 = u64::MAX;

    /// The data segment of the message, which is empty if the sender has no hashes.
    pub(super) fn encode_hashes(&self) -> Bytes {
        let digests = self.objects.iter().flat_map(|o| [o.xattrs, o.omap, o.data]);
        let hashes: Option<Vec<u64>> = digests.map(|digest| digest.hash).collect();
        hashes.map(|hashes| (self.has_old_blocks, hashes).to_vec().into()).unwrap_or_default()
    }

    pub(super) fn decode_hashes(&mut self, segment: &[u8]) -> Result<()> {
        if segment.is_empty() {
            return Ok(());
        }

        let (has_old_blocks, hashes) = <(bool, Vec<u64>)>::from_slice(segment)?;
        if hashes.len() != 3 * self.objects.len() {
            let value = hashes.len() as u64;
            return Err(DecodeError::Invalid { what: "number of a scrub's hashes", value });
        }
        self.has_old_blocks = has_old_blocks;
        let digests = self.objects.iter_mut().flat_map(SeenObject::digests_mut);
        digests.zip(hashes).for_each(|(digest, hash)| digest.hash = Some(hash));
        Ok(())
    }
}

/// A summary of one part of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digest {
    /// A CRC32C with the seed `!0`, which Ceph's tools show.
    pub crc: u32,
    /// It also tells apart bytes that end in their own CRC32C. Release 0.6.0 does not send it.
    pub hash: Option<u64>,
}

/// What a member has of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeenObject {
    pub object: HObject,
    /// Versions and times, as the object's xattr has them.
    pub info: Bytes,
    pub size: u64,
    /// Of the other xattrs, the omap and the data, as far as the request covers them.
    pub xattrs: Digest,
    pub omap: Digest,
    pub data: Digest,
    /// Some of it cannot be read.
    pub unreadable: bool,
}

impl SeenObject {
    pub fn digests_mut(&mut self) -> [&mut Digest; 3] {
        [&mut self.xattrs, &mut self.omap, &mut self.data]
    }
}
