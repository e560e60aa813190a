//! Safe wrappers of libibverbs: a device, its registered memory, its queues and its queue pairs.
//!
//! Each wrapper owns one object of the library, and holds a reference to the object that it was created from, so they
//! are destroyed in the right order. The functions that give memory to the device are `unsafe`, because the device uses
//! it after they have returned.

mod chain;
mod release;

pub use chain::{Request, Window};

use super::counters;
use super::gid::Gid;
use super::hello::Place;
use super::sys::{self, Verbs, event, mask};
use libc::{c_int, c_void};
use std::cell::Cell;
use std::ffi::CStr;
use std::io;
use std::net::IpAddr;
use std::os::fd::RawFd;
use std::rc::Rc;

/// The vendors whose providers are known to bind and invalidate keys. The device's capability flag is not enough,
/// because it describes the kernel's driver: Broadcom's sets it, and its provider refuses the opcode.
const INVALIDATING_VENDORS: [u32; 2] = [sys::VENDOR_MELLANOX, sys::VENDOR_SOFT_ROCE];

/// Why an RDMA device cannot be used.
#[derive(Debug)]
pub enum OpenError {
    NoLibrary,
    /// The host has no device of that name. These are the names of those that it has.
    NoDevice(Vec<String>),
    Iwarp,
    NoPort(u8),
    /// The port has no GID with this index.
    NoGid(u8),
    Refused(&'static str, io::Error),
}
impl std::fmt::Display for OpenError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoLibrary => write!(f, "libibverbs.so.1 is not there, or lacks functions"),
            Self::NoDevice(names) if names.is_empty() => write!(f, "there is no RDMA device"),
            Self::NoDevice(names) => {
                write!(f, "no such RDMA device, there is {}", names.join(", "))
            }
            Self::Iwarp => write!(
                f,
                "the device uses iWARP, but only RoCE and InfiniBand are supported (an Intel E810 is \
                 switched with `devlink dev param set`: enable_iwarp false, then enable_roce true)"
            ),
            Self::NoPort(port) => write!(f, "the device has no port {port}"),
            Self::NoGid(index) => write!(f, "the port has no GID {index}"),
            Self::Refused(what, e) => write!(f, "{what}: {e}"),
        }
    }
}
impl std::error::Error for OpenError {}

fn refused(what: &'static str) -> OpenError {
    OpenError::Refused(what, io::Error::last_os_error())
}

fn set_nonblocking(fd: RawFd) -> Result<(), OpenError> {
    // SAFETY: F_SETFL takes only an integer, so the call accesses no memory.
    let result = unsafe { libc::fcntl(fd, libc::F_SETFL, libc::O_NONBLOCK) };
    if result < 0 { Err(refused("fcntl")) } else { Ok(()) }
}

/// The limits of a device.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    pub completions: u32,
    pub queue_pairs: u32,
    /// The capacity of a shared receive queue. It is `None` for a device without any, such as Intel's E810, and for
    /// Broadcom's: before rdma-core 64 their provider crashes when a queue pair on a shared queue fails, and later it
    /// loses the flushed buffers.
    pub shared_receives: Option<u32>,
    /// Whether small messages may be copied into their work requests. Broadcom's provider garbles those in rdma-core 47
    /// to 56.
    pub can_inline: bool,
    /// The RDMA READs in flight on a queue pair that the device serves. `reads_begun` are those that it starts.
    pub reads_served: u8,
    pub reads_begun: u8,
    /// Whether a SEND can revoke a key of the peer.
    pub can_invalidate: bool,
    /// Whether it has memory windows that belong to one queue pair (type 2B).
    pub has_windows: bool,
    /// The windows of soft RoCE have faults that need workarounds (docs/design/0004-rdma.md).
    pub is_soft_roce: bool,
    /// A [`Route::timeout`] below this acts as this. ConnectX's firmware waits at least 537 ms.
    pub timeout_min: u8,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct PortState {
    pub is_active: bool,
    mtu: u8,
    mtu_max: u8,
    pub lid: u16,
    /// Whether the port uses RoCE. Otherwise it uses InfiniBand.
    pub is_ethernet: bool,
}

