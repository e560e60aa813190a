//! A shard of a device that no OSD uses, with many reads under way.

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use maps::OsdMap;
use osd::misplaced::{StoredPg, shard_in};
use osd::pg::doubt::{self, DOUBT_KEY, Doubt, Lack};
use runtime::device::Device;
use seastore::{
    Finding, IoCompletion, Miss, MountReport, ObjectInfo, ObjectName, ObjectScan, ReadData,
    ReadError, ReadStart, Scanned, Store, StoreConfig, StoreEffect, StoreEvent, Superblock,
};
use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use types::node::IoError;
use types::shard::shard_of;
use types::{HObject, PgId};

/// Threads that read, and so requests that are at the device.
const READERS: usize = 32;
/// Metadata in memory, bytes.
const CACHE_BYTES: usize = 256 << 20;
/// The token of the one thing that is waited for alone.
const ALONE: u64 = u64::MAX;

type Jobs = Sender<(u64, u64, usize, Sender<IoCompletion>)>;

/// A device, and threads that read from it.
pub struct Readers {
    pub device: Arc<Device>,
    jobs: Jobs,
    threads: Vec<JoinHandle<()>>,
}

impl Drop for Readers {
    /// Waits for the threads, which hold the device and with it its lock.
    fn drop(&mut self) {
        self.jobs = channel().0;
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

impl Readers {
    pub fn new(device: Device) -> Self {
        let device = Arc::new(device);
        let (jobs, queue) = channel::<(u64, u64, usize, Sender<IoCompletion>)>();
        let queue = Arc::new(Mutex::new(queue));
        let mut threads = Vec::new();
        for _ in 0..READERS {
            let (queue, device) = (queue.clone(), device.clone());
            threads.push(std::thread::spawn(move || {
                loop {
                    let job = queue.lock().map_or(None, |queue| queue.recv().ok());
                    let Some((io, offset, len, done)) = job else { return };
                    let result = device.read(offset, len);
                    // Who asked may have given up.
                    let _ = done.send(IoCompletion::Read { io, result });
                }
            }));
        }
        Self { device, jobs, threads }
    }
}

#[cfg(test)]
thread_local! {
    /// The number of writes after which this thread's device fails, which is how tests crash a command.
    pub static WRITES_LEFT: std::cell::Cell<u64> = const { std::cell::Cell::new(u64::MAX) };
}

/// Writes to a store's device.
pub fn write(device: &Device, offset: u64, block: &Bytes, durable: bool) -> Result<(), IoError> {
    #[cfg(test)]
    WRITES_LEFT.set(WRITES_LEFT.get().checked_sub(1).ok_or(IoError::Os(5))?);
    device.write(offset, block, durable)
}

/// What becomes of the store's writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// There are none: the device stays as it is. A damaged store shows what is left of it.
    Look,
    Change,
    /// As `Change`, and the caller connects the shard to a broker of free segments.
    Share,
}

/// A read that has ended.
pub struct Done {
    pub token: u64,
    pub result: Result<ReadData, ReadError>,
}

/// One shard, mounted.
pub struct Shard<'a> {
    readers: &'a Readers,
    mode: Mode,
    pub store: Store,
    pub index: u16,
    fx: Vec<StoreEffect>,
    events: Vec<StoreEvent>,
    /// Reads at the device.
    reading: usize,
    sender: Sender<IoCompletion>,
    receiver: Receiver<IoCompletion>,
    done: VecDeque<Done>,
    fetched: BTreeMap<u64, Result<(), ReadError>>,
    durable: u64,
    pub report: MountReport,
    /// Objects that are not as they were at last, with the place that is damaged.
    pub outdated: BTreeMap<ObjectName, u64>,
    /// A damaged record, with which the journal ends: number and place.
    damaged: Option<(u64, u64)>,
    /// The device offsets of unreadable data in records that are not confirmed.
    unreadable_in_journal: Vec<u64>,
}

/// The next of the objects, or why some of them cannot be read.
pub enum Next {
    Objects(Vec<(ObjectName, ObjectInfo)>),
    Lost(seastore::Finding),
    Done,
}

