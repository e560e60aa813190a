//! Commands that show file systems, and their part of `ceph status`.

use super::visible;
use crate::commands::table::{Spec, cmd};
use crate::commands::{
    Args, Cx, Failure, Outcome, PoolSpace, answer, answer_json, answer_text, pool_spaces,
};
use crate::fs_service::FsService;
use crate::text::{self, Align, Table};
use maps::fs::{CLIENT_FEATURES, Daemon, FsId, FsMap, MdsMap};
use maps::json::pretty;
use serde_json::{Value, json};
use types::{Epoch, PoolId};

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("fs ls", "", "fs", "r", "file systems and their pools", ls),
    cmd("fs get", "fs_name:String", "fs", "r", "the map of one file system", get),
    cmd("fs lsflags", "fs_name:String", "fs", "r", "the flags of a file system", flags),
    cmd("fs dump", "epoch:Int,range=0,req=false", "mds", "r", "the map of all file systems and standbys", dump),
    cmd("fs status", "fs:String,req=false", "mgr", "r", "ranks, pools and standbys of file systems", status),
    cmd("fs volume ls", "", "mgr", "r", "names of file systems", ls_volumes),
    cmd("fs feature ls", "", "mds", "r", "features that can be required of clients", features),
    cmd("fs compat show", "fs_name:String", "mds", "r", "features that a file system requires of daemons", |cx, args| {
        let (_, fs) = shown(cx, &args.need("fs_name")?)?;
        answer(args, || fs.compat.dump(), || fs.compat.to_string())
    }),
    cmd("mds compat show", "", "mds", "r", "features that new file systems require of daemons", |cx, args| {
        let compat = &cx.services.fs.map().compat;
        answer(args, || compat.dump(), || compat.to_string())
    }),
    cmd("mds stat", "", "mds", "r", "ranks and standbys in one line", |cx, args| {
        let map = visible(cx, cx.services.fs.map());
        answer(args, || json!({"fsmap": map.dump()}), || stat_line(&map))
    }),
];

fn shown(cx: &Cx<'_>, name: &str) -> Result<(FsId, MdsMap), Failure> {
    let found = visible(cx, cx.services.fs.map()).by_name(name).map(|(id, fs)| (id, fs.clone()));
    found.ok_or_else(|| Failure::not_found(format!("filesystem '{name}' not found")))
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = visible(cx, cx.services.fs.map());
    let name = |pool: &PoolId| cx.services.osd.map().pool_name(*pool).unwrap_or_default();
    let entry = |fs: &MdsMap| {
        json!({
            "name": fs.name,
            "metadata_pool": name(&fs.metadata_pool),
            "metadata_pool_id": fs.metadata_pool.0,
            "data_pool_ids": fs.data_pools.iter().map(|pool| pool.0).collect::<Value>(),
            "data_pools": fs.data_pools.iter().map(name).collect::<Value>(),
        })
    };
    let line = |fs: &MdsMap| {
        let data: String = fs.data_pools.iter().map(|pool| format!("{} ", name(pool))).collect();
        format!(
            "name: {}, metadata pool: {}, data pools: [{data}]\n",
            fs.name,
            name(&fs.metadata_pool)
        )
    };
    let plain = || match map.file_systems.is_empty() {
        true => "No filesystems enabled".to_owned(),
        false => map.file_systems.values().map(line).collect(),
    };
    answer(args, || map.file_systems.values().map(entry).collect(), plain)
}

fn ls_volumes(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let map = visible(cx, cx.services.fs.map());
    answer_text(pretty(&map.file_systems.values().map(|fs| json!({"name": fs.name})).collect()))
}

fn get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, fs) = shown(cx, &args.need("fs_name")?)?;
    answer(args, || fs.dump(id), || fs.print(id))
}

fn flags(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let states = shown(cx, &args.need("fs_name")?)?.1.flag_states();
    let set: Vec<&str> =
        states.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| *name).collect();
    answer(args, || states.into_iter().collect(), || set.join(" "))
}

fn dump(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let service = &cx.services.fs;
    let epoch = args.int("epoch")?.unwrap_or(service.map().epoch.0.into());
    let map = u32::try_from(epoch).ok().and_then(|epoch| service.map_at(Epoch(epoch)));
    let map = visible(
        cx,
        &map.ok_or_else(|| Failure::not_found(format!("there is no fsmap of epoch {epoch}")))?,
    );
    Ok(answer(args, || map.dump(), || map.print())?
        .with_status(format!("dumped fsmap epoch {epoch}")))
}

fn features(_: &mut Cx<'_>, args: &Args) -> Outcome {
    let all = || CLIENT_FEATURES.iter().enumerate();
    let json = || all().map(|(index, name)| json!({"index": index, "name": name})).collect();
    answer(args, json, || all().map(|(index, name)| format!("{index} {name}\n")).collect())
}