/// An event of the device that belongs to no work request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AsyncEvent {
    /// The queue pair with this number has failed.
    QueuePair {
        number: u32,
        event: i32,
    },
    /// A queue pair in the error state takes no more buffers from the shared receive queue.
    LastReceive {
        number: u32,
    },
    Port {
        port: u8,
        is_up: bool,
    },
    /// The device has failed, or a queue that all connections share.
    Fatal {
        event: i32,
    },
    /// The port's GID table has changed.
    Gids,
    /// An event that needs no action, such as a change of partition keys.
    Other {
        event: i32,
    },
}

/// An open device with its protection domain.
pub struct Context {
    lib: &'static Verbs,
    raw: *mut sys::ibv_context,
    pd: *mut sys::ibv_pd,
    pub limits: Limits,
    pub port: u8,
    known_port: Cell<PortState>,
    name: String,
}

impl Context {
    pub fn open(name: &str, port: u8) -> Result<Rc<Self>, OpenError> {
        let lib = Verbs::get().ok_or(OpenError::NoLibrary)?;
        let raw = open_device(lib, name)?;
        // SAFETY: `open_device` has returned an open context.
        let pd = unsafe { (lib.ibv_alloc_pd)(raw) };
        if pd.is_null() {
            let e = refused("ibv_alloc_pd");
            // SAFETY: the context is open, nothing has been created from it, and `raw` is not used again.
            unsafe { (lib.ibv_close_device)(raw) };
            return Err(e);
        }
        // From here on, an early return drops `context`, which frees both.
        let mut context = Self {
            lib,
            raw,
            pd,
            limits: Limits::default(),
            port,
            known_port: Cell::default(),
            name: name.to_owned(),
        };
        // SAFETY: the context is open. The attributes consist of integers, for which zero is valid, and have the size
        // of the library's structure.
        let (result, attr) = unsafe {
            let mut attr: sys::ibv_device_attr = std::mem::zeroed();
            ((lib.ibv_query_device)(raw, &mut attr), attr)
        };
        if result != 0 {
            return Err(OpenError::Refused(
                "ibv_query_device",
                io::Error::from_raw_os_error(result.abs()),
            ));
        }
        context.limits = Limits {
            completions: attr.max_cqe.max(1) as u32,
            queue_pairs: attr.max_qp.max(1) as u32,
            has_windows: attr.device_cap_flags & sys::DEVICE_MEM_WINDOW_TYPE_2B != 0
                && INVALIDATING_VENDORS.contains(&attr.vendor_id)
                && (attr.vendor_id != sys::VENDOR_MELLANOX || release::binds_safely()),
            timeout_min: if attr.vendor_id == sys::VENDOR_MELLANOX { 17 } else { 0 },
            is_soft_roce: attr.vendor_id == sys::VENDOR_SOFT_ROCE,
            shared_receives: (attr.max_srq > 0 && attr.vendor_id != sys::VENDOR_BROADCOM)
                .then_some(attr.max_srq_wr.max(1) as u32),
            can_inline: attr.vendor_id != sys::VENDOR_BROADCOM,
            reads_served: attr.max_qp_rd_atom.clamp(1, 255) as u8,
            reads_begun: attr.max_qp_init_rd_atom.clamp(1, 255) as u8,
            can_invalidate: attr.device_cap_flags & sys::DEVICE_MEM_MGT_EXTENSIONS != 0
                && INVALIDATING_VENDORS.contains(&attr.vendor_id),
        };
        // SAFETY: an open context points to its device, which libibverbs keeps until the context is closed.
        if unsafe { (*(*raw).device).transport_type } == sys::TRANSPORT_IWARP {
            return Err(OpenError::Iwarp);
        }
        context.query_port().ok_or(OpenError::NoPort(port))?;
        set_nonblocking(context.async_fd())?;
        Ok(Rc::new(context))
    }

