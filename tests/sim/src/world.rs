//! Virtual time, network and disks, and the processes that live on them.
//!
//! One seed decides everything. Processes are [`Node`]s, driven at the level of bytes as the real
//! drivers do: TCP streams arrive in pieces, connections break with their tails lost, disks answer
//! late and out of order, clocks differ.

mod firewall;
mod hardware;
mod meter;
mod network;
mod process;
mod silence;
mod wiretap;

use crate::chance::Chance;
use crate::disk::Disk;
use bytes::Bytes;
pub use hardware::{Cpu, Flash};
pub use meter::TurnMeter;
pub(crate) use meter::thread_cpu_time;
pub use network::{Direction, Stall};
use network::{End, Link};
use process::{Process, Wrap};
pub use silence::Path;
use silence::Silence;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;
use types::errno::{ECONNREFUSED, EIO, ETIMEDOUT};
use types::hash::crc32c;
use types::node::{
    BLOCK_SIZE, CloseReason, ConnId, Effect, Input, IoError, IoId, KvChange, LogLevel, Node,
};
use types::time::{Instant, Now, UTime};
pub use wiretap::Wiretap;

/// Wall clock at the start of every world: 2026-01-01.
const WALL_START_SEC: u64 = 1_767_225_600;
/// The length of each of [`Host::stalling_patterns`].
pub const PATTERN_BYTES: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessId(pub u32);

/// What outlives a process: its disk, its key-value store and its address.
pub struct Host {
    pub name: String,
    pub disk: Disk,
    /// How often reads at an offset will still fail.
    refused_reads: BTreeMap<u64, u32>,
    pub kv: BTreeMap<Vec<u8>, Vec<u8>>,
    pub listen: Option<SocketAddr>,
    process: Option<Box<dyn Process>>,
    /// Counts starts: events of an earlier life are dropped.
    pub life: u64,
    kv_pending: VecDeque<(u64, Vec<KvChange>)>,
    deadline: Instant,
    turn_scheduled: bool,
    paused_until: Instant,
    fx: Vec<Effect<()>>,
    /// Milliseconds by which this host's wall clock is ahead; negative if it is behind.
    pub skew_ms: i64,
    /// Its disk takes this many times as long as the weather says.
    pub slowness: u32,
    /// Its disk completes nothing before this.
    pub disk_hung_until: Instant,
    /// Its disk often hangs at a write with a block that begins with one of these.
    pub stalling_patterns: BTreeSet<Bytes>,
    /// All that it sends or receives takes this many times as long as the weather says.
    pub link_slowness: u32,
    /// It sends packets above 1500 bytes to other hosts that do.
    pub has_jumbo_frames: bool,
    /// Its switch port drops packets above 1500 bytes.
    pub has_small_mtu: bool,
    /// Until then, a firewall refuses its connections with other daemons.
    firewall_until: Instant,
    /// If set, its disk also transfers data at this rate, one request after the other.
    pub disk_bytes_per_second: Option<u64>,
    disk_busy_until: Instant,
    /// If set, this decides how long reads and writes take.
    pub flash: Option<Flash>,
    /// If set, turns take time, and a receive brings all bytes that have arrived.
    pub cpu: Option<Cpu>,
    /// The time for each receive from the backlog of an accepted connection, as on a core that has many others.
    pub read_delay: Duration,
    /// The further delay of all that arrives on the connections which it has dialled.
    pub reply_delay: Duration,
    pub exit: Option<i32>,
    /// The bytes that its processes have sent.
    pub sent_bytes: u64,
    /// The bytes that they have written to its disks.
    pub written_bytes: u64,
    /// Its process has logged an error since it started.
    pub has_logged_error: bool,
}

