//! `ceph nvmeof listener`.

use super::{Done, NO_TLS, change, check_room, list, number, subsystem, subsystem_mut};
use crate::commands::table::Spec;
use crate::commands::{Args, Cx, Failure, Outcome, errno};
use crate::nvmeof_service::check_gateway_name;
use nvmeof_config::beacon::Beacon;
use nvmeof_config::{Listener, Transport};
use serde_json::json;
use std::net::{IpAddr, SocketAddr};

const PORT: u32 = 4420;
const LISTENERS_MAX: usize = 64;

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    nvmeof!("listener" "add", "rw", "serve a subsystem at an address of a gateway", add,
        "nqn:String host_name:String traddr:String trsvcid:Int,req=false adrfam:String,req=false \
         trtype:String,req=false secure:Bool,req=false force:Bool,req=false"),
    nvmeof!("listener" "del", "rw", "stop serving a subsystem at an address, and end its connections there", delete,
        "nqn:String host_name:String traddr:String trsvcid:Int,req=false adrfam:String,req=false \
         trtype:String,req=false force:Bool,req=false"),
    nvmeof!("listener" "list", "r", "list the listeners of a subsystem", show, "nqn:String"),
];

/// The listener that the arguments describe. `adrfam` is not needed, because the address shows its family.
fn listener(args: &Args) -> Result<Listener, Failure> {
    let (gateway, text) = (args.need("host_name")?, args.need("traddr")?);
    check_gateway_name(&gateway)?;
    let ip = text.trim_matches(['[', ']']).parse().ok().map(|ip: IpAddr| ip.to_canonical());
    let ip = ip.filter(|ip| !ip.is_unspecified() && !ip.is_multicast()).ok_or_else(|| {
        Failure::invalid(format!("traddr must be an IP address that hosts reach, and not '{text}'"))
    })?;
    let port = number(args, "trsvcid", u16::MAX.into())?.unwrap_or(PORT) as u16;
    let transport = match args.text("trtype").map(|text| text.to_lowercase()).as_deref() {
        None | Some("tcp") => Transport::Tcp,
        Some("rdma") => Transport::Rdma,
        Some(other) => {
            return Err(Failure::invalid(format!("trtype must be tcp or rdma, and not '{other}'")));
        }
    };
    Ok(Listener { gateway, transport, address: SocketAddr::new(ip, port) })
}

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |_, state| {
        if args.flag("secure") {
            return Err(Failure::new(errno::EOPNOTSUPP, NO_TLS));
        }
        let new = listener(args)?;
        let Listener { gateway, transport, address } = &new;
        if !state.slots.contains_key(gateway) && !args.flag("force") {
            return Err(Failure::not_found(format!(
                "no gateway named {gateway} has started yet; --force adds the listener anyway"
            )));
        }
        let mut all = state.subsystems.values().flat_map(|subsystem| &subsystem.listeners);
        if let Some(other) = all.find(|it| {
            (it.transport, it.address) == (*transport, *address) && it.gateway != *gateway
        }) {
            let text = format!("{address} belongs to gateway {}", other.gateway);
            return Err(Failure::new(errno::EEXIST, text));
        }
        let (nqn, subsystem) = subsystem_mut(state, args)?;
        if !subsystem.listeners.contains(&new) {
            check_room(subsystem.listeners.len(), LISTENERS_MAX, "listeners in a subsystem")?;
        }
        let done = Done::new(format!("Adding {nqn} listener at {address}"));
        subsystem.listeners.insert(new);
        Ok(done)
    })
}

fn delete(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |_, state| {
        let ((nqn, subsystem), old) = (subsystem_mut(state, args)?, listener(args)?);
        let done = Done::new(format!("Deleting listener {} from {nqn}", old.address));
        Ok(done.remark_if(!subsystem.listeners.remove(&old), "there is no such listener"))
    })
}

fn show(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let service = &cx.services.nvmeof;
    let rows = subsystem(service.view(), args)?.1.listeners.iter().map(|listener| {
        let listens = |beacon: &Beacon| beacon.listener_errors.iter().all(|(it, _)| it != listener);
        json!({
            "host_name": listener.gateway,
            "trtype": listener.transport.to_string(),
            "adrfam": u8::from(listener.address.is_ipv6()),
            "traddr": listener.address.ip().to_string(),
            "trsvcid": listener.address.port(),
            "secure": false,
            "active": service.gateways.beacon(&listener.gateway).is_some_and(listens),
            "manual": true,
        })
    });
    let columns = [
        ("GATEWAY", "host_name"),
        ("TRANSPORT", "trtype"),
        ("ADDRESS", "traddr"),
        ("PORT", "trsvcid"),
        ("ACTIVE", "active"),
    ];
    list(args, vec![("listeners", rows.collect())], &columns)
}
