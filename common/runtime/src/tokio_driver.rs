//! Runs a [`Node`] on tokio: monitors, tools and clients, and an OSD core where io_uring is absent.
//!
//! One task owns the node and everything it decides; each connection has a reader and a writer task,
//! the device some threads and the key-value store one. All of them answer into one channel. What can
//! be under way at once is bounded by the node: one `Recv` per connection, its own send budgets.

use crate::clock::Clock;
use crate::device::Device;
use crate::hang_ups::HangUps;
use crate::hop::Port;
use crate::limits::{self, Descriptors};
use crate::socket::{LINGER, ReadRoom, SHARED_LISTENER, advance};
use crate::turns::TurnMeter;
use crate::uring;
use bytes::{Bytes, BytesMut};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::net::{TcpListener as StdListener, TcpStream as StdStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, tcp};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use types::node::{CloseReason, ConnId, Effect, Input, IoError, IoId, KvChange, LogLevel, Node};
use types::time::Now;
use types::zone::{Zone, ZoneOp};

/// Inputs handled before effects are performed and the batch is closed.
const INPUTS_PER_TURN_MAX: usize = 256;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Requests that the device may have at once.
const DEVICE_THREADS: usize = 8;

/// Runs `work` and its local tasks on a new runtime. It is not generic, so that tokio's loop is compiled once, for speed.
pub fn block_on(work: std::pin::Pin<Box<dyn Future<Output = ()> + '_>>) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    tokio::task::LocalSet::new().block_on(&runtime, work);
    Ok(())
}

/// The store that performs [`Effect::Persist`].
pub trait Persist: Send {
    /// Applies all changes or none. They are durable when this returns.
    fn persist(&self, changes: &mut dyn Iterator<Item = &KvChange>) -> Result<(), IoError>;
}

/// What the node may use.
pub struct Resources {
    pub listeners: Vec<StdListener>,
    pub device: Option<Device>,
    pub kv: Option<Box<dyn Persist>>,
    /// Called for each [`Effect::Log`].
    pub log: crate::LogSink,
}

impl Default for Resources {
    fn default() -> Self {
        Self {
            listeners: Vec::new(),
            device: None,
            kv: None,
            log: Box::new(|_, level, text| crate::reportln!("{level:?} {text}")),
        }
    }
}

/// Work for the node from outside, run between two inputs.
type Call<N> = Box<dyn FnOnce(&mut N, Now, &mut Vec<Effect<<N as Node>::Hop>>) + Send>;

/// Lets other tasks and threads reach a running node.
pub struct Handle<N: Node> {
    calls: UnboundedSender<Command<N>>,
}
impl<N: Node> Clone for Handle<N> {
    fn clone(&self) -> Self {
        Self { calls: self.calls.clone() }
    }
}
enum Command<N: Node> {
    Call(Call<N>),
    /// Accept connections until the sender of the channel is dropped.
    Listen(StdListener, oneshot::Receiver<()>),
    Stop,
}

impl<N: Node> Handle<N> {
    /// Runs `call` on the node soon. Ignored once the node has ended.
    pub fn call(&self, call: impl FnOnce(&mut N, Now, &mut Vec<Effect<N::Hop>>) + Send + 'static) {
        let _ = self.calls.send(Command::Call(Box::new(call)));
    }
    pub fn stop(&self) {
        let _ = self.calls.send(Command::Stop);
    }
    /// Accepts connections for the node on one more socket.
    pub fn listen(&self, listener: StdListener) -> Listening {
        let (open, closed) = oneshot::channel();
        let _ = self.calls.send(Command::Listen(listener, closed));
        Listening { _open: open }
    }
}

/// Dropping it closes the socket of [`Handle::listen`]. Connections that were accepted stay open.
pub struct Listening {
    _open: oneshot::Sender<()>,
}

/// The receiving end of a [`Handle`].
pub struct Calls<N: Node>(UnboundedReceiver<Command<N>>);

pub fn handle<N: Node>() -> (Handle<N>, Calls<N>) {
    let (calls, receiver) = unbounded_channel();
    (Handle { calls }, Calls(receiver))
}

