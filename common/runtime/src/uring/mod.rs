//! The io_uring driver: it runs one [`Node`], such as a core of an OSD, with one ring for the device, TCP, timers and
//! wake-ups.
//!
//! In each *turn* it passes the completions to the node, ends the node's batch, turns the effects into submissions, and
//! enters the kernel once to submit them and to wait. The ring has a single issuer and runs completions only when this
//! thread enters it (SINGLE_ISSUER, DEFER_TASKRUN), so nothing interrupts the node. An idle core sleeps in the kernel.

mod companion;
mod doors;
mod helper;
mod lent;
mod net;
mod ops;
mod outbox;
mod polled_reads;
mod polling;
mod rdma;
mod setup;
mod timer;
mod wait;

pub use companion::Companion;
pub use polling::Polling;
pub use rdma::Carried;
pub use setup::{Refused, Ring};

use crate::allocator::{GiveBack, reuse_blocks};
use crate::clock::Clock;
use crate::cpu_latency::{CpuLatency, Watch};
use crate::device::{Device, Durability};
use crate::hang_ups::HangUps;
use crate::hop::Port;
use crate::pool::{Pool, ReadBuf};
use crate::rdma::Slabs;
use crate::rdma::{Rdma, RdmaConfig};
use crate::socket::{LINGER, SHARED_LISTENER};
use crate::turns::TurnMeter;
use doors::Doors;
use helper::{Helper, Request};
use io_uring::{IoUring, cqueue, opcode, squeue, types as ring};
use lent::Lent;
use net::Net;
use ops::{NO_OP, Op, Slab};
use polled_reads::PolledReads;
use polling::BusyPoll;
use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use timer::Timer;
use types::node::{Effect, Input, IoError, IoId, LogLevel, Node};
use types::time::{Instant, Now};

/// The most messages from other cores that one turn handles.
const HOPS_PER_TURN_MAX: usize = 256;
/// Completions handled in one turn. Their effects are submitted before the next ones are handled, so
/// that the device and the network work meanwhile. Shorter turns cost more system calls, sends and
/// wake-ups per operation (docs/design/0013-measured-choices.md).
const TURN_COMPLETIONS: usize = 20;
/// The device's index among the registered files.
const DEVICE: ring::Fixed = ring::Fixed(0);
/// The pools' indices among the registered buffers, in the order of registration.
const READS: u16 = 0;
const WRITES: u16 = 1;

/// The sockets, the device and the settings that a core runs with.
pub struct Resources<H> {
    /// The listening sockets. Other cores may have handles of the first one, and the rest belong to this core alone.
    pub listeners: Vec<TcpListener>,
    pub device: Option<Device>,
    pub port: Port<H>,
    /// The CPU to pin the thread to. `None` leaves that to the scheduler.
    pub cpu: Option<usize>,
    /// The settings for connections over RDMA. Without them, or without the device, all connections use TCP.
    pub rdma: Option<RdmaConfig>,
    /// The limit on the wake-up latency of CPUs, which holds while this core is busy.
    pub cpu_latency: Option<CpuLatency>,
    pub log: crate::LogSink,
}

/// Runs `node` on the calling thread until it asks to exit, and returns its exit code.
///
/// # Errors
/// If the kernel refuses a ring, the error wraps a [`Refused`].
pub fn run<N: Node>(node: N, resources: Resources<N::Hop>) -> io::Result<i32> {
    Ring::open()?.run(node, resources)
}

