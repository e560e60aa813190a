//! The FlatBuffers of the messages about a PG.

use super::*;
use schema::{Offset, Vector, WriteAsOffset};

fn version_from_table(v: schema::VersionRef<'_>) -> EVersion {
    EVersion { epoch: v.epoch(), version: v.version() }
}
fn version_to_table(v: EVersion) -> schema::Version {
    schema::Version { version: v.version, epoch: v.epoch }
}

/// Everything but replication.
pub(super) fn encode_flat(head: PgHead, body: &Body) -> Vec<u8> {
    let h = schema::PgHead { pool: head.pg.pool.0, seed: head.pg.seed, epoch: head.epoch.0 };
    let b = &mut Builder::new();
    match body {
        Body::RepOp(_) | Body::RepAck(_) | Body::Answer { .. } | Body::Chunks(_) => {
            unreachable!("replication and chunks have headers of their own")
        }
        Body::Query
        | Body::GetLog
        | Body::Prepared
        | Body::Activated
        | Body::Drop(_)
        | Body::Unreadable => {
            let root = schema::PgRequest::create(b, h);
            finish(b, root)
        }
        Body::Whole { complete: version } | Body::Kept { head: version } => {
            let root = schema::PgWhole::create(b, h, *version);
            finish(b, root)
        }
        Body::GetLogAndExecuted => {
            let root = schema::PgWhole::create(b, h, 1);
            finish(b, root)
        }
        Body::Info { info, expired } => {
            let expired = Vec::from_iter(expired.iter().map(|osd| osd.0));
            let copy = info.as_ref().map(|info| put_copy(b, info));
            let root =
                schema::PgInfo::create(b, h, copy, Some(expired).filter(|it| !it.is_empty()));
            finish(b, root)
        }
        Body::Log { info, entries, dirty, .. } => {
            let copy = put_copy(b, info);
            let entries = put_blobs(b, entries);
            let dirty = put_objects(b, dirty);
            let root = schema::PgLog::create(b, h, copy, entries, dirty);
            finish(b, root)
        }
        Body::Prepare { wipe, objects, keep } => {
            let objects = put_objects(b, objects);
            let root = schema::PgPrepare::create(b, h, *wipe, objects, *keep);
            finish(b, root)
        }
        Body::Pull { .. }
        | Body::Fetch { .. }
        | Body::Excerpt { .. }
        | Body::List { .. }
        | Body::Repair { .. }
        | Body::Repaired { .. }
        | Body::PushAck { .. }
        | Body::Have { .. } => encode_about_object(b, h, body),
        Body::Push { object, seq, chunk } => encode_push(b, h, object, *seq, chunk),
        Body::Look { .. } | Body::Seen { .. } => encode_scrub(b, h, body),
        Body::Listed { after, objects, done } => {
            let objects = put_objects(b, objects);
            let root = schema::PgListed::create(b, h, after.to_vec(), objects, *done);
            finish(b, root)
        }
        Body::Activate { keep, reset, entries, .. } | Body::Follow { keep, reset, entries, .. } => {
            let entries = put_blobs(b, entries);
            let keep = version_to_table(*keep);
            let root = schema::PgActivate::create(b, h, keep, *reset, entries);
            finish(b, root)
        }
        Body::Scrubbed { record, .. } => {
            let root = schema::PgScrubbed::create(b, h, &record[..]);
            finish(b, root)
        }
    }
}

