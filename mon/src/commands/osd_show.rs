//! What the OSDMap says: `osd dump|stat|ls|getmap|map|find|metadata ...`.

use super::listing::{Lists, defer};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer, answer_json, answer_text};
use crate::services::Services;
use crush::CrushMap;
use maps::OsdMap;
use maps::text::list;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::enc::{Decode, Encode};
use types::{Epoch, ObjectLocator, OsdId};

pub const COMMANDS: &[Spec] = &[
    cmd("osd dump", "epoch:Int,range=0,req=false", "osd", "r", "the OSDMap", dump),
    cmd("osd stat", "", "osd", "r", "OSDs in one line", stat),
    cmd("osd ls", "epoch:Int,range=0,req=false", "osd", "r", "ids of OSDs", ls),
    cmd(
        "osd ls-tree",
        "epoch:Int,range=0,req=false name:String,req=true",
        "osd",
        "r",
        "ids of OSDs below a bucket",
        ls_tree,
    ),
    cmd("osd getmap", "epoch:Int,range=0,req=false", "osd", "r", "the OSDMap, encoded", getmap),
    cmd(
        "osd getcrushmap",
        "epoch:Int,range=0,req=false",
        "osd",
        "r",
        "the CRUSH map, encoded",
        getcrushmap,
    ),
    cmd("osd getmaxosd", "", "osd", "r", "max_osd, the number of OSD ids", getmaxosd),
    cmd("osd versions", "", "osd", "r", "versions of running OSDs", versions),
    cmd("osd metadata", "id:OsdName,req=false", "osd", "r", "metadata of OSDs", metadata),
    cmd(
        "osd count-metadata",
        "property:String",
        "osd",
        "r",
        "count OSDs by a property",
        count_metadata,
    ),
    cmd("osd numa-status", "", "osd", "r", "NUMA nodes of OSDs", numa_status),
    cmd("osd find", "id:OsdName", "osd", "r", "address and CRUSH location of an OSD", find),
    cmd("osd info", "id:OsdName,req=false", "osd", "r", "the OSDMap's entries for OSDs", info),
    cmd(
        "osd map",
        "pool:Poolname object:Objectname nspace:String,req=false",
        "osd",
        "r",
        "the PG and OSDs of an object",
        map_object,
    ),
    cmd("osd perf", "", "osd", "r", "latencies of OSDs", perf),
    cmd("osd status", "bucket:String,req=false", "osd", "r", "space and load of OSDs", status),
    cmd("osd last-stat-seq", "id:OsdName", "osd", "r", "number of an OSD's last report", last_seq),
    cmd("osd blocked-by", "", "osd", "r", "OSDs that others wait for", blocked_by),
    cmd("osd utilization", "", "osd", "r", "distribution of PGs over OSDs", utilization),
];

/// The map of the epoch that is asked for, or the present one.
pub fn at_epoch(cx: &Cx<'_>, args: &Args) -> Result<Rc<OsdMap>, Failure> {
    let osd = &cx.services.osd;
    match args.int("epoch")? {
        None | Some(0) => Ok(osd.map().clone()),
        Some(epoch) => u32::try_from(epoch)
            .ok()
            .and_then(|e| osd.map_at(Epoch(e)))
            .map(Rc::new)
            .ok_or_else(|| Failure::not_found(format!("there is no map for epoch {epoch}"))),
    }
}

fn dump(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = at_epoch(cx, args)?;
    if args.format() == Format::Plain {
        return answer_text(map.print());
    }
    let (budget, args) = (cx.services.budget.clone(), args.clone());
    Ok(defer(cx.services, async move {
        let mut lists = Lists::default();
        let document = map.dump_with(&mut |rows| lists.add(rows));
        Ok(Reply::data(lists.write(&budget, &args, document).await))
    }))
}

fn stat(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let (map, now) = (s.osd.map(), cx.now.wall);
    let plain = || {
        let mut line = format!("{}; epoch: e{}", super::status::osds_line(map, now), map.epoch);
        let remapped = map.pg_temp.len();
        if remapped > 0 {
            line += &format!("; {remapped} remapped pgs");
        }
        let flags = super::status::important_flags(map);
        if !flags.is_empty() {
            line += &format!("\nflags {flags}");
        }
        line
    };
    answer(args, || super::status::osdmap_summary(s), plain)
}

fn ids(args: &Args, osds: impl Iterator<Item = OsdId>) -> Outcome {
    let osds: Vec<u32> = osds.map(|o| o.0).collect();
    answer(args, || osds.clone().into(), || osds.iter().map(|o| format!("{o}\n")).collect())
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = at_epoch(cx, args)?;
    ids(args, map.osds())
}

