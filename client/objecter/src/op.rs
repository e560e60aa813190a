//! A request to one object, and its reply.

use crate::Failure;
use messenger::Data;
use messenger::messages::osd_op::flag;
use messenger::messages::{Op, OpCode, Outcome};
use std::rc::Rc;
use std::time::Duration;
use types::{EVersion, ObjectLocator, PoolId, SnapContext, SnapId, UTime};

/// Operations on one object, which its OSD executes in order and atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpSpec {
    /// The object's pool and namespace, and any key or hash that overrides its placement.
    pub locator: ObjectLocator,
    /// The object's name. It is empty for operations on a PG.
    pub name: String,
    /// The operations, with their input data.
    pub ops: Vec<Op>,
    /// Flags beyond those that the operations' codes imply, for example FULL_TRY or RETURNVEC.
    pub flags: u32,
    /// The snapshot to read, or [`SnapId::HEAD`].
    pub snap: SnapId,
    /// The self-managed snapshots whose data a write has to preserve.
    pub snapc: SnapContext,
    /// The modification time that a write records. `None` is the time when it is first sent.
    pub mtime: Option<UTime>,
    /// After this time it fails with [`OpFailure::TimedOut`]. With `None` it waits indefinitely.
    pub timeout: Option<Duration>,
}

impl OpSpec {
    /// Operations on the object's head, with no flags, snapshot context or time limit.
    pub fn new(pool: PoolId, nspace: &str, name: &str, ops: Vec<Op>) -> Self {
        Self {
            locator: ObjectLocator::new(pool, nspace),
            name: name.to_owned(),
            ops,
            flags: 0,
            snap: SnapId::HEAD,
            snapc: SnapContext::default(),
            mtime: None,
            timeout: None,
        }
    }

    /// The flags of the message: `flags`, and those that the operations' codes imply.
    pub fn wire_flags(&self) -> u32 {
        wire_flags(self.flags, &self.ops)
    }
}

pub(crate) fn wire_flags(own: u32, ops: &[Op]) -> u32 {
    let mut flags = own | flag::ONDISK | flag::KNOWN_REDIR;
    for op in ops {
        if op.code.is_write() {
            flags |= flag::WRITE;
        }
        if op.code.is_read() {
            flags |= flag::READ;
        }
        if op.code.is_pg_op() {
            flags |= flag::PGOP | flag::IGNORE_OVERLAY;
        }
        // Space comes back by deleting, so it must be possible when there is none.
        if op.code == OpCode::DELETE {
            flags |= flag::FULL_TRY;
        }
    }
    // Whether a class call reads or writes is known to its OSD; without a hint it may do both.
    if flags & (flag::READ | flag::WRITE) == 0 {
        flags |= flag::READ | flag::WRITE;
    }
    flags
}

/// An object's locator and name, with their placement hash. Clones share the name, so a caller that
/// keeps one spares each request the copy and the hashing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectId(Rc<Hashed>);

/// The hash comes first, because it decides most comparisons.
#[derive(Debug, PartialEq, Eq)]
struct Hashed {
    hash: u32,
    name: String,
    locator: ObjectLocator,
}

impl ObjectId {
    /// Computes the placement hash of the object `name`.
    pub fn new(locator: ObjectLocator, name: String) -> Self {
        Self(Rc::new(Hashed { hash: locator.hash_of(&name), name, locator }))
    }

    /// The object's pool, namespace and locator key.
    #[inline]
    pub fn locator(&self) -> &ObjectLocator {
        &self.0.locator
    }

    /// The name within the namespace. It is empty for operations on a PG.
    #[inline]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The hash from which the object's PG follows.
    #[inline]
    pub fn hash(&self) -> u32 {
        self.0.hash
    }
}

/// An [`OpSpec`] in the form in which the objecter keeps it. The two convert into each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectOp {
    /// The object that the operations apply to.
    pub object: ObjectId,
    /// See [`OpSpec::ops`].
    pub ops: Vec<Op>,
    /// See [`OpSpec::flags`].
    pub flags: u32,
    /// See [`OpSpec::snap`].
    pub snap: SnapId,
    /// See [`OpSpec::snapc`].
    pub snapc: SnapContext,
    /// See [`OpSpec::mtime`].
    pub mtime: Option<UTime>,
    /// See [`OpSpec::timeout`].
    pub timeout: Option<Duration>,
    /// How much of the reply the caller reads.
    pub wanted: Wanted,
}

/// The parts of a reply that have to be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// The whole [`OpReply`].
    Outcomes,
    /// The result and the versions. [`OpReply::outcomes`] may be empty.
    Status,
}

impl ObjectOp {
    /// Operations on the object's head, with no flags, snapshot context or time limit.
    #[inline]
    pub fn new(object: ObjectId, ops: Vec<Op>) -> Self {
        Self {
            object,
            ops,
            flags: 0,
            snap: SnapId::HEAD,
            snapc: SnapContext::default(),
            mtime: None,
            timeout: None,
            wanted: Wanted::Outcomes,
        }
    }
}

impl From<OpSpec> for ObjectOp {
    fn from(spec: OpSpec) -> Self {
        let OpSpec { locator, name, ops, flags, snap, snapc, mtime, timeout } = spec;
        let object = ObjectId::new(locator, name);
        Self { object, ops, flags, snap, snapc, mtime, timeout, wanted: Wanted::Outcomes }
    }
}

impl From<ObjectOp> for OpSpec {
    fn from(op: ObjectOp) -> Self {
        let ObjectOp { object, ops, flags, snap, snapc, mtime, timeout, wanted: _ } = op;
        let Hashed { locator, name, .. } = &*object.0;
        Self {
            locator: locator.clone(),
            name: name.clone(),
            ops,
            flags,
            snap,
            snapc,
            mtime,
            timeout,
        }
    }
}

/// An OSD's reply to an [`OpSpec`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpReply {
    /// 0 or more on success, otherwise a negative errno.
    pub result: i32,
    /// The object's version as librados reports it, and as `assert_version` compares it.
    pub user_version: u64,
    /// The epoch and the number of the write's entry in the PG log.
    pub version: EVersion,
    /// The result and the output of each operation, in order.
    pub outcomes: Vec<Outcome>,
}
impl OpReply {
    /// Turns the OSD's error into a failure.
    pub(crate) fn checked(self) -> Result<Self, Failure> {
        if self.result < 0 { Err(Failure::Errno(self.result)) } else { Ok(self) }
    }

    /// The output of operation `index`, which is empty if there is none.
    pub fn output(&self, index: usize) -> Data {
        self.outcomes.get(index).map(|outcome| outcome.output.clone()).unwrap_or_default()
    }
}

/// Why an operation has no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpFailure {
    /// The newest map has no such pool.
    NoSuchPool,
    /// [`OpSpec::timeout`] has passed. An OSD may still execute it.
    TimedOut,
}

impl From<OpFailure> for Failure {
    fn from(failure: OpFailure) -> Self {
        match failure {
            OpFailure::NoSuchPool => Self::NoSuchPool,
            OpFailure::TimedOut => Self::TimedOut,
        }
    }
}
