//! Which host an OSD belongs to.
//!
//! No single sign tells. A host may be renamed, get another address or lose its files, two hosts may have one name, and a
//! disk that moves leaves its directory behind. So an OSD is this host's if two of these three agree.

use crate::host::{self, Directory, OsdDirectory, Reservation};
use crate::monitors::Monitors;
use maps::{OsdMap, osd_state};
use std::net::IpAddr;
use types::{Fsid, OsdId};

#[derive(Debug, Clone, Copy)]
pub struct Signs {
    /// `None` if no boot of the OSD is known.
    pub last_boot: Option<LastBoot>,
    pub directory: Directory,
    /// This host is creating it.
    pub is_reserved: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct LastBoot {
    pub had_our_name: bool,
    pub had_our_address: bool,
}

impl Signs {
    pub fn is_ours(&self) -> bool {
        let has_files =
            self.is_reserved || matches!(self.directory, Directory::Own | Directory::Unnamed);
        self.last_boot.map_or(has_files, |boot| {
            u8::from(boot.had_our_name) + u8::from(boot.had_our_address) + u8::from(has_files) >= 2
        })
    }
}

/// The UUID of an OSD that exists and is not destroyed.
pub fn live_uuid(map: &OsdMap, id: u32) -> Option<Fsid> {
    (map.exists(OsdId(id)) && !map.is_destroyed(OsdId(id))).then(|| map.uuid[id as usize])
}

/// It has never been up and in, so it has never held data.
pub fn is_new(map: &OsdMap, osd: OsdId) -> bool {
    map.state[osd.0 as usize] & osd_state::NEW != 0
}

fn address(map: &OsdMap, osd: OsdId) -> Option<IpAddr> {
    Some(map.addrs[osd.0 as usize].client.msgr2()?.sock?.ip())
}

/// Describes the host of an OSD of the map, as in "host b at 10.0.0.2", unless it is this one.
pub async fn other_host(
    monitors: &Monitors,
    map: &OsdMap,
    osd: OsdId,
) -> anyhow::Result<Option<String>> {
    let (uuid, own) = (map.uuid[osd.0 as usize], host::addresses()?);
    // Until a replacement boots, the monitors describe its predecessor.
    let has_booted = map.is_up(osd) || !is_new(map, osd);
    let boot =
        monitors.metadata(osd.0, "hostname").await?.zip(address(map, osd)).filter(|_| has_booted);
    let signs = Signs {
        last_boot: boot.as_ref().map(|(name, address)| LastBoot {
            had_our_name: *name == host::name(),
            had_our_address: own.contains(address),
        }),
        directory: OsdDirectory(osd.0).compare(uuid),
        is_reserved: Reservation::of(uuid).is_some(),
    };
    let host =
        boot.map_or("another host".into(), |(name, address)| format!("host {name} at {address}"));
    Ok((!signs.is_ours()).then_some(host))
}

/// Fails if another machine runs OSDs in the CRUSH bucket that this host's OSDs would join.
///
/// OSDs that are down cause only a warning, because this host may be theirs, reinstalled with another address.
pub async fn check_name(monitors: &Monitors) -> anyhow::Result<()> {
    let (map, name) = (monitors.map().await?, host::name());
    let options = crate::settings::of_conf("")?;
    if options.contains_key("crush_location") || options.contains_key("crush_location_hook") {
        return Ok(());
    }
    let devices = map.crush.item_id(&name).map(|bucket| map.crush.devices_below(bucket));
    let osds = devices.into_iter().flatten().map(|id| OsdId(id as u32));
    let mut warning = None;
    for osd in osds.filter(|osd| map.exists(*osd) && !map.is_destroyed(*osd)) {
        let Some(other) = other_host(monitors, &map, osd).await? else { continue };
        let text = format!(
            "this host's name is that of the CRUSH bucket {name}, whose osd.{osd} is on {other}"
        );
        anyhow::ensure!(
            !map.is_up(osd),
            "{text}; rename this host, or set `crush location` in its ceph.conf"
        );
        warning = Some(text);
    }
    if let Some(text) = warning {
        runtime::reportln!(
            "warning: {text}; if that is another machine, both are one failure domain"
        );
    }
    Ok(())
}
