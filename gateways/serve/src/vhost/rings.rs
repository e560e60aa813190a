//! The rings of one machine that one thread serves: requests are taken out, run side by side, and given back in the order in which they end.

use super::device::{Event, Memory, RING_MAX, Ring};
use super::dirty_log::DirtyLog;
use super::inflight::Record;
use super::request::{Chain, Target};
use crate::export::Export;
use runtime::unix::Doorbell;
use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, spawn_local};
use vhost::vhost_user::message::BackendReq;
use vhost_user_backend::{VringState, VringT};
use virtio_queue::{QueueOwnedT, QueueT};
use vm_memory::{
    Address, Bytes, GuestAddress, GuestAddressSpace, GuestMemoryBackend, GuestRegionMmap,
};

/// Requests of one queue that are under way: a full ring, and one that is given back but still has to tell the guest.
const UNDER_WAY_MAX: usize = RING_MAX + 1;

pub struct Rings {
    target: Target,
    memory: Memory,
    log: Arc<DirtyLog>,
    queues: Vec<Queue>,
    channel: RefCell<Option<UnixStream>>,
    reported_size: Cell<Option<u64>>,
    busy_poll: Duration,
}

struct Queue {
    /// Each request that is under way has one.
    slots: Arc<Semaphore>,
    /// A request is about to tell the guest of all that were given back.
    is_telling: Cell<bool>,
    /// `None` if the monitor does not track requests in flight.
    record: RefCell<Option<Record>>,
    /// The record was consulted since the ring was started.
    is_recovered: Cell<bool>,
    /// The task that waits for the guest's kicks.
    watcher: Cell<Option<AbortHandle>>,
}

impl Rings {
    pub fn new(
        export: &Export,
        queues: u16,
        memory: Memory,
        log: Arc<DirtyLog>,
        busy_poll: Duration,
    ) -> Self {
        let queue = |_| Queue {
            slots: Arc::new(Semaphore::new(UNDER_WAY_MAX)),
            is_telling: Cell::new(false),
            record: RefCell::new(None),
            is_recovered: Cell::new(false),
            watcher: Cell::new(None),
        };
        let queues = (0..queues).map(queue).collect();
        Self {
            target: Target::new(export),
            memory,
            log,
            queues,
            channel: RefCell::new(None),
            reported_size: Cell::new(None),
            busy_poll,
        }
    }

    pub fn handle(self: &Rc<Self>, event: Event) {
        match event {
            Event::Kick { queue, ring } => self.take(queue, &ring),
            Event::Kicker { queue, ring, eventfd } => {
                let watch = |eventfd| spawn_local(self.clone().watch(queue, ring, eventfd));
                self.queues[queue].replace_watcher(eventfd.map(|fd| watch(fd).abort_handle()));
            }
            Event::Stop { queue, done } => {
                let rings = self.clone();
                spawn_local(async move {
                    rings.queues[queue].idle().await;
                    rings.queues[queue].is_recovered.set(false);
                    let _ = done.send(());
                });
            }
            Event::Records(records) => {
                let mut records = records.into_iter();
                self.queues
                    .iter()
                    .for_each(|queue| *queue.record.borrow_mut() = records.next().flatten());
            }
            Event::Channel(channel) => *self.channel.borrow_mut() = Some(channel),
            Event::Size(reply) => {
                let rings = self.clone();
                spawn_local(async move {
                    match rings.target.export.size().await {
                        Ok(size) => {
                            rings.reported_size.set(Some(size));
                            let _ = reply.send(size);
                        }
                        Err(error) => runtime::reportln!("kermes: the size of the image: {error}"),
                    }
                });
            }
        }
    }

    /// The size that the monitor has last read on this connection.
    pub fn reported_size(&self) -> Option<u64> {
        self.reported_size.get()
    }

    /// Tells the monitor to read the configuration again. It then interrupts the guest, which sees the new capacity.
    pub fn announce_resize(&self) {
        // Version 1 of the protocol, without a payload or a reply.
        let header = [u32::from(BackendReq::CONFIG_CHANGE_MSG), 1, 0].map(u32::to_ne_bytes);
        let mut channel = self.channel.borrow_mut();
        let sent = channel.as_mut().map(|channel| channel.write_all(header.as_flattened()));
        // A full channel has this message already.
        if let Some(Err(e)) = sent
            && e.kind() != ErrorKind::WouldBlock
        {
            runtime::reportln!("kermes: the virtual machine is not notified of resizes: {e}");
            *channel = None;
        }
    }

    /// Starts the requests again that an earlier server took from the ring and did not complete.
    fn recover(self: &Rc<Self>, queue: usize, ring: &Ring, state: &mut VringState<Memory>) {
        let used = state.get_queue().next_used();
        let record = self.queues[queue].record.borrow();
        let Some(heads) = record.as_ref().and_then(|record| record.recover(used)) else { return };
        // The monitor only knows how many requests were completed.
        state.get_queue_mut().set_next_avail(used.wrapping_add(heads.len() as u16));
        let chains = self.chains(state.get_queue(), &heads).unwrap_or_default();
        if chains.len() != heads.len() {
            runtime::reportln!(
                "kermes: the requests in flight in queue {queue} cannot be recovered"
            );
        }
        for chain in chains {
            let Ok(slot) = self.queues[queue].slots.clone().try_acquire_owned() else { break };
            spawn_local(self.clone().run(queue, ring.clone(), chain, slot));
        }
        // The earlier server may have died between completing a request and interrupting the guest.
        let _ = state.signal_used_queue();
    }

