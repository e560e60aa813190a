//! A disk of this machine's kernel, by ublk.

use crate::Export;
use anyhow::{Context, Result, bail};
use client::LocalCluster;
use rbd::io::{Disk, IoError};
use runtime::ublk::{Control, Operation, Queues, Request};
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use tokio::task::{JoinSet, spawn_blocking};

/// The default number of queues.
pub const QUEUES: u16 = 8;

/// Serves until `end`, and after it until the kernel has written what it has cached.
pub async fn serve(
    queues: u16,
    export: &Export,
    end: impl Future<Output = Result<()>>,
) -> Result<()> {
    let disk = &export.disk;
    let size = disk.size().await?;
    let control = Control::add(size, queues, disk.is_read_only());
    let control = Arc::new(
        control
            .context("/dev/ublk-control, which needs root, Linux 6.5 and `modprobe ublk_drv`")?,
    );
    let queues = Rc::new(Queues::open(&control).with_context(|| control.path())?);
    let order = async |what: fn(&Control) -> io::Result<()>| {
        let own = control.clone();
        spawn_blocking(move || what(&own)).await?.with_context(|| control.path())
    };
    let (mut under_way, mut ended) = (JoinSet::new(), None);
    let life = async {
        order(Control::start).await?;
        println!("serving {} at {}", export.name, control.path());
        ended = Some(follow_size(export, &control, size, end).await);
        order(Control::stop).await
    };
    let served = async {
        while let Some(request) = queues.next().await? {
            let (queues, disk) = (queues.clone(), disk.clone());
            under_way.spawn_local(async move {
                let result = perform(&queues, &disk, &request).await;
                queues.answer(request, result)
            });
            while let Some(answered) = under_way.try_join_next() {
                answered??;
            }
        }
        Ok(())
    };
    let result = tokio::select! {
        result = life => result,
        result = served => result,
    };
    // A change has to be awaited to its end, and the device goes only when nothing holds its queues.
    under_way.join_all().await;
    result?;
    match ended {
        Some(ended) => ended,
        None => bail!("{} was stopped by another program", control.path()),
    }
}

/// Gives the device each new size of the image until `end`. No resize is left in flight, because the device is stopped next.
async fn follow_size(
    export: &Export,
    control: &Arc<Control>,
    mut size: u64,
    end: impl Future<Output = Result<()>>,
) -> Result<()> {
    let mut end = std::pin::pin!(end);
    loop {
        size = tokio::select! {
            result = &mut end => return result,
            size = export.resized(size) => size,
        };
        let own = control.clone();
        if let Err(error) = spawn_blocking(move || own.resize(size)).await? {
            let (name, path) = (&export.name, control.path());
            eprintln!(
                "kermes: {name} now has {size} bytes, but {path} keeps its size until the server restarts: {error}"
            );
        }
    }
}

async fn perform(queues: &Queues, disk: &Disk<LocalCluster>, request: &Request) -> io::Result<()> {
    let Request { operation, offset, len, .. } = *request;
    let failed = |error: IoError| io::Error::from_raw_os_error(error.errno());
    match operation {
        Operation::Read => {
            queues.give_data(request, &disk.read(offset, len).await.map_err(failed)?)
        }
        Operation::Write => {
            disk.write(offset, queues.take_data(request)?.into()).await.map_err(failed)
        }
        Operation::Flush => disk.flush().await.map_err(failed),
        Operation::Discard => disk.discard(offset, len).await.map_err(failed),
        Operation::WriteZeros => disk.write_zeros(offset, len).await.map_err(failed),
        Operation::Unknown => Err(io::ErrorKind::Unsupported.into()),
    }
}