fn run_on<N: Node>(
    ring: Ring,
    mut node: N,
    mut companion: impl Companion<N>,
    resources: Resources<N::Hop>,
) -> io::Result<i32> {
    if let Some(cpu) = resources.cpu {
        pin(cpu)?;
    }
    reuse_blocks();
    let mut core = Core::new(ring, resources, HangUps::new(N::NEEDS_HANG_UPS)?)?;
    let mut effects = Vec::new();
    let mut free_memory = GiveBack::new(core.clock.now().mono);
    if let Some(memory) = &core.records {
        node.use_memory(memory.clone());
    }
    node.use_receive_memory(core.slabs.clone());
    node.use_probes(Rc::new(crate::probes::Usdt));
    if let Some(transports) = core.transports() {
        node.use_transports(transports);
    }
    let mut turns = TurnMeter::new();
    let mut now = core.clock.now();
    turns.begin::<N>(now.mono);
    node.handle(now, Input::Start, &mut effects);
    loop {
        core.net.hang_ups.report(&mut node);
        node.end_of_turn(now, &mut effects);
        for effect in effects.drain(..) {
            core.perform(effect);
        }
        core.send_due(&node);
        if core.rdma.is_some() {
            core.flush_rdma();
        }
        let companion_deadline = companion.perform(now, &mut node);
        core.port.flush();
        if let Some(code) = core.exit {
            core.finish()?;
            return Ok(code);
        }
        if let Some(fd) = companion.fd().filter(|_| !core.companion_armed) {
            core.companion_armed = true;
            core.submit(
                Op::Companion,
                opcode::PollAdd::new(ring::Fd(fd), libc::POLLIN as u32).build(),
            );
        }
        let deadline = node.next_deadline().min(companion_deadline);
        let ended = core.clock.mono();
        turns.end(ended, &mut node);
        core.enter(ended, deadline)?;
        core.collect_completions();
        // One reading serves them all. An earlier one could make an expired lease seem valid for a new request.
        now = core.clock.now();
        turns.begin::<N>(now.mono);
        let mut events = core.reap(now, &mut node, &mut effects);

        // Other sources can bring a request that has arrived since, so they read the clock again.
        if core.device_of_rdma.is_some() {
            events += core.turn_rdma(&mut node, &mut effects);
            now = core.clock.now();
        }
        for _ in 0..HOPS_PER_TURN_MAX {
            let Some((from, msg)) = core.port.pop() else { break };
            events += 1;
            now = core.clock.now();
            node.handle(now, Input::Hop { from, msg }, &mut effects);
        }
        if companion.fd().is_some() {
            now = core.clock.now();
            events += companion.deliver(now, !core.companion_armed, &mut node);
        }

        while let Some(stream) = core.port.take_handed() {
            if let Some(input) = core.take(stream) {
                node.handle(now, input, &mut effects);
            }
        }
        if core.port.take_stop() {
            node.handle(now, Input::Stop, &mut effects);
        }
        // If this turn has made something due, the next one follows without a sleep.
        if deadline <= now.mono && node.next_deadline() <= now.mono {
            node.handle(now, Input::Tick, &mut effects);
        }
        core.cpu_latency.turn(now.mono, events);
        if events > 0 {
            core.busy_poll.on_event(now.mono);
        }
        core.slabs.trim(now.mono);
        free_memory.turn(now.mono);
    }
}

/// Binds the calling thread to one CPU.
pub fn pin(cpu: usize) -> io::Result<()> {
    let refused =
        |why: io::Error| io::Error::new(why.kind(), format!("CPU {cpu} cannot be used: {why}"));
    if cpu >= libc::CPU_SETSIZE as usize {
        return Err(refused(io::Error::from_raw_os_error(libc::EINVAL)));
    }

    // SAFETY: `cpu_set_t` is an array of bits, for which zero is the empty set. `CPU_SET` panics if the index is out of
    // range, and the kernel reads only the size that it is given.
    let set = unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        libc::CPU_SET(cpu, &mut set);
        libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &set)
    };
    if set == 0 { Ok(()) } else { Err(refused(io::Error::last_os_error())) }
}

/// The driver's state for one core. `H` is the type of the messages between cores.
struct Core<H> {
    clock: Clock,
    uring: IoUring,
    slab: Slab,
    /// The receive buffers for connections to which the node has lent none.
    lent: Lent,
    doors: Doors,
    net: Net,
    /// The RDMA connections, while their device is open.
    rdma: Option<Rdma>,
    device_of_rdma: Option<rdma::Device>,
    /// The store's device, which is also the ring's registered file. This handle holds its lock.
    device: Option<Arc<Device>>,
    /// The thread for blocking requests, which the first of them starts.
    helper: Option<Helper>,
    durability: Durability,
    /// The registered memory for reads. There is none without a device, or if the kernel refuses to register it.
    pool: Option<Pool>,
    /// The registered memory in which the node builds its writes.
    records: Option<Rc<Pool>>,
    /// The memory for large reads and large frames.
    slabs: Rc<Slabs>,
    port: Port<H>,
    cpu_latency: Watch,
    busy_poll: BusyPoll,
    polled_reads: Option<PolledReads>,
    log: crate::LogSink,
    exit: Option<i32>,
    wake_armed: bool,
    companion_armed: bool,
    timer: Timer,
    completions: Vec<(u64, i32, u32)>,
}

