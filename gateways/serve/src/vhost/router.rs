//! Passes each event of a virtual machine to the thread that serves its queue.

use super::EVENTS_MAX;
use super::device::{Event, Memory};
use super::dirty_log::DirtyLog;
use super::inflight::Record;
use super::rings::Rings;
use crate::export::{Access, Export};
use crate::resized;
use crate::threads::Threads;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;

pub struct Router<'a> {
    threads: &'a Threads,
    queues: u16,
    memory: Memory,
    log: Arc<DirtyLog>,
    busy_poll: Duration,
    /// The threads that serve this machine, by index: where their events go, and the end of their work.
    started: BTreeMap<usize, (mpsc::Sender<Event>, oneshot::Receiver<()>)>,
}

impl<'a> Router<'a> {
    pub fn new(
        threads: &'a Threads,
        queues: u16,
        memory: Memory,
        log: Arc<DirtyLog>,
        busy_poll: Duration,
    ) -> Self {
        Self { threads, queues, memory, log, busy_poll, started: BTreeMap::new() }
    }

    pub async fn route(&mut self, event: Event) {
        match event {
            Event::Kick { queue, .. } | Event::Kicker { queue, .. } | Event::Stop { queue, .. } => {
                self.send(queue % self.threads.count(), event).await;
            }
            Event::Size(_) | Event::Channel(_) => self.send(0, event).await,
            Event::Records(records) => self.spread(records).await,
        }
    }

    /// Waits until none of the machine's requests is in flight.
    pub async fn finish(self) {
        let ends: Vec<_> = self.started.into_values().map(|(_, end)| end).collect();
        for end in ends {
            let _ = end.await;
        }
    }

    async fn spread(&mut self, mut records: Vec<Option<Record>>) {
        let count = self.threads.count();
        for index in 0..count {
            if index < records.len() || self.started.contains_key(&index) {
                let own = records.iter_mut().enumerate();
                let own = own.map(|(queue, record)| record.take_if(|_| queue % count == index));
                self.send(index, Event::Records(own.collect())).await;
            }
        }
    }

    async fn send(&mut self, index: usize, event: Event) {
        let (events, _) = self.started.entry(index).or_insert_with(|| {
            let (events, received) = mpsc::channel(EVENTS_MAX);
            let (queues, memory, busy_poll) = (self.queues, self.memory.clone(), self.busy_poll);
            let log = self.log.clone();
            let serve = async move |export: Export| {
                let rings = Rings::new(&export, queues, memory, log, busy_poll);
                serve_rings(export, Rc::new(rings), received).await;
            };
            (events, self.threads.spawn(index, serve))
        });
        // The receiver lives as long as this sender.
        let _ = events.send(event).await;
    }
}

async fn serve_rings(export: Export, rings: Rc<Rings>, mut events: mpsc::Receiver<Event>) {
    let resizes = spawn_local(announce_resizes(export, rings.clone()));
    while let Some(event) = events.recv().await {
        rings.handle(event);
    }
    resizes.abort();
    rings.stop_watching();
    rings.idle().await;
}

/// Announces the size until the monitor has read it. QEMU ignores the message while its device is stopped, and does not
/// read the size when the guest resumes or reboots, or after a reconnect.
async fn announce_resizes(export: Export, rings: Rc<Rings>) {
    const REPEAT: Duration = Duration::from_secs(1);
    let Access::Owner(disk) = &export.access else { return };
    loop {
        tokio::time::sleep(REPEAT).await;
        if let Some(size) = rings.reported_size() {
            resized(disk, size).await;
        }
        rings.announce_resize();
    }
}