/// Finds the copies of a PG. A shard that cannot be mounted is an error only if it is the `expected` one.
pub fn copies_of(
    readers: &Readers,
    superblock: Superblock,
    pg: PgId,
    expected: u16,
) -> Result<Vec<StoredPg>> {
    let mut copies = Vec::new();
    for index in 0..superblock.shards {
        match Shard::mount(readers, superblock, index, Mode::Look) {
            Ok(shard) => {
                let held = shard.store.collections().find(|(held, _)| *held == pg);
                copies.extend(held.map(|(_, bits)| StoredPg { pg, bits, shard: index }));
            }
            Err(error) if index == expected => return Err(error),
            Err(_) => {}
        }
    }
    Ok(copies)
}

/// The shard in which an OSD with this map looks for a PG. Without a map, that is a guess.
pub fn shard_by(map: Option<&OsdMap>, pg: PgId, shards: u16) -> u16 {
    map.map_or(shard_of(pg, shards), |map| shard_in(map, pg, shards))
}

impl<'a> Shard<'a> {
    pub fn mount(
        readers: &'a Readers,
        superblock: Superblock,
        index: u16,
        mode: Mode,
    ) -> Result<Self> {
        anyhow::ensure!(
            mode == Mode::Look || superblock.has_hashes,
            "the store is not upgraded, so it cannot be written"
        );
        let nonce = match mode {
            Mode::Look => 0,
            Mode::Change | Mode::Share => {
                let seed = runtime::clock::seed()?;
                u64::from_le_bytes(seed[..8].try_into().expect("8 bytes"))
            }
        };
        let config = StoreConfig {
            // A command that shares segments has all shards mounted at once.
            cache_bytes: match mode {
                Mode::Share => CACHE_BYTES / usize::from(superblock.shards),
                Mode::Look | Mode::Change => CACHE_BYTES,
            },
            salvage: mode == Mode::Look,
            brokered: mode == Mode::Share,
            ..StoreConfig::new(superblock, index, nonce)
        };
        let (sender, receiver) = channel();
        let mut this = Self {
            readers,
            mode,
            store: Store::open(config),
            index,
            fx: Vec::new(),
            events: Vec::new(),
            reading: 0,
            sender,
            receiver,
            done: VecDeque::new(),
            fetched: BTreeMap::new(),
            durable: 0,
            report: MountReport::default(),
            outdated: BTreeMap::new(),
            damaged: None,
            unreadable_in_journal: Vec::new(),
        };
        this.store.mount(&mut this.fx);
        loop {
            if this.store.wants_turn() {
                this.store.end_of_turn(&mut this.fx);
            }
            this.pump()?;
            for event in std::mem::take(&mut this.events) {
                match event {
                    StoreEvent::Mounted(report) => {
                        this.report = report;
                        return Ok(this);
                    }
                    StoreEvent::Failed(e) => return Err(e).context(format!("shard {index}")),
                    StoreEvent::Outdated { object, device_offset } => {
                        this.outdated.insert(object, device_offset);
                    }
                    StoreEvent::JournalDamaged { sequence, device_offset } => {
                        this.damaged = Some((sequence, device_offset));
                    }
                    StoreEvent::Unreadable { device_offset, .. } => {
                        this.unreadable_in_journal.push(device_offset);
                    }
                    _ => {}
                }
            }
        }
    }

    /// The omap pair that has to go with `o`, if that is a PG's meta object in a cut journal.
    pub fn doubt_of(&mut self, o: &ObjectName) -> Option<(Bytes, Bytes)> {
        if !self.store.is_cut() || !o.name.is_empty() {
            return None;
        }
        let stored = self.look(|store| Ok(store.omap_get(o, DOUBT_KEY)?.map(doubt::from_stored)));
        let lack = stored.ok().flatten().map_or(Lack::LastWrites, |doubt| doubt.lack);
        Some(doubt::stored(Doubt::undated(lack)))
    }

