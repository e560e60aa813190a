//! What tenants get of a device, by default, with weights and with latency targets.

use super::rig::{Figures, Load, NARROW, Rig, WIDE, load};
use std::time::Duration;

const MS: Duration = Duration::from_millis(1);
const LIGHT: Load = Load { rest: Duration::from_millis(10), ..load(1, 4) };

/// Weights and targets do not depend on clocks.
const APART: Rig = Rig { cores: 2, skew: Duration::from_millis(1234), ..NARROW };

fn total(figures: &[Figures]) -> f64 {
    figures.iter().map(|figures| figures.iops).sum()
}

/// The total throughput and the first tenant's p99, each divided by what it is without fair shares.
fn beside_off(rig: Rig, loads: &[Load]) -> (f64, f64) {
    let (on, off) = (rig.run(loads), rig.off().run(loads));
    (total(&on) / total(&off), on[0].p99.div_duration_f64(off[0].p99))
}

#[test]
fn equal_tenants_are_not_held_back() {
    let far = Rig { delay: 50 * MS, span: 2000 * MS, ..NARROW };
    for (count, depth) in [(2, 128), (16, 8), (16, 24)] {
        let (throughput, _) = beside_off(far, &vec![load(depth, 4); count]);
        assert!(throughput > 0.99, "{count} at depth {depth}: {throughput}");
    }
}

#[test]
fn a_light_tenant_waits_less_than_half_as_long_and_the_device_stays_busy() {
    for (rig, light) in [(NARROW, LIGHT), (WIDE, load(4, 4))] {
        let (throughput, p99) = beside_off(rig, &[light, load(128, 4)]);
        assert!(throughput > 0.97 && p99 < 0.5, "{rig:?}: {throughput} {p99}");
    }
}

#[test]
fn cores_that_share_a_device_protect_a_light_tenant() {
    let rig = Rig { cores: 4, skew: 2 * MS, service: 2 * MS / 25, span: 1200 * MS, ..NARROW };
    let (throughput, p99) = beside_off(rig, &[Load { depth: 4, ..LIGHT }, load(512, 4)]);
    assert!(throughput > 0.97 && p99 < 0.5, "{throughput} {p99}");
}

#[test]
fn the_window_grows_to_fill_a_long_path() {
    let (throughput, _) =
        beside_off(Rig { delay: 30 * MS, span: 60_000 * MS, ..NARROW }, &[LIGHT, load(256, 4)]);
    assert!(throughput > 0.95, "{throughput}");
}

#[test]
fn cores_whose_clocks_are_far_apart_lose_no_throughput() {
    let rig = Rig { delay: 100 * MS, cores: 4, span: 600_000 * MS, ..APART };
    let figures = rig.run(&[Load { depth: 4, ..LIGHT }, load(256, 4)]);
    assert!(figures[1].iops > 0.95 * 256.0 / 0.101, "{figures:?}");
}

#[test]
fn a_tenant_with_a_bottleneck_of_its_own_leaves_the_device_to_others() {
    let hot = Load { serial: Some(10 * MS), ..load(128, 4) };
    let figures = NARROW.run(&[hot, load(64, 4), LIGHT]);
    assert!(figures[0].iops > 90.0 && figures[1].iops > 9000.0, "{figures:?}");
}

#[test]
fn weights_divide_the_device() {
    let weighted = |rule| Load { rule, ..load(64, 4) };
    let loads =
        [r#""weight":100"#, r#""weight":600"#, r#""weight":300"#, r#""weight":1"#].map(weighted);
    for rig in [NARROW, WIDE, APART] {
        let figures = rig.run(&loads);
        for (index, weight, error) in [(1, 6.0, 0.05), (2, 3.0, 0.05), (3, 0.01, 0.2)] {
            let part = figures[index].iops / figures[0].iops / weight;
            assert!((part - 1.0).abs() < error, "{rig:?}: {figures:?}");
        }
        assert!(total(&figures) > 9500.0, "{rig:?}: {figures:?}");
    }
}

#[test]
fn a_weight_holds_against_a_deeper_queue_and_larger_requests() {
    let gold = Load { rule: r#""weight":200"#, ..load(16, 4) };
    let figures = NARROW.run(&[gold, load(128, 4)]);
    assert!((1.9..2.1).contains(&(figures[0].iops / figures[1].iops)), "{figures:?}");
    let figures = NARROW.run(&[gold, load(32, 64)]);
    assert!(figures[0].iops > 6300.0 && figures[1].iops > 300.0, "{figures:?}");
}

#[test]
fn a_target_is_met_if_the_idle_device_meets_half_of_it() {
    let reader = Load { rule: r#""latency_us":2000"#, ..LIGHT };
    let database = Load { rule: r#""latency_us":7000"#, ..load(32, 4) };
    let runs = [
        (NARROW, vec![reader, load(128, 64)], 2 * MS),
        (APART, vec![Load { depth: 2, ..reader }, load(128, 4)], 2 * MS),
        (NARROW, [vec![database], vec![load(16, 4); 30]].concat(), 7 * MS),
        // A target for the whole pool holds back the tenant whose queue is too deep for it.
        (NARROW, vec![reader, Load { rule: reader.rule, ..load(128, 4) }], 2 * MS),
    ];
    for (rig, loads, target) in runs {
        let (on, off) = (rig.run(&loads), rig.off().run(&loads));
        assert!(on[0].p90 <= target && off[0].p90 > target, "{loads:?}: {on:?}");
        assert!(total(&on[1..]) > 0.3 * total(&off[1..]), "{loads:?}: {on:?}");
    }
}

#[test]
fn a_target_that_is_met_anyway_costs_nothing() {
    let lax = Load { rule: r#""latency_us":1000000"#, ..LIGHT };
    assert_eq!(total(&WIDE.run(&[lax, load(128, 4)])), total(&WIDE.run(&[LIGHT, load(128, 4)])));
}

#[test]
fn a_target_that_cannot_be_met_starves_no_other_tenant_and_spoils_no_other_target() {
    let impossible = Load { rule: r#""latency_us":10"#, ..LIGHT };
    let possible = Load { rule: r#""latency_us":2000"#, ..LIGHT };
    let rig = Rig { span: 24_000 * MS, ..NARROW };
    let figures = rig.run(&[impossible, load(128, 4)]);
    assert!(figures[1].iops > 9000.0, "{figures:?}");
    let figures = rig.run(&[impossible, possible, load(128, 4)]);
    assert!(figures[1].p90 <= 2 * MS && figures[2].iops > 7000.0, "{figures:?}");
}
