//! Runs the ops of one message in order and decides what becomes of the message (Ceph
//! src/osd/PrimaryLogPG.cc: do_op, execute_ctx, do_osd_ops).
//!
//! What an op of a message sees of the ops before it is Ceph's rule, not what one would guess:
//! existence, size, versions and "has omap" are as the earlier ops left them, but data, xattrs and
//! omap are read as they were *before the message*. `tests/scripts/objects/differential.py`
//! shows it on the real OSD.

use super::*;
use maps::snaps::SnapSet;
use messenger::messages::op::{OpCode, OpRequest as Args, op_flag};
use messenger::messages::osd_op::flag::{ORDERSNAP, PARALLELEXEC};
use std::cell::Cell;

/// A request may examine this many times the data of the largest reply, because it holds its core.
const EXAMINED_REPLIES_MAX: u64 = 8;

/// Why an op did not succeed.
#[derive(Debug)]
pub(crate) enum Fail {
    Errno(i32),
    Need(Need),
    /// Ends the message as if it had been refused before execution.
    Refuse(i32),
}
impl From<i32> for Fail {
    fn from(errno: i32) -> Self {
        Self::Errno(errno)
    }
}
impl From<seastore::Miss> for Fail {
    fn from(miss: seastore::Miss) -> Self {
        Self::Need(Need::Metadata(miss))
    }
}
impl From<types::DecodeError> for Fail {
    fn from(_: types::DecodeError) -> Self {
        Self::Errno(errno::EINVAL)
    }
}

/// `Some`: the op's result. `None`: it has none of its own, and the one of the op before stays
/// (as in Ceph, where a stat after a true cmpxattr answers 1).
pub(crate) type OpResult = Result<Option<i32>, Fail>;
pub(super) const DONE: OpResult = Ok(Some(0));
pub(super) const UNCHANGED: OpResult = Ok(None);

/// The size of a message's changes, in bytes. They travel to the replicas in one message.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Written {
    data: u64,
    /// Xattrs and omap, with the length fields of their encoding.
    metadata: u64,
    /// What counts against [`Limits::write_bytes_max`].
    pub by_client: u64,
}

impl Written {
    fn add(&mut self, change: &Change) {
        let bytes = change_bytes(change);
        self.by_client += bytes;
        match change {
            Change::Write { .. } => self.data += bytes,
            Change::OmapSet { pairs } => self.metadata += bytes + 8 * pairs.len() as u64,
            Change::OmapRemove { keys } => {
                self.metadata += keys.iter().map(|key| 4 + key.len() as u64).sum::<u64>()
            }
            Change::OmapRemoveRange { first, last } => {
                self.metadata += 8 + (first.len() + last.len()) as u64
            }
            _ => self.metadata += bytes + 8,
        }
    }
}

/// One message in execution: the object as it was, as it will be, and the changes between.
pub(crate) struct Context<'a> {
    pub request: &'a OpRequest,
    pub object: &'a dyn ObjectReader,
    pub limits: &'a Limits,
    /// The object before the message.
    pub before: Option<ObjectInfo>,
    /// The object as the ops so far leave it. Meaningful fields stay when it is deleted, because an
    /// op after the deletion still sees them.
    pub exists: bool,
    pub info: ObjectInfo,
    pub changes: Vec<Change>,
    pub written: Written,
    /// An op counts as a change although it may have left nothing in `changes`.
    pub touched: bool,
    pub undirty: bool,
    pub user_modify: bool,
    pub copied_user_version: Option<u64>,
    /// Becomes the object's mtime unless zero.
    pub mtime: UTime,
    /// Once an op has looked at them.
    pub watchers: Option<Vec<watch::Watcher>>,
    pub hint: Option<&'a watch::Hint>,
    pub events: Vec<WatchEvent>,
    /// Bytes that a rollback has changed.
    pub rolled_back: SnapSet,
    /// [`clones::Clones::unshared_bytes`] after the message.
    pub unshared_bytes: u64,
    /// How many unique names the message's class methods have made.
    pub names_made: u32,
    /// The data that the operations have compared, summed or given to methods.
    examined_bytes: Cell<u64>,
    /// How often class methods have read data.
    pub method_reads: Cell<usize>,
}

