//! `osd cores`: the load of each core, from the reports of its PGs.

use super::listing::{Lists, defer};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply};
use crate::budget::Budget;
use crate::osd_service::cores::{Cores, pg_num_for};
use crate::pg_stats::rates::ClientIo;
use crate::pg_stats::{PgStat, present};
use crate::placement::rule_osds;
use maps::OsdMap;
use serde_json::json;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use types::OsdId;

pub const COMMANDS: &[Spec] = &[cmd(
    "osd cores",
    "pool:Poolname,req=false",
    "osd",
    "r",
    "PGs, primaries and requests of each core",
    list,
)];

/// The time to count a PG, or to print a core.
const PER_ROW: Duration = Duration::from_nanos(500);

#[derive(Clone, Copy, Default)]
struct Load {
    pgs: u64,
    primaries: u64,
    /// The requests that its PGs have counted: reads on the primary, and writes on every replica.
    reads: u64,
    writes: u64,
}

struct Row {
    osd: u32,
    core: usize,
    load: Load,
}

fn list(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let (map, cores) = (s.osd.map().clone(), Cores::reported(&s.osd));
    let mut pgs = super::pg::all(s);
    let mut osds = BTreeSet::from_iter(map.osds().filter(|osd| map.is_in(*osd)));
    let mut pg_num_needed = None;
    if let Some(name) = args.text("pool") {
        let unknown = || Failure::not_found(format!("unrecognized pool '{name}'"));
        let id = map.pool_id(&name).ok_or_else(unknown)?;
        let pool = &map.pools[&id];
        pgs.retain(|pg| pg.pgid.pool == id);
        osds =
            rule_osds(&map.crush, pool.crush_rule.into()).filter(|osd| map.is_in(*osd)).collect();
        let count: usize = osds.iter().map(|osd| cores.of_osd(osd.0 as i32).len()).sum();
        let replicas = osds.len() as f64 * s.config.number("mon_target_pg_per_osd") as f64;
        pg_num_needed = Some(pg_num_for(count as f64, pool.size, replicas));
    }
    let (budget, args) = (s.budget.clone(), args.clone());
    Ok(defer(s, async move {
        let rows = rows(&budget, &map, &cores, &osds, &pgs).await;
        let (pgs, primaries) = (peak(&rows, |load| load.pgs), peak(&rows, |load| load.primaries));
        if args.format() == Format::Plain {
            let mut out = table(&budget, &rows).await;
            out += &format!("MAX/MEAN PGS: {pgs:.2}  PRIMARIES: {primaries:.2}\n");
            out.extend(pg_num_needed.map(|count| format!("these cores need pg_num {count}\n")));
            return Ok(Reply::data(out));
        }
        let mut lists = Lists::default();
        let cores = lists.add(rows.into_iter().map(|Row { osd, core, load }| {
            json!({
                "osd": osd, "core": core, "pgs": load.pgs, "primaries": load.primaries,
                "reads": load.reads, "writes": load.writes,
            })
        }));
        let document = json!({
            "cores": cores, "max_pgs_ratio": pgs, "max_primaries_ratio": primaries, "pg_num_needed": pg_num_needed,
        });
        Ok(Reply::data(lists.write(&budget, &args, document).await))
    }))
}

async fn rows(
    budget: &Budget,
    map: &OsdMap,
    cores: &Cores,
    osds: &BTreeSet<OsdId>,
    pgs: &[Rc<PgStat>],
) -> Vec<Row> {
    let mut loads = vec![Load::default(); cores.count()];
    for pg in pgs {
        budget.step(PER_ROW).await;
        let (root, io) = (map.shard_root_of(pg.pgid), ClientIo::of(&pg.sum));
        for osd in present(&pg.acting) {
            let Some(core) = cores.serving(osd.0 as i32, root) else { continue };
            let load = &mut loads[core];
            load.pgs += 1;
            load.writes = load.writes.saturating_add(io.writes);
            if pg.acting_primary == Some(osd) {
                load.primaries += 1;
                load.reads = load.reads.saturating_add(io.reads);
            }
        }
    }
    let mut rows = Vec::new();
    for osd in osds {
        let own = loads[cores.of_osd(osd.0 as i32)].iter().enumerate();
        rows.extend(own.map(|(core, load)| Row { osd: osd.0, core, load: *load }));
    }
    rows
}

/// Returns the highest count of any core, as a multiple of the mean.
fn peak(rows: &[Row], count: impl Fn(&Load) -> u64) -> f64 {
    let counts = || rows.iter().map(|row| count(&row.load));
    counts().max().unwrap_or(0) as f64 * rows.len() as f64 / counts().sum::<u64>().max(1) as f64
}

async fn table(budget: &Budget, rows: &[Row]) -> String {
    let mut out = String::from(" OSD  CORE   PGS  PRIMARIES         READS        WRITES\n");
    for Row { osd, core, load: Load { pgs, primaries, reads, writes } } in rows {
        budget.step(PER_ROW).await;
        out += &format!("{osd:4}  {core:4}  {pgs:4}  {primaries:9}  {reads:12}  {writes:12}\n");
    }
    out
}
