//! Creating and removing file systems, the pools that they use, and the keys of their clients.

use super::{find, run, settings, store};
use crate::commands::table::{Spec, cmd};
use crate::commands::{Args, Cx, Failure, Outcome, Reply, errno, pool_options};
use crate::log_service::priority;
use crate::pg_stats::{PgStat, pg_state};
use maps::fs::{FsId, MdsMap, fs_flags};
use maps::pool_flags;
use messenger::auth::AuthName;
use serde_json::json;
use types::PoolId;

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("fs new",
        "fs_name:String,goodchars=[A-Za-z0-9-_.] metadata:String data:String force:Bool,req=false \
         allow_dangerous_metadata_overlay:Bool,req=false fscid:Int,range=0,req=false recover:Bool,req=false \
         yes_i_really_really_mean_it:Bool,req=false set:String,n=N,req=false",
        "fs", "rw", "create a file system on a metadata pool and a data pool", new),
    cmd("fs fail", "fs_name:String yes_i_really_mean_it:Bool,req=false", "fs", "rw",
        "take a file system offline at once", fail),
    cmd("fs rename", "fs_name:String new_fs_name:String,goodchars=[A-Za-z0-9-_.] yes_i_really_mean_it:Bool,req=false",
        "mds", "rw", "rename a failed file system that refuses clients", |cx, args| {
        rename(cx, args, &args.need("fs_name")?, &args.need("new_fs_name")?)
    }),
    cmd("fs rm", "fs_name:String yes_i_really_mean_it:Bool,req=false", "fs", "rw",
        "remove a failed file system; its pools stay", rm),
    cmd("fs reset", "fs_name:String yes_i_really_mean_it:Bool,req=false", "fs", "rw",
        "disaster recovery: reduce a failed file system to rank 0", reset),
    cmd("fs add_data_pool", "fs_name:String pool:String", "mds", "rw", "let layouts use a pool", add_data_pool),
    cmd("fs rm_data_pool", "fs_name:String pool:String", "mds", "rw", "remove a data pool from a file system",
        rm_data_pool),
    cmd("fs volume create", "name:String,goodchars=[A-Za-z0-9-_.] placement:String,req=false \
         meta_pool:String,req=false data_pool:String,req=false", "mgr", "rw",
        "create a file system, and its two pools unless they are named", create_volume),
    cmd("fs volume rename",
        "vol_name:String new_vol_name:String,goodchars=[A-Za-z0-9-_.] yes_i_really_mean_it:Bool,req=false", "mgr", "rw",
        "rename a failed file system that refuses clients, and its pools", rename_volume),
    cmd("fs volume rm", "vol_name:String yes-i-really-mean-it:String,req=false", "mgr", "rw",
        "delete a file system and its pools", remove_volume),
    cmd("fs authorize", "filesystem:String entity:String caps:String,max=65536,n=N key_type:String,req=false", "auth", "rwx",
        "create a client key from pairs of a path and r or rw[p][s], each optionally with root_squash", authorize),
];

const APPLICATION: &str = "cephfs";

/// What a file system keeps in a pool.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Metadata,
    DefaultData,
    ExtraData,
}

/// A pool by its name or its ID.
fn pool_named(cx: &Cx<'_>, name: &str) -> Result<PoolId, Failure> {
    let map = cx.services.osd.view();
    let by_id = || name.parse().ok().map(PoolId).filter(|id| map.pools.contains_key(id));
    map.pool_id(name)
        .or_else(by_id)
        .ok_or_else(|| Failure::not_found(format!("pool '{name}' does not exist")))
}

fn pool_name(cx: &Cx<'_>, id: PoolId) -> String {
    cx.services.osd.view().pool_name(id).unwrap_or_default().to_owned()
}