impl Context<'_> {
    pub fn change(&mut self, change: Change) {
        self.written.add(&change);
        self.changes.push(change);
        self.touched = true;
    }

    pub fn create_if_missing(&mut self) {
        if !self.exists {
            self.exists = true;
            self.change(Change::Touch);
        }
    }

    /// The bytes of the object before the message in `range`, cut at its end.
    /// ENOENT when there was no object.
    pub fn stored(&self, offset: u64, len: u64) -> Result<DataRange, Fail> {
        let size = self.before.as_ref().ok_or(errno::ENOENT)?.size;
        Ok(DataRange { offset, len: len.min(size.saturating_sub(offset)) })
    }

    /// Object sizes may be allowed that no memory holds.
    pub fn bytes(&self, range: DataRange) -> Result<Bytes, Fail> {
        if range.len == 0 {
            return Ok(Bytes::new());
        }
        self.examined_bytes.update(|bytes| bytes.saturating_add(range.len));
        let most = self.limits.read_bytes_max;
        if range.len > most || self.examined_bytes.get() > EXAMINED_REPLIES_MAX * most {
            return Err(Fail::Refuse(errno::EMSGSIZE));
        }
        self.object.data(range).map_err(|need| {
            let size = self.before.as_ref().map_or(0, |info| info.size);
            Fail::Need(Need::Data(read_ahead::widen(
                need,
                self.request,
                (self.object, size),
                self.limits,
            )))
        })
    }

    /// Ceph refuses what starts at or ends after the largest object.
    pub fn check_range(&self, offset: u64, len: u64) -> Result<(), Fail> {
        let max = self.limits.object_size_bytes_max;
        if offset >= max || len > max || offset + len > max {
            return Err(errno::EFBIG.into());
        }
        Ok(())
    }

    /// Whether `more` bytes can be written as well, of a message that may have brought none.
    pub fn check_written(&self, more: u64) -> Result<(), Fail> {
        let Written { data, metadata, by_client } = self.written;
        if by_client.saturating_add(more) > self.limits.write_bytes_max
            || data.saturating_add(more) > WRITE_DATA_BYTES_MAX
            || metadata > WRITE_METADATA_BYTES_MAX
        {
            return Err(Fail::Refuse(errno::EMSGSIZE));
        }
        Ok(())
    }

    /// Runs ops in order until one fails. Used for the message and for ops that consist of others.
    fn run_ops(&mut self, outcomes: &mut [OpOutcome]) -> Result<i32, Fail> {
        let mut result = 0;
        let request = self.request;
        let mut output = 0;
        for (index, op) in request.ops.iter().enumerate() {
            let outcome = &mut outcomes[index];
            result = match self.run_op(index, op, &mut outcome.output) {
                Ok(own) => own.unwrap_or(result),
                Err(Fail::Errno(errno)) => errno,
                Err(other) => return Err(other),
            };
            outcome.rval = result;
            // One small message must not ask for more than one message can carry.
            output += outcome.output_len();
            if output > self.limits.read_bytes_max {
                return Err(Fail::Refuse(errno::EMSGSIZE));
            }
            self.check_written(0)?;
            if result < 0 {
                if op.flags & op_flag::FAILOK == 0 {
                    return Err(Fail::Errno(result));
                }
                result = 0;
            }
        }
        Ok(result)
    }

    fn run_op(&mut self, index: usize, op: &Op, out: &mut Vec<Piece>) -> OpResult {
        let code = op.code;
        if code.is_write()
            && !matches!(
                code,
                OpCode::UNDIRTY | OpCode::COPY_FROM | OpCode::COPY_FROM2 | OpCode::WATCH
            )
        {
            self.user_modify = true;
        }
        match op.request()? {
            Args::Read(extent) | Args::SyncRead(extent) => data::read(self, extent, out),
            Args::SparseRead(extent) => data::sparse_read(self, extent, out),
            Args::MapExt(extent) => data::map_extents(self, extent, out),
            Args::Stat => data::stat(self, out),
            Args::Checksum { kind, offset, length, chunk_size, init } => {
                checksum::checksum(self, kind, offset, length, chunk_size, &init, out)
            }
            Args::CmpExt { extent, data } => data::compare_extent(self, extent, &data),
            Args::AssertVersion { version } => self.assert_version(version),
            Args::ListWatchers => watch::list_watchers(self, out),
            Args::Watch { cookie, op, timeout_sec, .. } => {
                watch::watch(self, cookie, op, timeout_sec)
            }
            Args::Notify { cookie, timeout_sec, payload } => {
                watch::notify(self, cookie, timeout_sec, payload, out)
            }
            Args::NotifyAck { notify_id, cookie, reply } => {
                watch::notify_ack(self, notify_id, cookie, reply)
            }
            Args::ListSnaps => snaps::list_snaps(self, out),
            Args::IsDirty => self.is_dirty(out),
            Args::CopyGet { cursor, .. } => copy::copy_get(self, &cursor, out),

            Args::GetXattr { name } => attr::get_xattr(self, &name, out),
            Args::GetXattrs => attr::get_xattrs(self, out),
            Args::CmpXattr { name, value, op, mode } => {
                attr::compare_xattr(self, &name, &value, op, mode)
            }
            Args::SetXattr { name, value } => attr::set_xattr(self, &name, value),
            Args::RmXattr { name } => attr::remove_xattr(self, &name),

            Args::OmapGetKeys { start_after, max } => omap::omap_keys(self, &start_after, max, out),
            Args::OmapGetVals { start_after, max, prefix } => {
                omap::omap_values(self, &start_after, max, &prefix, out)
            }
            Args::OmapGetHeader => omap::omap_header(self, out),
            Args::OmapGetValsByKeys { keys } => omap::omap_values_by_keys(self, keys, out),
            Args::OmapCmp { assertions } => omap::compare_omap(self, assertions),
            Args::OmapSetVals { pairs } => omap::omap_set(self, pairs),
            Args::OmapSetHeader { header } => omap::omap_set_header(self, header),
            Args::OmapClear => omap::omap_clear(self),
            Args::OmapRmKeys { keys } => omap::omap_remove(self, keys),
            Args::OmapRmKeyRange { first, last } => omap::omap_remove_range(self, first, last),

            Args::Write { extent, data } => data::write(self, extent, data),
            Args::WriteFull { data } => data::write_full(self, op.extent().length, data),
            Args::WriteSame { offset, length, data } => {
                data::write_same(self, offset, length, &data, op.input.len())
            }
            Args::Append { data } => data::append(self, op.extent().length, data),
            Args::Truncate(extent) => data::truncate(self, extent),
            Args::TrimTrunc(extent) => {
                data::truncate(self, Extent { offset: extent.truncate_size, ..extent })
            }
            Args::Zero(extent) => data::zero(self, extent),
            Args::Delete => data::delete(self),
            Args::Create { exclusive } => data::create(self, exclusive),
            Args::SetAllocHint { object_size, write_size, flags } => {
                data::set_alloc_hint(self, object_size, write_size, flags)
            }
            Args::Undirty => self.undirty(),
            Args::Rollback { snap } => snaps::rollback(self, snap),
            Args::CopyFrom { source, locator, snap, version, flags, fadvise, truncate } => {
                let source = copy::CopySource { name: source, locator, snap, version, fadvise };
                let truncate = truncate.filter(|_| flags & copy::FLAG_TRUNCATE_SEQ != 0);
                copy::copy_from(self, index, code, flags, source, truncate)
            }
            Args::Call { input, .. } => call::run(self, op, &input, out),
            // The request path has checked it.
            Args::Other(OpCode::FENCE) if index == 0 && self.request.is_write() => UNCHANGED,
            Args::Other(OpCode::TMAPGET) => tmap::tmap_get(self, out),
            Args::Other(OpCode::TMAPPUT) => tmap::tmap_put(self, &op.input),
            Args::Other(OpCode::TMAPUP) => tmap::tmap_update(self, &op.input),
            Args::Other(OpCode::TMAP2OMAP) => tmap::tmap_to_omap(self, op.args[0]),
            _ => Err(errno::EOPNOTSUPP.into()),
        }
    }

    fn is_dirty(&self, out: &mut Vec<Piece>) -> OpResult {
        out.push(Piece::Bytes(Bytes::copy_from_slice(&[self.info.dirty as u8])));
        DONE
    }

    fn undirty(&mut self) -> OpResult {
        if self.info.dirty {
            self.undirty = true;
            self.touched = true;
        }
        DONE
    }

    fn assert_version(&self, version: u64) -> OpResult {
        match version {
            0 => Err(errno::EINVAL.into()),
            v if v < self.info.user_version => Err(errno::ERANGE.into()),
            v if v > self.info.user_version => Err(errno::EOVERFLOW.into()),
            _ => UNCHANGED,
        }
    }
}