enum Happening {
    Turn,
    /// A turn that has taken time is over.
    Perform(Vec<Effect<()>>),
    Connecting {
        conn: ConnId,
        addr: SocketAddr,
    },
    Established {
        link: u64,
    },
    Refused {
        conn: ConnId,
    },
    /// Nothing has answered for long.
    Unreachable {
        conn: ConnId,
    },
    Arrive {
        link: u64,
        side: usize,
        bytes: Bytes,
    },
    Fin {
        link: u64,
        side: usize,
        reason: CloseReason,
    },
    /// What a silent path has held back passes.
    Retransmit {
        link: u64,
        side: usize,
    },
    SentUp {
        conn: ConnId,
        bytes: usize,
    },
    ReadDone {
        io: IoId,
        offset: u64,
        len: usize,
    },
    WriteDone {
        io: IoId,
        id: u64,
        durable: bool,
    },
    FlushDone {
        io: IoId,
    },
    DiscardDone {
        io: IoId,
        offset: u64,
        len: u64,
    },
    ZoneDone {
        io: IoId,
        offset: u64,
    },
    Zones {
        io: IoId,
        offset: u64,
        len: u64,
    },
    Persisted,
    Deliver(Input<()>),
}

struct Scheduled {
    at: Instant,
    sequence: u64,
    process: ProcessId,
    life: u64,
    /// It has waited for the end of a pause.
    is_deferred: bool,
    what: Happening,
}
impl PartialEq for Scheduled {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.sequence) == (other.at, other.sequence)
    }
}
impl Eq for Scheduled {}
impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Scheduled {
    // The heap gives the greatest first: the earliest must be the greatest.
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (other.at, other.sequence).cmp(&(self.at, self.sequence))
    }
}

/// How bad the world is. All durations are upper bounds of a draw.
#[derive(Debug, Clone)]
pub struct Weather {
    pub net_delay: Duration,
    /// A connection breaks instead of one in this many sends; 0 for never.
    pub break_once_in: u64,
    pub disk_delay: Duration,
    /// One in this many reads fails; 0 for never.
    pub read_error_once_in: u64,
}
impl Weather {
    pub fn calm() -> Self {
        Self {
            net_delay: Duration::from_micros(200),
            break_once_in: 0,
            disk_delay: Duration::from_micros(300),
            read_error_once_in: 0,
        }
    }
}

pub struct World {
    now: Instant,
    sequence: u64,
    queue: BinaryHeap<Scheduled>,
    pub chance: Chance,
    pub hosts: Vec<Host>,
    listeners: BTreeMap<SocketAddr, ProcessId>,
    links: BTreeMap<u64, Link>,
    by_end: BTreeMap<End, (u64, usize)>,
    next_link: u64,
    next_write: u64,
    /// Ordered pairs of processes between which nothing passes.
    pub cut: BTreeSet<(ProcessId, ProcessId)>,
    /// Ordered pairs of processes between which all bytes are delayed until a time.
    held: BTreeMap<(ProcessId, ProcessId), Instant>,
    silence: Silence,
    /// The end of the last stall of a connection or a core.
    pub stalled_until: Instant,
    /// Closed by their node before they were open.
    abandoned: BTreeSet<End>,
    pub weather: Weather,
    trace: u32,
    pub events: u64,
    /// Lines up to this level are printed; none at `Error`, as faults cause errors all the time.
    pub log: LogLevel,
    /// Lines that daemons logged as errors.
    pub alarms: Vec<String>,
    /// What scrubs found that should not be.
    pub different: Vec<String>,
    /// A block could not be read, and only a deep scrub clears the error.
    pub has_spoiled_block: bool,
    /// The bytes that OSDs have sent to each other, in sends that are large enough for a block.
    pub bulk_bytes_between_osds: u64,
    pub coverage: crate::rare::Coverage,
    /// The last lines that processes logged.
    pub tail: VecDeque<String>,
    pub meter: Option<TurnMeter>,
    pub wiretap: Option<Wiretap>,
}

const TAIL_LINES: usize = 400;

