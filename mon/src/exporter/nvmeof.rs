//! Metrics of the NVMe-oF gateways. No series is per host or per namespace, so their number is bounded.

use crate::nvmeof_service::NvmeofService;
use nvmeof_config::beacon::{Beacon, Tally};
use types::prometheus::Exposition;

pub(super) fn metrics(service: &NvmeofService, out: &mut Exposition) {
    let (state, gateways) = (service.view(), &service.gateways);
    if state.slots.is_empty() {
        return;
    }
    for (name, help, count) in [
        ("kermes_nvmeof_subsystems", "Subsystems.", state.subsystems.len()),
        ("kermes_nvmeof_namespaces", "Namespaces that are served.", state.all_served().count()),
        ("kermes_nvmeof_hosts", "Hosts that are connected to any gateway.", gateways.host_count()),
    ] {
        out.single(name, "gauge", help, count as f64);
    }
    let mut up =
        out.metric("kermes_nvmeof_gateway_up", "gauge", "1 for a gateway that is not down.");
    for name in state.slots.keys() {
        up.add(&[("gateway", name)], u8::from(!gateways.is_down(name)).into());
    }
    let mut per_gateway = |name, kind, help, value: fn(&Beacon) -> f64| {
        let mut metric = out.metric(name, kind, help);
        gateways.beacons().for_each(|it| metric.add(&[("gateway", &it.gateway)], value(it)));
    };
    let help = "Controllers of hosts.";
    per_gateway("kermes_nvmeof_controllers", "gauge", help, |it| it.controllers as f64);
    let help = "I/O commands that have failed.";
    per_gateway("kermes_nvmeof_errors_total", "counter", help, |it| it.totals.errors as f64);
    let mut per_operation = |name, help, value: fn(Tally) -> f64| {
        let mut metric = out.metric(name, "counter", help);
        for Beacon { gateway, totals, .. } in gateways.beacons() {
            for (op, tally) in
                [("read", totals.reads), ("write", totals.writes), ("discard", totals.discards)]
            {
                metric.add(&[("gateway", gateway), ("op", op)], value(tally));
            }
        }
    };
    per_operation("kermes_nvmeof_commands_total", "I/O commands.", |it| it.commands as f64);
    per_operation("kermes_nvmeof_bytes_total", "Bytes of I/O commands.", |it| it.bytes as f64);
    let help = "The sum of the latencies of I/O commands.";
    per_operation("kermes_nvmeof_latency_seconds_total", help, |it| it.nanoseconds as f64 / 1e9);
}
