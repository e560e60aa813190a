//! Safe wrappers of librdmacm, the RDMA connection manager (rdma_cm).
//!
//! rdma_cm resolves an IP address to a device and a path, and carries the request and the reply that connect two queue
//! pairs. It reports its progress as events on a [`Channel`]. Our queue pairs are created outside it, so this module
//! also takes them through their states.

use super::sys::{self, Cm, mask};
use super::verbs::{Context, FOREVER, QueuePair, RETRIES, RNR_RETRIES, RNR_TIMER, Route};
use libc::c_void;
use std::ffi::CStr;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;

/// The most connection requests that wait at a listener.
const BACKLOG: i32 = 1024;
const RESOLVE_MS: i32 = 1000;

/// An event channel, with a descriptor that does not block. Each of its IDs keeps it alive.
pub struct Channel {
    lib: &'static Cm,
    raw: *mut sys::rdma_event_channel,
}

/// An rdma_cm ID, the counterpart of a socket: one end of a connection, or a listener.
pub struct CmId {
    channel: Arc<Channel>,
    raw: *mut sys::rdma_cm_id,
}

// SAFETY: a channel is a descriptor that belongs to no thread, and it is destroyed once, by the last owner of its
// `Arc`.
unsafe impl Send for Channel {}
// SAFETY: the fields of a channel never change, and librdmacm allows several threads to create IDs and to take events
// at once.
unsafe impl Sync for Channel {}
// SAFETY: an ID belongs to no thread. It is not `Sync`, so only its owner calls the library with it. The thread of its
// old channel may still read its tag for an event, but `migrate` and `drop` wait until that event is acknowledged.
unsafe impl Send for CmId {}

/// A copy of an event of rdma_cm. The original has been acknowledged.
pub struct CmEvent {
    /// The tag of the ID that the event concerns. For a connection request it is the listener's.
    pub tag: u64,
    pub kind: i32,
    pub status: i32,
    /// The private data of the peer's request or reply.
    pub private_data: Vec<u8>,
    /// The RDMA READs that the peer serves at a time.
    pub reads: u8,
    /// The new ID, if the event is a connection request.
    pub request: Option<CmId>,
}

fn done(result: i32) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

impl Channel {
    /// Creates a channel. Returns `None` if librdmacm is not installed.
    pub fn new() -> Option<io::Result<Arc<Self>>> {
        let lib = Cm::get()?;
        // SAFETY: the function has no arguments, and returns a new channel or null.
        let raw = unsafe { (lib.rdma_create_event_channel)() };
        if raw.is_null() {
            return Some(Err(io::Error::last_os_error()));
        }
        let channel = Arc::new(Self { lib, raw });
        // SAFETY: `channel` keeps the descriptor open, and F_SETFL takes only an integer.
        let result = unsafe { libc::fcntl(channel.fd(), libc::F_SETFL, libc::O_NONBLOCK) };
        Some(done(result.min(0)).map(|()| channel))
    }

    pub fn fd(&self) -> RawFd {
        // SAFETY: `raw` is not null, and is destroyed only when `self` is dropped.
        unsafe { (*self.raw).fd }
    }

    /// Returns the next event, if one is waiting.
    pub fn event(self: &Arc<Self>) -> Option<CmEvent> {
        let mut raw = std::ptr::null_mut();
        // SAFETY: `self` keeps the channel alive, and the library writes one pointer to `raw`.
        if unsafe { (self.lib.rdma_get_cm_event)(self.raw, &mut raw) } != 0 {
            return None;
        }
        // SAFETY: the event and its private data are valid until the acknowledgement, which comes last. So are the IDs
        // that it names, because destroying an ID waits for the acknowledgement of its events. Both members of the
        // event's union begin with the private data and their length. The ID of a request is new, so the result is its
        // only owner.
        unsafe {
            let event = &*raw;
            let is_request = event.event == sys::cm_event::CONNECT_REQUEST;
            let owner = if is_request { event.listen_id } else { event.id };
            let conn = event.conn;
            let private_data = if conn.private_data.is_null() {
                Vec::new()
            } else {
                let len = conn.private_data_len as usize;
                std::slice::from_raw_parts(conn.private_data.cast::<u8>(), len).to_vec()
            };
            let found = CmEvent {
                tag: (*owner).context as u64,
                kind: event.event,
                status: event.status,
                private_data,
                reads: conn.initiator_depth,
                request: is_request.then(|| CmId { channel: self.clone(), raw: event.id }),
            };
            (self.lib.rdma_ack_cm_event)(raw);
            Some(found)
        }
    }
}

