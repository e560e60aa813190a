//! Repairs: a copy that cannot read a block or a value gets it from any other copy.
//!
//! * [`Repair`] is the one loop of reading, fetching, rewriting and waiting. Requests, pushes and
//!   scrubs all use it, and take the bytes that it returns instead of reading the device again.
//! * `fetch.rs` asks the other copies, `serve.rs` answers, and `rewrite.rs` stores the parts.
//! * [`edges`] fetches what a replica needs for a write.
//!
//! A repair is right without a lock, because it accepts only a block that has the local one's hash,
//! or a part of the same version of the object. It locks the object only for a round after one that
//! a write has overtaken. docs/design/0009-scrub.md

pub mod edges;
mod fetch;
mod rewrite;
pub mod serve;

use crate::context::faults::{Bad, Lost, Outlook, Verdict};
use crate::context::task::join;
use crate::context::{PgContext, PgTask};
use crate::ops::info::INFO_XATTR;
use crate::ops::own_xattrs;
use bytes::{Bytes, BytesMut};
use fetch::Fetch;
use messenger::messages::peer::Part;
use seastore::{Miss, ReadError, ValueKey, ValueKind};
use std::collections::BTreeMap;
use std::ops::Range;
use types::{HObject, Instant};

pub const BLOCK: u64 = types::node::BLOCK_SIZE as u64;

/// The most data that are read, fetched or rewritten at a time.
const PIECE_BYTES: u64 = 1 << 20;

/// The most blocks of a piece whose reads are in flight.
const READS_MAX: usize = 32;

/// The contents of parts. `None` is a value that the object does not have.
type Contents = BTreeMap<Part, Option<Bytes>>;

/// The repair of one local object.
pub struct Repair {
    task: PgTask,
    object: HObject,
    /// The number of parts that have been rewritten.
    pub rewritten: usize,
    /// The parts that no copy has delivered, in order.
    pub lost: Vec<Lost>,
    /// Those that have not been waited for. It is `None` if all are.
    left: Option<Vec<Bad>>,
    /// No part has a worse outlook than this.
    floor: Outlook,
}

impl Repair {
    pub fn new(task: &PgTask, object: &HObject) -> Self {
        let (task, object) = (task.clone(), object.clone());
        Self { task, object, rewritten: 0, lost: Vec::new(), left: None, floor: Outlook::Final }
    }

    /// A repair whose losses are stored.
    pub fn for_copy(task: &PgTask, object: &HObject) -> Self {
        Self { floor: Outlook::MayBeMisread, ..Self::new(task, object) }
    }

    /// Returns the data of `range`, with zeros for [lost](Self::lost) blocks.
    pub async fn read(&mut self, range: Range<u64>) -> Result<Bytes, ReadError> {
        let first = range.start - range.start % BLOCK;
        let end = range.end.next_multiple_of(BLOCK);
        let mut data = BytesMut::new();
        for start in (first..end).step_by(PIECE_BYTES as usize) {
            let piece = start..end.min(start + PIECE_BYTES);
            data.extend_from_slice(&self.read_piece(piece).await?);
        }

        data.truncate((range.end - first) as usize);
        Ok(data.split_off(data.len().min((range.start - first) as usize)).freeze())
    }

    /// Returns the data of `range`, or fails at the first piece that has a lost block. Each further
    /// one would wait for its own verdict.
    pub async fn read_intact(&mut self, range: Range<u64>) -> Result<Bytes, ReadError> {
        let (mut data, mut start) = (BytesMut::new(), range.start);
        while start < range.end {
            let end = range.end.min(start - start % BLOCK + PIECE_BYTES);
            data.extend_from_slice(&self.read(start..end).await?);
            if let Some(lost) = self.lost.first() {
                return Err(lost.error.clone());
            }
            start = end;
        }
        Ok(data.freeze())
    }

