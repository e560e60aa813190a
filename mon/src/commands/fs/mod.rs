//! The commands of CephFS: `fs ...` and `mds ...`.

pub(super) mod create;
pub(super) mod daemons;
pub(super) mod settings;
pub(super) mod show;
pub(crate) mod volumes;

use super::{Args, Cx, Failure, Outcome, table};
use maps::fs::{FsId, FsMap, MdsMap};
use messenger::caps::MonCaps;
use serde_json::Value;

/// A map without the file systems that `fsname=` in the caller's capabilities hides.
fn visible(cx: &Cx<'_>, map: &FsMap) -> FsMap {
    let mut map = map.clone();
    let text = cx.services.auth.get(cx.caller).and_then(|entity| entity.caps.get("mon"));
    if let Some(caps) = text.and_then(|text| MonCaps::parse(text).ok()) {
        map.file_systems.retain(|_, fs| caps.sees_file_system(&fs.name));
    }
    map
}

/// The file system that the argument `fs_name` names, with the edits of this turn.
fn find(cx: &Cx<'_>, args: &Args) -> Result<(FsId, MdsMap), Failure> {
    let name = args.need("fs_name")?;
    let found = cx.services.fs.view().by_name(&name).map(|(id, fs)| (id, fs.clone()));
    found.ok_or_else(|| Failure::not_found(format!("Filesystem not found: '{name}'")))
}

/// Puts a changed file system into the next map.
fn store(cx: &mut Cx<'_>, id: FsId, fs: MdsMap) {
    cx.services.fs.edit().file_systems.insert(id, fs);
}

fn parse_bool(text: &str) -> Result<bool, Failure> {
    match text {
        "true" | "yes" | "1" => Ok(true),
        "false" | "no" | "0" => Ok(false),
        _ => Err(Failure::invalid("value must be false|no|0 or true|yes|1")),
    }
}

/// Runs another command as a part of this one, under this one's capabilities.
fn run(cx: &mut Cx<'_>, command: Value) -> Outcome {
    let args = Args::parse(&[command.to_string()]).expect("callers pass an object");
    let spec = table::find(args.prefix(), |name| args.has(name)).expect("callers name a command");
    (spec.run)(cx, &args)
}

/// The one file system that a command changes, for capabilities with `fsname=`.
pub fn target(args: &Args) -> Option<String> {
    // The argument is chosen by the command, so that a second one cannot stand in for it.
    let of_role = |name| Some(args.text(name)?.split_once(':')?.0.to_owned());
    match args.prefix() {
        "mds fail" | "mds freeze" => of_role("role_or_gid"),
        "mds repaired" => of_role("role"),
        "fs fail"
        | "fs rm"
        | "fs reset"
        | "fs set"
        | "fs add_data_pool"
        | "fs rm_data_pool"
        | "fs required_client_features" => args.text("fs_name"),
        _ => None,
    }
}
