//! `ceph nvmeof subsystem`.

use super::namespaces::release;
use super::{Done, change, check_nqn, check_room, chosen_subsystem, list, number};
use super::{secret, subsystem_mut};
use crate::commands::table::Spec;
use crate::commands::{Args, Cx, Failure, Outcome, errno};
use crate::nvmeof_service::state::Subsystem;
use nvmeof_config::{DISCOVERY_NQN, NAMESPACES_MAX};
use serde_json::json;
use sha2::{Digest, Sha256};

const SUBSYSTEMS_MAX: usize = 512;
const SERIAL_BYTES_MAX: usize = 20;

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    nvmeof!("subsystem" "add", "rw", "create a subsystem, which admits no host yet", add,
        "nqn:String max_namespaces:Int,req=false no_group_append:Bool,req=false serial_number:String,req=false \
         dhchap_key:String,req=false"),
    nvmeof!("subsystem" "del", "rw", "delete a subsystem; with --force also its namespaces", delete,
        "nqn:String force:Bool,req=false"),
    nvmeof!("subsystem" "list", "r", "list subsystems", show, "nqn:String,req=false serial_number:String,req=false"),
    nvmeof!("subsystem" "get", "r", "show a subsystem", show, "nqn:String"),
    nvmeof!("subsystem" "change_key", "rw", "set the key with which gateways authenticate to hosts", set_key,
        "nqn:String dhchap_key:String"),
    nvmeof!("subsystem" "del_key", "rw", "remove the key of a subsystem", set_key, "nqn:String"),
];

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |cx, state| {
        let nqn = args.need("nqn")?;
        check_nqn(&nqn)?;
        if nqn == DISCOVERY_NQN {
            return Err(Failure::invalid(format!("{nqn} is the name of the discovery service")));
        }
        let serial = args.text("serial_number").unwrap_or_else(|| {
            let hash = Sha256::new_with_prefix(cx.services.mon.map.fsid.0).chain_update(&nqn);
            hash.finalize()[..7]
                .iter()
                .fold("Kermes".into(), |text, byte| format!("{text}{byte:02x}"))
        });
        let is_text = serial.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_text || !(1..=SERIAL_BYTES_MAX).contains(&serial.len()) {
            return Err(Failure::invalid(format!(
                "a serial number has up to {SERIAL_BYTES_MAX} ASCII characters, unlike '{serial}'"
            )));
        }
        let namespaces_max =
            number(args, "max_namespaces", NAMESPACES_MAX)?.unwrap_or(NAMESPACES_MAX);
        let key = secret(args, "dhchap_key")?;
        let earlier = state.history.other_with_serial(&nqn, &serial);
        let remark = earlier.map_or(String::new(), |other| {
            format!(
                "warning: subsystem {other} has had the serial number {serial}. On its hosts, the names of its disks in \
                 /dev/disk/by-id now lead to those of this one"
            )
        });
        let exists = |text| Err(Failure::new(errno::EEXIST, text));
        if let Some(old) = state.subsystems.get(&nqn) {
            if (&old.serial, old.namespaces_max, &old.key) != (&serial, namespaces_max, &key) {
                return exists(format!("subsystem {nqn} exists with other settings"));
            }
        } else if let Some((other, _)) = state.subsystems.iter().find(|(_, it)| it.serial == serial)
        {
            return exists(format!("subsystem {other} has the serial number {serial}"));
        } else {
            check_room(state.subsystems.len(), SUBSYSTEMS_MAX, "subsystems")?;
            let new = Subsystem { serial, namespaces_max, key, ..Subsystem::default() };
            state.subsystems.insert(nqn.clone(), new);
        }
        let done = Done::new(format!("Adding subsystem {nqn}"));
        Ok(Done { field: Some(("nqn", nqn.into())), remark, ..done })
    })
}

fn delete(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |cx, state| {
        let nqn = args.need("nqn")?;
        let served = state.all_served().filter(|(id, _)| id.subsystem == nqn).count();
        if served > 0 && !args.flag("force") {
            let text =
                format!("subsystem {nqn} has {served} namespace(s); --force removes them too");
            return Err(Failure::new(errno::EBUSY, text));
        }
        let ids = state.volumes.keys().filter(|id| id.subsystem == nqn).cloned().collect();
        release(cx, state, ids)?;
        let is_missing = state.subsystems.remove(&nqn).is_none();
        Ok(Done::new(format!("Deleting subsystem {nqn}"))
            .remark_if(is_missing, "it does not exist"))
    })
}

fn set_key(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |_, state| {
        let (nqn, subsystem) = subsystem_mut(state, args)?;
        let is_removal = args.prefix().ends_with("del_key");
        if !is_removal {
            args.need("dhchap_key")?;
        }
        subsystem.key = secret(args, "dhchap_key")?;
        let verb = if is_removal { "Deleting" } else { "Changing" };
        Ok(Done::new(format!("{verb} key for subsystem {nqn}")))
    })
}

fn show(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let state = cx.services.nvmeof.view();
    let (chosen, serial) = (chosen_subsystem(state, args)?, args.text("serial_number"));
    let shown = state.subsystems.iter().filter(|(nqn, subsystem)| {
        chosen.as_ref().is_none_or(|chosen| chosen == *nqn)
            && serial.as_ref().is_none_or(|serial| *serial == subsystem.serial)
    });
    let rows = shown.map(|(nqn, subsystem)| {
        json!({
            "nqn": nqn,
            "enable_ha": true,
            "serial_number": subsystem.serial,
            "namespace_count": state.all_served().filter(|(id, _)| id.subsystem == *nqn).count(),
            "subtype": "NVMe",
            "max_namespaces": subsystem.namespaces_max,
            "has_dhchap_key": subsystem.key.is_some(),
            "allow_any_host": subsystem.allow_any_host,
        })
    });
    let columns = [
        ("NQN", "nqn"),
        ("SERIAL", "serial_number"),
        ("NAMESPACES", "namespace_count"),
        ("ANY HOST", "allow_any_host"),
        ("KEY", "has_dhchap_key"),
    ];
    list(args, vec![("subsystems", rows.collect())], &columns)
}