/// What is wrong with the message as a whole, whatever the object; checked before any op runs.
pub fn check_request(request: &OpRequest, limits: &Limits) -> Result<(), i32> {
    // Ceph defines this flag, and has never implemented it.
    if request.flags & PARALLELEXEC != 0 {
        return Err(errno::EINVAL);
    }
    let ops = &request.ops;
    for op in ops.iter().filter(|op| op.code == OpCode::CALL) {
        find_method(op)?;
    }
    let does = |op: &Op| op.code == OpCode::CALL || op.code.is_read() || op.code.is_write();
    if !ops.iter().any(|op| does(op) || op.code.is_cache()) {
        return Err(errno::EINVAL);
    }
    let object = &request.object;
    if object.name.len() > limits.object_name_bytes_max
        || object.key.len() > limits.object_name_bytes_max
        || object.nspace.len() > limits.nspace_bytes_max
    {
        return Err(errno::ENAMETOOLONG);
    }
    if object.name.is_empty() {
        return Err(errno::EINVAL);
    }
    if request.is_write() {
        if request.snap != SnapId::HEAD {
            return Err(errno::EINVAL);
        }
        let bytes: u64 = ops.iter().map(|op| op.input.len() as u64).sum();
        if bytes > limits.write_bytes_max {
            return Err(errno::EMSGSIZE);
        }
    }
    // list-snaps goes to the snapshot directory, and nothing else does.
    let to_directory = request.snap == SnapId::DIR;
    if ops.iter().any(|op| (op.code == OpCode::LIST_SNAPS) != to_directory) {
        return Err(errno::EINVAL);
    }
    Ok(())
}