fn ls_tree(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = at_epoch(cx, args)?;
    let name = args.need("name")?;
    let crush =
        CrushMap::from_slice(&map.crush_raw).map_err(|e| Failure::invalid(e.to_string()))?;
    let root = crush
        .item_id(&name)
        .ok_or_else(|| Failure::not_found(format!("\"{name}\" does not exist")))?;
    let below = crush.devices_below(root);
    ids(args, map.osds().filter(|o| below.contains(&(o.0 as i32))))
}

fn getmap(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = at_epoch(cx, args)?;
    Ok(Reply::data(map.encode()).with_status(format!("got osdmap epoch {}", map.epoch)))
}

fn getcrushmap(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = at_epoch(cx, args)?;
    let crush =
        CrushMap::from_slice(&map.crush_raw).map_err(|e| Failure::invalid(e.to_string()))?;
    Ok(Reply::data(crush.to_vec()).with_status(map.crush_version.to_string()))
}

fn getmaxosd(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let (max, epoch) = (map.max_osd(), map.epoch.0);
    let json = || json!({"epoch": epoch, "max_osd": max});
    answer(args, json, || format!("max_osd = {max} in epoch {epoch}"))
}

fn versions(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    answer_json(args, super::status::osd_versions(cx.services).into())
}

fn existing(cx: &Cx<'_>, args: &Args) -> Result<Option<OsdId>, Failure> {
    let Some(id) = args.osd("id")? else { return Ok(None) };
    match cx.services.osd.map().exists(OsdId(id)) {
        true => Ok(Some(OsdId(id))),
        false => Err(Failure::not_found(format!("osd.{id} does not exist"))),
    }
}

fn metadata(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    if let Some(osd) = existing(cx, args)? {
        return answer_json(args, metadata_json(osd, cx.services.osd.metadata(osd.0)));
    }
    let mut lists = Lists::default();
    let document = lists.add(all_metadata(cx.services));
    Ok(lists.reply(cx.services, args, document))
}

fn metadata_json(osd: OsdId, metadata: Option<&Value>) -> Value {
    metadata.cloned().unwrap_or_else(|| json!({"id": osd.0}))
}

pub(super) fn all_metadata(s: &Services) -> impl Iterator<Item = Value> + use<> {
    let committed = s.osd.committed();
    let osds: Vec<OsdId> = committed.map().osds().collect();
    osds.into_iter().map(move |osd| metadata_json(osd, committed.metadata(osd.0)))
}

/// How many running OSDs say what of one property.
fn count_metadata(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let property = args.need("property")?;
    let map = cx.services.osd.map();
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for osd in map.osds().filter(|o| map.is_up(*o)) {
        let value = cx.services.osd.metadata(osd.0).and_then(|m| m.get(&property));
        let value = match value {
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
            None => "unknown".to_owned(),
        };
        *counts.entry(value).or_default() += 1;
    }
    answer_json(args, json!(counts))
}

/// OSDs do not report their NUMA nodes, so this lists only their hosts.
fn numa_status(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    use crate::text::Align::{Left, Right};
    use crate::text::Table;
    let s = &*cx.services;
    let host = |osd: OsdId| s.osd.metadata(osd.0)?["hostname"].as_str().map(str::to_owned);
    let hosts: Vec<(u32, String)> =
        s.osd.map().osds().filter_map(|osd| Some((osd.0, host(osd)?))).collect();
    let json = || hosts.iter().map(|(osd, host)| json!({"osd": osd, "host": host})).collect();
    let plain = || {
        let mut table = Table::default()
            .column("OSD", Left, Right)
            .column("HOST", Left, Left)
            .column("NETWORK", Right, Right)
            .column("STORAGE", Right, Right)
            .column("AFFINITY", Right, Right)
            .column("CPUS", Left, Left);
        let none = || "-".to_owned();
        for (osd, host) in &hosts {
            table.row([osd.to_string(), host.clone(), none(), none(), none(), none()]);
        }
        table.render()
    };
    answer(args, json, plain)
}

fn find(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osd =
        existing(cx, args)?.ok_or_else(|| Failure::invalid("unable to parse osd id value"))?;
    let map = cx.services.osd.map();
    let mut out = Map::new();
    let entry = map.dump_osd(osd);
    out.insert("osd".into(), osd.0.into());
    out.insert("addrs".into(), entry["public_addrs"].clone());
    out.insert("osd_fsid".into(), map.uuid[osd.0 as usize].to_string().into());
    if let Some(host) = cx.services.osd.metadata(osd.0).and_then(|m| m.get("hostname")) {
        out.insert("host".into(), host.clone());
    }
    let place: Map<String, Value> =
        crate::placement::location(cx.services.osd.crush(), osd.0 as i32)
            .into_iter()
            .map(|(kind, name)| (kind, name.into()))
            .collect();
    out.insert("crush_location".into(), place.into());
    answer_json(args, out.into())
}