    /// What is to be said of a damaged journal, then of objects that are outdated.
    pub fn outdated(&self) -> Vec<Finding> {
        let objects = self.outdated.keys().filter_map(|o| self.outdated_one(o));
        self.damaged_journal().into_iter().chain(objects).collect()
    }
    pub fn outdated_one(&self, o: &ObjectName) -> Option<Finding> {
        let device_offset = *self.outdated.get(o)?;
        let what = match self.damaged {
            Some((_, damaged)) if damaged == device_offset => {
                "what the journal changes in it is missing"
            }
            _ => "what the journal changes in it needs metadata that are damaged",
        };
        Some(Finding::new(what).of(o.clone()).at(device_offset))
    }
    /// The unreadable blocks that keep an OSD from mounting the shard, although only their objects are damaged.
    pub fn unreadable_last_writes(&self) -> impl Iterator<Item = Finding> {
        let what = "data of the last writes cannot be read, so no OSD mounts the store";
        self.unreadable_in_journal.iter().map(move |at| Finding::new(what).at(*at))
    }
    /// All objects are concerned, known or not.
    pub fn damaged_journal(&self) -> Option<Finding> {
        let (sequence, device_offset) = self.damaged?;
        let known = self.outdated.values().filter(|at| **at == device_offset).count();
        let what = format!(
            "the journal is damaged: record {sequence} cannot be read, and all is as it was after \
             record {}; {known} objects are known to be outdated, others may be too",
            sequence - 1
        );
        Some(Finding::new(what).at(device_offset))
    }

    /// Hands the store's requests to the device and waits for at least one answer.
    fn pump(&mut self) -> Result<()> {
        let mut answered = false;
        for effect in std::mem::take(&mut self.fx) {
            let done = match effect {
                StoreEffect::Read { io, offset, len } => {
                    self.reading += 1;
                    let job = (io, offset, len, self.sender.clone());
                    self.readers.jobs.send(job).context("the readers have ended")?;
                    continue;
                }
                StoreEffect::Write { io, offset, buf, durable } => {
                    let result = match self.mode {
                        Mode::Look => Ok(()),
                        Mode::Change | Mode::Share => {
                            write(&self.readers.device, offset, &buf, durable)
                        }
                    };
                    IoCompletion::Write { io, result }
                }
                StoreEffect::Flush { io } => {
                    let result = match self.mode {
                        Mode::Look => Ok(()),
                        Mode::Change | Mode::Share => self.readers.device.flush(),
                    };
                    IoCompletion::Flush { io, result }
                }
                StoreEffect::Discard { io, .. } => IoCompletion::Discard { io, result: Ok(()) },
                StoreEffect::Zone { io, offset, len, op } => {
                    let result = match self.mode {
                        Mode::Look => Ok(()),
                        Mode::Change | Mode::Share => self.readers.device.zone_op(offset, len, op),
                    };
                    IoCompletion::Zone { io, result }
                }
                StoreEffect::ReportZones { io, offset, len } => {
                    let result = self.readers.device.report_zones(offset, len);
                    IoCompletion::Zones { io, result }
                }
            };
            answered = true;
            self.store.on_io(done, &mut self.events, &mut self.fx);
        }
        if !answered && self.reading > 0 {
            let done = self.receiver.recv().context("the readers have ended")?;
            self.reading -= 1;
            self.store.on_io(done, &mut self.events, &mut self.fx);
        }
        while let Ok(done) = self.receiver.try_recv() {
            self.reading -= 1;
            self.store.on_io(done, &mut self.events, &mut self.fx);
        }
        self.store.take_events(&mut self.events);
        self.sort_events();
        Ok(())
    }

    /// Puts away what a caller waits for by token.
    fn sort_events(&mut self) {
        for event in std::mem::take(&mut self.events) {
            match event {
                StoreEvent::ReadDone { token, result } => {
                    self.done.push_back(Done { token, result })
                }
                StoreEvent::Fetched { token, result } => drop(self.fetched.insert(token, result)),
                StoreEvent::Durable { token } => self.durable = self.durable.max(token),
                other => self.events.push(other),
            }
        }
    }

