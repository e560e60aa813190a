//! `osd pool get` and `osd pool set`.

use super::crush_edit::check_rule;
use super::pool::{autoscale, default_min_size, find};
use super::pool_options::{self as options, parse_int};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::migrate::BULK_AT_FIRST;
use crate::pg_count::{check_pg_count, set_pg_num};
use crush::CrushMap;
use maps::replication::Scheme;
use maps::{PgPool, pool_flags, pool_options};
use serde_json::{Map, Value};
use types::PoolId;

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd pool get",
        "pool:Poolname var:Choices,strings=size|min_size|pg_num|pgp_num|crush_rule|hashpspool|nodelete|nopgchange|nosizechange|write_fadvise_dontneed|noscrub|nodeep-scrub|hit_set_type|hit_set_period|hit_set_count|hit_set_fpp|use_gmt_hitset|target_max_objects|target_max_bytes|cache_target_dirty_ratio|cache_target_dirty_high_ratio|cache_target_full_ratio|cache_min_flush_age|cache_min_evict_age|erasure_code_profile|min_read_recency_for_promote|all|min_write_recency_for_promote|fast_read|hit_set_grade_decay_rate|hit_set_search_last_n|scrub_min_interval|scrub_max_interval|deep_scrub_interval|recovery_priority|recovery_op_priority|scrub_priority|compression_mode|compression_algorithm|compression_required_ratio|compression_max_blob_size|compression_min_blob_size|csum_type|csum_min_block|csum_max_block|allow_ec_overwrites|fingerprint_algorithm|pg_autoscale_mode|pg_autoscale_bias|pg_num_min|pg_num_max|target_size_bytes|target_size_ratio|dedup_tier|dedup_chunk_algorithm|dedup_cdc_chunk_size|eio|bulk|replication",
        "osd",
        "r",
        "a setting of a pool",
        get,
    ),
    cmd(
        "osd pool set",
        "pool:Poolname var:Choices,strings=size|min_size|pg_num|pgp_num|pgp_num_actual|crush_rule|hashpspool|nodelete|nopgchange|nosizechange|write_fadvise_dontneed|noscrub|nodeep-scrub|hit_set_type|hit_set_period|hit_set_count|hit_set_fpp|use_gmt_hitset|target_max_bytes|target_max_objects|cache_target_dirty_ratio|cache_target_dirty_high_ratio|cache_target_full_ratio|cache_min_flush_age|cache_min_evict_age|min_read_recency_for_promote|min_write_recency_for_promote|fast_read|hit_set_grade_decay_rate|hit_set_search_last_n|scrub_min_interval|scrub_max_interval|deep_scrub_interval|recovery_priority|recovery_op_priority|scrub_priority|compression_mode|compression_algorithm|compression_required_ratio|compression_max_blob_size|compression_min_blob_size|csum_type|csum_min_block|csum_max_block|allow_ec_overwrites|fingerprint_algorithm|pg_autoscale_mode|pg_autoscale_bias|pg_num_min|pg_num_max|target_size_bytes|target_size_ratio|dedup_tier|dedup_chunk_algorithm|dedup_cdc_chunk_size|eio|bulk|replication|read_ratio|pct_update_delay|allow_ec_optimizations val:String yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "change a setting of a pool",
        set,
    ),
];

const FLAGS: [(&str, u64); 8] = [
    ("hashpspool", pool_flags::HASHPSPOOL),
    ("nodelete", pool_flags::NODELETE),
    ("nopgchange", pool_flags::NOPGCHANGE),
    ("nosizechange", pool_flags::NOSIZECHANGE),
    ("write_fadvise_dontneed", pool_flags::WRITE_FADVISE_DONTNEED),
    ("noscrub", pool_flags::NOSCRUB),
    ("nodeep-scrub", pool_flags::NODEEP_SCRUB),
    ("eio", pool_flags::EIO),
];

const TIER_ONLY: [&str; 15] = [
    "hit_set_type",
    "hit_set_period",
    "hit_set_count",
    "hit_set_fpp",
    "target_max_objects",
    "target_max_bytes",
    "cache_target_dirty_ratio",
    "cache_target_dirty_high_ratio",
    "cache_target_full_ratio",
    "cache_min_flush_age",
    "cache_min_evict_age",
    "min_read_recency_for_promote",
    "min_write_recency_for_promote",
    "hit_set_grade_decay_rate",
    "hit_set_search_last_n",
];