    /// Opens the first device that has `address`, or else the first whose port is active, or else any.
    pub fn choose(address: Option<IpAddr>, port: u8) -> Result<Rc<Self>, OpenError> {
        let names = match Self::open("", port) {
            Err(OpenError::NoDevice(names)) => names,
            other => return other,
        };
        let has_address = |gid: &Gid| address.is_some_and(|address| gid.is_of(address));
        let rank = |opened: &Result<Rc<Self>, OpenError>| match opened {
            Ok(device) if device.gids().iter().any(has_address) => 0,
            Ok(device) if device.known_port().is_active => 1,
            Ok(_) => 2,
            Err(_) => 3,
        };
        let best = names.iter().map(|name| Self::open(name, port)).min_by_key(rank);
        best.unwrap_or(Err(OpenError::NoDevice(names)))
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the result of the last [`Context::query_port`]. The first is part of opening the device.
    pub fn known_port(&self) -> PortState {
        self.known_port.get()
    }

    /// Returns the port's MTU. On RoCE it follows that of the network interface, and no event reports a change.
    pub fn mtu(&self) -> u8 {
        let of_interface = |name| {
            let text = std::fs::read_to_string(format!("/sys/class/net/{name}/mtu")).ok()?;
            text.trim().parse().ok().map(roce_mtu)
        };
        let port = self.known_port();
        self.interface().and_then(of_interface).map_or(port.mtu, |mtu| mtu.min(port.mtu_max))
    }

    /// Asks the driver, which can block: it waits for the firmware, or for the host's lock of all network configuration.
    pub fn query_port(&self) -> Option<PortState> {
        // SAFETY: `self` keeps the context open. The attributes consist of integers, for which zero is valid, and are
        // at least as large as the library's structure.
        let (result, attr) = unsafe {
            let mut attr: sys::ibv_port_attr = std::mem::zeroed();
            ((self.lib.ibv_query_port)(self.raw, self.port, &mut attr), attr)
        };
        let state = (result == 0).then_some(PortState {
            is_active: attr.state == sys::PORT_STATE_ACTIVE,
            mtu: attr.active_mtu.clamp(1, 5) as u8,
            mtu_max: attr.max_mtu.clamp(1, 5) as u8,
            lid: attr.lid,
            is_ethernet: attr.link_layer == sys::LINK_LAYER_ETHERNET,
        });
        state.inspect(|state| self.known_port.set(*state))
    }

    fn gid_at(&self, index: u8) -> Option<[u8; 16]> {
        let mut gid = [0; 16];
        // SAFETY: `self` keeps the context open, and the library writes the 16 bytes of one GID.
        let result =
            unsafe { (self.lib.ibv_query_gid)(self.raw, self.port, index as c_int, &mut gid) };
        (result == 0 && gid != [0; 16]).then_some(gid)
    }

    /// Returns the port's GIDs.
    pub fn gids(&self) -> Vec<Gid> {
        let is_v2 = |index: u8| {
            let file = format!(
                "/sys/class/infiniband/{}/ports/{}/gid_attrs/types/{index}",
                self.name, self.port
            );
            std::fs::read_to_string(file).is_ok_and(|text| text.trim() == "RoCE v2")
        };
        let all = (0..=u8::MAX).filter_map(|index| Some((index, self.gid_at(index)?)));
        all.map(|(index, bytes)| Gid { index, bytes, is_v2: is_v2(index) }).collect()
    }

    /// Returns the network interface of the port's first GID. InfiniBand has none.
    pub fn interface(&self) -> Option<String> {
        let (name, port) = (&self.name, self.port);
        let file = format!("/sys/class/infiniband/{name}/ports/{port}/gid_attrs/ndevs/0");
        let text = std::fs::read_to_string(file).ok()?;
        Some(text.trim().to_owned()).filter(|name| !name.is_empty())
    }

    pub fn async_fd(&self) -> RawFd {
        // SAFETY: `self` keeps the context open.
        unsafe { (*self.raw).async_fd }
    }

    /// Returns the next event, if one is waiting.
    pub fn async_event(&self) -> Option<AsyncEvent> {
        let mut raw = sys::ibv_async_event { element: std::ptr::null_mut(), event_type: 0 };
        // SAFETY: `self` keeps the context open, and the library writes one event to `raw`.
        if unsafe { (self.lib.ibv_get_async_event)(self.raw, &mut raw) } != 0 {
            return None;
        }
        let kind = raw.event_type;
        // SAFETY: this is called only for events of queue pairs, whose element points to one. Destroying a queue pair
        // waits for the acknowledgement, which comes later.
        let number = || unsafe { (*raw.element.cast::<sys::ibv_qp>()).qp_num };
        let found = match kind {
            event::QP_FATAL | event::QP_REQ_ERR | event::QP_ACCESS_ERR | event::PATH_MIG_ERR => {
                AsyncEvent::QueuePair { number: number(), event: kind }
            }
            event::QP_LAST_WQE_REACHED => AsyncEvent::LastReceive { number: number() },
            event::PORT_ACTIVE | event::PORT_ERR => AsyncEvent::Port {
                port: raw.element as usize as u8,
                is_up: kind == event::PORT_ACTIVE,
            },
            event::CQ_ERR | event::SRQ_ERR | event::DEVICE_FATAL => {
                AsyncEvent::Fatal { event: kind }
            }
            event::GID_CHANGE => AsyncEvent::Gids,
            _ => AsyncEvent::Other { event: kind },
        };
        // SAFETY: the library has returned this event, and it is acknowledged only here.
        unsafe { (self.lib.ibv_ack_async_event)(&mut raw) };
        Some(found)
    }

    /// Whether another context belongs to the same device.
    ///
    /// # Safety
    /// `other` is an open context.
    pub unsafe fn is_device_of(&self, other: *mut sys::ibv_context) -> bool {
        // SAFETY: the caller guarantees an open context, which points to its device. A device's name ends with a zero
        // byte.
        let name = unsafe { CStr::from_ptr((*(*other).device).name.as_ptr()) };
        name.to_bytes() == self.name.as_bytes()
    }

    /// Registers memory with the device. `access` has `ACCESS_*` flags.
    ///
    /// # Safety
    /// The `len` bytes from `start` stay allocated until the result is dropped. Otherwise the device, or through a
    /// window a peer, could reach memory that has another owner.
    pub unsafe fn register(
        self: &Rc<Self>,
        start: *mut u8,
        len: usize,
        access: c_int,
    ) -> io::Result<Registered> {
        // Data is used only after its completion, so the order of PCIe writes does not matter. A card may ignore the flag.
        let access = access | sys::ACCESS_RELAXED_ORDERING;
        // SAFETY: `self` keeps the protection domain alive, and the caller guarantees the memory.
        let raw = unsafe {
            (self.lib.ibv_reg_mr_iova2)(self.pd, start.cast::<c_void>(), len, start as u64, access)
        };
        if raw.is_null() {
            return Err(io::Error::last_os_error());
        }
        counters::REGISTERED_BYTES.add(len as i64);
        // SAFETY: `raw` is the region that has just been created, and is not null.
        let lkey = unsafe { (*raw).lkey };
        Ok(Registered { context: self.clone(), raw, len, lkey })
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: both are freed only here. Every region and queue holds a reference to this context, so none is left.
        unsafe {
            (self.lib.ibv_dealloc_pd)(self.pd);
            (self.lib.ibv_close_device)(self.raw);
        }
    }
}

fn open_device(lib: &'static Verbs, name: &str) -> Result<*mut sys::ibv_context, OpenError> {
    let mut count = 0;
    // SAFETY: the library writes one integer to `count`, and returns an array of that many devices, or null.
    let list = unsafe { (lib.ibv_get_device_list)(&mut count) };
    if list.is_null() {
        return Err(OpenError::NoDevice(Vec::new()));
    }
    let mut names = Vec::new();
    let mut opened = None;
    for i in 0..count.max(0) as usize {
        // SAFETY: `i` is below the length of the array, which is freed only after the loop. A device's name ends with a
        // zero byte.
        let (device, found) = unsafe {
            let device = *list.add(i);
            (device, CStr::from_ptr((*device).name.as_ptr()).to_string_lossy().into_owned())
        };
        if found == name {
            // SAFETY: the device is in the array, which has not been freed yet.
            opened = Some(unsafe { (lib.ibv_open_device)(device) });
            break;
        }
        names.push(found);
    }
    let failed = refused("ibv_open_device");
    // SAFETY: the array is freed once and not used again. An open context has its own reference to its device.
    unsafe { (lib.ibv_free_device_list)(list) };
    match opened {
        Some(raw) if !raw.is_null() => Ok(raw),
        Some(_) => Err(failed),
        None => Err(OpenError::NoDevice(names)),
    }
}

/// A memory region. Work requests name it by `lkey`. Peers reach it only through a [`Window`].
pub struct Registered {
    context: Rc<Context>,
    raw: *mut sys::ibv_mr,
    len: usize,
    pub lkey: u32,
}

impl Registered {
    pub(super) fn is_at(&self, context: &Rc<Context>) -> bool {
        Rc::ptr_eq(&self.context, context)
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        // SAFETY: the region is deregistered only here, and `context` keeps its protection domain alive.
        unsafe { (self.context.lib.ibv_dereg_mr)(self.raw) };
        counters::REGISTERED_BYTES.add(-(self.len as i64));
    }
}

/// The queues that a core's connections share: the completion queue with its event channel, and the receive queue if
/// the device can share one.
pub struct Queues {
    context: Rc<Context>,
    channel: *mut sys::ibv_comp_channel,
    cq: *mut sys::ibv_cq,
    srq: *mut sys::ibv_srq,
}

impl Queues {
    /// Creates the queues. The shared receive queue holds `receives` buffers, and is left out if the device has none.
    pub fn new(
        context: &Rc<Context>,
        completions: u32,
        receives: u32,
    ) -> Result<Rc<Self>, OpenError> {
        let lib = context.lib;
        let none = std::ptr::null_mut();
        let mut queues = Self {
            context: context.clone(),
            channel: std::ptr::null_mut(),
            cq: std::ptr::null_mut(),
            srq: std::ptr::null_mut(),
        };
        // SAFETY: `context` keeps the device and its protection domain open. Each pointer is checked for null before it
        // is used, and dropping `queues` frees what has been created. gettid has no arguments.
        unsafe {
            queues.channel = (lib.ibv_create_comp_channel)(context.raw);
            if queues.channel.is_null() {
                return Err(refused("ibv_create_comp_channel"));
            }
            set_nonblocking((*queues.channel).fd)?;
            let entries = completions as c_int;
            // A vector is an interrupt of the card. The thread's ID spreads the cores of all daemons over them.
            let vector = libc::gettid() % (*context.raw).num_comp_vectors.max(1);
            queues.cq = (lib.ibv_create_cq)(context.raw, entries, none, queues.channel, vector);
            if queues.cq.is_null() {
                return Err(refused("ibv_create_cq"));
            }
            if context.limits.shared_receives.is_none() {
                return Ok(Rc::new(queues));
            }
            let mut attr = sys::ibv_srq_init_attr {
                srq_context: none,
                max_wr: receives,
                max_sge: 1,
                srq_limit: 0,
            };
            queues.srq = (lib.ibv_create_srq)(context.pd, &mut attr);
            if queues.srq.is_null() {
                return Err(refused("ibv_create_srq"));
            }
        }
        Ok(Rc::new(queues))
    }

