//! Copying a whole object: the answer of copy-get (Ceph's `object_copy_data_t`), and the client side
//! that copy-from needs to fetch its source chunk by chunk ([`CopyFetch`]).

use super::engine::{Context, DONE, Fail, OpResult};
use super::errno;
use super::op::{Op, OpCode};
use super::{Change, DataRange, Need, Piece, WRITE_METADATA_BYTES_MAX, watch};
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use types::bound::Bound;
use types::enc::{Decode, DecodeError, Encode, Reader, Result, put_blob, versioned};
use types::{ObjectLocator, ReqId, SnapId, UTime};

/// Bytes asked for per copy-get (Ceph's `osd_copyfrom_max_chunk`).
pub const COPY_CHUNK_BYTES: Bound =
    Bound { name: "osd.copy_chunk_bytes", value: 8 << 20, least: 4 << 10 };

/// Which object a copy-from reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopySource {
    pub name: String,
    pub locator: ObjectLocator,
    pub snap: SnapId,
    /// The user version that the source must have; 0 for any.
    pub version: u64,
    /// Op flags for the copy-get (fadvise bits).
    pub fadvise: u32,
}

/// The fetched source of a copy-from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Copied {
    Object(CopiedObject),
    /// The source cannot be read: the errno, negative, that becomes the copy-from's result.
    Failed(i32),
}

impl Copied {
    /// Bytes of data and omap.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Failed(_) => 0,
            Self::Object(object) => {
                let data: usize = object.data.iter().map(Bytes::len).sum();
                let omap: usize = object.omap.iter().map(|(k, v)| k.len() + v.len()).sum();
                (data + omap) as u64
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CopiedObject {
    pub user_version: u64,
    pub mtime: UTime,
    pub data: Vec<Bytes>,
    /// By stored name (with its prefix), [`super::info::INFO_XATTR`] left out.
    pub xattrs: BTreeMap<Bytes, Bytes>,
    pub omap_header: Bytes,
    pub omap: Vec<(Bytes, Bytes)>,
    pub truncate_seq: u32,
    pub truncate_size: u64,
}

/// `object_copy_cursor_t`: how far a copy has come. 19 bytes and its key.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1, "object_copy_cursor_t")]
pub struct CopyCursor {
    pub attr_complete: bool,
    pub data_offset: u64,
    pub data_complete: bool,
    /// The last key that was copied.
    pub omap_offset: Bytes,
    pub omap_complete: bool,
}

impl CopyCursor {
    pub fn is_complete(&self) -> bool {
        self.attr_complete && self.data_complete && self.omap_complete
    }
}

/// `object_copy_data_t` v8: one answer of copy-get.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CopyData {
    pub size: u64,
    pub mtime: UTime,
    /// Clients' names, without prefix.
    pub attrs: BTreeMap<Bytes, Bytes>,
    pub data: Bytes,
    pub omap: Vec<(Bytes, Bytes)>,
    pub cursor: CopyCursor,
    pub omap_header: Bytes,
    pub snap_seq: u64,
    /// 1: `data_digest` holds; 2: `omap_digest` holds.
    pub flags: u32,
    /// If the object takes several chunks, Kermes sends the low bits of its version in the PG's log here, without the flag.
    pub data_digest: u32,
    pub omap_digest: u32,
    /// Recent requests on the object and their user versions.
    pub reqids: Vec<(ReqId, u64)>,
    pub truncate_seq: u64,
    pub truncate_size: u64,
}

pub(super) fn put_pairs<'a>(
    out: &mut Vec<u8>,
    pairs: impl ExactSizeIterator<Item = (&'a Bytes, &'a Bytes)>,
) {
    (pairs.len() as u32).encode(out);
    for (key, value) in pairs {
        put_blob(out, key);
        put_blob(out, value);
    }
}

pub(super) fn take_pairs(r: &mut Reader<'_>) -> Result<Vec<(Bytes, Bytes)>> {
    let count = r.count("map", 8)?;
    let mut pairs = Vec::with_capacity(count);
    for _ in 0..count {
        let key = Bytes::copy_from_slice(r.blob()?);
        pairs.push((key, Bytes::copy_from_slice(r.blob()?)));
    }
    Ok(pairs)
}