fn check_pool(cx: &Cx<'_>, id: PoolId, purpose: Use, is_forced: bool) -> Result<(), Failure> {
    let pool = &cx.services.osd.view().pools[&id];
    let is_erasure = !pool.is_replicated();
    let problem = match purpose {
        Use::Metadata if is_erasure => {
            "is an erasure-coded pool. Use of erasure-coded pools for CephFS metadata is not permitted"
        }
        Use::DefaultData if is_erasure && !is_forced => {
            "is an erasure-coded pool. Every file has an object in the default data pool, so use a replicated \
             one and add this one with `fs add_data_pool`, or pass --force"
        }
        _ if is_erasure && !pool.has_flag(pool_flags::EC_OVERWRITES) => {
            "is an erasure-coded pool, with no overwrite support"
        }
        // The IDs of a file system's snapshots would collide with those of the pool.
        _ if pool.has_flag(pool_flags::POOL_SNAPS) => {
            "has pool snapshots, which a file system cannot share it with"
        }
        _ if !is_forced && pool.applications.keys().any(|name| name != APPLICATION) => {
            "has a non-CephFS application enabled."
        }
        _ => return Ok(()),
    };
    Err(Failure::invalid(format!("pool '{}' (id '{id}') {problem}", pool_name(cx, id))))
}

fn was_used(pool: &maps::PgPool) -> bool {
    pool.applications.get(APPLICATION).is_some_and(|keys| !keys.is_empty())
}

/// Whether a pool has objects. One that has served a file system is assumed to, until all its PGs are active and counted.
fn has_objects(cx: &Cx<'_>, id: PoolId) -> bool {
    let (map, stats) = (cx.services.osd.view(), &cx.services.stats);
    let is_counted = |stat: &PgStat| stat.state & pg_state::ACTIVE != 0 && !stat.uncounted;
    let is_unknown = || !map.pgs_of_pool(id).all(|pg| stats.reported(pg).is_some_and(is_counted));
    stats.sum(map, Some(id)).counts.num_objects > 0 || was_used(&map.pools[&id]) && is_unknown()
}

fn check_unused(cx: &Cx<'_>, id: PoolId) -> Result<(), Failure> {
    let Some(user) = cx.services.fs.view().user_of_pool(id) else { return Ok(()) };
    let text =
        format!("pool '{}' is already used by filesystem '{}'", pool_name(cx, id), user.name);
    Err(Failure::invalid(text))
}

/// Each file system counts its snapshots from 2, and OSDs keep no data for a snapshot whose ID they know as removed.
fn check_snapshot_ids_are_free(cx: &Cx<'_>, id: PoolId) -> Result<(), Failure> {
    let (osd, name) = (&cx.services.osd, pool_name(cx, id));
    if osd.view().removed_snaps_queue.contains_key(&id) {
        let text = format!("pool '{name}' has removed snapshots that are not trimmed yet");
        return Err(Failure::new(errno::EBUSY, text));
    }
    Ok(())
}

/// Objects are named by inode numbers, which file systems share, so new files would show another one's data.
fn check_no_foreign_files(cx: &Cx<'_>, id: PoolId, fs_name: &str) -> Result<(), Failure> {
    let tags = cx.services.osd.view().pools[&id].applications.get(APPLICATION);
    match tags.and_then(|tags| tags.get("data")) {
        Some(owner) if owner != fs_name && has_objects(cx, id) => Err(Failure::invalid(format!(
            "pool '{}' contains objects of file system '{owner}'. Use an empty pool instead.",
            pool_name(cx, id)
        ))),
        _ => Ok(()),
    }
}

/// Tags a pool with its file system. Capabilities such as `allow rw tag cephfs data=NAME` depend on the tag.
fn tag(cx: &mut Cx<'_>, id: PoolId, purpose: Use, fs_name: &str) {
    let osd = &mut cx.services.osd;
    let mut pool = osd.view().pools[&id].clone();
    let key = if purpose == Use::Metadata { "metadata" } else { "data" };
    let tags = pool.applications.entry(APPLICATION.to_owned()).or_default();
    let is_new = tags.insert(key.to_owned(), fs_name.to_owned()).is_none();
    if purpose == Use::Metadata && is_new {
        for (name, value) in
            [("recovery_priority", "5"), ("pg_num_min", "16"), ("pg_autoscale_bias", "4")]
        {
            // A pool with fewer PGs refuses the minimum, and is usable without it.
            let _ = pool_options::set(osd.view(), &mut pool, name, value);
        }
    }
    pool.last_change = osd.next_epoch();
    osd.edit().pools.insert(id, pool);
}

