//! A disk of a virtual machine: virtio-blk (Virtio 1.2, 5.2) over vhost-user (QEMU's docs/interop/vhost-user.rst).
//!
//! One thread talks with the machine's monitor (`connection.rs`). The thread of the image's client waits for the
//! guest's kicks, takes requests from the rings and puts them back, so that nothing of a request crosses threads.
//! Data are copied once, between the guest's memory and a buffer of the client.

mod connection;
mod device;
mod inflight;
mod request;
mod rings;

use super::bind;
use crate::Export;
use anyhow::{Context, Result, anyhow};
use connection::Device;
use device::Memory;
use rings::Rings;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc;
use vhost::vhost_user::Error;
use vm_memory::GuestMemoryMmap;

/// Queues of one machine. QEMU wants one for each CPU, and vhost-user numbers them with eight bits.
pub const QUEUES_MAX: u16 = 256;
/// Events on their way to the client's thread. Threads that have more wait.
const EVENTS_MAX: usize = 64;

/// Serves one machine after the other.
pub async fn serve(path: &str, queues: u16, busy_poll: Duration, export: &Export) -> Result<()> {
    let (listener, _file) = bind(path).with_context(|| path.to_owned())?;
    println!("serving {} at {path} (vhost-user-blk)", export.name);
    loop {
        let socket = listener.accept().await?.0.into_std()?;
        socket.set_nonblocking(false)?;
        let (events, mut received) = mpsc::channel(EVENTS_MAX);
        let memory = Memory::new(GuestMemoryMmap::new());
        let device = Device::new(export.disk.is_read_only(), queues, memory.clone(), events)?;
        let rings = Rc::new(Rings::new(export, queues, memory, busy_poll));
        let resizes = tokio::task::spawn_local(announce_resizes(export.clone(), rings.clone()));
        // A thread of its own, and not one of the runtime, which would wait for it when the program ends.
        let machine = std::thread::spawn(move || connection::serve(socket, device));
        while let Some(event) = received.recv().await {
            rings.handle(event);
        }
        resizes.abort();
        rings.stop_watching();
        // Writes of a machine that is gone end before the next one reads.
        rings.idle().await;
        match machine.join().map_err(|_| anyhow!("vhost-user has failed"))? {
            Ok(()) | Err(Error::Disconnected | Error::PartialMessage) => {}
            Err(error) => eprintln!("kermes: a virtual machine with the image: {error}"),
        }
    }
}

async fn announce_resizes(export: Export, rings: Rc<Rings>) {
    // An image whose header cannot be read now is announced as soon as it can.
    let mut size = export.disk.size().await.unwrap_or(0);
    loop {
        size = export.resized(size).await;
        rings.announce_resize();
    }
}
