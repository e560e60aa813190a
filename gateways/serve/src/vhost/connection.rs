//! The connection to a virtual machine monitor: one thread that serves its messages.
//!
//! The crate `vhost` parses the messages. The event loop of `vhost-user-backend` is not used, because it is limited to
//! 64 queues and supports neither in-flight tracking nor configuration changes.

use super::device::{self, Event, Memory, RING_MAX, Ring};
use super::dirty_log::DirtyLog;
use super::inflight::{self, Record};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, mpsc as replies};
use tokio::sync::mpsc;
use vhost::VhostUserMemoryRegionBase;
use vhost::vhost_user::message::{
    FrontendReq, VhostTransferStateDirection, VhostTransferStatePhase, VhostUserConfigFlags,
    VhostUserHeaderFlag, VhostUserInflight, VhostUserLog, VhostUserMemoryRegion,
    VhostUserProtocolFeatures, VhostUserShMemConfig, VhostUserSharedMsg,
    VhostUserSingleMemoryRegion, VhostUserVirtioFeatures, VhostUserVringAddrFlags,
    VhostUserVringState,
};
use vhost::vhost_user::{
    BackendReqHandler, Error, GpuBackend, Result, VhostUserBackendReqHandlerMut,
};
use vhost_user_backend::VringT;
use virtio_bindings::virtio_ring::VIRTIO_RING_F_EVENT_IDX;
use virtio_queue::QueueT;
use vm_memory::{GuestAddress, GuestAddressSpace, GuestMemoryMmap, GuestRegionMmap};
use vmm_sys_util::sock_ctrl_msg::ScmSocket;

/// The limit of memory regions that KVM has.
const REGIONS_MAX: u64 = 509;
/// It is beyond the end of a block device's configuration.
const MMIO_CONFIG: u32 = 0x100;
const UNSUPPORTED: Error = Error::InvalidOperation("not supported");

/// Serves a monitor until it disconnects.
pub fn serve(socket: UnixStream, device: Device) -> Result<()> {
    let device = Arc::new(Mutex::new(device));
    let locked = || device.lock().expect("only this thread uses it");
    let stream = socket.try_clone().map_err(Error::SocketError)?;
    let mut messages = BackendReqHandler::from_stream(stream, device.clone());
    loop {
        match receive_channel(&socket) {
            Ok(Some(channel)) => locked().send(Event::Channel(channel)),
            Ok(None) => messages.handle_request()?,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(Error::SocketError(e)),
        }
    }
}

/// Receives the next message if it carries the channel for requests to the monitor. `vhost` would keep the channel to
/// itself, and cannot send a configuration change on it.
fn receive_channel(mut socket: &UnixStream) -> io::Result<Option<UnixStream>> {
    let request = u32::from(FrontendReq::SET_BACKEND_REQ_FD);
    let mut header = [0; 12];
    let len = runtime::unix::peek(socket, &mut header)?;
    let field = |at: usize| u32::from_ne_bytes(header[at..at + 4].try_into().expect("four bytes"));
    if len != header.len() || field(0) != request || field(8) != 0 {
        return Ok(None);
    }
    let needs_reply = field(4) & VhostUserHeaderFlag::NEED_REPLY.bits() != 0;
    let (_, file) = socket.recv_with_fd(&mut header)?;
    let channel = UnixStream::from(OwnedFd::from(file.ok_or(io::ErrorKind::InvalidData)?));
    channel.set_nonblocking(true)?;
    if needs_reply {
        // Version 1 of the protocol, and eight bytes of zeros for success.
        let reply = [request, 1 | VhostUserHeaderFlag::REPLY.bits(), 8, 0, 0];
        socket.write_all(reply.map(u32::to_ne_bytes).as_flattened())?;
    }
    Ok(Some(channel))
}

/// What a monitor has set up.
pub struct Device {
    features: u64,
    memory: Memory,
    log: Arc<DirtyLog>,
    /// Where the monitor has the guest's memory: it names rings by its own addresses.
    regions: Vec<VhostUserMemoryRegion>,
    rings: Vec<Ring>,
    events: mpsc::Sender<Event>,
}

impl Device {
    pub fn new(
        is_read_only: bool,
        queues: u16,
        memory: Memory,
        log: Arc<DirtyLog>,
        events: mpsc::Sender<Event>,
    ) -> io::Result<Self> {
        let ring = |_| Ring::new(memory.clone(), RING_MAX as u16).map_err(io::Error::other);
        let rings = (0..queues).map(ring).collect::<io::Result<_>>()?;
        let features = device::features(is_read_only);
        Ok(Self { features, memory, log, regions: Vec::new(), rings, events })
    }

    fn send(&self, event: Event) {
        // Without the client's thread the program ends.
        let _ = self.events.blocking_send(event);
    }

    fn ask<T>(&self, question: impl FnOnce(replies::Sender<T>) -> Event) -> Result<T> {
        let (reply, answer) = replies::channel();
        self.send(question(reply));
        answer.recv().map_err(|_| Error::BackendInternalError)
    }

    fn ring(&self, queue: impl Into<u32>) -> Result<&Ring> {
        self.rings.get(queue.into() as usize).ok_or(Error::InvalidParam)
    }