fn check_name(name: &str) -> Result<(), Failure> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.is_empty() || name.len() > 128 || !name.chars().all(is_allowed) {
        return Err(Failure::invalid(format!("'{name}' is not a valid file system name")));
    }
    Ok(())
}

fn check_may_add(cx: &Cx<'_>, name: &str) -> Result<(), Failure> {
    let map = cx.services.fs.view();
    check_name(name)?;
    if !map.enable_multiple && !map.file_systems.is_empty() {
        return Err(Failure::invalid(
            "Creation of multiple filesystems is disabled. To enable it, use 'ceph fs flag set enable_multiple true'",
        ));
    }
    Ok(())
}

fn new_id(cx: &Cx<'_>, args: &Args) -> Result<FsId, Failure> {
    let map = cx.services.fs.view();
    let id = match args.int("fscid")? {
        None => map.next_id.into(),
        Some(_) if !args.flag("force") => {
            return Err(Failure::invalid(
                "Pass --force to create a file system with a specific ID",
            ));
        }
        Some(id) => id,
    };
    let is_free = |id: &FsId| (1..FsId::MAX).contains(id) && !map.file_systems.contains_key(id);
    let free = FsId::try_from(id).ok().filter(is_free);
    free.ok_or_else(|| Failure::invalid(format!("file system ID {id} is in use or out of range")))
}

fn new(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("fs_name")?;
    let metadata = pool_named(cx, &args.need("metadata")?)?;
    let data = pool_named(cx, &args.need("data")?)?;
    if let Some((_, fs)) = cx.services.fs.view().by_name(&name) {
        return match fs.metadata_pool == metadata && fs.data_pools.first() == Some(&data) {
            true => Ok(Reply::status(format!("filesystem '{name}' already exists"))),
            false => Err(Failure::invalid(format!("filesystem already exists with name '{name}'"))),
        };
    }
    check_may_add(cx, &name)?;
    if metadata == data {
        return Err(Failure::invalid(
            "a file system needs different pools for its metadata and its data",
        ));
    }
    let is_forced = args.flag("force");
    let pools = [(metadata, Use::Metadata), (data, Use::DefaultData)];
    for (pool, purpose) in pools {
        if !args.flag("allow_dangerous_metadata_overlay") {
            check_unused(cx, pool)?;
        }
        check_pool(cx, pool, purpose, is_forced)?;
        if !args.flag("recover") {
            check_snapshot_ids_are_free(cx, pool)?;
        }
        if !is_forced && has_objects(cx, pool) {
            let name = pool_name(cx, pool);
            return Err(Failure::invalid(format!(
                "pool '{name}' already contains some objects. Use an empty pool instead."
            )));
        }
    }
    let id = new_id(cx, args)?;
    let mut fs = MdsMap {
        name,
        enabled: true,
        created: cx.now.wall,
        metadata_pool: metadata,
        data_pools: vec![data],
        compat: cx.services.fs.view().compat.clone(),
        ..MdsMap::default()
    };
    apply_settings(&mut fs, &args.list("set"))?;
    pools.into_iter().for_each(|(pool, purpose)| tag(cx, pool, purpose, &fs.name));
    let osd_epoch = cx.services.osd.next_epoch();
    let map = cx.services.fs.edit();
    if args.flag("recover") {
        // The daemons of a removed file system on these pools are blocklisted in an earlier map.
        fs.last_failure_osd_epoch = osd_epoch;
        keep_rank_zero(&mut fs);
        fs.set_flag(fs_flags::NOT_JOINABLE, true);
    }
    if map.file_systems.is_empty() {
        map.default_id = Some(id);
    }
    map.file_systems.insert(id, fs);
    map.next_id = map.next_id.max(id + 1);
    Ok(Reply::status(format!("new fs with metadata pool {metadata} and data pool {data}")))
}

/// Applies the last words of `fs new`: `set`, and pairs of a setting and its value.
fn apply_settings(fs: &mut MdsMap, words: &[String]) -> Result<(), Failure> {
    match words {
        [] => Ok(()),
        [set, pairs @ ..] if set == "set" && pairs.len().is_multiple_of(2) => {
            pairs.chunks(2).try_for_each(|pair| settings::change(fs, &pair[0], &pair[1]).map(drop))
        }
        _ => Err(Failure::invalid(format!(
            "expected `set` and pairs of a setting and its value, not '{}'",
            words.join(" ")
        ))),
    }
}