    pub fn fd(&self) -> RawFd {
        // SAFETY: `new` has created the channel, and it is destroyed only when `self` is dropped.
        unsafe { (*self.channel).fd }
    }

    /// Requests an event on the channel for the next completion. Returns false if the device refuses.
    pub fn arm(&self) -> bool {
        // SAFETY: `self` keeps the context and the completion queue alive.
        unsafe { ((*self.context.raw).ops.req_notify_cq)(self.cq, 0) == 0 }
    }

    /// Consumes the events that wait on the channel.
    pub fn clear(&self) {
        let (mut cq, mut context) = (std::ptr::null_mut(), std::ptr::null_mut());
        let lib = self.context.lib;
        // SAFETY: `self` keeps the channel alive, and the library writes one pointer to each variable. `cq` is our
        // queue, the only one on this channel.
        unsafe {
            while (lib.ibv_get_cq_event)(self.channel, &mut cq, &mut context) == 0 {
                (lib.ibv_ack_cq_events)(cq, 1);
            }
        }
    }

    /// Fills `out` with completions, and returns their number. An error means that the queue has failed.
    pub fn poll(&self, out: &mut [sys::ibv_wc]) -> Result<usize, ()> {
        // SAFETY: `self` keeps the context and the completion queue alive, and the provider writes at most `out.len()`
        // entries.
        let count = unsafe {
            ((*self.context.raw).ops.poll_cq)(self.cq, out.len() as c_int, out.as_mut_ptr())
        };
        usize::try_from(count).map_err(drop)
    }

