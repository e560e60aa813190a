//! Making, naming and deleting pools.

use super::crush_edit::{check_rule, replace};
use super::pool_erasure::Layout;
use super::pool_options;
use super::stretch::check_pool;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::config_service::ConfigService;
use crate::fullness::used_of;
use crate::pg_count::check_pg_count;
use crate::quota::Quota;
use crate::services::Services;
use crate::stretch;
use maps::{PgPool, pool_flags};
use messenger::messages::PoolOp;
use messenger::messages::namespace_usage::Used;
use messenger::messages::pool::pool_op as code;
use serde_json::{Value, json};
use types::PoolId;
use types::options::Kind;
use types::time::Now;

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd pool create",
        "pool:Poolname pg_num:Int,range=0,req=false pgp_num:Int,range=0,req=false pool_type:Choices,req=false,strings=replicated|erasure erasure_code_profile:String,goodchars=[A-Za-z0-9-_.],req=false rule:String,req=false expected_num_objects:Int,range=0,req=false size:Int,range=0,req=false pg_num_min:Int,range=0,req=false pg_num_max:Int,range=0,req=false autoscale_mode:Choices,req=false,strings=on|off|warn bulk:Bool,req=false target_size_bytes:Int,range=0,req=false target_size_ratio:Float,range=0.0,req=false yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "create a pool",
        create,
    ),
    cmd(
        "osd pool delete",
        "pool:Poolname pool2:Poolname,req=false yes_i_really_really_mean_it:Bool,req=false yes_i_really_really_mean_it_not_faking:Bool,req=false",
        "osd",
        "rw",
        "delete a pool and all its objects",
        delete,
    ),
    cmd(
        "osd pool rm",
        "pool:Poolname pool2:Poolname,req=false yes_i_really_really_mean_it:Bool,req=false yes_i_really_really_mean_it_not_faking:Bool,req=false",
        "osd",
        "rw",
        "delete a pool and all its objects",
        delete,
    ),
    cmd(
        "osd pool rename",
        "srcpool:Poolname destpool:Poolname yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "rename a pool",
        rename,
    ),
    cmd("osd pool ls", "detail:Choices,req=false,strings=detail", "osd", "r", "names of pools", ls),
    cmd("osd lspools", "", "osd", "r", "numbers and names of pools", lspools),
    cmd("osd pool stats", "pool_name:Poolname,req=false", "osd", "r", "activity of pools", stats),
    cmd(
        "osd pool set-quota",
        "pool:Poolname field:Choices,strings=max_objects|max_bytes val:String",
        "osd",
        "rw",
        "set a pool's quota",
        set_quota,
    ),
    cmd("osd pool get-quota", "pool:Poolname", "osd", "r", "quotas of a pool", get_quota),
];

/// The pool of that name, with edits of this turn.
pub fn find(cx: &Cx<'_>, name: &str) -> Result<PoolId, Failure> {
    let found = cx.services.osd.view().pool_id(name);
    found.ok_or_else(|| Failure::not_found(format!("unrecognized pool '{name}'")))
}

fn create(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("pool")?;
    if name.is_empty() {
        return Err(Failure::invalid("pool name cannot be empty"));
    }
    let erasure = args.text("pool_type").as_deref() == Some("erasure");
    if let Some(id) = cx.services.osd.view().pool_id(&name) {
        let kind = args.text("pool_type").unwrap_or_else(|| "replicated".into());
        let have = cx.services.osd.view().pools[&id].kind_name();
        if kind != have {
            return Err(Failure::invalid(format!("pool '{name}' cannot change to type {kind}")));
        }
        return Ok(Reply::status(format!("pool '{name}' already exists")));
    }
    let layout = erasure.then(|| Layout::new(cx.services, &name, args)).transpose()?;
    let pool = new_pool(cx.services, cx.now, args, layout.as_ref())?;
    check_pool(cx.services, &name, &pool)?;
    let mut status = format!("pool '{name}' created");
    if let Some(layout) = layout {
        status.extend(layout.warning().map(|warning| format!("\n{warning}")));
        replace(cx, layout.crush)?;
    }
    add(cx.services, pool, &name);
    Ok(Reply::status(status))
}