impl<H> Core<H> {
    fn new(ring: Ring, mut resources: Resources<H>, hang_ups: HangUps) -> io::Result<Self> {
        let clock = Clock::new();
        if let Some(text) = ring.remark() {
            (resources.log)(clock.now(), LogLevel::Warn, &text);
        }
        let Ring { uring, lent, polling, .. } = ring;
        uring.submitter().register_enable_rings()?;
        let (mut pool, mut records) = (None, None);
        let slabs = Rc::default();
        if let Some(device) = &resources.device {
            uring.submitter().register_files(&[device.fd()])?;
            let (reads, writes) = (Pool::for_reads(&slabs), Pool::for_writes(&slabs));
            let parts = [reads.as_iovec(), writes.as_iovec()];
            // SAFETY: each piece of a pool keeps the pool's memory allocated. An operation owns its piece until its
            // completion, and dropping the core leaks the operations in flight. The kernel accesses the memory only for
            // those operations.
            match unsafe { uring.submitter().register_buffers(&parts) } {
                Ok(()) => (pool, records) = (Some(reads), Some(Rc::new(writes))),
                Err(e) => {
                    let text = format!(
                        "reads and writes pin their memory each time, as none can be registered with the ring: {e} (see RLIMIT_MEMLOCK)"
                    );
                    (resources.log)(clock.now(), LogLevel::Info, &text);
                }
            }
        }
        let mut core = Self {
            clock,
            uring,
            slab: Slab::default(),
            lent,
            doors: Doors::default(),
            net: Net::new(resources.port.core(), hang_ups),
            rdma: None,
            device_of_rdma: None,
            durability: resources.device.as_ref().map_or(Durability::Dsync, Device::durability),
            device: resources.device.map(Arc::new),
            helper: None,
            pool,
            records,
            slabs,
            port: resources.port,
            cpu_latency: Watch::new(resources.cpu_latency),
            busy_poll: BusyPoll::new(polling.busy),
            polled_reads: None,
            log: resources.log,
            exit: None,
            wake_armed: false,
            companion_armed: false,
            timer: Timer::default(),
            completions: Vec::new(),
        };
        core.use_polling(polling);
        if let Some(config) = resources.rdma {
            core.use_rdma(config, &resources.listeners);
        }
        if !resources.listeners.is_empty() {
            core.port.sit_down();
        }
        for listener in resources.listeners {
            core.doors.listeners.push(listener);
            core.accept(core.doors.listeners.len() - 1);
        }
        Ok(core)
    }

    /// Turns on the kernel's polling of network cards and of the device. Where that fails, the core logs why and uses
    /// interrupts.
    fn use_polling(&mut self, polling: Polling) {
        if !polling.napi.is_zero() {
            let micros = u32::try_from(polling.napi.as_micros()).unwrap_or(u32::MAX);
            let mut napi = ring::Napi::new().set_busy_poll_timeout(micros);
            if let Err(e) = self.uring.submitter().register_napi(&mut napi) {
                self.warn(&format!("cannot poll network cards, which needs Linux 6.9: {e}"));
            }
        }
        let Some(device) = self.device.as_ref().filter(|_| polling.reads) else { return };
        let opened = PolledReads::new(device.fd()).and_then(|polled| {
            if let Some(pool) = &self.pool {
                // SAFETY: each read in flight owns a piece of the pool, which keeps the pool's memory allocated.
                unsafe { polled.register_buffers(&[pool.as_iovec()])? };
            }
            Ok(polled)
        });
        match opened {
            Ok(polled) => self.polled_reads = Some(polled),
            Err(e) => self.warn(&format!("cannot poll the device, so reads use interrupts: {e}")),
        }
    }

    fn warn(&mut self, text: &str) {
        (self.log)(self.clock.now(), LogLevel::Warn, text);
    }

    /// Queues one operation. `op` must own all memory that `entry` points to.
    fn submit(&mut self, op: Op, entry: squeue::Entry) {
        let entry = entry.user_data(self.slab.insert(op));
        // SAFETY: `op` owns the memory that `entry` points to. That memory is on the heap, so it
        // does not move with `op`, which the slab keeps until its last completion.
        unsafe { self.push(&[entry]) }
    }

    /// Queues entries that the kernel takes in one submission, as a link needs.
    ///
    /// # Safety
    /// The memory that they point to must stay valid until their last completions.
    unsafe fn push<const N: usize>(&mut self, entries: &[squeue::Entry; N]) {
        // SAFETY: the caller keeps the memory valid.
        while unsafe { self.uring.submission().push_multiple(entries) }.is_err() {
            // The submission queue is full, so the kernel must take its entries first.
            if let Err(e) = self.uring.submit()
                && !is_transient(&e)
            {
                panic!("io_uring_enter: {e}");
            }
        }
    }