fn info(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let one = existing(cx, args).map_err(|e| Failure::invalid(e.status))?;
    let map = cx.services.osd.map();
    let osds: Vec<OsdId> = one.map_or_else(|| map.osds().collect(), |o| vec![o]);
    if one.is_none() && args.format() != Format::Plain {
        let (map, mut lists) = (map.clone(), Lists::default());
        let document = lists.add(osds.into_iter().map(move |osd| map.dump_osd(osd)));
        return Ok(lists.reply(cx.services, args, document));
    }
    let json = || map.dump_osd(osds[0]);
    let plain = || {
        let id_in = |line: &str| line.strip_prefix("osd.")?.split_once(' ')?.0.parse().ok();
        let wanted =
            |line: &&str| id_in(line).is_some_and(|id| osds.binary_search(&OsdId(id)).is_ok());
        map.print().lines().filter(wanted).map(|l| format!("{l}\n")).collect()
    };
    answer(args, json, plain)
}

fn last_seq(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osd = existing(cx, args)?.map_or(0, |osd| osd.0);
    let sequence = cx.services.stats.osds.get(&osd).map_or(0, |stat| stat.sequence);
    answer(args, || json!({"seq": sequence}), || sequence.to_string())
}

/// OSDs, of one bucket if it is named.
fn status(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    use crate::text::Align::{Left, Right};
    use crate::text::{Table, bytes};
    let s = &*cx.services;
    let (map, crush) = (s.osd.map(), s.osd.crush());
    let below = match args.text("bucket") {
        Some(name) => {
            let missing = || Failure::not_found(format!("bucket '{name}' does not exist"));
            Some(crush.devices_below(crush.item_id(&name).ok_or_else(missing)?))
        }
        None => None,
    };
    let wanted = |osd: &OsdId| below.as_ref().is_none_or(|osds| osds.contains(&(osd.0 as i32)));
    let rows: Vec<_> = map
        .osds()
        .filter(wanted)
        .map(|osd| {
            let host = s.osd.metadata(osd.0).and_then(|m| m["hostname"].as_str()).unwrap_or("");
            let space = s.stats.space_of(osd).copied().unwrap_or_default();
            let state = maps::dump::state_names(map.state[osd.0 as usize]);
            let state: Vec<&str> = state.into_iter().collect();
            (osd.0, host, space, s.stats.osd_io(osd), state)
        })
        .collect();
    let json = || {
        let row = |(id, host, space, io, state): &(_, _, crate::pg_stats::OsdStat, _, Vec<_>)| {
            let io: &crate::pg_stats::rates::ClientIo = io;
            json!({
                "id": id, "host name": host, "kb used": space.used >> 10,
                "kb available": space.available >> 10, "write ops rate": io.writes,
                "write byte rate": io.write_kib << 10, "read ops rate": io.reads,
                "read byte rate": io.read_kib << 10, "state": state,
            })
        };
        json!({"OSDs": rows.iter().map(row).collect::<Vec<Value>>()})
    };
    let plain = || {
        let mut table = Table::default().column("ID", Left, Right).column("HOST", Left, Left);
        for heading in ["USED", "AVAIL", "WR OPS", "WR DATA", "RD OPS", "RD DATA"] {
            table = table.column(heading, Right, Right);
        }
        table = table.column("STATE", Left, Left);
        for (id, host, space, io, state) in &rows {
            table.row([
                id.to_string(),
                (*host).to_owned(),
                bytes(space.used),
                bytes(space.available),
                io.writes.to_string(),
                bytes(io.write_kib << 10),
                io.reads.to_string(),
                bytes(io.read_kib << 10),
                state.join(","),
            ]);
        }
        table.render()
    };
    answer(args, json, plain)
}