fn add(s: &mut Services, pool: PgPool, name: &str) {
    let map = s.osd.edit();
    map.pool_max += 1;
    let id = PoolId(map.pool_max as i64);
    map.pools.insert(id, pool);
    map.pool_names.insert(id, name.to_owned());
}

/// A pool as the arguments describe it: erasure-coded if it has a `layout`.
fn new_pool(
    s: &Services,
    now: Now,
    args: &Args,
    layout: Option<&Layout>,
) -> Result<PgPool, Failure> {
    let config = &s.config;
    let pg_num = match args.int("pg_num")? {
        Some(n) if n > 0 => n as u64,
        _ => {
            let bound =
                |name| Ok::<_, Failure>(args.int(name)?.filter(|n| *n > 0).map(|n| n as u64));
            let default = config.number("osd_pool_default_pg_num");
            default
                .max(bound("pg_num_min")?.unwrap_or(1))
                .min(bound("pg_num_max")?.unwrap_or(u64::MAX))
        }
    };
    let pg_num_max = config.number("mon_max_pool_pg_num");
    if pg_num > pg_num_max {
        return Err(Failure::new(
            errno::ERANGE,
            format!(
                "'pg_num' must be greater than 0 and less than or equal to {pg_num_max} (you may adjust 'mon max pool pg num' for higher values)"
            ),
        ));
    }
    let pgp_num = match args.int("pgp_num")? {
        Some(n) if n > 0 => n as u64,
        _ => pg_num,
    };
    if pgp_num > pg_num {
        return Err(Failure::new(
            errno::ERANGE,
            format!(
                "'pgp_num' must be greater than 0 and lower or equal than 'pg_num', which in this case is {pg_num}"
            ),
        ));
    }
    let (rule, size, expected_objects) = match layout {
        Some(layout) => (layout.rule, layout.size(), None),
        None => replication(s, args)?,
    };
    check_pg_count(s, None, pg_num, size)?;
    let epoch = s.osd.next_epoch();
    let mut pool = PgPool::new_replicated(size as u8, pg_num as u32, rule, epoch, now.wall);
    // Every PG is there at once; there is no throttled creation that would clear the flag later.
    pool.flags &= !pool_flags::CREATING;
    pool.pgp_num = pgp_num as u32;
    pool.pgp_num_target = pgp_num as u32;
    match layout {
        Some(layout) => layout.apply_to(&mut pool),
        None => pool.min_size = default_min_size(config, pool.size),
    }
    if !config.flag("osd_pool_default_flag_hashpspool") {
        pool.flags &= !pool_flags::HASHPSPOOL;
    }
    if config.flag("osd_pool_default_flag_nodelete") {
        pool.flags |= pool_flags::NODELETE;
    }
    let mode = args.text("autoscale_mode");
    let mode =
        mode.as_deref().unwrap_or_else(|| config.value("osd_pool_default_pg_autoscale_mode"));
    pool.pg_autoscale_mode = autoscale(mode)
        .ok_or_else(|| Failure::invalid(format!("specified invalid mode {mode}")))?;
    let expected_objects = args.int("expected_num_objects")?.or(expected_objects);
    pool.expected_num_objects = expected_objects.unwrap_or(0).max(0) as u64;
    if args.flag("bulk") {
        pool.flags |= pool_flags::BULK;
    }
    for name in ["pg_num_min", "pg_num_max", "target_size_bytes", "target_size_ratio"] {
        if let Some(value) = args.text(name) {
            pool_options::set(s.osd.view(), &mut pool, name, &value)?;
        }
    }
    check_rule(layout.map_or(s.osd.crush_view(), |layout| &layout.crush), &pool)?;
    Ok(pool)
}

/// The `min_size` of a replicated pool whose size has been set.
pub(super) fn default_min_size(config: &ConfigService, size: u8) -> u8 {
    match config.number("osd_pool_default_min_size") {
        0 => size - size / 2,
        min_size => min_size.min(size.into()) as u8,
    }
}