impl AsRawFd for Channel {
    fn as_raw_fd(&self) -> RawFd {
        self.fd()
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        // SAFETY: the channel is destroyed only here. Every ID holds a reference to it, so none is left.
        unsafe { (self.lib.rdma_destroy_event_channel)(self.raw) }
    }
}

impl CmId {
    /// Creates an ID whose events carry `tag`.
    pub fn new(channel: &Arc<Channel>, tag: u64, traffic_class: u8) -> io::Result<Self> {
        let mut raw = std::ptr::null_mut();
        // SAFETY: `channel` is alive, and the library writes one pointer to `raw`. It stores the tag and never
        // dereferences it.
        done(unsafe {
            let tag = tag as usize as *mut c_void;
            (channel.lib.rdma_create_id)(channel.raw, &mut raw, tag, sys::RDMA_PS_TCP)
        })?;
        let id = Self { channel: channel.clone(), raw };
        if traffic_class != 0 {
            let mut tos = traffic_class;
            // SAFETY: the ID has just been created, and the library reads the one byte of `tos` during the call.
            done(unsafe {
                (channel.lib.rdma_set_option)(
                    id.raw,
                    sys::OPTION_ID,
                    sys::OPTION_ID_TOS,
                    (&raw mut tos).cast(),
                    1,
                )
            })?;
        }
        Ok(id)
    }

    /// Moves the ID, with its pending events, to another channel.
    pub fn migrate(&mut self, channel: &Arc<Channel>) -> io::Result<()> {
        // SAFETY: `self` keeps the ID and its old channel alive, and `channel` the new one. The call waits for
        // unacknowledged events of the ID, and this thread holds none.
        done(unsafe { (self.channel.lib.rdma_migrate_id)(self.raw, channel.raw) })?;
        self.channel = channel.clone();
        Ok(())
    }

    pub fn set_tag(&self, tag: u64) {
        // SAFETY: `self` keeps the ID alive, and the library leaves this field to its user. The only reader is
        // `Channel::event`, and callers set a tag only on the thread that takes the events of the ID's channel.
        unsafe { (*self.raw).context = tag as usize as *mut c_void };
    }

    pub fn listen(&self, addr: SocketAddr) -> io::Result<()> {
        let (mut storage, _) = crate::socket::sockaddr(addr);
        // SAFETY: `self` keeps the ID alive, and `storage` is an IPv4 or IPv6 address that the library copies.
        unsafe {
            done((self.channel.lib.rdma_bind_addr)(self.raw, (&raw mut storage).cast()))?;
            done((self.channel.lib.rdma_listen)(self.raw, BACKLOG))
        }
    }

    pub fn resolve_addr(&self, addr: SocketAddr) -> io::Result<()> {
        let (mut storage, _) = crate::socket::sockaddr(addr);
        let to = (&raw mut storage).cast();
        // SAFETY: `self` keeps the ID alive, and `storage` is an IPv4 or IPv6 address that the library copies. A null
        // source lets it choose one.
        done(unsafe {
            (self.channel.lib.rdma_resolve_addr)(self.raw, std::ptr::null_mut(), to, RESOLVE_MS)
        })
    }

    pub fn resolve_route(&self) -> io::Result<()> {
        // SAFETY: `self` keeps the ID alive.
        done(unsafe { (self.channel.lib.rdma_resolve_route)(self.raw, RESOLVE_MS) })
    }

    /// Whether the ID is bound to the device and the port of `context`.
    pub fn is_on(&self, context: &Context) -> bool {
        // SAFETY: `self` keeps the ID alive. `verbs` is null until the ID is bound, and then an open context that the
        // library keeps as long as the ID.
        unsafe {
            let id = &*self.raw;
            !id.verbs.is_null() && context.is_device_of(id.verbs) && id.port_num == context.port
        }
    }

