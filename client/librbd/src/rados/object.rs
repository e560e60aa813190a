//! Reads and writes of objects. As in librados, data to write is copied, so the caller may reuse its buffer at once.

use super::pool::IoCtx;
use crate::completion::Handle;
use crate::engine::Submission;
use crate::error::{Errno, Result, count, status};
use crate::ffi::{Address, Buffer, Text};
use bytes::Bytes;
use client::{OpReply, OpSpec};
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use rbd::Cluster;
use std::ffi::c_int;
use std::sync::atomic::Ordering;
use types::{SnapId, UTime};

/// The data of one request; Ceph's OSDs accept 90 MiB by default.
const WRITE_BYTES_MAX: usize = 90 << 20;
/// `LIBRADOS_OPERATION_FULL_TRY`.
const OPERATION_FULL_TRY: c_int = 64;

/// `rados_write_op_t`: operations that are applied together. It holds an error once a step could not be added.
pub struct WriteOp(pub Result<Vec<Op>>);

impl WriteOp {
    fn push(&mut self, op: Result<Op>) {
        match (&mut self.0, op) {
            (Ok(ops), Ok(op)) => ops.push(op),
            (Ok(_), Err(errno)) => self.0 = Err(errno),
            (Err(_), _) => {}
        }
    }

    fn spec(&self, io: &IoCtx, name: Text, mtime: Option<&i64>, flags: c_int) -> Result<OpSpec> {
        if flags & !OPERATION_FULL_TRY != 0 {
            let reason = format!("the operation flags {flags:#x} are not supported");
            return Err(Errno::UNSUPPORTED.because(reason));
        }
        let mut spec = write_spec(io, name, self.0.clone()?)?;
        spec.flags |= if flags == 0 { 0 } else { flag::FULL_TRY };
        spec.mtime = mtime.map(|seconds| UTime { sec: *seconds as u32, ..UTime::default() });
        Ok(spec)
    }
}

fn data(start: Address, len: usize) -> Result<Bytes> {
    if len > WRITE_BYTES_MAX {
        Err(Errno(libc::EMSGSIZE))
    } else {
        Ok(start.with_len(len).to_bytes())
    }
}

fn write_spec(io: &IoCtx, name: Text, ops: Vec<Op>) -> Result<OpSpec> {
    let mut spec = io.spec(name.required()?, ops)?;
    if spec.snap != SnapId::HEAD {
        return Err(Errno::READ_ONLY);
    }
    let bytes: usize = spec.ops.iter().map(|op| op.input.len()).sum();
    if bytes > WRITE_BYTES_MAX || spec.ops.len() > u16::MAX.into() {
        return Err(Errno(libc::EMSGSIZE));
    }
    spec.flags |= flag::WRITE;
    Ok(spec)
}

/// Copies the output of a read, and returns its length.
fn store(reply: &OpReply, buffer: Option<Buffer>) -> usize {
    let Some(buffer) = buffer else { return 0 };
    let data = reply.output(0).into_bytes();
    data.len() - buffer.fill(&data).len()
}

fn call(io: &IoCtx, spec: OpSpec) -> Result<OpReply> {
    let reply = io.connection.engine.call(async |local| Ok(local.cluster.op(spec).await?))?;
    io.last_version.store(reply.user_version, Ordering::Relaxed);
    Ok(reply)
}

fn submit(io: &IoCtx, spec: OpSpec, output: Option<Buffer>, handle: Handle) -> Result<()> {
    let bytes = spec.ops.iter().map(|op| op.input.len()).sum();
    let (completion, own) = (handle.share(), handle.share());
    let submission = Submission { completion, notification: None, bytes };
    io.connection.engine.submit(submission, async move |local| {
        let reply = local.cluster.op(spec).await?;
        own.set_version(reply.user_version);
        Ok(store(&reply, output))
    })
}

fn write(io: &IoCtx, name: Text, op: Result<Op>) -> c_int {
    status(|| call(io, write_spec(io, name, vec![op?])?).map(drop))
}