    /// Whether the queue pairs share a receive queue. Otherwise each has its own.
    pub fn shares_receives(&self) -> bool {
        !self.srq.is_null()
    }

    /// Adds a buffer to the shared receive queue.
    ///
    /// # Safety
    /// `span` is registered for local writes. Nothing accesses or frees it until its completion, or until this value is
    /// dropped.
    pub unsafe fn post_receive(&self, id: u64, mut span: sys::ibv_sge) -> io::Result<()> {
        assert!(self.shares_receives(), "the device has no shared receive queue");
        let (mut request, mut bad) = (receive(id, &mut span), std::ptr::null_mut());
        // SAFETY: `self` keeps the context and the queue alive, and the provider copies the request and its span before
        // it returns. The caller guarantees the buffer.
        posted(unsafe { ((*self.context.raw).ops.post_srq_recv)(self.srq, &mut request, &mut bad) })
    }
}

fn receive(id: u64, span: &mut sys::ibv_sge) -> sys::ibv_recv_wr {
    sys::ibv_recv_wr { wr_id: id, next: std::ptr::null_mut(), sg_list: span, num_sge: 1 }
}

impl Drop for Queues {
    fn drop(&mut self) {
        let lib = self.context.lib;
        // SAFETY: each object that is not null is destroyed only here. Every queue pair holds a reference to these
        // queues, so none is left, and `clear` has acknowledged every event that it took.
        unsafe {
            if !self.srq.is_null() {
                (lib.ibv_destroy_srq)(self.srq);
            }
            if !self.cq.is_null() {
                (lib.ibv_destroy_cq)(self.cq);
            }
            if !self.channel.is_null() {
                (lib.ibv_destroy_comp_channel)(self.channel);
            }
        }
    }
}

fn posted(result: c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(result.abs())) }
}