/// The messages whose table is `PgObject`.
fn encode_about_object(b: &mut Builder, h: schema::PgHead, body: &Body) -> Vec<u8> {
    match body {
        Body::Pull { object, base } => {
            let base = base.unwrap_or(0);
            let root = schema::PgObject::create(b, h, object.to_vec(), 0, base, false);
            finish(b, root)
        }
        Body::List { after: object }
        | Body::Fetch { object, .. }
        | Body::Excerpt { object, .. } => {
            let root = schema::PgObject::create(b, h, object.to_vec(), 0, 0, false);
            finish(b, root)
        }
        Body::Repair { object, number, .. } | Body::Repaired { object, number } => {
            let mends = matches!(body, Body::Repair { remedy: Remedy::Mend, .. });
            let root = schema::PgObject::create(b, h, object.to_vec(), *number, 0, mends);
            finish(b, root)
        }
        Body::PushAck { object, seq, begun } => {
            let root = schema::PgObject::create(b, h, object.to_vec(), *seq as u32, 0, *begun);
            finish(b, root)
        }
        Body::Have { object, seq } => {
            let root = schema::PgObject::create(b, h, object.to_vec(), *seq as u32, 0, false);
            finish(b, root)
        }
        _ => unreachable!("{body:?} has another table"),
    }
}

fn encode_push(
    b: &mut Builder,
    h: schema::PgHead,
    object: &HObject,
    seq: u64,
    c: &Chunk,
) -> Vec<u8> {
    let xattrs = put_pairs(b, &c.xattrs);
    let omap = put_pairs(b, &c.omap);
    let gone = (!c.omap_gone.is_empty()).then(|| put_pairs(b, &c.omap_gone));
    let (object, header) = (object.to_vec(), &c.omap_header[..]);
    let (first, last, absent) = (c.first, c.last, c.absent);
    let flat = |parts: &[(u64, u64)]| -> Vec<u64> {
        parts.iter().flat_map(|(at, len)| [*at, *len]).collect()
    };
    let (parts, lost) = (flat(&c.parts), flat(&c.lost));
    let beginning = c.beginning.as_ref().map(|beginning| {
        let (clone, info) = beginning.clone.clone().unwrap_or((SnapId(0), Bytes::new()));
        schema::Beginning::create(b, clone.0, &info[..], flat(&beginning.holes))
    });
    let root = schema::PgPush::create(
        b,
        h,
        object,
        seq as u32,
        first,
        last,
        absent,
        c.lost_checksum.map_or(c.size, |checksum| HAS_CHECKSUM | u64::from(checksum)),
        xattrs,
        header,
        omap,
        c.offset,
        c.as_of,
        c.keep,
        parts,
        lost,
        beginning,
        c.keys_follow,
        gone,
    );
    finish(b, root)
}

fn encode_scrub(b: &mut Builder, h: schema::PgHead, body: &Body) -> Vec<u8> {
    match body {
        Body::Look { number, look } => {
            let Look { after, upto, deep, from, .. } = &**look;
            let (after, upto, key) = (after.to_vec(), upto.to_vec(), &from.key[..]);
            let root = schema::PgLook::create(
                b,
                h,
                *number,
                after,
                upto,
                *deep,
                key,
                from.no_omap,
                from.offset,
            );
            finish(b, root)
        }
        Body::Seen { number, seen } => {
            let object = |o: &SeenObject| {
                let (name, info) = (o.object.to_vec(), &o.info[..]);
                schema::SeenObject::create(
                    b,
                    name,
                    info,
                    o.size,
                    o.xattrs.crc,
                    o.omap.crc,
                    o.data.crc,
                    o.unreadable,
                )
            };
            let objects: Vec<_> = seen.objects.iter().map(object).collect();
            let root = schema::PgSeen::create(b, h, *number, seen.as_of, seen.failed, objects);
            finish(b, root)
        }
        _ => unreachable!("{body:?} is not of a scrub"),
    }
}

fn finish<T>(builder: &mut Builder, root: Offset<T>) -> Vec<u8>
where
    Offset<T>: WriteAsOffset<T>,
{
    builder.finish(root, None).to_vec()
}

fn put_blobs(b: &mut Builder, blobs: &[Bytes]) -> Vec<Offset<schema::Blob>> {
    blobs.iter().map(|bytes| schema::Blob::create(b, &bytes[..])).collect()
}
fn put_objects(b: &mut Builder, objects: &[HObject]) -> Vec<Offset<schema::Blob>> {
    objects.iter().map(|object| schema::Blob::create(b, object.to_vec())).collect()
}
fn put_pairs(b: &mut Builder, pairs: &[(Bytes, Bytes)]) -> Vec<Offset<schema::Pair>> {
    pairs.iter().map(|(name, value)| schema::Pair::create(b, &name[..], &value[..])).collect()
}

