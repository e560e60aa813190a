//! Which daemons the monitors admit, and when an upgrade is complete.
//!
//! A daemon reports its [`KermesRelease`] in its metadata, which monitors of the previous release
//! store too. Once all daemons have reported this release, the leader says so in the map
//! ([`OsdMap::all_run_this_release`]), and the previous release is refused as well.

use crate::mon_service::{HostMetadata, MonService};
use crate::osd_service::OsdService;
use maps::map_flags::{REQUIRE_0_3, REQUIRE_0_4, REQUIRE_0_7};
use maps::{KermesRelease, OsdMap};
use types::time::Now;
use types::{Epoch, OsdId};

/// The flags without which daemons of 0.6.0 store no large values and hold no PGs.
pub const FLAGS_FOR_0_6: u32 = REQUIRE_0_3 | REQUIRE_0_4;

/// The release of a daemon that has reported this metadata and this version.
pub fn release_of(host: &HostMetadata, version: &str) -> KermesRelease {
    KermesRelease::reported(host.get(KermesRelease::KEY).map(String::as_str), version)
}

/// Why a daemon of this release may not join the cluster.
pub fn refusal(map: &OsdMap, release: KermesRelease) -> Option<String> {
    let this = KermesRelease::THIS;
    match release.check() {
        Err(incompatible) => Some(format!("it {incompatible}")),
        Ok(()) if release < this && map.all_run_this_release() => {
            Some(format!("it runs Kermes {release}, and the upgrade to {this} is complete"))
        }
        Ok(()) => None,
    }
}

/// Whether a daemon of this version is known to run another build than this monitor.
pub fn is_other_version(version: &str) -> bool {
    version.contains("(kermes ") && version != crate::VERSION
}

/// The release with which an OSD has booted last. It is unknown after a rebuild of the monitors.
fn last_release(osds: &OsdService, osd: OsdId) -> Option<KermesRelease> {
    let metadata = osds.latest_metadata(osd)?;
    let version = metadata["ceph_version"].as_str().unwrap_or_default();
    Some(KermesRelease::reported(metadata[KermesRelease::KEY].as_str(), version))
}

/// Marks the OSDs down that have booted with a release that is too old. They have either been
/// stopped with their cluster, or they boot again and are refused. Returns lines for the log.
pub fn mark_old_osds_down(now: Now, osds: &mut OsdService) -> Vec<String> {
    let map = osds.map().clone();
    if map.all_run_this_release() {
        return Vec::new();
    }

    let mut lines = Vec::new();
    for osd in map.osds().filter(|osd| map.is_up(*osd)) {
        if let Some(Err(incompatible)) = last_release(osds, osd).map(KermesRelease::check) {
            osds.mark_down(now, osd);
            lines.push(format!("osd.{osd} is marked down, because it {incompatible}"));
        }
    }
    lines
}

/// Sets the flag of this release in the next map, if no daemon of the previous one can return.
pub fn complete_upgrade(osds: &mut OsdService, monitors: &MonService) {
    let map = osds.view();
    if map.all_run_this_release() {
        return;
    }

    let is_upgraded = |release: Option<KermesRelease>| release >= Some(KermesRelease::THIS);
    let has_booted = |osd| map.info_of(osd).is_some_and(|info| info.up_from > Epoch(0));
    let may_run = |osd: &OsdId| map.is_up(*osd) || has_booted(*osd) && !map.is_destroyed(*osd);
    let mut known = map.osds().filter(may_run).peekable();
    if known.peek().is_some()
        && monitors.view().ranks.iter().all(|name| is_upgraded(monitors.release_of(name)))
        && known.all(|osd| is_upgraded(last_release(osds, osd)))
    {
        drop(known);
        osds.edit().flags |= REQUIRE_0_7;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::osd_service::tests::{World, at};

    #[test]
    fn an_upgrade_is_complete_only_when_every_monitor_has_reported_this_release() {
        let mut w = World::up(1);
        let (key, number) = KermesRelease::own_metadata();
        w.osd.set_metadata(0, Some(serde_json::json!({ key: number })));
        let mut monitors = MonService::load(&w.store, "a", at(0).wall).unwrap().unwrap();
        monitors.map.ranks.push("b".into());

        let reports = [HostMetadata::new(), [KermesRelease::own_metadata()].into()];
        let is_complete = [None].into_iter().chain(reports.map(Some)).map(|host| {
            monitors.hosts.extend(host.map(|host| ("b".to_owned(), host)));
            complete_upgrade(&mut w.osd, &monitors);
            w.osd.view().all_run_this_release()
        });
        assert_eq!(Vec::from_iter(is_complete), [false, false, true]);
    }
}