fn write_async(io: &IoCtx, name: Text, op: Result<Op>, handle: Handle) -> c_int {
    status(|| submit(io, write_spec(io, name, vec![op?])?, None, handle))
}

fn read_spec(io: &IoCtx, name: Text, len: usize, offset: u64) -> Result<OpSpec> {
    c_int::try_from(len).map_err(|_| Errno(libc::EDOM))?;
    io.spec(name.required()?, vec![Op::read(offset, len as u64)])
}

pub extern "C" fn rados_read(
    io: &IoCtx,
    name: Text,
    to: Address,
    len: usize,
    offset: u64,
) -> c_int {
    count(|| Ok(store(&call(io, read_spec(io, name, len, offset)?)?, Some(to.with_len(len)))))
        as c_int
}

pub extern "C" fn rados_aio_read(
    io: &IoCtx,
    name: Text,
    handle: Handle,
    to: Address,
    len: usize,
    offset: u64,
) -> c_int {
    status(|| submit(io, read_spec(io, name, len, offset)?, Some(to.with_len(len)), handle))
}

pub extern "C" fn rados_write(
    io: &IoCtx,
    name: Text,
    from: Address,
    len: usize,
    offset: u64,
) -> c_int {
    write(io, name, data(from, len).map(|data| Op::write(offset, data)))
}

pub extern "C" fn rados_aio_write(
    io: &IoCtx,
    name: Text,
    handle: Handle,
    from: Address,
    len: usize,
    offset: u64,
) -> c_int {
    write_async(io, name, data(from, len).map(|data| Op::write(offset, data)), handle)
}

pub extern "C" fn rados_write_full(io: &IoCtx, name: Text, from: Address, len: usize) -> c_int {
    write(io, name, data(from, len).map(Op::write_full))
}

pub extern "C" fn rados_aio_write_full(
    io: &IoCtx,
    name: Text,
    handle: Handle,
    from: Address,
    len: usize,
) -> c_int {
    write_async(io, name, data(from, len).map(Op::write_full), handle)
}

pub extern "C" fn rados_trunc(io: &IoCtx, name: Text, size: u64) -> c_int {
    write(io, name, Ok(Op::truncate(size)))
}

pub extern "C" fn rados_remove(io: &IoCtx, name: Text) -> c_int {
    write(io, name, Ok(Op::delete()))
}

pub extern "C" fn rados_aio_remove(io: &IoCtx, name: Text, handle: Handle) -> c_int {
    write_async(io, name, Ok(Op::delete()), handle)
}

/// Fails a request whose function has no result of its own.
pub fn refuse_async(io: &IoCtx, handle: Handle) {
    let submission = Submission { completion: handle.share(), notification: None, bytes: 0 };
    let _ = io.connection.engine.submit(submission, async |_| Err(Errno::UNSUPPORTED));
}

pub extern "C" fn rados_create_write_op() -> Box<WriteOp> {
    Box::new(WriteOp(Ok(Vec::new())))
}

pub extern "C" fn rados_release_write_op(_op: Option<Box<WriteOp>>) {}

pub extern "C" fn rados_write_op_zero(op: &mut WriteOp, offset: u64, len: u64) {
    op.push(Ok(Op::zero(offset, len)));
}

pub extern "C" fn rados_write_op_write(op: &mut WriteOp, from: Address, len: usize, offset: u64) {
    op.push(data(from, len).map(|data| Op::write(offset, data)));
}

pub extern "C" fn rados_write_op_operate(
    op: &WriteOp,
    io: &IoCtx,
    name: Text,
    mtime: Option<&i64>,
    flags: c_int,
) -> c_int {
    status(|| call(io, op.spec(io, name, mtime, flags)?).map(drop))
}

pub extern "C" fn rados_aio_write_op_operate(
    op: &WriteOp,
    io: &IoCtx,
    handle: Handle,
    name: Text,
    mtime: Option<&i64>,
    flags: c_int,
) -> c_int {
    status(|| submit(io, op.spec(io, name, mtime, flags)?, None, handle))
}
