//! `mgr ...`: the manager, which is this monitor ([`crate::manager`]).

pub mod schedule;
pub mod snap_schedule;
pub mod task;

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, VERSION, answer_json, errno};
use crate::manager::{self, ALWAYS_ON};
use crate::services::Services;
use maps::dump::addrvec;
use messenger::auth::{AuthName, EntityAuth};
use serde_json::{Map, Value, json};

pub const COMMANDS: &[Spec] = &[
    cmd("mgr dump", "epoch:Int,range=0,req=false", "mgr", "r", "the MgrMap", dump),
    cmd("mgr stat", "", "mgr", "r", "whether a manager is active", stat),
    cmd("mgr services", "", "mgr", "r", "services of the active manager", services),
    cmd("mgr module ls", "", "mgr", "r", "modules of the active manager", modules),
    cmd(
        "mgr module enable",
        "module:String force:Choices,req=false,strings=--force",
        "mgr",
        "rw",
        "succeed if a module is enabled; modules cannot be switched",
        switch_module,
    ),
    cmd(
        "mgr module disable",
        "module:String",
        "mgr",
        "rw",
        "succeed if a module is not enabled; modules cannot be switched",
        switch_module,
    ),
    cmd("mgr versions", "", "mgr", "r", "versions of running managers", versions),
    cmd("mgr metadata", "who:String,req=false", "mgr", "r", "metadata of managers", metadata),
    cmd("mgr count-metadata", "property:String", "mgr", "r", "count managers by a property", count),
];

/// Creates the entity as which the leader works on images, unless it exists.
fn create_rbd_key(cx: &mut Cx<'_>, args: &Args, entity: AuthName) -> Result<(), Failure> {
    if cx.services.auth.get(&entity).is_none() {
        let caps = ["mon", "osd"].map(|service| (service.to_owned(), "profile rbd".to_owned()));
        let key = super::ciphers::new_key(cx, args, &entity)?;
        cx.services.auth.set(entity, EntityAuth { key, caps: caps.into() });
    }
    Ok(())
}

fn dump(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = manager::map(&cx.services.mon);
    if args.int("epoch")?.is_some_and(|epoch| epoch != 0 && epoch != map.epoch.0 as i64) {
        return Err(Failure::not_found("there is no map for that epoch"));
    }
    let module = |name: &str| json!({"name": name, "can_run": true, "error_string": "", "module_options": {}});
    let modules: Vec<Value> =
        ALWAYS_ON.into_iter().chain(map.modules.iter().map(String::as_str)).map(module).collect();
    answer_json(
        args,
        json!({
            "epoch": map.epoch.0,
            "active_gid": map.active_gid,
            "active_name": map.active_name,
            "active_addrs": addrvec(&map.active_addrs),
            "active_addr": maps::text::legacy_of(&map.active_addrs),
            "active_change": crate::text::stamp(map.active_change),
            "active_mgr_features": map.active_features,
            "available": map.available,
            "standbys": [],
            "modules": map.modules,
            "available_modules": modules,
            "services": map.services,
            "always_on_modules": {"pacific": ALWAYS_ON},
            "last_failure_osd_epoch": map.last_failure_osd_epoch.0,
            "active_clients": [],
        }),
    )
}

fn stat(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = manager::map(&cx.services.mon);
    answer_json(
        args,
        json!({
            "epoch": map.epoch.0, "available": map.available, "active_name": map.active_name,
            "num_standby": 0,
        }),
    )
}

fn services(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    answer_json(args, json!(manager::map(&cx.services.mon).services))
}

fn modules(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let enabled = manager::map(&cx.services.mon).modules;
    answer_json(
        args,
        json!({"always_on_modules": ALWAYS_ON, "enabled_modules": enabled, "disabled_modules": []}),
    )
}

/// Orchestrators repeat these commands, so asking for the state that a module has succeeds.
fn switch_module(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let module = args.need("module")?;
    let is_enabled = ALWAYS_ON.contains(&module.as_str())
        || manager::map(&cx.services.mon).modules.contains(&module);
    let why = match (args.prefix().ends_with("enable"), is_enabled) {
        (true, true) => return Ok(Reply::status(format!("module '{module}' is already enabled"))),
        (false, false) => return Ok(Reply::status(format!("module '{module}' is already disabled"))),
        _ if module == manager::PROMETHEUS => {
            "monitors serve metrics if mgr/prometheus/server_port or metrics_listen is set when they start".into()
        }
        (true, false) => format!("Kermes has no module '{module}'"),
        (false, true) => format!("module '{module}' is part of the monitor and cannot be disabled"),
    };
    Err(Failure::new(errno::EOPNOTSUPP, why))
}

/// Version -> how many managers have it.
pub(super) fn mgr_versions(s: &Services) -> Map<String, Value> {
    let entry = manager::map(&s.mon).available.then(|| (VERSION.to_owned(), 1.into()));
    entry.into_iter().collect()
}

fn versions(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    answer_json(args, mgr_versions(cx.services).into())
}

/// What the manager says of itself, but for its name.
fn said(s: &Services) -> Value {
    let map = manager::map(&s.mon);
    let host =
        map.active_addrs.0.first().and_then(|addr| addr.sock).map(|sock| sock.ip().to_string());
    let ceph = maps::CephVersion::of(VERSION);
    let mut said = json!({
        "addr": host.unwrap_or_default(), "addrs": maps::text::addrs(&map.active_addrs),
        "ceph_release": ceph.release.name(), "ceph_version": VERSION, "ceph_version_short": ceph.number,
    });
    said.as_object_mut().expect("made as an object").extend(s.mon.host_of(&s.mon.name));
    said
}

fn metadata(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let map = manager::map(&s.mon);
    match args.text("who") {
        Some(who) if who == map.active_name => answer_json(args, said(s)),
        Some(who) => Err(Failure::new(errno::ENOENT, format!("no mgr named {who}"))),
        None => {
            let mut entry = Map::new();
            entry.insert("name".into(), map.active_name.into());
            entry.extend(said(s).as_object().cloned().unwrap_or_default());
            answer_json(args, json!([entry]))
        }
    }
}

fn count(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let property = args.need("property")?;
    let value = said(cx.services)[&property].as_str().unwrap_or("unknown").to_owned();
    answer_json(args, json!({value: 1}))
}

/// The refusal of a tenant that has filled its share of the monitors' store.
fn no_room() -> Failure {
    let most = crate::text::bytes(crate::config_service::TENANT_BYTES_MAX as u64);
    let text = format!(
        "the tasks and schedules of this namespace have used up its share of at most {most}"
    );
    Failure::new(types::errno::EAGAIN, text)
}
