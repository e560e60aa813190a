//! Op engine: executes all ops of one client message against one object, in order and atomically,
//! without waiting (docs/ceph-protocol.md 7.3 and 7.4).
//!
//! Start with [`execute`]. The caller (the PG) holds the object's lock, gives the object as an
//! [`ObjectReader`] and gets an [`Execution`]: what each op answers, and what the message changes.
//! Where bytes of data, metadata or another object are needed first, [`execute`] returns [`Need`];
//! nothing has changed, so the caller fetches them and executes again. PG listing is in [`pgls`], the
//! permissions that a request needs in [`perm`], fetching the source of copy-from in [`copy`].

mod attr;
mod call;
#[cfg(test)]
mod call_tests;
mod checksum;
pub mod clones;
pub mod copy;
mod data;
mod engine;
#[cfg(test)]
mod gateway_rules;
#[cfg(test)]
mod gateway_tests;
pub mod info;
pub mod kinds;
pub mod layout;
mod omap;
pub mod own_xattrs;
pub mod paging;
pub mod perm;
pub mod pgls;
mod read_ahead;
#[cfg(test)]
mod replay;
pub mod snaps;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod tmap;
pub mod usage;
pub mod watch;

use bytes::Bytes;
pub use call::find_method;
pub use classes::Caller;
use copy::with_prefix as stored_name;
pub use engine::check_request;
pub use info::ObjectInfo;
/// Ops as messages carry them; [`op::OpRequest`] is one op understood, [`OpRequest`] all of a message.
pub use messenger::messages::op;
use messenger::messages::op::Extent;
pub use messenger::messages::op::Op;
use messenger::messages::osd_op::flag::RETURNVEC as RETURN_VEC;
pub use messenger::messages::peer::Change;
use seastore::{Miss, ObjectName, TxnOp};
use snaps::CloneChange;
use std::rc::Rc;
use std::time::Duration;
pub use store::StoreReader;
pub use types::errno;
use types::{EVersion, Encode, HObject, ReqId, SnapContext, SnapId, UTime};
use watch::WatchEvent;

/// A client's message as far as execution is concerned.
#[derive(Debug, Clone)]
pub struct OpRequest {
    /// The head of the object; its `snap` is [`SnapId::HEAD`].
    pub object: HObject,
    /// What the client asked for: HEAD, or for list-snaps [`SnapId::DIR`].
    pub snap: SnapId,
    pub snap_context: SnapContext,
    pub ops: Vec<Op>,
    /// Message flags ([`messenger::messages::osd_op::flag`]).
    pub flags: u32,
    /// The client's clock; becomes the object's mtime.
    pub mtime: UTime,
    /// With the session's entity name filled in where the client left it zero.
    pub reqid: ReqId,
    pub caller: Caller,
    /// This OSD's clock when it began with the message.
    pub now: UTime,
    /// Of the first notification that the message makes.
    pub notify_id: u64,
}

impl OpRequest {
    /// True when any op may change the object: the message is ordered as a write and its reply
    /// waits until the change is durable.
    pub fn is_write(&self) -> bool {
        self.ops.iter().any(kinds::op_writes)
    }
}

/// What one write may change of an object's data. It reaches the replicas in the data segment of one message.
pub const WRITE_DATA_BYTES_MAX: u64 = 128 << 20;

/// What one write may change of xattrs and omap, as encoded. They travel in the front of that message, which takes 112 MiB.
pub const WRITE_METADATA_BYTES_MAX: u64 = 100 << 20;

const _: () = assert!(WRITE_METADATA_BYTES_MAX <= seastore::LARGE_VALUE_BYTES_MAX as u64);

/// Bounds that a client's request is held to; the defaults are Ceph's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub object_name_bytes_max: usize,
    pub nspace_bytes_max: usize,
    pub object_size_bytes_max: u64,
    /// Data of one message, bytes, and what its ops make of them. What copy-from fetches does not count.
    pub write_bytes_max: u64,
    /// Outputs of all ops of one message, bytes.
    pub read_bytes_max: u64,
    pub xattr_name_bytes_max: usize,
    /// Output of one op of a write with RETURNVEC (Ceph's `osd_max_write_op_reply_len`).
    pub returned_bytes_max: u64,
    pub omap_entries_per_get_max: u64,
    pub omap_bytes_per_get_max: u64,
    pub pgls_entries_max: u64,
    /// Of watches and notifications whose clients name none.
    pub watch_timeout: Duration,
    pub notify_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            object_name_bytes_max: 2048,
            nspace_bytes_max: 256,
            object_size_bytes_max: 128 << 20,
            write_bytes_max: 90 << 20,
            read_bytes_max: 128 << 20,
            xattr_name_bytes_max: 100,
            returned_bytes_max: 64,
            omap_entries_per_get_max: 1024,
            omap_bytes_per_get_max: 1 << 30,
            pgls_entries_max: 1024,
            watch_timeout: Duration::from_secs(30),
            notify_timeout: Duration::from_secs(30),
        }
    }
}