    fn perform(&mut self, effect: Effect<H>) {
        match effect {
            Effect::Connect { conn, addr } => {
                if !self.connect_rdma(conn, addr) {
                    self.connect(conn, addr)
                }
            }
            Effect::Recv { conn, buf } => match self.rdma_of(conn) {
                Some(rdma) => rdma.recv(conn, buf),
                None => self.recv(conn, buf),
            },
            Effect::Send { conn, bufs } => match self.rdma_of(conn) {
                Some(rdma) => rdma.send(conn, bufs),
                None => self.send(conn, bufs),
            },
            Effect::Close { conn } => {
                if !self.close_rdma(conn) {
                    self.close(conn);
                }
            }
            Effect::Read { io, offset, len } => {
                let buf = ReadBuf::new(len, self.pool.as_ref(), &self.slabs);
                self.read(Op::Read { io, offset, buf, len })
            }
            Effect::Write { io, offset, buf, durable } => {
                self.write(Op::Write { io, offset, buf, durable }, squeue::Flags::empty())
            }
            Effect::Flush { io } => self.flush(io, squeue::Flags::empty()),
            Effect::Discard { io, offset, len } => self.help(Request::Discard { io, offset, len }),
            Effect::Zone { io, offset, len, op } => {
                self.help(Request::Zone { io, offset, len, op })
            }
            Effect::ReportZones { io, offset, len } => {
                self.help(Request::ReportZones { io, offset, len })
            }
            Effect::Persist { .. } => panic!("this driver has no key-value store"),
            Effect::Hop { to, msg } => self.port.push(to, msg),
            Effect::Log { level, text } => (self.log)(self.clock.now(), level, &text),
            Effect::Exit { code } => self.exit = Some(code),
        }
    }

    fn help(&mut self, request: Request) {
        let (device, port) = (&self.device, &self.port);
        let helper = self.helper.get_or_insert_with(|| {
            let device = device.as_ref().expect("a node that does disk I/O is given a device");
            Helper::new(device.clone(), port.alarm())
        });
        helper.ask(request);
    }

    fn read(&mut self, mut op: Op) {
        let Op::Read { offset, buf, len, .. } = &mut op else { unreachable!("called with Read") };
        let (at, left) = (buf.end(), (*len - buf.len()) as u32);
        let offset = *offset + buf.len() as u64;
        let entry = match buf.is_registered() {
            true => opcode::ReadFixed::new(DEVICE, at, left, READS).offset(offset).build(),
            false => opcode::Read::new(DEVICE, at, left).offset(offset).build(),
        };
        match self.polled_reads.as_mut().filter(|polled| polled.has_room()) {
            // SAFETY: `op` owns the buffer, which is on the heap, and the slab keeps `op` until its completion.
            Some(polled) => unsafe { polled.push(&entry.user_data(self.slab.insert(op))) },
            None => self.submit(op, entry),
        }
    }

    fn write(&mut self, op: Op, how: squeue::Flags) {
        let Op::Write { offset, buf, durable, .. } = &op else { unreachable!("called with Write") };
        let (at, len) = (buf.as_ptr(), buf.len() as u32);
        let flags = self.durability.write_flags(*durable);
        let entry = match self.registered(buf) {
            Some(pool) => opcode::WriteFixed::new(DEVICE, at, len, pool)
                .offset(*offset)
                .rw_flags(flags)
                .build(),
            None => opcode::Write::new(DEVICE, at, len).offset(*offset).rw_flags(flags).build(),
        };
        self.submit(op, entry.flags(how));
    }

    fn flush(&mut self, io: IoId, how: squeue::Flags) {
        let entry = opcode::Fsync::new(DEVICE).flags(ring::FsyncFlags::DATASYNC).build();
        self.submit(Op::Flush { io }, entry.flags(how));
    }

    /// Returns the index of the registered buffer that contains `bytes`. The node may write what it has read, so that
    /// can be either pool.
    fn registered(&self, bytes: &[u8]) -> Option<u16> {
        let is_in = |pool: Option<&Pool>| pool.is_some_and(|pool| pool.holds(bytes));
        let writes = is_in(self.records.as_deref()).then_some(WRITES);
        writes.or_else(|| is_in(self.pool.as_ref()).then_some(READS))
    }

