//! The health checks of the gateways.

use super::gateways::Gateways;
use crate::health_check::{Check, Severity};
use std::collections::BTreeMap;

pub fn checks(gateways: &Gateways, out: &mut Vec<Check>) {
    let mut check = |code, [one, many]: [&str; 2], detail: Vec<String>| {
        let count = detail.len() as u64;
        let summary = format!("{count} NVMe-oF {}", if count == 1 { one } else { many });
        let check = Check { code, severity: Severity::Warn, summary, count, detail };
        out.extend((count > 0).then_some(check));
    };
    let down = gateways.down().map(|name| format!("gateway {name} is down"));
    check("NVMEOF_GATEWAY_DOWN", ["gateway is down", "gateways are down"], down.collect());

    let cut_off = gateways.beacons().filter(|beacon| beacon.has_lost_osds);
    let cut_off = cut_off.map(|beacon| format!("gateway {} reaches no OSD", beacon.gateway));
    let summaries = ["gateway reaches no OSD", "gateways reach no OSD"];
    check("NVMEOF_GATEWAY_CUT_OFF", summaries, cut_off.collect());

    let listeners = gateways.beacons().flat_map(|beacon| &beacon.listener_errors);
    let listeners = listeners.map(|(listener, error)| {
        format!("gateway {} cannot listen on {}: {error}", listener.gateway, listener.address)
    });
    let summaries = ["listener has failed", "listeners have failed"];
    check("NVMEOF_LISTENER_FAILED", summaries, listeners.collect());

    let mut images = BTreeMap::new();
    for beacon in gateways.beacons() {
        for (id, error) in &beacon.image_errors {
            let line = || format!("{id}, on gateway {}: {error}", beacon.gateway);
            images.entry(id).or_insert_with(line);
        }
    }
    let summaries = ["namespace has an unusable image", "namespaces have unusable images"];
    check("NVMEOF_IMAGE_UNUSABLE", summaries, images.into_values().collect());
}
