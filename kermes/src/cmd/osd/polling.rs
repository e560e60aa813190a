//! The options that make an OSD's cores poll.

use super::Reactor;
use super::options::switch;
use anyhow::{Context, ensure};
use clap::Args;
use client::conf::{Conf, Entity};
use runtime::uring::Polling;
use std::time::Duration;

#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Polling, for CPUs that are dedicated to the OSD")]
pub struct PollingArgs {
    /// Poll for up to this many microseconds after an event before sleeping; try 200. A core polls only
    /// while events arrive that often. Same as `busy poll` in ceph.conf.
    #[arg(long, value_name = "US")]
    busy_poll: Option<u32>,
    /// Poll the network card's receive queues for this many microseconds before sleeping (NAPI; needs
    /// Linux 6.9). Same as `napi busy poll` in ceph.conf.
    #[arg(long, value_name = "US")]
    napi_busy_poll: Option<u32>,
    /// Complete reads by polling the device instead of by interrupts (IOPOLL). NVMe needs the kernel
    /// parameter nvme.poll_queues=N. Same as `bdev polled reads = true` in ceph.conf.
    #[arg(long)]
    polled_reads: bool,
}

impl PollingArgs {
    /// Combines the flags with ceph.conf; flags win.
    pub fn resolve(
        &self,
        conf: &Conf,
        entity: &Entity,
        reactor: Reactor,
    ) -> anyhow::Result<Polling> {
        let time = |flag: Option<u32>, name: &str| -> anyhow::Result<Duration> {
            let micros = match (flag, conf.get(entity, name)) {
                (Some(micros), _) => micros,
                (None, Some(text)) => text.trim().parse().with_context(|| {
                    format!("{name} = {text}: must be a number of microseconds")
                })?,
                (None, None) => 0,
            };
            Ok(Duration::from_micros(micros.into()))
        };
        let polling = Polling {
            busy: time(self.busy_poll, "busy_poll")?,
            napi: time(self.napi_busy_poll, "napi_busy_poll")?,
            reads: self.polled_reads || switch(conf, entity, "bdev_polled_reads")? == Some(true),
        };
        let has_ring = matches!(reactor, Reactor::Auto | Reactor::Uring);
        ensure!(has_ring || polling == Polling::default(), "polling needs --reactor uring");
        Ok(polling)
    }
}