/// The parameters of the path between two queue pairs.
#[derive(Debug, Clone, Copy)]
pub struct Route {
    pub traffic_class: u8,
    /// The path MTU in the numbering of verbs: 1 is 256 bytes, and 5 is 4096.
    pub mtu: u8,
    pub reads: u8,
    /// The retransmission timeout, which is 4.096 us * 2^timeout.
    pub timeout: u8,
    /// Whether this end receives from a shared queue, which rdma_cm reports to the peer.
    pub shares_receives: bool,
    /// How often a message that finds no receive buffer is sent again.
    pub rnr_retries: u8,
}

/// Converts an MTU from the numbering of verbs, 1 to 5, to bytes.
pub fn mtu_bytes(mtu: u8) -> usize {
    128 << mtu
}

/// Returns the largest MTU whose packets fit in an interface's MTU of `bytes`, with the room that Linux leaves for headers.
fn roce_mtu(bytes: usize) -> u8 {
    const HEADER_BYTES: usize = 96;
    (1..=5).rfind(|mtu| mtu_bytes(*mtu) + HEADER_BYTES <= bytes).unwrap_or(1)
}

/// How often a packet is retransmitted before the connection fails. With the default timeout, an unreachable peer is
/// noticed within 0.5 to 2 s, and on ConnectX after 3.1 s. Soft RoCE takes 7 to mean no limit.
pub const RETRIES: u8 = 6;
/// The pause after a message has found no receive buffer (RNR), in the numbering of verbs: 0.64 ms.
pub const RNR_TIMER: u8 = 12;
pub const RNR_RETRIES: u8 = 6;
pub const FOREVER: u8 = 7;

/// A reliable connected (RC) queue pair.
pub struct QueuePair {
    queues: Rc<Queues>,
    raw: *mut sys::ibv_qp,
    pub number: u32,
    inline_bytes: u32,
}

impl QueuePair {
    /// Creates a queue pair for `sends` work requests. Without a shared receive queue, its own holds `receives` buffers.
    pub fn new(queues: &Rc<Queues>, sends: u32, receives: u32) -> io::Result<Self> {
        let context = &queues.context;
        let (max_recv_wr, max_recv_sge) =
            if queues.shares_receives() { (0, 0) } else { (receives, 1) };
        let make = |inline: u32| {
            let mut attr = sys::ibv_qp_init_attr {
                qp_context: std::ptr::null_mut(),
                send_cq: queues.cq,
                recv_cq: queues.cq,
                srq: queues.srq,
                cap: sys::ibv_qp_cap {
                    max_send_wr: sends,
                    max_recv_wr,
                    max_send_sge: 1,
                    max_recv_sge,
                    max_inline_data: inline,
                },
                qp_type: sys::QPT_RC,
                sq_sig_all: 0,
            };
            // SAFETY: `queues` keeps the protection domain and the queues alive, and the result holds a reference to
            // it. A null `srq` asks for a receive queue of its own.
            unsafe { (context.lib.ibv_create_qp)(context.pd, &mut attr) }
        };
        // Devices differ in how many bytes they take inline, and verbs has no query for that.
        let sizes: &[u32] = if context.limits.can_inline { &[220, 64, 0] } else { &[0] };
        for &inline_bytes in sizes {
            let raw = make(inline_bytes);
            if !raw.is_null() {
                counters::QUEUE_PAIRS.add(1);
                // SAFETY: `raw` is the queue pair that has just been created, and is not null.
                let number = unsafe { (*raw).qp_num };
                return Ok(Self { queues: queues.clone(), raw, number, inline_bytes });
            }
        }
        Err(io::Error::last_os_error())
    }

