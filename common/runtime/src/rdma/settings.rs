//! The options of ceph.conf that describe an RDMA device, for daemons and clients alike.

use super::{RdmaConfig, Way};

/// The values of the options. Each is `None` if it is not set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    pub port: Option<u8>,
    pub gid_index: Option<u8>,
    pub traffic_class: Option<u8>,
    pub way: Option<Way>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{name} = {value}: must be {expected}")]
pub struct InvalidSetting {
    name: &'static str,
    value: String,
    expected: &'static str,
}

impl Settings {
    /// Returns the device's name, if one is set. `setting` returns the value of an option.
    pub fn device(setting: impl Fn(&str) -> Option<String>) -> Option<String> {
        let name = setting("ms_async_rdma_device_name")?;
        Some(name.trim().to_owned()).filter(|name| !name.is_empty())
    }

    /// Whether the messenger of a network is `async+rdma`. `network` is `ms_public_type` or `ms_cluster_type`.
    pub fn is_chosen(setting: impl Fn(&str) -> Option<String>, network: &str) -> bool {
        let own = setting(network).filter(|text| !text.trim().is_empty());
        own.or_else(|| setting("ms_type")).is_some_and(|text| text.contains("rdma"))
    }

    pub fn read(setting: impl Fn(&str) -> Option<String>) -> Result<Self, InvalidSetting> {
        let number = |name, max: u8, expected| {
            let parse = |text: &str| text.parse().ok().filter(|number| *number <= max);
            parsed(name, setting(name), expected, parse)
        };
        let flag = |name| parsed(name, setting(name), "true or false", types::options::boolean);
        Ok(Self {
            port: number("ms_async_rdma_port_num", u8::MAX, "0 to 255")?,
            gid_index: number("ms_async_rdma_gid_idx", u8::MAX, "0 to 255")?,
            traffic_class: number("ms_async_rdma_dscp", u8::MAX, "0 to 255")?.map(traffic_class),
            way: flag("ms_async_rdma_cm")?.map(|is_cm| if is_cm { Way::Cm } else { Way::Tcp }),
        })
    }

    /// Returns the default configuration with these settings applied.
    pub fn config(self, device: &str) -> RdmaConfig {
        let default = RdmaConfig::new(device);
        RdmaConfig {
            port: self.port.unwrap_or(default.port),
            gid_index: self.gid_index,
            traffic_class: self.traffic_class.unwrap_or(default.traffic_class),
            way: self.way.unwrap_or(default.way),
            ..default
        }
    }
}

/// Converts `ms_async_rdma_dscp`. Despite its name, Ceph sends the value as the whole traffic class, and its users write
/// 96 or 106. Those cannot be a DSCP, which has six bits, so both readings fit in one option.
fn traffic_class(value: u8) -> u8 {
    if value < 64 { value << 2 } else { value }
}

fn parsed<T>(
    name: &'static str,
    value: Option<String>,
    expected: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, InvalidSetting> {
    let parse = |value: String| parse(value.trim()).ok_or(InvalidSetting { name, value, expected });
    value.map(parse).transpose()
}
