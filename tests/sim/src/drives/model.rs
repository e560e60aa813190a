//! What the objects of a world with failing drives may hold.
//!
//! An object has one *batch* of requests in flight. Its writes take effect in order, so a read has
//! to return one of the states that they pass through.

use super::contents::{self, Change, Contents};
use super::ledger::{BLOCKS_MAX, Write};
use crate::plan::Drives;
use bytes::Bytes;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use types::errno::{EIO, ENOENT, ENOSPC};
use types::node::BLOCK_SIZE;
use types::{Instant, SnapContext};

pub const EVERYTHING: Range<usize> = 0..BLOCKS_MAX * BLOCK_SIZE;

type Checked = Result<(), String>;

/// The contents of an object, or `None` if it does not exist.
type State = Option<Contents>;

/// What the client does besides its [`Task`]s.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    None,
    /// Reads and writes of all kinds, with pauses.
    Mixed,
    /// Small writes to all objects, with pauses.
    SmallWrites,
    /// Large writes without pauses.
    Overwrites,
    /// This many batches of all kinds, without pauses.
    Batches(u32),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Task {
    /// Reads all of the object and of its snapshot.
    Read,
    /// Removes the object and its snapshot. Unless it is ballast, it is written again.
    Restore,
    Replace,
    Snapshot,
    /// Writes each of these ranges.
    Write(Vec<Range<usize>>),
}

/// What the ledger has to see.
#[derive(Debug)]
pub enum Event {
    Written(Write),
    ReadFailed { object: usize, bytes: Range<usize> },
    WriteFailed { object: usize, bytes: Range<usize> },
}

/// What an operator's order has given up of an object, until it is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    None,
    /// The order has named all OSDs that had one of its writes, so it may be outdated.
    Writes,
    /// The order has named it or its PG, so it may be absent too.
    Object,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadKind {
    /// The data, the xattr and the omap.
    Whole,
    /// Only data, which an OSD reads beside the writes in flight.
    Plain,
    /// Only data, with the flag `RWORDERED`.
    Ordered,
    Snapshot,
}

#[derive(Debug, Clone)]
pub enum Action {
    Read(ReadKind, Range<usize>),
    Write(Change),
}

#[derive(Debug)]
pub struct Reply {
    pub result: i32,
    /// What a read has returned. A plain read has only data.
    pub found: State,
    /// The client may have sent the request again, behind later ones.
    pub may_be_resent: bool,
}

/// One request of a batch.
#[derive(Debug)]
pub struct Request {
    pub action: Action,
    pub stamp: u64,
    pub began: Instant,
    /// The number of the batch's writes that had taken effect when it was sent.
    pub writes_before: usize,
    pub reply: Option<Reply>,
}

#[derive(Debug)]
pub struct Snapshot {
    pub id: u64,
    possible: Vec<State>,
}

#[derive(Debug)]
pub struct Object {
    /// Its largest size.
    pub capacity: usize,
    /// There are several after a write that has failed, because an earlier attempt may have run.
    possible: Vec<State>,
    pub snapshot: Option<Snapshot>,
    newest_snapshot: u64,
    has_had_holes: bool,
    /// It has been absent at some time since all PGs were last clean.
    was_absent: bool,
    pub loss: Loss,
    /// The last reads of all of it have failed.
    pub is_unreadable: bool,
    pub batch: Vec<Request>,
    /// It waits for the ID of a snapshot.
    pub is_in_snapshot: bool,
    pub task: Option<Task>,
}

impl Object {
    fn new(capacity: usize) -> Self {
        Self {
            capacity,
            possible: vec![None],
            snapshot: None,
            newest_snapshot: 0,
            has_had_holes: false,
            was_absent: true,
            loss: Loss::None,
            is_unreadable: false,
            batch: Vec::new(),
            is_in_snapshot: false,
            task: Some(Task::Replace),
        }
    }

    pub fn is_busy(&self) -> bool {
        !self.batch.is_empty() || self.is_in_snapshot
    }

    /// Whether so few of its writes have failed that it can take more.
    pub fn is_nearly_known(&self) -> bool {
        self.possible.len() <= 2
    }

    pub fn may_end_before(&self, offset: usize) -> bool {
        self.loss != Loss::None || self.possible.iter().any(|state| len_of(state) < offset)
    }

    /// A rollback to its snapshot, if that is known to have the object.
    pub fn rollback(&self) -> Option<Change> {
        let snapshot = self.snapshot.as_ref().filter(|_| self.loss == Loss::None)?;
        match &snapshot.possible[..] {
            [Some(contents)] => Some(Change::Rollback { id: snapshot.id, to: contents.clone() }),
            _ => None,
        }
    }

    pub fn snap_context(&self) -> SnapContext {
        let snaps = self.snapshot.iter().map(|snapshot| snapshot.id).collect();
        SnapContext { seq: self.newest_snapshot, snaps }
    }