/// What the helper tasks report.
enum Report {
    Accepted {
        stream: TcpStream,
        listener: usize,
    },
    /// No connection is accepted for some time.
    Short,
    Connected {
        conn: ConnId,
        result: io::Result<TcpStream>,
    },
    Received {
        conn: ConnId,
        buf: BytesMut,
    },
    Sent {
        conn: ConnId,
        bytes: usize,
    },
    Closed {
        conn: ConnId,
        reason: CloseReason,
    },
    ReadDone {
        io: IoId,
        result: Result<Bytes, IoError>,
    },
    WriteDone {
        io: IoId,
        result: Result<(), IoError>,
    },
    FlushDone {
        io: IoId,
        result: Result<(), IoError>,
    },
    DiscardDone {
        io: IoId,
        result: Result<(), IoError>,
    },
    ZoneDone {
        io: IoId,
        result: Result<(), IoError>,
    },
    Zones {
        io: IoId,
        result: Result<Vec<Zone>, IoError>,
    },
    Persisted {
        id: u64,
        result: Result<(), IoError>,
    },
}

enum DeviceRequest {
    Read { io: IoId, offset: u64, len: usize },
    Write { io: IoId, offset: u64, buf: Bytes, durable: bool },
    Flush { io: IoId },
    Discard { io: IoId, offset: u64, len: u64 },
    Zone { io: IoId, offset: u64, len: u64, op: ZoneOp },
    ReportZones { io: IoId, offset: u64, len: u64 },
}

struct Conn {
    recv: UnboundedSender<BytesMut>,
    send: UnboundedSender<Vec<Bytes>>,
    /// Dropping it leaves the writer a bounded time.
    _open: oneshot::Sender<()>,
}

struct Driver<H> {
    clock: Clock,
    reports: UnboundedSender<Report>,
    conns: BTreeMap<ConnId, Option<Conn>>,
    accepted_next: u64,
    hang_ups: HangUps,
    device: Option<std::sync::mpsc::Sender<DeviceRequest>>,
    kv: Option<std::sync::mpsc::Sender<(u64, Vec<KvChange>)>>,
    writers: tokio::task::JoinSet<()>,
    log: crate::LogSink,
    exit: Option<i32>,
    /// To the other cores, where the node is one of several.
    port: Option<Port<H>>,
}

