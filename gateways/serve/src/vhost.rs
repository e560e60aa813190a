//! A disk of a virtual machine: virtio-blk (Virtio 1.2, 5.2) over vhost-user (QEMU's docs/interop/vhost-user.rst).
//!
//! One thread talks with the machine's monitor (`connection.rs`). The thread of each queue waits for the
//! guest's kicks, takes requests from the rings and puts them back, so that nothing of a request crosses threads.
//! Data are copied once, between the guest's memory and a buffer of the client.

mod connection;
mod device;
mod dirty_log;
mod inflight;
mod request;
mod rings;
mod router;

use super::bind;
use crate::threads::Threads;
use anyhow::{Context, Result, anyhow};
use connection::Device;
use device::Memory;
use dirty_log::DirtyLog;
use router::Router;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use vhost::vhost_user::Error;
use vm_memory::GuestMemoryMmap;

/// Queues of one machine. QEMU wants one for each CPU, and vhost-user numbers them with eight bits.
pub const QUEUES_MAX: u16 = 256;
/// Events on their way to a thread. A sender that has more waits.
const EVENTS_MAX: usize = 64;

/// Serves one machine after the other.
pub async fn serve(path: &str, queues: u16, busy_poll: Duration, threads: &Threads) -> Result<()> {
    let image = threads.description();
    let (listener, _file) = bind(path).with_context(|| path.to_owned())?;
    crate::announce(&image.name, &format!("{path} (vhost-user-blk)"));
    loop {
        let socket = listener.accept().await?.0.into_std()?;
        socket.set_nonblocking(false)?;
        let (events, mut received) = mpsc::channel(EVENTS_MAX);
        let memory = Memory::new(GuestMemoryMmap::new());
        let log = Arc::new(DirtyLog::default());
        let device = Device::new(image.is_read_only, queues, memory.clone(), log.clone(), events)?;
        let mut router = Router::new(threads, queues, memory, log, busy_poll);
        // A thread of its own, and not one of the runtime, which would wait for it when the program ends.
        let machine = std::thread::spawn(move || connection::serve(socket, device));
        while let Some(event) = received.recv().await {
            router.route(event).await;
        }
        // Writes of a machine that is gone end before the next one reads.
        router.finish().await;
        match machine.join().map_err(|_| anyhow!("vhost-user has failed"))? {
            Ok(()) | Err(Error::Disconnected | Error::PartialMessage) => {}
            Err(error) => runtime::reportln!("kermes: a virtual machine with the image: {error}"),
        }
    }
}