    /// Whether it receives from the shared queue of its core.
    pub fn shares_receives(&self) -> bool {
        self.queues.shares_receives()
    }

    pub fn modify(&self, attr: &mut sys::ibv_qp_attr, mask: c_int) -> io::Result<()> {
        // SAFETY: `self` keeps the queue pair alive, and `attr` has the library's layout and no pointers.
        posted(unsafe { (self.queues.context.lib.ibv_modify_qp)(self.raw, attr, mask) })
    }

    /// Takes a new queue pair to the state INIT, for a set-up without rdma_cm.
    pub fn init(&self) -> io::Result<()> {
        let mut attr = sys::ibv_qp_attr {
            qp_state: sys::QPS_INIT,
            port_num: self.queues.context.port,
            qp_access_flags: sys::ACCESS_REMOTE_READ as u32,
            ..Default::default()
        };
        self.modify(&mut attr, mask::STATE | mask::PKEY_INDEX | mask::PORT | mask::ACCESS_FLAGS)
    }

    /// Makes the queue pair ready to receive from `peer` and to send to it. `packet` is its first sequence number, and
    /// `gid` the index of its source GID.
    pub fn connect(&self, peer: &Place, packet: u32, gid: u8, route: Route) -> io::Result<()> {
        let ah_attr = sys::ibv_ah_attr {
            grh: sys::ibv_global_route {
                dgid: peer.gid,
                flow_label: 0,
                sgid_index: gid,
                hop_limit: 64,
                traffic_class: route.traffic_class,
            },
            dlid: peer.lid,
            is_global: 1,
            port_num: self.queues.context.port,
            ..Default::default()
        };
        let mut attr = sys::ibv_qp_attr {
            qp_state: sys::QPS_RTR,
            path_mtu: route.mtu as c_int,
            dest_qp_num: peer.queue_pair,
            rq_psn: peer.packet,
            max_dest_rd_atomic: route.reads,
            min_rnr_timer: RNR_TIMER,
            ah_attr,
            ..Default::default()
        };
        let receive = mask::STATE
            | mask::AV
            | mask::PATH_MTU
            | mask::DEST_QPN
            | mask::RQ_PSN
            | mask::MAX_DEST_RD_ATOMIC
            | mask::MIN_RNR_TIMER;
        self.modify(&mut attr, receive)?;
        let mut attr = sys::ibv_qp_attr {
            qp_state: sys::QPS_RTS,
            sq_psn: packet,
            timeout: route.timeout,
            retry_cnt: RETRIES,
            rnr_retry: route.rnr_retries,
            max_rd_atomic: route.reads,
            ..Default::default()
        };
        let send = mask::STATE
            | mask::SQ_PSN
            | mask::TIMEOUT
            | mask::RETRY_CNT
            | mask::RNR_RETRY
            | mask::MAX_RD_ATOMIC;
        self.modify(&mut attr, send)
    }

    /// Applies our limits to the attributes that rdma_cm proposes for the states RTR and RTS.
    pub fn tune(attr: &mut sys::ibv_qp_attr, route: Route) {
        attr.max_dest_rd_atomic = route.reads;
        attr.max_rd_atomic = route.reads;
        attr.min_rnr_timer = RNR_TIMER;
        attr.path_mtu = attr.path_mtu.min(route.mtu as c_int);
        attr.rnr_retry = route.rnr_retries;
        attr.retry_cnt = RETRIES;
        attr.timeout = route.timeout;
    }

    /// Puts the queue pair into the error state, which completes all of its work requests with an error.
    pub fn fail(&self) {
        let mut attr = sys::ibv_qp_attr { qp_state: sys::QPS_ERR, ..Default::default() };
        // This fails only if it is in that state already, or if its device is gone.
        let _ = self.modify(&mut attr, mask::STATE);
    }

    /// Adds a buffer to the queue pair's own receive queue, which takes it from the state INIT on.
    ///
    /// # Safety
    /// `span` is registered for local writes. Nothing accesses or frees it until its completion, or until the queue pair
    /// is dropped.
    pub unsafe fn post_receive(&self, id: u64, mut span: sys::ibv_sge) -> io::Result<()> {
        assert!(!self.shares_receives(), "the queue pair has no receive queue of its own");
        let (mut request, mut bad) = (receive(id, &mut span), std::ptr::null_mut());
        // SAFETY: `self` keeps the context and the queue pair alive, and the provider copies the request and its span
        // before it returns. The caller guarantees the buffer.
        posted(unsafe {
            ((*self.queues.context.raw).ops.post_recv)(self.raw, &mut request, &mut bad)
        })
    }