    /// Has the client's thread look for requests, if the ring is started.
    fn poll(&self, queue: u32) -> Result<()> {
        let ring = self.ring(queue)?;
        let is_started = ring.get_ref().get_queue().ready();
        if is_started {
            self.send(Event::Kick { queue: queue as usize, ring: ring.clone() });
        }
        Ok(())
    }

    fn replace_kick(&self, queue: u32, eventfd: Option<File>) -> Result<()> {
        let ring = self.ring(queue)?.clone();
        self.send(Event::Kicker { queue: queue as usize, ring, eventfd });
        Ok(())
    }

    fn guest_address(&self, address: u64) -> Result<u64> {
        let within = |region: &VhostUserMemoryRegion| {
            let offset = address.checked_sub(region.user_addr)?;
            (offset < region.memory_size).then(|| region.guest_phys_addr.checked_add(offset))?
        };
        self.regions.iter().find_map(within).ok_or(Error::InvalidParam)
    }

    fn replace_memory(&self, memory: GuestMemoryMmap) {
        self.memory.lock().expect("only this thread locks it").replace(memory);
    }
}

fn map(region: &VhostUserMemoryRegion, file: File) -> Result<GuestRegionMmap> {
    let address = GuestAddress(region.guest_phys_addr);
    GuestRegionMmap::new(region.mmap_region(file)?, address).ok_or(Error::InvalidParam)
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::ReqHandlerError(io::Error::other(error))
}

impl VhostUserBackendReqHandlerMut for Device {
    fn set_owner(&mut self) -> Result<()> {
        Ok(())
    }

    fn reset_owner(&mut self) -> Result<()> {
        Ok(())
    }

    fn get_features(&mut self) -> Result<u64> {
        Ok(self.features)
    }

    fn set_features(&mut self, features: u64) -> Result<()> {
        if features & !self.features != 0 {
            return Err(Error::InvalidParam);
        }
        self.log.switch(features & VhostUserVirtioFeatures::LOG_ALL.bits() != 0);
        for ring in &self.rings {
            ring.set_queue_event_idx(features & 1 << VIRTIO_RING_F_EVENT_IDX != 0);
            // Without protocol features there is no message that enables a ring.
            if features & VhostUserVirtioFeatures::PROTOCOL_FEATURES.bits() == 0 {
                ring.set_enabled(true);
            }
        }
        Ok(())
    }

    fn get_protocol_features(&mut self) -> Result<VhostUserProtocolFeatures> {
        Ok(VhostUserProtocolFeatures::CONFIG
            | VhostUserProtocolFeatures::MQ
            | VhostUserProtocolFeatures::LOG_SHMFD
            | VhostUserProtocolFeatures::REPLY_ACK
            | VhostUserProtocolFeatures::CONFIGURE_MEM_SLOTS
            | VhostUserProtocolFeatures::BACKEND_REQ
            | VhostUserProtocolFeatures::INFLIGHT_SHMFD)
    }

    fn set_protocol_features(&mut self, _features: u64) -> Result<()> {
        Ok(())
    }

    fn get_queue_num(&mut self) -> Result<u64> {
        Ok(self.rings.len() as u64)
    }

    /// Fields that are not known are zeros.
    fn get_config(&mut self, offset: u32, size: u32, _: VhostUserConfigFlags) -> Result<Vec<u8>> {
        let config = device::configuration(self.ask(Event::Size)?, self.rings.len() as u16);
        // cloud-hypervisor before 51 names the place that the configuration has among virtio-mmio's
        // registers.
        let offset = offset.checked_sub(MMIO_CONFIG).unwrap_or(offset);
        let known = config.into_iter().chain(std::iter::repeat(0));
        Ok(known.skip(offset as usize).take(size as usize).collect())
    }

    fn set_config(&mut self, _offset: u32, _data: &[u8], _: VhostUserConfigFlags) -> Result<()> {
        Ok(())
    }

    fn get_max_mem_slots(&mut self) -> Result<u64> {
        Ok(REGIONS_MAX)
    }

    fn set_mem_table(
        &mut self,
        regions: &[VhostUserMemoryRegion],
        files: Vec<File>,
        _postcopy: Option<bool>,
    ) -> Result<Option<Vec<VhostUserMemoryRegionBase>>> {
        let mut memory = GuestMemoryMmap::new();
        for (region, file) in regions.iter().zip(files) {
            memory = memory.insert_region(Arc::new(map(region, file)?)).map_err(failed)?;
        }
        self.replace_memory(memory);
        self.regions = regions.to_vec();
        Ok(None)
    }

    fn add_mem_region(
        &mut self,
        region: &VhostUserSingleMemoryRegion,
        file: File,
        _postcopy: Option<bool>,
    ) -> Result<Option<VhostUserMemoryRegionBase>> {
        let memory = self.memory.memory().insert_region(Arc::new(map(region, file)?));
        self.replace_memory(memory.map_err(failed)?);
        self.regions.push(**region);
        Ok(None)
    }