    pub fn on_snapshot(&mut self, id: u64) {
        self.newest_snapshot = id;
        self.snapshot = Some(Snapshot { id, possible: self.possible.clone() });
    }

    /// All replicas have all its writes.
    pub fn on_clean(&mut self) {
        self.was_absent =
            self.possible.contains(&None) || self.was_absent && self.loss != Loss::None;
    }

    pub fn give_up(&mut self, loss: Loss) {
        self.loss = self.loss.max(loss);
    }

    /// The number of the batch's writes up to the last one that has succeeded.
    pub fn writes_done(&self) -> usize {
        let writes = self.batch.iter().filter(|it| matches!(it.action, Action::Write(_)));
        let has_run = |write: &Request| write.reply.as_ref().is_some_and(|it| it.result == 0);
        let done = (1..).zip(writes).filter(|(_, write)| has_run(write));
        done.last().map_or(0, |(count, _)| count)
    }

    /// Checks a batch that has all its replies, and applies its writes.
    fn end_batch(&mut self, index: usize) -> Checked {
        let batch = std::mem::take(&mut self.batch);
        let mut states = vec![self.possible.clone()];
        let mut reads = Vec::new();
        for request in &batch {
            let reply = request.reply.as_ref().expect("all requests have a reply");
            match &request.action {
                Action::Write(change) => {
                    self.write(change, request.stamp, reply)?;
                    states.push(self.possible.clone());
                }
                Action::Read(kind, bytes) => {
                    reads.push((*kind, bytes, request, reply, states.len() - 1));
                }
            }
        }

        for (kind, bytes, request, reply, position) in reads {
            let is_right = |state: &State| kind.part_of(state, bytes) == reply.found;
            let allowed = match kind {
                ReadKind::Snapshot => self.snapshot.as_ref().expect("it was read").possible.clone(),
                ReadKind::Ordered if !reply.may_be_resent => states[position].clone(),
                ReadKind::Ordered => states[position..].concat(),
                ReadKind::Whole | ReadKind::Plain => states[request.writes_before..].concat(),
            };
            match reply.result {
                EIO => {}
                ENOENT | 0.. if self.loss != Loss::None => {
                    self.check_remains(index, kind, bytes, &reply.found)?
                }
                ENOENT | 0.. if !allowed.iter().any(is_right) => {
                    let wrong = difference(&reply.found, &kind.part_of(&allowed[0], bytes));
                    return Err(format!("a read of {bytes:?} ({kind:?}) returns {wrong}"));
                }
                ENOENT | 0.. if kind != ReadKind::Snapshot && states.len() == 1 => {
                    self.possible.retain(is_right);
                    states[0].retain(is_right);
                }
                ENOENT | 0.. => {}
                result => return Err(format!("a read fails with {result}")),
            }
        }
        Ok(())
    }

    /// Checks a read of an object of which the operator has given up something.
    fn check_remains(
        &self,
        index: usize,
        kind: ReadKind,
        bytes: &Range<usize>,
        found: &State,
    ) -> Checked {
        let may_be_absent =
            self.loss == Loss::Object || self.was_absent || kind == ReadKind::Snapshot;
        let is_written =
            |data: &Bytes| contents::is_of_some_write(index, bytes.start, data, self.has_had_holes);
        match found {
            None if !may_be_absent => Err("it is absent, and no order has named it".into()),
            Some(found) if !is_written(&found.data) => {
                Err("a read returns data that were never written".into())
            }
            _ => Ok(()),
        }
    }

    fn write(&mut self, change: &Change, stamp: u64, reply: &Reply) -> Checked {
        self.has_had_holes |= match change {
            Change::Write { offset, .. } => *offset > 0 && self.may_end_before(*offset),
            Change::Zero(_) => true,
            _ => false,
        };

        let may_be_absent = self.loss != Loss::None || self.possible.contains(&None);
        let apply = |before: &State| change.apply(stamp, before.as_ref());
        let after = Vec::from_iter(self.possible.iter().map(apply));
        match (reply.result, change) {
            (0, _) => self.possible.clear(),
            (ENOENT, Change::Remove) if may_be_absent => self.possible.clear(),
            (ENOENT, Change::Touch) if may_be_absent => {}
            (EIO, _) if !reply.may_be_resent => return Ok(()),
            // An earlier attempt may have run. A removal does not wait for space.
            (EIO, _) | (ENOSPC, Change::Remove) => {}
            (result, _) => return Err(format!("a write fails with {result}")),
        }

        for state in after {
            if !self.possible.contains(&state) {
                self.possible.push(state);
            }
        }
        self.was_absent |= self.possible.contains(&None);
        Ok(())
    }
}