    /// Has all of these fetched at the same time; says which cannot be.
    pub fn fetch(&mut self, misses: &[Miss]) -> Result<Vec<(usize, ReadError)>> {
        self.store.trim_cache();
        for (token, miss) in misses.iter().enumerate() {
            self.store.fetch(miss, token as u64, &mut self.fx);
        }
        self.await_fetches(misses.len())
    }

    /// Waits for the fetches whose tokens are below `count`, and returns those that have failed.
    fn await_fetches(&mut self, count: usize) -> Result<Vec<(usize, ReadError)>> {
        self.store.take_events(&mut self.events);
        self.sort_events();
        let mut failed = Vec::new();
        for token in 0..count {
            loop {
                match self.fetched.remove(&(token as u64)) {
                    Some(Ok(())) => break,
                    Some(Err(e)) => {
                        failed.push((token, e));
                        break;
                    }
                    None => self.pump()?,
                }
            }
        }
        Ok(failed)
    }

    /// Looks at metadata, and has fetched what is missing.
    pub fn look<T>(&mut self, mut look: impl FnMut(&Store) -> Result<T, Miss>) -> Result<T> {
        loop {
            let seen = look(&self.store).map_err(|miss| self.store.fetch(&miss, 0, &mut self.fx));
            self.store.end_retry();
            if let Ok(seen) = seen {
                return Ok(seen);
            }
            self.store.trim_cache();
            let failed = self.await_fetches(1)?.pop();
            self.store.begin_retry(0);
            if let Some((_, e)) = failed {
                self.store.end_retry();
                return Err(sentence(&e));
            }
        }
    }

    /// The next objects of a scan.
    pub fn next_objects(&mut self, scan: &mut ObjectScan) -> Result<Next> {
        loop {
            match self.store.scan_step(scan) {
                Scanned::Objects(found) => return Ok(Next::Objects(found)),
                Scanned::Lost(finding) => return Ok(Next::Lost(finding)),
                Scanned::Done => return Ok(Next::Done),
                Scanned::Fetch(misses) => {
                    for (i, error) in self.fetch(&misses)? {
                        scan.failed(&misses[i], error);
                    }
                }
            }
        }
    }

    /// Begins a read; [`Shard::next_read`] has the answer.
    pub fn begin_read(&mut self, o: &HObject, offset: u64, len: u64, token: u64) {
        match self.store.read(o, offset, len, token, &mut self.fx) {
            Ok(ReadStart::Pending) => {}
            Ok(ReadStart::Ready(data)) => self.done.push_back(Done { token, result: Ok(data) }),
            Err(e) => self.done.push_back(Done { token, result: Err(e) }),
        }
    }
    /// Waits for a read that has begun.
    pub fn next_read(&mut self) -> Result<Done> {
        loop {
            if let Some(done) = self.done.pop_front() {
                return Ok(done);
            }
            if self.fx.is_empty() && self.reading == 0 {
                bail!("shard {}: a read does not end", self.index);
            }
            self.pump()?;
        }
    }
    /// One read, while no other is under way.
    pub fn read(&mut self, o: &HObject, offset: u64, len: u64) -> Result<Done> {
        self.begin_read(o, offset, len, ALONE);
        self.next_read()
    }

    /// Whether the transaction with this token is on stable media.
    pub fn is_durable(&self, token: u64) -> bool {
        self.durable >= token
    }

    /// Why the transaction with this token was refused, if it was.
    pub fn take_refusal(&mut self, token: u64) -> Option<ReadError> {
        self.events.drain(..).find_map(|event| match event {
            StoreEvent::Refused { token: refused, error } if refused == token => Some(error),
            _ => None,
        })
    }

    /// One loop iteration: writes what was submitted, and waits for an answer of the device.
    pub fn turn(&mut self) -> Result<()> {
        self.store.end_of_turn(&mut self.fx);
        self.store.take_events(&mut self.events);
        self.pump()?;
        if let Some(e) = self.store.failure() {
            return Err(e).context(format!("shard {}", self.index));
        }
        Ok(())
    }
}

/// An error that names an object stays with its thread; its sentence may go.
pub fn sentence(e: &ReadError) -> anyhow::Error {
    anyhow::anyhow!("{e}")
}
