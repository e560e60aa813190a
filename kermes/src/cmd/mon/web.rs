//! Where a monitor serves metrics and its web page, and what it answers there.

use crate::admin;
use crate::asker::{Question, What};
use crate::http::Site;
use anyhow::Context;
use client::conf::{Conf, Entity};
use mon::Monitor;
use mon::exporter::{self, Reading, Scrape, Snapshot};
use runtime::tokio_driver::Handle;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;
use tokio::sync::oneshot;
use types::node::LogLevel;

/// In ceph.conf, as for OSDs.
const METRICS: &str = "metrics_listen";
/// The pause between two steps of a reading. The thread polls its sockets only when it has nothing else to do.
const STEP_PAUSE: Duration = Duration::from_millis(1);

/// Listens where the command line, ceph.conf or the central configuration says, the first that does.
///
/// # Errors
/// If the command line or ceph.conf asks for an address that cannot be had. The central configuration
/// is for all monitors, and one whose host lacks the address serves without.
pub fn listen(
    asked: Option<SocketAddr>,
    (conf, entity): (Option<&Conf>, &Entity),
    node: &mut Monitor,
    log: &mut runtime::LogSink,
) -> anyhow::Result<Option<(TcpListener, Site)>> {
    let of_file = conf.and_then(|conf| conf.get(entity, METRICS)).filter(|text| !text.is_empty());
    let of_file = match of_file {
        Some(text) => {
            Some(text.parse().with_context(|| format!("{METRICS} = {text}: must be ADDR:PORT"))?)
        }
        None => None,
    };
    let listener = match (asked.or(of_file), exporter::address(node.services())) {
        (Some(addr), _) => Some(admin::listen_metrics(addr)?),
        (None, Some(addr)) => admin::listen_metrics(addr)
            .inspect_err(|e| {
                log(runtime::clock::Clock::new().now(), LogLevel::Warn, &format!("{e:#}"));
            })
            .ok(),
        (None, None) => None,
    };
    if let Some(listener) = &listener {
        node.announce_metrics(listener.local_addr()?);
        let text = format!("web page and metrics at http://{}/", listener.local_addr()?);
        log(runtime::clock::Clock::new().now(), LogLevel::Info, &text);
    }
    Ok(listener.map(|listener| (listener, Site::Page)))
}

/// Passes a question to the monitor, and does not wait for the answer. A client that has left gets none.
pub fn answer(handle: &Handle<Monitor>, Question { what, answer }: Question) {
    match what {
        What::Command(text) => {
            handle.call(move |mon, now, _| drop(answer.send(mon.local_command(now, &text))))
        }
        What::Metrics => drop(tokio::spawn(scrape(handle.clone(), answer))),
        What::Status => drop(tokio::spawn(status(handle.clone(), answer))),
    }
}

/// Serves metrics only under the lease. A leader that has lost its quorum still has its term, and would seem healthy.
async fn scrape(handle: Handle<Monitor>, answer: oneshot::Sender<String>) {
    let (reply, replied) = oneshot::channel();
    handle.call(move |mon, now, _| {
        let _ = reply.send(mon.leads(now.mono));
    });
    let Ok(leads) = replied.await else { return };
    if leads {
        read::<Scrape>(handle, answer).await;
    } else {
        drop(answer.send(Scrape::default().into_text()));
    }
}

/// Serves the status only in a quorum, for the same reason.
async fn status(handle: Handle<Monitor>, answer: oneshot::Sender<String>) {
    let (reply, replied) = oneshot::channel();
    handle.call(move |mon, now, _| {
        let _ = reply.send(mon.has_leader(now.mono));
    });
    let Ok(has_leader) = replied.await else { return };
    if has_leader {
        read::<Snapshot>(handle, answer).await;
    } else {
        drop(answer.send("ERROR: (11) the monitor is not in a quorum\n".into()));
    }
}

/// Takes each step in a turn of its own.
async fn read<R: Reading>(handle: Handle<Monitor>, answer: oneshot::Sender<String>) {
    let mut reading = R::default();
    loop {
        let (stepped, step) = oneshot::channel();
        handle.call(move |mon, now, _| {
            let is_done = reading.advance(mon.services(), now.wall);
            drop(stepped.send((reading, is_done)));
        });
        let Ok((advanced, is_done)) = step.await else { return };
        reading = advanced;
        if is_done {
            break;
        }
        tokio::time::sleep(STEP_PAUSE).await;
    }
    tokio::task::spawn_blocking(move || answer.send(reading.into_text()));
}