    /// Enters the kernel to submit. Unless work is pending, it then sleeps until a completion, a message or `deadline`.
    fn enter(&mut self, now: Instant, deadline: Instant) -> io::Result<()> {
        self.lent.fill_up();
        if let Some(polled) = &mut self.polled_reads {
            polled.poll()?;
        }
        if !self.wake_armed {
            self.wake_armed = true;
            let fd = ring::Fd(self.port.waker().fd());
            let entry = opcode::PollAdd::new(fd, libc::POLLIN as u32).build();
            self.submit(Op::Wake, entry);
        }
        let deadline = deadline
            .min(self.net.linger_deadline())
            .min(self.doors.deadline())
            .min(self.slabs.deadline())
            .min(self.cpu_latency.deadline())
            .min(self.rdma_deadline());
        let awake = self.rdma.as_mut().is_some_and(|rdma| rdma.keeps_awake(now));
        let busy = awake
            || self.busy_poll.polls(now)
            || self.polled_reads.as_ref().is_some_and(PolledReads::is_busy)
            || self.port.is_blocked()
            || self.net.has_failed()
            || !self.net.outbox.conns.is_empty()
            || deadline <= now
            || !self.uring.completion().is_empty();
        let quiet_sends = std::mem::take(&mut self.net.quiet_sends);
        let result = if busy || !self.port.sleep() {
            wait::poll(&mut self.uring)
        } else {
            if self.timer.arm(now, deadline) {
                let time = Box::new(ring::Timespec::from(deadline.since(now)));
                let entry = opcode::Timeout::new(&raw const *time).build();
                self.submit(Op::Timeout { _time: time }, entry);
            }
            let result = wait::sleep(&mut self.uring, 1 + quiet_sends, self.slab.awaited());
            self.port.awake();
            result
        };
        result.or_else(|e| if is_transient(&e) { Ok(()) } else { Err(e) })
    }

    /// Takes the completions of this turn from the rings.
    fn collect_completions(&mut self) {
        let completions = &mut self.completions;
        for done in self.uring.completion().take(TURN_COMPLETIONS) {
            if done.user_data() != NO_OP {
                completions.push((done.user_data(), done.result(), done.flags()));
            }
        }
        if self.polled_reads.as_mut().is_some_and(|p| p.reap(TURN_COMPLETIONS, completions)) {
            self.warn("the device has no polled queues, so reads use interrupts");
        }
    }

    /// Passes the completions to the node, and returns their number.
    fn reap<N: Node<Hop = H>>(
        &mut self,
        now: Now,
        node: &mut N,
        effects: &mut Vec<Effect<H>>,
    ) -> usize {
        let mut completions = std::mem::take(&mut self.completions);
        let mut events = 0;
        completions.iter().for_each(|(key, ..)| self.slab.prefetch(*key));
        for (key, result, flags) in completions.drain(..) {
            let more = cqueue::more(flags);
            let op = if more { self.slab.peek(key) } else { self.slab.remove(key) };
            events += usize::from(!matches!(op, Op::Timeout { .. }));
            if let Some(input) = self.completed(op, result, flags) {
                node.handle(now, input, effects);
            }
        }
        self.completions = completions;
        while let Some(input) = self.helper.as_ref().and_then(Helper::answer) {
            node.handle(now, input, effects);
        }
        while let Some(input) = self.net.failed() {
            node.handle(now, input, effects);
        }
        self.net.end_lingering(now.mono);
        if self.doors.deadline() <= now.mono {
            self.open_doors(now.mono);
        }
        events
    }

    /// Handles one completion, and returns the node's input unless the operation continues.
    fn completed(&mut self, op: Op, result: i32, flags: u32) -> Option<Input<H>> {
        match op {
            Op::Accept { listener } => {
                let stream = self.accepted(listener, result, flags)?;
                let own = match listener {
                    SHARED_LISTENER => self.port.hand_out(stream)?,
                    _ => stream,
                };
                self.take(own)
            }
            Op::Connect { conn, .. } => {
                self.opened_over_tcp(conn, result == 0);
                self.net.connected(conn, result)
            }
            Op::Recv { conn, buf } => self.received(conn, buf, result),
            Op::RecvLent { conn } => self.received_lent(conn, result, cqueue::buffer_select(flags)),
            Op::Send { conn, batch } => self.sent(conn, batch, result),
            Op::Read { io, offset, buf, len } => self.read_done(io, offset, buf, len, result),
            // The device's queue was full, which is no failure. A worker of the kernel can wait for it.
            op @ Op::Write { .. } if is_retryable(result) => {
                self.write(op, squeue::Flags::ASYNC);
                None
            }
            Op::Flush { io } if is_retryable(result) => {
                self.flush(io, squeue::Flags::ASYNC);
                None
            }
            Op::Write { io, offset, mut buf, durable } => {
                let done = result.max(0) as usize;
                if result > 0 && done < buf.len() {
                    bytes::Buf::advance(&mut buf, done);
                    let rest = Op::Write { io, offset: offset + done as u64, buf, durable };
                    self.write(rest, squeue::Flags::empty());
                    return None;
                }
                Some(Input::WriteDone { io, result: write_result(result, buf.len()) })
            }
            Op::Flush { io } => Some(Input::FlushDone { io, result: write_result(result, 0) }),
            Op::Wake => {
                self.wake_armed = false;
                self.port.waker().clear();
                None
            }
            Op::Companion => {
                self.companion_armed = false;
                None
            }
            Op::Rdma { opened, token } => {
                self.rdma_ready(opened, token);
                None
            }
            Op::Cancel | Op::Timeout { .. } => None,
            Op::Shared => unreachable!("peek returns a usable copy"),
        }
    }