fn put_copy(b: &mut Builder, info: &CopyInfo) -> Offset<schema::CopyInfo> {
    let interval = |i: &PastInterval| {
        let acting: Vec<u32> = i.acting.iter().map(|osd| osd.0).collect();
        let targets: Vec<u32> = i.targets.iter().map(|osd| osd.0).collect();
        let targets = Some(targets).filter(|targets| !targets.is_empty());
        schema::PastInterval::create(b, i.first.0, i.last.0, acting, i.primary.0, targets)
    };
    let past: Vec<_> = info.past.iter().map(interval).collect();
    let state = match info.state {
        CopyState::Complete => schema::CopyState::Complete,
        CopyState::Recovering => schema::CopyState::Recovering,
        CopyState::Incomplete => schema::CopyState::Incomplete,
    };
    let (head, tail) = (version_to_table(info.head), version_to_table(info.tail));
    let started = info.last_started.0;
    let unknown_from = info.past_unknown_from.0;
    let (lack, before) = info.doubt.map_or((0, 0), |doubt| (doubt.lack as u8, doubt.before.0));
    let unknown = info.past_unknown;
    schema::CopyInfo::create(
        b,
        state,
        started,
        head,
        tail,
        past,
        unknown,
        unknown_from,
        lack,
        before,
    )
}

/// Reads a FlatBuffer. Its offsets may name the same bytes many times; taking each item from what
/// has arrived bounds what is copied out of it.
pub(super) struct Front<'a> {
    pub bytes: &'a [u8],
    /// Bytes not yet accounted for.
    pub left: usize,
}

/// What the smallest item of a list takes: its place in the list, and an empty table.
const ITEM_BYTES_MIN: usize = 8;

impl<'a> Front<'a> {
    pub fn body(mut self, kind: u16, data: &Data) -> Result<(PgHead, Body)> {
        let (head, body) = match kind {
            kind::PG_QUERY => (self.request()?, Body::Query),
            kind::PG_GET_LOG => {
                let t: schema::PgWholeRef<'_> = self.root()?;
                let is_plain = self.value(t.complete())? == 0;
                (t.head(), if is_plain { Body::GetLog } else { Body::GetLogAndExecuted })
            }
            kind::PG_PREPARED => {
                let t: schema::PgWholeRef<'_> = self.root()?;
                let head = self.value(t.complete())?;
                (t.head(), if head == 0 { Body::Prepared } else { Body::Kept { head } })
            }
            kind::PG_ACTIVATED => (self.request()?, Body::Activated),
            kind::PG_DROP => (self.request()?, Body::Drop(Redundant::of_sender())),
            kind::PG_WHOLE => {
                let t: schema::PgWholeRef<'_> = self.root()?;
                (t.head(), Body::Whole { complete: self.value(t.complete())? })
            }
            kind::PG_INFO => {
                let t: schema::PgInfoRef<'_> = self.root()?;
                let copy = self.value(t.copy())?;
                let info = copy.map(|c| self.copy(c)).transpose()?;
                (t.head(), Body::Info { info, expired: self.osds(t.expired())? })
            }
            kind::PG_UNREADABLE => (self.request()?, Body::Unreadable),
            kind::PG_LOG => {
                let t: schema::PgLogRef<'_> = self.root()?;
                let copy = self.value(t.copy())?;
                let info = self.copy(copy)?;
                let entries = self.list(t.entries(), Self::entry)?;
                let dirty = self.list(t.dirty(), Self::object)?;
                (t.head(), Body::Log { info, entries, dirty, executed: data.to_bytes() })
            }
            kind::PG_PREPARE => {
                let t: schema::PgPrepareRef<'_> = self.root()?;
                let objects = self.list(t.objects(), Self::object)?;
                let keep = self.value(t.keep())?;
                (t.head(), Body::Prepare { wipe: self.value(t.wipe())?, objects, keep })
            }
            kind::PG_LOOK => self.look(data)?,
            kind::PG_SEEN => self.seen(data)?,
            kind @ (kind::PG_SCRUBBED | kind::PG_SCRUB_OFFER) => {
                let t: schema::PgScrubbedRef<'_> = self.root()?;
                let is_offer = kind == kind::PG_SCRUB_OFFER;
                (t.head(), Body::Scrubbed { record: self.copied(t.record())?, is_offer })
            }
            kind::PG_LISTED => {
                let t: schema::PgListedRef<'_> = self.root()?;
                let after = self.hobject(t.after())?;
                let objects = self.list(t.objects(), Self::object)?;
                (t.head(), Body::Listed { after, objects, done: self.value(t.done())? })
            }
            kind::PG_ACTIVATE | kind::PG_FOLLOW => {
                let t: schema::PgActivateRef<'_> = self.root()?;
                let keep = version_from_table(self.value(t.keep())?);
                let entries = self.list(t.entries(), Self::entry)?;
                let (reset, executed) = (self.value(t.reset())?, data.to_bytes());
                let body = match kind {
                    kind::PG_ACTIVATE => Body::Activate { keep, reset, entries, executed },
                    _ => Body::Follow { keep, reset, entries, executed },
                };
                (t.head(), body)
            }
            kind => self.transfer(kind, data)?,
        };
        Ok((head_from_table(self.value(head)?), body))
    }