/// Runs one core of an OSD on the calling thread, where the kernel refuses io_uring, and returns its
/// exit code. What the other drivers do for speed is left out, and so is RDMA.
pub fn run_core<N: Node>(node: N, resources: uring::Resources<N::Hop>) -> io::Result<i32> {
    if let Some(cpu) = resources.cpu {
        uring::pin(cpu)?;
    }
    let (_handle, calls) = handle::<N>();
    let own = Resources {
        listeners: resources.listeners,
        device: resources.device,
        kv: None,
        log: resources.log,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(drive(node, own, Some(resources.port), calls, false, |_, _, _| {}))
}

/// Runs `node` until it asks to exit, and returns its exit code. SIGTERM and SIGINT become
/// [`Input::Stop`] when `signals` is set. `after_turn` runs after each batch, to collect what the
/// node has finished.
pub async fn run<N: Node>(
    node: N,
    resources: Resources,
    calls: Calls<N>,
    signals: bool,
    after_turn: impl FnMut(&mut N, Now, &mut Vec<Effect<N::Hop>>),
) -> io::Result<i32> {
    drive(node, resources, None, calls, signals, after_turn).await
}

async fn drive<N: Node>(
    mut node: N,
    resources: Resources,
    port: Option<Port<N::Hop>>,
    mut calls: Calls<N>,
    signals: bool,
    mut after_turn: impl FnMut(&mut N, Now, &mut Vec<Effect<N::Hop>>),
) -> io::Result<i32> {
    let (reports, mut inbox) = unbounded_channel();
    if let Some(port) = port.as_ref().filter(|_| !resources.listeners.is_empty()) {
        port.sit_down();
    }
    for (index, listener) in resources.listeners.into_iter().enumerate() {
        listener.set_nonblocking(true)?;
        tokio::spawn(accept(TcpListener::from_std(listener)?, index, reports.clone()));
    }
    let core = port.as_ref().map_or(0, |port| port.core().0 as u64);
    let mut driver = Driver {
        clock: Clock::new(),
        device: resources.device.map(|d| device_threads(d, &reports)),
        kv: resources.kv.map(|kv| kv_thread(kv, reports.clone())),
        reports,
        conns: BTreeMap::new(),
        accepted_next: ConnId::ACCEPTED | core << 40,
        hang_ups: HangUps::new(N::NEEDS_HANG_UPS)?,
        writers: tokio::task::JoinSet::new(),
        log: resources.log,
        exit: None,
        port,
    };
    let mut terminate = signal(tokio::signal::unix::SignalKind::terminate(), signals)?;
    let mut interrupt = signal(tokio::signal::unix::SignalKind::interrupt(), signals)?;
    let mut calls_open = true;
    let mut effects = Vec::new();
    let mut turns = TurnMeter::new();
    turns.begin::<N>(driver.clock.mono());
    node.handle(driver.clock.now(), Input::Start, &mut effects);
    loop {
        turns.begin::<N>(driver.clock.mono());
        // One turn: what is at hand, then the batch boundary, then the effects, until the node asks
        // for nothing more.
        for _ in 0..INPUTS_PER_TURN_MAX {
            match inbox.try_recv() {
                Ok(report) => driver.deliver(&mut node, report, &mut effects),
                Err(_) => break,
            }
        }
        driver.take_hops(&mut node, &mut effects);
        let now = driver.clock.now();
        if node.next_deadline() <= now.mono {
            node.handle(now, Input::Tick, &mut effects);
        }
        driver.hang_ups.report(&mut node);
        node.end_of_turn(driver.clock.now(), &mut effects);
        after_turn(&mut node, driver.clock.now(), &mut effects);
        for effect in effects.drain(..) {
            driver.perform(effect);
        }
        turns.end(driver.clock.mono(), &mut node);
        if let Some(port) = &mut driver.port {
            port.flush();
            if port.is_blocked() {
                // A full ring empties only when the other core runs; connections go on meanwhile.
                tokio::task::yield_now().await;
            }
        }
        if let Some(code) = driver.exit {
            driver.finish().await;
            return Ok(code);
        }
        let deadline = node.next_deadline();
        let timer = driver.clock.until(deadline);
        tokio::select! {
            biased;
            _ = wait(&mut terminate) => node.handle(driver.clock.now(), Input::Stop, &mut effects),
            _ = wait(&mut interrupt) => node.handle(driver.clock.now(), Input::Stop, &mut effects),
            report = inbox.recv() => {
                let report = report.expect("the driver holds a sender");
                turns.begin::<N>(driver.clock.mono());
                driver.deliver(&mut node, report, &mut effects);
            }
            command = calls.0.recv(), if calls_open => match command {
                Some(Command::Call(call)) => {
                    turns.begin::<N>(driver.clock.mono());
                    call(&mut node, driver.clock.now(), &mut effects);
                }
                Some(Command::Listen(listener, closed)) => {
                    listener.set_nonblocking(true)?;
                    let listener = TcpListener::from_std(listener)?;
                    let accepting = accept(listener, SHARED_LISTENER + 1, driver.reports.clone());
                    tokio::spawn(async {
                        tokio::select! {
                            () = accepting => {}
                            _ = closed => {}
                        }
                    });
                }
                Some(Command::Stop) => {
                    node.handle(driver.clock.now(), Input::Stop, &mut effects)
                }
                None => calls_open = false,
            },
            () = hopped(&mut driver.port) => {}
            _ = tokio::time::sleep(timer.unwrap_or(Duration::MAX)), if timer.is_some() => {}
        }
    }
}

/// Waits until another core has something for this one, or room.
async fn hopped<H>(port: &mut Option<Port<H>>) {
    let Some(port) = port else { return std::future::pending().await };
    poll_fn(|cx| {
        port.waker().register(cx.waker());
        let idle = !port.must_stop() && !port.has_handed() && !port.is_blocked();
        if idle && port.sleep() { Poll::Pending } else { Poll::Ready(()) }
    })
    .await
}

type Signal = Option<tokio::signal::unix::Signal>;

fn signal(kind: tokio::signal::unix::SignalKind, wanted: bool) -> io::Result<Signal> {
    wanted.then(|| tokio::signal::unix::signal(kind)).transpose()
}
async fn wait(signal: &mut Signal) {
    match signal {
        Some(signal) => {
            signal.recv().await;
        }
        None => std::future::pending().await,
    }
}

impl<H> Driver<H> {
    /// What other cores have sent, and connections that they have accepted for this one.
    fn take_hops<N: Node<Hop = H>>(&mut self, node: &mut N, effects: &mut Vec<Effect<H>>) {
        let Some(port) = &mut self.port else { return };
        port.awake();
        let now = self.clock.now();
        for _ in 0..INPUTS_PER_TURN_MAX {
            let Some((from, msg)) = port.pop() else { break };
            node.handle(now, Input::Hop { from, msg }, effects);
        }
        if port.take_stop() {
            node.handle(now, Input::Stop, effects);
        }
        while let Some(stream) = self.port.as_ref().and_then(Port::take_handed) {
            if let Some(input) = self.take(stream) {
                node.handle(now, input, effects);
            }
        }
    }

    /// Serves an accepted connection, which does not block. `None` if it is over already.
    fn take(&mut self, stream: StdStream) -> Option<Input<H>> {
        let (local, peer) = (stream.local_addr().ok()?, stream.peer_addr().ok()?);
        let stream = TcpStream::from_std(stream).ok()?;
        let conn = ConnId(self.accepted_next);
        self.accepted_next += 1;
        self.hang_ups.watch(&stream, conn).ok()?;
        self.open(conn, stream);
        Some(Input::Accepted { conn, local, peer })
    }

    fn deliver<N: Node<Hop = H>>(
        &mut self,
        node: &mut N,
        report: Report,
        effects: &mut Vec<Effect<H>>,
    ) {
        let now = self.clock.now();
        let input = match report {
            Report::Accepted { stream, listener } => {
                let Ok(stream) = stream.into_std() else { return };
                let own = match &self.port {
                    Some(port) if listener == SHARED_LISTENER => port.hand_out(stream),
                    _ => Some(stream),
                };
                let Some(input) = own.and_then(|stream| self.take(stream)) else { return };
                input
            }
            Report::Short => {
                if let Some(text) = limits::shortage(now.mono) {
                    (self.log)(now, LogLevel::Warn, &text);
                }
                return;
            }
            Report::Connected { conn, result } => {
                // The node may have closed it while it was being opened.
                if !self.conns.contains_key(&conn) {
                    return;
                }
                match result.and_then(|s| Ok((s.local_addr()?, s.peer_addr()?, s))) {
                    Ok((local, peer, stream)) => {
                        self.open(conn, stream);
                        Input::Connected { conn, local, peer }
                    }
                    Err(e) => {
                        self.conns.remove(&conn);
                        Input::Closed { conn, reason: close_reason(&e) }
                    }
                }
            }
            Report::Received { conn, buf } => {
                if !self.conns.contains_key(&conn) {
                    return;
                }
                Input::Received { conn, buf }
            }
            Report::Sent { conn, bytes } => {
                if !self.conns.contains_key(&conn) {
                    return;
                }
                Input::Sent { conn, bytes }
            }
            Report::Closed { conn, reason } => {
                if self.conns.remove(&conn).is_none() {
                    return;
                }
                Input::Closed { conn, reason }
            }
            Report::ReadDone { io, result } => Input::ReadDone { io, result },
            Report::WriteDone { io, result } => Input::WriteDone { io, result },
            Report::FlushDone { io, result } => Input::FlushDone { io, result },
            Report::DiscardDone { io, result } => Input::DiscardDone { io, result },
            Report::ZoneDone { io, result } => Input::ZoneDone { io, result },
            Report::Zones { io, result } => Input::Zones { io, result },
            Report::Persisted { id, result } => Input::Persisted { id, result },
        };
        node.handle(now, input, effects);
    }

    fn open(&mut self, conn: ConnId, stream: TcpStream) {
        let _ = stream.set_nodelay(true);
        let (reader, writer) = stream.into_split();
        let (recv, recv_queue) = unbounded_channel();
        let (send, send_queue) = unbounded_channel();
        tokio::spawn(read_loop(conn, reader, recv_queue, self.reports.clone()));
        while self.writers.try_join_next().is_some() {}
        let writing = write_loop(conn, writer, send_queue, self.reports.clone());
        let (_open, closed) = oneshot::channel();
        let lingering = async {
            let _ = closed.await;
            tokio::time::sleep(LINGER).await;
        };
        self.writers.spawn(async {
            tokio::select! {
                biased;
                () = writing => {}
                () = lingering => {}
            }
        });
        self.conns.insert(conn, Some(Conn { recv, send, _open }));
    }

    fn perform(&mut self, effect: Effect<H>) {
        match effect {
            Effect::Connect { conn, addr } => {
                self.conns.insert(conn, None);
                let reports = self.reports.clone();
                tokio::spawn(async move {
                    let connecting =
                        tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(addr));
                    let result = connecting
                        .await
                        .unwrap_or_else(|_| Err(io::Error::from_raw_os_error(libc::ETIMEDOUT)));
                    let _ = reports.send(Report::Connected { conn, result });
                });
            }
            Effect::Recv { conn, buf } => {
                if let Some(Some(c)) = self.conns.get(&conn) {
                    let _ = c.recv.send(buf);
                }
            }
            Effect::Send { conn, bufs } => {
                if let Some(Some(c)) = self.conns.get(&conn) {
                    let _ = c.send.send(bufs);
                }
            }
            // Dropping the queues ends the reader, and the writer once it has sent the rest.
            Effect::Close { conn } => drop(self.conns.remove(&conn)),
            Effect::Read { io, offset, len } => {
                self.device(DeviceRequest::Read { io, offset, len })
            }
            Effect::Write { io, offset, buf, durable } => {
                self.device(DeviceRequest::Write { io, offset, buf, durable })
            }
            Effect::Flush { io } => self.device(DeviceRequest::Flush { io }),
            Effect::Discard { io, offset, len } => {
                self.device(DeviceRequest::Discard { io, offset, len })
            }
            Effect::Zone { io, offset, len, op } => {
                self.device(DeviceRequest::Zone { io, offset, len, op })
            }
            Effect::ReportZones { io, offset, len } => {
                self.device(DeviceRequest::ReportZones { io, offset, len })
            }
            Effect::Persist { id, changes } => {
                let kv = self.kv.as_ref().expect("a node that persists is given a store");
                let _ = kv.send((id, changes));
            }
            Effect::Hop { to, msg } => {
                let port = self.port.as_mut().expect("a node with other cores is given a port");
                port.push(to, msg)
            }
            Effect::Log { level, text } => (self.log)(self.clock.now(), level, &text),
            Effect::Exit { code } => self.exit = Some(code),
        }
    }

    fn device(&self, request: DeviceRequest) {
        let device = self.device.as_ref().expect("a node that does disk I/O is given a device");
        let _ = device.send(request);
    }

    /// Lets the writers send what was queued, for a bounded time.
    async fn finish(mut self) {
        self.conns.clear();
        while self.writers.join_next().await.is_some() {}
    }
}