    fn remove_mem_region(&mut self, region: &VhostUserSingleMemoryRegion) -> Result<()> {
        let (address, size) = (region.guest_phys_addr, region.memory_size);
        let removed = self.memory.memory().remove_region(GuestAddress(address), size);
        self.replace_memory(removed.map_err(failed)?.0);
        self.regions.retain(|other| { other.guest_phys_addr } != address);
        Ok(())
    }

    fn get_inflight_fd(&mut self, shape: &VhostUserInflight) -> Result<(VhostUserInflight, File)> {
        let size = inflight::size_bytes(shape) as u64;
        let shape = VhostUserInflight::new(size, 0, shape.num_queues, shape.queue_size);
        Ok((shape, runtime::unix::memory_file(size).map_err(Error::ReqHandlerError)?))
    }

    fn set_inflight_fd(&mut self, shape: &VhostUserInflight, file: File) -> Result<()> {
        let records = Record::map(shape, file).map_err(Error::ReqHandlerError)?;
        self.send(Event::Records(records.into_iter().map(Some).collect()));
        Ok(())
    }

    /// If logging is on already, the device has restarted during a migration. Pages may have been written while there was
    /// no log, also by a server that has died, so all count as dirty.
    fn set_log_base(&mut self, place: &VhostUserLog, file: File) -> Result<()> {
        self.log.replace(place, file).map_err(Error::ReqHandlerError)?;
        for region in &self.regions {
            self.log.mark(region.guest_phys_addr, region.memory_size);
        }
        Ok(())
    }

    fn set_vring_num(&mut self, queue: u32, size: u32) -> Result<()> {
        let size = u16::try_from(size).map_err(failed)?;
        self.ring(queue)?.get_mut().get_queue_mut().try_set_size(size).map_err(failed)
    }

    /// A migration sends this for a running ring, so no request may complete between its steps. Without an IOMMU, the used
    /// ring's address in the dirty log is its guest physical address.
    fn set_vring_addr(
        &mut self,
        queue: u32,
        _flags: VhostUserVringAddrFlags,
        descriptors: u64,
        used: u64,
        available: u64,
        _log: u64,
    ) -> Result<()> {
        let mut ring = self.ring(queue)?.get_mut();
        let [descriptors, used, available] =
            [descriptors, used, available].map(|address| self.guest_address(address));
        ring.set_queue_info(descriptors?, available?, used?).map_err(failed)?;
        let next_used = ring.get_queue().used_idx(&*self.memory.memory(), Ordering::Relaxed);
        ring.get_queue_mut().set_next_used(next_used.map_err(failed)?.0);
        Ok(())
    }

    fn set_vring_base(&mut self, queue: u32, base: u32) -> Result<()> {
        self.ring(queue)?.set_queue_next_avail(base as u16);
        Ok(())
    }

    /// Stops the ring, after its requests have completed.
    fn get_vring_base(&mut self, queue: u32) -> Result<VhostUserVringState> {
        let ring = self.ring(queue)?;
        ring.set_queue_ready(false);
        self.replace_kick(queue, None)?;
        self.ask(|done| Event::Stop { queue: queue as usize, done })?;
        ring.set_call(None);
        Ok(VhostUserVringState::new(queue, ring.queue_next_avail().into()))
    }

    /// Starts the ring. It is polled at once, because an earlier server may have consumed the guest's last kick.
    fn set_vring_kick(&mut self, queue: u8, kick: Option<File>) -> Result<()> {
        self.replace_kick(queue.into(), kick)?;
        self.ring(queue)?.set_queue_ready(true);
        self.poll(queue.into())
    }

    /// The guest is interrupted once, because requests may have completed while there was no way to tell it.
    fn set_vring_call(&mut self, queue: u8, call: Option<File>) -> Result<()> {
        let ring = self.ring(queue)?;
        ring.set_call(call);
        let is_started = ring.get_ref().get_queue().ready();
        if is_started { ring.signal_used_queue().map_err(Error::ReqHandlerError) } else { Ok(()) }
    }

    fn set_vring_err(&mut self, queue: u8, _err: Option<File>) -> Result<()> {
        self.ring(queue).map(drop)
    }

    fn set_vring_enable(&mut self, queue: u32, enable: bool) -> Result<()> {
        self.ring(queue)?.set_enabled(enable);
        self.poll(queue)
    }

    fn reset_device(&mut self) -> Result<()> {
        Err(UNSUPPORTED)
    }

    fn set_gpu_socket(&mut self, _: GpuBackend) -> Result<()> {
        Err(UNSUPPORTED)
    }

    fn get_shared_object(&mut self, _: VhostUserSharedMsg) -> Result<File> {
        Err(UNSUPPORTED)
    }

    fn set_device_state_fd(
        &mut self,
        _: VhostTransferStateDirection,
        _: VhostTransferStatePhase,
        _: File,
    ) -> Result<Option<File>> {
        Err(UNSUPPORTED)
    }

    fn check_device_state(&mut self) -> Result<()> {
        Err(UNSUPPORTED)
    }

    fn get_shmem_config(&mut self) -> Result<VhostUserShMemConfig> {
        Err(UNSUPPORTED)
    }
}