impl World {
    pub fn new(seed: u64) -> Self {
        Self {
            now: Instant::ZERO,
            sequence: 0,
            queue: BinaryHeap::new(),
            chance: Chance::new(seed),
            hosts: Vec::new(),
            listeners: BTreeMap::new(),
            links: BTreeMap::new(),
            by_end: BTreeMap::new(),
            next_link: 1,
            next_write: 1,
            cut: BTreeSet::new(),
            held: BTreeMap::new(),
            silence: Silence::default(),
            stalled_until: Instant::ZERO,
            abandoned: BTreeSet::new(),
            weather: Weather::calm(),
            trace: 0,
            events: 0,
            log: LogLevel::Error,
            alarms: Vec::new(),
            different: Vec::new(),
            has_spoiled_block: false,
            bulk_bytes_between_osds: 0,
            coverage: Default::default(),
            tail: VecDeque::new(),
            meter: None,
            wiretap: None,
        }
    }

    pub fn now(&self) -> Instant {
        self.now
    }
    /// Folds every event so far; equal for equal seeds.
    pub fn trace_hash(&self) -> u32 {
        self.trace
    }

    pub fn add_host(&mut self, name: &str, disk: Disk, listen: Option<SocketAddr>) -> ProcessId {
        let id = ProcessId(self.hosts.len() as u32);
        if let Some(addr) = listen {
            self.listeners.insert(addr, id);
        }
        let skew_ms = self.chance.within(0..50) as i64;
        self.hosts.push(Host {
            name: name.to_owned(),
            disk,
            kv: BTreeMap::new(),
            listen,
            process: None,
            life: 0,
            refused_reads: BTreeMap::new(),
            kv_pending: VecDeque::new(),
            deadline: Instant::NEVER,
            turn_scheduled: false,
            paused_until: Instant::ZERO,
            fx: Vec::new(),
            skew_ms,
            slowness: 1,
            disk_hung_until: Instant::ZERO,
            stalling_patterns: BTreeSet::new(),
            link_slowness: 1,
            has_jumbo_frames: false,
            has_small_mtu: false,
            firewall_until: Instant::ZERO,
            disk_bytes_per_second: None,
            disk_busy_until: Instant::ZERO,
            flash: None,
            cpu: None,
            read_delay: Duration::ZERO,
            reply_delay: Duration::ZERO,
            exit: None,
            sent_bytes: 0,
            written_bytes: 0,
            has_logged_error: false,
        });
        id
    }

    /// Beside its own address the host listens at these from now on, and at no others.
    pub fn listen_also(&mut self, id: ProcessId, addrs: &[SocketAddr]) {
        let own = self.hosts[id.0 as usize].listen;
        self.listeners.retain(|addr, host| *host != id || Some(*addr) == own);
        self.listeners.extend(addrs.iter().map(|addr| (*addr, id)));
    }

    pub fn host(&mut self, id: ProcessId) -> &mut Host {
        &mut self.hosts[id.0 as usize]
    }

