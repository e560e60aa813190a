//! `report`: all that the monitor knows, in one JSON object, for those who help from afar.

use super::listing::{Lists, defer};
use super::table::{Spec, cmd};
use super::{Args, Cx, Outcome, Reply, crush_show, osd_show, pg};
use crate::budget::Budget;
use crate::pg_stats::{present, state_name};
use crate::{health, text};
use messenger::messages::internal::pg_state;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The time to count a PG, and to make the JSON of an item of the CRUSH map.
const PER_PG: Duration = Duration::from_micros(1);
const PER_ITEM: Duration = Duration::from_micros(8);

pub const COMMANDS: &[Spec] = &[cmd(
    "report",
    "tags:String,n=N,req=false",
    "mon",
    "r",
    "the full state of the cluster, with a checksum",
    report,
)];

fn report(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let checks = cx.viewer.redact(health::checks(s));
    let map = s.osd.map();
    let names_of_keys = s.auth.list().count();
    let states = s.stats.by_state(map);
    let in_state = |bit: u64| -> usize {
        states.iter().filter(|(state, _)| state & bit != 0).map(|(_, count)| count).sum()
    };
    let unknown: usize = states.iter().filter(|(state, _)| *state == 0).map(|(_, n)| n).sum();
    let mut sums = pg::dump_json(s, "all", &mut Default::default());
    let sums = &mut sums["pg_map"];
    let sequences: Vec<_> = s.stats.osds.iter().map(|(osd, stat)| (*osd, stat.sequence)).collect();
    // The parts that are null here are made over the next turns.
    let mut report = json!({
        "cluster_fingerprint": s.mon.map.fsid.to_string(),
        "version": maps::CephVersion::of(super::VERSION).number,
        "commit": concat!("kermes ", env!("CARGO_PKG_VERSION")),
        "timestamp": text::stamp(cx.now.wall),
        "tag": args.list("tags").join(" "),
        "health": health::to_json(&checks, &s.mutes, true),
        "monmap_first_committed": 1,
        "monmap_last_committed": s.mon.map.epoch.0,
        "monmap": s.mon.map.dump(),
        "quorum": s.mon.quorum_ranks(),
        "osdmap": null,
        "osd_metadata": null,
        "osdmap_first_committed": s.osd.oldest().0,
        "osdmap_last_committed": s.osd.epoch().0,
        "crushmap": null,
        "auth": {"num_secrets": names_of_keys},
        "num_pg": states.iter().map(|(_, count)| count).sum::<usize>(),
        "num_pg_active": in_state(pg_state::ACTIVE),
        "num_pg_unknown": unknown,
        "num_osd": s.stats.osds.len(),
        "pool_sum": sums["pg_stats_sum"].take(),
        "osd_sum": sums["osd_stats_sum"].take(),
        "pool_stats": sums["pool_stats"].take(),
        "osd_stats": null,
        "num_pg_by_state": states
            .iter()
            .map(|(state, count)| json!({"state": state_name(*state), "num": count}))
            .collect::<Vec<_>>(),
        "num_pg_by_osd": null,
        "servicemap": s.service_map.dump(cx.now.wall),
    });
    let (map, crush, metadata) = (map.clone(), s.osd.crush().clone(), osd_show::all_metadata(s));
    let (budget, args, pgs) = (s.budget.clone(), args.clone(), pg::all(s));
    Ok(defer(s, async move {
        let mut lists = Lists::default();
        report["num_pg_by_osd"] = lists.add(pgs_by_osd(&budget, pgs).await);
        report["osdmap"] = map.dump_with(&mut |rows| lists.add(rows));
        report["osd_metadata"] = lists.add(metadata);
        report["osd_stats"] =
            lists.add(sequences.into_iter().map(|(osd, seq)| json!({"osd": osd, "seq": seq})));
        budget.step(PER_ITEM * crush.names.len() as u32).await;
        report["crushmap"] = crush_show::dump(&crush);
        let text = lists.write(&budget, &args, report).await;
        let crc = types::hash::crc32c(!0, text.as_bytes());
        Ok(Reply::data(text).with_status(format!("report {crc}")))
    }))
}

async fn pgs_by_osd(budget: &Budget, pgs: pg::Pgs) -> impl Iterator<Item = Value> + use<> {
    // Primary of, acting for, up but not acting for.
    let mut counts: BTreeMap<u32, [u64; 3]> = BTreeMap::new();
    for stat in pgs {
        budget.step(PER_PG).await;
        if let Some(primary) = stat.acting_primary {
            counts.entry(primary.0).or_default()[0] += 1;
        }
        for osd in present(&stat.acting) {
            counts.entry(osd.0).or_default()[1] += 1;
        }
        for osd in present(&stat.up).filter(|osd| !stat.acting.contains(osd)) {
            counts.entry(osd.0).or_default()[2] += 1;
        }
    }
    let entry = |(osd, [primary, acting, up]): (u32, [u64; 3])| {
        json!({
            "osd": osd, "num_primary_pg": primary, "num_acting_pg": acting,
            "num_up_not_acting_pg": up,
        })
    };
    counts.into_iter().map(entry)
}
