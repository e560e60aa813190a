//! A disk of this machine's kernel, by ublk.

use crate::command::Command;
use crate::export::Export;
use crate::resized;
use crate::threads::Threads;
use anyhow::{Context, Result, bail};
use client::LocalCluster;
use rbd::io::Disk;
use runtime::ublk::{Channel, Control, Operation, Queues, Request};
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinSet, spawn_blocking};

/// The default number of queues.
pub const QUEUES: u16 = 8;

/// Serves until `end`, and after it until the kernel has written what it has cached.
pub async fn serve(
    queues: u16,
    disk: &Disk<LocalCluster>,
    threads: &Threads,
    end: impl Future<Output = Result<()>>,
) -> Result<()> {
    let name = &threads.description().name;
    let image = disk.image().await?;
    let (size, is_read_only) = (image.size, disk.is_read_only());
    let identity = format!("{} {} {} {is_read_only}", image.pool.id.0, image.id, image.at.0);
    let control =
        spawn_blocking(move || Control::add(&identity, size, queues, is_read_only)).await?;
    let control = Arc::new(
        control
            .context("/dev/ublk-control, which needs root, Linux 6.5 and `modprobe ublk_drv`")?,
    );
    let channel = Channel::open(&control).with_context(|| control.path())?;
    let (wanted, is_wanted) = watch::channel(());
    let (mut servers, mut openings) = (JoinSet::new(), Vec::new());
    for index in 0..threads.count().min(control.queues().into()) {
        let numbers: Vec<u16> =
            (0..control.queues()).skip(index).step_by(threads.count()).collect();
        let (channel, is_wanted) = (channel.clone(), is_wanted.clone());
        let (opened, opening) = oneshot::channel();
        openings.push(opening);
        servers.spawn_local(threads.spawn(index, async move |export| {
            let queues = Queues::open(channel, &numbers)?;
            let _ = opened.send(());
            serve_queues(Rc::new(queues), export, is_wanted).await
        }));
    }
    drop(channel);
    let order = async |what: fn(&Control) -> io::Result<()>| {
        let own = control.clone();
        spawn_blocking(move || what(&own)).await?.with_context(|| control.path())
    };
    let mut ended = None;
    let life = async {
        for opening in openings {
            // The start would wait for ever for a queue that is not open. Its server has the error.
            if opening.await.is_err() {
                return std::future::pending().await;
            }
        }
        order(Control::start).await?;
        crate::announce(name, &control.path());
        ended = Some(follow_size(name, disk, &control, size, end).await);
        order(Control::stop).await
    };
    let result = tokio::select! {
        result = life => result,
        Some(served) = servers.join_next() => {
            served.map_err(Into::into).and_then(|served| served?).with_context(|| control.path())
        }
    };
    // The device goes only when nothing holds its queues.
    drop(wanted);
    servers.join_all().await;
    result?;
    match ended {
        Some(ended) => ended,
        None => bail!("{} was stopped by another program", control.path()),
    }
}

/// Serves until the device is stopped, or until the sender of `is_wanted` is dropped.
async fn serve_queues(
    queues: Rc<Queues>,
    export: Export,
    mut is_wanted: watch::Receiver<()>,
) -> Result<()> {
    let mut in_flight = JoinSet::new();
    let served = async {
        while let Some(request) = queues.next().await? {
            let (queues, export) = (queues.clone(), export.clone());
            in_flight.spawn_local(async move {
                let result = perform(&queues, &export, &request).await;
                queues.answer(request, result)
            });
            while let Some(answered) = in_flight.try_join_next() {
                answered??;
            }
        }
        Ok(())
    };
    let result = tokio::select! {
        result = served => result,
        _ = is_wanted.changed() => Ok(()),
    };
    // A change has to be awaited to its end.
    in_flight.join_all().await;
    result
}

/// Gives the device each new size of the image until `end`. No resize is left in flight, because the device is stopped next.
async fn follow_size(
    name: &str,
    disk: &Disk<LocalCluster>,
    control: &Arc<Control>,
    mut size: u64,
    end: impl Future<Output = Result<()>>,
) -> Result<()> {
    let mut end = std::pin::pin!(end);
    loop {
        size = tokio::select! {
            result = &mut end => return result,
            size = resized(disk, size) => size,
        };
        let own = control.clone();
        if let Err(error) = spawn_blocking(move || own.resize(size)).await? {
            let path = control.path();
            runtime::reportln!(
                "kermes: {name} now has {size} bytes, but {path} keeps its size until the server restarts: {error}"
            );
        }
    }
}

async fn perform(queues: &Queues, export: &Export, request: &Request) -> io::Result<()> {
    let Request { operation, offset, len, .. } = *request;
    let command = match operation {
        Operation::Read => Command::Read { offset, len },
        Operation::Write => Command::Write { offset, data: queues.take_data(request)?.into() },
        Operation::Flush => Command::Flush,
        Operation::Discard => Command::Discard { offset, len },
        Operation::Trim => Command::Trim { offset, len },
        Operation::WriteZeros => Command::WriteZeros { offset, len },
        Operation::Unknown => return Err(io::ErrorKind::Unsupported.into()),
    };
    let data = export.run(command).await.map_err(|e| io::Error::from_raw_os_error(e.errno()))?;
    if operation == Operation::Read { queues.give_data(request, &data) } else { Ok(()) }
}