/// Some of an object's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DataRange {
    pub offset: u64,
    pub len: u64,
}

/// Data that [`ObjectReader::data`] does not hold yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NeedData {
    pub ranges: Vec<DataRange>,
}

/// Why [`execute`] cannot finish yet. It has changed nothing and runs again from the start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// Read these ranges of the object and let [`ObjectReader::data`] return them.
    Data(NeedData),
    /// Fetch what the store missed.
    Metadata(Miss),
    /// Fetch this object (see [`copy::CopyFetch`]) and let [`ObjectReader::copied`] return it.
    Copy { op_index: usize, source: copy::CopySource },
}

/// What is known of an object that exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectState {
    pub info: ObjectInfo,
}

/// The object before the message. What is not in memory ends the execution, is fetched, and the
/// message is executed again. Reads are consistent with each other: nothing else changes the object
/// while the message executes or waits for such a fetch.
pub trait ObjectReader {
    /// Its name, for errors.
    fn name(&self) -> &HObject;
    /// `None` when the object does not exist. Decoded from [`info::INFO_XATTR`].
    fn state(&self) -> Result<Option<ObjectState>, Miss>;
    /// A stored xattr, by its stored name (clients' names have [`info::USER_PREFIX`] before them).
    fn xattr(&self, stored_name: &[u8]) -> Result<Option<Bytes>, Miss>;
    /// All xattrs by stored name, in order of name, [`info::INFO_XATTR`] included.
    fn xattrs(&self) -> Result<Vec<(Bytes, Bytes)>, Miss>;
    /// Empty when none was set.
    fn omap_header(&self) -> Result<Bytes, Miss>;
    fn omap_get(&self, key: &[u8]) -> Result<Option<Bytes>, Miss>;
    /// Visits pairs in order of key, those after `after` (all of them for `None`) whose keys begin
    /// with `prefix`, until `visit` returns false. Some may have been visited before a miss.
    fn omap_scan(
        &self,
        after: Option<&[u8]>,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Miss>;
    /// As [`Self::omap_scan`], with the length of each value. This reads no large value from the device.
    fn omap_scan_lengths(
        &self,
        after: Option<&[u8]>,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], usize) -> bool,
    ) -> Result<(), Miss> {
        self.omap_scan(after, prefix, &mut |key, value| visit(key, value.len()))
    }
    /// Succeeds if these keys can be looked up without a miss of a page. Otherwise one miss names the pages of all.
    fn load_omap_keys(&self, keys: &[Bytes]) -> Result<(), Miss> {
        let _ = keys;
        Ok(())
    }
    /// The number of keys with `first <= key < last`, if that is known without visiting them.
    fn omap_range_count(&self, first: &[u8], last: &[u8]) -> Option<u64> {
        let _ = (first, last);
        None
    }
    /// The length of a key's value. This reads no large value from the device.
    fn omap_value_len(&self, key: &[u8]) -> Result<Option<usize>, Miss> {
        Ok(self.omap_get(key)?.map(|value| value.len()))
    }
    /// The parts of `range` that hold stored data, in order, none overlapping or empty. One range
    /// for all of it is always a right answer; holes make sparse reads smaller.
    fn extents(&self, range: DataRange) -> Vec<DataRange> {
        if range.len == 0 { Vec::new() } else { vec![range] }
    }
    /// The bytes of `range`, which ends at or before the object's size; holes read as zeros.
    fn data(&self, range: DataRange) -> Result<Bytes, NeedData>;
    /// The info of a clone of the object.
    fn clone_info(&self, snap: SnapId) -> Result<Option<ObjectInfo>, Miss> {
        let _ = snap;
        Ok(None)
    }
    /// Whether a snapshot that a write names has been removed, so that nothing is preserved for it.
    fn is_removed(&self, snap: u64) -> bool {
        let _ = snap;
        false
    }
    /// The [`clones::OVERLAP_XATTR`] of a clone of the object.
    fn clone_overlap(&self, snap: SnapId) -> Result<Option<clones::StoredOverlap>, Miss> {
        let _ = snap;
        Ok(None)
    }
    /// What is known of the space of the object, or of its clone `snap`, which has this `info`.
    fn usage(&self, snap: SnapId, info: &ObjectInfo) -> Result<usage::Record, Miss> {
        let _ = (snap, info);
        Ok(usage::Record::default())
    }
    /// Bytes of `range` that are not holes. It begins and ends at block boundaries.
    fn allocated_bytes(&self, range: DataRange) -> Result<u64, Miss> {
        Ok(range.len)
    }
    /// Number of keys in the omap.
    fn omap_count(&self) -> Result<u64, Miss> {
        let mut count = 0;
        self.omap_scan(None, b"", &mut |_, _| {
            count += 1;
            true
        })?;
        Ok(count)
    }
    /// The highest user version that the object's PG has assigned so far.
    fn pg_version(&self) -> u64 {
        0
    }
    /// The source of the copy-from at `op_index`, once the caller has fetched it.
    fn copied(&self, op_index: usize) -> Option<&copy::Copied> {
        let _ = op_index;
        None
    }
}