fn flag(var: &str) -> Option<u64> {
    FLAGS.iter().find(|(name, _)| *name == var).map(|(_, bit)| *bit)
}

fn rule_name(crush: &CrushMap, rule: u8) -> String {
    crush.rule_names.get(&(rule as i32)).cloned().unwrap_or_else(|| rule.to_string())
}

/// JSON and plain form of a variable that is always there; `None` for others.
fn basic(pool: &PgPool, crush: &CrushMap, var: &str) -> Option<(Value, String)> {
    if let Some(bit) = flag(var) {
        let on = pool.has_flag(bit);
        return Some((on.into(), on.to_string()));
    }
    let number = |n: u64| Some((Value::from(n), n.to_string()));
    match var {
        "size" => number(pool.size as u64),
        "min_size" => number(pool.min_size as u64),
        "pg_num" => number(pool.pg_num as u64),
        "pgp_num" => number(pool.pgp_num as u64),
        "crush_rule" => {
            let name = rule_name(crush, pool.crush_rule);
            Some((name.clone().into(), name))
        }
        "allow_ec_overwrites" if !pool.is_replicated() => {
            let on = pool.has_flag(pool_flags::EC_OVERWRITES);
            Some((on.into(), on.to_string()))
        }
        "erasure_code_profile" if !pool.is_replicated() => {
            Some((pool.erasure_code_profile.clone().into(), pool.erasure_code_profile.clone()))
        }
        "use_gmt_hitset" => {
            Some((pool.use_gmt_hitset.into(), (pool.use_gmt_hitset as u8).to_string()))
        }
        "replication" if pool.is_replicated() => {
            let name = Scheme::of(pool).name();
            Some((name.into(), name.into()))
        }
        "fast_read" => number(pool.fast_read as u64),
        "pg_autoscale_mode" => Some((pool.autoscale_name().into(), pool.autoscale_name().into())),
        "bulk" => {
            let on = pool.flags & (pool_flags::BULK | BULK_AT_FIRST) != 0;
            Some((on.into(), on.to_string()))
        }
        _ => None,
    }
}

const ALL: [&str; 18] = [
    "size",
    "min_size",
    "pg_num",
    "pgp_num",
    "crush_rule",
    "hashpspool",
    "allow_ec_overwrites",
    "nodelete",
    "nopgchange",
    "nosizechange",
    "write_fadvise_dontneed",
    "noscrub",
    "nodeep-scrub",
    "use_gmt_hitset",
    "erasure_code_profile",
    "fast_read",
    "pg_autoscale_mode",
    "bulk",
];

fn get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("pool")?;
    let id = find(cx, &name)?;
    let var = args.need("var")?;
    let pool = &cx.services.osd.view().pools[&id];
    let crush = cx.services.osd.crush_view();
    let mut found: Vec<(String, (Value, String))> = Vec::new();
    if var == "all" {
        found.extend(ALL.iter().filter_map(|v| Some(((*v).to_owned(), basic(pool, crush, v)?))));
        // Scripts written for Ceph 16 see no line that they do not know, unless it was set.
        if pool.has_flag(pool_flags::EIO) {
            found.extend(basic(pool, crush, "eio").map(|value| ("eio".into(), value)));
        }
        if Scheme::of(pool) != Scheme::PrimaryCopy {
            found.extend(
                basic(pool, crush, "replication").map(|value| ("replication".into(), value)),
            );
        }
        let set = pool_options::by_name(&pool.options);
        found.extend(set.into_iter().map(|(n, o)| (n.to_owned(), options::show(n, o))));
    } else if let Some(value) = basic(pool, crush, &var) {
        found.push((var.clone(), value));
    } else if TIER_ONLY.contains(&var.as_str()) {
        return Err(Failure::new(
            errno::EACCES,
            format!("pool '{name}' is not a tier pool: variable not applicable"),
        ));
    } else if matches!(var.as_str(), "erasure_code_profile" | "allow_ec_overwrites") {
        return Err(Failure::new(
            errno::EACCES,
            format!("pool '{name}' is not a erasure pool: variable not applicable"),
        ));
    } else if let Some((id, _)) = pool_options::find(&var) {
        match pool.options.get(&id) {
            Some(option) => found.push((var.clone(), options::show(&var, option))),
            None => {
                return Err(Failure::not_found(format!(
                    "option '{var}' is not set on pool '{name}'"
                )));
            }
        }
    } else {
        return Err(Failure::invalid(format!("pool '{name}': invalid variable: '{var}'")));
    }
    let json = || {
        let mut out = Map::new();
        out.insert("pool".into(), name.clone().into());
        out.insert("pool_id".into(), id.0.into());
        out.extend(found.iter().map(|(n, (json, _))| (n.clone(), json.clone())));
        out.into()
    };
    answer(args, json, || found.iter().map(|(n, (_, plain))| format!("{n}: {plain}\n")).collect())
}