    fn device(&self) -> Option<&sys::ibv_device> {
        // SAFETY: `verbs` is null, or an open device that the library keeps as long as the ID.
        unsafe { (*self.raw).verbs.as_ref().map(|verbs| &*verbs.device) }
    }

    /// The name of its device and the number of its port, if it is bound to one.
    pub fn port(&self) -> Option<(String, u8)> {
        let device = self.device()?;
        // SAFETY: a device's name ends with a zero byte, and `self` keeps the ID alive.
        let (name, port) = unsafe { (CStr::from_ptr(device.name.as_ptr()), (*self.raw).port_num) };
        Some((name.to_string_lossy().into_owned(), port))
    }

    pub fn is_iwarp(&self) -> bool {
        self.device().is_some_and(|device| device.transport_type == sys::TRANSPORT_IWARP)
    }

    /// The attributes with which a queue pair enters `state`, and their mask.
    fn attributes(&self, state: i32) -> io::Result<(sys::ibv_qp_attr, i32)> {
        let mut attr = sys::ibv_qp_attr { qp_state: state, ..Default::default() };
        let mut bits = 0;
        // SAFETY: `self` keeps the ID alive, and the library writes only to `attr` and `bits`, which have its layouts.
        done(unsafe { (self.channel.lib.rdma_init_qp_attr)(self.raw, &mut attr, &mut bits) })?;
        Ok((attr, bits))
    }

    fn step(&self, pair: &QueuePair, state: i32, route: Route) -> io::Result<()> {
        let (mut attr, mut bits) = self.attributes(state)?;
        if state == sys::QPS_INIT {
            attr.qp_access_flags = sys::ACCESS_REMOTE_READ as u32;
            bits |= mask::ACCESS_FLAGS;
        } else {
            QueuePair::tune(&mut attr, route);
        }
        pair.modify(&mut attr, bits)
    }

    /// Takes a new queue pair to the state INIT.
    pub fn init(&self, pair: &QueuePair, route: Route) -> io::Result<()> {
        self.step(pair, sys::QPS_INIT, route)
    }

    /// Makes a queue pair ready to receive and to send. The peer's request or reply must have arrived.
    pub fn ready(&self, pair: &QueuePair, route: Route) -> io::Result<()> {
        self.step(pair, sys::QPS_RTR, route)?;
        self.step(pair, sys::QPS_RTS, route)
    }

    fn param(queue_pair: u32, private_data: &[u8], route: Route) -> sys::rdma_conn_param {
        sys::rdma_conn_param {
            private_data: private_data.as_ptr().cast(),
            private_data_len: private_data.len() as u8,
            responder_resources: route.reads,
            initiator_depth: route.reads,
            flow_control: 1,
            retry_count: RETRIES,
            rnr_retry_count: RNR_RETRIES,
            srq: route.shares_receives.into(),
            qp_num: queue_pair,
        }
    }

    pub fn connect(&self, queue_pair: u32, data: &[u8], route: Route) -> io::Result<()> {
        let mut param = Self::param(queue_pair, data, route);
        // SAFETY: `self` keeps the ID alive. `param` points to `data`, which the library copies during the call.
        done(unsafe { (self.channel.lib.rdma_connect)(self.raw, &mut param) })
    }

    pub fn accept(&self, queue_pair: u32, data: &[u8], route: Route) -> io::Result<()> {
        let mut param = Self::param(queue_pair, data, route);
        // SAFETY: `self` keeps the ID alive. `param` points to `data`, which the library copies during the call.
        done(unsafe { (self.channel.lib.rdma_accept)(self.raw, &mut param) })
    }

    /// Returns the path MTU in the peer's request, in the numbering of verbs. For RoCE it is that of the peer's interface.
    pub fn requested_mtu(&self) -> io::Result<u8> {
        Ok(self.attributes(sys::QPS_RTR)?.0.path_mtu.clamp(1, 5) as u8)
    }