/// A part of an op's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    Bytes(Bytes),
    /// Data of the object, within its size, to be read by the caller straight into the reply's data
    /// segment before the object's lock is released. Only in messages that change nothing.
    Object(DataRange),
}

impl Piece {
    pub fn len(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Object(range) => range.len,
        }
    }
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// What one op answers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OpOutcome {
    pub rval: i32,
    /// The op's share of the reply's data segment, in order.
    pub output: Vec<Piece>,
}

impl OpOutcome {
    /// `payload_len` of the op in the reply.
    pub fn output_len(&self) -> u64 {
        self.output.iter().map(Piece::len).sum()
    }
}

/// What the store is asked to do for one change of the object `o`.
pub fn txn_op(change: Change, o: ObjectName) -> TxnOp {
    match change {
        Change::Touch => TxnOp::Touch { o },
        Change::Write { offset, data } => TxnOp::Write { o, offset, data },
        Change::Zero { offset, len } => TxnOp::Zero { o, offset, len },
        Change::Truncate { size } => TxnOp::Truncate { o, size },
        Change::Remove => TxnOp::Remove { o },
        Change::SetXattr { name, value } => TxnOp::SetXattr { o, name, value },
        Change::RemoveXattr { name } => TxnOp::RemoveXattr { o, name },
        Change::OmapSet { pairs } => TxnOp::OmapSet { o, pairs },
        Change::OmapRemove { keys } => TxnOp::OmapRemove { o, keys },
        Change::OmapRemoveRange { first, last } => TxnOp::OmapRemoveRange { o, first, last },
        Change::OmapClear => TxnOp::OmapClear { o },
        Change::OmapSetHeader { header } => TxnOp::OmapSetHeader { o, header },
        Change::CopyOf { snap } => {
            let source = HObject { snap, ..(*o).clone() };
            TxnOp::Clone { o: Rc::new(source), to: o }
        }
    }
}

/// The changes that write `data` at `offset` and leave a hole for each block of zeros.
pub fn sparse_write(offset: u64, data: &Bytes) -> impl Iterator<Item = Change> {
    const BLOCK: usize = types::node::BLOCK_SIZE;
    let is_hole = |at: usize| data[at..].starts_with(&[0; BLOCK]);
    let mut start = 0;
    std::iter::from_fn(move || {
        let is_zeros = (start < data.len()).then(|| is_hole(start))?;
        let end = (start..data.len()).step_by(BLOCK).find(|at| is_hole(*at) != is_zeros);
        let range = std::mem::replace(&mut start, end.unwrap_or(data.len()))..start;
        let offset = offset + range.start as u64;
        Some(match is_zeros {
            true => Change::Zero { offset, len: range.len() as u64 },
            false => Change::Write { offset, data: data.slice(range) },
        })
    })
}

/// What a message changes, complete but for the version that the PG gives it.
#[derive(Debug, Clone)]
pub struct Mutation {
    changes: Vec<Change>,
    /// `None` when the object is gone afterwards.
    info: Option<ObjectInfo>,
    prior_version: EVersion,
    new_mtime: bool,
    user_version: UserVersion,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UserVersion {
    /// The message changes what clients see.
    New,
    /// It does not (undirty), or the version came with the object (copy-from).
    Keep(u64),
}

/// The changes of a [`Mutation`] at its version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finished {
    pub changes: Vec<Change>,
    /// `user_version` of the reply.
    pub user_version: u64,
    /// The object's info afterwards; `None` when it is deleted.
    pub info: Option<ObjectInfo>,
    /// Version of the object before the message; zero when it did not exist (for the log entry).
    pub prior_version: EVersion,
}

impl Mutation {
    /// Records the time of a client's write. OSDs of 0.6.0 cannot decode that of a creation.
    pub fn note_written(&mut self, time: info::SnapTime, map: &maps::OsdMap) {
        let Some(info) = &mut self.info else { return };
        info.written = info.written.max(time);
        if self.prior_version == EVersion::default() && map.all_run_this_release() {
            info.created = time;
        }
    }

