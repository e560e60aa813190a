//! Where a monitor serves metrics and its web page, and what it answers there.

use crate::admin;
use crate::asker::What;
use crate::http::Site;
use anyhow::Context;
use client::conf::{Conf, Entity};
use mon::Monitor;
use mon::exporter;
use std::net::{SocketAddr, TcpListener};
use types::node::LogLevel;
use types::time::Now;

/// In ceph.conf, as for OSDs.
const METRICS: &str = "metrics_listen";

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

pub fn answer(mon: &mut Monitor, now: Now, what: &What) -> String {
    match what {
        What::Command(text) => mon.local_command(now, text),
        What::Metrics => exporter::metrics(mon.services()),
        What::Status => exporter::snapshot(mon.services(), now.wall).to_string(),
    }
}