impl Encode for CopyData {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 8, 5, |out| {
            self.size.encode(out);
            self.mtime.encode(out);
            put_pairs(out, self.attrs.iter());
            put_blob(out, &self.data);
            let mut omap = Vec::new();
            if !self.omap.is_empty() {
                put_pairs(&mut omap, self.omap.iter().map(|(key, value)| (key, value)));
            }
            put_blob(out, &omap);
            self.cursor.encode(out);
            put_blob(out, &self.omap_header);
            0u32.encode(out); // snaps of a clone; a head has none
            self.snap_seq.encode(out);
            self.flags.encode(out);
            self.data_digest.encode(out);
            self.omap_digest.encode(out);
            self.reqids.encode(out);
            self.truncate_seq.encode(out);
            self.truncate_size.encode(out);
            0u32.encode(out); // errors by index of reqid
        })
    }
}

impl CopyData {
    /// The encoding, with `range` of the object in place of the empty `data`, so that those bytes are not copied.
    fn around(&self, range: DataRange) -> [Piece; 3] {
        const STRUCT_LEN_AT: usize = 2;
        const ATTRS_AT: usize = 6 + 8 + 8 + 4;
        let attrs: usize = self.attrs.iter().map(|(key, value)| 8 + key.len() + value.len()).sum();
        let data_len_at = ATTRS_AT + attrs;
        let mut head = self.to_vec();
        let struct_len = (head.len() - STRUCT_LEN_AT - 4) as u32 + range.len as u32;
        head[STRUCT_LEN_AT..][..4].copy_from_slice(&struct_len.to_le_bytes());
        head[data_len_at..][..4].copy_from_slice(&(range.len as u32).to_le_bytes());
        let tail = head.split_off(data_len_at + 4);
        [Piece::Bytes(head.into()), Piece::Object(range), Piece::Bytes(tail.into())]
    }

    /// The result's data is a slice of `encoded`.
    fn parse(encoded: &Bytes) -> Result<Self> {
        let (version, mut r) = Reader::new(encoded).versioned("object_copy_data_t", 8)?;
        if version < 8 {
            return Err(DecodeError::Invalid {
                what: "object_copy_data_t version",
                value: version as u64,
            });
        }
        let size = r.u64()?;
        let mtime = r.get()?;
        let attrs = take_pairs(&mut r)?.into_iter().collect();
        let data = encoded.slice_ref(r.blob()?);
        let mut omap_data = Reader::new(r.blob()?);
        let omap = if omap_data.is_empty() { Vec::new() } else { take_pairs(&mut omap_data)? };
        Ok(Self {
            size,
            mtime,
            attrs,
            data,
            omap,
            cursor: r.get()?,
            omap_header: Bytes::copy_from_slice(r.blob()?),
            snap_seq: {
                let _snaps: Vec<u64> = r.get()?;
                r.u64()?
            },
            flags: r.u32()?,
            data_digest: r.u32()?,
            omap_digest: r.u32()?,
            reqids: r.get()?,
            truncate_seq: r.u64()?,
            truncate_size: r.u64()?,
        })
    }
}

/// What all chunks of one state of a source have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SourceStat {
    size: u64,
    mtime: UTime,
    /// Its halves travel in the two digests, which are not flagged as valid.
    log_version: [u32; 2],
}

/// Fetches the source of one copy-from. Send [`CopyFetch::next_ops`] as a read of
/// [`CopyFetch::source`] to its primary (or execute it on this core), give the answer to
/// [`CopyFetch::on_reply`], and repeat until that returns the object.
#[derive(Debug)]
pub struct CopyFetch {
    source: CopySource,
    bytes_max: u64,
    cursor: CopyCursor,
    object: CopiedObject,
    /// It is known once a chunk has come.
    stat: Option<SourceStat>,
    data_bytes: u64,
    metadata_bytes: u64,
}

impl CopyFetch {
    /// `bytes_max` is the size of the largest source. With [`WRITE_METADATA_BYTES_MAX`] it bounds the memory of a copy,
    /// which fails with EFBIG beyond either.
    pub fn new(source: CopySource, bytes_max: u64) -> Self {
        let object = CopiedObject { user_version: source.version, ..CopiedObject::default() };
        Self {
            source,
            bytes_max,
            cursor: CopyCursor::default(),
            object,
            stat: None,
            data_bytes: 0,
            metadata_bytes: 0,
        }
    }

    pub fn source(&self) -> &CopySource {
        &self.source
    }