    /// Readies a queue pair with the peer's timeouts. It starts `reads` RDMA READs at a time, and allows no remote access.
    pub fn ready_as_reader(&self, pair: &QueuePair, reads: u8) -> io::Result<()> {
        for state in [sys::QPS_INIT, sys::QPS_RTR, sys::QPS_RTS] {
            let (mut attr, bits) = self.attributes(state)?;
            (attr.qp_access_flags, attr.max_dest_rd_atomic) = (0, 0);
            (attr.max_rd_atomic, attr.min_rnr_timer) = (reads, RNR_TIMER);
            pair.modify(&mut attr, bits)?;
        }
        Ok(())
    }

    /// Accepts the peer's request after [`CmId::ready_as_reader`].
    pub fn accept_as_reader(&self, pair: &QueuePair, data: &[u8], reads: u8) -> io::Result<()> {
        let mut param = sys::rdma_conn_param {
            private_data: data.as_ptr().cast(),
            private_data_len: data.len() as u8,
            responder_resources: 0,
            initiator_depth: reads,
            flow_control: 1,
            retry_count: 0,
            rnr_retry_count: FOREVER,
            srq: pair.shares_receives().into(),
            qp_num: pair.number,
        };
        // SAFETY: `self` keeps the ID alive. `param` points to `data`, which the library copies during the call.
        done(unsafe { (self.channel.lib.rdma_accept)(self.raw, &mut param) })
    }

    /// Sends the confirmation that ends the handshake on the connecting side.
    pub fn establish(&self) -> io::Result<()> {
        // SAFETY: `self` keeps the ID alive.
        done(unsafe { (self.channel.lib.rdma_establish)(self.raw) })
    }

    /// Tells rdma_cm that a message has arrived from the peer. That establishes the connection even if the peer's
    /// confirmation, a datagram, was lost.
    pub fn confirm(&self) {
        // SAFETY: `self` keeps the ID alive. The call fails harmlessly if the confirmation came first.
        unsafe { (self.channel.lib.rdma_notify)(self.raw, sys::event::COMM_EST) };
    }

    pub fn reject(&self) {
        self.reject_with(&[]);
    }

    pub fn reject_with(&self, data: &[u8]) {
        // SAFETY: `self` keeps the ID alive, and the library copies `data` during the call. If that fails, destroying
        // the ID rejects the peer.
        unsafe { (self.channel.lib.rdma_reject)(self.raw, data.as_ptr().cast(), data.len() as u8) };
    }

    pub fn disconnect(&self) {
        // SAFETY: `self` keeps the ID alive. The call fails harmlessly if the peer has disconnected first.
        unsafe { (self.channel.lib.rdma_disconnect)(self.raw) };
    }

    /// Returns the local address and the peer's.
    pub fn addrs(&self) -> (SocketAddr, SocketAddr) {
        // SAFETY: `self` keeps the ID alive. Both fields are initialised: they are zero until the library fills them
        // in.
        unsafe { (address(&(*self.raw).src_addr), address(&(*self.raw).dst_addr)) }
    }
}

fn address(storage: &libc::sockaddr_storage) -> SocketAddr {
    let at = &raw const *storage;
    // SAFETY: `sockaddr_storage` has the size and the alignment of every kind of address, and any bytes are a valid
    // value of either structure.
    unsafe {
        match i32::from(storage.ss_family) {
            libc::AF_INET => {
                let a = &*at.cast::<libc::sockaddr_in>();
                let ip = Ipv4Addr::from(u32::from_be(a.sin_addr.s_addr));
                SocketAddr::new(IpAddr::V4(ip), u16::from_be(a.sin_port))
            }
            libc::AF_INET6 => {
                let a = &*at.cast::<libc::sockaddr_in6>();
                let ip = Ipv6Addr::from(a.sin6_addr.s6_addr);
                SocketAddr::new(IpAddr::V6(ip), u16::from_be(a.sin6_port))
            }
            _ => SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0),
        }
    }
}

impl Drop for CmId {
    fn drop(&mut self) {
        // SAFETY: the ID is destroyed only here. The call waits for its unacknowledged events, and `Channel::event`
        // acknowledges each before it returns.
        unsafe { (self.channel.lib.rdma_destroy_id)(self.raw) };
    }
}