fn close_reason(e: &io::Error) -> CloseReason {
    CloseReason::Os(e.raw_os_error().unwrap_or(libc::EIO))
}

async fn accept(listener: TcpListener, index: usize, reports: UnboundedSender<Report>) {
    let descriptors = Descriptors::new();
    loop {
        let is_short = match listener.accept().await {
            Ok((stream, _)) => {
                let is_last = descriptors.is_last(&stream);
                if reports.send(Report::Accepted { stream, listener: index }).is_err() {
                    return;
                }
                is_last
            }
            // Of others the peer went away.
            Err(e) => e.raw_os_error().is_some_and(limits::is_shortage),
        };
        if is_short {
            let _ = reports.send(Report::Short);
            tokio::time::sleep(limits::PAUSE).await;
            while !descriptors.has_room(&listener) {
                tokio::time::sleep(limits::PAUSE).await;
            }
        }
    }
}

async fn read_loop(
    conn: ConnId,
    mut reader: tcp::OwnedReadHalf,
    mut queue: UnboundedReceiver<BytesMut>,
    reports: UnboundedSender<Report>,
) {
    let mut room = ReadRoom::default();
    while let Some(mut buf) = queue.recv().await {
        let read = async {
            if buf.is_empty() {
                // None is held until there is something to read.
                buf = BytesMut::new();
                reader.readable().await?;
                buf = BytesMut::with_capacity(room.bytes());
            }
            let fresh = reader.read_buf(&mut buf).await?;
            room.note(fresh);
            Ok(fresh)
        };
        // A node that closes the connection drops the queue; the read must not outlive it.
        let read = tokio::select! {
            biased;
            read = read => read,
            _ = queue.recv() => return,
        };
        let report = match read {
            Ok(0) => Report::Closed { conn, reason: CloseReason::Eof },
            Ok(_) => Report::Received { conn, buf },
            Err(e) => Report::Closed { conn, reason: close_reason(&e) },
        };
        let closed = matches!(report, Report::Closed { .. });
        if reports.send(report).is_err() || closed {
            return;
        }
    }
}

