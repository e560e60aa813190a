//! `ceph nvmeof host` and `ceph nvmeof connection`. No command shows a secret.

use super::{Done, NO_TLS, change, check_nqn, check_room, chosen_subsystem, list};
use super::{secret, subsystem, subsystem_mut};
use crate::commands::table::Spec;
use crate::commands::{Args, Cx, Failure, Outcome, errno};
use nvmeof_config::Host;
use serde_json::json;

/// Of all subsystems together, because each gateway is sent all of them with every change.
const HOSTS_MAX: usize = 8192;
const ANY: &str = "*";

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    nvmeof!("host" "add", "rw", "admit a host to a subsystem, or with * all hosts", add,
        "nqn:String host_nqn:String dhchap_key:String,req=false dhchap_controller_key:String,req=false \
         psk:String,req=false"),
    nvmeof!("host" "del", "rw", "remove a host from a subsystem, and end its connections", delete,
        "nqn:String host_nqn:String force:Bool,req=false"),
    nvmeof!("host" "list", "r", "list the hosts of a subsystem", show, "nqn:String"),
    nvmeof!("host" "change_key", "rw", "set the key with which a host must authenticate", set_key,
        "nqn:String host_nqn:String dhchap_key:String"),
    nvmeof!("host" "del_key", "rw", "let a host connect without authentication", set_key, "nqn:String host_nqn:String"),
    nvmeof!("host" "change_controller_key", "rw", "set the key with which gateways authenticate to a host", set_key,
        "nqn:String host_nqn:String dhchap_controller_key:String"),
    nvmeof!("host" "del_controller_key", "rw", "remove the controller key of a host", set_key,
        "nqn:String host_nqn:String"),
    nvmeof!("connection" "list", "r", "list the controllers of hosts on all gateways", connections,
        "nqn:String,req=false"),
];

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |_, state| {
        if args.has("psk") {
            return Err(Failure::new(errno::EOPNOTSUPP, NO_TLS));
        }
        let count = state.subsystems.values().map(|subsystem| subsystem.hosts.len()).sum();
        let ((nqn, subsystem), name) = (subsystem_mut(state, args)?, args.need("host_nqn")?);
        let key = secret(args, "dhchap_key")?;
        let host = Host { key, controller_key: secret(args, "dhchap_controller_key")? };
        check_keys(&host)?;
        if name == ANY {
            if host.key.is_some() {
                return Err(Failure::invalid("only a host with a name can have a key"));
            }
            subsystem.allow_any_host = true;
            return Ok(Done::new(format!("Allowing open host access to {nqn}")));
        }
        check_nqn(&name)?;
        match subsystem.hosts.get(&name) {
            Some(old) if *old == host => {}
            Some(_) => {
                let text = format!("host {name} has other keys; use `ceph nvmeof host change_key`");
                return Err(Failure::new(errno::EEXIST, text));
            }
            None => check_room(count, HOSTS_MAX, "hosts in all subsystems")?,
        }
        subsystem.hosts.insert(name.clone(), host);
        Ok(Done::new(format!("Adding host {name} to {nqn}")))
    })
}

fn check_keys(host: &Host) -> Result<(), Failure> {
    match host {
        Host { key: None, controller_key: Some(_) } => {
            Err(Failure::invalid("a host with a controller key needs a key of its own"))
        }
        _ => Ok(()),
    }
}

fn delete(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |_, state| {
        let ((nqn, subsystem), name) = (subsystem_mut(state, args)?, args.need("host_nqn")?);
        if name == ANY {
            subsystem.allow_any_host = false;
            return Ok(Done::new(format!("Disabling open host access to {nqn}")));
        }
        let is_missing = subsystem.hosts.remove(&name).is_none();
        Ok(Done::new(format!("Removing host {name} access from {nqn}"))
            .remark_if(is_missing, "the host is not listed")
            .remark_if(subsystem.allow_any_host, "the subsystem still admits any host"))
    })
}

/// Sets or removes either key of a host.
fn set_key(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |_, state| {
        let ((nqn, subsystem), name) = (subsystem_mut(state, args)?, args.need("host_nqn")?);
        let missing = || Failure::not_found(format!("subsystem {nqn} has no host {name}"));
        let host = subsystem.hosts.get_mut(&name).ok_or_else(missing)?;
        let (key, argument) = match args.prefix().ends_with("controller_key") {
            true => (&mut host.controller_key, "dhchap_controller_key"),
            false => (&mut host.key, "dhchap_key"),
        };
        let is_removal = args.prefix().contains(" del_");
        if !is_removal {
            args.need(argument)?;
        }
        *key = secret(args, argument)?;
        check_keys(host)?;
        let verb = if is_removal { "Deleting" } else { "Changing" };
        Ok(Done::new(format!("{verb} key for host {name} on subsystem {nqn}")))
    })
}

fn show(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (nqn, subsystem) = subsystem(cx.services.nvmeof.view(), args)?;
    let rows = subsystem.hosts.iter().map(|(name, host)| {
        let origin = match (&host.controller_key, &host.key, &subsystem.key) {
            (Some(_), ..) => "host_specific",
            (None, Some(_), Some(_)) => "subsystem_implicit",
            _ => "no_key",
        };
        json!({
            "nqn": name,
            "use_psk": false,
            "use_dhchap": host.key.is_some(),
            "dhchap_controller_origin": origin,
        })
    });
    let fields = vec![
        ("allow_any_host", subsystem.allow_any_host.into()),
        ("subsystem_nqn", nqn.into()),
        ("hosts", rows.collect()),
    ];
    let columns =
        [("NQN", "nqn"), ("KEY", "use_dhchap"), ("CONTROLLER KEY", "dhchap_controller_origin")];
    let status = if subsystem.allow_any_host { "the subsystem admits any host" } else { "" };
    Ok(list(args, fields, &columns)?.with_status(status))
}

fn connections(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (service, mut rows) = (&cx.services.nvmeof, Vec::new());
    let chosen = chosen_subsystem(service.view(), args)?;
    for beacon in service.gateways.beacons() {
        let all = beacon.details.iter().flat_map(|details| &details.connections);
        for it in all.filter(|it| chosen.as_ref().is_none_or(|nqn| *nqn == it.subsystem)) {
            let subsystem = service.view().subsystems.get(&it.subsystem);
            let host = subsystem.and_then(|subsystem| subsystem.hosts.get(&it.host));
            rows.push(json!({
                "nqn": it.host,
                "traddr": it.peer.ip().to_string(),
                "trsvcid": it.peer.port(),
                "trtype": it.transport.to_string(),
                "adrfam": u8::from(it.peer.is_ipv6()),
                "connected": true,
                "qpairs_count": it.queues,
                "controller_id": it.controller,
                "use_psk": false,
                "use_dhchap": host.is_some_and(|host| host.key.is_some()),
                "subsystem": it.subsystem,
                "gateway": beacon.gateway,
            }));
        }
    }
    let columns = [
        ("HOST", "nqn"),
        ("SUBSYSTEM", "subsystem"),
        ("GATEWAY", "gateway"),
        ("TRANSPORT", "trtype"),
        ("ADDRESS", "traddr"),
        ("CONTROLLER", "controller_id"),
        ("QUEUES", "qpairs_count"),
    ];
    let nqn = chosen.unwrap_or_default();
    list(args, vec![("subsystem_nqn", nqn.into()), ("connections", rows.into())], &columns)
}
