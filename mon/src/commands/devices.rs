//! `device ...`: the disks under OSDs, by what these say of themselves (`device_ids` in their metadata,
//! `sda=VENDOR_MODEL_SERIAL,..`). One on a file has none.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, answer, answer_text};
use crate::services::Services;
use crate::text::{Align::Left, Table};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::OsdId;

pub const COMMANDS: &[Spec] = &[
    cmd("device ls", "", "mgr", "r", "devices and the daemons on them", ls),
    cmd("device ls-by-daemon", "who:String", "mgr", "r", "devices of a daemon", ls_by_daemon),
    cmd("device ls-by-host", "host:String", "mgr", "r", "devices of a host", ls_by_host),
    cmd("device ls-lights", "", "mgr", "r", "devices whose light is on", lights),
    cmd("device info", "devid:String", "mgr", "r", "one device", info),
];

#[derive(Default)]
struct Device {
    /// Host and name there.
    places: BTreeSet<(String, String)>,
    daemons: Vec<String>,
}

fn devices(s: &Services) -> BTreeMap<String, Device> {
    let mut out = BTreeMap::<String, Device>::new();
    for osd in s.osd.map().osds() {
        let Some(said) = s.osd.metadata(osd.0) else { continue };
        let host = said["hostname"].as_str().unwrap_or_default();
        let ids = said["device_ids"].as_str().unwrap_or_default().split(',');
        for (name, id) in ids.filter_map(|pair| pair.split_once('=')) {
            let device = out.entry(id.to_owned()).or_default();
            device.places.insert((host.to_owned(), name.to_owned()));
            device.daemons.push(format!("osd.{osd}"));
        }
    }
    out
}

fn json_of((id, device): (&String, &Device)) -> Value {
    let place = |(host, name): &(String, String)| json!({"host": host, "dev": name, "path": ""});
    let places: Vec<Value> = device.places.iter().map(place).collect();
    json!({"devid": id, "location": places, "daemons": device.daemons})
}

fn table(headings: &[&str]) -> Table {
    headings.iter().fold(Table::default(), |table, heading| table.column(heading, Left, Left))
}

/// Names on some host, or with the hosts.
fn places(device: &Device, host: Option<&str>) -> String {
    let place = |(at, name): &(String, String)| match host {
        Some(host) => (at == host).then(|| name.clone()),
        None => Some(format!("{at}:{name}")),
    };
    device.places.iter().filter_map(place).collect::<Vec<_>>().join(" ")
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let all = devices(cx.services);
    let plain = || {
        let mut table = table(&["DEVICE", "HOST:DEV", "DAEMONS", "WEAR", "LIFE EXPECTANCY"]);
        for (id, device) in &all {
            table.row([id.clone(), places(device, None), device.daemons.join(" ")]);
        }
        table.render()
    };
    answer(args, || all.iter().map(json_of).collect(), plain)
}

fn ls_by_daemon(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let who = args.need("who")?;
    let map = cx.services.osd.map();
    let osd = who.strip_prefix("osd.").and_then(|id| id.parse().ok());
    let is_monitor =
        || who.strip_prefix("mon.").is_some_and(|name| cx.services.mon.map.mons.contains_key(name));
    if !osd.is_some_and(|osd| map.exists(OsdId(osd))) && !is_monitor() {
        return Err(Failure::not_found(format!("daemon {who} not found")));
    }
    let mut own = devices(cx.services);
    own.retain(|_, device| device.daemons.contains(&who));
    let plain = || {
        let mut table = table(&["DEVICE", "HOST:DEV", "EXPECTED FAILURE"]);
        own.iter().for_each(|(id, device)| table.row([id.clone(), places(device, None)]));
        table.render()
    };
    answer(args, || own.iter().map(json_of).collect(), plain)
}

fn ls_by_host(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let host = args.need("host")?;
    let mut own = devices(cx.services);
    own.retain(|_, device| device.places.iter().any(|(at, _)| *at == host));
    let plain = || {
        let mut table = table(&["DEVICE", "DEV", "DAEMONS", "EXPECTED FAILURE"]);
        for (id, device) in &own {
            table.row([id.clone(), places(device, Some(&host)), device.daemons.join(" ")]);
        }
        table.render()
    };
    answer(args, || own.iter().map(json_of).collect(), plain)
}

fn lights(_: &mut Cx<'_>, _: &Args) -> Outcome {
    answer_text(maps::json::pretty(&json!({"fault": [], "ident": []})))
}

fn info(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let id = args.need("devid")?;
    let all = devices(cx.services);
    let device =
        all.get(&id).ok_or_else(|| Failure::not_found(format!("device {id} not found")))?;
    let plain = || {
        let (at, daemons) = (places(device, None), device.daemons.join(" "));
        format!("device {id}\nattachment {at}\ndaemons {daemons}\n")
    };
    answer(args, || json_of((&id, device)), plain)
}
