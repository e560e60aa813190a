//! `ceph nvmeof gateway`, and the gateways in `ceph status`.

use super::{Done, change, list};
use crate::commands::table::Spec;
use crate::commands::{Args, Cx, Failure, Outcome, errno};
use crate::nvmeof_service::NvmeofService;
use serde_json::{Value, json};

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    nvmeof!("gateway" "list", "r", "list the gateways", show, ""),
    nvmeof!("gateway" "info", "r", "same as `nvmeof gateway list`", show, ""),
    nvmeof!("gw" "info", "r", "same as `nvmeof gateway list`", show, ""),
    nvmeof!("gateway" "del", "rw", "forget a gateway that is down, with its listeners", delete, "host_name:String"),
];

fn delete(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |cx, state| {
        let name = args.need("host_name")?;
        if state.slots.remove(&name).is_some() && !cx.services.nvmeof.gateways.is_down(&name) {
            return Err(Failure::new(errno::EBUSY, format!("gateway {name} is not down")));
        }
        for subsystem in state.subsystems.values_mut() {
            subsystem.listeners.retain(|listener| listener.gateway != name);
        }
        Ok(Done::new(format!("Deleting gateway {name}")))
    })
}

fn show(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let columns = [
        ("NAME", "name"),
        ("STATE", "state"),
        ("HOSTNAME", "hostname"),
        ("CORES", "cores"),
        ("HOSTS", "hosts"),
        ("CONTROLLERS", "controllers"),
        ("VERSION", "version"),
    ];
    list(args, vec![("gateways", rows(&cx.services.nvmeof))], &columns)
}

/// One object for each gateway.
pub fn rows(service: &NvmeofService) -> Value {
    let rows = service.view().slots.iter().map(|(name, slot)| {
        let beacon = service.gateways.beacon(name);
        json!({
            "name": name,
            "state": service.gateways.state(name),
            "slot": slot,
            "hostname": beacon.map(|beacon| &beacon.hostname),
            "version": beacon.map(|beacon| &beacon.version),
            "cores": beacon.map(|beacon| beacon.cores),
            "hosts": beacon.map(|beacon| beacon.hosts.len()),
            "controllers": beacon.map(|beacon| beacon.controllers),
        })
    });
    rows.collect()
}

/// The field `nvmeof` of `ceph status`, if the cluster has gateways or subsystems.
pub fn summary_json(service: &NvmeofService) -> Option<Value> {
    let state = service.view();
    (!state.slots.is_empty() || !state.subsystems.is_empty()).then(|| {
        json!({
            "num_gateways": state.slots.len(),
            "num_up_gateways": service.gateways.beacons().count(),
            "num_subsystems": state.subsystems.len(),
            "num_namespaces": state.all_served().count(),
            "num_hosts": service.gateways.host_count(),
        })
    })
}

/// The same as a line of text, or nothing.
pub fn summary_line(service: &NvmeofService) -> String {
    summary_json(service).map_or(String::new(), |it| {
        format!(
            "    nvmeof: {} gateways: {} up; {} namespaces, {} hosts connected\n",
            it["num_gateways"], it["num_up_gateways"], it["num_namespaces"], it["num_hosts"]
        )
    })
}
