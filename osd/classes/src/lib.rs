//! Object classes: functions that clients call by name on an object, inside its transaction.
//!
//! A class is a file with a [`Class`]: its name, and for each method what it may do and the function
//! that does it. `hello` is the one to copy. A function reads and changes the object through
//! `Call`, takes its arguments from a [`Reader`] and returns its answer; where it fails, nothing of
//! the message is applied. It may be run again from its start when something has to be read from the
//! device first, so it keeps nothing between runs.
//! The OSD provides the object as an [`Object`].
//!
//! Names, arguments, answers and what is stored are those of Ceph's classes (docs/ceph-protocol.md 7.8):
//! `classes.py` and `gateway.py` in `tests/scripts/objects/` compare them with the real ones.

mod account;
mod call;
mod cas;
mod cephfs;
mod cmpomap;
mod fifo;
mod hello;
mod journal;
mod lock;
mod log;
mod numops;
mod object;
mod otp;
mod pages;
mod queue;
mod rbd;
mod readahead;
mod record;
mod refcount;
mod rgw;
mod sem_set;
mod timeindex;
mod user;
mod version;

use call::{Answer, Call};
pub use object::{Caller, Edit, Fail, Object, Pairs, Request, Stat};
use types::{Reader, errno};

pub const CLASSES: &[Class] = &[
    lock::CLASS,
    cas::CLASS,
    cephfs::CLASS,
    cmpomap::CLASS,
    hello::CLASS,
    journal::CLASS,
    log::CLASS,
    numops::CLASS,
    rbd::CLASS,
    refcount::CLASS,
    timeindex::CLASS,
    user::CLASS,
    version::CLASS,
    rgw::CLASS,
    queue::CLASS,
    queue::gc::CLASS,
    queue::two_phase::CLASS,
    fifo::CLASS,
    otp::CLASS,
    sem_set::CLASS,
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

type Run = fn(&mut Call<'_>, &mut Reader<'_>) -> Answer;

const fn reads(name: &'static str, run: Run) -> Method {
    Method { name, reads: true, writes: false, run }
}
const fn writes(name: &'static str, run: Run) -> Method {
    Method { name, reads: false, writes: true, run }
}
const fn changes(name: &'static str, run: Run) -> Method {
    Method { name, reads: true, writes: true, run }
}

/// The method with these names, and its class.
pub fn find(class: &[u8], method: &[u8]) -> Option<(&'static Class, &'static Method)> {
    let class = CLASSES.iter().find(|c| c.name.as_bytes() == class)?;
    Some((class, class.methods.iter().find(|m| m.name.as_bytes() == method)?))
}

impl Class {
    pub fn name(&self) -> &'static str {
        self.name
    }
    pub fn methods(&self) -> &'static [Method] {
        self.methods
    }
}

impl Method {
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Runs the method. Returns its result and its output, which a failure may have too.
    pub fn call(
        &'static self,
        object: &mut dyn Object,
        input: &[u8],
    ) -> (Result<i32, Fail>, Vec<u8>) {
        let mut call = Call::new(object, self);
        match (self.run)(&mut call, &mut Reader::new(input)) {
            Ok(output) => (Ok(call.result), output),
            Err(fail) => (Err(fail), call.failure_output),
        }
    }
}