fn parse_bool(text: &str) -> Result<bool, Failure> {
    match text {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        _ => Err(Failure::invalid("expecting value 'true', 'false', '0', or '1'")),
    }
}

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("pool")?;
    let id = find(cx, &name)?;
    let (var, val) = (args.need("var")?, args.need("val")?);
    let sure = args.flag("yes_i_really_mean_it");
    let before = &cx.services.osd.view().pools[&id];
    let mut pool = before.clone();
    if var == "pg_num" {
        set_pg_num(cx.services, id, &mut pool, parse_int(&val)?)?;
        if pool == *before {
            return Ok(Reply::status(""));
        }
    } else {
        change(cx, (id, &name), &mut pool, &var, &val, sure)?;
    }
    if (pool.crush_rule, pool.size) != (before.crush_rule, before.size) {
        super::stretch::check_pool(cx.services, &name, &pool)?;
    }
    pool.last_change = cx.services.osd.next_epoch();
    let remark = options::remark(&pool, &var, &val);
    cx.services.osd.edit().pools.insert(id, pool);
    Ok(Reply::status(match remark {
        _ if val.eq_ignore_ascii_case("unset") && var != "crush_rule" => {
            format!("unset pool {id} {var}")
        }
        Some(remark) => format!("set pool {id} {var} to {val} ({remark})"),
        None => format!("set pool {id} {var} to {val}"),
    }))
}

fn change(
    cx: &Cx<'_>,
    (id, name): (PoolId, &str),
    pool: &mut PgPool,
    var: &str,
    val: &str,
    sure: bool,
) -> Result<(), Failure> {
    if let Some(bit) = flag(var) {
        return set_flag(pool, bit, val, sure);
    }
    if matches!(var, "read_ratio" | "pct_update_delay" | "allow_ec_optimizations") {
        let text =
            format!("{var} tunes a part of Ceph's OSD or balancer that Kermes does not have");
        return Err(Failure::new(errno::EOPNOTSUPP, text));
    }
    if TIER_ONLY.contains(&var) || var == "use_gmt_hitset" {
        return Err(Failure::new(
            errno::EACCES,
            format!("pool '{name}' is not a tier pool: variable not applicable"),
        ));
    }
    match var {
        "size" | "min_size" if pool.has_flag(pool_flags::NOSIZECHANGE) => Err(Failure::new(
            errno::EPERM,
            format!(
                "pool {var} change is disabled; you must unset nosizechange flag for the pool first"
            ),
        )),
        "size" if !pool.is_replicated() => {
            Err(Failure::new(errno::EOPNOTSUPP, "can not change the size of an erasure-coded pool"))
        }
        "replication" => set_replication(pool, val),
        "size" => set_size(cx, id, pool, parse_int(val)?, sure),
        "min_size" => set_min_size(pool, parse_int(val)?),
        "pgp_num" | "pgp_num_actual" => set_pgp_num(pool, var, val),
        "crush_rule" => {
            let crush = cx.services.osd.crush_view();
            let id = crush
                .rule_id(val)
                .and_then(|id| u8::try_from(id).ok())
                .ok_or_else(|| Failure::not_found(format!("crush rule {val} does not exist")))?;
            pool.crush_rule = id;
            check_rule(crush, pool)
        }
        "pg_autoscale_mode" => {
            pool.pg_autoscale_mode = autoscale(val)
                .ok_or_else(|| Failure::invalid(format!("specified invalid mode {val}")))?;
            Ok(())
        }
        "allow_ec_overwrites" if !pool.is_replicated() => {
            if parse_bool(val)? {
                pool.flags |= pool_flags::EC_OVERWRITES;
            } else if pool.has_flag(pool_flags::EC_OVERWRITES) {
                return Err(Failure::invalid("ec overwrites cannot be disabled once enabled"));
            }
            Ok(())
        }
        "fast_read" if !pool.is_replicated() => match parse_bool(val)? {
            true => Err(Failure::new(
                errno::EOPNOTSUPP,
                "Kermes has no fast_read: it reads only the chunks that it needs",
            )),
            false => Ok(()),
        },
        "allow_ec_overwrites" => {
            Err(Failure::invalid("ec overwrites can only be enabled for an erasure coded pool"))
        }
        "fast_read" => Err(Failure::invalid("fast read is not supported in replication pool")),
        "bulk" => {
            pool.flags &= !(pool_flags::BULK | BULK_AT_FIRST);
            if parse_bool(val)? {
                pool.flags |= pool_flags::BULK;
            }
            Ok(())
        }
        _ => options::set(cx.services.osd.view(), pool, var, val),
    }
}

