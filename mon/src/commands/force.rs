//! PGs whose members get first what they lack: their primaries are told.

use super::osd::parse_pg;
use super::scrub::word;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, errno};
use crate::osd_service::placements::Placer;
use crate::pg_stats::pg_state;
use crate::services::Order;
use messenger::messages::force::ForceOrder;
use std::collections::{BTreeMap, BTreeSet};
use types::{OsdId, PgId};

const PGS: &str = "pgid:Pgid,n=N";
const POOLS: &str = "who:Poolname,n=N";

const RECOVERY: &str = "recover these PGs first";
const BACKFILL: &str = "backfill these PGs first";
const NO_LONGER: &str = "restore the normal priority of these PGs";

pub const COMMANDS: &[Spec] = &[
    cmd("pg force-recovery", PGS, "pg", "rw", RECOVERY, force),
    cmd("pg force-backfill", PGS, "pg", "rw", BACKFILL, force),
    cmd("pg cancel-force-recovery", PGS, "pg", "rw", NO_LONGER, force),
    cmd("pg cancel-force-backfill", PGS, "pg", "rw", NO_LONGER, force),
    cmd("osd pool force-recovery", POOLS, "osd", "rw", RECOVERY, force),
    cmd("osd pool force-backfill", POOLS, "osd", "rw", BACKFILL, force),
    cmd("osd pool cancel-force-recovery", POOLS, "osd", "rw", NO_LONGER, force),
    cmd("osd pool cancel-force-backfill", POOLS, "osd", "rw", NO_LONGER, force),
];

/// Why a PG in this state is not told, and the error if no other one is.
fn refusal(state: u64, order: &ForceOrder) -> Option<(&'static str, i32)> {
    use pg_state::{
        BACKFILL_WAIT, BACKFILLING, DEGRADED, FORCED_BACKFILL, FORCED_RECOVERY, RECOVERING,
        RECOVERY_WAIT,
    };
    let (needed, forced) = match order.backfill {
        true => (DEGRADED | BACKFILL_WAIT | BACKFILLING, FORCED_BACKFILL),
        false => (DEGRADED | RECOVERY_WAIT | RECOVERING, FORCED_RECOVERY),
    };
    let is_forced = state & forced != 0;
    // A script may be slower than the cluster: only what it cannot mean is an error.
    match (order.cancel, order.backfill) {
        (true, true) if !is_forced => Some(("backfill not forced", 0)),
        (true, false) if !is_forced => Some(("recovery not forced", 0)),
        (true, _) => None,
        (false, true) if state & needed == 0 => Some(("doesn't require backfilling", 0)),
        (false, false) if state & needed == 0 => Some(("doesn't require recovery", 0)),
        (false, true) if is_forced => Some(("backfill already forced", errno::EINVAL)),
        (false, false) if is_forced => Some(("recovery already forced", errno::EINVAL)),
        (false, _) => None,
    }
}

fn force(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (mut said, mut code) = (String::new(), 0);
    let mut pgs = BTreeSet::new();
    if args.has("who") {
        for name in args.list("who") {
            let pool = super::pool::find(cx, &name)?;
            pgs.extend(cx.services.osd.view().pgs_of_pool(pool));
        }
    } else {
        for text in args.list("pgid") {
            match parse_pg(&text) {
                Some(pg) => drop(pgs.insert(pg)),
                None => {
                    said.push_str(&format!("invalid pgid '{text}'; "));
                    code = errno::EINVAL;
                }
            }
        }
    }
    let word = word(args);
    let (backfill, cancel) = (word.ends_with("backfill"), word.starts_with("cancel"));
    let mut order = ForceOrder { pgs: Vec::new(), backfill, cancel };
    let map = cx.services.osd.view();
    let placer = Placer::new(map, cx.services.osd.placements());
    let mut by_osd = BTreeMap::<OsdId, Vec<PgId>>::new();
    for pg in pgs {
        let stat = cx.services.stats.pg(map, pg);
        let refused = match &stat {
            None => Some(("does not exist", errno::ENOENT)),
            Some(stat) => refusal(stat.state, &order),
        };
        if let Some((why, error)) = refused {
            said.push_str(&format!("pg {pg} {why}; "));
            code = if error == 0 { code } else { error };
        } else if let Some(osd) = placer.mapping(pg).primary().filter(|osd| map.is_up(*osd)) {
            by_osd.entry(osd).or_default().push(pg);
        }
    }
    if by_osd.is_empty() && code != 0 {
        return Err(Failure::new(code, said));
    }
    for (osd, pgs) in by_osd {
        let names: Vec<String> = pgs.iter().map(PgId::to_string).collect();
        said.push_str(&format!("instructing pg(s) [{}] on osd.{osd} to {word}; ", names.join(",")));
        order.pgs = pgs;
        cx.services.orders.push((osd, Order::Force(order.clone())));
    }
    Ok(Reply::status(said))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pgs_that_lack_something_can_come_first() {
        let (waits, forced) = (pg_state::BACKFILL_WAIT, pg_state::FORCED_BACKFILL);
        let why = |state, backfill, cancel| {
            refusal(state, &ForceOrder { pgs: Vec::new(), backfill, cancel }).map(|(why, _)| why)
        };
        assert_eq!(why(waits, true, false), None);
        assert_eq!(why(waits, false, false), Some("doesn't require recovery"));
        assert_eq!(why(waits | forced, true, false), Some("backfill already forced"));
        assert_eq!(why(waits | forced, true, true), None);
        assert_eq!(why(waits, true, true), Some("backfill not forced"));
        assert_eq!(why(pg_state::DEGRADED, false, false), None);
    }
}