    /// The node of this process, if it runs and is such a one.
    pub fn node<N: 'static>(&self, id: ProcessId) -> Option<&N> {
        self.hosts[id.0 as usize].process.as_ref()?.node().downcast_ref()
    }

    pub fn node_mut<N: 'static>(&mut self, id: ProcessId) -> Option<&mut N> {
        self.host(id).process.as_mut()?.node_mut().downcast_mut()
    }

    pub fn is_running(&self, id: ProcessId) -> bool {
        self.hosts[id.0 as usize].process.is_some()
    }

    /// Starts `node` on a host where nothing runs.
    pub fn start<N: Node + 'static>(&mut self, id: ProcessId, node: N) {
        let host = self.host(id);
        assert!(host.process.is_none(), "{} runs already", host.name);
        host.life += 1;
        host.exit = None;
        host.has_logged_error = false;
        host.deadline = Instant::NEVER;
        host.turn_scheduled = false;
        host.process = Some(Box::new(Wrap { node, fx: Vec::new() }));
        self.schedule(id, Duration::ZERO, Happening::Deliver(Input::Start));
    }

    /// Power is cut: what is not durable is lost, kept or torn; connections die.
    pub fn crash(&mut self, id: ProcessId) {
        self.end(id);
        let mut chance = Chance::new(self.chance.word());
        let host = self.host(id);
        host.disk.crash(&mut chance);
        // A prefix of the batches under way may have been committed.
        let kept = chance.within(0..host.kv_pending.len() as u64 + 1);
        for (_, changes) in std::mem::take(&mut host.kv_pending).into_iter().take(kept as usize) {
            apply(&mut host.kv, &changes);
        }
    }

    /// The process is killed, and its host stays up. What it has sent still arrives, followed by the end of each connection.
    pub fn kill(&mut self, id: ProcessId) {
        let ends: Vec<End> = self.ends_of(id).collect();
        ends.into_iter().for_each(|end| self.close(id, end.conn));
        self.forget_process(id);
    }

    /// Asks the process to shut down, as SIGTERM does.
    pub fn stop(&mut self, id: ProcessId) {
        self.schedule(id, Duration::ZERO, Happening::Deliver(Input::Stop));
    }

    /// Gives the process a turn, in which it finds the work that a scenario has left for it.
    pub fn wake(&mut self, id: ProcessId) {
        self.schedule(id, Duration::ZERO, Happening::Turn);
    }

    fn forget_process(&mut self, id: ProcessId) {
        let host = self.host(id);
        host.process = None;
        host.life += 1;
        host.fx.clear();
        // A later life uses the same numbers again.
        self.abandoned.retain(|end| end.process != id);
    }

    /// The process is gone (crash or exit); its connections end.
    fn end(&mut self, id: ProcessId) {
        self.forget_process(id);
        let links: Vec<u64> = self
            .links
            .iter()
            .filter(|(_, l)| l.ends.iter().any(|e| e.process == id))
            .map(|(n, _)| *n)
            .collect();
        for link in links {
            self.break_link(link, Some(id));
            self.detach(link, id);
        }
    }

    /// Nothing happens in the process until `duration` has passed.
    pub fn pause(&mut self, id: ProcessId, duration: Duration) {
        self.host(id).paused_until = self.now + duration;
    }

    /// As [`World::pause`], unless that would shorten a pause. The events that have waited so far would then come late, as if
    /// the network had delayed them.
    pub fn pause_at_least(&mut self, id: ProcessId, duration: Duration) {
        let until = self.now + duration;
        self.host(id).paused_until = until.max(self.host(id).paused_until);
    }

    /// The disk completes no new request for at least this long.
    pub fn hang_disk(&mut self, id: ProcessId, duration: Duration) {
        let until = self.now + duration;
        self.host(id).disk_hung_until = until.max(self.host(id).disk_hung_until);
    }

    /// Hangs the disk at most once for each of its [`Host::stalling_patterns`], mostly where that ends with its object.
    fn stall_write(&mut self, id: ProcessId, data: &[u8]) {
        let stalling = &mut self.hosts[id.0 as usize].stalling_patterns;
        let has_pattern = |block: &&[u8; BLOCK_SIZE]| stalling.contains(&block[..PATTERN_BYTES]);
        let Some(block) = data.as_chunks().0.iter().rfind(has_pattern) else { return };
        let pattern = &block[..PATTERN_BYTES];
        if !block.ends_with(pattern) || self.chance.once_in(16) {
            stalling.remove(pattern);
            let hang = Duration::from_millis(self.chance.within(2_000..5_000));
            self.note(id, LogLevel::Info, &format!("its disk hangs in a repair for {hang:?}"));
            self.hang_disk(id, hang);
        }
    }

    /// Ends every slowness of disks and links. A disk that hangs does so until its time.
    pub fn mend_slow_parts(&mut self) {
        for host in &mut self.hosts {
            (host.slowness, host.link_slowness, host.has_small_mtu) = (1, 1, false);
            host.firewall_until = Instant::ZERO;
        }
    }

    /// What the disk of this host makes of a request that a healthy one completes after `delay`.
    fn sicken(&self, id: ProcessId, delay: Duration) -> Duration {
        let host = &self.hosts[id.0 as usize];
        host.disk_hung_until.since(self.now) + delay * host.slowness
    }

    fn disk_delay(&mut self, id: ProcessId) -> Duration {
        let bound = self.weather.disk_delay.as_nanos() as u64;
        let delay = Duration::from_nanos(self.chance.within(20_000..bound.max(20_001)));
        self.sicken(id, delay)
    }

    /// The time until the disk has read or written `bytes`.
    fn transfer_delay(&mut self, id: ProcessId, bytes: usize) -> Duration {
        if let Some(flash) = &mut self.hosts[id.0 as usize].flash {
            let delay = flash.serve(self.now, bytes, &mut self.chance);
            return self.sicken(id, delay);
        }
        let (now, delay, host) = (self.now, self.disk_delay(id), self.host(id));
        let Some(rate) = host.disk_bytes_per_second else { return delay };
        let takes = Duration::from_nanos(bytes as u64 * 1_000_000_000 / rate);
        host.disk_busy_until = host.disk_busy_until.max(now) + takes;
        host.disk_busy_until.since(now) + delay
    }

    fn schedule(&mut self, process: ProcessId, after: Duration, what: Happening) {
        self.schedule_at(process, self.now + after, what);
    }
    fn schedule_at(&mut self, process: ProcessId, at: Instant, what: Happening) {
        self.sequence += 1;
        let life = self.hosts[process.0 as usize].life;
        self.queue.push(Scheduled {
            at,
            sequence: self.sequence,
            process,
            life,
            is_deferred: false,
            what,
        });
    }

    pub fn now_of(&self, id: ProcessId) -> Now {
        let wall = Duration::from_secs(WALL_START_SEC) + Duration::from_nanos(self.now.0);
        let skew_ms = self.hosts[id.0 as usize].skew_ms;
        let skew = Duration::from_millis(skew_ms.unsigned_abs());
        let wall = if skew_ms < 0 { wall.saturating_sub(skew) } else { wall + skew };
        Now { mono: self.now, wall: UTime::from_duration(wall) }
    }

    /// Runs until `until`, or until nothing is left to happen. Returns false in the latter case.
    pub fn run_until(&mut self, until: Instant) -> bool {
        loop {
            match self.queue.peek() {
                None => {
                    self.now = until;
                    return false;
                }
                Some(next) if next.at > until => {
                    self.now = until;
                    return true;
                }
                Some(_) => self.step(),
            }
        }
    }

    pub fn run_for(&mut self, duration: Duration) -> bool {
        self.run_until(self.now + duration)
    }

    /// One event.
    pub fn step(&mut self) {
        let Some(mut next) = self.queue.pop() else { return };
        self.now = self.now.max(next.at);
        let host = &self.hosts[next.process.0 as usize];
        if next.life != host.life || host.process.is_none() {
            return;
        }
        // Bytes that arrive just as a pause ends must not overtake those that have waited for that.
        let is_new_arrival = !next.is_deferred && matches!(next.what, Happening::Arrive { .. });
        if host.paused_until > self.now || host.paused_until == self.now && is_new_arrival {
            self.sequence += 1;
            next.is_deferred = true;
            next.at = host.paused_until;
            next.sequence = self.sequence;
            self.queue.push(next);
            return;
        }
        let Some(next) = self.pass_silence(next) else { return };
        self.events += 1;
        self.happen(next.process, next.what);
    }

    fn fold(&mut self, id: ProcessId, kind: u8, detail: u64) {
        let mut bytes = [0; 21];
        bytes[..8].copy_from_slice(&self.now.0.to_le_bytes());
        bytes[8..12].copy_from_slice(&id.0.to_le_bytes());
        bytes[12] = kind;
        bytes[13..].copy_from_slice(&detail.to_le_bytes());
        self.trace = crc32c(self.trace, &bytes);
    }

    fn happen(&mut self, id: ProcessId, what: Happening) {
        let input = match what {
            Happening::Turn => {
                self.fold(id, 0, 0);
                return self.turn(id);
            }
            Happening::Perform(effects) => return self.perform_all(id, effects),
            Happening::Deliver(input) => {
                self.fold(id, 1, 0);
                input
            }
            Happening::Connecting { conn, addr } => return self.connecting(id, conn, addr),
            Happening::Retransmit { link, side } => return self.retransmit(link, side),
            Happening::Established { link } => {
                self.fold(id, 2, link);
                match self.established(id, link) {
                    Some(input) => input,
                    None => return,
                }
            }
            Happening::Refused { conn } => {
                self.fold(id, 3, conn.0);
                Input::Closed { conn, reason: CloseReason::Os(-ECONNREFUSED) }
            }
            Happening::Unreachable { conn } => {
                if self.abandoned.remove(&End { process: id, conn }) {
                    return;
                }
                self.fold(id, 14, conn.0);
                Input::Closed { conn, reason: CloseReason::Os(-ETIMEDOUT) }
            }
            Happening::Arrive { link, side, bytes } => {
                self.fold(id, 4, crc32c(!0, &bytes) as u64);
                match self.arrive(link, side, bytes) {
                    Some(input) => input,
                    None => return,
                }
            }
            Happening::Fin { link, side, reason } => {
                self.fold(id, 5, link);
                match self.fin(link, side, reason) {
                    Some(input) => input,
                    None => return,
                }
            }
            Happening::SentUp { conn, bytes } => {
                if !self.by_end.contains_key(&End { process: id, conn }) {
                    return;
                }
                self.fold(id, 6, bytes as u64);
                Input::Sent { conn, bytes }
            }
            of_device => match self.complete(id, of_device) {
                Some(input) => input,
                None => return,
            },
        };
        self.deliver(id, input);
    }

    /// Ends a request to a disk or a key-value store.
    fn complete(&mut self, id: ProcessId, what: Happening) -> Option<Input<()>> {
        Some(match what {
            Happening::ReadDone { io, offset, len } => {
                let result = self.read_disk(id, offset, len);
                self.fold(id, 7, offset);
                Input::ReadDone { io, result }
            }
            Happening::WriteDone { io, id: write, durable } => {
                self.fold(id, 8, io.0);
                Input::WriteDone { io, result: self.end_write(id, write, durable) }
            }
            Happening::FlushDone { io } => {
                self.fold(id, 9, io.0);
                Input::FlushDone { io, result: self.end_flush(id) }
            }
            Happening::DiscardDone { io, offset, len } => {
                self.host(id).disk.discard(offset, len);
                self.fold(id, 11, offset);
                Input::DiscardDone { io, result: Ok(()) }
            }
            Happening::ZoneDone { io, offset } => {
                self.host(id).disk.end_zone_op(offset);
                self.fold(id, 12, offset);
                Input::ZoneDone { io, result: Ok(()) }
            }
            Happening::Zones { io, offset, len } => {
                let result = Ok(self.host(id).disk.report(offset, len));
                self.fold(id, 13, offset);
                Input::Zones { io, result }
            }
            Happening::Persisted => {
                let host = self.host(id);
                let (batch, changes) = host.kv_pending.pop_front()?;
                apply(&mut host.kv, &changes);
                self.fold(id, 10, batch);
                Input::Persisted { id: batch, result: Ok(()) }
            }
            _ => unreachable!("only requests to devices are left"),
        })
    }

    fn read_disk(&mut self, id: ProcessId, offset: u64, len: usize) -> Result<Bytes, IoError> {
        let fails = self.weather.read_error_once_in;
        let mut refused = self.host(id).refused_reads.remove(&offset).unwrap_or(0);
        if fails == 0 {
            refused = 0;
        } else if refused == 0 && self.chance.once_in(fails) {
            // Some go well when they are tried again, some do not.
            refused = *self.chance.pick(&[1, 2, 3, 6]);
        }
        if refused > 0 {
            self.host(id).refused_reads.insert(offset, refused - 1);
        }
        let disk = &mut self.hosts[id.0 as usize].disk;
        let range = offset..offset + len as u64;
        if refused > 0 || disk.fails_read(self.now, range, &mut self.chance) {
            Err(IoError::Os(-EIO))
        } else {
            Ok(self.host(id).disk.read(offset, len))
        }
    }

    /// A write that fails may still reach the media.
    fn end_write(&mut self, id: ProcessId, write: u64, durable: bool) -> Result<(), IoError> {
        let result = self.outcome_of_write(id);
        self.host(id).disk.complete(write, durable && result.is_ok());
        result
    }

    fn end_flush(&mut self, id: ProcessId) -> Result<(), IoError> {
        self.outcome_of_write(id).map(|()| self.host(id).disk.flush())
    }

    fn outcome_of_write(&mut self, id: ProcessId) -> Result<(), IoError> {
        if !self.host(id).disk.fails_write() {
            return Ok(());
        }
        self.note(id, LogLevel::Info, "its drive fails a write or a flush");
        Err(IoError::Os(-EIO))
    }

    fn deliver(&mut self, id: ProcessId, input: Input<()>) {
        let now = self.now_of(id);
        let host = &mut self.hosts[id.0 as usize];
        let Some(process) = host.process.as_mut() else { return };
        host.cpu.iter_mut().for_each(|cpu| cpu.on_input(&input));
        self.meter.iter_mut().for_each(TurnMeter::enter);
        process.handle(now, input, &mut host.fx);
        self.meter.iter_mut().for_each(|meter| meter.leave(id.0 as usize, false));
        // Inputs that come at nearly the same time share a turn, as they do on a busy core.
        if !host.turn_scheduled {
            host.turn_scheduled = true;
            let after_ns = if host.cpu.is_some() { 0 } else { self.chance.within(1_000..20_000) };
            self.schedule(id, Duration::from_nanos(after_ns), Happening::Turn);
        }
    }

    fn turn(&mut self, id: ProcessId) {
        let now = self.now_of(id);
        let host = &mut self.hosts[id.0 as usize];
        host.turn_scheduled = false;
        let Some(process) = host.process.as_mut() else { return };
        self.meter.iter_mut().for_each(TurnMeter::enter);
        if process.next_deadline() <= now.mono {
            process.handle(now, Input::Tick, &mut host.fx);
        }
        process.end_of_turn(now, &mut host.fx);
        let deadline = process.next_deadline();
        self.meter.iter_mut().for_each(|meter| meter.leave(id.0 as usize, true));
        let effects = std::mem::take(&mut host.fx);
        match host.cpu.as_mut().map(|cpu| cpu.end_turn(&effects)) {
            Some(takes) => {
                host.process.iter_mut().for_each(|process| process.on_turn_measured(takes));
                self.pause_at_least(id, takes);
                self.schedule(id, takes, Happening::Perform(effects));
            }
            None => self.perform_all(id, effects),
        }
        let host = self.host(id);
        if deadline != Instant::NEVER && host.process.is_some() && !host.turn_scheduled {
            // A deadline that has passed already is served soon, not at once: time must go on.
            let at = deadline.max(now.mono + Duration::from_micros(1));
            if at != host.deadline || host.deadline <= now.mono {
                host.deadline = at;
                self.schedule_at(id, at, Happening::Turn);
            }
        }
    }

    fn perform_all(&mut self, id: ProcessId, effects: Vec<Effect<()>>) {
        for effect in effects {
            // What follows an exit in the same turn does not happen.
            if self.is_running(id) {
                self.perform(id, effect);
            }
        }
    }

    fn perform(&mut self, id: ProcessId, effect: Effect<()>) {
        match effect {
            Effect::Connect { conn, addr } => {
                let delay = self.net_delay();
                self.schedule(id, delay, Happening::Connecting { conn, addr });
            }
            Effect::Recv { conn, buf } => self.receive(id, conn, buf),
            Effect::Send { conn, bufs } => self.send(id, conn, bufs),
            Effect::Close { conn } => self.close(id, conn),
            Effect::Read { io, offset, len } => {
                let delay = self.transfer_delay(id, len);
                self.schedule(id, delay, Happening::ReadDone { io, offset, len });
            }
            Effect::Write { io, offset, buf, durable } => {
                let write = self.next_write;
                self.next_write += 1;
                self.stall_write(id, &buf);
                let delay = self.transfer_delay(id, buf.len());
                self.host(id).written_bytes += buf.len() as u64;
                self.host(id).disk.submit(write, offset, buf);
                self.schedule(id, delay, Happening::WriteDone { io, id: write, durable });
            }
            Effect::Flush { io } => {
                let delay = self.disk_delay(id);
                self.schedule(id, delay, Happening::FlushDone { io });
            }
            Effect::Discard { io, offset, len } => {
                let delay = self.disk_delay(id);
                self.schedule(id, delay, Happening::DiscardDone { io, offset, len });
            }
            Effect::Zone { io, offset, op, .. } => {
                let delay = self.disk_delay(id);
                self.host(id).disk.begin_zone_op(offset, op);
                self.schedule(id, delay, Happening::ZoneDone { io, offset });
            }
            Effect::ReportZones { io, offset, len } => {
                let delay = self.disk_delay(id);
                self.schedule(id, delay, Happening::Zones { io, offset, len });
            }
            Effect::Persist { id: batch, changes } => {
                self.host(id).kv_pending.push_back((batch, changes));
                let delay = self.disk_delay(id);
                self.schedule(id, delay, Happening::Persisted);
            }
            Effect::Hop { .. } => unreachable!("hops stay within a process"),
            Effect::Log { level, text } => self.note(id, level, &text),
            Effect::Exit { code } => {
                self.host(id).exit = Some(code);
                self.host(id).disk.complete_all();
                self.host(id).kv_pending.clear();
                self.end(id);
            }
        }
    }

    pub fn note(&mut self, id: ProcessId, level: LogLevel, text: &str) {
        let seconds = self.now.0 as f64 / 1e9;
        let line = format!("{seconds:11.6} {:<8} {level:?} {text}", self.hosts[id.0 as usize].name);
        if level <= self.log && self.log > LogLevel::Error {
            println!("{line}");
        }
        // What a device does not give back is no fault of ours; that is all that a scrub may find.
        if let Some((_, found)) = text.split_once("are not the same: ")
            && found.split(", ").any(|found| !found.ends_with(" cannot read it"))
        {
            self.different.push(line.clone());
        }
        // An OSD must not exit for lack of space, and the next restart would hide that it has.
        if text.ends_with(&seastore::StoreError::ReserveExhausted.to_string()) {
            self.different.push(line.clone());
        }
        self.coverage.note_line(text);
        let of_core = text.strip_prefix("core ").and_then(|rest| rest.split_once(": "));
        let message = of_core.map_or(text, |(_, message)| message);
        self.has_spoiled_block |= message.starts_with("object ") && message.contains(": read at ");
        self.has_spoiled_block |= message.ends_with(" cannot read it");
        self.host(id).has_logged_error |= level == LogLevel::Error;
        if level == LogLevel::Error && self.alarms.len() < TAIL_LINES {
            self.alarms.push(line.clone());
        }
        if self.tail.len() == TAIL_LINES {
            self.tail.pop_front();
        }
        self.tail.push_back(line);
    }
}

fn apply(kv: &mut BTreeMap<Vec<u8>, Vec<u8>>, changes: &[KvChange]) {
    for change in changes {
        match change {
            KvChange::Put { key, value } => {
                kv.insert(key.clone(), value.clone());
            }
            KvChange::Delete { key } => {
                kv.remove(key);
            }
        }
    }
}
