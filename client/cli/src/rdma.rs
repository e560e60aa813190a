//! Options of connections over RDMA, for what has them.

use crate::connect::ConnectArgs;
use anyhow::{bail, ensure};
use clap::{Args, ValueEnum};
use client::ClientConfig;
use runtime::rdma::{Fault, RdmaConfig, Settings, Way, counters};
use types::prometheus::Exposition;

/// Has tests of the other end, with a peer that does wrong.
const FAULT: &str = "KERMES_RDMA_FAULT";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Setup {
    /// rdma_cm, on the same port number as TCP
    Cm,
    /// Queue-pair data exchanged over a TCP connection
    Tcp,
}

#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "RDMA")]
pub struct RdmaArgs {
    /// RDMA device, as `rdma link` names it. Both ends need one. Connections fall back to TCP if the device
    /// is missing or the peer does not respond over RDMA
    #[arg(long, value_name = "NAME")]
    pub rdma_device: Option<String>,
    /// Port of the device [default: 1]
    #[arg(long, value_name = "N", requires = "rdma_device")]
    pub rdma_port: Option<u8>,
    /// How connections are set up; must be the same on both ends [default: cm]
    #[arg(long, value_enum, value_name = "WAY", requires = "rdma_device")]
    pub rdma_setup: Option<Setup>,
    /// GID index, with --rdma-setup tcp; by default the GID of the address in use
    #[arg(long, value_name = "N", requires = "rdma_device")]
    pub rdma_gid_index: Option<u8>,
    /// Traffic class of the packets: four times the DSCP [default: 0]
    #[arg(long, value_name = "N", requires = "rdma_device")]
    pub rdma_traffic_class: Option<u8>,
    /// Path MTU in bytes: 256, 512, 1024, 2048 or 4096; by default the port's. The smaller of both ends is used
    #[arg(long, value_name = "BYTES", requires = "rdma_device")]
    pub rdma_mtu: Option<u32>,
    /// Receive buffers of 8 KiB per connection: 4 to 1024 [default: 16]
    #[arg(long, value_name = "N", requires = "rdma_device")]
    pub rdma_buffers: Option<u16>,
    /// Retransmission timeout, as N in 4.096 us * 2^N: 8 to 20. Packets are resent up to six times. Raise
    /// it for peers that respond late under load, as soft RoCE does. ConnectX uses at least 17,
    /// 537 ms [default: 14, 67 ms]
    #[arg(long, value_name = "N", requires = "rdma_device")]
    pub rdma_timeout: Option<u8>,
    /// Payloads of at least this size are fetched by RDMA READ, smaller ones use SEND [default: 65536]
    #[arg(long, value_name = "BYTES", requires = "rdma_device")]
    pub rdma_rendezvous: Option<usize>,
    /// Let a peer fetch the large payloads that are sent to it by RDMA READ, which saves two copies. It needs a
    /// card with memory windows [default: true]
    #[arg(long, value_name = "BOOL", requires = "rdma_device")]
    pub rdma_remote_reads: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Transport {
    Tcp,
    /// With TCP as the fallback
    Rdma,
}

/// How a client reaches OSDs.
#[derive(Debug, Clone, Args)]
pub struct TransportArgs {
    /// Transport to OSDs; by default kermes_transport or ms_type in ceph.conf, or tcp. TCP is the fallback
    #[arg(long, value_enum)]
    pub transport: Option<Transport>,
    /// RDMA device, as `rdma link` names it; by default ms_async_rdma_device_name in ceph.conf
    #[arg(long, value_name = "NAME")]
    pub rdma_device: Option<String>,
}

impl TransportArgs {
    /// `None`: all connections go over TCP.
    pub fn config(
        &self,
        connect: &ConnectArgs,
        client: &ClientConfig,
    ) -> anyhow::Result<Option<RdmaConfig>> {
        let mut options = connect.local_options()?;
        if let Some(transport) = self.transport {
            let name = if transport == Transport::Rdma { "rdma" } else { "tcp" };
            options.insert(client::TRANSPORT.into(), name.into());
        }
        if let Some(device) = &self.rdma_device {
            options.insert("ms_async_rdma_device_name".into(), device.clone());
        }
        let config = client::rdma_config(&options, client)?;
        ensure!(
            config.is_some() || self.rdma_device.is_none(),
            "--rdma-device needs --transport rdma"
        );
        Ok(config)
    }
}

/// What this process holds and has done over RDMA, in Prometheus's text format.
pub fn metrics(daemon: &str) -> String {
    let all = [
        ("queue_pairs", "gauge", "Queue pairs", &counters::QUEUE_PAIRS),
        ("registered_bytes", "gauge", "Registered memory", &counters::REGISTERED_BYTES),
        ("connections", "counter", "Connections made over RDMA", &counters::CONNECTIONS),
        ("fallbacks", "counter", "Connections that fell back to TCP", &counters::FALLBACKS),
        (
            "malformed",
            "counter",
            "Connections closed because a message was truncated, duplicated or corrupt",
            &counters::MALFORMED,
        ),
        ("direct_bytes", "counter", "Bytes received without a copy", &counters::DIRECT_BYTES),
        (
            "copied_bytes",
            "counter",
            "Bytes received and then copied out of registered buffers",
            &counters::COPIED_BYTES,
        ),
        (
            "offered_direct_bytes",
            "counter",
            "Bytes offered to peers for RDMA READ without a copy",
            &counters::OFFERED_DIRECT_BYTES,
        ),
        (
            "offered_copied_bytes",
            "counter",
            "Bytes copied to be offered for RDMA READ",
            &counters::OFFERED_COPIED_BYTES,
        ),
    ];
    let mut out = Exposition::default();
    for (name, kind, help, gauge) in all {
        let mut metric = out.metric(&format!("kermes_rdma_{name}"), kind, help);
        metric.add(&[("ceph_daemon", daemon)], gauge.get() as f64);
    }
    out.into_text()
}

impl RdmaArgs {
    /// Settings that ceph.conf gives (`setting`, by Ceph's names) where no option does.
    pub fn or_settings(mut self, setting: impl Fn(&str) -> Option<String>) -> anyhow::Result<Self> {
        self.rdma_device = self.rdma_device.or_else(|| Settings::device(&setting));
        if ["ms_cluster_type", "ms_public_type"].iter().any(|n| Settings::is_chosen(&setting, n)) {
            self.rdma_device.get_or_insert_default();
        }
        if self.rdma_device.is_none() {
            return Ok(self);
        }
        let settings = Settings::read(setting)?;
        let setup = settings.way.map(|way| if way == Way::Cm { Setup::Cm } else { Setup::Tcp });
        self.rdma_port = self.rdma_port.or(settings.port);
        self.rdma_gid_index = self.rdma_gid_index.or(settings.gid_index);
        self.rdma_traffic_class = self.rdma_traffic_class.or(settings.traffic_class);
        self.rdma_setup = self.rdma_setup.or(setup);
        Ok(self)
    }

