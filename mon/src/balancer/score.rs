//! How uneven things lie on OSDs, as Ceph's balancer scores it: 0 is even, 1 is the worst.

use crate::budget::Budget;
use crate::pg_stats::PgStat;
use crate::placement::rule_weights;
use crush::Op;
use maps::OsdMap;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::OsdId;

/// What is counted: PGs, objects, bytes.
const METRICS: usize = 3;
/// The time to count a PG.
const PER_PG: Duration = Duration::from_nanos(1500);

/// Scores the PGs of whole pools, which are in order. `members` returns the OSDs of a PG.
pub async fn score(
    budget: &Budget,
    map: &OsdMap,
    pgs: &[Rc<PgStat>],
    members: impl Fn(&PgStat) -> Vec<OsdId>,
) -> f64 {
    // By root: shares of OSDs by weight, and what they have.
    let mut roots = BTreeMap::<i32, (BTreeMap<OsdId, f64>, BTreeMap<OsdId, [f64; METRICS]>)>::new();
    let mut rest = pgs;
    while let Some(pool) = rest.first().map(|pg| pg.pgid.pool) {
        let of_pool;
        (of_pool, rest) = rest.split_at(rest.partition_point(|pg| pg.pgid.pool == pool));
        let rule = map.pools[&pool].crush_rule as u32;
        let steps = map.crush.rule(rule).map(|rule| &rule.steps[..]).unwrap_or_default();
        let Some(take) = steps.iter().find(|step| step.op == Op::Take) else { continue };
        let (shares, has) = roots.entry(take.arg1).or_insert_with(|| {
            let weight = |osd| if map.is_in(osd) { map.weight_of(osd) } else { 0 };
            (rule_weights(&map.crush, rule, weight), BTreeMap::new())
        });
        for pg in of_pool {
            budget.step(PER_PG).await;
            let counts = [1.0, pg.sum.num_objects as f64, pg.sum.num_bytes as f64];
            for osd in members(pg).into_iter().filter(|osd| shares.contains_key(osd)) {
                let own = has.entry(osd).or_insert([0.0; METRICS]);
                own.iter_mut().zip(counts).for_each(|(own, more)| *own += more);
            }
        }
    }
    let all = roots.values().flat_map(|(shares, has)| {
        (0..METRICS)
            .map(move |metric| score_of(shares, |osd| has.get(&osd).map_or(0.0, |h| h[metric])))
    });
    let count = (roots.len() * METRICS).max(1) as f64;
    all.sum::<f64>() / count
}

/// OSDs that have more than their share count, by how much and by their weight.
fn score_of(weights: &BTreeMap<OsdId, f64>, has: impl Fn(OsdId) -> f64) -> f64 {
    let weight: f64 = weights.values().sum();
    let total: f64 = weights.keys().map(|osd| has(*osd)).sum();
    if weight <= 0.0 || total <= 0.0 {
        return 0.0;
    }
    let too_much = |(osd, own): (&OsdId, &f64)| {
        let share = own / weight;
        let excess = has(*osd) / (share * total) - 1.0;
        if share > 0.0 && excess > 0.0 {
            share * erf(excess / std::f64::consts::SQRT_2)
        } else {
            0.0
        }
    };
    weights.iter().map(too_much).sum()
}

/// The error function for positive arguments, by its Taylor series.
fn erf(x: f64) -> f64 {
    if x > 4.0 {
        return 1.0;
    }
    let (mut sum, mut power) = (0.0, x);
    for n in 0..100 {
        sum += power / (2 * n + 1) as f64;
        power *= -x * x / (n + 1) as f64;
    }
    sum * std::f64::consts::FRAC_2_SQRT_PI
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_function_is_right() {
        for (x, expected) in
            [(0.0, 0.0), (0.5, 0.520_499_877_8), (1.0, 0.842_700_792_9), (3.0, 0.999_977_909_5)]
        {
            assert!((erf(x) - expected).abs() < 1e-9, "{x}");
        }
    }

    #[test]
    fn scores_are_those_of_ceph() {
        // Three OSDs of a real cluster with 93, 103 and 95 PGs and no objects: 0.005480 over three metrics.
        let weights = (0..3).map(|osd| (OsdId(osd), 0.0098)).collect();
        let score = score_of(&weights, |osd| [93.0, 103.0, 95.0][osd.0 as usize]);
        assert_eq!(format!("{:.6}", score / 3.0), "0.005480");
        assert_eq!(score_of(&weights, |_| 7.0), 0.0);
    }
}
