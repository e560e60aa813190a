//! What NVMe-oF gateways serve. The monitors store it, and gateways keep no other state.

pub mod beacon;
mod secret;

pub use secret::{Secret, SecretError};

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// The name of the subsystem that lists the others.
pub const DISCOVERY_NQN: &str = "nqn.2014-08.org.nvmexpress.discovery";
/// The longest NVMe Qualified Name.
pub const NQN_BYTES_MAX: usize = 223;
/// The most namespaces at one time. It is also the highest ID that release 0.3.0 knows.
pub const NAMESPACES_MAX: u32 = 4096;
/// The highest ID of a namespace. The two above it have other meanings in commands.
pub const NAMESPACE_ID_MAX: u32 = u32::MAX - 2;
/// Each gateway has a slot below this number, which gives it controller IDs of its own.
pub const GATEWAYS_MAX: u16 = 16;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// Rises with every change.
    pub epoch: u64,
    /// By NQN.
    pub subsystems: BTreeMap<String, Subsystem>,
}

/// A set of disks, the hosts that may use them, and the addresses at which they do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subsystem {
    /// At most 20 ASCII characters.
    pub serial: String,
    /// Whether hosts that are not listed may connect, without authentication.
    pub allow_any_host: bool,
    /// By NQN.
    pub hosts: BTreeMap<String, Host>,
    /// By namespace ID, from 1 to [`NAMESPACE_ID_MAX`].
    pub namespaces: BTreeMap<u32, Namespace>,
    pub listeners: BTreeSet<Listener>,
}

impl Subsystem {
    pub fn admits(&self, host: &str) -> bool {
        self.allow_any_host || self.hosts.contains_key(host)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// The secret with which the host must authenticate.
    pub key: Option<Secret>,
    /// The secret with which the gateway authenticates, if the host asks for that.
    pub controller_key: Option<Secret>,
}

/// An image as a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespace {
    pub pool: i64,
    /// Empty for the pool's default namespace.
    pub rados_namespace: String,
    pub image_id: String,
    /// The namespace's UUID, which is also its NGUID.
    pub uuid: [u8; 16],
    /// 512 or 4096.
    pub block_bytes: u32,
    /// The size of the image. A partial block at its end is not served.
    pub size_bytes: u64,
    pub read_only: bool,
    /// The image's stripe unit is below 4 KiB, so a write of that size is not atomic. Each gateway reads this from the image.
    #[serde(skip)]
    pub is_finely_striped: bool,
}

impl Namespace {
    pub fn blocks(&self) -> u64 {
        self.size_bytes / u64::from(self.block_bytes)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Listener {
    /// The name of the gateway that listens.
    pub gateway: String,
    pub transport: Transport,
    /// Hosts learn it from the discovery log, so it is never a wildcard.
    pub address: SocketAddr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    Tcp,
    Rdma,
}

impl std::fmt::Display for Transport {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(if *self == Self::Tcp { "TCP" } else { "RDMA" })
    }
}
