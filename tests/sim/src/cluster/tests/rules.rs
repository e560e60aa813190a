//! Worlds in which the operator sets upmaps, and changes rules and hosts under them.

use super::*;
use crate::check::monitors::Epochs;

/// A command that sets an upmap of the first pool, or changes what its rule allows. `rules` are the names of those that fit.
fn upmap_or_rule_change(
    chance: &mut Chance,
    (osds, size): (u64, u64),
    rules: &[&str],
) -> serde_json::Value {
    let (osd, other) = (chance.within(0..osds), chance.within(1..osds));
    let (other, pgid) = ((osd + other) % osds, format!("1.{}", chance.within(0..4)));
    match chance.within(0..8) {
        0..2 => json!({
            "prefix": "osd pg-upmap-items", "pgid": pgid, "id": [osd.to_string(), other.to_string()],
        }),
        2..4 => {
            let ids: Vec<String> = (0..size).map(|at| ((osd + at) % osds).to_string()).collect();
            json!({ "prefix": "osd pg-upmap", "pgid": pgid, "id": ids })
        }
        4..6 => move_to_host(osd, other),
        _ => set_rule(rules[chance.within(0..rules.len() as u64) as usize]),
    }
}

fn move_to_host(osd: u64, host: u64) -> serde_json::Value {
    let args = [format!("host=host{host}"), "root=default".into()];
    json!({ "prefix": "osd crush create-or-move", "id": osd, "weight": 1.0, "args": args })
}

fn set_rule(rule: &str) -> serde_json::Value {
    json!({ "prefix": "osd pool set", "pool": POOL, "var": "crush_rule", "val": rule })
}

#[test]
fn no_pg_breaks_its_rule_without_a_health_check() {
    let (mut with_upmaps, mut with_check) = (0, 0);
    for seed in 0..4 {
        let plan = Plan { osds: 5, size: 2 + seed as u32 % 2, mons: 1, cores_max: 1, ..plan_of(1) };
        let mut c = Cluster::new(seed, LogLevel::Error, &plan, &[]);
        let report = c.add_operator(&plan);
        assert!(c.run_until(HEAL_PATIENCE, |_| report.borrow().clean));
        let (mut chance, rules) = (Chance::new(seed), ["replicated_rule", "by-host"]);
        let mut orders = vec![
            json!({ "prefix": "balancer off" }),
            json!({ "prefix": "osd crush rule create-replicated", "name": rules[1], "root": "default", "type": "host" }),
        ];
        let shape = (plan.osds.into(), plan.size.into());
        orders.extend((0..30).map(|_| upmap_or_rule_change(&mut chance, shape, &rules)));
        // With one host, CRUSH cannot satisfy the rule, and the PGs stay where they are.
        orders.extend((1..plan.osds.into()).chain([0]).map(|osd| move_to_host(osd, 0)));
        orders.push(set_rule(rules[1]));
        report.borrow_mut().orders.extend(orders.clone());
        let (mut epochs, mut failures) = (Epochs::default(), Vec::new());
        while report.borrow().done.len() < orders.len() {
            assert!(c.world.now() < Instant::ZERO + HEAL_PATIENCE, "{}", report.borrow().last);
            c.world.run_for(Duration::from_millis(100));
            epochs.compare(&c, &mut failures);
            assert!(failures.is_empty(), "seed {seed}: {failures:?}");
            let osd = &c.world.node::<mon::Monitor>(c.mons[0].host).unwrap().services().osd;
            with_upmaps += usize::from(!osd.map().pg_upmap.is_empty());
            with_check += usize::from(!osd.pgs_against_rule().is_empty());
        }
    }
    assert!(with_upmaps > 0 && with_check > 0, "{with_upmaps} {with_check}");
}