fn map_object(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (pool, object) = (args.need("pool")?, args.need("object")?);
    let nspace = args.text("nspace").unwrap_or_default();
    let map = cx.services.osd.map();
    let id = map
        .pool_id(&pool)
        .ok_or_else(|| Failure::not_found(format!("pool {pool} does not exist")))?;
    let locator = ObjectLocator::new(id, &nspace);
    let gone = |_| Failure::not_found(format!("pool {pool} does not exist"));
    let raw = map.object_to_raw_pg(&locator, &object).map_err(gone)?;
    let pg = map.fold_pg(raw);
    let at = map.pg_to_up_acting(pg);
    let shown = if nspace.is_empty() { object.clone() } else { format!("{nspace}/{object}") };
    let json = || {
        json!({
            "epoch": map.epoch.0, "pool": pool, "pool_id": id.0, "objname": shown,
            "raw_pgid": raw.to_string(), "pgid": pg.to_string(), "up": at.up,
            "up_primary": at.up_primary, "acting": at.acting, "acting_primary": at.acting_primary,
        })
    };
    let plain = || {
        format!(
            "osdmap e{} pool '{pool}' ({id}) object '{shown}' -> pg {raw} ({pg}) -> up ({}, p{}) acting ({}, p{})",
            map.epoch,
            list(&at.up),
            at.up_primary,
            list(&at.acting),
            at.acting_primary
        )
    };
    answer(args, json, plain)
}

fn perf(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    use crate::text::{Align::Right, Table};
    let osds = &cx.services.stats.osds;
    let ms = |us: u32| us.div_ceil(1000);
    let json = || {
        let infos: Vec<Value> = osds
            .iter()
            .map(|(id, s)| {
                json!({"id": id, "perf_stats": {
                    "commit_latency_ms": ms(s.commit_latency_us),
                    "apply_latency_ms": ms(s.apply_latency_us),
                    "commit_latency_ns": s.commit_latency_us as u64 * 1000,
                    "apply_latency_ns": s.apply_latency_us as u64 * 1000,
                }})
            })
            .collect();
        json!({"pg_ready": true, "osdstats": {"osd_perf_infos": infos}})
    };
    let plain = || {
        let mut table = Table::default();
        for heading in ["osd", "commit_latency(ms)", "apply_latency(ms)"] {
            table = table.column(heading, Right, Right);
        }
        for (id, s) in osds.iter().rev() {
            table.row([
                id.to_string(),
                ms(s.commit_latency_us).to_string(),
                ms(s.apply_latency_us).to_string(),
            ]);
        }
        table.render()
    };
    answer(args, json, plain)
}

fn blocked_by(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let mut counts = std::collections::BTreeMap::<u32, u64>::new();
    for stat in cx.services.stats.all(cx.services.osd.map()).filter_map(|(_, stat)| stat) {
        stat.blocked_by.iter().for_each(|osd| *counts.entry(osd.0).or_default() += 1);
    }
    let infos: Vec<_> =
        counts.iter().map(|(id, pgs)| json!({"id": id, "num_blocked": pgs})).collect();
    let json = || json!({"pg_ready": true, "osd_blocked_by": {"osd_blocked_by_infos": infos}});
    let rows: String = counts.iter().map(|(id, pgs)| format!("\n{id:>3}  {pgs:>11}")).collect();
    answer(args, json, || format!("osd  num_blocked{rows}"))
}

fn utilization(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let map = s.osd.map();
    let per: Vec<(u32, u64)> =
        map.osds().filter(|o| map.is_in(*o)).map(|o| (o.0, s.stats.shares.on(o))).collect();
    let n = per.len().max(1) as f64;
    let avg = per.iter().map(|(_, c)| *c as f64).sum::<f64>() / n;
    let deviation = (per.iter().map(|(_, c)| (*c as f64 - avg).powi(2)).sum::<f64>() / n).sqrt();
    let baseline = (avg * (1.0 - 1.0 / n)).max(0.0).sqrt();
    let min = per.iter().min_by_key(|(_, c)| *c).copied().unwrap_or((0, 0));
    let max = per.iter().max_by_key(|(_, c)| *c).copied().unwrap_or((0, 0));
    use crate::text::{general, number};
    let json = || {
        json!({
            "avg_pgs": number(avg), "std_dev": number(deviation),
            "expected_baseline_std_dev": number(baseline), "min_osd": min.0,
            "min_osd_pgs": min.1, "max_osd": max.0, "max_osd_pgs": max.1,
        })
    };
    let share = |c: u64| general(if avg > 0.0 { c as f64 / avg } else { 0.0 });
    let plain = || {
        format!(
            "avg {}\nstddev {} (expected baseline {})\nmin osd.{} with {} pgs ({} * mean)\nmax osd.{} with {} pgs ({} * mean)",
            general(avg),
            general(deviation),
            general(baseline),
            min.0,
            min.1,
            share(min.1),
            max.0,
            max.1,
            share(max.1)
        )
    };
    answer(args, json, plain)
}