/// Makes rank 0 a failed rank, so that its next daemon replays the stored metadata instead of overwriting them.
fn keep_rank_zero(fs: &mut MdsMap) {
    fs.ranks.insert(0);
    fs.failed.insert(0);
}

fn remove_daemons(cx: &mut Cx<'_>, fs: &MdsMap) {
    let reason = format!("{} has failed the file system", cx.caller);
    for gid in fs.daemons.keys() {
        cx.services.fs.remove_daemon(*gid, priority::INFO, &reason);
    }
}

fn fail(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, mut fs) = find(cx, args)?;
    fs.set_flag(fs_flags::NOT_JOINABLE, true);
    store(cx, id, fs.clone());
    remove_daemons(cx, &fs);
    let text = "marked not joinable; MDS cannot join the cluster. All MDS ranks marked failed.";
    Ok(Reply::status(format!("{} {text}", fs.name)))
}

fn check_offline_and_sure(
    fs: &MdsMap,
    args: &Args,
    doing: &str,
    warning: &str,
) -> Result<(), Failure> {
    if !fs.holders().is_empty() {
        return Err(Failure::invalid(format!(
            "all MDS daemons must be inactive/failed before {doing} filesystem. See `ceph fs fail`."
        )));
    }
    let text =
        format!("{warning}  Add --yes-i-really-mean-it if you are sure you wish to continue.");
    args.flag("yes_i_really_mean_it").then_some(()).ok_or(Failure::new(errno::EPERM, text))
}

fn rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let Ok((id, fs)) = find(cx, args) else {
        return Ok(Reply::status(format!("filesystem '{}' does not exist", args.need("fs_name")?)));
    };
    let warning = "this is a DESTRUCTIVE operation and will make data in your filesystem permanently inaccessible.";
    check_offline_and_sure(&fs, args, "removing", warning)?;
    remove(cx, id, &fs);
    Ok(Reply::default())
}

fn remove(cx: &mut Cx<'_>, id: FsId, fs: &MdsMap) {
    remove_daemons(cx, fs);
    let map = cx.services.fs.edit();
    map.file_systems.remove(&id);
    map.default_id = map.default_id.filter(|default| *default != id);
}

fn reset(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, old) = find(cx, args)?;
    let warning = "this is a potentially destructive operation, only for use by experts in disaster recovery.";
    check_offline_and_sure(&old, args, "resetting", warning)?;
    remove_daemons(cx, &old);
    let mut fs = MdsMap {
        name: old.name,
        enabled: true,
        created: cx.now.wall,
        metadata_pool: old.metadata_pool,
        data_pools: old.data_pools,
        compat: old.compat,
        last_failure_osd_epoch: old.last_failure_osd_epoch,
        standby_count_wanted: old.standby_count_wanted,
        ..MdsMap::default()
    };
    keep_rank_zero(&mut fs);
    store(cx, id, fs);
    Ok(Reply::default())
}

/// Clients' capabilities name the file system and its pools' tags, so no client may be using it.
fn rename(cx: &mut Cx<'_>, args: &Args, from: &str, to: &str) -> Outcome {
    check_name(to)?;
    let map = cx.services.fs.view();
    let (id, mut fs) = match (map.by_name(from), map.by_name(to)) {
        (Some((id, fs)), None) => (id, fs.clone()),
        (Some(_), Some(_)) => {
            return Err(Failure::invalid(format!(
                "Desired file system name '{to}' already in use"
            )));
        }
        (None, Some(_)) => {
            return Ok(Reply::status(format!(
                "file system '{from}' may already have been renamed to '{to}'"
            )));
        }
        (None, None) => {
            return Err(Failure::not_found(format!("File system '{from}' does not exist")));
        }
    };
    let missing = if !args.flag("yes_i_really_mean_it") {
        "clients' keys must be authorized again for the new name: pass --yes-i-really-mean-it"
            .to_owned()
    } else if !fs.daemons.is_empty() {
        format!("file system '{from}' is not offline: run `ceph fs fail {from}`")
    } else if !fs.has_flag(fs_flags::REFUSE_CLIENT_SESSION) {
        format!(
            "file system '{from}' accepts clients: run `ceph fs set {from} refuse_client_session true`"
        )
    } else {
        tag(cx, fs.metadata_pool, Use::Metadata, to);
        fs.data_pools.iter().for_each(|pool| tag(cx, *pool, Use::ExtraData, to));
        fs.name = to.to_owned();
        store(cx, id, fs);
        return Ok(Reply::status(
            "File system is renamed. Authorize its clients' keys for the new name.",
        ));
    };
    Err(Failure::new(errno::EPERM, missing))
}