    /// False for a message that deletes the object (a delete entry of the PG log).
    pub fn object_remains(&self) -> bool {
        self.info.is_some()
    }
    /// The object's size afterwards.
    pub fn size(&self) -> u64 {
        self.info.as_ref().map_or(0, |info| info.size)
    }
    /// For a back end that stores the same contents in another way.
    pub fn changes_mut(&mut self) -> &mut Vec<Change> {
        &mut self.changes
    }
    /// Bytes of data, xattrs and omap that the message stores.
    pub fn written_bytes(&self) -> u64 {
        self.changes.iter().map(engine::change_bytes).sum()
    }
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }
    /// Completes the changes with the object info at `version`.
    ///
    /// `last_user_version` is the highest user version that the PG has given or copied so far; the
    /// PG raises it to [`Finished::user_version`]. `local_now` is the primary's wall clock.
    pub fn finish(
        self,
        version: EVersion,
        last_user_version: u64,
        reqid: ReqId,
        local_now: UTime,
    ) -> Finished {
        let user_version = match self.user_version {
            // Never below the PG's version, which is all that old clients see, and above every user
            // version so far, copied ones too.
            UserVersion::New => {
                let floor = self.info.as_ref().map_or(0, |info| info.user_version);
                version.version.max(last_user_version.max(floor) + 1)
            }
            UserVersion::Keep(version) => version,
        };
        let mut changes = self.changes;
        let info = self.info.map(|mut info| {
            info.version = version;
            info.prior_version = self.prior_version;
            info.user_version = user_version;
            info.last_reqid = reqid;
            if self.new_mtime {
                info.local_mtime = local_now;
            }
            changes.push(Change::SetXattr {
                name: Bytes::from_static(info::INFO_XATTR),
                value: info.to_xattr(),
            });
            info
        });
        Finished { changes, user_version, info, prior_version: self.prior_version }
    }
}

/// What the PG does with an executed message, and the versions of its reply.
///
/// Where `replay_version` is set, `bad_replay_version` is the same with `user_version` in place of
/// its version when that is not 0. A [`Disposition::Read`] or [`Disposition::LogOnly`] whose result
/// is ENOENT tells the client a floor for the object's next version: there `user_version` is the
/// PG's last user version and `bad_replay_version` the PG's last update.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a box would cost every write an allocation")]
pub enum Disposition {
    /// Refused before any op ran (object missing, name too long): the reply's flags lack ACK, all
    /// versions are zero, nothing is logged.
    Refused,
    /// Nothing changes. Reply once the [`Piece::Object`] parts are read; `replay_version` is zero
    /// and `user_version` is [`Execution::user_version`].
    Read,
    /// A message with write ops that failed or turned out to change nothing. It is logged, so that
    /// a resend gets the same answer, and takes a version: `replay_version` is that version,
    /// `user_version` is [`Execution::user_version`].
    LogOnly,
    /// Log, replicate, reply when durable: `replay_version` is the new version, `user_version` is
    /// [`Finished::user_version`].
    Write(Mutation),
}

/// The outcome of one message.
#[derive(Debug, Clone)]
pub struct Execution {
    /// `result` of the reply: 0, a positive count where the rules allow one, or -errno.
    pub result: i32,
    /// One per op of the request, ready for the reply: where a write must not return outputs they
    /// are already gone. Ops after a failed one have rval 0 and no output.
    pub ops: Vec<OpOutcome>,
    pub disposition: Disposition,
    /// The object's user version before the message; 0 when it did not exist or a read failed.
    pub user_version: u64,
    /// The space that the object takes before and after a message that changes it.
    pub usage: usage::UsageChange,
    /// What it means for those who watch the object, once it is durable.
    pub events: Vec<WatchEvent>,
    /// What becomes of its clones, before all else.
    pub clones: Vec<CloneChange>,
}

impl Execution {
    /// One that changes nothing. It is boxed, because every stage of a request passes it on.
    #[inline]
    fn new(result: i32, ops: Vec<OpOutcome>, disposition: Disposition) -> Box<Self> {
        Box::new(Self {
            result,
            ops,
            disposition,
            user_version: 0,
            usage: usage::UsageChange::default(),
            events: Vec::new(),
            clones: Vec::new(),
        })
    }

    /// That of a write which has failed before any of its operations has run.
    pub fn failed(result: i32) -> Box<Self> {
        Self::new(result, Vec::new(), Disposition::LogOnly)
    }
}

/// Executes the ops of `request` against `object`.
///
/// Never fails itself: errors of ops are results. `Err` asks for something and a second run.
pub fn execute(
    request: &OpRequest,
    object: &dyn ObjectReader,
    limits: &Limits,
) -> Result<Box<Execution>, Need> {
    engine::run(request, object, limits, None)
}