/// The rule, the size and the expected number of objects of a new replicated pool.
fn replication(s: &Services, args: &Args) -> Result<(u8, u64, Option<i64>), Failure> {
    let config = &s.config;
    // As `ceph` orders arguments, a replicated pool's rule comes where an erasure coded one has its
    // profile, and the expected number of objects where that has its rule.
    let (rule, expected_objects) = match args.text("erasure_code_profile") {
        Some(rule) if !rule.is_empty() => (Some(rule), args.int("rule")?),
        _ => (args.text("rule"), None),
    };
    let stretch_rule = stretch::stored_id(config, stretch::RULE_KEY);
    let stretch_rule = stretch_rule.and_then(|id| s.osd.crush_view().rule_names.get(&id).cloned());
    let rule = rule_for(s, rule.filter(|name| !name.is_empty()).or(stretch_rule).as_deref())?;
    let size = match args.int("size")? {
        Some(n) if n > 0 => n as u64,
        _ if s.osd.view().stretch.is_some() => config.number("mon_stretch_pool_size"),
        _ => config.number("osd_pool_default_size").max(1),
    };
    if size > 10 {
        return Err(Failure::invalid("pool size must be between 1 and 10"));
    }
    if size == 1 && args.int("size")?.is_some() && !config.flag("mon_allow_pool_size_one") {
        return Err(Failure::new(
            errno::EPERM,
            "configuring pool size as 1 is disabled by default.",
        ));
    }
    Ok((rule, size, expected_objects))
}

/// Number of an autoscale mode.
pub fn autoscale(mode: &str) -> Option<u8> {
    ["off", "warn", "on"].iter().position(|m| *m == mode).map(|m| m as u8)
}

pub(super) fn rule_for(s: &Services, name: Option<&str>) -> Result<u8, Failure> {
    let crush = s.osd.crush_view();
    let missing = |name: &str| Failure::not_found(format!("specified rule {name} doesn't exist"));
    match name.filter(|n| !n.is_empty()) {
        Some(name) => {
            let id = crush.rule_id(name).ok_or_else(|| missing(name))?;
            u8::try_from(id).map_err(|_| missing(name))
        }
        None => {
            let default =
                s.config.value("osd_pool_default_crush_rule").parse::<i64>().unwrap_or(-1);
            let exists = |id: usize| crush.rules.get(id).is_some_and(Option::is_some);
            let first = (0..crush.rules.len()).find(|id| exists(*id));
            let chosen = usize::try_from(default).ok().filter(|id| exists(*id)).or(first);
            chosen
                .and_then(|id| u8::try_from(id).ok())
                .ok_or_else(|| Failure::not_found("No suitable CRUSH rule exists, check 'osd pool default crush *' config options"))
        }
    }
}

fn delete(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("pool")?;
    let Some(id) = cx.services.osd.view().pool_id(&name) else {
        return Ok(Reply::status(format!("pool '{name}' does not exist")));
    };
    let sure = args.flag("yes_i_really_really_mean_it");
    let faking = args.flag("yes_i_really_really_mean_it_not_faking");
    if args.text("pool2").as_deref() != Some(&name) || !(sure || faking) {
        return Err(Failure::new(
            errno::EPERM,
            format!(
                "WARNING: this will *PERMANENTLY DESTROY* all data stored in pool {name}.  If you are *ABSOLUTELY CERTAIN* that is what you want, pass the pool name *twice*, followed by --yes-i-really-really-mean-it."
            ),
        ));
    }
    remove(cx.services, id)?;
    Ok(Reply::status(format!("pool '{name}' removed")))
}

fn remove(s: &mut Services, id: PoolId) -> Result<(), Failure> {
    let map = s.osd.view();
    if s.fs.view().user_of_pool(id).is_some() {
        let name = map.pool_name(id).unwrap_or_default();
        return Err(Failure::new(errno::EBUSY, format!("pool '{name}' is in use by CephFS")));
    }
    if map.pools.get(&id).is_some_and(|p| p.has_flag(pool_flags::NODELETE)) {
        return Err(Failure::new(
            errno::EPERM,
            "pool deletion is disabled; you must unset nodelete flag for the pool first",
        ));
    }
    if !s.config.flag("mon_allow_pool_delete") {
        return Err(Failure::new(
            errno::EPERM,
            "pool deletion is disabled; you must first set the mon_allow_pool_delete config option to true before you can destroy a pool",
        ));
    }
    let map = s.osd.edit();
    map.pools.remove(&id);
    map.pool_names.remove(&id);
    map.removed_snaps_queue.remove(&id);
    map.pg_temp.retain(|pg, _| pg.pool != id);
    map.primary_temp.retain(|pg, _| pg.pool != id);
    map.pg_upmap.retain(|pg, _| pg.pool != id);
    map.pg_upmap_items.retain(|pg, _| pg.pool != id);
    Ok(())
}