    async fn read_piece(&mut self, piece: Range<u64>) -> Result<Bytes, ReadError> {
        match self.task.read(&self.object, piece.clone()).await {
            Err(error) if Outlook::of(&error).is_some() => {}
            result => return result.map(|data| data.into_bytes()),
        }

        let object = self.object.clone();
        let stat = self.task.look_up(move |cx| cx.store.stat(&object)).await?;
        let end = piece.end.min(stat.ok_or(ReadError::NotFound)?.size).max(piece.start);
        let blocks = (piece.start..end).step_by(BLOCK as usize).map(Part::Block);
        let mut data = BytesMut::zeroed((end - piece.start) as usize);
        for (part, block) in self.salvage(blocks.collect()).await? {
            if let (Part::Block(offset), Some(block)) = (part, block) {
                let place = &mut data[(offset - piece.start) as usize..];
                let len = block.len().min(place.len());
                place[..len].copy_from_slice(&block[..len]);
            }
        }
        Ok(data.freeze())
    }

    /// Checks all large values of the object, and the xattrs of the OSD.
    pub async fn check_values(&mut self) -> Result<(), ReadError> {
        let object = self.object.clone();
        let parts = self.task.look_up(move |cx| {
            let large = cx.store.large_values(&object)?.into_iter().map(|value| value.key);
            let own = own_xattrs::NAMES
                .into_iter()
                .map(|name| ValueKey { kind: ValueKind::Xattr, name: Bytes::from_static(name) });
            Ok(Vec::from_iter(own.chain(large).map(part_of)))
        });
        for part in parts.await? {
            self.salvage(vec![part]).await?;
        }
        Ok(())
    }

    pub async fn check_value(&mut self, key: ValueKey) -> Result<(), ReadError> {
        self.salvage(vec![part_of(key)]).await.map(drop)
    }

    /// Checks all values and stored blocks of the object, and fails if one stays bad. That gives
    /// nothing up, so it waits for no error to pass.
    pub async fn check_all(mut self) -> Result<(), ReadError> {
        self.left = Some(Vec::new());
        self.check_values().await?;

        let object = self.object.clone();
        let stored = self.task.look_up(move |cx| {
            let mut ranges = Vec::new();
            cx.store
                .apart(&object, None, &mut |run| ranges.push(run.offset..run.offset + run.len))?;
            Ok(ranges)
        });
        for range in stored.await? {
            for start in range.clone().step_by(PIECE_BYTES as usize) {
                self.read_piece(start..range.end.min(start + PIECE_BYTES)).await?;
            }
        }
        self.left.into_iter().flatten().next().map_or(Ok(()), |bad| Err(bad.error))
    }

    /// Gets each part from the local device or another copy, or else the proof that it is lost.
    async fn salvage(&mut self, mut parts: Vec<Part>) -> Result<Contents, ReadError> {
        let (mut contents, mut fetch) = (Contents::new(), Fetch::new(&self.task, &self.object));
        let mut is_overtaken = false;
        while !parts.is_empty() {
            let lock =
                if is_overtaken { self.task.hold_writes(self.object.hash).await } else { None };
            let info = info_of(&self.task, &self.object).await?;
            let mut bad = self.read_parts(parts, &mut contents).await?;
            if bad.is_empty() {
                break;
            }

            let mut fetched = fetch.run(&info, &mut bad).await;
            // Readers leave a block alone that has just been rewritten, but a check must mend it.
            for part in fetched.contents.keys().filter(|_| self.left.is_some()) {
                fetched.sources.entry(part.clone()).or_default();
            }
            self.rewritten += rewrite::store(&self.task, &self.object, &info, &fetched).await;
            contents.extend(fetched.contents);

            // A write during the fetch has made the others' versions look wrong.
            is_overtaken = info_of(&self.task, &self.object).await? != info;
            drop(lock);
            let outlook = if is_overtaken { Outlook::Unanswered } else { fetched.outlook };
            if let Some(left) = self.left.as_mut().filter(|_| outlook != Outlook::Unanswered) {
                left.append(&mut bad);
            }
            parts = self.await_next_try(bad, outlook).await;
        }
        Ok(contents)
    }