    /// The ops of the next request. All chunks are of one version of the source: each asserts it
    /// once it is known.
    pub fn next_ops(&self) -> Vec<Op> {
        let mut ops = Vec::with_capacity(2);
        if self.object.user_version != 0 {
            let mut check = Op::new(OpCode::ASSERT_VERSION);
            check.args[8..16].copy_from_slice(&self.object.user_version.to_le_bytes());
            ops.push(check);
        }
        let mut get = Op::new(OpCode::COPY_GET);
        get.flags = self.source.fadvise;
        get.args[..8].copy_from_slice(&(COPY_CHUNK_BYTES.get() as u64).to_le_bytes());
        let mut input = self.cursor.to_vec();
        (COPY_CHUNK_BYTES.get() as u64).encode(&mut input);
        get.input = input.into();
        ops.push(get);
        ops
    }

    /// Takes the answer to [`Self::next_ops`]: the reply's `result`, the output of its last op and
    /// its `user_version`. `Some` when the copy has ended.
    pub fn on_reply(&mut self, result: i32, output: &Bytes, user_version: u64) -> Option<Copied> {
        if result < 0 {
            return Some(Copied::Failed(result));
        }
        let Ok(chunk) = CopyData::parse(output) else {
            return Some(Copied::Failed(errno::EIO));
        };
        // A copy onto the source brings the version of another object, which may be the same number.
        let stat = SourceStat {
            size: chunk.size,
            mtime: chunk.mtime,
            log_version: [chunk.data_digest, chunk.omap_digest],
        };
        if *self.stat.get_or_insert(stat) != stat {
            *self = Self::new(self.source.clone(), self.bytes_max);
            return None;
        }
        // A source that answers without moving its cursor would keep us asking for ever.
        if chunk.cursor == self.cursor && !chunk.cursor.is_complete() {
            return Some(Copied::Failed(errno::EIO));
        }
        if self.object.user_version == 0 {
            self.object.user_version = user_version;
        }
        let pairs = chunk.omap.iter().map(|(key, value)| (key, value)).chain(&chunk.attrs);
        let pair_bytes: usize = pairs.map(|(key, value)| 8 + key.len() + value.len()).sum();
        self.metadata_bytes += (pair_bytes + chunk.omap_header.len()) as u64;
        self.data_bytes += chunk.data.len() as u64;
        if chunk.size.max(self.data_bytes) > self.bytes_max
            || self.metadata_bytes > WRITE_METADATA_BYTES_MAX
        {
            return Some(Copied::Failed(errno::EFBIG));
        }
        let object = &mut self.object;
        object.mtime = chunk.mtime;
        object.truncate_seq = chunk.truncate_seq as u32;
        object.truncate_size = chunk.truncate_size;
        for (name, value) in chunk.attrs {
            object.xattrs.insert(with_prefix(&name), value);
        }
        if !chunk.data.is_empty() {
            object.data.push(chunk.data);
        }
        if !chunk.omap_header.is_empty() {
            object.omap_header = chunk.omap_header;
        }
        object.omap.extend(chunk.omap);
        self.cursor = chunk.cursor;
        self.cursor.is_complete().then(|| Copied::Object(std::mem::take(&mut self.object)))
    }
}

/// A client's xattr `name` as it is stored.
pub(super) fn with_prefix(name: &[u8]) -> Bytes {
    let mut stored = BytesMut::with_capacity(name.len() + 1);
    stored.extend_from_slice(&[super::info::USER_PREFIX]);
    stored.extend_from_slice(name);
    stored.freeze()
}

/// Flags of copy-from: bits that Ceph 16 knows, and the one that gives truncate_seq and size.
const FLAGS_KNOWN: u8 = 0x3f;
pub(super) const FLAG_TRUNCATE_SEQ: u8 = 0x20;
/// The copy is the copy-up of a clone's object, and gets the request's mtime. OSDs that would fill holes refuse this flag.
const FLAG_COPY_UP: u8 = 0x80;
/// A copy is searched for zeros in at most this many blocks, which bounds the number of its writes.
const SPARSE_BLOCKS_MAX: usize = 1024;
const SPARSE_BLOCK_BYTES_MIN: usize = 4096;