/// The names of the metadata pool and the data pool of a volume.
fn volume_pools(name: &str) -> [String; 2] {
    ["meta", "data"].map(|part| format!("cephfs.{name}.{part}"))
}

fn rename_volume(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (from, to) = (args.need("vol_name")?, args.need("new_vol_name")?);
    let pools = match cx.services.fs.view().by_name(&from).map(|(_, fs)| fs) {
        // As in Ceph, several data pools keep their names.
        Some(fs) if fs.data_pools.len() > 1 => vec![fs.metadata_pool],
        Some(fs) => [&[fs.metadata_pool], &fs.data_pools[..]].concat(),
        None => Vec::new(),
    };
    let renames: Vec<(PoolId, String)> = pools.into_iter().zip(volume_pools(&to)).collect();
    for (pool, name) in &renames {
        if cx.services.osd.view().pool_id(name).is_some_and(|other| other != *pool) {
            return Err(Failure::new(errno::EEXIST, format!("pool '{name}' already exists")));
        }
    }
    let reply = rename(cx, args, &from, &to)?;
    for (pool, name) in renames {
        cx.services.osd.edit().pool_names.insert(pool, name);
    }
    Ok(reply)
}

fn add_data_pool(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, mut fs) = find(cx, args)?;
    let pool = pool_named(cx, &args.need("pool")?)?;
    if fs.data_pools.contains(&pool) {
        return Ok(Reply::status(format!("data pool {pool} is already on fs {}", fs.name)));
    }
    check_unused(cx, pool)?;
    check_pool(cx, pool, Use::ExtraData, false)?;
    check_snapshot_ids_are_free(cx, pool)?;
    check_no_foreign_files(cx, pool, &fs.name)?;
    tag(cx, pool, Use::ExtraData, &fs.name);
    fs.data_pools.push(pool);
    store(cx, id, fs);
    Ok(Reply::status(format!("added data pool {pool} to fsmap")))
}

fn rm_data_pool(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, mut fs) = find(cx, args)?;
    let pool = pool_named(cx, &args.need("pool")?)?;
    match fs.data_pools.iter().position(|used| *used == pool) {
        None => Ok(Reply::default()),
        Some(0) => Err(Failure::invalid("cannot remove default data pool")),
        Some(index) => {
            fs.data_pools.remove(index);
            store(cx, id, fs);
            Ok(Reply::status(format!("removed data pool {pool} from fsmap")))
        }
    }
}

fn create_volume(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("name")?;
    if cx.services.fs.view().by_name(&name).is_none() {
        check_may_add(cx, &name)?;
        let [metadata, data] = match (args.text("meta_pool"), args.text("data_pool")) {
            (Some(metadata), Some(data)) => [metadata, data],
            (None, None) => {
                for pool in volume_pools(&name) {
                    run(cx, json!({"prefix": "osd pool create", "pool": pool}))?;
                }
                volume_pools(&name)
            }
            _ => return Err(Failure::invalid("pass both --meta-pool and --data-pool, or neither")),
        };
        run(cx, json!({"prefix": "fs new", "fs_name": name, "metadata": metadata, "data": data}))?;
    }
    Ok(Reply::status("Volume created successfully (no MDS daemons created)"))
}