fn rename(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (from, to) = (args.need("srcpool")?, args.need("destpool")?);
    let map = cx.services.osd.view();
    match (map.pool_id(&from), map.pool_id(&to)) {
        (None, Some(_)) => Ok(Reply::status(format!(
            "pool '{from}' does not exist; pool '{to}' does -- assuming successful rename"
        ))),
        (None, None) => Err(Failure::not_found(format!("unrecognized pool '{from}'"))),
        (Some(_), Some(_)) if from == to => {
            Ok(Reply::status(format!("pool '{from}' renamed to '{to}'")))
        }
        (Some(_), Some(_)) => {
            Err(Failure::new(errno::EEXIST, format!("pool '{to}' already exists")))
        }
        (Some(id), None) => {
            cx.services.osd.edit().pool_names.insert(id, to.clone());
            Ok(Reply::status(format!("pool '{from}' renamed to '{to}'")))
        }
    }
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let names = || map.pools.iter().map(|(id, p)| (id, map.pool_name(*id).unwrap_or_default(), p));
    if !args.has("detail") {
        let plain =
            || names().map(|(_, name, _)| format!("{}\n", types::text::escape(name))).collect();
        return answer(args, || names().map(|(_, n, _)| Value::from(n)).collect(), plain);
    }
    let json = || {
        names()
            .map(|(id, name, pool)| {
                let mut entry = json!({"pool_id": id.0, "pool_name": name});
                entry.as_object_mut().expect("an object").extend(pool.dump());
                entry
            })
            .collect()
    };
    let plain = || {
        let mut out = String::new();
        map.pools.keys().for_each(|id| map.print_pool(*id, &mut out));
        out.push('\n');
        out
    };
    answer(args, json, plain)
}

fn lspools(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let json = || {
        map.pool_names.iter().map(|(id, name)| json!({"poolnum": id.0, "poolname": name})).collect()
    };
    answer(args, json, || {
        map.pool_names
            .iter()
            .map(|(id, name)| format!("{id} {}\n", types::text::escape(name)))
            .collect()
    })
}

fn stats(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let only = args.text("pool_name").map(|name| find(cx, &name)).transpose()?;
    let map = cx.services.osd.map();
    let pools = || map.pool_names.iter().filter(|(id, _)| only.is_none_or(|o| o == **id));
    let io = |id: &PoolId| cx.services.stats.client_io(Some(*id));
    // Of objects with too few copies, or copies elsewhere than they belong: what they are called, how many, of all.
    let behind = |id: &PoolId| {
        let sum = cx.services.stats.sum(map, Some(*id)).counts;
        let total = sum.num_objects.max(0) * map.pools[id].size as i64;
        let some =
            [("degraded", sum.num_objects_degraded), ("misplaced", sum.num_objects_misplaced)];
        let some = some.into_iter().filter(|(_, count)| *count > 0);
        some.map(move |(what, count)| (what, count, total, count as f64 / total.max(1) as f64))
    };
    let json = || {
        let behind_json = |id: &PoolId| {
            let mut out = serde_json::Map::new();
            for (what, count, total, share) in behind(id) {
                out.insert(format!("{what}_objects"), count.into());
                out.insert(format!("{what}_total"), total.into());
                out.insert(format!("{what}_ratio"), crate::text::number(share));
            }
            out
        };
        let entry = |(id, name): (&PoolId, &String)| {
            json!({
                "pool_name": name, "pool_id": id.0, "recovery": behind_json(id),
                "recovery_rate": io(id).recovery_json(), "client_io_rate": io(id).rates_json(),
            })
        };
        pools().map(entry).collect()
    };
    let plain = || {
        let text = |id: &PoolId| {
            let line = |(what, count, total, share)| {
                format!("  {count}/{total} objects {what} ({:.3}%)\n", 100.0 * share)
            };
            let mut text: String = behind(id).map(line).collect();
            text.extend(io(id).recovery_text().map(|rates| format!("  recovery io {rates}\n")));
            text.extend(io(id).rates_text().map(|rates| format!("  client io {rates}\n")));
            if text.is_empty() { "  nothing is going on\n".into() } else { text + "\n" }
        };
        pools().map(|(id, name)| format!("pool {name} id {id}\n{}\n", text(id))).collect()
    };
    answer(args, json, plain)
}