    /// `None`: all connections go over TCP.
    pub fn config(&self) -> anyhow::Result<Option<RdmaConfig>> {
        let Some(device) = &self.rdma_device else { return Ok(None) };
        let mut config = RdmaConfig::new(device);
        if let Some(mtu) = self.rdma_mtu {
            let is_one = mtu.is_power_of_two() && (256..=4096).contains(&mtu);
            ensure!(is_one, "--rdma-mtu {mtu}: must be 256, 512, 1024, 2048 or 4096");
        }
        if let Some(buffers) = self.rdma_buffers {
            let fits = (4..=1024).contains(&buffers);
            ensure!(fits, "--rdma-buffers {buffers}: must be 4 to 1024");
            config.buffers = buffers;
        }
        if let Some(timeout) = self.rdma_timeout {
            ensure!((8..=20).contains(&timeout), "--rdma-timeout {timeout}: must be 8 to 20");
            config.timeout = timeout;
        }
        config.port = self.rdma_port.unwrap_or(config.port);
        config.gid_index = self.rdma_gid_index;
        config.traffic_class = self.rdma_traffic_class.unwrap_or(config.traffic_class);
        config.mtu = self.rdma_mtu;
        config.allows_remote_reads = self.rdma_remote_reads.unwrap_or(config.allows_remote_reads);
        config.rendezvous_bytes = self.rdma_rendezvous.unwrap_or(config.rendezvous_bytes).max(1);
        config.way = match self.rdma_setup {
            Some(Setup::Tcp) => Way::Tcp,
            Some(Setup::Cm) | None => Way::Cm,
        };
        config.fault = match std::env::var(FAULT).as_deref() {
            Err(_) | Ok("") => None,
            Ok("no-receives") => Some(Fault::NoReceives),
            Ok("absent") => Some(Fault::Absent),
            Ok(other) => bail!("{FAULT}={other}: must be no-receives or absent"),
        };
        Ok(Some(config))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_go_before_settings_of_the_file() {
        let conf = |name: &str| {
            Some(match name {
                "ms_async_rdma_device_name" => "rxe9".to_owned(),
                "ms_async_rdma_port_num" => "2".to_owned(),
                "ms_async_rdma_dscp" => "26".to_owned(),
                "ms_async_rdma_cm" => "false".to_owned(),
                _ => return None,
            })
        };
        let of_file = RdmaArgs::default().or_settings(conf).unwrap().config().unwrap().unwrap();
        assert_eq!((&of_file.device[..], of_file.port, of_file.traffic_class), ("rxe9", 2, 104));
        assert_eq!((of_file.way, of_file.gid_index), (Way::Tcp, None));
        let args = RdmaArgs {
            rdma_device: Some("mlx5_0".into()),
            rdma_setup: Some(Setup::Cm),
            rdma_mtu: Some(1024),
            ..Default::default()
        };
        let both = args.or_settings(conf).unwrap().config().unwrap().unwrap();
        assert_eq!((&both.device[..], both.port, both.way), ("mlx5_0", 2, Way::Cm));
        assert_eq!(both.mtu, Some(1024));
        assert!(RdmaArgs::default().or_settings(|_| None).unwrap().config().unwrap().is_none());
    }

    #[test]
    fn the_messengers_type_turns_rdma_on() {
        let is_on = |set: &[(&str, &str)]| {
            let setting = |name: &str| Some(set.iter().find(|(n, _)| *n == name)?.1.to_owned());
            let osd = RdmaArgs::default().or_settings(setting).unwrap().rdma_device.is_some();
            (osd, Settings::is_chosen(setting, "ms_public_type"))
        };
        let all = ("ms_type", "async+rdma");
        assert_eq!(is_on(&[all]), (true, true));
        assert_eq!(is_on(&[all, ("ms_public_type", "async+posix")]), (true, false));
        assert_eq!(is_on(&[("ms_cluster_type", "async+rdma")]), (true, false));
        assert_eq!(is_on(&[("ms_type", "async+posix")]), (false, false));
    }

    #[test]
    fn the_dscp_option_also_takes_the_traffic_classes_of_ceph() {
        let class = |value: &str| {
            let args = RdmaArgs { rdma_device: Some("mlx5_0".into()), ..Default::default() };
            let setting = |name: &str| (name == "ms_async_rdma_dscp").then(|| value.to_owned());
            args.or_settings(setting).ok()?.rdma_traffic_class
        };
        let classes = ["24", "63", "96", "106", "256"].map(class);
        assert_eq!(classes, [Some(96), Some(252), Some(96), Some(106), None]);
    }

    #[test]
    fn what_cannot_be_is_refused() {
        let device = || RdmaArgs { rdma_device: Some("rxe0".into()), ..Default::default() };
        assert!(RdmaArgs { rdma_mtu: Some(1500), ..device() }.config().is_err());
        assert!(RdmaArgs { rdma_buffers: Some(3), ..device() }.config().is_err());
        assert!(RdmaArgs { rdma_timeout: Some(21), ..device() }.config().is_err());
        let port = |name: &str| (name == "ms_async_rdma_port_num").then(|| "x".to_owned());
        assert!(device().or_settings(port).is_err());
    }
}