/// Input: cursor, then the most bytes to answer.
pub(super) fn copy_get(cx: &Context<'_>, input: &[u8], out: &mut Vec<Piece>) -> OpResult {
    let mut input = Reader::new(input);
    let mut cursor = CopyCursor::decode(&mut input)?;
    let mut left = input.u64()?.min(COPY_CHUNK_BYTES.get() as u64) as i64;
    let info = cx.before.as_ref().ok_or(errno::ENOENT)?;
    let mut reply = CopyData {
        size: info.size,
        mtime: info.mtime,
        truncate_seq: info.truncate_seq as u64,
        truncate_size: info.truncate_size,
        data_digest: !0,
        omap_digest: !0,
        ..CopyData::default()
    };
    let is_first = !cursor.attr_complete;
    if is_first {
        reply.attrs = super::attr::client_xattrs(cx)?.into_iter().collect();
        cursor.attr_complete = true;
    }
    if cursor.data_offset > info.size {
        return Err(errno::EINVAL.into());
    }
    let mut data = None;
    if left > 0 && !cursor.data_complete {
        let range = cx.stored(cursor.data_offset, left as u64)?;
        data = (range.len > 0).then_some(range);
        left -= range.len as i64;
        cursor.data_offset += range.len;
        cursor.data_complete = cursor.data_offset == info.size;
    }
    if !info.has_omap {
        cursor.omap_complete = true;
    } else if left > 0 && cursor.data_complete && !cursor.omap_complete {
        if cursor.omap_offset.is_empty() {
            reply.omap_header = cx.object.omap_header()?;
        }
        let after = cursor.omap_offset.clone();
        let after = (!after.is_empty()).then_some(&after[..]);
        let mut more = false;
        cx.object.omap_scan(after, b"", &mut |key, value| {
            // In the cursor the empty key stands for the beginning, so a reply must not end with it.
            if left <= 0 && reply.omap.last().is_some_and(|(last, _)| !last.is_empty()) {
                more = true;
                return false;
            }
            left -= (key.len() + value.len() + 8) as i64;
            reply.omap.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            true
        })?;
        if let Some((key, _)) = reply.omap.last() {
            cursor.omap_offset = key.clone();
        }
        cursor.omap_complete = !more;
    }
    if left <= 0 {
        COPY_CHUNK_BYTES.note_reached();
    }
    if !is_first || !cursor.is_complete() {
        // The complement makes the high half what 0.6.0 sends, for the first 2^32 versions.
        let version = info.version.version;
        (reply.data_digest, reply.omap_digest) = (version as u32, !(version >> 32) as u32);
    }
    reply.cursor = cursor;
    match data {
        Some(range) => out.extend(reply.around(range)),
        None => out.push(Piece::Bytes(reply.to_vec().into())),
    }
    DONE
}

/// Replaces the object by `source`, its version and mtime included.
pub(super) fn copy_from(
    cx: &mut Context<'_>,
    index: usize,
    code: OpCode,
    flags: u8,
    source: CopySource,
    truncate: Option<(u32, u64)>,
) -> OpResult {
    if code == OpCode::COPY_FROM2 && flags & !(FLAGS_KNOWN | FLAG_COPY_UP) != 0 {
        return Err(errno::EINVAL.into());
    }
    let target = &cx.request.object;
    let source_key = if source.locator.key == source.name { "" } else { &source.locator.key };
    if source.name == target.name
        && source_key == target.key
        && source.locator.nspace == target.nspace
        && source.locator.pool == target.pool
        && source.snap == SnapId::HEAD
    {
        return Err(errno::EINVAL.into());
    }
    let copied = match cx.object.copied(index) {
        None => return Err(Fail::Need(Need::Copy { op_index: index, source })),
        Some(Copied::Failed(errno)) => return Err(Fail::Refuse(*errno)),
        Some(Copied::Object(copied)) => copied,
    };
    // Watchers belong to the object's name, and are not part of what is copied.
    let watchers = watch::watchers(cx)?;
    let by_client = cx.written.by_client;
    if cx.exists {
        cx.change(Change::Remove);
    }
    cx.exists = true;
    cx.change(Change::Touch);
    if !watchers.is_empty() {
        watch::set_watchers(cx, watchers)?;
    }
    let size = write_sparse(cx, &copied.data);
    for (name, value) in &copied.xattrs {
        cx.change(Change::SetXattr { name: name.clone(), value: value.clone() });
    }
    cx.info.has_omap = !copied.omap.is_empty() || !copied.omap_header.is_empty();
    if !copied.omap_header.is_empty() {
        cx.change(Change::OmapSetHeader { header: copied.omap_header.clone() });
    }
    if !copied.omap.is_empty() {
        cx.change(Change::OmapSet { pairs: copied.omap.clone() });
    }
    cx.written.by_client = by_client;
    (cx.info.truncate_seq, cx.info.truncate_size) =
        truncate.unwrap_or((copied.truncate_seq, copied.truncate_size));
    cx.info.size = size;
    cx.info.user_version = copied.user_version;
    cx.info.mtime = copied.mtime;
    if flags & FLAG_COPY_UP == 0 {
        cx.mtime = UTime::default();
    }
    cx.copied_user_version = Some(copied.user_version);
    DONE
}

