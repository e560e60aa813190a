//! Object classes: functions that clients call by name on an object, inside its transaction.
//!
//! A class is a file with a [`Class`]: its name, and for each method what it may do and the function
//! that does it. `hello` is the one to copy. A function reads and changes the object through
//! `Call`, takes its arguments from a [`Reader`] and returns its answer; where it fails, nothing of
//! the message is applied. It may be run again from its start when something has to be read from the
//! device first, so it keeps nothing between runs.
//!
//! Names, arguments, answers and what is stored are those of Ceph's classes (docs/ceph-protocol.md 7.8):
//! `osd/tests/classes.py` compares them with the real ones.

mod call;
mod cas;
mod hello;
mod lock;
mod log;
mod numops;
mod rbd;
mod refcount;
#[cfg(test)]
mod tests;
mod timeindex;
mod user;
mod version;

use crate::ops::errno;
use crate::ops::op::{Op, OpCode};
pub(crate) use call::{Answer, Call};
use messenger::messages::op::watch_op;
use types::Reader;

const CLASSES: &[Class] = &[
    lock::CLASS,
    cas::CLASS,
    hello::CLASS,
    log::CLASS,
    numops::CLASS,
    rbd::CLASS,
    refcount::CLASS,
    timeindex::CLASS,
    user::CLASS,
    version::CLASS,
];

pub struct Class {
    name: &'static str,
    methods: &'static [Method],
}

pub struct Method {
    name: &'static str,
    /// It may look at the object.
    pub reads: bool,
    /// It may change the object: the message is ordered as a write.
    pub writes: bool,
    run: Run,
}

type Run = fn(&mut Call<'_, '_>, &mut Reader<'_>) -> Answer;

const fn reads(name: &'static str, run: Run) -> Method {
    Method { name, reads: true, writes: false, run }
}
const fn writes(name: &'static str, run: Run) -> Method {
    Method { name, reads: false, writes: true, run }
}
const fn changes(name: &'static str, run: Run) -> Method {
    Method { name, reads: true, writes: true, run }
}

/// The class and method that `op` names.
fn names(op: &Op) -> Option<(&[u8], &[u8])> {
    let (class, method) = (op.args[0] as usize, op.args[1] as usize);
    Some((op.input.get(..class)?, op.input.get(class..class + method)?))
}

/// The method that a call names, with its class.
///
/// # Errors
/// EOPNOTSUPP for one that there is not, as from Ceph.
pub fn find(op: &Op) -> Result<(&'static Class, &'static Method), i32> {
    let (class, method) = names(op).ok_or(errno::EINVAL)?;
    let class = CLASSES.iter().find(|c| c.name.as_bytes() == class).ok_or(errno::EOPNOTSUPP)?;
    let method = class.methods.iter().find(|m| m.name.as_bytes() == method);
    Ok((class, method.ok_or(errno::EOPNOTSUPP)?))
}

impl Class {
    pub fn name(&self) -> &'static str {
        self.name
    }
}
impl Method {
    pub fn name(&self) -> &'static str {
        self.name
    }
}

/// Whether `op` removes something or changes nothing.
pub fn op_frees(op: &Op) -> bool {
    match op.code {
        OpCode::DELETE
        | OpCode::TRUNCATE
        | OpCode::ZERO
        | OpCode::OMAP_CLEAR
        | OpCode::OMAP_RM_KEYS
        | OpCode::OMAP_RM_KEY_RANGE => true,
        _ => op_is_unwatch(op) || !op_writes(op),
    }
}

pub fn op_is_unwatch(op: &Op) -> bool {
    op.code == OpCode::WATCH && op.args[16] == watch_op::UNWATCH
}

/// The longest input of a call that counts as small, in bytes.
const SMALL_INPUT: usize = 4 << 10;

/// Whether `op` takes next to no space. Removing an image needs more than operations that free space: its
/// header is watched, and records of it change.
pub fn op_is_small(op: &Op) -> bool {
    match op.code {
        OpCode::WATCH => true,
        OpCode::CALL => op.input.len() <= SMALL_INPUT,
        _ => op_frees(op),
    }
}

/// Whether `op` may change its object: for a call its method says so. That a watcher is still there
/// changes nothing.
pub fn op_writes(op: &Op) -> bool {
    match op.code {
        OpCode::CALL => find(op).is_ok_and(|(_, method)| method.writes),
        OpCode::WATCH => op.args[16] != watch_op::PING,
        code => code.is_write(),
    }
}
