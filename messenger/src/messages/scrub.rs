//! What a scrub says: the monitor's order, and how members of a PG compare what they have.

use super::TypedMessage;
use super::internal::{build, flat, kind};
use crate::message::{Data, Message};
use bytes::Bytes;
use types::enc::{DecodeError, Encode, Reader, Result};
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
}

impl Seen {
    /// Nothing can be said now.
    pub const NOT_NOW: u64 = u64::MAX;
}

/// What a member has of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeenObject {
    pub object: HObject,
    /// Versions and times, as the object's xattr has them.
    pub info: Bytes,
    pub size: u64,
    /// Checksums (crc32c, seed `!0`) of other xattrs, of the omap, and of the data, as far as they were looked at.
    pub xattrs: u32,
    pub omap: u32,
    pub data: u32,
    /// Some of it cannot be read.
    pub unreadable: bool,
}