    /// Whether a message of `len` bytes is copied when it is posted, and so needs no registered memory.
    pub fn is_inline(&self, len: u32) -> bool {
        len <= self.inline_bytes
    }

    /// Posts an RDMA WRITE to the peer's address and key, if there is one, and then a SEND that revokes the peer's key
    /// `invalidate`. Only the SEND has a completion, unless the write fails.
    ///
    /// # Safety
    /// An inline message is readable during the call. Every other span is registered with its key, and is neither
    /// changed nor freed until the completion, or until the queue pair is dropped. That also holds after an error,
    /// because the write may have been posted.
    pub unsafe fn write_and_send(
        &self,
        id: u64,
        write: Option<(sys::ibv_sge, (u64, u32))>,
        mut message: sys::ibv_sge,
        invalidate: Option<u32>,
    ) -> io::Result<()> {
        let opcode = if invalidate.is_some() { sys::WR_SEND_WITH_INV } else { sys::WR_SEND };
        let inline = if self.is_inline(message.length) { sys::SEND_INLINE } else { 0 };
        let mut send = request(id, opcode, sys::SEND_SIGNALED | inline, &mut message, (0, 0));
        send.invalidate_rkey = invalidate.unwrap_or(0);
        // SAFETY: the requests and their spans are local variables that outlive the call, and the caller guarantees the
        // memory.
        unsafe {
            let Some((mut data, to)) = write else { return self.post(&mut send) };
            let mut write = request(id, sys::WR_WRITE, 0, &mut data, to);
            write.next = &mut send;
            self.post(&mut write)
        }
    }

    /// Posts an RDMA READ into the `len` bytes at `at`. `from` is the peer's address and key.
    ///
    /// # Safety
    /// The memory is registered with `lkey` for local writes. Nothing accesses or frees it until the completion, or
    /// until the queue pair is dropped.
    pub unsafe fn read(
        &self,
        id: u64,
        at: u64,
        len: u32,
        lkey: u32,
        from: (u64, u32),
    ) -> io::Result<()> {
        let mut span = sys::ibv_sge { addr: at, length: len, lkey };
        // SAFETY: the request and its span outlive the call, and the caller guarantees the memory.
        unsafe { self.post(&mut request(id, sys::WR_READ, sys::SEND_SIGNALED, &mut span, from)) }
    }

    /// Posts a chain of work requests.
    ///
    /// # Safety
    /// The chain and its spans are valid during the call, and the memory that they describe for as long as the device
    /// uses it.
    unsafe fn post(&self, first: &mut sys::ibv_send_wr) -> io::Result<()> {
        let mut bad = std::ptr::null_mut();
        // SAFETY: `self` keeps the context and the queue pair alive, and the caller guarantees the chain.
        posted(unsafe { ((*self.queues.context.raw).ops.post_send)(self.raw, first, &mut bad) })
    }
}

fn request(
    id: u64,
    opcode: c_int,
    flags: u32,
    span: &mut sys::ibv_sge,
    (remote_addr, rkey): (u64, u32),
) -> sys::ibv_send_wr {
    sys::ibv_send_wr {
        wr_id: id,
        next: std::ptr::null_mut(),
        sg_list: span,
        num_sge: 1,
        opcode,
        send_flags: flags,
        invalidate_rkey: 0,
        remote_addr,
        rkey,
        _rest: [0; 3],
        // SAFETY: it consists of integers and raw pointers, for which zero is valid.
        bind_mw: unsafe { std::mem::zeroed() },
    }
}

impl Drop for QueuePair {
    fn drop(&mut self) {
        // SAFETY: the queue pair is destroyed only here. The call waits for its unacknowledged events, and
        // `Context::async_event` acknowledges each before it returns.
        unsafe { (self.queues.context.lib.ibv_destroy_qp)(self.raw) };
        counters::QUEUE_PAIRS.add(-1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mtu_of_roce_leaves_room_for_headers() {
        let mtus = [68, 1119, 1120, 1500, 4191, 4192, 9000].map(|bytes| mtu_bytes(roce_mtu(bytes)));
        assert_eq!(mtus, [256, 512, 1024, 1024, 2048, 4096, 4096]);
    }
}