    fn read_done(
        &mut self,
        io: IoId,
        offset: u64,
        mut buf: ReadBuf,
        len: usize,
        result: i32,
    ) -> Option<Input<H>> {
        if result < 0 {
            if is_retryable(result) {
                self.read(Op::Read { io, offset, buf, len });
                return None;
            }
            return Some(Input::ReadDone { io, result: Err(IoError::Os(-result)) });
        }
        let done = buf.len() + result as usize;
        assert!(done <= len, "the kernel read {done} bytes into a request of {len}");
        // SAFETY: the kernel has written `result` bytes behind the buffer's contents. The assertion above keeps the
        // total within `len`, for which the buffer was allocated.
        unsafe { buf.advance(result as usize) };
        if done == len {
            return Some(Input::ReadDone { io, result: Ok(buf.freeze()) });
        }
        if result == 0 {
            return Some(Input::ReadDone {
                io,
                result: Err(IoError::Short { wanted: len, got: done }),
            });
        }
        self.read(Op::Read { io, offset, buf, len });
        None
    }

    /// Closes all connections before the core exits, and waits a bounded time for them to send what is queued.
    fn finish(&mut self) -> io::Result<()> {
        let end = self.clock.now().mono + LINGER;
        // These would keep the core awake, or set deadlines that the loop below never handles.
        self.cpu_latency = Watch::default();
        self.busy_poll = BusyPoll::new(Duration::ZERO);
        self.polled_reads = None;
        for conn in self.net.open_conns() {
            self.close(conn);
        }
        let now = self.clock.now().mono;
        if let Some(rdma) = &mut self.rdma {
            rdma.conns().into_iter().for_each(|conn| rdma.close(conn, now));
        }
        let is_done =
            |core: &Self| core.net.is_drained() && core.rdma.as_ref().is_none_or(Rdma::is_empty);
        while !is_done(self) && self.clock.now().mono < end {
            self.turn_rdma_alone();
            self.enter(self.clock.mono(), end)?;
            let done: Vec<_> =
                self.uring.completion().map(|c| (c.user_data(), c.result(), c.flags())).collect();
            for (key, result, flags) in done {
                if cqueue::more(flags) || key == NO_OP {
                    continue;
                }
                match self.slab.remove(key) {
                    // Only the operations of connections are continued.
                    op @ (Op::Send { .. }
                    | Op::Recv { .. }
                    | Op::RecvLent { .. }
                    | Op::Connect { .. }
                    | Op::Rdma { .. }) => {
                        let _ = self.completed(op, result, flags);
                    }
                    Op::Wake => self.wake_armed = false,
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

impl<H> Drop for Core<H> {
    fn drop(&mut self) {
        // Closing a ring cancels its operations only some time later, and until then the kernel may write to their
        // buffers. So those are leaked.
        std::mem::forget(std::mem::take(&mut self.slab));
    }
}

/// Whether the result of a device request asks for the same request again.
fn is_retryable(result: i32) -> bool {
    result == -libc::EAGAIN || result == -libc::EINTR
}

fn is_transient(e: &io::Error) -> bool {
    matches!(e.raw_os_error(), Some(libc::ETIME | libc::EINTR | libc::EBUSY | libc::EAGAIN))
}

fn write_result(result: i32, len: usize) -> Result<(), IoError> {
    match result {
        r if r < 0 => Err(IoError::Os(-r)),
        r if (r as usize) < len => Err(IoError::Short { wanted: len, got: r as usize }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
