//! The NVM command set: checks an I/O command against its namespace, and runs it on the image.

use crate::discards;
use crate::flow::Job;
use crate::reservations::{self, Access};
use crate::spec::{Command, Fields, Status, nvm};
use bytes::Bytes;
use nvmeof_config::Namespace;
use objecter::Failure;
use rbd::Cluster;
use rbd::io::{CompareError, Disk, IoError};
use std::ops::Range;
use types::errno::{EACCES, EDQUOT, EIO, ENOSPC, ENOTCONN, EPERM};

const DEALLOCATE: u32 = 1 << 2;
const RANGE_BYTES: usize = 16;

/// What a command does. Offsets and ranges are in bytes.
pub enum Action {
    /// Flush, or a hint. Completed writes are durable already.
    Nothing,
    Read(Range<u64>),
    Write(u64, Bytes),
    Compare(u64, Bytes),
    CompareAndWrite {
        offset: u64,
        expected: Bytes,
        data: Bytes,
    },
    Discard(Vec<Range<u64>>),
    Reservation(reservations::Request),
}

impl Action {
    pub fn of(job: &mut Job, namespace: &Namespace) -> Result<Self, Status> {
        let data = job.request.take_data()?;
        let mut action = Self::of_command(&job.request.command, data, namespace)?;
        if let Some(first) = &mut job.fused {
            let expected = first.take_data()?;
            let is_same_namespace = first.command.namespace() == job.request.command.namespace();
            action = match (Self::of_command(&first.command, expected, namespace)?, action) {
                (Self::Compare(at, expected), Self::Write(offset, data))
                    if is_same_namespace && at == offset && expected.len() == data.len() =>
                {
                    Self::CompareAndWrite { offset, expected, data }
                }
                _ => return Err(Status::INVALID_FIELD),
            };
        }
        let is_change = action.needs_space() || matches!(action, Self::Discard(_));
        if is_change && namespace.read_only { Err(Status::WRITE_PROTECTED) } else { Ok(action) }
    }

    fn of_command(command: &Command, data: Bytes, namespace: &Namespace) -> Result<Self, Status> {
        let blocks = || bytes_of(namespace, command.qword(10), (command.dword(12) & 0xffff) + 1);
        let transferred = || {
            let range = blocks()?;
            let fits = range.end - range.start == command.data_len() as u64;
            if fits { Ok(range) } else { Err(Status::INVALID_SGL_LENGTH) }
        };
        Ok(match command.opcode() {
            nvm::FLUSH => Self::Nothing,
            nvm::READ => Self::Read(transferred()?),
            nvm::WRITE => Self::Write(transferred()?.start, data),
            nvm::COMPARE => Self::Compare(transferred()?.start, data),
            nvm::WRITE_ZEROES => Self::Discard(vec![blocks()?]),
            nvm::DATASET_MANAGEMENT if command.dword(11) & DEALLOCATE == 0 => Self::Nothing,
            nvm::DATASET_MANAGEMENT => {
                let count = (command.dword(10) & 0xff) as usize + 1;
                let list = data.get(..count * RANGE_BYTES).ok_or(Status::INVALID_SGL_LENGTH)?;
                let range = |entry: &[u8]| bytes_of(namespace, entry.u64_at(8), entry.u32_at(4));
                Self::Discard(list.chunks(RANGE_BYTES).map(range).collect::<Result<_, _>>()?)
            }
            opcode if nvm::RESERVATIONS.contains(&opcode) => {
                Self::Reservation(reservations::Request::of(command, &data)?)
            }
            _ => return Err(Status::INVALID_OPCODE),
        })
    }

    /// What a reservation must allow for this I/O command.
    pub fn access(&self) -> Access {
        if matches!(self, Self::Read(_) | Self::Compare(..)) { Access::Read } else { Access::Write }
    }

    pub fn needs_space(&self) -> bool {
        matches!(self, Self::Write(..) | Self::CompareAndWrite { .. })
    }

    pub fn bytes(&self) -> u64 {
        match self {
            Self::Nothing | Self::Reservation(_) => 0,
            Self::Read(range) => range.end - range.start,
            Self::Write(_, data) | Self::Compare(_, data) | Self::CompareAndWrite { data, .. } => {
                data.len() as u64
            }
            Self::Discard(ranges) => {
                ranges.iter().fold(0, |sum, range| sum.saturating_add(range.end - range.start))
            }
        }
    }

    /// Returns the data for the host, or the status of a comparison that has failed.
    pub async fn run<C: Cluster>(&self, disk: &Disk<C>) -> Result<Result<Bytes, Status>, IoError> {
        match self {
            Self::Nothing | Self::Reservation(_) => {}
            Self::Read(range) => return disk.read(range.start, self.bytes()).await.map(Ok),
            Self::Write(offset, data) => disk.write(*offset, data.clone()).await?,
            Self::Compare(offset, expected) => {
                if disk.read(*offset, self.bytes()).await? != expected {
                    return Ok(Err(Status::COMPARE_FAILURE));
                }
            }
            Self::CompareAndWrite { offset, expected, data } => {
                match Box::pin(disk.compare_and_write(*offset, expected.clone(), data.clone()))
                    .await
                {
                    Ok(()) => {}
                    Err(CompareError::Mismatch { .. }) => return Ok(Err(Status::COMPARE_FAILURE)),
                    Err(CompareError::InvalidRange) => {
                        return Ok(Err(Status::ATOMIC_UNIT_EXCEEDED));
                    }
                    Err(CompareError::Io(error)) => return Err(error),
                }
            }
            Self::Discard(ranges) => Box::pin(discards::run(disk, ranges)).await?,
        }
        Ok(Ok(Bytes::new()))
    }

    /// The status with which the host learns of `error`.
    pub fn status_of(&self, error: &IoError) -> Status {
        match error {
            IoError::OutOfRange => Status::LBA_OUT_OF_RANGE,
            IoError::ReadOnly => Status::WRITE_PROTECTED,
            IoError::Locked => Status::NAMESPACE_NOT_READY,
            IoError::Abandoned
            | IoError::Lost { .. }
            | IoError::Cluster(Failure::Errno(ENOTCONN)) => Status::PATH_ERROR,
            IoError::Cluster(Failure::Errno(ENOSPC | EDQUOT)) => Status::CAPACITY_EXCEEDED,
            IoError::Cluster(Failure::Errno(EPERM | EACCES)) => Status::ACCESS_DENIED,
            IoError::Cluster(Failure::Errno(EIO)) => match self {
                Self::Read(_) | Self::Compare(..) => Status::UNRECOVERED_READ_ERROR,
                _ => Status::WRITE_FAULT,
            },
            _ => Status::INTERNAL_ERROR,
        }
    }
}

fn bytes_of(namespace: &Namespace, first: u64, count: u32) -> Result<Range<u64>, Status> {
    let end = first.checked_add(count.into()).filter(|end| *end <= namespace.blocks());
    let (end, block) = (end.ok_or(Status::LBA_OUT_OF_RANGE)?, u64::from(namespace.block_bytes));
    Ok(first * block..end * block)
}
