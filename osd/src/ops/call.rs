//! Runs a method of an object class on the object of a message.

use super::engine::{Context, Fail, OpResult};
use super::op::{Extent, Op};
use super::{Caller, Need, Piece, errno, snaps};
use bytes::Bytes;
use classes::{Class, Edit, Method, Pairs, Request, Stat};
use messenger::messages::op::watch_op;
use std::cell::Cell;

/// The reads of data by the methods of one request. Each may cost another run of it.
const READS_MAX: usize = 1024;

/// The method that a call names, with its class.
///
/// # Errors
/// EOPNOTSUPP if there is no such method, as from Ceph.
pub fn find_method(op: &Op) -> Result<(&'static Class, &'static Method), i32> {
    let (class_len, method_len) = (op.args[0] as usize, op.args[1] as usize);
    let names = op.input.get(..class_len + method_len).ok_or(errno::EINVAL)?;
    let (class, method) = names.split_at(class_len);
    classes::find(class, method).ok_or(errno::EOPNOTSUPP)
}

/// Runs the call `op`, whose arguments are `input`.
pub(super) fn run(
    context: &mut Context<'_>,
    op: &Op,
    input: &[u8],
    out: &mut Vec<Piece>,
) -> OpResult {
    let (_, method) = find_method(op)?;
    let mut object = Target { context, need: Cell::new(None) };
    let (result, output) = method.call(&mut object, input);
    // This comes first, so that a method which ignores a failed read cannot act on incomplete data.
    if let Some(need) = object.need.take() {
        return Err(Fail::Need(need));
    }
    out.push(Piece::Bytes(output.into()));
    match result {
        Ok(result) => Ok(Some(result)),
        Err(classes::Fail::Errno(errno)) => Err(Fail::Errno(errno)),
        Err(classes::Fail::Refuse(errno)) => Err(Fail::Refuse(errno)),
        Err(classes::Fail::Suspended) => Err(Fail::Refuse(errno::EIO)),
    }
}

/// The object of a message as a class sees it.
struct Target<'c, 'a> {
    context: &'c mut Context<'a>,
    /// What must be fetched before the message can run again.
    need: Cell<Option<Need>>,
}

impl Target<'_, '_> {
    /// Converts a failure for the class, and remembers what is missing.
    fn failure(&self, fail: impl Into<Fail>) -> classes::Fail {
        match fail.into() {
            Fail::Errno(errno) => classes::Fail::Errno(errno),
            Fail::Refuse(errno) => classes::Fail::Refuse(errno),
            Fail::Need(mut need) => {
                // A method may go on after a miss, so that all of its ranges are read together.
                if let (Need::Data(new), Some(Need::Data(mut all))) = (&mut need, self.need.take())
                {
                    all.ranges.append(&mut new.ranges);
                    *new = all;
                }
                self.need.set(Some(need));
                classes::Fail::Suspended
            }
        }
    }

    fn existed(&self) -> Result<(), classes::Fail> {
        if self.context.before.is_some() { Ok(()) } else { Err(errno::ENOENT.into()) }
    }
}

impl classes::Object for Target<'_, '_> {
    fn request(&self) -> Request {
        let request = self.context.request;
        Request {
            caller: request.caller,
            id: request.reqid,
            now: request.now,
            pg_version: self.context.object.pg_version(),
            read_bytes_max: self.context.limits.read_bytes_max,
        }
    }

    fn next_name(&mut self) -> u32 {
        self.context.names_made += 1;
        self.context.names_made - 1
    }

    fn stat(&self) -> Option<Stat> {
        let info = &self.context.info;
        self.context.exists.then_some(Stat { size: info.size, mtime: info.mtime })
    }

    fn snapshot_seq(&self) -> Result<u64, classes::Fail> {
        let Some(info) = &self.context.before else { return Ok(0) };
        let clones = snaps::clones_of(self.context.object, info);
        Ok(clones.map_err(|miss| self.failure(miss))?.seq)
    }

    fn watchers(&mut self) -> Result<Vec<Caller>, classes::Fail> {
        let watchers = super::watch::watchers(self.context).map_err(|fail| self.failure(fail))?;
        Ok(watchers.into_iter().map(|watcher| watcher.client).collect())
    }

    fn has_own_watcher(&mut self) -> Result<bool, classes::Fail> {
        let watchers = super::watch::watchers(self.context).map_err(|fail| self.failure(fail))?;
        Ok(watchers.iter().any(|watcher| watch_op::is_own_cookie(watcher.cookie)))
    }

    fn read(&self, offset: u64, len: u64) -> Result<Bytes, classes::Fail> {
        let len = len.min(self.context.info.size.saturating_sub(offset));
        if len == 0 {
            return Ok(Bytes::new());
        }
        let range = self.context.stored(offset, len);
        self.context.method_reads.update(|count| count + 1);
        let is_too_many = self.context.method_reads.get() > READS_MAX;
        let range = if is_too_many { Err(Fail::Refuse(errno::EMSGSIZE)) } else { range };
        range.and_then(|range| self.context.bytes(range)).map_err(|fail| self.failure(fail))
    }

    fn xattr(&self, name: &[u8]) -> Result<Bytes, classes::Fail> {
        super::attr::xattr_before(self.context, name).map_err(|fail| self.failure(fail))
    }

    fn xattrs(&self) -> Result<Pairs, classes::Fail> {
        self.existed()?;
        super::attr::client_xattrs(self.context).map_err(|fail| self.failure(fail))
    }

    fn omap_header(&self) -> Result<Bytes, classes::Fail> {
        super::omap::header(self.context).map_err(|fail| self.failure(fail))
    }

    fn omap_get(&self, key: &[u8]) -> Result<Option<Bytes>, classes::Fail> {
        super::omap::omap_value(self.context, key).map_err(|fail| self.failure(fail))
    }

    fn omap_scan(
        &self,
        after: &[u8],
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), classes::Fail> {
        if !self.context.info.has_omap {
            return Ok(());
        }
        self.existed()?;
        self.context.object.omap_scan(Some(after), prefix, visit).map_err(|miss| self.failure(miss))
    }

    fn edit(&mut self, edit: Edit<'_>) -> Result<(), classes::Fail> {
        let extent = |offset, length| Extent { offset, length, ..Extent::default() };
        let context = &mut *self.context;
        context.user_modify = true;
        let result = match edit {
            Edit::Create { exclusive } => super::data::create(context, exclusive),
            Edit::Remove => super::data::delete(context),
            Edit::Write { offset, data } => {
                super::data::write(context, extent(offset, data.len() as u64), data)
            }
            Edit::WriteFull { data } => super::data::write_full(context, data.len() as u64, data),
            Edit::Zero { offset, len } => super::data::zero(context, extent(offset, len)),
            Edit::Truncate { size } => super::data::truncate(context, extent(size, 0)),
            Edit::SetXattr { name, value } => super::attr::set_xattr(context, name, value),
            Edit::OmapSet { pairs } => super::omap::omap_set(context, pairs),
            Edit::OmapSetHeader { header } => super::omap::omap_set_header(context, header),
            Edit::OmapRemove { keys } => super::omap::omap_remove(context, keys),
            Edit::OmapRemoveRange { first, end } => {
                super::omap::omap_remove_range(context, first, end)
            }
            Edit::OmapClear => super::omap::omap_clear(context),
        };
        result.map(drop).map_err(|fail| self.failure(fail))
    }
}