/// `up:active`, with a remark if the daemon is laggy.
fn state(daemon: &Daemon) -> String {
    let remark = if daemon.laggy_since.is_some() { "(laggy or crashed)" } else { "" };
    format!("{}{remark}", daemon.state.name())
}

fn total(map: &FsMap, count: impl Fn(&MdsMap) -> usize) -> usize {
    map.file_systems.values().map(count).sum()
}

/// Those of the counts that are not zero, each with its word: `1 failed`.
fn counted<const N: usize>(counts: [(usize, &str); N]) -> Vec<String> {
    let nonzero = counts.into_iter().filter(|(count, _)| *count > 0);
    nonzero.map(|(count, word)| format!("{count} {word}")).collect()
}

/// `a:2 {0=a=up:active,1=b=up:active} 1 up:standby`.
fn stat_line(map: &FsMap) -> String {
    let (mut words, mut holders) = (Vec::new(), Vec::new());
    for fs in map.file_systems.values() {
        let (up, ranks) = (fs.holders(), fs.ranks.len());
        let of_all = if up.len() == ranks { String::new() } else { format!("/{ranks}") };
        words.push(format!("{}:{}{of_all}", fs.name, up.len()));
        let prefix =
            if map.file_systems.len() > 1 { format!("{}:", fs.name) } else { String::new() };
        holders.extend(
            up.iter().map(|(rank, held)| format!("{prefix}{rank}={}={}", held.name, state(held))),
        );
    }
    let mut line = words.join(" ");
    if !holders.is_empty() {
        line += &format!(" {{{}}}", holders.join(","));
    }
    let spare = [
        (total(map, |fs| fs.followers().count()), "up:standby-replay"),
        (map.standbys.len(), "up:standby"),
    ];
    line.extend(counted(spare).iter().map(|text| format!(" {text}")));
    let lost = [
        (total(map, |fs| fs.failed.len()), "failed"),
        (total(map, |fs| fs.damaged.len()), "damaged"),
    ];
    line.extend(counted(lost).iter().map(|text| format!(", {text}")));
    line
}

/// The object `fsmap` of `ceph status`.
pub fn summary_json(map: &FsMap) -> Value {
    let mut out = json!({"epoch": map.epoch.0});
    let mut by_rank = Vec::new();
    for (id, fs) in &map.file_systems {
        out["id"] = json!(id);
        out["up"] = fs.holders().len().into();
        out["in"] = fs.ranks.len().into();
        out["max"] = fs.max_mds.into();
        by_rank.extend(fs.holders().iter().map(|(rank, held)| {
            json!({"filesystem_id": id, "rank": rank, "name": held.name, "status": state(held), "gid": held.gid})
        }));
    }
    out["by_rank"] = by_rank.into();
    let followers = total(map, |fs| fs.followers().count());
    if followers > 0 {
        out["up:standby-replay"] = followers.into();
    }
    out["up:standby"] = map.standbys.len().into();
    out
}

/// The line `mds:` of `ceph status`; empty without a file system.
pub fn daemons_line(map: &FsMap) -> String {
    if map.file_systems.is_empty() {
        return String::new();
    }
    let (up, ranks) = (total(map, |fs| fs.holders().len()), total(map, |fs| fs.ranks.len()));
    let mut line = format!("    mds: {up}/{ranks} daemons up");
    line.extend(
        counted([(total(map, |fs| fs.failed.len()), "failed")])
            .iter()
            .map(|text| format!(" ({text})")),
    );
    let spare =
        [(map.standbys.len(), "standby"), (total(map, |fs| fs.followers().count()), "hot standby")];
    line.extend(counted(spare).iter().map(|text| format!(", {text}")));
    line + "\n"
}

/// The line `volumes:` of `ceph status`; empty without a file system.
pub fn volumes_line(map: &FsMap) -> String {
    let condition = |fs: &MdsMap| match fs {
        _ if !fs.failed.is_empty() => "failed",
        _ if fs.is_degraded() => "recovering",
        _ if fs.max_mds == 0 => "stopped",
        _ => "healthy",
    };
    let count = |word| (total(map, |fs| usize::from(condition(fs) == word)), word);
    let all = map.file_systems.len();
    let mut line = format!("    volumes: {}/{all} healthy", count("healthy").0);
    line.extend(
        counted(["recovering", "failed", "stopped"].map(count))
            .iter()
            .map(|text| format!(", {text}")),
    );
    line.extend(
        counted([(total(map, |fs| fs.damaged.len()), "damaged")])
            .iter()
            .map(|text| format!("; {text}")),
    );
    if all == 0 { String::new() } else { line + "\n" }
}