pub(super) fn change_bytes(change: &Change) -> u64 {
    let len = match change {
        Change::Write { data, .. } => data.len(),
        Change::SetXattr { name, value } => name.len() + value.len(),
        Change::OmapSet { pairs } => pairs.iter().map(|(key, value)| key.len() + value.len()).sum(),
        Change::OmapSetHeader { header } => header.len(),
        _ => 0,
    };
    len as u64
}

/// Ceph's `SnapContext::is_valid`: descending, none zero, none above `seq`.
fn snap_context_is_valid(context: &SnapContext) -> bool {
    context.seq <= (-3i64) as u64
        && context.snaps.first().is_none_or(|first| *first <= context.seq)
        && context.snaps.windows(2).all(|pair| pair[0] > pair[1])
        && context.snaps.last().is_none_or(|last| *last != 0)
}

fn refused(request: &OpRequest, result: i32) -> Box<Execution> {
    Execution::new(result, vec![OpOutcome::default(); request.ops.len()], Disposition::Refused)
}

pub(super) fn run(
    request: &OpRequest,
    object: &dyn ObjectReader,
    limits: &Limits,
    hint: Option<&watch::Hint>,
) -> Result<Box<Execution>, Need> {
    if let Err(errno) = check_request(request, limits) {
        return Ok(refused(request, errno));
    }
    let is_write = request.is_write();
    let stored = object.state().map_err(Need::Metadata)?.map(|state| state.info);
    if is_write
        && request.flags & ORDERSNAP != 0
        && let Some(info) = &stored
        && snaps::clones_of(object, info).map_err(Need::Metadata)?.seq > request.snap_context.seq
    {
        return Ok(refused(request, errno::EOLDSNAPC));
    }
    let before = stored.clone().filter(|info| !info.is_whiteout);
    let lists_snaps = request.snap == SnapId::DIR && stored.is_some();
    if before.is_none() && !is_write && !lists_snaps {
        return Ok(refused(request, errno::ENOENT));
    }

    let mut context = Context {
        request,
        object,
        limits,
        exists: before.is_some(),
        info: before.clone().unwrap_or_default(),
        before,
        changes: Vec::new(),
        written: Written::default(),
        touched: false,
        undirty: false,
        user_modify: false,
        copied_user_version: None,
        mtime: request.mtime,
        watchers: None,
        hint,
        events: Vec::new(),
        rolled_back: SnapSet::default(),
        unshared_bytes: 0,
        names_made: 0,
        examined_bytes: Cell::new(0),
        method_reads: Cell::new(0),
    };
    let mut ops = vec![OpOutcome::default(); request.ops.len()];
    let valid = match &request.snap_context {
        snaps if is_write && !snap_context_is_valid(snaps) => Err(Fail::Errno(errno::EINVAL)),
        _ => Ok(()),
    };
    let result = match valid.and_then(|()| context.run_ops(&mut ops)) {
        Ok(result) => result,
        Err(Fail::Errno(errno)) => errno,
        Err(Fail::Need(need)) => return Err(need),
        Err(Fail::Refuse(errno)) => return Ok(refused(request, errno)),
    };

    let user_version = context.before.as_ref().map_or(0, |info| info.user_version);
    // An object that the message made and deleted again never was.
    let never_was = context.before.is_none() && !context.exists;
    if is_write && result >= 0 && context.touched && !never_was {
        return finish_write(context, stored, result, ops, user_version);
    }

    let disposition = if is_write { Disposition::LogOnly } else { Disposition::Read };
    let mut execution = Execution::new(result, ops, disposition);
    // What failed has no effect.
    if result >= 0 {
        execution.events = context.events;
    }
    if result >= 0 || is_write {
        execution.user_version = user_version;
    }
    Ok(execution)
}