    /// The descriptor chains of `queue` that begin at `heads`. `virtio-queue` makes chains only from an available ring,
    /// so this puts the heads in a private one beyond the end of the guest's memory.
    fn chains(&self, queue: &virtio_queue::Queue, heads: &[u16]) -> Option<Vec<Chain>> {
        let guest = self.memory.memory();
        let start =
            GuestAddress(guest.last_addr().0.checked_add(1)?.checked_next_multiple_of(4096)?);
        let region = GuestRegionMmap::from_range(start, 4 * RING_MAX, None).ok()?;
        let memory = Memory::new(guest.insert_region(Arc::new(region)).ok()?).memory();
        // The ring's flags, its index, and its entries.
        for (at, field) in (0..).zip([0, heads.len() as u16].iter().chain(heads)) {
            memory.write_obj(field.to_le(), start.checked_add(2 * at)?).ok()?;
        }
        let mut private = virtio_queue::Queue::new(queue.size()).ok()?;
        private.try_set_desc_table_address(GuestAddress(queue.desc_table())).ok()?;
        private.try_set_avail_ring_address(start).ok()?;
        private.set_ready(true);
        Some(private.iter(memory).ok()?.collect())
    }

    /// Waits until none of the machine's requests is under way.
    pub async fn idle(&self) {
        for queue in &self.queues {
            queue.idle().await;
        }
    }

    /// Takes no more requests from a machine that is gone.
    pub fn stop_watching(&self) {
        self.queues.iter().for_each(|queue| queue.replace_watcher(None));
    }

    /// Serves a ring whenever the guest kicks it, and polls it while it is busy.
    async fn watch(self: Rc<Self>, queue: usize, ring: Ring, eventfd: File) {
        let doorbell = match Doorbell::new(eventfd) {
            Ok(doorbell) => doorbell,
            Err(e) => {
                return runtime::reportln!(
                    "kermes: the kicks of queue {queue} cannot be received: {e}"
                );
            }
        };
        while doorbell.rung().await {
            let mut busy_at = Instant::now();
            while busy_at.elapsed() < self.busy_poll {
                if self.take_available(queue, &ring, &mut ring.get_mut()) > 0 {
                    busy_at = Instant::now();
                }
                tokio::task::yield_now().await;
            }
            self.take(queue, &ring);
        }
    }

    /// Starts all requests that are in the ring, and asks the guest for a kick with its next one.
    fn take(self: &Rc<Self>, queue: usize, ring: &Ring) {
        let mut state = ring.get_mut();
        let mut is_first = true;
        while is_started(&state) {
            let taken = self.take_available(queue, ring, &mut state);
            let has_more = state.enable_notification().unwrap_or(false);
            self.log.mark_used_ring(state.get_queue());
            // A ring with more, of which none can be taken, has an index that makes no sense.
            if !has_more || taken == 0 && !is_first {
                return;
            }
            is_first = false;
        }
    }

    /// Starts the requests that are in the ring, and returns their number. It leaves the guest's kicks off.
    fn take_available(
        self: &Rc<Self>,
        queue: usize,
        ring: &Ring,
        state: &mut VringState<Memory>,
    ) -> usize {
        if !is_started(state) {
            return 0;
        }
        if !self.queues[queue].is_recovered.replace(true) {
            self.recover(queue, ring, state);
        }
        // Kicks cost the guest an exit. Errors show below, as an empty ring.
        let _ = state.disable_notification();
        let mut taken = 0;
        while let Ok(slot) = self.queues[queue].slots.clone().try_acquire_owned()
            && let Some(chain) = state.get_queue_mut().pop_descriptor_chain(self.memory.memory())
        {
            self.queues[queue].note(|record| record.taken(chain.head_index()));
            spawn_local(self.clone().run(queue, ring.clone(), chain, slot));
            taken += 1;
        }
        taken
    }

    async fn run(
        self: Rc<Self>,
        queue: usize,
        ring: Ring,
        chain: Chain,
        slot: OwnedSemaphorePermit,
    ) {
        let head = chain.head_index();
        let written = self.target.run(&chain).await;
        // What the guest named as a request may be none: there is nothing to give back then.
        let is_returned = {
            let mut state = ring.get_mut();
            self.log.mark_buffers(chain);
            self.queues[queue].note(|record| record.completing(head));
            let added = state.add_used(head, written);
            self.log.mark_used_ring(state.get_queue());
            self.queues[queue].note(|record| record.completed(head, state.get_queue().next_used()));
            added.is_ok()
        };
        if is_returned {
            self.queues[queue].tell(&ring).await;
        }
        drop(slot);
    }
}

fn is_started(state: &VringState<Memory>) -> bool {
    state.is_enabled() && state.get_queue().ready()
}

impl Queue {
    fn replace_watcher(&self, new: Option<AbortHandle>) {
        if let Some(old) = self.watcher.replace(new) {
            old.abort();
        }
    }

    fn note(&self, change: impl FnOnce(&Record)) {
        if let Some(record) = &*self.record.borrow() {
            change(record);
        }
    }

    async fn idle(&self) {
        let all = self.slots.acquire_many(UNDER_WAY_MAX as u32).await;
        drop(all.expect("it is never closed"));
    }

    /// Tells the guest that requests were given back: once for all that end in this turn of the client's thread.
    async fn tell(&self, ring: &Ring) {
        if self.is_telling.replace(true) {
            return;
        }
        tokio::task::yield_now().await;
        self.is_telling.set(false);
        let mut state = ring.get_mut();
        if state.needs_notification().unwrap_or(true) {
            // A machine that is gone needs no interrupt.
            let _ = state.signal_used_queue();
        }
    }
}