impl ReadKind {
    /// What such a read of these bytes returns.
    fn part_of(self, state: &State, bytes: &Range<usize>) -> State {
        let part = state.as_ref()?.part(bytes);
        Some(if self.has_metadata() { part } else { Contents::of_data(part.data) })
    }

    pub fn has_metadata(self) -> bool {
        matches!(self, Self::Whole | Self::Snapshot)
    }
}

fn len_of(state: &State) -> usize {
    state.as_ref().map_or(0, |contents| contents.data.len())
}

fn difference(found: &State, right: &State) -> String {
    match (found, right) {
        (Some(found), Some(right)) => found.difference(right),
        (Some(_), None) => "a removed object".into(),
        (None, _) => "ENOENT".into(),
    }
}

/// What the client shares with its scenario.
#[derive(Debug)]
pub struct Model {
    pub objects: Vec<Object>,
    pub load: Load,
    pub events: Vec<Event>,
    /// Replies that no fault allows.
    pub anomalies: Vec<String>,
    pub answered: u64,
}

pub type SharedModel = Rc<RefCell<Model>>;

pub fn name(object: usize) -> String {
    format!("object{object:04}")
}

impl Model {
    /// The first task of each object is to be written. The ballast follows them, and is absent.
    pub fn new(drives: &Drives) -> Self {
        let objects = drives.object_blocks.iter().map(|blocks| Object::new(blocks * BLOCK_SIZE));
        let ballast =
            (0..drives.ballast).map(|_| Object { task: None, ..Object::new(EVERYTHING.end) });
        let objects = objects.chain(ballast).collect();
        Self { objects, load: Load::None, events: Vec::new(), anomalies: Vec::new(), answered: 0 }
    }

    /// The objects with a task or a request in flight.
    pub fn waiting(&self) -> Vec<usize> {
        let waits = |object: &Object| object.is_busy() || object.task.is_some();
        (0..self.objects.len()).filter(|index| waits(&self.objects[*index])).collect()
    }

    /// The writes that have no reply yet.
    pub fn waiting_writes(&self) -> Vec<Write> {
        let mut writes = Vec::new();
        for (object, state) in self.objects.iter().enumerate() {
            for request in state.batch.iter().filter(|request| request.reply.is_none()) {
                if let Action::Write(change) = &request.action {
                    writes.push(Write { object, bytes: change.range(), began: request.began });
                }
            }
        }
        writes
    }

    /// Takes the reply to the request at `position` of an object's batch.
    pub fn on_reply(&mut self, now: Instant, object: usize, position: usize, reply: Reply) {
        self.answered += 1;
        let state = &mut self.objects[object];
        let request = &mut state.batch[position];
        let has_failed = reply.result == EIO;
        request.reply = Some(reply);

        match &request.action {
            Action::Read(_, bytes) if has_failed => {
                state.is_unreadable |= *bytes == EVERYTHING;
                self.events.push(Event::ReadFailed { object, bytes: bytes.clone() });
            }
            Action::Read(..) => {}
            Action::Write(change) => {
                let bytes = change.range();
                let failed = Event::WriteFailed { object, bytes: bytes.clone() };
                self.events.push(Event::Written(Write { object, bytes, began: request.began }));
                self.events.extend(has_failed.then_some(failed));
            }
        }

        if state.batch.iter().all(|request| request.reply.is_some())
            && let Err(anomaly) = state.end_batch(object)
        {
            let seconds = now.0 as f64 / 1e9;
            self.anomalies.push(format!("at {seconds:.3} s: {}: {anomaly}", name(object)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(stamp: u64) -> Bytes {
        contents::data(0, 0..BLOCK_SIZE, stamp).into()
    }

    /// Whether a read between the writes 1 and 2 of a batch may return the data of `found`.
    fn allows(kind: ReadKind, writes_before: usize, found: Option<u64>) -> bool {
        let write = |stamp| (Action::Write(Change::Replace(data(stamp))), 0, None);
        let result = found.map_or(ENOENT, |_| 0);
        let read = (Action::Read(kind, EVERYTHING), result, found.map(data));

        let mut object = Object::new(BLOCK_SIZE);
        for (action, result, found) in [write(1), read, write(2)] {
            let found = found.map(Contents::of_data);
            let reply = Some(Reply { result, found, may_be_resent: false });
            let began = Instant::ZERO;
            object.batch.push(Request { action, stamp: 0, began, writes_before, reply });
        }
        object.end_batch(0).is_ok()
    }

    #[test]
    fn a_read_beside_writes_returns_a_state_that_its_order_allows() {
        let found = [None, Some(1), Some(2), Some(3)];
        assert_eq!(found.map(|it| allows(ReadKind::Plain, 0, it)), [true, true, true, false]);
        assert_eq!(found.map(|it| allows(ReadKind::Plain, 1, it)), [false, true, true, false]);
        assert_eq!(found.map(|it| allows(ReadKind::Ordered, 0, it)), [false, true, false, false]);
    }
}
