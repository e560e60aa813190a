//! One world of each kind that measures fair shares and limits. `sim --shares` runs more.

use types::node::LogLevel;

fn run(seed: u64) {
    let outcome = sim::shares::run(seed, LogLevel::Error);
    assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
}

#[test]
fn weights_divide_a_busy_disk() {
    run(0);
}

#[test]
fn limits_hold_while_osds_die_and_pgs_move() {
    run(1);
}

#[test]
fn a_throttled_image_delays_no_other_on_its_connection() {
    run(2);
}

#[test]
fn weights_divide_the_bytes_of_a_pool_between_small_and_large_requests() {
    run(5);
}

#[test]
fn a_latency_target_is_met_beside_a_deep_writer() {
    let outcome = sim::shares::fleet::run(8, LogLevel::Error);
    assert!(outcome.failures.is_empty(), "{:#?}", outcome.failures);
}