    /// Adds the readable parts to `contents`, and returns the others.
    async fn read_parts(
        &self,
        parts: Vec<Part>,
        contents: &mut Contents,
    ) -> Result<Vec<Bad>, ReadError> {
        let reads = parts.iter().map(|part| read_part(&self.task, &self.object, part));
        let (results, mut bad) = (join(reads, READS_MAX).await, Vec::new());
        let mut readable = Vec::new();
        for (part, result) in parts.into_iter().zip(results) {
            match result {
                Ok(data) => {
                    readable.push(part.clone());
                    contents.insert(part, data);
                }
                Err(error) if Outlook::of(&error).is_some() => bad.push(Bad { part, error }),
                Err(error) => return Err(error),
            }
        }

        let object = self.object.clone();
        let clear = move |cx: &mut PgContext<'_>| {
            readable.iter().for_each(|part| cx.store.faults.clear(&object, part))
        };
        self.task.with(clear).await;
        Ok(bad)
    }

    /// Has the parts judged that no copy has delivered. Returns those to try again, when they are
    /// due.
    async fn await_next_try(&mut self, bad: Vec<Bad>, others: Outlook) -> Vec<Part> {
        let (object, others) = (self.object.clone(), others.max(self.floor));
        let verdicts = self.task.with(move |cx| {
            let judge = |bad: Bad| {
                let outlook = others.max(Outlook::of(&bad.error).expect("it concerns a part"));
                (bad.part.clone(), cx.store.faults.judge(cx.now.mono, &object, bad, outlook))
            };
            Vec::from_iter(bad.into_iter().map(judge))
        });

        let (mut parts, mut due) = (Vec::new(), Instant::NEVER);
        for (part, verdict) in verdicts.await {
            match verdict {
                Verdict::Lasting(lost) => self.lost.push(lost),
                Verdict::Transient(at) => {
                    due = due.min(at);
                    parts.push(part);
                }
            }
        }
        self.lost.sort_by(|one, other| one.part.cmp(&other.part));

        if !parts.is_empty() {
            self.task.io.sleep(due.since(self.task.io.now())).await;
        }
        parts
    }
}

/// The kind of value that has this number in messages.
pub fn kind_of(number: u8) -> Option<ValueKind> {
    let kinds = [ValueKind::Xattr, ValueKind::OmapHeader, ValueKind::OmapValue];
    kinds.into_iter().find(|kind| *kind as u8 == number)
}

fn part_of(key: ValueKey) -> Part {
    Part::Value { kind: key.kind as u8, name: key.name }
}

fn key_of(kind: u8, name: &Bytes) -> ValueKey {
    ValueKey { kind: kind_of(kind).expect("the decoder has checked the kind"), name: name.clone() }
}

/// The object's info, which every write changes. It is empty if there is none.
fn info_in(cx: &PgContext<'_>, object: &HObject) -> Result<Bytes, Miss> {
    Ok(Bytes::copy_from_slice(cx.store.xattr(object, INFO_XATTR)?.unwrap_or_default()))
}

async fn info_of(task: &PgTask, object: &HObject) -> Result<Bytes, ReadError> {
    let object = object.clone();
    task.look_up(move |cx| info_in(cx, &object)).await
}

async fn read_part(
    task: &PgTask,
    object: &HObject,
    part: &Part,
) -> Result<Option<Bytes>, ReadError> {
    let key = match part {
        Part::Value { kind, name } => key_of(*kind, name),
        Part::Block(offset) => {
            let block = task.read(object, *offset..offset.saturating_add(BLOCK)).await?;
            return Ok(Some(block.into_bytes()));
        }
    };

    let object = object.clone();
    task.look_up(move |cx| {
        let Some(value) = cx.store.value(&object, &key)? else { return Ok(None) };
        if key.kind == ValueKind::Xattr {
            own_xattrs::check(&object, &key.name, value)?;
        }
        Ok(Some(Bytes::copy_from_slice(value)))
    })
    .await
}