/// Sets the limit that a command names. Returns it as `max_objects = 10`.
pub(super) fn edit_quota(args: &Args, quota: &mut Quota) -> Result<String, Failure> {
    let (field, text) = (args.need("field")?, args.need("val")?);
    // A size has binary units, and a number of objects decimal ones.
    let kind = if field == "max_objects" { Kind::Uint } else { Kind::Size };
    let value =
        kind.normal(&text).ok().and_then(|normal| normal.parse::<u64>().ok()).ok_or_else(|| {
            Failure::invalid(format!("error parsing value '{text}': not a number"))
        })?;
    match field.as_str() {
        "max_objects" => quota.max_objects = value,
        "max_bytes" => quota.max_bytes = value,
        _ => {
            return Err(Failure::invalid(format!(
                "unrecognized option '{field}', should be 'max_bytes' or 'max_objects'"
            )));
        }
    }
    Ok(format!("{field} = {value}"))
}

fn set_quota(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("pool")?;
    let id = find(cx, &name)?;
    let mut quota = Quota::of(&cx.services.osd.view().pools[&id]);
    let setting = edit_quota(args, &mut quota)?;
    let next = cx.services.osd.next_epoch();
    let pool = cx.services.osd.edit().pools.get_mut(&id).expect("found above");
    (pool.quota_max_bytes, pool.quota_max_objects) = (quota.max_bytes, quota.max_objects);
    pool.last_change = next;
    Ok(Reply::status(format!("set-quota {setting} for pool {name}")))
}

/// The limits and the usage, as `get-quota` prints them.
pub(super) fn quota_lines(quota: Quota, Used { bytes, objects }: Used) -> String {
    use crate::text;
    let max_objects = match quota.max_objects {
        0 => "N/A".to_owned(),
        n => format!("{} objects  (current num objects: {objects} objects)", text::count(n)),
    };
    let max_bytes = match quota.max_bytes {
        0 => "N/A".to_owned(),
        n => format!("{}  (current num bytes: {bytes} bytes)", text::bytes(n)),
    };
    format!("  max objects: {max_objects}\n  max bytes  : {max_bytes}")
}

fn get_quota(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("pool")?;
    let id = find(cx, &name)?;
    let map = cx.services.osd.map().clone();
    let Some(pool) = map.pool(id) else { return Err(Failure::new(errno::EAGAIN, "pool is new")) };
    let used = used_of(&cx.services.stats.sum(&map, Some(id)).counts);
    let json = || {
        json!({
            "pool_name": name, "pool_id": id.0, "quota_max_objects": pool.quota_max_objects,
            "current_num_objects": used.objects, "quota_max_bytes": pool.quota_max_bytes,
            "current_num_bytes": used.bytes,
        })
    };
    let plain = || format!("quotas for pool '{name}':\n{}", quota_lines(Quota::of(pool), used));
    answer(args, json, plain)
}

/// Carries out a POOLOP that makes or deletes a pool. It succeeds if there is nothing to do, because librados sends it
/// again when it changes monitors. The client reports EEXIST and ENOENT from its own map.
pub fn pool_op(s: &mut Services, now: Now, op: &PoolOp) -> Result<(), Failure> {
    if op.op == code::DELETE {
        return match s.osd.view().pools.contains_key(&op.pool) {
            false => Ok(()),
            true => remove(s, op.pool),
        };
    }
    if s.osd.view().pool_id(&op.name).is_some() {
        return Ok(());
    }
    if op.name.is_empty() {
        return Err(Failure::invalid(""));
    }
    let rule = s.osd.crush_view().rule_names.get(&op.crush_rule.into());
    // A negative number asks for the default rule.
    if rule.is_none() && op.crush_rule >= 0 {
        return Err(Failure::not_found(""));
    }
    let args = Args::parse(&[json!({"rule": rule}).to_string()]).expect("it is an object");
    let pool = new_pool(s, now, &args, None)?;
    check_pool(s, &op.name, &pool)?;
    add(s, pool, &op.name);
    Ok(())
}