fn remove_volume(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("vol_name")?;
    let refuse = |text: String| Err(Failure::new(errno::EPERM, text));
    if args.text("yes-i-really-mean-it").as_deref() != Some("--yes-i-really-mean-it") {
        return refuse(format!(
            "WARNING: this will *PERMANENTLY DESTROY* all data stored in the filesystem '{name}'. If you are \
             *ABSOLUTELY CERTAIN* that is what you want, re-issue the command followed by --yes-i-really-mean-it."
        ));
    }
    if !cx.services.config.flag("mon_allow_pool_delete") {
        return refuse(
            "pool deletion is disabled; you must first set the mon_allow_pool_delete config option to true \
             before volumes can be deleted"
                .to_owned(),
        );
    }
    let map = cx.services.fs.view();
    let Some((id, fs)) = map.by_name(&name).map(|(id, fs)| (id, fs.clone())) else {
        return Err(Failure::not_found(format!("volume {name} doesn't exist")));
    };
    // Nothing is removed unless everything can be.
    let mut pools = Vec::new();
    for pool in [&fs.metadata_pool].into_iter().chain(&fs.data_pools) {
        let is_shared =
            map.file_systems.iter().any(|(other, fs)| *other != id && fs.uses_pool(*pool));
        let is_kept =
            cx.services.osd.view().pool(*pool).is_some_and(|p| p.has_flag(pool_flags::NODELETE));
        let name = pool_name(cx, *pool);
        if is_shared || is_kept {
            return refuse(format!(
                "pool '{name}' has the nodelete flag or is used by another file system"
            ));
        }
        pools.push(name);
    }
    remove(cx, id, &fs);
    for pool in &pools {
        run(
            cx,
            json!({"prefix": "osd pool rm", "pool": pool, "pool2": pool, "yes_i_really_really_mean_it": true}),
        )?;
    }
    Ok(Reply::status(format!("metadata pool: {} data pool: {:?} removed", pools[0], &pools[1..])))
}

/// The grants for metadata servers, and whether one of them allows writing. `scope` is ` fsname=NAME` or empty.
fn path_grants(words: &[String], scope: &str) -> Result<(String, bool), Failure> {
    let (mut grants, mut writes) = (Vec::new(), false);
    let mut words = words.iter().map(String::as_str).peekable();
    while let Some(path) = words.next() {
        let flags = words
            .next()
            .ok_or_else(|| Failure::invalid(format!("path {path} has no permission flags")))?;
        if !["r", "rw", "rwp", "rws", "rwps", "*"].contains(&flags) {
            return Err(Failure::invalid(
                "Permission flags must be one of r, rw, rwp, rws and rwps.",
            ));
        }
        writes |= flags != "r";
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_./-".contains(c);
        let place = match path {
            "/" => String::new(),
            _ if path.is_empty() || path.contains('"') => {
                return Err(Failure::invalid(format!("'{path}' is not a valid path")));
            }
            _ if path.chars().all(is_plain) => format!(" path={path}"),
            _ => format!(" path=\"{path}\""),
        };
        let squash = words.next_if_eq(&"root_squash").map_or("", |_| " root_squash");
        grants.push(format!("allow {flags}{scope}{place}{squash}"));
    }
    Ok((grants.join(", "), writes))
}

fn authorize(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, entity) = (args.need("filesystem")?, args.need("entity")?);
    let scope = match name.as_str() {
        "*" | "all" => String::new(),
        _ if cx.services.fs.view().by_name(&name).is_some() => format!(" fsname={name}"),
        _ => return Err(Failure::invalid(format!("filesystem {name} does not exist."))),
    };
    let (mds, writes) = path_grants(&args.list("caps"), &scope)?;
    let osd = format!("allow {} tag {APPLICATION} data={name}", if writes { "rw" } else { "r" });
    let caps = [("mds", mds), ("mon", format!("allow r{scope}")), ("osd", osd)];
    let known = AuthName::parse(&entity).and_then(|name| cx.services.auth.get(&name));
    if known.is_some_and(|known| {
        caps.iter().any(|(service, text)| known.caps.get(*service) != Some(text))
    }) {
        return Err(Failure::invalid(format!(
            "{entity} already has fs capabilities that differ from those supplied. Change them with `ceph auth \
             caps`, or remove the key with `ceph auth rm {entity}` and run this command again."
        )));
    }
    let caps: Vec<&str> =
        caps.iter().flat_map(|(service, text)| [service, text.as_str()]).collect();
    run(
        cx,
        json!({"prefix": "auth get-or-create", "entity": entity, "caps": caps, "format": args.text("format"),
            "key_type": args.text("key_type")}),
    )
}