async fn write_loop(
    conn: ConnId,
    mut writer: tcp::OwnedWriteHalf,
    mut queue: UnboundedReceiver<Vec<Bytes>>,
    reports: UnboundedSender<Report>,
) {
    let mut pending: VecDeque<Bytes> = VecDeque::new();
    loop {
        if pending.is_empty() {
            match queue.recv().await {
                Some(bufs) => pending.extend(bufs),
                None => break,
            }
        }
        while let Ok(bufs) = queue.try_recv() {
            pending.extend(bufs);
        }
        let slices: Vec<_> = pending.iter().take(64).map(|b| io::IoSlice::new(b)).collect();
        let written = writer.write_vectored(&slices).await;
        match written {
            Ok(n) => {
                advance(&mut pending, n);
                if reports.send(Report::Sent { conn, bytes: n }).is_err() {
                    return;
                }
            }
            Err(e) => {
                let _ = reports.send(Report::Closed { conn, reason: close_reason(&e) });
                return;
            }
        }
    }
    let _ = writer.shutdown().await;
}

/// Requests end in any order, as they do in the kernel.
fn device_threads(
    device: Device,
    reports: &UnboundedSender<Report>,
) -> std::sync::mpsc::Sender<DeviceRequest> {
    let (requests, queue) = std::sync::mpsc::channel();
    let (device, queue) = (Arc::new(device), Arc::new(Mutex::new(queue)));
    for _ in 0..DEVICE_THREADS {
        let (device, queue, reports) = (device.clone(), queue.clone(), reports.clone());
        // Who waits for a request holds the lock; the others wait for that one.
        let next = move || queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
        std::thread::spawn(move || {
            while let Ok(request) = next() {
                let report = match request {
                    DeviceRequest::Read { io, offset, len } => {
                        Report::ReadDone { io, result: device.read(offset, len) }
                    }
                    DeviceRequest::Write { io, offset, buf, durable } => {
                        Report::WriteDone { io, result: device.write(offset, &buf, durable) }
                    }
                    DeviceRequest::Flush { io } => Report::FlushDone { io, result: device.flush() },
                    DeviceRequest::Discard { io, offset, len } => {
                        Report::DiscardDone { io, result: device.discard(offset, len) }
                    }
                    DeviceRequest::Zone { io, offset, len, op } => {
                        Report::ZoneDone { io, result: device.zone_op(offset, len, op) }
                    }
                    DeviceRequest::ReportZones { io, offset, len } => {
                        Report::Zones { io, result: device.report_zones(offset, len) }
                    }
                };
                if reports.send(report).is_err() {
                    return;
                }
            }
        });
    }
    requests
}

fn kv_thread(
    kv: Box<dyn Persist>,
    reports: UnboundedSender<Report>,
) -> std::sync::mpsc::Sender<(u64, Vec<KvChange>)> {
    let (requests, queue) = std::sync::mpsc::channel::<(u64, Vec<KvChange>)>();
    std::thread::spawn(move || {
        // A failed batch fails every later one: the log must have no holes.
        let mut failed = None;
        while let Ok(first) = queue.recv() {
            // Batches that wait together become durable together.
            let batches: Vec<_> = std::iter::once(first).chain(queue.try_iter()).collect();
            let mut changes = batches.iter().flat_map(|(_, changes)| changes);
            failed = failed.or_else(|| kv.persist(&mut changes).err());
            for (id, _) in &batches {
                let result = failed.map_or(Ok(()), Err);
                if reports.send(Report::Persisted { id: *id, result }).is_err() {
                    return;
                }
            }
        }
    });
    requests
}