    /// The messages of pushes, pulls and repairs.
    fn transfer(
        &mut self,
        kind: u16,
        data: &Data,
    ) -> Result<(schema::Result<schema::PgHeadRef<'a>>, Body)> {
        Ok(match kind {
            kind::PG_PULL if !data.is_empty() => {
                let (head, object, _) = self.about_object()?;
                (head, Body::Fetch { object, wanted: Wanted::from_slice(&data.to_bytes())?.into() })
            }
            kind::PG_EXCERPT => {
                let (head, object, _) = self.about_object()?;
                let excerpt = Excerpt::from_slice(&data.to_bytes())?.into();
                (head, Body::Excerpt { object, excerpt })
            }
            kind::PG_PULL => {
                let t: schema::PgObjectRef<'_> = self.root()?;
                let base = Some(self.value(t.base())?).filter(|base| *base > 0);
                (t.head(), Body::Pull { object: self.hobject(t.object())?, base })
            }
            kind::PG_PUSH => self.push(data)?,
            kind::PG_PUSH_ACK => {
                let t: schema::PgObjectRef<'_> = self.root()?;
                let (object, seq) = (self.hobject(t.object())?, self.value(t.sequence())?);
                (t.head(), Body::PushAck { object, seq: seq.into(), begun: self.value(t.begun())? })
            }
            kind::PG_HAVE => {
                let (head, object, seq) = self.about_object()?;
                (head, Body::Have { object, seq: seq.into() })
            }
            kind::PG_LIST => {
                let (head, after, _) = self.about_object()?;
                (head, Body::List { after })
            }
            kind::PG_REPAIR => {
                let (head, object, number) = self.about_object()?;
                let mends = self.value(self.root::<schema::PgObjectRef<'_>>()?.begun())?;
                let remedy = if mends { Remedy::Mend } else { Remedy::Replace };
                (head, Body::Repair { object, number, remedy })
            }
            kind::PG_REPAIRED => {
                let (head, object, number) = self.about_object()?;
                (head, Body::Repaired { object, number })
            }
            kind => return Err(DecodeError::Invalid { what: "peer message", value: kind as u64 }),
        })
    }

    fn request(&self) -> Result<schema::Result<schema::PgHeadRef<'a>>> {
        Ok(self.root::<schema::PgRequestRef<'_>>()?.head())
    }

    #[allow(clippy::type_complexity)]
    fn about_object(&mut self) -> Result<(schema::Result<schema::PgHeadRef<'a>>, HObject, u32)> {
        let t: schema::PgObjectRef<'_> = self.root()?;
        Ok((t.head(), self.hobject(t.object())?, self.value(t.sequence())?))
    }

    fn look(&mut self, data: &Data) -> Result<(schema::Result<schema::PgHeadRef<'a>>, Body)> {
        let t: schema::PgLookRef<'_> = self.root()?;
        let from = Place {
            key: self.copied(t.key())?,
            no_omap: self.value(t.no_omap())?,
            offset: self.value(t.offset())?,
        };
        let look = Look {
            after: self.hobject(t.after())?,
            upto: self.hobject(t.upto())?,
            deep: self.value(t.deep())?,
            from,
            agreed: if data.is_empty() {
                Vec::new()
            } else {
                Decode::from_slice(&data.to_bytes())?
            },
        };
        Ok((t.head(), Body::Look { number: self.value(t.number())?, look: Box::new(look) }))
    }

    fn seen(&mut self, data: &Data) -> Result<(schema::Result<schema::PgHeadRef<'a>>, Body)> {
        let t: schema::PgSeenRef<'_> = self.root()?;
        let mut seen = Seen {
            as_of: self.value(t.as_of())?,
            failed: self.value(t.failed())?,
            objects: self.list(t.objects(), Self::seen_object)?,
            has_old_blocks: false,
        };
        seen.decode_hashes(&data.to_bytes())?;
        Ok((t.head(), Body::Seen { number: self.value(t.number())?, seen }))
    }

    fn seen_object(&mut self, t: schema::SeenObjectRef<'a>) -> Result<SeenObject> {
        Ok(SeenObject {
            object: self.hobject(t.object())?,
            info: self.copied(t.info())?,
            size: self.value(t.size())?,
            xattrs: Digest { crc: self.value(t.xattrs())?, hash: None },
            omap: Digest { crc: self.value(t.omap())?, hash: None },
            data: Digest { crc: self.value(t.data())?, hash: None },
            unreadable: self.value(t.unreadable())?,
        })
    }

    fn push(&mut self, data: &Data) -> Result<(schema::Result<schema::PgHeadRef<'a>>, Body)> {
        let t: schema::PgPushRef<'_> = self.root()?;
        let object = self.hobject(t.object())?;
        let (first, size) = (self.value(t.first())?, self.value(t.size())?);
        let lost_checksum = (!first && size & HAS_CHECKSUM != 0).then_some(size as u32);
        let chunk = Chunk {
            first,
            lost_checksum,
            last: self.value(t.last())?,
            absent: self.value(t.absent())?,
            size: if lost_checksum.is_some() { 0 } else { size },
            xattrs: self.list(t.xattrs(), Self::pair)?,
            omap_header: self.copied(t.omap_header())?,
            omap: self.list(t.omap(), Self::pair)?,
            offset: self.value(t.offset())?,
            data: data.to_bytes(),
            as_of: self.value(t.as_of())?,
            keep: self.value(t.keep())?,
            parts: self.parts(t.parts())?,
            lost: self.parts(t.lost())?,
            keys_follow: self.value(t.keys_follow())?,
            omap_gone: self.list(t.omap_gone(), Self::pair)?,
            lost_values: Vec::new(),
            beginning: self.value(t.beginning())?.map(|t| self.beginning(t)).transpose()?,
        };
        Ok((
            t.head(),
            Body::Push { object, seq: self.value(t.sequence())?.into(), chunk: Box::new(chunk) },
        ))
    }

    fn beginning(&mut self, t: schema::BeginningRef<'a>) -> Result<Box<Beginning>> {
        let (clone, info) = (SnapId(self.value(t.snap())?), self.copied(t.info())?);
        let clone = (clone.0 > 0).then_some((clone, info));
        Ok(Box::new(Beginning { clone, holes: self.parts(t.holes())? }))
    }

    fn parts(&mut self, parts: schema::Result<Option<Vector<'a, u64>>>) -> Result<Vec<(u64, u64)>> {
        let Some(parts) = self.value(parts)? else { return Ok(Vec::new()) };
        self.account(parts.len().saturating_mul(8))?;
        let numbers: Vec<u64> = parts.iter().collect();
        Ok(numbers.as_chunks::<2>().0.iter().map(|part| (part[0], part[1])).collect())
    }

    fn copy(&mut self, t: schema::CopyInfoRef<'a>) -> Result<CopyInfo> {
        let state = match self.value(t.state())? {
            schema::CopyState::Complete => CopyState::Complete,
            schema::CopyState::Recovering => CopyState::Recovering,
            schema::CopyState::Incomplete => CopyState::Incomplete,
        };
        Ok(CopyInfo {
            state,
            last_started: Epoch(self.value(t.last_started())?),
            head: version_from_table(self.value(t.head())?),
            tail: version_from_table(self.value(t.tail())?),
            past: self.list(t.past(), Self::interval)?,
            past_unknown: self.value(t.past_unknown())?,
            past_unknown_from: Epoch(self.value(t.past_unknown_from())?),
            doubt: Doubt::from_numbers(self.value(t.doubt())?, self.value(t.doubt_before())?),
        })
    }

    fn osds(&mut self, list: schema::Result<Option<Vector<'a, u32>>>) -> Result<Vec<OsdId>> {
        let Some(list) = self.value(list)? else { return Ok(Vec::new()) };
        self.account(list.len().saturating_mul(4))?;
        Ok(list.iter().map(OsdId).collect())
    }

    fn interval(&mut self, t: schema::PastIntervalRef<'a>) -> Result<PastInterval> {
        Ok(PastInterval {
            first: Epoch(self.value(t.first())?),
            last: Epoch(self.value(t.last())?),
            acting: self.osds(t.acting())?,
            primary: OsdId(self.value(t.primary())?),
            targets: self.osds(t.targets())?,
        })
    }

    fn entry(&mut self, t: schema::BlobRef<'a>) -> Result<Bytes> {
        self.copied(t.bytes())
    }
    fn object(&mut self, t: schema::BlobRef<'a>) -> Result<HObject> {
        self.hobject(t.bytes())
    }
    fn pair(&mut self, t: schema::PairRef<'a>) -> Result<(Bytes, Bytes)> {
        Ok((self.copied(t.name())?, self.copied(t.value())?))
    }

    fn root<R: ReadAsRoot<'a>>(&self) -> Result<R> {
        self.value(R::read_as_root(self.bytes))
    }
    fn value<T>(&self, value: schema::Result<T>) -> Result<T> {
        value.map_err(|_| bad(self.bytes))
    }
    fn account(&mut self, len: usize) -> Result<()> {
        self.left = self.left.checked_sub(len).ok_or_else(|| bad(self.bytes))?;
        Ok(())
    }
    fn slice(&mut self, bytes: schema::Result<Option<&'a [u8]>>) -> Result<&'a [u8]> {
        let bytes = self.value(bytes)?.unwrap_or_default();
        self.account(bytes.len())?;
        Ok(bytes)
    }
    /// Copied, because what is kept of a message must not keep its whole buffer.
    fn copied(&mut self, bytes: schema::Result<Option<&'a [u8]>>) -> Result<Bytes> {
        self.slice(bytes).map(Bytes::copy_from_slice)
    }
    fn hobject(&mut self, bytes: schema::Result<Option<&'a [u8]>>) -> Result<HObject> {
        HObject::from_slice(self.slice(bytes)?)
    }
    #[allow(clippy::type_complexity)]
    fn list<R: 'a, T>(
        &mut self,
        items: schema::Result<Option<Vector<'a, schema::Result<R>>>>,
        item: impl Fn(&mut Self, R) -> Result<T>,
    ) -> Result<Vec<T>>
    where
        schema::Result<R>: schema::VectorRead<'a>,
    {
        let Some(items) = self.value(items)? else { return Ok(Vec::new()) };
        self.account(items.len().saturating_mul(ITEM_BYTES_MIN))?;
        let one = |t| {
            let t = self.value(t)?;
            item(self, t)
        };
        items.iter().map(one).collect()
    }
}