fn set_flag(pool: &mut PgPool, bit: u64, val: &str, sure: bool) -> Result<(), Failure> {
    if bit == pool_flags::HASHPSPOOL && !sure {
        return Err(Failure::new(
            errno::EPERM,
            "are you SURE?  this will remap all placement groups in this pool, this triggers large data movement, pass --yes-i-really-mean-it if you really do.",
        ));
    }
    pool.flags = if parse_bool(val)? { pool.flags | bit } else { pool.flags & !bit };
    Ok(())
}

fn set_min_size(pool: &mut PgPool, n: i64) -> Result<(), Failure> {
    if pool.stretch.is_some() && n != i64::from(pool.min_size) {
        return Err(Failure::invalid("in stretch mode, mon_stretch_pool_min_size sets min_size"));
    }

    let least = pool.data_chunk_count() as i64;
    if n < least || n > pool.size as i64 {
        return Err(Failure::invalid(format!(
            "pool min_size must be between {least} and size, which is set to {}",
            pool.size
        )));
    }
    pool.min_size = n as u8;
    Ok(())
}

/// `var` is `pgp_num` or `pgp_num_actual`.
fn set_pgp_num(pool: &mut PgPool, var: &str, val: &str) -> Result<(), Failure> {
    if pool.has_flag(pool_flags::NOPGCHANGE) {
        return Err(Failure::new(
            errno::EPERM,
            "pool pgp_num change is disabled; you must unset nopgchange flag for the pool first",
        ));
    }
    let n = parse_int(val)?;
    let most = if var == "pgp_num" { pool.pg_num_target } else { pool.pg_num };
    if n <= 0 {
        return Err(Failure::invalid(format!("specified pgp_num must > 0, but you set to {n}")));
    }
    if n > most as i64 {
        return Err(Failure::invalid(format!("specified pgp_num {n} > pg_num {most}")));
    }
    // What clients see follows in steps.
    pool.pgp_num_target = n as u32;
    if var == "pgp_num_actual" {
        pool.pgp_num = n as u32;
    }
    Ok(())
}

fn set_replication(pool: &mut PgPool, name: &str) -> Result<(), Failure> {
    let scheme = Scheme::named(name).ok_or_else(|| {
        Failure::invalid(format!("replication must be primary-copy, chain or splay, not '{name}'"))
    })?;
    if !pool.is_replicated() {
        return Err(Failure::invalid("an erasure-coded pool has no replication scheme"));
    }
    scheme.set(pool);
    Ok(())
}

fn set_size(cx: &Cx<'_>, id: PoolId, pool: &mut PgPool, n: i64, sure: bool) -> Result<(), Failure> {
    if !(1..=10).contains(&n) {
        return Err(Failure::invalid("pool size must be between 1 and 10"));
    }
    if n == 1 {
        if !cx.services.config.flag("mon_allow_pool_size_one") {
            return Err(Failure::new(
                errno::EPERM,
                "configuring pool size as 1 is disabled by default.",
            ));
        }
        if !sure {
            return Err(Failure::new(
                errno::EPERM,
                "WARNING: setting pool size 1 could lead to data loss without recovery. If you are *ABSOLUTELY CERTAIN* that is what you want, pass the flag --yes-i-really-mean-it.",
            ));
        }
    }
    // Orchestrators repeat this command, which must not undo a min_size that was set since.
    if n == i64::from(pool.size) {
        return Ok(());
    }
    if n > i64::from(pool.size) {
        check_pg_count(cx.services, Some(id), pool.pg_num_target.into(), n as u64)?;
    }
    pool.size = n as u8;
    check_rule(cx.services.osd.crush_view(), pool)?;
    pool.min_size = default_min_size(&cx.services.config, pool.size);
    Ok(())
}
