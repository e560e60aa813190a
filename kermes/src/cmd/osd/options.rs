//! What an OSD makes of its flags and of ceph.conf before it starts.

use super::{Reactor, RunArgs};
use crate::admin::{self, Served};
use crate::daemon;
use crate::http::Site;
use anyhow::{Context, anyhow, ensure};
use client::conf::{Conf, Entity};
use runtime::cpu_latency::{CpuLatency, Wanted};
use runtime::rdma::RdmaConfig;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use types::EntityAddrVec;
use types::node::LogLevel;

/// Settings in ceph.conf. All but the first and the last two are Ceph's own.
pub const PROTECTED: &str = "bdev_power_loss_protected";
pub const DISCARD: &str = "bdev_enable_discard";
const METRICS: &str = "metrics_listen";
const CPU_LATENCY: &str = "cpu_latency";

/// Connections to other OSDs over RDMA, as options or ceph.conf say; those to monitors are not.
pub fn rdma_config(
    args: &RunArgs,
    conf: &Conf,
    entity: &Entity,
    monitors: &[EntityAddrVec],
) -> anyhow::Result<Option<RdmaConfig>> {
    let rdma = args.rdma.clone().or_settings(|name| conf.get(entity, name))?;
    let Some(mut config) = rdma.config()? else { return Ok(None) };
    // With only the type of the messenger set, the OSD starts, and health reports the fallback.
    let has_ring = matches!(args.reactor, Reactor::Auto | Reactor::Uring);
    ensure!(has_ring || config.device.is_empty(), "RDMA needs --reactor uring");
    config.returns = true;
    config.except = monitors.iter().filter_map(|m| m.msgr2().and_then(|a| a.sock)).collect();
    Ok(Some(config))
}

/// What this OSD may ask of the CPUs. It serves without, only later.
pub fn cpu_latency(
    args: &RunArgs,
    conf: &Conf,
    entity: &Entity,
    log: &mut runtime::LogSink,
) -> anyhow::Result<Option<CpuLatency>> {
    let wanted = match (args.cpu_latency, conf.get(entity, CPU_LATENCY)) {
        (Some(wanted), _) => wanted,
        (None, Some(text)) => {
            text.trim().parse().map_err(|why| anyhow!("{CPU_LATENCY} = {why}"))?
        }
        (None, None) => Wanted::Auto,
    };
    let opened = CpuLatency::open(wanted);
    let text = match &opened {
        Ok(Some(latency)) => {
            format!("CPUs wake up within {} us while a core is busy", latency.micros())
        }
        Ok(None) => "CPU wake-up latency is left to the kernel".to_owned(),
        Err(e) => format!("cannot limit CPU wake-up latency: {e}"),
    };
    log(runtime::clock::Clock::new().now(), LogLevel::Info, &text);
    Ok(opened.unwrap_or(None))
}

/// The admin socket, and metrics if they are asked for. An OSD serves without the socket too.
pub fn served(
    args: &RunArgs,
    conf: &Conf,
    entity: &Entity,
    log: &mut runtime::LogSink,
) -> anyhow::Result<Served> {
    let metrics = match (args.metrics_listen, conf.get(entity, METRICS)) {
        (Some(addr), _) => Some(addr),
        (None, Some(text)) if !text.is_empty() => {
            Some(text.parse().with_context(|| format!("{METRICS} = {text}: must be ADDR:PORT"))?)
        }
        _ => None,
    };
    let web = metrics.map(admin::listen_metrics).transpose()?.map(|l| (l, Site::Metrics));
    Ok(Served { socket: daemon::admin_socket(conf, entity, log), web })
}

/// A setting of ceph.conf that is on or off; `None` where it is not given.
pub fn switch(conf: &Conf, entity: &Entity, name: &str) -> anyhow::Result<Option<bool>> {
    Ok(daemon::setting(conf, entity, name)?.map(|text| text == "true"))
}

/// The class that CRUSH is told: the one asked for, else by the kind of device.
pub fn device_class(
    args: &RunArgs,
    path: &Path,
    conf: &Conf,
    entity: &Entity,
) -> anyhow::Result<String> {
    if switch(conf, entity, "osd_class_update_on_start")? == Some(false) {
        return Ok(String::new());
    }
    let asked = args.class.clone().or_else(|| conf.get(entity, "crush_device_class"));
    Ok(asked.unwrap_or_else(|| runtime::device_class::device_class(path).to_owned()))
}

/// The kernel's name of a block device, whatever link leads to it; empty for a file.
pub fn device_node(path: &Path) -> String {
    let is_block = std::fs::metadata(path).is_ok_and(|meta| meta.file_type().is_block_device());
    let node = path.canonicalize().ok().filter(|_| is_block);
    node.map(|node| node.display().to_string()).unwrap_or_default()
}