#[rustfmt::skip]
const RANK_COLUMNS: [(&str, &str); 8] = [
    ("RANK", "rank"), ("STATE", "state"), ("MDS", "name"), ("ACTIVITY", "rate"),
    ("DNS", "dns"), ("INOS", "inos"), ("DIRS", "dirs"), ("CAPS", "caps"),
];

/// The ranks of a file system and then its standby-replay daemons, as `fs status` lists them.
fn rank_rows(service: &FsService, fs: &MdsMap) -> Vec<Value> {
    let row = |daemon: &Daemon| {
        let remark = if daemon.laggy_since.is_some() { "(laggy)" } else { "" };
        let state = format!("{}{remark}", daemon.state.name().trim_start_matches("up:"));
        let mut row = json!({"name": daemon.name, "rank": daemon.rank, "state": state});
        let Some(counters) = service.counters.get(&daemon.name) else { return row };
        for (field, counter) in [("dns", "dn"), ("inos", "ino"), ("dirs", "dir"), ("caps", "cap")] {
            row[field] = counters.get(&format!("mds_mem.{counter}")).unwrap_or(0).into();
        }
        row["rate"] = text::number(counters.request_rate.round());
        row
    };
    let holders = fs.holders();
    let ranks = fs.ranks.iter().map(|rank| match holders.get(rank) {
        Some(holder) => row(holder),
        None => json!({"rank": rank, "state": if fs.damaged.contains(rank) { "damaged" } else { "failed" }}),
    });
    ranks.chain(fs.followers().map(row)).collect()
}

fn pool_rows(fs: &MdsMap, spaces: &[PoolSpace]) -> Vec<Value> {
    let data = fs.data_pools.iter().map(|pool| (pool, "data"));
    let row = |(pool, kind): (&PoolId, &str)| {
        let space = spaces.iter().find(|space| space.id == pool.0)?;
        Some(
            json!({"avail": space.max_avail, "id": pool.0, "name": space.name, "type": kind, "used": space.used}),
        )
    };
    [(&fs.metadata_pool, "metadata")].into_iter().chain(data).filter_map(row).collect()
}

/// A table with one column for each pair of a heading and a field of the rows; nothing without rows.
fn render(columns: &[(&str, &str)], rows: &[Value]) -> String {
    let column =
        |table: Table, (heading, _): &(&str, &str)| table.column(heading, Align::Left, Align::Left);
    let mut table = columns.iter().fold(Table::default(), column);
    for row in rows {
        table.row(columns.iter().map(|(_, field)| match (&row[field], *field) {
            (Value::Number(bytes), "used" | "avail") => text::bytes(bytes.as_u64().unwrap_or(0)),
            (Value::Number(rate), "rate") => format!("Reqs: {rate} /s"),
            (Value::Number(number), _) => number.to_string(),
            (other, _) => other.as_str().unwrap_or_default().to_owned(),
        }));
    }
    if rows.is_empty() { String::new() } else { table.render() }
}

fn status(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let mut map = visible(cx, cx.services.fs.map());
    if let Some(name) = args.text("fs") {
        map.file_systems = [shown(cx, &name)?].into();
    }
    let service = &cx.services.fs;
    let spaces: Vec<PoolSpace> =
        pool_spaces(cx.services).into_iter().map(|(space, _)| space).collect();
    let standbys =
        map.standbys.values().map(|daemon| json!({"name": daemon.name, "state": "standby"}));
    let standbys: Vec<Value> = standbys.collect();
    let versions =
        cx.services.fs.count_by("ceph_version").into_keys().collect::<Vec<_>>().join(", ");
    if args.format() != crate::commands::Format::Plain {
        let daemons =
            map.file_systems.values().flat_map(|fs| rank_rows(service, fs)).chain(standbys);
        let clients =
            |fs: &MdsMap| json!({"clients": service.client_count(fs).unwrap_or(0), "fs": fs.name});
        let clients: Value = map.file_systems.values().map(clients).collect();
        let pools: Value =
            map.file_systems.values().flat_map(|fs| pool_rows(fs, &spaces)).collect();
        return answer_json(
            args,
            json!({"clients": clients, "mds_version": versions, "mdsmap": daemons.collect::<Value>(), "pools": pools}),
        );
    }
    let mut out = String::new();
    for fs in map.file_systems.values() {
        out += &format!(
            "{} - {} clients\n{}\n",
            fs.name,
            service.client_count(fs).unwrap_or(0),
            "=".repeat(fs.name.len())
        );
        out += &render(&RANK_COLUMNS, &rank_rows(service, fs));
        let columns = [("POOL", "name"), ("TYPE", "type"), ("USED", "used"), ("AVAIL", "avail")];
        out += &render(&columns, &pool_rows(fs, &spaces));
    }
    out += &render(&[("STANDBY MDS", "name")], &standbys);
    if !versions.is_empty() {
        out += &format!("MDS version: {versions}\n");
    }
    answer_text(out)
}
