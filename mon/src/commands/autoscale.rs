//! `osd pool autoscale-status`, and the switch for all pools, `noautoscale`.

use super::table::{Spec, cmd};
use super::{Args, Cx, Outcome, Reply, answer};
use crate::autoscaler::{NOAUTOSCALE, Target, skipped, targets_now};
use crate::text::{Align, Table};
use serde_json::{Value, json};

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd pool autoscale-status",
        "",
        "mgr",
        "r",
        "how many PGs pools have, and how many they should have",
        status,
    ),
    cmd(
        "osd pool get noautoscale",
        "",
        "mgr",
        "r",
        "whether the autoscaler is suspended",
        get_switch,
    ),
    cmd(
        "osd pool set noautoscale",
        "",
        "mgr",
        "w",
        "suspend the autoscaler for all pools",
        set_switch,
    ),
    cmd("osd pool unset noautoscale", "", "mgr", "w", "resume the autoscaler", set_switch),
];

fn get_switch(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let state = if cx.services.config.flag(NOAUTOSCALE) { "on" } else { "off" };
    Ok(Reply::status(format!("noautoscale is {state}")))
}

/// Pools keep their own modes, as in Ceph since Reef. Pacific overwrites them, so that `unset` turns
/// the autoscaler on for pools that never had it.
fn set_switch(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (value, status) = match args.prefix() {
        "osd pool set noautoscale" => ("true", "noautoscale is set, no pool is scaled"),
        _ => ("false", "noautoscale is unset, each pool follows its pg_autoscale_mode"),
    };
    cx.services.config.set("mgr", NOAUTOSCALE, value, false).expect("a boolean for a known option");
    Ok(Reply::status(status))
}

const MODES: [&str; 3] = ["off", "warn", "on"];

fn status(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map().clone();
    let name = |target: &Target| map.pool_name(target.pool).unwrap_or_default().to_owned();
    let targets = targets_now(cx.services);
    let json = || targets.iter().map(|target| as_json(name(target), target)).collect();
    let reply = answer(args, json, || {
        let mut table = Table::default().column("POOL", Align::Left, Align::Left);
        for heading in [
            "SIZE",
            "TARGET SIZE",
            "RATE",
            "RAW CAPACITY",
            "RATIO",
            "TARGET RATIO",
            "EFFECTIVE RATIO",
            "BIAS",
            "PG_NUM",
            "NEW PG_NUM",
        ] {
            table = table.column(heading, Align::Right, Align::Right);
        }
        table = table.column("AUTOSCALE", Align::Left, Align::Left);
        table = table.column("BULK", Align::Left, Align::Left);
        targets.iter().for_each(|target| table.row(as_row(name(target), target)));
        table.render()
    })?;
    Ok(reply.with_status(skipped(&map, cx.services.osd.crush(), |_| true).unwrap_or_default()))
}

fn mode(target: &Target) -> &'static str {
    MODES.get(target.mode as usize).copied().unwrap_or("off")
}

fn stored(target: &Target) -> f64 {
    target.used as f64 / target.raw_used_rate
}

fn as_row(name: String, t: &Target) -> [String; 13] {
    let unless_zero = |is_set: bool, text: String| if is_set { text } else { String::new() };
    [
        name,
        short(stored(t)),
        unless_zero(t.target_bytes > 0, short(t.target_bytes as f64)),
        format!("{:.1}", t.raw_used_rate),
        short(t.capacity as f64),
        format!("{:.4}", t.ratio),
        unless_zero(t.target_ratio > 0.0, format!("{:.4}", t.target_ratio)),
        unless_zero(t.effective_ratio > 0.0, format!("{:.4}", t.effective_ratio)),
        format!("{:?}", t.bias),
        t.pg_num.to_string(),
        unless_zero(t.is_far, t.pg_num_final.to_string()),
        mode(t).to_owned(),
        if t.is_bulk { "True" } else { "False" }.to_owned(),
    ]
}

/// Bytes as Ceph's manager prints them in six characters: `    0 `, ` 3072M`, `10.00G`.
fn short(bytes: f64) -> String {
    const UNITS: [char; 7] = [' ', 'k', 'M', 'G', 'T', 'P', 'E'];
    let in_unit = |unit: usize| bytes / 1024f64.powi(unit as i32);
    let fits = |unit: &usize| in_unit(*unit).trunc() < 100_000.0;
    let unit = (0..UNITS.len()).find(fits).unwrap_or(UNITS.len() - 1);
    if unit == 0 {
        return format!("{:>5} ", bytes as u64);
    }
    let digits = format!("{:.6}", in_unit(unit));
    let digits = digits.get(..5).unwrap_or(&digits).trim_end_matches('.');
    format!("{digits:>5}{}", UNITS[unit])
}

fn as_json(name: String, t: &Target) -> Value {
    json!({
        "actual_capacity_ratio": t.used as f64 / t.capacity as f64,
        "actual_raw_used": t.used as f64,
        "bias": t.bias,
        "bulk": t.is_bulk,
        "capacity_ratio": t.ratio,
        "crush_root_id": t.root,
        "effective_target_ratio": t.effective_ratio,
        "logical_used": stored(t),
        "pg_autoscale_mode": mode(t),
        "pg_num_final": t.pg_num_final,
        "pg_num_ideal": t.pg_num_ideal as u64,
        "pg_num_target": t.pg_num,
        "pool_id": t.pool.0,
        "pool_name": name,
        "raw_used": t.needed,
        "raw_used_rate": t.raw_used_rate,
        "subtree_capacity": t.capacity,
        "target_bytes": t.target_bytes,
        "target_ratio": t.target_ratio,
        "would_adjust": t.is_far,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_as_short_as_ceph_has_them() {
        for (bytes, text) in [
            (0u64, "    0 "),
            (99_999, "99999 "),
            (100_000, "97.65k"),
            (3 << 30, " 3072M"),
            (100 << 30, "100.0G"),
            (12_345 << 40, "12345T"),
        ] {
            assert_eq!(short(bytes as f64), text);
        }
    }
}