/// Applies the RETURNVEC rules and turns the context into a [`Mutation`].
fn finish_write(
    mut context: Context<'_>,
    stored: Option<ObjectInfo>,
    mut result: i32,
    mut ops: Vec<OpOutcome>,
    user_version: u64,
) -> Result<Box<Execution>, Need> {
    if context.request.flags & RETURN_VEC == 0 {
        result = 0;
        ops.iter_mut().for_each(|op| op.output.clear());
    } else {
        for op in &mut ops {
            if op.output_len() > context.limits.returned_bytes_max {
                result = errno::EOVERFLOW;
                op.rval = errno::EOVERFLOW;
                op.output.clear();
            }
        }
        if result < 0 {
            // Ceph applies and logs nothing here.
            return Ok(Execution::new(result, ops, Disposition::Read));
        }
        // The data may be overwritten by the time that the reply goes out.
        for piece in ops.iter_mut().flat_map(|op| &mut op.output) {
            if let Piece::Object(range) = *piece {
                *piece = match context.bytes(range) {
                    Ok(bytes) => Piece::Bytes(bytes),
                    Err(Fail::Need(need)) => return Err(need),
                    Err(_) => Piece::Bytes(Bytes::new()),
                };
            }
        }
    }
    let clones = match snaps::keep_snapshots(&mut context, stored.as_ref()) {
        Ok(made) => made.into_iter().collect(),
        Err(Fail::Need(need)) => return Err(need),
        Err(Fail::Errno(errno) | Fail::Refuse(errno)) => {
            return Ok(refused(context.request, errno));
        }
    };
    let usage = usage::measure(&mut context, stored.as_ref()).map_err(Need::Metadata)?;
    let info = (context.exists || context.info.is_whiteout).then(|| {
        context.info.dirty = !context.undirty;
        if context.mtime != UTime::default() {
            context.info.mtime = context.mtime;
        }
        context.info
    });
    let mutation = Mutation {
        changes: context.changes,
        info,
        prior_version: stored.map_or_else(EVersion::default, |info| info.version),
        new_mtime: context.mtime != UTime::default(),
        user_version: match context.copied_user_version {
            _ if context.user_modify => UserVersion::New,
            Some(version) => UserVersion::Keep(version),
            None => UserVersion::Keep(user_version),
        },
    };
    let disposition = Disposition::Write(mutation);
    let events = context.events;
    Ok(Box::new(Execution { result, ops, disposition, user_version, usage, events, clones }))
}