/// Fills an empty object with `parts`, and returns its size. Blocks of zeros become holes.
fn write_sparse(cx: &mut Context<'_>, parts: &[Bytes]) -> u64 {
    let size: usize = parts.iter().map(Bytes::len).sum();
    let block = size.div_ceil(SPARSE_BLOCKS_MAX).next_power_of_two().max(SPARSE_BLOCK_BYTES_MIN);
    let (mut offset, mut written_to) = (0, 0);
    for mut rest in parts.iter().cloned() {
        let are_zero: Vec<bool> = rest.chunks(block).map(types::is_zero).collect();
        for run in are_zero.chunk_by(|a, b| a == b) {
            let data = rest.split_to(rest.len().min(run.len() * block));
            let end = offset + data.len() as u64;
            if !run[0] {
                cx.change(Change::Write { offset, data });
                written_to = end;
            }
            offset = end;
        }
    }
    if written_to < offset {
        cx.change(Change::Truncate { size: offset });
    }
    offset
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(cursor: CopyCursor, data: &'static [u8]) -> CopyData {
        CopyData {
            size: 6,
            attrs: [(Bytes::from_static(b"a"), Bytes::from_static(b"1"))].into(),
            data: Bytes::from_static(data),
            omap: vec![(Bytes::from_static(b"k"), Bytes::from_static(b"v"))],
            cursor,
            omap_header: Bytes::from_static(b"h"),
            reqids: vec![(ReqId::default(), 4)],
            truncate_seq: 2,
            truncate_size: 3,
            ..CopyData::default()
        }
    }

    #[test]
    fn copy_data_round_trips() {
        let data = sample(CopyCursor { omap_offset: "k".into(), ..CopyCursor::default() }, b"abc");
        assert_eq!(CopyData::parse(&data.to_vec().into()), Ok(data));
    }

    #[test]
    fn a_copy_is_put_together_from_chunks_of_one_version() {
        let source = CopySource {
            name: "s".into(),
            locator: ObjectLocator::new(types::PoolId(1), ""),
            snap: SnapId::HEAD,
            version: 0,
            fadvise: 0,
        };
        let mut fetch = CopyFetch::new(source, 100);
        assert_eq!(fetch.next_ops().len(), 1);
        let half = CopyCursor { attr_complete: true, data_offset: 3, ..CopyCursor::default() };
        assert_eq!(fetch.on_reply(0, &sample(half, b"abc").to_vec().into(), 77), None);
        let ops = fetch.next_ops();
        assert_eq!(
            (ops.len(), u64::from_le_bytes(ops[0].args[8..16].try_into().unwrap())),
            (2, 77)
        );
        let end = CopyCursor {
            attr_complete: true,
            data_offset: 6,
            data_complete: true,
            omap_offset: Bytes::new(),
            omap_complete: true,
        };
        let Some(Copied::Object(object)) =
            fetch.on_reply(0, &sample(end, b"def").to_vec().into(), 77)
        else {
            panic!("the copy is complete");
        };
        assert_eq!(object.data.concat(), b"abcdef");
        assert_eq!(object.user_version, 77);
        assert!(object.xattrs.contains_key(&b"_a"[..]));
    }

    #[test]
    fn a_source_that_stands_still_ends_the_copy() {
        let source = CopySource {
            name: "s".into(),
            locator: ObjectLocator::new(types::PoolId(1), ""),
            snap: SnapId::HEAD,
            version: 0,
            fadvise: 0,
        };
        let mut fetch = CopyFetch::new(source, 100);
        let stuck = sample(CopyCursor::default(), b"").to_vec();
        assert_eq!(fetch.on_reply(0, &stuck.into(), 1), Some(Copied::Failed(errno::EIO)));
    }

    #[test]
    fn a_copy_starts_again_if_its_source_is_replaced_by_an_object_of_the_same_version() {
        let locator = ObjectLocator::new(types::PoolId(1), "");
        let source =
            CopySource { name: "s".into(), locator, snap: SnapId::HEAD, version: 0, fadvise: 0 };
        let mut fetch = CopyFetch::new(source, 100);
        let first_ops = fetch.next_ops();
        for sec in [1, 2] {
            let cursor = CopyCursor { data_offset: 3 * u64::from(sec), ..CopyCursor::default() };
            let chunk = CopyData { mtime: UTime { sec, nsec: 0 }, ..sample(cursor, b"abc") };
            assert_eq!(fetch.on_reply(0, &chunk.to_vec().into(), 1), None);
        }
        assert_eq!((fetch.object.data.len(), fetch.next_ops()), (0, first_ops));
    }
}
