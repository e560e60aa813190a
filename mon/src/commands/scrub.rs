//! Scrubs and repairs: the primary of each PG is told.

use super::osd::need_pg;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, errno};
use crate::scrub_orders::Kind;
use crate::services::Order;
use std::collections::{BTreeMap, BTreeSet};
use types::{OsdId, PgId};

const WHO: &str = "who:String";
const POOLS: &str = "who:Poolname,n=N";

pub const COMMANDS: &[Spec] = &[
    cmd("pg scrub", "pgid:Pgid", "pg", "rw", "compare the metadata of a PG's replicas", pg),
    cmd(
        "pg deep-scrub",
        "pgid:Pgid",
        "pg",
        "rw",
        "compare the metadata, data and omap of a PG's replicas",
        pg,
    ),
    cmd(
        "pg repair",
        "pgid:Pgid",
        "pg",
        "rw",
        "deep-scrub a PG and repair its inconsistent objects",
        pg,
    ),
    cmd("osd scrub", WHO, "osd", "rw", "scrub all PGs whose primary is an OSD", osd),
    cmd("osd deep-scrub", WHO, "osd", "rw", "deep-scrub all PGs whose primary is an OSD", osd),
    cmd("osd repair", WHO, "osd", "rw", "repair all PGs whose primary is an OSD", osd),
    cmd("osd pool scrub", POOLS, "osd", "rw", "scrub all PGs of pools", pool),
    cmd("osd pool deep-scrub", POOLS, "osd", "rw", "deep-scrub all PGs of pools", pool),
    cmd("osd pool repair", POOLS, "osd", "rw", "repair all PGs of pools", pool),
];

/// The last word says what is to be done.
pub(super) fn word(args: &Args) -> &str {
    args.prefix().rsplit(' ').next().unwrap_or_default()
}

fn kind(args: &Args) -> Kind {
    match word(args) {
        "scrub" => Kind::Light,
        "repair" => Kind::Repair,
        _ => Kind::Deep,
    }
}

fn order(args: &Args, pgs: Vec<PgId>) -> Order {
    Order::Scrub(kind(args).order(pgs))
}

/// Who leads a PG and can be told.
fn leader(cx: &Cx<'_>, pg: PgId) -> Result<OsdId, Failure> {
    let map = cx.services.osd.view();
    let primary = map.pg_to_up_acting(pg).primary();
    primary
        .filter(|osd| map.is_up(*osd))
        .ok_or_else(|| Failure::new(errno::EAGAIN, format!("pg {pg} has no primary osd")))
}

fn pg(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let pg = need_pg(cx, args)?;
    let osd = leader(cx, pg)?;
    cx.services.orders.push((osd, order(args, vec![pg])));
    cx.services.scrub_orders.add(pg, kind(args), Some(osd), &cx.services.stats);
    Ok(Reply::status(format!("instructing pg {pg} on osd.{osd} to {}", word(args))))
}

fn osd(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let who = args.need("who")?;
    let map = cx.services.osd.view();
    let osds: Vec<OsdId> = match who.as_str() {
        "*" | "all" | "any" => map.osds().filter(|osd| map.is_up(*osd)).collect(),
        who => {
            let id = super::args::parse_osd(who)
                .ok_or_else(|| Failure::invalid(format!("invalid osd id '{who}'")))?;
            if !map.is_up(OsdId(id)) {
                return Err(Failure::new(errno::EAGAIN, format!("osd.{id} is not up")));
            }
            vec![OsdId(id)]
        }
    };
    let names: Vec<String> = osds.iter().map(OsdId::to_string).collect();
    let order = order(args, Vec::new());
    cx.services.orders.extend(osds.into_iter().map(|osd| (osd, order.clone())));
    Ok(Reply::status(format!("osd(s) {} instructed to {}", names.join(","), word(args))))
}

fn pool(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let placer = cx.services.osd.placer();
    let (map, mut pools) = (placer.map, BTreeSet::new());
    for name in args.list("who") {
        pools.insert(super::pool::find(cx, &name)?);
    }
    let mut led: BTreeMap<OsdId, Vec<PgId>> = BTreeMap::new();
    let pgs: Vec<PgId> = pools.iter().flat_map(|pool| map.pgs_of_pool(*pool)).collect();
    for pg in pgs {
        // A PG without a primary is scrubbed when it has one again.
        let primary = placer.mapping(pg).primary().filter(|osd| map.is_up(*osd));
        cx.services.scrub_orders.add(pg, kind(args), primary, &cx.services.stats);
        if let Some(osd) = primary {
            led.entry(osd).or_default().push(pg);
        }
    }
    let orders = led.into_iter().map(|(osd, pgs)| (osd, order(args, pgs)));
    cx.services.orders.extend(orders);
    Ok(Reply::default())
}
